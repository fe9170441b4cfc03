/**
 * An NBD export in memory, without legs. Requests complete immediately or, with `isSuspended`, when
 * the test calls `complete`.
 *
 * Block status: 4 KiB blocks that were never written are holes. Regions have 1 MiB and cycle
 * through the five states.
 */
import assert from 'node:assert/strict';
import type {
  BlockRequest,
  Extent,
  ExtentsDone,
  NbdExport,
} from '../../../src/nbd/server/nbd-export.ts';

const BLOCK_BYTES = 4096;
const REGION_BYTES = 1024 * 1024;
const STATE_HOLE_AND_ZERO = 3;

interface MemoryMirrorOptions {
  readonly sizeBytes: number;
  readonly readOnly?: boolean;
  /** Requests wait in `pending`. */
  readonly isSuspended?: boolean;
}

export class MemoryMirror implements NbdExport {
  readonly exportName = 'm0';
  readonly sizeBytes: number;
  readonly readOnly: boolean;
  readonly bytes: Buffer;
  readonly pending: BlockRequest[] = [];
  isSuspended: boolean;
  readonly #written: Uint8Array;
  readonly #queued: BlockRequest[] = [];
  #isInBatch = false;

  constructor({ sizeBytes, readOnly = false, isSuspended = false }: MemoryMirrorOptions) {
    this.sizeBytes = sizeBytes;
    this.readOnly = readOnly;
    this.isSuspended = isSuspended;
    this.bytes = Buffer.alloc(sizeBytes);
    this.#written = new Uint8Array(Math.ceil(sizeBytes / BLOCK_BYTES));
  }

  submit(request: BlockRequest): void {
    this.#check(request);
    if (this.isSuspended) this.pending.push(request);
    else this.#queued.push(request);
    if (!this.#isInBatch || request.verb !== 'write') this.#executeQueued();
  }

  batch(submitAll: () => void): void {
    this.#isInBatch = true;
    submitAll();
    this.#isInBatch = false;
    this.#executeQueued();
  }

  #executeQueued(): void {
    for (const request of this.#queued.splice(0)) this.#execute(request);
  }

  /** Executes the pending request at `index`. */
  complete(index: number): void {
    const [request] = this.pending.splice(index, 1);
    assert(request !== undefined, `there is no pending request ${index}`);
    this.#execute(request);
  }

  completeAll(): void {
    while (this.pending.length > 0) this.complete(0);
  }

  allocation(offset: number, length: number, extentsMax: number, done: ExtentsDone): void {
    done(
      listExtents(offset, length, extentsMax, BLOCK_BYTES, (block) =>
        this.#written[block] === 1 ? 0 : STATE_HOLE_AND_ZERO,
      ),
    );
  }

  regionStates(offset: number, length: number, extentsMax: number): Extent[] {
    return listExtents(offset, length, extentsMax, REGION_BYTES, (region) => region % 5);
  }

  /** Checks that the session passes only valid requests. */
  #check({ verb, offset, length, into, payload }: BlockRequest): void {
    if (verb === 'flush') {
      assert.equal(length, 0);
      return;
    }
    assert(length > 0 && offset >= 0 && offset + length <= this.sizeBytes);
    if (verb === 'read') assert.equal(into?.length, length);
    if (verb === 'write') assert.equal(payload.length, length);
    if (verb === 'write' || verb === 'zero' || verb === 'discard') assert(!this.readOnly);
  }

  #execute(request: BlockRequest): void {
    const { verb, offset, length } = request;
    if (verb === 'read') {
      request.into?.set(this.bytes.subarray(offset, offset + length));
    } else if (verb === 'write') {
      this.bytes.set(request.payload, offset);
      this.#mark(Math.floor(offset / BLOCK_BYTES), Math.ceil((offset + length) / BLOCK_BYTES), 1);
    } else if (verb === 'zero' || verb === 'discard') {
      this.bytes.fill(0, offset, offset + length);
      const punch = verb === 'discard' || request.mayPunch;
      const end = offset + length === this.sizeBytes ? Math.ceil : Math.floor;
      if (punch) {
        this.#mark(Math.ceil(offset / BLOCK_BYTES), end((offset + length) / BLOCK_BYTES), 0);
      } else {
        this.#mark(Math.floor(offset / BLOCK_BYTES), Math.ceil((offset + length) / BLOCK_BYTES), 1);
      }
    }
    request.done('ok');
  }

  #mark(firstBlock: number, endBlock: number, value: 0 | 1): void {
    if (firstBlock < endBlock) this.#written.fill(value, firstBlock, endBlock);
  }
}

/** Merges neighbouring units with the same flags. */
function listExtents(
  offset: number,
  length: number,
  extentsMax: number,
  unitBytes: number,
  flagsOf: (unit: number) => number,
): Extent[] {
  const extents: Extent[] = [];
  const end = offset + length;
  for (let at = offset; at < end; ) {
    const unit = Math.floor(at / unitBytes);
    const next = Math.min(end, (unit + 1) * unitBytes);
    const last = extents.at(-1);
    const flags = flagsOf(unit);
    if (last?.flags === flags) {
      extents[extents.length - 1] = { length: last.length + next - at, flags };
    } else {
      if (extents.length === extentsMax) break;
      extents.push({ length: next - at, flags });
    }
    at = next;
  }
  return extents;
}
