/**
 * The directory of the checksums: for each page its hash, and how many of its sums are known. It is
 * kept in memory, and stored in sectors that each have a hash of their own:
 *
 *   sector   │ known, hash │ … 63 entries … │ number of the sector, hash │      32 bits each
 *
 * A sector that is damaged or a hole makes its pages unknown. So zeroes in the file never say that
 * the mirror has zeroes: a page of zeroes is recorded as `BLANK`.
 */
import type { ByteRange } from '../../core/byte-ranges.ts';
import { UNKNOWN_SUM } from '../../core/sums.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import type { LogWrite } from '../log/dirty-log.ts';
import {
  blocksOfPage,
  type Hash,
  pageCountOf,
  placeOfPage,
  resizedLayout,
  type SumLayout,
} from './sum-layout.ts';

const ENTRIES = 63;
export const SECTOR_WORDS = SECTOR_BYTES / Int32Array.BYTES_PER_ELEMENT;
/** Marks a page that has only the sums of zeroes, in place of its number of known sums. */
const BLANK = -1;

export type FileParts = LogWrite['parts'];

/** Where the directory is in the file. */
export function directoryRange(layout: SumLayout): ByteRange {
  const pages = pageCountOf(layout);
  return { offset: placeOfPage(layout, pages), length: Math.ceil(pages / ENTRIES) * SECTOR_BYTES };
}

export class SumDirectory {
  readonly layout: SumLayout;
  readonly hash: Hash;
  /** As in the file, but the last word of each sector is valid only when it is stored. */
  readonly words: Int32Array;
  #changedSectors = new Set<number>();
  /** Those of the last `takeChanges`. */
  #takenSectors: readonly number[] = [];
  /** The pages that were changed while no engine used the file. */
  #changedPages: FileParts[number][] = [];
  #knownBlocks = 0;
  #hasLostSectors = false;

  /** `words`: those of another directory with this layout. Without them all pages are unknown. */
  constructor(layout: SumLayout, hash: Hash, words?: Int32Array) {
    this.layout = layout;
    this.hash = hash;
    this.words = words ?? wordsOf(new Uint8Array(directoryRange(layout).length));
    const pages = words === undefined ? 0 : pageCountOf(layout);
    for (let page = 0; page < pages; page += 1) this.#knownBlocks += this.knownIn(page);
  }

  /** Takes over `bytes`, which were read from `directoryRange`. */
  static decode(layout: SumLayout, hash: Hash, bytes: Uint8Array): SumDirectory {
    const words = wordsOf(bytes);
    const damaged: number[] = [];
    for (let sector = 0; sector * SECTOR_WORDS < words.length; sector += 1) {
      const own = sectorOf(words, sector);
      if (isSealed(own, sector, hash) || own.every((word) => word === 0)) continue;
      own.fill(0);
      damaged.push(sector);
    }
    const directory = new SumDirectory(layout, hash, words);
    directory.#changedSectors = new Set(damaged);
    directory.#hasLostSectors = damaged.length > 0;
    return directory;
  }

  /** The file had damaged sectors. */
  get hasLostSectors(): boolean {
    return this.#hasLostSectors;
  }

  get knownBlocks(): number {
    return this.#knownBlocks;
  }

  isBlank(page: number): boolean {
    return this.words[wordOf(page)] === BLANK;
  }

  /** True if the sums of the page must be read from the file. */
  isStored(page: number): boolean {
    return (this.words[wordOf(page)] as number) > 0;
  }

  knownIn(page: number): number {
    const known = this.words[wordOf(page)] as number;
    return known === BLANK ? blocksOfPage(this.layout, page) : known;
  }

  hashOf(page: number): number {
    return this.words[wordOf(page) + 1] as number;
  }

  setStored(page: number, known: number, hash: number): void {
    this.#knownBlocks += known - this.knownIn(page);
    this.words[wordOf(page)] = known;
    this.words[wordOf(page) + 1] = hash;
    this.#changedSectors.add(Math.floor(page / ENTRIES));
  }

  setBlank(page: number): void {
    if (this.isBlank(page)) return;
    this.setStored(page, blocksOfPage(this.layout, page), 0);
    this.words[wordOf(page)] = BLANK;
  }

  setUnknown(page: number): void {
    this.setStored(page, 0, 0);
  }

  /** `takeChanges` includes the page. `first`: the sums of its first blocks; the others are unknown. */
  replacePage(page: number, first: Int32Array): void {
    const sums = new Int32Array(blocksOfPage(this.layout, page)).fill(UNKNOWN_SUM);
    sums.set(first);
    const [known, bytes] = [countKnown(sums), bytesOf(sums)];
    this.setStored(page, known, known === 0 ? 0 : this.hash(bytes));
    const part = { offset: placeOfPage(this.layout, page), bytes };
    if (known > 0) this.#changedPages.push(part);
  }

  /** Reads as if the replaced pages were in the file. */
  withChangedPages(read: (range: ByteRange) => Uint8Array): (range: ByteRange) => Uint8Array {
    const pages = new Map(this.#changedPages.map(({ offset, bytes }) => [offset, bytes]));
    return (range) => pages.get(range.offset) ?? read(range);
  }

  /** The directory after a resize. It keeps the sums of the blocks that are whole with both sizes. */
  resized(
    sizeBytes: number,
    readBase: (page: number) => Int32Array,
    read: (range: ByteRange) => Uint8Array,
  ): SumDirectory {
    if (sizeBytes === this.layout.sizeBytes) return this;
    const next = new SumDirectory(resizedLayout(this.layout, sizeBytes), this.hash);
    const { pageBytes, blockBytes } = next.layout;
    const keptBlocks = Math.floor(Math.min(sizeBytes, this.layout.sizeBytes) / blockBytes);
    const [pageBlocks, merged] = [pageBytes / blockBytes, pageBytes / this.layout.pageBytes];
    const common = Math.floor(keptBlocks / pageBlocks);
    const basesOf = (page: number, blocks: number): Int32Array => {
      const sums = new Int32Array(blocks);
      for (let at = 0, part = page * merged; at < blocks; at += pageBlocks / merged, part += 1)
        sums.set(readBase(part).subarray(0, blocks - at), at);
      return sums;
    };
    for (let page = 0; page < pageCountOf(next.layout); page += 1) {
      if (page >= common) next.setUnknown(page);
      else if (!next.#takeEntries(page, this, merged))
        next.#enterMerged(page, basesOf(page, pageBlocks), read);
    }
    const end = merged === 1 ? placeOfPage(this.layout, common) : 0;
    next.#changedPages = next.#changedPages.concat(
      this.#changedPages.filter(({ offset }) => offset < end),
    );
    if (keptBlocks % pageBlocks > 0)
      next.replacePage(common, basesOf(common, keptBlocks % pageBlocks));
    return next;
  }

  /** The page consists of `merged` pages of `before`. False if its entry needs their sums. */
  #takeEntries(page: number, before: SumDirectory, merged: number): boolean {
    const first = page * merged;
    let [areBlank, known] = [true, 0];
    for (let part = first; part < first + merged; part += 1) {
      areBlank &&= before.isBlank(part);
      known += before.knownIn(part);
    }
    if (areBlank) this.setBlank(page);
    else if (merged === 1 || known === 0) this.setStored(page, known, before.hashOf(first));
    else return false;
    return true;
  }

  /** The page is written only if the file lacks some of its sums, as it does those of a blank part. */
  #enterMerged(page: number, sums: Int32Array, read: (range: ByteRange) => Uint8Array): void {
    const stored = read({ offset: placeOfPage(this.layout, page), length: sums.byteLength });
    if (Buffer.compare(stored, bytesOf(sums)) !== 0) this.replacePage(page, sums);
    else this.setStored(page, countKnown(sums), this.hash(bytesOf(sums)));
  }

  /** `other` has the same words. */
  takeOverChanges(other: SumDirectory): void {
    this.#changedSectors = new Set(other.#changedSectors);
    this.#changedPages = other.#changedPages;
    this.#hasLostSectors = other.#hasLostSectors;
  }

  /** The replaced pages, and the sectors that have changed. */
  takeChanges(): FileParts {
    const sectors = [...this.#changedSectors].sort((one, other) => one - other);
    this.#changedSectors = new Set();
    this.#takenSectors = sectors;
    const parts: FileParts[number][] = [...this.#changedPages];
    this.#changedPages = [];
    for (let first = 0, last = 0; last < sectors.length; last += 1) {
      const sector = sectors[last] as number;
      seal(sectorOf(this.words, sector), sector, this.hash);
      if (sectors[last + 1] === sector + 1) continue;
      parts.push(this.#copySectors(sectors[first] as number, sector + 1));
      first = last + 1;
    }
    return parts;
  }

  /** The sectors of the last `takeChanges` could not be stored. */
  undoTake(): void {
    for (const sector of this.#takenSectors) this.#changedSectors.add(sector);
  }

  #copySectors(first: number, end: number): FileParts[number] {
    const offset = directoryRange(this.layout).offset + first * SECTOR_BYTES;
    return { offset, bytes: bytesOf(this.words.slice(first * SECTOR_WORDS, end * SECTOR_WORDS)) };
  }
}

export function countKnown(sums: Int32Array): number {
  let known = sums.length;
  for (let at = sums.indexOf(UNKNOWN_SUM); at >= 0 && at < sums.length; at += 1) {
    if (sums[at] === UNKNOWN_SUM) known -= 1;
  }
  return known;
}

/** Both share the memory. All supported machines are little-endian. */
export const bytesOf = (words: Int32Array): Uint8Array =>
  new Uint8Array(words.buffer, words.byteOffset, words.byteLength);
export const wordsOf = (bytes: Uint8Array): Int32Array =>
  new Int32Array(bytes.buffer, bytes.byteOffset, bytes.length / Int32Array.BYTES_PER_ELEMENT);

const wordOf = (page: number): number =>
  Math.floor(page / ENTRIES) * SECTOR_WORDS + 2 * (page % ENTRIES);

export const sectorOf = (words: Int32Array, sector: number): Int32Array =>
  words.subarray(sector * SECTOR_WORDS, (sector + 1) * SECTOR_WORDS);

/** Ends a sector with its index and its hash, and returns the hash. */
export function seal(sector: Int32Array, index: number, hash: Hash): number {
  sector[SECTOR_WORDS - 2] = index + 1;
  sector[SECTOR_WORDS - 1] = hashOfSector(sector, hash);
  return sector[SECTOR_WORDS - 1] as number;
}

export function isSealed(sector: Int32Array, index: number, hash: Hash): boolean {
  return (
    sector[SECTOR_WORDS - 2] === index + 1 &&
    sector[SECTOR_WORDS - 1] === hashOfSector(sector, hash)
  );
}

const hashOfSector = (sector: Int32Array, hash: Hash): number =>
  hash(bytesOf(sector.subarray(0, SECTOR_WORDS - 1)));
