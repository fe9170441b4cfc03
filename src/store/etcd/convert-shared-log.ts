/** The side of etcd in a conversion. In each direction, one transaction decides which log counts. */

import { judgeSharedLeg, sharedLabel, uuidOf } from '../../cluster/rules/leg-proof.ts';
import type { LogSummary } from '../../cluster/rules/log-summary.ts';
import { tableIn } from '../../cluster/rules/node-fencing.ts';
import { mirrorOf } from '../../cluster/rules/owner-name.ts';
import { all, find, isAsIn, isMissing, key } from '../../cluster/rules/transaction.ts';
import { command, retry, step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { isOriginal } from '../../engine/identity/judge-leg.ts';
import { writeRemoteLabel } from '../../legs/remote/ask-server.ts';
import type { LegPlace } from '../../schema/definition.ts';
import { encodeLabel } from '../../schema/leg-label.ts';
import type { Conversion } from '../../state-dir/conversion-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { type Convertible, proveLegs, refuseUnequal } from '../convertible.ts';
import { findServed } from './examine-shared-legs.ts';
import { hostOf, nodeName } from './node-name.ts';
import { readDamage, readMismatches } from './stored-damage.ts';
import { CONVERTED, type StoredMirror } from './stored-mirror.ts';

export interface ConvertibleInEtcd extends Convertible {
  readonly log: LogSummary;
}

/** Checks that the mirror can leave etcd. Changes nothing. */
export async function examineEtcd(
  paths: StatePaths,
  stored: StoredMirror,
  given: readonly LegPlace[],
): Promise<ConvertibleInEtcd> {
  const { log, definition } = await stored.read();
  const { snapshot, table } = log;
  refuseUsers(definition.name, log);
  refuseUnequal(
    definition,
    table.legs.every((id) => log.isComplete(id)) && log.outOfSync().every((mask) => mask === 0),
    readDamage(paths, log, definition),
    readMismatches(paths, log, definition).length > 0,
  );
  const legs = await proveLegs(definition, given, (leg, found) => {
    const id = table.legs[leg] ?? '';
    const { label, identity } = found;
    // Before its first use, etcd has no record of the leg, and would accept any file.
    const isClaimed = label?.leg === id && isOriginal(label, identity) !== false;
    const isKnown = isClaimed || find(snapshot, `label/${id}`) !== undefined;
    return isKnown ? judgeSharedLeg(snapshot, table, id, found) : null;
  });
  const path = legs.find(({ isGuarded }) => isGuarded)?.place.path;
  if (path !== undefined) {
    throw new MirrorError('LEG_LOCKED', `leg ${path} is still served with --log`, { path }, [
      retry('restart the servers of the legs without --log'),
      step('or stop them, and give the paths of the legs'),
    ]);
  }
  return { definition, log, legs, isInSync: true, primary: table.legs.indexOf(log.primary) };
}

function refuseUsers(name: string, log: LogSummary): void {
  const active = log.nodes().flatMap(({ node, isAlive }) => (isAlive ? [node] : []));
  const hosts = new Set([...log.standbys(), ...active].map(hostOf));
  if (hosts.size === 0) return;
  const message = `${name} is active or stands by on ${[...hosts].join(', ')}`;
  const hint = [step('there, on the standbys first: ', command`mirrorctl deactivate ${name}`)];
  throw new MirrorError('MIRROR_ACTIVE', message, { mirror: name }, hint);
}

/** Replaces all keys by `CONVERTED`, unless the mirror was changed or used since `log`. */
export async function retireLog(
  paths: StatePaths,
  stored: StoredMirror,
  log: LogSummary,
  id: string,
): Promise<void> {
  const { entries } = await stored.commit({ reads: [all('')] });
  // A transaction cannot write a key within a range that it deletes.
  const kinds = new Set(entries.map((entry) => entry.key.replace(/\/.*/s, '/')));
  kinds.delete(CONVERTED.key);
  await stored.commit({
    compares: [
      ...log.isUnchanged,
      ...['sess/', 'lacks/', 'debt/'].map(all).map(isMissing),
      ...log.table.legs.map((leg) => isAsIn(log.snapshot, `label/${leg}`)),
    ],
    deletes: [...kinds].map(all),
    puts: [{ ...CONVERTED, value: `${id} ${hostOf(nodeName(paths))}` }],
  });
}

export async function isCommitted(stored: StoredMirror, { id, to }: Conversion): Promise<boolean> {
  const snapshot = await stored.commit({ reads: [key('table'), CONVERTED] });
  if (to.log.type !== 'etcd') return find(snapshot, CONVERTED.key)?.value.startsWith(id) === true;
  const table = tableIn(snapshot);
  return table !== null && uuidOf(table) === to.uuid;
}

/**
 * Gives the labels the identifiers that the legs have in etcd, so that a copy of the old state
 * directory no longer recognizes them. A server does the same when it first admits a machine.
 */
export async function relabelLegs(stored: StoredMirror): Promise<void> {
  const { log, definition } = await stored.read();
  for (const [leg, place] of definition.legs.entries()) {
    const served = await findServed(definition, place);
    if (served === null || served.id !== log.table.legs[leg]) continue;
    const { label, identity } = served.found;
    if (label === null || served.seen?.mirror === mirrorOf(log.table)) continue;
    const next = sharedLabel(log.table, served.id, label, identity);
    await writeRemoteLabel(place.path, encodeLabel(next)).catch(expected);
  }
}
