/**
 * The dashboard for screen readers: prints sentences to stdout and reads commands as lines from
 * stdin. It never moves the cursor or changes printed text.
 *
 *   watch ─▶ dashboard ─▶ changes as sentences ─▶ print
 *                ▲
 *   line ────────┴ a command by its name or key, or the answer to an open overlay
 *
 * It uses the same `Dashboard` as the screen, so commands, questions and confirmations are the
 * same. Numbers that change all the time are not announced; recovery is announced at every 10 %.
 */

import { createInterface } from 'node:readline';
import { formatBytes, formatRegions } from '../core/sizes.ts';
import { describeCrashNow } from '../forensics/log/outlook.ts';
import { crashResyncBytes } from '../schema/status/crash-resync.ts';
import { isUnknown, type LegStatus, type MirrorStatus } from '../schema/status/mirror-status.ts';
import { formatSpare } from '../schema/status/spare-status.ts';
import { formatInactive } from '../status/format-activity.ts';
import { answerForm, describeForm, describeJob } from './actions/spoken-dialogs.ts';
import { Dashboard, type DashboardSettings, type OpenDashboard } from './dashboard.ts';
import { glyphStyles } from './map/cell-styles.ts';
import { MapCanvas } from './map/map-canvas.ts';
import { Painter } from './map/painter.ts';
import { gistOf } from './mirror-condition.ts';
import { openGuide } from './overlays/menus.ts';
import { type Host, type Overlay, visibleItems } from './overlays/overlay.ts';
import { runCommand, runItem } from './overlays/overlay-keys.ts';
import { layOutOverlay } from './overlays/overlay-layout.ts';
import { leaveHost } from './overlays/quit-questions.ts';
import { SpokenOverview } from './overview/spoken-overview.ts';
import { describeStored } from './panels/inactive-texts.ts';
import { describeMachines } from './panels/machine-texts.ts';
import { describeRegion } from './panels/region-detail.ts';
import { availableCommands, type KeyCommand } from './terminal/key-commands.ts';
import { pressKey } from './terminal/keyboard.ts';
import { MirrorWatch, type Snapshot, type Source, secondsOfProcess } from './watch/mirror-watch.ts';
import { doneShare } from './watch/recovery-estimate.ts';

export interface ReaderOptions extends DashboardSettings {
  /** Null: the engine runs in another process. */
  readonly host: Host | null;
  readonly exportScreen: (dashboard: Dashboard, file: string) => Promise<void>;
  readonly print: (line: string) => void;
}

/** Large enough that no text is cut off. */
const COLUMNS = 200;
const ROWS = 2000;
const EXPORT_COLUMNS = 160;
const EXPORT_ROWS = 48;

/** Commands that only change the appearance of the screen; the help omits them. */
const VISUAL_COMMANDS: ReadonlySet<string> = new Set([
  ...['zoom in', 'zoom out', 'whole', 'left', 'right', 'up', 'down', 'back', 'forward', 'view'],
  ...['order', 'large', 'panel', 'panel back', 'enlarge', 'scroll up', 'scroll down', 'freeze'],
  ...['theme', 'mouse', 'slow', 'charts', 'suspend', 'command', 'help', 'leg', 'machines'],
]);

export class ScreenReader {
  readonly dashboard: Dashboard;
  /** Resolves after `close`. */
  readonly ended: Promise<void>;
  readonly #print: (line: string) => void;
  readonly #end: () => void;
  /** State that was printed last, to print only changes. */
  #snapshot: Snapshot;
  #message = '';
  #overlayLines: readonly string[] = [];
  #cursor: number | null = null;
  readonly #overview = new SpokenOverview();

  constructor(source: Source, now: () => number, options: ReaderOptions) {
    const { promise, resolve } = Promise.withResolvers<void>();
    const watch = new MirrorWatch(source, now);
    const canvas = new MapCanvas(new Painter(() => {}, glyphStyles(true)));
    this.ended = promise;
    this.#end = resolve;
    this.#print = options.print;
    this.#snapshot = watch.snapshot;
    this.dashboard = new Dashboard(watch, canvas, options, {
      quit: () => leaveHost(this.dashboard, options.host, () => this.close()),
      exportScreen: (file) => this.#export(file, options.exportScreen),
      ...{ suspend: () => {}, setMouse: () => {}, openWallboard: () => {} },
    });
    this.#resetSize();
    this.dashboard.subscribe(() => this.#printChanges());
    this.#print(
      `Watching ${options.showMirrors ? 'all mirrors' : source.name || 'no mirror'}. Type a command and Enter; help lists them.`,
    );
    watch.start();
    openGuide(this.dashboard);
  }

  /** Handles a line of input. */
  enter(line: string): void {
    const text = line.trim();
    const { overlay, overview } = this.dashboard;
    if (overlay !== null) this.#answer(overlay, text);
    else if (overview !== null && this.#overview.answer(overview, text)) this.dashboard.changed();
    else if (text === 'esc') pressKey(this.dashboard, 'escape');
    else if (['', 'read', 'machines', 'C'].includes(text)) this.#printMirror();
    else if (text === 'help') this.#printHelp();
    else this.#runCommand(text);
  }

  close(): void {
    this.dashboard.close();
    this.#end();
  }

  #resetSize(): void {
    this.dashboard.resize(COLUMNS, ROWS);
    this.dashboard.hideMap();
  }

  async #export(file: string, exportScreen: ReaderOptions['exportScreen']): Promise<void> {
    this.dashboard.resize(EXPORT_COLUMNS, EXPORT_ROWS);
    try {
      await exportScreen(this.dashboard, file);
    } finally {
      this.#resetSize();
    }
  }

  #runCommand(text: string): void {
    const { dashboard } = this;
    const byKey = availableCommands(dashboard).find(({ keys }) => keys.includes(text));
    if (byKey !== undefined) byKey.run(dashboard, '');
    else if (!runCommand(dashboard, text)) {
      this.#print(`There is no command ${text}; help lists them.`);
    }
  }

  #answer(overlay: Overlay, text: string): void {
    const { dashboard } = this;
    const number = Number(text);
    if (text === 'esc') pressKey(dashboard, 'escape');
    else if (overlay.kind === 'menu' && number >= 1) {
      runItem(dashboard, overlay, number - 1);
    } else if (overlay.kind === 'form') {
      this.#overlayLines = this.#overlayLines.slice(0, 1);
      answerForm(dashboard, overlay.form, text);
    } else if (overlay.kind === 'menu' && text !== '') {
      this.#overlayLines = [];
      dashboard.showOverlay({ ...overlay, text });
    } else for (const key of keysOf(overlay, text)) pressKey(dashboard, key);
  }

  #printMirror(): void {
    const { watch } = this.dashboard;
    for (const line of describeMirror(watch.snapshot, watch.source.name)) this.#print(line);
  }

  #printHelp(): void {
    this.#print('Enter alone, or read: describe the mirror.');
    const commands = availableCommands(this.dashboard);
    for (const command of commands.filter(({ name }) => !VISUAL_COMMANDS.has(name))) {
      this.#print(describeCommand(command));
    }
    this.#print('To cancel a question, type esc.');
  }

  #printChanges(): void {
    const { watch, overview } = this.dashboard;
    const before = this.#snapshot;
    // The mirror that is opened from the overview is described in full.
    this.#snapshot = overview ? { ...watch.snapshot, connection: 'connecting' } : watch.snapshot;
    const lines = overview
      ? this.#overview.describeChanges(overview)
      : describeChange(before, watch.snapshot, watch.source.name);
    for (const line of lines) this.#print(line);
    const message = this.dashboard.message?.text ?? '';
    if (message !== '' && message !== this.#message) this.#print(`${message}.`);
    this.#message = message;
    this.#printCursor();
    this.#printOverlay();
  }

  #printCursor(): void {
    const { watch, map } = this.dashboard;
    const { cursor } = map;
    const { status } = watch.snapshot;
    if (cursor === this.#cursor || watch.regionMap === null || status === null) return;
    this.#cursor = cursor;
    if (cursor === null) return;
    const detail = describeRegion(cursor, watch.regionMap, status, watch.now);
    for (const [label, text] of detail) this.#print(`${label}: ${text}.`);
  }

  #printOverlay(): void {
    const { overlay } = this.dashboard;
    const lines = overlay === null ? [] : describeOverlay(this.dashboard, overlay);
    const [title] = lines;
    // An open overlay may get further lines, for example from a command's --dry-run.
    const isSame = title !== undefined && title === this.#overlayLines[0];
    const printed = isSame ? this.#overlayLines : [];
    for (const line of lines.filter((text) => !printed.includes(text))) this.#print(line);
    this.#overlayLines = lines;
    if (overlay?.kind === 'job' && overlay.job.confirmation)
      overlay.job.confirmation.isDrawn = true;
  }
}

/** A line is a text and Enter, or one key. */
function keysOf(overlay: Overlay, line: string): readonly string[] {
  const typed = ['ctrl+u', ...line, 'enter'];
  if (['command', 'goto', 'filter'].includes(overlay.kind)) return typed;
  if (overlay.kind !== 'job') return [line || 'escape'];
  if (line === '--') return ['ctrl+o'];
  return overlay.job.confirmation?.question == null ? [line || 'enter'] : typed;
}

function describeOverlay(dashboard: Dashboard, overlay: Overlay): string[] {
  if (overlay.kind === 'form') return describeForm(overlay.form);
  if (overlay.kind === 'job') return describeJob(overlay.job);
  const { title, lines } = layOutOverlay(dashboard, overlay);
  if (overlay.kind === 'menu') {
    const items = visibleItems(overlay).map(
      ({ label, command }, index) =>
        `${index + 1}: ${label}${command === undefined ? '' : `, ${command}`}.`,
    );
    return [title, ...items, 'Type a number, words to search for, or esc.'];
  }
  return [title, ...lines.filter(({ isInput }) => !isInput).map(({ text }) => text)];
}

function describeCommand({ name, help, argument }: KeyCommand): string {
  return `${argument === undefined ? name : `${name} ${argument}`}: ${help}.`;
}

/** Runs a screen reader on stdin until `quit`, the end of stdin, or `stop`. */
export function startScreenReader(
  source: Source,
  options: Omit<ReaderOptions, 'exportScreen'>,
): OpenDashboard {
  const reader = new ScreenReader(source, secondsOfProcess, {
    ...options,
    exportScreen: async (dashboard, file) => {
      const { exportScreen } = await import('./export/export-screen.tsx');
      await exportScreen(dashboard, file);
    },
  });
  const stop = (): void => reader.close();
  const lines = createInterface({ input: process.stdin, terminal: false });
  lines.on('line', (line) => reader.enter(line));
  lines.once('close', stop);
  const ended = reader.ended.then(() => {
    lines.off('close', stop);
    lines.close();
    process.stdin.pause();
  });
  return { ended, stop };
}

const HEALTH_TEXT: Readonly<Record<MirrorStatus['health'], string>> = {
  ok: 'ok',
  degraded: 'degraded',
  failed: 'failed',
  unknown: 'in an unknown state',
};

/** Describes the mirror in sentences, the most important first. */
export function describeMirror(snapshot: Snapshot, name: string): string[] {
  const { connectionError, status } = snapshot;
  if (connectionError !== null) {
    const { message, hint } = connectionError;
    return [
      `The engine of ${name} does not answer.`,
      toSentence(message),
      ...(hint === '' ? [] : [`Hint: ${hint}.`]),
    ];
  }
  if (name === '') return ['No mirror is open; type actions or mirrors.'];
  if (status === null) return [`Connecting to the engine of ${name}.`];
  return [
    ...describeVerdict(status),
    describeHealth(status),
    ...(snapshot.stored === null
      ? []
      : [
          `${name} is ${formatInactive(status)}.`,
          ...describeStored(snapshot.stored).map(toSentence),
        ]),
    ...describeAttention(status),
    ...describeRecovery(status),
    ...status.legs.map(describeLeg),
    ...status.spares.map((spare) => toSentence(`spare ${formatSpare(spare)}`)),
    describeLog(status),
    ...describeMachines(status),
    ...describeChecksums(status),
  ];
}

function describeChange(before: Snapshot, after: Snapshot, name: string): string[] {
  if (after.connection !== before.connection) {
    const isReconnected = before.connection === 'failed' && after.connection === 'open';
    return [
      ...(isReconnected ? [`The engine of ${name} answers again.`] : []),
      ...describeMirror(after, name),
    ];
  }
  const { status } = after;
  if (status === null) return [];
  const old = before.status;
  const isSameHealth = old?.health === status.health && old.activity === status.activity;
  const isSameProgress = old === null || progressStep(old) === progressStep(status);
  return [
    ...describeNewEvents(before, after),
    ...(old?.verdict.text === status.verdict.text ? [] : describeVerdict(status)),
    ...(isSameHealth ? [] : [describeHealth(status)]),
    ...(old !== null && gistOf(old) === gistOf(status) ? [] : describeAttention(status)),
    ...describeMachines(status).filter(
      (line) => old === null || !describeMachines(old).includes(line),
    ),
    ...(isSameProgress ? [] : describeRecovery(status)),
  ];
}

function describeNewEvents(before: Snapshot, after: Snapshot): string[] {
  const last = before.events.at(-1)?.number ?? 0;
  return after.events.filter(({ number }) => number > last).map(({ text }) => toSentence(text));
}

function describeVerdict({ verdict: { text, step } }: MirrorStatus): string[] {
  return [text, ...(step === '' ? [] : [`Next: ${step}.`])];
}

function describeHealth({ name, health, activity }: MirrorStatus): string {
  return `${name} is ${HEALTH_TEXT[health]}${activity === 'idle' ? '' : ` and ${activity}`}.`;
}

function describeAttention({ attention: { status, action } }: MirrorStatus): string[] {
  if (status === '') return [];
  return [toSentence(status), ...(action === '' ? [] : [`What to do: ${action}.`])];
}

function describeRecovery({ recovery }: MirrorStatus): string[] {
  const { active, paused, bytesPerSecond, etaSeconds } = recovery;
  const percent = Math.floor(100 * (doneShare(recovery) ?? 0));
  if (paused) return [`Recovery is paused at ${percent} percent.`];
  if (!active) return [];
  const rate = bytesPerSecond === null ? '' : `, ${formatBytes(bytesPerSecond)} per second`;
  const eta = etaSeconds === null ? '' : `, ${spokenDuration(etaSeconds)} left`;
  return [`Recovery is ${percent} percent done${rate}${eta}.`];
}

/** The progress of recovery in steps of 10 %; each new step is announced. */
function progressStep({ recovery }: MirrorStatus): number {
  return Math.floor(10 * (doneShare(recovery) ?? 0));
}

function describeLeg({ index, path, primary, state, connection, ...errors }: LegStatus): string {
  const { readErrors, writeErrors, syncErrors, flushErrors, checksumErrors } = errors;
  const counts = {
    read: readErrors,
    write: writeErrors,
    sync: syncErrors,
    flush: flushErrors,
    checksum: checksumErrors,
  };
  const nonzero = Object.entries(counts)
    .filter(([, count]) => count !== null && count > 0)
    .map(([operation, count]) => `${count} ${operation} ${count === 1 ? 'error' : 'errors'}`);
  const suffix = nonzero.length === 0 ? '' : `, with ${nonzero.join(', ')}`;
  const isLost = connection?.connected === false;
  const line = isLost ? ` Its server, ${connection.server}, cannot be reached.` : '';
  return `Leg ${index}, ${path}, is ${primary ? 'the primary and ' : ''}${state}${suffix}.${line}`;
}

function describeLog(status: MirrorStatus): string {
  const { log, dirtyRegions, keptRegions } = status;
  const place = log.path === null ? 'in memory' : log.path;
  const dirty = dirtyRegions === null ? '' : `; dirty: ${formatRegions(dirtyRegions)}`;
  const kept = keptRegions ? `; kept marked: ${formatRegions(keptRegions)}` : '';
  const resyncBytes = crashResyncBytes(status);
  const crash = resyncBytes ? `; ${describeCrashNow(resyncBytes)}` : '';
  return `The log, ${place}, is ${log.state}${dirty}${kept}${crash}.`;
}

function describeChecksums(status: MirrorStatus): string[] {
  const { checksums, sizeBytes } = status;
  if (checksums === null) return [];
  if (isUnknown(status, 'checksums.coveredBytes')) return ['What the checksums cover is unknown.'];
  const bytes = checksums.coveredBytes;
  return [`Checksums cover ${Math.floor((100 * bytes) / sizeBytes)} percent.`];
}

/** Returns the two largest units: `1 hour 3 minutes`, `1 minute 34 seconds`, `8 seconds`. */
export function spokenDuration(seconds: number): string {
  const whole = Math.ceil(seconds);
  const parts = [
    [Math.floor(whole / 3600), 'hour'],
    [Math.floor(whole / 60) % 60, 'minute'],
    [whole % 60, 'second'],
  ] as const;
  const nonzero = parts
    .filter(([count]) => count > 0)
    .map(([count, unit]) => `${count} ${unit}${count === 1 ? '' : 's'}`);
  return nonzero.slice(0, 2).join(' ') || '0 seconds';
}

function toSentence(text: string): string {
  const [first = '', ...rest] = text;
  const capitalized = first.toUpperCase() + rest.join('');
  return /[.?!]$/.test(capitalized) ? capitalized : `${capitalized}.`;
}
