/** The first bytes of a leg, whose checksums show that another computer has used its disk (stamp-notes.ts). */

import { endOf } from '../../core/byte-ranges.ts';
import {
  HEAD_PAGE_BYTES,
  HEAD_PIECE_BYTES,
  HEAD_PIECES,
  type HeadSums,
  type RecordedHead,
} from '../../schema/stamp-notes.ts';
import type { WriteOperation, ZeroOperation } from '../backend.ts';
import { sumOf } from '../block-sums.ts';
import { blockNumberIn } from '../identity/device-identity.ts';
import { canBeUnplugged } from '../identity/disk.ts';
import type { LegRange } from '../identity/label-storage.ts';
import { pageAlignedBuffer, preadSync } from '../syscalls/file-calls.ts';
import { rangeOf } from './unflushed-writes.ts';

/** The length of the head of a leg with `sizeBytes`. */
export const headBytes = (sizeBytes: number): number =>
  Math.min(HEAD_PIECES, Math.floor(sizeBytes / HEAD_PIECE_BYTES)) * HEAD_PIECE_BYTES;

const PAGES_PER_PIECE = HEAD_PIECE_BYTES / HEAD_PAGE_BYTES;

function sumsOfParts(bytes: Uint8Array, partBytes: number): number[] {
  return Array.from({ length: Math.floor(bytes.length / partBytes) }, (_, part) =>
    sumOf(bytes.subarray(part * partBytes, (part + 1) * partBytes)),
  );
}

const sumsOfHead = (bytes: Uint8Array): HeadSums => ({
  pieces: sumsOfParts(bytes, HEAD_PIECE_BYTES),
  pages: sumsOfParts(bytes, HEAD_PAGE_BYTES),
});

/** Undefined: the leg is no disk that can be unplugged. What cannot be read is left out. Blocks the thread. */
export function readHead(range: LegRange): HeadSums | undefined {
  const { fd, identity, offsetBytes, lengthBytes } = range;
  if (identity.kind !== 'block' || !canBeUnplugged(blockNumberIn(identity.id))) return undefined;
  if (headBytes(lengthBytes) === 0) return { pieces: [], pages: [] };
  const bytes = pageAlignedBuffer(headBytes(lengthBytes));
  return sumsOfHead(bytes.subarray(0, Math.max(0, preadSync(fd, bytes, offsetBytes))));
}

/** The checksum of a page after the write with this number, as `UnflushedWrites` counts. */
interface Version {
  readonly number: number;
  readonly sum: number;
}

/** Of a page that is often written without a flush, the oldest and the latest ones are kept. */
const VERSIONS_MAX = 8;

/** Those that a disk may have after it has lost its cache: the last durable one, and all later ones. */
const possible = (versions: readonly Version[], flushed: number): Version[] =>
  versions.slice(
    Math.max(
      0,
      versions.findLastIndex(({ number }) => number <= flushed),
    ),
  );

/**
 * A copy of the head of a leg that is in use, because a disk cannot be read once it has left. A disk may
 * lose any of its unflushed writes and keep the others, so each page has versions of its own.
 */
export class HeadCopy {
  readonly #bytes: Uint8Array;
  readonly #pages: Version[][];

  constructor(bytes: Uint8Array, number: number) {
    this.#bytes = new Uint8Array(bytes);
    this.#pages = sumsOfParts(bytes, HEAD_PAGE_BYTES).map((sum) => [{ number, sum }]);
  }

  /** `number`: 0 for a write that is durable. `flushed`: as for `sums`. */
  apply(write: WriteOperation | ZeroOperation, number: number, flushed: number): void {
    if (write.offset >= this.#bytes.length) return;
    const { offset } = write;
    const end = Math.min(endOf(rangeOf(write)), this.#bytes.length);
    if (write.kind === 'zero') this.#bytes.fill(0, offset, end);
    else this.#bytes.set(write.from.subarray(0, end - offset), offset);
    const first = Math.floor(offset / HEAD_PAGE_BYTES);
    const last = Math.ceil(end / HEAD_PAGE_BYTES);
    const written = this.#bytes.subarray(first * HEAD_PAGE_BYTES, last * HEAD_PAGE_BYTES);
    for (const [index, sum] of sumsOfParts(written, HEAD_PAGE_BYTES).entries()) {
      const versions = possible(this.#pages[first + index] ?? [], flushed);
      // The page is only as durable as the earlier writes to it.
      versions.push({ number: number === 0 ? (versions.at(-1)?.number ?? 0) : number, sum });
      if (versions.length > VERSIONS_MAX) versions.splice(1, 1);
      this.#pages[first + index] = versions;
    }
  }

  /** What the disk may have, if the writes up to the number `flushed` are durable. */
  sums(flushed: number): RecordedHead {
    const pages = this.#pages.map((page) => {
      const versions = possible(page, flushed);
      const isKnown = versions.some(({ number }) => number <= flushed);
      return isKnown ? [...new Set(versions.map(({ sum }) => sum))] : [];
    });
    const pieces = sumsOfParts(this.#bytes, HEAD_PIECE_BYTES).map((sum, piece) => {
      const own = pages.slice(piece * PAGES_PER_PIECE, (piece + 1) * PAGES_PER_PIECE);
      return own.every((versions) => versions.length === 1) ? [sum] : [];
    });
    const isCovered = (page: number): boolean =>
      pieces[Math.floor(page / PAGES_PER_PIECE)]?.length === 1;
    return { pieces, pages: pages.map((versions, page) => (isCovered(page) ? [] : versions)) };
  }
}
