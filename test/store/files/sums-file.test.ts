import { copyFileSync } from 'node:fs';
import path from 'node:path';
import zlib from 'node:zlib';
import { expect, test } from 'vitest';
import { UNKNOWN_SUM } from '../../../src/core/sums.ts';
import { sumsOf } from '../../../src/io/block-sums.ts';
import { readSums } from '../../../src/state-dir/read-sums.ts';
import { writeSideFile } from '../../../src/state-dir/side-file.ts';
import { shrinkSums } from '../../../src/store/files/sums-file.ts';
import { ScratchMirror } from '../../end-to-end/support/scratch-mirror.ts';
import { sumsIn } from '../../engine/checksums/table-in-file.ts';
import { scratchDirectory } from '../../scratch-directory.ts';

const FIXTURES = path.resolve(import.meta.dirname, '../../../fixtures/sums');
const BLOCK = 4096;

const pathsOf = (stateDir: string) => ({ stateDir, runtimeDir: stateDir });

function storedSums(stateDir: string, name: string) {
  const stored = readSums(pathsOf(stateDir), name);
  if (typeof stored === 'string') throw new Error(stored);
  return stored;
}

test.each([1, 2])(
  'a file of version %i has the sums of the data, as zlib computes them',
  (version) => {
    const data = Buffer.alloc(514 * BLOCK + 512);
    for (const block of [0, 1, 127, 384, 512, 513, 514])
      data.subarray(block * BLOCK, (block + 1) * BLOCK).fill((block % 250) + 1);
    const expected = Array.from({ length: 515 }, (_, block) => {
      const bytes = data.subarray(block * BLOCK, (block + 1) * BLOCK);
      return zlib.crc32(bytes) ^ zlib.crc32(Buffer.alloc(bytes.length));
    });
    expect(sumsOf(data)).toEqual(expected);

    const { header, isCopy, readTable } = storedSums(FIXTURES, `version-${version}`);
    expect([header.sizeBytes, header.isOpen, isCopy]).toEqual([data.length, false, false]);
    const table = readTable();
    expect([table.isDamaged, table.openRanges]).toEqual([false, []]);
    // Version 1 had no sum after a write to a part of block 2.
    expect(sumsIn(table)).toEqual(version === 1 ? expected.with(2, UNKNOWN_SUM) : expected);
  },
);

test('the file of version 2 has its first writes in a page, and its last ones in the journal', () => {
  const { directory, ring } = storedSums(FIXTURES, 'version-2').readTable().content;
  expect([directory.isStored(0), directory.isStored(4), ring.hasRecords(4)]).toEqual([
    true,
    false,
    true,
  ]);
});

test('a copy of sums that are in use is recognized, and a shrink does not make it valid', () => {
  const directory = scratchDirectory();
  const { header } = storedSums(FIXTURES, 'version-1');
  copyFileSync(path.join(FIXTURES, 'version-1.sums'), path.join(directory, 'm.sums'));
  writeSideFile(`${directory}/m.sums`, { ...header, isOpen: true });
  copyFileSync(path.join(directory, 'm.sums'), path.join(directory, 'copy.sums'));
  expect(['m', 'copy'].map((name) => storedSums(directory, name).isCopy)).toEqual([false, true]);
  shrinkSums(pathsOf(directory), 'copy', BLOCK);
  expect(storedSums(directory, 'copy').header).toMatchObject({
    activation: 'none',
    previous: null,
  });
});

test('checksums are refused for regions that are smaller than a block', async () => {
  const mirror = await ScratchMirror.create(scratchDirectory(), 2, 'zero');
  await mirror.do('remove', 'm', '--yes');
  const table = `0 64 mirror core 1 2 2 ${mirror.legs[0]} 0 ${mirror.legs[1]} 0`;
  const create = ['create', 'm', '--from-table', table, '--yes'];
  const reason = 'it requires regions of at least 4 KiB [USAGE]';
  expect((await mirror.run(...create, '--checksums')).stderr).toContain(reason);
  await mirror.do(...create);
  expect((await mirror.run('set', 'm', 'checksums=on')).stderr).toContain(reason);
});
