/**
 * Recovery: copies regions that are out of sync from a leg that is in sync to the others.
 *
 *   nosync ─claim─▶ quiescing ─writes ended─▶ recovering ─copied─▶ dirty ─sweep─▶ clean
 *                       │ a write fails on a leg   │ copy fails
 *                       └──────────────────────────┴───▶ nosync, tried again later
 *
 * If the source cannot be read, the region is salvaged sector by sector (salvage-path.ts). With
 * checksums it is verified first, because a target may have the only right copy of a block.
 *
 * If several nodes share the log, it must grant a region before it is copied (log-claims.ts).
 *
 * How many regions are copied at the same time, and how fast, depends on clients (recovery-pace.ts).
 */

import { invariant } from '../../invariant.ts';
import type { Throttle } from '../../state/schema/throttle.ts';
import type { LegIndex, RegionIndex } from '../../units.ts';
import type { Verification, VerifyPath } from '../checksums/verify-path.ts';
import type { LegMask } from '../leg-mask.ts';
import { has, intersection, legsOf, maskOf, NO_LEGS, union, without } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import { RESUMED_EPOCH } from '../mirror-state.ts';
import type { SalvageOutcome, SalvagePath } from '../sectors/salvage-path.ts';
import type { LogClaims } from './log-claims.ts';
import { RecoveryPace } from './recovery-pace.ts';
import { RecoveryProgress } from './recovery-progress.ts';
import type { RecoveryScheduler } from './recovery-scheduler.ts';

interface RegionCopy {
  readonly source: LegIndex;
  readonly targets: LegMask;
  /** `LegSet.cacheLosses` when the copy started. */
  readonly cacheLossesAtStart: number;
}

export class RecoveryPath {
  readonly progress = new RecoveryProgress();
  readonly #state: MirrorState;
  readonly #scheduler: RecoveryScheduler;
  readonly #claims: LogClaims;
  readonly #pace: RecoveryPace;
  readonly #salvage: SalvagePath;
  readonly #verify: VerifyPath;
  readonly #copies = new Map<RegionIndex, RegionCopy>();
  /** Regions without writes in flight that the log has not granted yet. */
  readonly #ungranted = new Set<RegionIndex>();
  #isPaused = false;
  /** Regions may have become recoverable since the last search. */
  #isSearchDue = true;

  constructor(
    state: MirrorState,
    scheduler: RecoveryScheduler,
    claims: LogClaims,
    salvage: SalvagePath,
    verify: VerifyPath,
    recoveriesMax: number,
  ) {
    this.#state = state;
    this.#scheduler = scheduler;
    this.#claims = claims;
    this.#pace = new RecoveryPace('recovery', state.clientLoad, recoveriesMax);
    this.#salvage = salvage;
    this.#verify = verify;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  get throttle(): Throttle {
    return this.#pace.limit;
  }

  get isRunning(): boolean {
    return !this.#isPaused && this.#state.syncMap.recoverableCount > 0;
  }

  /** The number of regions that are quiescing or recovering. */
  get claimedCount(): number {
    const { regionHash } = this.#state;
    return regionHash.countOf('quiescing') + regionHash.countOf('recovering');
  }

  /** The number of regions that are copied before `region`, including those in progress. */
  countBefore(region: RegionIndex): number {
    const { syncMap, regionHash } = this.#state;
    if (regionHash.delaysWrites(region)) return 0;
    const isWaiting = (one: RegionIndex) =>
      syncMap.isRecoverable(one) && !regionHash.delaysWrites(one);
    return this.claimedCount + this.#scheduler.countBefore(region, syncMap.regionCount, isWaiting);
  }

  /** Ticks until a region whose copy failed is tried again; null if none failed. */
  retryIn(region: RegionIndex): number | null {
    const at = this.#scheduler.retryAt(region);
    return at === null ? null : Math.max(0, at - this.#state.now);
  }

  pause(): void {
    this.#isPaused = true;
    this.#salvage.isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#salvage.isPaused = false;
    this.retryFailed();
  }

  /** Tries regions whose copy failed without waiting any longer. */
  retryFailed(): void {
    this.#isSearchDue = true;
    this.#scheduler.clearFailures();
  }

  /** Other nodes have changed or claimed the region. */
  learn(region: RegionIndex): void {
    const { syncMap, regionHash, log, now } = this.#state;
    this.#isSearchDue = true;
    if (!syncMap.isRecoverable(region)) {
      this.#scheduler.recordSuccess(region);
      return;
    }
    const isWritten = regionHash.writtenAt(region) !== null;
    if (log.admits(region) || !isWritten || this.#isPaused || !this.#isFree(region)) return;
    if (this.#scheduler.hasJustFailed(region, now)) return;
    if (regionHash.claim(region)) this.#ungranted.add(region);
  }

  setThrottle(throttle: Throttle): void {
    this.#pace.setLimit(throttle, this.#state.now);
    this.#isSearchDue = true;
  }

  tick(): void {
    this.#isSearchDue = true;
    if (this.isRunning) this.progress.sample(this.#state.now);
    else this.progress.restart(this.#state.now);
  }

  /** Runs at the end of each step: copies regions whose writes have ended, and claims more. */
  startCopies(): void {
    const { drainedRegions } = this.#state;
    while (drainedRegions.length > 0) this.#ungranted.add(drainedRegions.shift() as RegionIndex);
    if (this.#ungranted.size > 0) for (const region of this.#ungranted) this.#claimInLog(region);
    const { regionHash, now, syncMap } = this.#state;
    if (!this.#isSearchDue || this.#isPaused || !this.#state.isMarkSafe(RESUMED_EPOCH)) return;
    this.#isSearchDue = false;
    while (
      syncMap.recoverableCount > this.claimedCount &&
      this.claimedCount < this.#pace.parallelMax &&
      this.#pace.allows(now, this.#copies.size)
    ) {
      const region = this.#nextRegion();
      if (region === null) return;
      if (regionHash.claim(region)) this.#claimInLog(region);
    }
  }

  #claimInLog(region: RegionIndex): void {
    const verdict = this.#claims.claim(region);
    if (verdict === 'later') {
      this.#ungranted.add(region);
      return;
    }
    this.#ungranted.delete(region);
    if (verdict === 'yes') {
      this.#copy(region);
    } else {
      const { syncMap, now } = this.#state;
      if (syncMap.isRecoverable(region)) {
        this.#scheduler.recordFailure(region, now, syncMap.outOfSyncLegs(region));
      }
      this.#isSearchDue = true;
      this.#complete(region, NO_LEGS, NO_LEGS);
    }
  }

  copyEnded(region: RegionIndex, readFailed: boolean, failedTargets: LegMask): void {
    const copy = this.#copies.get(region);
    invariant(copy !== undefined, `region ${region} is not being copied`);
    if (readFailed) this.#state.recordLegError(copy.source, 'sync');
    for (const leg of legsOf(failedTargets)) this.#state.recordLegError(leg, 'sync');
    const targets = without(copy.targets, failedTargets);
    if (!readFailed || targets === NO_LEGS) {
      const isRead = !readFailed && has(this.#state.syncMap.inSyncLegs(region), copy.source);
      if (isRead && targets !== NO_LEGS) this.#forgetUnreadable(region);
      const suppliers = maskOf(copy.source);
      this.#endCopy(region, copy, { isComplete: isRead, suppliers, failedTargets });
      return;
    }
    this.#salvageCopy(region, copy, copy.source, failedTargets);
  }

  #salvageCopy(
    region: RegionIndex,
    copy: RegionCopy,
    suspect: LegIndex | null,
    failedTargets: LegMask,
  ): void {
    const targets = without(copy.targets, failedTargets);
    const done = (outcome: SalvageOutcome): void => {
      const failed = union(failedTargets, intersection(outcome.failedTargets, targets));
      this.#endCopy(region, copy, { ...outcome, failedTargets: failed });
    };
    this.#salvage.start({ region, suspect, targets, done });
  }

  #forgetUnreadable(region: RegionIndex): void {
    this.#state.badBytes.forgetUnreadable(this.#state.rangeOf(region));
  }

  /** The copy counts unless one of its legs may have lost cached writes meanwhile. */
  #endCopy(region: RegionIndex, copy: RegionCopy, outcome: SalvageOutcome): void {
    const { isComplete, suppliers, failedTargets } = outcome;
    const { now, legs } = this.#state;
    this.#copies.delete(region);
    this.#isSearchDue = true;
    if (this.#copies.size === 0) this.#pace.recordIdle(now);
    if (failedTargets !== NO_LEGS) this.#keepMarked(region, failedTargets);
    const lossy = legs.legsWithCacheLossSince(copy.cacheLossesAtStart);
    const isValid = isComplete && intersection(lossy, union(copy.targets, suppliers)) === NO_LEGS;
    this.#complete(region, copy.targets, isValid ? without(copy.targets, failedTargets) : NO_LEGS);
  }

  /** Keeps other nodes from copying the region while the failed copy may still take effect. */
  #keepMarked(region: RegionIndex, failedTargets: LegMask): void {
    const { log, regionHash } = this.#state;
    this.#state.recordFailedWrite(region, failedTargets);
    regionHash.recordMark(region, log.mark(region));
  }

  /** Ends the recovery of a region; of `targets`, the legs `recovered` are in sync now. */
  #complete(region: RegionIndex, targets: LegMask, recovered: LegMask): void {
    const { syncMap, regionHash, now, geometry, legs, damage, differing } = this.#state;
    syncMap.setInSync(region, recovered);
    this.#state.log.complete(region, syncMap.outOfSyncLegs(region));
    legs.copied(recovered);
    const isInSync = syncMap.isInSync(region);
    // A leg that was outvoted is the source only if no other one is left.
    if (recovered !== NO_LEGS && this.#state.sums === null && !differing.has(region)) {
      damage.remove(this.#state.rangeOf(region), syncMap.allLegs);
    }
    if (recovered !== targets) {
      this.#scheduler.recordFailure(region, now, without(targets, recovered));
    } else if (recovered !== NO_LEGS) {
      this.#scheduler.recordSuccess(region);
      this.progress.addBytes(geometry.lengthOf(region));
    }
    const released = regionHash.endCopy(region, isInSync ? 'copySucceeds' : 'copyFails');
    this.#state.release(released);
    if (recovered !== NO_LEGS) this.#state.reportIfInSync();
  }

  /** Starts a copy. Completes without one if legs went offline since the region was claimed. */
  #copy(region: RegionIndex): void {
    const { syncMap, legs, geometry, now } = this.#state;
    const [source] = this.#state.sourcesOf(region);
    const targets = intersection(syncMap.outOfSyncLegs(region), syncMap.onlineLegs);
    if (source === undefined || targets === NO_LEGS) {
      this.#complete(region, NO_LEGS, NO_LEGS);
      return;
    }
    this.#pace.recordStart(geometry.lengthOf(region), now);
    const copy = { source, targets, cacheLossesAtStart: legs.cacheLosses };
    if (this.#state.sums === null) {
      this.#emitCopy(region, copy);
      return;
    }
    this.#copies.set(region, copy);
    const ranges = [this.#state.rangeOf(region)];
    const done = (result: Verification): void => this.#copyVerified(region, copy, result);
    this.#verify.start({ region, ranges, purpose: 'copy', repairs: false, trusted: null, done });
  }

  #copyVerified(region: RegionIndex, copy: RegionCopy, { right, isWithheld }: Verification): void {
    const sources = this.#state.sourcesOf(region);
    const source = sources.find((leg) => has(right, leg));
    const isOnline = without(copy.targets, this.#state.syncMap.onlineLegs) === NO_LEGS;
    if (isOnline && source !== undefined) {
      this.#emitCopy(region, { ...copy, source });
    } else if (isOnline && !isWithheld) {
      this.#salvageCopy(region, copy, null, NO_LEGS);
    } else {
      this.#endCopy(region, copy, {
        isComplete: false,
        suppliers: NO_LEGS,
        failedTargets: NO_LEGS,
      });
    }
  }

  #emitCopy(region: RegionIndex, copy: RegionCopy): void {
    const { geometry } = this.#state;
    this.#copies.set(region, copy);
    this.#state.emit({
      kind: 'copyRegion',
      region,
      source: copy.source,
      targets: legsOf(copy.targets),
      offset: geometry.startOf(region),
      length: geometry.lengthOf(region),
    });
  }

  /** True if the time decides when the next region is copied, so that ticks should be frequent. */
  get isRateLimited(): boolean {
    return this.isRunning && this.#pace.isRateLimited;
  }

  #isFree(region: RegionIndex): boolean {
    return !this.#state.regionHash.delaysWrites(region) && this.#state.hasSafeMark(region);
  }

  #nextRegion(): RegionIndex | null {
    const { syncMap, log, now } = this.#state;
    const isFree = (region: RegionIndex) => this.#isFree(region) && log.admits(region);
    const canClaim = (region: RegionIndex) => syncMap.isRecoverable(region) && isFree(region);
    const legs = without(syncMap.onlineLegs, this.#scheduler.waitingLegs(now));
    return this.#scheduler.next(now, canClaim, (from) => {
      let region = syncMap.nextRecoverable(from, legs);
      while (region !== null && !isFree(region)) region = syncMap.nextRecoverable(region + 1, legs);
      return region;
    });
  }
}

const STALL_AFTER = 30_000;

/**
 * Emits an event when recovery starts, and one when no region was recovered for STALL_AFTER. The
 * end is reported as `inSync`.
 */
export class RecoveryMonitor {
  readonly #state: MirrorState;
  readonly #recovery: RecoveryPath;
  #hasStarted = false;
  #isStalled = false;
  #recoveredBytes = 0;
  #regionsLeft = 0;
  #lastProgress = 0;

  constructor(state: MirrorState, recovery: RecoveryPath) {
    this.#state = state;
    this.#recovery = recovery;
  }

  /** Runs at the end of each step. */
  update(): void {
    const { syncMap, now } = this.#state;
    if (syncMap.recoverableCount === 0) {
      this.#hasStarted = false;
      return;
    }
    const { isPaused, claimedCount, progress } = this.#recovery;
    if (isPaused) {
      this.#lastProgress = now;
      return;
    }
    if (!this.#hasStarted && claimedCount > 0) {
      this.#hasStarted = true;
      this.#recordProgress(progress.recoveredBytes);
      this.#emit('recoveryStarted');
    }
    // Other nodes may copy instead of this one.
    const hasFewer = syncMap.recoverableCount < this.#regionsLeft;
    this.#regionsLeft = syncMap.recoverableCount;
    if (progress.recoveredBytes !== this.#recoveredBytes || hasFewer) {
      this.#recordProgress(progress.recoveredBytes);
    }
    if (!this.#hasStarted || this.#isStalled || now - this.#lastProgress < STALL_AFTER) return;
    this.#isStalled = true;
    this.#emit('recoveryStalled');
  }

  #recordProgress(recoveredBytes: number): void {
    this.#recoveredBytes = recoveredBytes;
    this.#lastProgress = this.#state.now;
    this.#isStalled = false;
  }

  #emit(event: 'recoveryStarted' | 'recoveryStalled'): void {
    const regions = this.#state.syncMap.recoverableCount;
    this.#state.emit({ kind: 'event', event: { event, regions } });
  }
}
