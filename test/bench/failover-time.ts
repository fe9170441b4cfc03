/**
 * The time from `kill -9` of the active daemon to the first write that a standby acknowledges, with
 * the default lease and with a short one.
 */
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { runFioFor } from './fio.ts';
import { makeLeg, median, mirrorctl, table } from './scratch.ts';
import type { Servers } from './served-mirror.ts';
import { withServers } from './served-mirror.ts';

const CASES = [
  { lease: 10, killsLeg: false },
  { lease: 3, killsLeg: false },
  { lease: 2, killsLeg: false },
  { lease: 2, killsLeg: true },
] as const;
const WRITE = ['--rw=write', '--bs=4k'];

export function benchFailover(rounds: number, parent: string): Promise<string> {
  return withServers(parent, async (servers) => {
    const log = await servers.startEtcd(3);
    const results = CASES.map((): number[] => []);
    for (let round = 0; round < rounds; round += 1) {
      // The cases mostly wait, so they run together, and are killed one after the other.
      const takeOvers: (() => Promise<number>)[] = [];
      for (const [index, one] of CASES.entries()) {
        takeOvers.push(await prepare(servers, log, `m${round}-${index}`, one));
      }
      await Promise.all(
        takeOvers.map(async (takeOver, index) => {
          await setTimeout(index * 1_500);
          results[index]?.push(await takeOver());
        }),
      );
      await servers.stopMirrors('SIGKILL');
    }
    const reference = median(results[0] ?? []);
    const rows = CASES.map(({ lease, killsLeg }, index) => {
      const seconds = results[index] ?? [];
      const figures = [median(seconds), Math.max(...seconds), median(seconds) / reference];
      const name = `--lease ${lease}${killsLeg ? ', with the server of the primary' : ''}`;
      return [name, ...figures.map((figure) => figure.toFixed(2))];
    });
    const head = ['', 'median', 'longest', '× default'];
    return `### From kill -9 to the first write of a standby, seconds\n\n${table(head, rows)}`;
  });
}

/** Starts a daemon and its standby. The result kills the daemon, and returns the seconds. */
async function prepare(
  servers: Servers,
  log: string,
  name: string,
  { lease, killsLeg }: (typeof CASES)[number],
): Promise<() => Promise<number>> {
  const [primary] = await servers.createMirror(name, log, (file) => makeLeg(file, 8, 1));
  mirrorctl(servers.stateOf(`${name}-b`), 'import', name, log);
  const activate = ['activate', name, '--lease', String(lease)];
  const { server } = await servers.serve(name, name, activate);
  const standby = servers.serve(`${name}-b`, name, [...activate, '--standby']);
  return async () => {
    // Lets the standby start, and varies the time since the last renewal of the lease.
    await setTimeout(1_000 + Math.random() * 250 * lease);
    const killedAt = performance.now();
    server.kill('SIGKILL');
    if (killsLeg) primary?.kill('SIGKILL');
    await once(server, 'exit');
    await runFioFor(1, (await standby).uri, WRITE);
    return (performance.now() - killedAt) / 1000;
  };
}
