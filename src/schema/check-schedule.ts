/** Decides when the next scheduled check is due. Times are milliseconds of the wall clock. */

import { AHEAD_MS_MAX } from './clock.ts';

/** After a check that was stopped, paused or incomplete, unless checks are more frequent. */
const POSTPONE_MS = 24 * 3_600_000;

/** A burst of reads can end before the check that follows corruption competes with it. */
const AFTER_CORRUPTION_MS = 10_000;
/** A disk that keeps corrupting data is not scanned all the time. */
const BETWEEN_CORRUPTION_CHECKS_MS = 24 * 3_600_000;

export interface CheckTimes {
  readonly everyMs: number;
  /** Counts while there was no complete check. */
  readonly firstActiveMs: number;
  /** The ends of complete checks, on any machine. */
  readonly completeMs: readonly number[];
  /** When a user stopped or paused the last check, or it ended with regions skipped; null: it was not. */
  readonly brokenOffMs: number | null;
  /** See `HealthRecord`, for both. */
  readonly corruptionFoundMs?: number | undefined;
  readonly corruptionCheckedMs?: number | undefined;
}

/** Times in the future do not count. clock.ts decides whether they are wrong, or the clock is. */
export function checkDueMs(times: CheckTimes, nowMs: number): number {
  const { everyMs, firstActiveMs, completeMs, brokenOffMs } = times;
  const { corruptionFoundMs, corruptionCheckedMs } = times;
  const after = (starts: readonly (number | null | undefined)[], waitMs: number): number[] =>
    starts.flatMap((start) =>
      start != null && start <= nowMs + AHEAD_MS_MAX ? start + waitMs : [],
    );
  const regular = after(completeMs.length > 0 ? completeMs : [firstActiveMs], everyMs);
  const postponed = after([brokenOffMs], Math.min(everyMs, POSTPONE_MS));
  const latest = (limits: readonly number[]): number =>
    limits.length === 0 ? nowMs : Math.max(...limits);
  const dueMs = latest([...regular, ...postponed]);
  if (corruptionFoundMs === undefined) return dueMs;
  const early = [
    ...after([corruptionFoundMs], AFTER_CORRUPTION_MS),
    ...after([corruptionCheckedMs], BETWEEN_CORRUPTION_CHECKS_MS),
  ];
  return Math.min(dueMs, latest([...early, ...postponed]));
}

/** A time of each day, in minutes after midnight. If `from` is the greater one, it includes midnight. */
export interface DailyHours {
  readonly from: number;
  readonly to: number;
}

/** `hours`: null for the whole day. `minute`: after midnight, by the local clock. */
export function isWithinHours(hours: DailyHours | null, minute: number): boolean {
  if (hours === null) return true;
  const { from, to } = hours;
  return from < to ? from <= minute && minute < to : from <= minute || minute < to;
}
