/**
 * Records the dashboard while a daemon is killed under load and activated again, for the README.
 * Screens are those of the real program; waits between the scenes are cut, and captions added.
 */
import { setTimeout } from 'node:timers/promises';
import { execa } from 'execa';
import { NbdClient } from '../../../src/nbd/client/nbd-client.ts';
import { ScreenGrid } from '../../../src/tui/export/screen-grid.ts';
import { DARK_FRAME } from '../../../src/tui/export/screen-svg.ts';
import { animatedSvg, type TimedScreen } from './animated-svg.ts';
import { terminalGrid } from './memory-terminal.ts';
import { PtyScreen } from './pty-screen.ts';

const NAME = 'vm';
const SIZE = { columns: 100, rows: 24 };
const FRAME_MS = 250;
const REGION_BYTES = 512 * 1024;
/** The client writes sequentially from each of these regions. */
const STREAMS = [110, 440, 765];
const STREAM_REGIONS = 30;

class Recorder {
  readonly screens: TimedScreen[] = [];
  readonly #screen: PtyScreen;

  constructor(screen: PtyScreen) {
    this.#screen = screen;
  }

  /** Waits for the conditions, and for the end of a synchronized update. */
  async take(caption: string, durationMs: number, ...conditions: RegExp[]): Promise<string> {
    const { terminal } = this.#screen;
    const text = await this.#screen.until(
      ...conditions,
      () => !terminal.modes.synchronizedOutputMode,
    );
    const grid = new ScreenGrid(SIZE.columns, SIZE.rows + 2);
    Object.assign(grid.cells, terminalGrid(terminal).cells);
    const column = Math.ceil((SIZE.columns - caption.length) / 2);
    grid.write(`\x1b[${grid.rows};${column}H\x1b[1m${caption}`);
    this.screens.push({ grid, durationMs });
    return text;
  }
}

/** Returns an animated SVG. Needs the empty directories of make-shots.ts. */
export async function recordCrash(program: string): Promise<string> {
  const mirrorctl = (...args: string[]) => execa(program, args);
  await mirrorctl(
    'create',
    NAME,
    '/srv/a.img',
    '/srv/b.img',
    '--size',
    '500M',
    '--region-size',
    '512k',
  );
  // Otherwise recovery would end between two frames.
  await mirrorctl('set', NAME, 'throttle=6MiB/s');
  await mirrorctl('activate', NAME, '--detach');
  const [{ pid }] = JSON.parse((await mirrorctl('status', NAME, '--json')).stdout).mirrors;
  const screen = new PtyScreen(program, ['tui', NAME], SIZE);
  const recorder = new Recorder(screen);
  try {
    await screen.until(/clean 1,000/);
    await writeAndKill(recorder, pid);
    const poster = recorder.screens.length;
    await recorder.take(
      'kill -9. The log on disk knows which regions were being written.',
      5000,
      /CRASHED/,
      /Next activation/,
    );
    screen.send('!');
    await recorder.take(
      'The key ! opens the advised step, with its plan.',
      4000,
      /will be compared/,
      /y: run/,
    );
    screen.send('y');
    await screen.until(/enter: close/);
    screen.send('\r');
    await screen.until(/DEGRADED, recovering/, (text) => !text.includes('enter: close'));
    while (
      /DEGRADED, recovering/.test(await recorder.take('Only those regions are resynced.', FRAME_MS))
    ) {
      await setTimeout(FRAME_MS);
    }
    await recorder.take('The legs are equal again.', 3000, / OK /, /clean 1,000/);
    await mirrorctl('check', NAME);
    return animatedSvg(recorder.screens, poster, { title: `mirrorctl tui ${NAME}`, ...DARK_FRAME });
  } finally {
    screen.kill();
    await execa(program, ['deactivate', NAME, '--yes'], { reject: false });
  }
}

async function writeAndKill(recorder: Recorder, pid: number): Promise<void> {
  const client = await NbdClient.connect({ path: `/run/mirrorctl/${NAME}.nbd` }, NAME);
  const data = new Uint8Array(2 * REGION_BYTES).fill(7);
  try {
    for (let region = 0; region < STREAM_REGIONS; region += 2) {
      const writes = STREAMS.map((first) => client.write((first + region) * REGION_BYTES, data));
      await Promise.all([...writes, setTimeout(FRAME_MS)]);
      await recorder.take('A client writes. Each region is marked in the log first.', FRAME_MS);
    }
    process.kill(pid, 'SIGKILL');
  } finally {
    client.close();
  }
}
