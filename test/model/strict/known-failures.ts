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
  {
    kind: 'good copy: overwritten by corruption (lost system disk)',
    fault:
      'Once the checksums are lost with the system disk, corruption overwrites a good block, which is not saved.',
    seed: 3066,
    history:
      'local; corrupt a 43k+512; lose-system-disk; boot; commit 43520+512; unplug b; commit 28160+512; mend',
  },
  {
    kind: 'good copy: overwritten by corruption (lost system disk, etcd)',
    fault:
      'Once the checksums are lost with the system disk, corruption overwrites a good block, which is not saved.',
    seed: 1615,
    history:
      'etcd; lose-system-disk; boot; corrupt a 12k+512; unplug b; commit 13k+512; plug b; advice',
  },
  {
    kind: 'good copy: overwritten by zeroes (lost system disk, remote)',
    fault:
      'After an import, a block that is good on the local leg is called lost, and the advice zeroes it.',
    seed: 31,
    history: 'remote; corrupt b 5k+512; write 4608+8704; lose-system-disk; mend',
  },
  {
    kind: 'read: corruption (lost system disk)',
    fault: 'Once the checksums are lost with the system disk, corrupt data is served.',
    seed: 879,
    history: 'local; corrupt a 46k+512; lose-system-disk; boot; read 0+48k',
  },
  {
    kind: 'read: corruption (lost system disk, etcd)',
    fault: 'Once the checksums are lost with the system disk, corrupt data is served.',
    seed: 649,
    history: 'etcd; corrupt a 47k+512; lose-system-disk; boot; read 0+48k',
  },
  {
    kind: 'read: corruption (partial write and missing leg, etcd)',
    fault: 'After a small write beside corruption while a leg drops out, corrupt data is served.',
    seed: 926,
    history:
      'etcd; corrupt a 16k+512; unplug b; commit 17k+512; read 0+48k; stop; advice; read 0+48k',
  },
  {
    kind: 'read: corruption of all legs (lost system disk, etcd)',
    fault:
      'Once the checksums are lost with the system disk, a block that is corrupt on all legs is served.',
    seed: 2359,
    history: 'etcd; lose-system-disk; corrupt all 33280+512; audit',
  },
  {
    kind: 'service: doubtful backup (lost system disk)',
    fault:
      'Once the checksums are lost with the system disk, a backup calls a block doubtful although an up-to-date leg has it.',
    seed: 158,
    history: 'local; corrupt a 12800+512; lose-system-disk; boot; backup',
  },
  {
    kind: 'status: safe with corruption (lost system disk, etcd)',
    fault:
      'Once the checksums are lost with the system disk, corruption is copied to another leg and called safe.',
    seed: 3125,
    history: 'etcd; commit 28k+4k; lose-system-disk; boot; corrupt a 17k+512; stop',
  },
];
