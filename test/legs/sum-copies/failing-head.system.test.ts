/** Finds the heads of file systems in what sfdisk and LVM have written. */
import fs from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { expect } from 'vitest';
import { findHeads } from '../../../src/legs/sum-copies/failing-head.ts';
import { withHeadHash, withoutOutdatedList } from '../../../src/store/files/foreign-evidence.ts';
import { growingDisk, missing, noLoopDevices, testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { HOME, stateFileOf } from '../../state-dir/example-definition.ts';

const MIB = 2 ** 20;
const SIZE = 64 * MIB;
const mibs = (first: number, end: number) => ({ offset: first * MIB, length: (end - first) * MIB });
const headsOf = (file: string) => findHeads({ path: file, offsetBytes: 0, lengthBytes: SIZE });

async function makeFileSystems(file: string, startMibs: readonly number[]): Promise<void> {
  for (const start of startMibs)
    await execa('mkfs.ext4', ['-qF', '-E', `offset=${start * MIB},nodiscard`, file, '4M']);
}

async function partitioned(script: string): Promise<string> {
  const image = path.join(scratchDirectory(), 'a.img');
  fs.writeFileSync(image, '');
  fs.truncateSync(image, SIZE);
  await execa('sfdisk', ['--quiet', image], { input: script });
  return image;
}

testUnless(missing('sfdisk') ?? missing('partx'))(
  'free space is zeroed after a reboot, unless a partition was mounted',
  async () => {
    const image = await partitioned('label: gpt\n4M,8M\n20M,\n');
    await makeFileSystems(image, [4, 20]);
    const definition = { ...HOME, sizeBytes: SIZE, legs: [{ path: image, offsetBytes: 0 }] };
    const foreign = { ranges: [mibs(32, 40)] };
    const stored = withHeadHash(stateFileOf(definition, { foreign }), [0]);
    const listed = () => withoutOutdatedList(definition, stored, [{ stamp: null }]).foreign;
    expect(listed()).toMatchObject(foreign);
    const file = await fs.promises.open(image, 'r+');
    await file.write('mounted', 20 * MIB + 1024);
    await file.close();
    expect(listed()).toBeUndefined();
  },
);

testUnless(missing('sfdisk') ?? missing('partx'))(
  'logical partitions have heads, too',
  async () => {
    const image = await partitioned('label: dos\n4M,8M\n16M,,E\n20M,8M\n40M,8M\n');
    await makeFileSystems(image, [4, 20]);
    // The last partition has unknown content, which a mount need not change.
    expect(headsOf(image).isComplete).toBe(false);
    await makeFileSystems(image, [40]);
    const ranges = [mibs(0, 1), mibs(4, 5), mibs(20, 21), mibs(40, 41)];
    expect(headsOf(image)).toEqual({ ranges, isComplete: true });
  },
);

testUnless(missing('lvm') ?? noLoopDevices)('each logical volume has a head', async () => {
  const disk = growingDisk(scratchDirectory(), SIZE).path;
  const config = 'global { activation = 0 } backup { backup = 0 archive = 0 }';
  const lvm = (...words: string[]) =>
    execa('lvm', [...words, '--devices', disk, '--config', config]);
  const group = `heads${process.pid}`;
  await lvm('vgcreate', group, disk);
  for (const size of ['8m', '12m']) await lvm('lvcreate', '-an', '-Zn', '-L', size, group);
  await makeFileSystems(disk, [1, 9]);
  expect(headsOf(disk)).toEqual({ ranges: [mibs(0, 2), mibs(9, 10)], isComplete: true });
});
