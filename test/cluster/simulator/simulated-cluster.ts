/**
 * Simulates several machines that share a mirror, from one seed: chooses requests, faults and the order
 * of messages. ../PROMISES.md lists the faults and what is checked.
 */

import { violate } from '../../../simulator/violation.ts';
import { changeTable, createMirror } from '../../../src/cluster/rules/create-and-change.ts';
import { LEASE_SECONDS_DEFAULT } from '../../../src/cluster/rules/lease-times.ts';
import type { JoinMode } from '../../../src/cluster/rules/node-session.ts';
import { all } from '../../../src/cluster/rules/transaction.ts';
import { legIndex, regionIndex } from '../../../src/core/units.ts';
import { ClusterChecker } from './cluster-checker.ts';
import type { ClientGroup } from './simulated-client.ts';
import { SimulatedClient } from './simulated-client.ts';
import type { DaemonOptions } from './simulated-daemon.ts';
import { SimulatedDaemon } from './simulated-daemon.ts';
import { REGION_BLOCKS, SimulatedLeg } from './simulated-leg.ts';
import type { NetworkOptions } from './simulated-network.ts';
import { SimulatedNetwork } from './simulated-network.ts';
import { POLICIES, type Shortcuts } from './simulated-node.ts';

const REGIONS = 8;
/** At the start; the legs differ beyond them. */
const FIRST_REGIONS = 6;
/** A node may learn of a fault only after this time, when the others have handled it. */
const UNAWARE = 40_000;
const TIME_STEPS = [10, 50, 200, 700, 2_500];
/** Without faults, the legs must be able to poll in time. The second applies while messages are on their way. */
const CALM_STEPS = [50, 700, 2_000];
const BUSY_STEP = 200;
/** Faults in a run, on average, and at most in a thousand events. */
const FAULT_COUNTS = [3, 12, 45];
const FAULT_RATE_MAX = 20;
/** After etcd was restored. */
const RESTORE_STEPS = 30;
/** Simulated time after the last fault. */
const SETTLE_STEP = 2_000;
const SETTLE_STEPS_MAX = 2_000;
/** In seconds, for a third of the seeds. Legs serve each for longer than a `SETTLE_STEP`. */
const MIXED_LEASES = [5, 7, LEASE_SECONDS_DEFAULT];

export interface ClusterOptions extends NetworkOptions, Pick<DaemonOptions, 'changeNode'> {
  /** Several nodes at the same time; otherwise one is active and others take over. */
  readonly isShared: boolean;
  /** The second leg is new, and there are many requests and few faults: writes meet recovery. */
  readonly hasBusyRecovery?: boolean;
  /** Among the faults, all legs lose their cache together, with or without the nodes. */
  readonly hasPowerFailures?: boolean;
  /** Two, unless specified. */
  readonly legCount?: number;
  readonly shortcuts?: Shortcuts;
  readonly changeLeg?: (leg: SimulatedLeg) => void;
}

export class SimulatedCluster {
  readonly network: SimulatedNetwork;
  readonly legs: readonly SimulatedLeg[];
  readonly checker: ClusterChecker;
  readonly group: ClientGroup;
  readonly shortcuts: Shortcuts;
  readonly #options: ClusterOptions;
  /** Also those that have ended, until their lease has. */
  #daemons: SimulatedDaemon[] = [];

  constructor(options: ClusterOptions) {
    const { isShared } = options;
    this.#options = options;
    this.shortcuts = options.shortcuts ?? {};
    this.network = new SimulatedNetwork(options);
    this.legs = Array.from({ length: options.legCount ?? 2 }, (_, index) => {
      const contents = new Array<number>(REGIONS * REGION_BLOCKS).fill(index);
      return new SimulatedLeg(legIndex(index), contents.fill(0, 0, FIRST_REGIONS * REGION_BLOCKS));
    });
    for (const leg of this.legs) options.changeLeg?.(leg);
    this.checker = new ClusterChecker(this.network, this.legs);
    this.group = { isShared, clients: [], locks: new Map(), onlyFlushes: false };
    for (const number of isShared ? [0, 1, 2] : [0, 1]) {
      this.group.clients.push(new SimulatedClient(`host${number}`, this, this.group));
    }
    const legs = this.legs.map(({ id }) => id);
    const isInSync = !options.hasBusyRecovery && this.network.random.chance(0.5);
    const { regionSizeBytes } = POLICIES;
    const sizes = { sizeBytes: REGIONS * regionSizeBytes, regionSizeBytes };
    const mirror = {
      definition: JSON.stringify({ name: 'm0', uuid: 'u0', ...sizes }),
      legs,
      regionCount: FIRST_REGIONS,
      source: legIndex(0),
      isInSync,
    };
    for (const transaction of createMirror(mirror)) this.network.etcd.commit(transaction, '');
  }

  /** Runs `steps` random events, then lets the mirror settle. */
  run(steps: number): void {
    this.runRandomly(steps);
    this.endFaults();
    for (let step = 0; step < SETTLE_STEPS_MAX; step += 1) {
      this.#runInOrder(() => this.#check());
      if (this.#isSettled) return;
    }
    const keys = this.network.etcd.entries(all('')).map(({ key, value }) => `${key}=${value}`);
    const waiting = this.group.clients.filter(({ isIdle }) => !isIdle);
    const requests = waiting.map(({ machine }) => `${machine} has requests`);
    violate(`the mirror does not come to rest: ${[...requests, ...keys].join('; ')}`);
  }

  /**
   * Restores etcd from a snapshot after `steps` events. Legs that reached etcd since the snapshot must
   * notice, and serve no node. Returns their number.
   */
  runUntilRestore(steps: number): number {
    const { etcd } = this.network;
    this.runRandomly(steps);
    const snapshot = etcd.snapshot();
    this.runRandomly(steps);
    etcd.restore(snapshot);
    this.checker.isRestored = true;
    const noticing = this.legs.filter(
      ({ id, fence }) => Number(etcd.value(`seen/${id}`) ?? 0) < fence.seen,
    );
    this.endFaults();
    for (let step = 0; step < RESTORE_STEPS; step += 1) this.#runInOrder(() => {});
    for (const { id, fence } of noticing) {
      const isServing = [...fence.members.keys()].some((owner) =>
        fence.admits(owner, this.network.now),
      );
      if (isServing) violate(`${id} serves nodes although etcd was set back`);
    }
    return noticing.length;
  }

  /** Runs `steps` events without faults. No message is so late that a node or a leg gives up. */
  work(steps: number): void {
    const { network } = this;
    for (let step = 0; step < steps; step += 1) {
      if (network.random.chance(0.1)) this.#request();
      else if (network.isQuiet) this.#passTime(network.random.pick(CALM_STEPS));
      else if (network.random.chance(0.03)) this.#passTime(BUSY_STEP);
      else network.deliver();
      this.#check();
    }
  }

  /** Lets time pass without requests. */
  rest(ms: number, stepMs = SETTLE_STEP): void {
    for (let left = ms; left > 0; left -= stepMs) this.#runInOrder(() => this.#check(), stepMs);
  }

  /** All legs lose their cache, and start again at once. */
  cutPower(killsNodes = true): void {
    this.network.count('power failure');
    if (killsNodes) this.killNodes();
    for (const leg of this.legs) this.restart(leg);
  }

  startCheck(): void {
    this.#running.find(({ isServing }) => isServing)?.node?.startCheck(regionIndex(0));
  }

  killNodes(): void {
    for (const daemon of this.#running) daemon.end('killed');
  }

  /** Kills the nodes that serve, and ends their leases. Returns the names of their sessions. */
  expireServers(): string[] {
    return this.#running
      .filter(({ isServing }) => isServing)
      .map((daemon) => {
        daemon.end('killed');
        this.network.etcd.expire(daemon.lease);
        return daemon.node.client.owner;
      });
  }

  /** The leg is unreachable until `upAt`. */
  takeAway(leg: SimulatedLeg, upAt: number): void {
    leg.upAt = upAt;
    for (const { node } of this.#running) if (node?.isAlive) node.connections.disconnect(leg.index);
  }

  get #running(): SimulatedDaemon[] {
    return this.#daemons.filter(({ endedAt }) => endedAt === null);
  }

  runRandomly(steps: number): void {
    this.network.hasFaults = true;
    const { random } = this.network;
    const { hasBusyRecovery } = this.#options;
    const faults = hasBusyRecovery ? Math.min(...FAULT_COUNTS) : random.pick(FAULT_COUNTS);
    const requestsBelow = hasBusyRecovery ? 260 : 130;
    const faultRate = Math.min(FAULT_RATE_MAX, (faults * 1000) / steps);
    for (let step = 0; step < steps; step += 1) {
      const kind = random.below(1000);
      if (kind < faultRate) this.#fault();
      else if (kind < 60 || this.network.isQuiet) this.#passTime(random.pick(TIME_STEPS));
      else if (kind < requestsBelow) this.#request();
      else this.network.deliver();
      this.#check();
    }
  }

  #runInOrder(afterEach: () => void, stepMs = SETTLE_STEP): void {
    this.#passTime(stepMs);
    for (let left = 200; left > 0 && !this.network.isQuiet; left -= 1) {
      this.network.deliver();
      afterEach();
    }
  }

  #check(): void {
    this.checker.afterEvent();
    for (const client of this.group.clients) client.observeSessions();
  }

  get #isSettled(): boolean {
    const serving = this.#running.filter(({ isServing }) => isServing);
    const isServed = serving.length === (this.#options.isShared ? this.group.clients.length : 1);
    const isRedundant = ['debt/', 'unflushed/'].every(
      (prefix) => this.network.etcd.entries(all(prefix)).length === 0,
    );
    const isIdle = serving.every(({ client }) => client.isIdle);
    // A node that has not heard of a resync by another one still writes only the primary.
    const isKnown = serving.every(({ node }) => {
      const log = node?.contents.log;
      return log?.cleanCount() === log?.regionCount;
    });
    return isServed && isIdle && isRedundant && isKnown && this.checker.isAllClean;
  }

  #passTime(step: number): void {
    const { network } = this;
    network.passTime(step);
    const expired = this.#daemons.filter(({ hasExpired }) => hasExpired);
    for (const { lease } of expired) network.etcd.expire(lease);
    this.#daemons = this.#daemons.filter((daemon) => !expired.includes(daemon));
    for (const client of this.group.clients) {
      if (!this.#running.some((daemon) => daemon.client === client)) this.#activate(client);
    }
    for (const leg of this.legs) leg.runFence(network);
    for (const daemon of this.#running) daemon.tick();
  }

  #activate(client: SimulatedClient): void {
    const { isShared, changeNode, seed } = this.#options;
    const leaseSeconds =
      seed % 3 === 0 ? this.network.random.pick(MIXED_LEASES) : LEASE_SECONDS_DEFAULT;
    const isTakingOver = this.network.hasFaults && this.network.random.chance(0.1);
    const mode: JoinMode = isShared ? 'shared' : isTakingOver ? 'takeOver' : 'standby';
    this.#daemons.push(new SimulatedDaemon(this, client, { mode, leaseSeconds, changeNode }));
  }

  #request(): void {
    const { random } = this.network;
    const serving = this.#running.filter(({ isServing }) => isServing);
    const daemon = serving.length === 0 ? null : random.pick(serving);
    if (!daemon?.node) return;
    const { regionCount } = daemon.node.contents.log;
    if (random.chance(0.05) && daemon.node.engine.check.phase === 'none') {
      daemon.node.startCheck(regionIndex(random.below(regionCount)));
    }
    const request = daemon.client.nextRequest(regionCount);
    if (request !== null) daemon.submit(request);
  }

  #fault(): void {
    const { random, now } = this.network;
    const leg = random.pick(this.legs);
    const running = this.#running;
    if (running.length > 0 && random.chance(0.15)) {
      this.network.interrupt(random.pick(running).id, 'etcd', now + UNAWARE);
    }
    if (this.#options.hasPowerFailures && random.chance(0.2)) this.#powerFault();
    else if (random.chance(0.1)) this.#changeTable(leg);
    else if (random.chance(0.5) && running.length > 0) this.#nodeFault(random.pick(running), leg);
    else this.#legFault(leg);
  }

  #powerFault(): void {
    const { network } = this;
    for (const leg of this.legs) leg.upAt = network.outageEnd();
    this.cutPower(network.random.chance(0.7));
  }

  #changeTable(primary: SimulatedLeg): void {
    const { network } = this;
    const before = network.etcd.summary();
    const { regionCount } = before.table;
    const grows = regionCount < REGIONS && network.random.chance(0.5);
    const change = changeTable(before, {
      table: { ...before.table, regionCount: regionCount + Number(grows) },
      primary: grows ? before.primary : primary.id,
      ...{ added: [], offline: [], growsFrom: grows ? regionCount : null, shrinks: false },
    });
    network.commit(change, { id: 'administrator' }, () => network.count('change'));
  }

  #nodeFault(daemon: SimulatedDaemon, leg: SimulatedLeg): void {
    const { network } = this;
    const kind = network.random.pick(['kill', 'expire', 'cut', 'isolate', 'deactivate']);
    if (kind === 'kill') daemon.end('killed');
    if (kind === 'expire') network.etcd.expire(daemon.lease);
    if (kind === 'deactivate') daemon.deactivate();
    if (kind === 'cut') {
      network.interrupt(daemon.client.machine, leg.id);
      daemon.node?.connections.disconnect(leg.index);
    }
    if (kind !== 'isolate') return;
    // The node learns later that its session has ended. A leg may be on the same side.
    network.count('node without etcd');
    const until = network.outageEnd();
    network.interrupt(daemon.id, 'etcd', until);
    if (network.random.chance(0.5)) network.interrupt(leg.id, 'etcd', until);
    if (network.random.chance(0.5)) network.etcd.expire(daemon.lease);
  }

  /** Only one leg at a time is restarted or unreachable. */
  #legFault(leg: SimulatedLeg): void {
    const { network } = this;
    const kind = network.random.pick(['without etcd', 'restarted', 'unreachable']);
    if (kind !== 'without etcd' && !this.legs.every((one) => one.isUp(network.now))) return;
    network.count(`leg ${kind}`);
    if (kind === 'without etcd') network.interrupt(leg.id);
    else leg.upAt = network.outageEnd();
    if (kind === 'restarted') this.restart(leg);
  }

  restart(leg: SimulatedLeg): void {
    leg.restart(() => this.network.random.chance(0.5));
    this.#options.changeLeg?.(leg);
    for (const { node } of this.#running) node?.connections.disconnect(leg.index);
  }

  endFaults(): void {
    this.network.hasFaults = false;
    for (const leg of this.legs) leg.upAt = 0;
  }
}
