/**
 * Decides which legs have all data, and from that whether the data is safe. The first answer that
 * applies counts:
 *
 *   facts out of date ─▶ bytes lost ─▶ no complete leg works ─▶ legs differ ─▶ not compared
 *                     ─▶ bytes unverified ─▶ safe
 *
 * Damage that no read or check has met is not a fact, but a leg with widespread corruption does not count
 * as a copy of anything. test/model compares the answer with the legs.
 */

import {
  type ByteRanges,
  bytesIn,
  commonBytes,
  joinRanges,
  NO_BYTES,
  withoutBytes,
} from '../core/byte-ranges.ts';
import { findIntactLegs } from '../engine/activation/activation-plan.ts';
import { mayHave, namedBytes, undecidedBytes, wholeOf } from '../engine/changes/last-copy.ts';
import { isNoSpace } from '../io/syscalls/io-error.ts';
import { countUncompared } from '../schema/check-report.ts';
import { isWidelyCorrupt, NO_DAMAGE, namesBytes } from '../schema/damage-record.ts';
import { isSameLeg } from '../schema/definition.ts';
import { isLoneLeg } from '../schema/lone-leg.ts';
import type { LegDiagnosis } from '../schema/status/diagnosis.ts';
import { isOutdatedSum } from '../schema/trouble-record.ts';
import { dependsOnDeletedLegs } from './deleted-legs.ts';
import { gradedIn } from './graded-blocks.ts';
import { findFailingLegs } from './leg-problem.ts';
import type { ActiveObservation, InactiveObservation, Observation } from './observation.ts';
import { staleBytesOn } from './stale-bytes.ts';
import { isOutOfDate } from './unknown-facts.ts';

export type RiskCause =
  | 'rollback'
  | 'deleted'
  | 'incomplete'
  | 'differing'
  | 'diverged'
  | 'unverified';

export type Safety =
  | {
      readonly safety: 'safe';
      readonly legs: readonly number[];
      /** See `Verdict` for these two. */
      readonly affectedBytes?: number | undefined;
      readonly unchecked?: boolean | undefined;
    }
  | { readonly safety: 'at-risk'; readonly cause: RiskCause }
  | { readonly safety: 'lost'; readonly bytes: number }
  | { readonly safety: 'unknown' };

const NOT_KNOWN: Safety = { safety: 'unknown' };
const atRisk = (cause: RiskCause): Safety => ({ safety: 'at-risk', cause });

export function judgeData(seen: Observation): {
  readonly safety: Safety;
  readonly copies: number | null;
  readonly legs: readonly LegDiagnosis['data'][];
} {
  // The engine takes the leg that is being looked at for the only complete one.
  if (seen.source === 'daemon' && seen.showsOneLeg)
    return { safety: NOT_KNOWN, copies: null, legs: seen.legs.map(() => 'unknown') };
  const ofLegs = judgeSafety(seen);
  const safety = unlessUnverified(seen, ofLegs);
  const legs = seen.damage.legs.map((_, leg): LegDiagnosis['data'] => {
    if (safety.safety === 'safe' && safety.legs.includes(leg)) return 'complete';
    if (mayBeOtherDisk(seen, leg)) return 'unknown';
    if (lacksWrites(seen, leg)) return 'partial';
    return findBadBytes(seen, leg).length > 0 ? 'damaged' : 'unknown';
  });
  return { safety, copies: countCopies(seen, ofLegs), legs };
}

/** An unverified block says nothing against a leg, so the copies are counted without it. */
function unlessUnverified(seen: Observation, found: Safety): Safety {
  const isUnverified = found.safety === 'safe' && gradedIn(seen, 'unverified').length > 0;
  return isUnverified ? atRisk('unverified') : found;
}

/** Then what is recorded of the leg may not apply to the disk at its path. */
function mayBeOtherDisk(seen: Observation, leg: number): boolean {
  if (seen.source === 'store') return seen.ambiguousLegs?.includes(leg) === true;
  return seen.legProblems[leg]?.isUndecided === true;
}

/** The fewest good copies of any byte, on legs that work and have all writes. Null: it is not known. */
function countCopies(seen: Observation, found: Safety): number | null {
  if (found.safety === 'lost') return 0;
  if (found.safety === 'unknown') return null;
  if (
    found.safety === 'at-risk' &&
    (found.cause !== 'incomplete' || hasUnreadable(seen) || hasUndecided(seen))
  )
    return null;
  const { copies } = findWeakestBytes(seen);
  // A leg that is away or incomplete may have the rest.
  return copies === 0 ? null : copies;
}

/** The bytes for which the leg does not count as a copy. */
function findBadBytes({ damage, definition }: Observation, leg: number): ByteRanges {
  const record = damage.legs[leg]?.damage ?? NO_DAMAGE;
  return isWidelyCorrupt(record) ? wholeOf(definition) : namedBytes(record);
}

/** A read, a resync or a partial check has found corruption, so there may be more. */
export function awaitsFullCheck({ checkSchedule, damage }: Observation): boolean {
  const isCounted = damage.legs.some(
    (leg) => leg.damage.failedBlocks > 0 && !namesBytes(leg.damage),
  );
  return isCounted || checkSchedule?.corruptionFoundAt !== undefined;
}

/** The bytes that have the fewest good copies. */
function findWeakestBytes(seen: Observation): { readonly copies: number; readonly bytes: number } {
  const legs = findCompleteLegs(seen).filter((leg) => isConfirmed(seen, leg));
  // Entry N has the bytes that are damaged on at least N of these legs.
  let damagedOn = [wholeOf(seen.definition)];
  for (const leg of legs) {
    const bad = findBadBytes(seen, leg);
    const before = damagedOn;
    damagedOn = [...before, NO_BYTES].map((bytes, count) =>
      joinRanges([...bytes, ...commonBytes(before[count - 1] ?? NO_BYTES, bad)]),
    );
  }
  const worst = damagedOn.findLastIndex((bytes) => bytes.length > 0);
  return { copies: legs.length - worst, bytes: bytesIn(damagedOn[worst] ?? NO_BYTES) };
}

const findCompleteLegs = (seen: Observation): readonly number[] =>
  seen.source === 'daemon' ? completeWhileActive(seen) : completeAtStart(seen);

const hasUndecided = ({ definition, damage, mismatches }: Observation): boolean =>
  undecidedBytes({ definition, legs: damage.legs, hasSums: damage.hasSums, disputed: mismatches })
    .length > 0;

function judgeSafety(seen: Observation): Safety {
  if (isOutOfDate(seen)) return NOT_KNOWN;
  const lost = bytesIn(findLostBytes(seen));
  if (lost > 0 && hasOlderRecords(seen)) return NOT_KNOWN;
  if (mayOmittedLegHelp(seen)) return atRisk('incomplete');
  if (lost > 0) return { safety: 'lost', bytes: lost };
  if (isHalfRolledBack(seen)) return atRisk('rollback');
  if (seen.source === 'daemon' && dependsOnDeletedLegs(seen.engine, seen.targets))
    return atRisk('deleted');
  if (seen.legs.some(({ fault }) => fault === 'diverged')) return atRisk('diverged');
  if (seen.source === 'store' && !seen.plan.ok && seen.canServe) return NOT_KNOWN;
  return judgeCompleteLegs(seen);
}

/** After a failover by hand, the leg of the other machine may have what the only leg has wrong. */
export function mayOmittedLegHelp(seen: Observation): boolean {
  if (!seen.trouble.incidents.some(isLoneLeg) || hasOlderRecords(seen)) return false;
  return seen.lostRanges.length === 0 && findLostBytes(seen).length > 0;
}

/** Whoever has used the legs since may have healed what the records name. */
function hasOlderRecords(seen: Observation): boolean {
  const { isOutdated } = seen.source === 'store' && !seen.plan.ok ? seen.plan.error.facts : {};
  return isOutdated === true;
}

function judgeCompleteLegs(seen: Observation): Safety {
  const legs = findCompleteLegs(seen).filter(
    (leg) => seen.damage.legs[leg] !== undefined && findBadBytes(seen, leg).length === 0,
  );
  if (legs.length === 0 || hasUnreadable(seen)) return atRisk('incomplete');
  if (hasUndecided(seen)) return atRisk('differing');
  const confirmed = legs.filter((leg) => isConfirmed(seen, leg));
  if (confirmed.length === 0) return NOT_KNOWN;
  const { bytes } = findWeakestBytes(seen);
  const affectedBytes = bytes < seen.definition.sizeBytes ? bytes : undefined;
  const unchecked = awaitsFullCheck(seen) || undefined;
  return { safety: 'safe', legs: confirmed, affectedBytes, unchecked };
}

/** A leg that only waits to be compared after a crash lacks none. */
function lacksWrites(seen: Observation, leg: number): boolean {
  if (seen.source === 'daemon') {
    const { outOfSyncRegions, unconfirmedRegions } = seen.engine.legs[leg]?.readings ?? {};
    return (outOfSyncRegions ?? 0) > (unconfirmedRegions ?? 0);
  }
  const { definition, plan, damage, staleLegs } = seen;
  const isUnfilled =
    !definition.hasRun && plan.ok && plan.value.copyRegions > 0 && leg !== plan.value.primary;
  const missed = withoutBytes(wholeOf(definition), damage.legs[leg]?.current ?? []);
  return isUnfilled || missed.length > 0 || staleLegs.includes(leg);
}

const hasUnreadable = (seen: Observation): boolean =>
  seen.source === 'daemon' && seen.engine.unreadable.length > 0;

const isHalfRolledBack = (seen: Observation): boolean =>
  seen.interruptedRollback !== null || seen.isRollingBack === true;

function isConfirmed(seen: Observation, leg: number): boolean {
  if (seen.mismatchedRegions === null || countUncompared(seen.check) > 0) return false;
  if (seen.trouble.incidents.some(isOutdatedSum)) return false;
  // The engine learns that a leg has missed a write of another machine only when that region is
  // cleared. The shared log has the debt before the write is acknowledged.
  const complete = seen.source === 'daemon' ? seen.store.completeLegs : undefined;
  // By place, because the table may have changed since the log was read.
  const place = seen.definition.legs[leg];
  return complete?.some((one) => place !== undefined && isSameLeg(one, place)) ?? true;
}

/** Given up, unreadable, or wrong on every leg. */
function findLostBytes(seen: Observation): ByteRanges {
  const { legs } = seen.damage;
  const wrong = joinRanges(legs.flatMap(({ damage }) => damage.wrong));
  const nowhere = legs.reduce((rest, leg) => withoutBytes(rest, mayHave(leg, rest)), wrong);
  const unreadable = seen.source === 'daemon' ? unreadableOnAllLegs(seen) : [];
  return joinRanges([...seen.lostRanges, ...unreadable, ...nowhere]);
}

function unreadableOnAllLegs(seen: ActiveObservation): ByteRanges {
  const isEveryLegAsked =
    seen.damage.legs.every(({ isOnline }) => isOnline) && findFailingLegs(seen).length === 0;
  const stale = seen.legs.flatMap((_, leg) => staleBytesOn(seen, leg));
  const untried = joinRanges([...seen.engine.retried, ...stale]);
  return isEveryLegAsked ? withoutBytes(seen.engine.unreadable, untried) : [];
}

/** The legs that have missed no write, and that work. A full leg keeps what it has. */
function completeWhileActive({ engine, legProblems }: ActiveObservation): readonly number[] {
  return (engine.current ?? engine.inSync).filter((leg) => {
    const [problem, state] = [legProblems[leg], engine.legs[leg]];
    // A leg that is only being connected, as after each activation and change, has not failed.
    if (state?.connection?.connected === false && state.connection.problem !== null) return false;
    return (
      problem === null || (problem?.state === 'write-failed' && isNoSpace(state?.failure ?? null))
    );
  });
}

/** The legs in which the next activation would find all writes. */
function completeAtStart({
  definition,
  plan,
  legs,
  canServe,
  syncState,
}: InactiveObservation): readonly number[] {
  if (!plan.ok || !canServe) return [];
  const { primary, copyRegions } = plan.value;
  const intact = findIntactLegs(plan.value);
  // Before the first activation no state file lists the legs that are in sync.
  const isNewAndEqual = !definition.hasRun && copyRegions === 0;
  return (isNewAndEqual ? syncState.online : syncState.inSync).filter(
    (leg) =>
      legs[leg]?.fault === null && (leg === primary || copyRegions === 0 || intact.includes(leg)),
  );
}
