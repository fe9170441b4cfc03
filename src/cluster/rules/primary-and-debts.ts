/**
 * Records what the state file contains for other logs: the primary, and the legs that may lack
 * acknowledged writes of this node (its debts).
 *
 * Only a leg on which nothing is missing and for which no node has debts becomes the primary. The log
 * may not know yet that such a leg is complete, so a refused move is tried again for some seconds.
 */

import { PRIMARY_MOVE_MS_MAX } from '../../core/time-limits.ts';
import type { LegIndex } from '../../core/units.ts';
import type { PersistentState } from '../../engine/effect.ts';
import { has, type LegMask, maskOf, NO_LEGS, without } from '../../engine/leg-mask.ts';
import { leasesIn, silenceMsOf, termsKeys } from './lease-times.ts';
import { seenBy } from './leg-proof.ts';
import { type NodeSession, putPrimary } from './node-session.ts';
import type { Entry, Progress, Transaction } from './transaction.ts';
import { all, ask, find, findAll, isComplete, isUnchanged, key, partOf } from './transaction.ts';

export class StateRecord {
  readonly #session: NodeSession;
  #refusedAt: number | null = null;

  constructor(session: NodeSession) {
    this.#session = session;
  }

  /** Returns false if the primary cannot be moved yet. */
  *write({ primary, missing, hasLostPrimary }: PersistentState): Progress<boolean> {
    const session = this.#session;
    yield* this.writeDebts(without(missing, maskOf(session.primary)));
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

  *writeDebts(missing: LegMask): Progress<void> {
    yield* this.#session.commitSurely(() => this.#composeDebts(missing));
  }

  /** If the primary is in `unusable`, a complete leg that is not replaces it, if there is one. */
  *replacePrimary(unusable: readonly string[]): Progress<void> {
    const session = this.#session;
    const legs = [...session.legs.entries()];
    // In turn, so that a request that fails on two legs reaches the third.
    for (const [leg, id] of [...legs.slice(session.primary), ...legs.slice(0, session.primary)]) {
      if (!unusable.includes(session.legs[session.primary] ?? '')) return;
      if (!unusable.includes(id)) yield* this.#movePrimary(leg as LegIndex, false, NO_LEGS);
    }
  }

  #composeDebts(missing: LegMask): Pick<Transaction, 'puts' | 'deletes'> {
    const { legs, owner } = this.#session;
    const debt = (leg: string) => key(`debt/${leg}/${owner}`);
    const isIndebted = (leg: string) => has(missing, legs.indexOf(leg) as LegIndex);
    return {
      puts: legs.filter(isIndebted).map((leg) => ({ ...debt(leg), value: '' })),
      deletes: legs.filter((leg) => !isIndebted(leg)).map(debt),
    };
  }

  *#movePrimary(leg: LegIndex, hasLostData: boolean, missing: LegMask): Progress<boolean> {
    const session = this.#session;
    const id = session.legs[leg] ?? '';
    const put = putPrimary(hasLostData ? { leg: id, hasLostData } : { leg: id });
    const debts = this.#composeDebts(without(missing, maskOf(leg)));
    const former = { key: `former/${session.legs[session.primary]}`, value: '' };
    const mayBeRead = session.mode === 'shared' && leg !== session.primary;
    const answer = yield* session.commit({
      ...debts,
      compares: leg === session.primary ? [] : isComplete(id),
      puts: [...debts.puts, put, ...(mayBeRead ? [former] : [])],
      reads: [key('primary')],
    });
    if (!answer.isCommitted) return false;
    const entry = find(answer, 'primary');
    if (entry?.value !== put.value) return yield* session.stop('primaryMoved');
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
