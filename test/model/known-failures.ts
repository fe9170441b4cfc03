/**
 * Histories in which mirrorctl breaks a safety rule today, each with its violation. Random histories leave
 * these faults to the strict model. When one is fixed, its test fails: move it to the known histories, and
 * let the random ones plant the fault again (`source withheld` in excuses.ts).
 */
import type { Check } from './steps.ts';

interface KnownFailure {
  readonly history: string;
  readonly check: Check;
  readonly message: string;
}

export const KNOWN_FAILURES: Readonly<Record<string, KnownFailure>> = {};
