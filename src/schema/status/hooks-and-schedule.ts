/** The parts of the status that describe the hooks and the scheduled checks of a mirror. */
import {
  amount,
  count,
  flag,
  nullable,
  object,
  optional,
  text,
  type ValueOf,
} from '../../core/json-reader.ts';

export const hookStatus = object({
  event: text,
  /** Without its arguments, which may have a secret. */
  command: text,
  /** Null: it does not run now. */
  runningSeconds: nullable(count),
  /** Null unless its last run has failed. `at`: since when it fails for this reason. */
  failure: nullable(object({ at: text, reason: text })),
});
export type HookStatus = ValueOf<typeof hookStatus>;

/** The result of `events --test` for one hook. */
export const hookTest = object({
  event: text,
  command: text,
  /** Null: it has succeeded. */
  failure: nullable(text),
  output: text,
});
export type HookTest = ValueOf<typeof hookTest>;

/** The result of `status --alert` for one alert. */
export const sentAlert = object({
  text,
  /** False: a hook has failed, or there is none. */
  delivered: flag,
});
export type SentAlert = ValueOf<typeof sentAlert>;

export const checkSchedule = object({
  /** RFC 3339: the end of the last check of all regions; null: there was none. */
  lastCompleteAt: nullable(text),
  ageSeconds: nullable(count),
  /** Null: no checks are scheduled. */
  everySeconds: nullable(amount),
  /** RFC 3339; also null before the first activation. */
  dueAt: nullable(text),
  /** The setting `check-hours`, as 22:00-06:00. Absent: any time. */
  hours: optional(text),
  /** True if the check is due, but has not run within its hours for two weeks. Otherwise absent. */
  overdue: optional(flag),
  /** RFC 3339: when a read or a resync found corruption. Absent once a complete check has followed. */
  corruptionFoundAt: optional(text),
});
export type CheckSchedule = ValueOf<typeof checkSchedule>;

/** The `failure` of a hook that has exited with an error. A daemon sends only these words, so they are protocol. */
export const describeExit = (code: number): string => `exit code ${code}`;

export function readExitCode(failure: string | null): number | null {
  const [, code] = /^exit code (\d+)$/.exec(failure ?? '') ?? [];
  return code === undefined ? null : Number(code);
}
