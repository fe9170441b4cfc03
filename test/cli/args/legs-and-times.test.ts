import { expect, test } from 'vitest';
import type { Flags } from '../../../src/cli/args/parse-arguments.ts';
import { parseMoment } from '../../../src/io/local-time.ts';
import { findLeg, parseLeg, refusePlainLegs } from '../../../src/legs/leg-address.ts';
import { Bench } from '../run-command.ts';

test.each([
  ['a.img', 'a.img', 0],
  ['a.img@4096', 'a.img', 4096],
  ['a.img@1MiB', 'a.img', 1024 * 1024],
  ['a.img@2048s', 'a.img', 1024 * 1024],
  ['a@b@512', 'a@b', 512],
  ['a@b', 'a@b', 0],
  ['a@5/b', 'a@5/b', 0],
  ['@512', '@512', 0],
  ['there@512', 'there@512', 0],
  ['there@512@1024', 'there@512', 1024],
])('parseLeg reads %s as %s from byte %i on', (word, file, offsetBytes) => {
  const bench = new Bench();
  bench.file('there@512', 0);
  expect(parseLeg(word, bench.directory)).toEqual({ path: bench.at(file), offsetBytes });
});

test('parseLeg does not change an absolute path', () => {
  expect(parseLeg('/dev/sdb@1s', '/here')).toEqual({ path: '/dev/sdb', offsetBytes: 512 });
});

test('parseLeg and findLeg normalize NBD URIs, which have no offset', () => {
  const leg = parseLeg('NBD://Host2:10809/b@512', '/here');
  expect(leg).toEqual({ path: 'nbd://host2/b%40512', offsetBytes: 0 });
  expect(findLeg({ name: 'm0', legs: [leg] }, 'nbd://host2/b@512', '/here')).toBe(0);
});

test.each([
  ['nbd://host2/b', '', 'NOT_PERMITTED'],
  ['nbd://host2/b', 'plain', null],
  ['nbds://host2/b', '', null],
  ['nbd://127.0.0.1/b', '', null],
  ['nbd+unix:///b?socket=/s', '', null],
])('a leg at %s with the flag %j: error %s', (uri, flag, code) => {
  const flags = { has: (name: string) => name === flag } as Flags;
  const check = () => refusePlainLegs([parseLeg(uri, '/here')], flags.has('plain'));
  if (code === null) check();
  else expect(check).toThrow(expect.objectContaining({ code }));
});

test.each([
  ['nbd://', 'USAGE'],
  ['a.img@10kb', 'SIZE_MALFORMED'],
  ['a.img@1e3', 'SIZE_MALFORMED'],
  ['a.img@100', 'USAGE'],
])('parseLeg refuses %s', (word, code) => {
  expect(() => parseLeg(word, '/here')).toThrow(expect.objectContaining({ code }));
});

const NOW = new Date(2026, 10, 22, 16, 30, 15, 250);
const HOUR_MS = 3_600_000;

test.each([
  ['2026-11-22T16:00:00Z', new Date('2026-11-22T16:00:00Z')],
  ['2026-11-22T16:00:00.5+02:00', new Date('2026-11-22T14:00:00.5Z')],
  ['2026-11-22t16:00:00z', new Date('2026-11-22T16:00:00Z')],
  ['2026-11-22 16:00', new Date(2026, 10, 22, 16, 0)],
  ['2026-11-21', new Date(2026, 10, 21)],
  ['-2h', new Date(NOW.getTime() - 2 * HOUR_MS)],
  ['-1.5h', new Date(NOW.getTime() - 1.5 * HOUR_MS)],
  ['-90s', new Date(NOW.getTime() - 90_000)],
  ['-3d', new Date(NOW.getTime() - 72 * HOUR_MS)],
  ['-1w', new Date(NOW.getTime() - 7 * 24 * HOUR_MS)],
  ['2h', new Date(NOW.getTime() - 2 * HOUR_MS)],
  ['-1h30m', new Date(NOW.getTime() - 1.5 * HOUR_MS)],
  ['30min ago', new Date(NOW.getTime() - 0.5 * HOUR_MS)],
  ['now', NOW],
  ['16:00', new Date(2026, 10, 22, 16, 0)],
  ['9:05:07', new Date(2026, 10, 22, 9, 5, 7)],
  ['today', new Date(2026, 10, 22)],
  ['yesterday', new Date(2026, 10, 21)],
])('--at of a log accepts %s', (word, moment) => {
  expect(parseMoment(word, NOW, 'first')).toEqual(moment);
});

test.each([
  '',
  '+2h',
  '-2',
  '2 ago',
  '-1w2',
  '2026-02-30',
  '-2M',
  'tomorrow',
  '25:00',
  '12',
  '2026-13-01',
  '11/12/2026',
  'T16:00',
])('--at of a log refuses %j', (word) => {
  expect(() => parseMoment(word, NOW, 'first')).toThrow(
    expect.objectContaining({ code: 'USAGE', hint: expect.stringContaining('-2h') }),
  );
});
