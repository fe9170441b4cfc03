/**
 * Keeps the records of damage (schema/damage-record.ts) of one engine and the keys `damage/LEG`
 * equal. Several nodes may change a record, so each applies its own changes to the latest value.
 *
 * A node learns of new damage before it writes or copies the region. A check stores what it has found before
 * its claim ends, and each transaction that marks or claims reads the records.
 */
import { type ByteRanges, NO_BYTES, withoutBytes } from '../../core/byte-ranges.ts';
import { readJson } from '../../core/json-reader.ts';
import type { Trust } from '../../engine/trust/trust.ts';
import {
  isWidelyCorrupt,
  type LegDamage,
  legDamage,
  mayVerify,
  NO_DAMAGE,
  NOTES,
  storedDamage,
  withHeld,
  withNote,
  withoutNote,
  withSuspect,
  withUnreadable,
  withWrong,
} from '../../schema/damage-record.ts';
import type { Answer, Change, KeyRange, Progress, Transaction } from './transaction.ts';
import { all, ask, find, isAsIn, key } from './transaction.ts';

export const RECORDS = all('damage/');

/** Besides these lists, the nodes share `failedBlocks` once it shows widespread corruption. */
const LISTS = [
  ['suspect', withSuspect],
  ['wrong', withWrong],
  ['unreadable', withUnreadable],
  ['disputed', (damage: LegDamage, held: ByteRanges): LegDamage => held.reduce(withHeld, damage)],
  ...NOTES.map(
    (list) =>
      [list, (damage: LegDamage, ranges: ByteRanges) => withNote(damage, list, ranges)] as const,
  ),
] as const;

const listOf = (damage: LegDamage, list: (typeof LISTS)[number][0]): ByteRanges =>
  damage[list] ?? NO_BYTES;

export const damageKey = (leg: string): KeyRange => key(`damage/${leg}`);

const parse = (value: string | null): LegDamage =>
  value === null ? NO_DAMAGE : readJson(value, legDamage);

/** The record of damage of a leg. `snapshot` has read `RECORDS`. */
export const recordIn = (snapshot: Answer, leg: string): LegDamage =>
  parse(find(snapshot, damageKey(leg).key)?.value ?? null);

/** Stores a record, unless it has changed since `snapshot`. The longest fills a fifth of a transaction. */
export function storeDamage(
  snapshot: Answer,
  leg: string,
  damage: LegDamage,
): Partial<Transaction> {
  const place = damageKey(leg);
  const compares = [isAsIn(snapshot, place.key)];
  return storedDamage(damage) === undefined
    ? { compares, deletes: [place] }
    : { compares, puts: [{ ...place, value: JSON.stringify(damage) }] };
}

function isSame(one: LegDamage, other: LegDamage = NO_DAMAGE): boolean {
  const haveSameBytes = (ranges: ByteRanges, others: ByteRanges): boolean =>
    ranges === others ||
    withoutBytes(ranges, others).length + withoutBytes(others, ranges).length === 0;
  return (
    isWidelyCorrupt(one) === isWidelyCorrupt(other) &&
    LISTS.every(([list]) => haveSameBytes(listOf(one, list), listOf(other, list)))
  );
}

/** A three-way merge: applies to `theirs` what has changed from `base` to `mine`. */
export function mergeDamage(base: LegDamage, mine: LegDamage, theirs: LegDamage): LegDamage {
  if (isSame(theirs, base)) return mine;
  const failedBlocks = mergeCounts(base, mine, theirs);
  if (isSame(mine, base))
    return failedBlocks === theirs.failedBlocks ? theirs : { ...theirs, failedBlocks };
  return LISTS.reduce<LegDamage>(
    (merged, [list, add]) => {
      const [before, own] = [listOf(base, list), listOf(mine, list)];
      const kept = withoutBytes(listOf(theirs, list), withoutBytes(before, own));
      return add(add(merged, kept), withoutBytes(own, before));
    },
    { ...NO_DAMAGE, failedBlocks },
  );
}

/** A full check on either node ends widespread corruption. */
function mergeCounts(base: LegDamage, mine: LegDamage, theirs: LegDamage): number {
  const isEnded = isWidelyCorrupt(base) && !(isWidelyCorrupt(mine) && isWidelyCorrupt(theirs));
  return (isEnded ? Math.min : Math.max)(mine.failedBlocks, theirs.failedBlocks);
}

type Records = Pick<Trust, 'damage' | 'learnDamage'>;

export class SharedDamage {
  /** For each leg: what the log has, as far as the engine knows. */
  readonly stored: LegDamage[];
  /** For each leg: what an engine starts from. */
  readonly loaded: readonly LegDamage[];
  readonly #legs: readonly string[];
  /** For each leg: the revision at which the log had `stored`. */
  readonly #asOf: number[];
  /** The record in the transaction in flight, until it is known to be stored. */
  #sent: { readonly leg: number; readonly damage: LegDamage } | null = null;
  #engine: Records | null = null;

  /** `snapshot` has read `RECORDS`. */
  constructor(snapshot: Answer, legs: readonly string[]) {
    this.#legs = legs;
    this.stored = legs.map((leg) => recordIn(snapshot, leg));
    this.loaded = [...this.stored];
    this.#asOf = legs.map(() => snapshot.revision);
  }

  attach(engine: Records): void {
    this.#engine = engine;
  }

  get isOwed(): boolean {
    return this.#firstOwed() >= 0;
  }

  /** Passes the changes of other nodes to the engine. `answer` has read `RECORDS`. */
  learn(answer: Answer): void {
    for (const [leg, id] of this.#legs.entries()) {
      this.#learn(leg, recordIn(answer, id), answer.revision);
    }
  }

  changed({ key: name, value, revision }: Change): void {
    const leg = this.#legs.findIndex((id) => damageKey(id).key === name);
    if (leg >= 0) this.#learn(leg, parse(value), revision);
  }

  /** Learns what others have changed, and stores the changes of the engine: one leg at a time. */
  *exchange(commit: (transaction: Partial<Transaction>) => Progress<Answer>): Progress<void> {
    if (!this.isOwed && this.stored.every((one) => storedDamage(one) === undefined)) return;
    // Store each leg at most once, because a check may change the records faster than they can be stored.
    const done = new Set<number>();
    do {
      const snapshot = yield* ask({ reads: [RECORDS] });
      this.learn(snapshot);
      const leg = this.#firstOwed(done);
      const [id, damage] = [this.#legs[leg], this.#toStore(leg)];
      if (id === undefined || damage === undefined) return;
      this.#sent = { leg, damage };
      const answer = yield* commit({ ...storeDamage(snapshot, id, damage), reads: [RECORDS] });
      if (answer.isCommitted && this.#sent !== null) this.stored[leg] = damage;
      if (answer.isCommitted) done.add(leg);
      this.#sent = null;
      this.learn(answer);
    } while (this.#firstOwed(done) >= 0);
  }

  /**
   * What an engine finds `unexplained` stays on its node, because each end of a session would otherwise cost
   * transactions for all regions that were marked. Only `--source` stores that list, and the part of it that
   * is unverified, where the leg may have the only good version.
   */
  #toStore(leg: number): LegDamage | undefined {
    const record = this.#engine?.damage.records[leg];
    if (record === undefined) return undefined;
    // A smaller count stays on its node, so that the key ends with the damage.
    const own = isWidelyCorrupt(record) ? record : { ...record, failedBlocks: 0 };
    if (own.unexplained === undefined) return own;
    const added = withoutBytes(own.unexplained, this.stored[leg]?.unexplained ?? NO_BYTES);
    return withoutNote(own, 'unexplained', withoutBytes(added, mayVerify(own)));
  }

  #firstOwed(done?: ReadonlySet<number>): number {
    return (this.#engine?.damage.records ?? []).findIndex(
      (_, leg) => !done?.has(leg) && !isSame(this.#toStore(leg) ?? NO_DAMAGE, this.stored[leg]),
    );
  }

  #learn(leg: number, damage: LegDamage, revision: number): void {
    if (revision <= (this.#asOf[leg] as number)) return;
    this.#asOf[leg] = revision;
    // The watch may report this node's own change before its transaction is answered.
    if (this.#sent?.leg === leg && isSame(damage, this.#sent.damage)) {
      this.stored[leg] = this.#sent.damage;
      this.#sent = null;
    }
    if (isSame(damage, this.stored[leg])) return;
    const [base, mine] = [this.stored[leg], this.#engine?.damage.records[leg]];
    if (base && mine) this.#engine?.learnDamage(leg, mergeDamage(base, mine, damage));
    this.stored[leg] = damage;
  }
}
