/**
 * Knows the legs that must show that they can store data before recovery copies to them at full speed.
 * A dead disk still takes writes into the page cache, so a trial copies one region and flushes the leg.
 *
 *   works ─a write, copy or flush fails─▶ on trial ─a copy is flushed─▶ works
 *                                          │    ▲
 *                             a copy fails ▼    │ after a time that doubles
 *                                          waits
 */
import type { LegIndex } from '../../core/units.ts';
import type { LegMask } from '../leg-mask.ts';
import { intersection, legsOf, maskOfLegs, NO_LEGS, union, without } from '../leg-mask.ts';
import { type Failure, nextFailure } from './recovery-scheduler.ts';

export class LegTrials {
  #legs: LegMask = NO_LEGS;
  readonly #failures = new Map<LegIndex, Failure>();
  #endCount = 0;

  /** The legs on trial, including those that wait. */
  get legs(): LegMask {
    return this.#legs;
  }

  /** The legs to which the last copy has failed. Their trials are not reported as a recovery. */
  get failingLegs(): LegMask {
    return this.#failures.size === 0 ? NO_LEGS : maskOfLegs([...this.#failures.keys()]);
  }

  /** Increases whenever a trial ends. */
  get endCount(): number {
    return this.#endCount;
  }

  dueLegs(now: number): LegMask {
    const isDue = (leg: LegIndex): boolean => now >= (this.#failures.get(leg)?.retryAt ?? now);
    return maskOfLegs(legsOf(this.#legs).filter(isDue));
  }

  begin(legs: LegMask): void {
    this.#legs = union(this.#legs, legs);
  }

  /** Copies that were in flight together count as one failure. */
  recordFailure(legs: LegMask, now: number): void {
    for (const leg of legsOf(intersection(legs, this.dueLegs(now))))
      this.#failures.set(leg, nextFailure(this.#failures.get(leg), now));
  }

  end(legs: LegMask): void {
    if (intersection(this.#legs, legs) !== NO_LEGS) this.#endCount += 1;
    this.#legs = without(this.#legs, legs);
    for (const leg of legsOf(legs)) this.#failures.delete(leg);
  }

  /** Makes all trials due. */
  clearFailures(): void {
    this.#failures.clear();
  }
}
