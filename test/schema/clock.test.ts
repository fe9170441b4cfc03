import { expect, test } from 'vitest';
import { judgeClock, withBelievableTimes } from '../../src/schema/clock.ts';

const DAY = 86_400_000;
const NOW = Date.parse('2030-01-10T12:00:00Z');

test('a time before the release is never believed', () => {
  expect(judgeClock(400 * DAY, [], undefined).doubt).toEqual({ before: 'release' });
});

test('a record that is a little ahead causes no doubt', () => {
  expect(judgeClock(NOW, [NOW + 60_000], undefined)).toEqual({ doubt: null, conflict: undefined });
});

test('a clock that is behind a record is believed after a day, also with a boot in 1970', () => {
  const records = [NOW + 3000 * DAY];
  const first = judgeClock(NOW, records, undefined);
  expect(first.doubt).toMatchObject({ before: 'record', untilMs: NOW + DAY });
  const { conflict } = judgeClock(0, records, first.conflict);
  expect(judgeClock(NOW + DAY, records, conflict).doubt).toBeNull();
});

test('a record that was found wrong does not excuse a clock that is set back later', () => {
  const conflict = { recordMs: NOW + 3000 * DAY, sinceMs: NOW - 50 * DAY };
  expect(judgeClock(NOW - 9 * DAY, [conflict.recordMs, NOW], conflict).doubt).not.toBeNull();
});

test.each([
  ['in 1970', [-3, -21_000, -2], [-3, -2]],
  ['first, in 1970', [-21_000, -2], [-2]],
  ['with a clock that was set back', [-3, -2, -5, -1], [-3, -2, -1]],
  ['with a clock that was ahead', [-3, 3000, -2], [-3, 3000, -2]],
])('a backup made %s hides no other one, and is not taken for an older one', (_, days, left) => {
  expect(withBelievableTimes(days, (day) => NOW + day * DAY, NOW)).toEqual(left);
});
