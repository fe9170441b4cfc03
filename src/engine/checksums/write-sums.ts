/**
 * Keeps the checksums up to date with the writes of clients. A piece gets its sums when it is sent
 * to the legs, which is after its mark is durable. They are computed from the payload: sums of what
 * a leg contains would certify a write that the leg has lost.
 */
import type { ByteRange } from '../../byte-ranges.ts';
import { endOf } from '../../byte-ranges.ts';
import { byteOffset } from '../../units.ts';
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
    if (whole.length === 0 || whole.offset > piece.offset) this.#recordPart(piece.offset);
    if (whole.length === 0 || endOf(whole) < endOf(piece)) this.#recordPart(endOf(piece) - 1);
  }

  /** The legs may have any part of the data. */
  recordFailure(piece: ByteRange): void {
    this.#table.forget(piece);
  }

  #recordPart(offset: number): void {
    const block = touchedBlocks(this.#table.layout, { offset, length: 1 });
    this.#table.forget(block);
    this.#queue.recordPartialWrite(this.#state.geometry.regionOf(byteOffset(offset)), block.offset);
  }
}
