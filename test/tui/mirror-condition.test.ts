import { expect, test } from 'vitest';
import { formatLegState } from '../../src/status/format-activity.ts';
import { conditionOf, meaningOfLeg } from '../../src/tui/mirror-condition.ts';
import { RUNNING } from '../schema/status/mirror-status-example.ts';

const recovering = { ...RUNNING, health: 'degraded', activity: 'recovering' } as const;

test('a mirror that only recovers has the same word as in status and events', () => {
  const attention = { status: '128 regions out of sync, recovery is running', action: '' };
  expect(conditionOf({ ...recovering, attention })).toEqual({
    word: 'DEGRADED',
    text: 'DEGRADED, recovering',
    meaning: 'warning',
  });
});

test('a mirror that recovers and needs an action is degraded', () => {
  const attention = { status: 'leg b.img: write-failed', action: 'check b.img' };
  expect(conditionOf({ ...recovering, attention })).toEqual({
    word: 'DEGRADED',
    text: 'DEGRADED, recovering',
    meaning: 'warning',
  });
});

test.each([
  ['alive', 'good', {}],
  ['disconnected', 'warning', { works: false, fault: 'disconnected' }],
  ['stalled', 'warning', { works: false, fault: 'stalled' }],
  ['unknown', 'faint', { state: 'unknown', works: null }],
  ['unusable', 'bad', { state: 'unknown', works: false, fault: 'gone' }],
  ['failing', 'bad', { state: 'write-failed', works: false, fault: 'failed' }],
])('a leg that is %s has the colour %s', (word, meaning, facts) => {
  const leg = { ...RUNNING.legs[0], ...facts };
  expect([formatLegState(leg), meaningOfLeg(leg)]).toEqual([word, meaning]);
});
