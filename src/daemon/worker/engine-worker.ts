/**
 * The engine worker: a thread with everything on the path of a client's request, that is NBD
 * connections, engine, legs and log. The main thread handles the control socket, so status queries
 * do not delay writes.
 *
 * This file handles the messages of the main thread (worker-messages.ts) and carries out the actions
 * of the lifecycle (engine/lifecycle.ts).
 */

import { performance } from 'node:perf_hooks';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import type { Unanswered } from '../../cluster/rules/shared-engine.ts';
import { expected } from '../../core/errors.ts';
import { invariant } from '../../core/invariant.ts';
import { findReplacedLeg } from '../../engine/changes/change-rules.ts';
import { LINE_AFTER_SHRINKING } from '../../engine/changes/last-backup.ts';
import type { MirrorEvent } from '../../engine/effect.ts';
import type { EngineContext, EnginePolicy } from '../../engine/engine-start.ts';
import { Lifecycle, type LifecycleAction } from '../../engine/lifecycle.ts';
import { FaultPlan } from '../../io/injected-faults.ts';
import { formatErrno } from '../../io/syscalls/io-error.ts';
import { untilBeat } from '../../io/timers.ts';
import { RESTING_BEAT_MS } from '../../io/uring/ring-loop.ts';
import { type DataPath, openDataPath } from '../../legs/data-path.ts';
import type { SumsStart } from '../../legs/sums-io.ts';
import { SumsIo } from '../../legs/sums-io.ts';
import { gateClients } from '../../nbd/server/client-gate.ts';
import { type BlockRequest, flushExport } from '../../nbd/server/nbd-export.ts';
import { NbdListener } from '../../nbd/server/nbd-listener.ts';
import { carryOver, setConnections } from '../../schema/status/engine-counters.ts';
import { ChangesIo } from '../views/changes-io.ts';
import { LineKeeper } from '../views/line-keeper.ts';
import { ViewServer } from '../views/view-server.ts';
import { describeEngine, readRegion } from './engine-snapshot.ts';
import { LegAvailability } from './leg-availability.ts';
import { LiveTable, type TableContext } from './live-table.ts';
import { openKeeper } from './log-keeper.ts';
import { SuspendableExport } from './suspendable-export.ts';
import { findSyncState } from './sync-state.ts';
import type {
  ChangesStart,
  EngineCommand,
  EngineStart,
  FromWorker,
  StopReport,
  TableLoad,
  ToWorker,
} from './worker-messages.ts';

/**
 * The interval of ticks: while the lifecycle waits for the engine, while recovery or check is
 * throttled, otherwise.
 */
const TICK_EAGER_MS = 2;
const TICK_THROTTLED_MS = 10;
const TICK_MS = 100;
/**
 * After this time without work the worker *rests*: it ticks only each `RESTING_BEAT_MS`. A silent
 * server is then asked less often, too, because a tick counts only `SERVER_TICK_MS_MAX` as silence.
 */
const REST_AFTER_MS = 10_000;
const REPLACED_EVERY_MS = 2_000;

class EngineWorker {
  readonly #port: MessagePort;
  readonly #start: EngineStart;
  readonly #lifecycle = new Lifecycle();
  readonly #legs: LegAvailability;
  readonly #context: TableContext;
  readonly #export: SuspendableExport;
  readonly #listener: NbdListener;
  readonly #views: ViewServer;
  readonly #line: LineKeeper;
  readonly #clock: TickClock;
  /** Each engine starts with it. Commands change it, and tell the engine in use. */
  #policy: EnginePolicy;
  #table: LiveTable;
  #listenerClosed: Promise<void> | null = null;
  /** The id of the last message `suspend`; the main thread sends one at a time. */
  #drainId = 0;
  #stopReport: StopReport = { logClean: false, outOfSync: 0, online: [] };
  /** Recovery was already paused when requests were held. */
  #wasRecoveryPaused = false;
  /** Commands that wait until the mirror serves again. */
  #postponed: ToWorker[] = [];
  /** The last tick that has found work, and the `newsCount` of the runner then. */
  #lastWork = { at: 0, newsCount: 0 };
  /** For each `saveVersion` without an answer, the oldest first. */
  readonly #awaitingSave: ((isSaved: boolean) => void)[] = [];
  #replacedAt = Number.NEGATIVE_INFINITY;
  /** The requests that an abandoned engine has not answered; the next engine takes them over. */
  #unanswered: Unanswered<BlockRequest>[] = [];

  constructor(port: MessagePort, start: EngineStart) {
    const { io, readOnly, throttle, keptBytesMax } = start;
    const path = openDataPath(io);
    this.#port = port;
    this.#start = start;
    this.#line = new LineKeeper(start.views.line, (line) =>
      this.#post({ kind: 'lineChanged', line }),
    );
    this.#policy = { isReadOnly: readOnly, throttle, keptBytesMax };
    this.#legs = new LegAvailability(path, io, {
      lifecycle: this.#lifecycle,
      stateFileSystem: start.stateFileSystem,
      table: () => this.#table,
      waitedMs: () => this.#export.waitedMs,
      post: (message) => this.#post(message),
    });
    this.#context = this.#createContext(path);
    this.#table = this.#openFirstTable();
    this.#legs.setMissing(start.missing);
    this.#legs.waitForLastLeg = start.waitForLastLeg ?? 'auto';
    this.#export = new SuspendableExport(this.#table.runner);
    const countConnections = (count: number) => setConnections(this.#table.keeper.view, count);
    this.#views = new ViewServer(start.views, {
      ...{ mirror: this.#export, path, table: () => this.#table },
      tickSoon: () => this.#clock.schedule(0),
      reportEnd: (cause) => this.#post({ kind: 'viewEnded', cause }),
      line: this.#line,
    });
    const exports = gateClients(this.#views.mirror, start.gate);
    this.#listener = new NbdListener(exports, countConnections, path.transports);
    this.#clock = new TickClock(
      (now) => this.#tick(now),
      (delayMs) => path.wakeWithin(delayMs),
    );
    path.restWhile(() => this.#export.wake !== null);
    port.on('message', (message: ToWorker) => this.#handleMessage(message));
  }

  #createContext(path: DataPath): TableContext {
    const { io, readOnly } = this.#start;
    const { timed, remoteLegs, disks, failures } = this.#legs;
    const retry = (request: BlockRequest): void => this.#export.submit(request);
    return {
      path,
      timed,
      remoteLegs,
      disks,
      failures,
      readOnly,
      retry,
      faults: new FaultPlan(io.faults),
      copyOptions: { compares: io.comparesCopies },
      direct: io.direct,
      handleEvent: (event) => this.#postEvent(event),
      handleStopped: (logClean, outOfSync) => {
        const { online } = findSyncState(this.#table.engine);
        const legsDiffer = this.#table.engine.state.trust.mismatches.count > 0;
        this.#stopReport = { logClean, outOfSync, online, ...(legsDiffer && { legsDiffer }) };
        this.#carryOut(this.#lifecycle.report('engineStopped'));
      },
      handleNoSpace: (bytes) => this.#post({ kind: 'noSpace', bytes }),
      handleSpaceFound: () => this.#post({ kind: 'spaceFound' }),
      handleLostData: (leg) => this.#legs.handleShortLeg(leg),
      restoreLeg: (leg) => this.#legs.restore(leg),
      saveVersion: (leg, parts, priority, done) => {
        this.#awaitingSave.push(done);
        const { legs, sums } = this.#table.engine.state;
        this.#post({
          kind: 'saveVersion',
          primary: this.#table.definition.legs[legs.primary]?.path ?? '',
          hasSums: sums !== null,
          path: this.#table.definition.legs[leg]?.path ?? '',
          parts,
          priority,
        });
      },
    };
  }

  #openFirstTable(): LiveTable {
    const start = this.#start;
    const { definition, legs } = start;
    const { timed, failures, retry } = this.#context;
    const [sums, changes] = [this.#openSums(start.sums), this.#openChanges(start.changes)];
    const keeper = openKeeper(
      start,
      {
        ...{ backend: timed, failures, retry },
        writeState: (state) => {
          this.#post({ kind: 'writeState', state });
          // The first table may store its state while it is being opened. The activation has marked its legs.
          if (this.#table !== undefined) this.#legs.markOnline(state.missing);
        },
      },
      this.#engineContext(sums, changes),
    );
    const [log, known] = [start.readOnly ? null : start.log, legs.map(() => null)];
    const options = { definition, legs, log, known, isOtherLog: false, keeper, sums, changes };
    return new LiveTable(options, this.#context);
  }

  #engineContext(sums: SumsIo | null, changes: ChangesIo | null): EngineContext {
    return { policy: this.#policy, sums: sums?.table ?? null, eras: changes?.table ?? null };
  }

  #postEvent(event: MirrorEvent): void {
    this.#line.noteEvent(event);
    const { remoteLegs, failures, writers } = this.#legs;
    const connection = ('leg' in event && remoteLegs.statusOf(event.leg)) || null;
    const writtenBy = ('leg' in event && writers[event.leg]) || null;
    const isOfSums = event.event === 'sumsFailed';
    const failure = isOfSums ? (this.#table.sums?.failure ?? null) : failures.causeOf(event);
    this.#post({ kind: 'event', event, failure, connection, writtenBy });
  }

  #openSums(sums: SumsStart | null = null): SumsIo | null {
    if (sums === null) return null;
    const writer = this.#context.path.openBackend([], sums.device);
    return new SumsIo(sums, this.#start.io.timeoutMs, writer);
  }

  #openChanges(changes: ChangesStart | null = null): ChangesIo | null {
    return changes && new ChangesIo(changes, this.#start.io.timeoutMs);
  }

  /** The first tick makes the engine write the resumed log. */
  run(): void {
    const { keeper, runner } = this.#table;
    keeper.start((input) => runner.feed(input));
    this.#tick(this.#clock.now);
  }

  #tick(now: number): void {
    const { keeper, runner, engine } = this.#table;
    this.#export.wake = null;
    keeper.tick();
    this.#legs.tick(now, keeper.isUnreachable);
    this.#table.tick(this.#legs.timed.elapsed);
    this.#views.tick(now, this.#lifecycle.phase === 'serving');
    runner.tick(now);
    if (this.#lifecycle.phase === 'serving') this.#checkReplaced(now);
    const mayRest = this.#mayRest(now);
    if (mayRest) this.#export.wake = this.#wake;
    this.#clock.schedule(mayRest ? untilBeat(RESTING_BEAT_MS) : this.#tickDelay());
    this.#carryOut(this.#lifecycle.tick(engine, now, keeper.endReason !== null));
  }

  #mayRest(now: number): boolean {
    const { runner, engine, definition } = this.#table;
    const { newsCount } = runner;
    const hasTask = engine.recovery.regionsLeft > 0 || engine.check.phase !== 'none';
    const hasWork = hasTask || newsCount !== this.#lastWork.newsCount || !this.#legs.isCalm;
    const isUrgent = this.#lifecycle.phase !== 'serving' || this.#tickDelay() !== TICK_MS;
    if (hasWork || isUrgent || this.#export.waitedMs > 0) this.#lastWork = { at: now, newsCount };
    // With a log in etcd, the ticks also let other machines have the regions that they ask for.
    return definition.log.type !== 'etcd' && now - this.#lastWork.at >= REST_AFTER_MS;
  }

  /** The engine and the time limits take their time from the last tick, so they get one first. */
  readonly #wake = (): void => {
    const { now } = this.#clock;
    this.#lastWork = { ...this.#lastWork, at: now };
    this.#tick(now);
  };

  #tickDelay(): number {
    if (['starting', 'loading', 'draining', 'flushing'].includes(this.#lifecycle.phase))
      return TICK_EAGER_MS;
    if (this.#views.gate.isOpening) return TICK_EAGER_MS;
    const { recovery, check, trims } = this.#table.engine;
    const isRateLimited = recovery.isRateLimited || check.isRateLimited || trims.isRateLimited;
    return isRateLimited ? TICK_THROTTLED_MS : TICK_MS;
  }

  #checkReplaced(now: number): void {
    // Ending a replacement writes the log and the labels.
    if (this.#policy.isReadOnly || now - this.#replacedAt < REPLACED_EVERY_MS) return;
    const { definition, engine } = this.#table;
    // The change holds requests while it flushes the legs, so the new leg flushes its copies before.
    const { inSync } = findSyncState(engine, engine.state.trust.unflushedLegs);
    if (findReplacedLeg(definition, inSync) === null) return;
    this.#replacedAt = now;
    this.#post({ kind: 'legReplaced' });
  }

  #handleMessage(message: ToWorker): void {
    if (message.kind !== 'command' || message.command.command !== 'snapshot') this.#export.wake?.();
    const { engine, runner } = this.#table;
    switch (message.kind) {
      case 'command':
        if (this.#mustWait(message.command)) this.#postponed.push(message);
        else this.#failOn(this.#answer(message.id, message.command));
        break;
      case 'copyLog':
        this.#post({ kind: 'logCopied', id: message.id, image: engine.state.log.copy() });
        break;
      case 'readRegion':
        this.#post({
          kind: 'regionRead',
          id: message.id,
          reading: readRegion(engine, message.region),
        });
        break;
      case 'stateWritten':
        runner.feed({ kind: 'stateWritten', outcome: message.ok ? 'ok' : 'failed' });
        break;
      case 'versionSaved':
        this.#awaitingSave.shift()?.(message.isSaved);
        break;
      case 'marked':
        this.#legs.handleMarked(message.ticket);
        break;
      case 'suspend':
        this.#drainId = message.id;
        if (this.#legs.awaitsAbsentLeg) this.#actions.refuseDrain();
        else this.#carryOut(this.#lifecycle.drain(engine, this.#clock.now));
        break;
      case 'load':
        this.#failOn(this.#load(message.table));
        break;
      case 'serve':
        this.#carryOut(this.#lifecycle.report('serve'));
        break;
      case 'stop':
        this.#legs.isDeactivating = true;
        this.#carryOut(this.#lifecycle.stop());
        break;
    }
  }

  /** The check of an abandoned engine is continued by the main thread. */
  #mustWait({ command }: EngineCommand): boolean {
    if (this.#lifecycle.phase === 'serving' || command === 'snapshot') return false;
    // The wait for a leg may be what keeps the mirror from serving.
    if (['waitForLastLeg', 'putBack', 'admitServer'].includes(command)) return false;
    return !(this.#table.keeper.abandonsEngines && command.endsWith('Check'));
  }

  /** A change of the table pauses recovery for a moment, and no command should resume it. */
  get #pausesByItself(): boolean {
    const isChanging = this.#lifecycle.phase !== 'serving' && !this.#table.keeper.abandonsEngines;
    return isChanging && !this.#wasRecoveryPaused;
  }

  async #answer(id: number, command: EngineCommand): Promise<void> {
    if (command.command === 'resumeRecovery') this.#legs.endDelays();
    if (command.command !== 'snapshot') await this.#run(command);
    const { name: backend, reason } = this.#context.path;
    const isDirect = this.#context.direct === true || this.#table.hasDirectLegs;
    const backendReason = isDirect ? `${reason}, bypassing the page cache` : reason;
    const state = describeEngine(this.#table.engine, this.#legs, this.#table.sums?.failure ?? null);
    const [{ clients }, backupProblem] = [this.#listener, this.#views.problem];
    const recovery = { ...state.recovery, paused: state.recovery.paused && !this.#pausesByItself };
    const snapshot = { ...state, recovery, clients, backupProblem, backend, backendReason };
    this.#post({ kind: 'commandDone', id, snapshot });
  }

  async #run(command: Exclude<EngineCommand, { command: 'snapshot' }>): Promise<void> {
    const { runner } = this.#table;
    switch (command.command) {
      case 'acceptFailure':
        runner.feed({ kind: 'acceptLegFailure', leg: command.leg, staysHeld: command.staysHeld });
        this.#legs.feedIfOnline(command.leg);
        break;
      case 'resetErrorCounts':
        this.#table.engine.state.damage.resetErrors();
        break;
      case 'keepMarked':
        this.#policy = { ...this.#policy, keptBytesMax: command.bytes };
        runner.feed({ kind: 'keepMarked', bytes: command.bytes });
        break;
      case 'waitForLastLeg':
        this.#legs.waitForLastLeg = command.mode;
        break;
      case 'serveViews':
        await this.#serveViews(command.isOn);
        break;
      case 'setLine':
        this.#line.replace(command.line);
        break;
      case 'setScratch':
        this.#views.scratch = command.directory;
        break;
      case 'putBack':
      case 'admitServer':
      case 'barLeg':
        this.#runOnDevice(command);
        break;
      case 'throttleRecovery':
        this.#policy = { ...this.#policy, throttle: command.throttle };
        runner.feed({ kind: 'throttleRecovery', throttle: command.throttle });
        break;
      case 'throttleCheck':
        runner.feed({ kind: command.command, throttle: command.throttle });
        break;
      case 'decideBytes':
        runner.feed(command.input);
        break;
      case 'startCheck':
        // The leg to repair from must be in sync on stable storage.
        if (command.check.repairFrom !== null) await flushExport(this.#export);
        runner.feed({ kind: 'startCheck', check: command.check });
        break;
      default:
        runner.feed({ kind: command.command });
    }
    this.#clock.schedule(0);
  }

  #runOnDevice(command: Extract<EngineCommand, { fd: number }>): void {
    const { fd } = command;
    if (command.command === 'putBack') this.#legs.putBack(fd, command.newFd, command.rivals);
    else if (command.command === 'admitServer') this.#legs.remoteLegs.admit(fd, command.admitted);
    else this.#legs.bar(fd, command.offsetBytes, command.writer);
  }

  async #serveViews(isOn: boolean): Promise<void> {
    this.#views.isOn = isOn;
    if (isOn) await this.#views.listen();
    else await this.#views.close('the size or the setting has changed');
  }

  #carryOut(actions: readonly LifecycleAction[]): void {
    for (const action of actions) this.#actions[action]();
  }

  readonly #actions: Record<LifecycleAction, () => void> = {
    reportResumed: () => {
      const { persistentState: state, logHasFailed } = this.#table.engine;
      const { online } = findSyncState(this.#table.engine);
      this.#post({ kind: 'resumed', state, logWritten: !logHasFailed, online });
    },
    reportLogFailure: () => {
      const { log } = this.#table.definition;
      const path = log.type === 'disk' ? log.path : 'in memory';
      const cause = formatErrno(this.#legs.failures.last('log') ?? undefined);
      const message = `the dirty log ${path} cannot be written: ${cause}`;
      const hint = 'make it writable, then try again';
      this.#post({ kind: 'failed', code: 'LOG_WRITE_FAILED', message, hint });
    },
    listen: () => this.#failOn(this.#listen()),
    holdRequests: () => {
      this.#wasRecoveryPaused = this.#table.engine.recovery.isPaused;
      this.#export.suspend();
      this.#table.runner.feed({ kind: 'pauseRecovery' });
      this.#clock.schedule(0);
    },
    admitRequests: () => {
      if (!this.#wasRecoveryPaused) this.#table.runner.feed({ kind: 'resumeRecovery' });
      this.#export.resume(this.#table.runner);
      this.#clock.schedule(0);
      for (const message of this.#postponed.splice(0)) this.#handleMessage(message);
    },
    returnBlockedWrites: () => this.#table.runner.feed({ kind: 'returnBlockedWrites' }),
    refuseDrain: () => this.#post({ kind: 'suspended', id: this.#drainId, state: null }),
    reportDrained: () => {
      const { engine } = this.#table;
      const state = findSyncState(engine, engine.state.trust.unflushedLegs);
      this.#post({ kind: 'suspended', id: this.#drainId, state });
    },
    abandonEngine: () => this.#failOn(this.#abandon()),
    closeConnections: () => this.#failOn(this.#closeConnections()),
    stopEngine: () => this.#table.runner.stop(),
    exit: () => this.#failOn(this.#exit()),
  };

  async #listen(): Promise<void> {
    const exports: string[] = [];
    for (const address of this.#start.listen) exports.push(await this.#listener.listen(address));
    await this.#views.listen();
    this.#carryOut(this.#lifecycle.report('listening'));
    this.#post({ kind: 'serving', exports });
  }

  async #abandon(): Promise<void> {
    const { keeper, runner } = this.#table;
    const reason = keeper.endReason;
    invariant(reason !== null, 'only the engine of an ended session is abandoned');
    this.#unanswered = runner.abandon();
    const end = { reason, idleRegions: keeper.idleRegions() };
    this.#views.gate.endAll('the session in etcd has ended');
    await this.#legs.disconnectAll();
    this.#post({ kind: 'sessionEnded', end });
  }

  async #load(load: TableLoad): Promise<void> {
    const before = this.#table;
    const { definition, legs, log, known, missing } = load;
    await before.close();
    if (definition.sizeBytes < before.definition.sizeBytes)
      this.#line.replace(LINE_AFTER_SHRINKING);
    // The servers of the legs have ended all operations of an abandoned engine.
    const { abandonsEngines } = before.keeper;
    // Its views have ended with it, but their connections last until the next engine answers their reads.
    if (load.changes !== 'same' && !abandonsEngines)
      await this.#views.close('the size or the setting has changed');
    // A leg that is added anew on its open device stays fenced while its earlier operations last.
    const continued = known.map((old, leg) => {
      if (abandonsEngines) return null;
      return old ?? this.#legs.findLeg(legs[leg]?.fd, definition.legs[leg]?.offsetBytes) ?? null;
    });
    if (!abandonsEngines) this.#legs.reportUnused([...legs, log]);
    const sums = load.sums === 'same' ? before.sums : this.#openSums(load.sums);
    const changes = load.changes === 'same' ? before.changes : this.#openChanges(load.changes);
    const context = this.#engineContext(sums, changes);
    const keeper = before.keeper.next(load, this.#unanswered.splice(0), context);
    carryOver(before.keeper.view, keeper.view, known);
    this.#context.faults.rearrange(known);
    this.#legs.rearrange(known);
    const isOtherLog = log?.fd !== before.log?.fd;
    this.#table = new LiveTable(
      { definition, legs, log, known: continued, isOtherLog, keeper, sums, changes },
      load.comparesCopies ? { ...this.#context, copyOptions: { compares: true } } : this.#context,
    );
    const { runner } = this.#table;
    this.#legs.setMissing(missing);
    for (const leg of missing) runner.feed({ kind: 'acceptLegFailure', leg });
    if (changes !== before.changes) await this.#views.listen();
    this.#carryOut(this.#lifecycle.report('engineCreated'));
    this.run();
    this.#legs.feedAll();
  }

  async #closeConnections(): Promise<void> {
    const viewsClosed = this.#views.close('the mirror is deactivated');
    // In this order, blocked writes get no reply, and their clients repeat them.
    this.#listenerClosed ??= this.#listener.close();
    this.#table.runner.feed({ kind: 'failBlockedWrites' });
    await Promise.all([this.#listenerClosed, viewsClosed]);
    this.#carryOut(this.#lifecycle.report('connectionsClosed'));
  }

  async #exit(): Promise<void> {
    await this.#table.crashedServers.tellAll();
    this.#clock.stop();
    await this.#table.close();
    void this.#legs.remoteLegs.closeAll();
    await this.#table.keeper.close();
    this.#context.path.close();
    this.#post({ kind: 'stopped', ...this.#stopReport });
    this.#port.close();
  }

  /** An unexpected error ends the thread; the main thread reports it. */
  #failOn(step: Promise<void>): void {
    step.catch((error: unknown) => {
      const { code, message, hint } = expected(error);
      this.#post({ kind: 'failed', code, message, hint });
    });
  }

  #post(message: FromWorker): void {
    this.#port.postMessage(message);
  }
}

/** Calls a function with the milliseconds since the start, after a delay that each call sets anew. */
class TickClock {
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

invariant(parentPort !== null, 'engine-worker.ts runs in a worker thread');
new EngineWorker(parentPort, workerData as EngineStart).run();
