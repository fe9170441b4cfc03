/**
 * The kinds of failure that the program still has. `seed` has produced the kind, and `history` is the
 * short form of that run, which does not depend on the generator. Many kinds share one cause.
 */
interface KnownFailure {
  readonly kind: string;
  readonly fault: string;
  readonly seed?: number;
  readonly history: string;
}

export const KNOWN_FAILURES: readonly KnownFailure[] = [];
