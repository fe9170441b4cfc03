/** Drives the rules of `leg serve --log` for one path, as src/legs/server/ does. */

import type { ServedFacts } from '../../../src/cluster/rules/leg-proof.ts';
import { NodeFence } from '../../../src/cluster/rules/node-fencing.ts';
import { judgeServedData } from '../../../src/engine/identity/judge-served-data.ts';
import type { SimulatedEtcd } from '../../cluster/simulator/simulated-etcd.ts';
import type { Media, ServerState } from './media.ts';
import { isFile } from './media.ts';

/** More than a server needs to decide. */
const LOOKS_MAX = 4;

export class ModelServer {
  readonly #etcd: SimulatedEtcd;
  readonly #media: Media;
  readonly #place: number;
  #fence: NodeFence | null = null;

  constructor(etcd: SimulatedEtcd, media: Media, place: number) {
    this.#etcd = etcd;
    this.#media = media;
    this.#place = place;
    const before = this.#state;
    const found = media.find(place);
    const sizeBytes = media.at(place).size;
    const continuity = judgeServedData(before, found, sizeBytes);
    const isCached = continuity === 'same' && before.boot === media.boot;
    const life = isCached ? before.life : this.#name;
    this.#record({ identity: found.identity, stamp: null, sizeBytes, boot: media.boot, life });
    if (continuity === 'changed' || continuity === 'unknown') {
      this.#record({ id: this.#name, isNew: continuity === 'unknown' });
      if (continuity === 'unknown') this.#record({ seen: 0 });
    }
  }

  get isSetBack(): boolean {
    return this.#fence?.isSetBack ?? false;
  }

  report(): ServedFacts {
    const { id, isNew, seen: revision } = this.#state;
    const seen = { mirror: 'm:mirror', revision };
    return { id, isNew, seen, isInUse: false, found: this.#media.find(this.#place) };
  }

  /** A node asks for the leg `id`, which the server has or adopts. False: it is refused. */
  attach(id: string): boolean {
    this.#record({ id });
    const { life, seen } = this.#state;
    const examine = () => this.#media.find(this.#place);
    const fence = new NodeFence({
      leg: id,
      incarnation: life,
      seen,
      examine,
      nameActivation: () => this.#name,
    });
    this.#fence = fence;
    for (let looks = 0; looks < LOOKS_MAX; looks += 1) {
      this.poll();
      if (fence.primary !== null) return true;
      if (fence.refusal !== null || fence.isSetBack) break;
    }
    return false;
  }

  /** Carries out what the fence does until it pauses. */
  poll(): void {
    const fence = this.#fence as NodeFence;
    fence.pollSoon();
    // It waits once for the label, and once for the cut.
    for (let waits = 0; waits < 3; ) {
      fence.cutOff();
      const transaction = fence.take(0);
      this.#writeLabel(0);
      const answer = transaction && this.#etcd.commit(transaction, '');
      if (answer === null) waits += 1;
      else fence.ended(answer, 0);
    }
    if (fence.primary !== null) this.#record({ seen: fence.seen, isNew: false });
  }

  noteUse(): void {
    this.#fence?.generations?.noteUse();
  }

  close(): void {
    this.#writeLabel(Infinity);
    const { stamp } = this.#media.find(this.#place);
    const puts = this.#fence?.generations?.record(this.#etcd.revision, stamp) ?? [];
    this.#etcd.commit({ compares: [], puts, deletes: [], reads: [] }, '');
    if (isFile(this.#media.kind)) this.#record({ stamp });
  }

  #writeLabel(now: number): void {
    const generations = this.#fence?.generations;
    const label = generations?.takeLabel(now);
    if (label) generations?.labelEnded(this.#media.writeLabel(this.#place, label));
  }

  /** No other start of a server has it. */
  get #name(): string {
    return `${this.#media.clock}-${this.#place}`;
  }

  get #state(): ServerState {
    return this.#media.at(this.#place).server as ServerState;
  }

  #record(change: Partial<ServerState>): void {
    this.#media.change(this.#place, { server: { ...this.#state, ...change } });
  }
}
