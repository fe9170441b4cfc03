/** What becomes of damaged blocks that are known, but not healed. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { IS_SAMPLE } from '../sample.ts';
import { testUnless } from '../storage/scratch-devices.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';
import { MIB } from './scratch-mirror.ts';
import { BLOCK, damage, IO_ERROR, summedMirror } from './summed-mirror.ts';

const SECTOR = 512;
const slowTest = testUnless(IS_SAMPLE ? 'needs MIRRORCTL_SAMPLE=0' : null);

slowTest(
  'very many blocks that a read-only mirror has found damaged are not healed unasked',
  async () => {
    const { mirror, legs } = await summedMirror(2, ['--checksums', '--size', '10M']);
    damage(legs[1], 0, 9 * MIB);
    const changed = readFileSync(legs[1]);
    await mirror.do('deactivate', 'm', '--yes');
    await mirror.run('check', 'm');
    await mirror.serve();
    await mirror.run('check', 'm');
    expect(changed.equals(readFileSync(legs[1]))).toBe(true);
  },
);

test('a block that no leg has right stays unreadable until all its sectors are written', async () => {
  const { mirror, client, legs } = await summedMirror(1);
  damage(legs[0], BLOCK - 16);
  await expect(client.read(0, BLOCK)).rejects.toThrow(IO_ERROR);
  const { stderr } = await mirror.run('check', 'm', '--repair', '--from', '0');
  expect(stderr).toContain(`the data of ${legs[0]} is accepted, even if it fails its checksums`);
  const data = randomBytes(BLOCK);
  await client.write(0, data.subarray(0, SECTOR));
  await expect(client.read(BLOCK - SECTOR, SECTOR)).rejects.toThrow(IO_ERROR);
  for (let at = 0; at < BLOCK; at += SECTOR) await client.write(at, data.subarray(at, at + SECTOR));
  expect(data.equals(await client.read(0, BLOCK))).toBe(true);
  await expect.poll(async () => (await mirror.status()).health, WAIT_LIMIT).toBe('ok');
});

slowTest('reads still avoid the damaged leg after a small write to the block', async () => {
  const { mirror, data, legs } = await summedMirror(2);
  damage(legs[0], BLOCK - 16);
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.run('check', 'm');
  const client = await mirror.serve();
  await client.write(0, data.subarray(0, SECTOR));
  await mirror.run('check', 'm');
  expect(data.subarray(0, BLOCK).equals(await client.read(0, BLOCK))).toBe(true);
});

slowTest('status advises a repair by the vote while the mirror is inactive', async () => {
  const { mirror, legs } = await summedMirror(3, []);
  for (const [index, leg] of legs.entries()) damage(leg, index * BLOCK);
  await mirror.run('check', 'm');
  await mirror.do('deactivate', 'm', '--yes');
  const { status, action } = (await mirror.status()).attention;
  expect(action).toContain('to repair: mirrorctl check m --repair;');
  expect(status).toContain(`1 block (4 KiB) is outvoted on ${legs[0]}`);
});
