import fc from 'fast-check';
import { expect, test } from 'vitest';
import { UNKNOWN_SUM } from '../../../src/core/sums.ts';
import { directoryRange, SumDirectory } from '../../../src/engine/checksums/sum-directory.ts';
import { choosePageBytes, pageCountOf } from '../../../src/engine/checksums/sum-layout.ts';
import { SumTable } from '../../../src/engine/checksums/sum-table.ts';
import { crc32 } from '../../../src/io/block-sums.ts';

const [BLOCK, BLOCKS] = [4096, 70];
/** The last block and the last page are short. */
const LAYOUT = { sizeBytes: BLOCKS * BLOCK - 512, blockBytes: BLOCK, pageBytes: 8 * BLOCK };

const bytesOf = (first: number, count: number) => ({
  offset: first * BLOCK,
  length: Math.min(count * BLOCK, LAYOUT.sizeBytes - first * BLOCK),
});

/** A table with little memory, whose operations on `file` end when `settle` is called. */
function open(file: Uint8Array, pagesMax = 2, layout = LAYOUT) {
  const { offset, length } = directoryRange(layout);
  const table = new SumTable(
    SumDirectory.decode(layout, crc32, file.slice(offset, offset + length)),
    true,
    pagesMax,
  );
  const effects = [];
  table.cache.emit = (effect) => effects.push(effect);
  const settle = () => {
    for (let effect = effects.shift(); effect !== undefined; effect = effects.shift()) {
      for (const part of effect.parts ?? []) file.set(part.bytes, part.offset);
      if (effect.kind === 'writeSums') table.cache.writeEnded('ok');
      else
        table.cache.readEnded(
          effect.page,
          file.slice(effect.offset, effect.offset + effect.length),
        );
    }
  };
  return { table, settle, effects };
}

test('sums of data, of zeroes and unknown ones survive eviction and storing', () => {
  const change = fc.record({
    first: fc.nat(BLOCKS - 1),
    count: fc.integer({ min: 1, max: 30 }),
    kind: fc.constantFrom('data', 'zero', 'forget'),
  });
  const check = (changes) => {
    const file = new Uint8Array(directoryRange(LAYOUT).offset + 512);
    const model = Array.from({ length: BLOCKS }, () => UNKNOWN_SUM);
    const { table, settle } = open(file);
    for (const [index, { first, count, kind }] of changes.entries()) {
      const range = bytesOf(first, count);
      model.fill({ data: index + 1, zero: 0, forget: UNKNOWN_SUM }[kind], first, first + count);
      if (kind === 'zero') table.loadEnds(range, () => table.put(range, null));
      else
        table.load(range, () =>
          kind === 'data' ? table.put(range, model, first) : table.forget(range),
        );
      settle();
    }
    table.cache.makeAllDue();
    table.cache.store(() => {});
    settle();
    const next = open(file);
    const known = model.filter((sum) => sum !== UNKNOWN_SUM).length;
    expect(next.table.cache.directory.coveredBytes).toBe(Math.min(known * BLOCK, LAYOUT.sizeBytes));
    next.table.load(bytesOf(0, BLOCKS), () => {});
    next.settle();
    expect([...next.table.get(bytesOf(0, BLOCKS))]).toEqual(model);
  };
  fc.assert(fc.property(fc.array(change, { maxLength: 20 }), check));
});

test('the file has at most 0.1 % of the size, and the directory 17 MiB, for any mirror', () => {
  for (let shift = 28; shift <= 53; shift += 1) {
    for (const regionBytes of [4096, 2 ** 19, 2 ** 30]) {
      const sizeBytes = 2 ** shift;
      const layout = {
        sizeBytes,
        blockBytes: BLOCK,
        pageBytes: choosePageBytes(sizeBytes, regionBytes),
      };
      const { offset, length } = directoryRange(layout);
      expect(offset + length - 4096).toBeLessThan(sizeBytes / 1000);
      expect(length).toBeLessThan(17 * 2 ** 20);
    }
  }
});

test('a resize keeps the sums of all blocks that are whole with both sizes', () => {
  const directory = new SumDirectory(LAYOUT, crc32);
  for (let page = 0; page < pageCountOf(LAYOUT); page += 1) directory.setBlank(page);
  const unread = () => expect.unreachable();
  const whole = Math.floor(LAYOUT.sizeBytes / BLOCK) * BLOCK;
  expect(directory.resized(2 * BLOCKS * BLOCK, unread).coveredBytes).toBe(whole);
  expect(directory.resized(20 * BLOCK + 512, unread).coveredBytes).toBe(20 * BLOCK);
});

test('a resize writes the page that it cuts again, unless that is damaged', () => {
  const sums = Int32Array.from({ length: 8 }, (_, block) => block + 1);
  const directory = new SumDirectory(LAYOUT, crc32);
  const stored = new Uint8Array(sums.buffer);
  directory.setStored(2, 8, crc32(stored));
  const cut = directory.resized(18 * BLOCK + 512, () => stored);
  const [page] = cut.takeChanges().parts;
  expect([...new Int32Array(page.bytes.buffer)]).toEqual([1, 2, UNKNOWN_SUM]);
  expect(cut.hashOf(2)).toBe(crc32(page.bytes));
  expect(directory.resized(18 * BLOCK, () => new Uint8Array(32)).coveredBytes).toBe(0);
});

test('pages that miss the cache reuse the memory of evicted ones', () => {
  const file = new Uint8Array(directoryRange(LAYOUT).offset + 512);
  const { table, settle } = open(file);
  const pages = Array.from({ length: 8 }, (_, page) => bytesOf(8 * page, 8));
  for (const page of pages) {
    table.load(page, () => table.put(page, [1, 2, 3, 4, 5, 6, 7, 8]));
    settle();
  }
  table.cache.makeAllDue();
  table.cache.store(() => {});
  settle();
  const memory = new Set<ArrayBufferLike | undefined>();
  for (let miss = 0; miss < 80; miss += 1) {
    table.load(pages[miss % 8], () => memory.add(table.cache.find(miss % 8)?.sums.buffer));
    settle();
  }
  expect(table.cache.directory.coveredBytes).toBe(64 * BLOCK);
  expect(memory.size).toBeLessThan(8);
});

const PAGE_SUMS = [1, 2, 3, 4, 5, 6, 7, 8];

test('requests go on during the write of an eviction, until they have used as much as it frees', () => {
  const layout = { ...LAYOUT, pageBytes: BLOCK };
  const file = new Uint8Array(directoryRange(layout).offset + 1024);
  const { table, settle, effects } = open(file, 32, layout);
  let written = 0;
  for (let page = 0; page < 40; page += 1) {
    table.load(bytesOf(page, 1), () => {
      table.put(bytesOf(page, 1), [1]);
      written += 1;
    });
  }
  expect(effects.map(({ kind }) => kind)).toEqual(['writeSums']);
  expect(written).toBe(34);
  settle();
  expect(written).toBe(40);
});

test.each(['was replaced', 'has timed out'])('a late read changes no page that %s', (cause) => {
  const file = new Uint8Array(directoryRange(LAYOUT).offset + 512);
  const page = bytesOf(0, 8);
  const first = open(file);
  first.table.load(page, () => first.table.put(page, PAGE_SUMS));
  first.table.cache.makeAllDue();
  first.table.cache.store(() => {});
  first.settle();

  const { table, effects } = open(file);
  table.load(page, () => {});
  const [{ offset, length, into }] = effects;
  if (cause === 'was replaced') table.forget(page);
  else table.cache.readEnded(0, null);
  into.set(file.subarray(offset, offset + length));

  expect([...table.get(page)]).toEqual(PAGE_SUMS.map(() => UNKNOWN_SUM));
});
