/** The checksums in their file while no engine or server uses them: for a start, a resize, and commands. */
import {
  type ByteRange,
  type ByteRanges,
  between,
  endOf,
  joinRanges,
  overlaps,
  unitsOf,
} from '../../core/byte-ranges.ts';
import { marksDamage, type Sum, UNKNOWN_SUM } from '../../core/sums.ts';
import { type JournalRecord, JournalRing, type StoredJournal } from './journal/journal-ring.ts';
import { rangesOfZones, setZones } from './journal/open-zones.ts';
import { chooseJournalBytes, emptyJournal, replayJournal } from './journal/replay.ts';
import { type ReadFile, SumContent, type SumsData } from './sum-content.ts';
import { directoryRange, type FileParts, SumDirectory } from './sum-directory.ts';
import {
  blocksIn,
  type Hash,
  pageCountOf,
  rangeOfPage,
  resizedLayout,
  SUMS_HEADER_BYTES,
  type SumLayout,
  touchedBlocks,
} from './sum-layout.ts';

/** Limits the reads of a start. The known sums of further pages are estimated until they are used. */
const COUNTED_PAGES_MAX = 1024;

const READ_AHEAD_BYTES = 4 * 1024 * 1024;

/** Returns the new sums of a record; null: it is left out. */
type RecordChange = (record: JournalRecord) => JournalRecord['sums'] | null;

const unmarked = (sum: Sum): Sum => (marksDamage(sum) ? UNKNOWN_SUM : sum);

export class StoredTable {
  readonly content: SumContent;
  readonly #journal: StoredJournal;
  readonly #read: ReadFile;
  /** The content of a ring that is not in the file yet. */
  #newRing: Uint8Array | null = null;
  /** The new directory lies where the file still has its ring. */
  #coversOldRing = false;
  /** The last sector is to be written with the number of the next session. */
  #claimsLastSector = false;

  private constructor(directory: SumDirectory, journal: StoredJournal, read: ReadFile) {
    const { layout, words, hash } = directory;
    this.content = new SumContent({ layout, words, journal, counts: new Map() }, hash);
    this.content.directory.takeOverChanges(directory);
    this.#journal = journal;
    this.#read = read;
    this.#countRecords();
  }

  /** All sums are unknown, or with `isBlank` those of zeroes. */
  static create(layout: SumLayout, hash: Hash, isBlank = false, place?: ByteRange): StoredTable {
    const directory = new SumDirectory(layout, hash);
    for (let page = 0; isBlank && page < pageCountOf(layout); page += 1) directory.setBlank(page);
    const read: ReadFile = ({ length }) => new Uint8Array(length);
    return StoredTable.withNewJournal(directory, read, [], place);
  }

  static read(layout: SumLayout, hash: Hash, place: ByteRange, read: ReadFile): StoredTable {
    const directory = SumDirectory.decode(layout, hash, read(directoryRange(layout)));
    return new StoredTable(directory, replayJournal(place, read(place), hash), read);
  }

  /** The zones of `open` are open in it. */
  static withNewJournal(
    directory: SumDirectory,
    read: ReadFile,
    open: ByteRanges,
    place = placeAfter(directory.layout, 0, 0),
  ): StoredTable {
    const ring = new JournalRing(emptyJournal(place), directory.layout, directory.hash);
    setZones(directory.layout, ring.zones, open);
    return StoredTable.#withRing(directory, ring, read);
  }

  static #withRing(directory: SumDirectory, ring: JournalRing, read: ReadFile): StoredTable {
    const { place } = ring;
    const bytes = new Uint8Array(place.length);
    for (const part of ring.partsOf(0, ring.lastSector)) {
      bytes.set(part.bytes, part.offset - place.offset);
    }
    const table = new StoredTable(directory, replayJournal(place, bytes, directory.hash), read);
    table.#newRing = bytes;
    return table;
  }

  get layout(): SumLayout {
    return this.content.layout;
  }

  /** Where the journal is in the file, which ends with it. */
  get place(): ByteRange {
    return this.#journal.place;
  }

  /** See `StoredJournal.isDamaged`. */
  get isDamaged(): boolean {
    return this.#journal.isDamaged;
  }

  /** The bytes that may have been written without a record. */
  get openRanges(): ByteRanges {
    if (this.isDamaged) return [between(0, this.layout.sizeBytes)];
    return rangesOfZones(this.layout, this.#journal.zones);
  }

  /** For the `SumTable` that continues it. */
  get data(): SumsData {
    const { layout, directory, counts } = this.content;
    return { layout, words: directory.words, journal: this.#journal, counts };
  }

  readPage(page: number): Int32Array {
    return this.content.readPage(page, this.#read);
  }

  /** What must be durable in the file before it is used. The zeroes of a new ring make its syncs faster. */
  takeChanges(): {
    readonly parts: FileParts;
    readonly last: ByteRange;
    readonly voidsHeader: boolean;
  } {
    const bytes = this.#newRing;
    this.#newRing = null;
    const ring = bytes === null ? [] : [{ offset: this.place.offset, bytes }];
    const last = this.content.ring.lastSector;
    const claimed = this.#claimsLastSector ? this.content.ring.partsOf(last, last) : [];
    return {
      parts: [...ring, ...claimed, ...this.content.directory.takeChanges()],
      last: this.place,
      voidsHeader: bytes !== null && this.#coversOldRing,
    };
  }

  /**
   * A table for this size, in which the zones of `open` are open, too. It keeps the sums of the blocks that
   * are whole with both sizes. Its journal gets another place, and `change` is applied to its records.
   */
  rewritten(
    sizeBytes: number,
    open: ByteRanges = [],
    change?: RecordChange,
    endsSector = false,
  ): StoredTable {
    const { layout, directory } = this.content;
    const isMerged = resizedLayout(layout, sizeBytes).pageBytes !== layout.pageBytes;
    const read = isMerged ? readingAhead(this.#read) : this.#read;
    const next = directory.resized(sizeBytes, (page) => this.content.readBase(page, read), read);
    const first = placeAfter(next.layout, endOf(directoryRange(layout)), this.place.length);
    const isClear = endOf(first) <= this.place.offset || first.offset >= endOf(this.place);
    const place = isClear ? first : { ...first, offset: endOf(this.place) };
    const ring = new JournalRing(emptyJournal(place), next.layout, next.hash);
    const commonBytes = Math.min(sizeBytes, layout.sizeBytes);
    const round = sizeBytes === layout.sizeBytes ? Math.ceil : Math.floor;
    this.#copyRecords(ring, next.layout, round(commonBytes / layout.blockBytes), change);
    setZones(next.layout, ring.zones, [...this.openRanges, ...open]);
    if (endsSector && ring.lastSector + 1 < ring.sectorCount) ring.beginSector();
    const table = StoredTable.#withRing(next, ring, next.withChangedPages(this.#read));
    table.#coversOldRing = overlaps([directoryRange(next.layout)], this.place);
    return table;
  }

  /** For the table of one leg that is to count for others: its marks of damage say nothing about them. */
  withoutMarks(): StoredTable {
    const { layout, directory } = this.content;
    for (let page = 0; page < pageCountOf(layout); page += 1) {
      const base = directory.isStored(page) ? this.content.readBase(page, this.#read) : null;
      if (base?.some(marksDamage)) directory.replacePage(page, base.map(unmarked));
    }
    return this.rewritten(layout.sizeBytes, [], ({ sums }) =>
      typeof sums === 'number' ? sums : Int32Array.from(sums, unmarked),
    );
  }

  /** The same table, in which the next session has a sector of its own from the start, for `findLastWrites`. */
  withNewSector(): StoredTable {
    const { ring } = this.content;
    const hasOne = ring.isLastEmpty && ring.lastSector > ring.tail;
    const table = hasOne ? this : this.rewritten(this.layout.sizeBytes, [], undefined, true);
    table.#claimsLastSector = table.content.ring.isLastEmpty;
    return table;
  }

  /** The blocks whose sums the last process has changed. Null: the journal no longer shows all of them. */
  findLastWrites(): ByteRanges | null {
    const { ring, layout } = this.content;
    const from = ring.findLastSession();
    if (from === null || this.isDamaged) return null;
    const written: ByteRange[] = [];
    ring.forEachRecord(from, Infinity, ({ page, first, count }) => {
      const offset = page * layout.pageBytes + first * layout.blockBytes;
      written.push({ offset, length: count * layout.blockBytes });
    });
    return joinRanges(written);
  }

  /** A table that has neither a sum nor a history for the blocks with a byte of `ranges`. */
  without(ranges: ByteRanges): StoredTable {
    const { layout, directory } = this.content;
    const isChanged = new Uint8Array(pageCountOf(layout));
    const partial = new Map<number, Int32Array>();
    for (const range of joinRanges(ranges.map((one) => touchedBlocks(layout, one)))) {
      for (const part of unitsOf(range, layout.pageBytes)) {
        const page = Math.floor(part.offset / layout.pageBytes);
        const first = (part.offset % layout.pageBytes) / layout.blockBytes;
        isChanged[page] = 1;
        if (part.length === rangeOfPage(layout, page).length) {
          directory.setUnknown(page);
        } else {
          const sums = partial.get(page) ?? this.readPage(page);
          partial.set(page, sums.fill(UNKNOWN_SUM, first, first + blocksIn(layout, part)));
        }
      }
    }
    for (const [page, sums] of partial) directory.replacePage(page, sums);
    return this.rewritten(layout.sizeBytes, [], ({ page, sums }) =>
      isChanged[page] ? null : sums,
    );
  }

  /** Leaves out the blocks from `blocksEnd` on. */
  #copyRecords(to: JournalRing, next: SumLayout, blocksEnd: number, change?: RecordChange): void {
    const { ring, layout } = this.content;
    const pageBlocks = layout.pageBytes / layout.blockBytes;
    const merged = next.pageBytes / layout.pageBytes;
    let wasUnflushed = true;
    ring.forEachRecord(0, Infinity, (record) => {
      const { page, first } = record;
      const sums = change ? change(record) : record.sums;
      const count = Math.min(record.count, blocksEnd - page * pageBlocks - first);
      const isUnflushed = ring.isUnflushed(record);
      if (wasUnflushed && !isUnflushed) to.keepCandidates();
      const place = {
        page: Math.floor(page / merged),
        first: (page % merged) * pageBlocks + first,
      };
      if (count > 0 && sums !== null) to.append({ ...place, count }, sums);
      if (!isUnflushed) to.flushed = to.end;
      wasUnflushed = isUnflushed;
    });
  }

  #countRecords(): void {
    const { content } = this;
    const estimated = new Set<number>();
    content.ring.forEachRecord(0, Infinity, (record) => {
      const { sums } = record;
      const hasUnknown = typeof sums !== 'number' && sums.includes(UNKNOWN_SUM);
      const isExact = content.estimate(record, sums !== UNKNOWN_SUM) && !hasUnknown;
      if (!isExact && estimated.size < COUNTED_PAGES_MAX) estimated.add(record.page);
    });
    for (const page of estimated) this.readPage(page);
  }
}

/** For a pass over millions of small pages. */
function readingAhead(read: ReadFile): ReadFile {
  let [start, bytes]: [number, Uint8Array] = [0, new Uint8Array(0)];
  return ({ offset, length }) => {
    if (offset < start || offset + length > start + bytes.length)
      [start, bytes] = [offset, read({ offset, length: Math.max(length, READ_AHEAD_BYTES) })];
    return bytes.subarray(offset - start, offset - start + length);
  };
}

/** The place of a new journal behind the directory. */
function placeAfter(layout: SumLayout, offsetMin: number, lengthMin: number): ByteRange {
  const start = Math.max(endOf(directoryRange(layout)), offsetMin);
  return {
    offset: Math.ceil(start / SUMS_HEADER_BYTES) * SUMS_HEADER_BYTES,
    length: Math.max(chooseJournalBytes(layout.sizeBytes), lengthMin),
  };
}

/** The size of a new file once all blocks have a sum. */
export const fileBytesOf = (layout: SumLayout): number => endOf(placeAfter(layout, 0, 0));
