/** Carries out the effect `transferSectors` through the backend of the mirror. */

import { matchSums } from '../../core/sums.ts';
import type { LegIndex } from '../../core/units.ts';
import type { Effect } from '../../engine/effect.ts';
import type { SectorRead } from '../../engine/input.ts';
import type { IoError } from '../../io/backend.ts';
import { sumsOf } from '../../io/block-sums.ts';
import { type CopyAccess, release, type Steps } from '../../io/copy/copy-access.ts';
import { findOverwritten, type Overwritten } from '../../io/copy/overwritten.ts';
import { mayContainHole } from '../../io/leg-ends.ts';
import { FAILED_CHECKSUM, isMediumError, UNDECIDED } from '../../io/syscalls/io-error.ts';

export interface TransferOutcome {
  readonly readError: IoError | null;
  /** The data has failed its checksums. */
  readonly isDamaged?: true;
  /** Nothing was written, because these bytes must be saved first. */
  readonly overwritten?: readonly Overwritten[];
  /** One for each target; none unless the data was right. */
  readonly writeErrors: readonly (IoError | null)[];
}

/** `findLoss`: an error if the leg is too short, so that zeroes may be a hole instead of its data. */
export function* transferSectors(
  effect: Extract<Effect, { kind: 'transferSectors' }>,
  buffers: Pick<CopyAccess, 'take'>,
  findLoss: (leg: LegIndex) => IoError | null,
): Steps<TransferOutcome> {
  const { source, targets, offset, length, fua, sums, saves } = effect;
  const buffer = buffers.take(length);
  const data = buffer.data(length).fill(0);
  if (source !== null) {
    const read = { kind: 'read', leg: source, offset, into: data, uncached: true } as const;
    const [error] = yield [effect.isRaw ? { ...read, raw: true } : read];
    const readError = error ?? (mayContainHole(data) ? findLoss(source) : null);
    if (readError !== null) {
      release(buffer, [readError]);
      return { readError, writeErrors: [] };
    }
    if (sums !== null && !matchSums(sums, sumsOf(data))) {
      buffer.release();
      return { readError, isDamaged: true, writeErrors: [] };
    }
  }
  const writes = targets.map((leg) => ({ kind: 'write', leg, offset, from: data, fua }) as const);
  const overwritten = yield* findOverwritten(
    buffers,
    writes.filter(({ leg }) => saves?.legs.includes(leg)),
  );
  if (overwritten.length > 0) {
    buffer.release();
    return { readError: null, overwritten, writeErrors: [] };
  }
  const writeErrors = yield writes;
  release(buffer, writeErrors);
  return { readError: null, writeErrors };
}

export function sectorReadOf(error: IoError | null): SectorRead {
  if (error === null) return 'ok';
  if (error.code === FAILED_CHECKSUM) return 'rejected';
  if (error.code === UNDECIDED) return 'undecided';
  return isMediumError(error) ? 'unreadable' : 'failed';
}
