/**
 * The checksums of a mirror or a served leg, by its bytes. There is one set for all legs, computed from
 * what clients write. Each block has its newest sum here; each change is a record of the journal.
 *
 * Ranges are whole blocks, unless a method says otherwise. Only reading sums needs their pages.
 */
import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import {
  between,
  commonBytes,
  endOf,
  joinRanges,
  NO_BYTES,
  unitsOf,
} from '../../core/byte-ranges.ts';
import { failInvariant, invariant } from '../../core/invariant.ts';
import { IMPOSSIBLE_SUM, type Sum, type Sums, UNKNOWN_SUM, ZERO_SUM } from '../../core/sums.ts';
import { coarser } from '../../schema/damage-record.ts';
import { type Histories, readHistories } from './journal/block-history.ts';
import { Journal } from './journal/journal.ts';
import type { PageBlocks } from './journal/journal-ring.ts';
import { SumCache, type SumPage } from './sum-cache.ts';
import { SumContent, type SumsData } from './sum-content.ts';
import { SumFile } from './sum-file.ts';
import {
  blocksIn,
  blocksOfPage,
  type Hash,
  pagesOf,
  SUM_BYTES,
  type SumLayout,
  touchedBlocks,
} from './sum-layout.ts';

const CACHE_BYTES = 32 * 1024 * 1024;
/** What a page needs besides its sums. */
const PAGE_OVERHEAD_BYTES = 400;

export class SumTable {
  readonly layout: SumLayout;
  readonly content: SumContent;
  readonly file = new SumFile();
  readonly journal: Journal;
  /** False: neither legs nor sums are written. */
  readonly isWritable: boolean;
  readonly #cache: SumCache;
  /** `forgetUnflushed` has passed the records before this position. */
  #forgottenEnd = 0;

  constructor(data: SumsData, hash: Hash, isWritable: boolean, pagesMax?: number) {
    const { pageBytes, blockBytes } = data.layout;
    const bytes = (pageBytes / blockBytes) * SUM_BYTES + PAGE_OVERHEAD_BYTES;
    this.layout = data.layout;
    this.content = new SumContent(data, hash);
    this.isWritable = isWritable;
    this.#cache = new SumCache(this, pagesMax ?? Math.floor(CACHE_BYTES / bytes));
    this.journal = new Journal(this, isWritable, (page) => {
      this.#cache.drop(page);
      this.content.count(page, 0);
      this.content.lostPages += 1;
    });
  }

  /** `range`: any bytes. */
  isLoaded(range: ByteRange): boolean {
    const last = this.#pageOf(endOf(range) - 1);
    for (let page = this.#pageOf(range.offset); page <= last; page += 1) {
      if (this.#cache.find(page) === null) return false;
    }
    return true;
  }

  /** Calls `ready` while the sums of `range`, any bytes, are in memory; possibly immediately. */
  load(range: ByteRange, ready: () => void): void {
    if (this.isLoaded(range)) ready();
    else this.#cache.load(pagesOf(this.layout, range), ready);
  }

  /** Calls `done` with the earlier sums of the blocks; possibly immediately. */
  readHistories(range: ByteRange, done: (histories: Histories) => void): void {
    readHistories(this, range, done);
  }

  /** False if the page of this byte has only the sums of zeroes, or only unknown ones. */
  mayHaveData(offset: number): boolean {
    return this.content.uniformSum(this.#pageOf(offset)) === null;
  }

  /** The first part of `range`, any bytes, that a sum may not call zeroes; null if there is none. Reads nothing. */
  findPossibleData(range: ByteRange): ByteRange | null {
    for (const part of unitsOf(range, this.layout.pageBytes)) {
      if (!this.mayHaveData(part.offset)) continue;
      if (this.#cache.obtain(this.#pageOf(part.offset)) === null) return part;
      const sums = this.get(touchedBlocks(this.layout, part));
      if (sums.some((sum) => sum !== ZERO_SUM && sum !== UNKNOWN_SUM)) return part;
    }
    return null;
  }

  /** The range is loaded. Blocks with `lost` bytes have no sum. */
  get(range: ByteRange, lost: ByteRanges = NO_BYTES): Int32Array {
    const sums = new Int32Array(blocksIn(this.layout, range));
    for (const part of unitsOf(range, this.layout.pageBytes)) {
      const first = this.#blockOf(part.offset);
      const own = this.#loaded(part.offset).sums.subarray(
        first,
        first + blocksIn(this.layout, part),
      );
      sums.set(own, (part.offset - range.offset) / this.layout.blockBytes);
    }
    for (const part of commonBytes(lost, [range])) {
      const blocks = touchedBlocks(this.layout, part);
      const first = (blocks.offset - range.offset) / this.layout.blockBytes;
      sums.fill(UNKNOWN_SUM, first, first + blocksIn(this.layout, blocks));
    }
    return sums;
  }

  /** True if a block that `range` touches has no sum. The range is loaded. */
  hasUnknown(range: ByteRange): boolean {
    return this.get(touchedBlocks(this.layout, range)).includes(UNKNOWN_SUM);
  }

  /** True unless a block from `offset` on has another known sum. The blocks are loaded. */
  matches(offset: number, found: Sums): boolean {
    for (let done = 0; done < found.length; ) {
      const at = offset + done * this.layout.blockBytes;
      const { sums } = this.#loaded(at);
      for (let block = this.#blockOf(at); block < sums.length && done < found.length; block++) {
        if (sums[block] !== found[done] && sums[block] !== UNKNOWN_SUM) return false;
        done += 1;
      }
    }
    return true;
  }

  /** Records a write. `sums`: those of `range` from the index `from` on, or one for all of its blocks. */
  put(range: ByteRange, sums: Sums | Sum, from = 0): void {
    const { pageBytes, blockBytes } = this.layout;
    invariant(range.length === 0 || range.offset % blockBytes === 0, 'a sum covers a whole block');
    const end = endOf(range);
    for (let at = range.offset; at < end; ) {
      const page = this.#pageOf(at);
      const to = Math.min(end, (page + 1) * pageBytes);
      const blocks = { page, first: this.#blockOf(at), count: Math.ceil((to - at) / blockBytes) };
      this.#record(blocks, sums, from + (at - range.offset) / blockBytes);
      at = to;
    }
  }

  /**
   * Records what a leg was found to have, where that differs from the present sums. The range is loaded.
   * Where its page could not be read, a sum that seems unknown is left alone.
   */
  adopt(range: ByteRange, sums: Sums): void {
    const [before, { blockBytes }] = [this.get(range), this.layout];
    const offsetOf = (block: number) => Math.min(range.offset + block * blockBytes, endOf(range));
    const mayLearn = (block: number): boolean =>
      this.isWritable && !this.#loaded(offsetOf(block)).isUnread;
    const isNew = Array.from(
      before,
      (sum, block) => sum !== sums[block] && (sum !== UNKNOWN_SUM || mayLearn(block)),
    );
    for (let first = isNew.indexOf(true); first >= 0; ) {
      const last = isNew.indexOf(false, first);
      const end = last < 0 ? isNew.length : last;
      const [run, own] = [
        between(offsetOf(first), offsetOf(end)),
        Array.from(sums).slice(first, end),
      ];
      this.journal.zones.touch(run);
      this.put(run, own.every((sum) => sum === ZERO_SUM) ? ZERO_SUM : own);
      first = isNew.indexOf(true, end);
    }
  }

  /**
   * `range` lies in one page, and was read with these sums. It is not written until `done`, but its
   * leg may lose that data while the page is loaded, so `areRight` is asked afterwards.
   */
  learn(range: ByteRange, sums: Sums, areRight: () => boolean, done: () => void): void {
    const page = this.#pageOf(range.offset);
    const adopt = (): void => {
      if (areRight()) this.adopt(range, sums);
      done();
    };
    if (this.content.knownIn(page) === blocksOfPage(this.layout, page)) done();
    else this.journal.whenNotFull(() => this.load(range, adopt));
  }

  /** `range` has zeroes, and `findPossibleData` has just found nothing in it. */
  learnZeroes(range: ByteRange): void {
    if (!this.isWritable) return;
    for (const part of unitsOf(range, this.layout.pageBytes)) {
      const index = this.#pageOf(part.offset);
      if (this.content.uniformSum(index) === ZERO_SUM) continue;
      const isUniform = !this.mayHaveData(part.offset);
      const page = isUniform ? null : this.#cache.obtain(index);
      if (isUniform || (page?.isUnread === false && this.hasUnknown(part)))
        this.put(part, ZERO_SUM);
    }
  }

  /**
   * Gives the blocks a sum that no data matches. It shows later that no write has led from their earlier
   * sums to the next one (repair/overwrite-gate.ts).
   */
  breakHistory(range: ByteRange): void {
    this.put(range, new Int32Array(blocksIn(this.layout, range)).fill(IMPOSSIBLE_SUM));
  }

  /** Makes the blocks unknown that have a byte of `range`. */
  forget(range: ByteRange): void {
    this.put(touchedBlocks(this.layout, range), UNKNOWN_SUM);
  }

  /** The blocks whose newest sums are of writes that no flush has covered. A long list is made coarser. */
  findUnflushed(): ByteRanges {
    const { ring } = this.content;
    const { pageBytes, blockBytes, sizeBytes } = this.layout;
    const ranges: ByteRange[] = [];
    ring.forEachRecord(ring.flushed, Infinity, ({ page, first, count }) => {
      const offset = page * pageBytes + first * blockBytes;
      ranges.push(between(offset, Math.min(offset + count * blockBytes, sizeBytes)));
    });
    return coarser(joinRanges(ranges));
  }

  /** The legs may have lost the writes since their last flush. All other blocks keep their sums. */
  forgetUnflushed(): void {
    const { ring } = this.content;
    ring.forEachRecord(Math.max(ring.flushed, this.#forgottenEnd), Infinity, (record) => {
      if (record.sums !== UNKNOWN_SUM) this.#record(record, UNKNOWN_SUM, 0);
    });
    this.#forgottenEnd = ring.end;
  }

  #record(blocks: PageBlocks, sums: Sums | Sum, from: number): void {
    const { content } = this;
    const { page: index, count } = blocks;
    const isFill = typeof sums === 'number';
    invariant(isFill || from + count <= sums.length, 'each block gets its own checksum');
    if (isFill && this.#needsNoRecord(index, sums)) return;
    const blockCount = blocksOfPage(this.layout, index);
    const staysFull = sums !== UNKNOWN_SUM && content.knownIn(index) === blockCount;
    // Only a page in memory is counted exactly.
    const page =
      staysFull || count === blockCount ? this.#cache.find(index) : this.#cache.obtain(index);
    content.ring.append(blocks, sums, from);
    this.journal.noteRecord();
    if (page !== null) change(page, blocks, sums, from);
    if (page === null || page.isUnread) content.estimate(blocks, sums !== UNKNOWN_SUM);
    else if (!staysFull || page.known < blockCount) content.count(index, page.known);
  }

  /** After a crash, only its record shows that a client has zeroed an undecided block (resume-sums.ts). */
  #needsNoRecord(page: number, sum: Sum): boolean {
    if (this.content.uniformSum(page) !== sum) return false;
    return sum === UNKNOWN_SUM || !this.journal.zones.hasHeld;
  }

  #loaded(offset: number): SumPage {
    return this.#cache.find(this.#pageOf(offset)) ?? failInvariant(`no sums for byte ${offset}`);
  }

  #pageOf(offset: number): number {
    return Math.floor(offset / this.layout.pageBytes);
  }

  /** The index of the block of `offset` within its page. */
  #blockOf(offset: number): number {
    return Math.floor((offset % this.layout.pageBytes) / this.layout.blockBytes);
  }
}

function change(page: SumPage, { first, count }: PageBlocks, sums: Sums | Sum, from: number): void {
  for (let block = 0; block < count; block += 1) {
    const sum = typeof sums === 'number' ? sums : (sums[from + block] as Sum);
    page.known += Number(page.sums[first + block] === UNKNOWN_SUM) - Number(sum === UNKNOWN_SUM);
    page.sums[first + block] = sum;
  }
}
