import { Box } from 'ink';
import { expect, test } from 'vitest';
import { OverlayBox } from '../../../src/tui/app.tsx';
import type { Overlay } from '../../../src/tui/overlays/overlay.ts';
import { quitChoice } from '../../../src/tui/overlays/quit-questions.ts';
import { dashboardIn, textOf } from '../render-dashboard.tsx';

/** Returns the title and the lines of an overlay, without its border. */
function linesOf(overlay: Overlay): string[] {
  const dashboard = dashboardIn();
  dashboard.overlay = overlay;
  const { columns, rows } = dashboard.layout;
  const text = textOf(
    <Box width={columns} height={rows}>
      <OverlayBox dashboard={dashboard} />
    </Box>,
  );
  const title = /\+- (.*?) -*\+/.exec(text)?.[1] ?? '';
  const lines = text.split('\n').flatMap((row) => /[|] (.*) [|]/.exec(row)?.[1]?.trimEnd() ?? []);
  return [title, ...lines];
}

test('if the engine runs in the same process, there are two ways to quit', () => {
  expect(
    linesOf(quitChoice(dashboardIn({}), { name: 'm0', deactivate: () => {} }, () => {})),
  ).toEqual([
    'm0 is served by this process',
    'd: deactivate m0 and quit; its disk goes away',
    'l: leave m0 active on this terminal, until Ctrl-C there',
    'any other key: stay in the dashboard',
  ]);
});

test('a menu with more items than rows scrolls to the selected one', () => {
  const items = Array.from({ length: 40 }, (_, index) => ({
    ...{ label: `Action ${index}`, command: `leg fail m0 ${index}`, run: () => {} },
  }));
  const lines = linesOf({ kind: 'menu', title: 'Actions', items, selected: 30, text: '' });
  expect(lines).toHaveLength(26);
  expect(lines.at(-4)).toBe('Action 30  leg fail m0 30');
});
