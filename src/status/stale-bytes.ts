/** Says which legs may have unreadable bytes, for the verdict, the advice and `recovery skip --from`. */
import { type ByteRanges, NO_BYTES } from '../core/byte-ranges.ts';
import type { ActiveObservation } from './observation.ts';

/** The unreadable bytes that a leg may have although it is behind. A new one has none. */
export function staleBytesOn(
  { engine, store }: Pick<ActiveObservation, 'engine' | 'store'>,
  leg: number,
): ByteRanges {
  const wasComplete = store.onceComplete?.includes(leg) ?? !store.unfilled?.includes(leg);
  const hadData = wasComplete || store.formerCopies?.includes(leg);
  return hadData ? (engine.staleBytes[leg] ?? NO_BYTES) : NO_BYTES;
}

/**
 * The unreadable bytes that a new leg has probably never got. A shared log cannot be sure: it counts a
 * region that was copied, and later left dirty, as one that the leg lacks.
 */
export function unlikelyBytesOn(
  { engine, store }: Pick<ActiveObservation, 'engine' | 'store'>,
  leg: number,
): ByteRanges {
  return store.unfilled?.includes(leg) ? (engine.staleBytes[leg] ?? NO_BYTES) : NO_BYTES;
}
