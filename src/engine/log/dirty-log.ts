/**
 * The interface of dirty logs. A log performs no I/O: `takeWrite` returns what to write, and the
 * caller reports the result with `writeEnded`.
 *
 *   mark(r) ──▶ bit 0; must be durable before the write is sent to the legs
 *   clear(r) ─▶ bit 1; can be written at any time: if it is lost, the region is copied needlessly
 *
 * Invariants:
 * - `clear` does nothing unless the region is in sync, so a region that is out of sync is never
 *   clean;
 * - marks are not counted: after mark, mark, clear the region is clean;
 * - a mark is durable when the epoch that `mark` returned is at most `durableEpoch`.
 *
 * A log may be shared by several nodes (machines that use the mirror at the same time). Then it also
 * coordinates recovery, with the functions of dm's log interface that exist for this purpose:
 *
 *   claim ────▶ no other node writes to the region; their new writes wait until `complete`
 *   admits ───▶ no other node is copying the region
 *   complete ─▶ the region was copied; always before `clear`
 *   pass ─────▶ completes many regions without a claim, if no other node uses the mirror
 *
 * Source: Linux 6.12 include/linux/dm-dirty-log.h. There the log also tracks which regions are in
 * sync; here the engine does (engine/trust/sync-map.ts).
 */
import type { RegionCount, RegionIndex } from '../../core/units.ts';
import type { LegMask } from '../leg-mask.ts';

/** Counts log writes; a mark becomes durable with the write of its epoch. */
export type LogEpoch = number;

/** A region, and the legs that are out of sync there, as a bit mask. */
interface RegionLegs {
  readonly region: RegionIndex;
  readonly outOfSync: number;
}

/** What other nodes changed, or may have changed, in a region of a shared log. */
export interface RegionNews extends RegionLegs {
  /** False: legs that are out of sync only here are missing in `outOfSync`. */
  readonly isComplete: boolean;
  /** Those of `outOfSync` that have missed no write, except of nodes that still mark the region. */
  readonly unconfirmed?: number | undefined;
}

/**
 * Region rule 2: a region that is out of sync on any leg is never cleared. Its mark is all that
 * makes the next activation copy it; without it, a leg with old data would count as a good copy.
 */
export function mayClear(outOfSync: RegionLegs['outOfSync']): boolean {
  return outOfSync === 0;
}

/** The same legs for the regions from `region` to before `end`. */
export interface RunLegs extends RegionLegs {
  readonly end: number;
}

/** The result of a recovery. It counts only if the log has learned of no lost cache after the epoch `since`. */
export interface RecoveredRun extends RunLegs {
  readonly since: LogEpoch;
}

/** The changes of a shared log, which all take effect at the same time. No run leaves its chunk. */
export interface SharedChanges {
  readonly marks: readonly RegionIndex[];
  readonly clears: readonly RunLegs[];
  readonly claims: readonly RegionIndex[];
  /** Claims that end without a copy. */
  readonly releases: readonly RegionIndex[];
  readonly completes: readonly RecoveredRun[];
}

/** Bytes of the log device that must be written, as views into the log's own image. */
export interface LogWrite {
  readonly epoch: LogEpoch;
  /** Ascending, disjoint, each a whole number of the log device's blocks. */
  readonly parts: readonly { readonly offset: number; readonly bytes: Uint8Array }[];
  /** True if it contains marks: it must be flushed before the marked writes continue. */
  readonly durable: boolean;
  /** Written instead of `parts` by a shared log. */
  readonly changes?: SharedChanges;
}

/** What a kind of log can do. */
export interface LogTraits {
  /** Other nodes may write to the legs, and recover regions. */
  readonly hasOtherWriters: boolean;
  /** They may do so while this engine runs. */
  readonly isUsedByOthers?: boolean;
  /** It records which leg is behind in which region, instead of one bit for all legs. */
  readonly knowsMissedWrites: boolean;
  /** A mark that stays saves time (kept-extents.ts). */
  readonly keepsMarks: boolean;
}

export interface DirtyLog {
  readonly traits: LogTraits;
  readonly regionCount: RegionCount;
  /** Marks up to this epoch are durable. */
  readonly durableEpoch: LogEpoch;
  isClean(region: RegionIndex): boolean;
  /**
   * If a node has died with a mark there, and the region was not copied since: the legs that it may have written.
   * Only a shared log knows.
   */
  tornLegs?(region: RegionIndex): LegMask;
  cleanCount(): RegionCount;
  /**
   * Returns the epoch with which the mark becomes durable. It has passed if the bit was 0 on disk.
   */
  mark(region: RegionIndex): LogEpoch;
  /** `outOfSync`: the legs that are out of sync in the region, of which the `unconfirmed` have missed no write. */
  clear(region: RegionIndex, outOfSync: number, unconfirmed?: number): void;
  /**
   * The pause that pays for the clears since the previous call. A log for which they cost no more
   * than marks does not have this function.
   */
  takeClearCostMs?(): number;
  /** Kind of the unwritten changes: with marks, or clears only. */
  owes(): 'nothing' | 'clears' | 'marks';
  /**
   * Returns all changes since the last write, or null if there are none or a write is in flight.
   */
  takeWrite(): LogWrite | null;
  /** The changes of a failed write are returned again by the next `takeWrite`. */
  writeEnded(ok: boolean): void;
  /** True if writes to a region whose mark is durable may be sent to the legs. */
  admits(region: RegionIndex): boolean;
  /**
   * Asks for the right to copy a region without writes in flight. After `later`, ask again when the
   * log has been written; after `no`, another node uses the region.
   */
  claim(region: RegionIndex): 'yes' | 'no' | 'later';
  /** Ends the claim of a region. `outOfSync`: the legs that are still out of sync. */
  complete(region: RegionIndex, outOfSync: number): void;
  /** The regions are holes on all online legs. A log that needs no claims does not have this function. */
  pass?(run: RecoveredRun): void;
  /**
   * Schedules the whole log for writing, as after a resume, because the contents of the device are
   * unknown. Until it is written no mark is durable. Must not be called while a write is in flight.
   */
  rewrite(): void;
  /**
   * Returns a copy of the whole log with its header, as it is on the device after the write in
   * flight. A core log returns the equivalent image.
   */
  copy(): Uint8Array;
}
