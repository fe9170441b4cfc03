/** Waits for something, but not for longer than a limit. */
import { setTimeout } from 'node:timers/promises';

/** Null after `limitMs`; then `wait` is told to stop. The timer keeps no process running. */
export function untilLimit<Value>(
  limitMs: number,
  wait: (limit: AbortSignal) => Promise<Value> | Value,
): Promise<Value | null> {
  const limit = new AbortController();
  const waited = wait(limit.signal);
  const timer = setTimeout(limitMs, null, { ref: false, signal: limit.signal });
  return Promise.race([waited, timer]).finally(() => limit.abort());
}
