/**
 * Measures the processor time of a test file, with that of the programs which it has started. `.ci/run` names
 * a file in MIRRORCTL_SECONDS, to which each test file adds a line.
 */
import { appendFileSync, readFileSync } from 'node:fs';
import path from 'node:path';

export const SECONDS_FILE = process.env.MIRRORCTL_SECONDS;

const ROOT = path.resolve(import.meta.dirname, '..');
const TICKS_PER_SECOND = 100;

/** The fields of /proc/PID/stat from the third on, so that a blank in the name of the program shifts none. */
const statOf = (pid: number | string): string[] =>
  readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1).split(' ');

/** Of this process and its ended children, and of the detached daemons that its parent has adopted (own-mounts.ts). */
function readSeconds(): number {
  const own = statOf('self');
  const parent = own[1];
  const adopts = readFileSync(`/proc/${parent}/comm`, 'utf8') === 'tini\n';
  const ticks = [...own.slice(11, 15), ...(adopts ? statOf(parent).slice(13, 15) : [])];
  return ticks.reduce((sum, one) => sum + Number(one), 0) / TICKS_PER_SECOND;
}

/** Returns what is called at the end of the test file. */
export function startMeasuring(): (file: string) => void {
  if (SECONDS_FILE === undefined) return () => {};
  const before = readSeconds();
  return (file) => {
    const seconds = (readSeconds() - before).toFixed(1);
    appendFileSync(SECONDS_FILE, `${seconds} ${path.relative(ROOT, file)}\n`);
  };
}
