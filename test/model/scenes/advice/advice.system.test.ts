/**
 * No dead ends: each problem of src/schema/status/diagnosis.ts is provoked, and each command is made to fail.
 * Then the test does what mirrorctl says, and must reach a healthy mirror with all its data. The problems that need
 * a real system are in test/end-to-end/advice/.
 */

import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { PROBLEM_IDS } from '../../../../src/schema/status/diagnosis.ts';
import type { MirrorStatus } from '../../../../src/schema/status/mirror-status.ts';
import { expectStepsOfText } from '../../../status/expect-steps.ts';
import { splitRecord } from '../../../stored-record.ts';
import { ModelAdministrator } from '../support/model-administrator.ts';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import { commit } from '../support/shared-log.ts';
import {
  bootNewMachine,
  ETCD,
  eventually,
  fileAt,
  fs,
  KIB,
  overwrite,
  poll,
  scratchDirectory,
  signal,
} from '../support/stage.ts';
import { gradeInEtcd, gradeInStateFile } from '../support/stored-grades.ts';

const SIZE = 64 * KIB;
const BLOCK = 4 * KIB;
/** Rows whose advice another test follows. */
const TESTED_ELSEWHERE = [
  'daemon-silent',
  'remote-daemon-silent',
  'requests-wait',
  'state-file-unwritable',
  'clock-wrong',
  'check-overdue',
  'legs-full',
  'mount-frozen',
  'disk-dead',
  'swap-on-mirror',
  'etcd-member-dead',
  'etcd-almost-full',
  'no-standby',
  'certificate-expires',
];

let mirror: ModelMirror;
let admin: ModelAdministrator;
let a: string;
let b: string;
/** What the mirror must contain in the end. */
let data: Buffer;

beforeEach(bootNewMachine);

beforeEach(() => {
  const directory = scratchDirectory();
  data = randomBytes(SIZE);
  // b.img is on a file system of its own, as it were.
  [a, b] = [path.join(directory, 'a.img'), path.join(directory, 'disk/b.img')];
  fs.mkdirSync(path.dirname(b));
  for (const leg of [a, b]) fs.writeFileSync(leg, data);
  use(new ModelMirror(directory, [a, b]));
});

function use(next: ModelMirror): void {
  [mirror, admin] = [next, new ModelAdministrator(next)];
}

const run = (line: string) => mirror.do(...line.split(' '));
const inState = (file: string) => path.join(mirror.stateDir, file);
const create = (flags = '') =>
  run(`create m ${mirror.legs.join(' ')} --region-size 16k --nosync --yes ${flags}`.trim());
const activate = (flags = '') => mirror.activate(...flags.split(' ').filter((word) => word !== ''));
const start = (flags = '', ofCreate = '') => create(ofCreate).then(() => activate(flags));
const stop = () => run('deactivate m --yes');
const inactive = (ofCreate = '') => start('', ofCreate).then(stop);
const withSums = () => start('', '--checksums').then(() => run('check m'));
const damage = (leg: string) => overwrite(leg, BLOCK, randomBytes(BLOCK));
const spoil = (file: string) => fs.writeFileSync(inState(file), '{');
const pidOf = async (machine: ModelMirror = mirror) => (await machine.status()).pid as number;

async function write(offset = 0, machine: ModelMirror = mirror): Promise<void> {
  const client = await machine.connect();
  const block = randomBytes(BLOCK);
  block.copy(data, offset);
  await client.write(offset, block).finally(() => client.close());
}

async function read(offset: number, length: number): Promise<Buffer> {
  const client = await mirror.connect();
  return Buffer.from(await client.read(offset, length).finally(() => client.close()));
}

/** For a write that waits. */
const writeInBackground = (): Promise<void> => write().catch(() => {});

/** For a problem that recovery would end before `status` has shown it. */
async function withoutRecovery(provoke: () => unknown) {
  await run('recovery pause m');
  await provoke();
  return () => run('recovery resume m');
}

/** The administrator can restore them. */
function takeAway(...files: string[]): void {
  for (const file of files) fs.renameSync(file, `${file}.away`);
  admin.work.set(/^(restore|put it back)/, () => {
    for (const file of files.splice(0)) fs.renameSync(`${file}.away`, file);
  });
}

function replace(leg: string): void {
  fs.rmSync(leg);
  makeFile(leg, SIZE, 'random');
}

async function failLeg(): Promise<void> {
  await start();
  await run('leg fail m 1');
  await write();
}

async function mismatch(ofCreate = ''): Promise<void> {
  await start('', `--no-checksums ${ofCreate}`);
  await mirror.inSync();
  damage(b);
  await mirror.run('check', 'm');
}

/** No leg has the right data of one block. */
async function loseBlock(): Promise<void> {
  await withSums();
  for (const leg of [a, b]) damage(leg);
  await run('leg add m c.img');
  admin.work.set(/^write these bytes/, () => write(BLOCK));
  await poll(async () => (await mirror.status()).unreadableRanges).toHaveLength(1);
}

async function serveLegs(...flags: string[]): Promise<ModelLeg[]> {
  const serve = (leg: string) => new ModelLeg(leg, flags);
  const servers = await Promise.all([a, b].map((leg) => serve(leg).start()));
  const uris = servers.map(({ uri }) => uri);
  use(new ModelMirror(mirror.directory, uris));
  return servers;
}

async function inEtcd(): Promise<ModelLeg[]> {
  const servers = await serveLegs('--log', ETCD);
  await create(`--log ${ETCD}`);
  return servers;
}

async function otherMachine(...flags: string[]): Promise<ModelMirror> {
  const other = new ModelMirror(scratchDirectory(), []);
  await other.do('import', 'm', ETCD);
  await other.do('activate', 'm', '--detach', ...flags);
  return other;
}

function waitFor(id: string): Promise<MirrorStatus> {
  return eventually(async () => {
    const status = await mirror.status();
    expect(status.problems, JSON.stringify(status.attention)).toContain(id);
    const { text, step } = status.verdict;
    expect(text).toMatch(/^(?!A leg ).{1,78}$/);
    expect(step).toMatch(/^.{1,70}$/);
    return status;
  });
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

const provoked = new Set<string>();

/** `provoke` may return what ends a problem that needs no action, once `status` has shown it. */
function problem(id: string, name: string, provoke: () => unknown) {
  provoked.add(id);
  test(`${id}: ${name}`, async () => {
    const end = await provoke();
    const status = await waitFor(id);
    if (typeof end === 'function') await end();
    await expectHealthAndData(status);
  });
}

problem('reloading', 'a server is slow to admit the next session', async () => {
  const [, second] = await inEtcd();
  await activate();
  second?.signal('SIGSTOP');
  const changed = run('set m read-policy=round-robin');
  return () => Promise.all([second?.signal('SIGCONT'), changed]);
});
problem(
  'writes-unconfirmed',
  'another machine has died, and the servers are slow to cut it off',
  async () => {
    const servers = await inEtcd();
    await activate('--shared');
    const other = await otherMachine('--shared');
    const { node } = (await other.status()).nodes.find(({ local }) => local);
    const pid = await pidOf(other);
    await write(0, other);
    signal(pid, 'SIGKILL');
    for (const server of servers) server.signal('SIGSTOP');
    // The session ends now, because the silence of the servers would count during its lease.
    commit({ deletes: [{ key: `sess/${node}` }] });
    return () => servers.map((server) => server.signal('SIGCONT'));
  },
);
problem('no-usable-copy', 'all legs are missing', () => inactive().then(() => takeAway(a, b)));
problem('no-usable-copy', 'the only leg that is in sync is missing', async () => {
  await failLeg().then(stop);
  takeAway(a);
});
problem('no-usable-copy', 'all legs are renamed while in use', async () => {
  await start();
  takeAway(a, b);
});
problem('state-file-unreadable', 'a damaged file', () =>
  inactive().then(() => spoil('m.state.json')),
);
problem('requests-late', 'a leg is slow', async () => {
  await start('--inject 1:write:delay=20000x1');
  const written = writeInBackground();
  admin.work.set(/^if that lasts or repeats/, () => written);
});
problem('device-stalled', 'all legs are slow', async () => {
  await start('--io-timeout 1 --inject 0:write:delay=9000x1 --inject 1:write:delay=9000x1');
  const written = writeInBackground();
  admin.work.set(/^check its disk/, () => written);
});
problem('log-failed', 'a write of the log fails', async () => {
  await start('--inject log:write:delay=0x2 --inject log:write:eiox1');
  admin.work.set(/^make the log writable/, () => {});
  await write();
});
problem('writes-blocked', 'a leg fails with --hold-on-failure', async () => {
  await start('--inject 1:write:eiox1', '--hold-on-failure');
  return withoutRecovery(() => void writeInBackground());
});
problem('bytes-unreadable', 'a block is damaged on all legs', loseBlock);
problem('bytes-lost', 'a block was given up', () =>
  loseBlock().then(() => run('recovery skip m --yes')),
);
const UNVERIFIED = { unverified: [{ offset: BLOCK, length: BLOCK }] };
problem('bytes-unverified', 'in an inactive mirror', () =>
  inactive().then(() => gradeInStateFile(mirror, UNVERIFIED)),
);
problem('bytes-unverified', 'with a log in etcd', async () => {
  await inEtcd();
  gradeInEtcd(UNVERIFIED);
  await activate();
});
problem('bytes-unverified', 'the mirror is read-only', async () => {
  await inactive();
  gradeInStateFile(mirror, UNVERIFIED);
  await activate('--read-only');
});
problem('leg-held', 'it has the version from before a crash of an unverified block', async () => {
  await failLeg().then(stop);
  await run('leg clear m 1');
  const held = { disputed: [{ offset: 0, length: BLOCK }] };
  gradeInStateFile(mirror, { unverified: held.disputed }, [{}, held]);
  await activate();
  const { advice } = await waitFor('leg-held');
  expect(advice.at(-1).commands.map(([, verb]) => verb)).toEqual(['acknowledge', 'leg']);
});
problem('legs-deleted', 'both legs', async () => {
  await start();
  for (const leg of [a, b]) fs.rmSync(leg);
});
problem('leg-failed', 'a leg is missing at the activation', async () => {
  await inactive();
  takeAway(b);
  await activate().then(() => write());
});
problem('leg-failed', 'another file appears in the place of a missing leg', async () => {
  await inactive();
  fs.rmSync(b);
  await activate();
  makeFile(b, SIZE, 'random');
  await poll(async () => (await mirror.status()).legs[1]?.cause).toContain('is another file');
});
problem('leg-failed', 'a leg is deleted', () => start().then(() => fs.rmSync(b)));
problem('leg-failed', 'the primary is another file', () => start().then(() => replace(a)));
problem('leg-failed', 'the primary is truncated', () =>
  start().then(() => withoutRecovery(() => fs.truncateSync(a, SIZE / 2))),
);
problem('leg-failed', 'a leg is offline', failLeg);
problem('leg-failed', 'a leg fails a write', () =>
  start('--inject 1:write:eiox1').then(() => withoutRecovery(write)),
);
problem('leg-unusable', 'a leg is lost', () => inactive().then(() => fs.rmSync(b)));
problem('leg-unusable', 'a leg is too small', () =>
  inactive().then(() => fs.truncateSync(b, SIZE / 2)),
);
problem('leg-unusable', 'a leg is offline', () => failLeg().then(stop));
problem('activation-refused', 'the log is lost', () =>
  inactive().then(() => fs.rmSync(mirror.logFile)),
);
problem('leg-disconnected', 'a server is restarted', async () => {
  const [, second] = await serveLegs();
  await start();
  await second?.kill('SIGTERM');
  return () => second?.start();
});
problem('leg-damaged', 'a check of the inactive mirror has found a block', async () => {
  await withSums().then(stop);
  damage(b);
  await mirror.run('check', 'm');
});
problem('checksums-unwritable', 'their file cannot be flushed', async () => {
  await start('', '--checksums');
  const file = fileAt(inState('m.sums'));
  file.die(true);
  admin.work.set(/^make the state directory writable/, () => {
    file.cachedOfDead = null;
  });
  await write();
});
problem('checksums-unreadable', 'their disk has failed a read', async () => {
  await start('', '--checksums');
  // Until a checkpoint has stored the page.
  const writer = await mirror.connect();
  for (let round = 0; round < 200; round += 1) await writer.write(0, data);
  writer.close();
  await run('deactivate m --yes');
  const client = await mirror.serve();
  const { unreadable } = fileAt(inState('m.sums'));
  unreadable.add(8);
  await client.read(0, SIZE);
  client.close();
  admin.work.set(/^if their disk works again/, () => unreadable.clear());
});
problem('checksums-missing', 'a directory is in the place of their file', async () => {
  await create('--checksums');
  fs.mkdirSync(inState('m.sums'));
  admin.work.set(/^remove the directory/, () => fs.rmdirSync(inState('m.sums')));
  await activate();
});
problem('checksums-missing', 'their file is deleted under the daemon', () =>
  start('', '--checksums').then(() => fs.rmSync(inState('m.sums'))),
);
problem('backups-failed', 'a directory is in the place of the changes', async () => {
  await create();
  await run('set m backups=on');
  fs.mkdirSync(inState('m.changes'));
  admin.work.set(/^remove the directory/, () => fs.rmdirSync(inState('m.changes')));
  await activate();
});
async function backUpWithoutDisk(settings: string): Promise<void> {
  await start();
  await run(`set m ${settings}`);
  await run('backup create m backups');
  const place = path.join(mirror.directory, 'backups');
  fs.renameSync(place, `${place}.away`);
  admin.work.set(/^mount the disk/, () => fs.renameSync(`${place}.away`, place));
  await mirror.run('backup', 'create', 'm', place);
}
problem('backup-job-failed', 'the disk is not mounted', () =>
  backUpWithoutDisk('backup-to=backups backup-every=off'),
);
problem('manual-backup-failed', 'the disk is a new one', async () => {
  await backUpWithoutDisk('backups=on');
  admin.prefers = /new disk/;
});
problem('backup-overdue', 'the mirror was inactive for years', async () => {
  await start();
  await run('set m backups=on');
  await run('backup create m backups').then(stop);
  await run('set m backup-to=backups');
  const record = fs.readFileSync(inState('m.backups'), 'utf8');
  fs.writeFileSync(inState('m.backups'), record.replaceAll(/Ms":\d+/g, 'Ms":1'));
});
problem('legs-differ', 'two legs without checksums', mismatch);

async function holdLeg(): Promise<void> {
  await mismatch().then(stop);
  await activate('--inject 1:write:eiox1');
  await write();
}

problem('leg-held', 'a write fails beside a mismatch', holdLeg);
problem('leg-held', 'the mirror is deactivated', () => holdLeg().then(stop));

test.each([
  ['to look at its version', 'online'],
  ['to keep its version', 'online'],
  ['to look at its version', 'offline'],
  ['to keep its version', 'offline'],
])('the advice "%s" serves the held leg that is %s', async (purpose, state) => {
  await holdLeg();
  if (state === 'offline') await run('leg fail m 1 --yes');
  const { advice } = await waitFor('leg-held');
  const version = fs.readFileSync(b);
  const { commands } = advice.find(({ text }) => text.startsWith(purpose));
  for (const [, ...words] of commands) {
    const asks = words[0] === 'activate' && !words.includes('--read-only');
    if (asks) expect((await mirror.run(...words)).stderr).toContain('CONFIRMATION_NEEDED');
    expect((await mirror.run(...words, ...(asks ? ['--yes'] : []))).exitCode).toBe(0);
  }
  expect((await read(0, SIZE)).equals(version)).toBe(true);
});

problem('legs-uncompared', 'the legs were imported', async () => {
  await start().then(stop);
  fs.rmSync(mirror.stateDir, { recursive: true });
  await mirror.do('import', 'm', ...mirror.legs);
});
problem('copy-missing', 'one leg was imported', async () => {
  await start().then(stop);
  fs.rmSync(mirror.stateDir, { recursive: true });
  await mirror.do('import', 'm', a, '--yes');
});
problem('rollback-unfinished', 'the machine has stopped during a rollback', async () => {
  await start().then(() => run('set m backups=on'));
  const { directory, backup } = JSON.parse(await run('backup create m backups --json'));
  const old = Buffer.from(data);
  await write().then(stop);
  data = old;
  const begun = { schema: 'mirrorctl.rollback/1', directory, backup, at: null, isPartial: false };
  fs.writeFileSync(inState('m.rollback'), JSON.stringify(begun));
});
problem('legs-may-differ', 'an inactive mirror with a core log', () =>
  mismatch('--log core').then(stop),
);
problem('out-of-sync', 'recovery is paused', async () => {
  await failLeg();
  await run('recovery pause m');
  await run('leg clear m 1');
});
problem('out-of-sync', 'the mirror is read-only', async () => {
  await failLeg().then(stop);
  await run('leg clear m 1');
  await activate('--read-only');
});
problem('free-space-differs', 'recovery is paused', async () => {
  await start('', '--no-checksums');
  await run('leg fail m 1');
  await write(SIZE / 2);
  await run('recovery pause m');
  await run('leg clear m 1');
  await mirror.free(SIZE / 2, SIZE / 4);
  data.fill(0, SIZE / 2, SIZE / 2 + SIZE / 4);
});
problem('log-lost', 'the log is deleted', () => start().then(() => fs.rmSync(mirror.logFile)));
problem('file-unreadable', 'the settings', () => inactive().then(() => spoil('m.settings')));
problem('file-unreadable', 'the last check of 0.9.0', async () => {
  await inactive();
  splitRecord(fs, mirror.stateDir);
  spoil('m.check');
});
problem('core-log', 'an inactive mirror', () => inactive('--log core'));
problem('copy-planned', 'a leg has returned', async () => {
  await failLeg().then(stop);
  await run('leg clear m 1');
});
problem('file-unreadable-while-active', 'the state file is deleted', () =>
  start().then(() => fs.rmSync(inState('m.state.json'))),
);
problem('file-unreadable-while-active', 'the settings', () =>
  start().then(() => spoil('m.settings')),
);
problem('blocks-healed', 'a check has healed a block', async () => {
  await withSums();
  damage(b);
  await mirror.run('check', 'm');
});
problem('leg-slow', 'the primary', async () => {
  await start('--inject 0:read:delay=150@0+4k');
  const isSlow = () => read(0, BLOCK).then(async () => (await mirror.status()).legs[0]?.slow);
  await poll(isSlow).toBe(true);
});
problem('spare-unusable', 'a spare was written', async () => {
  await start();
  await run('leg add m c.img --spare');
  replace(path.join(mirror.directory, 'c.img'));
});

test('each row of the table of problems is provoked', () => {
  const tested = [...provoked, ...TESTED_ELSEWHERE];
  expect(PROBLEM_IDS.filter((id) => !tested.includes(id))).toEqual([]);
});

test('a leg that is mounted late returns by itself, and gets only what it has missed', async () => {
  await inactive();
  const disk = path.dirname(b);
  fs.renameSync(disk, `${disk}.away`);
  await activate().then(() => write());
  fs.renameSync(`${disk}.away`, disk);
  await poll(async () => (await mirror.status()).health).toBe('ok');
  expect(fs.readFileSync(b).equals(data)).toBe(true);
});

const OTHER = 'create other c.img d.img --size 64k --region-size 4k';
const ACTIVATE = 'activate m --detach';

/** The hints of `command` lead to its success. */
function hints(name: string, command: string, prepare: () => unknown) {
  test(`${command}: ${name}`, async () => {
    await prepare();
    if (command === ACTIVATE) await expectStepsOfText(await mirror.status());
    await admin.succeed(command);
    if (/^(de)?activate/.test(command)) await expectHealthAndData();
  });
}

hints('no state file', ACTIVATE, () => inactive().then(() => fs.rmSync(inState('m.state.json'))));
hints('damaged settings', ACTIVATE, () => create().then(() => spoil('m.settings')));
hints('a file that is no log', ACTIVATE, () =>
  inactive().then(() => fs.writeFileSync(mirror.logFile, 'x'.repeat(BLOCK))),
);
hints('the log of another mirror', ACTIVATE, async () => {
  await inactive();
  for (const line of [OTHER, 'activate other --detach', 'deactivate other']) await run(line);
  fs.renameSync(inState('other.log'), mirror.logFile);
});
hints('all legs missing', ACTIVATE, () => inactive().then(() => takeAway(a, b)));
hints('the only leg that is in sync missing', ACTIVATE, async () => {
  await failLeg().then(stop);
  takeAway(a);
});
hints('a leg that was written', ACTIVATE, async () => {
  await inactive();
  damage(a);
  const { stderr } = await mirror.run(...ACTIVATE.split(' '));
  expect(stderr).toContain(`leg ${b} is as the mirror has left it`);
  admin.goodLeg = b;
});
hints('connected clients', 'deactivate m', () => start().then(() => mirror.connect()));
hints('a deleted leg', 'leg clear m 1', () => start().then(() => fs.rmSync(b)));
hints('a short leg', 'leg clear m 1', async () => {
  await inactive();
  fs.truncateSync(b, SIZE / 2);
  await activate();
});
hints('another file as the primary', 'leg replace m 0 a.img', () => start().then(() => replace(a)));
hints('the last leg', 'leg fail m 0', failLeg);
hints('the last leg, inactive', 'leg fail m 0', () => inactive().then(() => run('leg fail m 1')));
hints('a leg out of sync', 'leg set m 1 --primary', failLeg);
hints('one of two legs', 'leg remove m 1', start);
hints('a read-only mirror', 'leg add m c.img', () =>
  inactive().then(() => activate('--read-only')),
);
hints('a leg of another mirror', 'leg add m c.img', () => create().then(() => run(OTHER)));
hints('a damaged state file', 'leg add m c.img', () =>
  inactive().then(() => spoil('m.state.json')),
);
hints('an active mirror', 'remove m', start);
hints('an existing mirror', 'create m c.img d.img --size 64k', create);
hints('an inactive mirror', 'recovery pause m', create);
hints('an inactive mirror', 'check m --repair --from 0', inactive);
hints('an inactive mirror', 'log reattach m', create);
hints('no check', 'check m --list', create);
hints('files that are too small', 'resize m 256k', start);
hints('an offline leg', 'resize m 256k --grow-legs', failLeg);
