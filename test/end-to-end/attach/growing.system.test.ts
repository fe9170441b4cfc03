/** What clients and attached devices notice when a mirror grows. kernel-device.system.test.ts has the kernel. */
import { statSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { stepAfterGrowth } from '../../../src/mirror/attach/grow-attached-device.ts';
import { changeAttachment, removeAttachment } from '../../../src/state-dir/attachment-file.ts';
import { withOwnSockets } from '../../../src/state-dir/paths.ts';
import { testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import { noFuse } from '../support/no-fuse.ts';
import { MIB } from '../support/scratch-mirror.ts';

test('a connection may use the bytes that were added after its handshake, and no others', async () => {
  const mirror = await InProcessMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  const client = await mirror.serve();
  const block = Buffer.alloc(4096, 5);
  await expect(client.write(5 * MIB, block)).rejects.toThrow(/error 28$/);
  expect(await mirror.do('resize', 'm', '6M', '--grow-legs')).toContain('reconnect');
  await client.write(5 * MIB, block);
  expect(block.equals(await client.read(5 * MIB, block.length))).toBe(true);
  await expect(client.write(6 * MIB, block)).rejects.toThrow(/error 28$/);
  client.close();
});

testUnless(noFuse)('resize explains that the file of nbdfuse must be attached again', async () => {
  const mirror = await InProcessMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  onTestFinished(async () => void (await mirror.run('detach', 'm', '--yes')));
  const { device } = JSON.parse(await mirror.do('attach', 'm', '--json'));
  const { attached } = JSON.parse(await mirror.do('resize', 'm', '6M', '--grow-legs', '--json'));
  expect(attached).toEqual({
    device,
    hasGrown: false,
    text: expect.stringContaining('mirrorctl detach m && mirrorctl attach m'),
  });
  await mirror.do('detach', 'm');
  await mirror.do('attach', 'm');
  expect(statSync(device).size).toBe(6 * MIB);
});

test.each([
  [{ mountPoint: '/my srv' }, " --mount '/my srv'"],
  [{ mountPoint: null, units: [] }, ''],
  [{ mountPoint: null, units: ['db.service'] }, ' --when-active'],
])('the advised `attach` after growth repeats the options of %j', async (how, options) => {
  const mirror = await InProcessMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  const [paths, device] = [withOwnSockets(mirror), `${mirror.stateDir}/m.disk`];
  changeAttachment(paths, 'm', () => ({ device, activated: false, ...how }));
  onTestFinished(() => removeAttachment(paths, 'm'));
  const { attached } = JSON.parse(await mirror.do('resize', 'm', '6M', '--grow-legs', '--json'));
  expect(attached.text.split(' && ').at(-1)).toBe(`mirrorctl attach m${options}`);
});

test.each([
  ['ext4', 'filesystem', 'next: resize2fs /dev/nbd0'],
  ['xfs', 'filesystem', "next: xfs_growfs '/my srv'"],
  ['gpt', 'partitions', 'growpart /dev/nbd0 NUMBER'],
  ['ntfs', 'filesystem', 'grow the file system'],
])('the step after growing a device with %s', (type, usage, step) => {
  const content = { kind: 'known', type, usage, label: null, uuid: null } as const;
  expect(stepAfterGrowth(content, '/dev/nbd0', '/my srv')).toContain(step);
});
