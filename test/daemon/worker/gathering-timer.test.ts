import { performance } from 'node:perf_hooks';
import { expect, onTestFinished, test, vi } from 'vitest';
import { GatheringTimer } from '../../../src/daemon/worker/gathering-timer.ts';

test.each([
  { tookMs: 0.5, expected: [] },
  { tookMs: 8, expected: ['wake within 6', 'gatherMarks', 'endGathering'] },
  { tookMs: 30_000, expected: ['wake within 20', 'gatherMarks', 'endGathering'] },
])('after a log write of $tookMs ms: $expected', ({ tookMs, expected }) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0);
  onTestFinished(() => {
    clock.mockRestore();
    vi.useRealTimers();
  });
  const lines: string[] = [];
  const timer = new GatheringTimer(
    ({ kind }) => lines.push(kind),
    (delayMs) => lines.push(`wake within ${delayMs}`),
  );
  timer.logWriteBegins();
  clock.mockReturnValue(tookMs);
  timer.logWriteEnds();
  vi.advanceTimersByTime(20);
  expect(lines).toEqual(expected);
});
