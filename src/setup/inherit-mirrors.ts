/** Gives a new machine the place of a dead one in each mirror: its legs, and its part as a standby. */

import { hostIn, legNumberIn, legUriOf } from '../cluster/setup/machine-files.ts';
import { type Advice, command, type Step, step } from '../core/advice.ts';
import type { NamedChange } from '../engine/changes/named-change.ts';
import type { Mirror } from '../mirror/mirror.ts';
import { parseNbdUri } from '../schema/nbd-uri.ts';
import { findEnabledService } from '../state-dir/service-unit.ts';
import { readMirrors, type SharedMirror, withEtcd } from './cluster-etcd.ts';
import { importIfNeeded, planEnable } from './enable-mirror.ts';
import type { JoinFile } from './join-file.ts';
import { enableUnit } from './services.ts';
import { readMachine, type Site } from './this-machine.ts';

/** Shows the plan and asks, as `leg replace` does. */
export type ChangeMirror = (mirror: Mirror, change: NamedChange) => Promise<unknown>;

export interface UsedLeg {
  readonly mirror: string;
  readonly number: number;
}

/** The legs that a machine in the place of `host` needs, by their numbers. */
export function findUsedLegs(mirrors: readonly SharedMirror[], host: string): UsedLeg[] {
  const used = mirrors.flatMap(({ definition }) =>
    legsOn(definition, host).flatMap((leg) => {
      const number = legNumberIn(leg);
      return number === null ? [] : { mirror: definition.name, number };
    }),
  );
  return used.sort((one, other) => one.number - other.number);
}

/** A leg that is being replaced needs no further successor. */
function legsOn({ legs }: SharedMirror['definition'], host: string | null): string[] {
  const staying = legs.filter(({ stage }) => stage !== 'leaving');
  return staying.map(({ path }) => path).filter((uri) => hostIn(uri) === host);
}

/** Returns what is left to do. */
export async function inheritMirrors(
  site: Site,
  joining: JoinFile,
  changeMirror: ChangeMirror,
): Promise<Advice> {
  const { cluster, replaces, enabled } = joining;
  const mirrors = await withEtcd(site, cluster, (client) => readMirrors(client));
  const left: Step[] = [];
  for (const { definition } of mirrors) {
    const { name } = definition;
    const uris = definition.legs.map(({ path }) => path);
    if (!uris.some((uri) => [replaces, cluster.host].includes(hostIn(uri)))) {
      // A standby has ended when its member of etcd was replaced.
      if (findEnabledService(site.paths, name) !== null)
        await enableUnit(site, `mirrorctl@${name}`);
      continue;
    }
    const mirror = await importIfNeeded(site, cluster, name);
    for (const leg of legsOn(definition, replaces)) {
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
  const number = legNumberIn(leg) ?? 0;
  if (!legs[number - 1]) {
    const replace = command`mirrorctl leg replace ${mirror.name} ${uris.indexOf(leg)}`;
    const commands =
      hostIn(leg) === cluster.host
        ? [command`${replace} DISK`]
        : [
            command`mirrorctl cluster join --leg DISK`,
            command`${replace} ${`${cluster.host}/leg${legs.length + 1}`}`,
          ];
    return [step(`${mirror.name} still lacks a leg: `, ...commands)];
  }
  const own = parseNbdUri(legUriOf(site.files, cluster, cluster.host, number)).text;
  if (hostIn(leg) === cluster.host) await changeMirror(mirror, { change: 'clearLeg', leg });
  else if (!uris.includes(own)) await changeMirror(mirror, { change: 'replaceLeg', leg, by: own });
  return [];
}
