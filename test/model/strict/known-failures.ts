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

export const KNOWN_FAILURES: readonly KnownFailure[] = [
  {
    kind: 'status: safe with corruption (partial write and missing leg, etcd)',
    fault: 'The advice keeps a corrupt block, although a half-filled new leg has the good one.',
    seed: 4684,
    history: 'etcd; corrupt b 12k+512; destroy a; advice; corrupt b 40k+512; commit 41k+512; audit',
  },
  {
    kind: 'service: write error (partial write and missing leg)',
    fault: 'The health is ok a moment before a leg that has returned can take over.',
    seed: 4055,
    history:
      'local; write 30208+512 | 3; unplug a; commit 6k+512; mend; trim 28k+4k | 1; unplug a; mend; unplug b; commit 0+512',
  },
];
