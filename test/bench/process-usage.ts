/** What a process costs while it runs for some time. */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';

const SECONDS_PER_DAY = 86_400;

interface Usage {
  readonly processorSeconds: number;
  readonly wakeUps: number;
  readonly writtenBytes: number;
}

export const USAGE_COLUMNS = ['% of a core', 'wake-ups a second', 'GB written a day'];

export async function measureProcess(pid: number, seconds: number): Promise<string[]> {
  const before = usageOf(pid);
  await setTimeout(seconds * 1000);
  const after = usageOf(pid);
  const rate = (key: keyof Usage): number => (after[key] - before[key]) / seconds;
  return [
    (100 * rate('processorSeconds')).toFixed(2),
    rate('wakeUps').toFixed(1),
    ((rate('writtenBytes') * SECONDS_PER_DAY) / 1e9).toFixed(2),
  ];
}

/** Of all threads. Source: Documentation/scheduler/sched-stats.rst of Linux, proc_pid_io(5). */
function usageOf(pid: number): Usage {
  const read = (name: string): string => readFileSync(`/proc/${pid}/${name}`, 'utf8');
  const sum = (file: string, pattern: RegExp): number =>
    readdirSync(`/proc/${pid}/task`)
      .map((thread) => Number(pattern.exec(read(`task/${thread}/${file}`))?.[1]))
      .reduce((all, one) => all + one, 0);
  return {
    processorSeconds: sum('schedstat', /^(\d+)/) / 1e9,
    // A thread that was only preempted has not slept.
    wakeUps: sum('status', /^voluntary_ctxt_switches:\s+(\d+)/m),
    writtenBytes: Number(/^write_bytes: (\d+)/m.exec(read('io'))?.[1]),
  };
}
