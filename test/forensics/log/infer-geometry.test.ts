/** Region sizes that fit a count and a length, against trying every power of two. */
import assert from 'node:assert/strict';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { matchingRegionSizes, RegionGeometry } from '../../../src/core/region-geometry.ts';
import { byteCount, regionCount } from '../../../src/core/units.ts';

test('exactly one region size matches an exact mirror size', () => {
  const anyMirror = fc
    .tuple(fc.integer({ min: 1, max: 22 }), fc.integer({ min: 1, max: 5_000 }), fc.nat(2 ** 12))
    .map(([exponent, regions, rest]) => {
      const region = 512 * 2 ** exponent;
      const size = region * regions + 512 * (rest % 2 ** exponent);
      return RegionGeometry.of(byteCount(size), byteCount(region));
    });
  fc.assert(
    fc.property(anyMirror, ({ sizeBytes, regionBytes, regionCount: count }) => {
      assert.deepEqual(matchingRegionSizes(count, sizeBytes, false), [regionBytes]);
      assert(matchingRegionSizes(count, sizeBytes, true).includes(regionBytes));
    }),
  );
});

test('with an upper bound, every region size that is not too large matches', () => {
  expect(matchingRegionSizes(regionCount(3), byteCount(8192), true)).toEqual([1024, 2048]);
  expect(matchingRegionSizes(regionCount(1), byteCount(4096), true)).toEqual([1024, 2048, 4096]);
});

test('no region size matches a wrong region count', () => {
  expect(matchingRegionSizes(regionCount(3), byteCount(8192), false)).toEqual([]);
  expect(matchingRegionSizes(regionCount(9), byteCount(8192), true)).toEqual([]);
});
