/** Says which legs may have unreadable bytes, for the verdict, the advice and `recovery skip --from`. */
import { type ByteRanges, commonBytes, NO_BYTES } from '../core/byte-ranges.ts';
import type { ActiveObservation } from './observation.ts';

/** The unreadable bytes that a leg may have although it is behind. A new one has only what it had got. */
export function staleBytesOn(
  { engine, store }: Pick<ActiveObservation, 'engine' | 'store'>,
  leg: number,
): ByteRanges {
  const wasComplete = store.onceComplete?.includes(leg) ?? !store.unfilled?.includes(leg);
  const stale = engine.staleBytes[leg] ?? NO_BYTES;
  if (wasComplete || store.formerCopies?.includes(leg)) return stale;
  // See `keepCopiedRegions` in cluster/rules/dead-nodes.ts.
  const copied = store.unfilled?.includes(leg) ? engine.legs[leg]?.damage.unexplained : undefined;
  return commonBytes(stale, copied ?? NO_BYTES);
}
