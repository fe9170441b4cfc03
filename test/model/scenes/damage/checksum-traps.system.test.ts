/** Situations in which checksums could destroy data, or raise a false alarm. */
import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import { bootNewMachine, fs, KIB, MIB, poll, scratchDirectory } from '../support/stage.ts';
import { BLOCK, damage, IO_ERROR, SIZE, summedMirror } from '../support/summed-mirror.ts';

const covered = async (mirror: ModelMirror) => (await mirror.status()).checksums?.coveredBytes;

async function restart(mirror: ModelMirror, ...flags: string[]) {
  await mirror.do('deactivate', 'm', '--yes');
  return await mirror.serve([], ...flags);
}

beforeEach(bootNewMachine);

test('a change of a leg is kept after --source and --accept-log', async () => {
  const { mirror, legs, errors } = await summedMirror(2);
  await mirror.do('deactivate', 'm', '--yes');
  damage(legs[0], 0);
  const changed = fs.readFileSync(legs[0]);
  const client = await mirror.serve([], '--source', '0', '--yes');
  await mirror.inSync();
  expect(changed.equals(await client.read(0, SIZE))).toBe(true);
  expect(await errors()).toEqual([0, 0]);

  await mirror.do('deactivate', 'm', '--yes');
  for (const leg of legs) damage(leg, MIB, changed.subarray(MIB, MIB + BLOCK).fill(7));
  expect(changed.equals(await (await mirror.serve([], '--accept-log')).read(0, SIZE))).toBe(true);

  await mirror.do('deactivate', 'm', '--yes');
  damage(legs[0], 0);
  const ofOneLeg = fs.readFileSync(legs[0]);
  await mirror.activate('--accept-log');
  await mirror.do('wait', 'm', '--until', 'idle');
  expect((await mirror.status()).checksums?.healingStopped).toBe(true);
  expect(fs.readFileSync(legs[0]).equals(ofOneLeg)).toBe(true);
});

test('checksums are in doubt after a change of the log, and if they are an older copy', async () => {
  const { mirror, sumsFile } = await summedMirror(2);
  const isInDoubt = async () =>
    (await mirror.run('activate', 'm', '-n')).stderr.includes('the checksums are compared');
  await restart(mirror);
  await mirror.kill();
  expect(await isInDoubt()).toBe(false);
  await mirror.do('log', 'edit', 'm', '--set-dirty', '0', '--yes');
  expect(await isInDoubt()).toBe(true);
  await mirror.activate();
  await mirror.inSync();
  expect(await covered(mirror)).toBe(SIZE);

  fs.copyFileSync(sumsFile, `${sumsFile}.old`);
  await mirror.do('deactivate', 'm', '--yes');
  expect(await isInDoubt()).toBe(false);
  fs.copyFileSync(`${sumsFile}.old`, sumsFile);
  expect(await isInDoubt()).toBe(true);
  await mirror.activate();
  await mirror.do('deactivate', 'm');
  fs.copyFileSync(`${sumsFile}.old`, sumsFile);
  expect(await isInDoubt()).toBe(true);
});

test('healing stops when very many blocks fail, until it is requested', async () => {
  const { mirror, client, legs } = await summedMirror(2, ['--checksums', '--size', '16M']);
  damage(legs[1], 0, 12 * MIB);
  await mirror.run('check', 'm');
  const { health, checksums, attention } = await mirror.status();
  expect([health, checksums?.healingStopped]).toEqual(['degraded', true]);
  expect(attention.action).toBe('to repair: mirrorctl check m --repair');
  expect(await mirror.do('events', 'm')).toContain('so healing has stopped');
  expect(mirror.legsAreEqual()).toBe(false);
  damage(legs[0], 15 * MIB);
  expect(Buffer.alloc(BLOCK).equals(await client.read(15 * MIB, BLOCK))).toBe(true);
  await mirror.run('check', 'm', '--repair', '--yes');
  expect(mirror.legsAreEqual()).toBe(true);
  expect(await mirror.status()).toMatchObject({
    health: 'ok',
    checksums: { healingStopped: false },
  });
});

test('sums of regions that stay marked are stored, and recovery heals its source from the stale leg', async () => {
  const { mirror, client, data, legs, errors } = await summedMirror(2);
  await mirror.do('leg', 'fail', 'm', '1');
  await client.write(0, data.fill(7, 0, BLOCK).subarray(0, BLOCK));
  await restart(mirror);
  expect(await covered(mirror)).toBe(SIZE);
  damage(legs[0], 3 * BLOCK);
  await mirror.do('leg', 'clear', 'm', '1');
  await mirror.inSync();
  expect(legs.map((leg) => fs.readFileSync(leg).equals(data))).toEqual([true, true]);
  expect(await errors()).toEqual([1, 0]);
});

test('recovery does not copy a damaged block to a new leg', async () => {
  const { mirror, client, legs } = await summedMirror(1);
  damage(legs[0], BLOCK);
  await mirror.do('leg', 'add', 'm', 'new.img');
  const unreadableRanges = [{ offset: BLOCK, length: BLOCK }];
  await poll(() => mirror.status()).toMatchObject({ inSyncRegions: 7, unreadableRanges });
  const copied = fs.readFileSync(path.join(mirror.directory, 'new.img')).subarray(BLOCK, 2 * BLOCK);
  expect(copied.equals(Buffer.alloc(BLOCK))).toBe(true);
  await mirror.do('recovery', 'skip', 'm', '--yes');
  await mirror.inSync();
  expect(await mirror.do('events', 'm')).not.toContain('read error');
  await expect(client.read(BLOCK, BLOCK)).rejects.toThrow(IO_ERROR);
  await client.write(BLOCK, randomBytes(BLOCK));
  await mirror.do('check', 'm');
  expect((await mirror.status()).health).toBe('ok');
});

test('a lost write is healed, and so are different blocks of two legs in one region', async () => {
  const { mirror, client, data, legs } = await summedMirror(2);
  const before = Buffer.from(data.subarray(0, BLOCK));
  await client.write(0, data.fill(9, 0, BLOCK).subarray(0, BLOCK));
  damage(legs[0], 0, before);
  damage(legs[1], BLOCK);
  const next = await restart(mirror);
  expect(data.equals(await next.read(0, SIZE))).toBe(true);
  await mirror.run('check', 'm');
  expect(legs.map((leg) => fs.readFileSync(leg).equals(data))).toEqual([true, true]);
});

test('after a crash a torn block that matches no sum is taken from the primary, without an alarm', async () => {
  const { mirror, data, legs, errors } = await summedMirror(2);
  const client = await restart(mirror);
  const half = Buffer.from(data.subarray(0, BLOCK / 2));
  await client.write(0, data.fill(9, 0, BLOCK).subarray(0, BLOCK));
  await mirror.kill();
  damage(legs[1], 0, half);
  damage(legs[0], 3 * MIB);
  const next = await mirror.serve();
  await mirror.inSync();
  expect(await covered(mirror)).toBe(SIZE);
  expect(data.equals(await next.read(0, SIZE))).toBe(true);
  await poll(errors).toEqual([1, 0]);
});

test('after a crash the leg that matches the stored sum wins, also against the primary', async () => {
  const { mirror, data, legs, errors } = await summedMirror(2);
  const client = await restart(mirror);
  await client.write(BLOCK, data.fill(9, BLOCK, 2 * BLOCK).subarray(BLOCK, 2 * BLOCK));
  await mirror.kill();
  damage(legs[0], 0);
  damage(legs[1], 2 * BLOCK);
  await mirror.serve();
  await mirror.inSync();
  expect(legs.map((leg) => fs.readFileSync(leg).equals(data))).toEqual([true, true]);
  expect([await covered(mirror), await errors()]).toEqual([SIZE, [0, 0]]);
});

test('after a crash that leg also wins if the primary cannot be written there', async () => {
  const { mirror, data, legs } = await summedMirror(2);
  const next = data.subarray(BLOCK, 2 * BLOCK);
  await (await restart(mirror)).write(BLOCK, next);
  await mirror.kill();
  damage(legs[0], 0);
  const client = await mirror.serve(['0:write:eio@0+4k']);
  await client.write(BLOCK, next);
  await mirror.inSync();
  expect(data.equals(fs.readFileSync(legs[1]))).toBe(true);
  expect(data.equals(await client.read(0, SIZE))).toBe(true);
});

test('small reads are verified, and a block keeps a sum after a small write', async () => {
  const { mirror, client, data, legs } = await summedMirror(2);
  damage(legs[0], BLOCK + 600);
  const across = data.subarray(BLOCK - 512, BLOCK + 1024);
  expect(across.equals(await client.read(BLOCK - 512, 1536))).toBe(true);
  expect(data.subarray(512, MIB + 1).equals(await client.read(512, MIB - 511))).toBe(true);
  await client.write(MIB + 512, data.fill(5, MIB + 512, MIB + KIB).subarray(MIB + 512, MIB + KIB));
  expect(await covered(mirror)).toBe(SIZE);
  damage(legs[0], MIB + 512);
  expect(data.equals(await client.read(0, SIZE))).toBe(true);
});

test('a file of checksums that is damaged, lost or unusable costs only the protection', async () => {
  const { mirror, data, sumsFile } = await summedMirror(1);
  const changes = [
    () => damage(sumsFile, 4 * KIB, Buffer.alloc(2 * KIB)),
    () => damage(sumsFile, fs.statSync(sumsFile).size - 500),
    () => fs.truncateSync(sumsFile, 5 * KIB),
    () => damage(sumsFile, 0, 64),
    () => fs.rmSync(sumsFile),
  ];
  for (const change of changes) {
    await mirror.do('deactivate', 'm', '--yes');
    change();
    const client = await mirror.serve();
    expect(data.equals(await client.read(0, SIZE))).toBe(true);
    await mirror.do('check', 'm');
    expect(await covered(mirror)).toBe(SIZE);
  }

  await mirror.do('deactivate', 'm', '--yes');
  const later = '{"schema":"mirrorctl.sums/99"}\n';
  fs.writeFileSync(sumsFile, later);
  await mirror.activate();
  expect((await mirror.status()).attention.action).toContain('upgrade mirrorctl');
  await mirror.do('deactivate', 'm');
  expect(fs.readFileSync(sumsFile, 'utf8')).toBe(later);
  fs.rmSync(sumsFile);
  fs.mkdirSync(sumsFile);
  expect(data.equals(await (await mirror.serve()).read(0, SIZE))).toBe(true);
  expect((await mirror.status()).health).toBe('degraded');
});

test('legs that never had the data do not make the source count as damaged', async () => {
  const directory = scratchDirectory();
  const source = makeFile(path.join(directory, '0.img'), MIB, 'random');
  const mirror = new ModelMirror(directory, [source]);
  await mirror.do('create', 'm', source, '1.img', '2.img', '--log', 'core', '--yes');
  for (const leg of ['1.img', '2.img']) damage(path.join(mirror.directory, leg), 0, Buffer.of(1));
  const { stdout, stderr } = await mirror.run('check', 'm');
  expect(stdout + stderr).toContain('the legs differ');
  expect(stdout + stderr).not.toContain('damaged');
});
