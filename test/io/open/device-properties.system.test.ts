import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import { expect, onTestFinished, test, vi } from 'vitest';
import { blockDeviceSize } from '../../../src/io/identity/disk.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import {
  atEnd,
  attachLoop,
  GIB,
  noLoopDevices,
  noMounts,
  openLeg,
  scratchFile,
  testUnless,
} from '../scratch-devices.ts';

const directory = scratchDirectory();

testUnless(noLoopDevices)(
  'blockDeviceSize returns the size, also above 4 GiB, and the logical block size',
  () => {
    const size = 5 * GIB + 12 * 4096;
    const file = scratchFile(directory, 'large.img', size);
    const sizes = ['512', '4096'].map((blockBytes) => {
      const fd = fs.openSync(attachLoop(file, '--sector-size', blockBytes), 'r');
      const found = blockDeviceSize(fd);
      fs.closeSync(fd);
      return found;
    });
    expect(sizes).toEqual([
      { sizeBytes: size, logicalBlockBytes: 512 },
      { sizeBytes: size, logicalBlockBytes: 4096 },
    ]);
  },
);

test('blockDeviceSize fails for a regular file', () => {
  const fd = fs.openSync(scratchFile(directory, 'file.img', 4096), 'r');
  expect(blockDeviceSize(fd)).toBe(-os.constants.errno.ENOTTY);
  fs.closeSync(fd);
});

testUnless(noLoopDevices ?? noMounts)('zeroesByWriting knows files and disks without holes', () => {
  const [withHoles, without] = ['tmpfs', 'ramfs'].map((type) => {
    const mounted = scratchDirectory();
    execFileSync('mount', ['-t', type, 'none', mounted]);
    atEnd(() => spawnSync('umount', ['--lazy', mounted]));
    const [file, backing] = ['file', 'disk'].map((name) => scratchFile(mounted, name, 65_536));
    return [file, attachLoop(backing)].map((path) => openLeg(path).zeroesByWriting);
  });
  expect(withHoles).toEqual([false, false]);
  expect(without).toEqual([true, true]);
});

/** Lets each file in sysfs whose path ends with a key have that value. */
function pretendSysfs(files: Readonly<Record<string, string>>): void {
  const { readFileSync } = fs;
  const read = vi.spyOn(fs, 'readFileSync').mockImplementation((file, options) => {
    const found = Object.entries(files).find(([name]) => String(file).endsWith(name));
    return found?.[1] ?? readFileSync(file, options);
  });
  onTestFinished(() => read.mockRestore());
}

for (const [kind, files, allocates] of [
  ['virtio-blk', { 'device/modalias': 'virtio:d00000002v00001AF4' }, true],
  ['NVMe that keeps zeroes', { nsid: '1', write_zeroes_unmap_max_hw_bytes: '0' }, true],
  ['NVMe that deallocates zeroes', { nsid: '1', write_zeroes_unmap_max_hw_bytes: '4096' }, false],
] as const) {
  testUnless(noLoopDevices)(`${kind} gets a discard as zeroes only if that takes no space`, () => {
    const disk = attachLoop(scratchFile(scratchDirectory(), 'disk', 65_536));
    pretendSysfs({ ...files, discard_max_bytes: '4096', write_zeroes_max_bytes: '4096' });
    expect(openLeg(disk)).toMatchObject({ zeroesByWriting: allocates, canDiscard: true });
  });
}

testUnless(noLoopDevices)('a host-managed SMR disk is refused with the reason', () => {
  const disk = attachLoop(scratchFile(scratchDirectory(), 'disk', 65_536));
  pretendSysfs({ 'queue/zoned': 'host-managed' });
  expect(() => openLeg(disk)).toThrow(/host-managed zoned disk.*only sequential writes/);
});
