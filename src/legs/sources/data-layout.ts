/**
 * Reads from the headers of a leg how far its data reaches. blkid cannot do it: it reports sizes only
 * since util-linux 2.39, not for partition tables, and not for a leg on another machine.
 */

import { endOf } from '../../core/byte-ranges.ts';
import {
  count,
  listOf,
  nullable,
  object,
  optional,
  text,
  type ValueOf,
} from '../../core/json-reader.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import { findLvmLabel, readLvm } from '../../forensics/foreign/lvm-volume.ts';
import { MBR_ENTRIES } from '../../io/identity/boot-sector.ts';
import {
  type PoolMember,
  poolMember,
  readBtrfsMember,
  readZfsMember,
} from '../../io/identity/pool-member.ts';
import { type Partition, type ReadBytes, readPartitionTables } from './partition-table.ts';

const header = {
  /** As blkid names it. */
  type: text,
  /** From the start of its volume. Null: the header does not tell, as with LUKS. */
  endBytes: nullable(count),
  /** What lies before the data that it encloses: the header of LUKS. Otherwise 0. */
  headerBytes: count,
};
const volumeHeader = object(header);
export type VolumeHeader = ValueOf<typeof volumeHeader>;

/** Also as `mirrorctl leg serve` reports it. */
export const dataLayout = object({
  ...header,
  partitions: listOf(
    object({
      number: count,
      offset: count,
      length: count,
      holds: nullable(volumeHeader),
      member: optional(poolMember),
    }),
  ),
});
export type DataLayout = ValueOf<typeof dataLayout>;

/** The bytes of a leg, from its offset on. */
export interface LegReader {
  readonly sizeBytes: number;
  readonly sectorBytes: number;
  readonly read: ReadBytes;
}

/** Usually one, or none. There are more if a program has left the header of the former content. */
export async function readLayouts(leg: LegReader): Promise<DataLayout[]> {
  const whole = (await readHeaders(await leg.read(0, HEAD_BYTES), leg.read)).map((one) => ({
    ...one,
    partitions: [],
  }));
  const table = await readTable(leg);
  return table === null ? whole : [...whole, table];
}

/** The one that reaches furthest; one whose end is not known may reach anywhere. */
export function furthestOf<Header extends VolumeHeader>(headers: readonly Header[]): Header | null {
  const reach = ({ endBytes }: Header): number => endBytes ?? Number.MAX_SAFE_INTEGER;
  return headers.toSorted((one, other) => reach(other) - reach(one))[0] ?? null;
}

/** These change their first megabyte when they are written. exFAT, NTFS and F2FS need not. */
const NOTING_MOUNTS = ['ext', 'xfs', 'btrfs', 'vfat'];
const F2FS_MAGIC = '\x10\x20\xf5\xf2';

/** Whether the file system that begins with `head` notes a mount there; null: none is recognized. */
export function notesMounts(head: Buffer): boolean | null {
  if (hasText(head, 1024, F2FS_MAGIC)) return false;
  const found = FILE_SYSTEMS.filter(([, at, magic]) => hasText(head, at, magic));
  return found.length === 0 ? null : found.every(([type]) => NOTING_MOUNTS.includes(type));
}

/** `type`: as blkid reports it. The kinds of ext differ only in their features. */
export function isOfType(header: VolumeHeader, type: string): boolean {
  const family = (name: string): string => name.replace(/^ext[234]$/, 'ext');
  return family(header.type) === family(type);
}

/** Includes the superblock of btrfs, at 64 KiB. */
const HEAD_BYTES = 68 * 1024;

async function readHeaders(head: Buffer, read: ReadBytes): Promise<VolumeHeader[]> {
  const fileSystems = FILE_SYSTEMS.filter(([, at, magic]) => hasText(head, at, magic)).map(
    ([type, , , sizeIn]) => ({
      type: type === 'ext' ? extType(head) : type,
      endBytes: sizeIn(head),
      headerBytes: 0,
    }),
  );
  const others = [await readPhysicalVolume(head, read), readLuks(head)];
  return [...fileSystems, ...others.filter((one) => one !== null)].filter(isPlausible);
}

/** Other data may have a short magic number by chance. */
function isPlausible({ endBytes, headerBytes }: VolumeHeader): boolean {
  if (!Number.isSafeInteger(headerBytes)) return false;
  return endBytes === null || (Number.isSafeInteger(endBytes) && endBytes > 0);
}

const hasText = (bytes: Buffer, at: number, magic: string): boolean =>
  bytes.toString('latin1', at, at + magic.length) === magic;

const uint64 = (bytes: Buffer, at: number): number => Number(bytes.readBigUInt64LE(at));

type FileSystem = readonly [type: string, at: number, magic: string, (head: Buffer) => number];

const FILE_SYSTEMS: readonly FileSystem[] = [
  ['ext', 0x438, '\x53\xef', extBytes],
  ['xfs', 0, 'XFSB', (head) => Number(head.readBigUInt64BE(8)) * head.readUInt32BE(4)],
  // The size of this device, not that of all devices of the file system.
  ['btrfs', 0x10040, '_BHRfS_M', (head) => uint64(head, 0x100d1)],
  // The copy of the boot sector follows the last sector that is counted.
  ['ntfs', 3, 'NTFS    ', (head) => (uint64(head, 40) + 1) * head.readUInt16LE(11)],
  ['exfat', 3, 'EXFAT   ', (head) => uint64(head, 72) * 2 ** head.readUInt8(108)],
  ['vfat', 54, 'FAT1', fatBytes],
  ['vfat', 82, 'FAT32', fatBytes],
];

const EXT_HAS_JOURNAL = 0x4;
const EXT_EXTENTS = 0x40;
const EXT_64BIT = 0x80;

function extType(head: Buffer): string {
  const superblock = head.subarray(1024);
  if (superblock.readUInt32LE(0x60) & (EXT_EXTENTS | EXT_64BIT)) return 'ext4';
  return superblock.readUInt32LE(0x5c) & EXT_HAS_JOURNAL ? 'ext3' : 'ext2';
}

function extBytes(head: Buffer): number {
  const superblock = head.subarray(1024);
  const high = superblock.readUInt32LE(0x60) & EXT_64BIT ? superblock.readUInt32LE(0x150) : 0;
  const blocks = high * 2 ** 32 + superblock.readUInt32LE(0x4);
  return blocks * 1024 * 2 ** superblock.readUInt32LE(0x18);
}

function fatBytes(head: Buffer): number {
  return (head.readUInt16LE(19) || head.readUInt32LE(32)) * head.readUInt16LE(11);
}

const LVM_AREA_BYTES_MAX = 16 * 1024 * 1024;

/** `pvresize` changes the size in the metadata of the group, but not that in the label. */
async function readPhysicalVolume(head: Buffer, read: ReadBytes): Promise<VolumeHeader | null> {
  const label = findLvmLabel(head);
  if (label === null) return null;
  const [first] = label.metadataAreas;
  const start = await read(0, Math.min(LVM_AREA_BYTES_MAX, first ? endOf(first) : HEAD_BYTES));
  const { group, pv, isCurrent } =
    readLvm({
      sizeBytes: start.length,
      read: (offset, length) => start.subarray(offset, offset + length),
    }) ?? {};
  const ends =
    group && pv && isCurrent
      ? [pv.deviceBytes, pv.startBytes + pv.extentCount * group.extentBytes]
      : [label.deviceBytes];
  const endBytes = Math.max(...ends, ...label.metadataAreas.map(endOf));
  return { type: 'LVM2_member', endBytes, headerBytes: 0 };
}

/** The header says where the encrypted data begins. That data goes on to the end of the device. */
export function readLuks(head: Buffer): VolumeHeader | null {
  if (!hasText(head, 0, 'LUKS\xba\xbe')) return null;
  const luks = { type: 'crypto_LUKS', endBytes: null };
  if (head.readUInt16BE(6) === 1)
    return { ...luks, headerBytes: head.readUInt32BE(104) * SECTOR_BYTES };
  const [json = ''] = head.toString('latin1', 4096).split('\0', 1);
  const [, offset] = /"segments":\s*\{[^}]*?"offset":\s*"(\d+)"/.exec(json) ?? [];
  return offset === undefined ? null : { ...luks, headerBytes: Number(offset) };
}

const LARGE_SECTOR_BYTES = 4096;
const MBR_TYPE_DYNAMIC = 0x42;

async function readTable({ read, sizeBytes, sectorBytes }: LegReader): Promise<DataLayout | null> {
  const head = await read(0, 2 * LARGE_SECTOR_BYTES);
  const readings: DataLayout['partitions'][] = [];
  const tables = await readPartitionTables(read, sizeBytes);
  for (const { partitions } of tables) readings.push(await withContents(partitions, read));
  const [small, large] = readings;
  if (small === undefined) return null;
  // An MBR does not record the size of its sectors. If it is wrong, no partition begins with a header.
  const isLarge =
    large !== undefined &&
    !hasContent(small) &&
    (hasContent(large) || sectorBytes === LARGE_SECTOR_BYTES);
  const partitions = isLarge ? large : small;
  const ofGpt = tables[0]?.type === 'gpt';
  const tableBytes = ofGpt
    ? gptBytes(head, sizeBytes)
    : mbrSectors(head) * (isLarge ? LARGE_SECTOR_BYTES : SECTOR_BYTES);
  const endBytes = Math.max(tableBytes, ...partitions.map(reachOf));
  // A dynamic disk of Windows lists its volumes in its last MiB.
  const isDynamic = MBR_ENTRIES.some((entry) => head[entry + 4] === MBR_TYPE_DYNAMIC);
  const table = {
    type: ofGpt ? 'gpt' : 'dos',
    endBytes: isDynamic ? null : endBytes,
    headerBytes: 0,
    partitions,
  };
  return isPlausible(table) ? table : null;
}

/** A file system ends after its partition if only the partition was shrunk. */
export function reachOf({ offset, length, holds }: DataLayout['partitions'][number]): number {
  return offset + Math.max(length, holds?.endBytes ?? 0);
}

const hasContent = (partitions: DataLayout['partitions']): boolean =>
  partitions.some(({ holds }) => holds !== null);

async function withContents(
  partitions: readonly Partition[],
  read: ReadBytes,
): Promise<DataLayout['partitions']> {
  const found: DataLayout['partitions'][number][] = [];
  for (const { number, offset, length } of partitions) {
    const head = await read(offset, HEAD_BYTES);
    const holds = furthestOf(await readHeaders(head, (at, bytes) => read(offset + at, bytes)));
    found.push({ number, offset, length, holds, member: readMember(head, holds) });
  }
  return found;
}

/** Another file system may have left the label of a former ZFS pool intact. */
function readMember(head: Buffer, holds: VolumeHeader | null): PoolMember | undefined {
  if (holds === null) return readZfsMember(head) ?? undefined;
  return (holds.type === 'btrfs' && readBtrfsMember(head)) || undefined;
}

/** The last sector is the second copy of the header. If the first is damaged, that was at the end. */
function gptBytes(head: Buffer, sizeBytes: number): number {
  const sector = [SECTOR_BYTES, LARGE_SECTOR_BYTES].find((at) => hasText(head, at, 'EFI PART'));
  return sector === undefined ? sizeBytes : (uint64(head, sector + 32) + 1) * sector;
}

/** Includes an extended partition, which may end after its last logical one. */
function mbrSectors(head: Buffer): number {
  const ends = MBR_ENTRIES.map((entry) => {
    return head.readUInt32LE(entry + 8) + head.readUInt32LE(entry + 12);
  });
  return Math.max(...ends);
}
