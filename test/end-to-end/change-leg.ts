/**
 * Changes the file of a leg that is in use, as a failing disk would. The file stays open until the
 * process of the test ends: a mirror takes a leg for mounted if a writer closes it while a loop device
 * of another test writes (src/legs/other-users.ts).
 */
import { fsyncSync, ftruncateSync, openSync, statSync, writeSync } from 'node:fs';

/** By device and inode, which no other file gets while the descriptor is open. */
const descriptors = new Map<string, number>();

function keepOpen(file: string): number {
  const { dev, ino } = statSync(file);
  const fd = descriptors.get(`${dev}:${ino}`) ?? openSync(file, 'r+');
  descriptors.set(`${dev}:${ino}`, fd);
  return fd;
}

export function overwrite(file: string, at: number, data: Uint8Array | string): void {
  const bytes = Buffer.from(data);
  writeSync(keepOpen(file), bytes, 0, bytes.length, at);
}

export function setSize(file: string, bytes: number): void {
  ftruncateSync(keepOpen(file), bytes);
}

export function flush(file: string): void {
  fsyncSync(keepOpen(file));
}
