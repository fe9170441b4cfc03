/** The dashboard does not report as absent what it does not know. */
import { expect, test } from 'vitest';
import type { MirrorStatus } from '../../src/schema/status/mirror-status.ts';
import { conditionOf } from '../../src/tui/mirror-condition.ts';
import { formatLegsFooter } from '../../src/tui/panels/legs-panel.tsx';
import { RecoveryPanel } from '../../src/tui/panels/recovery-panel.tsx';
import { RUNNING } from '../schema/status/mirror-status-example.ts';
import { dashboardIn, textOfPanel } from './render-dashboard.tsx';

const UNREACHED: MirrorStatus = {
  ...RUNNING,
  active: false,
  health: 'unknown',
  recovery: { ...RUNNING.recovery, doneRegions: null },
  unknown: ['active'],
};

test('a mirror whose etcd does not answer may be active elsewhere', () => {
  expect(conditionOf(UNREACHED, true).text).toBe('UNKNOWN, not active here');
});

test('without an answer, the recovery panel has neither an inactive mirror nor 0 regions', () => {
  const text = textOfPanel(RecoveryPanel, dashboardIn({ status: UNREACHED }), 50, 6);
  expect(text).toContain(' –\nthe daemon does not answer');
});

test('a last check that is unknown is not called missing', () => {
  const status: MirrorStatus = {
    ...RUNNING,
    attention: { status: 'the last check is unknown', action: '' },
    checkSchedule: { lastCompleteAt: null, ageSeconds: null, everySeconds: 60, dueAt: null },
    unknown: ['checkSchedule.lastCompleteAt'],
  };
  const props = { dashboard: dashboardIn(), status, width: 50, height: 6 };
  expect(formatLegsFooter(props)).toBe('last check unknown');
});
