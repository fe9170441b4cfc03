/**
 * The numbers of regions on the screen. All are calculated from one status, so that they agree with
 * each other; the map may already show later states.
 */

import { type ByteRanges, endOf } from '../../core/byte-ranges.ts';
import { hasProblem } from '../../schema/status/diagnosis.ts';
import type { LegStatus, MirrorStatus } from '../../schema/status/mirror-status.ts';

/** They add up to all regions. Null: unknown. */
export interface RegionCounts {
  readonly clean: number | null;
  /** Equal on all legs, but marked in the log. */
  readonly kept: number;
  /** Includes those that are being written. */
  readonly dirty: number | null;
  /** Out of sync, but recovery can copy them; includes those that it is copying. */
  readonly nosync: number | null;
  /** Out of sync until an offline or failing leg is back. */
  readonly legOffline: number | null;
  readonly mismatch: number | null;
}

export function countRegions(status: MirrorStatus): RegionCounts {
  const { regionCount, inSyncRegions, dirtyRegions, recoverableRegions } = status;
  const mismatch = status.mismatchedRegions;
  const kept = status.keptRegions ?? 0;
  if (inSyncRegions === null) {
    return { clean: null, kept, dirty: dirtyRegions, nosync: null, legOffline: null, mismatch };
  }
  const outOfSync = regionCount - inSyncRegions;
  const nosync = Math.min(outOfSync, recoverableRegions ?? outOfSync);
  return {
    clean: Math.max(0, inSyncRegions - kept - (dirtyRegions ?? 0) - (mismatch ?? 0)),
    kept,
    dirty: dirtyRegions,
    nosync,
    legOffline: outOfSync - nosync,
    mismatch,
  };
}

export const differsOnlyInFreeSpace = (status: MirrorStatus): boolean =>
  hasProblem(status, ['free-space-differs'], { ifUnknown: false }) &&
  !hasProblem(status, ['out-of-sync', 'copy-planned'], { ifUnknown: true });

/** The legs that are no good copy even where they have missed no write. A full leg keeps what it has. */
function findBrokenLegs({ legs }: MirrorStatus): LegStatus[] {
  return legs.filter(({ works, fault }) => works === false && fault !== 'full');
}

/** Null: a region that is in sync has all its copies. A new leg makes up for the one that it replaces. */
export function countCopiesLeft(status: MirrorStatus): number | null {
  const broken = findBrokenLegs(status);
  const isMissed =
    broken.length > status.legs.filter(({ joining, works }) => joining && works).length;
  return isMissed ? status.legs.length - broken.length : null;
}

/** The broken legs while new ones are filled in their place, bit i for leg i. */
export function findReplacedLegs(status: MirrorStatus): number {
  if (!status.recoverableRegions || countCopiesLeft(status) !== null) return 0;
  const broken = findBrokenLegs(status);
  // Then the new leg has no good source.
  if (broken.some(({ primary }) => primary)) return 0;
  return broken.reduce((legs, { index }) => legs | (1 << index), 0);
}

/** Counts what only a replaced leg lacks as in sync, because the progress would stand still there. */
export function withReplacementProgress(status: MirrorStatus): MirrorStatus {
  if (status.inSyncRegions === null || findReplacedLegs(status) === 0) return status;
  const doneRegions = status.regionCount - (status.recoverableRegions ?? 0);
  return { ...status, inSyncRegions: doneRegions, recovery: { ...status.recovery, doneRegions } };
}

export type DamageAppearance = 'damaged' | 'healed';

/** A region that was healed and has further damage is damaged. */
export function damagedRegions(status: MirrorStatus): ReadonlyMap<number, DamageAppearance> {
  const { regionSizeBytes, regionCount, healedRanges, legs } = status;
  const regions = new Map<number, DamageAppearance>();
  const mark = (ranges: ByteRanges, appearance: DamageAppearance): void => {
    for (const range of ranges) {
      const end = Math.min(regionCount, Math.ceil(endOf(range) / regionSizeBytes));
      for (let region = Math.floor(range.offset / regionSizeBytes); region < end; region += 1) {
        regions.set(region, appearance);
      }
    }
  };
  mark(healedRanges, 'healed');
  for (const { damagedRanges } of legs) mark(damagedRanges, 'damaged');
  return regions;
}

export function countDamage(status: MirrorStatus): Record<DamageAppearance, number> {
  const counts = { damaged: 0, healed: 0 };
  for (const appearance of damagedRegions(status).values()) counts[appearance] += 1;
  return counts;
}
