/**
 * Tells a leg that gets a complete copy over earlier data of the mirror from one that is new. Neither is
 * read. But where the copy has not arrived, the former may have bytes that no other leg can read, so the
 * administrator can take them from it (repair/stale-bytes.ts).
 */
import { hasHadData } from '../../schema/recorded-state.ts';
import type { FoundLeg, KnownLeg, KnownMirror, LegJudgement } from './judge-leg.ts';
import { judgeLeg } from './judge-leg.ts';

/** True if what was judged is the leg or a copy of it, although others may have written to it. */
export const hasDataOfLeg = ({ kind }: LegJudgement): boolean =>
  kind !== 'foreign' && kind !== 'blank';

/** Without any record: true if the labels say that `found` was a leg of the mirror whose data `source` has. */
export const wasLegBeside = (source: FoundLeg | null, found: FoundLeg | null): boolean =>
  found?.label != null && !found.isEmpty && found.label.mirror === source?.label?.mirror;

/** `known`: the record of its place, if there is one. `found` is null for a missing leg. */
export function isFormerCopy(
  mirror: KnownMirror,
  known: KnownLeg | undefined,
  found: FoundLeg | null,
): boolean {
  if (found?.isEmpty) return false;
  const label = found?.label?.mirror === mirror.uuid ? found.label : null;
  // A leg gets its first generation when it is in sync. Before that, only its record can say that it is new.
  if (label !== null && (label.generation > 0 || label.leg !== known?.uuid)) return true;
  if (known === undefined || !hasHadData(known)) return false;
  if (found === null) return true;
  // Any file or device would pass for a leg that was never seen.
  if (known.identity === null && !known.generation) return false;
  // A record that only waits for the start of the copy would make any leg blank.
  return hasDataOfLeg(judgeLeg(mirror, { ...known, missesSince: null }, found));
}
