/** Describes the state of the engine for the main thread. */

import { joinRanges } from '../../core/byte-ranges.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import type { SumTable } from '../../engine/checksums/sum-table.ts';
import type { Engine } from '../../engine/engine.ts';
import { has, legsOf } from '../../engine/leg-mask.ts';
import { describeRegion } from '../../engine/region/region-details.ts';
import { findStaleBytes } from '../../engine/repair/stale-bytes.ts';
import { damageReadings, type LegReadings } from '../../schema/status/mirror-status.ts';
import type { EngineSnapshot } from '../../status/observation.ts';
import type { LegAvailability } from './leg-availability.ts';
import { findSyncState } from './sync-state.ts';
import type { RegionReading } from './worker-messages.ts';

export function describeEngine(
  engine: Engine,
  availability: LegAvailability,
  sumsFailure: string | null = null,
): Omit<EngineSnapshot, 'clients' | 'backend' | 'backendReason'> {
  const { failures } = availability;
  const { state, recovery, check, logHasFailed } = engine;
  const { syncMap, regionHash, geometry, sums } = state;
  const bytesToCopy = recovery.regionsLeft * geometry.regionBytes;
  const bytesToCheck = check.regionsLeft * geometry.regionBytes;
  return {
    ...findSyncState(engine),
    inSyncRegions: syncMap.inSyncCount,
    dirtyRegions: regionHash.countOf('dirty'),
    keptRegions: state.kept.countRegions(),
    keptRanges: state.kept.keptRanges,
    recoveringRegions: recovery.claimedCount,
    differsInFreeSpace: state.trust.differsInFreeSpace && state.trust.unsettled.isEmpty,
    trimRegions: engine.trims.regionsLeft,
    legs: legsOf(syncMap.allLegs).map((leg) => describeLeg(state, availability, leg)),
    stalled: [...legsOf(syncMap.allLegs), 'log' as const].filter((place) =>
      availability.isStalled(place),
    ),
    lateRequests: availability.findLateRequests(),
    blockedWrites: engine.blockedWrites,
    logFailed: logHasFailed,
    logFailure: failures.last('log'),
    recovery: {
      paused: recovery.isPaused,
      throttle: recovery.throttle,
      regionsLeft: recovery.regionsLeft,
      bytesPerSecond: recovery.progress.bytesPerSecond(state.now),
      etaSeconds: recovery.progress.etaSeconds(state.now, bytesToCopy),
    },
    check: {
      phase: check.phase,
      next: check.position,
      tally: check.tally,
      throttle: check.throttle,
      bytesPerSecond: check.progress.bytesPerSecond(state.now),
      etaSeconds: check.progress.etaSeconds(state.now, bytesToCheck),
      waitsFor: check.waitsFor,
    },
    differingRegions: state.trust.mismatches.count,
    bottleneck: engine.recordWaits.bottleneck,
    sums: sums && {
      coveredBytes: sums.content.coveredBytes,
      failure: engine.hasUnstoredSums ? (sumsFailure ?? 'EIO') : lackOfRoom(sums),
      isVoid: engine.hasUnstoredSums,
      isUnreadable: sums.content.unreadable.size > 0,
      lostPages: sums.content.lostPages,
    },
    damage: describeDamage(state),
    unreadable: state.badBytes.unreadable,
    retried: state.badBytes.retried,
    staleBytes: legsOf(syncMap.allLegs).map((leg) => findStaleBytes(state, leg)),
    lost: state.badBytes.lost,
  };
}

function describeLeg(
  state: Engine['state'],
  availability: LegAvailability,
  leg: LegIndex,
): EngineSnapshot['legs'][number] {
  const { legs, damage, syncMap } = state;
  const { failures, remoteLegs, writers, disks } = availability;
  const disk = disks.at(leg);
  return {
    readings: readLeg(state, leg),
    letter: legs.letter(leg),
    unacceptedErrors: damage.unacceptedErrorsOf(leg),
    damage: damage.of(leg),
    isOffline: !has(syncMap.onlineLegs, leg),
    isDelayed: availability.isDelayed(leg),
    isOnTrial: has(legs.trials.legs, leg),
    failure: failures.last(leg),
    connection: remoteLegs.statusOf(leg),
    servedData: remoteLegs.dataOf(leg),
    unadmitted: remoteLegs.unadmittedOf(leg),
    writtenBy: writers[leg] ?? null,
    disk: disk && { departure: disk.departure, isAwaited: availability.awaitsDisk(leg) },
  };
}

/** The status shows these as they are, in this order. */
const lackOfRoom = ({ file }: SumTable): string | null => (file.lacksRoom ? 'ENOSPC' : null);

function readLeg({ legs, syncMap, damage, sums }: Engine['state'], leg: LegIndex): LegReadings {
  const errors = legs.errorCounts(leg);
  const slowReadMs = has(syncMap.onlineLegs, leg) ? legs.speeds.slowReadMs(leg) : null;
  return {
    readErrors: errors.read,
    writeErrors: errors.write,
    syncErrors: errors.sync,
    flushErrors: errors.flush,
    // Without sums of the mirror, only the server of the leg can have found any.
    checksumErrors: sums === null ? damage.errorsOf(leg) || null : damage.errorsOf(leg),
    healedBlocks: damage.healedOf(leg) || undefined,
    ...damageReadings(damage.of(leg)),
    outOfSyncRegions: syncMap.outOfSyncCount(leg),
    unconfirmedRegions: syncMap.unconfirmedCount(leg),
    slow: slowReadMs !== null,
    slowReadMs,
  };
}

function describeDamage(state: Engine['state']): EngineSnapshot['damage'] {
  const { healedBlocks, isHealingStopped, healedRegions } = state.damage;
  const healingStopped = isHealingStopped && state.sums !== null;
  const regions = [...healedRegions].filter((region) => state.geometry.contains(region));
  const healedRanges = joinRanges(regions.map((region) => state.rangeOf(region)));
  return {
    healedBlocks,
    healingStopped,
    isRescued: state.damage.records.some(({ isRescued }) => isRescued),
    healedRanges,
  };
}

export function readRegion(engine: Engine, region: number): RegionReading {
  const { now } = engine.state;
  const bytesPerSecond = engine.recovery.progress.bytesPerSecond(now);
  return { ...describeRegion(engine, region as RegionIndex), now, bytesPerSecond };
}
