/**
 * Reads and writes a file of checksums or eras. Scattered writes of clients change thousands of its
 * sectors a second, and each write in the thread pool interrupts the engine's thread. So parts that
 * are less than a page apart become one write, with the bytes that the file has between them:
 *
 *   parts    ▓▓  ▓ ▓▓▓   ▓              ▓
 *   writes   ▓▓░░▓░▓▓▓░░░▓              ▓        ░ read from the file
 *
 * The page cache would write the same pages. The file has one writer, with one write in flight.
 */
import { endOf, unitsOf } from '../../core/byte-ranges.ts';
import { byteCount, byteOffset, legIndex } from '../../core/units.ts';
import type { Backend, Done, LogPart, Operation } from '../backend.ts';
import type { OpenDevice } from '../open/open-device.ts';
import { FsBackend } from './fs-backend.ts';

const PAGE_BYTES = 4096;
/** Joining fewer parts does not pay for the read. */
const JOINED_PARTS_MIN = 3;
/** The ring copies each write into memory that it keeps. */
const WRITE_BYTES_MAX = 128 * 1024;

interface Span {
  readonly offset: number;
  end: number;
  readonly parts: LogPart[];
}

export class SideFileBackend extends FsBackend {
  readonly #writer: Backend;

  /** `writer`: a backend that has the file as its log. */
  constructor(device: OpenDevice, writer: Backend = new FsBackend([], device)) {
    super([{ device, offsetBytes: byteCount(0) }], null);
    this.#writer = writer;
  }

  override submit(operation: Operation, done: Done): void {
    if (operation.kind !== 'writeLog') {
      super.submit(operation, done);
      return;
    }
    const spans = spansOf(operation.parts);
    if (spans.length === 0) this.#writer.submit(operation, done);
    const joined: (readonly LogPart[])[] = [];
    for (const span of spans) {
      this.#join(span, (parts) => {
        joined.push(parts);
        if (joined.length === spans.length)
          this.#writer.submit({ ...operation, parts: joined.flat().flatMap(split) }, done);
      });
    }
  }

  /** The parts stay as they are if the span cannot be read. */
  #join({ offset, end, parts }: Span, ended: (parts: readonly LogPart[]) => void): void {
    if (parts.length < JOINED_PARTS_MIN) {
      ended(parts);
      return;
    }
    const bytes = new Uint8Array(end - offset);
    const overlay: Done = (error) => {
      if (error !== null) return ended(parts);
      for (const part of parts) bytes.set(part.bytes, part.offset - offset);
      ended([{ offset, bytes }]);
    };
    const hasGaps = parts.reduce((sum, part) => sum + part.bytes.length, 0) < bytes.length;
    if (!hasGaps) overlay(null);
    else
      super.submit(
        { kind: 'read', leg: legIndex(0), offset: byteOffset(offset), into: bytes },
        overlay,
      );
  }
}

export function split(part: LogPart): LogPart | LogPart[] {
  const { offset, bytes } = part;
  if (bytes.length <= WRITE_BYTES_MAX) return part;
  return Array.from(unitsOf({ offset, length: bytes.length }, WRITE_BYTES_MAX), (unit) => ({
    offset: unit.offset,
    bytes: bytes.subarray(unit.offset - offset, endOf(unit) - offset),
  }));
}

/** `parts` do not overlap. */
function spansOf(parts: readonly LogPart[]): Span[] {
  const spans: Span[] = [];
  for (const part of parts.toSorted((one, other) => one.offset - other.offset)) {
    const [last, end] = [spans.at(-1), part.offset + part.bytes.length];
    if (last === undefined || part.offset - last.end >= PAGE_BYTES) {
      spans.push({ offset: part.offset, end, parts: [part] });
    } else {
      last.end = end;
      last.parts.push(part);
    }
  }
  return spans;
}
