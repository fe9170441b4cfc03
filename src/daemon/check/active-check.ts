/**
 * The check of an active mirror: handles the requests of `mirrorctl check`, controls the engine,
 * and writes the report.
 *
 *   start ─▶ running ─ all regions compared ─▶ finished
 *             │  ▲ └── changed, deactivated or crashed ─▶ running: continued with the next table
 *   pause, stop  │ resume
 *             ▼  │
 *      stopped, paused                          a stopped check is not continued, the next one starts anew
 *
 * The engine can only start and stop a check; the position of a paused check is in the report. The
 * report is written when its state changes, every `REPORT_EVERY_MS`, and at the end of the session.
 * After a crash, the regions compared since then are compared again.
 */

import { expected, MirrorError } from '../../core/errors.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import type { CheckEvent, MirrorEvent } from '../../engine/effect.ts';
import { type CheckReport, isComplete } from '../../schema/check-report.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type { CheckFile } from '../../state-dir/check-file.ts';
import { readCheckFile, refuseLaterReport, writeCheckReport } from '../../state-dir/check-file.ts';
import { thawed, whenThawed } from '../../state-dir/frozen-directory.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import type { EngineSnapshot } from '../../status/observation.ts';
import type { CheckRequest } from '../control/protocol/messages.ts';
import { withFindings, withRepair } from '../events/account-events.ts';
import { formatEvent, type Notice, notice } from '../events/event-text.ts';
import type { EngineCommand } from '../worker/worker-messages.ts';
import type { CheckOptions } from './check-recorder.ts';
import { CheckRecorder, isRepair, isUnfinished, REPORT_EVERY_MS } from './check-recorder.ts';
import { findProvenLegs } from './proven-legs.ts';
import { onlyFromPrimary } from './shared-repair.ts';

/** Events of each kind per check. All mismatches are in the report. */
const EVENTS_MAX = 16;

export interface CheckHost {
  readonly paths: StatePaths;
  readonly definition: MirrorDefinition;
  /** All regions are copied to some leg after the last check. */
  readonly copiesEverything: boolean;
  /** One byte per region, 1 if it is mismatched; written by the engine. */
  readonly differing: Uint8Array;
  /** The only leg that a repair may copy from, while other machines read it; null: any leg. */
  readonly fixedSource: LegIndex | null;
  /** `onlyLooks` of the check of the previous table; the report does not store it. */
  readonly onlyLooks?: boolean;
  /** The report of the previous table, carried over to this one. The record is older while the state directory is slow or frozen. */
  readonly previous?: CheckReport | null;
  run(command: EngineCommand): Promise<EngineSnapshot>;
  report(notice: Notice): void;
  /** Takes the report instead of its file. */
  keep?(report: CheckReport): void;
}

type StartRequest = Extract<CheckRequest, { readonly ask: 'startCheck' }>;

type StartOptions = CheckOptions &
  Pick<StartRequest, 'onlyLooks'> & { readonly awaitsLegs?: boolean };

export class ActiveCheck {
  /** The last check that was started records damage, but does not heal it. */
  onlyLooks: boolean;
  readonly #host: CheckHost;
  readonly #recorder: CheckRecorder;
  /** As it was before this table was loaded. */
  readonly #file: CheckFile;
  /** The state that the report gets when the engine has stopped the check. */
  #stateAfterStop: CheckReport['state'] = 'running';
  #isRunning = false;
  /** False as long as neither the record nor the engine has had a mismatch. */
  #hasHadMismatches: boolean;
  #wasRefused = false;
  /** Regions were put in doubt while the check was running. */
  #isOvertaken = false;
  #eventCounts = { mismatch: 0, unreadable: 0 };
  #stopWaiters: (() => void)[] = [];
  #timer: NodeJS.Timeout | null = null;
  #provenPaths: readonly string[] = [];

  constructor(host: CheckHost) {
    this.#host = host;
    this.onlyLooks = host.onlyLooks ?? false;
    const { paths, definition, differing, previous } = host;
    this.#file = previous ? { report: previous, error: null } : readCheckFile(paths, definition);
    const { report } = this.#file;
    this.#recorder = new CheckRecorder(definition, report, differing, () => new Date());
    this.#hasHadMismatches = Boolean(report?.differing.length || report?.imported);
    if (host.copiesEverything && report !== null && !isUnfinished(report)) {
      this.#recorder.update({ state: 'outdated' });
    }
  }

  get report(): CheckReport | null {
    return this.#recorder.report;
  }

  /**
   * For a commit of the state, so that a mismatch begins and ends together with the damage or the resync
   * behind it. Null for a mirror without mismatches, because the report scans all regions.
   */
  get reportWithMismatches(): CheckReport | null {
    return this.#hasHadMismatches ? this.report : null;
  }

  /** Why the last report is unknown, until a check has replaced it. */
  get error(): MirrorError | null {
    return this.report === null ? this.#file.error : null;
  }

  /** The report with the position of the engine. */
  reportAt({ check }: EngineSnapshot): CheckReport | null {
    if (this.#isRunning && check.phase === 'running') {
      const { next, tally, throttle } = check;
      this.#recorder.update({ next, tally, throttle });
    }
    return this.#recorder.report;
  }

  /** False for a repair, and with a log in etcd, in which a check claims regions. */
  onlyReads(request: CheckRequest): boolean {
    if (this.#host.definition.log.type === 'etcd') return false;
    if (request.ask === 'startCheck') return !isRepair(request);
    return request.ask !== 'resumeCheck' || this.report === null || !isRepair(this.report);
  }

  /** Call it before a check is started or continued. The table may change meanwhile. */
  async askServers(): Promise<void> {
    this.#provenPaths = await findProvenLegs(this.#host.definition);
  }

  /** Continues a check that was running when the last table ended, or the comparison after an `import`. */
  async resumeInterrupted(): Promise<void> {
    const { report } = this;
    const [first] = report?.imported?.uncompared ?? [];
    const isInterrupted = report?.state === 'running';
    if (report === null || this.#isRunning || (!isInterrupted && first === undefined)) return;
    const rest = { first: first ?? 0, end: report.regionCount, repairFrom: null, throttle: null };
    try {
      const interrupted = { ...report, onlyLooks: this.onlyLooks, awaitsLegs: true };
      await this.#start({ ...(isInterrupted ? interrupted : rest), anew: false });
    } catch (error) {
      if (!(error instanceof MirrorError)) throw error;
      this.#recorder.update({ state: 'stopped' });
      const text = `check cannot be continued: ${error.message}`;
      this.#host.report(notice('check-stopped', 'warning', text));
    }
  }

  /** Stops a running check, which `resumeInterrupted` continues. */
  async interrupt(): Promise<void> {
    if (this.#isRunning) await this.#stop(this.#isOvertaken ? 'stopped' : 'running');
  }

  /** See `StoreHost`. A check that has begun before would pass over some of these regions, so it ends. */
  async awaitComparison(
    isInDoubt: (region: number) => boolean,
    isReadOnly: boolean,
  ): Promise<void> {
    refuseLaterReport(this.#file);
    if (!this.#recorder.awaitComparison(isInDoubt)) return;
    this.#hasHadMismatches = true;
    if (this.#isRunning) this.#isOvertaken = true;
    else if (this.report?.state === 'running') this.#recorder.update({ state: 'stopped' });
    if (isReadOnly) return;
    await thawed();
    writeCheckReport(this.#host.paths, this.#host.definition, this.report as CheckReport);
  }

  /** The engine has ended without stopping the check. The next one continues from the report. */
  abandon(): void {
    if (!this.#isRunning) return;
    this.#isRunning = false;
    this.#recorder.update({ state: this.#stateAfterStop });
    this.writeReport();
    for (const resolve of this.#stopWaiters.splice(0)) resolve();
  }

  /** Throws MIRROR_BUSY, LEG_NOT_FOUND, LEG_NEEDED, REGION_UNKNOWN or CHECK_UNKNOWN. */
  async handle(request: CheckRequest): Promise<void> {
    switch (request.ask) {
      case 'startCheck':
        if (this.#givesWayTo(request)) await this.#stop('paused');
        this.#refuseStart(request);
        await this.#start(request);
        break;
      case 'pauseCheck':
        // A user may have taken the check over since the schedule has looked at it.
        if (request.scheduled && !this.report?.scheduled) break;
        if (!request.scheduled) this.#takeFromSchedule();
        await this.#stop('paused');
        break;
      case 'stopCheck':
        await this.#stop('stopped');
        break;
      case 'resumeCheck':
        this.#takeFromSchedule();
        if (!this.#isRunning) await this.#start({ ...this.#unfinishedReport(), anew: false });
        break;
      case 'throttleCheck':
        if (!this.#isRunning) throw this.#noCheckError();
        await this.#host.run({ command: 'throttleCheck', throttle: request.throttle });
        this.#recorder.update({ throttle: request.throttle });
        break;
    }
  }

  /** Updates the report. Returns null if the event is one of too many, or only concerns the report. */
  handleEvent(event: MirrorEvent, failure: string | null): Notice | null {
    if (event.event === 'damage') {
      if (event.isOfCheck) this.#recorder.addDamage(event.damage);
      return null;
    }
    if (event.event === 'versionsChosen' || event.event === 'blocksGraded') return null;
    if (event.event === 'mismatchesEnded') {
      this.#recorder.forgetDamageIn(event.regions);
      this.writeReport();
      return null;
    }
    if (event.event === 'mismatch') this.#addMismatch(event);
    if (event.event === 'mismatch' || event.event === 'unreadable') {
      this.#eventCounts[event.event] += 1;
      if (this.#eventCounts[event.event] > EVENTS_MAX) return null;
    }
    if ('tally' in event) return withFindings(this.#handleCheckEvent(event), this.report);
    return withRepair(formatEvent(event, this.#host.definition, failure), event, this.report);
  }

  /** The first ones are committed at once, and a flood of them with the next report. */
  #addMismatch({ region, repairs, difference }: Extract<MirrorEvent, { event: 'mismatch' }>): void {
    this.#recorder.add({ region, repaired: repairs, ...difference });
    this.#hasHadMismatches = true;
    if (!repairs && this.#eventCounts.mismatch < EVENTS_MAX) this.writeReport();
  }

  /** Stops the timer. */
  close(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
  }

  /** The check continues if that fails. Each later commit of the state then includes the mismatches. */
  writeReport(): void {
    const { report } = this;
    if (report === null) return;
    if (this.#host.keep) this.#host.keep(report);
    else whenThawed(() => this.#write(report));
  }

  #write(report: CheckReport): void {
    try {
      writeCheckReport(this.#host.paths, this.#host.definition, report);
    } catch (error) {
      const text = `check report not written: ${expected(error).message}`;
      this.#host.report(notice('check-unkept', 'warning', text));
    }
  }

  /** A check that a user has paused or continued no longer follows `check-hours`. */
  #takeFromSchedule(): void {
    if (this.#unfinishedReport().scheduled) this.#recorder.update({ scheduled: undefined });
  }

  /** The schedule may have begun its check since the caller has looked. */
  #givesWayTo({ scheduled, anew }: StartRequest): boolean {
    return this.#isRunning && this.report?.scheduled === true && (!scheduled || anew);
  }

  #refuseStart({ first, end, repairFrom }: StartRequest): void {
    const { name, legs } = this.#host.definition;
    refuseLaterReport(this.#file);
    if (this.#isRunning) {
      const hint = `to stop it: mirrorctl check ${name} --stop`;
      throw new MirrorError('MIRROR_BUSY', `${name} is being checked`, { mirror: name }, hint);
    }
    const regionCount = this.#host.differing.length;
    if (first >= end || end > regionCount) {
      const message = `invalid regions ${first} to ${end - 1}: ${name} has ${regionCount} regions`;
      throw new MirrorError('REGION_UNKNOWN', message, { first, end });
    }
    if (repairFrom !== null && legs[repairFrom] === undefined) {
      throw new MirrorError('LEG_NOT_FOUND', `${name} has no leg ${repairFrom}`);
    }
  }

  #refuseSource(leg: number | null): void {
    const { fixedSource, definition } = this.#host;
    if (leg === null || fixedSource === null || leg === fixedSource) return;
    throw onlyFromPrimary(definition.name, leg);
  }

  async #start(options: StartOptions): Promise<void> {
    this.#refuseSource(options.repairFrom);
    const { next, end, repairFrom, repairs, throttle, tally } = this.#recorder.begin(options);
    this.#stateAfterStop = 'running';
    this.#isRunning = true;
    this.onlyLooks = options.onlyLooks ?? false;
    this.#wasRefused = false;
    this.#eventCounts = { mismatch: tally.different, unreadable: tally.unreadable };
    const check = {
      next: next as RegionIndex,
      end,
      repairFrom: repairFrom as LegIndex | null,
      repairs,
      provenLegs: this.#host.definition.legs.flatMap(({ path }, leg) =>
        this.#provenPaths.includes(path) ? (leg as LegIndex) : [],
      ),
      onlyLooks: options.onlyLooks,
      awaitsLegs: options.awaitsLegs,
      throttle,
      before: tally,
    };
    await this.#host.run({ command: 'startCheck', check });
    if (this.#wasRefused) throw this.#sourceError(repairFrom ?? 0);
    if (this.#isRunning) {
      this.#timer ??= setInterval(() => void this.#updateReport(), REPORT_EVERY_MS).unref();
    }
  }

  async #stop(state: 'running' | 'paused' | 'stopped'): Promise<void> {
    if (!this.#isRunning) {
      this.#unfinishedReport();
      this.#recorder.update({ state });
      this.writeReport();
      return;
    }
    this.#stateAfterStop = state;
    const stopped = new Promise<void>((resolve) => this.#stopWaiters.push(resolve));
    await this.#host.run({ command: 'stopCheck' });
    await stopped;
  }

  #handleCheckEvent(event: Extract<MirrorEvent, { readonly event: CheckEvent }>): Notice {
    const { next, tally } = event;
    const what = formatEvent(event, this.#host.definition);
    if (event.event === 'checkStarted') {
      this.writeReport();
      const isContinued = next > (this.report?.first ?? 0);
      const text = `check resumed at region ${next}`;
      return isContinued ? { ...what, event: 'check-resumed', text } : what;
    }
    this.#isRunning = false;
    this.#wasRefused = event.event === 'checkRefused';
    const state = event.event === 'checkFinished' ? 'finished' : this.#stateAfterStop;
    this.#recorder.update({ state: this.#wasRefused ? 'stopped' : state, next, tally });
    this.writeReport();
    this.close();
    for (const resolve of this.#stopWaiters.splice(0)) resolve();
    if (event.event === 'checkFinished') return withCompleteness(what, this.report);
    if (event.event !== 'checkStopped' || state === 'stopped') return what;
    const verb = state === 'paused' ? 'paused' : 'interrupted';
    return { ...what, event: 'check-paused', text: `check ${verb} at region ${next}` };
  }

  async #updateReport(): Promise<void> {
    if (!this.#isRunning) return;
    const snapshot = await this.#host.run({ command: 'snapshot' }).catch(expected);
    // The mirror is being deactivated; `checkStopped` contains the position.
    if (snapshot instanceof MirrorError) return;
    this.reportAt(snapshot);
    this.writeReport();
  }

  #unfinishedReport(): CheckReport {
    const { report } = this;
    if (report === null || !isUnfinished(report)) throw this.#noCheckError();
    return report;
  }

  #sourceError(leg: number): MirrorError {
    const { name, legs } = this.#host.definition;
    const path = legs[leg]?.path ?? '';
    const message = `leg ${path} is out of sync, so nothing can be repaired from it`;
    const hint = `to see what the legs need: mirrorctl status ${name}`;
    return new MirrorError('LEG_NEEDED', message, { leg, path }, hint);
  }

  #noCheckError(): MirrorError {
    const { name } = this.#host.definition;
    const hint = `to start one: mirrorctl check ${name}`;
    return new MirrorError('CHECK_UNKNOWN', `${name} has no unfinished check`, {}, hint);
  }
}

function withCompleteness(what: Notice, report: CheckReport | null): Notice {
  const complete = report !== null && isComplete(report) ? 'yes' : 'no';
  return { ...what, fields: { ...what.fields, complete } };
}
