import { expect, test } from 'vitest';
import { withoutBytes } from '../../../src/core/byte-ranges.ts';
import { RegionGeometry } from '../../../src/core/region-geometry.ts';
import { maskOf } from '../../../src/engine/leg-mask.ts';
import { IntactRanges } from '../../../src/engine/trust/intact-ranges.ts';
import { SyncMap } from '../../../src/engine/trust/sync-map.ts';

/** Its zones have three regions, and its last region is short. */
const GEOMETRY = RegionGeometry.of(700 * 4096 + 512, 4096);
const REGIONS = Array.from({ length: 701 }, (_, region) => region);
const B = maskOf(1);

function mapWith(behind: readonly number[], unconfirmed: readonly number[] = []): SyncMap {
  const syncMap = new SyncMap(GEOMETRY.regionCount, 2);
  for (const region of behind) syncMap.set(region, B);
  for (const region of unconfirmed) syncMap.set(region, B, B);
  return syncMap;
}

const missedIn = ({ ranges }: IntactRanges): number[] =>
  REGIONS.filter((region) => withoutBytes([GEOMETRY.rangeOf(region)], ranges[1]).length > 0);

test('a leg is intact in all zones in which it has missed no write', () => {
  const intact = new IntactRanges(GEOMETRY, mapWith([5, 6], [30]));
  expect(missedIn(intact)).toEqual([3, 4, 5, 6, 7, 8]);
  intact.miss(700, B);
  expect(missedIn(intact)).toEqual([3, 4, 5, 6, 7, 8, 699, 700]);
  intact.renew(B);
  expect(missedIn(intact)).toEqual([]);
});

test('a further write to a zone does not change what the state file must say', () => {
  const intact = new IntactRanges(GEOMETRY, mapWith([5]));
  const { ranges } = intact;
  intact.miss(4, B);
  expect(intact.ranges).toBe(ranges);
});

test('a resynced zone is regained after the flush, unless the leg has missed a write meanwhile', () => {
  const syncMap = mapWith([5, 6, 30, 700]);
  const intact = new IntactRanges(GEOMETRY, syncMap);
  for (const region of [5, 30, 700]) syncMap.set(region, 0);
  intact.noteResynced(B);
  syncMap.set(6, 0);
  intact.miss(31, B);
  expect(missedIn(intact)).toHaveLength(11);
  intact.regain(B);
  expect(missedIn(intact)).toEqual([6, 7, 8, 30, 31, 32]);
});
