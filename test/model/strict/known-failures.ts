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
    kind: 'status: needless grade (named leg, remote)',
    fault:
      'After a crash during the resync from a named source, the blocks that were changed on it are called unverified.',
    history:
      'remote; kill-daemon; write-directly a 8k+4k; name a source; kill-daemon; boot; backup',
  },
  {
    kind: 'status: safe with corruption (partial write and missing leg, etcd)',
    fault: 'The advice keeps a corrupt block, although a half-filled new leg has the good one.',
    seed: 4684,
    history: 'etcd; corrupt b 12k+512; destroy a; advice; corrupt b 40k+512; commit 41k+512; audit',
  },
];
