/**
 * The check: compares the legs that are in sync, region by region, and repairs mismatches on
 * request.
 *
 *   lock the region ─▶ writes in flight end ─▶ compare ─▶ unlock
 *                       │                         ├─ unreadable: rewrite the sectors, compare again
 *                       │                         ├─ mismatch: report it
 *                       │                         └─ mismatch to repair: mark it in the log first;
 *                       │                            it then goes out of sync on the other legs
 *                       └ writes are blocked by the log ─▶ skip ─▶ unlock
 *
 * A locked region delays writes, so the legs do not change while they are compared. The region's
 * state does not change, and a mismatch is only recorded: the data does not show which leg is
 * right.
 *
 * With checksums, a region is verified first (verify-path.ts), and compared only if that leaves something to
 * report.
 *
 * For a repair the administrator names the leg that is right. It becomes the primary, durably,
 * before anything else. A mismatch is then marked in the log and goes out of sync on the other
 * legs, so that recovery copies it, also after a crash.
 *
 * The check locks no region while recovery has claimed any, and no more regions than recovery may
 * claim. A check that goes on after a change of the mirror first waits until recovery has ended and
 * two legs can be compared. Otherwise it would overtake recovery, and skip all its remaining regions.
 *
 * A shared log refuses a region that another node has marked, and a mark stays for seconds after the last
 * write. So the check retries a refused region until the marks from before its start have had time to end.
 * After that time, it skips refused regions.
 */

import { type ByteRange, endOf, overlaps } from '../../core/byte-ranges.ts';
import { invariant } from '../../core/invariant.ts';
import { CHECK_AWAITS_MARKS_MS } from '../../core/time-limits.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import {
  type CheckObstacle,
  type CheckTally,
  EMPTY_TALLY,
  hasLeftOut,
} from '../../schema/check-report.ts';
import { GRADES } from '../../schema/damage-record.ts';
import type { Throttle } from '../../schema/throttle.ts';
import type { Verification } from '../checksums/heal-path.ts';
import { describeFinding } from '../checksums/judge-blocks.ts';
import type { VerifyPath } from '../checksums/verify-path.ts';
import type { CheckEvent } from '../effect.ts';
import type { CheckRequest, Input, RegionDifference } from '../input.ts';
import {
  has,
  hasSeveral,
  intersection,
  type LegMask,
  legsOf,
  maskOf,
  maskOfLegs,
  NO_LEGS,
  union,
  without,
} from '../leg-mask.ts';
import type { LogPath } from '../log/log-path.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { RecoveryPath } from '../recovery/recovery-path.ts';
import { RecoverySpeed } from '../recovery/recovery-speed.ts';
import type { RegionWalk, SharedHoles } from '../recovery/shared-holes.ts';
import { SpeedMeter } from '../recovery/speed-meter.ts';
import type { LockHolder } from '../region/region-locks.ts';
import type { StateWriter } from '../state-writer.ts';
import type { CheckedLegs, RepairQueue } from './repair-queue.ts';

/** `preparing`: waits until the new primary is durable. `stopping`: waits for the locked regions. */
export type CheckPhase = 'none' | 'preparing' | 'running' | 'stopping';

/** The parts of the engine that lock regions, or work on locked ones. */
interface CheckParts {
  readonly recovery: RecoveryPath;
  readonly repair: RepairQueue;
  readonly verify: VerifyPath;
  readonly holes: SharedHoles;
}

/** The pause before a refused claim is repeated. Each costs two transactions, and delays other nodes. */
const CLAIM_EVERY_MS = 500;

export class CheckPath {
  readonly progress = new SpeedMeter();
  readonly #state: MirrorState;
  readonly #recovery: RecoveryPath;
  readonly #log: LogPath;
  readonly #stateWriter: StateWriter;
  readonly #speed: RecoverySpeed;
  readonly #queue: RepairQueue;
  readonly #verify: VerifyPath;
  readonly #holes: SharedHoles;
  readonly #walk: RegionWalk;
  readonly #locked = new Set<RegionIndex>();
  readonly #lockHolder: LockHolder = {
    granted: (region) => this.#lockEnded(region, true),
    refused: (region) => this.#lockEnded(region, false),
  };
  readonly #verified = new Map<RegionIndex, Verification>();
  /** Locked regions, with the legs whose unreadable sectors are being rewritten, or have been. */
  readonly #rewritten = new Map<RegionIndex, LegMask>();
  /** Locked regions that are being compared, with the legs compared. */
  readonly #comparing = new Map<RegionIndex, LegMask>();
  /** Locked regions to repair, until their mark is durable. */
  readonly #repairing = new Set<RegionIndex>();
  #phase: CheckPhase = 'none';
  #request: CheckRequest | null = null;
  /** The next region to lock. */
  #cursor = 0;
  /** Regions before this one are being examined or were counted, so the cursor must not go back to them. */
  #begunEnd = 0;
  #goesBackUntil = 0;
  #locksFrom = 0;
  #tally: CheckTally = EMPTY_TALLY;
  /** Something has changed that may allow the check to lock more regions. */
  #isLockingDue = false;
  /** The legs that were offline or stale in a region that this check has passed. */
  #leftOut: LegMask = NO_LEGS;
  #hadUncompared = false;
  #awaitsLegs = false;

  constructor(
    state: MirrorState,
    log: LogPath,
    stateWriter: StateWriter,
    { recovery, repair, verify, holes }: CheckParts,
    regionsMax: number,
  ) {
    this.#state = state;
    this.#recovery = recovery;
    this.#log = log;
    this.#stateWriter = stateWriter;
    this.#speed = new RecoverySpeed('check', state.clientLoad, regionsMax);
    this.#queue = repair;
    this.#verify = verify;
    this.#holes = holes;
    this.#walk = {
      speed: this.#speed,
      next: () => (this.#phase === 'running' ? (this.#cursor as RegionIndex) : null),
      mayPass: (region) =>
        region < this.#end && this.#canExamine(region) && !state.trust.unsettled.has(region),
      pass: (first, end, bytes) => {
        this.#cursor = end;
        this.#countCompared(state.syncMap.usableLegs(first), end - first);
        this.progress.addBytes(bytes);
      },
      resume: () => {
        this.#isLockingDue = true;
      },
    };
  }

  get phase(): CheckPhase {
    return this.#phase;
  }

  /** Undefined if the check does not wait. */
  get waitsFor(): CheckObstacle | undefined {
    if (!this.#awaitsLegs || this.#phase !== 'running' || this.#cursor === this.#end)
      return undefined;
    const { badBytes, syncMap } = this.#state;
    // Recovery does not end by itself while it needs bytes that no leg can read.
    if (this.#recovery.isRunning && badBytes.unreadable.length === 0) return 'recovery';
    const lacksLeg = hasSeveral(syncMap.allLegs) && !this.#canExamine(this.#cursor as RegionIndex);
    return lacksLeg ? 'leg' : undefined;
  }

  get repairsFromPrimary(): boolean {
    return this.#phase !== 'none' && this.#request?.repairFrom !== null;
  }

  get throttle(): Throttle {
    return this.#speed.limit;
  }

  /** True if the time decides when the next region is compared. */
  get isRateLimited(): boolean {
    return this.#phase === 'running' && !this.#awaitsLegs && this.#speed.isRateLimited;
  }

  /** The results, including those from before an interruption. */
  get tally(): CheckTally {
    return this.#tally;
  }

  get lockedCount(): number {
    return this.#locked.size;
  }

  /** The first region that the check has not finished. */
  get position(): number {
    return Math.min(this.#cursor, ...this.#locked);
  }

  get regionsLeft(): number {
    return this.#phase === 'none' ? 0 : this.#end - this.position;
  }

  start(request: CheckRequest): void {
    invariant(this.#phase === 'none', 'a check is already in progress');
    const { repairFrom, before } = request;
    this.#request = request;
    this.#hadUncompared = this.#state.trust.mismatches.hasUncompared;
    this.#awaitsLegs = request.awaitsLegs === true;
    this.#cursor = request.next;
    this.#begunEnd = request.next;
    this.#tally = before;
    // The tally of a check that is continued does not say which legs it has left out.
    const { allLegs } = this.#state.syncMap;
    this.#leftOut = hasSeveral(allLegs) && hasLeftOut(before) ? allLegs : NO_LEGS;
    if (repairFrom !== null && !this.#makePrimary(repairFrom)) {
      this.#refuse();
      return;
    }
    this.setThrottle(request.throttle);
    this.progress.restart(this.#state.now);
    this.#phase = 'preparing';
    if (repairFrom === null) this.#run();
    else {
      this.#stateWriter.whenWritten((isDurable) => {
        if (this.#phase !== 'preparing' || this.#request !== request) return;
        if (isDurable) this.#run();
        else this.#refuse();
      });
    }
  }

  setThrottle(throttle: Throttle): void {
    this.#speed.setLimit(throttle, this.#state.now);
    this.#isLockingDue = true;
  }

  /** Finishes the locked regions, then reports the position with `checkStopped`. */
  stop(): void {
    if (this.#phase !== 'none') this.#phase = 'stopping';
  }

  tick(): void {
    this.#isLockingDue = true;
    if (this.#phase === 'running' && !this.#awaitsLegs) this.progress.sample(this.#state.now);
    else this.progress.restart(this.#state.now);
  }

  /**
   * Runs at the end of each step, before `RecoveryPath.startCopies`, which would copy the drained
   * regions.
   */
  advance(): void {
    if (this.#phase === 'none') return;
    this.#repairMarked();
    if (this.#phase === 'running' && this.#isLockingDue) this.#lockRegions();
    if (this.lockedCount > 0) return;
    if (this.#phase === 'running' && this.#cursor === this.#end) this.#finish('checkFinished');
    if (this.#phase === 'stopping') this.#finish('checkStopped');
  }

  /** `difference` concerns the legs that could be read. */
  compareEnded(input: Extract<Input, { kind: 'compareEnded' }>): void {
    const { region, unreadable, difference, wasMisread = false } = input;
    const compared = this.#comparing.get(region);
    invariant(compared !== undefined, `region ${region} is not being compared`);
    this.#comparing.delete(region);
    this.#isLockingDue = true;
    if (input.isRejected && !this.#verified.has(region)) {
      this.#startVerifying(region);
      return;
    }
    for (const leg of legsOf(unreadable)) this.#state.members.recordError(leg, 'read');
    // A comparison stops when only one leg is still readable, so it may not reach the bad sectors of that
    // leg. The comparison after a rewrite can therefore report a leg that was not rewritten yet.
    const rewritten = this.#rewritten.get(region) ?? NO_LEGS;
    const untried = without(unreadable, rewritten);
    if (untried !== NO_LEGS && !this.#recovery.isPaused) {
      this.#rewritten.set(region, union(rewritten, untried));
      this.#queue.rewriteLocked(region, untried, () => this.#examine(region), this.#checkedLegs);
      return;
    }
    const usable = this.#state.syncMap.usableLegs(region);
    this.#recordProgress(region);
    const range = this.#state.rangeOf(region);
    // Bytes that no leg can read were recorded exactly by the salvage.
    this.#state.damage.addUnreadable(range, intersection(untried, usable));
    if (unreadable === NO_LEGS) {
      this.#state.damage.removeUnreadable(range, compared);
      this.#countPastErrors(region, compared, wasMisread);
    }
    if (unreadable === NO_LEGS && !this.#isVerified(region)) {
      this.#state.badBytes.forgetUnreadable(range);
    }
    const isRepaired = this.#evaluate(region, compared, unreadable, difference);
    if (isRepaired) this.#markForRepair(region);
    else this.#unlock(region);
  }

  /** Counts what went wrong before all `legs` could be read in the region. */
  #countPastErrors(region: RegionIndex, legs: LegMask, wasMisread: boolean): void {
    const failed = intersection(this.#verified.get(region)?.unreadable ?? NO_LEGS, legs);
    const wasRewritten = intersection(this.#rewritten.get(region) ?? NO_LEGS, legs) !== NO_LEGS;
    if (wasRewritten) this.#count('rewritten');
    if (wasMisread || (failed !== NO_LEGS && !wasRewritten)) this.#count('misread');
  }

  #recordProgress(region: RegionIndex): void {
    if (this.lockedCount === 1) this.#speed.recordIdle(this.#state.now);
    this.progress.addBytes(this.#state.geometry.lengthOf(region));
  }

  get #end(): number {
    return this.#request?.end ?? 0;
  }

  /** The legs whose wrong blocks the administrator wants overwritten: by a named leg, or by checksums. */
  get #repairedLegs(): LegMask {
    const { repairFrom = null, repairs = false } = this.#request ?? {};
    const { syncMap, sums } = this.#state;
    if (repairFrom !== null) return without(syncMap.allLegs, maskOf(repairFrom));
    return repairs && sums !== null ? syncMap.allLegs : NO_LEGS;
  }

  /** The leg that the administrator has named may have been changed on purpose. */
  get #checkedLegs(): CheckedLegs {
    const { repairFrom = null, onlyLooks = false } = this.#request ?? {};
    const named = repairFrom === null ? NO_LEGS : maskOf(repairFrom);
    return { repaired: this.#repairedLegs, kept: onlyLooks ? this.#state.syncMap.allLegs : named };
  }

  #run(): void {
    const { legs, log, now } = this.#state;
    this.#phase = 'running';
    legs.proven = maskOfLegs(this.#request?.provenLegs ?? []);
    this.#isLockingDue = true;
    if (log.traits.hasOtherWriters) this.#goesBackUntil = now + CHECK_AWAITS_MARKS_MS;
    this.#emit('checkStarted');
  }

  #refuse(): void {
    this.#phase = 'none';
    this.#emit('checkRefused');
  }

  #finish(event: 'checkFinished' | 'checkStopped'): void {
    this.#phase = 'none';
    this.#state.legs.proven = NO_LEGS;
    const { compared, skipped } = this.#tally;
    const isComplete = compared + skipped >= this.#state.geometry.regionCount;
    const trusted = this.#request?.repairFrom ?? null;
    if (event === 'checkFinished' && isComplete)
      this.#state.damage.restartCounts(without(this.#state.syncMap.allLegs, this.#leftOut));
    this.#stateWriter.writeSoon();
    const { mismatches } = this.#state.trust;
    if (event === 'checkFinished' && trusted !== null) this.#state.damage.acceptErrors(trusted);
    this.#emit(event);
    if (this.#hadUncompared && !mismatches.hasUncompared) this.#state.members.reportIfInSync();
  }

  #emit(event: CheckEvent): void {
    const { position: next, tally } = this;
    this.#state.emit({ kind: 'event', event: { event, next, tally } });
  }

  #count(result: keyof CheckTally, regions = 1): void {
    this.#tally = { ...this.#tally, [result]: (this.#tally[result] ?? 0) + regions };
    if (result !== 'skipped' && result !== 'partial') return;
    const { allLegs, onlineLegs, incompleteLegs } = this.#state.syncMap;
    this.#leftOut = union(this.#leftOut, without(allLegs, without(onlineLegs, incompleteLegs)));
  }

  #countCompared(legs: LegMask, regions = 1): void {
    this.#count('compared', regions);
    if (legs !== this.#state.syncMap.allLegs) this.#count('partial', regions);
  }

  #lockRegions(): void {
    this.#isLockingDue = false;
    if (this.waitsFor !== undefined) return;
    this.#awaitsLegs = false;
    const { now, geometry } = this.#state;
    while (
      !this.#holes.isPassing &&
      now >= this.#locksFrom &&
      this.lockedCount < this.#speed.parallelMax &&
      this.#recovery.claimedCount + this.#queue.lockedCount === 0 &&
      this.#speed.allows(now, this.lockedCount)
    ) {
      const region = this.#nextRegion();
      if (region === null) break;
      // The speed limit counts the region now, because a shared log grants the lock only later.
      this.#speed.recordStart(geometry.lengthOf(region), now);
      this.#locked.add(region);
      this.#queue.lock(region, this.#lockHolder);
      this.#holes.recordStart(this.#walk);
    }
  }

  /** Returns false if `leg` is not in sync in every region, or would not be after a power failure. */
  #makePrimary(leg: LegIndex): boolean {
    const { legs, syncMap, trust } = this.#state;
    if (leg === legs.primary) return true;
    if (!has(without(syncMap.onlineLegs, union(trust.staleLegs, syncMap.incompleteLegs)), leg))
      return false;
    this.#state.members.setPrimary(leg);
    return true;
  }

  /** True if checksums or the record of damage have something to say about the region. */
  #isVerified(region: RegionIndex): boolean {
    const { sums, damage, syncMap } = this.#state;
    const range = this.#state.rangeOf(region);
    if (sums !== null || damage.doubtedIn(range) !== NO_LEGS) return true;
    if (GRADES.some((grade) => overlaps(damage.graded(grade), range))) return true;
    // A comparison needs two legs, so only a verification can retry the bad sectors of a single one.
    return damage.unreadableIn(range) !== NO_LEGS && !hasSeveral(syncMap.usableLegs(region));
  }

  /** A verification needs one leg, a comparison several. */
  #canExamine(region: RegionIndex): boolean {
    const legs = this.#state.syncMap.usableLegs(region);
    return this.#isVerified(region) ? legs !== NO_LEGS : hasSeveral(legs);
  }

  /** The next region that can be examined, or null. */
  #nextRegion(): RegionIndex | null {
    for (; this.#cursor < this.#end; this.#cursor += 1) {
      const region = this.#cursor as RegionIndex;
      // The cursor has gone back, and the earlier request to lock this region is still unanswered.
      if (this.#locked.has(region)) return null;
      if (this.#canExamine(region)) {
        this.#cursor += 1;
        return region;
      }
      this.#begunEnd = region + 1;
      this.#count('skipped');
    }
    return null;
  }

  /**
   * If the log has refused `region`, the cursor may go back to it. The later regions that were already
   * requested are then unlocked without being examined, so that none is counted twice.
   */
  #lockEnded(region: RegionIndex, isGranted: boolean): void {
    const { now } = this.#state;
    const mayGoBack = now < this.#goesBackUntil && region >= this.#begunEnd;
    if (!isGranted && mayGoBack && region < this.#cursor) {
      this.#cursor = region;
      this.#locksFrom = now + CLAIM_EVERY_MS;
    }
    if (region >= this.#cursor) {
      if (this.lockedCount === 1) this.#speed.recordIdle(now);
      this.#unlock(region);
      return;
    }
    this.#begunEnd = Math.max(this.#begunEnd, region + 1);
    if (isGranted) this.#examine(region);
    else this.#skip(region);
  }

  #skip(region: RegionIndex): void {
    this.#count('skipped');
    this.#isLockingDue = true;
    this.#unlock(region);
  }

  #examine(region: RegionIndex): void {
    if (this.#isVerified(region)) this.#startVerifying(region);
    else this.#compare(region);
  }

  #startVerifying(region: RegionIndex): void {
    const { repairFrom: trusted = null, repairs = false, onlyLooks } = this.#request ?? {};
    this.#verify.start({
      region,
      ranges: [this.#state.rangeOf(region)],
      purpose: 'check',
      repairs: repairs || trusted !== null,
      trusted,
      onlyLooks,
      done: (result) => this.#verifyEnded(region, result),
    });
  }

  #verifyEnded(region: RegionIndex, result: Verification): void {
    const { syncMap, trust } = this.#state;
    const { right, hasDamage } = result;
    const before = this.#verified.get(region);
    const hasHealed = result.hasHealed || before?.hasHealed === true;
    const usable = syncMap.usableLegs(region);
    this.#verified.set(region, { ...result, hasHealed });
    const isGood = right === usable && usable !== NO_LEGS && !hasDamage;
    // A read-only check decides no block after a crash, so only a comparison can find a difference there.
    if ((!isGood || trust.unsettled.has(region)) && hasSeveral(usable)) {
      this.#compare(region);
      return;
    }
    this.#isLockingDue = true;
    this.#recordProgress(region);
    if (isGood) this.#countGood(region, usable, hasHealed);
    else this.#countOnlyLeg(region, usable, result);
    if (isGood && usable === syncMap.inSyncLegs(region)) trust.mismatches.remove(region);
    this.#unlock(region);
  }

  #countGood(region: RegionIndex, legs: LegMask, hasHealed: boolean): void {
    this.#countCompared(legs);
    this.#countPastErrors(region, legs, false);
    if (!hasHealed) return;
    this.#count('different');
    this.#count('repaired');
  }

  /** The region cannot be compared, and its only usable leg is not right. */
  #countOnlyLeg(
    region: RegionIndex,
    usable: LegMask,
    { unreadable, hasDamage }: Verification,
  ): void {
    for (const leg of legsOf(unreadable)) this.#state.members.recordError(leg, 'read');
    this.#queue.rewrite(this.#state.rangeOf(region), unreadable);
    if (hasDamage || unreadable !== NO_LEGS) this.#count('unreadable');
    if (hasDamage) this.#countCompared(usable);
    else this.#count('skipped');
  }

  #compare(region: RegionIndex): void {
    const { syncMap, geometry } = this.#state;
    const legs = syncMap.usableLegs(region);
    // A leg may have failed or gone offline while the region's writes ended.
    if (!hasSeveral(legs)) {
      this.#skip(region);
      return;
    }
    const length = geometry.lengthOf(region);
    this.#comparing.set(region, legs);
    this.#state.emit({
      kind: 'compareRegion',
      region,
      legs: legsOf(legs),
      offset: geometry.startOf(region),
      length,
    });
  }

  /** Records the result for the legs that are still in sync. Returns true if the region is to be repaired. */
  #evaluate(
    region: RegionIndex,
    compared: LegMask,
    unreadable: LegMask,
    difference: RegionDifference | null,
  ): boolean {
    const { syncMap, trust, members } = this.#state;
    const inSync = without(syncMap.inSyncLegs(region), members.lostLegs);
    const readable = intersection(without(compared, unreadable), inSync);
    if (unreadable !== NO_LEGS) {
      this.#count('unreadable');
      this.#state.emit({
        kind: 'event',
        event: { event: 'unreadable', region, legs: legsOf(unreadable) },
      });
    }
    // A leg with bad sectors still counts if the comparison has found a difference in its readable ones.
    const hashed = maskOfLegs(difference?.hashes.map(({ leg }) => leg) ?? []);
    const comparable = union(readable, intersection(hashed, inSync));
    if (!hasSeveral(comparable)) {
      this.#count('skipped');
      return false;
    }
    this.#countCompared(union(comparable, unreadable));
    const mismatch = difference === null ? null : differenceAmong(difference, comparable);
    if (mismatch === null) {
      this.#recordEqual(region, readable, inSync);
      return false;
    }
    this.#count('different');
    if (!trust.mismatches.isKnown(region)) this.#recordDisproved(mismatch, readable);
    this.#reportDisproved(region, mismatch, readable);
    trust.mismatches.add(region);
    trust.rewritten.noteDifference(region, endOf(mismatch) - 1);
    this.#state.eras?.noteRepair(mismatch);
    const repairs = this.#canRepair(readable);
    if (repairs) this.#countOverwritten(mismatch);
    const event = { event: 'mismatch', region, difference: mismatch, repairs } as const;
    this.#state.emit({ kind: 'event', event });
    return repairs;
  }

  /** Checksums count corrupt blocks themselves. */
  #countOverwritten({ offset, length, hashes }: RegionDifference): void {
    const { sums, damage } = this.#state;
    if (sums !== null) return;
    const good = hashes.find(({ leg }) => leg === this.#request?.repairFrom)?.sha256;
    const bad = hashes.flatMap(({ leg, sha256 }) => (sha256 === good ? [] : leg));
    damage.countOverwritten({ offset, length }, maskOfLegs(bad));
  }

  /** Equal legs can still fail a checksum together. */
  #recordEqual(region: RegionIndex, readable: LegMask, inSync: LegMask): void {
    if (readable === inSync) this.#state.trust.mismatches.remove(region);
    if (this.#verified.get(region)?.hasDamage) this.#count('outdated');
  }

  /**
   * This check has given a checksum to whatever the other legs have, so only a record keeps reads from it.
   * Nothing is overwritten, because the owner may have changed such a leg while it was not served.
   */
  #recordDisproved(mismatch: RegionDifference, readable: LegMask): void {
    const { repairFrom = null } = this.#request ?? {};
    const { damage } = this.#state;
    const { offset, length, hashes } = mismatch;
    const range = { offset, length };
    const proving = this.#provingLegs(range, readable);
    const right = new Set(hashes.flatMap(({ leg, sha256 }) => (has(proving, leg) ? sha256 : [])));
    if (repairFrom !== null || right.size !== 1) return;
    const wrong = hashes.flatMap(({ leg, sha256 }) => (right.has(sha256) ? [] : leg));
    damage.addWrong([range], maskOfLegs(wrong));
  }

  #provingLegs(range: ByteRange, readable: LegMask): LegMask {
    const { damage, legs } = this.#state;
    return without(intersection(legs.proven, readable), damage.doubtedIn(range));
  }

  /** So that the report of each check names the same leg as the status. */
  #reportDisproved(region: RegionIndex, { offset, length }: ByteRange, readable: LegMask): void {
    const { damage } = this.#state;
    const range = { offset, length };
    const wrong = intersection(damage.wrongIn(range), readable);
    const right = this.#provingLegs(range, readable);
    if (wrong === NO_LEGS || right === NO_LEGS || this.repairsFromPrimary) return;
    const found = describeFinding({ ...range, basis: 'checksum', wrong, right }, false);
    const event = { event: 'damage', region, damage: [found], isOfCheck: true } as const;
    this.#state.emit({ kind: 'event', event });
  }

  #canRepair(readable: LegMask): boolean {
    const source = this.#request?.repairFrom ?? null;
    if (source === null || this.#log.rejectsMarks) return false;
    return source === this.#state.legs.primary && has(readable, source);
  }

  #markForRepair(region: RegionIndex): void {
    const { trust, syncMap, legs } = this.#state;
    trust.expectMiss(region, without(syncMap.allLegs, maskOf(legs.primary)));
    this.#stateWriter.whenWritten((isDurable) => {
      if (isDurable) this.#repairing.add(region);
      else this.#unlock(region);
    });
  }

  /** Regions whose mark is durable go out of sync on all legs but the primary. */
  #repairMarked(): void {
    const { log, syncMap, legs, regionHash } = this.#state;
    for (const region of this.#repairing) {
      const isSafe = this.#state.marks.isSafe(log.mark(region));
      if (!isSafe && !this.#log.rejectsMarks) continue;
      this.#repairing.delete(region);
      this.#isLockingDue = true;
      const isSource = legs.primary === this.#request?.repairFrom;
      if (isSafe && isSource && !this.#state.members.hasLostPrimary) {
        this.#count('repaired');
        this.#state.trust.mismatches.remove(region);
        this.#state.overrule(region, without(syncMap.allLegs, maskOf(legs.primary)));
      } else if (regionHash.stateOf(region) === 'clean') {
        // The repair is abandoned. With the mark, the next activation would copy from whichever leg is the
        // primary.
        log.clear(region, NO_LEGS);
      }
      this.#unlock(region);
    }
  }

  #unlock(region: RegionIndex): void {
    this.#state.trust.expectMiss(region, NO_LEGS);
    this.#rewritten.delete(region);
    this.#verified.delete(region);
    this.#locked.delete(region);
    this.#queue.unlock(region);
  }
}

/** `difference` reduced to `legs`; null if these are equal. */
function differenceAmong(difference: RegionDifference, legs: LegMask): RegionDifference | null {
  const hashes = difference.hashes.filter(({ leg }) => has(legs, leg));
  const isEqual = new Set(hashes.map(({ sha256 }) => sha256)).size < 2;
  return isEqual ? null : { ...difference, hashes };
}
