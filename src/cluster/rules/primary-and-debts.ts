/**
 * Records in the shared log what other mirrors keep in their state file: the primary, and the legs that may
 * lack writes or flushes of this node. Before the node acknowledges a request without a leg, it stores a
 * *debt* for that leg. If the node dies, the leg then counts as lacking every region that the node has
 * marked.
 *
 * Only a complete leg becomes the primary: it lacks no region, and no node has a debt for it. The log may
 * learn only later that a leg is complete, so a refused move is tried again for some seconds. If the primary
 * is absent and no leg is complete, one that has every flushed write takes over.
 */

import { PRIMARY_MOVE_MS_MAX } from '../../core/time-limits.ts';
import type { LegIndex } from '../../core/units.ts';
import type { PersistentState } from '../../engine/effect.ts';
import {
  has,
  type LegMask,
  legsOf,
  maskOf,
  NO_LEGS,
  union,
  without,
} from '../../engine/leg-mask.ts';
import type { RunLegs } from '../../engine/log/dirty-log.ts';
import {
  findRestartedLegs,
  putUnflushed,
  type RestartedLeg,
  restartedKey,
  unflushedKey,
} from './flushed-writes.ts';
import { chunkOf, forEachRegion } from './keys-and-chunks.ts';
import { leasesIn, silenceMsOf, termsKeys } from './lease-times.ts';
import { seenBy } from './leg-proof.ts';
import { unfilledKey } from './log-summary.ts';
import { type NodeSession, putPrimary } from './node-session.ts';
import { damageKey } from './shared-damage.ts';
import { MISMATCHES } from './shared-mismatches.ts';
import type { Answer, Entry, Progress, Transaction } from './transaction.ts';
import {
  all,
  ask,
  find,
  findAll,
  isComplete,
  isMissing,
  isUnchanged,
  key,
  NOTHING,
  partOf,
} from './transaction.ts';

export class StateRecord {
  readonly #session: NodeSession;
  #refusedAt: number | null = null;
  #debts: LegMask = NO_LEGS;

  constructor(session: NodeSession) {
    this.#session = session;
  }

  get indebtedLegs(): string[] {
    return this.#session.legs.filter((_, leg) => has(this.#debts, leg as LegIndex));
  }

  /** Returns false if the primary cannot be moved yet. */
  *write({ primary, missing, hasLostPrimary }: PersistentState): Progress<boolean> {
    const session = this.#session;
    yield* this.#writeDebts(without(missing, maskOf(session.primary)));
    const isSame = primary === session.primary && hasLostPrimary === session.hasLostPrimary;
    if (isSame || (yield* this.#movePrimary(primary, hasLostPrimary, missing))) {
      this.#refusedAt = null;
      return true;
    }
    this.#refusedAt ??= session.now;
    if (session.now - this.#refusedAt > PRIMARY_MOVE_MS_MAX) yield* session.stop('primaryMoved');
    yield* session.pause();
    return false;
  }

  /** Like `write`, for a state that the engine has not asked to store. It may still rely on each debt. */
  moveBack(state: PersistentState): Progress<boolean> {
    return this.write({ ...state, missing: union(state.missing, this.#debts) });
  }

  *#writeDebts(missing: LegMask): Progress<void> {
    const { puts, deletes } = this.#composeDebts(missing);
    const filled = this.#session.legs.filter((_, leg) => !has(missing, leg as LegIndex));
    yield* this.#session.commitSurely(() => ({
      puts,
      deletes: [...deletes, ...filled.map(unfilledKey)],
    }));
    this.#debts = missing;
  }

  /**
   * Call it before the log learns of these copies. A leg that was behind then looks complete, although the
   * copies are only in its cache. So each such leg for which this node has no debt gets the key
   * `unflushed/LEG`.
   */
  *announceCopies(completes: readonly RunLegs[]): Progress<void> {
    const { view, legs } = this.#session;
    let recovered = 0;
    forEachRegion(completes, (region, { outOfSync }) => {
      recovered |= view.chunk(chunkOf(region)).missing(region) & ~outOfSync;
    });
    const uncovered = without(recovered as LegMask, this.#debts);
    const puts = legs.filter((_, leg) => has(uncovered, leg as LegIndex)).map(putUnflushed);
    if (puts.length > 0) yield* this.#session.commitSurely(() => ({ puts }));
  }

  /**
   * Takes one step towards making the restarted legs complete; returns false if there is none to take. If the
   * primary is absent, the first step writes `loss`. A primary that is present may still have the unflushed
   * writes, so they stay promised. After `loss`, each step excuses one leg. `absent`: the legs that do not
   * admit this node. `snapshot`: the result of `NodeSession.readLog`.
   */
  *admitRestartedLegs(snapshot: Answer, absent: readonly string[]): Progress<boolean> {
    const { legs, primary } = this.#session;
    const restarted = findRestartedLegs(snapshot, legs);
    const excused = restarted.find(({ isExcused }) => isExcused);
    const successor = restarted.find(({ leg }) => !absent.includes(leg));
    if (excused !== undefined) {
      yield* this.#excuse(excused, findAll(snapshot, 'chunk/'));
    } else if (successor !== undefined && absent.includes(legs[primary] ?? '')) {
      const loss = { compares: successor.compares, puts: [{ key: 'loss', value: successor.leg }] };
      yield* this.#movePrimary(primary, true, NO_LEGS, loss);
    } else {
      return false;
    }
    return true;
  }

  /** Makes the leg complete. Where it lacked regions, the legs may differ, so these become torn. */
  *#excuse({ leg, compares }: RestartedLeg, chunks: readonly Entry[]): Progress<void> {
    const session = this.#session;
    for (const number of chunks.map(partOf).map(Number)) {
      const chunk = session.view.chunk(number).copy();
      chunk.excuse(session.legs.indexOf(leg));
      const writes = session.view.writesOf(number, chunk);
      if (writes.puts.length === 0) continue;
      const answer = yield* session.commit({
        ...writes,
        compares: [...writes.compares, ...compares],
      });
      if (!answer.isCommitted) return;
    }
    yield* session.commit({ compares, deletes: [restartedKey(leg)] });
  }

  /** If the primary is in `unusable`, moves it to a complete leg outside that list, if there is one. */
  *replacePrimary(unusable: readonly string[]): Progress<void> {
    const session = this.#session;
    const legs = [...session.legs.entries()];
    // Begin after the present primary, so that a request that has failed on two legs reaches the third.
    for (const [leg, id] of [...legs.slice(session.primary), ...legs.slice(0, session.primary)]) {
      if (!unusable.includes(session.legs[session.primary] ?? '')) return;
      if (!unusable.includes(id)) yield* this.#movePrimary(leg as LegIndex, false, NO_LEGS);
    }
  }

  /**
   * Moves a primary that works to one of `legs` that is complete, flushed and without damage. Returns false
   * if there is no such leg, or if the mirror has a mismatch.
   */
  *preferPrimary(legs: LegMask): Progress<boolean> {
    for (const leg of legsOf(legs)) {
      const id = this.#session.legs[leg] ?? '';
      const compares = [unflushedKey(id), damageKey(id), MISMATCHES].map(isMissing);
      if (yield* this.#movePrimary(leg, false, this.#debts, { compares, puts: [] })) return true;
    }
    return false;
  }

  #composeDebts(missing: LegMask): Pick<Transaction, 'puts' | 'deletes'> {
    const { legs, owner } = this.#session;
    const debt = (leg: string) => key(`debt/${leg}/${owner}`);
    const isIndebted = (leg: string) => has(missing, legs.indexOf(leg) as LegIndex);
    return {
      puts: legs.filter(isIndebted).map((leg) => ({ ...debt(leg), value: '' })),
      deletes: legs.map((leg) => (isIndebted(leg) ? restartedKey(leg) : debt(leg))),
    };
  }

  *#movePrimary(
    leg: LegIndex,
    hasLostData: boolean,
    missing: LegMask,
    also: Pick<Transaction, 'compares' | 'puts'> = NOTHING,
  ): Progress<boolean> {
    const session = this.#session;
    const id = session.legs[leg] ?? '';
    const put = putPrimary(hasLostData ? { leg: id, hasLostData } : { leg: id });
    const debts = this.#composeDebts(without(missing, maskOf(leg)));
    const former = { key: `former/${session.legs[session.primary]}`, value: '' };
    const mayBeRead = session.mode === 'shared' && leg !== session.primary;
    const answer = yield* session.commit({
      ...debts,
      compares: [...(leg === session.primary ? [] : isComplete(id)), ...also.compares],
      puts: [...debts.puts, put, ...(mayBeRead ? [former] : []), ...also.puts],
      reads: [key('primary')],
    });
    if (!answer.isCommitted) return false;
    const entry = find(answer, 'primary');
    if (entry?.value !== put.value) return yield* session.stop('primaryMoved');
    this.#debts = without(missing, maskOf(leg));
    session.primary = leg;
    session.hasLostPrimary = hasLostData;
    session.primaryRevision = entry.modRevision;
    return true;
  }

  /**
   * Waits until the leg of the key `former` refuses reads of nodes that still regard it as the
   * primary. Until then no write may be acknowledged that the leg lacks.
   */
  *awaitFormerPrimary(former: Entry): Progress<void> {
    const session = this.#session;
    const leg = partOf(former);
    const reads = [...termsKeys(leg), key(former.key), all('sess/'), all('seq/')];
    for (const beganAt = session.now; ; ) {
      const snapshot = yield* ask({ reads });
      if (find(snapshot, former.key) === undefined) return;
      if (seenBy(snapshot, leg) >= former.modRevision) break;
      const readers = [...leasesIn(snapshot).keys(), ...findAll(snapshot, 'seq/').map(partOf)];
      if (readers.every((owner) => session.now - beganAt >= silenceMsOf(snapshot, leg, owner)))
        break;
      yield* session.pause();
    }
    yield* ask({ compares: [isUnchanged(former)], deletes: [key(former.key)] });
  }
}
