/**
 * Sends the alerts of an active mirror, and starts its scheduled checks. It reads the status after each
 * event and every few seconds, so the alert and `status` cannot disagree:
 *
 *   status ─┬─▶ schema/alert-rule.ts, events/incidents.ts ─▶ the event `health-changed`
 *           └─▶ check/scheduled-checks.ts ──▶ a check
 *   backup-jobs.ts ─▶ a backup, or its verification
 */

import { isDeepStrictEqual } from 'node:util';
import { step } from '../core/advice.ts';
import { expected, MirrorError } from '../core/errors.ts';
import { commandTo } from '../core/operation.ts';
import type { MirrorEvent } from '../engine/effect.ts';
import { IDLE_BEAT_MS, type Idleness } from '../io/idleness.ts';
import { AlertRule, REMIND_EVERY_MS } from '../schema/alert-rule.ts';
import type { CheckReport } from '../schema/check-report.ts';
import { isWithinHours } from '../schema/check-schedule.ts';
import { isBeforeRelease } from '../schema/clock.ts';
import type { EngineEvent } from '../schema/event.ts';
import type { Alert, HealthRecord } from '../schema/health-record.ts';
import { legPathsIn } from '../schema/recorded-state.ts';
import type { MirrorStatus } from '../schema/status/mirror-status.ts';
import { addDiskErrors } from '../state-dir/disk-errors.ts';
import { findStuckMarks } from '../state-dir/freeze/freeze-marks.ts';
import { findUnknownFiles, HealthFile } from '../state-dir/health-file.ts';
import { readLastAlive } from '../state-dir/history-file.ts';
import { findRollback } from '../state-dir/rollback-file.ts';
import { findEnabledService } from '../state-dir/service-unit.ts';
import type { MonitorFacts } from '../status/observation.ts';
import { RecordErrors } from '../status/record-errors.ts';
import type { ActiveStore } from './active-store.ts';
import { BackupJobs } from './backup-jobs.ts';
import { CheckTurn } from './check/check-turn.ts';
import { LapsedSums } from './check/lapsed-sums.ts';
import {
  checkEveryMs,
  describeSchedule,
  findDueCheck,
  findPause,
  isCompleteCheck,
  mayCheckEarly,
  type PlainCheck,
  settleCorruption,
} from './check/scheduled-checks.ts';
import { ClockWatch } from './clock-watch.ts';
import { ClusterWatch } from './cluster-watch.ts';
import type { ControlAnswer, ControlRequest } from './control/protocol/messages.ts';
import { findAwayPaths, nameDisks, withTakenPaths } from './disk-names.ts';
import { CopyCounter } from './events/account-events.ts';
import {
  type Condition,
  conditionOf,
  isAway,
  isFirstResync,
  isLossOfLeg,
  withNews,
  withoutDaemon,
} from './events/alert-text.ts';
import type { Alerts } from './events/alerts.ts';
import { crashNotice, type Notice } from './events/event-text.ts';
import { GradeEvents, type OwnerSearch } from './events/grade-events.ts';
import { Incidents } from './events/incidents.ts';
import { searchOwners } from './events/search-owners.ts';
import {
  findRenames,
  followLegs,
  type Renames,
  renameProblem,
  storeRenames,
  withRenamedKeys,
} from './renamed-legs.ts';

const TICK_MS = 250;
/** While no event occurs, the status is read this seldom, because that reads a log in etcd. */
const POLL_EVERY_MS = 5_000;
/** Only a poll shows what becomes of etcd and of other machines. */
const IDLE_POLL_EVERY_MS = { etcd: 2 * IDLE_BEAT_MS, other: 10 * IDLE_BEAT_MS } as const;
/** Undelivered alerts are tried again at most each five minutes. */
const DELIVER_EVERY_MS = 300_000;

interface MonitorHost {
  readonly idleness: Idleness;
  status(): Promise<MirrorStatus>;
  answer(request: ControlRequest): Promise<ControlAnswer>;
  report(notice: Notice): void;
  /** Also those that only the accounts of incidents still need. */
  readEvents(): readonly EngineEvent[];
  recordCount(notice: Notice): void;
  /** Legs have got other paths. */
  rename(renames: Renames): void;
}

export class HealthMonitor {
  readonly alerts: Alerts;
  readonly incidents: Incidents;
  readonly backups: BackupJobs;
  readonly cluster: ClusterWatch;
  readonly grades: GradeEvents;
  readonly #activeStore: ActiveStore;
  readonly #host: MonitorHost;
  readonly #rule = new AlertRule();
  readonly #records = new RecordErrors();
  readonly #lapses = new LapsedSums();
  readonly #turn: CheckTurn;
  readonly #clock: ClockWatch;
  readonly #copies: CopyCounter;
  /** Of the previous daemon. It is read before this one begins its session. */
  readonly #hasCrashed: boolean;
  /** If the previous daemon has crashed. It is read before this one writes the history. */
  readonly #lastAliveAt: string | null;
  /** By the monotonic clock: the last alert, or the activation. */
  #quietSinceMs = performance.now();
  /** The texts of recent events that lost a leg, by its path. They count until the rule has decided. */
  #losses = new Map<string, string>();
  /** The last complete check of each other machine. */
  readonly #checkedElsewhere = new Map<unknown, number>();
  #legPaths: HealthRecord['legPaths'];
  #phase: 'starting' | 'serving' | 'stopping' | 'ended' = 'starting';
  #hasNews = true;
  #deliveredAt: number | null = null;
  /** The store had a problem at the last poll. */
  #hadStoreProblem = false;
  /** See `mayCheckEarly`; as of the last poll. */
  #mayCheckEarly = false;

  constructor(activeStore: ActiveStore, alerts: Alerts, host: MonitorHost) {
    this.#activeStore = activeStore;
    this.alerts = alerts;
    followLegs(alerts, activeStore.table.definition, activeStore.stateFile);
    this.#legPaths = alerts.file.read().legPaths;
    this.incidents = new Incidents(alerts.trouble, (path, count) =>
      addDiskErrors(alerts.file, path, count),
    );
    // A mirror whose log has left etcd has no risks any more.
    const last = activeStore.table.definition.log.type === 'etcd' ? alerts.file.read().alert : null;
    this.cluster = new ClusterWatch(last?.problems ?? [], activeStore.request.mode === 'standby');
    this.#host = host;
    this.backups = new BackupJobs(activeStore, host.report);
    this.grades = new GradeEvents(activeStore.request.name, host.report);
    this.#turn = new CheckTurn(activeStore);
    this.#clock = new ClockWatch(alerts.file);
    this.#copies = new CopyCounter(host.readEvents);
    this.#hasCrashed = alerts.file.isLeftOpen();
    this.#lastAliveAt = this.#hasCrashed
      ? readLastAlive(activeStore.request.paths, activeStore.table.definition)
      : null;
    activeStore.request.settings.onChange(({ hooks }) => {
      alerts.hooks.current = hooks;
      alerts.file.update({ alertCommands: alerts.hooks.alertCommands });
      this.#noteNews();
      if (this.#phase === 'serving') void alerts.deliver();
    });
  }

  /** Called when the mirror serves clients. Resolves when the mirror stops. */
  async run(): Promise<void> {
    this.#begin();
    const { idleness } = this.#host;
    const hasEtcd = this.#activeStore.table.definition.log.type === 'etcd';
    const pace = { busyMs: TICK_MS, idleMs: IDLE_POLL_EVERY_MS[hasEtcd ? 'etcd' : 'other'] };
    const beganAt = performance.now();
    let polledAt = beganAt;
    for (;;) {
      await idleness.pause(pace);
      if (this.#phase !== 'serving') return;
      const now = performance.now();
      this.#deliverIfDue(now);
      const isDue = idleness.isIdle || now - polledAt >= POLL_EVERY_MS;
      if (!isDue && !this.#hasNews && !this.#rule.isSettling) continue;
      if (isDue) polledAt = now;
      // At first, the checks of other machines are not known yet.
      await this.#poll(now - beganAt >= POLL_EVERY_MS || this.#activeStore.markedByOthers === null);
    }
  }

  #deliverIfDue(now: number): void {
    const last = this.#deliveredAt;
    if (last !== null && now - last < DELIVER_EVERY_MS) return;
    this.#deliveredAt = now;
    void (last === null ? this.alerts.deliver() : this.alerts.retry());
  }

  #noteNews(): void {
    this.#hasNews = true;
    this.#host.idleness.noteWork();
  }

  noteEvent(event: EngineEvent): void {
    this.#followLegs();
    const { path } = event.fields;
    if (isLossOfLeg(event)) this.#losses.set(String(path), event.text);
    this.incidents.noteEvent(event);
    this.#copies.noteEvent(event);
    this.#noteNews();
  }

  noteEngineEvent(event: MirrorEvent): void {
    if (this.grades.note(event)) this.#noteNews();
    if (event.event !== 'damage' || event.isOfCheck) return;
    const { file } = this.alerts;
    if (file.read().corruptionFoundMs === undefined) file.update({ corruptionFoundMs: Date.now() });
  }

  noteOthersEvents(events: readonly EngineEvent[]): void {
    if (events.length > 0) this.cluster.noteOtherMachine();
    for (const event of events) this.#copies.noteEvent(event);
    for (const { at, fields } of events.filter(isCompleteCheck)) {
      const { node } = fields;
      this.#checkedElsewhere.set(node, Date.parse(at));
    }
  }

  /** Throws STATE_WRITE_FAILED. */
  acknowledge(): void {
    this.incidents.acknowledge();
    this.cluster.acknowledge();
    this.backups.file.acknowledge(this.backups.describe()?.directory);
  }

  describe(report: CheckReport | null): MonitorFacts {
    this.#followLegs();
    const { request, table, isReadOnly } = this.#activeStore;
    const { firstActiveMs, disks, corruptionFoundMs, corruptionCheckedMs } =
      this.alerts.file.read();
    const facts = {
      report,
      everyMs: checkEveryMs(request.settings.current, table.definition, isReadOnly),
      hours: request.settings.current['check-hours'],
      firstActiveMs,
      elsewhereMs: [...this.#checkedElsewhere.values()],
      corruptionFoundMs,
      corruptionCheckedMs,
      mayBeEarly: this.#mayCheckEarly,
    };
    // The next check replaces the report that proves it.
    const settled = settleCorruption(facts);
    if (settled !== null) this.alerts.file.update(settled);
    return {
      disks: withTakenPaths(nameDisks(table, disks), findAwayPaths(table)),
      hooks: this.alerts.describeHooks(),
      backup: this.backups.describe(),
      trouble: this.alerts.trouble.read(),
      earlierErrors: this.incidents.earlierErrors,
      checkSchedule: describeSchedule(facts, Date.now()),
      unverifiedOwners: this.grades.unverifiedOwners,
      clockDoubt: this.#clock.lastingDoubt,
      interruptedRollback: this.#activeStore.clients.interruptedRollback,
      stuckFreezes: findStuckMarks(request.paths, request.name),
      isRollingBack: findRollback(request.paths, request.name) !== null,
      recordErrors: this.#records.find(request.paths, table.definition),
      unreadableFiles: findUnknownFiles({
        backups: this.backups.file,
        trouble: this.alerts.trouble,
        health: this.alerts.file,
      }),
    };
  }

  /** The deactivation begins. `status` lacks what the store knows; null: the activation has failed. */
  stop(status: MirrorStatus | null): void {
    if (this.#phase !== 'serving') return;
    this.#phase = 'stopping';
    this.backups.cancel();
    if (status === null || this.#hadStoreProblem) return;
    this.#count(status);
    this.#judge(status, true);
  }

  /** Records the deactivation, while the mirror is still locked. */
  end(): void {
    if (this.#phase === 'ended') return;
    this.#phase = 'ended';
    this.#turn.release();
    this.backups.cancel();
    this.alerts.file.update({ isOpen: false });
    const { paths, name, isReadOnly } = this.alerts.file;
    // A read-only mirror writes no files, but with a service it would count as one that has not started.
    const needsRecord = isReadOnly && findEnabledService(paths, name) !== null;
    (needsRecord ? new HealthFile(paths, name) : this.alerts.file).recordDeactivation();
  }

  /** Alerts that an error ends the daemon. Until the mirror serves, `activate` does that instead. */
  fail(error: unknown): void {
    if (this.#phase === 'starting' || this.#phase === 'ended') return;
    this.#phase = 'ended';
    const { name } = this.#activeStore.request;
    const known = error instanceof MirrorError ? error : null;
    if (known?.code === 'NODE_FENCED') this.alerts.file.update({ isOpen: false });
    const cause = `its daemon has ended: ${known?.message ?? String(error)}`;
    const activate = step('', commandTo.activate(name));
    const condition = withoutDaemon(cause, known?.hint ? known.advice : [activate]);
    const nowMs = Date.now();
    const { alert } = this.alerts.file.read();
    if (known?.code === 'NODE_FENCED' && alert?.health === 'failed') {
      // A machine that is cut off has just reported that its requests wait.
      this.alerts.file.update({ alert: { ...alert, problems: condition.problems } });
    } else {
      // Otherwise the next activation would report the news, which on a standby can be months later.
      const news = this.incidents.findNews(nowMs);
      void this.alerts.send(withNews(name, condition, news), 'change', nowMs);
    }
    this.incidents.recordAlert(nowMs);
  }

  /** Called before anything is remembered or looked up by the path of a leg. */
  #followLegs(): void {
    const { table, stateFile } = this.#activeStore;
    if (this.#phase === 'ended' || stateFile === undefined) return;
    const legPaths = legPathsIn(stateFile);
    // During a change, one of the two may be ahead of the other.
    if (Object.keys(legPaths).length < table.definition.legs.length) return;
    // Each status and each event comes here.
    if (isDeepStrictEqual(legPaths, this.#legPaths)) return;
    const renames = findRenames(this.#legPaths, legPaths);
    this.#legPaths = legPaths;
    storeRenames(this.alerts, table.definition, renames, legPaths);
    if (renames.size === 0) return;
    this.incidents.rename(renames);
    this.#losses = new Map(withRenamedKeys(this.#losses, renames));
    this.#rule.rename((problem) => renameProblem(problem, renames));
    this.#host.rename(renames);
  }

  #begin(): void {
    if (this.#phase !== 'starting') return;
    this.#phase = 'serving';
    const { file, hooks } = this.alerts;
    const { firstActiveMs, disks } = file.read();
    if (this.#hasCrashed) this.#host.report(crashNotice(this.#lastAliveAt));
    this.incidents.noteClosedAddresses(this.#activeStore.request.closedAddresses);
    file.update({
      isOpen: true,
      shouldBeActive: true,
      firstActiveMs: firstActiveMs ?? (isBeforeRelease(Date.now()) ? null : Date.now()),
      alertCommands: hooks.alertCommands,
      disks: nameDisks(this.#activeStore.table, disks),
    });
  }

  async #poll(mayCheck: boolean): Promise<void> {
    this.#hasNews = false;
    const { earlierErrors } = this.incidents;
    const { causes } = this.#copies;
    // An error means that the worker has ended.
    const status = await this.#host.status().catch(expected);
    if (status instanceof MirrorError || this.#phase !== 'serving') return;
    const search: OwnerSearch = (grade, end) => searchOwners(this.#activeStore.request, grade, end);
    if (await this.grades.catchUp(status.unverifiedRanges, search)) return this.#noteNews();
    this.#followLegs();
    // The status has counts that were acknowledged meanwhile, or paths that have changed.
    if (earlierErrors !== this.incidents.earlierErrors) return;
    this.#hadStoreProblem = status.recordErrors.length > 0 || status.inSyncRegions === null;
    const { file } = this.alerts;
    // This also restores the file.
    file.update({ disks: nameDisks(this.#activeStore.table, file.read().disks) });
    this.alerts.trouble.restore();
    for (const what of [...this.cluster.takeNotices(), ...this.#lapses.look(status)])
      this.#host.report(what);
    if (causes === this.#copies.causes) this.#count(status);
    this.#judge(status, false);
    if (!isCalm(status) || this.#rule.isSettling) this.#host.idleness.noteWork();
    // Views are served only when `set` has applied `backups=on`.
    const { request, clients } = this.#activeStore;
    const isClockRight = this.#clock.look(status);
    if (!request.settings.isApplying && !clients.hasRollback) this.backups.poll(isClockRight);
    await this.#followSchedule(status, mayCheck && isClockRight);
  }

  async #followSchedule(status: MirrorStatus, mayCheck: boolean): Promise<void> {
    const hours = this.#activeStore.request.settings.current['check-hours'];
    const now = new Date();
    const isInHours = isWithinHours(hours, 60 * now.getHours() + now.getMinutes());
    const pause = isInHours ? null : findPause(status);
    if (pause !== null) await this.#host.answer(pause).catch(expected);
    const wasEarly = this.#mayCheckEarly;
    this.#mayCheckEarly = mayCheckEarly(status);
    // Otherwise the due time in this status is out of date.
    const isCurrent = wasEarly === this.#mayCheckEarly || !status.checkSchedule?.corruptionFoundAt;
    const check = mayCheck && isInHours && isCurrent ? this.#findCheck(status) : null;
    // A check may wait for a leg for weeks, and must not keep other mirrors from being checked.
    const isChecking = status.check?.state === 'running' && status.check.waitsFor !== 'leg';
    const isOurTurn = this.#turn.update(isChecking, check !== null);
    // It is refused during a change of the mirror, for example; the next poll tries again.
    if (check === null || !isOurTurn) return;
    const answer = await this.#host.answer(check).catch(expected);
    if (check.anew && !(answer instanceof MirrorError)) this.#lapses.noteCheck(status);
  }

  #findCheck(status: MirrorStatus): PlainCheck | null {
    const ofLapse = this.#lapses.findCheck(status, performance.now());
    if (this.#lapses.isPending) this.#host.idleness.noteWork();
    return ofLapse ?? findDueCheck(status, Date.now());
  }

  /** Disks that were away together return one after the other, like the services of a machine. */
  #withReturn(condition: Condition, last: Alert | null): Condition {
    const hasDisks = this.#activeStore.table.devices.some(
      ({ isRemovable, servedDisk }) => isRemovable || servedDisk !== undefined,
    );
    if (!hasDisks || last?.health !== 'failed') return condition;
    const problems = condition.health === 'degraded' ? condition.problems : [];
    return { ...condition, absence: condition.absence ?? { problems, isPlanned: false } };
  }

  /** A clock that is set back, or set for the first time, only seems to show that a reminder is due. */
  #hasDayPassed(last: Alert | null, nowMs: number): boolean {
    const hasJumped = last !== null && (nowMs < last.atMs || isBeforeRelease(last.atMs));
    return !hasJumped || performance.now() - this.#quietSinceMs >= REMIND_EVERY_MS;
  }

  #count(status: MirrorStatus): void {
    const counted = this.#copies.count(status);
    if (counted !== null) this.#host.recordCount(counted);
  }

  #judge(status: MirrorStatus, isLast: boolean): void {
    // The restart of a machine is no error of its leg, and counts only while it lasts.
    const away = status.log.type === 'etcd' ? status.legs.filter(isAway) : [];
    for (const { path } of away) this.#losses.delete(path);
    const [condition, nowMs] = [conditionOf(status, this.#losses), Date.now()];
    const { alert } = this.alerts.file.read();
    if (alert === null && this.#losses.size === 0 && isFirstResync(status)) {
      this.incidents.noteStatus(status);
      return;
    }
    const reason = this.#rule.look(alert, this.#withReturn(condition, alert), nowMs, isLast);
    this.incidents.noteStatus(status);
    if (this.#rule.isSettling && !isLast) return;
    this.#losses.clear();
    const news = this.incidents.findNews(nowMs);
    const isDue = reason === 'reminder' ? this.#hasDayPassed(alert, nowMs) : reason !== null;
    if (!isDue && news.length === 0) return;
    this.#quietSinceMs = performance.now();
    void this.alerts.send(withNews(status.name, condition, news), reason ?? 'incident', nowMs);
    this.incidents.recordAlert(nowMs);
  }
}

const isCalm = ({ activity, legs }: MirrorStatus): boolean =>
  activity === 'idle' && legs.every(({ works }) => works);
