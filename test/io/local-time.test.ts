import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { formatLocalTime, parseMoment } from '../../src/io/local-time.ts';
import { checkSetting } from '../../src/schema/settings/setting-rules.ts';
import { scratchDirectory } from '../scratch-directory.ts';

const local = (text: string): number => new Date(text).getTime();
const read = (word: string, now = new Date('2027-01-26T10:00')): number =>
  parseMoment(word, now, 'last').getTime();

function useZone(zone: string): void {
  const before = process.env.TZ;
  process.env.TZ = zone;
  onTestFinished(() => {
    if (before === undefined) delete process.env.TZ;
    else process.env.TZ = before;
  });
}

test.each([
  ['2027-01-20', '2027-01-20T23:59:59'],
  ['2027/1/2', '2027-01-02T23:59:59'],
  ['20270120', '2027-01-20T23:59:59'],
  ['2027-01-20 2:00', '2027-01-20T02:00:59'],
  ['2027-01-20T02:00:07.000Z', '2027-01-20T02:00:07Z'],
  ['2027-01-20 02:00 UTC', '2027-01-20T02:00:59Z'],
  ['2027-01-20 02:00:00 -0530', '2027-01-20T07:30:00Z'],
  ['9:30', '2027-01-26T09:30:59'],
  ['14:00', '2027-01-25T14:00:59'],
  ['Yesterday', '2027-01-25T23:59:59'],
  ['yesterday 6pm', '2027-01-25T18:00:59'],
  ['today 12:15 am', '2027-01-26T00:15:59'],
  ['last friday', '2027-01-22T23:59:59'],
  ['3 days ago', '2027-01-23T10:00'],
  ['2h ago', '2027-01-26T08:00'],
  ['now', '2027-01-26T10:00'],
  ['an hour ago', '2027-01-26T09:00'],
  ['2 months ago', '2026-11-26T10:00'],
  ['tuesday', '2027-01-26T23:59:59'],
  ['Tue 9:00', '2027-01-26T09:00:59'],
  ['last tuesday', '2027-01-19T23:59:59'],
  ['18:00 sat', '2027-01-23T18:00:59'],
  ['yesterday at noon', '2027-01-25T12:00:59'],
  ['Dec 31', '2026-12-31T23:59:59'],
  ['Jan 26', '2027-01-26T23:59:59'],
  ['Jan 27', '2026-01-27T23:59:59'],
  ['Feb 29', '2024-02-29T23:59:59'],
  ['December 31st, 2026', '2026-12-31T23:59:59'],
  ['Dec 31 14:12', '2026-12-31T14:12:59'],
  ['Mar  5  2026', '2026-03-05T23:59:59'],
  [' 5. Mär 2026 ', '2026-03-05T23:59:59'],
  ['31.12.2026', '2026-12-31T23:59:59'],
  ['1.2.26', '2026-02-01T23:59:59'],
  ['31.12. 8:00', '2026-12-31T08:00:59'],
  ['12/31/2026', '2026-12-31T23:59:59'],
  ['31/12/26', '2026-12-31T23:59:59'],
  ['01/01/2027', '2027-01-01T23:59:59'],
  ['20270120T020000Z', '2027-01-20T02:00:00Z'],
  ['2027-01-20 02:00:00 local time', '2027-01-20T02:00:00'],
  ['2099-01-01', '2099-01-01T23:59:59'],
  ['Thu Mar  5 02:07:09 PM CET 2026', '2026-03-05T13:07:09Z'],
  ['Thu  5 Mar 14:07:09 GMT 2026', '2026-03-05T14:07:09Z'],
  ['Do 5. Mär 14:07:09 CET 2026', '2026-03-05T13:07:09Z'],
])('on a Tuesday, %j reaches up to %s', (word, latest) => {
  expect(read(word)).toBe(local(latest));
});

test.each([
  ['01/02/2026', 'could mean 2026-02-01 or 2026-01-02'],
  ['25/12/26', 'could mean 2026-12-25 or 2025-12-26'],
  ['1M ago', 'minutes (m) or months (mo)'],
  ['31 February', 'no such day'],
  ['2027-02-30', 'no such day'],
  ['31.12.99', 'no such day'],
  ['Mon Dec 31 2026', '2026-12-31 is another weekday'],
  ['25:00', 'no such hour'],
  ['13pm', 'no such hour'],
  ['Dec 31 14:00 IST', 'IST is not the local zone'],
  ['Dec 31 14:00 CST', 'CST is not the local zone'],
  ['2026-10-25 02:30', '2026-10-25T00:30:00.000Z or 2026-10-25T01:30:00.000Z'],
  ['2026-03-29 02:30', 'set forward'],
  ['999999999w ago', 'out of range'],
  ...[
    '',
    '5',
    'daily',
    'tomorrow',
    'Dec 31 x',
    'now x',
    '2026-12-31 14:00 UTC UTC',
    '9:00 10:00',
  ].map((word) => [word, 'no known form']),
])('in Berlin, %j is refused with "%s"', (word, cause) => {
  useZone('Europe/Berlin');
  expect(() => read(word)).toThrow(cause);
});

test('a month before March 31 is the end of February', () => {
  expect(read('1 month ago', new Date('2027-03-31T10:00'))).toBe(local('2027-02-28T10:00'));
});

test('the time that mirrorctl prints is read as that time', () => {
  useZone('Asia/Kathmandu');
  expect(read(formatLocalTime(new Date(1_790_000_000_000)))).toBe(1_790_000_000_000);
});

// The first two are 02:30 of the same night.
test.each([
  ['Europe/Berlin', 1_792_888_200],
  ['Europe/Berlin', 1_792_891_800],
  ['Asia/Kolkata', 1_790_000_000],
  ['Europe/Dublin', 1_790_000_000],
  ['Asia/Shanghai', 1_790_000_000],
  ['America/Sao_Paulo', 1_790_000_000],
])('in %s, the outputs of date for %i are read as that second', (zone, seconds) => {
  useZone(zone);
  for (const form of [[], ['-R'], ['-u'], ['-Iseconds'], ['-Ins'], ['--rfc-3339=ns'], ['+@%s']]) {
    const env = { ...process.env, LC_ALL: 'C' };
    const text = execFileSync('date', ['-d', `@${seconds}`, ...form], { env, encoding: 'utf8' });
    expect(read(text), text).toBe(seconds * 1000);
  }
});

test.each([
  ['monthly', '30d'],
  ['2 Weeks', '14d'],
  ['1m', '1m'],
])('the period %j is stored as %s, which earlier versions read', (typed, stored) => {
  expect(checkSetting(['backup-every', typed], '', String)).toEqual(['backup-every', stored]);
});

test('where the system has other zone rules than Node.js, a day is that of the system, and a clock needs a zone', () => {
  useZone('America/Phoenix');
  const zones = scratchDirectory();
  execFileSync('/usr/sbin/zic', ['-d', zones, '-'], { input: 'Zone America/Phoenix -6 - XST\n' });
  vi.stubEnv('TZDIR', zones);
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(() => read('2027-01-20 12:00')).toThrow('add -06:00');
  expect(read('2027-01-20 12:00:00 -06:00')).toBe(local('2027-01-20T18:00Z'));
  expect(read('2027-01-20 12:00:00 XST')).toBe(local('2027-01-20T18:00Z'));
  expect(read('2027-01-20')).toBe(local('2027-01-21T05:59:59Z'));
  const justAfterMidnight = new Date('2027-01-21T06:30Z');
  expect(read('yesterday', justAfterMidnight)).toBe(local('2027-01-21T05:59:59Z'));
});

test.each([
  ['2027-01-20 12:00:00 +01:00', 0],
  ['2027-01-20', 1],
  ['2027-01-20 12:00 MST', 1],
  ['yesterday', 2],
])('%s starts `date` once for each moment whose local zone matters', (word, count) => {
  useZone('America/Phoenix');
  const directory = scratchDirectory();
  writeFileSync(`${directory}/calls`, '');
  const script = `#!/bin/sh\nprintf x >>${directory}/calls\nexec /bin/date "$@"\n`;
  writeFileSync(`${directory}/date`, script, { mode: 0o755 });
  vi.stubEnv('PATH', directory);
  onTestFinished(() => void vi.unstubAllEnvs());
  read(word);
  expect(readFileSync(`${directory}/calls`)).toHaveLength(count);
});
