/**
 * Protects the data of a leg that was in sync at a crash, and away while the hints were settled.
 *
 * A block that fails its hint on the other legs has either rotted, or was written just before the
 * crash. So it is served, but has no checksum until a client writes it. Before recovery overwrites
 * the leg that was away, it compares the blocks without a checksum:
 *
 *   they are equal    the region is copied, and they get their sums
 *   they differ       they are disputed, and the region is left alone until `leg clear`
 *
 * The version of that leg is never taken unasked: it may lack a write that clients have read since.
 * Its removal asks, too (last-copy.ts), except for regions that a further leg has got with all sums.
 */
import {
  type ByteRange,
  isInOneUnit,
  joinRanges,
  overlaps,
  unitsOf,
} from '../../core/byte-ranges.ts';
import { UNKNOWN_SUM } from '../../core/sums.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import { withDisputed, withoutUnheard } from '../../schema/damage-record.ts';
import type { LegSurvey } from '../input.ts';
import {
  intersection,
  type LegMask,
  legsOf,
  maskOfLegs,
  NO_LEGS,
  union,
  without,
} from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { Surveys } from '../repair/surveys.ts';

interface Comparison {
  readonly region: RegionIndex;
  readonly source: LegIndex;
  readonly returned: LegMask;
  readonly pieces: ByteRange[];
  readonly done: (isCompared: boolean) => void;
}

export class AbsentLegs {
  readonly #state: MirrorState;
  readonly #surveys: Surveys;
  /** Recovered regions in which no block lacks a checksum. */
  readonly #proved: ByteRange[] = [];

  constructor(state: MirrorState, surveys: Surveys) {
    this.#state = state;
    this.#surveys = surveys;
  }

  /** Records the disputed blocks of `targets`. The region is settled, and is not written meanwhile. */
  compare(region: RegionIndex, targets: LegMask, done: Comparison['done']): void {
    const state = this.#state;
    const returned = intersection(state.unheardLegs(region), targets);
    if (returned === NO_LEGS) {
      done(true);
      return;
    }
    const [source = state.legs.primary] = state.sourcesOf(region);
    const pieces = [...this.#surveys.piecesOf([state.rangeOf(region)])];
    this.#next({ region, source, returned, pieces, done });
  }

  /** The records change only at the end of the recovery, because a change voids a question that is open. */
  noteRecovered(region: RegionIndex): void {
    const state = this.#state;
    const { sums, damage, syncMap } = state;
    if (state.unheardLegs(region) !== NO_LEGS) {
      const range = state.rangeOf(region);
      if (sums?.isLoaded(range) && !sums.get(range).includes(UNKNOWN_SUM)) this.#proved.push(range);
    }
    if (this.#proved.length === 0 || syncMap.recoverableCount > 0) return;
    const proved = joinRanges(this.#proved.splice(0));
    for (const leg of legsOf(syncMap.allLegs))
      damage.replace(leg, withoutUnheard(damage.of(leg), proved));
  }

  #next(job: Comparison): void {
    const { syncMap, sectorBytes } = this.#state;
    const legs = [job.source, ...legsOf(job.returned)];
    const piece = job.pieces.pop();
    if (piece === undefined || without(maskOfLegs(legs), syncMap.onlineLegs) !== NO_LEGS) {
      job.done(piece === undefined);
      return;
    }
    this.#surveys.start({ region: job.region, piece, legs, uncached: false }, (survey, read) => {
      if (union(read, maskOfLegs(survey.unreadable)) !== maskOfLegs(legs)) return job.done(false);
      if (survey.unreadable.length > 0 && !isInOneUnit(piece, sectorBytes)) {
        job.pieces.push(...unitsOf(piece, sectorBytes));
      } else {
        this.#recordDisputes(job, piece, survey);
      }
      this.#next(job);
    });
  }

  #recordDisputes({ source }: Comparison, piece: ByteRange, { differences }: LegSurvey): void {
    const state = this.#state;
    const { damage, badBytes, sectorBytes } = state;
    const blocks = [...unitsOf(piece, sectorBytes)];
    for (const { block, versions } of differences) {
      const place = blocks[block] as ByteRange;
      const isDecided = damage.wrongIn(place) !== NO_LEGS || overlaps(badBytes.lost, place);
      if (isDecided || state.expectedSums(place)?.[0] !== UNKNOWN_SUM) continue;
      const others = maskOfLegs(
        versions.flatMap(({ legs }) => (legs.includes(source) ? [] : legs)),
      );
      for (const leg of legsOf(intersection(others, damage.unheardIn(place))))
        damage.replace(leg, withDisputed(damage.of(leg), place));
    }
  }
}
