/**
 * Reaches local legs for a copy worker, with system calls that block its thread.
 *
 * Legs that clients use with direct I/O are copied with direct I/O, too (direct-io.ts).
 */

import fs from 'node:fs';
import { type ByteRange, endOf, unitsOf } from '../../core/byte-ranges.ts';
import { failInvariant } from '../../core/invariant.ts';
import type { LegIndex } from '../../core/units.ts';
import type { AllocationOperation, DigestOperation, Done, IoError } from '../backend.ts';
import { END_OF_DEVICE } from '../backend.ts';
import { putDigests } from '../block-digests.ts';
import {
  allocationRuns,
  cachedZeroing,
  holeLength,
  maySearchHoles,
  splitAtBlocks,
} from '../files/allocation.ts';
import { beginFallocate, endFallocate } from '../files/cached-reads.ts';
import { type ReadCalls, readDirect, readUncached } from '../files/uncached-reads.ts';
import { isShort } from '../leg-ends.ts';
import {
  fadviseSync,
  fallocateSync,
  isPageAligned,
  pageAlignedBuffer,
  preadSync,
  pwriteSync,
  withNode,
} from '../syscalls/file-calls.ts';
import { ioError, ioErrorOfErrno } from '../syscalls/io-error.ts';
import type { CopyAccess, CopyBuffer, CopyLeg, CopyOperation, LegTraits } from './copy-access.ts';
import { localTraits, PIECE_BYTES } from './copy-access.ts';
import type { WatchCall } from './copy-watchdog.ts';

const HOLE_BYTES_MAX = 32 * 1024 * 1024;

/** The stretches of several legs fit into the processor cache together. Disks gain more from long reads. */
const MEMORY_STRETCH_BYTES = 256 * 1024;

const ZEROES = pageAlignedBuffer(PIECE_BYTES);

interface WatchedLeg extends CopyLeg {
  /** Makes a watched call on the descriptor. */
  readonly call: <Result>(call: (fd: number) => Result) => Result;
}

export class DescriptorAccess implements CopyAccess {
  readonly stretchBytes: number;
  readonly #legs: readonly WatchedLeg[];
  readonly #free: Buffer[] = [];

  /** Calls on a leg go through `watch`, which may throw to end the job. */
  constructor(legs: readonly CopyLeg[], watch: WatchCall) {
    const areInMemory = legs.every(({ device }) => device.traits.inMemory);
    this.stretchBytes = areInMemory ? MEMORY_STRETCH_BYTES : PIECE_BYTES;
    this.#legs = legs.map((leg, index) => ({
      ...leg,
      call: (call) => watch(index as LegIndex, () => call(leg.device.fd)),
    }));
  }

  take(): CopyBuffer {
    const buffer = this.#free.pop() ?? pageAlignedBuffer(PIECE_BYTES);
    return { data: (length) => buffer.subarray(0, length), release: () => this.#free.push(buffer) };
  }

  submit(operation: CopyOperation, done: Done): void {
    const leg = this.#leg(operation.leg);
    switch (operation.kind) {
      case 'read':
        done((operation.uncached ? readDevice : readFully)(leg, operation.into, operation.offset));
        break;
      case 'write':
        done(writeToDisk(leg, operation.from, operation.offset));
        break;
      case 'zero': {
        const offset = leg.offsetBytes + operation.offset;
        if (operation.mayPunch) done(makeHoles(leg, operation.offset, operation.length));
        else done(writeZeroes(leg, { offset, length: operation.length }));
        break;
      }
      case 'allocation':
        done(findRuns(leg, operation));
        break;
      case 'digest':
        done(this.#digest(leg, operation));
        break;
    }
  }

  traitsOf(index: LegIndex): LegTraits {
    return localTraits(this.#leg(index).device);
  }

  holeAt(index: LegIndex, at: number): number {
    const leg = this.#leg(index);
    if (!leg.call(() => maySearchHoles(leg.device))) return 0;
    const hole = leg.call(() => holeLength(leg.device, leg.offsetBytes + at, Infinity));
    return hole === Infinity ? Math.max(0, sizeOf(leg) - at) : hole;
  }

  #digest(leg: WatchedLeg, operation: DigestOperation): IoError | null {
    const { offset, length, blockBytes, into } = operation;
    const buffer = this.take();
    const error = readDevice(leg, buffer.data(length), offset);
    if (error === null) putDigests(buffer.data(length), blockBytes, into);
    buffer.release();
    return error;
  }

  #leg(index: LegIndex): WatchedLeg {
    return this.#legs[index] ?? failInvariant(`no leg ${index}`);
  }
}

function findRuns(leg: WatchedLeg, operation: AllocationOperation): IoError | null {
  const { offset, runsMax, into } = operation;
  if (!leg.call(() => maySearchHoles(leg.device))) {
    into.push({ length: operation.length, hole: false });
    return null;
  }
  const length = Math.min(operation.length, sizeOf(leg) - offset);
  if (length <= 0) return endOfLeg(leg, offset);
  into.push(
    ...leg.call(() => allocationRuns(leg.device, leg.offsetBytes + offset, length, runsMax)),
  );
  // The file may have been truncated during the search.
  return sizeOf(leg) < offset + length ? endOfLeg(leg, offset) : null;
}

/**
 * The bytes that the leg has now. lseek reports the space behind them as a hole, but it is lost
 * data.
 */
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
  return checkEnd(leg, at);
}

/** As `readFully`, but not from the page cache. */
function readDevice(leg: WatchedLeg, into: Uint8Array, at: number): IoError | null {
  if (leg.device.traits.inMemory) return readFully(leg, into, at);
  let failure: IoError | null = null;
  const done: Done = (error) => {
    failure = error;
  };
  const position = leg.offsetBytes + at;
  if (isDirectDiskRead(leg, into, position)) {
    readDirect(blockingCalls(leg), leg.device, into, position, done);
  } else readUncached(blockingCalls(leg), leg.device, into, position, done);
  return failure ?? checkEnd(leg, at);
}

/** Unlike a file system, a disk never serves a direct read from the page cache. */
function isDirectDiskRead(
  { device, direct }: CopyLeg,
  into: Uint8Array,
  position: number,
): boolean {
  if (direct === null || device.kind !== 'block') return false;
  const { blockBytes } = direct;
  return position % blockBytes === 0 && into.length % blockBytes === 0 && isPageAligned(into);
}

function blockingCalls({ call }: WatchedLeg): ReadCalls {
  return {
    drop: (fd, position, length, ended) =>
      ended(call(() => fadviseSync(fd, 'dontNeed', position, length))),
    open: (path, flags, ended) => ended(call(() => withNode(() => fs.openSync(path, flags)))),
    read: (fd, into, position, ended) => ended(call(() => preadSync(fd, into, position))),
    close: (fd, ended) => {
      call(() =>
        withNode(() => {
          fs.closeSync(fd);
          return 0;
        }),
      );
      ended();
    },
  };
}

/** Fails a read if the leg is too short now: its zeroes may be lost data. */
function checkEnd(leg: WatchedLeg, at: number): IoError | null {
  const { end } = leg;
  return end !== null && leg.call(() => isShort(end)) ? endOfLeg(leg, at) : null;
}

function endOfLeg({ device }: CopyLeg, at: number): IoError {
  return ioError(END_OF_DEVICE, `${device.path}: ends before byte ${at} of the leg`);
}

/**
 * Punches a hole in pieces, because each call has a time limit, and a disk may need as long for it
 * as for writing.
 */
function makeHoles(leg: WatchedLeg, at: number, length: number): IoError | null {
  for (const unit of unitsOf({ offset: at, length }, HOLE_BYTES_MAX)) {
    const error = makeHole(leg, unit.offset, unit.length);
    if (error !== null) return error;
  }
  return null;
}

function makeHole(leg: WatchedLeg, at: number, length: number): IoError | null {
  const whole = { offset: leg.offsetBytes + at, length };
  const { head, body, tail } = splitAtBlocks(
    leg.direct?.allocationBytes ?? cachedZeroing(leg.device).blockBytes,
    whole,
  );
  const punched = leg.call((fd) => {
    beginFallocate(leg.device);
    const result = fallocateSync(fd, 'punchHole', body.offset, body.length);
    endFallocate(leg.device);
    return result;
  });
  if (punched !== 0) return writeZeroes(leg, whole);
  return writeZeroes(leg, head) ?? writeZeroes(leg, tail);
}

/** `range` counts from the start of the device. */
function writeZeroes(leg: WatchedLeg, range: ByteRange): IoError | null {
  const end = endOf(range);
  for (let at = range.offset; at < end; at += ZEROES.length) {
    const error = writeFully(leg, ZEROES.subarray(0, end - at), at - leg.offsetBytes);
    if (error !== null) return error;
  }
  return null;
}

/**
 * Starts the writeback, which blocks while the queue of the disk is full. Otherwise the disk would
 * work in the pauses that are meant for clients. Waiting for it would take an error from the next flush.
 */
function writeToDisk(leg: WatchedLeg, from: Uint8Array, at: number): IoError | null {
  const error = writeFully(leg, from, at);
  if (error === null && leg.direct === null && !leg.device.traits.inMemory)
    leg.call((fd) => fadviseSync(fd, 'dontNeed', leg.offsetBytes + at, from.length));
  return error;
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
