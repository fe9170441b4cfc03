/** Describes one region for `mirrorctl why`. The control protocol uses the same field names. */
import type { RegionIndex } from '../../core/units.ts';
import type { Engine } from '../engine.ts';
import { legsOf, without } from '../leg-mask.ts';

export function describeRegion({ state, recovery }: Engine, region: RegionIndex) {
  const { syncMap, regionHash, log, desyncHistory, trust } = state;
  const isWork = syncMap.isRecoverable(region);
  const desync = desyncHistory.latest(region);
  return {
    state: regionHash.stateOf(region),
    holders: legsOf(syncMap.inSyncLegs(region)),
    missing: legsOf(syncMap.outOfSyncLegs(region)),
    outOfService: legsOf(without(syncMap.allLegs, syncMap.onlineLegs)),
    writesInFlight: regionHash.writesInFlightTo(region),
    delayedWrites: regionHash.delayedWriteCount(region),
    writtenAt: regionHash.writtenAt(region),
    lost: desync === null ? null : { at: desync.at, legs: legsOf(desync.legs) },
    logClean: log.isClean(region),
    isKept: state.kept.has(region),
    markDurable: state.marks.hasSafeMark(region),
    beingCompared: regionHash.isLocked(region),
    differs: trust.mismatches.isKnown(region),
    isWork,
    workBefore: isWork ? recovery.countBefore(region) : null,
    retryIn: isWork ? recovery.retryIn(region) : null,
  };
}

/** Times are in ticks. */
export type RegionDetails = ReturnType<typeof describeRegion>;
