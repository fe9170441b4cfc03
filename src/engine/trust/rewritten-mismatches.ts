/**
 * Lists the mismatches that a write may have ended, until repair/recheck-path.ts compares their legs again.
 *
 * Legs become equal only if every block in which they differ is written. So it is enough to remember one such
 * block for each region, and to compare only after a write to it. With a shared log, another node may write
 * that block unnoticed, so there every write to the region causes a comparison.
 */
import { type ByteRange, overlaps } from '../../core/byte-ranges.ts';
import type { RegionGeometry } from '../../core/region-geometry.ts';
import type { RegionIndex } from '../../core/units.ts';
import type { Mismatches } from './sync-map.ts';

interface Conditions {
  readonly blockBytes: number;
  readonly hasOtherWriters: boolean;
}

export class RewrittenMismatches {
  readonly #geometry: RegionGeometry;
  readonly #mismatches: Mismatches;
  readonly #conditions: Conditions;
  readonly #regions = new Set<RegionIndex>();
  /** For each region: the number of one block in which the legs differ, counted from 1. 0: none is known. */
  #differingBlocks: Uint32Array | null = null;
  #isUrgent = false;

  constructor(geometry: RegionGeometry, mismatches: Mismatches, conditions: Conditions) {
    this.#geometry = geometry;
    this.#mismatches = mismatches;
    this.#conditions = conditions;
  }

  get regions(): ReadonlySet<RegionIndex> {
    return this.#regions;
  }

  /** `range` may extend beyond `region`. */
  noteWrite(region: RegionIndex, range: ByteRange): void {
    if (!this.#mismatches.isKnown(region)) return;
    const block = this.#differingBlocks?.[region] ?? 0;
    const length = this.#conditions.blockBytes;
    const offset = this.#geometry.startOf(region) + (block - 1) * length;
    if (block === 0 || overlaps([{ offset, length }], range)) this.#regions.add(region);
  }

  /** A write has ended the damage that explained a mismatch. Until the comparison, nothing says which leg is right. */
  hurry(): void {
    this.#isUrgent = this.#regions.size > 0;
  }

  takeUrgency(): boolean {
    const isUrgent = this.#isUrgent;
    this.#isUrgent = false;
    return isUrgent;
  }

  /** A comparison has found that the legs differ in the block with the byte `offset`. */
  noteDifference(region: RegionIndex, offset: number): void {
    const { blockBytes, hasOtherWriters } = this.#conditions;
    this.#regions.delete(region);
    if (hasOtherWriters) return;
    this.#differingBlocks ??= new Uint32Array(this.#geometry.regionCount);
    const bytesBefore = offset - this.#geometry.startOf(region);
    this.#differingBlocks[region] = Math.floor(bytesBefore / blockBytes) + 1;
  }

  forget(region: RegionIndex): void {
    this.#regions.delete(region);
    if (this.#differingBlocks !== null) this.#differingBlocks[region] = 0;
  }
}
