/**
 * The thread of a copy worker: copies and compares, and sends the results in batches while there is
 * more to do. It blocks meanwhile; new work waits in its message port. An abandoned worker exits
 * (copy-watchdog.ts).
 *
 * Its priority is lower than that of the engine's thread, so clients are served first when
 * processors are busy.
 */

import os from 'node:os';
import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { failInvariant } from '../../core/invariant.ts';
import type {
  CopyWorkerStart,
  FromCopyWorker,
  ToCopyWorker,
  WorkItem,
  WorkResult,
} from './copy-pool.ts';
import { type Task, TaskRunner } from './copy-tasks.ts';
import { CopyWatchdog, WorkerAbandoned } from './copy-watchdog.ts';
import { DescriptorAccess } from './descriptor-access.ts';
import { runNext } from './joined-copies.ts';

/** Client writes may wait for a copied region, so its result is delayed by at most this time. */
const BATCH_MS = 0.5;

/** On Linux this applies to the calling thread, not to the process. */
const NICENESS = 5;

// Added to that of the process, because only root may lower it.
os.setPriority(Math.min(os.getPriority() + NICENESS, os.constants.priority.PRIORITY_LOW));
const port = parentPort ?? failInvariant('copy-worker.ts runs in a worker thread');
const { legs, options, watchdog } = workerData as CopyWorkerStart;
const { watch } = new CopyWatchdog(watchdog);
const runner = new TaskRunner(new DescriptorAccess(legs, watch), options);

let results: WorkResult[] = [];
let sentAt = 0;

port.on('message', (first: ToCopyWorker) => {
  let isLast = false;
  try {
    const waiting: Task[] = [];
    let message = first as ToCopyWorker | undefined;
    while (message !== undefined || waiting.length > 0) {
      if (message === undefined) work(waiting);
      else if (message === 'finish') isLast = true;
      else waiting.push(...message.map(taskOf));
      message = receiveMessageOnPort(port)?.message;
    }
    sendResults();
    if (isLast) port.close();
  } catch (error) {
    if (!(error instanceof WorkerAbandoned)) throw error;
    // Another worker has taken over the work, and the call that exceeded the limit has returned.
    process.exit();
  }
});

function taskOf({ id, kind, job }: WorkItem): Task {
  const done = (outcome: unknown): void => void results.push({ id, outcome });
  return { kind, job, done } as Task;
}

/** The access blocks, so the tasks that this takes have ended when it returns. */
function work(waiting: Task[]): void {
  runNext(runner, waiting);
  if (performance.now() - sentAt >= BATCH_MS) sendResults();
}

function sendResults(): void {
  if (results.length === 0) return;
  port.postMessage(results satisfies FromCopyWorker);
  results = [];
  sentAt = performance.now();
}
