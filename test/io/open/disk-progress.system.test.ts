import fs from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { diskProgressOf } from '../../../src/io/open/device-properties.ts';
import { remoteDevice } from '../../../src/legs/remote/remote-leg.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { attachLoop, noLoopDevices, openLeg, scratchFile, testUnless } from '../scratch-devices.ts';

const BYTES = 4 * 1024 * 1024;

/** The kernel counts no writes below it. */
function directoryInMemory(): string {
  const directory = fs.mkdtempSync('/dev/shm/mirrorctl-');
  onTestFinished(() => fs.rmSync(directory, { recursive: true }));
  return directory;
}

testUnless(noLoopDevices)('the count of a disk changes when it completes writes', async () => {
  const device = openLeg(attachLoop(scratchFile(directoryInMemory(), 'disk', BYTES)));
  const progress = diskProgressOf(device);
  const before = progress?.read();
  fs.readSync(device.fd, Buffer.alloc(BYTES), 0, BYTES, 0);
  expect([progress?.showsAllWork, progress?.read()]).toEqual([false, before]);
  await vi.waitFor(() => {
    fs.writeSync(device.fd, Buffer.alloc(BYTES), 0, BYTES, 0);
    fs.fsyncSync(device.fd);
    expect(progress?.read()).not.toBe(before);
  }, WAIT_LIMIT);
});

test('the progress of a remote leg is unknown', () => {
  expect(
    diskProgressOf(remoteDevice('nbd://host/b', { sizeBytes: BYTES, owner: null })),
  ).toBeNull();
});
