import { expect, test } from 'vitest';
import type { Question, Traffic } from '../../../src/nbd/reconnect/silence-rules.ts';
import { SilenceRules } from '../../../src/nbd/reconnect/silence-rules.ts';

const IDLE: Traffic = {
  attachment: 1,
  receivedBytes: 0,
  acknowledgedBytes: 0,
  hasBacklog: false,
  isReachable: true,
};

function attached(isForeign: boolean): SilenceRules {
  const rules = new SilenceRules(isForeign);
  rules.tick(0, IDLE);
  return rules;
}

/** Returns the questions of three seconds. */
function run(rules: SilenceRules, change: (tick: number) => Partial<Traffic>): Question[] {
  const ticks = Array.from({ length: 30 }, (_, tick) => ({ ...IDLE, ...change(tick + 1) }));
  return ticks.flatMap((traffic) => rules.tick(100, traffic) ?? []);
}

test('a server that sends data is not asked', () => {
  const rules = attached(false);
  expect(run(rules, (tick) => ({ receivedBytes: tick }))).toEqual([]);
  expect(rules.silentMs).toBe(0);
});

test('a quiet server is asked for a greeting each second, which ends its silence', () => {
  const rules = attached(false);
  expect(run(rules, () => ({}))).toEqual(['greeting', 'greeting', 'greeting']);
  expect(rules.silentMs).toBe(3_000);
  rules.greeted(1);
  expect(rules.silentMs).toBe(0);
});

test('acknowledgements count only while they reduce a backlog', () => {
  const [stopped, full, slow] = [attached(false), attached(false), attached(false)];
  run(stopped, (tick) => ({ acknowledgedBytes: tick }));
  run(full, () => ({ hasBacklog: true }));
  run(slow, (tick) => ({ acknowledgedBytes: tick, hasBacklog: true }));
  expect([stopped.silentMs, full.silentMs, slow.silentMs]).toEqual([3_000, 3_000, 0]);
});

test('another server is asked with a read before a greeting', () => {
  const rules = attached(true);
  rules.greeted(1);
  expect(run(rules, () => ({})).slice(0, 2)).toEqual(['read', 'greeting']);
  expect(rules.silentMs).toBe(3_000);
});

test('another server that accepts no second connection is silent only with its host', () => {
  const rules = attached(true);
  rules.greeted(null);
  expect([run(rules, () => ({})), rules.silentMs]).toEqual([[], 0]);
  run(rules, () => ({ isReachable: false }));
  expect(rules.silentMs).toBe(3_000);
});
