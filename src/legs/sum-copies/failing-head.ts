/** Verifies the first megabyte of a leg, where most file systems note that they were mounted. */
import { type ByteRange, unitsOf } from '../../core/byte-ranges.ts';
import { tryOrNull } from '../../core/errors.ts';
import { UNKNOWN_SUM } from '../../core/sums.ts';
import type { StoredTable } from '../../engine/checksums/stored-table.ts';
import { sumsOf } from '../../io/block-sums.ts';
import { withReadOnly } from '../../io/open/read-only-file.ts';
import type { LegExtent } from '../leg.ts';
import { hidesMounts } from '../sources/data-layout.ts';

export const HEAD_BYTES = 1024 * 1024;

/** False also if the leg cannot be read. */
export function headShowsMounts({
  path,
  offsetBytes,
}: Pick<LegExtent, 'path' | 'offsetBytes'>): boolean {
  const head = tryOrNull(() => withReadOnly(path, (file) => file.read(offsetBytes, HEAD_BYTES)));
  return head !== null && !hidesMounts(Buffer.from(head));
}

/** The blocks that fail their checksums. Throws like `openReadOnly`. */
export function findFailingHead(
  { path, offsetBytes }: Pick<LegExtent, 'path' | 'offsetBytes'>,
  table: StoredTable,
): ByteRange[] {
  const { pageBytes, blockBytes, sizeBytes } = table.layout;
  const head = { offset: 0, length: Math.min(HEAD_BYTES, sizeBytes) };
  return withReadOnly(path, (file) =>
    [...unitsOf(head, pageBytes)].flatMap((part, page) => {
      const expected = table.readPage(page);
      const found = sumsOf(file.read(offsetBytes + part.offset, part.length));
      return [...unitsOf(part, blockBytes)].filter(
        (_, block) => expected[block] !== UNKNOWN_SUM && expected[block] !== found[block],
      );
    }),
  );
}
