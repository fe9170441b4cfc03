import { mkdirSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import type { OfflineCheckOptions } from '../../src/mirror/check-inactive.ts';
import { checkOffline } from '../../src/mirror/check-inactive.ts';
import { readCheckFile } from '../../src/state/check-file.ts';
import { lockMirror } from '../../src/state/mirror-lock.ts';
import type { CheckReport } from '../../src/state/schema/check-report.ts';
import type { MirrorDefinition } from '../../src/state/schema/definition.ts';
import { byteCount, legIndex } from '../../src/units.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { HOME } from '../state/example-definition.ts';

const REGION = 4096;
const REGIONS = 8;

/** Two legs of eight regions, which differ in the second sector of those in `different`. */
const EVIDENCE = { sums: null, lost: [], complete: [legIndex(0), legIndex(1)] };

function newCheck(
  different: readonly number[],
  rest: Partial<OfflineCheckOptions> = {},
): OfflineCheckOptions {
  const directory = scratchDirectory();
  const paths = { stateDir: path.join(directory, 'state'), runtimeDir: directory };
  mkdirSync(paths.stateDir);
  const contents = [Buffer.alloc(REGIONS * REGION, 7), Buffer.alloc(REGIONS * REGION, 7)] as const;
  for (const region of different) contents[1].fill(8, region * REGION + 512, region * REGION + 513);
  const legs = contents.map((content, leg) => {
    const file = path.join(directory, `${leg}.img`);
    writeFileSync(file, content);
    return { path: file, offsetBytes: byteCount(0) };
  });
  const sizes = { sizeBytes: byteCount(REGIONS * REGION), regionSizeBytes: byteCount(REGION) };
  const definition: MirrorDefinition = { ...HOME, legs, ...sizes };
  let ms = 0;
  return {
    paths,
    definition,
    options: { first: 0, end: REGIONS, repairFrom: null, throttle: null, anew: false },
    legs: [legIndex(0), legIndex(1)],
    readFacts: async () => ({ evidence: EVIDENCE, isSkipped: () => false }),
    now: () => {
      ms += 1;
      return new Date(ms);
    },
    sleep: async (milliseconds) => {
      ms += milliseconds;
    },
    interruption: new AbortController().signal,
    onProgress: () => {},
    ...rest,
  };
}

test('checkOffline finds the mismatches and writes the report', async () => {
  const check = newCheck([2, 5], {
    readFacts: async () => ({ evidence: EVIDENCE, isSkipped: (region) => region === 5 }),
  });
  const report = await checkOffline(check);
  expect(report).toMatchObject({ state: 'finished', next: REGIONS, differing: [2, 1] });
  expect(report.tally).toMatchObject({ compared: 7, skipped: 1, different: 1 });
  expect(report.findings).toMatchObject([{ region: 2, offset: 2 * REGION + 512, length: 512 }]);
  expect(readCheckFile(check.paths, check.definition).report).toEqual(report);
});

test('an interrupted check is paused and can be continued', async () => {
  const interruption = new AbortController();
  const onProgress = ({ next }: CheckReport) => {
    if (next >= 3) interruption.abort();
  };
  const check = newCheck([1, 6], { interruption: interruption.signal, onProgress });
  const paused = await checkOffline(check);
  expect([paused.state, paused.differing]).toEqual(['paused', [1, 1]]);
  expect(paused.next).toBeGreaterThanOrEqual(3);
  expect(paused.next).toBeLessThan(REGIONS);
  const rest = await checkOffline({ ...check, interruption: new AbortController().signal });
  expect(rest).toMatchObject({
    ...{ state: 'finished', startedAt: paused.startedAt, differing: [1, 1, 6, 1] },
    tally: { compared: REGIONS, different: 2 },
  });
});

test('a speed limit delays the check', async () => {
  const slept: number[] = [];
  const check = newCheck([]);
  const limited = {
    ...check,
    options: { ...check.options, throttle: { bytesPerSecond: 10 * REGION } },
    sleep: async (ms: number) => {
      slept.push(ms);
      await check.sleep(ms);
    },
  };
  await checkOffline(limited);
  const waited = slept.reduce((sum, ms) => sum + ms, 0);
  expect(waited).toBeGreaterThan(500);
});

test('a leg that becomes too short counts as unreadable, not as mismatched', async () => {
  const check = newCheck([]);
  await expect(
    checkOffline({
      ...check,
      onProgress: () => truncateSync(check.definition.legs[1]?.path ?? '', 2 * REGION),
    }),
  ).resolves.toMatchObject({ state: 'finished', differing: [] });
  const report = readCheckFile(check.paths, check.definition).report;
  expect(report?.tally.unreadable).toBeGreaterThan(0);
});

test('an active mirror is refused', async () => {
  const check = newCheck([]);
  const lock = lockMirror(check.paths, check.definition.name, 'activate');
  const readFacts = () => Promise.reject(new Error('the facts were read without the lock'));
  await expect(checkOffline({ ...check, readFacts })).rejects.toMatchObject({
    code: 'MIRROR_ACTIVE',
  });
  lock.release();
  await expect(checkOffline(check)).resolves.toMatchObject({ state: 'finished' });
});
