/** What the files of an inactive mirror say, and the region map that follows from them. */

import type { MapChanges } from '../../daemon/control/protocol/region-map.ts';
import type { RegionBitset } from '../../engine/log/region-bitset.ts';
import { REGION_STATES } from '../../engine/region/region-transitions.ts';
import type { Outlook } from '../../forensics/log/outlook.ts';
import { spansOf } from '../../forensics/log/region-ranges.ts';
import type { EngineEvent } from '../../schema/event.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';

export interface StoredState {
  readonly status: MirrorStatus;
  readonly events: readonly EngineEvent[];
  readonly outlook: Outlook;
  readonly readAtMs: number;
  /** The clean bits of the log; null: it has none, or they cannot be read. */
  readonly logBits: RegionBitset | null;
  /** The regions that the next activation does not copy; without a plan, those that are clean. None without a leg. */
  readonly inSync: RegionBitset;
  /** As in the report of a check: `[first, count, first, count, …]`. */
  readonly differing: readonly number[];
}

/** A log does not say which leg lacks a region, so all but the primary count. Bit i for leg i. */
function targetsOf({ status }: StoredState): number {
  return status.legs.reduce((legs, leg) => (leg.primary ? legs : legs | (1 << leg.index)), 0);
}

export function mapOf(stored: StoredState): MapChanges {
  const { inSync, differing } = stored;
  const [nosync, targets] = [REGION_STATES.indexOf('nosync'), targetsOf(stored)];
  const states: number[] = [];
  const missing: number[] = [];
  for (const { first, count } of spansOf(inSync, false)) {
    states.push(first, count, nosync);
    missing.push(first, count, targets);
  }
  return {
    version: 0,
    regionCount: inSync.regionCount,
    states,
    missing,
    writes: [],
    differing: differing.flatMap((value, place) => (place % 2 === 0 ? [value] : [value, 1])),
  };
}

/** Much faster than making the map of a large mirror again. */
export function hasSameMap(one: StoredState, other: StoredState): boolean {
  return (
    one.inSync.regionCount === other.inSync.regionCount &&
    Buffer.compare(one.inSync.bytes, other.inSync.bytes) === 0 &&
    targetsOf(one) === targetsOf(other) &&
    one.differing.join() === other.differing.join()
  );
}
