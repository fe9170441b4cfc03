/**
 * Ends the mismatches that were overwritten (trust/rewritten-mismatches.ts). It writes no leg.
 *
 *   lock (repair-queue.ts) ─▶ survey all legs ─ equal ─▶ flush them ─▶ the mismatch ends
 *
 * Without the flush, a power failure could bring back the old versions, which nothing would protect.
 * The regions are compared in rounds, so that one which is written constantly is seldom locked.
 */
import type { ByteRange } from '../../core/byte-ranges.ts';
import type { RegionIndex } from '../../core/units.ts';
import { legsOf } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { FlushPath } from '../write/flush-path.ts';
import type { Surveys } from './surveys.ts';

const PAUSE_MS = 1_000;
/** Limits the last round, for which a deactivation or a new table waits. The rest is left to a check. */
const LAST_ROUND_BYTES = 128 * 1024 * 1024;

interface Job {
  readonly region: RegionIndex;
  readonly pieces: Iterator<ByteRange>;
  /** `LegSet.cacheLosses` at its start. */
  readonly cacheLosses: number;
  done(hasEnded: boolean): void;
}

export class RecheckPath {
  readonly #state: MirrorState;
  readonly #surveys: Surveys;
  readonly #flushes: FlushPath;
  #round: RegionIndex[] = [];
  #nextRoundAt = 0;
  /** The mismatches that have ended, and were not reported yet. */
  #ended: RegionIndex[] = [];

  constructor(state: MirrorState, surveys: Surveys, flushes: FlushPath) {
    this.#state = state;
    this.#surveys = surveys;
    this.#flushes = flushes;
    // The regions that are marked at the start may have been written just before a crash.
    for (const region of state.regionHash.trackedRegions())
      state.trust.rewritten.noteWrite(region, state.rangeOf(region));
    // Recovery may overwrite the only leg that differs, for example after `leg clear`.
    for (const region of state.trust.mismatches) {
      if (!state.syncMap.isInSync(region))
        state.trust.rewritten.noteWrite(region, state.rangeOf(region));
    }
  }

  tick(): void {
    const { now, trust } = this.#state;
    if (trust.rewritten.regions.size === 0 || now < this.#nextRoundAt) return;
    if (this.#round.length === 0) this.#round = [...trust.rewritten.regions];
  }

  beginLastRound(): void {
    const { trust, geometry } = this.#state;
    const count = Math.ceil(LAST_ROUND_BYTES / geometry.regionBytes);
    this.#round = [...trust.rewritten.regions].slice(0, count);
  }

  /** The next region to lock, or null. One that is locked or lacks a leg is left to a later round. */
  takeNext(): RegionIndex | null {
    const { rewritten } = this.#state.trust;
    if (this.#round.length === 0 && rewritten.takeUrgency()) this.#round = [...rewritten.regions];
    while (this.#round.length > 0) {
      const { trust, regionHash, now } = this.#state;
      const region = this.#round.pop() as RegionIndex;
      this.#nextRoundAt = now + PAUSE_MS;
      if (!trust.mismatches.isKnown(region)) trust.rewritten.forget(region);
      else if (this.#hasAllLegs(region) && !regionHash.delaysWrites(region)) return region;
    }
    this.#reportEnded();
    return null;
  }

  /** The caller keeps writes away from the region until `done`. */
  start(region: RegionIndex, done: Job['done']): void {
    const pieces = this.#surveys.piecesOf([this.#state.rangeOf(region)]);
    this.#next({ region, pieces, cacheLosses: this.#state.legs.cacheLosses, done });
  }

  #next(job: Job): void {
    const piece = job.pieces.next().value as ByteRange | undefined;
    if (!this.#hasAllLegs(job.region)) job.done(false);
    else if (piece !== undefined) this.#compare(job, piece);
    else this.#flushes.flush((outcome) => (outcome === 'ok' ? this.#end(job) : job.done(false)));
  }

  #compare(job: Job, piece: ByteRange): void {
    const { region } = job;
    const { syncMap, trust, sectorBytes } = this.#state;
    const legs = legsOf(syncMap.allLegs);
    this.#surveys.start({ region, piece, legs, uncached: true }, ({ differences }, read) => {
      // Remember the last difference: files are usually rewritten from their start, so it is overwritten
      // last.
      const last = differences.at(-1);
      if (last === undefined && read === syncMap.allLegs) return this.#next(job);
      if (last === undefined) trust.rewritten.forget(region);
      else trust.rewritten.noteDifference(region, piece.offset + last.block * sectorBytes);
      job.done(false);
    });
  }

  #end({ region, cacheLosses, done }: Job): void {
    const { trust, legs } = this.#state;
    const isDurable = this.#hasAllLegs(region) && legs.cacheLosses === cacheLosses;
    if (isDurable) {
      trust.mismatches.remove(region);
      trust.rewritten.forget(region);
      this.#ended.push(region);
    }
    done(isDurable);
  }

  #hasAllLegs(region: RegionIndex): boolean {
    const { syncMap } = this.#state;
    return syncMap.usableLegs(region) === syncMap.allLegs;
  }

  /** Reports ended mismatches once for each round, because each event rewrites the report of the check. */
  #reportEnded(): void {
    if (this.#ended.length === 0) return;
    const event = { event: 'mismatchesEnded', regions: this.#ended } as const;
    this.#ended = [];
    this.#state.emit({ kind: 'event', event });
  }
}
