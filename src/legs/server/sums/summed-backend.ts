/**
 * The backend of a served leg, with checksums: writes set them, and whatever tells of the data is verified.
 *
 *   operation   a block that fails its sum              a block without a sum
 *   ─────────── ─────────────────────────────────────── ───────────────────────────────
 *   read        fails with FAILED_CHECKSUM              gets one if the read is uncached
 *   digest      the same                                gets one
 *   holes       a hole there is reported as data        gets one in a hole
 *
 * In a zone that has been open since a crash, the error is UNDECIDED instead. Raw operations are not verified.
 *
 * No two writes to one block may be in flight. A read beside a write may fail although nothing is
 * damaged, so the caller repeats it alone (data-export.ts).
 */

import { type ByteRange, between, commonBytes, endOf } from '../../../core/byte-ranges.ts';
import { invariant } from '../../../core/invariant.ts';
import {
  damagedSectors,
  type Sum,
  type Sums,
  UNKNOWN_SUM,
  VERDICTS,
  type Verdict,
} from '../../../core/sums.ts';
import { type ByteCount, type ByteOffset, byteOffset, type LegIndex } from '../../../core/units.ts';
import {
  type Histories,
  olderCandidates,
} from '../../../engine/checksums/journal/block-history.ts';
import { blocksIn, partialBlocks, wholeBlocks } from '../../../engine/checksums/sum-layout.ts';
import type { SumTable } from '../../../engine/checksums/sum-table.ts';
import type {
  AllocationOperation,
  AllocationRun,
  Backend,
  DigestOperation,
  Done,
  IoError,
  Operation,
  ReadOperation,
} from '../../../io/backend.ts';
import { SUM_BLOCK_BYTES, sumsOf } from '../../../io/block-sums.ts';
import { FAILED_CHECKSUM, ioError, isRejection, UNDECIDED } from '../../../io/syscalls/io-error.ts';
import type { PayloadPool } from '../../../nbd/server/payload-buffers.ts';
import { SummedWrites, sectorsIn } from './summed-writes.ts';

/** Whole blocks, as an operation has read them. */
interface Reading extends ByteRange {
  readonly sums: Sums;
  /** See `SummedWrites.beginLearning`. Null: it may come from the page cache, and sets no sum. */
  readonly endLearning: (() => boolean) | null;
}

const NO_HISTORIES: Histories = new Map();

export class SummedBackend implements Backend {
  readonly writes: SummedWrites;
  readonly #leg: Backend;
  readonly #buffers: PayloadPool;

  constructor(leg: Backend, buffers: PayloadPool) {
    this.#leg = leg;
    this.#buffers = buffers;
    this.writes = new SummedWrites(leg, buffers);
  }

  submit(operation: Operation, done: Done): void {
    const { table } = this.writes;
    const { kind } = operation;
    if (kind === 'write' || kind === 'zero') this.writes.write(operation, done);
    else if (kind === 'flush') this.writes.flush(operation, done);
    else if (kind === 'digest' && operation.verdicts) this.#judge(operation, done);
    else if (table === null || kind === 'writeLog' || isRaw(operation))
      this.#leg.submit(operation, done);
    else if (kind === 'read') this.#read(table, operation, done);
    else if (kind === 'digest') this.#digest(table, operation, done);
    else this.#findHoles(table, operation, done);
  }

  prefetch(leg: LegIndex, offset: ByteOffset, length: ByteCount): void {
    this.#leg.prefetch(leg, offset, length);
  }

  #read(table: SumTable, read: ReadOperation, done: Done): void {
    const range = { offset: read.offset, length: read.into.length };
    const whole = wholeBlocks(table.layout, range);
    if (whole.length === range.length) {
      this.#readBlocks(table, read, done);
      return;
    }
    const partial = partialBlocks(table.layout, range);
    const ended = afterAll(partial.length + Number(whole.length > 0), done);
    for (const block of partial) this.#readPart(table, read, block, ended);
    if (whole.length === 0) return;
    const into = within(read.into, range, whole);
    this.#readBlocks(table, { ...read, offset: byteOffset(whole.offset), into }, ended);
  }

  /**
   * Reads all of `block`, and gives `read` its part of it. Sectors that were written since the block became
   * corrupt have no checksum, so only a repair gets them, which reads without the cache.
   */
  #readPart(table: SumTable, read: ReadOperation, block: ByteRange, done: Done): void {
    const range = { offset: read.offset, length: read.into.length };
    const [part = block] = commonBytes([block], [range]);
    const buffer = this.#buffers.take(block.length);
    const into = buffer.data(block.length);
    this.#readBlocks(table, { ...read, offset: byteOffset(block.offset), into }, (failure) => {
      const isSound = read.uncached && isRejection(failure) && isRewritten(table, block, part);
      const error = isSound ? null : failure;
      if (error === null) within(read.into, range, part).set(within(into, block, part));
      buffer.release();
      done(error);
    });
  }

  #readBlocks(table: SumTable, read: ReadOperation, done: Done): void {
    const { offset, into, uncached } = read;
    const { length } = into;
    const endLearning = uncached ? this.writes.beginLearning({ offset, length }) : null;
    // While the leg is read.
    table.load({ offset, length }, ignore);
    this.#leg.submit(read, (error) => {
      const sums = error === null ? sumsOf(into) : [];
      this.#verify(table, { offset, length, sums, endLearning }, error, done);
    });
  }

  /** Parts of blocks are not verified. Equal digests only spare a copy, and differing ones lead to a read. */
  #digest(table: SumTable, digest: DigestOperation, done: Done): void {
    const whole = wholeBlocks(table.layout, digest);
    const endLearning = this.writes.beginLearning(whole);
    let sums: Sums = [];
    const inspect = (data: Uint8Array): void => {
      if (whole.length > 0) sums = sumsOf(within(data, digest, whole));
    };
    this.#leg.submit({ ...digest, inspect }, (error) =>
      this.#verify(table, { ...whole, sums, endLearning }, error, done),
    );
  }

  #judge({ leg, offset, length, into }: DigestOperation, done: Done): void {
    const { table } = this.writes;
    into.fill(VERDICTS.unknown);
    const whole = table && wholeBlocks(table.layout, { offset, length });
    if (table === null || !whole?.length) {
      done(null);
      return;
    }
    const buffer = this.#buffers.take(whole.length);
    const data = buffer.data(whole.length);
    this.#leg.submit({ kind: 'read', leg, offset, into: data, uncached: true }, (error) => {
      const found = error === null ? sumsOf(data) : [];
      buffer.release();
      table.readHistories(whole, (histories) =>
        table.load(whole, () => {
          if (table === this.writes.table) into.set(judgeBlocks(table, whole, found, histories));
          done(error);
        }),
      );
    });
  }

  #verify(table: SumTable, reading: Reading, error: IoError | null, done: Done): void {
    const { offset, sums, endLearning } = reading;
    if (error !== null || sums.length === 0) {
      endLearning?.();
      done(error);
      return;
    }
    invariant(sums.length === blocksIn(table.layout, reading), 'each block of a read is verified');
    table.load(reading, () => {
      const mayLearn = endLearning?.() === true;
      if (table === this.writes.table && !table.matches(offset, sums)) {
        const isCorrupt = judgeBlocks(table, reading, sums, NO_HISTORIES).includes(
          VERDICTS.corrupt,
        );
        const code = isCorrupt ? FAILED_CHECKSUM : UNDECIDED;
        done(ioError(code, `the data from byte ${offset} on fails its checksums`));
        return;
      }
      if (mayLearn && !table.journal.isFull && table.hasUnknown(reading)) {
        this.writes.onChange();
        table.adopt(reading, sums);
      }
      done(null);
    });
  }

  #findHoles(table: SumTable, allocation: AllocationOperation, done: Done): void {
    const endLearning = this.writes.beginLearning(allocation);
    const { into, runsMax } = allocation;
    this.#leg.submit(allocation, (error) => {
      const mayLearn = endLearning() && error === null && !table.journal.isFull;
      if (mayLearn) this.writes.onChange();
      let offset: number = allocation.offset;
      for (const { length, hole } of into.splice(0)) {
        if (hole) addHole(table, { offset, length }, mayLearn, into);
        else addRun(into, length, false);
        offset += length;
      }
      into.splice(runsMax);
      done(error);
    });
  }
}

/** `block` is loaded, and fails its sum. */
function isRewritten(table: SumTable, block: ByteRange, part: ByteRange): boolean {
  const [sum = UNKNOWN_SUM] = table.get(block);
  const before = sectorsIn(block, between(block.offset, part.offset));
  const after = sectorsIn(block, between(endOf(part), block.offset + SUM_BLOCK_BYTES));
  return (damagedSectors(sum) & ~before & ~after) === 0;
}

/** `range` is loaded, and was read with the sums `found`. */
function judgeBlocks(
  table: SumTable,
  range: ByteRange,
  found: Sums,
  histories: Histories,
): Verdict[] {
  const expected = table.get(range);
  return Array.from(found, (sum: Sum, block) => {
    const offset = range.offset + block * table.layout.blockBytes;
    if (expected[block] === UNKNOWN_SUM) return VERDICTS.unknown;
    if (expected[block] === sum) return VERDICTS.verified;
    if (!table.journal.zones.isHeld(offset)) return VERDICTS.corrupt;
    return olderCandidates(histories.get(offset)).includes(sum)
      ? VERDICTS.older
      : VERDICTS.undecided;
  });
}

/** A file system that has lost an extent reports a hole. As data, it is read, and fails its sums. */
function addHole(table: SumTable, hole: ByteRange, mayLearn: boolean, runs: AllocationRun[]): void {
  const end = endOf(hole);
  for (let offset = hole.offset; offset < end; ) {
    const data = table.findPossibleData(between(offset, end)) ?? between(end, end);
    const zeroes = between(offset, data.offset);
    if (mayLearn) table.learnZeroes(wholeBlocks(table.layout, zeroes));
    addRun(runs, zeroes.length, true);
    addRun(runs, data.length, false);
    offset = endOf(data);
  }
}

function addRun(runs: AllocationRun[], length: number, hole: boolean): void {
  const last = runs.at(-1);
  if (last?.hole === hole) runs[runs.length - 1] = { length: last.length + length, hole };
  else if (length > 0) runs.push({ length, hole });
}

/** The bytes of `part` in `data`, which has those of `range`. */
const within = (data: Uint8Array, range: ByteRange, part: ByteRange): Uint8Array =>
  data.subarray(part.offset - range.offset, endOf(part) - range.offset);

/** Calls `done` with the first error, when the result has been called `count` times. */
function afterAll(count: number, done: Done): Done {
  let left = count;
  let first: IoError | null = null;
  return (error) => {
    invariant(left > 0, 'each part of a read ends once');
    first ??= error;
    left -= 1;
    if (left === 0) done(first);
  };
}

const isRaw = (operation: Operation): boolean =>
  (operation.kind === 'read' || operation.kind === 'digest') && operation.raw === true;

function ignore(): void {}
