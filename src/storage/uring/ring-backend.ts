/**
 * Carries out operations through io_uring. Zeroing, prefetching and finding holes are rare and use
 * `FsBackend`.
 *
 * Clients' data is already in native memory, where the kernel can access it at any time. The log's
 * bits are in the JavaScript heap, so each log write copies them.
 */
import { availableParallelism } from 'node:os';
import { failInvariant } from '../../invariant.ts';
import type { ByteCount, ByteOffset, LegIndex } from '../../units.ts';
import type { AllocationRun, Backend, Done, Operation } from '../backend.ts';
import type { BackendLeg, LogDevice } from '../files/fs-backend.ts';
import { FsBackend, writeLogParts } from '../files/fs-backend.ts';
import type { DirectAccess } from '../open/direct-io.ts';
import type { OpenDevice } from '../open/open-device.ts';
import type { RingCalls } from '../syscalls/io-uring-calls.ts';
import type { NativeMemory } from '../syscalls/native-memory.ts';
import type { IoUring } from './io-uring.ts';
import { IN_FLIGHT_MAX, RingDevice, WriteCost } from './ring-device.ts';

export interface RingParts {
  readonly ring: IoUring;
  readonly calls: RingCalls;
  readonly memory: NativeMemory;
}

export interface RingLeg extends BackendLeg {
  /** Null: through the page cache. */
  readonly direct: DirectAccess | null;
}

interface Leg {
  readonly device: RingDevice;
  readonly offset: number;
}

export class RingBackend implements Backend {
  readonly #memory: NativeMemory;
  readonly #legs: readonly Leg[];
  readonly #log: LogDevice | null;
  readonly #fs: FsBackend;

  /** `log` null: the mirror has a core log. */
  constructor(
    parts: RingParts,
    legs: readonly RingLeg[],
    log: OpenDevice | null,
    newWriteCost = (isLastLeg: boolean) => new WriteCost(availableParallelism(), isLastLeg),
  ) {
    this.#memory = parts.memory;
    const devices = new Map<OpenDevice, RingDevice>();
    const lastLocal = legs.findLast(({ device }) => device.kind !== 'remote');
    this.#legs = legs.map(({ device, offsetBytes, writePolicy, direct }) => {
      const policy = writePolicy === 'pool' ? 'ring' : writePolicy;
      const cost = newWriteCost(device === lastLocal?.device);
      const ringDevice =
        devices.get(device) ?? new RingDevice(parts, device, { policy, direct, cost });
      devices.set(device, ringDevice);
      return { device: ringDevice, offset: offsetBytes };
    });
    this.#fs = new FsBackend(legs, log, (device) => devices.get(device)?.zeroing);
    this.#log = log === null ? null : this.#logDevice(parts, log);
    parts.ring.limitWorkers((devices.size + 1) * IN_FLIGHT_MAX);
  }

  submit(operation: Operation, done: Done): void {
    switch (operation.kind) {
      case 'read': {
        const { device, offset } = this.#leg(operation.leg);
        device.read(operation.into, offset + operation.offset, done);
        break;
      }
      case 'write': {
        const { device, offset } = this.#leg(operation.leg);
        const { pieces, fua } = operation;
        const [piece] = pieces;
        const position = offset + operation.offset;
        if (piece !== undefined && pieces.length === 1) device.write(piece, position, fua, done);
        else this.#writeCopy(device, pieces, position, fua, done);
        break;
      }
      case 'flush':
        this.#leg(operation.leg).device.flush(done);
        break;
      case 'zero': {
        const { device } = this.#leg(operation.leg);
        const ended: Done = (error) => device.completeDurably(error, done);
        this.#fs.submit({ ...operation, fua: false }, operation.fua ? ended : done);
        break;
      }
      case 'writeLog': {
        const log = this.#log ?? failInvariant('a mirror with a core log writes no log');
        writeLogParts(log, operation.parts, operation.durable, done);
        break;
      }
    }
  }

  prefetch(leg: LegIndex, offset: ByteOffset, length: ByteCount): void {
    // Direct I/O does not use the page cache.
    if (!this.#leg(leg).device.isDirect) this.#fs.prefetch(leg, offset, length);
  }

  allocation(
    leg: LegIndex,
    offset: ByteOffset,
    length: ByteCount,
    runsMax: number,
  ): AllocationRun[] {
    return this.#fs.allocation(leg, offset, length, runsMax);
  }

  #logDevice(parts: RingParts, log: OpenDevice): LogDevice {
    const device = new RingDevice(parts, log, { policy: null, direct: null, cost: null });
    return {
      write: (pieces, position, fua, done) => this.#writeCopy(device, pieces, position, fua, done),
      flush: (done) => device.flush(done),
    };
  }

  /** Joins the pieces in native memory first. */
  #writeCopy(
    device: RingDevice,
    pieces: readonly Uint8Array[],
    position: number,
    fua: boolean,
    done: Done,
  ): void {
    const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
    const slot = this.#memory.take(length);
    const copy = slot.data(length);
    let at = 0;
    for (const piece of pieces) {
      copy.set(piece, at);
      at += piece.length;
    }
    device.write(copy, position, fua, (error) => {
      slot.release();
      done(error);
    });
  }

  #leg(index: LegIndex): Leg {
    return this.#legs[index] ?? failInvariant(`no leg ${index}`);
  }
}
