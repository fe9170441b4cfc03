/** Tells the other machines of a cluster that this one shuts down in order, so that they send no alert. */

import { StoredMirror } from '../store/etcd/stored-mirror.ts';
import { tellReboot } from '../store/etcd/tell-others.ts';
import { readMirrors, withEtcd } from './cluster-etcd.ts';
import { readMachine, type Site } from './this-machine.ts';

/** Returns the names of the mirrors. */
export async function announceReboot(site: Site): Promise<string[]> {
  const { cluster } = readMachine(site);
  const mirrors = await withEtcd(site, cluster, (client) => readMirrors(client));
  for (const { definition } of mirrors) {
    await StoredMirror.with(definition, (stored) => tellReboot(stored, cluster.host));
  }
  return mirrors.map(({ definition }) => definition.name);
}
