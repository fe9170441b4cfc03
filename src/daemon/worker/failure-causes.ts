/**
 * Remembers the error code of the last failed operation of each leg and of the log. The engine
 * decides by the outcome alone; `status`, events and hooks show the cause.
 */

import type { LegIndex } from '../../core/units.ts';
import type { MirrorEvent } from '../../engine/effect.ts';
import type { IoOutcome } from '../../engine/input.ts';
import type { IoError } from '../../io/backend.ts';
import { outcomeOf } from '../../io/syscalls/io-error.ts';
import { ABANDONED, REFUSED } from '../../io/timed-backend.ts';

export class FailureCauses {
  #legs: (string | null)[] = [];
  #log: string | null = null;

  /** The outcome of an operation for the engine. Remembers the error. */
  outcomeOf(target: LegIndex | 'log', error: IoError | null): IoOutcome {
    // A refused operation never reached the device; the earlier error is the cause.
    if (error !== null && error.code !== REFUSED) {
      if (target === 'log') this.#log = error.code;
      else this.#legs[target] = error.code;
    }
    return outcomeOf(error);
  }

  /** The last error of a leg or of the log, as symbolic errno; null: none. */
  last(target: LegIndex | 'log'): string | null {
    return target === 'log' ? this.#log : (this.#legs[target] ?? null);
  }

  /** The error that caused `event`, which the engine has just reported. */
  causeOf(event: MirrorEvent): string | null {
    switch (event.event) {
      case 'legFailed':
      case 'repair':
        return this.last(event.leg);
      case 'legOffline':
        return event.isLate ? ABANDONED : null;
      case 'logFailed':
        return this.#log;
      case 'unreadable':
        return this.last(event.legs[0] as LegIndex);
      case 'recoveryStalled':
        return this.#legs.findLast((code) => code !== null) ?? null;
      default:
        return null;
    }
  }

  /** Leg i was leg `known[i]` before a change of the mirror; null: it is new. */
  rearrange(known: readonly (LegIndex | null)[]): void {
    const before = this.#legs;
    this.#legs = known.map((old) => (old === null ? null : (before[old] ?? null)));
  }
}
