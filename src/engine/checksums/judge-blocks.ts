/**
 * Applies pick-version.ts to each block of a survey, and says what follows from it.
 *
 *   the block                     its losers                              its checksum
 *   ───────────────────────────── ─────────────────────────────────────── ─────────────────────────────────
 *   has one, and is decided       are corrupt, and are healed             stays
 *   has one, and is undecided     are rewritten without an alarm          is that of the winner
 *   has none, or a leg is named   are rewritten, or left to the owner     is learned if all legs that may
 *                                                                         take over have the winner
 */
import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import { bytesIn, commonBytes, endOf, joinRanges, overlaps } from '../../core/byte-ranges.ts';
import { type Sum, UNKNOWN_SUM, ZERO_SUM } from '../../core/sums.ts';
import type { LegIndex } from '../../core/units.ts';
import type { Damage, DamageBasis } from '../../schema/check-report.ts';
import type { Grade } from '../../schema/damage-record.ts';
import type { VersionChoice } from '../effect.ts';
import {
  has,
  hasSeveral,
  intersection,
  type LegMask,
  legsOf,
  NO_LEGS,
  union,
  without,
} from '../leg-mask.ts';
import { doubtfulBlocks, type Evidence, type SurveyedBlock } from './block-cases.ts';
import { type Choice, NEWEST, pickVersion } from './pick-version.ts';

/** Neighbouring blocks with the same judgement. */
export interface BlockFinding extends ByteRange {
  readonly basis: DamageBasis;
  readonly wrong: LegMask;
  readonly right: LegMask;
  /** The finding only repeats what the record of damage says. */
  readonly isRecorded?: true;
}

export interface Place extends ByteRange {
  readonly legs: LegMask;
}

export class Judgement {
  /** Corruption. */
  readonly findings: BlockFinding[] = [];
  /** Legs that lose a choice. Their version may be harmless, so they are not called corrupt. */
  readonly losers: BlockFinding[] = [];
  /** The `wrong` legs have the winner, but their servers reject it until it is written again. */
  readonly unvouched: BlockFinding[] = [];
  readonly choices: VersionChoice[] = [];
  readonly graded: Record<Grade, ByteRange[]> = { unverified: [], interrupted: [] };
  /** The blocks that get the sum of a winner which nothing proves, so their earlier versions must be saved. */
  readonly unproven: ByteRange[] = [];
  /** The bytes that are no longer unverified. */
  readonly confirmed: ByteRange[] = [];
  /** The legs that may have the data from before an unverified block. */
  readonly rivals: Place[] = [];
  /** The blocks that were looked at one by one, with the legs that have proved right in them. */
  readonly judged: Place[] = [];
  /** The legs differ, and nothing says which is right. */
  readonly disputed: ByteRange[] = [];
  /** What the sums should be; null: as expected. */
  sums: Int32Array | null = null;
  /** A known sum is replaced, which must be durable before a leg is overwritten. */
  replacesSums = false;
  /** The legs that have the winner in all blocks, or are among their `losers`. */
  agreeing: LegMask;
  /** No leg that was read matches the newest sum of some block, so a stale one may. */
  lacksMatch = false;

  constructor(legs: LegMask) {
    this.agreeing = legs;
  }
}

export function judgeBlocks(evidence: Evidence): Judgement {
  const result = new Judgement(evidence.legs);
  for (const block of doubtfulBlocks(evidence)) {
    const choice = pickVersion(block);
    const isNamed = block.named !== null && has(evidence.legs, block.named);
    const isProved = choice?.winner.age === NEWEST;
    result.lacksMatch ||= block.expected !== UNKNOWN_SUM && !isProved && !isNamed;
    if (choice === null) judgeWithoutWinner(result, block, evidence);
    else if (!block.hasSum || (isNamed && !isProved))
      judgeWithoutSum(result, block, choice, evidence);
    else judgeBySum(result, block, choice, evidence);
    if (choice !== null) followGrade(result, block, choice, evidence);
    const losers = losersOf(result, block);
    result.agreeing = intersection(result.agreeing, union(choice?.winner.legs ?? NO_LEGS, losers));
  }
  return result;
}

/** Of the block that was judged last. */
function losersOf(result: Judgement, { place }: SurveyedBlock): LegMask {
  const last = result.losers.at(-1);
  return last !== undefined && overlaps([last], place) ? last.wrong : NO_LEGS;
}

function judgeWithoutWinner(result: Judgement, block: SurveyedBlock, evidence: Evidence): void {
  const { legs, damage } = evidence;
  const { place, versions } = block;
  const wrong = intersection(legs, block.inSync);
  const finding = { ...place, basis: 'checksum', wrong, right: NO_LEGS } as const;
  const failsSum = block.hasSum && versions.every(({ age }) => age !== NEWEST);
  result.judged.push({ ...place, legs: NO_LEGS });
  if (!block.hasSum) setSum(result, block, UNKNOWN_SUM, evidence);
  if (wrong === NO_LEGS) return;
  // A server rejects a whole block, although the record knows which of its bytes were written since.
  const isKnown =
    block.expected === UNKNOWN_SUM && without(wrong, damage.wrongIn(place)) === NO_LEGS;
  if (failsSum && !isKnown) appendFinding(result.findings, finding);
  else if (without(wrong, block.corrupt) === NO_LEGS)
    appendFinding(result.findings, { ...finding, isRecorded: true });
  else result.disputed.push(place);
}

function judgeBySum(
  result: Judgement,
  block: SurveyedBlock,
  choice: Choice,
  evidence: Evidence,
): void {
  const { place } = block;
  const { winner, grade } = choice;
  const lacking = without(intersection(evidence.legs, evidence.current), winner.legs);
  const finding = { ...place, basis: 'checksum', right: winner.legs } as const;
  const unvouched = intersection(intersection(winner.legs, block.rejected), evidence.current);
  result.judged.push({ ...place, legs: winner.legs });
  if (unvouched !== NO_LEGS) appendFinding(result.unvouched, { ...finding, wrong: unvouched });
  if (!block.isUndecided) {
    // Recovery overwrites the other legs anyway.
    const wrong = intersection(lacking, block.inSync);
    if (wrong !== NO_LEGS) appendFinding(result.findings, { ...finding, wrong });
    return;
  }
  noteChoice(result, block, choice, lacking);
  if (grade !== undefined) result.graded[grade].push(place);
  if (grade === 'unverified' || (block.isOutdated && choice.why === 'primary'))
    result.unproven.push(place);
  if (block.expected !== UNKNOWN_SUM) setSum(result, block, winner.sum, evidence);
}

function judgeWithoutSum(
  result: Judgement,
  block: SurveyedBlock,
  choice: Choice,
  evidence: Evidence,
): void {
  const { place, named, inSync } = block;
  const { winner } = choice;
  const { legs, current, expected } = evidence;
  const lacking = without(intersection(legs, current), winner.legs);
  // A leg proves nothing about itself, unless it gets a checksum.
  const isAgreed = lacking === NO_LEGS && (expected !== null || hasSeveral(winner.legs));
  const isNamed = named !== null && has(winner.legs, named);
  result.judged.push({ ...place, legs: isNamed ? legs : isAgreed ? winner.legs : NO_LEGS });
  if (isNamed && block.hasSum) result.unproven.push(place);
  if (isNamed && intersection(lacking, inSync) !== NO_LEGS) result.disputed.push(place);
  else noteChoice(result, block, choice, lacking);
  setSum(
    result,
    block,
    without(current, winner.legs) === NO_LEGS ? winner.sum : UNKNOWN_SUM,
    evidence,
  );
}

function noteChoice(
  result: Judgement,
  block: SurveyedBlock,
  choice: Choice,
  losers: LegMask,
): void {
  if (losers === NO_LEGS) return;
  const { place, primary } = block;
  const { winner, why } = choice;
  appendFinding(result.losers, { ...place, basis: 'checksum', wrong: losers, right: winner.legs });
  const kept = has(winner.legs, primary) ? primary : (legsOf(winner.legs)[0] as LegIndex);
  const last = result.choices.at(-1);
  if (last?.kept === kept && last.why === why && endOf(last) === place.offset)
    result.choices[result.choices.length - 1] = { ...last, length: last.length + place.length };
  else result.choices.push({ ...place, kept, why });
}

function setSum(result: Judgement, block: SurveyedBlock, sum: Sum, { expected }: Evidence): void {
  if (expected === null || sum === block.expected) return;
  result.sums ??= Int32Array.from(expected);
  result.sums[block.index] = sum;
  result.replacesSums ||= block.expected !== UNKNOWN_SUM;
}

/** A witness ends the doubt about an unverified block. A stale leg with the data from before it keeps that. */
function followGrade(
  result: Judgement,
  { place, versions, named }: SurveyedBlock,
  { winner, grade }: Choice,
  { damage, witnesses, histories, current }: Evidence,
): void {
  const wasUnverified = overlaps(damage.graded('unverified'), place);
  if (named !== null || (!wasUnverified && grade !== 'unverified')) return;
  if (wasUnverified && intersection(winner.legs, witnesses) !== NO_LEGS) {
    result.confirmed.push(place);
    return;
  }
  // Without the earlier sums, any other version may be the right one, except the zeroes of a new disk.
  const earlier = histories.get(place.offset)?.earlier;
  const isRival = ({ sum, age }: (typeof versions)[number]): boolean =>
    age === NEWEST ||
    (wasUnverified
      ? (earlier?.includes(sum) ?? sum !== ZERO_SUM)
      : earlier?.includes(sum) === true);
  const rivals = versions.filter((version) => version !== winner && isRival(version));
  const legs = rivals.reduce((all, version) => union(all, version.legs), NO_LEGS);
  if (without(legs, current) !== NO_LEGS)
    result.rivals.push({ ...place, legs: without(legs, current) });
}

/** By the offset of a block: the legs that fail its known sum there. */
export function findFailingLegs(evidence: Evidence): Map<number, LegMask> {
  const failing = new Map<number, LegMask>();
  for (const { place, versions, hasSum, rejected } of doubtfulBlocks(evidence)) {
    const others = versions.filter(({ age }) => hasSum && age !== NEWEST);
    const legs = others.reduce((all, version) => union(all, version.legs), rejected);
    if (legs !== NO_LEGS) failing.set(place.offset, legs);
  }
  return failing;
}

/** True if some damaged bytes are not damaged on every leg. `byLeg`: the damage of each leg. */
export function isRepairable(byLeg: readonly ByteRanges[]): boolean {
  const damaged = joinRanges(byLeg.flat());
  return (
    bytesIn(byLeg.reduce((common, one) => commonBytes(common, one), damaged)) < bytesIn(damaged)
  );
}

export function describeFinding(finding: BlockFinding, repaired: boolean): Damage {
  const { offset, length, basis, wrong, right } = finding;
  return { offset, length, basis, legs: legsOf(wrong), rightLegs: legsOf(right), repaired };
}

export function appendFinding(findings: BlockFinding[], next: BlockFinding): void {
  const last = findings.at(-1);
  const keys = ['basis', 'wrong', 'right', 'isRecorded'] as const;
  if (
    last === undefined ||
    keys.some((key) => last[key] !== next[key]) ||
    endOf(last) !== next.offset
  )
    findings.push(next);
  else findings[findings.length - 1] = { ...last, length: last.length + next.length };
}
