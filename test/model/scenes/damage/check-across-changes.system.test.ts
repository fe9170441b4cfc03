/** A check goes on after each change of the mirror, at the region that it had reached. */

import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { finish, ModelMirror, makeFile } from '../support/model-mirror.ts';
import { serveSharedLeg, twoMachines } from '../support/shared-log.ts';
import {
  bootNewMachine,
  fs,
  KIB,
  MIB,
  overwrite,
  poll,
  scratchDirectory,
} from '../support/stage.ts';

/** A region of 512 KiB takes four seconds. */
const SLOWLY = ['--throttle', '128k/s'];

beforeEach(bootNewMachine);

async function activeMirror(legCount: number): Promise<ModelMirror> {
  const mirror = await ModelMirror.create(scratchDirectory(), legCount, 'zero', '--nosync');
  makeFile(path.join(mirror.directory, 'new.img'), 4 * MIB, 'zero');
  await mirror.activate();
  return mirror;
}

/** Returns the command that waits for the check, and the check as `status` shows it. */
async function beginCheck(mirror: ModelMirror, ...flags: string[]) {
  const client = mirror.start(['check', 'm', '--json', ...flags]);
  await poll(async () => (await mirror.status()).check?.nextRegion ?? 0).toBeGreaterThan(0);
  return { client, begun: (await mirror.status()).check };
}

test.each([
  ['leg add m new.img', 2, 8],
  ['leg replace m 1.img new.img', 2, 8],
  ['leg remove m 2.img --yes', 3, 8],
  ['resize m 6M --grow-legs', 2, 12],
  ['resize m 3M --yes', 2, 6],
  ['set m checksums=on', 2, 8],
])('a check that a command waits for goes on after %s', async (change, legCount, regions) => {
  const mirror = await activeMirror(legCount);
  const { client, begun } = await beginCheck(mirror, ...SLOWLY);
  await mirror.do(...change.split(' '));
  const { check } = await mirror.status();
  expect(check).toMatchObject({ state: 'running', startedAt: begun?.startedAt });
  expect(check?.nextRegion).toBeGreaterThanOrEqual(begun?.nextRegion ?? 0);
  const { exitCode, stdout } = await finish(client);
  expect([exitCode, JSON.parse(stdout).tally.compared]).toEqual([0, regions]);
  expect((await mirror.status()).checkSchedule?.lastCompleteAt).not.toBe(null);
});

test('a check waits until the new leg is filled, and status says so', async () => {
  const mirror = await activeMirror(2);
  await mirror.do('set', 'm', 'throttle=32k/s');
  const { client } = await beginCheck(mirror, ...SLOWLY);
  await mirror.do('leg', 'add', 'm', 'new.img');
  expect(await mirror.do('status', 'm')).toMatch(/check.*waits for the resync at \d+/);
  const { exitCode, stdout } = await finish(client);
  expect([exitCode, JSON.parse(stdout).tally.partial]).toEqual([0, undefined]);
});

test('a check that has no second leg waits for one, but its command does not', async () => {
  const mirror = await activeMirror(2);
  const { client, begun } = await beginCheck(mirror, ...SLOWLY);
  await mirror.do('leg', 'fail', 'm', '1.img');
  expect(await finish(client)).toMatchObject({
    exitCode: 75,
    stdout: expect.stringMatching(/waits at region \d/),
  });
  expect(await mirror.status()).toMatchObject({ activity: 'idle', check: { waitsFor: 'leg' } });
  await mirror.do('leg', 'clear', 'm', '1.img');
  await mirror.do('wait', 'm', '--until', 'idle');
  expect((await mirror.status()).check).toMatchObject({
    state: 'finished',
    startedAt: begun?.startedAt,
    comparedRegions: 8,
  });
});

test('a paused check stays paused when a leg is added, and can be resumed', async () => {
  const mirror = await activeMirror(2);
  await mirror.do('check', 'm', '--no-wait', ...SLOWLY);
  await mirror.do('check', 'm', '--pause');
  const { check: paused } = await mirror.status();
  await mirror.do('leg', 'add', 'm', 'new.img');
  expect((await mirror.status()).check).toEqual(paused);
  expect(await mirror.do('check', 'm', '--resume')).toContain('8 of 8 regions');
});

test('a repair by vote overwrites nothing after a leg has joined, which repeats the primary', async () => {
  const mirror = await activeMirror(3);
  overwrite(mirror.legs[0] ?? '', 7 * 512 * KIB, Uint8Array.of(1));
  const { client } = await beginCheck(mirror, '--repair', '--yes', ...SLOWLY);
  await mirror.do('leg', 'replace', 'm', '2.img', 'new.img', '--yes');
  const { tally } = JSON.parse((await finish(client)).stdout);
  expect(tally).toMatchObject({ compared: 8, different: 1, repaired: 0 });
});

test.each([
  ['leg add m new.img', 'active'],
  ['leg replace m 1.img new.img', 'active'],
  ['leg add m new.img', 'inactive'],
])(
  'after %s, the copy of the primary does not decide a known mismatch of an %s mirror',
  async (change, state) => {
    const mirror = await activeMirror(2);
    const [primary = '', other = ''] = mirror.legs;
    overwrite(primary, 0, Uint8Array.of(1));
    await mirror.run('check', 'm');
    await mirror.do(...change.split(' '), '--yes');
    await poll(async () => (await mirror.status()).legs[2]?.outOfSyncRegions).toBe(0);
    if (state === 'inactive') await mirror.do('deactivate', 'm');
    const { stdout } = await mirror.run('check', 'm', '--repair', '--yes', '--json');
    expect(JSON.parse(stdout).tally).toMatchObject({ different: 1, repaired: 0 });
    expect(fs.readFileSync(other)[0]).toBe(0);
  },
);

test('a repair that lacks the leg which differs points to status, and does not advise itself', async () => {
  const mirror = await activeMirror(2);
  overwrite(mirror.legs[1] ?? '', 0, Uint8Array.of(1));
  await mirror.run('check', 'm');
  await mirror.do('leg', 'fail', 'm', '1.img', '--yes');
  await mirror.do('leg', 'add', 'm', 'new.img', '--yes');
  await poll(async () => (await mirror.status()).legs[2]?.outOfSyncRegions).toBe(0);
  const { stdout } = await mirror.run('check', 'm', '--repair', '--from', '0.img', '--yes');
  expect(stdout).toContain('for the next step: mirrorctl status m');
  expect(stdout).not.toContain('--from LEG');
});

test('a block without a checksum that was outvoted is not overwritten by a further check', async () => {
  const mirror = await activeMirror(3);
  const [, outvoted = ''] = mirror.legs;
  overwrite(outvoted, 0, Uint8Array.of(1));
  await mirror.do('set', 'm', 'checksums=on');
  await mirror.do('wait', 'm', '--until', 'idle');
  expect((await mirror.run('check', 'm')).stdout).toContain('is outvoted on');
  expect(fs.readFileSync(outvoted)[0]).toBe(1);
});

test('status does not advise a vote on a mismatch that is older than the third leg', async () => {
  const mirror = await activeMirror(2);
  overwrite(mirror.legs[0] ?? '', 0, Uint8Array.of(1));
  await mirror.run('check', 'm');
  await mirror.do('leg', 'add', 'm', 'new.img', '--yes');
  await mirror.do('wait', 'm', '--until', 'idle');
  const { advice } = await mirror.status();
  expect(advice[0]?.commands[0]).toContain('--from');
});

test.each(['active', 'inactive', 'restarted'])(
  'a new leg does not vote for damage that the primary had before any check found it: %s',
  async (when) => {
    const mirror = await activeMirror(2);
    const [primary = '', right = ''] = mirror.legs;
    overwrite(primary, 0, Uint8Array.of(1));
    if (when === 'inactive') await mirror.do('deactivate', 'm');
    await mirror.do('leg', 'add', 'm', 'new.img', '--yes');
    if (when !== 'inactive') await mirror.do('wait', 'm', '--until', 'idle');
    if (when === 'restarted') await mirror.kill().then(() => mirror.activate());
    expect((await mirror.run('check', 'm', '--list')).stderr).toContain('was never checked');
    for (const _ of ['first check', 'second check']) {
      const { stdout } = await mirror.run('check', 'm', '--repair', '--yes', '--json');
      expect(JSON.parse(stdout).tally).toMatchObject({ different: 1, repaired: 0 });
      expect(fs.readFileSync(right)[0]).toBe(0);
    }
  },
);

/** Leg 1 misses a write at `offset`, and gets that region from the primary. */
async function catchUp(mirror: ModelMirror, offset: number): Promise<void> {
  await mirror.do('leg', 'fail', 'm', '1');
  const client = await mirror.connect();
  await client.write(offset, Buffer.alloc(4 * KIB, 2));
  await client.close();
  await mirror.do('leg', 'clear', 'm', '1');
  await mirror.inSync();
}

test.each(['active', 'inactive', 'restarted'])(
  'a leg that has caught up does not vote for damage that it got from the primary: %s',
  async (when) => {
    const mirror = await activeMirror(3);
    const [primary = '', , right = ''] = mirror.legs;
    overwrite(primary, 0, Uint8Array.of(1));
    await catchUp(mirror, 8 * KIB);
    if (when === 'inactive') await mirror.do('deactivate', 'm');
    if (when === 'restarted') await mirror.kill().then(() => mirror.activate());
    const { stdout } = await mirror.run('check', 'm', '--repair', '--yes', '--json');
    expect(JSON.parse(stdout).tally).toMatchObject({ different: 1, repaired: 0 });
    expect(fs.readFileSync(right)[0]).toBe(0);
  },
);

test('a leg that has caught up still helps to outvote a damaged primary after a crash', async () => {
  const mirror = await activeMirror(3);
  await catchUp(mirror, 8 * KIB);
  overwrite(mirror.legs[0] ?? '', MIB, Uint8Array.of(1));
  const client = await mirror.connect();
  await client.write(MIB + 8 * KIB, Buffer.alloc(4 * KIB, 2));
  await mirror.kill();
  await mirror.activate();
  await mirror.inSync();
  expect(mirror.legs.map((leg) => fs.readFileSync(leg)[MIB])).toEqual([0, 0, 0]);
});

test('a leg that catches up during a check has no vote in the rest of it', async () => {
  const mirror = await activeMirror(3);
  const [primary = '', , right = ''] = mirror.legs;
  overwrite(primary, 3 * MIB, Uint8Array.of(1));
  const { client } = await beginCheck(mirror, '--repair', '--yes', ...SLOWLY);
  await catchUp(mirror, 3 * MIB + 8 * KIB);
  const { stdout } = await finish(client);
  expect(JSON.parse(stdout).tally).toMatchObject({ different: 1, repaired: 0 });
  expect(fs.readFileSync(right)[3 * MIB]).toBe(0);
});

test.each(['is new', 'has caught up'])(
  'a leg that %s votes after a complete check',
  async (how) => {
    const mirror = await activeMirror(how === 'is new' ? 2 : 3);
    if (how === 'is new') await mirror.do('leg', 'add', 'm', 'new.img', '--yes');
    else await catchUp(mirror, 8 * KIB);
    await mirror.do('wait', 'm', '--until', 'idle');
    await mirror.do('check', 'm');
    overwrite(mirror.legs[0] ?? '', 0, Uint8Array.of(1));
    await mirror.run('check', 'm', '--repair', '--yes');
    expect(fs.readFileSync(mirror.legs[0] ?? '')[0]).toBe(0);
  },
);

test('with a log in etcd, a leg that was added after a mismatch has no vote on another machine', async () => {
  const [a, b, c] = await Promise.all(['a', 'b', 'c'].map((name) => serveSharedLeg(name, 4 * MIB)));
  const { first, second } = await twoMachines([a, b], '--region-size', '512k');
  await first.activate();
  await first.inSync();
  overwrite(a.file, 0, Uint8Array.of(1));
  await first.run('check', 'm');
  await first.do('leg', 'add', 'm', c.uri, '--yes');
  await first.do('wait', 'm', '--until', 'idle');
  await first.do('deactivate', 'm');
  await second.activate();
  const { stdout } = await second.run('check', 'm', '--repair', '--yes', '--json');
  expect(JSON.parse(stdout).tally).toMatchObject({ different: 1, repaired: 0 });
  expect(fs.readFileSync(b.file)[0]).toBe(0);
});

test('with a log in etcd, a check that a command waits for goes on after leg add', async () => {
  const [a, b, c] = await Promise.all(['a', 'b', 'c'].map((name) => serveSharedLeg(name, 4 * MIB)));
  const { first } = await twoMachines([a, b], '--region-size', '512k');
  await first.activate();
  const { client, begun } = await beginCheck(first, ...SLOWLY);
  await first.do('leg', 'add', 'm', c.uri);
  const { exitCode, stdout, stderr } = await finish(client);
  expect([exitCode, stderr]).toEqual([0, expect.anything()]);
  expect(JSON.parse(stdout)).toMatchObject({ startedAt: begun?.startedAt, tally: { compared: 8 } });
});
