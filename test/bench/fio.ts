/** Runs fio as an NBD client, the load of all benchmarks. */
import { setTimeout } from 'node:timers/promises';
import { execa } from 'execa';

export interface Load {
  readonly iops: number;
  /** Completed requests. */
  readonly requests: number;
  /** The larger of those of reads and writes. */
  readonly p99Micros: number;
}

interface Direction {
  readonly iops: number;
  readonly total_ios: number;
  readonly clat_ns: { readonly percentile?: Readonly<Record<string, number>> };
}

/** `args` are arguments of fio, such as `--rw=randwrite --bs=4k`. */
export function runFio(uri: string, args: readonly string[], seconds: number): Promise<Load> {
  return run(uri, [...lasting(seconds), ...args]);
}

/** The time of a load includes a last flush, so that a server gains nothing from only caching writes. */
export const LAST_FLUSH = '--end_fsync=1';

/** Measures a load after a warm-up with the same load. Each ends with a flush. */
export async function runSustained(
  uri: string,
  args: readonly string[],
  warmUpSeconds: number,
  seconds: number,
): Promise<Load> {
  await runFio(uri, [...args, LAST_FLUSH], warmUpSeconds);
  return runFio(uri, [...args, LAST_FLUSH], seconds);
}

/** `requests` is the number per job. */
export function runFioFor(requests: number, uri: string, args: readonly string[]): Promise<Load> {
  return run(uri, [`--number_ios=${requests}`, ...args]);
}

/** The arguments of one fio. */
type Job = readonly string[];

export function jobOnExport(uri: string, args: readonly string[]): Job {
  return ['--name=j', '--ioengine=nbd', `--uri=${uri}`, ...args];
}

const TURN_MS = 60;
/** All programs start side by side, before the first turn. */
const START_MS = 400;

/**
 * Lets the jobs take short turns (SIGSTOP, SIGCONT), because the speed of a virtual machine changes from
 * second to second. Each runs for `seconds` in all, after its warm-up. Returns the IOPS of each.
 */
export async function runInTurns(
  jobs: readonly Job[],
  warmUpSeconds: number,
  seconds: number,
  warmedUp: () => void,
): Promise<number[]> {
  const rampMs = START_MS + Math.round(warmUpSeconds * jobs.length * 1000);
  // The clock of fio goes on while it is stopped.
  const times = [`--ramp_time=${rampMs}ms`, ...lasting(seconds * jobs.length)];
  const fios = jobs.map((words) => startFio([...times, ...words]));
  const results = Promise.allSettled(fios);
  await setTimeout(START_MS);
  const warmUp = setTimeout(rampMs - START_MS).then(warmedUp);
  while (fios.some(({ exitCode, signalCode }) => exitCode === null && signalCode === null)) {
    // In a fixed order, one would always pay for what another has left to the disk.
    for (const next of shuffled(fios)) {
      for (const fio of fios) fio.kill(fio === next ? 'SIGCONT' : 'SIGSTOP');
      await setTimeout(TURN_MS);
    }
  }
  await Promise.all([warmUp, results]);
  return (await Promise.all(fios)).map(({ stdout }) => {
    const { read, write } = parseReport(stdout);
    return (read.total_ios + write.total_ios) / seconds;
  });
}

function shuffled<Item>(items: readonly Item[]): Item[] {
  const left = [...items];
  return items.flatMap(() => left.splice(Math.floor(Math.random() * left.length), 1));
}

const lasting = (seconds: number) => ['--time_based', `--runtime=${Math.round(seconds * 1000)}ms`];

function startFio(words: readonly string[]) {
  const common = [
    '--thread',
    '--randrepeat=0',
    '--norandommap',
    '--group_reporting',
    '--disk_util=0',
  ];
  return execa('fio', ['--output-format=json', ...common, ...words]);
}

function parseReport(stdout: string): { read: Direction; write: Direction } {
  return JSON.parse(stdout.slice(stdout.indexOf('{'))).jobs[0];
}

async function run(uri: string, args: readonly string[]): Promise<Load> {
  const { read, write } = parseReport((await startFio(jobOnExport(uri, args))).stdout);
  const p99 = ({ clat_ns }: Direction) => (clat_ns.percentile?.['99.000000'] ?? 0) / 1000;
  return {
    iops: read.iops + write.iops,
    requests: read.total_ios + write.total_ios,
    p99Micros: Math.max(p99(read), p99(write)),
  };
}

export const RANDOM_WRITES = ['--rw=randwrite', '--bs=4k', '--iodepth=32'] as const;
