/** Answers the requests of the control socket, and those of other machines, for an active mirror. */

import { hostname } from 'node:os';
import { command, confirm, step } from '../core/advice.ts';
import { type ByteRanges, commonBytes } from '../core/byte-ranges.ts';
import { attempt, expected, MirrorError } from '../core/errors.ts';
import { byteCount } from '../core/units.ts';
import { findLegIndex } from '../engine/changes/change-rules.ts';
import { lineAfterRollback } from '../engine/changes/last-backup.ts';
import { type StateRun, stateRuns } from '../engine/region/region-transitions.ts';
import { pollUntil } from '../io/timers.ts';
import type { Grade } from '../schema/damage-record.ts';
import { type Loss, lossOf, refuseFurtherLoss } from '../schema/loss.ts';
import { speedLimit } from '../schema/settings/setting-kinds.ts';
import type { ConnectedClient, MirrorStatus } from '../schema/status/mirror-status.ts';
import type { Throttle } from '../schema/throttle.ts';
import { readAttachment } from '../state-dir/attachment-file.ts';
import { knowingOnly } from '../status/admit.ts';
import { refuseAcceptance } from '../status/bytes-problem.ts';
import { dependsOnDeletedLegs } from '../status/deleted-legs.ts';
import { lossOfClients } from '../status/format-peers.ts';
import { viewWith } from '../status/mirror-view.ts';
import { findRefusal, VERB_OF_CHANGE, type Wish } from '../status/planner.ts';
import { staleBytesOn } from '../status/stale-bytes.ts';
import type { ActiveStore } from './active-store.ts';
import { answerSettings } from './apply-settings.ts';
import { describeDeactivationLoss } from './attach/attached-use.ts';
import { findMissingUnits } from './attach/run-units.ts';
import type { ChangePlan, ChangeRequest } from './control/protocol/change-plan.ts';
import type { CheckRequest, ControlAnswer, ControlRequest } from './control/protocol/messages.ts';
import type { RegionFacts } from './control/protocol/region-facts.ts';
import { tooManyRuns } from './control/protocol/region-map.ts';
import type { EventLog } from './events/event-log.ts';
import { RECOVERY_NOTICES } from './events/event-text.ts';
import type { FullLegs } from './full-legs.ts';
import type { HealthMonitor } from './health-monitor.ts';
import type { LegWatch } from './leg-watch.ts';
import { reportRegion } from './region-map/region-report.ts';
import type { Reload } from './reload.ts';
import type { WorkerClient } from './worker/worker-client.ts';
import type { DeactivationReport } from './worker/worker-messages.ts';

/** The server notices a moment later that a client has closed its connection. */
const DISCONNECT_MS_MAX = 500;
/** So many fit into an answer. */
const LISTED_RUNS_MAX = 1_250_000;
const DISCONNECT_POLL_MS = 10;

interface ServedMirror {
  readonly exports: readonly string[];
  readonly legWatch: LegWatch;
  readonly fullLegs: FullLegs;
  readonly monitor: HealthMonitor;
  status(): Promise<MirrorStatus>;
  stop(): Promise<DeactivationReport>;
}

export class RequestHandler {
  readonly #mirror: ServedMirror;
  readonly #activeStore: ActiveStore;
  readonly #worker: WorkerClient;
  readonly #events: EventLog;
  readonly #reload: Reload;

  constructor(
    mirror: ServedMirror,
    activeStore: ActiveStore,
    worker: WorkerClient,
    events: EventLog,
    reload: Reload,
  ) {
    this.#mirror = mirror;
    this.#activeStore = activeStore;
    this.#worker = worker;
    this.#events = events;
    this.#reload = reload;
  }

  /**
   * Answers a request of the control socket. `deactivate` is answered when the mirror is inactive.
   */
  async answer(request: ControlRequest): Promise<ControlAnswer> {
    switch (request.ask) {
      case 'status':
        return { status: await this.#mirror.status() };
      case 'regions':
        return this.#regions(request.states);
      case 'map':
        return this.#reload.map.map(request.since, this.#activeStore.markedByOthers);
      case 'counters':
        return this.#reload.map.counters();
      case 'events':
        return { events: this.#events.since(request.since) };
      case 'testAlert':
      case 'sendAlerts':
      case 'acknowledge':
      case 'backupStarted':
      case 'backupEnded':
      case 'rollback':
        return await this.#tellMonitor(request);
      case 'log':
        return this.#copyLog();
      case 'pauseRecovery':
      case 'resumeRecovery':
      case 'throttleRecovery':
      case 'acceptLoss':
      case 'takeStaleBytes':
      case 'acceptGrade':
        return await this.#answerRecovery(request);
      case 'settings':
        return { settings: await answerSettings(this.#activeStore, request.changed) };
      case 'why':
        return { why: await this.#explainRegion(request.region) };
      case 'check':
        return await this.#reportCheck();
      case 'startCheck':
      case 'pauseCheck':
      case 'resumeCheck':
      case 'throttleCheck':
      case 'stopCheck':
        return await this.#controlCheck(request);
      case 'change':
        return await this.#change(request, request.dryRun);
      case 'deactivate':
      case 'foreseeDeactivation':
        return await this.#deactivate(request);
      case 'move':
      case 'awaitUnits':
      case 'findUnits':
      case 'stepDown':
        return await this.#askSuccession(request);
    }
  }

  async #deactivate(request: ControlRequest): Promise<ControlAnswer> {
    if (request.ask !== 'deactivate') {
      const { refusal, losses } = await this.#findLoss();
      return { loss: refusal?.message ?? null, losses };
    }
    if (!request.confirmed || request.losses !== undefined) {
      const { refusal, losses } = await this.#findLoss();
      if (refusal !== null && !request.confirmed) throw refusal;
      refuseFurtherLoss(losses, request.losses ?? [], refusal?.message ?? null);
    }
    const report = await this.#mirror.stop();
    const {
      outOfSync: outOfSyncRegions,
      logClean,
      badLegs,
      showedOneLeg = false,
      legsDiffer,
    } = report;
    return { deactivated: true, outOfSyncRegions, logClean, badLegs, showedOneLeg, legsDiffer };
  }

  async #askSuccession(request: ControlRequest): Promise<ControlAnswer> {
    const { succession } = this.#activeStore;
    if (succession === undefined) throw new MirrorError('USAGE', 'the log is not in etcd');
    if (request.ask === 'move') return { move: await succession.move(request) };
    if (request.ask === 'findUnits') {
      return { missingUnits: await findMissingUnits(request.units), host: hostname() };
    }
    if (request.ask !== 'stepDown') return { started: await succession.awaitUnits() };
    succession.stepDown(request.cause);
    return { done: true };
  }

  async #reportCheck(): Promise<ControlAnswer> {
    const snapshot = await this.#worker.run({ command: 'snapshot' });
    return { check: this.#reload.check.reportAt(snapshot) };
  }

  async #tellMonitor(request: ControlRequest): Promise<ControlAnswer> {
    const { monitor } = this.#mirror;
    if (request.ask === 'testAlert') return { tested: await monitor.alerts.test() };
    if (request.ask === 'sendAlerts') return { sent: await monitor.alerts.retry() };
    if (request.ask === 'backupStarted') monitor.backups.noteStart(request.pid, request.directory);
    if (request.ask === 'backupEnded') monitor.backups.noteEnd(request.pid, request.report);
    if (request.ask === 'rollback') {
      if (request.stage === 'started') await this.#activeStore.succession?.holdForRollback();
      // A rollback skips the bytes that are right already, also if they were discarded.
      await this.#worker.run({ command: 'endTrims' });
      monitor.backups.noteRollback(request);
      await this.#worker.run({ command: 'setLine', line: lineAfterRollback(request) });
      await this.#activeStore.renewLabels?.();
    }
    if (request.ask === 'acknowledge') {
      await this.#worker.run({ command: 'resetErrorCounts' });
      monitor.acknowledge();
    }
    return { done: true };
  }

  async #acceptGrade(grade: Grade): Promise<ControlAnswer> {
    this.#require({ verb: 'acknowledge', unverified: grade === 'unverified' });
    await this.#worker.run({ command: 'decideBytes', input: { kind: 'acceptGrade', grade } });
    return { done: true };
  }

  async #controlRecovery(command: 'pauseRecovery' | 'resumeRecovery'): Promise<ControlAnswer> {
    this.#require({ verb: command === 'pauseRecovery' ? 'recovery pause' : 'recovery resume' });
    await this.#worker.run({ command });
    if (command === 'resumeRecovery') this.#mirror.fullLegs.end();
    this.#events.record(RECOVERY_NOTICES[command]);
    return { done: true };
  }

  async #controlCheck(request: CheckRequest): Promise<ControlAnswer> {
    this.#require({ verb: 'check', repair: !this.#reload.check.onlyReads(request) });
    const namesLeg = request.ask === 'startCheck' && request.repairFrom !== null;
    const begins = request.ask === 'startCheck' || request.ask === 'resumeCheck';
    if (begins) await this.#reload.check.askServers();
    await this.#activeStore.awaitAutomaticChange?.(namesLeg);
    this.#activeStore.refuseWhileChanging();
    await this.#reload.check.handle(request);
    return { done: true };
  }

  /** Overrides the setting until the deactivation. */
  async #throttleRecovery(throttle: Throttle): Promise<ControlAnswer> {
    this.#events.record(RECOVERY_NOTICES.throttleRecovery);
    await this.#activeStore.request.settings.override(['throttle', speedLimit.format(throttle)]);
    return { done: true };
  }

  async #change(request: ChangeRequest, dryRun: boolean): Promise<ControlAnswer> {
    const { change, growLegs, confirmed, acceptedLoss } = request;
    this.#require({ verb: VERB_OF_CHANGE[change.change] });
    const newFile = dryRun ? request.newFile : undefined;
    const apply = (): Promise<ChangePlan> =>
      this.#activeStore.change({ change, growLegs, newFile, confirmed, acceptedLoss }, dryRun);
    const endsHold = change.change === 'setPolicies' && change.policies.holdOnFailure === false;
    const plan = await (endsHold && !dryRun ? this.#withoutHold(apply) : apply());
    return { plan: { ...plan, losses: plan.losses } };
  }

  /**
   * A change takes effect after the requests in flight have ended. If they wait for the last leg
   * because of `hold-on-failure`, the change that switches it off must end that wait first.
   */
  async #withoutHold(apply: () => Promise<ChangePlan>): Promise<ChangePlan> {
    const { settings } = this.#activeStore.request;
    if (settings.current['wait-for-last-leg'] !== 'auto') return await apply();
    await this.#worker.run({ command: 'waitForLastLeg', mode: 'off' });
    try {
      return await apply();
    } finally {
      const mode = settings.current['wait-for-last-leg'];
      await this.#worker.run({ command: 'waitForLastLeg', mode }).catch(expected);
    }
  }

  #answerRecovery(
    request: Extract<
      ControlRequest,
      { ask: `${string}Recovery` | 'acceptLoss' | 'takeStaleBytes' | 'acceptGrade' }
    >,
  ): Promise<ControlAnswer> {
    switch (request.ask) {
      case 'pauseRecovery':
      case 'resumeRecovery':
        return this.#controlRecovery(request.ask);
      case 'throttleRecovery':
        return this.#throttleRecovery(request.throttle);
      case 'acceptLoss':
        return this.#acceptLoss(request.ranges);
      case 'takeStaleBytes':
        return this.#takeStaleBytes(request);
      case 'acceptGrade':
        return this.#acceptGrade(request.grade);
    }
  }

  async #acceptLoss(ranges: ByteRanges): Promise<ControlAnswer> {
    this.#require({ verb: 'recovery skip' });
    const { lost } = await this.#worker.run({ command: 'snapshot' });
    refuseAcceptance(this.#activeStore.table.definition, ranges, lost);
    await this.#worker.run({ command: 'decideBytes', input: { kind: 'acceptLoss', ranges } });
    return { done: true };
  }

  async #takeStaleBytes(
    request: Extract<ControlRequest, { ask: 'takeStaleBytes' }>,
  ): Promise<ControlAnswer> {
    this.#require({ verb: 'recovery skip' });
    const store = await this.#activeStore.readStatus();
    const engine = await this.#worker.run({ command: 'snapshot' });
    const place = { path: request.leg.path, offsetBytes: byteCount(request.leg.offsetBytes) };
    const leg = findLegIndex(this.#activeStore.table.definition, place);
    const ranges = commonBytes(staleBytesOn({ engine, store }, leg), request.ranges);
    if (!request.dryRun)
      await this.#worker.run({
        command: 'decideBytes',
        input: { kind: 'takeStaleBytes', leg, ranges },
      });
    return { staleBytes: ranges };
  }

  async #explainRegion(region: number): Promise<RegionFacts> {
    const { definition, view } = this.#activeStore.table;
    if (region >= view.states.length) {
      const message = `${definition.name} has no region ${region}`;
      throw new MirrorError('REGION_UNKNOWN', message, { region });
    }
    const reading = await this.#worker.readRegion(region);
    const facts = reportRegion(reading, {
      region,
      events: this.#events.since(0),
      plan: this.#activeStore.plan,
      regionBytes: definition.regionSizeBytes,
      nowMs: Date.now(),
    });
    return await this.#activeStore.explainRegion(facts, region);
  }

  async #regions(states: readonly string[] | null): Promise<ControlAnswer> {
    await this.#activeStore.readStatus();
    const { sizeBytes, regionSizeBytes } = this.#activeStore.table.definition;
    const regions: StateRun[] = [];
    for (const run of stateRuns(this.#reload.map.states(this.#activeStore.markedByOthers))) {
      if (states !== null && !states.includes(run.state)) continue;
      if (regions.push(run) > LISTED_RUNS_MAX) throw tooManyRuns(LISTED_RUNS_MAX);
    }
    return { regions, regionSizeBytes, sizeBytes };
  }

  /** CONFIRMATION_NEEDED if the deactivation would disconnect clients or lose data. */
  async #findLoss(): Promise<{ refusal: MirrorError | null; losses: Loss }> {
    const { name } = this.#activeStore.table.definition;
    const { paths } = this.#activeStore.request;
    const clients = await this.#findClients();
    const engine = await this.#worker.run({ command: 'snapshot' });
    const { targets } = await this.#mirror.legWatch.look();
    const areDeleted = dependsOnDeletedLegs(engine, targets);
    const known = knowingOnly('legs-deleted', areDeleted);
    const message = describeDeactivationLoss(paths, name, clients, known);
    if (message === null) return { refusal: null, losses: [] };
    const attachment = attempt(() => readAttachment(paths, name));
    const detach = step('for the attached device: ', command`mirrorctl detach ${name}`);
    const copy = command`nbdcopy ${this.#mirror.exports[0] ?? ''} FILE`;
    const hint = areDeleted
      ? [step('copy it first: ', copy), confirm('to delete it')]
      : [
          step('stop these clients'),
          ...(attachment.ok && attachment.value ? [detach] : []),
          confirm('to disconnect them'),
        ];
    const refusal = new MirrorError('CONFIRMATION_NEEDED', message, { mirror: name }, hint);
    return {
      refusal,
      losses: [...lossOfClients(clients), ...(areDeleted ? [lossOf('last-copy')] : [])],
    };
  }

  /** Waits a moment for clients that are just disconnecting. */
  #findClients(): Promise<readonly ConnectedClient[]> {
    return pollUntil(async () => (await this.#worker.run({ command: 'snapshot' })).clients, {
      until: (clients) => clients.length === 0,
      everyMs: DISCONNECT_POLL_MS,
      pausesMsMax: DISCONNECT_MS_MAX,
    });
  }

  #require(wish: Wish): void {
    const { table, isReadOnly } = this.#activeStore;
    const refusal = findRefusal(viewWith(table.definition, { isActive: true, isReadOnly }), wish);
    if (refusal !== null) throw refusal;
  }

  async #copyLog(): Promise<ControlAnswer> {
    const { buffer, byteOffset, length } = await this.#worker.copyLog();
    const image = Buffer.from(buffer, byteOffset, length).toString('base64');
    return { log: { image, at: new Date().toISOString() } };
  }
}
