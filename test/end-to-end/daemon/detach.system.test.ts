/** `activate --detach`: the command, the daemon it starts, and the file with the daemon's messages. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs, { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { fillFileSystem, noMounts, smallFileSystem } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { splitRecord, storedState } from '../../stored-record.ts';
import { PtyScreen } from '../../tui/terminal/pty-screen.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { MIB, MIRRORCTL, makeFile, ScratchMirror } from '../support/scratch-mirror.ts';

let mirror: ScratchMirror;
beforeEach(async () => {
  mirror = await newMirror();
});

async function newMirror(stateDir?: string): Promise<ScratchMirror> {
  const directory = scratchDirectory();
  const legs = ['a', 'b'].map((leg) => makeFile(path.join(directory, leg), MIB, 'zero'));
  const created = new ScratchMirror(directory, legs, stateDir);
  await created.do('create', 'm', ...legs, '--nosync', '--no-checksums');
  return created;
}

const messages = () => path.join(mirror.stateDir, 'm.messages');

/** The pid in the lock file; null if there is none. */
function lockHolder(): number | null {
  const file = path.join(mirror.stateDir, 'm.lock');
  return existsSync(file) ? Number.parseInt(readFileSync(file, 'utf8'), 10) || null : null;
}

/** Starts `activate --detach`; resolves when the daemon has started, but does not serve yet. */
async function beginActivation() {
  // The daemon writes the log before it serves.
  const words = ['activate', 'm', '--detach', '--inject', 'log:write:delay=1000'];
  const env = { ...process.env, MIRRORCTL_STATE_DIR: mirror.stateDir };
  const command = spawn(MIRRORCTL, words, { env, stdio: 'ignore' });
  onTestFinished(async () => void (await mirror.run('deactivate', 'm')));
  await expect.poll(() => [null, command.pid].includes(lockHolder()), WAIT_LIMIT).toBe(false);
  return command;
}

test('the daemon serves and can be stopped although its parent was killed', async () => {
  const command = await beginActivation();
  command.kill('SIGKILL');
  await expect.poll(async () => (await mirror.status()).exports, WAIT_LIMIT).toHaveLength(1);
  process.kill(lockHolder() ?? Number.NaN, 'SIGTERM');
  await expect.poll(lockHolder, WAIT_LIMIT).toBeNull();
  expect(readFileSync(messages(), 'utf8')).not.toContain('bug');
  await mirror.activate();
});

test('SIGTERM to the command also ends the daemon that it has started', async () => {
  const command = await beginActivation();
  const ended = once(command, 'exit');
  command.kill('SIGTERM');
  expect(await ended).toEqual([130, null]);
  expect((await mirror.status()).active).toBe(false);
});

test('an activation that is refused does not change the messages of the daemon', async () => {
  await mirror.activate();
  const before = readFileSync(messages(), 'utf8');
  expect(before).toContain('nothing to copy');
  expect(await mirror.run('activate', 'm', '--detach')).toMatchObject({
    exitCode: 75,
    stderr: expect.stringContaining('[MIRROR_ACTIVE]'),
  });
  expect(readFileSync(messages(), 'utf8')).toBe(before);
});

test('of several activations at the same time one succeeds, and the others are refused', async () => {
  onTestFinished(async () => void (await mirror.run('deactivate', 'm')));
  const runs = await Promise.all([1, 2, 3].map(() => mirror.run('activate', 'm', '--detach')));
  expect(runs.map(({ exitCode }) => exitCode).sort()).toEqual([0, 75, 75]);
  expect(readFileSync(messages(), 'utf8')).not.toContain('MIRROR_ACTIVE');
});

test('warnings of the daemon are shown by the command', async () => {
  rmSync(mirror.legs[1] ?? '');
  onTestFinished(async () => void (await mirror.run('deactivate', 'm')));
  const { exitCode, stderr } = await mirror.run('activate', 'm', '--detach');
  expect(exitCode).toBe(0);
  expect(stderr).toContain('m: degraded: ');
});

test('an error of the daemon is reported by the command', async () => {
  writeFileSync(path.join(mirror.directory, 'file'), '');
  const words = ['activate', 'm', '--detach', '--listen', 'unix:file'];
  expect(await mirror.run(...words)).toMatchObject({
    exitCode: 74,
    stderr: expect.stringMatching(
      /^mirrorctl: .*file exists and is not a socket \[LISTEN_FAILED\]/,
    ),
  });
  const { exitCode, stdout } = await mirror.run(...words, '--json');
  expect(exitCode).toBe(74);
  expect(JSON.parse(stdout).error.code).toBe('LISTEN_FAILED');
  // The activation has not begun, so `create --nosync` is still valid.
  expect(storedState(fs, mirror.stateDir)).toBeNull();
});

test('an unknown mirror is refused and leaves no files', async () => {
  expect((await mirror.run('activate', 'x', '--detach')).exitCode).toBe(66);
  expect(existsSync(path.join(mirror.stateDir, 'x.messages'))).toBe(false);
});

test('if the messages cannot be written, the error names their file', async () => {
  mkdirSync(messages());
  expect(await mirror.run('activate', 'm', '--detach')).toMatchObject({
    exitCode: 74,
    stderr: expect.stringContaining(`cannot write ${messages()}: illegal operation on a directory`),
  });
  expect(lockHolder()).toBeNull();
});

test('a full disk is the reason that the command reports', async ({ skip }) => {
  if (noMounts !== null) skip(noMounts);
  const fileSystem = smallFileSystem(256 * 1024);
  mirror = await newMirror(path.join(fileSystem, 'state'));
  // A mirror of 0.9.0 needs space for its record.
  splitRecord(fs, mirror.stateDir);
  const filler = await fillFileSystem(fileSystem);
  for (const flags of [['--detach'], []]) {
    const { exitCode, stderr } = await mirror.run('activate', 'm', ...flags);
    expect(exitCode).toBe(74);
    expect(stderr).toMatch(/cannot write .*m\.state\.json: no space left on device/);
  }
  rmSync(filler);
  await mirror.activate();
});

test('on a terminal the command asks before a leg is overwritten, and the daemon copies', async () => {
  const [first = '', second = ''] = mirror.legs;
  makeFile(second, MIB, 'random');
  const words = ['activate', 'm', '--detach', '--source', '0'];
  const env = { MIRRORCTL_STATE_DIR: mirror.stateDir };
  const loss = `leg ${second} holds data of unknown kind, which will be overwritten`;
  expect(await mirror.run(...words)).toMatchObject({
    exitCode: 64,
    stderr: expect.stringContaining(`${loss} [CONFIRMATION_NEEDED]; to confirm, add --yes`),
  });
  for (const answer of ['n', 'y']) {
    const screen = new PtyScreen(MIRRORCTL, words, { columns: 200, env });
    onTestFinished(() => screen.kill());
    await screen.until((text) => text.includes(`${loss}. Continue? [y/N]`));
    screen.send(`${answer}\r`);
    expect((await screen.exited).exitCode).toBe(answer === 'y' ? 0 : 64);
    expect((await mirror.status()).active).toBe(answer === 'y');
  }
  await mirror.inSync();
  await mirror.do('deactivate', 'm');
  expect(readFileSync(second).equals(readFileSync(first))).toBe(true);
});
