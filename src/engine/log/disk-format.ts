/**
 * The disk format of the dirty log: encodes and decodes header and bits, without I/O.
 *
 *   byte 0            4         8             16         1024
 *   ├─────────────────┼─────────┼─────────────┼──────────┼─────────────────────────┬───────┤
 *   │ magic u32       │ version │ regions u64 │ unused   │ clean bits, 1 / region  │ slack │
 *   │ bytes "rRiM"    │ u32 = 2 │             │ 1008 B   │ whole 64-bit words      │       │
 *   └─────────────────┴─────────┴─────────────┴──────────┴─────────────────────────┴───────┘
 *                                              the image fills whole blocks of its device ─┘
 *
 * All integers are little-endian on every host. A *set* bit means that the region was in sync
 * without a write in flight, so with an all-zero log every region is copied. Unused bytes and slack
 * are ignored and preserved.
 *
 * Not recorded: region size, mirror size, legs, primary, checksum.
 *
 * Compatible with: Linux 6.12 drivers/md/dm-log.c (`log_header_disk`, `LOG_OFFSET`,
 * `create_log_context`). The region count in a header is a `bigint`, because a damaged one can have
 * any value; `plausibleRegionCount` validates it.
 */
import { invariant } from '../../core/invariant.ts';
import type { ByteCount, RegionCount } from '../../core/units.ts';
import { byteCount, REGION_COUNT_MAX, regionCount, SECTOR_BYTES } from '../../core/units.ts';
import { bitsetBytes, RegionBitset } from './region-bitset.ts';

export const LOG_MAGIC = 0x4d695272;
export const LOG_VERSION = 2;
/** Old kernels wrote version 1 in host order; on little-endian hosts that is the same as 2. */
export const LOG_VERSION_LITTLE_ENDIAN_ONLY = 1;
/** Written by LVM into a new log; the kernel then uses all bits. */
export const LVM_NEW_REGION_COUNT = 2n ** 64n - 1n;

export const HEADER_BYTES = 16;
export const CLEAN_BITS_OFFSET = 1024;

/** The first 16 bytes, as found. */
export interface LogHeader {
  readonly magic: number;
  readonly version: number;
  readonly regionCount: bigint;
}

/** Size of the whole image; `blockBytes` is the logical block size of the log device. */
export function logImageBytes(count: RegionCount, blockBytes: ByteCount): ByteCount {
  invariant(blockBytes >= SECTOR_BYTES, 'logical blocks hold at least 512 bytes');
  const bitsEnd = CLEAN_BITS_OFFSET + bitsetBytes(count);
  return byteCount(Math.ceil(bitsEnd / blockBytes) * blockBytes);
}

export function decodeLogHeader(image: Uint8Array): LogHeader {
  invariant(image.length >= HEADER_BYTES, 'a log header has 16 bytes');
  const view = new DataView(image.buffer, image.byteOffset, HEADER_BYTES);
  return {
    magic: view.getUint32(0, true),
    version: view.getUint32(4, true),
    regionCount: view.getBigUint64(8, true),
  };
}

export function encodeLogHeader({ magic, version, regionCount }: LogHeader, image: Uint8Array) {
  invariant(image.length >= HEADER_BYTES, 'a log header has 16 bytes');
  const view = new DataView(image.buffer, image.byteOffset, HEADER_BYTES);
  view.setUint32(0, magic, true);
  view.setUint32(4, version, true);
  view.setBigUint64(8, regionCount, true);
}

/** Creates a log with the given bits, like a kernel on an empty device. */
export function encodeLog(cleanBits: RegionBitset, blockBytes: ByteCount): Uint8Array {
  const image = new Uint8Array(logImageBytes(cleanBits.regionCount, blockBytes));
  const regionCount = BigInt(cleanBits.regionCount);
  encodeLogHeader({ magic: LOG_MAGIC, version: LOG_VERSION, regionCount }, image);
  image.set(cleanBits.bytes, CLEAN_BITS_OFFSET);
  return image;
}

/** The header of the log of a new mirror. Zeroes follow it, so each region is dirty. */
export function newLogHeader(count: RegionCount): Uint8Array {
  const header = new Uint8Array(HEADER_BYTES);
  encodeLogHeader({ magic: LOG_MAGIC, version: LOG_VERSION, regionCount: BigInt(count) }, header);
  return header;
}

/** True for `newLogHeader` of any count, followed by zeroes. */
export function isNewLog(image: Uint8Array): boolean {
  if (image.length < HEADER_BYTES) return false;
  const { magic, version } = decodeLogHeader(image);
  const isHeader = magic === LOG_MAGIC && version === LOG_VERSION;
  return isHeader && image.subarray(HEADER_BYTES).every((byte) => byte === 0);
}

/** The byte of a log that holds the clean bit of a region, and the mask of that bit. */
export function cleanBitPosition(region: number): { readonly byte: number; readonly mask: number } {
  return { byte: CLEAN_BITS_OFFSET + Math.floor(region / 8), mask: 1 << (region % 8) };
}

/**
 * Returns the clean bits of `count` regions. They share memory with the image. Zeroes the padding
 * bits.
 */
export function cleanBitsIn(image: Uint8Array, count: RegionCount): RegionBitset {
  const end = CLEAN_BITS_OFFSET + bitsetBytes(count);
  invariant(image.length >= end, 'the image must hold all bits');
  return new RegionBitset(count, image.subarray(CLEAN_BITS_OFFSET, end));
}

export function isVersionKnown(version: number): boolean {
  return version === LOG_VERSION || version === LOG_VERSION_LITTLE_ENDIAN_ONLY;
}

/** Returns the region count of a header, or null if it exceeds the maximum. */
export function plausibleRegionCount(found: bigint): RegionCount | null {
  return found <= BigInt(REGION_COUNT_MAX) ? regionCount(Number(found)) : null;
}
