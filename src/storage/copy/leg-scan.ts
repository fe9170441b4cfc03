/**
 * Compares ranges of several legs without blocking the thread, and yields one result per stretch of
 * at most 1 MiB.
 *
 *   legs    ████████░░░░░░░░████████████        ░ holes on all legs: equal without reading
 *   yields  equal   equal   differing, with contents …
 *
 * The next stretch is read while the caller handles the current one. Stretches with data end at
 * multiples of `STRETCH_BYTES` of the mirror. If a leg cannot be read, the stretch names the leg
 * and the error, and the scan continues.
 */
import fs from 'node:fs';
import { holeLength } from '../files/allocation.ts';

export const STRETCH_BYTES = 1024 * 1024;

export interface ScannedLeg {
  readonly fd: number;
  readonly offsetBytes: number;
  /** For a remote leg, instead of `fd`. Returns null, or an error message. */
  readonly read?: (offset: number, into: Buffer) => Promise<string | null>;
}

export interface Stretch {
  readonly offset: number;
  readonly length: number;
  /** The data of each leg, valid until the next stretch is requested; null: equal, or not read. */
  readonly contents: readonly Uint8Array[] | null;
  readonly failure: { readonly leg: number; readonly message: string } | null;
}

/** Bytes of the mirror, half-open. */
export interface ScanRange {
  readonly start: number;
  readonly end: number;
}

/** Each range has at least one byte. Stretches are in the order of `ranges`. */
export async function* scanLegs(
  legs: readonly ScannedLeg[],
  ranges: Iterable<ScanRange>,
): AsyncGenerator<Stretch> {
  const buffers = [buffersFor(legs), buffersFor(legs)] as const;
  const rest = ranges[Symbol.iterator]();
  let current = 0;
  let range = nextRange(rest);
  let next = range === null ? null : readStretch(legs, range.start, range.end, buffers[0]);
  while (range !== null && next !== null) {
    const stretch = await next;
    const reached = stretch.offset + stretch.length;
    range = reached < range.end ? { start: reached, end: range.end } : nextRange(rest);
    current = 1 - current;
    const free = buffers[current === 0 ? 0 : 1];
    next = range === null ? null : readStretch(legs, range.start, range.end, free);
    yield stretch;
  }
}

function nextRange(rest: Iterator<ScanRange>): ScanRange | null {
  const next = rest.next();
  return next.done === true ? null : next.value;
}

function buffersFor(legs: readonly ScannedLeg[]): readonly Buffer[] {
  return legs.map(() => Buffer.allocUnsafeSlow(STRETCH_BYTES));
}

async function readStretch(
  legs: readonly ScannedLeg[],
  offset: number,
  end: number,
  buffers: readonly Buffer[],
): Promise<Stretch> {
  const length = Math.min(STRETCH_BYTES - (offset % STRETCH_BYTES), end - offset);
  const equal = { offset, contents: null, failure: null };
  const hole = holeOnAll(legs, offset, end);
  if (hole >= length) return { ...equal, length: hole };
  const contents = buffers.map((buffer) => buffer.subarray(0, length));
  const failures = await Promise.all(
    legs.map((leg, index) => fill(leg, offset, contents[index] ?? EMPTY)),
  );
  const leg = failures.findIndex((failure) => failure !== null);
  if (leg >= 0) return { ...equal, length, failure: { leg, message: failures[leg] ?? '' } };
  const [first = EMPTY, ...others] = contents;
  const isEqual = others.every((other) => first.equals(other));
  return { ...equal, length, contents: isEqual ? null : contents };
}

const EMPTY = Buffer.alloc(0);

/** The length of the hole that all legs have at `offset`; 0: one has data. */
function holeOnAll(legs: readonly ScannedLeg[], offset: number, end: number): number {
  let common = end - offset;
  for (const { fd, offsetBytes } of legs) {
    common = holeLength(fd, offsetBytes + offset, common);
    if (common === 0) return 0;
  }
  return common;
}

/** Returns an error message, or null if all bytes were read. */
async function fill(leg: ScannedLeg, offset: number, into: Buffer): Promise<string | null> {
  if (leg.read !== undefined) return leg.read(offset, into);
  let done = 0;
  while (done < into.length) {
    const read = await readSome(leg.fd, into.subarray(done), leg.offsetBytes + offset + done);
    if (typeof read === 'string') return read;
    if (read === 0) return 'end of the leg';
    done += read;
  }
  return null;
}

function readSome(fd: number, into: Buffer, position: number): Promise<number | string> {
  return new Promise((resolve) => {
    fs.read(fd, into, 0, into.length, position, (cause, count) => {
      resolve(cause === null ? count : cause.message);
    });
  });
}
