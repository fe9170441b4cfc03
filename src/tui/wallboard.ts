/**
 * Runs the wallboard: charts of one mirror on a whole terminal, drawn with blessed-contrib. It
 * cannot change the mirror, and runs in its own process, because blessed needs the terminal for
 * itself.
 *
 * Corrections to blessed: charts are attached again after a resize; every terminal is treated as
 * xterm; lines are Unicode instead of the alternate character set, so that tmux can capture them;
 * colours and UTF-8 are removed if they are not wanted; Ctrl-Z works; an unexpected error is printed after
 * the terminal has been restored.
 */
import blessed from 'blessed';
import contrib from 'blessed-contrib';
import { EXIT, type ExitCode } from '../core/errors.ts';
import { toAscii, UNKNOWN } from './format-values.ts';
import type { Meaning } from './ink-colours.ts';
import { neededRows } from './map/map-layout.ts';
import { conditionOf } from './mirror-condition.ts';
import { chartScale } from './panels/area-chart.ts';
import { TerminalInput } from './terminal/terminal-input.ts';
import { type TerminalTraits, type ThemeChoice, withWrite } from './terminal/terminal-traits.ts';
import { type Rgb, type Theme, themeFor, toHex } from './theme.ts';
import type { Box, Look, WallboardLayout } from './wallboard-content.ts';
import {
  COLUMNS_MIN,
  eventLines,
  failureLines,
  layOutWallboard,
  legendLine,
  legLines,
  ROWS_MIN,
  regionLines,
  removeColours,
  summaryLines,
} from './wallboard-content.ts';
import { MirrorWatch, type Snapshot, type Source } from './watch/mirror-watch.ts';
import type { Sample } from './watch/rate-samples.ts';

const MIB = 1024 * 1024;
const SAMPLES_SHOWN = 60;
const BORDER = 2;
/** Least height of a chart with five labels at its axis. */
const TALL_CHART = 12;

export async function runWallboard(
  source: Source,
  traits: TerminalTraits,
  { theme, asksBackground }: ThemeChoice,
): Promise<ExitCode> {
  Object.assign(process.env, { NCURSES_NO_UTF8_ACS: '1' });
  const input = new TerminalInput(process.stdin);
  const screen = blessed.screen({
    input,
    output: outputFor(traits, process.stdout),
    smartCSR: true,
    fullUnicode: true,
    forceUnicode: true,
    terminal: 'xterm-256color',
    title: `mirrorctl top ${source.name}`,
  });
  // blessed has at most 256 colours.
  const look: Look = {
    theme,
    traits: { ...traits, depth: traits.depth === 16_777_216 ? 256 : traits.depth },
  };
  let wallboard = new Wallboard(screen, look);
  const watch = new MirrorWatch(source);
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  screen.key(['q', 'escape', 'C-c'], () => resolve());
  screen.key(['C-z'], () => process.stdout.write('', () => suspend(screen)));
  process.once('uncaughtException', reject);
  for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) process.once(signal, resolve);
  // Frames would pile up while the terminal takes no output.
  const draw = (): void => {
    process.stdout.off('drain', draw);
    if (process.stdout.writableNeedDrain) process.stdout.once('drain', draw);
    else wallboard.draw(watch);
  };
  watch.onChange = draw;
  screen.on('resize', () => {
    wallboard.resize();
    draw();
  });
  const followBackground = (isLight: boolean): void => {
    for (const widget of [...screen.children]) widget.destroy();
    wallboard = new Wallboard(screen, { ...look, theme: themeFor(isLight) });
    draw();
  };
  if (asksBackground) input.askBackground(process.stdout, followBackground);
  watch.start();
  await promise.finally(async () => {
    await input.answered;
    watch.close();
    process.stdout.off('drain', draw);
    screen.destroy();
    input.detach();
  });
  return EXIT.ok;
}

function outputFor(
  { depth, ascii }: TerminalTraits,
  output: NodeJS.WriteStream,
): NodeJS.WriteStream {
  return withWrite(output, (text, ...rest) => {
    const plain = depth === 0 ? removeColours(text) : text;
    return output.write(ascii ? toAscii(plain) : plain, ...rest);
  });
}

/** Restores the terminal and stops the process until it is continued. */
function suspend(screen: blessed.Widgets.Screen): void {
  const program = screen.program as unknown as { sigtstp(onContinue: () => void): void };
  program.sigtstp(() => {
    screen.alloc();
    screen.render();
  });
}

class Wallboard {
  readonly #screen: blessed.Widgets.Screen;
  readonly #look: Look;
  /** Null until the mirror has answered. */
  #regionCount: number | null = null;
  readonly #throughput: contrib.Widgets.LineElement;
  readonly #latency: contrib.Widgets.LineElement;
  readonly #inSync: contrib.Widgets.DonutElement;
  readonly #regions: blessed.Widgets.BoxElement;
  readonly #legs: blessed.Widgets.BoxElement;
  readonly #events: blessed.Widgets.BoxElement;
  readonly #summary: blessed.Widgets.BoxElement;

  constructor(screen: blessed.Widgets.Screen, look: Look) {
    const { theme } = look;
    this.#screen = screen;
    this.#look = look;
    const layout = this.#layOut();
    this.#throughput = contrib.line(chartOptions('Throughput, MiB/s', layout.throughput, theme));
    this.#latency = contrib.line(chartOptions('Write latency, ms', layout.latency, theme));
    this.#inSync = contrib.donut(donutOptions(layout.inSync, theme));
    this.#regions = blessed.box(boxOptions('Regions', layout.regions, theme));
    this.#legs = blessed.box(boxOptions('Legs', layout.legs, theme));
    this.#events = blessed.box(boxOptions('Events', layout.events, theme));
    this.#summary = blessed.box({ ...layout.summary, tags: true, wrap: false });
    for (const widget of Object.values(this.#widgets())) screen.append(widget);
  }

  resize(): void {
    const layout = this.#layOut();
    for (const [name, widget] of Object.entries(this.#widgets())) {
      Object.assign(widget, layout[name as keyof WallboardLayout]);
    }
    Object.assign(this.#inSync.options, donutSize(layout.inSync));
    for (const chart of [this.#throughput, this.#latency, this.#inSync]) chart.emit('attach');
  }

  draw({ snapshot, regionMap }: MirrorWatch): void {
    if (regionMap !== null && regionMap.regionCount !== this.#regionCount) {
      this.#regionCount = regionMap.regionCount;
      this.resize();
    }
    if (this.#isTooSmall()) return;
    const { status, latest, connectionError } = snapshot;
    const look = this.#look;
    const layout = this.#layOut();
    this.#drawCharts(snapshot);
    if (status !== null) {
      const share = (status.inSyncRegions ?? 0) / Math.max(1, status.regionCount);
      const percent = share >= 1 ? 100 : Math.min(99, Math.floor(share * 100));
      const color = look.theme[conditionOf(status).meaning] as unknown as string;
      this.#inSync.setData([{ percent: String(percent), label: status.name, color }]);
      this.#legs.setContent(legLines(status, latest?.legs ?? [], layout.legs.width - BORDER, look));
      this.#summary.setContent(summaryLines(status, layout.summary.width, look));
    }
    if (connectionError !== null) {
      this.#summary.setContent(failureLines(connectionError, layout.summary.width, look));
    }
    const { width, height } = layout.events;
    this.#events.setContent(eventLines(snapshot, width - BORDER, height - BORDER, look));
    if (regionMap !== null && status !== null) {
      const inner = {
        width: layout.regions.width - BORDER,
        height: layout.regions.height - BORDER,
      };
      const lines = regionLines(regionMap, inner.width, inner.height - 1, look);
      lines.push(legendLine(status, inner.width, look, regionMap.shades));
      this.#regions.setContent(lines.join('\n'));
    }
    this.#screen.render();
  }

  #drawCharts({ samples, latest }: Snapshot): void {
    const shown = samples.slice(-SAMPLES_SHOWN);
    const last = shown.at(-1);
    if (last === undefined || shown.length < 2) return;
    const x = shown.map(({ at }) => formatAge(last.at - at));
    const series = (
      title: string,
      meaning: Meaning,
      select: (sample: Sample) => number | null,
    ) => ({
      ...{ title, x, y: shown.map((sample) => select(sample) ?? 0) },
      style: { line: this.#look.theme[meaning] },
      newest: latest === null ? null : select(latest),
    });
    drawChart(this.#throughput, 'Throughput', 'MiB/s', [
      series('read', 'reads', ({ readBytesPerSecond }) => readBytesPerSecond / MIB),
      series('write', 'writes', ({ writeBytesPerSecond }) => writeBytesPerSecond / MIB),
    ]);
    const milliseconds = (micros: number | null) => (micros === null ? null : micros / 1000);
    drawChart(this.#latency, 'Write latency', 'ms', [
      series('median', 'accent', ({ latencyMicros }) => milliseconds(latencyMicros.write.p50)),
      series('p99', 'writes', ({ latencyMicros }) => milliseconds(latencyMicros.write.p99)),
    ]);
  }

  /** Shows only a message if the terminal is too small. */
  #isTooSmall(): boolean {
    const { width, height } = this.#screen;
    const isTooSmall = Number(width) < COLUMNS_MIN || Number(height) < ROWS_MIN;
    for (const widget of Object.values(this.#widgets())) {
      if (widget !== this.#summary) widget.hidden = isTooSmall;
    }
    if (isTooSmall) {
      this.#summary.setContent(
        `This terminal is ${width}×${height}; the wallboard needs ${COLUMNS_MIN}×${ROWS_MIN}.`,
      );
      this.#screen.render();
    }
    return isTooSmall;
  }

  #layOut(): WallboardLayout {
    const [columns, rows] = [Number(this.#screen.width), Number(this.#screen.height)];
    const { depth, ascii } = this.#look.traits;
    const mapRows = (width: number, offered: number): number =>
      this.#regionCount === null
        ? offered
        : neededRows(this.#regionCount, width, offered, depth === 0 || ascii);
    // A chart throws if it has no room, even while it is hidden.
    const layout = layOutWallboard(
      Math.max(columns, COLUMNS_MIN),
      Math.max(rows, ROWS_MIN),
      mapRows,
    );
    return { ...layout, summary: layOutWallboard(columns, rows).summary };
  }

  #widgets(): Readonly<Record<keyof WallboardLayout, blessed.Widgets.BlessedElement>> {
    return {
      throughput: this.#throughput,
      latency: this.#latency,
      inSync: this.#inSync,
      regions: this.#regions,
      legs: this.#legs,
      events: this.#events,
      summary: this.#summary,
    };
  }
}

interface Series {
  readonly title: string;
  readonly y: readonly number[];
  readonly style: { readonly line: Rgb };
  /** Null: unknown. */
  readonly newest: number | null;
}

/**
 * The title is also the legend, with the newest values: the widget's own legend would cover them.
 */
function drawChart(
  chart: contrib.Widgets.LineElement,
  quantity: string,
  unit: string,
  series: readonly Series[],
) {
  const title = `${quantity}, ${unit}`;
  const newest = series.map(({ title: name, newest: value, style }) => ({
    text: `${name} ${value === null ? UNKNOWN : value.toFixed(1)}`,
    colour: toHex(style.line),
  }));
  const length = newest.reduce((sum, { text }) => sum + text.length + 2, title.length + 2);
  const isNarrow = length > Number(chart.width) - 2 * BORDER;
  const values = newest.map(({ text, colour }) => `{${colour}-fg}${text}{/}`).join(', ');
  chart.setLabel(isNarrow ? ` ${values} ${unit} ` : ` ${title}: ${values} `);
  // The widget's own scale changes with every value. It labels fractions of the scale as whole
  // numbers, so half of it must be one.
  const half = chartScale(
    series.flatMap(({ y }) => y.map((value) => value / 2)),
    1,
  );
  const numYLabels = Number(chart.height) < TALL_CHART ? 2 : 5;
  Object.assign(chart.options, { maxY: 2 * half, numYLabels });
  chart.setData([...series] as unknown as contrib.Widgets.LineData[]);
}

/** Labels of the x axis must be unique. */
function formatAge(seconds: number): string {
  return seconds < 0.1 ? 'now' : `-${seconds.toFixed(1)}s`;
}

function boxOptions(label: string, box: Box, theme: Theme): blessed.Widgets.BoxOptions {
  return {
    ...box,
    label: ` ${label} `,
    tags: true,
    // Lines are cut to the width already, and blessed would break them at a space before it.
    wrap: false,
    border: { type: 'line' },
    style: { border: { fg: toHex(theme.faint) }, label: { bold: true } },
  };
}

function chartOptions(label: string, box: Box, theme: Theme): contrib.Widgets.LineOptions {
  const options = boxOptions(label, box, theme);
  return {
    ...options,
    minY: 0,
    xLabelPadding: 3,
    xPadding: 6,
    style: { ...options.style, text: theme.faint, baseline: theme.faint },
  } as contrib.Widgets.LineOptions;
}

function donutSize({ width, height }: Box): { radius: number; arcWidth: number } {
  const radius = Math.max(6, Math.min(height * 2 - 5, Math.floor(width / 2)));
  return { radius, arcWidth: Math.max(2, Math.floor(radius / 4)) };
}

function donutOptions(box: Box, theme: Theme): contrib.Widgets.DonutOptions {
  return {
    ...boxOptions('In sync', box, theme),
    ...donutSize(box),
    remainColor: theme.regions.nosync.rgb,
    yPadding: 1,
    data: [],
  } as unknown as contrib.Widgets.DonutOptions;
}
