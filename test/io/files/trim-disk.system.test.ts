import fs from 'node:fs';
import { expect, test } from 'vitest';
import type { ByteRange } from '../../../src/core/byte-ranges.ts';
import { cachedZeroing, type Zeroing } from '../../../src/io/files/allocation.ts';
import { keepsDiscardedData, trimDisk } from '../../../src/io/files/trim-disk.ts';
import type { OpenDevice } from '../../../src/io/open/open-device.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import {
  attachLoop,
  bytesAt,
  noLoopDevices,
  openLeg,
  scratchFile,
  testUnless,
} from '../scratch-devices.ts';

const KIB = 2 ** 10;
const MIB = 2 ** 20;
const SIZE = 8 * MIB;
const RANGE = { offset: MIB, length: 6 * MIB };

/** Returns the ranges to which zeroes were written. */
async function trim(device: OpenDevice, range: ByteRange): Promise<ByteRange[]> {
  const written: ByteRange[] = [];
  const { blockBytes, write } = cachedZeroing(device);
  const zeroing: Zeroing = {
    blockBytes,
    write: (part, ended) => {
      written.push(part);
      write(part, ended);
    },
  };
  expect(await trimDisk(device, zeroing, range)).toBeNull();
  return written;
}

/** A file refuses BLKDISCARD, so it is like a disk that keeps its data. */
function diskThatKeeps(ranges: readonly ByteRange[]): OpenDevice {
  const device = openLeg(scratchFile(scratchDirectory(), 'disk', SIZE));
  for (const { offset, length } of ranges)
    fs.writeSync(device.fd, Buffer.alloc(length, 7), 0, length, offset);
  return device;
}

testUnless(noLoopDevices)(
  'a trim frees the space of a disk, drops what is cached, and writes only parts of sectors',
  async () => {
    const file = scratchFile(scratchDirectory(), 'disk', SIZE, 7);
    const device = openLeg(attachLoop(file));
    fs.writeSync(device.fd, Buffer.alloc(MIB, 9), 0, MIB, 2 * MIB);
    expect(await trim(device, RANGE)).toEqual([]);
    expect(fs.statSync(file).blocks * 512).toBeLessThan(3 * MIB);

    const end = RANGE.offset + RANGE.length + 700;
    const written = await trim(device, { offset: MIB, length: end - MIB });
    expect(written).toEqual([{ offset: end - 700, length: 700 }]);
    expect(bytesAt(device.path, 0, SIZE)).toEqual(Buffer.alloc(SIZE, 7).fill(0, MIB, end));
    expect(keepsDiscardedData(device)).toBe(false);
  },
);

test('a disk that keeps discarded data gets zeroes only there, and is marked', async () => {
  const kept = [{ offset: 3 * MIB, length: 8 * KIB }];
  const device = diskThatKeeps(kept);
  expect(await trim(device, RANGE)).toEqual(kept);
  expect(bytesAt(device.path, 0, SIZE)).toEqual(Buffer.alloc(SIZE));
  expect(keepsDiscardedData(device)).toBe(true);
});

test('a disk that frees only whole chunks, and so keeps the ends of a range, is not marked', async () => {
  const kept = [MIB, 7 * MIB - 256 * KIB].map((offset) => ({ offset, length: 256 * KIB }));
  const device = diskThatKeeps(kept);
  expect(await trim(device, RANGE)).toEqual(kept);
  expect(keepsDiscardedData(device)).toBe(false);
});

test('a range that cannot be read back gets zeroes, and does not mark the disk', async () => {
  const beyond = { offset: SIZE, length: 2 * MIB };
  const device = diskThatKeeps([]);
  expect(await trim(device, beyond)).toEqual([beyond]);
  expect(keepsDiscardedData(device)).toBe(false);
});
