import { rmSync, writeFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { MirrorError } from '../../../src/core/errors.ts';
import type { ControlRequest } from '../../../src/daemon/control/protocol/messages.ts';
import { NO_DAMAGE } from '../../../src/schema/damage-record.ts';
import { lockMirror } from '../../../src/state-dir/mirror-lock.ts';
import { writeStateFile } from '../../../src/state-dir/state-file.ts';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { HOME, recordOf, stateFileOf } from '../../state-dir/example-definition.ts';
import { Bench } from '../run-command.ts';

const IN_USE = new MirrorError(
  ...([
    'CONFIRMATION_NEEDED',
    'home is in use; this would disconnect qemu-nbd (process 4712)',
  ] as const),
  ...([{}, 'stop these clients; to disconnect them, add --yes'] as const),
);

/** An engine that lets go of the mirror when the one who asked begins to wait for that. */
async function benchWith(
  report: { outOfSyncRegions: number; logClean: boolean; badLegs?: readonly string[] },
  isInUse = false,
) {
  const bench = new Bench();
  bench.define(HOME);
  const asked: ControlRequest[] = [];
  const engine = await bench.engine('home', async (request) => {
    asked.push(request);
    if (request.ask === 'status') return { status: RUNNING };
    if (request.ask === 'foreseeDeactivation') return { loss: IN_USE.message };
    if (request.ask === 'deactivate' && isInUse && !request.confirmed) throw IN_USE;
    return { deactivated: true, badLegs: [], ...report };
  });
  bench.onSleep = () => engine.stop();
  return { bench, asked };
}

test('it returns when the engine has let go of the mirror', async () => {
  const { bench, asked } = await benchWith({ outOfSyncRegions: 0, logClean: true });
  expect(await bench.run('deactivate', 'home')).toEqual({
    ...{ code: 0, out: 'home is deactivated; all regions are in sync and clean\n', aside: '' },
  });
  expect(asked).toEqual([{ ask: 'deactivate', confirmed: false }]);
  lockMirror(bench.paths, 'home', 'activate').release();
});

test.each(['down', 'stop'])('%s is an alias of deactivate', async (alias) => {
  const { bench } = await benchWith({ outOfSyncRegions: 0, logClean: true });
  const { document, code } = await bench.json(alias, 'home');
  expect({ document, code }).toEqual({
    code: 0,
    document: { mirror: 'home', outOfSyncRegions: 0, logClean: true, badLegs: [], dryRun: false },
  });
});

test.each([
  [7, '; the next activation copies 7 regions'],
  [1, '; the next activation copies 1 region'],
])('deactivate succeeds with %i regions out of sync', async (outOfSyncRegions, words) => {
  const { bench } = await benchWith({ outOfSyncRegions, logClean: true });
  expect(await bench.run('deactivate', 'home')).toMatchObject({
    ...{ code: 0, out: expect.stringContaining(words) },
  });
});

test('deactivate names legs that are not good copies', async () => {
  const badLegs = ['leg /data/b.img was deleted or renamed'];
  const { bench } = await benchWith({ outOfSyncRegions: 0, logClean: true, badLegs });
  expect((await bench.run('deactivate', 'home')).out).toBe(
    'home is deactivated; leg /data/b.img was deleted or renamed\n',
  );
});

describe('with damage in the state file', () => {
  const block = [{ offset: 0, length: 4096 }];
  const advice = 'to see what can be done: mirrorctl status home';
  const damaged = `damage on ${HOME.legs[1]?.path} is not repaired; ${advice}`;

  test.each([
    ['names a leg with wrong data', { wrong: block }, undefined, damaged],
    ['names a leg with bad sectors', { unreadable: block }, undefined, damaged],
    ['names lost bytes', {}, block, `the data of 4 KiB at bytes 0-4095 is lost; ${advice}`],
    ['ignores healed blocks', { failedBlocks: 3 }, undefined, 'all regions are in sync and clean'],
  ])('deactivate %s', async (_, damage, lost, text) => {
    const { bench } = await benchWith({ outOfSyncRegions: 0, logClean: true });
    const legs = HOME.legs.map((leg, index) =>
      recordOf(leg, index, index === 1 ? { damage: { ...NO_DAMAGE, ...damage } } : {}),
    );
    writeStateFile(bench.paths, HOME, stateFileOf(HOME, { legs, lost }));
    expect(await bench.run('deactivate', 'home')).toMatchObject({
      code: 0,
      out: `home is deactivated; ${text}\n`,
    });
  });
});

test('legs that are known to differ are not called in sync', async () => {
  const { bench } = await benchWith({ outOfSyncRegions: 0, logClean: true, legsDiffer: true });
  expect((await bench.run('deactivate', 'home')).out).toBe(
    'home is deactivated; the legs differ; to see what can be done: mirrorctl status home\n',
  );
});

test('the exit code is 1 if the log is not clean', async () => {
  const { bench } = await benchWith({ outOfSyncRegions: 0, logClean: false });
  expect(await bench.run('deactivate', 'home')).toMatchObject({
    ...{ code: 1, out: expect.stringContaining('its log is not clean') },
  });
});

describe('while clients are connected', () => {
  const clean = { outOfSyncRegions: 0, logClean: true };

  test('deactivate fails without a terminal, and names them', async () => {
    const { bench } = await benchWith(clean, true);
    expect(await bench.run('deactivate', 'home')).toMatchObject({
      code: 64,
      aside: `mirrorctl: ${IN_USE.message} [CONFIRMATION_NEEDED]; ${IN_USE.hint}\n`,
    });
  });

  test.each([
    [true, 0],
    [false, 64],
  ])('deactivate asks on a terminal; the answer %s leads to exit code %i', async (answer, code) => {
    const { bench } = await benchWith(clean, true);
    Object.assign(bench, { canAsk: true, answer });
    expect((await bench.run('deactivate', 'home')).code).toBe(code);
    expect(bench.asked).toEqual([`${IN_USE.message}. Continue?`]);
  });

  test('--yes disconnects them without a question', async () => {
    const { bench, asked } = await benchWith(clean, true);
    bench.canAsk = true;
    expect((await bench.run('deactivate', 'home', '--yes')).code).toBe(0);
    expect(bench.asked).toEqual([]);
    expect(asked).toEqual([{ ask: 'deactivate', confirmed: true }]);
  });
});

test.each([
  ['damaged', (file: string) => writeFileSync(file, '{')],
  ['missing', rmSync],
])('a mirror can be deactivated while its definition is %s', async (_, harm) => {
  const { bench } = await benchWith({ outOfSyncRegions: 0, logClean: true });
  harm(bench.at('state/home.json'));
  expect(await bench.run('deactivate', 'home')).toMatchObject({ code: 0, aside: '' });
});

test('an inactive mirror needs no further command', async () => {
  const bench = new Bench();
  bench.define(HOME);
  expect(await bench.run('deactivate', 'home')).toMatchObject({
    ...{ code: 69, aside: 'mirrorctl: home is not active [ENGINE_UNREACHABLE]\n' },
  });
});

test('a damaged definition of an inactive mirror is reported', async () => {
  const bench = new Bench();
  bench.define(HOME);
  writeFileSync(bench.at('state/home.json'), '{');
  expect(await bench.run('deactivate', 'home')).toMatchObject({
    ...{ code: 78, aside: expect.stringContaining('[REGISTRY_INVALID]') },
  });
});

test('-n prints the plan and does not deactivate', async () => {
  const { bench, asked } = await benchWith({ outOfSyncRegions: 0, logClean: true });
  expect((await bench.run('deactivate', 'home', '-n')).out).toBe(
    'would deactivate home (process 4711); 0 regions out of sync\nhome is in use; this would disconnect qemu-nbd (process 4712)\n',
  );
  expect((await bench.json('deactivate', 'home', '-n')).document).toEqual({
    ...{ mirror: 'home', pid: 4711, outOfSyncRegions: 0, clients: RUNNING.clients, dryRun: true },
  });
  const dryRun = [{ ask: 'status' }, { ask: 'foreseeDeactivation' }];
  expect(asked).toEqual([...dryRun, ...dryRun]);
});

test('deactivate fails if the daemon keeps its lock', async () => {
  const { bench } = await benchWith({ outOfSyncRegions: 0, logClean: true });
  bench.onSleep = () => {};
  expect(await bench.run('deactivate', 'home')).toMatchObject({
    code: 75,
    aside: expect.stringContaining(`its daemon still runs as process ${process.pid} [MIRROR_BUSY]`),
  });
});

test('a daemon that is starting or stopping has no socket, so the command can be repeated', async () => {
  const bench = new Bench();
  bench.define(HOME);
  const lock = lockMirror(bench.paths, 'home', 'activate');
  onTestFinished(() => lock.release());
  expect(await bench.run('deactivate', 'home')).toMatchObject({
    code: 75,
    aside: `mirrorctl: process ${process.pid} has activated home, but does not answer [MIRROR_BUSY]; if it is starting or stopping, wait; to deactivate it: kill ${process.pid}; if it hangs: kill -KILL ${process.pid}\n`,
  });
});

test('what is not active cannot be stopped', async () => {
  const bench = new Bench();
  bench.define(HOME);
  expect((await bench.run('deactivate', 'home')).code).toBe(69);
  expect((await bench.run('deactivate', 'home', '-n')).code).toBe(69);
  expect((await bench.run('deactivate', 'hone')).code).toBe(66);
  const lock = lockMirror(bench.paths, 'home', 'change');
  onTestFinished(() => lock.release());
  expect((await bench.run('deactivate', 'home')).code).toBe(69);
});
