/**
 * Says which legs may have a version of their own in a torn region, so that a resync saves it. That is every
 * leg, except a new one that lacked every region when this engine started: it has only a stranger's data.
 * A change of the legs leaves the marked regions torn, so this exception applies to each new leg.
 */
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import { allLegs, has, type LegMask, maskWhere, NO_LEGS, without } from '../../engine/leg-mask.ts';
import { chunkOf } from './keys-and-chunks.ts';
import { unfilledKey } from './log-summary.ts';
import type { NodeSession } from './node-session.ts';
import { type Answer, find } from './transaction.ts';

type Facts = Record<'outOfSync' | 'unconfirmed', Uint16Array>;

export class TornRegions {
  readonly #view: NodeSession['view'];
  readonly #emptyLegs: LegMask;
  /** The regions that were torn at the start, and have not been copied since. */
  readonly #uncopied = new Set<RegionIndex>();

  constructor({ view, mode }: NodeSession, snapshot: Answer, { outOfSync, unconfirmed }: Facts) {
    const { legs, regionCount } = view.table;
    this.#view = view;
    const isEmpty = (leg: LegIndex): boolean =>
      find(snapshot, unfilledKey(legs[leg] as string).key) !== undefined &&
      outOfSync.every((mask, region) => has((mask & ~(unconfirmed[region] ?? 0)) as LegMask, leg));
    // In a shared mirror, other nodes copy regions without this one's knowledge.
    this.#emptyLegs = mode === 'shared' ? NO_LEGS : maskWhere(legs.length, isEmpty);
    if (this.#emptyLegs === NO_LEGS) return;
    for (let region = 0 as RegionIndex; region < regionCount; region++) {
      if (this.#isTorn(region)) this.#uncopied.add(region);
    }
  }

  legsWithVersions(region: RegionIndex): LegMask {
    if (!this.#isTorn(region)) return NO_LEGS;
    const empty = this.#uncopied.has(region) ? this.#emptyLegs : NO_LEGS;
    return without(allLegs(this.#view.table.legs.length), empty);
  }

  noteCopy(region: RegionIndex): void {
    this.#uncopied.delete(region);
  }

  #isTorn(region: RegionIndex): boolean {
    return this.#view.chunk(chunkOf(region)).isTorn(region);
  }
}
