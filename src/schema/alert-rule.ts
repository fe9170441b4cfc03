/**
 * Decides when the event `health-changed` occurs. Times are milliseconds of the wall clock, because
 * the last alert outlasts the process.
 *
 *   the health differs from the last alert, or there is a new problem ─ settles ─▶ change
 *   not healthy at an activation ──────────────────────────────────── settles ─▶ change
 *   a risk has ended ──────────────────────────────────────────────── settles ─▶ change
 *   not healthy, or at risk, for a day ────────────────────────────────────────▶ reminder
 *
 * A failure takes several steps, such as a timeout and the move of the primary. They make one alert,
 * because a difference must last for a moment.
 */
import type { Alert, ReportedHealth } from './health-record.ts';
import { isKeyOfRisk } from './status/cluster-status.ts';

export const REMIND_EVERY_MS = 24 * 3_600_000;
const SETTLE_MS = { problem: 1_000, health: 2_000, passing: 10_000, unknown: 15_000 } as const;
/** A leg that fails again within this time, before it is in sync, has not failed anew. */
const RELAPSE_MS = 60_000;
/** After so many recoveries within this time, the next one must last for that time. */
const FLAPPING = { count: 10, ms: 3_600_000 } as const;

export interface HealthSample {
  readonly health: ReportedHealth;
  /** Names that stay the same while the problem lasts, such as `leg /dev/sdb`. */
  readonly problems: readonly string[];
  /** The names for legs that work, but are not in sync yet. */
  readonly healing: readonly string[];
  /** Requests wait for etcd or for a connection, as they do during an election. */
  readonly mayPass?: boolean;
}

export type AlertReason = 'change' | 'reminder';
type LastAlert = Pick<Alert, 'atMs' | 'health' | 'problems'>;

/** For a process that looks only once. */
export function findAlertReason(
  last: LastAlert | null,
  { health, problems }: HealthSample,
  nowMs: number,
): AlertReason | null {
  const isNew = problems.some((problem) => last?.problems.includes(problem) !== true);
  if (isNew || health !== (last?.health ?? 'ok')) return 'change';
  if (last === null) return null;
  if (last.problems.some((one) => isKeyOfRisk(one) && !problems.includes(one))) return 'change';
  const lasts = health !== 'ok' || problems.some(isKeyOfRisk);
  // Also if the clock was set back that far, which would otherwise delay the next alert.
  return lasts && Math.abs(nowMs - last.atMs) >= REMIND_EVERY_MS ? 'reminder' : null;
}

function settleMs(
  { health, problems, mayPass }: HealthSample,
  known: readonly string[],
  isLast: boolean,
): number {
  const isNew = problems.some((problem) => !known.includes(problem));
  if (isLast && (isNew || health === 'ok')) return 0;
  if (isNew) return SETTLE_MS.problem;
  if (mayPass) return SETTLE_MS.passing;
  return health === 'unknown' ? SETTLE_MS.unknown : SETTLE_MS.health;
}

/** For a daemon, from its activation on. */
export class AlertRule {
  #isAtStart = true;
  #differsSinceMs: number | null = null;
  readonly #lastSeenMs = new Map<string, number>();
  /** Problems of the last alert that have ended since. */
  readonly #ended = new Set<string>();
  #recoveriesMs: readonly number[] = [];

  /** The next look should come soon. */
  get isSettling(): boolean {
    return this.#differsSinceMs !== null;
  }

  /** `isLast`: the mirror is being deactivated, so nothing can settle. */
  look(
    stored: LastAlert | null,
    seen: HealthSample,
    nowMs: number,
    isLast = false,
  ): AlertReason | null {
    const last = stored && { ...stored, problems: this.#lasting(stored, seen, nowMs) };
    const isBadStart = this.#isAtStart && seen.health !== 'ok';
    const reason = isBadStart ? 'change' : findAlertReason(last, seen, nowMs);
    if (reason === 'change') {
      const known = isBadStart ? [] : (last?.problems ?? []);
      const isRecovery = seen.health === 'ok' && seen.problems.every((one) => known.includes(one));
      if (!this.#hasSettled(isRecovery, settleMs(seen, known, isLast), nowMs)) return null;
    }
    if (reason !== null) this.#ended.clear();
    this.#isAtStart = false;
    this.#differsSinceMs = null;
    return reason;
  }

  #hasSettled(isRecovery: boolean, waitMs: number, nowMs: number): boolean {
    this.#differsSinceMs = Math.min(this.#differsSinceMs ?? nowMs, nowMs);
    const lastedMs = nowMs - this.#differsSinceMs;
    if (lastedMs < waitMs || !isRecovery) return lastedMs >= waitMs;
    if (lastedMs >= FLAPPING.ms) this.#recoveriesMs = [];
    if (this.#recoveriesMs.length >= FLAPPING.count) return false;
    this.#recoveriesMs = [...this.#recoveriesMs.filter((at) => nowMs - at < FLAPPING.ms), nowMs];
    return true;
  }

  #lasting(last: LastAlert, { health, problems, healing }: HealthSample, nowMs: number): string[] {
    for (const problem of problems) this.#lastSeenMs.set(problem, nowMs);
    // Both may be a moment between two steps of the same failure.
    const isSure = health !== 'ok' && health !== 'unknown';
    for (const problem of isSure ? last.problems : []) {
      const isRecent = nowMs - (this.#lastSeenMs.get(problem) ?? 0) < RELAPSE_MS;
      const lasts = problems.includes(problem) || (healing.includes(problem) && isRecent);
      // The end of a risk needs an alert of its own.
      if (!lasts && !isKeyOfRisk(problem)) this.#ended.add(problem);
    }
    return last.problems.filter((problem) => !this.#ended.has(problem));
  }
}
