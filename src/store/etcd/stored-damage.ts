/**
 * The records of damage of a mirror in etcd, for a process without a session. Earlier versions kept votes
 * only in the report of the machine that has checked; its first activation stores them.
 */

import { chunkOf } from '../../cluster/rules/keys-and-chunks.ts';
import type { LogSummary } from '../../cluster/rules/log-summary.ts';
import {
  DAMAGE_KEYS,
  damageIn,
  recordIn,
  storeDamage,
  trackerKey,
} from '../../cluster/rules/shared-damage.ts';
import { changeMismatches, hasReported } from '../../cluster/rules/shared-mismatches.ts';
import { find } from '../../cluster/rules/transaction.ts';
import { type ByteRanges, joinRanges, overlaps } from '../../core/byte-ranges.ts';
import { MirrorError } from '../../core/errors.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import {
  doubtedBytes,
  type LegDamage,
  withoutHeld,
  withSuspect,
} from '../../schema/damage-record.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { readDisputed } from '../../state-dir/check-file.ts';
import { readEarlierDamage } from '../../state-dir/earlier-damage.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { nodeName } from './node-name.ts';
import type { StoredMirror } from './stored-mirror.ts';

/** One record for each leg. */
export function readDamage(
  paths: StatePaths,
  log: LogSummary,
  definition: MirrorDefinition,
): LegDamage[] {
  const votes = readEarlierVotes(paths, log, definition);
  return log.damage(definition.sizeBytes).map((one, leg) => withSuspect(one, votes[leg] ?? []));
}

/** The regions in which the legs differ, also by a report of this machine that etcd lacks. */
export function readMismatches(
  paths: StatePaths,
  log: LogSummary,
  definition: MirrorDefinition,
): ByteRanges {
  const geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const stored = log.mismatches().map((region) => geometry.rangeOf(region));
  const own = hasReported(log.snapshot, nodeName(paths)) ? [] : readDisputed(paths, definition);
  return joinRanges([...stored, ...own]);
}

/**
 * Forgets the mismatches that were damage on legs which leave the mirror. `staying`: the identifiers
 * of the others. If a node changes them meanwhile, they stay until the next check.
 */
export async function forgetExplained(
  stored: StoredMirror,
  log: LogSummary,
  definition: MirrorDefinition,
  staying: readonly string[],
): Promise<void> {
  const geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const doubtedOn = (stays: boolean): ByteRanges => {
    const legs = log.table.legs.filter((leg) => staying.includes(leg) === stays);
    return joinRanges(legs.flatMap((leg) => doubtedBytes(recordIn(log.snapshot, leg))));
  };
  const [gone, left] = [doubtedOn(false), doubtedOn(true)];
  const explained = log.mismatches().filter((region) => {
    const range = geometry.rangeOf(region);
    return overlaps(gone, range) && !overlaps(left, range);
  });
  for (const [chunk, regions] of Map.groupBy(explained, chunkOf)) {
    const removals = regions.map((region) => [region, false] as const);
    await stored.commit(changeMismatches(log.snapshot, chunk, removals));
  }
}

/**
 * Lets recovery overwrite a held leg. A hold of the primary ends with it, or it would hold the leg again.
 * Throws MIRROR_BUSY if a record has changed since `log`.
 */
export async function releaseLeg(stored: StoredMirror, log: LogSummary, id: string): Promise<void> {
  const isHeld = (leg: string): boolean => recordIn(log.snapshot, leg).disputed !== undefined;
  if (!isHeld(id)) return;
  const changes = [...new Set([id, log.primary])]
    .filter(isHeld)
    .map((leg) => storeDamage(log.snapshot, leg, withoutHeld(recordIn(log.snapshot, leg))));
  const answer = await stored.commit({
    compares: changes.flatMap(({ compares = [] }) => compares),
    puts: changes.flatMap(({ puts = [] }) => puts),
    deletes: changes.flatMap(({ deletes = [] }) => deletes),
    reads: DAMAGE_KEYS,
  });
  // The comparison is false, too, if an earlier attempt was successful.
  if (recordIn(answer, id).disputed === undefined) return;
  const message = 'the record of damage of the leg has changed meanwhile';
  throw new MirrorError('MIRROR_BUSY', message, {}, 'try again');
}

export async function storeEarlierVotes(paths: StatePaths, stored: StoredMirror): Promise<void> {
  const { log, definition } = await stored.read();
  for (const [leg, votes] of readEarlierVotes(paths, log, definition).entries()) {
    const id = log.table.legs[leg] ?? '';
    for (let isStored = votes.length === 0; !isStored; ) {
      const snapshot = await stored.commit({ reads: DAMAGE_KEYS });
      const damage = withSuspect(damageIn(snapshot, id), votes);
      isStored = (await stored.commit(storeDamage(snapshot, id, damage))).isCommitted;
    }
  }
}

/** For each leg. They only make it suspect, because any machine may have written there since. */
function readEarlierVotes(
  paths: StatePaths,
  { snapshot }: LogSummary,
  definition: MirrorDefinition,
): ByteRanges[] {
  const isUpgraded = find(snapshot, trackerKey(nodeName(paths)).key) !== undefined;
  return isUpgraded ? [] : readEarlierDamage(paths, definition).map(doubtedBytes);
}
