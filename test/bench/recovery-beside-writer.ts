/**
 * Recovery after a crash against a rebuild, both beside a client that writes all over the mirror and
 * never pauses. The legs are on a disk, and not cached.
 */

import { rmSync, truncateSync } from 'node:fs';
import path from 'node:path';
import { withRange } from './contenders.ts';
import { RANDOM_WRITES, runFio } from './fio.ts';
import { ask, CLIENT_MS, recover } from './recovery-pace.ts';
import {
  dropCaches,
  inScratch,
  listBuilds,
  makeLegs,
  runBuild,
  startServer,
  stopServer,
  table,
} from './scratch.ts';
import { withServers } from './served-mirror.ts';

interface Variant {
  readonly name: string;
  readonly legCount: number;
  /** For `create`. */
  readonly flags: readonly string[];
  readonly measure: (subject: Subject, flags: readonly string[]) => Promise<Round>;
}

const VARIANTS: readonly Variant[] = [
  { name: 'default settings', legCount: 2, flags: [], measure: measureRound },
  { name: 'no checksums', legCount: 2, flags: ['--no-checksums'], measure: measureRound },
  { name: 'three legs', legCount: 3, flags: [], measure: measureRound },
  { name: 'regions of 8 MiB', legCount: 2, flags: ['--region-size', '8M'], measure: measureRound },
  {
    name: 'log in etcd',
    legCount: 2,
    flags: ['--sync', '--source', '0'],
    measure: measureSharedRound,
  },
];
const LEG_MIB = 2048;
/** Long enough to mark all regions. */
const SECONDS_BEFORE_CRASH = 2;

interface Subject {
  readonly program: string;
  readonly state: string;
  readonly legs: readonly string[];
}

interface Rates {
  readonly recoveryMibPerSecond: number;
  readonly writesPerSecond: number;
}

interface Round {
  readonly rebuild: Rates;
  readonly crash: Rates;
}

/** `only` selects variants; `against` is the command of another build, which gets rows of its own. */
export function benchRecoveryBesideWriter(
  rounds: number,
  parent: string,
  only: RegExp,
  against?: string,
): Promise<string> {
  const builds = listBuilds(against);
  return inScratch(parent, async (directory) => {
    const files = ['a.img', 'b.img', 'c.img'].map((name) => path.join(directory, name));
    makeLegs(files, LEG_MIB, 0);
    const state = path.join(directory, 'state');
    const rows: string[][] = [];
    for (const { name, legCount, flags, measure } of VARIANTS.filter(({ name }) =>
      only.test(name),
    )) {
      for (const { program, suffix } of builds) {
        const subject = { program, state, legs: files.slice(0, legCount) };
        const results: Round[] = [];
        while (results.length < rounds) results.push(await measure(subject, flags));
        rows.push([name + suffix, ...formatCells(results)]);
      }
    }
    const head = [
      'mirror',
      'rebuild, MiB/s',
      'after a crash, MiB/s',
      '× rebuild',
      'writes a second beside the rebuild',
      'after the crash',
    ];
    const title = 'Recovery beside 4 KiB writes at QD32: median (lowest–highest round)';
    return `### ${title}\n\n${table(head, rows)}`;
  });
}

function formatCells(results: readonly Round[]): string[] {
  const cell = (digits: number, of: (round: Round) => number) => withRange(results.map(of), digits);
  return [
    cell(0, ({ rebuild }) => rebuild.recoveryMibPerSecond),
    cell(0, ({ crash }) => crash.recoveryMibPerSecond),
    cell(2, ({ rebuild, crash }) => crash.recoveryMibPerSecond / rebuild.recoveryMibPerSecond),
    cell(0, ({ rebuild }) => rebuild.writesPerSecond),
    cell(0, ({ crash }) => crash.writesPerSecond),
  ];
}

/** The legs are behind `leg serve`, and three members of etcd have the log. */
function measureSharedRound(subject: Subject, flags: readonly string[]): Promise<Round> {
  // The rebuild would pass over what the target has already.
  truncateSync(subject.legs[1], 0);
  truncateSync(subject.legs[1], LEG_MIB * 2 ** 20);
  return withServers(path.dirname(subject.state), async (servers) => {
    const log = ['--log', await servers.startEtcd(3)];
    const served = await Promise.all(
      subject.legs.map((file) =>
        servers.serve('legs', path.parse(file).name, ['leg', 'serve', file, ...log]),
      ),
    );
    const uris = served.map(({ uri }) => uri);
    return measureRound(subject, [...flags, ...log], uris);
  });
}

/** `places`: how `create` reaches the legs. */
async function measureRound(
  subject: Subject,
  flags: readonly string[],
  places = subject.legs,
): Promise<Round> {
  const { program, state } = subject;
  runBuild(program, state, 'create', 'm', ...places, '--yes', '--plain', ...flags);
  const rebuild = await whileActive(subject, 'SIGKILL', async () => {
    const rates = await recoverBesideWriter(state);
    runBuild(program, state, 'wait', 'm', '--until', 'in-sync');
    await runFio(uriOf(state), RANDOM_WRITES, SECONDS_BEFORE_CRASH);
    return rates;
  });
  const crash = await whileActive(subject, 'SIGTERM', () => recoverBesideWriter(state));
  runBuild(program, state, 'remove', 'm', '--yes');
  return { rebuild, crash };
}

const uriOf = (state: string): string => `nbd+unix:///m?socket=${path.join(state, 'run', 'm.nbd')}`;

/** Activates the mirror with recovery paused, and ends the daemon with `signal` after `use`. */
async function whileActive(
  { program, state, legs }: Subject,
  signal: NodeJS.Signals,
  use: () => Promise<Rates>,
): Promise<Rates> {
  const control = path.join(state, 'run', 'm.control');
  // A daemon that was killed has left it.
  rmSync(control, { force: true });
  dropCaches(...legs);
  const server = await startServer([program, 'activate', 'm', '--state-dir', state], control);
  try {
    await ask(state, 'pauseRecovery');
    return await use();
  } finally {
    await stopServer(server, signal);
  }
}

async function recoverBesideWriter(state: string): Promise<Rates> {
  const [client, recoveryMibPerSecond] = await Promise.all([
    runFio(uriOf(state), RANDOM_WRITES, CLIENT_MS / 1000),
    recover(state),
  ]);
  return { recoveryMibPerSecond, writesPerSecond: client.iops };
}
