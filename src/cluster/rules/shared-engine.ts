/**
 * Creates the engines of a node from the shared log, and decides what each takes over from the
 * abandoned one before it: error counts, damage that is not stored yet, and the requests that it repeats.
 */

import { RegionGeometry } from '../../core/region-geometry.ts';
import type { ByteCount, LegIndex, RegionIndex } from '../../core/units.ts';
import type { Policies, RegionView } from '../../engine/activation/engine-options.ts';
import { engineOptions } from '../../engine/activation/engine-options.ts';
import { VOTERS_MIN } from '../../engine/checksums/judge-blocks.ts';
import { Engine } from '../../engine/engine.ts';
import { hasSeveral, maskOfLegs, without } from '../../engine/leg-mask.ts';
import type { EngineOptions } from '../../engine/mirror-state.ts';
import { UnsettledRegions } from '../../engine/trust/unsettled-regions.ts';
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
  extras: Partial<EngineOptions> = {},
): Engine {
  const { log, primary, createSyncMap } = contents;
  const geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const syncMap = createSyncMap(view.missing);
  syncMap.setOnline(without(syncMap.allLegs, maskOfLegs(missing)));
  const policies = { ...definition, readPolicy: 'primary' } as const;
  const differing = contents.mismatches.takeInitial(view.differing);
  const unsettled = new UnsettledRegions(geometry);
  // A vote must precede the first read of its region, and other nodes may have read it already.
  if (!contents.isShared && definition.legs.length >= VOTERS_MIN) {
    for (let region = 0 as RegionIndex; region < geometry.regionCount; region++)
      if (hasSeveral(syncMap.unconfirmedLegs(region)) && !differing.has(region))
        unsettled.add(region);
  }
  const damage = contents.damage.loaded.map((one) => damageWithin(one, geometry.sizeBytes));
  const oldCaches = syncMap.allLegs;
  const state = { geometry, log, syncMap, primary, damage, unsettled, oldCaches };
  const engine = new Engine({ ...engineOptions(policies, state, view), ...extras });
  engine.state.damage.isAvoided = !contents.isShared;
  contents.damage.attach(engine.state.trust);
  contents.mismatches.attach(engine.state);
  // The absent legs miss the flushes of this engine.
  engine.state.trust.expectFlush(maskOfLegs(missing));
  contents.flushes.attach(engine.state.trust);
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
    state.members.hasUnreportedLoss = previous.members.hasUnreportedLoss || hasLoss;
    state.kept.limitBytes = previous.kept.limitBytes;
    state.legs.continueCounts(previous.legs, known);
    state.damage.continueCounts(previous.damage, known);
    for (const [leg, loaded] of state.damage.records.entries()) {
      const old = known[leg] ?? null;
      if (old === null) continue;
      const base = before.contents.damage.stored[old] ?? NO_DAMAGE;
      const own = damageWithin(previous.damage.of(old), state.geometry.sizeBytes);
      state.trust.learnDamage(leg, mergeDamage(base, own, loaded));
    }
    next.contents.mismatches.continueFrom(before.contents.mismatches);
    const isSamePrimary = known[state.legs.primary] === previous.legs.primary;
    return unanswered.map(({ request, failure }) => {
      const count = (this.#failureCounts.get(request) ?? 0) + Number(failure !== null);
      this.#failureCounts.set(request, count);
      return { request, failure: isSamePrimary || count >= known.length ? failure : null };
    });
  }
}
