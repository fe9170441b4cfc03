/** The marks of this engine in the dirty log: which of them are durable, and when one may end. */
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import { has, type LegMask, NO_LEGS, union, without } from '../leg-mask.ts';
import type { StateParts } from '../state-parts.ts';
import type { LogEpoch } from './dirty-log.ts';

/**
 * The epoch with which the resumed log is durable. Until then the log on disk may call a region
 * clean that is dirty in memory, if the previous process died while it wrote the log.
 */
export const RESUMED_EPOCH = 0;

type Parts = StateParts & { readonly kept: { has(region: RegionIndex): boolean } };

export class Marks {
  /** False once the state file says that the next activation must not trust the log. */
  isLogTrusted = true;
  readonly #state: Parts;
  /** Legs on which a write or copy of the region failed since it was last cleared. */
  readonly #failedWrites = new Map<RegionIndex, LegMask>();

  constructor(state: Parts) {
    this.#state = state;
  }

  /** True if the next activation will recover the regions that were marked in `epoch`, even after a crash now. */
  isSafe(epoch: LogEpoch): boolean {
    return epoch <= this.#state.log.durableEpoch || !this.isLogTrusted;
  }

  hasSafeMark(region: RegionIndex): boolean {
    return this.isSafe(this.#state.regionHash.markEpochOf(region));
  }

  /** The regions that may have been written since the last flush. No leg is written before its mark is safe. */
  *unflushedRegions(): Generator<RegionIndex> {
    for (const region of this.#state.regionHash.trackedRegions())
      if (this.hasSafeMark(region)) yield region;
  }

  /** Counts the region as written now, so that the next sweep flushes the legs and clears it. */
  countAsWritten(region: RegionIndex): void {
    const { regionHash, log, now, syncMap, trust, geometry } = this.#state;
    if (syncMap.unconfirmedLegs(region) !== NO_LEGS)
      trust.unflushedBlocks.add(geometry.rangeOf(region));
    regionHash.beginWrite(region);
    regionHash.recordMark(region, log.mark(region));
    regionHash.endWrite(region, now);
  }

  /** Writes to `legs` failed. If a leg is offline, they may still take effect. */
  recordFailedWrite(region: RegionIndex, legs: LegMask): void {
    this.#failedWrites.set(region, union(this.#failedWrites.get(region) ?? NO_LEGS, legs));
  }

  /** The failed writes of `leg` have ended, so their regions can be cleared. */
  legOnline(leg: LegIndex): void {
    for (const [region, legs] of this.#failedWrites) {
      if (has(legs, leg) && !this.#state.regionHash.delaysWrites(region))
        this.countAsWritten(region);
    }
  }

  /** True while a write that was given up may still change the region on an offline leg. */
  awaitsFailedWrite(region: RegionIndex): boolean {
    const failed = this.#failedWrites.get(region) ?? NO_LEGS;
    return without(failed, this.#state.syncMap.onlineLegs) !== NO_LEGS;
  }

  /** Clears a region in the log, unless a failed write may still change it, or its extent is kept. */
  clear(region: RegionIndex): void {
    const { syncMap, kept, log } = this.#state;
    if (this.awaitsFailedWrite(region)) return;
    this.#failedWrites.delete(region);
    if (!kept.has(region))
      log.clear(region, syncMap.outOfSyncLegs(region), syncMap.unconfirmedLegs(region));
  }
}
