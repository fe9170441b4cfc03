/**
 * Decides whether the data of a mirror is safe. It looks only at facts, not at the problem that is
 * shown, so a mild problem cannot hide a grave one. The first answer that applies counts:
 *
 *   facts out of date ─▶ bytes lost ─▶ no complete leg works ─▶ legs differ ─▶ not compared ─▶ safe
 *
 * Damage that no read or check has met is not a fact. test/model compares the answer with the legs.
 */

import { type ByteRanges, bytesIn, joinRanges, withoutBytes } from '../core/byte-ranges.ts';
import { formatBytes } from '../core/sizes.ts';
import { findIntactLegs } from '../engine/activation/activation-plan.ts';
import { mayHave, undecidedBytes } from '../engine/changes/last-copy.ts';
import { isNoSpace } from '../io/syscalls/io-error.ts';
import { countUncompared } from '../schema/check-report.ts';
import { namesBytes } from '../schema/damage-record.ts';
import { isSameLeg } from '../schema/definition.ts';
import { NOT_KNOWN, type Safety } from '../schema/status/verdict.ts';
import { areAllDeleted, findFailingLegs } from './leg-problem.ts';
import type { ActiveObservation, InactiveObservation, Observation } from './observation.ts';

export const RISKS = {
  rollback: 'Data is at risk: it is half old, half new.',
  deleted: 'Data is at risk: only the daemon has it.',
  incomplete: 'Data is at risk: no good leg has it all.',
  differing: 'Data is at risk: any leg may be wrong.',
};

const atRisk = (sentence: string): Safety => ({ safety: 'at-risk', sentence });

export function judgeSafety(seen: Observation): Safety {
  if (isOutOfDate(seen)) return NOT_KNOWN;
  const lost = bytesIn(findLostBytes(seen));
  if (lost > 0)
    return { safety: 'lost', sentence: `Data is lost: ${formatBytes(lost)} cannot be read.` };
  if (isHalfRolledBack(seen)) return atRisk(RISKS.rollback);
  if (seen.source === 'daemon' && areAllDeleted(seen.engine.inSync, seen.targets))
    return atRisk(RISKS.deleted);
  if (seen.source === 'store' && !seen.plan.ok && seen.canServe) return NOT_KNOWN;
  const complete = seen.source === 'daemon' ? completeWhileActive(seen) : completeAtStart(seen);
  const records = seen.damage.legs.map(({ damage }) => damage);
  const legs = complete.filter((leg) => records[leg] !== undefined && !namesBytes(records[leg]));
  if (legs.length === 0 || hasUnreadable(seen)) return atRisk(RISKS.incomplete);
  const known = { definition: seen.definition, legs: seen.damage.legs, disputed: seen.mismatches };
  if (undecidedBytes(known).length > 0) return atRisk(RISKS.differing);
  const confirmed = legs.filter((leg) => isConfirmed(seen, leg));
  return confirmed.length === 0 ? NOT_KNOWN : { safety: 'safe', legs: confirmed };
}

const hasUnreadable = (seen: Observation): boolean =>
  seen.source === 'daemon' && seen.engine.unreadable.length > 0;

const isHalfRolledBack = (seen: Observation): boolean =>
  seen.interruptedRollback !== null || seen.isRollingBack === true;

function isOutOfDate(seen: Observation): boolean {
  if (seen.source === 'store') return seen.silentDaemon !== null;
  return seen.store.obstacle !== null || seen.store.isReloading;
}

function isConfirmed(seen: Observation, leg: number): boolean {
  if (seen.mismatchedRegions === null || countUncompared(seen.check) > 0) return false;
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
  return isEveryLegAsked ? withoutBytes(seen.engine.unreadable, seen.engine.retried) : [];
}

/** The legs that have missed no write, and that work. A full leg keeps what it has. */
function completeWhileActive({ engine, legProblems }: ActiveObservation): readonly number[] {
  return (engine.current ?? engine.inSync).filter((leg) => {
    const [problem, state] = [legProblems[leg], engine.legs[leg]];
    if (state?.connection?.connected === false) return false;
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
      legs[leg]?.cause === null && (leg === primary || copyRegions === 0 || intact.includes(leg)),
  );
}
