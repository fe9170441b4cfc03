/**
 * Rewrites the sectors that a leg could not read, which makes a disk remap them.
 *
 *   a read fails on a leg ─▶ lock the region ─▶ salvage it, beginning with that leg ─▶ unlock
 *
 * The region stays in sync on the leg, because its other sectors may be the only readable ones.
 * One region is repaired at a time, and none while recovery is paused.
 *
 * Reads of clients cause at most ATTEMPTS_MAX repairs for each region and leg, in at most
 * REGIONS_MAX regions: such a leg should be replaced, and other legs answer. The record is cleared
 * when the leg comes back online.
 */
import type { ByteRanges } from '../../byte-ranges.ts';
import { overlaps } from '../../byte-ranges.ts';
import type { LegIndex, RegionIndex } from '../../units.ts';
import type { LegMask } from '../leg-mask.ts';
import { has, intersection, legsOf, maskOf, NO_LEGS, union, without } from '../leg-mask.ts';
import type { LogPath } from '../log-path.ts';
import type { MirrorState } from '../mirror-state.ts';
import { RegionLocks } from '../region/region-locks.ts';
import type { SalvagePath } from '../sectors/salvage-path.ts';

const ATTEMPTS_MAX = 3;
const REGIONS_MAX = 1024;
/** The pause after a region could not be locked. */
const RETRY_AFTER = 1_000;

export class ReadRepair {
  readonly #state: MirrorState;
  readonly #salvage: SalvagePath;
  readonly #locks: RegionLocks;
  /** The legs that could not read a region, until its repair has ended. */
  readonly #waiting = new Map<RegionIndex, LegMask>();
  /** As `#waiting`, but only the next engine repairs them. */
  readonly #postponed = new Map<RegionIndex, LegMask>();
  /** For each leg: the number of repairs in each region. */
  readonly #attempts: readonly Map<RegionIndex, number>[];
  /** Legs with a sector that was not repaired. They keep their letter. */
  #unrepaired = NO_LEGS;
  #notBefore = 0;
  /** The start of the waiting repairs was reported. Scripts expect that before `inSync`. */
  #hasStarted = false;
  /** There were unreadable bytes after the previous step. */
  #hadUnreadable = false;

  constructor(state: MirrorState, log: LogPath, salvage: SalvagePath) {
    this.#state = state;
    this.#salvage = salvage;
    this.#attempts = Array.from({ length: state.legs.legCount }, () => new Map());
    this.#locks = new RegionLocks(state, log, {
      granted: (region) => {
        const legs = this.#waiting.get(region) ?? NO_LEGS;
        this.repairLocked(region, legs, () => this.#unlock(region, legs));
      },
      refused: (region) => {
        this.#notBefore = state.now + RETRY_AFTER;
        this.#unlock(region, NO_LEGS);
      },
    });
  }

  get lockedCount(): number {
    return this.#locks.locked.size;
  }

  /** No repair can be made now, or none is waiting. */
  get isIdle(): boolean {
    return this.lockedCount === 0 && (this.#waiting.size === 0 || this.#salvage.isPaused);
  }

  get isSalvaging(): boolean {
    return this.lockedCount > 0 && !this.#salvage.isIdle;
  }

  /** Takes over the waiting repairs: leg i was leg `known[i]` before, null if it is new. */
  continueFrom(before: ReadRepair, known: readonly (LegIndex | null)[]): void {
    for (const [region, legs] of [...before.#waiting, ...before.#postponed]) {
      if (!this.#state.geometry.contains(region)) continue;
      for (const [leg, old] of known.entries()) {
        if (old !== null && has(legs, old)) this.request(region, maskOf(leg as LegIndex));
      }
    }
  }

  /** The legs `failed` could not read some sector of `region`. */
  request(region: RegionIndex, failed: LegMask): void {
    const usable = intersection(failed, this.#state.syncMap.usableLegs(region));
    for (const leg of legsOf(without(usable, this.#waiting.get(region) ?? NO_LEGS))) {
      const attempts = this.#attempts[leg] as Map<RegionIndex, number>;
      const count = attempts.get(region) ?? 0;
      if (count === ATTEMPTS_MAX || (count === 0 && attempts.size === REGIONS_MAX)) {
        // Bytes that no leg can read keep the letters themselves, until they are written.
        if (overlaps(this.#state.badBytes.unreadable, this.#state.rangeOf(region))) continue;
        this.#unrepaired = union(this.#unrepaired, maskOf(leg));
        continue;
      }
      attempts.set(region, count + 1);
      add(this.#waiting, region, maskOf(leg));
    }
  }

  /** As `request`, for an engine that has ended because of this error. */
  postpone(region: RegionIndex, failed: LegMask): void {
    add(this.#postponed, region, failed);
  }

  /** Salvages the regions with bytes that were given up, which recovery does not if they are in sync. */
  replaceUnreadable(ranges: ByteRanges): void {
    const { syncMap, legs } = this.#state;
    for (const range of ranges) {
      for (const region of this.#state.regionsOf(range)) {
        if (!syncMap.isRecoverable(region)) add(this.#waiting, region, maskOf(legs.primary));
      }
    }
  }

  legOnline(leg: LegIndex): void {
    this.#attempts[leg]?.clear();
    this.#unrepaired = without(this.#unrepaired, maskOf(leg));
  }

  /** Runs in each step, before `RecoveryPath.startCopies`. */
  advance(): void {
    const hasUnreadable = this.#state.badBytes.unreadable.length > 0;
    if (this.#hadUnreadable && !hasUnreadable && this.#waiting.size === 0) this.#forgetErrors();
    this.#hadUnreadable = hasUnreadable;
    if (this.#waiting.size === 0) return;
    this.#locks.advance();
    const { regionHash, now } = this.#state;
    if (this.lockedCount > 0 || this.#salvage.isPaused || now < this.#notBefore) return;
    for (const region of this.#waiting.keys()) {
      if (regionHash.delaysWrites(region)) continue;
      this.#reportStart();
      this.#locks.lock(region);
      return;
    }
  }

  #reportStart(): void {
    if (this.#hasStarted) return;
    this.#hasStarted = true;
    const event = { event: 'recoveryStarted', regions: this.#waiting.size } as const;
    this.#state.emit({ kind: 'event', event });
  }

  /** Repairs a region that the caller has locked, on one of `legs` after the other. */
  repairLocked(region: RegionIndex, legs: LegMask, done: () => void): void {
    const [leg] = legsOf(intersection(legs, this.#state.syncMap.usableLegs(region)));
    if (leg === undefined) {
      done();
      return;
    }
    this.#salvage.start({
      region,
      suspect: leg,
      targets: NO_LEGS,
      done: ({ isComplete, failedTargets }) => {
        const rest = without(legs, maskOf(leg));
        this.#unrepaired = union(this.#unrepaired, failedTargets);
        const others = this.#waiting.size - Number(this.#waiting.has(region));
        if (isComplete && rest === NO_LEGS && others === 0) this.#forgetErrors();
        this.repairLocked(region, rest, done);
      },
    });
  }

  /** As after recovery, the legs are good again if the mirror is in sync. */
  #forgetErrors(): void {
    const { legs, syncMap } = this.#state;
    const letters = legsOf(syncMap.allLegs).map((leg) => legs.letter(leg));
    if (this.#unrepaired !== NO_LEGS || !this.#salvage.isIdle || !letters.includes('R')) return;
    this.#state.reportIfInSync();
  }

  /** What is left of the region's repair comes after the other regions. */
  #unlock(region: RegionIndex, tried: LegMask): void {
    const legs = this.#waiting.get(region) ?? NO_LEGS;
    const left = this.#salvage.isPaused ? legs : without(legs, tried);
    this.#waiting.delete(region);
    if (left !== NO_LEGS) this.#waiting.set(region, left);
    if (this.#waiting.size === 0) this.#hasStarted = false;
    this.#locks.unlock(region);
  }
}

function add(repairs: Map<RegionIndex, LegMask>, region: RegionIndex, legs: LegMask): void {
  repairs.set(region, union(repairs.get(region) ?? NO_LEGS, legs));
}
