import { expect, test } from 'vitest';
import { between, bytesIn } from '../../../src/core/byte-ranges.ts';
import { ForeignList } from '../../../src/engine/free-space/foreign-list.ts';

const MIB = 2 ** 20;

function storedList(sizeBytes: number): ForeignList {
  const list = new ForeignList();
  list.add(between(0, sizeBytes));
  list.noteStored(list.stored, true);
  return list;
}

test('a write must wait until a list without its bytes is durable', () => {
  const list = storedList(MIB);
  const write = between(512, 1024);
  list.noteWrite(write);
  expect(list.stored?.ranges).toEqual([between(0, 512), between(1024, MIB)]);
  list.noteStored(list.stored, false);
  expect(list.isRecorded(write)).toBe(true);
  list.noteStored(list.stored, true);
  expect(list.isRecorded(write)).toBe(false);
});

test('a large copy waits rarely, and the list is exact again when it pauses', () => {
  const list = storedList(2048 * MIB);
  let waits = 0;
  for (let at = 0; at < 1000 * MIB; at += MIB) {
    list.noteWrite(between(at, at + MIB));
    waits += Number(list.isRecorded(between(at, at + MIB)));
    list.noteStored(list.stored, true);
  }
  expect(waits).toBeLessThan(50);
  expect([list.followStreams(), list.followStreams()]).toEqual([false, true]);
  expect(list.stored?.ranges).toEqual([between(1000 * MIB, 2048 * MIB)]);
});

test('a list that is too long keeps its largest ranges, and never grows one', () => {
  const list = storedList(MIB);
  for (let one = 0; one < 20_000; one += 1) list.add({ offset: (2 + one) * MIB, length: 512 });
  const ranges = list.stored?.ranges ?? [];
  expect(ranges.length).toBeLessThan(20_000);
  expect(bytesIn(ranges)).toBe(MIB + (ranges.length - 1) * 512);
});
