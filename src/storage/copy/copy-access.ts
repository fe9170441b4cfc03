/**
 * How the copier and the comparer reach the legs:
 *
 *   leg-copier.ts, leg-comparer.ts ─▶ descriptor-access.ts   blocks a copy worker; local legs only
 *                                  └▶ backend-copier.ts      the mirror's backend; also remote legs
 *
 * Their steps are generators, not async functions: a copy worker runs them to the end synchronously, and
 * the engine's thread would notice a resolved promise late (ring-loop.ts).
 */
import type { LegIndex } from '../../units.ts';
import type {
  AllocationRun,
  Done,
  IoError,
  ReadOperation,
  WriteOperation,
  ZeroOperation,
} from '../backend.ts';
import { ABANDONED } from '../timed-backend.ts';

/** Larger pieces do not fit into the processor cache, smaller ones cost more system calls. */
export const PIECE_BYTES = 1024 * 1024;

export type CopyOperation = ReadOperation | WriteOperation | ZeroOperation;

export interface CopyBuffer {
  data(length: number): Uint8Array;
  release(): void;
}

/** Offsets are bytes of the mirror. */
export interface CopyAccess {
  /** Copies are multiples of this length, except at the end of a job. */
  readonly grainBytes: number;
  /** The length that is compared at a time. */
  readonly stretchBytes: number;
  /** Memory that `submit` accepts, up to `PIECE_BYTES`. */
  take(length: number): CopyBuffer;
  /** As in `Backend`. */
  submit(operation: CopyOperation, done: Done): void;
  /** The run that begins at `at`. An error: the range up to `end` has a hole that is lost data. */
  runAt(leg: LegIndex, at: number, end: number): AllocationRun | IoError;
  /** The length of the hole at `at`; 0: there is data. Faster than `runAt`. */
  holeAt(leg: LegIndex, at: number): number;
  /** Lets the next read of the range reach the device; best effort. */
  dropCache(leg: LegIndex, at: number, length: number): void;
}

/** Yields operations that run together, and receives their results. */
export type Steps<Result> = Generator<
  readonly CopyOperation[],
  Result,
  readonly (IoError | null)[]
>;

/** `done` is called before this returns, if all operations end before `submit` returns. */
export function carryOut<Result>(
  access: Pick<CopyAccess, 'submit'>,
  steps: Steps<Result>,
  done: (result: Result) => void,
): void {
  const resume = (results: readonly (IoError | null)[]): void => {
    let next = steps.next(results);
    while (next.done !== true) {
      const errors = next.value.map((): IoError | null => null);
      // One more for this loop, so that operations that end synchronously do not nest calls.
      let left = errors.length + 1;
      for (const [place, operation] of next.value.entries()) {
        access.submit(operation, (error) => {
          errors[place] = error;
          left -= 1;
          if (left === 0) resume(errors);
        });
      }
      left -= 1;
      if (left > 0) return;
      next = steps.next(errors);
    }
    done(next.value);
  };
  resume([]);
}

/** `errors`: of the operations on the buffer. One that was abandoned may still use it. */
export function release(buffer: CopyBuffer, errors: readonly (IoError | null)[]): void {
  if (!errors.some((error) => error?.code === ABANDONED)) buffer.release();
}
