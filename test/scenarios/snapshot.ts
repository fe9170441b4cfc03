/** Records everything that a mirror stores, to show that a dry run changes none of it. */
import { closeSync, openSync, readdirSync, readFileSync, readSync, statSync } from 'node:fs';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import type { EtcdClient } from '../../src/cluster/etcd/etcd-client.ts';
import { all, NOTHING } from '../../src/cluster/rules/transaction.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';

/** By the name of a file or key. */
export type Snapshot = Readonly<Record<string, string>>;

/** Sockets and locks, which do not outlast a restart. */
const RUNTIME = /(^|\/)(run\/|\.check-of-)/;

const SERVED_LEG = /^server\/legs\/\w+\.json$/;

/** A leg server keeps recording the revision of etcd. */
const withoutSeen = (text: string) => JSON.stringify({ ...JSON.parse(text), seen: null });

/** One for all files: new buffers would cost more time than the commands do. */
const piece = Buffer.alloc(256 * 1024);

function sumOf(file: string): number {
  const fd = openSync(file, 'r');
  let sum = 0;
  for (let count = readSync(fd, piece); count > 0; count = readSync(fd, piece)) {
    sum = crc32(piece.subarray(0, count), sum);
  }
  closeSync(fd);
  return sum;
}

/** The time of the last change also shows a new label, and a write of the same bytes. */
export function snapshotFiles(directory: string): Snapshot {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  const entries = names
    .filter((name) => !RUNTIME.test(name))
    .flatMap((name) => {
      const file = path.join(directory, name);
      try {
        const stat = statSync(file, { bigint: true });
        if (!stat.isFile()) return [];
        if (SERVED_LEG.test(name)) return [[name, withoutSeen(readFileSync(file, 'utf8'))]];
        return [
          [name, `${stat.size} ${sumOf(file)}`],
          [`${name} changed`, String(stat.ctimeNs)],
        ];
      } catch (error) {
        // A daemon has renamed its temporary file.
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
        throw error;
      }
    });
  return Object.fromEntries(entries);
}

/** The revision also shows a write of the same value. Leg servers write `seen/` all the time. */
export async function snapshotKeys(client: EtcdClient): Promise<Snapshot> {
  const limits = { timeoutMs: WAIT_LIMIT.timeout };
  const everything = { ...NOTHING, reads: [all('')] };
  const { entries } = await client.commit(everything, '/mirrorctl/', 0, limits);
  const keys = entries.filter(({ key }) => !key.includes('/seen/'));
  return Object.fromEntries(keys.map(({ key, modRevision }) => [`etcd ${key}`, `${modRevision}`]));
}

export function differences(before: Snapshot, after: Snapshot): string[] {
  return Object.keys({ ...before, ...after }).filter((name) => before[name] !== after[name]);
}
