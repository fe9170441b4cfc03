/**
 * Reports the blocks that have got a grade, with their files. A resync can grade thousands in a burst, so
 * one event sums up those of some seconds.
 */

import { formatStep } from '../../core/advice.ts';
import {
  type ByteRanges,
  bytesIn,
  NO_BYTES,
  withBytes,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import type { MirrorEvent } from '../../engine/effect.ts';
import { within } from '../../io/timers.ts';
import { GRADES, type Grade } from '../../schema/damage-record.ts';
import { encodeRanges } from '../../schema/event.ts';
import type { OwnedBytes } from '../../schema/owner.ts';
import { countBlocks } from '../../status/damage-problem.ts';
import {
  actionToAccept,
  countFiles,
  formatInterrupted,
  formatUnverified,
} from '../../status/graded-blocks.ts';
import { type Notice, notice } from './event-text.ts';

const SEARCH_EVERY_MS = 10_000;
/** An alert waits this long for the names of the files. */
const WAIT_MS_MAX = 5_000;

/** Finds the owners of all blocks that have the grade now. Never rejects. */
export type OwnerSearch = (
  grade: Grade,
  interruption: AbortSignal,
) => Promise<readonly OwnedBytes[]>;

interface Graded {
  unreported: ByteRanges;
  owners: readonly OwnedBytes[];
  /** Infinite during a search. */
  nextSearchMs: number;
}

const nothingGraded = (): Graded => ({ unreported: NO_BYTES, owners: [], nextSearchMs: 0 });

export class GradeEvents {
  readonly #mirror: string;
  readonly #report: (what: Notice) => void;
  readonly #grades = { unverified: nothingGraded(), interrupted: nothingGraded() };
  /** The unverified bytes at the last search for them. */
  #searched = NO_BYTES;
  readonly #ended = new AbortController();

  constructor(mirror: string, report: (what: Notice) => void) {
    this.#mirror = mirror;
    this.#report = report;
  }

  get unverifiedOwners(): readonly OwnedBytes[] {
    return this.#grades.unverified.owners;
  }

  /** True if the event has graded blocks. */
  note(event: MirrorEvent): boolean {
    if (event.event !== 'blocksGraded') return false;
    const graded = this.#grades[event.grade];
    graded.unreported = withBytes(graded.unreported, event.ranges);
    return true;
  }

  /** Searches and reports what is due. True if it has, so that a status from before may lack the files. */
  async catchUp(unverified: ByteRanges, search: OwnerSearch): Promise<boolean> {
    const hasNews = (grade: Grade): boolean =>
      this.#grades[grade].unreported.length > 0 ||
      (grade === 'unverified' && withoutBytes(unverified, this.#searched).length > 0);
    const now = performance.now();
    const due = GRADES.filter((grade) => hasNews(grade) && now >= this.#grades[grade].nextSearchMs);
    if (due.length === 0) return false;
    if (due.includes('unverified')) this.#searched = unverified;
    const searches = due.map((grade) => this.#searchAndReport(grade, search));
    await within(WAIT_MS_MAX, () => Promise.all(searches), { ref: false });
    return true;
  }

  /** Reports the rest without a search, because the engine has ended. */
  end(): void {
    this.#ended.abort();
    for (const grade of GRADES) this.#reportBytes(grade, this.#grades[grade].unreported);
  }

  async #searchAndReport(grade: Grade, search: OwnerSearch): Promise<void> {
    const graded = this.#grades[grade];
    const { unreported } = graded;
    graded.nextSearchMs = Infinity;
    graded.owners = await search(grade, this.#ended.signal);
    graded.nextSearchMs = performance.now() + SEARCH_EVERY_MS;
    if (!this.#ended.signal.aborted) this.#reportBytes(grade, unreported);
  }

  #reportBytes(grade: Grade, ranges: ByteRanges): void {
    const [graded, [first]] = [this.#grades[grade], ranges];
    if (first === undefined) return;
    graded.unreported = withoutBytes(graded.unreported, ranges);
    const fields = {
      offset: first.offset,
      bytes: bytesIn(ranges),
      blocks: countBlocks(ranges),
      ranges: encodeRanges(ranges),
    };
    const files = countFiles(graded.owners);
    // Its text replaces that of the last event in the status, so it names the earlier files, too.
    const all = files > 0 ? withBytes(ranges, graded.owners) : ranges;
    const action = formatStep(actionToAccept(this.#mirror));
    this.#report(
      grade === 'unverified'
        ? notice('blocks-unverified', 'bad', formatUnverified(ranges, graded.owners), {
            ...fields,
            action,
          })
        : notice(
            'blocks-interrupted',
            files > 0 ? 'warning' : 'plain',
            formatInterrupted(all, graded.owners),
            { ...fields, ...(files > 0 && { files }) },
          ),
    );
  }
}
