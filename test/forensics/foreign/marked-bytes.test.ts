import { expect, test } from 'vitest';
import { readMarkedBytes } from '../../../src/forensics/foreign/raid-members.ts';

const MIB = 2 ** 20;
const ARRAY = { sizeBytes: 16 * MIB, events: 0 };

/** A volume of 1 MiB that begins with a bitmap of chunks of 1 MiB, in which the second one is marked. */
function volumeClaiming(chunkCount: number) {
  const bytes = Buffer.alloc(MIB);
  bytes.write('bitm');
  bytes.writeUInt32LE(4, 4);
  bytes.writeBigUInt64LE(BigInt((chunkCount * MIB) / 512), 40);
  bytes.writeUInt32LE(MIB, 52);
  bytes[256] = 0b10;
  const lengths: number[] = [];
  const read = (offset: number, length: number) => {
    lengths.push(length);
    return bytes.subarray(offset, offset + length);
  };
  return { sizeBytes: MIB, read, lengths };
}

test('only the bits of the array are read, however many the header claims', () => {
  const volume = volumeClaiming(4_000_000);
  expect(readMarkedBytes(volume, 0, ARRAY)).toEqual([{ offset: MIB, length: MIB }]);
  expect(Math.max(...volume.lengths)).toBe(256 + 2);
});

test('a bitmap that would end behind its volume is not trusted', () => {
  expect(readMarkedBytes(volumeClaiming(9_000_000), 0, ARRAY)).toBe(null);
});
