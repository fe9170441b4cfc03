/**
 * A mirror, as commands, the dashboard and other programs use it: whether it is active or not, and
 * wherever its facts are stored. Each call asks the daemon or the store anew.
 *
 * What can lose data takes two steps: `prepare…` plans and changes nothing, `apply` carries it out.
 * Only `status` is loaded in advance, because most commands need nothing else.
 */

import type { BackupPreview } from '../backup/create-backup.ts';
import type { JobWatcher } from '../backup/job-watcher.ts';
import { expected, MirrorError } from '../core/errors.ts';
import type { ActivationRequest } from '../daemon/activation-request.ts';
import { type AnswerKey, type AnswerWith, requireAnswer } from '../daemon/control/client.ts';
import type { Serving } from '../daemon/process/background-process.ts';
import type { DeactivationReport } from '../daemon/worker/worker-messages.ts';
import type { NamedChange } from '../engine/changes/named-change.ts';
import type { LogDump } from '../forensics/log/log-dump.ts';
import type { RollbackReport } from '../schema/backup.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import type { EngineEvent } from '../schema/event.ts';
import type { Loss } from '../schema/loss.ts';
import type { SettingsReport } from '../schema/settings/setting-report.ts';
import type { MirrorStatus, ObservedStatus } from '../schema/status/mirror-status.ts';
import { findValidDefinition, listMirrors, readDefinition } from '../state-dir/definition-file.ts';
import { findDaemon, isSubstitute, lockMirror, type MirrorLock } from '../state-dir/mirror-lock.ts';
import type { StatePaths } from '../state-dir/paths.ts';
import { isStateReadOnly, readOnlyStateError } from '../state-dir/read-only-state.ts';
import { upgradeFiles } from '../state-dir/upgrade-files.ts';
import type { MirrorStore, PreparedActivation, SharedFacts } from '../store/mirror-store.ts';
import { openStore } from '../store/open-store.ts';
import type {
  AttachOptions,
  PlannedAttachment,
  PlannedDetachment,
} from './attach/attach-and-detach.ts';
import type { JobResult, LocalBackup } from './backup/back-up.ts';
import type { RollbackRequest } from './backup/roll-back.ts';
import type { PlannedMirrorChange } from './changes/change-mirror.ts';
import type { PlannedRemoval, RemovalOptions } from './changes/remove-mirror.ts';
import type { MirrorCheck } from './check/check-legs.ts';
import {
  ANSWER_MS_MAX,
  DaemonConnection,
  isServedHere,
  refuseWaiting,
} from './daemon-connection.ts';
import type { AllowedRequest, CallingProcess, MirrorAccess } from './mirror-access.ts';
import { refuseOldDaemon } from './refuse-old-daemon.ts';
import type { RegionAnswer } from './regions/explain-region.ts';
import type { RegionStates } from './regions/region-states.ts';
import type { SettingsChange } from './settings/change-settings.ts';
import type { EventOptions } from './status/read-events.ts';
import { describeLastBackup, readStatus, withBackupAdvice } from './status/read-status.ts';
import type { WaitState } from './status/wait-until.ts';

export class Mirror implements MirrorAccess {
  readonly paths: StatePaths;
  readonly name: string;
  readonly caller: CallingProcess;

  /** Reads nothing, because a daemon can be controlled without a valid definition. */
  constructor(paths: StatePaths, name: string, caller: CallingProcess) {
    this.paths = paths;
    this.name = name;
    this.caller = caller;
  }

  /** Another machine may have changed it. Throws MIRROR_UNKNOWN or REGISTRY_INVALID. */
  async definition(): Promise<MirrorDefinition> {
    return await (await this.store()).readDefinition();
  }

  async readShared(): Promise<SharedFacts | null> {
    return (await (await this.store()).shared?.readShared()) ?? null;
  }

  status(): Promise<ObservedStatus> {
    return readStatus(this);
  }

  /** Throws ENGINE_UNREACHABLE unless a machine has activated the mirror. */
  async activeStatus(): Promise<MirrorStatus> {
    return (await this.ask({ ask: 'status' }, 'status')).status;
  }

  /** Throws ENGINE_UNREACHABLE for an inactive mirror with a core log. */
  async regions(): Promise<RegionStates> {
    return await (await import('./regions/region-states.ts')).readRegionStates(this);
  }

  /** Throws REGION_UNKNOWN. */
  async why(region: number): Promise<RegionAnswer> {
    return await (await import('./regions/explain-region.ts')).whyRegion(this, region);
  }

  async *events(options: EventOptions = {}): AsyncGenerator<EngineEvent> {
    yield* (await import('./status/read-events.ts')).readMirrorEvents(this, options);
  }

  /** Throws LOG_NOT_FOUND for an inactive mirror with a core log. */
  async dumpLog(): Promise<LogDump> {
    return await (await import('./regions/read-log.ts')).dumpMirrorLog(this);
  }

  /** `onWaiting` gets each status before the state is reached, and may throw. */
  async wait(
    state: WaitState,
    onWaiting: (status: MirrorStatus) => void = () => {},
  ): Promise<void> {
    await (await import('./status/wait-until.ts')).waitUntil(this, state, onWaiting);
  }

  async prepareChange(change: NamedChange): Promise<PlannedMirrorChange> {
    return await (await import('./changes/change-mirror.ts')).prepareChange(this, change);
  }

  /** Its success or failure becomes part of the status. */
  async backUp(job: LocalBackup, watcher: JobWatcher): Promise<JobResult> {
    return await (await import('./backup/back-up.ts')).backUp(this, job, watcher);
  }

  async previewBackup(job: LocalBackup, watcher: JobWatcher): Promise<BackupPreview> {
    return await (await import('./backup/back-up.ts')).previewJob(this, job, watcher);
  }

  async settings(): Promise<SettingsReport> {
    return await (await import('./settings/change-settings.ts')).showSettings(this);
  }

  async set(change: SettingsChange): Promise<SettingsReport> {
    return await (await import('./settings/change-settings.ts')).changeSettings(this, change);
  }

  /** Returns the mirror under the name that it has afterwards. */
  async rename(name: string, dryRun: boolean): Promise<Mirror> {
    await refuseWaiting(this);
    await (await import('./changes/rename-mirror.ts')).renameMirror(this, name, dryRun);
    return dryRun ? this : new Mirror(this.paths, name, this.caller);
  }

  async check(): Promise<MirrorCheck> {
    return await (await import('./check/check-legs.ts')).openCheck(this);
  }

  /**
   * For the process that will be the daemon, and for dry runs. `inherited`: the lock, if the caller
   * or its parent process has taken it.
   */
  async prepareActivation(
    request: ActivationRequest,
    inherited?: MirrorLock,
  ): Promise<PreparedActivation> {
    const store = await this.store();
    if (inherited === undefined) await refuseWaiting(this);
    const lock = inherited ?? lockMirror(this.paths, this.name, 'activate');
    try {
      const isElsewhere = isSubstitute(this.paths, this.name, lock);
      if (isElsewhere && isStateReadOnly(this.paths, this.name))
        await this.#refuseWrites(request, store);
      else if (!request.dryRun)
        await upgradeFiles(this.paths, this.name, () => store.readDefinition());
      const prepared = await store.prepareActivation(request, lock);
      const backup = request.source && prepared.loss && describeLastBackup(this);
      return backup ? { ...prepared, loss: `${prepared.loss}; ${backup}` } : prepared;
    } catch (error) {
      lock.release();
      throw await withBackupAdvice(this, error);
    }
  }

  async #refuseWrites({ readOnly }: ActivationRequest, store: MirrorStore): Promise<void> {
    const definition = await store.readDefinition();
    if (!(readOnly ?? definition.readOnly)) throw readOnlyStateError(this.paths, this.name);
  }

  /** Starts a daemon in the background. `flags`: those of `mirrorctl activate`. `consent`: what it may lose. */
  async activate(
    flags: readonly string[],
    onWaiting?: (note: string) => void,
    consent: Loss | null = null,
  ): Promise<Serving> {
    await refuseWaiting(this);
    const { startCommand } = await import('./activation/activate-mirror.ts');
    return await startCommand(this, 'activate', flags, onWaiting, consent);
  }

  async prepareAttachment(options: AttachOptions): Promise<PlannedAttachment> {
    return await (await import('./attach/attach-and-detach.ts')).prepareAttachment(this, options);
  }

  async prepareDetachment(): Promise<PlannedDetachment> {
    return (await import('./attach/attach-and-detach.ts')).prepareDetachment(this);
  }

  /**
   * Null: it has ended an activation that still waited. Throws CONFIRMATION_NEEDED if clients would be
   * disconnected or data lost, unless `confirmed`.
   */
  async deactivate(confirmed: boolean, losses?: Loss): Promise<DeactivationReport | null> {
    return await (await import('./activation/deactivate-mirror.ts')).deactivate(
      this,
      confirmed,
      losses,
    );
  }

  /** Asks `watcher` before it writes. */
  async rollBack(request: RollbackRequest, watcher: JobWatcher): Promise<RollbackReport> {
    return await (await import('./backup/roll-back.ts')).rollBack(this, request, watcher);
  }

  async prepareRemoval(options: RemovalOptions): Promise<PlannedRemoval> {
    await refuseWaiting(this);
    return await (await import('./changes/remove-mirror.ts')).prepareRemoval(this, options);
  }

  /** Sends a request that can be repeated to the daemons of all machines that use the mirror. */
  async askAll(request: AllowedRequest): Promise<void> {
    const definition = findValidDefinition(this.paths, this.name);
    const others = definition && (await openStore(this.paths, definition)).shared?.otherMachines();
    try {
      const isHere = await isServedHere(this);
      if (isHere) await refuseOldDaemon(this);
      if (isHere) await this.ask(request, 'done', ANSWER_MS_MAX, 'here');
      const nodes = (await others?.findNodes()) ?? [];
      for (const node of nodes) await others?.ask(node, request, ANSWER_MS_MAX);
      // Throws that the mirror is not active, unless its lock is not visible.
      if (!isHere && nodes.length === 0) await this.ask(request, 'done', ANSWER_MS_MAX, 'here');
    } finally {
      others?.close();
    }
  }

  async ask<Key extends AnswerKey>(
    request: AllowedRequest,
    key: Key,
    timeoutMs = ANSWER_MS_MAX,
    where: 'here' | 'anywhere' = 'anywhere',
  ): Promise<AnswerWith<Key>> {
    const connection = this.connect(timeoutMs, where);
    const answer = await connection.ask(request).finally(() => connection.close());
    return requireAnswer(this.name, answer, key);
  }

  connect(
    timeoutMs: number,
    where: 'here' | 'anywhere' = 'anywhere',
    signal?: AbortSignal,
  ): DaemonConnection {
    return new DaemonConnection(this.paths, this.name, timeoutMs, where === 'here', signal);
  }

  isActiveHere(): boolean {
    return findDaemon(this.paths, this.name) !== null;
  }

  /** What newer labels say against the state directory, for commands that go on nevertheless. */
  async findNewerLabels(): Promise<readonly string[]> {
    if (findValidDefinition(this.paths, this.name) === null || this.isActiveHere()) return [];
    const store = await this.store();
    // Only a state directory can be older than the labels.
    if (store.shared !== null) return [];
    const facts = await store.observe().catch(expected);
    return facts instanceof MirrorError ? [] : (facts.outdated ?? []);
  }

  async store(): Promise<MirrorStore> {
    return await openStore(this.paths, readDefinition(this.paths, this.name));
  }
}

/** The status of a mirror, or the error that prevents reading it. */
export type Listed =
  | { readonly name: string; readonly status: ObservedStatus }
  | { readonly name: string; readonly fault: MirrorError };

/** Lists all mirrors, also if some definitions are damaged. */
export function listStatuses(paths: StatePaths, caller: CallingProcess): Promise<Listed[]> {
  return Promise.all(
    listMirrors(paths).map(async (name) => {
      const status = await new Mirror(paths, name, caller).status().catch(expected);
      return status instanceof MirrorError ? { name, fault: status } : { name, status };
    }),
  );
}
