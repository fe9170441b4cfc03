/**
 * Gives a cluster a new authority, new certificates and a new key of its legs. No machine ever accepts both
 * old and new keys, so the mirrors wait until more than half of the machines have the new ones.
 *
 *   cluster renew --all-keys: a file for each machine      cluster join FILE: keys ─▶ leg servers ─▶ etcd
 *
 * Trusting both authorities for a time would take three rounds of restarts, and a state that a person could
 * forget to end.
 */

import { randomUUID } from 'node:crypto';
import { all } from '../cluster/rules/transaction.ts';
import { hostIn } from '../cluster/setup/machine-files.ts';
import { type Advice, command, step } from '../core/advice.ts';
import { MirrorError } from '../core/errors.ts';
import { quoted } from '../core/printable.ts';
import { removeQuietly } from '../state-dir/write-file.ts';
import { commitToCluster, readAsMember } from './change-members.ts';
import { type HostedMember, readMirrors, withEtcd } from './cluster-etcd.ts';
import { createKeys } from './init-cluster.ts';
import { checkNewJoinFile, type JoinFile, joinFileName, writeJoinFiles } from './join-file.ts';
import { adviseOnUnit, ETCD_UNIT, legUnitsOf } from './services.ts';
import { installKeys } from './start-member.ts';
import { readMachine, runForSetup, type SetupPlan, type Site } from './this-machine.ts';

export async function planNewKeys(site: Site): Promise<SetupPlan> {
  const { cwd } = site.caller;
  const { cluster } = readMachine(site);
  const { members } = await withEtcd(site, cluster, (client) => readAsMember(client, cluster));
  const mirrors = await withEtcd(site, cluster, (client) => readMirrors(client));
  const replaced = mirrors
    .flatMap(({ definition }) => definition.legs.map(({ path }) => hostIn(path)))
    .find((host) => members.every((one) => one.host !== host));
  const hosts = members.filter(({ hasStarted }) => hasStarted).map(({ host }) => host);
  for (const host of hosts) checkNewJoinFile(cwd, host);
  const places = hosts.map((host) => ({ ...cluster, ticket: randomUUID(), host, hosts }));
  const contents = await createKeys(site, places, 'keys');
  return {
    steps: [`write new keys to ${hosts.map(joinFileName).join(', ')}`],
    async apply() {
      const deletes = [all('returned/')];
      await withEtcd(site, cluster, (client) => commitToCluster(client, { deletes }));
      writeJoinFiles(cwd, contents);
      return [
        step('move each file to its machine, and keep it secret'),
        step('begin with a standby, and let the machine that serves follow at once'),
        ...members.flatMap((one) => adviseToInstall(one, replaced)),
      ];
    },
  };
}

/** `replaced`: a former machine whose legs a new one has still to take over. */
function adviseToInstall(member: HostedMember, replaced: string | undefined): Advice {
  const { host, hasStarted, answers, isLearner } = member;
  if (!hasStarted) {
    const sentence = `afterwards, for a new file of ${quoted(host)}, which has not joined: `;
    const words = isLearner ? command`add ${host}` : command`replace ${replaced ?? []} ${host}`;
    return [step(sentence, command`mirrorctl cluster ${words}`)];
  }
  const where = `on ${quoted(host)}${answers ? '' : ', unless it is lost'}: `;
  return [step(where, command`mirrorctl cluster join ${joinFileName(host)}`)];
}

/** The daemons read the keys for each connection, so they keep running. */
export function planKeyChange(site: Site, file: string, joining: JoinFile): SetupPlan {
  const machine = readMachine(site);
  const { id, host } = joining.cluster;
  if (id !== machine.cluster.id || host !== machine.cluster.host) {
    const owner = id === machine.cluster.id ? host : 'another cluster';
    const message = `the file has the new keys of ${owner}`;
    throw new MirrorError('SETUP_REFUSED', message, { host }, 'give the file of this machine');
  }
  // The servers of the legs first, because they still need etcd when they end.
  const units = [...legUnitsOf(machine), ETCD_UNIT];
  return {
    steps: [`install the new keys of ${host}`, `restart ${units.join(', ')}`],
    async apply() {
      await installKeys(site, joining);
      for (const unit of units)
        await runForSetup(site, 'systemctl', ['try-restart', unit], adviseOnUnit(unit));
      removeQuietly(file);
      return [step('when all machines have their keys: ', command`mirrorctl cluster status`)];
    },
  };
}
