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

test('a full state directory costs no checksums that have their space', async () => {
  const { mirror, client, legs } = await summedMirror(2);
  const data = randomBytes(SIZE);
  limitSpace(mirror, 3);
  for (let round = 0; round < 30; round += 1) await client.write(0, data.fill(round, 0, BLOCK));
  await mirror.do('deactivate', 'm', '--yes');
  fileAt(legs[0] as string).bytes.fill(7, MIB, MIB + 100);
  expect(data.equals(await (await mirror.serve()).read(0, SIZE))).toBe(true);
  expect(await losses(mirror)).toEqual([]);
});

test('a damaged page of checksums is an incident, and is computed again', async () => {
  const { mirror, client, sumsFile } = await summedMirror(2);
  for (let round = 0; round < 30; round += 1) await client.write(0, randomBytes(SIZE));
  await mirror.do('deactivate', 'm', '--yes');
  damage(sumsFile, BLOCK);
  await (await mirror.serve()).read(0, BLOCK);
  await poll(() => losses(mirror)).toHaveLength(1);
  await poll(async () => (await mirror.status()).check?.state).toBe('finished');
  await expectAllSums(mirror);
});

test.each([
  ['deleted', (file: string) => fs.rmSync(file)],
  ['emptied', (file: string) => fs.truncateSync(file, 0)],
  ['cut short', (file: string) => fs.truncateSync(file, 2 * BLOCK)],
])('checksums whose file was %s are an incident, and are computed at once', async (_, lose) => {
  const { mirror, legs, sumsFile } = await summedMirror(2);
  await mirror.do('deactivate', 'm', '--yes');
  for (const file of [sumsFile, ...legs.map((leg) => `${leg}.sums`)]) lose(file);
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
