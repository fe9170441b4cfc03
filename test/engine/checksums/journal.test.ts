import { describe, expect, test } from 'vitest';
import { endOf } from '../../../src/core/byte-ranges.ts';
import { UNKNOWN_SUM } from '../../../src/core/sums.ts';
import { olderCandidates } from '../../../src/engine/checksums/journal/block-history.ts';
import { StoredTable } from '../../../src/engine/checksums/stored-table.ts';
import { crc32 } from '../../../src/io/block-sums.ts';
import {
  BLOCK,
  BLOCKS,
  blocks,
  copyOf,
  fileOf,
  replay,
  type SumsFile,
  sumsIn,
  TableInFile,
  WHOLE,
  writeParts,
} from './table-in-file.ts';

const SECTOR = 512;
/** So many records of one block fill a sector. */
const PER_SECTOR = 26;
const PER_LAP = 32 * PER_SECTOR;

/** Knows the sums that the table should have. Each write has a sum of its own. */
class Client {
  readonly expected: number[] = Array(BLOCKS).fill(UNKNOWN_SUM);
  open = new TableInFile();
  #writes = 0;

  /** `among`: the number of blocks that it uses, from the first one. */
  write(count: number, among = BLOCKS): this {
    for (let left = count; left > 0; left -= 1) {
      this.#writes += 1;
      const block = (this.#writes * 11) % among;
      this.open.write(blocks(block), [this.#writes]);
      this.expected[block] = this.#writes;
    }
    return this;
  }
}

const sectorAt = ({ place, bytes }: SumsFile, sector: number) =>
  bytes.subarray(place.offset + sector * SECTOR).subarray(0, SECTOR);

/** The files that a power cut during this write can leave: one sector is missing, or all but one. */
function tornFiles(file: SumsFile, parts): SumsFile[] {
  const sectors = parts.flatMap(({ offset, bytes }) =>
    Array.from({ length: Math.ceil(bytes.length / SECTOR) }, (_, at) => ({
      offset: offset + at * SECTOR,
      bytes: bytes.subarray(at * SECTOR, (at + 1) * SECTOR),
    })),
  );
  const subsets = sectors.flatMap((one, at) => [[one], sectors.toSpliced(at, 1)]);
  return [[], sectors, ...subsets].map((subset) => {
    const torn = copyOf(file);
    writeParts(torn, subset);
    return torn;
  });
}

function candidatesOf(open: TableInFile, block: number) {
  let found: number[] = [];
  open.table.readHistories(blocks(block), (histories) => {
    found = olderCandidates(histories.get(block * BLOCK));
  });
  open.endAll();
  return found;
}

describe('a replay', () => {
  test('ends before a sector that a power cut has lost, although later ones were written', () => {
    const { open, expected } = new Client().write(PER_SECTOR);
    const before = copyOf(open.file);
    for (let sum = 1; sum <= 3 * PER_SECTOR; sum += 1) open.table.put(blocks(0), [1000 + sum]);
    open.table.journal.store(false);
    open.endAll();
    const firstBlockWithout = (sector: number) => {
      const torn = copyOf(open.file);
      sectorAt(torn, sector).set(sectorAt(before, sector));
      const [first, ...others] = sumsIn(replay(torn));
      expect([replay(torn).isDamaged, others]).toEqual([false, expected.slice(1)]);
      return first;
    };
    expect([1, 2, 3, 4].map(firstBlockWithout)).toEqual([UNKNOWN_SUM, 1026, 1052, 1078]);
  });

  test('does not continue an older content of a sector with the next one', () => {
    const client = new Client().write(PER_SECTOR - 2);
    const { open, expected } = client;
    const before = copyOf(open.file);
    for (let sum = 1; sum <= 5; sum += 1) open.table.put(blocks(0), [1000 + sum]);
    open.table.journal.store(false);
    open.endAll();
    sectorAt(open.file, 0).set(sectorAt(before, 0));
    expect(sumsIn(replay(open.file))).toEqual(expected);
  });

  test('finds all sums after each of several laps of the ring, with a crash in between', () => {
    const client = new Client();
    for (let crash = 0; crash < 20; crash += 1) {
      const stored = replay(client.write(PER_LAP / 4 + 7).open.file);
      expect([stored.isDamaged, sumsIn(stored)]).toEqual([false, client.expected]);
      client.open = new TableInFile(client.open.file);
    }
    expect(client.open.table.content.ring.lastSector).toBeGreaterThan(4 * 32);
  });

  test.each([0, 1, 3])('calls the journal damaged if the durable sector %i is corrupt', (at) => {
    const { file } = new Client().write(4 * PER_SECTOR).open.close();
    expect([replay(file).isDamaged, replay(file).openRanges]).toEqual([false, []]);
    sectorAt(file, at)[100] ^= 1;
    expect([replay(file).isDamaged, replay(file).openRanges]).toEqual([true, [WHOLE]]);
  });

  test('ignores a corrupt sector that a checkpoint has passed', () => {
    const { open, expected } = new Client().write((3 * PER_LAP) / 4);
    sectorAt(open.close().file, 1)[100] ^= 1;
    expect([replay(open.file).isDamaged, sumsIn(replay(open.file))]).toEqual([false, expected]);
  });

  test('keeps the sums before each unflushed write as candidates', () => {
    const open = new TableInFile().write(blocks(3), [1]).write(blocks(3), [2]).flushLegs();
    open.write(blocks(3), [3]).write(blocks(3), [4]);
    const next = new TableInFile(open.file);
    expect([next.sumsOf(blocks(3)), candidatesOf(next, 3)]).toEqual([[4], [3, 2]]);
    expect(candidatesOf(next.flushLegs(), 3)).toEqual([]);
  });
});

test('a power cut during any write of a checkpoint loses no sum', () => {
  const client = new Client();
  let tableWrites = 0;
  client.open.beforeWrite = ({ purpose, parts }) => {
    if (purpose !== 'table') return;
    tableWrites += 1;
    const expected = sumsIn(replay(client.open.file));
    for (const torn of tornFiles(client.open.file, parts))
      expect(sumsIn(replay(torn))).toEqual(expected);
  };
  // The second checkpoint has both stored and new pages.
  client.write(PER_LAP / 2 - 50, 20).write(PER_LAP + PER_LAP / 4);
  expect(tableWrites).toBe(6);
  expect(sumsIn(replay(client.open.file))).toEqual(client.expected);
});

test('a checkpoint waits for the decision on blocks that a crash has left with several candidates', () => {
  const crashed = new TableInFile().write(blocks(60), [1]).flushLegs().write(blocks(60), [2]);
  const client = new Client();
  client.open = new TableInFile(crashed.file);
  client.open.table.journal.keepCandidates();
  client
    .write((PER_LAP * 3) / 4, 20)
    .open.flushLegs()
    .wait(1000);
  expect(candidatesOf(client.open, 60)).toEqual([1]);
  client.open.table.journal.setUndecided([]);
  expect(candidatesOf(client.open.wait(1000), 60)).toEqual([]);
});

test('no sync begins while another is in flight, because only one would see an error', () => {
  const { table, inFlight } = new TableInFile();
  const purposes = () => inFlight.map(({ purpose }) => purpose);
  for (const purpose of ['table', 'sync', 'journal']) table.file.write(purpose, [], () => {});
  expect(purposes()).toEqual(['table', 'journal']);
  table.file.ended(inFlight[0].operation, 'ok');
  expect(purposes()).toEqual(['table', 'journal', 'sync']);
});

test('a growth voids the header only if its directory covers the old journal', () => {
  const voidsHeader = (pages: number) =>
    replay(new Client().write(3).open.close().file)
      .rewritten(WHOLE.length + pages * 8 * BLOCK)
      .takeChanges().voidsHeader;
  expect([0, 16, 200].map(voidsHeader)).toEqual([false, true, false]);
});

test('a table without some blocks keeps all other sums, whether in pages or in the journal', () => {
  const { open, expected } = new Client().write(PER_LAP);
  const table = replay(open.file).without([blocks(3, 15), { offset: 20 * BLOCK + 512, length: 1 }]);
  const left = [...expected].fill(UNKNOWN_SUM, 3, 18).fill(UNKNOWN_SUM, 20, 21);
  expect(sumsIn(table)).toEqual(left);
  expect(sumsIn(replay(fileOf(table, open.file.bytes)))).toEqual(left);
});

describe('a zone', () => {
  test('is durably open before a write starts', () => {
    const open = new TableInFile();
    const steps: string[] = [];
    open.beforeWrite = ({ purpose }) => steps.push(purpose);
    open.table.journal.beginWrite(blocks(5), () => steps.push('start'));
    expect(replay(open.endAll().file).openRanges).toEqual([blocks(4, 4)]);
    expect(steps).toEqual(['journal', 'sync', 'start']);
  });

  test('closes only after a flush of the legs', () => {
    const open = new TableInFile().write(blocks(5), [1]).wait(10_000);
    expect(replay(open.file).openRanges).toEqual([blocks(4, 4)]);
    expect(replay(open.flushLegs().wait(1_000).file).openRanges).toEqual([]);
  });
});

test('an idle journal writes nothing, also after a start', () => {
  const { open } = new Client().write(PER_LAP);
  open.flushLegs().wait(10_000);
  open.beforeWrite = () => expect.unreachable();
  expect(open.flushLegs().wait(60_000).table.journal.isActive).toBe(false);
  open.beforeWrite = () => {};
  const next = new TableInFile(open.close().file);
  next.beforeWrite = () => expect.unreachable();
  next.wait(60_000);
});

describe('a journal whose file cannot be written', () => {
  function failing(writes: number) {
    const client = new Client().write(BLOCKS);
    client.open.writeOutcome = 'noSpace';
    return client.write(writes);
  }

  test('is recorded as void, lets writes go on, and stores them when the file works again', () => {
    const { open, expected } = failing(100);
    expect(open.voidRecords).toEqual([true]);
    expect(open.wait(5_000).sumsOf(WHOLE)).toEqual(expected);
    open.writeOutcome = 'ok';
    expect(open.wait(2_000).voidRecords).toEqual([true, false]);
    expect(sumsIn(replay(open.file))).toEqual(expected);
  });

  test('bounds its memory by giving up sums, and never keeps an outdated one', () => {
    const client = failing(BLOCKS).write(3 * PER_LAP, 8);
    const { open, expected } = client;
    expect(open.wait(1_000).table.content.ring.usedShare).toBeLessThan(2);
    open.writeOutcome = 'ok';
    expect(open.wait(5_000).voidRecords).toEqual([true, false]);
    expect(sumsIn(replay(open.file))).toEqual(expected.fill(UNKNOWN_SUM, 8));
  });
});

test('a file that may not grow keeps its pages, and loses only new ones', () => {
  const client = new Client().write(2 * PER_LAP, 16);
  const { open, expected } = client;
  open.wait(1_000).table.file.roomBytes = 0;
  client.write(BLOCKS);
  for (let round = 0; round < 40; round += 1) client.write(2 * PER_SECTOR, 8).open.wait(100);
  expect([open.voidRecords, open.table.file.lacksRoom]).toEqual([[], true]);
  expect(sumsIn(replay(open.file))).toEqual(expected.fill(UNKNOWN_SUM, 16));
  expect(open.sumsOf(WHOLE)).toEqual(expected);
});

test('a table that outgrows its directory merges its pages, and keeps their sums', () => {
  const layout = { sizeBytes: 2 ** 22, blockBytes: BLOCK, pageBytes: 128 * BLOCK };
  const open = new TableInFile(fileOf(StoredTable.create(layout, crc32, true)));
  const expected: number[] = Array(1024).fill(0);
  // Pages 0 to 5 are stored and have records, and the others stay blank.
  for (let sum = 1; sum < 8_000; sum += 1) {
    const block = (sum * 37) % 768;
    open.write({ offset: block * BLOCK, length: BLOCK }, [sum]);
    expected[block] = sum;
  }
  const { directory } = open.table.content;
  expect([directory.isStored(5), directory.isBlank(6)]).toEqual([true, true]);
  const grown = replay(open.file).rewritten(2 ** 41 + 2 ** 20);
  expect(grown.layout.pageBytes).toBe(2 ** 21);
  expect([0, 1].flatMap((page) => [...grown.readPage(page)])).toEqual(expected);
});

describe.each([
  ['grows', 5000 * BLOCK, BLOCKS - 1],
  ['shrinks', 20 * BLOCK + 512, 20],
])('a table that %s', (_, sizeBytes, kept) => {
  const written = () => new Client().write(PER_LAP);

  test('keeps the sums of the blocks that are whole with both sizes', () => {
    const { open, expected } = written();
    const sums = sumsIn(replay(fileOf(replay(open.file).rewritten(sizeBytes), open.file.bytes)));
    expect(sums.slice(0, kept)).toEqual(expected.slice(0, kept));
    expect(new Set(sums.slice(kept))).toEqual(new Set([UNKNOWN_SUM]));
  });

  test('keeps its open zones and its candidates', () => {
    const open = new TableInFile().write(blocks(3), [1]).flushLegs().write(blocks(3), [2]);
    const file = fileOf(replay(open.file).rewritten(sizeBytes), open.file.bytes);
    expect(replay(file).openRanges).toMatchObject([{ offset: 0 }]);
    expect(candidatesOf(new TableInFile(file), 3)).toEqual([1]);
  });

  test('leaves the old journal alone, which counts until the header changes', () => {
    const { file } = written().open;
    const { bytes } = fileOf(replay(file).rewritten(sizeBytes), file.bytes);
    const { offset } = file.place;
    expect(bytes.slice(offset, endOf(file.place))).toEqual(file.bytes.slice(offset));
  });
});
