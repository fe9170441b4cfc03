/**
 * Finds holes in files and block devices, and makes ranges read as zeroes.
 *
 * Devices and file systems that are not known to report holes correctly count as all data, so data is
 * never taken for zeroes.
 */
import fs from 'node:fs';
import { type ByteRange, between, endOf } from '../../core/byte-ranges.ts';
import type { AllocationRun, Done } from '../backend.ts';
import type { OpenDevice } from '../open/open-device.ts';
import {
  type AllocationChange,
  ENOSYS,
  ENXIO,
  EOPNOTSUPP,
  fallocateAsync,
  seekAsync,
  seekData,
  seekHole,
} from '../syscalls/file-calls.ts';
import { ioErrorOfCause, ioErrorOfErrno } from '../syscalls/io-error.ts';
import { beginFallocate, endFallocate } from './cached-reads.ts';

type SparseDevice = Pick<OpenDevice, 'fd' | 'traits'>;

const COMMIT_PAUSE_MS = 1000;
/** By the `id` of a file: when this thread has last made its pool commit, and the file's time then. */
const commits = new Map<string, { readonly atMs: number; readonly mtimeMs: number }>();

/**
 * Comes before each search for holes in a leg that is in use. False: it counts as all data for now.
 * Its holes cannot be listed ahead, because clients fill them.
 */
export function maySearchHoles({ fd, traits, identity }: OpenDevice): boolean {
  if (!traits.commitsToSeek) return traits.reportsHoles;
  const [{ mtimeMs }, last, atMs] = [fs.fstatSync(fd), commits.get(identity.id), performance.now()];
  if (last?.mtimeMs === mtimeMs) return true;
  if (last !== undefined && atMs < last.atMs + COMMIT_PAUSE_MS) return false;
  commits.set(identity.id, { atMs, mtimeMs });
  return true;
}

/**
 * At most `runsMax` runs from `start` on, alternately data and holes, together at most `length`
 * bytes.
 */
export function allocationRuns(
  device: SparseDevice,
  start: number,
  length: number,
  runsMax: number,
): AllocationRun[] {
  if (!device.traits.reportsHoles) return [{ length, hole: false }];
  const runs: AllocationRun[] = [];
  const end = start + length;
  let at = start;
  while (at < end && runs.length < runsMax) {
    const run = runAt(device, at, end);
    runs.push(run);
    at += run.length;
  }
  return runs;
}

/**
 * The length of the hole at `start`, at most `length`; 0: there is data. Much faster than
 * `allocationRuns` on file systems that search for the end of data page by page, such as tmpfs.
 */
export function holeLength({ fd, traits }: SparseDevice, start: number, length: number): number {
  return traits.reportsHoles ? lengthBefore(seekData(fd, start), start, length) : 0;
}

/** `data`: the result of `seekData`. */
function lengthBefore(data: number, start: number, length: number): number {
  if (data === ENXIO) return length;
  return data > start ? Math.min(data - start, length) : 0;
}

function runAt(device: SparseDevice, at: number, end: number): AllocationRun {
  const length = holeLength(device, at, end - at);
  if (length > 0) return { length, hole: true };
  return dataRun(seekHole(device.fd, at), at, end);
}

function dataRun(hole: number, at: number, end: number): AllocationRun {
  // `hole` is an errno, or at `at` if the file changed between the two calls. A run is never empty.
  return { length: (hole > at ? Math.min(hole, end) : end) - at, hole: false };
}

/** As `allocationRuns`, in libuv's thread pool, because lseek may wait for the disk. Adds to `runs`. */
export function addRunsAsync(
  fd: number,
  range: ByteRange,
  runsMax: number,
  runs: AllocationRun[],
  ended: () => void,
): void {
  const [start, end] = [range.offset, endOf(range)];
  const add = (run: AllocationRun): void => {
    runs.push(run);
    if (runs.length >= runsMax || start + run.length === end) ended();
    else addRunsAsync(fd, between(start + run.length, end), runsMax, runs, ended);
  };
  const addData = (): void => seekAsync(fd, 'hole', start, (at) => add(dataRun(at, start, end)));
  if (runs.at(-1)?.hole === true) {
    addData();
    return;
  }
  seekAsync(fd, 'data', start, (data) => {
    const length = lengthBefore(data, start, end - start);
    if (length > 0) add({ length, hole: true });
    else addData();
  });
}

/** Writes zeroes where fallocate cannot. */
export interface Zeroing {
  /** fallocate is used for whole blocks of this size only. */
  readonly blockBytes: number;
  readonly write: (range: ByteRange, ended: Done) => void;
}

const ZEROES = new Uint8Array(64 * 1024);
const ZERO_WRITE_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Writes zeroes through the page cache. fallocate takes any range of a file, whole blocks of a
 * device.
 */
export function cachedZeroing(device: OpenDevice): Zeroing {
  return {
    blockBytes: device.kind === 'block' ? device.blockBytes : 1,
    write: (range, ended) => writeZeroes(device, range, ended),
  };
}

/**
 * Makes a range of a device read as zeroes, in libuv's thread pool. Does not flush.
 *
 *         start                                           end
 *   file            ├───────────────── fallocate ──────────────────┤
 *   block device,   ├ write ┤├──── fallocate, whole blocks ┤├ write ┤
 *   direct I/O
 *
 * Tries to punch a hole (if `mayPunch`), then to mark the range as zeroes, then writes zeroes.
 * Block devices use an unmap or write-zeroes command, or the kernel writes zeroes. Unlike after a
 * plain discard, the range always reads as zeroes.
 */
export function zeroRange(
  device: OpenDevice,
  zeroing: Zeroing,
  start: number,
  length: number,
  mayPunch: boolean,
  ended: Done,
): void {
  const whole = { offset: start, length };
  const { head, body, tail } = splitAtBlocks(zeroing.blockBytes, whole);
  const changes: readonly AllocationChange[] = mayPunch
    ? ['punchHole', 'zeroRange']
    : ['zeroRange'];
  allocateBy(body.length === 0 ? [] : changes, device, body, (result) => {
    if (result === EOPNOTSUPP) zeroing.write(whole, ended);
    else if (result !== 0) ended(ioErrorOfErrno(result, attemptAt(device, body.offset)));
    else {
      zeroing.write(head, (error) => {
        if (error === null) zeroing.write(tail, ended);
        else ended(error);
      });
    }
  });
}

/** The whole blocks in a range, and the rest of it on both sides. */
export function splitAtBlocks(blockBytes: number, range: ByteRange) {
  const [start, end] = [range.offset, endOf(range)];
  const bodyStart = Math.min(Math.ceil(start / blockBytes) * blockBytes, end);
  const bodyEnd = Math.max(Math.floor(end / blockBytes) * blockBytes, bodyStart);
  return {
    head: between(start, bodyStart),
    body: between(bodyStart, bodyEnd),
    tail: between(bodyEnd, end),
  };
}

/** Tries each change until one is supported; EOPNOTSUPP: none is. */
function allocateBy(
  changes: readonly AllocationChange[],
  device: OpenDevice,
  range: ByteRange,
  ended: (result: number) => void,
): void {
  const [change, ...others] = changes;
  if (change === undefined) {
    ended(EOPNOTSUPP);
    return;
  }
  beginFallocate(device);
  fallocateAsync(device.fd, change, range.offset, range.length, (result) => {
    endFallocate(device);
    const isSupported = result !== EOPNOTSUPP && result !== ENOSYS;
    if (isSupported) ended(result);
    else allocateBy(others, device, range, ended);
  });
}

function writeZeroes(device: OpenDevice, range: ByteRange, ended: Done): void {
  const [start, end] = [range.offset, endOf(range)];
  const pieces: Uint8Array[] = [];
  const stop = Math.min(end, start + ZERO_WRITE_BYTES_MAX);
  for (let at = start; at < stop; at += ZEROES.length) pieces.push(ZEROES.subarray(0, stop - at));
  if (pieces.length === 0) {
    ended(null);
    return;
  }
  fs.writev(device.fd, pieces, start, (cause, count) => {
    if (cause !== null) ended(ioErrorOfCause(cause, attemptAt(device, start)));
    else writeZeroes(device, between(start + count, end), ended);
  });
}

function attemptAt({ path }: OpenDevice, position: number): string {
  return `${path}: zero from byte ${position}`;
}
