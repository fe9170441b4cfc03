/** Calls a function with the milliseconds since the start, after a delay that each call sets anew. */
import { performance } from 'node:perf_hooks';

export class TickClock {
  readonly #tick: (now: number) => void;
  readonly #wakeWithin: (delayMs: number) => void;
  readonly #startedAt = performance.now();
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  /** `wakeWithin` makes a thread that waits in the ring return to Node's event loop in time. */
  constructor(tick: (now: number) => void, wakeWithin: (delayMs: number) => void) {
    this.#tick = tick;
    this.#wakeWithin = wakeWithin;
  }

  get now(): number {
    return performance.now() - this.#startedAt;
  }

  /** Replaces a tick that was already scheduled. */
  schedule(delayMs: number): void {
    if (this.#isStopped) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#tick(this.now), delayMs);
    this.#wakeWithin(delayMs);
  }

  /** Final, also during a tick: another timer would keep the thread alive. */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }
}
