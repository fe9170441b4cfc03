/**
 * Copy of the state of every region, updated with the changes that the engine reports. It is for
 * drawing: the numbers on the screen are those of the status (region-counts.ts).
 *
 * The appearance of a region is its state, with these exceptions:
 *
 *   kept         clean, but in an extent that the log keeps marked
 *   writing      dirty, and written within the last second
 *   legOffline   out of sync, but recovery cannot copy it while a leg is offline or keeps failing
 *   clean        also out of sync, if only its free space differs; it then has the shade of an empty region
 *   recovering   includes quiescing
 *   mismatch     in sync, but a check found that its legs differ
 *   healed       clean or dirty, and blocks with wrong data were rewritten
 *   damaged      in any state: a leg has wrong data that is not repaired
 */
import { type ByteRanges, regionsIn, withoutBytes } from '../../core/byte-ranges.ts';
import type { RegionRange } from '../../core/region-geometry.ts';
import type { MapChanges, ValueRuns } from '../../daemon/control/protocol/region-map.ts';
import { REGION_STATES } from '../../engine/region/region-transitions.ts';
import type { DamageAppearance } from './region-counts.ts';
import { isUniform, RegionShades } from './region-shades.ts';

/** From good to bad. */
export const REGION_APPEARANCES = [
  'clean',
  'kept',
  'dirty',
  'writing',
  'healed',
  'nosync',
  'recovering',
  'legOffline',
  'mismatch',
  'damaged',
] as const;
export type RegionAppearance = (typeof REGION_APPEARANCES)[number];

const indexOf = (appearance: RegionAppearance) => REGION_APPEARANCES.indexOf(appearance);
const CLEAN = indexOf('clean');
const KEPT = indexOf('kept');
const DIRTY = indexOf('dirty');
const WRITING = indexOf('writing');
const OUT_OF_SYNC = indexOf('nosync');
const RECOVERING = indexOf('recovering');
const LEG_OFFLINE = indexOf('legOffline');
const MISMATCH = indexOf('mismatch');
const HEALED = indexOf('healed');
const DAMAGED = indexOf('damaged');
/** Higher states are not in sync either. */
const NOSYNC_STATE = REGION_STATES.indexOf('nosync');
const DIRTY_STATE = REGION_STATES.indexOf('dirty');

/** Recovery in region order leaves at least this many regions in sync before its position. */
const IN_SYNC_BEFORE_HEAD = 16;

const WRITING_SECONDS = 1;

export interface RegionMapListener {
  /** Called for each run of regions whose appearance or missing legs may have changed. */
  changed(first: number, count: number): void;
}

export class RegionMap {
  readonly regionCount: number;
  /** By region: index in `REGION_APPEARANCES`. */
  readonly appearances: Uint8Array;
  /** By region: the legs that are out of sync, bit i for leg i. */
  readonly missing: Uint16Array;
  readonly shades: RegionShades;
  /** Null: not known yet. */
  regionSizeBytes: number | null = null;
  /** By region: who has marked or claimed it (machine-watch.ts); null: that is not shown. */
  users: Uint8Array | null = null;
  /** A leg does not work, so even the regions in sync have fewer good copies than legs. */
  lacksCopy = false;
  /** Position of recovery where it copies regions in order; null: unknown. */
  head: number | null = null;
  /** Regions that became in sync with the current changes. */
  #recovered: number[] = [];
  /** By region: index in `REGION_STATES`. */
  readonly #states: Uint8Array;
  readonly #differing: Uint8Array;
  /** By region: 1 in `#keptRanges`. */
  readonly #isKept: Uint8Array;
  #keptRanges: ByteRanges = [];
  readonly #changedAt: Float32Array;
  /** In seconds; 0: not written since the first map. */
  readonly #writtenAt: Float32Array;
  /** The writes of the last `WRITING_SECONDS`, oldest first. */
  #recentWrites: { readonly at: number; readonly regions: readonly number[] }[] = [];
  /** Writes until this time are no longer recent. */
  #writesEndedAt = 0;
  /** Bit i for leg i. */
  #onlineLegs = ~0;
  #replacedLegs = 0;
  #differsOnlyInFreeSpace = false;
  #damage: ReadonlyMap<number, DamageAppearance> = new Map();
  /** The first map is the initial state, not a change. */
  #hasFirstMap = false;

  constructor(regionCount: number) {
    this.regionCount = regionCount;
    this.shades = new RegionShades(regionCount);
    this.appearances = new Uint8Array(regionCount);
    this.missing = new Uint16Array(regionCount);
    this.#states = new Uint8Array(regionCount);
    this.#differing = new Uint8Array(regionCount);
    this.#isKept = new Uint8Array(regionCount);
    this.#changedAt = new Float32Array(regionCount);
    this.#writtenAt = new Float32Array(regionCount);
  }

  /** `now`: in seconds, above 0. */
  apply(changes: MapChanges, now: number, listener: RegionMapListener): void {
    const { states, writes, missing, differing } = changes;
    const update = (runs: ValueRuns, set: (region: number, value: number) => void) =>
      forEachRun(runs, (first, count, value) => {
        // Everything is 0 before the first map, which covers all regions.
        if (value === 0 && !this.#hasFirstMap) return;
        for (let region = first; region < first + count; region += 1) {
          set(region, value);
          this.#updateAppearance(region);
        }
        listener.changed(first, count);
      });
    this.#endWrites(now - WRITING_SECONDS, listener);
    this.shades.age(now, (first, count) => listener.changed(first, count));
    // As `#writtenAt` stores it.
    const at = Math.fround(now);
    const written: number[] = [];
    update(differing, (region, value) => {
      this.#differing[region] = value;
    });
    update(missing, (region, legs) => {
      this.missing[region] = legs;
    });
    update(states, (region, state) => this.#setState(region, state, now));
    update(writes, (region) => {
      this.#writtenAt[region] = at;
      written.push(region);
      // The first map has the writes that an earlier dashboard has seen, of any age.
      if (this.#hasFirstMap) this.shades.written(region, now);
    });
    if (written.length > 0) this.#recentWrites.push({ at, regions: written });
    this.#updateHead();
    this.#hasFirstMap = true;
  }

  /** `legs`: bit i for leg i. */
  setOnlineLegs(legs: number, listener: RegionMapListener): void {
    if (legs === this.#onlineLegs) return;
    this.#onlineLegs = legs;
    this.#updateAll(listener);
  }

  /** A region that only `legs` lack appears clean, because it has all its copies on the others. */
  setReplacedLegs(legs: number, listener: RegionMapListener): void {
    if (legs === this.#replacedLegs) return;
    this.#replacedLegs = legs;
    this.#updateAll(listener);
  }

  /** Every leg has all data, so the regions that are out of sync appear as free space. */
  setDiffersOnlyInFreeSpace(isSo: boolean, listener: RegionMapListener): void {
    if (isSo === this.#differsOnlyInFreeSpace) return;
    this.#differsOnlyInFreeSpace = isSo;
    this.#updateAll(listener);
  }

  isFreeSpace(region: number): boolean {
    return this.#differsOnlyInFreeSpace && !this.isInSync(region);
  }

  /** `searchedAt`: when the search began, in seconds. */
  setHoles(holes: readonly RegionRange[], searchedAt: number, listener: RegionMapListener): void {
    this.shades.setHoles(holes, (region) => (this.#writtenAt[region] ?? 0) > searchedAt);
    listener.changed(0, this.regionCount);
  }

  #updateAll(listener: RegionMapListener): void {
    for (let region = 0; region < this.regionCount; region += 1) this.#updateAppearance(region);
    listener.changed(0, this.regionCount);
  }

  setDamage(damage: ReadonlyMap<number, DamageAppearance>, listener: RegionMapListener): void {
    const before = this.#damage;
    this.#damage = damage;
    for (const region of [...before.keys(), ...damage.keys()]) {
      if (before.get(region) === damage.get(region)) continue;
      this.#updateAppearance(region);
      listener.changed(region, 1);
    }
  }

  setKept(ranges: ByteRanges, regionBytes: number, listener: RegionMapListener): void {
    const update = (changed: ByteRanges, isKept: number): void => {
      for (const range of changed) {
        const { first, end } = regionsIn(range, regionBytes);
        // The status may be that of a mirror that has just grown.
        const count = Math.min(end, this.regionCount) - first;
        this.#isKept.fill(isKept, first, end);
        for (let region = first; region < first + count; region += 1)
          this.#updateAppearance(region);
        if (count > 0) listener.changed(first, count);
      }
    };
    update(withoutBytes(this.#keptRanges, ranges), 0);
    update(withoutBytes(ranges, this.#keptRanges), 1);
    this.#keptRanges = ranges;
  }

  /** The engine has stopped: nothing is written or copied any more. */
  stop(listener: RegionMapListener): void {
    this.#endWrites(Infinity, listener);
    for (let region = 0; region < this.regionCount; region += 1) {
      if ((this.#states[region] ?? 0) <= NOSYNC_STATE) continue;
      this.#states[region] = NOSYNC_STATE;
      this.#updateAppearance(region);
      listener.changed(region, 1);
    }
  }

  /** Whether no map tells the regions from `first` to before `end` apart. */
  isUniform(first: number, end: number): boolean {
    const arrays = [this.appearances, this.missing, this.#states, this.users];
    const areUniform = arrays.every((values) => values === null || isUniform(values, first, end));
    return areUniform && this.shades.isUniform(first, end);
  }

  isInSync(region: number): boolean {
    return (this.#states[region] ?? 0) < NOSYNC_STATE;
  }

  /** Time of the last write in seconds; null: none since the first map. */
  writtenAt(region: number): number | null {
    return this.#writtenAt[region] || null;
  }

  /** Time of the last change of state in seconds; null: before the first map. */
  changedAt(region: number): number | null {
    return this.#changedAt[region] || null;
  }

  /** Finds the next region with one of `appearances`, beginning with `from` and wrapping around. */
  find(from: number, step: 1 | -1, appearances: readonly number[]): number | null {
    for (let tried = 0; tried < this.regionCount; tried += 1) {
      const region =
        (((from + step * tried) % this.regionCount) + this.regionCount) % this.regionCount;
      if (appearances.includes(this.appearances[region] ?? 0)) return region;
    }
    return null;
  }

  /** Regions whose last write was at `until` or before no longer appear as being written. */
  #endWrites(until: number, listener: RegionMapListener): void {
    for (;;) {
      const [oldest] = this.#recentWrites;
      if (oldest === undefined || oldest.at > until) return;
      this.#recentWrites.shift();
      this.#writesEndedAt = oldest.at;
      for (const region of oldest.regions) {
        this.#updateAppearance(region);
        listener.changed(region, 1);
      }
    }
  }

  #setState(region: number, state: number, now: number): void {
    const before = this.#states[region] ?? 0;
    this.#states[region] = state;
    if (!this.#hasFirstMap && state === DIRTY_STATE) this.shades.written(region, now);
    if (!this.#hasFirstMap || before === state) return;
    this.#changedAt[region] = now;
    if (before >= NOSYNC_STATE && state < NOSYNC_STATE) this.#recovered.push(region);
  }

  /**
   * Recovery copies recently written regions first, wherever they are. The head is therefore a
   * recovered region with the regions before it in sync and the next one out of sync; of several,
   * the one nearest to the last head.
   */
  #updateHead(): void {
    const from = this.head ?? 0;
    const distance = (region: number) => Math.abs(region - from);
    const candidates = this.#recovered.filter((region) => this.#isHead(region));
    this.#recovered = [];
    const [first, ...others] = candidates;
    if (first === undefined) return;
    this.head = others.reduce((a, b) => (distance(b) < distance(a) ? b : a), first);
  }

  #isHead(region: number): boolean {
    if (region + 1 < this.regionCount && this.isInSync(region + 1)) return false;
    for (let before = Math.max(0, region - IN_SYNC_BEFORE_HEAD); before < region; before += 1) {
      if (!this.isInSync(before)) return false;
    }
    return true;
  }

  #updateAppearance(region: number): void {
    this.appearances[region] = this.#appearanceOf(region);
  }

  #appearanceOf(region: number): number {
    const state = this.#states[region] ?? 0;
    const damage = this.#damage.get(region);
    if (damage === 'damaged') return DAMAGED;
    if (state > NOSYNC_STATE) return RECOVERING;
    if (state === NOSYNC_STATE) return this.#appearanceOutOfSync(region);
    if (this.#differing[region] === 1) return MISMATCH;
    const isDirty = state === DIRTY_STATE;
    if (isDirty && (this.#writtenAt[region] ?? 0) > this.#writesEndedAt) return WRITING;
    if (damage === 'healed') return HEALED;
    if (isDirty) return DIRTY;
    return this.#isKept[region] === 1 ? KEPT : CLEAN;
  }

  /** As `SyncMap.isRecoverable`: recovery copies from an online leg to an online leg. */
  #appearanceOutOfSync(region: number): number {
    const missing = this.missing[region] ?? 0;
    if (missing === 0) return OUT_OF_SYNC;
    if ((missing & ~this.#replacedLegs) === 0 || this.#differsOnlyInFreeSpace) return CLEAN;
    const targets = missing & this.#onlineLegs;
    return targets === 0 || targets === this.#onlineLegs ? LEG_OFFLINE : OUT_OF_SYNC;
  }
}

function forEachRun(
  runs: ValueRuns,
  callback: (first: number, count: number, value: number) => void,
): void {
  for (let index = 0; index < runs.length; index += 3) {
    callback(runs[index] ?? 0, runs[index + 1] ?? 0, runs[index + 2] ?? 0);
  }
}
