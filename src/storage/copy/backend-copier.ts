/**
 * Copies ranges of the mirror through its backend, for legs that have no descriptor: those on other
 * machines. Copy workers, which block on descriptors, copy between local legs.
 *
 *   job      │ piece │ piece │ piece │ …        read from the source, then written to all targets;
 *   legs     ├─ read ─┤├─ write ─┤              up to `PIECES_MAX` at a time, over all jobs
 *               ├─ read ─┤├─ write ─┤
 *
 * So a slow connection is kept busy, and uses little memory. Holes of the source become holes of the
 * targets, and their zeroes are not sent.
 *
 * The caller makes sure that the range is not written meanwhile, and flushes the targets.
 */
import type { ByteOffset, LegIndex } from '../../units.ts';
import { byteCount, byteOffset } from '../../units.ts';
import type { Backend, Done, IoError } from '../backend.ts';
import { END_OF_DEVICE } from '../backend.ts';
import { ioError } from '../syscalls/io-error.ts';
import { ABANDONED } from '../timed-backend.ts';
import type { Buffers } from './backend-comparer.ts';
import { compareThrough } from './backend-comparer.ts';
import type { CompareJob, CopyJob } from './copy-messages.ts';
import type { CompareDone, CopyDone } from './copy-pool.ts';

const PIECE_BYTES = 1024 * 1024;
const PIECES_MAX = 16;
/** Longer than any leg. */
const FAR = byteCount(2 ** 52);

interface Job {
  readonly job: CopyJob;
  readonly done: CopyDone;
  /** The offset of the next piece. */
  next: number;
  inFlight: number;
  readError: IoError | null;
  readonly writeErrors: (IoError | null)[];
  bytesCopied: number;
  bytesSkippedAsHoles: number;
}

export class BackendCopier {
  readonly #backend: Backend;
  readonly #buffers: Buffers;
  readonly #isShort: (leg: LegIndex) => boolean;
  #inFlight = 0;
  /** Jobs with pieces that were not started. */
  readonly #waiting: Job[] = [];
  #isStarting = false;
  /** The last run of data found in each source, because finding its end may be slow. */
  readonly #dataRuns = new Map<LegIndex, { readonly start: number; readonly end: number }>();

  /** `isShort`: the leg has lost its end, which then reads as zeroes. */
  constructor(backend: Backend, buffers: Buffers, isShort: (leg: LegIndex) => boolean) {
    this.#backend = backend;
    this.#buffers = buffers;
    this.#isShort = isShort;
  }

  /** `done` is never called before `copy` returns. */
  copy(job: CopyJob, done: CopyDone): void {
    let hasReturned = false;
    this.#waiting.push({
      job,
      done: (outcome) => (hasReturned ? done(outcome) : void setImmediate(done, outcome)),
      next: job.offset,
      ...{ inFlight: 0, readError: null, writeErrors: job.targets.map(() => null) },
      ...{ bytesCopied: 0, bytesSkippedAsHoles: 0 },
    });
    this.#startPieces();
    hasReturned = true;
  }

  /** `done` is never called before `compare` returns. */
  compare(job: CompareJob, done: CompareDone): void {
    void compareThrough(this.#backend, this.#buffers, job).then(done);
  }

  #startPieces(): void {
    if (this.#isStarting) return;
    this.#isStarting = true;
    for (let job = this.#waiting[0]; job !== undefined; job = this.#waiting[0]) {
      if (this.#inFlight === PIECES_MAX) break;
      const end = job.job.offset + job.job.length;
      const at = job.next;
      const length = Math.min(PIECE_BYTES, end - at);
      job.next += length;
      if (job.next === end) this.#waiting.shift();
      this.#inFlight += 1;
      job.inFlight += 1;
      this.#copyPiece(job, at, length);
    }
    this.#isStarting = false;
  }

  /** Data that has become a hole since is copied as zeroes, which is correct. */
  #isHole(source: LegIndex, offset: ByteOffset, length: number): boolean {
    const known = this.#dataRuns.get(source);
    if (known !== undefined && known.start <= offset && offset < known.end) return false;
    const [run] = this.#backend.allocation(source, offset, FAR, 1);
    if (run?.hole === true) return run.length >= length;
    this.#dataRuns.set(source, { start: offset, end: offset + (run?.length ?? length) });
    return false;
  }

  #copyPiece(job: Job, at: number, length: number): void {
    const { source } = job.job;
    const [offset, bytes] = [byteOffset(at), byteCount(length)];
    const isHole = this.#isHole(source, offset, length);
    if (isHole && this.#isShort(source)) {
      job.readError = ioError(END_OF_DEVICE, `leg ${source} is shorter than the mirror`);
    }
    if (!canContinue(job)) {
      this.#endPiece(job);
      return;
    }
    if (isHole) {
      job.bytesSkippedAsHoles += length;
      const zero = { kind: 'zero', offset, length: bytes, mayPunch: true, fua: false } as const;
      this.#write(job, (leg, done) => this.#backend.submit({ ...zero, leg }, done));
      return;
    }
    const buffer = this.#buffers.take(length);
    const into = buffer.data(length);
    this.#backend.submit({ kind: 'read', leg: source, offset, into }, (error) => {
      job.readError ??= error;
      if (error !== null) {
        if (error.code !== ABANDONED) buffer.release();
        this.#endPiece(job);
        return;
      }
      job.bytesCopied += length;
      const write = { kind: 'write', offset, from: into, fua: false } as const;
      const release = (isInUse: boolean) => isInUse || buffer.release();
      this.#write(job, (leg, done) => this.#backend.submit({ ...write, leg }, done), release);
    });
  }

  /** `release` is called when all writes have ended; an abandoned one may still use the buffer. */
  #write(
    job: Job,
    submit: (leg: LegIndex, done: Done) => void,
    release: (isInUse: boolean) => void = () => {},
  ): void {
    const { targets } = job.job;
    let left = targets.length;
    let isInUse = false;
    for (const [place, leg] of targets.entries()) {
      submit(leg, (error) => {
        job.writeErrors[place] ??= error;
        isInUse ||= error?.code === ABANDONED;
        left -= 1;
        if (left > 0) return;
        release(isInUse);
        this.#endPiece(job);
      });
    }
  }

  #endPiece(job: Job): void {
    this.#inFlight -= 1;
    job.inFlight -= 1;
    const { offset, length } = job.job;
    if (job.inFlight === 0 && job.next === offset + length) {
      const { readError, writeErrors, bytesCopied, bytesSkippedAsHoles } = job;
      job.done({ readError, writeErrors, bytesCopied, bytesSkippedAsHoles });
    }
    this.#startPieces();
  }
}

function canContinue({ readError, writeErrors }: Job): boolean {
  return readError === null && writeErrors.some((error) => error === null);
}
