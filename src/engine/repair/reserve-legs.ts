/**
 * Records *reserves*: legs that are out of sync in a region although they have missed no acknowledged
 * write there. That is so after a crash, at each activation with a core log, after a resize, and while a
 * mismatch is repaired. A reserve supplies the bytes that the leg in sync cannot read, or has wrong.
 *
 * A write to the region ends that, because it goes only to legs in sync.
 *
 * The log cannot tell the next activation about reserves: it has one bit for all legs. So the state
 * file lists the *intact* ranges of each leg that is out of sync, in which it has missed no write. They
 * are durable before a write that the leg misses is acknowledged. To limit these writes of the state
 * file, the ranges are made of at most `ZONES_MAX` zones.
 *
 * Where many regions are marked without being written, a zone would take the reserve from regions that
 * need it after a crash. The caller then asks for *exact* ranges, which lose single regions.
 */
import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import { between, commonBytes, endOf, overlaps, withoutBytes } from '../../core/byte-ranges.ts';
import type { RegionGeometry } from '../../core/region-geometry.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import type { LegMask } from '../leg-mask.ts';
import {
  has,
  intersection,
  legsOf,
  maskOf,
  maskOfLegs,
  NO_LEGS,
  union,
  without,
} from '../leg-mask.ts';
import type { SyncMap } from '../region/sync-map.ts';

const ZONES_MAX = 256;
/** Each costs a write of the state file, and a range in it. */
const EXACT_MISSES_MAX = 1024;

export class ReserveLegs {
  readonly #geometry: RegionGeometry;
  readonly #zoneRegions: number;
  readonly #whole: ByteRanges;
  /** One mask for each region; allocated with the first reserve. */
  #masks: Uint16Array | null = null;
  /** The legs whose caches have nothing left of the previous process, or have lost it. */
  #flushedLegs = NO_LEGS;
  #intact: readonly ByteRanges[] = [];
  #exactMisses = 0;
  #coarseLegs = NO_LEGS;

  constructor(geometry: RegionGeometry) {
    this.#geometry = geometry;
    this.#zoneRegions = Math.ceil(geometry.regionCount / ZONES_MAX);
    this.#whole = [{ offset: 0, length: geometry.sizeBytes }];
  }

  of(region: RegionIndex): LegMask {
    return (this.#masks?.[region] ?? NO_LEGS) as LegMask;
  }

  set(region: RegionIndex, legs: LegMask): void {
    if (this.of(region) === legs) return;
    this.#masks ??= new Uint16Array(this.#geometry.regionCount);
    this.#masks[region] = legs;
  }

  /**
   * For each leg: where it has missed no write. Empty before `recordIntact`; a change replaces the
   * list.
   */
  get intact(): readonly ByteRanges[] {
    return this.#intact;
  }

  /** The legs that have lost whole zones although exact ranges were asked for. */
  get coarseLegs(): LegMask {
    return this.#coarseLegs;
  }

  /** Starts to keep the intact ranges. A shared log needs none: it knows what each leg lacks. */
  recordIntact(syncMap: SyncMap, isExact = false): void {
    this.#intact = legsOf(syncMap.allLegs).map((leg) => {
      const hasMissed = (region: RegionIndex): boolean =>
        has(without(syncMap.outOfSyncLegs(region), this.of(region)), leg);
      if (!has(syncMap.incompleteLegs, leg)) return this.#whole;
      if (isExact) {
        const missed = this.#zonesWhere(hasMissed, 1);
        if (missed.length <= EXACT_MISSES_MAX) return withoutBytes(this.#whole, missed);
        this.#coarseLegs = union(this.#coarseLegs, maskOf(leg));
      }
      return withoutBytes(this.#whole, this.#zonesWhere(hasMissed));
    });
  }

  /** `legs` miss a write to `region`, or may have lost one. */
  miss(region: RegionIndex, legs: LegMask, isExact = false): void {
    this.set(region, without(this.of(region), legs));
    const own = this.#zoneOf(region, 1);
    const listed = maskOfLegs(legsOf(legs).filter((leg) => overlaps(this.#intact[leg] ?? [], own)));
    if (listed === NO_LEGS) return;
    if (isExact && this.#exactMisses < EXACT_MISSES_MAX) {
      this.#exactMisses += 1;
      this.#shrink(listed, [own]);
      return;
    }
    if (isExact) this.#coarseLegs = union(this.#coarseLegs, listed);
    this.#shrink(listed, [this.#zoneOf(region)]);
  }

  /** Leg i was leg `known[i]` in the previous table; null if it is new. */
  continueFrom(before: ReserveLegs, known: readonly (LegIndex | null)[]): void {
    for (const [leg, old] of known.entries()) {
      if (old !== null && has(before.#flushedLegs, old)) this.flushed(leg as LegIndex);
    }
  }

  flushed(leg: LegIndex): void {
    this.#flushedLegs = union(this.#flushedLegs, maskOf(leg));
  }

  /** Until its first flush, the cache of `leg` may have writes that the previous process acknowledged. */
  loseCache(leg: LegIndex): void {
    if (!has(this.#flushedLegs, leg)) this.loseData(leg);
    this.flushed(leg);
  }

  loseData(leg: LegIndex): void {
    this.#shrink(
      maskOf(leg),
      this.#zonesWhere((region) => has(this.of(region), leg)),
    );
    this.#masks = this.#masks?.map((mask) => without(mask as LegMask, maskOf(leg))) ?? null;
  }

  /** `legs` are in sync in every region, and flushed. */
  renew(legs: LegMask): void {
    const isShort = (ranges: ByteRanges, leg: number): boolean =>
      has(legs, leg as LegIndex) && ranges !== this.#whole;
    if (!this.#intact.some(isShort)) return;
    this.#exactMisses = 0;
    this.#coarseLegs = without(this.#coarseLegs, legs);
    this.#intact = this.#intact.map((ranges, leg) => (isShort(ranges, leg) ? this.#whole : ranges));
  }

  #shrink(legs: LegMask, zones: ByteRanges): void {
    const shrinks = (ranges: ByteRanges, leg: number): boolean =>
      has(legs, leg as LegIndex) && zones.some((zone) => overlaps(ranges, zone));
    if (!this.#intact.some(shrinks)) return;
    this.#intact = this.#intact.map((ranges, leg) =>
      shrinks(ranges, leg) ? withoutBytes(ranges, zones) : ranges,
    );
  }

  #zonesWhere(
    isIncluded: (region: RegionIndex) => boolean,
    zoneRegions = this.#zoneRegions,
  ): ByteRanges {
    const zones: ByteRange[] = [];
    for (let region = 0; region < this.#geometry.regionCount; region += 1) {
      if (!isIncluded(region as RegionIndex)) continue;
      const [zone, last] = [this.#zoneOf(region, zoneRegions), zones.at(-1)];
      if (last === undefined || endOf(last) < zone.offset) zones.push(zone);
      else zones[zones.length - 1] = between(last.offset, endOf(zone));
      region += zoneRegions - 1 - (region % zoneRegions);
    }
    return zones;
  }

  #zoneOf(region: number, zoneRegions = this.#zoneRegions): ByteRange {
    const { regionBytes } = this.#geometry;
    const first = region - (region % zoneRegions);
    return { offset: first * regionBytes, length: zoneRegions * regionBytes };
  }
}

/** The reserves at an activation. `intact`: for each leg, where it has missed no write. */
export function reservesOfActivation(
  geometry: RegionGeometry,
  syncMap: SyncMap,
  intact: readonly ByteRanges[],
): ReserveLegs {
  const reserves = new ReserveLegs(geometry);
  const { regionBytes, regionCount, sizeBytes } = geometry;
  for (const leg of legsOf(syncMap.incompleteLegs)) {
    const ranges = commonBytes(intact[leg] ?? [], [{ offset: 0, length: sizeBytes }]);
    for (const { offset, length } of ranges) {
      const end = offset + length === sizeBytes ? regionCount : (offset + length) / regionBytes;
      for (let index = Math.ceil(offset / regionBytes); index + 1 <= end; index += 1) {
        const region = index as RegionIndex;
        const lacking = intersection(syncMap.outOfSyncLegs(region), maskOf(leg));
        reserves.set(region, union(reserves.of(region), lacking));
      }
    }
  }
  return reserves;
}
