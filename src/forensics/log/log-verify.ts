/**
 * Checks a dirty log. Each level includes the previous ones:
 *
 *   header        magic, version and region count are valid
 *   geometry      the log matches the size and region size of its mirror
 *   plausibility  the bytes around the bits are as the kernel, LVM or mirrorctl leaves them
 *   legs          the bits agree with the data on the legs
 *
 *   0 ── header ── 16 ── unused ── 1024 ── bits ── │ padding to 64 bits │ ── slack ──
 *                        as found                    0                    as found, or bits of a larger mirror
 *
 * Only the level `legs` finds wrong bits. A `LogVerification` is the output of `log verify --json`
 * (mirrorctl.log-verify/1). Scripts match the `id` of a finding; its message may change.
 * finding-table.ts lists them.
 *
 *   critical   relying on the log can lose data, or the log cannot be read
 *   warning    something is wrong or costs a needless copy, but no data is at risk
 *   info       does not make the check fail
 */

import { matchingRegionSizes, type RegionGeometry } from '../../core/region-geometry.ts';
import { formatBytes, formatCount, formatRegions } from '../../core/sizes.ts';
import type { RegionCount } from '../../core/units.ts';
import {
  CLEAN_BITS_OFFSET,
  HEADER_BYTES,
  isVersionKnown,
  LOG_VERSION,
  LVM_NEW_REGION_COUNT,
  logImageBytes,
} from '../../engine/log/disk-format.ts';
import { bitsetBytes } from '../../engine/log/region-bitset.ts';
import { foreignContent } from '../foreign/foreign-signatures.ts';
import { type FindingId, type Severity, severityOf } from './finding-table.ts';
import type {
  AgreementRun,
  LegComparison,
  LegDifference,
  RegionAgreement,
} from './legs-against-log.ts';
import { bytesOfRun } from './legs-against-log.ts';
import {
  type ExaminedLog,
  examine,
  hasDamagedMagic,
  isUnwritten,
  type LogExcerpt,
  type MirrorFacts,
  NO_FACTS,
} from './log-excerpt.ts';
import { predictKernelResume } from './predict-resume.ts';

export const LOG_VERIFY_SCHEMA = 'mirrorctl.log-verify/1';
export const VERIFY_LEVELS = ['header', 'geometry', 'plausibility', 'legs'] as const;
export type VerifyLevel = (typeof VERIFY_LEVELS)[number];

export interface LogVerification {
  readonly schema: typeof LOG_VERIFY_SCHEMA;
  readonly path: string;
  readonly level: VerifyLevel;
  readonly findings: readonly Finding[];
  /** Regions whose data was compared; null below level `legs`. */
  readonly comparedRegions: number | null;
  readonly regionCount: number | null;
}

/** `comparison` is null below level `legs`. */
export function verifyLog(
  excerpt: LogExcerpt,
  facts: MirrorFacts,
  level: VerifyLevel,
  comparison: LegComparison | null,
): LogVerification {
  const log = examine(excerpt, facts);
  const depth = VERIFY_LEVELS.indexOf(level);
  return {
    schema: LOG_VERIFY_SCHEMA,
    path: excerpt.path,
    level,
    findings: [
      ...headerFindings(log),
      ...(depth >= 1 ? geometryFindings(log, facts) : []),
      ...(depth >= 2 ? [...plausibilityFindings(log, facts), ...stateFileFindings(facts)] : []),
      ...(comparison === null ? [] : legFindings(comparison.runs, comparison.geometry)),
    ],
    comparedRegions: comparison?.comparedRegions ?? null,
    regionCount: comparison?.geometry.regionCount ?? log.bitsWanted,
  };
}

function headerFindings(log: ExaminedLog): Finding[] {
  const { header, magicOk, bytes } = log;
  if (header === null) return [tooShort(log)];
  if (!magicOk) return [noMagic(log)];
  if (!isVersionKnown(header.version)) {
    const message = `unknown version ${header.version}: the bits cannot be interpreted`;
    return [aboutLog('LOG_VERSION_UNSUPPORTED', message, atHeader(log, 4, 4))];
  }
  return [
    ...(header.version === LOG_VERSION ? [] : [oldVersion(log)]),
    ...countFindings(log, header.regionCount),
    ...(log.imageBytes !== null && bytes.length < log.imageBytes ? [cutOff(log)] : []),
  ];
}

/** The evidence at `offset` of the header, and what the kernel does with the log. */
function atHeader(log: ExaminedLog, offset: number, length: number) {
  const regions = log.mirrorRegionCount ?? log.ownRegionCount;
  const kernel = predictKernelResume(log, regions);
  return { evidence: evidenceAt(log.bytes, offset, length), kernel };
}

function tooShort(log: ExaminedLog): Finding {
  const size = `the file has ${log.bytes.length} bytes, a log header alone has ${HEADER_BYTES}`;
  const message = `${size}${formatGuess(log)}`;
  const evidence = evidenceAt(log.bytes, 0, HEADER_BYTES);
  return aboutLog('LOG_TRUNCATED', message, { evidence });
}

function noMagic(log: ExaminedLog): Finding {
  if (isUnwritten(log)) {
    const message = 'all zeroes: no log has been written here yet';
    return aboutLog('LOG_EMPTY', message, atHeader(log, 0, HEADER_BYTES));
  }
  const message = hasDamagedMagic(log)
    ? 'one byte of the magic is wrong'
    : `this is not a dirty log${formatGuess(log)}`;
  const { offset, length } = foreignContent(log.bytes) ?? { offset: 0, length: HEADER_BYTES };
  return aboutLog('LOG_MAGIC_MISSING', message, atHeader(log, offset, length));
}

function formatGuess({ bytes, knownAs }: ExaminedLog): string {
  const kind = knownAs ?? foreignContent(bytes)?.what;
  return kind === undefined ? '' : `; it looks like ${kind}`;
}

function oldVersion(log: ExaminedLog): Finding {
  const message = 'version 1, written by old kernels: the same as 2 on little-endian hosts';
  return aboutLog('LOG_VERSION_1', message, atHeader(log, 4, 4));
}

function countFindings(log: ExaminedLog, count: bigint): Finding[] {
  const place = atHeader(log, 8, 8);
  if (count === LVM_NEW_REGION_COUNT) {
    const message = 'created by LVM and not yet activated: the header has no region count';
    return [aboutLog('LOG_LVM_NEW', message, place)];
  }
  if (log.ownRegionCount === null) {
    const message = `the header is damaged: ${count} regions exceed the maximum`;
    return [aboutLog('LOG_REGION_COUNT_UNSAFE', message, place)];
  }
  if (log.ownRegionCount === 0) {
    const message = 'the header is damaged: the region count is 0';
    return [aboutLog('LOG_REGION_COUNT_ZERO', message, place)];
  }
  return [];
}

function cutOff(log: ExaminedLog): Finding {
  const { bytes, bitsWanted, blockBytes, cleanBits } = log;
  const wanted = bitsWanted === null ? 0 : logImageBytes(bitsWanted, blockBytes);
  const missing = (bitsWanted ?? 0) - (cleanBits?.regionCount ?? 0);
  const bits =
    missing === 0 ? 'no bits are missing' : `the bits of ${formatRegions(missing)} are missing`;
  const message = `the log ends after ${bytes.length} of ${wanted} bytes; ${bits}`;
  const evidence = evidenceAt(bytes, Math.max(0, bytes.length - 16), 16);
  return aboutLog('LOG_TRUNCATED', message, { evidence });
}

/** How certain the finding is. */
export type Confidence = 'certain' | 'likely' | 'possible';

export interface Evidence {
  /** Offset in the log. */
  readonly offsetBytes: number;
  readonly hex: string;
}

export interface Finding {
  readonly id: FindingId;
  readonly severity: Severity;
  readonly confidence: Confidence;
  /** The first affected region; null if the finding concerns the whole log. */
  readonly region: number | null;
  /** The number of affected regions; 0 if the finding concerns the whole log. */
  readonly regionCount: number;
  /**
   * The affected bytes of the mirror, without the end; null if the finding concerns the whole log.
   */
  readonly bytes: readonly [number, number] | null;
  readonly message: string;
  /** Bytes of the log that show the problem; null if it is visible elsewhere. */
  readonly evidence: Evidence | null;
  /** What the kernel does in this case; null if nothing special. */
  readonly kernel: string | null;
}

/** Creates a finding that concerns the whole log. */
export function aboutLog(
  id: FindingId,
  message: string,
  rest: Partial<Pick<Finding, 'confidence' | 'evidence' | 'kernel'>> = {},
): Finding {
  const nothing = { region: null, regionCount: 0, bytes: null, evidence: null, kernel: null };
  return { id, severity: severityOf(id), confidence: 'certain', ...nothing, message, ...rest };
}

const EVIDENCE_BYTES_MAX = 16;

/** Returns up to 16 bytes from `offset`. */
export function evidenceAt(bytes: Uint8Array, offset: number, length: number): Evidence {
  const shown = bytes.subarray(offset, offset + Math.min(length, EVIDENCE_BYTES_MAX));
  return { offsetBytes: offset, hex: Buffer.from(shown).toString('hex') };
}

/** True if all findings are informational. */
export function isSound(findings: readonly Finding[]): boolean {
  return findings.every(({ severity }) => severity === 'info');
}

export function geometryFindings(log: ExaminedLog, facts: MirrorFacts): Finding[] {
  const { mirrorRegionCount, ownRegionCount } = log;
  if (mirrorRegionCount !== null) {
    return [
      ...roomFindings(log, mirrorRegionCount),
      ...(ownRegionCount === null
        ? []
        : regionCountFindings(log, ownRegionCount, mirrorRegionCount)),
    ];
  }
  if (facts.sizeBytes === null) return [unknownGeometry()];
  return ownRegionCount === null ? [] : inferredFindings(log, ownRegionCount, facts);
}

function unknownGeometry(): Finding {
  const message =
    'geometry not checked, because the mirror’s size is unknown; give --size or --table';
  return aboutLog('GEOMETRY_UNKNOWN', message);
}

function roomFindings({ roomBytes, blockBytes }: ExaminedLog, regions: RegionCount): Finding[] {
  const wanted = logImageBytes(regions, blockBytes);
  if (roomBytes === null || roomBytes >= wanted) return [];
  const message = `a log of ${formatRegions(regions)} needs ${wanted} bytes, only ${roomBytes} are available`;
  return [aboutLog('LOG_TOO_SMALL', message, { kernel: 'refuses the table: log too small' })];
}

function regionCountFindings(log: ExaminedLog, own: RegionCount, wanted: RegionCount): Finding[] {
  if (own === wanted) return [];
  const change = own < wanted ? 'grew, or had larger regions' : 'shrank, or had smaller regions';
  const message = `the log has ${formatRegions(own)}, the mirror ${formatCount(wanted)}: the mirror ${change}, or the log belongs to another mirror`;
  const evidence = evidenceAt(log.bytes, 8, 8);
  const kernel = `keeps the first ${Math.min(own, wanted)} bits and ${predictKernelResume(log, wanted)}`;
  return [aboutLog('LOG_GEOMETRY_MISMATCH', message, { evidence, kernel })];
}

function inferredFindings(
  log: ExaminedLog,
  own: RegionCount,
  { sizeBytes }: MirrorFacts,
): Finding[] {
  const candidates = sizeBytes === null ? [] : matchingRegionSizes(own, sizeBytes, false);
  const evidence = evidenceAt(log.bytes, 8, 8);
  if (candidates.length === 0) {
    const message = `no region size divides ${sizeBytes} bytes into ${formatRegions(own)}: the log belongs to another mirror`;
    return [aboutLog('LOG_GEOMETRY_MISMATCH', message, { evidence })];
  }
  const message = `the region size must be ${candidates.map(formatBytes).join(' or ')}`;
  return [aboutLog('REGION_SIZE_INFERRED', message, { evidence })];
}

export function plausibilityFindings(log: ExaminedLog, facts: MirrorFacts = NO_FACTS): Finding[] {
  if (log.state === 'foreign') return [];
  const shown = log.cleanBits?.regionCount ?? null;
  return [
    ...overlappingContent(log),
    ...unusedFindings(log),
    ...(shown === null || log.state === 'lvm-new' ? [] : paddingFindings(log, shown)),
    ...(shown === null ? [] : slackFindings(log, shown)),
    ...(shown === null ? [] : bitFindings(log, shown, facts)),
  ];
}

/**
 * Some file systems leave their first bytes to a boot loader, so the header of an overwritten log
 * can survive.
 */
function overlappingContent({ bytes }: ExaminedLog): Finding[] {
  const found = foreignContent(bytes);
  if (found === null || found.offset < HEADER_BYTES) return [];
  const message = `the bytes after the header look like ${found.what}: the log may have been overwritten`;
  const evidence = evidenceAt(bytes, found.offset, found.length);
  return [aboutLog('LOG_OVERWRITTEN', message, { confidence: 'possible', evidence })];
}

function unusedFindings({ bytes }: ExaminedLog): Finding[] {
  const place = firstSet(bytes, HEADER_BYTES, CLEAN_BITS_OFFSET);
  if (place === null) return [];
  const message =
    'the unused bytes 16 to 1023 are not zero: the device had other content before the log';
  const evidence = evidenceAt(bytes, place, CLEAN_BITS_OFFSET - place);
  return [aboutLog('LOG_UNUSED_BYTES_SET', message, { evidence })];
}

function paddingFindings({ bytes }: ExaminedLog, shown: RegionCount): Finding[] {
  const place = paddingSetAt(bytes, shown);
  if (place === null) return [];
  const message = `padding bits after region ${shown - 1} are set, although 64-bit kernels clear them at every resume`;
  const evidence = evidenceAt(bytes, place, 8);
  return [aboutLog('LOG_PADDING_SET', message, { confidence: 'likely', evidence })];
}

/** Returns the offset of the first byte with a padding bit that is set, or null. */
export function paddingSetAt(bytes: Uint8Array, count: RegionCount): number | null {
  const end = CLEAN_BITS_OFFSET + bitsetBytes(count);
  const first = CLEAN_BITS_OFFSET + Math.floor(count / 8);
  if (first === end) return null;
  const isSet = (bytes[first] ?? 0) >> (count % 8) !== 0;
  return isSet ? first : firstSet(bytes, first + 1, end);
}

function slackFindings(log: ExaminedLog, shown: RegionCount): Finding[] {
  const { bytes, imageBytes, state } = log;
  const start = CLEAN_BITS_OFFSET + bitsetBytes(shown);
  const place = firstSet(bytes, start, imageBytes ?? start);
  if (place === null || state === 'lvm-new') return [];
  const message =
    'the slack after the bits is not zero: older content, or bits from before the mirror shrank';
  const evidence = evidenceAt(bytes, place, 16);
  return [aboutLog('LOG_SLACK_SET', message, { evidence })];
}

/** A log does not record why a bit is as it is, so only a cause that the daemon knows is named. */
function bitFindings(
  { cleanBits }: ExaminedLog,
  shown: RegionCount,
  { outlook }: MirrorFacts,
): Finding[] {
  const clean = cleanBits?.count() ?? 0;
  if (shown === 0) return [];
  if (clean === 0) {
    const kept = outlook?.running?.keptRegions;
    const cause = kept ? `; ${formatCount(kept)} are kept marked, to speed up writes` : '';
    return [aboutLog('LOG_ALL_DIRTY', `all regions are dirty${cause}`)];
  }
  if (clean < shown) return [];
  return [aboutLog('LOG_ALL_CLEAN', 'all regions are clean')];
}

/** Returns the offset of the first nonzero byte from `start` to before `end`, or null. */
function firstSet(bytes: Uint8Array, start: number, end: number): number | null {
  const last = Math.min(end, bytes.length);
  for (let at = start; at < last; at += 1) if (bytes[at] !== 0) return at;
  return null;
}

type Words = Pick<Finding, 'id' | 'confidence' | 'kernel'> & {
  readonly says: (run: AgreementRun) => string;
};

const WORDS: Readonly<Record<RegionAgreement, Words>> = {
  'clean-different': {
    id: 'LOG_CLEAN_BUT_DIFFERENT',
    confidence: 'certain',
    kernel: 'copies nothing there, and reads return the data of any leg',
    says: ({ difference }) => `clean in the log, but ${formatDifference(difference)}`,
  },
  'clean-one-sided': {
    id: 'LOG_CLEAN_BUT_ONE_SIDED',
    confidence: 'possible',
    kernel: 'copies nothing there, and reads return the data of any leg',
    says: ({ difference }) =>
      `clean in the log, but ${formatDifference(difference)}, with zeroes on one side only: a possible discard, which the kernel does not track, or a missing write`,
  },
  'dirty-equal': {
    id: 'LOG_DIRTY_BUT_EQUAL',
    confidence: 'certain',
    kernel: 'copies it needlessly',
    says: () => 'dirty in the log, but the legs are equal',
  },
  'dirty-different': {
    id: 'LOG_DIRTY_AND_DIFFERENT',
    confidence: 'certain',
    kernel: 'copies the default mirror to the others, even if it is older',
    says: ({ difference }) => `dirty in the log, and ${formatDifference(difference)}`,
  },
  unreadable: {
    id: 'LEG_UNREADABLE',
    confidence: 'certain',
    kernel: null,
    says: ({ failure }) => `could not be compared: ${failure}`,
  },
};

export function legFindings(runs: readonly AgreementRun[], geometry: RegionGeometry): Finding[] {
  return runs.map((run) => {
    const { id, says, ...words } = WORDS[run.verdict];
    return {
      id,
      severity: severityOf(id),
      ...words,
      region: run.first,
      regionCount: run.count,
      bytes: bytesOfRun(run, geometry),
      message: says(run),
      evidence: null,
    };
  });
}

function formatDifference(difference: LegDifference | null): string {
  if (difference === null) return 'the legs differ';
  const { legs, sectors, firstByte } = difference;
  const which = legs.length === 1 ? `leg ${legs[0]} differs` : `legs ${legs.join(', ')} differ`;
  const how = sectors === 1 ? '1 sector' : `${sectors} sectors`;
  return `${which} from leg 0 in ${how}, first at byte ${firstByte}`;
}

export function stateFileFindings({ stateFile, outlook }: MirrorFacts): Finding[] {
  if (stateFile === null) return [];
  const found: Finding[] = [];
  if (!stateFile.logTrusted) {
    const message = 'a write of the log failed, so dirty regions may be recorded as clean';
    const kernel = 'does not know this and relies on the log';
    found.push(aboutLog('LOG_NOT_TRUSTED', message, { kernel }));
  }
  if (stateFile.legsThatMiss.length > 0) {
    const legs = stateFile.legsThatMiss.join(', ');
    const message = `leg ${legs} missed writes and must not be copied to the others`;
    const kernel = 'copies leg 0 to the others, even if leg 0 missed writes';
    found.push(aboutLog('LEG_MISSES_WRITES', message, { kernel }));
  }
  if (stateFile.open) {
    const message = outlook?.running
      ? 'the mirror is active'
      : 'the mirror is active, or was not deactivated cleanly';
    found.push(aboutLog('MIRROR_NOT_CLOSED', message));
  }
  return found;
}

/** Tolerance for inexact clocks and time stamps. */
const TOLERANCE_MS = 2_000;

/**
 * Reports legs that changed after an all-clean log: the log is cleared after the last write to the
 * legs. `legs` contains the modification time of each leg, or null if unknown.
 */
export function legAgeFindings(
  logModifiedAtMs: number | null,
  legs: readonly (number | null)[],
  allClean: boolean,
): Finding[] {
  if (logModifiedAtMs === null || !allClean) return [];
  const later = legs.flatMap((modifiedAtMs, leg) =>
    modifiedAtMs !== null && modifiedAtMs > logModifiedAtMs + TOLERANCE_MS ? [leg] : [],
  );
  if (later.length === 0) return [];
  const message = `leg ${later.join(', ')} was changed after the log, which records all regions as clean: the leg was written directly, the log is old, or the files are copies`;
  return [aboutLog('LEG_CHANGED_AFTER_LOG', message, { confidence: 'possible' })];
}

const WORST_FIRST: readonly Severity[] = ['critical', 'warning', 'info'];

/** The most severe ones first, and among equals those in which the legs differ. log-verdict.ts has the line that follows them. */
export function describeFindings({
  findings,
  comparedRegions,
  regionCount,
}: LogVerification): string[] {
  const rank = ({ id }: Finding): number => Number(id !== 'LOG_DIRTY_AND_DIFFERENT');
  const shown = withoutForecastForNoLog(findings).toSorted((one, other) => rank(one) - rank(other));
  const sorted = WORST_FIRST.flatMap((severity) =>
    shown.filter((finding) => finding.severity === severity),
  );
  const compared =
    comparedRegions === null ? [] : [`${formatRegions(comparedRegions, regionCount)} compared`];
  return [...sorted.flatMap(describeFinding), ...compared];
}

/** What is no log gets no forecast, and no advice to give a size. Scripts still get both. */
function withoutForecastForNoLog(findings: readonly Finding[]): readonly Finding[] {
  if (!findings.some(({ id }) => id === 'LOG_MAGIC_MISSING' || id === 'LOG_EMPTY')) return findings;
  return findings
    .filter(({ id }) => id !== 'GEOMETRY_UNKNOWN')
    .map((finding) => ({ ...finding, kernel: null }));
}

function describeFinding(finding: Finding): string[] {
  const { id, severity, confidence, evidence, kernel } = finding;
  const sure = confidence === 'certain' ? '' : ` (${confidence})`;
  return [
    `${severity.padEnd('critical'.length)}  ${id}${sure}: ${formatPlace(finding)}${finding.message}`,
    ...(evidence === null ? [] : [detail(`at byte ${evidence.offsetBytes}: ${evidence.hex}`)]),
    ...(kernel === null ? [] : [detail(`the kernel ${kernel}`)]),
  ];
}

function detail(text: string): string {
  return `${' '.repeat('critical'.length)}  ${text}`;
}

function formatPlace({ region, regionCount, bytes }: Finding): string {
  if (region === null) return '';
  const regions =
    regionCount === 1 ? `region ${region}` : `regions ${region}-${region + regionCount - 1}`;
  return `${regions}${bytes === null ? '' : ` (bytes ${bytes[0]} to ${bytes[1]})`}: `;
}
