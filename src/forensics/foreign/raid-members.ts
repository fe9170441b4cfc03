/**
 * Decides which members of a RAID 1 have its data, and where they may differ. md and LVM's `raid1` keep
 * different superblocks (md-member.ts, lvm-raid.ts), but the same code of Linux runs both.
 *
 *   the newest superblock ─▶ counts the member as active, and it is at most one event behind?
 *                             │ no                                      │ yes
 *                  stale, or with writes of its own           half rebuilt, or current
 *
 * Source: Linux 6.1 drivers/md/md.c (`analyze_sbs`, `super_1_validate`), md-bitmap.c
 * (`md_bitmap_read_sb`), raid1.c (`read_balance`).
 */

import { type ByteRanges, between, commonBytes, joinRanges } from '../../core/byte-ranges.ts';
import type { RegionGeometry } from '../../core/region-geometry.ts';
import { byteCount, SECTOR_BYTES } from '../../core/units.ts';
import { encodeLog } from '../../engine/log/disk-format.ts';
import { RegionBitset } from '../../engine/log/region-bitset.ts';
import {
  MD_BITMAP_HEADER_BYTES,
  mdBitmapBytes,
  mdBitmapHeaderIn,
  mdFindings,
  readMdBitmap,
} from './md-bitmap.ts';

/** A disk, a partition or a logical volume. Reads return fewer bytes at its end. */
export interface VolumeReader {
  readonly sizeBytes: number;
  read(offset: number, length: number): Uint8Array;
}

/** What the superblock of a member says. Its ranges are bytes of the array. */
export interface RaidMember {
  /** The number by which the superblocks name it. */
  readonly id: number;
  readonly events: number;
  /** The members that had a place in the array when this superblock was written. */
  readonly activeIds: readonly number[];
  readonly isRebuilding: boolean;
  /** Writes to it may have been acknowledged before they had ended. */
  readonly isWriteMostly: boolean;
  /** Writes may have been in flight when the array stopped. */
  readonly mayHaveCrashed: boolean;
  /** The first copy or a resync had only come so far; null: none was left. */
  readonly syncedBytes: number | null;
  /** What its bitmap marks; null: it has none that can be trusted. */
  readonly marked: ByteRanges | null;
  readonly badBlocks: ByteRanges;
}

export type MemberStanding = 'current' | 'stale' | 'diverged' | 'rebuilding' | 'spare';

/** Continues `PATH …`. */
export const STANDING_WORDS = {
  stale: 'has missed writes of the array',
  diverged: 'has run without the newest member, so it may have writes of its own',
  rebuilding: 'was only partly rebuilt',
  spare: 'was a spare',
} as const satisfies Record<Exclude<MemberStanding, 'current'>, string>;

export interface RaidVerdict {
  readonly standings: readonly MemberStanding[];
  /** A current member without bad blocks; null: there is none. */
  readonly source: number | null;
  /** Where another current member may differ from the source. */
  readonly differing: ByteRanges;
  /** Why they may differ; null: the array was stopped in order and in sync. */
  readonly doubt: 'marked' | 'unknown' | null;
}

/** `members`: at least one, in the order of their places in the array. */
export function judgeMembers(members: readonly RaidMember[], sizeBytes: number): RaidVerdict {
  const [newest] = members.filter(isActive).toSorted(newestFirst);
  const standings = members.map((member) => standingOf(member, newest));
  const current = members.filter((_, index) => standings[index] === 'current');
  const [source] = current
    .filter(({ badBlocks }) => badBlocks.length === 0)
    .toSorted((one, other) => Number(one.isWriteMostly) - Number(other.isWriteMostly));
  const whole = [{ offset: 0, length: sizeBytes }];
  const hasCrashed = current.some(
    ({ events, mayHaveCrashed }) => mayHaveCrashed || events !== newest?.events,
  );
  const isMarked = current.every(({ marked }) => marked !== null);
  const doubted = current.flatMap(({ marked, syncedBytes, badBlocks }) => [
    ...(hasCrashed ? (marked ?? whole) : []),
    ...(syncedBytes === null ? [] : [between(Math.min(syncedBytes, sizeBytes), sizeBytes)]),
    ...badBlocks,
  ]);
  const differing = current.length < 2 ? [] : commonBytes(joinRanges(doubted), whole);
  const doubt = isMarked ? 'marked' : 'unknown';
  return {
    standings,
    source: source === undefined ? null : members.indexOf(source),
    differing,
    doubt: hasCrashed && differing.length > 0 ? doubt : null,
  };
}

/** Of two with equal counts, one that has excluded the other may have gone on without it. */
const newestFirst = (one: RaidMember, other: RaidMember): number =>
  other.events - one.events ||
  Number(one.isRebuilding) - Number(other.isRebuilding) ||
  one.activeIds.length - other.activeIds.length;

const isActive = ({ id, activeIds }: RaidMember): boolean => activeIds.includes(id);

/** A crash can come between the superblocks of one update, so one event proves nothing. */
function standingOf(member: RaidMember, newest: RaidMember | undefined): MemberStanding {
  if (newest === undefined || !isActive(member)) return 'spare';
  if (member.isRebuilding) return 'rebuilding';
  if (!member.activeIds.includes(newest.id) && !newest.isRebuilding) return 'diverged';
  const isBehind = member.events + 1 < newest.events || !newest.activeIds.includes(member.id);
  return isBehind ? 'stale' : 'current';
}

/**
 * What the bitmap at `offsetBytes` marks. Null if md would not trust it either, or if it does not cover
 * the array. `events`: of the superblock beside it.
 */
export function readMarkedBytes(
  volume: VolumeReader,
  offsetBytes: number,
  array: { readonly sizeBytes: number; readonly events: number },
): ByteRanges | null {
  if (offsetBytes < 0) return null;
  const header = mdBitmapHeaderIn(volume.read(offsetBytes, MD_BITMAP_HEADER_BYTES));
  if (header === null || header.events < array.events) return null;
  if (header.syncSizeBytes < array.sizeBytes) return null;
  if (header.chunkCount === null) return null;
  if (offsetBytes + mdBitmapBytes(header) > volume.sizeBytes) return null;
  // A damaged header may claim billions of bits behind the end of the array.
  const needed = { ...header, chunkCount: Math.ceil(array.sizeBytes / header.chunkBytes) };
  const bytes = volume.read(offsetBytes, mdBitmapBytes(needed));
  const bitmap = readMdBitmap('', bytes, needed, offsetBytes, null);
  if (mdFindings(bitmap).some(({ severity }) => severity === 'critical')) return null;
  return Array.from(bitmap.dirtyRuns, ({ first, count }) => ({
    offset: first * header.chunkBytes,
    length: count * header.chunkBytes,
  }));
}

/** A dirty log in which all regions are clean, except those with `differing` bytes. */
export function logOfArray(geometry: RegionGeometry, differing: ByteRanges): Uint8Array {
  const { regionCount, regionBytes } = geometry;
  const clean = new RegionBitset(regionCount);
  clean.fill(0, regionCount, true);
  for (const { offset, length } of differing) {
    clean.fill(Math.floor(offset / regionBytes), Math.ceil((offset + length) / regionBytes), false);
  }
  return encodeLog(clean, byteCount(SECTOR_BYTES));
}
