/**
 * Carries out the saving that the gate has ordered (engine/repair/overwrite-gate.ts): the version that a leg
 * loses is durable in the state directory before it is overwritten.
 *
 *   copy, sparing those legs ─▶ no difference ─────────────────────────────────────────▶ done
 *                            └▶ read the differing blocks ─▶ main thread saves them ─▶ copy again
 *
 * A failure to read or to save never stops the copy. The main thread reports what it could not save.
 */
import { type ByteRange, commonBytes, endOf, joinRanges, unitsOf } from '../../core/byte-ranges.ts';
import { byteOffset, type LegIndex } from '../../core/units.ts';
import type { Saving } from '../../engine/repair/overwrite.ts';
import type { Backend } from '../../io/backend.ts';
import { FINE_BYTES } from '../../io/block-digests.ts';
import { SUM_BLOCK_BYTES, sumOf } from '../../io/block-sums.ts';
import {
  type CopyAccess,
  carryOut,
  PIECE_BYTES,
  release,
  type Steps,
} from '../../io/copy/copy-access.ts';
import type { Copier } from '../../io/copy/copy-tasks.ts';
import type { CopyJob, CopyOutcome } from '../../io/copy/leg-copier.ts';
import type { Overwritten } from '../../io/copy/overwritten.ts';
import type { SavedPart } from '../../state-dir/saved-file.ts';

/** `done` is called when the parts are durable, or cannot be saved. */
export type SaveVersion = (
  leg: LegIndex,
  parts: readonly SavedPart[],
  priority: Saving['priority'],
  done: (isSaved: boolean) => void,
) => void;

interface Parts {
  readonly legs: Backend;
  readonly buffers: Pick<CopyAccess, 'take'>;
  readonly copier: Copier;
  readonly save: SaveVersion;
  /** False once the engine has ended. Another machine may own the region by then. */
  isRunning(): boolean;
}

export class LosingVersions {
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** A leg of `saves` that is no target is only compared. `done` is not called if the engine has ended. */
  copy(job: CopyJob, saves: Saving, done: (outcome: CopyOutcome) => void): void {
    const { copier } = this.#parts;
    const compared = saves.legs.filter((leg) => !job.targets.includes(leg));
    const copyAgain = (first: CopyOutcome, targets: readonly LegIndex[]): void => {
      const ended = ({ readError, writeErrors: second }: CopyOutcome): void => {
        const writeErrors = job.targets.map(
          (leg, place) => first.writeErrors[place] ?? second[targets.indexOf(leg)] ?? null,
        );
        done({ ...first, readError, writeErrors });
      };
      copier.run({ kind: 'copy', job: { ...job, targets, isSaved: true }, done: ended });
    };
    const ended = (first: CopyOutcome): void => {
      const { readError, overwritten = [] } = first;
      const lacking = job.targets.filter((target) => overwritten.some(({ leg }) => leg === target));
      if (readError !== null) done(first);
      else
        this.save(overwritten, saves, () =>
          lacking.length === 0 ? done(first) : copyAgain(first, lacking),
        );
    };
    const sparing = { ...job, targets: [...job.targets, ...compared], spared: saves.legs };
    copier.run({ kind: 'copy', job: sparing, done: ended });
  }

  /** `done` is not called if the engine has ended meanwhile. */
  save(overwritten: readonly Overwritten[], saves: Saving, done: (isSaved: boolean) => void): void {
    const { legs, buffers, save, isRunning } = this.#parts;
    const batches = batchesOf(
      overwritten.map(({ leg, ranges }) => ({ leg, ranges: commonBytes(ranges, saves.bytes) })),
    );
    const next = (areSaved: boolean): void => {
      const batch = batches.next();
      if (batch.done === true) {
        done(areSaved);
        return;
      }
      carryOut(legs, readParts(buffers, batch.value), (read) => {
        const parts = read.flatMap((part) => withoutExplained(part, saves));
        const goOn = (isSaved: boolean) => isRunning() && next(areSaved && isSaved);
        if (parts.length === 0) goOn(true);
        else save(batch.value.leg, parts, saves.priority, goOn);
      });
    };
    next(true);
  }
}

function withoutExplained({ offset, data }: SavedPart, { explained }: Saving): SavedPart[] {
  const dataOf = (range: ByteRange) => data.subarray(range.offset - offset, endOf(range) - offset);
  const blocks = [...unitsOf({ offset, length: data.length }, SUM_BLOCK_BYTES)].filter(
    (block) => explained.get(block.offset)?.includes(sumOf(dataOf(block))) !== true,
  );
  return joinRanges(blocks).map((range) => ({ offset: range.offset, data: dataOf(range) }));
}

/** Each has the ranges of one leg in one piece, which limits the memory. */
function* batchesOf(overwritten: readonly Overwritten[]): Generator<Overwritten> {
  for (const [leg, ofLeg] of Map.groupBy(overwritten, (one) => one.leg)) {
    const parts = ofLeg.flatMap(({ ranges }) =>
      ranges.flatMap((range) => [...unitsOf(range, PIECE_BYTES)]),
    );
    const byPiece = Map.groupBy(parts, ({ offset }) => Math.floor(offset / PIECE_BYTES));
    for (const ranges of byPiece.values()) yield { leg, ranges };
  }
}

/** Leaves out the blocks that cannot be read: they are no version of the data. */
function* readParts(
  buffers: Pick<CopyAccess, 'take'>,
  { leg, ranges }: Overwritten,
): Steps<SavedPart[]> {
  const parts: SavedPart[] = [];
  for (const range of ranges) {
    const buffer = buffers.take(range.length);
    const into = buffer.data(range.length);
    const offset = byteOffset(range.offset);
    const results = yield [{ kind: 'read', leg, offset, into, uncached: true, raw: true }];
    if (results[0] === null) parts.push({ offset, data: new Uint8Array(into) });
    release(buffer, results);
    const blocks = results[0] === null ? [] : [...unitsOf(range, FINE_BYTES)];
    if (blocks.length > 1) parts.push(...(yield* readParts(buffers, { leg, ranges: blocks })));
  }
  return parts;
}
