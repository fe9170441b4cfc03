import { expect, test } from 'vitest';
import { BackupsPanel } from '../../../src/tui/panels/backups-panel.tsx';
import { dashboardIn, textOfPanel } from '../render-dashboard.tsx';

const inHours = (hours: number) => new Date(Date.now() + hours * 3_600_000).toISOString();
const BACKUP = {
  directory: '/backup',
  everySeconds: 86_400,
  dueAt: inHours(5.5),
  verifyDueAt: null,
  overdue: false,
  running: false,
  lastSuccess: { directory: '/backup', name: 'one', at: '', ageSeconds: 7300 },
  lastFailure: null,
  failures: [],
};

const linesOf = (status: object, height: number) =>
  textOfPanel(BackupsPanel, dashboardIn({ status }), 32, height).replaceAll(/ +/g, ' ').split('\n');

test('the panel shows the last and the next backup and check', () => {
  const checkSchedule = { ageSeconds: 200, dueAt: null, everySeconds: null, lastCompleteAt: '' };
  expect(linesOf({ backup: BACKUP, checkSchedule }, 5)).toEqual([
    'last backup 2 hours ago',
    'next backup in 5 hours',
    'last check 3 min ago',
    'next check not scheduled',
    'directory /backup',
  ]);
});

test('the reason of a failure is visible in the smallest panel', () => {
  const failures = [{ task: 'create', message: 'no space left on the device' }];
  expect(linesOf({ backup: { ...BACKUP, failures } }, 3).slice(1)).toEqual([
    'job failed no space left on',
    ' the device',
  ]);
});

test('the cause of a failure comes before the path of its file', () => {
  const message = 'cannot use /mnt/backups/of/m0/.part: no space left on device (ENOSPC)';
  const failures = [{ task: 'create', message }];
  expect(linesOf({ backup: { ...BACKUP, failures } }, 3)[1]).toBe('job failed no space left on');
});
