/**
 * Legs, log and state directory that are exchanged, restored from a backup or written while the
 * mirror is inactive. The next activation recognizes that, or refuses to guess.
 */
import { execFileSync } from 'node:child_process';
import { renameSync, symlinkSync, unlinkSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { findOnlineLegs } from '../../../src/legs/examine-legs.ts';
import { readDefinition } from '../../../src/state-dir/definition-file.ts';
import { attachLoop, noLoopDevices, testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { InProcessMirror, needDaemonProcess } from '../support/in-process-mirror.ts';
import { KIB, MIB, makeFile, type ScratchMirror } from '../support/scratch-mirror.ts';

const SIZE = 4 * MIB;
const NEW = 0xaa;

async function newMirror(legs: readonly string[], directory: string): Promise<ScratchMirror> {
  const mirror = new InProcessMirror(directory, legs);
  await mirror.do('create', 'm', ...legs, '--size', `${SIZE}`, '--region-size', '512k', '--nosync');
  await mirror.activate();
  await mirror.do('deactivate', 'm');
  return mirror;
}

function newFiles(): Promise<ScratchMirror> {
  const directory = scratchDirectory();
  const legs = [0, 1].map((leg) => makeFile(path.join(directory, `${leg}.img`), SIZE, 'zero'));
  return newMirror(legs, directory);
}

/** Writes to the first region, which leg 1 misses. */
async function writeWithoutLeg1(mirror: ScratchMirror): Promise<void> {
  await mirror.activate();
  await mirror.do('leg', 'fail', 'm', '1');
  const client = await mirror.connect();
  await client.write(0, Buffer.alloc(4 * KIB, NEW));
  client.close();
  await mirror.do('deactivate', 'm');
}

async function firstByte(mirror: ScratchMirror): Promise<number | undefined> {
  const client = await mirror.connect();
  const [byte] = await client.read(0, 4 * KIB);
  client.close();
  return byte;
}

const plan = async (mirror: ScratchMirror, ...words: string[]) =>
  (await mirror.run('activate', 'm', '-n', ...words)).stderr;

function exchange(one: string, other: string): void {
  renameSync(one, `${one}.old`);
  renameSync(other, one);
  renameSync(`${one}.old`, other);
}

async function expectCopyToStaleLeg(mirror: ScratchMirror): Promise<void> {
  expect(await plan(mirror)).toContain(
    `1 of 8 regions (512 KiB) will be copied from ${mirror.legs[1]}`,
  );
  await mirror.activate();
  // The leg has kept its number under the other name.
  await mirror.do('leg', 'clear', 'm', '1');
  await mirror.inSync();
  expect(await firstByte(mirror)).toBe(NEW);
  await mirror.do('deactivate', 'm');
}

test('files that exchanged their names: the one that missed a write gets it', async () => {
  const mirror = await newFiles();
  await writeWithoutLeg1(mirror);
  exchange(mirror.legs[0] ?? '', mirror.legs[1] ?? '');
  await expectCopyToStaleLeg(mirror);
  expect(mirror.legsAreEqual()).toBe(true);
});

testUnless(noLoopDevices)(
  'disks without serial numbers that exchanged their names: the one that missed a write gets it',
  async () => {
    const directory = scratchDirectory();
    const legs = ['x', 'y'].map((name) => {
      const file = makeFile(path.join(directory, `${name}.img`), SIZE + 4 * KIB, 'zero');
      const device = attachLoop(file);
      // Without its backing file a loop device cannot be identified.
      unlinkSync(file);
      symlinkSync(device, path.join(directory, name));
      return path.join(directory, name);
    });
    const mirror = await newMirror(legs, directory);
    expect((await mirror.status()).sizeBytes).toBe(SIZE);
    await writeWithoutLeg1(mirror);
    exchange(legs[0] ?? '', legs[1] ?? '');
    await expectCopyToStaleLeg(mirror);
  },
);

test('a backup in the place of a leg is still repaired after resize has extended it', async () => {
  const mirror = await newFiles();
  const [first = '', second = ''] = mirror.legs;
  execFileSync('cp', ['-a', first, `${first}.old`]);
  await mirror.activate();
  await mirror.do('deactivate', 'm');
  execFileSync('cp', ['-a', `${first}.old`, first]);
  await mirror.do('resize', 'm', '5M', '--grow-legs');
  expect(await plan(mirror)).toContain(
    `from ${second}: leg ${first} was replaced by an older copy`,
  );
});

test('remove erases the labels, so the files can be legs of another mirror', async () => {
  const mirror = await newFiles();
  const definition = readDefinition(
    { stateDir: mirror.stateDir, runtimeDir: path.join(mirror.stateDir, 'run') },
    'm',
  );
  const labels = async () =>
    (await findOnlineLegs(definition)).map((leg) => leg?.label?.mirror ?? null);
  expect(await labels()).toEqual([definition.uuid, definition.uuid]);
  await mirror.do('remove', 'm');
  expect(await labels()).toEqual([null, null]);
});

test('a backup with the current label is not read after a crash, and is repaired', async () => {
  needDaemonProcess();
  const mirror = await newFiles();
  const [primary] = mirror.legs;
  await mirror.activate();
  execFileSync('cp', ['-a', primary, `${primary}.backup`]);
  const client = await mirror.connect();
  await client.write(0, Buffer.alloc(4 * KIB, NEW));
  client.close();
  await expect.poll(async () => (await mirror.status()).dirtyRegions, WAIT_LIMIT).toBe(0);
  await mirror.kill();
  renameSync(`${primary}.backup`, primary);
  expect(await plan(mirror)).toContain(`leg ${primary} is a copy of the leg`);
  await mirror.activate();
  expect(await firstByte(mirror)).toBe(NEW);
  await mirror.inSync();
  expect(mirror.legsAreEqual()).toBe(true);
});

test('a resize does not make a backup count as the leg', async () => {
  const mirror = await newFiles();
  const [, second] = mirror.legs;
  await mirror.activate();
  execFileSync('cp', ['-a', second, `${second}.backup`]);
  const client = await mirror.connect();
  await client.write(0, Buffer.alloc(4 * KIB, NEW));
  client.close();
  await mirror.do('deactivate', 'm', '--yes');
  renameSync(`${second}.backup`, second);
  await mirror.do('resize', 'm', '8M', '--grow-legs');
  expect(await plan(mirror)).toContain(
    `16 of 16 regions (8 MiB) will be copied from ${mirror.legs[0]}: leg ${second} was replaced by an older copy`,
  );
});
