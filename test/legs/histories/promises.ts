/**
 * Judges the activation at the end of a history by the truth.
 *
 * 1. Without a question, it serves only the expected data and overwrites no flushed write.
 * 2. If the evidence suffices, it asks nothing and copies only what the log names.
 *
 * A program sees only the evidence: the store, and the label, identity and stamp of each leg. So a
 * broken promise is excused by a twin, another history that leaves the same evidence:
 *
 * 1. by a simpler one in which the same activation is right;
 * 2. by one that makes the question or the copy necessary, and touches no further leg. Otherwise
 *    anything could be refused after a crash, which hides the writes of other programs.
 */
import { ALL_REGIONS } from './media.ts';
import type { Step } from './steps.ts';
import { nameOfLeg } from './steps.ts';
import type { Activation } from './store.ts';
import type { World } from './world.ts';
import { LEGS } from './world.ts';

/** What a program would have to know. The masks have a bit for each leg that is present. */
export interface Truth {
  /** Legs with exactly the expected data. */
  readonly right: number;
  /** Legs that differ from it in regions that the log does not name. */
  readonly differing: number;
  /** A leg holds a write, or took part in a run, of which the store does not know. */
  readonly hasUnknown: boolean;
  readonly touched: number;
}

export interface Breach {
  readonly promise: 1 | 2;
  readonly text: string;
  /** For promise 2: true if a twin with this truth excuses it. */
  readonly isExcusedBy?: (twin: Truth) => boolean;
}

export function findTruth(world: World, lost: number | null, logged: number): Truth {
  const [one, other] = [world.media.at(0), world.media.at(1)];
  // A second copy of one leg is not the other leg, whatever it holds.
  let hasUnknown =
    lost === null && one.run !== 0 && one.run === other.run && one.place === other.place;
  let [right, differing] = [0, 0];
  for (const leg of LEGS) {
    if (leg === lost) continue;
    const { data, run, latestRun } = world.media.at(leg);
    // An older state than recorded proves nothing, even if no write was made in between.
    const wrong = run < latestRun ? ALL_REGIONS : data ^ world.expected;
    if (wrong === 0) right |= 1 << leg;
    if ((wrong & ~logged) !== 0) differing |= 1 << leg;
    hasUnknown ||= ((data | run) & ~world.known) !== 0;
  }
  const touched = lost === null ? world.touched : world.touched & ~(1 << lost);
  return { right, differing, hasUnknown, touched };
}

/** `activation`: null if it is refused, or asks. */
export function findBreach(
  world: World,
  lost: number | null,
  activation: Activation | null,
  truth: Truth,
): Breach | null {
  const needsCommand = (): boolean => world.store.needsCommand(world.facts, world.media, lost);
  if (activation === null) {
    if (needsCommand()) return null;
    const isNeededBy = (twin: Truth): boolean =>
      twin.hasUnknown || (twin.right & truth.right) === 0;
    return breachOfCaution('asks without need', isNeededBy, truth, truth.touched);
  }
  const present = LEGS.filter((leg) => leg !== lost && !activation.unused.includes(leg));
  const loss = findLoss(world, activation, present);
  if (loss !== null || (activation.unused.length > 0 && needsCommand())) return loss;
  return findWaste(world, activation, present, truth);
}

function findLoss(
  world: World,
  { source, stale }: Activation,
  present: readonly number[],
): Breach | null {
  for (const leg of present) {
    const { data } = world.media.at(leg);
    const regions = stale[leg] as number;
    if (((data ^ world.expected) & ~regions) !== 0) {
      return { promise: 1, text: `serves wrong data from ${nameOfLeg(leg)}` };
    }
    if ((data & regions & world.precious & ~world.media.at(source).data) !== 0) {
      return { promise: 1, text: `overwrites flushed data on ${nameOfLeg(leg)}` };
    }
  }
  return null;
}

function findWaste(
  world: World,
  { stale, logged, unused }: Activation,
  present: readonly number[],
  truth: Truth,
): Breach | null {
  const [refused] = unused;
  if (refused !== undefined) {
    const text = `refuses ${nameOfLeg(refused)} without need`;
    return breachOfCaution(text, (twin) => twin.hasUnknown, truth, truth.touched);
  }
  for (const leg of present) {
    const isNeededBy = (twin: Truth): boolean => (twin.differing & (1 << leg)) !== 0;
    if (((stale[leg] as number) & ~logged) === 0) continue;
    const text = `copies everything to ${nameOfLeg(leg)}`;
    const breach = breachOfCaution(text, isNeededBy, truth, truth.touched | world.renumbered);
    if (breach !== null) return breach;
  }
  return null;
}

/** `suspects`: the legs that a twin may touch. */
function breachOfCaution(
  text: string,
  isNeededBy: (twin: Truth) => boolean,
  truth: Truth,
  suspects: number,
): Breach | null {
  const isExcusedBy = (twin: Truth): boolean =>
    (twin.touched & ~suspects) === 0 && isNeededBy(twin);
  return isNeededBy(truth) ? null : { promise: 2, text, isExcusedBy };
}

const HARMLESS: readonly Step['kind'][] = ['exchange', 'restart', 'enlarge', 'reattach'];

/** Lower for a simpler history: first by changes of data behind the mirror's back, then by events. */
export function complexity(steps: readonly Step[]): number {
  let sum = 0;
  for (const { kind } of steps) {
    if (HARMLESS.includes(kind)) sum += 1;
    else if (kind !== 'run') sum += 100;
  }
  return sum;
}
