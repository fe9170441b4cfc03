/**
 * Decides whether the wall clock can be believed. Times are its milliseconds.
 *
 *   before the first release   never: a machine without a battery starts in 1970
 *   before a record            not for a day. Either the clock is behind now, or it was ahead then. A clock
 *                              that is behind is usually set soon, so after a day the record is the wrong one.
 *
 * A clock that is ahead cannot be told from a machine that was switched off, so it is believed.
 */
import { count, object, type ValueOf } from '../core/json-reader.ts';

/** 2026-11-23. Backups of all releases are judged by it, so it stays when a new one is made. */
const FIRST_RELEASE_MS = 1_795_392_000_000;
/** The clocks of machines differ. A time that is further ahead comes from a clock that was wrong. */
export const AHEAD_MS_MAX = 3_600_000;
const DOUBT_MS = 24 * 3_600_000;

/** It is stored, so that the day also passes on a machine that is off at night. */
export const clockConflict = object({
  /** The earliest record that is ahead of the clock. */
  recordMs: count,
  /** The earliest time that the clock has shown since. */
  sinceMs: count,
});
export type ClockConflict = ValueOf<typeof clockConflict>;

export type ClockDoubt =
  | { readonly before: 'release' }
  | { readonly before: 'record'; readonly recordMs: number; readonly untilMs: number };

export interface ClockVerdict {
  /** Null: the clock can be believed. */
  readonly doubt: ClockDoubt | null;
  /** For the next call. */
  readonly conflict: ClockConflict | undefined;
}

export const isBeforeRelease = (ms: number): boolean => ms < FIRST_RELEASE_MS;

export function judgeClock(
  nowMs: number,
  recordsMs: readonly number[],
  known: ClockConflict | undefined,
): ClockVerdict {
  if (isBeforeRelease(nowMs)) return { doubt: { before: 'release' }, conflict: known };
  const ahead = recordsMs.filter((ms) => ms > nowMs + AHEAD_MS_MAX);
  if (ahead.length === 0) return { doubt: null, conflict: undefined };
  const recordMs = Math.min(...ahead);
  const isKnown = known !== undefined && recordMs >= known.recordMs;
  const sinceMs = isKnown ? Math.min(known.sinceMs, nowMs) : nowMs;
  const untilMs = Math.min(sinceMs + DOUBT_MS, recordMs - AHEAD_MS_MAX);
  return {
    doubt: nowMs < untilMs ? { before: 'record', recordMs, untilMs } : null,
    conflict: { recordMs, sinceMs },
  };
}

/**
 * Those of `all` whose times can be believed. They are in the order in which they were made, so a time
 * before that of an earlier one is wrong. So is a time in the future, which says nothing about the others.
 */
export function withBelievableTimes<Item>(
  all: readonly Item[],
  msOf: (item: Item) => number,
  nowMs: number,
): Item[] {
  const believed: Item[] = [];
  let reachedMs = FIRST_RELEASE_MS;
  for (const item of all) {
    const ms = msOf(item);
    const isInFuture = !isBeforeRelease(nowMs) && ms > nowMs + AHEAD_MS_MAX;
    if (ms >= reachedMs) believed.push(item);
    if (ms >= reachedMs && !isInFuture) reachedMs = ms;
  }
  return believed;
}
