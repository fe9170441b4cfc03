/**
 * The discarded bytes in which a leg may still have what its disk held before it joined the mirror.
 *
 *   a discard excuses a leg ─▶ hidden ── that leg takes over ──▶ exposed ── zeroed (trim-path.ts) ─▶ gone
 *                                └─ no leg is unconfirmed there any more ─▶ gone
 *
 * A write removes its bytes in either stage. Exposed bytes read as zeroes. foreign-list.ts keeps them for
 * the next activation.
 */
import {
  type ByteRange,
  type ByteRanges,
  between,
  commonBytes,
  joinRanges,
  NO_BYTES,
  regionsIn,
  unitsOf,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import type { RegionGeometry } from '../../core/region-geometry.ts';
import { byteOffset, type LegIndex, type RegionIndex } from '../../core/units.ts';
import type { StoredForeignBytes } from '../effect.ts';
import { has, type LegMask } from '../leg-mask.ts';
import { RegionBitset } from '../log/region-bitset.ts';
import { ForeignList } from './foreign-list.ts';

/** They take about 20 MiB. Beyond that, a region that is written in part is forgotten. */
const RANGES_MAX = 2 ** 18;

export class ForeignBytes {
  readonly list: ForeignList;
  readonly #geometry: RegionGeometry;
  /** The regions that have such bytes; null until there is one. */
  #regions: { readonly all: RegionBitset; readonly exposed: RegionBitset } | null = null;
  /** What is left of those that were written in part. */
  readonly #parts = new Map<RegionIndex, ByteRanges>();
  #rangeCount = 0;
  #exposedCount = 0;
  /** The regions that are gone, but still listed, because the legs may not have flushed their new content. */
  #gone: RegionIndex[] = [];

  constructor(geometry: RegionGeometry, list = new ForeignList()) {
    this.#geometry = geometry;
    this.list = list;
  }

  /** Those that the state file lists. They are exposed if the primary has them. */
  static fromStored(
    geometry: RegionGeometry,
    stored: StoredForeignBytes,
    primary: LegIndex,
  ): ForeignBytes {
    const bytes = new ForeignBytes(geometry);
    const parts = new Map<RegionIndex, ByteRange[]>();
    for (const range of commonBytes(stored.ranges, [between(0, geometry.sizeBytes)])) {
      bytes.list.add(range);
      for (const part of unitsOf(range, geometry.regionBytes)) {
        const region = geometry.regionOf(byteOffset(part.offset));
        bytes.#addRegion(region);
        if (part.length < geometry.lengthOf(region))
          parts.set(region, [...(parts.get(region) ?? []), part]);
      }
    }
    for (const [region, left] of parts) bytes.#keep(region, left);
    if (has(stored.legs, primary)) bytes.expose(0, geometry.regionCount);
    bytes.list.noteStored(stored, true);
    return bytes;
  }

  /** The number of regions with exposed bytes. */
  get exposedCount(): number {
    return this.#exposedCount;
  }

  /** Takes what the engine of the previous table knew. `isUnconfirmed`: a leg of this table is, in that region. */
  continueFrom(before: ForeignBytes, isUnconfirmed: (region: RegionIndex) => boolean): void {
    const regions = before.#regions;
    if (regions === null) return;
    this.#gone = before.#gone.filter((region) => this.#geometry.contains(region));
    const { all, exposed } = regions;
    const lastKept = Math.min(all.regionCount, this.#geometry.regionCount) - 1;
    for (let region = all.nextSet(0); region !== null; region = all.nextSet(region + 1)) {
      if (!this.#geometry.contains(region)) break;
      if (!exposed.has(region) && !isUnconfirmed(region)) {
        this.#gone.push(region);
        continue;
      }
      this.#addRegion(region);
      if (exposed.has(region)) this.expose(region, region + 1);
      // A resize may have cut or extended the region.
      if (before.#parts.has(region) || region >= lastKept)
        this.#keep(region, commonBytes(before.#bytesIn(region), [this.#geometry.rangeOf(region)]));
    }
  }

  /** All of `region` was discarded. */
  add(region: RegionIndex, legs: LegMask): void {
    this.#addRegion(region);
    this.list.add(this.#geometry.rangeOf(region));
    this.list.addLegs(legs);
  }

  #addRegion(region: RegionIndex): void {
    const { regionCount } = this.#geometry;
    this.#regions ??= {
      all: new RegionBitset(regionCount),
      exposed: new RegionBitset(regionCount),
    };
    this.#regions.all.set(region);
    this.#dropParts(region);
  }

  /** A leg takes over that is unconfirmed in the regions from `first` to before `end`. */
  expose(first: number, end: number): void {
    if (this.#regions === null) return;
    const { all, exposed } = this.#regions;
    for (let at = all.nextSet(first, end); at !== null; at = all.nextSet(at + 1, end)) {
      if (!exposed.has(at)) this.#exposedCount += 1;
      exposed.set(at);
    }
  }

  /** No leg can take over with other bytes than the primary has in these regions. */
  forgetHidden(first: number, end: number): void {
    if (this.#regions === null) return;
    const { all, exposed } = this.#regions;
    for (let at = all.nextSet(first, end); at !== null; at = all.nextSet(at + 1, end))
      if (!exposed.has(at)) this.#forget(at);
  }

  /** The list ends at once, because these bytes may have been written. */
  forgetExposed(): void {
    this.list.remove([between(0, this.#geometry.sizeBytes)]);
    for (let region = this.nextExposed(0); region !== null; region = this.nextExposed(region))
      this.#forget(region);
  }

  /** Returns a function that takes the regions which are gone by now off the list; null if there are none. */
  takeGone(): ((isFlushed: boolean) => void) | null {
    const gone = this.#gone.splice(0);
    if (gone.length === 0) return null;
    return (isFlushed) => {
      const still = gone.filter((region) => !this.#regions?.all.has(region));
      if (isFlushed) this.list.remove(joinRanges(still.map((one) => this.#geometry.rangeOf(one))));
      else this.#gone = this.#gone.concat(still);
    };
  }

  /** A client writes `range`. */
  remove(range: ByteRange): void {
    this.list.noteWrite(range);
    this.removeZeroed(range);
  }

  removeZeroed(range: ByteRange): void {
    if (this.#regions === null) return;
    for (const region of this.#regionsOf(range)) {
      if (this.#regions.all.has(region))
        this.#keep(region, withoutBytes(this.#bytesIn(region), [range]));
    }
  }

  /** Not joined at the borders of regions. */
  exposedIn(range: ByteRange): ByteRanges {
    if (this.#exposedCount === 0) return NO_BYTES;
    const exposed = this.#regionsOf(range).filter((region) => this.#regions?.exposed.has(region));
    return exposed.flatMap((region) => commonBytes(this.#bytesIn(region), [range]));
  }

  nextExposed(from: number): RegionIndex | null {
    return this.#exposedCount === 0 ? null : (this.#regions?.exposed.nextSet(from) ?? null);
  }

  #regionsOf(range: ByteRange): RegionIndex[] {
    const { first, end } = regionsIn(range, this.#geometry.regionBytes);
    return Array.from({ length: end - first }, (_, index) => (first + index) as RegionIndex);
  }

  #bytesIn(region: RegionIndex): ByteRanges {
    return this.#parts.get(region) ?? [this.#geometry.rangeOf(region)];
  }

  #keep(region: RegionIndex, left: ByteRanges): void {
    this.#dropParts(region);
    if (left[0]?.length === this.#geometry.lengthOf(region)) return;
    if (left.length === 0 || this.#rangeCount + left.length > RANGES_MAX) {
      this.#forget(region);
      return;
    }
    this.#parts.set(region, left);
    this.#rangeCount += left.length;
  }

  #dropParts(region: RegionIndex): void {
    if (this.#rangeCount === 0) return;
    this.#rangeCount -= this.#parts.get(region)?.length ?? 0;
    this.#parts.delete(region);
  }

  #forget(region: RegionIndex): void {
    this.#gone.push(region);
    this.#exposedCount -= Number(this.#regions?.exposed.has(region));
    this.#regions?.all.clear(region);
    this.#regions?.exposed.clear(region);
    this.#dropParts(region);
  }
}
