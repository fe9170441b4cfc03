/**
 * Stores the label of a leg with the leg, but outside the bytes that clients see:
 *
 *   file            extended attribute user.mirrorctl; for a leg that starts later, with its offset
 *   loop device     the same attribute of the backing file
 *   other devices   the last 4 KiB, if they lie after the mirror and are free or given up; for a leg
 *                   that starts later, the place of md's superblock (label-slot.ts)
 *
 * A leg without such a place has no label. The content is described in schema/leg-label.ts.
 */

import fs from 'node:fs';
import {
  type ByteRange,
  between,
  type DeviceExtent,
  endOf,
  joinRanges,
} from '../../core/byte-ranges.ts';
import { tryOrNull } from '../../core/errors.ts';
import { announceLabel } from '../open/notify-udev.ts';
import { type FlushedDevice, flushAside } from '../open/side-flush.ts';
import { EOPNOTSUPP, pageAlignedBuffer, withErrno } from '../syscalls/file-calls.ts';
import { libc } from '../syscalls/libc.ts';
import { hasPartitions } from './boot-sector.ts';
import {
  claimAt,
  copyFileOf,
  copyPosition,
  earliestLabelBehind,
  eraseCopyBefore,
  type RoomAfterErasure,
  removeCopyFile,
} from './copy-room.ts';
import {
  backingFileOf,
  blockNumberIn,
  type DeviceIdentity,
  identityOf,
  pathOfDescriptor,
  statOf,
} from './device-identity.ts';
import { blockDeviceSize } from './disk.ts';
import {
  LABEL_SLOT,
  type LabelSlot,
  newLabelSlot,
  parseLabelSlot,
  readLabelSlot,
  SLOT_MARK_AT,
} from './label-slot.ts';
import {
  type LabelSteps,
  readAt,
  runBlocking,
  runInPool,
  type WrittenBlock,
} from './label-steps.ts';
import { legIdentity } from './leg-identity.ts';

/** The part of an open device that a leg uses. A length of 0 is unknown. */
export interface LegRange extends FlushedDevice, DeviceExtent {
  readonly identity: DeviceIdentity;
  /** What the disk has after the leg is given up, so a label may take its place. */
  readonly ownsEnd?: boolean | undefined;
}

/** The space at the end of a disk, and the maximum length of a label. */
export const LABEL_BYTES = 4096;
/** Every label starts with it, so that no other content is overwritten. */
const LABEL_MAGIC = 'mirrorctl-leg/';

type LabelPlace = { readonly file: string; readonly attribute: string } | LabelledDisk;

/** Null: the leg has no label. */
export function readLabel(range: LegRange): string | null {
  const place = placeOf(range);
  if (place === null) return runBlocking(range, ownSlot(range))?.label || null;
  if ('fd' in place) return runBlocking(place, findDiskLabel(place))?.text ?? null;
  const bytes = Buffer.alloc(LABEL_BYTES);
  const length = withErrno(libc().getxattr(place.file, place.attribute, bytes, LABEL_BYTES));
  const [label = ''] = bytes.toString('utf8', 0, Math.max(0, length)).split('\0');
  return label.startsWith(LABEL_MAGIC) ? label : null;
}

/** The offsets at which labelled legs may start. */
export function labelledOffsets(device: Pick<LegRange, 'fd' | 'identity'>): number[] {
  const place = placeOf({ ...device, offsetBytes: 0, lengthBytes: 0 });
  if (place === null) return [0];
  if ('fd' in place) {
    // A client may have written a slot into a leg that has a label of its own.
    const slot = readLabelSlot(device.fd);
    return slot === null || runBlocking(place, findDiskLabel(place)) !== null
      ? [0]
      : [slot.offsetBytes];
  }
  const names = Buffer.alloc(ATTRIBUTE_NAMES_BYTES);
  const length = withErrno(libc().listxattr(place.file, names, names.length));
  return names
    .toString('utf8', 0, Math.max(0, length))
    .split('\0')
    .filter((name) => name === ATTRIBUTE || name.startsWith(`${ATTRIBUTE}.`))
    .map((name) => Number(name.slice(ATTRIBUTE.length + 1)) - device.identity.storageOffset)
    .filter((offset) => offset >= 0);
}

/** The longest list of the names of extended attributes that Linux returns. */
const ATTRIBUTE_NAMES_BYTES = 64 * 1024;

/**
 * Durable when it resolves. False: the leg has no place for a label. A failed flush also fails the
 * next flush of the backend. For `signal`, see `runInPool`.
 */
export async function writeLabel(
  range: LegRange,
  label: string,
  signal?: AbortSignal,
): Promise<boolean> {
  const isWritten = await storeLabel(range, label, signal);
  // Also if the leg has no place for a label: udev then knows it from the state directory.
  announceLabel(range.identity, true);
  return isWritten;
}

async function storeLabel(range: LegRange, label: string, signal?: AbortSignal): Promise<boolean> {
  const place = placeOf(range);
  const text = Buffer.from(label);
  if (place === null) return await writeToSlot(range, label, signal);
  if (text.length > LABEL_BYTES) return false;
  if ('fd' in place) return await runInPool(place, (disk) => writeDiskLabel(disk, label), signal);
  const { file, attribute } = place;
  // It waits while the file system is frozen.
  const result = await new Promise<number>((resolve) => {
    libc().setxattr.async(file, attribute, label, text.length, 0, (_, value) => resolve(value));
  });
  if (result < 0) return false;
  // An attribute is not in the page cache, so no error of it can be missed.
  await flushAside(range, undefined, file);
  return true;
}

/**
 * Prepares the leg for a mirror of `nextBytes`; durable when it resolves. A label on a disk moves out
 * of the mirror, or is erased if the mirror fills the disk. A label that a client wrote to a part that
 * is given up does not become that of the leg. A copy of the checksums in the way is erased.
 */
export async function fitLabel(
  range: LegRange,
  nextBytes: number,
  signal?: AbortSignal,
): Promise<void> {
  const place = placeOf(range);
  if (place === null || !('fd' in place)) return;
  function* fit(disk: LabelledDisk): LabelSteps<void> {
    yield* eraseDiskCopy(disk, 'given up', nextBytes);
    yield* fitDiskLabel(disk, nextBytes);
  }
  await runInPool(place, fit, signal);
}

/**
 * Like `fitLabel`, but blocks. For a leg that is not served yet. An export includes the room of the copy, so
 * that is erased only if the label leaves it, and if it lies behind the `mirrorBytes` that are in use.
 */
export function fitLabelSync(range: LegRange, nextBytes: number, mirrorBytes = Infinity): void {
  const place = placeOf(range);
  if (place === null || !('fd' in place)) return;
  const own = runBlocking(place, findDiskLabel(place));
  if (own !== null && own.position < nextBytes && mirrorBytes <= copyPosition(own.position))
    runBlocking(place, eraseCopyBefore(own.position, 'given up'));
  runBlocking(place, fitDiskLabel(place, nextBytes));
}

/** True if `fitLabel` erases the label. */
export function losesLabel(range: LegRange, nextBytes: number): boolean {
  const place = placeOf(range);
  return place !== null && 'fd' in place && place.last < nextBytes && readLabel(range) !== null;
}

/** Why the leg cannot have a label; null: it can. Writes nothing. */
export function findLabelObstacle(range: LegRange): LabelObstacle | null {
  const place = placeOf(range);
  if (place === null) return runBlocking(range, ownSlot(range)) === null ? 'offset' : null;
  if (!('fd' in place)) return hasAttributes(place.file) ? null : 'fileSystem';
  if (place.last < range.lengthBytes) return 'diskFull';
  return runBlocking(place, hasRoomForLabel(place)) ? null : 'endInUse';
}

export type LabelObstacle = 'fileSystem' | 'offset' | 'diskFull' | 'endInUse';

/** True if the file system of this file or directory supports extended attributes. */
export function hasAttributes(file: string): boolean {
  return withErrno(libc().getxattr(file, ATTRIBUTE, Buffer.alloc(1), 0)) !== EOPNOTSUPP;
}

/**
 * The bytes that a new mirror leaves free for a label at the end of a disk that is empty or has a
 * label; else 0.
 */
export function labelReserve(device: Omit<LegRange, 'lengthBytes'>, sizeBytes: number): number {
  const place = placeOf({ ...device, lengthBytes: 0 });
  if (place === null || !('fd' in place)) return 0;
  return runBlocking(place, isEmptyOrLabelled(place)) ? sizeBytes - place.last : 0;
}

function* isEmptyOrLabelled(disk: LabelledDisk): LabelSteps<boolean> {
  // File systems, volume managers and encryption have their signatures at the start.
  const isEmpty = (yield* isZero(0, SIGNATURE_BYTES)) && (yield* hasVacantEnd(disk));
  return isEmpty || (yield* hasWipedTable(disk)) || (yield* findDiskLabel(disk)) !== null;
}

const SIGNATURE_BYTES = 256 * 1024;

/** The offset of the label on a disk of `sizeBytes`. */
export function labelPosition(sizeBytes: number): number {
  return sizeBytes - (sizeBytes % LABEL_BYTES) - LABEL_BYTES;
}

/** Where a new label would be on a disk; null if the leg keeps its label elsewhere. Reads nothing. */
export function findLabelPlace(range: LegRange): number | null {
  const place = placeOf(range);
  return place !== null && 'fd' in place ? place.last : null;
}

/** See copy-room.ts. A copy is of no use without the `label`, which says whose it is. */
export type CopyRoom = { readonly label: string } & (
  | { readonly file: string; readonly image: string }
  | ByteRange
);

export const NO_LABEL = 'it has no label';
export const DISK_FILLED = 'the mirror fills its disk';

/** Returns the reason if the leg has none. A room on a disk may still hold other data. */
export function* findCopyRoom(range: LegRange): LabelSteps<CopyRoom | string> {
  const place = placeOf(range);
  if (place === null) return 'it is only a part of its disk';
  if (!('fd' in place)) {
    const [label, beside] = [readLabel(range), besideImage(range, place.file)];
    if (label === null) return NO_LABEL;
    return beside === null ? 'its image was deleted' : { label, ...beside };
  }
  const label = yield* findDiskLabel(place);
  if (label === null) return NO_LABEL;
  const room = between(copyPosition(label.position), label.position);
  const isFilled = room.offset < range.lengthBytes || room.length === 0;
  return isFilled ? DISK_FILLED : { label: label.text, ...room };
}

function besideImage({ identity, offsetBytes }: LegRange, link: string) {
  const image = tryOrNull(() => fs.realpathSync.native(link));
  if (image === null) return null;
  return { image, file: copyFileOf(image, identity.storageOffset + offsetBytes) };
}

/** Removes the leg's copy of the checksums, if there is one. */
export async function eraseCopy(range: LegRange, room: RoomAfterErasure = 'kept'): Promise<void> {
  const place = placeOf(range);
  if (place !== null && 'fd' in place)
    return await runInPool(place, (disk) => eraseDiskCopy(disk, room));
  const beside = place && besideImage(range, place.file);
  if (beside !== null) removeCopyFile(beside.file);
}

/** Only one that begins before the byte `end`. */
function* eraseDiskCopy(
  disk: LabelledDisk,
  room: RoomAfterErasure,
  end = Infinity,
): LabelSteps<void> {
  const labelAt = (yield* findDiskLabel(disk))?.position ?? 0;
  const position = copyPosition(labelAt);
  if (position >= disk.lengthBytes && position < end) yield* eraseCopyBefore(labelAt, room);
}

/** Removes the label and the copy of the checksums, if there are any. */
export async function eraseLabel(range: LegRange): Promise<void> {
  const place = placeOf(range);
  if (place === null) await writeToSlot(range, '');
  else if ('fd' in place) await runInPool(place, eraseDiskLabels);
  else if (readLabel(range) !== null) {
    libc().removexattr(place.file, place.attribute);
    await eraseCopy(range);
  }
  announceLabel(range.identity, false);
}

function placeOf(range: LegRange): LabelPlace | null {
  const { fd, identity, offsetBytes } = range;
  const { kind, id, storage, storageOffset } = identity;
  const attribute = attributeAt(storageOffset + offsetBytes);
  if (kind === 'file') return { file: pathOfDescriptor(fd), attribute };
  const file = backingFileOf(blockNumberIn(id));
  const stat = file === null ? null : statOf(file);
  if (file !== null && stat?.isFile() && identityOf(stat)?.id === storage)
    return { file, attribute };
  const size = blockDeviceSize(fd);
  if (typeof size === 'number' || offsetBytes !== 0 || size.sizeBytes < LABEL_BYTES) return null;
  return { ...range, last: labelPosition(size.sizeBytes) };
}

function* ownSlot({ offsetBytes }: LegRange): LabelSteps<LabelSlot | null> {
  if (offsetBytes === 0) return null;
  const slot = parseLabelSlot(yield* readAt(LABEL_SLOT.offset, LABEL_SLOT.length));
  return slot?.offsetBytes === offsetBytes ? slot : null;
}

/** An empty `label` erases it, which need not be durable. */
async function writeToSlot(range: LegRange, label: string, signal?: AbortSignal): Promise<boolean> {
  if (range.offsetBytes === 0) return false;
  return await runInPool(range, (own) => replaceSlot(own, label), signal);
}

function* replaceSlot(range: LegRange, label: string): LabelSteps<boolean> {
  if ((yield* ownSlot(range)) === null || Buffer.byteLength(label) >= SLOT_MARK_AT) return false;
  const block = { position: LABEL_SLOT.offset, bytes: newLabelSlot(range.offsetBytes, label) };
  yield { kind: label === '' ? 'write' : 'writeDurably', blocks: [block] };
  return true;
}

const ATTRIBUTE = 'user.mirrorctl';

function attributeAt(offset: number): string {
  return offset === 0 ? ATTRIBUTE : `${ATTRIBUTE}.${offset}`;
}

/** The last sector of the block: `POSITION IDENTITY`. It may be empty. */
const TRAILER_AT = LABEL_BYTES - 512;

/**
 * A disk on which a label is found and moved. The label belongs in the last 4 KiB, but stays behind
 * when the disk is enlarged:
 *
 *   ├────── mirror ──────┤ label │                           as created
 *   ├────── mirror ──────┤ label │               │           enlarged: the label is searched
 *   ├────── mirror ──────┤                       │ label │   after the next write of the label
 *
 * Clients may write labels, too, and a partition or volume on the disk may have one. So only blocks
 * after the mirror are read, the last label counts, and a trailer says where it was written.
 *
 * The device may use direct I/O, so whole blocks are read and written, from and to aligned memory.
 */
interface LabelledDisk extends FlushedDevice, Pick<LegRange, 'ownsEnd'> {
  /** Of the mirror; 0: unknown. */
  readonly lengthBytes: number;
  /** The position of the last block. */
  readonly last: number;
}

interface DiskLabel {
  readonly position: number;
  readonly text: string;
}

/** Null: the disk has no label. */
function* findDiskLabel(disk: LabelledDisk): LabelSteps<DiskLabel | null> {
  const [label = null] = yield* labelsOn(disk, 'first');
  return label;
}

/** False if the last block is in use, and the disk has no label before it. */
function* hasRoomForLabel(disk: LabelledDisk): LabelSteps<boolean> {
  return (yield* findDiskLabel(disk)) !== null || (yield* isFree(disk));
}

/** Writes the label to a block of the disk, durably. False: there is no space. */
function* writeDiskLabel(disk: LabelledDisk, text: string): LabelSteps<boolean> {
  const before = yield* findDiskLabel(disk);
  if (Buffer.byteLength(text) >= TRAILER_AT) return false;
  if (before === null && !(yield* isFree(disk))) return false;
  const position = before === null || (yield* isZero(disk.last)) ? disk.last : before.position;
  const roomAt = copyPosition(position);
  // What the owner has given up for the label includes the room before it.
  const claims = roomAt >= disk.lengthBytes && roomAt < position && before === null;
  const claim = claims && (yield* isGivenUp(disk)) ? [claimAt(roomAt)] : [];
  yield { kind: 'writeDurably', blocks: [...claim, blockOf(disk, { position, text })] };
  if (before !== null && before.position !== position) {
    // Read again: during a long flush, the mirror may have grown over it.
    const old = yield* labelsIn(disk, { offset: before.position, length: LABEL_BYTES });
    yield { kind: 'writeDurably', blocks: old.map(zeroesOver) };
  }
  return true;
}

/** Erases the label, and copies of it that an interrupted move has left. */
function* eraseDiskLabels(disk: LabelledDisk): LabelSteps<void> {
  yield* eraseDiskCopy(disk, 'kept');
  yield { kind: 'write', blocks: (yield* labelsOn(disk)).map(zeroesOver) };
}

/** `fitLabel` for a disk whose label is in one of its blocks. */
function* fitDiskLabel(disk: LabelledDisk, nextBytes: number): LabelSteps<void> {
  const labels = yield* labelsOn(disk);
  const [own] = labels;
  const shrinks = nextBytes < disk.lengthBytes;
  // The search begins at the end of the mirror, so it may not reach the label of one that has shrunk.
  const isLeftBehind = shrinks && own !== undefined && (yield* isZero(disk.last));
  if (isLeftBehind || (own !== undefined && own.position < nextBytes && nextBytes <= disk.last)) {
    // Whatever the added part of the disk holds is given up for the mirror.
    yield {
      kind: 'writeDurably',
      blocks: [blockOf(disk, { position: disk.last, text: own.text })],
    };
  }
  const misleading =
    own === undefined && shrinks
      ? yield* labelsOn({ ...disk, lengthBytes: nextBytes })
      : labels.filter(({ position }) => isLeftBehind || position < nextBytes);
  if (misleading.length > 0) yield { kind: 'writeDurably', blocks: misleading.map(zeroesOver) };
}

/** The labels on the disk, from its end towards the mirror. With `first`, the search ends when it has found one. */
function* labelsOn(disk: LabelledDisk, wanted: 'first' | 'all' = 'all'): LabelSteps<DiskLabel[]> {
  const { lengthBytes, last } = disk;
  if (last < lengthBytes) return [];
  const labels = yield* labelsIn(disk, { offset: last, length: LABEL_BYTES });
  const isEnough = (): boolean => wanted === 'first' && labels.length > 0;
  if (isEnough() || (lengthBytes === 0 && !(yield* isZero(last)))) return labels;
  const ranges = earlierEnds(disk);
  // The disk can answer these reads together, and in the order that suits it.
  for (const range of ranges) yield { kind: 'readAhead', range };
  for (const range of ranges) if (!isEnough()) labels.push(...(yield* labelsIn(disk, range)));
  return labels;
}

const MIB = 2 ** 20;
const NEAR_BYTES = 16 * MIB;
const SIZE_UNITS = [MIB, 2 ** 30];
const SIZES_PER_UNIT = 256;
/**
 * The only earlier sizes of a disk that are tried while the length of the mirror is unknown,
 * because then all disks of a machine are examined.
 */
const POWERS_OF_TWO = Array.from({ length: 24 }, (_, exponent) => MIB * 2 ** exponent);
/** A partition that fills a disk ends before the copy of the partition table. */
const END_BYTES = 32 * 1024;

/**
 * Where the disk may have ended, in descending order: close to the mirror or to the room for the
 * checksums behind it, as after `create` without `--size`, or at one of the next round sizes. Reading all of a large disk would take hours.
 */
function earlierEnds({ lengthBytes, last }: LabelledDisk): ByteRange[] {
  const first = Math.ceil(lengthBytes / LABEL_BYTES) * LABEL_BYTES;
  const near = Math.min(last, lengthBytes === 0 ? 0 : first + NEAR_BYTES);
  const following = (unit: number) =>
    Array.from({ length: SIZES_PER_UNIT }, (_, n) => (Math.floor(near / unit) + 1 + n) * unit);
  const sizes = lengthBytes === 0 ? POWERS_OF_TWO : SIZE_UNITS.flatMap(following);
  const behindRoom = lengthBytes === 0 ? -NEAR_BYTES : earliestLabelBehind(lengthBytes);
  const further = joinRanges(
    [
      { offset: behindRoom, length: NEAR_BYTES },
      ...sizes.map((size) => between(size - END_BYTES, size)),
    ]
      .map((one) => between(Math.max(near, one.offset), Math.min(last, endOf(one))))
      .filter(({ length }) => length > 0),
  );
  return [...further.toReversed(), between(first, near)].filter(({ length }) => length > 0);
}

function* labelsIn(disk: LabelledDisk, { offset, length }: ByteRange): LabelSteps<DiskLabel[]> {
  const bytes = yield* readAt(offset, length);
  const labels: DiskLabel[] = [];
  for (let position = offset + length - LABEL_BYTES; position >= offset; position -= LABEL_BYTES) {
    const block = bytes.subarray(position - offset, position - offset + LABEL_BYTES);
    if (block.toString('latin1', 0, LABEL_MAGIC.length) !== LABEL_MAGIC) continue;
    if (isOwn(disk, position, textOf(block.subarray(TRAILER_AT)))) {
      labels.push({ position, text: textOf(block) });
    }
  }
  return labels;
}

function isOwn(disk: LabelledDisk, position: number, trailer: string): boolean {
  // Without the length of the mirror, only the identity tells the label from one that a client wrote.
  if (disk.lengthBytes === 0 && position !== disk.last) {
    return trailer === trailerAt(disk, position);
  }
  return trailer === '' || trailer.startsWith(`${position} `);
}

function trailerAt({ fd }: LabelledDisk, position: number): string {
  return `${position} ${legIdentity(fs.fstatSync(fd, { bigint: true }))}`;
}

function textOf(bytes: Buffer): string {
  return bytes.toString('utf8').split('\0', 1)[0] as string;
}

function blockOf(disk: LabelledDisk, { position, text }: DiskLabel): WrittenBlock {
  const bytes = pageAlignedBuffer(LABEL_BYTES);
  bytes.write(text);
  bytes.write(trailerAt(disk, position), TRAILER_AT);
  return { position, bytes };
}

function zeroesOver({ position }: DiskLabel): WrittenBlock {
  return { position, bytes: pageAlignedBuffer(LABEL_BYTES) };
}

/** A partition table may describe what follows the mirror, so the space is not free then. */
function* isFree(disk: LabelledDisk): LabelSteps<boolean> {
  if (disk.last < disk.lengthBytes) return false;
  if ((yield* isGivenUp(disk)) || (yield* hasWipedTable(disk))) return true;
  return !hasPartitions(yield* readAt(0, LABEL_BYTES)) && (yield* hasVacantEnd(disk));
}

/** The owner has only been asked about a disk that begins with data. */
function* isGivenUp(disk: LabelledDisk): LabelSteps<boolean> {
  return disk.ownsEnd === true && !(yield* isZero(0, SIGNATURE_BYTES));
}

/** The last block has zeroes, or the label of a whole disk that has since been partitioned. */
function* hasVacantEnd({ last }: LabelledDisk): LabelSteps<boolean> {
  const block = yield* readAt(last, LABEL_BYTES);
  const position = Number.parseInt(textOf(block.subarray(TRAILER_AT)), 10);
  return textOf(block).startsWith(LABEL_MAGIC)
    ? position > last
    : block.every((byte) => byte === 0);
}

/** The start of a GPT header, whose signature `wipefs` has erased: the revision 1.0, and 92 bytes. */
const WIPED_GPT = Buffer.from('0000000000000000000001005c000000', 'hex');

/** True if nothing has overwritten either header since, so that the disk has no other content. */
function* hasWipedTable({ last }: LabelledDisk): LabelSteps<boolean> {
  const [start, end] = [yield* readAt(0, 2 * LABEL_BYTES), yield* readAt(last, LABEL_BYTES)];
  return start.includes(WIPED_GPT) && end.includes(WIPED_GPT) && start.readUInt16BE(510) === 0;
}

function* isZero(position: number, length = LABEL_BYTES): LabelSteps<boolean> {
  return (yield* readAt(position, length)).every((byte) => byte === 0);
}
