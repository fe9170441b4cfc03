/** What `cluster add`, `remove` and `replace` share: the members of etcd, their tickets, and new join files. */

import { randomUUID } from 'node:crypto';
import path from 'node:path';
import { prefixOf } from '../cluster/etcd/etcd-access.ts';
import type { EtcdClient } from '../cluster/etcd/etcd-client.ts';
import type { EtcdError } from '../cluster/etcd/etcd-errors.ts';
import {
  type Answer,
  all,
  find,
  findAll,
  NOTHING,
  partOf,
  type Transaction,
} from '../cluster/rules/transaction.ts';
import {
  HOST_COUNT_MIN,
  hostIn,
  type Machine,
  type Membership,
} from '../cluster/setup/machine-files.ts';
import { type Advice, type Attention, command, step } from '../core/advice.ts';
import { attempt, MirrorError } from '../core/errors.ts';
import { HOOK_PREFIX } from '../schema/settings/setting-rules.ts';
import { listMirrors, readDefinition } from '../state-dir/definition-file.ts';
import { findEnabledService } from '../state-dir/service-unit.ts';
import { readStoredSettings } from '../state-dir/settings-file.ts';
import { removeQuietly } from '../state-dir/write-file.ts';
import { CLUSTER_KEYS, formerMachineError, isMember, ticketKey } from '../store/etcd/membership.ts';
import { createIdentity, readAuthority, readCommonKey } from './certificates.ts';
import { examineHosts, type HostedMember, LIMITS } from './cluster-etcd.ts';
import {
  checkNewJoinFile,
  type JoinFile,
  joinFileName,
  readJoinFile,
  writeJoinFiles,
} from './join-file.ts';
import { isThisMachine, type Site } from './this-machine.ts';

/** A machine that is only busy must not be taken for dead. */
const SILENCE_MS = 15_000;

export const SHOW_MACHINES: Advice = [
  step('to see the machines: ', command`mirrorctl cluster status`),
];

/** For the keys of store/etcd/membership.ts. */
export function commitToCluster(
  client: EtcdClient,
  transaction: Partial<Transaction>,
): Promise<Answer> {
  return client.commit({ ...NOTHING, ...transaction }, prefixOf(CLUSTER_KEYS), 0, LIMITS);
}

export interface Members {
  readonly members: readonly HostedMember[];
  /** The keys of store/etcd/membership.ts. */
  readonly records: Answer;
  /** False: this machine was removed or replaced. */
  readonly hasThisMachine: boolean;
}

export async function readMembers(client: EtcdClient, cluster: Membership): Promise<Members> {
  const reads = ['ticket/', 'host/', 'replacing/'].map(all);
  const records = await commitToCluster(client, { reads });
  const members = await examineHosts(client, cluster, SILENCE_MS);
  const ticket = find(records, ticketKey(cluster.host).key)?.value;
  const hosts = members.map(({ host }) => host);
  return { members, records, hasThisMachine: isMember(cluster, ticket, hosts) };
}

/** Throws SETUP_REFUSED on a machine that was removed or replaced. */
export async function readAsMember(client: EtcdClient, cluster: Membership): Promise<Members> {
  const found = await readMembers(client, cluster);
  if (!found.hasThisMachine) throw formerMachineError(cluster);
  return found;
}

/** Throws LOG_NO_QUORUM. `when` ends the message. */
export function requireQuorum(members: readonly HostedMember[], when = ''): void {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const answering = voters.filter(({ answers }) => answers).length;
  if (2 * answering > voters.length) return;
  const message = `only ${answering} of ${voters.length} members of etcd answer${when}`;
  const hint = [
    step('start the others: more than half of all members must run'),
    step('if they are lost: ', command`mirrorctl cluster status`),
  ];
  throw new MirrorError('LOG_NO_QUORUM', message, { answering }, hint);
}

export async function changeMembers(
  client: EtcdClient,
  call: 'MemberAdd' | 'MemberRemove',
  request: object,
): Promise<void> {
  try {
    await client.call(call, request, LIMITS);
  } catch (cause) {
    if (cause instanceof MirrorError) throw cause;
    const { details } = cause as EtcdError;
    // An attempt whose answer was lost has done it.
    if (/already exist|not found/.test(details)) return;
    throw new MirrorError(
      'SETUP_FAILED',
      `etcd refuses the change: ${details}`,
      {},
      'try again',
      cause,
    );
  }
}

/** Refuses a mistyped name, and a directory in which the file of `host` cannot be written. */
export async function checkNewHost(
  { caller: { cwd } }: Site,
  { id }: Membership,
  host: string,
): Promise<void> {
  await isThisMachine(host);
  // The file of `cluster init` is often still there.
  const earlier = attempt(() => readJoinFile(path.join(cwd, joinFileName(host))));
  if (!earlier.ok || earlier.value.cluster.id !== id) checkNewJoinFile(cwd, host);
}

/** `others`: the members beside `host`. */
export async function createJoinFile(
  site: Site,
  machine: Machine,
  others: readonly HostedMember[],
  host: string,
): Promise<JoinFile> {
  const authority = readAuthority(site);
  const hosts = [...others.map((one) => one.host), host];
  return {
    purpose: 'add',
    cluster: { ...machine.cluster, ticket: randomUUID(), host, hosts },
    authority,
    identity: await createIdentity(site, authority, host),
    legKey: readCommonKey(site.files.legKey),
    replaces: null,
    legNumbers: [],
    enabled: listEnabled(site, machine),
  };
}

export function replaceJoinFile({ caller: { cwd } }: Site, joining: JoinFile): void {
  removeQuietly(path.join(cwd, joinFileName(joining.cluster.host)));
  writeJoinFiles(cwd, [joining]);
}

function listEnabled({ paths }: Site, { mounts }: Machine): JoinFile['enabled'] {
  const names = listMirrors(paths).filter((name) => findEnabledService(paths, name) !== null);
  return names.map((name) => ({
    name,
    mount: new Map(Object.entries(mounts)).get(name) ?? null,
    alerts: Object.fromEntries(
      readStoredSettings(paths, readDefinition(paths, name)).filter(
        ([key]) => key === 'mail' || key.startsWith(HOOK_PREFIX),
      ),
    ),
  }));
}

/**
 * For `cluster status`: changes of the machines that are not complete, and former machines that have returned.
 * `legHosts`: the machines on which the mirrors have legs.
 */
export async function findMemberProblems(
  client: EtcdClient,
  cluster: Membership,
  legHosts: readonly string[],
): Promise<Attention[]> {
  const own = ticketKey(cluster.host);
  const reads = [all('replacing/'), all('returned/'), own];
  const records = await commitToCluster(client, { reads });
  const members = await client.listMembers(LIMITS);
  const hosts = members.flatMap(({ peerURLs }) => peerURLs.map(hostIn));
  const problems: Attention[] = [];
  if (!isMember(cluster, find(records, own.key)?.value, hosts)) {
    const { message, advice } = formerMachineError(cluster);
    return [{ status: message, action: advice }];
  }
  for (const entry of findAll(records, 'replacing/')) {
    problems.push({
      status: `the replacement of ${partOf(entry)} was interrupted`,
      action: [step('', command`mirrorctl cluster replace ${partOf(entry)} ${entry.value}`)],
    });
  }
  for (const { peerURLs } of members.filter(({ isLearner }) => isLearner)) {
    const host = hostIn(peerURLs[0] ?? '');
    problems.push({
      status: `${host} was added, but has not joined`,
      action: [
        step('there: ', command`mirrorctl cluster join ${joinFileName(host)}`),
        step('to do without it: ', command`mirrorctl cluster remove ${host}`),
      ],
    });
  }
  if (problems.length === 0 && members.length < HOST_COUNT_MIN) {
    // Only a replacement takes over the legs of a machine that etcd has given up.
    const lost = legHosts.find((host) => !hosts.includes(host));
    const next = lost
      ? command`mirrorctl cluster replace ${lost}`
      : command`mirrorctl cluster add HOST`;
    const count = members.length === 1 ? 'one member' : `${members.length} members`;
    problems.push({ status: `etcd has only ${count}`, action: [step('', next)] });
  }
  for (const entry of findAll(records, 'returned/')) {
    const host = partOf(entry);
    problems.push({
      status: `the former ${host} has returned with valid keys, and was refused at ${entry.value}`,
      action: [
        step('on that old machine, and on no other: ', command`mirrorctl cluster remove ${host}`),
        step('if others control it: ', command`mirrorctl cluster renew --all-keys`),
      ],
    });
  }
  return problems;
}
