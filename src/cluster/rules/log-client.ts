/**
 * A node's part in the shared log: joins the nodes of a mirror, ends the marks of dead ones, loads the
 * log, and writes what the engine decides. It performs no I/O: the caller commits the transactions from
 * `take` and passes the answers to `ended`. It may commit them twice, and late (node-session.ts).
 *
 *   join ─▶ remove dead nodes ─▶ load ─▶ ready: write log and state ─▶ ended
 *            wait until all legs have cut them off
 *
 * An engine is a cache of the log. When the log contradicts it (the session has ended, the table or
 * the primary was changed by others), the client ends, and the caller creates a new client and engine.
 *
 * Reads come from the primary alone, because another leg may lack writes of other nodes. For the same reason,
 * an engine in shared use must not choose a new primary. When an operation fails on the primary, the client
 * ends without telling the engine, and the next client replaces the primary.
 */

import { invariant } from '../../core/invariant.ts';
import type { LegIndex, RegionCount, RegionIndex } from '../../core/units.ts';
import { valueRuns } from '../../core/value-runs.ts';
import type { Effect, PersistentState } from '../../engine/effect.ts';
import type { Engine } from '../../engine/engine.ts';
import type { Input } from '../../engine/input.ts';
import { has, type LegMask, NO_LEGS } from '../../engine/leg-mask.ts';
import type { LogWrite, RegionNews } from '../../engine/log/dirty-log.ts';
import { SyncMap } from '../../engine/trust/sync-map.ts';
import { putOrigin } from './clones.ts';
import { recordAddedRegions } from './create-and-change.ts';
import { DeadNodes, endIdleMarks } from './dead-nodes.ts';
import { OwedFlushes, RESTARTED } from './flushed-writes.ts';
import { Chunk, chunkOf } from './keys-and-chunks.ts';
import type { StoredTable } from './log-view.ts';
import { LogWriter, regionsOf } from './marks-and-claims.ts';
import { NearPrimary } from './near-primary.ts';
import { type EndReason, NodeSession, type SessionOptions } from './node-session.ts';
import { StateRecord } from './primary-and-debts.ts';
import { SharedDamage } from './shared-damage.ts';
import { type RegionFact, SharedLog } from './shared-log.ts';
import { putReported, SharedMismatches } from './shared-mismatches.ts';
import { TornRegions } from './torn-regions.ts';
import type { Answer, Change, Progress, Transaction } from './transaction.ts';
import { find, findAll, partOf, TransactionSequence } from './transaction.ts';
import { type Gap, judgeGap, putPresent } from './writes-in-gap.ts';

export interface LogContents {
  /** The keys that were loaded. A client in another thread continues the session from them. */
  readonly snapshot: Answer;
  /** Other nodes may use the mirror at the same time. */
  readonly isShared: boolean;
  readonly primary: LegIndex;
  /** The primary has lost data, and no other leg was complete. */
  readonly hasLostPrimary: boolean;
  /** The revision at which the key `loss` was last written; 0: never. */
  readonly lossRevision: number;
  /** Whether others have written since this node's previous session. Void if this session has replaced it. */
  readonly gap: Gap;
  /** The other nodes that this process has found dead while it joined. */
  readonly diedBefore: readonly string[];
  readonly log: SharedLog;
  readonly damage: SharedDamage;
  readonly mismatches: SharedMismatches;
  readonly flushes: OwedFlushes;
  /** `memory`: as for `SyncMap`. */
  readonly createSyncMap: (memory?: Uint16Array) => SyncMap;
}

/** True for the keys that the caller watches, from `LogClient.watchFrom` on. */
export const isWatched = ({ key }: Change): boolean =>
  /^((chunk|damage|differs|restarted|sess|unflushed|versions|wrote)\/|table|primary)/.test(key);

/** How often a node looks for others that have died, or for a nearer primary. */
const UPKEEP_INTERVAL = 1_000;

type EngineFacts = Pick<Engine, 'persistentState' | 'equalLegs' | 'state'>;

export class LogClient {
  readonly #session: NodeSession;
  readonly #deadNodes: DeadNodes;
  readonly #writer: LogWriter;
  readonly #state: StateRecord;
  readonly #near: NearPrimary;
  readonly #idleMarks: SessionOptions['idleMarks'];
  readonly #sequence = new TransactionSequence(this.#run());
  #contents: LogContents | null = null;
  #engine: EngineFacts | null = null;
  #inputs: Input[] = [];
  /** Effects of the engine that have not ended. */
  #logWrite: LogWrite | null = null;
  #stateWrite: PersistentState | null = null;
  /** See `loadAgain`. */
  #absentLegs: readonly string[] = [];
  #failedLegs: readonly string[] = [];
  /** The legs that have the key `restarted/LEG`. */
  #restartedLegs = new Set<string>();
  #isLeaving = false;
  #upkeepAt = 0;
  #isFirstPresenceDue = false;
  /** Another node has written to the mirror since this one last wrote `present/NODE`. */
  #haveOthersWritten = false;

  /** With `snapshot`, continues the session of another client, which must not have started an engine. */
  constructor(options: SessionOptions, snapshot?: Answer) {
    this.#session = new NodeSession(options);
    this.#idleMarks = options.idleMarks;
    this.#deadNodes = new DeadNodes(this.#session, options.foundDead);
    this.#writer = new LogWriter(this.#session, (answer, chunks) => {
      this.contents.damage.learn(answer);
      this.contents.mismatches.learn(answer, chunks);
    });
    this.#state = new StateRecord(this.#session);
    this.#near = new NearPrimary(this.#session, this.#state, options.nearLegs);
    if (snapshot !== undefined) this.#continueFrom(snapshot);
  }

  get phase(): 'joining' | 'ready' | 'ended' {
    if (this.#session.endReason !== null) return 'ended';
    return this.#contents === null ? 'joining' : 'ready';
  }

  get endReason(): EndReason | null {
    return this.#session.endReason;
  }

  /**
   * The kept regions whose marks the next session may remove (`endIdleMarks`). A region stays marked if a leg
   * has missed a write there that the chunk does not list yet, because the mark is the only record of that.
   */
  idleRegions(): RegionIndex[] {
    if (this.#engine === null) return [];
    const { kept, syncMap } = this.#engine.state;
    return kept.idleRegions().filter((region) => {
      const chunk = this.#session.view.chunk(chunkOf(region));
      // A claimed region stays marked: etcd may already have the end of its recovery, which the view lacks.
      if (chunk.claims.has(region) || !this.contents.log.admits(region)) return false;
      return (syncMap.behindLegs(region) & ~chunk.missing(region)) === 0;
    });
  }

  /** While joining: the active node, or a dead one that not every leg has cut off; otherwise null. */
  get waitsFor(): string | null {
    return this.#session.waitsFor;
  }

  /** The legs that had stopped serving a dead node before its session ended. */
  get barredLegs(): ReadonlySet<string> {
    return this.#deadNodes.barred;
  }

  /** Names this session towards the legs. */
  get owner(): string {
    return this.#session.owner;
  }

  /** Null until the session is open. */
  get table(): StoredTable | null {
    return this.#session.isJoined ? this.#session.view.table : null;
  }

  /** The loaded log; available in the phase `ready`. */
  get contents(): LogContents {
    invariant(this.#contents !== null, 'the shared log is not loaded');
    return this.#contents;
  }

  get watchFrom(): number {
    return this.contents.snapshot.revision + 1;
  }

  /** Returns the next transaction; null if there is none or one is in flight. */
  take(now: number): Transaction | null {
    this.#session.now = now;
    return this.phase === 'ended' ? null : this.#sequence.take();
  }

  /** The transaction in flight was answered. Returns inputs for the engine. */
  ended(answer: Answer, now: number): Input[] {
    this.#session.now = now;
    this.#sequence.ended(answer);
    return this.#takeInputs();
  }

  /** Processes the events of the watch. Returns inputs for the engine. */
  changed(changes: readonly Change[]): Input[] {
    for (const change of changes) this.#learn(change);
    return this.#takeInputs();
  }

  #learn(change: Change): void {
    this.#session.changed(change, this.#isMovingPrimary);
    const [kind, number] = change.key.split('/');
    if (kind === 'wrote' && number !== this.#session.node) this.#haveOthersWritten = true;
    if (kind === 'damage') this.contents.damage.changed(change);
    if (kind === 'differs') this.contents.mismatches.changed(change);
    if (kind === 'versions') this.contents.mismatches.versionsChanged(change);
    if (kind === 'restarted') this.#noteRestart(change);
    if (kind === 'unflushed') this.contents.flushes.changed(change);
    if (kind !== 'chunk') return;
    const { value, revision } = change;
    this.#reportClaims(value);
    this.#session.view.learnChunk(Number(number), value, value === null ? 0 : revision, revision);
  }

  /** Takes the claims from the watch's event, because a refused claim may already be gone from the view. */
  #reportClaims(chunk: string | null): void {
    if (chunk === null || this.#session.mode !== 'shared') return;
    const claims = Chunk.claimsIn(chunk).filter(([, claimer]) => claimer !== this.owner);
    const regions = claims.map(([region]) => region);
    if (regions.length > 0) this.#inputs.push({ kind: 'logWanted', regions });
  }

  #noteRestart(change: Change): void {
    if (change.value === null) this.#restartedLegs.delete(partOf(change));
    else this.#restartedLegs.add(partOf(change));
  }

  /**
   * True if a failed primary is replaced by the next session instead of by the engine. That is so in shared
   * use. It is also so if a restarted leg has every flushed write: the engine regards that leg as behind, and
   * only a new session can let it take over.
   */
  get replacesPrimary(): boolean {
    if (this.#session.mode === 'shared') return true;
    const stale = this.#engine?.persistentState.missing ?? NO_LEGS;
    return this.#session.legs.some(
      (id, leg) => this.#restartedLegs.has(id) && has(stale, leg as LegIndex),
    );
  }

  /** True while this node moves the primary. The watch may report that before the transaction is answered. */
  get #isMovingPrimary(): boolean {
    if (this.#near.isMoving) return true;
    return this.#stateWrite !== null || this.#primary !== this.#session.primary;
  }

  /** The caller has noticed that the session cannot continue. */
  end(reason: EndReason): void {
    this.#session.end(reason);
  }

  /** `engine` was created from the contents. Returns inputs for it, with the changes since then. */
  start(engine: EngineFacts): Input[] {
    this.#engine = engine;
    this.#isFirstPresenceDue = true;
    return this.#takeInputs();
  }

  begin(effect: Extract<Effect, { kind: 'writeLog' | 'writeState' }>): void {
    if (effect.kind === 'writeLog') this.#logWrite = effect.write;
    else this.#stateWrite = effect.state;
  }

  /**
   * An operation failed on the primary, or it is not connected. Returns true if the engine must not
   * learn of that, because the client has ended.
   */
  endsWithPrimary(): boolean {
    if (!this.replacesPrimary) return false;
    this.#session.end('primaryFailed');
    return true;
  }

  /**
   * `leg` has lost its cache. If it is the engine's primary, the client ends, and this returns true. The
   * engine would go on reading that leg, while the log may know one that has all acknowledged writes.
   */
  endsWithLostCache(leg: LegIndex): boolean {
    if (leg !== this.#engine?.persistentState.primary) return false;
    this.#session.end('primaryMoved');
    return true;
  }

  /**
   * Loads the contents again, before an engine uses them. If the primary is `absent` or has
   * `failed`, another leg that has all acknowledged writes replaces it first. For an absent one, a
   * leg that has all flushed writes is enough. `near`: see `SessionOptions.nearLegs`.
   */
  loadAgain(absent: readonly string[], failed: readonly string[] = [], near = NO_LEGS): void {
    this.#near.legs = near;
    this.#session.view.isLoaded = false;
    this.#contents = null;
    this.#absentLegs = absent;
    this.#failedLegs = failed;
  }

  /** The engine has stopped: ends the session. */
  leave(): void {
    this.#isLeaving = true;
  }

  *#run(): Progress<never> {
    if (!this.#session.isJoined) {
      if (this.#idleMarks !== undefined) yield* endIdleMarks(this.#idleMarks);
      yield* this.#session.join();
      yield* this.#deadNodes.removeAll();
      yield* recordAddedRegions(this.#session);
    }
    for (;;) yield* this.#nextTask();
  }

  #nextTask(): Progress<void> {
    if (this.#contents === null) return this.#load();
    if (this.#isFirstPresenceDue) return this.#writePresence();
    if (this.#contents.flushes.isDue) return this.#recordFlushes();
    if (this.#stateWrite !== null || this.#logWrite !== null) return this.#write();
    if (this.#contents.mismatches.isOwed) return this.#exchangeDamage();
    if (this.#isLeaving)
      return this.#session.leave(this.#writer.hasMarks, this.#state.indebtedLegs);
    return this.#keepUp();
  }

  /**
   * Writes `present/NODE`. After that, the writes of others during the gap can no longer be detected. So the
   * caller must have acted on `gap` before it starts an engine.
   */
  *#writePresence(): Progress<void> {
    const { node, owner, view, origin } = this.#session;
    this.#isFirstPresenceDue = false;
    this.#haveOthersWritten = false;
    if (this.#owesDamage) yield* this.#exchangeDamage();
    const origins = putOrigin(this.contents.snapshot, node, origin);
    const puts = [putPresent(owner, view.table), putReported(node), ...origins];
    yield* this.#session.commitSurely(() => ({ puts }));
  }

  get #owesDamage(): boolean {
    return this.contents.damage.isOwed || this.contents.mismatches.isOwed;
  }

  #exchangeDamage(): Progress<void> {
    const { damage, mismatches } = this.contents;
    return mismatches.store(damage.exchange((transaction) => this.#session.commit(transaction)));
  }

  #recordFlushes(): Progress<void> {
    return this.contents.flushes.deleteKey((transaction) => this.#session.commit(transaction));
  }

  *#write(): Progress<void> {
    if (this.#stateWrite !== null && (yield* this.#writeState(this.#stateWrite))) return;
    if (this.#logWrite === null) return;
    // Take one step and return, so that the record of a failed leg never waits for the budget.
    const { budget, now } = this.#session;
    if (budget.needsRevision) yield* this.#session.commitSurely(() => ({}));
    else if (budget.needsTime(now)) yield null;
    else yield* this.#writeLog(this.#logWrite);
  }

  *#keepUp(): Progress<void> {
    const { mode, now } = this.#session;
    if (this.#engine === null || now < this.#upkeepAt) {
      yield null;
      return;
    }
    this.#upkeepAt = now + UPKEEP_INTERVAL;
    yield* this.#near.moveWith(this.#engine, this.contents.snapshot, (one) =>
      this.#inputs.push(one),
    );
    if (mode !== 'shared') return;
    yield* this.#deadNodes.removeCutOff();
    if (this.#haveOthersWritten) yield* this.#writePresence();
  }

  *#load(): Progress<void> {
    const unusable = [...this.#absentLegs, ...this.#failedLegs];
    // The debts of a node that has died meanwhile would keep legs from becoming the primary.
    if (unusable.length > 0) yield* this.#deadNodes.removeCutOff();
    yield* this.#state.replacePrimary(unusable);
    // If the new primary is absent, go back to a leg that has only failed, provided that it is complete.
    if (this.#failedLegs.some((leg) => !this.#absentLegs.includes(leg)))
      yield* this.#state.replacePrimary(this.#absentLegs);
    const snapshot = yield* this.#session.readLog();
    if (yield* this.#state.admitRestartedLegs(snapshot, this.#absentLegs)) return;
    if (yield* this.#near.moveAtStart(snapshot, unusable, this.#deadNodes.tornCount)) return;
    this.#absentLegs = [];
    this.#failedLegs = [];
    const [former] = this.#session.mode === 'shared' ? findAll(snapshot, 'former/') : [];
    if (former === undefined) this.#continueFrom(snapshot);
    else yield* this.#state.awaitFormerPrimary(former);
  }

  #continueFrom(snapshot: Answer): void {
    const session = this.#session;
    session.continueFrom(snapshot);
    const { legs } = session.view.table;
    const { outOfSync, unconfirmed } = session.view.allFacts(session.primary);
    this.#restartedLegs = new Set(findAll(snapshot, RESTARTED.key).map(partOf));
    const torn = new TornRegions(session, snapshot, { outOfSync, unconfirmed });
    const { primary, hasLostPrimary } = session;
    this.#contents = {
      ...{ snapshot, primary, hasLostPrimary },
      isShared: session.mode === 'shared',
      damage: new SharedDamage(snapshot, legs),
      mismatches: new SharedMismatches(session, snapshot),
      flushes: new OwedFlushes(snapshot, legs),
      lossRevision: find(snapshot, 'loss')?.modRevision ?? 0,
      gap: judgeGap(snapshot, session.node, session.view.table, session.origin),
      diedBefore: [...this.#deadNodes.others],
      log: new SharedLog(outOfSync.slice(), session.mode === 'shared', torn),
      createSyncMap: (memory) => createSyncMap(outOfSync, unconfirmed, legs.length, memory),
    };
  }

  /** Returns false if the primary cannot be moved yet; then the log is written first. */
  *#writeState(state: PersistentState): Progress<boolean> {
    if (!(yield* this.#state.write(state))) return false;
    yield* this.#exchangeDamage();
    this.#stateWrite = null;
    this.#inputs.push({ kind: 'stateWritten', outcome: 'ok' });
    return true;
  }

  /** The log must know the primary of the engine before it learns what was copied from there. */
  *#writeLog({ changes, epoch }: LogWrite): Progress<void> {
    const state = this.#engine?.persistentState;
    if (state !== undefined && state.primary !== this.#session.primary) {
      if (!(yield* this.#state.write(state))) return;
    }
    // Store the damage first, because other nodes may use a region as soon as its claim has ended.
    if (this.#owesDamage) yield* this.#exchangeDamage();
    if (changes === undefined) {
      yield* this.#session.commitSurely(() => ({}));
    } else {
      yield* this.#state.announceCopies(changes.completes);
      const granted = yield* this.#writer.write(changes, epoch);
      const facts = this.#takeFacts(regionsOf(changes));
      this.#addNews(this.contents.log.committed(facts, granted));
    }
    this.#logWrite = null;
    this.#inputs.push({ kind: 'logWriteEnded', outcome: 'ok' });
  }

  #takeInputs(): Input[] {
    if (this.#engine !== null && this.#session.view.hasChanged) {
      this.#addNews(this.contents.log.changed(this.#takeFacts([])));
    }
    const inputs = this.#inputs;
    this.#inputs = [];
    return this.phase === 'ended' ? [] : inputs;
  }

  #addNews(news: readonly RegionNews[]): void {
    if (news.length > 0) this.#inputs.push({ kind: 'logNews', news });
  }

  /** The engine's primary, which may be ahead of the log's. A torn region counts as in sync on that leg. */
  get #primary(): LegIndex {
    return this.#engine?.persistentState.primary ?? this.#session.primary;
  }

  /**
   * In exclusive use, drops the regions that both the engine and the log know to be in sync. Recovery passes
   * holes by the million, and news about each would only cost time.
   */
  #withNews(regions: RegionIndex[]): RegionIndex[] {
    const { view, mode } = this.#session;
    const trust = this.#engine?.state.trust;
    if (mode === 'shared' || trust === undefined) return regions;
    return regions.filter(
      (region) =>
        !trust.syncMap.isInSync(region) ||
        trust.mismatches.isKnown(region) ||
        !view.chunk(chunkOf(region)).isEqual(region),
    );
  }

  /** The facts about `regions` and about those that others have changed. */
  #takeFacts(regions: readonly RegionIndex[]): RegionFact[] {
    const { view, owner } = this.#session;
    const changed = new Set(this.#withNews(regions.concat(view.takeChanged())));
    const primary = this.#primary;
    const facts = [...changed].map((region) => view.factOf(region, primary, owner));
    const isRejected = facts.some(({ outOfSync }) => has(outOfSync as LegMask, primary));
    if (isRejected) this.#session.end('primaryMoved');
    return facts.map((fact) => this.contents.mismatches.protect(fact));
  }
}

function createSyncMap(
  outOfSync: Uint16Array,
  unconfirmed: Uint16Array,
  legs: number,
  memory?: Uint16Array,
): SyncMap {
  const syncMap = new SyncMap(outOfSync.length as RegionCount, legs, memory);
  for (const { first, count, value } of valueRuns(outOfSync)) {
    for (const run of value === 0 ? [] : valueRuns(unconfirmed, first, first + count))
      syncMap.set(run.first as RegionIndex, value as LegMask, run.value as LegMask, run.count);
  }
  return syncMap;
}
