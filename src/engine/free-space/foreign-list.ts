/**
 * The foreign bytes (foreign-bytes.ts) as the state file lists them, so that they also read as zeroes after a
 * restart. The list may lack some of them, which can then be seen. It must never have a byte that a client has
 * written, because that would be zeroed. So a write waits until no stored list has its bytes.
 *
 *   discarded ─▶ listed ─┬─ written ───────────────────────────▶ removed before the write is answered
 *                        └─ zeroed or copied ─▶ legs flushed ─▶ removed
 */
import {
  type ByteRange,
  type ByteRanges,
  between,
  commonBytes,
  endOf,
  joinRanges,
  largestRanges,
  NO_BYTES,
  overlaps,
  withBytes,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import type { StoredForeignBytes } from '../effect.ts';
import { type LegMask, NO_LEGS, union } from '../leg-mask.ts';

/** An empty ext4 of 20 TB has about 10,000 free extents. */
const RANGES_MAX = 16_384;
/**
 * A large copy would cause a write of the state file for each of its requests. So once it has written `afterBytes`,
 * the bytes ahead of it leave the list, too, until it pauses.
 */
const STREAM = { afterBytes: 16 * 2 ** 20, requestBytesMin: 64 * 1024, aheadBytes: 32 * 2 ** 20 };

export class ForeignList {
  #ranges = NO_BYTES;
  /** Not yet in `#ranges`, because a discard adds its regions one by one. */
  #added: ByteRange[] = [];
  /** The legs that may have foreign bytes. */
  #legs = NO_LEGS;
  #stored: StoredForeignBytes | undefined;
  /** What the state file may list, now or after the write in flight. */
  #recorded = NO_BYTES;
  /** Foreign bytes that are left out, because a stream is about to write them. */
  #ahead = NO_BYTES;
  #streamedBytes = 0;
  #hasStreamed = false;

  /** The same object until it changes. */
  get stored(): StoredForeignBytes | undefined {
    const [ranges, legs] = [this.#settle(), this.#legs];
    if (ranges.length === 0) this.#stored = undefined;
    else if (ranges !== this.#stored?.ranges || legs !== this.#stored.legs)
      this.#stored = { ranges, legs };
    return this.#stored;
  }

  /** True if a crash now could lead to zeroes in `range`. */
  isRecorded(range: ByteRange): boolean {
    return this.#recorded.length > 0 && overlaps(this.#recorded, range);
  }

  /** `isDurable`: the state file has nothing else. Otherwise it may have `stored` or what it had. */
  noteStored(stored: StoredForeignBytes | undefined, isDurable: boolean): void {
    const ranges = stored?.ranges ?? NO_BYTES;
    if (ranges !== this.#recorded)
      this.#recorded = isDurable ? ranges : withBytes(this.#recorded, ranges);
  }

  add(range: ByteRange): void {
    const last = this.#added.at(-1);
    if (last === undefined || endOf(last) !== range.offset) this.#added.push(range);
    else this.#added[this.#added.length - 1] = between(last.offset, endOf(range));
  }

  addLegs(legs: LegMask): void {
    this.#legs = union(this.#legs, legs);
  }

  /** For another table. */
  continueWith(sizeBytes: number, legs: LegMask): void {
    this.restore();
    this.#ranges = commonBytes(this.#settle(), [between(0, sizeBytes)]);
    this.#legs = legs;
  }

  noteWrite(write: ByteRange): void {
    if (this.#settle().length + this.#ahead.length === 0) return;
    const isListed = overlaps(this.#ranges, write);
    const isLarge = write.length >= STREAM.requestBytesMin;
    if (isLarge && (isListed || overlaps(this.#ahead, write))) {
      this.#streamedBytes += write.length;
      this.#hasStreamed = true;
    }
    if (isLarge && isListed && this.#streamedBytes - write.length >= STREAM.afterBytes) {
      const ahead = commonBytes(this.#ranges, [
        { offset: endOf(write), length: STREAM.aheadBytes },
      ]);
      this.#ranges = withoutBytes(this.#ranges, ahead);
      this.#ahead = withBytes(this.#ahead, ahead);
    }
    this.#ranges = withoutBytes(this.#ranges, [write]);
    this.#ahead = withoutBytes(this.#ahead, [write]);
  }

  remove(ranges: ByteRanges): void {
    this.#ranges = withoutBytes(this.#settle(), ranges);
    this.#ahead = withoutBytes(this.#ahead, ranges);
    if (this.#ranges.length + this.#ahead.length === 0) this.#legs = NO_LEGS;
  }

  /** Call it once a second. True if the list has changed. */
  followStreams(): boolean {
    const hasPaused = !this.#hasStreamed;
    this.#hasStreamed = false;
    return hasPaused && this.restore();
  }

  /** Lists the bytes ahead of streams again. False if there are none. */
  restore(): boolean {
    this.#streamedBytes = 0;
    if (this.#ahead.length === 0) return false;
    this.#added = this.#added.concat(this.#ahead);
    this.#ahead = NO_BYTES;
    return true;
  }

  #settle(): ByteRanges {
    if (this.#added.length > 0)
      this.#ranges = withBytes(this.#ranges, joinRanges(this.#added.splice(0)));
    // With room for more, so that not every write sorts the list.
    if (this.#ranges.length > RANGES_MAX)
      this.#ranges = largestRanges(this.#ranges, RANGES_MAX - 1024);
    return this.#ranges;
  }
}
