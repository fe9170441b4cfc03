/**
 * Copies regions for recovery and compares them for checks, on worker threads, so that the engine's
 * thread never blocks.
 *
 *   run(task) ─▶ worker with the shortest queue ─▶ task.done(outcome)
 *                (the first worker while its queue is short; while all have work, the one that
 *                has the previous region, which joins the two: joined-copies.ts)
 *
 * Jobs are sent to a worker immediately and queue up there; the engine limits how many there are.
 * Each job runs on one worker. A worker that fails or cannot start says nothing about the legs, so
 * its jobs start again: on the other workers, and after the last one on the substitute, with which the
 * engine's thread copies through the backend.
 *
 * A thread takes as long to start as hundreds of copies, and each change of a mirror makes a new
 * pool. So workers start when they are needed, or when the pool has lasted for a while.
 *
 * The pool measures how long each call of a worker on a leg takes (copy-watchdog.ts). When one
 * exceeds the time limit, the pool fences the leg, abandons the worker and starts another one for
 * its remaining jobs. Jobs that need the fenced leg fail, or continue without it. The leg stays
 * fenced until the call has returned and the abandoned worker has exited. The pool waits for a leg
 * that the mirror cannot do without.
 *
 *   worker   ├─ job 1 ─┤├─ job 2, a call on leg 1 ───────────────… returns ─▶ exits, leg 1 is unfenced
 *   another                                     ├─ job 3 ─┤├─ …
 */
import path from 'node:path';
import { Worker } from 'node:worker_threads';
import { failInvariant, InvariantBroken, invariant } from '../../core/invariant.ts';
import type { LegIndex } from '../../core/units.ts';
import { ABANDONED } from '../timed-backend.ts';
import type { CopyLeg } from './copy-access.ts';
import { type Copier, type Task, withoutLegs } from './copy-tasks.ts';
import { CopyWatchdog } from './copy-watchdog.ts';
import { continuesRun } from './joined-copies.ts';
import { type CopyOptions, DEFAULT_COPY_OPTIONS } from './leg-copier.ts';

export interface CopyWorkerStart {
  /** Workers use the descriptors of the process, which stay open until the pool is closed. */
  readonly legs: readonly CopyLeg[];
  readonly options: CopyOptions;
  /** The memory of a `CopyWatchdog`. */
  readonly watchdog: SharedArrayBuffer;
}

/** A task without its callback. */
export interface WorkItem extends Pick<Task, 'kind' | 'job'> {
  readonly id: number;
}

export interface WorkResult {
  readonly id: number;
  /** What `done` of the task with this id expects. */
  readonly outcome: unknown;
}

/**
 * A worker carries out the items in order, and ends at `finish`. Sending a message takes as long as
 * copying 50 KiB, so both sides send several items together.
 */
export type ToCopyWorker = readonly WorkItem[] | 'finish';
export type FromCopyWorker = readonly WorkResult[];

/** Up to this many jobs use one worker, which leaves the other processors to clients. */
const SHORT_QUEUE = 2;

/** One worker starts with the first job, and a further one after each so many. */
const JOBS_PER_START = 64;

/**
 * After this time all workers start, so that no later job waits for one, and before an upgrade can
 * replace their file.
 */
const ALL_START_MS = 30_000;

/** A job leaves little garbage, but V8 would let it fill tens of MiB in each worker. */
const HEAP_LIMITS = { maxYoungGenerationSizeMb: 3 };

/** The worker is started from the sources or from the compiled files, like this module. */
const ENTRY = new URL(`./copy-worker${path.extname(import.meta.url)}`, import.meta.url);

/** The time limit for calls on a leg. */
interface CallLimit {
  readonly limitMs: number;
  isNeeded(leg: LegIndex): boolean;
  /** Fences `leg` until the returned function is called. */
  fence(leg: LegIndex): () => void;
}

interface CopyWorker {
  readonly thread: Worker;
  readonly watchdog: CopyWatchdog;
  /** The tasks that have not ended, by the id of their work item. */
  readonly queue: Map<number, Task>;
  unsent: WorkItem[];
  /** The call in progress at the last tick, and the time of the first tick that saw it. */
  call: { readonly id: number; readonly since: number } | null;
  /** The leg of that call, if it has exceeded the time limit while the leg was needed. */
  stalledOn: LegIndex | null;
  /** Ends the fence of the leg for which the worker was abandoned. */
  unfence: (() => void) | null;
  readonly exited: Promise<void>;
}

export class CopyPool implements Copier {
  readonly #start: Omit<CopyWorkerStart, 'watchdog'>;
  readonly #limit: CallLimit | null;
  readonly #substitute: Copier | null;
  /** Why the last worker has ended, or could not start. */
  #failure: unknown = new InvariantBroken('a copy worker exits only when the pool is closed');
  #workers: readonly CopyWorker[] = [];
  #unstarted: number;
  #firstTick: number | null = null;
  #nextId = 0;
  /** Work items are collected and sent together. */
  #isBatching = false;
  #closed: Promise<void> | null = null;

  /**
   * The devices must stay open until the pool is closed. Without `substitute`, the error of the last
   * worker is thrown.
   */
  constructor(
    legs: readonly CopyLeg[],
    workers: number,
    options: CopyOptions = DEFAULT_COPY_OPTIONS,
    limit: CallLimit | null = null,
    substitute: Copier | null = null,
  ) {
    invariant(workers > 0, 'workers must be > 0');
    this.#start = {
      legs: legs.map(({ device, offsetBytes, direct, end }) => {
        return { device, offsetBytes, direct, end };
      }),
      options,
    };
    this.#limit = limit;
    this.#substitute = substitute;
    this.#unstarted = workers;
  }

  /**
   * Checks whether a call exceeds the time limit. `elapsed`: milliseconds of any monotonic clock.
   */
  tick(elapsed: number): void {
    this.#firstTick ??= elapsed;
    if (elapsed - this.#firstTick >= ALL_START_MS) this.#startNext();
    for (const worker of this.#workers) this.#enforceLimit(worker, elapsed);
  }

  #enforceLimit(worker: CopyWorker, elapsed: number): void {
    const current = worker.queue.size === 0 ? null : worker.watchdog.currentCall();
    if (current === null || current.id !== worker.call?.id) {
      worker.call = current && { id: current.id, since: elapsed };
      worker.stalledOn = null;
      return;
    }
    const limitMs = this.#limit?.limitMs ?? Number.POSITIVE_INFINITY;
    const isLate = elapsed - worker.call.since >= limitMs;
    if ((isLate || worker.stalledOn !== null) && this.#limit?.isNeeded(current.leg)) {
      // Legs that have stopped together do not continue in the same instant, so the call gets half
      // a limit after its leg is no longer needed.
      worker.call = { id: current.id, since: elapsed - limitMs / 2 };
      worker.stalledOn = current.leg;
    } else if (isLate && worker.watchdog.abandon(current.leg)) this.#replace(worker, current.leg);
  }

  /** A call on the leg has exceeded the time limit, and still waits. */
  isStalled(leg: LegIndex): boolean {
    return this.#workers.some(({ stalledOn }) => stalledOn === leg);
  }

  /** For how long the oldest call on the leg had lasted at the last tick. */
  oldestMs(leg: LegIndex, elapsed: number): number {
    const ages = this.#workers.map(({ call, watchdog }) =>
      call !== null && watchdog.currentCall()?.leg === leg ? elapsed - call.since : 0,
    );
    return Math.max(0, ...ages);
  }

  run(task: Task): void {
    invariant(this.#closed === null, 'the copy pool is closed');
    this.#place(task);
  }

  #place(task: Task): void {
    if (this.#nextId >= this.#workers.length * JOBS_PER_START) this.#startNext();
    const usable = this.#closed === null ? this.#workers : [];
    const worker = chooseWorker(usable, task, this.#nextId - 1);
    if (worker !== null) this.#enqueue(worker, task);
    else if (this.#substitute === null) throw this.#failure;
    else this.#substitute.run(task);
  }

  #enqueue(worker: CopyWorker, task: Task): void {
    const id = this.#nextId;
    this.#nextId += 1;
    worker.queue.set(id, task);
    worker.unsent.push({ id, kind: task.kind, job: task.job });
    if (!this.#isBatching) send(worker);
  }

  /** Jobs that end often lead to new ones, which are sent together. */
  #handleResults(queue: CopyWorker['queue'], results: FromCopyWorker): void {
    this.#isBatching = true;
    for (const result of results) {
      const task =
        queue.get(result.id) ?? failInvariant(`no work item ${result.id} is in progress`);
      queue.delete(result.id);
      task.done(result.outcome as never);
    }
    this.#isBatching = false;
    for (const worker of this.#workers) send(worker);
  }

  /** Gives the tasks of `worker`, which was abandoned in a call on `leg`, to a new worker. */
  #replace(worker: CopyWorker, leg: LegIndex): void {
    const tasks = [...worker.queue.values()];
    worker.queue.clear();
    worker.thread.removeAllListeners('message').unref();
    this.#workers = this.#workers.flatMap((other) =>
      other === worker ? this.#tryToStart() : other,
    );
    // After the replacement, because fencing and ending tasks may lead to new jobs.
    worker.unfence = this.#limit?.fence(leg) ?? null;
    const error = { code: ABANDONED, message: `leg ${leg} exceeded the time limit` };
    for (const task of tasks) {
      const rest = withoutLegs(task, [{ leg, error }]);
      if (rest !== null) this.#place(rest);
    }
  }

  /** Resolves when all jobs have ended and the threads have exited. */
  close(): Promise<void> {
    this.#closed ??= this.#finish();
    return this.#closed;
  }

  async #finish(): Promise<void> {
    const workers = this.#workers;
    for (const { thread } of workers) thread.postMessage('finish' satisfies ToCopyWorker);
    await Promise.all(workers.map(({ exited }) => exited));
  }

  #startNext(): void {
    if (this.#unstarted === 0 || this.#closed !== null) return;
    this.#unstarted -= 1;
    this.#workers = [...this.#workers, ...this.#tryToStart()];
  }

  /** Returns a new worker, or none if the process cannot have another thread. */
  #tryToStart(): CopyWorker[] {
    try {
      return [this.#startWorker()];
    } catch (error) {
      this.#failure = error;
      return [];
    }
  }

  #startWorker(): CopyWorker {
    const watchdog = new CopyWatchdog();
    const workerData: CopyWorkerStart = { ...this.#start, watchdog: watchdog.memory };
    const thread = new Worker(ENTRY, {
      name: 'mirrorctl-copier',
      workerData,
      resourceLimits: HEAP_LIMITS,
    });
    const queue: CopyWorker['queue'] = new Map();
    thread.on('message', (results: FromCopyWorker) => this.#handleResults(queue, results));
    thread.on('error', (error) => {
      this.#failure = error;
    });
    const exited = new Promise<void>((resolve) => {
      thread.once('exit', () => {
        this.#workers = this.#workers.filter((other) => other.thread !== thread);
        for (const task of queue.values()) this.#place(task);
        queue.clear();
        worker.unfence?.();
        resolve();
      });
    });
    const worker: CopyWorker = {
      ...{ thread, watchdog, queue, exited },
      ...{ unsent: [], call: null, stalledOn: null, unfence: null },
    };
    return worker;
  }
}

/** `previousId`: of the work item that was placed last. */
function chooseWorker(
  workers: readonly CopyWorker[],
  task: Task,
  previousId: number,
): CopyWorker | null {
  const isBusy = ({ queue }: CopyWorker): boolean => queue.size >= SHORT_QUEUE;
  const joining = workers.find(({ queue }) => {
    const previous = queue.get(previousId);
    return previous !== undefined && continuesRun(previous, task);
  });
  if (joining !== undefined && workers.every(isBusy)) return joining;
  return workers.reduce<CopyWorker | null>((chosen, other) => {
    if (chosen === null) return other;
    return isBusy(chosen) && other.queue.size < chosen.queue.size ? other : chosen;
  }, null);
}

function send(worker: CopyWorker): void {
  if (worker.unsent.length === 0) return;
  worker.thread.postMessage(worker.unsent satisfies ToCopyWorker);
  worker.unsent = [];
}
