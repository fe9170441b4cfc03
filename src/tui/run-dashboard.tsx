/**
 * Runs the dashboard on a terminal and restores the terminal at the end.
 *
 *   stdin ─▶ TerminalInput ─▶ ink ─▶ keys         stdout ◀─ InkOutput ◀─ ink
 *                └─▶ clicks, wheel                       ◀─ painter
 *
 * ink and the painter share the terminal by these rules: ink writes through `InkOutput`, which
 * makes the painter repaint the map after ink has erased something. The painter writes only within
 * its rectangle, saves and restores the cursor, and leaves out the rectangle of an open overlay.
 * After a resize the painter stops immediately, and both draw everything again when the size has
 * not changed for `RESIZE_MS`. While the terminal takes no output, neither draws.
 *
 * When the process ends for any reason, mouse reports are disabled, and ink leaves the alternate
 * screen and shows the cursor. Ctrl-Z restores the terminal as well, until the process continues.
 */

import { isDeepStrictEqual } from 'node:util';
import { type Instance, type RenderOptions, render, type SuspendTerminal } from 'ink';
import { App } from './app.tsx';
import { Dashboard, type DashboardSettings, type OpenDashboard } from './dashboard.ts';
import { exportScreen } from './export/export-screen.tsx';
import { toAscii } from './format-values.ts';
import { glyphStyles } from './map/cell-styles.ts';
import { MapCanvas } from './map/map-canvas.ts';
import { EMPTY_RECT, Painter, type Rect } from './map/painter.ts';
import { openGuide } from './overlays/menus.ts';
import type { Host } from './overlays/overlay.ts';
import { overlayRect } from './overlays/overlay-layout.ts';
import { leaveHost } from './overlays/quit-questions.ts';
import { handleMouse } from './terminal/mouse.ts';
import { type KeyboardStream, TerminalInput } from './terminal/terminal-input.ts';
import { withWrite } from './terminal/terminal-traits.ts';
import { themeFor } from './theme.ts';
import { MirrorWatch, type Source } from './watch/mirror-watch.ts';

const CLEAR_SCREEN = '\x1b[2J\x1b[H';
const RESIZE_MS = 120;

export type ScreenStream = NodeJS.WriteStream;

export interface DashboardRun extends OpenDashboard {
  readonly dashboard: Dashboard;
  /** Resolves when ink has written everything that was rendered. */
  flushed(): Promise<void>;
  /** Restores the terminal, then rejects `ended` with `error`. */
  fail(error: unknown): void;
}

export interface RunOptions extends DashboardSettings {
  readonly mouse: boolean;
  /** The theme follows the background that the terminal reports. */
  readonly asksBackground?: boolean;
  /** Null: the engine runs in another process. */
  readonly host: Host | null;
  readonly openWallboard: (name: string, themeName: string) => Promise<void>;
}

/** Runs the dashboard on stdin and stdout. `configureInk` must precede the import of this module. */
export function startDashboard(
  source: Source,
  isSlow: boolean,
  options: RunOptions,
): OpenDashboard & Pick<DashboardRun, 'dashboard'> {
  const run = runDashboard(new MirrorWatch(source), process.stdout, process.stdin, options);
  if (isSlow) run.dashboard.setSlow(true);
  // The error is printed after the alternate screen is closed, where it stays visible.
  process.once('uncaughtException', run.fail);
  const ended = run.ended.finally(() => process.off('uncaughtException', run.fail));
  return { ended, stop: run.stop, dashboard: run.dashboard };
}

export function runDashboard(
  watch: MirrorWatch,
  output: ScreenStream,
  keyboard: KeyboardStream,
  options: RunOptions,
): DashboardRun {
  const input = new TerminalInput(keyboard);
  const painter = new Painter((text) => output.write(text), glyphStyles(false));
  const inkOutput = new InkOutput(output, painter, options.traits.ascii);
  const dashboard: Dashboard = new Dashboard(watch, new MapCanvas(painter), options, {
    quit: () => leaveHost(dashboard, options.host, stop),
    suspend: () => suspension.stopProcess(),
    exportScreen: (file) => exportScreen(dashboard, file),
    setMouse: (isOn) => output.write(isOn ? MOUSE_ON : MOUSE_OFF),
    openWallboard: () =>
      void suspension.run(() =>
        options.openWallboard(dashboard.watch.source.name, dashboard.map.theme.name),
      ),
  });
  const suspension = new TerminalSuspension(dashboard, input, output, painter);
  const flushed = (): Promise<void> => instance.waitUntilRenderFlush();
  dashboard.resize(output.columns, output.rows);
  const unsubscribe = excludeOverlays(dashboard, painter, inkOutput, flushed);
  const stopPacing = paceDrawing(output, dashboard, painter);
  listenToTerminal(dashboard, input, output, options);
  const app = <App dashboard={dashboard} ink={suspension.ink} />;
  const instance = render(app, inkOptions(inkOutput.stream, input));
  const resizing = new ResizeListener(output, dashboard, () => suspension.redraw(instance));
  const errors: unknown[] = [];
  watch.start();
  openGuide(dashboard);

  function fail(error: unknown): void {
    errors.push(error);
    stop();
  }

  function stop(): void {
    if (input.answered !== null) return void input.answered.then(stop);
    dashboard.close();
    unsubscribe();
    stopPacing();
    suspension.end();
    resizing.stop();
    painter.place(EMPTY_RECT, glyphStyles(false));
    output.write(MOUSE_OFF);
    instance.unmount();
  }

  const ended = instance
    .waitUntilExit()
    .catch(fail)
    .then(() => {
      dashboard.close();
      input.detach();
      suspension.end();
      if (errors.length > 0) throw errors[0];
    });
  return { dashboard, ended, stop, fail, flushed };
}

function listenToTerminal(
  dashboard: Dashboard,
  input: TerminalInput,
  output: ScreenStream,
  options: RunOptions,
): void {
  input.onMouse = (event) => handleMouse(dashboard, event);
  dashboard.isMouseOn = options.mouse;
  if (options.mouse) output.write(MOUSE_ON);
  if (!options.asksBackground) return;
  input.askBackground(output, (isLight) => {
    // A theme that was chosen by its key meanwhile stays.
    if (dashboard.map.theme === options.theme) dashboard.setTheme(themeFor(isLight));
  });
}

/** Draws only while the terminal has taken all output, so that frames do not pile up. */
function paceDrawing(output: ScreenStream, dashboard: Dashboard, painter: Painter): () => void {
  let hasSkipped = false;
  dashboard.isPaused = () => {
    hasSkipped = output.writableNeedDrain;
    return hasSkipped;
  };
  painter.isPaused = () => output.writableNeedDrain;
  const catchUp = (): void => {
    if (hasSkipped) dashboard.changed();
    painter.paint(Infinity);
  };
  output.on('drain', catchUp);
  return () => output.off('drain', catchUp);
}

/**
 * The painter gets the place of an overlay back only after ink has erased it. If the next overlay
 * opens before that, ink writes only what differs, and relies on the rest being there.
 */
function excludeOverlays(
  dashboard: Dashboard,
  painter: Painter,
  inkOutput: InkOutput,
  flushed: () => Promise<void>,
): () => void {
  let [wanted, excluded] = [EMPTY_RECT, EMPTY_RECT];
  let { map } = dashboard.layout;
  const exclude = (rect: Rect): void => {
    excluded = rect;
    painter.exclude(rect);
    inkOutput.isOverlayOpen = rect.height > 0;
  };
  return dashboard.subscribe(() => {
    if (!isDeepStrictEqual(map, dashboard.layout.map)) {
      map = dashboard.layout.map;
      // ink has still to erase the panels from the rows that the map has gained.
      void flushed().then(() => {
        painter.invalidate();
        painter.paint(Infinity);
      });
    }
    const rect = { ...overlayRect(dashboard) };
    if (isDeepStrictEqual(rect, wanted)) return;
    wanted = rect;
    exclude(enclosing(excluded, rect));
    void flushed().then(() => {
      if (wanted !== rect) return;
      exclude(rect);
      painter.paint(Infinity);
    });
  });
}

function enclosing(one: Rect, other: Rect): Rect {
  if (one.height === 0 || other.height === 0) return one.height === 0 ? other : one;
  const [x, y] = [Math.min(one.x, other.x), Math.min(one.y, other.y)];
  const width = Math.max(one.x + one.width, other.x + other.width) - x;
  return { x, y, width, height: Math.max(one.y + one.height, other.y + other.height) - y };
}

function inkOptions(stdout: ScreenStream, input: TerminalInput): RenderOptions {
  return {
    stdout,
    stdin: input as unknown as NodeJS.ReadStream,
    // By default ink draws nothing where $CI is set.
    interactive: true,
    alternateScreen: true,
    incrementalRendering: true,
    exitOnCtrlC: false,
    patchConsole: false,
    maxFps: 30,
  };
}

/** Stdout for ink; repaints the map after ink has erased parts of it. */
class InkOutput {
  readonly stream: ScreenStream;
  /** While an overlay is open, ink may write to rows of the map. */
  isOverlayOpen = false;
  /** The first write after an overlay was closed erases its rows. */
  #wasOverlayOpen = false;

  constructor(output: ScreenStream, painter: Painter, ascii: boolean) {
    // ink starts in the cursor's column, which is not the first if the terminal has echoed keys.
    output.write('\r');
    const write = (chunk: string, ...rest: never[]) => {
      const isBelowLimit = output.write(ascii ? toAscii(String(chunk)) : chunk, ...rest);
      this.#repaintMap(String(chunk), painter);
      return isBelowLimit;
    };
    this.stream = withWrite(output, write);
  }

  #repaintMap(chunk: string, painter: Painter): void {
    // biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences
    const erases = /\x1b\[[0-3]?J|\x1b\[2K|\x1b\[\?1049h/.test(chunk);
    if (!erases && !this.isOverlayOpen && !this.#wasOverlayOpen) return;
    this.#wasOverlayOpen = this.isOverlayOpen;
    painter.invalidate();
    // Before the next event, so that the gap is not visible, and after ink's other writes of this
    // frame.
    queueMicrotask(() => painter.paint(Infinity));
  }
}

/** Stops painting during a resize; calls `onSettled` when the size no longer changes. */
class ResizeListener {
  readonly #output: ScreenStream;
  readonly #onResize: () => void;
  #timer: NodeJS.Timeout | null = null;

  constructor(output: ScreenStream, dashboard: Dashboard, onSettled: () => void) {
    this.#output = output;
    this.#onResize = () => {
      dashboard.hideMap();
      if (this.#timer !== null) clearTimeout(this.#timer);
      this.#timer = setTimeout(onSettled, RESIZE_MS);
    };
    // Before ink's listener, which draws immediately.
    output.prependListener('resize', this.#onResize);
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#output.off('resize', this.#onResize);
  }
}

const MOUSE_ON = '\x1b[?1000h\x1b[?1006h';
const MOUSE_OFF = '\x1b[?1006l\x1b[?1000l';
/** The process stops within this time after sending itself SIGTSTP. */
const STOP_MS = 50;

/**
 * Gives the terminal to another program and restores the dashboard afterwards: for the wallboard,
 * and for the shell when the process is stopped (Ctrl-Z, `kill -TSTP`). After `kill -STOP` the
 * terminal may be in any state, so it is set up again on SIGCONT as well.
 */
class TerminalSuspension {
  /** Set by the `App` component, because ink provides the function only there. */
  readonly ink: { suspendTerminal: SuspendTerminal | null } = { suspendTerminal: null };
  readonly #dashboard: Dashboard;
  readonly #input: TerminalInput;
  readonly #output: NodeJS.WriteStream;
  readonly #painter: Painter;
  #isSuspended = false;
  #hasEnded = false;

  constructor(
    dashboard: Dashboard,
    input: TerminalInput,
    output: NodeJS.WriteStream,
    painter: Painter,
  ) {
    this.#input = input;
    this.#dashboard = dashboard;
    this.#output = output;
    this.#painter = painter;
    process.on('SIGTSTP', this.stopProcess);
    process.on('SIGCONT', this.#restoreDashboard);
    process.once('exit', this.#disableMouse);
  }

  end(): void {
    this.#hasEnded = true;
    process.off('SIGTSTP', this.stopProcess);
    process.off('SIGCONT', this.#restoreDashboard);
    process.off('exit', this.#disableMouse);
  }

  /** Runs a program that uses the terminal. */
  async run(program: () => Promise<void>): Promise<void> {
    if (this.ink.suspendTerminal === null || this.#isSuspended) return;
    this.#isSuspended = true;
    if (this.#input.answered !== null) await this.#input.answered;
    if (this.#hasEnded) return;
    this.#dashboard.hideMap();
    this.#output.write(MOUSE_OFF);
    await this.ink.suspendTerminal(async () => {
      await new Promise((resolve) => this.#output.write('', resolve));
      if (!this.#hasEnded) await program();
      // ink draws from the cursor on, which another program may have left anywhere in a line.
      this.#output.write('\r');
      // ink draws as soon as it has the terminal again, which may have another size by now.
      this.#dashboard.layout = this.#dashboard.layOut(this.#output.columns, this.#output.rows);
      this.#dashboard.changed();
    });
    if (this.#hasEnded) return;
    if (this.#dashboard.isMouseOn) this.#output.write(MOUSE_ON);
    this.#painter.invalidate();
    this.#dashboard.resize(this.#output.columns, this.#output.rows);
    this.#isSuspended = false;
  }

  /** Draws everything again after a resize. */
  redraw(instance: Instance): void {
    const { columns, rows, writableNeedDrain } = this.#output;
    const { layout } = this.#dashboard;
    const hasNewSize = columns !== layout.columns || rows !== layout.rows;
    if (hasNewSize && !writableNeedDrain && !this.#isSuspended) {
      this.#output.write(CLEAR_SCREEN);
      instance.clear();
      this.#dashboard.resize(columns, rows);
    } else {
      // The next frame may equal the last one, and ink writes such a frame only after a suspension.
      this.#restoreDashboard();
    }
  }

  /** Stops the process group, as Ctrl-Z does for a program without a handler. */
  readonly stopProcess = (): void => {
    void this.run(async () => {
      process.off('SIGTSTP', this.stopProcess);
      process.kill(0, 'SIGTSTP');
      await new Promise((resolve) => setTimeout(resolve, STOP_MS));
      process.on('SIGTSTP', this.stopProcess);
    });
  };

  readonly #restoreDashboard = (): void => {
    void this.run(async () => {});
  };

  readonly #disableMouse = (): void => {
    this.#output.write(MOUSE_OFF);
  };
}
