/**
 * Joins copies of neighbouring regions, so that a disk gets fewer and larger requests.
 *
 *   tasks     ├─ 0 ─┤├─ 1 ─┤├─ 2 ─┤        ├─ 7 ─┤
 *   copies    ├───────────────────┤        ├─────┤
 *
 * If a joined copy fails, each of its tasks runs again alone. So an error belongs only to the regions
 * that have it.
 */
import { commonBytes, endOf } from '../../core/byte-ranges.ts';
import { byteCount } from '../../core/units.ts';
import { SUM_BLOCK_BYTES } from '../block-sums.ts';
import type { Copier, CopyTask, Task } from './copy-tasks.ts';
import type { CopyJob, CopyOutcome } from './leg-copier.ts';

/** A run ends at each multiple of this. Clients that write to any of its regions wait for all of it. */
const RUN_BYTES = 4 * 1024 * 1024;

/** True if `next` copies what follows `task`, in the same way. */
export function continuesRun(task: Task, next: Task): boolean {
  if (task.kind !== 'copy' || next.kind !== 'copy') return false;
  const [one, other] = [task.job, next.job];
  if (other.offset !== endOf(one) || other.offset % RUN_BYTES === 0) return false;
  return mannerOf(one) === mannerOf(other);
}

function mannerOf({
  source,
  targets,
  spared,
  isSaved,
  isUnflushed,
  compares,
  sums,
}: CopyJob): string {
  const flags = [isUnflushed === true, compares === true, sums !== undefined];
  return JSON.stringify([source, targets, spared, isSaved, flags]);
}

/** Removes the first of `waiting` and the tasks that continue it, and carries them out. */
export function runNext(copier: Copier, waiting: Task[]): void {
  let count = 1;
  while (count < waiting.length && continuesRun(waiting[count - 1] as Task, waiting[count] as Task))
    count += 1;
  const tasks = waiting.splice(0, count);
  if (count === 1) copier.run(tasks[0] as Task);
  else runJoined(copier, tasks as CopyTask[]);
}

function runJoined(copier: Copier, tasks: readonly CopyTask[]): void {
  const joined = joinJobs(tasks.map(({ job }) => job));
  const done = (outcome: CopyOutcome): void => {
    if (hasFailed(outcome)) {
      repeatAlone(copier, tasks, outcome);
      return;
    }
    for (const task of tasks) task.done(partOf(outcome, task.job.offset - joined.offset, task.job));
  };
  copier.run({ kind: 'copy', job: joined, done });
}

/** If the failure does not repeat, the last task gets it, so that it is counted for its leg. */
function repeatAlone(copier: Copier, tasks: readonly CopyTask[], failure: CopyOutcome): void {
  let left = tasks.length;
  let hasRepeated = false;
  for (const task of tasks) {
    const done = (outcome: CopyOutcome): void => {
      left -= 1;
      hasRepeated ||= hasFailed(outcome);
      task.done(
        left > 0 || hasRepeated
          ? outcome
          : { ...failure, sums: outcome.sums, overwritten: outcome.overwritten },
      );
    };
    copier.run({ ...task, done });
  }
}

function hasFailed({ readError, writeErrors }: CopyOutcome): boolean {
  return readError !== null || writeErrors.some((error) => error !== null);
}

function joinJobs(jobs: readonly CopyJob[]): CopyJob {
  const first = jobs[0] as CopyJob;
  const length = byteCount(jobs.reduce((sum, job) => sum + job.length, 0));
  if (first.sums === undefined) return { ...first, length };
  const sums = new Int32Array(Math.ceil(length / SUM_BLOCK_BYTES));
  for (const job of jobs) sums.set(job.sums ?? [], (job.offset - first.offset) / SUM_BLOCK_BYTES);
  return { ...first, length, sums };
}

function partOf(whole: CopyOutcome, offset: number, job: CopyJob): CopyOutcome {
  const overwritten = whole.overwritten
    ?.map(({ leg, ranges }) => ({ leg, ranges: commonBytes(ranges, [job]) }))
    .filter(({ ranges }) => ranges.length > 0);
  const outcome = overwritten === undefined ? whole : { ...whole, overwritten };
  if (job.sums === undefined) return outcome;
  const first = offset / SUM_BLOCK_BYTES;
  return { ...outcome, sums: outcome.sums?.slice(first, first + job.sums.length) };
}
