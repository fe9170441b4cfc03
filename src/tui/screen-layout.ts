/**
 * Assigns the rows of the screen. The map has whole rows: ink erases to the end of a line when it
 * changes something in it, so nothing else may be beside the map.
 *
 *   0        header        name, health, progress
 *   1        alert         what is wrong, since when
 *   2        advice        what to do about it
 *   3        legend        states and counts
 *   4        title         visible regions, region under the cursor
 *   5 …      map           painter
 *            overview      painter: the whole mirror in one row
 *            panels        one or two rows of panels, two or three in a row
 *            strip         events and backups, in the rows that the map does not need
 *            protections   checksums, alerts and backups
 *   last     keys
 *
 * The caption of a demonstration comes before the header.
 * In the overview, the list of mirrors follows the header, and only a tall terminal has the map.
 */
import { neededRows } from './map/map-layout.ts';
import { OFFSET_COLUMNS } from './map/offsets.ts';
import type { Rect } from './map/painter.ts';

export const COLUMNS_MIN = 60;
export const ROWS_MIN = 18;

export const STRIP_PANELS = ['events', 'backups'] as const;
export const PANELS = [
  'legs',
  'machines',
  'traffic',
  'recovery',
  'log',
  'region',
  ...STRIP_PANELS,
] as const;
export type PanelName = (typeof PANELS)[number];

/** Panels below the map: all that fit, only the focused one, or none. */
export type PanelMode = 'all' | 'focused' | 'none';

export interface ScreenLayout {
  readonly columns: number;
  readonly rows: number;
  readonly isTooSmall: boolean;
  /** The map and the overview; empty if the terminal is too small. */
  readonly map: Rect;
  readonly panelColumns: number;
  readonly panelRows: number;
  readonly panelHeight: number;
  /** 0: its panels take turns with the others. */
  readonly stripHeight: number;
}

/** What decides how many rows the map gets. */
export interface MapNeeds {
  readonly regionCount: number;
  /** The mirror is healthy, so the map leaves rows to the events. */
  readonly isCalm: boolean;
  readonly usesGlyphs: boolean;
  readonly hasCaption?: boolean;
  /** How many panels have something to show, without the strip; default: all. */
  readonly panelCount?: number;
  /** Set if only the legs have: the rows that they need. */
  readonly legRows?: number;
  /** Set if the enlarged panel needs only so many rows. */
  readonly enlargedRows?: number;
}

const HEAD_ROWS = 5;
const PROTECTION_ROWS = 1;
const KEY_ROWS = 1;
const MAP_ROWS_MIN = 5;
const STRIP_ROWS_MIN = 5;
/** From this height on, there may be two rows of panels, and there is always a strip. */
const TALL_ROWS = 40;

export function layOutScreen(
  columns: number,
  rows: number,
  mode: PanelMode,
  needs: MapNeeds,
): ScreenLayout {
  const isTooSmall = columns < COLUMNS_MIN || rows < ROWS_MIN;
  const headRows = HEAD_ROWS + (needs.hasCaption ? captionHeight(columns) : 0);
  const body = Math.max(0, rows - headRows - PROTECTION_ROWS - KEY_ROWS);
  const { panelRows, panelColumns } = gridFor(mode, columns, rows, needs.panelCount);
  const panelHeight = panelHeightFor(mode, rows, body, needs);
  const free = isTooSmall ? 0 : body - panelRows * panelHeight;
  const offered = mode === 'all' && rows >= TALL_ROWS ? free - STRIP_ROWS_MIN - 1 : free;
  const isFitted = mode === 'all' || needs.enlargedRows !== undefined;
  const height = isFitted && !isTooSmall ? mapHeight(needs, columns, offered, free) : free;
  const hasStrip = free - height >= STRIP_ROWS_MIN;
  return {
    columns,
    rows,
    isTooSmall,
    map: { x: 0, y: headRows, width: isTooSmall ? 0 : columns, height },
    panelColumns,
    panelRows,
    panelHeight: hasStrip ? panelHeight : panelHeight + free - height,
    stripHeight: hasStrip ? free - height : 0,
  };
}

/** The text of a caption fits into one row of so many columns. */
const CAPTION_COLUMNS = 80;

/** With its title. */
export function captionHeight(columns: number): number {
  return columns >= CAPTION_COLUMNS ? 2 : 3;
}

function gridFor(
  mode: PanelMode,
  columns: number,
  rows: number,
  panelCount = Infinity,
): Pick<ScreenLayout, 'panelRows' | 'panelColumns'> {
  if (mode !== 'all') return { panelRows: mode === 'none' ? 0 : 1, panelColumns: 1 };
  const panelColumns = columns >= 120 ? 3 : 2;
  return { panelRows: rows >= TALL_ROWS && panelCount > panelColumns ? 2 : 1, panelColumns };
}

/** With the row that shows the whole mirror while the map is zoomed. */
function mapHeight(needs: MapNeeds, columns: number, offered: number, free: number): number {
  const calm = Math.max(MAP_ROWS_MIN, free - STRIP_ROWS_MIN);
  const max = needs.isCalm ? Math.min(offered, calm) : offered;
  return neededRows(needs.regionCount, columns - OFFSET_COLUMNS, max - 1, needs.usesGlyphs) + 1;
}

const LIST_PANEL_ROWS_MIN = 6;
const LIST_PANEL_ROWS_MAX = 10;

const LIST_MAP_ROWS = 8;
const MAP_HEADING_ROWS = 2;

/** The list gets the rows that it needs; the map and the panels of the selected mirror the rest. */
export function layOutOverview(
  columns: number,
  rows: number,
  listRows: number,
  needs: MapNeeds,
): ScreenLayout {
  const spare = rows - 1 - listRows - KEY_ROWS;
  const hasMap =
    columns >= COLUMNS_MIN &&
    spare >= MAP_HEADING_ROWS + LIST_MAP_ROWS + 2 * LIST_PANEL_ROWS_MIN + 1;
  const height = hasMap
    ? neededRows(needs.regionCount, columns - OFFSET_COLUMNS, LIST_MAP_ROWS, needs.usesGlyphs) + 1
    : 0;
  const mapRows = hasMap ? MAP_HEADING_ROWS + height : 0;
  const free = spare >= STRIP_ROWS_MIN ? spare - mapRows : 0;
  const panelRows = free >= LIST_PANEL_ROWS_MIN + STRIP_ROWS_MIN ? 1 : 0;
  const panelHeight = Math.min(LIST_PANEL_ROWS_MAX, Math.ceil(free / 2));
  return {
    columns,
    rows,
    isTooSmall: columns < COLUMNS_MIN || rows < ROWS_MIN,
    map: { x: 0, y: rows - KEY_ROWS - free - height, width: columns, height },
    panelColumns: 2,
    panelRows,
    panelHeight,
    stripHeight: free - panelRows * panelHeight,
  };
}

/** The rows of the overview's list with its frame, below the header. */
export function listHeight({ map }: ScreenLayout): number {
  return map.y - 1 - (map.height === 0 ? 0 : MAP_HEADING_ROWS);
}

function panelHeightFor(mode: PanelMode, rows: number, body: number, needs: MapNeeds): number {
  const height = rows >= 46 ? 9 : rows >= 30 ? 8 : 6;
  if (mode !== 'focused') return Math.min(height, needs.legRows ?? rows);
  const enlarged = Math.max(height, body - Math.max(MAP_ROWS_MIN, Math.floor(body / 3)));
  return Math.min(enlarged, needs.enlargedRows ?? rows);
}

export interface PlacedPanel {
  readonly name: PanelName;
  readonly rect: Rect;
  readonly isFocused: boolean;
}

const BACKUPS_COLUMNS_MIN = 34;

/** Returns the visible panels row by row: the page that contains the focused one, and the strip. */
export function placePanels(
  layout: ScreenLayout,
  focused: PanelName,
  panels: readonly PanelName[],
): readonly (readonly PlacedPanel[])[] {
  const { columns, panelColumns, panelRows, map, panelHeight, stripHeight } = layout;
  const paged = stripHeight === 0 ? panels : panels.slice(0, -STRIP_PANELS.length);
  const page = groupsOf<PanelName>(paged, panelColumns * panelRows);
  const shown = page.find((names) => names.includes(focused)) ?? page[0] ?? [];
  const height = panelRows * panelHeight;
  const top = map.y + map.height;
  const place = (name: PanelName, rect: Rect) => ({ name, rect, isFocused: name === focused });
  // The panels of a page that is not full share its space.
  const grid = groupsOf(shown, panelColumns).map((names, row, { length }) =>
    names.map((name, column) => {
      const [x, width] = share(columns, column, names.length);
      const [y, ownHeight] = share(height, row, length);
      return place(name, { x, y: top + y, width, height: ownHeight });
    }),
  );
  if (stripHeight === 0) return grid;
  const x = Math.min(share(columns, 2, 3)[0], columns - BACKUPS_COLUMNS_MIN);
  const strip = { y: top + height, height: stripHeight };
  const events = place('events', { ...strip, x: 0, width: x });
  return [...grid, [events, place('backups', { ...strip, x, width: columns - x })]];
}

function groupsOf<Item>(items: readonly Item[], size: number): Item[][] {
  const length = size === 0 ? 0 : Math.ceil(items.length / size);
  return Array.from({ length }, (_, group) => items.slice(group * size, (group + 1) * size));
}

/** The start and the length of one of `count` equal parts. */
function share(total: number, index: number, count: number): [number, number] {
  const start = Math.floor((index * total) / count);
  return [start, Math.floor(((index + 1) * total) / count) - start];
}

export function contains(rect: Rect, x: number, y: number): boolean {
  return x >= rect.x && y >= rect.y && x < rect.x + rect.width && y < rect.y + rect.height;
}
