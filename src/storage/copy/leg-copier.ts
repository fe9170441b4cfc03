/**
 * Copies ranges of the mirror from one leg to others. Sparse files stay sparse:
 *
 *   source    ████████░░░░░░░░████        data is copied in pieces
 *   target    ▒▒▒▒▒▒▒▒▒▒▒▒░░░░▒▒▒▒        holes of the source are punched where the target has data
 *
 * Each piece is read once and written to each target, so an error always belongs to one leg. Up to
 * `PIECES_MAX` are in flight, over all jobs: a slow connection is kept busy, and uses little memory.
 *
 * The caller makes sure that the range is not written meanwhile, and flushes the targets.
 */
import type { LegIndex } from '../../units.ts';
import { byteCount, byteOffset } from '../../units.ts';
import type { AllocationRun, IoError } from '../backend.ts';
import type { Range } from '../files/allocation.ts';
import type { CopyAccess, CopyOperation, Steps } from './copy-access.ts';
import { carryOut, PIECE_BYTES, release } from './copy-access.ts';
import type { CopyJob, CopyOptions, CopyOutcome } from './copy-messages.ts';

const PIECES_MAX = 16;

interface Progress {
  readonly job: CopyJob;
  readonly done: (outcome: CopyOutcome) => void;
  readonly end: number;
  /** The offset of the next piece. */
  next: number;
  inFlight: number;
  readError: IoError | null;
  readonly writeErrors: (IoError | null)[];
  bytesCopied: number;
  bytesSkippedAsHoles: number;
}

export class LegCopier {
  readonly #access: CopyAccess;
  readonly #compares: boolean;
  #inFlight = 0;
  /** Jobs with pieces that were not started. */
  readonly #waiting: Progress[] = [];
  #isStarting = false;
  /**
   * The last run of data found in each source, because finding its end may be slow. Data that has
   * become a hole since is copied as zeroes, which is correct. Holes are not cached.
   */
  readonly #dataRuns = new Map<LegIndex, Range>();

  constructor(access: CopyAccess, { compares }: CopyOptions) {
    this.#access = access;
    this.#compares = compares;
  }

  /** `done` may be called before `copy` returns. */
  copy(job: CopyJob, done: (outcome: CopyOutcome) => void): void {
    const { targets, offset, length } = job;
    // After a failed flush the page cache may show data that is not on the device.
    if (this.#compares) for (const leg of targets) this.#access.dropCache(leg, offset, length);
    this.#waiting.push({
      job,
      done,
      end: offset + length,
      next: offset,
      inFlight: 0,
      readError: null,
      writeErrors: targets.map(() => null),
      bytesCopied: 0,
      bytesSkippedAsHoles: 0,
    });
    this.#startPieces();
  }

  #startPieces(): void {
    if (this.#isStarting) return;
    this.#isStarting = true;
    while (this.#waiting.length > 0 && this.#inFlight < PIECES_MAX) {
      const progress = this.#waiting[0] as Progress;
      const at = progress.next;
      const piece = canContinue(progress) ? this.#nextPiece(progress) : null;
      progress.next = piece === null ? progress.end : at + piece.length;
      if (progress.next === progress.end) this.#waiting.shift();
      this.#inFlight += 1;
      progress.inFlight += 1;
      if (piece === null) this.#endPiece(progress);
      else
        carryOut(this.#access, this.#copyPiece(progress, at, piece), () =>
          this.#endPiece(progress),
        );
    }
    this.#isStarting = false;
  }

  /** In whole grains, so part of a hole may count as data. Null: the source has lost data. */
  #nextPiece(progress: Progress): AllocationRun | null {
    const { job, next, end } = progress;
    const run = this.#runAt(job.source, next, end);
    if ('code' in run) {
      progress.readError = run;
      return null;
    }
    const { grainBytes } = this.#access;
    const rest = end - next;
    if (run.hole && run.length >= rest) return { length: rest, hole: true };
    const grains = run.length / grainBytes;
    if (run.hole && grains >= 1) return { length: Math.floor(grains) * grainBytes, hole: true };
    return { length: Math.min(Math.ceil(grains) * grainBytes, PIECE_BYTES, rest), hole: false };
  }

  #runAt(source: LegIndex, at: number, end: number): AllocationRun | IoError {
    const known = this.#dataRuns.get(source);
    if (known !== undefined && known.start <= at && at < known.end) {
      return { length: known.end - at, hole: false };
    }
    const run = this.#access.runAt(source, at, end);
    if ('hole' in run && !run.hole) this.#dataRuns.set(source, { start: at, end: at + run.length });
    return run;
  }

  *#copyPiece(progress: Progress, at: number, piece: AllocationRun): Steps<void> {
    const [offset, length] = [byteOffset(at), byteCount(piece.length)];
    if (piece.hole) {
      yield* toTargets(progress, (leg) => ({
        kind: 'zero',
        leg,
        offset,
        length,
        mayPunch: true,
        fua: false,
      }));
      progress.bytesSkippedAsHoles += length;
      return;
    }
    const buffer = this.#access.take(length);
    const data = buffer.data(length);
    let errors = yield [{ kind: 'read', leg: progress.job.source, offset, into: data }];
    progress.readError ??= errors[0] ?? null;
    if (progress.readError === null) {
      errors = yield* toTargets(progress, (leg) => ({
        kind: 'write',
        leg,
        offset,
        from: data,
        fua: false,
      }));
    }
    if (canContinue(progress)) progress.bytesCopied += length;
    release(buffer, errors);
  }

  #endPiece(progress: Progress): void {
    this.#inFlight -= 1;
    progress.inFlight -= 1;
    if (progress.inFlight === 0 && progress.next === progress.end) {
      const { readError, writeErrors, bytesCopied, bytesSkippedAsHoles } = progress;
      progress.done({ readError, writeErrors, bytesCopied, bytesSkippedAsHoles });
    }
    this.#startPieces();
  }
}

/** The source is readable and at least one target is writable. */
function canContinue({ readError, writeErrors }: Progress): boolean {
  return readError === null && writeErrors.includes(null);
}

/** Leaves out the targets that have failed. */
function* toTargets(
  { job, writeErrors }: Progress,
  operationOn: (leg: LegIndex) => CopyOperation,
): Steps<readonly (IoError | null)[]> {
  const targets = job.targets.filter((_, place) => writeErrors[place] === null);
  const errors = yield targets.map(operationOn);
  for (const [at, leg] of targets.entries())
    writeErrors[job.targets.indexOf(leg)] ??= errors[at] ?? null;
  return errors;
}
