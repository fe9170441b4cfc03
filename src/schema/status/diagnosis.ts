/**
 * The values in which a status says what is wrong with a mirror and with each leg. Decisions read
 * these, and never the words of a status. status/diagnose.ts finds them.
 */

import { flag, nullable, oneOf, text, type ValueOf } from '../../core/json-reader.ts';

type Health = 'ok' | 'degraded' | 'failed' | 'unknown';

/**
 * Why a problem restricts operations; status/admit.ts says which ones.
 *
 *   damage     some bytes are wrong or lost, so an old backup may have the last right copy
 *   unseen     a leg may hold data that a read of the mirror does not show
 *   versions   the legs have different versions of some bytes, so both of these reasons apply
 */
export const DANGERS = ['damage', 'unseen', 'versions', 'noCopy', 'deleted', 'rollback'] as const;

/**
 * The problems that a mirror can have, the most urgent first. `health` is the best one that each allows.
 * An id never changes, so that scripts and documents can refer to it.
 */
export const PROBLEMS = {
  'daemon-silent': { health: 'unknown', danger: null },
  'remote-daemon-silent': { health: 'unknown', danger: null },
  'requests-wait': { health: 'failed', danger: null },
  reloading: { health: 'unknown', danger: null },
  'no-usable-copy': { health: 'failed', danger: 'noCopy' },
  'state-file-unwritable': { health: 'degraded', danger: null },
  'state-file-unreadable': { health: 'unknown', danger: null },
  'device-stalled': { health: 'failed', danger: null },
  'log-failed': { health: 'degraded', danger: null },
  'writes-blocked': { health: 'degraded', danger: null },
  'requests-late': { health: 'ok', danger: null },
  'legs-full': { health: 'degraded', danger: null },
  'rollback-unfinished': { health: 'failed', danger: 'rollback' },
  'bytes-unreadable': { health: 'degraded', danger: 'damage' },
  'legs-deleted': { health: 'failed', danger: 'deleted' },
  'mount-frozen': { health: 'degraded', danger: null },
  'disk-dead': { health: 'degraded', danger: null },
  'leg-held': { health: 'degraded', danger: 'versions' },
  'leg-failed': { health: 'degraded', danger: 'unseen' },
  'leg-unusable': { health: 'degraded', danger: 'unseen' },
  'activation-refused': { health: 'unknown', danger: null },
  'leg-disconnected': { health: 'degraded', danger: 'unseen' },
  'leg-damaged': { health: 'degraded', danger: 'damage' },
  'checksums-unwritable': { health: 'degraded', danger: null },
  'checksums-unreadable': { health: 'degraded', danger: null },
  'checksums-missing': { health: 'degraded', danger: null },
  'legs-differ': { health: 'degraded', danger: 'versions' },
  'legs-may-differ': { health: 'unknown', danger: 'versions' },
  'out-of-sync': { health: 'degraded', danger: null },
  'log-lost': { health: 'degraded', danger: null },
  'file-unreadable': { health: 'unknown', danger: null },
  'bytes-lost': { health: 'degraded', danger: 'damage' },
  'core-log': { health: 'unknown', danger: null },
  'copy-planned': { health: 'degraded', danger: null },
  'legs-uncompared': { health: 'degraded', danger: 'unseen' },
  'writes-unconfirmed': { health: 'degraded', danger: null },
  'copy-missing': { health: 'degraded', danger: null },
  'bytes-unverified': { health: 'degraded', danger: 'damage' },
  'backups-failed': { health: 'degraded', danger: null },
  'file-unreadable-while-active': { health: 'unknown', danger: null },
  'clock-wrong': { health: 'degraded', danger: null },
  'backup-job-failed': { health: 'degraded', danger: null },
  'backup-overdue': { health: 'degraded', danger: null },
  'check-overdue': { health: 'degraded', danger: null },
  'swap-on-mirror': { health: 'ok', danger: null },
  'etcd-member-dead': { health: 'ok', danger: null },
  'etcd-almost-full': { health: 'ok', danger: null },
  'no-standby': { health: 'ok', danger: null },
  'certificate-expires': { health: 'ok', danger: null },
  'blocks-healed': { health: 'ok', danger: null },
  'leg-slow': { health: 'ok', danger: null },
  'spare-unusable': { health: 'ok', danger: null },
  'manual-backup-failed': { health: 'ok', danger: null },
  'free-space-differs': { health: 'ok', danger: null },
} as const satisfies Record<string, { health: Health; danger: (typeof DANGERS)[number] | null }>;

export type ProblemId = keyof typeof PROBLEMS;
export const PROBLEM_IDS = Object.keys(PROBLEMS) as readonly ProblemId[];

/** With one of these, all other facts may be out of date, so it alone decides the health. */
export const OUTDATING: readonly ProblemId[] = [
  'daemon-silent',
  'remote-daemon-silent',
  'requests-wait',
  'reloading',
];

const SEVERITY: Readonly<Record<Health, number>> = { ok: 0, unknown: 1, degraded: 2, failed: 3 };

export const isWorse = (health: Health, than: Health): boolean => SEVERITY[health] > SEVERITY[than];

export function healthWith(problems: readonly ProblemId[]): Health {
  const outdating = problems.find((id) => OUTDATING.includes(id));
  if (outdating !== undefined) return PROBLEMS[outdating].health;
  const all = problems.map((id): Health => PROBLEMS[id].health);
  return all.reduce((worst, one) => (isWorse(one, worst) ? one : worst), 'ok');
}

/** A daemon of a later version may report ids that this one does not know. */
export interface ProblemLists {
  readonly problems: readonly string[];
  readonly unknownProblems: readonly string[];
}

/**
 * Whether the mirror has one of `ids`. The caller must say what the result is if that is not known,
 * because a condition would silently read a third value, such as null, as yes or as no.
 */
export function hasProblem<Unknown extends boolean | null>(
  lists: ProblemLists,
  ids: readonly ProblemId[],
  { ifUnknown }: { readonly ifUnknown: Unknown },
): boolean | Unknown {
  if (ids.some((id) => lists.problems.includes(id))) return true;
  return ids.some((id) => lists.unknownProblems.includes(id)) ? ifUnknown : false;
}

export const LEG_DIAGNOSIS = {
  /** It is in use, or can be, and has not failed. Null: only a daemon that is silent knows that. */
  works: nullable(flag),
  /** Why it does not work or is endangered, as a code: `LegProblem.kind`. Null: nothing is known. */
  fault: nullable(text),
  /**
   *   complete   it has all data
   *   partial    it has missed writes, or is not filled yet
   *   damaged    it has wrong data or bad sectors
   *   unknown    it cannot be examined, or the legs must be compared first
   */
  data: oneOf('complete', 'partial', 'damaged', 'unknown'),
};
export type LegDiagnosis = {
  readonly [Key in keyof typeof LEG_DIAGNOSIS]: ValueOf<(typeof LEG_DIAGNOSIS)[Key]>;
};
