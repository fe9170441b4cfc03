/** An active mirror with random data, whose legs the tests damage. */
import { randomBytes } from 'node:crypto';
import { closeSync, openSync, statSync, writeSync } from 'node:fs';
import path from 'node:path';
import { onTestFinished } from 'vitest';
import { scratchDirectory } from '../scratch-directory.ts';
import { KIB, MIB, ScratchMirror } from './scratch-mirror.ts';

export const BLOCK = 4 * KIB;
export const SIZE = 4 * MIB;
export const IO_ERROR = 'the server replied with error 5';

/** Descriptors by inode. */
const openFiles = new Map<number, number>();

/** A mirror takes a leg for mounted if a writer closes it while another test uses a loop device. */
function keepOpen(file: string): number {
  const { ino } = statSync(file);
  const known = openFiles.get(ino);
  if (known !== undefined) return known;
  const fd = openSync(file, 'r+');
  openFiles.set(ino, fd);
  onTestFinished(() => {
    openFiles.delete(ino);
    closeSync(fd);
  });
  return fd;
}

/** Writes random bytes, or `bytes`, into a file. */
export function damage(file: string, at: number, bytes: number | Uint8Array = 16): void {
  const data = typeof bytes === 'number' ? randomBytes(bytes) : bytes;
  writeSync(keepOpen(file), data, 0, data.length, at);
}

/** Reads use the primary, which is leg 0. `flags`: of `create`; a size there replaces `SIZE`. */
export async function summedMirror(legCount: number, flags = ['--checksums']) {
  const directory = scratchDirectory();
  const legs = Array.from({ length: legCount }, (_, leg) => path.join(directory, `${leg}.img`));
  const mirror = new ScratchMirror(directory, legs);
  const size = flags.includes('--size') ? [] : ['--size', String(SIZE)];
  await mirror.do('create', 'm', ...legs, ...size, '--read-policy', 'primary', ...flags);
  const client = await mirror.serve();
  const data = randomBytes(SIZE);
  await client.write(0, data);
  await client.flush();
  const errors = async () => (await mirror.status()).legs.map((leg) => leg.checksumErrors);
  return { mirror, client, data, legs, errors, sumsFile: path.join(mirror.stateDir, 'm.sums') };
}
