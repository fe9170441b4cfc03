/**
 * The journal of the checksums as it is in memory. Its file is a ring of sectors:
 *
 *   sector   │ header │ records … │ index in the ring, hash │
 *   record   │ page, count │ first block │ distance to the page's previous record │ sums … │
 *
 * A record with the count 0 gives many blocks one sum, and ends with their number and that sum. The last
 * sector is rewritten until it is full, and its header has the present state of the journal.
 *
 * Sectors are numbered from the first one ever written, and a *position* counts their words.
 */
import {
  type ByteRange,
  type ByteRanges,
  between,
  joinRanges,
  overlaps,
} from '../../../core/byte-ranges.ts';
import { invariant } from '../../../core/invariant.ts';
import type { Sum, Sums } from '../../../core/sums.ts';
import { SECTOR_BYTES } from '../../../core/units.ts';
import { bytesOf, type FileParts, SECTOR_WORDS, seal } from '../sum-directory.ts';
import { type Hash, pageCountOf, type SumLayout } from '../sum-layout.ts';

/** The words of a header. Positions and sectors are counted back from the sector itself. */
export const HEADER = {
  lap: 0,
  session: 1,
  previousHash: 2,
  used: 3,
  tail: 4,
  durable: 5,
  flushed: 6,
  kept: 7,
  zones: 11,
} as const;
export const KEPT_RANGES = 2;
export const ZONES_MAX = 256;
export const FIRST_RECORD = HEADER.zones + ZONES_MAX / 32;
export const RECORDS_END = SECTOR_WORDS - 2;

const RECORD_WORDS = 3;
const FILL_WORDS = RECORD_WORDS + 2;
const PAGE_BITS = 23;
const PAGE_MASK = 2 ** PAGE_BITS - 1;

/** Plain data, so that it can be sent to another thread. */
export interface StoredJournal {
  /** Where the ring is in its file. */
  readonly place: ByteRange;
  /** Counts the processes that have written the journal. */
  readonly session: number;
  /** The oldest sector that is needed. */
  readonly tail: number;
  /** The sectors from `tail` on; none if the journal is new. */
  readonly words: Int32Array;
  /** The legs have flushed the writes of the records before this position. */
  readonly flushed: number;
  /** The positions of records that a crash has left unflushed. */
  readonly kept: ByteRanges;
  /** One bit for each open zone. */
  readonly zones: Int32Array;
  /** A sector that was durable cannot be read, so any record may be missing. */
  readonly isDamaged: boolean;
}

/** Some blocks of one page. */
export interface PageBlocks {
  readonly page: number;
  readonly first: number;
  readonly count: number;
}

export interface JournalRecord extends PageBlocks {
  readonly position: number;
  /** A view of the journal, or the one sum of all blocks. */
  readonly sums: Int32Array | Sum;
}

export class JournalRing {
  readonly place: ByteRange;
  readonly sectorCount: number;
  readonly zones: Int32Array;
  /** Counts the changes of records and header. The value after a change is its *ticket*. */
  changes = 0;
  tail: number;
  /** The last sector that was synced, with any of its contents. */
  durableSector: number;
  flushed: number;
  kept: ByteRanges;
  readonly #session: number;
  readonly #hash: Hash;
  readonly #halfWords: number;
  readonly #halves = new Map<number, Int32Array>();
  /** For each page the position of its newest record. */
  readonly #newest: Float64Array;
  #lastSector: number;
  #lastWords: Int32Array;

  constructor(stored: StoredJournal, layout: SumLayout, hash: Hash) {
    const { place, tail, words } = stored;
    this.place = place;
    this.sectorCount = place.length / SECTOR_BYTES;
    this.zones = stored.zones.slice();
    this.tail = tail;
    this.flushed = stored.flushed;
    this.kept = stored.kept;
    this.#session = stored.session + 1;
    this.#hash = hash;
    this.#halfWords = (this.sectorCount / 2) * SECTOR_WORDS;
    this.#newest = new Float64Array(pageCountOf(layout));
    for (let at = 0; at < words.length; at += this.#halfWords) {
      this.#halfOf(tail * SECTOR_WORDS + at).set(words.subarray(at, at + this.#halfWords));
    }
    this.#lastSector = tail + Math.max(0, words.length / SECTOR_WORDS - 1);
    this.#lastWords = this.#wordsOf(this.#lastSector);
    this.#lastWords[HEADER.used] ||= FIRST_RECORD;
    this.durableSector = this.#lastSector;
    this.#visit(0, Infinity, (page, position) => {
      this.#newest[page] = position;
    });
  }

  get lastSector(): number {
    return this.#lastSector;
  }

  /** The position after the last record. */
  get end(): number {
    return this.#lastSector * SECTOR_WORDS + (this.#lastWords[HEADER.used] as number);
  }

  get isLastEmpty(): boolean {
    return this.#lastWords[HEADER.used] === FIRST_RECORD;
  }

  /** The first sector of the newer half. */
  get cut(): number {
    return this.tail + this.sectorCount / 2;
  }

  /** 1 or more: the last sector has no place in the file until a checkpoint has ended. */
  get usedShare(): number {
    return (this.#lastSector - this.tail) / this.sectorCount;
  }

  /** `sums`: those of the blocks from the index `from` on, or one for all. */
  append({ page, first, count }: PageBlocks, sums: Sums | Sum, from = 0): void {
    if (typeof sums === 'number') {
      const at = this.#begin(page, first, 0);
      this.#lastWords[at] = count;
      this.#lastWords[at + 1] = sums;
      return;
    }
    for (let done = 0; done < count; ) {
      if (this.#freeWords <= RECORD_WORDS) this.beginSector();
      const part = Math.min(count - done, this.#freeWords - RECORD_WORDS);
      const at = this.#begin(page, first + done, part);
      for (let block = 0; block < part; block += 1) {
        this.#lastWords[at + block] = sums[from + done + block] as Sum;
      }
      done += part;
    }
  }

  beginSector(): void {
    const previousHash = this.#sealLast();
    this.#lastSector += 1;
    this.#lastWords = this.#wordsOf(this.#lastSector);
    this.#lastWords[HEADER.previousHash] = previousHash;
    this.#lastWords[HEADER.used] = FIRST_RECORD;
    this.changes += 1;
  }

  hasRecords(page: number): boolean {
    return (this.#newest[page] as number) > this.tail * SECTOR_WORDS;
  }

  newestOf(page: number): JournalRecord | null {
    return this.hasRecords(page) ? this.#recordAt(this.#newest[page] as number) : null;
  }

  /** The oldest first. */
  recordsOf(page: number): JournalRecord[] {
    const records: JournalRecord[] = [];
    for (let position = this.#newest[page] as number; position > this.tail * SECTOR_WORDS; ) {
      records.push(this.#recordAt(position));
      position -= this.#halfOf(position)[(position % this.#halfWords) + 2] || position;
    }
    return records.reverse();
  }

  /** `use` may append. */
  forEachRecord(from: number, end: number, use: (record: JournalRecord) => void): void {
    this.#visit(from, Math.min(end, this.end), (_, position) => use(this.#recordAt(position)));
  }

  /** Where the sectors of the last process begin. Null: a checkpoint may have taken some of its records. */
  findLastSession(): number | null {
    const sessionOf = (sector: number): number => this.#wordsOf(sector)[HEADER.session] as number;
    let first = this.#lastSector;
    while (first > this.tail && sessionOf(first - 1) === sessionOf(first)) first -= 1;
    return first === this.tail ? null : first * SECTOR_WORDS;
  }

  /** The pages that have a record before the position `end`, in ascending order. */
  pagesBefore(end: number): Int32Array {
    const isFound = new Uint8Array(this.#newest.length);
    const pages: number[] = [];
    this.#visit(0, end, (page) => {
      if (isFound[page] === 0) pages.push(page);
      isFound[page] = 1;
    });
    return Int32Array.from(pages).sort();
  }

  /** True if the legs may lack the write of this record, so that the sums before it are still candidates. */
  isUnflushed({ position }: JournalRecord): boolean {
    return position >= this.flushed || overlaps(this.kept, { offset: position, length: 1 });
  }

  /** The present candidates outlast the next flushes, until `kept` is emptied. */
  keepCandidates(): void {
    const all = joinRanges([...this.kept, between(this.flushed, this.end)]);
    const [oldest, next, ...rest] = all as readonly [ByteRange, ByteRange];
    this.kept =
      all.length <= KEPT_RANGES
        ? all
        : [between(oldest.offset, next.offset + next.length), ...rest];
  }

  dropOlderHalf(): void {
    invariant(this.#lastSector >= this.cut, 'the last sector is never dropped');
    this.#halves.delete((this.tail * SECTOR_WORDS) / this.#halfWords);
    this.tail = this.cut;
    this.changes += 1;
  }

  /** Copies of the sectors from `first` to `last`, with their places in the file. */
  partsOf(first: number, last: number): FileParts {
    if (last === this.#lastSector) this.#sealLast();
    const halfSectors = this.sectorCount / 2;
    const parts: FileParts[number][] = [];
    for (let sector = first; sector <= last; ) {
      const at = sector % halfSectors;
      const count = Math.min(last + 1 - sector, halfSectors - at);
      const half = this.#halfOf(sector * SECTOR_WORDS);
      parts.push({
        offset: this.place.offset + (sector % this.sectorCount) * SECTOR_BYTES,
        bytes: bytesOf(half.slice(at * SECTOR_WORDS, (at + count) * SECTOR_WORDS)),
      });
      sector += count;
    }
    return parts;
  }

  get #freeWords(): number {
    return RECORDS_END - (this.#lastWords[HEADER.used] as number);
  }

  /** Returns the index of the record's content in the last sector. */
  #begin(page: number, first: number, count: number): number {
    const length = count === 0 ? FILL_WORDS : RECORD_WORDS + count;
    if (this.#freeWords < length) this.beginSector();
    const [words, position] = [this.#lastWords, this.end];
    const at = words[HEADER.used] as number;
    words[at] = page | (count << PAGE_BITS);
    words[at + 1] = first;
    words[at + 2] = this.hasRecords(page) ? position - (this.#newest[page] as number) : 0;
    words[HEADER.used] = at + length;
    this.#newest[page] = position;
    this.changes += 1;
    return at + RECORD_WORDS;
  }

  #recordAt(position: number): JournalRecord {
    const [half, at] = [this.#halfOf(position), position % this.#halfWords];
    const [page, count] = [(half[at] as number) & PAGE_MASK, (half[at] as number) >>> PAGE_BITS];
    const [first, content] = [half[at + 1] as number, at + RECORD_WORDS];
    return count === 0
      ? { position, page, first, count: half[content] as number, sums: half[content + 1] as Sum }
      : { position, page, first, count, sums: half.subarray(content, content + count) };
  }

  #visit(from: number, end: number, use: (page: number, position: number) => void): void {
    const first = Math.max(this.tail, Math.floor(from / SECTOR_WORDS));
    for (let sector = first; sector <= this.#lastSector && sector * SECTOR_WORDS < end; sector++) {
      const words = this.#wordsOf(sector);
      for (let at = FIRST_RECORD; at < (words[HEADER.used] as number); ) {
        const [word, position] = [words[at] as number, sector * SECTOR_WORDS + at];
        if (position >= from && position < end) use(word & PAGE_MASK, position);
        at += word >>> PAGE_BITS === 0 ? FILL_WORDS : RECORD_WORDS + (word >>> PAGE_BITS);
      }
    }
  }

  /** Returns its hash. */
  #sealLast(): number {
    const [words, sector] = [this.#lastWords, this.#lastSector];
    const back = (position: number): number =>
      sector * SECTOR_WORDS - Math.max(position, this.tail * SECTOR_WORDS);
    words[HEADER.lap] = Math.floor(sector / this.sectorCount);
    words[HEADER.session] = this.#session;
    words[HEADER.tail] = sector - this.tail;
    words[HEADER.durable] = sector - this.durableSector;
    words[HEADER.flushed] = back(this.flushed);
    for (let slot = 0; slot < KEPT_RANGES; slot += 1) {
      const { offset = 0, length = 0 } = this.kept[slot] ?? {};
      words[HEADER.kept + 2 * slot] = back(offset);
      words[HEADER.kept + 2 * slot + 1] = back(offset + length);
    }
    words.set(this.zones, HEADER.zones);
    return seal(words, sector % this.sectorCount, this.#hash);
  }

  #wordsOf(sector: number): Int32Array {
    const at = (sector * SECTOR_WORDS) % this.#halfWords;
    return this.#halfOf(sector * SECTOR_WORDS).subarray(at, at + SECTOR_WORDS);
  }

  #halfOf(position: number): Int32Array {
    const index = Math.floor(position / this.#halfWords);
    const half = this.#halves.get(index) ?? new Int32Array(this.#halfWords);
    this.#halves.set(index, half);
    return half;
  }
}

export function applyRecord({ first, count, sums }: JournalRecord, page: Int32Array): void {
  if (typeof sums === 'number') page.fill(sums, first, first + count);
  else page.set(sums, first);
}
