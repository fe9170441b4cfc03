/** Runs a program that examines a mirror, and does not wait for it beyond a time limit. */

import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { runProgram } from '../../io/programs.ts';
import { formatCause } from '../../io/syscalls/io-error.ts';

export interface Programs {
  /** The directories of the programs, as in PATH. */
  readonly searchPath: string;
  /** The kernel may mount an overlay. It trusts what it mounts, so no command does that in passing. */
  readonly mayMount?: boolean;
  /** Its reason is an `Error`. */
  readonly limit: AbortSignal;
}

export interface ProgramOutput {
  /** One character for each byte. */
  readonly text: string;
  readonly hasSucceeded: boolean;
  readonly exitCode: number | null;
  /** Its last message. */
  readonly complaint: string;
  readonly messages: string;
}

/** Says in a sentence for the user why owners are not known. */
export class LookupFailure extends Error {}

const PACKAGES = {
  blkid: 'util-linux',
  btrfs: 'btrfs-progs',
  dd: 'coreutils',
  debugfs: 'e2fsprogs',
  dumpe2fs: 'e2fsprogs',
  e2fsck: 'e2fsprogs',
  'qemu-nbd': 'qemu-utils',
  unshare: 'util-linux',
  xfs_db: 'xfsprogs',
  xfs_logprint: 'xfsprogs',
  xfs_spaceman: 'xfsprogs',
  nbdfuse: 'libnbd-bin',
  fusermount3: 'fuse3',
} as const;

/**
 * debugfs and xfs_db write each word by itself. Reading millions of those from a pipe takes longer than
 * their work, so the answer to many commands goes into a file.
 */
const LONG_INPUT_LENGTH = 64 * 1024;

interface LookupOptions {
  readonly fd?: number;
  readonly input?: string;
  /** Gets all of the output, however long it is. */
  readonly onOutput?: (text: string) => void;
}

/**
 * The program gets `fd` as /dev/fd/3, and no locale, so its output is English. Throws
 * `LookupFailure` if it is missing or the limit is reached.
 */
export async function runLookup(
  { searchPath, limit }: Programs,
  program: keyof typeof PACKAGES,
  words: readonly string[],
  { fd, input = '', onOutput }: LookupOptions = {},
): Promise<ProgramOutput> {
  const outputFile = input.length > LONG_INPUT_LENGTH ? openNamelessFile() : null;
  const run = await runProgram(program, words, {
    env: { PATH: searchPath, TMPDIR: tmpdir(), DEBUGFS_PAGER: '__none__' },
    cwd: '/',
    stdio: ['pipe', outputFile ?? 'pipe', 'pipe', fd ?? 'ignore'],
    encoding: 'latin1',
    input,
    limit,
    ...(onOutput && { onOutput }),
  });
  const text = outputFile === null ? run.output : takeText(outputFile);
  if (run.outcome === 'timed-out') throw new LookupFailure((limit.reason as Error).message);
  if (run.outcome === 'not-installed')
    throw new LookupFailure(`${program} is not installed (Debian: ${PACKAGES[program]})`);
  if (run.outcome === 'cannot-run')
    throw new LookupFailure(`cannot run ${program}: ${formatCause(run.error)}`);
  const last = run.messages.trim().split('\n').at(-1) || `exit code ${run.exitCode}`;
  const complaint = last.replace(`${program}: `, '').replace(/ while .*\/dev\/fd\/3.*/, '');
  const hasSucceeded = onOutput ? run.exitCode === 0 : run.failure === null;
  return { text, hasSucceeded, exitCode: run.exitCode, complaint, messages: run.messages };
}

/** Null if the directory for temporary files cannot be written. */
function openNamelessFile(): number | null {
  const file = path.join(tmpdir(), `mirrorctl-${randomUUID()}`);
  try {
    const fd = fs.openSync(file, 'wx+', 0o600);
    fs.unlinkSync(file);
    return fd;
  } catch {
    return null;
  }
}

/** Closes the file. */
function takeText(fd: number): string {
  try {
    const bytes = Buffer.alloc(fs.fstatSync(fd).size);
    return bytes.toString('latin1', 0, fs.readSync(fd, bytes, 0, bytes.length, 0));
  } finally {
    fs.closeSync(fd);
  }
}
