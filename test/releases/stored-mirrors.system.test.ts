/**
 * Mirrors as each release has left them (write-stored.ts) are activated by the current build: with
 * the right primary, without a needless copy, and with all their events and history.
 */
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect } from 'vitest';
import type { ScratchMirror } from '../end-to-end/support/scratch-mirror.ts';
import { testUnless } from '../io/scratch-devices.ts';
import { inTurns, RELEASES, type Release } from './releases.ts';
import type { Content } from './stored-mirror.ts';
import {
  cannotRestore,
  expectLegs,
  expectStaleLeg0,
  openInProcess,
  parseLines,
  primaryOf,
  recover,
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

/** Every stored record is listed, and those after it continue its numbers. */
async function expectRecords(mirror: ScratchMirror, stored: StoredRecords): Promise<void> {
  const events = parseLines(await mirror.do('events', 'm', '--json'));
  const { records } = JSON.parse(await mirror.do('log', 'history', 'm', '--json'));
  const essential = stored.history.map(({ number, at, moment }) => ({ number, at, moment }));
  const listed = stored.events.map(({ schema: _, ...event }) => event);
  expect(events.slice(0, listed.length)).toMatchObject(listed);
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

// In the usual run each release gets one test, which opens its version of the state file.
describe.each(RELEASES)('a mirror of release %s', (release: Release) => {
  const always = testUnless(cannotRestore(release));
  const test = inTurns(RELEASES, release, always);
  // There are more releases than tests, so those that get no turn share the last one.
  const lastTest = RELEASES.indexOf(release) >= EXPECTATIONS.length ? always : test;

  for (const { name, result, primary, copiedRegions, legs } of EXPECTATIONS) {
    test(`${name}: ${result}`, async () => {
      const mirror = openInProcess(release, name, withCanary(primary === 0 ? 'b.img' : 'a.img'));
      const stored = readRecords(mirror);
      expect(await primaryOf(mirror)).toEqual([primary]);
      if (primary === 1) await expectStaleLeg0(mirror);
      expect(await recover(mirror)).toBe(copiedRegions);
      await mirror.do('deactivate', 'm');
      expectLegs(mirror, legs);
      await expectRecords(mirror, stored);
    });
  }

  lastTest('leg-fail: the leg is stale, and gets only the two regions that it lacks', async () => {
    const mirror = openInProcess(release, 'leg-fail', withCanary('a.img'));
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
});
