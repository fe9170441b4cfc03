/** Reads the dirty log of a mirror from its file or device. */
import { createHash } from 'node:crypto';
import { readSync } from 'node:fs';
import { MirrorError } from '../../core/errors.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import type { LogImage } from '../../engine/activation/activation-plan.ts';
import { logImageBytes } from '../../engine/log/disk-format.ts';
import type { OpenDevice } from '../../io/open/open-device.ts';
import { fadviseSync, pageAlignedBuffer } from '../../io/syscalls/file-calls.ts';
import { formatCause } from '../../io/syscalls/io-error.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';

/**
 * The daemon may write the log with direct I/O (io/open/direct-io.ts). So the memory is aligned, and
 * pages that another reader has cached during such a write are dropped. Throws LOG_READ_FAILED.
 */
export function readLogArea(
  { sizeBytes, regionSizeBytes }: MirrorDefinition,
  { path, fd, blockBytes }: OpenDevice,
): LogImage {
  const { regionCount } = RegionGeometry.of(sizeBytes, regionSizeBytes);
  const bytes = pageAlignedBuffer(logImageBytes(regionCount, blockBytes));
  fadviseSync(fd, 'dontNeed', 0, 0);
  let filled = 0;
  try {
    for (let count = -1; count !== 0 && filled < bytes.length; filled += count) {
      count = readSync(fd, bytes, filled, bytes.length - filled, filled);
    }
  } catch (cause) {
    const hint = 'make it readable, then try again';
    throw new MirrorError(
      'LOG_READ_FAILED',
      `cannot read ${path}: ${formatCause(cause)}`,
      { path },
      hint,
      cause,
    );
  }
  return logImage(path, new Uint8Array(bytes.subarray(0, filled)), blockBytes);
}

export function logImage(path: string, bytes: Uint8Array, blockBytes: number): LogImage {
  return { path, bytes, blockBytes, hash: createHash('sha256').update(bytes).digest('hex') };
}
