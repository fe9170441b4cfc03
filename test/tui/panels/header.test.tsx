import { expect, test } from 'vitest';
import { command, formatAdvice, type Step, step } from '../../../src/core/advice.ts';
import { MirrorError } from '../../../src/core/errors.ts';
import { describeAdvice } from '../../../src/schema/status/advice-step.ts';
import { STEP_COLUMNS_MAX, TEXT_COLUMNS_MAX } from '../../../src/status/verdict/verdict-words.ts';
import { advisedActions } from '../../../src/tui/actions/advised-actions.ts';
import { Alert, Header } from '../../../src/tui/panels/header.tsx';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { dashboardIn, textOf } from '../render-dashboard.tsx';
import { ScriptedDirectory } from '../scripted-directory.ts';

const headerOf = (...state: Parameters<typeof dashboardIn>) =>
  textOf(<Header dashboard={dashboardIn(...state)} />);
const alertOf = (...state: Parameters<typeof dashboardIn>) =>
  textOf(<Alert dashboard={dashboardIn(...state)} />).split('\n');

const RECOVERING = {
  health: 'degraded',
  activity: 'recovering',
  recovery: {
    ...RUNNING.recovery,
    ...{ active: true, doneRegions: 64, bytesPerSecond: 2 ** 20, etaSeconds: 32 },
  },
} as const;

test('the header shows name, health, activity and progress', () => {
  expect(headerOf()).toMatch(/^ mirrorctl {2}m0 {2}OK {2}=+ {2}100 % in sync {2}latency –$/);
});

test('the header shows speed and time left during recovery', () => {
  expect(headerOf({ status: RECOVERING })).toMatch(
    /DEGRADED, recovering {2}=+-+ {2}50\.0 % {2}1 MiB\/s {2}0:00:32 left {2}latency –$/,
  );
});

test('the header omits the time left while there is no estimate', () => {
  const recovery = { ...RECOVERING.recovery, etaSeconds: null };
  expect(headerOf({ status: { ...RECOVERING, recovery } })).toMatch(/ 1 MiB\/s {2}latency –$/);
});

test('a demonstration does not say READ-ONLY, although it has no keys that change the mirror', () => {
  expect(headerOf({}, { readOnly: true, isDemo: true })).toMatch(/ latency –$/);
});

test('a narrow header omits the speed, but not the latency or why keys are missing', () => {
  const dashboard = dashboardIn(
    { status: { ...RECOVERING, name: 'a-long-name' } },
    { readOnly: true },
  );
  dashboard.resize(76, 20);
  expect(textOf(<Header dashboard={dashboard} />)).toMatch(
    /^ a-long-name {2}DEGRADED, recovering {2}=+-+ {2}50\.0 % {2}latency – {3}READ-ONLY$/,
  );
});

test('the header names the mirror before the engine has answered', () => {
  expect(headerOf({ status: null })).toBe(' mirrorctl  m0  connecting');
});

test('the header shows why the screen is not up to date or keys are missing', () => {
  const dashboard = dashboardIn({ connection: 'failed' }, { readOnly: true });
  dashboard.setFrozen(true);
  dashboard.setSlow(true);
  expect(textOf(<Header dashboard={dashboard} />)).toMatch(
    / NO ANSWER, FROZEN, READ-ONLY, SLOW \d+ KiB$/,
  );
  const recording = { name: 'm0', kind: 'replay', open: () => expect.fail('opened') } as const;
  expect(headerOf({}, {}, recording)).toMatch(/ REPLAY$/);
});

test('the alert shows the clients if every region is in sync', () => {
  expect(alertOf()).toEqual([
    ' All data is safe on a.img and b.img.',
    ' -> 1 client connected to nbd+unix:///m0?socket=/run/m0.nbd',
  ]);
});

test('the alert shows the last check and a failed hook within 80 columns', () => {
  const checkSchedule = { lastCompleteAt: '', ageSeconds: 3e5, everySeconds: null, dueAt: null };
  const failure = { at: '', reason: 'exit code 1' };
  const hooks = [{ event: 'mismatch', command: 'false', runningSeconds: null, failure }];
  const [line] = alertOf({ status: { checkSchedule, hooks } });
  expect(line).toBe(
    ' All data is safe on a.img and b.img.  a hook has failed; last check 3 days ago',
  );
});

function troubled(text: string, ...steps: Step[]) {
  const advice = describeAdvice(steps);
  const verdict = { ...RUNNING.verdict, text, step: advice[0]?.text ?? 'nothing to do' };
  const attention = { status: 'the cause', action: formatAdvice(steps) };
  return { health: 'degraded', verdict, attention, advice } as const;
}

const GONE = 'b.img is gone. All data is safe on a.img.';
const CLEAR = command`mirrorctl leg clear m0 1`;

test('the alert shows the verdict, for how long it has lasted, and its step', () => {
  expect(alertOf({ status: troubled(GONE, step('put it back')), alarmSince: 0.001 })).toEqual([
    expect.stringMatching(
      /^ b\.img is gone\. All data is safe on a\.img\. {2}noticed \d+ (s|min|h) ago$/,
    ),
    ' -> put it back   Press w for details.',
  ]);
});

test.each([
  ['Press ! to do it, w for details.', troubled(GONE, step('', CLEAR))],
  [
    'Or press ! for leg clear, w for details.',
    troubled(GONE, step('put it back'), step('', CLEAR)),
  ],
  [
    'Press ! for leg clear, w for details.',
    {
      ...troubled(GONE, step('a sentence that leaves no room for its command. '.repeat(3), CLEAR)),
      verdict: { ...RUNNING.verdict, step: 'remove the cause' },
    },
  ],
  ['Press p to pause, w for details.', { ...troubled(GONE), ...RECOVERING }],
])('the alert names the key: %s', (keys, status) => {
  const [, line] = alertOf({ status }, { directory: new ScriptedDirectory([]) });
  expect(line).toBe(` -> ${status.verdict.step}   ${keys}`);
});

test('a mirror whose daemon is silent is not offered an activation', () => {
  const status = { ...troubled(GONE, step('wait')), active: false, problems: ['daemon-silent'] };
  const [, line] = alertOf({ status }, { directory: new ScriptedDirectory([]) });
  expect(line).toBe(' -> wait   Press w for details.');
});

const failure = (message, hint) => new MirrorError('ENGINE_UNREACHABLE', message, {}, hint);

test('the advice of a connection that has failed is a key away', () => {
  const connectionError = failure('x', [step('', command`mirrorctl status m0`)]);
  const snapshot = { connection: 'failed', connectionError };
  const [, line] = alertOf(snapshot, { directory: new ScriptedDirectory([]) });
  expect(line).toBe(' -> mirrorctl status m0   Press ! to do it, w for details.');
});

test('a connection that has failed is no reason to activate, if the files would show that', () => {
  const [directory, connectionError] = [new ScriptedDirectory([]), failure('x', 'y')];
  const source = { name: 'm0', kind: 'live', open: () => {}, readStored: async () => null };
  const snapshot = { connection: 'failed', connectionError, status: null };
  expect(advisedActions(dashboardIn(snapshot, { directory }, source))).toEqual([]);
});

test('the longest verdict and step leave room for the key in 80 columns', () => {
  const [text, next] = ['t'.repeat(TEXT_COLUMNS_MAX), 's'.repeat(STEP_COLUMNS_MAX)];
  const dashboard = dashboardIn({ status: troubled(text, step(next)), alarmSince: 0.001 });
  dashboard.resize(80, 24);
  expect(textOf(<Alert dashboard={dashboard} />)).toBe(` ${text}\n -> ${next}  [w]`);
});

test('the alert shows why the engine does not answer', () => {
  const connectionError = failure('m0 is not active', 'start it');
  expect(alertOf({ connection: 'failed', connectionError })).toEqual([
    ' m0 is not active. It is not known whether the data is safe.  this is its last known state',
    ' -> start it   Press w for details.',
  ]);
});

test('a message does not hide the problem', () => {
  const attention = { status: 'b.img is missing', action: 'attach its disk' };
  const dashboard = dashboardIn({ status: { attention } });
  const before = textOf(<Alert dashboard={dashboard} />);
  dashboard.showMessage('m0: recovery paused');
  expect(textOf(<Alert dashboard={dashboard} />)).toBe(before);
});

test('the header of a healthy mirror has the age of its last backup', () => {
  const backup = { lastSuccess: { ageSeconds: 7200 }, failures: [], running: true };
  expect(alertOf({ status: { backup } })[0]).toContain('backup 2 hours ago, job running');
});

test('a mirror that may be active on another machine is not offered an activation', () => {
  const status = { active: false, unknown: ['active'] };
  expect(advisedActions(dashboardIn({ status }, { directory: new ScriptedDirectory([]) }))).toEqual(
    [],
  );
});

test('the header has no full bar beside a problem', () => {
  expect(headerOf({ status: { health: 'degraded' } })).toMatch(/DEGRADED {2}latency/);
});

test('the header shows how far a paused check has come', () => {
  const check = { state: 'paused', firstRegion: 0, nextRegion: 31, endRegion: 100 };
  const counts = { comparedRegions: 31, skippedRegions: 0 };
  const dashboard = dashboardIn({ status: { check: { ...check, ...counts } } });
  dashboard.resize(80, 24);
  expect(textOf(<Header dashboard={dashboard} />)).toMatch(
    /=+-+ {2}31\.0 % checked, paused {2}lat/,
  );
});
