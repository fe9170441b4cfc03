import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { InvariantBroken } from '../../../src/core/invariant.ts';
import {
  STANDING_TRANSITIONS,
  standingAfter,
} from '../../../src/engine/trust/standing-transitions.ts';

const SOURCE = new URL('../../../src/engine/trust/standing-transitions.ts', import.meta.url);

test('the table in the comment is the one in the code', () => {
  const lines = readFileSync(SOURCE, 'utf8').match(/^ \* {3,}\S.*$/gm);
  const [events, ...rows] = lines.map((line) => line.slice(2).trim().split(/ +/));
  const drawn = rows.map(([from, ...cells]) => [
    from,
    Object.fromEntries(cells.flatMap((to, at) => (to === '·' ? [] : [[events[at], to]]))),
  ]);
  expect(Object.fromEntries(drawn)).toEqual(STANDING_TRANSITIONS);
});

test('a leg that is behind cannot take over', () => {
  expect(() => standingAfter('behind', 'takesOver')).toThrow(InvariantBroken);
});
