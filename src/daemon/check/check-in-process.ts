/**
 * Runs one check with an engine of its own, in the calling process. The engine has no clients and no
 * sockets, and ends with the check or the process.
 *
 *   start the worker ─▶ recover ─▶ check ─▶ recover what the check has marked ─▶ stop
 *
 * A read-only engine recovers nothing, and writes to no leg or log.
 */

import { MessageChannel } from 'node:worker_threads';
import { attempt, MirrorError } from '../../core/errors.ts';
import { InvariantBroken } from '../../core/invariant.ts';
import { type PlannedStart, plannedStartOf } from '../../engine/activation/engine-options.ts';
import type { MirrorEvent, PersistentState } from '../../engine/effect.ts';
import { within } from '../../io/timers.ts';
import { NO_LINE } from '../../schema/backup-line.ts';
import type { CheckReport } from '../../schema/check-report.ts';
import { writeCheckReport } from '../../state-dir/check-file.ts';
import { BackupFile } from '../../state-dir/health-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import type { EngineSnapshot } from '../../status/observation.ts';
import { type ActiveTable, workerPartOf } from '../active-table.ts';
import { DamageEvents } from '../events/damage-events.ts';
import type { Notice } from '../events/event-text.ts';
import { GradeEvents } from '../events/grade-events.ts';
import { SavedVersions } from '../saved-versions.ts';
import { WorkerClient } from '../worker/worker-client.ts';
import type { EngineStart, FromWorker, StopReport } from '../worker/worker-messages.ts';
import { ActiveCheck } from './active-check.ts';
import type { CheckOptions } from './check-recorder.ts';

const POLL_EVERY_MS = 100;
const NO_VIEWS = { isOn: false, listen: [], failure: null, rollbackFile: '', line: NO_LINE };

/** The caller has locked the mirror and opened its devices. */
export interface CheckedMirror extends Pick<EngineStart, 'sums' | 'io' | 'readOnly'> {
  readonly paths: StatePaths;
  readonly table: ActiveTable;
  /** For a repair, so that the next backup gets what it changes. */
  readonly changes?: EngineStart['changes'];
  readonly plan: PlannedStart & Pick<EngineStart, 'equalLegs' | 'named'>;
  /** False: the report is only returned. */
  readonly keepsReport: boolean;
  /** These three are as in an `ActiveStore`. */
  begin?(state: PersistentState): Promise<void>;
  writeState(state: PersistentState): Promise<boolean>;
  markPartial?(legs: readonly number[]): Promise<void>;
  recordEnd?(online: readonly number[]): Promise<void>;
  report?(notice: Notice): void;
}

export interface CheckWatcher {
  /** Pauses the check. */
  readonly interruption?: AbortSignal;
  onProgress?(report: CheckReport): void;
}

export interface CheckResult {
  readonly report: CheckReport;
  /** The legs that were missing or offline at the end. */
  readonly offline: readonly number[];
}

/** Throws STATE_WRITE_FAILED, LOG_WRITE_FAILED, or the errors of `ActiveCheck.handle`. */
export function checkInProcess(
  mirror: CheckedMirror,
  options: CheckOptions,
  watcher: CheckWatcher,
): Promise<CheckResult> {
  return new CheckRun(mirror).run(options, watcher);
}

class CheckRun {
  readonly #mirror: CheckedMirror;
  readonly #check: ActiveCheck;
  readonly #worker: WorkerClient;
  readonly #saved: SavedVersions;
  readonly #grades: GradeEvents;
  readonly #damageEvents = new DamageEvents();
  readonly #started = Promise.withResolvers<void>();
  readonly #checked = Promise.withResolvers<void>();
  /** Null: the worker has ended without stopping its engine. */
  readonly #exited = Promise.withResolvers<StopReport | null>();
  readonly #failed = Promise.withResolvers<never>();
  /** The regions in which a version was chosen or saved before the check, which counts its own. */
  readonly #settled = new Set<number>();
  #hasCheckBegun = false;
  #stopReport: StopReport | null = null;

  constructor(mirror: CheckedMirror) {
    const { paths, table, plan, sums, io, readOnly } = mirror;
    this.#mirror = mirror;
    this.#grades = new GradeEvents(table.definition.name, (what) => mirror.report?.(what));
    this.#saved = new SavedVersions(paths, table.definition.name, (what) => mirror.report?.(what));
    this.#check = new ActiveCheck({
      paths,
      definition: table.definition,
      copiesEverything: false,
      differing: table.view.differing,
      fixedSource: null,
      run: (command) => this.#worker.run(command),
      report: (notice) => mirror.report?.(notice),
      keep: (report) => this.#keep(report),
    });
    const start: EngineStart = {
      ...workerPartOf(table),
      ...plannedStartOf(plan),
      ...{ equalLegs: plan.equalLegs, named: plan.named, sums, io, readOnly },
      keptBytesMax: 0,
      ...{ listen: [], gate: new MessageChannel().port2, shared: null },
      ...{ stateFileSystem: null, throttle: null },
      changes: mirror.changes ?? null,
      views: { ...NO_VIEWS, scratch: paths.stateDir },
    };
    this.#worker = new WorkerClient(start, {
      message: (message) => void this.#handleMessage(message).catch(this.#failed.reject),
      error: this.#failed.reject,
      exit: () => {
        if (this.#stopReport === null) {
          this.#failed.reject(new InvariantBroken('the engine worker exited unexpectedly'));
        }
        this.#exited.resolve(this.#stopReport);
      },
    });
  }

  async run(options: CheckOptions, watcher: CheckWatcher): Promise<CheckResult> {
    try {
      return await Promise.race([this.#failed.promise, this.#checkAndStop(options, watcher)]);
    } finally {
      this.#saved.report();
      this.#grades.end();
      this.#check.close();
      this.#worker.terminate();
      await this.#exited.promise;
    }
  }

  async #checkAndStop(options: CheckOptions, watcher: CheckWatcher): Promise<CheckResult> {
    await this.#started.promise;
    let snapshot: EngineSnapshot;
    try {
      await this.#recover(watcher);
      await this.#check.askServers();
      this.#hasCheckBegun = true;
      await this.#check.handle({ ...options, repairs: options.repairs, ask: 'startCheck' });
      await this.#follow(watcher);
      await this.#recover(watcher);
      snapshot = await this.#worker.run({ command: 'snapshot' });
    } finally {
      this.#worker.post({ kind: 'stop' });
      const stopped = await this.#exited.promise;
      if (stopped?.logClean) await this.#mirror.recordEnd?.(stopped.online);
    }
    // Recovery has ended mismatches since the report was written.
    const report = this.#withSettled(this.#check.report as CheckReport);
    this.#keep(report);
    watcher.onProgress?.(report);
    const offline = snapshot.legs.flatMap(({ isOffline }, leg) => (isOffline ? [leg] : []));
    return await Promise.race([this.#failed.promise, { report, offline }]);
  }

  /** The check finds these regions equal, because recovery comes first. */
  #withSettled(report: CheckReport): CheckReport {
    if (this.#mirror.readOnly) return report;
    const { first, end, tally } = report;
    const count = [...this.#settled].filter((region) => region >= first && region < end).length;
    const [different, repaired] = [tally.different + count, tally.repaired + count];
    return { ...report, tally: { ...tally, different, repaired } };
  }

  async #follow({ interruption, onProgress }: CheckWatcher): Promise<void> {
    for (;;) {
      const report = this.#check.reportAt(await this.#worker.run({ command: 'snapshot' }));
      if (report?.state !== 'running') return;
      // Asked in the same turn as the report, so the check has not finished meanwhile.
      if (interruption?.aborted) return await this.#check.handle({ ask: 'pauseCheck' });
      onProgress?.(report);
      await within(POLL_EVERY_MS, () => this.#checked.promise, { ref: false });
    }
  }

  /** Recovery claims the next region when a copy ends, so with none claimed it can copy no more. */
  async #recover({ interruption }: CheckWatcher): Promise<void> {
    if (this.#mirror.readOnly) return;
    let snapshot = await this.#worker.run({ command: 'resumeRecovery' });
    while (snapshot.recoveringRegions > 0 && !interruption?.aborted) {
      await within(POLL_EVERY_MS, () => this.#exited.promise, { ref: false });
      snapshot = await this.#worker.run({ command: 'snapshot' });
    }
  }

  async #handleMessage(message: FromWorker): Promise<void> {
    switch (message.kind) {
      case 'resumed':
        await this.#mirror.begin?.(message.state);
        return this.#worker.post({ kind: 'serve' });
      case 'serving':
        return this.#started.resolve();
      case 'failed':
        throw new MirrorError(message.code, message.message, {}, message.hint);
      case 'writeState': {
        const ok = await this.#mirror.writeState(message.state);
        return this.#worker.post({ kind: 'stateWritten', ok });
      }
      case 'saveVersion':
        this.#noteSettled(message.parts);
        return this.#worker.post({
          kind: 'versionSaved',
          isSaved: await this.#saved.save(message),
        });
      case 'markPartial':
        await this.#mirror.markPartial?.(message.legs);
        return this.#worker.post({ kind: 'marked', ticket: message.ticket });
      case 'event':
        return this.#handleEvent(message.event, message.failure);
      case 'lineChanged': {
        const { paths, table, keepsReport } = this.#mirror;
        return new BackupFile(paths, table.definition.name, !keepsReport).storeLine(message.line);
      }
      case 'stopped':
        this.#stopReport = message;
    }
  }

  #handleEvent(event: MirrorEvent, failure: string | null): void {
    const { definition } = this.#mirror.table;
    if (event.event === 'versionsChosen') {
      this.#saved.noteChoices(event.choices, definition);
      this.#noteSettled(event.choices);
    }
    this.#grades.note(event);
    const [events, now] = [this.#damageEvents, performance.now()];
    const notice = this.#check.handleEvent(event, failure);
    const admitted = notice !== null && events.admits(event, now) ? [notice] : [];
    const notices = [...admitted, ...events.noticesOf(event, definition, now)];
    for (const one of notices) this.#mirror.report?.(one);
    if (event.event === 'checkFinished') this.#checked.resolve();
  }

  #noteSettled(parts: readonly { readonly offset: number }[]): void {
    if (this.#hasCheckBegun) return;
    const { regionSizeBytes } = this.#mirror.table.definition;
    for (const { offset } of parts) this.#settled.add(Math.floor(offset / regionSizeBytes));
  }

  #keep(report: CheckReport): void {
    const { paths, table, keepsReport } = this.#mirror;
    if (!keepsReport) return;
    const written = attempt(() => writeCheckReport(paths, table.definition, report));
    if (!written.ok) this.#failed.reject(written.error);
  }
}
