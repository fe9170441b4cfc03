/** Creates the options of an engine; at an activation, from its plan. */

import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import { between, joinRanges, NO_BYTES, overlaps, withoutBytes } from '../../core/byte-ranges.ts';
import { invariant } from '../../core/invariant.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { type LegIndex, legIndex, type RegionIndex } from '../../core/units.ts';
import {
  doubtedBytes,
  type LegDamage,
  NO_DAMAGE,
  withDisputed,
  withUnheard,
} from '../../schema/damage-record.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import { HintedRegions } from '../checksums/hinted-regions.ts';
import {
  allLegs,
  type LegMask,
  legsOf,
  maskOf,
  maskOfLegs,
  NO_LEGS,
  without,
} from '../leg-mask.ts';
import { CoreLog } from '../log/core-log.ts';
import type { DirtyLog } from '../log/dirty-log.ts';
import { DiskLog } from '../log/disk-log.ts';
import type { EngineOptions } from '../mirror-state.ts';
import { SyncMap } from '../region/sync-map.ts';
import { reservesOfActivation } from '../repair/reserve-legs.ts';
import type { ActivationPlan } from './activation-plan.ts';

/** Regions that are recovered at the same time: about `RECOVERY_BYTES`, within these limits. */
const RECOVERIES_MIN = 4;
const RECOVERIES_MAX = 64;
const RECOVERY_BYTES = 16 * 1024 * 1024;
/** Clients wait while the engine passes so many regions: a few milliseconds. */
const HOLE_REGIONS_MAX = 4096;

/** An element per region, which the engine updates; all are 0 at first. */
export interface RegionView extends Pick<EngineOptions, 'states' | 'differing'> {
  /** See `SyncMap`. */
  readonly missing: Uint16Array;
}

export type Policies = Pick<
  MirrorDefinition,
  'legs' | 'readPolicy' | 'handleErrors' | 'holdOnFailure' | 'onLogFailure'
>;

/** The part of a plan that the engine needs. */
export type PlannedStart = Pick<
  ActivationPlan,
  'area' | 'syncIntent' | 'primary' | 'blank' | 'intact' | 'absent' | 'damage' | 'lost'
> & { readonly isNamed?: boolean | undefined };

/** Copies the engine's fields of a plan, so that the others are not sent to its thread. */
export function plannedStartOf(plan: PlannedStart): PlannedStart {
  const { area, syncIntent, primary, blank, intact, absent, damage, lost, isNamed } = plan;
  return { area, syncIntent, primary, blank, intact, absent, damage, lost, isNamed };
}

export interface ActivationStart extends PlannedStart {
  readonly definition: MirrorDefinition;
  /** Legs that could not be opened. */
  readonly missing: readonly LegIndex[];
  readonly readOnly?: boolean;
  /**
   * For a check without clients: these legs start as in sync in all regions. Only with a core log or
   * `readOnly`, because a log on disk would stay marked.
   */
  readonly equalLegs?: readonly LegIndex[] | undefined;
}

/** Regions that are not clean in the log are in sync only on the primary. `hinted`: see `ResumedSums`. */
export function optionsOfActivation(
  start: ActivationStart,
  view: RegionView,
  sums: EngineOptions['sums'] = null,
  hinted: ByteRanges = NO_BYTES,
): EngineOptions {
  const { definition, primary, blank, missing, lost, intact } = start;
  const geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const syncMap = new SyncMap(geometry.regionCount, definition.legs.length, view.missing);
  const others = without(syncMap.allLegs, maskOfLegs([primary, ...(start.equalLegs ?? [])]));
  const log = openLog(others === NO_LEGS ? { ...start, syncIntent: 'nosync' } : start, geometry);
  const hints = new HintedRegions(geometry);
  for (let region = 0; others !== NO_LEGS && region < geometry.regionCount; region += 1) {
    if (log.isClean(region as RegionIndex)) continue;
    const range = {
      offset: region * geometry.regionBytes,
      length: geometry.lengthOf(region as RegionIndex),
    };
    const isHinted = overlaps(hinted, range);
    const kept = view.differing[region] ? findUndecided(start, range, isHinted) : NO_LEGS;
    syncMap.setOutOfSync(region as RegionIndex, without(others, kept));
    if (isHinted) hints.add(region as RegionIndex);
  }
  const copied = without(maskOfLegs(blank), maskOf(primary));
  if (copied !== NO_LEGS) setBlank(copied, syncMap, log);
  syncMap.setOnline(without(syncMap.allLegs, maskOfLegs(missing)));
  const reserves = reservesOfActivation(geometry, syncMap, intact);
  const damage = addUnheard(holdDisputed(start, view), start, hints);
  const state = { geometry, log, syncMap, primary, reserves, lost, sums };
  return { ...engineOptions(definition, state, view), damage, hints, isReadOnly: start.readOnly };
}

/**
 * The legs that stay in sync in a region in which they may differ: if nothing says which one is right, a copy
 * would decide what is left to the administrator.
 */
function findUndecided(start: ActivationStart, region: ByteRange, isHinted: boolean): LegMask {
  const { definition, intact, damage } = start;
  // A check after the crash may have found the mismatch without the hints that decide it.
  if (isHinted && definition.log.type === 'core') return NO_LEGS;
  const isDecided = damage.some((record) => overlaps(doubtedBytes(record), region));
  if (isDecided) return NO_LEGS;
  const current = intact.flatMap((ranges, leg) =>
    withoutBytes([region], ranges).length === 0 ? [legIndex(leg)] : [],
  );
  return maskOfLegs(current);
}

/** Intact ranges are coarse, so a leg can go out of sync in a disputed region in which it has missed nothing. */
function holdDisputed(start: ActivationStart, { differing, missing }: RegionView): LegDamage[] {
  const {
    definition: { legs, regionSizeBytes: unit, sizeBytes },
    primary,
    blank,
    absent = [],
    isNamed,
  } = start;
  const others = without(allLegs(legs.length), maskOf(primary));
  const withoutData = without(maskOfLegs(blank), maskOfLegs(absent));
  const damage = [...start.damage];
  const decided = joinRanges(damage.flatMap(doubtedBytes));
  for (let region = 0; !isNamed && region < differing.length; region += 1) {
    if (!differing[region] || missing[region] !== others) continue;
    const range = between(region * unit, Math.min((region + 1) * unit, sizeBytes));
    if (overlaps(decided, range)) continue;
    for (const leg of legsOf(without(others, withoutData)))
      damage[leg] = withDisputed(damage[leg] ?? NO_DAMAGE, range);
  }
  return damage;
}

function addUnheard(
  damage: readonly LegDamage[],
  { absent = [], intact }: ActivationStart,
  hints: HintedRegions,
): LegDamage[] {
  return damage.map((record, leg) =>
    absent.includes(legIndex(leg))
      ? withUnheard(record, withoutBytes(hints.ranges, intact[leg] ?? NO_BYTES))
      : record,
  );
}

export function engineOptions(
  { legs, readPolicy, handleErrors, holdOnFailure, onLogFailure }: Policies,
  state: Pick<
    EngineOptions,
    'geometry' | 'log' | 'syncMap' | 'primary' | 'reserves' | 'lost' | 'sums'
  >,
  { states, differing }: RegionView,
): EngineOptions {
  const fitting = Math.floor(RECOVERY_BYTES / state.geometry.regionBytes);
  const recoveriesMax = Math.min(RECOVERIES_MAX, Math.max(RECOVERIES_MIN, fitting));
  const remote = legs.flatMap(({ path }, leg) => (isNbdUri(path) ? [legIndex(leg)] : []));
  const remoteLegs = maskOfLegs(remote);
  const leaving = legs.flatMap(({ stage }, leg) => (stage === 'leaving' ? [legIndex(leg)] : []));
  const policies = { readPolicy, remoteLegs, handleErrors, holdOnFailure, onLogFailure };
  return {
    ...state,
    states,
    differing,
    ...policies,
    leavingLegs: maskOfLegs(leaving),
    recoveriesMax,
    holeRegionsMax: HOLE_REGIONS_MAX,
  };
}

/**
 * Sets `legs` out of sync in all regions, and marks these in the log, which the engine writes
 * first.
 */
function setBlank(legs: LegMask, syncMap: SyncMap, log: DirtyLog): void {
  for (let region = 0; region < syncMap.regionCount; region += 1) {
    if (syncMap.isInSync(region as RegionIndex)) log.mark(region as RegionIndex);
    syncMap.setOutOfSync(region as RegionIndex, legs);
  }
}

function openLog({ area, syncIntent }: ActivationStart, geometry: RegionGeometry): DirtyLog {
  if (area === null) return new CoreLog(geometry.regionCount, syncIntent);
  const resumed = DiskLog.resume({ ...area, geometry });
  invariant(resumed.ok, 'planning the activation has already resumed this log');
  return resumed.value.log;
}
