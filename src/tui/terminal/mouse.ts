/**
 * Mouse input: separates mouse reports from typed keys and runs what was clicked.
 *
 *   ESC [ < button ; column ; row M       pressed, moved, wheel          (SGR mode, xterm ctlseqs)
 *   ESC [ < button ; column ; row m       released
 *
 * ink discards mouse reports, and only one reader can use stdin, so `MouseInput` reads stdin and
 * passes the rest on to ink. A read may end within a report: its start is kept until the rest
 * arrives or, if it was typed, for `INCOMPLETE_MS`.
 */
import { PassThrough } from 'node:stream';
import type { Dashboard } from '../dashboard.ts';
import { pressInOverlay, runItem } from '../overlays/overlay-keys.ts';
import { itemAt, overlayRect } from '../overlays/overlay-layout.ts';
import type { Overview } from '../overview/overview.ts';
import { keyHints } from '../panels/key-bar.tsx';
import { firstLeg } from '../panels/legs-panel.tsx';
import { sliderValueAt } from '../panels/recovery-panel.tsx';
import { contains, type PlacedPanel, placePanels } from '../screen-layout.ts';

const INCOMPLETE_MS = 60;
// biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences
const REPORT = /\x1b\[<(\d+);(\d+);(\d+)([Mm])/g;
// biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences
const INCOMPLETE_REPORT = /\x1b\[<[\d;]*$/;

export interface MouseEvent {
  readonly kind: 'press' | 'wheelUp' | 'wheelDown' | 'drag' | 'release';
  /** In terminal cells, from 0. */
  readonly x: number;
  readonly y: number;
}

/** Stdin, or a stream in its place. */
export type KeyboardStream = NodeJS.ReadableStream & {
  readonly isTTY?: boolean;
  setRawMode?(on: boolean): unknown;
  ref?(): unknown;
  unref?(): unknown;
};

/** A terminal's input without mouse reports, as stdin for ink. */
export class MouseInput extends PassThrough {
  readonly isTTY = true;
  onMouse: (event: MouseEvent) => void = () => {};
  readonly #terminal: KeyboardStream;
  #incomplete = '';
  #timer: NodeJS.Timeout | null = null;

  constructor(terminal: KeyboardStream) {
    super({ encoding: 'utf8' });
    this.#terminal = terminal;
    terminal.setEncoding('utf8');
    terminal.on('data', this.#receive);
    terminal.pause();
  }

  setRawMode(on: boolean): this {
    this.#terminal.setRawMode?.(on);
    if (on) this.#terminal.resume();
    else this.#terminal.pause();
    return this;
  }

  ref(): this {
    this.#terminal.ref?.();
    return this;
  }

  unref(): this {
    this.#terminal.unref?.();
    return this;
  }

  detach(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#terminal.off('data', this.#receive);
  }

  readonly #receive = (chunk: string | Buffer): void => {
    if (this.#timer !== null) clearTimeout(this.#timer);
    const text = (this.#incomplete + String(chunk)).replace(REPORT, (_, button, x, y, end) => {
      this.onMouse(parseReport(Number(button), Number(x) - 1, Number(y) - 1, end));
      return '';
    });
    this.#incomplete = INCOMPLETE_REPORT.exec(text)?.[0] ?? '';
    const typed = text.slice(0, text.length - this.#incomplete.length);
    if (typed !== '') this.write(typed);
    if (this.#incomplete === '') return;
    this.#timer = setTimeout(() => {
      this.write(this.#incomplete);
      this.#incomplete = '';
    }, INCOMPLETE_MS);
  };
}

function parseReport(button: number, x: number, y: number, end: string): MouseEvent {
  if ((button & 64) !== 0) return { kind: (button & 1) === 0 ? 'wheelUp' : 'wheelDown', x, y };
  if (end === 'm') return { kind: 'release', x, y };
  return { kind: (button & 32) === 0 ? 'press' : 'drag', x, y };
}

const WHEEL_ZOOM = 2;
const WHEEL_LINES = 2;

export function handleMouse(dashboard: Dashboard, event: MouseEvent): void {
  const { x, y } = event;
  if (dashboard.overlay !== null) {
    handleInOverlay(dashboard, event);
    return;
  }
  const panels = placePanels(dashboard.layout, dashboard.focusedPanel, dashboard.panels).flat();
  const panel = panels.find(({ rect }) => contains(rect, x, y));
  if (y === dashboard.layout.rows - 1) handleInKeyBar(dashboard, event);
  else if (dashboard.overview !== null) handleInOverview(dashboard.overview, event);
  else if (panel !== undefined) handleInPanel(dashboard, panel, event);
  else handleInMap(dashboard, event);
}

/** A click beside the overlay closes it, unless that would lose input or work. */
function handleInOverlay(dashboard: Dashboard, { kind, x, y }: MouseEvent): void {
  const { overlay } = dashboard;
  if (overlay === null) return;
  const scrolls = ['menu', 'help', 'job'].includes(overlay.kind);
  if (scrolls && kind.startsWith('wheel'))
    pressInOverlay(dashboard, overlay, kind === 'wheelUp' ? 'up' : 'down');
  if (kind !== 'press' || overlay.kind === 'form' || overlay.kind === 'job') return;
  if (!contains(overlayRect(dashboard), x, y)) {
    dashboard.showOverlay(null);
    return;
  }
  const item = itemAt(dashboard, y);
  if (item !== null && overlay.kind === 'menu') runItem(dashboard, overlay, item);
}

/** A click selects a mirror, and a click on the selected one opens it. */
function handleInOverview(overview: Overview, { kind, y }: MouseEvent): void {
  if (kind.startsWith('wheel')) overview.move(kind === 'wheelUp' ? -1 : 1);
  const name = kind === 'press' ? overview.nameAt(y) : undefined;
  if (name === overview.selected) overview.open();
  else if (name !== undefined) overview.select(name);
}

function handleInKeyBar(dashboard: Dashboard, { kind, x }: MouseEvent): void {
  if (kind !== 'press') return;
  const hint = keyHints(dashboard).find((shown) => x >= shown.x && x < shown.x + shown.width);
  hint?.command.run(dashboard, '');
}

/** A click focuses the panel; a click on the title of the focused panel enlarges it. */
function handleInPanel(dashboard: Dashboard, panel: PlacedPanel, event: MouseEvent): void {
  const { name, rect, isFocused } = panel;
  const { kind, x, y } = event;
  if (kind === 'wheelUp') dashboard.scroll(name, -WHEEL_LINES);
  else if (kind === 'wheelDown') dashboard.scroll(name, WHEEL_LINES);
  else if (kind === 'press' || kind === 'drag') {
    if (name === 'recovery') moveSlider(dashboard, sliderValueAt(rect, x, y));
    if (name === 'legs') selectLegAt(dashboard, panel, y);
    if (kind === 'press' && isFocused && y === rect.y) dashboard.togglePanels('focused');
    dashboard.focusedPanel = name;
    dashboard.changed();
  }
}

/** The legs stand below the frame and a line of titles. */
function selectLegAt(dashboard: Dashboard, { rect }: PlacedPanel, y: number): void {
  const [row, count] = [y - rect.y - 2, rect.height - 3];
  if (row >= 0 && row < count) dashboard.selectLeg(firstLeg(dashboard, count) + row);
}

/** The panels of an inactive mirror have no slider. */
function moveSlider({ slider, watch, canChangeMirror }: Dashboard, percent: number | null): void {
  if (percent !== null && canChangeMirror && watch.snapshot.stored === null) slider.set(percent);
}

function handleInMap(dashboard: Dashboard, { kind, x, y }: MouseEvent): void {
  const { map } = dashboard;
  const region = map.canvas.regionAt(x, y);
  if (region === null) return;
  if (kind === 'press') map.setCursor(region);
  else if (kind === 'wheelUp') map.zoom(WHEEL_ZOOM, region);
  else if (kind === 'wheelDown') map.zoom(1 / WHEEL_ZOOM, region);
  dashboard.changed();
}
