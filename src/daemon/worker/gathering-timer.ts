/**
 * Lets the engine gather marks (engine/log/log-path.ts) after a write of the log, for a part of
 * the time that this write took. If the legs need longer, they better work while the log is written.
 */
import { performance } from 'node:perf_hooks';
import type { Input } from '../../engine/input.ts';

const GATHER_SHARE = 3 / 4;
/** Timers cannot measure less, and a faster log gains little. */
const GATHER_MS_MIN = 1;
/** A log that took longer was probably interrupted. */
const GATHER_MS_MAX = 20;

export class GatheringTimer {
  readonly #feed: (input: Input) => void;
  readonly #wakeWithin: (delayMs: number) => void;
  #startedAt = 0;
  #hasMarks = false;
  #timer: NodeJS.Timeout | undefined;

  /** `wakeWithin` makes a thread that waits in the ring return to Node's event loop in time. */
  constructor(feed: (input: Input) => void, wakeWithin: (delayMs: number) => void) {
    this.#feed = feed;
    this.#wakeWithin = wakeWithin;
  }

  logWriteBegins(hasMarks: boolean): void {
    this.#hasMarks = hasMarks;
    clearTimeout(this.#timer);
    this.#startedAt = performance.now();
  }

  /**
   * Must be called before the engine learns that the write of the log has ended. Returns how long it
   * took; 0 if no request had to wait for it.
   */
  logWriteEnds(): number {
    const tookMs = performance.now() - this.#startedAt;
    const delayMs = Math.min(Math.floor(tookMs * GATHER_SHARE), GATHER_MS_MAX);
    if (delayMs >= GATHER_MS_MIN) {
      this.#timer = setTimeout(() => this.#feed({ kind: 'endGathering' }), delayMs);
      this.#wakeWithin(delayMs);
      this.#feed({ kind: 'gatherMarks' });
    }
    return this.#hasMarks ? tookMs : 0;
  }
}
