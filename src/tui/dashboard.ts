/**
 * State of the dashboard and its reactions to keys and mouse, without React and without a terminal.
 * The components and the screen reader read from here.
 *
 *   watch ─ map, 10 Hz ─▶ map view ─▶ painter        keys, mouse ─▶ command ─┐
 *         └ snapshot, 1 Hz ─▶ onChange ─▶ React   ◀──────────────────────────┴─ dashboard
 */

import { isDeepStrictEqual } from 'node:util';
import { EXIT } from '../core/errors.ts';
import { printable } from '../core/printable.ts';
import { formatPlace } from '../schema/definition.ts';
import type { MirrorStatus } from '../schema/status/mirror-status.ts';
import { findMachines } from '../status/machines.ts';
import { legWord } from './actions/action.ts';
import type { MapContent } from './map/cell-styles.ts';
import type { MapCanvas } from './map/map-canvas.ts';
import { MapView } from './map/map-view.ts';
import type { Rect } from './map/painter.ts';
import type { Overlay, OverlayOf } from './overlays/overlay.ts';
import { Overview } from './overview/overview.ts';
import { isPanelEmpty } from './panels/empty-panels.ts';
import { RegionExplanation } from './panels/region-detail.ts';
import type { PanelMode, PanelName, ScreenLayout } from './screen-layout.ts';
import { layOutOverview, layOutScreen, PANELS, STRIP_PANELS } from './screen-layout.ts';
import type { FileQuery, StateDirectory } from './state-directory.ts';
import type { TerminalTraits } from './terminal/terminal-traits.ts';
import { THEMES, type Theme } from './theme.ts';
import { FileLookup } from './watch/file-lookup.ts';
import { looksAlike } from './watch/looks-alike.ts';
import { MAP_INTERVAL_MS, MirrorWatch, type Snapshot, type Source } from './watch/mirror-watch.ts';
import { positionOf, shownCheck } from './watch/recovery-estimate.ts';

const SLOW_MAP_INTERVAL_MS = 500;
const MESSAGE_SECONDS = 6;
/** The frame of their panel, the outlook, an empty row and the titles. */
const MACHINES_EXTRA_ROWS = 5;
/** The frame of their panel, and the titles. */
const LEGS_EXTRA_ROWS = 3;

export interface DashboardSettings {
  readonly traits: TerminalTraits;
  readonly theme: Theme;
  readonly readOnly: boolean;
  /** It shows a demonstration, which runs by itself. */
  readonly isDemo?: boolean | undefined;
  /** Null: no mirror can be changed, and no other one be shown. */
  readonly directory: StateDirectory | null;
  /** Without a mirror: the command whose form is opened instead of the menu. */
  readonly firstCommand?: string | undefined;
  /** It starts on the overview, and Esc leads back there. */
  readonly showMirrors?: boolean;
}

/** Operations that depend on where the dashboard is shown. */
export interface DashboardCallbacks {
  quit(): void;
  /** Stops the process, as Ctrl-Z does. */
  suspend(): void;
  setMouse(isOn: boolean): void;
  openWallboard(): void;
  /** Writes the screen to a new SVG, PNG or text file. Throws USAGE and CANNOT_CREATE. */
  exportScreen(file: string): Promise<void>;
}

/** A dashboard that runs on the terminal of this process, drawn or for a screen reader. */
export interface OpenDashboard {
  /** Resolves when the terminal has been restored. */
  readonly ended: Promise<void>;
  stop(): void;
}

/** What a demonstration says above the header. */
export interface Caption {
  readonly title: string;
  readonly text: string;
}

export class Dashboard {
  watch: MirrorWatch;
  readonly map: MapView;
  settings: DashboardSettings;
  readonly callbacks: DashboardCallbacks;
  readonly slider = new ThrottleSlider((percent) => this.#throttle(percent));
  readonly explanation = new RegionExplanation(
    async (region) =>
      (await this.settings.directory?.explain(this.watch.source.name, region)) ?? [],
    () => this.changed(),
  );
  readonly regionFiles = new FileLookup(() => this.changed());
  readonly unverifiedFiles = new FileLookup(() => this.changed());
  focusedPanel: PanelName = 'legs';
  /** Lines by which each panel is scrolled. */
  readonly scrolls = Object.fromEntries(PANELS.map((name) => [name, 0])) as Record<
    PanelName,
    number
  >;
  overlay: Overlay | null = null;
  /** Also those in the background, until their results are closed. */
  readonly jobs = new Set<OverlayOf<'job'>>();
  /** Null: one mirror fills the screen. */
  overview: Overview | null = null;
  caption: Caption | null = null;
  eventFilter = '';
  isMouseOn = true;
  panelMode: PanelMode = 'all';
  layout: ScreenLayout;
  #message: { text: string; isError: boolean; until: number } | null = null;
  #messageTimer: NodeJS.Timeout | null = null;
  #listeners = new Set<() => void>();
  #version = 0;
  #isClosed = false;
  #isMapHidden = false;
  /** One of `legWords`, so that the selection follows a leg whose index changes. */
  #selectedLeg = '';

  constructor(
    watch: MirrorWatch,
    canvas: MapCanvas,
    settings: DashboardSettings,
    callbacks: DashboardCallbacks,
  ) {
    this.watch = watch;
    this.map = new MapView(canvas, settings.traits, settings.theme, () => this.watch.now);
    this.settings = settings;
    this.callbacks = callbacks;
    this.layout = this.layOut(0, 0);
    this.#listenToWatch();
  }

  readonly subscribe = (listener: () => void) => {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  };

  /** Changes whenever components must be rendered again. */
  readonly version = () => this.#version;

  /** While it returns true, `changed` renders nothing. */
  isPaused: () => boolean = () => false;

  /** Renders the components again. */
  changed(): void {
    this.#version += 1;
    // The focused panel ends with its check, or when the unverified blocks are accepted.
    if (!this.panels.includes(this.focusedPanel) && this.focusedPanel !== 'machines')
      this.focusedPanel = 'legs';
    this.#fitLayout();
    this.#findFiles();
    if (this.map.cursor !== this.explanation.region) this.#explainRegion();
    if (this.isPaused()) return;
    for (const listener of this.#listeners) listener();
  }

  close(): void {
    this.#isClosed = true;
    if (this.#messageTimer !== null) clearTimeout(this.#messageTimer);
    this.overview?.close();
    for (const { job } of this.jobs) job.cancel();
    if (this.overlay?.kind === 'form') this.overlay.form.close();
    this.slider.stop();
    this.regionFiles.close();
    this.unverifiedFiles.close();
    this.watch.close();
  }

  showMirror(source: Source): void {
    if (this.#isClosed) return;
    this.watch.close();
    this.watch = new MirrorWatch(source, this.watch.clock);
    this.#listenToWatch();
    this.map.setRegionMap(null);
    this.setSlow(this.map.isSlow);
    this.watch.start();
    this.changed();
  }

  /** Opens or closes the overview of all mirrors. */
  showOverview(isShown: boolean): void {
    const { directory } = this.settings;
    this.overview?.close();
    this.overview = isShown && directory !== null ? new Overview(this, directory) : null;
    this.focusedPanel = 'legs';
    this.overview?.start();
    this.changed();
  }

  /** True if commands that change the mirror are available. */
  get canChangeMirror(): boolean {
    const { directory, readOnly } = this.settings;
    return directory !== null && !readOnly && this.watch.source.kind === 'live';
  }

  /** The legs and then the spares, as commands name them. */
  get legWords(): readonly string[] {
    const { legs = [], spares = [] } = this.watch.snapshot.status ?? {};
    return [...legs.map(legWord), ...spares.map(formatPlace)];
  }

  /** The index of the selected leg in `legWords`; -1 if nothing or a region is selected. */
  get selectedRow(): number {
    return this.map.cursor === null ? this.legWords.indexOf(this.#selectedLeg) : -1;
  }

  /** A row without a leg selects nothing. */
  selectLeg(row: number): void {
    this.#selectedLeg = this.legWords[row] ?? '';
    this.map.setCursor(null);
    if (this.#selectedLeg !== '') this.focusedPanel = 'legs';
    this.changed();
  }

  get message(): { readonly text: string; readonly isError: boolean } | null {
    return this.#message !== null && this.#message.until > this.watch.now ? this.#message : null;
  }

  /** Stops or resumes updating what is shown. */
  setFrozen(isFrozen: boolean): void {
    this.watch.isFrozen = isFrozen;
    this.changed();
  }

  showMessage(text: string, isError = false, seconds = MESSAGE_SECONDS): void {
    this.#message = { text, isError, until: this.watch.now + seconds };
    if (this.#messageTimer !== null) clearTimeout(this.#messageTimer);
    this.#messageTimer = setTimeout(() => this.changed(), seconds * 1000);
    this.changed();
  }

  showCaption(caption: Caption): void {
    this.caption = caption;
    this.changed();
  }

  /** Opens a dialog, menu or prompt; null closes the open one. */
  showOverlay(overlay: Overlay | null): void {
    if (this.overlay?.kind === 'form') this.overlay.form.close();
    this.overlay = overlay;
    this.changed();
  }

  resize(columns: number, rows: number): void {
    this.layout = this.layOut(columns, rows);
    this.#isMapHidden = false;
    this.map.place(this.layout.map);
    this.changed();
  }

  /** Returns the layout for what is shown now. */
  layOut(columns: number, rows: number): ScreenLayout {
    const { depth, ascii } = this.settings.traits;
    const { status } = this.watch.snapshot;
    const needs = {
      regionCount: status?.regionCount ?? columns * rows,
      usesGlyphs: depth === 0 || ascii,
      hasCaption: this.caption !== null,
      isQuiet: this.shownPanels.length === 1 + STRIP_PANELS.length,
      legRows: this.legWords.length + LEGS_EXTRA_ROWS,
      ...(status !== null &&
        this.showsMachines && { enlargedRows: findMachines(status).length + MACHINES_EXTRA_ROWS }),
    };
    if (this.overview === null) return layOutScreen(columns, rows, this.panelMode, needs);
    return layOutOverview(columns, rows, this.overview.heightFor(rows), needs);
  }

  /** Stops painting the map until `resize`, because another program uses the terminal. */
  hideMap(): void {
    this.#isMapHidden = true;
    this.map.place({ ...this.layout.map, height: 0 });
  }

  /** Switches between `mode` and all panels. */
  togglePanels(mode: PanelMode): void {
    this.panelMode = this.panelMode === mode ? 'all' : mode;
    this.resize(this.layout.columns, this.layout.rows);
  }

  focusNextPanel(step: 1 | -1): void {
    const { panels } = this;
    const index = panels.indexOf(this.focusedPanel) + step + panels.length;
    this.focusedPanel = panels[index % panels.length] ?? 'legs';
    this.changed();
  }

  /** Without those that do not apply to the mirror as it is. */
  get panels(): readonly PanelName[] {
    const { status } = this.watch.snapshot;
    const applies: Partial<Record<PanelName, boolean>> = {
      machines: status?.log.type === 'etcd',
      check: status !== null && shownCheck(status) !== null,
      unverified: this.#unverifiedQuery !== null,
    };
    return PANELS.filter((name) => applies[name] ?? true);
  }

  get #unverifiedQuery(): FileQuery | null {
    const { source, snapshot } = this.watch;
    const unverified = snapshot.status?.unverifiedRanges ?? [];
    const canAsk = this.settings.directory !== null && source.kind === 'live';
    return canAsk && unverified.length > 0 ? { name: source.name, unverified } : null;
  }

  /** An empty panel is shown only while it has the focus. */
  get shownPanels(): readonly PanelName[] {
    const hasCursor = this.map.cursor !== null;
    return this.panels.filter(
      (name) => name === this.focusedPanel || !isPanelEmpty(name, this.watch.snapshot, hasCursor),
    );
  }

  get showsMachines(): boolean {
    return this.focusedPanel === 'machines' && this.panelMode === 'focused';
  }

  showContent(content: MapContent): void {
    this.map.content = content;
    this.watch.machines.update(content === 'machines');
    this.map.redraw();
  }

  /** Shows the marks and claims of the machines above their enlarged panel, or the usual screen. */
  showMachines(isShown: boolean): void {
    this.focusedPanel = isShown ? 'machines' : 'legs';
    this.panelMode = isShown ? 'focused' : 'all';
    this.showContent(isShown && this.watch.source.openLog ? 'machines' : 'states');
    this.resize(this.layout.columns, this.layout.rows);
  }

  /** The events panel shows its end, so its lines are counted from there. */
  scroll(panel: PanelName, lines: number): void {
    const change = panel === 'events' ? -lines : lines;
    this.scrolls[panel] = Math.max(0, this.scrolls[panel] + change);
    this.changed();
  }

  selectNextTheme(): void {
    const index = THEMES.indexOf(this.map.theme) + 1;
    this.setTheme(THEMES[index % THEMES.length] ?? this.map.theme);
  }

  setTheme(theme: Theme): void {
    if (theme === this.map.theme) return;
    this.map.theme = theme;
    this.map.redraw();
    this.changed();
  }

  setSlow(isSlow: boolean): void {
    this.map.isSlow = isSlow;
    this.watch.mapIntervalMs = isSlow ? SLOW_MAP_INTERVAL_MS : MAP_INTERVAL_MS;
    this.changed();
  }

  /** Runs `draw` with the dashboard on another canvas and another kind of terminal. */
  drawOn(canvas: MapCanvas, traits: TerminalTraits, rect: Rect | null, draw: () => void): void {
    const { settings } = this;
    this.settings = { ...settings, traits };
    try {
      this.map.drawOn(canvas, traits, rect, draw);
    } finally {
      this.settings = settings;
    }
  }

  async exportScreen(file: string): Promise<void> {
    try {
      await this.callbacks.exportScreen(file);
      this.showMessage(`written: ${file}`);
    } catch (error) {
      this.showMessage(error instanceof Error ? error.message : String(error), true);
    }
  }

  async #throttle(percent: number): Promise<void> {
    const limit = percent >= SLIDER_MAX_PERCENT ? [] : [`${percent}%`];
    const words = ['recovery', 'throttle', this.watch.source.name, ...limit];
    let output = '';
    const exitCode = await this.settings.directory?.run(words, this.layout.columns, (message) => {
      if ('output' in message) output += message.output;
    }).exitCode;
    this.showMessage(printable(output.trim()), exitCode !== EXIT.ok);
  }

  #explainRegion(): void {
    const isAvailable = this.settings.directory !== null && !this.watch.isFrozen;
    void this.explanation.request(isAvailable ? this.map.cursor : null);
  }

  #findFiles(): void {
    if (this.#isClosed) return;
    const { source } = this.watch;
    const region = source.kind === 'live' ? this.map.cursor : null;
    const { directory } = this.settings;
    this.regionFiles.request(directory, region === null ? null : { name: source.name, region });
    this.unverifiedFiles.request(directory, this.#unverifiedQuery);
  }

  #fitLayout(): void {
    const { columns, rows, map } = this.layout;
    this.layout = this.layOut(columns, rows);
    if (this.#isMapHidden || isDeepStrictEqual(map, this.layout.map)) return;
    this.map.place(this.layout.map);
  }

  #listenToWatch(): void {
    const { watch, map } = this;
    let drawn: Snapshot | null = null;
    watch.onChange = () => {
      const lacksMachines = watch.snapshot.status !== null && !this.panels.includes('machines');
      if (lacksMachines && [map.content, this.focusedPanel].includes('machines'))
        this.showMachines(false);
      watch.machines.update(map.content === 'machines' && this.overview === null);
      const [before, head] = [map.canvas.head, findHead(watch)];
      map.canvas.head = head;
      if (head !== before) map.paint();
      this.#explainRegion();
      if (drawn !== null && map.cursor === null && looksAlike(drawn, watch.snapshot)) return;
      drawn = watch.snapshot;
      this.changed();
    };
    watch.onMap = {
      changed: (first, count) => {
        drawn = null;
        map.canvas.changed(first, count);
      },
      updated: () => map.paint(),
      replaced: () => {
        map.setRegionMap(watch.regionMap);
        this.changed();
      },
    };
  }
}

/** The region that the resync or the check has reached; null: unknown. */
function findHead({ snapshot: { status }, regionMap }: MirrorWatch): number | null {
  if (status?.activity === 'recovering') return regionMap?.head ?? null;
  const check = status && shownCheck(status);
  return check ? Math.min(positionOf(check), check.endRegion - 1) : null;
}

const SLIDER_SETTLE_MS = 400;
const SLIDER_MIN_PERCENT = 10;
const SLIDER_MAX_PERCENT = 100;
const SLIDER_STEP_PERCENT = 10;

/**
 * Slider for the share of time that recovery may use, from 10 % to 100 %. The limit is set without
 * confirmation, because no data can be lost, and only when the slider has not moved for a moment.
 */
class ThrottleSlider {
  readonly #apply: (percent: number) => Promise<unknown>;
  /** Null: the mirror's present limit. */
  #percent: number | null = null;
  #timer: NodeJS.Timeout | null = null;

  /** `apply`: 100 removes the limit. */
  constructor(apply: (percent: number) => Promise<unknown>) {
    this.#apply = apply;
  }

  /** Null: the limit is a number of bytes per second. */
  percent(status: MirrorStatus): number | null {
    const { throttle } = status.recovery;
    if (this.#percent !== null) return this.#percent;
    if (throttle === null) return SLIDER_MAX_PERCENT;
    return 'percent' in throttle ? throttle.percent : null;
  }

  move(status: MirrorStatus, change: number): void {
    this.set((this.percent(status) ?? SLIDER_MAX_PERCENT / 2) + change);
  }

  set(value: number): void {
    const percent = Math.max(
      SLIDER_MIN_PERCENT,
      Math.min(SLIDER_MAX_PERCENT, Math.round(value / SLIDER_STEP_PERCENT) * SLIDER_STEP_PERCENT),
    );
    this.#percent = percent;
    this.stop();
    this.#timer = setTimeout(() => {
      void this.#apply(percent).then(() => {
        this.#percent = null;
      });
    }, SLIDER_SETTLE_MS);
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
  }
}
