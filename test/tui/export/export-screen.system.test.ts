import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { renderScreen } from '../../../src/tui/export/export-screen.tsx';
import { scratchDirectory } from '../../scratch-directory.ts';
import { DashboardOnTerminal } from '../dashboard-on-terminal.tsx';
import { ScriptedEngine } from '../scripted-engine.ts';

function degraded(): ScriptedEngine {
  const engine = new ScriptedEngine(880, { health: 'degraded', inSyncRegions: 870 });
  engine.states.fill(2, 40, 50);
  return engine;
}

test('the exported text is the same as the screen', async () => {
  const screen = new DashboardOnTerminal(degraded());
  await screen.until(/DEGRADED/, /out of sync 10 /, /^ +0 \./m);
  screen.press('f');
  const lines = await screen.until(/FROZEN/);
  const { dashboard } = screen.run;
  const drawn = renderScreen(dashboard, dashboard.settings.traits).lines;
  expect(drawn).toEqual(lines.map((line) => line.trimEnd()));
});

test('a newline in the name of a leg does not break its row', async () => {
  const engine = degraded();
  const [first, second] = engine.status.legs;
  if (first === undefined || second === undefined) throw new Error('an engine has two legs');
  const legs = [first, { ...second, path: '/x\u001b[2J\nb' }];
  engine.status = { ...engine.status, legs };
  const screen = new DashboardOnTerminal(engine);
  expect(await screen.until(/DEGRADED/, /\\nb +alive/)).not.toHaveLength(0);
});

test('an export does not change the screen', async () => {
  const screen = new DashboardOnTerminal(degraded());
  await screen.until(/DEGRADED/, /out of sync 10 /);
  screen.press('f');
  const before = await screen.until(/FROZEN/);
  renderScreen(screen.run.dashboard, { depth: 16_777_216, ascii: false });
  expect(await screen.lines()).toEqual(before);
  screen.press('f');
  screen.press('n');
  const after = await screen.until(/ #40 out of sync/);
  // The glyphs of the export are not used.
  expect(after.join('')).not.toMatch(/[■▀▄×·]/);
});

test(':export FILE creates a file and refuses an existing one', async () => {
  const file = path.join(scratchDirectory(), 'view.txt');
  const screen = new DashboardOnTerminal(degraded(), 80, 40);
  await screen.until(/DEGRADED/, /out of sync 10 /);
  screen.press(`:export ${file}\r`);
  await screen.until(/written: /);
  const text = readFileSync(file, 'utf8');
  expect(text).toMatch(/^ m0 +DEGRADED/);
  expect(text).toContain(`${'.'.repeat(40)}${'X'.repeat(10)}${'.'.repeat(23)}\n`);
  writeFileSync(file, 'other data');
  screen.press(`:export ${file}\r`);
  await screen.until(/view.txt exists/);
  expect(readFileSync(file, 'utf8')).toBe('other data');
});

test.each([
  ['view.gif', 'unknown picture format'],
  ['nowhere/view.svg', 'cannot create'],
])('exporting to %s shows an error', async (name, message) => {
  const directory = scratchDirectory();
  const screen = new DashboardOnTerminal(degraded(), 150, 40);
  await screen.until(/DEGRADED/, /out of sync 10 /);
  screen.press(`:export ${path.join(directory, name)}\r`);
  await screen.until(new RegExp(message));
  expect(readdirSync(directory)).toEqual([]);
});

test('the size of a PNG follows from the size of the screen', async ({ skip }) => {
  const file = path.join(scratchDirectory(), 'view.png');
  const screen = new DashboardOnTerminal(degraded(), 80, 24);
  await screen.until(/DEGRADED/, /out of sync 10 /);
  screen.press(`:export ${file}\r`);
  const lines = await screen.until(/written: |no font found/);
  if (!existsSync('/usr/share/fonts') && lines.join().includes('no font')) skip('needs a font');
  const png = readFileSync(file);
  expect(png.subarray(1, 4).toString()).toBe('PNG');
  // 80 and 24 cells of 8.4 × 18, and the frame.
  expect([png.readUInt32BE(16), png.readUInt32BE(20)]).toEqual([696, 478]);
});

test('e creates a file with a new name in the working directory', async () => {
  const directory = scratchDirectory();
  mkdirSync(path.join(directory, 'here'));
  const before = process.cwd();
  process.chdir(path.join(directory, 'here'));
  try {
    const screen = new DashboardOnTerminal(degraded(), 120, 40);
    await screen.until(/DEGRADED/, /out of sync 10 /);
    screen.press('e');
    await screen.until(/written: mirrorctl-m0-\d{8}T\d{6}Z\.svg/);
    const [name = ''] = readdirSync('.');
    expect(readFileSync(name, 'utf8')).toMatch(/^<svg [\s\S]*DEGRADED[\s\S]*<\/svg>\n$/);
    expect(existsSync(name)).toBe(true);
  } finally {
    process.chdir(before);
  }
});
