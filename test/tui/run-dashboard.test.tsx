/** The dashboard on a terminal: map, mouse, overlays over the map, and resizing. */
import assert from 'node:assert/strict';
import { expect, test, vi } from 'vitest';
import { OFFSET_COLUMNS } from '../../src/tui/map/offsets.ts';
import { RUNNING } from '../schema/status/mirror-status-example.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';
import { DashboardOnTerminal } from './dashboard-on-terminal.tsx';
import { ScriptedDirectory } from './scripted-directory.ts';
import { ScriptedEngine } from './scripted-engine.ts';

const MAP_ROW = 5;
const MAP_ROWS = 6;
/** The map of a mirror with 800 clean regions on 80×25. */
const CLEAN_MAP = /(^.{6} \.{73}\n){5}/m;

/** The cells of the map in one line, without the offsets. */
function cellsOf(lines: readonly string[]): string {
  const rows = lines.slice(MAP_ROW, MAP_ROW + MAP_ROWS);
  return rows.map((row) => row.slice(OFFSET_COLUMNS).trimEnd()).join('');
}

test('a mirror in sync is shown as ok, with every region on the map', async () => {
  const dashboard = new DashboardOnTerminal(new ScriptedEngine(800), 80, 25);
  const lines = await dashboard.until(/OK/, /clean 800/, CLEAN_MAP);
  expect(lines[0]).toMatch(/^ m0 {2}OK {2}=+ {2}100 % in sync {2}latency -/);
  expect(lines[1]).toContain('All data is safe on a.img and b.img.');
  expect(cellsOf(lines)).toBe('.'.repeat(400));
});

test('keys that the terminal echoed before the start do not displace the first row', async () => {
  const dashboard = new DashboardOnTerminal(new ScriptedEngine(800), 80, 24, {}, 'jjlll');
  const lines = await dashboard.until(/OK/, /clean 800/);
  expect(lines[0]).toMatch(/^ m0 {2}OK /);
});

test('a single region out of sync is visible on the map, and n moves the cursor to it', async () => {
  const engine = new ScriptedEngine(80_000, { health: 'degraded' });
  engine.states[44_017] = 2;
  const dashboard = new DashboardOnTerminal(engine, 80, 25);
  // In lower case, because the other regions of the cell are in sync.
  const lines = await dashboard.until(/out of sync 1 /, /^.{7}\.*x\.*$/m);
  expect(lines[MAP_ROW + 3]?.indexOf('x')).toBe(OFFSET_COLUMNS + 21);
  dashboard.press('n');
  await dashboard.until(/#44,017 out of sync/);
});

test('+ shows fewer regions, and 0 shows the whole mirror', async () => {
  const dashboard = new DashboardOnTerminal(new ScriptedEngine(8000), 80, 25);
  await dashboard.until(/all 8,000 regions, 19 per cell/);
  dashboard.press('+');
  await dashboard.until(/regions 3,000 - 4,999 of 8,000/);
  dashboard.press('0');
  await dashboard.until(/all 8,000 regions/);
});

test('the wheel zooms, and a click selects a region', async () => {
  const dashboard = new DashboardOnTerminal(new ScriptedEngine(800), 80, 25);
  await dashboard.until(/clean 800/);
  dashboard.press('\x1b[<0;10;7M');
  await dashboard.until(/ #150 clean /);
  dashboard.press('\x1b[<64;10;');
  dashboard.press('7M');
  await dashboard.until(/regions [\d,]+ - [\d,]+ of 800/);
});

test('if the engine runs in the same process, q asks whether to deactivate the mirror', async () => {
  let deactivated = 0;
  const host = { name: 'm0', deactivate: () => (deactivated += 1) };
  const dashboard = new DashboardOnTerminal(new ScriptedEngine(100), 80, 24, { host });
  await dashboard.until(/clean 100/);
  dashboard.press('q');
  await dashboard.until(/served by this process[\s\S]*d: deactivate[\s\S]*l: leave/);
  dashboard.press('x');
  await dashboard.until(/^(?![\s\S]*served by this process)/);
  expect(deactivated).toBe(0);
  dashboard.press('q');
  await dashboard.until(/d: deactivate/);
  dashboard.press('d');
  await dashboard.until(/^(?![\s\S]*served by this process)/);
  expect(deactivated).toBe(1);
});

test('if the engine runs in the same process, Ctrl-C twice closes only the dashboard', async () => {
  const never = () => expect.fail('deactivated');
  const host = { name: 'm0', deactivate: never };
  const dashboard = new DashboardOnTerminal(new ScriptedEngine(100), 80, 24, { host });
  await dashboard.until(/clean 100/);
  dashboard.press('\x03');
  await dashboard.until(/l: leave/);
  dashboard.press('\x03');
  await dashboard.run.ended;
});

test('closing an overlay restores the map below it', async () => {
  const dashboard = new DashboardOnTerminal(new ScriptedEngine(800), 80, 25);
  const before = await dashboard.until(/OK/, /clean 800/, CLEAN_MAP);
  dashboard.press('?');
  await dashboard.until(/type to search/);
  dashboard.press('\x1b');
  const after = await dashboard.until(/^(?![\s\S]*type to search)/, CLEAN_MAP);
  expect(after.slice(MAP_ROW, MAP_ROW + MAP_ROWS)).toEqual(
    before.slice(MAP_ROW, MAP_ROW + MAP_ROWS),
  );
});

test('an overlay that closes and opens between two frames is not painted over', async () => {
  const terminal = new DashboardOnTerminal(new ScriptedEngine(800), 80, 25);
  await terminal.until(/OK/, CLEAN_MAP);
  terminal.press('g');
  await terminal.until(/Go to region/);
  const { dashboard } = terminal.run;
  const { overlay } = dashboard;
  dashboard.showOverlay(null);
  dashboard.map.paint();
  dashboard.showOverlay(overlay);
  expect((await terminal.lines()).join()).toContain('Go to region');
});

test('changes of the map do not overwrite an open overlay', async () => {
  const engine = new ScriptedEngine(800);
  const dashboard = new DashboardOnTerminal(engine);
  await dashboard.until(/OK/, /clean 800/);
  dashboard.press('?');
  const before = await dashboard.until(/[|].*zoom in.*[|]\./);
  // ink's output for this change makes the painter write every cell again.
  engine.status = { ...engine.status, health: 'degraded' };
  engine.states.fill(1);
  const after = await dashboard.until(/DEGRADED[\s\S]*[|].*zoom in.*[|]D/);
  const helpOf = (lines: string[]) => lines.map((line) => line.slice(3, -3)).slice(4, 16);
  expect(helpOf(after)).toEqual(helpOf(before));
});

test('a frozen map does not change, and is complete after an overlay was closed', async () => {
  const engine = new ScriptedEngine(800);
  const dashboard = new DashboardOnTerminal(engine, 80, 25);
  await dashboard.until(/OK/, /clean 800/, CLEAN_MAP);
  dashboard.press('f');
  await dashboard.until(/FROZEN/);
  engine.states.fill(1);
  dashboard.press('?');
  await dashboard.until(/type to search/);
  dashboard.press('\x1b');
  const lines = await dashboard.until(/^(?![\s\S]*type to search)/, CLEAN_MAP);
  expect(cellsOf(lines)).toBe('.'.repeat(400));
  dashboard.press('f');
  await dashboard.until(/D{73}/);
});

test.each([
  [100, 30],
  [60, 18],
  [160, 48],
])(
  'after a resize to %d × %d the screen is the same as one opened with that size',
  async (columns, rows) => {
    const dashboard = new DashboardOnTerminal(new ScriptedEngine(800));
    await dashboard.until(/OK/, /clean 800/);
    dashboard.resize(columns, rows);
    const opened = new DashboardOnTerminal(new ScriptedEngine(800), columns, rows);
    await opened.until(/OK/, /clean 800/, /alive/);
    // Both are read again each time, because some panels show more after a few seconds.
    const compare = async () => expect(await dashboard.lines()).toEqual(await opened.lines());
    await vi.waitFor(compare, WAIT_LIMIT);
  },
);

test('a terminal that is too small shows the size needed, and the dashboard after it grows', async () => {
  const dashboard = new DashboardOnTerminal(new ScriptedEngine(800), 40, 10);
  await dashboard.until(/This terminal is 40x10/);
  dashboard.resize(80, 24);
  await dashboard.until(/clean 800/);
});

test('the rows have the same places before and after the engine answers', async () => {
  const engine = new ScriptedEngine(8000);
  engine.isDown = true;
  const dashboard = new DashboardOnTerminal(engine, 100, 30);
  const before = await dashboard.until(/m0 is not active/);
  expect(before[MAP_ROW - 1]).toMatch(/^-+/);
  engine.isDown = false;
  const after = await dashboard.until(/clean 8,000/, /all 8,000/);
  expect(after.findIndex((line) => line.includes('all 8,000'))).toBe(MAP_ROW - 1);
});

test('if the engine stops answering, the error is shown with the last known state', async () => {
  const engine = new ScriptedEngine(800);
  const dashboard = new DashboardOnTerminal(engine);
  await dashboard.until(/OK/, /clean 800/);
  engine.isDown = true;
  const lines = await dashboard.until(/NO ANSWER/);
  expect(lines[1]).toContain('m0 is not active');
  expect(lines[2]).toContain('-> start it');
  expect(lines[3]).toContain('clean 800');
  engine.isDown = false;
  await dashboard.until(/^(?![\s\S]*NO ANSWER)[\s\S]*OK/);
});

test('after the engine has stopped nothing on the screen claims to be recovering', async () => {
  const recovery = {
    ...{ ...RUNNING.recovery, active: true, doneRegions: 700, totalRegions: 800 },
    ...{ bytesPerSecond: 2 ** 20, etaSeconds: 9 },
  };
  const status = { health: 'degraded', activity: 'recovering', recovery } as const;
  const engine = new ScriptedEngine(800, status);
  engine.states.fill(4, 100, 200);
  const dashboard = new DashboardOnTerminal(engine, 160, 48);
  await dashboard.until(/DEGRADED, recovering/, /copying/, /R{100}/, /1 MiB\/s/);
  engine.isDown = true;
  const lines = await dashboard.until(/NO ANSWER/, /X{100}/);
  expect(lines.join('\n')).not.toMatch(/recovering|copying|RRR|iB\/s| left|alive|connected/i);
});

test('quitting restores the screen, the cursor and the mouse mode', async () => {
  const dashboard = new DashboardOnTerminal(new ScriptedEngine(800));
  await dashboard.until(/clean 800/);
  expect(dashboard.screen.terminal.buffer.active.type).toBe('alternate');
  dashboard.press('q');
  await dashboard.run.ended;
  await dashboard.screen.cells();
  expect(dashboard.screen.terminal.buffer.active.type).toBe('normal');
  expect(dashboard.screen.terminal.modes.mouseTrackingMode).toBe('none');
  expect(dashboard.screen.written.lastIndexOf('\x1b[?25h')).toBeGreaterThan(
    dashboard.screen.written.lastIndexOf('\x1b[?25l'),
  );
});

test('v shows which leg is out of sync in each region of the map', async () => {
  const [first, second] = new ScriptedEngine(1).status.legs;
  assert.ok(first && second);
  const legs = [
    first,
    { ...second, state: 'out', letter: 'D', works: false, fault: 'offline' } as const,
  ];
  const engine = new ScriptedEngine(100, { health: 'degraded', legs });
  engine.states.fill(2, 10, 30);
  engine.missing.fill(2, 10, 30);
  const dashboard = new DashboardOnTerminal(engine, 100, 30);
  await dashboard.until(/DEGRADED/, /- one copy 80.*leg offline 20/, /-\s*OO/);
  dashboard.press('v');
  await dashboard.until(/B out of sync on b\.img 20[\s\S]*BB/);
});

test('what the replacement of a dead leg has got is clean, and counts as progress', async () => {
  const [first, second] = RUNNING.legs;
  const legs = [
    first,
    { ...second, state: 'out', letter: 'D', works: false, fault: 'gone' } as const,
    { ...second, index: 2, path: '/c.img', joining: true },
  ];
  const engine = new ScriptedEngine(100, { health: 'degraded', activity: 'recovering', legs });
  engine.states.fill(2);
  engine.missing.fill(0b110).fill(0b010, 0, 30);
  await new DashboardOnTerminal(engine, 100, 30).until(/[1-9]\d\.\d %/, /clean 30/, /\.\s*XX/);
});

test('a light background selects the light theme', async () => {
  const terminal = new DashboardOnTerminal(new ScriptedEngine(100), 80, 24, {
    asksBackground: true,
  });
  await terminal.until(/OK/);
  terminal.press('\x1b]11;rgb:ffff/ffff/ffff\x07\x1b[?1;2cq');
  await terminal.run.ended;
  expect(terminal.run.dashboard.map.theme.name).toBe('light');
});

test('a click on the throttle slider sets the limit of recovery', async () => {
  const engine = new ScriptedEngine(100);
  const directory = new ScriptedDirectory([engine]);
  const dashboard = new DashboardOnTerminal(engine, 100, 30, { directory });
  await dashboard.until(/OK/);
  dashboard.press('\t\t');
  const lines = await dashboard.until(/limit -{9}O/);
  const row = lines.findIndex((line) => line.includes('limit ---'));
  const column = (lines[row]?.indexOf('limit ') ?? 0) + 'limit '.length;
  dashboard.press(`\x1b[<0;${column + 1 + 4};${row + 1}M`);
  await dashboard.until(/done: recovery throttle m0 50%/);
  expect(directory.ran).toEqual(['recovery throttle m0 50%']);
});

test('a click focuses a panel, a click on its title enlarges it, escape shows all panels', async () => {
  const dashboard = new DashboardOnTerminal(new ScriptedEngine(100), 100, 30);
  await dashboard.until(/clean 100/);
  dashboard.press('g5\r');
  const lines = await dashboard.until(/\* Legs[\s\S]*- Region/);
  const row = lines.findIndex((line) => line.includes('- Region')) + 1;
  dashboard.press(`\x1b[<0;70;${row + 2}M`);
  await dashboard.until(/\* Region/);
  dashboard.press(`\x1b[<0;70;${row}M`);
  await dashboard.until(/^\+- \* Region.*\n(\|.*\n){14}/m, /^(?![\s\S]*Legs)/);
  dashboard.press('\x1b');
  await dashboard.until(/Legs[\s\S]*\* Region/);
});
