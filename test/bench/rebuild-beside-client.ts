/** A whole rebuild with the default settings, beside a client that writes all over the mirror. */
import { rmSync } from 'node:fs';
import path from 'node:path';
import { requireAnswer } from '../../src/daemon/control/client.ts';
import { withRange } from './contenders.ts';
import { RANDOM_WRITES, runFio } from './fio.ts';
import { ask } from './recovery-pace.ts';
import {
  dropCaches,
  inScratch,
  listBuilds,
  makeLeg,
  runBuild,
  startServer,
  stopServer,
  table,
} from './scratch.ts';

/** The client reconnects after this time, and the rebuild is looked at. */
const TURN_SECONDS = 5;

interface Round {
  readonly mibPerSecond: number;
  readonly writesBeside: number;
  readonly writesInSync: number;
}

/** `against`: the command of another build, which gets a row of its own. */
export function benchRebuild(
  rounds: number,
  sizeMib: number,
  parent: string,
  against?: string,
): Promise<string> {
  return inScratch(parent, async (directory) => {
    makeLeg(path.join(directory, 'a.img'), sizeMib, 0);
    const builds = listBuilds(against).map((build) => ({ ...build, results: [] as Round[] }));
    for (let round = 0; round < rounds; round += 1) {
      for (const { program, results } of round % 2 === 0 ? builds : builds.toReversed())
        results.push(await measureRound(program, directory, sizeMib));
    }
    const rows = builds.map(({ suffix, results }) => {
      const cell = (digits: number, of: (one: Round) => number) =>
        withRange(results.map(of), digits);
      return [
        `default settings${suffix}`,
        cell(0, (one) => one.mibPerSecond),
        cell(0, (one) => one.writesBeside),
        cell(2, (one) => one.writesBeside / one.writesInSync),
      ];
    });
    const head = ['mirror', 'rebuild, MiB/s', 'writes a second beside it', '× in sync'];
    return `### A rebuild of ${sizeMib} MiB beside 4 KiB writes at QD32\n\n${table(head, rows)}`;
  });
}

async function measureRound(program: string, directory: string, sizeMib: number): Promise<Round> {
  const [a, b, state] = ['a.img', 'b.img', 'state'].map((name) => path.join(directory, name));
  const socket = path.join(state, 'run', 'm.nbd');
  const write = async () =>
    (await runFio(`nbd+unix:///m?socket=${socket}`, RANDOM_WRITES, TURN_SECONDS)).iops;
  const isRebuilding = async () =>
    requireAnswer('m', await ask(state, 'status'), 'status').status.recovery.active;
  runBuild(program, state, 'create', 'm', a, b, '--size', `${sizeMib}M`, '--yes');
  dropCaches(a);
  const server = await startServer([program, 'activate', 'm', '--state-dir', state], socket);
  try {
    const [began, rates] = [performance.now(), [await write()]];
    while (await isRebuilding()) rates.push(await write());
    const mibPerSecond = sizeMib / ((performance.now() - began) / 1000);
    await write();
    const writesInSync = mean([await write(), await write()]);
    return { mibPerSecond, writesBeside: mean(rates), writesInSync };
  } finally {
    await stopServer(server);
    runBuild(program, state, 'remove', 'm', '--yes');
    rmSync(b);
  }
}

const mean = (values: readonly number[]): number =>
  values.reduce((sum, value) => sum + value, 0) / values.length;
