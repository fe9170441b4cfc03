/**
 * Most file systems note in their first megabyte that they were mounted. This module finds these *heads* on a
 * leg, also in partitions and logical volumes, and verifies them.
 */
import {
  type ByteRange,
  type ByteRanges,
  between,
  commonBytes,
  endOf,
  joinRanges,
  unitsOf,
} from '../../core/byte-ranges.ts';
import { tryOrNull } from '../../core/errors.ts';
import { UNKNOWN_SUM } from '../../core/sums.ts';
import type { StoredTable } from '../../engine/checksums/stored-table.ts';
import { piecesOf } from '../../forensics/foreign/lvm-mirrors.ts';
import { readLvm } from '../../forensics/foreign/lvm-volume.ts';
import type { VolumeReader } from '../../forensics/foreign/raid-members.ts';
import { sumsOf } from '../../io/block-sums.ts';
import { hasPartitions } from '../../io/identity/boot-sector.ts';
import { withReadOnly } from '../../io/open/read-only-file.ts';
import type { LegExtent } from '../leg.ts';
import { notesMounts, readLuks } from '../sources/data-layout.ts';
import { partitionsOf, readVolume } from '../sources/volumes.ts';

const HEAD_BYTES = 1024 * 1024;
/** Bounds what a start reads. */
const HEADS_MAX = 128;

interface Heads {
  /** Counted from the start of the leg. */
  readonly ranges: ByteRanges;
  /** False if a mount may leave all of them unchanged, as in a LUKS volume that contains LVM. */
  readonly isComplete: boolean;
}

/** Throws like `openReadOnly`. */
export function findHeads(leg: LegExtent): Heads {
  const volumes = [between(0, leg.lengthBytes)];
  let isComplete = true;
  // The loop also visits the volumes that it adds.
  for (const { offset, length } of volumes) {
    const volume = { path: leg.path, offsetBytes: leg.offsetBytes + offset, lengthBytes: length };
    const inner = readVolume(volume, (reader) => findInnerVolumes(volume, reader, offset > 0));
    const room = HEADS_MAX - volumes.length;
    isComplete &&= inner.isComplete && inner.ranges.length <= room;
    const inside = inner.ranges.filter((one) => one.offset > 0 && one.offset < length);
    for (const one of inside.slice(0, room))
      volumes.push(between(offset + one.offset, offset + Math.min(endOf(one), length)));
  }
  const heads = volumes.map(({ offset, length }) => ({
    offset,
    length: Math.min(length, HEAD_BYTES),
  }));
  return { ranges: joinRanges(heads), isComplete };
}

/**
 * Here the ranges are whole volumes, counted from the start of `volume`. An inner volume with unknown content may
 * be encrypted, or at another place than its table seems to say.
 */
function findInnerVolumes(volume: LegExtent, reader: VolumeReader, isInner: boolean): Heads {
  const head = Buffer.concat([reader.read(0, HEAD_BYTES)], HEAD_BYTES);
  const luks = readLuks(head);
  if (luks !== null)
    return { ranges: [between(luks.headerBytes, reader.sizeBytes)], isComplete: false };
  if (hasPartitions(head)) return findPartitions(volume);
  const lvm = readLvm(reader);
  if (lvm === null) return { ranges: [], isComplete: notesMounts(head) ?? !isInner };
  const { group, pv, isCurrent } = lvm;
  const starts = (group?.logicalVolumes ?? []).map(
    ({ name }) => group && piecesOf(group, name)?.[0],
  );
  const ranges = starts.flatMap((start) =>
    start && start.pv === pv?.name ? { offset: start.offsetBytes, length: start.lengthBytes } : [],
  );
  return { ranges, isComplete: isCurrent && ranges.length === starts.length };
}

/** partx reads only a table at the start of a file or disk. An extended partition only holds others. */
function findPartitions({ path, offsetBytes }: LegExtent): Heads {
  const all = (offsetBytes === 0 ? partitionsOf(path) : []).map((one) => ({
    offset: one.offsetBytes,
    length: one.lengthBytes,
  }));
  const ranges = all.filter(
    (one) => !all.some(({ offset }) => offset > one.offset && offset < endOf(one)),
  );
  return { ranges, isComplete: ranges.length > 0 };
}

/** False also if the leg cannot be read. */
export const headsShowMounts = (leg: LegExtent): boolean =>
  tryOrNull(() => findHeads(leg))?.isComplete === true;

/** The blocks of the heads that fail their checksums. Throws like `openReadOnly`. */
export function findFailingHeads(
  { path, offsetBytes }: Pick<LegExtent, 'path' | 'offsetBytes'>,
  table: StoredTable,
): ByteRange[] {
  const { pageBytes, blockBytes, sizeBytes } = table.layout;
  const blocks = findHeads({ path, offsetBytes, lengthBytes: sizeBytes }).ranges.map((head) =>
    between(
      head.offset - (head.offset % blockBytes),
      Math.ceil(endOf(head) / blockBytes) * blockBytes,
    ),
  );
  const heads = commonBytes(joinRanges(blocks), [between(0, sizeBytes)]);
  const parts = heads.flatMap((head) => [...unitsOf(head, pageBytes)]);
  return withReadOnly(path, (file) =>
    parts.flatMap((part) => {
      const page = table.readPage(Math.floor(part.offset / pageBytes));
      const expected = page.subarray((part.offset % pageBytes) / blockBytes);
      const found = sumsOf(file.read(offsetBytes + part.offset, part.length));
      return [...unitsOf(part, blockBytes)].filter(
        (_, block) => expected[block] !== UNKNOWN_SUM && expected[block] !== found[block],
      );
    }),
  );
}
