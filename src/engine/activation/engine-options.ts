/** Creates the options of an engine; at an activation, from its plan. */

import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import { between, endOf, NO_BYTES, overlaps } from '../../core/byte-ranges.ts';
import { invariant } from '../../core/invariant.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { BLOCK_BYTES_MAX, type LegIndex, legIndex, type RegionIndex } from '../../core/units.ts';
import { endOfRun, flaggedRegions, valueRuns } from '../../core/value-runs.ts';
import {
  gradedBytes,
  isDecided,
  type LegDamage,
  NO_DAMAGE,
  withHeld,
  withNote,
} from '../../schema/damage-record.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { Doubt } from '../checksums/resume-sums.ts';
import type { EngineContext, Knowledge } from '../engine-start.ts';
import { ForeignBytes } from '../free-space/foreign-bytes.ts';
import {
  allLegs,
  type LegMask,
  legsOf,
  maskOf,
  maskOfLegs,
  NO_LEGS,
  union,
  without,
} from '../leg-mask.ts';
import { CoreLog } from '../log/core-log.ts';
import { DiskLog } from '../log/disk-log.ts';
import type { BitRun, RegionBitset } from '../log/region-bitset.ts';
import type { EngineOptions, NamedLeg, Predecessor } from '../mirror-state.ts';
import { SyncMap } from '../trust/sync-map.ts';
import { VOTERS_MIN } from '../trust/trust.ts';
import { UnsettledRegions } from '../trust/unsettled-regions.ts';
import type { ActivationPlan } from './activation-plan.ts';

/** Regions that are recovered at the same time: about `RECOVERY_BYTES`, within these limits. */
const RECOVERIES_MIN = 4;
const RECOVERIES_MAX = 64;
const RECOVERY_BYTES = 16 * 1024 * 1024;
/** Clients wait while the engine passes so many regions: a few milliseconds. */
const HOLE_REGIONS_MAX = 4096;
const FREE_MARGIN_BYTES = 16 * 1024 * 1024;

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
  | 'area'
  | 'syncIntent'
  | 'primary'
  | 'blank'
  | 'intact'
  | 'absent'
  | 'damage'
  | 'lost'
  | 'crash'
  | 'grownFrom'
  | 'differsInFreeSpace'
  | 'foreign'
  | 'lagging'
  | 'unwatched'
  | 'witnesses'
> & { readonly isNamed?: boolean | undefined };

/** Copies the engine's fields of a plan, so that the others are not sent to its thread. */
export function plannedStartOf(plan: PlannedStart): PlannedStart {
  const { area, syncIntent, primary, isNamed, crash, grownFrom, differsInFreeSpace } = plan;
  const { blank, intact, absent, damage, lost, lagging, unwatched, witnesses } = plan;
  return {
    area,
    syncIntent,
    primary,
    isNamed,
    crash,
    grownFrom,
    differsInFreeSpace,
    foreign: plan.foreign,
    lagging,
    unwatched,
    witnesses,
    blank,
    intact,
    absent,
    damage,
    lost,
  };
}

export interface ActivationStart extends PlannedStart {
  readonly definition: MirrorDefinition;
  /** Legs that could not be opened. */
  readonly missing: readonly LegIndex[];
  /**
   * For a check without clients: these legs start as in sync in all regions. Only with a core log or
   * read-only, because a log on disk would stay marked.
   */
  readonly equalLegs?: readonly LegIndex[] | undefined;
  /** For a repair without clients. */
  readonly named?: NamedLeg | undefined;
}

/**
 * Regions that are not clean in the log are in sync only on the primary. The other legs are unconfirmed
 * there, unless they have missed a write. `doubt`: absent unless the mirror has kept its checksums.
 */
export function optionsOfActivation(
  start: ActivationStart,
  view: RegionView,
  context: EngineContext,
  doubt?: Doubt,
): EngineOptions {
  const { sums } = context;
  const hasSums = sums !== null;
  const { definition, primary, missing, lost, crash } = start;
  const geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const unsettled = new UnsettledRegions(geometry, sums?.layout.blockBytes);
  const undecided = doubt?.undecided ?? NO_BYTES;
  // Where checksums are kept, a vote takes place only in the blocks that they leave undecided.
  const isVoted = doubt === undefined && definition.legs.length >= VOTERS_MIN;
  const voted = (isVoted && crash?.ranges) || NO_BYTES;
  const { syncMap, log } = readMarks(start, view, {
    geometry,
    unsettled,
    voted,
    undecided,
    hasSums,
  });
  syncMap.setOnline(without(syncMap.allLegs, maskOfLegs(missing)));
  for (const range of undecided) unsettled.add(range);
  const held = keepDiffering(start, view, hasSums, undecided);
  const damage = doubt === undefined ? held : noteCrash(held, start, undecided);
  const knowledge: Knowledge = {
    geometry,
    log,
    syncMap,
    primary,
    lost,
    damage,
    unsettled,
    oldCaches: crash?.isLast ? syncMap.onlineLegs : NO_LEGS,
    votesBelow: start.grownFrom ?? Infinity,
    // After a crash, only checksums tell the regions with data from the others.
    differsInFreeSpace:
      start.differsInFreeSpace === true && (!crash?.isLast || doubt !== undefined),
    foreignBytes: resumeForeignBytes(start, geometry, doubt),
    isIncomplete: doubt?.isIncomplete === true,
    isOutdated: doubt?.isOutdated,
    addedFrom: findAdded(start),
    // The state file names no region for a vote once too many legs were absent (`Trust.stored`).
    absentLegs: NO_LEGS,
    // It is not stored, because it only ranks legs that may all take over.
    overruledLegs: NO_LEGS,
    // No client of this process has written yet.
    hasUnreportedLoss: false,
  };
  return { ...engineOptions(definition, knowledge, view, context, null), named: start.named };
}

/** After a crash, only checksums show whether a rescue system has written to a leg. */
function resumeForeignBytes(
  { foreign, primary, crash, damage }: ActivationStart,
  geometry: RegionGeometry,
  doubt: Doubt | undefined,
): ForeignBytes | undefined {
  const mayBeWritten =
    crash?.isLast && (doubt === undefined || damage.some((one) => one.isRescued));
  return foreign && !mayBeWritten ? ForeignBytes.fromStored(geometry, foreign, primary) : undefined;
}

interface MarkContext extends Pick<Knowledge, 'geometry' | 'unsettled'> {
  /** The marked regions in these bytes are added to `unsettled`. */
  readonly voted: ByteRanges;
  readonly undecided: ByteRanges;
  readonly hasSums: boolean;
}

/** Opens the log, and gives the legs their standings in each of its runs. */
function readMarks(
  start: ActivationStart,
  view: RegionView,
  { geometry, unsettled, voted, undecided, hasSums }: MarkContext,
): Pick<Knowledge, 'syncMap' | 'log'> {
  const { definition, primary, blank } = start;
  const syncMap = new SyncMap(geometry.regionCount, definition.legs.length, view.missing);
  const others = without(syncMap.allLegs, maskOfLegs([primary, ...(start.equalLegs ?? [])]));
  const log = openLog(others === NO_LEGS ? { ...start, syncIntent: 'nosync' } : start, geometry);
  const copied = without(maskOfLegs(blank), maskOf(primary));
  const startMarked = (region: RegionIndex, count: number): void => {
    const range = geometry.rangeOf(region);
    const current = findCurrent(start, range);
    const isKept = view.differing[region] && isUndecided(start, range, undecided, hasSums);
    syncMap.set(region, union(without(others, isKept ? current : NO_LEGS), copied), current, count);
    if (overlaps(voted, range) && !isKept) unsettled.addRun(region, region + count);
  };
  const borders = bordersOf([...start.intact.flat(), ...voted], geometry);
  for (const { first, count, set: isClean } of cutRuns(log.cleanBits, borders, view.differing)) {
    if (others !== NO_LEGS && !isClean) {
      startMarked(first as RegionIndex, count);
    } else if (copied !== NO_LEGS) {
      // The engine writes these marks first.
      log.markFromStart(first, first + count);
      syncMap.set(first as RegionIndex, copied, NO_LEGS, count);
    }
  }
  return { syncMap, log };
}

/** Divides the mirror so that the regions between two borders lie all within, or all outside each range. */
function bordersOf(ranges: readonly ByteRange[], geometry: RegionGeometry): number[] {
  const { regionBytes, regionCount } = geometry;
  const inner = ranges
    .flatMap((range) => [range.offset / regionBytes, endOf(range) / regionBytes])
    .flatMap((at) => [Math.floor(at), Math.ceil(at)])
    .filter((border) => border < regionCount);
  return [...inner.sort((one, other) => one - other), regionCount];
}

/** Cuts the runs of the log at `borders`, and around each marked region in which the legs may differ. */
function* cutRuns(
  cleanBits: RegionBitset,
  borders: readonly number[],
  differing: Uint8Array,
): Generator<BitRun> {
  for (const [index, border] of borders.entries()) {
    for (const { first, count, set } of cleanBits.runs(borders[index - 1] ?? 0, border)) {
      const end = first + count;
      for (let from = first; from < end; ) {
        const to = set ? end : endOfEqualLegs(differing, from, end);
        yield { first: from, count: to - from, set };
        from = to;
      }
    }
  }
}

const endOfEqualLegs = (differing: Uint8Array, from: number, end: number): number =>
  differing[from] === 0 ? endOfRun(differing, from, end) : from + 1;

/** After a crash, clients may have used the bytes that a resize has added. */
const findAdded = ({ crash, grownFrom = Infinity }: ActivationStart): number =>
  crash === undefined ? grownFrom : Infinity;

/** The legs that have missed no write in `region`. */
function findCurrent({ intact }: ActivationStart, region: ByteRange): LegMask {
  const isWithin = (one: ByteRange) => one.offset <= region.offset && endOf(region) <= endOf(one);
  return intact.reduce(
    (legs, ranges, leg) => (ranges.some(isWithin) ? union(legs, maskOf(legIndex(leg))) : legs),
    NO_LEGS,
  );
}

/**
 * True if nothing says which leg is right in a region in which they may differ. Those that have missed
 * no write then stay in sync, because a copy would decide what is left to the administrator.
 */
function isUndecided(
  start: ActivationStart,
  region: ByteRange,
  undecided: ByteRanges,
  hasSums: boolean,
): boolean {
  return !awaitsSums(start, region, undecided) && !isDecided(start.damage, region, hasSums);
}

/** A check after the crash may have found the mismatch without the checksums that decide it. */
function awaitsSums(start: ActivationStart, region: ByteRange, undecided: ByteRanges): boolean {
  return start.definition.log.type === 'core' && overlaps(undecided, region);
}

/**
 * Intact ranges are coarse, so a leg can go out of sync in a region that differs, in which it has missed nothing.
 * It is held there. If it is at hand, and the checksums may yet decide, what they overwrite is saved instead.
 */
function keepDiffering(
  start: ActivationStart,
  { differing, missing }: RegionView,
  hasSums: boolean,
  undecided: ByteRanges,
): LegDamage[] {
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
  if (isNamed) return damage;
  const keep = (range: ByteRange): void => {
    for (const leg of legsOf(without(others, withoutData))) {
      const record = damage[leg] ?? NO_DAMAGE;
      const isCompared = awaitsSums(start, range, undecided) && !absent.includes(leg);
      damage[leg] = isCompared ? withNote(record, 'unexplained', [range]) : withHeld(record, range);
    }
  };
  for (const { first, count, value } of valueRuns(missing)) {
    if (value !== others) continue;
    for (const region of flaggedRegions(differing, first, first + count)) {
      const range = between(region * unit, Math.min((region + 1) * unit, sizeBytes));
      if (!isDecided(start.damage, range, hasSums)) keep(range);
    }
  }
  return damage;
}

/** A leg that is stale or away may have the right version of an undecided block, or a write from a rescue system. */
function noteCrash(
  damage: readonly LegDamage[],
  { definition, crash, isNamed, lagging = [], unwatched = [], witnesses = [] }: ActivationStart,
  undecided: ByteRanges,
): LegDamage[] {
  const whole = [between(0, definition.sizeBytes)];
  const isClear = !isNamed && gradedBytes(damage, 'unverified').length === 0;
  return damage.map((record, index) => {
    const leg = legIndex(index);
    const own = unwatched.includes(leg) ? whole : lagging.includes(leg) ? undecided : NO_BYTES;
    const isCrashWitness = (isClear && witnesses.includes(leg)) || undefined;
    const noted = withNote(record, 'unexplained', own);
    return crash?.isLast && noted.isCrashWitness !== isCrashWitness
      ? { ...noted, isCrashWitness }
      : noted;
  });
}

/** The options of every engine are put together here. */
export function engineOptions(
  { legs, readPolicy, handleErrors, holdOnFailure, onLogFailure }: Policies,
  knowledge: Knowledge,
  { states, differing }: RegionView,
  context: EngineContext,
  predecessor: Predecessor | null,
): EngineOptions {
  const { regionBytes } = knowledge.geometry;
  const fitting = Math.floor(RECOVERY_BYTES / regionBytes);
  const recoveriesMax = Math.min(RECOVERIES_MAX, Math.max(RECOVERIES_MIN, fitting));
  const remote = legs.flatMap(({ path }, leg) => (isNbdUri(path) ? [legIndex(leg)] : []));
  const remoteLegs = maskOfLegs(remote);
  const leaving = legs.flatMap(({ stage }, leg) => (stage === 'leaving' ? [legIndex(leg)] : []));
  const policies = { readPolicy, remoteLegs, handleErrors, holdOnFailure, onLogFailure };
  return {
    ...knowledge,
    ...context,
    predecessor,
    states,
    differing,
    ...policies,
    leavingLegs: maskOfLegs(leaving),
    recoveriesMax,
    holeRegionsMax: HOLE_REGIONS_MAX,
    freeMarginBytes: FREE_MARGIN_BYTES,
    sectorBytes: Math.min(BLOCK_BYTES_MAX, regionBytes),
    keeps: null,
  };
}

function openLog(
  { area, syncIntent }: ActivationStart,
  geometry: RegionGeometry,
): DiskLog | CoreLog {
  if (area === null) return new CoreLog(geometry.regionCount, syncIntent);
  const resumed = DiskLog.resume({ ...area, geometry });
  invariant(resumed.ok, 'planning the activation has already resumed this log');
  return resumed.value.log;
}
