/**
 * Moves the older half of the journal into the pages, so that the ring can reuse it.
 *
 *   legs flushed, journal durable ─▶ for each batch of pages: read ─▶ first write ─▶ second write ─▶ drop the half
 *
 *   a page that      first write     second write    a crash in between leaves
 *   ──────────────── ─────────────── ─────────────── ─────────────────────────────────────────
 *   is stored        its new hash    the page        a page that matches with its records
 *   is not stored    the page        its hash        a page that the directory does not name
 *
 * It ends the older candidates of these blocks, so it waits for a flush of the legs.
 * If new pages find no room, it waits until the ring is nearly full. Then only these pages lose their sums.
 */
import { type Sum, UNKNOWN_SUM, ZERO_SUM } from '../../../core/sums.ts';
import type { IoOutcome } from '../../input.ts';
import { type PageSource, readBases } from '../read-bases.ts';
import { bytesOf, countKnown, type FileParts, SECTOR_WORDS } from '../sum-directory.ts';
import { placeOfPage } from '../sum-layout.ts';
import { type JournalWriter, RETRY_AFTER_MS } from './journal-writer.ts';

/** A sync of the journal may have to wait for one batch. */
const BATCH_BYTES = 2 * 1024 * 1024;
/** How full the ring may get before a flush is requested, and before candidates of a crash or new pages are given up. */
const USED_SHARE = { flush: 5 / 8, undecided: 7 / 8, room: 7 / 8 };
/** What a file system allocates at least for a page. */
const FILE_BLOCK_BYTES = 4096;
/** Pages that cannot be read are given up after so many attempts, which outlast a stall of the disk. */
const READ_ATTEMPTS = 30;

interface NewPage {
  readonly page: number;
  readonly sums: Int32Array | Sum;
}

export class Checkpoint {
  /** Set by the owner of the legs. `ended` gets false if they may have lost writes. */
  flushLegs: (ended: (isFlushed: boolean) => void) => void = (ended) => ended(false);
  onFailure: (outcome: IoOutcome) => void = () => {};
  onProgress: () => void = () => {};
  isPaused = false;
  /** The last attempt has failed. */
  hasFailed = false;
  readonly #source: PageSource;
  readonly #writer: JournalWriter;
  readonly #dropPage: (page: number) => void;
  /** The pages of the older half that have found no room. */
  #unstored: number[] = [];
  /** The pages of the older half that are left; null: it has not begun. */
  #pages: Int32Array | null = null;
  #isBusy = false;
  #hasFailedFlush = false;
  #failedReads = 0;
  #now = 0;
  #nextAt = 0;

  constructor(source: PageSource, writer: JournalWriter, dropPage: (page: number) => void) {
    this.#dropPage = dropPage;
    this.#source = source;
    this.#writer = writer;
  }

  get isIdle(): boolean {
    return !this.#isBusy;
  }

  /** The older half is full, and waits only for the decision on blocks. */
  get isDue(): boolean {
    return this.#source.content.ring.usedShare >= USED_SHARE.flush;
  }

  tick(now: number): void {
    this.#now = now;
  }

  advance(): void {
    const { ring, directory } = this.#source.content;
    if (this.#isBusy || this.isPaused || this.#now < this.#nextAt) return;
    if (this.#pages === null && ring.lastSector >= ring.cut && this.#mayBegin())
      this.#pages = ring.pagesBefore(ring.cut * SECTOR_WORDS);
    if (this.#pages !== null) this.#readBatch(this.#pages);
    else if (this.hasFailed && !this.#isBusy) this.#write(directory.takeChanges(), () => {});
  }

  /** The file cannot be written, and the journal must not fill the memory. Its oldest pages lose their sums. */
  discardOlderHalf(): void {
    const { content } = this.#source;
    if (this.#isBusy) return;
    for (const page of content.ring.pagesBefore(content.ring.cut * SECTOR_WORDS)) {
      content.changeBase(page, () => content.directory.setUnknown(page));
      this.#dropPage(page);
    }
    content.ring.dropOlderHalf();
    [this.#pages, this.#unstored] = [null, []];
    this.hasFailed = true;
  }

  #mayBegin(): boolean {
    const { ring } = this.#source.content;
    const { usedShare, cut } = ring;
    if (ring.kept.length > 0 && usedShare < USED_SHARE.undecided) return false;
    if (ring.durableSector < cut) {
      this.#writer.hurry();
      return false;
    }
    if (ring.flushed >= cut * SECTOR_WORDS || (this.#hasFailedFlush && usedShare >= 1)) return true;
    if (usedShare < USED_SHARE.flush) return false;
    this.#isBusy = true;
    this.flushLegs((isFlushed) => {
      [this.#isBusy, this.#hasFailedFlush] = [false, !isFlushed];
      if (ring.flushed < cut * SECTOR_WORDS) this.#nextAt = this.#now + 1;
      this.onProgress();
    });
    return false;
  }

  #readBatch(left: Int32Array): void {
    const { content } = this.#source;
    const end = content.ring.cut * SECTOR_WORDS;
    const pageBytes = placeOfPage(content.layout, 1) - placeOfPage(content.layout, 0);
    const batch = Array.from(left.subarray(0, Math.ceil(BATCH_BYTES / pageBytes)));
    const fills = batch.map((page) => {
      const last = content.ring.recordsOf(page).findLast(({ position }) => position < end);
      return last === undefined ? null : content.fillOf(last);
    });
    if (!this.#findRoom(batch, fills, pageBytes)) return;
    this.#isBusy = true;
    const toRead = batch.filter((_, at) => fills[at] === null);
    readBases(this.#source, toRead, (bases, unreadable) => {
      this.#failedReads = unreadable.length === 0 ? 0 : this.#failedReads + 1;
      if (this.#failedReads > 0 && this.#failedReads < READ_ATTEMPTS) return this.#fail('failed');
      this.#failedReads = 0;
      for (const page of unreadable) content.loseBase(page, bases.get(page) as Int32Array);
      const pages = batch.map((page, at) => {
        const base = bases.get(page) as Int32Array;
        return { page, sums: fills[at] ?? simplified(content.applyRecords(page, base, end)) };
      });
      this.#writeBatch(pages, () => this.#endBatch(left.subarray(batch.length)));
    });
  }

  /** False: the batch waits for room. Otherwise, new pages that do not fit get unknown sums in `fills`. */
  #findRoom(batch: readonly number[], fills: (Sum | null)[], pageBytes: number): boolean {
    const { content, file } = this.#source;
    const added = [...batch.entries()].filter(
      ([at, page]) => fills[at] === null && !content.directory.isStored(page),
    );
    const blocks = new Set(
      added.map(([, page]) => Math.floor((page * pageBytes) / FILE_BLOCK_BYTES)),
    );
    if (file.takeRoom(blocks.size * Math.max(pageBytes, FILE_BLOCK_BYTES))) return true;
    if (content.ring.usedShare < USED_SHARE.room && !this.hasFailed) {
      this.#nextAt = this.#now + 1;
      return false;
    }
    for (const [at, page] of added) {
      fills[at] = UNKNOWN_SUM;
      this.#unstored.push(page);
    }
    return true;
  }

  #writeBatch(pages: readonly NewPage[], done: () => void): void {
    const { directory, layout } = this.#source.content;
    const byOrder = Map.groupBy(
      pages,
      ({ page, sums }) => typeof sums === 'number' || directory.isStored(page),
    );
    const [hashFirst = [], pageFirst = []] = [byOrder.get(true), byOrder.get(false)];
    const partsOf = (some: readonly NewPage[]): FileParts =>
      some.flatMap(({ page, sums }) =>
        typeof sums === 'number' ? [] : { offset: placeOfPage(layout, page), bytes: bytesOf(sums) },
      );
    this.#write([...partsOf(pageFirst), ...this.#enter(hashFirst)], () =>
      this.#write([...partsOf(hashFirst), ...this.#enter(pageFirst)], done),
    );
  }

  /** Returns the sectors of the directory that have changed. */
  #enter(pages: readonly NewPage[]): FileParts {
    const { content } = this.#source;
    const { directory } = content;
    for (const { page, sums } of pages) {
      content.changeBase(page, () => {
        if (sums === ZERO_SUM) directory.setBlank(page);
        else if (typeof sums === 'number') directory.setUnknown(page);
        else directory.setStored(page, countKnown(sums), directory.hash(bytesOf(sums)));
      });
    }
    return directory.takeChanges();
  }

  #write(parts: FileParts, next: () => void): void {
    const { directory } = this.#source.content;
    const ended = (outcome: IoOutcome): void => {
      if (outcome !== 'ok') {
        directory.undoTake();
        this.#fail(outcome);
        return;
      }
      this.#isBusy = false;
      this.hasFailed &&= this.#pages !== null;
      next();
    };
    this.#isBusy = true;
    if (parts.length === 0) ended('ok');
    else this.#source.file.write('table', parts, ended);
  }

  #endBatch(left: Int32Array): void {
    this.#pages = left.length > 0 ? left : null;
    this.hasFailed = false;
    if (left.length === 0) {
      this.#source.content.ring.dropOlderHalf();
      for (const page of this.#unstored.splice(0)) this.#dropPage(page);
    }
    this.onProgress();
  }

  #fail(outcome: IoOutcome): void {
    [this.#isBusy, this.hasFailed, this.#nextAt] = [false, true, this.#now + RETRY_AFTER_MS];
    this.onFailure(outcome);
  }
}

/** Pages of zeroes and of unknown sums are not stored. */
function simplified(sums: Int32Array): Int32Array | Sum {
  const [first] = sums;
  const isUniform =
    (first === ZERO_SUM || first === UNKNOWN_SUM) && sums.every((sum) => sum === first);
  return isUniform ? first : sums;
}
