/** What a `Mirror` uses of the program that has imported the library. */

import { readlinkSync } from 'node:fs';
import { step } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import { sleep } from '../../io/timers.ts';
import { locateMirror } from '../../state-dir/locate-daemon.ts';
import { findStatePaths, type StatePaths } from '../../state-dir/paths.ts';
import type { CallingProcess } from '../mirror-access.ts';

/** As they were when the mirror was opened. */
export interface CallingProgram extends Pick<CallingProcess, 'env' | 'cwd'> {
  readonly paths: StatePaths;
}

/** `name`: of a mirror that exists already, which may be in another directory of this user. */
export function callingProgram(stateDir: string | null, name?: string): CallingProgram {
  // These are meant for the program, not for a daemon: its loaders, its debugger, its service.
  const { NODE_OPTIONS: _options, NOTIFY_SOCKET: _socket, ...inherited } = process.env;
  // As in bin/mirrorctl.
  const env = { UV_THREADPOOL_SIZE: '16', ...inherited };
  const cwd = workingDirectory();
  const inputs = { stateDir, env, cwd, uid: process.geteuid?.() ?? 0 };
  return {
    env,
    cwd,
    paths: name === undefined ? findStatePaths(inputs) : locateMirror(inputs, name),
  };
}

/** Unlike `process.cwd()`, it does not fail if the directory was removed. */
export function workingDirectory(): string {
  return readlinkSync('/proc/self/cwd');
}

/** For one call. Throws the reason of `signal` if that has aborted already. */
export function callerOf({ env, cwd }: CallingProgram, signal: AbortSignal | null): CallingProcess {
  const interruption = signal ?? new AbortController().signal;
  interruption.throwIfAborted();
  return {
    env,
    cwd,
    now: () => new Date(),
    sleep: (milliseconds) => sleep(milliseconds, { signal: interruption }),
    interruption: () => interruption,
  };
}

/** Words an error for a program instead of a command line. */
export function errorForProgram(error: unknown, signal: AbortSignal | null): unknown {
  if (signal?.aborted && error === signal.reason) {
    return new MirrorError('INTERRUPTED', 'the call was aborted', {}, '', error);
  }
  const needsYes = error instanceof MirrorError && error.code === 'CONFIRMATION_NEEDED';
  if (!needsYes) return error;
  const asCall = error.advice.map((way) =>
    way.retryWith?.includes('--yes') ? step(`${way.sentence}, pass confirmed: true`) : way,
  );
  return error.withHint(asCall);
}

/** `loss`: what would be lost; null: nothing. Throws CONFIRMATION_NEEDED. */
export function requireConfirmation(loss: string | null, confirmed: boolean): void {
  if (loss === null || confirmed) return;
  throw new MirrorError('CONFIRMATION_NEEDED', loss, {}, 'to confirm, pass confirmed: true');
}
