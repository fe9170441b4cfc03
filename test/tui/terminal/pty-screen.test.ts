/** The terminal on which other tests read the dashboard. */
import { expect, onTestFinished, test } from 'vitest';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { PtyScreen } from './pty-screen.ts';

test('a frame that arrives in two pieces is read only when it is complete', async () => {
  const script = String.raw`printf '\033[?2026htop'; read key; printf 'bottom\033[?2026l'; read key`;
  const screen = new PtyScreen('sh', ['-c', script]);
  onTestFinished(() => screen.kill());
  await expect.poll(() => screen.output, WAIT_LIMIT).toContain('top');
  const text = screen.text();
  await new Promise<void>((resolve) => screen.terminal.write('', resolve));
  screen.send('\r');
  expect(await text).toMatch(/^top\nbottom\n/);
});
