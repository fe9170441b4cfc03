/**
 * Simulates a leg on another machine: a device with a cache, the real rules of its server
 * (cluster/rules/leg-admission.ts), and the operations of all nodes that have reached it.
 *
 *   sent ──admitted──▶ started ──▶ performed ──▶ answered
 *
 * An operation that its node has given up may still be performed, until the leg cuts the node off or
 * the node attaches again.
 */
import { LegFence } from '../../cluster/rules/leg-admission.ts';
import { SimulatedDevice } from '../simulated-device.ts';

export interface LegOperation {
  readonly owner: string;
  readonly leg: number;
  readonly isRead: boolean;
  isStarted: boolean;
  /** Its node died or gave up while it was in flight. */
  isOrphan: boolean;
  /** The node has learned the outcome, or given up. */
  isReported: boolean;
  readonly perform: (device: SimulatedDevice<number>) => void;
  readonly report: (ok: boolean) => void;
}

export class SimulatedLeg {
  readonly index: number;
  readonly id: string;
  readonly device: SimulatedDevice<number>;
  fence: LegFence;
  life = 1;
  /** Until then its machine is switched off or unreachable. */
  upAt = 0;
  operations: LegOperation[] = [];

  constructor(index: number, contents: number[]) {
    this.index = index;
    this.id = `leg${index}`;
    this.device = new SimulatedDevice(contents);
    this.fence = this.#createFence();
  }

  /** The machine restarts: an arbitrary part of the cache is lost. */
  restart(survives: () => boolean): void {
    this.life += 1;
    this.device.cutPower(survives);
    this.operations = [];
    this.fence = this.#createFence(this.fence.seen);
  }

  isUp(now: number): boolean {
    return now >= this.upAt;
  }

  start(operation: LegOperation, now: number): boolean {
    const { owner, isRead } = operation;
    const { fence } = this;
    operation.isStarted = isRead ? fence.admitsRead(owner, now) : fence.admits(owner, now);
    return operation.isStarted;
  }

  perform(operation: LegOperation): void {
    operation.perform(this.device);
    this.operations = this.operations.filter((one) => one !== operation);
  }

  /** Closes connections of nodes without a session. */
  cutOff(): void {
    const { members } = this.fence;
    this.operations = this.operations.filter(
      ({ owner, isStarted }) => isStarted || members.has(owner),
    );
    if (this.operations.every(({ owner }) => members.has(owner))) this.fence.cutOff();
  }

  /** Ends what is left of earlier connections of `owner`; false if I/O is in flight. */
  attach(owner: string, now: number): boolean {
    const isEarlier = (one: LegOperation) => one.owner === owner;
    if (!this.isUp(now) || !this.fence.admits(owner, now)) return false;
    if (this.operations.some((one) => isEarlier(one) && one.isStarted)) return false;
    this.operations = this.operations.filter((one) => !isEarlier(one));
    return true;
  }

  #createFence(seen = 0): LegFence {
    return new LegFence({ leg: this.id, life: `life${this.life}`, seen });
  }
}
