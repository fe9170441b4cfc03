/** Runs a program that examines a mirror, and does not wait for it beyond a time limit. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { codeOf, formatCause } from '../../io/syscalls/io-error.ts';

export interface Programs {
  /** The directories of the programs, as in PATH. */
  readonly searchPath: string;
  /** Its reason is an `Error`. */
  readonly limit: AbortSignal;
}

export interface ProgramOutput {
  /** One character for each byte. */
  readonly text: string;
  readonly hasSucceeded: boolean;
  /** Its last message. */
  readonly complaint: string;
}

/** Says in a sentence for the user why owners are not known. */
export class LookupFailure extends Error {}

const OUTPUT_BYTES_MAX = 256 * 1024 * 1024;

const PACKAGES = {
  blkid: 'util-linux',
  dd: 'coreutils',
  debugfs: 'e2fsprogs',
  dumpe2fs: 'e2fsprogs',
  nbdfuse: 'libnbd-bin',
  fusermount3: 'fuse3',
} as const;

/**
 * The program gets `fd` as /dev/fd/3, and no locale, so its output is English. Throws
 * `LookupFailure` if it is missing or the limit is reached.
 */
export async function runProgram(
  { searchPath, limit }: Programs,
  program: keyof typeof PACKAGES,
  words: readonly string[],
  { fd, input = '' }: { readonly fd?: number; readonly input?: string } = {},
): Promise<ProgramOutput> {
  const child = spawn(program, words, {
    env: { PATH: searchPath, DEBUGFS_PAGER: '__none__' },
    cwd: '/',
    stdio: ['pipe', 'pipe', 'pipe', fd ?? 'ignore'],
  });
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    child[name]?.setEncoding('latin1').on('data', (text: string) => {
      if (output[name].length <= OUTPUT_BYTES_MAX) output[name] += text;
    });
  }
  child.stdin?.on('error', () => {}).end(input);
  try {
    const [status] = await once(child, 'close', { signal: limit });
    const last = output.stderr.trim().split('\n').at(-1) || `exit code ${status}`;
    const complaint = last.replace(`${program}: `, '').replace(/ while .*\/dev\/fd\/3.*/, '');
    const hasSucceeded = status === 0 && output.stdout.length <= OUTPUT_BYTES_MAX;
    return { text: output.stdout, hasSucceeded, complaint };
  } catch (error) {
    // A program that waits for a disk may outlive the signal, and must not keep this process.
    child.on('error', () => {}).kill('SIGKILL');
    for (const stream of child.stdio) stream?.destroy();
    child.unref();
    if (limit.aborted) throw new LookupFailure((limit.reason as Error).message);
    if (codeOf(error) !== 'ENOENT')
      throw new LookupFailure(`cannot run ${program}: ${formatCause(error)}`);
    throw new LookupFailure(`${program} is not installed (Debian: ${PACKAGES[program]})`);
  }
}
