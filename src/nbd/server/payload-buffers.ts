/**
 * Buffers for the data of requests, reused because allocating a new one for each request would cost
 * more than the rest of its processing.
 *
 *   whole(headerBytes, length)   │ reply header │ data … │
 *   data(length)                                └ length ┘
 *
 * A buffer still contains the data of an earlier request when it is taken, so all of it must be
 * overwritten.
 *
 * `HeapPayloadPool` is the pool for Node.js sockets; with io_uring it is storage's `NativeMemory`.
 */
import { invariant } from '../../core/invariant.ts';
import { DATA_CHUNK_BYTES } from '../protocol/reply.ts';

export interface ReleasableBuffer {
  /** Allows the buffer to be reused. */
  release(): void;
}

export interface PayloadBuffer extends ReleasableBuffer {
  data(length: number): Uint8Array;
  whole(headerBytes: number, length: number): Uint8Array;
}

export interface PayloadPool {
  /** A payload is written without further copies only if it starts at a multiple of this in its buffer. */
  readonly alignmentBytes?: number;
  /** Returns a buffer for `length` bytes of data. */
  take(length: number): PayloadBuffer;
}

const SMALLEST_SHIFT = 12;
/** Released buffers beyond this total are left to the garbage collector. */
const FREE_BYTES_MAX = 64 * 1024 * 1024;

/** Rounds sizes up to a power of two, so that few free buffers serve requests of any length. */
export class HeapPayloadPool implements PayloadPool {
  /** Free buffers, by the logarithm of their size. */
  readonly #free: HeapPayloadBuffer[][] = [];
  #freeBytes = 0;

  take(length: number): HeapPayloadBuffer {
    const shift = Math.max(SMALLEST_SHIFT, 32 - Math.clz32(length - 1));
    const buffer = this.#free[shift]?.pop();
    if (buffer === undefined)
      return new HeapPayloadBuffer(shift, (released) => this.#add(released));
    this.#freeBytes -= buffer.sizeBytes;
    buffer.isFree = false;
    return buffer;
  }

  #add(buffer: HeapPayloadBuffer): void {
    if (this.#freeBytes + buffer.sizeBytes > FREE_BYTES_MAX) return;
    this.#freeBytes += buffer.sizeBytes;
    const free = this.#free[buffer.shift] ?? [];
    this.#free[buffer.shift] = free;
    free.push(buffer);
  }
}

class HeapPayloadBuffer implements PayloadBuffer {
  readonly shift: number;
  isFree = false;
  readonly #bytes: Uint8Array;
  readonly #onRelease: (buffer: HeapPayloadBuffer) => void;

  constructor(shift: number, onRelease: (buffer: HeapPayloadBuffer) => void) {
    this.shift = shift;
    this.#bytes = Buffer.allocUnsafeSlow(DATA_CHUNK_BYTES + 2 ** shift);
    this.#onRelease = onRelease;
  }

  get sizeBytes(): number {
    return this.#bytes.length;
  }

  data(length: number): Uint8Array {
    return this.#bytes.subarray(DATA_CHUNK_BYTES, DATA_CHUNK_BYTES + length);
  }

  whole(headerBytes: number, length: number): Uint8Array {
    return this.#bytes.subarray(DATA_CHUNK_BYTES - headerBytes, DATA_CHUNK_BYTES + length);
  }

  release(): void {
    invariant(!this.isFree, 'a payload buffer is released once');
    this.isFree = true;
    this.#onRelease(this);
  }
}
