/** On a machine of a cluster, `host2` names the first leg of that machine, and `host2/leg2` its second. */

import { existsSync } from 'node:fs';
import path from 'node:path';
import {
  clusterOf,
  filesOf,
  findMachine,
  isHost,
  legUriOf,
  logUriOf,
  type MachineFiles,
  type Membership,
} from '../cluster/setup/machine-files.ts';
import { command, step } from '../core/advice.ts';
import { attempt, expected } from '../core/errors.ts';
import { CLUSTER_LEASE_SECONDS } from '../core/time-limits.ts';
import type { Mirror } from '../mirror/mirror.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { isNbdUri } from '../schema/nbd-uri.ts';
import type { Site } from './this-machine.ts';

export interface NamedLegs {
  /** With a URI in the place of each host. */
  readonly legs: readonly string[];
  /** The etcd of the cluster; null: no word names a host. */
  readonly log: string | null;
}

export async function resolveHosts(
  { env, cwd }: Pick<Site['caller'], 'env' | 'cwd'>,
  words: readonly string[],
): Promise<NamedLegs> {
  const files = filesOf(env);
  const found = attempt(() => findMachine(files));
  // Other users than root have mirrors of their own, and no part in the cluster.
  if (!found.ok && found.error.code !== 'NOT_PERMITTED') throw found.error;
  if (!found.ok || found.value === null) return { legs: words, log: null };
  const { cluster } = found.value;
  const named = words.map((word) => {
    const [, host = '', leg = '1'] = /^([^/]+)(?:\/leg([1-9]\d?))?$/.exec(word) ?? [];
    return { word, host: host.toLowerCase(), leg: Number(leg) };
  });
  const mayBeNew = named.some(
    ({ word, host }) =>
      isHost(host) && !cluster.hosts.includes(host) && !existsSync(path.resolve(cwd, word)),
  );
  const hosts = [...cluster.hosts, ...(mayBeNew ? await askForHosts(files, cluster) : [])];
  return {
    legs: named.map(({ word, host, leg }) =>
      hosts.includes(host) ? legUriOf(files, cluster, host, leg) : word,
    ),
    log: named.some(({ host }) => hosts.includes(host)) ? logUriOf(cluster) : null,
  };
}

/** True if `leg` is a file or disk of this machine, and `mirror` belongs to its cluster. */
export async function needsServer(
  { env }: Pick<Site['caller'], 'env'>,
  mirror: Mirror,
  leg: string,
): Promise<boolean> {
  if (isNbdUri(leg) || !existsSync(filesOf(env).machine)) return false;
  const { log } = await mirror.definition();
  return log.type === 'etcd' && clusterOf(log.uri, env) !== null;
}

/** For a mirror whose log has just come to its place. */
export async function setClusterLease(mirror: Mirror, { log }: MirrorDefinition): Promise<void> {
  if (log.type !== 'etcd' || clusterOf(log.uri, mirror.caller.env) === null) return;
  const { name } = mirror;
  try {
    await mirror.set({
      pairs: [['lease', String(CLUSTER_LEASE_SECONDS)]],
      dryRun: false,
      confirm: () => {},
    });
  } catch (error) {
    const rest = command`mirrorctl set ${name} ${`lease=${CLUSTER_LEASE_SECONDS}`}`;
    throw expected(error).after(`${name} was created`, step('then set its lease: ', rest));
  }
}

/** The member on this machine also knows those that have joined later. */
async function askForHosts(files: MachineFiles, cluster: Membership): Promise<string[]> {
  const { askAsMember } = await import('./ask-peers.ts');
  const { peers } = await askAsMember(files, cluster, cluster.host);
  return (peers ?? []).map(({ host }) => host);
}
