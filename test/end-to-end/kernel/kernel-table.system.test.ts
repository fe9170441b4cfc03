/** `table --dmsetup` prints a line with which the kernel overwrites only what mirrorctl would. */

import fs, { truncateSync } from 'node:fs';
import { expect, test } from 'vitest';
import { nameDevice } from '../../../src/cli/output/device-names.ts';
import { attachLoop, noLoopDevices, testUnless } from '../../io/scratch-devices.ts';
import { overwrite } from '../../overwrite-file.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { splitRecord } from '../../stored-record.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';

testUnless(noLoopDevices)(
  'the line has the primary first, and loop devices for files',
  async () => {
    const mirror = await InProcessMirror.create(scratchDirectory(), 2, 'random', '--source', '1');
    const { stderr } = await mirror.run('table', 'm', '--dmsetup');
    expect(stderr).toContain(`losetup --find ${mirror.logFile}`);
    const files = [mirror.logFile, ...mirror.legs];
    const [log, first, second] = files.map((file) => nameDevice(attachLoop(file)));
    expect(await mirror.run('table', 'm', '--dmsetup')).toEqual({
      exitCode: 0,
      stdout: `0 8192 mirror disk 2 ${log} 1024 2 ${second} 0 ${first} 0 1 handle_errors`,
      stderr: '',
    });
  },
);

test('no line is printed while the legs differ, and it is unknown which one is right', async () => {
  const mirror = await InProcessMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  await mirror.activate();
  overwrite(mirror.legs[1] as string, 0, Buffer.of(1));
  await mirror.run('check', 'm');
  await mirror.do('deactivate', 'm');
  expect(await mirror.run('table', 'm', '--dmsetup')).toMatchObject({
    stdout: '',
    stderr: expect.stringMatching(/cannot be handed to the kernel.*mirrorctl status m$/),
  });
});

/** Expects a refusal, runs the commands of its hint, and expects the line afterwards. */
async function expectAdviceToWork(mirror: InProcessMirror, commands: string[]): Promise<void> {
  const refused = await mirror.run('table', 'm', '--dmsetup', '--json');
  expect(refused.exitCode).toBe(75);
  const { code, message, hint } = JSON.parse(refused.stdout).error;
  expect(code).toBe('LEG_NEEDED');
  expect(message).toContain('it is not known whether');
  expect(hint.match(/(?<=mirrorctl )[^;]+/g)).toEqual(commands);
  for (const words of commands) await mirror.do(...words.split(' '));
  expect((await mirror.run('table', 'm', '--dmsetup')).stdout).toMatch(/^0 8192 mirror /);
}

test('no line is printed while the report of the last check cannot be read', async () => {
  const mirror = await InProcessMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  await mirror.activate();
  await mirror.do('check', 'm');
  await mirror.do('deactivate', 'm');
  splitRecord(fs, mirror.stateDir);
  truncateSync(`${mirror.stateDir}/m.check`, 20);
  await expectAdviceToWork(mirror, ['check m']);
});

test('no line is printed after a checksum has failed on all legs', async () => {
  const mirror = await InProcessMirror.create(scratchDirectory(), 2, 'random');
  await mirror.do('set', 'm', 'checksums=on');
  await mirror.activate();
  await mirror.do('wait', 'm', '--until', 'in-sync');
  await mirror.do('check', 'm');
  for (const leg of mirror.legs) overwrite(leg, 0, Buffer.alloc(16, 1));
  await mirror.run('check', 'm');
  await mirror.do('deactivate', 'm');
  const refused = await mirror.run('table', 'm', '--dmsetup', '--json');
  expect(JSON.parse(refused.stdout).error).toMatchObject({
    code: 'LEG_NEEDED',
    message: expect.stringContaining('wrong data that is not repaired'),
  });
});
