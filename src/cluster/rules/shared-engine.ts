/**
 * Creates the engines of a node from the shared log, and decides what each takes over from the
 * abandoned one before it: error counts, damage that is not stored yet, and the requests that it repeats.
 */

import { RegionGeometry } from '../../core/region-geometry.ts';
import type { ByteCount, LegIndex } from '../../core/units.ts';
import type { Policies, RegionView } from '../../engine/activation/engine-options.ts';
import { engineOptions } from '../../engine/activation/engine-options.ts';
import { Engine } from '../../engine/engine.ts';
import { type LegMask, maskOfLegs, without } from '../../engine/leg-mask.ts';
import { ReserveLegs } from '../../engine/repair/reserve-legs.ts';
import { damageWithin, NO_DAMAGE } from '../../schema/damage-record.ts';
import type { LogContents } from './log-client.ts';
import { mergeDamage } from './shared-damage.ts';

export interface SharedEngine {
  readonly engine: Engine;
  readonly contents: LogContents;
}

interface Table {
  readonly definition: Policies & Record<'sizeBytes' | 'regionSizeBytes', ByteCount>;
  readonly missing: readonly LegIndex[];
}

export interface Unanswered<Request> {
  readonly request: Request;
  /** What the primary has answered; null: nothing, or no error. */
  readonly failure: 'ioError' | 'noSpace' | null;
}

/** The engine reads only from the primary, because no other leg has all writes of other machines. */
export function createSharedEngine(
  contents: LogContents,
  { definition, missing }: Table,
  view: RegionView,
): Engine {
  const { log, primary, createSyncMap } = contents;
  const geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const syncMap = createSyncMap(view.missing);
  syncMap.setOnline(without(syncMap.allLegs, maskOfLegs(missing)));
  const policies = { ...definition, readPolicy: 'primary' } as const;
  const reserves = new ReserveLegs(geometry);
  for (const [region, legs] of contents.reserves) reserves.set(region, legs as LegMask);
  const damage = contents.damage.loaded.map((one) => damageWithin(one, geometry.sizeBytes));
  const options = engineOptions(policies, { geometry, log, syncMap, primary, reserves }, view);
  const engine = new Engine({ ...options, damage });
  engine.state.damage.isAvoided = !contents.isShared;
  contents.damage.attach(engine.state.damage);
  return engine;
}

/** Passes the state of an abandoned engine to the next. One object serves all engines of a process. */
export class Handover<Request extends object> {
  readonly #failureCounts = new WeakMap<Request, number>();

  /**
   * Leg i of `next` was leg `known[i]` before. Returns the unanswered requests: those with a
   * `failure` end with it, the others are repeated. A request that failed on the primary is repeated
   * only if another leg has replaced it, once for each leg.
   */
  complete(
    before: SharedEngine,
    next: SharedEngine,
    known: readonly (LegIndex | null)[],
    unanswered: readonly Unanswered<Request>[],
  ): Unanswered<Request>[] {
    const [previous, { state }] = [before.engine.state, next.engine];
    const hasLoss = next.contents.lossRevision !== before.contents.lossRevision;
    state.hasUnreportedLoss = previous.hasUnreportedLoss || hasLoss;
    state.legs.continueCounts(previous.legs, known);
    const loaded = state.damage.records;
    state.damage.continueFrom(previous.damage, known, state.geometry.sizeBytes);
    for (const [leg, damage] of loaded.entries()) {
      const base = before.contents.damage.stored[known[leg] ?? -1] ?? NO_DAMAGE;
      state.damage.replace(leg, mergeDamage(base, state.damage.of(leg as LegIndex), damage));
    }
    const isSamePrimary = known[state.legs.primary] === previous.legs.primary;
    return unanswered.map(({ request, failure }) => {
      const count = (this.#failureCounts.get(request) ?? 0) + Number(failure !== null);
      this.#failureCounts.set(request, count);
      return { request, failure: isSamePrimary || count >= known.length ? failure : null };
    });
  }
}
