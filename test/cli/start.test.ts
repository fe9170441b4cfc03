/** Runs the built program: streams, signals, exit codes. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import pty from '@lydell/node-pty';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { startFromCompiledCode } from '../compiled-code.ts';
import { IS_SAMPLE } from '../sample.ts';
import { RUNNING } from '../schema/status/mirror-status-example.ts';
import { HOME } from '../state-dir/example-definition.ts';
import { Bench } from './run-command.ts';

startFromCompiledCode();

const MIB = 1024 * 1024;
const PROGRAM = path.resolve(import.meta.dirname, '../../bin/mirrorctl');

function start(bench: Bench, ...words: string[]) {
  return execa(PROGRAM, words, { reject: false, cwd: bench.directory, env: environment(bench) });
}

const environment = (bench: Bench) => ({ MIRRORCTL_STATE_DIR: bench.paths.stateDir });

test('results are on stdout, errors on stderr', async () => {
  const { version } = JSON.parse(readFileSync(path.resolve(PROGRAM, '../../package.json'), 'utf8'));
  const bench = new Bench();
  expect(await start(bench, '--version')).toMatchObject({
    ...{ exitCode: 0, stdout: `mirrorctl ${version}`, stderr: '' },
  });
  expect(await start(bench, 'show', 'm0')).toMatchObject({
    exitCode: 66,
    stdout: '',
    stderr: expect.stringMatching(/^mirrorctl: no mirror m0 in .* \[MIRROR_UNKNOWN\]; .*$/),
  });
  const { exitCode, stdout } = await start(bench, 'show', 'm0', '--json');
  expect(exitCode).toBe(66);
  expect(JSON.parse(stdout).error.code).toBe('MIRROR_UNKNOWN');
});

test('a mirror can be created, shown and removed', async () => {
  const bench = new Bench();
  bench.legs(MIB);
  const words = ['create', 'm0', 'a.img', 'b.img'];
  expect((await start(bench, ...words)).exitCode).toBe(0);
  expect((await start(bench, 'list', '--names')).stdout).toBe('m0');
  expect((await start(bench, 'status', '--check')).exitCode).toBe(1);
  expect((await start(bench, 'remove', 'm0')).exitCode).toBe(0);
  expect((await start(bench, 'list', '--names')).stdout).toBe('');
});

/** Runs the program with a closed stdout. */
async function unread(bench: Bench, words: string): Promise<{ code: string; stderr: string }> {
  const line = `"${PROGRAM}" ${words} | true; printf %s "\${PIPESTATUS[0]}" >&3`;
  const run = await execa('bash', ['-c', line], {
    ...{ cwd: bench.directory, env: environment(bench), reject: false },
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
  });
  return { code: String(run.stdio[3]), stderr: String(run.stderr) };
}

test('a command completes although stdout is closed', async () => {
  const bench = new Bench();
  expect(await unread(bench, '--help')).toEqual({ code: '0', stderr: '' });
  bench.legs(MIB);
  const created = await unread(bench, 'create m0 a.img b.img');
  expect(created).toEqual({ code: '0', stderr: expect.stringMatching(/^.* on the same disk.*$/) });
  expect(existsSync(bench.at('state/m0.json'))).toBe(true);
  expect(await unread(bench, 'status --check')).toEqual({ code: '1', stderr: '' });
});

test('status --watch ends when stdout is closed', async () => {
  expect(await unread(new Bench(), 'status --watch 0.1')).toEqual({ code: '0', stderr: '' });
});

test('in a directory that was removed, commands work, and relative paths are refused', async () => {
  const bench = new Bench();
  bench.define(HOME);
  const run = (words: string) =>
    execa('bash', ['-c', `mkdir gone; cd gone; rmdir ../gone; exec "${PROGRAM}" ${words}`], {
      ...{ cwd: bench.directory, env: environment(bench), reject: false },
    });
  expect(await run('list --names')).toMatchObject({ exitCode: 0, stdout: 'home' });
  expect(await run('create m0 a.img b.img --size 1M')).toMatchObject({
    ...{ exitCode: 73, stderr: expect.stringContaining('its directory does not exist') },
  });
});

/** Runs the program with stdout to a file, after the shell command `before`. */
async function redirected(bench: Bench, words: string, file: string, before = ':') {
  const { exitCode, stderr } = await execa(
    'bash',
    ['-c', `${before}; exec "${PROGRAM}" ${words} > ${file}`],
    // A limit on the size of files holds for Node's cache of compiled files, too.
    {
      ...{ cwd: bench.directory, reject: false },
      env: { ...environment(bench), NODE_DISABLE_COMPILE_CACHE: '1' },
    },
  );
  return { exitCode, stderr };
}

const SHORT_OUTPUTS = IS_SAMPLE ? ['--version'] : ['--version', '--help', 'list'];

test.each<[string, number]>([
  ...SHORT_OUTPUTS.map((words): [string, number] => [words, 0]),
  ['status --watch 0.1', 0],
  ['show m1 --json', 66],
  ['create m0 a.img b.img --size 1M', 0],
])('%s fails if the disk of its output is full', async (words, code) => {
  const bench = new Bench();
  if (code !== 0) expect((await start(bench, ...words.split(' '))).exitCode).toBe(code);
  expect(await redirected(bench, words, '/dev/full')).toEqual({
    exitCode: 74,
    stderr: expect.stringMatching(
      /^mirrorctl: cannot write the output: no space left on device \(ENOSPC\) \[OUTPUT_FAILED\]; .*$/,
    ),
  });
});

test('a command fails if only a part of its output can be written', async () => {
  const bench = new Bench();
  const { exitCode, stderr } = await redirected(bench, 'help --all', 'help.txt', 'ulimit -f 1');
  expect({ exitCode, stderr }).toEqual({
    exitCode: 74,
    stderr: expect.stringContaining('cannot write the output: file too large (EFBIG)'),
  });
  expect(statSync(bench.at('help.txt')).size).toBe(1024);
});

test.each(['SIGINT', 'SIGTERM', 'SIGHUP'] as const)(
  '%s ends a command that waits, with 130',
  async (signal) => {
    const bench = new Bench();
    bench.define(HOME);
    const asked = Promise.withResolvers<void>();
    let requests = 0;
    await bench.engine('home', async () => {
      requests += 1;
      // By then the command has printed what it waits for.
      if (requests === 2) asked.resolve();
      return { status: { ...RUNNING, health: 'degraded' } };
    });
    const waiting = start(bench, 'wait', 'home', '--until', 'healthy');
    await asked.promise;
    waiting.kill(signal);
    expect(await waiting).toMatchObject({
      ...{ exitCode: 130, stdout: '' },
      stderr: expect.stringContaining(`\nmirrorctl: interrupted by ${signal} [INTERRUPTED]`),
    });
  },
);

test('a signal ends a command that sleeps', async () => {
  const watching = start(new Bench(), 'status', '--watch', '3600');
  await once(watching.stdout, 'data');
  watching.kill('SIGINT');
  expect((await watching).exitCode).toBe(130);
});

/** Runs the program on a terminal, types `keys` once it asks, and returns its exit code. */
async function onTerminal(bench: Bench, words: string[], keys: string): Promise<number> {
  const terminal = pty.spawn(PROGRAM, words, {
    cwd: bench.directory,
    env: { ...process.env, ...environment(bench) },
  });
  const ended = Promise.withResolvers<number>();
  let hasExited = false;
  onTestFinished(() => {
    if (!hasExited) terminal.kill('SIGKILL');
  });
  let shown = '';
  terminal.onData((text) => {
    shown += text;
    if (!shown.includes('[y/N] ')) return;
    shown = '';
    terminal.write(keys);
  });
  terminal.onExit(({ exitCode }) => {
    hasExited = true;
    ended.resolve(exitCode);
  });
  return await ended.promise;
}

test.each([
  ['n\r', 64],
  ['\r', 64],
  ['yellow\r', 64],
  ['\u0004', 64],
  ['y\r', 0],
  ['YES\r', 0],
])('on a terminal remove asks for confirmation: %j', async (keys, code) => {
  const bench = new Bench();
  bench.legs(MIB);
  await bench.run('create', 'm0', 'a.img', 'b.img');
  // With a damaged state file the legs may differ.
  bench.file('state/m0.state.json', 1);
  expect(await onTerminal(bench, ['remove', 'm0'], keys)).toBe(code);
  expect(existsSync(bench.at('state/m0.json'))).toBe(code !== 0);
});

test.each([
  ['waits for something that cannot happen', 'new Promise(() => {})', 13],
  ['throws', 'Promise.reject(new Error("unforeseen"))', 1],
])('the process does not report success if main %s', (_, result, exitCode) => {
  const script = `require('./chunks/main.js').main = () => ${result}; require('./start.js');`;
  const cwd = path.resolve(import.meta.dirname, '../../dist/cli');
  expect(spawnSync(process.execPath, ['--eval', script], { cwd }).status).toBe(exitCode);
});
