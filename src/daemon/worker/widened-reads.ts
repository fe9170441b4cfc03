/** Turns a read of parts of blocks into reads of whole blocks, because only these have a checksum. */
import type { ByteRange } from '../../byte-ranges.ts';
import { commonBytes, unitsOf } from '../../byte-ranges.ts';
import type { BlockOutcome, BlockRequest } from '../../nbd/server/nbd-export.ts';
import { REQUEST_DEFAULTS } from '../../nbd/server/nbd-export.ts';
import type { CopyAccess } from '../../storage/copy/copy-access.ts';
import { PIECE_BYTES } from '../../storage/copy/copy-access.ts';

type Buffers = Pick<CopyAccess, 'take'>;

/** `blocks` contain the bytes of `request`, which ends with the last of the returned reads. */
export function widenRead(
  request: BlockRequest,
  blocks: ByteRange,
  buffers: Buffers,
): BlockRequest[] {
  const pieces = [...unitsOf(blocks, PIECE_BYTES)];
  let [left, result] = [pieces.length, 'ok' as BlockOutcome];
  return pieces.map((piece) =>
    readOf(piece, buffers, (outcome, data) => {
      const [{ offset, length }] = commonBytes([piece], [request]) as [ByteRange];
      const start = offset - piece.offset;
      if (outcome !== 'ok') result = outcome;
      else request.into?.set(data.subarray(start, start + length), offset - request.offset);
      left -= 1;
      if (left === 0) request.done(result);
    }),
  );
}

function readOf(
  { offset, length }: ByteRange,
  buffers: Buffers,
  ended: (outcome: BlockOutcome, data: Uint8Array) => void,
): BlockRequest {
  let buffer = buffers.take(length);
  const read = {
    ...REQUEST_DEFAULTS,
    verb: 'read' as const,
    offset,
    length,
    into: buffer.data(length),
    abandonBuffers: (): void => {
      const before = read.into;
      buffer = buffers.take(length);
      read.into = buffer.data(length);
      read.into.set(before);
    },
    done: (outcome: BlockOutcome): void => {
      ended(outcome, read.into);
      buffer.release();
    },
  };
  return read;
}
