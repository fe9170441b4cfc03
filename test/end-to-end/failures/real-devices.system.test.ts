/**
 * Real failures: full file systems, a leg that is deleted while in use, a block device with
 * unreadable sectors. Tests that need root, mounts or loop devices are skipped with the reason
 * where these are unavailable.
 */

import { execFileSync, spawnSync } from 'node:child_process';
import {
  copyFileSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { NbdClient } from '../../../src/nbd/client/nbd-client.ts';
import {
  attachLoop,
  fillFileSystem,
  mountInside,
  noFreezing,
  noLoopDevices,
  noMounts,
  smallFileSystem,
  testUnless,
} from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import {
  byteAt,
  KIB,
  MIB,
  makeFile,
  memoryDirectory,
  ScratchMirror,
} from '../support/scratch-mirror.ts';

const SIZE = 4 * MIB;
const REGION = 512 * KIB;
const BLOCK = 4 * KIB;
const block = (value: number) => Buffer.alloc(BLOCK, value);

async function activate(mirror: ScratchMirror, ...flags: string[]): Promise<NbdClient> {
  await mirror.activate(...flags);
  return mirror.connect();
}

const failure = (request: Promise<unknown>) =>
  request.then(
    () => 'no failure',
    (error) => error.message,
  );

describe('a file system that is full', () => {
  testUnless(noMounts)('under one leg: writes succeed, and that leg has missed them', async () => {
    const small = smallFileSystem(SIZE);
    const directory = scratchDirectory();
    const legs = [makeFile(path.join(directory, '0.img'), SIZE, 'zero'), path.join(small, '1.img')];
    writeFileSync(legs[1] ?? '', '');
    truncateSync(legs[1] ?? '', SIZE);
    const mirror = new ScratchMirror(directory, legs);
    await mirror.do('create', 'm', ...legs, '--region-size', '512k', '--nosync');
    const client = await activate(mirror);
    await fillFileSystem(small);
    await client.write(3 * REGION, block(1));
    expect([await mirror.dm(), mirror.logBits(1)]).toEqual(['7/8 AD A', 'f7']);
    const { legs: states, attention } = await mirror.status();
    expect(states[1]?.cause).toBe('write-failed: no space left on device (ENOSPC)');
    expect(attention.action).toContain(`free space for ${legs[1]}`);
    rmSync(path.join(small, 'filler'));
    await mirror.do('recovery', 'resume', 'm');
    await mirror.inSync();
    client.close();
    await mirror.do('deactivate', 'm');
    expect([mirror.legsAreEqual(), mirror.logBits(1)]).toEqual([true, 'ff']);
  });

  testUnless(noMounts)('under every leg: writes fail with ENOSPC', async () => {
    const small = smallFileSystem(2 * SIZE);
    const legs = [0, 1].map((leg) => path.join(small, `${leg}.img`));
    for (const leg of legs) {
      writeFileSync(leg, '');
      truncateSync(leg, SIZE);
    }
    const mirror = new ScratchMirror(scratchDirectory(), legs);
    await mirror.do('create', 'm', ...legs, '--region-size', '512k', '--nosync');
    const client = await activate(mirror);
    await fillFileSystem(small);
    expect(await failure(client.write(3 * REGION, block(1)))).toMatch(/error 28$/);
    expect(Buffer.from(await client.read(3 * REGION, BLOCK)).every((byte) => byte === 0)).toBe(
      true,
    );
    client.close();
  });

  testUnless(noMounts)('under the log: the activation fails and names the log', async () => {
    const small = smallFileSystem(64 * KIB);
    const directory = scratchDirectory();
    const legs = [0, 1].map((leg) => makeFile(path.join(directory, `${leg}.img`), SIZE, 'zero'));
    const mirror = new ScratchMirror(directory, legs);
    const log = path.join(small, 'm.log');
    await mirror.do('create', 'm', ...legs, '--region-size', '512k', '--nosync', '--log', log);
    // Frees the block of the header.
    const { size } = statSync(log);
    truncateSync(log, 0);
    truncateSync(log, size);
    await fillFileSystem(small);
    const { exitCode, stderr } = await mirror.run('activate', 'm', '--detach');
    expect([exitCode, stderr]).toEqual([
      74,
      expect.stringMatching(/m\.log.*no space left.*\[LOG_WRITE_FAILED\]/),
    ]);
    rmSync(path.join(small, 'filler'));
    await activate(mirror).then((client) => client.close());
    await mirror.inSync();
  });

  testUnless(noMounts)(
    'under the state file: a write that a leg missed is not acknowledged',
    async () => {
      const small = smallFileSystem(256 * KIB);
      const directory = scratchDirectory();
      const legs = [0, 1].map((leg) => makeFile(path.join(directory, `${leg}.img`), SIZE, 'zero'));
      const mirror = new ScratchMirror(directory, legs, path.join(small, 'state'));
      // Checksums would not fit.
      await mirror.do(
        'create',
        'm',
        ...legs,
        '--region-size',
        '512k',
        '--nosync',
        '--no-checksums',
      );
      await mirror.activate('--inject', '1:write:eio');
      const client = await mirror.connect();
      await mirror.do('recovery', 'pause', 'm');
      await fillFileSystem(small);
      expect(await failure(client.write(3 * REGION, block(1)))).not.toBe('no failure');
      const { attention, health } = await mirror.status();
      expect([health, attention.status]).toEqual([
        'degraded',
        expect.stringMatching(/m\.state\.json: no space left on device \(ENOSPC\); writes/),
      ]);
      expect(attention.action).toContain(`free space on the file system of ${mirror.stateDir}`);
      expect(await mirror.do('events', 'm', '--json')).toMatch(
        /"event":"state-failed".*"error":"ENOSPC"/,
      );
      rmSync(path.join(small, 'filler'));
      expect((await mirror.status()).attention.status).not.toContain('ENOSPC');
      expect(await mirror.do('events', 'm')).toContain('state file: writable again');
      await client.write(3 * REGION, block(2));
      const stateFile = JSON.parse(
        readFileSync(path.join(mirror.stateDir, 'm.state.json'), 'utf8'),
      );
      expect(stateFile).toMatchObject({
        primary: 0,
        legs: [{ missesSince: null }, { missesSince: 1 }],
      });
      expect([await mirror.dm(), mirror.logBits(1)]).toEqual(['7/8 AD A', 'f7']);
      client.close();
    },
  );

  testUnless(noMounts)('under the state file: a deactivation reports that it is done', async () => {
    const small = smallFileSystem(256 * KIB);
    const directory = scratchDirectory();
    const legs = [0, 1].map((leg) => makeFile(path.join(directory, `${leg}.img`), SIZE, 'zero'));
    const mirror = new ScratchMirror(directory, legs, path.join(small, 'state'));
    // Checksums would make room.
    await mirror.do('create', 'm', ...legs, '--region-size=512k', '--nosync', '--no-checksums');
    // Without a client, because the daemon would free space when it removes the record of that.
    await mirror.activate();
    await fillFileSystem(small);
    expect(await mirror.run('deactivate', 'm')).toMatchObject({
      exitCode: 74,
      stderr: expect.stringMatching(
        /^mirrorctl: m is deactivated, but cannot write .*ENOSPC.*; free space .* before the next activation$/,
      ),
    });
  });
});

test('a deactivation that would lose all data needs --yes', async () => {
  const directory = scratchDirectory();
  const legs = [0, 1].map((leg) => makeFile(path.join(directory, `${leg}.img`), SIZE, 'zero'));
  const mirror = new ScratchMirror(directory, legs);
  await mirror.do('create', 'm', ...legs, '--region-size', '512k', '--nosync');
  await activate(mirror).then((client) => client.close());
  for (const leg of legs) unlinkSync(leg);
  expect((await mirror.status()).health).toBe('failed');
  expect(await mirror.run('deactivate', 'm')).toMatchObject({
    exitCode: 64,
    stderr: expect.stringMatching(/were deleted; their data would be lost.*nbdcopy/),
  });
  await mirror.do('deactivate', 'm', '--yes');
});

test('a leg that is deleted while in use is served until the deactivation, and is missing afterwards', async () => {
  const directory = scratchDirectory();
  const legs = [0, 1].map((leg) => makeFile(path.join(directory, `${leg}.img`), SIZE, 'zero'));
  const mirror = new ScratchMirror(directory, legs);
  await mirror.do('create', 'm', ...legs, '--region-size', '512k', '--nosync');
  const client = await activate(mirror);
  unlinkSync(legs[1] ?? '');
  await client.write(3 * REGION, block(1));
  expect(await mirror.dm()).toBe('8/8 AD A');
  const { health, legs: states } = await mirror.status();
  expect([health, states[1]?.state, states[1]?.cause]).toEqual([
    ...['degraded', 'missing', 'was deleted or renamed'],
  ]);
  expect(await mirror.run('check', 'm')).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining(`leg ${legs[1]} was deleted or renamed`),
  });
  client.close();
  expect(await mirror.do('deactivate', 'm')).toContain(`leg ${legs[1]} was deleted or renamed`);
  expect((await mirror.run('activate', 'm', '-n')).stderr).toContain('does not exist');
  makeFile(legs[1] ?? '', SIZE, 'random');
  await mirror.do('leg', 'clear', 'm', '1', '--yes');
  await activate(mirror).then((again) => again.close());
  await mirror.inSync();
  await mirror.do('deactivate', 'm');
  expect([mirror.legsAreEqual(), mirror.logBits(1)]).toEqual([true, 'ff']);
});

describe('a block device', () => {
  testUnless(noLoopDevices)(
    'whose sectors cannot be read: the other leg answers the reads',
    async () => {
      const directory = scratchDirectory();
      const image = makeFile(path.join(directory, 'disk.img'), SIZE, 'random');
      const other = path.join(directory, '1.img');
      copyFileSync(image, other);
      const mirror = new ScratchMirror(directory, [attachLoop(image), other]);
      const policy = ['--nosync', '--read-policy', 'primary'];
      await mirror.do('create', 'm', ...mirror.legs, '--region-size', '512k', ...policy);
      const client = await activate(mirror);
      // The device reports its full size, but the second half cannot be read.
      truncateSync(image, SIZE / 2);
      for (let region = 0; region < 8; region += 1) {
        const read = Buffer.from(await client.read(region * REGION, BLOCK));
        const wanted = readFileSync(other).subarray(region * REGION, region * REGION + BLOCK);
        expect(read.equals(wanted), `region ${region}`).toBe(true);
      }
      const [leg] = (await mirror.status()).legs;
      expect(leg?.readErrors).toBeGreaterThan(0);
      client.close();
      expect((await mirror.run('deactivate', 'm')).exitCode).toBe(0);
    },
  );

  testUnless(noLoopDevices ?? noMounts)(
    'that cannot write its cache: the flush of this leg fails',
    async () => {
      const small = smallFileSystem(SIZE);
      const image = path.join(small, 'disk.img');
      writeFileSync(image, '');
      truncateSync(image, SIZE);
      const directory = scratchDirectory();
      const legs = [makeFile(path.join(directory, '0.img'), SIZE, 'zero'), attachLoop(image)];
      const mirror = new ScratchMirror(directory, legs);
      await mirror.do('create', 'm', ...legs, '--region-size', '512k', '--nosync');
      // With direct I/O, the write would fail before the flush.
      const client = await activate(mirror, '--no-direct');
      await mirror.do('recovery', 'pause', 'm');
      await fillFileSystem(small);
      await client.write(3 * REGION, block(1));
      await client.flush();
      const { legs: states, inSyncRegions } = await mirror.status();
      expect([states[1]?.letter, inSyncRegions, mirror.logBits(1)]).toEqual(['F', 7, 'f7']);
      client.close();
      expect((await mirror.run('deactivate', 'm')).exitCode).toBe(0);
      expect(mirror.logBits(1)).toBe('f7');
    },
  );
});

describe('a leg file that is truncated while in use', () => {
  const create = async (...flags: string[]) => {
    const directory = scratchDirectory();
    const legs = [0, 1].map((leg) => makeFile(path.join(directory, `${leg}.img`), SIZE, 'zero'));
    const mirror = new ScratchMirror(directory, legs);
    await mirror.do('create', 'm', ...legs, '--region-size', '512k', '--nosync', ...flags);
    return mirror;
  };

  test('gets a complete copy, and its hole is never read', async () => {
    const mirror = await create('--read-policy', 'leg:1');
    const client = await activate(mirror);
    await client.write(0, Buffer.alloc(SIZE, 1));
    truncateSync(mirror.legs[1] ?? '', REGION);
    // Lengthens the file again.
    await client.write(SIZE - BLOCK, block(2));
    for (let region = 1; region < 7; region += 1) {
      expect(Buffer.from(await client.read(region * REGION, BLOCK)).equals(block(1))).toBe(true);
    }
    await mirror.inSync();
    expect(await mirror.do('events', 'm')).toContain('was shortened while in use');
    client.close();
    await mirror.do('deactivate', 'm');
    expect([mirror.legsAreEqual(), byteAt(mirror.legs[1] ?? '', SIZE - 1)]).toEqual([true, 2]);
  });

  test('is not read if it was the only complete leg, also after a crash', async () => {
    const mirror = await create();
    await mirror.activate('--inject', '1:write:eio');
    const client = await mirror.connect();
    await client.write(3 * REGION, block(1));
    truncateSync(mirror.legs[0] ?? '', REGION);
    expect(await failure(client.read(3 * REGION, BLOCK))).not.toBe('no failure');
    truncateSync(mirror.legs[0] ?? '', SIZE);
    expect(await failure(client.read(3 * REGION, BLOCK))).not.toBe('no failure');
    const { attention } = await mirror.status();
    expect(attention.status).toContain('is offline: it was shortened while in use');
    client.close();
    const stateFile = path.join(mirror.stateDir, 'm.state.json');
    await vi.waitFor(() => {
      expect(JSON.parse(readFileSync(stateFile, 'utf8')).legs[0].missesSince).toBe(0);
    }, WAIT_LIMIT);
    await mirror.kill();
    const { exitCode, stderr } = await mirror.run('activate', 'm', '--detach');
    expect([exitCode, stderr]).toEqual([64, expect.stringContaining('lost a part of its data')]);
  });
});

/** A file system that can be frozen: writes to it hang until it is thawed. */
function freezable() {
  const mountPoint = mountInside(
    makeFile(path.join(scratchDirectory(), 'fs'), 16 * MIB, 'zero'),
    'ext4',
  );
  const thaw = () => void spawnSync('fsfreeze', ['--unfreeze', mountPoint]);
  const freeze = () => {
    onTestFinished(thaw);
    execFileSync('fsfreeze', ['--freeze', mountPoint]);
  };
  return { mountPoint, freeze, thaw };
}

describe('a request that hangs when its engine ends', () => {
  const ends = [
    ['is killed', (mirror: ScratchMirror) => mirror.kill()],
    ['deactivates the mirror', (mirror: ScratchMirror) => mirror.do('deactivate', 'm')],
  ] as const;
  for (const [end, endEngine] of ends) {
    testUnless(noFreezing)(
      `because it ${end}, keeps its leg out of the next activation until it has ended`,
      async () => {
        const directory = memoryDirectory();
        const { mountPoint, freeze, thaw } = freezable();
        const slow = attachLoop(makeFile(path.join(mountPoint, 'disk.img'), SIZE, 'zero'));
        const legs = [makeFile(path.join(directory, '0.img'), SIZE, 'zero'), slow];
        const mirror = new ScratchMirror(directory, legs);
        // A check that computes checksums would hang in the kernel, and keep the process from ending.
        await mirror.do('create', 'm', ...legs, '--region-size=512k', '--nosync', '--no-checksums');
        await mirror.activate('--direct', '--io-timeout', '2');
        const client = await mirror.connect();
        freeze();
        await client.write(0, block(1));
        client.close();
        await endEngine(mirror);
        await mirror.activate();
        expect((await mirror.status()).legs[1]?.cause).toMatch(/in flight|does not respond/);
        thaw();
        await mirror.inSync();
        await mirror.do('deactivate', 'm');
        expect([byteAt(slow, 0), mirror.legsAreEqual()]).toEqual([1, true]);
      },
    );
  }
});

testUnless(noFreezing)(
  'a leg that hangs when it is removed is released as soon as it answers',
  async () => {
    const directory = memoryDirectory();
    const { mountPoint, freeze, thaw } = freezable();
    const slow = attachLoop(makeFile(path.join(mountPoint, 'disk.img'), SIZE, 'zero'));
    const legs = [0, 1].map((leg) => makeFile(path.join(directory, `${leg}.img`), SIZE, 'zero'));
    const mirror = new ScratchMirror(directory, [...legs, slow]);
    await mirror.do(
      'create',
      'm',
      ...mirror.legs,
      '--region-size=512k',
      '--nosync',
      '--no-checksums',
    );
    await mirror.activate('--direct', '--io-timeout', '2');
    const client = await mirror.connect();
    freeze();
    await client.write(0, block(1));
    await mirror.do('leg', 'remove', 'm', slow);
    const { exitCode, stderr } = await mirror.run('leg', 'add', 'm', slow, '--yes');
    expect([exitCode, stderr]).toEqual([75, expect.stringContaining('still in flight')]);
    thaw();
    await vi.waitFor(() => mirror.do('leg', 'add', 'm', slow, '--yes'), WAIT_LIMIT);
    client.close();
  },
);
