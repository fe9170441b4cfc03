import { expect, test } from 'vitest';
import { NO_BACKUPS } from '../../src/schema/backup-record.ts';
import { settingsOf } from '../../src/schema/settings/setting-rules.ts';
import { describeBackups, withReport } from '../../src/status/backup-schedule.ts';

const [HOUR, DAY] = [3_600_000, 86_400_000];
const START = 1000 * DAY;
const settings = settingsOf(
  Object.entries({ backups: 'on', 'backup-to': '/b', 'check-every': '30d' }),
);
const REPORT = { directory: '/b', task: 'create', made: null, failure: null };
const FAILURE = { message: 'full', advice: [] };

const made = (record, atMs, name = 'a', previous = null) =>
  withReport(record, { ...REPORT, made: { name, previous, startedMs: atMs } }, atMs + HOUR);
const statusAt = (record, nowMs, sinceMs = START) =>
  describeBackups({ record, settings, isReadOnly: false, running: false, sinceMs }, nowMs);
const dueMs = (...words) => Date.parse(statusAt(...words).dueAt);
const FIRST = made(NO_BACKUPS, START);

test('a backup is due a period after the start of the last one, and overdue half a period later', () => {
  expect(dueMs(NO_BACKUPS, START)).toBe(START);
  expect(dueMs(FIRST, START + HOUR)).toBe(START + DAY);
  expect([35, 37].map((hours) => statusAt(FIRST, START + hours * HOUR).overdue)).toEqual([
    false,
    true,
  ]);
});

test('a missed job is due at the activation, and overdue only if an earlier one has tried it', () => {
  const now = START + 9 * DAY;
  expect(dueMs(FIRST, now, now)).toBeLessThan(now);
  expect(statusAt(FIRST, now, now).overdue).toBe(false);
  const pending = { directory: '/b', sinceMs: now - DAY };
  expect(statusAt({ ...FIRST, pending }, now, now).overdue).toBe(true);
});

test('a backup with a time in the future delays no other one', () => {
  const now = START - 9 * DAY;
  expect([dueMs(FIRST, now), dueMs(NO_BACKUPS, now)]).toEqual([now, now]);
});

test('a job that fails is repeated after a minute, and at last each hour', () => {
  let record = FIRST;
  for (const minutes of [1, 2, 4, 8, 16, 32, 60, 60]) {
    record = withReport(record, { ...REPORT, failure: FAILURE }, START + DAY);
    expect(dueMs(record, START + DAY)).toBe(START + DAY + minutes * 60_000);
  }
  expect(made(record, START + DAY)).toMatchObject({ failures: [], lastFailure: { count: 8 } });
});

test('each of two disks that take turns is verified', () => {
  let record = NO_BACKUPS;
  const verified = [];
  for (let day = 0; day < 40; day += 1) {
    const now = START + day * DAY + 2 * HOUR;
    record = made(record, START + day * DAY, `${day}`, day < 2 ? null : `${day - 2}`);
    if (Date.parse(statusAt(record, now).verifyDueAt) > now) continue;
    record = withReport(record, { ...REPORT, task: 'verify' }, now);
    verified.push(day);
  }
  expect(verified).toEqual([30, 31]);
});

test('a backup does not end a failed verification, but lets it be repeated', () => {
  const damaged = withReport(FIRST, { ...REPORT, task: 'verify', failure: FAILURE }, START + DAY);
  const { failures, verifyDueAt } = statusAt(made(damaged, START + DAY, 'b', 'a'), START + 2 * DAY);
  expect([failures.length, Date.parse(verifyDueAt)]).toEqual([1, START + DAY + HOUR]);
});
