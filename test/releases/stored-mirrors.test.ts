/**
 * Mirrors as each release has left them (write-stored.ts) are activated by the current build: with
 * the right primary, without a needless copy, and with all their events and history.
 */
import { existsSync, readFileSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';
import { describe, expect } from 'vitest';
import type { ScratchMirror } from '../end-to-end/scratch-mirror.ts';
import { attachLoop, noLoopDevices, testUnless } from '../storage/scratch-devices.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';
import type { Release } from './stored-case.ts';
import { REGION_BYTES, RELEASES } from './stored-case.ts';
import type { Content } from './stored-mirror.ts';
import {
  cannotRestore,
  contentOfLeg,
  openCase,
  parseLines,
  primaryOf,
  servesNewData,
  withCanary,
} from './stored-mirror.ts';

interface Expectation {
  readonly name: string;
  readonly result: string;
  /** With 1, leg 0 is stale. */
  readonly primary: 0 | 1;
  readonly copiedRegions: number;
  /** The legs when the mirror is in sync. The canary is on the one that is not the primary. */
  readonly legs: Readonly<Record<string, Content>>;
}

const KEPT = 'new data and canary';
const NEW = 'new data';
const STALE_LEG_0 = {
  result: 'only the two regions that leg 0 lacks are copied',
  primary: 1,
  copiedRegions: 2,
  legs: { 'a.img': KEPT, 'b.img': NEW },
} as const;
const FULL_COPY = {
  result: 'everything is copied from leg 1',
  primary: 1,
  copiedRegions: 8,
  legs: { 'a.img': NEW, 'b.img': NEW },
} as const;

const EXPECTATIONS: readonly Expectation[] = [
  {
    name: 'clean',
    result: 'nothing is copied',
    primary: 0,
    copiedRegions: 0,
    legs: { 'a.img': NEW, 'b.img': KEPT },
  },
  {
    name: 'killed',
    result: 'only the two dirty regions are copied',
    primary: 0,
    copiedRegions: 2,
    legs: { 'a.img': NEW, 'b.img': KEPT },
  },
  { ...STALE_LEG_0, name: 'failed-write' },
  { ...STALE_LEG_0, name: 'failed-write-killed' },
  { ...FULL_COPY, name: 'core-log' },
  { ...FULL_COPY, name: 'untrusted-log' },
];

const fileOf = (mirror: ScratchMirror, name: string): string => path.join(mirror.directory, name);

async function expectStaleLeg0(mirror: ScratchMirror): Promise<void> {
  expect(await primaryOf(mirror)).toEqual([1]);
  const promotion = await mirror.run('leg', 'set', 'm', '0', '--primary');
  expect(promotion.stderr).toContain('[LEG_NEEDED]');
}

/** Every stored record is listed, and those after it continue its numbers. */
async function expectRecords(mirror: ScratchMirror, stored: StoredRecords): Promise<void> {
  const events = parseLines(await mirror.do('events', 'm', '--json'));
  const { records } = JSON.parse(await mirror.do('log', 'history', 'm', '--json'));
  const essential = stored.history.map(({ number, at, moment }) => ({ number, at, moment }));
  expect(events.slice(0, stored.events.length)).toMatchObject(stored.events);
  expect(records.slice(0, essential.length)).toMatchObject(essential);
  for (const list of [events, records] as { number: number }[][]) {
    expect(list.map(({ number }) => number)).toEqual(list.map((_, index) => index + 1));
  }
  expect(events.length).toBeGreaterThan(stored.events.length);
}

type StoredRecords = Record<'events' | 'history', Record<string, unknown>[]>;

function readRecords({ stateDir }: ScratchMirror): StoredRecords {
  const read = (name: string): Record<string, unknown>[] => {
    const file = path.join(stateDir, name);
    return existsSync(file) ? parseLines(readFileSync(file, 'utf8')) : [];
  };
  return { events: read('m.events'), history: read('m.history') };
}

/** Activates the mirror and waits for its recovery. Returns the number of regions to copy. */
async function recover(mirror: ScratchMirror): Promise<unknown> {
  await mirror.activate();
  await mirror.inSync();
  expect(await servesNewData(mirror)).toBe(true);
  const events = parseLines(await mirror.do('events', 'm', '--json'));
  const { fields } = events.findLast(({ event }) => event === 'activated') ?? {};
  return (fields as { copyRegions?: number }).copyRegions;
}

function expectLegs(mirror: ScratchMirror, legs: Expectation['legs']): void {
  const found = Object.keys(legs).map((leg) => [leg, contentOfLeg(fileOf(mirror, leg))]);
  expect(Object.fromEntries(found)).toEqual(legs);
}

describe.each(RELEASES)('a mirror of release %s', (release: Release) => {
  const test = testUnless(cannotRestore(release));

  for (const { name, result, primary, copiedRegions, legs } of EXPECTATIONS) {
    test(`${name}: ${result}`, async () => {
      const mirror = openCase(release, name, withCanary(primary === 0 ? 'b.img' : 'a.img'));
      const stored = readRecords(mirror);
      expect(await primaryOf(mirror)).toEqual([primary]);
      if (primary === 1) await expectStaleLeg0(mirror);
      expect(await recover(mirror)).toBe(copiedRegions);
      await mirror.do('deactivate', 'm');
      expectLegs(mirror, legs);
      await expectRecords(mirror, stored);
    });
  }

  test('never-activated: everything is copied from its source', async () => {
    const mirror = openCase(release, 'never-activated');
    expect(await primaryOf(mirror)).toEqual([1]);
    await recover(mirror);
    expectLegs(mirror, FULL_COPY.legs);
  });

  test('leg-fail: the leg is stale, and gets only the two regions that it lacks', async () => {
    const mirror = openCase(release, 'leg-fail', withCanary('a.img'));
    const stored = readRecords(mirror);
    await expectStaleLeg0(mirror);
    await mirror.activate();
    // In the first release, a leg was offline only until the next activation.
    if (release !== '1c6773b') {
      expect((await mirror.status()).legs[0]).toMatchObject({ state: 'out' });
      await mirror.do('leg', 'clear', 'm', '0');
    }
    await mirror.inSync();
    expectLegs(mirror, STALE_LEG_0.legs);
    await expectRecords(mirror, stored);
  });

  test('joining: the stale leg and the added leg are recovered', async () => {
    const mirror = openCase(release, 'joining');
    await expectStaleLeg0(mirror);
    await recover(mirror);
    expectLegs(mirror, { 'a.img': NEW, 'b.img': NEW, 'c.img': NEW });
  });

  test('replacing: the replacement is completed, and the old leg is removed', async () => {
    const mirror = openCase(release, 'replacing');
    const legs = async (): Promise<string[]> =>
      (await mirror.status()).legs.map((leg) => path.basename(leg.path));
    expect(await legs()).toEqual(['a.img', 'b.img', 'c.img']);
    await recover(mirror);
    await expect.poll(legs, WAIT_LIMIT).toEqual(['a.img', 'c.img']);
    expectLegs(mirror, { 'a.img': NEW, 'c.img': NEW });
  });

  test('offsets: the legs keep their offsets, and the mirror its policies', async () => {
    const mirror = openCase(release, 'offsets', withCanary('a.img', REGION_BYTES));
    await expectStaleLeg0(mirror);
    expect(await recover(mirror)).toBe(2);
    expect([
      contentOfLeg(fileOf(mirror, 'a.img'), REGION_BYTES),
      contentOfLeg(fileOf(mirror, 'b.img'), 2 * REGION_BYTES),
      contentOfLeg(fileOf(mirror, 'c.img')),
    ]).toEqual([KEPT, NEW, NEW]);
    expect(await mirror.do('show', 'm', '--json')).toMatch(
      /"onLogFailure":"hold","readPolicy":"leg:0"/,
    );
  });

  test('without its primary, the stale leg is not served', async () => {
    const mirror = openCase(release, 'failed-write');
    rmSync(fileOf(mirror, 'b.img'));
    await expect(mirror.activate()).rejects.toThrow('[LEG_NOT_FOUND]');
  });

  test('if its files have swapped their names, the stale one is not the source', async () => {
    const mirror = openCase(release, 'failed-write');
    swapLegs(mirror);
    await recover(mirror);
    expectLegs(mirror, FULL_COPY.legs);
  });

  test('a change before the first activation leaves the stale leg stale', async () => {
    const mirror = openCase(release, 'failed-write', withCanary('a.img'));
    await mirror.do('leg', 'fail', 'm', '0');
    await mirror.do('leg', 'clear', 'm', '0');
    await expectStaleLeg0(mirror);
    expect(await recover(mirror)).toBe(2);
    expectLegs(mirror, STALE_LEG_0.legs);
  });

  testUnless(noLoopDevices)(`disks: ${STALE_LEG_0.result}`, async () => {
    const mirror = openCase(release, 'disks', { ...withCanary('a.img'), attachLoop });
    await expectStaleLeg0(mirror);
    expect(await recover(mirror)).toBe(2);
    await mirror.do('deactivate', 'm');
    expectLegs(mirror, STALE_LEG_0.legs);
    expect((await mirror.run('activate', 'm', '--dry-run')).stderr).toContain('nothing to copy');
  });
});

function swapLegs(mirror: ScratchMirror): void {
  const [a, b, aside] = [fileOf(mirror, 'a.img'), fileOf(mirror, 'b.img'), fileOf(mirror, 'aside')];
  renameSync(a, aside);
  renameSync(b, a);
  renameSync(aside, b);
}

describe('disks that have swapped their names', () => {
  const test = testUnless(noLoopDevices);

  test('are refused if release 1c6773b has used them, because they have no labels', async () => {
    const mirror = openCase('1c6773b', 'disks', { attachLoop });
    swapLegs(mirror);
    await expect(mirror.activate()).rejects.toThrow(/another file or device.*CONFIRMATION_NEEDED/);
  });

  test('are recognized by the labels of release 1320e6c', async () => {
    const mirror = openCase('1320e6c', 'disks', { attachLoop });
    swapLegs(mirror);
    await recover(mirror);
    expectLegs(mirror, FULL_COPY.legs);
  });
});

describe.each([
  ['an extended attribute', 'failed-write', cannotRestore('1320e6c')],
  ['the end of a disk', 'disks', noLoopDevices],
])('labels of release 1320e6c in %s', (_, name, reason) => {
  testUnless(reason)('suffice to import the mirror with its stale leg', async () => {
    const mirror = openCase('1320e6c', name, { attachLoop });
    rmSync(mirror.stateDir, { recursive: true });
    await mirror.do('import', 'm', 'a.img', 'b.img');
    expect(await primaryOf(mirror)).toEqual([1]);
    await recover(mirror);
    expectLegs(mirror, FULL_COPY.legs);
  });
});
