import { execFileSync } from 'node:child_process';
import { closeSync, mkdirSync, openSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { FollowedDisk } from '../../../src/daemon/attach/followed-disk.ts';
import { checkDriver } from '../../../src/daemon/attach/kernel-device.ts';
import { findMountPoint } from '../../../src/io/open/device-holders.ts';
import {
  missing,
  mountInside,
  noLoopDevices,
  scratchFile,
  testUnless,
} from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';

const output = (program: string, ...words: string[]) =>
  execFileSync(program, words, { encoding: 'utf8' }).trim();
const noFile = checkDriver() === null ? 'with the nbd driver, the disk is no file' : null;

testUnless(noLoopDevices ?? missing('mkfs.ext4') ?? noFile)(
  'a busy mount of the disk is removed although fuser is missing',
  async () => {
    const stateDir = scratchDirectory();
    const runtimeDir = path.join(stateDir, 'run');
    mkdirSync(runtimeDir);
    const file = scratchFile(runtimeDir, 'm.disk', 2 ** 23);
    const mountPoint = mountInside(file, 'ext4');
    const device = output('losetup', '--noheadings', '--output=NAME', '--associated', file);
    const busy = openSync(mountPoint, 'r');
    onTestFinished(() => {
      vi.unstubAllEnvs();
      closeSync(busy);
    });
    const tools = scratchDirectory();
    for (const tool of ['losetup', 'umount'])
      symlinkSync(output('sh', '-c', `command -v ${tool}`), path.join(tools, tool));
    vi.stubEnv('PATH', tools);

    expect(findMountPoint(device)).toBe(mountPoint);
    await new FollowedDisk({ stateDir, runtimeDir }, 'm').unmountByForce();
    expect(findMountPoint(device)).toBe(null);
  },
);
