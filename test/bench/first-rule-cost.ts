/**
 * The cost of the first region rule (docs/idea.md): scattered writes during recovery, with this
 * build and with a temporary copy that does not mark regions that are out of sync. Both mirrors are
 * measured in turn, and each recovers only in its turn.
 */
import { cpSync, readFileSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { askDaemon, requireAnswer } from '../../src/daemon/control/client.ts';
import type { MirrorStatus } from '../../src/schema/status/mirror-status.ts';
import { runFio, runFioFor } from './fio.ts';
import { inScratch, MIB, MIRRORCTL, makeLeg, median, runBuild, table } from './scratch.ts';
import type { Servers } from './served-mirror.ts';
import { withServers } from './served-mirror.ts';

/** So many regions that most writes find theirs without a mark, as on a large mirror. */
const REGION_SIZE = '4k';
/** Keeps most regions out of sync until the last round. */
const RECOVERY_RATE = '2MiB/s';
const KINDS = [
  { kind: 'disk log', isInEtcd: false, writers: 1 },
  { kind: 'etcd', isInEtcd: true, writers: 1 },
  { kind: 'etcd, two writers', isInEtcd: true, writers: 2 },
];
const COUNTED_WRITES = 200;
const DEPTHS = [1, 32];
const MARK = /(?<=beginWrite\(region\) \?\? regionHash\.recordMark\(region, )log\.mark\(region\)/;
/** Both builds must recover in the same order, which the one with kept extents has by this condition. */
const PRIORITY = 'kept.isWanted ?';

interface Contender {
  readonly name: string;
  readonly program: string;
  readonly state: string;
  readonly log: string;
}

/** The machines that write one mirror. */
type Mirror = readonly Contender[];

interface Turns {
  readonly rounds: number;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly legMib: number;
  /** Selects from `KINDS`. */
  readonly only: RegExp;
}

export function benchFirstRule(turns: Turns, parent: string, logParent: string): Promise<string> {
  return inScratch(logParent, async (logs) => {
    const programs = { with: MIRRORCTL, without: buildWithoutRule(path.join(logs, 'build')) };
    const rows: string[][] = [];
    for (const { kind, isInEtcd, writers } of KINDS.filter((one) => turns.only.test(one.kind))) {
      await withServers(parent, async (servers) => {
        const etcd = isInEtcd ? await servers.startEtcd(1, path.join(logs, String(writers))) : null;
        const mirrors = Object.entries(programs).map(([name, program]) => {
          const log = etcd ?? path.join(logs, `${name}.log`);
          const machines = [name, `${name}-second`].slice(0, writers);
          return machines.map((machine) => ({
            name,
            program,
            log,
            state: servers.stateOf(machine),
          }));
        });
        for (const mirror of mirrors) await create(servers, mirror, turns.legMib);
        rows.push(...(await whileActive(mirrors, () => measureRows(kind, mirrors, turns))));
      });
    }
    const head = [
      '',
      'IOPS with',
      'without',
      '× without',
      `log writes for ${COUNTED_WRITES} with`,
      'without',
    ];
    const title = 'Random 4k writes during recovery, with and without the first region rule';
    return `### ${title} (medians)\n\n${table(head, rows)}`;
  });
}

/** Returns the command of the copy. */
function buildWithoutRule(home: string): string {
  const root = path.resolve(MIRRORCTL, '../..');
  for (const name of ['bin', 'dist', 'package.json']) {
    cpSync(path.join(root, name), path.join(home, name), { recursive: true });
  }
  symlinkSync(path.join(root, 'node_modules'), path.join(home, 'node_modules'));
  const worker = path.join(home, 'dist/cli/chunks/engine-worker.js');
  const code = readFileSync(worker, 'utf8');
  if (!MARK.test(code) || !code.includes(PRIORITY))
    throw new Error('write-path.ts marks in another way: adapt MARK');
  const unmarked = code.replace(MARK, 'this.#state.syncMap.isInSync(region) ? $& : 0');
  writeFileSync(worker, unmarked.replace(PRIORITY, 'true ?'));
  return path.join(home, 'bin/mirrorctl');
}

const isShared = ({ log }: Contender): boolean => log.startsWith('etcd:');
const run = ({ program, state }: Contender, ...words: string[]): string =>
  runBuild(program, state, ...words);
const ask = ({ state, name }: Contender, what: 'status' | 'pauseRecovery' | 'resumeRecovery') =>
  askDaemon(path.join(state, 'run', `${name}.control`), { ask: what }, 30_000);

async function whileActive<Value>(
  mirrors: readonly Mirror[],
  use: () => Promise<Value>,
): Promise<Value> {
  const active: Contender[] = [];
  try {
    for (const mirror of mirrors.flat()) {
      const { name, program } = mirror;
      // Kept extents would bring the marks back.
      if (program !== MIRRORCTL) run(mirror, 'set', name, 'keep-marked=0');
      const mode = isShared(mirror) ? ['--shared'] : [];
      run(mirror, 'activate', name, '--detach', '--yes', '--throttle', RECOVERY_RATE, ...mode);
      active.push(mirror);
      await ask(mirror, 'pauseRecovery');
    }
    return await use();
  } finally {
    for (const mirror of active) run(mirror, 'deactivate', mirror.name, '--yes');
  }
}

/** The second leg is empty. A shared log needs served legs. */
async function create(
  servers: Servers,
  [mirror, ...others]: Mirror,
  legMib: number,
): Promise<void> {
  const { name, log } = mirror;
  const legs = await Promise.all(
    [legMib, 0].map(async (dataMib, at) => {
      const file = path.join(servers.directory, `${name}${at}.img`);
      makeLeg(file, dataMib, 1);
      truncateSync(file, legMib * MIB);
      if (!isShared(mirror)) return file;
      return (await servers.serve(name, `${name}${at}`, ['leg', 'serve', file, '--log', log])).uri;
    }),
  );
  run(
    mirror,
    'create',
    name,
    ...legs,
    '--log',
    log,
    '--region-size',
    REGION_SIZE,
    '--yes',
    '--plain',
  );
  for (const other of others) run(other, 'import', name, log, '--plain');
}

async function measureRows(
  kind: string,
  mirrors: readonly Mirror[],
  turns: Turns,
): Promise<string[][]> {
  const rows: string[][] = [];
  for (const depth of DEPTHS) {
    const rates = await compare(mirrors, depth, turns);
    const counts = await Promise.all(mirrors.map(([first]) => count(first, depth)));
    rows.push([`${kind}, QD${depth}`, ...rates, ...counts]);
  }
  return rows;
}

const uriOf = ({ name, state }: Contender): string =>
  `nbd+unix:///${name}?socket=${path.join(state, 'run', `${name}.nbd`)}`;
const writesAt = (depth: number): string[] => ['--rw=randwrite', '--bs=4k', `--iodepth=${depth}`];

async function compare(
  mirrors: readonly Mirror[],
  depth: number,
  { rounds, seconds, warmUpSeconds }: Turns,
): Promise<string[]> {
  const rates: [number[], number[]] = [[], []];
  for (let round = 0; round < rounds; round += 1) {
    for (const mirror of round % 2 === 0 ? mirrors : mirrors.toReversed()) {
      await Promise.all(mirror.map((machine) => ask(machine, 'resumeRecovery')));
      const loads = await Promise.all(
        mirror.map((machine) =>
          runFio(uriOf(machine), [...writesAt(depth), `--ramp_time=${warmUpSeconds}`], seconds),
        ),
      );
      rates[mirrors.indexOf(mirror)]?.push(loads.reduce((sum, { iops }) => sum + iops, 0));
      if (!(await statusOf(mirror[0])).recovery.active)
        throw new Error('recovery has ended early: take fewer rounds');
      await Promise.all(mirror.map((machine) => ask(machine, 'pauseRecovery')));
    }
  }
  const ratio = median(rates[0].map((iops, round) => iops / (rates[1][round] ?? 0)));
  return [...rates.map((all) => median(all).toFixed(0)), ratio.toFixed(2)];
}

/** While recovery is paused, because its claims are transactions, too. */
async function count(mirror: Contender, depth: number): Promise<string> {
  const before = await countLogWrites(mirror);
  await runFioFor(COUNTED_WRITES, uriOf(mirror), writesAt(depth));
  return String((await countLogWrites(mirror)) - before);
}

async function statusOf(mirror: Contender): Promise<MirrorStatus> {
  return requireAnswer(mirror.name, await ask(mirror, 'status'), 'status').status;
}

/** The flushed writes of a disk log, or the transactions of the nodes, which their keys `seq` count. */
async function countLogWrites(mirror: Contender): Promise<number> {
  if (!isShared(mirror)) return (await statusOf(mirror)).io.logFlushes ?? 0;
  const body = JSON.stringify({ key: btoa('\0'), range_end: btoa('\0'), keys_only: true });
  const url = `${mirror.log.replace('etcd:', 'http:')}/v3/kv/range`;
  const answer = await (await fetch(url, { method: 'POST', body })).text();
  const entries: { key: string; version: string }[] = JSON.parse(answer).kvs;
  const sessions = entries.filter(({ key }) => atob(key).includes(`/${mirror.name}/seq/`));
  if (sessions.length === 0) throw new Error(`${mirror.name} has no session in etcd`);
  return sessions.reduce((sum, { version }) => sum + Number(version), 0);
}
