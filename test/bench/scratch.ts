/** Temporary legs, servers and measurements, shared by all benchmarks. */
import type { ChildProcess } from 'node:child_process';
import { execFileSync, spawn } from 'node:child_process';
import { randomFillSync } from 'node:crypto';
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeSync,
} from 'node:fs';
import path from 'node:path';
import type { MirrorStatus } from '../../src/schema/status/mirror-status.ts';

export const MIB = 1024 * 1024;
export const MIRRORCTL = path.resolve(import.meta.dirname, '../../bin/mirrorctl');

/** Creates a directory under `parent` and removes it when `use` has ended. */
export async function inScratch<Value>(
  parent: string,
  use: (directory: string) => Promise<Value>,
): Promise<Value> {
  const directory = mkdtempSync(path.join(parent, 'mirrorctl-bench-'));
  try {
    return await use(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Data that no file system can compress or deduplicate; each `seed` has its own pattern. */
export function makeLeg(file: string, sizeMib: number, seed: number): void {
  makeLegs([file], sizeMib, seed);
}

/** Equal legs. They grow in turns, because their place in memory changes a result by up to a quarter. */
export function makeLegs(files: readonly string[], sizeMib: number, seed: number): void {
  const chunk = randomFillSync(Buffer.alloc(MIB)).fill(seed, 0, 8);
  const fds = files.map((file) => openSync(file, 'wx'));
  for (let at = 0; at < sizeMib; at += 1) {
    for (const fd of fds) writeSync(fd, chunk, 0, MIB, at * MIB);
  }
  for (const fd of fds) closeSync(fd);
}

/** Drops the cached pages of `legs` after writing them back. */
export function dropCaches(...legs: readonly string[]): void {
  execFileSync('sync');
  for (const leg of legs) {
    execFileSync('dd', [`if=${leg}`, 'iflag=nocache', 'count=0', 'status=none']);
  }
}

export const mirrorctl = (stateDir: string, ...words: string[]): string =>
  runBuild(MIRRORCTL, stateDir, ...words);

/** `program`: the command of this or another build. */
export function runBuild(program: string, stateDir: string, ...words: string[]): string {
  return execFileSync(program, [...words, '--state-dir', stateDir], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  });
}

/** This build, and that of `--against`. `suffix` follows the name of each row of its figures. */
export function listBuilds(against: string | undefined): { program: string; suffix: string }[] {
  const other = against === undefined ? [] : [{ program: against, suffix: ', other build' }];
  return [{ program: MIRRORCTL, suffix: '' }, ...other];
}

/** The status of the mirror `m`. */
export function statusOf(stateDir: string): MirrorStatus {
  const { mirrors } = JSON.parse(mirrorctl(stateDir, 'status', 'm', '--json'));
  return mirrors[0];
}

/** Resolves when the server has created `readyFile`: its socket, or the file with its pid. */
export async function startServer(
  command: readonly string[],
  readyFile: string,
): Promise<ChildProcess> {
  const [file = '', ...args] = command;
  const server = spawn(file, args, { stdio: ['ignore', 'ignore', 'pipe'] });
  let said = '';
  server.stderr.on('data', (chunk: Buffer) => {
    if (said.length < 4096) said += chunk.toString();
  });
  while (!existsSync(readyFile)) {
    if (server.exitCode !== null) throw new Error(`${file} ended with ${server.exitCode}: ${said}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  return server;
}

/** Activates the mirror `m` on `socket`. */
export function startMirror(stateDir: string, socket: string): Promise<ChildProcess> {
  const where = ['--state-dir', stateDir, '--listen', `unix:${socket}`];
  return startServer([MIRRORCTL, 'activate', 'm', ...where], socket);
}

export async function stopServer(
  server: ChildProcess,
  signal: NodeJS.Signals = 'SIGTERM',
): Promise<void> {
  const gone = new Promise((resolve) => server.once('exit', resolve));
  server.kill(signal);
  await gone;
}

/** User and system time of a process with all its threads, in seconds. */
export function cpuSeconds(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const ticks = Number(fields[11]) + Number(fields[12]);
  return ticks / TICKS_PER_SECOND;
}

const TICKS_PER_SECOND = 100; // USER_HZ, the same on all Linux systems

export function residentMib(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return Number(/VmRSS:\s+(\d+)/.exec(status)?.[1]) / 1024;
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((one, other) => one - other);
  const middle = sorted.length / 2;
  const upper = sorted[Math.floor(middle)] ?? Number.NaN;
  return Number.isInteger(middle) ? ((sorted[middle - 1] ?? Number.NaN) + upper) / 2 : upper;
}

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.join(' | ')} |`;
  return [
    line(head),
    line(head.map((_, at) => (at === 0 ? '---' : '---:'))),
    ...rows.map(line),
  ].join('\n');
}

export function has(program: string): boolean {
  try {
    execFileSync('sh', ['-c', `command -v ${program}`], { stdio: 'ignore' });
    return true;
  } catch {
    return false;
  }
}
