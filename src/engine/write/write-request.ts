/**
 * A client's write and its parts: the request, its pieces, and the operations on the legs.
 *
 *   request          ├──────────────────────────────────────────┤
 *   regions          │ dirty │ clean │ recovering │ nosync │ …
 *   pieces           ├───────────────┤├──────────┤├─────────────┤
 *                       continues       delayed       continues
 *   leg operations   each piece: one for each run of regions in which the leg is not behind
 *
 * A region that is being recovered or checked delays only its own piece. The request is answered
 * when all pieces have ended. `zero` and `discard` are writes in every respect.
 */
import type { ByteRange } from '../../core/byte-ranges.ts';
import type { Sum } from '../../core/sums.ts';
import type { LegIndex, RegionIndex } from '../../core/units.ts';
import type { ZoneWrite } from '../checksums/journal/open-zones.ts';
import type { IoOutcome, MergedSums, WriteInput } from '../input.ts';
import type { OrderedWrite } from './write-order.ts';

/** `retry`: the request was not carried out and is to be submitted again. */
export type WriteOutcome = IoOutcome | 'retry';

export class WriteRequest {
  readonly input: WriteInput;
  readonly first: RegionIndex;
  readonly last: RegionIndex;
  /** The time of its arrival. */
  readonly since: number;
  piecesLeft = 0;
  outcome: WriteOutcome = 'ok';
  /**
   * A leg was behind in a region of this request when its piece ended; recovery may have
   * copied it since. Or it has replaced lost bytes.
   */
  isDegraded = false;
  /** It overwrites blocks that the servers of all current legs have rejected. */
  replacesRejected = false;
  /** `LegSet.cacheLosses` when the first leg operation started; before that -1. */
  cacheLossesAtStart = -1;

  /** Called instead of a reply, for a trim. */
  ended: ((isDone: boolean) => void) | null = null;

  /** Its late operations that have not ended (filling-legs.ts). */
  lateCount = 0;
  /** One of them has failed, so its device may still use the payload. */
  hasLateFailure = false;
  /** Names the payload, if the request was answered while late operations used it. */
  keptAs: number | null = null;

  constructor(input: WriteInput, first: RegionIndex, last: RegionIndex, since: number) {
    this.since = since;
    this.input = input;
    this.first = first;
    this.last = last;
  }
}

export class WritePiece implements OrderedWrite<WritePiece> {
  readonly request: WriteRequest;
  readonly first: RegionIndex;
  readonly last: RegionIndex;
  /** In bytes of the mirror. */
  readonly offset: number;
  readonly length: number;
  blockers = 0;
  followers: WritePiece[] | null = null;
  /** The log epoch that must be durable before the legs are written. */
  epoch = 0;
  operationsLeft = 0;
  failedOperations: LegWrite[] | null = null;
  /** For the blocks with a checksum of which it replaces a part. */
  merges: readonly BlockMerge[] | null = null;
  /** Keeps its zones open, from before the legs are written until they have answered. */
  zoneWrite: ZoneWrite | null = null;
  /** That of its records in the journal; 0: it has none yet. */
  ticket = 0;

  constructor(
    request: WriteRequest,
    first: RegionIndex,
    last: RegionIndex,
    offset: number,
    length: number,
  ) {
    this.request = request;
    this.first = first;
    this.last = last;
    this.offset = offset;
    this.length = length;
  }
}

/** What the legs have in a block of which a piece replaces a part (checksums/block-merges.ts). */
export interface BlockMerge {
  readonly block: ByteRange;
  readonly region: RegionIndex;
  readonly expected: Sum;
  readonly reads: (MergedSums & { readonly leg: LegIndex })[];
}

/** The operation on one leg that writes the regions `first` to `last` of a piece. */
export interface LegWrite {
  readonly type: 'write';
  readonly piece: WritePiece;
  readonly leg: LegIndex;
  readonly first: RegionIndex;
  readonly last: RegionIndex;
  outcome: IoOutcome;
  /** The piece has gone on without it. */
  isLate?: true;
}
