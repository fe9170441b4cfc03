/**
 * Tells a daemon that the file system of its state directory is frozen, as for a snapshot. A write
 * there would block the main thread, and with it `status` and the alert. So writes are put off.
 *
 * The probe removes a directory that does not exist, in libuv's thread pool. Linux makes that call
 * wait like a write, but nothing is written.
 */
import { rmdir } from 'node:fs';
import path from 'node:path';
import { IDLE_BEAT_MS, type Idleness } from '../io/idleness.ts';

const PACE = { busyMs: 200, idleMs: 5 * IDLE_BEAT_MS };
const ANSWER_MS_MAX = 200;

/** Null: the directory answers, or this process is no daemon. */
let postponed: (() => void)[] | null = null;

/** Until the returned function is called. */
export function watchForFreeze(stateDir: string, idleness: Idleness): () => void {
  let isWatching = true;
  void idleness.every(
    PACE,
    () => isWatching,
    () => probe(stateDir, () => isWatching),
  );
  return () => {
    isWatching = false;
  };
}

/** Resolves when the directory has answered. */
function probe(stateDir: string, isWatching: () => boolean): Promise<void> {
  let hasAnswered = false;
  const noteFrozen = (): void => {
    if (!hasAnswered && isWatching()) postponed ??= [];
  };
  // After the next poll, because this thread may have been too busy to notice the answer.
  const timer = setTimeout(() => setImmediate(noteFrozen), ANSWER_MS_MAX).unref();
  return new Promise((resolve) => {
    rmdir(path.join(stateDir, '.probe'), () => {
      hasAnswered = true;
      clearTimeout(timer);
      const writes = postponed ?? [];
      postponed = null;
      for (const write of writes) write();
      resolve();
    });
  });
}

export const isFrozen = (): boolean => postponed !== null;

/** Calls `write` now, or in its turn when the directory answers again. It must not throw. */
export function whenThawed(write: () => void): void {
  if (postponed === null) write();
  else postponed.push(write);
}

export function thawed(): Promise<void> {
  return new Promise((resolve) => whenThawed(resolve));
}
