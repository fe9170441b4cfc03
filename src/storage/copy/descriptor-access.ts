/**
 * Reaches local legs for a copy worker, with system calls that block its thread.
 *
 * With the option `compares` a write reads first, and writes only blocks that differ. This suits
 * legs that are slow to write, wear out, or are nearly equal.
 *
 * Legs that clients use with direct I/O are copied with direct I/O, too (direct-io.ts).
 */

import fs from 'node:fs';
import { failInvariant } from '../../invariant.ts';
import type { LegIndex } from '../../units.ts';
import type { AllocationRun, Done, IoError } from '../backend.ts';
import { END_OF_DEVICE } from '../backend.ts';
import type { Range } from '../files/allocation.ts';
import { allocationRuns, splitAtBlocks } from '../files/allocation.ts';
import { beginFallocate, endFallocate } from '../files/cached-reads.ts';
import { isShort } from '../leg-ends.ts';
import {
  ENXIO,
  fadviseSync,
  fallocateSync,
  pageAlignedBuffer,
  preadSync,
  pwriteSync,
  seekData,
} from '../syscalls/file-calls.ts';
import { ioError, ioErrorOfErrno } from '../syscalls/io-error.ts';
import type { CopyAccess, CopyBuffer, CopyOperation } from './copy-access.ts';
import { PIECE_BYTES } from './copy-access.ts';
import type { CopyLeg, CopyOptions } from './copy-messages.ts';
import type { WatchCall } from './copy-watchdog.ts';

/** The unit in which the option `compares` compares and writes. */
const COMPARED_BYTES = 64 * 1024;
/** The largest page size of Linux; smaller ones divide it. */
const PAGE_BYTES_MAX = 64 * 1024;
const HOLE_BYTES_MAX = 32 * 1024 * 1024;

const ZEROES = pageAlignedBuffer(PIECE_BYTES);

interface WatchedLeg extends CopyLeg {
  /** Makes a watched call on the descriptor. */
  readonly call: <Result>(call: (fd: number) => Result) => Result;
}

export class DescriptorAccess implements CopyAccess {
  /** Legs with direct I/O transfer whole blocks. */
  readonly grainBytes: number;
  /** The stretches of several legs fit into the processor cache together. */
  readonly stretchBytes = 256 * 1024;
  readonly #legs: readonly WatchedLeg[];
  readonly #free: Buffer[] = [];
  /** Null without the option `compares`. */
  readonly #compared: Buffer | null;

  /** Calls on a leg go through `watch`, which may throw to end the job. */
  constructor(legs: readonly CopyLeg[], { compares }: CopyOptions, watch: WatchCall) {
    this.#legs = legs.map((leg, index) => ({
      ...leg,
      call: (call) => watch(index as LegIndex, () => call(leg.device.fd)),
    }));
    this.grainBytes = Math.max(1, ...legs.map(({ direct }) => direct?.blockBytes ?? 1));
    this.#compared = compares ? pageAlignedBuffer(COMPARED_BYTES) : null;
  }

  take(): CopyBuffer {
    const buffer = this.#free.pop() ?? pageAlignedBuffer(PIECE_BYTES);
    return { data: (length) => buffer.subarray(0, length), release: () => this.#free.push(buffer) };
  }

  submit(operation: CopyOperation, done: Done): void {
    const leg = this.#leg(operation.leg);
    if (operation.kind === 'read') done(readFully(leg, operation.into, operation.offset));
    else if (operation.kind === 'zero') done(makeHoles(leg, operation.offset, operation.length));
    else if (this.#compared === null) done(writeFully(leg, operation.from, operation.offset));
    else done(writeDiffering(leg, operation.from, operation.offset, this.#compared));
  }

  runAt(index: LegIndex, at: number, end: number): AllocationRun | IoError {
    const leg = this.#leg(index);
    const run = firstRun(leg, at, Infinity);
    return run.hole && sizeOf(leg) < Math.min(at + run.length, end) ? endOfLeg(leg, at) : run;
  }

  holeAt(index: LegIndex, at: number): number {
    const leg = this.#leg(index);
    if (leg.device.kind === 'block') return 0;
    const data = leg.call((fd) => seekData(fd, leg.offsetBytes + at));
    return Math.max(0, (data === ENXIO ? sizeOf(leg) : data - leg.offsetBytes) - at);
  }

  /** Linux drops whole pages only, so the range is extended to page boundaries. */
  dropCache(index: LegIndex, at: number, length: number): void {
    const { call, offsetBytes } = this.#leg(index);
    const from = Math.floor((offsetBytes + at) / PAGE_BYTES_MAX) * PAGE_BYTES_MAX;
    const to = Math.ceil((offsetBytes + at + length) / PAGE_BYTES_MAX) * PAGE_BYTES_MAX;
    call((fd) => fadviseSync(fd, 'dontNeed', from, to - from));
  }

  #leg(index: LegIndex): WatchedLeg {
    return this.#legs[index] ?? failInvariant(`no leg ${index}`);
  }
}

/** A disk reports no holes, and while lseek waits for its lock, reads of the engine wait behind it. */
function firstRun(leg: WatchedLeg, at: number, length: number): AllocationRun {
  if (leg.device.kind === 'block') return { length, hole: false };
  const [run] = leg.call((fd) => allocationRuns(fd, leg.offsetBytes + at, length, 1));
  return run ?? failInvariant('a range that is not empty begins with a run');
}

/** The space behind the end of a file is reported as a hole, but is an error here. */
function sizeOf({ call, offsetBytes }: WatchedLeg): number {
  return call((fd) => fs.fstatSync(fd).size) - offsetBytes;
}

/** Fills `into` with the bytes from `at` on, an offset in the mirror. */
function readFully(leg: WatchedLeg, into: Uint8Array, at: number): IoError | null {
  for (let done = 0; done < into.length; ) {
    const offset = leg.offsetBytes + at + done;
    const rest = into.subarray(done);
    const count = leg.call((fd) => preadSync(fd, rest, offset));
    if (count < 0)
      return ioErrorOfErrno(count, `${leg.device.path}: copying from byte ${at + done}`);
    if (count === 0) return endOfLeg(leg, at + done);
    done += count;
  }
  // What was read may be a hole, if the leg is too short now.
  const { end } = leg;
  return end !== null && leg.call(() => isShort(end)) ? endOfLeg(leg, at) : null;
}

function endOfLeg({ device }: CopyLeg, at: number): IoError {
  return ioError(END_OF_DEVICE, `${device.path}: ends before byte ${at} of the leg`);
}

/** A block that cannot be read is written, which may repair it. */
function writeDiffering(
  leg: WatchedLeg,
  from: Uint8Array,
  at: number,
  buffer: Buffer,
): IoError | null {
  for (let done = 0; done < from.length; done += buffer.length) {
    const wanted = from.subarray(done, done + buffer.length);
    const current = buffer.subarray(0, wanted.length);
    if (readFully(leg, current, at + done) === null && current.equals(wanted)) continue;
    const error = writeFully(leg, wanted, at + done);
    if (error !== null) return error;
  }
  return null;
}

/** In pieces, because each call has a time limit, and a disk may need as long as for writing. */
function makeHoles(leg: WatchedLeg, at: number, length: number): IoError | null {
  for (let from = at; from < at + length; ) {
    const to = Math.min(from - (from % HOLE_BYTES_MAX) + HOLE_BYTES_MAX, at + length);
    const error = makeHole(leg, from, to - from);
    if (error !== null) return error;
    from = to;
  }
  return null;
}

function makeHole(leg: WatchedLeg, at: number, length: number): IoError | null {
  const start = leg.offsetBytes + at;
  const run = firstRun(leg, at, length);
  if (run.hole && run.length === length) return null;
  const whole = { start, end: start + length };
  const { head, body, tail } = splitAtBlocks(leg.direct?.allocationBytes ?? 1, whole);
  const punched = leg.call((fd) => {
    beginFallocate(leg.device);
    const result = fallocateSync(fd, 'punchHole', body.start, body.end - body.start);
    endFallocate(leg.device);
    return result;
  });
  if (punched !== 0) return writeZeroes(leg, whole);
  return writeZeroes(leg, head) ?? writeZeroes(leg, tail);
}

/** `start` and `end` are positions on the device. */
function writeZeroes(leg: WatchedLeg, { start, end }: Range): IoError | null {
  for (let at = start; at < end; at += ZEROES.length) {
    const error = writeFully(leg, ZEROES.subarray(0, end - at), at - leg.offsetBytes);
    if (error !== null) return error;
  }
  return null;
}

function writeFully(leg: WatchedLeg, from: Uint8Array, at: number): IoError | null {
  for (let done = 0; done < from.length; ) {
    const offset = leg.offsetBytes + at + done;
    const rest = from.subarray(done);
    const count = leg.call((fd) => pwriteSync(fd, rest, offset));
    if (count < 0) return ioErrorOfErrno(count, `${leg.device.path}: copying to byte ${at + done}`);
    if (count === 0)
      return ioError('EIO', `${leg.device.path}: wrote 0 bytes at byte ${at + done}`);
    done += count;
  }
  return null;
}
