/** What the dashboard shows of a mirror without a problem. */
import { expect, test, vi } from 'vitest';
import { formatOffset, offsetLabels } from '../../src/tui/map/offsets.ts';
import { isPanelEmpty } from '../../src/tui/panels/empty-panels.ts';
import { HoleWatch } from '../../src/tui/watch/hole-watch.ts';
import type { Sample } from '../../src/tui/watch/rate-samples.ts';
import { LATELY_SECONDS, SHADE } from '../../src/tui/watch/region-shades.ts';
import { RegionMap } from '../../src/tui/watch/region-states.ts';
import { RUNNING } from '../schema/status/mirror-status-example.ts';
import { DashboardOnTerminal } from './dashboard-on-terminal.tsx';
import { dashboardIn } from './render-dashboard.tsx';
import { ScriptedEngine } from './scripted-engine.ts';

const NOBODY = { changed: () => {} };

function write(map: RegionMap, regions: readonly number[], now: number): void {
  const writes = regions.flatMap((region) => [region, 1, 1]);
  const { regionCount } = map;
  map.apply(
    { version: 1, regionCount, states: [], missing: [], differing: [], writes },
    now,
    NOBODY,
  );
}

const shadesOf = (map: RegionMap): number[] => [0, 1, 2].map((region) => map.shades.of(region));

test('the map of a healthy mirror shows its size, offsets and empty parts', async () => {
  const engine = Object.assign(new ScriptedEngine(800, { sizeBytes: 400 * 2 ** 20 }), {
    findHoles: async () => [{ first: 200, count: 600 }],
  });
  await new DashboardOnTerminal(engine, 80, 25).until(
    /400 MiB, all 800 regions/,
    /_ empty 75 %/,
    /^ +0 \.{73}\n +73M \.{27}_{46}\n +146M _{73}$/m,
  );
});

test('empty panels give way, and Tab still reaches them', async () => {
  const terminal = new DashboardOnTerminal(new ScriptedEngine(800), 120, 40);
  await terminal.until(/clean 800/, /Legs/, /Events/, /^(?![\s\S]*(Clients|Recovery|- Region))/);
  terminal.press('\t');
  await terminal.until(/\* Clients/);
});

test('the chart of the clients stays for a minute after their last request', () => {
  const { snapshot } = dashboardIn().watch;
  const samples = [{ at: 10, readsPerSecond: 0, writesPerSecond: 1 } as Sample];
  const isEmptyAt = (at: number) => isPanelEmpty('traffic', { ...snapshot, samples, at }, false);
  expect([isEmptyAt(70), isEmptyAt(71)]).toEqual([false, true]);
});

test('a write fills a hole, and shows for five minutes; those of the first map have no age', () => {
  const map = new RegionMap(3);
  write(map, [0], 1);
  map.setHoles([{ first: 1, count: 2 }], 2, NOBODY);
  write(map, [1], 3);
  write(map, [], 2 + LATELY_SECONDS);
  expect(shadesOf(map)).toEqual([SHADE.data, SHADE.lately, SHADE.empty]);
  write(map, [], 3 + LATELY_SECONDS);
  expect(shadesOf(map)).toEqual([SHADE.data, SHADE.data, SHADE.empty]);
  expect(map.shades).toMatchObject({ emptyCount: 1, latelyCount: 0 });
});

test('a region that is written during the search for holes is not empty', () => {
  const map = new RegionMap(3);
  write(map, [], 1);
  write(map, [0], 2);
  write(map, [1], 4);
  map.setHoles([{ first: 0, count: 3 }], 3, NOBODY);
  expect(shadesOf(map)).toEqual([SHADE.empty, SHADE.lately, SHADE.empty]);
});

test('holes are searched once, and again only when clients have written and are quiet', async () => {
  const findHoles = vi.fn(async () => []);
  const watch = new HoleWatch(findHoles);
  const map = new RegionMap(3);
  for (let now = 1; now < 100; now += 1) {
    write(map, now < 50 ? [0] : [], now);
    await watch.update(map, RUNNING, now, NOBODY);
    expect(findHoles).toHaveBeenCalledTimes(now < 59 ? 1 : 2);
  }
});

test('an offset has four digits at most, and is not repeated', () => {
  const offsets = [0, 1536, 204.8 * 2 ** 20, 1023.99 * 2 ** 30, 2 ** 44];
  expect(offsets.map(formatOffset)).toEqual(['0', '1.5K', '204.8M', '1024G', '16T']);
  const labels = offsetLabels([2 ** 40, null, 2 ** 40 + 1]);
  expect(labels.map((label) => label.trim())).toEqual(['1T', '', '']);
});

test('the row above the keys says which protections are on', async () => {
  const dashboard = new DashboardOnTerminal(new ScriptedEngine(800));
  const lines = await dashboard.until(/clean 800/);
  expect(lines[22]).toMatch(/^ checksums off {3}alerts \w+ {3}backups off/);
});
