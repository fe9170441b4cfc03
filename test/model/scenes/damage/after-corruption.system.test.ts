/** What a mirror says and does after it has found corruption, while more may be waiting. */
import { beforeEach, describe, expect, test } from 'vitest';
import { BOOT_MS } from '../../machine/kernel.ts';
import type { ModelMirror } from '../support/model-mirror.ts';
import { bootNewMachine, fs, MIB, nowMs, pass, poll } from '../support/stage.ts';
import { BLOCK, damage, SIZE, summedMirror } from '../support/summed-mirror.ts';

beforeEach(bootNewMachine);

async function restart(mirror: ModelMirror) {
  await mirror.do('deactivate', 'm', '--yes');
  return await mirror.serve();
}

describe('a read finds a corrupt block', () => {
  async function corruptMirror(...settings: string[]) {
    const made = await summedMirror(2);
    await made.mirror.inSync();
    for (const setting of settings) await made.mirror.do('set', 'm', setting);
    damage(made.legs[0], 0);
    damage(made.legs[0], SIZE - BLOCK);
    await made.client.read(0, BLOCK);
    await poll(made.errors).toEqual([1, 0]);
    return made;
  }

  test('a check finds the rest, and the next one waits for a day, also after a restart', async () => {
    const { mirror, legs, errors } = await corruptMirror();
    await poll(async () => (await mirror.status()).verdict.text).toBe(
      '0.img had damage, now repaired. The rest is not checked yet.',
    );
    await pass(20_000);
    const { check, verdict } = await mirror.status();
    expect(check).toMatchObject({ state: 'finished', scheduled: true });
    expect(await errors()).toEqual([2, 0]);
    expect(verdict.text).toContain('All data is safe');

    const client = await restart(mirror);
    damage(legs[0], 0);
    await client.read(0, BLOCK);
    await pass(20_000);
    const later = await mirror.status();
    expect(later.check?.startedAt).toBe(check?.startedAt);
    const waitMs = Date.parse(later.checkSchedule.dueAt) - Date.parse(check.updatedAt);
    expect(waitMs).toBe(24 * 3_600_000);
  });

  test('status announces the automatic check', async () => {
    const { mirror } = await corruptMirror();
    await poll(async () => (await mirror.run('status', 'm')).stdout).toMatch(
      /an automatic check is due .*, then every 30 days/,
    );
  });

  test('a read-only mirror shows no paused recovery', async () => {
    const { mirror } = await corruptMirror();
    await mirror.do('deactivate', 'm', '--yes');
    await mirror.do('activate', 'm', '--read-only', '--detach');
    const { stdout } = await mirror.run('status', 'm');
    expect(stdout).toContain('access: read-only');
    expect(stdout).not.toContain('paused');
  });

  test.each(['active', 'inactive'])('an %s read-only mirror is not repaired', async (state) => {
    const { mirror } = await corruptMirror();
    await mirror.do('deactivate', 'm', '--yes');
    await mirror.do('set', 'm', 'read-only=on');
    if (state === 'active') await mirror.activate();
    const { stdout } = await mirror.run('check', 'm');
    expect(stdout).toMatch(/allow writes first: .*mirrorctl activate m --read-write --detach/);
    expect(stdout).not.toContain('--repair');
    for (const words of [[], ['--from', '1'], ['--dry-run']]) {
      const { stderr } = await mirror.run('check', 'm', '--repair', ...words);
      expect(stderr).toContain('read-only');
      expect(stderr).not.toContain('CONFIRMATION_NEEDED');
    }
  });

  test('with check-every=off, status advises the check instead', async () => {
    const { mirror } = await corruptMirror('check-every=off');
    await pass(20_000);
    const { check, verdict } = await mirror.status();
    expect([check, verdict.step]).toEqual([null, 'to check the rest now: mirrorctl check m']);
    expect(await mirror.do('events', 'm')).not.toContain('all legs are in sync');
    await mirror.do('acknowledge', 'm');
    await mirror.do('deactivate', 'm', '--yes');
    expect((await mirror.status()).verdict.text).toContain('No full check since');
    await mirror.run('check', 'm');
    expect((await mirror.status()).checkSchedule?.corruptionFoundAt).toBeUndefined();
  });

  test('the check waits for check-hours, also across a restart', async () => {
    const clockIn = (hours: number): string =>
      new Date(BOOT_MS + nowMs() + hours * 3_600_000).toTimeString().slice(0, 5);
    const { mirror } = await corruptMirror(`check-hours=${clockIn(2)}-${clockIn(3)}`);
    await restart(mirror);
    await pass(20_000);
    expect((await mirror.status()).check).toBeNull();
    await mirror.do('set', 'm', `check-hours=${clockIn(-1)}-${clockIn(1)}`);
    await pass(6000);
    expect((await mirror.status()).check).toMatchObject({ state: 'finished', scheduled: true });
  });

  test('a check that the owner has paused is left alone', async () => {
    const { mirror } = await corruptMirror();
    await mirror.do('check', 'm', '--regions', '1-6', '--throttle', '1k/s', '--no-wait');
    await mirror.do('check', 'm', '--pause');
    await pass(20_000);
    expect((await mirror.status()).check).toMatchObject({ state: 'paused', firstRegion: 1 });
  });
});

test('the verdict says how much has only one copy', async () => {
  const { mirror, legs } = await summedMirror(2);
  await mirror.inSync();
  damage(legs[1], 0);
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.run('check', 'm');
  expect((await mirror.status()).verdict).toMatchObject({
    copies: 1,
    affectedBytes: BLOCK,
    text: '1.img is damaged. 4 KiB has only one copy, on 0.img.',
  });
});

describe.each([
  ['with checksums', '--checksums', []],
  ['without checksums', '--no-checksums', ['--from', '0']],
])('a leg with widespread corruption, %s', (_, flag, from) => {
  test('is no copy until a check has read all of it, but stays in use', async () => {
    const { mirror, legs } = await summedMirror(2, [flag, '--size', '10M']);
    await mirror.inSync();
    damage(legs[1], 0, 10 * MIB);
    const repair = (...words: string[]) =>
      mirror.run('check', 'm', '--repair', ...from, ...words, '--yes');
    const expectOneCopy = async () => {
      const status = await mirror.status();
      expect(status.verdict).toMatchObject({ legs: [0], copies: 1, problem: 'leg-damaged' });
      expect(status.legs[1]).toMatchObject({ data: 'damaged', works: true });
    };
    await repair('--regions', '0-17');
    await mirror.do('acknowledge', 'm');
    await expectOneCopy();
    expect(await mirror.do('leg', 'remove', 'm', '0', '--dry-run')).toContain(
      `only ${legs[0]} may have`,
    );
    await mirror.do('deactivate', 'm', '--yes');
    await expectOneCopy();

    await mirror.serve();
    await mirror.do('leg', 'fail', 'm', '1', '--yes');
    await mirror.run('check', 'm');
    await mirror.do('leg', 'clear', 'm', '1', '--yes');
    await poll(async () => (await mirror.status()).legs[1]?.outOfSyncRegions).toBe(0);
    await expectOneCopy();

    await repair();
    await poll(async () => (await mirror.status()).verdict.copies).toBe(2);
    expect(
      fs
        .readFileSync(legs[1])
        .subarray(0, 10 * MIB)
        .equals(fs.readFileSync(legs[0]).subarray(0, 10 * MIB)),
    ).toBe(true);
  });
});

test('the lifetime count of errors outlasts acknowledge and a restart', async () => {
  const { mirror, client, legs, errors } = await summedMirror(2);
  await mirror.inSync();
  const lifetime = async () => (await mirror.status()).legs.map((leg) => leg.lifetimeErrors);
  damage(legs[0], 0);
  await client.read(0, BLOCK);
  await poll(lifetime).toEqual([1, undefined]);
  await mirror.do('acknowledge', 'm');
  damage(legs[0], BLOCK);
  await mirror.do('deactivate', 'm', '--yes');
  const { stdout, stderr } = await mirror.run('check', 'm', '--repair', '--yes');
  expect(stdout + stderr).toContain('repaired from');
  await mirror.serve();
  await pass(6000);
  expect([await errors(), await lifetime()]).toEqual([
    [1, 0],
    [2, undefined],
  ]);
});
