/** The format of STATE_DIR/NAME.health: what this machine has reported about a mirror. */
import {
  count,
  flag,
  listOf,
  nullable,
  object,
  oneOf,
  optional,
  recordOf,
  text,
  type ValueOf,
} from '../core/json-reader.ts';
import { clockConflict } from './clock.ts';

const health = oneOf('ok', 'degraded', 'failed', 'unknown');
export type ReportedHealth = ValueOf<typeof health>;

/** What the hooks get of an event `health-changed`. */
export const ALERT_WORDS = { atMs: count, health, text, fields: recordOf(text) };

const alert = object({
  ...ALERT_WORDS,
  /** See `HealthSample`. */
  problems: listOf(text),
  /** The failed attempts to deliver it: always 0, because such an alert waits in NAME.trouble. */
  attempts: count,
});
export type Alert = ValueOf<typeof alert>;

const hookFailure = object({ command: text, at: text, reason: text });
export type HookFailure = ValueOf<typeof hookFailure>;

/** What is printed on a disk. The model or the serial number may be unknown. */
export interface DiskName {
  readonly model: string | null;
  readonly serial: string | null;
  /** Another disk of its machine has reported the same number, as those in cheap enclosures do. */
  readonly isSerialShared?: boolean | undefined;
  /** Only in a status: the disk is away, and the path of its leg leads to another one. */
  readonly isPathTaken?: boolean | undefined;
}

export const diskName = object<DiskName>({
  model: nullable(text),
  serial: nullable(text),
  isSerialShared: optional(flag),
  isPathTaken: optional(flag),
});

export const SERIAL_IS_SHARED = '(another disk has the same number)';

/** `path`: that of the leg on the disk. */
export function formatDisk(disk: DiskName, path: string): string {
  const { model, serial, isSerialShared, isPathTaken } = disk;
  const number = serial && `serial number ${serial}${isSerialShared ? ` ${SERIAL_IS_SHARED}` : ''}`;
  const other = isPathTaken && `not the disk that is ${path} now`;
  return [model, number, other].filter(Boolean).join(', ');
}

export const healthRecord = object({
  /** The definition's uuid; null: it could not be read. */
  uuid: nullable(text),
  /** The first activation, from which the first scheduled check is counted. */
  firstActiveMs: nullable(count),
  /** Absent unless a record of the mirror is ahead of the clock. */
  clockConflict: optional(clockConflict),
  /** When a read or a resync first found corruption. Absent once a complete check has followed. */
  corruptionFoundMs: optional(count),
  /** When the last automatic check that followed corruption ended. It limits how often they run. */
  corruptionCheckedMs: optional(count),
  /** See state-dir/disk-errors.ts. Absent: no disk has had an error. */
  lifetimeErrors: optional(recordOf(count)),
  /** True while a daemon serves the mirror, and after its crash. Ask `HealthFile.isLeftOpen` instead. */
  isOpen: flag,
  /** True from an activation, also one that fails, until a deactivation. */
  shouldBeActive: flag,
  /** Identifies the boot in which the mirror was last deactivated. */
  deactivatedIn: nullable(text),
  alert: nullable(alert),
  /** The commands of the last daemon for alerts. They are used if the settings cannot be read. */
  alertCommands: listOf(text),
  /** Of the commands whose last run has failed. */
  hookFailures: listOf(hookFailure),
  /** By the path of a leg: its disk when it was last opened. A dead disk no longer tells. */
  disks: recordOf(diskName),
  /**
   * By the uuid of a leg: the path under which this file, NAME.trouble and NAME.absent know it. Empty
   * without a state file.
   */
  legPaths: recordOf(text),
});
export type HealthRecord = ValueOf<typeof healthRecord>;

export const NO_HEALTH_RECORD: HealthRecord = {
  uuid: null,
  firstActiveMs: null,
  clockConflict: undefined,
  corruptionFoundMs: undefined,
  corruptionCheckedMs: undefined,
  lifetimeErrors: undefined,
  isOpen: false,
  shouldBeActive: false,
  deactivatedIn: null,
  alert: null,
  alertCommands: [],
  hookFailures: [],
  disks: {},
  legPaths: {},
};
