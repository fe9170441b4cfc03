import { expect, test } from 'vitest';
import { countRegions } from '../../../src/tui/watch/region-counts.ts';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';

test('the numbers of regions in each state add up to all regions', () => {
  const status = {
    ...RUNNING,
    ...{ regionCount: 100, inSyncRegions: 70, dirtyRegions: 9, keptRegions: 5 },
    ...{ recoverableRegions: 20, mismatchedRegions: 1 },
  };
  const counts = countRegions(status);
  expect(counts).toEqual({ clean: 55, kept: 5, dirty: 9, nosync: 20, legOffline: 10, mismatch: 1 });
  expect(Object.values(counts).reduce((sum, count) => Number(sum) + Number(count), 0)).toBe(100);
});

test('an engine that does not count recoverable regions has regions that are out of sync', () => {
  const status = { ...RUNNING, inSyncRegions: 28, recoverableRegions: null };
  expect(countRegions(status)).toMatchObject({ clean: 28, nosync: 100, legOffline: 0 });
});

test('what the engine does not know has no number', () => {
  const status = { ...RUNNING, inSyncRegions: null, dirtyRegions: null };
  expect(countRegions(status)).toMatchObject({ clean: null, dirty: null, nosync: null });
});
