import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { ByteRange } from '../../src/core/byte-ranges.ts';
import { byteCount } from '../../src/core/units.ts';
import { PIECE_BYTES } from '../../src/io/copy/copy-access.ts';
import type { OpenDevice } from '../../src/io/open/open-device.ts';
import { openInactiveLegs, scanLegs } from '../../src/legs/inactive-legs.ts';
import { atEnd, legAt, openForTest } from '../io/scratch-devices.ts';

const SIZE = 3 * PIECE_BYTES + 4096;
let folder = '';
let open: number[] = [];

beforeAll(() => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), 'leg-scan-'));
});
afterAll(() => {
  for (const fd of open) fs.closeSync(fd);
  open = [];
  fs.rmSync(folder, { recursive: true });
});

/** A sparse leg of `SIZE` bytes after `offsetBytes`, with some bytes in it. */
function legWith(bytes: Readonly<Record<number, number>>, offsetBytes = 0, size = SIZE) {
  const file = path.join(folder, `leg${open.length}`);
  const fd = fs.openSync(file, 'w+');
  open.push(fd);
  fs.ftruncateSync(fd, offsetBytes + size);
  for (const [at, value] of Object.entries(bytes)) {
    fs.writeSync(fd, Uint8Array.of(value), 0, 1, offsetBytes + Number(at));
  }
  return {
    device: openForTest(legAt(file))[0] as OpenDevice,
    offsetBytes: byteCount(offsetBytes),
    direct: null,
    end: null,
  };
}

function differingPlaces(one: Uint8Array, other: Uint8Array): number[] {
  const places: number[] = [];
  for (let at = 0; at < one.length; at += 1) if (one[at] !== other[at]) places.push(at);
  return places;
}

async function scan(
  legs: readonly ReturnType<typeof legWith>[],
  ranges: readonly ByteRange[] = [{ offset: 0, length: SIZE }],
) {
  const results: { offset: number; length: number; differing: number[]; failure: string }[] = [];
  const { access, close } = openInactiveLegs(legs);
  atEnd(close);
  for await (const { offset, length, contents, failure } of scanLegs(access, legs.length, ranges)) {
    const differing = (contents ?? []).flatMap((leg) => differingPlaces(leg, contents?.[0] ?? leg));
    results.push({
      offset,
      length,
      differing: differing.map((at) => offset + at),
      failure: failure?.split(':')[0] ?? '',
    });
  }
  return results;
}

test('stretches cover the range in order, without gaps', async () => {
  const results = await scan([legWith({ 5: 1 }), legWith({ 5: 1, [SIZE - 1]: 9 })]);
  let end = 0;
  for (const { offset, length } of results) {
    expect(offset).toBe(end);
    end += length;
  }
  expect(end).toBe(SIZE);
});

test('all differing bytes are found, also at the ends of stretches', async () => {
  const places = [0, PIECE_BYTES - 1, PIECE_BYTES, 2 * PIECE_BYTES + 77, SIZE - 1];
  const one = legWith(Object.fromEntries(places.map((at) => [at, 1])));
  const other = legWith({ [PIECE_BYTES + 9]: 0 });
  const results = await scan([one, other]);
  expect(results.flatMap(({ differing }) => differing)).toEqual(places);
});

test('legs may have different offsets', async () => {
  const results = await scan([legWith({ 9: 1 }), legWith({ 9: 1 }, 4096), legWith({ 9: 2 }, 512)]);
  expect(results.flatMap(({ differing }) => differing)).toEqual([9]);
});

test('a hole on all legs is one stretch', async () => {
  const results = await scan([legWith({}), legWith({})]);
  expect(results).toEqual([{ offset: 0, length: SIZE, differing: [], failure: '' }]);
});

test('only the requested ranges are compared', async () => {
  const legs = [legWith({ 5: 1, 5000: 1 }), legWith({ 9000: 1 })];
  const ranges = [
    { offset: 4096, length: 4096 },
    { offset: 12288, length: SIZE - 12288 },
  ];
  const results = await scan(legs, ranges);
  expect(results.flatMap(({ differing }) => differing)).toEqual([5000]);
  expect(results.reduce((sum, { length }) => sum + length, 0)).toBe(4096 + SIZE - 12288);
});

test('without ranges there are no stretches', async () => {
  expect(await scan([legWith({}), legWith({})], [])).toEqual([]);
});

describe('a leg that cannot be read', () => {
  test('is reported, and the rest is compared', async () => {
    const short = legWith({ 3: 1 }, 0, PIECE_BYTES);
    const whole = legWith({ 4: 1, [2 * PIECE_BYTES]: 1 });
    const results = await scan([whole, short]);
    expect(results[0]).toMatchObject({ differing: [3, 4], failure: '' });
    expect(results.slice(1).some(({ failure }) => failure === 'leg 1')).toBe(true);
  });
});
