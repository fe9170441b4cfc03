/**
 * Extends the leg files and the dirty log of a mirror that becomes larger. Files are never
 * shortened.
 *
 * The bits of the log are kept; the next activation writes the new region count
 * (engine/log/log-resume.ts). A last region that was shorter than the others gets additional bytes,
 * so its bit is no longer valid and it becomes dirty:
 *
 *   regions    0     1     2 (short)
 *   before   ├─────┼─────┼───┤
 *   after    ├─────┼─────┼─────┼─────┤      2 is marked dirty, 3 is dirty because it is new
 */

import fs from 'node:fs';
import { command, step } from '../core/advice.ts';
import { MirrorError, tryOrNull } from '../core/errors.ts';
import { commandTo } from '../core/operation.ts';
import { RegionGeometry } from '../core/region-geometry.ts';
import { type RegionCount, type RegionIndex, regionIndex } from '../core/units.ts';
import type { LengthenedFile } from '../daemon/control/protocol/change-plan.ts';
import { cleanBitsIn, logImageBytes } from '../engine/log/disk-format.ts';
import { statOf } from '../io/identity/device-identity.ts';
import { LARGER_FILES, whyTooLarge } from '../io/open/file-size-limit.ts';
import type { OpenDevice } from '../io/open/open-device.ts';
import { flushAsideSync } from '../io/open/side-flush.ts';
import { pageAlignedBuffer, pageAlignedCopy } from '../io/syscalls/file-calls.ts';
import { formatCause } from '../io/syscalls/io-error.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { wordForLeg } from '../schema/leg-names.ts';

export interface LogGrowth {
  /** The size that the log needs. */
  readonly bytes: number;
  /** The number of regions before the change. */
  readonly regionCount: RegionCount;
  /** The last region if it gets additional bytes. */
  readonly extendedRegion: RegionIndex | null;
}

/**
 * The image files that are too short. Throws LEG_WRITE_FAILED unless they can be extended, and
 * LEG_TOO_SMALL unless they may.
 */
export function planFileGrowth(
  { name, legs, sizeBytes }: MirrorDefinition,
  isAllowed: boolean,
): readonly LengthenedFile[] {
  const sizes = new Map<string, number>();
  for (const [leg, { path, offsetBytes }] of legs.entries()) {
    const stat = statOf(path);
    const end = offsetBytes + sizeBytes;
    if (stat?.isFile() !== true || stat.size >= end) continue;
    const why = whyTooLarge(path, end);
    if (why !== null) {
      const move = `first move the leg to a disk, or to ${LARGER_FILES}, and wait until it is copied: `;
      const hint = [step(move, commandTo.replace(name, wordForLeg(legs, leg)))];
      const facts = { path, sizeBytes: end };
      throw new MirrorError('LEG_WRITE_FAILED', `cannot extend ${path}: ${why}`, facts, hint);
    }
    sizes.set(path, Math.max(end, sizes.get(path) ?? 0));
    if (isAllowed) continue;
    const message = `leg ${path} has ${stat.size} bytes, but ${end} are needed`;
    const hint = [
      step(
        'to extend the image files: ',
        command`mirrorctl resize ${name} ${sizeBytes} --grow-legs`,
      ),
    ];
    const facts = { path, sizeBytes: Number(stat.size), wantedBytes: end };
    throw new MirrorError('LEG_TOO_SMALL', message, facts, hint);
  }
  return [...sizes].map(([path, bytes]) => ({ path, sizeBytes: bytes }));
}

/** Throws LEG_NOT_FOUND for an open file that is too short, and that `planFileGrowth` has not found. */
export function refuseLostFiles(
  { name, legs, sizeBytes }: MirrorDefinition,
  devices: readonly OpenDevice[],
  fileGrowth: readonly LengthenedFile[],
): void {
  for (const [leg, { path, offsetBytes }] of legs.entries()) {
    const device = devices[leg];
    if (device?.kind !== 'file' || fileGrowth.some((file) => file.path === path)) continue;
    const stat = fs.fstatSync(device.fd);
    if (!stat.isFile() || stat.size >= offsetBytes + sizeBytes) continue;
    const message = `leg ${path} is too small, and was deleted, renamed or replaced`;
    const hint = [
      step('put it back, or replace it: ', commandTo.replace(name, wordForLeg(legs, leg))),
    ];
    throw new MirrorError('LEG_NOT_FOUND', message, { path }, hint);
  }
}

/**
 * Durable when it returns. Throws LEG_WRITE_FAILED. `backups`: the paths of files that only an early
 * time of modification tells from a leg that was written by others; they keep that time.
 */
export function growFiles(
  devices: readonly OpenDevice[],
  fileGrowth: readonly LengthenedFile[],
  backups: readonly string[] = [],
): void {
  for (const { path, sizeBytes } of fileGrowth) {
    const device = devices.find((one) => one.path === path);
    if (device !== undefined) growFile(device, sizeBytes, backups.includes(path));
  }
}

function growFile(device: OpenDevice, sizeBytes: number, keepsTime = false): void {
  const { path, fd } = device;
  try {
    const before = fs.fstatSync(fd);
    if (before.size >= sizeBytes) return;
    flushAsideSync(device, () => {
      fs.ftruncateSync(fd, sizeBytes);
      if (keepsTime) restoreTime(fd, before);
    });
  } catch (cause) {
    const message = `cannot extend ${path} to ${sizeBytes} bytes: ${formatCause(cause)}`;
    const hint = 'check that the file system supports files of this size';
    throw new MirrorError('LEG_WRITE_FAILED', message, { path, sizeBytes }, hint, cause);
  }
}

function restoreTime(fd: number, { atime, mtimeMs }: fs.Stats): void {
  // Node.js cannot set nanoseconds, and rounding must not make the time later.
  const mtime = new Date(mtimeMs - 1);
  // Only the owner may set the time. The next activation then asks about the leg.
  tryOrNull(() => fs.futimesSync(fd, atime, mtime));
}

/** Null if the log can stay as it is. Throws LOG_TOO_SMALL for a block device. */
export function planLogGrowth(
  before: MirrorDefinition,
  next: MirrorDefinition,
  { path, kind, sizeBytes, blockBytes }: OpenDevice,
): LogGrowth | null {
  const current = RegionGeometry.of(before.sizeBytes, before.regionSizeBytes);
  const larger = RegionGeometry.of(next.sizeBytes, next.regionSizeBytes);
  const bytes = logImageBytes(larger.regionCount, blockBytes);
  if (sizeBytes < bytes && kind === 'block') {
    const message = `log ${path} has ${sizeBytes} bytes, but ${larger.regionCount} regions need ${bytes}`;
    const facts = { path, sizeBytes, wantedBytes: bytes };
    throw new MirrorError('LOG_TOO_SMALL', message, facts, 'use a larger device for the log');
  }
  const last = regionIndex(current.regionCount - 1);
  const isExtended = larger.contains(last) && larger.firstGrown(current) === last;
  if (sizeBytes >= bytes && !isExtended) return null;
  return { bytes, regionCount: current.regionCount, extendedRegion: isExtended ? last : null };
}

/** The content of the log after `growLog`. */
export function growLogImage(
  image: Uint8Array,
  { bytes, regionCount, extendedRegion }: LogGrowth,
): Uint8Array {
  const grown = new Uint8Array(Math.max(bytes, image.length));
  grown.set(image);
  if (extendedRegion !== null) cleanBitsIn(grown, regionCount).clear(extendedRegion);
  return grown;
}

/** Durable when it returns. Throws LEG_WRITE_FAILED or LOG_WRITE_FAILED. */
export function growLog(device: OpenDevice, growth: LogGrowth): void {
  if (device.kind === 'file') growFile(device, growth.bytes);
  if (growth.extendedRegion === null) return;
  try {
    // The log of an active mirror may use direct I/O.
    const image = pageAlignedBuffer(logImageBytes(growth.regionCount, device.blockBytes));
    fs.readSync(device.fd, image, 0, image.length, 0);
    const written = pageAlignedCopy(growLogImage(image, { ...growth, bytes: 0 }));
    flushAsideSync(device, () => fs.writeSync(device.fd, written, 0, image.length, 0));
  } catch (cause) {
    const { path } = device;
    const message = `cannot write ${path}: ${formatCause(cause)}`;
    throw new MirrorError('LOG_WRITE_FAILED', message, { path }, 'the mirror is unchanged', cause);
  }
}
