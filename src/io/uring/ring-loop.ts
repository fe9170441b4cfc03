/**
 * Runs an io_uring and Node's event loop in one thread. The thread waits in the ring; an event of
 * Node ends that wait.
 *
 *   ┌─▶ enter: submit, wait ─▶ reap completions ─▶ deferred functions ─┐
 *   └───────────────────────────── ring ◀──────────────────────────────┘
 *        │ Node's descriptor is readable, or a timer is due
 *        ▼
 *   setImmediate ─▶ timers, messages, sockets, promises ─▶ setImmediate ─▶ back to the ring
 *
 * Node waits for all its events on one epoll descriptor. The ring polls that descriptor, so
 * messages from other threads, results of the thread pool and `terminate` end the wait immediately.
 * Two things are not in that descriptor, so callers must announce them:
 * - timers: call `visitWithin`. Without it Node runs at least every `VISIT_MS_MAX`.
 * - promises resolved in a completion handler: call `visitNow`.
 *
 * Each visit runs two iterations of Node's loop, because Node registers new descriptors only when
 * it waits: the first iteration may create one, the second registers it.
 *
 * A wait ends with the first completion. Waiting for several would delay the sockets, which share
 * the ring with the devices.
 */
import { availableParallelism } from 'node:os';
import { performance } from 'node:perf_hooks';
import { invariant } from '../../core/invariant.ts';
import type { RingCalls } from '../syscalls/io-uring-calls.ts';
import type { NativeMemory, NativeSlot } from '../syscalls/native-memory.ts';
import { untilBeat } from '../timers.ts';
import { type IoUring, OPERATION } from './io-uring.ts';

const VISIT_MS_MAX = 100;
/** See `isResting`. */
export const RESTING_BEAT_MS = 1_000;
const POLLIN = 1;

export class RingLoop {
  readonly ring: IoUring;
  /** While it returns true, timers that were not announced end only on a beat of `RESTING_BEAT_MS`. */
  isResting: () => boolean = () => false;
  readonly #calls: RingCalls;
  readonly #libuvFd: number;
  readonly #timespec: NativeSlot;
  readonly #timespecWords: Int32Array;
  #polling = false;
  #visitDue = false;
  #visitAt = Number.POSITIVE_INFINITY;
  #timeoutAt = Number.POSITIVE_INFINITY;
  #roundStart = 0;
  readonly #busyPoll = new BusyPoll(availableParallelism());
  #deferred: (() => void)[] = [];
  #running = false;

  constructor(ring: IoUring, calls: RingCalls, memory: NativeMemory) {
    this.ring = ring;
    this.#calls = calls;
    this.#libuvFd = calls.loopDescriptor();
    invariant(this.#libuvFd >= 0, 'Node has an event loop');
    this.#timespec = memory.take(16);
    const { buffer, byteOffset } = this.#timespec.data(16);
    this.#timespecWords = new Int32Array(buffer, byteOffset, 4).fill(0);
  }

  /** From now on the thread waits in the ring. */
  start(): void {
    this.#running = true;
    setImmediate(() => this.#round());
  }

  /** Node's event loop waits by itself again. Completions of the ring are no longer handled. */
  stop(): void {
    this.#running = false;
    this.#visitDue = true;
  }

  /** Must be called after setting a timer that is due in `delayMs`. */
  visitWithin(delayMs: number): void {
    const at = performance.now() + delayMs + 1;
    if (at < this.#visitAt) this.#visitAt = at;
  }

  /** Must be called after resolving a promise in a completion handler. */
  visitNow(): void {
    this.#visitDue = true;
  }

  /** The next waits are long, and polling would take the processor from the sender. */
  expectLongTransfer(): void {
    this.#busyPoll.pause(WAITS_PER_LONG_TRANSFER);
  }

  /** Calls `work` after the current batch of completions, before the thread waits. */
  defer(work: () => void): void {
    this.#deferred.push(work);
  }

  #round(): void {
    if (!this.#running) return;
    this.#visitDue = false;
    this.visitWithin(this.isResting() ? untilBeat(RESTING_BEAT_MS) : VISIT_MS_MAX);
    // Events of Node do not predict the next client request, so the first wait does not poll.
    this.#roundStart = Number.NEGATIVE_INFINITY;
    if (!this.#polling) {
      this.#polling = true;
      this.ring.prepare(OPERATION.POLL_ADD, this.#libuvFd, 0, 0, 0, POLLIN, () => {
        this.#polling = false;
        this.visitNow();
      });
    }
    this.#runDeferred();
    while (!this.#visitDue) {
      this.#armTimeout();
      this.#wait();
      this.ring.reap();
      this.#runDeferred();
    }
    if (!this.#running) return;
    this.#visitAt = Number.POSITIVE_INFINITY;
    setImmediate(() => setImmediate(() => this.#round()));
  }

  /** Submits, and returns when there is a completion. */
  #wait(): void {
    const from = performance.now();
    const polls = this.#busyPoll.isWorthwhile(from - this.#roundStart);
    if (!polls || !this.#poll(from + POLL_MS_MAX)) this.ring.enter(1);
    this.#roundStart = performance.now();
  }

  #poll(until: number): boolean {
    const { ring } = this;
    ring.enter(0);
    while (!ring.hasCompletions && performance.now() < until) {
      this.#calls.yieldProcessor();
      ring.enter(0);
    }
    if (performance.now() > until + PREEMPTED_MS) this.#busyPoll.preempted();
    else this.#busyPoll.polled(ring.hasCompletions);
    return ring.hasCompletions;
  }

  #runDeferred(): void {
    while (this.#deferred.length > 0) {
      const deferred = this.#deferred;
      this.#deferred = [];
      for (const work of deferred) work();
    }
  }

  /** Adds a timeout to the ring, unless one in flight expires early enough. */
  #armTimeout(): void {
    if (this.#visitAt >= this.#timeoutAt) return;
    this.#timeoutAt = this.#visitAt;
    const nanoseconds = Math.max(0, this.#visitAt - performance.now()) * 1e6;
    this.#timespecWords[0] = Math.floor(nanoseconds / 1e9);
    this.#timespecWords[2] = nanoseconds % 1e9;
    const { address } = this.#timespec;
    this.ring.prepare(OPERATION.TIMEOUT, -1, 0, address, 1, 0, () => {
      this.#timeoutAt = Number.POSITIVE_INFINITY;
      this.visitNow();
    });
  }
}

const POLL_MS_MAX = 0.1;
const SHORT_ROUND_MS = 0.2;
const SKIPPED_WAITS_MAX = 64;
/** A poll that ends so much too late has yielded a time slice to another program. */
const PREEMPTED_MS = 1;
const SKIPPED_WAITS_IF_PREEMPTED = 256;
/** For the payload, two legs and the next request. */
const WAITS_PER_LONG_TRANSFER = 4;

/**
 * Decides whether to poll for completions for up to `POLL_MS_MAX` before the thread sleeps.
 *
 *   round ends ─▶ poll ──completion──▶ next round
 *                  └──nothing──▶ sleep ─▶ wake up ─▶ next round
 *
 * A client with one request in flight sends the next one a few microseconds after the reply. Waking
 * a thread takes longer than the request itself, so polling pays off after short rounds.
 *
 * Each poll without success doubles the number of waits that do not poll, up to
 * `SKIPPED_WAITS_MAX`. So polling costs an idle mirror nothing and a busy one less than 2 % of a
 * processor. With a single processor there is no polling, because the client could not run
 * meanwhile.
 */
export class BusyPoll {
  readonly #processors: number;
  #toSkip = 0;
  #skipsLeft = 0;

  constructor(processors: number) {
    this.#processors = processors;
  }

  /** Must be called once for each wait. `roundMs`: the time since the wait before. */
  isWorthwhile(roundMs: number): boolean {
    if (this.#processors < 2 || roundMs > SHORT_ROUND_MS) return false;
    if (this.#skipsLeft === 0) return true;
    this.#skipsLeft -= 1;
    return false;
  }

  /** Pauses polling: on a busy machine, a thread that sleeps runs sooner than one that yields. */
  preempted(): void {
    this.pause(SKIPPED_WAITS_IF_PREEMPTED);
  }

  /** At least the next `waits` waits do not poll. */
  pause(waits: number): void {
    this.#skipsLeft = Math.max(this.#skipsLeft, waits);
  }

  /** Must be called after each poll that was not preempted. */
  polled(hasCompletions: boolean): void {
    this.#toSkip = hasCompletions ? 0 : Math.min(SKIPPED_WAITS_MAX, this.#toSkip * 2 + 1);
    this.#skipsLeft = this.#toSkip;
  }
}
