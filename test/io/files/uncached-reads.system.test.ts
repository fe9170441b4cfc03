/** Uncached reads reach the disk below each file system, whichever way they are carried out. */
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { byteCount, byteOffset, legIndex, SECTOR_BYTES } from '../../../src/core/units.ts';
import type { Done, IoError, ReadOperation } from '../../../src/io/backend.ts';
import { DescriptorAccess } from '../../../src/io/copy/descriptor-access.ts';
import type { ReadCalls } from '../../../src/io/files/uncached-reads.ts';
import * as uncached from '../../../src/io/files/uncached-reads.ts';
import { enableDirectIo } from '../../../src/io/open/direct-io.ts';
import { isLockedElsewhere } from '../../../src/io/open/file-locks.ts';
import type { OpenDevice } from '../../../src/io/open/open-device.ts';
import { openDataPath } from '../../../src/legs/data-path.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import {
  atEnd,
  attachLoop,
  missing,
  noLoopDevices,
  openLeg,
  scratchFile,
  testUnless,
} from '../scratch-devices.ts';
import { noRing } from '../uring/ring-for-test.ts';

const MIB = 1024 * 1024;
const DATA = Buffer.alloc(4 * MIB, 'one long write leaves large folios');
const [OFFSET, LENGTH] = [byteOffset(MIB + 4096), 8192];

type Way = 'copy worker' | 'fs' | 'uring' | 'uring, direct';
const WAYS: readonly Way[] =
  noRing === null ? ['copy worker', 'fs', 'uring', 'uring, direct'] : ['copy worker', 'fs'];

async function readUncached(device: OpenDevice, way: Way): Promise<Buffer> {
  const place = { device, offsetBytes: byteCount(0) };
  const [direct = null] = way === 'uring, direct' ? enableDirectIo([place], []) : [];
  const legs = [{ ...place, direct, end: null }];
  const io = openDataPath({ backend: way.startsWith('uring') ? 'uring' : 'fs', direct: false });
  const access =
    way === 'copy worker'
      ? new DescriptorAccess(legs, (_, call) => call())
      : io.openBackend(legs, null);
  const into = Buffer.alloc(LENGTH);
  const leg = legIndex(0);
  const read: ReadOperation = { kind: 'read', leg, offset: OFFSET, into, uncached: true };
  const error = await new Promise((done: Done) => access.submit(read, done));
  io.close();
  expect(error, way).toBeNull();
  return into;
}

function sectorsRead(disk: string): number {
  const values = fs.readFileSync(`/sys/block/${path.basename(disk)}/stat`, 'utf8');
  return Number(values.trim().split(/\s+/)[2]);
}

function fileOn(disk: string, type: string, options: string): string {
  const directory = scratchDirectory();
  execFileSync(`mkfs.${type}`, ['-q', ...(type === 'ext4' ? ['-b', '4096'] : []), disk]);
  execFileSync('mount', ['-o', options, disk, directory]);
  atEnd(() => spawnSync('umount', ['--lazy', directory]));
  return scratchFile(directory, 'leg.img', DATA.length);
}

function noFileSystem(type: string): string | null {
  const isKnown = fs.readFileSync('/proc/filesystems', 'utf8').includes(`\t${type}\n`);
  return missing(`mkfs.${type}`) ?? (isKnown ? null : `needs ${type} in the kernel`);
}

for (const [type, options] of [
  [null, 'no file system'],
  ['xfs', 'defaults'],
  ['ext4', 'defaults'],
  // These two accept O_DIRECT, but read through the page cache.
  ['ext4', 'data=journal'],
  ['btrfs', 'compress-force'],
] as const) {
  const name = `cached data is read from the disk: ${type ?? 'a disk'}, ${options}`;
  testUnless(noLoopDevices ?? (type && noFileSystem(type)))(name, async () => {
    const disk = attachLoop(scratchFile(scratchDirectory(), 'disk', 320 * MIB));
    const file = type === null ? disk : fileOn(disk, type, options);
    const device = openLeg(file);
    fs.writeSync(device.fd, DATA, 0, DATA.length, 0);
    fs.fsyncSync(device.fd);
    execFileSync('sync', ['--file-system', type === null ? '/dev' : file]);
    const cached = fs.openSync(file, 'r');
    onTestFinished(() => fs.closeSync(cached));
    for (const way of WAYS) {
      fs.readSync(cached, Buffer.alloc(DATA.length), 0, DATA.length, 0);
      const before = sectorsRead(disk);
      expect(await readUncached(device, way)).toEqual(DATA.subarray(OFFSET, OFFSET + LENGTH));
      await vi.waitFor(
        () => expect(sectorsRead(disk) - before, way).toBeGreaterThanOrEqual(4096 / SECTOR_BYTES),
        WAIT_LIMIT,
      );
    }
  });
}

testUnless(noLoopDevices)(
  'a copier does not open a disk again that it uses with direct I/O',
  () => {
    const disk = attachLoop(scratchFile(scratchDirectory(), 'disk', DATA.length));
    const place = { device: openLeg(disk), offsetBytes: byteCount(0) };
    fs.writeSync(place.device.fd, DATA, 0, DATA.length, 0);
    const [direct] = enableDirectIo([place], []);
    const access = new DescriptorAccess([{ ...place, direct, end: null }], (_, call) => call());
    const open = vi.spyOn(fs, 'openSync');
    onTestFinished(() => open.mockRestore());
    const read = (offset: number, into: Uint8Array): void => {
      const done = vi.fn();
      const where = { leg: legIndex(0), offset: byteOffset(offset) };
      access.submit({ kind: 'read', ...where, into, uncached: true }, done);
      expect(done).toHaveBeenCalledWith(null);
      expect(Buffer.from(into)).toEqual(DATA.subarray(offset, offset + into.length));
    };
    const buffer = access.take().data(2 * LENGTH);
    read(OFFSET, buffer.subarray(LENGTH));
    expect(open).not.toHaveBeenCalled();
    // Direct I/O would refuse each of these.
    read(OFFSET + 1, buffer);
    read(OFFSET, buffer.subarray(0, 100));
    read(OFFSET, buffer.subarray(1, 1 + LENGTH));
  },
);

test('an uncached read returns unflushed writes, and keeps the lock', async () => {
  const file = scratchFile(scratchDirectory(), 'leg.img', DATA.length);
  const device = openLeg(file);
  const other = fs.openSync(file, 'r+');
  onTestFinished(() => fs.closeSync(other));
  for (const way of WAYS) {
    const data = Buffer.alloc(LENGTH, way);
    fs.writeSync(other, data, 0, LENGTH, OFFSET);
    expect(await readUncached(device, way)).toEqual(data);
    expect(isLockedElsewhere(other, 'write'), way).toBe(true);
  }
});

test('a leg that cannot be opened again is read through its own descriptor', async () => {
  const file = scratchFile(scratchDirectory(), 'leg.img', DATA.length, 7);
  const device = openLeg(file);
  const refusal = Object.assign(new Error('EINVAL'), { errno: -22 });
  const open = vi.spyOn(fs, 'openSync').mockImplementation(() => {
    throw refusal;
  });
  onTestFinished(() => open.mockRestore());
  expect(await readUncached(device, 'copy worker')).toEqual(Buffer.alloc(LENGTH, 7));
  expect(open).toHaveBeenCalled();
});

test.each([
  ['EINVAL', 'its file system refuses O_DIRECT', null],
  ['EACCES', 'its lock is mandatory, as on SMB', null],
  ['EIO', 'its disk fails', 'EIO'],
] as const)('a second descriptor gets %s because %s: the error is %s', async (code, _, result) => {
  const device = openLeg(scratchFile(scratchDirectory(), 'leg.img', DATA.length, 7));
  const calls: ReadCalls = {
    ...uncached.POOL_CALLS,
    read: (fd, into, position, ended) =>
      fd === device.fd
        ? uncached.POOL_CALLS.read(fd, into, position, ended)
        : ended(-os.constants.errno[code]),
  };
  const into = Buffer.alloc(LENGTH);
  const error = await new Promise<IoError | null>((done) =>
    uncached.readUncached(calls, device, into, OFFSET, done),
  );
  expect(error?.code ?? null).toBe(result);
  expect(into).toEqual(Buffer.alloc(LENGTH, result === null ? 7 : 0));
});
