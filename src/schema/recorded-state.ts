/**
 * The state file STATE_DIR/NAME.state.json: what a mirror must know after a crash beyond its dirty
 * log.
 *
 * The dirty log says in which regions the legs may differ, but not which leg is right. The state
 * file records:
 *
 * - `primary`: the leg that is in sync in every region; recovery copies from it.
 * - `missesSince`: the leg has missed an acknowledged write. The regions concerned are not clean in
 *   the log, so recovering all regions that are not clean brings the leg up to date. Until then it
 *   must not become the primary.
 * - `logTrusted`: false if the log could not be written at some point. Its clean bits may be wrong,
 *   so the next activation copies every region.
 * - `damage`: where a leg is known to be wrong or unreadable (damage-record.ts).
 * - `lost`: bytes that no leg could read. The legs have zeroes there, but reads must fail.
 *
 * The state file is durable before a write that makes a change necessary is acknowledged.
 *
 * It is committed together with the definition (state-dir/mirror-record.ts), and has the same legs.
 *
 * Without a state file of this mirror, the log is used as the kernel would use it, with the
 * definition's `source` as the primary.
 */
import type { ByteRanges } from '../core/byte-ranges.ts';
import { FORMATS } from '../core/format-versions.ts';
import { nullable, object, text } from '../core/json-reader.ts';
import type { ByteCount, LegIndex, RegionCount } from '../core/units.ts';
import type { LegDamage } from './damage-record.ts';
import { isSameLeg, type LegPlace } from './definition.ts';
import type { Lineage } from './lineage.ts';

export const STATE_FILE_SCHEMA = FORMATS.stateFile.schema;

/** `missesSince` of a leg that has not been part of any session. Sessions are counted from 1. */
export const NEVER_IN_SYNC = 0;

type Filling = Pick<LegRecord, 'missesSince' | 'unfilled'>;

export const isUnfilled = ({ missesSince, unfilled }: Filling): boolean =>
  missesSince === NEVER_IN_SYNC || unfilled === true;

/** False for a leg that has nothing of the mirror but what its first copy has brought. */
export const hasHadData = (record: Filling & Pick<LegRecord, 'isFormerCopy'>): boolean =>
  !isUnfilled(record) || record.isFormerCopy === true;

/** The legs that have had all data of the mirror at some time. */
export const onceCompleteLegs = (stateFile: StateFile | null): number[] =>
  (stateFile?.legs ?? []).flatMap((record, leg) => (isUnfilled(record) ? [] : [leg]));

export interface LegRecord extends LegPlace {
  /** Identifies the leg in its label. Another file or device at the same path gets another uuid. */
  readonly uuid: string;
  /** As in the leg's label; null: the leg has none. */
  readonly generation: number | null;
  /**
   * The session in which the leg missed the first write that it still lacks; null if it has missed none.
   */
  readonly missesSince: number | null;
  /**
   * Identifies the file or device that was last opened for this leg. Null before the first
   * activation.
   */
  readonly identity: string | null;
  /**
   * Changes with every write to the file or device. Null while the mirror uses the leg, and if the
   * system does not provide one. That of a disk may have notes (stamp-notes.ts).
   */
  readonly stamp: string | null;
  /** Where a leg that is out of sync has missed no write (engine/trust/intact-ranges.ts). Absent: nowhere. */
  readonly intact?: ByteRanges | undefined;
  /** The first copy to the leg has not ended. */
  readonly unfilled?: boolean | undefined;
  /** That copy overwrites earlier data of the mirror (engine/identity/former-copy.ts). */
  readonly isFormerCopy?: boolean | undefined;
  /** Absent if none is known. */
  readonly damage?: LegDamage | undefined;
  /** Something else could write to the leg while the mirror was using it. */
  readonly otherUse?: OtherUse | undefined;
  /** How the leg was connected when it was last opened. Absent for a local file. */
  readonly connection?: Connection | undefined;
  /** The last absence that the server of the leg has reported, and that was dealt with; see `FoundLeg`. */
  readonly absence?: string | undefined;
  /**
   * While this leg was away, the mirror went on with one that others may have written. So when it returns,
   * it is compared with that leg, and not overwritten (engine/identity/may-serve.ts).
   */
  readonly isWitness?: boolean | undefined;
  /** A remote leg has missed writes, but was complete when it was last seen (store/files/awaited-legs.ts). */
  readonly hasLeftComplete?: boolean | undefined;
  /** In `StateFile.foreign`, it may have what its disk held before it joined the mirror. */
  readonly hasForeignBytes?: boolean | undefined;
}

/** A disk keeps its cache for as long as this stays the same. */
export interface Connection {
  /** Linux's boot id, on the machine of the disk. */
  readonly boot: string;
  /** The `diskseq` of the disk. Null: it is a file, or Linux does not tell. */
  readonly sequence: string | null;
}

export const connection = object<Connection>({ boot: text, sequence: nullable(text) });

export interface OtherUse {
  /** For example `loop device /dev/loop3`. */
  readonly by: string;
  /** True if the leg was certainly written that way; false if it only may have been. */
  readonly isSure: boolean;
}

/** `use`: null if it has ended without a write. A write stays recorded until the leg is replaced. */
export function withOtherUse(stateFile: StateFile, leg: LegPlace, use: OtherUse | null): StateFile {
  const index = stateFile.legs.findIndex((record) => isSameLeg(record, leg));
  const record = stateFile.legs[index];
  if (record === undefined || record.otherUse?.isSure) return stateFile;
  const changed = { ...record, otherUse: use ?? undefined };
  return { ...stateFile, legs: stateFile.legs.map((one) => (one === record ? changed : one)) };
}

interface ForeignRanges {
  readonly ranges: ByteRanges;
  /** Of the first bytes of the mirror after a deactivation (store/files/foreign-evidence.ts). */
  readonly headHash?: string | undefined;
}

export interface StateFile extends Lineage {
  readonly schema: typeof STATE_FILE_SCHEMA;
  /** The definition's uuid. */
  readonly uuid: string;
  /** Counts activations, from 1. */
  readonly session: number;
  /** True while the mirror is active and after a crash, false after a deactivation. */
  readonly open: boolean;
  /** The file was copied while `open`, so the log may be an older copy. It lasts until the next activation. */
  readonly isCopy?: boolean | undefined;
  /** Index in `legs`. */
  readonly primary: LegIndex;
  /** In the order of the definition. */
  readonly legs: readonly LegRecord[];
  readonly logTrusted: boolean;
  /** The bytes that the administrator has given up; absent if there are none. */
  readonly lost?: ByteRanges | undefined;
  /** The bytes that await the decision after a crash (engine/trust/unsettled-regions.ts). Absent: none. */
  readonly hints?: ByteRanges | undefined;
  /** The journal of the checksums may lack flushed writes to those bytes. */
  readonly isIncomplete?: boolean | undefined;
  /** The legs are known to have been written there without the journal. */
  readonly isOutdated?: boolean | undefined;
  /** The journal may lack writes to the marked regions in these bytes, also in closed zones. Absent: none. */
  readonly unjournaled?: ByteRanges | undefined;
  /** The size before a resize, until an activation has nothing to copy. No vote chooses the bytes beyond it. */
  readonly grownFrom?: number | undefined;
  /** Legs were left out of sync where a file system has discarded. It changes only what `status` says. */
  readonly differsInFreeSpace?: boolean | undefined;
  /** Discarded bytes that no client has written since (engine/free-space/foreign-list.ts). Absent: none. */
  readonly foreign?: ForeignRanges | undefined;
  /** The engine has had checksums, so it is a loss if the next activation finds none. */
  readonly hasSums?: boolean | undefined;
  /** The hash of the log after the deactivation; null while the mirror is active. */
  readonly logHash: string | null;
  /** Identifies the file or disk to which the log was last written. Absent for a log in the state directory. */
  readonly logIdentity?: string | undefined;
  /** The size and region size for which the log was last written: the log does not contain them. */
  readonly sizeBytes: ByteCount;
  readonly regionSizeBytes: ByteCount;
  readonly regionCount: RegionCount;
}

/** The path of each leg, by its uuid. */
export function legPathsIn(
  stateFile: StateFile | null | undefined,
): Readonly<Record<string, string>> {
  return Object.fromEntries((stateFile?.legs ?? []).map(({ uuid, path }) => [uuid, path]));
}
