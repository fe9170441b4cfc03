/**
 * No dead ends: problems that need a real system, such as a stopped process or a full file system, are
 * provoked. Then the test does what mirrorctl says, and must reach a healthy mirror with all its data.
 * test/model/scenes/advice/ has the other problems.
 */

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import type { MirrorStatus } from '../../../src/schema/status/mirror-status.ts';
import { withChosenChecksums } from '../../chosen-checksums.ts';
import { noEtcd, sharedEtcd } from '../../cluster/etcd-cluster.ts';
import {
  fillFileSystem,
  missing,
  mountInside,
  noLoopDevices,
  noMounts,
  smallFileSystem,
  testUnless,
} from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { expectStepsOfText } from '../../status/expect-steps.ts';
import { stopProcess } from '../../stop-process.ts';
import { Administrator, SELDOM } from '../support/administrator.ts';
import { InProcessLeg } from '../support/in-process-leg.ts';
import { InProcessMirror, needDaemonProcess } from '../support/in-process-mirror.ts';
import { KIB, MIB, MIRRORCTL, makeFile, ScratchMirror } from '../support/scratch-mirror.ts';
import type { ServedLeg } from '../support/served-leg.ts';

const SIZE = 2 * MIB;
const BLOCK = 4 * KIB;

const etcd = await sharedEtcd();

let mirror: InProcessMirror;
let admin: Administrator;
let a: string;
let b: string;
/** What the mirror must contain in the end. */
let data: Buffer;

beforeEach(() => {
  const directory = scratchDirectory();
  data = randomBytes(SIZE);
  // b.img is on a file system of its own, as it were.
  [a, b] = [path.join(directory, 'a.img'), path.join(directory, 'disk/b.img')];
  fs.mkdirSync(path.dirname(b));
  for (const leg of [a, b]) fs.writeFileSync(leg, data);
  use(new InProcessMirror(directory, [a, b]));
});

function use(next: InProcessMirror): void {
  [mirror, admin] = [next, new Administrator(next)];
  onTestFinished(async () => void (await next.run('deactivate', 'm', '--yes')));
}

const run = (line: string) => mirror.do(...line.split(' '));
const inState = (file: string) => path.join(mirror.stateDir, file);
const create = (flags = '') => {
  const chosen = withChosenChecksums(flags.split(' ')).join(' ').trim();
  return run(`create m ${mirror.legs.join(' ')} --region-size 512k --nosync --yes ${chosen}`);
};
const activate = (flags = '') => mirror.activate(...flags.split(' ').filter((word) => word !== ''));
const start = (flags = '', ofCreate = '') => create(ofCreate).then(() => activate(flags));
const stop = () => run('deactivate m --yes');
const inactive = (ofCreate = '') => start('', ofCreate).then(stop);
const eventually = <Value>(read: () => Value) => expect.poll(read, SELDOM);
const pidOf = async (machine: ScratchMirror = mirror) => (await machine.status()).pid as number;

async function write(offset = 0, machine: ScratchMirror = mirror): Promise<void> {
  const client = await machine.connect();
  const block = randomBytes(BLOCK);
  block.copy(data, offset);
  await client.write(offset, block).finally(() => client.close());
}

async function read(offset: number, length: number): Promise<Buffer> {
  const client = await mirror.connect();
  return Buffer.from(await client.read(offset, length).finally(() => client.close()));
}

function replace(leg: string): void {
  fs.rmSync(leg);
  makeFile(leg, SIZE, 'random');
}

function signalAtEnd(pid: number, signal: NodeJS.Signals): void {
  onTestFinished(() => {
    try {
      process.kill(pid, signal);
    } catch {
      // It has ended.
    }
  });
}

async function hang(): Promise<void> {
  needDaemonProcess();
  await start();
  const pid = await pidOf();
  stopProcess(pid);
  signalAtEnd(pid, 'SIGCONT');
}

/** The daemon cannot make its socket again, because a file has that name. */
async function loseControlSocket(): Promise<void> {
  needDaemonProcess();
  await start();
  fs.writeFileSync(inState('run/other'), '');
  fs.renameSync(inState('run/other'), inState('run/m.control'));
  admin.work.set(/^to deactivate it|^remove the file/, () => fs.rmSync(inState('run/m.control')));
}

async function deleteState(): Promise<void> {
  needDaemonProcess();
  await start();
  await run('set m check-every=7d');
  const client = await mirror.connect();
  fs.rmSync(mirror.stateDir, { recursive: true });
  await client.write(0, data.fill(1, 0, BLOCK).subarray(0, BLOCK));
  client.close();
  const isBack = (file: string) => fs.existsSync(inState(file));
  await eventually(() => ['m.json', 'run/m.control', 'run/m.nbd'].every(isBack)).toBe(true);
  expect(fs.readFileSync(inState('m.settings'), 'utf8')).toContain('7d');
  expect((await mirror.run('activate', 'm', '--detach')).stderr).toContain('[MIRROR_ACTIVE]');
}

/** Open files stay writable, as the log does. */
function makeStateReadOnly(): void {
  const { stateDir } = mirror;
  let isMounted = true;
  const undo = (): void => {
    if (isMounted) execFileSync('umount', ['--lazy', stateDir]);
    isMounted = false;
  };
  execFileSync('mount', ['--bind', '--read-only', stateDir, stateDir]);
  onTestFinished(undo);
  admin.work.set(/^(free space in .*, or )?make .*writable|^repair the file system/, undo);
}

async function serveLegs(...flags: string[]): Promise<ServedLeg[]> {
  const serve = (leg: string) => new InProcessLeg(leg, [MIRRORCTL, 'leg', 'serve', leg, ...flags]);
  const servers = await Promise.all([a, b].map((leg) => serve(leg).start()));
  const uris = servers.map(({ uri }) => uri);
  use(new InProcessMirror(mirror.directory, uris));
  return servers;
}

async function inEtcd(): Promise<ServedLeg[]> {
  await etcd?.clear();
  const servers = await serveLegs('--log', `${etcd?.uri}`);
  await create(`--log ${etcd?.uri}`);
  return servers;
}

async function otherMachine(...flags: string[]): Promise<ScratchMirror> {
  const other = new ScratchMirror(scratchDirectory(), []);
  await other.do('import', 'm', `${etcd?.uri}`);
  await other.do('activate', 'm', '--detach', ...flags);
  const pid = await pidOf(other);
  signalAtEnd(pid, 'SIGKILL');
  return other;
}

function waitFor(id: string): Promise<MirrorStatus> {
  return vi.waitFor(async () => {
    const status = await mirror.status();
    expect(status.problems, JSON.stringify(status.attention)).toContain(id);
    const { text, step } = status.verdict;
    expect(text).toMatch(/^(?!A leg ).{1,78}$/);
    expect(step).toMatch(/^.{1,70}$/);
    return status;
  }, SELDOM);
}

async function expectHealthAndData(first?: MirrorStatus): Promise<void> {
  await admin.heal(first);
  const { active, legs } = await mirror.status();
  if (!active) await activate();
  await admin.heal();
  expect((await read(0, SIZE)).equals(data)).toBe(true);
  for (const { path: leg } of legs.filter((one) => one.path.startsWith('/'))) {
    expect(fs.readFileSync(leg).equals(data), leg).toBe(true);
  }
}

function problem(id: string, name: string, provoke: () => unknown, unless: string | null = null) {
  testUnless(unless)(`${id}: ${name}`, async () => {
    await provoke();
    await expectHealthAndData(await waitFor(id));
  });
}

problem('daemon-silent', 'a daemon that is stopped', hang);
problem('daemon-silent', 'a daemon without a control socket', loseControlSocket);
problem('daemon-silent', 'a daemon that must be killed', async () => {
  await loseControlSocket();
  await write();
  admin.prefers = /hangs/;
  admin.work.set(/hangs/, () => fs.rmSync(inState('run/m.control')));
});
problem(
  'remote-daemon-silent',
  'a daemon that hangs, and keeps its session',
  async () => {
    await inEtcd();
    const other = await otherMachine();
    // Its main thread blocks when it opens the pipe.
    execFileSync('mkfifo', [path.join(other.stateDir, 'm.check')]);
  },
  noEtcd,
);
problem(
  'requests-wait',
  'etcd does not answer',
  async () => {
    await inEtcd();
    await activate();
    const resume = () => etcd?.signal(0, 'SIGCONT');
    etcd?.signal(0, 'SIGSTOP');
    onTestFinished(resume);
    admin.work.set(/etcd/, resume);
  },
  noEtcd,
);
problem(
  'state-file-unwritable',
  'a read-only state directory',
  async () => {
    await start('--inject 1:write:eiox1');
    makeStateReadOnly();
    // It fails, but the primary has it.
    await write().catch(() => {});
  },
  noMounts,
);
problem(
  'checksums-missing',
  'the state directory is full',
  async () => {
    const directory = smallFileSystem(MIB);
    use(new InProcessMirror(mirror.directory, [a, b], path.join(directory, 'state')));
    await start('', '--checksums');
    await mirror.do('deactivate', 'm', '--yes');
    // Checksums that have their space keep it, so only new ones can lack it.
    fs.rmSync(path.join(directory, 'state/m.sums'));
    const filler = await fillFileSystem(directory);
    admin.work.set(/free space/, () => fs.rmSync(filler, { force: true }));
    await mirror.activate();
    await write();
  },
  noMounts,
);

problem('log-lost', 'the state directory is deleted', deleteState);

test('a path with spaces, quotes and `; ` stays one word of one step', async () => {
  const [leg, spare] = ['leg', 'spare'].map((kind) =>
    path.join(mirror.directory, `it's a "${kind}"; mirrorctl leg x`),
  );
  const advised = async (id: string) => {
    const status = await waitFor(id);
    await expectStepsOfText(status);
    return status.advice.map(({ command }) => command);
  };
  fs.renameSync(b, leg);
  await mirror.do('create', 'm', a, leg, '--nosync', '--yes');
  await activate();
  await mirror.do('leg', 'add', 'm', spare, '--spare');
  replace(spare);
  const remove = ['leg', 'remove', 'm', spare];
  expect(await advised('spare-unusable')).toEqual([['leg', 'add', 'm', spare, '--spare'], remove]);
  await mirror.do(...remove).then(stop);
  fs.rmSync(leg);
  expect(await advised('leg-unusable')).toEqual([
    ['leg', 'replace', 'm', '1', ''],
    null,
    ['leg', 'clear', 'm', ''],
  ]);
  await activate('--read-only');
  expect(await advised('leg-failed')).toEqual([['deactivate', 'm']]);
});

test('sockets that are deleted return with their mode, and clients stay connected', async () => {
  needDaemonProcess();
  await start('--socket-mode 666');
  const client = await mirror.connect();
  const modes = () =>
    ['run', 'run/m.nbd', 'run/m.control'].map((file) => fs.statSync(inState(file)).mode);
  const before = modes();
  fs.rmSync(inState('run'), { recursive: true });
  await vi.waitFor(() => expect(modes()).toEqual(before), SELDOM);
  await client.read(0, BLOCK);
  client.close();
  await expectHealthAndData();
});

testUnless(noLoopDevices ?? missing('mkfs.ext4'))(
  'the daemon ends also if the file system of its state directory has failed',
  async () => {
    needDaemonProcess();
    const directory = mountInside(
      makeFile(path.join(mirror.directory, 'fs'), 8 * MIB, 'zero'),
      'ext4',
    );
    use(new InProcessMirror(mirror.directory, [a, b], path.join(directory, 'state')));
    await start();
    const pid = await pidOf();
    execFileSync('mount', ['-o', 'remount,abort', directory]);
    expect((await mirror.run('deactivate', 'm')).stdout).toContain('its log is not clean');
    await eventually(() => fs.existsSync(`/proc/${pid}`)).toBe(false);
  },
);

test('deactivate gives up a daemon whose main thread hangs, and says how to end it', async () => {
  needDaemonProcess();
  await start();
  const pid = await pidOf();
  // The daemon blocks when it opens the pipe.
  execFileSync('mkfifo', [inState('m.check')]);
  const { stderr } = await mirror.run('deactivate', 'm');
  const [, command = 'false'] = /; if it hangs: (.*)$/.exec(stderr) ?? [];
  fs.rmSync(inState('m.check'));
  execFileSync('sh', ['-c', command]);
  await eventually(() => fs.existsSync(`/proc/${pid}`)).toBe(false);
  await expectHealthAndData();
});

test('an interrupted check says how to resume it', async () => {
  await start();
  const env = { MIRRORCTL_STATE_DIR: mirror.stateDir };
  const check = execa(MIRRORCTL, ['check', 'm', '--throttle', '4KiB/s', '--progress', 'json'], {
    env,
    reject: false,
  });
  await once(check.stderr, 'data');
  check.kill('SIGINT');
  expect((await check).stderr).toMatch(/is paused \[INTERRUPTED\]; .*mirrorctl check m --resume$/);
});

const ACTIVATE = 'activate m --detach';

/** The hints of `command` lead to its success. */
function hints(
  name: string,
  command: string,
  prepare: () => unknown,
  unless: string | null = null,
) {
  testUnless(unless)(`${command}: ${name}`, async () => {
    await prepare();
    if (command === ACTIVATE) await expectStepsOfText(await mirror.status());
    await admin.succeed(command);
    if (/^(de)?activate/.test(command)) await expectHealthAndData();
  });
}

hints('a daemon that is stopped', ACTIVATE, hang);
hints('a read-only state directory', ACTIVATE, () => inactive().then(makeStateReadOnly), noMounts);
hints(
  'a read-only state directory',
  'deactivate m',
  () => start().then(makeStateReadOnly),
  noMounts,
);
