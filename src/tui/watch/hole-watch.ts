/**
 * Decides when the holes of a mirror are searched: once for each map, and again when clients have
 * written and are quiet, because a discard makes holes. So busy clients meet one search only.
 */

import type { RegionRange } from '../../core/region-geometry.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import type { RegionMap, RegionMapListener } from './region-states.ts';

/** Null: they are not cheap to know. */
export type FindHoles = (status: MirrorStatus) => Promise<readonly RegionRange[] | null>;

const QUIET_SECONDS = 10;

export class HoleWatch {
  readonly #findHoles: FindHoles;
  #searched: RegionMap | null = null;
  #searchedAt = 0;
  #isSearching = false;

  constructor(findHoles: FindHoles) {
    this.#findHoles = findHoles;
  }

  /** `now`: in seconds. */
  async update(
    map: RegionMap,
    status: MirrorStatus,
    now: number,
    listener: RegionMapListener,
  ): Promise<void> {
    const { lastWriteAt } = map.shades;
    const isOutdated = lastWriteAt > this.#searchedAt && now - lastWriteAt >= QUIET_SECONDS;
    if (this.#isSearching || (map === this.#searched && !isOutdated)) return;
    this.#isSearching = true;
    this.#searched = map;
    this.#searchedAt = now;
    const holes = await this.#findHoles(status);
    this.#isSearching = false;
    if (holes !== null) map.setHoles(holes, now, listener);
  }
}
