/**
 * Holds reads that have met a bad sector on the primary while several machines use the mirror. No
 * other leg may be read then, and replacing the primary ends the engine. So the sector is repaired
 * first:
 *
 *   read fails ─▶ repair ─▶ read again ─ fails ─▶ no region is claimed ─▶ the error counts
 *
 * An engine that ends with a claim leaves the region in sync on one leg only, which may be the one
 * with the next bad sector.
 */
import type { ByteRange } from '../../core/byte-ranges.ts';
import type { LegIndex } from '../../core/units.ts';
import type { Engine } from '../../engine/engine.ts';
import { maskOf } from '../../engine/leg-mask.ts';

/** Another machine may keep a region marked for longer. */
const HOLD_MS_MAX = 3_000;

interface HeldRead {
  readonly until: number;
  readonly release: () => void;
}

export class HeldReads {
  readonly #engine: Engine;
  #held: HeldRead[] = [];

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Calls `release` when the range was repaired on `leg`, or that has not been possible. */
  repair(leg: LegIndex, range: ByteRange, release: () => void): void {
    this.#engine.state.members.recordError(leg, 'read');
    this.#engine.repair.rewrite(range, maskOf(leg));
    this.hold(release);
  }

  hold(release: () => void): void {
    this.#held.push({ until: this.#engine.state.now + HOLD_MS_MAX, release });
  }

  /** The engine has ended because of the error, so the next one tries the repair. */
  postpone(leg: LegIndex, range: ByteRange): void {
    this.#engine.state.damage.addUnreadable(range, maskOf(leg));
  }

  /** Called after each tick of the engine. */
  tick(): void {
    const { repair, state, isLogIdle } = this.#engine;
    if (this.#held.length === 0 || repair.isSalvaging) return;
    const isDue = ({ until }: HeldRead): boolean =>
      (repair.isIdle && isLogIdle) || state.now >= until;
    const due = this.#held.filter(isDue);
    this.#held = this.#held.filter((read) => !isDue(read));
    for (const { release } of due) release();
  }
}
