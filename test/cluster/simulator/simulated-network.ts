/**
 * Simulates what the machines of a cluster have in common: time, messages that are late or out of
 * order, interrupted connections, and the way to etcd.
 */

import { SeededRandom } from '../../../simulator/seeded-random.ts';
import type { Answer, Transaction } from '../../../src/cluster/rules/transaction.ts';
import { SimulatedEtcd } from './simulated-etcd.ts';

const OUTAGES = [500, 3_000, 20_000];
/** The probability that a watch has not delivered its events yet. */
const WATCH_DELAYS = [0, 0.5, 0.95];
/** What happens to an answer; the transaction is repeated if it was lost, or seems to be. */
const ANSWERS = [...new Array<'answered'>(18).fill('answered'), 'late', 'lost'] as const;

export interface NetworkOptions {
  readonly seed: number;
  /** Plant bugs: change what nodes and legs send and receive. */
  readonly changeTransaction?: (transaction: Transaction, from: string) => Transaction;
  readonly changeAnswer?: (answer: Answer, transaction: Transaction, from: string) => Answer;
}

/** A node or a leg. */
interface Sender {
  readonly id: string;
  readonly lease?: string;
}

export class SimulatedNetwork {
  readonly etcd = new SimulatedEtcd();
  readonly random: SeededRandom;
  /** What has happened, and how often. */
  readonly counts = new Map<string, number>();
  now = 0;
  hasFaults = true;
  /** A node repeats an operation that a leg refuses until its next poll, instead of giving the leg up. */
  repeatsRefused = false;
  /** Called when etcd has committed a transaction. */
  onCommit: (transaction: Transaction) => void = () => {};
  readonly #options: NetworkOptions;
  readonly #watchDelay: number;
  /** Messages that arrive at any time, roughly in order. */
  readonly #messages: (() => void)[] = [];
  /** Messages that arrive at the earliest at a given time. */
  #slowMessages: { readonly at: number; readonly message: () => void }[] = [];
  /** Connections that are interrupted until a given time, by their ends. */
  readonly #interrupted = new Map<string, number>();
  #lastId = 0;

  constructor(options: NetworkOptions) {
    this.#options = options;
    this.random = new SeededRandom(options.seed);
    this.#watchDelay = this.random.pick(WATCH_DELAYS);
  }

  count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
  }

  newId(): string {
    this.#lastId += 1;
    return `id${this.#lastId}`;
  }

  get isQuiet(): boolean {
    return this.#messages.length === 0;
  }

  send(message: () => void): void {
    const isSlow = this.hasFaults && this.random.chance(0.01);
    if (isSlow) this.#slowMessages.push({ at: this.outageEnd(), message });
    else this.#messages.push(message);
  }

  sendVerySlowly(message: () => void): void {
    this.#slowMessages.push({ at: this.outageEnd() + this.random.pick(OUTAGES), message });
  }

  deliver(): void {
    const { length } = this.#messages;
    const isLate = this.hasFaults && this.random.chance(0.05);
    const index = this.hasFaults ? this.random.below(isLate ? length : Math.min(3, length)) : 0;
    const [message] = this.#messages.splice(index, 1);
    message?.();
  }

  passTime(step: number): void {
    this.now += step;
    const arrived = this.#slowMessages.filter(({ at }) => at <= this.now);
    this.#slowMessages = this.#slowMessages.filter(({ at }) => at > this.now);
    this.#messages.push(...arrived.map(({ message }) => message));
  }

  outageEnd(): number {
    return this.now + this.random.pick(OUTAGES);
  }

  interrupt(one: string, other = 'etcd', until = this.outageEnd()): void {
    this.#interrupted.set(`${one} ${other}`, until);
  }

  reaches(one: string, other = 'etcd'): boolean {
    return !this.hasFaults || (this.#interrupted.get(`${one} ${other}`) ?? 0) <= this.now;
  }

  deliversWatch(to: string): boolean {
    return this.reaches(to) && !(this.hasFaults && this.random.chance(this.#watchDelay));
  }

  /** Repeats the transaction until it is answered; etcd may process each attempt, at any time. */
  commit(
    transaction: Transaction,
    { id, lease = id }: Sender,
    answered: (answer: Answer | null) => void,
  ): void {
    const { changeTransaction, changeAnswer } = this.#options;
    const sent = changeTransaction?.(transaction, id) ?? transaction;
    let isAnswered = false;
    const receive = (answer: Answer | null): void => {
      if (isAnswered) return;
      isAnswered = true;
      answered(answer && (changeAnswer?.(answer, transaction, id) ?? answer));
    };
    const attempt = (): void => {
      if (!this.reaches(id)) {
        this.send(attempt);
        return;
      }
      const answer = this.etcd.commit(sent, lease);
      if (answer?.isCommitted === true) this.onCommit(transaction);
      const fate = isAnswered || !this.hasFaults ? 'answered' : this.random.pick(ANSWERS);
      if (fate !== 'answered') this.send(attempt);
      if (fate !== 'lost') this.send(() => receive(answer));
    };
    this.send(attempt);
  }
}
