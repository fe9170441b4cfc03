/**
 * The report of a check: the output of `check --json` and a part of the mirror's record. Legs
 * are indices in `legs`.
 *
 *   first         next          end
 *   ├── compared ──┤── pending ──┤          finished: next = end
 */
import { type ByteRanges, between, bytesIn, withoutBytes } from '../core/byte-ranges.ts';
import type { Reader, ValueOf } from '../core/json-reader.ts';
import {
  amount,
  converted,
  count,
  flag,
  JsonFault,
  listOf,
  matching,
  nullable,
  object,
  oneOf,
  optional,
  text,
} from '../core/json-reader.ts';
import { throttle } from './throttle.ts';

export const CHECK_SCHEMA = 'mirrorctl.check/1';

/** Numbers of regions. */
const checkTally = object({
  compared: count,
  /**
   * Fewer than two legs are in sync there or readable, or writes to the region wait for the log.
   */
  skipped: count,
  /** Among `compared`: a leg was left out, because it is out of sync or offline. Absent: none. */
  partial: optional(count),
  different: count,
  unreadable: count,
  /** Legs that are equal have failed a checksum there. Absent: none. */
  outdated: optional(count),
  /** A leg could not read some sectors there, and can since they were rewritten. Absent: none. */
  rewritten: optional(count),
  /** A read was wrong or has failed there, and was right when it was repeated. Absent: none. */
  misread: optional(count),
  /** Marked out of sync, so that recovery copies them. */
  repaired: count,
});
export type CheckTally = ValueOf<typeof checkTally>;

export const EMPTY_TALLY: CheckTally = {
  compared: 0,
  skipped: 0,
  partial: undefined,
  different: 0,
  unreadable: 0,
  outdated: undefined,
  rewritten: undefined,
  misread: undefined,
  repaired: 0,
};

/** A mismatch: the legs differ in one region. */
const finding = object({
  region: count,
  /** The range from the first to the last sector that differs on any leg. */
  offset: count,
  length: count,
  /** SHA-256 of this range on each leg, in hexadecimal digits. */
  hashes: listOf(object({ leg: count, sha256: matching(/^[0-9a-f]{64}$/, 'a SHA-256') })),
  /** The region was marked out of sync for recovery. False: the legs still differ. */
  repaired: flag,
});
export type CheckFinding = ValueOf<typeof finding>;

/** Neighbouring blocks in which it is known which legs are wrong (engine/checksums/judge-blocks.ts). */
const damage = object({
  offset: count,
  length: count,
  /**
   * `checksum`: the legs fail it. `disputed`: they fail it, but are equal. `outdated`: legs that are equal
   * fail it and none matches, so the checksum was given up.
   */
  basis: oneOf('checksum', 'disputed', 'outdated'),
  legs: listOf(count),
  /** The legs that have the right data there; there may be none. */
  rightLegs: listOf(count),
  repaired: flag,
});
export type Damage = ValueOf<typeof damage>;
export type DamageBasis = Damage['basis'];

const CHECK_STATES = [
  'running',
  'paused',
  'stopped',
  'finished',
  /** Since the check, a leg was replaced or added, or everything was copied. */
  'outdated',
] as const;

/** Further mismatches are reported without details, in `differing`. */
export const FINDINGS_MAX = 4096;

const report = object({
  schema: oneOf(CHECK_SCHEMA),
  /** The definition's uuid. */
  uuid: text,
  legs: listOf(text),
  regionSizeBytes: count,
  regionCount: count,
  /** A check that is `running` when the mirror stops continues at the next activation. */
  state: oneOf(...CHECK_STATES),
  /** RFC 3339, both. */
  startedAt: text,
  updatedAt: text,
  /** RFC 3339: the end of the last complete check, which may be an earlier one. */
  completedAt: optional(text),
  first: count,
  next: count,
  end: count,
  /** The leg that mismatches are repaired from; null if they are only reported. */
  repairFrom: nullable(count),
  /** True for a repair without `repairFrom`: checksums say which leg is right. */
  repairs: optional(flag),
  /** True from a start by the schedule until a user pauses or continues it. It follows `check-hours`. */
  scheduled: optional(flag),
  throttle,
  tally: checkTally,
  /** At most `FINDINGS_MAX`, sorted by region. */
  findings: listOf(finding, { max: FINDINGS_MAX }),
  /** At most `FINDINGS_MAX`, sorted by offset. Absent if there is none. */
  damage: optional(listOf(damage, { max: FINDINGS_MAX })),
  /**
   * All mismatched regions, including those of earlier checks: `[first, count, first, count, …]`.
   */
  differing: listOf(count),
  /**
   * From an `import` until the legs are known to be equal. `uncompared`: regions, as in `differing`.
   * `voters`: unused and empty; the format and the control protocol require the key.
   */
  imported: optional(object({ uncompared: listOf(count), voters: listOf(text) })),
});
type AddedKey = 'completedAt' | 'imported' | 'scheduled';
export type CheckReport = Omit<ValueOf<typeof report>, AddedKey> &
  Partial<Pick<ValueOf<typeof report>, AddedKey>>;

export const checkReport: Reader<CheckReport> = converted(report, (value, at) => {
  const { first, next, end, regionCount, legs, repairFrom, differing } = value;
  if (first > next || next > end || first === end || end > regionCount) {
    throw new JsonFault(`${at}.next`, `is ${next}, outside regions ${first} to ${end}`);
  }
  if (repairFrom !== null && repairFrom >= legs.length) {
    throw new JsonFault(`${at}.repairFrom`, `is ${repairFrom}, but there are ${legs.length} legs`);
  }
  const named = (value.damage ?? []).flatMap((one) => [...one.legs, ...one.rightLegs]);
  if (named.some((leg) => leg >= legs.length)) {
    throw new JsonFault(`${at}.damage`, `names a leg that is not among the ${legs.length} legs`);
  }
  let reached = 0;
  for (let place = 0; place < differing.length; place += 2) {
    const [start = 0, length = 0] = differing.slice(place, place + 2);
    if (start < reached || length === 0 || start + length > regionCount) {
      throw new JsonFault(
        `${at}.differing[${place}]`,
        `is not a valid run of ${regionCount} regions`,
      );
    }
    reached = start + length;
  }
  return value;
});

/** What a check that is continued waits for: the end of recovery, or a second leg that is in sync. */
const checkObstacle = oneOf('recovery', 'leg');
export type CheckObstacle = ValueOf<typeof checkObstacle>;

/** The check as part of the output of `status`. */
export const checkStatus = object({
  state: oneOf(...CHECK_STATES),
  startedAt: text,
  updatedAt: text,
  firstRegion: count,
  nextRegion: count,
  endRegion: count,
  repairFrom: nullable(count),
  throttle,
  comparedRegions: count,
  skippedRegions: count,
  differentRegions: count,
  unreadableRegions: count,
  outdatedRegions: optional(count),
  rewrittenRegions: optional(count),
  misreadRegions: optional(count),
  repairedRegions: count,
  bytesPerSecond: nullable(amount),
  etaSeconds: nullable(amount),
  /** Absent unless the check is `running`, and waits. */
  waitsFor: optional(checkObstacle),
  /** See `CheckReport`. */
  scheduled: optional(flag),
});
export type CheckStatus = ValueOf<typeof checkStatus>;

/** Regions are examined in parallel, so many may be done while `nextRegion` waits for a slow one. */
export function countChecked(check: CheckStatus): number {
  const { firstRegion, nextRegion, endRegion, comparedRegions, skippedRegions } = check;
  const done = Math.max(nextRegion - firstRegion, comparedRegions + skippedRegions);
  return Math.min(done, endRegion - firstRegion);
}

interface CheckProgress {
  readonly bytesPerSecond: number | null;
  readonly etaSeconds: number | null;
  readonly waitsFor?: CheckObstacle | undefined;
}

/** Null if the last check says nothing about the current legs. */
export function checkStatusOf(
  found: CheckReport | null,
  progress: CheckProgress | null,
): CheckStatus | null {
  if (found === null || found.state === 'outdated') return null;
  const { state, startedAt, updatedAt, first, next, end, repairFrom, tally } = found;
  return {
    state,
    startedAt,
    updatedAt,
    firstRegion: first,
    nextRegion: next,
    endRegion: end,
    repairFrom,
    throttle: found.throttle,
    comparedRegions: tally.compared,
    skippedRegions: tally.skipped,
    differentRegions: tally.different,
    unreadableRegions: tally.unreadable,
    outdatedRegions: tally.outdated,
    rewrittenRegions: tally.rewritten,
    misreadRegions: tally.misread,
    repairedRegions: tally.repaired,
    bytesPerSecond: progress?.bytesPerSecond ?? null,
    etaSeconds: progress?.etaSeconds ?? null,
    waitsFor: progress?.waitsFor,
    scheduled: found.scheduled,
  };
}

/** `runs`: as in `differing`. Offsets and lengths count regions, or bytes with `regionBytes`. */
export function rangesOfRuns(runs: readonly number[], regionBytes: number = 1): ByteRanges {
  const values = runs.map((regions) => regions * regionBytes);
  return values.flatMap((offset, at) => (at % 2 ? [] : { offset, length: values[at + 1] ?? 0 }));
}

/** The number of mismatched regions. */
export function countMismatches({ differing }: Pick<CheckReport, 'differing'>): number {
  return differing.reduce((sum, value, place) => (place % 2 === 0 ? sum : sum + value), 0);
}

/** The number of mismatched regions before `first`, and from `end` on. */
export function countMismatchesOutside(
  report: Pick<CheckReport, 'differing'>,
  { first, end }: Pick<CheckReport, 'first' | 'end'>,
): number {
  return bytesIn(withoutBytes(rangesOfRuns(report.differing), [between(first, end)]));
}

export const countUncompared = (found: CheckReport | null): number =>
  countMismatches({ differing: found?.imported?.uncompared ?? [] });

/** The blocks that the check has left with wrong data. */
export function unrepairedIn(found: CheckReport | null): Damage[] {
  return (found?.damage ?? []).filter(({ legs, repaired }) => legs.length > 0 && !repaired);
}

/** The blocks that have failed their checksums on legs that are equal, and are served all the same. */
export function outdatedIn(found: CheckReport | null): Damage[] {
  return (found?.damage ?? []).filter(({ basis }) => basis === 'outdated');
}

/** False if the check found a mismatch or a failed checksum, or could not read a leg. */
export function hasPassed({ different, unreadable, outdated = 0 }: CheckTally): boolean {
  return different + unreadable + outdated === 0;
}

/** As `hasPassed`, but also false after errors of the hardware that have left no wrong data. */
export function isFaultless(tally: CheckTally): boolean {
  const { rewritten = 0, misread = 0 } = tally;
  return hasPassed(tally) && rewritten + misread === 0;
}

/** False if the check has left out a region or a leg. One leg has nothing to be compared with. */
export function hasComparedAll({ skipped, partial = 0 }: CheckTally, legCount: number): boolean {
  return legCount === 1 || skipped + partial === 0;
}

/** A region or leg was not tried. A region that a leg cannot read is skipped in every check. */
export const hasLeftOut = ({ skipped, partial = 0, unreadable }: CheckTally): boolean =>
  skipped + partial > unreadable;

/** It has tried all regions and legs. */
export function isComplete({ state, first, end, regionCount, tally }: CheckReport): boolean {
  return state === 'finished' && end - first === regionCount && !hasLeftOut(tally);
}

/** No check has compared anything since the mirror was created. */
export function isUnchecked({ state, next, differing, completedAt }: CheckReport): boolean {
  const hasCompared = next > 0 || completedAt !== undefined;
  return state === 'outdated' && !hasCompared && differing.length === 0;
}
