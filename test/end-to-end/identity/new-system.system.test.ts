/** The state directory is lost, or put back from a backup, and the legs alone must be enough. */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import threads from 'node:worker_threads';
import { expect, onTestFinished, test } from 'vitest';
import { UNCOMPARED } from '../../../src/engine/trust/sync-map.ts';
import { viewOf } from '../../../src/schema/status/engine-counters.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { InProcessMirror, needOneDaemonProcess } from '../support/in-process-mirror.ts';
import { KIB, MIB } from '../support/scratch-mirror.ts';

const BLOCK = 4 * KIB;
const ROTTEN = 10 * BLOCK;

/** An active mirror in which each byte is 1. */
async function scene(names = 'a b', settings = '', creation = '') {
  const directory = scratchDirectory();
  const file = (name) => path.join(directory, name);
  const mirror = new InProcessMirror(directory, names.split(' ').map(file));
  const m = {
    mirror,
    file,
    do: (line) => mirror.do(...line.split(' ')),
    errorOf: async (line) => (await mirror.run(...line.split(' '))).stderr,
    copy: (from, to, flags = '-a') =>
      execFileSync('cp', [flags, '-T', from, to], { cwd: directory }),
    versions: () => mirror.legs.map((leg) => fs.readFileSync(leg)[ROTTEN]),
    async write(offset, length = BLOCK, value = 2) {
      const client = await mirror.connect();
      await client.write(offset, new Uint8Array(length).fill(value));
      client.close();
    },
    /** With the copies of the checksums, so that only the labels are left. */
    async loseState() {
      await m.do('deactivate m --yes');
      fs.rmSync(mirror.stateDir, { recursive: true });
      for (const leg of mirror.legs) fs.rmSync(`${leg}.sums`, { force: true });
    },
    rot(name, value = 9) {
      fs.writeFileSync(
        file(name),
        fs.readFileSync(file(name)).fill(value, ROTTEN, ROTTEN + BLOCK),
        { flag: 'r+' },
      );
    },
    async start(...flags) {
      await mirror.activate(...flags);
      await m.do('wait m --until in-sync');
    },
  };
  await m.do(`create m ${names} --size 2M${creation}`);
  if (settings !== '') await m.do(`set m ${settings}`);
  await mirror.activate();
  await m.write(0, 2 * MIB, 1);
  return m;
}

test('the regions that must be compared are known before the thread of the engine starts', async () => {
  const m = await scene();
  await m.loseState();
  await m.do('import m a b');
  const { Worker } = threads;
  let known = null;
  threads.Worker = new Proxy(Worker, {
    construct(_, [entry, options]) {
      const view = options?.workerData?.view;
      if (view !== undefined) known ??= [...viewOf(view, 4).differing];
      return new Worker(entry, options);
    },
  });
  onTestFinished(() => {
    threads.Worker = Worker;
  });
  await m.start();
  expect(known).toEqual(Array(4).fill(UNCOMPARED));
});

test('a region that is not compared yet is read from one leg, also after a restart', async () => {
  const m = await scene();
  await m.loseState();
  m.rot('b');
  await m.do('import m a b');
  await m.do('set m read-policy=leg:1');
  await m.do('check m --regions 3');
  await m.mirror.activate('--inject', '1:read:delay=300');
  const client = await m.mirror.connect();
  expect((await client.read(ROTTEN, BLOCK))[0]).toBe(1);
  client.close();
  await m.do('wait m --until in-sync');
  expect(await m.mirror.status()).toMatchObject({ mismatchedRegions: 1, uncomparedRegions: 0 });
});

test('checksums that were put back in place after a crash are noticed', async () => {
  needOneDaemonProcess();
  const m = await scene('a b', 'checksums=on');
  const sums = path.join(m.mirror.stateDir, 'm.sums');
  m.copy(sums, 'old');
  await m.mirror.kill();
  const plan = async () => Object.values(await m.mirror.run('activate', 'm', '-n')).join();
  await m.do('set m name=n');
  await m.do('set n name=m');
  expect(await plan()).not.toContain('older copy');
  m.copy('old', sums);
  expect(await plan()).toContain('older copy');
});

/** Puts back a state directory that lacks the last write before a crash, and has the same generation. */
async function restoreAfterCrash(m, prepare, flags = '-a') {
  await m.do('deactivate m');
  needOneDaemonProcess();
  await m.start();
  await m.do(prepare);
  await m.write(MIB);
  m.copy(m.mirror.stateDir, 'old');
  await m.write(ROTTEN);
  await m.mirror.kill();
  m.copy('old', m.mirror.stateDir, flags);
}

test('a stale leg is not read, and its version not lost, where a restored log calls it clean', async () => {
  const m = await scene('a b', 'checksums=on read-policy=leg:1');
  await restoreAfterCrash(m, 'leg fail m b');
  await m.mirror.activate();
  await m.do('leg clear m b');
  await m.do('wait m --until idle');
  const client = await m.mirror.connect();
  expect((await client.read(ROTTEN, BLOCK))[0]).toBe(2);
  client.close();
  await m.mirror.run('check', 'm');
  // The block is decided either while the leg is offline, or against it.
  const { mismatchedRegions, unverifiedRanges } = await m.mirror.status();
  if (mismatchedRegions === 1) return expect(m.versions()).toEqual([2, 1]);
  expect([m.versions(), unverifiedRanges]).toEqual([[2, 2], [{ offset: ROTTEN, length: BLOCK }]]);
  expect(await m.do('events m')).toMatch(new RegExp(`byte ${ROTTEN}; its version is saved`));
});

test('a backup and a check find the writes that a restored log lacks', async () => {
  const m = await scene('a b', 'backups=on read-policy=leg:0');
  await restoreAfterCrash(m, 'backup create m series');
  m.rot('b');
  await m.start();
  await m.errorOf('backup create m series');
  await m.errorOf('backup restore series image --yes');
  expect(fs.readFileSync(m.file('image'))[ROTTEN]).toBe(2);
  await expect.poll(() => m.mirror.status(), WAIT_LIMIT).toMatchObject({ mismatchedRegions: 1 });
  expect(m.versions()).toEqual([2, 9]);
});

test.each(['-r', '-a'])(
  'a new name does not hide that cp %s has put an older log back',
  async (flags) => {
    const m = await scene('a b');
    await restoreAfterCrash(m, 'status m', flags);
    m.rot('b');
    await m.do('set m name=n');
    await m.do('set n name=m');
    needOneDaemonProcess();
    await m.start();
    await expect.poll(() => m.mirror.status(), WAIT_LIMIT).toMatchObject({ mismatchedRegions: 1 });
    expect(m.versions()).toEqual([2, 9]);
    await m.mirror.kill();
    expect(Object.values(await m.mirror.run('activate', 'm', '-n')).join()).not.toContain(
      'older copy',
    );
  },
);

const DOUBTS_OF_SUMS = {
  'the state file is touched': (m) => fs.utimesSync(m.file('state/m.state.json'), 1, 1),
  'the sums get other permissions': (m) => fs.chmodSync(m.file('state/m.sums'), 0o640),
};

test.each(Object.keys(DOUBTS_OF_SUMS))(
  'the checksums decide if after a crash %s',
  async (doubt) => {
    needOneDaemonProcess();
    const m = await scene('a b', 'checksums=on');
    await m.write(0);
    await m.mirror.kill();
    m.rot('a');
    DOUBTS_OF_SUMS[doubt](m);
    await m.start();
    await expect.poll(() => m.versions(), WAIT_LIMIT).toEqual([1, 1]);
  },
);

const LOSSES_OF_SUMS = {
  'the sums are damaged': (m) => fs.writeFileSync(m.file('state/m.sums'), 'x'),
  'the sums are deleted': (m) => fs.rmSync(m.file('state/m.sums')),
};

test.each([
  ...Object.keys(LOSSES_OF_SUMS).map((loss) => [loss, '']),
  ['the sums are deleted', ' --log core --nosync --yes'],
])('a marked region is compared, not copied, if after a crash %s%s', async (loss, flags) => {
  needOneDaemonProcess();
  const m = await scene('a b', 'checksums=on', flags);
  await m.write(0);
  await m.mirror.kill();
  m.rot('a');
  LOSSES_OF_SUMS[loss](m);
  for (const copy of ['a.sums', 'b.sums']) fs.rmSync(m.file(copy), { force: true });
  await m.start();
  expect(m.versions()).toEqual([9, 1]);
  await expect.poll(() => m.mirror.status(), WAIT_LIMIT).toMatchObject({ mismatchedRegions: 1 });
  // The running comparison would refuse the repair, and recovery copies what that has marked.
  await m.do('wait m --until idle');
  await m.errorOf('check m --repair --from 1 --yes');
  await m.do('wait m --until in-sync');
  expect(m.versions()).toEqual([1, 1]);
  await m.do('deactivate m');
  if (flags === '') expect(m.mirror.logBits(1)).toBe('0f');
});

test('neither a crash nor a new name passes for a restored log', async () => {
  needOneDaemonProcess();
  const m = await scene('a b', 'checksums=on');
  await m.mirror.kill();
  await m.do('set m name=n');
  await m.do('set n name=m');
  await m.start();
  expect(await m.mirror.status()).toMatchObject({ check: null });
});
