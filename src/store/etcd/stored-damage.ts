/**
 * The records of damage of a mirror in etcd, for a process without a session. Earlier versions kept votes
 * only in the report of the machine that has checked; its first activation stores them.
 */

import type { LogSummary } from '../../cluster/rules/log-summary.ts';
import {
  DAMAGE_KEYS,
  damageIn,
  storeDamage,
  trackerKey,
} from '../../cluster/rules/shared-damage.ts';
import { find } from '../../cluster/rules/transaction.ts';
import type { ByteRanges } from '../../core/byte-ranges.ts';
import { doubtedBytes, type LegDamage, withSuspect } from '../../schema/damage-record.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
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
