/** Tries all histories up to a length, shortest first. Each ends with an activation that is judged. */
import { findLimit } from './limits.ts';
import { ALL_REGIONS, isFile } from './media.ts';
import type { Breach, Truth } from './promises.ts';
import { complexity, findBreach, findTruth } from './promises.ts';
import type { History, Step } from './steps.ts';
import type { Activation } from './store.ts';
import type { Setting, World } from './world.ts';
import { activate, firstWorld, LEGS, possibleSteps, takeStep } from './world.ts';

export interface Finding extends History {
  readonly breach: Breach;
}

export interface Enumeration {
  readonly tried: number;
  /** Shortest first. */
  readonly failures: readonly Finding[];
  /** How many were excused from promise 1, by the name of their limit. */
  readonly undetectable: ReadonlyMap<string, number>;
  /** How many were excused from promise 2. */
  readonly cautious: number;
}

/** The histories that leave one evidence. */
interface Twins {
  readonly evidence: string;
  /** The lowest complexity of those that keep promise 1. */
  simplest: number;
  readonly truths: Truth[];
}

interface Suspect extends Finding {
  readonly world: World;
  readonly twins: Twins;
}

const ENDINGS = [null, ...LEGS];

export function enumerate(setting: Setting, length: number): Enumeration {
  return new Enumerator(setting).run(length);
}

class Enumerator {
  readonly #setting: Setting;
  readonly #twins = new Map<string, Twins>();
  readonly #suspects: Suspect[] = [];
  /** By the last run: the states since then, each with its lowest complexity. */
  readonly #states = new WeakMap<World['backups'], Map<string, number>>();
  #tried = 0;

  constructor(setting: Setting) {
    this.#setting = setting;
  }

  run(length: number): Enumeration {
    let worlds = [firstWorld(this.#setting)].filter((world) => this.#visit(world));
    for (let steps = 1; steps <= length; steps += 1) {
      worlds = worlds.flatMap((world) =>
        possibleSteps(world)
          .map((step) => takeStep(world, step))
          .filter((next) => this.#visit(next) && steps < length),
      );
    }
    return this.#summarize();
  }

  #summarize(): Enumeration {
    const failures: Finding[] = [];
    const undetectable = new Map<string, number>();
    let cautious = 0;
    for (const suspect of this.#suspects) {
      const { world, lost, breach } = suspect;
      if (!this.#isExcused(suspect)) {
        failures.push(suspect);
      } else if (breach.promise === 2) {
        cautious += 1;
      } else {
        const name = findLimit(world, lost)?.name;
        const text = `${breach.text}, which cannot be detected and is not a listed limit`;
        if (name === undefined) failures.push({ ...suspect, breach: { ...breach, text } });
        else undetectable.set(name, (undetectable.get(name) ?? 0) + 1);
      }
    }
    return { tried: this.#tried, failures, undetectable, cautious };
  }

  /** False if other steps since the last run have led to the same state. */
  #visit(world: World): boolean {
    const { media, touched, renumbered, known, steps } = world;
    const evidence = evidenceOf(world, null);
    const states = this.#states.get(world.backups) ?? new Map<string, number>();
    this.#states.set(world.backups, states);
    const state = `${evidence} ${media.legs.map(({ data, run, server }) => `${data | run} ${server?.seen}`)} ${touched} ${renumbered} ${known}`;
    const cost = complexity(steps);
    if ((states.get(state) ?? Infinity) <= cost) return false;
    states.set(state, cost);
    for (const lost of ENDINGS) {
      this.#tried += 1;
      const suspect = this.#judge(world, lost, lost === null ? evidence : evidenceOf(world, lost));
      if (suspect !== null) this.#suspects.push(suspect);
    }
    return true;
  }

  /** Also records the history as a twin of others. */
  #judge(world: World, lost: number | null, evidence: string): Suspect | null {
    const activation = activate(world, lost, null);
    const truth = findTruth(world, lost, activation?.logged ?? 0);
    const breach = findBreach(world, lost, activation, truth);
    const key = `${evidence} ${outcomeOf(world, lost, activation)}`;
    const twins = this.#twins.get(key) ?? { evidence, simplest: Infinity, truths: [] };
    this.#twins.set(key, twins);
    if (breach?.promise !== 1) twins.simplest = Math.min(twins.simplest, complexity(world.steps));
    if (!twins.truths.some((other) => isSame(other, truth))) twins.truths.push(truth);
    return breach && { steps: world.steps, lost, breach, world, twins };
  }

  #isExcused(suspect: Suspect): boolean {
    const { steps, lost, breach, world, twins } = suspect;
    if (breach.promise === 1) return twins.simplest < complexity(steps);
    const hasTwin = (): boolean => twins.truths.some((twin) => breach.isExcusedBy?.(twin));
    if (hasTwin()) return true;
    // The twin may be longer than the histories that were tried.
    for (const next of longerWorlds(this.#setting, world)) {
      const evidence = evidenceOf(next, lost);
      if (evidence === twins.evidence) this.#judge(next, lost, evidence);
      if (hasTwin()) return true;
    }
    return false;
  }
}

/** The history with a further step at its end, or with a further run at its start. */
function* longerWorlds(setting: Setting, world: World): Generator<World> {
  const steps = possibleSteps(world).filter(({ kind }) => kind !== 'run');
  // The most frequent twin.
  steps.sort((one, other) => +(other.kind === 'otherProgram') - +(one.kind === 'otherProgram'));
  for (const step of steps) yield takeStep(world, step);
  const first = firstWorld(setting);
  for (const run of possibleSteps(first).filter(({ kind }) => kind === 'run')) {
    const longer = world.steps.reduce<World | null>(repeatStep, takeStep(first, run));
    if (longer !== null) yield longer;
  }
}

/** After one more run. Null: it is no longer possible. */
function repeatStep(world: World | null, step: Step): World | null {
  if (world === null) return null;
  if (step.kind === 'run' && activate(world, step.lost, step.answer) === null) return null;
  return takeStep(world, 'backup' in step ? { ...step, backup: step.backup + 2 } : step);
}

function evidenceOf({ store, facts, media }: World, lost: number | null): string {
  return store.evidence(facts, media, lost);
}

/**
 * The outcome, in case the program has seen a difference that the evidence omits, and which legs are
 * empty. A mirror may hold only zeroes, so that speaks against a leg only beside one with data.
 */
function outcomeOf({ media }: World, lost: number | null, activation: Activation | null): string {
  const isEmpty = (leg: number): boolean => isFile(media.kind) && media.at(leg).data === 0;
  const present = LEGS.filter((leg) => leg !== lost);
  if (activation === null) return `${present.map(isEmpty)}`;
  const hasData = !present.every(isEmpty);
  const uses = present.map((leg) => {
    if (activation.unused.includes(leg)) return `unused ${isEmpty(leg)}`;
    return activation.stale[leg] === ALL_REGIONS ? 'copied' : hasData && isEmpty(leg);
  });
  return `${activation.source} ${uses}`;
}

const isSame = (one: Truth, other: Truth): boolean =>
  one.right === other.right &&
  one.differing === other.differing &&
  one.hasUnknown === other.hasUnknown &&
  one.touched === other.touched;
