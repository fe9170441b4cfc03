/**
 * What a file of checksums says: the pages that its directory names, and on top of them the records of its
 * journal. A page without these records is its *base*.
 *
 * A checkpoint can tear a page, but only in blocks that have records. So a base also counts if it has the
 * hash of the directory after some of its records.
 */
import { type ByteRange, type ByteRanges, between, endOf } from '../../core/byte-ranges.ts';
import { type Sum, UNKNOWN_SUM, ZERO_SUM } from '../../core/sums.ts';
import {
  applyRecord,
  type JournalRecord,
  JournalRing,
  type PageBlocks,
  type StoredJournal,
} from './journal/journal-ring.ts';
import { bytesOf, countKnown, SumDirectory } from './sum-directory.ts';
import { blocksOfPage, type Hash, pageCountOf, placeOfPage, type SumLayout } from './sum-layout.ts';

export type ReadFile = (range: ByteRange) => Uint8Array;

/** Plain data, so that it can be sent to another thread. */
export interface SumsData {
  readonly layout: SumLayout;
  /** Those of the directory. */
  readonly words: Int32Array;
  readonly journal: StoredJournal;
  /** See `SumContent.counts`. */
  readonly counts: ReadonlyMap<number, number>;
}

export class SumContent {
  readonly layout: SumLayout;
  readonly directory: SumDirectory;
  readonly ring: JournalRing;
  /** Counts the pages whose sums were lost, because the file was damaged, full or unwritable. */
  lostPages = 0;
  /** The pages that could not be read at the last attempt. */
  readonly unreadable = new Set<number>();
  /** The number of known sums of each page in which that differs from the directory's. */
  readonly #counts = new Map<number, number>();
  #addedBlocks = 0;

  constructor({ layout, words, journal, counts }: SumsData, hash: Hash) {
    this.layout = layout;
    this.directory = new SumDirectory(layout, hash, words);
    this.ring = new JournalRing(journal, layout, hash);
    for (const [page, known] of counts) this.count(page, known);
  }

  get counts(): ReadonlyMap<number, number> {
    return this.#counts;
  }

  /** The bytes of the mirror that have a sum. It is an estimate for pages that were changed without being read. */
  get coveredBytes(): number {
    const { blockBytes, sizeBytes } = this.layout;
    return Math.min((this.directory.knownBlocks + this.#addedBlocks) * blockBytes, sizeBytes);
  }

  knownIn(page: number): number {
    return this.#counts.get(page) ?? this.directory.knownIn(page);
  }

  count(page: number, known: number): void {
    this.#addedBlocks += known - this.knownIn(page);
    if (known === this.directory.knownIn(page)) this.#counts.delete(page);
    else this.#counts.set(page, known);
  }

  /** Counts a record without its page. Returns false if the result is only an estimate. */
  estimate({ page, count }: PageBlocks, isKnown: boolean): boolean {
    const [blocks, before] = [blocksOfPage(this.layout, page), this.knownIn(page)];
    const limit = isKnown ? blocks : 0;
    if (before === limit) return true;
    this.count(page, isKnown ? Math.min(blocks, before + count) : Math.max(0, before - count));
    return count === blocks;
  }

  /** Changes the base of a page in the directory, without a change of its sums. */
  changeBase(page: number, change: () => void): void {
    const known = this.knownIn(page);
    this.count(page, this.directory.knownIn(page));
    change();
    this.unreadable.delete(page);
    this.count(page, known);
  }

  /** The sum that all blocks of the page have, if that is known without reading it. */
  uniformSum(page: number): Sum | null {
    const newest = this.ring.newestOf(page);
    return newest === null ? this.uniformBase(page) : this.fillOf(newest);
  }

  /** Null if the base must be read. */
  uniformBase(page: number): Sum | null {
    if (this.directory.isStored(page)) return null;
    return this.directory.isBlank(page) ? ZERO_SUM : UNKNOWN_SUM;
  }

  /** The sum that the record gives to its whole page; null if it does not. */
  fillOf({ page, count, sums }: JournalRecord): Sum | null {
    return typeof sums === 'number' && count === blocksOfPage(this.layout, page) ? sums : null;
  }

  /** `sums`: as they were read from the file. Returns true if they are a base now. */
  verifyBase(page: number, sums: Int32Array): boolean {
    const { directory } = this;
    const uniform = this.uniformBase(page);
    if (uniform !== null) sums.fill(uniform);
    const matches = (): boolean => directory.hash(bytesOf(sums)) === directory.hashOf(page);
    if (uniform !== null || matches()) return true;
    return this.ring.recordsOf(page).some((record) => {
      applyRecord(record, sums);
      return matches();
    });
  }

  /** The file has lost the page. The blocks that have records keep their sums. */
  loseBase(page: number, sums: Int32Array): void {
    this.changeBase(page, () => this.directory.setUnknown(page));
    sums.fill(UNKNOWN_SUM);
    this.lostPages += 1;
  }

  /** Lays the records before the position `end` over `base`. */
  applyRecords(page: number, base: Int32Array, end = Infinity): Int32Array {
    if (!this.ring.hasRecords(page)) return base;
    for (const record of this.ring.recordsOf(page)) {
      if (record.position < end) applyRecord(record, base);
    }
    return base;
  }

  readBase(page: number, read: ReadFile): Int32Array {
    const sums = new Int32Array(blocksOfPage(this.layout, page));
    const place = { offset: placeOfPage(this.layout, page), length: sums.byteLength };
    if (this.directory.isStored(page)) bytesOf(sums).set(read(place));
    return this.verifyBase(page, sums) ? sums : sums.fill(UNKNOWN_SUM);
  }

  readPage(page: number, read: ReadFile): Int32Array {
    const sums = this.applyRecords(page, this.readBase(page, read));
    this.count(page, countKnown(sums));
    return sums;
  }

  /** The bytes of the pages that have any sum; with `false`, of the others. */
  findPages(areSummed: boolean): ByteRanges {
    const ranges: ByteRange[] = [];
    const { pageBytes, sizeBytes } = this.layout;
    for (let page = 0, count = pageCountOf(this.layout); page < count; page += 1) {
      if (this.knownIn(page) > 0 !== areSummed) continue;
      const [last, end] = [ranges.at(-1), Math.min((page + 1) * pageBytes, sizeBytes)];
      if (last === undefined || endOf(last) < page * pageBytes)
        ranges.push(between(page * pageBytes, end));
      else ranges[ranges.length - 1] = between(last.offset, end);
    }
    return ranges;
  }
}
