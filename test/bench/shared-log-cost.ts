/**
 * The cost of a log in etcd for writes to regions that are already marked: mirrors with two served
 * legs each, which differ only in their log, are measured in turn.
 */
import type { ChildProcess } from 'node:child_process';
import { spawn } from 'node:child_process';
import path from 'node:path';
import { freePorts } from '../cluster/free-ports.ts';
import { RANDOM_WRITES, runFio } from './fio.ts';
import {
  inScratch,
  MIRRORCTL,
  makeLeg,
  median,
  mirrorctl,
  startServer,
  stopServer,
  table,
} from './scratch.ts';

const LEG_MIB = 128;
const CELLS = {
  'randwrite 4k QD32': RANDOM_WRITES,
  'randwrite 4k QD1': ['--rw=randwrite', '--bs=4k', '--iodepth=1'],
  '1M sequential write QD4': ['--rw=write', '--bs=1m', '--iodepth=4'],
};
/** The regions are marked in this time, which is not measured. */
const MARKING = '--ramp_time=1';

export function benchSharedLog(rounds: number, seconds: number, parent: string): Promise<string> {
  return inScratch(parent, async (directory) => {
    const servers: ChildProcess[] = [];
    try {
      const etcd = await startEtcd(directory, servers);
      const uris = [
        await startMirror(directory, null, servers),
        await startMirror(directory, etcd, servers),
      ];
      const rows: string[][] = [];
      for (const [name, args] of Object.entries(CELLS)) {
        rows.push([name, ...(await compare(uris, [...args, MARKING], rounds, seconds))]);
      }
      const head = ['', 'disk log', 'etcd, shared', '× disk log'];
      return `### Writes to marked regions, two served legs, IOPS (medians)\n\n${table(head, rows)}`;
    } finally {
      for (const server of servers.reverse()) await stopServer(server);
    }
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

async function startEtcd(directory: string, servers: ChildProcess[]): Promise<string> {
  const [client, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const words = [
    ...['--data-dir', path.join(directory, 'etcd'), '--listen-peer-urls', `http://${peer}`],
    ...['--listen-client-urls', `http://${client}`, '--advertise-client-urls', `http://${client}`],
  ];
  servers.push(spawn('etcd', words, { stdio: 'ignore' }));
  return `etcd://${client}`;
}

/** Returns its URI. `etcd` null: with a disk log. */
async function startMirror(
  directory: string,
  etcd: string | null,
  servers: ChildProcess[],
): Promise<string> {
  const name = etcd === null ? 'disk' : 'shared';
  const state = path.join(directory, name);
  const log = etcd === null ? [] : ['--log', etcd];
  const serve = async (exportName: string, words: readonly string[]) => {
    const socket = path.join(directory, `${exportName}.nbd`);
    const where = ['--state-dir', state, '--listen', `unix:${socket}`];
    servers.push(await startServer([MIRRORCTL, ...words, ...where], socket));
    return `nbd+unix:///${exportName}?socket=${socket}`;
  };
  const legs: string[] = [];
  for (const leg of [`${name}0`, `${name}1`]) {
    const file = path.join(directory, `${leg}.img`);
    makeLeg(file, LEG_MIB, 1);
    legs.push(await serve(leg, ['leg', 'serve', file, ...log]));
  }
  mirrorctl(state, 'create', name, ...legs, ...log, '--nosync', '--yes');
  return await serve(name, ['activate', name, ...(etcd === null ? [] : ['--shared'])]);
}
