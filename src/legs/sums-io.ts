/**
 * The checksums in the engine worker or in a leg server: their table, which outlives an engine, and the
 * reads and writes of their file, which have a time limit.
 */

import type { ByteRanges } from '../core/byte-ranges.ts';
import { partOf } from '../core/bytes.ts';
import type { Sums } from '../core/sums.ts';
import { byteOffset, legIndex } from '../core/units.ts';
import type { ReadPages } from '../engine/checksums/sum-cache.ts';
import { SumDirectory } from '../engine/checksums/sum-directory.ts';
import type { SumLayout } from '../engine/checksums/sum-layout.ts';
import { wholeBlocks } from '../engine/checksums/sum-layout.ts';
import { SumTable } from '../engine/checksums/sum-table.ts';
import type { Effect } from '../engine/effect.ts';
import type { Input } from '../engine/input.ts';
import type { Backend } from '../io/backend.ts';
import { crc32, sumsOf } from '../io/block-sums.ts';
import { type SideFileBackend, SparingFileBackend } from '../io/files/side-file-backend.ts';
import type { OpenDevice } from '../io/open/open-device.ts';
import { outcomeOf } from '../io/syscalls/io-error.ts';
import { TimedBackend } from '../io/timed-backend.ts';
import type { BlockRequest } from '../nbd/server/nbd-export.ts';

/** The file of the checksums, and its directory (engine/checksums/sum-directory.ts). */
export interface SumsStart {
  readonly device: OpenDevice;
  readonly layout: SumLayout;
  readonly words: Int32Array;
  /** See `ResumedSums`. The next table takes over the tentative sums of its predecessor instead. */
  readonly tentative?: ByteRanges | undefined;
  /** See `ResumedSums.readPartialPages`. */
  readonly pages?: ReadPages | undefined;
}

const FILE = legIndex(0);

/** The file is read like a leg, and written like a log: in parts, and with one flush. */
export function withTimeLimit(file: SideFileBackend, limitMs: number): TimedBackend {
  const backend = new TimedBackend(limitMs, () => {});
  backend.replaceBackend(file, [null]);
  return backend;
}

export class SumsIo {
  readonly table: SumTable;
  /** Symbolic errno of the last write that has failed. */
  failure: string | null = null;
  readonly #backend: TimedBackend;

  /** `writer`: see `SideFileBackend`. */
  constructor({ device, layout, words, pages }: SumsStart, limitMs: number, writer?: Backend) {
    this.table = new SumTable(new SumDirectory(layout, crc32, words), device.isWritable);
    if (pages !== undefined) this.table.cache.preload(pages);
    this.#backend = withTimeLimit(new SparingFileBackend(device, writer), limitMs);
  }

  tick(now: number): void {
    this.#backend.tick(now);
  }

  /** Computes the checksums of the whole blocks of a write. */
  sumsOfPayload(request: BlockRequest): Sums {
    const { offset, length } = wholeBlocks(this.table.layout, request);
    return sumsOf(partOf(request.payload, offset - request.offset, length));
  }

  carryOut(effect: Extract<Effect, { kind: `${string}Sums` }>, feed: (input: Input) => void): void {
    if (effect.kind === 'readSums') {
      const { into } = effect;
      this.#backend.submit(
        { kind: 'read', leg: FILE, offset: byteOffset(effect.offset), into },
        (error) =>
          feed({ kind: 'sumsRead', page: effect.page, bytes: error === null ? into : null }),
      );
    } else if (!this.table.isWritable) {
      feed({ kind: 'sumsWritten', outcome: 'ok' });
    } else {
      this.#backend.submit({ ...effect, kind: 'writeLog' }, (error) => {
        this.failure = error?.code ?? this.failure;
        feed({ kind: 'sumsWritten', outcome: outcomeOf(error) });
      });
    }
  }
}
