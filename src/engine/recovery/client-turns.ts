/**
 * Lets recovery or a check take turns with busy clients, so that these lose only a share of their rate.
 * Any fixed rate would be either too low for fast disks or too high for the clients of slow ones.
 *
 *   work      ├── slice ──┤         ├── slice ──┤
 *   requests   ·   ·   ·   ········· ·   ·   ·   ·········
 *
 * The pauses show the rate of the clients alone. The more of it they lose in a slice, the longer is
 * the pause, so the work follows what the disks can do. Price: latency varies with the turns, and the
 * cache of a remote server hides the cost until it is full.
 */

import type { ClientLoad } from './client-load.ts';

const SLICE_MS = 200;
/** A slice does not end before this, so that the few regions of a crash are copied in one. */
const SLICE_BYTES_MIN = 4 * 2 ** 20;
/** Also work that costs the clients little pauses, because their rate must be measured. */
const PAUSE_MS_MIN = 40;
/** Limits the pause after a slice in which a leg has hung. */
const PAUSE_MS_MAX = 3_000;
/** The weight of the earlier turns in a rate. A slow disk serves few requests in one. */
const MEMORY = 0.75;

export class ClientTurns {
  readonly #clients: ClientLoad;
  readonly #costMax: number;
  readonly #rates = { slice: new RequestRate(), pause: new RequestRate() };
  /** Null: the work does not yield. */
  #turn: { kind: 'slice' | 'pause'; began: number; requests: number; bytes: number } | null = null;
  #pauseEndsAt = 0;
  #hasPaused = false;

  /** `costMax`: the share of their rate that clients may lose. */
  constructor(clients: ClientLoad, costMax: number) {
    this.#clients = clients;
    this.#costMax = costMax;
  }

  allows(now: number, inFlight: number): boolean {
    return now >= this.#pauseEndsAt && (inFlight === 0 || !this.#isSliceOver(now));
  }

  recordStart(bytes: number, now: number): void {
    if (this.#turn?.kind !== 'slice' && now >= this.#pauseEndsAt) this.#begin('slice', now);
    if (this.#turn !== null) this.#turn.bytes += bytes;
  }

  recordIdle(now: number): void {
    if (this.#turn === null || !this.#isSliceOver(now)) return;
    // The first slice may have waited for a thread to start, and its cost is not known yet.
    const sliceMs = this.#hasPaused ? now - this.#turn.began : SLICE_MS;
    this.#hasPaused = true;
    this.#begin('pause', now);
    const { slice, pause } = this.#rates;
    const cost = pause.perMs > 0 ? 1 - slice.perMs / pause.perMs : 1;
    const pauseMs = sliceMs * (cost / this.#costMax - 1);
    this.#pauseEndsAt = now + Math.min(Math.max(pauseMs, PAUSE_MS_MIN), PAUSE_MS_MAX);
  }

  /** The clients are not busy any more, or a throttle decides. */
  stop(): void {
    this.#turn = null;
    this.#pauseEndsAt = 0;
  }

  #isSliceOver(now: number): boolean {
    const turn = this.#turn;
    return turn?.kind === 'slice' && now - turn.began >= SLICE_MS && turn.bytes >= SLICE_BYTES_MIN;
  }

  #begin(kind: 'slice' | 'pause', now: number): void {
    const { requests } = this.#clients;
    const ended = this.#turn;
    if (ended !== null) this.#rates[ended.kind].add(requests - ended.requests, now - ended.began);
    this.#turn = { kind, began: now, requests, bytes: 0 };
  }
}

class RequestRate {
  /** 0: not known. */
  perMs = 0;

  add(requests: number, ms: number): void {
    const rate = requests / ms;
    this.perMs = this.perMs === 0 ? rate : this.perMs * MEMORY + rate * (1 - MEMORY);
  }
}
