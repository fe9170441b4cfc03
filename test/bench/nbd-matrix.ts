/**
 * IOPS and CPU of mirrorctl against its peers over NBD, in one alternating run.
 *
 *   round 1   cell 1: A B C D   cell 2: A B C D   …     each cell back to back on every server,
 *   round 2   cell 1: B C D A   cell 2: B C D A   …     the order rotated every round
 *
 * Ratios are medians of the ratios of each round, so that changes in the machine's speed cancel
 * out. All servers run throughout and share the two legs. With legs in memory only the servers are
 * measured.
 *
 * qemu's quorum and the plain C mirror have no log and do not order writes, so they do less work.
 */
import path from 'node:path';
import { switchChecksums } from './checksum-peers.ts';
import { RANDOM_WRITES, runFio } from './fio.ts';
import type { LegServer, Peer } from './peers.ts';
import { OURS, serveLeg, serveOwnLeg, startBuilds, startPeers, writeKeys } from './peers.ts';
import { cpuSeconds, inScratch, makeLeg, median, stopServer, table } from './scratch.ts';

export interface Cell {
  readonly name: string;
  readonly args: readonly string[];
  readonly warmUpSeconds?: number;
}

const RANDOM_READS = ['--rw=randread', '--bs=4k', '--iodepth=32'];

export const ONE_CONNECTION: readonly Cell[] = [
  { name: 'randwrite 4k QD32', args: RANDOM_WRITES },
  { name: 'randread 4k QD32', args: RANDOM_READS },
  { name: 'randwrite 4k QD1', args: ['--rw=randwrite', '--bs=4k', '--iodepth=1'] },
  { name: 'randread 4k QD1', args: ['--rw=randread', '--bs=4k', '--iodepth=1'] },
  {
    name: '64k mixed QD16',
    args: ['--rw=randrw', '--rwmixread=70', '--bs=64k', '--iodepth=16'],
    // The engine's processor allocates the pages of the socket, and the client's processor frees
    // them into a list of its own. Until that list is full, the engine gets pages that were unused
    // for long, which are slow to clear in a virtual machine.
    warmUpSeconds: 4,
  },
  { name: '1M sequential read QD4', args: ['--rw=read', '--bs=1m', '--iodepth=4'] },
  { name: '1M sequential write QD4', args: ['--rw=write', '--bs=1m', '--iodepth=4'] },
  { name: '4k write + flush QD1', args: ['--rw=randwrite', '--bs=4k', '--iodepth=1', '--fsync=1'] },
];

const IN_MEMORY: readonly Cell[] = [
  ...ONE_CONNECTION,
  ...[8, 32].flatMap((depth) =>
    ['randwrite', 'randread'].map((rw) => ({
      name: `${rw} 4k 4×QD${depth}`,
      args: [`--rw=${rw}`, '--bs=4k', `--iodepth=${depth}`, '--numjobs=4'],
    })),
  ),
];

/** Sections of the benchmark. */
export const MATRICES = {
  matrix: { title: 'legs in memory', direct: false, cells: IN_MEMORY },
  remote: {
    title: 'legs in memory, one of them behind leg serve (mirrorctl) or qemu-nbd (quorum)',
    remote: 'own',
    direct: false,
    cells: ONE_CONNECTION,
  },
  foreign: {
    title: 'legs in memory, one of them behind qemu-nbd',
    remote: 'foreign',
    direct: false,
    cells: ONE_CONNECTION,
  },
  buffered: {
    title: 'legs on a disk, buffered',
    direct: false,
    cells: [{ name: 'randwrite 4k QD32', args: RANDOM_WRITES }],
  },
  direct: {
    title: 'legs on a disk, O_DIRECT',
    direct: true,
    cells: [
      { name: 'randwrite 4k QD32', args: RANDOM_WRITES },
      { name: 'randread 4k QD32', args: RANDOM_READS },
    ],
  },
  checksums: {
    title: 'checksums, legs in memory',
    direct: false,
    checksums: true,
    cells: ONE_CONNECTION,
  },
  directChecksums: {
    title: 'checksums, legs on a disk, O_DIRECT',
    direct: true,
    checksums: true,
    cells: ONE_CONNECTION,
  },
} as const;

const WARM_UP_SECONDS = 0.7;
const BEST_QUORUM = 'best quorum';

interface Measured {
  readonly iops: number;
  readonly cpuMsPerThousand: number;
}

type Runs = ReadonlyMap<string, readonly Measured[]>;

export interface MatrixOptions {
  readonly rounds: number;
  readonly seconds: number;
  readonly legMib: number;
  /** Directory of the legs. */
  readonly parent: string;
  /** The command of another build, which is then the only peer. */
  readonly against?: string;
  /** For short cells: mirrorctl first gets requests for so long, while V8 compiles it. */
  readonly compileSeconds?: number;
}

export interface Matrix {
  readonly title: string;
  readonly direct: boolean;
  readonly cells: readonly Cell[];
  /** The servers of the second leg; none: it is local. */
  readonly remote?: 'own' | 'own with TLS' | 'foreign';
  /** mirrorctl has them, and is also compared with itself without them. */
  readonly checksums?: boolean;
}

export async function benchMatrix(
  { title, direct, cells, remote, checksums = false }: Matrix,
  options: MatrixOptions,
): Promise<string> {
  return inScratch(options.parent, async (directory) => {
    makeLeg(path.join(directory, 'a.img'), options.legMib, 1);
    makeLeg(path.join(directory, 'b.img'), options.legMib, 1);
    const legServers: LegServer[] = [];
    let peers: Peer[] = [];
    try {
      const keys = remote === 'own with TLS' ? writeKeys(directory) : null;
      if (remote !== undefined)
        legServers.push(await serveLeg(path.join(directory, 'b.img'), keys));
      if (remote !== undefined && remote !== 'foreign') {
        makeLeg(path.join(directory, 'c.img'), options.legMib, 1);
        legServers.push(await serveOwnLeg(path.join(directory, 'c.img'), keys));
      }
      peers = await startRivals(directory, direct, legServers, options);
      await letCompile(peers, options.compileSeconds);
      const rivals = checksums ? switchChecksums(peers, directory, options.legMib) : peers;
      const runs = await runRounds(cells, rivals, options);
      return report(
        title,
        cells.map(({ name }) => name),
        rivals.map(({ name }) => name),
        runs,
      );
    } finally {
      for (const { server } of [...peers, ...legServers]) await stopServer(server);
    }
  });
}

function startRivals(
  directory: string,
  direct: boolean,
  legServers: readonly LegServer[],
  { against, legMib }: MatrixOptions,
): Promise<Peer[]> {
  if (against === undefined) return startPeers(directory, direct, legServers);
  return startBuilds(directory, legMib, against);
}

async function letCompile([ours]: readonly Peer[], seconds: number | undefined): Promise<void> {
  if (ours === undefined || seconds === undefined) return;
  await runFio(ours.uri, ['--rw=randwrite', '--bs=4k', '--iodepth=2'], seconds);
}

/** One value per round, by `CELL/PEER`. */
async function runRounds(
  cells: readonly Cell[],
  peers: readonly Peer[],
  { rounds, seconds }: MatrixOptions,
): Promise<Runs> {
  const runs = new Map<string, Measured[]>();
  for (let round = 0; round < rounds; round += 1) {
    const first = round % peers.length;
    const order = [...peers.slice(first), ...peers.slice(0, first)];
    for (const [cell, peer] of cells.flatMap((cell) =>
      order.map((peer) => [cell, peer] as const),
    )) {
      const key = `${cell.name}/${peer.name}`;
      process.stderr.write(`\r${`round ${round + 1}: ${key}`.padEnd(70)}`);
      runs.set(key, [...(runs.get(key) ?? []), await runCell(cell, peer, seconds)]);
    }
  }
  process.stderr.write(`\r${' '.repeat(70)}\r`);
  return runs;
}

/** Measures after a warm-up, which marks regions and fills caches. */
async function runCell(cell: Cell, peer: Peer, seconds: number): Promise<Measured> {
  const { uri, server } = peer;
  await peer.prepare?.();
  const { args, warmUpSeconds = WARM_UP_SECONDS } = cell;
  if (warmUpSeconds > 0) await runFio(uri, args, warmUpSeconds);
  const pid = server.pid ?? 0;
  const before = cpuSeconds(pid);
  const { iops, requests } = await runFio(uri, args, seconds);
  return { iops, cpuMsPerThousand: ((cpuSeconds(pid) - before) * 1e6) / requests };
}

function report(title: string, cells: readonly string[], names: readonly string[], runs: Runs) {
  const others = names.filter((name) => name !== OURS);
  const rivals = [...others, ...(others.some(isQuorum) ? [BEST_QUORUM] : [])];
  const iops = cells.map((cell) => [
    cell,
    ...names.map((peer) => Math.round(median(iopsOf(runs, cell, peer))).toString()),
    ...rivals.map((rival) => ratio(runs, cell, names, rival)),
  ]);
  const cpu = cells.map((cell) => [
    cell,
    ...names.map((peer) =>
      median((runs.get(`${cell}/${peer}`) ?? []).map((run) => run.cpuMsPerThousand)).toFixed(1),
    ),
  ]);
  return [
    `### IOPS (medians), and mirrorctl as a multiple of each peer (lowest–highest round): ${title}`,
    table(['cell', ...names, ...rivals.map((name) => `× ${name}`)], iops),
    `### CPU of the server, ms per 1000 operations (medians): ${title}`,
    table(['cell', ...names], cpu),
  ].join('\n\n');
}

const isQuorum = (name: string) => name.startsWith('quorum');

function iopsOf(runs: Runs, cell: string, peer: string): number[] {
  return (runs.get(`${cell}/${peer}`) ?? []).map((run) => run.iops);
}

/** Median and range of the rounds' ratios; the best quorum is the faster one in that round. */
function ratio(runs: Runs, cell: string, names: readonly string[], rival: string): string {
  const rivals = rival === BEST_QUORUM ? names.filter(isQuorum) : [rival];
  const theirs = rivals.map((peer) => iopsOf(runs, cell, peer));
  const ratios = iopsOf(runs, cell, OURS).map(
    (ours, round) => ours / Math.max(...theirs.map((each) => each[round] ?? 0)),
  );
  const range = [Math.min(...ratios), Math.max(...ratios)].map((each) => each.toFixed(2));
  return `${median(ratios).toFixed(2)} (${range.join('–')})`;
}
