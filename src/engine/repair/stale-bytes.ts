/**
 * A leg that is behind in a region usually has most of its blocks. Without a checksum nothing shows
 * which, so only the administrator can have unreadable bytes taken from it (salvage-path.ts).
 */
import {
  type ByteRange,
  type ByteRanges,
  commonBytes,
  joinRanges,
  unitsOf,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { type LegIndex, type RegionIndex, SECTOR_BYTES } from '../../core/units.ts';
import { has, type LegMask, legsOf, maskOf, NO_LEGS, without } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { SyncView } from '../trust/sync-map.ts';
import type { Transfers } from './salvage.ts';

/**
 * True if bytes may be taken from the stale `leg`. They may not while a leg that has missed no write is away:
 * that leg has the right bytes, and would differ from the others on its return.
 */
export function isLastResort(syncMap: SyncView, region: RegionIndex, leg: LegIndex): boolean {
  const away = without(syncMap.currentLegs(region), syncMap.onlineLegs);
  return away === NO_LEGS && has(syncMap.onlineLegs, leg) && has(syncMap.behindLegs(region), leg);
}

/**
 * A server that rejects a block still serves the sectors that were written since it became corrupt. They are
 * newer than those of a stale leg, so they are copied first. Returns them, or null if a leg did not answer.
 */
export function* takeRewritten(
  ranges: ByteRanges,
  sources: LegMask,
  targets: LegMask,
  blockBytes: number,
): Transfers<ByteRanges | null> {
  const taken: ByteRange[] = [];
  const blocks = ranges.flatMap((range) => [...unitsOf(range, blockBytes)]);
  for (const source of legsOf(sources)) {
    for (const block of blocks) {
      const sectors = yield* takeSectors(block, source, without(targets, maskOf(source)));
      if (sectors === null) return null;
      taken.push(...sectors);
    }
  }
  return joinRanges(taken);
}

function* takeSectors(
  block: ByteRange,
  source: LegIndex,
  targets: LegMask,
): Transfers<ByteRanges | null> {
  const whole = yield { source, targets: NO_LEGS, ...block };
  if (whole !== 'rejected') return whole === 'failed' ? null : [];
  const taken: ByteRange[] = [];
  for (const sector of unitsOf(block, SECTOR_BYTES)) {
    const read = yield { source, targets, ...sector };
    if (read === 'failed') return null;
    if (read === 'ok') taken.push(sector);
  }
  return taken;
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
