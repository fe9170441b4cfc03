/**
 * The engine: the rules of the mirror as a pure function. `step` takes one input and returns the
 * effects to carry out. It has no I/O, clock, randomness or promises, so the simulator can run it
 * in any order.
 *
 *   WritePath, ReadPath, FlushPath   client requests
 *   BlockStatus                      tells clients where the holes are
 *   LogPath, StateWriter             durable records: the dirty log and the state file
 *   RecoveryPath, CheckPath          copy and compare regions
 *   SharedHoles                      lets both pass the holes that all legs share
 *   RepairQueue                      locks regions for the check and the next four
 *   RecheckPath                      ends mismatches that were overwritten
 *   VerifyPath                       judges the versions that the legs have of a block
 *   HealPath                         records that judgement, and rewrites the losers
 *   SalvagePath                      moves single sectors between the legs
 *   FreeSpace, TrimPath              discards that promise no zeroes
 *   SweepPath                        clears regions in the log
 *
 * These parts share `MirrorState` and queue work for each other there. `step` processes the queues
 * until they are empty, so all invariants apply after each step.
 */

import { invariant } from '../core/invariant.ts';
import { SlotTable } from '../core/slot-table.ts';
import type { LegIndex } from '../core/units.ts';
import { namesBytes } from '../schema/damage-record.ts';
import { HealPath } from './checksums/heal-path.ts';
import { VerifyPath } from './checksums/verify-path.ts';
import { WriteSums } from './checksums/write-sums.ts';
import type { Effect, PersistentState } from './effect.ts';
import { FreeSpace } from './free-space/free-space.ts';
import { TrimPath } from './free-space/trim-path.ts';
import type { AdminRequest, BytesRequest, Input, LegChange } from './input.ts';
import { has, type LegMask, legsOf, maskOfLegs, NO_LEGS, without } from './leg-mask.ts';
import type { RegionNews } from './log/dirty-log.ts';
import { LogPath } from './log/log-path.ts';
import { SweepPath } from './log/sweep-path.ts';
import { type EngineOptions, MirrorState } from './mirror-state.ts';
import { BlockStatus } from './read/block-status.ts';
import { ReadBalancer } from './read/read-balancer.ts';
import { type LegRead, ReadPath } from './read/read-path.ts';
import { LogClaims } from './recovery/log-claims.ts';
import { RecoveryMonitor } from './recovery/recovery-monitor.ts';
import { RecoveryPath } from './recovery/recovery-path.ts';
import { RecoveryScheduler } from './recovery/recovery-scheduler.ts';
import { SharedHoles } from './recovery/shared-holes.ts';
import { CheckPath } from './repair/check-path.ts';
import { LostDataPath } from './repair/lost-data-path.ts';
import { RecheckPath } from './repair/recheck-path.ts';
import { RepairQueue } from './repair/repair-queue.ts';
import { SalvagePath } from './repair/salvage-path.ts';
import { Surveys } from './repair/surveys.ts';
import { StateWriter } from './state-writer.ts';
import { type FlushOutcome, FlushPath } from './write/flush-path.ts';
import { RecordWaits } from './write/record-waits.ts';
import { WritePath } from './write/write-path.ts';
import type { LegWrite } from './write/write-request.ts';

/** The requests of clients, and the answers of the legs to them. */
type RequestInput = Extract<
  Input,
  { request: unknown } | { kind: 'free' | 'endTrims' | 'legMapped' | `leg${string}Ended` }
>;
type RecordInput = Extract<
  Input,
  { kind: `log${string}` | 'gatherMarks' | 'endGathering' | 'stateWritten' | 'erasWritten' }
>;
type VerificationInput = Extract<
  Input,
  { kind: 'compareEnded' | 'surveyEnded' | 'holeFound' | `sums${string}` }
>;

export class Engine {
  readonly state: MirrorState;
  readonly recovery: RecoveryPath;
  readonly check: CheckPath;
  readonly repair: RepairQueue;
  readonly trims: TrimPath;
  readonly #freeSpace: FreeSpace;
  readonly #recoveryMonitor: RecoveryMonitor;
  readonly recordWaits = new RecordWaits();
  readonly #log: LogPath;
  readonly #stateWriter: StateWriter;
  readonly #writes: WritePath;
  readonly #salvage: SalvagePath;
  readonly #surveys: Surveys;
  readonly #holes: SharedHoles;
  readonly #sums: WriteSums | null;
  readonly #reads: ReadPath;
  readonly #blockStatus: BlockStatus;
  readonly #lostData: LostDataPath;
  readonly #flushes: FlushPath;
  readonly #sweep: SweepPath;
  readonly #operations = new SlotTable<LegRead | LegWrite>();
  #stopPhase: 'none' | 'draining' | 'sweeping' | 'swept' | 'flushingLog' | 'stopped' = 'none';

  constructor(options: EngineOptions) {
    const { recoveriesMax, readPolicy, remoteLegs } = options;
    const state = new MirrorState(options);
    const flushes = new FlushPath(state);
    const writer = new StateWriter(state);
    const log = new LogPath(state, writer, options.onLogFailure, (pieces, isMarked) =>
      this.#writes.logWriteEnded(pieces, isMarked),
    );
    const salvage = new SalvagePath(state, flushes, writer);
    const surveys = new Surveys(state);
    const verify = new VerifyPath(state, surveys, new HealPath(state, surveys, salvage, writer));
    const holes = new SharedHoles(state, options.holeRegionsMax);
    const workers = { verify, salvage, recheck: new RecheckPath(state, surveys, flushes) };
    const repair = new RepairQueue(state, log, workers);
    const scheduler = new RecoveryScheduler();
    const claims = new LogClaims(state, flushes);
    const recoveryParts = { ...workers, flushes, holes };
    const recovery = new RecoveryPath(state, scheduler, claims, recoveryParts, recoveriesMax);
    const add = (operation: LegWrite) => this.#operations.put(operation);
    const sums = state.sums && new WriteSums(state, state.sums, repair, remoteLegs);
    const { legCount, speeds } = state.legs;
    const balancer = new ReadBalancer(readPolicy, legCount, remoteLegs, speeds);
    this.state = state;
    this.recovery = recovery;
    this.repair = repair;
    const checkParts = { recovery, repair, verify, holes };
    this.check = new CheckPath(state, log, writer, checkParts, recoveriesMax);
    this.#flushes = flushes;
    this.#stateWriter = writer;
    this.#log = log;
    this.#salvage = salvage;
    this.#surveys = surveys;
    this.#holes = holes;
    this.#sums = sums;
    this.#sweep = new SweepPath(state, flushes, writer, log, sums);
    this.#recoveryMonitor = new RecoveryMonitor(state, recovery);
    const parts = { log, stateWriter: writer, flushes, scheduler, repair, sums };
    this.#writes = new WritePath(state, parts, add, remoteLegs);
    this.trims = new TrimPath(state, this.#writes);
    this.#freeSpace = new FreeSpace(
      state,
      { ...parts, trims: this.trims },
      options.freeMarginBytes,
    );
    this.#lostData = new LostDataPath(
      state,
      writer,
      (leg) => !salvage.isIdle || recovery.isCopyingFrom(leg),
    );
    this.#reads = new ReadPath(state, balancer, { repair, recovery }, writer, this.#operations);
    this.#blockStatus = new BlockStatus(state, recovery, remoteLegs);
    this.#start(options);
  }

  #start({ policy, predecessor }: EngineOptions): void {
    this.state.sums?.journal.attach({
      advancesItself: true,
      flushLegs: (ended) => this.#flushes.flushPromptly((outcome) => ended(outcome !== 'failed')),
      recordVoid: (recorded) => this.#stateWriter.whenDamageWritten(recorded),
    });
    this.recovery.setThrottle(policy.throttle);
    if (policy.isReadOnly) this.#stopRestoring();
    if (predecessor?.isDrained) this.#stateWriter.continueAfterReload();
  }

  /** Nothing is copied, rewritten or lengthened from now on, unless a request waits for it. */
  #stopRestoring(): void {
    this.recovery.pause();
    this.#lostData.stop();
  }

  /** Must be durable before the first request. Later changes are effects (`writeState`). */
  get persistentState(): PersistentState {
    return this.#stateWriter.current;
  }

  /**
   * The number of writes that wait for the administrator to accept a leg's failure or reattach the
   * log.
   */
  get blockedWrites(): number {
    return this.#writes.blockedCount + this.#log.blockedCount;
  }

  /** The legs that could replace the primary now without any effect on the data. A repair relies on the primary. */
  get equalLegs(): LegMask {
    const { members, legs, syncMap, trust, damage } = this.state;
    if (
      this.#stopPhase === 'stopped' ||
      this.check.repairsFromPrimary ||
      trust.mismatches.count > 0
    )
      return NO_LEGS;
    const equal = legs.withoutErrors(without(members.successors, syncMap.incompleteLegs));
    const isSound = (leg: LegIndex): boolean =>
      !namesBytes(damage.of(leg)) && !has(damage.heldLegs, leg);
    return maskOfLegs(legsOf(equal).filter(isSound));
  }

  get isLogIdle(): boolean {
    return this.#log.isIdle;
  }

  get logHasFailed(): boolean {
    return this.#log.hasFailed;
  }

  /** The last attempt to store the checksums has failed, so no region is cleared. */
  get hasUnstoredSums(): boolean {
    return this.state.sums?.journal.isVoid === true;
  }

  /** The caller may modify the returned array. */
  step(input: Input): Effect[] {
    return this.stepAll([input]);
  }

  /** Returns the effects of one step for each input, in order. */
  stepAll(inputs: readonly Input[]): Effect[] {
    for (const input of inputs) {
      this.#apply(input);
      this.#processQueues();
    }
    // All writes of the batch share one write of the journal.
    if (this.#stopPhase !== 'stopped') this.state.sums?.journal.advance();
    const { effects } = this.state;
    this.state.effects = [];
    return effects;
  }

  #apply(input: Input): void {
    switch (input.kind) {
      case 'read':
      case 'blockStatus':
      case 'legMapped':
        this.#applyToReads(input);
        break;
      case 'write':
      case 'zero':
      case 'discard':
        this.#recordClientRequest();
        this.#freeSpace.noteWrite(input);
        this.#writes.begin(input);
        break;
      case 'flush':
        this.#recordClientRequest();
        this.#freeSpace.noteFlush();
        this.#flush(input);
        break;
      case 'free':
        this.#freeSpace.free(input);
        break;
      case 'endTrims':
        this.trims.clear();
        break;
      case 'legOperationEnded':
        this.#legOperationEnded(input);
        break;
      case 'legFlushEnded':
        this.#legFlushEnded(input);
        break;
      default:
        this.#applyToUpkeep(input);
    }
  }

  #applyToUpkeep(input: Exclude<Input, RequestInput>): void {
    switch (input.kind) {
      case 'logWriteEnded':
      case 'gatherMarks':
      case 'endGathering':
      case 'logNews':
      case 'logMovedPrimary':
      case 'logWanted':
      case 'stateWritten':
      case 'erasWritten':
        this.#applyToRecords(input);
        break;
      case 'copyEnded':
      case 'transferEnded':
        this.#copyEnded(input);
        break;
      case 'legOffline':
      case 'legOnline':
      case 'legLostData':
      case 'legLostCache':
        this.#legChanged(input);
        break;
      case 'compareEnded':
      case 'surveyEnded':
      case 'holeFound':
      case 'sumsEnded':
      case 'sumsMerged':
        this.#applyToVerification(input);
        break;
      case 'tick':
        this.#tick(input.now, input.busyMs);
        break;
      default:
        this.#applyAdminRequest(input);
    }
  }

  #applyToReads(input: Extract<Input, { kind: 'read' | 'blockStatus' | 'legMapped' }>): void {
    if (input.kind !== 'legMapped') this.#recordClientRequest();
    if (input.kind === 'legMapped') this.#blockStatus.legMapped(input.operation, input.runs);
    else if (input.kind === 'blockStatus') this.#blockStatus.begin(input);
    else this.#reads.begin(input.request, input.offset, input.length, input.wanted);
  }

  #copyEnded(input: Extract<Input, { kind: 'copyEnded' | 'transferEnded' }>): void {
    if (input.kind === 'copyEnded') this.recovery.copyEnded(input);
    else this.#salvage.transferEnded(input);
    this.#afterCopy();
  }

  /** Some copies end with a flush. */
  #legFlushEnded({ leg, outcome }: Extract<Input, { kind: 'legFlushEnded' }>): void {
    const { claimedCount } = this.recovery;
    this.#flushes.legFlushEnded(leg, outcome);
    if (this.recovery.claimedCount < claimedCount) this.#afterCopy();
  }

  #afterCopy(): void {
    // Other nodes may make the target the primary once it has been flushed, not before.
    if (this.state.log.traits.hasOtherWriters) this.#stateWriter.writeSoon();
    this.#writes.answerUnblocked();
  }

  #applyToVerification(input: VerificationInput): void {
    if (input.kind === 'compareEnded') this.check.compareEnded(input);
    else if (input.kind === 'surveyEnded') this.#surveys.ended(input.region, input.survey);
    else if (input.kind === 'holeFound') this.#holeFound(input.length);
    else if (input.kind === 'sumsMerged') this.#sums?.merges.ended(input.operation, input.sums);
    else this.state.sums?.file.ended(input.operation, input.outcome);
  }

  #holeFound(length: number): void {
    this.#holes.found(length);
    // As after a copy.
    if (this.state.log.traits.hasOtherWriters) this.#stateWriter.writeSoon();
    if (length > 0 && this.recovery.isRunning) this.#sweep.makeRoom();
  }

  #applyToRecords(input: RecordInput): void {
    if (input.kind === 'logWriteEnded' && input.tookMs) this.state.kept.noteMarkTime(input.tookMs);
    if (input.kind === 'stateWritten') this.#stateWriter.writeEnded(input.outcome === 'ok');
    else if (input.kind === 'erasWritten') this.state.eras?.writeEnded(input.outcome === 'ok');
    else if (input.kind === 'logWriteEnded') this.#log.writeEnded(input.outcome);
    else if (input.kind === 'logNews') this.#learn(input.news);
    else if (input.kind === 'logWanted') this.state.kept.giveWay(input.regions);
    else if (input.kind === 'logMovedPrimary') this.#followPrimary(input.leg);
    else if (input.kind === 'gatherMarks') this.#log.gatherMarks();
    else this.#log.endGathering();
  }

  #followPrimary(leg: LegIndex): void {
    if (leg === this.state.legs.primary || !has(this.equalLegs, leg)) return;
    this.state.members.setPrimary(leg);
    this.#stateWriter.writeSoon();
  }

  #learn(news: readonly RegionNews[]): void {
    const { syncMap } = this.state;
    const [incomplete, behind] = [syncMap.incompleteLegs, syncMap.legsBehind];
    for (const one of news) this.state.learn(one);
    this.#log.continueWrites();
    for (const { region } of news) this.recovery.learn(region);
    if (without(behind, syncMap.legsBehind) !== NO_LEGS) this.#stateWriter.writeSoon();
    if (without(incomplete, syncMap.incompleteLegs) !== NO_LEGS)
      this.state.members.reportIfInSync();
  }

  #legChanged(change: LegChange): void {
    const { leg } = change;
    switch (change.kind) {
      case 'legOffline':
        this.state.members.setOffline(leg, change.isLate === true);
        break;
      case 'legOnline':
        // A new engine is told of each leg, also of those that were never away.
        if (!has(this.state.syncMap.onlineLegs, leg) || this.state.legs.letter(leg) === 'F')
          this.state.badBytes.retry();
        this.state.members.setOnline(leg);
        this.recovery.retryFailed();
        this.repair.legOnline(leg);
        break;
      case 'legLostData':
        this.#lostData.legLostData(leg);
        break;
      case 'legLostCache':
        this.#flushes.legLostCache(leg, change.isCertain);
        break;
    }
  }

  #tick(now: number, busyMs: number | undefined): void {
    this.state.now = Math.floor(now);
    this.state.clientLoad.tick(this.state.now, busyMs);
    this.#sampleWaits();
    this.state.sums?.journal.tick(this.state.now);
    this.#passLateLegs();
    this.recovery.tick();
    this.check.tick();
    this.repair.tick();
    this.#stateWriter.tick();
    if (this.#stopPhase !== 'none') return;
    this.#sweep.tick();
    this.#freeSpace.tick();
  }

  /** A shared log is on no disk of this machine. */
  #sampleWaits(): void {
    const { now, requestsInFlight, log, sums } = this.state;
    const awaitingLog = log.traits.hasOtherWriters ? 0 : this.#log.waitingCount;
    this.recordWaits.sample(now, requestsInFlight, awaitingLog, sums?.journal.waitingCount ?? 0);
  }

  #passLateLegs(): void {
    const { filling } = this.state;
    filling.tick(this.recovery.isPaused);
    if (filling.legs === NO_LEGS) return;
    this.#writes.passLateLegs(this.#operations.values().filter((one) => one.type === 'write'));
    this.recovery.passLateLegs();
    this.#flushes.tick();
  }

  #applyAdminRequest(request: AdminRequest): void {
    switch (request.kind) {
      case 'acceptLegFailure':
        this.state.members.acceptFailure(request.leg, request.staysHeld);
        this.#writes.answerUnblocked();
        break;
      case 'acceptGrade':
        this.state.damage.endGrade(request.grade);
        this.#stateWriter.whenDamageWritten(() => {});
        break;
      case 'returnBlockedWrites':
        this.#writes.returnBlocked(this.#log.takeBlocked());
        break;
      case 'failBlockedWrites':
        this.#failBlockedWrites();
        break;
      case 'reattachLog':
        this.#log.reattach();
        break;
      case 'keepMarked':
        this.state.kept.limitBytes = request.bytes;
        break;
      case 'pauseRecovery':
        this.recovery.pause();
        break;
      case 'resumeRecovery':
        if (this.#stopPhase !== 'none' || this.state.isReadOnly) break;
        this.recovery.resume();
        this.repair.resume();
        break;
      case 'throttleRecovery':
        this.recovery.setThrottle(request.throttle);
        break;
      case 'startCheck':
        if (this.#stopPhase === 'none') this.check.start(request.check);
        break;
      case 'throttleCheck':
        this.check.setThrottle(request.throttle);
        break;
      case 'stopCheck':
        this.check.stop();
        break;
      case 'retryUnreadable':
      case 'takeStaleBytes':
      case 'acceptLoss':
        this.#salvageAgain(request);
        break;
      case 'stop':
        this.#beginStop();
        break;
    }
  }

  #salvageAgain(request: BytesRequest): void {
    const { badBytes } = this.state;
    switch (request.kind) {
      case 'retryUnreadable':
        if (badBytes.unreadable.length === 0) return;
        this.repair.retryUnreadable();
        break;
      case 'takeStaleBytes':
        this.repair.replaceUnreadable(badBytes.choose(request));
        break;
      case 'acceptLoss':
        this.repair.replaceUnreadable(badBytes.accept(request.ranges));
        break;
    }
    this.recovery.retryFailed();
  }

  #beginStop(): void {
    this.check.stop();
    this.#stopRestoring();
    this.repair.stop();
    this.#failBlockedWrites();
    if (this.#stopPhase === 'none') this.#stopPhase = 'draining';
  }

  #failBlockedWrites(): void {
    this.#log.failBlocked();
    this.#writes.failBlocked();
  }

  #recordClientRequest(): void {
    invariant(this.#stopPhase === 'none', 'a request arrived after stop');
    this.state.clientLoad.recordRequest();
  }

  #legOperationEnded(input: Extract<Input, { kind: 'legOperationEnded' }>): void {
    const { outcome, tookMs } = input;
    const operation = this.#operations.take(input.operation);
    if (operation.type === 'read' && outcome === 'ok' && tookMs !== undefined) {
      this.#reads.recordTime(operation, tookMs);
    }
    if (operation.type === 'write') {
      this.#writes.legWriteEnded(operation, outcome);
      this.#reads.legWriteEnded(operation);
    } else {
      this.#reads.legReadEnded(operation, input);
    }
  }

  #flush({ request, isInternal }: Extract<Input, { kind: 'flush' }>): void {
    this.state.requestsInFlight += 1;
    const reply = (isRecorded: boolean) => {
      this.state.requestsInFlight -= 1;
      const isDurable = isRecorded && !this.state.members.hasLostPrimary;
      this.state.emit({ kind: 'reply', request, outcome: isDurable ? 'ok' : 'ioError' });
    };
    // The journal is synced while the legs are flushed.
    const journal = this.state.sums?.journal;
    const ticket = journal?.store(true) ?? 0;
    const afterJournal = (): void => this.#stateWriter.whenWritten(reply);
    const ended = (outcome: FlushOutcome): void => {
      if (outcome === 'failed') reply(false);
      else if (journal === undefined) afterJournal();
      else journal.whenStored(ticket, true, afterJournal);
    };
    if (isInternal) this.#flushes.flush(ended);
    else this.#flushes.flushForClient(ended);
  }

  #processQueues(): void {
    const { state } = this;
    state.sums?.journal.resumeWaiting();
    state.members.replaceOfflinePrimary();
    this.#freeSpace.followPrimary();
    this.#lostData.advance();
    this.#advanceLocks();
    do {
      this.#beginReleasedWrites();
      this.recovery.startCopies();
    } while (state.releasedWrites.length > 0);
    this.#recoveryMonitor.update();
    if (!this.recovery.isPaused) this.trims.advance();
    if (this.#stopPhase === 'none') this.#sweep.flushCompletedLegs();
    if (this.#stopPhase !== 'stopped') this.#stateWriter.startWrite();
    this.#log.startWrite();
    if (this.#stopPhase !== 'none') this.#advanceStop();
  }

  #beginReleasedWrites(): void {
    const { state } = this;
    while (state.releasedWrites.length > 0) {
      const released = state.releasedWrites;
      state.releasedWrites = [];
      for (const piece of released) this.#writes.beginPiece(piece);
      this.#advanceLocks();
    }
  }

  #advanceLocks(): void {
    this.repair.advance();
    this.check.advance();
  }

  /** Each phase begins when the operations of the previous one have ended. */
  #advanceStop(): void {
    const locked = this.check.lockedCount + this.repair.lockedCount;
    const isDrained =
      this.state.requestsInFlight + this.recovery.claimedCount + locked === 0 &&
      this.state.filling.stalledLegs === NO_LEGS;
    const isIdle = this.#flushes.isIdle && !this.#sweep.isSweeping && this.#holes.isIdle;
    if (this.#stopPhase === 'draining' && isDrained && isIdle) this.#sweepLast();
    const areFilesIdle = this.#log.isIdle && this.#stateWriter.isIdle;
    const areSumsIdle = this.state.sums?.journal.isIdle !== false && this.#flushes.isIdle;
    if (this.#stopPhase === 'swept' && areFilesIdle && areSumsIdle) {
      this.#stopPhase = 'flushingLog';
      this.#log.flush();
    }
    // The watch of a shared log can report an unflushed leg after the last sweep.
    if (this.#stopPhase === 'flushingLog') this.#stateWriter.catchUp();
    if (this.#stopPhase === 'flushingLog' && this.#log.isIdle && this.#stateWriter.isIdle) {
      this.#stopPhase = 'stopped';
      this.#emitStopped();
    }
  }

  #sweepLast(): void {
    const journal = this.state.sums?.journal;
    const swept = (): void => {
      this.#stopPhase = 'swept';
      this.#freeSpace.finish();
      this.#stateWriter.writeSoon();
    };
    this.#stopPhase = 'sweeping';
    this.#sweep.sweepAll(() => (journal === undefined ? swept() : journal.close(swept)));
  }

  #emitStopped(): void {
    const { syncMap, log, regionHash, eras } = this.state;
    const outOfSync = syncMap.regionCount - syncMap.inSyncCount;
    const isSwept = regionHash.trackedCount === 0 && log.cleanCount() === syncMap.inSyncCount;
    const hasFailed = this.#log.hasFailed || this.hasUnstoredSums || eras?.isStored === false;
    const logClean = isSwept && !hasFailed && this.#stateWriter.isUpToDate;
    this.state.emit({ kind: 'stopped', logClean, outOfSync });
  }
}
