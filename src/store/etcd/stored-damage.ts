/** The records of damage of a mirror in etcd, for a process without a session. */

import { isDeepStrictEqual } from 'node:util';
import type { LogSummary } from '../../cluster/rules/log-summary.ts';
import { damageKey, RECORDS, recordIn, storeDamage } from '../../cluster/rules/shared-damage.ts';
import { hasReported } from '../../cluster/rules/shared-mismatches.ts';
import { type Answer, isAsIn, type Transaction } from '../../cluster/rules/transaction.ts';
import { type ByteRanges, joinRanges, withoutBytes } from '../../core/byte-ranges.ts';
import { MirrorError } from '../../core/errors.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { rangesInSync } from '../../engine/changes/last-copy.ts';
import {
  afterRelease,
  damageWithin,
  type Grade,
  type LegDamage,
  withHeld,
  withoutHeld,
  withoutNote,
  withSuspect,
} from '../../schema/damage-record.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { readDisputed } from '../../state-dir/check-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { nodeName } from './node-name.ts';
import type { StoredMirror } from './stored-mirror.ts';
import { readOwnVotes } from './upgrade-keys.ts';

/** One record for each leg. */
export function readDamage(
  paths: StatePaths,
  log: LogSummary,
  definition: MirrorDefinition,
): LegDamage[] {
  const votes = readOwnVotes(paths, log.snapshot, definition);
  return readRecords(log, definition).map((one, leg) =>
    withSuspect(damageWithin(one, definition.sizeBytes), votes[leg] ?? []),
  );
}

/**
 * Nothing overwrites the primary, so its hold protects the other legs. Here these have it instead,
 * wherever they may differ from the primary.
 */
function readRecords(log: LogSummary, definition: MirrorDefinition): LegDamage[] {
  const records = log.table.legs.map((leg) => recordIn(log.snapshot, leg));
  const primary = log.table.legs.indexOf(log.primary);
  const held = records[primary]?.disputed;
  if (held === undefined) return records;
  const [outOfSync, mismatches] = [log.outOfSync(), storedMismatches(log, definition)];
  return records.map((record, leg) => {
    if (leg === primary) return withoutHeld(record);
    const equal = withoutBytes(rangesInSync(definition, outOfSync, leg), mismatches);
    return withoutBytes(held, equal).reduce(withHeld, record);
  });
}

function storedMismatches(log: LogSummary, definition: MirrorDefinition): ByteRanges {
  const geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  return joinRanges(log.mismatches().map((region) => geometry.rangeOf(region)));
}

/** The regions in which the legs differ, also by a report of this machine that etcd lacks. */
export function readMismatches(
  paths: StatePaths,
  log: LogSummary,
  definition: MirrorDefinition,
): ByteRanges {
  const own = hasReported(log.snapshot, nodeName(paths)) ? [] : readDisputed(paths, definition);
  return joinRanges([...storedMismatches(log, definition), ...own]);
}

/**
 * Stores the holds as `readDamage` shows them, and ends that of `released`, so that recovery overwrites
 * this leg and no other. `planned` has the table and the primary for which the administrator was asked.
 * Throws MIRROR_BUSY if these have changed, or a record since `log`.
 */
export async function storeHolds(
  stored: StoredMirror,
  { planned, log }: Record<'planned' | 'log', LogSummary>,
  definition: MirrorDefinition,
  released: number | null,
): Promise<void> {
  const records = readRecords(log, definition).map((record, leg, all) =>
    released === null ? record : afterRelease(all, leg, released),
  );
  await storeLists(stored, { planned, log }, ['disputed', 'unverified'], records);
}

/** Throws MIRROR_BUSY like `storeHolds`. */
export async function endStoredGrade(stored: StoredMirror, grade: Grade): Promise<void> {
  const { log } = await stored.read();
  const records = log.table.legs.map((id) => withoutNote(recordIn(log.snapshot, id), grade));
  await storeLists(stored, { planned: log, log }, [grade], records);
}

/** Stores those of `records` in which one of `lists` has changed. */
async function storeLists(
  stored: StoredMirror,
  { planned, log }: Record<'planned' | 'log', LogSummary>,
  lists: readonly (keyof LegDamage)[],
  records: readonly LegDamage[],
): Promise<void> {
  const { legs } = log.table;
  const changesFrom = (snapshot: Answer): Partial<Transaction>[] =>
    legs.flatMap((id, leg) => {
      const record = records[leg] as LegDamage;
      const before = recordIn(snapshot, id);
      const isStored = lists.every((list) => isDeepStrictEqual(before[list], record[list]));
      return isStored ? [] : [storeDamage(snapshot, id, record)];
    });
  const changes = changesFrom(log.snapshot);
  if (changes.length === 0) return;
  const answer = await stored.commit({
    compares: [
      ...planned.isUnchanged,
      ...legs.map((id) => isAsIn(log.snapshot, damageKey(id).key)),
    ],
    puts: changes.flatMap(({ puts = [] }) => puts),
    deletes: changes.flatMap(({ deletes = [] }) => deletes),
    reads: [RECORDS],
  });
  // The comparisons are false, too, if an earlier attempt was successful.
  if (changesFrom(answer).length === 0) return;
  const message = 'the mirror or the damage of its legs has changed meanwhile';
  throw new MirrorError('MIRROR_BUSY', message, {}, 'try again');
}
