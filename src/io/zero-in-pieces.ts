/**
 * Zeroes a long range in pieces, so that each has its own time limit (timed-backend.ts). Holes that the
 * leg has already are passed over: `mkfs` discards terabytes of them.
 *
 *   leg      ░░░░░░░░░░░░░░░░██░░████████░░░░░░░░░░░░░░        ░ hole
 *   pieces                  ├──┤├──┤├──┤├──┤
 */
import { endOf } from '../core/byte-ranges.ts';
import { byteCount, byteOffset } from '../core/units.ts';
import type { AllocationRun, Backend, Done, ZeroOperation } from './backend.ts';

/** With fewer pieces left, the question for a hole saves too little. */
const ASKED_PIECES_MIN = 8;

/** Pieces end at multiples of `pieceBytes`, so that no block is cut in two. */
export function zeroInPieces(
  submit: Backend['submit'],
  operation: ZeroOperation,
  pieceBytes: number,
  done: Done,
): void {
  const { leg, mayPunch, fua } = operation;
  const end = endOf(operation);
  // A hole may be in the cache only, so it does not fulfil FUA.
  let nextQuestionAt = mayPunch && !fua ? 0 : end;

  const zeroPiece = (at: number): void => {
    const to = Math.min(end, at - (at % pieceBytes) + pieceBytes);
    submit({ ...operation, offset: byteOffset(at), length: byteCount(to - at) }, (error) => {
      if (error === null && to < end) continueAt(to);
      else done(error);
    });
  };

  const passHole = (at: number): void => {
    const into: AllocationRun[] = [];
    const range = { offset: byteOffset(at), length: byteCount(end - at) };
    submit({ kind: 'allocation', leg, ...range, runsMax: 1, into }, (error) => {
      const run = error === null ? into[0] : undefined;
      const runEnd = at + (run?.length ?? range.length);
      const next = run?.hole === true ? runEnd : at;
      nextQuestionAt = Math.max(runEnd, next + pieceBytes);
      if (next >= end) done(null);
      else zeroPiece(Math.max(at, next - (next % pieceBytes)));
    });
  };

  const continueAt = (at: number): void => {
    if (at >= nextQuestionAt && end - at >= ASKED_PIECES_MIN * pieceBytes) passHole(at);
    else zeroPiece(at);
  };

  continueAt(operation.offset);
}
