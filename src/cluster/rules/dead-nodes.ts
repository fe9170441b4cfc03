/**
 * Ends the marks and claims of dead nodes, once no leg serves them any more:
 *
 *   the session has ended ─▶ every leg has written `seen` since, or was silent (silent-legs.ts)
 *                            ─▶ marked regions are torn ─▶ claims, debts and `seq` are deleted
 *
 * Several nodes may do this at the same time.
 */

import { joinRanges } from '../../core/byte-ranges.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import { has, type LegMask, maskOf, NO_LEGS, union } from '../../engine/leg-mask.ts';
import { withReceived } from '../../schema/damage-record.ts';
import { lacksFrom } from './create-and-change.ts';
import { putUnflushed } from './flushed-writes.ts';
import { type Chunk, formatRegions, parseRegions } from './keys-and-chunks.ts';
import { silenceMsOf, termsKeys } from './lease-times.ts';
import { seenBy } from './leg-proof.ts';
import { unfilledKey } from './log-summary.ts';
import type { StoredTable } from './log-view.ts';
import type { IdleMarks, NodeSession } from './node-session.ts';
import { RECORDS, recordIn, storeDamage } from './shared-damage.ts';
import { barPolls } from './silent-legs.ts';
import type { Answer, Progress, Transaction } from './transaction.ts';
import {
  all,
  ask,
  find,
  findAll,
  isUnchanged,
  key,
  nodeOf,
  ownerOfSession,
  partOf,
} from './transaction.ts';
import { putWrote } from './writes-in-gap.ts';

/** This many marks of the greatest length fit into one request to etcd. */
const MARKS_PER_TRANSACTION = 32;

interface Death {
  /** A revision at which the session had ended. */
  readonly revision: number;
  readonly noticedAt: number;
}

export class DeadNodes {
  /** The regions that have become torn in this session. */
  tornCount = 0;
  /** The other nodes that this process has found dead. */
  readonly others: Set<string>;
  /** The legs whose polls were barred, because they were already silent before a node died (silent-legs.ts). */
  readonly barred = new Set<string>();
  readonly #session: NodeSession;
  readonly #deaths = new Map<string, Death>();

  constructor(session: NodeSession, others = new Set<string>()) {
    this.others = others;
    this.#session = session;
  }

  *removeAll(): Progress<void> {
    for (;;) {
      const left = yield* this.removeCutOff();
      const [next] = left;
      if (next === undefined) return;
      yield* this.#session.waitFor(next);
    }
  }

  /** Removes the dead nodes that all legs have cut off, and returns the others. */
  *removeCutOff(): Progress<string[]> {
    const terms = this.#session.legs.flatMap(termsKeys);
    const snapshot = yield* ask({ reads: [all('seq/'), all('sess/'), ...terms] });
    this.#session.silentLegs.learn(snapshot, this.#session.legs, this.#session.now);
    const dead = deadOwners(snapshot);
    if (dead.includes(this.#session.owner)) yield* this.#session.stop('sessionLost');
    for (const owner of this.#deaths.keys()) if (!dead.includes(owner)) this.#deaths.delete(owner);
    const left: string[] = [];
    for (const owner of dead) {
      if (nodeOf(owner) !== this.#session.node) this.others.add(nodeOf(owner));
      if (yield* this.#isCutOff(owner, snapshot)) yield* this.#remove(owner);
      else left.push(owner);
    }
    return left;
  }

  *#isCutOff(owner: string, snapshot: Answer): Progress<boolean> {
    const { now, legs, silentLegs } = this.#session;
    const death = this.#deaths.get(owner) ?? { revision: snapshot.revision, noticedAt: now };
    this.#deaths.set(owner, death);
    const limitOf = (leg: string): number => silenceMsOf(snapshot, leg, owner);
    const open = legs.filter(
      (leg) => seenBy(snapshot, leg) < death.revision && now - death.noticedAt < limitOf(leg),
    );
    if (open.some((leg) => silentLegs.silentMs(leg, now) < limitOf(leg))) return false;
    for (const leg of open) {
      const bar = barPolls(snapshot, leg);
      const answer = bar && (yield* ask(bar));
      if (!answer?.isCommitted) return false;
      silentLegs.learnBar(answer, leg);
      this.barred.add(leg);
    }
    return true;
  }

  *#remove(owner: string): Progress<void> {
    const { legs, view } = this.#session;
    const snapshot = yield* ask({ reads: [all('mark/'), all('debt/'), all('chunk/')] });
    view.learn(snapshot, [all('chunk/')]);
    const isIndebted = (leg: string) => find(snapshot, `debt/${leg}/${owner}`) !== undefined;
    const indebted = legs.reduce<LegMask>(
      (mask, leg, index) => (isIndebted(leg) ? union(mask, maskOf(index as LegIndex)) : mask),
      NO_LEGS,
    );
    const marked = snapshot.entries
      .filter((entry) => entry.key.startsWith('mark/') && entry.key.endsWith(`/${owner}`))
      .map((entry) => Number(partOf(entry)));
    for (const number of new Set([...marked, ...view.chunksClaimedBy(owner)])) {
      yield* this.#removeFromChunk(number, owner, indebted);
    }
    const debts = legs.map((leg) => key(`debt/${leg}/${owner}`));
    yield* this.#session.commitSurely(() => ({
      // The dead node may have flushed writes of other nodes while these legs were away. Its marks do not
      // cover those writes, so `unflushed/LEG` takes the place of its debt.
      puts: legs.filter(isIndebted).map(putUnflushed),
      deletes: [key(`seq/${owner}`), ...debts],
    }));
  }

  /** `indebted`: legs on which acknowledged writes of the node may be missing. */
  *#removeFromChunk(number: number, owner: string, indebted: LegMask): Progress<void> {
    const { view } = this.#session;
    const mark = key(`mark/${number}/${owner}`);
    const ofNewLegs = [all('unfilled/'), ...view.table.legs.map(lacksFrom).map(key), RECORDS];
    const reads = [mark, key(`chunk/${number}`), ...ofNewLegs];
    for (;;) {
      // Another node may have done it meanwhile.
      const found = yield* ask({ reads });
      view.learn(found, reads);
      const chunk = view.chunk(number).copy();
      for (const region of parseRegions(find(found, mark.key)?.value ?? '')) {
        chunk.addTorn(region);
        chunk.addMissing(region, indebted);
      }
      const mayHaveWritten = find(found, mark.key) || [...chunk.claims.values()].includes(owner);
      chunk.releaseAll(owner, indebted);
      const writes = view.writesOf(number, chunk);
      const kept = keepCopiedRegions(found, view.table, view.chunk(number), chunk);
      const wrote = mayHaveWritten ? [putWrote(owner)] : [];
      const torn = chunk.countTorn() - view.chunk(number).countTorn();
      const { isCommitted } = yield* this.#session.commit({
        compares: [...writes.compares, ...kept.flatMap(({ compares = [] }) => compares)],
        puts: [...writes.puts, ...kept.flatMap(({ puts = [] }) => puts), ...wrote],
        deletes: [...writes.deletes, mark],
      });
      if (!isCommitted) continue;
      this.tornCount += torn;
      return;
    }
  }
}

/**
 * A debt makes a new leg lack regions that were already copied to it. They would then look like those that it
 * never had, although it may have their last good copy. So its record lists them as `unexplained`.
 */
function keepCopiedRegions(
  snapshot: Answer,
  table: StoredTable,
  before: Chunk,
  after: Chunk,
): Partial<Transaction>[] {
  return table.legs.flatMap((id, leg) => {
    if (find(snapshot, unfilledKey(id).key) === undefined) return [];
    // The chunks do not list these regions yet.
    const addedFrom = Number(find(snapshot, lacksFrom(id))?.value ?? Infinity);
    const isLost = (region: RegionIndex): boolean =>
      has((after.missing(region) & ~before.missing(region)) as LegMask, leg as LegIndex);
    const lost = after.changesFrom(before).filter((one) => one < addedFrom && isLost(one));
    if (lost.length === 0) return [];
    const { sizeBytes, regionSizeBytes } = JSON.parse(table.definition);
    const geometry = RegionGeometry.of(sizeBytes, regionSizeBytes);
    const ranges = joinRanges(lost.map((region) => geometry.rangeOf(region)));
    return storeDamage(snapshot, id, withReceived(recordIn(snapshot, id), ranges));
  });
}

/**
 * Removes the idle kept extents from the marks of an abandoned engine. They would otherwise become torn at
 * each change of the table. This must run before the session is replaced, because any node may then treat the
 * old session as dead. If a transaction fails, its marks stay, which only costs a comparison.
 */
export function* endIdleMarks({ owner, regions }: IdleMarks): Progress<void> {
  if (regions.length === 0) return;
  const idle = new Set(regions);
  const { entries } = yield* ask({ reads: [all('mark/')] });
  const changes = entries
    .filter((entry) => entry.key.endsWith(`/${owner}`))
    .map((mark) => {
      const used = parseRegions(mark.value).filter((region) => !idle.has(region));
      return { mark, value: formatRegions(used) };
    })
    .filter(({ mark, value }) => value !== mark.value);
  while (changes.length > 0) {
    const batch = changes.splice(0, MARKS_PER_TRANSACTION);
    const rests = batch.map(({ mark, value }) => ({ key: mark.key, value }));
    const deletes = rests.filter(({ value }) => value === '').map((rest) => key(rest.key));
    const wrote = deletes.length > 0 ? [putWrote(owner)] : [];
    const puts = [...rests.filter(({ value }) => value !== ''), ...wrote];
    yield* ask({ compares: batch.map(({ mark }) => isUnchanged(mark)), puts, deletes });
  }
}

/** Nodes whose session has ended, and whose marks have not. `snapshot` has read `sess/` and `seq/`. */
export function deadOwners(snapshot: Answer): string[] {
  const alive = findAll(snapshot, 'sess/').map(ownerOfSession);
  return findAll(snapshot, 'seq/')
    .map(partOf)
    .filter((owner) => !alive.includes(owner));
}
