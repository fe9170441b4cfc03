/**
 * Carries out writes.
 *
 *   begin ─▶ region being recovered or checked? ──yes──▶ delayed until that ends ──▶ begin
 *              │ no
 *            admit: count the write in its regions, mark them in the log
 *              │
 *            shares a block with an earlier write? ──yes──▶ waits for that write
 *              │ no
 *            mark durable? ──no──▶ waits for the log write
 *              │ yes
 *            its zone durably open? ──no──▶ waits for the journal of the checksums
 *              │ yes
 *            issue: write all online legs that are not behind ──▶ resolve failures
 *              │
 *            its checksums handed to the kernel, or with FUA durable ──▶ reply
 *
 * While a leg is offline, it falls behind in the written regions. If the primary is offline,
 * writes fail. A leg that is being filled falls behind in the same way while it stalls (filling-legs.ts).
 *
 * The legs to write are determined at `issue`, because they may change while the write waits. After
 * that they change only by a failure, because no region with a write in flight is copied.
 */

import { commonBytes, overlaps, wholeUnits } from '../../core/byte-ranges.ts';
import type { ByteCount, ByteOffset, LegIndex, RegionIndex } from '../../core/units.ts';
import { BLOCK_BYTES_MAX, byteCount, byteOffset } from '../../core/units.ts';
import { GRADES } from '../../schema/damage-record.ts';
import { partialBlocks } from '../checksums/sum-layout.ts';
import type { WriteSums } from '../checksums/write-sums.ts';
import { type IoOutcome, type OperationId, TRIM_REQUEST, type WriteInput } from '../input.ts';
import {
  has,
  intersection,
  type LegMask,
  legsOf,
  maskOf,
  NO_LEGS,
  union,
  without,
} from '../leg-mask.ts';
import type { LogPath } from '../log/log-path.ts';
import type { MirrorState } from '../mirror-state.ts';
import type { RecoveryScheduler } from '../recovery/recovery-scheduler.ts';
import type { RepairQueue } from '../repair/repair-queue.ts';
import type { StateWriter } from '../state-writer.ts';
import { BlockedWrites } from './blocked-writes.ts';
import type { FlushPath } from './flush-path.ts';
import { WriteOrder } from './write-order.ts';
import { type LegWrite, type WriteOutcome, WritePiece, WriteRequest } from './write-request.ts';

/** The parts of the engine that a write calls. */
interface WriteParts {
  readonly log: LogPath;
  readonly stateWriter: StateWriter;
  readonly flushes: FlushPath;
  readonly scheduler: RecoveryScheduler;
  readonly repair: RepairQueue;
  /** Null: the mirror has no checksums. */
  readonly sums: WriteSums | null;
}

export class WritePath {
  readonly #state: MirrorState;
  readonly #log: LogPath;
  readonly #stateWriter: StateWriter;
  readonly #flushes: FlushPath;
  readonly #scheduler: RecoveryScheduler;
  readonly #repair: RepairQueue;
  readonly #addOperation: (operation: LegWrite) => OperationId;
  readonly #sums: WriteSums | null;
  readonly #blocked: BlockedWrites;
  readonly #order: WriteOrder<WritePiece>;
  /** Remote legs first, so that their servers work while the local legs are written. */
  readonly #legOrder: readonly LegIndex[];
  readonly #streams = new WriteStreams();
  /** The pieces that `#startFollowers` has yet to start; null while it does not run. */
  #toStart: WritePiece[] | null = null;
  #keptPayloads = 0;

  constructor(
    state: MirrorState,
    { log, stateWriter, flushes, scheduler, repair, sums }: WriteParts,
    addOperation: (operation: LegWrite) => OperationId,
    remoteLegs: LegMask = NO_LEGS,
  ) {
    this.#legOrder = [...legsOf(remoteLegs), ...legsOf(without(state.syncMap.allLegs, remoteLegs))];
    this.#repair = repair;
    this.#state = state;
    this.#sums = sums;
    // No device has blocks larger than its regions.
    this.#order = new WriteOrder(Math.min(BLOCK_BYTES_MAX, state.geometry.regionBytes));
    this.#log = log;
    this.#stateWriter = stateWriter;
    this.#flushes = flushes;
    this.#scheduler = scheduler;
    this.#addOperation = addOperation;
    this.#blocked = new BlockedWrites(state);
  }

  /** Writes zeroes to whole regions, none of which delays writes. It does not matter whether that succeeds. */
  trim(offset: ByteOffset, length: ByteCount, ended: (isDone: boolean) => void): void {
    const options = { request: TRIM_REQUEST, fua: false, mayPunch: true };
    this.begin({ kind: 'discard', offset, length, ...options }, ended);
  }

  begin(input: WriteInput, ended: WriteRequest['ended'] = null): void {
    const { geometry, trust, sums, now } = this.#state;
    const { offset, length } = input;
    const first = geometry.regionOf(offset);
    const request = new WriteRequest(input, first, geometry.lastRegionOf(offset, length), now);
    request.ended = ended;
    this.#state.requestsInFlight += 1;
    this.#state.writesInFlight += 1;
    if (sums === null && !trust.damage.isEmpty) this.#beginOverDamage(request);
    else if (sums === null || trust.unsettled.isEmpty) this.#beginRequest(request);
    // Only the decision on a block shows which leg has the rest of it right.
    else
      this.#repair.whenDecided(partialBlocks(sums.layout, input), () =>
        this.#beginRequest(request),
      );
  }

  /**
   * In a cluster, only the servers have checksums. After a crash during this write, the record would overrule
   * them, and call the new data corrupt. So where all servers reject a block anyway, the record first changes
   * to a suspicion.
   */
  #beginOverDamage(request: WriteRequest): void {
    const state = this.#state;
    const { damage, syncMap, sectorBytes, geometry } = state;
    const whole = wholeUnits(request.input, sectorBytes, geometry.sizeBytes);
    const regions = damage.wrongIn(whole) === NO_LEGS ? [] : state.regionsOf(whole);
    for (const region of regions) {
      const legs = syncMap.currentLegs(region);
      const ranges = damage.rejectedByAll(commonBytes([whole], [state.rangeOf(region)]), legs);
      if (ranges.length === 0) continue;
      damage.onlySuspect(ranges, legs);
      request.replacesRejected = true;
    }
    if (!request.replacesRejected) this.#beginRequest(request);
    else this.#stateWriter.whenDamageWritten(() => this.#beginRequest(request));
  }

  #beginRequest(request: WriteRequest): void {
    const { log } = this.#state;
    const { first, input } = request;
    const { offset, length } = input;
    const pieces = this.#split(request);
    request.piecesLeft = pieces.length;
    // A trim predicts no write, so it marks no region that has data.
    const isOfClient = request.ended === null;
    const isSequential = isOfClient && this.#streams.isSequential(offset, length);
    if (isOfClient && !isSequential && !this.#log.hasFailed) this.#state.kept.noteWrite(first);
    const marksAhead = isSequential && log.isClean(request.last);
    for (const piece of pieces) this.beginPiece(piece);
    if (marksAhead) this.#markAhead(request);
  }

  /** Begins a new piece, or one that was delayed. */
  beginPiece(piece: WritePiece): void {
    if (this.#state.regionHash.delaysWrites(piece.first)) {
      this.#state.regionHash.delayWrite(piece.first, piece);
      return;
    }
    this.#admit(piece);
    this.#sums?.open(piece);
    if (this.#order.enter(piece)) this.#afterOrder(piece);
  }

  /** Continues pieces that waited for the log. */
  logWriteEnded(pieces: readonly WritePiece[], isMarked: boolean): void {
    for (const piece of pieces) {
      if (isMarked) this.#issue(piece);
      else this.#end(piece, 'failed');
    }
  }

  /** The number of writes that are blocked until the administrator accepts the failure of a leg. */
  get blockedCount(): number {
    return this.#blocked.count;
  }

  answerUnblocked(): void {
    for (const request of this.#blocked.takeUnblocked()) this.#answer(request);
  }

  /** Answers blocked writes with `retry`; `pieces` are blocked by the log. */
  returnBlocked(pieces: readonly WritePiece[]): void {
    for (const request of this.#blocked.takeAll()) this.#reply(request, 'retry');
    for (const piece of pieces) this.#end(piece, 'retry');
  }

  failBlocked(): void {
    for (const request of this.#blocked.close()) this.#reply(request, 'failed');
  }

  legWriteEnded(operation: LegWrite, outcome: IoOutcome): void {
    const { piece, leg } = operation;
    if (operation.isLate) {
      this.#endLate(operation, outcome);
      return;
    }
    if (outcome !== 'ok') {
      this.#state.members.recordError(leg, 'write');
      operation.outcome = outcome;
      piece.failedOperations ??= [];
      piece.failedOperations.push(operation);
    }
    piece.operationsLeft -= 1;
    if (piece.operationsLeft === 0) this.#endOperations(piece);
  }

  /** Ends the pieces that wait only for legs that are being filled, and have done so for too long. */
  passLateLegs(inFlight: readonly LegWrite[]): void {
    const { filling } = this.#state;
    const mayPass = (operation: LegWrite): boolean =>
      operation.isLate !== true &&
      has(filling.legsToPass(operation.piece.request.since), operation.leg) &&
      regionsOf(operation).every((region) => filling.mayMiss(region, operation.leg));
    const byPiece = new Map<WritePiece, LegWrite[]>();
    for (const operation of inFlight.filter(mayPass))
      byPiece.set(operation.piece, [...(byPiece.get(operation.piece) ?? []), operation]);
    for (const [piece, operations] of byPiece) {
      if (operations.length < piece.operationsLeft) continue;
      for (const operation of operations) this.#beginLate(operation);
      piece.operationsLeft = 0;
      this.#endOperations(piece);
    }
  }

  #beginLate(operation: LegWrite): void {
    const [legs, regions] = [maskOf(operation.leg), regionsOf(operation)];
    operation.isLate = true;
    operation.piece.request.lateCount += 1;
    this.#state.filling.beginLate(legs, regions);
    for (const region of regions) this.#state.missWrite(region, legs);
  }

  #endLate(operation: LegWrite, outcome: IoOutcome): void {
    const { members, marks, filling } = this.#state;
    const [legs, regions] = [maskOf(operation.leg), regionsOf(operation)];
    const { request } = operation.piece;
    if (outcome !== 'ok') {
      members.recordError(operation.leg, 'write');
      for (const region of regions) marks.recordFailedWrite(region, legs);
      request.hasLateFailure = true;
    }
    filling.endLate(legs, regions);
    request.lateCount -= 1;
    const { lateCount, keptAs, hasLateFailure } = request;
    if (lateCount === 0 && keptAs !== null)
      this.#state.emit({ kind: 'dropPayload', keptAs, isReusable: !hasLateFailure });
  }

  #endOperations(piece: WritePiece): void {
    const result = piece.failedOperations === null ? 'ok' : this.#resolveFailures(piece);
    piece.request.isDegraded ||= overlaps(this.#stateWriter.recordedLost, piece);
    if (result !== 'ok') this.#end(piece, result);
    else if (this.#sums === null) this.#endWritten(piece);
    else this.#sums.finish(piece, this.#endWritten);
  }

  readonly #endWritten = (piece: WritePiece): void => {
    const { badBytes, damage } = this.#state;
    badBytes.forgetUnreadable(piece);
    const isGraded = GRADES.some((grade) => overlaps(damage.graded(grade), piece));
    if (isGraded || overlaps(badBytes.lost, piece) || this.#replacesWrong(piece)) {
      this.#replaceBad(piece);
      return;
    }
    if (!damage.isEmpty) this.#forgetDamage(piece);
    this.#end(piece, 'ok');
  };

  #replacesWrong(piece: WritePiece): boolean {
    const { damage, syncMap } = this.#state;
    if (piece.request.replacesRejected) return true;
    if (damage.wrongIn(piece) === NO_LEGS) return false;
    return this.#state.regionsOf(piece).some((region) => {
      const [part = piece] = commonBytes([piece], [this.#state.rangeOf(region)]);
      return intersection(damage.wrongIn(part), syncMap.currentLegs(region)) !== NO_LEGS;
    });
  }

  #forgetDamage(piece: WritePiece): void {
    const state = this.#state;
    const { damage, syncMap } = state;
    if (union(damage.doubtedIn(piece), damage.unreadableIn(piece)) === NO_LEGS) return;
    for (const region of state.regionsOf(piece)) {
      const [part = piece] = commonBytes([piece], [state.rangeOf(region)]);
      damage.remove(part, syncMap.currentLegs(region));
    }
  }

  /**
   * Lost, wrong and graded bytes are as good as any when their new data is durable, and the state file says so.
   * The piece stays in flight meanwhile, because a salvage may still write zeroes there.
   */
  #replaceBad(piece: WritePiece): void {
    this.#flushes.flush((outcome) => {
      if (outcome === 'failed' || this.#mayBeLost(piece.request)) {
        this.#end(piece, 'failed');
        return;
      }
      this.#state.badBytes.forgetLost(piece);
      this.#forgetDamage(piece);
      this.#state.trust.endGrades(piece);
      this.#stateWriter.whenDamageWritten((isOk) => {
        this.#end(piece, isOk ? 'ok' : 'failed');
        this.#state.trust.rewritten.hurry();
      });
    });
  }

  /**
   * Splits a request into runs of regions that accept writes, and single regions that delay them.
   */
  #split(request: WriteRequest): WritePiece[] {
    const { geometry, regionHash } = this.#state;
    const waits = (region: RegionIndex): boolean => regionHash.delaysWrites(region);
    const { offset, length } = request.input;
    if (request.first === request.last) {
      return [new WritePiece(request, request.first, request.last, offset, length)];
    }
    const end = offset + length;
    const pieces: WritePiece[] = [];
    for (let first = request.first, from: number = offset; from < end; ) {
      let next = (first + 1) as RegionIndex;
      if (!waits(first)) {
        while (next <= request.last && !waits(next)) {
          next = (next + 1) as RegionIndex;
        }
      }
      const to = Math.min(end, next * geometry.regionBytes);
      pieces.push(new WritePiece(request, first, (next - 1) as RegionIndex, from, to - from));
      first = next;
      from = to;
    }
    return pieces;
  }

  #admit(piece: WritePiece): void {
    const { regionHash, log, syncMap, eras, kept, members } = this.#state;
    // Copies all over the mirror would complete no extent, and their claims would end those of other nodes.
    // But a write that is blocked by a failure waits for its copy.
    const hurriedLegs = kept.isWanted ? members.undecidedLegs : syncMap.allLegs;
    eras?.noteWrite(piece);
    for (let region = piece.first; region <= piece.last; region = (region + 1) as RegionIndex) {
      const epoch =
        regionHash.beginWrite(region) ?? regionHash.recordMark(region, log.mark(region));
      piece.epoch = Math.max(piece.epoch, epoch);
      if (intersection(syncMap.behindLegs(region), hurriedLegs) !== NO_LEGS)
        this.#scheduler.prioritize(region);
    }
  }

  /**
   * Marks the next regions of a stream as if they had been written, so that the sweep clears unused
   * marks.
   */
  #markAhead(request: WriteRequest): void {
    const { regionHash, log, syncMap, geometry } = this.#state;
    const first = request.last + 1;
    const zeroedRegions = request.input.kind === 'write' ? 0 : request.last - request.first;
    const wasWritten = (back: number): boolean =>
      back < first && regionHash.stateOf((first - 1 - back) as RegionIndex) === 'dirty';
    const ahead = regionsMarkedAhead(geometry.regionBytes, wasWritten, zeroedRegions);
    const end = Math.min(first + ahead, syncMap.regionCount);
    for (let region = first as RegionIndex; region < end; region = (region + 1) as RegionIndex) {
      if (!log.isClean(region) || regionHash.delaysWrites(region)) return;
      this.#state.marks.countAsWritten(region);
    }
  }

  #afterOrder(piece: WritePiece): void {
    const verdict = this.#log.admit(piece);
    if (verdict === 'yes') this.#issue(piece);
    if (verdict === 'no') this.#end(piece, 'failed');
  }

  #issue(piece: WritePiece): void {
    if (this.#sums === null) this.#issuePrepared(piece);
    else this.#sums.prepare(piece, this.#issuePrepared);
  }

  readonly #issuePrepared = (piece: WritePiece): void => {
    if (!this.#passOfflineLegs(piece)) {
      this.#end(piece, 'failed');
      return;
    }
    if (this.#state.filling.stalledLegs !== NO_LEGS) this.#passStalledLegs(piece);
    this.#writeLegs(piece);
  };

  #passStalledLegs(piece: WritePiece): void {
    const { filling, syncMap } = this.#state;
    for (const region of regionsOf(piece)) {
      for (const leg of legsOf(intersection(filling.stalledLegs, syncMap.currentLegs(region))))
        if (filling.mayMiss(region, leg)) this.#state.missWrite(region, maskOf(leg));
    }
  }

  #noteRewrite(piece: WritePiece): void {
    const { rewritten } = this.#state.trust;
    for (const region of this.#state.regionsOf(piece)) rewritten.noteWrite(region, piece);
  }

  #writeLegs(piece: WritePiece): void {
    this.#sums?.record(piece);
    const { syncMap, legs, trust } = this.#state;
    const { request } = piece;
    if (trust.mismatches.count > 0) this.#noteRewrite(piece);
    if (request.cacheLossesAtStart < 0) request.cacheLossesAtStart = legs.cacheLosses;
    for (const leg of this.#legOrder) {
      let region = piece.first;
      while (region <= piece.last) {
        const first = region;
        const isWritten = has(syncMap.currentLegs(region), leg);
        while (region <= piece.last && has(syncMap.currentLegs(region), leg) === isWritten) {
          region = (region + 1) as RegionIndex;
        }
        if (isWritten) this.#writeLeg(piece, leg, first, (region - 1) as RegionIndex);
      }
    }
  }

  /**
   * Offline legs fall behind in the regions of `piece`. Returns false if the primary is offline.
   */
  #passOfflineLegs({ first, last }: WritePiece): boolean {
    const { syncMap, legs } = this.#state;
    if (syncMap.onlineLegs === syncMap.allLegs) return true;
    if (!has(syncMap.onlineLegs, legs.primary)) return false;
    for (let region = first; region <= last; region = (region + 1) as RegionIndex) {
      const offline = without(syncMap.currentLegs(region), syncMap.onlineLegs);
      if (offline !== NO_LEGS) this.#state.missWrite(region, offline);
    }
    return true;
  }

  #writeLeg(piece: WritePiece, leg: LegIndex, first: RegionIndex, last: RegionIndex): void {
    const { regionBytes } = this.#state.geometry;
    const { input } = piece.request;
    const from = Math.max(piece.offset, first * regionBytes);
    const to = Math.min(piece.offset + piece.length, (last + 1) * regionBytes);
    piece.operationsLeft += 1;
    this.#state.emit({
      kind: 'writeLeg',
      verb: input.kind,
      operation: this.#addOperation({ type: 'write', piece, leg, first, last, outcome: 'ok' }),
      request: input.request,
      leg,
      offset: byteOffset(from),
      length: byteCount(to - from),
      bufferOffset: from - input.offset,
      fua: input.fua,
      mayPunch: input.mayPunch,
    });
  }

  /** Updates which legs are in sync after operations failed. Returns the outcome for the client. */
  #resolveFailures(piece: WritePiece): IoOutcome {
    const failures = piece.failedOperations ?? [];
    const allFailed = legsOfOperations(failures);
    // First, so that all regions are resolved with the same primary.
    if (has(allFailed, this.#state.legs.primary)) this.#state.members.movePrimary(allFailed);
    let outcome: IoOutcome = 'ok';
    for (let region = piece.first; region <= piece.last; region = (region + 1) as RegionIndex) {
      const here = failures.filter(({ first, last }) => first <= region && region <= last);
      if (here.length === 0 || this.#resolveFailure(region, legsOfOperations(here))) continue;
      outcome = here.every((failure) => failure.outcome === 'noSpace') ? 'noSpace' : 'failed';
    }
    return outcome;
  }

  /**
   * Handles a write to `region` that failed on the legs `failed`. If the primary was written, these
   * fall behind, and the write succeeds. Otherwise the write fails, and all legs but the primary fall
   * behind, so that all reads return the same data.
   */
  #resolveFailure(region: RegionIndex, failed: LegMask): boolean {
    const { syncMap, legs, marks } = this.#state;
    marks.recordFailedWrite(region, failed);
    const isWritten = !has(failed, legs.primary);
    const falling = isWritten ? failed : without(syncMap.allLegs, maskOf(legs.primary));
    this.#state.missWrite(region, falling);
    return isWritten;
  }

  #end(piece: WritePiece, outcome: WriteOutcome): void {
    const { regionHash, now, drainedRegions, syncMap, trust } = this.#state;
    if (piece.zoneWrite !== null) this.#sums?.abandon(piece);
    let isUnconfirmed = false;
    for (let region = piece.first; region <= piece.last; region = (region + 1) as RegionIndex) {
      if (regionHash.endWrite(region, now)) drainedRegions.push(region);
      isUnconfirmed ||= syncMap.unconfirmedLegs(region) !== NO_LEGS;
    }
    if (isUnconfirmed) trust.unflushedBlocks.add(piece);
    const { request } = piece;
    if (outcome !== 'ok' && request.outcome !== 'failed') request.outcome = outcome;
    request.piecesLeft -= 1;
    if (request.piecesLeft === 0) this.#answerUnlisted(request);
    else request.isDegraded ||= this.#hasLegBehind(piece);
    const followers = this.#order.leave(piece);
    if (followers.length > 0) this.#startFollowers(followers);
  }

  /** A loop, because each follower may fail immediately and let another start. */
  #startFollowers(followers: readonly WritePiece[]): void {
    const isStarting = this.#toStart !== null;
    this.#toStart ??= [];
    const stack = this.#toStart;
    for (const follower of followers.toReversed()) stack.push(follower);
    if (isStarting) return;
    while (stack.length > 0) this.#afterOrder(stack.pop() as WritePiece);
    this.#toStart = null;
  }

  /** After a crash, bytes that the state file lists as foreign would read as zeroes. */
  #answerUnlisted(request: WriteRequest): void {
    const isOfClient = request.ended === null;
    if (!isOfClient || !this.#state.trust.foreignBytes.list.isRecorded(request.input)) {
      this.#answer(request);
      return;
    }
    this.#stateWriter.whenDamageWritten((isDurable) => {
      if (isDurable) this.#answer(request);
      else this.#reply(request, 'failed');
    });
  }

  /** Before a degraded write is acknowledged, the state file must name the legs that are behind. */
  #answer(request: WriteRequest): void {
    request.isDegraded ||= this.#hasLegBehind(request);
    if (request.outcome !== 'ok' || !request.isDegraded) {
      this.#reply(request, request.outcome);
      return;
    }
    const verdict = this.#blocked.judge(request);
    if (verdict === 'fail') this.#reply(request, 'failed');
    if (verdict !== 'answer') return;
    if (this.#stateWriter.isUpToDate) {
      this.#reply(request, 'ok');
      return;
    }
    this.#stateWriter.whenWritten((isDurable) => {
      // Another leg may have failed meanwhile.
      if (isDurable) this.#answer(request);
      else this.#reply(request, 'failed');
    });
  }

  #hasLegBehind({ first, last }: WritePiece | WriteRequest): boolean {
    const { syncMap } = this.#state;
    for (let region = first; region <= last; region = (region + 1) as RegionIndex) {
      if (syncMap.behindLegs(region) !== NO_LEGS) return true;
    }
    return false;
  }

  #reply(request: WriteRequest, outcome: WriteOutcome): void {
    this.#state.requestsInFlight -= 1;
    this.#state.writesInFlight -= 1;
    if (request.ended !== null) {
      request.ended(outcome === 'ok');
      return;
    }
    const final = outcome === 'ok' && this.#mayBeLost(request) ? 'failed' : outcome;
    const reply = {
      kind: 'reply',
      request: request.input.request,
      outcome: final === 'failed' ? 'ioError' : final,
    } as const;
    if (request.lateCount > 0) {
      this.#keptPayloads += 1;
      request.keptAs = this.#keptPayloads;
    }
    this.#state.emit(request.keptAs === null ? reply : { ...reply, keptAs: request.keptAs });
  }

  /**
   * True if a primary may have lost the write in a failed flush. The error of that flush covers
   * only writes that were acknowledged before it.
   */
  #mayBeLost({ cacheLossesAtStart }: WriteRequest): boolean {
    return this.#state.members.hasLostWritesSince(cacheLossesAtStart);
  }
}

function regionsOf({ first, last }: WritePiece | LegWrite): RegionIndex[] {
  return Array.from({ length: last - first + 1 }, (_, index) => (first + index) as RegionIndex);
}

function legsOfOperations(operations: readonly LegWrite[]): LegMask {
  return operations.reduce((mask, { leg }) => union(mask, maskOf(leg)), NO_LEGS);
}

const AHEAD_AT_FIRST = { regions: 7, bytes: 16 * 1024 * 1024 };
const AHEAD_MAX = { regions: 256, bytes: 128 * 1024 * 1024 };
/** One discard can be longer than `AHEAD_MAX`. Clients wait while the engine marks these regions. */
const DISCARDS_AHEAD_MAX = { requests: 16, regions: 8192 };

/**
 * The number of regions after a sequential write that are marked with it, because each write of the
 * log flushes a disk. A fast stream gets as many as it has written since the sweep, so a crash copies
 * at most twice as much for it. `wasWritten(1)` is about the region before that of the write.
 * `zeroedRegions`: the length of the write if it is a discard or has zeroes, else 0.
 */
export function regionsMarkedAhead(
  regionBytes: number,
  wasWritten: (back: number) => boolean,
  zeroedRegions = 0,
): number {
  const within = ({ regions, bytes }: typeof AHEAD_MAX): number =>
    Math.min(regions, Math.floor(bytes / regionBytes));
  const { requests, regions } = DISCARDS_AHEAD_MAX;
  const most = Math.max(within(AHEAD_MAX), Math.min(requests * zeroedRegions, regions));
  let written = 0;
  while (written < most && wasWritten(written + 1)) written += 1;
  return Math.max(written, within(AHEAD_AT_FIRST));
}

const STREAMS_MAX = 8;

/** Detects sequential writes. Remembers the ends of the last `STREAMS_MAX` streams. */
export class WriteStreams {
  /** The offset at which the latest write of each stream has ended. */
  readonly #ends = new Float64Array(STREAMS_MAX).fill(-1);
  #oldest = 0;

  /** Records a write. Returns true if it begins where an earlier one ended. */
  isSequential(offset: number, length: number): boolean {
    for (let place = 0; place < STREAMS_MAX; place += 1) {
      if (this.#ends[place] !== offset) continue;
      this.#ends[place] = offset + length;
      return true;
    }
    this.#ends[this.#oldest] = offset + length;
    this.#oldest = (this.#oldest + 1) % STREAMS_MAX;
    return false;
  }
}
