import { expect, test } from 'vitest';
import { formatSeedResult, runSeed } from '../../simulator/run-seed.ts';
import { keptScenario } from '../../simulator/scenario.ts';
import { simulate } from '../../simulator/simulation.ts';
import { Engine } from '../../src/engine/engine.ts';
import { CHECKSUMS, DrivenMirror } from './driven-mirror.ts';

const SEEDS = Array.from({ length: 20 }, (_, index) => index + 1);

test('mirrors keep all promises while extents stay marked', () => {
  const keeping = SEEDS.filter((seed) => {
    let hasKept = false;
    class Watched extends Engine {
      step(input) {
        hasKept ||= this.state.kept.countRegions() > 0;
        return super.step(input);
      }
    }
    const createEngine = (options) => new Watched(options);
    const overrides = keptScenario(seed);
    const result = runSeed({ seed, length: 150, crashes: false, overrides, createEngine });
    expect(formatSeedResult(result)).toBe(`seed ${seed}: no violation`);
    return hasKept;
  });
  expect(keeping.length).toBeGreaterThan(10);
});

function releaseTracked({ kept, regionHash, log, syncMap }) {
  const release = kept.releaseBeyond.bind(kept);
  kept.releaseBeyond = (count) => {
    const tracked = [...regionHash.trackedRegions()].filter((region) => kept.has(region));
    release(count);
    for (const region of tracked)
      if (!kept.has(region)) log.clear(region, syncMap.outOfSyncLegs(region));
  };
}

test.each([
  ['the release of a tracked region', releaseTracked, /is cleared in the log, but/],
  [
    'a limit that is ignored',
    ({ kept }) => Object.assign(kept, { limitBytes: 2 ** 50 }),
    /too many/,
  ],
  ['extents that stay for ever', ({ kept }) => Object.assign(kept, { tick() {} }), /does not end/],
])('the simulator detects %s', (_, plant, violation) => {
  const createEngine = (options) => {
    const engine = new Engine(options);
    plant(engine.state);
    return engine;
  };
  const run = (seed) =>
    simulate({ seed, length: 150, overrides: keptScenario(seed), createEngine });
  expect(SEEDS.some((seed) => violation.test(run(seed).failure))).toBe(true);
});

/** One extent of four regions, which one write makes busy. */
function keeping(scenario: object = {}) {
  const policy = { extentRegions: 4, waitMs: 0, extentWrites: 1, keepMs: 60_000 };
  const keeps = { ...policy, limitBytes: 4096 };
  const m = new DrivenMirror({ checksums: CHECKSUMS, keeps, ...scenario });
  const right = m.write(0);
  return { m: m.wait(10), right, kept: () => m.mirror.engine.state.kept.countRegions() };
}

test.each([
  ['rot', 0],
  ['rot', 1],
  ['spoil', 0],
])('after a crash, a block of a kept extent with the fault %s on leg %i loses', (kind, leg) => {
  const { m, right, kept } = keeping();
  expect(kept()).toBe(4);
  m.do({ kind, leg, sector: 0 }).cutPower();
  expect(m.mirror.engine.state.syncMap.inSyncCount).toBe(0);
  expect(m.wait(5).contentsOf(0)).toEqual([right, right]);
  expect(m.mirror.engine.state.syncMap.inSyncCount).toBe(4);
});

test('the second leg takes over if the primary is gone after a crash with kept extents', () => {
  const { m } = keeping();
  const written = m.cutPower({ gone: 0 }).wait(2).write(3);
  expect(m.mirror.engine.state.legs.primary).toBe(1);
  expect(m.contentsOf(3)[1]).toBe(written);
});

test('a sole leg keeps extents only without checksums, which a crash would cost', () => {
  expect(keeping({ legCount: 1 }).kept()).toBe(0);
  expect(keeping({ legCount: 1, checksums: null }).kept()).toBe(4);
});

test('a mismatch releases the extents, so a crash does not decide it', () => {
  const { m, right } = keeping({ checksums: null });
  m.do({ kind: 'rot', leg: 0, sector: 0 }).do({ kind: 'startCheck', repairFrom: null }).wait(2);
  expect(m.cutPower({ cached: 'kept' }).wait(5).contentsOf(0)[1]).toBe(right);
});
