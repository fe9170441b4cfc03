/**
 * Compares the data of the legs with the bits of the log, region by region:
 *
 *                 legs equal          legs differ           legs differ, one-sided
 *   bit clean     (not listed)        clean-different       clean-one-sided
 *   bit dirty     dirty-equal         dirty-different       dirty-different
 *   not readable  unreadable          unreadable            unreadable
 *
 * One-sided: in every sector that differs, at least one leg is all zeroes. The kernel does not
 * track discards in its log, so a discard can leave such a difference; a leg that was never written
 * looks the same.
 *
 * Consecutive regions with the same result form one run.
 */

import { type ByteRange, type ByteRanges, joinRanges, unitsOf } from '../../core/byte-ranges.ts';
import { MirrorError } from '../../core/errors.ts';
import { FORMATS } from '../../core/format-versions.ts';
import { invariant } from '../../core/invariant.ts';
import {
  amount,
  converted,
  count,
  flag,
  JsonFault,
  listOf,
  nullable,
  object,
  oneOf,
  type Reader,
  text,
  type ValueOf,
} from '../../core/json-reader.ts';
import type { RegionRange } from '../../core/region-geometry.ts';
import { matchingRegionSizes, RegionGeometry } from '../../core/region-geometry.ts';
import { formatBytes } from '../../core/sizes.ts';
import type { ByteCount, ByteOffset, RegionCount, RegionIndex } from '../../core/units.ts';
import { byteCount, byteOffset, regionIndex, SECTOR_BYTES } from '../../core/units.ts';
import type { RegionBitset } from '../../engine/log/region-bitset.ts';
import { versioned } from '../../upgrade/versioned.ts';
import type { ExaminedLog, MirrorFacts } from './log-excerpt.ts';

export const VERDICTS = [
  'clean-different',
  'clean-one-sided',
  'dirty-equal',
  'dirty-different',
  'unreadable',
] as const;
export type RegionAgreement = (typeof VERDICTS)[number];

export interface AgreementRun extends RegionRange {
  readonly verdict: RegionAgreement;
  /** Combined difference of all regions; null if they are equal or unreadable. */
  readonly difference: LegDifference | null;
  /** The read error; null if all legs could be read. */
  readonly failure: string | null;
}

/** A range of all legs. `contents` is null if the legs are equal or unreadable. */
export interface ComparedStretch extends ByteRange {
  readonly contents: readonly Uint8Array[] | null;
  readonly failure: string | null;
}

interface OpenRegion {
  difference: LegDifference | null;
  failure: string | null;
}

export class LegComparison {
  readonly geometry: RegionGeometry;
  readonly #cleanBits: RegionBitset | null;
  readonly #runs: AgreementRun[];
  #region: OpenRegion = { difference: null, failure: null };
  #comparedRegions = 0;

  /**
   * With `cleanBits` null all regions count as dirty. `runs` is the result of an interrupted
   * comparison.
   */
  constructor(
    geometry: RegionGeometry,
    cleanBits: RegionBitset | null,
    runs: readonly AgreementRun[] = [],
  ) {
    this.geometry = geometry;
    this.#cleanBits = cleanBits;
    this.#runs = [...runs];
  }

  get runs(): readonly AgreementRun[] {
    return this.#runs;
  }

  /** Without the regions of an interrupted comparison. */
  get comparedRegions(): number {
    return this.#comparedRegions;
  }

  note(stretch: ComparedStretch): void {
    const end = stretch.offset + stretch.length;
    for (let at = stretch.offset; at < end; ) {
      const region = this.geometry.regionOf(byteOffset(at));
      const regionEnd = this.geometry.startOf(region) + this.geometry.lengthOf(region);
      const pieceEnd = Math.min(regionEnd, end);
      this.#notePiece(stretch, at, pieceEnd);
      if (pieceEnd === regionEnd) this.#close(region);
      at = pieceEnd;
      if (stretch.contents !== null || stretch.failure !== null) continue;
      const wholeRegions = Math.floor((end - at) / this.geometry.regionBytes);
      this.#closeEqual(region + 1, region + 1 + wholeRegions);
      at += wholeRegions * this.geometry.regionBytes;
    }
  }

  /** Takes one step for each run of the log, because a hole can have millions of regions. */
  #closeEqual(start: number, end: number): void {
    const bits = this.#cleanBits;
    const bitsEnd = Math.min(end, bits?.regionCount ?? 0);
    for (let at = start; at < end; ) {
      const first = bits?.nextClear(at, bitsEnd) ?? Math.max(at, bitsEnd);
      at = bits?.nextSet(first, bitsEnd) ?? end;
      const run = { first, count: at - first, difference: null, failure: null };
      if (run.count > 0) this.#append({ verdict: 'dirty-equal', ...run });
    }
    this.#comparedRegions += end - start;
  }

  #notePiece({ offset, contents, failure }: ComparedStretch, start: number, end: number): void {
    if (failure !== null) this.#region.failure = failure;
    if (contents === null) return;
    const piece = contents.map((bytes) => bytes.subarray(start - offset, end - offset));
    const difference = differenceIn(piece, start);
    if (difference !== null) this.#region.difference = joined(this.#region.difference, difference);
  }

  #close(region: RegionIndex): void {
    const { difference, failure } = this.#region;
    this.#region = { difference: null, failure: null };
    this.#comparedRegions += 1;
    const verdict = this.#verdictOn(region, difference, failure);
    if (verdict === null) return;
    this.#append({ verdict, first: region, count: 1, difference, failure });
  }

  #verdictOn(region: RegionIndex, difference: LegDifference | null, failure: string | null) {
    if (failure !== null) return 'unreadable';
    const isClean = this.#isClean(region);
    if (difference === null) return isClean ? null : 'dirty-equal';
    if (!isClean) return 'dirty-different';
    return difference.oneSided ? 'clean-one-sided' : 'clean-different';
  }

  #isClean(region: RegionIndex): boolean {
    const bits = this.#cleanBits;
    return bits !== null && region < bits.regionCount && bits.has(region);
  }

  #append(run: AgreementRun): void {
    const last = this.#runs.at(-1);
    if (last !== undefined) invariant(run.first >= last.first + last.count, 'regions ascend');
    const extendsLast =
      last !== undefined &&
      last.verdict === run.verdict &&
      last.first + last.count === run.first &&
      last.failure === run.failure;
    if (!extendsLast) {
      this.#runs.push(run);
      return;
    }
    const difference =
      run.difference === null ? last.difference : joined(last.difference, run.difference);
    this.#runs[this.#runs.length - 1] = { ...last, count: last.count + run.count, difference };
  }
}

/** Returns the first byte and the end of a run. */
export function bytesOfRun(
  { first, count }: Pick<AgreementRun, 'first' | 'count'>,
  geometry: RegionGeometry,
): [ByteOffset, number] {
  const last = (first + count - 1) as RegionIndex;
  return [geometry.startOf(first as RegionIndex), geometry.startOf(last) + geometry.lengthOf(last)];
}

export interface LegDifference {
  /** The first byte of the mirror that differs. */
  readonly firstByte: number;
  /** Legs that differ from leg 0, ascending. */
  readonly legs: readonly number[];
  readonly sectors: number;
  readonly oneSided: boolean;
}

/** `contents` has the same range of each leg, which starts at `offset` of the mirror. */
export function differenceIn(
  contents: readonly Uint8Array[],
  offset: number,
): LegDifference | null {
  const length = contents[0]?.length ?? 0;
  let found: LegDifference | null = null;
  for (let at = 0; at < length; at += SECTOR_BYTES) {
    const end = Math.min(at + SECTOR_BYTES, length);
    const sector = sectorDifference(contents, at, end, offset);
    if (sector !== null) found = joined(found, sector);
  }
  return found;
}

const BLOCK_BYTES = 4096;

/** The blocks of 4 KiB in which the legs differ. */
export function differingBlocks(stretch: ComparedStretch): ByteRanges {
  const [first, ...others] = stretch.contents ?? [];
  if (first === undefined) return [];
  const differs = ({ offset, length }: ByteRange): boolean => {
    const [start, end] = [offset - stretch.offset, offset - stretch.offset + length];
    const own = first.subarray(start, end);
    return others.some((other) => Buffer.compare(own, other.subarray(start, end)) !== 0);
  };
  return joinRanges([...unitsOf(stretch, BLOCK_BYTES)].filter(differs));
}

/** Combines the differences of two ranges in ascending order. */
export function joined(earlier: LegDifference | null, later: LegDifference): LegDifference {
  if (earlier === null) return later;
  return {
    firstByte: earlier.firstByte,
    legs: [...new Set([...earlier.legs, ...later.legs])].sort((one, other) => one - other),
    sectors: earlier.sectors + later.sectors,
    oneSided: earlier.oneSided && later.oneSided,
  };
}

function sectorDifference(
  contents: readonly Uint8Array[],
  at: number,
  end: number,
  offset: number,
): LegDifference | null {
  const [first = new Uint8Array(), ...others] = contents;
  let firstByte = end;
  const legs: number[] = [];
  others.forEach((other, index) => {
    const byte = firstDifference(first, other, at, end);
    if (byte < end) legs.push(index + 1);
    firstByte = Math.min(firstByte, byte);
  });
  if (legs.length === 0) return null;
  const oneSided = contents.some((bytes) => isZero(bytes, at, end));
  return { firstByte: offset + firstByte, legs, sectors: 1, oneSided };
}

function firstDifference(one: Uint8Array, other: Uint8Array, start: number, end: number): number {
  let at = start;
  while (at < end && one[at] === other[at]) at += 1;
  return at;
}

function isZero(bytes: Uint8Array, start: number, end: number): boolean {
  for (let at = start; at < end; at += 1) if (bytes[at] !== 0) return false;
  return true;
}

const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2;

/** Selects one region from each of k equal parts of the mirror, ascending and at least one. The position within the part
 * follows the golden ratio, to avoid patterns in the data. `share` is above 0 and at most 1. */
export function* sampledRegions(count: RegionCount, share: number): Generator<RegionIndex> {
  const parts = Math.max(1, Math.ceil(count * share));
  const startOf = (part: number) => Math.floor((part * count) / parts);
  for (let part = 0; part < parts; part += 1) {
    const length = startOf(part + 1) - startOf(part);
    const within = Math.floor(((part * GOLDEN_RATIO) % 1) * length);
    yield regionIndex(startOf(part) + within);
  }
}

export const VERIFY_RECEIPT_SCHEMA = FORMATS.receipt.schema;

const receiptLeg = object(
  {
    path: text,
    offsetBytes: count,
    sizeBytes: count,
    modifiedAtMs: amount,
  },
  'refuse',
);

const receiptSubject = object(
  {
    logPath: text,
    /** Checksum of the log's header and bits. */
    logSha256: text,
    sizeBytes: count,
    regionSizeBytes: count,
    legs: listOf(receiptLeg, { min: 2 }),
  },
  'refuse',
);
export type ReceiptSubject = ValueOf<typeof receiptSubject>;

const difference = object<LegDifference>(
  { firstByte: count, legs: listOf(count), sectors: count, oneSided: flag },
  'refuse',
);

const verdictRun = object<AgreementRun>(
  {
    verdict: oneOf(...VERDICTS),
    first: count,
    count,
    difference: nullable(difference),
    failure: nullable(text),
  },
  'refuse',
);

const shape = object(
  {
    schema: oneOf(VERIFY_RECEIPT_SCHEMA),
    subject: receiptSubject,
    /** Compared bytes from the start of the mirror, in whole regions. */
    comparedBytes: count,
    complete: flag,
    runs: listOf(verdictRun),
  },
  'refuse',
);
/**
 * The receipt of a comparison of the legs. An interrupted comparison resumes from it, and `log
 * repair` needs a complete one as proof before it sets regions clean.
 *
 * A receipt is valid only for the same log and legs. `subject` identifies the log by its checksum,
 * the legs by path, size and modification time.
 */
export type VerifyReceipt = ValueOf<typeof shape>;

const anyVersion: Reader<VerifyReceipt> = versioned(FORMATS.receipt, shape);

export const verifyReceipt: Reader<VerifyReceipt> = converted(anyVersion, (receipt) => {
  const { subject, comparedBytes, complete, runs } = receipt;
  const size = byteCount(subject.sizeBytes);
  const geometry = RegionGeometry.of(size, byteCount(subject.regionSizeBytes));
  const boundary = comparedBytes === size || comparedBytes % geometry.regionBytes === 0;
  if (comparedBytes > size || !boundary)
    throw new JsonFault('comparedBytes', 'is not a region boundary');
  if (complete !== (comparedBytes === size))
    throw new JsonFault('complete', 'contradicts comparedBytes');
  let end = 0;
  for (const [index, run] of runs.entries()) {
    if (run.first < end || run.count === 0)
      throw new JsonFault(`runs[${index}]`, 'is out of order');
    end = run.first + run.count;
  }
  if (end * geometry.regionBytes >= comparedBytes + geometry.regionBytes) {
    throw new JsonFault('runs', 'extend past comparedBytes');
  }
  return receipt;
});

/** Describes the first difference between two subjects; null if there is none. */
export function subjectChange(was: ReceiptSubject, is: ReceiptSubject): string | null {
  if (was.logSha256 !== is.logSha256) return `the log ${is.logPath} has changed`;
  if (was.sizeBytes !== is.sizeBytes || was.regionSizeBytes !== is.regionSizeBytes) {
    return 'the mirror size or region size has changed';
  }
  if (was.legs.length !== is.legs.length)
    return `the number of legs has changed from ${was.legs.length}`;
  const keys = ['path', 'offsetBytes', 'sizeBytes', 'modifiedAtMs'] as const;
  const changed = is.legs.find((leg, at) => keys.some((key) => leg[key] !== was.legs[at]?.[key]));
  return changed === undefined ? null : `leg ${changed.path} has changed`;
}

/**
 * Infers the geometry of a mirror from its log, which records only the region count. A region size
 * R fits a mirror of `size` bytes if it is a power of two with ceil(size / R) = region count.
 *
 *   mirror size  region size   result
 *   ───────────  ───────────   ────────────────────────────────────────────────────────────────
 *   known        known         both
 *   known        –             the region size that fits
 *   –            known         the size that the log's regions cover, at most that of the smallest leg
 *   –            –             the size of the smallest leg, and the region size that fits
 *
 * Throws GEOMETRY_INVALID if the given values are contradictory or insufficient.
 */
export function inferGeometry(
  { ownRegionCount }: ExaminedLog,
  { sizeBytes, regionSizeBytes }: MirrorFacts,
  roomBytes: ByteCount,
): RegionGeometry {
  if (regionSizeBytes !== null) {
    const covered = ownRegionCount === null ? roomBytes : ownRegionCount * regionSizeBytes;
    const size = sizeBytes ?? byteCount(Math.min(roomBytes, covered));
    return RegionGeometry.of(size, regionSizeBytes);
  }
  const size = sizeBytes ?? roomBytes;
  if (ownRegionCount === null) throw unknownRegionSize(size);
  const [only, ...more] = matchingRegionSizes(ownRegionCount, size, false);
  if (only === undefined || more.length > 0) throw noRegionSize(size, ownRegionCount);
  return RegionGeometry.of(size, only);
}

const HINT_GEOMETRY = 'give --size and --region-size, or --table';

function unknownRegionSize(size: ByteCount): MirrorError {
  const message = `the region size of the mirror (${formatBytes(size)}) is unknown`;
  return new MirrorError('GEOMETRY_INVALID', message, { sizeBytes: size }, HINT_GEOMETRY);
}

function noRegionSize(size: ByteCount, count: RegionCount): MirrorError {
  const possible = matchingRegionSizes(count, size, true).map(formatBytes);
  const message = `no region size divides ${size} bytes into the log’s ${count} regions`;
  const smaller =
    possible.length === 0 ? '' : `; for a smaller mirror it may be ${possible.join(', ')}`;
  return new MirrorError(
    'GEOMETRY_INVALID',
    `${message}${smaller}`,
    { sizeBytes: size },
    HINT_GEOMETRY,
  );
}
