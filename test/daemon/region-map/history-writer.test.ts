/**
 * When the history is written: at turns, not again and again, and while time passes only if bits
 * change.
 */

import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { ByteRanges } from '../../../src/core/byte-ranges.ts';
import { RegionGeometry } from '../../../src/core/region-geometry.ts';
import { byteCount, legIndex, regionCount } from '../../../src/core/units.ts';
import { HistoryWriter } from '../../../src/daemon/region-map/history-writer.ts';
import type { ActivationPlan } from '../../../src/engine/activation/activation-plan.ts';
import type { MirrorEvent } from '../../../src/engine/effect.ts';
import { encodeLog } from '../../../src/engine/log/disk-format.ts';
import { RegionBitset } from '../../../src/engine/log/region-bitset.ts';
import { readHistory } from '../../../src/state-dir/history-file.ts';
import type { StatePaths } from '../../../src/state-dir/paths.ts';
import { filePath } from '../../../src/state-dir/paths.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { HOME } from '../../state-dir/example-definition.ts';

const MINUTE_MS = 60_000;
const DIRTY = 1;
const LEG_FAILED: MirrorEvent = { event: 'legFailed', leg: legIndex(1), fault: 'write' };

let paths: StatePaths;
let states: Uint8Array;
let warnings: string[];
beforeEach(() => {
  vi.useFakeTimers({ now: Date.parse('2026-11-22T16:00:00Z') });
  const stateDir = path.join(scratchDirectory(), 'state');
  paths = { stateDir, runtimeDir: path.join(stateDir, 'run') };
  states = new Uint8Array(128);
  warnings = [];
});
afterEach(() => {
  vi.useRealTimers();
});

function newWriter(
  area: ActivationPlan['area'] = null,
  definition = HOME,
  kept: ByteRanges = [],
): HistoryWriter {
  const plan: ActivationPlan = {
    ...{ geometry: RegionGeometry.of(HOME.sizeBytes, HOME.regionSizeBytes), primary: legIndex(0) },
    ...{ sourcePath: '/data/a.img', session: 4, copyRegions: 0, copyBytes: 0, reason: '' },
    ...{ area, syncIntent: null, isNamed: false, blank: [], overwritten: [], stateFile: null },
  };
  const request = {
    ...{
      paths,
      name: 'home',
      listen: [],
      readOnly: null,
      degraded: 'auto' as const,
      source: null,
    },
    ...{ logIntent: null, confirmed: false, dryRun: false },
    io: { backend: 'fs', direct: false, timeoutMs: 1, comparesCopies: false, faults: [] },
  } as const;
  return new HistoryWriter({ request, definition, plan, keptRanges: () => kept }, states, (text) =>
    warnings.push(text),
  );
}

function areaOf(bytes: Uint8Array): ActivationPlan['area'] {
  const rest = { syncIntent: null, logIntent: null, remembered: null };
  return { path: '/data/home.log', bytes, blockBytes: byteCount(512), ...rest };
}

const written = () =>
  readHistory(paths, HOME).records.map(({ moment, cleanRegions }) => [moment, cleanRegions]);

test('the log before the activation and the resumed log are recorded', () => {
  const found = encodeLog(new RegionBitset(regionCount(64)), byteCount(512));
  newWriter(areaOf(found), { ...HOME, hasRun: true }).begin();
  expect(written()).toEqual([
    ['found', 0],
    ['resumed', 128],
  ]);
  expect(readHistory(paths, HOME).records[0]).toMatchObject({ regionCount: 64, session: 4 });
});

test('the log with which `create` has left a mirror is not recorded', () => {
  newWriter(areaOf(encodeLog(new RegionBitset(regionCount(128)), byteCount(512)))).begin();
  expect(written()).toEqual([['resumed', 128]]);
});

const LARGE = encodeLog(new RegionBitset(regionCount(20_000)), byteCount(512));

test.each([new Uint8Array(1536), new Uint8Array(4), LARGE.subarray(0, 1536)])(
  'an invalid or truncated log before the activation is not recorded (%#)',
  (bytes) => {
    newWriter(areaOf(bytes), { ...HOME, hasRun: true }).begin();
    expect(written()).toEqual([['resumed', 128]]);
  },
);

test('changed bits are recorded periodically, unchanged ones are not', () => {
  const history = newWriter();
  history.begin();
  vi.advanceTimersByTime(20 * MINUTE_MS);
  expect(written()).toEqual([['resumed', 128]]);
  states[5] = DIRTY;
  vi.advanceTimersByTime(20 * MINUTE_MS);
  expect(written()).toEqual([
    ['resumed', 128],
    ['running', 127],
  ]);
});

test('an event is recorded immediately, and its repetitions are not', () => {
  const history = newWriter();
  history.begin();
  for (let second = 0; second < 9; second += 1) {
    history.handleEvent(LEG_FAILED);
    vi.advanceTimersByTime(1_000);
  }
  expect(written().slice(1)).toEqual([['leg-failed', 128]]);
  vi.advanceTimersByTime(2_000);
  states.fill(DIRTY, 0, 8);
  history.handleEvent(LEG_FAILED);
  history.handleEvent({ event: 'inSync' });
  expect(written().slice(2)).toEqual([
    ['leg-failed', 120],
    ['in-sync', 120],
  ]);
});

test('nothing is recorded before the log is resumed or after the end', () => {
  const history = newWriter();
  history.handleEvent(LEG_FAILED);
  history.end();
  expect(written()).toEqual([]);
  history.begin();
  history.end();
  history.end();
  states[5] = DIRTY;
  vi.advanceTimersByTime(20 * MINUTE_MS);
  history.handleEvent(LEG_FAILED);
  expect(written()).toEqual([
    ['resumed', 128],
    ['stopped', 128],
  ]);
});

test('a write error is reported once', () => {
  paths = { ...paths, stateDir: path.join(scratchDirectory(), 'no') };
  writeFileSync(paths.stateDir, '');
  const history = newWriter();
  history.begin();
  history.handleEvent(LEG_FAILED);
  history.end();
  expect(warnings).toEqual([expect.stringContaining('log history ended')]);
  expect(() => readHistory(paths, HOME)).toThrow(filePath(paths, 'home', 'history'));
});

test('regions that are kept marked are recorded as dirty until the mirror stops', () => {
  const writer = newWriter(null, HOME, [{ offset: 0, length: 28 * HOME.regionSizeBytes }]);
  writer.begin();
  writer.handleEvent({ event: 'inSync' });
  writer.end();
  expect(written().slice(1)).toEqual([
    ['in-sync', 100],
    ['stopped', 128],
  ]);
});
