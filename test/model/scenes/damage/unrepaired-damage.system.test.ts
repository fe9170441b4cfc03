/** What becomes of damaged blocks that are known, but not healed. */
import { randomBytes } from 'node:crypto';
import { beforeEach, expect, test } from 'vitest';
import { storedState } from '../../../stored-record.ts';
import { bootNewMachine, fs, MIB, poll } from '../support/stage.ts';
import { BLOCK, damage, IO_ERROR, summedMirror } from '../support/summed-mirror.ts';

const SECTOR = 512;

beforeEach(bootNewMachine);

test('very many blocks that a read-only mirror has found damaged are not healed unasked', async () => {
  const { mirror, legs } = await summedMirror(2, ['--checksums', '--size', '10M']);
  damage(legs[1], 0, 9 * MIB);
  const changed = fs.readFileSync(legs[1]);
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.run('check', 'm');
  await mirror.serve();
  await mirror.run('check', 'm');
  expect(changed.equals(fs.readFileSync(legs[1]))).toBe(true);
});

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
  await poll(async () => (await mirror.status()).health).toBe('ok');
});

test('reads still avoid the damaged leg after a small write to the block', async () => {
  const { mirror, data, legs } = await summedMirror(2);
  damage(legs[0], BLOCK - 16);
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.run('check', 'm');
  const client = await mirror.serve();
  await client.write(0, data.subarray(0, SECTOR));
  await mirror.run('check', 'm');
  expect(data.subarray(0, BLOCK).equals(await client.read(0, BLOCK))).toBe(true);
});

test('a small write keeps the rest of a block that only a leg out of sync has right', async () => {
  const { mirror, data, legs } = await summedMirror(2, [
    '--checksums',
    '--size',
    '10M',
    '--log',
    'core',
  ]);
  await mirror.inSync();
  damage(legs[0], 0, 9 * MIB);
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.run('check', 'm');
  await mirror.do('set', 'm', 'throttle=1KiB');
  const client = await mirror.serve();
  const last = data.subarray(-BLOCK);
  await client.write(data.length - BLOCK, last.subarray(0, SECTOR));
  expect(last.equals(await client.read(data.length - BLOCK, BLOCK))).toBe(true);
});

test('without its checksums, recorded damage is avoided, and only a named leg overwrites it', async () => {
  const { mirror, data, legs } = await summedMirror(2);
  damage(legs[0], BLOCK);
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.run('check', 'm');
  await mirror.do('set', 'm', 'checksums=off', '--yes');
  const client = await mirror.serve();
  expect(data.subarray(BLOCK, 2 * BLOCK).equals(await client.read(BLOCK, BLOCK))).toBe(true);
  expect((await mirror.status()).attention.action).toMatch(
    /^[^;]* --repair --from LEG --regions 0/,
  );
  expect((await mirror.run('check', 'm')).stdout).not.toMatch(/check m --repair$/m);
  await mirror.run('check', 'm', '--repair', '--from', '1', '--yes');
  await poll(async () => (await mirror.status()).health).toBe('ok');
  expect(data.equals(fs.readFileSync(legs[0]))).toBe(true);
});

test('removing the only leg that has a block right asks first', async () => {
  const { mirror, legs } = await summedMirror(3);
  for (const leg of legs.slice(0, 2)) damage(leg, 0, new Uint8Array(16));
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.run('check', 'm');
  const { stderr } = await mirror.run('leg', 'remove', 'm', '2');
  expect(stderr).toContain(`only ${legs[2]} may have the right data of 4 KiB at bytes 0-4095`);
  expect(stderr).toContain('to confirm, add --yes');
  await mirror.do('leg', 'remove', 'm', '1');
});

test('a block that has failed its checksum is not served after checksums=off, until it is accepted', async () => {
  const { mirror, client, legs } = await summedMirror(1);
  damage(legs[0], 0);
  await expect(client.read(0, BLOCK)).rejects.toThrow(IO_ERROR);
  await mirror.do('set', 'm', 'checksums=off');
  await expect(client.read(0, BLOCK)).rejects.toThrow(IO_ERROR);
  await mirror.run('check', 'm', '--repair', '--from', '0', '--yes');
  expect(Buffer.from(await client.read(0, BLOCK))).toEqual(
    fs.readFileSync(legs[0]).subarray(0, BLOCK),
  );
  expect(await mirror.status()).toMatchObject({ health: 'ok', unreadableRanges: [] });
});

test('healing stays stopped after a restart, and after a check of other regions', async () => {
  const { mirror, client, legs } = await summedMirror(2, ['--checksums', '--size', '12M']);
  const change = randomBytes(10 * MIB);
  damage(legs[0], 0, change);
  const isStopped = async () => (await mirror.status()).checksums?.healingStopped;
  await client.read(0, 9 * MIB);
  await poll(isStopped).toBe(true);
  await mirror.do('deactivate', 'm', '--yes');
  expect(await mirror.status()).toMatchObject({
    health: 'degraded',
    checksums: { healingStopped: true },
  });
  await mirror.serve();
  await mirror.do('check', 'm', '--regions', '23');
  await mirror.run('check', 'm');
  const end = [9 * MIB, 10 * MIB];
  expect(change.subarray(...end).equals(fs.readFileSync(legs[0]).subarray(...end))).toBe(true);

  await mirror.run('check', 'm', '--repair', '--from', '0', '--yes');
  await mirror.inSync();
  expect((await mirror.status()).attention).toEqual({ status: '', action: '' });
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.serve();
  expect([await isStopped(), (await mirror.status()).health]).toEqual([false, 'ok']);
});

test('the mirror is healthy without a check after the damaged bytes were written', async () => {
  const { mirror, client, data, legs } = await summedMirror(2);
  for (const leg of legs) damage(leg, 0);
  damage(legs[1], MIB);
  const { stdout } = await mirror.run('check', 'm');
  expect(stdout).toContain('the legs differ in 1 region, and differed in 1 more');
  expect(await mirror.do('status', 'm')).toContain('in 1 region, and differed in 1 more');
  await client.write(0, data.subarray(0, BLOCK));
  await poll(async () => (await mirror.status()).health).toBe('ok');
  await mirror.do('check', 'm');
});

test('unreadable bytes hide neither an offline leg nor that healing has stopped', async () => {
  const { mirror, client, legs } = await summedMirror(3, ['--checksums', '--size', '16M']);
  await mirror.do('leg', 'fail', 'm', '2');
  for (const leg of legs.slice(0, 2)) damage(leg, 0);
  await expect(client.read(0, BLOCK)).rejects.toThrow(IO_ERROR);
  damage(legs[1], 4 * MIB, 10 * MIB);
  await mirror.run('check', 'm');
  const { status, action } = (await mirror.status()).attention;
  expect(status).toMatch(/^no leg can read .* healing has stopped/);
  expect(action).toMatch(/mirrorctl leg clear m 2.img;.* mirrorctl check m --repair$/);
  expect(await mirror.do('why', 'm', '0')).toContain('mirrorctl leg clear m 2.img;');
});

test('leg-repair is reported for at most 32 regions in a row', async () => {
  const { mirror } = await summedMirror(2, ['--region-size', '64k']);
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.activate('--inject', '1:read:eio');
  await mirror.run('check', 'm');
  const events = await mirror.do('events', 'm', '--json');
  expect(events.match(/rewriting it from another leg/g)).toHaveLength(32);
});

test('a crash does not cost the sum of a damaged block whose right leg is offline', async () => {
  const { mirror, client, data, legs } = await summedMirror(2);
  await mirror.do('leg', 'fail', 'm', '1');
  await client.write(BLOCK, data.subarray(BLOCK, 2 * BLOCK));
  await client.flush();
  damage(legs[0], 0);
  await expect(client.read(0, BLOCK)).rejects.toThrow(IO_ERROR);
  await poll(() => JSON.stringify(storedState(fs, mirror.stateDir))).toMatch(/"wrong": *\[\s*\{/);
  await mirror.kill();
  const next = await mirror.serve();
  await expect(next.read(0, BLOCK)).rejects.toThrow(IO_ERROR);
  await mirror.do('leg', 'clear', 'm', '1');
  await mirror.inSync();
  expect(data.subarray(0, BLOCK).equals(await next.read(0, BLOCK))).toBe(true);
});

test('an activation with a core log leaves a mismatch to the administrator', async () => {
  const { mirror, data, legs } = await summedMirror(2, ['--log', 'core']);
  await mirror.inSync();
  damage(legs[0], 0);
  await mirror.run('check', 'm');
  await mirror.do('deactivate', 'm', '--yes');
  const client = await mirror.serve();
  await mirror.do('wait', 'm', '--until', 'idle');
  expect(data.equals(fs.readFileSync(legs[1]))).toBe(true);
  expect((await mirror.status()).attention.action).toContain('--repair --from');
  await mirror.run('check', 'm', '--repair', '--from', '1', '--yes');
  await mirror.inSync();
  expect(data.subarray(0, BLOCK).equals(await client.read(0, BLOCK))).toBe(true);
});

test('a leg that comes after an activation with a core log keeps its side of a mismatch', async () => {
  const { mirror, data, legs } = await summedMirror(2, ['--log', 'core']);
  await mirror.inSync();
  damage(legs[0], 0);
  await mirror.run('check', 'm');
  await mirror.do('deactivate', 'm', '--yes');
  fs.renameSync(legs[1], `${legs[1]}.away`);
  await mirror.activate();
  fs.renameSync(`${legs[1]}.away`, legs[1]);
  const outOfSync = async () => (await mirror.status()).legs[1]?.outOfSyncRegions;
  await poll(outOfSync).toBe(0);
  expect(data.equals(fs.readFileSync(legs[1]))).toBe(true);
  expect((await mirror.status()).attention.action).toContain('--repair --from');
});

test('the advice for damage on a read-only mirror allows writes first', async () => {
  const { mirror, legs } = await summedMirror(2);
  damage(legs[0], 0);
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.activate('--read-only');
  await mirror.run('check', 'm');
  expect((await mirror.status()).attention.action).toMatch(/^to change or repair it, allow writes/);
});

test('damage that a read-only mirror has found is recorded, and remove names it', async () => {
  const { mirror, legs } = await summedMirror(2);
  damage(legs[0], 0);
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.serve([], '--read-only');
  await mirror.run('check', 'm');
  await mirror.do('deactivate', 'm', '--yes');
  const { stderr } = await mirror.run('remove', 'm');
  expect(stderr).toContain(`4 KiB at bytes 0-4095 on ${legs[0]}`);
  expect(stderr).toContain('to confirm, add --yes');
});
