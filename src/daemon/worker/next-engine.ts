/** Creates the engine of the next table from the previous engine, if the log is on this machine. */

import { commonBytes } from '../../core/byte-ranges.ts';
import { invariant } from '../../core/invariant.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import { engineOptions } from '../../engine/activation/engine-options.ts';
import { Engine } from '../../engine/engine.ts';
import type { EngineContext, Knowledge } from '../../engine/engine-start.ts';
import {
  has,
  type LegMask,
  maskOf,
  maskOfLegs,
  movedLegs,
  NO_LEGS,
  union,
  without,
} from '../../engine/leg-mask.ts';
import { CoreLog } from '../../engine/log/core-log.ts';
import type { DirtyLog } from '../../engine/log/dirty-log.ts';
import { logImageBytes } from '../../engine/log/disk-format.ts';
import { DiskLog } from '../../engine/log/disk-log.ts';
import { SyncMap } from '../../engine/trust/sync-map.ts';
import { VOTERS_MIN } from '../../engine/trust/trust.ts';
import { UnsettledRegions } from '../../engine/trust/unsettled-regions.ts';
import { damageWithin, NO_DAMAGE, withNote } from '../../schema/damage-record.ts';
import type { EngineView } from '../../schema/status/engine-counters.ts';
import type { TableLoad } from './worker-messages.ts';

/**
 * Continues from `before`, which has stopped: no requests are in flight, and the legs are flushed
 * where that was possible. The next engine takes over what each leg is worth, and writes the whole
 * log from that, so the previous content of the log does not matter.
 */
export function createNextEngine(
  before: Engine,
  load: TableLoad,
  view: EngineView,
  context: EngineContext,
): Engine {
  const { definition, known, missing } = load;
  const geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const { trust, syncMap: previous, badBytes, members } = before.state;
  const primary = definition.source;
  const successor = known[primary] as LegIndex;
  if (has(previous.incompleteLegs, successor)) trust.takeOver(successor);
  const translate = maskTranslation(known, previous.allLegs);
  const syncMap = nextSyncMap(before.state, geometry, load, view, translate);
  const offline = translate(without(previous.allLegs, previous.onlineLegs));
  syncMap.setOnline(without(syncMap.allLegs, union(offline, maskOfLegs(missing))));
  const log = newLog(load, before.state.log, geometry);
  for (const { first, count, outOfSync } of syncMap.runs())
    if (outOfSync !== NO_LEGS) log.markFromStart(first, first + count);
  const unsettled = new UnsettledRegions(geometry, context.sums?.layout.blockBytes);
  const canChoose = context.sums !== null || known.length >= VOTERS_MIN;
  if (canChoose) unsettled.continueFrom(trust.unsettled);
  const damage = known.map((old, leg) =>
    old === null
      ? withNote(NO_DAMAGE, 'unexplained', load.records?.[leg]?.unexplained ?? [])
      : damageWithin(trust.damage.of(old), geometry.sizeBytes),
  );
  const knowledge: Knowledge = {
    geometry,
    log,
    syncMap,
    primary,
    damage,
    unsettled,
    lost: commonBytes(badBytes.lost, [{ offset: 0, length: geometry.sizeBytes }]),
    absentLegs: translate(trust.absentLegs),
    oldCaches: translate(trust.oldCaches),
    overruledLegs: translate(trust.overruledLegs),
    votesBelow: trust.votesBelow,
    differsInFreeSpace: trust.differsInFreeSpace,
    foreignBytes: trust.foreignBytes,
    isIncomplete: trust.isIncomplete,
    isOutdated: trust.isOutdated,
    addedFrom: Math.min(trust.addedFrom, before.state.geometry.sizeBytes),
    hasUnreportedLoss: members.hasUnreportedLoss,
  };
  const predecessor = { state: before.state, known, isDrained: true };
  return new Engine(engineOptions(definition, knowledge, view, context, predecessor));
}

/**
 * An added leg is behind everywhere. In added and extended regions only the primary is in sync, but the
 * other legs have missed no write to the new bytes. As in an activation, they stay in sync in a mismatch
 * that nothing has decided, because a copy would decide what is left to the administrator.
 */
function nextSyncMap(
  { syncMap: previous, geometry: previousGeometry, trust }: Engine['state'],
  geometry: RegionGeometry,
  { definition, known }: TableLoad,
  view: EngineView,
  translate: (mask: LegMask) => LegMask,
): SyncMap {
  const syncMap = new SyncMap(geometry.regionCount, known.length, view.missing);
  const others = without(syncMap.allLegs, maskOf(definition.source));
  const added = without(syncMap.allLegs, translate(previous.allLegs));
  const grownFrom = geometry.firstGrown(previousGeometry) as RegionIndex;
  const isExtended = previousGeometry.contains(grownFrom) && geometry.contains(grownFrom);
  const isUndecided = isExtended && trust.mismatches.has(grownFrom) && trust.isUndecided(grownFrom);
  const copiedFrom = isUndecided ? grownFrom + 1 : grownFrom;
  const put = (first: number, end: number, outOfSync: LegMask): void => {
    if (outOfSync === NO_LEGS || first >= end) return;
    const region = first as RegionIndex;
    syncMap.set(region, outOfSync, translate(previous.currentLegs(region)), end - first);
  };
  for (const { first, count, outOfSync } of previous.runs())
    put(first, Math.min(first + count, copiedFrom), union(translate(outOfSync), added));
  const addedFrom = Math.min(previousGeometry.regionCount, geometry.regionCount);
  put(copiedFrom, addedFrom, others);
  put(addedFrom, geometry.regionCount, others);
  return syncMap;
}

/** Translates masks of legs from the previous table to the next one. */
function maskTranslation(known: TableLoad['known'], allLegs: LegMask): (mask: LegMask) => LegMask {
  const translated = Array.from({ length: allLegs + 1 }, (_, mask) =>
    movedLegs(mask as LegMask, known),
  );
  return (mask) => translated[mask] ?? NO_LEGS;
}

/**
 * All regions are clean, and the whole log will be written. Bytes outside the log are preserved.
 */
function newLog({ log }: TableLoad, before: DirtyLog, geometry: RegionGeometry): DiskLog | CoreLog {
  if (log === null) return new CoreLog(geometry.regionCount, 'nosync');
  const { path, blockBytes } = log;
  const bytes = new Uint8Array(logImageBytes(geometry.regionCount, blockBytes));
  bytes.set(before.copy().subarray(0, bytes.length));
  const intents = { syncIntent: 'nosync', logIntent: 'init', remembered: null } as const;
  const resumed = DiskLog.resume({ path, bytes, blockBytes, geometry, ...intents });
  invariant(resumed.ok, 'a log can be initialized over any content');
  return resumed.value.log;
}
