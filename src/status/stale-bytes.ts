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
