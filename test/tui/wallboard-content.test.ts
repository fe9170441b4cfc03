import assert from 'node:assert/strict';
import { stripVTControlCharacters } from 'node:util';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { DEFAULT_THEME, toHex } from '../../src/tui/theme.ts';
import {
  eventLines,
  layOutWallboard,
  legendLine,
  legLines,
  regionLines,
  removeColours,
  summaryLines,
} from '../../src/tui/wallboard-content.ts';
import { RegionMap } from '../../src/tui/watch/region-states.ts';
import { RUNNING } from '../schema/status/mirror-status-example.ts';

const lookOf = (depth: 0 | 16 | 256) => ({ theme: DEFAULT_THEME, traits: { depth, ascii: false } });
const LOOK = lookOf(256);
const tag = (meaning: 'good' | 'bad' | 'accent' | 'faint') =>
  `{${toHex(DEFAULT_THEME[meaning])}-fg}`;

test('the boxes cover the screen without overlaps at every size', () => {
  fc.assert(
    fc.property(
      fc.integer({ min: 60, max: 300 }),
      fc.integer({ min: 20, max: 120 }),
      (columns, rows) => {
        const covered = new Uint8Array(columns * rows);
        for (const { left, top, width, height } of Object.values(layOutWallboard(columns, rows))) {
          for (let y = top; y < top + height; y += 1) {
            for (let x = left; x < left + width; x += 1) {
              assert.ok(x < columns && y < rows);
              covered[y * columns + x] = (covered[y * columns + x] ?? 0) + 1;
            }
          }
        }
        assert.ok(covered.every((times) => times === 1));
      },
    ),
    { numRuns: 30 },
  );
});

test('the small map shows a single region that is out of sync, with and without colours', () => {
  const regionMap = new RegionMap(1000);
  const changes = { version: 1, regionCount: 1000, writes: [], missing: [], differing: [] };
  regionMap.apply({ ...changes, states: [500, 1, 2] }, 1, { changed: () => {} });
  const linesFor = (depth: 0 | 256) =>
    regionLines(regionMap, 10, 2, lookOf(depth)).map(stripVTControlCharacters);
  expect(linesFor(256)).toEqual(['          ', '●         ']);
  expect(linesFor(0)).toEqual(['··········', 'x·········']);
});

test('a failed leg is red and shows its errors', () => {
  const [first, second] = RUNNING.legs;
  assert.ok(first && second);
  const failed = {
    ...second,
    works: false,
    fault: 'failed',
    state: 'write-failed',
    writeErrors: 3,
  } as const;
  expect(legLines({ ...RUNNING, legs: [first, failed] }, [], 80, LOOK).split('\n')).toEqual([
    `* a.img  ${tag('good')}alive{/}`,
    `  b.img  ${tag('bad')}failing{/}  3 errors`,
  ]);
});

test('the load of a leg is shown with a bar of limited length for its queue', () => {
  const load = { readBytesPerSecond: 1024, writeBytesPerSecond: 0 };
  const sample = { ...load, p50Micros: 100, p99Micros: 2100, inFlight: 1000 };
  expect(legLines(RUNNING, [sample], 80, LOOK).split('\n')[1]).toBe(
    `  read 1 KiB/s  write 0 bytes/s  latency 2.1 ms  queue ${tag('accent')}${'▇'.repeat(12)}{/} 1,000`,
  );
});

test('the load of a leg fits into one line at every width', () => {
  const load = { readBytesPerSecond: 123_456_789, writeBytesPerSecond: 123_456_789 };
  const sample = { ...load, p50Micros: 1, p99Micros: 21_000, inFlight: 7 };
  for (let width = 20; width < 90; width += 1) {
    const line = legLines(RUNNING, [sample], width, LOOK).split('\n')[1] ?? '';
    expect(line.replaceAll(/[{][^}]*[}]/g, '').length).toBeLessThanOrEqual(width);
    expect(line).toContain('queue');
  }
});

test('the legend shows the states that occur, as many as fit', () => {
  const counts = { inSyncRegions: 127, dirtyRegions: 9, recoverableRegions: 1 };
  const status = { ...RUNNING, ...counts };
  expect(legendLine(status, 80, lookOf(0))).toBe(
    '· clean 118  D dirty 9  W writing  X out of sync 1',
  );
  expect(legendLine(status, 30, lookOf(0))).toBe('D dirty 9  X out of sync 1');
  expect(legendLine(status, 30, lookOf(16))).toBe(
    '\x1b[33m■\x1b[0m dirty 9  \x1b[35m■\x1b[0m out of sync 1',
  );
});

test('removing colours keeps other text attributes', () => {
  const sequences = [
    '1;31',
    '38;5;7;1',
    '48;2;1;38;5',
    '0',
    '',
    '97',
    '7;100',
    '38;2;5;6;7;48;5;9',
  ];
  const styled = sequences.map((parameters) => `\u001b[${parameters}mx`).join('');
  const kept = ['1', '1', null, '0', '', null, '7', null];
  const plain = kept
    .map((parameters) => (parameters === null ? 'x' : `\u001b[${parameters}mx`))
    .join('');
  expect(removeColours(styled)).toBe(plain);
  expect(removeColours('\u001b[2J\u001b[5;31H')).toBe('\u001b[2J\u001b[5;31H');
});

test('braces in events are not interpreted as tags', () => {
  const event = {
    number: 1,
    at: new Date(new Date().setHours(10, 11, 12)).toISOString(),
    kind: 'bad',
    event: 'leg-failed',
    text: 'leg {red-fg}',
    fields: {},
  } as const;
  const lineFor = (width: number) => eventLines({ events: [event], status: null }, width, 5, LOOK);
  expect(lineFor(40)).toBe(`${tag('faint')}10:11:12{/} ${tag('bad')}leg (red-fg){/}`);
  expect(lineFor(12)).toContain('le…{/}');
});

test('the summary shows health and progress, and a sign where it is cut', () => {
  const recovery = {
    ...RUNNING.recovery,
    active: true,
    doneRegions: 64,
    bytesPerSecond: 1048576,
    etaSeconds: 32,
  };
  const verdict = { ...RUNNING.verdict, text: `${'Recovery runs. '.repeat(3)}All data is safe.` };
  const status = { ...RUNNING, health: 'degraded', activity: 'recovering', recovery } as const;
  const lineFor = (width: number) =>
    summaryLines({ ...status, verdict }, width, LOOK).replaceAll(/[{][^}]*[}]/g, '');
  expect(lineFor(80)).toBe(
    ` m0  DEGRADED, recovering  50.0 %  1 MiB/s  0:00:32 left\n ${verdict.text}`,
  );
  expect(lineFor(60)).toMatch(/\n.{59}…$/);
});
