/**
 * The status of a mirror: the output of `status --json` (mirrorctl.status/1) and the daemon's
 * answer, in one format, so that scripts, the dashboard and the socket agree. Fields are never
 * redefined. An unknown value is null, never 0. For recordings, see upgrade/recording.ts.
 */

import { byteRanges } from '../../core/byte-ranges.ts';
import {
  amount,
  converted,
  count,
  flag,
  JsonFault,
  listOf,
  nullable,
  object,
  oneOf,
  optional,
  text,
  type ValueOf,
} from '../../core/json-reader.ts';
import { backupStatus } from '../backup-record.ts';
import { checkStatus } from '../check-report.ts';
import { doubtedBytes, type LegDamage, stopsHealing } from '../damage-record.ts';
import { diskName } from '../health-record.ts';
import { legSums } from '../leg-sums.ts';
import { checksumCopy } from '../sums-copy.ts';
import { throttle } from '../throttle.ts';
import { incident } from '../trouble-record.ts';
import { adviceSteps } from './advice-step.ts';
import { etcdStatus, risk } from './cluster-status.ts';
import { LEG_DIAGNOSIS } from './diagnosis.ts';
import { checkSchedule, hookStatus } from './hooks-and-schedule.ts';
import type { ServedLegStatus } from './served-leg-status.ts';
import { spareStatus, takeoverStatus } from './spare-status.ts';
import { verdict } from './verdict.ts';

export const STATUS_SCHEMA = 'mirrorctl.status/1';

/**
 * The worst failure of a leg so far, as `dmsetup status` prints it: alive, flush, dead (write),
 * sync, read, unknown. Source: Linux 6.12 drivers/md/dm-raid1.c, `device_status_char`.
 */
export type LegLetter = 'A' | 'F' | 'D' | 'S' | 'R' | 'U';
export type LogLetter = 'A' | 'D' | 'F' | 'U';

export const LEG_STATE_OF_LETTER = {
  A: 'alive',
  F: 'flush-failed',
  D: 'write-failed',
  S: 'sync-failed',
  R: 'read-failed',
  U: 'unknown',
} as const satisfies Record<LegLetter, string>;

/** States of an offline leg, whose letter is D: it cannot be opened, or it was taken offline. */
export const OUT_OF_SERVICE = ['missing', 'out'] as const;

export const LOG_STATE_OF_LETTER = {
  A: 'alive',
  D: 'write-failed',
  F: 'flush-failed',
  U: 'unknown',
} as const satisfies Record<LogLetter, string>;

const maybeCount = nullable(count);
const maybeAmount = nullable(amount);

/** Why the state is not `alive`, in words; null: it is. */
const cause = nullable(text);

/** The connection to a leg on another machine. */
const legConnection = object({
  /** HOST:PORT, or the path of a unix socket. */
  server: text,
  connected: flag,
  /** Why it is not connected; null: it is, or that is not known. */
  problem: nullable(text),
  /** The problem is that the server cannot use etcd. */
  lacksEtcd: flag,
  /** What the server has said: `shutdown`, or its disk is `failed`, `blank` or `foreign`; else null. */
  outage: nullable(text),
  /** The time from a request to its reply, on average; null: no reply yet. */
  roundTripMs: maybeAmount,
  reconnects: count,
  /** Requests without a reply. */
  unanswered: count,
  /**
   * The server is `mirrorctl leg serve`. Others store no label and do not tell whether they have
   * lost writes, so after each interruption all data that was not flushed is copied again.
   */
  trusted: flag,
});
export type LegConnection = ValueOf<typeof legConnection>;

/** What the engine counts and knows of a leg. daemon/worker/engine-snapshot.ts fills in the values. */
const LEG_READINGS = {
  /** Error counts of this session; null while the mirror is not active. */
  readErrors: maybeCount,
  writeErrors: maybeCount,
  syncErrors: maybeCount,
  flushErrors: maybeCount,
  /** Blocks that have failed their checksums, until `acknowledge`; null without checksums. */
  checksumErrors: maybeCount,
  /** Those of this activation that have got their right data back. Absent: none. */
  healedBlocks: optional(count),
  /** Bytes that have failed their checksums, and are not repaired. */
  damagedRanges: byteRanges,
  /** Its record of damage; null: unknown. */
  damage: nullable(object({ wrong: byteRanges, suspect: byteRanges, unreadable: byteRanges })),
  /** Blocks that were found corrupt since a complete check last left it intact. Absent: none. */
  failedBlocks: optional(count),
  /** So many of its blocks have failed their checksums that healing has stopped. */
  healingStopped: flag,
  /** Regions in which the leg is out of sync. */
  outOfSyncRegions: maybeCount,
  /** Those of them in which it has missed no write, and only waits to be compared. */
  unconfirmedRegions: maybeCount,
  /** It answers reads much later than another leg. Null: the mirror is not active. */
  slow: nullable(flag),
  /** How long its reads take while it is slow. */
  slowReadMs: maybeCount,
};
export type LegReadings = {
  readonly [Key in keyof typeof LEG_READINGS]: ValueOf<(typeof LEG_READINGS)[Key]>;
};

/** For a leg that no engine uses. */
export const NO_READINGS: LegReadings = {
  readErrors: null,
  writeErrors: null,
  syncErrors: null,
  flushErrors: null,
  checksumErrors: null,
  healedBlocks: undefined,
  damagedRanges: [],
  damage: { wrong: [], suspect: [], unreadable: [] },
  failedBlocks: undefined,
  healingStopped: false,
  outOfSyncRegions: null,
  unconfirmedRegions: null,
  slow: null,
  slowReadMs: null,
};

/** The readings that follow from the record of damage of a leg. */
export function damageReadings(
  record: LegDamage,
): Pick<LegReadings, 'damagedRanges' | 'damage' | 'failedBlocks' | 'healingStopped'> {
  const { wrong, suspect, unreadable } = record;
  return {
    damagedRanges: doubtedBytes(record),
    damage: { wrong, suspect, unreadable },
    failedBlocks: record.failedBlocks || undefined,
    healingStopped: stopsHealing(record),
  };
}

const legStatus = converted(
  object({
    index: count,
    path: text,
    offsetBytes: count,
    /** As it was when the leg last worked. Null: a file, a remote leg, or the disk does not tell. */
    disk: nullable(diskName),
    /** It was added or replaces another leg, and its first copy has not ended. */
    joining: flag,
    /** Source of recovery, and of reads from regions that are out of sync. */
    primary: flag,
    state: oneOf(...Object.values(LEG_STATE_OF_LETTER), ...OUT_OF_SERVICE),
    letter: oneOf('A', 'F', 'D', 'S', 'R', 'U'),
    ...LEG_DIAGNOSIS,
    ...LEG_READINGS,
    cause,
    /** Its path leads elsewhere, and the mirror still uses the file or device that it has open. */
    usesOld: flag,
    /** Null: a local leg, or an inactive mirror. */
    connection: nullable(legConnection),
    /** The checksums that its server keeps. Absent: it has none, or does not answer. */
    sums: optional(legSums),
    /** The copy of the checksums on the leg. Absent: there are no checksums, or the leg cannot be asked. */
    checksumCopy: optional(checksumCopy),
  }),
  (leg, at) => {
    const isOffline = leg.letter === 'D' && OUT_OF_SERVICE.some((state) => state === leg.state);
    return isOffline ? leg : checkState(leg, LEG_STATE_OF_LETTER[leg.letter], at);
  },
);
export type LegStatus = ValueOf<typeof legStatus> & {
  /** All errors of its disk that this machine has counted. Nothing resets it. Absent: none. */
  readonly lifetimeErrors?: number;
};

/** Returns true if the engine sends requests to the leg. */
export function isOnline({ state }: LegStatus): boolean {
  return !OUT_OF_SERVICE.some((offline) => offline === state);
}

const logStatus = converted(
  object({
    type: oneOf('core', 'disk', 'etcd'),
    path: nullable(text),
    state: oneOf(...Object.values(LOG_STATE_OF_LETTER)),
    letter: oneOf('A', 'D', 'F', 'U'),
    cause,
  }),
  (log, at) => checkState(log, LOG_STATE_OF_LETTER[log.letter], at),
);
export type LogStatus = ValueOf<typeof logStatus>;

/** State and letter must agree. */
function checkState<Part extends { readonly state: string; readonly letter: string }>(
  part: Part,
  expected: string,
  at: string,
): Part {
  if (part.state === expected) return part;
  throw new JsonFault(`${at}.state`, `is ${part.state}, but the letter is ${part.letter}`);
}

const recoveryStatus = object({
  active: flag,
  paused: flag,
  doneRegions: maybeCount,
  totalRegions: count,
  bytesPerSecond: maybeAmount,
  etaSeconds: maybeAmount,
  throttle,
});

/** Without an engine. */
export const NO_RECOVERY = {
  active: false,
  paused: false,
  bytesPerSecond: null,
  etaSeconds: null,
  throttle: null,
};

/** The counts are those of this session. */
const checksumStatus = object({
  /** The bytes of the mirror that have a checksum. */
  coveredBytes: count,
  /** Kept for scripts: 0, or null while the mirror is active. `coveredBytes` includes the undecided blocks. */
  hintedBytes: maybeCount,
  healedBlocks: maybeCount,
  /** Kept for scripts. Only a daemon up to 0.9.0 counts any. */
  outdatedBlocks: maybeCount,
  healingStopped: flag,
  /** Present while a leg has `LegDamage.isRescued`. Blocks are then healed only on request. Scripts know this name. */
  awaitsCheck: optional(flag),
  /** Present if checksums were lost in this activation: in how many pages of their file. */
  lostPages: optional(count),
  /** Why the checksums cannot be used or stored; null: they can. */
  problem: nullable(text),
});

const ioName = oneOf('fs', 'uring');
export type IoName = ValueOf<typeof ioName>;

const slowRecord = oneOf('log', 'checksums');
export type SlowRecord = ValueOf<typeof slowRecord>;

const ioStatus = object({
  backend: nullable(ioName),
  /** Why this backend was selected, as a phrase. */
  backendReason: nullable(text),
  reads: maybeCount,
  writes: maybeCount,
  readBytes: maybeCount,
  writeBytes: maybeCount,
  flushes: maybeCount,
  logFlushes: maybeCount,
  logWriteBytes: maybeCount,
  connections: maybeCount,
  /** Present while clients mostly wait for the disk with that file, and not for the legs. */
  bottleneck: optional(slowRecord),
});
export type IoStatus = ValueOf<typeof ioStatus>;

/** An NBD client that uses the mirror. */
const connectedClient = object({
  /** HOST:PORT of a TCP client; null for a unix socket. */
  address: nullable(text),
  /** The program that connected to the unix socket; null: unknown, or in another container. */
  pid: nullable(count),
  command: nullable(text),
});
export type ConnectedClient = ValueOf<typeof connectedClient>;

/** A machine that uses a mirror whose log is in etcd. */
const nodeStatus = object({
  /** Its name in etcd. */
  node: text,
  host: text,
  /** Its names in the addresses of legs and of etcd, as far as it has told them. */
  addresses: listOf(text),
  /** False: its session has ended; the regions that it had marked will be copied. */
  alive: flag,
  /** The machine on which the status was asked for. */
  local: flag,
  markedRegions: count,
  /** Regions that it copies or compares. */
  claimedRegions: count,
});
export type NodeStatus = ValueOf<typeof nodeStatus>;

/** A machine that waits with `activate --standby`. */
const standby = object({
  node: text,
  host: text,
  local: flag,
  addresses: listOf(text),
  /** The units of `run` that it lacks, or `attach --follow`. With any, it does not count. */
  lacks: listOf(text),
});
export type Standby = ValueOf<typeof standby>;

export const isFit = ({ lacks }: Standby): boolean => lacks.length === 0;

/** For a mirror that is not active. */
export const NO_IO: IoStatus = {
  backend: null,
  backendReason: null,
  reads: null,
  writes: null,
  readBytes: null,
  writeBytes: null,
  flushes: null,
  logFlushes: null,
  logWriteBytes: null,
  connections: null,
  bottleneck: undefined,
};

export const mirrorStatus = object({
  name: text,
  active: flag,
  pid: maybeCount,
  health: oneOf('ok', 'degraded', 'failed', 'unknown'),
  verdict,
  activity: oneOf('idle', 'recovering', 'paused', 'checking'),
  /** It takes no writes, or will take none when it is activated. */
  readOnly: flag,
  sizeBytes: count,
  regionSizeBytes: count,
  regionCount: count,
  /** Of an inactive mirror: what the log says; null with a core log. */
  inSyncRegions: maybeCount,
  /** In sync but marked in the log: a write is or recently was in flight. */
  dirtyRegions: maybeCount,
  /** Equal on all legs and not dirty, but marked in the log because their extent is busy. */
  keptRegions: maybeCount,
  /** The busy extents. `keptRegions` are those of their regions that are in sync and not dirty. */
  keptRanges: byteRanges,
  recoveringRegions: maybeCount,
  /** Out of sync, and not only on offline or failing legs, so that recovery can copy them now. */
  recoverableRegions: maybeCount,
  /** Discarded by a file system, and not yet trimmed on the legs. */
  trimRegions: maybeCount,
  legs: listOf(legStatus),
  spares: listOf(spareStatus),
  /** Null unless a leg of an active mirror with spares is out. */
  takeover: nullable(takeoverStatus),
  log: logStatus,
  recovery: recoveryStatus,
  /** The current or last check of the legs; null if there was none. */
  check: nullable(checkStatus),
  /** Null: unknown. */
  checkSchedule: nullable(checkSchedule),
  /** The jobs of this machine; null: there was none, and none is planned. */
  backup: nullable(backupStatus),
  /** Those of this machine; null: unknown. */
  hooks: nullable(listOf(hookStatus)),
  /** What has happened on this machine, until `acknowledge`. It does not count for the health. */
  incidents: listOf(incident),
  /** The number of alerts that a hook has still to deliver. */
  undeliveredAlerts: count,
  /** Why files of the mirror in the state directory cannot be read or written. */
  recordErrors: listOf(text),
  /** Regions in which a check found that the legs differ, and which were not repaired since. */
  mismatchedRegions: maybeCount,
  /** Regions in which the legs were not compared since `import`. */
  uncomparedRegions: count,
  /** Bytes that no leg can read; null: the mirror is not active. */
  unreadableRanges: nullable(byteRanges),
  /** Bytes that were given up. Reads fail until they are written. */
  lostRanges: byteRanges,
  /** See `Grade`. They are unknown while `legs.damage` is. */
  unverifiedRanges: byteRanges,
  interruptedRanges: byteRanges,
  /** Null: they are off. */
  checksums: nullable(checksumStatus),
  /** True if a leg has them, apart from those of the last minutes. Absent: there are none, or that is unknown. */
  checksumsSurviveSystemDisk: optional(flag),
  /** The latest regions in which blocks were healed, in this session. */
  healedRanges: byteRanges,
  /** NBD URIs. */
  exports: listOf(text),
  /** The NBD clients that use the mirror, one for each connection; null: unknown. */
  clients: nullable(listOf(connectedClient)),
  /** Empty unless the log is in etcd. */
  nodes: listOf(nodeStatus),
  standbys: listOf(standby),
  /** Null: the log is elsewhere, or no daemon has examined etcd. */
  etcd: nullable(etcdStatus),
  /** Found by the daemon. They do not count for the health. */
  risks: listOf(risk),
  io: ioStatus,
  /** The problem and the next step; both empty if there is none. */
  attention: object({ status: text, action: text }),
  /** The steps of `attention.action`. */
  advice: adviceSteps,
  /** The ids of all problems that are known, the most urgent first; see diagnosis.ts. */
  problems: listOf(text),
  /** Those that cannot be ruled out. */
  unknownProblems: listOf(text),
  /** The keys whose null, false, 0 or empty list does not mean "none"; see `UnknownKey`. */
  unknown: listOf(text),
});
export type MirrorStatus = Omit<ValueOf<typeof mirrorStatus>, 'legs'> & {
  readonly legs: readonly LegStatus[];
  /** The release of the daemon that has answered. Absent if it is that of this program. */
  readonly daemonRelease?: string | undefined;
  /** Found by the machine that asks; absent if there is none. They do not count for the health. */
  readonly obstacles?: readonly Obstacle[];
};

/** Why a protection that is switched on would not help. */
export interface Obstacle {
  readonly protection: 'checksums' | 'alerts' | 'backups';
  /** `sendmail is missing`, `on the disk of a leg` */
  readonly text: string;
  readonly remedy: string;
}

/** A key of the status, or `KEY.PART` for a part of its value or of each of its items. */
export type UnknownKey =
  | keyof ObservedStatus
  | `checkSchedule.${'everySeconds' | 'lastCompleteAt'}`
  | `backup.${'running' | 'lastSuccess' | 'failures' | 'overdue'}`
  | `hooks.${'runningSeconds' | 'failure'}`
  | 'checksums.coveredBytes'
  | 'legs.damage';

export function isUnknown({ unknown }: Pick<MirrorStatus, 'unknown'>, key: UnknownKey): boolean {
  return unknown.includes(key);
}

export type Health = MirrorStatus['health'];
export type Activity = MirrorStatus['activity'];

/** The block device, or the file of nbdfuse, that `attach` provides. */
export interface AttachedDevice {
  readonly device: string;
  readonly mountPoint: string | null;
  /** Others have written while the device was waiting, so its requests fail. */
  readonly stale?: true;
}

/** An activation that has locked its mirror, and cannot serve it yet. */
export const waitingActivation = object({
  pid: count,
  /** `activate --standby`. Other activations give up after some seconds. */
  standby: flag,
  /** What it waits for. */
  kind: oneOf('machine', 'leg', 'etcd'),
  /** The name of the host, the path of the leg, or `etcd`. */
  name: text,
  /** Follows "waits": `for etcd: no answer from etcd`. */
  reason: text,
  /** What ends the wait; empty if nothing needs to be done. */
  action: text,
  /** The steps of `action`. */
  advice: adviceSteps,
});
export type WaitingActivation = ValueOf<typeof waitingActivation>;
export type WaitCause = Omit<WaitingActivation, 'pid' | 'standby'>;

/** What the tools know: the daemon's status, and what other programs have made of the mirror. */
export type ObservedStatus = MirrorStatus & {
  readonly attached: AttachedDevice | null;
  /** On this machine. */
  readonly waiting: WaitingActivation | null;
  /** On this machine: from an activation, or the boot if its service is enabled, until a deactivation. */
  readonly shouldBeActive: boolean;
  /** The enabled unit of systemd; null: there is none. */
  readonly service: string | null;
  /** Those that were connected when the daemon of this machine ended, and may wait for it. Absent: none. */
  readonly waitingClients?: readonly ConnectedClient[];
};

export interface FileSystemSpace {
  readonly usedBytes: number;
  /** Without the blocks that are reserved for root, as in `df`. */
  readonly freeBytes: number;
}

/** A recording or a log does not know the attachment. `space`: of the file system that is mounted there. */
export type ShownStatus = MirrorStatus &
  Partial<Pick<ObservedStatus, 'attached'>> & { readonly space?: FileSystemSpace | undefined };

export interface StatusDocument {
  readonly schema: typeof STATUS_SCHEMA;
  /** RFC 3339. */
  readonly observedAt: string;
  readonly mirrors: readonly ObservedStatus[];
  /** The legs that this machine serves. Absent if there are none, or mirrors were named. */
  readonly servedLegs?: readonly ServedLegStatus[];
  /** Mirrors whose status cannot be read, usually because of a damaged definition. */
  readonly invalid: readonly {
    readonly name: string;
    readonly error: { readonly code: string; readonly message: string; readonly hint: string };
  }[];
}
