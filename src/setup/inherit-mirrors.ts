/** Gives a new machine the place of a dead one in each mirror: its legs, and its part as a standby. */

import { hostIn, legUriOf } from '../cluster/setup/machine-files.ts';
import { type Advice, command, type Step, step } from '../core/advice.ts';
import type { NamedChange } from '../engine/changes/named-change.ts';
import type { Mirror } from '../mirror/mirror.ts';
import { parseNbdUri } from '../schema/nbd-uri.ts';
import { readMirrors, withEtcd } from './cluster-etcd.ts';
import { importIfNeeded, planEnable } from './enable-mirror.ts';
import type { JoinFile } from './join-file.ts';
import { readMachine, type Site } from './this-machine.ts';

/** Shows the plan and asks, as `leg replace` does. */
export type ChangeMirror = (mirror: Mirror, change: NamedChange) => Promise<unknown>;

/** Returns what is left to do. */
export async function inheritMirrors(
  site: Site,
  joining: JoinFile,
  changeMirror: ChangeMirror,
): Promise<Advice> {
  const { cluster, replaces, enabled } = joining;
  const mirrors = await withEtcd(site, cluster, (client) => readMirrors(client, cluster));
  const left: Step[] = [];
  for (const { definition } of mirrors) {
    const { name } = definition;
    const uris = definition.legs.map(({ path }) => path);
    if (!uris.some((uri) => [replaces, cluster.host].includes(hostIn(uri)))) continue;
    const mirror = await importIfNeeded(site, cluster, name);
    for (const leg of uris.filter((uri) => hostIn(uri) === replaces)) {
      left.push(...(await inheritLeg(site, mirror, uris, leg, changeMirror)));
    }
    const service = enabled.find((one) => one.name === name);
    if (service === undefined) {
      left.push(step('to let this machine take over: ', command`mirrorctl cluster enable ${name}`));
    } else {
      await (await planEnable(site, name, service.mount, Object.entries(service.alerts))).apply();
    }
  }
  return [...left, step('', command`mirrorctl cluster status`)];
}

/** Leg N of this machine replaces leg N of the dead one. `uris`: all legs of the mirror. */
async function inheritLeg(
  site: Site,
  mirror: Mirror,
  uris: readonly string[],
  leg: string,
  changeMirror: ChangeMirror,
): Promise<Advice> {
  const { cluster, legs } = readMachine(site);
  const number = Number(/^leg(\d+)$/.exec(parseNbdUri(leg).exportName)?.[1] ?? Infinity);
  if (number > legs.length) {
    const serve = command`mirrorctl cluster join --leg DISK`;
    const replace = command`mirrorctl leg replace ${mirror.name} ${uris.indexOf(leg)} NEW`;
    return [step(`${mirror.name} still lacks a leg: `, serve, replace)];
  }
  const own = parseNbdUri(legUriOf(site.files, cluster, cluster.host, number)).text;
  if (hostIn(leg) === cluster.host) await changeMirror(mirror, { change: 'clearLeg', leg });
  else if (!uris.includes(own)) await changeMirror(mirror, { change: 'replaceLeg', leg, by: own });
  return [];
}
