/**
 * Checks and applies the chunks of a structured reply. The data of a read is received by the
 * connection; only its header comes here.
 *
 * Source: NBD protocol document, "Structured reply types".
 */
import { CHUNK, COMMAND, NBD_ERROR } from '../protocol/constants.ts';

/** The part of an operation that its chunks fill. */
export interface ChunkTarget {
  readonly command: number;
  readonly offset: number;
  /** The buffer of a read, or for digests. */
  readonly into: Uint8Array | null;
  /** Called for each extent of a block status reply. */
  readonly addRun?: ((length: number, readsAsZeroes: boolean) => void) | undefined;
}

/** What the chunks of one reply have delivered so far. */
export interface PartialReply {
  /** The parts of a read, as offsets in its buffer. */
  readonly parts: (readonly [start: number, end: number])[];
  error: number;
}

const ERROR_BIT = 0x8000;
const HOLE_BYTES = 12;
const EXTENT_BYTES = 8;
/** NBD_STATE_ZERO. NBD_STATE_HOLE alone does not promise zeroes. */
const READS_AS_ZEROES = 2;
export const DATA_OFFSET_BYTES = 8;

/** The part of the buffer of a read that begins at the offset in `payload`; null: it has none. */
export function claimPart(
  { command, offset, into }: ChunkTarget,
  reply: PartialReply,
  payload: DataView,
  length: number,
): Uint8Array | null {
  const start = payload.getUint32(0) * 2 ** 32 + payload.getUint32(4) - offset;
  if (command !== COMMAND.READ || into === null) return null;
  if (start < 0 || length < 0 || start + length > into.length) return null;
  reply.parts.push([start, start + length]);
  return length === into.length ? into : into.subarray(start, start + length);
}

/** For chunks without data. `payload` may lack its end. Returns false if the chunk is invalid. */
export function applyChunk(
  target: ChunkTarget,
  reply: PartialReply,
  type: number,
  payload: DataView,
): boolean {
  if ((type & ERROR_BIT) !== 0) {
    reply.error ||= (payload.byteLength >= 4 && payload.getUint32(0)) || NBD_ERROR.EIO;
    return true;
  }
  if (type === CHUNK.OFFSET_HOLE && payload.byteLength === HOLE_BYTES) {
    const part = claimPart(target, reply, payload, payload.getUint32(DATA_OFFSET_BYTES));
    part?.fill(0);
    return part !== null;
  }
  if (type !== CHUNK.BLOCK_STATUS || target.addRun === undefined) return type === CHUNK.NONE;
  for (let at = 4; at + EXTENT_BYTES <= payload.byteLength; at += EXTENT_BYTES) {
    target.addRun(payload.getUint32(at), (payload.getUint32(at + 4) & READS_AS_ZEROES) !== 0);
  }
  return true;
}

/** The error of a reply that has ended. A read fails unless each byte was delivered once. */
export function errorOf({ into }: ChunkTarget, { parts, error }: PartialReply): number {
  if (error !== 0 || into === null) return error;
  let reached = 0;
  for (const [start, end] of parts.sort((one, other) => one[0] - other[0])) {
    if (start !== reached) return NBD_ERROR.EIO;
    reached = end;
  }
  return reached === into.length ? 0 : NBD_ERROR.EIO;
}
