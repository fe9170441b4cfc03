/** The checksums of an inactive mirror decide about legs whose files were touched. */
import { readFileSync, utimesSync } from 'node:fs';
import { expect, test } from 'vitest';
import { BLOCK, damage, SIZE, summedMirror } from '../support/summed-mirror.ts';

const touch = (leg: string): void => utimesSync(leg, new Date(), new Date(Date.now() + 5_000));

test('after a full check has proved touched legs, the activation does not compare them again', async () => {
  const { mirror, legs } = await summedMirror(2);
  await mirror.do('deactivate', 'm', '--yes');
  legs.forEach(touch);
  await mirror.do('check', 'm', '--regions', '0');
  expect((await mirror.status()).problems).toContain('activation-refused');
  await mirror.do('check', 'm');
  expect((await mirror.status()).problems).not.toContain('activation-refused');
  const activated = await mirror.run('activate', 'm', '--detach');
  expect(activated).toMatchObject({
    exitCode: 0,
    stderr: expect.not.stringContaining('comparing'),
  });
});

test('touched legs keep their checksums, and a damaged one is not copied over the other', async () => {
  const { mirror, data, legs } = await summedMirror(2);
  await mirror.do('deactivate', 'm', '--yes');
  legs.forEach(touch);
  const { attention, verdict, advice } = await mirror.status();
  expect(attention.status).toContain('the next activation compares');
  expect(verdict.text).toMatch(/^\S+ may have been changed\. It is not known/);
  expect(advice[0]?.command).toEqual(['check', 'm']);
  const activated = await mirror.run('activate', 'm', '--detach');
  expect(activated).toMatchObject({ exitCode: 0, stderr: expect.stringContaining('comparing') });
  expect((await mirror.status()).checksums?.coveredBytes).toBe(SIZE);
  await mirror.do('deactivate', 'm', '--yes');

  damage(legs[0], BLOCK);
  touch(legs[1]);
  const { stderr } = await mirror.run('activate', 'm', '--detach');
  expect(stderr).toMatch(/0\.img fails.*bytes 4096-8191.*LEG_CHANGED.*m --repair;.*--source/s);
  expect(await mirror.status()).toMatchObject({
    attention: { action: expect.stringMatching(/^[^;]*mirrorctl check m --repair;/) },
    legs: [{ damagedRanges: [{ offset: BLOCK, length: BLOCK }] }, { damagedRanges: [] }],
  });
  expect(readFileSync(legs[0]).equals(data)).toBe(false);
  await mirror.run('check', 'm', '--repair', '--yes');
  expect(legs.map((leg) => readFileSync(leg).equals(data))).toEqual([true, true]);
  await mirror.do('activate', 'm', '--dry-run');
});
