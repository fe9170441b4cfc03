/** The tables of docs/dashboard.md agree with those of the program. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  FEWER_COPIES_COLOUR,
  glyphOf,
  HEAD_COLOUR,
  HOLE_COLOUR,
  LATELY_COLOUR,
} from '../../../src/tui/map/cell-styles.ts';
import { APPEARANCE_LABELS } from '../../../src/tui/panels/region-detail.ts';
import { REGION_APPEARANCES } from '../../../src/tui/watch/region-states.ts';
import { withKeys } from './dashboard-keys.ts';

const PAGE = readFileSync(new URL('../../../docs/dashboard.md', import.meta.url), 'utf8');

test('the page lists each key of the dashboard (otherwise: npm run docs)', () => {
  expect(PAGE).toBe(withKeys(PAGE));
});

test('the page explains each color of the map, with its letter', () => {
  const colours = [
    ...REGION_APPEARANCES.map(
      (appearance, colour) => [APPEARANCE_LABELS[appearance], colour] as const,
    ),
    ['empty', HOLE_COLOUR],
    ['written lately', LATELY_COLOUR],
    ['recovery position', HEAD_COLOUR],
    ['one copy', FEWER_COPIES_COLOUR],
  ] as const;
  const rows = [...PAGE.matchAll(/^\| ([a-z ]+)[a-z, ]* \| [a-z ]+ \| `(.)` \|/gm)];
  expect(Object.fromEntries(rows.map(([, label, glyph]) => [label, glyph]))).toEqual(
    Object.fromEntries(colours.map(([label, colour]) => [label, glyphOf(colour, false)])),
  );
});
