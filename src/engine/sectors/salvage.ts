/**
 * Decides the transfers that get each sector of a range from the first leg that can read it.
 *
 *   source 0   ████░░████░░██        ░ unreadable
 *   source 1       ██    ░░          asked for what is missing; its data also goes to source 0
 *   missing              ░░
 *
 * A piece that fails is read sector by sector, not halved: a disk needs seconds for each read that
 * fails. Neighbouring sectors are rewritten together, because writing a part of a bad block of the
 * disk would have to read it.
 *
 * A sector that fails its checksum counts as unreadable.
 */
import type { ByteRange, ByteRanges } from '../../byte-ranges.ts';
import { isInOneUnit, joinRanges, unitsOf } from '../../byte-ranges.ts';
import type { LegIndex } from '../../units.ts';
import type { SectorRead } from '../input.ts';
import type { LegMask } from '../leg-mask.ts';
import { maskOf, union, without } from '../leg-mask.ts';

/** The longest transfer. */
export const PIECE_SECTORS = 256;

export interface Transfer extends ByteRange {
  /** Null: zeroes are written. */
  readonly source: LegIndex | null;
  /** None: the source is only read. */
  readonly targets: LegMask;
}

/** Yields one transfer at a time, and receives the result of its read. */
export type Transfers<Result> = Generator<Transfer, Result, SectorRead>;

export interface Remainder {
  /** What no source has supplied. */
  readonly missing: ByteRanges;
  /** Each source has answered that it cannot read these bytes. */
  readonly isCertain: boolean;
}

export function* salvage(
  range: ByteRange,
  sources: readonly LegIndex[],
  targets: LegMask,
  sectorBytes: number,
): Transfers<Remainder> {
  let remainder: Remainder = { missing: [range], isCertain: sources.length > 0 };
  let lacking = targets;
  for (const source of sources) {
    const legs = { source, targets: without(lacking, maskOf(source)) };
    const { missing, isCertain } = yield* takeFrom(legs, remainder.missing, sectorBytes);
    remainder = { missing, isCertain: isCertain && remainder.isCertain };
    if (isCertain) lacking = union(lacking, maskOf(source));
  }
  return remainder;
}

/** Leaves a source alone after it has failed for another reason than its sectors. */
function* takeFrom(
  legs: Pick<Transfer, 'source' | 'targets'>,
  ranges: ByteRanges,
  sectorBytes: number,
): Transfers<Remainder> {
  const missing: ByteRange[] = [];
  let isCertain = true;
  function* take(part: ByteRange): Transfers<void> {
    const result: SectorRead = isCertain ? yield { ...legs, ...part } : 'failed';
    if (result === 'failed') isCertain = false;
    if (result !== 'ok' && isCertain && !isInOneUnit(part, sectorBytes)) {
      for (const sector of unitsOf(part, sectorBytes)) yield* take(sector);
    } else if (result !== 'ok') {
      missing.push(part);
    }
  }
  for (const range of ranges) {
    for (const piece of unitsOf(range, PIECE_SECTORS * sectorBytes)) yield* take(piece);
  }
  return { missing: joinRanges(missing), isCertain };
}
