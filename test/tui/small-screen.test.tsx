/** What a screen of 80×24 shows of a check, of files and of the file system, and how it cuts texts. */
import { expect, test } from 'vitest';
import { command, step } from '../../src/core/advice.ts';
import { wordForLeg } from '../../src/schema/leg-names.ts';
import { describeAdvice } from '../../src/schema/status/advice-step.ts';
import type { MirrorStatus } from '../../src/schema/status/mirror-status.ts';
import { truncateApart } from '../../src/tui/format-values.ts';
import { NO_MIRROR } from '../../src/tui/state-directory.ts';
import { RUNNING } from '../schema/status/mirror-status-example.ts';
import { DashboardOnTerminal } from './dashboard-on-terminal.tsx';
import { ScriptedDirectory } from './scripted-directory.ts';
import { ScriptedEngine } from './scripted-engine.ts';

function open(status: Partial<MirrorStatus>) {
  const engine = new ScriptedEngine(730, { sizeBytes: 365 * 2 ** 20, ...status });
  const directory = new ScriptedDirectory([engine]);
  return { engine, directory, terminal: new DashboardOnTerminal(engine, 80, 24, { directory }) };
}

test('a check has its share in both bars, its position on the map, and a panel', async () => {
  // Region 40 is slow, and the check has gone past it.
  const check = {
    ...{ state: 'running', firstRegion: 0, nextRegion: 40, endRegion: 730 },
    ...{ comparedRegions: 100, skippedRegions: 0 },
    ...{ differentRegions: 2, repairedRegions: 2, unreadableRegions: 0 },
    ...{ bytesPerSecond: 2 ** 20, etaSeconds: 5 },
  } as MirrorStatus['check'];
  const { engine, terminal } = open({ activity: 'checking', check });
  const lines = await terminal.until(/ 0 \.{50}>\?{22}$/m, /to check 630/, /- Check -/);
  expect(lines[0]).toMatch(/checking +=+-+ +13\.[67] %/);
  expect(lines.join('\n')).toMatch(/13\.[67] % 315 MiB to go[\s\S]*2 differed, 2 repaired/);
  expect(lines.join('\n')).not.toMatch(/Recovery|100 %/);
  engine.status = { ...engine.status, activity: 'idle', check: null };
  await terminal.until(/ 0 \.{73}$/m, /^(?![\s\S]*(\?\?|Check))/);
});

test('the first screen names the files with unverified blocks', async () => {
  const { terminal } = open({ unverifiedRanges: [{ offset: 0, length: 4096 }] });
  await terminal.until(/Files to verify.*1 block.*\n\|\/db\/unverified\.sqlite/);
});

test('only the region at which the cursor stops is searched for files', async () => {
  const { terminal, directory } = open({});
  await terminal.until(/clean 730/);
  terminal.press('lllg9\r');
  await terminal.until(/9 of 730: clean, the same on all legs.*\n.*files: +\/in-region-9\.jpg/);
  expect(directory.fileQueries).toEqual([{ name: 'm0', region: 9 }]);
});

test('the screen says how full the file system is', async () => {
  const space = { usedBytes: 3 * 2 ** 30, freeBytes: 2 ** 30 };
  await open({ space } as Partial<MirrorStatus>).terminal.until(/backups off.* 75 % used/);
});

test('texts that differ only behind the cut stay different', () => {
  const disk = 'Replace ata-WDC_WD40EFRX-68N32N0_WD-WCC7K';
  const texts = [`${disk}1AB2345`, `${disk}9CD6789`, `${disk}9CD6780`, 'Check'];
  const cut = truncateApart(texts, 24);
  expect(new Set(cut).size).toBe(texts.length);
  expect(cut[0]).toMatch(/^Replace .*1AB2345$/);
  expect(Math.max(...cut.map(({ length }) => length))).toBe(24);
});

test('the advised action comes first and once, also if it calls its leg by the end of a long name', async () => {
  const legs = RUNNING.legs.map((leg) => ({
    ...leg,
    path: `/dev/disk/by-id/ata-WDC_WD40EFRX-68N32N0_WD-WCC7K1AB234${leg.index}`,
    ...(leg.index === 1 &&
      ({ state: 'out', letter: 'D', works: false, fault: 'offline' } as const)),
  }));
  const advice = describeAdvice([step('', command`mirrorctl leg clear m0 ${wordForLeg(legs, 1)}`)]);
  const { terminal } = open({ health: 'degraded', legs, advice });
  await terminal.until(/DEGRADED/);
  terminal.press('a');
  const lines = await terminal.until(/Actions for m0.*\n.*leg clear m0 1/);
  expect(lines.filter((line) => line.includes('leg clear m0'))).toHaveLength(1);
});

test('Esc in the form that `mirrorctl create` has opened returns to the shell', async () => {
  const options = { directory: new ScriptedDirectory([]), firstCommand: 'create' };
  const terminal = new DashboardOnTerminal(NO_MIRROR, 80, 24, options);
  await terminal.until(/Create a mirror/);
  terminal.press('\x1b');
  await expect(terminal.run.ended).resolves.toBeUndefined();
});
