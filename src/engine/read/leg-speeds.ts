/**
 * Finds legs that answer reads much later than others, from the times of the clients' reads.
 *
 *   prompt ── two late reads ──▶ late ── a very late read, a second or more later ──▶ slow
 *      ▲                           │                                                    │
 *      └──────────────────────── the recent reads are prompt again ─────────────────────┘
 *
 * The policy `queue` avoids a late leg while another one is much faster. A slow leg is also
 * reported. Now and then a late leg gets a client's read as a probe: a read of the engine's own
 * could hit a cache or a hole where clients do not.
 */
import { invariant } from '../../core/invariant.ts';
import type { LegIndex } from '../../core/units.ts';
import type { LegMask } from '../leg-mask.ts';
import { has, intersection, legsOf, maskOf, NO_LEGS, union, without } from '../leg-mask.ts';
import type { SyncView } from '../trust/sync-map.ts';

/** Longer than a seek, so that an uncached leg is not late. */
const LATE_MS = 20;
/** Longer than the round trip to a remote leg. */
const SLOW_MS = 100;
const FASTER_FACTOR = 4;
const RECENT_READS = 8;
/** A leg that is late for less time has only stalled. */
const CONFIRM_MS = 1_000;
/** After a late probe the next one waits this many times as long, so probes cost 4 % of the time. */
const PROBE_FACTOR = 25;
const PROBE_WAIT_MS_MAX = 300_000;
/** Longer reads count with their time for this length. */
const READ_BYTES = 2 ** 20;

export type SpeedEvent =
  | { readonly event: 'legSlow'; readonly leg: LegIndex; readonly readMs: number }
  | { readonly event: 'legFast'; readonly leg: LegIndex };

export interface TimedRead {
  readonly leg: LegIndex;
  readonly length: number;
  readonly tookMs: number;
  /** The read has not waited behind other reads of the leg. */
  readonly wasAlone: boolean;
}

interface LegSpeed {
  readonly recentMs: number[];
  next: number;
  /** The second longest recent read, so that neither a stall nor cache hits decide; 0 if prompt. */
  delayMs: number;
  lateSince: number;
  probeAt: number;
  isSlow: boolean;
}

export class LegSpeeds {
  readonly #legs: LegSpeed[];
  #lateLegs = NO_LEGS;

  constructor(legCount: number) {
    this.#legs = Array.from({ length: legCount }, () => ({
      recentMs: new Array<number>(RECENT_READS).fill(0),
      next: 0,
      delayMs: 0,
      lateSince: 0,
      probeAt: 0,
      isSlow: false,
    }));
  }

  /** `leg` was leg `old` in the previous table. */
  continueFrom(before: LegSpeeds, old: LegIndex, leg: LegIndex): void {
    this.#legs[leg] = before.#of(old);
    if (has(before.#lateLegs, old)) this.#lateLegs = union(this.#lateLegs, maskOf(leg));
  }

  /** How long reads of a slow leg take; null: it is not slow. */
  slowReadMs(leg: LegIndex): number | null {
    const { isSlow, delayMs } = this.#of(leg);
    return isSlow ? Math.round(delayMs) : null;
  }

  /** `candidates` without those that another candidate outpaces; never empty. */
  withoutOutpaced(candidates: LegMask): LegMask {
    if (this.#lateLegs === NO_LEGS) return candidates;
    let [fastestMs, rest] = [Number.POSITIVE_INFINITY, candidates];
    const legs = legsOf(candidates);
    for (const leg of legs) fastestMs = Math.min(fastestMs, this.#of(leg).delayMs);
    for (const leg of legs) {
      if (this.#of(leg).delayMs > FASTER_FACTOR * fastestMs) rest = without(rest, maskOf(leg));
    }
    return rest;
  }

  /** A late leg among `candidates` for which a probe is due and that has no read `inFlight`. */
  legToProbe(candidates: LegMask, inFlight: readonly number[], now: number): LegIndex | null {
    if (this.#lateLegs === NO_LEGS) return null;
    const late = legsOf(intersection(candidates, this.#lateLegs));
    return late.find((leg) => inFlight[leg] === 0 && now >= this.#of(leg).probeAt) ?? null;
  }

  /** A leg is slow only in comparison with a complete leg of `syncMap`. */
  record(read: TimedRead, syncMap: SyncView, now: number): SpeedEvent | null {
    const { leg, length, tookMs, wasAlone } = read;
    const speed = this.#of(leg);
    const readMs = tookMs / Math.max(1, length / READ_BYTES);
    speed.recentMs[speed.next] = readMs;
    speed.next = (speed.next + 1) % RECENT_READS;
    if (readMs < LATE_MS && speed.delayMs === 0) return null;
    this.#updateDelay(leg, now);
    const confirmAt = speed.lateSince + CONFIRM_MS;
    const waitMs = readMs < LATE_MS ? 0 : Math.min(PROBE_WAIT_MS_MAX, PROBE_FACTOR * tookMs);
    speed.probeAt = now < confirmAt ? confirmAt : now + waitMs;
    if (speed.isSlow) {
      speed.isSlow = speed.delayMs >= SLOW_MS / 2;
      return speed.isSlow ? null : { event: 'legFast', leg };
    }
    if (!wasAlone || now < confirmAt || Math.min(readMs, speed.delayMs) < SLOW_MS) return null;
    const peers = without(syncMap.onlineLegs, syncMap.incompleteLegs);
    speed.isSlow = !has(this.withoutOutpaced(union(peers, maskOf(leg))), leg);
    return speed.isSlow ? { event: 'legSlow', leg, readMs: Math.round(speed.delayMs) } : null;
  }

  #updateDelay(leg: LegIndex, now: number): void {
    const speed = this.#of(leg);
    const [, secondMs = 0] = [...speed.recentMs].sort((one, other) => other - one);
    if (speed.delayMs === 0) speed.lateSince = now;
    speed.delayMs = secondMs < LATE_MS ? 0 : secondMs;
    const change = speed.delayMs === 0 ? without : union;
    this.#lateLegs = change(this.#lateLegs, maskOf(leg));
  }

  #of(leg: LegIndex): LegSpeed {
    const speed = this.#legs[leg];
    invariant(speed !== undefined, 'a speed belongs to a leg of the table');
    return speed;
  }
}
