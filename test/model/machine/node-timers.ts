/** The timers and clocks of Node.js on the simulated machine. */
import { wallClockMs } from './kernel.ts';
import type { Scheduler, Task } from './scheduler.ts';

type Callback = (...parameters: unknown[]) => void;

export function timeGlobals(scheduler: Scheduler) {
  const cancel = (task: Task): void => scheduler.cancel(task);
  const now = (): number => wallClockMs(scheduler);
  return {
    setTimeout: (run: Callback, delayMs = 0, ...parameters: unknown[]) =>
      scheduler.after(Math.max(1, delayMs), () => run(...parameters)),
    setImmediate: (run: Callback, ...parameters: unknown[]) =>
      scheduler.after(0, () => run(...parameters)),
    setInterval(run: Callback, delayMs: number): Task {
      const task = scheduler.after(delayMs, () => {
        scheduler.insert(task, delayMs);
        run();
      });
      return task;
    },
    clearTimeout: cancel,
    clearInterval: cancel,
    clearImmediate: cancel,
    AbortController: class extends AbortController {
      /** The default reason takes long to make. */
      override abort(reason: unknown = ABORTED): void {
        super.abort(reason);
      }
    },
    AbortSignal: {
      timeout(delayMs: number): AbortSignal {
        const limit = new AbortController();
        scheduler.after(delayMs, () => limit.abort(ABORTED));
        return limit.signal;
      },
      /** That of Node.js would keep each process alive that has crashed while it listened. */
      any(signals: readonly AbortSignal[]): AbortSignal {
        const either = new AbortController();
        for (const signal of signals) {
          if (signal.aborted) either.abort(signal.reason);
          if (either.signal.aborted) break;
          const abort = (): void => either.abort(signal.reason);
          signal.addEventListener('abort', abort);
          either.signal.addEventListener('abort', () => signal.removeEventListener('abort', abort));
        }
        return either.signal;
      },
    },
    // A thread that blocks would stop the real process, while the simulated time stands still.
    Atomics: Object.assign(Object.create(Atomics), { wait: () => 'timed-out' }),
    performance: { now: () => scheduler.nowMs },
    Date: class extends Date {
      static override now = now;

      constructor(time: number | string = now()) {
        super(time);
      }
    },
  };
}

const ABORTED = Object.assign(new Error('aborted'), { name: 'AbortError', code: 'ABORT_ERR' });

/** `node:timers/promises` */
export function promisedTimers(scheduler: Scheduler) {
  const setTimeout = (delayMs: number, value?: unknown, options?: { signal?: AbortSignal }) =>
    new Promise((resolve, reject) => {
      if (options?.signal?.aborted) return reject(ABORTED);
      const abort = (): void => {
        scheduler.cancel(task);
        reject(ABORTED);
      };
      const task = scheduler.after(delayMs, () => {
        options?.signal?.removeEventListener('abort', abort);
        resolve(value);
      });
      options?.signal?.addEventListener('abort', abort);
    });
  return { setTimeout, setImmediate: () => setTimeout(0) };
}
