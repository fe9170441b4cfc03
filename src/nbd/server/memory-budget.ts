/**
 * Limits the memory that all connections of a mirror use together, and decides which of them waits.
 *
 *   used                 requests in flight with their payloads, unsent replies, unparsed input
 *   reserve              admits a request, or adds its connection to the queue; its client then has to wait
 *   adjust               after memory was released, makes the first connection in the queue try again
 *   disconnectStalled    while connections wait, disconnects one whose client makes no progress
 *
 * Invariants: The queue is first in, first out, whatever the size of the requests, so that small
 * ones cannot starve large ones. No client blocks the others forever: one that uses n bytes of
 * memory must transfer n bytes within `STALL_MS_MAX` + n / `TRANSFER_BYTES_PER_MS_MIN`. If several
 * fail to do so, the one that uses most is disconnected first. Time in which a client waits for the
 * mirror does not count.
 */
import { PAYLOAD_BYTES_MAX } from '../protocol/constants.ts';

export interface MemoryLimits {
  /** Each connection has a receive window, whose unparsed bytes are counted but never refused. */
  readonly connectionsMax: number;
  /** Memory used by one connection; at least twice the longest payload. */
  readonly connectionBytesMax: number;
  readonly requestsInFlightMax: number;
  /** Unsent replies of one connection; at the limit no further requests are read from it. */
  readonly unsentBytesMax: number;
  /** Memory used by all connections together. */
  readonly totalBytesMax: number;
}

export const MEMORY_LIMITS: MemoryLimits = {
  connectionsMax: 4096,
  connectionBytesMax: 2 * PAYLOAD_BYTES_MAX,
  requestsInFlightMax: 1024,
  unsentBytesMax: 1024 * 1024,
  totalBytesMax: 16 * PAYLOAD_BYTES_MAX,
};

const STALL_MS_MAX = 5_000;
const TRANSFER_BYTES_PER_MS_MIN = 8 * 1024;

/** A connection, as the budget sees it. */
export interface MemoryUser {
  readonly usedBytes: number;
  /** Bytes received and sent since the connection was opened. */
  readonly transferredBytes: number;
  /** Memory is in use because the client has not sent or read something yet. */
  readonly waitsForClient: boolean;
  /** Recalculates `usedBytes`: the transport does not report when it has sent replies. */
  updateUsage(): void;
  /** Called when a reservation that failed may succeed. */
  retry(): void;
  disconnect(): void;
}

/** The time and the transferred bytes when a client last made enough progress. */
interface Progress {
  sinceMs: number;
  fromBytes: number;
}

export class MemoryBudget {
  readonly limits: MemoryLimits;
  #usedBytes = 0;
  readonly #progress = new Map<MemoryUser, Progress>();
  /** In the order in which they started to wait. */
  readonly #waiting = new Set<MemoryUser>();

  constructor(limits: MemoryLimits = MEMORY_LIMITS) {
    this.limits = limits;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  add(user: MemoryUser): void {
    // Infinite progress, so that the time starts with the first call of `disconnectStalled`.
    this.#progress.set(user, { sinceMs: 0, fromBytes: Number.NEGATIVE_INFINITY });
  }

  /** Removes a closed connection. Its requests in flight use memory until they are completed. */
  remove(user: MemoryUser): void {
    this.#progress.delete(user);
    this.cancelWait(user);
  }

  /** Adds `bytes` to the used memory. False: over the limit; `user.retry` is called later. */
  reserve(user: MemoryUser, bytes: number): boolean {
    const isNext = this.#waiting.size === 0 || this.#isFirst(user);
    if (!isNext || this.#usedBytes + bytes > this.limits.totalBytesMax) {
      this.#waiting.add(user);
      return false;
    }
    this.#usedBytes += bytes;
    this.cancelWait(user);
    return true;
  }

  /** Removes `user` from the queue, because it cannot continue even with more memory. */
  cancelWait(user: MemoryUser): void {
    if (this.#waiting.size > 0 && this.#waiting.delete(user)) this.#retryFirst();
  }

  /** Adds `bytes`, which may be negative, to the used memory. */
  adjust(bytes: number): void {
    this.#usedBytes += bytes;
    if (bytes < 0) this.#retryFirst();
  }

  /** Called about once a second, with the time of a monotonic clock. */
  disconnectStalled(nowMs: number): void {
    for (const user of this.#progress.keys()) user.updateUsage();
    const stalled = [...this.#progress]
      .filter(([user, progress]) => isStalled(user, progress, nowMs))
      .map(([user]) => user)
      .sort((a, b) => b.usedBytes - a.usedBytes);
    if (this.#waiting.size > 0) stalled[0]?.disconnect();
  }

  #isFirst(user: MemoryUser): boolean {
    const [first] = this.#waiting;
    return first === user;
  }

  #retryFirst(): void {
    if (this.#waiting.size === 0) return;
    const [first] = this.#waiting;
    first?.retry();
  }
}

function isStalled(user: MemoryUser, progress: Progress, nowMs: number): boolean {
  const hasProgressed = user.transferredBytes - progress.fromBytes >= user.usedBytes;
  if (hasProgressed || !user.waitsForClient) {
    progress.sinceMs = nowMs;
    progress.fromBytes = user.transferredBytes;
  }
  const limitMs = STALL_MS_MAX + user.usedBytes / TRANSFER_BYTES_PER_MS_MIN;
  return nowMs - progress.sinceMs > limitMs;
}
