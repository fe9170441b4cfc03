/** Reads the copy of the checksums on a leg that is not in use. A copy that cannot be read counts as none. */
import fs from 'node:fs';
import { type ByteRange, endOf } from '../../core/byte-ranges.ts';
import { tryOrNull } from '../../core/errors.ts';
import { JsonFault } from '../../core/json-reader.ts';
import { StoredTable } from '../../engine/checksums/stored-table.ts';
import { bytesOf, directoryRange, SumDirectory } from '../../engine/checksums/sum-directory.ts';
import { blocksOfPage, placeOfPage, SUM_BYTES } from '../../engine/checksums/sum-layout.ts';
import { crc32 } from '../../io/block-sums.ts';
import { COPY_BLOCK_BYTES } from '../../io/identity/copy-room.ts';
import { runBlocking } from '../../io/identity/label-steps.ts';
import {
  type CopyRoom,
  findCopyRoom,
  findLabelObstacle,
  NO_LABEL,
} from '../../io/identity/label-storage.ts';
import { peekDevice } from '../../io/open/probe-device.ts';
import { withReadOnly } from '../../io/open/read-only-file.ts';
import type { LegLabel } from '../../schema/leg-label.ts';
import {
  type ChecksumCopy,
  type CopyHeader,
  noRoomForCopy,
  PENDING_COPY,
  STORED_COPY,
} from '../../schema/sums-copy.ts';
import { layoutOf } from '../../state-dir/read-sums.ts';
import { decodeLabel } from '../../upgrade/label.ts';
import type { LegExtent } from '../leg.ts';
import { decodeCopyHeader, directoryOfCopy, sealHash } from './copy-format.ts';
import { mayBeCopyOf } from './open-copy.ts';

export interface FoundCopy {
  readonly leg: LegExtent;
  readonly label: LegLabel;
  readonly room: CopyRoom;
  readonly header: CopyHeader;
  readonly directory: SumDirectory;
  /** It lacks no write that the mirror has made to this leg. */
  readonly isSealed: boolean;
}

function findRoom(leg: LegExtent): CopyRoom | string | null {
  return peekDevice(leg.path, 'r', (device) => {
    const range = { ...leg, ...device };
    return runBlocking(range, findCopyRoom(range));
  });
}

/** The image file that has the leg; null for a disk. */
export function findImage(leg: LegExtent): string | null {
  const room = findRoom(leg);
  return room !== null && typeof room === 'object' && 'image' in room ? room.image : null;
}

/** Zeroes where it cannot be read. */
function readRoom({ path }: LegExtent, room: CopyRoom, { offset, length }: ByteRange): Uint8Array {
  const [file, start] = 'file' in room ? [room.file, 0] : [path, room.offset];
  const bytes = new Uint8Array(length);
  tryOrNull(() => withReadOnly(file, (open) => bytes.set(open.read(start + offset, length))));
  return bytes;
}

function readHeader(leg: LegExtent, room: CopyRoom): Pick<FoundCopy, 'header' | 'label'> | null {
  const label = decodeLabel(room.label);
  const isTrusted =
    !('file' in room) ||
    tryOrNull(() => mayBeCopyOf(fs.lstatSync(room.file), fs.statSync(room.image)));
  if (label instanceof JsonFault || !isTrusted) return null;
  const header = decodeCopyHeader(readRoom(leg, room, { offset: 0, length: COPY_BLOCK_BYTES }));
  return header?.mirror === label.mirror ? { header, label } : null;
}

/** For the status of an inactive mirror. Undefined: the leg cannot be read. */
export function describeCopy(leg: LegExtent): ChecksumCopy | undefined {
  const room = findRoom(leg);
  if (room === null) return undefined;
  // A leg gets its label at its first activation.
  const mayGetLabel = () =>
    peekDevice(leg.path, 'r', (device) => findLabelObstacle({ ...leg, ...device }) === null);
  if (typeof room === 'string')
    return room === NO_LABEL && mayGetLabel() ? PENDING_COPY : noRoomForCopy(room);
  return readHeader(leg, room)?.header.isComplete ? STORED_COPY : PENDING_COPY;
}

/** Null unless it has checksums of the mirror that the leg's label names. */
export function findCopy(leg: LegExtent): FoundCopy | null {
  const room = findRoom(leg);
  if (room === null || typeof room === 'string') return null;
  const found = readHeader(leg, room);
  if (found === null) return null;
  const layout = layoutOf(found.header);
  const place = { ...directoryRange(layout), offset: directoryOfCopy(layout).offset };
  const directory = SumDirectory.decode(layout, crc32, readRoom(leg, room, place));
  const isSealed = found.header.seal?.hash === sealHash(room.label, directory);
  return directory.knownBlocks === 0 ? null : { ...found, leg, room, directory, isSealed };
}

export interface CopiedTable {
  /** Its journal is empty. */
  readonly table: StoredTable;
  /** Reads the file that the table would have. */
  read(range: ByteRange): Uint8Array;
}

/** A page that is damaged in `copy` is taken from one of the `others` that has the same page. */
export function tableOf(copy: FoundCopy, others: readonly FoundCopy[] = []): CopiedTable {
  const { directory } = copy;
  const { offset: pagesEnd } = directoryRange(directory.layout);
  const read = (range: ByteRange): Uint8Array => {
    if (range.offset < pagesEnd) return readPages(copy, others, range);
    const bytes = new Uint8Array(range.length);
    bytes.set(bytesOf(directory.words).subarray(range.offset - pagesEnd, endOf(range) - pagesEnd));
    return bytes;
  };
  return { table: StoredTable.withNewJournal(directory, read, []), read };
}

function readPages(copy: FoundCopy, others: readonly FoundCopy[], range: ByteRange): Uint8Array {
  const { directory } = copy;
  const { layout } = directory;
  const bytes = readRoom(copy.leg, copy.room, range);
  const slotBytes = placeOfPage(layout, 1) - placeOfPage(layout, 0);
  const first = Math.ceil((range.offset - placeOfPage(layout, 0)) / slotBytes);
  for (let page = first; placeOfPage(layout, page) < endOf(range); page += 1) {
    const offset = placeOfPage(layout, page);
    const place = { offset, length: blocksOfPage(layout, page) * SUM_BYTES };
    if (endOf(place) > endOf(range)) break;
    const own = bytes.subarray(offset - range.offset, endOf(place) - range.offset);
    for (const { leg, room } of others) {
      if (!directory.isStored(page) || (crc32(own) | 0) === directory.hashOf(page)) break;
      own.set(readRoom(leg, room, place));
    }
  }
  return bytes;
}
