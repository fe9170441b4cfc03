/**
 * Starts other programs. No other module imports `node:child_process`.
 *
 *   runProgram       runs a program to its end, and reports that as a value; it never rejects
 *   runProgramSync   does the same, and blocks the thread meanwhile
 *   startProgram     starts a program with which the caller talks, or that outlives the caller;
 *                    the caller handles its events
 *
 * The caller makes the error, because it knows the code and the next step. A program has a time limit only
 * if its caller gives one, because a killed mkfs or mount does more harm than a slow one. Price: a program
 * without a limit can hang its command.
 */

import type { ChildProcess, SpawnOptions, SpawnSyncReturns } from 'node:child_process';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';

export { type ChildProcess as RunningProgram, spawn as startProgram };

export interface ProgramResult {
  /** `ended`: it has exited or was killed. `timed-out`: the caller's limit was reached. */
  readonly outcome: 'ended' | 'timed-out' | 'not-installed' | 'cannot-run';
  readonly exitCode: number | null;
  readonly signal: NodeJS.Signals | null;
  /** What it has printed on stdout. */
  readonly output: string;
  /** What it has printed on stderr. */
  readonly messages: string;
  /** Null if it has succeeded. Otherwise the first line of its messages, or a substitute. */
  readonly failure: string | null;
  /** Why it has not run to its end, as Node.js has reported it. */
  readonly error: Error | undefined;
}

interface Options extends Pick<SpawnOptions, 'cwd' | 'env' | 'stdio'> {
  readonly encoding?: 'utf8' | 'latin1';
}

export interface RunOptions extends Options, Pick<SpawnOptions, 'detached'> {
  /** Ends the program, as `AbortSignal.timeout` does after a time. */
  readonly limit?: AbortSignal | undefined;
  /** What the program gets at the limit. The default is SIGKILL. */
  readonly killSignal?: NodeJS.Signals;
  /** Waits for the end also after the limit. A program that waits for a disk outlives any signal. */
  readonly awaitsEnd?: boolean;
  /** False: the program does not keep this process running, unless it has a pipe. */
  readonly ref?: boolean;
  readonly input?: string;
  readonly onOutput?: (text: string) => void;
}

/** A program that prints more has failed. */
const OUTPUT_LENGTH_MAX = 256 * 1024 * 1024;

export async function runProgram(
  program: string,
  words: readonly string[],
  options: RunOptions = {},
): Promise<ProgramResult> {
  const { limit, killSignal, awaitsEnd, encoding, input, ref, onOutput, ...how } = options;
  const printed = { stdout: '', stderr: '' };
  let stop = (): void => {};
  try {
    if (limit?.aborted) throw new Error('interrupted');
    const child = spawn(program, words, how);
    if (ref === false) child.unref();
    for (const name of ['stdout', 'stderr'] as const) {
      child[name]?.setEncoding(encoding ?? 'utf8').on('data', (text: string) => {
        if (printed[name].length <= OUTPUT_LENGTH_MAX) printed[name] += text;
        if (name === 'stdout') onOutput?.(text);
      });
    }
    child.stdin?.on('error', () => {}).end(input ?? '', encoding ?? 'utf8');
    stop = () => {
      child.on('error', () => {}).kill(killSignal ?? 'SIGKILL');
      if (awaitsEnd) return;
      for (const stream of child.stdio) stream?.destroy();
      child.unref();
    };
    limit?.addEventListener('abort', stop);
    const [status, signal] = await once(child, 'close', { signal: awaitsEnd ? undefined : limit });
    return resultOf(program, words, { ...printed, status, signal }, limit?.aborted);
  } catch (error) {
    const ending = { ...printed, status: null, signal: null, error: error as Error };
    return resultOf(program, words, ending, limit?.aborted);
  } finally {
    limit?.removeEventListener('abort', stop);
  }
}

/** At its time limit the program gets SIGTERM. It may print 1 MiB. */
export function runProgramSync(
  program: string,
  words: readonly string[],
  { limitMs, encoding = 'utf8', ...how }: Options & { readonly limitMs?: number } = {},
): ProgramResult {
  const ending = spawnSync(program, words, { ...how, encoding, timeout: limitMs });
  const isLate = (ending.error as NodeJS.ErrnoException | undefined)?.code === 'ETIMEDOUT';
  return resultOf(program, words, ending, isLate);
}

type Ending = Omit<SpawnSyncReturns<string | null>, 'pid' | 'output'>;

function resultOf(
  program: string,
  words: readonly string[],
  { status, signal, stdout, stderr, error }: Ending,
  isLate = false,
): ProgramResult {
  const [output, messages] = [stdout ?? '', stderr ?? ''];
  let outcome: ProgramResult['outcome'] = error === undefined ? 'ended' : 'cannot-run';
  if ((error as NodeJS.ErrnoException | undefined)?.code === 'ENOENT') outcome = 'not-installed';
  if (isLate) outcome = 'timed-out';
  const [line] = messages.trim().split('\n', 1);
  const complaint = line || error?.message || `Command failed: ${[program, ...words].join(' ')}`;
  const failure = status === 0 && output.length <= OUTPUT_LENGTH_MAX ? null : complaint;
  return { outcome, exitCode: status, signal, output, messages, failure, error };
}
