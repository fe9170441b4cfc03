/** Describes the blocks of a survey for pick-version.ts. */
import { type ByteRange, type ByteRanges, endOf, overlaps } from '../../core/byte-ranges.ts';
import { type Sum, type Sums, UNKNOWN_SUM, VERDICTS, ZERO_SUM } from '../../core/sums.ts';
import type { LegIndex } from '../../core/units.ts';
import type { LegSurvey } from '../input.ts';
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
import type { KnownDamage } from '../trust/known-damage.ts';
import { type Histories, olderCandidates } from './journal/block-history.ts';
import { type BlockCase, NEWEST, NO_CANDIDATE, type Version } from './pick-version.ts';

export interface Evidence
  extends Pick<
    BlockCase,
    'isIncomplete' | 'isOutdated' | 'named' | 'primary' | 'inSync' | 'voters'
  > {
  readonly range: ByteRange;
  readonly blockBytes: number;
  /** Null: the mirror has no checksums. */
  readonly expected: Sums | null;
  readonly histories: Histories;
  readonly survey: LegSurvey;
  /** The legs of the survey that count. */
  readonly legs: LegMask;
  /** The legs that have missed no write in the region, also those that were not read. */
  readonly current: LegMask;
  /** See `LegDamage.isCrashWitness`. */
  readonly witnesses: LegMask;
  /** The bytes that a crash has left undecided. */
  readonly undecided: ByteRanges;
  readonly damage: Pick<KnownDamage, 'wrongIn' | 'doubtedIn' | 'graded' | 'of'>;
}

export interface SurveyedBlock extends BlockCase {
  /** Counted from the start of the survey. */
  readonly index: number;
  readonly place: ByteRange;
  /** That of the mirror. */
  readonly expected: Sum;
  /** The legs whose servers do not vouch for their version. */
  readonly rejected: LegMask;
}

/** Leaves out the blocks in which all legs match their checksum, and of which no record says anything. */
export function* doubtfulBlocks(evidence: Evidence): Generator<SurveyedBlock> {
  const { range, blockBytes, expected, survey, legs, damage } = evidence;
  const differences = new Map(survey.differences.map(({ block, versions }) => [block, versions]));
  const isNoted = (bytes: ByteRange): boolean =>
    damage.wrongIn(bytes) !== NO_LEGS || overlaps(damage.graded('unverified'), bytes);
  const hasNotes = isNoted(range);
  for (let index = 0; index * blockBytes < range.length; index += 1) {
    const [differing, sum] = [differences.get(index), survey.sums?.[index] ?? ZERO_SUM];
    const rejected = legsWith(evidence, index, ['older', 'undecided', 'corrupt']);
    const isPlain = differing === undefined && (expected?.[index] ?? sum) === sum;
    if (isPlain && rejected === NO_LEGS && !hasNotes) continue;
    const offset = range.offset + index * blockBytes;
    const place = { offset, length: Math.min(blockBytes, endOf(range) - offset) };
    if (isPlain && rejected === NO_LEGS && !isNoted(place)) continue;
    const found = differing?.map((one) => ({ ...one, legs: maskOfLegs(one.legs) })) ?? [
      { legs, sum },
    ];
    const versions = found
      .map((one) => ({ ...one, legs: intersection(one.legs, legs) }))
      .filter((one) => one.legs !== NO_LEGS);
    yield describeBlock(evidence, { index, place, rejected }, versions);
  }
}

function describeBlock(
  evidence: Evidence,
  block: Pick<SurveyedBlock, 'index' | 'place' | 'rejected'>,
  found: readonly Omit<Version, 'age'>[],
): SurveyedBlock {
  const { isIncomplete, named, primary, inSync, voters, current, damage } = evidence;
  const { index, place, rejected } = block;
  const expected = evidence.expected?.[index] ?? UNKNOWN_SUM;
  const isUndecided = overlaps(evidence.undecided, place);
  const hasSum = expected !== UNKNOWN_SUM;
  const older = isUndecided ? olderCandidates(evidence.histories.get(place.offset)) : [];
  const ageOf = (sum: Sum): number => {
    const age = [expected, ...older].findIndex((one) => one === sum || one === UNKNOWN_SUM);
    return age < 0 || !hasSum ? NO_CANDIDATE : age;
  };
  const own: SurveyedBlock = {
    ...{ ...block, expected, hasSum, isUndecided, isIncomplete, named, primary, inSync, voters },
    versions: found.map((version) => ({ ...version, age: ageOf(version.sum) })),
    isOutdated: evidence.isOutdated,
    upToDate: isUndecided && hasSum ? union(current, evidence.witnesses) : current,
    corrupt: damage.wrongIn(place),
    suspect: damage.doubtedIn(place),
  };
  // After a partial write, the record knows which bytes of a block are still corrupt; a server does not.
  const unrecorded = evidence.expected === null ? current : without(current, own.corrupt);
  if (hasSum) return isUndecided && isIncomplete ? withoutCrash(own, evidence) : own;
  return intersection(rejected, unrecorded) === NO_LEGS ? own : byVerdicts(own, evidence);
}

/**
 * No interrupted write explains why legs differ that are in sync. If one of them matches the checksum, the
 * others are corrupt. If none does, or several agree against it, the checksum may be old, and the owner decides.
 * So it is if only a leg matches that was stale or away, because the log may be as old as the checksum.
 */
function withoutCrash(block: SurveyedBlock, { damage }: Evidence): SurveyedBlock {
  const inSync = block.versions
    .map(({ legs, age }) => ({ legs: intersection(legs, block.inSync), age }))
    .filter(({ legs }) => legs !== NO_LEGS);
  if (inSync.length < 2) return block;
  const isOutvoted = inSync.some(({ legs, age }) => age !== NEWEST && hasSeveral(legs));
  const isSound = (leg: LegIndex): boolean =>
    !overlaps(damage.of(leg).unexplained ?? [], block.place);
  if (!isOutvoted && inSync.some(({ legs, age }) => age === NEWEST && legsOf(legs).some(isSound)))
    return { ...block, isUndecided: false };
  const versions = block.versions.map((version) => ({ ...version, age: NO_CANDIDATE }));
  return { ...block, versions, hasSum: false };
}

/**
 * Without a checksum of the mirror, those of the servers count. Each knows only the writes that its own leg
 * has got, so they say nothing about a stale leg.
 */
function byVerdicts(block: SurveyedBlock, evidence: Evidence): SurveyedBlock {
  const { index, upToDate } = block;
  const among = (verdicts: readonly VerdictName[]): LegMask =>
    intersection(legsWith(evidence, index, verdicts), upToDate);
  const passed = without(upToDate, block.rejected);
  const ageOf = (legs: LegMask): number => {
    if (intersection(legs, passed) !== NO_LEGS) return NEWEST;
    return intersection(legs, among(['older'])) === NO_LEGS ? NO_CANDIDATE : NEWEST + 1;
  };
  // What one server proves corrupt is no better on a leg whose server cannot tell.
  const disproved = block.versions
    .filter(({ legs }) => intersection(legs, among(['corrupt'])) !== NO_LEGS)
    .map(({ legs }) => intersection(legs, among(['corrupt', 'undecided'])));
  return {
    ...block,
    versions: block.versions.map((version) => ({ ...version, age: ageOf(version.legs) })),
    hasSum: true,
    isUndecided: among(['older', 'undecided']) !== NO_LEGS,
    isIncomplete: true,
    corrupt: disproved.reduce(union, union(block.corrupt, among(['corrupt']))),
  };
}

type VerdictName = keyof typeof VERDICTS;

function legsWith({ survey }: Evidence, index: number, names: readonly VerdictName[]): LegMask {
  if (survey.verdicts === undefined) return NO_LEGS;
  const legs: LegIndex[] = survey.verdicts.flatMap(({ leg, blocks }) =>
    names.some((name) => VERDICTS[name] === blocks[index]) ? leg : [],
  );
  return maskOfLegs(legs);
}
