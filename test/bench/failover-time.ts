/**
 * The time from `kill -9` of the active daemon to the first write that a standby acknowledges, with
 * the default lease and with the shortest one.
 */
import type { ChildProcess } from 'node:child_process';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { NbdClient } from '../../src/nbd/client/nbd-client.ts';
import { makeLeg, median, mirrorctl, table } from './scratch.ts';
import type { Servers } from './served-mirror.ts';
import { withServers } from './served-mirror.ts';

export function benchFailover(rounds: number, parent: string): Promise<string> {
  return withServers(parent, async (servers) => {
    const log = await servers.startEtcd(3);
    const [usual, short] = [new Pair(servers, 10), new Pair(servers, 2)];
    for (const pair of [usual, short]) await pair.start(log);
    // Both mostly wait, so they run at the same time.
    const [usualTimes, [shortTimes, withLeg]] = await Promise.all([
      usual.failOverOften(rounds),
      short.failOverOften(rounds).then(async (times) => [times, [await short.failOver(true)]]),
    ]);
    const row = (name: string, seconds: readonly number[] = []): string[] => {
      const figures = [median(seconds), Math.max(...seconds), median(seconds) / median(usualTimes)];
      return [name, ...figures.map((figure) => figure.toFixed(2))];
    };
    const rows = [
      row('default', usualTimes),
      row('--lease 2', shortTimes),
      row('--lease 2, the server of the primary dies, too (once)', withLeg),
    ];
    const head = ['', 'median', 'longest', '× default'];
    return `### From kill -9 to the first write of a standby, seconds\n\n${table(head, rows)}`;
  });
}

/** Two machines that take over from each other. */
class Pair {
  readonly #servers: Servers;
  readonly #lease: number;
  readonly #name: string;
  /** The active one first. */
  #machines: readonly [string, string];
  #daemon: ChildProcess | undefined;
  #primary: ChildProcess | undefined;

  constructor(servers: Servers, lease: number) {
    this.#servers = servers;
    this.#lease = lease;
    this.#name = `m${lease}`;
    this.#machines = [this.#name, `${this.#name}-other`];
  }

  async start(log: string): Promise<void> {
    const [servers, name, [active, other]] = [this.#servers, this.#name, this.#machines];
    [this.#primary] = await servers.createMirror(name, log, (file) => makeLeg(file, 8, 1));
    mirrorctl(servers.stateOf(other), 'import', name, log);
    this.#daemon = (await this.#activate(active)).server;
  }

  async failOverOften(rounds: number): Promise<number[]> {
    const seconds: number[] = [];
    while (seconds.length < rounds) seconds.push(await this.failOver(false));
    return seconds;
  }

  /** Returns the seconds. */
  async failOver(killsPrimary: boolean): Promise<number> {
    const [active, other] = this.#machines;
    const standby = this.#activate(other);
    const waiting = path.join(this.#servers.stateOf(other), 'run', `${this.#name}.waiting`);
    while (!existsSync(waiting)) await Promise.race([standby, setTimeout(50)]);
    // Without the primary, the other leg is needed: it is complete after the next sweep.
    if (killsPrimary) await setTimeout(5_000);
    // Varies the time since the last renewal of the lease.
    await setTimeout(Math.random() * 250 * this.#lease);
    const killedAt = performance.now();
    this.#daemon?.kill('SIGKILL');
    if (killsPrimary) this.#primary?.kill('SIGKILL');
    const { server, socket } = await standby;
    const client = await NbdClient.connect({ path: socket }, this.#name);
    await client.write(0, Buffer.alloc(4096));
    const seconds = (performance.now() - killedAt) / 1000;
    client.close();
    this.#daemon = server;
    this.#machines = [other, active];
    return seconds;
  }

  async #activate(machine: string): ReturnType<Servers['serve']> {
    const words = ['activate', this.#name, '--standby', '--lease', String(this.#lease)];
    return await this.#servers.serve(machine, this.#name, words);
  }
}
