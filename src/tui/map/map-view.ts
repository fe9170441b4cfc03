/**
 * State of the map: the visible part of the mirror, the order, the content and the cursor. Limits
 * how much is painted.
 *
 * Frames are limited by a token bucket of `BUCKET_SECONDS` of output: a change
 * after a quiet period is shown immediately, while continuous changes do not saturate a slow
 * connection. Changes of the view by a key are painted immediately unless the slow mode is on.
 */

import type { RegionRange } from '../../core/region-geometry.ts';
import type { TerminalTraits } from '../terminal/terminal-traits.ts';
import type { Theme } from '../theme.ts';
import type { RegionMap } from '../watch/region-states.ts';
import type { MapContent } from './cell-styles.ts';
import type { MapCanvas } from './map-canvas.ts';
import type { MapOrder } from './map-layout.ts';
import { EMPTY_RECT, type Rect } from './painter.ts';

const BYTES_PER_SECOND = 11 * 1024;
const BYTES_PER_SECOND_SLOW = 4 * 1024;
const BUCKET_SECONDS = 2;

export class MapView {
  canvas: MapCanvas;
  readonly #traits: TerminalTraits;
  readonly #now: () => number;
  theme: Theme;
  order: MapOrder = 'linear';
  content: MapContent = 'states';
  isSlow = false;
  /** Bytes written so far. */
  bytes = 0;
  #regionMap: RegionMap | null = null;
  #rect: Rect = EMPTY_RECT;
  /** Null: the whole mirror. */
  #window: RegionRange | null = null;
  #bucketBytes = 0;
  #paintedAt = 0;

  /** `now`: in seconds. */
  constructor(canvas: MapCanvas, traits: TerminalTraits, theme: Theme, now: () => number) {
    this.canvas = canvas;
    this.#traits = traits;
    this.#now = now;
    this.theme = theme;
  }

  get regionCount(): number {
    return this.#regionMap?.regionCount ?? 1;
  }

  get window(): RegionRange {
    return this.#window ?? { first: 0, count: this.regionCount };
  }

  get cursor(): number | null {
    return this.canvas.cursor;
  }

  /** Shows another mirror, or the same one after its engine was replaced. */
  setRegionMap(regionMap: RegionMap | null): void {
    this.#regionMap = regionMap;
    this.#window = null;
    this.canvas.cursor = null;
    this.canvas.head = null;
    this.redraw();
  }

  /** Moves the map to another rectangle of the terminal; an empty one stops painting. */
  place(rect: Rect): void {
    this.#rect = rect;
    this.redraw();
  }

  redraw(): void {
    if (this.#regionMap === null) {
      this.canvas.hide();
      return;
    }
    const { theme, order, window, content } = this;
    const settings = { theme, order, window, content, traits: this.#traits, hasOffsets: true };
    this.canvas.show(this.#regionMap, this.#rect, settings);
    if (this.isSlow) this.paint();
    else this.bytes += this.canvas.paint(Infinity);
  }

  /** Runs `draw` with the map on another canvas. `rect`: null shows no map. */
  drawOn(canvas: MapCanvas, traits: TerminalTraits, rect: Rect | null, draw: () => void): void {
    const { canvas: original, theme, order, window, content } = this;
    canvas.cursor = original.cursor;
    canvas.head = original.head;
    if (this.#regionMap !== null && rect !== null) {
      canvas.show(this.#regionMap, rect, {
        theme,
        order,
        window,
        content,
        traits,
        hasOffsets: true,
      });
    }
    this.canvas = canvas;
    try {
      draw();
    } finally {
      this.canvas = original;
    }
  }

  showWhole(): void {
    this.#window = null;
    this.redraw();
  }

  /** `factor`: above 1 shows fewer regions. */
  zoom(factor: number, at = this.cursor ?? this.window.first + Math.floor(this.window.count / 2)) {
    const window = zoomWindow(this.window, this.regionCount, at, factor);
    this.#window = window.count === this.regionCount ? null : window;
    this.redraw();
  }

  /** `share`: of the visible part; negative moves towards the start. */
  pan(share: number): void {
    if (this.#window === null) return;
    this.#window = panWindow(this.#window, this.regionCount, share);
    this.redraw();
  }

  /** Null hides the cursor. */
  setCursor(region: number | null): void {
    this.canvas.cursor = region;
    const { window } = this;
    if (region === null || (region >= window.first && region < window.first + window.count)) {
      this.paint();
      return;
    }
    const first = region - Math.floor(window.count / 2);
    this.#window = clampWindow({ first, count: window.count }, this.regionCount);
    this.redraw();
  }

  moveCursor(right: number, down: number): void {
    const { cursor, window } = this;
    this.setCursor(cursor === null ? window.first : this.canvas.neighbour(cursor, right, down));
  }

  /** Moves the cursor to the next region with one of `appearances`; false: there is none. */
  findNext(step: 1 | -1, appearances: readonly number[]): boolean {
    const from = this.cursor === null ? (step > 0 ? 0 : -1) : this.cursor + step;
    const found = this.#regionMap?.find(from, step, appearances) ?? null;
    if (found !== null) this.setCursor(found);
    return found !== null;
  }

  /** Paints changes as far as the bucket allows. */
  paint(): void {
    const now = this.#now();
    const rate = this.isSlow ? BYTES_PER_SECOND_SLOW : BYTES_PER_SECOND;
    const added = (now - this.#paintedAt) * rate;
    this.#paintedAt = now;
    this.#bucketBytes = Math.min(rate * BUCKET_SECONDS, this.#bucketBytes + added);
    if (this.#bucketBytes <= 0) return;
    // Rows are painted completely, so the bucket may become negative and delay the next frames.
    const bytes = this.canvas.paint(this.#bucketBytes);
    this.#bucketBytes -= bytes;
    this.bytes += bytes;
  }
}

/** `factor`: above 1 shows fewer regions. `at`: region that keeps its place on the screen. */
export function zoomWindow(
  { first, count }: RegionRange,
  regionCount: number,
  at: number,
  factor: number,
): RegionRange {
  const zoomed = clamp(Math.round(count / factor), 1, regionCount);
  const position = count === 0 ? 0 : (at - first) / count;
  return clampWindow({ first: Math.round(at - position * zoomed), count: zoomed }, regionCount);
}

/** `share`: of the window; negative moves towards the start. */
export function panWindow(window: RegionRange, regionCount: number, share: number): RegionRange {
  const regions = Math.sign(share) * Math.max(1, Math.round(Math.abs(share) * window.count));
  return clampWindow({ ...window, first: window.first + regions }, regionCount);
}

function clampWindow({ first, count }: RegionRange, regionCount: number): RegionRange {
  return { first: clamp(first, 0, regionCount - count), count };
}

function clamp(value: number, min: number, max: number): number {
  return Math.max(min, Math.min(max, value));
}
