/**
 * An active mirror, as the main thread of its daemon sees it: keeps locks and devices, writes the
 * files in the state directory, runs the engine worker, and answers requests of the control socket.
 *
 *   activate    lock, open, plan (prepare-activation.ts) ─▶ worker writes the log ─▶ state file: session open
 *               ─▶ definition: one-time options reset ─▶ listen ─▶ control socket
 *   change      reload.ts; with a log in etcd shared-reload.ts
 *   deactivate  worker finishes requests, flushes, cleans the log ─▶ state file: session closed ─▶ close devices ─▶ unlock
 *
 * The order at the activation makes a crash harmless: the state file says that the session is open
 * before the legs can differ, and a one-time `nosync` is reset before the first request, so it can
 * never make later writes count as equal.
 */

import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { formatClients } from '../../control/format-clients.ts';
import { viewBytes, viewOf } from '../../control/protocol/engine-counters.ts';
import type { ControlAnswer, ControlRequest } from '../../control/protocol/messages.ts';
import type { ConnectedClient, MirrorStatus } from '../../control/protocol/mirror-status.ts';
import type { RegionFacts } from '../../control/protocol/region-facts.ts';
import type { ActivationPlan } from '../../engine/activation/activation-plan.ts';
import { createStateFile } from '../../engine/activation/session-state.ts';
import type { MirrorEvent, PersistentState } from '../../engine/effect.ts';
import { stateRuns } from '../../engine/region/region-state.ts';
import { MirrorError } from '../../errors.ts';
import { InvariantBroken, invariant } from '../../invariant.ts';
import { quoted } from '../../printable.ts';
import type { NodeSummary } from '../../shared-log/log-summary.ts';
import type { EndReason } from '../../shared-log/node-session.ts';
import type { MirrorLock } from '../../state/mirror-lock.ts';
import type { LegSyncState } from '../../state/schema/change-definition.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import type { OpenDevice } from '../../storage/open/open-device.ts';
import { closeDevices } from '../../storage/open/open-device.ts';
import { PathWatch } from '../../storage/open/path-target.ts';
import { legIndex, regionCount } from '../../units.ts';
import { ActiveCheck } from '../check/active-check.ts';
import { EventHooks } from '../events/event-hooks.ts';
import { EventLog } from '../events/event-log.ts';
import type { Notice } from '../events/event-text.ts';
import {
  notice,
  RECOVERY_NOTICES,
  reconnectedNotice,
  STATE_WRITTEN,
  startNotices,
  stateFailedNotice,
  stopNotice,
} from '../events/event-text.ts';
import type { ReloadHost } from '../reload/reload.ts';
import { Reload } from '../reload/reload.ts';
import type { OtherNodesHost } from '../shared/other-nodes.ts';
import { SharedReload } from '../shared/shared-reload.ts';
import { withMissedWrites, withUsers } from '../shared/shared-report.ts';
import type { SharedSession } from '../shared/shared-session.ts';
import { HistoryWriter } from '../status/history-writer.ts';
import { MapReader } from '../status/map-reader.ts';
import { reportRegion } from '../status/region-report.ts';
import { reportStatus } from '../status/status-report.ts';
import type { Resumed } from '../worker/worker-client.ts';
import { WorkerClient } from '../worker/worker-client.ts';
import type {
  EngineStart,
  FromWorker,
  StopReport,
  TableLoad,
  WorkerAnswer,
} from '../worker/worker-messages.ts';
import { findOfflineLegs } from './open-devices.ts';
import type { ActivationRequest, PreparedActivation } from './prepare-activation.ts';
import { SessionFiles } from './session-files.ts';

/** The pause between attempts to reach the server of a missing leg. */
const RETURN_MS = 5_000;
/** The engine reports no result if the log is reattached while no write needs it. */
const REATTACH_MS_MAX = 60_000;

/** The server notices a moment later that a client has closed its connection. */
const DISCONNECT_MS_MAX = 500;
const DISCONNECT_POLL_MS = 10;

/** Resolves when clients are served. After an error, devices and locks are released. */
export async function activateMirror(
  prepared: PreparedActivation,
  onEvent: (notice: Notice) => void,
): Promise<ActiveMirror> {
  const { request, definition, plan, devices, found, isReadOnly, shared } = prepared;
  // Legs of a shared log that cannot be reached are offline only until they are connected.
  const missing = shared === null ? prepared.missing : findOfflineLegs(definition);
  const { regionCount } = plan.geometry;
  const view = viewOf(new SharedArrayBuffer(viewBytes(regionCount)), regionCount);
  const table = { definition, devices, missing, view };
  const stateFile = createStateFile(definition, plan, found, randomUUID);
  const files = new SessionFiles(request.paths, isReadOnly, table, stateFile);
  try {
    await files.open(plan);
  } catch (error) {
    prepared.close();
    throw error;
  }
  const mirror = new ActiveMirror(prepared, files, onEvent);
  await mirror.serving;
  return mirror;
}

export interface DeactivationReport extends StopReport {
  /** Legs that are not good copies, and why, such as `leg /srv/b.img was deleted or renamed`. */
  readonly badLegs: readonly string[];
}

class ActiveMirror {
  /** Resolves when clients are served. */
  readonly serving: Promise<void>;
  /** Resolves when the mirror is deactivated; rejects after an unexpected error. */
  readonly stopped: Promise<DeactivationReport>;
  exports: readonly string[] = [];
  readonly #request: ActivationRequest;
  readonly #plan: ActivationPlan;
  readonly #lock: MirrorLock;
  readonly #shared: SharedSession | null;
  readonly #onEvent: (notice: Notice) => void;
  readonly #hooks: EventHooks;
  readonly #events: EventLog;
  /** Null for a read-only mirror. */
  readonly #history: HistoryWriter | null;
  readonly #files: SessionFiles;
  readonly #worker: WorkerClient;
  readonly #reload: Reload | SharedReload;
  readonly #pathWatch = new PathWatch();
  readonly #logResults = new LogResults();
  /** Devices of previous tables that operations still use, by their descriptors. */
  readonly #retired = new Map<number, { device: OpenDevice; unused: () => void }>();
  readonly #serving = Promise.withResolvers<void>();
  readonly #stopped = Promise.withResolvers<DeactivationReport>();
  #check: ActiveCheck;
  #map: MapReader;
  #stopReport: StopReport | null = null;
  /** What `stop` found out before it stopped the worker; null: not called yet. */
  #badLegs: Promise<readonly string[]> | null = null;

  constructor(
    prepared: PreparedActivation,
    files: SessionFiles,
    onEvent: (notice: Notice) => void,
  ) {
    const { request, definition, plan, isReadOnly } = prepared;
    const { view } = files.table;
    this.#request = request;
    this.#plan = plan;
    this.#lock = prepared.lock;
    this.#shared = prepared.shared;
    this.#onEvent = onEvent;
    this.#hooks = new EventHooks(definition.name, request.hooks, process.env, (message) =>
      this.#report(notice('hook-failed', 'warning', message)),
    );
    this.#events = new EventLog(request.paths, definition.name, isReadOnly, (event) => {
      this.#hooks.run(event);
      this.#shared?.others.publish(event);
    });
    this.serving = this.#serving.promise;
    this.stopped = this.#stopped.promise;
    this.stopped.catch(() => {}); // `serving` also rejects, and callers may wait only for that
    this.serving.then(
      () => this.#returnRemoteLegs(),
      () => {},
    );
    this.#files = files;
    this.#check = this.#createCheck(plan.copyRegions === plan.geometry.regionCount);
    this.#map = new MapReader(view, definition.legs.length);
    const warn = (text: string) => this.#events.record(notice('history-ended', 'warning', text));
    this.#history = isReadOnly ? null : new HistoryWriter(prepared, view.states, warn);
    const host = this.#createReloadHost();
    this.#reload = this.#shared === null ? new Reload(host) : new SharedReload(host, this.#shared);
    this.#serveOtherNodes();
    const memory = view.counters.buffer as SharedArrayBuffer;
    this.#worker = new WorkerClient(engineStart(prepared, memory), {
      message: (message) => this.#handleMessage(message),
      error: (error) => this.#fail(error),
      exit: () => void this.#handleExit(),
    });
  }

  get definition(): MirrorDefinition {
    return this.#files.table.definition;
  }

  async status(): Promise<MirrorStatus> {
    const reload = this.#reload;
    return reload instanceof Reload
      ? this.#localStatus()
      : reload.status((nodes) => this.#localStatus(nodes));
  }

  async #localStatus(nodes: readonly NodeSummary[] = []): Promise<MirrorStatus> {
    const hadFailed = this.#files.writeError !== null;
    this.#files.retryWrite();
    this.#reportWriteError(hadFailed);
    const snapshot = await this.#worker.run({ command: 'snapshot' });
    const { definition, devices, missing, view } = this.#files.table;
    const { recovery } = snapshot;
    // A deactivation also pauses recovery, but then no command should resume it.
    const paused = recovery.paused && this.#badLegs === null;
    return reportStatus(
      {
        definition,
        regionCount: regionCount(view.states.length),
        pid: process.pid,
        exports: this.exports,
        readOnly: this.#files.isReadOnly,
        missing,
        stateError: this.#files.writeError,
        targets: await this.#pathWatch.targets(devices),
        faults: this.#request.io.faults.map(({ text }) => text),
        view,
        check: this.#check.reportAt(snapshot),
        checkError: this.#check.error,
      },
      { ...withMissedWrites(snapshot, view.missing, nodes), recovery: { ...recovery, paused } },
    );
  }

  /**
   * Answers a request of the control socket. `deactivate` is answered when the mirror is inactive.
   */
  async answer(request: ControlRequest): Promise<ControlAnswer> {
    switch (request.ask) {
      case 'status':
        return { status: await this.status() };
      case 'regions':
        return this.#regions(request.states);
      case 'map':
        return this.#map.map(request.since, this.#shared?.others.marked);
      case 'counters':
        return this.#map.counters();
      case 'events':
        return { events: this.#events.since(request.since) };
      case 'log':
        return this.#copyLog();
      case 'pauseRecovery':
      case 'resumeRecovery':
        this.#refuseIfReadOnly();
        await this.#worker.run({ command: request.ask });
        this.#events.record(RECOVERY_NOTICES[request.ask]);
        return { done: true };
      case 'throttleRecovery':
        this.#events.record(RECOVERY_NOTICES[request.ask]);
        await this.#worker.run({ command: request.ask, throttle: request.throttle });
        return { done: true };
      case 'why':
        return { why: await this.#explainRegion(request.region) };
      case 'check':
        return { check: this.#check.reportAt(await this.#worker.run({ command: 'snapshot' })) };
      case 'startCheck':
      case 'pauseCheck':
      case 'resumeCheck':
      case 'throttleCheck':
      case 'stopCheck':
        this.#refuseIfReadOnly();
        this.#reload.refuseIfRunning();
        await this.#check.handle(request);
        return { done: true };
      case 'change': {
        this.#refuseIfReadOnly();
        const { change, growLegs, dryRun } = request;
        return { plan: await this.#reload.change({ change, growLegs }, dryRun) };
      }
      case 'deactivate': {
        if (!request.confirmed) await this.#refuseLoss();
        const { outOfSync, logClean, badLegs } = await this.stop();
        return { deactivated: true, outOfSyncRegions: outOfSync, logClean, badLegs };
      }
    }
  }

  /** Deactivates the mirror. Further calls wait for the same deactivation. */
  stop(): Promise<DeactivationReport> {
    this.#shared?.stopWaiting().catch((error: unknown) => this.#fail(error));
    this.#badLegs ??= this.#findBadLegs().finally(() => this.#worker.post({ kind: 'stop' }));
    return this.stopped;
  }

  async #findBadLegs(): Promise<readonly string[]> {
    try {
      const { legs } = await this.#localStatus();
      return legs
        .filter(({ letter }) => letter === 'D')
        .map(({ path, cause }) => `leg ${path} ${cause}`);
    } catch (error) {
      if (error instanceof MirrorError) return []; // The worker has already ended.
      throw error;
    }
  }

  async #explainRegion(region: number): Promise<RegionFacts> {
    const { definition, view } = this.#files.table;
    if (region >= view.states.length) {
      const message = `${definition.name} has no region ${region}`;
      throw new MirrorError('REGION_UNKNOWN', message, { region });
    }
    const reading = await this.#worker.readRegion(region);
    const facts = reportRegion(reading, {
      region,
      events: this.#events.since(0),
      plan: this.#plan,
      regionBytes: definition.regionSizeBytes,
      nowMs: Date.now(),
    });
    return withUsers(facts, (await this.#shared?.others.read()) ?? [], region);
  }

  async #regions(states: readonly string[] | null): Promise<ControlAnswer> {
    await this.#shared?.others.read();
    const runs = [...stateRuns(this.#map.states(this.#shared?.others.marked ?? null))];
    const regions = states === null ? runs : runs.filter(({ state }) => states.includes(state));
    const { sizeBytes, regionSizeBytes } = this.definition;
    return { regions, regionSizeBytes, sizeBytes };
  }

  /** Throws CONFIRMATION_NEEDED if the deactivation would disconnect clients or lose data. */
  async #refuseLoss(): Promise<void> {
    const { name } = this.definition;
    const clients = await this.#findClients();
    if (clients.length > 0) {
      const message = `${name} is in use; this would disconnect ${formatClients(clients)}`;
      const hint = 'stop these clients; to disconnect them, add --yes';
      throw new MirrorError('CONFIRMATION_NEEDED', message, { mirror: name }, hint);
    }
    const { inSync } = await this.#worker.run({ command: 'snapshot' });
    const targets = await this.#pathWatch.targets(this.#files.table.devices);
    if (inSync.length === 0 || inSync.some((leg) => targets[leg]?.isDeleted !== true)) return;
    const message = `the legs of ${name} that are in sync were deleted; their data would be lost`;
    const hint = `copy it first: nbdcopy ${quoted(this.exports[0] ?? '')} FILE; to delete it, add --yes`;
    throw new MirrorError('CONFIRMATION_NEEDED', message, { mirror: name }, hint);
  }

  /** Waits a moment for clients that are just disconnecting. */
  async #findClients(): Promise<readonly ConnectedClient[]> {
    for (let waited = 0; ; waited += DISCONNECT_POLL_MS) {
      const { clients } = await this.#worker.run({ command: 'snapshot' });
      if (clients.length === 0 || waited >= DISCONNECT_MS_MAX) return clients;
      await setTimeout(DISCONNECT_POLL_MS);
    }
  }

  #refuseIfReadOnly(): void {
    if (!this.#files.isReadOnly) return;
    const { name } = this.definition;
    const hint = `mirrorctl deactivate ${name} && mirrorctl activate ${name} --read-write`;
    throw new MirrorError('NOT_PERMITTED', `${name} is read-only`, {}, hint);
  }

  async #copyLog(): Promise<ControlAnswer> {
    const { buffer, byteOffset, length } = await this.#worker.copyLog();
    const image = Buffer.from(buffer, byteOffset, length).toString('base64');
    return { log: { image, at: new Date().toISOString() } };
  }

  #createCheck(copiesEverything: boolean): ActiveCheck {
    const { definition, view } = this.#files.table;
    return new ActiveCheck({
      paths: this.#request.paths,
      definition,
      copiesEverything,
      differing: view.differing,
      fixedSource: this.#shared?.mode === 'shared' ? this.#shared.table.contents.primary : null,
      run: (command) => this.#worker.run(command),
      report: (what) => this.#report(what),
    });
  }

  #createReloadHost(): ReloadHost {
    return {
      files: this.#files,
      snapshot: () => this.#worker.run({ command: 'snapshot' }),
      acceptFailure: (leg) => this.#worker.run({ command: 'acceptFailure', leg }),
      reattachLog: () => this.#reattachLog(),
      suspend: () => this.#suspend(),
      load: (load) => this.#load(load),
      serve: () => this.#serveTable(),
      closeWhenUnused: (device, unused) => void this.#retired.set(device.fd, { device, unused }),
      recordHistory: (event) => this.#history?.handleEvent({ event }),
      report: (what) => this.#report(what),
    };
  }

  async #reattachLog(): Promise<boolean> {
    const result = this.#logResults.next();
    const { logFailed } = await this.#worker.run({ command: 'reattachLog' });
    return !logFailed || (await result) === 'logReattached';
  }

  /** A check that runs is interrupted, and continues afterwards. */
  async #suspend(): Promise<LegSyncState | null> {
    await this.#check.interrupt();
    const state = await this.#worker.suspend();
    if (state === null) void this.#check.resumeInterrupted();
    return state;
  }

  #load(load: TableLoad): Promise<Resumed> {
    this.#check.close();
    this.#check = this.#createCheck(load.known.includes(null));
    return this.#worker.load(load);
  }

  #serveTable(): void {
    const { view, definition } = this.#files.table;
    this.#map = this.#map.continueWith(view, definition.legs.length);
    this.#history?.continueWith(view.states);
    this.#worker.post({ kind: 'serve' });
    if (!this.#files.isReadOnly) void this.#check.resumeInterrupted();
  }

  #handleMessage(message: Exclude<FromWorker, WorkerAnswer>): void {
    switch (message.kind) {
      case 'resumed':
        void this.#beginSession(message.state);
        break;
      case 'sessionEnded':
        void this.#rejoin(message.reason);
        break;
      case 'legReplaced':
        this.#reload.finishReplacement().catch((error: unknown) => this.#fail(error));
        break;
      case 'serving':
        this.#handleServing(message.exports);
        this.#serving.resolve();
        break;
      case 'failed':
        this.#fail(new MirrorError(message.code, message.message, {}, message.hint));
        break;
      case 'writeState':
        void this.#writeState(message.state);
        break;
      case 'event':
        this.#handleEvent(message.event, message.failure);
        break;
      case 'reconnected':
        this.#events.record(reconnectedNotice(message, this.definition));
        break;
      case 'deviceUnused':
        this.#closeRetired(message.fd);
        break;
      case 'stopped':
        this.#stopReport = message;
        break;
    }
  }

  async #rejoin(reason: EndReason): Promise<void> {
    invariant(this.#reload instanceof SharedReload, 'only a shared log has sessions');
    this.#check.abandon();
    try {
      await this.#reload.rejoin(reason);
    } catch (error) {
      if (error instanceof MirrorError)
        this.#events.record(notice('cut-off', 'bad', error.message));
      this.#fail(error);
    }
  }

  #serveOtherNodes(): void {
    const host: OtherNodesHost = {
      answer: (request) => this.serving.then(() => this.answer(request)),
      recordEvents: (events) => this.#events.recordOthers(events),
      report: (what) => this.#report(what),
    };
    void this.#shared?.others.serve(host, this.#shared.openedAt);
  }

  #closeRetired(fd: number): void {
    const retired = this.#retired.get(fd);
    if (retired === undefined) return;
    this.#retired.delete(fd);
    retired.unused();
    closeDevices([retired.device]);
  }

  /** Reports the first of several failures, and the first success after them. */
  async #writeState(state: PersistentState): Promise<void> {
    const hadFailed = this.#files.writeError !== null;
    try {
      this.#worker.post({ kind: 'stateWritten', ok: await this.#files.writeState(state) });
      this.#reportWriteError(hadFailed);
    } catch (error) {
      this.#fail(error);
    }
  }

  #reportWriteError(hadFailed: boolean): void {
    const { writeError } = this.#files;
    if ((writeError !== null) === hadFailed) return;
    this.#report(writeError === null ? STATE_WRITTEN : stateFailedNotice(writeError));
  }

  #handleEvent(event: MirrorEvent, failure: string | null): void {
    this.#logResults.handle(event);
    if (event.event === 'logReattached') this.#files.isLogWritten = true;
    const what = this.#check.handleEvent(event, failure);
    if (what !== null) this.#report(what);
    this.#history?.handleEvent(event);
  }

  #handleServing(exports: readonly string[]): void {
    this.exports = exports;
    const { definition, missing } = this.#shared?.table ?? this.#files.table;
    for (const what of startNotices(this.#plan, exports, missing, definition.legs)) {
      this.#events.record(what);
    }
    const { error } = this.#check;
    if (error !== null) this.#report(notice('record-unreadable', 'warning', error.message));
    if (!this.#files.isReadOnly) void this.#check.resumeInterrupted();
  }

  /** Records an event and shows it on the terminal. */
  #report(what: Notice): void {
    this.#events.record(what);
    this.#onEvent(what);
  }

  async #beginSession(state: PersistentState): Promise<void> {
    try {
      await this.#files.begin(state);
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.#history?.begin();
    this.#worker.post({ kind: 'serve' });
  }

  /** Until the mirror is stopped. */
  async #returnRemoteLegs(): Promise<void> {
    const reload = this.#reload;
    if (!(reload instanceof Reload)) return;
    while (this.#stopReport === null && !this.#files.isReadOnly) {
      await setTimeout(RETURN_MS, null, { ref: false });
      await reload.returnRemoteLegs().catch((error: unknown) => this.#fail(error));
    }
  }

  /** Stops the worker; `#handleExit` does the rest. */
  #fail(error: unknown): void {
    this.#serving.reject(error);
    this.#stopped.reject(error);
    this.#worker.terminate();
  }

  /** Releases everything, after a deactivation or an error, and then settles the promises. */
  async #handleExit(): Promise<void> {
    const badLegs = (await this.#badLegs) ?? [];
    const report = this.#stopReport === null ? null : { ...this.#stopReport, badLegs };
    try {
      if (report?.logClean) await this.#files.close();
    } catch (error) {
      this.#stopped.reject(afterDeactivation(this.#files, error));
    } finally {
      this.#check.close();
      if (!this.#files.isReadOnly) this.#check.writeReport();
      if (report !== null) this.#events.record(stopNotice(report));
      this.#history?.end();
      const retired = [...this.#retired.values()].map(({ device }) => device);
      closeDevices([...this.#files.table.devices, ...retired]);
      await this.#shared?.close();
      this.#lock.release();
    }
    await this.#hooks.close();
    if (report !== null) this.#stopped.resolve(report);
    const error = new InvariantBroken('the engine worker exited unexpectedly');
    this.#serving.reject(error);
    this.#stopped.reject(error);
  }
}

/** The mirror is inactive although its end could not be recorded, so a retry would fail. */
function afterDeactivation({ paths, table }: SessionFiles, error: unknown): unknown {
  if (!(error instanceof MirrorError)) return error;
  const message = `${table.definition.name} is deactivated, but ${error.message}`;
  const hint = `free space in ${paths.stateDir}, or make it writable, before the next activation`;
  return new MirrorError(error.code, message, error.facts, hint, error);
}

function engineStart(
  { request, definition, plan, devices, missing, isReadOnly, shared }: PreparedActivation,
  view: SharedArrayBuffer,
): EngineStart {
  const { primary, area, syncIntent, blank } = plan;
  return {
    ...{ definition, area, syncIntent, primary, blank },
    legs: devices.slice(0, definition.legs.length),
    log: devices[definition.legs.length] ?? null,
    missing: [...missing.keys()].map(legIndex),
    shared: shared && { port: shared.client.openPort(), session: shared.table.session },
    listen: request.listen,
    readOnly: isReadOnly,
    io: request.io,
    view,
  };
}

type LogResult = 'logReattached' | 'logFailed';

/** Waits for the event that tells whether the log could be reattached. */
class LogResults {
  #pending: ((result: LogResult) => void)[] = [];

  /** `logFailed` after `REATTACH_MS_MAX` without an event. */
  next(): Promise<LogResult> {
    const { promise, resolve } = Promise.withResolvers<LogResult>();
    this.#pending.push(resolve);
    void setTimeout(REATTACH_MS_MAX, 'logFailed' as const, { ref: false }).then(resolve);
    return promise;
  }

  handle({ event }: MirrorEvent): void {
    if (event !== 'logReattached' && event !== 'logFailed') return;
    for (const settle of this.#pending.splice(0)) settle(event);
  }
}
