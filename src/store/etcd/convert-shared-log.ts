/** The side of etcd in a conversion. In each direction, one transaction decides which log counts. */

import { judgeSharedLeg, sharedLabel, uuidOf } from '../../cluster/rules/leg-proof.ts';
import type { LogSummary } from '../../cluster/rules/log-summary.ts';
import { tableIn } from '../../cluster/rules/node-fencing.ts';
import { mirrorOf } from '../../cluster/rules/owner-name.ts';
import { all, find, isAsIn, isMissing, key } from '../../cluster/rules/transaction.ts';
import { command, retry, step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { legIndex } from '../../core/units.ts';
import { isOriginal } from '../../engine/identity/judge-leg.ts';
import { isStill } from '../../legs/leg.ts';
import { writeRemoteLabel } from '../../legs/remote/ask-server.ts';
import type { LegPlace } from '../../schema/definition.ts';
import { encodeLabel } from '../../schema/leg-label.ts';
import { ancestorsAfter, NO_LINEAGE, nameActivation } from '../../schema/lineage.ts';
import { isPartial } from '../../schema/partial-leg.ts';
import { STATE_FILE_SCHEMA, type StateFile } from '../../schema/recorded-state.ts';
import { withShared } from '../../schema/settings/setting-rules.ts';
import {
  type Conversion,
  commandToFinish,
  commitConverted,
} from '../../state-dir/conversion-file.ts';
import { BackupFile } from '../../state-dir/health-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { readStoredSettings, writeSettings } from '../../state-dir/settings-file.ts';
import { type Convertible, gradesIn, proveLegs, refuseUnequal } from '../convertible.ts';
import { plainFlagFor } from '../etcd-trust.ts';
import type { ConversionSteps } from '../mirror-store.ts';
import { findServed, isOfCluster, unguardedError } from './examine-shared-legs.ts';
import { hostOf, nodeName } from './node-name.ts';
import { readShared, shareBackups, shareSettings, takeBackups } from './shared-settings.ts';
import { readDamage, readMismatches } from './stored-damage.ts';
import { CONVERTED, StoredMirror } from './stored-mirror.ts';

interface ConvertibleInEtcd extends Convertible {
  readonly log: LogSummary;
}

export function withSteps<Value>(
  paths: StatePaths,
  conversion: Conversion,
  use: (steps: ConversionSteps) => Promise<Value>,
): Promise<Value> {
  const { id, from, to } = conversion;
  const isEntering = to.log.type === 'etcd';
  const backups = new BackupFile(paths, to.name);
  return StoredMirror.with(isEntering ? to : from, (stored) =>
    use({
      async commit(mirror: Convertible | ConvertibleInEtcd) {
        // With another generation, the servers forget what they have seen of an earlier log of this mirror.
        if (!('log' in mirror))
          return void (await stored.createLog(to, mirror.isInSync, id, mirror.damage));
        const { pairs } = await readShared(paths, stored);
        writeSettings(paths, from, withShared(readStoredSettings(paths, from), pairs));
        await takeBackups(backups, stored);
        commitConverted(paths, to, () => stateFileOf(mirror, id));
        await retireLog(paths, stored, mirror.log, id);
      },
      isCommitted: () => isCommitted(stored, conversion),
      async finish(settings) {
        if (!isEntering) return;
        await relabelLegs(stored);
        await shareSettings(paths, stored, settings);
        await shareBackups(backups, stored);
      },
    }),
  ).catch((cause: unknown) => {
    const error = expected(cause);
    const again = step('then complete the conversion: ', commandToFinish(conversion));
    throw error.withHint([...error.advice, again]);
  });
}

export function refuseUnguarded({ definition: { name }, legs }: Convertible, uri: string): void {
  const unguarded = legs.find(({ isGuarded }) => !isGuarded);
  if (unguarded === undefined) return;
  const error = unguardedError(unguarded.place.path, uri);
  const words = isOfCluster(uri)
    ? legs.flatMap(() => command`HOST`)
    : command`${legs.flatMap(() => command`URI`)} --log ${uri} ${plainFlagFor(uri)}`;
  const again = step('when all legs are served: ', command`mirrorctl convert ${name} ${words}`);
  throw error.withHint([...error.advice, again]);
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
  const damage = readDamage(paths, log, definition);
  refuseUnequal(
    definition,
    table.legs.every((id) => log.isComplete(id)) && log.outOfSync().every((mask) => mask === 0),
    damage,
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
  const primary = table.legs.indexOf(log.primary);
  return { definition, log, legs, isInSync: true, primary, damage: gradesIn(damage) };
}

function refuseUsers(name: string, log: LogSummary): void {
  const active = log.nodes().flatMap(({ node, isAlive }) => (isAlive ? [node] : []));
  const hosts = new Set([...log.standbys(), ...active].map(hostOf));
  if (hosts.size === 0) return;
  const message = `${name} is active or stands by on ${[...hosts].join(', ')}`;
  const hint = [step('there, on the standbys first: ', commandTo.deactivate(name))];
  throw new MirrorError('MIRROR_ACTIVE', message, { mirror: name }, hint);
}

/** In etcd each leg has generations of its own. The state file descends from all of them. */
function stateFileOf(mirror: ConvertibleInEtcd, id: string): StateFile {
  const { definition, legs, primary, log, damage } = mirror;
  const { uuid, sizeBytes, regionSizeBytes } = definition;
  const labels = legs.map(({ found }) => ({ ...(found.label ?? NO_LINEAGE), ancestors: [] }));
  return {
    schema: STATE_FILE_SCHEMA,
    uuid,
    session: 1,
    open: false,
    generation: Math.max(...labels.map(({ generation }) => generation)) + 1,
    activation: nameActivation(new Date().toISOString(), id),
    ancestors: ancestorsAfter(labels, []),
    primary: legIndex(primary),
    legs: legs.map(({ place, found: { label, identity, stamp } }, leg) => ({
      ...place,
      uuid: log.table.legs[leg] ?? '',
      generation: label?.generation ?? null,
      missesSince: null,
      identity,
      stamp,
      damage,
    })),
    logTrusted: true,
    logHash: null,
    sizeBytes,
    regionSizeBytes,
    regionCount: RegionGeometry.of(sizeBytes, regionSizeBytes).regionCount,
  };
}

/** Replaces all keys by `CONVERTED`, unless the mirror was changed or used since `log`. */
async function retireLog(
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

async function isCommitted(stored: StoredMirror, { id, to }: Conversion): Promise<boolean> {
  const snapshot = await stored.commit({ reads: [key('table'), CONVERTED] });
  if (to.log.type !== 'etcd') return find(snapshot, CONVERTED.key)?.value.startsWith(id) === true;
  const table = tableIn(snapshot);
  return table !== null && uuidOf(table) === to.uuid;
}

/**
 * Gives the labels the identifiers that the legs have in etcd, so that a copy of the old state
 * directory no longer recognizes them. A server does the same when it first admits a machine.
 */
async function relabelLegs(stored: StoredMirror): Promise<void> {
  const { log, definition } = await stored.read();
  for (const [leg, place] of definition.legs.entries()) {
    const served = await findServed(definition, place);
    if (served === null || served.id !== log.table.legs[leg]) continue;
    const { label, identity } = served.found;
    if (label === null || served.seen?.mirror === mirrorOf(log.table)) continue;
    const next = sharedLabel(log.table, served.id, label, identity, isPartial(label));
    await writeRemoteLabel(place.path, encodeLabel(next), isStill(served.found)).catch(expected);
  }
}
