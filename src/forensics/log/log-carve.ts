/**
 * Finds dirty logs in arbitrary data. A log begins on a sector boundary with the magic `72 52 69
 * 4d`. Its score is the sum of:
 *
 *   0.40  the magic and a known version
 *   0.20  a possible region count (or LVM's placeholder), with enough space for the bits
 *   0.15  the padding bits are 0
 *   0.15  bytes 16 to 1023 all have the same value
 *   0.10  the slack bytes all have the same value
 *
 * A `CarveReport` is the output of `log carve --json` (mirrorctl.log-carve/1). If the image
 * contains LVM metadata, the report names the mirror of each log.
 */

import { viewOf } from '../../core/bytes.ts';
import { formatBytes, formatCount, formatRegions } from '../../core/sizes.ts';
import { type ByteCount, SECTOR_BYTES } from '../../core/units.ts';
import {
  CLEAN_BITS_OFFSET,
  decodeLogHeader,
  HEADER_BYTES,
  isVersionKnown,
  LOG_MAGIC,
} from '../../engine/log/disk-format.ts';
import { bitsetBytes } from '../../engine/log/region-bitset.ts';
import type { LvmVolumeGroup } from '../foreign/lvm-metadata.ts';
import type { LvmMirror } from '../foreign/lvm-mirrors.ts';
import type { MetadataCopy } from '../foreign/lvm-volume.ts';
import { type ExaminedLog, examine, type MirrorFacts } from './log-excerpt.ts';
import { paddingSetAt } from './log-verify.ts';

export const LOG_CARVE_SCHEMA = 'mirrorctl.log-carve/1';

/** Candidates with a lower score are not reported. */
export const SCORE_MIN = 0.5;

/** Returns the offsets of possible logs. `bytes` starts on a sector boundary. */
export function signaturesIn(bytes: Uint8Array): number[] {
  const view = viewOf(bytes);
  const found: number[] = [];
  for (let at = 0; at + HEADER_BYTES <= bytes.length; at += SECTOR_BYTES) {
    if (view.getUint32(at, true) === LOG_MAGIC && isVersionKnown(view.getUint32(at + 4, true))) {
      found.push(at);
    }
  }
  return found;
}

export interface CarvedLog {
  readonly log: ExaminedLog;
  /** From 0 to 1, rounded to two digits. */
  readonly score: number;
}

/**
 * Rates a possible log. `roomBytes` is the number of bytes from its start to the end of the image.
 */
export function scoreLog(
  path: string,
  bytes: Uint8Array,
  roomBytes: number,
  blockBytes: ByteCount,
  facts: MirrorFacts,
): CarvedLog {
  const log = examine({ path, bytes, roomBytes, blockBytes }, facts);
  return { log, score: Math.round(100 * scoreOf(log)) / 100 };
}

function scoreOf(log: ExaminedLog): number {
  const { bytes, magicOk } = log;
  if (bytes.length < HEADER_BYTES || !isVersionKnown(decodeLogHeader(bytes).version)) return 0;
  const unused = areAlike(bytes.subarray(HEADER_BYTES, CLEAN_BITS_OFFSET));
  return (magicOk ? 0.4 : 0) + (unused ? 0.15 : 0) + countScore(log);
}

/** The part of the score that needs a valid region count. */
function countScore({ state, ownRegionCount, bitsWanted, ...log }: ExaminedLog): number {
  const isNew = state === 'lvm-new';
  if (!isNew && (state !== 'normal' || ownRegionCount === 0)) return 0;
  const fits = (log.imageBytes ?? CLEAN_BITS_OFFSET) <= (log.roomBytes ?? 0);
  const padding = !isNew && bitsWanted !== null && paddingSetAt(log.bytes, bitsWanted) !== null;
  const bitsEnd = CLEAN_BITS_OFFSET + (bitsWanted === null ? 0 : bitsetBytes(bitsWanted));
  const slack = log.bytes.subarray(bitsEnd, log.imageBytes ?? bitsEnd);
  return (fits ? 0.2 : 0) + (padding ? 0 : 0.15) + (areAlike(slack) ? 0.1 : 0);
}

function areAlike(bytes: Uint8Array): boolean {
  return bytes.every((byte) => byte === bytes[0]);
}

export interface CarvedOwner {
  readonly vg: string;
  /** The logical volume that contains the log. */
  readonly lv: string;
  /** Offset in that volume: 0 for a log in use. */
  readonly atBytes: number;
  /** The mirror that uses the log; null if there is none. */
  readonly mirror: LvmMirror | null;
}

export interface FoundLog {
  readonly offsetBytes: number;
  readonly score: number;
  readonly headerState: string;
  readonly version: number | null;
  readonly regionCount: number | null;
  readonly imageBytes: number | null;
  readonly cleanRegions: number | null;
  readonly dirtyRegions: number | null;
  readonly regionSizeBytes: number | null;
  readonly owner: CarvedOwner | null;
  /** Path of the extracted log; null if it was not extracted. */
  readonly extractedTo: string | null;
}

export interface CarveReport {
  readonly schema: typeof LOG_CARVE_SCHEMA;
  readonly path: string;
  readonly scannedBytes: number;
  readonly volumeGroup: { readonly name: string; readonly seqno: number } | null;
  /** All readable versions of LVM's metadata. */
  readonly metadataCopies: readonly Omit<MetadataCopy, 'text'>[];
  readonly found: readonly FoundLog[];
}

export function foundLog(
  { log, score }: CarvedLog,
  offsetBytes: number,
  owner: CarvedOwner | null,
  extractedTo: string | null,
): FoundLog {
  const clean = log.cleanBits?.count() ?? null;
  const shown = log.cleanBits?.regionCount ?? 0;
  return {
    offsetBytes,
    score,
    headerState: log.state,
    version: log.header?.version ?? null,
    regionCount: log.bitsWanted,
    imageBytes: log.imageBytes,
    cleanRegions: clean,
    dirtyRegions: clean === null ? null : shown - clean,
    regionSizeBytes: owner?.mirror?.regionSizeBytes ?? null,
    owner,
    extractedTo,
  };
}

export function carveReport(
  path: string,
  scannedBytes: number,
  group: LvmVolumeGroup | null,
  copies: readonly MetadataCopy[],
  found: readonly FoundLog[],
): CarveReport {
  return {
    schema: LOG_CARVE_SCHEMA,
    path,
    scannedBytes,
    volumeGroup: group === null ? null : { name: group.name, seqno: group.seqno },
    metadataCopies: copies.map(({ text: _, ...copy }) => copy),
    found,
  };
}

export function describeCarving(report: CarveReport): string[] {
  const { path, found, volumeGroup, metadataCopies, scannedBytes } = report;
  const seqnos = metadataCopies.map(
    ({ seqno, current }) => `${seqno}${current ? ' (current)' : ''}`,
  );
  const lvm =
    volumeGroup === null
      ? []
      : [`volume group ${volumeGroup.name}, metadata versions ${seqnos.join(', ')}`];
  const count = found.length === 1 ? '1 log' : `${found.length} logs`;
  return [
    ...lvm,
    ...found.flatMap(describeFound),
    `${path}: ${count} in ${formatBytes(scannedBytes)}`,
  ];
}

function describeFound(found: FoundLog): string[] {
  const { offsetBytes, score, regionCount, cleanRegions, headerState, owner, extractedTo } = found;
  const regions =
    regionCount === null
      ? 'region count unknown'
      : `${formatRegions(regionCount)}, ${formatCount(cleanRegions ?? 0)} clean`;
  const state = headerState === 'normal' ? '' : ` (${headerState})`;
  return [
    `at ${offsetBytes}, score ${score.toFixed(2)}: ${regions}${state}`,
    ...(owner === null ? [] : describeOwner(owner)),
    ...(extractedTo === null ? [] : [`  extracted to ${extractedTo}`]),
  ];
}

function describeOwner({ vg, lv, atBytes, mirror }: CarvedOwner): string[] {
  if (mirror === null) return [`  in ${vg}/${lv} at byte ${atBytes}, not the log of a mirror`];
  const legs = mirror.legs.map(
    ({ lv: leg, pieces }) =>
      `    ${leg}: ${pieces === null ? 'not a linear volume' : pieces.map(({ pv, offsetBytes, lengthBytes }) => `${pv} from byte ${offsetBytes}, ${formatBytes(lengthBytes)}`).join(' + ')}`,
  );
  const region = formatBytes(mirror.regionSizeBytes);
  const notSynced = mirror.notSynced ? ', never synchronized (--nosync)' : '';
  return [
    `  the log of ${vg}/${mirror.lv}, ${formatBytes(mirror.sizeBytes)} in regions of ${region}${notSynced}; its legs:`,
    ...legs,
  ];
}
