/** The steps of a history. Each begins and ends with an inactive mirror. */
import type { Answer } from './store.ts';

/** Activates the mirror, lets it recover, writes and flushes one region, and ends. */
export interface Run {
  readonly kind: 'run';
  readonly answer: Answer;
  /** This leg is lost from the start, and returns after the end. */
  readonly lost: number | null;
  /** This leg fails the write, and returns after the end. */
  readonly failing: number | null;
  /** `interrupt`: a crash before recovery and the write. */
  readonly end: 'stop' | 'crash' | 'interrupt';
}

/** `backup`: an index in `World.backups`. */
export type Step =
  | Run
  | { readonly kind: 'exchange' }
  /** `swapsInodes`: each file gets the number that the other one had. Otherwise new ones. */
  | { readonly kind: 'restart'; readonly swapsInodes: boolean }
  | { readonly kind: 'restoreStore'; readonly backup: number }
  | {
      readonly kind: 'restoreLeg';
      readonly leg: number;
      readonly backup: number;
      readonly isInPlace: boolean;
    }
  /** The leg and the state of its server, as by a snapshot of a virtual machine. */
  | { readonly kind: 'restoreHost'; readonly leg: number; readonly backup: number }
  | LegStep;

export interface LegStep {
  readonly kind: keyof typeof LEG_STEPS;
  readonly leg: number;
}

export interface History {
  readonly steps: readonly Step[];
  /** The leg that the last activation does not find. */
  readonly lost: number | null;
}

export const LEG_STEPS = {
  enlarge: 'enlarge LEG',
  reattach: 'LEG gets another disk or inode number',
  clone: 'replace LEG by an exact copy',
  cloneRounded: 'replace LEG by a copy whose time is rounded down',
  cloneWithGap: 'replace LEG by a copy with a gap',
  copyOther: 'copy the other leg over LEG',
  blank: 'replace LEG by an empty one',
  stranger: 'replace LEG by other data of the same size and time',
  secondMirror: 'use LEG in a second mirror',
  otherProgram: 'another program writes to LEG',
  clockBehind: 'another program writes to LEG while the clock is behind',
} as const;

export const nameOfLeg = (leg: number): string => 'ab'.charAt(leg);

export function describeHistory({ steps, lost }: History): string {
  return [...steps.map(describeStep), describeActivation({ answer: null, lost })].join('; ');
}

export function describeStep(step: Step): string {
  switch (step.kind) {
    case 'run':
      return describeRun(step);
    case 'exchange':
      return 'exchange the names';
    case 'restart':
      return `restart the system${step.swapsInodes ? ', which swaps the inode numbers' : ''}`;
    case 'restoreStore':
      return `restore the store ${describeBackup(step.backup)}`;
    case 'restoreLeg': {
      const how = step.isInPlace ? 'in place' : 'to a new file or disk';
      return `restore ${nameOfLeg(step.leg)} ${how} ${describeBackup(step.backup)}`;
    }
    case 'restoreHost':
      return `restore the host of ${nameOfLeg(step.leg)} ${describeBackup(step.backup)}`;
    default:
      return LEG_STEPS[step.kind].replace('LEG', nameOfLeg(step.leg));
  }
}

function describeActivation({ answer, lost }: Pick<Run, 'answer' | 'lost'>): string {
  const source = typeof answer === 'number' ? ` --source ${nameOfLeg(answer)}` : '';
  const without = lost === null ? '' : ` without ${nameOfLeg(lost)}`;
  return `activate${source}${answer === null ? '' : ' --yes'}${without}`;
}

function describeRun(run: Run): string {
  if (run.end === 'interrupt') return `${describeActivation(run)}, crash before recovery`;
  const failure = run.failing === null ? '' : ` (${nameOfLeg(run.failing)} fails)`;
  return `${describeActivation(run)}, write${failure}, ${run.end}`;
}

/** Run 0 precedes every history, and leaves one backup. Each other run leaves two. */
function describeBackup(backup: number): string {
  return `from ${backup % 2 === 1 ? 'before the write of' : 'after'} run ${Math.ceil(backup / 2)}`;
}
