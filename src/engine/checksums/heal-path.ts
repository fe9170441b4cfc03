/**
 * Carries out the judgement of a piece (judge-blocks.ts) while its region is locked:
 *
 *   grades durable ─▶ sums durable ─▶ the losers of a choice get the winner ─▶ corrupt legs are healed ─▶ read back
 *
 * The order makes a decision final before any version is gone. Each block is repaired by itself, because
 * two legs may have different corrupt blocks in one region.
 */

import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import { joinRanges, unitsOf, withoutBytes } from '../../core/byte-ranges.ts';
import { invariant } from '../../core/invariant.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import { GRADES } from '../../schema/damage-record.ts';
import {
  hasSeveral,
  intersection,
  type LegMask,
  legsOf,
  maskOfLegs,
  NO_LEGS,
  union,
  without,
} from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import { ownBytes } from '../repair/overwrite-gate.ts';
import type { SalvagePath } from '../repair/salvage-path.ts';
import type { Surveys } from '../repair/surveys.ts';
import type { StateWriter } from '../state-writer.ts';
import type { Evidence } from './block-cases.ts';
import type { BlockFinding, Judgement } from './judge-blocks.ts';
import { describeFinding, findFailingLegs } from './judge-blocks.ts';

export interface Verification {
  /** The legs in sync that were read, and in which no wrong block is left. */
  readonly right: LegMask;
  /** The unconfirmed legs that have the chosen data. Null: the region could not be settled. */
  readonly equal: LegMask | null;
  /** The legs in sync that could not be read. */
  readonly unreadable: LegMask;
  /** Something is wrong, or left to the owner. */
  readonly hasDamage: boolean;
  readonly hasHealed: boolean;
}

export interface VerifyRequest {
  readonly region: RegionIndex;
  readonly ranges: ByteRanges;
  /** A copy verifies what it will read, which may be in the cache only. */
  readonly purpose: 'read' | 'check' | 'copy' | 'settle';
  /** The caller copies the region to these legs afterwards. */
  readonly targets?: LegMask | undefined;
  /** The administrator has asked for a repair: every block with a known right leg is healed. */
  readonly repairs: boolean;
  /** No corruption is healed. */
  readonly onlyLooks?: boolean | undefined;
  /** The administrator says that this leg is right, whatever sums and other legs say. */
  readonly trusted: LegIndex | null;
  done(result: Verification): void;
}

export interface Healing extends VerifyRequest {
  /** The unconfirmed legs take part. */
  readonly settles: boolean;
  result: Verification;
}

/** What has become of a finding, or of a part of it. */
interface Outcome {
  readonly finding: BlockFinding;
  readonly isNew: boolean;
  readonly healed: LegMask;
}

export class HealPath {
  readonly #state: MirrorState;
  readonly #surveys: Surveys;
  readonly #salvage: SalvagePath;
  readonly #stateWriter: StateWriter;

  constructor(
    state: MirrorState,
    surveys: Surveys,
    salvage: SalvagePath,
    stateWriter: StateWriter,
  ) {
    this.#state = state;
    this.#surveys = surveys;
    this.#salvage = salvage;
    this.#stateWriter = stateWriter;
  }

  /** The legs that are behind in the region, but may have a version of their own in `range`. */
  legsWithOwnData(region: RegionIndex, range: ByteRange): LegMask {
    const state = this.#state;
    const targets = state.syncMap.behindLegs(region);
    const request = { region, range, targets, reason: 'resync' } as const;
    return maskOfLegs(legsOf(targets).filter((leg) => ownBytes(state, request, leg).length > 0));
  }

  /** The sums of the piece are loaded. */
  start(job: Healing, evidence: Evidence, judgement: Judgement, done: () => void): void {
    const { sums } = this.#state;
    const { range } = evidence;
    job.result = {
      ...job.result,
      hasDamage: job.result.hasDamage || judgement.disputed.length > 0,
    };
    this.#forgetRight(job, evidence, judgement);
    const rewrite = (): void =>
      this.#rewriteLosers(job, judgement, () =>
        this.#heal(job, evidence, judgement.findings, done),
      );
    const adopt = (): void => {
      if (judgement.sums !== null) {
        for (const place of judgement.unproven) sums?.breakHistory(place);
        sums?.adopt(range, judgement.sums);
      }
      if (sums !== null && judgement.replacesSums) sums.journal.whenDurable(rewrite);
      else rewrite();
    };
    if (!this.#recordGrades(job, evidence, judgement)) adopt();
    else this.#stateWriter.whenDamageWritten(() => (sums ? sums.load(range, adopt) : adopt()));
  }

  /** Takes what the legs have right out of the records. */
  #forgetRight({ region }: Healing, evidence: Evidence, judgement: Judgement): void {
    const { range, legs, current, named } = evidence;
    const { sums, damage, badBytes, syncMap, trust } = this.#state;
    const { findings, judged } = judgement;
    const sources = union(syncMap.usableLegs(region), trust.suppliers(region));
    if (intersection(legs, sources) !== NO_LEGS)
      for (const part of withoutBytes([range], findings)) badBytes.forgetUnreadable(part);
    damage.removeUnreadable(range, legs);
    if (damage.isEmpty) return;
    for (const place of judged) damage.remove(place, place.legs);
    // Without sums, a leg proves nothing about itself.
    if (sums === null && !hasSeveral(intersection(legs, current)) && named === null) return;
    for (const part of withoutBytes([range], joinRanges(judged))) damage.remove(part, legs);
  }

  /** Returns true if the records must be durable before the decision is. */
  #recordGrades({ region }: Healing, { range, named }: Evidence, judgement: Judgement): boolean {
    const { damage, trust, sums, syncMap } = this.#state;
    damage.endGrade('unverified', joinRanges(judgement.confirmed));
    if (named !== null) for (const grade of GRADES) damage.endGrade(grade, [range]);
    for (const rival of judgement.rivals) {
      trust.hold(rival, intersection(rival.legs, this.legsWithOwnData(region, rival)));
    }
    // With checksums of the mirror, the start after its crash has noted this. A server can crash by itself.
    if (sums === null)
      trust.keepDifferences(joinRanges(judgement.graded.unverified), syncMap.behindLegs(region));
    const grades = GRADES.filter((grade) => judgement.graded[grade].length > 0);
    for (const grade of grades) this.#state.grade(grade, joinRanges(judgement.graded[grade]));
    return grades.length > 0 && !this.#state.isReadOnly;
  }

  /** The targets of a copy get the winner with that. A loser that cannot be rewritten no longer counts. */
  #rewriteLosers(job: Healing, judgement: Judgement, done: () => void): void {
    const { region, targets = NO_LEGS } = job;
    const { choices, losers, unvouched, agreeing } = judgement;
    if (choices.length > 0 && !this.#state.isReadOnly)
      this.#state.emit({ kind: 'event', event: { event: 'versionsChosen', choices } });
    const due = losers.map((loser) => ({ ...loser, wrong: without(loser.wrong, targets) }));
    const ended = (healed: readonly LegMask[], failed = NO_LEGS): void => {
      const left = losers.map((one, at) => ({
        ...one,
        wrong: without(one.wrong, healed[at] ?? NO_LEGS),
      }));
      const equal = left.reduce((legs, { wrong }) => without(legs, wrong), agreeing);
      job.result = {
        ...job.result,
        equal: job.result.equal && intersection(job.result.equal, equal),
      };
      for (const loser of left) this.#keepOut(job, loser, failed);
      done();
    };
    const all = [...due, ...unvouched];
    if (all.every(({ wrong }) => wrong === NO_LEGS) || this.#state.isReadOnly) ended([]);
    else this.#salvage.mend(region, all, 'repair', ended);
  }

  /**
   * A leg in sync still has the losing version. Unless it has `failed` the write, the winner has gone, and the
   * choice is void. So it is without checksums, because nothing would keep reads from that leg.
   */
  #keepOut(job: Healing, loser: BlockFinding, failed: LegMask): void {
    const { damage, syncMap, sums } = this.#state;
    const inSync = intersection(loser.wrong, syncMap.inSyncLegs(job.region));
    if (inSync === NO_LEGS) return;
    const isRecorded = sums !== null && without(inSync, failed) === NO_LEGS;
    if (isRecorded) damage.addWrong([{ offset: loser.offset, length: loser.length }], inSync);
    const equal = isRecorded && job.result.equal !== null ? NO_LEGS : null;
    job.result = {
      ...job.result,
      equal,
      right: without(job.result.right, inSync),
      hasDamage: true,
    };
  }

  #heal(
    job: Healing,
    evidence: Evidence,
    findings: readonly BlockFinding[],
    done: () => void,
  ): void {
    const { damage, isReadOnly } = this.#state;
    const wasStopped = damage.isHealingStopped;
    const isNew = findings.map((one) => !one.isRecorded && damage.countErrors(one, one.wrong));
    if (damage.isHealingStopped && !wasStopped && !job.repairs) {
      this.#state.emit({ kind: 'event', event: { event: 'healingStopped' } });
    }
    const ended = (healed: readonly LegMask[]): void => {
      const outcomes = findings.map((finding, at) => ({
        finding,
        isNew: isNew[at] === true,
        healed: healed[at] ?? NO_LEGS,
      }));
      this.#readBack(job, evidence, outcomes, (final) => {
        this.#report(job, final);
        done();
      });
    };
    const mayHeal = !isReadOnly && !job.onlyLooks && (job.repairs || !damage.isHealingStopped);
    if (findings.length === 0 || !mayHeal) {
      ended([]);
      return;
    }
    const choices = findings.flatMap(({ offset, length, right }) =>
      legsOf(right)
        .slice(0, 1)
        .map((kept) => ({ offset, length, kept, why: 'checksum' }) as const),
    );
    if (choices.length > 0)
      this.#state.emit({ kind: 'event', event: { event: 'versionsChosen', choices } });
    this.#salvage.mend(job.region, findings, job.repairs ? 'repair' : 'heal', ended);
  }

  /** A disk with a stuck bit accepts the write, and then returns the wrong data again. */
  #readBack(
    job: Healing,
    evidence: Evidence,
    outcomes: readonly Outcome[],
    done: (outcomes: readonly Outcome[]) => void,
  ): void {
    const { region } = job;
    const { range: piece, blockBytes } = evidence;
    const written = outcomes.reduce((legs, { healed }) => union(legs, healed), NO_LEGS);
    const legs = legsOf(intersection(written, this.#state.syncMap.usableLegs(region)));
    if (legs.length === 0) {
      done(outcomes);
      return;
    }
    this.#surveys.start({ region, piece, legs, uncached: true }, (survey, read) => {
      const unreadable = maskOfLegs(survey.unreadable);
      job.result = {
        ...job.result,
        unreadable: union(job.result.unreadable, unreadable),
        right: without(job.result.right, unreadable),
      };
      const failing = findFailingLegs({ ...evidence, survey, legs: read });
      done(outcomes.flatMap((one) => splitByFailures(one, failing, blockBytes)));
    });
  }

  #report(job: Healing, outcomes: readonly Outcome[]): void {
    const { region, purpose } = job;
    const damage = outcomes.flatMap(({ finding, isNew, healed }) => {
      this.#record(job, finding, healed);
      const isNews = isNew || healed !== NO_LEGS || purpose === 'check';
      const isRepaired = healed === finding.wrong && healed !== NO_LEGS;
      const named = purpose === 'check' && !isRepaired ? this.#withRecorded(finding) : finding;
      return isNews ? [describeFinding(named, isRepaired)] : [];
    });
    const event = { event: 'damage', region, damage, isOfCheck: purpose === 'check' } as const;
    if (damage.length > 0) this.#state.emit({ kind: 'event', event });
  }

  /** A leg that is out of sync may not have been read, but its record may call these blocks wrong as well. */
  #withRecorded(finding: BlockFinding): BlockFinding {
    const { damage } = this.#state;
    const recorded = legsOf(damage.wrongIn(finding)).filter(
      (leg) => withoutBytes([finding], damage.of(leg).wrong).length === 0,
    );
    return { ...finding, wrong: union(finding.wrong, maskOfLegs(recorded)) };
  }

  #record(job: Healing, finding: BlockFinding, healed: LegMask): void {
    const { damage, syncMap, badBytes } = this.#state;
    const left = intersection(without(finding.wrong, healed), syncMap.inSyncLegs(job.region));
    const { offset, length } = finding;
    invariant(without(healed, finding.wrong) === NO_LEGS, 'only a corrupt leg is healed');
    damage.remove(finding, healed);
    if (!finding.isRecorded) {
      damage.addWrong(withoutBytes([{ offset, length }], badBytes.lost), left);
    }
    if (healed !== NO_LEGS) damage.recordHealed(job.region, finding, legsOf(healed));
    const { right, equal, hasDamage, hasHealed } = job.result;
    job.result = {
      ...job.result,
      right: without(right, without(finding.wrong, healed)),
      equal: equal && (left === NO_LEGS ? equal : NO_LEGS),
      hasDamage: hasDamage || left !== NO_LEGS,
      hasHealed: hasHealed || healed !== NO_LEGS,
    };
  }
}

/** A block is not healed on the legs that `failing` has for its offset. */
function splitByFailures(
  outcome: Outcome,
  failing: ReadonlyMap<number, LegMask>,
  blockBytes: number,
): Outcome[] {
  if (failing.size === 0) return [outcome];
  const blocks = [...unitsOf(outcome.finding, blockBytes)];
  const byLegs = Map.groupBy(blocks, ({ offset }) =>
    without(outcome.healed, failing.get(offset) ?? NO_LEGS),
  );
  return [...byLegs].flatMap(([healed, alike]) =>
    joinRanges(alike).map(({ offset, length }) => ({
      ...outcome,
      finding: { ...outcome.finding, offset, length },
      healed,
    })),
  );
}
