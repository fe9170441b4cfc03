/**
 * Assigns regions to positions of the map. The map consists of *dots*: terminal cells, or halves of
 * cells where the terminal shows two colours in one. Regions are grouped into *slots*, in the order
 * of the disk:
 *
 *   more regions than dots        a slot is one dot and contains several regions, each the same number
 *   fewer regions than dots       a slot is one region, drawn as a tile of several dots, with gaps between
 *                                 tiles if they are large enough
 *
 *   ███ ███ ███ ███      tiles of 3 × 2 dots with gaps
 *   ███ ███ ███
 *
 * Slots lie on the screen row by row, or along a Hilbert curve, which keeps neighbouring regions
 * together.
 */
import type { RegionRange } from '../../core/region-geometry.ts';

export type MapOrder = 'linear' | 'hilbert';

export const NO_SLOT = -1;

export class MapLayout {
  readonly window: RegionRange;
  /** The size of the map in dots. */
  readonly width: number;
  readonly height: number;
  /** The last slot may have fewer. */
  readonly regionsPerSlot: number;
  readonly slotCount: number;
  /** The slot of each dot, row by row; `NO_SLOT` in gaps and after the last region. */
  readonly slotAtDot: Int32Array;

  constructor(window: RegionRange, width: number, height: number, order: MapOrder) {
    const tile = largestTile(window.count, width, height);
    const columns = Math.floor(width / tile.width);
    const rows = Math.floor(height / tile.height);
    this.window = window;
    this.width = width;
    this.height = height;
    this.regionsPerSlot = Math.max(1, Math.ceil(window.count / (columns * rows)));
    this.slotCount = Math.ceil(window.count / this.regionsPerSlot);
    this.slotAtDot = new Int32Array(width * height).fill(NO_SLOT);
    const curve = order === 'hilbert' ? hilbertOrder(columns, rows) : null;
    for (let slot = 0; slot < this.slotCount; slot += 1) {
      const position = curve?.[slot] ?? slot;
      this.#placeTile(slot, position % columns, Math.floor(position / columns), tile);
    }
  }

  /** First region of a slot; the last one is before `firstRegion(slot + 1)`. */
  firstRegion(slot: number): number {
    const { first, count } = this.window;
    return first + Math.min(count, slot * this.regionsPerSlot);
  }

  /** `NO_SLOT` outside of the window. */
  slotOf(region: number): number {
    const { first, count } = this.window;
    if (region < first || region >= first + count) return NO_SLOT;
    return Math.floor((region - first) / this.regionsPerSlot);
  }

  #placeTile(slot: number, column: number, row: number, { width, height }: Tile): void {
    const gap = width > 2 && height > 1 ? 1 : 0;
    const left = column * width;
    for (let y = row * height; y < (row + 1) * height - gap; y += 1) {
      this.slotAtDot.fill(slot, y * this.width + left, y * this.width + left + width - gap);
    }
  }
}

/** A cell has two dots if the terminal has colours, and every region gets a dot of its own. */
export function dotsPerCell(
  count: number,
  width: number,
  rows: number,
  usesGlyphs: boolean,
): number {
  return usesGlyphs || count > 2 * rows * width ? 1 : 2;
}

/** Larger tiles show nothing more. */
const TILE_CELLS = { width: 4, height: 2 };
/** Leaves room for a zoom. */
const MAP_ROWS_MIN = 3;

/** Returns how many of `rowsMax` rows of cells a map of `count` regions fills. */
export function neededRows(
  count: number,
  width: number,
  rowsMax: number,
  usesGlyphs: boolean,
): number {
  const ofLargeTiles = TILE_CELLS.height * Math.ceil(count / Math.floor(width / TILE_CELLS.width));
  const rows = Math.min(rowsMax, Math.max(MAP_ROWS_MIN, ofLargeTiles));
  const dots = dotsPerCell(count, width, rows, usesGlyphs);
  const tile = largestTile(count, width, rows * dots);
  const columns = Math.floor(width / tile.width);
  const perSlot = Math.ceil(count / (columns * Math.floor((rows * dots) / tile.height)));
  return Math.ceil((Math.ceil(count / perSlot / columns) * tile.height) / dots);
}

interface Tile {
  readonly width: number;
  readonly height: number;
}

/** Returns the largest tile of which `count` fit: by its smaller side, then by its area. */
function largestTile(count: number, width: number, height: number): Tile {
  const size = (tile: Tile) => Math.min(tile.width, tile.height) + (tile.width * tile.height) / 1e6;
  let largest: Tile = { width: 1, height: 1 };
  for (let tileHeight = 1; tileHeight <= height; tileHeight += 1) {
    const columns = Math.ceil(count / Math.floor(height / tileHeight));
    if (columns > width) break;
    const tile = { width: Math.floor(width / columns), height: tileHeight };
    if (size(tile) > size(largest)) largest = tile;
  }
  return largest;
}

interface Vector {
  readonly x: number;
  readonly y: number;
}

type Visit = (x: number, y: number) => void;

/**
 * Returns the cells (`y * width + x`) of a rectangle in the order of a Hilbert curve: J. Červený,
 * "gilbert", 2018.
 *
 *   2 × 2:  0 3      The rectangle is split along its longer side into two parts or, if it is not long, into
 *           1 2      three parts: up, along, and down again.
 *
 * Between parts of odd length one step may be diagonal; every cell is visited once.
 */
export function hilbertOrder(width: number, height: number): Uint32Array {
  const order = new Uint32Array(width * height);
  let next = 0;
  const visit = (x: number, y: number) => {
    order[next] = y * width + x;
    next += 1;
  };
  const origin = { x: 0, y: 0 };
  if (width >= height) visitRect(origin, { x: width, y: 0 }, { x: 0, y: height }, visit);
  else visitRect(origin, { x: 0, y: height }, { x: width, y: 0 }, visit);
  return order;
}

/** Visits the rectangle at `from` spanned by `along` and `across`; ends at the end of `along`. */
function visitRect(from: Vector, along: Vector, across: Vector, visit: Visit): void {
  const length = Math.abs(along.x + along.y);
  const breadth = Math.abs(across.x + across.y);
  if (breadth === 1) visitLine(from, along, length, visit);
  else if (length === 1) visitLine(from, across, breadth, visit);
  else splitRect(from, along, across, visit);
}

function splitRect(from: Vector, along: Vector, across: Vector, visit: Visit): void {
  const length = Math.abs(along.x + along.y);
  const breadth = Math.abs(across.x + across.y);
  const half = halve(along);
  if (2 * length > 3 * breadth) {
    const first = makeEven(half, along);
    visitRect(from, first, across, visit);
    visitRect(add(from, first), subtract(along, first), across, visit);
    return;
  }
  const rise = makeEven(halve(across), across);
  visitRect(from, rise, half, visit);
  visitRect(add(from, rise), along, subtract(across, rise), visit);
  const end = add(add(from, subtract(along, unit(along))), subtract(rise, unit(rise)));
  visitRect(end, negate(rise), negate(subtract(along, half)), visit);
}

function visitLine(from: Vector, direction: Vector, length: number, visit: Visit): void {
  const step = unit(direction);
  for (let index = 0; index < length; index += 1)
    visit(from.x + step.x * index, from.y + step.y * index);
}

/** Makes the length even where possible, which avoids diagonal steps. */
function makeEven(half: Vector, whole: Vector): Vector {
  const length = Math.abs(half.x + half.y);
  return length % 2 === 1 && Math.abs(whole.x + whole.y) > 2 ? add(half, unit(whole)) : half;
}

const halve = ({ x, y }: Vector) => ({ x: Math.trunc(x / 2), y: Math.trunc(y / 2) });
const unit = ({ x, y }: Vector) => ({ x: Math.sign(x), y: Math.sign(y) });
const add = (a: Vector, b: Vector) => ({ x: a.x + b.x, y: a.y + b.y });
const subtract = (a: Vector, b: Vector) => ({ x: a.x - b.x, y: a.y - b.y });
const negate = ({ x, y }: Vector) => ({ x: -x, y: -y });
