/**
 * Decides which legs are right in each block of a range, from its sums and what the legs contain.
 *
 *   sum       legs                                    verdict
 *   ───────── ─────────────────────────────────────── ──────────────────────────────────────────────
 *   known     all match                               right
 *   known     some match                              `checksum`: the others are damaged
 *   known     some match, two others are equal        `disputed`: healed only on request
 *   known     none matches, no two are equal          `checksum`, without a leg that is right
 *   known     none matches, two are equal             `outdated`: the sum is given up; then as below
 *   unknown   all are equal                           right; the block gets its sum
 *   unknown   more than half are equal                `vote`: the others are repaired on request
 *   unknown   otherwise                               undecided
 *
 * Legs count as equal only if their bytes are: a CRC detects accidents, and proves nothing.
 */
import type { ByteRange, ByteRanges } from '../../byte-ranges.ts';
import { bytesIn, commonBytes, endOf, joinRanges } from '../../byte-ranges.ts';
import type { Damage, DamageBasis } from '../../state/schema/check-report.ts';
import type { Sum, Sums } from '../../sums.ts';
import { UNKNOWN_SUM, ZERO_SUM } from '../../sums.ts';
import type { LegIndex } from '../../units.ts';
import type { BlockVersion, LegSurvey } from '../input.ts';
import type { LegMask } from '../leg-mask.ts';
import {
  has,
  hasSeveral,
  intersection,
  legsOf,
  maskOfLegs,
  NO_LEGS,
  without,
} from '../leg-mask.ts';

/** Fewer legs that differ have no majority. */
export const VOTERS_MIN = 3;

/** Neighbouring blocks with the same verdict. */
export interface Finding extends ByteRange {
  readonly basis: DamageBasis;
  readonly wrong: LegMask;
  readonly right: LegMask;
}

export interface Evidence {
  readonly range: ByteRange;
  readonly blockBytes: number;
  /** Null: the mirror has no checksums. */
  readonly expected: Sums | null;
  readonly survey: LegSurvey;
  /** The legs of the survey that count. */
  readonly legs: LegMask;
  /** All legs that are in sync, also those that were not read. */
  readonly inSync: LegMask;
  /** The administrator says that this leg is right, whatever sums and other legs say. */
  readonly trusted: LegIndex | null;
}

export interface Judgement {
  readonly findings: readonly Finding[];
  /** What the sums should be; null: as expected. */
  readonly sums: Int32Array | null;
  /** The blocks in which the legs differ, and nothing says which is right. */
  readonly undecided: ByteRanges;
}

interface Version {
  readonly legs: LegMask;
  readonly sum: Sum;
}

export function judgeBlocks(evidence: Evidence): Judgement {
  const { range, blockBytes, expected } = evidence;
  const findings: Finding[] = [];
  let sums: Int32Array | null = null;
  const undecided: ByteRange[] = [];
  for (const { block, versions } of doubtfulBlocks(evidence)) {
    const before = expected?.[block] ?? UNKNOWN_SUM;
    const { sum, verdicts } = judgeBlock(before, versions, evidence);
    const offset = range.offset + block * blockBytes;
    const place = { offset, length: Math.min(blockBytes, endOf(range) - offset) };
    for (const verdict of verdicts) append(findings, { ...place, ...verdict });
    if (versions.length > 1 && verdicts.every(({ basis }) => basis === 'outdated')) {
      undecided.push(place);
    }
    if (sum === before || expected === null) continue;
    sums ??= Int32Array.from(expected);
    sums[block] = sum;
  }
  return { findings, sums, undecided: joinRanges(undecided) };
}

/** Those in which the legs differ, or do not have the expected sum. */
function* doubtfulBlocks({ range, blockBytes, expected, survey, legs }: Evidence): Generator<{
  readonly block: number;
  readonly versions: readonly Version[];
}> {
  const differences = new Map(survey.differences.map(({ block, versions }) => [block, versions]));
  for (let block = 0; block * blockBytes < range.length; block += 1) {
    const [differing, sum] = [differences.get(block), survey.sums?.[block] ?? ZERO_SUM];
    if (differing !== undefined) yield { block, versions: among(differing, legs) };
    else if (expected !== null && expected[block] !== sum)
      yield { block, versions: [{ legs, sum }] };
  }
}

/** True if some damaged bytes are not damaged on every leg. `byLeg`: the damage of each leg. */
export function isRepairable(byLeg: readonly ByteRanges[]): boolean {
  const damaged = joinRanges(byLeg.flat());
  return (
    bytesIn(byLeg.reduce((common, one) => commonBytes(common, one), damaged)) < bytesIn(damaged)
  );
}

export function describeFinding(finding: Finding, repaired: boolean): Damage {
  const { offset, length, basis, wrong, right } = finding;
  return { offset, length, basis, legs: legsOf(wrong), rightLegs: legsOf(right), repaired };
}

type Verdict = Omit<Finding, keyof ByteRange>;

function judgeBlock(
  expected: Sum,
  versions: readonly Version[],
  evidence: Evidence,
): { readonly sum: Sum; readonly verdicts: readonly Verdict[] } {
  const { legs, trusted } = evidence;
  const matching = versions.filter(({ sum }) => sum === expected);
  const right = matching.length === 1 ? (matching[0] as Version).legs : NO_LEGS;
  const isOverruled = trusted !== null && has(without(legs, right), trusted);
  if (expected === UNKNOWN_SUM || matching.length > 1 || isOverruled) {
    return judgeWithoutSum(versions, evidence);
  }
  const wrong = without(legs, right);
  if (wrong === NO_LEGS) return { sum: expected, verdicts: [] };
  const isContradicted = versions.some((one) => one.legs !== right && hasSeveral(one.legs));
  if (right !== NO_LEGS || !isContradicted) {
    const basis = isContradicted ? 'disputed' : 'checksum';
    return { sum: expected, verdicts: [{ basis, wrong, right }] };
  }
  const { sum, verdicts } = judgeWithoutSum(versions, evidence);
  return { sum, verdicts: [{ basis: 'outdated', wrong: NO_LEGS, right: NO_LEGS }, ...verdicts] };
}

function judgeWithoutSum(
  versions: readonly Version[],
  { legs, inSync, trusted }: Evidence,
): ReturnType<typeof judgeBlock> {
  const [only] = versions;
  if (only?.legs === legs) return { sum: legs === inSync ? only.sum : UNKNOWN_SUM, verdicts: [] };
  const votersMin = legsOf(inSync).length / 2;
  const right = versions.find((one) => legsOf(one.legs).length > votersMin)?.legs;
  if (right === undefined || trusted !== null) return { sum: UNKNOWN_SUM, verdicts: [] };
  return { sum: UNKNOWN_SUM, verdicts: [{ basis: 'vote', wrong: without(legs, right), right }] };
}

function among(versions: readonly BlockVersion[], legs: LegMask): Version[] {
  return versions
    .map((version) => ({ legs: intersection(maskOfLegs(version.legs), legs), sum: version.sum }))
    .filter((version) => version.legs !== NO_LEGS);
}

function append(findings: Finding[], next: Finding): void {
  const last = findings.at(-1);
  const isAlike =
    last?.basis === next.basis && last.wrong === next.wrong && last.right === next.right;
  if (!isAlike || endOf(last) !== next.offset) findings.push(next);
  else findings[findings.length - 1] = { ...last, length: last.length + next.length };
}
