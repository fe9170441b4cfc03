/**
 * Runs the commands of `activate --on EVENT=COMMAND` when their event occurs.
 *
 *   event ─▶ queue of at most `waitingMax` ─▶ one at a time: sh -c COMMAND, for at most `runMsMax`
 *                └─ full: the command is dropped and reported
 *
 * The mirror never waits for a command, and a failing command does not affect it. Each command is a
 * process group, so that its child processes are killed with it. At a deactivation the queue has
 * `closeMsMax` left.
 *
 * The environment of a command describes the event: MIRRORCTL_EVENT, MIRRORCTL_MIRROR,
 * MIRRORCTL_TIME, MIRRORCTL_TEXT, and each field by its name (MIRRORCTL_LEG, MIRRORCTL_PATH,
 * MIRRORCTL_REGION, …).
 */

import type { ChildProcess } from 'node:child_process';
import { spawn } from 'node:child_process';
import type { EngineEvent } from '../../state/schema/event.ts';
import { HOOK_EVENTS } from '../../state/schema/event.ts';
import type { Hook } from '../../state/schema/settings/setting-table.ts';

export interface HookLimits {
  readonly runMsMax: number;
  readonly closeMsMax: number;
  readonly waitingMax: number;
}

const LIMITS: HookLimits = { runMsMax: 60_000, closeMsMax: 5_000, waitingMax: 64 };

interface Run {
  readonly hook: Hook;
  readonly event: EngineEvent;
}

export class EventHooks {
  readonly #mirror: string;
  readonly #hooks: readonly Hook[];
  readonly #env: Readonly<Record<string, string | undefined>>;
  readonly #reportFailure: (message: string) => void;
  readonly #limits: HookLimits;
  readonly #queue: Run[] = [];
  #child: ChildProcess | null = null;
  #idle: (() => void) | null = null;
  #isClosed = false;

  /** `reportFailure` is called for each command that failed or was dropped. */
  constructor(
    mirror: string,
    hooks: readonly Hook[],
    env: Readonly<Record<string, string | undefined>>,
    reportFailure: (message: string) => void,
    limits = LIMITS,
  ) {
    this.#mirror = mirror;
    this.#hooks = hooks;
    this.#env = env;
    this.#reportFailure = reportFailure;
    this.#limits = limits;
    process.once('exit', () => kill(this.#child));
  }

  run(event: EngineEvent): void {
    if (this.#isClosed || !HOOK_EVENTS.includes(event.event)) return;
    for (const hook of this.#hooks) {
      if (hook.event !== event.event && hook.event !== 'any') continue;
      if (this.#queue.length < this.#limits.waitingMax) this.#queue.push({ hook, event });
      else
        this.#reportFailure(`${hook.command}: dropped, ${this.#queue.length} commands are waiting`);
    }
    this.#next();
  }

  /** Resolves when the queue is empty or was cancelled. */
  async close(): Promise<void> {
    if (this.#child === null) return;
    const emptied = new Promise<void>((resolve) => {
      this.#idle = resolve;
    });
    const timer = setTimeout(() => this.#cancel(), this.#limits.closeMsMax);
    await emptied;
    clearTimeout(timer);
    this.#isClosed = true;
  }

  #cancel(): void {
    this.#isClosed = true;
    this.#queue.length = 0;
    kill(this.#child);
  }

  #next(): void {
    if (this.#child !== null) return;
    const run = this.#queue.shift();
    if (run === undefined) {
      this.#idle?.();
      return;
    }
    const { command } = run.hook;
    const child = spawn('sh', ['-c', command], {
      env: { ...this.#env, ...eventEnvironment(this.#mirror, run.event) },
      stdio: ['ignore', 'inherit', 'inherit'],
      detached: true,
    });
    this.#child = child;
    let isLate = false;
    const timer = setTimeout(() => {
      isLate = true;
      kill(child);
    }, this.#limits.runMsMax);
    let ended = (why: string | null) => {
      ended = () => {};
      clearTimeout(timer);
      this.#child = null;
      if (why !== null) this.#reportFailure(`${command}: ${why}`);
      this.#next();
    };
    child.once('error', (error) => ended(error.message));
    child.once('exit', (code, signal) => {
      if (isLate) ended(`killed after ${this.#limits.runMsMax / 1000} s`);
      else if (this.#isClosed) ended(null);
      else if (code === null) ended(`killed by ${signal}`);
      else ended(code === 0 ? null : `exit code ${code}`);
    });
  }
}

/** Also kills the child processes. */
function kill(child: ChildProcess | null): void {
  if (child?.pid === undefined) return;
  try {
    process.kill(-child.pid, 'SIGKILL');
  } catch {
    // The process has already ended.
  }
}

function eventEnvironment(mirror: string, event: EngineEvent): Record<string, string> {
  const fields = Object.entries(event.fields).map(([key, value]) => {
    return [`MIRRORCTL_${key.toUpperCase()}`, String(value)];
  });
  return {
    ...Object.fromEntries(fields),
    MIRRORCTL_EVENT: event.event,
    MIRRORCTL_MIRROR: mirror,
    MIRRORCTL_TIME: event.at,
    MIRRORCTL_TEXT: event.text,
  };
}
