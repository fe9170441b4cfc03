/**
 * The definition of a mirror: what `create` writes and the administrator can change. It is part of the
 * mirror's record, and STATE_DIR/NAME.json is a copy in exactly this shape.
 */

import { FORMATS } from '../core/format-versions.ts';
import type { Reader, ValueOf } from '../core/json-reader.ts';
import { matching, nullable, object, text } from '../core/json-reader.ts';
import type { ByteCount, LegIndex } from '../core/units.ts';

export const DEFINITION_SCHEMA = FORMATS.definition.schema;

/** A file, block device or remote leg, and the byte at which the leg's data starts. */
export interface LegDefinition {
  /** Absolute path, or the normalized NBD URI of a remote leg. */
  readonly path: string;
  /** Multiple of 512. */
  readonly offsetBytes: ByteCount;
  /** Absent unless the leg is being added or replaced. */
  readonly stage?: LegStage;
  /**
   * Identifies the file or device whose content the administrator agreed to lose. Absent after the
   * first activation of the leg, which overwrites it.
   */
  readonly mayOverwrite?: string;
  /**
   * What the leg was when it was defined, until its first activation. Absent: it had no label, and
   * writes to it do not matter.
   */
  readonly seen?: SeenLeg;
  /**
   * The administrator took the leg offline, until `leg clear`. The mirror does not open it, and the
   * leg keeps the data of that moment.
   */
  readonly offline?: OfflineLeg;
  /** The local disk that was at the path when the leg was defined, until its first activation. */
  readonly definedOn?: DefinedDisk;
}

export interface DefinedDisk {
  /** See `LegRecord`. */
  readonly identity: string;
  /** See `Stamp.start`. */
  readonly start: string | null;
  /** Changes when the disk is unplugged, or the system is restarted. Null: that is not noticed. */
  readonly connection: string | null;
}

export interface SeenLeg {
  /** The mirror and generation of its label; null: it had none. */
  readonly label: string | null;
  /** See `LegRecord`. */
  readonly stamp: string | null;
}

export interface OfflineLeg {
  /** RFC 3339. */
  readonly since: string;
  /**
   * As in the state file, so that the decision follows a disk that gets another path. Null: there
   * was no state file.
   */
  readonly uuid: string | null;
}

/**
 * `joining`: out of sync in every region, whatever log and state file say. Cleared once both record
 * it. `leaving`: removed as soon as its replacement, the leg after it, is in sync.
 */
export type LegStage = 'joining' | 'leaving';

export type LegPlace = Pick<LegDefinition, 'path' | 'offsetBytes'>;

/** A file, disk or export that replaces a leg when one is out. The mirror does not open it before. */
export interface SpareDefinition extends LegPlace {
  readonly consent: SpareMark;
}

/**
 * Legs are identified by path and offset, because their indices change when legs are added or
 * removed.
 */
export function isSameLeg(one: LegPlace, other: LegPlace): boolean {
  return one.path === other.path && one.offsetBytes === other.offsetBytes;
}

/** `PATH`, or `PATH@OFFSET`, as commands take it; not quoted. */
export function formatPlace(place: {
  readonly path: string;
  readonly offsetBytes: number;
}): string {
  return place.offsetBytes === 0 ? place.path : `${place.path}@${place.offsetBytes}`;
}

/** True if one leg is all that the mirror has, or keeps when a replacement has ended. */
export function keepsOneLeg(legs: readonly { readonly stage?: LegStage | null }[]): boolean {
  return legs.filter(({ stage }) => stage !== 'leaving').length === 1;
}

export function formatOneLeg(name: string): string {
  return `one leg, so no redundancy; to add another: mirrorctl leg add ${name} NEW`;
}

export type LogDefinition =
  | { readonly type: 'core' }
  | {
      readonly type: 'disk';
      /** Absolute path of a file or block device. */
      readonly path: string;
      /** `create` made this file, so `remove` deletes it. */
      readonly ours: boolean;
    }
  /** Several machines can use the mirror; the URI of the etcd cluster with log and definition. */
  | { readonly type: 'etcd'; readonly uri: string };

/** The path or URI of the log; null: it is in memory. */
export function logPlaceOf(log: LogDefinition): string | null {
  if (log.type === 'core') return null;
  return log.type === 'disk' ? log.path : log.uri;
}

/** Overrides the log at the next activation: copy everything, or treat the legs as equal. */
export type SyncIntent = 'sync' | 'nosync' | null;

/**
 * How the next activation treats a log that does not fit the mirror: null refuses it; `accept` uses
 * its bits although it was written for another number of regions (the kernel does this after a
 * resize); `init` overwrites it with a new log, so that everything is copied.
 */
export type LogIntent = 'accept' | 'init' | null;

/**
 * Selects the leg that reads use in regions that are in sync; other regions are read from the
 * primary. `leg:N` prefers one leg.
 */
export type ReadPolicy = 'primary' | 'round-robin' | 'queue' | `leg:${number}`;
export const readPolicy = matching(
  /^(primary|round-robin|queue|leg:[0-8])$/,
  'primary, round-robin, queue or leg:N',
) as Reader<ReadPolicy>;

/**
 * How writes that need a log write are treated while the log cannot be written. `core`: they
 * succeed, and the next activation copies everything. `readonly`: they fail (dm's keep_log).
 * `hold`: they wait until the log is reattached.
 */
export const LOG_FAILURE_POLICIES = ['core', 'readonly', 'hold'] as const;
export type LogFailurePolicy = (typeof LOG_FAILURE_POLICIES)[number];

export interface MirrorDefinition {
  readonly schema: typeof DEFINITION_SCHEMA;
  readonly name: string;
  /** Random, set by `create`. Files of an earlier mirror with the same name have another one. */
  readonly uuid: string;
  readonly sizeBytes: ByteCount;
  readonly regionSizeBytes: ByteCount;
  /** Absent: 512. See sector-size.ts. */
  readonly sectorBytes?: number;
  /** One to nine, in the order of the dm table. */
  readonly legs: readonly LegDefinition[];
  /** In the order in which they are used. Absent if there are none. */
  readonly spares?: readonly SpareDefinition[];
  readonly log: LogDefinition;
  /**
   * The primary when the mirror was created or last changed; the state file has the current one.
   */
  readonly source: LegIndex;
  /** Applies once: the next activation resets it to null (dm repeats it at every resume). */
  readonly syncIntent: SyncIntent;
  /** Applies once, like `syncIntent`. */
  readonly logIntent: LogIntent;
  /** dm's feature argument. False: the primary never changes, and errors raise no event. */
  readonly handleErrors: boolean;
  /**
   * Writes that failed on a leg are not acknowledged until the administrator fails or clears the
   * leg.
   */
  readonly holdOnFailure: boolean;
  readonly onLogFailure: LogFailurePolicy;
  readonly readPolicy: ReadPolicy;
  /** Set by the first activation. From then on a missing state file is an error. */
  readonly hasRun?: true;
  /** Activations write neither legs nor log, until one is started with `--read-write`. */
  readonly readOnly: boolean;
}

/** A mirror's name is used as a file name, a socket name and an NBD export name. */
export const MIRROR_NAME_PATTERN = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;

/** What `set` can change in a definition. */
export type Policies = Pick<
  MirrorDefinition,
  'readPolicy' | 'onLogFailure' | 'holdOnFailure' | 'handleErrors' | 'readOnly'
>;

/**
 * What a spare was when the administrator agreed to overwrite it. The consent holds only while the
 * same medium has the same content (engine/identity/judge-spare.ts).
 */
export const spareMark = object(
  {
    /** See `LegRecord`. */
    identity: nullable(text),
    stamp: nullable(text),
    /** The uuids of mirror and leg in its label; null: it has none. */
    label: nullable(text),
    /** Type and UUID of a file system or the like; otherwise `empty`, `data` or `undetermined`. */
    content: text,
    /** Of its first bytes, where superblocks are; null for a remote spare. */
    digest: nullable(text),
  },
  'refuse',
);
export type SpareMark = ValueOf<typeof spareMark>;

/** The definition in which the leg at `index` is not taken offline. */
export function withLegOnline(definition: MirrorDefinition, index: number): MirrorDefinition {
  const { offline: _, ...leg } = definition.legs[index] as LegDefinition;
  return { ...definition, legs: definition.legs.with(index, leg) };
}
