/**
 * Lists, for the state file, the *intact* ranges of each leg: those in which it has missed no write. The
 * dirty log has one bit for all legs. Without this list, the next activation would have to treat a leg that
 * is behind in one region as behind in every marked region, and could take no block from it there.
 *
 * The list must be durable before a write that the leg misses is acknowledged. So that the state file is
 * seldom written, the mirror is divided into at most `ZONES_MAX` *zones*, and a leg loses a whole zone at
 * once. It regains a zone when a resync has copied all of that zone, and the copies are flushed.
 */
import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import {
  commonBytes,
  joinRanges,
  overlaps,
  withBytes,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import type { RegionGeometry, RegionRange } from '../../core/region-geometry.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import { has, type LegMask, legsOf } from '../leg-mask.ts';
import type { SyncMap } from './sync-map.ts';

const ZONES_MAX = 256;

export function zoneRegionsOf({ regionCount }: RegionGeometry): number {
  return Math.ceil(regionCount / ZONES_MAX);
}

export class IntactRanges {
  readonly #regionBytes: number;
  readonly #zoneRegions: number;
  readonly #whole: ByteRanges;
  readonly #map: SyncMap;
  /** The zones that a leg regains at the end of the sweep that is running. */
  readonly #resynced = new Map<LegIndex, ByteRanges>();
  #ranges: readonly ByteRanges[];

  constructor(geometry: RegionGeometry, map: SyncMap) {
    this.#regionBytes = geometry.regionBytes;
    this.#zoneRegions = zoneRegionsOf(geometry);
    this.#whole = [{ offset: 0, length: geometry.sizeBytes }];
    this.#map = map;
    this.#ranges = legsOf(map.allLegs).map(() => this.#whole);
    for (const leg of legsOf(map.legsBehind)) this.followMap(leg);
  }

  /** For each leg. A change replaces the list, so callers can compare it by identity. */
  get ranges(): readonly ByteRanges[] {
    return this.#ranges;
  }

  miss(region: RegionIndex, legs: LegMask): void {
    for (const leg of legsOf(legs)) this.#shrink(leg, [this.#zoneOf(region)]);
  }

  /** `runs` is not read for a leg that is intact nowhere, as a new one is. */
  missAll(leg: LegIndex, runs: Iterable<RegionRange>): void {
    if (this.#ranges[leg]?.length === 0 && !this.#resynced.has(leg)) return;
    const firsts = new Set<number>();
    const step = this.#zoneRegions;
    for (const { first, count } of runs) {
      for (let at = first - (first % step); at < first + count; at += step) firsts.add(at);
    }
    this.#shrink(leg, joinRanges([...firsts].map((first) => this.#zoneOf(first))));
  }

  /** `leg` loses all zones with a region in which it is behind. */
  followMap(leg: LegIndex): void {
    this.missAll(leg, this.#map.behindRuns(leg));
  }

  /** True if none of `legs` has missed a write in `range`. */
  covers(range: ByteRange, legs: LegMask): boolean {
    return legsOf(legs).every((leg) => withoutBytes([range], this.#rangesOf(leg)).length === 0);
  }

  /** Call it before a flush. It notes the lost zones in which `legs` are in sync again. */
  noteResynced(legs: LegMask): void {
    const [step, { regionCount }] = [this.#zoneRegions, this.#map];
    this.#resynced.clear();
    for (const leg of legsOf(legs)) {
      const zones: ByteRange[] = [];
      for (let first = 0; first < regionCount; first += step) {
        const zone = this.#zoneOf(first);
        if (overlaps(this.#rangesOf(leg), zone)) continue;
        if (this.#map.isInSyncWithin(leg, first, Math.min(first + step, regionCount)))
          zones.push(zone);
      }
      if (zones.length > 0) this.#resynced.set(leg, commonBytes(joinRanges(zones), this.#whole));
    }
  }

  /** Call it after that flush, with the legs that it has reached. */
  regain(legs: LegMask): void {
    for (const [leg, zones] of this.#resynced) {
      if (has(legs, leg) && zones.length > 0)
        this.#ranges = this.#ranges.with(leg, withBytes(this.#rangesOf(leg), zones));
    }
    this.#resynced.clear();
  }

  renew(legs: LegMask): void {
    for (const leg of legsOf(legs)) {
      if (this.#ranges[leg] !== this.#whole) this.#ranges = this.#ranges.with(leg, this.#whole);
    }
  }

  #shrink(leg: LegIndex, zones: ByteRanges): void {
    const resynced = this.#resynced.get(leg);
    if (resynced !== undefined && zones.some((zone) => overlaps(resynced, zone)))
      this.#resynced.set(leg, withoutBytes(resynced, zones));
    const ranges = this.#rangesOf(leg);
    if (!zones.some((zone) => overlaps(ranges, zone))) return;
    this.#ranges = this.#ranges.with(leg, withoutBytes(ranges, zones));
  }

  #rangesOf(leg: LegIndex): ByteRanges {
    return this.#ranges[leg] as ByteRanges;
  }

  #zoneOf(region: number): ByteRange {
    const first = region - (region % this.#zoneRegions);
    return { offset: first * this.#regionBytes, length: this.#zoneRegions * this.#regionBytes };
  }
}
