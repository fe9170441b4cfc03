/** The store of an active mirror whose facts are in files. It holds the locks of the mirror and of its devices. */

import { attempt, expected, MirrorError } from '../../core/errors.ts';
import { InvariantBroken } from '../../core/invariant.ts';
import { quoted } from '../../core/printable.ts';
import {
  GENERATION_EVERY_MS,
  LEG_WATCH_EVERY_MS,
  MISSING_SERVER_RETRY_MS,
} from '../../core/time-limits.ts';
import type { ActivationRequest } from '../../daemon/activation-request.ts';
import type { AbsentJudgement, ActiveStore, StoreHost } from '../../daemon/active-store.ts';
import type { ActiveTable } from '../../daemon/active-table.ts';
import type { ChangePlan, ChangeRequest } from '../../daemon/control/protocol/change-plan.ts';
import type { RegionFacts } from '../../daemon/control/protocol/region-facts.ts';
import { STATE_WRITTEN, stateFailedNotice } from '../../daemon/events/event-text.ts';
import type { KnownClients } from '../../daemon/known-clients.ts';
import type { ChangesStart } from '../../daemon/worker/worker-messages.ts';
import type { ActivationPlan } from '../../engine/activation/activation-plan.ts';
import type { RecordWrites } from '../../engine/activation/record-order.ts';
import type { PersistentState } from '../../engine/effect.ts';
import { IDLE_BEAT_MS } from '../../io/idleness.ts';
import { closeDevices } from '../../io/open/open-device.ts';
import { every, sleep } from '../../io/timers.ts';
import type { LegFacts } from '../../legs/leg.ts';
import type { SumsStart } from '../../legs/sums-io.ts';
import type { LegPlace } from '../../schema/definition.ts';
import type { EngineEvent } from '../../schema/event.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import { type OtherUse, onceCompleteLegs, withOtherUse } from '../../schema/recorded-state.ts';
import { findCarried, formatProtections } from '../../schema/settings/protections.ts';
import { COUNTERS } from '../../schema/status/engine-counters.ts';
import { readDefinition, writeDefinition } from '../../state-dir/definition-file.ts';
import { type BackupFile, TroubleFile } from '../../state-dir/health-file.ts';
import type { MirrorLock } from '../../state-dir/mirror-lock.ts';
import { lacksRoomToSave } from '../../state-dir/saved-file.ts';
import { recordDamage } from '../../state-dir/state-file.ts';
import { type EngineSnapshot, NOTHING_TO_ADD, type StoreStatus } from '../../status/observation.ts';
import { ActiveChanges } from './change-active.ts';
import { judgeReturn } from './judge-return.ts';
import { ReturningDisks } from './returning-disks.ts';
import type { StateAndLabels } from './state-and-labels.ts';

/** A mirror that lacks a leg is not idle, so only a disk that was renamed waits that long. */
const IDLE_LOOK_EVERY_MS = 6 * IDLE_BEAT_MS;

export class ActiveFileStore implements ActiveStore {
  readonly request: ActivationRequest;
  readonly plan: ActivationPlan;
  readonly clients: KnownClients;
  readonly backups: BackupFile;
  readonly notes = [];
  readonly isReadOnly: boolean;
  readonly missingAtStart: ActiveTable['missing'];
  readonly fixedSource = null;
  readonly markedByOthers = null;
  readonly #files: StateAndLabels;
  readonly lock: MirrorLock;
  /** Set by `start`. */
  #host!: StoreHost;
  #changes!: ActiveChanges;
  #isStopping = false;
  /** The last event about the state file says that it cannot be written. */
  #hasReportedError = false;

  constructor(
    request: ActivationRequest,
    plan: ActivationPlan,
    files: StateAndLabels,
    clients: KnownClients,
    lock: MirrorLock,
    backups: BackupFile,
  ) {
    this.request = request;
    this.plan = plan;
    this.clients = clients;
    this.backups = backups;
    this.isReadOnly = files.isReadOnly;
    this.missingAtStart = files.table.missing;
    this.#files = files;
    this.lock = lock;
    const trouble = new TroubleFile(request.paths, request.name);
    files.findProtections = () =>
      trouble.findProtections(request.settings.pairs, files.table.definition);
    files.findCarried = () => findCarried(request.settings.pairs);
  }

  get table(): ActiveTable {
    return this.#files.table;
  }

  get stateFile(): StateAndLabels['stateFile'] {
    return this.#files.stateFile;
  }

  takeSums(): SumsStart | null {
    return this.#files.sums.takeStart();
  }

  takeChanges(): ChangesStart | null {
    return this.#files.changes.takeStart();
  }

  start(host: StoreHost): null {
    this.#host = host;
    this.#files.findMismatches = host.findMismatches;
    this.#changes = new ActiveChanges(this.#files, host);
    const findLabelled = (): string => {
      const hasRemoteLeg = this.table.definition.legs.some(({ path }) => isNbdUri(path));
      return JSON.stringify([
        this.#files.findProtections(),
        hasRemoteLeg && this.#files.findCarried(),
      ]);
    };
    let protections = findLabelled();
    this.request.settings.onChange(async (current, before) => {
      for (const key of ['checksums', 'backups'] as const) {
        if (current[key] !== before[key]) await this.#changes.followSetting(key);
      }
      if (before.checksums && !current.checksums) await this.#files.copies.erase();
      const labelled = protections;
      protections = findLabelled();
      if (protections !== labelled) await this.renewLabels();
    });
    host.serving.then(() => this.#beginSums()).catch(host.fail);
    host.serving.then(() => this.#keepCopies()).catch(host.fail);
    host.serving.then(() => this.#returnLegs()).catch(host.fail);
    host.serving.then(() => this.#returnDisks()).catch(host.fail);
    host.serving.then(() => this.#followWrites()).catch(host.fail);
    return null;
  }

  /** A mirror that has started without checksums because their disk was full gets them when there is room. */
  async #beginSums(): Promise<void> {
    const { sums } = this.#files;
    const goesOn = (): boolean => !this.isReadOnly && !this.#isStopping && sums.error !== null;
    if (!goesOn()) return;
    await every(LEG_WATCH_EVERY_MS, goesOn, async () => {
      if (sums.mayBegin(this.table.definition))
        await this.#changes.runAutomatic(() => this.#changes.reload());
    });
  }

  async #keepCopies(): Promise<void> {
    if (!this.request.settings.current.checksums) await this.#files.copies.erase();
    await this.#files.copies.run(this.#host);
  }

  /** Without it, state that was copied hours before a crash would pass for that of the crash. */
  async #followWrites(): Promise<void> {
    const findNews = (writes = 0): string =>
      `${writes} ${formatProtections(this.#files.findProtections(), this.#files.stateFile)}`;
    let labelled = findNews();
    await every(
      GENERATION_EVERY_MS,
      () => !this.#isStopping,
      async () => {
        const news = findNews(this.table.view.counters[COUNTERS.indexOf('writes')]);
        if (news !== labelled) await this.#changes.renewLabels();
        labelled = news;
      },
    );
  }

  async #returnLegs(): Promise<void> {
    const goesOn = (): boolean => !this.isReadOnly && !this.#isStopping;
    await sleep(MISSING_SERVER_RETRY_MS, { ref: false });
    const pace = { busyMs: MISSING_SERVER_RETRY_MS, idleMs: IDLE_LOOK_EVERY_MS };
    await this.#host.idleness.every(pace, goesOn, () => this.#changes.returnUnreachableLegs());
  }

  async #returnDisks(): Promise<void> {
    const disks = new ReturningDisks(this.#files, this.#host, this.#changes);
    // After an error, such as a state file that cannot be written, the next look tries again.
    await this.#host.idleness.every(
      { busyMs: LEG_WATCH_EVERY_MS, idleMs: IDLE_LOOK_EVERY_MS },
      () => !this.#isStopping,
      () => disks.look().catch(expected),
    );
  }

  begin(state: PersistentState): Promise<void> {
    return this.#files.begin(state);
  }

  async writeState(state: PersistentState): Promise<boolean> {
    if (this.isReadOnly) this.#recordDamage(state);
    const isWritten = await this.#files.writeState(state);
    this.#reportWriteError();
    return isWritten;
  }

  markPartial(legs: readonly number[]): Promise<void> {
    return this.#files.markPartial(legs);
  }

  async renewLabels(): Promise<void> {
    if (!this.#isStopping) await this.#changes.renewLabels();
  }

  rewriteState(): void {
    if (!this.isReadOnly) this.#files.writeStateFile(this.#files.stateFile);
  }

  /** A read-only mirror also runs where nothing can be stored. */
  #recordDamage(state: PersistentState): void {
    const { isNamed, stateFile } = this.plan;
    // With a named source, the engine has started without the records.
    if (isNamed) return;
    attempt(() => recordDamage(this.request.paths, this.table.definition, stateFile, state));
  }

  recordOtherUse(leg: LegPlace, use: OtherUse | null): void {
    if (this.isReadOnly) return;
    const files = this.#files;
    function* record(): RecordWrites {
      const stateFile = withOtherUse(files.stateFile, leg, use);
      if (stateFile === files.stateFile) return;
      // If this write fails, the next one includes it.
      files.stateFile = stateFile;
      yield { kind: 'stateFile', stateFile };
    }
    files
      .carryOut(record)
      .catch((error: unknown) => {
        files.writeError = expected(error);
        this.#reportWriteError();
      })
      .catch(this.#host.fail);
  }

  recorded({ event }: EngineEvent): void {
    if (event === 'log-reattached') this.#files.isLogWritten = true;
  }

  async judgeLeg(
    leg: number,
    { found }: LegFacts,
    snapshot: EngineSnapshot,
  ): Promise<AbsentJudgement | null> {
    if (found === null) return null;
    const path = this.#files.stateFile.legs[leg]?.path ?? '';
    const { verdict, service } = judgeReturn(this.#files, snapshot, leg, { path, found });
    return { ...verdict, service };
  }

  async readStatus(): Promise<StoreStatus> {
    this.#files.retryWrite();
    this.#reportWriteError();
    const { paths, stateFile } = this.#files;
    const isCorrupt = stateFile.legs.some(({ damage }) => (damage?.wrong.length ?? 0) > 0);
    return {
      ...NOTHING_TO_ADD,
      stateError: this.#files.writeError,
      legRecords: this.#files.stateFile.legs,
      onceComplete: onceCompleteLegs(this.#files.stateFile),
      formerCopies: this.#files.stateFile.legs.flatMap(({ isFormerCopy }, leg) =>
        isFormerCopy ? [leg] : [],
      ),
      sumsError: this.#files.sums.findProblem(),
      awaitedSums: this.#files.sums.findAwaitedFile(),
      fullDirectory: isCorrupt && lacksRoomToSave(paths) ? paths.stateDir : null,
      checksumCopies: this.#files.copies.describe(),
      changesError: this.#files.changes.error,
    };
  }

  /** Reports the first of several failures, and the first success after them. */
  #reportWriteError(): void {
    const { writeError } = this.#files;
    if ((writeError !== null) === this.#hasReportedError) return;
    this.#hasReportedError = writeError !== null;
    this.#host.report(writeError === null ? STATE_WRITTEN : stateFailedNotice(writeError));
  }

  async explainRegion(facts: RegionFacts): Promise<RegionFacts> {
    return facts;
  }

  async change(request: ChangeRequest, dryRun: boolean): Promise<ChangePlan> {
    const { change } = request;
    if (change.change !== 'setPolicies' || !this.isReadOnly) {
      return await this.#changes.change(request, dryRun);
    }
    // Loading a table writes the log and the labels, so the policies wait for the next activation.
    const plan = await this.#changes.change(request, true);
    const { paths, name } = this.request;
    if (!dryRun) writeDefinition(paths, { ...readDefinition(paths, name), ...change.policies });
    return plan;
  }

  awaitAutomaticChange(onlyLabels: boolean): Promise<unknown> {
    return onlyLabels ? this.#changes.renewal : this.#changes.automatic;
  }

  refuseWhileChanging(): void {
    this.#changes.refuseIfRunning();
  }

  finishReplacement(): Promise<void> {
    return this.#changes.finishReplacement();
  }

  rejoin(): Promise<void> {
    return Promise.reject(new InvariantBroken('only a shared log contradicts its engine'));
  }

  async stopWaiting(): Promise<void> {
    this.#isStopping = true;
  }

  /** The mirror is inactive although its end could not be recorded, so a retry would fail. */
  async recordEnd(online: readonly number[]): Promise<void> {
    try {
      await this.#files.close(online);
    } catch (error) {
      if (!(error instanceof MirrorError)) throw error;
      const { name, paths } = this.request;
      const message = `${name} is deactivated, but ${error.message}`;
      const hint = `free space in ${quoted(paths.stateDir)}, or make it writable, before the next activation`;
      throw new MirrorError(error.code, message, error.facts, hint, error);
    }
  }

  async release(): Promise<void> {
    this.#isStopping = true;
    this.#files.copies.copier.stop();
    closeDevices(this.table.devices);
    this.#files.sums.release();
    this.#files.changes.release();
    this.lock.release();
  }
}
