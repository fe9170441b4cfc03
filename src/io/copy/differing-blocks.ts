/**
 * Narrows a piece of the mirror down to the blocks in which legs differ, by asking the legs for
 * digests (block-digests.ts). The copier and the comparer then transfer only these blocks.
 */

import { type ByteRange, between, endOf } from '../../core/byte-ranges.ts';
import { byteCount, byteOffset, type LegIndex } from '../../core/units.ts';
import type { DigestOperation, IoError, ReadOperation } from '../backend.ts';
import { areZeroes, digestAt, digestsLength, FINE_BYTES } from '../block-digests.ts';
import type { Steps } from './copy-access.ts';

/** A set of blocks of one piece of the mirror. Blocks count from its start; the last may be short. */
export class BlockSet {
  readonly piece: ByteRange;
  readonly #has: Uint8Array;

  /** Contains each block of `piece` that `isMember` accepts; it gets the block's offsets in the piece. */
  constructor(piece: ByteRange, isMember?: (from: number, to: number) => boolean) {
    const { length } = piece;
    this.piece = piece;
    this.#has = new Uint8Array(Math.ceil(length / FINE_BYTES)).fill(1);
    if (isMember === undefined) return;
    for (let from = 0; from < length; from += FINE_BYTES) {
      if (!isMember(from, Math.min(from + FINE_BYTES, length))) this.#has[from / FINE_BYTES] = 0;
    }
  }

  get isEmpty(): boolean {
    return !this.#has.includes(1);
  }

  /** `from`: an offset in the piece. */
  has(from: number): boolean {
    return this.#has[Math.floor(from / FINE_BYTES)] === 1;
  }

  filter(isKept: (from: number, to: number) => boolean): BlockSet {
    return new BlockSet(this.piece, (from, to) => this.has(from) && isKept(from, to));
  }

  /** Removes the blocks that lie completely within `range`, which is in bytes of the mirror. */
  delete(range: ByteRange): void {
    const { offset, length } = this.piece;
    const first = Math.ceil(Math.max(0, range.offset - offset) / FINE_BYTES);
    const to = endOf(range) - offset;
    const last = to >= length ? this.#has.length : Math.floor(to / FINE_BYTES);
    if (first < last) this.#has.fill(0, first, last);
  }

  /** Adjacent blocks together, in bytes of the mirror. */
  ranges(): ByteRange[] {
    const { offset, length } = this.piece;
    const ranges: ByteRange[] = [];
    for (let first = this.#has.indexOf(1); first >= 0; ) {
      const gap = this.#has.indexOf(0, first);
      const to = gap < 0 ? length : gap * FINE_BYTES;
      ranges.push(between(offset + first * FINE_BYTES, offset + to));
      first = gap < 0 ? -1 : this.#has.indexOf(1, gap);
    }
    return ranges;
  }
}

/** Reads `blocks` to their places in `data`, which is the buffer of their piece. */
export function readOperations(
  leg: LegIndex,
  blocks: BlockSet,
  data: Uint8Array,
  flags: Pick<ReadOperation, 'sparse' | 'uncached' | 'raw'>,
): ReadOperation[] {
  return blocks.ranges().map(({ offset, length }) => {
    const from = offset - blocks.piece.offset;
    const into = data.subarray(from, from + length);
    return { kind: 'read', leg, offset: byteOffset(offset), into, ...flags };
  });
}

/** Digests of blocks of this size are 0.05 % of the data. */
const COARSE_BYTES = 64 * 1024;

export function digestOperation(
  leg: LegIndex,
  range: ByteRange,
  blockBytes: number,
): DigestOperation {
  const [offset, length] = [byteOffset(range.offset), byteCount(range.length)];
  const into = new Uint8Array(digestsLength(length, blockBytes));
  return { kind: 'digest', leg, offset, length, blockBytes, into };
}

export function haveEqualDigest(one: Uint8Array, other: Uint8Array, block: number): boolean {
  return Buffer.compare(digestAt(one, block), digestAt(other, block)) === 0;
}

export interface Differences {
  readonly blocks: BlockSet;
  /** The legs have equal data other than zeroes. */
  readonly shareData: boolean;
}

export type OnError = (error: IoError | null) => void;

/** Compares the digests of two legs. `onError` gets the results of the second. Null: one has sent none, for example because of a bad sector. */
export function* findDifferences(
  legs: readonly [LegIndex, LegIndex],
  piece: ByteRange,
  onError?: OnError,
): Steps<Differences | null> {
  const blocks = new BlockSet(piece);
  const shareData = yield* deleteEqual(legs, blocks, COARSE_BYTES, onError);
  if (shareData === null) return null;
  if (shareData && !blocks.isEmpty) yield* deleteEqual(legs, blocks, FINE_BYTES);
  return { blocks, shareData };
}

/** Removes the blocks with equal digests from `blocks`. Returns `shareData`, or null after an error. */
function* deleteEqual(
  legs: readonly [LegIndex, LegIndex],
  blocks: BlockSet,
  blockBytes: number,
  onError?: OnError,
): Steps<boolean | null> {
  const pairs = blocks.ranges().map((range) => ({
    range,
    one: digestOperation(legs[0], range, blockBytes),
    other: digestOperation(legs[1], range, blockBytes),
  }));
  const errors = yield pairs.flatMap(({ one, other }) => [one, other]);
  for (const pair of pairs.keys()) onError?.(errors[2 * pair + 1] ?? null);
  if (errors.some((error) => error !== null)) return null;
  let shareData = false;
  for (const { range, one, other } of pairs) {
    for (const [block, part] of partsOf(range, blockBytes).entries()) {
      if (!haveEqualDigest(one.into, other.into, block)) continue;
      blocks.delete(part);
      shareData ||= !areZeroes(digestAt(one.into, block));
    }
  }
  return shareData;
}

/** The parts of `piece` that are known to read as zeroes. */
export function* findZeroes(
  leg: LegIndex,
  piece: ByteRange,
  onError?: OnError,
): Steps<ByteRange[]> {
  const operation = digestOperation(leg, piece, COARSE_BYTES);
  const [error = null] = yield [operation];
  onError?.(error);
  if (error !== null) return [];
  const parts = partsOf(piece, COARSE_BYTES);
  return parts.filter((_, block) => areZeroes(digestAt(operation.into, block)));
}

/** Cuts a range into parts of `bytes`, counted from its start; the last may be shorter. */
export function partsOf({ offset, length }: ByteRange, bytes: number): ByteRange[] {
  return Array.from({ length: Math.ceil(length / bytes) }, (_, place) => ({
    offset: offset + place * bytes,
    length: Math.min(bytes, length - place * bytes),
  }));
}
