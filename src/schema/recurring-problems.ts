/**
 * Finds the problems that come and go, such as a leg behind a link that keeps dropping. One that was
 * reported three times within an hour counts as lasting until it has stayed away for an hour, so it
 * causes no further alert before the all-clear.
 */

const REPORTS_MAX = 3;
const STEADY_MS = 3_600_000;

interface Occurrences {
  reportsMs: readonly number[];
  lastSeenMs: number;
}

export class RecurringProblems {
  #known = new Map<string, Occurrences>();

  /** An alert has reported these as new. */
  noteReported(problems: readonly string[], nowMs: number): void {
    for (const problem of problems) {
      const earlier = this.#known.get(problem)?.reportsMs ?? [];
      const isRecurring = this.has(problem, nowMs);
      const recent = earlier.filter((atMs) => isRecurring || nowMs - atMs < STEADY_MS);
      const reportsMs = [...recent, nowMs].slice(-REPORTS_MAX);
      this.#known.set(problem, { reportsMs, lastSeenMs: nowMs });
    }
  }

  noteSeen(problems: readonly string[], nowMs: number): void {
    for (const [problem, occurrences] of this.#known) {
      if (this.#hasStayedAway(occurrences, nowMs)) this.#known.delete(problem);
      else if (problems.includes(problem)) occurrences.lastSeenMs = nowMs;
    }
  }

  has(problem: string, nowMs: number): boolean {
    const occurrences = this.#known.get(problem);
    if (occurrences === undefined || this.#hasStayedAway(occurrences, nowMs)) return false;
    return occurrences.reportsMs.length >= REPORTS_MAX;
  }

  rename(nameOf: (problem: string) => string): void {
    this.#known = new Map([...this.#known].map(([problem, rest]) => [nameOf(problem), rest]));
  }

  /** Also if the clock was set back that far, which would otherwise delay the all-clear. */
  #hasStayedAway({ lastSeenMs }: Occurrences, nowMs: number): boolean {
    return Math.abs(nowMs - lastSeenMs) >= STEADY_MS;
  }
}
