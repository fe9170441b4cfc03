/**
 * The layout of the file with the checksums of a mirror: one sum of 4 bytes for each block.
 *
 *   │ header │ page 0 │ page 1 │ … │ directory │ journal │
 *
 * A page has the sums of neighbouring blocks. It counts only if the directory has its hash
 * (sum-directory.ts), so a page that is damaged or old makes its sums unknown, never wrong. Pages of
 * zeroes and of unknown sums are not stored, and stay holes. The journal has the latest changes (journal/).
 */
import { type ByteRange, endOf, wholeUnits } from '../../core/byte-ranges.ts';
import { SECTOR_BYTES } from '../../core/units.ts';

export const SUM_BYTES = 4;
export const SUMS_HEADER_BYTES = 4096;

/** The same function in each process that uses the file. */
export type Hash = (bytes: Uint8Array) => number;

export interface SumLayout {
  /** The size of the mirror. */
  readonly sizeBytes: number;
  /** The last block of the mirror may be shorter. */
  readonly blockBytes: number;
  /** The bytes of the mirror whose sums are one page; a multiple of `blockBytes`. */
  readonly pageBytes: number;
}

/**
 * The bytes of the mirror that a page covers. The sums of `min` fill a sector, those of `usualMax`
 * a page of memory.
 */
const PAGE_BYTES = { min: 512 * 1024, usualMax: 4 * 1024 * 1024 };
/** Limits the memory of the directory. A mirror may grow to twice as many pages before they are merged. */
const NEW_PAGES_MAX = 2 ** 21;

/** A page is a region if possible, because the sums of a region are used together. */
export function choosePageBytes(sizeBytes: number, regionBytes: number): number {
  const usual = Math.min(Math.max(regionBytes, PAGE_BYTES.min), PAGE_BYTES.usualMax);
  return Math.max(usual, 2 ** Math.ceil(Math.log2(sizeBytes / NEW_PAGES_MAX)));
}

export const hasTooManyPages = (layout: SumLayout): boolean =>
  pageCountOf(layout) > 2 * NEW_PAGES_MAX;

/** Larger pages leave each sum at its place in the file. */
export function resizedLayout(layout: SumLayout, sizeBytes: number): SumLayout {
  const next = { ...layout, sizeBytes };
  return hasTooManyPages(next) ? { ...next, pageBytes: choosePageBytes(sizeBytes, 0) } : next;
}

export const pageCountOf = ({ sizeBytes, pageBytes }: SumLayout): number =>
  Math.ceil(sizeBytes / pageBytes);

export function rangeOfPage({ sizeBytes, pageBytes }: SumLayout, page: number): ByteRange {
  const offset = page * pageBytes;
  return { offset, length: Math.min(pageBytes, sizeBytes - offset) };
}

export const blocksIn = ({ blockBytes }: SumLayout, { length }: ByteRange): number =>
  Math.ceil(length / blockBytes);

export const blocksOfPage = (
  { sizeBytes, pageBytes, blockBytes }: SumLayout,
  page: number,
): number => Math.ceil(Math.min(pageBytes, sizeBytes - page * pageBytes) / blockBytes);

/** The pages that have a byte of `range`. */
export function pagesOf({ pageBytes }: SumLayout, range: ByteRange): number[] {
  const pages: number[] = [];
  const end = endOf(range) / pageBytes;
  for (let page = Math.floor(range.offset / pageBytes); page < end; page += 1) pages.push(page);
  return pages;
}

/** The position in the file. That of the page after the last one is the start of the directory. */
export function placeOfPage({ pageBytes, blockBytes }: SumLayout, page: number): number {
  return SUMS_HEADER_BYTES + page * Math.max(SECTOR_BYTES, (pageBytes / blockBytes) * SUM_BYTES);
}

/** The blocks that lie completely within `range`; there may be none. */
export const wholeBlocks = ({ sizeBytes, blockBytes }: SumLayout, range: ByteRange): ByteRange =>
  wholeUnits(range, blockBytes, sizeBytes);

/** The blocks that have a byte of `range`. */
export function touchedBlocks({ sizeBytes, blockBytes }: SumLayout, range: ByteRange): ByteRange {
  const offset = range.offset - (range.offset % blockBytes);
  const end = Math.min(Math.ceil(endOf(range) / blockBytes) * blockBytes, sizeBytes);
  return { offset, length: end - offset };
}

/** The blocks of which `range` has only a part: at most its first and its last one. */
export function partialBlocks(layout: SumLayout, range: ByteRange): ByteRange[] {
  const blockAt = (offset: number): ByteRange => touchedBlocks(layout, { offset, length: 1 });
  const [first, last] = [blockAt(range.offset), blockAt(endOf(range) - 1)];
  const ends = first.offset === last.offset ? [first] : [first, last];
  return ends.filter((block) => block.offset < range.offset || endOf(block) > endOf(range));
}
