import { expect, test } from 'vitest';
import type { HealthSample } from '../../src/schema/alert-rule.ts';
import { AlertRule } from '../../src/schema/alert-rule.ts';

const [SECOND, MINUTE, HOUR, DAY] = [1000, 60_000, 3_600_000, 86_400_000];
const OK: HealthSample = { health: 'ok', problems: [], healing: [] };
const without = (...problems: string[]): HealthSample => ({ ...OK, health: 'degraded', problems });
const copyingTo = (...healing: string[]): HealthSample => ({ ...OK, health: 'degraded', healing });

/** A daemon in virtual time. */
class Daemon {
  nowMs = 1000 * DAY;
  #rule = new AlertRule();
  #last: Parameters<AlertRule['look']>[0] = null;

  /** Returns the alerts of that time. */
  sees(seen: HealthSample, forMs: number, isLast = false): string[] {
    const alerts: string[] = [];
    const stepMs = Math.max(250, forMs / 5000);
    for (const end = this.nowMs + forMs; this.nowMs < end; this.nowMs += stepMs) {
      const reason = this.#rule.look(this.#last, seen, this.nowMs, isLast);
      if (reason === null) continue;
      this.#last = { ...seen, atMs: this.nowMs };
      alerts.push(`${reason} ${seen.health}`);
    }
    return alerts;
  }

  restart(): void {
    this.#rule = new AlertRule();
  }
}

test('a healthy mirror is silent, also at activations and after a short copy', () => {
  const daemon = new Daemon();
  expect(daemon.sees(OK, 3 * DAY)).toEqual([]);
  daemon.restart();
  expect([...daemon.sees(copyingTo('b'), SECOND), ...daemon.sees(OK, DAY)]).toEqual([]);
});

test('a loss is one alert, a reminder each day, and one alert when it is over', () => {
  const daemon = new Daemon();
  expect(daemon.sees({ ...without('b'), health: 'failed' }, 500)).toEqual([]);
  expect(daemon.sees(without('b'), MINUTE)).toEqual(['change degraded']);
  expect(daemon.sees({ ...OK, health: 'unknown' }, 5 * SECOND)).toEqual([]);
  expect(daemon.sees(without('b'), 0.99 * DAY)).toEqual([]);
  expect(daemon.sees(without('b'), 2 * DAY)).toEqual(Array(2).fill('reminder degraded'));
  daemon.sees(without('b'), DAY / 2);
  expect(daemon.sees(copyingTo('b'), 10 * MINUTE)).toEqual([]);
  expect(daemon.sees(OK, 3 * DAY)).toEqual(['change ok']);
});

test('a further loss is an alert, but not each failed attempt to recover a leg', () => {
  const daemon = new Daemon();
  daemon.sees(without('b'), MINUTE);
  expect([...daemon.sees(copyingTo('b'), SECOND), ...daemon.sees(without('b'), MINUTE)]).toEqual(
    [],
  );
  expect(daemon.sees(without('b', 'c'), MINUTE)).toEqual(['change degraded']);
  expect(daemon.sees(without('c'), SECOND)).toEqual([]);
  expect(daemon.sees(without('b', 'c'), MINUTE)).toEqual(['change degraded']);
  expect(daemon.sees(copyingTo('b', 'c'), 10 * MINUTE)).toEqual([]);
  expect(daemon.sees(without('c'), MINUTE)).toEqual(['change degraded']);
});

test.each([
  ['is in sync again each time', [[OK, MINUTE]]],
  ['never catches up', [[copyingTo('b'), 5 * MINUTE]]],
  [
    'needs minutes to catch up',
    [
      [copyingTo('b'), 5 * MINUTE],
      [OK, 10 * MINUTE],
    ],
  ],
])('a leg that keeps failing, and %s, is reported three times', (_, between) => {
  const daemon = new Daemon();
  const flap = (): string[] => [
    ...daemon.sees(without('b'), 2 * SECOND),
    ...between.flatMap(([seen, forMs]) => daemon.sees(seen, forMs)),
  ];
  const alerts = Array.from({ length: 50 }, flap).flat();
  expect(alerts.filter((alert) => alert === 'change degraded')).toHaveLength(3);
  expect(alerts.at(-1)).toBe('change degraded');
  expect(daemon.sees(OK, 2 * HOUR)).toEqual(['change ok']);
  expect([...daemon.sees(without('b'), MINUTE), ...daemon.sees(OK, MINUTE)]).toEqual([
    'change degraded',
    'change ok',
  ]);
});

test('a leg that keeps failing hides no other problem, and other problems do not add up', () => {
  const daemon = new Daemon();
  const lose = (...legs: string[]): string[] => [
    ...daemon.sees(without(...legs), MINUTE),
    ...daemon.sees(OK, MINUTE),
  ];
  expect(['a', 'b', 'c', 'd'].flatMap((leg) => lose(leg))).toHaveLength(8);
  expect([...lose('b'), ...lose('b'), ...lose('b')]).toHaveLength(3);
  expect(daemon.sees(without('c'), MINUTE)).toEqual(['change degraded']);
  expect(daemon.sees(without('b', 'c'), MINUTE)).toEqual(['change degraded']);
  expect(daemon.sees({ ...without('b', 'c'), health: 'failed' }, MINUTE)).toEqual([
    'change failed',
  ]);
});

test('an outage that keeps returning is reported three times, also if its problem has no name', () => {
  const daemon = new Daemon();
  const flap = (): string[] => [
    ...daemon.sees({ ...OK, health: 'failed' }, MINUTE),
    ...daemon.sees(OK, MINUTE),
  ];
  expect(Array.from({ length: 20 }, flap).flat()).toHaveLength(5);
  expect(daemon.sees(OK, HOUR)).toEqual(['change ok']);
});

test('an activation reports a mirror that is not healthy, or healthy again', () => {
  const daemon = new Daemon();
  daemon.sees(without('b'), MINUTE);
  daemon.restart();
  expect(daemon.sees(without('b'), MINUTE)).toEqual(['change degraded']);
  daemon.restart();
  expect(daemon.sees(OK, MINUTE)).toEqual(['change ok']);
});

test('a loss just before the deactivation is reported', () => {
  expect(new Daemon().sees(without('b'), 1, true)).toEqual(['change degraded']);
});

test('a clock that is set back does not end the reminders', () => {
  const daemon = new Daemon();
  daemon.sees(without('b'), MINUTE);
  daemon.nowMs -= 365 * DAY;
  expect(daemon.sees(without('b'), 1.5 * DAY)).toEqual(Array(2).fill('reminder degraded'));
});

test('requests that wait during an election are no alert, but a longer wait is', () => {
  const daemon = new Daemon();
  const waiting: HealthSample = { ...OK, health: 'failed', mayPass: true };
  daemon.sees(OK, MINUTE);
  expect([...daemon.sees(waiting, 8 * SECOND), ...daemon.sees(OK, MINUTE)]).toEqual([]);
  expect(daemon.sees(waiting, 11 * SECOND)).toEqual(['change failed']);
});

test.each([OK, without('b')])(
  'a risk has reminders and an all-clear while the health is $health',
  (rest) => {
    const daemon = new Daemon();
    const atRisk = { ...rest, problems: [...rest.problems, 'risk no-standby '] };
    daemon.sees(rest, MINUTE);
    expect(daemon.sees(atRisk, 1.5 * DAY)).toEqual([
      `change ${rest.health}`,
      `reminder ${rest.health}`,
    ]);
    expect(daemon.sees(rest, MINUTE)).toEqual([`change ${rest.health}`]);
  },
);

const [LEG, MEMBER, STANDBY] = ['loss of b', 'risk etcd-member-dead b', 'risk no-standby '];
const WHOLE = { ...OK, absence: { problems: [], isPlanned: false } };

/** What the active machine sees while another one goes away for `awayMs`, and returns. */
function absence(daemon, awayMs, isPlanned) {
  const sees = (health, problems, forMs) =>
    daemon.sees({ ...OK, health, problems, absence: { problems, isPlanned } }, forMs);
  return [
    ...sees('degraded', [LEG], 10 * SECOND),
    ...sees('degraded', [LEG, MEMBER], 8 * SECOND),
    ...sees('degraded', [LEG, MEMBER, STANDBY], awayMs),
    ...sees('degraded', [LEG, STANDBY], 5 * SECOND),
    ...sees('unknown', [STANDBY], 2 * SECOND),
    ...sees('degraded', [STANDBY], 20 * SECOND),
    ...sees('ok', [STANDBY], 20 * SECOND),
    ...daemon.sees(WHOLE, 10 * MINUTE),
  ];
}

test.each([
  ['dies', 2, false, ['change degraded', 'change ok']],
  ['reboots', 5, true, []],
  ['shuts down for longer', 30, true, ['change degraded', 'change ok']],
])('the alerts for a machine that %s', (_, minutes, isPlanned, alerts) => {
  const daemon = new Daemon();
  daemon.sees(WHOLE, MINUTE);
  expect(absence(daemon, minutes * MINUTE, isPlanned)).toEqual(alerts);
  // Likewise if this machine has just got the mirror from it.
  daemon.restart();
  expect(absence(daemon, minutes * MINUTE, isPlanned)).toEqual(alerts);
});

test('a moment in which etcd does not tell of the reboot is no alert', () => {
  const daemon = new Daemon();
  const away = (isPlanned) => ({ ...without(LEG), absence: { problems: [LEG], isPlanned } });
  const alerts = [false, true, true, true, false, true].flatMap((isPlanned) =>
    daemon.sees(away(isPlanned), 10 * SECOND),
  );
  expect(alerts).toEqual([]);
});

test('a reboot delays no other alert', () => {
  const daemon = new Daemon();
  const rebooting = { ...without(LEG), absence: { problems: [LEG], isPlanned: true } };
  expect(daemon.sees(rebooting, MINUTE)).toEqual([]);
  expect(daemon.sees({ ...rebooting, problems: [LEG, 'bytes'] }, 2 * SECOND)).toHaveLength(1);
  expect(daemon.sees({ ...rebooting, health: 'failed' }, 3 * SECOND)).toEqual(['change failed']);
});
