/**
 * A store keeps the durable facts of a mirror: its definition, the primary, what each leg lacks, and
 * who may write. They are in the state directory (files/) or in etcd (etcd/); open-store.ts chooses.
 *
 * Each `prepare…` plans and changes nothing, so a dry run is the same call without its last step.
 */

import type { Advice } from '../core/advice.ts';
import type { ByteRanges } from '../core/byte-ranges.ts';
import type { MirrorError, Result } from '../core/errors.ts';
import type { LegIndex } from '../core/units.ts';
import type { ActivationRequest, DegradedMode } from '../daemon/activation-request.ts';
import type { PlaceReader } from '../daemon/attach/promoter.ts';
import type { ChangePlan, ChangeRequest } from '../daemon/control/protocol/change-plan.ts';
import type { ControlAnswer, ControlRequest } from '../daemon/control/protocol/messages.ts';
import type { PendingActivation } from '../daemon/run-daemon.ts';
import type { ActivationPlan } from '../engine/activation/activation-plan.ts';
import type { LegSyncState } from '../engine/changes/change-rules.ts';
import type { Answer } from '../engine/changes/last-copy.ts';
import type { ResumedSums } from '../engine/checksums/resume-sums.ts';
import type { LegJudgement } from '../engine/identity/judge-leg.ts';
import type { RegionBitset } from '../engine/log/region-bitset.ts';
import type { ContentLoss, LegFault } from '../legs/examine-legs.ts';
import type { BackupRecord } from '../schema/backup-record.ts';
import type { Grade } from '../schema/damage-record.ts';
import type { LegPlace, MirrorDefinition, Policies } from '../schema/definition.ts';
import type { LegSums } from '../schema/leg-sums.ts';
import type { Loss } from '../schema/loss.ts';
import type { StateFile } from '../schema/recorded-state.ts';
import type { SettingPair } from '../schema/settings/setting-rules.ts';
import type { RegionUse } from '../schema/status/cluster-status.ts';
import type { ConnectedClient, NodeStatus, Standby } from '../schema/status/mirror-status.ts';
import type { EventFile } from '../state-dir/event-file.ts';
import type { MirrorLock } from '../state-dir/mirror-lock.ts';
import type { Convertible } from './convertible.ts';

export interface MirrorStore {
  /** Null: only this machine uses the mirror. */
  readonly shared: SharedStore | null;
  /** The current definition, which another machine may have changed. */
  readDefinition(): Promise<MirrorDefinition>;
  /** The same, with the names that its disks have now, as the status shows them and a change uses them. */
  readPresentNames?(): Promise<MirrorDefinition>;
  /** Takes no lock. Errors of the store itself are in the result. */
  read(): Promise<MirrorFacts>;
  /** Like `read`, but gives up legs and a log that do not respond within seconds. */
  observe(): Promise<MirrorFacts>;

  /** The result owns `lock`. After an error, the caller releases it. */
  prepareActivation(request: ActivationRequest, lock: MirrorLock): Promise<PreparedActivation>;
  /** Which leg the file, disk or export at `place` is, or is a copy of. Null: none, or unreadable. */
  recognizeLeg(place: LegPlace): Promise<RecognizedLeg | null>;
  prepareChange(request: ChangeRequest): Promise<PreparedChange>;
  /** Needs no legs. Daemons use them when `apply` has resolved, all but `readOnly`. */
  preparePolicies(policies: Partial<Policies>): Promise<PreparedPolicies>;
  /** For a mirror that is not active. Throws MIRROR_BUSY if it is in use or has just changed. */
  endGrade(grade: Grade): Promise<void>;
  /** What is removed besides the files of this machine. The caller has locked the mirror. */
  prepareRemoval(facts: MirrorFacts, keepsLog: boolean): PreparedRemoval;
  /** Checks that the mirror can leave this store. `legs`: their new places; empty: as before. */
  examineForConversion(legs: readonly LegPlace[]): Promise<Convertible>;
}

/** What only the store of a mirror of several machines can do. */
export interface SharedStore {
  otherMachines(): OtherMachines;
  /** Throws MIRROR_EXISTS if another machine has a mirror of this name. Returns warnings. */
  prepareCreation(converted?: Convertible): Promise<readonly string[]>;
  /** Before the files of this machine are written. `isInSync`: all legs are equal. */
  create(definition: MirrorDefinition, isInSync: boolean): Promise<void>;
  /** The name of this machine among the nodes. */
  nodeName(): string;
  /** When the certificate expires with which this process uses the store; null: it has none. */
  readOwnExpiry(): string | null;
  /** Throws if the store does not answer within seconds. */
  readShared(): Promise<SharedFacts>;
  /** Of the shared settings, stores those in `changed`, and those in `own` that have no value yet. */
  shareSettings(own: readonly SettingPair[], changed: readonly SettingPair[]): Promise<unknown>;
  withHold<Value>(use: (hold: MirrorHold) => Promise<Value>): Promise<Value>;
  withPlaces(use: (places: PlaceReader) => Promise<void>): Promise<void>;
}

/** What follows a mirror from one machine to the next, besides its log. */
export interface SharedFacts extends Pick<BackupRecord, 'series'> {
  /** The shared settings, also those of later versions; see `withShared`. */
  readonly pairs: readonly SettingPair[];
  /** Those that are not among `pairs`, because etcd is open (etcd-trust.ts). */
  readonly ignored: readonly SettingPair[];
  /** The mirror is active with `--shared`. */
  readonly isInSharedUse: boolean;
  /** Another machine on which it is active. */
  readonly otherHost: string | null;
}

/** Keeps a mirror on this machine during a rollback. */
export interface MirrorHold {
  /** `begun`: the units are being stopped. `here`, `elsewhere`: the data may be partly restored. */
  read(): Promise<'none' | 'begun' | 'here' | 'elsewhere'>;
  /** Lets the attacher end the service. A renewal does not undo that it has refused. */
  begin(isRenewal: boolean): Promise<void>;
  /** Does nothing unless this node has the mirror, or nobody has. */
  hold(): Promise<void>;
  /** Does nothing while NAME.rollback exists. With `ifBegun`, it also undoes `begin`. */
  release(ifBegun: boolean): Promise<void>;
}

/** The steps of a conversion that need the shared store, whichever way the log moves. */
export interface ConversionSteps {
  /** Tries the transaction after which the new log counts. */
  commit(mirror: Convertible): Promise<void>;
  isCommitted(): Promise<boolean>;
  /** Follows the commit, and can be repeated. `settings` are those that the mirror keeps. */
  finish(settings: readonly SettingPair[]): Promise<void>;
}

export interface RecognizedLeg {
  /** As in the definition. Null: it has a label of the mirror, but of none of its present legs. */
  readonly leg: LegPlace | null;
  readonly verdict: LegJudgement;
  /** The leg is also at its place in the definition, and is not offline. */
  readonly isInPlace: boolean;
}

/** What the next activation will find. */
export interface MirrorFacts {
  /** Other machines can use the mirror, so the files of this one do not tell its past. */
  readonly isShared?: true;
  /** See `RecognizedLegs`. */
  readonly outdated?: readonly string[];
  readonly definition: MirrorDefinition;
  /** The reason why each leg cannot be used; null: none. */
  readonly faults: readonly (LegFault | null)[];
  /** As a change of legs will find it. */
  readonly syncState: LegSyncState;
  /** See `legSumsIn`. */
  readonly legSums?: readonly (LegSums | undefined)[];
  /** The legs whose fault is that they have other data than expected. */
  readonly changedLegs?: readonly number[];
  /** Of legs that left the active mirror and were changed. Unlike with `faults`, they can be opened. */
  readonly divergences?: readonly (LegFault | null)[];
  /** The legs with writes of their own, which the next activation overwrites only after a question. */
  readonly contestedLegs?: readonly number[];
  /** See `RecognizedLegs.ambiguous`. */
  readonly ambiguousLegs?: readonly number[];
  /** The legs that have missed writes. Absent: the state file names them. */
  readonly staleLegs?: readonly number[];
  /** How to continue with another leg, if the primary has a fault. */
  readonly withoutPrimary?: Advice;
  /** Set if no leg is known to have the present data: the legs that may have some of it. */
  readonly remains?: readonly number[] | undefined;
  readonly stateFile: Result<StateFile | null, MirrorError>;
  /** `stateFile` with each record at the path that its leg has now, also if there is no plan. */
  readonly recognized?: StateFile | null;
  /** The plan of the next activation, or the error with which it would fail. */
  readonly plan: Result<ActivationPlan, MirrorError>;
  /** Why `plan` is an error, if comparing the legs may end that. */
  readonly touched?: TouchedLegs | null;
  /** The index of the primary; null if no record that can be trusted names it. */
  readonly primary: number | null;
  readonly nodes: readonly NodeStatus[];
  readonly standbys?: readonly Standby[];
  /** The regions in which the legs differ. Absent: only the report of the last check has them. */
  readonly mismatches?: ByteRanges;
  /** Returns why there are none, which continues "because …". Absent if there can be none. */
  readSums?(): ResumedSums | string;
  /** Tells the regions that the activation will not copy. Throws the error of `plan`. */
  readCleanRegions(): RegionBitset;
  /** What `activate --dry-run` finds or throws, as far as that needs no lock and no comparison. */
  predict(degraded: DegradedMode): Prediction;
}

export interface Prediction {
  readonly plan: ActivationPlan;
  /** For each leg that is left out, the reason. */
  readonly missing: ReadonlyMap<number, MirrorError>;
  /** The content of legs for which the activation asks; null: none. */
  readonly loss: string | null;
}

/** See files/touched-legs.ts. */
export interface TouchedLegs {
  readonly legs: readonly LegIndex[];
  /** The complete legs that have their recorded stamps. */
  readonly untouched: readonly LegIndex[];
  /** The plan of the activation if the new stamps of these legs are accepted. */
  readonly plan: ActivationPlan;
  readonly sums: ResumedSums | null;
}

/** The daemons of other machines that use the mirror. */
export interface ClientsOfNode {
  readonly host: string;
  readonly clients: readonly ConnectedClient[];
}

export interface OtherMachines {
  /** The names of the nodes, first the one that has used the mirror for the longest time. */
  findNodes(): Promise<readonly string[]>;
  /** The marks and claims of all nodes, with those of this machine and of the dead ones. */
  readUse(): Promise<readonly RegionUse[]>;
  ask(node: string, request: ControlRequest, timeoutMs: number): Promise<ControlAnswer>;
  /** The clients of a node, which `ask` leaves out of its status, and the name of its host. */
  findClients(node: string, timeoutMs: number): Promise<ClientsOfNode>;
  /** Those of this machine, and those that the others have stored; the problem only of the latter. */
  readEvents(): Promise<EventFile>;
  close(): void;
}

export interface PreparedActivation extends PendingActivation {
  /** The named source may be the disk of another leg, so the records say nothing about it. */
  readonly isSourceAmbiguous?: boolean | undefined;
  /** The data that is lost on legs, as sentences without full stop; null if none. */
  readonly loss: string | null;
  /** The same as a value. */
  readonly losses: Loss;
}

export interface PreparedChange {
  readonly plan: ChangePlan;
  readonly isActive: boolean;
  /** The duration of the copy at the speed limit of recovery; null without a limit. */
  readonly throttledSeconds: number | null;
  /** `losses`: what the administrator agreed to lose. Returns the plan as carried out. */
  apply(losses: readonly ContentLoss[]): Promise<ChangePlan>;
  close(): void;
}

export interface PreparedPolicies {
  apply(): Promise<unknown>;
  close(): void;
}

export interface PreparedRemoval {
  /** The URIs of what is removed in etcd. */
  readonly removed: readonly string[];
  /** Afterwards nothing records which leg is current, and that may have been known. */
  readonly forgetsPrimary: boolean;
  /** `released`: the legs whose labels may be erased. */
  apply(answer: Answer<'removeMirror'>, released: readonly LegPlace[]): Promise<void>;
}
