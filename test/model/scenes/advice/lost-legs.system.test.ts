/** What the status says about a leg that was deleted or has shrunk. */
import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { bootNewMachine, fs, poll } from '../support/stage.ts';
import { BLOCK, summedMirror } from '../support/summed-mirror.ts';

beforeEach(bootNewMachine);

test('a replacement that was replaced in turn is not named as the new leg', async () => {
  const { mirror, legs } = await summedMirror(2);
  await mirror.inSync();
  const [c, d] = ['c.img', 'd.img'].map((name) => path.join(path.dirname(legs[0]), name));
  await mirror.do('recovery', 'throttle', 'm', '16k/s');
  await mirror.do('leg', 'replace', 'm', legs[0], c, '--yes');
  fs.rmSync(c);
  await mirror.do('leg', 'replace', 'm', c, d, '--yes');
  await poll(async () => (await mirror.status()).attention.status).toContain(
    `leg ${legs[0]} is being replaced by ${d};`,
  );
  expect((await mirror.status()).verdict.headline).toBe('d.img is being rebuilt');
});

test('a mirror that starts without a shrunk leg advises replacing it', async () => {
  const { mirror, legs } = await summedMirror(2);
  await mirror.inSync();
  await mirror.do('deactivate', 'm', '--yes');
  fs.truncateSync(legs[1], BLOCK);
  await mirror.do('activate', 'm', '--detach', '--yes');
  expect((await mirror.status()).verdict).toMatchObject({
    headline: '1.img has shrunk',
    step: 'to replace it: mirrorctl leg replace m 1.img NEW',
  });
});

test.for([
  ['is gone', (file: string) => fs.rmSync(file)],
  ['has shrunk', (file: string) => fs.truncateSync(file, BLOCK)],
] as const)('an inactive mirror advises replacing a leg that %s', async ([reason, lose]) => {
  const { mirror, legs } = await summedMirror(2);
  await mirror.inSync();
  await mirror.do('deactivate', 'm', '--yes');
  lose(legs[0]);
  expect((await mirror.status()).verdict).toMatchObject({
    headline: `0.img ${reason}`,
    step: 'to replace it: mirrorctl leg replace m 0.img NEW',
  });
  await mirror.do('leg', 'replace', 'm', '0.img', `${legs[0]}.new`, '--yes');
});

test('no refusal advises a restart while only deleted legs have the data', async () => {
  const { mirror, legs } = await summedMirror(2);
  await mirror.inSync();
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.do('activate', 'm', '--read-only', '--detach');
  const add = ['leg', 'add', 'm', `${legs[0]}.new`, '--yes'];
  expect((await mirror.run(...add)).stderr).toContain(
    'mirrorctl deactivate m && mirrorctl activate m --read-write --detach',
  );
  for (const leg of legs) fs.rmSync(leg);
  await poll(async () => (await mirror.status()).problems).toContain('legs-deleted');
  for (const words of [add, ['recovery', 'pause', 'm'], ['set', 'm', 'checksums=off', '--yes']]) {
    const { stderr } = await mirror.run(...words);
    expect(stderr).toMatch(/\[NOT_PERMITTED\].*keep the mirror active, and copy its data: nbdcopy/);
    expect(stderr).not.toContain('deactivate');
  }
});

test('a mirror that may not start degraded advises replacing a deleted leg', async () => {
  const { mirror, legs } = await summedMirror(2);
  await mirror.inSync();
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.do('set', 'm', 'degraded=no');
  fs.rmSync(legs[1]);
  const { verdict } = await mirror.status();
  expect(verdict.step).toBe('to replace it: mirrorctl leg replace m 1.img NEW');
  await mirror.do('leg', 'replace', 'm', '1.img', `${legs[1]}.new`, '--yes');
  // The old leg leaves only after the rebuild, so the setting must be overruled once.
  expect((await mirror.status()).attention.action).toContain(
    'mirrorctl activate m --degraded auto --detach',
  );
  await mirror.do('activate', 'm', '--degraded', 'auto', '--detach');
  await poll(async () => (await mirror.status()).legs.map(({ path }) => path)).toEqual([
    legs[0],
    `${legs[1]}.new`,
  ]);
});
