/** Keys that were added to NAME.health and to etcd without another version of the format. */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { noEtcd } from '../cluster/etcd-cluster.ts';
import { InProcessMirror } from '../end-to-end/support/in-process-mirror.ts';
import { MIRRORCTL, type ScratchMirror } from '../end-to-end/support/scratch-mirror.ts';
import { testUnless } from '../io/scratch-devices.ts';
import { timeLimitOf } from '../sample.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { Machine } from './machine.ts';
import { restoreKeys, startEmptyEtcd } from './restore-keys.ts';
import { restoreCase } from './stored-case.ts';
import { expectLegs, noLabels, openInProcess } from './stored-mirror.ts';

const FIXTURES = path.resolve(import.meta.dirname, '../../fixtures/added-keys');

vi.setConfig({ testTimeout: timeLimitOf(360_000) });

const test = testUnless(noLabels ?? noEtcd);

test('NAME.health names the disks', async () => {
  const mirror = openInProcess('0dc6d993', 'clean');
  expect((await mirror.status()).legs).toMatchObject([{ disk: null }, { disk: null }]);
  const health = readFileSync(path.join(FIXTURES, 'm.health'), 'utf8');
  const file = path.join(mirror.stateDir, 'm.health');
  writeFileSync(file, health.replaceAll('/SCRATCH', mirror.directory));

  const { disks } = JSON.parse(health);
  expect((await mirror.status()).legs.map(({ disk }) => disk)).toEqual(Object.values(disks));
  expect((await mirror.status()).legs[0].lifetimeErrors).toBe(7);
});

/** The legs a and b have a mismatch, and c was never filled. */
async function openShared(): Promise<ScratchMirror> {
  const [directory, etcd] = [scratchDirectory(), await startEmptyEtcd()];
  const keys = restoreCase('56275d0a', 'shared-versions', directory, { etcdUri: etcd.uri });
  await restoreKeys(etcd, keys);
  const host = new Machine(MIRRORCTL, directory);
  onTestFinished(() => host.end());
  await Promise.all([...'abc'].map((leg) => host.serve(`${leg}.img`, '--log', etcd.uri)));
  return new InProcessMirror(directory, []);
}

const FILLED = { 'a.img': 'new data', 'b.img': 'other data', 'c.img': 'new data' } as const;

const withJoining = (joining: boolean): object => ({
  mismatchedRegions: 1,
  legs: [{ joining: false }, { joining: false }, { joining }],
});

test('etcd knows that a leg was never filled, and has no version of a mismatch', async () => {
  const mirror = await openShared();
  // The first activation ends the stage `joining` in the definition.
  await mirror.activate('--inject', '2:write:eio');
  await mirror.run('deactivate', 'm', '--yes');
  await mirror.activate('--inject', '2:write:eio');
  expect(await mirror.status()).toMatchObject(withJoining(true));
  await mirror.run('deactivate', 'm', '--yes');

  await mirror.activate();
  await mirror.inSync();
  expectLegs(mirror, FILLED);
});
