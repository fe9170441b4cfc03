/**
 * Runs each recipe of the two pages on backups as it would be pasted, without `set -e`: first with a fault that
 * makes its first command fail, then without it.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { BackedUpMirror, flipByte } from '../../backup/backed-up-mirror.ts';
import { freePorts } from '../../cluster/free-ports.ts';
import { noFuse } from '../../end-to-end/support/no-fuse.ts';
import { MIB, ScratchMirror } from '../../end-to-end/support/scratch-mirror.ts';
import {
  attachLoop,
  missing,
  noFreezing,
  noLoopDevices,
  noMounts,
  smallFileSystem,
  testUnless,
} from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { examplesOf, ROOT, readDocument } from './documents.ts';

const PAGE = readDocument('docs/backups.md');
const tested = new Set<string>();

/** Returns a function that runs the recipe in the directory of a mirror, and on the loopback interface. */
function recipe(heading: string) {
  tested.add(heading);
  const [steps] = examplesOf(PAGE.split(`# ${heading}\n`)[1]);
  return (m: BackedUpMirror, words = {}, before = '') => {
    const local = {
      '/backup/m0': m.directory,
      ' /backup': ` ${m.at('backup')}`,
      '/run/mirrorctl/m0.bak': m.socket,
      ...Object.fromEntries(['srv', 'mnt', 'etc'].map((name) => [`/${name}`, m.at(name)])),
      ' m0 ': ' m ',
      'systemctl restart mirrorctl@m0': 'mirrorctl deactivate m; mirrorctl activate m --detach',
      '--at yesterday': '--at today --yes',
      '20270126T020000Z': fs.existsSync(m.directory) ? m.names[0] : '',
      ...words,
    };
    for (const name of ['srv', 'mnt', 'etc']) fs.mkdirSync(m.at(name), { recursive: true });
    const pattern = new RegExp(Object.keys(local).join('|').replace(' /backup', '$&(?!/)'), 'g');
    const script = steps.map(({ command }) => command.replace(pattern, (word) => local[word]));
    expect(script.join()).not.toMatch(/host\d|0\.0\.0\.0|\/dev\/(sd|disk)|systemctl/);
    const { PATH } = process.env;
    const env = {
      PATH: `${ROOT}/bin:${PATH}`,
      MIRRORCTL_STATE_DIR: m.mirror.stateDir,
      TMPDIR: m.at('.'),
    };
    return execa('bash', ['-c', ['mountpoint() { true; }', before, ...script].join('\n')], {
      cwd: m.at('.'),
      env,
      reject: false,
    });
  };
}

async function succeeds(running) {
  const { exitCode, stderr } = await running;
  expect(exitCode, stderr).toBe(0);
}

async function backedUp() {
  const m = await BackedUpMirror.start();
  await m.backUp();
  return m;
}

async function failsWithDamage(m, run, at = 2 * MIB) {
  flipByte(m.at('backups/base.raw'), at);
  const { exitCode, stdout, stderr } = await run();
  expect([exitCode > 0, stdout + stderr]).toEqual([true, expect.stringContaining('damage')]);
  flipByte(m.at('backups/base.raw'), at);
}

const holds = (m, file: string, data = m.data) => fs.readFileSync(m.at(file)).equals(data);

const schedule = recipe('Backups');
test('the one setting makes a backup, or its failure is shown', async () => {
  const [failing, m] = [
    await BackedUpMirror.start({ Kind: ScratchMirror }),
    await BackedUpMirror.start({ Kind: ScratchMirror }),
  ];
  for (const one of [failing, m]) one.directory = one.at('backup/m0');
  const { exitCode } = await schedule(failing);
  const isShown = async () => exitCode > 0 || (await failing.mirror.status()).health !== 'ok';
  await expect.poll(isShown, WAIT_LIMIT).toBe(true);
  await succeeds(schedule(m, {}, 'mkdir backup'));
  await expect.poll(() => m.names, WAIT_LIMIT).toHaveLength(1);
});

const verify = recipe('List, verify and delete backups');
test('the backups of a mirror are verified by its name', async () => {
  const m = await backedUp();
  await m.do(`set m backup-to=${m.directory}`);
  await succeeds(verify(m, { 'list m0': 'list m', 'verify m0': 'verify m' }));
});

const move = recipe('Move the backups to another disk');
test('backups go on in a copy of their directory, but not in a damaged one', async () => {
  const m = await backedUp();
  const run = (to) => move(m, { '/new/m0': m.at(to) });
  await failsWithDamage(m, () => run('damaged'));
  expect((await m.mirror.status()).backup.directory).toBeNull();
  await succeeds(run('moved'));
  await m.write(0);
  await expect.poll(async () => (await m.run('backup create m')).exitCode, WAIT_LIMIT).toBe(0);
  expect(await m.do('backup list m')).toContain(m.names[0]);
  expect((await m.mirror.status()).backup.lastSuccess.directory).toBe(m.at('moved'));
});

const backUpOffSite = recipe('Keep a disk off site');
test('a disk that is kept off site gets only what has changed since its own backup', async () => {
  const m = await backedUp();
  const run = () => backUpOffSite(m);
  await backUpOffSite(m, {}, 'mountpoint() { false; }');
  expect(fs.readdirSync(m.at('mnt'))).toEqual([]);
  await succeeds(run());
  await m.backUp();
  const { exitCode, stdout, stderr } = await run();
  expect([exitCode, stdout + stderr]).toEqual([0, expect.stringMatching(/have changed since/)]);
});

const toFile = recipe('Restore to a new mirror');
test('a second mirror is made only of a whole backup', async () => {
  const m = await backedUp();
  const words = { '/disk1/': './', '/disk2/': './' };
  await toFile(m, words, 'mountpoint() { false; }');
  expect(fs.existsSync(m.at('restored.img'))).toBe(false);
  fs.writeFileSync(m.at('restored.img'), Buffer.alloc(MIB));
  await failsWithDamage(m, () => toFile(m, words));
  expect(fs.existsSync(m.at('second.img'))).toBe(false);
  await succeeds(toFile(m, words));
  expect(holds(m, 'restored.img')).toBe(true);
});

const toDisk = recipe('Restore onto a disk');
testUnless(noLoopDevices)('a disk gets a whole backup or nothing', async () => {
  const [m, before] = [await backedUp(), Buffer.alloc(4 * MIB, 1)];
  fs.writeFileSync(m.at('disk'), before);
  const words = { '/dev/disk/by-id/DISK-d': `${attachLoop(m.at('disk'))} --yes` };
  await failsWithDamage(m, () => toDisk(m, words));
  expect(holds(m, 'disk', before)).toBe(true);
  await succeeds(toDisk(m, words));
  expect(holds(m, 'disk')).toBe(true);
});

const rollBack = recipe('Roll a mirror back');
test('a mirror gets a whole backup or nothing', async () => {
  const m = await backedUp();
  await m.write(0);
  await failsWithDamage(m, () => rollBack(m));
  expect(holds(m, 'b.img')).toBe(true);
  await succeeds(rollBack(m));
  expect(holds(m, 'b.img', m.contents.get(m.names[0]))).toBe(true);
});

const toNewDisks = recipe('If all disks are lost');
test('a mirror that has lost its legs gets a whole backup on two new ones, or nothing', async () => {
  const m = await backedUp();
  await m.do('deactivate m');
  for (const leg of ['a.img', 'b.img']) fs.rmSync(m.at(leg));
  const words = { '/dev/disk/by-id/DISK-d': 'd.img --yes', '/dev/disk/by-id/DISK-e': 'e.img' };
  await failsWithDamage(m, () => toNewDisks(m, words));
  expect(['d.img', 'e.img'].filter((leg) => fs.existsSync(m.at(leg)))).toEqual([]);
  await succeeds(toNewDisks(m, words));
  await m.mirror.activate();
  await m.mirror.inSync();
  expect([holds(m, 'd.img'), holds(m, 'e.img')]).toEqual([true, true]);
  expect(await m.mirror.status()).toMatchObject({ health: 'ok', legs: { length: 2 } });
});

const [byHand, singleFile] = [recipe('Back up by hand'), recipe('Restore single files')];
for (const [kind, size] of [
  ['ext4', '16M'],
  ['xfs', '300M'],
]) {
  const reason = noFuse ?? noFreezing ?? noMounts ?? missing(`mkfs.${kind}`) ?? missing('qemu-nbd');
  testUnless(reason)(`a file that a mounted ${kind} had not synced comes back`, async () => {
    const m = new BackedUpMirror(new ScratchMirror(scratchDirectory(), []), Buffer.alloc(0));
    await m.do(`create m a.img b.img --size ${size}`);
    const { device } = JSON.parse(await m.do('attach m --json'));
    onTestFinished(async () => {
      for (const name of ['mnt', 'srv']) spawnSync('umount', [m.at(name)]);
      await m.run('detach m --yes');
      await m.run('deactivate m --yes');
    });
    execFileSync(`mkfs.${kind}`, ['-q', device]);
    execFileSync('mount', ['--mkdir', '-o', 'loop', device, m.at('srv')]);
    expect((await byHand(m, { 'backups=on': 'backups=o' })).stderr).toContain('switched off');
    fs.writeFileSync(m.at('srv/file'), 'new data');
    await succeeds(byHand(m));
    fs.rmSync(m.at('srv/file'));
    await m.do(`set m backup-to=${m.directory}`);
    const restore = () => singleFile(m, { '--at yesterday': '--at now' });
    if (kind === 'ext4') await failsWithDamage(m, restore, 0);
    expect(fs.existsSync(m.at('srv/file.restored'))).toBe(false);
    await succeeds(restore());
    expect(fs.readFileSync(m.at('srv/file.restored'), 'utf8')).toBe('new data');
    await m.do('backup restore backups old.img');
    if (kind === 'ext4')
      expect((await execa('e2fsck', ['-fn', m.at('old.img')])).stdout).not.toContain('recovery');
  });
}

for (const [tool, copy, image] of [
  ['qemu-img', recipe('Restore without mirrorctl'), 'restored.img'],
  ['nbdcopy', recipe('Use other backup tools'), 'm0.img'],
] as const) {
  testUnless(noMounts ?? missing(tool))(`${tool} leaves a whole image or none`, async () => {
    const [m, small] = [await backedUp(), smallFileSystem(2 * MIB)];
    const { exitCode, stderr } = await copy(m, {}, `cd ${small}`);
    expect([exitCode > 0, stderr]).toEqual([true, expect.stringContaining('No space')]);
    expect(fs.readdirSync(small)).not.toContain(image);
    await succeeds(copy(m));
    expect(holds(m, image)).toBe(true);
  });
}

const offSite = recipe('Keep a copy on another host');
testUnless(missing('openssl'))(
  'another host fetches a backup, but not with half a key',
  async () => {
    const m = await BackedUpMirror.start({ Kind: ScratchMirror });
    onTestFinished(async () => void (await m.run('deactivate m --yes')));
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const words = { '0.0.0.0:10806': address, 'host1:10806': address, 'scp -p host1:': 'ls ' };
    expect((await offSite(m, words, 'openssl() { echo 00; false; }')).exitCode).not.toBe(0);
    expect([fs.readdirSync(m.at('etc/mirrorctl')), (await m.mirror.status()).active]).toEqual([
      [],
      true,
    ]);
    await succeeds(offSite(m, words));
    expect(holds(m, 'srv/m0/base.raw')).toBe(true);
  },
);

test('each recipe of the page has a test', () => {
  expect(examplesOf(PAGE)).toHaveLength(tested.size);
});
