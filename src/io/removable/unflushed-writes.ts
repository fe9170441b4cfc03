/**
 * Keeps copies of the writes that a disk has accepted since its last flush. If it is unplugged, its cache
 * and its page cache are lost, and these writes are repeated when it returns.
 *
 * Writes are numbered in the order in which they end. A flush covers those that had ended when it began.
 */

import {
  type ByteRange,
  type ByteRanges,
  joinRanges,
  NO_BYTES,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { invariant } from '../../core/invariant.ts';
import { byteCount, byteOffset, type LegIndex } from '../../core/units.ts';
import type { WriteOperation, ZeroOperation } from '../backend.ts';
import type { CopyAccess, CopyBuffer } from '../copy/copy-access.ts';

export type Write = WriteOperation | ZeroOperation;

export const rangeOf = (write: Write): ByteRange => ({
  offset: write.offset,
  length: write.kind === 'write' ? write.from.length : write.length,
});

interface KeptWrite extends ByteRange {
  readonly number: number;
  /** Null: it has written zeroes, or is durable. */
  readonly data: CopyBuffer | null;
  /** It is repeated with all its options, so that a trim stays a trim. Null: it has written data. */
  readonly zero: ZeroOperation | null;
  /** It had FUA, so it is only kept to protect its bytes from the repetition of an earlier write. */
  readonly isDurable: boolean;
}

/** What a write counts at least, so that small ones cannot use much more memory than large ones. */
const WRITE_BYTES_MIN = 4096;

const weightOf = ({ data, length }: KeptWrite): number =>
  data === null ? WRITE_BYTES_MIN : Math.max(WRITE_BYTES_MIN, length);

export class UnflushedWrites {
  /** The memory that the copies take. */
  bytes = 0;
  /** The number of the latest write. The first stands for those of an earlier process. */
  latest = 1;
  /** The writes up to this number are durable. */
  flushed = 0;
  readonly #buffers: Pick<CopyAccess, 'take'>;
  #kept: KeptWrite[] = [];
  #lastSkipped = 1;
  #lastCopied = 0;

  constructor(buffers: Pick<CopyAccess, 'take'>) {
    this.#buffers = buffers;
  }

  /** True if clients have writes on the disk that would be lost with its cache. */
  get hasWritesOfClients(): boolean {
    return this.#kept.length > 0 || this.#lastSkipped > this.flushed;
  }

  /**
   * What `repetitions` lacks. `copies`: only data that recovery has copied from other legs. `writes`: also
   * writes of clients.
   */
  get lacks(): 'nothing' | 'copies' | 'writes' {
    if (this.#lastSkipped > this.flushed) return 'writes';
    return this.#lastCopied > this.flushed ? 'copies' : 'nothing';
  }

  /** The bytes of the kept writes that are not durable. */
  get ranges(): ByteRanges {
    return joinRanges(this.#kept.filter(({ isDurable }) => !isDurable));
  }

  /** The write has ended, and its data is still valid. */
  keep(write: Write): void {
    this.latest += 1;
    const { fua: isDurable } = write;
    if (isDurable && this.#kept.length === 0) return;
    const { offset, length } = rangeOf(write);
    const data = write.kind === 'write' && !isDurable ? this.#copyOf(write.from) : null;
    const zero = write.kind === 'zero' ? write : null;
    const kept = { number: this.latest, offset, length, data, zero, isDurable };
    this.#kept.push(kept);
    this.bytes += weightOf(kept);
  }

  #copyOf(from: Uint8Array): CopyBuffer {
    const buffer = this.#buffers.take(from.length);
    buffer.data(from.length).set(from);
    return buffer;
  }

  /** A write has ended that is not kept. Earlier ones could undo it, so they are given up, too. */
  skip(): void {
    this.latest += 1;
    this.#lastSkipped = this.latest;
    this.#release(this.#kept.length);
  }

  /** A copy worker has written to the disk. Earlier writes have the same data where they overlap, or older. */
  noteCopy(range: ByteRange): void {
    this.latest += 1;
    this.#lastCopied = this.latest;
    if (this.#kept.length === 0) return;
    const kept = { ...range, number: this.latest, data: null, zero: null, isDurable: true };
    this.#kept.push(kept);
    this.bytes += weightOf(kept);
  }

  /** The writes up to `number` are durable, or their loss was reported. */
  forget(number: number): void {
    this.flushed = Math.max(this.flushed, number);
    const firstKept = this.#kept.findIndex((kept) => kept.number > number);
    this.#release(firstKept < 0 ? this.#kept.length : firstKept);
  }

  #release(count: number): void {
    for (const kept of this.#kept.splice(0, count)) {
      kept.data?.release();
      this.bytes -= weightOf(kept);
    }
  }

  /** The operations that bring the disk back to what it had; they must run one after the other. */
  repetitions(leg: LegIndex): Write[] {
    const writes: Write[] = [];
    // A crash during the repetition must not leave older data in the place of a durable write.
    let durable: ByteRanges = NO_BYTES;
    for (const kept of this.#kept.toReversed()) {
      const range = { offset: kept.offset, length: kept.length };
      if (kept.isDurable) durable = joinRanges([...durable, range]);
      else for (const part of withoutBytes([range], durable)) writes.push(partOf(kept, part, leg));
    }
    return writes.reverse();
  }
}

function partOf(kept: KeptWrite, { offset, length }: ByteRange, leg: LegIndex): Write {
  const place = { leg, offset: byteOffset(offset), fua: false };
  if (kept.zero !== null) return { ...kept.zero, ...place, length: byteCount(length) };
  invariant(kept.data !== null, 'a write that is not durable is kept with its data');
  const start = offset - kept.offset;
  const from = kept.data.data(kept.length).subarray(start, start + length);
  return { kind: 'write', ...place, from };
}
