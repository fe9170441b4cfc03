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
  const threads = readdirSync(`/proc/${pid}/task`).map((thread) =>
    read(`task/${thread}/schedstat`).split(' ').map(Number),
  );
  const sum = (field: number): number => threads.reduce((all, fields) => all + fields[field], 0);
  return {
    processorSeconds: sum(0) / 1e9,
    wakeUps: sum(2),
    writtenBytes: Number(/^write_bytes: (\d+)/m.exec(read('io'))?.[1]),
  };
}
