/**
 * Copies and compares through the backend of the mirror, for legs that have no descriptor: those on
 * other machines. Copy workers do that between local legs.
 */
import type { LegIndex } from '../../units.ts';
import { byteCount, byteOffset } from '../../units.ts';
import type { Backend } from '../backend.ts';
import { END_OF_DEVICE } from '../backend.ts';
import { ioError } from '../syscalls/io-error.ts';
import type { CopyAccess } from './copy-access.ts';
import { carryOut, PIECE_BYTES } from './copy-access.ts';
import type { CompareJob, CopyJob } from './copy-messages.ts';
import { DEFAULT_COPY_OPTIONS } from './copy-messages.ts';
import type { CompareDone, CopyDone } from './copy-pool.ts';
import { compareLegs } from './leg-comparer.ts';
import { LegCopier } from './leg-copier.ts';

/** Longer than any leg. */
const FAR = byteCount(2 ** 52);

/** `done` is never called before `copy` or `compare` returns. */
export class BackendCopier {
  readonly access: CopyAccess;
  readonly #copier: LegCopier;

  /** `isShort`: the leg has lost its end, which then reads as zeroes. */
  constructor(
    backend: Backend,
    buffers: Pick<CopyAccess, 'take'>,
    isShort: (leg: LegIndex) => boolean,
  ) {
    this.access = {
      // Short holes are sent as zeroes: more requests would cost more than their bytes.
      grainBytes: PIECE_BYTES,
      stretchBytes: PIECE_BYTES,
      take: (length) => buffers.take(length),
      submit: (operation, done) => backend.submit(operation, done),
      runAt: (leg, at) => {
        const [run] = backend.allocation(leg, byteOffset(at), FAR, 1);
        if (run?.hole !== true) return run ?? { length: PIECE_BYTES, hole: false };
        if (isShort(leg)) return ioError(END_OF_DEVICE, `leg ${leg} is shorter than the mirror`);
        // A server may have to write the zeroes within the time limit of one request.
        return { length: Math.min(run.length, PIECE_BYTES), hole: true };
      },
      // A remote leg reports no holes.
      holeAt: () => 0,
      dropCache: () => {},
    };
    this.#copier = new LegCopier(this.access, DEFAULT_COPY_OPTIONS);
  }

  copy(job: CopyJob, done: CopyDone): void {
    endLater((ended) => this.#copier.copy(job, ended), done);
  }

  compare(job: CompareJob, done: CompareDone): void {
    endLater((ended) => carryOut(this.access, compareLegs(this.access, job), ended), done);
  }
}

function endLater<Outcome>(
  start: (ended: (outcome: Outcome) => void) => void,
  done: (outcome: Outcome) => void,
): void {
  let hasReturned = false;
  start((outcome) => (hasReturned ? done(outcome) : setImmediate(done, outcome)));
  hasReturned = true;
}
