/**
 * What a command may use of its process: streams, terminal, clock and signals. Tests pass their own
 * environment, so commands use neither `process` nor the clock directly.
 */

import { existsSync, readFileSync, readlinkSync, writeFileSync, writeSync } from 'node:fs';
import { Socket } from 'node:net';
import path from 'node:path';
import { isatty } from 'node:tty';
import { MirrorError } from '../core/errors.ts';
import { escapeControls } from '../core/printable.ts';
import { withOpenFile } from '../io/syscalls/file-calls.ts';
import { protectProcess } from '../io/syscalls/io-flusher.ts';
import { sleep } from '../io/timers.ts';
import type { CallingProcess } from '../mirror/mirror-access.ts';
import { reasonOf } from '../state-dir/file-errors.ts';
import { guardStandardStreams, releaseTerminal } from './standard-streams.ts';

export interface Environment extends CallingProcess {
  /** Writes the answer to stdout; does nothing after an error of stdout. */
  readonly print: (text: string, kind?: TextKind) => void;
  /**
   * Resolves when the reader has taken what was printed; to false after an error of stdout. Absent
   * if `print` buffers nothing.
   */
  readonly drainOutput?: () => Promise<boolean>;
  /** Writes plans, progress and errors to stderr. */
  readonly printError: (text: string, kind?: TextKind) => void;
  /** The reader of stderr has not yet taken what was printed. */
  readonly isStderrStalled?: () => boolean;
  /** Effective user id. */
  readonly uid: number;
  readonly stdoutIsTerminal: boolean;
  /** stderr is a terminal that can redraw a line in place. */
  readonly stderrIsTerminal: boolean;
  /** A user can answer `confirm` and `prompt`. */
  readonly canAsk: boolean;
  /** The width of the terminal; 80 without one. */
  readonly columns: () => number;
  readonly stderrColumns: () => number;
  /** The height of the terminal; Infinity without one. */
  readonly rows: () => number;
  /** Asks a yes-or-no question; no answer is no. */
  readonly confirm: (question: string) => Promise<boolean>;
  /** Asks for a line of text; no answer is an empty one. */
  readonly prompt: (question: string) => Promise<string>;
  /**
   * Aborts at SIGINT, SIGTERM or SIGHUP (reason: a MirrorError INTERRUPTED), or after an error of
   * stdout (reason: `OutputClosed`). Signals end a command that never calls this function.
   */
  readonly interruption: () => AbortSignal;
  /** Only in the dashboard: takes the question that would be asked without `--dry-run`. */
  readonly foresee?: (question: string) => void;
  /** Only in the dashboard: offers the commands in the hint of an error. */
  readonly offerHint?: (error: MirrorError) => void;
  /** Only in the dashboard: draws the progress bar; null removes it. */
  readonly showProgress?: (
    progress: { readonly share: number; readonly text: string } | null,
  ) => void;
  /**
   * For a process on which a block device may depend; see io/syscalls/io-flusher.ts. It may start the
   * program again, so a command calls it before it prints, asks or locks anything.
   */
  readonly protectProcess?: () => void;
  /** Sets the arguments that `ps` shows. */
  readonly showArguments?: (words: readonly string[]) => void;
}

/** Nobody receives the output any more, so a command that only prints need not go on. */
export class OutputClosed extends Error {
  override readonly name = 'OutputClosed';
}

export interface ProcessEnvironment extends Environment {
  /**
   * Called at the end: resolves when all output is written. Throws OUTPUT_FAILED if a part could not
   * be. A reader that has closed its pipe is no failure: `mirrorctl list | head -1` has its answer.
   */
  readonly finishOutput: () => Promise<void>;
  readonly exit: (code: number) => never;
}

const COLUMNS_UNKNOWN = 80;
const SIGNALS = new Set<NodeJS.Signals>(['SIGINT', 'SIGTERM', 'SIGHUP']);
/** While more than this waits for a reader, messages are dropped. */
const QUEUED_BYTES_MAX = 1024 * 1024;
/** How long a process that must end waits for the reader of its output. */
const LAST_OUTPUT_MS = 2000;

export function processEnvironment(): ProcessEnvironment {
  guardStandardStreams();
  followNohup();
  const interruption = new AbortController();
  const overdue = new AbortController();
  let listensToSignals = false;
  const { TERM } = process.env;

  return {
    ...processOutput(interruption, overdue.signal),
    exit: (code) => {
      releaseTerminal();
      process.exit(code);
    },
    env: process.env,
    cwd: workingDirectory(),
    uid: process.geteuid?.() ?? 0,
    stdoutIsTerminal: process.stdout.isTTY === true,
    stderrIsTerminal: process.stderr.isTTY === true && TERM !== 'dumb',
    // `process.stdin` would load the modules that read from it.
    canAsk: isatty(0) && process.stderr.isTTY === true,
    columns: () => process.stdout.columns || COLUMNS_UNKNOWN,
    stderrColumns: () => process.stderr.columns || COLUMNS_UNKNOWN,
    rows: () => process.stdout.rows || Infinity,
    now: () => new Date(),
    sleep: (milliseconds) => sleep(milliseconds, { signal: interruption.signal }),
    confirm: async (question) => {
      return /^y(es)?$/i.test((await askOnTerminal(`${question} [y/N] `)).trim());
    },
    prompt: askOnTerminal,
    protectProcess: () => protectProcess(SIGNALS.has('SIGHUP') ? {} : { MIRRORCTL_NOHUP: '1' }),
    showArguments,
    interruption: () => {
      if (!listensToSignals) interruptOnSignals(interruption, overdue);
      listensToSignals = true;
      return interruption.signal;
    },
  };
}

/** Node.js resets ignored signals when it starts, so bin/mirrorctl looks before. */
function followNohup(): void {
  if (!('MIRRORCTL_NOHUP' in process.env)) return;
  Reflect.deleteProperty(process.env, 'MIRRORCTL_NOHUP');
  SIGNALS.delete('SIGHUP');
  process.on('SIGHUP', () => {});
}

type Output = 'print' | 'drainOutput' | 'printError' | 'isStderrStalled' | 'finishOutput';

/** Waits for no reader after `overdue` has aborted. */
function processOutput(
  interruption: AbortController,
  overdue: AbortSignal,
): Pick<ProcessEnvironment, Output> {
  const { stdout, stderr } = process;
  let outputError: NodeJS.ErrnoException | null = null;
  const failOutput = (error: unknown) => {
    outputError ??= error as NodeJS.ErrnoException;
    interruption.abort(new OutputClosed('stdout is closed'));
  };
  // There is no place to report errors of stderr.
  const ignore = (): void => {};
  stdout.on('error', failOutput);
  stderr.on('error', ignore);
  const [stdoutHasRoom, stderrHasRoom] = [limitMessages(stdout), limitMessages(stderr)];

  return {
    print: (text, kind) => {
      if (outputError !== null || (kind === 'message' && !stdoutHasRoom())) return;
      attempt(() => writeText(stdout, text, kind), failOutput);
    },
    drainOutput: async () => {
      await flushOutput(stdout, overdue);
      return outputError === null && stdout.writableLength === 0;
    },
    printError: (text, kind) => {
      if (stderrHasRoom()) attempt(() => writeText(stderr, text, kind), ignore);
    },
    isStderrStalled: () => stderr.writableNeedDrain,
    finishOutput: async () => {
      await Promise.all([stdout, stderr].map((stream) => flushOutput(stream, overdue)));
      if (stdout.writableLength > 0) overdue.throwIfAborted();
      const readerLeft = stdout.isTTY ? 'EIO' : 'EPIPE';
      if (outputError !== null && outputError.code !== readerLeft) throw outputFailed(outputError);
    },
  };
}

/** The result tells whether a message may be written; the reader later learns how many were not. */
function limitMessages(stream: NodeJS.WriteStream): () => boolean {
  let dropped = 0;
  stream.on('drain', () => {
    if (dropped > 0) stream.write(`mirrorctl: the output stalled; messages dropped: ${dropped}\n`);
    dropped = 0;
  });
  return () => {
    const hasRoom = stream.writableLength < QUEUED_BYTES_MAX;
    if (!hasRoom) dropped += 1;
    return hasRoom;
  };
}

/**
 * `drawing`: the caller uses control sequences itself, and has escaped all names with `printable`.
 * `message`: the caller cannot wait for the reader, so the text may be dropped, like all of stderr.
 * `data`: a format of its own, whose lines are not fitted to a terminal (output/terminal-text.ts).
 */
export type TextKind = 'text' | 'drawing' | 'message' | 'data';

/**
 * Writes text to stdout and stderr. All text of commands and daemons passes through here, so a name
 * with control characters cannot control the terminal, whatever command prints it.
 *
 * Throws the error of the file system if the output is a file; otherwise `stream` emits it.
 */
export function writeText(stream: NodeJS.WriteStream, text: string, kind: TextKind = 'text'): void {
  const shown = kind === 'drawing' ? text : escapeControls(text);
  if (stream instanceof Socket) {
    if (stream.writable) stream.write(shown);
  } else {
    // The stream would ignore that a nearly full disk accepts only a part.
    writeFileSync((stream as { fd: number }).fd, shown);
  }
}

/** Resolves when all text is written, `stream` has emitted an error, or `overdue` aborts. */
async function flushOutput(stream: NodeJS.WriteStream, overdue: AbortSignal): Promise<void> {
  if (!(stream instanceof Socket && stream.writable) || overdue.aborted) return;
  await new Promise<void>((resolve) => {
    const end = (): void => {
      overdue.removeEventListener('abort', end);
      // Signals arrive only between turns of the event loop.
      setImmediate(resolve);
    };
    overdue.addEventListener('abort', end);
    stream.write('', end);
  });
}

/**
 * If the directory was removed, its path ends in ` (deleted)`: relative paths then fail, and all
 * others work.
 */
function workingDirectory(): string {
  try {
    return process.cwd();
  } catch {
    const removed = readlinkSync('/proc/self/cwd');
    // Worker threads need one that exists.
    process.chdir('/');
    return removed;
  }
}

/**
 * `process.title` would make one word of them, and change the name of the process. But the journal
 * and `pgrep -x` use that name, and releases find daemons by the first word (locate-daemon.ts).
 */
function showArguments(words: readonly string[]): void {
  try {
    // Fields 48 and 49 are the addresses of the command line, whose last byte must stay zero.
    const fields = readFileSync('/proc/self/stat', 'latin1')
      .replace(/^.*\) /s, '')
      .split(' ');
    const [start = 0, end = 0] = fields.slice(48 - 3).map(Number);
    const line = Buffer.alloc(end - start - 1);
    line.write([process.title, ...words].join('\0'));
    withOpenFile('/proc/self/mem', 'r+', (fd) => writeSync(fd, line, 0, line.length, start));
  } catch {
    // In a sandbox that forbids this, `ps` shows only the name.
  }
}

function interruptOnSignals(interruption: AbortController, overdue: AbortController): void {
  for (const signal of SIGNALS) {
    process.on(signal, () => {
      const reason = new MirrorError('INTERRUPTED', `interrupted by ${signal}`, { signal });
      // After the first Ctrl-C, a pager still gets the results so far.
      if (signal !== 'SIGINT' || interruption.signal.aborted) {
        setTimeout(() => overdue.abort(reason), LAST_OUTPUT_MS).unref();
      }
      interruption.abort(reason);
    });
  }
}

function attempt(write: () => void, fail: (error: unknown) => void): void {
  try {
    write();
  } catch (error) {
    fail(error);
  }
}

function outputFailed(cause: NodeJS.ErrnoException): MirrorError {
  const message = `cannot write the output: ${reasonOf(cause)}`;
  const hint = 'the output is incomplete; write it to a file system with free space';
  return new MirrorError('OUTPUT_FAILED', message, {}, hint, cause);
}

async function askOnTerminal(question: string): Promise<string> {
  const { createInterface } = await import('node:readline/promises');
  const prompt = createInterface({ input: process.stdin, output: process.stderr });
  prompt.on('error', () => prompt.close());
  // The signal takes effect after the terminal is restored.
  const interrupt = (signal: NodeJS.Signals): void => {
    prompt.close();
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  };
  for (const signal of SIGNALS) process.once(signal, interrupt);
  try {
    const closed = new Promise<string>((resolve) => prompt.once('close', () => resolve('')));
    return await Promise.race([prompt.question(question), closed]);
  } finally {
    prompt.close();
    for (const signal of SIGNALS) process.off(signal, interrupt);
  }
}

/** For commands that draw. Throws NOT_A_TERMINAL; `instead` is a command that works in a pipe. */
export function requireTerminal(environment: Environment, instead: string): void {
  const { TERM } = environment.env;
  if (!environment.stdoutIsTerminal || !process.stdin.isTTY) {
    const hint = `use \`${instead}\` in pipes and scripts`;
    throw new MirrorError('NOT_A_TERMINAL', 'not a terminal', {}, hint);
  }
  if (TERM === 'dumb') {
    const hint = `use \`${instead}\`, or set $TERM to the type of this terminal`;
    throw new MirrorError('NOT_A_TERMINAL', 'cannot draw on a terminal with $TERM=dumb', {}, hint);
  }
}

/** With a screen reader nothing is drawn; commands print lines instead. */
export function hasScreenReader({ env }: Pick<Environment, 'env'>): boolean {
  const { MIRRORCTL_SCREEN_READER } = env;
  return isEnabled(MIRRORCTL_SCREEN_READER);
}

/** Whether an environment variable is set, and not to 0, no or off. */
export function isEnabled(value = ''): boolean {
  return !['', '0', 'no', 'off'].includes(value);
}

/**
 * Expands `~/` in paths, which a shell leaves as it is between quotes and after `--flag=`.
 *
 * `word` stays if the working directory has an entry named `~`.
 */
export function expandHome(word: string, { env, cwd }: Pick<Environment, 'env' | 'cwd'>): string {
  const { HOME: home } = env;
  if (!word.startsWith('~/') || !home || existsSync(path.join(cwd, '~'))) return word;
  return `${home}${word.slice(1)}`;
}
