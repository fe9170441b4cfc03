/**
 * Writes the dashboard to an SVG, PNG or text file. It is rendered again instead of copied from the
 * terminal, so the result does not depend on one. Without a terminal, a running engine is exported
 * after a few seconds, a log or recording at a given time.
 *
 *   ink, to a string ──┐
 *                      ├─▶ grid ─▶ text
 *   painter, all cells ┘       └─▶ SVG ─▶ PNG (by resvg, with the fonts of this machine)
 */
import { writeFileSync } from 'node:fs';
import { renderToString } from 'ink';
import { MirrorError } from '../../core/errors.ts';
import { App } from '../app.tsx';
import { Dashboard } from '../dashboard.ts';
import { toAscii } from '../format-values.ts';
import { glyphStyles } from '../map/cell-styles.ts';
import { MapCanvas } from '../map/map-canvas.ts';
import { Painter } from '../map/painter.ts';
import { overlayRect } from '../overlays/overlay-layout.ts';
import { COLUMNS_MIN, ROWS_MIN } from '../screen-layout.ts';
import { NO_MIRROR, type StateDirectory } from '../state-directory.ts';
import type { TerminalTraits } from '../terminal/terminal-traits.ts';
import { findTheme } from '../theme.ts';
import { MirrorWatch, type Source } from '../watch/mirror-watch.ts';
import type { VirtualTime } from '../watch/virtual-time.ts';
import { ScreenGrid } from './screen-grid.ts';
import { DARK_FRAME, LIGHT_FRAME, screenSvg } from './screen-svg.ts';

const EXPORT_FORMATS = ['svg', 'png', 'txt'] as const;
const BRAILLE_BLANK = '\u2800';
type ExportFormat = (typeof EXPORT_FORMATS)[number];

/** Throws USAGE if the file has another extension. */
function formatOf(file: string): ExportFormat {
  const format = EXPORT_FORMATS.find((extension) => file.toLowerCase().endsWith(`.${extension}`));
  if (format !== undefined) return format;
  const hint = `use ${EXPORT_FORMATS.map((extension) => `.${extension}`).join(', ')}`;
  throw new MirrorError('USAGE', `unknown picture format: ${file}`, { path: file }, hint);
}

/** Creates `file`. Throws USAGE and CANNOT_CREATE. */
export async function exportScreen(dashboard: Dashboard, file: string): Promise<void> {
  const content = await renderFile(dashboard, formatOf(file));
  try {
    writeFileSync(file, content, { flag: 'wx' });
  } catch (cause) {
    const exists = (cause as NodeJS.ErrnoException).code === 'EEXIST';
    const message = exists ? `${file} exists` : `cannot create ${file}`;
    const hint = exists ? 'name a new file' : 'check that the directory exists and is writable';
    throw new MirrorError('CANNOT_CREATE', message, { path: file }, hint, cause);
  }
}

async function renderFile(
  dashboard: Dashboard,
  format: ExportFormat,
): Promise<string | Uint8Array> {
  const { traits } = dashboard.settings;
  if (format === 'txt') {
    const { lines } = renderScreen(dashboard, { ...traits, depth: 0 });
    return `${lines.map((line) => line.replaceAll(BRAILLE_BLANK, ' ').trimEnd()).join('\n')}\n`;
  }
  const title = `mirrorctl tui ${dashboard.overview ? '' : dashboard.watch.source.name}`.trim();
  const frame = { title, ...(dashboard.map.theme.isLight ? LIGHT_FRAME : DARK_FRAME) };
  const svg = screenSvg(renderScreen(dashboard, traits), frame);
  return format === 'svg' ? svg : await renderPng(svg);
}

/** Renders the screen as a terminal with these traits would show it. */
export function renderScreen(dashboard: Dashboard, traits: TerminalTraits): ScreenGrid {
  const { columns, rows, map: rect, isTooSmall } = dashboard.layout;
  const grid = new ScreenGrid(columns, rows);
  const painter = new Painter((text) => grid.write(text), glyphStyles(false));
  const canvas = new MapCanvas(painter);
  dashboard.drawOn(canvas, traits, isTooSmall ? null : rect, () => {
    const app = <App dashboard={dashboard} ink={{ suspendTerminal: null }} />;
    const text = renderToString(app, { columns });
    grid.write(traits.ascii ? toAscii(text) : text);
    painter.exclude(overlayRect(dashboard));
    canvas.paint(Infinity);
  });
  return grid;
}

/** resvg is an optional dependency and draws no text without a font. */
async function renderPng(svg: string): Promise<Uint8Array> {
  const hint = 'export an .svg or .txt file instead';
  const { Resvg } = await import('@resvg/resvg-js').catch((cause: unknown) => {
    const message = 'cannot write a PNG: the package @resvg/resvg-js is not available';
    throw new MirrorError('CANNOT_CREATE', message, {}, hint, cause);
  });
  const font = { loadSystemFonts: true, defaultFontFamily: 'DejaVu Sans Mono' };
  const letter = `<svg xmlns="http://www.w3.org/2000/svg" width="9" height="18"><text y="14" font-size="14">M</text></svg>`;
  if (new Resvg(letter, { font }).render().pixels.every((part) => part === 0)) {
    throw new MirrorError('CANNOT_CREATE', 'cannot write a PNG: no font found', {}, hint);
  }
  return new Resvg(svg, { font }).render().asPng();
}

interface ExportOptions {
  readonly file: string;
  readonly columns: number;
  readonly rows: number;
  readonly traits: TerminalTraits;
  readonly themeName: string | null;
  readonly directory?: StateDirectory;
}

/** So that the charts contain more than one value. */
const LIVE_SAMPLES_MIN = 3;
const COLUMNS_MAX = 1000;
const ROWS_MAX = 500;

/** Parses `160x48`. Throws USAGE. */
export function parseScreenSize(text: string): { columns: number; rows: number } {
  const [, columns = 0, rows = 0] = (/^(\d{1,4})[x×](\d{1,4})$/.exec(text) ?? []).map(Number);
  const isValid =
    columns >= COLUMNS_MIN && columns <= COLUMNS_MAX && rows >= ROWS_MIN && rows <= ROWS_MAX;
  if (isValid) return { columns, rows };
  const hint = `give COLUMNSxROWS, from ${COLUMNS_MIN}x${ROWS_MIN} to ${COLUMNS_MAX}x${ROWS_MAX}`;
  throw new MirrorError('USAGE', `invalid --screen-size: ${text}`, { value: text }, hint);
}

/** Throws ENGINE_UNREACHABLE, USAGE and CANNOT_CREATE. */
export async function exportLive(source: Source, options: ExportOptions): Promise<void> {
  const watch = new MirrorWatch(source);
  await exportWatch(watch, options, async (changed) => {
    for (;;) {
      await changed();
      const { connectionError, samples, stored } = watch.snapshot;
      if (connectionError !== null) {
        const { message, hint } = connectionError;
        throw new MirrorError('ENGINE_UNREACHABLE', message, {}, hint);
      }
      if (stored !== null || samples.length >= LIVE_SAMPLES_MIN) return;
    }
  });
}

/** Waits for each mirror until it has answered or is overdue. Throws USAGE and CANNOT_CREATE. */
export async function exportOverview(
  directory: StateDirectory,
  options: ExportOptions,
): Promise<void> {
  await exportWatch(
    new MirrorWatch(NO_MIRROR),
    { ...options, directory },
    async (changed, dashboard) => {
      dashboard.showOverview(true);
      const isComplete = (): boolean => {
        const { connection, samples } = dashboard.watch.snapshot;
        const isRead =
          connection === 'open' ? samples.length >= LIVE_SAMPLES_MIN : connection !== 'connecting';
        return (
          dashboard.overview?.isComplete === true && (isRead || dashboard.overview.selected === '')
        );
      };
      while (!isComplete()) await changed();
    },
  );
}

/** Exports a recording or log `seconds` after its start. Throws USAGE and CANNOT_CREATE. */
export async function exportPast(
  source: Source,
  time: VirtualTime,
  seconds: number,
  options: ExportOptions,
): Promise<void> {
  const watch = new MirrorWatch(source, time.now, time.setTimer);
  await exportWatch(watch, options, () => time.run(seconds));
}

/** `isReady`: resolves when the screen can be exported; `changed` waits for the next change. */
async function exportWatch(
  watch: MirrorWatch,
  { file, columns, rows, traits, themeName, directory }: ExportOptions,
  isReady: (changed: () => Promise<void>, dashboard: Dashboard) => Promise<void>,
): Promise<void> {
  formatOf(file);
  const canvas = new MapCanvas(new Painter(() => {}, glyphStyles(false)));
  const settings = {
    traits,
    theme: findTheme(themeName),
    readOnly: false,
    directory: directory ?? null,
  };
  const dashboard = new Dashboard(watch, canvas, settings, {
    ...{ quit: () => {}, suspend: () => {}, setMouse: () => {}, openWallboard: () => {} },
    exportScreen: async () => {},
  });
  dashboard.resize(columns, rows);
  const changed = () =>
    new Promise<void>((resolve) => {
      const unsubscribe = dashboard.subscribe(() => {
        unsubscribe();
        resolve();
      });
    });
  watch.start();
  try {
    await isReady(changed, dashboard);
    await exportScreen(dashboard, file);
  } finally {
    dashboard.close();
  }
}
