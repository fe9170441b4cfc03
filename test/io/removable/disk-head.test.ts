import { expect, test } from 'vitest';
import { byteOffset, legIndex, SECTOR_BYTES } from '../../../src/core/units.ts';
import { sumOf } from '../../../src/io/block-sums.ts';
import { HeadCopy } from '../../../src/io/removable/disk-head.ts';
import { HEAD_PIECE_BYTES } from '../../../src/schema/stamp-notes.ts';

const sector = (value: number): Uint8Array => new Uint8Array(SECTOR_BYTES).fill(value);
const sumsFor = (...values: number[]): number[] => values.map((value) => sumOf(sector(value)));

/** A head of two pieces with zeroes, after writes to its second sector. They are numbered from 1. */
function headAfter(values: readonly number[]): HeadCopy {
  const head = new HeadCopy(new Uint8Array(2 * HEAD_PIECE_BYTES), 0);
  const place = { leg: legIndex(0), offset: byteOffset(SECTOR_BYTES) };
  for (const [index, value] of values.entries()) {
    head.apply({ kind: 'write', ...place, from: sector(value), fua: false }, index + 1, 0);
  }
  return head;
}

test('an unflushed write leaves no doubt about the sectors beside it', () => {
  const { pieces, sectors } = headAfter([1]).sums(0);
  expect(pieces.map((versions) => versions.length)).toEqual([0, 1]);
  expect(sectors[0].slice(0, 3)).toEqual([sumsFor(0), sumsFor(0, 1), sumsFor(0)]);
  expect(sectors[1]).toEqual([]);
});

test('a flush settles a sector that was written again with the same data', () => {
  expect(headAfter([1, 1]).sums(1).sectors).toEqual([[], []]);
});

test('many equal writes do not hide that a sector has had other data', () => {
  const { sectors } = headAfter([1, ...Array<number>(20).fill(0)]).sums(0);
  expect(sectors[0][1]).toEqual(sumsFor(0, 1));
});
