/** What `create` says about legs that can have no label or have no lasting identity. */
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { byteCount } from '../../src/core/units.ts';
import { findMissingProtection } from '../../src/legs/check-new-legs.ts';
import { Bench } from '../cli/run-command.ts';
import {
  atEnd,
  growingDisk,
  noLoopDevices,
  noMounts,
  scratchFile,
  testUnless,
} from '../io/scratch-devices.ts';
import { scratchDirectory } from '../scratch-directory.ts';

const MIB = 2 ** 20;

async function warningsOf(...words: string[]): Promise<string> {
  const { code, aside } = await new Bench().run('create', 'm0', ...words, '--yes');
  expect(code, aside).toBe(0);
  return aside;
}

testUnless(noMounts)('files without attributes and times of birth, also new ones', async () => {
  const directory = scratchDirectory();
  execFileSync('mount', ['-t', 'ramfs', 'none', directory]);
  atEnd(() => spawnSync('umount', ['--lazy', directory]));
  const legs = [scratchFile(directory, 'a', MIB), path.join(directory, 'b')];
  const said = await warningsOf(...legs, '--size', '1M', '--dry-run');
  for (const leg of legs) {
    expect(said).toContain(
      `m0: leg ${leg} has no place for a label (its file system has no extended attributes) and no lasting identity`,
    );
  }
  expect(fs.readdirSync(directory)).toEqual(['a']);
});

testUnless(noLoopDevices)('a disk without a serial number, with or without a label', async () => {
  const disk = growingDisk(scratchDirectory(), 2 * MIB).path;
  expect(await warningsOf(disk, 'b.img', '--size', '1M')).toContain(
    `m0: leg ${disk} has no serial number that the kernel shows, so`,
  );
  expect(await warningsOf(disk, 'b.img', '--size', '2M')).toContain(
    `leg ${disk} has no place for a label (the mirror fills the disk) and no serial number`,
  );
  fs.writeFileSync(disk, Buffer.alloc(2 * MIB, 1));
  expect(await warningsOf(disk, 'b.img', '--size', '1M')).toContain('data in its last 4 KiB');
});

test.each(['uuid', 'label'])('a leg that is named by the %s of its file system', async (kind) => {
  const leg = { path: `/dev/disk/by-${kind}/no-such-disk`, offsetBytes: byteCount(0) };
  expect(await findMissingProtection([leg], MIB)).toContainEqual(
    expect.stringMatching(`^leg ${leg.path} is named by its content.*/dev/disk/by-id`),
  );
});
