/**
 * The sweep: flushes the legs and clears regions in the log that were not written for some seconds.
 *
 *   no writes for IDLE_MS ─▶ flush the legs ─▶ journal durable, eras stored ─▶ still none? ─▶ clear, with one log write
 *
 * DECISIONS.md has the reason and the price of that wait. Busy extents stay marked for longer (kept-extents.ts).
 *
 * Flushes take at most a fifth of the time: after a slow one the next sweep is later. With more
 * than TRACKED_MAX tracked regions the sweep ignores IDLE_MS, to limit memory and the copies after a
 * crash. The next sweep is also later after clears that are costly for the log, so that it has more
 * regions to clear for the same cost.
 *
 * A leg that recovery has completed can replace the primary only after a flush, and after the state
 * says so. That sweep begins with the end of the last copy; its repetitions wait for INTERVAL_MS.
 *
 * While the log rejects marks, nothing is cleared, because marks may be missing on disk. Nor is
 * anything while checksums or eras cannot be stored: those of a clean region are believed after a crash.
 */

import type { RegionIndex } from '../../core/units.ts';
import type { EraTable } from '../backup/era-table.ts';
import type { WriteSums } from '../checksums/write-sums.ts';
import { type LegMask, NO_LEGS, union, without } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { StateWriter } from '../state-writer.ts';
import type { FlushPath } from '../write/flush-path.ts';
import type { LogPath } from './log-path.ts';
import { RESUMED_EPOCH } from './marks.ts';

const IDLE_MS = 3_000;
const INTERVAL_MS = 1_000;
/** While blocks are being decided, the state file learns of that so often. */
const RELIST_INTERVAL_MS = 30_000;
const PAUSE_PER_FLUSH = 4;
/** Limits the pause after a process was suspended during a flush. */
const PAUSE_MS_MAX = 60_000;
/** While extents are kept, a sweep clears little, so its flush gets less of the time. */
const KEPT_PAUSE = { perFlush: 40, msMax: 5_000 };
export const TRACKED_MAX = 65_536;

export class SweepPath {
  readonly #state: MirrorState;
  readonly #flushes: FlushPath;
  readonly #stateWriter: StateWriter;
  readonly #log: LogPath;
  /** Null: the mirror has no checksums. */
  readonly #writeSums: WriteSums | null;
  #isSweeping = false;
  /** The last attempt to store the checksums has failed. */
  #hasUnstoredSums = false;
  #firstFlush: 'due' | 'running' | 'done' = 'due';
  /** Their completion has begun a sweep in this interval. A leg whose flushes fail completes again and again. */
  #hurriedLegs: LegMask = NO_LEGS;
  #nextAt = 0;
  #pauseEndsAt = 0;
  #relistAt = RELIST_INTERVAL_MS;

  constructor(
    state: MirrorState,
    flushes: FlushPath,
    stateWriter: StateWriter,
    log: LogPath,
    writeSums: WriteSums | null,
  ) {
    this.#state = state;
    this.#flushes = flushes;
    this.#stateWriter = stateWriter;
    this.#log = log;
    this.#writeSums = writeSums;
  }

  get isSweeping(): boolean {
    return this.#isSweeping;
  }

  tick(): void {
    const { now, regionHash, eras, trust, syncMap } = this.#state;
    if (eras?.isAwaited) this.#storeCheckpoint(eras);
    // Until then an unconfirmed leg falls behind if it goes away for a moment.
    if ((trust.oldCaches & syncMap.incompleteLegs & syncMap.onlineLegs) !== NO_LEGS)
      this.#flushOldCaches();
    if (!this.#log.rejectsMarks) this.#state.kept.tick();
    if (this.#isSweeping || now < this.#nextAt || this.#log.rejectsMarks) return;
    this.#hurriedLegs = NO_LEGS;
    const isDue = this.#hasCompletedLeg;
    if (now < this.#pauseEndsAt && !isDue) return;
    this.#nextAt = now + INTERVAL_MS;
    const regions = regionHash.beginSweep(
      regionHash.trackedCount > TRACKED_MAX ? now : now - IDLE_MS,
    );
    if (regions.length > 0 || isDue || this.#hasWorkForSums || eras?.hasFailed)
      this.#sweep(regions, () => {});
  }

  get #hasWorkForSums(): boolean {
    const journal = this.#state.sums?.journal;
    if (journal === undefined || this.#state.isReadOnly) return false;
    return (
      journal.zones.wantsFlush || journal.isVoid !== this.#hasUnstoredSums || this.#isRelistDue
    );
  }

  get #isRelistDue(): boolean {
    const { trust, now } = this.#state;
    const mayList = trust.unsettled.isEmpty || now >= this.#relistAt;
    return mayList && trust.listed !== trust.unsettled.ranges;
  }

  /** Runs at the end of each step, because `status` shows a completed leg as in sync from then on. */
  flushCompletedLegs(): void {
    const { syncMap, trust, regionHash, now } = this.#state;
    const unflushed = without(trust.unflushedLegs, union(syncMap.legsBehind, this.#hurriedLegs));
    if ((unflushed & syncMap.onlineLegs) === NO_LEGS) return;
    if (this.#isSweeping || this.#log.rejectsMarks) return;
    this.#hurriedLegs = union(this.#hurriedLegs, unflushed);
    this.#sweep(regionHash.beginSweep(now - IDLE_MS), () => {});
  }

  /** Recovery passes no more holes until a sweep, so that waits for its time only beside busy clients. */
  makeRoom(): void {
    const { regionHash, clientLoad } = this.#state;
    if (regionHash.trackedCount < TRACKED_MAX || clientLoad.isBusy) return;
    this.#nextAt = 0;
    this.#pauseEndsAt = 0;
    this.tick();
  }

  /** No mark covers what the caches hold from before the activation, and a backup must not outlast it. */
  #storeCheckpoint(eras: EraTable): void {
    if (this.#firstFlush === 'done' || this.#state.isReadOnly) eras.startWrite();
    else this.#flushOldCaches();
  }

  #flushOldCaches(): void {
    const { isReadOnly, eras, marks } = this.#state;
    if (this.#firstFlush === 'running' || isReadOnly || !marks.isSafe(RESUMED_EPOCH)) return;
    this.#firstFlush = 'running';
    this.#flushes.flush((outcome) => {
      this.#firstFlush = outcome === 'failed' ? 'due' : 'done';
      if (eras?.isAwaited) eras.startWrite();
    });
  }

  get #hasCompletedLeg(): boolean {
    const { syncMap, trust, legs } = this.#state;
    const improved = without(this.#stateWriter.recordedMissing, trust.staleLegs);
    // A leg that had nothing to copy needs a flush too, to lose its letter F.
    const stale = union(union(trust.unflushedLegs, legs.awaitingFlush), improved);
    return (stale & without(syncMap.onlineLegs, syncMap.legsBehind)) !== NO_LEGS;
  }

  /** Sweeps all regions without writes in flight. Flushes the legs even if there are none. */
  sweepAll(ended: () => void): void {
    if (!this.#log.rejectsMarks) this.#state.kept.releaseBeyond(0);
    this.#relistAt = 0;
    this.#sweep(this.#state.regionHash.beginSweep(this.#state.now), ended);
  }

  #sweep(regions: readonly RegionIndex[], ended: () => void): void {
    this.#isSweeping = true;
    const began = this.#state.now;
    const relist = this.#beginRelist();
    // Only kept extents gain from that, and each zone costs a write of the state file.
    if (this.#state.kept.isWanted) this.#state.trust.noteResynced();
    const end = (isDurable: boolean): void => {
      const { now } = this.#state;
      this.#isSweeping = false;
      this.#nextAt = now + INTERVAL_MS;
      if (isDurable && !this.#state.members.hasLostPrimary) {
        relist();
        this.#clear(regions);
      }
      this.#pauseEndsAt = now + this.#pauseAfter(now - began);
      ended();
    };
    this.#flushes.flush((outcome) =>
      this.#storeSums((isStored) =>
        this.#storeEras((hasEras) => end(isStored && hasEras && outcome !== 'failed')),
      ),
    );
  }

  /** A decision counts after a crash only if it is flushed. Call the result when the sweep has done that. */
  #beginRelist(): () => void {
    const { trust, sums, now } = this.#state;
    if (!this.#isRelistDue) return () => {};
    const [{ ranges }, { doubts }] = [trust.unsettled, trust];
    this.#relistAt = now + RELIST_INTERVAL_MS;
    return () => {
      if (trust.doubts !== doubts) return;
      trust.listUndecided(ranges);
      sums?.journal.setUndecided(ranges);
    };
  }

  #pauseAfter(flushMs: number): number {
    const clearsMs = this.#state.log.takeClearCostMs?.() ?? 0;
    const usual = Math.min(Math.max(flushMs * PAUSE_PER_FLUSH, clearsMs), PAUSE_MS_MAX);
    if (this.#state.kept.isEmpty) return usual;
    return Math.max(usual, Math.min(flushMs * KEPT_PAUSE.perFlush, KEPT_PAUSE.msMax));
  }

  #storeEras(ended: (isStored: boolean) => void): void {
    const { eras } = this.#state;
    if (eras === null) ended(true);
    else eras.store(ended);
  }

  #storeSums(ended: (isStored: boolean) => void): void {
    const { sums } = this.#state;
    if (sums === null) {
      ended(true);
      return;
    }
    sums.journal.whenDurable((isStored) => {
      const event = isStored ? 'sumsStored' : 'sumsFailed';
      if (isStored === this.#hasUnstoredSums) this.#state.emit({ kind: 'event', event: { event } });
      this.#hasUnstoredSums = !isStored;
      ended(isStored);
    });
  }

  #clear(regions: readonly RegionIndex[]): void {
    const { regionHash, trust } = this.#state;
    for (const region of this.#log.rejectsMarks ? [] : regions) {
      if (!regionHash.endSweep(region)) continue;
      this.#state.marks.clear(region);
      this.#writeSums?.regionSwept(region);
    }
    trust.sweep();
    this.#stateWriter.writeSoon();
  }
}
