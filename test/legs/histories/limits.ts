/**
 * The cases that cannot be detected, as docs/promises.md lists them. A history whose twin excuses it
 * from promise 1 must be one of them, so a rule that records less evidence than it could is noticed.
 */
import { hasLastingIdentity, isFile } from './media.ts';
import type { History, Step } from './steps.ts';
import type { World } from './world.ts';

interface Limit {
  /** The words with which its entry in the manual begins. */
  readonly name: string;
  /** True if `step`, taken in the world `before`, is this case. */
  readonly isMet: (step: Step, before: World, history: History) => boolean;
}

export const LIMITS: readonly Limit[] = [
  {
    name: 'A leg is written after a crash',
    isMet: (step, before, { steps }) => keepsLabel(step, before) && steps.some(isCrash),
  },
  {
    name: 'A disk is written, and its write counter is reset',
    isMet: (step, before, { steps }) =>
      !isFile(before.media.kind) && keepsLabel(step, before) && steps.some(losesCount),
  },
  {
    name: 'The modification time hides a write',
    isMet: ({ kind }, { media }) =>
      isFile(media.kind) &&
      (kind === 'clockBehind' || (kind === 'copyOther' && !media.kind.hasLabel)),
  },
  {
    name: 'The state directory or etcd is restored',
    isMet: (step, before, { steps, lost }) =>
      step.kind === 'restoreStore' &&
      (!before.media.kind.hasLabel ||
        lost !== null ||
        steps.some(omitsLeg) ||
        // It is from the last activation.
        step.backup === before.backups.length - 2),
  },
  {
    name: 'A leg without a lasting identity is replaced',
    isMet: (step, { media: { kind } }) =>
      !hasLastingIdentity(kind) &&
      (isCopy(step) || (!kind.hasLabel && ['stranger', 'blank', 'exchange'].includes(step.kind))),
  },
];

/** Null: the manual does not list the case. */
export function findLimit(last: World, lost: number | null): Limit | null {
  const history = { steps: last.steps, lost };
  const isInHistory = ({ isMet }: Limit): boolean => {
    for (let world = last; world.before !== null; world = world.before) {
      if (isMet(world.steps.at(-1) as Step, world.before, history)) return true;
    }
    return false;
  };
  return LIMITS.find(isInHistory) ?? null;
}

/** A store from the time of a run says that the mirror has crashed. */
const isCrash = (step: Step): boolean =>
  step.kind === 'run' ? step.end !== 'stop' : step.kind === 'restoreStore' && step.backup % 2 === 1;

const losesCount = (step: Step): boolean =>
  isCopy(step) || ['restart', 'reattach', 'clone', 'copyOther'].includes(step.kind);

const omitsLeg = (step: Step): boolean =>
  step.kind === 'run'
    ? step.lost !== null
    : step.kind === 'restoreLeg' || step.kind === 'restoreHost';

const isCopy = (step: Step): boolean =>
  step.kind === 'cloneWithGap' || (step.kind === 'restoreLeg' && !step.isInPlace);

/** The step changes the data of a file or disk, but not its label. */
function keepsLabel(step: Step, before: World): boolean {
  if (step.kind === 'otherProgram' || step.kind === 'clockBehind') return true;
  if (step.kind === 'secondMirror' || step.kind === 'copyOther') return !before.media.kind.hasLabel;
  if (step.kind !== 'restoreHost' && (step.kind !== 'restoreLeg' || !step.isInPlace)) return false;
  const label = before.backups[step.backup]?.legs[step.leg]?.label ?? null;
  const isSame = (other: typeof label): boolean => other?.generation === label?.generation;
  const earlier = before.before?.media.legs ?? [];
  return [...before.media.legs, ...earlier].some((leg) => isSame(leg.label));
}
