/** A mirror outlives its checksums, says that they are gone, and computes those that it lacks. */
import { randomBytes } from 'node:crypto';
import { beforeEach, describe, expect, test } from 'vitest';
import { storedCheck } from '../../../stored-record.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import {
  bootNewMachine,
  fileAt,
  fs,
  MIB,
  pass,
  poll,
  scratchDirectory,
  stage,
} from '../support/stage.ts';
import {
  BLOCK,
  damage,
  orderSlowCheck,
  RESCUE_MS,
  SIZE,
  summedMirror,
} from '../support/summed-mirror.ts';

function limitSpace({ stateDir }: ModelMirror, freePages: number | null): void {
  stage.machine.kernel.limitSpace(stateDir, freePages);
}

async function losses(mirror: ModelMirror) {
  return (await mirror.status()).incidents.filter(({ kind }) => kind === 'checksums-lost');
}

async function expectAllSums(mirror: ModelMirror): Promise<void> {
  await poll(async () => (await mirror.status()).checksums?.coveredBytes).toBe(SIZE);
}

beforeEach(bootNewMachine);

describe('with a state directory that is nearly full', () => {
  async function givenUp() {
    const summed = await summedMirror(2);
    limitSpace(summed.mirror, 1);
    // The journal is preallocated, so only its checkpoint needs room.
    for (let round = 0; round < 20; round += 1) await summed.client.write(0, randomBytes(SIZE));
    await poll(async () => (await summed.mirror.status()).problems).toEqual(['checksums-missing']);
    return summed;
  }

  test('the checksums are given up once, and the mirror survives the loss of a leg', async () => {
    const { mirror, client, legs, sumsFile } = await givenUp();
    expect(fs.statSync(sumsFile).size).toBe(0);
    fileAt(legs[1] as string).isAway = true;
    await client.write(0, randomBytes(BLOCK));
    await client.flush();
    await mirror.do('deactivate', 'm', '--yes');
    await mirror.activate();
    expect((await mirror.status()).problems).toContain('checksums-missing');
    expect(await losses(mirror)).toMatchObject([{ count: 1 }]);
  });

  test('`set checksums=on` computes them again once there is room', async () => {
    const { mirror } = await givenUp();
    limitSpace(mirror, null);
    fs.writeFileSync(`${mirror.stateDir}/other`, randomBytes(64 * BLOCK));
    limitSpace(mirror, 4);
    expect((await mirror.run('set', 'm', 'checksums=on')).stderr).toContain('nearly full');
    limitSpace(mirror, null);
    await mirror.do('set', 'm', 'checksums=on');
    await expectAllSums(mirror);
    expect((await mirror.status()).problems).toEqual([]);
  });

  test('an activation computes them again if all of them fit', async () => {
    const { mirror } = await givenUp();
    await mirror.do('deactivate', 'm', '--yes');
    limitSpace(mirror, null);
    await mirror.activate();
    await expectAllSums(mirror);
    expect(await losses(mirror)).toMatchObject([{ count: 1 }]);
  });

  test('the checksums make room for the state file', async () => {
    const { mirror, client, legs } = await summedMirror(2);
    limitSpace(mirror, 0);
    fileAt(legs[1] as string).isAway = true;
    await client.write(0, randomBytes(BLOCK));
    await poll(async () => (await mirror.status()).problems).toContain('checksums-missing');
  });

  test('an activation that is refused keeps them, and so does a repair that needs them', async () => {
    const { mirror, legs, sumsFile } = await summedMirror(2);
    await mirror.do('deactivate', 'm', '--yes');
    const stored = fs.readFileSync(sumsFile);
    limitSpace(mirror, null);
    fs.writeFileSync(`${mirror.stateDir}/other`, randomBytes(4 * MIB));
    limitSpace(mirror, 80);
    const repair = await mirror.run('check', 'm', '--repair', '--yes');
    expect(repair.stderr).toContain('could not be kept for the repair');
    for (const leg of legs) fs.rmSync(leg);
    expect((await mirror.run('activate', 'm', '--detach')).exitCode).not.toBe(0);
    expect(fs.readFileSync(sumsFile).equals(stored)).toBe(true);
  });

  test('the mirror starts', async () => {
    const { mirror, data } = await summedMirror(2);
    await mirror.do('deactivate', 'm', '--yes');
    limitSpace(mirror, 0);
    const client = await mirror.serve();
    expect(data.equals(await client.read(0, SIZE))).toBe(true);
    expect(await losses(mirror)).toHaveLength(1);
  });
});

test.each([
  ['deleted', (file: string) => fs.rmSync(file)],
  ['emptied', (file: string) => fs.truncateSync(file, 0)],
  ['cut short', (file: string) => fs.truncateSync(file, 2 * BLOCK)],
])('checksums whose file was %s are an incident, and are computed at once', async (_, lose) => {
  const { mirror, sumsFile } = await summedMirror(2);
  await mirror.do('deactivate', 'm', '--yes');
  lose(sumsFile);
  await mirror.activate();
  await expectAllSums(mirror);
  expect(await losses(mirror)).toHaveLength(1);
});

test.each([
  { legCount: 2, flags: ['--nosync'], checks: true },
  { legCount: 1, flags: [], checks: true },
  { legCount: 2, flags: ['--source', '0'], checks: false },
] as const)('a new mirror needs a check only if nothing else reads it: %o', async (row) => {
  const { legCount, flags, checks } = row;
  const directory = scratchDirectory();
  const legs = ['a', 'b'].slice(0, legCount).map((name) => `${directory}/${name}.img`);
  const data = randomBytes(SIZE);
  for (const leg of legs) fs.writeFileSync(leg, data);
  const mirror = new ModelMirror(directory, legs);
  await mirror.do('create', 'm', ...legs, '--checksums', '--yes', ...flags);
  await mirror.activate();
  await expectAllSums(mirror);
  const { check, incidents } = await mirror.status();
  expect([check !== null, incidents]).toEqual([checks, []]);
});

test('blank legs need no check, also after a crash', async () => {
  const { mirror } = await summedMirror(2);
  await mirror.kill();
  await mirror.activate();
  await expectAllSums(mirror);
  expect((await mirror.status()).check).toBeNull();
});

test('after a crash, a mirror of one leg serves what a rescue system has written when the owner says so', async () => {
  const { mirror, legs } = await summedMirror(1);
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.activate();
  await mirror.kill();
  await pass(RESCUE_MS);
  const rescued = randomBytes(BLOCK);
  damage(legs[0] as string, MIB, rescued);
  const client = await mirror.serve();
  await expect(client.read(MIB, BLOCK)).rejects.toThrow();
  await poll(async () => (await mirror.status()).attention.action).toMatch(
    /^to keep what .*0\.img has .*mirrorctl check m --repair --from 0\.img/,
  );
  await mirror.do('check', 'm', '--repair', '--from', legs[0] as string, '--yes');
  expect(rescued.equals(await client.read(MIB, BLOCK))).toBe(true);
  await poll(async () => (await mirror.status()).problems).toEqual([]);
  await expectAllSums(mirror);
  expect(await losses(mirror)).toEqual([]);
});

test.each(['deactivation', 'crash'])('`log repair` keeps the checksums after a %s', async (end) => {
  const { mirror, legs, data } = await summedMirror(2);
  await mirror.do('deactivate', 'm', '--yes');
  if (end === 'crash') await mirror.activate().then(() => mirror.kill());
  fileAt(legs[0] as string).bytes.fill(7, MIB, MIB + 100);
  await mirror.do('log', 'repair', 'm', '--legs', '--yes');
  const client = await mirror.serve();
  await mirror.inSync();
  expect(data.equals(await client.read(0, SIZE))).toBe(true);
});

describe('the check that computes the checksums', () => {
  async function computing(...settings: string[]): Promise<ModelMirror> {
    const { mirror, sumsFile } = await summedMirror(2, ['--checksums', '--region-size', '64k']);
    await mirror.do('check', 'm');
    await mirror.do('deactivate', 'm', '--yes');
    if (settings.length > 0) await mirror.do('set', 'm', ...settings);
    fs.rmSync(sumsFile);
    orderSlowCheck(mirror);
    await mirror.activate();
    return mirror;
  }

  test('starts again at its first region after a crash', async () => {
    const mirror = await computing();
    const stored = () => storedCheck(fs, mirror.stateDir);
    await poll(() => stored().next > 0).toBe(true);
    await mirror.kill();
    await mirror.activate();
    expect(stored()).toMatchObject({ state: 'running', next: 0 });
  });

  test('repairs no more after a crash, because a rescue system may have written a leg', async () => {
    const { mirror, legs } = await summedMirror(2);
    await mirror.do('deactivate', 'm', '--yes');
    await mirror.activate();
    await mirror.do('check', 'm', '--repair', '--throttle', '1M/s', '--no-wait', '--yes');
    await mirror.kill();
    await pass(RESCUE_MS);
    const rescued = randomBytes(BLOCK);
    damage(legs[1], SIZE - BLOCK, rescued);
    await mirror.activate();
    await poll(async () => (await mirror.status()).check?.state).toBe('finished');
    expect(fs.readFileSync(legs[1]).subarray(-BLOCK).equals(rescued)).toBe(true);
  });

  test('is taken over by `check`, which `check-hours` does not pause', async () => {
    const mirror = await computing('check-hours=03:00-04:00');
    await mirror.do('check', 'm', '--throttle', '256k');
    await expectAllSums(mirror);
  });

  test('keeps no other command from running', async () => {
    const mirror = await computing();
    await mirror.do('leg', 'add', 'm', `${mirror.directory}/new.img`, '--yes');
    await mirror.do('check', 'm', '--regions', '0');
    await mirror.do('deactivate', 'm');
  });
});
