/**
 * Zeroes a range of a leg on another server than `leg serve`, and leaves out what reads as zeroes already.
 * Such a server may offer discards and yet allocate the zeroes, so the discard of mkfs would fill a sparse
 * image. qemu does that since version 9.1, unless it has `discard=unmap`.
 *
 * Source: BDRV_O_UNMAP in bdrv_co_do_pwrite_zeroes, qemu block/io.c.
 */

import { type ByteOffset, byteCount, byteOffset } from '../../core/units.ts';
import type { AllocationRun, Done, IoError, ZeroOperation } from '../../io/backend.ts';
import type { LegOperation } from './wire-operations.ts';

const RUNS_MAX = 256;
const QUERY_BYTES_MAX = 1024 * 1024 * 1024;

type Run = (operation: LegOperation) => Promise<IoError | null>;

export async function zeroAroundHoles(
  zero: ZeroOperation,
  submit: (operation: LegOperation, done: Done) => void,
): Promise<IoError | null> {
  const run: Run = (operation) => new Promise((done) => submit(operation, done));
  let offset = zero.offset;
  let hasSkipped = false;
  while (offset < zero.offset + zero.length) {
    const zeroing: Promise<IoError | null>[] = [];
    for (const { length, hole } of await findRuns(zero, offset, run)) {
      if (hole) hasSkipped = true;
      else zeroing.push(run({ ...zero, offset, length: byteCount(length) }));
      offset = byteOffset(offset + length);
    }
    const error = (await Promise.all(zeroing)).find((result) => result !== null);
    if (error !== undefined) return error;
  }
  // A hole may come from an earlier request that is not durable yet.
  return zero.fua && hasSkipped ? await run({ kind: 'flush', leg: zero.leg }) : null;
}

/** The next runs of `zero`, from `offset` on. What the server cannot describe counts as data. */
async function findRuns(
  zero: ZeroOperation,
  offset: ByteOffset,
  run: Run,
): Promise<AllocationRun[]> {
  const length = byteCount(Math.min(zero.offset + zero.length - offset, QUERY_BYTES_MAX));
  const into: AllocationRun[] = [];
  const error = await run({
    kind: 'allocation',
    leg: zero.leg,
    offset,
    length,
    runsMax: RUNS_MAX,
    into,
  });
  return error === null && into.length > 0 ? into : [{ length, hole: false }];
}
