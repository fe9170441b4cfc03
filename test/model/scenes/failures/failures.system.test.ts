/**
 * Injected failures of legs and log (`--inject`): the client's replies, the
 * output of `status`, and the files afterwards. Two legs of 8 regions, in sync before the failure.
 * The cases follow the kernel's behaviour with handle_errors, but no write is blocked.
 */

import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import type { NbdClient } from '../../../../src/nbd/client/nbd-client.ts';
import { storedState } from '../../../stored-record.ts';
import { byteAt } from '../support/file-tools.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import { bootNewMachine, fs, KIB, poll, scratchDirectory, stage } from '../support/stage.ts';

const REGION = 512 * KIB;
/** Sector 3072: in region 3. */
const AT = 3 * REGION;
const BLOCK = 4 * KIB;

let mirror: ModelMirror;

const activate = (...faults: string[]) => mirror.serve(faults);
/** For a fault that hangs. */
const activateWithTimeLimit = (...faults: string[]) => mirror.serve(faults, '--io-timeout', '2');
const dm = () => mirror.dm();

const stateFile = () => storedState(fs, mirror.stateDir);

const block = (value: number) => Buffer.alloc(BLOCK, value);
const onLeg = (leg: number, at = AT) => byteAt(mirror.legs[leg] ?? '', at);
const failure = (request: Promise<unknown>) =>
  request.then(
    () => 'no failure',
    (error) => error.message,
  );

async function readBack(client: NbdClient, at = AT): Promise<number | undefined> {
  return Buffer.from(await client.read(at, BLOCK))[0];
}

beforeEach(bootNewMachine);

describe('two legs in sync', () => {
  beforeEach(async () => {
    mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  });

  test('the other leg becomes the primary when the primary fails writes, also after a crash', async () => {
    const client = await activate('0:write:eio');
    await client.write(AT, block(1));
    expect([await dm(), mirror.logBits(1)]).toEqual(['7/8 DA A', 'f7']);
    expect([onLeg(0), onLeg(1), await readBack(client)]).toEqual([0, 1, 1]);
    expect(stateFile()).toMatchObject({
      primary: 1,
      legs: [{ missesSince: 1 }, { missesSince: null }],
    });
    client.close();
    await mirror.kill();
    const again = await activate();
    await mirror.inSync();
    expect([await readBack(again), onLeg(0)]).toEqual([1, 1]);
    again.close();
  });

  test('a read that fails on one leg is answered by the other, and writes still reach both', async () => {
    const client = await activate('0:read:eio');
    await client.write(AT, block(1));
    expect(await readBack(client)).toBe(1);
    // The region goes out of sync on the leg after the reply, and is copied again.
    await poll(() => mirror.do('events', 'm', '--json')).toContain('leg-repair');
    await mirror.inSync();
    expect(await dm()).toMatch(/^8\/8 [RA]A A$/);
    expect((await mirror.status()).legs[0]?.readErrors).toBeGreaterThan(0);
    await client.write(AT, block(2));
    expect([onLeg(0), onLeg(1)]).toEqual([2, 2]);
    client.close();
  });

  test('a write fails when both legs fail it, and other regions are served', async () => {
    const range = `@${AT}+${BLOCK}`;
    const client = await activate(`0:any:eio${range}`, `1:any:eio${range}`);
    expect(await failure(client.write(AT, block(1)))).not.toBe('no failure');
    expect(await failure(client.read(AT, BLOCK))).not.toBe('no failure');
    await client.write(0, block(2));
    expect(await readBack(client, 0)).toBe(2);
    expect((await dm()).slice(0, 6)).toBe('7/8 DD');
    client.close();
  });

  test('a write fails with ENOSPC when no leg has space', async () => {
    const client = await activate('0:write:enospc', '1:write:enospc');
    expect(await failure(client.write(AT, block(1)))).toMatch(/ENOSPC|error 28|no space/i);
    client.close();
  });
});

describe('a flush that fails', () => {
  beforeEach(async () => {
    mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  });

  test('a leg that fails every flush is out of sync where it was written since, and has the letter F', async () => {
    const client = await activate('1:flush:eio');
    await mirror.do('recovery', 'pause', 'm');
    await client.write(REGION, block(1));
    await client.flush();
    expect([await dm(), mirror.logBits(1)]).toEqual(['7/8 AF A', 'fd']);
    expect(stateFile().legs[1].missesSince).toBe(1);
    client.close();
    await mirror.do('recovery', 'resume', 'm');
    await mirror.do('wait', 'm', '--until', 'idle');
    expect(await dm()).toBe('7/8 AF A');
    expect(mirror.logBits(1)).toBe('fd');
  });

  test('that failed once is no longer reported after recovery and a successful flush', async () => {
    const client = await activate('1:flush:eiox1');
    await client.write(REGION, block(1));
    await client.flush();
    await mirror.inSync();
    await client.flush();
    expect(await dm()).toBe('8/8 AA A');
    client.close();
    await mirror.do('deactivate', 'm');
    expect([mirror.logBits(1), mirror.legsAreEqual()]).toEqual(['ff', true]);
  });

  test('the other leg becomes the primary when the primary fails a flush', async () => {
    const client = await activate('0:flush:eio');
    await mirror.do('recovery', 'pause', 'm');
    await client.write(REGION, block(1));
    await client.flush();
    expect([await dm(), mirror.logBits(1), stateFile().primary]).toEqual(['7/8 FA A', 'fd', 1]);
    client.close();
  });
});

describe('a leg that hangs', () => {
  beforeEach(async () => {
    mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  });

  test('fails its read at the time limit, and the other leg answers', async () => {
    const client = await activateWithTimeLimit('0:read:hangx1');
    await client.write(AT, block(1));
    expect(await readBack(client)).toBe(1);
    expect((await mirror.status()).legs[0]?.readErrors).toBe(1);
    client.close();
  });
});

describe('recovery', () => {
  beforeEach(async () => {
    mirror = await ModelMirror.create(scratchDirectory(), 2, 'random');
  });

  test('onto a leg that fails all writes leaves all regions out of sync', async () => {
    await activate('1:write:eio').then((client) => client.close());
    await poll(dm).toBe('0/8 AS A');
    expect(mirror.logBits(1)).toBe('00');
  });

  test('that fails in one region copies the others, and that one later', async () => {
    await activate(`1:write:eio@${AT}+1x1`).then((client) => client.close());
    await poll(dm).toMatch(/^[78]\/8/);
    await mirror.do('recovery', 'resume', 'm');
    await mirror.inSync();
    await mirror.do('deactivate', 'm');
    expect([mirror.logBits(1), mirror.legsAreEqual()]).toEqual(['ff', true]);
  });

  test('from a source that cannot be read copies nothing, and reads fail', async () => {
    const client = await activate('0:read:eio');
    await poll(dm).toBe('0/8 SA A');
    expect(await failure(client.read(AT, BLOCK))).not.toBe('no failure');
    expect(mirror.legsAreEqual()).toBe(false);
    client.close();
  });
});

describe('the log', () => {
  test.each([
    ['eio', activate],
    ['hang', activateWithTimeLimit],
  ])('that fails (%s) makes the next activation copy everything', async (kind, activateWith) => {
    mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
    const client = await activateWith('log:write:delay=0x2', `log:any:${kind}`);
    await client.write(AT, block(1));
    expect([await dm(), mirror.logBits(1)]).toEqual(['8/8 AA D', 'ff']);
    expect([onLeg(0), onLeg(1), await readBack(client)]).toEqual([1, 1, 1]);
    expect(stateFile().logTrusted).toBe(false);
    client.close();
    await mirror.kill();
    expect((await mirror.run('activate', 'm', '-n')).stderr).toContain('8 of 8 regions');
  });

  test('that fails with keep_log fails the writes that it cannot record', async () => {
    mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync', '--keep-log');
    const client = await activate(`log:write:delay=0x2`, 'log:write:eio');
    expect(await failure(client.write(AT, block(1)))).not.toBe('no failure');
    expect([onLeg(0), onLeg(1), await dm()]).toEqual([0, 0, '8/8 AA D']);
    expect(await readBack(client)).toBe(0);
    client.close();
  });
});

test('reads are never answered by a leg that missed the write', async () => {
  mirror = await ModelMirror.create(scratchDirectory(), 3, 'zero', '--nosync');
  const client = await activate(`1:write:eio@${AT}+${BLOCK}`, `0:write:eio@0+${BLOCK}`);
  await client.write(AT, block(1));
  await client.write(AT, block(2));
  await client.write(0, block(3));
  expect([await readBack(client), await readBack(client, 0)]).toEqual([2, 3]);
  expect(await dm()).toBe('6/8 DDA A');
  client.close();
  await mirror.kill();
  const again = await activate();
  await mirror.inSync();
  expect([await readBack(again), await readBack(again, 0)]).toEqual([2, 3]);
  again.close();
  await mirror.do('deactivate', 'm');
  expect(mirror.legsAreEqual()).toBe(true);
});

test('injected faults are named by activate and by status', async () => {
  stage.machine.writesMessages = true;
  mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  await mirror.activate('--inject', '0:read:eio@1M+4k');
  const { attention, health } = await mirror.status();
  expect(health).toBe('ok');
  expect(attention.status).toBe('injected faults: 0:read:eio@1M+4k');
  const said = fs.readFileSync(path.join(mirror.stateDir, 'm.messages'), 'utf8');
  expect(said).toContain('m: injecting fault: 0:read:eio@1M+4k');
});

test('a log that fails names the cause and what follows from it', async () => {
  mirror = await ModelMirror.create(
    scratchDirectory(),
    2,
    'zero',
    '--nosync',
    '--on-log-failure',
    'readonly',
  );
  const client = await activate('log:write:delay=0x2', 'log:write:enospc');
  await failure(client.write(AT, block(1)));
  const said =
    /dirty log: write error: no space left on device \(ENOSPC\); writes that need it fail/;
  expect(await mirror.do('events', 'm')).toMatch(said);
  expect((await mirror.status()).log.cause).toBe('no space left on device (ENOSPC)');
  client.close();
});
