/**
 * Works out how much room a leg has, and what else lies on its disk. `create`, `resize`, `leg add`,
 * spares, `status` and `cluster grow` all ask here.
 *
 *   ├ table ┤├──────── partition 1 ────────┤├── partition 2 ──┤├ table ┤
 *            ├── the leg DISK@OFFSET ──┤   ▲ its room ends here
 *
 *   ├──────────── the leg DISK ────────────┤   ├ copy of the checksums ┤├ label ┤
 *                                              ▲ its room ends here, unless the owner wants more
 *
 * A leg without an offset has its whole disk, and a partition table there is data of the mirror.
 */

import fs from 'node:fs';
import { type ByteRange, between, endOf, overlaps } from '../../core/byte-ranges.ts';
import { formatBytes } from '../../core/sizes.ts';
import { copyPosition } from '../../io/identity/copy-room.ts';
import { describeContent, isMdMember } from '../../io/identity/device-content.ts';
import { blockDeviceSize } from '../../io/identity/disk.ts';
import { readLabelSlot } from '../../io/identity/label-slot.ts';
import {
  findLabelObstacle,
  findLabelPlace,
  labelPosition,
} from '../../io/identity/label-storage.ts';
import { closeDevices, type OpenDevice } from '../../io/open/open-device.ts';
import { peekDevice, staysSilent } from '../../io/open/probe-device.ts';
import { formatPlace, type LegPlace } from '../../schema/definition.ts';
import { noAnswerError } from '../local-leg.ts';
import { heldLeg, openLeg } from '../local-or-remote.ts';
import { openLegs } from '../open-legs.ts';
import { furthestOf } from './data-layout.ts';
import { type PartitionTable, readPartitionTables } from './partition-table.ts';
import { findSignaturesBeside } from './source-data.ts';

/** All from the offset of the leg. */
export interface LegRoom {
  readonly leg: LegPlace;
  /** To the end of its partition, file, disk or export, or to whatever else comes first. */
  readonly toEndBytes: number;
  /** The same without the place of its label. */
  readonly toLabelBytes: number;
  /** The same without the room for the copy of the checksums: what a mirror should take. */
  readonly toCopyBytes: number;
  /** How far its present data may reach: the last block counts unless it is empty or a label. */
  readonly toDataBytes: number;
  /** It is an image file, and nothing follows the leg there. */
  readonly isExtensible: boolean;
}

/** `usedBytes`: the size of its mirror; 0: that is new. Throws the errors of `openLegs`. */
export async function measureLeg(leg: LegPlace, usedBytes: number): Promise<LegRoom> {
  const { path, offsetBytes } = leg;
  if (await staysSilent(path)) throw noAnswerError(path);
  const devices = await openLegs([
    { role: 'leg', path, access: 'peek', offsetBytes, lengthBytes: null },
  ]);
  try {
    const device = devices[0] as OpenDevice;
    const { neighbors } = await readSurroundings(leg);
    // The data of a new mirror may still include foreign metadata; `findSourceData` says where it ends.
    const others = [...neighbors, ...(usedBytes === 0 ? [] : findMetadata(leg, usedBytes))];
    const next = Math.min(...others.map(({ offset }) => offset));
    const toEndBytes = Math.max(0, Math.min(device.sizeBytes, next) - offsetBytes);
    const toLabelBytes = Math.min(toEndBytes, endBeforeLabel(device, leg) - offsetBytes);
    const toCopyBytes = Math.min(toLabelBytes, findCopyPosition(device, leg));
    const reserveBytes = heldLeg(device, { offsetBytes, lengthBytes: 0 }).labelReserve();
    const toDataBytes = Math.min(toEndBytes, device.sizeBytes - reserveBytes - offsetBytes);
    const isExtensible = device.kind === 'file' && others.length === 0;
    return { leg, toEndBytes, toLabelBytes, toCopyBytes, toDataBytes, isExtensible };
  } finally {
    closeDevices(devices);
  }
}

function endBeforeLabel(device: OpenDevice, { offsetBytes }: LegPlace): number {
  const { kind, sizeBytes } = device;
  if (kind === 'remote') return sizeBytes;
  const whole = { ...device, offsetBytes, lengthBytes: sizeBytes - offsetBytes };
  return findLabelObstacle(whole) === 'diskFull' ? labelPosition(sizeBytes) : sizeBytes;
}

/** Infinity if the leg keeps its copy of the checksums elsewhere, or can have none. */
function findCopyPosition(device: OpenDevice, { offsetBytes }: LegPlace): number {
  if (offsetBytes > 0) return Infinity;
  if (device.kind === 'remote') return device.servedCopyPosition ?? Infinity;
  const labelAt = findLabelPlace({ ...device, offsetBytes, lengthBytes: 0 });
  return labelAt === null ? Infinity : copyPosition(labelAt);
}

/** Bytes of a disk that are not those of the leg. */
interface Neighbor extends ByteRange {
  /** For example `partition 2`. */
  readonly name: string;
}

interface Surroundings {
  /** The partition in which the leg begins, or else the disk. */
  readonly volume: Neighbor;
  /** No other data of that volume lies before the leg. */
  readonly isOwnVolume: boolean;
  /** By the partition table: what ends after the start of the leg. */
  readonly neighbors: readonly Neighbor[];
}

const rest = (offset: number): ByteRange => between(offset, Number.MAX_SAFE_INTEGER);

async function readSurroundings({ path, offsetBytes }: LegPlace): Promise<Surroundings> {
  const disk = { ...rest(0), name: 'its disk' };
  // A former member of md has the rest of its disk, also if a partition table is left from before.
  const isWhole =
    offsetBytes === 0 ||
    peekDevice(path, 'r', ({ fd }) => readLabelSlot(fd))?.offsetBytes === offsetBytes;
  const table = isWhole ? undefined : await readTable(path, offsetBytes);
  if (table === undefined) return { volume: disk, isOwnVolume: isWhole, neighbors: [] };
  const partitions = table.partitions.map((one) => ({ ...one, name: `partition ${one.number}` }));
  const own = partitions.find((one) => one.offset <= offsetBytes && offsetBytes < endOf(one));
  const others = [
    ...partitions.filter((one) => one !== own),
    ...table.own.map((range) => ({ ...range, name: 'the partition table' })),
    ...(own === undefined ? [] : [{ ...rest(endOf(own)), name: `the space after ${own.name}` }]),
  ];
  return {
    volume: own ?? { ...rest(offsetBytes), name: 'the free space of its disk' },
    isOwnVolume: own?.offset === offsetBytes,
    neighbors: others.filter((one) => endOf(one) > offsetBytes),
  };
}

/** Of the two readings of an MBR: the one in which a partition begins with the leg, or that of the disk. */
async function readTable(path: string, offsetBytes: number): Promise<PartitionTable | undefined> {
  const size = peekDevice(path, 'r', ({ fd }) => {
    const ofDisk = blockDeviceSize(fd);
    const ofFile = { sizeBytes: fs.fstatSync(fd).size, logicalBlockBytes: 512 };
    return typeof ofDisk === 'number' ? ofFile : ofDisk;
  });
  if (size === null) return undefined;
  const read = async (offset: number, length: number): Promise<Buffer> => {
    const bytes = Buffer.alloc(length);
    if (offset < size.sizeBytes)
      peekDevice(path, 'r', ({ fd }) => fs.readSync(fd, bytes, 0, length, offset));
    return bytes;
  };
  const tables = await readPartitionTables(read, size.sizeBytes);
  const ofDisk = size.logicalBlockBytes === 512 ? tables[0] : tables.at(-1);
  const beginsWithLeg = ({ partitions }: PartitionTable): boolean =>
    partitions.some(({ offset }) => offset === offsetBytes);
  return ofDisk === undefined ? undefined : ([ofDisk, ...tables].find(beginsWithLeg) ?? ofDisk);
}

/** The metadata of other programs that follows the leg, and that the mirror has not removed yet. */
function findMetadata(leg: LegPlace, usedBytes: number): Neighbor[] {
  return findSignaturesBeside({ ...leg, lengthBytes: usedBytes })
    .filter(({ offset }) => offset >= leg.offsetBytes)
    .map(({ offset, length, owner, firmware }) => ({
      offset,
      length,
      name: `the metadata of ${firmware === undefined ? owner : 'a firmware RAID'}`,
    }));
}

/** The bytes that a leg gets in addition: all of them if it is new. */
export interface Growth {
  readonly fromBytes: number;
  readonly toBytes: number;
}

const rangeOf = ({ offsetBytes }: LegPlace, { fromBytes, toBytes }: Growth): ByteRange =>
  between(offsetBytes + fromBytes, offsetBytes + toBytes);

/**
 * Continues `leg PATH …` if the leg would leave its room; otherwise null. It reads only the partition
 * table, and starts no program, so a daemon may ask, too.
 */
export async function findOverreach(leg: LegPlace, growth: Growth): Promise<string | null> {
  const { neighbors } = await readSurroundings(leg);
  const covered = neighbors.filter((one) => overlaps([one], rangeOf(leg, growth)));
  if (covered.length === 0) return null;
  const roomBytes = Math.max(
    0,
    Math.min(...neighbors.map(({ offset }) => offset)) - leg.offsetBytes,
  );
  // The space after a partition is named only if nothing is known to lie there.
  const known = covered.filter((one) => endOf(one) < Number.MAX_SAFE_INTEGER);
  const names = new Set((known.length === 0 ? covered : known).map(({ name }) => name));
  return `has room for ${formatBytes(roomBytes)}, and with ${formatBytes(growth.toBytes)} it overwrites ${[...names].join(' and ')}`;
}

/**
 * What the leg would overwrite on its disk that is not its own, or may not be. A sentence without full
 * stop; null: nothing. What a new leg holds itself is left to `findLosses`.
 */
export async function findOverwrittenBeside(leg: LegPlace, growth: Growth): Promise<string | null> {
  const overreach = await findOverreach(leg, growth);
  if (overreach !== null) return `leg ${formatPlace(leg)} ${overreach}`;
  const metadata = growth.fromBytes === 0 ? [] : findMetadata(leg, growth.fromBytes);
  const covered = metadata.find((one) => overlaps([one], rangeOf(leg, growth)));
  if (covered !== undefined) return `leg ${formatPlace(leg)} grows over ${covered.name}`;
  return await findDoubt(leg, growth);
}

/**
 * A leg that begins inside its partition or disk may share that with others, such as the logical
 * volumes of LVM. A sentence without full stop; null: nothing suggests that.
 */
export async function findDoubt(leg: LegPlace, growth: Growth): Promise<string | null> {
  const { volume, isOwnVolume } = await readSurroundings(leg);
  if (isOwnVolume) return null;
  const { path, offsetBytes } = leg;
  const added = rangeOf(leg, growth);
  const which = growth.fromBytes === 0 ? 'of' : 'after';
  const doubt = `the bytes ${which} leg ${formatPlace(leg)} may belong to others`;
  const around = await findEnclosing(path, between(volume.offset, offsetBytes), added.offset);
  if (around !== null) return `${doubt}, because ${volume.name} holds ${around}`;
  if (growth.fromBytes === 0) return null;
  const after = await openLeg({
    path,
    offsetBytes: added.offset,
    lengthBytes: added.length,
  }).readContent();
  return after.kind === 'empty' ? null : `${doubt}: they hold ${describeContent(after)}`;
}

/** Describes what begins in `before`, unless its header says that it ends before `offset`. */
async function findEnclosing(
  path: string,
  before: ByteRange,
  offset: number,
): Promise<string | null> {
  if (before.length === 0) return null;
  const start = openLeg({ path, offsetBytes: before.offset, lengthBytes: before.length });
  const content = await start.readContent();
  // A member of md is taken over, and a partition table has been read.
  if (content.kind !== 'known' || isMdMember(content) || content.usage === 'partitions')
    return null;
  const endBytes = furthestOf(await start.readLayouts())?.endBytes ?? Infinity;
  return before.offset + endBytes > offset ? describeContent(content) : null;
}
