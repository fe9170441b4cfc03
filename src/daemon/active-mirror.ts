/**
 * An active mirror, as the main thread of its daemon sees it: runs the engine worker, records events,
 * and lets its store record what must be durable.
 *
 *   activate    store ─▶ worker writes the log ─▶ store begins ─▶ listen ─▶ control socket
 *   change      reload.ts
 *   deactivate  worker finishes requests, flushes, cleans the log ─▶ store ends ─▶ close, unlock
 *
 * The order at the activation makes a crash harmless: the store says that the mirror is active before
 * the legs can differ, and a one-time `nosync` is reset before the first request, so it can never
 * make later writes count as equal.
 */

import { existsSync, realpathSync } from 'node:fs';
import path from 'node:path';
import type { SessionEnd } from '../cluster/rules/join-and-rejoin.ts';
import { expected, MirrorError } from '../core/errors.ts';
import { InvariantBroken } from '../core/invariant.ts';
import { plannedStartOf } from '../engine/activation/engine-options.ts';
import { deviceNumber, statOf } from '../io/identity/device-identity.ts';
import { IDLE_BEAT_MS, Idleness, type Pace } from '../io/idleness.ts';
import { returnFreeMemory } from '../io/syscalls/free-memory.ts';
import { within } from '../io/timers.ts';
import type { ListenAddress } from '../nbd/server/nbd-listener.ts';
import type { BackupLine } from '../schema/backup-line.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { isLoneLeg } from '../schema/lone-leg.ts';
import { countRequests } from '../schema/status/engine-counters.ts';
import type { MirrorStatus } from '../schema/status/mirror-status.ts';
import { thawed, watchForFreeze, whenThawed } from '../state-dir/frozen-directory.ts';
import { openHealthFiles } from '../state-dir/health-file.ts';
import { touchHistory } from '../state-dir/history-file.ts';
import { filePath } from '../state-dir/paths.ts';
import { NOTHING_TO_ADD } from '../status/observation.ts';
import type { ActivationRequest } from './activation-request.ts';
import type { ActiveStore, StoreHost } from './active-store.ts';
import { workerPartOf } from './active-table.ts';
import { RequestHandler } from './answer-requests.ts';
import { followEngineSettings } from './apply-settings.ts';
import type { ControlAnswer, ControlRequest } from './control/protocol/messages.ts';
import { secondSocket } from './control-sockets.ts';
import { Alerts } from './events/alerts.ts';
import { DamageEvents, SUM_UP_AFTER_MS } from './events/damage-events.ts';
import { EventHooks } from './events/event-hooks.ts';
import { EventLog } from './events/event-log.ts';
import {
  type Notice,
  notice,
  reconnectedNotice,
  startNotices,
  stopNotice,
  viewEndedNotice,
  withConnectionProblem,
  writtenNotice,
} from './events/event-text.ts';
import { FullLegs } from './full-legs.ts';
import { HealthMonitor } from './health-monitor.ts';
import { LegWatch } from './leg-watch.ts';
import { backupAddresses, describeClosed, findCertificates } from './listen-addresses.ts';
import { HistoryWriter } from './region-map/history-writer.ts';
import { Reload } from './reload.ts';
import { keepFiles } from './restore-files.ts';
import { SavedVersions } from './saved-versions.ts';
import { ActiveSpares } from './spares/active-spares.ts';
import { StatusReader } from './status-reader.ts';
import { WorkerClient } from './worker/worker-client.ts';
import type {
  DeactivationReport,
  EngineStart,
  FromWorker,
  StopReport,
  WorkerAnswer,
} from './worker/worker-messages.ts';

const MEMORY_PACE: Pace = { busyMs: 60_000, idleMs: 600_000 };

/** The engine reports no result if the log is reattached while no write needs it. */
const REATTACH_MS_MAX = 60_000;

/** The time of a crash is known this exactly, unless the mirror was idle: then its disks may sleep. */
const ALIVE_PACE: Pace = { busyMs: 1_000, idleMs: 5 * IDLE_BEAT_MS };

/** Resolves when clients are served. After an error, the store is released. */
export async function activateMirror(
  activeStore: ActiveStore,
  onEvent: (notice: Notice) => void,
): Promise<ActiveMirror> {
  const mirror = new ActiveMirror(activeStore, onEvent);
  await mirror.serving;
  return mirror;
}

/** A monitor or a dashboard asks these all the time. */
const ONLY_LOOKING: readonly ControlRequest['ask'][] = [
  'status',
  'map',
  'counters',
  'events',
  'check',
];

export class ActiveMirror {
  readonly #serving = Promise.withResolvers<void>();
  readonly #stopped = Promise.withResolvers<DeactivationReport>();
  /** Resolves when clients are served. */
  readonly serving = this.#serving.promise;
  /** Resolves when the mirror is deactivated; rejects after an unexpected error. */
  readonly stopped = this.#stopped.promise;
  exports: readonly string[] = [];
  readonly legWatch: LegWatch;
  readonly fullLegs: FullLegs;
  readonly monitor: HealthMonitor;
  readonly spares: ActiveSpares;
  readonly #activeStore: ActiveStore;
  readonly #onEvent: (notice: Notice) => void;
  readonly #events: EventLog;
  /** Null for a read-only mirror. */
  readonly #history: HistoryWriter | null;
  readonly #worker: WorkerClient;
  readonly #reload: Reload;
  readonly #status: StatusReader;
  readonly #requests: RequestHandler;
  /** Those who wait for the event that tells whether the log could be reattached. */
  readonly #logResults = new Set<(isReattached: boolean) => void>();
  readonly #saved: SavedVersions;
  readonly #damageEvents = new DamageEvents();
  readonly idleness = new Idleness(() => countRequests(this.#activeStore.table.view));
  #stopReport: StopReport | null = null;
  /** What `stop` found out before it stopped the worker; null: not called yet. */
  #badLegs: Promise<readonly string[]> | null = null;

  constructor(activeStore: ActiveStore, onEvent: (notice: Notice) => void) {
    const { request, plan, isReadOnly } = activeStore;
    const { definition, view } = activeStore.table;
    const report = (what: Notice): void => this.#report(what);
    this.#activeStore = activeStore;
    this.#onEvent = onEvent;
    this.#saved = new SavedVersions(request.paths, definition.name, report);
    this.stopped.catch(() => {}); // `serving` also rejects, and callers may wait only for that
    const hooks = openHooks(request, report);
    const files = openHealthFiles(request.paths, definition.name, isReadOnly);
    this.monitor = new HealthMonitor(activeStore, new Alerts(files, hooks, report), {
      idleness: this.idleness,
      status: () => this.status(),
      answer: (asked) => this.answer(asked),
      report,
      readEvents: () => this.#events.withEarlier(),
      recordCount: (counted) => this.#recordCount(counted),
      rename: (renames) => this.spares.watch.rename(renames),
    });
    this.legWatch = new LegWatch(activeStore, {
      snapshot: () => this.#worker.run({ command: 'snapshot' }),
      command: (command) => this.#failOn(this.#worker.run(command).catch(expected)),
      report,
    });
    this.#events = new EventLog(request.paths, definition.name, isReadOnly, (event) => {
      hooks.run(event);
      this.monitor.noteEvent(event);
      this.legWatch.noteEvent(event);
      activeStore.recorded(event);
    });
    const warn = (text: string) => this.#events.record(notice('history-ended', 'warning', text));
    const keptRanges = () => this.#worker.keptRanges;
    const activation = { request, definition, plan, keptRanges };
    const history = isReadOnly ? null : new HistoryWriter(activation, view.states, warn);
    this.#history = history;
    const ports = {
      shared: activeStore.start(this.#createHost()),
      gate: activeStore.clients.serve(report),
    };
    // Its check enters the regions in which the legs may differ into the shared memory. An engine that
    // started before would copy the primary over them.
    this.#reload = new Reload({ activeStore, worker: () => this.#worker, history, report });
    const worker = new WorkerClient(engineStart(activeStore, ports), {
      message: (message) => this.#failOn(this.#handleMessage(message)),
      error: (error) => this.#fail(error),
      exit: () => this.#failOn(this.#handleExit()),
    });
    this.#worker = worker;
    followEngineSettings(request, worker);
    this.spares = new ActiveSpares(activeStore, {
      status: (asksStore) => this.#status.readWithoutSpares(asksStore ? undefined : NOTHING_TO_ADD),
      report,
    });
    this.fullLegs = new FullLegs(activeStore, report);
    this.#status = new StatusReader(this, activeStore, worker, this.#reload);
    this.#requests = new RequestHandler(this, activeStore, worker, this.#events, this.#reload);
  }

  get definition(): MirrorDefinition {
    return this.#activeStore.table.definition;
  }

  get isStopping(): boolean {
    return this.#badLegs !== null;
  }

  status(): Promise<MirrorStatus> {
    return this.#status.read();
  }

  answer(request: ControlRequest): Promise<ControlAnswer> {
    if (!ONLY_LOOKING.includes(request.ask)) this.idleness.noteWork();
    return this.#requests.answer(request);
  }

  /** Deactivates the mirror. Further calls wait for the same deactivation. */
  stop(isSignal = false): Promise<DeactivationReport> {
    this.spares.close();
    this.idleness.noteWork();
    this.#failOn(this.#activeStore.stopWaiting());
    this.#badLegs ??= this.#prepareStop(isSignal).finally(() =>
      this.#worker.post({ kind: 'stop' }),
    );
    return this.stopped;
  }

  async #prepareStop(isSignal: boolean): Promise<readonly string[]> {
    const reserved = this.#activeStore.succession?.awaitRestart(isSignal);
    const [badLegs] = await Promise.all([this.#findBadLegs(), reserved]);
    return badLegs;
  }

  async #findBadLegs(): Promise<readonly string[]> {
    try {
      const status = await this.#status.read(NOTHING_TO_ADD);
      this.monitor.stop(status);
      return status.legs
        .filter(({ letter }) => letter === 'D')
        .map(({ path, cause }) => `leg ${path} ${cause}`);
    } catch (error) {
      if (error instanceof MirrorError) return []; // The worker has already ended.
      throw error;
    }
  }

  #createHost(): StoreHost {
    return {
      serving: this.serving,
      idleness: this.idleness,
      snapshot: () => this.#worker.run({ command: 'snapshot' }),
      acceptFailure: (leg, staysHeld = false) =>
        this.#worker.run({ command: 'acceptFailure', leg, staysHeld }),
      putBack: (_permit, fd, newFd, rivals) =>
        this.#worker.run({ command: 'putBack', fd, newFd, rivals }),
      admitServer: (_permit, fd, admitted) =>
        this.#worker.run({ command: 'admitServer', fd, admitted }),
      distrustServer: (fd) => this.#worker.run({ command: 'admitServer', fd, admitted: null }),
      awaitComparison: (isInDoubt) =>
        this.#reload.check.awaitComparison(isInDoubt, this.#activeStore.isReadOnly),
      refuseExposed: (leg) => this.legWatch.refuseExposed(leg),
      reattachLog: () => this.#reattachLog(),
      findMismatches: () => this.#reload.check.reportWithMismatches,
      drain: () => this.#reload.drain(),
      reload: (load, loaded) => this.#reload.load(load, loaded),
      closeWhenUnused: (device, unused) => this.#reload.closeWhenUnused(device, unused),
      answer: (request) => this.serving.then(() => this.answer(request)),
      recordEvents: (events) => {
        this.#events.recordOthers(events);
        this.monitor.noteOthersEvents(events);
      },
      report: (what) => this.#report(what),
      recordHistory: (event) => this.#history?.handleEvent({ event }),
      stop: () => void this.stop(),
      fail: (error) => this.#fail(error),
    };
  }

  async #reattachLog(): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    this.#logResults.add(resolve);
    try {
      const { logFailed } = await this.#worker.run({ command: 'reattachLog' });
      return !logFailed || (await within(REATTACH_MS_MAX, () => promise, { ref: false })) === true;
    } finally {
      this.#logResults.delete(resolve);
    }
  }

  /** An error ends the mirror. */
  async #handleMessage(message: Exclude<FromWorker, WorkerAnswer>): Promise<void> {
    switch (message.kind) {
      case 'resumed':
        await this.#activeStore.begin(message.state);
        this.#history?.begin();
        return this.#reload.serve();
      case 'sessionEnded':
        return await this.#rejoin(message.end);
      case 'legReplaced':
        return await this.#activeStore.finishReplacement();
      case 'serving':
        return await this.#handleServing(message.exports);
      case 'failed':
        throw new MirrorError(message.code, message.message, {}, message.hint);
      case 'writeState': {
        const ok = await this.#activeStore.writeState(message.state);
        return this.#worker.post({ kind: 'stateWritten', ok });
      }
      case 'saveVersion':
        return this.#worker.post({
          kind: 'versionSaved',
          isSaved: await this.#saved.save(message),
        });
      case 'markPartial':
        await this.#activeStore.markPartial?.(message.legs);
        return this.#worker.post({ kind: 'marked', ticket: message.ticket });
      case 'event':
        return this.#handleEvent(message);
      case 'noSpace':
        return this.fullLegs.noteRefusal(message.bytes);
      case 'spaceFound':
        return this.fullLegs.end();
      case 'viewEnded':
        return this.#report(viewEndedNotice(message.cause));
      case 'lineChanged':
        return this.#storeLine(message.line);
      case 'reconnected':
        return this.#events.record(reconnectedNotice(message, this.definition));
      case 'deviceUnused':
        return await this.#reload.handleUnused(message.fd);
      case 'stopped':
        this.#stopReport = message;
    }
  }

  /** A read-only look at a named leg shows other data than the next activation continues. */
  #storeLine(line: BackupLine): void {
    const { isReadOnly, request, backups } = this.#activeStore;
    if (isReadOnly && (request.source !== null || request.logIntent === 'accept')) return;
    backups.storeLine(line);
    this.#activeStore.shareBackups?.();
  }

  async #rejoin(end: SessionEnd): Promise<void> {
    this.#reload.check.abandon();
    try {
      await this.#activeStore.rejoin(end);
    } catch (error) {
      if (error instanceof MirrorError) {
        this.#events.record(notice('cut-off', 'bad', error.message));
      }
      throw error;
    }
  }

  #handleEvent(message: Extract<FromWorker, { kind: 'event' }>): void {
    const { event, failure, connection, writtenBy } = message;
    this.monitor.noteEngineEvent(event);
    if (event.event === 'inSync') this.#saved.endRecovery();
    if (event.event === 'versionsChosen') this.#saved.noteChoices(event.choices, this.definition);
    if (event.event === 'logReattached' || event.event === 'logFailed') {
      for (const settle of this.#logResults) settle(event.event === 'logReattached');
    }
    const what =
      event.event === 'legLostData' && writtenBy !== null
        ? writtenNotice(event.leg, writtenBy, this.definition)
        : this.#reload.check.handleEvent(event, failure);
    if (what !== null && this.#damageEvents.admits(event, performance.now())) {
      this.#report(withConnectionProblem(what, connection, this.definition));
    }
    this.#reportDamage(event);
    this.#history?.handleEvent(event);
  }

  async #handleServing(uris: readonly string[]): Promise<void> {
    const exports = uris.slice(0, this.#activeStore.request.listen.length);
    this.exports = exports;
    const { plan, missingAtStart, clients } = this.#activeStore;
    const isAlone = this.monitor.alerts.trouble.read().incidents.some(isLoneLeg);
    const started = startNotices(plan, exports, missingAtStart, this.definition.legs, isAlone);
    for (const what of [...started, ...clients.refusals]) this.#events.record(what);
    const { error } = this.#reload.check;
    if (error !== null) this.#report(notice('record-unreadable', 'warning', error.message));
    this.#serving.resolve();
    const { idleness } = this;
    const unwatch = watchForFreeze(this.#activeStore.request.paths.stateDir, idleness);
    this.stopped.then(unwatch, unwatch);
    this.#failOn(this.legWatch.run(idleness));
    const goesOn = (): boolean => !this.isStopping;
    this.#failOn(keepFiles(this.#activeStore, idleness, goesOn, (what) => this.#report(what)));
    this.#failOn(idleness.every(MEMORY_PACE, goesOn, returnFreeMemory));
    const { paths, name } = this.#activeStore.request;
    const showLife = () => idleness.isIdle || touchHistory(paths, name);
    if (this.#history !== null) this.#failOn(idleness.every(ALIVE_PACE, goesOn, showLife));
    this.#failOn(this.monitor.run());
    this.#failOn(this.spares.run(idleness));
    await this.#reload.resumeCheck();
  }

  /** The count may end the incident to which the saved versions belong. */
  #recordCount(counted: Notice): void {
    this.#saved.report();
    this.#events.record(counted);
  }

  #reportDamage(event: Extract<FromWorker, { kind: 'event' }>['event']): void {
    const hadUntold = this.#damageEvents.hasUntold;
    const notices = this.#damageEvents.noticesOf(event, this.definition, performance.now());
    for (const one of notices) this.#report(one);
    if (!hadUntold && this.#damageEvents.hasUntold)
      setTimeout(() => this.#sumUpDamage(), SUM_UP_AFTER_MS).unref();
  }

  #sumUpDamage(): void {
    for (const one of this.#damageEvents.sumUp(this.definition)) this.#report(one);
  }

  /** Records an event and shows it on the terminal. */
  #report(what: Notice): void {
    if (what.event === 'check-finished') this.#sumUpDamage();
    this.#events.record(what);
    // The messages of a daemon in the background are in the state directory.
    whenThawed(() => this.#onEvent(what));
  }

  #failOn(step: Promise<unknown>): void {
    step.catch((error: unknown) => this.#fail(error));
  }

  /** Stops the worker; `#handleExit` does the rest. */
  #fail(error: unknown): void {
    this.monitor.fail(error);
    this.#serving.reject(error);
    this.#stopped.reject(error);
    this.#worker.terminate();
  }

  /** Releases everything, after a deactivation or an error, and then settles the promises. */
  async #handleExit(): Promise<void> {
    const badLegs = (await this.#badLegs) ?? [];
    await thawed();
    this.#saved.report();
    this.#sumUpDamage();
    this.monitor.grades.end();
    this.legWatch.close();
    this.spares.close();
    const { isReadOnly, request } = this.#activeStore;
    const showedOneLeg = isReadOnly && request.source !== null;
    const report = this.#stopReport && { ...this.#stopReport, badLegs, showedOneLeg };
    try {
      if (report?.logClean) await this.#activeStore.recordEnd(report.online);
    } catch (error) {
      this.#stopped.reject(error);
    } finally {
      const closed = this.#reload.close();
      if (report !== null) this.#events.record(stopNotice(report));
      if (report !== null) this.monitor.end();
      this.#history?.end();
      await closed;
      await this.#activeStore.release();
    }
    if (report === null) throw new InvariantBroken('the engine worker exited unexpectedly');
    await this.monitor.alerts.close();
    this.#stopped.resolve(report);
  }
}

function openHooks(
  { name, settings }: ActiveStore['request'],
  report: (what: Notice) => void,
): EventHooks {
  const reportFailure = (message: string): void =>
    report(notice('hook-failed', 'warning', message));
  return new EventHooks(name, settings.current.hooks, process.env, reportFailure);
}

function engineStart(
  activeStore: ActiveStore,
  ports: Pick<EngineStart, 'shared' | 'gate'>,
): EngineStart {
  const { request, table, missingAtStart: missing, isReadOnly: readOnly } = activeStore;
  const [listen, io] = [withSocket(request, 'nbdSocket', request.listen), request.io];
  const devices = workerPartOf({ ...table, missing });
  const { throttle, 'keep-marked': keptBytesMax } = request.settings.current;
  const stateDir = statOf(request.paths.stateDir);
  return {
    ...devices,
    ...plannedStartOf(activeStore.plan),
    ...ports,
    sums: activeStore.takeSums(),
    changes: activeStore.takeChanges?.() ?? null,
    views: viewsStart(activeStore),
    stateFileSystem: stateDir && deviceNumber(stateDir.dev),
    listen,
    readOnly,
    io,
    throttle,
    keptBytesMax,
    waitForLastLeg: request.settings.current['wait-for-last-leg'],
  };
}

function viewsStart({ request, backups }: ActiveStore): EngineStart['views'] {
  const { paths, settings } = request;
  const { open, closed } = backupAddresses(settings.current, () => findCertificates(process.env));
  return {
    isOn: settings.current.backups && !request.isWriteBack,
    listen: withSocket(request, 'backupSocket', open),
    secondSocket: secondSocket(paths, request.name, 'backupSocket'),
    failure: closed.map(describeClosed)[0] ?? null,
    scratch: settings.current['backup-scratch'] ?? paths.stateDir,
    rollbackFile: filePath(paths, request.name, 'rollback'),
    line: backups.line,
  };
}

/** `attach` and `backup create` use the default sockets, so these exist besides the chosen addresses. */
function withSocket(
  { paths, name }: ActivationRequest,
  kind: 'nbdSocket' | 'backupSocket',
  listen: readonly ListenAddress[],
): readonly ListenAddress[] {
  const unix = filePath(paths, name, kind);
  const real = (file: string): string =>
    path.join(realpathSync(path.dirname(file)), path.basename(file));
  const isDefault = (address: ListenAddress): boolean =>
    'unix' in address &&
    existsSync(path.dirname(address.unix)) &&
    real(address.unix) === real(unix);
  return listen.some(isDefault) ? listen : [...listen, { unix }];
}
