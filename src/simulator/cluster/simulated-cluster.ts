/**
 * Simulates several nodes that share a mirror: real engines, log clients and leg fences on a simulated
 * etcd, from one seed. Transactions are late, repeated and unanswered; sessions end at any time; nodes
 * are killed; nodes and legs are cut off from etcd; legs lose their cache, are unreachable, or lose
 * connections; the administrator moves the primary and extends the mirror.
 *
 * Checked at each event:
 * - a read returns every write that was acknowledged before it began;
 * - the legs are equal in clean regions, also after a power failure;
 * - no region is written while another node copies it;
 * - a check by one node finds no difference, whatever the others write;
 * - nothing is missing on the primary;
 * - a node with a session changes a region only while it has marked or claimed it;
 * - a leg would serve no node whose marks have ended, and no read that misses an acknowledged write.
 *
 * After the last fault every region becomes clean, every leg could become the primary, and every
 * request is answered.
 */

import type { JoinMode, StoredPrimary } from '../../cluster/rules/join-and-commit.ts';
import { mayRejoin } from '../../cluster/rules/join-and-commit.ts';
import { Chunk, parseRegions } from '../../cluster/rules/keys-and-chunks.ts';
import { isWatched } from '../../cluster/rules/log-client.ts';
import type { StoredTable } from '../../cluster/rules/log-view.ts';
import { createMirror } from '../../cluster/rules/new-mirror.ts';
import { changeTable } from '../../cluster/rules/table-change.ts';
import type { Answer, Transaction } from '../../cluster/rules/transaction.ts';
import { all, ownerOfSession } from '../../cluster/rules/transaction.ts';
import type { Effect } from '../../engine/effect.ts';
import type { Input } from '../../engine/input.ts';
import { has, maskOfLegs } from '../../engine/leg-mask.ts';
import { EMPTY_TALLY } from '../../state/schema/check-report.ts';
import type { LegIndex, RegionIndex } from '../../units.ts';
import { byteCount, byteOffset, regionIndex } from '../../units.ts';
import { SeededRandom } from '../seeded-random.ts';
import { violate } from '../violation.ts';
import { SimulatedEtcd } from './simulated-etcd.ts';
import type { LegOperation } from './simulated-leg.ts';
import { SimulatedLeg } from './simulated-leg.ts';
import type { ClientRequest } from './simulated-node.ts';
import { SimulatedNode } from './simulated-node.ts';

const SECTOR = 512;
const REGION_SECTORS = 2;
const REGIONS = 8;
const SECTORS = REGIONS * REGION_SECTORS;
/** At the start; the legs differ beyond them. */
const FIRST_REGIONS = 6;
const REGION_BYTES = byteCount(REGION_SECTORS * SECTOR);
const LEASE = 10_000;
const OUTAGES = [500, 3_000, 20_000];
/** A node may learn of a fault only after this time, when the others have handled it. */
const UNAWARE = 40_000;
const TIME_STEPS = [10, 50, 200, 700, 2_500];
/** Faults in a run, on average, and at most in a thousand events. */
const FAULT_COUNTS = [3, 12, 45];
const FAULT_RATE_MAX = 20;
/** The probability that a watch has not delivered its events yet. */
const WATCH_DELAYS = [0, 0.5, 0.95];
/** What happens to an answer; the transaction is repeated if it was lost, or seems to be. */
const ANSWERS = [...new Array<'answered'>(18).fill('answered'), 'late', 'lost'] as const;
const UNCHECKED_KEYS = /^(seen|seq|sess|debt|life)\//;
/** After etcd was restored. */
const RESTORE_STEPS = 30;
/** Simulated time after the last fault. */
const SETTLE_STEP = 2_000;
const SETTLE_STEPS_MAX = 2_000;

export interface ClusterOptions {
  readonly seed: number;
  /** Several nodes at the same time; otherwise one is active and others take over. */
  readonly isShared: boolean;
  /** Plant bugs: change what nodes and legs send and receive, or nodes and legs themselves. */
  readonly changeTransaction?: (transaction: Transaction, from: string) => Transaction;
  readonly changeAnswer?: (answer: Answer, transaction: Transaction, from: string) => Answer;
  readonly changeNode?: (node: SimulatedNode) => void;
  readonly changeLeg?: (leg: SimulatedLeg) => void;
}

interface Copy {
  readonly node: SimulatedNode;
  readonly region: RegionIndex;
  /** Legs that it has read or written. A late write of a dead node may still reach the others. */
  readonly legs: Set<number>;
}

export class SimulatedCluster {
  readonly etcd = new SimulatedEtcd();
  readonly counts = new Map<string, number>();
  readonly legs: SimulatedLeg[];
  nodes: SimulatedNode[] = [];
  readonly #options: ClusterOptions;
  readonly #random: SeededRandom;
  readonly #watchDelay: number;
  /** Messages that arrive at any time, roughly in order. */
  #messages: (() => void)[] = [];
  /** Messages that arrive at the earliest at a given time. */
  #slowMessages: { readonly at: number; readonly message: () => void }[] = [];
  /** Connections that are interrupted until a given time, by their ends. */
  readonly #interrupted = new Map<string, number>();
  #now = 0;
  #nodeCount = 0;
  #lastValue = 1;
  /** A reported loss includes the writes up to this value, even if they are acknowledged later. */
  #lostUpTo = 0;
  #regionCount = FIRST_REGIONS;
  #hasFaults = true;
  #isRestored = false;
  #checkedChanges = 0;
  #cleanRegions: number[] = [];
  #claims: ReadonlyMap<number, string> = new Map();
  readonly #acknowledged = Array.from({ length: SECTORS }, () => 0);
  /** The nodes that may still write a sector. */
  readonly #writers = new Map<number, readonly SimulatedNode[]>();
  readonly #copies = new Set<Copy>();
  /** Nodes that have ended, and whose lease has not. */
  #ended: SimulatedNode[] = [];

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
    this.#watchDelay = this.#random.pick(WATCH_DELAYS);
    this.legs = [0, 1].map((index) => {
      const contentOf = (sector: number) => (sector < FIRST_REGIONS * REGION_SECTORS ? 0 : index);
      return new SimulatedLeg(
        index,
        Array.from({ length: SECTORS }, (_, at) => contentOf(at)),
      );
    });
    for (const leg of this.legs) options.changeLeg?.(leg);
    const legs = this.legs.map(({ id }) => id);
    const source = 0 as LegIndex;
    const isInSync = this.#random.chance(0.5);
    const mirror = { definition: 'm0', legs, regionCount: FIRST_REGIONS, source, isInSync };
    for (const transaction of createMirror(mirror)) this.etcd.commit(transaction, '');
  }

  /** Runs `steps` random events, then lets the mirror settle. */
  run(steps: number): void {
    this.#runRandomly(steps);
    this.#settle();
  }

  /**
   * Restores etcd from a snapshot after `steps` events. Legs that reached etcd since the snapshot must
   * notice, and serve no node. Returns their number.
   */
  runUntilRestore(steps: number): number {
    this.#runRandomly(steps);
    const snapshot = this.etcd.snapshot();
    this.#runRandomly(steps);
    this.etcd.restore(snapshot);
    this.#isRestored = true;
    const isOlder = ({ id, fence }: SimulatedLeg) =>
      Number(this.etcd.value(`seen/${id}`) ?? 0) < fence.seen;
    const noticing = this.legs.filter(isOlder);
    this.#endFaults();
    for (let step = 0; step < RESTORE_STEPS; step += 1) {
      this.#passTime(SETTLE_STEP);
      for (let left = 200; left > 0; left -= 1) this.#messages.shift()?.();
    }
    const owners = this.nodes.map(({ client }) => client.owner);
    for (const { id, fence } of noticing) {
      const isServing = owners.some((owner) => fence.admits(owner, this.#now));
      if (isServing) violate(`${id} serves nodes although etcd was set back`);
    }
    return noticing.length;
  }

  #runRandomly(steps: number): void {
    const faultRate = Math.min(FAULT_RATE_MAX, (this.#random.pick(FAULT_COUNTS) * 1000) / steps);
    for (let step = 0; step < steps; step += 1) {
      this.#randomEvent(faultRate);
      this.#check();
    }
  }

  #count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
  }

  #later(message: () => void): void {
    const isSlow = this.#hasFaults && this.#random.chance(0.01);
    if (isSlow) this.#slowMessages.push({ at: this.#outageEnd(), message });
    else this.#messages.push(message);
  }

  #randomEvent(faultRate: number): void {
    const random = this.#random;
    const kind = random.below(1000);
    if (kind < faultRate) this.#fault();
    else if (kind < 60 || this.#messages.length === 0) this.#passTime(random.pick(TIME_STEPS));
    else if (kind < 130) this.#request();
    else this.#deliver();
  }

  #deliver(): void {
    const isLate = this.#random.chance(0.05);
    const index = this.#random.below(
      isLate ? this.#messages.length : Math.min(3, this.#messages.length),
    );
    const [message] = this.#messages.splice(index, 1);
    message?.();
  }

  #passTime(step: number): void {
    this.#now += step;
    const arrived = this.#slowMessages.filter(({ at }) => at <= this.#now);
    this.#slowMessages = this.#slowMessages.filter(({ at }) => at > this.#now);
    this.#messages.push(...arrived.map(({ message }) => message));
    for (const node of this.#ended) {
      if (this.#now - node.endedAt >= LEASE) this.#expire(node);
    }
    this.#join();
    for (const node of this.nodes) this.#checkAdmission(node);
    for (const leg of this.legs) this.#runFence(leg);
    for (const node of [...this.nodes]) {
      this.#watch(node);
      this.#feed(node, [{ kind: 'tick', now: this.#now }]);
      this.#runClient(node);
      for (const leg of this.legs) this.#attach(node, leg);
    }
  }

  // Faults

  #fault(): void {
    const leg = this.#random.pick(this.legs);
    if (this.nodes.length > 0 && this.#random.chance(0.15)) {
      this.#interrupt(this.#random.pick(this.nodes).id, 'etcd', this.#now + UNAWARE);
    }
    if (this.#random.chance(0.1)) {
      this.#changeTable(leg);
    } else if (this.#random.chance(0.5) && this.nodes.length > 0) {
      this.#nodeFault(this.#random.pick(this.nodes), leg);
    } else {
      this.#legFault(leg);
    }
  }

  #changeTable(primary: SimulatedLeg): void {
    const before = this.etcd.summary();
    const { regionCount } = before.table;
    const grows = regionCount < REGIONS && this.#random.chance(0.5);
    const change = changeTable(before, {
      table: { ...before.table, regionCount: regionCount + Number(grows) },
      primary: grows ? before.primary : primary.id,
      ...{ offline: [], growsFrom: grows ? regionCount : null, shrinks: false },
    });
    this.#commit(change, 'administrator', () => this.#count('change'));
  }

  #nodeFault(node: SimulatedNode, leg: SimulatedLeg): void {
    switch (this.#random.below(4)) {
      case 0:
        this.#end(node, 'killed');
        break;
      case 1:
        this.#expire(node);
        break;
      case 2:
        this.#interrupt(node.name, leg.id);
        this.#disconnect(node, leg);
        break;
      default:
        this.#isolate(node, this.#random.chance(0.5) ? leg : null);
    }
  }

  /** Only one leg at a time is restarted or unreachable. */
  #legFault(leg: SimulatedLeg): void {
    const kind = this.#random.below(3);
    if (kind === 0) {
      this.#count('leg without etcd');
      this.#interrupt(leg.id);
    } else if (this.legs.every((one) => one.isUp(this.#now))) {
      if (kind === 1) this.#restartLeg(leg);
      else this.#count('leg unreachable');
      leg.upAt = this.#outageEnd();
    }
  }

  /** The node learns later that its session has ended. A leg may be on the same side. */
  #isolate(node: SimulatedNode, leg: SimulatedLeg | null): void {
    this.#count('node without etcd');
    const until = this.#outageEnd();
    this.#interrupt(node.id, 'etcd', until);
    if (leg !== null) this.#interrupt(leg.id, 'etcd', until);
    if (this.#random.chance(0.5)) this.#expire(node);
  }

  #interrupt(one: string, other = 'etcd', until = this.#outageEnd()): void {
    this.#interrupted.set(`${one} ${other}`, until);
  }

  #reaches(one: string, other = 'etcd'): boolean {
    return (this.#interrupted.get(`${one} ${other}`) ?? 0) <= this.#now;
  }

  #outageEnd(): number {
    return this.#now + this.#random.pick(OUTAGES);
  }

  #restartLeg(leg: SimulatedLeg): void {
    this.#count('leg restarted');
    leg.restart(() => this.#random.chance(0.5));
    this.#options.changeLeg?.(leg);
    for (const node of this.nodes) this.#disconnect(node, leg);
  }

  #end(node: SimulatedNode, reason: string): void {
    if (!node.isAlive) return;
    this.#count(`node ${reason}`);
    node.isAlive = false;
    node.endedAt = this.#now;
    this.nodes = this.nodes.filter((one) => one !== node);
    this.#ended.push(node);
  }

  #expire(node: SimulatedNode): void {
    this.etcd.expire(node.id);
    this.#ended = this.#ended.filter((one) => one !== node);
  }

  // Nodes and the log

  #join(): void {
    const { isShared } = this.#options;
    const count = isShared ? 3 : 2;
    while (this.nodes.length < count) {
      const name = `host${[0, 1, 2].find((host) => this.nodes.every((one) => one.name !== `host${host}`))}`;
      const isTakingOver = this.#hasFaults && this.#random.chance(0.1);
      const mode: JoinMode = isShared ? 'shared' : isTakingOver ? 'takeOver' : 'standby';
      this.#nodeCount += 1;
      const node = new SimulatedNode({ node: name, id: `client${this.#nodeCount}`, mode });
      this.#options.changeNode?.(node);
      this.nodes.push(node);
    }
  }

  /** The process continues with another session, and keeps its lease and its requests. */
  #rejoin(before: SimulatedNode): void {
    this.#nodeCount += 1;
    const ids = { id: `client${this.#nodeCount}`, replaces: before.options.id };
    const node = new SimulatedNode({ ...before.options, ...ids }, before.id);
    node.repeated = [...before.repeated, ...before.requests.values()];
    for (const [sector, writers] of this.#writers) {
      if (writers.includes(before)) this.#writers.set(sector, [...writers, node]);
    }
    this.#ended = this.#ended.filter((one) => one !== before);
    this.#options.changeNode?.(node);
    this.nodes.push(node);
  }

  #runClient(node: SimulatedNode): void {
    if (!node.isAlive) return;
    const { client } = node;
    if (client.phase === 'ended') {
      this.#end(node, client.endReason ?? '');
      if (mayRejoin(client.endReason)) this.#rejoin(node);
      return;
    }
    if (client.phase === 'ready' && node.engine === null && !this.#activate(node)) return;
    const transaction = client.take(this.#now);
    if (transaction === null) return;
    this.#commit(transaction, node.id, (answer) => {
      if (!node.isAlive) return;
      if (answer === null) this.#end(node, 'without lease');
      else this.#feed(node, client.ended(answer, this.#now));
      this.#runClient(node);
    });
  }

  /** Repeats the transaction until it is answered; etcd may process each attempt, at any time. */
  #commit(
    transaction: Transaction,
    lease: string,
    answered: (answer: Answer | null) => void,
  ): void {
    const { changeTransaction, changeAnswer } = this.#options;
    const sent = changeTransaction?.(transaction, lease) ?? transaction;
    let isAnswered = false;
    const receive = (answer: Answer | null) => {
      if (isAnswered) return;
      isAnswered = true;
      answered(answer && (changeAnswer?.(answer, transaction, lease) ?? answer));
    };
    const attempt = () => {
      if (!this.#reaches(lease)) {
        this.#later(attempt);
        return;
      }
      const answer = this.etcd.commit(sent, lease);
      const isLeg = this.legs.some(({ id }) => id === lease);
      if (isLeg && answer?.isCommitted === true) this.#recordLoss(transaction);
      const fate = isAnswered || !this.#hasFaults ? 'answered' : this.#random.pick(ANSWERS);
      if (fate !== 'answered') this.#later(attempt);
      if (fate !== 'lost') this.#later(() => receive(answer));
    };
    this.#later(attempt);
  }

  #watch(node: SimulatedNode): void {
    if (node.client.phase !== 'ready' || !this.#reaches(node.id)) return;
    if (this.#hasFaults && this.#random.chance(this.#watchDelay)) return;
    const { history } = this.etcd;
    const from = Math.max(node.watchedTo, node.client.watchFrom);
    const first = history.findLastIndex(({ revision }) => revision < from) + 1;
    const changes = history.slice(first).filter(isWatched);
    node.watchedTo = this.etcd.revision + 1;
    this.#feed(node, node.client.changed(changes));
  }

  /** Returns false if the primary cannot be used yet. */
  #activate(node: SimulatedNode): boolean {
    const { client } = node;
    const connections = this.legs.map((leg) => ({
      isOnline: this.#reaches(node.name, leg.id) && leg.attach(client.owner, this.#now),
      life: leg.life,
    }));
    const { primary } = client.contents;
    if (connections[primary]?.isOnline !== true) {
      for (const leg of this.legs) leg.fence.lookSoon();
      const leg = this.legs[primary] as SimulatedLeg;
      if (leg.isUp(this.#now) && this.#reaches(node.name, leg.id)) return false;
      const unusable = this.legs.filter((_, leg) => connections[leg]?.isOnline !== true);
      if (unusable.length === this.legs.length) return false;
      client.loadAgain(unusable.map(({ id }) => id));
      return true;
    }
    this.#count('activation');
    const engine = node.activate(connections, REGION_BYTES);
    this.#feed(node, [{ kind: 'tick', now: this.#now }, ...client.start(engine)]);
    for (const request of node.repeated.splice(0)) this.#submit(node, request);
    return true;
  }

  // Legs

  #runFence(leg: SimulatedLeg): void {
    if (!leg.isUp(this.#now)) return;
    leg.cutOff();
    const { fence } = leg;
    const transaction = fence.take(this.#now);
    if (transaction === null) return;
    this.#commit(transaction, leg.id, (answer) => {
      if (leg.fence !== fence || answer === null) return;
      fence.ended(answer, this.#now);
      this.#runFence(leg);
    });
  }

  #attach(node: SimulatedNode, leg: SimulatedLeg): void {
    const connection = node.connections[leg.index];
    if (connection === undefined || connection.isOnline || node.engine === null) return;
    if (!node.isAlive || !this.#reaches(node.name, leg.id)) return;
    if (!leg.attach(node.client.owner, this.#now)) return;
    const hasLostCache = connection.life !== leg.life;
    const index = leg.index as LegIndex;
    if (hasLostCache && node.client.endsWithLostCache(index)) return;
    connection.isOnline = true;
    connection.life = leg.life;
    const lost: Input[] = [{ kind: 'legLostCache', leg: index, isCertain: true }];
    this.#feed(node, [...(hasLostCache ? lost : []), { kind: 'legOnline', leg: index }]);
  }

  #disconnect(node: SimulatedNode, leg: SimulatedLeg): void {
    const connection = node.connections[leg.index];
    if (connection?.isOnline !== true) return;
    this.#count('leg disconnected');
    connection.isOnline = false;
    if (this.#endsWithPrimary(node, leg.index)) return;
    this.#feed(node, [{ kind: 'legOffline', leg: leg.index as LegIndex }]);
    for (const operation of node.operations) {
      if (operation.leg === leg.index) this.#report(node, operation, false);
    }
  }

  #send(
    node: SimulatedNode,
    leg: number,
    perform: LegOperation['perform'],
    report: LegOperation['report'],
    isRead = false,
  ): void {
    const { owner } = node.client;
    const target = this.legs[leg] as SimulatedLeg;
    const operation: LegOperation = {
      ...{ owner, leg, isRead, perform, report },
      ...{ isStarted: false, isOrphan: false, isReported: false },
    };
    node.operations.add(operation);
    if (node.connections[leg]?.isOnline !== true) {
      this.#later(() => this.#report(node, operation, false));
      return;
    }
    target.operations.push(operation);
    this.#later(() => this.#advance(node, target, operation));
  }

  #advance(node: SimulatedNode, leg: SimulatedLeg, operation: LegOperation): void {
    if (!leg.operations.includes(operation)) {
      this.#disconnect(node, leg);
      return;
    }
    if (!leg.isUp(this.#now)) {
      // The node gives up after a while.
      if (this.#random.chance(0.3)) this.#disconnect(node, leg);
      this.#later(() => this.#advance(node, leg, operation));
      return;
    }
    if ((!node.isAlive || operation.isReported) && !operation.isOrphan) {
      // I/O that no node waits for may take long.
      operation.isOrphan = true;
      this.#slowMessages.push({
        at: this.#outageEnd() + this.#random.pick(OUTAGES),
        message: () => this.#advance(node, leg, operation),
      });
      return;
    }
    const isNew = !operation.isStarted;
    if (isNew && !leg.start(operation, this.#now)) {
      leg.operations = leg.operations.filter((one) => one !== operation);
      this.#disconnect(node, leg);
      return;
    }
    if (isNew) {
      this.#later(() => this.#advance(node, leg, operation));
      return;
    }
    leg.perform(operation);
    this.#later(() => this.#report(node, operation, true));
  }

  #report(node: SimulatedNode, operation: LegOperation, ok: boolean): void {
    if (operation.isReported) return;
    operation.isReported = true;
    node.operations.delete(operation);
    if (!node.isAlive || (!ok && this.#endsWithPrimary(node, operation.leg))) return;
    operation.report(ok);
  }

  #endsWithPrimary({ client }: SimulatedNode, leg: number): boolean {
    return leg === client.contents.primary && client.endsWithPrimary();
  }

  // Engines

  #feed(node: SimulatedNode, inputs: readonly Input[]): void {
    for (const input of inputs) {
      for (const effect of node.step(input)) this.#carryOut(node, effect);
    }
  }

  #carryOut(node: SimulatedNode, effect: Effect): void {
    switch (effect.kind) {
      case 'writeLog':
      case 'writeState':
        node.client.begin(effect);
        this.#later(() => this.#runClient(node));
        break;
      case 'writeLeg':
        this.#writeLeg(node, effect);
        break;
      case 'readLeg':
        this.#readLeg(node, effect);
        break;
      case 'flushLeg': {
        const { leg } = effect;
        let flushed = false;
        const perform: LegOperation['perform'] = (device) => {
          device.flush(device.flushPoint);
          flushed = true;
        };
        this.#send(node, leg, perform, (ok) => {
          const outcome = ok && flushed ? 'ok' : 'failed';
          this.#feed(node, [{ kind: 'legFlushEnded', leg, outcome }]);
        });
        break;
      }
      case 'copyRegion':
        this.#copyRegion(node, effect);
        break;
      case 'compareRegion':
        this.#compareRegion(node, effect);
        break;
      case 'reply':
        this.#reply(node, effect.request, effect.outcome);
        break;
      default:
    }
  }

  #writeLeg(node: SimulatedNode, effect: Extract<Effect, { kind: 'writeLeg' }>): void {
    const { operation, leg, offset, request } = effect;
    const written = node.requests.get(request);
    const sector = offset / SECTOR;
    const region = Math.floor(sector / REGION_SECTORS);
    const perform: LegOperation['perform'] = (device) => {
      for (const copy of this.#copies) {
        const isClaimed = this.#claims.get(copy.region) === copy.node.client.owner;
        const isConflict = copy.region === region && copy.legs.has(leg) && copy.node !== node;
        if (isConflict && isClaimed) {
          violate(`${node.client.owner} writes region ${region}, which another node copies`);
        }
      }
      this.#checkMarked(node, regionIndex(region));
      device.write(sector, written?.value ?? 0, this.#lastValue);
    };
    this.#send(node, leg, perform, (ok) => {
      const outcome = ok ? 'ok' : 'failed';
      this.#feed(node, [{ kind: 'legOperationEnded', operation, outcome }]);
    });
  }

  #readLeg(node: SimulatedNode, effect: Extract<Effect, { kind: 'readLeg' }>): void {
    const { operation, leg, offset, request } = effect;
    const sector = offset / SECTOR;
    const expected = node.requests.get(request)?.value ?? 0;
    let found = 0;
    const perform: LegOperation['perform'] = (device) => {
      found = device.read(sector);
    };
    this.#send(
      node,
      leg,
      perform,
      (ok) => {
        if (ok && found < Math.min(expected, this.#acknowledged[sector] ?? 0)) {
          violate(`${node.client.owner} reads ${found} instead of ${expected} from leg ${leg}`);
        }
        this.#feed(node, [{ kind: 'legOperationEnded', operation, outcome: ok ? 'ok' : 'failed' }]);
      },
      true,
    );
  }

  #copyRegion(node: SimulatedNode, effect: Extract<Effect, { kind: 'copyRegion' }>): void {
    this.#count('copy');
    const { region, source, targets } = effect;
    const first = region * REGION_SECTORS;
    const copy: Copy = { node, region, legs: new Set([source]) };
    let contents: number[] = [];
    const end = (readFailed: boolean, failed: readonly LegIndex[]) => {
      this.#copies.delete(copy);
      const failedTargets = maskOfLegs(failed);
      this.#feed(node, [{ kind: 'copyEnded', region, readFailed, failedTargets }]);
    };
    const read: LegOperation['perform'] = (device) => {
      this.#copies.add(copy);
      contents = Array.from({ length: REGION_SECTORS }, (_, index) => device.read(first + index));
    };
    this.#send(
      node,
      source,
      read,
      (isRead) => {
        if (!isRead) {
          end(true, []);
          return;
        }
        const failed: LegIndex[] = [];
        let left = targets.length;
        for (const leg of targets) {
          const write: LegOperation['perform'] = (device) => {
            copy.legs.add(leg);
            for (const [index, value] of contents.entries()) device.write(first + index, value, -1);
          };
          this.#send(node, leg, write, (ok) => {
            if (!ok) failed.push(leg);
            left -= 1;
            if (left === 0) end(false, failed);
          });
        }
      },
      true,
    );
  }

  #compareRegion(node: SimulatedNode, effect: Extract<Effect, { kind: 'compareRegion' }>): void {
    const { region, legs } = effect;
    const first = region * REGION_SECTORS;
    const contents = new Set<string>();
    const unreadable: LegIndex[] = [];
    let left = legs.length;
    for (const leg of legs) {
      const read: LegOperation['perform'] = (device) => {
        contents.add(device.contents.slice(first, first + REGION_SECTORS).join());
      };
      this.#send(
        node,
        leg,
        read,
        (ok) => {
          if (!ok) unreadable.push(leg);
          left -= 1;
          if (left > 0) return;
          this.#count('comparison');
          if (contents.size > 1)
            violate(`region ${region} differs: ${[...contents].join(' and ')}`);
          const outcome = { unreadable: maskOfLegs(unreadable), difference: null };
          this.#feed(node, [{ kind: 'compareEnded', region, ...outcome }]);
        },
        true,
      );
    }
  }

  #startCheck(node: SimulatedNode): void {
    if (node.engine?.check.phase !== 'none') return;
    const end = node.client.contents.log.regionCount;
    const check = { next: regionIndex(0), end, repairFrom: null, throttle: null };
    this.#feed(node, [{ kind: 'startCheck', check: { ...check, before: EMPTY_TALLY } }]);
  }

  // Clients

  #request(): void {
    const active = this.nodes.filter(({ engine }) => engine !== null);
    if (active.length === 0) return;
    const node = this.#random.pick(active);
    if (node.requests.size >= 6) return;
    const sector = this.#random.below(node.client.contents.log.regionCount * REGION_SECTORS);
    const kind = this.#random.below(10);
    if (this.#random.chance(0.05)) this.#startCheck(node);
    if (kind === 0) {
      this.#submit(node, { kind: 'flush', sector: 0, value: 0 });
    } else if (kind < 4) {
      this.#submit(node, { kind: 'read', sector, value: this.#acknowledged[sector] ?? 0 });
    } else if (this.#mayWrite(sector)) {
      this.#count('write');
      this.#lastValue += 1;
      this.#writers.set(sector, [node]);
      this.#submit(node, { kind: 'write', sector, value: this.#lastValue });
    }
  }

  #submit(node: SimulatedNode, clientRequest: ClientRequest): void {
    const { kind, sector } = clientRequest;
    const request = node.addRequest(clientRequest);
    const place = { offset: byteOffset(sector * SECTOR), length: byteCount(SECTOR) };
    const input = { kind, request, ...place, fua: false, mayPunch: false };
    this.#feed(node, [input]);
  }

  /**
   * Nodes do not write the same sector at the same time; a cluster file system takes over the locks of
   * a dead node only after it was cut off.
   */
  #mayWrite(sector: number): boolean {
    return (this.#writers.get(sector) ?? []).every(
      ({ isAlive, client }) => !isAlive && this.etcd.value(`seq/${client.owner}`) === null,
    );
  }

  #reply(node: SimulatedNode, id: number, outcome: string): void {
    const request = node.requests.get(id);
    node.requests.delete(id);
    if (request?.kind !== 'write') return;
    this.#writers.delete(request.sector);
    if (outcome !== 'ok') this.#count('failed write');
    else if (request.value > this.#lostUpTo) this.#acknowledged[request.sector] = request.value;
  }

  // Checks

  /** The primary has lost data, and no leg could replace it. */
  #recordLoss({ puts }: Transaction): void {
    const primary: StoredPrimary = JSON.parse(
      puts.find(({ key }) => key === 'primary')?.value ?? '{}',
    );
    if (primary.hasLostData !== true) return;
    this.#count('data lost and reported');
    this.#lostUpTo = this.#lastValue;
    const device = this.legs.find(({ id }) => id === primary.leg)?.device;
    for (const [sector, value] of this.#acknowledged.entries()) {
      this.#acknowledged[sector] = Math.min(value, device?.read(sector) ?? 0);
    }
  }

  #check(): void {
    const changes = this.etcd.history.slice(this.#checkedChanges);
    this.#checkedChanges += changes.length;
    if (changes.some(({ key }) => !UNCHECKED_KEYS.test(key))) this.#readLog();
    for (const region of this.#cleanRegions) this.#checkClean(region);
  }

  #readLog(): void {
    const table: StoredTable = JSON.parse(this.etcd.value('table') ?? '{}');
    const chunk = Chunk.parse(0, this.etcd.value('chunk/0'), table);
    const { leg }: StoredPrimary = JSON.parse(this.etcd.value('primary') ?? '{}');
    const primary = table.legs.indexOf(leg) as LegIndex;
    const marks = this.etcd.entries(all('mark/'));
    const marked = new Set(marks.flatMap(({ value }) => parseRegions(value)));
    this.#cleanRegions = [];
    this.#claims = chunk.claims;
    this.#regionCount = table.regionCount;
    for (const [index, id] of table.legs.entries()) {
      const from = this.etcd.value(`lacks/${id}/from`);
      if (from !== null) chunk.addMissingFrom(Number(from), 2 ** index);
    }
    for (
      let region = regionIndex(0);
      region < table.regionCount;
      region = regionIndex(region + 1)
    ) {
      const missing = chunk.missing(region) as ReturnType<typeof maskOfLegs>;
      if (has(missing, primary)) violate(`region ${region} is missing on the primary`);
      const isOpen = marked.has(region) || chunk.claims.has(region) || chunk.isTorn(region);
      if (!isOpen && missing === 0) this.#cleanRegions.push(region);
    }
  }

  #checkMarked({ client: { owner } }: SimulatedNode, region: RegionIndex): void {
    if (this.#isRestored || this.#claims.get(region) === owner) return;
    const isAlive = this.etcd.entries(all('sess/')).map(ownerOfSession).includes(owner);
    const marks = parseRegions(this.etcd.value(`mark/0/${owner}`) ?? '');
    if (isAlive && !marks.includes(region))
      violate(`${owner} writes region ${region} without a mark`);
  }

  /** Checks what the legs would do now, so that no request has to arrive at the right moment. */
  #checkAdmission({ engine, connections, client: { owner } }: SimulatedNode): void {
    if (engine === null || this.#isRestored) return;
    const isRemoved = this.etcd.value(`seq/${owner}`) === null;
    if (isRemoved && this.legs.some(({ fence }) => fence.admits(owner, this.#now))) {
      violate(`a leg admits ${owner}, whose marks have ended`);
    }
    const { id, index, life, fence, device } = this.legs[engine.state.legs.primary] as SimulatedLeg;
    // The node learns of another life before it reads.
    if (connections[index]?.life !== life) return;
    const isStale = this.#acknowledged.some((value, sector) => device.read(sector) < value);
    if (isStale && fence.admitsRead(owner, this.#now)) {
      violate(`${id} admits reads of ${owner}, and lacks an acknowledged write`);
    }
  }

  #checkClean(region: number): void {
    const [one, other] = this.legs as [SimulatedLeg, SimulatedLeg];
    const first = region * REGION_SECTORS;
    for (let sector = first; sector < first + REGION_SECTORS; sector += 1) {
      const [value, otherValue] = [one.device.read(sector), other.device.read(sector)];
      if (value !== otherValue) {
        violate(`region ${region} is clean, and its legs contain ${value} and ${otherValue}`);
      }
      if (value < (this.#acknowledged[sector] ?? 0)) {
        violate(`region ${region} is clean and lacks an acknowledged write`);
      }
    }
    const isDurable = this.legs.every(({ device }) => device.isDurable(first, REGION_SECTORS));
    if (!isDurable) violate(`region ${region} is clean, and a leg has not flushed it`);
  }

  #endFaults(): void {
    this.#hasFaults = false;
    this.#interrupted.clear();
    for (const leg of this.legs) leg.upAt = 0;
  }

  #settle(): void {
    this.#endFaults();
    for (let step = 0; step < SETTLE_STEPS_MAX; step += 1) {
      this.#passTime(SETTLE_STEP);
      for (let left = 200; left > 0 && this.#messages.length > 0; left -= 1) {
        this.#messages.shift()?.();
        this.#check();
      }
      if (this.#isSettled) return;
    }
    violate(`the mirror does not come to rest: ${this.#describe()}`);
  }

  get #isSettled(): boolean {
    const isActive = this.nodes.some(({ engine }) => engine !== null);
    const isIdle = this.nodes.every(
      ({ requests, repeated }) => requests.size + repeated.length === 0,
    );
    const isRedundant = this.etcd.entries(all('debt/')).length === 0;
    return isActive && isIdle && isRedundant && this.#cleanRegions.length === this.#regionCount;
  }

  #describe(): string {
    const keys = this.etcd.entries({ key: '', isPrefix: true });
    const requests = this.nodes.map(({ name, requests }) => `${name}: ${requests.size} requests`);
    return [...requests, ...keys.map(({ key, value }) => `${key}=${value}`)].join('; ');
  }
}
