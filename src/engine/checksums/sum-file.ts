/** Turns reads and writes of the file of the checksums into effects, and their results into callbacks. */
import { SlotTable } from '../../core/slot-table.ts';
import type { Effect } from '../effect.ts';
import type { IoOutcome, OperationId } from '../input.ts';
import type { FileParts } from './sum-directory.ts';

export type SumsEffect = Extract<Effect, { kind: 'readSums' | 'writeSums' }>;
type Ended = (outcome: IoOutcome) => void;

export class SumFile {
  /** Set by the engine or server that uses the file. */
  emit: (effect: SumsEffect) => void = () => {};
  /** By how much the file may grow. Its owner keeps that up to date. */
  roomBytes = Number.POSITIVE_INFINITY;
  /** What the last checkpoint has needed for new pages, if that did not fit. */
  #lackedBytes = 0;
  readonly #inFlight = new SlotTable<Ended>();
  /** The durable writes, of which the first is in flight. Of two syncs at a time, only one would see an error. */
  readonly #syncs: SumsEffect[] = [];

  get isIdle(): boolean {
    return this.#inFlight.count === 0;
  }

  /** New pages did not fit, and still would not. */
  get lacksRoom(): boolean {
    return this.#lackedBytes > Math.max(0, this.roomBytes);
  }

  /** False if the file may not grow by so much. */
  takeRoom(bytes: number): boolean {
    if (bytes === 0) return true;
    this.#lackedBytes = bytes > this.roomBytes ? bytes : 0;
    if (this.#lackedBytes === 0) this.roomBytes -= bytes;
    return this.#lackedBytes === 0;
  }

  /** After a failure, the read may still change `into`. */
  read(offset: number, into: Uint8Array, ended: Ended): void {
    this.emit({ kind: 'readSums', operation: this.#inFlight.put(ended), offset, into });
  }

  write(purpose: 'table' | 'journal' | 'sync', parts: FileParts, ended: Ended): void {
    const [operation, durable] = [this.#inFlight.put(ended), purpose !== 'journal'];
    const effect = { kind: 'writeSums', operation, purpose, parts, durable } as const;
    if (!durable || this.#syncs.push(effect) === 1) this.emit(effect);
  }

  ended(operation: OperationId, outcome: IoOutcome): void {
    const isSync = this.#syncs[0]?.operation === operation;
    // What it causes queues behind those that have waited.
    this.#inFlight.take(operation)(outcome);
    if (!isSync) return;
    this.#syncs.shift();
    if (this.#syncs[0] !== undefined) this.emit(this.#syncs[0]);
  }
}
