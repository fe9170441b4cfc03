/**
 * Predicts what the kernel and mirrorctl copy if a mirror is activated with a given log.
 *
 * The kernel never refuses a log. It uses the bits up to the header's region count, of which it
 * reads only 32 bits, so LVM's 2^64-1 means all regions. Without the magic it starts a new log.
 * With an unknown version it copies everything and keeps the version, so it copies everything at
 * each activation.
 *
 * Source: Linux 6.12 drivers/md/dm-log.c (`disk_resume`), verified with the kernel's results for
 * each log in fixtures/kernel-logs.
 */

import { formatRegions } from '../../core/sizes.ts';
import { type ByteCount, type RegionCount, regionCount } from '../../core/units.ts';
import { isVersionKnown, logImageBytes } from '../../engine/log/disk-format.ts';
import { decideResume, type ResumeDecision } from '../../engine/log/log-resume.ts';
import { RegionBitset } from '../../engine/log/region-bitset.ts';
import type { ExaminedLog, MirrorFacts } from './log-excerpt.ts';

const FROM_DEFAULT = 'from the default mirror';
/** A log records neither whether its mirror has checksums, nor how many legs it has. */
const UNLESS_OVERRULED = 'unless checksums or a majority choose another leg';

export function predictKernelResume(log: ExaminedLog, regions: RegionCount | null): string {
  const { header, magicOk, roomBytes, blockBytes } = log;
  if (regions !== null && roomBytes !== null && roomBytes < logImageBytes(regions, blockBytes)) {
    return 'refuses the table: the log device is too small';
  }
  const all = regions === null ? 'every region' : `all ${formatRegions(regions)}`;
  if (header === null || !magicOk) {
    return `starts a new log and copies ${all} ${FROM_DEFAULT}`;
  }
  if (!isVersionKnown(header.version)) {
    return `copies ${all} ${FROM_DEFAULT}, now and at every activation, because it keeps the unknown version ${header.version}`;
  }
  if (regions === null) return 'uses every bit';
  const copies = copyingDirty(log, regions, Number(BigInt.asUintN(32, header.regionCount)));
  return copies === 0 ? 'copies nothing' : `copies ${formatRegions(copies)} ${FROM_DEFAULT}`;
}

/** `regionBytes` is only compared with the region size in the state file. */
export function predictResume(
  log: ExaminedLog,
  regions: RegionCount | null,
  regionBytes: ByteCount,
  { intents, readOnly, outlook }: Pick<MirrorFacts, 'intents' | 'readOnly' | 'outlook'>,
): string {
  if (outlook !== undefined) return outlook.next;
  if (regions === null) return 'copies the dirty regions; how many depends on the mirror’s size';
  const { path, bytes, blockBytes } = log;
  const geometry = { regionCount: regions, regionBytes };
  const belief = decideResume({ path, bytes, blockBytes, geometry, ...intents });
  if (!belief.ok) return `refuses the log: ${belief.error.message}`;
  const { basis, bitsKept, restClean } = belief.value;
  const copies = restClean ? 0 : copyingDirty(log, regions, bitsKept);
  const source = `${formatRegions(copies)} from the primary`;
  if (copies === 0) return `${BASIS_TEXTS[basis]}copies nothing`;
  if (!readOnly) return `${BASIS_TEXTS[basis]}copies ${source}, ${UNLESS_OVERRULED}`;
  return `copies nothing, because the mirror is read-only: reads ${source} only`;
}

const BASIS_TEXTS: Readonly<Record<ResumeDecision['basis'], string>> = {
  log: '',
  'lvm-new': 'uses every bit and ',
  empty: 'starts a new log and ',
  init: 'overwrites it with a new log and ',
  sync: 'ignores the bits (sync) and ',
  nosync: 'assumes equal legs (nosync) and ',
};

/** Counts the regions to copy if only the first `kept` bits are used. */
function copyingDirty(log: ExaminedLog, regions: RegionCount, kept: number): RegionCount {
  const bits = log.cleanBits;
  const used = regionCount(Math.min(regions, kept, bits?.regionCount ?? 0));
  return regionCount(regions - (bits === null ? 0 : countBelow(bits, used)));
}

function countBelow(bits: RegionBitset, end: RegionCount): number {
  const copy = new RegionBitset(bits.regionCount, bits.bytes.slice());
  copy.fill(end, bits.regionCount, false);
  return copy.count();
}
