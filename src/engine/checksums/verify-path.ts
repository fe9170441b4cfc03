/**
 * Verifies ranges of a locked region on its legs, and heals blocks: for reads, checks and recovery.
 *
 *   for each piece:  survey the legs ─▶ judge (judge-blocks.ts) ─▶ update the sums
 *                                          └─ damaged blocks ─▶ salvage only these ─▶ event
 *
 * No write is in flight, so a block that fails its sum is damaged. Each block is repaired by itself,
 * because two legs may have different damaged blocks in one region.
 */
import type { ByteRange, ByteRanges } from '../../byte-ranges.ts';
import { unitsOf, withoutBytes } from '../../byte-ranges.ts';
import { invariant } from '../../invariant.ts';
import type { LegIndex, RegionIndex } from '../../units.ts';
import { byteCount, byteOffset } from '../../units.ts';
import type { LegSurvey } from '../input.ts';
import type { LegMask } from '../leg-mask.ts';
import { has, intersection, legsOf, maskOfLegs, NO_LEGS, union, without } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { SalvagePath } from '../sectors/salvage-path.ts';
import type { Finding } from './judge-blocks.ts';
import { describeFinding, judgeBlocks } from './judge-blocks.ts';
import { rangeOfPage } from './sum-layout.ts';

/** The length of a survey without checksums; with them it is a page. */
export const SURVEYED_BYTES = 4 * 1024 * 1024;

export interface Verification {
  /** The legs that were read, and in which no wrong block is left. */
  readonly right: LegMask;
  /** The legs that could not be read. */
  readonly unreadable: LegMask;
  /** Something is wrong or undecided. */
  readonly hasDamage: boolean;
  readonly hasHealed: boolean;
  /** Damage was left although a leg may have the right data. */
  readonly isWithheld: boolean;
}

export interface VerifyRequest {
  readonly region: RegionIndex;
  readonly ranges: ByteRanges;
  /** A copy verifies what it will read, which may be in the cache only. */
  readonly purpose: 'read' | 'check' | 'copy';
  /** The administrator has asked for a repair: all that has a verdict is healed. */
  readonly repairs: boolean;
  /** See `Evidence`. */
  readonly trusted: LegIndex | null;
  done(result: Verification): void;
}

interface Job extends VerifyRequest {
  readonly pieces: Iterator<ByteRange>;
  result: Verification;
  /** Continues after the survey in flight. */
  resume: ((survey: LegSurvey) => void) | null;
}

export class VerifyPath {
  readonly #state: MirrorState;
  readonly #salvage: SalvagePath;
  readonly #jobs = new Map<RegionIndex, Job>();

  constructor(state: MirrorState, salvage: SalvagePath) {
    this.#state = state;
    this.#salvage = salvage;
  }

  /** The caller keeps writes away from the region until `done`. */
  start(request: VerifyRequest): void {
    const { region, ranges } = request;
    invariant(!this.#jobs.has(region), `region ${region} is already being verified`);
    const { syncMap, sums, sectorBytes } = this.#state;
    const pieceBytes = sums?.layout.pageBytes ?? Math.max(SURVEYED_BYTES, sectorBytes);
    const flags = { hasDamage: false, hasHealed: false, isWithheld: false };
    const result = { right: syncMap.usableLegs(region), unreadable: NO_LEGS, ...flags };
    const job: Job = { ...request, pieces: piecesOf(ranges, pieceBytes), result, resume: null };
    this.#jobs.set(region, job);
    this.#next(job);
  }

  surveyEnded(region: RegionIndex, survey: LegSurvey): void {
    const job = this.#jobs.get(region);
    invariant(job?.resume != null, `region ${region} is not being surveyed`);
    const { resume } = job;
    job.resume = null;
    resume(survey);
  }

  #next(job: Job): void {
    const { region } = job;
    const { syncMap, legs: legSet, sums } = this.#state;
    const next = job.pieces.next();
    const legs = syncMap.usableLegs(region);
    if (next.done === true || legs === NO_LEGS) {
      this.#jobs.delete(region);
      job.done({ ...job.result, right: intersection(job.result.right, legs) });
      return;
    }
    const piece = next.value;
    const { cacheLosses } = legSet;
    job.resume = (survey) => {
      const unreadable = maskOfLegs(survey.unreadable);
      job.result = { ...job.result, unreadable: union(job.result.unreadable, unreadable) };
      const judge = (): void => {
        const lossy = legSet.legsWithCacheLossSince(cacheLosses);
        const read = without(
          intersection(legs, syncMap.usableLegs(region)),
          union(unreadable, lossy),
        );
        job.result = { ...job.result, right: intersection(job.result.right, read) };
        if (read === NO_LEGS) this.#next(job);
        else this.#judge(job, piece, survey, read);
      };
      if (sums === null || this.#isNewHole(piece, survey)) judge();
      else sums.load(piece, judge);
    };
    const range = { offset: byteOffset(piece.offset), length: byteCount(piece.length) };
    const uncached = job.purpose !== 'copy';
    this.#state.emit({ kind: 'surveyLegs', region, legs: legsOf(legs), ...range, uncached });
  }

  /** True for a whole page that is a hole on all legs, and has no other sums than those of zeroes. */
  #isNewHole(piece: ByteRange, survey: LegSurvey): boolean {
    const { sums } = this.#state;
    if (sums === null || survey.sums !== null || sums.isStored(piece.offset)) return false;
    const page = rangeOfPage(sums.layout, Math.floor(piece.offset / sums.layout.pageBytes));
    return piece.length === page.length;
  }

  #judge(job: Job, range: ByteRange, survey: LegSurvey, legs: LegMask): void {
    const { sums, syncMap, sectorBytes: blockBytes, damage, badBytes } = this.#state;
    const inSync = syncMap.inSyncLegs(job.region);
    if (this.#isNewHole(range, survey)) {
      if (legs === inSync && !sums?.isBlank(range.offset)) sums?.put(range, null);
      damage.remove(range, legs);
      this.#next(job);
      return;
    }
    const expected = this.#state.expectedSums(range);
    const { trusted } = job;
    const judgement = judgeBlocks({ range, blockBytes, expected, survey, legs, inSync, trusted });
    if (judgement.sums !== null) {
      sums?.put(range, judgement.sums);
      sums?.makeDue(range);
    }
    const { findings, undecided } = judgement;
    job.result = { ...job.result, hasDamage: job.result.hasDamage || undecided.length > 0 };
    const wasStopped = damage.isHealingStopped;
    const isNew = findings.map((finding) => this.#count(finding));
    if (damage.isHealingStopped && !wasStopped && !job.repairs) {
      this.#state.emit({ kind: 'event', event: { event: 'healingStopped' } });
    }
    const wrong = findings.filter((finding) => finding.wrong !== NO_LEGS);
    const readable = withoutBytes([range], wrong);
    for (const part of readable) badBytes.forgetUnreadable(part);
    // A small write makes a sum unknown, but leaves the damage in the rest of its block.
    const sound = trusted === null ? withoutBytes(readable, undecided) : readable;
    for (const part of sound) damage.remove(part, legs);
    this.#heal(job, findings, isNew);
  }

  /** Returns true if the finding was not known. */
  #count(finding: Finding): boolean {
    const { damage, sectorBytes } = this.#state;
    if (finding.basis === 'outdated')
      damage.outdatedBlocks += Math.ceil(finding.length / sectorBytes);
    if (finding.basis === 'outdated' || finding.basis === 'vote') return true;
    return damage.countErrors(finding, finding.wrong);
  }

  #mayHeal({ repairs }: Job, { basis }: Finding): boolean {
    const { sums, damage } = this.#state;
    if (basis === 'outdated' || sums?.isWritable === false) return false;
    return repairs || (basis === 'checksum' && !damage.isHealingStopped);
  }

  #heal(job: Job, findings: readonly Finding[], isNew: readonly boolean[]): void {
    const { region, purpose } = job;
    const tried = findings.filter((finding) => this.#mayHeal(job, finding));
    const ended = (healed: readonly LegMask[]): void => {
      const damage = findings.flatMap((finding, index) => {
        const place = tried.indexOf(finding);
        const legs = healed[place] ?? NO_LEGS;
        this.#record(job, finding, legs, place >= 0);
        const isNews = isNew[index] === true || legs !== NO_LEGS || purpose === 'check';
        return isNews ? [describeFinding(finding, legs === finding.wrong && legs !== NO_LEGS)] : [];
      });
      const event = { event: 'damage', region, damage, isOfCheck: purpose === 'check' } as const;
      if (damage.length > 0) this.#state.emit({ kind: 'event', event });
      this.#next(job);
    };
    if (tried.length === 0) ended([]);
    else this.#salvage.mend(region, tried, ended);
  }

  #record(job: Job, finding: Finding, healed: LegMask, wasTried: boolean): void {
    const { damage, syncMap, badBytes } = this.#state;
    const inSync = syncMap.inSyncLegs(job.region);
    const left = without(finding.wrong, healed);
    damage.remove(finding, union(healed, finding.right));
    for (const range of withoutBytes([finding], badBytes.lost)) {
      damage.add(range, intersection(left, inSync));
    }
    if (healed !== NO_LEGS) damage.recordHealed(job.region, finding, healed);
    const { right, hasDamage, hasHealed, isWithheld } = job.result;
    const isLeft = legsOf(left).some((leg) => has(inSync, leg));
    job.result = {
      ...job.result,
      right: without(right, left),
      hasDamage: hasDamage || isLeft,
      hasHealed: hasHealed || healed !== NO_LEGS,
      isWithheld: isWithheld || (isLeft && !wasTried && finding.basis !== 'vote'),
    };
  }
}

function* piecesOf(ranges: ByteRanges, pieceBytes: number): Generator<ByteRange> {
  for (const range of ranges) yield* unitsOf(range, pieceBytes);
}
