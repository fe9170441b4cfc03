/**
 * The gate before every overwrite of a leg with the data of another one. The effects that copy data need its
 * permit, and no other code can make one.
 *
 * What a target has instead of the data is saved first, unless that is explained:
 *
 *   the target is new, or has only missed writes      it is not read
 *   the block matches an earlier checksum, and the    it is read, and not saved
 *   winner is verified
 *
 * If the saving fails, a block that nobody has asked to heal stays on its leg. A resync goes on, because the
 * mirror would otherwise stay without a second copy; it reports what it could not save.
 */
import {
  type ByteRange,
  type ByteRanges,
  commonBytes,
  joinRanges,
  NO_BYTES,
  overlaps,
} from '../../core/byte-ranges.ts';
import { IMPOSSIBLE_SUM, type Sum, UNKNOWN_SUM } from '../../core/sums.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import { doubtedBytes, GRADES } from '../../schema/damage-record.ts';
import type { Histories } from '../checksums/journal/block-history.ts';
import { has, type LegMask, legsOf, NO_LEGS, union } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { Overwrite, Saving } from './overwrite.ts';

export interface OverwriteRequest {
  readonly region: RegionIndex;
  readonly range: ByteRange;
  readonly targets: LegMask;
  /** `heal`: nobody has asked for it. `repair`: the owner has, or a version was chosen after a crash. */
  readonly reason: 'resync' | 'heal' | 'repair';
  /** Legs whose version leaves the mirror with them. */
  readonly leaving?: LegMask;
}

/** Calls `permitted` while the sums of the range are loaded; possibly immediately. */
export function permitOverwrite(
  state: MirrorState,
  request: OverwriteRequest,
  permitted: (overwrite: Overwrite) => void,
): void {
  const { sums } = state;
  const { range, targets, leaving = NO_LEGS } = request;
  const finish = (histories: Histories): void => {
    const own = legsOf(union(targets, leaving))
      .map((leg) => ({ leg, bytes: ownBytes(state, request, leg) }))
      .filter(({ bytes }) => bytes.length > 0);
    const saves: Saving = {
      legs: own.map(({ leg }) => leg),
      bytes: joinRanges(own.flatMap(({ bytes }) => bytes)),
      explained: findExplained(state, request, histories),
      priority: priorityOf(state, request),
    };
    permitted({
      targets: legsOf(targets),
      ...(own.length > 0 && { saves }),
    } as unknown as Overwrite);
  };
  const mayNeedSaving = legsOf(targets).some((leg) => ownBytes(state, request, leg).length > 0);
  if (sums === null) finish(new Map());
  else if (!mayNeedSaving) sums.load(range, () => finish(new Map()));
  else sums.readHistories(range, (histories) => sums.load(range, () => finish(histories)));
}

/** The permit without legs that have left while it was being given. */
export function withoutTargets(permit: Overwrite, gone: LegMask): Overwrite {
  const { targets, saves } = permit;
  const stay = (legs: readonly LegIndex[]): LegIndex[] => legs.filter((leg) => !has(gone, leg));
  return {
    ...permit,
    targets: stay(targets),
    ...(saves && { saves: { ...saves, legs: stay(saves.legs) } }),
  };
}

/** The bytes in which `leg` may have a version that no missed write explains. */
export function ownBytes(
  state: MirrorState,
  { region, range, reason, leaving = NO_LEGS }: OverwriteRequest,
  leg: LegIndex,
): ByteRanges {
  const { trust, log, damage } = state;
  // After a debt, a leg is behind in all that a dead node had marked, whatever it has missed.
  const torn = log.tornLegs?.(region) ?? NO_LEGS;
  const isOwn = has(union(union(leaving, torn), trust.legsWithVersions(region)), leg);
  if (reason !== 'resync' || isOwn) return [range];
  const record = damage.of(leg);
  const noted = [...doubtedBytes(record), ...(record.unexplained ?? NO_BYTES)];
  return noted.length === 0 ? NO_BYTES : state.blocksOf(commonBytes(joinRanges(noted), [range]));
}

function findExplained(
  state: MirrorState,
  { region, range }: OverwriteRequest,
  histories: Histories,
): Saving['explained'] {
  const { trust, damage, sectorBytes } = state;
  const explained = new Map<number, Sum[]>();
  if (histories.size === 0 || (trust.unsettled.has(region) && trust.isIncomplete)) return explained;
  for (const [offset, { earlier }] of histories) {
    const block = state.blocksOf([{ offset, length: sectorBytes }])[0] ?? range;
    const isGraded = GRADES.some((grade) => overlaps(damage.graded(grade), block));
    if (!isGraded && state.expectedSums(block)?.[0] !== UNKNOWN_SUM)
      explained.set(offset, earlier.slice(earlier.lastIndexOf(IMPOSSIBLE_SUM) + 1));
  }
  return explained;
}

function priorityOf(
  { damage, syncMap }: MirrorState,
  { region, range, targets, reason }: OverwriteRequest,
): Saving['priority'] {
  if (reason !== 'resync') return reason === 'heal' ? 'required' : 'wanted';
  const isGraded = GRADES.some((grade) => overlaps(damage.graded(grade), range));
  const areBehind = legsOf(targets).every((leg) => has(syncMap.behindLegs(region), leg));
  return areBehind && !isGraded ? 'bulk' : 'wanted';
}
