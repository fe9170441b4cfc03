/**
 * Recovery: copies regions that are out of sync from a leg that is in sync to the others.
 *
 *   nosync ─claim─▶ quiescing ─writes ended─▶ recovering ─copied─▶ dirty ─sweep─▶ clean
 *                       │ a write fails on a leg   │ copy fails
 *                       └──────────────────────────┴───▶ nosync, tried again later
 *
 * A target may have the only right copy of a block, so wrong data is never copied over it:
 *
 *   settle ─▶ copy ─ wrong or failing its sum ─▶ verify (both in verify-path.ts) ─▶ copy
 *               └ unreadable, or still wrong ─▶ salvage sector by sector (salvage-path.ts)
 *
 * After a crash, a region that clients have just written is compared first, and only its differing blocks
 * are copied. That needs no flush, which would take long beside these clients (unflushed-blocks.ts).
 *
 * With checksums the copy verifies what it reads, and computes the sums that are unknown.
 *
 * A leg that has failed gets one region at a time, until it has flushed one (leg-trials.ts).
 *
 * A write does not wait long for a copy to legs that are being filled: the copy then does not count
 * (write/filling-legs.ts).
 *
 * If several nodes share the log, it must grant a region before it is copied (log-claims.ts).
 *
 * How many regions are copied at the same time, and how fast, depends on clients (recovery-speed.ts).
 */

import { type ByteRange, overlaps, unitsOf } from '../../core/byte-ranges.ts';
import { invariant } from '../../core/invariant.ts';
import { type Sums, UNKNOWN_SUM } from '../../core/sums.ts';
import { byteCount, byteOffset, type LegIndex, type RegionIndex } from '../../core/units.ts';
import type { Throttle } from '../../schema/throttle.ts';
import type { Verification } from '../checksums/heal-path.ts';
import type { VerifyPath } from '../checksums/verify-path.ts';
import type { Input } from '../input.ts';
import type { LegMask } from '../leg-mask.ts';
import { has, intersection, legsOf, maskOf, NO_LEGS, union, without } from '../leg-mask.ts';
import type { LogEpoch } from '../log/dirty-log.ts';
import { RESUMED_EPOCH } from '../log/marks.ts';
import { TRACKED_MAX } from '../log/sweep-path.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { Overwrite } from '../repair/overwrite.ts';
import { permitOverwrite } from '../repair/overwrite-gate.ts';
import type { SalvageOutcome } from '../repair/salvage-job.ts';
import type { SalvagePath } from '../repair/salvage-path.ts';
import type { FlushPath } from '../write/flush-path.ts';
import type { LogClaims } from './log-claims.ts';
import type { RecoveryScheduler } from './recovery-scheduler.ts';
import { RecoverySpeed } from './recovery-speed.ts';
import type { RegionWalk, SharedHoles } from './shared-holes.ts';
import { SpeedMeter } from './speed-meter.ts';

/** The effect in flight, and the pieces after it. */
interface CopyPass {
  readonly source: LegIndex;
  readonly piece: ByteRange;
  readonly rest: Iterator<ByteRange>;
}

interface RegionCopy {
  readonly region: RegionIndex;
  targets: LegMask;
  /** The targets for which this copy is a trial. */
  readonly tried: LegMask;
  /** `LegSet.cacheLosses` when the copy started. */
  readonly cacheLossesAtStart: number;
  readonly takeoversAtStart: number;
  /** The targets that have neither failed nor been found equal. */
  lacking: LegMask;
  failedTargets: LegMask;
  /** The unconfirmed legs that were found to have the settled data. */
  equal: LegMask;
  isVerified: boolean;
  /** The blocks that may be copied without a flush before; null: all of the region. */
  differing: readonly ByteRange[] | null;
  pass: CopyPass | null;
  /** The data was copied, and the flush of its trial is in flight. */
  awaitsTrial: boolean;
  /** Its claim has ended, and writes go on beside it. */
  isLate: boolean;
  /** The reads that continue when it has ended; see `delaysRead`. */
  readonly waitingReads: (() => void)[];
}

/** The parts of the engine that work on the legs of a claimed region. */
interface RecoveryParts {
  readonly verify: VerifyPath;
  readonly salvage: SalvagePath;
  readonly flushes: FlushPath;
  readonly holes: SharedHoles;
}

export class RecoveryPath {
  readonly progress = new SpeedMeter();
  readonly #state: MirrorState;
  readonly #scheduler: RecoveryScheduler;
  readonly #claims: LogClaims;
  readonly #speed: RecoverySpeed;
  readonly #salvage: SalvagePath;
  readonly #verify: VerifyPath;
  readonly #flushes: FlushPath;
  readonly #holes: SharedHoles;
  readonly #walk: RegionWalk;
  readonly #copies = new Map<RegionIndex, RegionCopy>();
  /** Regions without writes in flight that the log has not granted yet. */
  readonly #ungranted = new Set<RegionIndex>();
  #isPaused = false;
  /** Regions may have become recoverable since the last search. */
  #isSearchDue = true;
  /** A search that finds no region with data visits all regions, so it is made once in a tick. */
  #foundNoDataAt = -1;

  constructor(
    state: MirrorState,
    scheduler: RecoveryScheduler,
    claims: LogClaims,
    { verify, salvage, flushes, holes }: RecoveryParts,
    recoveriesMax: number,
  ) {
    this.#state = state;
    this.#scheduler = scheduler;
    this.#claims = claims;
    this.#speed = new RecoverySpeed('recovery', state.clientLoad, recoveriesMax);
    this.#salvage = salvage;
    this.#verify = verify;
    this.#flushes = flushes;
    this.#holes = holes;
    this.#walk = {
      speed: this.#speed,
      next: () => {
        const hasRoom = state.regionHash.trackedCount < TRACKED_MAX;
        if (!hasRoom || this.#isPaused || this.#hasDataFirst(this.#workingLegs)) return null;
        return state.syncMap.nextRecoverable(scheduler.cursor, this.#workingLegs);
      },
      mayPass: (region) => state.syncMap.isRecoverable(region) && state.marks.hasSafeMark(region),
      pass: (first, end, _, since) => this.#passHole(first, end, since),
      resume: () => {
        this.#isSearchDue = true;
        // Before a check, which would skip the regions that are left.
        this.startCopies();
      },
    };
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  get throttle(): Throttle {
    return this.#speed.limit;
  }

  get isRunning(): boolean {
    return !this.#isPaused && this.regionsLeft > 0;
  }

  /** Leaves out the regions that only failing legs lack. Beside such a leg, it is an upper bound. */
  get regionsLeft(): number {
    const { syncMap, legs } = this.#state;
    const { failingLegs } = legs.trials;
    if (failingLegs === NO_LEGS) return syncMap.recoverableCount;
    const others = legsOf(without(syncMap.targetLegs, failingLegs));
    const lacked = others.reduce((sum, leg) => sum + syncMap.outOfSyncCount(leg), 0);
    return Math.min(lacked, syncMap.recoverableCount);
  }

  get #promptTargets(): LegMask {
    return without(this.#state.syncMap.targetLegs, this.#state.filling.stalledLegs);
  }

  /** The targets that need no trial. */
  get #workingLegs(): LegMask {
    return without(this.#promptTargets, this.#state.legs.trials.legs);
  }

  /** The targets whose trial is due, and not in flight. */
  get #legsToTry(): LegMask {
    const { legs, now } = this.#state;
    let due = intersection(legs.trials.dueLegs(now), this.#promptTargets);
    for (const { tried } of this.#copies.values()) due = without(due, tried);
    return due;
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
    const claimed = [...regionHash.trackedRegions()].filter(
      (one) => regionHash.delaysWrites(one) && syncMap.isRecoverable(one),
    );
    const countWaiting = (first: number, end: number): number =>
      syncMap.countRecoverable(first, end) -
      claimed.filter((one) => one >= first && one < end).length;
    return (
      this.claimedCount + this.#scheduler.countBefore(region, syncMap.regionCount, countWaiting)
    );
  }

  isCopyingFrom(leg: LegIndex): boolean {
    return [...this.#copies.values()].some(({ pass }) => pass?.source === leg);
  }

  /**
   * A target can take over while its copy is in flight. That copy may still bring it a write that a
   * crash has interrupted, so a client would first read the old data, and then the new. Returns true
   * if `resume` is called when such a copy of `range` has ended.
   */
  delaysRead(range: ByteRange, resume: () => void): boolean {
    const copy = this.#findCopyToPrimary(range);
    copy?.waitingReads.push(resume);
    return copy !== undefined;
  }

  /** True while `delaysRead` would be. */
  mayChangePrimary(range: ByteRange): boolean {
    return this.#findCopyToPrimary(range) !== undefined;
  }

  #findCopyToPrimary(range: ByteRange): RegionCopy | undefined {
    const state = this.#state;
    for (const copy of this.#copies.values()) {
      const changesPrimary = this.#isOutdated(copy) && has(copy.lacking, state.legs.primary);
      if (changesPrimary && overlaps([state.rangeOf(copy.region)], range)) return copy;
    }
    return undefined;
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

  /** Tries regions and legs whose copy failed without waiting any longer. */
  retryFailed(): void {
    this.#isSearchDue = true;
    this.#scheduler.clearFailures();
    const { legs, syncMap } = this.#state;
    legs.trials.clearFailures();
    // No copy would ever end the trial of a leg that lacks nothing.
    legs.trials.end(without(legs.trials.legs, syncMap.incompleteLegs));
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
    this.#speed.setLimit(throttle, this.#state.now);
    this.#isSearchDue = true;
  }

  tick(): void {
    this.#isSearchDue = true;
    if (this.isRunning) this.progress.sample(this.#state.now);
    else this.progress.restart(this.#state.now);
  }

  /** Releases the writes that have waited too long for a copy to legs that are being filled. */
  passLateLegs(): void {
    const { regionHash, syncMap, filling } = this.#state;
    for (const copy of this.#copies.values()) {
      const { region, targets } = copy;
      const write = regionHash.firstDelayedWrite(region);
      if (write === undefined || copy.isLate || (copy.pass === null && !copy.awaitsTrial)) continue;
      const passed = filling.legsToPass(write.request.since);
      if (without(targets, intersection(passed, syncMap.behindLegs(region))) !== NO_LEGS) continue;
      copy.isLate = true;
      this.#complete(region, NO_LEGS, NO_LEGS);
      filling.beginLate(targets, [region]);
    }
  }

  /** Runs at the end of each step: copies regions whose writes have ended, and claims more. */
  startCopies(): void {
    const { drainedRegions } = this.#state;
    while (drainedRegions.length > 0) this.#ungranted.add(drainedRegions.shift() as RegionIndex);
    if (this.#ungranted.size > 0) for (const region of this.#ungranted) this.#claimInLog(region);
    const { regionHash, now, syncMap } = this.#state;
    if (!this.#isSearchDue || this.#isPaused || !this.#state.marks.isSafe(RESUMED_EPOCH)) return;
    this.#isSearchDue = false;
    while (
      !this.#holes.isPassing &&
      syncMap.recoverableCount > this.claimedCount &&
      this.claimedCount < this.#speed.parallelMax &&
      this.#speed.allows(now, this.#copies.size)
    ) {
      const region = this.#nextRegion();
      if (region === null) return;
      if (regionHash.claim(region)) this.#claimInLog(region);
      this.#holes.recordStart(this.#walk);
    }
  }

  /** The regions end like copied ones, because a hole may be in the cache of a leg only. */
  #passHole(first: RegionIndex, end: number, since: LogEpoch): void {
    const { syncMap, regionHash, log } = this.#state;
    this.#scheduler.skipTo(end);
    for (let region = first; region < end; region = (region + 1) as RegionIndex) {
      const lacking = without(this.#workingLegs, syncMap.inSyncLegs(region));
      regionHash.claim(region);
      this.#complete(region, lacking, lacking, syncMap.onlineLegs);
    }
    log.pass?.({ region: first, end, outOfSync: syncMap.outOfSyncLegs(first), since });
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

  copyEnded(input: Extract<Input, { kind: 'copyEnded' }>): void {
    const { region, readFailed, isDamaged = false, failedTargets, sums } = input;
    const copy = this.#copies.get(region);
    invariant(copy?.pass != null, `region ${region} is not being copied`);
    const { pass } = copy;
    const { source, piece } = pass;
    copy.pass = null;
    if (readFailed) this.#state.members.recordError(source, 'sync');
    for (const leg of legsOf(failedTargets)) this.#state.members.recordError(leg, 'sync');
    copy.failedTargets = union(copy.failedTargets, failedTargets);
    copy.lacking = without(copy.lacking, failedTargets);
    const isInSync = has(this.#state.syncMap.inSyncLegs(region), source);
    if (copy.isLate) this.#endCopy(copy, false);
    else if (copy.lacking === NO_LEGS) this.#endCopy(copy, !readFailed && isInSync, maskOf(source));
    else if (readFailed) this.#salvageCopy(copy, source);
    else if (isDamaged) this.#passOverDamage(copy);
    else if (!isInSync) this.#endCopy(copy, false);
    else if (input.isUnexplained) this.#copyAgainAndSave(copy, pass);
    else {
      this.#state.damage.removeUnreadable(piece, maskOf(source));
      this.#learnAndGoOn(copy, pass, sums);
    }
  }

  /** Somebody may have written to a target while its server was down, for example in a rescue system. */
  #copyAgainAndSave(copy: RegionCopy, pass: CopyPass): void {
    this.#state.trust.keepDifferences([pass.piece], copy.lacking);
    this.#copyPiece(copy, pass);
  }

  #learnAndGoOn(copy: RegionCopy, { source, piece, rest }: CopyPass, sums?: Sums): void {
    const next = (): void => this.#copyNext(copy, source, rest);
    const definesData = (): boolean => this.#definesData(copy, source);
    if (sums === undefined || !definesData()) next();
    else this.#state.sums?.learn(piece, sums, definesData, next);
  }

  /** The only leg in sync has the mirror's data by definition; of several, a check must find that out. */
  #definesData(copy: RegionCopy, source: LegIndex): boolean {
    const { region, targets, failedTargets, cacheLossesAtStart } = copy;
    const { syncMap, legs, damage, trust } = this.#state;
    // A target that has failed the copy may still take over with its own bytes, if it is unconfirmed.
    const copied = without(targets, failedTargets);
    if (without(syncMap.currentLegs(region), copied) !== maskOf(source)) return false;
    // So may one that loses the copy with its cache. Free space needs no sum that it would then fail.
    const unconfirmed = intersection(copied, syncMap.unconfirmedLegs(region));
    if (trust.differsInFreeSpace && unconfirmed !== NO_LEGS) return false;
    const doubted = damage.doubtedIn(this.#state.rangeOf(region));
    const unsure = union(legs.legsWithCacheLossSince(cacheLossesAtStart), doubted);
    return syncMap.inSyncLegs(region) === maskOf(source) && !has(unsure, source);
  }

  #salvageCopy(copy: RegionCopy, suspect: LegIndex | null): void {
    const { region, lacking: targets } = copy;
    if (copy.differing !== null) {
      this.#flushAndSettle(copy);
      return;
    }
    if (this.#isOutdated(copy)) {
      this.#endCopy(copy, false);
      return;
    }
    const done = ({ isComplete, suppliers, failedTargets }: SalvageOutcome): void => {
      copy.failedTargets = union(copy.failedTargets, intersection(failedTargets, targets));
      this.#endCopy(copy, isComplete, suppliers);
    };
    this.#salvage.start({ region, suspect, targets, done });
  }

  /** A power failure would bring wrong data back, so its record ends only after a flush. */
  #endCopy(copy: RegionCopy, isComplete: boolean, suppliers: LegMask = NO_LEGS): void {
    const doubted = this.#state.damage.doubtedIn(this.#state.rangeOf(copy.region));
    if (isComplete && intersection(doubted, copy.targets) !== NO_LEGS) {
      this.#flushes.flush(() => this.#countCopy(copy, true, suppliers));
    } else if (isComplete && without(copy.tried, copy.failedTargets) !== NO_LEGS) {
      copy.awaitsTrial = true;
      this.#flushes.flushLegs(copy.tried, () => this.#countCopy(copy, true, suppliers));
    } else {
      this.#countCopy(copy, isComplete, suppliers);
    }
  }

  /** An unconfirmed leg has taken over, so the copy may have the data of the former primary. */
  #isOutdated(copy: RegionCopy): boolean {
    return this.#state.trust.takeovers !== copy.takeoversAtStart;
  }

  /** The copy counts for a target unless that, or a supplier, may have lost cached writes meanwhile. */
  #countCopy(copy: RegionCopy, isComplete: boolean, suppliers: LegMask): void {
    const { region, targets, failedTargets } = copy;
    const { now, legs } = this.#state;
    this.#copies.delete(region);
    this.#isSearchDue = true;
    if (this.#copies.size === 0) this.#speed.recordIdle(now);
    const lossy = legs.legsWithCacheLossSince(copy.cacheLossesAtStart);
    const isValid =
      isComplete && !this.#isOutdated(copy) && intersection(lossy, suppliers) === NO_LEGS;
    const recovered = without(targets, union(failedTargets, lossy));
    legs.trials.begin(intersection(failedTargets, this.#state.syncMap.onlineLegs));
    legs.trials.recordFailure(without(targets, recovered), now);
    if (isValid) legs.trials.end(intersection(copy.tried, recovered));
    if (copy.isLate) this.#state.filling.endLate(targets, [region]);
    else this.#complete(region, targets, isValid ? recovered : NO_LEGS, copy.equal);
    if (failedTargets !== NO_LEGS) this.#keepMarked(region, failedTargets);
    for (const resume of copy.waitingReads) resume();
  }

  /**
   * Keeps other nodes from copying the region while the failed copy may still take effect. Call it after
   * `#complete`, which leaves a mark if another target has the copy. A new mark would say that no leg was
   * written yet, so that target would stay in sync if it lost its cache (`Marks.unflushedRegions`).
   */
  #keepMarked(region: RegionIndex, failedTargets: LegMask): void {
    const { log, regionHash } = this.#state;
    this.#state.marks.recordFailedWrite(region, failedTargets);
    regionHash.recordMark(region, log.mark(region));
  }

  /** Ends the recovery of a region; of `targets`, the legs `recovered` are in sync now. `equal`: see `RegionCopy`. */
  #complete(region: RegionIndex, targets: LegMask, recovered: LegMask, equal = NO_LEGS): void {
    const { syncMap, regionHash, now, geometry, trust } = this.#state;
    trust.recover(region, recovered);
    if (recovered !== NO_LEGS) this.#state.settle(region, equal);
    this.#state.log.complete(region, syncMap.outOfSyncLegs(region));
    const isInSync = syncMap.isInSync(region);
    if (recovered !== targets) {
      this.#scheduler.recordFailure(region, now, without(targets, recovered));
    } else if (recovered !== NO_LEGS) {
      this.#scheduler.recordSuccess(region);
      this.progress.addBytes(geometry.lengthOf(region));
    }
    const released = regionHash.endCopy(region, isInSync ? 'copySucceeds' : 'copyFails');
    this.#state.release(released);
    if (recovered !== NO_LEGS) this.#state.members.reportIfInSync();
  }

  /** Starts a copy. Completes without one if legs failed or went offline since the region was claimed. */
  #copy(region: RegionIndex): void {
    const { syncMap, legs, geometry, now, trust, regionHash } = this.#state;
    const outOfSync = syncMap.outOfSyncLegs(region);
    const tried = intersection(outOfSync, this.#legsToTry);
    const targets = union(intersection(outOfSync, this.#workingLegs), tried);
    if (syncMap.usableLegs(region) === NO_LEGS || targets === NO_LEGS) {
      this.#complete(region, NO_LEGS, NO_LEGS);
      return;
    }
    // The log forgets that the region was torn once any leg has been copied.
    const torn = intersection(this.#state.log.tornLegs?.(region) ?? NO_LEGS, outOfSync);
    if (torn !== NO_LEGS) trust.keepDifferences([geometry.rangeOf(region)], without(torn, targets));
    this.#speed.recordStart(geometry.lengthOf(region), now);
    const copy: RegionCopy = {
      region,
      targets,
      tried,
      cacheLossesAtStart: legs.cacheLosses,
      takeoversAtStart: trust.takeovers,
      lacking: targets,
      failedTargets: NO_LEGS,
      equal: NO_LEGS,
      isVerified: false,
      differing: null,
      pass: null,
      awaitsTrial: false,
      isLate: false,
      waitingReads: [],
    };
    this.#copies.set(region, copy);
    const mayLoseWrites = regionHash.writtenAt(region) !== null || trust.hasOldCache(region);
    const hasUnconfirmed = intersection(targets, syncMap.unconfirmedLegs(region)) !== NO_LEGS;
    if (mayLoseWrites && hasUnconfirmed) this.#compareFirst(copy);
    else this.#settleCopy(copy);
  }

  #compareFirst(copy: RegionCopy): void {
    const { region, targets } = copy;
    this.#verify.compare(region, targets, (found) => {
      const lacking = without(targets, found?.equal ?? NO_LEGS);
      const unconfirmed = intersection(lacking, this.#state.syncMap.unconfirmedLegs(region));
      // A leg that is behind needs all of the region, which no unconfirmed leg may get yet.
      if (found === null || (unconfirmed !== NO_LEGS && unconfirmed !== lacking)) {
        this.#flushAndSettle(copy);
        return;
      }
      if (unconfirmed !== NO_LEGS) copy.differing = found.differing;
      this.#copyRest(copy, found.equal);
    });
  }

  /**
   * An unconfirmed target may take over at any moment. If the source lost its cache during the copy, the
   * target would get older data over a write that was acknowledged.
   */
  #flushAndSettle(copy: RegionCopy): void {
    copy.differing = null;
    this.#flushes.flush((outcome) =>
      outcome === 'failed' ? this.#endCopy(copy, false) : this.#settleCopy(copy),
    );
  }

  #settleCopy(copy: RegionCopy): void {
    this.#verify.settle(copy.region, (equal) => this.#copyRest(copy, equal), copy.targets);
  }

  /** `equal`: the targets that need no copy; null: the region could not be settled. */
  #copyRest(copy: RegionCopy, equal: LegMask | null): void {
    const { region } = copy;
    copy.targets = without(copy.targets, this.#state.trust.spareHeld(region, copy.targets));
    copy.equal = equal ?? NO_LEGS;
    copy.lacking = without(copy.targets, copy.equal);
    if (copy.targets === NO_LEGS) this.#scheduler.recordSuccess(region);
    if (equal !== null && copy.targets !== NO_LEGS) this.#copyFromBest(copy);
    else this.#endCopy(copy, false);
  }

  #copyFromBest(copy: RegionCopy): void {
    const { sums, damage } = this.#state;
    const range = this.#state.rangeOf(copy.region);
    const [source] = this.#state.sourcesOf(copy.region);
    if (source === undefined || this.#isOutdated(copy)) this.#endCopy(copy, false);
    else if (has(damage.wrongIn(range), source)) this.#passOverDamage(copy);
    else if (copy.lacking === NO_LEGS) this.#copyNext(copy, source, [].values());
    else if (copy.differing !== null) this.#copyNext(copy, source, copy.differing.values());
    else if (sums === null) this.#copyNext(copy, source, [range].values());
    else this.#copyNext(copy, source, unitsOf(range, sums.layout.pageBytes));
  }

  /** The best source has a wrong block. A verification may heal it, or find a better source. */
  #passOverDamage(copy: RegionCopy): void {
    if (copy.differing !== null) {
      this.#flushAndSettle(copy);
      return;
    }
    if (copy.isVerified) {
      this.#salvageCopy(copy, null);
      return;
    }
    copy.isVerified = true;
    const { region } = copy;
    const ranges = [this.#state.rangeOf(region)];
    const done = ({ equal }: Verification): void => {
      // It may have found a target that must be held.
      const held = this.#state.trust.spareHeld(region, copy.targets);
      [copy.targets, copy.lacking] = [without(copy.targets, held), without(copy.lacking, held)];
      if (equal === null || copy.targets === NO_LEGS) this.#endCopy(copy, false);
      else this.#copyFromBest(copy);
    };
    const request = { region, ranges, targets: copy.lacking, repairs: false, trusted: null };
    this.#verify.start({ ...request, purpose: 'copy', done });
  }

  #copyNext(copy: RegionCopy, source: LegIndex, rest: Iterator<ByteRange>): void {
    const state = this.#state;
    const { region } = copy;
    const next = rest.next();
    if (next.done === true) {
      state.badBytes.forgetUnreadable(state.rangeOf(region));
      this.#endCopy(copy, true, maskOf(source));
      return;
    }
    this.#copyPiece(copy, { source, piece: next.value, rest });
  }

  #copyPiece(copy: RegionCopy, { source, piece, rest }: CopyPass): void {
    const [state, { region }] = [this.#state, copy];
    const emit = (permit: Overwrite): void => {
      const isAway = without(copy.lacking, state.syncMap.onlineLegs) !== NO_LEGS;
      if (isAway || !has(state.syncMap.usableLegs(region), source)) {
        this.#endCopy(copy, false);
        return;
      }
      copy.pass = { source, piece, rest };
      const range = { offset: byteOffset(piece.offset), length: byteCount(piece.length) };
      const sums = state.expectedSums(piece);
      const areUnconfirmed =
        without(copy.lacking, state.syncMap.unconfirmedLegs(region)) === NO_LEGS;
      const compares = areUnconfirmed && copy.differing === null;
      const options = { ...(sums && { sums }), ...(compares && { compares }) };
      state.emit({ kind: 'copyRegion', region, source, ...range, ...options, ...permit });
    };
    const request = { region, range: piece, targets: copy.lacking, reason: 'resync' } as const;
    const ask = (): void =>
      permitOverwrite(
        state,
        { ...request, leaving: this.#leavingLegs(region, source, piece) },
        emit,
      );
    if (state.sums === null) ask();
    else state.sums.load(piece, ask);
  }

  /**
   * A leg that is being replaced is compared while its successor is filled, because its version leaves with
   * it. That is needless where sums prove the source right, and could take for ever on a disk that fails.
   */
  #leavingLegs(region: RegionIndex, source: LegIndex, piece: ByteRange): LegMask {
    const { members, syncMap, legs } = this.#state;
    if (members.leavingLegs === NO_LEGS) return NO_LEGS;
    if (this.#state.expectedSums(piece)?.includes(UNKNOWN_SUM) === false) return NO_LEGS;
    const working = legs.withoutErrors(syncMap.usableLegs(region));
    return without(intersection(members.leavingLegs, working), maskOf(source));
  }

  /** True if the time decides when the next region is copied, so that ticks should be frequent. */
  get isRateLimited(): boolean {
    return this.isRunning && this.#speed.isRateLimited;
  }

  #isFree(region: RegionIndex): boolean {
    const { regionHash, marks, filling } = this.#state;
    if (regionHash.delaysWrites(region) || filling.lateOperationsIn(region) > 0) return false;
    return marks.hasSafeMark(region);
  }

  #nextRegion(): RegionIndex | null {
    const { syncMap, log, now } = this.#state;
    const isFree = (region: RegionIndex) => this.#isFree(region) && log.admits(region);
    const canClaim = (region: RegionIndex) =>
      intersection(syncMap.lackingLegs(region), this.#workingLegs) !== NO_LEGS &&
      syncMap.isRecoverable(region) &&
      isFree(region);
    // A claimed region whose copy has not started may become the trial.
    const toTry = this.claimedCount === this.#copies.size ? this.#legsToTry : NO_LEGS;
    const legs = without(union(this.#workingLegs, toTry), this.#scheduler.waitingLegs(now));
    const select = (find: (from: number) => RegionIndex | null): RegionIndex | null =>
      this.#scheduler.next(now, canClaim, (from) => {
        let region = find(from);
        while (region !== null && !isFree(region)) region = find(region + 1);
        return region;
      });
    const searchesData = this.#hasDataFirst(legs) && now !== this.#foundNoDataAt;
    const withData = searchesData ? select((from) => syncMap.nextBehind(from, legs)) : null;
    if (searchesData && withData === null) this.#foundNoDataAt = now;
    return withData ?? select((from) => syncMap.nextRecoverable(from, legs));
  }

  /** One of `legs` lacks data, which is copied before the free space (free-space/). */
  #hasDataFirst(legs: LegMask): boolean {
    const { trust, syncMap } = this.#state;
    return trust.differsInFreeSpace && intersection(syncMap.legsBehind, legs) !== NO_LEGS;
  }
}
