/**
 * One moment of a mirror, with the list of the blocks that had changed since an earlier checkpoint.
 * A listed block is saved before it is written:
 *
 *   unsaved ── a write arrives ──▶ being saved ──▶ saved; the write continues
 *
 * A read of the view reads the engine, and then replaces the blocks that are saved by that time. So no
 * write waits for a reader.
 */
import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import {
  between,
  commonBytes,
  endOf,
  joinRanges,
  overlaps,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { regionCount } from '../../core/units.ts';
import { RegionBitset } from '../log/region-bitset.ts';
import type { EraTable } from './era-table.ts';

const PIECE_BLOCKS_MAX = 16;
const SAVES_MAX = 32;

export class View {
  readonly checkpoint: string | null;
  listedBytes = 0;
  readonly #eras: EraTable;
  readonly #era: number;
  readonly #cacheLosses: number;
  readonly #listed: RegionBitset;
  readonly #unsaved: RegionBitset;
  readonly #saving = new Set<ByteRange>();

  /** The view of the last checkpoint of `eras`, which was just taken. */
  constructor(eras: EraTable, sinceEra: number) {
    const { sizeBytes, blockBytes } = eras.layout;
    const blocks = regionCount(Math.ceil(sizeBytes / blockBytes));
    this.checkpoint = eras.lastCheckpoint;
    this.#eras = eras;
    this.#era = eras.era - 1;
    this.#cacheLosses = eras.cacheLosses;
    this.#listed = new RegionBitset(blocks);
    eras.visitChanges(sinceEra, between(0, sizeBytes), (run) => {
      this.#listed.fill(...this.#blocksOf(run), true);
      this.listedBytes += run.length;
    });
    this.#unsaved = new RegionBitset(blocks, this.#listed.bytes.slice());
  }

  /** The primary has lost writes, so the engine no longer has the data of this moment. */
  get isLost(): boolean {
    return this.#eras.cacheLosses !== this.#cacheLosses;
  }

  listedIn(range: ByteRange): ByteRanges {
    return this.#rangesOf(this.#listed, range);
  }

  /** The bytes of `range` of which the engine cannot tell whether they were holes. */
  writtenIn(range: ByteRange): ByteRanges {
    return commonBytes(this.#eras.changesAfter(this.#era, range), [range]);
  }

  /** After the engine has read `range`: the bytes to take from the saved ones. Null: the read fails. */
  savedIn(range: ByteRange): ByteRanges | null {
    const written = this.writtenIn(range);
    if (this.isLost || withoutBytes(written, this.listedIn(range)).length > 0) return null;
    const unsaved = joinRanges([...this.#rangesOf(this.#unsaved, range), ...this.#saving]);
    return withoutBytes(written, unsaved);
  }

  delays(write: ByteRange): boolean {
    if (this.#unsaved.nextSet(...this.#blocksOf(write)) !== null) return true;
    for (const piece of this.#saving) if (overlaps([piece], write)) return true;
    return false;
  }

  /** The next piece to save for `write`, which the caller passes to `endSave`; null: none for now. */
  beginSave(write: ByteRange): ByteRange | null {
    const [from, to] = this.#blocksOf(write);
    const first = this.#saving.size < SAVES_MAX ? this.#unsaved.nextSet(from, to) : null;
    if (first === null) return null;
    const limit = Math.min(to, first + PIECE_BLOCKS_MAX);
    const end = this.#unsaved.nextClear(first, limit) ?? limit;
    const piece = this.#bytesOf(first, end);
    this.#unsaved.fill(first, end, false);
    this.#saving.add(piece);
    return piece;
  }

  endSave(piece: ByteRange): void {
    this.#saving.delete(piece);
  }

  #rangesOf(blocks: RegionBitset, range: ByteRange): ByteRanges {
    const [from, to] = this.#blocksOf(range);
    const runs: ByteRange[] = [];
    for (let first = blocks.nextSet(from, to); first !== null; ) {
      const end = blocks.nextClear(first, to) ?? to;
      runs.push(this.#bytesOf(first, end));
      first = blocks.nextSet(end, to);
    }
    return commonBytes(runs, [range]);
  }

  #blocksOf(range: ByteRange): [first: number, end: number] {
    const { blockBytes } = this.#eras.layout;
    return [Math.floor(range.offset / blockBytes), Math.ceil(endOf(range) / blockBytes)];
  }

  #bytesOf(first: number, end: number): ByteRange {
    const { blockBytes, sizeBytes } = this.#eras.layout;
    return between(first * blockBytes, Math.min(end * blockBytes, sizeBytes));
  }
}
