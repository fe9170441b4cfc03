import { expect, test } from 'vitest';
import { formatCheckStatus } from '../../../src/cli/output/format-check.ts';
import type { CheckStatus } from '../../../src/schema/check-report.ts';

const OVERTAKEN: CheckStatus = {
  state: 'running',
  startedAt: '2027-01-01T00:00:00Z',
  updatedAt: '2027-01-01T00:00:01Z',
  firstRegion: 0,
  nextRegion: 1,
  endRegion: 128,
  repairFrom: null,
  throttle: null,
  comparedRegions: 75,
  skippedRegions: 0,
  differentRegions: 75,
  unreadableRegions: 0,
  outdatedRegions: undefined,
  rewrittenRegions: undefined,
  misreadRegions: undefined,
  repairedRegions: 0,
  bytesPerSecond: 2 ** 20,
  etaSeconds: null,
  waitsFor: undefined,
  scheduled: true,
};

test('the progress of a check includes the regions that have overtaken a slow one', () => {
  expect(formatCheckStatus(OVERTAKEN, null)).toMatch(/^58\.5 %, .* differ in 75 regions so far$/);
});
