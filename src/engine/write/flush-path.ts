/**
 * Flushes the legs: for clients, for the sweep, and before the engine stops.
 *
 *   round 1  ├── leg 0 ──┤
 *            ├──── leg 1 ────┤ ─▶ answers the requests that arrived before it began
 *   round 2                  ├── …   for all requests that arrived during round 1
 *
 * A round covers every write that had ended before the round began, of all connections (NBD's
 * multi-conn).
 *
 * A leg whose flush fails may have lost all writes since its last successful flush. The region hash
 * tracks a superset of those regions until a flush succeeds, so the leg falls behind there. If the
 * leg is the primary and no other can take over, the other legs fall behind instead, and the
 * waiting flushes of clients fail, or else the next one. Linux clears no bits and keeps the regions
 * in sync, so that later writes go to one leg while the status says that all is well.
 *
 * Offline legs are not flushed. While the primary is offline, flushes fail.
 */
import { invariant } from '../../core/invariant.ts';
import type { LegIndex } from '../../core/units.ts';
import type { IoOutcome } from '../input.ts';
import { has, intersection, type LegMask, legsOf, maskOf, NO_LEGS, without } from '../leg-mask.ts';
import type { MirrorState } from '../mirror-state.ts';

/**
 * `degraded`: the flush of a leg failed, but every acknowledged write is safe on others. `failed`:
 * acknowledged writes may be lost.
 */
export type FlushOutcome = 'ok' | 'degraded' | 'failed';

interface FlushRequest {
  readonly ended: (outcome: FlushOutcome) => void;
  /** The outcome is sent to a client. */
  readonly isForClient: boolean;
  /** It was waiting before any client could know of a loss. */
  sharesLoss?: true;
  /** Called whenever a leg of its round has answered. */
  readonly legEnded?: (legsLeft: LegMask) => void;
}

export class FlushPath {
  readonly #state: MirrorState;
  #round: FlushRequest[] | null = null;
  #nextRound: FlushRequest[] = [];
  #legsLeft: LegMask = NO_LEGS;
  #outcome: FlushOutcome = 'ok';

  constructor(state: MirrorState) {
    this.#state = state;
  }

  get isIdle(): boolean {
    return this.#round === null && this.#nextRound.length === 0;
  }

  flush(ended: FlushRequest['ended']): void {
    this.#add({ ended, isForClient: false });
  }

  flushForClient(ended: FlushRequest['ended']): void {
    this.#add({ ended, isForClient: true });
  }

  /** Ends as soon as `legs` have answered. A leg that has failed has a cache loss in `LegSet`. */
  flushLegs(legs: LegMask, ended: () => void): void {
    let hasEnded = false;
    const legEnded = (legsLeft: LegMask): void => {
      if (hasEnded || intersection(legs, legsLeft) !== NO_LEGS) return;
      hasEnded = true;
      ended();
    };
    this.#add({ ended: () => legEnded(NO_LEGS), legEnded, isForClient: false });
  }

  legFlushEnded(leg: LegIndex, outcome: IoOutcome): void {
    invariant(has(this.#legsLeft, leg), `leg ${leg} is not being flushed`);
    this.#legsLeft = without(this.#legsLeft, maskOf(leg));
    if (outcome === 'ok') {
      this.#state.legs.flushed(leg);
      this.#state.trust.flushed(leg);
      this.#state.members.reportIfFlushed();
    } else if (!this.#survivesFailure(leg)) {
      this.#outcome = 'failed';
      this.#state.members.hasUnreportedLoss = true;
    } else if (this.#outcome === 'ok') {
      this.#outcome = 'degraded';
    }
    if (this.#legsLeft === NO_LEGS) this.#endRound();
    else for (const { legEnded } of this.#round ?? []) legEnded?.(this.#legsLeft);
  }

  /** Treats the loss like a failed flush. A client receives an error only if it is certain. */
  legLostCache(leg: LegIndex, isCertain: boolean): void {
    // A server reports that after each flush that fails, also when a dead disk is tried again.
    if (this.#state.legs.letter(leg) !== 'F')
      this.#state.emit({ kind: 'event', event: { event: 'legLostCache', leg, isCertain } });
    if (!this.#survivesLoss(leg, isCertain) && isCertain)
      this.#state.members.hasUnreportedLoss = true;
  }

  #add(request: FlushRequest): void {
    this.#nextRound.push(request);
    if (this.#round === null) this.#beginRound();
  }

  #beginRound(): void {
    this.#round = this.#nextRound;
    this.#nextRound = [];
    this.#outcome = 'ok';
    const { legs, syncMap } = this.#state;
    this.#legsLeft = syncMap.onlineLegs;
    if (!has(this.#legsLeft, legs.primary)) this.#outcome = 'failed';
    this.#state.trust.beginFlush();
    if (this.#legsLeft === NO_LEGS) this.#endRound();
    else for (const leg of legsOf(this.#legsLeft)) this.#state.emit({ kind: 'flushLeg', leg });
  }

  #endRound(): void {
    const requests = this.#round ?? [];
    const outcome = this.#outcome;
    this.#round = null;
    if (outcome !== 'failed') this.#state.trust.unflushedBlocks.flushSucceeded();
    if (this.#state.members.hasUnreportedLoss)
      for (const request of this.#nextRound) request.sharesLoss = true;
    if (this.#nextRound.length > 0) this.#beginRound();
    const failsClients = this.#state.members.hasUnreportedLoss;
    if (requests.some(({ isForClient }) => isForClient))
      this.#state.members.hasUnreportedLoss = false;
    for (const { isForClient, sharesLoss, ended } of requests) {
      ended(isForClient && (failsClients || sharesLoss) ? 'failed' : outcome);
    }
  }

  /** Handles a failed flush of `leg`. Returns true if no acknowledged write is lost. */
  #survivesFailure(leg: LegIndex): boolean {
    this.#state.members.recordError(leg, 'flush');
    return this.#survivesLoss(leg);
  }

  #survivesLoss(leg: LegIndex, isCertain = true): boolean {
    const { legs, members } = this.#state;
    const survives = leg !== legs.primary || members.movePrimary(maskOf(leg));
    members.loseCache(leg, isCertain || survives);
    if (survives) return true;
    this.forgetUnflushedSums();
    this.noteLostWrites();
    return false;
  }

  /** The primary may have lost the writes since the last flush, so their sums may be wrong. */
  forgetUnflushedSums(): void {
    const { sums, marks, geometry } = this.#state;
    for (const region of marks.unflushedRegions()) sums?.forget(geometry.rangeOf(region));
  }

  /** A backup may have the writes that the primary has lost. */
  noteLostWrites(): void {
    const { eras, regionHash, geometry } = this.#state;
    if (eras === null || regionHash.trackedCount === 0) return;
    eras.cacheLosses += 1;
    for (const region of regionHash.trackedRegions()) eras.noteWrite(geometry.rangeOf(region));
  }
}
