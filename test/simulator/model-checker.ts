/**
 * Tries every order of events of a very small mirror, without randomness.
 *
 *   the next client request ──────┐
 *   an operation in flight ends, ─┼─▶ each event that is possible now is tried in a run of its own
 *     successfully or with error  │
 *   time passes ──────────────────┘
 *
 * A run continues until no event is left, then the mirror recovers. At each point of each run the
 * mirror is crashed in every way: any subset of the cached and unfinished writes survives a power
 * failure, any subset of the unfinished operations the end of the process. Equal crash points and
 * equal crash images are checked once.
 *
 * An engine cannot be cloned, so each run starts from the beginning and repeats the previous one up
 * to its last choice with an untried event.
 */
import { readBeforeRecovery, recoverFully } from '../../simulator/liveness.ts';
import { LogOperation, LUCK_NONE } from '../../simulator/operations.ts';
import type { Scenario } from '../../simulator/scenario.ts';
import type { CreateEngine, SimulatedMirror } from '../../simulator/simulated-mirror.ts';
import { createMirror, REAL_ENGINE, violationMessage } from '../../simulator/simulation.ts';
import type { CrashLuck, SimulationEvent } from '../../simulator/simulation-event.ts';
import { NOTHING_LOST } from '../../simulator/simulation-event.ts';
import { violate } from '../../simulator/violation.ts';
import { SweepPath } from '../../src/engine/log/sweep-path.ts';

export interface SmallModel {
  readonly scenario: Scenario;
  /** Events before the first choice. */
  readonly setup: readonly SimulationEvent[];
  /** Client requests, in this order. */
  readonly requests: readonly SimulationEvent[];
  /** The maximum number of operations that fail. */
  readonly errorsMax: number;
  /** How often time may pass, and by how many milliseconds. */
  readonly ticksMax: number;
  readonly tick: number;
  readonly crashes: boolean;
  /**
   * The flush that follows the last copy multiplies the orders. Without this key it waits for a tick, as
   * it does when a leg completes twice within a second.
   */
  readonly flushesAfterCopy?: true;
}

export interface ModelReport {
  readonly runs: number;
  readonly crashes: number;
  /** Crashes that left a new crash image. */
  readonly distinct: number;
  readonly steps: number;
  /** Events that were possible and not tried; 0 if every order was tried. */
  readonly untried: number;
  readonly failure: {
    readonly message: string;
    readonly events: readonly SimulationEvent[];
  } | null;
}

/** A point of a run at which several events were possible. */
interface Choice {
  readonly options: number;
  taken: number;
}

/** A run and the numbers of its events by kind. */
interface RunState {
  readonly mirror: SimulatedMirror;
  readonly events: SimulationEvent[];
  requests: number;
  errors: number;
  ticks: number;
}

export class ModelChecker {
  readonly #model: SmallModel;
  readonly #createEngine: CreateEngine;
  readonly #seen = new Set<string>();
  readonly #crashedAt = new Set<string>();
  #path: Choice[] = [];
  #runs = 0;
  #crashes = 0;
  #steps = 0;

  constructor(model: SmallModel, createEngine: CreateEngine = REAL_ENGINE) {
    this.#model = model;
    this.#createEngine = createEngine;
  }

  /** Runs all orders, up to the first failure. */
  check(): ModelReport {
    const { flushCompletedLegs } = SweepPath.prototype;
    if (!this.#model.flushesAfterCopy) SweepPath.prototype.flushCompletedLegs = () => {};
    try {
      return this.#runAll();
    } finally {
      SweepPath.prototype.flushCompletedLegs = flushCompletedLegs;
    }
  }

  #runAll(): ModelReport {
    let failure: ModelReport['failure'] = null;
    do {
      failure = this.#run();
      this.#runs += 1;
    } while (failure === null && this.#nextPath());
    const [runs, crashes, steps] = [this.#runs, this.#crashes, this.#steps];
    const untried = this.#path.reduce((sum, { options, taken }) => sum + options - taken - 1, 0);
    return { runs, crashes, distinct: this.#seen.size, steps, untried, failure };
  }

  #run(): ModelReport['failure'] {
    const mirror = createMirror(this.#model.scenario, this.#createEngine);
    const state: RunState = { mirror, events: [], requests: 0, errors: 0, ticks: 0 };
    try {
      for (const event of this.#model.setup) this.#apply(state, event);
      for (let depth = 0; ; depth += 1) {
        const isNew = depth === this.#path.length;
        if (isNew && this.#model.crashes) this.#crash(state);
        const options = this.#options(state);
        if (options.length === 0) break;
        if (isNew) this.#path.push({ options: options.length, taken: 0 });
        this.#take(state, options[this.#path[depth]?.taken ?? 0]);
      }
      this.#steps += recoverFully(mirror).steps;
      return null;
    } catch (error) {
      return { message: violationMessage(error), events: state.events };
    }
  }

  #options(state: RunState): SimulationEvent[] {
    const { requests, errorsMax, ticksMax, tick } = this.#model;
    const options: SimulationEvent[] = [];
    const request = requests[state.requests];
    if (request !== undefined) options.push(request);
    for (const operation of state.mirror.operations.keys()) {
      options.push({ kind: 'end', operation, outcome: 'ok', luck: 0 });
      if (state.errors === errorsMax) continue;
      for (const luck of [0, LUCK_NONE]) {
        options.push({ kind: 'end', operation, outcome: 'failed', luck });
      }
    }
    if (state.ticks < ticksMax) options.push({ kind: 'tick', by: tick });
    return options;
  }

  #take(state: RunState, event: SimulationEvent | undefined): void {
    if (event === undefined) violate('the same events led to different choices');
    if (event === this.#model.requests[state.requests]) state.requests += 1;
    else if (event.kind === 'tick') state.ticks += 1;
    else if (event.kind === 'end' && event.outcome !== 'ok') state.errors += 1;
    this.#apply(state, event);
  }

  #apply({ mirror, events }: RunState, event: SimulationEvent): void {
    events.push(event);
    if (!mirror.apply(event)) throw new TypeError(`impossible event: ${JSON.stringify(event)}`);
  }

  #crash({ mirror, events }: RunState): void {
    const { crashKey } = mirror;
    if (this.#crashedAt.has(crashKey)) return;
    this.#crashedAt.add(crashKey);
    for (const luck of allCrashes(mirror)) {
      events.push({ kind: 'crash', luck });
      this.#crashes += 1;
      const crashImage = mirror.crashImage(luck);
      if (!this.#seen.has(crashImage.key)) {
        this.#seen.add(crashImage.key);
        const next = mirror.activate(crashImage);
        readBeforeRecovery(next);
        recoverFully(next);
      }
      events.pop();
    }
  }

  /** Returns false if every choice was tried. */
  #nextPath(): boolean {
    let last = this.#path.at(-1);
    while (last !== undefined && last.taken + 1 === last.options) {
      this.#path.pop();
      last = this.#path.at(-1);
    }
    if (last !== undefined) last.taken += 1;
    return last !== undefined;
  }
}

/** Yields each subset of lost writes with a power failure, and of lost operations without. */
function* allCrashes(mirror: SimulatedMirror): Generator<CrashLuck> {
  const writes = [...mirror.volatileWrites()];
  const unfinished = mirror.unfinishedOperations;
  const names = unfinished.filter(({ write }) => write !== null).map(({ name }) => name);
  const log = unfinished.find((operation) => operation instanceof LogOperation);
  for (let memory = 0; memory < mirror.recordsCount; memory += 1) {
    for (const lost of subsetsOf(writes)) {
      yield { ...NOTHING_LOST, power: true, cached: { lost }, memory };
    }
    for (const inFlight of subsetsOf(names)) {
      yield { ...NOTHING_LOST, power: false, inFlight, memory };
    }
    for (let logSectors = 1; logSectors < (log?.sectorCount ?? 0); logSectors += 1) {
      yield { ...NOTHING_LOST, power: false, logSectors, memory };
      yield { ...NOTHING_LOST, power: true, logSectors, memory };
    }
  }
}

function* subsetsOf<Thing>(things: readonly Thing[]): Generator<Thing[]> {
  for (let set = 0; set < 2 ** things.length; set += 1) {
    yield things.filter((_, index) => (set & (1 << index)) !== 0);
  }
}
