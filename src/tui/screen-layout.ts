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
 *            legs          on a small terminal, one of the panels instead
 *            panels        two or three in a row, if any has something to show
 *            strip         events and backups, in the remaining rows
 *            protections   checksums, alerts and backups
 *   last     keys
 *
 * The height of the map does not depend on the panels or the health, so the map keeps its scale.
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
  'unverified',
  'machines',
  'check',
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
  /** 0: the legs take turns with the other panels. */
  readonly legsHeight: number;
  readonly panelColumns: number;
  readonly panelRows: number;
  readonly panelHeight: number;
  /** 0: its panels take turns with the others. */
  readonly stripHeight: number;
}

/** What decides how many rows the map gets. */
export interface MapNeeds {
  readonly regionCount: number;
  readonly usesGlyphs: boolean;
  readonly hasCaption?: boolean;
  /** Only the legs and the strip have something to show. */
  readonly isQuiet?: boolean;
  /** The rows that the panel of the legs needs. */
  readonly legRows: number;
  /** Set if the enlarged panel needs only so many rows. */
  readonly enlargedRows?: number;
}

const HEAD_ROWS = 5;
const PROTECTION_ROWS = 1;
const KEY_ROWS = 1;
const MAP_ROWS_MIN = 5;
const STRIP_ROWS_MIN = 5;
/** From this height on, there is always a strip. */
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
  const shares = isTooSmall ? NO_ROWS : shareRows(columns, rows, body, mode, needs);
  const { mapRows, ...panels } = shares;
  return {
    columns,
    rows,
    isTooSmall,
    map: { x: 0, y: headRows, width: isTooSmall ? 0 : columns, height: mapRows },
    panelColumns: mode === 'all' ? panelsInRow(columns) : 1,
    ...panels,
  };
}

const NO_ROWS = { mapRows: 0, legsHeight: 0, panelRows: 0, panelHeight: 0, stripHeight: 0 };

/** `body`: the rows between the title of the map and the protections. */
function shareRows(
  columns: number,
  rows: number,
  body: number,
  mode: PanelMode,
  needs: MapNeeds,
): typeof NO_ROWS {
  if (mode === 'none') return { ...NO_ROWS, mapRows: body };
  const panelHeight = panelHeightFor(mode, rows, body, needs);
  const legRows = Math.min(needs.legRows, panelHeight);
  const legsHeight = mode === 'all' && body - legRows - panelHeight >= MAP_ROWS_MIN ? legRows : 0;
  const stripRows = mode === 'all' && rows >= TALL_ROWS ? STRIP_ROWS_MIN + 1 : 0;
  const offered = body - legsHeight - panelHeight - stripRows;
  const isFitted = mode === 'all' || needs.enlargedRows !== undefined;
  const mapRows = isFitted ? mapHeight(needs, columns, offered) : offered;
  const panelRows = legsHeight > 0 && needs.isQuiet ? 0 : 1;
  const left = body - mapRows - legsHeight - panelRows * panelHeight;
  const stripHeight = left >= STRIP_ROWS_MIN ? left : 0;
  return {
    mapRows,
    legsHeight,
    panelRows,
    panelHeight: panelHeight + left - stripHeight,
    stripHeight,
  };
}

const panelsInRow = (columns: number): number => (columns >= 120 ? 3 : 2);

/** The text of a caption fits into one row of so many columns. */
const CAPTION_COLUMNS = 80;

/** With its title. */
export function captionHeight(columns: number): number {
  return columns >= CAPTION_COLUMNS ? 2 : 3;
}

/** With the row that shows the whole mirror while the map is zoomed. */
function mapHeight(needs: MapNeeds, columns: number, offered: number): number {
  return neededRows(needs.regionCount, columns - OFFSET_COLUMNS, offered - 1, needs.usesGlyphs) + 1;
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
    legsHeight: 0,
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
  if (mode !== 'focused') return height;
  const enlarged = Math.max(height, body - Math.max(MAP_ROWS_MIN, Math.floor(body / 3)));
  return Math.min(enlarged, needs.enlargedRows ?? rows);
}

export interface PlacedPanel {
  readonly name: PanelName;
  readonly rect: Rect;
  readonly isFocused: boolean;
}

const BACKUPS_COLUMNS_MIN = 34;

/** Returns the visible panels row by row: the legs, the page that contains the focused one, and the strip. */
export function placePanels(
  layout: ScreenLayout,
  focused: PanelName,
  panels: readonly PanelName[],
): readonly (readonly PlacedPanel[])[] {
  const { columns, legsHeight, panelColumns, panelRows, map, panelHeight, stripHeight } = layout;
  const place = (name: PanelName, rect: Rect) => ({ name, rect, isFocused: name === focused });
  const paged = panels
    .slice(0, stripHeight === 0 ? undefined : -STRIP_PANELS.length)
    .filter((name) => name !== 'legs' || legsHeight === 0)
    .sort((one, other) => Number(other === 'region') - Number(one === 'region'));
  // Half of a narrow terminal is too little for the sentences and paths of a region.
  const isRegionAlone = panelColumns === 2 && paged.includes('region');
  const others = paged.filter((name) => name !== 'region' || !isRegionAlone);
  const pages = [
    ...(isRegionAlone ? [['region' as const]] : []),
    ...groupsOf(others, panelColumns),
  ];
  const page =
    pages.find((names: readonly PanelName[]) => names.includes(focused)) ?? pages[0] ?? [];
  const top = map.y + map.height;
  const legs = [place('legs', { x: 0, y: top, width: columns, height: legsHeight })];
  const height = panelRows * panelHeight;
  // The panels of a page that is not full share its space.
  const row = page.map((name, column) => {
    const [x, width] = share(columns, column, page.length);
    return place(name, { x, y: top + legsHeight, width, height });
  });
  const x = Math.min(share(columns, 2, 3)[0], columns - BACKUPS_COLUMNS_MIN);
  const below = { y: top + legsHeight + height, height: stripHeight };
  const strip = [
    place('events', { ...below, x: 0, width: x }),
    place('backups', { ...below, x, width: columns - x }),
  ];
  return [legs, row, strip].filter(([first]) => first !== undefined && first.rect.height > 0);
}

function groupsOf<Item>(items: readonly Item[], size: number): Item[][] {
  const length = Math.ceil(items.length / size);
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
