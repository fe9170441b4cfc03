/**
 * Stores the label of a leg with the leg, but outside the bytes that clients see:
 *
 *   file            extended attribute user.mirrorctl; for a leg that starts later, with its offset
 *   loop device     the same attribute of the backing file
 *   other devices   the last 4 KiB, if they lie after the mirror and nothing uses them
 *
 * A leg without such a place has no label. The content is described in state/schema/leg-label.ts.
 *
 * The device may use direct I/O, so whole blocks are read and written, from and to aligned memory.
 */
import fs from 'node:fs';
import { pageAlignedBuffer, withErrno } from '../syscalls/file-calls.ts';
import { libc } from '../syscalls/libc.ts';
import type { DeviceIdentity } from './device-identity.ts';
import { backingFileOf, identityOf, statOf } from './device-identity.ts';
import { blockDeviceSize } from './device-properties.ts';
import type { FlushedDevice } from './side-flush.ts';
import { flushAside, pathOfDescriptor } from './side-flush.ts';

/** The part of an open device that a leg uses. */
export interface LegRange extends FlushedDevice {
  readonly identity: DeviceIdentity;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

/** The space at the end of a device, and the maximum length of a label. */
export const LABEL_BYTES = 4096;

/** Every label starts with it, so that no other content is overwritten. */
const MAGIC = 'mirrorctl-leg/';

type LabelPlace =
  | { readonly file: string; readonly attribute: string }
  | { readonly fd: number; readonly position: number };

/** Null: the leg has no label. */
export function readLabel(range: LegRange): string | null {
  const place = placeOf(range);
  if (place === null) return null;
  const bytes = pageAlignedBuffer(LABEL_BYTES);
  const length =
    'fd' in place
      ? fs.readSync(place.fd, bytes, 0, LABEL_BYTES, place.position)
      : withErrno(libc().getxattr(place.file, place.attribute, bytes, LABEL_BYTES));
  const [label = ''] = bytes.toString('utf8', 0, Math.max(0, length)).split('\0');
  return length > 0 && label.startsWith(MAGIC) ? label : null;
}

/** The offsets at which labelled legs may start. */
export function labelledOffsets(device: Pick<LegRange, 'fd' | 'identity'>): number[] {
  const place = placeOf({ ...device, offsetBytes: 0, lengthBytes: 0 });
  if (place === null || 'fd' in place) return [0];
  const names = Buffer.alloc(ATTRIBUTE_NAMES_BYTES);
  const length = withErrno(libc().listxattr(place.file, names, names.length));
  return names
    .toString('utf8', 0, Math.max(0, length))
    .split('\0')
    .filter((name) => name === ATTRIBUTE || name.startsWith(`${ATTRIBUTE}.`))
    .map((name) => Number(name.slice(ATTRIBUTE.length + 1)) - device.identity.storageOffset)
    .filter((offset) => offset >= 0);
}

/** The maximum of Linux. */
const ATTRIBUTE_NAMES_BYTES = 64 * 1024;

/** Durable when it resolves. False: the leg has no place for a label. */
export async function writeLabel(range: LegRange, label: string): Promise<boolean> {
  const place = placeOf(range);
  const text = Buffer.from(label);
  if (place === null || text.length > LABEL_BYTES) return false;
  if ('fd' in place) {
    if (readLabel(range) === null && !isFree(place)) return false;
    const bytes = pageAlignedBuffer(LABEL_BYTES);
    bytes.set(text);
    await flushAside(range, () => fs.writeSync(place.fd, bytes, 0, LABEL_BYTES, place.position));
    return true;
  }
  const { file, attribute } = place;
  if (withErrno(libc().setxattr(file, attribute, text, text.length, 0)) < 0) return false;
  // An attribute is not in the page cache, so no error of it can be missed.
  await flushAside(range, () => {}, file);
  return true;
}

/**
 * The bytes that a new mirror leaves free for a label at the end of a disk that is empty or has a
 * label; else 0.
 */
export function labelReserve(device: Omit<LegRange, 'lengthBytes'>, sizeBytes: number): number {
  const range = { ...device, lengthBytes: 0 };
  const place = placeOf(range);
  if (place === null || !('fd' in place)) return 0;
  if (readLabel(range) !== null) return sizeBytes - place.position;
  if (!isFree(place)) return 0;
  // File systems, volume managers and encryption have their signatures there.
  const start = pageAlignedBuffer(SIGNATURE_BYTES);
  fs.readSync(place.fd, start, 0, start.length, 0);
  return start.every((byte) => byte === 0) ? sizeBytes - place.position : 0;
}

const SIGNATURE_BYTES = 256 * 1024;

/** The offset of the label on a disk of `sizeBytes`. */
export function labelPosition(sizeBytes: number): number {
  return sizeBytes - (sizeBytes % LABEL_BYTES) - LABEL_BYTES;
}

/** Removes the label, if there is one. */
export function eraseLabel(range: LegRange): void {
  const place = readLabel(range) === null ? null : placeOf(range);
  if (place === null) return;
  if ('fd' in place)
    fs.writeSync(place.fd, pageAlignedBuffer(LABEL_BYTES), 0, LABEL_BYTES, place.position);
  else libc().removexattr(place.file, place.attribute);
}

function placeOf({ fd, identity, offsetBytes, lengthBytes }: LegRange): LabelPlace | null {
  const { kind, id, storage, storageOffset } = identity;
  const attribute = attributeAt(storageOffset + offsetBytes);
  if (kind === 'file') return { file: pathOfDescriptor(fd), attribute };
  const file = backingFileOf(id.slice('block '.length));
  const stat = file === null ? null : statOf(file);
  if (file !== null && stat?.isFile() && identityOf(stat)?.id === storage)
    return { file, attribute };
  const size = blockDeviceSize(fd);
  if (typeof size === 'number') return null;
  const position = labelPosition(size.sizeBytes);
  return offsetBytes === 0 && lengthBytes <= position ? { fd, position } : null;
}

const ATTRIBUTE = 'user.mirrorctl';

function attributeAt(offset: number): string {
  return offset === 0 ? ATTRIBUTE : `${ATTRIBUTE}.${offset}`;
}

/** A partition table may describe what follows the mirror, so the space is not free then. */
function isFree({ fd, position }: { readonly fd: number; readonly position: number }): boolean {
  const [first, last] = [pageAlignedBuffer(LABEL_BYTES), pageAlignedBuffer(LABEL_BYTES)];
  fs.readSync(fd, first, 0, first.length, 0);
  fs.readSync(fd, last, 0, last.length, position);
  return first.readUInt16BE(510) !== 0x55aa && last.every((byte) => byte === 0);
}
