/** Attaches and checks the legs of a mirror whose log is in etcd. */

import type { AttachedLegs } from '../../cluster/rules/join-and-rejoin.ts';
import {
  describeOtherLeg,
  findLostRevision,
  legOf,
  locateLegs,
  proofKeys,
  type ServedFacts,
} from '../../cluster/rules/leg-proof.ts';
import type { StoredTable } from '../../cluster/rules/log-view.ts';
import { command, step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { ANY_LEG, commandTo } from '../../core/operation.ts';
import { quoted } from '../../core/printable.ts';
import { ATTACH_MS_MAX, SILENT_LEG_MS_MAX } from '../../core/time-limits.ts';
import { legIndex } from '../../core/units.ts';
import {
  type LegMask,
  maskOf,
  maskOfLegs,
  NO_LEGS,
  union,
  without,
} from '../../engine/leg-mask.ts';
import { missingDevice, type OpenDevice } from '../../io/open/open-device.ts';
import { findOfflineLegs } from '../../legs/open-legs.ts';
import {
  ADOPT,
  attachRemoteLeg,
  greetsWithin,
  writeRemoteLabel,
} from '../../legs/remote/ask-server.ts';
import { isOwnAddress } from '../../legs/remote/own-address.ts';
import { examineRemoteLeg, remoteDevice } from '../../legs/remote/remote-leg.ts';
import { describeSetBack, type ServerRefusal } from '../../nbd/protocol/leg-refusals.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { etcdUriOf } from '../../schema/etcd-uri.ts';
import { refuseShortLeg, servedIn, unguardedError, unprovedError } from './examine-shared-legs.ts';
import type { StoredMirror } from './stored-mirror.ts';

/**
 * A leg is missing if it is offline or does not admit `owner`. If legs have exchanged their
 * addresses, it commits a table that says so, which ends the session of the caller.
 * `silent`: legs whose servers have long written nothing to etcd. They rest or are dead, so they must
 * greet at once.
 */
export async function attachLegs(
  stored: StoredMirror,
  table: StoredTable,
  owner: string,
  silent: Promise<readonly string[]>,
): Promise<AttachedLegs<MirrorError>> {
  const definition = stored.definitionIn(table);
  const missing = findOfflineLegs(definition);
  const served: (ServedFacts | null)[] = definition.legs.map(() => null);
  // A tunnel gives the server of another machine an address of this one.
  let onOtherMachines = NO_LEGS;
  const attach = async (path: string, leg: number): Promise<void> => {
    const isSilent = silent.then((legs) => legs.some((id) => id === table.legs[leg]));
    const examined = await greet(path, isSilent);
    if (examined.isOnOtherMachine) onOtherMachines = union(onOtherMachines, maskOf(legIndex(leg)));
    const facts = servedIn(examined);
    if (facts === null) throw unguardedError(path, etcdUriOf(definition) ?? '');
    served[leg] = facts;
    const other = legOf(table, facts);
    if (other >= 0 && other !== leg) throw unprovedError(definition, leg, describeOtherLeg(other));
    if (other === leg) await adoptLeg(path, facts, table.legs[leg] ?? '');
    else await refuseLostRevision(stored, table, leg, facts);
    refuseShortLeg(path, await attachRemoteLeg(path, owner), definition.sizeBytes);
  };
  const attachments = definition.legs.map(async ({ path }, leg) => {
    const error = missing.has(leg) ? undefined : await attach(path, leg).catch(expected);
    if (error !== undefined) missing.set(leg, error);
  });
  const [atOwnAddresses] = await Promise.all([findOwnLegs(definition), ...attachments]);
  await followExchange(stored, table, locateLegs(table, served));
  return { missing, nearLegs: without(atOwnAddresses, onOtherMachines) };
}

async function greet(
  path: string,
  isSilent: Promise<boolean>,
): ReturnType<typeof examineRemoteLeg> {
  const greeting = examineRemoteLeg(path, ATTACH_MS_MAX);
  const limited = isSilent.then(async (is) =>
    !is || (await greetsWithin(path, SILENT_LEG_MS_MAX)) ? greeting : null,
  );
  const examined = await Promise.race([greeting, limited]);
  if (examined !== null) return examined;
  const message = `leg ${path}: its server does not answer, and has stopped writing to etcd`;
  throw new MirrorError('LEG_UNREACHABLE', message, { path }, 'start its machine and its server');
}

/** The legs with an address of this machine that may become the primary, also if they are away now. */
async function findOwnLegs({ legs, handleErrors }: MirrorDefinition): Promise<LegMask> {
  const found = legs.map(async ({ path, offline, stage }, leg) => {
    const mayServe = handleErrors && offline === undefined && stage !== 'leaving';
    return mayServe && (await isOwnAddress(path)) ? [legIndex(leg)] : [];
  });
  return maskOfLegs((await Promise.all(found)).flat());
}

async function refuseLostRevision(
  stored: StoredMirror,
  table: StoredTable,
  leg: number,
  { found: { label }, seen }: ServedFacts,
): Promise<void> {
  if (label === null) return;
  const snapshot = await stored.commit({ reads: proofKeys(label.leg) });
  const revision = findLostRevision(snapshot, table, table.legs[leg] ?? '', label, seen);
  if (revision === null) return;
  const path = stored.definitionIn(table).legs[leg]?.path ?? '';
  const message = `leg ${path}: ${describeSetBack(revision, '')}`;
  const refusal: ServerRefusal = { refusal: 'set-back', revision, primary: '' };
  throw new MirrorError('LEG_UNREACHABLE', message, { path, ...refusal });
}

/** Tells the server which leg it has, if it knows that only from the label. */
export async function adoptLeg(path: string, facts: ServedFacts, id: string): Promise<void> {
  if (facts.id === id) return;
  await writeRemoteLabel(path, ADOPT + id, ({ label }) => label?.leg === id);
}

/** `places`: see `locateLegs`. */
export async function followExchange(
  stored: StoredMirror,
  table: StoredTable,
  places: readonly number[],
): Promise<void> {
  if (places.every((place, leg) => place === leg)) return;
  const before = stored.definitionIn(table);
  const legs = before.legs.map((leg, index) => ({
    ...leg,
    path: before.legs[places[index] ?? index]?.path ?? leg.path,
  }));
  const definition = JSON.stringify({ ...before, legs });
  const next = { ...table, definition, change: 'legs have exchanged their addresses' };
  await stored.commit({
    compares: [{ key: 'table', target: 'value', equals: JSON.stringify(table) }],
    puts: [{ key: 'table', value: JSON.stringify(next) }],
  });
}

/** One leg that has noticed is enough: the log cannot say which of the others is complete. */
export function refuseSetBack(
  { name, legs }: MirrorDefinition,
  stored: StoredTable,
  missing: ReadonlyMap<number, MirrorError>,
): void {
  const refusals = [...missing.values()].map(({ facts: { refusal, revision, primary } }) =>
    refusal === 'set-back' ? { revision: Number(revision), primary: String(primary) } : null,
  );
  const [latest] = refusals
    .filter((one) => one !== null)
    .sort((one, other) => other.revision - one.revision);
  if (latest === undefined) return;
  const message = `etcd lacks changes of the log of ${name} that its legs have seen; was it restored from a snapshot?`;
  const primary = stored.legs.indexOf(latest.primary);
  // A leg that has not answered may know a later primary.
  const isCertain = primary >= 0 && !refusals.includes(null);
  const hint = isCertain
    ? [
        step(`${quoted(legs[primary]?.path ?? primary)} was the primary last`),
        step('to copy everything from it: ', commandTo.activate(name, { source: String(primary) })),
      ]
    : [
        step('status shows the legs and the primary of the snapshot'),
        step('find the last primary with ', command`mirrorctl events ${name}`),
        step('then: ', commandTo.activate(name, { source: ANY_LEG })),
      ];
  throw new MirrorError('LOG_WENT_BACK', message, { mirror: name }, hint);
}

export function devicesOf(
  { legs, sizeBytes }: MirrorDefinition,
  stored: StoredTable,
  owner: string,
): OpenDevice[] {
  return legs.map(({ path, offline }, leg) => {
    if (offline !== undefined) return missingDevice(path);
    return remoteDevice(path, { sizeBytes, owner, data: stored.legs[leg] ?? '' });
  });
}
