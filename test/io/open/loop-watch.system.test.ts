/** A write counts only if it is known to have gone through a loop device over the leg. */
import { execFileSync, spawnSync } from 'node:child_process';
import { closeSync, linkSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { LoopWatch, mayHideAttachment } from '../../../src/io/open/loop-watch.ts';
import { libc } from '../../../src/io/syscalls/libc.ts';
import { isBackedBy } from '../../../src/io/syscalls/loop-backing.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import {
  atEnd,
  attachLoop,
  noLoopDevices,
  openLeg,
  scratchFile,
  testUnless,
} from '../scratch-devices.ts';

vi.mock('../../../src/io/syscalls/loop-backing.ts', { spy: true });

const SIZE = 65_536;
/** Attached several times, so other tests must not take it meanwhile. */
const NUMBER = 1_000 + (process.pid % 100);
const DEVICE = `/dev/loop${NUMBER}`;
const [LOOP_CTL_ADD, LOOP_CTL_REMOVE] = [0x4c80, 0x4c81];
const withLoops = testUnless(noLoopDevices);

const attach = (file: string): unknown =>
  vi.waitFor(() => execFileSync('losetup', [DEVICE, file], { stdio: 'pipe' }), WAIT_LIMIT);
const detach = (): unknown => spawnSync('losetup', ['--detach', DEVICE]);
const scribble = (): void => writeFileSync(DEVICE, 'x', { flag: 'r+', flush: true });

function ask(request: number): number {
  const control = openSync('/dev/loop-control', 'r');
  const result = libc().ioctlAt(control, request, BigInt(NUMBER));
  closeSync(control);
  return result;
}

// Otherwise each run would leave another device.
if (noLoopDevices === null) atEnd(() => ask(LOOP_CTL_REMOVE));

/** As systemd does with its loop devices. The counters of the new one begin at 0. */
async function createAgain(): Promise<void> {
  await vi.waitFor(() => expect(ask(LOOP_CTL_REMOVE)).toBe(0), WAIT_LIMIT);
  expect(ask(LOOP_CTL_ADD)).toBe(NUMBER);
}

async function watchedLeg() {
  const directory = scratchDirectory();
  const [leg = '', other = ''] = ['a', 'b'].map((name) => scratchFile(directory, name, SIZE));
  const { identity } = openLeg(leg);
  const watch = new LoopWatch();
  onTestFinished(() => void detach());
  const poll = async () => {
    await watch.poll([identity], WAIT_LIMIT.timeout);
    return watch.findUse({ identity, offsetBytes: 0, lengthBytes: SIZE });
  };
  await poll();
  return { leg, other, poll };
}

withLoops('a write counts although its loop device is seen at one poll only', async () => {
  const { leg, poll } = await watchedLeg();
  // Repeated, because the loop devices of other tests may leave a doubt.
  await vi.waitFor(async () => {
    detach();
    await poll();
    await attach(leg);
    scribble();
    expect(await poll()).toMatchObject({ hasWritten: true, isAttached: true });
  }, WAIT_LIMIT);
  await vi.waitFor(async () => {
    detach();
    await attach(leg);
    await poll();
    scribble();
    detach();
    expect(await poll()).toMatchObject({ hasWritten: true, isAttached: false });
  }, WAIT_LIMIT);
});

for (const isSeen of [true, false]) {
  const use = `${isSeen ? 'a seen' : 'an unseen'} use of the device for another file`;

  withLoops(`${use} does not count for the leg that it covers next`, async () => {
    const { leg, other, poll } = await watchedLeg();
    await attach(other);
    if (isSeen) await poll();
    scribble();
    detach();
    await attach(leg);
    expect(await poll()).toMatchObject({ isWritable: true, hasWritten: false });
    scribble();
    expect(await poll()).toMatchObject({ hasWritten: true });
  });

  withLoops(`${use} does not count for the leg that it covered before`, async () => {
    const { leg, other, poll } = await watchedLeg();
    await attach(leg);
    await poll();
    detach();
    await attach(other);
    scribble();
    if (!isSeen) detach();
    expect(await poll()).toBeNull();
  });
}

for (const isAttached of [true, false]) {
  const when = isAttached ? 'before' : 'after';

  withLoops(
    `a device that is created again ${when} it covers the leg has not written`,
    async () => {
      const { leg, other, poll } = await watchedLeg();
      await attach(other);
      scribble();
      detach();
      await poll();
      if (!isAttached) {
        await attach(leg);
        await poll();
        detach();
      }
      await createAgain();
      if (isAttached) await attach(leg);
      expect((await poll())?.hasWritten).toBe(isAttached ? false : undefined);
    },
  );
}

for (const isOverLeg of [true, false]) {
  const file = isOverLeg ? 'is the leg' : 'only has its path';

  withLoops(
    `a write through two loop devices whose file ${file} counts: ${isOverLeg}`,
    async () => {
      const { leg, other, poll } = await watchedLeg();
      const lower = attachLoop(isOverLeg ? leg : other);
      rmSync(other);
      // The path that sysfs shows now.
      linkSync(leg, `${other} (deleted)`);
      await attach(lower);
      await poll();
      scribble();
      expect((await poll())?.hasWritten).toBe(isOverLeg || undefined);
    },
  );
}

withLoops('a loop device that cannot be asked for its file is only reported', async () => {
  const { leg, poll } = await watchedLeg();
  vi.mocked(isBackedBy).mockResolvedValueOnce(null);
  await attach(leg);
  await poll();
  scribble();
  expect(await poll()).toMatchObject({ path: DEVICE, isWritable: false, hasWritten: false });
});

test.each<[string, boolean, number, number[]]>([
  ['the next number', false, 11, [11]],
  ['a number after that of its creation', false, 12, [12]],
  ['a number after two that are gone', true, 13, [13]],
  ['a number after those of other devices', false, 14, [11, 13, 14]],
  ['a number before two that are gone', false, 11, [11, 14]],
  ['no number', true, Number.NaN, []],
])('a device with %s may hide an attachment: %s', (_, mayHide, sequence, present) => {
  expect(mayHideAttachment(sequence, [3, 10], [3, ...present])).toBe(mayHide);
});
