/**
 * Verifies ranges of a locked region on its legs: for reads, checks, recovery and repairs.
 *
 *   for each piece:  survey the legs ─▶ judge ─ no leg matches ─▶ survey the stale legs, too ─▶ judge
 *                                          └─▶ carry out the judgement (heal-path.ts)
 *
 * No write is in flight, so a block that fails its sum is corrupt, unless a crash has left it undecided.
 * A region with such blocks is *settled* first: its unconfirmed legs are read as well, and all legs that may
 * take over get the same version. The same is done where the record of damage names the primary.
 */

import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import {
  commonBytes,
  endOf,
  isInOneUnit,
  joinRanges,
  overlaps,
  unitsOf,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { invariant } from '../../core/invariant.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import type { LegSurvey } from '../input.ts';
import {
  has,
  intersection,
  type LegMask,
  legsOf,
  maskOf,
  maskOfLegs,
  NO_LEGS,
  union,
  without,
} from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { Surveys } from '../repair/surveys.ts';
import type { Evidence } from './block-cases.ts';
import type { Healing, HealPath, Verification, VerifyRequest } from './heal-path.ts';
import type { Histories } from './journal/block-history.ts';
import { type Judgement, judgeBlocks } from './judge-blocks.ts';

interface Job extends Healing {
  readonly pieces: Iterator<ByteRange>;
  /** The blocks of a piece that a leg could not read as a whole. */
  readonly blocks: ByteRange[];
  /** What the primary could not read while the job settles. It stays undecided. */
  readonly unread: ByteRange[];
  readonly takeovers: number;
  readonly primary: LegIndex;
  /** Null unless `compare` has started the job. */
  readonly differing: ByteRange[] | null;
}

export interface Comparison {
  /** The unconfirmed legs that need no copy. */
  readonly equal: LegMask;
  /** The other unconfirmed targets need these blocks. None has an unflushed write. */
  readonly differing: readonly ByteRange[];
}

export class VerifyPath {
  readonly #state: MirrorState;
  readonly #surveys: Surveys;
  readonly #heal: HealPath;

  constructor(state: MirrorState, surveys: Surveys, heal: HealPath) {
    this.#state = state;
    this.#surveys = surveys;
    this.#heal = heal;
  }

  /** The caller keeps writes away from the region until `done`. */
  start(request: VerifyRequest): void {
    const { region, trusted } = request;
    const { trust, syncMap } = this.#state;
    if (trusted !== null && trust.needsSettling(region))
      this.#state.overrule(region, syncMap.outOfSyncLegs(region));
    this.#next(this.#createJob(request, this.#mustSettle(request), null));
  }

  /**
   * Settles `region` if that is needed, before the caller copies it to `targets`. `done` gets the unconfirmed
   * legs that need no copy; null if the region could not be settled.
   */
  settle(region: RegionIndex, done: (equal: LegMask | null) => void, targets = NO_LEGS): void {
    const request = this.#requestToSettle(region, targets, ({ equal }) => done(equal));
    if (this.#mustSettle(request)) this.start(request);
    else done(NO_LEGS);
  }

  /**
   * Settles a region without a flush before it, and compares the unconfirmed `targets` with the primary.
   * `done` gets null where the caller must flush the legs and call `settle` after all.
   */
  compare(region: RegionIndex, targets: LegMask, done: (found: Comparison | null) => void): void {
    const differing: ByteRange[] = [];
    const request = this.#requestToSettle(region, targets, ({ equal }) =>
      done(equal === null ? null : { equal, differing }),
    );
    this.#next(this.#createJob(request, true, differing));
  }

  #requestToSettle(
    region: RegionIndex,
    targets: LegMask,
    done: VerifyRequest['done'],
  ): VerifyRequest {
    const ranges = [this.#state.rangeOf(region)];
    return { region, ranges, targets, purpose: 'settle', repairs: false, trusted: null, done };
  }

  #mustSettle(request: VerifyRequest): boolean {
    const { trust, isReadOnly } = this.#state;
    if (isReadOnly && request.purpose === 'check') return false;
    return trust.needsSettling(request.region) || this.#rivalsOf(request) !== NO_LEGS;
  }

  /** The targets that may have the data from before an unverified block, or may confirm it. */
  #rivalsOf({ region, targets = NO_LEGS }: VerifyRequest): LegMask {
    const { damage, trust } = this.#state;
    const range = this.#state.rangeOf(region);
    const isInDoubt = overlaps(damage.graded('unverified'), range) || trust.unsettled.has(region);
    return isInDoubt ? intersection(targets, this.#heal.legsWithOwnData(region, range)) : NO_LEGS;
  }

  #createJob(request: VerifyRequest, settles: boolean, differing: Job['differing']): Job {
    const { trust, syncMap, legs } = this.#state;
    const { region } = request;
    const result: Verification = {
      right: syncMap.usableLegs(region),
      equal: settles ? syncMap.unconfirmedLegs(region) : NO_LEGS,
      unreadable: NO_LEGS,
      hasDamage: false,
      hasHealed: false,
    };
    const ranges = this.#rangesOf(request, settles);
    const progress = { pieces: this.#surveys.piecesOf(ranges), blocks: [], unread: [], differing };
    const start = { takeovers: trust.takeovers, primary: legs.primary };
    const trusted = request.trusted ?? this.#namedIn(region);
    return { ...request, trusted, ranges, settles, result, ...progress, ...start };
  }

  #namedIn(region: RegionIndex): LegIndex | null {
    const { named } = this.#state;
    return named && overlaps([named], this.#state.rangeOf(region)) ? named.leg : null;
  }

  /** While a leg is away, only the blocks that a client needs are decided: that leg may have the others right. */
  #rangesOf({ region, ranges, purpose }: VerifyRequest, settles: boolean): ByteRanges {
    const { trust, syncMap, sums, isReadOnly } = this.#state;
    if (!settles) return withoutBytes(ranges, trust.unsettled.undecidedIn(region));
    const isLegAway = without(syncMap.allLegs, syncMap.onlineLegs) !== NO_LEGS;
    const isLazy = isLegAway && sums !== null && trust.unsettled.hasRoomFor(region);
    return purpose === 'read' && (isLazy || isReadOnly) ? ranges : [this.#state.rangeOf(region)];
  }

  #next(job: Job): void {
    const { region } = job;
    const { syncMap } = this.#state;
    const piece = job.blocks.shift() ?? (job.pieces.next().value as ByteRange | undefined);
    if (this.#isCutOff(job)) job.done({ ...job.result, right: NO_LEGS, equal: null });
    else if (piece === undefined || syncMap.usableLegs(region) === NO_LEGS) this.#end(job);
    else this.#survey(job, piece, NO_LEGS);
  }

  /** A choice counts only for the legs as they were when it began. */
  #isCutOff(job: Job): boolean {
    const { syncMap, trust, legs } = this.#state;
    if (!job.settles) return false;
    const needed = union(maskOf(job.primary), job.targets ?? NO_LEGS);
    const hasChanged = trust.takeovers !== job.takeovers || legs.primary !== job.primary;
    return hasChanged || without(needed, syncMap.onlineLegs) !== NO_LEGS;
  }

  #survey(job: Job, piece: ByteRange, stale: LegMask): void {
    const { region, settles } = job;
    const { syncMap, legs, trust, sums } = this.#state;
    const current = settles ? syncMap.currentLegs(region) : syncMap.inSyncLegs(region);
    const asked = intersection(
      union(union(current, stale), this.#rivalsOf(job)),
      syncMap.onlineLegs,
    );
    const order = legsOf(asked).sort(
      (one, other) => +(other === legs.primary) - +(one === legs.primary),
    );
    // A leg that is found equal gets no copy. So read its disk: the page cache could hide that it differs.
    const request = { region, piece, legs: order, uncached: settles || job.purpose !== 'copy' };
    const start = (histories: Histories): void =>
      this.#surveys.start(request, (survey, read) => {
        const evidence = this.#evidenceOf(job, piece, survey, read, histories);
        this.#examine(job, evidence, asked, stale !== NO_LEGS);
      });
    const isInDoubt =
      trust.unsettled.has(region) || overlaps(trust.damage.graded('unverified'), piece);
    if (sums === null || !settles || !isInDoubt) start(new Map());
    else sums.readHistories(piece, start);
  }

  #evidenceOf(
    { region, trusted }: Job,
    range: ByteRange,
    survey: LegSurvey,
    legs: LegMask,
    histories: Histories,
  ): Evidence {
    const state = this.#state;
    const { syncMap, trust, damage } = state;
    return {
      ...{ range, survey, legs, histories, damage, blockBytes: state.sectorBytes },
      expected: this.#surveys.isNewHole(range, survey) ? null : state.expectedSums(range),
      current: syncMap.currentLegs(region),
      inSync: syncMap.inSyncLegs(region),
      witnesses: damage.crashWitnesses,
      undecided: trust.unsettled.undecidedIn(region),
      isIncomplete: trust.isIncomplete,
      isOutdated: trust.isOutdated,
      voters: trust.voters(region),
      primary: state.legs.primary,
      // A leg that cannot be read says nothing about the others.
      named: trusted !== null && has(legs, trusted) ? trusted : null,
    };
  }

  #examine(job: Job, evidence: Evidence, asked: LegMask, hasStale: boolean): void {
    const { range, survey, legs } = evidence;
    const { syncMap, sectorBytes, regionHash } = this.#state;
    invariant(
      regionHash.writesInFlightTo(job.region) === 0,
      'no block is judged while it is written',
    );
    if (survey.verdicts !== undefined && !job.settles && !this.#state.isReadOnly) {
      // A server may have crashed, and then the unconfirmed legs have a say.
      this.#next(this.#createJob(job, true, null));
      return;
    }
    const judgement = judgeBlocks(evidence);
    const unreadable = maskOfLegs(survey.unreadable);
    const isLost =
      without(intersection(asked, syncMap.onlineLegs), union(legs, unreadable)) !== NO_LEGS;
    const stale = without(syncMap.onlineLegs, asked);
    if (
      this.#isCutOff(job) ||
      (job.settles && isLost) ||
      !this.#compares(job, evidence, judgement, asked)
    ) {
      job.done({ ...job.result, right: NO_LEGS, equal: null });
    } else if (
      !isInOneUnit(range, sectorBytes) &&
      this.#needsSingleBlocks(job, evidence, judgement)
    ) {
      job.blocks.push(...unitsOf(range, sectorBytes));
      this.#next(job);
    } else if (judgement.lacksMatch && stale !== NO_LEGS && !hasStale) {
      this.#survey(job, range, stale);
    } else {
      this.#carryOut(job, evidence, judgement);
    }
  }

  /**
   * A bad sector hides the other blocks of its leg in the piece. That matters for a choice, and if no rewrite
   * follows after which they would be verified.
   */
  #needsSingleBlocks(job: Job, evidence: Evidence, judgement: Judgement): boolean {
    const { survey, legs, range, damage, current } = evidence;
    if (survey.unreadable.length === 0) return false;
    const isRight =
      has(legs, job.primary) && !has(damage.doubtedIn(range), job.primary) && !judgement.lacksMatch;
    const hidesChoice =
      !isRight ||
      intersection(maskOfLegs(survey.unreadable), without(this.#rivalsOf(job), current)) !==
        NO_LEGS;
    return job.onlyLooks === true || (job.settles && hidesChoice);
  }

  /**
   * Adds the differing blocks to the job's comparison, if it has one. Returns false if the caller must flush
   * first: a leg is unreadable or damaged, or the legs differ in a block that a lost cache could change.
   */
  #compares(job: Job, evidence: Evidence, judgement: Judgement, asked: LegMask): boolean {
    if (job.differing === null) return true;
    const { range, survey, legs, damage, blockBytes, current } = evidence;
    const { trust } = this.#state;
    const differing = survey.differences
      .filter(
        ({ versions }) =>
          versions.filter((one) => one.legs.some((leg) => has(current, leg))).length > 1,
      )
      .map(({ block }) => range.offset + block * blockBytes)
      .map((offset) => ({ offset, length: Math.min(blockBytes, endOf(range) - offset) }));
    const mayBeLost = ({ offset }: ByteRange): boolean =>
      trust.hasOldCache(job.region) || trust.unflushedBlocks.has(offset);
    const isDamaged = union(without(asked, legs), damage.doubtedIn(range)) !== NO_LEGS;
    const isWrong = judgement.findings.length > 0 || judgement.lacksMatch;
    if (isDamaged || isWrong || differing.some(mayBeLost)) return false;
    job.differing.push(...joinRanges(differing));
    return true;
  }

  #carryOut(job: Job, evidence: Evidence, judgement: Judgement): void {
    const { range, survey, legs, current } = evidence;
    const { sums, damage, sectorBytes, syncMap } = this.#state;
    const usable = syncMap.usableLegs(job.region);
    const unreadable = intersection(maskOfLegs(survey.unreadable), usable);
    const { right, equal } = job.result;
    if (job.settles && isInOneUnit(range, sectorBytes)) damage.addUnreadable(range, unreadable);
    job.result = {
      ...job.result,
      unreadable: union(job.result.unreadable, unreadable),
      right: intersection(right, legs),
      equal: equal && intersection(equal, legs),
    };
    const isUnread = job.settles && !has(legs, job.primary);
    if (isUnread) job.unread.push(range);
    const next = (): void => {
      // No leg falls behind for a block that stays undecided: it may have the only readable version.
      if (isUnread && job.result.equal !== null) job.result = { ...job.result, equal };
      this.#next(job);
    };
    if (intersection(legs, current) === NO_LEGS && judgement.judged.length === 0) {
      next();
    } else if (this.#surveys.isNewHole(range, survey)) {
      if (without(current, legs) === NO_LEGS) sums?.learnZeroes(range);
      next();
    } else {
      this.#heal.start(job, evidence, judgement, next);
    }
  }

  /** In a recovery, the region counts as settled only after the copy. */
  #end(job: Job): void {
    const { region, ranges, result, unread } = job;
    const { syncMap, regionHash, trust } = this.#state;
    const equal = result.equal && intersection(result.equal, syncMap.unconfirmedLegs(region));
    const undecided = commonBytes(ranges, trust.unsettled.undecidedIn(region));
    if (job.settles && equal !== null && regionHash.stateOf(region) !== 'recovering')
      this.#state.settle(region, equal, withoutBytes(undecided, joinRanges(unread)));
    job.done({
      ...result,
      equal: equal && (unread.length === 0 ? equal : NO_LEGS),
      right: intersection(result.right, syncMap.usableLegs(region)),
    });
  }
}
