/** The copy of the checksums, as its first version was stored beside an image of 1 MiB. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { endOf } from '../../../src/core/byte-ranges.ts';
import { ZERO_SUM } from '../../../src/core/sums.ts';
import { StoredTable } from '../../../src/engine/checksums/stored-table.ts';
import { directoryRange, SumDirectory } from '../../../src/engine/checksums/sum-directory.ts';
import { crc32, sumOf } from '../../../src/io/block-sums.ts';
import { copyPosition, earliestLabelBehind } from '../../../src/io/identity/copy-room.ts';
import { decodeCopyHeader, directoryOfCopy } from '../../../src/legs/sum-copies/copy-format.ts';
import { layoutOf, newLayout } from '../../../src/state-dir/read-sums.ts';

const FIXTURE = new URL('../../../fixtures/sums/copy-version-1.sums', import.meta.url);

test('a stored copy has the checksum of the block that was written', () => {
  const file = readFileSync(FIXTURE);
  const read = ({ offset, length }) => Uint8Array.from(file.subarray(offset, offset + length));
  const header = decodeCopyHeader(read({ offset: 0, length: 4096 }));
  expect(header).toMatchObject({ isComplete: true, seal: { hash: expect.any(String) } });
  const layout = layoutOf(header);
  const stored = read({ ...directoryRange(layout), offset: directoryOfCopy(layout).offset });
  const table = StoredTable.withNewJournal(SumDirectory.decode(layout, crc32, stored), read, []);
  const ones = sumOf(Buffer.alloc(4096, 1));
  expect([...table.readPage(0).subarray(0, 3)]).toEqual([ZERO_SUM, ones, ZERO_SUM]);
});

test.each([2 ** 20, 2 ** 30, 500_107_857_920, 4_000_787_025_920, 2 ** 50])(
  'before a label at byte %d, a copy fits its room, and the search finds the label',
  (labelAt) => {
    const position = copyPosition(labelAt);
    for (const regionSizeBytes of [4096, 2 ** 30]) {
      const layout = newLayout({ sizeBytes: labelAt, regionSizeBytes });
      expect(position + endOf(directoryOfCopy(layout))).toBeLessThanOrEqual(labelAt);
    }
    expect(labelAt - earliestLabelBehind(position)).toBeGreaterThanOrEqual(0);
    expect(labelAt - earliestLabelBehind(position)).toBeLessThan(2 ** 20);
  },
);
