/**
 * Keeps extents with many scattered writes marked in the log, so that these writes do not wait for it.
 *
 *   many writes to clean regions ─▶ the whole extent is marked ─▶ not busy for `keepMs` ─▶ released
 *
 * DECISIONS.md says when one extent is busy, and when all written ones are (`#loadFits`).
 *
 * Only the bits of the log differ. The sweep still flushes the legs, stores sums and eras, and makes
 * the regions `clean`. So a failed leg misses only what was written, and a release flushes no leg.
 *
 * After a crash, marked regions are compared, and those in open zones are undecided. So a mirror keeps
 * nothing unless waiting for marks costs its clients noticeable time, nor while a crash would cost more than
 * time (`#extentsMax`).
 *
 * A disk log has one bit for all legs, so an extent is kept only where each leg is intact (intact-ranges.ts):
 * during a rebuild, in the part that is already copied. A crash then undoes none of the rebuild.
 *
 * With a shared log, a leg that was stale or offline at a crash is behind in all marked regions. While there
 * is such a leg, only regions are kept in which it is behind already, because that log needs a mark for each
 * write there (region rule 1). It stores marks as lists, which are long for scattered regions, and are
 * written again for each new one. So it keeps only a few extents with many gaps.
 *
 * A mark in a shared log keeps other nodes from copying or checking its region. So a node gives up the
 * extent in which another one claims a region, and those that follow (`giveWay`).
 */
import { type ByteRange, type ByteRanges, between, joinRanges } from '../../core/byte-ranges.ts';
import type { RegionIndex } from '../../core/units.ts';
import { hasSeveral, type LegMask, NO_LEGS, union, without } from '../leg-mask.ts';
import type { StateParts } from '../state-parts.ts';
import type { Marks } from './marks.ts';

export interface KeepPolicy {
  readonly extentRegions: number;
  /** An extent is busy when it has had so many writes in a window in which marks are costly. */
  readonly extentWrites: number;
  /** They are once the writes of one second would wait so long for them, added up. */
  readonly waitMs: number;
  readonly keepMs: number;
}

const POLICY = { extentRegions: 256, extentWrites: 8, waitMs: 100, keepMs: 60_000 };
/** A mark in a shared log takes several times as long, so fewer writes justify an extent. */
const SHARED_POLICY = { ...POLICY, extentWrites: 3 };
const EXTENT_BYTES_MAX = 128 * 1024 * 1024;
const WINDOW_MS = 10_000;
const WAIT_WINDOW_MS = 1_000;
/** Of the writes of a load that fits. Those all over terabytes return to an extent far more rarely. */
const RETURNING_SHARE = 1 / 8;
/** The weight of the latest write of the log in the average of their durations. */
const LATEST_SHARE = 1 / 8;
/** So many extents of the usual size share a key of the shared log, and are marked as fast as one. */
const SPAN_EXTENTS = 16;
/** Bounds the memory of the marks in a shared log, and the time that `status` and a rejoin take for them. */
const SHARED_REGIONS_MAX = 2 ** 18;
/** An extent has many gaps if this share of its regions may not be kept. */
const GAPS_SHARE = 1 / 16;
const GAPPED_EXTENTS_MAX = 64;

export class KeptExtents {
  readonly #state: StateParts & { readonly marks: Marks };
  readonly #policy: KeepPolicy;
  /** For each kept extent: when it was last busy. */
  readonly #busyAt = new Map<number, number>();
  /** The kept extents that had many gaps when they were marked. */
  readonly #gapped = new Set<number>();
  /** For each extent: its writes in this window. */
  readonly #writes = new Map<number, number>();
  /** Regions of released extents that are still to be cleared. */
  readonly #released: RegionIndex[] = [];
  /** For each extent that another node needs: when it last showed that. */
  readonly #wantedAt = new Map<number, number>();
  /** The legs that were offline when the extents were marked; with a shared log, also the stale ones. */
  #keptWithout: LegMask = NO_LEGS;
  /** The writes of this window to an extent that had one before. */
  #returns = 0;
  #markMs = 0;
  #waitedMs = 0;
  #waitsBeganAt = 0;
  #areMarksCostly = false;
  #windowBeganAt = 0;
  /** The most that is kept. A lower limit releases extents at the next tick. */
  limitBytes: number;

  constructor(
    state: StateParts & { readonly marks: Marks },
    limitBytes: number,
    policy: KeepPolicy | null,
  ) {
    const { regionBytes, regionCount } = state.geometry;
    const fitting = Math.ceil(EXTENT_BYTES_MAX / regionBytes);
    const extentRegions = Math.min(POLICY.extentRegions, fitting, regionCount);
    this.#state = state;
    const usual = state.log.traits.hasOtherWriters ? SHARED_POLICY : POLICY;
    this.#policy = policy ?? { ...usual, extentRegions };
    this.limitBytes = limitBytes;
  }

  /** A write of the log with marks has taken so long. */
  noteMarkTime(tookMs: number): void {
    this.#markMs += (tookMs - this.#markMs) * LATEST_SHARE;
  }

  get isEmpty(): boolean {
    return this.#busyAt.size === 0;
  }

  /** Clients write in many places, so extents are kept, or would be. */
  get isWanted(): boolean {
    return this.#areMarksCostly || !this.isEmpty;
  }

  /** Where the regions that are `clean` are marked. Beside a lagging leg, no kept region is in sync. */
  get keptRanges(): ByteRanges {
    if (this.#keptWithout !== NO_LEGS) return [];
    return joinRanges([...this.#busyAt.keys()].map((extent) => this.#rangeOf(extent)));
  }

  #rangeOf(extent: number): ByteRange {
    const { regionBytes, sizeBytes } = this.#state.geometry;
    const unit = this.#policy.extentRegions * regionBytes;
    return between(extent * unit, Math.min((extent + 1) * unit, sizeBytes));
  }

  has(region: RegionIndex): boolean {
    return this.#busyAt.has(this.#extentOf(region)) && this.#mayKeep(region);
  }

  /** The kept regions that are flushed and unused, so that they could be cleared now. */
  idleRegions(): RegionIndex[] {
    const { regionHash, marks } = this.#state;
    const isIdle = (region: RegionIndex): boolean =>
      !regionHash.isTracked(region) &&
      !regionHash.isLocked(region) &&
      !marks.awaitsFailedWrite(region);
    return [...this.#busyAt.keys()].flatMap((extent) => this.#regionsOf(extent).filter(isIdle));
  }

  /** The regions that are marked although they are `clean`. */
  countRegions(): number {
    const { regionHash, log } = this.#state;
    // A region that another node has recovered is clean in the log before this one has swept it.
    return this.isEmpty ? 0 : Math.max(0, regionHash.countOf('clean') - log.cleanCount());
  }

  /** Before a write that continues no stream. It counts if it needs a new mark, or would without this class. */
  noteWrite(region: RegionIndex): void {
    const { log, regionHash, syncMap } = this.#state;
    if (!log.traits.keepsMarks || regionHash.isTracked(region)) return;
    if (!log.traits.knowsMissedWrites && !syncMap.isInSync(region)) return;
    const extent = this.#extentOf(region);
    const writes = (this.#writes.get(extent) ?? 0) + 1;
    this.#writes.set(extent, writes);
    if (writes > 1) this.#returns += 1;
    this.#waitedMs += this.#markMs;
    this.#areMarksCostly ||= this.#waitedMs >= this.#policy.waitMs;
    if (!this.#areMarksCostly || !this.#mayKeep(region)) return;
    if (this.#areMarksFree()) this.#keepSpan(extent);
    else if (writes >= this.#policy.extentWrites || this.#loadFits()) this.#keep(extent);
  }

  #loadFits(): boolean {
    const extents = this.#writes.size;
    const needed = Math.max(this.#policy.extentWrites, (extents + this.#returns) * RETURNING_SHARE);
    return this.#returns >= needed && extents <= this.#extentsMax();
  }

  /**
   * Another node wants these regions, and probably those after them. Recovery comes back to a region that
   * it did not get. A check skips it, so the marks must end further ahead of a region that is in sync.
   */
  giveWay(regions: readonly RegionIndex[]): void {
    const { syncMap, now } = this.#state;
    for (const region of regions) {
      const first = this.#extentOf(region);
      const last = first + (syncMap.isInSync(region) ? SPAN_EXTENTS : 1);
      for (let extent = first; extent <= last; extent += 1) {
        this.#wantedAt.set(extent, now);
        if (this.#busyAt.has(extent)) this.#release(extent);
      }
    }
    this.#clearReleased();
  }

  tick(): void {
    const { now } = this.#state;
    if (Math.abs(now - this.#windowBeganAt) >= WINDOW_MS) {
      this.#windowBeganAt = now;
      this.#areMarksCostly = false;
      this.#writes.clear();
      this.#returns = 0;
    }
    if (Math.abs(now - this.#waitsBeganAt) >= WAIT_WINDOW_MS) {
      this.#waitsBeganAt = now;
      this.#waitedMs = 0;
    }
    for (const [extent, wantedAt] of this.#wantedAt) {
      if (now - wantedAt >= WINDOW_MS) this.#wantedAt.delete(extent);
    }
    this.releaseBeyond(this.#extentsMax());
    this.#keptWithout = this.#laggingLegs();
  }

  /** Releases the extents that are not busy or not intact, and others until at most `count` are left. */
  releaseBeyond(count: number): void {
    const { now, trust } = this.#state;
    const hasStaleLeg = trust.staleLegs !== NO_LEGS;
    for (const [extent, busyAt] of this.#busyAt) {
      const isBusy = now - busyAt < this.#policy.keepMs;
      const isLost = hasStaleLeg && !trust.isIntact(this.#rangeOf(extent));
      if (this.#busyAt.size > count || !isBusy || isLost) this.#release(extent);
    }
    this.#clearReleased();
  }

  #release(extent: number): void {
    this.#busyAt.delete(extent);
    this.#gapped.delete(extent);
    this.#released.push(...this.#regionsOf(extent));
  }

  #clearReleased(): void {
    const { regionHash, marks } = this.#state;
    for (const region of this.#released.splice(0)) {
      // The sweep clears it when the legs are flushed.
      if (regionHash.isTracked(region)) continue;
      // A repair may rely on the mark.
      if (regionHash.isLocked(region)) this.#released.push(region);
      else marks.clear(region);
    }
  }

  #keepSpan(extent: number): void {
    const isNew = !this.#busyAt.has(extent);
    if (!this.#keep(extent) || !isNew) return;
    const first = extent - (extent % SPAN_EXTENTS);
    const count = Math.ceil(this.#state.geometry.regionCount / this.#policy.extentRegions);
    for (let other = first; other < Math.min(first + SPAN_EXTENTS, count); other += 1)
      this.#keep(other);
  }

  /** Returns false if the extent cannot be kept. */
  #keep(extent: number): boolean {
    const isKept = this.#busyAt.has(extent) || this.#mark(extent);
    if (isKept) this.#busyAt.set(extent, this.#state.now);
    return isKept;
  }

  #mark(extent: number): boolean {
    const { log, trust } = this.#state;
    if (this.#wantedAt.has(extent) || this.#busyAt.size >= this.#extentsMax()) return false;
    if (!trust.isIntact(this.#rangeOf(extent))) return false;
    const all = this.#regionsOf(extent);
    const regions = all.filter((region) => this.#mayKeep(region));
    const isGapped = regions.length < all.length * (1 - GAPS_SHARE);
    if (isGapped && this.#gapped.size >= GAPPED_EXTENTS_MAX) return false;
    // Legs that were not compared since their import may differ, too.
    const isUnfit = (region: RegionIndex): boolean =>
      trust.mismatches.has(region) || !log.admits(region);
    if (regions.length === 0 || regions.some(isUnfit)) return false;
    for (const region of regions) log.mark(region);
    if (isGapped) this.#gapped.add(extent);
    return true;
  }

  #mayKeep(region: RegionIndex): boolean {
    return without(this.#keptWithout, this.#state.syncMap.behindLegs(region)) === NO_LEGS;
  }

  #laggingLegs(): LegMask {
    const { log, syncMap, trust } = this.#state;
    const offline = without(syncMap.allLegs, syncMap.onlineLegs);
    return log.traits.knowsMissedWrites ? union(trust.staleLegs, offline) : offline;
  }

  /** True if only the primary has the kept regions, so that a crash adds nothing to their recovery. */
  #areMarksFree(): boolean {
    const others = without(this.#state.syncMap.allLegs, this.#keptWithout);
    return this.#keptWithout !== NO_LEGS && !hasSeveral(others);
  }

  #extentsMax(): number {
    const { log, geometry } = this.#state;
    if (this.limitBytes === 0 || this.#laggingLegs() !== this.#keptWithout || !this.#isHealthy())
      return 0;
    const allowed = this.#areMarksFree() ? Infinity : this.limitBytes / geometry.regionBytes;
    const regions = log.traits.hasOtherWriters ? Math.min(allowed, SHARED_REGIONS_MAX) : allowed;
    return Math.floor(regions / this.#policy.extentRegions);
  }

  /**
   * An undecided block that is corrupt is found only beside a second leg that is right. A leg that is only unconfirmed
   * is no obstacle, because a second crash leaves it so.
   */
  #isHealthy(): boolean {
    const { log, syncMap, trust, damage, sums } = this.#state;
    if (sums !== null && (!hasSeveral(syncMap.allLegs) || sums.journal.isVoid)) return false;
    if (trust.mismatches.count > 0 || !damage.isEmpty) return false;
    return this.#keptWithout === NO_LEGS || log.traits.knowsMissedWrites;
  }

  #extentOf(region: RegionIndex): number {
    return Math.floor(region / this.#policy.extentRegions);
  }

  #regionsOf(extent: number): RegionIndex[] {
    const { extentRegions } = this.#policy;
    const first = extent * extentRegions;
    const length = Math.min(extentRegions, this.#state.geometry.regionCount - first);
    return Array.from({ length }, (_, index) => (first + index) as RegionIndex);
  }
}
