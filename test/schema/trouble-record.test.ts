import { expect, test } from 'vitest';
import {
  isRetryDue,
  needsAlert,
  withIncident,
  withUndelivered,
} from '../../src/schema/trouble-record.ts';

const DAY = 86_400_000;
const CRASH = { kind: 'crash', path: null, count: 1, at: '', text: 'crashed' } as const;

test('a thousand crashes in a row are ten alerts, and the rest is one a day later', () => {
  let known = [];
  const alerted: number[] = [];
  for (let second = 0; second < 1000; second += 1) {
    known = withIncident(known, CRASH);
    if (!needsAlert(known[0], second * 1000)) continue;
    alerted.push(known[0].count);
    known = [{ ...known[0], alertedCount: known[0].count, alertedAtMs: second * 1000 }];
  }
  expect(alerted).toEqual([1, 2, 4, 8, 16, 32, 64, 128, 256, 512]);
  expect(needsAlert(known[0], 2 * DAY)).toBe(true);
});

test('months of reminders displace neither the first bad news nor the latest alert', () => {
  const alert = (atMs: number, health: string, reason: string) => ({
    ...{ atMs, health, text: '', fields: { reason }, deliveredTo: [] },
  });
  let known = [alert(0, 'degraded', 'change'), alert(1, 'failed', 'change')];
  for (let day = 2; day < 200; day += 1)
    known = withUndelivered(known, alert(day, 'failed', 'reminder'));
  known = withUndelivered(known, alert(200, 'ok', 'change'));
  expect(known).toHaveLength(64);
  expect([known[0].atMs, known[1].atMs, known.at(-1).atMs]).toEqual([0, 1, 200]);
});

test('a hook that always fails is tried seldom, but at least daily', () => {
  const trouble = { undelivered: [{ atMs: 0 }], triedAtMs: 0 };
  const triesOnDay = Array(30).fill(0);
  for (let nowMs = 0; nowMs < 30 * DAY; nowMs += 300_000) {
    if (!isRetryDue(trouble, nowMs)) continue;
    trouble.triedAtMs = nowMs;
    triesOnDay[Math.floor(nowMs / DAY)] += 1;
  }
  expect(triesOnDay[0]).toBeLessThan(30);
  expect(triesOnDay.slice(10)).toEqual(Array(20).fill(1));
});
