import { expect, test } from 'vitest';
import type { MirrorStatus } from '../../../src/schema/status/mirror-status.ts';
import { RecoveryPanel, sliderValueAt } from '../../../src/tui/panels/recovery-panel.tsx';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { dashboardIn, textOfPanel } from '../render-dashboard.tsx';

function linesFor(status: Partial<MirrorStatus>): string[] {
  return textOfPanel(RecoveryPanel, dashboardIn({ status }), 50, 6).split('\n');
}

const recovery = { ...RUNNING.recovery, doneRegions: 32, bytesPerSecond: 2 ** 20, etaSeconds: 48 };

test('the panel shows progress, speed and time left', () => {
  const lines = linesFor({ activity: 'recovering', recovery: { ...recovery, active: true } });
  expect(lines[0]).toMatch(/^=+-+ 25\.0 % 48 MiB to go$/);
  expect(lines[1]).toBe('copying');
  expect(lines[2]).toMatch(/^speed 1 MiB\/s, 0:00:48 left$/);
  expect(lines[3]).toMatch(/^limit -{9}O no limit/);
});

test.each<[string, string, Partial<MirrorStatus>]>([
  ['every region is in sync', 'nothing to copy', {}],
  [
    'the daemon measures no speed',
    'nothing copied in the last seconds',
    { activity: 'recovering', recovery: { ...recovery, bytesPerSecond: 0 } },
  ],
  ['recovery is paused', 'paused; p resumes', { activity: 'paused', recovery }],
  ['only offline legs are out of sync', 'waits for an offline leg; [a] actions', { recovery }],
])('if %s, the panel shows: %s', (_, text, status) => {
  expect(linesFor(status)[1]).toBe(text);
});

test('the slider shows a limit in percent, and a limit in bytes as text', () => {
  const limited = (throttle: MirrorStatus['recovery']['throttle']) =>
    linesFor({ recovery: { ...RUNNING.recovery, throttle } })[3];
  expect(limited({ percent: 30 })).toMatch(/^limit --O-{7} 30 % of the time/);
  expect(limited({ bytesPerSecond: 2 ** 20 })).toMatch(/^limit -{10} at most 1 MiB\/s/);
});

test('a click on the slider selects a percentage', () => {
  const panel = { x: 40, y: 20, width: 50, height: 8 };
  expect([46, 47, 56, 57].map((x) => sliderValueAt(panel, x, 24))).toEqual([null, 10, 100, null]);
  expect(sliderValueAt(panel, 50, 23)).toBe(null);
});
