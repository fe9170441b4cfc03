/**
 * The checksums in the engine worker or in a leg server: their table, which outlives an engine, and the
 * reads and writes of their file, which have a time limit.
 */

import { partOf } from '../core/bytes.ts';
import type { Sums } from '../core/sums.ts';
import { byteOffset, legIndex } from '../core/units.ts';
import type { Doubt } from '../engine/checksums/resume-sums.ts';
import type { SumsData } from '../engine/checksums/sum-content.ts';
import type { SumsEffect } from '../engine/checksums/sum-file.ts';
import { wholeBlocks } from '../engine/checksums/sum-layout.ts';
import { SumTable } from '../engine/checksums/sum-table.ts';
import type { Input } from '../engine/input.ts';
import type { Backend, Done } from '../io/backend.ts';
import { crc32, sumsOf } from '../io/block-sums.ts';
import { FsBackend } from '../io/files/fs-backend.ts';
import { SideFileBackend, split } from '../io/files/side-file-backend.ts';
import { askForRoom } from '../io/files/space-floor.ts';
import type { OpenDevice } from '../io/open/open-device.ts';
import { outcomeOf } from '../io/syscalls/io-error.ts';
import { TimedBackend } from '../io/timed-backend.ts';
import type { BlockRequest } from '../nbd/server/nbd-export.ts';

/** The file of the checksums, with its directory and its journal. */
export interface SumsStart {
  readonly device: OpenDevice;
  readonly data: SumsData;
  /** Absent for new sums. The next table takes over the undecided blocks of its predecessor instead. */
  readonly doubt?: Doubt | undefined;
}

const FILE = legIndex(0);
const ROOM_EVERY_MS = 1_000;

/** The file is read like a leg, and written like a log: in parts, and with one flush. */
export function withTimeLimit(file: Backend, limitMs: number): TimedBackend {
  const backend = new TimedBackend(limitMs, () => {});
  backend.replaceBackend(file, [null]);
  return backend;
}

export class SumsIo {
  readonly table: SumTable;
  /** Symbolic errno of the last operation that has failed. */
  failure: string | null = null;
  readonly #pages: TimedBackend;
  readonly #journal: TimedBackend;
  readonly #device: OpenDevice;
  /** Infinity while the file system is asked for its free space. */
  #roomAt = 0;
  /** Those of the journal when it was last asked. */
  #roomChanges = -1;

  /** `writer`: see `SideFileBackend`. */
  constructor({ device, data }: SumsStart, limitMs: number, writer?: Backend) {
    this.table = new SumTable(data, crc32, device.isWritable);
    this.#pages = withTimeLimit(new SideFileBackend(device, writer), limitMs);
    this.#journal = withTimeLimit(writer ?? new FsBackend([], device), limitMs);
    this.#device = device;
  }

  tick(now: number): void {
    this.#pages.tick(now);
    this.#journal.tick(now);
    this.#followRoom(now);
  }

  /** An idle mirror asks nothing, unless it waits for room. */
  #followRoom(now: number): void {
    if (!this.#device.isWritable || now < this.#roomAt) return;
    const { file, content } = this.table;
    if (content.ring.changes === this.#roomChanges && !file.lacksRoom) return;
    [this.#roomAt, this.#roomChanges] = [Number.POSITIVE_INFINITY, content.ring.changes];
    askForRoom(this.#device, (roomBytes) => {
      [file.roomBytes, this.#roomAt] = [roomBytes, now + ROOM_EVERY_MS];
    });
  }

  /** Computes the checksums of the whole blocks of a write. */
  sumsOfPayload(request: BlockRequest): Sums {
    const { offset, length } = wholeBlocks(this.table.layout, request);
    return sumsOf(partOf(request.payload, offset - request.offset, length));
  }

  carryOut(effect: SumsEffect, feed: (input: Extract<Input, { kind: 'sumsEnded' }>) => void): void {
    const ended: Done = (error) => {
      this.failure = error?.code ?? this.failure;
      feed({ kind: 'sumsEnded', operation: effect.operation, outcome: outcomeOf(error) });
    };
    if (effect.kind === 'readSums') {
      const { offset, into } = effect;
      this.#pages.submit({ kind: 'read', leg: FILE, offset: byteOffset(offset), into }, ended);
    } else {
      const { purpose, parts, durable } = effect;
      const backend = purpose === 'table' ? this.#pages : this.#journal;
      backend.submit({ kind: 'writeLog', parts: parts.flatMap(split), durable }, ended);
    }
  }
}
