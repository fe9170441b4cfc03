/**
 * An attached mirror against md RAID 1, alone and on dm-integrity, dm-mirror and DRBD, in one
 * emulated guest and on the same disks. The counts of writes and flushes are exact. The rates are a
 * model: the guest has no cache misses, and its disks do not seek.
 */
import { MIRRORCTL } from '../scratch.ts';
import { formatReport } from './report.ts';
import { runGuest } from './run-guest.ts';

/** See guest/scenes.sh. */
export const SCENES = ['checksums', 'loads', 'rebuild', 'check', 'crash'] as const;

export interface KernelOptions {
  /** Of `listMirrors`; settings may follow the name of a build. */
  readonly mirrors: readonly string[];
  readonly scenes: readonly string[];
  /** An extended regular expression that selects among the loads of `checksums` and `loads`. */
  readonly only: string;
  readonly rounds: number;
  /** The command of another build. */
  readonly against?: string;
  readonly parent: string;
}

function listBuilds(against: string | undefined): Record<string, string> {
  return against === undefined
    ? { mirrorctl: MIRRORCTL }
    : { mirrorctl: MIRRORCTL, other: against };
}

export function listMirrors(against: string | undefined): string[] {
  return ['md', 'md-journal', 'md-bitmap', 'dm', 'drbd', ...Object.keys(listBuilds(against))];
}

/** Prints what was measured, also if the guest has failed later. */
export async function benchKernelMirrors(options: KernelOptions): Promise<void> {
  const { mirrors, scenes, only, rounds, against, parent } = options;
  const settings = {
    MIRRORS: mirrors.join(' '),
    SCENES: scenes.join(' '),
    ONLY: only,
    ROUNDS: String(rounds),
  };
  const lines = await runGuest({ settings, builds: listBuilds(against) }, parent);
  console.log(`\n### Beside the mirrors of Linux: a model (medians)\n`);
  console.log(formatReport(lines, mirrors));
  if (!lines.includes('@ end')) {
    throw new Error('the guest has failed or hung; its last lines are above the tables');
  }
}
