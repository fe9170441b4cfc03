/**
 * Reads from the device instead of the page cache. Neither of two means suffices, so both are used:
 *
 *   drop the cached folios    Linux keeps those that are dirty or in use
 *   read with O_DIRECT        some file systems refuse it; others accept it and use the cache, such as
 *                             ext4 with data=journal or encryption, and btrfs for compressed data
 *
 * Each read but `readDirect` opens the device again, read-only, so the descriptor of the backend keeps
 * its mode and its lock (file-locks.ts). Linux first writes the dirty pages of the range, so the result
 * includes all writes that have ended. An unreadable sector fails only the direct reads that include it;
 * through the page cache it fails its whole folio.
 *
 * Checks, verifications and the salvage of sectors all read this way. They get no read-ahead, and
 * caches below the leg stay, such as that of ZFS or of a loop device's file.
 *
 * Source: Linux blkdev_read_iter in block/fops.c, __iomap_dio_rw in fs/iomap/direct-io.c,
 * ext4_dio_read_iter in fs/ext4/file.c, btrfs_dio_iomap_begin in fs/btrfs/direct-io.c.
 */
import fs from 'node:fs';
import os from 'node:os';
import { type Done, END_OF_DEVICE } from '../backend.ts';
import { pathOfDescriptor } from '../identity/device-identity.ts';
import type { OpenDevice } from '../open/open-device.ts';
import { fadviseAsync, pageAlignedBuffer, systemPageBytes } from '../syscalls/file-calls.ts';
import { ioError, ioErrorOfErrno } from '../syscalls/io-error.ts';

/** With the result of the kernel: a descriptor, a count, or the negative errno. */
type Ended = (result: number) => void;

/** A copy worker blocks in these calls, and the engine's thread makes them in libuv's pool. */
export interface ReadCalls {
  drop(fd: number, position: number, length: number, ended: Ended): void;
  open(path: string, flags: number, ended: Ended): void;
  read(fd: number, into: Uint8Array, position: number, ended: Ended): void;
  close(fd: number, ended: () => void): void;
}

export const POOL_CALLS: ReadCalls = {
  drop: (fd, position, length, ended) => fadviseAsync(fd, 'dontNeed', position, length, ended),
  open: (path, flags, ended) => fs.open(path, flags, (cause, fd) => ended(cause?.errno ?? fd)),
  read: (fd, into, position, ended) =>
    fs.read(fd, into, 0, into.length, position, (cause, count) => ended(cause?.errno ?? count)),
  close: (fd, ended) => fs.close(fd, ended),
};

type ReadDevice = Pick<OpenDevice, 'fd' | 'path' | 'blockBytes'>;

/** EACCES: on SMB the lock of the backend keeps other descriptors from reading; see flock(2). */
const REFUSALS = [-os.constants.errno.EINVAL, -os.constants.errno.EACCES];
const PART_BYTES = 1024 * 1024;
const IDLE_BUFFERS_MAX = 4;
const idleBuffers: Buffer[] = [];

/**
 * `into` may be any memory, and `device` may use direct I/O itself. `aligned`: whole pages that begin
 * with `into`, for a `position` at the start of a block. They are read in one call, and without a copy.
 */
export function readUncached(
  calls: ReadCalls,
  device: ReadDevice,
  into: Uint8Array,
  position: number,
  done: Done,
  aligned?: Buffer,
): void {
  const { start, end } = wholeBlocks(largestFolioBytes(), position, into.length);
  const flags = fs.constants.O_RDONLY | fs.constants.O_DIRECT;
  calls.drop(device.fd, start, end - start, () =>
    calls.open(pathOfDescriptor(device.fd), flags, (direct) => {
      const buffer = aligned ?? idleBuffers.pop() ?? pageAlignedBuffer(PART_BYTES);
      const fd = direct < 0 ? device.fd : direct;
      const reader = { calls, device, buffer, fd, blockBytes: device.blockBytes };
      readParts(reader, into, position, (error) => {
        if (!aligned && idleBuffers.length < IDLE_BUFFERS_MAX) idleBuffers.push(buffer);
        if (direct < 0) done(error);
        else calls.close(direct, () => done(error));
      });
    }),
  );
}

/**
 * Reads through the descriptor of a disk that uses direct I/O, without a copy. `into` starts at a page,
 * and has whole blocks.
 */
export function readDirect(
  calls: ReadCalls,
  device: ReadDevice,
  into: Uint8Array,
  position: number,
  done: Done,
): void {
  const buffer = Buffer.from(into.buffer, into.byteOffset, into.length);
  const { fd, blockBytes } = device;
  readParts({ calls, device, buffer, fd, blockBytes }, into, position, done);
}

/**
 * Linux drops only folios that lie completely in the range. A folio is aligned to its size: at most the
 * pages of one page table, and at most 2^11 (MAX_PAGECACHE_ORDER in linux/pagemap.h).
 */
function largestFolioBytes(): number {
  const pageBytes = systemPageBytes();
  return pageBytes * Math.min(pageBytes / BigUint64Array.BYTES_PER_ELEMENT, 2 ** 11);
}

interface Reader {
  readonly calls: ReadCalls;
  readonly device: ReadDevice;
  readonly buffer: Buffer;
  readonly fd: number;
  readonly blockBytes: number;
}

function readParts(reader: Reader, into: Uint8Array, position: number, done: Done): void {
  const { calls, device, buffer, fd, blockBytes } = reader;
  const { start, end } = wholeBlocks(blockBytes, position, into.length);
  calls.read(fd, buffer.subarray(0, end - start), start, (count) => {
    const other = REFUSALS.includes(count) ? nextReader(reader) : null;
    if (other !== null) return readParts(other, into, position, done);
    const attempt = `${device.path}: read at byte ${position}`;
    if (count < 0) return done(ioErrorOfErrno(count, attempt));
    const part = buffer.subarray(position - start, count).subarray(0, into.length);
    into.set(part);
    if (part.length === into.length) done(null);
    else if (part.length === 0) done(ioError(END_OF_DEVICE, `${attempt}: end of the device`));
    else readParts(forRest(reader, into), into.subarray(part.length), position + part.length, done);
  });
}

/** After a short read, the caller's own pages hold what has arrived. */
const forRest = (reader: Reader, into: Uint8Array): Reader =>
  into.buffer === reader.buffer.buffer
    ? { ...reader, buffer: pageAlignedBuffer(PART_BYTES) }
    : reader;

/** For a read that was refused. The disk below a file may have larger blocks than a sector. */
function nextReader(reader: Reader): Reader | null {
  if (reader.blockBytes < systemPageBytes()) return { ...reader, blockBytes: systemPageBytes() };
  return reader.fd === reader.device.fd ? null : { ...reader, fd: reader.device.fd };
}

function wholeBlocks(blockBytes: number, position: number, length: number) {
  const end = Math.ceil((position + length) / blockBytes) * blockBytes;
  return { start: position - (position % blockBytes), end };
}
