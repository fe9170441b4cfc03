/** Carries out the conversions of upgrade/etcd/earlier-keys.ts. */

import { tableIn } from '../../cluster/rules/node-fencing.ts';
import type { Answer, Transaction } from '../../cluster/rules/transaction.ts';
import type { ByteRanges } from '../../core/byte-ranges.ts';
import { doubtedBytes } from '../../schema/damage-record.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { surroundingsOf } from '../../state-dir/separate-files.ts';
import { findEarlierDamage } from '../../upgrade/earlier-damage.ts';
import { hasStoredVotes, planUpgrade, UPGRADE_KEYS } from '../../upgrade/etcd/earlier-keys.ts';
import { nodeName } from './node-name.ts';
import type { StoredMirror } from './stored-mirror.ts';

/** Only reads if nothing is to be converted. Throws the errors of `StoredMirror`. */
export async function upgradeKeys(paths: StatePaths, stored: StoredMirror): Promise<void> {
  for (;;) {
    const snapshot = await stored.commit({ reads: UPGRADE_KEYS });
    const table = tableIn(snapshot);
    if (table === null) return;
    const votes = readOwnVotes(paths, snapshot, stored.definitionIn(table));
    if (await commitAll(stored, planUpgrade(snapshot, nodeName(paths), votes))) return;
  }
}

async function commitAll(
  stored: StoredMirror,
  steps: readonly Partial<Transaction>[],
): Promise<boolean> {
  for (const step of steps) if (!(await stored.commit(step)).isCommitted) return false;
  return true;
}

/**
 * For each leg: the votes that only the report of this machine has. They make the leg suspect, not wrong,
 * because any machine may have written there since.
 */
export function readOwnVotes(
  paths: StatePaths,
  snapshot: Answer,
  definition: MirrorDefinition,
): ByteRanges[] {
  if (hasStoredVotes(snapshot, nodeName(paths))) return [];
  return findEarlierDamage(surroundingsOf(paths, definition)).map(doubtedBytes);
}
