import { beforeEach, expect, test } from 'vitest';
import { storedCheck } from '../../../stored-record.ts';
import { bootNewMachine, fs, poll } from '../support/stage.ts';
import { BLOCK, damage, IO_ERROR, summedMirror } from '../support/summed-mirror.ts';

beforeEach(bootNewMachine);

test('a write over a block that no leg has right ends its mismatch, also in the stored report', async () => {
  const { mirror, client, legs } = await summedMirror(2);
  for (const [index, leg] of legs.entries()) damage(leg, BLOCK, Buffer.alloc(100, index));
  await mirror.run('check', 'm');
  expect(await mirror.status()).toMatchObject({ mismatchedRegions: 1 });
  await client.write(BLOCK, Buffer.alloc(BLOCK, 7));
  const readReport = (): unknown => storedCheck(fs, mirror.stateDir);
  await poll(readReport).toMatchObject({ differing: [], findings: [] });
  await poll(() => mirror.status()).toMatchObject({ health: 'ok' });
  expect(await mirror.do('check', 'm', '--list')).toContain('the legs differed');
});

test('no copy is announced for a held leg, or after a look at it', async () => {
  const { mirror, client, legs } = await summedMirror(2, []);
  for (const [index, leg] of legs.entries()) damage(leg, BLOCK, Buffer.alloc(100, index));
  await mirror.run('check', 'm');
  await mirror.do('leg', 'fail', 'm', '1', '--yes');
  await client.write(0, Buffer.alloc(BLOCK, 7));
  expect(await mirror.do('deactivate', 'm', '--yes')).not.toContain('copies');
  const why = await mirror.do('why', 'm', '0');
  expect(why).toContain('is held');
  expect(why).not.toMatch(/copies it|no differences/);
  await mirror.activate('--read-only', '--source', '1');
  expect(await mirror.do('deactivate', 'm', '--yes')).toContain('no leg was changed');
});

test.each(['active', 'inactive'])(
  'a block that fails its checksum on all legs alike fails the check of an %s mirror, and cannot be read',
  async (state) => {
    const { mirror, legs } = await summedMirror(2);
    for (const leg of legs) damage(leg, BLOCK, Buffer.alloc(100, 3));
    if (state === 'inactive') await mirror.do('deactivate', 'm', '--yes');
    const { exitCode, stdout } = await mirror.run('check', 'm');
    expect(exitCode).toBe(1);
    expect(stdout + (await mirror.do('status', 'm'))).not.toContain('no differences');
    expect((await mirror.run('check', 'm', '--list')).exitCode).toBe(1);
    await mirror.run('check', 'm');
    expect(await mirror.do('why', 'm', `@${BLOCK}`)).not.toContain('no differences');
    expect((await mirror.status()).verdict.safety).not.toBe('safe');
    const client = state === 'active' ? await mirror.connect() : await mirror.serve();
    await expect(client.read(BLOCK, BLOCK)).rejects.toThrow(IO_ERROR);
  },
);
