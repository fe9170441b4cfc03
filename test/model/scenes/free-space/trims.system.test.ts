/** Disks that cannot discard to zeroes get their trims in the background. */
import { beforeEach, expect, test } from 'vitest';
import type { DiskFacts } from '../../machine/block-device.ts';
import { reboot } from '../support/model-disk.ts';
import { bootNewMachine, fs, pass, poll, until } from '../support/stage.ts';
import { BLOCK, FAR, REGION_BYTES, SIZE_BYTES, UsedMirror, usedDisk } from './used-mirror.ts';

beforeEach(bootNewMachine);

/** It is in sync, and has a backup. Trims wait, because recovery is paused. */
async function paused(afterDiscard: DiskFacts['afterDiscard'] = 'zeroes'): Promise<UsedMirror> {
  const disks = [usedDisk({ afterDiscard: 'zeroes' }), usedDisk({ afterDiscard })];
  const mirror = await UsedMirror.on(disks, '--checksums');
  await mirror.write(0, SIZE_BYTES / 2, FAR);
  await mirror.expectCleanEnd();
  await mirror.do('backup', 'create', 'm', 'backups');
  await mirror.do('recovery', 'pause', 'm');
  return mirror;
}

async function finishTrims(mirror: UsedMirror): Promise<void> {
  await mirror.do('recovery', 'resume', 'm');
  await poll(async () => (await mirror.status()).trimRegions).toBe(0);
}

const discardedBytes = ({ disks }: UsedMirror) => disks.map(({ medium }) => medium.discardedBytes);

test('the disks discard whole regions, except those that were written meanwhile', async () => {
  const mirror = await paused();
  await mirror.free(BLOCK, SIZE_BYTES - BLOCK);
  await mirror.write(FAR);
  expect(discardedBytes(mirror)).toEqual([0, 0]);
  await finishTrims(mirror);
  const bytes = SIZE_BYTES - 2 * REGION_BYTES;
  expect(discardedBytes(mirror)).toEqual([bytes, bytes]);
  await mirror.expectCleanEnd();
});

test('a disk that keeps discarded data stays equal to the other, and ends the trims', async () => {
  const mirror = await paused('old data');
  // Only the middle of a long trim counts.
  const bytes = FAR - REGION_BYTES;
  await mirror.free(0, bytes);
  await mirror.free(FAR, REGION_BYTES);
  await finishTrims(mirror);
  expect(discardedBytes(mirror)).toEqual([bytes, bytes]);
  await mirror.expectCleanEnd();
});

test('a trim that is lost with the cache of an unplugged disk is repeated as a trim', async () => {
  const mirror = await paused();
  const bytes = FAR - REGION_BYTES;
  await mirror.free(REGION_BYTES, bytes);
  await mirror.do('recovery', 'resume', 'm');
  await until('the trims', () => discardedBytes(mirror).every((some) => some === bytes));
  await pass(100);
  const before = mirror.disks.map(({ medium }) => medium.writtenBytes);
  await Promise.all(mirror.disks.map((disk) => disk.unplug()));
  await pass(2000);
  for (const disk of mirror.disks) disk.plug();
  await mirror.expectCleanEnd();
  const written = mirror.disks.map(({ medium }, leg) => medium.writtenBytes - before[leg]);
  expect(Math.max(...written)).toBeLessThan(bytes / 2);
  expect(discardedBytes(mirror)).toEqual([2 * bytes, 2 * bytes]);
});

test('a power failure loses only the trims that wait', async () => {
  const mirror = await paused();
  await mirror.free(REGION_BYTES, FAR - REGION_BYTES);
  await reboot(...mirror.disks);
  await mirror.activate();
  await mirror.expectCleanEnd();
  expect(discardedBytes(mirror)).toEqual([0, 0]);
});

test('no trim replaces what a rollback has found unchanged', async () => {
  const mirror = await paused();
  const saved = new Map(mirror.written);
  await mirror.free(0, SIZE_BYTES);
  await mirror.do('backup', 'rollback', 'm', 'backups', '--yes');
  mirror.written = saved;
  await finishTrims(mirror);
  await mirror.expectCleanEnd();
});

test('backups before and after the trims have what the mirror has then', async () => {
  const mirror = await paused();
  const expectRightBackup = async (): Promise<void> => {
    await mirror.do('backup', 'create', 'm', 'backups');
    await mirror.do('backup', 'restore', 'backups', 'restored', '--yes');
    expect(fs.readFileSync(`${mirror.directory}/restored`).equals(await mirror.read())).toBe(true);
  };
  await mirror.free(REGION_BYTES, FAR - REGION_BYTES);
  await expectRightBackup();
  await finishTrims(mirror);
  await expectRightBackup();
});
