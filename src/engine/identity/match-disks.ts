/**
 * Decides under which leg a disk is examined, if it fits several: USB enclosures of one model may share
 * their serial number, and then only the first bytes tell disks without a label apart.
 *
 * That gives the disk a place, but no right to serve. One that may be either of two legs gets the place of
 * the one with all data. There may-serve.ts leaves it to the owner, and it does not count as outdated.
 */

import type { LegRecord, StateFile } from '../../schema/recorded-state.ts';
import type { FoundLeg } from './judge-leg.ts';
import { EMPTY_START, isLegOf, isProved, judgeLeg, startOf } from './judge-leg.ts';
import { beginsAs } from './may-serve.ts';

/** How well a disk fits the record of a leg. Less is better. */
export const FIT = {
  proved: 0,
  /** Proved, but others may have written to it. */
  unwatched: 1,
  /** It begins as this leg did, which has all data. */
  beginsAsComplete: 2,
  /** Nothing speaks against this leg, which has all data. It has its path, or begins as an outdated one. */
  mayBeComplete: 3,
  beginsAsOutdated: 4,
  /** Only its enclosure speaks for it. */
  enclosure: 5,
  /** It is a copy, or was changed. */
  contradicted: 6,
} as const;

/** For a disk at `path` for which `isLegOf` holds. */
export function fitOf(
  stateFile: StateFile,
  record: LegRecord,
  { path, found }: DiskAtPath,
): number {
  const verdict = judgeLeg(stateFile, record, found);
  if (isProved(verdict)) return FIT.proved;
  if (verdict.evidence === 'absence') return FIT.unwatched;
  if (verdict.evidence !== 'enclosure') return FIT.contradicted;
  // The address of a server says more than the first bytes of its disk.
  if (found.head === undefined) return FIT.contradicted;
  const isEmpty = startOf(found.stamp) === EMPTY_START;
  const hasStartOf = (known: LegRecord): boolean =>
    !isEmpty && isLegOf(stateFile.uuid, known, found) && beginsAs(known, found);
  if (record.missesSince !== null) return hasStartOf(record) ? FIT.beginsAsOutdated : FIT.enclosure;
  if (hasStartOf(record)) return FIT.beginsAsComplete;
  // A leg that was in use at a crash has no recorded start.
  const mayBeOutdated = stateFile.legs.some((one) => one.missesSince !== null && hasStartOf(one));
  return mayBeOutdated || path === record.path ? FIT.mayBeComplete : FIT.enclosure;
}

export interface DiskAtPath {
  readonly path: string;
  readonly found: FoundLeg;
}

/** A leg that is not at hand, and the disks for which `isLegOf` holds. */
export interface SoughtLeg {
  readonly record: LegRecord;
  readonly disks: readonly DiskAtPath[];
}

/**
 * The disk of each leg, by its uuid. No disk is given twice, and a leg gets none if more disks fit it
 * equally well than there are legs for them.
 */
export function matchDisks(
  stateFile: StateFile,
  sought: readonly SoughtLeg[],
): Map<string, DiskAtPath> {
  const pairs = sought.flatMap(({ record, disks }) =>
    disks.map((disk) => ({ record, disk, fit: fitOf(stateFile, record, disk) })),
  );
  type Pair = (typeof pairs)[number];
  const isSamePlace = (one: Pair, other: Pair): boolean =>
    one.disk.path === other.disk.path && one.record.offsetBytes === other.record.offsetBytes;
  const hasTooMany = (pair: Pair): boolean => {
    const disks = pairs.filter(({ record, fit }) => record === pair.record && fit === pair.fit);
    return disks.length > pairs.filter((other) => isSamePlace(pair, other)).length;
  };
  const primary = stateFile.legs[stateFile.primary];
  const rankOf = ({ record, disk }: Pair): number =>
    4 * Number(record.missesSince !== null) +
    2 * Number(record.path !== disk.path) +
    Number(record.uuid !== primary?.uuid);
  pairs.sort((one, other) => one.fit - other.fit || rankOf(one) - rankOf(other));
  const chosen: Pair[] = [];
  for (const pair of pairs) {
    const isTaken = chosen.some((one) => one.record === pair.record || isSamePlace(one, pair));
    if (!isTaken) chosen.push(pair);
  }
  const certain = chosen.filter((pair) => !hasTooMany(pair));
  return new Map(certain.map(({ record, disk }) => [record.uuid, disk]));
}
