/**
 * Replaces the member of a dead machine by a new one, and writes the file with which its machine joins.
 * The dead one is removed first, so that the quorum never grows. After a failure, the same command continues.
 */

import { randomUUID } from 'node:crypto';
import path from 'node:path';
import type { EtcdClient } from '../cluster/etcd/etcd-client.ts';
import type { EtcdError } from '../cluster/etcd/etcd-errors.ts';
import { type Machine, type Membership, peerUrlOf } from '../cluster/setup/machine-files.ts';
import { command, step } from '../core/advice.ts';
import { attempt, MirrorError } from '../core/errors.ts';
import { HOOK_PREFIX } from '../schema/settings/setting-rules.ts';
import { listMirrors, readDefinition } from '../state-dir/definition-file.ts';
import { findEnabledService } from '../state-dir/service-unit.ts';
import { readStoredSettings } from '../state-dir/settings-file.ts';
import { removeQuietly } from '../state-dir/write-file.ts';
import { createIdentity, readAuthority, readCommonKey } from './certificates.ts';
import { examineHosts, type HostedMember, LIMITS, withEtcd } from './cluster-etcd.ts';
import {
  adviseToJoin,
  checkNewJoinFile,
  type JoinFile,
  joinFileName,
  parseHost,
  readJoinFile,
  writeJoinFiles,
} from './join-file.ts';
import { isThisMachine, readMachine, type SetupPlan, type Site } from './this-machine.ts';

/** A machine that is only busy must not be taken for dead. */
const SILENCE_MS = 15_000;

export async function planReplacement(
  site: Site,
  oldWord: string,
  newWord: string,
): Promise<SetupPlan> {
  const old = parseHost(oldWord);
  const host = parseHost(newWord);
  const machine = readMachine(site);
  const { cluster } = machine;
  // It refuses a mistyped name.
  await isThisMachine(host);
  if (!isEarlierJoinFile(site.caller.cwd, cluster, host)) checkNewJoinFile(site.caller.cwd, host);
  const members = await withEtcd(site, cluster, (client) =>
    examineHosts(client, cluster, SILENCE_MS),
  );
  const leaving = findLeaving(cluster, members, old, host);
  const hosts = [...members.filter((one) => one !== leaving).map((one) => one.host), host];
  const authority = readAuthority(site);
  const joining: JoinFile = {
    cluster: { ...cluster, ticket: randomUUID(), host, hosts },
    authority,
    identity: await createIdentity(site, authority, host),
    legKey: readCommonKey(site.files.legKey),
    replaces: old,
    enabled: listEnabled(site, machine),
  };
  return {
    steps: [
      `replace the member of etcd on ${old} by a new one on ${host}`,
      `write ${joinFileName(host)}`,
    ],
    loss: `the member of etcd on ${old} can never return, and its data becomes useless`,
    async apply() {
      await withEtcd(site, cluster, async (client) => {
        if (leaving !== null) await changeMembers(client, 'MemberRemove', { ID: leaving.id });
        await changeMembers(client, 'MemberAdd', { peerURLs: [peerUrlOf(cluster, host)] });
      });
      removeQuietly(path.join(site.caller.cwd, joinFileName(host)));
      writeJoinFiles(site.caller.cwd, [joining]);
      return [step('move the file to its machine, and keep it secret'), ...adviseToJoin([host])];
    },
  };
}

/** The file of `cluster init` is often still there. */
function isEarlierJoinFile(cwd: string, { id }: Membership, host: string): boolean {
  const found = attempt(() => readJoinFile(path.join(cwd, joinFileName(host))));
  return found.ok && found.value.cluster.id === id;
}

/** Null: an interrupted replacement has removed it. Throws SETUP_REFUSED or LOG_NO_QUORUM. */
function findLeaving(
  cluster: Membership,
  members: readonly HostedMember[],
  old: string,
  host: string,
): HostedMember | null {
  const taken = members.find((one) => one.host === host);
  const leaving = members.find((one) => one.host === old) ?? (taken?.name === '' ? taken : null);
  const show = [step('to see the machines: ', command`mirrorctl cluster status`)];
  if (leaving === null && members.length >= cluster.hosts.length) {
    throw new MirrorError('SETUP_REFUSED', `${old} is not in the cluster`, { host: old }, show);
  }
  if (taken !== undefined && taken !== leaving) {
    throw new MirrorError('SETUP_REFUSED', `${host} is already in the cluster`, { host }, show);
  }
  if (leaving?.answers) {
    throw new MirrorError(
      'SETUP_REFUSED',
      `${old} still answers`,
      { host: old },
      'shut it down first',
    );
  }
  const answering = members.filter(({ answers }) => answers).length;
  if (2 * answering > members.length) return leaving;
  const message = `only ${answering} of ${members.length} members of etcd answer`;
  const hint = 'start the others: more than half of all members must run';
  throw new MirrorError('LOG_NO_QUORUM', message, { answering }, hint);
}

async function changeMembers(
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
