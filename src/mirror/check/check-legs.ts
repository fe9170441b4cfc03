/**
 * Compares the legs of a mirror region by region:
 *
 *   active mirror      the daemon compares; this process follows it
 *   inactive mirror    this process runs an engine (check-inactive.ts)
 *
 * An interruption pauses the check in both cases.
 */

import { type Advice, command, step } from '../../core/advice.ts';
import { between } from '../../core/byte-ranges.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { isRepair, isSameCheck, isUnfinished } from '../../daemon/check/check-recorder.ts';
import { onlyFromPrimary } from '../../daemon/check/shared-repair.ts';
import type { CheckRequest } from '../../daemon/control/protocol/messages.ts';
import { type CheckReport, type CheckStatus, isUnchecked } from '../../schema/check-report.ts';
import { isSameLeg, type MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import { hasProblem } from '../../schema/status/diagnosis.ts';
import { isOnline, type LegStatus } from '../../schema/status/mirror-status.ts';
import { readCheckFile } from '../../state-dir/check-file.ts';
import { wantsChecksums } from '../../state-dir/settings-file.ts';
import { actionToRepair } from '../../status/damage-problem.ts';
import { type MirrorView, viewWith } from '../../status/mirror-view.ts';
import { advise, findRefusal } from '../../status/planner.ts';
import type { PreparedActivation } from '../../store/mirror-store.ts';
import type { AllowedCheck, MirrorAccess } from '../mirror-access.ts';
import { presentDefinition } from '../present-definition.ts';
import { refuseOldDaemon } from '../refuse-old-daemon.ts';

const POLL_EVERY_MS = 200;

export type StartCheck = Extract<CheckRequest, { readonly ask: 'startCheck' }>;

/** `speed`: null unless a daemon compares. */
export type CheckProgress = (
  report: CheckReport,
  speed: Pick<CheckStatus, 'bytesPerSecond' | 'etaSeconds'> | null,
) => void;

export interface FinishedCheck {
  readonly report: CheckReport;
  /** Among them those that are no good copy. */
  readonly legs: readonly (Pick<LegStatus, 'path' | 'letter' | 'cause'> &
    Partial<Pick<LegStatus, 'readErrors'>>)[];
  /** Why the checksums of an inactive mirror were not used; continues "because …". */
  readonly withoutSums?: string | undefined;
}

export async function openCheck(mirror: MirrorAccess): Promise<MirrorCheck> {
  const store = await mirror.store();
  // The legs of a shared mirror admit only machines that have activated it.
  const isActive = store.shared !== null || mirror.isActiveHere();
  return new MirrorCheck(mirror, await presentDefinition(mirror), isActive);
}

export class MirrorCheck {
  readonly definition: MirrorDefinition;
  /** A daemon compares, which may be that of another machine. */
  readonly isActive: boolean;
  readonly #mirror: MirrorAccess;
  /** The check of an inactive mirror, which `finish` carries out. */
  #request: StartCheck | null = null;

  constructor(mirror: MirrorAccess, definition: MirrorDefinition, isActive: boolean) {
    this.#mirror = mirror;
    this.definition = definition;
    this.isActive = isActive;
  }

  /** Throws ENGINE_UNREACHABLE: `SUBJECT is not active`. */
  requireActive(subject: string): void {
    if (this.isActive) return;
    const { name: mirror } = this.definition;
    const hint = [step('activate it first: ', commandTo.activate(mirror))];
    throw new MirrorError('ENGINE_UNREACHABLE', `${subject} is not active`, { mirror }, hint);
  }

  /** False also if the settings cannot be read: a check needs none. */
  get hasChecksums(): boolean {
    return wantsChecksums(this.#mirror.paths, this.definition);
  }

  /** As the daemon has it. */
  async currentReport(): Promise<CheckReport | null> {
    return (await this.#mirror.ask({ ask: 'check' }, 'check')).check;
  }

  /** Throws CHECK_UNKNOWN, or the error of a report that cannot be read. */
  async lastReport(): Promise<CheckReport> {
    const { paths, name } = this.#mirror;
    const file = readCheckFile(paths, this.definition);
    const report = this.isActive ? await this.currentReport() : file.report;
    if (report !== null && !isUnchecked(report)) return report;
    const [message, hint] = [`${name} was never checked`, `start a check: mirrorctl check ${name}`];
    throw file.error ?? new MirrorError('CHECK_UNKNOWN', message, { mirror: name }, hint);
  }

  /** Throws CHECK_UNKNOWN, as a request to pause, resume or stop would. */
  async requireUnfinished(): Promise<void> {
    const report = await this.currentReport();
    if (report !== null && isUnfinished(report)) return;
    const { name } = this.definition;
    const hint = `to start one: mirrorctl check ${name}`;
    throw new MirrorError('CHECK_UNKNOWN', `${name} has no unfinished check`, {}, hint);
  }

  async control(request: Exclude<CheckRequest, StartCheck>): Promise<void> {
    await refuseOldDaemon(this.#mirror);
    await this.#mirror.ask(request, 'done');
  }

  /** What takes the place of all advice to repair. Null: the mirror is not read-only. */
  async adviceIfReadOnly(): Promise<Advice | null> {
    const view = await this.#view();
    return view.isReadOnly ? advise(view, [actionToRepair(this.definition.name)]).action : null;
  }

  async #view(): Promise<MirrorView> {
    const status = this.isActive ? await this.#mirror.activeStatus().catch(expected) : null;
    if (status === null || status instanceof MirrorError) return viewWith(this.definition);
    const mustStayActive = hasProblem(status, ['legs-deleted'], { ifUnknown: false });
    const facts = { isActive: true, isReadOnly: status.readOnly, mustStayActive };
    return viewWith(this.definition, facts);
  }

  /** What a repair of an inactive mirror copies or overwrites besides its findings. Throws if it is refused. */
  async plan(request: StartCheck): Promise<Pick<PreparedActivation, 'notes' | 'loss'>> {
    const wish = { verb: 'check', repair: true } as const;
    const refusal = this.isActive && isRepair(request) && findRefusal(await this.#view(), wish);
    if (refusal) throw refusal;
    if (this.isActive && request.repairFrom !== null)
      await this.#refuseStaleLeg(request.repairFrom);
    if (this.isActive || !isRepair(request)) return { notes: [], loss: null };
    return await (await import('./check-inactive.ts')).planRepair(this.#mirror, request);
  }

  /**
   * Joins a running check with the same regions and repair. A different one is stopped if it is
   * scheduled; otherwise the daemon refuses.
   */
  async start(request: AllowedCheck): Promise<void> {
    const { throttle, anew, repairFrom } = request;
    if (repairFrom !== null) await this.#refuseOtherLeg(repairFrom);
    if (!this.isActive) {
      await this.#overruleServer(request);
      this.#request = request;
      return;
    }
    await refuseOldDaemon(this.#mirror);
    const running = await this.currentReport();
    const isRunning = running?.state === 'running';
    if (isRunning && isSameCheck(running, request) && !anew) {
      // `check-hours` would pause it. It may have ended meanwhile.
      if (running.scheduled) await this.control({ ask: 'resumeCheck' }).catch(expected);
      if (throttle !== null) await this.control({ ask: 'throttleCheck', throttle }).catch(expected);
      return;
    }
    // It may have ended meanwhile.
    if (isRunning && running.scheduled) await this.control({ ask: 'stopCheck' }).catch(expected);
    if (!isRunning || running.scheduled) await this.#overruleServer(request);
    await this.#mirror.ask(request, 'done');
  }

  /**
   * Resolves at the end of the check. Throws CHECK_UNFINISHED if it is paused or stopped before,
   * or waits for a leg, which may never return.
   */
  async finish(onProgress: CheckProgress): Promise<FinishedCheck> {
    const { name, caller } = this.#mirror;
    const interruption = caller.interruption();
    if (this.#request !== null) return await this.#compareHere(this.#request, onProgress);
    for (;;) {
      const report = await this.currentReport();
      const { legs, check } = await this.#mirror.activeStatus();
      if (report?.state !== 'running') return { report: requireFinished(name, report), legs };
      if (check?.waitsFor === 'leg') throw waitsForLeg(name, report);
      const { bytesPerSecond = null, etaSeconds = null } = check ?? {};
      onProgress(report, { bytesPerSecond, etaSeconds });
      await caller.sleep(POLL_EVERY_MS);
      if (!interruption.aborted) continue;
      await this.control({ ask: 'pauseCheck' });
      throw withPause(interruption.reason, name, `to resume it: mirrorctl check ${name} --resume`);
    }
  }

  /** The daemon would refuse it only after the question, and after its server has discarded its sums. */
  async #refuseStaleLeg(leg: number): Promise<void> {
    const status = await this.#mirror.activeStatus();
    const { name, legs } = status;
    const source = legs[leg];
    if (source === undefined || source.primary) return;
    if (isOnline(source) && !source.outOfSyncRegions) {
      if ((await this.#mirror.readShared())?.isInSharedUse) throw onlyFromPrimary(name, leg);
      return;
    }
    const { path } = source;
    const message = `leg ${path} is ${isOnline(source) ? 'out of sync' : 'offline'}, so nothing can be repaired from it`;
    const keep =
      'to keep its version of the bytes that status names, read them from the leg, and write them to the mirror; ';
    const isHeld = hasProblem(status, ['leg-held'], { ifUnknown: false });
    const hint = `${isHeld ? keep : ''}to see what the legs need: mirrorctl status ${name}`;
    throw new MirrorError('LEG_NEEDED', message, { leg, path }, hint);
  }

  /** The server of the named leg would go on rejecting blocks that the administrator has accepted. */
  async #overruleServer({ repairFrom, first, end }: StartCheck): Promise<void> {
    const { legs, regionSizeBytes, sizeBytes } = this.definition;
    const path = legs[repairFrom ?? -1]?.path ?? '';
    if (!isNbdUri(path)) return;
    const range = between(first * regionSizeBytes, Math.min(end * regionSizeBytes, sizeBytes));
    const { forgetRemoteSums } = await import('../../legs/remote/ask-server.ts');
    await forgetRemoteSums(path, range);
  }

  /** While a question was open, the index may have come to mean another leg. */
  async #refuseOtherLeg(leg: number): Promise<void> {
    const { name, legs } = await presentDefinition(this.#mirror);
    const [asked, present] = [this.definition.legs[leg], legs[leg]];
    if (asked !== undefined && present !== undefined && isSameLeg(asked, present)) return;
    const message = `the legs of ${name} have changed meanwhile`;
    throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, 'try again');
  }

  async #compareHere(request: StartCheck, onProgress: CheckProgress): Promise<FinishedCheck> {
    const { checkInactive, repairInactive } = await import('./check-inactive.ts');
    const run = isRepair(request) ? repairInactive : checkInactive;
    const interruption = this.#mirror.caller.interruption();
    const { report, faults, withoutSums } = await run(this.#mirror, request, {
      interruption,
      onProgress: (sofar) => onProgress(sofar, null),
    });
    if (interruption.aborted && report.state === 'paused') {
      throw withPause(interruption.reason, this.#mirror.name, 'to resume it, repeat the command');
    }
    interruption.throwIfAborted();
    const legs = this.definition.legs.flatMap(({ path }, leg) => {
      const cause = faults[leg] ?? null;
      return cause === null ? [] : [{ path, letter: 'D', cause } as const];
    });
    return { report: requireFinished(this.#mirror.name, report), legs, withoutSums };
  }
}

function requireFinished(name: string, report: CheckReport | null): CheckReport {
  if (report?.state === 'finished') return report;
  const where = report === null ? 'stopped' : `${report.state} at region ${report.next}`;
  const hint =
    report?.state === 'paused'
      ? `to resume it: mirrorctl check ${name} --resume`
      : `to see what the mirror needs: mirrorctl status ${name}`;
  throw new MirrorError('CHECK_UNFINISHED', `the check of ${name} was ${where}`, {}, hint);
}

function waitsForLeg(name: string, { next }: CheckReport): MirrorError {
  const message = `the check of ${name} waits at region ${next} for a second leg that is in sync, and then goes on by itself`;
  const hint = [step('to see what the legs need: ', command`mirrorctl status ${name}`)];
  return new MirrorError('CHECK_UNFINISHED', message, { mirror: name }, hint);
}

/** `reason`: why the command ends. */
function withPause(reason: unknown, name: string, hint: string): unknown {
  if (!(reason instanceof MirrorError)) return reason;
  const message = `${reason.message}; the check of ${name} is paused`;
  return new MirrorError(reason.code, message, reason.facts, hint);
}
