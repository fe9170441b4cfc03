/**
 * Sends one call to etcd until it is answered. It is sent again only if it has failed or is
 * probably lost, because each repetition makes a slow etcd slower. The first answer counts.
 */

import { type EtcdError, unavailable } from './etcd-errors.ts';
import type { Answers, Call } from './etcd-messages.ts';
import type { MemberChoice } from './member-choice.ts';
import { CallGroup, type MemberConnection } from './member-connection.ts';

const CHECK_MS = 100;
/** A call has this time before its silence counts as a failure. */
const SILENCE_MS = 1_000;
/** A call is lost if its member has answered so many probes since. Doubles with each attempt. */
const OVERTAKING_PROBES = 10;

interface Attempt {
  readonly term: number;
  probesLeft: number;
}

export class RepeatedCall<Name extends Call> {
  readonly #choice: MemberChoice;
  readonly #name: Name;
  readonly #request: object;
  readonly #judge: (failure: EtcdError) => void;
  readonly #result = Promise.withResolvers<Answers[Name]>();
  readonly #group = new CallGroup();
  /** The latest attempt on each member, while it is in flight. */
  readonly #attempts = new Map<MemberConnection, Attempt>();
  readonly #beganAt = performance.now();
  #checkedAt = this.#beganAt;
  #patience = OVERTAKING_PROBES;
  #failure: EtcdError | null = null;

  /** `judge` gets each failure, and lasting silence again and again. It throws to end the call. */
  constructor(
    choice: MemberChoice,
    name: Name,
    request: object,
    judge: (failure: EtcdError) => void,
  ) {
    this.#choice = choice;
    this.#name = name;
    this.#request = request;
    this.#judge = judge;
  }

  async run(): Promise<Answers[Name]> {
    const send = (): void => this.#sendIfNeeded();
    const timer = setInterval(() => this.#check(), CHECK_MS);
    this.#choice.listeners.add(send);
    try {
      send();
      return await this.#result.promise;
    } finally {
      clearInterval(timer);
      this.#choice.listeners.delete(send);
      this.#group.cancel();
    }
  }

  #check(): void {
    const attempt = this.#attempts.get(this.#choice.current);
    if (attempt !== undefined && this.#choice.provedAt > this.#checkedAt) attempt.probesLeft -= 1;
    this.#checkedAt = performance.now();
    const isSilent = this.#checkedAt - this.#beganAt >= SILENCE_MS;
    if (isSilent && !this.#goesOnAfter(this.#failure ?? unavailable('no answer'))) return;
    this.#choice.probeAll();
    this.#sendIfNeeded();
  }

  #sendIfNeeded(): void {
    const { current: member, term } = this.#choice;
    const earlier = this.#attempts.get(member);
    if (earlier?.probesLeft === 0) this.#patience *= 2;
    else if (earlier !== undefined && (earlier.term === 0 || earlier.term >= term)) return;
    const attempt: Attempt = { term, probesLeft: this.#patience };
    this.#attempts.set(member, attempt);
    member.send(this.#name, this.#request, this.#group).then(this.#result.resolve, (error) => {
      if (this.#group.isCancelled) return;
      if (this.#attempts.get(member) === attempt) this.#attempts.delete(member);
      this.#failure = error as EtcdError;
      if (this.#goesOnAfter(this.#failure)) this.#choice.probeAll();
    });
  }

  #goesOnAfter(failure: EtcdError): boolean {
    try {
      this.#judge(failure);
      return true;
    } catch (error) {
      this.#result.reject(error);
      return false;
    }
  }
}
