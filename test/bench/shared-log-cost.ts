/**
 * The cost of a log in etcd for writes to regions that are already marked: mirrors with two served
 * legs each, which differ only in their log, are measured in turn.
 */
import path from 'node:path';
import { RANDOM_WRITES, runFio } from './fio.ts';
import { makeLeg, median, table } from './scratch.ts';
import { withServers } from './served-mirror.ts';

const LEG_MIB = 128;
const CELLS = {
  'randwrite 4k QD32': RANDOM_WRITES,
  'randwrite 4k QD1': ['--rw=randwrite', '--bs=4k', '--iodepth=1'],
  '1M sequential write QD4': ['--rw=write', '--bs=1m', '--iodepth=4'],
};
/** The regions are marked in this time, which is not measured. */
const MARKING = '--ramp_time=1';

export function benchSharedLog(rounds: number, seconds: number, parent: string): Promise<string> {
  return withServers(parent, async (servers) => {
    const filled = (file: string): void => makeLeg(file, LEG_MIB, 1);
    await servers.createMirror('disk', path.join(servers.directory, 'log'), filled);
    await servers.createMirror('shared', await servers.startEtcd(1), filled);
    const uris = [
      (await servers.serve('disk', 'disk', ['activate', 'disk'])).uri,
      (await servers.serve('shared', 'shared', ['activate', 'shared', '--shared'])).uri,
    ];
    const rows: string[][] = [];
    for (const [name, args] of Object.entries(CELLS)) {
      rows.push([name, ...(await compare(uris, [...args, MARKING], rounds, seconds))]);
    }
    const head = ['', 'disk log', 'etcd, shared', '× disk log'];
    return `### Writes to marked regions, two served legs, IOPS (medians)\n\n${table(head, rows)}`;
  });
}

async function compare(
  uris: readonly string[],
  args: readonly string[],
  rounds: number,
  seconds: number,
) {
  const [disk, shared]: [number[], number[]] = [[], []];
  for (let round = 0; round < rounds; round += 1) {
    for (const uri of round % 2 === 0 ? uris : uris.toReversed()) {
      (uri === uris[0] ? disk : shared).push((await runFio(uri, args, seconds)).iops);
    }
  }
  const ratio = median(shared.map((iops, round) => iops / (disk[round] ?? 0)));
  return [median(disk).toFixed(0), median(shared).toFixed(0), ratio.toFixed(2)];
}
