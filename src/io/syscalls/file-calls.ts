/**
 * File operations that Node's `fs` lacks: non-blocking reads, holes, read-ahead, dropping cached
 * pages.
 *
 * Functions return the kernel's result: a count or position, or the negative errno. Exceptions
 * would be too slow for the data path. Positions are bytes from the start of the device.
 *
 * Source: Linux UAPI headers (fcntl.h, falloc.h, fs.h); the constants are the same on all machines
 * that libc.ts supports.
 */
import fs from 'node:fs';
import os from 'node:os';
import { errnoName } from './io-error.ts';
import { libc } from './libc.ts';

export const ENOSYS = -os.constants.errno.ENOSYS;
export const ENXIO = -os.constants.errno.ENXIO;
export const ENOTTY = -os.constants.errno.ENOTTY;
export const EOPNOTSUPP = -os.constants.errno.EOPNOTSUPP;

/** The smallest page size of Linux. */
const PAGE_BYTES_MIN = 4096;
let knownPageBytes = 0;

/** The size of a page of memory and of the page cache. */
export function systemPageBytes(): number {
  knownPageBytes ||= Math.max(PAGE_BYTES_MIN, libc().getpagesize());
  return knownPageBytes;
}

const RWF_DSYNC = 0x2;
const RWF_NOWAIT = 0x8;
const F_SETFL = 4;
const SEEK_SET = 0;
const SEEK_END = 2;
const SEEK_DATA = 3;
const SEEK_HOLE = 4;
const FALLOC_FL_KEEP_SIZE = 0x01;

/**
 * Changes by fallocate(2). The file size stays the same, and the range reads as zeroes afterwards.
 */
export type AllocationChange = 'punchHole' | 'zeroRange';
const FALLOCATE_MODE: Readonly<Record<AllocationChange, number>> = {
  punchHole: 0x01 | 0x02, // FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE
  zeroRange: 0x01 | 0x10, // FALLOC_FL_KEEP_SIZE | FALLOC_FL_ZERO_RANGE
};

/** Advice for posix_fadvise(2); a length of 0 means to the end. */
type CacheAdvice = 'willNeed' | 'dontNeed';
const ADVICE: Readonly<Record<CacheAdvice, number>> = {
  willNeed: 3, // POSIX_FADV_WILLNEED
  dontNeed: 4, // POSIX_FADV_DONTNEED
};

/** Flags of statx(2), and offsets in struct statx (stat.h). */
const AT_EMPTY_PATH = 0x1000;
const STATX_DIOALIGN = 0x2000;
const STATX_BYTES = 256;
const STATX_MASK_AT = 0;
const STATX_MEMORY_ALIGN_AT = 152;
const STATX_OFFSET_ALIGN_AT = 156;

/** A struct iovec for preadv2. One is enough, because each call ends before the next. */
const piece = new BigUint64Array(2);

/** pread(2); blocks the thread. A short count is possible; 0 is the end of the device. */
export function preadSync(fd: number, into: Uint8Array, position: number): number {
  const { loadFailure, pread } = libc();
  if (loadFailure !== null) return withNode(() => fs.readSync(fd, into, 0, into.length, position));
  return withErrno(pread(fd, into, into.length, position));
}

/**
 * Reads cached data without blocking. EAGAIN: nothing is cached; a short count: the rest is not;
 * EOPNOTSUPP: the file system does not support it.
 */
export function preadNowait(fd: number, into: Uint8Array, position: number): number {
  const { address, preadv2 } = libc();
  piece[0] = address(into);
  piece[1] = BigInt(into.length);
  return withErrno(preadv2(fd, piece, 1, position, RWF_NOWAIT));
}

const NR_CACHESTAT = 451;
/**
 * struct cachestat_range (two u64), then struct cachestat, which begins with the number of cached
 * pages. Words and a fixed address, because each read of a disk makes this call.
 */
const cacheWords = new Uint32Array(new ArrayBuffer(128));
const CACHE_RANGE_BYTES = 16;
let cacheAddress = 0;

/**
 * False if a page of the range is not in the page cache, or if the call is refused, as by a filter of
 * system calls. True before Linux 6.5, which lacks the call, and where reads with RWF_NOWAIT start no
 * I/O.
 */
export function mayBeCached(fd: number, position: number, length: number): boolean {
  const { address, cachestat } = libc();
  cacheAddress ||= Number(address(new Uint8Array(cacheWords.buffer)));
  cacheWords[0] = position;
  cacheWords[1] = position / 2 ** 32;
  cacheWords[2] = length;
  const counts = cacheAddress + CACHE_RANGE_BYTES;
  if (cachestat(NR_CACHESTAT, fd, cacheAddress, counts, 0) < 0) return lacksCachestat();
  const pageBytes = systemPageBytes();
  const pages = Math.ceil((position + length) / pageBytes) - Math.floor(position / pageBytes);
  return (cacheWords[CACHE_RANGE_BYTES / 4] as number) >= pages;
}

let isOldKernel: boolean | undefined;

/** The error does not tell: filters answer with EPERM or ENOSYS on any kernel. */
function lacksCachestat(): boolean {
  isOldKernel ??= /^([0-5]\.|6\.[0-4]\b)/.test(os.release());
  return isOldKernel;
}

/** pwrite(2); blocks the thread. A short count is possible. */
export function pwriteSync(fd: number, from: Uint8Array, position: number): number {
  const { loadFailure, pwrite } = libc();
  if (loadFailure !== null) return withNode(() => fs.writeSync(fd, from, 0, from.length, position));
  return withErrno(pwrite(fd, from, from.length, position));
}

/** The iovecs of writes in flight. The kernel reads them, so they must stay referenced. */
const vectorsInUse = new Set<BigUint64Array>();

/**
 * Writes in libuv's thread pool; the data is durable when `ended` is called. A short count is
 * possible. The caller references `from` until then.
 */
export function pwriteDurablyAsync(
  fd: number,
  from: Uint8Array,
  position: number,
  ended: (result: number) => void,
): void {
  const { address, pwritev2 } = libc();
  const vector = BigUint64Array.of(address(from), BigInt(from.length));
  vectorsInUse.add(vector);
  pwritev2.async(fd, address(vector), 1, position, RWF_DSYNC, (_, result) => {
    const outcome = withErrno(result);
    vectorsInUse.delete(vector);
    ended(outcome);
  });
}

/**
 * Makes reads and writes of the open file bypass the page cache, or use it. EINVAL: not supported.
 */
export function setDirect(fd: number, isDirect: boolean): number {
  return withErrno(libc().setFlags(fd, F_SETFL, isDirect ? fs.constants.O_DIRECT : 0));
}

const F_GETFL = 3;
const O_CLOEXEC = 0o2000000;

export function usesDirectIo(fd: number): boolean {
  const flags = withErrno(libc().setFlags(fd, F_GETFL, 0));
  return flags >= 0 && (flags & fs.constants.O_DIRECT) !== 0;
}

/**
 * Makes the descriptor `target` refer to the open file `fd` in all threads. Its previous open file is closed.
 * Returns the negative errno on failure.
 */
export function replaceOpenFile(target: number, fd: number, isDirect: boolean): number {
  const result = setDirect(fd, isDirect);
  return result < 0 ? result : withErrno(libc().dup3(fd, target, O_CLOEXEC));
}

const F_DUPFD_CLOEXEC = 1030;

/** Another descriptor of a file that is open for writing. Throws as Node.js does. */
export function duplicate(fd: number): number {
  if (libc().loadFailure !== null) return fs.openSync(`/proc/self/fd/${fd}`, 'r+');
  const result = withErrno(libc().setFlags(fd, F_DUPFD_CLOEXEC, 0));
  if (result >= 0) return result;
  const code = errnoName(result);
  throw Object.assign(new Error(`${code}: fcntl`), { errno: result, code });
}

/** fallocate(2); blocks the thread. Also works on block devices, for whole logical blocks. */
export function fallocateSync(
  fd: number,
  change: AllocationChange,
  position: number,
  length: number,
): number {
  return withErrno(libc().fallocate(fd, FALLOCATE_MODE[change], position, length));
}

/** Allocates the holes of the range, also behind the end of the file. Size and content stay the same. */
export function allocateSync(fd: number, position: number, length: number): number {
  return withErrno(libc().fallocate(fd, FALLOC_FL_KEEP_SIZE, position, length));
}

/** fallocate(2) in libuv's thread pool. */
export function fallocateAsync(
  fd: number,
  change: AllocationChange,
  position: number,
  length: number,
  ended: (result: number) => void,
): void {
  const { fallocate } = libc();
  fallocate.async(fd, FALLOCATE_MODE[change], position, length, (_, result) =>
    ended(withErrno(result)),
  );
}

const BLKDISCARD = 0x1277;

/** Discards whole blocks of a disk, in libuv's thread pool. They may read as anything afterwards. */
export async function discardAsync(fd: number, position: number, length: number): Promise<number> {
  const range = BigUint64Array.of(BigInt(position), BigInt(length));
  const { ioctlAt, address } = libc();
  const result = await new Promise<number>((resolve) =>
    ioctlAt.async(fd, BLKDISCARD, address(range), (_, result) => resolve(withErrno(result))),
  );
  // The kernel reads the range during the call, so it must be referenced until here.
  range.fill(0n);
  return result;
}

/** posix_fadvise(2); blocks the thread. */
export function fadviseSync(
  fd: number,
  change: CacheAdvice,
  position: number,
  length: number,
): number {
  // posix_fadvise returns its error and does not set errno.
  return 0 - libc().fadvise(fd, position, length, ADVICE[change]);
}

/** posix_fadvise(2) in libuv's thread pool. `dontNeed` drops clean pages only. */
export function fadviseAsync(
  fd: number,
  change: CacheAdvice,
  position: number,
  length: number,
  ended: (result: number) => void,
): void {
  libc().fadvise.async(fd, position, length, ADVICE[change], (_, result) => ended(0 - result));
}

/** The size of a file or block device. Moves the position of the open file. */
export function seekEnd(fd: number): number {
  return withErrno(libc().lseek(fd, 0, SEEK_END));
}

/** True if the file system does not let the file reach this size. Moves the position of `fd`. */
export function isBeyondFileLimit(fd: number, sizeBytes: number): boolean {
  return withErrno(libc().lseek(fd, sizeBytes, SEEK_SET)) === -os.constants.errno.EINVAL;
}

/** The first byte from `position` on that is not in a hole; ENXIO: there is none. */
export function seekData(fd: number, position: number): number {
  return withErrno(libc().lseek(fd, position, SEEK_DATA));
}

/** The first byte from `position` on that is in a hole; the end of the file counts as one. */
export function seekHole(fd: number, position: number): number {
  return withErrno(libc().lseek(fd, position, SEEK_HOLE));
}

/** `seekData` or `seekHole` in libuv's thread pool. */
export function seekAsync(
  fd: number,
  wanted: 'data' | 'hole',
  position: number,
  ended: (result: number) => void,
): void {
  const whence = wanted === 'data' ? SEEK_DATA : SEEK_HOLE;
  libc().lseek.async(fd, position, whence, (_, result) => ended(withErrno(result)));
}

/**
 * Allocates page-aligned memory. Copying large amounts to or from it is up to a third faster,
 * because processors are slow between addresses that differ by little modulo 4 KiB.
 */
export function pageAlignedBuffer(length: number): Buffer {
  const pageBytes = systemPageBytes();
  const buffer = Buffer.alloc(length + pageBytes);
  const start = -Number(libc().address(buffer) % BigInt(pageBytes)) & (pageBytes - 1);
  return buffer.subarray(start, start + length);
}

export function isPageAligned(bytes: Uint8Array): boolean {
  return libc().address(bytes) % BigInt(systemPageBytes()) === 0n;
}

/** A copy of `bytes` that direct I/O accepts. */
export function pageAlignedCopy(bytes: Uint8Array): Buffer {
  const copy = pageAlignedBuffer(bytes.length);
  copy.set(bytes);
  return copy;
}

/**
 * The alignment that direct I/O requires, in bytes; null: the file does not support it. If the file
 * system does not report it (or Linux is older than 6.1), pages are assumed.
 */
export function directAlignment(fd: number): { blockBytes: number; memoryBytes: number } | null {
  const stat = new Uint8Array(STATX_BYTES);
  const result = libc().statx(fd, '', AT_EMPTY_PATH, STATX_DIOALIGN, stat);
  const view = new DataView(stat.buffer);
  const isReported = result === 0 && (view.getUint32(STATX_MASK_AT, true) & STATX_DIOALIGN) !== 0;
  if (!isReported) return { blockBytes: systemPageBytes(), memoryBytes: systemPageBytes() };
  const blockBytes = view.getUint32(STATX_OFFSET_ALIGN_AT, true);
  const memoryBytes = view.getUint32(STATX_MEMORY_ALIGN_AT, true);
  return blockBytes === 0 ? null : { blockBytes, memoryBytes };
}

/** Blocks, and throws. A new file survives a power failure only if its directory was flushed, too. */
export function syncDirectory(directory: string): void {
  const access = fs.constants.O_RDONLY | fs.constants.O_DIRECTORY;
  withOpenFile(directory, access, (fd) => fs.fsyncSync(fd));
}

/** Replaces -1 by the negative errno. Must be called directly after the call of libc(). */
export function withErrno(result: number): number {
  // Any other system call in between may reset errno, and a failed lock must not pass for success.
  return result < 0 ? -(libc().errno() || os.constants.errno.EIO) : result;
}

/** Makes a call of Node's `fs`, and returns its error as the negative errno. */
export function withNode(call: () => number): number {
  try {
    return call();
  } catch (error) {
    // Node's errno is already negative, as libuv's is.
    const { errno } = error as NodeJS.ErrnoException;
    if (errno === undefined) throw error;
    return errno;
  }
}

/** Writes all of `bytes`, or throws as Node.js does. */
export function writeAt(fd: number, bytes: Uint8Array, offset: number): void {
  for (let done = 0; done < bytes.length; ) {
    done += fs.writeSync(fd, bytes, done, bytes.length - done, offset + done);
  }
}

/** Opens the file only for the time of `use`. Takes `mode`, and throws, as `fs.openSync` does. */
export function withOpenFile<Value>(
  file: string,
  access: fs.OpenMode,
  use: (fd: number) => Value,
  mode?: fs.Mode,
): Value {
  const fd = fs.openSync(file, access, mode);
  try {
    return use(fd);
  } finally {
    fs.closeSync(fd);
  }
}
