/**
 * Interprets the header and bits of a possible log, as the basis of all other inspections. The
 * bytes are never changed.
 *
 *   contents      header      state      regions with bits
 *   ───────────── ─────────── ────────── ────────────────────────────────────────────
 *   under 16 B    none        foreign    none
 *   no magic      as found    foreign    the mirror's, if known: unreliable bits
 *   version ≠1,2  as found    foreign    its own count
 *   count 2^64-1  as found    lvm-new    the mirror's, if known
 *   count >2^32-1 as found    foreign    the mirror's, if known
 *   otherwise     as found    normal     its own count
 *
 * Bits after the end of the data are omitted, so a damaged count cannot allocate memory.
 */

import { type ByteCount, byteCount, type RegionCount, regionCount } from '../../core/units.ts';
import {
  CLEAN_BITS_OFFSET,
  decodeLogHeader,
  HEADER_BYTES,
  isVersionKnown,
  LOG_MAGIC,
  type LogHeader,
  LVM_NEW_REGION_COUNT,
  logImageBytes,
  plausibleRegionCount,
} from '../../engine/log/disk-format.ts';
import type { LogArea } from '../../engine/log/log-resume.ts';
import { bitsetBytes, RegionBitset } from '../../engine/log/region-bitset.ts';
import { foreignContent } from '../foreign/foreign-signatures.ts';
import type { Outlook } from './outlook.ts';

export interface LogExcerpt {
  /** Shown in messages and reports. */
  readonly path: string;
  readonly bytes: Uint8Array;
  /** Available bytes from the start of the log; null if unknown, as for a pipe. */
  readonly roomBytes: number | null;
  /** Logical block size of the log device. */
  readonly blockBytes: ByteCount;
  /** What the file is, if more than `bytes` show it, as the label of a leg. Completes "it looks like …". */
  readonly knownAs?: string;
}

/**
 * Facts about the mirror from the command line, its definition and its state file; each can be
 * unknown.
 */
export interface MirrorFacts {
  readonly sizeBytes: ByteCount | null;
  readonly regionSizeBytes: ByteCount | null;
  /** The source of both sizes, as text: "the definition of m0", "--region-size". */
  readonly source: string | null;
  /** Other inputs of the next activation. */
  readonly intents: Pick<LogArea, 'syncIntent' | 'logIntent' | 'remembered'>;
  /** Set for the present log of a mirror, whose activation also depends on its legs. */
  readonly outlook?: Outlook;
  /** True if an activation does not write. */
  readonly readOnly: boolean;
  /** Contents of the state file; null without one. */
  readonly stateFile: StateFacts | null;
}

export interface StateFacts {
  /** True while the mirror is active and after a crash. */
  readonly open: boolean;
  /** False after a failed write of the log. */
  readonly logTrusted: boolean;
  /** Legs that missed writes, ascending. */
  readonly legsThatMiss: readonly number[];
}

export const NO_FACTS: MirrorFacts = {
  sizeBytes: null,
  regionSizeBytes: null,
  source: null,
  intents: { syncIntent: null, logIntent: null, remembered: null },
  readOnly: false,
  stateFile: null,
};

export type HeaderState = 'normal' | 'lvm-new' | 'foreign';

export interface ExaminedLog extends LogExcerpt {
  /** Null if there are fewer bytes than in a header. */
  readonly header: LogHeader | null;
  readonly magicOk: boolean;
  readonly state: HeaderState;
  /** The region count of the header; null if it is impossible. */
  readonly ownRegionCount: RegionCount | null;
  /** The region count of the mirror; null if its size or region size is unknown. */
  readonly mirrorRegionCount: RegionCount | null;
  /**
   * A copy of the first `bitsWanted` bits, or fewer if the log is truncated; null if the count is
   * unknown.
   */
  readonly cleanBits: RegionBitset | null;
  readonly bitsWanted: RegionCount | null;
  readonly imageBytes: ByteCount | null;
}

/** Returns the number of bytes that the inspection of a log needs. */
export function excerptBytes(
  start: Uint8Array,
  blockBytes: ByteCount,
  facts: MirrorFacts,
): ByteCount {
  const header = start.length < HEADER_BYTES ? null : decodeLogHeader(start);
  const own = header?.magic === LOG_MAGIC ? plausibleRegionCount(header.regionCount) : null;
  const most = Math.max(own ?? 0, mirrorRegionsOf(facts) ?? 0);
  return byteCount(Math.max(EXCERPT_BYTES_MIN, logImageBytes(regionCount(most), blockBytes)));
}

/** Enough for the signatures of other contents (foreign-signatures.ts). */
const EXCERPT_BYTES_MIN = 128 * 1024;

export function examine(excerpt: LogExcerpt, facts: MirrorFacts): ExaminedLog {
  const { bytes, blockBytes } = excerpt;
  const header = bytes.length < HEADER_BYTES ? null : decodeLogHeader(bytes);
  const magicOk = header?.magic === LOG_MAGIC;
  const isLvmNew = magicOk && header?.regionCount === LVM_NEW_REGION_COUNT;
  const ownRegionCount =
    header !== null && magicOk ? plausibleRegionCount(header.regionCount) : null;
  const known = magicOk && header !== null && isVersionKnown(header.version);
  const mirrorRegionCount = mirrorRegionsOf(facts);
  const bitsWanted = ownRegionCount ?? mirrorRegionCount;
  return {
    ...excerpt,
    header,
    magicOk,
    state: headerState(known, isLvmNew, ownRegionCount),
    ownRegionCount,
    mirrorRegionCount,
    bitsWanted,
    cleanBits: bitsWanted === null ? null : bitsRead(bytes, bitsWanted),
    imageBytes: bitsWanted === null ? null : logImageBytes(bitsWanted, blockBytes),
  };
}

/** The place has no content, not even a log. An activation writes a new log there. */
export function isUnwritten({ bytes, knownAs }: LogExcerpt): boolean {
  return knownAs === undefined && bytes.every((byte) => byte === 0);
}

/** For an excerpt without the magic of a log. Completes "it looks like …". */
export function likelyKind({ bytes, knownAs }: LogExcerpt): string {
  if (bytes.length === 0) return 'an empty file';
  const other = hasDamagedMagic({ bytes }) ? 'a log with a damaged header' : 'no known format';
  return knownAs ?? foreignContent(bytes)?.what ?? other;
}

/** The magic is wrong in one byte, and a known version follows it. */
export function hasDamagedMagic({ bytes }: Pick<LogExcerpt, 'bytes'>): boolean {
  if (bytes.length < HEADER_BYTES) return false;
  const { magic, version } = decodeLogHeader(bytes);
  const wrongBytes = [0, 8, 16, 24].filter((shift) => ((magic ^ LOG_MAGIC) >>> shift) & 0xff);
  return wrongBytes.length === 1 && isVersionKnown(version);
}

function headerState(known: boolean, isLvmNew: boolean, own: RegionCount | null): HeaderState {
  if (!known) return 'foreign';
  if (isLvmNew) return 'lvm-new';
  return own === null ? 'foreign' : 'normal';
}

function mirrorRegionsOf({ sizeBytes, regionSizeBytes }: MirrorFacts): RegionCount | null {
  if (sizeBytes === null || regionSizeBytes === null) return null;
  return regionCount(Math.ceil(sizeBytes / regionSizeBytes));
}

function bitsRead(bytes: Uint8Array, wanted: RegionCount): RegionBitset {
  const present = Math.max(0, bytes.length - CLEAN_BITS_OFFSET);
  const count = regionCount(Math.min(wanted, present * 8));
  const copy = new Uint8Array(bitsetBytes(count));
  copy.set(bytes.subarray(CLEAN_BITS_OFFSET, CLEAN_BITS_OFFSET + Math.min(copy.length, present)));
  return new RegionBitset(count, copy);
}
