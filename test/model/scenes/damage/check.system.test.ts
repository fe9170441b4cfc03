/** `check` and its reports, and what `why` says about a missed write. */

import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { storedState } from '../../../stored-record.ts';
import { byteAt } from '../support/file-tools.ts';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import { bootNewMachine, fs, KIB, MIB, overwrite, scratchDirectory } from '../support/stage.ts';

const SIZE = 4 * MIB;
const REGION = 512 * KIB;

let mirror: ModelMirror;
let legs: readonly [string, string];

/** Inverts the byte at `at` behind the mirror's back. A second call restores it. */
function rot(leg: string, at: number): void {
  writeByte(leg, at, 0xff ^ (byteAt(leg, at) ?? 0));
}

function writeByte(file: string, at: number, value: number): void {
  overwrite(file, at, Uint8Array.of(value));
}

async function check(...words: string[]) {
  const { exitCode, stdout, stderr } = await mirror.run('check', 'm', ...words);
  return { exitCode, stdout, stderr, report: stdout.startsWith('{') ? JSON.parse(stdout) : null };
}

const differing = async () => (await check('--list', '--json')).report?.differing;

beforeEach(bootNewMachine);

beforeEach(async () => {
  const directory = scratchDirectory();
  const paths = ['a.img', 'b.img'].map((name) => path.join(directory, name));
  const [a = '', b = ''] = paths;
  makeFile(a, SIZE, 'random');
  fs.writeFileSync(b, fs.readFileSync(a));
  legs = [a, b];
  mirror = new ModelMirror(directory, paths);
  await mirror.do('create', 'm', ...paths, '--region-size', '512k', '--nosync', '--no-checksums');
});

describe('a check of an active mirror', () => {
  beforeEach(() => mirror.activate());

  test('finds no difference in equal legs, and changes nothing', async () => {
    const before = mirror.logBits(1);
    expect(await check()).toMatchObject({
      exitCode: 0,
      stdout: expect.stringMatching(/^m: 8 of 8 regions \(4 MiB\) compared .*: no differences$/),
    });
    expect([mirror.logBits(1), mirror.legsAreEqual()]).toEqual([before, true]);
  });

  test('reports where the legs differ, and the hash of each leg there', async () => {
    rot(legs[1], 2 * REGION + 1000);
    rot(legs[1], 2 * REGION + 3000);
    const { exitCode, report } = await check('--json');
    expect(exitCode).toBe(1);
    expect(report).toMatchObject({ schema: 'mirrorctl.check/1', state: 'finished', next: 8 });
    expect(report.tally).toMatchObject({ compared: 8, different: 1, repaired: 0 });
    expect(report.findings).toEqual([
      {
        ...{ region: 2, offset: 2 * REGION + 512, length: 5 * 512, repaired: false },
        hashes: [0, 1].map((leg) => ({ leg, sha256: expect.stringMatching(/^[0-9a-f]{64}$/) })),
      },
    ]);
    expect(mirror.legsAreEqual()).toBe(false);
    const { health, mismatchedRegions, legs: states, attention } = await mirror.status();
    expect([health, mismatchedRegions]).toEqual(['degraded', 1]);
    expect(states.map(({ letter }) => letter)).toEqual(['A', 'A']);
    expect(attention.status).toContain(`the legs differ in 512 KiB (1 region)`);
    const plan = await mirror.do('leg', 'set', 'm', '1', '--primary', '--dry-run');
    expect(plan).toContain(`the legs differ in 1 region, read from ${legs[1]} from now on`);
  });

  test('its result is shown by status until a leg is added', async () => {
    rot(legs[1], 5 * REGION);
    await check('--repair', '--from', '0', '--yes');
    await mirror.inSync();
    expect(await mirror.do('status', 'm')).toMatch(
      /check: finished .*, the legs differed in 1 region, repaired since\n/,
    );
    await mirror.do('leg', 'add', 'm', makeFile(path.join(mirror.directory, 'c'), SIZE, 'zero'));
    expect((await mirror.status()).check).toBeNull();
  });

  test('its findings are kept when legs are added and removed, until only one leg is in sync in the region', async () => {
    rot(legs[1], 5 * REGION);
    await check();
    const c = makeFile(path.join(mirror.directory, 'c.img'), SIZE, 'zero');
    await mirror.do('leg', 'add', 'm', c, '--yes');
    await mirror.inSync();
    expect((await mirror.status()).mismatchedRegions).toBe(1);
    await mirror.do('deactivate', 'm');
    await mirror.do('leg', 'remove', 'm', c, '--yes');
    expect(await differing()).toEqual([5, 1]);
    await mirror.activate();
    expect((await mirror.status()).mismatchedRegions).toBe(1);
    await mirror.do('leg', 'fail', 'm', '1', '--yes');
    const client = await mirror.connect();
    await client.write(5 * REGION, Buffer.alloc(512));
    client.close();
    await expect(mirror.do('leg', 'clear', 'm', '1')).rejects.toThrow('CONFIRMATION_NEEDED');
    await mirror.do('leg', 'clear', 'm', '1', '--yes');
    await mirror.inSync();
    await mirror.do('deactivate', 'm');
    expect([await differing(), mirror.legsAreEqual()]).toEqual([[], true]);
  });

  test('copies all differences from the leg that is named', async () => {
    rot(legs[1], 3 * REGION);
    rot(legs[0], 6 * REGION);
    const right = fs.readFileSync(legs[1]);
    expect((await check('--repair', '--from', '1')).stderr).toContain('[CONFIRMATION_NEEDED]');
    const { report } = await check('--repair', '--from', '1', '--yes', '--json');
    expect(report.tally).toMatchObject({ different: 2, repaired: 2 });
    await mirror.inSync();
    await mirror.do('deactivate', 'm');
    expect([0, 1].map((leg) => fs.readFileSync(legs[leg as 0 | 1]).equals(right))).toEqual([
      true,
      true,
    ]);
    const { primary } = storedState(fs, mirror.stateDir);
    expect(primary).toBe(1);
  });

  test('copies from the leg that is named also when the engine is killed in between', async () => {
    for (const region of [1, 4]) rot(legs[1], region * REGION);
    const right = fs.readFileSync(legs[1]);
    await mirror.do('recovery', 'pause', 'm');
    expect((await check('--repair', '--from', '1', '--yes')).exitCode).toBe(1);
    expect((await mirror.status()).inSyncRegions).toBe(6);
    await mirror.kill();
    expect((await mirror.run('activate', 'm', '-n')).stderr).toContain(
      `2 of 8 regions (1 MiB) will be copied from ${legs[1]}`,
    );
    await mirror.activate();
    await mirror.inSync();
    await mirror.do('deactivate', 'm');
    expect([fs.readFileSync(legs[0]).equals(right), mirror.legsAreEqual()]).toEqual([true, true]);
  });

  test('that is paused stays paused after a crash, and continues at the same region', async () => {
    rot(legs[1], 0);
    await mirror.do('check', 'm', '--throttle', '1k/s', '--no-wait');
    await mirror.do('check', 'm', '--pause');
    const { activity, check: paused } = await mirror.status();
    expect([activity, paused?.state]).toEqual(['idle', 'paused']);
    expect(paused?.nextRegion).toBeLessThan(8);
    await mirror.kill();
    await mirror.activate();
    expect((await mirror.status()).check?.nextRegion).toBe(paused?.nextRegion);
    await mirror.do('check', 'm', '--resume', '--no-wait');
    const { exitCode, report } = await check('--throttle', '1G/s', '--json');
    expect([exitCode, report.tally.compared, report.startedAt]).toEqual([1, 8, paused?.startedAt]);
  });

  test('interrupted by a deactivation continues at the next activation', async () => {
    await mirror.do('check', 'm', '--throttle', '1k/s', '--no-wait');
    await mirror.do('deactivate', 'm');
    await mirror.activate();
    const { activity, check: found } = await mirror.status();
    expect([activity, found?.state]).toEqual(['checking', 'running']);
    await mirror.do('check', 'm', '--stop');
    expect((await mirror.status()).activity).toBe('idle');
    expect((await check('--resume')).stderr).toContain('[CHECK_UNKNOWN]');
  });
});

describe('a check of an inactive mirror', () => {
  beforeEach(async () => {
    await mirror.activate();
    await mirror.do('deactivate', 'm');
  });

  test('compares the files, and repairs only on request', async () => {
    rot(legs[1], REGION);
    const { exitCode, report } = await check('--json');
    expect([exitCode, report.differing]).toEqual([1, [1, 1]]);
    // Only the administrator knows which leg is right.
    expect((await mirror.run('activate', 'm', '-n')).exitCode).toBe(78);
    await check('--repair', '--from', '0', '--yes');
    expect(mirror.legsAreEqual()).toBe(true);
    await mirror.do('activate', 'm', '-n');
  });

  test('skips regions that the next activation copies anyway', async () => {
    await mirror.activate();
    await mirror.kill();
    writeByte(mirror.logFile, 1024, 0xfb);
    rot(legs[1], 2 * REGION);
    const { exitCode, report } = await check('--json');
    expect([exitCode, report.tally]).toMatchObject([1, { compared: 7, skipped: 1 }]);
  });
});

test('why names the write that a leg missed, and what keeps it from being copied', async () => {
  await mirror.activate('--inject', '1:write:eiox1');
  await mirror.do('recovery', 'pause', 'm');
  const client = await mirror.connect();
  await client.write(3 * REGION, Buffer.alloc(4 * KIB, 1));
  client.close();
  const answer = JSON.parse(await mirror.do('why', 'm', '3', '--json'));
  expect(answer).toMatchObject({
    ...{ state: 'nosync', holders: [0], missing: [1], log: { byte: 1024, mask: 8, clean: false } },
    since: expect.stringContaining(`${legs[1]} missed a write: leg ${legs[1]}: write error`),
    next: 'recovery is paused: mirrorctl recovery resume m',
  });
  await mirror.do('recovery', 'resume', 'm');
  await mirror.inSync();
  const { state, missing } = JSON.parse(await mirror.do('why', 'm', '3', '--json'));
  expect([state === 'dirty' || state === 'clean', missing]).toEqual([true, []]);
});

test('a hook is refused when its event is unknown or its command is missing', async () => {
  const activateOn = (hook: string) => mirror.run('activate', 'm', '--detach', '--on', hook);
  expect(await activateOn('mismach=true')).toMatchObject({
    exitCode: 64,
    stderr: expect.stringMatching(/unknown event: mismach .*did you mean mismatch\?/),
  });
  expect((await activateOn('mismatch')).exitCode).toBe(64);
  expect((await activateOn('mismatch= ')).exitCode).toBe(64);
});
