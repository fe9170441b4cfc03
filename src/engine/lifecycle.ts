/**
 * The lifecycle of the engines of an active mirror, as a state machine without I/O. The engine worker
 * and the simulator carry out its actions.
 *
 *   starting ─▶ started ─▶ opening ─▶ serving ─▶ closing ─▶ stopping ─▶ stopped
 *                                      ▲ │ │        │           │
 *       loaded ────────────────────────┘ │ └────────┴───────────┴──▶ the session has ended
 *         ▲                              ▼                                 │
 *       loading ◀── suspended ◀─┬─ flushing ◀── draining                   │
 *                               └──────────────────────────────────────────┘
 *
 * Clients are served only after the log agrees with the engine and its state is durable. Their
 * requests are held while the engine is replaced. There are two ways to quiesce it:
 *
 * - For a change it is drained: it answers its requests, flushes the legs and cleans the log.
 * - When its session in a shared log ends it is abandoned, as if the process had died. The next
 *   engine repeats the requests that were not answered.
 */
import type { Engine } from './engine.ts';
import { RESUMED_EPOCH } from './log/marks.ts';

type Phase =
  | 'starting'
  | 'failed'
  | 'started'
  | 'opening'
  | 'serving'
  | 'draining'
  | 'flushing'
  | 'suspended'
  | 'loading'
  | 'loaded'
  | 'closing'
  | 'stopping'
  | 'stopped';

/** What the caller reports. */
type Report = 'serve' | 'listening' | 'engineCreated' | 'connectionsClosed' | 'engineStopped';

type Event =
  | Report
  | 'drain'
  | 'stop'
  | 'logWritten'
  | 'logFailed'
  | 'sessionEnded'
  | 'idle'
  | 'writesBlocked'
  | 'timeout';

export type LifecycleAction =
  /** Answered with `serve`, when the state of the engine is durable. */
  | 'reportResumed'
  | 'reportLogFailure'
  /** The caller opens the sockets, and then reports `listening`. */
  | 'listen'
  /** New requests wait, and recovery pauses. */
  | 'holdRequests'
  | 'admitRequests'
  | 'returnBlockedWrites'
  | 'refuseDrain'
  /**
   * After this action or the next, the caller creates another engine and reports `engineCreated`.
   */
  | 'reportDrained'
  | 'abandonEngine'
  /** The caller reports `connectionsClosed` when the requests of all connections are answered. */
  | 'closeConnections'
  /** The caller reports `engineStopped` afterwards. */
  | 'stopEngine'
  | 'exit';

type Transition = readonly [Phase, ...LifecycleAction[]];

const ABANDON: Transition = ['suspended', 'holdRequests', 'abandonEngine'];

/** An event that a phase does not list changes nothing. */
const TRANSITIONS: Record<Phase, Partial<Record<Event, Transition>>> = {
  starting: { logWritten: ['started', 'reportResumed'], logFailed: ['failed', 'reportLogFailure'] },
  failed: {},
  started: { serve: ['opening', 'listen'] },
  opening: { listening: ['serving', 'admitRequests'] },
  serving: {
    drain: ['draining', 'holdRequests'],
    sessionEnded: ABANDON,
    stop: ['closing', 'closeConnections'],
  },
  draining: {
    idle: ['flushing', 'stopEngine'],
    writesBlocked: ['draining', 'returnBlockedWrites'],
    timeout: ['serving', 'refuseDrain', 'admitRequests'],
  },
  flushing: { engineStopped: ['suspended', 'reportDrained'] },
  suspended: { engineCreated: ['loading'] },
  // After a change the mirror continues without a log that cannot be written.
  loading: { logWritten: ['loaded', 'reportResumed'], logFailed: ['loaded', 'reportResumed'] },
  loaded: { serve: ['serving', 'admitRequests'] },
  closing: { connectionsClosed: ['stopping', 'stopEngine'], sessionEnded: ABANDON },
  stopping: { engineStopped: ['stopped', 'exit'], sessionEnded: ABANDON },
  stopped: {},
};

/** A drain is cancelled if requests are still in flight after this time. */
const DRAIN_MS_MAX = 20_000;

export class Lifecycle {
  #phase: Phase = 'starting';
  /** Outlasts the engine: if that is replaced first, the next one is stopped. */
  #mustStop = false;
  #drainDeadline = 0;

  get phase(): Phase {
    return this.#phase;
  }

  report(event: Report): LifecycleAction[] {
    return this.#handle(event);
  }

  /**
   * Begins to drain the engine for a change. That is refused during a check, and unless clients are
   * served.
   */
  drain(engine: Engine, now: number): LifecycleAction[] {
    if (this.#phase !== 'serving' || engine.check.phase !== 'none') return ['refuseDrain'];
    this.#drainDeadline = now + DRAIN_MS_MAX;
    return this.#handle('drain');
  }

  stop(): LifecycleAction[] {
    this.#mustStop = true;
    return this.#handle('stop');
  }

  /** To be called after each tick of the engine. */
  tick(engine: Engine, now: number, hasSessionEnded: boolean): LifecycleAction[] {
    const { state, recovery, repair, logHasFailed, blockedWrites } = engine;
    const conditions: readonly (readonly [Event, boolean])[] = [
      ['sessionEnded', hasSessionEnded],
      ['stop', this.#mustStop],
      ['logFailed', logHasFailed],
      ['logWritten', state.log.durableEpoch >= RESUMED_EPOCH],
      ['idle', state.requestsInFlight === 0 && recovery.claimedCount === 0 && repair.isIdle],
      ['timeout', now >= this.#drainDeadline],
      ['writesBlocked', blockedWrites > 0],
    ];
    const first = conditions.find(([event, isTrue]) => isTrue && event in TRANSITIONS[this.#phase]);
    return first === undefined ? [] : this.#handle(first[0]);
  }

  #handle(event: Event): LifecycleAction[] {
    const [phase, ...actions] = TRANSITIONS[this.#phase][event] ?? [this.#phase];
    this.#phase = phase;
    return actions;
  }
}
