import { expect, test } from 'vitest';
import { Legend, MapTitle } from '../../../src/tui/map/map-heading.tsx';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { dashboardIn, textOf } from '../render-dashboard.tsx';

test('the legend shows the glyph and the number of regions of each state that occurs', () => {
  const counts = {
    inSyncRegions: 122,
    dirtyRegions: 3,
    recoverableRegions: 4,
    mismatchedRegions: 2,
  };
  const status = { ...counts, activity: 'recovering' } as const;
  expect(textOf(<Legend dashboard={dashboardIn({ status })} />).trimEnd()).toBe(
    ' . clean 117  D dirty 3  W writing  X out of sync 4  R recovering  O leg offline 2  M mismatch 2',
  );
});

test('a legend without enough room omits the least severe states', () => {
  const counts = {
    inSyncRegions: 122,
    dirtyRegions: 3,
    recoverableRegions: 4,
    mismatchedRegions: 2,
  };
  const dashboard = dashboardIn({ status: counts });
  dashboard.resize(60, 20);
  expect(textOf(<Legend dashboard={dashboard} />).trimEnd()).toBe(
    ' D dirty 3  X out of sync 4  O leg offline 2  M mismatch 2',
  );
});

test('a wide legend also shows the common states that do not occur', () => {
  const dashboard = dashboardIn();
  dashboard.resize(120, 30);
  expect(textOf(<Legend dashboard={dashboard} />).replaceAll(/\s+/g, ' ')).toBe(
    ' . clean 128 D dirty 0 X out of sync 0 (regions of 512 KiB)',
  );
});

test('the legend does not say "out of sync 0" while regions wait for an offline leg', () => {
  const dashboard = dashboardIn({ status: { inSyncRegions: 108, recoverableRegions: 0 } });
  dashboard.resize(120, 30);
  expect(textOf(<Legend dashboard={dashboard} />).replaceAll(/\s+/g, ' ')).toBe(
    ' . clean 108 D dirty 0 O leg offline 20 (regions of 512 KiB)',
  );
});

test('in the view of legs, the legend shows how many regions are out of sync on each', () => {
  const legs = RUNNING.legs.map((leg) => ({ ...leg, outOfSyncRegions: 20 * leg.index }));
  const dashboard = dashboardIn({ status: { legs } });
  dashboard.map.content = 'missing';
  expect(textOf(<Legend dashboard={dashboard} />).trimEnd()).toBe(
    ' . in sync  A out of sync on a.img 0  B out of sync on b.img 20  (regions of 512 KiB)',
  );
});

test('the title shows the visible regions and the region under the cursor', () => {
  const dashboard = dashboardIn();
  const titleOf = () => textOf(<MapTitle dashboard={dashboard} />);
  expect(titleOf()).toMatch(/^-- 64 MiB, all 128 regions -+$/);
  dashboard.map.setCursor(42);
  dashboard.map.zoom(4);
  expect(titleOf()).toMatch(/^-- regions 32 - 63 of 128 -+ #42 clean -$/);
  dashboard.map.order = 'hilbert';
  expect(titleOf()).toMatch(/ of 128, Hilbert curve -/);
});
