/**
 * Keeps the checksums of a served leg up to date with its writes. They are computed from the payloads, and
 * recorded when a write has succeeded. A block that may have either of two versions loses its sum.
 *
 * A write is answered when the kernel has its record, so a killed server knows every answered write. A flush
 * does not wait for the journal, unless that lags behind.
 *
 * A block that is written in part is read first:
 *
 *   what it had                     its sum
 *   ─────────────────────────────── ───────────────────────────────────────────────────────────
 *   matches its sum                 that of this data with the payload laid over it
 *   fails its sum                   one that names its corrupt sectors, until all were written
 *   has no sum, or cannot be read   none, because the rest of it may be damaged
 */

import {
  type ByteRange,
  between,
  commonBytes,
  endOf,
  overlaps,
} from '../../../core/byte-ranges.ts';
import { partOf } from '../../../core/bytes.ts';
import { invariant } from '../../../core/invariant.ts';
import {
  damagedSectors,
  marksDamage,
  type Sum,
  type Sums,
  sumOfDamage,
  UNKNOWN_SUM,
  ZERO_SUM,
} from '../../../core/sums.ts';
import { byteOffset, SECTOR_BYTES } from '../../../core/units.ts';
import { partialBlocks, wholeBlocks } from '../../../engine/checksums/sum-layout.ts';
import type { SumTable } from '../../../engine/checksums/sum-table.ts';
import type { Backend, Done, FlushOperation, WriteOperation } from '../../../io/backend.ts';
import { overlaySums, SUM_BLOCK_BYTES, sumsOf } from '../../../io/block-sums.ts';
import { rangeOf, type Write } from '../../../io/removable/unflushed-writes.ts';
import type { PayloadPool } from '../../../nbd/server/payload-buffers.ts';
import { JournalLag } from './journal-lag.ts';

/** A block that is written in part, and its sum after that. */
interface Merge extends ByteRange {
  readonly sum: Sum;
}

const NO_MERGES: readonly Merge[] = [];

export class SummedWrites {
  /** No mirror will ever write the bytes from here on. */
  usedBytes = Number.POSITIVE_INFINITY;
  /** Set while a file has sums that writes would make outdated. A write waits for its result. */
  beforeWrite: (() => Promise<unknown>) | null = null;
  /** Called before the journal changes. */
  onChange: () => void = () => {};
  readonly #leg: Backend;
  readonly #buffers: PayloadPool;
  /** The reads in flight that may give sums. What was read before a sum became unknown must not be its successor. */
  readonly #learning = new Set<ByteRange>();
  #lag = new JournalLag();
  /** The offsets of the blocks that failed their sums when they were written in part after a crash. */
  readonly #damaged = new Set<number>();
  #table: SumTable | null = null;
  /** Counts the events after which the leg may lack a write that was in flight, although that succeeds. */
  #doubts = 0;

  constructor(leg: Backend, buffers: PayloadPool) {
    this.#leg = leg;
    this.#buffers = buffers;
  }

  /** Null: the leg has no checksums. */
  get table(): SumTable | null {
    return this.#table;
  }

  use(table: SumTable | null): void {
    this.#table = table;
    this.#lag = new JournalLag();
    this.#damaged.clear();
    this.#doubt();
  }

  /** Call it before a read, and its result once afterwards. That says whether the data may give sums. */
  beginLearning({ offset, length }: ByteRange): () => boolean {
    const range = { offset, length };
    this.#learning.add(range);
    return () => this.#learning.delete(range);
  }

  #stopLearning(forgotten: ByteRange): void {
    for (const range of this.#learning) {
      if (overlaps([range], forgotten)) this.#learning.delete(range);
    }
  }

  get damagedOffsets(): number[] {
    return [...this.#damaged];
  }

  /** The leg may have lost its cache. The other blocks keep their sums: a failing disk needs them most. */
  forgetUnflushed(): void {
    this.#doubt();
    this.onChange();
    this.#table?.forgetUnflushed();
  }

  /** Calls `done` when the blocks that `range` touches have no sum, also after a crash. */
  forget(range: ByteRange, done: () => void): void {
    const table = this.#table;
    this.#learning.clear();
    this.onChange();
    table?.forget(range);
    if (table === null) done();
    else table.journal.whenDurable(() => done());
  }

  flush(flush: FlushOperation, done: Done): void {
    const [journal, lag] = [this.#table?.journal, this.#lag];
    const point = journal?.zones.beginFlush();
    this.#leg.submit(flush, (error) => {
      if (error !== null || !journal || !point) return done(error);
      this.onChange();
      journal.zones.endFlush(point);
      journal.whenStored(lag.findOverdue(journal), true, () => done(null));
    });
  }

  write(write: Write, done: Done): void {
    if (this.beforeWrite === null) this.#open(write, done);
    else this.#openAfter(this.beforeWrite(), write, done);
  }

  /** Apart from `write`, which would otherwise allocate the context of this closure at each call. */
  #openAfter(preparation: Promise<unknown>, write: Write, done: Done): void {
    void preparation.then(() => this.#open(write, done));
  }

  #open(write: Write, done: Done): void {
    const [table, range] = [this.#table, rangeOf(write)];
    if (table === null) {
      this.#write(null, write, range, done);
      return;
    }
    const { journal } = table;
    this.onChange();
    journal.beginWrite(range, (zones) => {
      if (table !== this.#table) {
        this.write(write, done);
        return;
      }
      this.#write(table, write, range, (error) => {
        journal.zones.endWrite(zones);
        const ticket = journal.store(false);
        if (table === this.#table) this.#lag.add(ticket, journal);
        journal.whenStored(ticket, false, () => done(error));
      });
    });
  }

  /** Calls `done` when the table has the result. */
  #write(table: SumTable | null, write: Write, range: ByteRange, done: Done): void {
    const doubts = this.#doubts;
    const issue = (merges: readonly Merge[]): void =>
      this.#leg.submit(durableIfMarked(write, merges), (error) => {
        if (error === null && doubts === this.#doubts) {
          this.#record(table, write, range, merges);
          done(null);
        } else if (table !== null && table === this.#table && write.kind === 'write') {
          table.load(range, () => {
            this.#recordDoubt(table, write, range, merges);
            done(error);
          });
        } else {
          this.forget(range, () => done(error));
        }
      });
    if (table === null || wholeBlocks(table.layout, range).length === range.length)
      issue(NO_MERGES);
    else this.#mergeAll(table, write, issue);
  }

  #doubt(): void {
    this.#doubts += 1;
    this.#learning.clear();
  }

  #record(table: SumTable | null, write: Write, range: ByteRange, merges: readonly Merge[]): void {
    if (table === null) return;
    const whole = wholeBlocks(table.layout, range);
    invariant(
      whole.length === range.length || merges.length > 0,
      'a block that was written in part does not keep its old checksum',
    );
    if (whole.length > 0)
      table.put(whole, write.kind === 'zero' ? ZERO_SUM : sumsOf(payloadIn(write, whole)));
    for (const merge of merges) {
      const { offset, sum } = merge;
      if (sum === UNKNOWN_SUM) this.#stopLearning(merge);
      table.put(merge, [sum]);
      this.#damaged.delete(offset);
      if (marksDamage(sum) && table.journal.zones.isHeld(offset)) this.#damaged.add(offset);
    }
  }

  /** A block keeps a sum that the write does not change, so a heal that fails does not hide the damage. */
  #recordDoubt(
    table: SumTable,
    write: WriteOperation,
    range: ByteRange,
    merges: readonly Merge[],
  ): void {
    this.#learning.clear();
    const whole = wholeBlocks(table.layout, range);
    if (whole.length > 0) keepUnchanged(table, whole, sumsOf(payloadIn(write, whole)));
    for (const merge of merges) keepUnchanged(table, merge, [merge.sum]);
  }

  /** Without promises, which would wait until the ring lets Node run (io/uring/ring-loop.ts). */
  #mergeAll(table: SumTable, write: Write, done: (merges: readonly Merge[]) => void): void {
    const blocks = partialBlocks(table.layout, rangeOf(write));
    const merges: Merge[] = [];
    const add = (merge: Merge): void => {
      merges.push(merge);
      invariant(merges.length <= blocks.length, 'each partial block is merged once');
      if (merges.length === blocks.length) done(merges);
    };
    for (const block of blocks) {
      table.load(block, () => this.#merge(write, block, table.get(block)[0] as Sum, add));
    }
  }

  #merge(write: Write, block: ByteRange, expected: Sum, done: (merge: Merge) => void): void {
    const [part = block] = commonBytes([block], [rangeOf(write)]);
    const buffer = this.#buffers.take(block.length);
    const into = buffer.data(block.length);
    const read = { kind: 'read', leg: write.leg, offset: byteOffset(block.offset), into } as const;
    this.#leg.submit(read, (error) => {
      const written = write.kind === 'zero' ? part.length : payloadIn(write, part);
      const { before, after } = overlaySums(into, part.offset - block.offset, written);
      buffer.release();
      if (error !== null || expected === UNKNOWN_SUM) {
        done({ ...block, sum: UNKNOWN_SUM });
        return;
      }
      const isRight = before === expected || after === expected;
      const unused = between(
        Math.min(this.usedBytes, endOf(block)),
        block.offset + SUM_BLOCK_BYTES,
      );
      const sound = sectorsIn(block, part) | sectorsIn(block, unused);
      const damaged = isRight ? 0 : damagedSectors(expected) & ~sound;
      done({ ...block, sum: damaged === 0 ? after : sumOfDamage(damaged) });
    });
  }
}

/** The journal must not call a sector rewritten while a power cut can bring its corrupt data back. */
const durableIfMarked = (write: Write, merges: readonly Merge[]): Write =>
  merges.some(({ sum }) => marksDamage(sum)) ? { ...write, fua: true } : write;

/** One bit for each sector of `block` that lies wholly in `part`. */
export function sectorsIn(block: ByteRange, part: ByteRange): number {
  const first = Math.max(0, Math.ceil((part.offset - block.offset) / SECTOR_BYTES));
  const end = Math.floor((endOf(part) - block.offset) / SECTOR_BYTES);
  return Math.max(0, 2 ** end - 2 ** first);
}

function payloadIn({ offset, from }: WriteOperation, part: ByteRange): Uint8Array {
  return partOf(from, part.offset - offset, part.length);
}

function keepUnchanged(table: SumTable, blocks: ByteRange, next: Sums): void {
  const isKept = (sum: Sum, block: number): boolean => sum === next[block] || marksDamage(sum);
  const kept = table.get(blocks).map((sum, block) => (isKept(sum, block) ? sum : UNKNOWN_SUM));
  table.put(blocks, kept);
}
