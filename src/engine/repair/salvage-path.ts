/**
 * Salvages a region that a leg could not read: for recovery, read repair and checks.
 *
 *   flush the legs ─▶ transfers (salvage.ts) ─▶ record what no leg has (bad-bytes.ts)
 *                                                 └ lost bytes: state file written ─▶ zeroes to all legs
 *
 * The caller keeps writes away from the region. Unlike a copy, a salvage writes to legs that are in sync, so
 * it must never write outdated data. That is why it flushes first: afterwards, no source can lose a write to
 * the region with its cache. The log needs no mark, because the legs only get what they should have had.
 *
 * With checksums each transfer is verified, and a block that matches is also taken from a leg that is
 * out of sync. What a transfer shows about its legs goes into their records of damage. A block that a leg
 * rejects by a checksum of its own is recorded as wrong, because that leg may lose its checksums.
 */

import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import {
  bytesIn,
  commonBytes,
  isInOneUnit,
  joinRanges,
  NO_BYTES,
  overlaps,
  unitsOf,
  wholeUnits,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { invariant } from '../../core/invariant.ts';
import { IMPOSSIBLE_SUM, marksDamage, UNKNOWN_SUM } from '../../core/sums.ts';
import { byteCount, byteOffset, type LegIndex, type RegionIndex } from '../../core/units.ts';
import type { BlockFinding } from '../checksums/judge-blocks.ts';
import type { Input, SectorRead } from '../input.ts';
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
import type { StateWriter } from '../state-writer.ts';
import type { FlushPath } from '../write/flush-path.ts';
import type { Overwrite } from './overwrite.ts';
import { permitOverwrite, withoutTargets } from './overwrite-gate.ts';
import { RejectedBlocks } from './rejected-blocks.ts';
import type { Remainder, Transfer, Transfers } from './salvage.ts';
import { PIECE_SECTORS, salvage } from './salvage.ts';
import { type Job, recordTransfer, reportRejected, type SalvageRequest } from './salvage-job.ts';
import { isLastResort, takeRewritten } from './stale-bytes.ts';

/** A disk that fails every read must not displace other events, or fill the queue of the hooks. */
const UNREADABLE_EVENTS_MAX = 32;

export class SalvagePath {
  /** While true, each salvage ends incomplete after its transfer in flight. */
  isPaused = false;
  readonly #state: MirrorState;
  readonly #flushes: FlushPath;
  readonly #stateWriter: StateWriter;
  readonly #jobs = new Map<RegionIndex, Job>();
  /** The number of events `bytesUnreadable` since the last time that no bytes were unreadable. */
  #unreadableEvents = 0;

  constructor(state: MirrorState, flushes: FlushPath, stateWriter: StateWriter) {
    this.#state = state;
    this.#flushes = flushes;
    this.#stateWriter = stateWriter;
  }

  get isIdle(): boolean {
    return this.#jobs.size === 0;
  }

  start(request: SalvageRequest): void {
    const { region, suspect, repairs } = request;
    const job = this.#add(request, false);
    this.#flushes.flush((outcome) => {
      if (outcome === 'failed') return this.#end(job, false);
      const best = this.#sourcesOf(region);
      const sources = best.toSorted((one, other) => +(other === suspect) - +(one === suspect));
      const isHealable = sources.length > 1 && suspect !== null && sources[0] === suspect;
      if (isHealable) this.#announce(job, maskOf(suspect));
      const range = this.#state.rangeOf(region);
      // Whether wrong blocks are healed is for verify-path.ts to decide.
      const inSync = legsOf(this.#state.syncMap.inSyncLegs(region));
      const spared = inSync.filter((leg) => !(repairs && leg === suspect));
      const transfers = this.#askThenPlan(job, sources, spared);
      this.#run(job, transfers, (remainder) =>
        this.#settle(job, range, sources, remainder, (isComplete) => this.#end(job, isComplete)),
      );
    });
  }

  /** What the records of the legs `spared` call wrong is not rewritten. */
  *#askThenPlan(
    job: Job,
    sources: readonly LegIndex[],
    spared: readonly LegIndex[],
  ): Transfers<Remainder> {
    const { sums, damage } = this.#state;
    const range = this.#state.rangeOf(job.region);
    const kept: ByteRange[] = [];
    for (const leg of spared) {
      const wrong = commonBytes(damage.of(leg).wrong, [range]);
      const asks = sums === null && job.suspect !== null;
      kept.push(...withoutBytes(wrong, asks ? yield* this.#findRejected(leg, wrong) : NO_BYTES));
    }
    return yield* this.#plan(range, sources, job.targets, joinRanges(kept));
  }

  /**
   * Without sums of the mirror, no verification heals a recorded block. So its leg is asked again, and a
   * block that it still rejects is healed like one that it rejects for the first time.
   */
  *#findRejected(source: LegIndex, wrong: ByteRanges): Transfers<ByteRanges> {
    const rejected: ByteRange[] = [];
    for (const sector of wrong.flatMap((range) => [...unitsOf(range, this.#state.sectorBytes)])) {
      const read = yield { source, targets: NO_LEGS, ...sector };
      if (read === 'failed') break;
      if (read === 'rejected') rejected.push(sector);
    }
    return joinRanges(rejected);
  }

  /** Rewrites only the blocks of `findings`. `done` gets, for each of them, the legs that were rewritten. */
  mend(
    region: RegionIndex,
    findings: readonly BlockFinding[],
    reason: 'heal' | 'repair',
    done: (healed: readonly LegMask[], failedTargets: LegMask) => void,
  ): void {
    const healed: LegMask[] = [];
    const job = this.#add(
      { region, suspect: null, targets: NO_LEGS, done: (end) => done(healed, end.failedTargets) },
      true,
    );
    // The caller reports the repair, so this job emits no event `repair`.
    job.announced = this.#state.syncMap.allLegs;
    job.mends = reason;
    const next = (): void => {
      const finding = findings[healed.length];
      const all = this.#sourcesOf(region);
      if (finding === undefined || all.length === 0) {
        this.#end(job, true);
        return;
      }
      const { right, wrong } = finding;
      [job.isJudged, job.keptTargets] = [right !== NO_LEGS, NO_LEGS];
      const transfers = job.isJudged
        ? this.#fromWinner(finding)
        : this.#plan(finding, all, NO_LEGS, NO_BYTES);
      const ended = (isWritten: boolean): void => {
        const left = union(job.failedTargets, job.keptTargets);
        healed.push(isWritten ? without(wrong, left) : NO_LEGS);
        next();
      };
      this.#run(job, transfers, (remainder) => {
        if (job.isJudged) return ended(remainder.missing.length === 0);
        // The administrator may have chosen a stale leg for what is missing.
        this.#settle(job, finding, all, remainder, (isComplete) =>
          ended(isComplete && !overlaps(this.#state.badBytes.lost, finding)),
        );
      });
    };
    this.#flushes.flush((outcome) => (outcome === 'failed' ? this.#end(job, false) : next()));
  }

  /** A leg whose server rejects the winner gets it again, if necessary from itself. */
  *#fromWinner(finding: BlockFinding): Transfers<Remainder> {
    const { offset, length, right, wrong } = finding;
    if (wrong === NO_LEGS) return { missing: NO_BYTES, isCertain: true };
    if (without(right, wrong) !== NO_LEGS)
      return yield* this.#plan(finding, legsOf(without(right, wrong)), wrong, NO_BYTES);
    const source = legsOf(right)[0] as LegIndex;
    for (const piece of unitsOf({ offset, length }, PIECE_SECTORS * this.#state.sectorBytes)) {
      const read = yield { source, targets: wrong, ...piece };
      if (read !== 'ok') return { missing: [finding], isCertain: false };
    }
    return { missing: NO_BYTES, isCertain: true };
  }

  #plan(
    { offset, length }: ByteRange,
    sources: readonly LegIndex[],
    targets: LegMask,
    spared: ByteRanges,
  ): Transfers<Remainder> {
    const { sectorBytes, geometry, damage } = this.#state;
    const wrongOn = (leg: LegIndex): ByteRanges => damage.of(leg).wrong;
    const { sizeBytes } = geometry;
    return salvage(
      { offset, length },
      { sources, targets, spared, sectorBytes, sizeBytes, wrongOn },
    );
  }

  #add(request: SalvageRequest, isUrgent: boolean): Job {
    const { region, suspect } = request;
    invariant(!this.#jobs.has(region), `region ${region} is already being salvaged`);
    const failedSources = suspect === null ? NO_LEGS : maskOf(suspect);
    const legs = { suppliers: NO_LEGS, failedTargets: NO_LEGS, failedSources, announced: NO_LEGS };
    const found = { ruledOut: [], rejected: new RejectedBlocks() };
    const mend = { mends: null, isJudged: false, keptTargets: NO_LEGS };
    const job: Job = {
      ...request,
      ...legs,
      ...found,
      ...mend,
      isUrgent,
      chosen: null,
      resume: null,
    };
    this.#jobs.set(region, job);
    return job;
  }

  transferEnded(input: Extract<Input, { kind: 'transferEnded' }>): void {
    const { region, read, failedTargets, isUnsaved = false } = input;
    const job = this.#jobs.get(region);
    invariant(job?.resume != null, `no transfer is in flight for region ${region}`);
    for (const leg of legsOf(failedTargets)) this.#state.members.recordError(leg, 'sync');
    job.failedTargets = union(job.failedTargets, failedTargets);
    const { resume } = job;
    job.resume = null;
    resume(read, isUnsaved);
  }

  #sourcesOf(region: RegionIndex): LegIndex[] {
    const suppliers = legsOf(this.#state.trust.suppliers(region));
    return [...this.#state.sourcesOf(region), ...suppliers, ...legsOf(this.#staleSources(region))];
  }

  /** The legs that are out of sync, and may supply a block only if it matches a known checksum. */
  #staleSources(region: RegionIndex): LegMask {
    const { sums, syncMap } = this.#state;
    if (sums === null || syncMap.usableLegs(region) === NO_LEGS) return NO_LEGS;
    const stale = intersection(syncMap.outOfSyncLegs(region), syncMap.onlineLegs);
    return without(stale, this.#state.trust.suppliers(region));
  }

  #needsProof({ region, chosen }: Job, source: LegIndex | null): boolean {
    return source !== null && source !== chosen && has(this.#staleSources(region), source);
  }

  #sumsFor(job: Job, { source, ...range }: Transfer): Int32Array | null {
    if (source === null || !this.#isWhole(range)) return null;
    const sums = this.#state.expectedSums(range);
    if (sums !== null && source === job.chosen)
      return sums.map((sum) => (marksDamage(sum) ? UNKNOWN_SUM : sum));
    if (sums === null || !this.#needsProof(job, source)) return sums;
    return sums.map((sum) => (sum === UNKNOWN_SUM ? IMPOSSIBLE_SUM : sum));
  }

  #isWhole(range: ByteRange): boolean {
    const { sectorBytes, geometry } = this.#state;
    return wholeUnits(range, sectorBytes, geometry.sizeBytes).length === range.length;
  }

  /** `read`: the result of the previous transfer. */
  #run<Result>(
    job: Job,
    transfers: Transfers<Result>,
    done: (result: Result) => void,
    read: SectorRead = 'ok',
  ): void {
    const next = transfers.next(read);
    if (next.done === true) {
      done(next.value);
      return;
    }
    const goOn = (result: SectorRead): void => this.#run(job, transfers, done, result);
    this.#transfer(job, this.#withoutKept(job, next.value), goOn);
  }

  /** `isGraded`: its data counts as unverified, so the server of the source does not verify it. */
  #transfer(
    job: Job,
    transfer: Transfer,
    goOn: (read: SectorRead) => void,
    isGraded = false,
  ): void {
    const { region, mends } = job;
    const { source, offset, length } = transfer;
    const targets = without(transfer.targets, job.failedTargets);
    const request = {
      region,
      range: { offset, length },
      targets,
      reason: mends ?? 'resync',
    } as const;
    permitOverwrite(this.#state, request, (permit) => {
      if (!this.#canStart(job, transfer)) return goOn('failed');
      if (this.#needsProof(job, source) && !this.#isWhole(transfer)) return goOn('damaged');
      const expected = this.#sumsFor(job, transfer);
      this.#checkTransfer(job, transfer, expected);
      job.resume = (answer, isUnsaved) => {
        const result = this.#decide(job, transfer, answer);
        if (result === 'undecided') return this.#takeUnverified(job, transfer, goOn);
        if (isUnsaved) job.keptTargets = union(job.keptTargets, targets);
        const carried = isUnsaved ? { ...transfer, targets: NO_LEGS } : transfer;
        recordTransfer(this.#state, job, carried, result, expected);
        goOn(result);
      };
      this.#emit(job, transfer, expected, permit, isGraded);
    });
  }

  /** The chosen leg has crashed, and its block is either the last write before that or corrupt. */
  #takeUnverified(job: Job, transfer: Transfer, goOn: (read: SectorRead) => void): void {
    if (isInOneUnit(transfer, this.#state.sectorBytes)) {
      this.#state.grade('unverified', this.#state.blocksOf([transfer]));
      this.#stateWriter.whenDamageWritten((isDurable) =>
        isDurable ? this.#transfer(job, transfer, goOn, true) : goOn('failed'),
      );
    } else {
      goOn('damaged');
    }
  }

  /** A crash does not clear a block that was known to be corrupt. Any other block needs a verification first. */
  #decide(job: Job, { source, ...range }: Transfer, answer: SectorRead): SectorRead {
    if (answer !== 'undecided' || source === job.chosen) return answer;
    if (this.#needsProof(job, source)) return 'damaged';
    return has(this.#state.damage.wrongIn(range), source as LegIndex) ? 'rejected' : 'failed';
  }

  /** A salvage overwrites legs that are in sync without a mark in the log, so its data must be current. */
  #checkTransfer(job: Job, transfer: Transfer, expected: Int32Array | null): void {
    const { trust, regionHash, badBytes } = this.#state;
    const { region } = job;
    const { source, targets } = transfer;
    invariant(job.resume === null, 'a salvage has one transfer in flight');
    invariant(regionHash.writesInFlightTo(region) === 0, 'no write runs beside a salvage');
    if (source === null) {
      invariant(withoutBytes([transfer], badBytes.lost).length === 0, 'only lost bytes are zeroed');
      return;
    }
    invariant(!has(targets, source) || job.isJudged, 'a leg is not repaired from itself');
    const isVerified = expected !== null && !expected.includes(UNKNOWN_SUM);
    if (!isVerified && source !== job.chosen) trust.assertCurrent(region, maskOf(source));
  }

  /** A rejected block is healed under the same conditions as one that fails a sum of the mirror. */
  #withoutKept(job: Job, transfer: Transfer): Transfer {
    const { damage, syncMap, sums } = this.#state;
    const rejecting = job.rejected.legsIn(transfer);
    const mayHeal = job.repairs || sums === null || !damage.isHealingStopped;
    if (rejecting === NO_LEGS || (mayHeal && !job.keepsRejected)) return transfer;
    const kept = intersection(rejecting, syncMap.inSyncLegs(job.region));
    return { ...transfer, targets: without(transfer.targets, kept) };
  }

  #canStart({ region, isUrgent, chosen }: Job, { source }: Transfer): boolean {
    const mayRun = isUrgent || !this.isPaused;
    if (chosen !== null) return mayRun && isLastResort(this.#state.syncMap, region, chosen);
    return source === null || (mayRun && this.#sourcesOf(region).includes(source));
  }

  #emit(
    job: Job,
    transfer: Transfer,
    sums: Int32Array | null,
    permit: Overwrite,
    isGraded: boolean,
  ): void {
    const { source, offset, length } = transfer;
    const { region } = job;
    const { syncMap, damage } = this.#state;
    job.failedTargets = union(job.failedTargets, without(transfer.targets, syncMap.onlineLegs));
    const targets = without(maskOfLegs(permit.targets), job.failedTargets);
    const rewritten = intersection(targets, syncMap.inSyncLegs(region));
    const isProved = this.#needsProof(job, source) && sums?.some(marksDamage) === false;
    // A block that has failed its checksum is reported by its verification.
    if (source !== null) this.#announce(job, intersection(rewritten, job.failedSources));
    this.#state.emit({
      kind: 'transferSectors',
      region,
      source,
      ...withoutTargets(permit, job.failedTargets),
      offset: byteOffset(offset),
      length: byteCount(length),
      // The transfer removes these bytes from the target's record of damage, so they must be durable.
      fua: union(rewritten, intersection(targets, damage.doubtedIn(transfer))) !== NO_LEGS,
      sums,
      ...((isGraded || isProved || job.isJudged || this.#isSoundPart(transfer)) && { isRaw: true }),
    });
  }

  /** A server rejects a whole block, although the record knows which of its bytes were written since. */
  #isSoundPart({ source, ...range }: Transfer): boolean {
    const [block] = this.#state.blocksOf([range]);
    if (source === null || block === undefined || this.#isWhole(range)) return false;
    const { sums, damage } = this.#state;
    return sums !== null && has(without(damage.wrongIn(block), damage.wrongIn(range)), source);
  }

  #announce(job: Job, legs: LegMask): void {
    for (const leg of legsOf(without(legs, job.announced))) {
      this.#state.members.isInSyncDue = true;
      this.#state.emit({ kind: 'event', event: { event: 'repair', leg, region: job.region } });
    }
    job.announced = union(job.announced, legs);
  }

  /** Reads missing bytes from the stale leg that the administrator has chosen, and records the rest. */
  #settle(
    job: Job,
    range: ByteRange,
    sources: readonly LegIndex[],
    { missing, isCertain }: Remainder,
    done: (isComplete: boolean) => void,
  ): void {
    const hasLegReturned = this.#sourcesOf(job.region).some((leg) => !sources.includes(leg));
    if (missing.length > 0 && (!isCertain || hasLegReturned)) {
      done(false);
      return;
    }
    this.#run(job, this.#takeChosen(job, missing), (rest) => {
      if (rest.isCertain) this.#recordMissing(job, range, sources, rest.missing, done);
      else done(false);
    });
  }

  *#takeChosen(job: Job, unread: ByteRanges): Transfers<Remainder> {
    const { badBytes, damage, syncMap } = this.#state;
    const { choice } = badBytes;
    if (choice === null || !isLastResort(syncMap, job.region, choice.leg))
      return { missing: unread, isCertain: true };
    const current = syncMap.currentLegs(job.region);
    const targets = union(job.targets, current);
    const chosen = commonBytes(choice.ranges, unread);
    const blocks = this.#state.blocksOf(chosen);
    const sources = intersection(current, maskOfLegs(this.#sourcesOf(job.region)));
    // The chosen leg gets these sectors, too, because a bad one among them would hide the rest of its block.
    const all = union(targets, maskOf(choice.leg));
    const rewritten = yield* takeRewritten(blocks, sources, all, this.#state.sectorBytes);
    if (rewritten === null) return { missing: unread, isCertain: false };
    for (const part of rewritten) damage.remove(part, without(current, job.failedTargets));
    let remainder: Remainder = { missing: withoutBytes(unread, rewritten), isCertain: true };
    job.chosen = choice.leg;
    for (const part of withoutBytes(chosen, rewritten)) {
      const rest = yield* this.#plan(part, [choice.leg], targets, NO_BYTES);
      // Clients read these legs, so the bytes stay unreadable unless they are rewritten there.
      if (intersection(job.failedTargets, current) !== NO_LEGS) break;
      remainder = {
        missing: withoutBytes(remainder.missing, withoutBytes([part], rest.missing)),
        isCertain: remainder.isCertain && rest.isCertain,
      };
    }
    job.chosen = null;
    this.#forgetDamageMarks(blocks, remainder.missing);
    return remainder;
  }

  /** A sum that only marks a block as corrupt would fail the data that was just taken for it. */
  #forgetDamageMarks(blocks: ByteRanges, missing: ByteRanges): void {
    const { sums, sectorBytes } = this.#state;
    for (const block of blocks.flatMap((range) => [...unitsOf(range, sectorBytes)])) {
      if (overlaps(missing, block)) continue;
      sums?.load(block, () => {
        if (sums.get(block).some(marksDamage)) sums.forget(block);
      });
    }
  }

  /** Records what is missing of `range`. `done` gets true if that is nothing, or only lost bytes. */
  #recordMissing(
    job: Job,
    range: ByteRange,
    sources: readonly LegIndex[],
    missing: ByteRanges,
    done: (isComplete: boolean) => void,
  ): void {
    const { badBytes, damage, syncMap } = this.#state;
    if (badBytes.unreadable.length === 0) this.#unreadableEvents = 0;
    const found = badBytes.record(range, missing);
    for (const [leg, ranges] of Map.groupBy(job.ruledOut.splice(0), ({ leg }) => leg))
      badBytes.ruleOut(leg, ranges);
    if (found.unreadable.length > 0 && this.#unreadableEvents < UNREADABLE_EVENTS_MAX) {
      this.#unreadableEvents += 1;
      this.#report('bytesUnreadable', job.region, found.unreadable);
    }
    this.#report('bytesLost', job.region, found.lost);
    const lost = commonBytes(badBytes.lost, missing);
    const isComplete = withoutBytes(missing, lost).length === 0;
    for (const part of lost) damage.remove(part, syncMap.allLegs);
    if (lost.length === 0) {
      done(isComplete);
      return;
    }
    this.#stateWriter.whenWritten((isDurable) => {
      if (!isDurable) return done(false);
      const legs = union(job.targets, maskOfLegs(sources));
      const transfers = zeroes(lost, legs, PIECE_SECTORS * this.#state.sectorBytes);
      this.#run(job, transfers, () => done(isComplete));
    });
  }

  #report(event: 'bytesUnreadable' | 'bytesLost', region: RegionIndex, ranges: ByteRanges): void {
    if (bytesIn(ranges) > 0) this.#state.emit({ kind: 'event', event: { event, region, ranges } });
  }

  #end(job: Job, isComplete: boolean): void {
    const { region, suppliers, failedTargets, done } = job;
    invariant(job.resume === null, 'a salvage ends after its last transfer');
    reportRejected(this.#state, job);
    this.#jobs.delete(region);
    const { syncMap, log, legs } = this.#state;
    const inSync = syncMap.inSyncLegs(region);
    const unhealed = intersection(failedTargets, inSync);
    // A leg in sync could not be rewritten, and an unconfirmed leg has supplied data. The two may have
    // different versions of a write that a crash has interrupted, so the salvage does not count as complete.
    const mayDiffer = unhealed !== NO_LEGS && without(suppliers, inSync) !== NO_LEGS;
    if (log.traits.hasOtherWriters && without(unhealed, maskOf(legs.primary)) !== NO_LEGS) {
      // The failed write may still reach the leg later, and overwrite newer data of another node.
      this.#state.marks.recordFailedWrite(region, unhealed);
      this.#state.missWrite(region, without(unhealed, maskOf(legs.primary)));
    }
    done({ isComplete: isComplete && !mayDiffer, suppliers, failedTargets });
  }
}

function* zeroes(ranges: ByteRanges, targets: LegMask, pieceBytes: number): Transfers<void> {
  for (const range of ranges) {
    for (const piece of unitsOf(range, pieceBytes)) yield { source: null, targets, ...piece };
  }
}
