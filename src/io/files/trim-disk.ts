/**
 * Makes a range read as zeroes on a disk that can discard, but does not promise zeroes afterwards:
 *
 *   BLKDISCARD ─▶ read it back, past the page cache ─▶ write zeroes where it has anything else
 *
 * Most SATA SSDs and thin disks return zeroes after a discard, so nothing is written. Linux no longer
 * says which do: `discard_zeroes_data` is always 0.
 *
 * Source: Linux blk_ioctl_discard in block/ioctl.c; Documentation/ABI/stable/sysfs-block.
 */
import { type ByteRange, endOf, unitsOf } from '../../core/byte-ranges.ts';
import type { IoError } from '../backend.ts';
import { areZeroes } from '../block-digests.ts';
import { BlockSet } from '../copy/differing-blocks.ts';
import type { OpenDevice } from '../open/open-device.ts';
import { discardAsync, pageAlignedBuffer } from '../syscalls/file-calls.ts';
import { splitAtBlocks, type Zeroing } from './allocation.ts';
import { beginFallocate, endFallocate } from './cached-reads.ts';
import { POOL_CALLS, readUncached } from './uncached-reads.ts';

const PART_BYTES = 4 * 1024 * 1024;
/**
 * A thin disk frees only whole chunks, so it may keep this much at each end of a range. A virtual disk
 * does not report the chunks of its host.
 */
const EDGE_BYTES = 512 * 1024;

const idleBuffers = new WeakMap<OpenDevice, Buffer>();
const keepingData = new WeakSet<OpenDevice>();

/** It has kept data in the middle of a trim. Further ones would wear the disk for nothing. */
export const keepsDiscardedData = (device: OpenDevice): boolean => keepingData.has(device);

/** Only a write that fails is an error. */
export async function trimDisk(
  device: OpenDevice,
  zeroing: Zeroing,
  range: ByteRange,
): Promise<IoError | null> {
  const { body } = splitAtBlocks(device.blockBytes, range);
  // The call drops pages of the cache, as fallocate does.
  beginFallocate(device);
  await discardAsync(device.fd, body.offset, body.length);
  endFallocate(device);
  for (const part of unitsOf(range, PART_BYTES)) {
    const found = await findData(device, part);
    if (found?.some((kept) => isInMiddle(kept, range))) keepingData.add(device);
    // A read that fails says nothing about what the disk does with discards.
    for (const kept of found ?? [part]) {
      const error = await new Promise<IoError | null>((ended) => zeroing.write(kept, ended));
      if (error !== null) return error;
    }
  }
  return null;
}

const isInMiddle = (kept: ByteRange, range: ByteRange): boolean =>
  endOf(kept) > range.offset + EDGE_BYTES && kept.offset < endOf(range) - EDGE_BYTES;

/**
 * The blocks that do not read as zeroes; null if `part` cannot be read. Zeroes in the other blocks would
 * allocate them again.
 */
async function findData(device: OpenDevice, part: ByteRange): Promise<ByteRange[] | null> {
  // A trim that has timed out may still use its buffer.
  const buffer = idleBuffers.get(device) ?? pageAlignedBuffer(PART_BYTES);
  idleBuffers.delete(device);
  const into = buffer.subarray(0, part.length);
  const aligned = part.offset % device.blockBytes === 0 ? buffer : undefined;
  const error = await new Promise<IoError | null>((ended) =>
    readUncached(POOL_CALLS, device, into, part.offset, ended, aligned),
  );
  idleBuffers.set(device, buffer);
  if (error !== null) return null;
  if (areZeroes(into)) return [];
  return new BlockSet(part, (from, to) => !areZeroes(into, from, to)).ranges();
}
