/** `mirrorctl tui` on a real pseudo-terminal, with a real engine. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startFromCompiledCode } from '../compiled-code.ts';
import { ScratchMirror } from '../end-to-end/support/scratch-mirror.ts';
import { stopProcess } from '../stop-process.ts';
import { crash, environmentForCrash, PtyScreen } from './terminal/pty-screen.ts';

startFromCompiledCode();

const MIRRORCTL = path.resolve(import.meta.dirname, '../../bin/mirrorctl');
const COMPLETE = [/ m +OK .* 100 %/, /clean 2,048/, /all 2,048 regions/, /alive/, /help/];
let directory = '';
let mirror: ScratchMirror;
const screens: PtyScreen[] = [];

const mirrorctl = (...args: string[]) =>
  execa(MIRRORCTL, [...args, '--state-dir', path.join(directory, 'state')], { reject: false });

function open(columns: number, rows: number, ...args: string[]): PtyScreen {
  const stateDir = path.join(directory, 'state');
  const screen = new PtyScreen(MIRRORCTL, [...args, '--state-dir', stateDir], { columns, rows });
  screens.push(screen);
  return screen;
}

beforeAll(async () => {
  directory = mkdtempSync(path.join(tmpdir(), 'mirrorctl-tui-'));
  const legs = ['a.img', 'b.img'].map((name) => path.join(directory, name));
  mirror = new ScratchMirror(directory, legs);
  await mirror.do('create', 'm', ...legs, '--size', '8M', '--region-size', '4k', '--nosync');
  await mirror.do('activate', 'm', '--detach');
});

afterAll(async () => {
  for (const screen of screens) screen.kill();
  await Promise.all(screens.map(({ exited }) => exited));
  await mirror.run('deactivate', 'm');
  rmSync(directory, { recursive: true });
});

test('the dashboard shows the same state as status --json, and q restores the terminal', async () => {
  // Nothing writes to the mirror, so its status does not change.
  const status = await mirror.status();
  expect(status).toMatchObject({ health: 'ok', inSyncRegions: 2048, dirtyRegions: 0 });
  const legs = status.legs.map((leg) => path.basename(leg.path));
  expect(legs).toEqual(['a.img', 'b.img']);
  const screen = open(120, 30, 'tui', 'm');
  const counts = /clean 2,048 .*dirty 0 .*out of sync 0/;
  await screen.until(...COMPLETE, counts, ...legs.map((leg) => new RegExp(leg)));
  expect(screen.output).not.toContain('Warning');
  expect(screen.isAlternate).toBe(true);
  screen.send('q');
  expect(await screen.exited).toMatchObject({ exitCode: 0 });
  await screen.text();
  expect(screen.isAlternate).toBe(false);
  expect(screen.terminal.modes.mouseTrackingMode).toBe('none');
});

test('the dashboard reacts to keys, mouse and resize', async () => {
  const screen = open(80, 24, 'tui', 'm');
  await screen.until(...COMPLETE);
  screen.send('g100\r');
  await screen.until(/ #100 clean /);
  screen.send('\x1b[<0;8;6M');
  await screen.until(/ #0 clean /);
  screen.resize(120, 40);
  const text = await screen.until(/region 0: clean[\s\S]*Events/);
  expect(text.split('\n').every((line) => line.length <= 120)).toBe(true);
  screen.send('\x03');
  expect(await screen.exited).toMatchObject({ exitCode: 0 });
});

test.each(['SIGTERM', 'SIGHUP'])(
  '%s closes the dashboard and restores the terminal',
  async (signal) => {
    const screen = open(80, 24, 'tui', 'm');
    await screen.until(...COMPLETE);
    screen.kill(signal);
    await screen.exited;
    await screen.text();
    expect(screen.isAlternate).toBe(false);
    expect(screen.terminal.modes.mouseTrackingMode).toBe('none');
  },
);

test('Ctrl-Z returns to the shell, and fg shows the dashboard again', async () => {
  const stateDir = path.join(directory, 'state');
  const env = { PS1: 'shell> ', HISTFILE: '/dev/null' };
  const shell = new PtyScreen('bash', ['--norc', '-i'], { columns: 100, rows: 30, env });
  screens.push(shell);
  await shell.until(/shell> /);
  shell.send(`${MIRRORCTL} tui m --state-dir ${stateDir}\r`);
  // The painter fills the rows of the map after the frame is drawn.
  const isPainted = (text: string) => !text.split('\n').slice(5, 13).includes('');
  const before = await shell.until(...COMPLETE, /^ +0 /m, isPainted);
  shell.send('\x1a');
  await shell.until(/Stopped[\s\S]*shell> /);
  expect(shell.isAlternate).toBe(false);
  expect(shell.terminal.modes.mouseTrackingMode).toBe('none');
  shell.send('echo $((6 * 7)) is the shell\r');
  await shell.until(/42 is the shell/);
  shell.send('fg\r');
  // Without the legend, which gets another entry when the holes are found.
  const mapOf = (text: string) => text.split('\n').slice(4, 14).join('\n');
  await shell.until((text) => mapOf(text) === mapOf(before));
  expect(shell.isAlternate).toBe(true);
  shell.send('g100\r');
  await shell.until(/ #100 clean /);
  shell.send('q');
  await shell.until(/shell> \n*$/);
  expect(shell.isAlternate).toBe(false);
  shell.send('exit\r');
  await shell.exited;
});

test('after SIGSTOP and SIGCONT the dashboard sets up the terminal again', async () => {
  const screen = open(80, 24, 'tui', 'm');
  await screen.until(...COMPLETE);
  stopProcess(screen.pid);
  // Another program changes the terminal meanwhile.
  await new Promise<void>((resolve) => screen.terminal.write('\x1b[?1049l\x1b[2Jshell', resolve));
  process.kill(screen.pid, 'SIGCONT');
  await screen.until(...COMPLETE, () => screen.isAlternate);
  expect(screen.isAlternate).toBe(true);
  screen.send('q');
  expect(await screen.exited).toMatchObject({ exitCode: 0 });
});

test('an unexpected error is printed after the terminal was restored', async () => {
  const env = environmentForCrash(directory);
  const args = ['tui', 'm', '--state-dir', path.join(directory, 'state')];
  const screen = new PtyScreen(MIRRORCTL, args, { columns: 80, rows: 24, env });
  screens.push(screen);
  await screen.until(...COMPLETE);
  const { exitCode, text } = await crash(screen);
  expect(exitCode).toBe(70);
  expect(screen.isAlternate).toBe(false);
  expect(screen.terminal.modes.mouseTrackingMode).toBe('none');
  expect(text).toMatch(/^mirrorctl: .*planted \[BUG\]/m);
});

test('c opens the wallboard, and q returns to the dashboard', async () => {
  const screen = open(80, 24, 'tui', 'm');
  await screen.until(...COMPLETE);
  screen.send('c');
  await screen.until(/m {2}OK[\s\S]*In sync[\s\S]*Events/);
  screen.send('q');
  await screen.until(...COMPLETE);
  screen.send('q');
  expect(await screen.exited).toMatchObject({ exitCode: 0 });
});

test.each(['tui', 'top'])(
  '%s without a terminal prints one line without escape sequences',
  async (command) => {
    const { exitCode, stdout, stderr } = await mirrorctl(command, 'm');
    expect([exitCode, stdout]).toEqual([64, '']);
    expect(stderr).toMatch(/^mirrorctl: [^\n]*\[NOT_A_TERMINAL\];[^\n]*`mirrorctl status[^\n]*$/);
  },
);

test('--screen-reader prints sentences and works in a pipe', async () => {
  const args = ['tui', 'm', '--screen-reader', '--state-dir', path.join(directory, 'state')];
  const reader = execa(MIRRORCTL, args, { reject: false });
  for await (const line of reader) {
    if (line.startsWith('The log, ')) reader.stdin.end('xyzzy\nquit\n');
  }
  const { exitCode, stdout } = await reader;
  expect(exitCode).toBe(0);
  expect(stdout).toMatch(
    /^Watching m\.[^\n]*\nAll data is safe on a\.img and b\.img\.\nm is ok\.\n(Leg \d, .*\n){2}The log, /,
  );
  expect(stdout).toMatch(/\nThere is no command xyzzy; help lists them\.$/);
  expect(stdout).not.toContain('\u001b');
});

test.each(['tui', 'top'])(
  '%s refuses a terminal that cannot position the cursor',
  async (command) => {
    const args = [command, 'm', '--state-dir', path.join(directory, 'state')];
    const screen = new PtyScreen(MIRRORCTL, args, { env: { TERM: 'dumb' } });
    screens.push(screen);
    expect(await screen.exited).toMatchObject({ exitCode: 64 });
    expect(screen.output).toMatch(/^mirrorctl: .*\$TERM.*\[NOT_A_TERMINAL\]/);
  },
);

test('status does not load the dashboard', async () => {
  const coverage = path.join(directory, 'coverage');
  const args = ['status', '--state-dir', path.join(directory, 'state')];
  await execa(MIRRORCTL, args, { env: { NODE_V8_COVERAGE: coverage } });
  // Node's coverage names every module that was loaded.
  const loaded = readdirSync(coverage)
    .map((file) => readFileSync(path.join(coverage, file), 'utf8'))
    .join();
  expect(loaded).toContain('/dist/cli/chunks/common.js');
  expect(loaded).not.toMatch(/chunks\/(\w+-)?(dashboard|screen|watch|wallboard)/);
});
