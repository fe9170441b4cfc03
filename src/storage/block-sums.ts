/**
 * Computes the checksums of blocks: their CRC-32 (as in zlib), XORed with that of zeroes. They are
 * stored, so the definition does not change.
 *
 * It is not CRC-32C, because ext4 ends blocks with their own CRC-32C, and all of these would have
 * one sum.
 */
import { createRequire } from 'node:module';
import zlib from 'node:zlib';
import type { Sum } from '../sums.ts';
import { IMPOSSIBLE_SUM, UNKNOWN_SUM } from '../sums.ts';
import { BLOCK_BYTES_MAX } from '../units.ts';

type Crc = (bytes: Uint8Array) => number;

/** The unit that has a checksum. */
export const SUM_BLOCK_BYTES = BLOCK_BYTES_MAX;

let compute: Crc | null = null;
let crcOfZeroBlock: number | null = null;

/** The optional package is several times faster than zlib, and computes the same values. */
function loadCrc(): Crc {
  try {
    return createRequire(import.meta.url)('@node-rs/crc32').crc32;
  } catch {
    return zlib.crc32;
  }
}

/** As a signed number. */
export function crc32(bytes: Uint8Array): number {
  compute ??= loadCrc();
  return compute(bytes) | 0;
}

/** The last block of a mirror may be shorter than the others. */
export function sumOf(block: Uint8Array): Sum {
  const { length } = block;
  crcOfZeroBlock ??= crc32(new Uint8Array(SUM_BLOCK_BYTES));
  const ofZeroes = length === SUM_BLOCK_BYTES ? crcOfZeroBlock : crc32(new Uint8Array(length));
  const sum = crc32(block) ^ ofZeroes;
  return sum === UNKNOWN_SUM || sum === IMPOSSIBLE_SUM ? IMPOSSIBLE_SUM - 1 : sum;
}

/** `data` begins with a block. */
export function sumsOf(data: Uint8Array): Sum[] {
  if (data.length === SUM_BLOCK_BYTES) return [sumOf(data)];
  const { buffer, byteOffset, length } = data;
  const sums: Sum[] = [];
  for (let at = 0; at < length; at += SUM_BLOCK_BYTES) {
    const blockBytes = Math.min(SUM_BLOCK_BYTES, length - at);
    sums.push(sumOf(new Uint8Array(buffer, byteOffset + at, blockBytes)));
  }
  return sums;
}
