/**
 * Simulates the process that serves a shared mirror on one machine. It runs the real rules for joining
 * (cluster/rules/join-and-rejoin.ts), the real lifecycle (engine/lifecycle.ts), and the real handover
 * from one engine to the next (cluster/rules/shared-engine.ts).
 */

import type {
  AttachedLegs,
  Joined,
  JoinFailure,
  JoinHost,
  Steps,
} from '../../../src/cluster/rules/join-and-rejoin.ts';
import { JoinLoop } from '../../../src/cluster/rules/join-and-rejoin.ts';
import { sessionId } from '../../../src/cluster/rules/lease-times.ts';
import { LogClient } from '../../../src/cluster/rules/log-client.ts';
import type { JoinMode } from '../../../src/cluster/rules/node-session.ts';
import type { Unanswered } from '../../../src/cluster/rules/shared-engine.ts';
import { Handover } from '../../../src/cluster/rules/shared-engine.ts';
import { invariant } from '../../../src/core/invariant.ts';
import { maskOfLegs } from '../../../src/engine/leg-mask.ts';
import type { LifecycleAction } from '../../../src/engine/lifecycle.ts';
import { Lifecycle } from '../../../src/engine/lifecycle.ts';
import { checkRejoin } from '../../engine/engine-facts.ts';
import type { SimulatedClient } from './simulated-client.ts';
import type { ClusterParts, ClusterRequest } from './simulated-node.ts';
import { SimulatedNode } from './simulated-node.ts';

/** The longest one. */
const LEASE = 10_000;

export interface DaemonOptions {
  readonly mode: JoinMode;
  readonly leaseSeconds: number;
  /** Plants a bug in each session. */
  readonly changeNode?: ((node: SimulatedNode) => void) | undefined;
}

export class SimulatedDaemon {
  readonly id: string;
  readonly client: SimulatedClient;
  lease: string;
  /** The latest session with an engine. */
  node: SimulatedNode | null = null;
  /** Null while the process runs. */
  endedAt: number | null = null;
  readonly #parts: ClusterParts;
  readonly #options: DaemonOptions;
  readonly #lifecycle = new Lifecycle();
  readonly #handover = new Handover<ClusterRequest>();
  /** What the main thread does, until it waits for something. */
  readonly #mainThread: Steps<void>;
  /** The one whose transactions are committed. */
  #logClient: LogClient | null = null;
  /** Of the legs, when they admitted the latest session. */
  #lives: readonly number[] = [];
  /** Null while requests are admitted. */
  #held: ClusterRequest[] | null = null;
  #unanswered: Unanswered<ClusterRequest>[] = [];

  constructor(parts: ClusterParts, client: SimulatedClient, options: DaemonOptions) {
    this.id = parts.network.newId();
    this.lease = this.id;
    this.client = client;
    this.#parts = parts;
    this.#options = options;
    this.#mainThread = this.#run();
  }

  get hasExpired(): boolean {
    const deadFor = this.#parts.network.now - (this.endedAt ?? Infinity);
    return deadFor >= 1_000 * this.#options.leaseSeconds;
  }

  get isServing(): boolean {
    return this.#lifecycle.phase === 'serving';
  }

  submit(request: ClusterRequest): void {
    if (this.#held === null) this.node?.submit(request);
    else this.#held.push(request);
  }

  deactivate(): void {
    this.#carryOut(this.#lifecycle.stop());
  }

  /** The lease ends later. */
  end(reason: string): void {
    this.#parts.network.count(`node ${reason}`);
    this.endedAt = this.#parts.network.now;
    this.node?.abandon();
  }

  tick(): void {
    if (this.node?.isAlive) this.node.tick();
    this.runClient();
  }

  runClient(): void {
    if (this.endedAt !== null) return;
    const { network } = this.#parts;
    const { node } = this;
    if (node?.isAlive) {
      this.#carryOut(this.#lifecycle.tick(node.engine, network.now, node.client.phase === 'ended'));
    }
    this.#mainThread.next();
    const client = this.#logClient;
    const transaction = this.endedAt === null ? client?.take(network.now) : null;
    if (!client || !transaction) return;
    network.commit(transaction, this, (answer) => {
      if (answer === null) client.end('sessionLost');
      const inputs = answer === null ? [] : client.ended(answer, network.now);
      if (this.node?.client === client) this.node.feed(...inputs);
      this.runClient();
    });
  }

  handleStopped(): void {
    this.#carryOut(this.#lifecycle.report('engineStopped'));
  }

  *#run(): Steps<void> {
    const loop = new JoinLoop(this.client.machine, this.#options.mode, this.#createJoinHost());
    let joined: Joined<true> | JoinFailure = yield* loop.joinFirst(LEASE);
    while (typeof joined !== 'string') {
      const { client } = this.#load(joined);
      const hasEnded = (): boolean => ['suspended', 'stopped'].includes(this.#lifecycle.phase);
      while (!hasEnded() || client.endReason === null) {
        if (this.client.isIdle) this.#carryOut(this.#lifecycle.report('connectionsClosed'));
        yield;
      }
      this.#parts.network.count(`session ${client.endReason}`);
      if (this.#lifecycle.phase === 'stopped') break;
      const idleRegions = client.idleRegions();
      joined = yield* loop.rejoin(joined, { reason: client.endReason, idleRegions });
    }
    if (joined === 'written') this.client.checkRefusal();
    this.end(typeof joined === 'string' ? joined : 'deactivated');
    if (this.#parts.network.reaches(this.id)) this.#parts.network.etcd.expire(this.lease);
  }

  #load(joined: Joined<true>): SimulatedNode {
    const before = this.node;
    const known = this.#parts.legs.map(({ index }) => index);
    const abandoned = before && { engine: before.engine, contents: before.contents, known };
    const node = new SimulatedNode(this.#parts, joined, this.#lives, this, abandoned);
    if (before !== null) checkRejoin(before.engine, node.engine);
    this.#parts.network.count(joined.isAfterGap ? 'session after a gap' : 'activation');
    if (joined.missing.size > 0) this.#parts.network.count('start without a leg');
    this.#options.changeNode?.(node);
    this.node = node;
    this.#logClient = node.client;
    if (before === null) {
      this.#held = [...this.client.reconnect(joined)];
    } else {
      this.client.checkContinuation(joined);
      for (const one of this.#handover.complete(before, node, known, this.#unanswered)) {
        if (one.failure === null) this.submit(one.request);
        else one.request.done(one.failure);
      }
      this.#carryOut(this.#lifecycle.report('engineCreated'));
    }
    node.feed({ kind: 'pauseRecovery' }, ...node.client.start(node.engine));
    node.feed({ kind: 'tick', now: this.#parts.network.now });
    this.#carryOut(this.#lifecycle.tick(node.engine, this.#parts.network.now, false));
    return node;
  }

  #carryOut(actions: readonly LifecycleAction[]): void {
    const { node } = this;
    if (node === null) return;
    for (const action of actions) {
      switch (action) {
        case 'reportResumed':
          this.#carryOut(this.#lifecycle.report('serve'));
          break;
        case 'listen':
          this.#carryOut(this.#lifecycle.report('listening'));
          break;
        case 'holdRequests':
          this.#held = [];
          break;
        case 'admitRequests':
          this.#admitRequests(node);
          break;
        case 'abandonEngine':
          this.#unanswered = node.abandon();
          break;
        case 'closeConnections':
          node.feed({ kind: 'failBlockedWrites' });
          break;
        case 'stopEngine':
          node.feed({ kind: 'stop' });
          break;
        case 'exit':
          node.client.leave();
          break;
        default:
          invariant(false, `an engine of a shared log needs no ${action}`);
      }
    }
  }

  #admitRequests(node: SimulatedNode): void {
    const held = this.#held ?? [];
    this.#held = null;
    node.feed({ kind: 'resumeRecovery' });
    for (const request of held) if (this.client.stillWants(request)) node.submit(request);
  }

  #createJoinHost(): JoinHost<true> {
    const { network } = this.#parts;
    return {
      now: () => network.now,
      newId: () => sessionId(network.newId(), this.#options.leaseSeconds),
      createClient: (options) => {
        this.#logClient = new LogClient(options);
        return this.#logClient;
      },
      commitUntil: (isReached) => until(() => this.#logClient?.phase === 'ended' || isReached()),
      attachLegs: (_, owner) => this.#attachLegs(owner),
      reportPrimary: () => network.count('waiting for the primary'),
      replaceEndedLease: () => this.#replaceEndedLease(),
      pause: () => {
        const { now } = network;
        return until(() => network.now > now);
      },
    };
  }

  /**
   * Asks all legs at the same time, as the daemon does. A leg that does not answer, or does not admit
   * the node for some seconds, is missing.
   */
  *#attachLegs(owner: string): Steps<AttachedLegs<true>> {
    const { network, legs } = this.#parts;
    const missing = new Map<number, true>();
    const lives = legs.map(({ life }) => life);
    const end = network.now + LEASE;
    for (const leg of legs) leg.fence.pollSoon();
    const undecided = new Set(legs);
    yield* until(() => {
      for (const leg of undecided) {
        const isReachable = leg.isUp(network.now) && network.reaches(this.client.machine, leg.id);
        if (!isReachable || network.now > end) missing.set(leg.index, true);
        else if (!leg.attach(owner, network.now)) continue;
        lives[leg.index] = leg.life;
        undecided.delete(leg);
      }
      return undecided.size === 0;
    });
    yield* until(() => this.#logClient?.phase !== 'joining');
    this.#lives = lives;
    const own = legs.filter(({ index }) => this.client.machine === `host${index}`);
    const near = this.#parts.shortcuts.hasNearLegs ? own : [];
    return { missing, nearLegs: maskOfLegs(near.map(({ index }) => index)) };
  }

  *#replaceEndedLease(): Steps<boolean> {
    const { network } = this.#parts;
    yield* until(() => network.reaches(this.id));
    if (!network.etcd.hasExpired(this.lease)) return false;
    this.lease = network.newId();
    return true;
  }
}

function* until(isReached: () => boolean): Steps<void> {
  while (!isReached()) yield;
}
