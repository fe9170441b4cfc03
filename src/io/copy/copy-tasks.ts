/**
 * The tasks that recovery and checks give to a `Copier`: to copy, compare or survey a range, or to
 * measure the hole at its start. Only this file tells the kinds apart; the pool and its workers
 * pass any task on.
 *
 *   GuardedCopier ─┬─ all legs local ─▶ CopyPool ─▶ worker: TaskRunner ─▶ descriptors of the legs
 *                  └─ otherwise ──────────────────────────▶ TaskRunner ─▶ backend
 */
import type { ByteRange } from '../../core/byte-ranges.ts';
import type { LegIndex } from '../../core/units.ts';
import type { IoError } from '../backend.ts';
import type { FaultPlan } from '../injected-faults.ts';
import { type CopyAccess, carryOut } from './copy-access.ts';
import {
  type CompareJob,
  type CompareOutcome,
  compareLegs,
  EMPTY_SURVEY,
  type LegFailure,
  type SurveyJob,
  type SurveyOutcome,
  sharedHoleBytes,
  surveyLegs,
} from './leg-comparer.ts';
import { type CopyJob, type CopyOptions, type CopyOutcome, LegCopier } from './leg-copier.ts';
import { askForSharedHole } from './leg-holes.ts';

interface TaskOf<Kind, Job, Outcome> {
  readonly kind: Kind;
  /** Plain data, so that it can be sent to a worker; so is the outcome. */
  readonly job: Job;
  /** Called exactly once. */
  readonly done: (outcome: Outcome) => void;
}

export type CopyTask = TaskOf<'copy', CopyJob, CopyOutcome>;

export type Task =
  | CopyTask
  | TaskOf<'compare', CompareJob, CompareOutcome>
  | TaskOf<'hole', CompareJob, number>
  | TaskOf<'survey', SurveyJob, SurveyOutcome>;

export interface Copier {
  run(task: Task): void;
}

/** Carries out tasks on the calling thread. A task may end before `run` returns. */
export class TaskRunner implements Copier {
  readonly #access: CopyAccess;
  readonly #copier: LegCopier;

  constructor(access: CopyAccess, options: CopyOptions) {
    this.#access = access;
    this.#copier = new LegCopier(access, options);
  }

  run({ kind, job, done }: Task): void {
    const access = this.#access;
    if (kind === 'copy') this.#copier.copy(job, done);
    else if (kind === 'hole') this.#findHole(job, done);
    else if (kind === 'compare') carryOut(access, compareLegs(access, job), done);
    else carryOut(access, surveyLegs(access, job), done);
  }

  #findHole(job: CompareJob, done: (bytes: number) => void): void {
    const access = this.#access;
    const isRemote = job.legs.some((leg) => access.traitsOf(leg).isRemote);
    if (isRemote) carryOut(access, askForSharedHole(access, job.legs, job), done);
    else done(sharedHoleBytes(access, job.legs, job));
  }
}

/**
 * Leaves legs out of tasks if they are fenced, offline or have an injected fault. The backend does that
 * for the requests of clients, but copy workers bypass it. An injected hang is an error here; the copy
 * pool detects real ones.
 *
 * A task never ends before `run` returns, so clients are served between tasks that fail immediately.
 */
export class GuardedCopier implements Copier {
  readonly #copier: Copier;
  readonly #faults: FaultPlan;
  readonly #refusalOf: (leg: LegIndex) => IoError | null;

  /** `refusalOf`: the error of a leg that is fenced or offline; null: it is available. */
  constructor(copier: Copier, faults: FaultPlan, refusalOf: (leg: LegIndex) => IoError | null) {
    this.#copier = copier;
    this.#faults = faults;
    this.#refusalOf = refusalOf;
  }

  run(task: Task): void {
    // An injected fault waits for the read or write of its region.
    if (task.kind === 'hole' && !this.#faults.isEmpty) {
      setImmediate(task.done, 0);
      return;
    }
    const { read, written } = legsOfTask(task);
    const unreadable = this.#refuse('read', read, task.job);
    // A copy without its source writes nothing, so it must not use up the faults of its targets.
    const refused = unreadable.length > 0 ? unreadable : this.#refuse('write', written, task.job);
    let hasReturned = false;
    const done = (outcome: unknown): void => {
      const end = (): void => task.done(outcome as never);
      if (hasReturned) end();
      else setImmediate(end);
    };
    const rest = withoutLegs({ ...task, done }, refused);
    if (rest !== null) this.#copier.run(rest);
    hasReturned = true;
  }

  #refuse(verb: 'read' | 'write', legs: readonly LegIndex[], range: ByteRange): LegFailure[] {
    return legs.flatMap((leg) => {
      const error = this.#refusalOf(leg) ?? this.#injectedError(verb, leg, range);
      return error === null ? [] : [{ leg, error }];
    });
  }

  #injectedError(verb: 'read' | 'write', leg: LegIndex, range: ByteRange): IoError | null {
    const kind = this.#faults.next({ target: leg, verbs: [verb], range });
    if (kind === null || 'delayMs' in kind) return null;
    const code = 'error' in kind ? kind.error : 'ETIMEDOUT';
    return { code, message: `copy, ${verb} of leg ${leg}: injected fault` };
  }
}

export function legsOfTask({ kind, job }: Task): Record<'read' | 'written', readonly LegIndex[]> {
  if (kind === 'copy') return { read: [job.source], written: job.targets };
  return { read: job.legs, written: [] };
}

/**
 * Returns what remains of `task` without the legs that have failed; its outcome includes their errors.
 * Null: nothing remains, and the task has ended. Failures of legs that it does not use are ignored.
 *
 *   copy      needs its source and one target
 *   compare   needs two legs
 *   survey    needs one leg
 *   hole      needs all legs
 */
export function withoutLegs(task: Task, failures: readonly LegFailure[]): Task | null {
  const errorOf = (leg: LegIndex): IoError | null =>
    failures.find((failure) => failure.leg === leg)?.error ?? null;
  if (task.kind === 'copy') return copyWithoutLegs(task, errorOf);
  const legs = task.job.legs.filter((leg) => errorOf(leg) === null);
  const failed = failures.filter(({ leg }) => task.job.legs.includes(leg));
  if (task.kind === 'hole') {
    if (failed.length === 0) return task;
    task.done(0);
    return null;
  }
  const done = (outcome: CompareOutcome | SurveyOutcome): void =>
    task.done({ ...outcome, unreadable: [...failed, ...outcome.unreadable] } as never);
  const isComparison = task.kind === 'compare';
  if (legs.length >= (isComparison ? 2 : 1)) {
    return { kind: task.kind, job: { ...task.job, legs }, done } as Task;
  }
  done(isComparison ? { unreadable: [], difference: null } : EMPTY_SURVEY);
  return null;
}

function copyWithoutLegs(
  { kind, job, done }: CopyTask,
  errorOf: (leg: LegIndex) => IoError | null,
): CopyTask | null {
  const readError = errorOf(job.source);
  const targets = job.targets.filter((leg) => errorOf(leg) === null);
  const ended = (outcome: CopyOutcome): void => {
    const writeErrors = job.targets.map(
      (leg) => errorOf(leg) ?? outcome.writeErrors[targets.indexOf(leg)] ?? null,
    );
    done({ ...outcome, writeErrors });
  };
  if (readError === null && targets.length > 0) {
    return { kind, job: { ...job, targets }, done: ended };
  }
  ended({ readError, writeErrors: [] });
  return null;
}
