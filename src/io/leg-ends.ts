/**
 * Detects that a leg has become shorter than the mirror while in use: a file was truncated, or a
 * volume reduced.
 *
 *   before      ████████████████████
 *   truncated   ███████                 reads after the new end fail
 *   written     ███████░░░░░░░░░░█      a later write lengthens the file; the hole reads as zeroes, without an error
 *
 * So the size is checked regularly, before a file's data with zeroes is returned, and before a write to the
 * last byte, which would hide the loss. Sizes that a network or another process determines are only
 * checked regularly, because that may block.
 *
 * Behind a loop device the size of its file counts, too.
 */

import fs from 'node:fs';
import type { ByteCount, LegIndex } from '../core/units.ts';
import { END_OF_DEVICE, type IoError } from './backend.ts';
import { backingFileOf, blockNumberIn, identityAt } from './identity/device-identity.ts';
import { blockDeviceSize } from './identity/disk.ts';
import { fileSystemOf } from './open/device-properties.ts';
import type { OpenDevice } from './open/open-device.ts';
import { seekEnd } from './syscalls/file-calls.ts';
import { ioError, ioErrorOfCause } from './syscalls/io-error.ts';

/** The end of a leg. Plain data, so that it can be sent to other threads. */
export interface LegEnd {
  readonly fd: number;
  /** The size that `fd` needs. */
  readonly bytes: number;
  /** Determining the size may block. */
  readonly mayStall: boolean;
  readonly isFile: boolean;
  /** `fd` was opened for this purpose only. */
  readonly isOwn: boolean;
  /** The loop device over the file. It has a size of its own. */
  readonly loop?: LegEnd;
}

interface Leg {
  readonly device: OpenDevice;
  readonly offsetBytes: ByteCount;
}

const CHECK_MS = 100;
/** Divides the size of a page on all machines. */
const PAGE_BYTES_MIN = 4096;

export class LegEnds {
  readonly ends: readonly LegEnd[];
  readonly #report: (leg: LegIndex) => void;
  readonly #pending = new Set<LegEnd>();
  #nextAt = 0;
  #isClosed = false;

  /** `report` is called by `tick` for each leg that is too short. */
  constructor(legs: readonly Leg[], sizeBytes: ByteCount, report: (leg: LegIndex) => void) {
    this.ends = legs.map(({ device, offsetBytes }) => findEnd(device, offsetBytes + sizeBytes));
    this.#report = report;
  }

  /** `elapsed`: milliseconds of any monotonic clock. */
  tick(elapsed: number): void {
    if (elapsed < this.#nextAt) return;
    this.#nextAt = elapsed + CHECK_MS;
    for (const [index, end] of this.ends.entries()) {
      const leg = index as LegIndex;
      if (end.mayStall) this.#checkLater(leg, end);
      else if (isShort(end)) this.#report(leg);
    }
  }

  /** True if the leg is shorter than the mirror; false also if that is not known without blocking. */
  isShort(leg: LegIndex): boolean {
    const end = this.ends[leg];
    return end !== undefined && !end.mayStall && isShort(end);
  }

  /** Gives the leg its size again; its end is a hole. `deleted`: its file has no name, and is left alone. */
  lengthen(leg: LegIndex, done: (outcome: IoError | 'deleted' | null) => void): void {
    const end = this.ends[leg] as LegEnd;
    const { fd, bytes, loop } = end;
    fs.fstat(fd, (_, stat) => {
      if (stat?.isFile() && stat.nlink === 0) return done('deleted');
      // Only its owner can enlarge a block device. Writes beyond its end would fail as if it were full.
      const disk = stat?.isBlockDevice() ? end : loop;
      if (disk !== undefined && isShort(disk))
        return done(ioError(END_OF_DEVICE, `leg ${leg} is shorter than the mirror`));
      // A remote leg, whose descriptor is /dev/null, is used only while it has its size.
      const isRemote = stat?.isCharacterDevice();
      if (isRemote || disk === end || (stat?.isFile() && stat.size >= bytes)) return done(null);
      fs.ftruncate(fd, bytes, (cause) =>
        done(cause && ioErrorOfCause(cause, `leg ${leg}: extend`)),
      );
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const { fd, isOwn, mayStall } of this.ends) {
      if (isOwn && mayStall) fs.close(fd, () => {});
      else if (isOwn) fs.closeSync(fd);
    }
  }

  #checkLater(leg: LegIndex, end: LegEnd): void {
    if (this.#pending.has(end)) return;
    this.#pending.add(end);
    fs.fstat(end.fd, (_, stat) => {
      this.#pending.delete(end);
      if (!this.#isClosed && stat !== undefined && stat.size < end.bytes) this.#report(leg);
    });
  }
}

/** A block device without a size has been removed; its operations fail. */
export function isShort({ fd, bytes, isFile, loop }: LegEnd): boolean {
  if (loop !== undefined && isShort(loop)) return true;
  // lseek on a block device waits for a lock, which a request that hangs may hold.
  const found = isFile ? seekEnd(fd) : blockDeviceSize(fd);
  const size = typeof found === 'number' ? found : found.sizeBytes;
  return size < bytes && (size > 0 || (isFile && size === 0));
}

function findEnd({ fd, kind, identity, isWritable, traits }: OpenDevice, bytes: number): LegEnd {
  const file = kind === 'block' ? backingFileOf(blockNumberIn(identity.id)) : null;
  if (file !== null && identityAt(file)?.id === identity.storage) {
    try {
      const backing = fs.openSync(file, isWritable ? fs.constants.O_RDWR : fs.constants.O_RDONLY);
      const { mayStall } = fileSystemOf(file);
      const place = { fd: backing, bytes: identity.storageOffset + bytes };
      const loop = { fd, bytes, mayStall: false, isFile: false, isOwn: false };
      return { ...place, mayStall, isFile: true, isOwn: true, loop };
    } catch {
      // Users of a loop device may lack permission for its backing file.
    }
  }
  const isFile = kind === 'file';
  return { fd, bytes, mayStall: isFile && traits.mayStall, isFile, isOwn: false };
}

/** A hole begins with a page of zeroes, or with the rest of one. */
export function mayContainHole(data: Uint8Array): boolean {
  for (let at = 0; at < data.length; at += PAGE_BYTES_MIN) if (isZero(data, at)) return true;
  return isZero(data, Math.max(0, data.length - 4));
}

function isZero(data: Uint8Array, at: number): boolean {
  return !(data[at] || data[at + 1] || data[at + 2] || data[at + 3]);
}
