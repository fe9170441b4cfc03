/**
 * Reserves the space of a file of checksums. That of disks is reserved in full. That of images grows with their
 * data, unless it is small; only its directory and its journal are reserved, so the checksums that it has stay.
 */
import fs from 'node:fs';
import path from 'node:path';
import { type Advice, retry } from '../core/advice.ts';
import { type ByteRange, between, endOf } from '../core/byte-ranges.ts';
import { attempt, MirrorError, tryOrNull } from '../core/errors.ts';
import { quoted } from '../core/printable.ts';
import { formatBytes } from '../core/sizes.ts';
import { SECTOR_BYTES } from '../core/units.ts';
import type { StoredTable } from '../engine/checksums/stored-table.ts';
import { directoryRange } from '../engine/checksums/sum-directory.ts';
import { findRoom } from '../io/files/spare-room.ts';
import { identityAt, isSilent, statOf } from '../io/identity/device-identity.ts';
import { allocateSync, withOpenFile } from '../io/syscalls/file-calls.ts';
import { isNbdUri } from '../schema/nbd-uri.ts';
import type { SideContent } from './side-file.ts';
import { replaceFile } from './write-file.ts';

export interface Shortage {
  readonly directory: string;
  /** The size of the file once all blocks have data. */
  readonly neededBytes: number;
  readonly lackingBytes: number;
}

/** A loop device on a file counts as an image. */
export const hasDisk = (legs: readonly { readonly path: string }[]): boolean =>
  legs.some(
    (leg) =>
      !isNbdUri(leg.path) &&
      !isSilent(leg.path) &&
      identityAt(leg.path)?.storage.startsWith('block ') === true,
  );

/** Null if `file` can grow to `neededBytes`. Neither it nor its directory need exist. */
export function findShortage(file: string, neededBytes: number): Shortage | null {
  const directory = path.dirname(file);
  let existing = directory;
  while (statOf(existing) === null && existing !== '/') existing = path.dirname(existing);
  const lackingBytes = neededBytes - allocatedBytes(statOf(file)) - findRoom(existing);
  return lackingBytes > 0 ? { directory, neededBytes, lackingBytes } : null;
}

const allocatedBytes = (stat: { readonly blocks: bigint | number } | null): number =>
  Number(stat?.blocks ?? 0) * SECTOR_BYTES;

export const describeShortage = ({ directory, neededBytes, lackingBytes }: Shortage): string =>
  `the checksums need up to ${formatBytes(neededBytes)} in ${directory}, which lacks ${formatBytes(lackingBytes)} for that`;

/** For images. A sentence without full stop. */
export const warnOfShortage = (shortage: Shortage): string =>
  `${describeShortage(shortage)}; once it is full, new data gets no checksums`;

/** For disks. `ways`: those besides freeing space. */
export function shortageError(shortage: Shortage, ways: Advice): MirrorError {
  const { directory, lackingBytes } = shortage;
  const free = retry(
    `free ${formatBytes(lackingBytes)} on the file system of ${quoted(directory)}`,
  );
  const facts = { path: directory };
  return new MirrorError('CANNOT_CREATE', describeShortage(shortage), facts, [free, ...ways]);
}

/** Keeps the space for a table that is written or resized later. A failure is left to `status`. */
export function reserveSums(file: string, bytes: number): void {
  if (statOf(file) === null) attempt(() => replaceFile(file, ''));
  const access = fs.constants.O_RDWR | fs.constants.O_NOFOLLOW;
  tryOrNull(() => withOpenFile(file, access, (fd) => reserve(file, fd, between(0, bytes))));
}

/** The changes of `table`, for a write that also reserves its space. A copy of the file may have lost that. */
export function withReservation(file: string, table: StoredTable, isOfDisk: boolean): SideContent {
  const [{ offset }, end] = [directoryRange(table.layout), endOf(table.place)];
  const isSmall = offset <= table.place.length;
  return {
    ...table.takeChanges(),
    reserve(fd) {
      if (isOfDisk || isSmall) reserve(file, fd, between(0, end));
      allocateSync(fd, offset, end - offset);
    },
  };
}

/** An allocation that fails keeps what it has got, and would leave the file system full. */
function reserve(file: string, fd: number, { offset, length }: ByteRange): void {
  const addedBytes = length - allocatedBytes(fs.fstatSync(fd));
  if (addedBytes > 0 && addedBytes <= findRoom(path.dirname(file)))
    allocateSync(fd, offset, length);
}
