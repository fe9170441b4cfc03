/**
 * Stops a process. SIGSTOP alone takes effect only when one of its threads gets a processor; until
 * then the others continue, and may answer the request that was to hang.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { WAIT_LIMIT } from './wait-limit.ts';

const POLL_MS = 1;

/** The first thread that has stopped has interrupted all others. */
function hasStopped(pid: number): boolean {
  const tasks = `/proc/${pid}/task`;
  const isStopped = (task: string) =>
    /\) [TZ] /.test(readFileSync(`${tasks}/${task}/stat`, 'utf8'));
  try {
    return readdirSync(tasks).some(isStopped);
  } catch {
    // A thread has ended meanwhile.
    return false;
  }
}

/** Blocks until the process has stopped. */
export function stopProcess(pid: number | null | undefined): void {
  if (pid == null) throw new Error('there is no process to stop');
  if (pid === process.pid) throw new Error('the test would stop its own process');
  process.kill(pid, 'SIGSTOP');
  const end = performance.now() + WAIT_LIMIT.timeout;
  while (!hasStopped(pid)) {
    if (performance.now() > end) throw new Error(`process ${pid} does not stop`);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_MS);
  }
}
