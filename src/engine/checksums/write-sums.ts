/**
 * Keeps the checksums up to date with the writes of clients. A piece gets its sums when it is sent
 * to the legs, which is after its mark is durable. They are computed from the payload: sums of what
 * a leg contains would certify a write that the leg has lost.
 */
import type { ByteRange } from '../../byte-ranges.ts';
import { commonBytes, endOf, withoutBytes } from '../../byte-ranges.ts';
import { byteOffset } from '../../units.ts';
import { NO_LEGS } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { WritePiece } from '../write/write-request.ts';
import { touchedBlocks, wholeBlocks } from './sum-layout.ts';
import type { SumTable } from './sum-table.ts';
import type { VerifyQueue } from './verify-queue.ts';

export class WriteSums {
  readonly #state: MirrorState;
  readonly #table: SumTable;
  readonly #queue: VerifyQueue;

  constructor(state: MirrorState, table: SumTable, queue: VerifyQueue) {
    this.#state = state;
    this.#table = table;
    this.#queue = queue;
  }

  /** Calls `issue` when `record` can be called; usually immediately. */
  prepare(piece: WritePiece, issue: (piece: WritePiece) => void): void {
    const table = this.#table;
    if (piece.request.input.sums === undefined) table.loadEnds(piece, () => issue(piece));
    else if (table.isLoaded(piece)) issue(piece);
    else table.load(piece, () => issue(piece));
  }

  record(piece: WritePiece): void {
    const { layout } = this.#table;
    const { input } = piece.request;
    const whole = wholeBlocks(layout, piece);
    const first = (whole.offset - wholeBlocks(layout, input).offset) / layout.blockBytes;
    this.#table.put(whole, input.sums ?? null, first);
    if (whole.length === piece.length) return;
    if (whole.length === 0 || whole.offset > piece.offset) this.#recordPart(piece, piece.offset);
    if (whole.length === 0 || endOf(whole) < endOf(piece))
      this.#recordPart(piece, endOf(piece) - 1);
  }

  /** The legs may have any part of the data. */
  recordFailure(piece: ByteRange): void {
    this.#table.forget(piece);
  }

  #recordPart(piece: ByteRange, offset: number): void {
    const block = touchedBlocks(this.#table.layout, { offset, length: 1 });
    const { badBytes, damage } = this.#state;
    const rest = withoutBytes(commonBytes(badBytes.unreadable, [block]), [piece]);
    // Only its sum makes reads of a damaged block fail, so it stays until all of it is written.
    if (rest.length > 0 && damage.legsIn(block) !== NO_LEGS) return;
    this.#table.forget(block);
    this.#queue.recordPartialWrite(this.#state.geometry.regionOf(byteOffset(offset)), block.offset);
  }
}
