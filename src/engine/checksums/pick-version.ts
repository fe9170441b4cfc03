/**
 * Picks the version of a block that counts. Reads, checks, resync and repair all decide by this table, in
 * which the first row that applies wins:
 *
 *   case                                                winner
 *   ─────────────────────────────────────────────────── ──────────────────────────────────────────────
 *   the owner has named a leg                           that leg
 *   any leg, even a stale one, matches the newest sum   that version
 *   the block has no checksum                           see `pickWithoutSum`
 *   no crash has left the block undecided               none, even if the legs agree
 *   two up-to-date legs agree                           theirs; graded `interrupted` if the journal is
 *                                                       complete, and has no candidate for it
 *   an up-to-date leg matches an older candidate        the newest such version, graded `interrupted`
 *   several up-to-date legs differ                      the primary's, graded `interrupted`
 *   only one leg is up to date                          its version, graded `unverified`
 *
 * A leg that is recorded as corrupt wins only in the first two rows. Where the journal may lack writes, its
 * newest sum may be an old one, so neither such a leg nor a stale one wins by matching it. Where it
 * is known to lack writes, the last row gives no grade.
 *
 * Legs have the same version only if their bytes are equal: a CRC detects accidents, and proves nothing.
 */
import type { Sum } from '../../core/sums.ts';
import type { LegIndex } from '../../core/units.ts';
import type { KeepReason } from '../../schema/account.ts';
import type { Grade } from '../../schema/damage-record.ts';
import {
  has,
  hasSeveral,
  intersection,
  type LegMask,
  legsOf,
  NO_LEGS,
  union,
  without,
} from '../leg-mask.ts';

export const NEWEST = 0;
export const NO_CANDIDATE = Number.POSITIVE_INFINITY;

export interface Version {
  readonly legs: LegMask;
  readonly sum: Sum;
  /** Which candidate it matches: `NEWEST`, 1 for the one before, and so on, or `NO_CANDIDATE`. */
  readonly age: number;
}

export interface BlockCase {
  /** What the legs that could be read have. */
  readonly versions: readonly Version[];
  readonly hasSum: boolean;
  readonly isUndecided: boolean;
  /** The journal may lack flushed writes of this block. */
  readonly isIncomplete: boolean;
  /** The legs are known to have been written without the journal. */
  readonly isOutdated?: boolean | undefined;
  readonly named: LegIndex | null;
  readonly primary: LegIndex;
  /** The legs that have missed no write to this block. */
  readonly upToDate: LegMask;
  readonly inSync: LegMask;
  /** The legs whose majority may choose a block without a checksum. */
  readonly voters: LegMask;
  /** By the record of damage. `suspect` includes `corrupt`. */
  readonly corrupt: LegMask;
  readonly suspect: LegMask;
}

export interface Choice {
  readonly winner: Version;
  readonly why: KeepReason;
  readonly grade?: Grade;
}

/** Null: no version can be served or copied, or the owner must choose. */
export function pickVersion(block: BlockCase): Choice | null {
  const { versions, named, isUndecided, isIncomplete } = block;
  const chosen = named === null ? undefined : versions.find(({ legs }) => has(legs, named));
  if (chosen !== undefined) return { winner: chosen, why: 'primary' };
  const possible = among(versions, without(block.upToDate, block.corrupt));
  const [newest, rival] = (isUndecided && isIncomplete ? possible : versions).filter(
    ({ age }) => age === NEWEST,
  );
  if (newest !== undefined && rival === undefined) return { winner: newest, why: 'checksum' };
  if (!block.hasSum) return pickWithoutSum(possible, block);
  if (rival !== undefined) {
    const matching = possible.filter(({ age }) => age === NEWEST);
    return pickWithoutSum(matching, block);
  }
  return isUndecided ? pickAfterCrash(possible, block) : null;
}

function pickAfterCrash(possible: readonly Version[], block: BlockCase): Choice | null {
  const sound = without(block.upToDate, block.corrupt);
  const [best] = possible.toSorted(
    (one, other) =>
      compare(one.age, other.age) ||
      Number(has(other.legs, block.primary)) - Number(has(one.legs, block.primary)),
  );
  if (best === undefined) return null;
  const shared = possible.find(({ legs }) => hasSeveral(intersection(legs, sound)));
  if (shared?.age === NO_CANDIDATE && !block.isIncomplete)
    return { winner: shared, why: 'majority', grade: 'interrupted' };
  if (shared !== undefined) return { winner: shared, why: 'majority' };
  if (best.age !== NO_CANDIDATE) return { winner: best, why: 'checksum', grade: 'interrupted' };
  if (hasSeveral(intersection(legsIn(block.versions), block.upToDate)))
    return { winner: best, why: 'primary', grade: 'interrupted' };
  return { winner: best, why: 'primary', ...(!block.isOutdated && { grade: 'unverified' }) };
}

/**
 * Legs that are in sync and differ are left to the owner. Between the primary and unconfirmed legs, one that
 * the record of damage does not name wins: the majority, or else the primary.
 */
function pickWithoutSum(possible: readonly Version[], block: BlockCase): Choice | null {
  const { versions, primary, voters } = block;
  if (among(versions, block.inSync).length > 1) return null;
  // A primary that could not be read may have other data, which clients would get later.
  if (intersection(legsIn(versions), block.inSync) === NO_LEGS) return null;
  const unsuspected = among(possible, without(block.upToDate, block.suspect));
  const best = unsuspected.length > 0 ? unsuspected : possible;
  const votesOf = (legs: LegMask): number => legsOf(intersection(legs, voters)).length;
  const majority = best.find(({ legs }) => votesOf(legs) > votesOf(voters) / 2);
  if (majority !== undefined) return { winner: majority, why: 'majority' };
  const winner = best.find(({ legs }) => has(legs, primary)) ?? best[0];
  const why = best.length < among(versions, block.upToDate).length ? 'record' : 'primary';
  return winner === undefined ? null : { winner, why };
}

const legsIn = (versions: readonly Version[]): LegMask =>
  versions.reduce((all, { legs }) => union(all, legs), NO_LEGS);

const among = (versions: readonly Version[], some: LegMask): Version[] =>
  versions.filter(({ legs }) => intersection(legs, some) !== NO_LEGS);

const compare = (one: number, other: number): number => Number(one > other) - Number(one < other);
