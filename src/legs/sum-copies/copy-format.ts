/**
 * The format of the copy of the checksums on a leg. It is that of their table (engine/checksums/sum-layout.ts)
 * without a journal, whose records are applied to the pages:
 *
 *   │ header │ page 0 │ page 1 │ … │ directory │
 *
 * A page counts only with its hash in the directory, so a torn update makes its checksums unknown, never wrong.
 */
import { createHash } from 'node:crypto';
import type { ByteRange } from '../../core/byte-ranges.ts';
import { tryOrNull } from '../../core/errors.ts';
import { readJson } from '../../core/json-reader.ts';
import {
  bytesOf,
  directoryRange,
  type SumDirectory,
} from '../../engine/checksums/sum-directory.ts';
import type { SumLayout } from '../../engine/checksums/sum-layout.ts';
import { COPY_BLOCK_BYTES } from '../../io/identity/copy-room.ts';
import { pageAlignedBuffer } from '../../io/syscalls/file-calls.ts';
import { type CopyHeader, copyHeader } from '../../schema/sums-copy.ts';
import { isPossibleLayout, layoutOf } from '../../state-dir/read-sums.ts';

export const wholeCopyBlocks = (bytes: number): number =>
  Math.ceil(bytes / COPY_BLOCK_BYTES) * COPY_BLOCK_BYTES;

/** The copy ends with it. It has whole blocks, because a disk may use direct I/O. */
export function directoryOfCopy(layout: SumLayout): ByteRange {
  const { offset, length } = directoryRange(layout);
  return { offset: wholeCopyBlocks(offset), length: wholeCopyBlocks(length) };
}

/** Null: the block is damaged, of another version, or no header. */
export function decodeCopyHeader(block: Uint8Array): CopyHeader | null {
  const [line = ''] = Buffer.from(block).toString().split('\n');
  const header = tryOrNull(() => readJson(line, copyHeader));
  return header !== null && isPossibleLayout(layoutOf(header)) ? header : null;
}

export function encodeCopyHeader({ schema, ...rest }: CopyHeader): Buffer {
  const block = pageAlignedBuffer(COPY_BLOCK_BYTES);
  block.write(`${JSON.stringify({ schema, ...rest })}\n`);
  return block;
}

/** Includes the directory, because a sector of it that has lost a write would name outdated pages. */
export function sealHash(label: string, directory: SumDirectory): string {
  return createHash('sha256').update(label).update(bytesOf(directory.words)).digest('hex');
}
