/**
 * The engine worker: a thread with everything on the path of a client's request, that is NBD
 * connections, engine, legs and log. The main thread handles the control socket, so status queries
 * do not delay writes.
 *
 *   write the resumed log ─▶ `resumed`: main thread writes the state file ─▶ `serve` ─▶ … ─▶ `stop`
 *         ▲                                                                  │
 *         └── `load`: next table ◀── `suspended` ◀── no requests in flight ◀── `suspend`
 *
 * Clients are served only after the log on disk agrees with the engine and the state file is
 * durable. A table is replaced by stopping the engine and starting another one, while the requests
 * of clients are queued (suspendable-export.ts).
 *
 * With a shared log the engine is not stopped but abandoned when its session ends, as if the process
 * had died. The next engine repeats the requests that were not answered.
 */

import { performance } from 'node:perf_hooks';
import type { MessagePort } from 'node:worker_threads';
import { parentPort, workerData } from 'node:worker_threads';
import { SessionPort } from '../../cluster/lease-client.ts';
import type { EndReason } from '../../cluster/rules/join-and-commit.ts';
import type { LoadedSession } from '../../cluster/run-log-client.ts';
import { SharedNode } from '../../cluster/run-log-client.ts';
import type { EngineView } from '../../control/protocol/engine-counters.ts';
import { carryOver, setConnections, viewOf } from '../../control/protocol/engine-counters.ts';
import { optionsOfActivation } from '../../engine/activation/engine-options.ts';
import { Engine } from '../../engine/engine.ts';
import { has, legsOf, NO_LEGS, union, without } from '../../engine/leg-mask.ts';
import { describeRegion } from '../../engine/region/region-details.ts';
import { MirrorError } from '../../errors.ts';
import { invariant } from '../../invariant.ts';
import type { DataPath } from '../../legs/data-path.ts';
import { openDataPath } from '../../legs/data-path.ts';
import { RemoteLegs } from '../../legs/remote/interruptions.ts';
import type { BlockRequest } from '../../nbd/server/nbd-export.ts';
import { REQUEST_DEFAULTS, singleExport } from '../../nbd/server/nbd-export.ts';
import { NbdListener } from '../../nbd/server/nbd-listener.ts';
import { RegionGeometry } from '../../region-geometry.ts';
import type { LegSyncState } from '../../state/schema/change-definition.ts';
import { findReplacedLeg } from '../../state/schema/change-definition.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import { END_OF_DEVICE } from '../../storage/backend.ts';
import { FaultPlan } from '../../storage/faults/faulty-backend.ts';
import type { OpenDevice } from '../../storage/open/open-device.ts';
import { formatErrno, ioError } from '../../storage/syscalls/io-error.ts';
import { TimedBackend } from '../../storage/timed-backend.ts';
import type { LegIndex, RegionIndex } from '../../units.ts';
import { legIndex } from '../../units.ts';
import type { UnansweredRequest } from './effect-runner.ts';
import { FailureCauses } from './failure-causes.ts';
import type { SessionContext, TableOptions } from './live-table.ts';
import { LiveTable } from './live-table.ts';
import { createNextEngine, createSharedEngine } from './next-engine.ts';
import { SuspendableExport } from './suspendable-export.ts';
import type {
  EngineCommand,
  EngineSnapshot,
  EngineStart,
  FromWorker,
  RegionReading,
  TableLoad,
  ToWorker,
} from './worker-messages.ts';

/**
 * The interval of ticks: while starting or suspending, while recovery or check is throttled,
 * otherwise.
 */
const TICK_EAGER_MS = 2;
const TICK_THROTTLED_MS = 10;
const TICK_MS = 100;
/** A suspension is cancelled if requests are still in flight after this time. */
const SUSPEND_MS_MAX = 20_000;
const REPLACED_EVERY_MS = 2_000;

class EngineWorker {
  readonly #port: MessagePort;
  readonly #start: EngineStart;
  readonly #path: DataPath;
  readonly #timed: TimedBackend;
  readonly #remoteLegs: RemoteLegs;
  readonly #faults: FaultPlan;
  readonly #failures = new FailureCauses();
  readonly #context: SessionContext;
  readonly #export: SuspendableExport;
  readonly #listener: NbdListener;
  readonly #clock: Clock;
  #table: LiveTable;
  #phase: 'resuming' | 'serving' | 'suspending' | 'suspended' | 'stopping' | 'failed' = 'resuming';
  #isListening = false;
  #listenerClosed: Promise<void> | null = null;
  #suspension = { id: 0, deadline: 0 };
  /** Recovery was already paused before the suspension. */
  #wasRecoveryPaused = false;
  /** Messages that wait until the mirror serves again. */
  #postponed: ToWorker[] = [];
  #replacedAt = Number.NEGATIVE_INFINITY;
  /** Null unless the log is in etcd. */
  readonly #session: SessionPort | null;
  /** Of an abandoned engine. */
  #unanswered: readonly UnansweredRequest[] = [];
  readonly #failureCounts = new WeakMap<BlockRequest, number>();

  constructor(port: MessagePort, start: EngineStart) {
    this.#port = port;
    this.#start = start;
    this.#session = start.shared && new SessionPort(start.shared.port);
    const { definition, legs, io, readOnly } = start;
    this.#path = openDataPath(io);
    this.#faults = new FaultPlan(io.faults);
    this.#timed = new TimedBackend(io.timeoutMs, (leg, isOnline) => {
      if (this.#phase !== 'suspended') this.#feedLegState(leg, isOnline);
    });
    this.#remoteLegs = new RemoteLegs(this.#timed, this.#path, {
      cacheLost: (leg, isCertain) => {
        // All legs were flushed before the suspension.
        if (this.#phase !== 'suspended') this.#table.runner.handleLostCache(leg, isCertain);
      },
      reconnected: (leg, afterMs, connection) =>
        this.#post({ kind: 'reconnected', leg, afterMs, connection }),
    });
    this.#context = {
      ...{ path: this.#path, faults: this.#faults, timed: this.#timed, readOnly },
      ...{ remoteLegs: this.#remoteLegs, failures: this.#failures },
      ...{ copyOptions: { compares: io.comparesCopies }, direct: io.direct },
      writeState: (state) => this.#post({ kind: 'writeState', state }),
      handleEvent: (event) => {
        this.#post({ kind: 'event', event, failure: this.#failures.causeOf(event) });
      },
      handleStopped: (logClean, outOfSync) => void this.#handleStopped(logClean, outOfSync),
      handleLostData: (leg) => this.#handleShortLeg(leg),
      restoreLeg: (leg) => this.#restoreLeg(leg),
      retry: (request) => this.#export.submit(request),
    };
    const view = viewFor(definition, start.view);
    const shared = this.#continueSession(start.shared?.session);
    const engine =
      shared === null
        ? new Engine(optionsOfActivation(start, view))
        : createSharedEngine(shared.client.contents, start, view);
    const log = readOnly ? null : start.log;
    const known = definition.legs.map(() => null);
    const table = { definition, legs, log, known, isOtherLog: false, engine, view, shared };
    this.#table = this.#openTable(table);
    for (const leg of start.missing) this.#remoteLegs.setMissing(leg);
    this.#export = new SuspendableExport(this.#table.runner);
    const countConnections = (count: number) => setConnections(this.#table.view, count);
    this.#listener = new NbdListener(
      singleExport(this.#export),
      countConnections,
      this.#path.transports,
    );
    this.#clock = new Clock(
      (now) => this.#tick(now),
      (delayMs) => this.#path.wakeWithin(delayMs),
    );
    port.on('message', (message: ToWorker) => this.#handleMessage(message));
  }

  /** The first tick makes the engine write the resumed log. */
  run(): void {
    const { shared, engine, runner } = this.#table;
    shared?.start(engine, (input) => runner.feed(input));
    this.#tick(this.#clock.now);
  }

  /** Recovery starts with `serve`, when the state file is durable. */
  #openTable(options: TableOptions): LiveTable {
    const table = new LiveTable(options, this.#context);
    table.runner.feed({ kind: 'pauseRecovery' });
    return table;
  }

  #continueSession(loaded: LoadedSession | undefined): SharedNode | null {
    if (this.#session === null || loaded === undefined) return null;
    return new SharedNode(this.#session, loaded.options, loaded.snapshot);
  }

  #tick(now: number): void {
    this.#table.shared?.run();
    // The servers of the legs do not answer either while etcd does not.
    this.#timed.tick(now, this.#session?.problem != null);
    this.#remoteLegs.tick(this.#timed.elapsed);
    this.#table.tick(this.#timed.elapsed);
    this.#table.runner.feed({ kind: 'tick', now });
    if (this.#phase === 'resuming') this.#checkResumed();
    if (this.#phase === 'suspending') this.#checkDrained(now);
    if (this.#phase === 'serving') this.#checkReplaced(now);
    this.#clock.schedule(this.#tickDelay());
    const reason = this.#table.shared?.client.endReason ?? null;
    if (reason !== null && this.#isListening && !this.#export.isSuspended)
      void this.#abandon(reason);
  }

  async #abandon(reason: EndReason): Promise<void> {
    const { engine, runner, legs } = this.#table;
    const isStopping = this.#phase === 'stopping';
    this.#phase = 'suspended';
    this.#wasRecoveryPaused = engine.recovery.isPaused;
    this.#export.suspend();
    this.#unanswered = runner.abandon();
    // Otherwise copies in progress would continue on the legs of the next table.
    for (const leg of legs.keys()) this.#timed.setOffline(legIndex(leg));
    await this.#remoteLegs.closeAll();
    if (isStopping) this.#postponed.push({ kind: 'stop' });
    this.#post({ kind: 'sessionEnded', reason });
  }

  /** A request that failed on the primary is repeated only if another leg has replaced it, once for each leg. */
  #continueAbandoned(before: LiveTable, known: TableLoad['known']): void {
    const { engine, shared } = this.#table;
    const isSamePrimary = known[engine.state.legs.primary] === before.engine.state.legs.primary;
    for (const { request, failure } of this.#unanswered) {
      const count = (this.#failureCounts.get(request) ?? 0) + Number(failure !== null);
      this.#failureCounts.set(request, count);
      if (failure !== null && (isSamePrimary || count >= known.length)) request.done(failure);
      else this.#export.submit(request);
    }
    this.#unanswered = [];
    const hasLoss =
      shared?.client.contents.lossRevision !== before.shared?.client.contents.lossRevision;
    engine.state.hasUnreportedLoss = before.engine.state.hasUnreportedLoss || hasLoss;
  }

  #tickDelay(): number {
    if (this.#phase === 'resuming' || this.#phase === 'suspending') return TICK_EAGER_MS;
    const { recovery, check } = this.#table.engine;
    const isThrottled =
      recovery.isRateLimited || (check.throttle !== null && check.phase === 'running');
    return isThrottled ? TICK_THROTTLED_MS : TICK_MS;
  }

  /**
   * A log that cannot be written fails the activation; after a change the mirror continues without
   * it.
   */
  #checkResumed(): void {
    const { engine, definition } = this.#table;
    const logWritten = !engine.logHasFailed;
    if (!logWritten && !this.#isListening) {
      this.#phase = 'failed';
      const path = definition.log.type === 'disk' ? definition.log.path : 'in memory';
      const cause = formatErrno(this.#failures.last('log') ?? undefined);
      const message = `the dirty log ${path} cannot be written: ${cause}`;
      const hint = 'make it writable, then try again';
      this.#fail(new MirrorError('LOG_WRITE_FAILED', message, { path }, hint));
    } else if (!logWritten || engine.state.log.durableEpoch >= 0) {
      this.#phase = 'serving';
      this.#post({ kind: 'resumed', state: engine.persistentState, logWritten });
    }
  }

  #handleMessage(message: ToWorker): void {
    switch (message.kind) {
      case 'command':
        if (this.#concernsNextEngine(message.command) && this.#postpone(message)) break;
        void this.#run(message.command).then(() => {
          const snapshot = this.#createSnapshot();
          this.#post({ kind: 'commandDone', id: message.id, snapshot });
        });
        break;
      case 'copyLog': {
        const image = this.#table.engine.state.log.copy();
        this.#post({ kind: 'logCopied', id: message.id, image });
        break;
      }
      case 'readRegion':
        this.#post({
          ...{ kind: 'regionRead', id: message.id },
          reading: this.#readRegion(message.region),
        });
        break;
      case 'stateWritten':
        this.#table.runner.feed({ kind: 'stateWritten', outcome: message.ok ? 'ok' : 'failed' });
        break;
      case 'suspend':
        this.#suspend(message.id);
        break;
      case 'load':
        this.#load(message.table).catch((error: unknown) => this.#fail(error));
        break;
      case 'serve':
        this.#serve().catch((error: unknown) => this.#fail(error));
        break;
      case 'stop':
        if (!this.#postpone(message)) void this.#stop();
        break;
    }
  }

  /** The check of an abandoned engine is continued by the main thread. */
  #concernsNextEngine({ command }: EngineCommand): boolean {
    return command !== 'snapshot' && (this.#session === null || !command.endsWith('Check'));
  }

  /** True while the table is replaced; the message is then handled afterwards. */
  #postpone(message: ToWorker): boolean {
    const isBusy = this.#isListening && (this.#phase !== 'serving' || this.#export.isSuspended);
    if (isBusy && this.#phase !== 'stopping') this.#postponed.push(message);
    return isBusy;
  }

  #readRegion(region: number): RegionReading {
    const { engine } = this.#table;
    const { now } = engine.state;
    const bytesPerSecond = engine.recovery.progress.bytesPerSecond(now);
    return { ...describeRegion(engine, region as RegionIndex), now, bytesPerSecond };
  }

  async #run(command: EngineCommand): Promise<void> {
    const { runner } = this.#table;
    switch (command.command) {
      case 'snapshot':
        return;
      case 'acceptFailure':
        runner.feed({ kind: 'acceptLegFailure', leg: command.leg });
        if (this.#timed.refusal(command.leg) === null) this.#feedLegState(command.leg, true);
        break;
      case 'throttleRecovery':
      case 'throttleCheck':
        runner.feed({ kind: command.command, throttle: command.throttle });
        break;
      case 'startCheck':
        // The leg to repair from must be in sync on stable storage.
        if (command.check.repairFrom !== null) await this.#flush();
        runner.feed({ kind: 'startCheck', check: command.check });
        break;
      default:
        runner.feed({ kind: command.command });
    }
    this.#clock.schedule(0);
  }

  /** Legs that are missing or already known to be too short are offline. */
  #handleShortLeg(leg: LegIndex): void {
    if (this.#timed.refusal(leg) === null) this.#handleLostData(leg);
  }

  #handleLostData(leg: LegIndex): void {
    const hasEngine = ['serving', 'suspending', 'stopping'].includes(this.#phase);
    if (!hasEngine || has(this.#table.engine.state.lostLegs, leg)) return;
    this.#failures.outcomeOf(leg, ioError(END_OF_DEVICE, 'the leg is shorter than the mirror'));
    this.#table.runner.feed({ kind: 'legLostData', leg });
    this.#timed.setOffline(leg);
  }

  /** The leg stays offline if that fails. */
  #restoreLeg(leg: LegIndex): void {
    const { ends, legs, definition } = this.#table;
    const [fd, offset] = [legs[leg]?.fd, definition.legs[leg]?.offsetBytes];
    ends.lengthen(leg, (error) => {
      const table = this.#table;
      // The index may have changed meanwhile.
      const index = table.legs.findIndex((device, other) => {
        return device.fd === fd && table.definition.legs[other]?.offsetBytes === offset;
      });
      if (index < 0) return;
      const restored = legIndex(index);
      if (error !== null) {
        this.#failures.outcomeOf(restored, error);
        return;
      }
      this.#timed.setOnline(restored);
      // After a change of the mirror it was online already, but not for the engine.
      const hasEngine = this.#phase !== 'suspended';
      if (hasEngine && this.#timed.refusal(restored) === null) this.#feedLegState(restored, true);
    });
  }

  #flush(): Promise<void> {
    return new Promise((resolve) => {
      const request = { verb: 'flush', offset: 0, length: 0, ...REQUEST_DEFAULTS } as const;
      this.#export.submit({ ...request, abandonBuffers: () => {}, done: () => resolve() });
    });
  }

  #suspend(id: number): void {
    const { engine, runner } = this.#table;
    const isServing = this.#phase === 'serving' && !this.#export.isSuspended;
    if (!isServing || engine.check.phase !== 'none') {
      this.#post({ kind: 'suspended', id, state: null });
      return;
    }
    this.#wasRecoveryPaused = engine.recovery.isPaused;
    this.#suspension = { id, deadline: this.#clock.now + SUSPEND_MS_MAX };
    this.#phase = 'suspending';
    this.#export.suspend();
    runner.feed({ kind: 'pauseRecovery' });
    this.#clock.schedule(0);
  }

  /**
   * Stops the engine when nothing is in flight. It flushes the legs and cleans the log, as at the
   * end.
   */
  #checkDrained(now: number): void {
    const { engine, runner } = this.#table;
    if (runner.isStopping) return;
    if (engine.blockedWrites > 0) runner.feed({ kind: 'returnBlockedWrites' });
    if (engine.state.requestsInFlight === 0 && engine.recovery.claimedCount === 0) {
      runner.stop();
    } else if (now >= this.#suspension.deadline) {
      this.#post({ kind: 'suspended', id: this.#suspension.id, state: null });
      this.#resumeServing();
    }
  }

  async #load(load: TableLoad): Promise<void> {
    const before = this.#table;
    const { definition, legs, log, known, missing } = load;
    await before.close();
    const shared = this.#continueSession(load.session);
    if (shared === null) this.#reportUnused(before, [...legs, ...(log === null ? [] : [log])]);
    const view = viewFor(definition, load.view);
    carryOver(before.view, view, known);
    this.#faults.rearrange(known);
    this.#failures.rearrange(known);
    const engine =
      shared === null
        ? createNextEngine(before.engine, load, view)
        : createSharedEngine(shared.client.contents, load, view);
    const isOtherLog = log?.fd !== before.log?.fd;
    // The servers of the legs have ended all operations of an earlier session.
    const continued = shared === null ? known : known.map(() => null);
    const options = { definition, legs, log, known: continued, isOtherLog, engine, view, shared };
    this.#table = this.#openTable(options);
    if (shared !== null) this.#continueAbandoned(before, known);
    for (const leg of definition.legs.keys()) {
      if (missing.includes(legIndex(leg))) this.#remoteLegs.setMissing(legIndex(leg));
      else this.#timed.setOnline(legIndex(leg));
    }
    for (const leg of missing) this.#table.runner.feed({ kind: 'acceptLegFailure', leg });
    const { throttle } = before.engine.recovery;
    this.#table.runner.feed({ kind: 'throttleRecovery', throttle });
    this.#phase = 'resuming';
    this.run();
    // Legs may have gone offline or online while no engine was running.
    for (const leg of definition.legs.keys()) {
      this.#feedLegState(legIndex(leg), this.#timed.refusal(legIndex(leg)) === null);
    }
  }

  /** Reports each device of `before` that is not one of `next`, as soon as its operations have ended. */
  #reportUnused(before: LiveTable, next: readonly OpenDevice[]): void {
    const places = new Map<number, (LegIndex | 'log')[]>();
    const add = (fd: number, place: LegIndex | 'log') =>
      places.set(fd, [...(places.get(fd) ?? []), place]);
    for (const [leg, { fd }] of before.legs.entries()) add(fd, legIndex(leg));
    if (before.log !== null) add(before.log.fd, 'log');
    for (const { fd } of next) places.delete(fd);
    for (const [fd, users] of places) {
      let left = users.length;
      for (const user of users) {
        this.#timed.whenIdle(user, () => {
          left -= 1;
          if (left > 0) return;
          void this.#remoteLegs.close(fd);
          this.#post({ kind: 'deviceUnused', fd });
        });
      }
    }
  }

  #feedLegState(leg: LegIndex, isOnline: boolean): void {
    const isLate = this.#timed.isFenced(leg);
    if (!isOnline) this.#table.runner.handleLegFailure(leg);
    this.#table.runner.feed(
      isOnline ? { kind: 'legOnline', leg } : { kind: 'legOffline', leg, isLate },
    );
  }

  async #serve(): Promise<void> {
    if (this.#isListening) {
      this.#resumeServing();
      return;
    }
    if (!this.#start.readOnly) this.#table.runner.feed({ kind: 'resumeRecovery' });
    const exports: string[] = [];
    for (const address of this.#start.listen) exports.push(await this.#listener.listen(address));
    this.#isListening = true;
    this.#post({ kind: 'serving', exports });
  }

  /** Ends a suspension, with the next table or with the same one. */
  #resumeServing(): void {
    const { runner } = this.#table;
    this.#phase = 'serving';
    if (!this.#wasRecoveryPaused) runner.feed({ kind: 'resumeRecovery' });
    this.#export.resume(runner);
    this.#clock.schedule(0);
    for (const message of this.#postponed.splice(0)) this.#handleMessage(message);
  }

  /** Closes the connections when their requests are answered, then stops the engine. */
  async #stop(): Promise<void> {
    if (this.#phase === 'stopping') return;
    this.#phase = 'stopping';
    this.#table.runner.feed({ kind: 'failBlockedWrites' });
    this.#listenerClosed ??= this.#listener.close();
    await this.#listenerClosed;
    // Otherwise the engine was abandoned meanwhile, and the next one is stopped.
    if (this.#phase === 'stopping') this.#table.runner.stop();
  }

  async #handleStopped(logClean: boolean, outOfSync: number): Promise<void> {
    if (this.#phase === 'suspending') {
      this.#phase = 'suspended';
      const { engine } = this.#table;
      const state = findSyncState(engine, engine.state.legs.unflushedLegs);
      this.#post({ kind: 'suspended', id: this.#suspension.id, state });
      return;
    }
    this.#clock.stop();
    await this.#table.close();
    void this.#remoteLegs.closeAll();
    await this.#table.shared?.leave();
    this.#start.shared?.port.close();
    this.#path.close();
    this.#post({ kind: 'stopped', logClean, outOfSync });
    this.#port.close();
  }

  #checkReplaced(now: number): void {
    if (now - this.#replacedAt < REPLACED_EVERY_MS) return;
    const { definition, engine } = this.#table;
    if (findReplacedLeg(definition, findSyncState(engine).inSync) === null) return;
    this.#replacedAt = now;
    this.#post({ kind: 'legReplaced' });
  }

  #createSnapshot(): EngineSnapshot {
    const { engine } = this.#table;
    const { state, recovery, check, logHasFailed } = engine;
    const { syncMap, regionHash, legs, geometry } = state;
    const bytesToCopy = syncMap.recoverableCount * geometry.regionBytes;
    const bytesToCheck = check.regionsLeft * geometry.regionBytes;
    return {
      ...findSyncState(engine),
      inSyncRegions: syncMap.inSyncCount,
      dirtyRegions: regionHash.countOf('dirty'),
      recoveringRegions: recovery.claimedCount,
      legs: legsOf(syncMap.allLegs).map((leg) => ({
        letter: legs.letter(leg),
        errors: legs.errorCounts(leg),
        isOffline: !has(syncMap.onlineLegs, leg),
        failure: this.#failures.last(leg),
        missedRegions: syncMap.outOfSyncCount(leg),
        connection: this.#remoteLegs.statusOf(leg),
      })),
      blockedWrites: engine.blockedWrites,
      logFailed: logHasFailed,
      logFailure: this.#failures.last('log'),
      recovery: {
        paused: recovery.isPaused,
        throttle: recovery.throttle,
        regionsLeft: syncMap.recoverableCount,
        bytesPerSecond: recovery.progress.bytesPerSecond(state.now),
        etaSeconds: recovery.progress.etaSeconds(state.now, bytesToCopy),
      },
      check: {
        phase: check.phase,
        next: check.position,
        tally: check.tally,
        throttle: check.throttle,
        bytesPerSecond: check.progress.bytesPerSecond(state.now),
        etaSeconds: check.progress.etaSeconds(state.now, bytesToCheck),
      },
      differingRegions: state.differing.count,
      clients: this.#listener.clients,
      backend: this.#path.name,
      backendReason: this.#path.reason,
    };
  }

  #fail(error: unknown): void {
    if (!(error instanceof MirrorError)) throw error;
    const { code, message, hint } = error;
    this.#post({ kind: 'failed', code, message, hint });
  }

  #post(message: FromWorker): void {
    this.#port.postMessage(message);
  }
}

/** Calls `tick` with the milliseconds since the start. */
class Clock {
  readonly #tick: (now: number) => void;
  readonly #wakeWithin: (delayMs: number) => void;
  readonly #startedAt = performance.now();
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  /** `wakeWithin` makes a thread that waits in the ring return to Node's event loop in time. */
  constructor(tick: (now: number) => void, wakeWithin: (delayMs: number) => void) {
    this.#tick = tick;
    this.#wakeWithin = wakeWithin;
  }

  get now(): number {
    return performance.now() - this.#startedAt;
  }

  /** Replaces a tick that was already scheduled. */
  schedule(delayMs: number): void {
    if (this.#isStopped) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#tick(this.now), delayMs);
    this.#wakeWithin(delayMs);
  }

  /** Final, also during a tick: another timer would keep the thread alive. */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }
}

/**
 * `unflushedLegs` do not count as in sync: what was copied to them would not survive a power
 * failure.
 */
function findSyncState({ state }: Engine, unflushedLegs = NO_LEGS): LegSyncState {
  const { syncMap, legs } = state;
  const incomplete = union(syncMap.incompleteLegs, unflushedLegs);
  return {
    primary: legs.primary,
    online: legsOf(syncMap.onlineLegs),
    inSync: legsOf(without(syncMap.onlineLegs, incomplete)),
  };
}

function viewFor(
  { sizeBytes, regionSizeBytes }: MirrorDefinition,
  view: SharedArrayBuffer,
): EngineView {
  return viewOf(view, RegionGeometry.of(sizeBytes, regionSizeBytes).regionCount);
}

invariant(parentPort !== null, 'engine-worker.ts runs in a worker thread');
new EngineWorker(parentPort, workerData as EngineStart).run();
