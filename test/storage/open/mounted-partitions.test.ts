/** A disk is in use if one of its partitions is; with the real lsblk, which list-disks.test.ts plays. */
import assert from 'node:assert';
import { execFileSync, spawnSync } from 'node:child_process';
import { expect } from 'vitest';
import { describeHolder } from '../../../src/storage/open/device-holders.ts';
import { identityAt } from '../../../src/storage/open/device-identity.ts';
import { listDisks } from '../../../src/storage/open/list-disks.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import {
  attachLoop,
  missing,
  noLoopDevices,
  noMounts,
  scratchFile,
  testUnless,
} from '../scratch-devices.ts';

const MIB = 1024 * 1024;
const noPartitions = noLoopDevices ?? noMounts ?? missing('addpart') ?? missing('mkfs.ext4');

function mountedPartition(): { disk: string; mountPoint: string } {
  const disk = attachLoop(scratchFile(scratchDirectory(), 'disk.img', 8 * MIB), '--partscan');
  const mountPoint = scratchDirectory();
  execFileSync('addpart', [disk, '1', '2048', '8192']);
  execFileSync('mkfs.ext4', ['-q', `${disk}p1`]);
  execFileSync('mount', [`${disk}p1`, mountPoint]);
  return { disk, mountPoint };
}

testUnless(noPartitions ?? missing('lsblk'))('a mounted partition is a use of its disk', () => {
  const { disk, mountPoint } = mountedPartition();
  try {
    const identity = identityAt(disk);
    assert(identity !== null);
    const holder = `${disk}p1 is mounted at ${mountPoint}`;
    expect.soft(describeHolder(identity)).toBe(`used by ${disk}p1 (mounted at ${mountPoint})`);
    expect(listDisks([disk])).toMatchObject([
      { path: disk, type: 'loop', sizeBytes: 8 * MIB, holder },
      { path: `${disk}p1`, type: 'part', sizeBytes: 4 * MIB, holder: `mounted at ${mountPoint}` },
    ]);
  } finally {
    spawnSync('umount', [mountPoint]);
  }
});
