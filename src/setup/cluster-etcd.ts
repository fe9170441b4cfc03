/** Uses the etcd of a cluster from `cluster init`, and finds the mirrors in it. */

import { findEtcdAccess } from '../cluster/etcd/etcd-access.ts';
import { type CallLimits, EtcdClient } from '../cluster/etcd/etcd-client.ts';
import { type EtcdMember, examineMembers } from '../cluster/etcd/etcd-members.ts';
import { hostIn, logUriOf, type Membership } from '../cluster/setup/machine-files.ts';
import { expected } from '../core/errors.ts';
import { isMirrorName } from '../state-dir/paths.ts';
import { StoredMirror } from '../store/etcd/stored-mirror.ts';
import type { Site } from './this-machine.ts';

export const LIMITS: CallLimits = { timeoutMs: 10_000 };

export async function withEtcd<Value>(
  site: Site,
  cluster: Membership,
  use: (client: EtcdClient) => Promise<Value>,
): Promise<Value> {
  const client = new EtcdClient(findEtcdAccess(logUriOf(cluster), site.caller.env));
  return await use(client).finally(() => client.close());
}

export type SharedMirror = Awaited<ReturnType<StoredMirror['read']>>;

/** Also those that this machine has not imported. */
export async function readMirrors(
  client: EtcdClient,
  cluster: Membership,
): Promise<SharedMirror[]> {
  const log = { type: 'etcd', uri: logUriOf(cluster) } as const;
  const mirrors: SharedMirror[] = [];
  for (const name of await listNames(client)) {
    try {
      mirrors.push(await StoredMirror.with({ name, log }, (stored) => stored.read()));
    } catch (error) {
      // A mirror that was converted leaves a key behind.
      if (expected(error).code !== 'MIRROR_UNKNOWN') throw error;
    }
  }
  return mirrors;
}

/** Reads one key of each mirror, and skips its others: `0` is the character after `/`. */
async function listNames(client: EtcdClient): Promise<string[]> {
  const rangeEnd = Buffer.from('/mirrorctl0');
  const names: string[] = [];
  for (let key = Buffer.from('/mirrorctl/'); ; ) {
    const [found] = (await client.call('Range', { key, rangeEnd, limit: 1 }, LIMITS)).kvs;
    if (found === undefined) return names.filter(isMirrorName);
    const [, , name = ''] = Buffer.from(found.key).toString('latin1').split('/');
    names.push(name);
    key = Buffer.from(`/mirrorctl/${name}0`, 'latin1');
  }
}

export type HostedMember = EtcdMember & { readonly host: string; readonly hasStarted: boolean };

/** A member that has never started has only the address for its peers. */
export async function examineHosts(
  client: EtcdClient,
  { port }: Membership,
  limitMs?: number,
): Promise<HostedMember[]> {
  return (await examineMembers(client, limitMs))
    .map((member) => ({
      ...member,
      host: hostIn(`https://${member.address}`),
      hasStarted: member.address.endsWith(`:${port}`),
    }))
    .sort((one, other) => one.host.localeCompare(other.host));
}
