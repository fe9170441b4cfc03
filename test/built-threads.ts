/**
 * Starts the threads of a built daemon that runs in the process of a test. To start a thread takes
 * longer than the rest of an activation, so one that has ended its work waits for the next daemon
 * (loader/reused-thread.cjs). One that fails or is terminated ends as usual.
 */
import { EventEmitter } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import threads from 'node:worker_threads';

const { Worker } = threads;
const REUSED_THREAD = path.join(import.meta.dirname, 'loader/reused-thread.cjs');

/** By the name of their bundle. */
const idleThreads = new Map<string, threads.Worker[]>([
  ['engine-worker.js', []],
  ['copy-worker.js', []],
  ['command-thread.cjs', []],
]);

class ReusedWorker extends EventEmitter {
  readonly #port: threads.MessagePort;
  /** Null when the bundle has ended, or is being terminated. */
  #thread: threads.Worker | null;

  constructor(entry: URL, options: threads.WorkerOptions, idle: threads.Worker[]) {
    super();
    const { workerData, transferList = [], ...rest } = options;
    const thread =
      idle.pop() ?? new Worker(REUSED_THREAD, { ...rest, workerData: fileURLToPath(entry) });
    const { port1, port2 } = new threads.MessageChannel();
    this.#thread = thread;
    this.#port = port1.on('message', (message) => this.emit('message', message));
    const fail = (error: Error): boolean => this.emit('error', error);
    const exit = (code: number): void => this.#exit(code);
    thread.on('error', fail).on('exit', exit);
    thread.once('message', () => {
      if (this.#thread === null) return;
      thread.off('error', fail).off('exit', exit).unref();
      idle.push(thread);
      exit(0);
    });
    thread.postMessage({ parentPort: port2, workerData, transferList }, [port2, ...transferList]);
  }

  /** As in Node.js, all messages arrive before the exit. */
  #exit(code: number): void {
    this.#thread = null;
    const next = () => threads.receiveMessageOnPort(this.#port);
    for (let left = next(); left !== undefined; left = next()) this.emit('message', left.message);
    this.emit('exit', code);
  }

  postMessage(...all: Parameters<threads.MessagePort['postMessage']>): void {
    this.#port.postMessage(...all);
  }

  async terminate(): Promise<void> {
    const thread = this.#thread;
    this.#thread = null;
    await thread?.terminate();
  }

  unref(): void {
    this.#port.unref();
    this.#thread?.unref();
  }
}

threads.Worker = new Proxy(Worker, {
  construct(_, [entry, given]) {
    if (!/\.c?js$/.test(String(entry))) return new Worker(entry, given);
    // With the `--import` of a test's process, Node.js would search the whole bundle for exports.
    const options = { execArgv: [], ...given };
    const idle = idleThreads.get(path.basename(String(entry)));
    return idle === undefined ? new Worker(entry, options) : new ReusedWorker(entry, options, idle);
  },
});
syncBuiltinESMExports();
