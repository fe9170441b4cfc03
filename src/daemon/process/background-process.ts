/**
 * Runs a command in a child process that outlives this one: `activate --detach` and `leg serve
 * --detach` a daemon, `attach` the process that keeps a block device connected.
 *
 *   parent: lock the mirror ─▶ open NAME.messages ─▶ spawn the child with lock, messages and a pipe
 *     ▲                                                 │
 *     ├── {"waiting":"…"} ────────────── not yet ───────┤    the parent passes it on
 *     ├── {"exports":[…],"notes":[…]} ── serving ───────┤    the parent prints them and returns
 *     └── {"error":{…}} or {"bug":{…}} ─ failed ────────┘    the parent throws the error
 *
 * The parent locks the mirror, so an activation that is refused does not touch the messages of the
 * daemon that has the lock. Errors are reported through the pipe because NAME.messages may be on a
 * full disk.
 */

import { once } from 'node:events';
import { closeSync, existsSync, writeSync } from 'node:fs';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import type { Advice } from '../../core/advice.ts';
import { attempt, MirrorError, type MirrorErrorCode } from '../../core/errors.ts';
import { quoted } from '../../core/printable.ts';
import { startProgram } from '../../io/programs.ts';
import { startProtected } from '../../io/syscalls/io-flusher.ts';
import { isOfFullDisk, isOfReadOnlyDisk } from '../../state-dir/file-errors.ts';
import type { LockPurpose, MirrorLock } from '../../state-dir/mirror-lock.ts';
import { inheritLock, lockMirror } from '../../state-dir/mirror-lock.ts';
import {
  filePath,
  inRuntimeDirectory,
  makeRuntimeDirectory,
  type StatePaths,
  withOwnSockets,
} from '../../state-dir/paths.ts';
import { openOutput } from '../../state-dir/write-file.ts';

/** Descriptors of the child. */
const REPORT_FD = 3;
const LOCK_FD = 4;

/** The mirror is served, or attached. */
export interface Serving {
  /** NBD URIs, or the path of the device. */
  readonly exports: readonly string[];
  /** Lines for the administrator: what will be copied, and warnings. */
  readonly notes: readonly string[];
}

type StartReport =
  | Serving
  | {
      readonly error: {
        readonly code: MirrorErrorCode;
        readonly message: string;
        readonly advice: Advice;
      };
    }
  | { readonly bug: { readonly message: string; readonly stack: string } };

interface Caller {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  readonly interruption: () => AbortSignal;
}

type Purpose = Exclude<LockPurpose, 'change'>;

/**
 * Runs the command line `words` in the background, with the lock of the mirror or leg `name`.
 * Resolves when it is served or attached. Throws
 * MIRROR_ACTIVE, MIRROR_BUSY, STATE_WRITE_FAILED, INTERRUPTED, or the error of the child.
 */
export async function startDaemon(
  environment: Caller,
  paths: StatePaths,
  name: string,
  purpose: Purpose,
  words: readonly string[],
  onWaiting: (note: string) => void = () => {},
): Promise<Serving> {
  const interruption = environment.interruption();
  const child = spawnDaemon(environment, paths, name, purpose, words);
  const exited = once(child, 'exit') as Promise<[number | null, NodeJS.Signals | null]>;
  const stop = () => void child.kill('SIGTERM');
  if (interruption.aborted) stop();
  interruption.addEventListener('abort', stop);
  const [result] = await Promise.all([
    readReports(child.stdio[REPORT_FD] as Readable, onWaiting),
    // Rejects if the process cannot be started.
    Promise.race([exited, once(child, 'spawn')]),
  ]).catch((cause: unknown) => {
    throw endedEarly(paths, name, cause instanceof Error ? cause.message : String(cause));
  });
  interruption.removeEventListener('abort', stop);
  if (result !== null && 'exports' in result && !interruption.aborted) {
    child.unref();
    return result;
  }
  const [code, signal] = await exited;
  interruption.throwIfAborted();
  if (result === null || 'exports' in result) {
    throw endedEarly(paths, name, signal ?? `exit code ${code}`);
  }
  throw errorFrom(result);
}

/** Null if the child has ended without a result. */
async function readReports(
  input: Readable,
  onWaiting: (note: string) => void,
): Promise<StartReport | null> {
  let result: StartReport | null = null;
  for await (const line of createInterface({ input })) {
    const report: StartReport | { readonly waiting: string } = JSON.parse(line);
    if ('waiting' in report) onWaiting(report.waiting);
    else result = report;
  }
  return result;
}

/** They go to the runtime directory if the state directory takes no file. */
function openMessages(paths: StatePaths, name: string, purpose: Purpose): number {
  // The messages of an active mirror are kept when it is attached.
  const open = (directories: StatePaths): number =>
    openOutput(filePath(directories, name, 'messages'), purpose === 'activate');
  const opened = attempt(() => open(paths));
  if (opened.ok) return opened.value;
  if (!isOfFullDisk(opened.error) && !isOfReadOnlyDisk(opened.error)) throw opened.error;
  makeRuntimeDirectory(paths);
  return open(inRuntimeDirectory(paths));
}

function spawnDaemon(
  environment: Caller,
  paths: StatePaths,
  name: string,
  purpose: Purpose,
  words: readonly string[],
) {
  const lock = lockMirror(paths, name, purpose);
  let messages: number;
  try {
    messages = openMessages(paths, name, purpose);
  } catch (error) {
    lock.release();
    throw error;
  }
  const child = startProtected(() =>
    startProgram(process.execPath, nodeArguments(...words), {
      // A directory that was removed cannot be entered.
      ...(existsSync(environment.cwd) ? { cwd: environment.cwd } : {}),
      detached: true,
      env: environment.env,
      stdio: ['ignore', 'ignore', messages, 'pipe', lock.fd],
    }),
  );
  closeSync(messages);
  if (child.pid === undefined) lock.release();
  else lock.handOver();
  return child;
}

/**
 * Until cli/start.ts handles SIGUSR1, that signal opens the debugger of Node.js, and version 20 has no
 * flag against it. So the debugger gets a multicast address, to which Linux binds no TCP socket.
 */
export const NODE_FLAG = '--inspect-port=[ff00::]:0';

/** Those that run a command of the built program, also where a test runs this module from its source. */
export function nodeArguments(...words: readonly string[]): string[] {
  return [NODE_FLAG, startFile(), ...words];
}

/** `--state-dir` also moves the sockets. If they are elsewhere, the environment names both directories. */
export function stateDirArguments(paths: StatePaths): string[] {
  const isNamed = paths.runtimeDir === withOwnSockets(paths).runtimeDir;
  return isNamed ? ['--state-dir', paths.stateDir] : [];
}

const startFile = (): string =>
  fileURLToPath(new URL('../../../dist/cli/start.js', import.meta.url));

/** The file of Node.js or mirrorctl that an upgrade has taken away since this process started, if any. */
export function findMovedProgram(): string | undefined {
  return [process.execPath, startFile()].find((file) => !existsSync(file));
}

function endedEarly(paths: StatePaths, name: string, reason: string): MirrorError {
  const message = `the daemon of ${name} ended before it served clients: ${reason}`;
  const hint = `read ${quoted(filePath(paths, name, 'messages'))}, or run the command without --detach`;
  return new MirrorError('ENGINE_UNREACHABLE', message, { mirror: name }, hint);
}

function errorFrom(report: Exclude<StartReport, Serving>): Error {
  if ('error' in report) {
    const { code, message, advice } = report.error;
    return new MirrorError(code, message, {}, advice);
  }
  const error = new Error(report.bug.message);
  error.stack = report.bug.stack;
  return error;
}

/** In the child: the process that waits until the mirror is served or attached. */
export interface DaemonParent {
  readonly lock: MirrorLock;
  reportWaiting(note: string): void;
  /** Only the first result is sent. */
  reportServing(serving: Serving): void;
  reportFailure(error: unknown): void;
}

/** Null if this process was not started by `startDaemon`. */
export function findParent(paths: StatePaths, name: string, purpose: Purpose): DaemonParent | null {
  const lock = inheritLock(paths, name, LOCK_FD, purpose);
  if (lock === null) return null;
  let isWaiting = true;
  const send = (report: StartReport) => {
    if (!isWaiting) return;
    sendToParent(report);
    closeSync(REPORT_FD);
    isWaiting = false;
  };
  return {
    lock,
    reportWaiting: (waiting) => {
      if (isWaiting) sendToParent({ waiting });
    },
    reportServing: send,
    reportFailure: (error) => {
      if (error instanceof MirrorError) {
        const { code, message, advice } = error;
        send({ error: { code, message, advice } });
      } else {
        const { message, stack = message } = error as Error;
        send({ bug: { message, stack } });
      }
    },
  };
}

/** The parent may have been killed. The mirror stays active then; `status` shows it. */
function sendToParent(report: object): void {
  try {
    writeSync(REPORT_FD, `${JSON.stringify(report)}\n`);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EPIPE') throw error;
  }
}
