/**
 * Keeps the newest sums of some pages in memory. Each change is also in the journal, so a page can be
 * evicted at any time.
 *
 * A page that cannot be read has only the sums of its records, for those who wait for it. The next request
 * tries again.
 */
import { UNKNOWN_SUM } from '../../core/sums.ts';
import { type PageSource, readBase } from './read-bases.ts';
import { countKnown } from './sum-directory.ts';
import { blocksOfPage } from './sum-layout.ts';

/** The share of the pages that is evicted together. */
const EVICTED_SHARE = 1 / 16;

export class SumPage {
  sums: Int32Array;
  /** The number of sums that are known. */
  known = 0;
  /** The page was used since an eviction last considered it. */
  isUsed = true;
  /** Its unknown sums may be known in the file. */
  isUnread = false;
  /** Requests that wait for it or for other pages. */
  pins = 0;
  /** The callers that wait until the page is read; null: it has its sums. */
  readers: (() => void)[] | null = null;

  constructor(blocks: number) {
    this.sums = new Int32Array(blocks);
  }
}

export class SumCache {
  readonly #source: PageSource;
  readonly #pagesMax: number;
  /** Evicted pages. To allocate and collect one costs several times as much as a request. */
  readonly #spare: SumPage[] = [];
  readonly #pages = new Map<number, SumPage>();

  constructor(source: PageSource, pagesMax: number) {
    this.#source = source;
    this.#pagesMax = pagesMax;
  }

  /** Null if its sums are not in memory. */
  find(index: number): SumPage | null {
    const page = this.#pages.get(index);
    if (page === undefined || page.readers !== null) return null;
    page.isUsed = true;
    return page;
  }

  /** As `find`, but also brings a page into memory that needs no read. */
  obtain(index: number): SumPage | null {
    const { content } = this.#source;
    if (this.#pages.has(index)) return this.find(index);
    if (content.directory.isStored(index) && content.uniformSum(index) === null) return null;
    return this.#add(index);
  }

  /** Calls `ready` while all of the pages are in memory; immediately if none has to be read. */
  load(indices: readonly number[], ready: () => void): void {
    const pages: SumPage[] = [];
    let left = indices.length + 1;
    const arrived = (): void => {
      left -= 1;
      if (left > 0) return;
      ready();
      for (const [at, page] of pages.entries()) {
        page.pins -= 1;
        if (page.isUnread) this.drop(indices[at] as number);
      }
    };
    for (const index of indices) {
      const page = this.#pages.get(index) ?? this.#add(index);
      page.pins += 1;
      pages.push(page);
      if (page.readers === null) arrived();
      else page.readers.push(arrived);
    }
    arrived();
  }

  /** Removes a page from memory, unless somebody waits for it. */
  drop(index: number): void {
    const page = this.#pages.get(index);
    if (page === undefined || page.pins > 0 || page.readers !== null) return;
    this.#pages.delete(index);
    if (this.#spare.length < this.#pagesMax * EVICTED_SHARE) this.#spare.push(page);
  }

  #add(index: number): SumPage {
    if (this.#pages.size >= this.#pagesMax) this.#evict();
    const { content } = this.#source;
    const [blocks, spare] = [blocksOfPage(content.layout, index), this.#spare.pop()];
    const page = spare?.sums.length === blocks ? spare : new SumPage(blocks);
    page.isUsed = true;
    page.readers = [];
    this.#pages.set(index, page);
    if (content.uniformSum(index) !== null) this.#fill(index, page, true);
    else readBase(this.#source, index, page.sums, (isRead) => this.#fill(index, page, isRead));
    return page;
  }

  #fill(index: number, page: SumPage, isRead: boolean): void {
    const { content } = this.#source;
    const [readers, uniform] = [page.readers ?? [], content.uniformSum(index)];
    if (!isRead) page.sums = new Int32Array(page.sums.length).fill(UNKNOWN_SUM);
    if (uniform === null) content.applyRecords(index, page.sums);
    else page.sums.fill(uniform);
    page.known = countKnown(page.sums);
    page.isUnread = !isRead;
    page.readers = null;
    if (isRead) content.count(index, page.known);
    if (isRead) content.unreadable.delete(index);
    else content.unreadable.add(index);
    for (const arrived of readers) arrived();
  }

  /** The clock algorithm: a page that was used since the previous eviction gets a second chance. */
  #evict(): void {
    const target = this.#pagesMax * (1 - EVICTED_SHARE);
    let visits = 2 * this.#pages.size;
    for (const [index, page] of this.#pages) {
      visits -= 1;
      if (this.#pages.size <= target || visits < 0) break;
      if (page.isUsed) {
        page.isUsed = false;
        this.#pages.delete(index);
        this.#pages.set(index, page);
      } else {
        this.drop(index);
      }
    }
  }
}
