/** Disks without serial numbers are enlarged, and the mirror follows without a complete copy. */

import { spawnSync } from 'node:child_process';
import { readFileSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { copyPosition } from '../../../src/io/identity/copy-room.ts';
import { growingDisk, missing, noLoopDevices, testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import { KIB, MIB, MIRRORCTL, makeFile } from '../support/scratch-mirror.ts';
import { ServedLeg } from '../support/served-leg.ts';

const DISK = 4 * MIB;
const LABEL = 4 * KIB;

const CASES = [
  ['leaves room for the labels', 2 * DISK - LABEL],
  ['fills the disks', 2 * DISK],
] as const;

for (const isActive of [false, true]) {
  for (const [effect, sizeBytes] of CASES) {
    const state = isActive ? 'active' : 'inactive';
    testUnless(noLoopDevices)(`a resize of an ${state} mirror that ${effect}`, async () => {
      const directory = scratchDirectory();
      const disks = [0, 1].map(() => growingDisk(directory, DISK));
      const legs = disks.map((disk) => disk.path);
      const mirror = new InProcessMirror(directory, legs);
      await mirror.do('create', 'm', ...legs, '--nosync');
      const writer = await mirror.serve();
      await writer.write(0, Buffer.alloc(KIB, 7));
      writer.close();
      if (!isActive) await mirror.do('deactivate', 'm');
      for (const disk of disks) disk.enlarge(2 * DISK);

      const resized = await mirror.run('resize', 'm', String(sizeBytes));
      expect(resized.exitCode, resized.stderr).toBe(0);
      expect(resized.stderr.includes('has no place for a label')).toBe(sizeBytes === 2 * DISK);
      const plan = async () => (await mirror.run('activate', 'm', '-n')).stderr;
      if (!isActive) {
        expect(await plan()).toContain('9 of 16 regions');
        await mirror.activate();
      }
      await mirror.inSync();
      const reader = await mirror.connect();
      const data = Buffer.from(await reader.read(0, sizeBytes));
      reader.close();
      expect(data.equals(Buffer.alloc(sizeBytes).fill(7, 0, KIB))).toBe(true);
      await mirror.do('deactivate', 'm');
      expect(await plan()).toContain('nothing to copy');
    });
  }
}

testUnless(noLoopDevices ?? missing('mkfs.ext4'))(
  'resize max takes what the smallest disk allows beside its label, and names the next command',
  async () => {
    const directory = scratchDirectory();
    const disks = [0, 1].map(() => growingDisk(directory, DISK));
    const legs = disks.map((disk) => disk.path);
    const mirror = new InProcessMirror(directory, legs);
    await mirror.do('create', 'm', ...legs);
    spawnSync('mkfs.ext4', ['-q', legs[0] as string, '3M']);
    await mirror.activate();
    disks[0]?.enlarge(3 * DISK);
    expect(await mirror.do('resize', 'm', 'max')).toContain(`leg ${legs[1]} has no more room`);
    disks[1]?.enlarge(2 * DISK);

    const { stdout, stderr } = await mirror.run('resize', 'm', 'max');
    expect(stdout).toContain('next: resize2fs DEVICE');
    expect(stderr).not.toContain('label');
    expect((await mirror.status()).sizeBytes).toBe(copyPosition(2 * DISK - LABEL));
  },
);

test('resize max does not grow over data that follows a leg with an offset', async () => {
  const directory = scratchDirectory();
  const files = ['a', 'b'].map((name) => makeFile(path.join(directory, name), DISK, 'random'));
  const mirror = new InProcessMirror(directory, files);
  await mirror.do('create', 'm', ...files.map((file) => `${file}@1M`), '--size', '1M', '--yes');
  const { stderr } = await mirror.run('resize', 'm', 'max');
  expect(stderr).toMatch(/may belong to others.*mirrorctl resize m 3145728$/);
});

testUnless(noLoopDevices)(
  'a disk behind leg serve stays the leg, and hides its label',
  async () => {
    const directory = scratchDirectory();
    const disk = growingDisk(directory, DISK);
    const link = path.join(directory, 'disk');
    symlinkSync(disk.path, link);
    const remote = await new ServedLeg(link).start();
    const legs = [remote.uri, makeFile(path.join(directory, 'b.img'), DISK, 'zero')];
    const mirror = new InProcessMirror(directory, legs);
    await mirror.do('create', 'm', ...legs, '--nosync', '--plain');
    await mirror.activate();
    await mirror.do('deactivate', 'm');
    await remote.kill('SIGTERM');
    disk.enlarge(2 * DISK);

    const whole = ['leg', 'serve', link, '--size', String(2 * DISK)];
    const refused = spawnSync(
      MIRRORCTL,
      [...whole, '--state-dir', path.join(directory, 'server')],
      WAIT_LIMIT,
    );
    expect(String(refused.stderr)).toContain(`omit --size, or use --size ${2 * DISK - LABEL}`);
    await remote.start();
    await remote.kill();
    await remote.start();
    expect((await mirror.run('activate', 'm', '-n')).stderr).toContain('nothing to copy');
    await mirror.do('resize', 'm', String(2 * DISK - LABEL), '--grow-legs');
    await mirror.activate();
    await mirror.inSync();
    await mirror.do('deactivate', 'm');
    expect(readFileSync(legs[1] as string).equals(Buffer.alloc(2 * DISK - LABEL))).toBe(true);
    expect((await mirror.run('activate', 'm', '-n')).stderr).toContain('nothing to copy');
  },
);

test.each([
  ['max', 'MIRROR_BUSY'],
  ['8M', 'LEG_TOO_SMALL'],
])('resize %s advises to wait for a leg that is being replaced', async (size, code) => {
  const directory = scratchDirectory();
  const [large = '', small = '', next = ''] = [8, 6, 8].map((mebibytes, index) =>
    makeFile(`${directory}/leg${index}`, mebibytes * MIB, 'zero'),
  );
  const mirror = new InProcessMirror(directory, [large, small]);
  await mirror.do('create', 'm', large, small, '--size', '4M');
  await mirror.activate();
  await mirror.do('recovery', 'pause', 'm');
  await mirror.do('leg', 'replace', 'm', small, next);

  const { stderr } = await mirror.run('resize', 'm', size);
  expect(stderr).toContain(`[${code}]; let the replacement end first: `);
  for (const line of stderr.trim().split('first: ')[1]?.split(' && ') ?? [])
    await mirror.do(...line.split(' ').slice(1));
  expect((await mirror.status()).sizeBytes).toBe(8 * MIB);
});
