/**
 * The facts from which a status is made. Each source fills an `Observation`:
 *
 *   a daemon: its engine, store and legs ─ observe-active.ts ────────┐
 *                                                                    ├─▶ diagnose.ts
 *   the store, if no daemon answers ────── mirror/status/inactive-status.ts ┘
 */

import type { Advice, Attention } from '../core/advice.ts';
import type { ByteRanges } from '../core/byte-ranges.ts';
import type { MirrorError, Result } from '../core/errors.ts';
import type { LegIndex } from '../core/units.ts';
import type { ActivationPlan } from '../engine/activation/activation-plan.ts';
import type { LegSyncState } from '../engine/changes/change-rules.ts';
import type { FaultLetter } from '../engine/leg-set.ts';
import type { CheckPhase } from '../engine/repair/check-path.ts';
import type { LoopUse } from '../io/open/loop-watch.ts';
import type { Departure } from '../io/removable/removable-disk.ts';
import type { LegFault } from '../legs/examine-legs.ts';
import type { PathTarget } from '../legs/identity/path-watch.ts';
import type { CheckObstacle, CheckReport, CheckTally } from '../schema/check-report.ts';
import type { ClockDoubt } from '../schema/clock.ts';
import type { LegDamage } from '../schema/damage-record.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import type { HealthRecord } from '../schema/health-record.ts';
import type { LegSums } from '../schema/leg-sums.ts';
import type { OwnedBytes } from '../schema/owner.ts';
import type { LegRecord } from '../schema/recorded-state.ts';
import type { EtcdStatus, Risk } from '../schema/status/cluster-status.ts';
import type { EngineView } from '../schema/status/engine-counters.ts';
import type {
  ConnectedClient,
  IoName,
  LegConnection,
  LegReadings,
  LegStatus,
  MirrorStatus,
  NodeStatus,
  Standby,
} from '../schema/status/mirror-status.ts';
import type { Throttle } from '../schema/throttle.ts';
import type { TroubleRecord } from '../schema/trouble-record.ts';
import type { FreezeMark } from '../state-dir/freeze/freeze-marks.ts';
import type { DaemonProcess } from '../state-dir/mirror-lock.ts';
import type { DamagedMirror } from './damage-advice.ts';
import type { LegFaultKind } from './leg-faults.ts';

export interface EngineSnapshot extends LegSyncState {
  readonly inSyncRegions: number;
  readonly dirtyRegions: number;
  readonly keptRegions: number;
  readonly keptRanges: ByteRanges;
  readonly recoveringRegions: number;
  /** See `Trust.differsInFreeSpace`; false while regions of a crash wait to be compared. */
  readonly differsInFreeSpace?: boolean;
  /** Discarded regions that wait for their trim. */
  readonly trimRegions?: number;
  readonly legs: readonly {
    readonly readings: LegReadings;
    readonly letter: FaultLetter;
    /** Blocks that have failed their checksums since the administrator last accepted the leg. */
    readonly unacceptedErrors: number;
    readonly damage: LegDamage;
    readonly isOffline: boolean;
    /** It answers again, but stays offline for now; see daemon/worker/delayed-returns.ts. */
    readonly isDelayed?: boolean;
    /** It has failed, and has flushed no copy since; see engine/recovery/leg-trials.ts. */
    readonly isOnTrial: boolean;
    /** Symbolic errno of the last error of this session. */
    readonly failure: string | null;
    /** Null: a local leg. */
    readonly connection: LegConnection | null;
    /** What the server of a remote leg called its data when it was last connected. */
    readonly servedData?: string | null;
    /** See `LegConnections.unadmitted`. */
    readonly unadmitted?: { readonly absence?: string | undefined } | null;
    /** See `barLeg`; null: nothing but the mirror has written to it. */
    readonly writtenBy: string | null;
    /** Null unless the leg is a disk that can be unplugged. */
    readonly disk?: DiskPresence | null;
  }[];
  /** Requests have waited for these longer than the time limit, because nothing can replace them. */
  readonly stalled: readonly (LegIndex | 'log')[];
  readonly lateRequests?: LateRequests | null;
  readonly logFailed: boolean;
  readonly logFailure: string | null;
  /** Writes that wait until a leg is failed or cleared, or the log is reattached. */
  readonly blockedWrites: number;
  readonly recovery: {
    readonly paused: boolean;
    readonly throttle: Throttle;
    /**
     * Regions that can be copied now: an online leg is out of sync there, another one is in sync.
     */
    readonly regionsLeft: number;
    readonly bytesPerSecond: number | null;
    readonly etaSeconds: number | null;
  };
  readonly check: {
    readonly phase: CheckPhase;
    /** The first region that is not compared yet. */
    readonly next: number;
    readonly tally: CheckTally;
    readonly throttle: Throttle;
    readonly bytesPerSecond: number | null;
    readonly etaSeconds: number | null;
    readonly waitsFor?: CheckObstacle | undefined;
  };
  /** Mismatched regions. */
  readonly differingRegions: number;
  /** Null: the engine has no checksums. `failure`: why they cannot be stored, a symbolic errno. */
  readonly sums: {
    readonly coveredBytes: number;
    readonly failure: string | null;
    /** The file lacks the latest changes. Otherwise a `failure` concerns only new pages. */
    readonly isVoid?: boolean;
    readonly isUnreadable?: boolean;
    readonly lostPages?: number;
  } | null;
  readonly bottleneck?: MirrorStatus['io']['bottleneck'];
  /** The eras cannot be stored, or views are not served at an address. */
  readonly backupProblem?:
    | { readonly of: 'changes' | 'listen'; readonly message: string }
    | null
    | undefined;
  /** What was healed in this session; see known-damage.ts. */
  readonly damage: {
    readonly healedBlocks: number;
    readonly healingStopped: boolean;
    readonly isRescued: boolean;
    /** Whole regions. */
    readonly healedRanges: ByteRanges;
  };
  /** Bytes that no leg can read, that are tried again, and that were given up; see bad-bytes.ts. */
  readonly unreadable: ByteRanges;
  readonly retried: ByteRanges;
  readonly lost: ByteRanges;
  /** For each leg; see `findStaleBytes`. */
  readonly staleBytes: readonly ByteRanges[];
  /** The NBD clients that use the mirror, one for each connection. */
  readonly clients: readonly ConnectedClient[];
  readonly backend: IoName;
  readonly backendReason: string;
}

/** A client has waited for `WAIT_SHOWN_MS` or longer. */
export interface LateRequests {
  /** Those with the oldest operations. */
  readonly places: readonly (LegIndex | 'log')[];
  readonly waitedMs: number;
}

export interface DiskPresence {
  /** Null: it is there. */
  readonly departure: Departure | null;
  /** It is away, and requests wait for it. */
  readonly isAwaited: boolean;
}

/** What the watch of the legs has found, by the indices of the current table. */
export interface Findings {
  /** Where the paths of the legs lead, then that of the log if it is on disk. */
  readonly targets: readonly PathTarget[];
  readonly loops: readonly (LoopUse | null)[];
  /** The remote legs whose servers have found them too short. The engine watches local ones. */
  readonly shortened: readonly boolean[];
  /** What the servers of remote legs have last said of their checksums. */
  readonly legSums?: readonly (LegSums | undefined)[];
  /** For each leg; null: the mirror uses it, or it was not examined yet. */
  readonly absent: readonly (AbsentLeg | null)[];
}

/** What is now in the place of a leg that is missing or not connected. */
export interface AbsentLeg {
  /** Null: nothing was found that speaks against it. */
  readonly fault: LegFault | null;
  /** By another program or machine. */
  readonly isInUse: boolean;
  /** It may be the leg, but only the owner can say so. */
  readonly isUndecided?: boolean;
}

/** What the store adds to the status that the engine knows. */
export interface StoreStatus {
  /** Why the state file cannot be written; null: it can. */
  readonly stateError: MirrorError | null;
  /** Why a mirror that should have checksums has none. */
  readonly sumsError?: MirrorError | null;
  /** The file in `checksums-dir`, while its disk is missing and an interim table is in use. */
  readonly awaitedSums?: string | null;
  /** See `DamagedMirror`. */
  readonly fullDirectory?: string | null;
  /** By leg; undefined for a remote one. */
  readonly checksumCopies?: readonly LegStatus['checksumCopy'][];
  /** Why a mirror that should have backups has no eras. */
  readonly changesError?: MirrorError | null;
  /** Those of the state file. Absent: the store has its own advice for a lost primary. */
  readonly legRecords?: readonly LegRecord[];
  /** See `onceCompleteLegs`. Absent with a shared log. */
  readonly onceComplete?: readonly number[];
  /** The other legs that have had data of the mirror; see `LegRecord.isFormerCopy`. */
  readonly formerCopies?: readonly number[];
  /** The legs that have never been complete, according to a shared log. */
  readonly unfilled?: readonly number[];
  /** What all requests wait for; null: nothing. */
  readonly obstacle: Obstacle | null;
  /** The engine's table is being replaced, so what it knows is out of date. */
  readonly isReloading: boolean;
  readonly nodes: readonly NodeStatus[];
  readonly standbys: readonly Standby[];
  /** Null: unknown. */
  readonly etcd?: EtcdStatus | null;
  /** The number of regions that any machine has marked; null: the engine knows. */
  readonly markedRegions: number | null;
  /** Marked by a machine whose writes an offline leg has missed. The engine learns that later. */
  readonly indebted: readonly number[];
  /** Marked by machines that are dead or have debts, so a leg may lack their writes. */
  readonly unconfirmed: { readonly regions: number; readonly hosts: readonly string[] };
  /** By the shared log, these have the acknowledged writes of all machines. Absent: the engine knows. */
  readonly completeLegs?: MirrorDefinition['legs'];
}

export interface Obstacle extends Pick<MirrorError, 'message' | 'advice'> {
  /** The path of the leg, if that is the obstacle. */
  readonly leg: string | null;
}

/** The status of a store that works, and that no other machine uses. */
export const NOTHING_TO_ADD: StoreStatus = {
  stateError: null,
  obstacle: null,
  isReloading: false,
  nodes: [],
  standbys: [],
  markedRegions: null,
  indebted: [],
  unconfirmed: { regions: 0, hosts: [] },
};

/** What the health monitor of a daemon adds to its status. */
export interface MonitorFacts extends Pick<MirrorStatus, 'hooks' | 'checkSchedule' | 'backup'> {
  readonly disks: HealthRecord['disks'];
  readonly trouble: TroubleRecord;
  /** By the path of a leg: the blocks that have failed their checksums in earlier activations. */
  readonly earlierErrors: ReadonlyMap<string, number>;
  /** Why files of the mirror in the state directory cannot be read; see record-errors.ts. */
  readonly recordErrors: readonly MirrorError[];
  readonly interruptedRollback: MirrorError | null;
  /** The freezes of backups that should have ended by now. */
  readonly stuckFreezes: readonly FreezeMark[];
  /** Why the schedules have been waiting for the clock. */
  readonly clockDoubt?: ClockDoubt | null;
  /** The files that had the unverified bytes when the daemon last looked them up. */
  readonly unverifiedOwners?: readonly OwnedBytes[];
  /** A rollback has begun to write. While it runs, that is no problem for the health. */
  readonly isRollingBack?: boolean;
  /** The files whose content is neither readable nor in memory. */
  readonly unreadableFiles?: readonly UnreadableFile[];
}

export type UnreadableFile = 'settings' | 'backups' | 'trouble' | 'health';

interface BasicFacts extends MonitorFacts {
  readonly definition: MirrorDefinition;
  readonly regionCount: number;
  readonly readOnly: boolean;
  /** The report of the current or last check. */
  readonly check: CheckReport | null;
  /** Why the last check is unknown. */
  readonly checkError: MirrorError | null;
}

/** What a daemon knows besides the snapshot of its engine. */
export interface DaemonFacts extends BasicFacts, Findings, Pick<MirrorStatus, 'pid' | 'exports'> {
  /** The arguments of `--inject`. */
  readonly injectedFaults: readonly string[];
  /** `--read-only --source`: it serves that leg as it is, whatever the records say of it. */
  readonly showsOneLeg: boolean;
  /** Writes fail because no leg has space; see daemon/full-legs.ts. */
  readonly areLegsFull: boolean;
  /** The errors of missing legs, by leg index. */
  readonly missing: ReadonlyMap<number, MirrorError>;
  readonly store: StoreStatus;
  readonly risks: readonly Risk[];
  /** See disk-problem.ts. */
  readonly deadDisk: Attention | null;
  readonly view: EngineView;
}

/** Why a leg of an active mirror is not a good copy; see leg-problem.ts. */
export interface LegProblem {
  readonly kind: LegFaultKind;
  readonly state: LegStatus['state'];
  readonly letter: LegStatus['letter'];
  /** Follows the path of the leg: `does not exist`. */
  readonly cause: string;
  /** See `AbsentLeg`. */
  readonly isUndecided?: true;
  /** See `News`. */
  readonly headline: string;
  /** The mirror still reads and writes the file or device that the path led to before. */
  readonly usesOld?: boolean;
  readonly action: Advice;
}

export interface ObservedLeg
  extends Pick<LegStatus, 'state' | 'letter' | 'cause' | 'usesOld' | 'connection'>,
    Partial<Pick<LegStatus, 'sums' | 'checksumCopy'>> {
  /** The code of `cause`. */
  readonly fault: LegProblem['kind'] | null;
  readonly readings: LegReadings;
}

/** The keys whose values the status takes from the observation as they are. */
type ReportedKey =
  | 'active'
  | 'pid'
  | 'activity'
  | 'inSyncRegions'
  | 'dirtyRegions'
  | 'recoveringRegions'
  | 'mismatchedRegions'
  | 'lostRanges'
  | 'checksums'
  | 'spares'
  | 'takeover'
  | 'exports'
  | 'nodes'
  | 'standbys'
  | 'io';

/** What every source knows. */
interface CommonFacts extends BasicFacts, Pick<MirrorStatus, ReportedKey> {
  /** Null if nothing that can be trusted names it. */
  readonly primary: number | null;
  /** False: the primary cannot be used, or no leg that is in sync is a good copy. */
  readonly canServe: boolean;
  readonly legs: readonly ObservedLeg[];
  readonly log: Pick<MirrorStatus['log'], 'letter' | 'cause'>;
  /** Why the state file cannot be written by a daemon, or read without one. */
  readonly stateError: MirrorError | null;
  readonly damage: DamagedMirror;
  /** The bytes of `mismatchedRegions`. */
  readonly mismatches: ByteRanges;
}

export interface ActiveObservation extends CommonFacts, DaemonFacts {
  readonly source: 'daemon';
  readonly engine: EngineSnapshot;
  /** For each leg; null: it is a good copy. */
  readonly legProblems: readonly (LegProblem | null)[];
}

/** A daemon that has activated the mirror, and does not answer. */
export interface SilentDaemon {
  /** Null: unknown, or on another machine. */
  readonly pid: number | null;
  readonly process: DaemonProcess;
  /** Why the daemon of another machine cannot be asked; null: the daemon runs on this machine. */
  readonly remoteError: MirrorError | null;
}

/** What the next activation will find. */
export interface InactiveObservation extends CommonFacts {
  readonly source: 'store';
  readonly silentDaemon: SilentDaemon | null;
  /** The reason why each leg cannot be used; null: none. */
  readonly faults: readonly (LegFault | null)[];
  /** The legs with a fault without which this value of the setting allows no start. */
  readonly needed?:
    | { readonly degraded: 'no' | 'wait'; readonly legs: readonly number[] }
    | undefined;
  /** The legs whose fault is that they have other data than expected. */
  readonly changedLegs: readonly number[];
  /** The legs that have missed writes according to a log in etcd. */
  readonly staleLegs: readonly number[];
  /** The legs that the next activation compares first, because only their stamps have changed. */
  readonly touchedLegs: readonly number[];
  /** See `MirrorFacts`. */
  readonly contestedLegs?: readonly number[] | undefined;
  /** See `MirrorFacts`. */
  readonly ambiguousLegs?: readonly number[] | undefined;
  /** How to continue with another leg, if the primary has a fault. */
  readonly withoutPrimary?: Advice | undefined;
  /** Null unless the mirror has backups, and no leg is known to have the present data. */
  readonly lostData: {
    /** No leg at hand can have newer data than the last backup. */
    readonly isBackupNewest: boolean;
    /** No leg can be opened or created. */
    readonly needsLeg: boolean;
  } | null;
  /** The plan of the next activation, or the error with which it would fail. */
  readonly plan: Result<ActivationPlan, MirrorError>;
  /** Decides which changes of legs would be refused, and so are not advised. */
  readonly syncState: LegSyncState;
}

export type Observation = ActiveObservation | InactiveObservation;
