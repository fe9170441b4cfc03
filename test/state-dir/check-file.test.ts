import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { gunzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { RegionGeometry } from '../../src/core/region-geometry.ts';
import { byteCount } from '../../src/core/units.ts';
import type { CheckReport } from '../../src/schema/check-report.ts';
import { EMPTY_TALLY } from '../../src/schema/check-report.ts';
import type { LegPlace } from '../../src/schema/definition.ts';
import { readCheckFile, writeCheckReport } from '../../src/state-dir/check-file.ts';
import { readDefinition } from '../../src/state-dir/definition-file.ts';
import { withState } from '../../src/state-dir/mirror-record.ts';
import { filePath } from '../../src/state-dir/paths.ts';
import { commitRecord } from '../../src/state-dir/record-file.ts';
import { findStateFile } from '../../src/state-dir/state-file.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { HOME } from './example-definition.ts';

const { regionCount } = RegionGeometry.of(HOME.sizeBytes, HOME.regionSizeBytes);

const REPORT: CheckReport = {
  ...{ schema: 'mirrorctl.check/1', uuid: HOME.uuid, legs: HOME.legs.map((leg) => leg.path) },
  ...{ regionSizeBytes: HOME.regionSizeBytes, regionCount, state: 'paused' },
  ...{ startedAt: '2026-01-01T00:00:00.000Z', updatedAt: '2026-01-01T00:00:01.000Z' },
  ...{ first: 0, next: 3, end: 5, repairFrom: 1, throttle: { percent: 5 } },
  tally: { ...EMPTY_TALLY, compared: 3, different: 1 },
  findings: [
    {
      ...{ region: 1, offset: HOME.regionSizeBytes, length: 512, repaired: false },
      hashes: [0, 1].map((leg) => ({ leg, sha256: `${leg}`.repeat(64) })),
    },
  ],
  differing: [1, 1],
};

function newStatePaths() {
  const stateDir = path.join(scratchDirectory(), 'state');
  mkdirSync(stateDir);
  return { stateDir, runtimeDir: stateDir };
}

test('a report is read as it was written', () => {
  const paths = newStatePaths();
  expect(readCheckFile(paths, HOME).report).toBe(null);
  writeCheckReport(paths, HOME, REPORT);
  expect(readCheckFile(paths, HOME).report).toEqual(REPORT);
});

test('a stored record is read with its state and its mismatch', () => {
  const paths = newStatePaths();
  const fixture = path.join(import.meta.dirname, '../../fixtures/record');
  copyFileSync(`${fixture}/m.json`, `${paths.stateDir}/m.json`);
  const record = gunzipSync(readFileSync(`${fixture}/m.state.json.gz`));
  writeFileSync(`${paths.stateDir}/m.state.json`, record);
  const definition = readDefinition(paths, 'm');
  expect(findStateFile(paths, definition)).toMatchObject({ session: 1, legs: definition.legs });
  expect(readCheckFile(paths, definition).report?.differing).toEqual([1, 1]);
});

test('a separate report of another mirror, or with another region size, is ignored', () => {
  const paths = newStatePaths();
  writeFileSync(filePath(paths, HOME.name, 'check'), JSON.stringify(REPORT));
  for (const definition of [
    { ...HOME, uuid: '00000000-0000-4000-8000-000000000000' },
    { ...HOME, regionSizeBytes: byteCount(HOME.regionSizeBytes * 2) },
  ]) {
    expect(readCheckFile(paths, definition).report).toBe(null);
  }
});

describe('after a change of the mirror, the report of an earlier check', () => {
  const [a, b] = HOME.legs as [LegPlace, LegPlace];
  const c = { path: '/data/c.img', offsetBytes: byteCount(0) };
  const [finding] = REPORT.findings;
  const [hashOfA, hashOfB] = finding?.hashes.map(({ sha256 }) => sha256) ?? [];

  test('lists the mismatches of the remaining legs, and can be continued', () => {
    const paths = newStatePaths();
    writeCheckReport(paths, HOME, REPORT);
    const found = readCheckFile(paths, { ...HOME, legs: [c, b, a] }).report;
    expect(found).toMatchObject({ state: 'paused', next: 3, repairFrom: 1, differing: [1, 1] });
    expect(found?.findings[0]?.hashes).toEqual([
      { leg: 2, sha256: hashOfA },
      { leg: 1, sha256: hashOfB },
    ]);
    commitRecord(paths, HOME, (before) => withState(before, { ...HOME, legs: [a, c] }, null));
    const other = readCheckFile(paths, { ...HOME, legs: [a, c] }).report;
    expect(other).toMatchObject({ repairFrom: null, findings: [], differing: [1, 1] });
    expect(other?.state).toBe('outdated');
    writeCheckReport(paths, { ...HOME, legs: [a, c] }, other as CheckReport);
    expect(readCheckFile(paths, { ...HOME, legs: [a, c] }).report).toEqual(other);
  });

  test.each([
    [2, { end: 2, next: 2, first: 0, differing: [1, 1] }],
    [1, { end: 1, next: 1, first: 0, differing: [], findings: [] }],
    [regionCount * 2, { end: 5, next: 3, differing: [1, 1], findings: REPORT.findings }],
  ])('lists the mismatches of the remaining regions, of %i', (count, expected) => {
    const paths = newStatePaths();
    const definition = { ...HOME, sizeBytes: byteCount(count * HOME.regionSizeBytes) };
    writeCheckReport(paths, HOME, REPORT);
    const found = readCheckFile(paths, definition).report;
    expect(found).toMatchObject({ regionCount: count, ...expected });
    writeCheckReport(paths, definition, found as CheckReport);
    expect(readCheckFile(paths, definition).report).toEqual(found);
  });
});

test.each<[string, object | string]>([
  ['invalid JSON', '{'],
  ['another schema', { ...REPORT, schema: 'mirrorctl.check/3' }],
  ['a position past the end', { ...REPORT, next: 6 }],
  ['an end past the mirror', { ...REPORT, end: regionCount + 1 }],
  ['an empty range', { ...REPORT, next: 0, end: 0 }],
  ['an unknown source leg', { ...REPORT, repairFrom: 9 }],
  ['regions past the end', { ...REPORT, differing: [regionCount, 1] }],
  ['overlapping runs', { ...REPORT, differing: [3, 2, 4, 1] }],
  ['an incomplete run', { ...REPORT, differing: [3] }],
  [
    'an invalid hash',
    { ...REPORT, findings: [{ ...REPORT.findings[0], hashes: [{ leg: 0, sha256: 'x' }] }] },
  ],
])('a damaged report is named: %s', (_, content) => {
  const paths = newStatePaths();
  const text = typeof content === 'string' ? content : JSON.stringify(content);
  writeFileSync(filePath(paths, HOME.name, 'check'), text);
  const { report, error } = readCheckFile(paths, HOME);
  expect(report).toBe(null);
  expect(error?.message).toContain(filePath(paths, HOME.name, 'check'));
});
