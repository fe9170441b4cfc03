import assert from 'node:assert/strict';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { ScreenGrid } from '../../../src/tui/export/screen-grid.ts';
import type { ColourDepth } from '../../../src/tui/map/cell-styles.ts';
import { glyphStyles } from '../../../src/tui/map/cell-styles.ts';
import { MapCanvas } from '../../../src/tui/map/map-canvas.ts';
import { zoomWindow } from '../../../src/tui/map/map-view.ts';
import { Painter } from '../../../src/tui/map/painter.ts';
import { COLUMNS_MIN } from '../../../src/tui/screen-layout.ts';
import type { Rgb } from '../../../src/tui/theme.ts';
import { DEFAULT_THEME, toHex } from '../../../src/tui/theme.ts';
import { REGION_APPEARANCES, RegionMap } from '../../../src/tui/watch/region-states.ts';
import { IS_SAMPLE } from '../../sample.ts';

const TRUE_COLOUR = 16_777_216;
const NOBODY = { changed: () => {} };
const NOTHING = { version: 1, states: [], writes: [], missing: [], differing: [] };

/** A region map with these appearances. */
function mapWith(appearances: readonly number[]): RegionMap {
  const regionMap = new RegionMap(appearances.length);
  regionMap.apply({ ...NOTHING, regionCount: appearances.length }, 1, NOBODY);
  regionMap.appearances.set(appearances);
  return regionMap;
}

/** Draws a part of the map: `rows` of regions and the overview. */
function draw(
  regionMap: RegionMap,
  { columns, rows, depth }: { columns: number; rows: number; depth: ColourDepth },
  window = { first: 0, count: regionMap.regionCount },
): ScreenGrid {
  const grid = new ScreenGrid(columns, rows + 1);
  const canvas = new MapCanvas(new Painter((text) => grid.write(text), glyphStyles(false)));
  canvas.show(
    regionMap,
    { x: 0, y: 0, width: columns, height: rows + 1 },
    {
      ...{ theme: DEFAULT_THEME, order: 'linear', window, content: 'states' },
      traits: { depth, ascii: false },
    },
  );
  canvas.paint(Infinity);
  return grid;
}

/** The part of a cell that the foreground colour covers. */
const COVERED: Readonly<Record<string, number>> = {
  ' ': 0,
  '▀': 0.5,
  '▄': 0.5,
  '●': 0.36,
  '•': 0.085,
};

/** The theme's colours, and the letters of screens without colours. */
const NAMES = new Map(
  REGION_APPEARANCES.flatMap((appearance) => {
    const { rgb, mark = rgb } = DEFAULT_THEME.regions[appearance];
    return [toHex(rgb), toHex(mark)].map((colour) => [colour, appearance] as const);
  }),
);
const LETTERS = '·KDWHXROM!';

/** Returns the share of the map that each appearance covers. */
function coveredShares(
  { cells, columns, rows }: ScreenGrid,
  depth: ColourDepth,
): Map<string, number> {
  const areas = new Map<string, number>();
  const add = (name: string | undefined, area: number) => {
    if (name !== undefined) areas.set(name, (areas.get(name) ?? 0) + area);
  };
  const nameOf = (colour: Rgb | null) => (colour === null ? undefined : NAMES.get(toHex(colour)));
  for (const { glyph, foreground, background } of cells.slice(0, columns * (rows - 1))) {
    if (depth === 0) add(REGION_APPEARANCES[LETTERS.indexOf(glyph.toUpperCase())], 1);
    else {
      const covered = COVERED[glyph] ?? expect.fail(`unexpected ${glyph}`);
      add(nameOf(foreground), covered);
      add(nameOf(background), 1 - covered);
    }
  }
  const total = [...areas.values()].reduce((sum, area) => sum + area, 0);
  return new Map([...areas].map(([name, area]) => [name, area / total]));
}

/** Runs of regions, each with random states in random shares. */
const regions = fc
  .array(
    fc.record({
      count: fc.integer({ min: 1, max: 4000 }),
      states: fc.array(fc.nat(REGION_APPEARANCES.length - 1), { minLength: 1, maxLength: 12 }),
      seed: fc.nat(),
    }),
    { size: 'max', minLength: 1, maxLength: 10 },
  )
  .map((runs) =>
    runs.flatMap(({ count, states, seed }) =>
      Array.from({ length: count }, (_, region) => {
        const random = Math.imul(region + seed, 2_654_435_761) >>> 8;
        return states[random % states.length] ?? 0;
      }),
    ),
  );

test.each([
  ['in colour', TRUE_COLOUR],
  ['without colour', 0],
] as const)(
  '%s, every state covers the same share of the map as of the regions, at every zoom level',
  (_, depth) => {
    const size = fc.record({
      columns: fc.integer({ min: COLUMNS_MIN, max: 200 }),
      rows: fc.integer({ min: 4, max: 40 }),
    });
    const zoom = fc.record({ levels: fc.nat(8), at: fc.double({ min: 0, max: 1, noNaN: true }) });
    fc.assert(
      fc.property(regions, size, zoom, (appearances, screen, { levels, at }) => {
        const regionMap = mapWith(appearances);
        const all = { first: 0, count: appearances.length };
        const region = Math.floor(at * (appearances.length - 1));
        const window = zoomWindow(all, appearances.length, region, 2 ** levels);
        const shares = coveredShares(draw(regionMap, { ...screen, depth }, window), depth);
        const visible = appearances.slice(window.first, window.first + window.count);
        for (const [index, appearance] of REGION_APPEARANCES.entries()) {
          const real = visible.filter((value) => value === index).length / visible.length;
          const shown = shares.get(appearance) ?? 0;
          const text = `${appearance}: ${shown} instead of ${real}`;
          assert.ok(Math.abs(shown - real) <= 0.05, text);
        }
      }),
      { numRuns: IS_SAMPLE ? 20 : 100 },
    );
  },
);

test.each([
  ['in colour', TRUE_COLOUR, '●'],
  ['without colour', 0, 'x'],
] as const)(
  '%s, one region of 40 that is out of sync has a mark that differs from 40 of them',
  (_, depth, mark) => {
    const appearances = new Array<number>(40 * 240).fill(0);
    appearances[4711] = REGION_APPEARANCES.indexOf('nosync');
    const screen = { columns: 60, rows: 4, depth };
    const { cells } = draw(mapWith(appearances), screen);
    const marked = cells.filter(({ glyph }) => glyph === mark);
    expect(marked).toEqual([cells[Math.floor(4711 / 40)]]);
    appearances.fill(REGION_APPEARANCES.indexOf('nosync'), 0, 40);
    const [full] = draw(mapWith(appearances), screen).cells;
    expect(full?.glyph).toBe(depth === 0 ? 'X' : ' ');
  },
);

test('without colours every state has its own letter', () => {
  const all = REGION_APPEARANCES.map((_, index) => index);
  const [line = ''] = draw(mapWith(all), { columns: all.length, rows: 1, depth: 0 }).lines;
  expect(new Set(line).size).toBe(REGION_APPEARANCES.length);
});
