/**
 * Simulates the client of one machine. Like a kernel device it outlives the daemon: it waits, and repeats
 * its unanswered requests if the real rules let it continue. It checks their verdict against the writes
 * that have really reached a leg.
 */

import { violate } from '../../../simulator/violation.ts';
import type { Joined } from '../../../src/cluster/rules/join-and-rejoin.ts';
import { all, find, partOf } from '../../../src/cluster/rules/transaction.ts';
import { admit, afterArrival, afterGap } from '../../../src/schema/waiting-clients.ts';
import { REGION_BLOCKS } from './simulated-leg.ts';
import type { ClusterParts, ClusterRequest } from './simulated-node.ts';

const REQUESTS_MAX = 6;
const PROCESS = { host: null, pid: 1, startTicks: 1, command: null };

/** What the clients of all machines share. */
export interface ClientGroup {
  readonly isShared: boolean;
  readonly clients: SimulatedClient[];
  /** For each block its last write, until that is answered. */
  readonly locks: Map<number, { client: SimulatedClient; request: ClusterRequest }>;
  /** The clients send no other requests. */
  onlyFlushes: boolean;
}

export class SimulatedClient {
  readonly machine: string;
  readonly #parts: ClusterParts;
  readonly #group: ClientGroup;
  readonly #unanswered = new Set<ClusterRequest>();
  /** For each block: the last write of this client that was acknowledged. */
  readonly #written = new Map<number, number>();
  #hasConnected = false;
  /** The revision at which another machine first wrote while this one had no session. */
  #overwrittenAt = Number.POSITIVE_INFINITY;
  /** No other machine has had a session since a write of this client was acknowledged. */
  #isAlone = false;

  constructor(machine: string, parts: ClusterParts, group: ClientGroup) {
    this.machine = machine;
    this.#parts = parts;
    this.#group = group;
  }

  get isIdle(): boolean {
    return this.#unanswered.size === 0;
  }

  /** Null if the client has nothing to send now. */
  nextRequest(regionCount: number): ClusterRequest | null {
    const { network, checker, legs } = this.#parts;
    if (this.#unanswered.size >= REQUESTS_MAX) return null;
    const block = network.random.below(regionCount * REGION_BLOCKS);
    const kind = network.random.below(10);
    if (kind === 0 || this.#group.onlyFlushes) return this.#addFlush();
    if (kind < 4) {
      const isFaulty =
        network.hasFaults && checker.rottenBlock === null && network.random.chance(0.03);
      const fault = isFaulty ? { failsOn: network.random.pick(legs).index } : {};
      return this.#add({ kind: 'read', block, value: checker.acknowledged(block), ...fault });
    }
    if (block === checker.rottenBlock || !this.#mayWrite(block)) return null;
    network.count('write');
    checker.lastValue += 1;
    const landed = (owner: string): void => this.#recordWrite(owner);
    const request = this.#add({ kind: 'write', block, value: checker.lastValue, landed });
    this.#group.locks.set(block, { client: this, request });
    return request;
  }

  /** A flush covers the writes of its machine, and in exclusive use those of all before it. */
  #addFlush(): ClusterRequest {
    const { checker, network } = this.#parts;
    const covered = new Map(this.#group.isShared ? this.#written : checker.acknowledgedWrites);
    const done = (outcome: string): void => {
      this.#handleReply(request, outcome);
      if (outcome !== 'ok') return;
      network.count('flush acknowledged');
      checker.recordFlush(covered);
    };
    const request: ClusterRequest = { kind: 'flush', block: 0, value: 0, done };
    this.#unanswered.add(request);
    return request;
  }

  #add(fields: Omit<ClusterRequest, 'done'>): ClusterRequest {
    const request = { ...fields, done: (outcome: string) => this.#handleReply(request, outcome) };
    this.#unanswered.add(request);
    return request;
  }

  #handleReply(request: ClusterRequest, outcome: string): void {
    this.#unanswered.delete(request);
    if (outcome !== 'ok') this.#parts.checker.checkFailure(this.machine, request.kind);
    if (request.kind !== 'write' || !this.#holdsLock(request)) return;
    this.#group.locks.delete(request.block);
    if (outcome !== 'ok') return;
    this.#parts.checker.acknowledge(request.block, request.value);
    this.#parts.network.count('write acknowledged');
    this.#written.set(request.block, request.value);
    this.#isAlone = !this.#group.isShared;
    this.observeSessions();
  }

  /**
   * Machines do not write the same block at the same time. A cluster file system takes over the locks
   * of a machine after it was cut off; a new client does so after the previous one.
   */
  #mayWrite(block: number): boolean {
    const lock = this.#group.locks.get(block);
    if (lock === undefined) return true;
    const { client, request } = lock;
    const { etcd } = this.#parts.network;
    if (client === this) return !this.#unanswered.has(request);
    return !client.#hasSession && etcd.entries(all(`seq/${client.machine}.`)).length === 0;
  }

  #holdsLock(request: ClusterRequest): boolean {
    return this.#group.locks.get(request.block)?.request === request;
  }

  /** False for a write whose lock another machine has taken over, and has not used in the gap. */
  stillWants(request: ClusterRequest): boolean {
    if (request.kind === 'write' && !this.#holdsLock(request)) this.#unanswered.delete(request);
    return this.#unanswered.has(request);
  }

  get #hasSession(): boolean {
    return this.#parts.network.etcd.value(`sess/${this.machine}`) !== null;
  }

  #recordWrite(owner: string): void {
    const { etcd } = this.#parts.network;
    // It began before its marks ended, and its leg has served no node since.
    if (etcd.value(`seq/${owner}`) === null) return;
    for (const other of this.#group.clients) {
      if (other === this || other.#hasSession) continue;
      other.#overwrittenAt = Math.min(other.#overwrittenAt, etcd.revision);
    }
  }

  /** To be called after each event. */
  observeSessions(): void {
    if (!this.#isAlone) return;
    const sessions = this.#parts.network.etcd.entries(all('sess/'));
    this.#isAlone = sessions.every((session) => partOf(session) === this.machine);
  }

  /** Another daemon serves. Returns the requests to repeat; none if a new client replaces this one. */
  reconnect(joined: Joined<true>): Iterable<ClusterRequest> {
    const waiting = afterGap(afterArrival([], PROCESS), joined.contents.gap !== 'unwritten');
    if (this.#hasConnected && admit(waiting, PROCESS) !== 'refused') {
      this.#parts.network.count('client continues');
      this.checkContinuation(joined);
    } else {
      this.checkRefusal();
      this.#unanswered.clear();
      this.#overwrittenAt = Number.POSITIVE_INFINITY;
    }
    this.#hasConnected = true;
    return this.#unanswered;
  }

  checkContinuation({ contents }: Joined<true>): void {
    const openedAt = find(contents.snapshot, `sess/${this.machine}`)?.modRevision ?? 0;
    if (this.#overwrittenAt < openedAt && !this.#parts.checker.isRestored) {
      violate(`the client of ${this.machine} continues, although another has written in its gap`);
    }
  }

  checkRefusal(): void {
    if (this.#hasConnected) this.#parts.network.count('client refused');
    if (this.#isAlone && !this.#parts.checker.isRestored) {
      violate(`the client of ${this.machine} is refused, although no other has used the mirror`);
    }
  }
}
