/** The overview of all mirrors, on a terminal and for a screen reader. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { statusRow } from '../../../src/tui/overview/mirror-row.ts';
import { ScreenReader } from '../../../src/tui/screen-reader.ts';
import { NO_MIRROR } from '../../../src/tui/state-directory.ts';
import { DEFAULT_THEME } from '../../../src/tui/theme.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { DashboardOnTerminal } from '../dashboard-on-terminal.tsx';
import { ScriptedDirectory } from '../scripted-directory.ts';
import { ScriptedEngine, stoppedClock } from '../scripted-engine.ts';

const GONE = {
  health: 'degraded',
  attention: { status: 'b.img is gone', action: 'replace it' },
  verdict: {
    safety: 'safe',
    legs: [0],
    problem: 'x',
    text: 'b.img is gone. All data is safe on a.img.',
    step: 'replace it',
  },
} as const;
const LOST = {
  health: 'failed',
  verdict: {
    safety: 'lost',
    legs: [],
    problem: 'x',
    text: `${'Data is lost.'.padEnd(77, '.')}!`,
    step: '',
  },
} as const;

const listed = (name: string, more = {}) => ({
  name,
  status: { ...new ScriptedEngine(100).status, name, ...more },
});
const without = (text: string) => new RegExp(`^(?![\\s\\S]*${text})`);

/** The test decides when a round of questions begins. */
function directoryOf(mirrors: ScriptedDirectory['listed']) {
  const directory = new ScriptedDirectory([], mirrors);
  directory.source = (name) => new ScriptedEngine(100, {}, name);
  const rounds = vi.spyOn(globalThis, 'setInterval');
  onTestFinished(() => rounds.mockRestore());
  const nextRound = () => rounds.mock.calls.findLast(([, ms]) => ms === 1500)?.[0]();
  return { directory, nextRound };
}

function open(mirrors: ScriptedDirectory['listed'], columns = 80, rows = 24) {
  const { directory, nextRound } = directoryOf(mirrors);
  const terminal = new DashboardOnTerminal(NO_MIRROR, columns, rows, {
    directory,
    showMirrors: true,
  });
  return { terminal, directory, nextRound };
}

test('the worst mirror comes first and is selected; Enter opens it, and Esc leads back', async () => {
  const { terminal } = open([listed('a'), listed('b', GONE), listed('c', LOST), { name: 'odd' }]);
  await terminal.until(
    /4 mirrors +1 FAILED +1 INVALID +1 DEGRADED +1 OK/,
    /c +FAILED.*\n\|Data is lost\.+!\|\n.*odd +INVALID.*\n.*not JSON.*\n.*b +DEGRADED/,
    /All data is safe on a\.img\. +-> replace it.*\n.*a +OK +[\d.]+ \w+ +here/,
    /Legs of c/,
  );
  terminal.press('jj\r');
  await terminal.until(/^ b +OK/, /all 100 regions/, without('Mirrors'));
  terminal.press('\x1b');
  await terminal.until(/Mirrors/, /Legs of b/, without('all 100 regions'));
});

test('mirrors appear and vanish, and the selection stays on its mirror', async () => {
  const { terminal, directory, nextRound } = open([listed('a'), listed('b'), listed('c')]);
  await terminal.until(/3 OK/, /Legs of a/);
  terminal.press('j');
  await terminal.until(/Legs of b/);
  directory.listed = [listed('b'), listed('new', GONE), listed('c', LOST)];
  nextRound();
  await terminal.until(/c +FAILED[\s\S]*new +DEGRADED[\s\S]*b +OK/, /Legs of b/, without('\\| a '));
  directory.listed = directory.listed.slice(1);
  nextRound();
  await terminal.until(/2 mirrors/, /Legs of new/);
});

test('a mirror that hangs delays no other, and is no longer called OK', async () => {
  const hanging = (name: string) => ({ name, status: new Promise<never>(() => {}) });
  const { terminal, directory, nextRound } = open([hanging('a'), listed('b'), listed('c')]);
  await terminal.until(/b +OK[\s\S]*c +OK/);
  directory.listed = [hanging('a'), hanging('b'), listed('c', GONE)];
  for (let round = 0; round < 3; round += 1) nextRound();
  await terminal.until(/a +UNKNOWN.*\n.*does not answer.*\n.*b +UNKNOWN[\s\S]*c +DEGRADED/);
});

test('more mirrors than rows scroll, and a click selects the mirror in its row', async () => {
  const { terminal } = open(Array.from({ length: 12 }, (_, index) => listed(`m${index + 1}`)));
  await terminal.until(/12 OK/, /Mirrors 1-9 of 12/);
  terminal.press('\x1b[6~');
  await terminal.until(/Mirrors 2-10 of 12/);
  terminal.press('\x1b[<0;5;6M\x1b[<0;5;6M');
  await terminal.until(/^ m3 +OK/);
});

test('Esc returns to the mirror on which M was pressed, with its map', async () => {
  const { directory } = directoryOf([listed('a'), listed('m0')]);
  const terminal = new DashboardOnTerminal(new ScriptedEngine(800), 80, 25, { directory });
  await terminal.until(/clean 800/);
  terminal.press('M');
  await terminal.until(/2 OK/, /Legs of m0/, without('\\.{20}'));
  terminal.press('k');
  await terminal.until(/Legs of a/);
  terminal.press('\x1b');
  await terminal.until(/^ m0 +OK/, /(^.{7}\.{73}\n){5}/m);
});

test('a row names the machines that serve, and a backup that has failed', () => {
  const node = (host: string, alive = true) => ({ node: host, host, alive, local: false });
  const { status } = listed('m', {
    active: false,
    nodes: [node('host1'), node('dead', false), node('spare')],
    standbys: [{ ...node('spare'), lacks: [] }],
    waiting: { standby: true, name: 'host1' },
    backup: { failures: [{}], lastSuccess: { ageSeconds: 5 } },
  });
  const row = statusRow(status);
  expect([row.where.text, row.backup.text]).toEqual(['host1, standby here', 'failed']);
  expect(row.rank).toBeLessThan(statusRow(listed('m').status).rank);
});

test('a screen reader gets the list once, then its changes, and a number keeps its mirror', async () => {
  const { directory, nextRound } = directoryOf([listed('a'), listed('b', GONE)]);
  const printed: string[] = [];
  const reader = new ScreenReader(NO_MIRROR, stoppedClock, {
    traits: { depth: 0, ascii: true },
    theme: DEFAULT_THEME,
    readOnly: false,
    directory,
    showMirrors: true,
    host: null,
    exportScreen: async () => {},
    print: (line) => printed.push(line),
  });
  onTestFinished(() => reader.close());
  const until = (wanted: RegExp) =>
    vi.waitFor(() => expect(printed.join('\n')).toMatch(wanted), { ...WAIT_LIMIT, interval: 20 });
  await until(
    /first\.\n1: b, degraded\. b\.img is gone\..*\n2: a, ok\..*\nType a number to open one\.$/,
  );
  directory.listed = [listed('a', LOST)];
  nextRound();
  await until(/one\.\nb is no longer defined\.\n2: a, failed\. Data is lost.*$/);
  reader.enter('2');
  await until(/\nLeg 0, /);
  expect(reader.dashboard.watch.source.name).toBe('a');
});
