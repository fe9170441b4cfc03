/**
 * Removes a machine from its cluster. After a failure, the same command continues.
 *
 *   all checks ─▶ its legs ─▶ its ticket ─▶ its member of etcd ─▶ on the machine itself: services and keys
 *
 * A machine that has already been removed or replaced takes only the last step.
 */

import type { EtcdClient } from '../cluster/etcd/etcd-client.ts';
import { type Answer, all, find, key } from '../cluster/rules/transaction.ts';
import { HOST_COUNT_MIN, hostIn, type Machine } from '../cluster/setup/machine-files.ts';
import { type Advice, command, step } from '../core/advice.ts';
import { expected, isEtcdAway, MirrorError } from '../core/errors.ts';
import { commandTo } from '../core/operation.ts';
import { quoted } from '../core/printable.ts';
import type { LegPlace, MirrorDefinition } from '../schema/definition.ts';
import { removeFile } from '../state-dir/write-file.ts';
import {
  type PreparedTableChange,
  prepareTableChange,
} from '../store/etcd/change-shared-mirror.ts';
import {
  formerMachineError,
  LEFT,
  LOST,
  returnedKey,
  ticketKey,
} from '../store/etcd/membership.ts';
import { oldNodeError } from '../store/etcd/old-nodes.ts';
import { StoredMirror } from '../store/etcd/stored-mirror.ts';
import {
  changeMembers,
  commitToCluster,
  type Members,
  readMembers,
  requireQuorum,
  SHOW_MACHINES,
} from './change-members.ts';
import {
  examineHosts,
  type HostedMember,
  listClusterMirrors,
  readMirrors,
  recordMembers,
  type SharedMirror,
  withEtcd,
} from './cluster-etcd.ts';
import { parseHost } from './join-file.ts';
import { disableUnit, ETCD_UNIT, legUnitsOf } from './services.ts';
import { readMachine, type SetupPlan, type Site } from './this-machine.ts';

export async function planRemoval(site: Site, word: string): Promise<SetupPlan> {
  const host = parseHost(word);
  const machine = readMachine(site);
  const { cluster } = machine;
  const [found, mirrors] = await withEtcd(site, cluster, (client) =>
    Promise.all([readMembers(client, cluster), readMirrors(client)]),
  ).catch((error: unknown) => {
    throw host === cluster.host ? withWayOut(site, machine, expected(error)) : error;
  });
  if (found.hasThisMachine) return await planAsMember(site, host, found, mirrors);
  if (host !== cluster.host) throw formerMachineError(cluster);
  const isInterrupted =
    find(found.records, ticketKey(host).key)?.value === LEFT &&
    found.members.some((one) => one.host === host);
  return isInterrupted
    ? await planAsMember(site, host, found, mirrors)
    : planLeaving(site, machine);
}

/** A former machine whose keys are no longer accepted cannot learn that from etcd. */
function withWayOut(site: Site, machine: Machine, error: MirrorError): MirrorError {
  if (!isEtcdAway(error)) return error;
  const { directory } = site.files;
  const leave = step(
    'if the others have removed this machine and changed their keys: ',
    command`systemctl disable --now ${findUnits(site, machine).units}`,
    command`mv ${directory} ${`${directory}.old`}`,
  );
  return error.withHint([leave, step('otherwise let this machine reach etcd, and try again')]);
}

async function planAsMember(
  site: Site,
  host: string,
  { members, records }: Members,
  mirrors: readonly SharedMirror[],
): Promise<SetupPlan> {
  const machine = readMachine(site);
  const { cluster } = machine;
  const leaving = members.find((one) => one.host === host);
  if (leaving === undefined && find(records, ticketKey(host).key) === undefined) {
    const message = `${host} is not in the cluster`;
    throw new MirrorError('SETUP_REFUSED', message, { host }, SHOW_MACHINES);
  }
  const loss = leaving === undefined ? null : checkQuorum(members, leaving);
  refuseServing(mirrors, records, members, host);
  const legs = mirrors.flatMap(({ definition }) =>
    definition.legs.filter(({ path }) => hostIn(path) === host).map((leg) => ({ definition, leg })),
  );
  for (const { definition } of mirrors) refuseSingleLeg(definition, host);
  for (const { definition, leg } of legs) await withRemoval(site, definition, leg, () => {});
  const ending = host === cluster.host ? planLeaving(site, machine) : null;
  return {
    steps: [
      ...legs.map(({ definition }) => `remove the leg on ${host} from ${definition.name}`),
      `remove the member of etcd on ${host}`,
      ...(ending?.steps ?? []),
    ],
    ...(loss !== null && { loss }),
    async apply() {
      await withEtcd(site, cluster, async (client) => {
        // etcd does not check the quorum, and a machine may have died while the question was open.
        const present = await examineHosts(client, cluster);
        const still = present.find((one) => one.host === host);
        if (still !== undefined) checkQuorum(present, still);
        for (const { definition, leg } of legs)
          await withRemoval(site, definition, leg, (change) => change.apply());
        await withdrawTicket(client, members, host);
        if (leaving !== undefined) await changeMembers(client, 'MemberRemove', { ID: leaving.id });
        if (ending === null) await recordMembers(site, client, cluster);
      });
      if (ending !== null) return await ending.apply();
      return [
        step(
          `to end its services and delete its keys, on ${quoted(host)}: `,
          command`mirrorctl cluster remove ${host}`,
        ),
        step('if that is not possible: ', command`mirrorctl cluster renew --all-keys`),
      ];
    },
  };
}

/** Returns what the administrator has to confirm. Throws SETUP_REFUSED or LOG_NO_QUORUM. */
export function checkQuorum(members: readonly HostedMember[], leaving: HostedMember): string {
  const { host } = leaving;
  const remaining = members.filter((one) => one !== leaving && !one.isLearner);
  if (remaining.length < HOST_COUNT_MIN - 1) {
    const hint = [step('first: ', command`mirrorctl cluster add HOST`)];
    throw new MirrorError('SETUP_REFUSED', 'only one machine would remain', { host }, hint);
  }
  requireQuorum(remaining, ` besides ${host}`);
  const answering = remaining.filter(({ answers }) => answers).length;
  const hasSpare = 2 * (answering - 1) > remaining.length;
  const risk = hasSpare ? '' : ', and the failure of one more machine will stop all mirrors';
  return `${host} can return only as a new machine${risk}`;
}

/** `leg remove` would allow each of two legs on `host`, but not both. Throws LEG_NEEDED. */
export function refuseSingleLeg(
  { name, legs }: Pick<MirrorDefinition, 'name' | 'legs'>,
  host: string,
): void {
  const staying = legs.filter(({ path }) => hostIn(path) !== host);
  if (staying.length >= 2 || legs.length - staying.length < 2) return;
  const add = step(
    'first, where the mirror is enabled: ',
    commandTo.add(name, { placeholder: 'HOST' }),
    // The legs on a machine that is removed may never be in sync again.
    command`mirrorctl wait ${name} --until idle`,
  );
  const message = `${name} needs its legs on ${host}: without them, it has no redundancy`;
  throw new MirrorError('LEG_NEEDED', message, { mirror: name }, [add]);
}

function isRunning(members: readonly HostedMember[], host: string): boolean {
  return members.some((one) => one.host === host && one.answers);
}

/** Each activation on a machine of the cluster records its host. Throws MIRROR_ACTIVE or RELEASE_TOO_OLD. */
export function refuseServing(
  mirrors: readonly SharedMirror[],
  records: Answer,
  members: readonly HostedMember[],
  host: string,
): void {
  for (const { log, definition } of mirrors) {
    const { name } = definition;
    for (const { node } of log.nodes().filter(({ isAlive }) => isAlive)) {
      const found = find(records, `host/${node}`)?.value;
      if (found === host) {
        const hint = [step('first: ', command`mirrorctl move ${name}`)];
        throw new MirrorError('MIRROR_ACTIVE', `${host} serves ${name}`, { host }, hint);
      }
      if (found === undefined && isRunning(members, host)) throw oldNodeError(name, node);
    }
  }
}

/** A standby reads its ticket after it has taken a mirror, so either it or this function notices the other. */
async function withdrawTicket(
  client: EtcdClient,
  members: readonly HostedMember[],
  host: string,
): Promise<void> {
  const puts = [{ ...ticketKey(host), value: isRunning(members, host) ? LEFT : LOST }];
  const deletes = [key(`replacing/${host}`)];
  const reads = [all('host/')];
  const records = await commitToCluster(client, { puts, deletes, reads });
  refuseServing(await readMirrors(client), records, members, host);
}

/** Plans to remove `leg`, and refuses whatever `leg remove` would ask about. */
async function withRemoval(
  { paths }: Site,
  definition: MirrorDefinition,
  { path, offsetBytes }: LegPlace,
  use: (change: PreparedTableChange) => unknown,
): Promise<void> {
  const { name } = definition;
  const refusal = (reason: string, advice: Advice): MirrorError => {
    const message = `${name} needs its leg on ${hostIn(path)}: ${reason}`;
    return new MirrorError('LEG_NEEDED', message, { mirror: name, path }, advice);
  };
  await StoredMirror.with(definition, async (stored) => {
    const change = { change: 'removeLeg', leg: { path, offsetBytes } } as const;
    const prepared = await prepareTableChange(paths, stored, { change, growLegs: false }).catch(
      expected,
    );
    if (prepared instanceof MirrorError)
      throw prepared.code === 'LEG_NEEDED' ? refusal(prepared.message, prepared.advice) : prepared;
    if (prepared.plan.loss === null) return await use(prepared);
    // The removal of another leg has changed the indexes.
    const index = (await stored.read()).definition.legs.findIndex((leg) => leg.path === path);
    throw refusal(prepared.plan.loss, [
      step(
        'first, where the mirror is enabled: ',
        commandTo.replace(name, String(index), { placeholder: 'HOST' }),
        command`mirrorctl wait ${name} --until in-sync`,
      ),
      step('to do without the leg: ', commandTo.remove(name, String(index))),
    ]);
  });
}

interface ClusterUnits {
  readonly mirrors: readonly string[];
  readonly units: readonly string[];
}

function findUnits(site: Site, machine: Machine): ClusterUnits {
  const mirrors = listClusterMirrors(site);
  const units = [...mirrors.map((name) => `mirrorctl@${name}`), ...legUnitsOf(machine), ETCD_UNIT];
  return { mirrors, units };
}

/** The legs keep their data, and so does etcd. */
function planLeaving(site: Site, machine: Machine): SetupPlan {
  const { files } = site;
  const { cluster } = machine;
  const { mirrors, units } = findUnits(site, machine);
  return {
    steps: [`disable and stop ${units.join(', ')}`, 'delete the keys of this machine'],
    async apply() {
      for (const unit of units) await disableUnit(site, unit);
      const deletes = [returnedKey(cluster.host)];
      await withEtcd(site, cluster, (client) => commitToCluster(client, { deletes }));
      // The command cannot be repeated without the last three.
      const { authorityKey, legKey, identity, authority } = files;
      for (const file of [authorityKey, legKey, files.machine, identity, authority])
        removeFile(file);
      return mirrors.map((name) =>
        step(`to forget ${name} here: `, command`mirrorctl remove ${name} --keep-log`),
      );
    },
  };
}
