/** Status lines: what kernels printed is printed again byte for byte. */
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, test } from 'vitest';
import type { StatusOfLine } from '../../../src/cli/dm/status-line.ts';
import { formatStatusLine } from '../../../src/cli/dm/status-line.ts';

const FIXTURES = path.resolve(import.meta.dirname, '../../../fixtures');

function linesOfKernels(): string[] {
  const logs = path.join(FIXTURES, 'kernel-logs');
  const manifests = readdirSync(logs).map((name) =>
    JSON.parse(readFileSync(path.join(logs, name, 'manifest.json'), 'utf8')),
  );
  const oracle = path.join(FIXTURES, 'kernel-oracle');
  const transcripts = readdirSync(oracle).map((name) =>
    readFileSync(path.join(oracle, name), 'utf8'),
  );
  const told = manifests.flatMap(({ status, reload }) => [...status, ...reload.status]);
  return [...told, ...transcripts]
    .join('\n')
    .split('\n')
    .flatMap((line) => /(\d+ \d+ mirror \d+ .*\/\d+ 1 [A-Z]+ .*)$/.exec(line)?.[1] ?? []);
}

const printed = (status: StatusOfLine) => formatStatusLine(status, (name) => name);

/** The facts in a line of a kernel. */
function statusIn(line: string): StatusOfLine {
  const [, sectors, , count, ...rest] = line.split(' ');
  const devices = rest.splice(0, Number(count));
  const [regions = '', , letters = '', , type, path = null, letter = 'A'] = rest;
  const [inSyncRegions = 0, regionCount = 0] = regions.split('/').map(Number);
  return {
    name: 'm0',
    sizeBytes: 512 * Number(sectors),
    legs: devices.map((device, leg) => ({ path: device, letter: letters.charAt(leg) })),
    inSyncRegions,
    regionCount,
    log: { type: type === 'disk' ? 'disk' : 'core', path, letter },
  };
}

test('the facts in the lines of a kernel are formatted as the kernel did', () => {
  const lines = linesOfKernels().filter((line) => line.startsWith('0 '));
  expect(lines.length).toBeGreaterThan(400);
  for (const line of lines) expect(printed(statusIn(line))).toBe(`m0: ${line}`);
});

describe('known lines', () => {
  const m0: StatusOfLine = {
    name: 'm0',
    sizeBytes: 67108864,
    legs: [
      { path: 'a.img', letter: 'A' },
      { path: 'b c.img', letter: 'D' },
    ],
    inSyncRegions: 127,
    regionCount: 128,
    log: { type: 'disk', path: 'm0.log', letter: 'A' },
  };

  test('a disk log', () => {
    const line = 'm0: 0 131072 mirror 2 a.img b\\040c.img 127/128 1 AD 3 disk m0.log A';
    expect(printed(m0)).toBe(line);
  });

  test('a core log', () => {
    const core = { type: 'core', path: null, letter: 'A' } as const;
    const line = 'm0: 0 131072 mirror 2 a.img b\\040c.img 127/128 1 AD 1 core';
    expect(printed({ ...m0, log: core })).toBe(line);
  });

  test('devices are named by the caller', () => {
    expect(formatStatusLine(m0, (name) => (name === 'a.img' ? '7:0' : name))).toContain(' 2 7:0 b');
  });

  test('an unknown number is a dash', () => {
    expect(printed({ ...m0, inSyncRegions: null })).toContain(' -/128 ');
  });
});
