/**
 * Keeps extents with many scattered writes marked in the log, so that these writes do not wait for it.
 *
 *   many writes to clean regions ─▶ the whole extent is marked ─▶ not busy for `keepMs` ─▶ released
 *
 * Only the bits of the log differ. The sweep still flushes the legs, stores sums and eras, and makes
 * the regions `clean`. So a failed leg misses only what was written, and a release flushes no leg.
 *
 * After a crash, marked regions are compared and their sums are only hints. So a mirror keeps nothing
 * unless waiting for marks costs its clients noticeable time, nor while a crash would cost more than
 * time (`#isHealthy`). With checksums, the log is flushed after a release, because the state file must
 * allow for these marks until then (state-writer.ts).
 */
import { type ByteRanges, between, joinRanges } from '../../core/byte-ranges.ts';
import type { RegionIndex } from '../../core/units.ts';
import { hasSeveral, NO_LEGS, union } from '../leg-mask.ts';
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
const EXTENT_BYTES_MAX = 128 * 1024 * 1024;
const WINDOW_MS = 10_000;
const WAIT_WINDOW_MS = 1_000;
/** The weight of the latest write of the log in the average of their durations. */
const LATEST_SHARE = 1 / 8;

export class KeptExtents {
  readonly #state: StateParts & { readonly marks: Marks };
  readonly #policy: KeepPolicy;
  /** For each kept extent: when it was last busy. */
  readonly #busyAt = new Map<number, number>();
  /** For each extent: its writes in this window. */
  readonly #writes = new Map<number, number>();
  /** Regions of released extents that are still to be cleared. */
  readonly #released: RegionIndex[] = [];
  /** For each released extent whose marks may still be on disk: the number of its release. */
  readonly #unflushed = new Map<number, number>();
  #releases = 0;
  #markMs = 0;
  #waitedMs = 0;
  #waitsBeganAt = 0;
  #areMarksCostly = false;
  #windowBeganAt = 0;
  /** The most that is kept. A lower limit releases extents at the next tick. */
  limitBytes: number;

  constructor(state: StateParts & { readonly marks: Marks }, limitBytes = 0, policy?: KeepPolicy) {
    const { regionBytes, regionCount } = state.geometry;
    const fitting = Math.ceil(EXTENT_BYTES_MAX / regionBytes);
    const extentRegions = Math.min(POLICY.extentRegions, fitting, regionCount);
    this.#state = state;
    this.#policy = policy ?? { ...POLICY, extentRegions };
    this.limitBytes = limitBytes;
  }

  /** A write of the log with marks has taken so long. */
  noteMarkTime(tookMs: number): void {
    this.#markMs += (tookMs - this.#markMs) * LATEST_SHARE;
  }

  get isEmpty(): boolean {
    return this.#busyAt.size === 0;
  }

  /** True if the checksums of unwritten regions would be hints after a crash now. */
  get leavesHints(): boolean {
    return this.#state.sums !== null && this.#busyAt.size + this.#unflushed.size > 0;
  }

  /** The extents that may be marked on disk. */
  get markedRanges(): ByteRanges {
    const { regionBytes, sizeBytes } = this.#state.geometry;
    const unit = this.#policy.extentRegions * regionBytes;
    const extents = [...this.#busyAt.keys(), ...this.#unflushed.keys()];
    return joinRanges(
      extents.map((at) => between(at * unit, Math.min((at + 1) * unit, sizeBytes))),
    );
  }

  /** The number of the last release, if the log has all its clears and must be flushed. */
  get releaseToFlush(): number | null {
    return this.#unflushed.size > 0 && this.#released.length === 0 ? this.#releases : null;
  }

  releaseFlushed(last: number): void {
    for (const [extent, release] of this.#unflushed) {
      if (release <= last) this.#unflushed.delete(extent);
    }
  }

  has(region: RegionIndex): boolean {
    return this.#busyAt.has(this.#extentOf(region));
  }

  /** The regions that are marked although they are `clean`. */
  countRegions(): number {
    const { regionHash, log } = this.#state;
    return this.#busyAt.size === 0 ? 0 : regionHash.countOf('clean') - log.cleanCount();
  }

  /** Before a write that continues no stream. It counts if it needs a new mark, or would without this class. */
  noteWrite(region: RegionIndex): void {
    const { log, regionHash, now } = this.#state;
    if (!log.traits.keepsMarks || regionHash.stateOf(region) !== 'clean') return;
    const extent = this.#extentOf(region);
    const writes = (this.#writes.get(extent) ?? 0) + 1;
    this.#writes.set(extent, writes);
    this.#waitedMs += this.#markMs;
    this.#areMarksCostly ||= this.#waitedMs >= this.#policy.waitMs;
    if (writes < this.#policy.extentWrites || !this.#areMarksCostly) return;
    if (this.#busyAt.has(extent) || this.#mark(extent)) this.#busyAt.set(extent, now);
  }

  tick(): void {
    const { now } = this.#state;
    if (Math.abs(now - this.#windowBeganAt) >= WINDOW_MS) {
      this.#windowBeganAt = now;
      this.#areMarksCostly = false;
      this.#writes.clear();
    }
    if (Math.abs(now - this.#waitsBeganAt) >= WAIT_WINDOW_MS) {
      this.#waitsBeganAt = now;
      this.#waitedMs = 0;
    }
    this.releaseBeyond(this.#extentsMax());
  }

  /** Releases the extents that are not busy, and others until at most `count` are left. */
  releaseBeyond(count: number): void {
    const state = this.#state;
    for (const [extent, busyAt] of this.#busyAt) {
      if (this.#busyAt.size <= count && state.now - busyAt < this.#policy.keepMs) continue;
      this.#busyAt.delete(extent);
      this.#releases += 1;
      if (state.sums !== null) this.#unflushed.set(extent, this.#releases);
      this.#released.push(...this.#regionsOf(extent));
    }
    for (const region of this.#released.splice(0)) {
      // The sweep clears the others when the legs are flushed.
      if (state.regionHash.stateOf(region) !== 'clean') continue;
      // A repair may rely on the mark.
      if (state.regionHash.isLocked(region)) this.#released.push(region);
      else state.marks.clear(region);
    }
  }

  /** Returns false if the extent cannot be kept. */
  #mark(extent: number): boolean {
    const { log, trust } = this.#state;
    if (this.#busyAt.size >= this.#extentsMax()) return false;
    const regions = this.#regionsOf(extent);
    // Legs that were not compared since their import may differ, too.
    if (regions.some((region) => trust.mismatches.has(region))) return false;
    for (const region of regions) log.mark(region);
    return true;
  }

  #extentsMax(): number {
    const extentBytes = this.#policy.extentRegions * this.#state.geometry.regionBytes;
    return this.#isHealthy() ? Math.floor(this.limitBytes / extentBytes) : 0;
  }

  /** Hints find damage only beside a second leg that is right, and a leg that is out would receive all that is marked. */
  #isHealthy(): boolean {
    const { syncMap, trust, damage, sums } = this.#state;
    if (sums !== null && (!hasSeveral(syncMap.allLegs) || sums.cache.hasFailed)) return false;
    if (union(trust.staleLegs, syncMap.incompleteLegs) !== NO_LEGS) return false;
    return syncMap.onlineLegs === syncMap.allLegs && trust.mismatches.count === 0 && damage.isEmpty;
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
