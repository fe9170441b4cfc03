/**
 * The store of a mirror while this process has the right to run its engine, from the activation to
 * its end. Through it the daemon records durable facts and changes the mirror, without knowing where
 * they are stored: in files (store/files/active-file-store.ts) or in etcd (store/etcd/active-etcd-store.ts).
 *
 *   start ─▶ begin ─▶ writeState, change, rejoin … ─▶ stopWaiting ─▶ recordEnd ─▶ release
 */

import type { SessionEnd } from '../cluster/rules/join-and-rejoin.ts';
import type { MirrorError } from '../core/errors.ts';
import type { LegIndex } from '../core/units.ts';
import type { ActivationPlan } from '../engine/activation/activation-plan.ts';
import type { LegSyncState } from '../engine/changes/change-rules.ts';
import type { MirrorEvent, PersistentState } from '../engine/effect.ts';
import type { LegJudgement } from '../engine/identity/judge-leg.ts';
import type { Permit, Service } from '../engine/identity/may-serve.ts';
import type { Idleness } from '../io/idleness.ts';
import type { OpenDevice } from '../io/open/open-device.ts';
import type { LegFacts } from '../legs/leg.ts';
import type { Admitted } from '../legs/remote/leg-connections.ts';
import type { CheckReport } from '../schema/check-report.ts';
import type { LegPlace, MirrorDefinition } from '../schema/definition.ts';
import type { EngineEvent } from '../schema/event.ts';
import type { OtherUse, StateFile } from '../schema/recorded-state.ts';
import type { BackupFile } from '../state-dir/health-file.ts';
import type { MirrorLock } from '../state-dir/mirror-lock.ts';
import type { EngineSnapshot, StoreStatus } from '../status/observation.ts';
import type { ActivationRequest } from './activation-request.ts';
import type { ActiveTable } from './active-table.ts';
import type { ChangePlan, ChangeRequest } from './control/protocol/change-plan.ts';
import type {
  ControlAnswer,
  ControlRequest,
  MovePlan,
  MoveRequest,
} from './control/protocol/messages.ts';
import type { RegionFacts } from './control/protocol/region-facts.ts';
import type { Notice } from './events/event-text.ts';
import type { KnownClients } from './known-clients.ts';
import type { Resumed } from './worker/worker-client.ts';
import type { EngineStart, TableLoad } from './worker/worker-messages.ts';

export interface AbsentJudgement extends LegJudgement {
  /** What the store does about the leg; absent if that is up to its server. */
  readonly service?: Service;
}

export interface ActiveStore {
  readonly request: ActivationRequest;
  readonly plan: ActivationPlan;
  /** For the administrator: what became known only when the store was acquired. */
  readonly notes: readonly string[];
  /** Neither legs and log nor the files in the state directory are written. */
  readonly isReadOnly: boolean;
  readonly table: ActiveTable;
  /** As it was last written, or would be if the mirror were not read-only. Absent: the store has none. */
  readonly stateFile?: StateFile;
  readonly lock: Pick<MirrorLock, 'isInPlace' | 'renew'>;
  /** Judged by what was written since the previous activation on this machine. */
  readonly clients: KnownClients;
  /** One for the whole activation, because it keeps in memory what could not be written. */
  readonly backups: BackupFile;
  /** The legs without which the engine starts. Some may return by themselves. */
  readonly missingAtStart: ReadonlyMap<number, MirrorError>;
  /** The only leg that a repair may copy from, while other machines read it; null: any leg. */
  readonly fixedSource: LegIndex | null;
  /** The regions that other machines had marked at the last `readStatus`; null: there are none. */
  readonly markedByOthers: readonly number[] | null;
  /** From `start` on, if other machines can take the mirror over. */
  readonly succession?: Succession;

  /** Called once. Null: the mirror has no checksums. */
  takeSums(): EngineStart['sums'];
  /** The same for the eras, if the store can have them. */
  takeChanges?(): EngineStart['changes'];
  /** Called once. Returns what the engine worker needs for a log that is not on this machine. */
  start(host: StoreHost): EngineStart['shared'];
  /** The log agrees with the engine. Clients are served when this has resolved. */
  begin(state: PersistentState): Promise<void>;
  /** False if the state could not be written; then the engine must not acknowledge the write. */
  writeState(state: PersistentState): Promise<boolean>;
  /** Writes the state file again as it was last written, if the store has one. */
  rewriteState?(): void;
  /** Marks those of `legs` that have missed writes, unless their servers do that (schema/partial-leg.ts). */
  markPartial?(legs: readonly number[]): Promise<void>;
  /** Writes the labels with the present protections, if the store has such labels. */
  renewLabels?(): Promise<void>;
  /** For a local leg. Durable before any later `writeState`. See `withOtherUse`. */
  recordOtherUse(leg: LegPlace, use: OtherUse | null): void;
  /** An event of this machine was recorded. */
  recorded(event: EngineEvent): void;
  /** Resolves within seconds, also if the store does not answer. */
  readStatus(): Promise<StoreStatus>;
  /** Judges what was found in the place of a leg that is not in use; null: it cannot be read. */
  judgeLeg(leg: number, facts: LegFacts, snapshot: EngineSnapshot): Promise<AbsentJudgement | null>;
  /** Gives `request.settings` those that the store has for all machines. Resolves within seconds. */
  readSharedSettings?(): Promise<void>;
  /** The line in NAME.backups has changed, and the next machine must know it. */
  shareBackups?(): void;
  /** The definition of a table that the store still waits to load; null: there is none, or it is unknown. */
  readNextDefinition?(): Promise<MirrorDefinition | null>;
  /** Adds what other machines do in the region. */
  explainRegion(facts: RegionFacts, region: number): Promise<RegionFacts>;

  /** Resolves when the changed mirror serves; with `dryRun`, once the plan is known. */
  change(request: ChangeRequest, dryRun: boolean): Promise<ChangePlan>;
  /** A change renumbers the legs, so requests that name a leg by its index are refused meanwhile. */
  refuseWhileChanging(): void;
  /** Resolves when no change is in progress that the mirror has begun by itself. `onlyLabels`: no renewal of labels. */
  awaitAutomaticChange?(onlyLabels: boolean): Promise<unknown>;
  /** Removes a leg whose replacement is in sync. After a failure the worker asks for it again. */
  finishReplacement(): Promise<void>;
  /** The worker has abandoned its engine. Loads another table; after an error the mirror must end. */
  rejoin(end: SessionEnd): Promise<void>;

  /** The mirror is being deactivated. Rejects if the store keeps that from ending. */
  stopWaiting(): Promise<void>;
  /** The engine has stopped, and the log is clean. `online`: the legs whose writes have all ended. */
  recordEnd(online: readonly number[]): Promise<void>;
  /** Closes the devices of `table`, and unlocks the mirror. */
  release(): Promise<void>;
}

/** Decides which machine has the mirror next. */
export interface Succession {
  /** Why this machine does not provide the service; null: it does, or there is none. */
  readonly failure: string | null;
  /** Resolves when the disk is removed, and the deactivation has begun. */
  move(request: MoveRequest): Promise<MovePlan>;
  /** False if the units of `run` are still starting after a second. Throws UNIT_FAILED. */
  awaitUnits(): Promise<boolean>;
  /** Keeps all other machines from taking the mirror while NAME.rollback exists. */
  holdForRollback(): Promise<void>;
  /** Ends the daemon without waiting for requests. */
  stepDown(cause: string): void;
  /** Before a deactivation: if programs use the mirror, lets the standbys wait for the next daemon. */
  awaitRestart(isSignal: boolean): Promise<void>;
}

/** The active mirror, as its store uses it. */
export interface StoreHost {
  /** Resolves when clients are served. */
  readonly serving: Promise<void>;
  readonly idleness: Idleness;
  snapshot(): Promise<EngineSnapshot>;
  /**
   * The administrator knows that the leg failed: writes are no longer blocked because of it, and
   * recovery tries again.
   */
  acceptFailure(leg: LegIndex, staysHeld?: boolean): Promise<EngineSnapshot>;
  /** See the command `putBack`. The caller closes `newFd` afterwards. */
  putBack(permit: Permit, fd: number, newFd: number, rivals: readonly number[]): Promise<unknown>;
  /** See the command `admitServer`. */
  admitServer(permit: Permit, fd: number, admitted: Admitted): Promise<unknown>;
  /** The leg is not attached again before `admitServer`. */
  distrustServer(fd: number): Promise<unknown>;
  /** Durable when it resolves. The next table begins the comparison. */
  awaitComparison(isInDoubt: (region: number) => boolean): Promise<void>;
  /** See `ActiveCheck.reportWithMismatches`. */
  findMismatches(): CheckReport | null;
  /** Looks at the legs now. Throws LEG_LOCKED if a loop device can write to this one. */
  refuseExposed(leg: LegIndex): Promise<void>;
  /** Writes the log again on its current device. False if that fails. */
  reattachLog(): Promise<boolean>;
  /** See reload.ts. */
  drain(): Promise<LegSyncState | null>;
  reload(load: TableLoad, loaded: (resumed: Resumed) => Promise<void>): Promise<Resumed>;
  closeWhenUnused(device: OpenDevice, unused: () => Promise<void>): void;
  /** For requests and events of other machines. Events are ordered by time; some may be known. */
  answer(request: ControlRequest): Promise<ControlAnswer>;
  recordEvents(events: readonly EngineEvent[]): void;
  report(notice: Notice): void;
  /** Records the log in its history, as after this event of the engine. */
  recordHistory(event: MirrorEvent['event']): void;
  /** Begins the deactivation. */
  stop(): void;
  /** Ends the mirror with this error. */
  fail(error: unknown): void;
}
