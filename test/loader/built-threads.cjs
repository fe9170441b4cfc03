/**
 * Starts the threads of a built daemon that runs in the process of a test. To start a thread takes
 * longer than the rest of an activation, so one that has ended its work waits for the next daemon
 * (reused-thread.cjs). One that fails or is terminated ends as usual.
 */
const { EventEmitter } = require('node:events');
const { syncBuiltinESMExports } = require('node:module');
const path = require('node:path');
const { fileURLToPath } = require('node:url');
const threads = require('node:worker_threads');

const { Worker } = threads;
const REUSED_THREAD = path.join(__dirname, 'reused-thread.cjs');

/** By the name of their bundle. */
const idleThreads = new Map([
  ['engine-worker.js', []],
  ['copy-worker.js', []],
  ['command-thread.cjs', []],
]);

class ReusedWorker extends EventEmitter {
  #port;
  /** Null when the bundle has ended, or is being terminated. */
  #thread;

  constructor(entry, options, idle) {
    super();
    const { workerData, transferList = [], ...rest } = options;
    const thread =
      idle.pop() ?? new Worker(REUSED_THREAD, { ...rest, workerData: fileURLToPath(entry) });
    const { port1, port2 } = new threads.MessageChannel();
    this.#thread = thread;
    thread.ref();
    this.#port = port1.on('message', (message) => this.emit('message', message));
    const fail = (error) => this.emit('error', error);
    const exit = (code) => this.#exit(code);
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
  #exit(code) {
    this.#thread = null;
    const next = () => threads.receiveMessageOnPort(this.#port);
    for (let left = next(); left !== undefined; left = next()) this.emit('message', left.message);
    this.emit('exit', code);
  }

  postMessage(...all) {
    this.#port.postMessage(...all);
  }

  async terminate() {
    const thread = this.#thread;
    this.#thread = null;
    await thread?.terminate();
  }

  unref() {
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
