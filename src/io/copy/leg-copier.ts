/**
 * Copies ranges of the mirror from one leg to others, in pieces (`PieceCopier`):
 *
 *   source    ████████░░██░░░░░░░░░░░░░░░░████
 *   pieces    ├──────┤├──────┤├──────────┤├──┤        a long hole is one piece
 *
 * Up to `PIECES_MAX` are in flight, over all jobs: a slow connection is kept busy, and uses little
 * memory.
 *
 * The caller makes sure that the range is not written meanwhile, and flushes the targets.
 */

import {
  type ByteRange,
  type ByteRanges,
  between,
  bytesIn,
  commonBytes,
  endOf,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { type Sums, UNKNOWN_SUM } from '../../core/sums.ts';
import {
  type ByteCount,
  type ByteOffset,
  byteCount,
  byteOffset,
  type LegIndex,
} from '../../core/units.ts';
import type { IoError, WriteOperation, ZeroOperation } from '../backend.ts';
import { areZeroes, FINE_BYTES } from '../block-digests.ts';
import { SUM_BLOCK_BYTES, sumsOf } from '../block-sums.ts';
import { isRejection, UNDECIDED } from '../syscalls/io-error.ts';
import {
  type CopyAccess,
  type CopyOperation,
  canExplain,
  carryOut,
  firstError,
  PIECE_BYTES,
  release,
  type Steps,
  together,
} from './copy-access.ts';
import {
  BlockSet,
  findDifferences,
  findZeroes,
  type OnError,
  partsOf,
  readOperations,
} from './differing-blocks.ts';
import { LegHoles, mayReportLossAsHole, readEndOfHole } from './leg-holes.ts';
import { findOverwritten, type Overwritten } from './overwritten.ts';

/** Copies `length` bytes at `offset` of the mirror. */
export interface CopyJob {
  readonly source: LegIndex;
  readonly targets: readonly LegIndex[];
  readonly offset: ByteOffset;
  readonly length: ByteCount;
  /**
   * The range was written since the last flush. If the write-back has failed, only the cache of the
   * source has the data, so its digests would be wrong.
   */
  readonly isUnflushed?: boolean;
  /** The checksums of the range, which has whole blocks. The copy ends before a piece that fails them. */
  readonly sums?: Sums | undefined;
  /** As `CopyOptions.compares`, for this job. */
  readonly compares?: boolean | undefined;
  /** These targets are not written. The outcome says where they would have changed. */
  readonly spared?: readonly LegIndex[] | undefined;
  /** What the targets have was saved, so it is overwritten even if their servers reject it. */
  readonly isSaved?: boolean | undefined;
}

/** The code of a `readError`: the data has failed `CopyJob.sums` or the checksums of a server, and needs a survey. */
export const FAILS_SUMS = 'EFAILSSUMS';

/** The code of a `readError`: the server of a target rejects its data, which should be saved first. */
export const TARGET_FAILS_SUMS = 'ETARGETFAILSSUMS';

export interface CopyOutcome {
  /** The source could not be read; nothing was copied from that byte on. */
  readonly readError: IoError | null;
  /** One per target, in the order of the job. After an error the target is not written any more. */
  readonly writeErrors: readonly (IoError | null)[];
  /** The checksums of the data, if the job has sums. They are complete unless the copy has failed. */
  readonly sums?: Int32Array | undefined;
  /** Of the targets that the job has spared. */
  readonly overwritten?: readonly Overwritten[] | undefined;
}

export interface CopyOptions {
  /** Reads the targets and writes only what differs. */
  readonly compares: boolean;
}

export const DEFAULT_COPY_OPTIONS: CopyOptions = { compares: false };

const PIECES_MAX = 16;
/** The holes of the source are listed for so many bytes at a time. */
const SURVEYED_BYTES = 32 * PIECE_BYTES;

/** After so many pieces without equal data, one more piece is copied without asking for digests. */
const MISSES_PER_SKIP = 8;
const SKIPS_MAX = 64;
/** One in so many holes of a remote source is confirmed, even if no target has data there. */
const CONFIRM_EVERY = 256;

/** The errors of a job so far. */
interface CopyErrors {
  readonly job: CopyJob;
  readError: IoError | null;
  readonly writeErrors: (IoError | null)[];
  /** See `CopyOutcome`. They start as those of zeroes. */
  readonly sums: Int32Array | undefined;
  readonly overwritten: Overwritten[];
}

interface Progress extends CopyErrors {
  readonly done: (outcome: CopyOutcome) => void;
  readonly end: number;
  /** The offset of the next piece. */
  next: number;
  inFlight: number;
  /** The holes of the source up to `surveyed`. */
  holes: readonly ByteRange[];
  surveyed: number;
}

export class LegCopier {
  readonly #access: CopyAccess;
  readonly #holes = new LegHoles();
  readonly #pieces: PieceCopier;
  #inFlight = 0;
  /** Jobs with pieces that were not started. */
  readonly #waiting: Progress[] = [];
  #isStarting = false;

  constructor(access: CopyAccess, options: CopyOptions) {
    this.#access = access;
    this.#pieces = new PieceCopier(access, this.#holes, options);
  }

  /** `done` may be called before `copy` returns. */
  copy(job: CopyJob, done: (outcome: CopyOutcome) => void): void {
    const { targets, offset, length } = job;
    this.#waiting.push({
      job,
      done,
      end: offset + length,
      next: offset,
      inFlight: 0,
      holes: [],
      surveyed: offset,
      readError: null,
      writeErrors: targets.map(() => null),
      sums: job.sums && new Int32Array(job.sums.length),
      overwritten: [],
    });
    this.#startPieces();
  }

  #startPieces(): void {
    if (this.#isStarting) return;
    this.#isStarting = true;
    while (this.#waiting.length > 0 && this.#inFlight < PIECES_MAX) {
      const progress = this.#waiting.shift() as Progress;
      this.#inFlight += 1;
      progress.inFlight += 1;
      carryOut(this.#access, this.#copyPiece(progress), () => this.#endPiece(progress));
    }
    this.#isStarting = false;
  }

  /** The job waits for its next piece again as soon as the length of this one is known. */
  *#copyPiece(progress: Progress): Steps<void> {
    const { job, next: start, end } = progress;
    if (start >= progress.surveyed && canContinue(progress)) {
      progress.surveyed = Math.min(start + SURVEYED_BYTES, end);
      const range = between(start, progress.surveyed);
      const { holes, lost } = yield* this.#holes.within(job.source, range);
      progress.holes = holes;
      if (lost?.at === start) progress.readError ??= lost.error;
      else progress.surveyed = lost?.at ?? progress.surveyed;
    }
    if (!canContinue(progress) || start === end) {
      progress.next = end;
      return;
    }
    const { piece, holes } = cutPiece(progress);
    progress.next = endOf(piece);
    if (endOf(piece) < end) this.#waiting.unshift(progress);
    this.#startPieces();
    if (bytesIn(holes) === piece.length) yield* this.#pieces.copyHole(progress, piece);
    else yield* this.#pieces.copyData(progress, piece, holes);
  }

  #endPiece(progress: Progress): void {
    this.#inFlight -= 1;
    progress.inFlight -= 1;
    if (progress.inFlight === 0 && progress.next === progress.end) {
      const { job, readError: error, writeErrors, sums, overwritten } = progress;
      const isRejected = error !== null && canExplain(this.#access, job.source, error);
      const readError = isRejected ? { ...error, code: FAILS_SUMS } : error;
      const outcome = { readError, writeErrors, ...(overwritten.length > 0 && { overwritten }) };
      progress.done(sums === undefined ? outcome : { ...outcome, sums });
    }
    this.#startPieces();
  }
}

/** The source is readable and at least one target is writable. */
function canContinue({ readError, writeErrors }: Progress): boolean {
  return readError === null && writeErrors.includes(null);
}

/** The next piece, and the holes of the source within it. */
function cutPiece({ next: start, surveyed, holes }: Progress): {
  piece: ByteRange;
  holes: ByteRanges;
} {
  const atStart = holes.find((hole) => hole.offset <= start && start < endOf(hole));
  const holeEnd = atStart === undefined ? start : endOf(atStart);
  const whole = holeEnd === surveyed ? holeEnd : holeEnd - ((holeEnd - start) % FINE_BYTES);
  const piece = between(start, Math.max(whole, Math.min(start + PIECE_BYTES, surveyed)));
  return { piece, holes: commonBytes(holes, [piece]) };
}

type Write = WriteOperation | ZeroOperation;

interface Target {
  readonly leg: LegIndex;
  /** The blocks that may differ from the source. */
  readonly blocks: BlockSet;
  readonly isCompared: boolean;
}

/**
 * Copies one piece of a job, and transfers as little of it as it can:
 *
 *   source    ████░░░░0000████████        ░ hole, 0 zeroes
 *   target    ░░░░░░░░▒▒▒▒████▒▒▒▒        █ equal, ▒ other data
 *   read      ████    0000    ████        no holes, and no blocks with equal digests
 *   written   ████    ░░░░    ████        zeroes become holes, unless the target is preallocated
 *
 * Digests are used where the source or the target is remote. Without them, the option `compares`
 * reads the target.
 *
 * With checksums all data of the source is read, and verified before it is written.
 *
 * The source is read once for all targets, so an error always belongs to one leg. Only blocks that
 * are zeroes in the source are zeroed: an interrupted copy destroys no data that was equal.
 */
class PieceCopier {
  readonly #access: CopyAccess;
  readonly #holes: LegHoles;
  readonly #compares: boolean;
  /** A new leg has nothing in common with the source, and digests would only slow its copy. */
  readonly #misses = new Map<LegIndex, { count: number; skips: number }>();
  #holeCount = 0;

  constructor(access: CopyAccess, holes: LegHoles, { compares }: CopyOptions) {
    this.#access = access;
    this.#holes = holes;
    this.#compares = compares;
  }

  /** `hole` is a hole of the source, of any length. */
  *copyHole(errors: CopyErrors, hole: ByteRange): Steps<void> {
    verify(errors, hole);
    if (errors.readError !== null) return;
    const legs = writable(errors);
    const ranges = yield* together(legs.map((leg) => this.#findData(errors, leg, hole)));
    const zeroes = legs.flatMap((leg, place) =>
      (ranges[place] as ByteRanges).map((range) => this.#zeroOperation(leg, range)),
    );
    yield* this.#confirmHole(errors, hole, zeroes);
    yield* this.#write(errors, zeroes);
  }

  /** `holes`: those of the source within `piece`, which has at most `PIECE_BYTES`. */
  *copyData(errors: CopyErrors, piece: ByteRange, holes: readonly ByteRange[]): Steps<void> {
    const { source } = errors.job;
    const targets = yield* together(writable(errors).map((leg) => this.#plan(errors, leg, piece)));
    const isWanted = (from: number): boolean =>
      errors.sums !== undefined || targets.some(({ blocks }) => blocks.has(from));
    const wanted = new BlockSet(piece, isWanted);
    if (wanted.isEmpty) return;
    for (const hole of holes) wanted.delete(hole);
    const buffer = this.#access.take(piece.length);
    const data = buffer.data(piece.length);
    let results = yield readOperations(source, wanted, data, { sparse: true });
    errors.readError ??= firstError(results);
    if (errors.readError === null) {
      const filled = wanted.filter((from, to) => !areZeroes(data, from, to));
      verify(errors, piece, { data, filled });
      const writes = targets.map((target) => this.#listWrites(errors, target, data, filled));
      const operations = (yield* together(writes)).flat();
      const last = holes.at(-1);
      if (last !== undefined && endOf(last) === endOf(piece)) {
        yield* this.#confirmHole(errors, last, operations);
      }
      results = yield* this.#write(errors, operations);
    }
    release(buffer, results);
  }

  /** Leaves out the targets that are spared or have failed meanwhile, and all if the source has. */
  *#write(errors: CopyErrors, wanted: readonly Write[]): Steps<readonly (IoError | null)[]> {
    const { targets, spared = [] } = errors.job;
    const legs = errors.readError === null ? writable(errors) : [];
    const possible = wanted.filter(({ leg }) => legs.includes(leg));
    const operations = possible.filter(({ leg }) => !spared.includes(leg));
    const results = yield operations;
    for (const [place, { leg }] of operations.entries()) {
      errors.writeErrors[targets.indexOf(leg)] ??= results[place] ?? null;
    }
    const omitted = possible.filter(({ leg }) => spared.includes(leg));
    const found = yield* findOverwritten(this.#access, omitted, (error) =>
      stopIfUndecided(errors, error),
    );
    errors.overwritten.push(...found);
    return results;
  }

  #comparesIn(job: CopyJob): boolean {
    return this.#compares || job.compares === true;
  }

  *#plan(errors: CopyErrors, leg: LegIndex, piece: ByteRange): Steps<Target> {
    const { job } = errors;
    const { source, isUnflushed } = job;
    const whole = { leg, blocks: new BlockSet(piece), isCompared: false };
    const traits = [source, leg].map((one) => this.#access.traitsOf(one));
    // The digests of the source cannot be compared, but those of the target still verify it.
    if (isUnflushed && this.#access.traitsOf(leg).hasVerdicts)
      yield* findZeroes(leg, piece, stopIfRejected(errors, leg));
    if (isUnflushed === true || !traits.some(({ isRemote }) => isRemote)) return whole;
    if (!traits.every(({ hasDigests }) => hasDigests)) return whole;
    const misses = this.#misses.get(leg) ?? { count: 0, skips: 0 };
    this.#misses.set(leg, misses);
    if (misses.skips > 0 && !this.#comparesIn(job)) {
      misses.skips -= 1;
      return whole;
    }
    const found = yield* findDifferences([source, leg], piece, stopIfRejected(errors, leg));
    if (found === null) return whole;
    misses.count = found.shareData || found.blocks.isEmpty ? 0 : misses.count + 1;
    misses.skips = Math.min(Math.floor(misses.count / MISSES_PER_SKIP), SKIPS_MAX);
    return { leg, blocks: found.blocks, isCompared: true };
  }

  /** `filled`: the blocks of `data` that were read and are not zeroes. */
  *#listWrites(
    errors: CopyErrors,
    target: Target,
    data: Uint8Array,
    filled: BlockSet,
  ): Steps<Write[]> {
    const { leg } = target;
    const { piece } = filled;
    const compares = this.#comparesIn(errors.job) && !target.isCompared;
    let zeroes = target.blocks.filter((from) => !filled.has(from));
    let written = target.blocks.filter((from) => filled.has(from));
    const holes = compares || !zeroes.isEmpty ? (yield* this.#holes.within(leg, piece)).holes : [];
    for (const hole of holes) zeroes.delete(hole);
    if (compares) {
      const equal = yield* this.#findEqual(errors, leg, holes, data, filled);
      zeroes = zeroes.filter((from) => !equal.has(from));
      written = written.filter((from) => !equal.has(from));
    } else if (!zeroes.isEmpty && this.#access.traitsOf(leg).space === 'thinDisk') {
      for (const range of yield* findZeroes(leg, piece)) zeroes.delete(range);
    }
    const writes = written.ranges().map((run): Write => {
      const from = data.subarray(run.offset - piece.offset, endOf(run) - piece.offset);
      return { kind: 'write', leg, offset: byteOffset(run.offset), from, fua: false };
    });
    return [...writes, ...zeroes.ranges().map((range) => this.#zeroOperation(leg, range))];
  }

  /** Reads the target. If that fails, all is written, which may repair it. */
  *#findEqual(
    errors: CopyErrors,
    leg: LegIndex,
    holes: readonly ByteRange[],
    data: Uint8Array,
    filled: BlockSet,
  ): Steps<BlockSet> {
    const stored = new BlockSet(filled.piece);
    for (const hole of holes) stored.delete(hole);
    const buffer = this.#access.take(data.length);
    const current = buffer.data(data.length);
    // After a failed flush the page cache may show data that is not on the device.
    const results = yield readOperations(leg, stored, current, { uncached: true });
    const isRead = firstError(results) === null;
    if (errors.job.compares) for (const error of results) stopIfUndecided(errors, error);
    // After a crash most pieces are equal, and one comparison is cheaper than one for each block.
    const isSame = isRead && Buffer.compare(data, current) === 0;
    const equal = stored.filter((from, to) => {
      if (!filled.has(from)) return isRead && areZeroes(current, from, to);
      if (isSame) return true;
      return isRead && Buffer.compare(data.subarray(from, to), current.subarray(from, to)) === 0;
    });
    release(buffer, results);
    return equal;
  }

  /** The parts of `range` that are not known to read as zeroes. */
  *#findData(errors: CopyErrors, leg: LegIndex, range: ByteRange): Steps<ByteRanges> {
    const ranges = withoutBytes([range], (yield* this.#holes.within(leg, range)).holes);
    const { space } = this.#access.traitsOf(leg);
    if (space === undefined || (space === 'preallocated' && !this.#comparesIn(errors.job)))
      return ranges;
    const rest: ByteRange[] = [];
    for (const piece of ranges.flatMap((part) => partsOf(part, PIECE_BYTES))) {
      rest.push(
        ...withoutBytes([piece], yield* findZeroes(leg, piece, stopIfRejected(errors, leg))),
      );
    }
    return rest;
  }

  /** `next`: the operations that rely on the hole. */
  *#confirmHole(errors: CopyErrors, hole: ByteRange, next: readonly CopyOperation[]): Steps<void> {
    const leg = errors.job.source;
    if (!mayReportLossAsHole(this.#access, leg)) return;
    this.#holeCount += 1;
    if (this.#holeCount % CONFIRM_EVERY !== 1 && !next.some(({ kind }) => kind === 'zero')) return;
    const error = yield* readEndOfHole(this.#access, leg, hole);
    errors.readError ??= error;
  }

  #zeroOperation(leg: LegIndex, range: ByteRange): ZeroOperation {
    const mayPunch = this.#access.traitsOf(leg).space !== 'preallocated';
    const [offset, length] = [byteOffset(range.offset), byteCount(range.length)];
    return { kind: 'zero', leg, offset, length, mayPunch, fua: false };
  }
}

/** Computes the checksums of a range, and fails the copy if they differ. Without `read` it is a hole. */
function verify(
  errors: CopyErrors,
  range: ByteRange,
  read?: { readonly data: Uint8Array; readonly filled: BlockSet },
): void {
  const { job, sums } = errors;
  if (sums === undefined) return;
  const blockOf = (offset: number): number => Math.ceil((offset - job.offset) / SUM_BLOCK_BYTES);
  for (const run of read?.filled.ranges() ?? []) {
    const data = read?.data.subarray(
      run.offset - range.offset,
      endOf(run) - range.offset,
    ) as Uint8Array;
    sums.set(sumsOf(data), blockOf(run.offset));
  }
  for (let block = blockOf(range.offset); block < blockOf(endOf(range)); block += 1) {
    const expected = job.sums?.[block];
    if (expected === UNKNOWN_SUM || expected === sums[block]) continue;
    errors.readError ??= { code: FAILS_SUMS, message: `leg ${job.source} fails a checksum` };
  }
}

/** The target may have the version that wins, so the engine decides before it is overwritten. */
function stopIfUndecided(errors: CopyErrors, error: IoError | null): void {
  if (error?.code === UNDECIDED) errors.readError ??= { ...error, code: FAILS_SUMS };
}

const stopIfRejected =
  (errors: CopyErrors, leg: LegIndex): OnError =>
  (error) => {
    const { spared, isSaved } = errors.job;
    if (error && isRejection(error) && !isSaved && !spared?.includes(leg))
      errors.readError ??= { ...error, code: TARGET_FAILS_SUMS };
  };

function writable({ job, writeErrors }: CopyErrors): LegIndex[] {
  return job.targets.filter((_, place) => writeErrors[place] === null);
}
