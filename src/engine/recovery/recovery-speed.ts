/**
 * Decides when recovery or a check may start its next region.
 *
 *                             clients are not busy    clients are busy (client-load.ts)
 *   regions in parallel       all                     an eighth
 *   speed with a throttle     the throttle            the throttle
 *   speed without one         not limited             in turns (client-turns.ts)
 */

import { invariant } from '../../core/invariant.ts';
import type { Throttle } from '../../schema/throttle.ts';
import type { ClientLoad } from './client-load.ts';
import { ClientTurns } from './client-turns.ts';

const BUSY_PARALLEL_SHARE = 1 / 8;
/**
 * The share of their rate that busy clients may lose. A check is less urgent, and a trim least. Part of the
 * cost falls into the pauses, where it is not measured, so a check needs this value to stay under a fifth.
 */
const COST_MAX = { recovery: 0.4, check: 0.15, trim: 0.1 };

export class RecoverySpeed {
  readonly #work: keyof typeof COST_MAX;
  readonly #clients: ClientLoad;
  readonly #regionsMax: number;
  readonly #throttle = new RateLimiter();
  readonly #turns: ClientTurns;

  constructor(work: keyof typeof COST_MAX, clients: ClientLoad, regionsMax: number) {
    this.#work = work;
    this.#clients = clients;
    this.#regionsMax = regionsMax;
    this.#turns = new ClientTurns(clients, COST_MAX[work]);
  }

  /** The throttle of the administrator. */
  get limit(): Throttle {
    return this.#throttle.limit;
  }

  /** False also for 100 %, with which the administrator asks for full speed. */
  get isThrottled(): boolean {
    const { limit } = this;
    return limit !== null && !('percent' in limit && limit.percent === 100);
  }

  setLimit(limit: Throttle, now: number): void {
    this.#throttle.setLimit(limit, now);
  }

  /** The number of regions that may delay client writes at the same time. */
  get parallelMax(): number {
    if (!this.#clients.isBusy) return this.#regionsMax;
    return Math.max(1, Math.floor(this.#regionsMax * BUSY_PARALLEL_SHARE));
  }

  /** True if the time decides when the next region starts. */
  get isRateLimited(): boolean {
    return this.limit !== null || this.#hasRivals;
  }

  allows(now: number, inFlight: number): boolean {
    return (this.#yields ? this.#turns : this.#throttle).allows(now, inFlight);
  }

  recordStart(bytes: number, now: number): void {
    this.#throttle.recordStart(bytes, now);
    if (this.#yields) this.#turns.recordStart(bytes, now);
    else this.#turns.stop();
  }

  /** Records that no region is in flight any more. */
  recordIdle(now: number): void {
    this.#throttle.recordIdle(now);
    this.#turns.recordIdle(now);
  }

  get #yields(): boolean {
    return this.limit === null && this.#hasRivals;
  }

  /** Nothing depends on a trim, so it takes turns with any client. */
  get #hasRivals(): boolean {
    return this.#work === 'trim' ? this.#clients.isActive : this.#clients.isBusy;
  }
}

const SLICE_MS = 200;
const UNUSED_MS_MAX = 100;

/**
 * Limits the speed of recovery and checks, in one of two ways:
 *
 * - `percent` of the time in which copies run, as the kernel's raid1_resync_throttle:
 *
 *     ├── slice: copies run ──┤ pause ├── slice ──┤     slice / (slice + pause) = percent
 *
 *   a slice ends when no copy is in flight and SLICE_MS has passed;
 * - `bytesPerSecond`: each region delays the next one by the time that its bytes take at this rate.
 *
 * Times are in ticks (milliseconds). Ticks are coarse compared with a copy, so unused time counts
 * towards the rate, up to a limit.
 */
export class RateLimiter {
  #limit: Throttle = null;
  #notBefore = 0;
  /** The start of the current slice; null between slices. */
  #sliceBegan: number | null = null;
  /** When the last copy in flight ended; null while copies are in flight. */
  #idleSince: number | null = null;

  get limit(): Throttle {
    return this.#limit;
  }

  /** Takes effect immediately. */
  setLimit(limit: Throttle, now: number): void {
    const amount = limit === null ? 1 : 'percent' in limit ? limit.percent : limit.bytesPerSecond;
    invariant(amount > 0, 'a throttle must be above zero; use pause to stop recovery');
    this.#limit = limit;
    this.#notBefore = now;
    this.#sliceBegan = null;
  }

  /** True if another region may be started now. */
  allows(now: number, copiesInFlight: number): boolean {
    if (this.#limit === null) return true;
    if (now < this.#notBefore) return false;
    return copiesInFlight === 0 || this.#sliceBegan === null || now - this.#sliceBegan < SLICE_MS;
  }

  recordStart(bytes: number, now: number): void {
    if (this.#limit === null) return;
    if ('bytesPerSecond' in this.#limit) {
      const from = Math.max(this.#notBefore, now - UNUSED_MS_MAX);
      this.#notBefore = from + (bytes * 1000) / this.#limit.bytesPerSecond;
      return;
    }
    // Time without copies in flight does not count towards the slice.
    const idle = this.#idleSince === null ? 0 : now - this.#idleSince;
    this.#sliceBegan = this.#sliceBegan === null ? now : this.#sliceBegan + idle;
    this.#idleSince = null;
  }

  /** Records that no copy is in flight any more. */
  recordIdle(now: number): void {
    if (this.#sliceBegan === null || this.#limit === null || !('percent' in this.#limit)) return;
    const busy = now - this.#sliceBegan;
    this.#idleSince = now;
    if (busy < SLICE_MS) return;
    this.#notBefore = now + (busy * (100 - this.#limit.percent)) / this.#limit.percent;
    this.#sliceBegan = null;
  }
}
