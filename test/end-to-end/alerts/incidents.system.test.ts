/** What leaves a mirror healthy, but must reach a person: crashes, a used spare, healed damage, full legs. */

import { execFileSync } from 'node:child_process';
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { noMounts, smallFileSystem, testUnless } from '../../io/scratch-devices.ts';
import { expectStepsOfText } from '../../status/expect-steps.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { Inbox } from '../support/alerted-mirror.ts';
import { InProcessMirror, needDaemonProcess } from '../support/in-process-mirror.ts';
import { MIB, memoryDirectory, type ScratchMirror } from '../support/scratch-mirror.ts';
import { BLOCK } from '../support/summed-mirror.ts';

const kindsOf = async (mirror: ScratchMirror): Promise<string[]> =>
  (await mirror.status()).incidents.map(({ kind, count }) => `${count} ${kind}`);

async function addInbox(mirror: ScratchMirror): Promise<Inbox> {
  const inbox = new Inbox(mirror);
  await mirror.do('set', 'm', `on.health-changed=${inbox.command}`);
  return inbox;
}

testUnless(noMounts)(
  'a spare that cannot be written is an alert, and again when it is needed',
  async () => {
    const disk = smallFileSystem(256 * MIB);
    const mirror = await InProcessMirror.create(memoryDirectory(), 2, 'zero', '--nosync');
    const inbox = await addInbox(mirror);
    await mirror.do('leg', 'add', 'm', `${disk}/spare.img`, '--spare');
    await mirror.do('set', 'm', 'spare-after=0s');
    execFileSync('mount', ['-o', 'remount,ro', disk]);
    await mirror.activate();
    expect((await mirror.status()).spares[0]?.cause).toContain('read-only');
    expect(await inbox.until(1)).toContain('read-only');
    rmSync(mirror.legs[1] ?? '');
    await expect.poll(() => inbox.lines.join('\n'), WAIT_LIMIT).toContain('no spare replaces leg');
  },
);

test('full legs are not healthy until the refused write succeeds, or the advice is followed', async () => {
  needDaemonProcess();
  // Space that other tests free in the same file system would end the problem.
  const directory = noMounts === null ? smallFileSystem(32 * MIB) : memoryDirectory();
  const mirror = await InProcessMirror.create(directory, 2, 'zero', '--nosync');
  const inbox = await addInbox(mirror);
  const data = Buffer.alloc(4 * MIB, 1);
  const client = await mirror.serve(['0:write:enospc@0+4kx1', '1:write:enospc@0+4kx1']);
  await expect(client.write(0, data)).rejects.toThrow('error 28');
  expect(await inbox.until(1)).toMatch(/^degraded .*no leg has space left/);
  await expectStepsOfText(await mirror.status());
  await client.write(0, data);
  await mirror.do('wait', 'm', '--until', 'healthy');
});

testUnless(noMounts)('full legs are healthy again when their file system has space', async () => {
  const disk = smallFileSystem(4 * MIB);
  const mirror = new InProcessMirror(memoryDirectory(), []);
  await mirror.do('create', 'm', `${disk}/a`, `${disk}/b`, '--size', '8M');
  const client = await mirror.serve();
  expect(() => writeFileSync(path.join(disk, 'filler'), Buffer.alloc(5 * MIB))).toThrow('ENOSPC');
  await expect(client.write(0, Buffer.alloc(BLOCK, 1))).rejects.toThrow('error 28');
  expect(await mirror.run('status', 'm', '--check')).toMatchObject({
    exitCode: 1,
    stdout: expect.stringMatching(/^Next: free space for .*no leg has space left$/ms),
  });
  rmSync(path.join(disk, 'filler'));
  await mirror.do('wait', 'm', '--until', 'healthy');
});

test('versions 1 and 3 of NAME.trouble are read', async () => {
  const mirror = await InProcessMirror.create(memoryDirectory(), 2, 'zero');
  const file = path.join(mirror.stateDir, 'm.trouble');
  copyFileSync(path.join(import.meta.dirname, '../../../fixtures/trouble/trouble-1.json'), file);
  const inbox = Inbox.of(mirror);
  expect(await kindsOf(mirror)).toEqual(['2 crash']);
  await mirror.do('status', '--alert');
  expect(inbox.lines).toEqual([expect.stringMatching(/^degraded mirror m on nas is DEGRADED/)]);
  expect(JSON.parse(readFileSync(file, 'utf8')).undelivered).toEqual([]);
  copyFileSync(path.join(import.meta.dirname, '../../../fixtures/trouble/trouble-3.json'), file);
  expect(await kindsOf(mirror)).toEqual(['1 takeover', '1 risk']);
});
