/**
 * Reads the members of etcd from the database of this machine's member. While no member answers, only that
 * file knows which machines have joined or left since this one has joined.
 *
 *   the newer of two meta pages ─▶ the page that lists the buckets ─▶ bucket `members`: one JSON text for each
 *
 * Sources: bbolt, page.go and bucket.go; etcd, etcdserver/api/membership/store.go.
 */

import { closeSync, openSync, readSync } from 'node:fs';
import path from 'node:path';
import type { Membership } from '../cluster/setup/machine-files.ts';
import { tryOrNull } from '../core/errors.ts';
import { readJson } from '../core/json-reader.ts';
import { type Peer, peer } from './ask-peers.ts';
import { dataDirectoryOf, type Site } from './this-machine.ts';

const PAGE = { flagsAt: 8, countAt: 10, overflowAt: 12, headerBytes: 16, leafFlag: 2 } as const;
const META = { pageBytesAt: 24, rootAt: 32, transactionAt: 64, bytes: 80 } as const;
const ELEMENT = { distanceAt: 4, keyBytesAt: 8, valueBytesAt: 12, bytes: 16 } as const;
/** A bucket begins with the number of its page. If that is 0, the page follows this header. */
const BUCKET_HEADER_BYTES = 16;
/** Limits what a damaged file can make this module allocate. */
const READ_BYTES_MAX = 1024 * 1024;

/** Null: the database is missing or damaged, or does not list this machine. */
export function readStoredMembers(site: Site, { host }: Membership): readonly Peer[] | null {
  const file = path.join(dataDirectoryOf(site), 'member/snap/db');
  const peers = tryOrNull(() => readBucket(file, 'members').map((json) => readJson(json, peer)));
  return peers?.some((one) => one.host === host) ? peers : null;
}

/** `cluster` with the hosts that this machine has last heard of. */
export function withPresentHosts(site: Site, cluster: Membership): Membership {
  const hosts = readStoredMembers(site, cluster)?.map(({ host }) => host) ?? cluster.hosts;
  return { ...cluster, hosts };
}

/** Returns the values of a bucket that fits into one leaf. */
function readBucket(file: string, name: string): string[] {
  const fd = openSync(file, 'r');
  try {
    const pageBytes = readAt(fd, 0, META.bytes).readUInt32LE(META.pageBytesAt);
    const readPage = (number: bigint): Buffer => {
      const at = Number(number) * pageBytes;
      const overflow = readAt(fd, at, PAGE.headerBytes).readUInt32LE(PAGE.overflowAt);
      return readAt(fd, at, (1 + overflow) * pageBytes);
    };
    const [first, second] = [readPage(0n), readPage(1n)];
    const ageOf = (meta: Buffer): bigint => meta.readBigUInt64LE(META.transactionAt);
    const meta = ageOf(first) > ageOf(second) ? first : second;
    const bucket = entriesOf(readPage(meta.readBigUInt64LE(META.rootAt))).get(name);
    if (bucket === undefined) return [];
    const root = bucket.readBigUInt64LE(0);
    const page = root === 0n ? bucket.subarray(BUCKET_HEADER_BYTES) : readPage(root);
    return [...entriesOf(page).values()].map(String);
  } finally {
    closeSync(fd);
  }
}

function readAt(fd: number, at: number, length: number): Buffer {
  const bytes = Buffer.alloc(Math.min(length, READ_BYTES_MAX));
  return bytes.subarray(0, readSync(fd, bytes, 0, bytes.length, at));
}

/** Empty if the page is no leaf. */
function entriesOf(page: Buffer): Map<string, Buffer> {
  const entries = new Map<string, Buffer>();
  if (page.readUInt16LE(PAGE.flagsAt) !== PAGE.leafFlag) return entries;
  for (let index = 0; index < page.readUInt16LE(PAGE.countAt); index += 1) {
    const at = PAGE.headerBytes + index * ELEMENT.bytes;
    const keyAt = at + page.readUInt32LE(at + ELEMENT.distanceAt);
    const valueAt = keyAt + page.readUInt32LE(at + ELEMENT.keyBytesAt);
    const value = page.subarray(valueAt, valueAt + page.readUInt32LE(at + ELEMENT.valueBytesAt));
    entries.set(page.toString('latin1', keyAt, valueAt), value);
  }
  return entries;
}
