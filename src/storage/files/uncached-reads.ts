/**
 * Reads from the device instead of the page cache, in libuv's thread pool.
 *
 * Each read opens the device again with O_DIRECT, so the descriptor of the backend keeps its mode.
 * Linux first writes the dirty pages of the range, so the result includes all writes that have
 * ended. An unreadable sector fails only the reads that include it; through the page cache it fails
 * its whole folio, which may be megabytes long.
 *
 * Source: Linux blkdev_read_iter in block/fops.c, __iomap_dio_rw in fs/iomap/direct-io.c.
 */
import fs from 'node:fs';
import type { IoError } from '../backend.ts';
import type { OpenDevice } from '../open/open-device.ts';
import { pathOfDescriptor } from '../open/side-flush.ts';
import { fadviseAsync, pageAlignedBuffer, systemPageBytes } from '../syscalls/file-calls.ts';
import { ioErrorOfCause } from '../syscalls/io-error.ts';

/** 'cached': direct I/O cannot read the range, so the caller reads it through the page cache. */
type Ended = (result: IoError | null | 'cached') => void;

const PART_BYTES = 1024 * 1024;
const IDLE_BUFFERS_MAX = 4;
const idleBuffers: Buffer[] = [];

/** `into` may be any memory. Before 'cached', the clean pages of the range are dropped. */
export function readUncached(
  device: OpenDevice,
  into: Uint8Array,
  position: number,
  ended: Ended,
): void {
  const dropPages = (): void => {
    const { start, end } = wholeBlocks(systemPageBytes(), position, into.length);
    fadviseAsync(device.fd, 'dontNeed', start, end - start, () => ended('cached'));
  };
  const flags = fs.constants.O_RDONLY | fs.constants.O_DIRECT;
  fs.open(pathOfDescriptor(device.fd), flags, (cause, fd) => {
    if (cause !== null) return dropPages();
    const buffer = idleBuffers.pop() ?? pageAlignedBuffer(PART_BYTES);
    const side = { fd, path: device.path, blockBytes: device.blockBytes, buffer };
    readParts(side, into, position, (result) => {
      if (idleBuffers.length < IDLE_BUFFERS_MAX) idleBuffers.push(buffer);
      fs.close(fd, () => (result === 'cached' ? dropPages() : ended(result)));
    });
  });
}

interface SideFile {
  readonly fd: number;
  readonly path: string;
  readonly blockBytes: number;
  readonly buffer: Buffer;
}

function readParts(side: SideFile, into: Uint8Array, position: number, ended: Ended): void {
  const { start, end } = wholeBlocks(side.blockBytes, position, into.length);
  const skipped = position - start;
  const wanted = Math.min(into.length, PART_BYTES - skipped);
  fs.read(side.fd, side.buffer, 0, Math.min(end - start, PART_BYTES), start, (cause, count) => {
    // The disk below a file may have larger blocks than a sector.
    if (cause?.code === 'EINVAL' && side.blockBytes < systemPageBytes()) {
      return readParts({ ...side, blockBytes: systemPageBytes() }, into, position, ended);
    }
    if (cause !== null && cause.code !== 'EINVAL') {
      return ended(ioErrorOfCause(cause, `${side.path}: read at byte ${position}`));
    }
    if (cause !== null || count < skipped + wanted) return ended('cached');
    into.set(side.buffer.subarray(skipped, skipped + wanted));
    if (wanted === into.length) ended(null);
    else readParts(side, into.subarray(wanted), position + wanted, ended);
  });
}

function wholeBlocks(blockBytes: number, position: number, length: number) {
  const end = Math.ceil((position + length) / blockBytes) * blockBytes;
  return { start: position - (position % blockBytes), end };
}
