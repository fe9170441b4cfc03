import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { describe, expect, test } from 'vitest';
import type { DeviceContent } from '../../../src/io/identity/device-content.ts';
import { describeContent, isHole, readContent } from '../../../src/io/identity/device-content.ts';
import { lvmImage } from '../../forensics/log/lvm-fixtures.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { attachLoop, missing, noLoopDevices, scratchFile, testUnless } from '../scratch-devices.ts';

const MIB = 1024 * 1024;
const directory = scratchDirectory();
const noBlkid = missing('/usr/sbin/blkid');

function isHoleIn(file: string, lengthBytes: number): boolean {
  const fd = fs.openSync(file, 'r');
  const result = isHole(fd, { offsetBytes: 0, lengthBytes });
  fs.closeSync(fd);
  return result;
}

function contentOf(file: string, offsetBytes = 0, blkid?: string): DeviceContent {
  const lengthBytes = fs.statSync(file).size - offsetBytes;
  return readContent(file, { offsetBytes, lengthBytes }, blkid);
}

/** A file that `program` formats; it starts at `offsetBytes`. */
function formatted(program: string, ...args: string[]): string {
  const file = scratchFile(directory, `${path.basename(program)}.img`, 320 * MIB);
  const { status, stderr } = spawnSync(program, [...args, file], { encoding: 'utf8' });
  expect(status, stderr).toBe(0);
  return file;
}

function written(name: string, position: number, bytes: string | Uint8Array): string {
  const file = scratchFile(directory, name, 64 * MIB);
  const fd = fs.openSync(file, 'r+');
  fs.writeSync(fd, Buffer.from(bytes as string, 'latin1'), 0, null, position);
  fs.closeSync(fd);
  return file;
}

describe('content that blkid recognizes', () => {
  testUnless(noBlkid ?? missing('mkfs.ext4'))('an ext4 file system, with its label', () => {
    const uuid = 'c37e88a9-5f48-4e09-8688-858c64729aae';
    const file = formatted('mkfs.ext4', '-q', '-U', uuid, '-L', 'my % homé');
    const content = contentOf(file);
    expect(content).toEqual({
      ...{ kind: 'known', type: 'ext4', usage: 'filesystem', label: 'my % homé', uuid },
    });
    expect(describeContent(content)).toBe("an ext4 file system 'my % homé'");
  });

  testUnless(noBlkid ?? missing('mkfs.xfs'))('an xfs file system', () => {
    expect(describeContent(contentOf(formatted('mkfs.xfs', '-q')))).toBe('an xfs file system');
  });

  testUnless(noBlkid)('swap space', () => {
    const file = formatted('/usr/sbin/mkswap', '-q', '-L', 'sw');
    expect(describeContent(contentOf(file))).toBe("swap space 'sw'");
  });

  testUnless(noBlkid)('partition tables', () => {
    const mbr = Buffer.alloc(512);
    // One partition of type 0x83 from sector 2048 on.
    mbr.set([0, 0, 0, 0, 0x83, 0, 0, 0, 0, 8, 0, 0, 0, 8, 0, 0], 446);
    mbr.set([0x55, 0xaa], 510);
    expect(describeContent(contentOf(written('mbr.img', 0, mbr)))).toBe('an MBR partition table');
  });

  testUnless(noBlkid)('LUKS, LVM and md', () => {
    const luks = written('luks.img', 0, 'LUKS\xba\xbe\x00\x01');
    const pv = path.join(directory, 'pv.img');
    fs.writeFileSync(pv, lvmImage('lvm-disk', 'vda'));
    const member = path.join(directory, 'md.img');
    fs.writeFileSync(member, lvmImage('md-internal', 'vda'));
    expect([luks, pv, member].map((file) => describeContent(contentOf(file)))).toEqual([
      'a LUKS volume',
      'an LVM physical volume',
      expect.stringMatching(/^a member of an md array '.+'$/),
    ]);
  });

  testUnless(noBlkid ?? missing('mkfs.xfs') ?? missing('mkfs.ext4'))(
    'several signatures are all named',
    () => {
      const file = formatted('mkfs.xfs', '-q', '-f');
      const ext4 = formatted('mkfs.ext4', '-q');
      const [source, superblock] = [fs.openSync(ext4, 'r'), Buffer.alloc(1024)];
      fs.readSync(source, superblock, 0, 1024, 1024);
      fs.closeSync(source);
      const fd = fs.openSync(file, 'r+');
      fs.writeSync(fd, superblock, 0, 1024, 1024);
      fs.closeSync(fd);
      expect(describeContent(contentOf(file))).toBe('an xfs or ext4 file system');
    },
  );

  testUnless(noBlkid)('only from the offset of the leg on', () => {
    const file = written('offset.img', 32 * MIB, 'LUKS\xba\xbe\x00\x01');
    expect(describeContent(contentOf(file, 32 * MIB))).toBe('a LUKS volume');
    expect(contentOf(file, 40 * MIB)).toEqual({ kind: 'empty' });
  });
});

describe('content that blkid does not recognize', () => {
  test('a file without data is empty, also without blkid', () => {
    const file = scratchFile(directory, 'sparse.img', 8 * 1024 * MIB);
    expect(contentOf(file, 0, 'no-such-program')).toEqual({ kind: 'empty' });
    expect(isHoleIn(file, 8 * 1024 * MIB)).toBe(true);
  });

  testUnless(noBlkid)('a file of written zeroes is empty, but not certainly', () => {
    const file = scratchFile(directory, 'zeroes.img', 4 * MIB, 0);
    expect(contentOf(file)).toEqual({ kind: 'empty' });
    expect(isHoleIn(file, 4 * MIB)).toBe(false);
  });

  testUnless(noBlkid)('other data is found at the start, at the end, and between holes', () => {
    for (const position of [1000, 1.5 * MIB, 33 * MIB + 12_345, 64 * MIB - 1]) {
      const file = written('data.img', position, 'x');
      expect(contentOf(file), `at ${position}`).toEqual({ kind: 'data' });
    }
  });

  test('without blkid, a file with data is not called empty', () => {
    const file = scratchFile(directory, 'unknown.img', MIB, 0);
    const content = contentOf(file, 0, 'no-such-program');
    expect(describeContent(content)).toBe('unknown content: blkid (util-linux) is not installed');
  });

  test('a file that cannot be opened is not called empty', () => {
    const range = { offsetBytes: 0, lengthBytes: MIB };
    const file = path.join(directory, 'missing.img');
    expect(readContent(file, range)).toMatchObject({ kind: 'undetermined' });
  });
});

testUnless(noLoopDevices ?? noBlkid)('block devices', () => {
  const empty = attachLoop(scratchFile(directory, 'loop-empty.img', 8 * MIB));
  const luks = attachLoop(written('loop-luks.img', 0, 'LUKS\xba\xbe\x00\x01'));
  const range = { offsetBytes: 0, lengthBytes: 8 * MIB };
  expect(readContent(empty, range)).toEqual({ kind: 'empty' });
  expect(isHoleIn(empty, 8 * MIB)).toBe(false);
  expect(describeContent(readContent(luks, range))).toBe('a LUKS volume');
});
