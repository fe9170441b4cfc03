/**
 * The inputs of the engine: requests of clients and the administrator, completed operations, and
 * time. Nothing else influences the engine, so a recorded list of inputs replays a run exactly.
 */

import type { ByteRange, ByteRanges } from '../core/byte-ranges.ts';
import type { Sum, Sums, Verdict } from '../core/sums.ts';
import type { ByteCount, ByteOffset, LegIndex, RegionIndex } from '../core/units.ts';
import type { CheckTally } from '../schema/check-report.ts';
import type { Grade } from '../schema/damage-record.ts';
import type { Throttle } from '../schema/throttle.ts';
import type { LegMask } from './leg-mask.ts';
import type { RegionNews } from './log/dirty-log.ts';

/**
 * Identifies a client's request until its `reply`; a small number, chosen by the caller, reused.
 */
export type RequestId = number;
/**
 * Identifies a read or write of one leg until it completes; a small number, chosen by the engine,
 * reused.
 */
export type OperationId = number;

/** The result of an operation. After a failure the leg may contain any part of the data written. */
export type IoOutcome = 'ok' | 'failed' | 'noSpace';

/**
 * `unreadable`: the leg answers that it cannot read some sector. `rejected`: the same, because the sector
 * fails a checksum of that leg. `undecided`: the same, but a crash of its server may explain that. `damaged`: a
 * block fails the checksum of the mirror. `failed`: any other error.
 */
export type SectorRead = 'ok' | 'unreadable' | 'rejected' | 'undecided' | 'damaged' | 'failed';

/** The three requests that change data. All are marked in the log, ordered and mirrored alike. */
export type WriteVerb = 'write' | 'zero' | 'discard';

export interface WriteInput {
  readonly kind: WriteVerb;
  readonly request: RequestId;
  readonly offset: ByteOffset;
  readonly length: ByteCount;
  readonly fua: boolean;
  /** For `zero`: the range may become a hole. */
  readonly mayPunch: boolean;
  /** For `write` with checksums: those of the whole blocks of the payload. */
  readonly sums?: Sums | undefined;
}

/** A discard that promises no zeroes (free-space/). The caller has answered it already. */
export interface FreeInput {
  readonly kind: 'free';
  readonly offset: ByteOffset;
  readonly length: ByteCount;
  /** The legs are to discard its whole regions, in the background. */
  readonly trims: boolean;
}

/** The `request` of a write that trims free space. It has no client, and gets no reply. */
export const TRIM_REQUEST = -1 as RequestId;

/** Asks which bytes are holes. Ends with `statusReply`. */
export interface StatusInput {
  readonly kind: 'blockStatus';
  readonly request: RequestId;
  readonly offset: ByteOffset;
  readonly length: ByteCount;
  readonly runsMax: number;
}

/** From the start of a range on; they may end before it does. Empty: unknown, so all is data. */
export type HoleRuns = readonly { readonly length: number; readonly hole: boolean }[];

export type Input =
  /**
   * Ranges are not empty and lie within the mirror; others break an invariant. With checksums, reads
   * are whole blocks.
   */
  | {
      readonly kind: 'read';
      readonly request: RequestId;
      readonly offset: ByteOffset;
      readonly length: ByteCount;
      /** The bytes that the client gets, if it has asked for parts of blocks. */
      readonly wanted?: ByteRange | undefined;
    }
  | WriteInput
  | FreeInput
  /** A leg gains nothing from trims, so those that wait are dropped. */
  | { readonly kind: 'endTrims' }
  | StatusInput
  | { readonly kind: 'legMapped'; readonly operation: OperationId; readonly runs: HoleRuns }
  /** `isInternal`: no client gets the reply. */
  | {
      readonly kind: 'flush';
      readonly request: RequestId;
      readonly isInternal?: boolean | undefined;
    }
  | {
      readonly kind: 'legOperationEnded';
      readonly operation: OperationId;
      readonly outcome: IoOutcome;
      /** How long a read took, if that was measured. */
      readonly tookMs?: number | undefined;
      /** With checksums: those of the data that was read. */
      readonly sums?: Sums | undefined;
      /** The read has failed only because the server of the leg awaits a decision on one of its blocks. */
      readonly isUndecided?: boolean | undefined;
    }
  | { readonly kind: 'legFlushEnded'; readonly leg: LegIndex; readonly outcome: IoOutcome }
  /** `tookMs`: how long a write with marks took, if that was measured. */
  | { readonly kind: 'logWriteEnded'; readonly outcome: IoOutcome; readonly tookMs?: number }
  /** Before `logWriteEnded` of a slow log: its next write may wait for marks until `endGathering`. */
  | { readonly kind: 'gatherMarks' }
  | { readonly kind: 'endGathering' }
  /** Other nodes have claimed these regions, or have tried to. */
  | { readonly kind: 'logWanted'; readonly regions: readonly RegionIndex[] }
  /** The shared log has made one of `Engine.equalLegs` the primary. The engine follows if it still is one. */
  | { readonly kind: 'logMovedPrimary'; readonly leg: LegIndex }
  /** Other nodes have changed the shared log. */
  | { readonly kind: 'logNews'; readonly news: readonly RegionNews[] }
  | { readonly kind: 'stateWritten'; readonly outcome: IoOutcome }
  | {
      readonly kind: 'copyEnded';
      readonly region: RegionIndex;
      /** The source could not be read; the content of the targets is unknown. */
      readonly readFailed: boolean;
      /** The copy has stopped at data that fails the effect's `sums`, or on which a server awaits a decision. */
      readonly isDamaged?: boolean | undefined;
      /** The copy has stopped before it overwrote data that the server of a target rejects. */
      readonly isUnexplained?: boolean | undefined;
      /** Those of the data, if the effect had `sums` and all of it was copied. */
      readonly sums?: Sums | undefined;
      readonly failedTargets: LegMask;
    }
  | {
      readonly kind: 'transferEnded';
      readonly region: RegionIndex;
      /** Unless it is `ok`, no target was written. */
      readonly read: SectorRead;
      /** No target was written, because a version that had to be saved could not be. */
      readonly isUnsaved?: boolean | undefined;
      readonly failedTargets: LegMask;
    }
  | { readonly kind: 'surveyEnded'; readonly region: RegionIndex; readonly survey: LegSurvey }
  /** So many bytes at the start of the range are a hole on all of the legs; 0 if one cannot tell. */
  | { readonly kind: 'holeFound'; readonly length: number }
  | { readonly kind: 'sumsEnded'; readonly operation: OperationId; readonly outcome: IoOutcome }
  /** `sums` null: the read has failed. */
  | {
      readonly kind: 'sumsMerged';
      readonly operation: OperationId;
      readonly sums: MergedSums | null;
    }
  | { readonly kind: 'erasWritten'; readonly outcome: IoOutcome }
  | LegChange
  | {
      readonly kind: 'compareEnded';
      readonly region: RegionIndex;
      readonly unreadable: LegMask;
      /** The server of one of them has rejected a block, and can give its verdicts to a survey. */
      readonly isRejected?: boolean | undefined;
      /** Among the legs that could be read; null: they are equal. */
      readonly difference: RegionDifference | null;
      /** They differed, and were equal when they were read again. */
      readonly wasMisread?: boolean | undefined;
    }
  /** `busyMs`: for how long clients kept the mirror busy since the previous tick (`BusyTimer`). */
  | { readonly kind: 'tick'; readonly now: number; readonly busyMs?: number | undefined }
  | AdminRequest;

/** What happens to a leg by itself. */
export type LegChange =
  /**
   * The leg accepts no operations from now on. Those in flight end soon, some with an error. Writes
   * that timed out may still reach the device, so `legOnline` follows only after they have ended.
   */
  | {
      readonly kind: 'legOffline';
      readonly leg: LegIndex;
      /** An operation timed out. */
      readonly isLate?: boolean;
    }
  | { readonly kind: 'legOnline'; readonly leg: LegIndex }
  /**
   * An unknown part of the leg's data is gone. As after `legOffline`, the leg accepts no operations;
   * `legOnline` follows after the effect `restoreLeg`.
   */
  | { readonly kind: 'legLostData'; readonly leg: LegIndex }
  /**
   * The leg has lost writes that were not flushed, without a failed flush: its host was restarted.
   * `isCertain` false: it may have.
   */
  | { readonly kind: 'legLostCache'; readonly leg: LegIndex; readonly isCertain: boolean };

/** What becomes of the bytes that no leg can read. */
export type BytesRequest =
  /** A leg that stayed online is back at its path, and may have the unreadable bytes. */
  | { readonly kind: 'retryUnreadable' }
  /** The administrator gives up these bytes, as far as no leg can read them. */
  | { readonly kind: 'acceptLoss'; readonly ranges: ByteRanges }
  /** Takes those of the bytes that are unreadable from a leg that is behind. */
  | { readonly kind: 'takeStaleBytes'; readonly leg: LegIndex; readonly ranges: ByteRanges };

export type AdminRequest =
  | { readonly kind: 'pauseRecovery' }
  | { readonly kind: 'resumeRecovery' }
  | { readonly kind: 'throttleRecovery'; readonly throttle: Throttle }
  | { readonly kind: 'startCheck'; readonly check: CheckRequest }
  | { readonly kind: 'keepMarked'; readonly bytes: number }
  | { readonly kind: 'throttleCheck'; readonly throttle: Throttle }
  | { readonly kind: 'stopCheck' }
  | BytesRequest
  /** The administrator has seen the blocks with this grade, and keeps them as they are. */
  | { readonly kind: 'acceptGrade'; readonly grade: Grade }
  /** The administrator knows that the leg failed: writes are no longer blocked because of it. */
  | { readonly kind: 'acceptLegFailure'; readonly leg: LegIndex; readonly staysHeld?: boolean }
  /**
   * Answers all blocked writes with `retry`, as dm does when it suspends without a flush. The
   * caller submits them again, to this engine or to the one that replaces it.
   */
  | { readonly kind: 'returnBlockedWrites' }
  /** Fails blocked writes, and from now on each write that would be blocked. */
  | { readonly kind: 'failBlockedWrites' }
  /** The log's device can be written again, or was replaced: the engine writes the whole log. */
  | { readonly kind: 'reattachLog' }
  /**
   * No more requests follow. The engine finishes, flushes, clears the log, and answers `stopped`.
   */
  | { readonly kind: 'stop' };

export interface CheckRequest {
  /** Damage is recorded, but not healed. */
  readonly onlyLooks?: boolean | undefined;
  /** The check was interrupted, and waits instead of leaving out the legs that are not ready yet. */
  readonly awaitsLegs?: boolean | undefined;
  /** The first region to compare. */
  readonly next: RegionIndex;
  /** The region after the last one. */
  readonly end: number;
  /** Mismatches are repaired from this leg, which becomes the primary; null: report them only. */
  readonly repairFrom: LegIndex | null;
  /** Without `repairFrom`: blocks are repaired where checksums or most legs say which is right. */
  readonly repairs?: boolean | undefined;
  /** Their servers verify each block by a checksum from before the check. */
  readonly provenLegs?: readonly LegIndex[] | undefined;
  readonly throttle: Throttle;
  /** Results from before the check was interrupted. */
  readonly before: CheckTally;
}

/** The range from the first to the last sector that differs on any leg, in bytes of the mirror. */
export interface RegionDifference {
  readonly offset: number;
  readonly length: number;
  /** Hashes of that range, one for each leg. */
  readonly hashes: readonly { readonly leg: LegIndex; readonly sha256: string }[];
}

/** What legs contain in a range of whole blocks. */
export interface LegSurvey {
  /** They are left out below. */
  readonly unreadable: readonly LegIndex[];
  /** For each block in which the legs are equal; null: the range is a hole on all of them. */
  readonly sums: Sums | null;
  /** The other blocks, counted from the start of the range. */
  readonly differences: readonly {
    readonly block: number;
    readonly versions: readonly BlockVersion[];
  }[];
  /** Only if a server has rejected a block: what each server that can tell says about each block of its leg. */
  readonly verdicts?:
    | readonly { readonly leg: LegIndex; readonly blocks: ArrayLike<Verdict> }[]
    | undefined;
}

/** The sum of a block as it was read, and with a part of a write laid over it. */
export interface MergedSums {
  readonly before: Sum;
  readonly after: Sum;
}

/** These legs have the same bytes in a block. */
export interface BlockVersion {
  readonly legs: readonly LegIndex[];
  readonly sum: Sum;
}
