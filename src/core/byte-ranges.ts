/** Sets of bytes, as lists of ranges that are sorted and do not touch. A list is never modified. */
import { converted, count, listOf, object, type Reader } from './json-reader.ts';

/** The one type for a range of bytes: of the mirror, a file or a buffer. */
export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/**
 * Where a leg, a log or a volume lies on its device. It has the keys of the stored definition, which
 * also keep it apart from a range of the mirror.
 */
export interface DeviceExtent {
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

export type ByteRanges = readonly ByteRange[];

export const NO_BYTES: ByteRanges = [];

export const endOf = ({ offset, length }: ByteRange): number => offset + length;

export const bytesIn = (ranges: ByteRanges): number =>
  ranges.reduce((sum, { length }) => sum + length, 0);

/** `ranges` may overlap, and be in any order. */
export function joinRanges(ranges: readonly ByteRange[]): ByteRanges {
  const joined: ByteRange[] = [];
  for (const range of ranges.toSorted((one, other) => one.offset - other.offset)) {
    const last = joined.at(-1);
    if (last === undefined || endOf(last) < range.offset) {
      if (range.length > 0) joined.push({ offset: range.offset, length: range.length });
    } else if (endOf(range) > endOf(last)) {
      joined[joined.length - 1] = between(last.offset, endOf(range));
    }
  }
  return joined;
}

export const byteRanges: Reader<ByteRanges> = converted(
  listOf(object({ offset: count, length: count })),
  joinRanges,
);

export function overlaps(ranges: ByteRanges, range: ByteRange): boolean {
  const next = ranges[firstEndingAfter(ranges, range.offset)];
  return next !== undefined && next.offset < endOf(range);
}

/** The bytes that are in both sets. */
export function commonBytes(ranges: ByteRanges, others: ByteRanges): ByteRanges {
  const common: ByteRange[] = [];
  for (const other of others) {
    for (let at = firstEndingAfter(ranges, other.offset); at < ranges.length; at += 1) {
      const range = ranges[at] as ByteRange;
      if (range.offset >= endOf(other)) break;
      const start = Math.max(range.offset, other.offset);
      common.push(between(start, Math.min(endOf(range), endOf(other))));
    }
  }
  return common;
}

/** Returns `ranges` itself if it has all of the bytes. */
export function withBytes(ranges: ByteRanges, more: ByteRanges): ByteRanges {
  const added = joinRanges(more);
  const { from, near } = nearTo(ranges, added);
  const joined = joinRanges([...near, ...added]);
  return bytesIn(joined) === bytesIn(near) ? ranges : replaced(ranges, from, near.length, joined);
}

/** Returns `ranges` itself if it has none of the bytes. */
export function withoutBytes(ranges: ByteRanges, others: ByteRanges): ByteRanges {
  const removed = nearTo(others, ranges).near;
  if (!removed.some((range) => overlaps(ranges, range))) return ranges;
  const gaps = [0, ...removed.map(endOf)]
    .map((start, at) => between(start, removed[at]?.offset ?? Number.MAX_SAFE_INTEGER))
    .filter(({ length }) => length > 0);
  const { from, near } = nearTo(ranges, removed);
  return replaced(ranges, from, near.length, commonBytes(near, gaps));
}

/**
 * A part of `ranges`, from the index `from` on, that has all which overlap or touch `others`. So a few
 * ranges are compared with a long list without a pass over that.
 */
function nearTo(ranges: ByteRanges, others: ByteRanges): { from: number; near: ByteRanges } {
  const [first, last] = [others[0], others.at(-1)];
  if (ranges.length <= 1 || first === undefined || last === undefined)
    return { from: 0, near: ranges };
  const from = firstEndingAfter(ranges, first.offset - 1);
  return { from, near: ranges.slice(from, firstEndingAfter(ranges, endOf(last)) + 1) };
}

const replaced = (ranges: ByteRanges, from: number, count: number, by: ByteRanges): ByteRanges =>
  ranges.slice(0, from).concat(by, ranges.slice(from + count));

export function largestRanges(ranges: ByteRanges, count: number): ByteRanges {
  return joinRanges(ranges.toSorted((one, other) => other.length - one.length).slice(0, count));
}

/** Cuts `range` at the multiples of `unitBytes`. */
export function* unitsOf(range: ByteRange, unitBytes: number): Generator<ByteRange> {
  for (let at = range.offset; at < endOf(range); ) {
    const unit = between(at, Math.min(at - (at % unitBytes) + unitBytes, endOf(range)));
    yield unit;
    at = endOf(unit);
  }
}

/** The units that lie completely within `range`; there may be none. The last one ends at `limit`. */
export function wholeUnits(range: ByteRange, unitBytes: number, limit: number): ByteRange {
  const [start, end] = [Math.ceil(range.offset / unitBytes) * unitBytes, endOf(range)];
  return between(start, Math.max(start, end === limit ? end : end - (end % unitBytes)));
}

export const isInOneUnit = ({ offset, length }: ByteRange, unitBytes: number): boolean =>
  (offset % unitBytes) + length <= unitBytes;

/** The range from `start` to before `end`. */
export const between = (start: number, end: number): ByteRange => ({
  offset: start,
  length: end - start,
});

/** The units of `unitBytes` that contain some of `ranges`; offsets and lengths count units. */
export function touchedUnits(ranges: ByteRanges, unitBytes: number): ByteRanges {
  const end = (range: ByteRange): number => Math.ceil(endOf(range) / unitBytes);
  return joinRanges(
    ranges.map((range) => between(Math.floor(range.offset / unitBytes), end(range))),
  );
}

export function firstEndingAfter(ranges: ByteRanges, offset: number): number {
  let [low, high] = [0, ranges.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (endOf(ranges[middle] as ByteRange) > offset) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** The numbers of the regions that `range` touches, from `first` to before `end`. */
export function regionsIn(
  range: ByteRange,
  regionBytes: number,
): { readonly first: number; readonly end: number } {
  return {
    first: Math.floor(range.offset / regionBytes),
    end: Math.ceil(endOf(range) / regionBytes),
  };
}
