/** A mirror in a simulated etcd, with two legs by default, and the nodes and legs that use it. */

import assert from 'node:assert/strict';
import { createMirror } from '../../../src/cluster/rules/create-and-change.ts';
import {
  LEASE_SECONDS_DEFAULT,
  sessionId,
  silenceMs,
} from '../../../src/cluster/rules/lease-times.ts';
import { LogClient } from '../../../src/cluster/rules/log-client.ts';
import { NodeFence } from '../../../src/cluster/rules/node-fencing.ts';
import type { JoinMode } from '../../../src/cluster/rules/node-session.ts';
import type { SharedLog } from '../../../src/cluster/rules/shared-log.ts';
import type { LegIndex, RegionIndex } from '../../../src/core/units.ts';
import type { FoundLeg } from '../../../src/engine/identity/judge-leg.ts';
import { UNRECOGNIZABLE } from '../../../src/engine/identity/judge-leg.ts';
import type { Input } from '../../../src/engine/input.ts';
import { NO_LEGS } from '../../../src/engine/leg-mask.ts';
import { SimulatedEtcd } from '../simulator/simulated-etcd.ts';

export const SILENCE = silenceMs(LEASE_SECONDS_DEFAULT);
const LEGS = ['a', 'b'];
const TRANSACTIONS_MAX = 1_000;

export class LogScene {
  readonly etcd = new SimulatedEtcd();
  now = 0;
  /** What the server of each leg has. */
  readonly media: Record<string, FoundLeg> = {};
  /** Of the sessions from now on; see clones.ts. */
  origin = '';
  #clients = 0;
  #starts = 0;

  constructor({ regionCount = 8, isInSync = true, legs = LEGS } = {}) {
    const sizes = { sizeBytes: regionCount * 4096, regionSizeBytes: 4096 };
    const definition = JSON.stringify({ name: 'm0', uuid: 'u0', ...sizes });
    const mirror = { definition, legs, regionCount, isInSync, source: 0 as LegIndex };
    for (const transaction of createMirror(mirror)) {
      assert(this.etcd.commit(transaction, '')?.isCommitted);
    }
  }

  /** The keys and values below `prefix`, as etcdctl shows them. */
  keys(prefix: string): string[] {
    return this.etcd
      .entries({ key: prefix, isPrefix: true })
      .map(({ key, value }) => `${key}=${value}`);
  }

  join(node: string, mode: JoinMode = 'exclusive', leaseSeconds = LEASE_SECONDS_DEFAULT): LogNode {
    this.#clients += 1;
    const id = sessionId(`${this.origin}lease${this.#clients}`, leaseSeconds);
    const client = new LogClient({ node, id, mode });
    const joined = new LogNode(this, client, id);
    joined.run();
    return joined;
  }

  /** The process of `before`, which has its first session, continues with another one. */
  rejoin({ client, lease }: LogNode): LogNode {
    const [node = ''] = client.owner.split('.');
    const options = { node, id: `after ${lease}`, replaces: lease, mode: 'exclusive' } as const;
    const joined = new LogNode(this, new LogClient(options), lease);
    joined.run();
    this.now += SILENCE;
    joined.run();
    return joined;
  }

  /** Commits all transactions of a leg. */
  createFence(leg: string, incarnation: string): NodeFence {
    this.media[leg] ??= { ...UNRECOGNIZABLE, identity: `disk ${leg}` };
    const examine = () => this.media[leg] as FoundLeg;
    return new NodeFence({
      leg,
      incarnation,
      examine,
      nameActivation: () => `start${++this.#starts}`,
    });
  }

  runFence(fence: NodeFence): void {
    for (let left = TRANSACTIONS_MAX; left > 0; left -= 1) {
      const label = fence.generations?.takeLabel(this.now);
      if (label) {
        this.media[label.leg] = { ...(this.media[label.leg] as FoundLeg), label };
        fence.generations?.labelEnded(true);
      }
      const next = fence.take(this.now);
      if (next === null) return;
      const answer = this.etcd.commit(next, '');
      assert(answer);
      fence.ended(answer, this.now);
      fence.cutOff();
    }
    assert.fail('the leg does not come to rest');
  }
}

export class LogNode {
  readonly client: LogClient;
  readonly lease: string;
  readonly #scene: LogScene;

  constructor(scene: LogScene, client: LogClient, lease: string) {
    this.#scene = scene;
    this.client = client;
    this.lease = lease;
  }

  get log(): SharedLog {
    return this.client.contents.log;
  }

  /** Commits all transactions; returns the inputs for the engine. */
  run(): Input[] {
    const { etcd, now } = this.#scene;
    const inputs: Input[] = [];
    let left = TRANSACTIONS_MAX;
    for (let next = this.client.take(now); next !== null; next = this.client.take(now)) {
      left -= 1;
      assert(left > 0, 'the client does not come to rest');
      const answer = etcd.commit(next, this.lease);
      assert(answer);
      inputs.push(...this.client.ended(answer, now));
    }
    if (this.client.phase === 'ready') this.#start();
    return inputs;
  }

  #start(): void {
    const { primary } = this.client.contents;
    const state = { missing: NO_LEGS, hasLostPrimary: false, logTrusted: true };
    this.client.start({ persistentState: { ...state, primary }, state: {} });
  }

  /** Writes the changes of the log, as the engine does. */
  write(): Input[] {
    const write = this.log.takeWrite();
    assert(write);
    this.client.begin({ kind: 'writeLog', write });
    const inputs = this.run();
    if (inputs.some(({ kind }) => kind === 'logWriteEnded')) this.log.writeEnded(true);
    return inputs;
  }

  mark(...regions: number[]): this {
    for (const region of regions) this.log.mark(region as RegionIndex);
    this.write();
    return this;
  }

  claim(region: number): 'yes' | 'no' | 'later' {
    this.log.claim(region as RegionIndex);
    this.write();
    return this.log.claim(region as RegionIndex);
  }

  /** The process ends, and its lease expires. */
  die(): void {
    this.#scene.etcd.expire(this.lease);
  }
}
