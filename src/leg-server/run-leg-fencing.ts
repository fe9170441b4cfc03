/**
 * Runs the rules of cluster/rules/leg-fencing.ts against etcd, in the server of a leg.
 * The server asks etcd itself, so a node is cut off although it does not know yet that its session
 * has ended.
 *
 * A node connects as `MIRROR:UUID:NODE.T`, so the server knows in which log to look. It changes to
 * another log only if the table there has this leg.
 */

import { setTimeout } from 'node:timers/promises';
import { prefixOf } from '../cluster/etcd/etcd-access.ts';
import type { EtcdClient } from '../cluster/etcd/etcd-client.ts';
import { LegFence } from '../cluster/rules/leg-fencing.ts';
import type { StoredTable } from '../cluster/rules/log-view.ts';
import { mirrorOf, NO_ETCD } from '../cluster/rules/owner-name.ts';
import type { Answer, Transaction } from '../cluster/rules/transaction.ts';
import { find, key, NOTHING } from '../cluster/rules/transaction.ts';

const RUN_MS = 200;
const POLL_MS = 50;
const RETRY_MS = 1_000;
const RECORD_MS = 10_000;
/** A client is refused if its session is not found for so long. */
const KNOWN_MS_MAX = 5_000;
/**
 * etcd may take so long to elect a leader. While it cannot be used, a client is refused after this
 * time, so that it learns the reason before it gives up.
 */
const LATE_MS = 2_000;

interface LegGuardHost {
  /**
   * Closes the connections of all other owners. Returns false while requests of them are in flight.
   */
  cutOffOthers(isMember: (owner: string) => boolean): boolean;
  /** Keeps it for the next process. */
  recordSeen(seen: SeenLog): void;
  /** Why the server cannot use etcd; null: that has ended. */
  report(problem: string | null): void;
}

/** The latest revision of the log of a mirror that the leg has seen. */
export interface SeenLog {
  readonly mirror: string;
  readonly revision: number;
  /** The identifier of the leg that was the primary then; empty: unknown. */
  readonly primary: string;
}

interface GuardOptions {
  /** See `LegFenceOptions`. */
  readonly leg: string;
  readonly life: string;
  readonly seen: SeenLog | undefined;
}

export class LegGuard {
  readonly #client: EtcdClient;
  readonly #host: LegGuardHost;
  readonly #timer = setInterval(() => this.#run(), RUN_MS).unref();
  readonly #closed = new AbortController();
  #options: GuardOptions;
  #recordedAt = Number.NEGATIVE_INFINITY;
  /** `MIRROR:UUID` of the latest client. */
  #mirror = '';
  #fence: LegFence | null = null;
  /** Why etcd cannot be used. */
  #problem: string | null = null;
  /** `MIRROR:UUID` of the latest client whose table lacks this leg. */
  #foreign: string | null = null;
  /** `NODE.T` by owner, so that no request has to take the name of its owner apart. */
  #members: ReadonlyMap<string, string> = new Map();

  constructor(client: EtcdClient, options: GuardOptions, host: LegGuardHost) {
    this.#client = client;
    this.#options = options;
    this.#host = host;
  }

  /** True if the owner may write now. */
  admits(owner: string): boolean {
    return this.#fence?.admits(this.#members.get(owner) ?? '', performance.now()) === true;
  }

  admitsRead(owner: string): boolean {
    return this.#fence?.admitsRead(this.#members.get(owner) ?? '', performance.now()) === true;
  }

  /** Resolves when the owner is admitted, or after a while. */
  async whenKnown(owner: string): Promise<void> {
    const mirror = /^([^:]+:[^:]+):[^:]+$/.exec(owner)?.[1];
    if (mirror === undefined) return;
    const beganAt = performance.now();
    const mayWait = (): boolean =>
      performance.now() - beganAt < (this.#problem === null ? KNOWN_MS_MAX : LATE_MS);
    if (mirror !== this.#mirror && !(await this.#changeTo(mirror))) return;
    while (!this.admits(owner) && !this.#fence?.isSetBack && mayWait()) {
      this.#fence?.lookSoon();
      this.#run();
      await setTimeout(POLL_MS, null, { ref: false });
    }
  }

  async #changeTo(mirror: string): Promise<boolean> {
    const read = { ...NOTHING, reads: [key('table')] };
    const answer = await this.#commit(mirror, read, AbortSignal.timeout(KNOWN_MS_MAX / 2));
    const [entry] = answer?.entries ?? [];
    if (entry === undefined) return false;
    const table: StoredTable = JSON.parse(entry.value);
    if (mirrorOf(table) !== mirror) return false;
    if (!table.legs.includes(this.#options.leg)) {
      this.#foreign = mirror;
      return false;
    }
    this.#foreign = null;
    if (mirror === this.#mirror) return true;
    this.#mirror = mirror;
    this.#fence = this.#createFence();
    return true;
  }

  /** Repeated while etcd does not answer. Null: it has refused, or `signal` has aborted. */
  async #commit(
    mirror: string,
    transaction: Transaction,
    signal = this.#closed.signal,
  ): Promise<Answer | null> {
    const [name = ''] = mirror.split(':');
    const lateAt = performance.now() + LATE_MS;
    const onFailure = (reason: string): void => {
      if (performance.now() >= lateAt) this.#setProblem(`${NO_ETCD}: ${reason}`);
    };
    try {
      const limits = { timeoutMs: Infinity, signal, onFailure };
      const answer = await this.#client.commit(transaction, prefixOf(name), 0, limits);
      this.#setProblem(null);
      return answer;
    } catch (error) {
      if (!signal.aborted) this.#setProblem(`${NO_ETCD}: ${(error as Error).message}`);
      return null;
    }
  }

  #setProblem(problem: string | null): void {
    if (problem !== this.#problem && !this.#closed.signal.aborted) this.#host.report(problem);
    this.#problem = problem;
  }

  /** Unflushed writes may have been lost. */
  beginLife(life: string): void {
    this.#options = { ...this.#options, life, seen: this.seen };
    if (this.#fence !== null) this.#fence = this.#createFence();
  }

  /** Undefined if no node has used the leg yet. */
  get seen(): SeenLog | undefined {
    const fence = this.#fence;
    if (fence?.primary == null) return this.#options.seen;
    return { mirror: this.#mirror, revision: fence.seen, primary: fence.primary };
  }

  close(): void {
    clearInterval(this.#timer);
    this.#closed.abort();
    this.#fence = null;
  }

  /** Why the owner is not admitted. */
  refusalOf(owner: string): string {
    if (this.#fence?.isSetBack === true) {
      const { revision, primary } = this.seen ?? {};
      return `etcd was set back: this leg has seen revision ${revision} with the primary ${primary}`;
    }
    if (this.#problem !== null) return this.#problem;
    if (owner.startsWith(`${this.#foreign}:`)) {
      return 'it has another file, or its data was changed by others';
    }
    return `${owner} has no session for a mirror with this leg, or etcd does not answer the server`;
  }

  #createFence(): LegFence {
    const { leg, life, seen } = this.#options;
    const revision = seen?.mirror === this.#mirror ? seen.revision : 0;
    return new LegFence({ leg, life, seen: revision });
  }

  #recordSeen({ isSetBack }: LegFence): void {
    const { seen } = this;
    const now = performance.now();
    const before = this.#options.seen;
    const isSame = seen?.mirror === before?.mirror && seen?.primary === before?.primary;
    if (seen === undefined || (isSame && !isSetBack && now - this.#recordedAt < RECORD_MS)) return;
    this.#recordedAt = now;
    this.#options = { ...this.#options, seen };
    this.#host.recordSeen(seen);
  }

  #run(): void {
    const fence = this.#fence;
    if (fence === null) return;
    this.#members = new Map([...fence.members].map((node) => [`${this.#mirror}:${node}`, node]));
    // Idle clients, too, learn that the leg cannot be used: they connect again and are refused.
    const mayStay = (owner: string): boolean =>
      this.#problem === null ? this.#members.has(owner) : this.admits(owner);
    if (this.#host.cutOffOthers(mayStay)) fence.cutOff();
    const transaction = fence.take(performance.now());
    if (transaction === null) return;
    void this.#commitFor(fence, transaction);
  }

  /** While that fails, the fence does not look at the sessions, so it soon admits no node. */
  async #commitFor(fence: LegFence, transaction: Transaction): Promise<void> {
    // The table has the version of all keys.
    const reads = [...transaction.reads, key('table')];
    // Otherwise it belongs to an earlier life or mirror.
    while (this.#fence === fence) {
      const answer = await this.#commit(this.#mirror, { ...transaction, reads });
      if (this.#fence !== fence) return;
      if (answer !== null) {
        fence.ended(answer, performance.now());
        // `remove` deletes all keys, too.
        const table = find(answer, 'table');
        const exists = table !== undefined && mirrorOf(JSON.parse(table.value)) === this.#mirror;
        if (fence.isSetBack && exists) this.#host.report(this.refusalOf(''));
        this.#recordSeen(fence);
        this.#run();
        return;
      }
      await setTimeout(RETRY_MS, null, { ref: false });
    }
  }
}
