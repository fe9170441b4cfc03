/** Records the recovery in `mirrorctl demo --cluster` in real time, for docs/idea.md. */
import { setTimeout } from 'node:timers/promises';
import { DARK_FRAME } from '../../../src/tui/export/screen-svg.ts';
import { animatedSvg, type TimedScreen } from './animated-svg.ts';
import { terminalGrid } from './memory-terminal.ts';
import { PtyScreen } from './pty-screen.ts';

const SIZE = { columns: 80, rows: 24 };
const FRAME_MS = 600;
const LAST_FRAME_MS = 3_000;

/** Returns an animated SVG. Needs etcd. */
export async function recordCluster(program: string): Promise<string> {
  const screen = new PtyScreen(program, ['demo', '--cluster'], SIZE);
  const { terminal } = screen;
  const screens: TimedScreen[] = [];
  let poster = 0;
  try {
    await screen.until(/host1 marks/, /etcd: 3 of 3/);
    for (let isOver = false; !isOver; await setTimeout(FRAME_MS)) {
      const text = await screen.until(/Machines/, () => !terminal.modes.synchronizedOutputMode);
      isOver = text.includes('Survives');
      if (/ [1-6]\d(\.\d)? %/.test(text)) poster = screens.length;
      screens.push({ grid: terminalGrid(terminal), durationMs: isOver ? LAST_FRAME_MS : FRAME_MS });
    }
  } finally {
    // The demo continues with lines, and stops its processes.
    screen.send('q');
    await screen.exited;
  }
  return animatedSvg(screens, poster, { title: 'mirrorctl demo --cluster', ...DARK_FRAME });
}
