/**
 * A leg that is behind in a region usually has most of its blocks. Without a checksum nothing shows
 * which, so only the administrator can have unreadable bytes taken from it (salvage-path.ts).
 */
import { type ByteRanges, commonBytes, joinRanges, withoutBytes } from '../../core/byte-ranges.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import { has, NO_LEGS, without } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { SyncView } from '../trust/sync-map.ts';

/**
 * True if bytes may be taken from the stale `leg`. They may not while a leg that has missed no write is away:
 * that leg has the right bytes, and would differ from the others on its return.
 */
export function isLastResort(syncMap: SyncView, region: RegionIndex, leg: LegIndex): boolean {
  const away = without(syncMap.currentLegs(region), syncMap.onlineLegs);
  return away === NO_LEGS && has(syncMap.onlineLegs, leg) && has(syncMap.behindLegs(region), leg);
}

/** The unreadable bytes that could be taken from `leg`. */
export function findStaleBytes(state: MirrorState, leg: LegIndex): ByteRanges {
  const { badBytes, damage, syncMap } = state;
  const regions = badBytes.unreadable
    .flatMap((range) => state.regionsOf(range))
    .filter((region) => isLastResort(syncMap, region, leg));
  const behind = joinRanges(regions.map((region) => state.rangeOf(region)));
  const open = withoutBytes(commonBytes(badBytes.unreadable, behind), badBytes.ruledOutOn(leg));
  // Legs are read in whole blocks, so a part of a block would be unreadable again as soon as it was taken.
  return withoutBytes(open, state.blocksOf(damage.of(leg).wrong));
}
