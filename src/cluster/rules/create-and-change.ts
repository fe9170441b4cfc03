/**
 * Creates a mirror in the shared log, and changes its legs, its primary or its size. Neither needs a
 * session. A change is one transaction:
 *
 *   new `table`, `lacks/LEG/from` ─▶ each node joins again ─▶ the first one writes the chunks
 *
 * A node that still has the previous table can commit no transaction. It may go on writing to the regions
 * that it has marked, so these are not copied until its session has ended.
 */

import type { LegIndex } from '../../core/units.ts';
import type { LegDamage } from '../../schema/damage-record.ts';
import { restartedKey, unflushedKey } from './flushed-writes.ts';
import { CHUNK_REGIONS, Chunk } from './keys-and-chunks.ts';
import { labelKey } from './leg-proof.ts';
import { type LogSummary, unfilledKey } from './log-summary.ts';
import type { StoredTable } from './log-view.ts';
import { VERSIONS } from './mismatch-versions.ts';
import { type NodeSession, putPrimary } from './node-session.ts';
import { damageKey } from './shared-damage.ts';
import { MISMATCHES } from './shared-mismatches.ts';
import {
  all,
  ask,
  type Entry,
  find,
  isComplete,
  isMissing,
  isUnchanged,
  key,
  OPERATIONS_MAX,
  type Progress,
  type Put,
  partOf,
  type Transaction,
} from './transaction.ts';

export interface TableChange {
  readonly table: StoredTable;
  readonly primary: string;
  /** Legs that get a complete copy, whatever they hold; they may have been in the table before. */
  readonly added: readonly string[];
  /** Those of them that have earlier data of the mirror (engine/identity/former-copy.ts). */
  readonly formerCopies?: readonly string[];
  /** Legs that the administrator has taken offline. */
  readonly offline: readonly string[];
  /** If the mirror grows: the first region with additional bytes. */
  readonly growsFrom: number | null;
  readonly shrinks: boolean;
}

export const lacksFrom = (leg: string): string => `lacks/${leg}/from`;
/** The debt of a leg that the administrator has taken offline. It keeps the leg from becoming the primary. */
const offlineDebt = (leg: string): Put => ({ key: `debt/${leg}/offline`, value: '' });
const putTable = (table: StoredTable): Put => ({ key: 'table', value: JSON.stringify(table) });
/**
 * The transaction fails if table or primary have changed since `before`, if the new primary lacks
 * writes, or if a mirror that shrinks is in use or not in sync.
 */
export function changeTable(before: LogSummary, change: TableChange): Transaction {
  const { table, primary, added, offline, growsFrom, shrinks } = change;
  const isMoved = primary !== before.primary;
  const lacking = table.legs.flatMap((leg): Put[] => {
    const from = added.includes(leg) ? 0 : growsFrom;
    if (from === null || leg === primary) return [];
    const earlier = Number(find(before.snapshot, lacksFrom(leg))?.value ?? from);
    return [{ key: lacksFrom(leg), value: String(Math.min(from, earlier)) }];
  });
  const removed = before.table.legs.filter((leg) => !table.legs.includes(leg));
  const online = table.legs.filter((leg) => !offline.includes(leg));
  const move = [putPrimary({ leg: primary }), { key: `former/${before.primary}`, value: '' }];
  return {
    compares: [
      ...before.isUnchanged,
      ...(isMoved ? isComplete(primary) : []),
      ...(shrinks ? ['sess/', 'seq/', 'lacks/'].map(all).map(isMissing) : []),
    ],
    puts: [
      putTable(table),
      ...(isMoved ? move : []),
      ...lacking,
      ...added.filter((leg) => !change.formerCopies?.includes(leg)).map(putUnfilled),
      ...offline.map(offlineDebt),
    ],
    deletes: [
      ...removed.flatMap((leg) => [all(`lacks/${leg}/`), all(`debt/${leg}/`)]),
      ...removed.flatMap((leg) => [restartedKey(leg), unflushedKey(leg), unfilledKey(leg)]),
      ...[...removed, ...added].flatMap((leg) => [labelKey(leg), damageKey(leg)]),
      ...(table.legs.length - added.length > 1 ? [] : [MISMATCHES, VERSIONS]),
      ...online.map((leg) => key(offlineDebt(leg).key)),
    ],
    reads: [key('table')],
  };
}

const putUnfilled = (leg: string): Put => ({ ...unfilledKey(leg), value: '' });

/**
 * Discards what the log says about the legs: only `source` is in sync. The transaction fails while a
 * node has a session. `table` has a new generation. `kept`: the only records of damage afterwards, by leg.
 */
export function resetLog(
  before: LogSummary,
  table: StoredTable,
  source: string,
  kept: ReadonlyMap<string, LegDamage> = new Map(),
): Transaction {
  const others = table.legs.filter((leg) => leg !== source);
  return {
    compares: [...before.isUnchanged, isMissing(all('sess/'))],
    puts: [
      putTable(table),
      putPrimary({ leg: source }),
      ...others.map((leg) => ({ key: lacksFrom(leg), value: '0' })),
      ...[...kept].map(([leg, damage]) => ({ ...damageKey(leg), value: JSON.stringify(damage) })),
    ],
    deletes: [
      ...['chunk/', 'mark/', `lacks/${source}/`, `debt/${source}/`].map(all),
      // etcd refuses a transaction that deletes and writes one key.
      ...before.table.legs.filter((leg) => !kept.has(leg)).map(damageKey),
      MISMATCHES,
      VERSIONS,
    ],
    reads: [],
  };
}

/** Writes what the keys `lacks/LEG/from` say to the chunks. Several nodes may do this together. */
export function* recordAddedRegions(session: NodeSession): Progress<void> {
  const { entries } = yield* ask({ reads: session.legs.map(lacksFrom).map(key) });
  for (const from of entries) yield* recordMissing(session, from);
}

/** The chunks in one transaction. Four of the longest, with nine legs, fit into etcd's limit for a request. */
const CHUNKS_AT_A_TIME = 4;

function* recordMissing(session: NodeSession, from: Entry): Progress<void> {
  const { view } = session;
  const end = Math.ceil(view.table.regionCount / CHUNK_REGIONS);
  for (let next = Math.floor(Number(from.value) / CHUNK_REGIONS); next < end; ) {
    const length = Math.min(CHUNKS_AT_A_TIME, end - next);
    const numbers = Array.from({ length }, (_, index) => next + index);
    const reads = [...numbers.map((number) => key(`chunk/${number}`)), key(from.key)];
    const snapshot = yield* ask({ reads });
    // Another node has finished, and may have copied regions since.
    if (find(snapshot, from.key) === undefined) return;
    view.learn(snapshot, reads);
    const writes = numbers.map((number) => writeMissing(session, from, number));
    const { isCommitted } = yield* session.commit({
      compares: [...writes.flatMap(({ compares }) => compares), isUnchanged(from)],
      puts: writes.flatMap(({ puts }) => puts),
    });
    if (isCommitted) next += length;
  }
  yield* session.commitSurely(() => ({ deletes: [key(from.key)] }));
}

function writeMissing(
  { view, legs }: NodeSession,
  from: Entry,
  number: number,
): Pick<Transaction, 'compares' | 'puts'> {
  const leg = partOf(from);
  const chunk = view.chunk(number).copy();
  chunk.addMissingFrom(Number(from.value), 2 ** legs.indexOf(leg));
  const { compares, puts } = view.writesOf(number, chunk);
  // Always write `lacks/LEG/CHUNK`. If the leg was removed and added again, that key is gone, but the chunk
  // may still list the regions, so `writesOf` sees no change.
  const lacks = { key: `lacks/${leg}/${number}`, value: '' };
  return { compares, puts: [...puts.filter((put) => put.key !== lacks.key), lacks] };
}

export interface NewMirror extends StoredTable {
  readonly source: LegIndex;
  /** All legs have the same content. */
  readonly isInSync: boolean;
  /** The legs had another log. They have missed no write, and it is unknown which was copied from which. */
  readonly isConverted?: boolean;
  /** The record of damage of each leg. */
  readonly damage?: LegDamage | undefined;
}

/**
 * Creates the keys of a mirror in the shared log.
 * Returns transactions to be committed in this order. The first one fails if the mirror exists, and
 * deletes what an interrupted attempt has left. The mirror exists once the last one is committed.
 */
export function createMirror({
  source,
  isInSync,
  isConverted,
  damage,
  ...table
}: NewMirror): Transaction[] {
  const { legs, regionCount } = table;
  const isNew = [isMissing(key('table'))];
  const blank = isInSync || isConverted ? [] : legs.toSpliced(source, 1);
  const puts: Put[] = [];
  for (let first = 0; !isInSync && first < regionCount; first += CHUNK_REGIONS) {
    const number = first / CHUNK_REGIONS;
    const chunk = Chunk.parse(number, null, table);
    if (isConverted) chunk.tearAll();
    for (const id of blank) chunk.addMissingFrom(first, 2 ** legs.indexOf(id));
    puts.push({ key: `chunk/${number}`, value: chunk.format(legs) });
    puts.push(...blank.map((id) => ({ key: `lacks/${id}/${number}`, value: '' })));
  }
  puts.push(...blank.map(putUnfilled));
  if (damage) puts.push(...legs.map((id) => ({ ...damageKey(id), value: JSON.stringify(damage) })));
  puts.push(putPrimary({ leg: legs[source] ?? '' }));
  const parts = Array.from({ length: Math.ceil(puts.length / OPERATIONS_MAX) }, (_, part) =>
    puts.slice(part * OPERATIONS_MAX, (part + 1) * OPERATIONS_MAX),
  );
  const last = [putTable(table)];
  return [
    { compares: isNew, puts: [], deletes: [all('')], reads: [] },
    ...[...parts, last].map((part) => ({ compares: isNew, puts: part, deletes: [], reads: [] })),
  ];
}
