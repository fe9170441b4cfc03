/**
 * Reads the extents that ext4 and XFS keep in the inode itself, as they do for nearly all small files.
 * debugfs and xfs_db take 15 to 80 µs for each inode, so they are asked only about the others.
 *
 * Source: Linux fs/ext4/ext4_extents.h, and `xfs_dinode` and `xfs_bmbt_rec` in fs/xfs/libxfs/xfs_format.h.
 */

import { type ByteRanges, joinRanges } from '../../core/byte-ranges.ts';
import { runProgram } from '../../io/programs.ts';
import type { FileTree } from './found-uses.ts';
import type { Programs } from './run-program.ts';

export interface InodeFormat {
  readonly recordBytes: number;
  offsetOf(inode: number): number;
  /** Null: the record does not have all extents, or is not understood. */
  extentsIn(record: Buffer): ByteRanges | null;
}

/** Runs in another process, which can be left behind if the leg hangs. */
const READ_RECORDS = `
  const { size, offsets } = JSON.parse(fs.readFileSync(0));
  const records = Buffer.alloc(size * offsets.length);
  offsets.forEach((offset, index) => fs.readSync(3, records, index * size, size, offset));
  process.stdout.write(records);`;

/** `askProgram` gets the inodes whose records are not enough, or all if they cannot be read. */
export function locateByRecords(
  { limit }: Programs,
  fd: number,
  { recordBytes: size, offsetOf, extentsIn }: InodeFormat,
  askProgram: FileTree['locate'],
): FileTree['locate'] {
  return async (inodes) => {
    const { output, failure } = await runProgram(process.execPath, ['--eval', READ_RECORDS], {
      env: {},
      stdio: ['pipe', 'pipe', 'ignore', fd],
      encoding: 'latin1',
      input: JSON.stringify({ size, offsets: inodes.map(offsetOf) }),
      limit,
    });
    if (failure !== null) return await askProgram(inodes);
    const records = Buffer.from(output, 'latin1');
    const known = inodes.map((_, at) => extentsIn(records.subarray(at * size, (at + 1) * size)));
    const others = inodes.filter((_, at) => known[at] === null);
    const asked = (others.length === 0 ? [] : await askProgram(others)).values();
    return known.map((ranges) => ranges ?? asked.next().value ?? []);
  };
}

const EXT = { flags: 0x20, magic: 0x28, count: 0x2a, depth: 0x2e, extents: 0x34 } as const;
export const EXT_RECORD_BYTES = 100;
const EXT_EXTENT_BYTES = 12;
const EXT_HAS_EXTENTS = 0x80000;
const EXT_MAGIC = 0xf30a;
/** A greater length marks an extent that is allocated, but not written. */
const EXT_LENGTH_MAX = 32768;

export function extExtentsIn(record: Buffer, blockBytes: number): ByteRanges | null {
  const count = record.readUInt16LE(EXT.count);
  const isLeaf =
    (record.readUInt32LE(EXT.flags) & EXT_HAS_EXTENTS) !== 0 &&
    record.readUInt16LE(EXT.magic) === EXT_MAGIC &&
    record.readUInt16LE(EXT.depth) === 0;
  if (!isLeaf || EXT.extents + count * EXT_EXTENT_BYTES > record.length) return null;
  return joinRanges(
    Array.from({ length: count }, (_, index) => {
      const at = EXT.extents + index * EXT_EXTENT_BYTES;
      const length = record.readUInt16LE(at + 4);
      const block = record.readUInt16LE(at + 6) * 2 ** 32 + record.readUInt32LE(at + 8);
      const blocks = length > EXT_LENGTH_MAX ? length - EXT_LENGTH_MAX : length;
      return { offset: block * blockBytes, length: blocks * blockBytes };
    }),
  );
}

const XFS = { version: 4, format: 5, lowFlags2: 127, extents: 176 } as const;
const XFS_MAGIC = 0x494e;
const XFS_FORMAT_EXTENTS = 2;
const XFS_HAS_LARGE_COUNTS = 0x10;
const XFS_EXTENT_BYTES = 16;
/** Enough for four extents. */
export const XFS_RECORD_BYTES = 240;

/** `offsetOf`: of a block number, which contains that of its allocation group. */
export function xfsExtentsIn(
  record: Buffer,
  blockBytes: number,
  offsetOf: (block: number) => number,
): ByteRanges | null {
  const isList =
    record.readUInt16BE(0) === XFS_MAGIC &&
    record[XFS.version] === 3 &&
    record[XFS.format] === XFS_FORMAT_EXTENTS;
  const [count, ofAttributes] =
    record.readUInt8(XFS.lowFlags2) & XFS_HAS_LARGE_COUNTS
      ? [Number(record.readBigUInt64BE(24)), record.readUInt32BE(76)]
      : [record.readUInt32BE(76), record.readUInt16BE(80)];
  if (!isList || ofAttributes > 0 || XFS.extents + count * XFS_EXTENT_BYTES > record.length)
    return null;
  return joinRanges(
    Array.from({ length: count }, (_, index) => {
      // 1 bit of state, 54 of the offset in the file, 52 of the block, and 21 of the length.
      const at = XFS.extents + index * XFS_EXTENT_BYTES;
      const low = record.readUInt32BE(at + 12);
      const high = (record.readUInt16BE(at + 6) % 2 ** 9) * 2 ** 32 + record.readUInt32BE(at + 8);
      const block = high * 2 ** 11 + (low >>> 21);
      return { offset: offsetOf(block), length: (low % 2 ** 21) * blockBytes };
    }),
  );
}
