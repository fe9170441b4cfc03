/** Finds the sums that blocks had before their newest one, as far as the journal still knows them. */
import { type ByteRange, endOf } from '../../../core/byte-ranges.ts';
import type { Sum } from '../../../core/sums.ts';
import { type PageSource, readBases } from '../read-bases.ts';
import type { SumContent } from '../sum-content.ts';
import { pagesOf } from '../sum-layout.ts';
import { applyRecord } from './journal-ring.ts';

export interface BlockHistory {
  /** The oldest first. */
  readonly earlier: Sum[];
  /** So many of the last ones are still candidates: no flush has covered a newer write. */
  candidates: number;
}

/** By the offset of the block. Blocks without a record are left out. */
export type Histories = ReadonlyMap<number, BlockHistory>;

/** The older candidates of a block, the newest first. */
export function olderCandidates(history: BlockHistory | undefined): Sum[] {
  return history?.earlier.slice(history.earlier.length - history.candidates).reverse() ?? [];
}

export function readHistories(
  source: PageSource,
  range: ByteRange,
  done: (histories: Histories) => void,
): void {
  const { content } = source;
  const pages = pagesOf(content.layout, range).filter((page) => content.ring.hasRecords(page));
  readBases(source, pages, (bases) => {
    const histories = new Map<number, BlockHistory>();
    for (const [page, base] of bases) addHistories(content, page, base, range, histories);
    done(histories);
  });
}

function addHistories(
  { ring, layout }: SumContent,
  page: number,
  sums: Int32Array,
  range: ByteRange,
  histories: Map<number, BlockHistory>,
): void {
  for (const record of ring.recordsOf(page)) {
    const isUnflushed = ring.isUnflushed(record);
    for (let block = record.first; block < record.first + record.count; block += 1) {
      const offset = page * layout.pageBytes + block * layout.blockBytes;
      if (offset < range.offset || offset >= endOf(range)) continue;
      const history = histories.get(offset) ?? { earlier: [], candidates: 0 };
      history.earlier.push(sums[block] as Sum);
      history.candidates = isUnflushed ? history.candidates + 1 : 0;
      histories.set(offset, history);
    }
    applyRecord(record, sums);
  }
}
