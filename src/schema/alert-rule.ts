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
 *
 * A machine that is away shows as a lost leg, a dead member of etcd and a missing standby, one after the
 * other, and returns in as many steps. So with a log in etcd, these differences wait longer (`paceOf`).
 */
import { REBOOT_MS_MAX } from '../core/time-limits.ts';
import type { Alert, ReportedHealth } from './health-record.ts';
import { RecurringProblems } from './recurring-problems.ts';
import { isKeyOfRisk } from './status/cluster-status.ts';

export const REMIND_EVERY_MS = 24 * 3_600_000;
const SETTLE_MS = { problem: 1_000, health: 2_000, passing: 10_000, unknown: 15_000 } as const;
/** All signs of a dead machine appear within this time after the first. */
const ABSENCE_SETTLE_MS = 25_000;
/** A leg that fails again within this time, before it is in sync, has not failed anew. */
const RELAPSE_MS = 60_000;

export interface HealthSample {
  readonly health: ReportedHealth;
  /** Names that stay the same while the problem lasts, such as `leg /dev/sdb`. */
  readonly problems: readonly string[];
  /** The names for legs that work, but are not in sync yet. */
  readonly healing: readonly string[];
  /** Requests wait for etcd or for a connection, as they do during an election. */
  readonly mayPass?: boolean;
  /** Only with a log in etcd. */
  readonly absence?: Absence | undefined;
}

export interface Absence {
  /** Those of the problems that only say that a machine is away. */
  readonly problems: readonly string[];
  /** A machine has announced its reboot, and no other one is away. */
  readonly isPlanned: boolean;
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

/**
 *   usual     see `settleMs`
 *   absence   a machine is away, and further signs of that will follow
 *   patient   it has announced that, or it is returning and the all-clear will follow
 *   lull      all seems well, but the problem has returned before (recurring-problems.ts)
 */
type Pace = 'usual' | 'absence' | 'patient' | 'lull';

/** Trouble that has no name, such as requests that wait, is known by its health. */
function namesOf({
  health,
  problems,
}: Pick<HealthSample, 'health' | 'problems'>): readonly string[] {
  return problems.length > 0 || health === 'ok' ? problems : [health];
}

function paceOf(last: LastAlert | null, seen: HealthSample, known: readonly string[]): Pace {
  const { health, problems, absence } = seen;
  const before = last?.health ?? 'ok';
  const isServed = (one: ReportedHealth): boolean => one === 'ok' || one === 'degraded';
  if (absence === undefined || !isServed(health)) return 'usual';
  const news = problems.filter((problem) => !known.includes(problem));
  const isOver = health === 'ok' && absence.problems.length === 0;
  if (isOver || news.some((problem) => !absence.problems.includes(problem))) return 'usual';
  if (!isServed(before)) return 'absence';
  const isReturning = news.length === 0 && (health === 'ok' || before === 'degraded');
  return absence.isPlanned || isReturning ? 'patient' : 'absence';
}

/** For a daemon, from its activation on. */
export class AlertRule {
  #isAtStart = true;
  /** Since when the mirror differs from the last alert at each pace. */
  readonly #differsSinceMs = new Map<Pace, number>();
  #pace: Pace | null = null;
  #lastSeenMs = new Map<string, number>();
  /** Problems of the last alert that have ended since. */
  #ended = new Set<string>();
  readonly #recurring = new RecurringProblems();

  /** An alert is about to follow, so the next look should come soon. */
  get isSettling(): boolean {
    return this.#pace === 'usual' || this.#pace === 'absence';
  }

  /** Some problems have other names from now on. */
  rename(nameOf: (problem: string) => string): void {
    this.#lastSeenMs = new Map([...this.#lastSeenMs].map(([one, atMs]) => [nameOf(one), atMs]));
    this.#ended = new Set([...this.#ended].map(nameOf));
    this.#recurring.rename(nameOf);
  }

  /** `isLast`: the mirror is being deactivated, so nothing can settle. */
  look(
    stored: LastAlert | null,
    seen: HealthSample,
    nowMs: number,
    isLast = false,
  ): AlertReason | null {
    this.#recurring.noteSeen(namesOf(seen), nowMs);
    const last = stored && { ...stored, problems: this.#lasting(stored, seen, nowMs) };
    const isBadStart = this.#isAtStart && seen.health !== 'ok';
    const reason = isBadStart ? 'change' : findAlertReason(last, seen, nowMs);
    if (reason === 'change') {
      const known = isBadStart ? [] : (last?.problems ?? []);
      const pace = this.#isLull(last, seen, nowMs) ? 'lull' : paceOf(last, seen, known);
      if (!this.#hasSettled(pace, seen, known, nowMs, isLast)) return null;
      const news = namesOf(seen).filter((name) => !known.includes(name));
      this.#recurring.noteReported(news, nowMs);
    }
    if (reason !== null) this.#ended.clear();
    this.#isAtStart = false;
    this.#differsSinceMs.clear();
    this.#pace = null;
    return reason;
  }

  #isLull(last: LastAlert | null, { health, problems }: HealthSample, nowMs: number): boolean {
    if (last === null || health !== 'ok') return false;
    if (problems.some((problem) => !last.problems.includes(problem))) return false;
    return namesOf(last).some((one) => !problems.includes(one) && this.#recurring.has(one, nowMs));
  }

  #hasSettled(
    pace: Pace,
    seen: HealthSample,
    known: readonly string[],
    nowMs: number,
    isLast: boolean,
  ): boolean {
    this.#pace = pace;
    // A moment of trouble during a long wait has not lasted as long as that wait.
    if (pace !== 'usual') this.#differsSinceMs.delete('usual');
    if (pace === 'patient' || pace === 'lull') this.#differsSinceMs.delete('absence');
    const sinceMs = Math.min(this.#differsSinceMs.get(pace) ?? nowMs, nowMs);
    this.#differsSinceMs.set(pace, sinceMs);
    const waitMs = {
      usual: settleMs(seen, [...known, ...(seen.absence?.problems ?? [])], isLast),
      absence: isLast ? settleMs(seen, known, isLast) : ABSENCE_SETTLE_MS,
      patient: REBOOT_MS_MAX,
      lull: Number.POSITIVE_INFINITY,
    }[pace];
    return nowMs - sinceMs >= waitMs;
  }

  #lasting(last: LastAlert, { health, problems, healing }: HealthSample, nowMs: number): string[] {
    for (const problem of problems) this.#lastSeenMs.set(problem, nowMs);
    // Both may be a moment between two steps of the same failure.
    const isSure = health !== 'ok' && health !== 'unknown';
    for (const problem of isSure ? last.problems : []) {
      const isRecent = nowMs - (this.#lastSeenMs.get(problem) ?? 0) < RELAPSE_MS;
      const mayRelapse = healing.includes(problem) && isRecent;
      const lasts = problems.includes(problem) || mayRelapse || this.#recurring.has(problem, nowMs);
      // The end of a risk needs an alert of its own.
      if (!lasts && !isKeyOfRisk(problem)) this.#ended.add(problem);
    }
    return last.problems.filter((problem) => !this.#ended.has(problem));
  }
}
