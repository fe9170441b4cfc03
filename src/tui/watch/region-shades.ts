/**
 * What tells the clean regions of a map apart: a region is empty, holds data, was written lately, or
 * lies ahead of a check.
 * Writes are known from the map that the dashboard polls anyway, and so only since it was opened.
 * The dashboard also finds the empty parts itself (hole-watch.ts), so the daemon does nothing for the shades.
 */

import type { RegionRange } from '../../core/region-geometry.ts';

/** Where the regions of a cell differ, the later one gets a mark. */
export const SHADE = { empty: 0, data: 1, lately: 2, unchecked: 3, count: 4 } as const;

export const LATELY_SECONDS = 300;
/** Aging visits every region, so it happens in steps. */
const AGING_SECONDS = 20;
const AGING_STEPS = LATELY_SECONDS / AGING_SECONDS;

type Changed = (first: number, count: number) => void;

export class RegionShades {
  /** How many regions are known to be empty. */
  emptyCount = 0;
  /** How many regions that are not empty were written lately. */
  latelyCount = 0;
  /** In seconds; 0: never. */
  lastWriteAt = 0;
  /** The regions that an unfinished check has still to compare. */
  #unchecked = { first: 0, end: 0 };
  /** By region: 1 if it is a hole. */
  readonly #isEmpty: Uint8Array;
  /** By region: for how many more steps it counts as written lately. */
  readonly #stepsLeft: Uint8Array;
  #agedAt = 0;

  constructor(regionCount: number) {
    this.#isEmpty = new Uint8Array(regionCount);
    this.#stepsLeft = new Uint8Array(regionCount);
  }

  of(region: number): number {
    if (region >= this.#unchecked.first && region < this.#unchecked.end) return SHADE.unchecked;
    if (this.#isEmpty[region] === 1) return SHADE.empty;
    return this.#stepsLeft[region] ? SHADE.lately : SHADE.data;
  }

  setUnchecked(first: number, end: number, changed: Changed): void {
    const before = this.#unchecked;
    this.#unchecked = { first, end };
    // Between the two starts and between the two ends lies all that has changed.
    if (first !== before.first)
      changed(Math.min(first, before.first), Math.abs(first - before.first));
    if (end !== before.end) changed(Math.min(end, before.end), Math.abs(end - before.end));
  }

  isUniform(first: number, end: number): boolean {
    if (Object.values(this.#unchecked).some((edge) => edge > first && edge < end)) return false;
    return isUniform(this.#isEmpty, first, end) && isUniform(this.#stepsLeft, first, end);
  }

  written(region: number, now: number): void {
    if (this.latelyCount === 0) this.#agedAt = now;
    if (this.#isEmpty[region] === 1) this.emptyCount -= 1;
    if (this.#stepsLeft[region] === 0) this.latelyCount += 1;
    this.#isEmpty[region] = 0;
    this.#stepsLeft[region] = AGING_STEPS;
    this.lastWriteAt = now;
  }

  age(now: number, changed: Changed): void {
    const steps = Math.floor((now - this.#agedAt) / AGING_SECONDS);
    if (this.latelyCount === 0 || steps < 1) return;
    this.#agedAt += steps * AGING_SECONDS;
    for (let region = 0; region < this.#stepsLeft.length; region += 1) {
      const left = this.#stepsLeft[region] ?? 0;
      if (left === 0) continue;
      this.#stepsLeft[region] = Math.max(0, left - steps);
      if (left > steps) continue;
      this.latelyCount -= 1;
      changed(region, 1);
    }
  }

  /** `isStale`: the region was written after the search for `holes` had begun. */
  setHoles(holes: readonly RegionRange[], isStale: (region: number) => boolean): void {
    this.#isEmpty.fill(0);
    this.emptyCount = 0;
    for (const { first, count } of holes) {
      const end = Math.min(first + count, this.#isEmpty.length);
      this.#isEmpty.fill(1, first, end);
      this.emptyCount += Math.max(0, end - first);
      for (let region = first; region < end && this.latelyCount > 0; region += 1) {
        if (this.#stepsLeft[region] === 0) continue;
        if (isStale(region)) {
          this.#isEmpty[region] = 0;
          this.emptyCount -= 1;
        } else {
          // A discard counts as a write.
          this.#stepsLeft[region] = 0;
          this.latelyCount -= 1;
        }
      }
    }
  }
}

/** Whether all values from `first` to before `end` are the same. Many times as fast as a loop. */
export function isUniform(values: Uint8Array | Uint16Array, first: number, end: number): boolean {
  const size = values.BYTES_PER_ELEMENT;
  const bytes = Buffer.from(values.buffer, values.byteOffset + first * size, (end - first) * size);
  return bytes.compare(bytes, size, bytes.length, 0, bytes.length - size) === 0;
}
