/**
 * Converts region states into the painter's cells: the map and, in the last row, an overview of the
 * whole mirror. The left margin has the offset at which each row begins.
 *
 *   regionMap ─▶ slots (map) ──────┐
 *             └▶ slots (overview) ─┴▶ cells ─▶ painter
 */

import type { RegionRange } from '../../core/region-geometry.ts';
import type { TerminalTraits } from '../terminal/terminal-traits.ts';
import type { Theme } from '../theme.ts';
import type { RegionMap } from '../watch/region-states.ts';
import {
  COLOUR_CELL,
  CURSOR_COLOUR,
  EMPTY_COLOUR,
  FEWER_COPIES_COLOUR,
  glyphCode,
  glyphStyles,
  HEAD_COLOUR,
  halfBlockCode,
  halfBlockStyles,
  MAP_CONTENTS,
  type MapContent,
  markCode,
  SINGLE_CELL,
  textCode,
  WINDOW_COLOUR,
} from './cell-styles.ts';
import { dotsPerCell, MapLayout, type MapOrder, NO_SLOT } from './map-layout.ts';
import { MapSlots, NO_MARK, type SlotShape } from './map-slots.ts';
import { OFFSET_COLUMNS, offsetLabels } from './offsets.ts';
import { EMPTY_RECT, type Painter, type Rect } from './painter.ts';

export interface MapSettings {
  readonly theme: Theme;
  readonly traits: TerminalTraits;
  readonly order: MapOrder;
  readonly window: RegionRange;
  readonly content: MapContent;
  readonly hasOffsets?: boolean;
}

export class MapCanvas {
  readonly #painter: Painter;
  #regionMap: RegionMap | null = null;
  #map: MapSlots | null = null;
  /** Null unless the map is zoomed, because it would repeat the map. */
  #overview: MapSlots | null = null;
  #usesGlyphs = false;
  /** A cell has two dots if every region has a dot of its own, and the terminal has colours. */
  #dotsPerCell = 1;
  #settings: MapSettings | null = null;
  /** The columns left of the regions. */
  #margin = 0;
  #cursorSlot = NO_SLOT;
  #headSlot = NO_SLOT;
  /** Null: not shown. */
  cursor: number | null = null;
  /** Region at the position of recovery; null: not shown. */
  head: number | null = null;

  constructor(painter: Painter) {
    this.#painter = painter;
  }

  /** 1 if a region has one or several cells. */
  get regionsPerCell(): number {
    return this.#map?.layout.regionsPerSlot ?? 1;
  }

  /** Lays out the map in `rect`; an empty one shows nothing. */
  show(regionMap: RegionMap, rect: Rect, settings: MapSettings): void {
    const { theme, traits, window, order, content } = settings;
    this.#regionMap = regionMap;
    this.#settings = settings;
    this.#usesGlyphs = traits.depth === 0 || traits.ascii;
    this.#painter.place(
      rect,
      this.#usesGlyphs ? glyphStyles(traits.ascii) : halfBlockStyles(theme, traits.depth),
    );
    this.#margin = settings.hasOffsets && rect.width > OFFSET_COLUMNS ? OFFSET_COLUMNS : 0;
    const width = Math.max(1, rect.width - this.#margin);
    const rows = Math.max(1, rect.height - 1);
    this.#dotsPerCell = dotsPerCell(window.count, width, rows, this.#usesGlyphs);
    const { values } = MAP_CONTENTS[content];
    const slots = (part: RegionRange, height: number, partOrder: MapOrder, shape: SlotShape) =>
      new MapSlots(new MapLayout(part, width, height, partOrder), regionMap, values, shape);
    const shape = this.#usesGlyphs ? SINGLE_CELL : COLOUR_CELL;
    this.#map = slots(window, rows * this.#dotsPerCell, order, shape);
    const all = { first: 0, count: regionMap.regionCount };
    const isZoomed = window.count < regionMap.regionCount;
    this.#overview = isZoomed ? slots(all, 1, 'linear', SINGLE_CELL) : null;
  }

  hide(): void {
    this.#map = null;
    this.#overview = null;
    this.#painter.place(EMPTY_RECT, glyphStyles(false));
  }

  changed(first: number, count: number): void {
    this.#map?.changed(first, count);
    this.#overview?.changed(first, count);
  }

  /** Paints one frame of about `bytesMax` at most; returns the number of bytes. */
  paint(bytesMax: number): number {
    if (this.#map === null || this.#painter.cells.length === 0) return 0;
    this.#map.update();
    this.#overview?.update();
    this.#fillCells(this.#map);
    return this.#painter.paint(bytesMax);
  }

  /** Returns the region at a terminal cell; null if there is none. */
  regionAt(x: number, y: number): number | null {
    const { rect } = this.#painter;
    const column = x - rect.x - this.#margin;
    if (this.#map === null || column < 0 || x >= rect.x + rect.width) return null;
    const row = y - rect.y;
    if (row === rect.height - 1 && this.#overview !== null) {
      return this.#overview.layout.firstRegion(this.#overview.layout.slotAtDot[column] ?? 0);
    }
    if (row < 0 || row >= rect.height) return null;
    const { layout } = this.#map;
    const slot = layout.slotAtDot[row * this.#dotsPerCell * layout.width + column] ?? NO_SLOT;
    return slot === NO_SLOT ? null : layout.firstRegion(slot);
  }

  /** Returns the region in the next slot: right 1 or -1 (left), down 1 or -1 (up). */
  neighbour(region: number, right: number, down: number): number {
    if (this.#map === null) return region;
    const { layout } = this.#map;
    const slot = layout.slotOf(region);
    const dot = layout.slotAtDot.indexOf(slot);
    if (slot === NO_SLOT || dot < 0) return layout.window.first;
    let x = dot % layout.width;
    let y = Math.floor(dot / layout.width);
    for (;;) {
      x += right;
      y += down;
      if (x < 0 || y < 0 || x >= layout.width || y >= layout.height) {
        // Continues in the next or previous row.
        return layout.firstRegion(Math.max(0, Math.min(layout.slotCount - 1, slot + right)));
      }
      const found = layout.slotAtDot[y * layout.width + x] ?? NO_SLOT;
      if (found !== NO_SLOT && found !== slot) return layout.firstRegion(found);
    }
  }

  #fillCells(map: MapSlots): void {
    const { width, height } = this.#painter.rect;
    const { cells } = this.#painter;
    this.#cursorSlot = this.cursor === null ? NO_SLOT : map.layout.slotOf(this.cursor);
    // There the claims show where recovery is.
    const head = this.#settings?.content === 'machines' ? null : this.head;
    this.#headSlot = head === null ? NO_SLOT : map.layout.slotOf(head);
    const labels = offsetLabels(
      Array.from({ length: height }, (_, row) => this.#offsetOf(map, row)),
    );
    const columns = width - this.#margin;
    for (const [row, label] of labels.entries()) {
      for (let x = 0; x < this.#margin; x += 1) cells[row * width + x] = textCode(label[x] ?? ' ');
      for (let x = 0; x < columns; x += 1) {
        const code =
          row === height - 1 ? this.#overviewCode(x) : this.#mapCode(map, row * columns + x);
        cells[row * width + this.#margin + x] = code;
      }
    }
  }

  /** Where a row of cells begins, in bytes. Null: unknown, or the regions do not lie in rows. */
  #offsetOf({ layout }: MapSlots, row: number): number | null {
    const regionSizeBytes = this.#regionMap?.regionSizeBytes ?? null;
    if (regionSizeBytes === null || this.#settings?.order !== 'linear') return null;
    const dot = row * this.#dotsPerCell * layout.width;
    const upper = layout.slotAtDot[dot] ?? NO_SLOT;
    // The upper half of a cell may be the gap between two rows of tiles.
    const lower = layout.slotAtDot[dot + (this.#dotsPerCell - 1) * layout.width] ?? NO_SLOT;
    const slot = upper === NO_SLOT ? lower : upper;
    return slot === NO_SLOT ? null : layout.firstRegion(slot) * regionSizeBytes;
  }

  #mapCode(map: MapSlots, cell: number): number {
    return this.#dotsPerCell === 2 ? this.#dotsCode(map, cell) : this.#slotCode(map, cell);
  }

  /** Two regions, one above the other. */
  #dotsCode(map: MapSlots, cell: number): number {
    const { width, slotAtDot } = map.layout;
    const upper = cell + Math.floor(cell / width) * width;
    const colourOf = (slot: number) => this.#markerAt(slot) ?? this.#colourOf(map.upper[slot]);
    return halfBlockCode(
      colourOf(slotAtDot[upper] ?? NO_SLOT),
      colourOf(slotAtDot[upper + width] ?? NO_SLOT),
    );
  }

  #slotCode(map: MapSlots, cell: number): number {
    const { layout, upper, lower, marks } = map;
    const slot = layout.slotAtDot[cell] ?? NO_SLOT;
    const marker = this.#markerAt(slot);
    const isMarked = marker === null && marks[slot] !== NO_MARK;
    if (this.#usesGlyphs) {
      const colour = marker ?? this.#colourOf(isMarked ? marks[slot] : upper[slot]);
      return glyphCode(colour, isMarked, slot !== NO_SLOT && slot === this.#cursorSlot);
    }
    if (marker !== null) return halfBlockCode(marker, marker);
    if (isMarked) {
      const isLarge = map.hasLargeMarks[marks[slot] ?? 0] === 1;
      return markCode(this.#colourOf(upper[slot]), this.#colourOf(marks[slot]), isLarge);
    }
    return halfBlockCode(this.#colourOf(upper[slot]), this.#colourOf(lower[slot]));
  }

  /** Null: the slot shows its regions. Glyphs show the cursor in inverse video instead. */
  #markerAt(slot: number): number | null {
    if (slot === NO_SLOT) return EMPTY_COLOUR;
    if (slot === this.#cursorSlot && !this.#usesGlyphs) return CURSOR_COLOUR;
    return slot === this.#headSlot ? HEAD_COLOUR : null;
  }

  #colourOf(value = 0): number {
    const { colours, plainCount } = MAP_CONTENTS[this.#settings?.content ?? 'states'];
    if (value < plainCount && this.#regionMap?.lacksCopy) return FEWER_COPIES_COLOUR;
    return colours[value] ?? EMPTY_COLOUR;
  }

  /** The upper half, or inverse video, marks the visible part of the mirror. */
  #overviewCode(x: number): number {
    const slot = this.#overview?.layout.slotAtDot[x] ?? NO_SLOT;
    if (this.#overview === null || slot === NO_SLOT) {
      return this.#usesGlyphs ? EMPTY_COLOUR : halfBlockCode(EMPTY_COLOUR, EMPTY_COLOUR);
    }
    const { layout, upper, marks } = this.#overview;
    const window = this.#settings?.window ?? layout.window;
    const isMarked = marks[slot] !== NO_MARK;
    const colour = this.#colourOf(isMarked ? marks[slot] : upper[slot]);
    const isInWindow =
      layout.firstRegion(slot + 1) > window.first &&
      layout.firstRegion(slot) < window.first + window.count;
    if (this.#usesGlyphs) return glyphCode(colour, isMarked, isInWindow);
    return halfBlockCode(isInWindow ? WINDOW_COLOUR : EMPTY_COLOUR, colour);
  }
}
