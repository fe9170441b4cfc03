/**
 * Stores the standing of each leg in each region (standing-transitions.ts). A leg that is unconfirmed
 * or behind is *out of sync*; a region is in sync when all legs are.
 *
 *   region                0     1     2     3
 *   out of sync on legs   –     1     2     0,2
 *   recoverable           no    yes   no    yes      leg 2 is offline
 *
 * One rule covers every case, for any number of legs: a write goes to all online legs that are not
 * behind in the region, a read comes from one that is in sync, and recovery copies from one of these
 * to the online legs that are not. Linux has one in-sync bit for each region, so with three legs it
 * can read from a leg that missed a write.
 *
 * Invariant: every region is in sync on at least one leg.
 */

import { failInvariant, invariant } from '../../core/invariant.ts';
import type { RegionRange } from '../../core/region-geometry.ts';
import type { LegIndex, RegionCount, RegionIndex } from '../../core/units.ts';
import { regionCount } from '../../core/units.ts';
import { endOfRun, fillRun, flaggedRegions, hasValue, valueRuns } from '../../core/value-runs.ts';
import {
  allLegs,
  has,
  hasSeveral,
  intersection,
  type LegMask,
  legsOf,
  lowestLeg,
  maskOf,
  NO_LEGS,
  union,
  without,
} from '../leg-mask.ts';
import type { Standing } from './standing-transitions.ts';

/** What the parts of the engine other than `Trust` see of the map. */
export type SyncView = Omit<SyncMap, `set${string}` | 'holdIn'>;

/** Neighbouring regions in which each leg has the same standing. */
export interface SyncRun extends RegionRange {
  readonly first: RegionIndex;
  readonly outOfSync: LegMask;
  readonly unconfirmed: LegMask;
}

export class SyncMap {
  readonly allLegs: LegMask;
  /** For each region: the legs that are out of sync. */
  readonly #outOfSync: Uint16Array;
  /** Those of them that are unconfirmed; allocated with the first one. */
  #unconfirmed: Uint16Array | null = null;
  readonly #outOfSyncCounts = new RegionCounts();
  readonly #behindCounts = new RegionCounts();
  /** For each mask: the number of regions in which just these legs are out of sync. */
  readonly #maskCounts: number[];
  #onlineLegs: LegMask;
  #heldLegs = NO_LEGS;
  readonly #heldIn = new Map<RegionIndex, LegMask>();
  #recoverableCount = 0;

  /** `outOfSync`: zeroed memory, one mask for each region; other threads may read it. */
  constructor(
    regions: RegionCount,
    legCount: number,
    outOfSync: Uint16Array = new Uint16Array(regions),
  ) {
    this.allLegs = allLegs(legCount);
    this.#onlineLegs = this.allLegs;
    this.#outOfSync = outOfSync;
    this.#maskCounts = new Array<number>(this.allLegs + 1).fill(0);
    this.#maskCounts[NO_LEGS] = outOfSync.length;
  }

  get regionCount(): RegionCount {
    return regionCount(this.#outOfSync.length);
  }

  get inSyncCount(): RegionCount {
    return regionCount(this.#maskCounts[NO_LEGS] ?? 0);
  }

  isInSync(region: RegionIndex): boolean {
    return this.#outOfSync[region] === 0;
  }

  outOfSyncLegs(region: RegionIndex): LegMask {
    return (this.#outOfSync[region] ?? 0) as LegMask;
  }

  inSyncLegs(region: RegionIndex): LegMask {
    return without(this.allLegs, this.outOfSyncLegs(region));
  }

  unconfirmedLegs(region: RegionIndex): LegMask {
    return (this.#unconfirmed?.[region] ?? NO_LEGS) as LegMask;
  }

  behindLegs(region: RegionIndex): LegMask {
    return without(this.outOfSyncLegs(region), this.unconfirmedLegs(region));
  }

  /** The legs that have missed no write in `region`, and so get the next one. */
  currentLegs(region: RegionIndex): LegMask {
    return without(this.allLegs, this.behindLegs(region));
  }

  standingOf(region: RegionIndex, leg: LegIndex): Standing {
    if (!has(this.outOfSyncLegs(region), leg)) return 'inSync';
    return has(this.unconfirmedLegs(region), leg) ? 'unconfirmed' : 'behind';
  }

  /** All regions. The caller may change the standings in a run that it has got. */
  *runs(): Generator<SyncRun> {
    const masks = this.#outOfSync;
    let endOfMask = 0;
    for (let first = 0 as RegionIndex; first < masks.length; ) {
      if (first === endOfMask) endOfMask = endOfRun(masks, first);
      const outOfSync = this.outOfSyncLegs(first);
      const end = this.#endOfRun(first, endOfMask);
      yield { first, count: end - first, outOfSync, unconfirmed: this.unconfirmedLegs(first) };
      first = end as RegionIndex;
    }
  }

  /** The same legs are out of sync from `first` to before `endOfMask`. */
  #endOfRun(first: RegionIndex, endOfMask: number): number {
    if (this.#unconfirmed === null || this.isInSync(first)) return endOfMask;
    return endOfRun(this.#unconfirmed, first, endOfMask);
  }

  *unconfirmedRuns(leg: LegIndex): Generator<SyncRun> {
    if (this.unconfirmedCount(leg) === 0) return;
    for (const run of this.runs()) if (has(run.unconfirmed, leg)) yield run;
  }

  *behindRuns(leg: LegIndex): Generator<SyncRun> {
    for (const run of this.runs()) if (has(without(run.outOfSync, run.unconfirmed), leg)) yield run;
  }

  /** True if `leg` is in sync in all regions from `first` to before `end`. */
  isInSyncWithin(leg: LegIndex, first: number, end: number): boolean {
    for (let at = first; at < end; at = endOfRun(this.#outOfSync, at, end)) {
      if (has(this.outOfSyncLegs(at as RegionIndex), leg)) return false;
    }
    return true;
  }

  /** The online legs that are in sync in `region`. */
  usableLegs(region: RegionIndex): LegMask {
    return without(this.#onlineLegs, this.outOfSyncLegs(region));
  }

  get onlineLegs(): LegMask {
    return this.#onlineLegs;
  }

  setOnline(legs: LegMask): void {
    this.#onlineLegs = legs;
    this.#recoverableCount = 0 - this.#countHeldIn(0, this.#outOfSync.length);
    for (const [mask, count] of this.#maskCounts.entries()) {
      if (this.#canCopy(mask as LegMask, this.#heldLegs)) this.#recoverableCount += count;
    }
  }

  /** The number of recoverable regions from `first` to before `end`. */
  countRecoverable(first: number, end: number): number {
    let total = 0 - this.#countHeldIn(first, end);
    for (const { count, value } of valueRuns(this.#outOfSync, first, end)) {
      if (this.#canCopy(value as LegMask, this.#heldLegs)) total += count;
    }
    return total;
  }

  /** The number of regions that only `holdIn` keeps from being recoverable. */
  #countHeldIn(first: number, end: number): number {
    const isSpared = (region: RegionIndex): boolean =>
      this.#canCopy(this.outOfSyncLegs(region), this.#heldLegs) && !this.isRecoverable(region);
    return [...this.#heldIn.keys()].filter((at) => at >= first && at < end && isSpared(at)).length;
  }

  /** Recovery copies nothing to these legs. */
  get heldLegs(): LegMask {
    return this.#heldLegs;
  }

  /** Holds `legs` in all regions. Also ends the holds that `holdIn` has set for single regions. */
  setHeld(legs: LegMask): void {
    if (legs === this.#heldLegs && this.#heldIn.size === 0) return;
    this.#heldIn.clear();
    this.#heldLegs = legs;
    this.setOnline(this.#onlineLegs);
  }

  /** Holds `legs` in `region` alone, so that recovery does not select the region for their sake. */
  holdIn(region: RegionIndex, legs: LegMask): void {
    this.#recoverableCount -= Number(this.isRecoverable(region));
    this.#heldIn.set(region, legs);
    this.#recoverableCount += Number(this.isRecoverable(region));
  }

  /** The legs to which recovery may copy. */
  get targetLegs(): LegMask {
    return without(this.#onlineLegs, this.#heldLegs);
  }

  /** The number of regions in which `leg` is out of sync. */
  outOfSyncCount(leg: LegIndex): number {
    return this.#outOfSyncCounts.of(leg);
  }

  unconfirmedCount(leg: LegIndex): number {
    return this.outOfSyncCount(leg) - this.#behindCounts.of(leg);
  }

  /** The legs that are out of sync in at least one region. */
  get incompleteLegs(): LegMask {
    return this.#outOfSyncCounts.legs;
  }

  get legsBehind(): LegMask {
    return this.#behindCounts.legs;
  }

  /** `count`: as for `set`. */
  setStanding(region: RegionIndex, leg: LegIndex, standing: Standing, count = 1): void {
    const mask = maskOf(leg);
    const outOfSync = (standing === 'inSync' ? without : union)(this.outOfSyncLegs(region), mask);
    const put = standing === 'unconfirmed' ? union : without;
    this.set(region, outOfSync, put(this.unconfirmedLegs(region), mask), count);
  }

  get recoverableCount(): number {
    return this.#recoverableCount;
  }

  isRecoverable(region: RegionIndex): boolean {
    const outOfSync = this.outOfSyncLegs(region);
    return outOfSync !== NO_LEGS && this.#canCopy(outOfSync, this.#heldAt(region));
  }

  /** The legs that are out of sync in `region`, and not held there. */
  lackingLegs(region: RegionIndex): LegMask {
    return without(this.outOfSyncLegs(region), this.#heldAt(region));
  }

  #heldAt(region: RegionIndex): LegMask {
    return union(this.#heldLegs, this.#heldIn.get(region) ?? NO_LEGS);
  }

  /** The first region at or after `from` that recovery can copy to one of `legs`; null if there is none. */
  nextRecoverable(from: number, legs: LegMask = this.#onlineLegs): RegionIndex | null {
    if (this.#recoverableCount === 0) return null;
    if (legsOf(legs).every((leg) => this.outOfSyncCount(leg) === 0)) return null;
    const masks = this.#outOfSync;
    for (let region = from as RegionIndex; region < masks.length; ) {
      if (!this.#mayLack(region, legs)) region = endOfRun(masks, region) as RegionIndex;
      else if (this.#lacks(region, legs)) return region;
      else region++;
    }
    return null;
  }

  /** As `nextRecoverable`, but only a region in which one of `legs` is behind. */
  nextBehind(from: number, legs: LegMask): RegionIndex | null {
    if (intersection(legs, this.legsBehind) === NO_LEGS) return null;
    let endOfMask = from;
    for (let region = from as RegionIndex; region < this.#outOfSync.length; ) {
      const behind = intersection(this.behindLegs(region), legs);
      if (this.#lacks(region, behind)) return region;
      if (region >= endOfMask) endOfMask = endOfRun(this.#outOfSync, region);
      const next = this.#mayLack(region, behind) ? region + 1 : this.#endOfRun(region, endOfMask);
      region = next as RegionIndex;
    }
    return null;
  }

  /** Recovery can copy `region` to one of `legs`. */
  #lacks(region: RegionIndex, legs: LegMask): boolean {
    return this.isRecoverable(region) && intersection(this.lackingLegs(region), legs) !== NO_LEGS;
  }

  /** The same without the holds of single regions, so that the answer is that of the whole run. */
  #mayLack(region: RegionIndex, legs: LegMask): boolean {
    const outOfSync = this.outOfSyncLegs(region);
    const lacking = intersection(without(outOfSync, this.#heldLegs), legs);
    return lacking !== NO_LEGS && this.#canCopy(outOfSync, this.#heldLegs);
  }

  #canCopy(outOfSync: LegMask, held: LegMask): boolean {
    const targets = intersection(outOfSync, this.#onlineLegs);
    return without(targets, held) !== NO_LEGS && targets !== this.#onlineLegs;
  }

  /**
   * Of the legs that are `outOfSync`, those that are not `unconfirmed` are behind. Sets `count` regions
   * from `region` on, which must lie in one run.
   */
  set(region: RegionIndex, outOfSync: LegMask, unconfirmed: LegMask = NO_LEGS, count = 1): void {
    if (count > 1 && this.#heldIn.size > 0) {
      for (let one = region; one < region + count; one++) this.set(one, outOfSync, unconfirmed);
      return;
    }
    const before = this.outOfSyncLegs(region);
    if (outOfSync === this.allLegs) failInvariant(`no leg would be in sync in region ${region}`);
    this.#outOfSyncCounts.change(before, outOfSync, count);
    this.#behindCounts.change(this.behindLegs(region), without(outOfSync, unconfirmed), count);
    this.#maskCounts[before] = (this.#maskCounts[before] ?? 0) - count;
    this.#maskCounts[outOfSync] = (this.#maskCounts[outOfSync] ?? 0) + count;
    const held = this.#heldAt(region);
    if (this.#canCopy(before, held)) this.#recoverableCount -= count;
    if (this.#canCopy(outOfSync, held)) this.#recoverableCount += count;
    fillRun(this.#outOfSync, region, count, outOfSync);
    const stored = intersection(unconfirmed, outOfSync);
    if (stored === this.unconfirmedLegs(region)) return;
    this.#unconfirmed ??= new Uint16Array(this.#outOfSync.length);
    fillRun(this.#unconfirmed, region, count, stored);
  }
}

/** Counts for each leg the regions whose mask has it. */
class RegionCounts {
  /** The legs whose count is not 0. */
  legs = NO_LEGS;
  readonly #counts: number[] = [];

  of(leg: LegIndex): number {
    return this.#counts[leg] ?? 0;
  }

  change(before: LegMask, after: LegMask, count: number): void {
    for (let left = (before ^ after) as LegMask; left !== NO_LEGS; ) {
      const leg = lowestLeg(left);
      left = without(left, maskOf(leg));
      this.#counts[leg] = this.of(leg) + (has(after, leg) ? count : -count);
      invariant(this.of(leg) >= 0, 'a leg recovers only regions in which it was out of sync');
      this.legs = (this.of(leg) === 0 ? without : union)(this.legs, maskOf(leg));
    }
  }
}

/** Neighbouring regions that went out of sync on the same legs at the same time. */
export interface Desync {
  readonly first: RegionIndex;
  readonly last: RegionIndex;
  readonly legs: LegMask;
  /** In ticks. */
  readonly at: number;
}

const DESYNCS_MAX = 4096;

/** Records when regions went out of sync, and on which legs. Keeps the newest `DESYNCS_MAX` entries. */
export class DesyncHistory {
  #desyncs: Desync[] = [];

  record(region: RegionIndex, legs: LegMask, at: number): void {
    const latest = this.#desyncs.at(-1);
    if (latest !== undefined && latest.legs === legs && latest.at === at) {
      if (region >= latest.first && region <= latest.last) return;
      if (region === latest.last + 1) {
        this.#desyncs[this.#desyncs.length - 1] = { ...latest, last: region };
        return;
      }
    }
    this.#desyncs.push({ first: region, last: region, legs, at });
    if (this.#desyncs.length > 2 * DESYNCS_MAX) this.#desyncs = this.#desyncs.slice(-DESYNCS_MAX);
  }

  /** The latest entry that contains `region`, or null. */
  latest(region: RegionIndex): Desync | null {
    return this.#desyncs.findLast(({ first, last }) => first <= region && region <= last) ?? null;
  }
}

/** The flag of a region whose legs may differ, because they were not compared since an `import`. */
export const UNCOMPARED = 2;

/**
 * Regions in which a check found a mismatch: the legs differ although each of them is in sync. The
 * dirty log does not list them, because recovery would copy from the primary, which may be the
 * wrong leg.
 *
 * A region is removed when a later check finds its legs equal, when writes have made them equal
 * (repair/recheck-path.ts), or when it is in sync on one leg only. The others are then held there
 * (trust.ts).
 */
export class Mismatches {
  /** Lets a shared log store the set. */
  onChange: (region: RegionIndex, differs: boolean) => void = () => {};
  onVersionsChange: (region: RegionIndex) => void = () => {};
  readonly #versions = new Map<RegionIndex, LegMask>();
  readonly #flags: Uint8Array;
  readonly #map: SyncView;
  #count = 0;

  /** `flags`: one byte for each region, 1 for a known mismatch, or `UNCOMPARED`; other threads may read it. */
  constructor(flags: Uint8Array, map: SyncView) {
    this.#flags = flags;
    this.#map = map;
    for (const { value, count } of valueRuns(flags)) if (value === 1) this.#count += count;
    if (this.isEmpty) return;
    for (const { first, count, outOfSync } of map.runs()) {
      if (outOfSync === NO_LEGS) continue;
      for (const region of this.within(first, first + count)) this.follow(region);
    }
  }

  get isEmpty(): boolean {
    return this.#count === 0 && !this.hasUncompared;
  }

  get count(): number {
    return this.#count;
  }

  get hasUncompared(): boolean {
    return hasValue(this.#flags, UNCOMPARED);
  }

  /** True also for a region that is uncompared, which is neither counted nor listed. */
  has(region: RegionIndex): boolean {
    return (this.#flags[region] ?? 0) !== 0;
  }

  isUncompared(region: RegionIndex): boolean {
    return this.#flags[region] === UNCOMPARED;
  }

  isKnown(region: RegionIndex): boolean {
    return this.#flags[region] === 1;
  }

  *[Symbol.iterator](): Generator<RegionIndex> {
    for (const { first, count, value } of valueRuns(this.#flags)) {
      for (let region = first as RegionIndex; value === 1 && region < first + count; region++)
        if (this.isKnown(region)) yield region;
    }
  }

  /** The regions from `from` to before `end` for which `has` is true. */
  within(from: number, end: number): Iterable<RegionIndex> {
    return flaggedRegions(this.#flags, from, end);
  }

  /**
   * The legs whose version of the mismatch in `region` no hold protects yet. Usually these are the legs in
   * sync. A shared log may also list a leg that has fallen behind while no engine was running.
   */
  versionsIn(region: RegionIndex): LegMask {
    return this.#versions.get(region) ?? this.#map.inSyncLegs(region);
  }

  setVersions(region: RegionIndex, legs: LegMask): void {
    if (this.#versions.get(region) === legs) return;
    this.#versions.set(region, legs);
    this.onVersionsChange(region);
  }

  dropVersions(region: RegionIndex, legs: LegMask): void {
    if (this.#versions.has(region))
      this.setVersions(region, without(this.versionsIn(region), legs));
  }

  add(region: RegionIndex): void {
    if (this.isKnown(region)) return;
    this.#flags[region] = 1;
    this.#count += 1;
    this.onChange(region, true);
  }

  remove(region: RegionIndex): void {
    if (!this.has(region)) return;
    if (this.isKnown(region)) this.#count -= 1;
    this.#flags[region] = 0;
    this.#versions.delete(region);
    this.onChange(region, false);
  }

  /** Call it after a leg went out of sync in `region`. The mismatch ends if only one leg is still in sync. */
  follow(region: RegionIndex): void {
    if (!this.has(region) || this.#map.isInSync(region)) return;
    if (!hasSeveral(this.#map.inSyncLegs(region))) this.remove(region);
  }
}
