/**
 * The effects of the engine: operations that the caller carries out, replies to clients, and
 * events.
 *
 * The caller starts them in the order given, possibly after further steps, and reports completions
 * through `step`. Two orders matter, and the engine enforces both by waiting for a completion: a
 * region's mark is durable in the log before the legs are written, and the legs are flushed before
 * the region is cleared in the log.
 */

import type { ByteRange, ByteRanges } from '../core/byte-ranges.ts';
import type { Sums } from '../core/sums.ts';
import type { ByteCount, ByteOffset, LegIndex, RegionIndex } from '../core/units.ts';
import type { KeepReason } from '../schema/account.ts';
import type { CheckTally, Damage } from '../schema/check-report.ts';
import type { Grade, LegDamage } from '../schema/damage-record.ts';
import type { HoleRuns, OperationId, RegionDifference, RequestId, WriteVerb } from './input.ts';
import type { LegMask } from './leg-mask.ts';
import type { LegFault } from './leg-set.ts';
import type { LogWrite } from './log/dirty-log.ts';
import type { SpeedEvent } from './read/leg-speeds.ts';
import type { Overwrite } from './repair/overwrite.ts';

/** `retry`: the request was not carried out and is to be submitted again. */
export type ReplyOutcome = 'ok' | 'ioError' | 'noSpace' | 'retry';

/** The engine's part of the state file (schema/recorded-state.ts). */
export interface PersistentState {
  readonly primary: LegIndex;
  /** The legs that cannot take over (`Trust.staleLegs`). */
  readonly missing: LegMask;
  /** The primary has lost data, and no other leg is complete. */
  readonly hasLostPrimary: boolean;
  readonly logTrusted: boolean;
  /** See bad-bytes.ts. */
  readonly lost: ByteRanges;
  /** For each leg. */
  readonly damage: readonly LegDamage[];
  /** For each leg, see intact-ranges.ts; empty with a shared log. */
  readonly intact: readonly ByteRanges[];
  /** The undecided bytes (unsettled-regions.ts), under the name that the state file uses. */
  readonly hints: ByteRanges;
  /** See `Trust.differsInFreeSpace`. */
  readonly differsInFreeSpace?: true | undefined;
  readonly foreign?: StoredForeignBytes | undefined;
  /** See `Trust.isIncomplete`. */
  readonly isIncomplete?: true | undefined;
  readonly isOutdated?: true | undefined;
  /** See `Journal.isVoid`. */
  readonly isJournalVoid?: true | undefined;
}

/** See foreign-list.ts. */
export interface StoredForeignBytes {
  readonly ranges: ByteRanges;
  readonly legs: LegMask;
}

export type CheckEvent =
  | 'checkStarted'
  /** The leg to repair from is not in sync in every region, or cannot be recorded as the primary. */
  | 'checkRefused'
  | 'checkStopped'
  | 'checkFinished';

export type MirrorEvent =
  | { readonly event: 'inSync' }
  | { readonly event: 'legFailed'; readonly leg: LegIndex; readonly fault: LegFault }
  /** `regions`: those in which the leg was unconfirmed, if there are any. */
  | { readonly event: 'primaryMoved'; readonly leg: LegIndex; readonly regions?: number }
  | { readonly event: 'legOffline'; readonly leg: LegIndex; readonly isLate: boolean }
  | { readonly event: 'legOnline'; readonly leg: LegIndex }
  | { readonly event: 'legLostData'; readonly leg: LegIndex }
  | { readonly event: 'legLostCache'; readonly leg: LegIndex; readonly isCertain: boolean }
  | SpeedEvent
  | { readonly event: 'logFailed' }
  | { readonly event: 'logReattached' }
  /** The sectors of the region that the leg cannot read are rewritten. */
  | { readonly event: 'repair'; readonly leg: LegIndex; readonly region: RegionIndex }
  /** See bad-bytes.ts. */
  | {
      readonly event: 'bytesUnreadable' | 'bytesLost';
      readonly region: RegionIndex;
      readonly ranges: ByteRanges;
    }
  /** See verify-path.ts. */
  | {
      readonly event: 'damage';
      readonly region: RegionIndex;
      readonly damage: readonly Damage[];
      readonly isOfCheck: boolean;
    }
  /** See `HEALED_BLOCKS_MAX`. */
  | { readonly event: 'healingStopped' }
  /** The first of several failures to store the checksums, and the first success after them. */
  | { readonly event: 'sumsFailed' }
  | { readonly event: 'sumsStored' }
  | { readonly event: 'recoveryStarted'; readonly regions: number }
  | { readonly event: 'recoveryStalled'; readonly regions: number }
  /** All regions of the check before `next` are done. */
  | { readonly event: CheckEvent; readonly next: number; readonly tally: CheckTally }
  | {
      readonly event: 'mismatch';
      readonly region: RegionIndex;
      readonly difference: RegionDifference;
      /** The check passes the region to recovery. */
      readonly repairs: boolean;
    }
  /** See heal-path.ts. It precedes the overwrite of the other versions. */
  | { readonly event: 'versionsChosen'; readonly choices: readonly VersionChoice[] }
  /** These blocks are served from now on, although no checksum confirms them. */
  | { readonly event: 'blocksGraded'; readonly grade: Grade; readonly ranges: ByteRanges }
  /** See recheck-path.ts. */
  | { readonly event: 'mismatchesEnded'; readonly regions: readonly RegionIndex[] }
  /** The check could not read the region from these legs. */
  | {
      readonly event: 'unreadable';
      readonly region: RegionIndex;
      readonly legs: readonly LegIndex[];
    };

/** The part of a client's request that one leg carries out. Ends as `legOperationEnded`. */
interface LegOperation {
  readonly operation: OperationId;
  readonly request: RequestId;
  readonly leg: LegIndex;
  readonly offset: ByteOffset;
  readonly length: ByteCount;
  /** The first byte of this part in the request's buffer. */
  readonly bufferOffset: number;
}

export type Effect =
  /** `uncached`: the page cache may fail the sectors around a bad one, too. */
  | ({ readonly kind: 'readLeg'; readonly uncached: boolean } & LegOperation)
  | ({ readonly kind: 'writeLeg'; readonly verb: WriteVerb } & LegOperation & {
        readonly fua: boolean;
        readonly mayPunch: boolean;
      })
  /** Reads one block, and lays `part` of a write over it in memory. Ends as `sumsMerged`. */
  | ({ readonly kind: 'mergeBlock' } & Omit<LegOperation, 'bufferOffset'> & {
        readonly part: ByteRange;
        /** The first byte of `part` in the payload; null: the write has zeroes. */
        readonly bufferOffset: number | null;
      })
  /** Finds the holes of a leg. Ends as `legMapped`. */
  | ({ readonly kind: 'mapLeg'; readonly runsMax: number } & Omit<LegOperation, 'bufferOffset'>)
  | { readonly kind: 'statusReply'; readonly request: RequestId; readonly runs: HoleRuns }
  /** At most one in flight for each leg. Ends as `legFlushEnded`. */
  | { readonly kind: 'flushLeg'; readonly leg: LegIndex }
  /** At most one in flight. Ends as `logWriteEnded`. */
  | { readonly kind: 'writeLog'; readonly write: LogWrite }
  /** At most one in flight. Ends as `stateWritten`, once the state file is durable. */
  | { readonly kind: 'writeState'; readonly state: PersistentState }
  /** Copies a region, or with checksums a page of it. Ends as `copyEnded`. */
  | ({
      readonly kind: 'copyRegion';
      readonly region: RegionIndex;
      readonly source: LegIndex;
      readonly offset: ByteOffset;
      readonly length: ByteCount;
      /** Data that fails them is not written. Absent: any data, and no sums are computed. */
      readonly sums?: Sums;
      /** The targets are probably equal, so they are read, and get only the blocks that differ. */
      readonly compares?: true;
    } & Overwrite)
  /**
   * Reads a part of a region past the page cache, and writes it unless that fails. At most one in
   * flight for each region. Ends as `transferEnded`.
   */
  | ({
      readonly kind: 'transferSectors';
      readonly region: RegionIndex;
      /** Null: zeroes are written. */
      readonly source: LegIndex | null;
      readonly offset: ByteOffset;
      readonly length: ByteCount;
      readonly fua: boolean;
      /** Unless the data matches them, it is `damaged`, and not written. Null: any data. */
      readonly sums: Sums | null;
      /** The engine has judged the data, so the server of the source must not reject it. */
      readonly isRaw?: true;
    } & Overwrite)
  /**
   * Reads whole blocks from one or more legs. At most one in flight for each region, to which the
   * engine starts no write until `surveyEnded`.
   */
  | {
      readonly kind: 'surveyLegs';
      readonly region: RegionIndex;
      readonly legs: readonly LegIndex[];
      readonly offset: ByteOffset;
      readonly length: ByteCount;
      readonly uncached: boolean;
      /** False: the sums of equal blocks are not used, so remote legs need not send their data. */
      readonly needsSums: boolean;
    }
  /** At most one in flight; the range may be written meanwhile. Ends as `holeFound`. */
  | {
      readonly kind: 'findHole';
      readonly legs: readonly LegIndex[];
      readonly offset: ByteOffset;
      readonly length: ByteCount;
    }
  /** Reads from the file of the checksums. Ends as `sumsEnded`. */
  | {
      readonly kind: 'readSums';
      readonly operation: OperationId;
      readonly offset: number;
      readonly into: Uint8Array;
    }
  /**
   * At most one in flight for each purpose. `durable` holds for its own parts only; a `sync` has none, and
   * makes all earlier writes durable. Ends as `sumsEnded`.
   */
  | ({
      readonly kind: 'writeSums';
      readonly operation: OperationId;
      readonly purpose: 'table' | 'journal' | 'sync';
    } & Pick<LogWrite, 'parts' | 'durable'>)
  /** At most one in flight. Ends as `erasWritten`, once they are durable. */
  | ({ readonly kind: 'writeEras' } & Pick<LogWrite, 'parts'>)
  /** The engine starts no write to the region until `compareEnded`. */
  | {
      readonly kind: 'compareRegion';
      readonly region: RegionIndex;
      /** Two or more. */
      readonly legs: readonly LegIndex[];
      readonly offset: ByteOffset;
      readonly length: ByteCount;
    }
  /**
   * Gives a leg that has lost data its size again. Its content is irrelevant. Ends as `legOnline`, or
   * never if that fails.
   */
  | { readonly kind: 'restoreLeg'; readonly leg: LegIndex }
  | {
      readonly kind: 'reply';
      readonly request: RequestId;
      readonly outcome: ReplyOutcome;
      /** A leg is still being written from the payload, so that must stay as it is until `dropPayload`. */
      readonly keptAs?: number;
      /** Of a read: these bytes of the mirror are zeroes, whatever a leg has returned. */
      readonly zeroes?: ByteRanges;
    }
  /** `isReusable` is false if such a write has failed: after a timeout, its device may still use the payload. */
  | { readonly kind: 'dropPayload'; readonly keptAs: number; readonly isReusable: boolean }
  | { readonly kind: 'event'; readonly event: MirrorEvent }
  /**
   * Answers `stop`. `outOfSync`: the number of regions that stay dirty in the log for that reason.
   */
  | { readonly kind: 'stopped'; readonly logClean: boolean; readonly outOfSync: number };

const WRITES_LEG: Readonly<Record<Effect['kind'], boolean>> = {
  writeLeg: true,
  copyRegion: true,
  transferSectors: true,
  restoreLeg: true,
  readLeg: false,
  mergeBlock: false,
  mapLeg: false,
  statusReply: false,
  flushLeg: false,
  writeLog: false,
  writeState: false,
  surveyLegs: false,
  findHole: false,
  readSums: false,
  writeSums: false,
  writeEras: false,
  compareRegion: false,
  reply: false,
  dropPayload: false,
  event: false,
  stopped: false,
};

/** True if an effect of this kind can change the data or the size of a leg. */
export function writesLeg({ kind }: Effect): boolean {
  return WRITES_LEG[kind];
}

/** Neighbouring blocks in which the legs differ, and a leg with the version that is kept. */
export interface VersionChoice extends ByteRange {
  readonly kept: LegIndex;
  readonly why: KeepReason;
}
