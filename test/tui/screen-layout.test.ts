import fc from 'fast-check';
import { expect, test } from 'vitest';
import { dotsPerCell, MapLayout, NO_SLOT } from '../../src/tui/map/map-layout.ts';
import { OFFSET_COLUMNS } from '../../src/tui/map/offsets.ts';
import {
  layOutOverview,
  layOutScreen,
  PANELS,
  type PanelName,
  placePanels,
} from '../../src/tui/screen-layout.ts';

const screens = fc.record({
  columns: fc.integer({ min: 60, max: 250 }),
  rows: fc.integer({ min: 18, max: 70 }),
  focused: fc.constantFrom(...PANELS),
  needs: fc.record({
    regionCount: fc.oneof(fc.integer({ min: 1, max: 9000 }), fc.integer({ min: 1, max: 2 ** 23 })),
    legRows: fc.integer({ min: 4, max: 12 }),
    usesGlyphs: fc.boolean(),
  }),
});

test('the map has no empty row, and the panels fill the rest of the screen', () => {
  fc.assert(
    fc.property(
      screens,
      fc.integer({ min: 5, max: 90 }),
      ({ columns, rows, focused, needs }, list) => {
        // The keys are below the panels, and for one mirror also its protections.
        for (const [layout, rowsBelow] of [
          [layOutScreen(columns, rows, 'all', needs), 2],
          [layOutOverview(columns, rows, list, needs), 1],
        ] as const) {
          const { y, height } = layout.map;
          const panels = placePanels(layout, focused, PANELS).flat();
          const area = panels.reduce((sum, { rect }) => sum + rect.width * rect.height, 0);
          expect(area).toBe(columns * (rows - rowsBelow - y - height));
          if (height === 0) continue;
          const count = needs.regionCount;
          const width = columns - OFFSET_COLUMNS;
          const dots = dotsPerCell(count, width, height - 1, needs.usesGlyphs);
          const map = new MapLayout({ first: 0, count }, width, (height - 1) * dots, 'linear');
          const lastRow = Math.floor(
            map.slotAtDot.findLastIndex((slot) => slot !== NO_SLOT) / width,
          );
          // One row of dots may be the gap below the last tiles.
          expect(Math.ceil((lastRow + 2) / dots)).toBeGreaterThanOrEqual(height - 1);
        }
      },
    ),
  );
});

test('the map keeps its size when a panel appears', () => {
  fc.assert(
    fc.property(screens, ({ columns, rows, needs }) => {
      const mapIf = (isQuiet: boolean) =>
        layOutScreen(columns, rows, 'all', { ...needs, isQuiet }).map;
      expect(mapIf(false)).toEqual(mapIf(true));
    }),
  );
});

test('at 80×24 the legs have a row of their own, and a selected region has the next', () => {
  const rowsWith = (...more: PanelName[]) => {
    const needs = {
      regionCount: 80_000,
      usesGlyphs: false,
      legRows: 5,
      isQuiet: more.length === 0,
    };
    const panels: PanelName[] = ['legs', ...more, 'events', 'backups'];
    const rows = placePanels(layOutScreen(80, 24, 'all', needs), 'legs', panels);
    return rows.map((row) => row.map(({ name }) => name).join());
  };
  expect(rowsWith()).toEqual(['legs', 'events,backups']);
  expect(rowsWith('traffic', 'recovery')).toEqual(['legs', 'traffic,recovery']);
  expect(rowsWith('traffic', 'region')).toEqual(['legs', 'region']);
});
