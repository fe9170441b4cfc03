import { expect, test } from 'vitest';
import { legendColour } from '../../../src/tui/ink-colours.ts';
import {
  colourCode,
  FEWER_COPIES_COLOUR,
  HOLE_COLOUR,
  LATELY_COLOUR,
} from '../../../src/tui/map/cell-styles.ts';
import { THEMES } from '../../../src/tui/theme.ts';
import { REGION_APPEARANCES } from '../../../src/tui/watch/region-states.ts';

test.each(THEMES)('with 256 colours, map and legend of $name agree, and states differ', (theme) => {
  const dashboard = { settings: { traits: { depth: 256, ascii: false } }, map: { theme } } as const;
  const colours = [...REGION_APPEARANCES.keys(), FEWER_COPIES_COLOUR, HOLE_COLOUR, LATELY_COLOUR];
  const inMap = colours.map((colour) => `ansi256(${colourCode(theme, colour, 256).split(';')[2]})`);
  expect(colours.map((colour) => legendColour(dashboard, colour).color)).toEqual(inMap);
  expect(new Set(inMap).size).toBe(colours.length);
});
