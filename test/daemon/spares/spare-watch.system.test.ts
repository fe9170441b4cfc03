/** When spares take over, in virtual time. */
import { describe, expect, test } from 'vitest';
import type { SpareHost } from '../../../src/daemon/spares/spare-watch.ts';
import type { MirrorStatus } from '../../../src/schema/status/mirror-status.ts';
import { IS_SAMPLE, timeLimitOf } from '../../sample.ts';
import type { Distortion } from './simulated-spares.ts';
import { AFTER_MS, PROMISES, SpareWorld, STEP_MS } from './simulated-spares.ts';

const MINUTE = 60_000;

/** Legs /0 and /1, of which /1 is gone, and the spares /2 and /3. */
function degraded(): SpareWorld {
  const world = new SpareWorld(1, 2);
  world.addSpare();
  world.addSpare();
  world.medium('/1').fault = 'gone';
  return world;
}

/** `-/1` is leaving. */
const legsOf = ({ definition }: SpareWorld) =>
  definition.legs.map(({ path, stage }) => (stage === 'leaving' ? `-${path}` : path)).join(' ');

test('the first spare replaces a leg after ten minutes, and not before', async () => {
  const world = degraded();
  await world.pass(AFTER_MS);
  expect(legsOf(world)).toBe('/0 /1');
  await world.pass(STEP_MS);
  expect([legsOf(world), world.events]).toEqual(['/0 -/1 /2', ['spare-used']]);
  await world.pass(20 * MINUTE);
  expect(legsOf(world)).toBe('/0 /2');
  expect(world.definition.spares).toMatchObject([{ path: '/3' }]);
});

test.each([false, true])('the time adds up over a restart; after a crash: %s', async (isCrash) => {
  const world = degraded();
  await world.pass(8 * MINUTE);
  await world.restart(isCrash);
  await world.pass(MINUTE);
  expect(legsOf(world)).toBe('/0 /1');
  await world.pass(2 * MINUTE);
  expect(legsOf(world)).toBe('/0 -/1 /2');
});

test('a leg that returns in time is kept, and gets ten minutes again', async () => {
  const world = degraded();
  for (const fault of ['gone', 'none', 'gone', 'none'] as const) {
    world.medium('/1').fault = fault;
    await world.pass(9 * MINUTE);
  }
  expect([legsOf(world), world.events]).toEqual(['/0 /1', []]);
});

test('a leg that has failed once is kept while recovery takes longer than ten minutes', async () => {
  const world = degraded();
  Object.assign(world.medium('/1'), { fault: 'none', hasFailed: true, lacks: 100 });
  await world.pass(20 * MINUTE);
  expect([legsOf(world), world.medium('/1').lacks]).toEqual(['/0 /1', 0]);
});

test('a spare that fails while it is filled is followed by the next, and one leg is replaced', async () => {
  const world = degraded();
  world.medium('/1').fault = 'failing';
  world.medium('/2').fault = 'failing';
  await world.pass(11 * MINUTE);
  expect(legsOf(world)).toBe('/0 -/1 /2');
  await world.pass(11 * MINUTE);
  expect(legsOf(world)).toBe('/0 -/1 -/2 /3');
  await world.pass(30 * MINUTE);
  expect([legsOf(world), world.events]).toEqual(['/0 /3', ['spare-used', 'spare-used']]);
});

test('a spare that cannot be opened is reported, and the next one takes over', async () => {
  const world = degraded();
  world.medium('/2').isLocked = true;
  await world.pass(11 * MINUTE);
  expect([legsOf(world), world.events]).toEqual(['/0 -/1 /3', ['spare-failed', 'spare-used']]);
});

test('without a ready spare there is one event for each cause, however long it lasts', async () => {
  const world = degraded();
  for (const spare of ['/2', '/3']) world.medium(spare).isChanged = true;
  await world.pass(60 * MINUTE);
  expect(world.events).toEqual(['spare-unusable', 'spare-unusable', 'spare-failed']);
});

const SEEDS = IS_SAMPLE ? 40 : 1000;
const runSeed = async (seed: number, distort?: Distortion): Promise<SpareWorld> => {
  const world = new SpareWorld(seed, 2 + (seed % 2), distort);
  await world.runRandomly(40);
  return world;
};

test('random histories keep all promises', { timeout: timeLimitOf(600_000) }, async () => {
  const seeds = IS_SAMPLE ? 10 : SEEDS;
  let takeovers = 0;
  for (let seed = 1; seed <= seeds; seed += 1) {
    const world = await runSeed(seed).catch((cause) => {
      throw new Error(`seed ${seed}`, { cause });
    });
    takeovers += world.used.length;
  }
  expect(takeovers).toBeGreaterThan(seeds / 2);
});

describe('a planted bug is found:', () => {
  const seeing = (edit: (status: MirrorStatus) => Partial<MirrorStatus>): Distortion => {
    return (host) => ({
      status: async (asksStore) => {
        const status = await host.status(asksStore);
        return { ...status, ...edit(status) };
      },
    });
  };
  const unguarded = (host: SpareHost): SpareHost['change'] => {
    return (change) => host.change({ ...change, isSpare: false } as typeof change);
  };
  const BUGS: readonly (readonly [string, string, Distortion])[] = [
    ['the clock runs fast', PROMISES.early, () => ({ msPerStep: 2 * STEP_MS })],
    ['the time is not saved', PROMISES.late, () => ({ save: () => {} })],
    [
      'the return of a leg is not saved',
      PROMISES.early,
      (host) => ({ save: (absences) => absences.length > 0 && host.save(absences) }),
    ],
    [
      'an offline leg looks like one that is missing',
      PROMISES.offline,
      (host) => ({
        change: unguarded(host),
        definition: () => {
          const legs = host.definition().legs.map(({ offline: _, ...leg }) => leg);
          return { ...host.definition(), legs };
        },
      }),
    ],
    [
      'a leg that is being filled counts as complete',
      PROMISES.source,
      seeing(({ legs }) => ({
        health: 'degraded',
        legs: legs.map((leg) => (leg.state === 'alive' ? { ...leg, outOfSyncRegions: 0 } : leg)),
      })),
    ],
    ['unreadable bytes are ignored', PROMISES.holder, seeing(() => ({ unreadableRanges: [] }))],
    [
      'an earlier look at a spare is trusted',
      PROMISES.consent,
      (host) => ({ findSpares: () => host.findSpares(false) }),
    ],
    [
      'a spare stays in the list when it is used',
      PROMISES.twice,
      (host, { used }) => ({
        change: unguarded(host),
        findSpares: async (anew) => [
          ...used.map((path) => ({ path, offsetBytes: 0, state: 'ready', cause: null }) as const),
          ...(await host.findSpares(anew)),
        ],
      }),
    ],
    ['events are lost', PROMISES.silent, () => ({ report: () => {} })],
  ];

  test.each(BUGS)('%s', async (_, promise, distort) => {
    let found: string | null = null;
    for (let seed = 1; seed <= 400 && found !== promise; seed += 1) {
      found = await runSeed(seed, distort).then(
        () => null,
        (error: Error) => error.message,
      );
    }
    expect(found).toBe(promise);
  });
});
