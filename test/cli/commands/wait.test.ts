import { expect, test } from 'vitest';
import { MirrorError } from '../../../src/core/errors.ts';
import type { MirrorStatus } from '../../../src/schema/status/mirror-status.ts';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { HOME } from '../../state-dir/example-definition.ts';
import { Bench } from '../run-command.ts';

const SICK: MirrorStatus = {
  ...RUNNING,
  ...{ name: 'home', health: 'degraded', activity: 'recovering', inSyncRegions: 64 },
  recovery: { ...RUNNING.recovery, active: true, doneRegions: 64, etaSeconds: 5 },
};

/** An engine that says these, one after another, and then the last one for ever. */
async function benchWith(...statuses: MirrorStatus[]): Promise<Bench> {
  const bench = new Bench();
  bench.define(HOME);
  let next = 0;
  await bench.engine('home', async () => {
    const status = statuses[Math.min(next, statuses.length - 1)] ?? RUNNING;
    next += 1;
    return { status };
  });
  return bench;
}

test.each<[string, Partial<MirrorStatus>]>([
  ['in-sync', { inSyncRegions: 128 }],
  ['idle', { activity: 'idle' }],
  ['healthy', { health: 'ok' }],
])('wait --until %s returns in that state', async (until, reached) => {
  const bench = await benchWith(SICK, SICK, { ...SICK, ...reached }, RUNNING);
  expect(await bench.run('wait', 'home', '--until', until)).toEqual({
    code: 0,
    out: '',
    aside: `home: waiting until it is ${until}; recovery: 50.0 % of 64 MiB, 0:00:05 to go\n`,
  });
  expect(bench.slept).toHaveLength(2);
});

test('wait returns immediately if the state is reached', async () => {
  const bench = await benchWith(RUNNING);
  const { document } = await bench.json('wait', 'home', '--until', 'healthy');
  expect(document).toEqual({ mirror: 'home', reached: true });
  expect(bench.slept).toEqual([]);
});

test('--progress json prints progress on stderr once a second and at the end', async () => {
  const half = { ...SICK.recovery, bytesPerSecond: 1000 };
  const bench = await benchWith(...Array(7).fill({ ...SICK, recovery: half }), RUNNING);
  const words = ['--until', 'in-sync', '--progress', 'json'];
  const { code, out, aside } = await bench.run('wait', 'home', ...words);
  expect({ code, out }).toEqual({ code: 0, out: '' });
  const reading = { job: 'recovery', subject: 'home', doneBytes: 64 * RUNNING.regionSizeBytes };
  const seen = aside
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(seen).toEqual(Array(3).fill(expect.objectContaining(reading)));
});

test('a timeout reports the progress of recovery', async () => {
  const bench = await benchWith(SICK);
  const { code, aside } = await bench.run('wait', 'home', '--until', 'in-sync', '--timeout', '1');
  expect({ code, aside }).toEqual({
    code: 75,
    aside: expect.stringMatching(
      /^mirrorctl: home is not in-sync after 1 s \[WAIT_TIMED_OUT\]; recovery: 50.0 % of 64 MiB, 0:00:05 to go$/m,
    ),
  });
  expect(bench.slept.reduce((sum, one) => sum + one, 0)).toBe(1000);
});

test('a timeout with a unit is reported in seconds', async () => {
  const bench = await benchWith(SICK);
  const { aside } = await bench.run('wait', 'home', '--until', 'idle', '--timeout', '500ms');
  expect(aside).toContain('after 0.5 s [WAIT_TIMED_OUT]');
});

test('--timeout 0 reads the status once', async () => {
  const bench = await benchWith(SICK);
  expect((await bench.run('wait', 'home', '--until', 'idle', '--timeout', '0')).code).toBe(75);
  expect(bench.slept).toEqual([]);
});

test('a timeout during a pause says so', async () => {
  const bench = await benchWith({ ...SICK, activity: 'paused' });
  const { aside } = await bench.run('wait', 'home', '--until', 'idle', '--timeout', '0.5');
  expect(aside).toContain('recovery is paused: mirrorctl recovery resume home');
});

/** Recovery of the first leg is complete, but the second one is offline. */
const DEGRADED: MirrorStatus = {
  ...SICK,
  ...{ activity: 'idle', recovery: { ...SICK.recovery, active: false, etaSeconds: null } },
  attention: {
    status: 'leg /data/b.img is offline; 64 regions (32 MiB) out of sync',
    action: 'mirrorctl leg clear home 1',
  },
};
const OBSTACLE =
  'home: waiting until it is in-sync; leg /data/b.img is offline; 64 regions (32 MiB) out of sync: mirrorctl leg clear home 1\n';

test('a leg that is offline is named once, with the command that helps', async () => {
  const bench = await benchWith(SICK, ...Array(400).fill(DEGRADED), RUNNING);
  expect(await bench.run('wait', 'home', '--until', 'in-sync')).toEqual({
    ...{ code: 0, out: '' },
    aside: `home: waiting until it is in-sync; recovery: 50.0 % of 64 MiB, 0:00:05 to go\n${OBSTACLE}`,
  });
});

test('on a terminal a bar shows how much is in sync, also while nothing is copied', async () => {
  const bench = await benchWith(...Array(10).fill(DEGRADED), RUNNING);
  bench.stderrIsTerminal = true;
  const { aside } = await bench.run('wait', 'home', '--until', 'in-sync', '--no-color');
  expect(aside.replaceAll(/\n +/g, ' ').startsWith(OBSTACLE.trimEnd())).toBe(true);
  expect(aside).toMatch(/home: waiting {2}━+─+ {2}50\.0 % of 64 MiB/);
});

test('a mirror with an offline leg can be idle', async () => {
  const bench = await benchWith(DEGRADED);
  expect(await bench.run('wait', 'home', '--until', 'idle')).toMatchObject({ code: 0, aside: '' });
});

test('a mirror that loads its log again is not idle, because it may have to recover', async () => {
  const attention = { status: 'the log is loaded again', action: '' };
  const loading: MirrorStatus = { ...RUNNING, health: 'unknown', inSyncRegions: null, attention };
  const bench = await benchWith(loading, SICK, RUNNING);
  expect(await bench.run('wait', 'home', '--until', 'idle')).toMatchObject({
    code: 0,
    aside: 'home: waiting until it is idle; the log is loaded again\n',
  });
  expect(bench.slept).toHaveLength(2);
});

test('--progress none omits the explanation', async () => {
  const bench = await benchWith(DEGRADED, RUNNING);
  const words = ['--until', 'in-sync', '--progress', 'none'];
  expect(await bench.run('wait', 'home', ...words)).toMatchObject({ code: 0, aside: '' });
});

test('an interruption ends the command', async () => {
  const bench = await benchWith(SICK);
  bench.onSleep = () =>
    bench.interruption.abort(new MirrorError('INTERRUPTED', 'interrupted by SIGINT'));
  expect((await bench.run('wait', 'home', '--until', 'in-sync')).code).toBe(130);
});

test('a deactivation ends the command', async () => {
  const bench = new Bench();
  bench.define(HOME);
  const engine = await bench.engine('home', async () => ({ status: SICK }));
  bench.onSleep = () => engine.stop();
  expect((await bench.run('wait', 'home', '--until', 'in-sync')).code).toBe(69);
});

test.each([
  [['wait', 'home'], 64, 'missing --until [USAGE]; add --until in-sync|idle|healthy|redundant'],
  [['wait', 'home', '--until', 'done'], 64, 'invalid --until: done'],
  [['wait', 'home', '--until', 'idle', '--timeout', 'soon'], 64, 'invalid --timeout: soon'],
  [['wait', 'home', '--until', 'idle', '--timeout', '1e3'], 64, 'invalid --timeout: 1e3'],
  [['wait', 'home', '--until', 'idle', '--timeout', '-1'], 64, 'invalid --timeout: -1'],
  [['wait', 'hone', '--until', 'idle'], 66, 'no mirror hone'],
  [['wait', 'home', '--until', 'idle'], 69, 'home is not active'],
])('%j fails', async (words, code, text) => {
  const bench = new Bench();
  bench.define(HOME);
  expect(await bench.run(...words)).toMatchObject({ code, aside: expect.stringContaining(text) });
});
