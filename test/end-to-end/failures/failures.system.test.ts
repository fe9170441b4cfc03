/**
 * Injected failures of legs and log (`--inject`), with the built program: the client's replies, the
 * output of `status`, and the files afterwards. Two legs of 8 regions, in sync before the failure.
 * The cases follow the kernel's behaviour with handle_errors, but no write is blocked.
 */

import fs, { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { NbdClient } from '../../../src/nbd/client/nbd-client.ts';
import { missing, testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { storedState } from '../../stored-record.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { InProcessMirror, needDaemonProcess } from '../support/in-process-mirror.ts';
import {
  byteAt,
  KIB,
  MIRRORCTL,
  memoryDirectory,
  type ScratchMirror,
} from '../support/scratch-mirror.ts';

const REGION = 512 * KIB;
/** Sector 3072: in region 3. */
const AT = 3 * REGION;
const BLOCK = 4 * KIB;

let mirror: ScratchMirror;

const activate = (...faults: string[]) => mirror.serve(faults);
/** For a fault that hangs; the mirror must be in a `memoryDirectory`. */
const activateWithTimeLimit = (...faults: string[]) => mirror.serve(faults, '--io-timeout', '2');
const dm = () => mirror.dm();

const stateFile = () => storedState(fs, mirror.stateDir);

const block = (value: number) => Buffer.alloc(BLOCK, value);
const onLeg = (leg: number, at = AT) => byteAt(mirror.legs[leg] ?? '', at);

async function readBack(client: NbdClient, at = AT): Promise<number | undefined> {
  return Buffer.from(await client.read(at, BLOCK))[0];
}

testUnless(missing('setpriv'))(
  'recovery works under nice, without the right to raise the priority',
  async () => {
    mirror = await InProcessMirror.create(scratchDirectory(), 2, 'random');
    const limited = process.geteuid?.() === 0 ? ['setpriv', '--bounding-set', '-sys_nice'] : [];
    const activate = [MIRRORCTL, 'activate', 'm', '--detach', '--state-dir', mirror.stateDir];
    onTestFinished(async () => void (await mirror.run('deactivate', 'm')));
    await execa('nice', ['-n', '6', ...limited, ...activate]);
    await expect.poll(dm, WAIT_LIMIT).toBe('8/8 AA A');
  },
);

describe('two legs in sync', () => {
  beforeEach(async () => {
    mirror = await InProcessMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  });

  test('a write that a leg has not answered may land after the deactivation, without a question', async () => {
    const client = await activateWithTimeLimit('1:write:hang');
    await client.write(AT, block(1));
    client.close();
    await mirror.do('deactivate', 'm', '--yes');
    writeFileSync(mirror.legs[1] ?? '', block(0), { flag: 'r+' });
    expect((await mirror.run('activate', 'm', '-n')).stderr).toMatch(/^m: 1 of 8 regions [^\n]*$/);
  });

  test('writes succeed if one leg fails them, and its missing regions are known after a crash', async () => {
    needDaemonProcess();
    const client = await activate('1:write:eio');
    await client.write(AT, block(1));
    expect(await dm()).toBe('7/8 AD A');
    expect(mirror.logBits(1)).toBe('f7');
    expect([onLeg(0), onLeg(1), await readBack(client)]).toEqual([1, 0, 1]);
    await client.write(0, block(2));
    expect([await dm(), mirror.logBits(1)]).toEqual(['6/8 AD A', 'f6']);
    expect(stateFile()).toMatchObject({
      primary: 0,
      legs: [{ missesSince: null }, { missesSince: 1 }],
    });
    client.close();
    await mirror.kill();
    expect((await mirror.run('activate', 'm', '-n')).stderr).toContain(
      '2 of 8 regions (1 MiB) will be copied from',
    );
  });

  test('a leg that fails one write is recovered', async () => {
    const client = await activate('1:write:eiox1');
    await client.write(AT, block(1));
    await mirror.do('recovery', 'resume', 'm');
    await mirror.inSync();
    expect(await dm()).toBe('8/8 AA A');
    client.close();
    await mirror.do('deactivate', 'm');
    expect([mirror.logBits(1), mirror.legsAreEqual(), onLeg(1)]).toEqual(['ff', true, 1]);
  });
});

describe('a leg that hangs', () => {
  beforeEach(async () => {
    mirror = await InProcessMirror.create(memoryDirectory(), 2, 'zero', '--nosync');
  });

  test('fails its write at the time limit, and receives no more writes', async () => {
    const client = await activateWithTimeLimit('1:write:hangx1');
    await client.write(AT, block(1));
    await client.write(0, block(2));
    expect([await dm(), mirror.logBits(1)]).toEqual(['6/8 AD A', 'f6']);
    expect([onLeg(1), onLeg(1, 0)]).toEqual([0, 0]);
    client.close();
    expect((await mirror.run('deactivate', 'm')).exitCode).toBe(0);
    expect(mirror.logBits(1)).toBe('f6');
  });
});

test('events, hooks, status and why name the cause of a failure', async () => {
  mirror = await InProcessMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  const said = path.join(mirror.directory, 'said');
  const hook = `leg-failed=echo "$MIRRORCTL_ERROR $MIRRORCTL_ACTION" > ${said}`;
  await mirror.activate('--inject', `1:write:enospc@${AT}+4k`, '--on', hook);
  const client = await mirror.connect();
  await mirror.do('recovery', 'pause', 'm');
  await client.write(AT, block(1));
  const text = `leg ${mirror.legs[1]}: write error: no space left on device (ENOSPC)`;
  expect(await mirror.do('events', 'm')).toContain(text);
  expect(await mirror.do('why', 'm', '3')).toContain(text);
  expect(await mirror.do('status', 'm')).toContain('no space left on device (ENOSPC)');
  await expect
    .poll(() => existsSync(said) && readFileSync(said, 'utf8'), WAIT_LIMIT)
    .toMatch(/^ENOSPC free space for .*1\.img/);
  client.close();
});
