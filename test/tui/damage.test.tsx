/** Damaged and healed regions, and checksums, on a screen of 80×24. */
import { expect, test } from 'vitest';
import type { MirrorStatus } from '../../src/schema/status/mirror-status.ts';
import { describeMirror } from '../../src/tui/screen-reader.ts';
import { DEFAULT_THEME } from '../../src/tui/theme.ts';
import { legLines } from '../../src/tui/wallboard-content.ts';
import { RUNNING } from '../schema/status/mirror-status-example.ts';
import { DashboardOnTerminal } from './dashboard-on-terminal.tsx';
import { dashboardIn } from './render-dashboard.tsx';
import { ScriptedDirectory } from './scripted-directory.ts';
import { ScriptedEngine } from './scripted-engine.ts';

const REGION = RUNNING.regionSizeBytes;
const REGIONS = 720;

/** Region 2 is healed; two blocks of region 5 are damaged on b.img. */
const DAMAGED: Partial<MirrorStatus> = {
  health: 'degraded',
  sizeBytes: REGIONS * REGION,
  checksums: {
    ...{ coveredBytes: 540 * REGION, healedBlocks: 1, outdatedBlocks: 0 },
    ...{ healingStopped: false, problem: null },
  },
  healedRanges: [{ offset: 2 * REGION, length: REGION }],
  legs: RUNNING.legs.map((leg) => ({
    ...leg,
    checksumErrors: 3 * leg.index,
    damagedRanges: [0, 8192]
      .map((offset) => ({ offset: 5 * REGION + offset, length: 4096 }))
      .filter(() => leg.index === 1),
  })),
  checkSchedule: { lastCompleteAt: '', ageSeconds: 3e5, everySeconds: null, dueAt: null },
  attention: { status: 'wrong data that is not repaired', action: 'repair it' },
};

test('the screen shows damaged and healed regions, errors, coverage and the last check', async () => {
  const engine = new ScriptedEngine(REGIONS, DAMAGED);
  const directory = new ScriptedDirectory([engine]);
  const terminal = new DashboardOnTerminal(engine, 80, 29, { directory });
  await terminal.until(
    /^ +0 \.\.H\.\.!\.{67}$/m,
    /H healed 1 +! damaged 1/,
    /checksums cover 75\.0 %/,
    /STATE +ERRORS +BAD BLOCKS +TO SYNC[\s\S]*b\.img +alive +3 +3 +0/,
    /last check 3 days ago/,
    /S: settings/,
  );
  terminal.press('\t\t\t\tn');
  await terminal.until(/ #5 damaged /, /damaged:? +8 KiB on b\.img/);
  terminal.press('D');
  await terminal.until(/ #2 healed /);
  terminal.press('a');
  await terminal.until(/Repair damaged blocks +mirrorctl check m0 --repair /, /Repair from a/);

  terminal.press('\x1b');
  engine.status = { ...engine.status, legs: RUNNING.legs };
  await terminal.until(/^ +0 \.\.H\.{70}$/m, /H healed 1 +\(regions of/);
});

test('kept regions have their own look and count, and the title says what a crash costs', async () => {
  const keptRanges = [{ offset: 4 * REGION, length: 20 * REGION }];
  const engine = new ScriptedEngine(73, { keptRegions: 20, keptRanges, dirtyRegions: 0 });
  const terminal = new DashboardOnTerminal(engine, 80, 25);
  await terminal.until(
    / \.{8}K{40}\./,
    /clean 53 +K kept marked 20/,
    /a crash would resync 10 MiB/,
  );
  engine.status = { ...engine.status, keptRegions: 0, keptRanges: [] };
  await terminal.until(/ 0 \.{72}/, /clean 73/);
});

test('the wallboard and a screen reader have the checksum errors of a leg', () => {
  const look = { theme: DEFAULT_THEME, traits: { depth: 0, ascii: true } } as const;
  expect(legLines({ ...RUNNING, ...DAMAGED }, [], 60, look)).toMatch(/b\.img .* 3 errors/);
  const spoken = describeMirror(dashboardIn({ status: DAMAGED }).watch.snapshot, 'm0').join(' ');
  expect(spoken).toContain('with 3 checksum errors');
  expect(spoken).toContain('Checksums cover 75 percent.');
});

test('at 80 columns, the title of a large mirror shows what a crash costs', async () => {
  const status = { ...DAMAGED, sizeBytes: 12_288 * REGION, keptRegions: 2 ** 30 / REGION };
  const terminal = new DashboardOnTerminal(new ScriptedEngine(12_288, status), 80, 24);
  await terminal.until(/per cell.* a crash resyncs 1 GiB/);
});
