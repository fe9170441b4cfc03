/**
 * Identifies the file or disk of a leg independently of its path, and detects writes to it.
 *
 *             identity                                     stamp
 *   file      inode and time of birth                      size and time of modification
 *   loop      that of the backing file, and the offset     that of the backing file
 *   partition that of the disk, and the first sector       sectors written since the system started
 *   dm, md    uuid                                         likewise
 *   disk      WWID or serial number (disk.ts)              likewise
 *   others    number of the disk since the system started  likewise
 *
 * schema/medium.ts reads identities. A stamp is `SCOPE VALUE`; only those of one scope can be compared.
 *
 * A USB or FireWire enclosure may report an identity of its own, whatever disk is in it. If such a
 * leg has no label, its stamp is `SCOPE#START VALUE`, with a digest of its first bytes, or
 * `empty` for zeroes. The scope is `-` for a part of a disk, whose writes are not counted.
 */

import { createHash } from 'node:crypto';
import type { BigIntStats } from 'node:fs';
import fs from 'node:fs';
import type { DeviceExtent } from '../../core/byte-ranges.ts';
import { mediumKind, parseMedium } from '../../schema/medium.ts';
import type { Connection } from '../../schema/recorded-state.ts';
import { pageAlignedBuffer, preadSync } from '../syscalls/file-calls.ts';
import { backingFileOf, deviceNumber, readBootId, readSysfs, statOf } from './device-identity.ts';
import { canBeUnplugged, mayBeEnclosed, nvmeNameOf, uniqueNumberOf } from './disk.ts';
import { readMounts } from './mount-table.ts';

/** Begins an identity that is valid until the system restarts. */
const TEMPORARY = 'boot ';

/** The identity of a file or disk. Null: it is neither a regular file nor a block device. */
export function legIdentity(stat: BigIntStats): string | null {
  if (stat.isFile()) return fileIdentity(stat);
  return stat.isBlockDevice() ? diskIdentity(`/sys/dev/block/${deviceNumber(stat.rdev)}`) : null;
}

/** The identity of a file. It omits the device number, which may change when the system starts. */
export function fileIdentity({ dev, ino, birthtimeNs }: BigIntStats): string {
  const isWeak = birthtimeNs !== 0n && RENUMBERING.test(fileSystemType(dev));
  return `file ${ino} ${birthtimeNs}${isWeak ? ' renumbered' : ''}`;
}

/** File systems that have times of birth, but may give out inode numbers anew at each mount. */
const RENUMBERING = /^(vfat|msdos|exfat|fuse)/;

/** The type of a mounted file system; empty if it is unknown. */
function fileSystemType(dev: bigint): string {
  const number = deviceNumber(dev);
  return readMounts().find((mount) => mount.number === number)?.type ?? '';
}

/** True for a disk without a serial number. */
export function isTemporary(identity: string | null): boolean {
  return mediumKind(identity) === 'nameless';
}

/** True if it tells the file or disk from all others, also after a restart. */
export function isLasting(identity: string | null): boolean {
  if (identity === null) return false;
  const { kind, isRenumbered, lacksBirth } = parseMedium(identity);
  return kind !== 'nameless' && !isRenumbered && !lacksBirth;
}

function diskIdentity(directory: string): string {
  const backing = backingStat(directory);
  const start = readSysfs(`${directory}/start`);
  if (start !== null && fs.existsSync(`${directory}/partition`)) {
    return `${diskIdentity(`${directory}/..`)} from ${start}`;
  }
  if (backing !== null) {
    return `${legIdentity(backing)} from ${readSysfs(`${directory}/loop/offset`)}`;
  }
  const unique = uniqueNumberOf(directory);
  if (unique === null) return `${TEMPORARY}${systemStart(directory)}`;
  return `disk ${unique}${nvmeNameOf(directory)}`;
}

/** The stamp of a file or disk; null if writes to it cannot be detected. */
export function legStamp(stat: BigIntStats): string | null {
  if (stat.isFile()) return `file ${stat.size}:${stat.mtimeNs}`;
  if (!stat.isBlockDevice()) return null;
  const directory = `/sys/dev/block/${deviceNumber(stat.rdev)}`;
  const backing = backingStat(directory);
  if (backing !== null) return legStamp(backing);
  // Documentation/block/stat.rst: the 7th value counts written sectors, the 14th discarded ones.
  const counters = readSysfs(`${directory}/stat`)?.split(/\s+/);
  return counters === undefined
    ? null
    : `${systemStart(directory)} ${counters[6]}:${counters[13] ?? 0}`;
}

const START_BYTES = 256 * 1024;

/** A length of 0 is unknown. */
interface OpenRange extends DeviceExtent {
  readonly fd: number;
}

/**
 * Adds a digest of its first bytes to the stamp of a leg without a label, if its disk may be in an
 * enclosure.
 */
export function withStartIfEnclosed(
  stat: BigIntStats,
  range: OpenRange,
  stamp: string | null,
): string | null {
  const isDisk = legIdentity(stat)?.startsWith('disk ');
  if (!isDisk || !mayBeEnclosed(deviceNumber(stat.rdev))) return stamp;
  return (stamp ?? '- 0:0').replace(' ', `#${digestStart(range)} `);
}

function digestStart({ fd, offsetBytes, lengthBytes }: OpenRange): string {
  const bytes = pageAlignedBuffer(START_BYTES);
  if (preadSync(fd, bytes, offsetBytes) < 0) return '';
  const start = bytes.subarray(0, lengthBytes || START_BYTES);
  if (start.every((byte) => byte === 0)) return 'empty';
  return createHash('sha256').update(start).digest('hex').slice(0, 16);
}

/** A text that changes when the system starts, and when a disk is inserted. */
function systemStart(directory: string): string {
  return `${readBootId()}:${sequenceOf(directory)}`;
}

/** Linux 5.15 and later number the disks in the order in which they appear. */
const sequenceOf = (directory: string): string | null =>
  readSysfs(`${directory}/diskseq`) ?? readSysfs(`${directory}/../diskseq`);

/** Undefined unless it is a disk that can be unplugged, or a partition of one. */
export function legConnection(stat: BigIntStats): Connection | undefined {
  const number = stat.isBlockDevice() ? deviceNumber(stat.rdev) : null;
  if (number === null || !canBeUnplugged(number)) return undefined;
  return { boot: readBootId() ?? '', sequence: sequenceOf(`/sys/dev/block/${number}`) };
}

/** The status of the file behind a loop device or one of its partitions; null: there is none. */
function backingStat(directory: string): BigIntStats | null {
  const backing = backingFileOf(directory.slice('/sys/dev/block/'.length));
  const stat = backing === null ? null : statOf(backing);
  return stat?.isFile() ? stat : null;
}
