/** A disk that stops answering holds locks in the kernel, for which nothing else may wait. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import {
  attachLoop,
  missing,
  mountInside,
  noFreezing,
  noLoopDevices,
  testUnless,
} from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { stopProcess } from '../../stop-process.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { KIB, MIB, MIRRORCTL, makeFile, ScratchMirror } from '../support/scratch-mirror.ts';
import { ServedLeg } from '../support/served-leg.ts';

const noDisk =
  noLoopDevices ??
  missing('nbdkit') ??
  missing('nbdfuse') ??
  (existsSync('/dev/fuse') ? null : 'needs /dev/fuse');

/** The arguments of nbdkit for a disk in `directory` whose writes wait while the file `hangs` exists there. */
function hangingOnWrites(directory: string): string[] {
  const data = path.join(directory, 'data');
  makeFile(data, 16 * MIB, 'zero');
  const copy = 'dd bs=1M status=none';
  return [
    'eval',
    'thread_model=echo parallel',
    'get_size=echo 16M',
    `pread=${copy} if=${data} skip=$4 count=$3 iflag=skip_bytes,count_bytes`,
    `pwrite=while [ -e ${directory}/hangs ]; do sleep 0.1; done
      ${copy} of=${data} seek=$4 oflag=seek_bytes conv=notrunc`,
    'flush=true',
  ];
}

/** The disk is leg 0 if `isPrimary`, else leg 1. */
async function createMirror(isPrimary = false, plugin = (_: string) => ['memory', '16M']) {
  const mirror = new ScratchMirror(scratchDirectory(), []);
  const [file, socket] = ['disk', 'socket'].map((name) => path.join(mirror.directory, name));
  const server = spawn('nbdkit', ['--foreground', '--unix', socket, ...plugin(mirror.directory)]);
  onTestFinished(() => void server.kill('SIGKILL'));
  await vi.waitFor(() => statSync(socket), WAIT_LIMIT);
  writeFileSync(file, '');
  spawn('nbdfuse', [file, '--unix', socket]);
  await vi.waitFor(() => expect(statSync(file).size).toBe(16 * MIB), WAIT_LIMIT);
  const disk = attachLoop(file, '--direct-io=on');
  // Without a path to its file, the loop device is like any other disk.
  execFileSync('umount', ['--lazy', file]);
  await mirror.do(
    'create',
    'm',
    ...(isPrimary ? [disk, 'a.img'] : ['a.img', disk]),
    '--size',
    '8M',
    '--nosync',
    '--yes',
  );
  const hang = (): void => {
    onTestFinished(() => void server.kill('SIGCONT'));
    stopProcess(server.pid);
  };
  return { mirror, disk, hang };
}

testUnless(noDisk)('a mirror gives up a disk that hangs in a discard, and answers', async () => {
  const { mirror, hang } = await createMirror();
  const client = await mirror.serve([], '--io-timeout', '2');
  hang();
  await client.zero(MIB, 64 * KIB);
  expect((await mirror.status()).legs.map(({ letter }) => letter)).toEqual(['A', 'D']);
});

for (const io of ['auto', 'fs']) {
  testUnless(noDisk)(
    `with --io ${io}, a read of cached data does not wait for a discard that hangs`,
    async () => {
      const { mirror, hang } = await createMirror(true);
      // On a busy machine a shorter limit may end the disk before it hangs.
      const client = await mirror.serve([], '--io-timeout', '5', '--io', io);
      // Only then can the other leg replace the primary.
      await mirror.inSync();
      const data = Buffer.alloc(4 * KIB, 7);
      await client.write(0, data);
      await client.flush();
      const { pid } = await mirror.status();
      hang();
      const zeroed = client.zero(MIB, 64 * KIB);
      await vi.waitFor(() => expect(isInFallocate(pid)).toBe(true), {
        ...WAIT_LIMIT,
        interval: 10,
      });
      expect(data.equals(await client.read(0, data.length))).toBe(true);
      await zeroed;
    },
  );
}

for (const io of ['auto', 'fs']) {
  testUnless(noFreezing)(
    `with --io ${io}, a file on a frozen file system is given up`,
    async () => {
      const mirror = new ScratchMirror(scratchDirectory(), []);
      const disk = path.join(mirror.directory, 'disk');
      makeFile(disk, 32 * MIB, 'zero');
      const directory = mountInside(disk, 'ext4');
      await mirror.do('create', 'm', 'a.img', path.join(directory, 'b.img'), '--size', '8M');
      const client = await mirror.serve([], '--io-timeout', '1', '--io', io);
      execFileSync('fsfreeze', ['--freeze', directory]);
      onTestFinished(() => void execFileSync('fsfreeze', ['--unfreeze', directory]));
      await client.write(0, Buffer.alloc(4 * KIB, 7));
      expect((await mirror.status()).legs.map(({ letter }) => letter)).toEqual(['A', 'D']);
    },
  );
}

for (const place of ['here', 'behind leg serve']) {
  testUnless(noFreezing)(
    `a disk ${place} whose flush hangs costs only its time limit`,
    async () => {
      const mirror = new ScratchMirror(scratchDirectory(), []);
      const directory = mountInside(
        makeFile(`${mirror.directory}/outer`, 32 * MIB, 'zero'),
        'ext4',
      );
      const disk = attachLoop(makeFile(path.join(directory, 'disk'), 9 * MIB, 'zero'));
      // The kernel counts in milliseconds, and a count of 0 proves nothing.
      execFileSync('sync', ['--file-system', directory]);
      const serve = [MIRRORCTL, 'leg', 'serve', disk];
      const leg =
        place === 'here' ? disk : (await new ServedLeg(`${mirror.directory}/b`, serve).start()).uri;
      await mirror.do(
        'create',
        'm',
        'a.img',
        leg,
        '--size',
        '8M',
        '--nosync',
        '--no-checksums',
        '--plain',
        '--yes',
      );
      const client = await mirror.serve([], '--io-timeout', '6', '--no-direct');
      execFileSync('fsfreeze', ['--freeze', directory]);
      onTestFinished(() => void execFileSync('fsfreeze', ['--unfreeze', directory]));
      await client.write(0, Buffer.alloc(4 * KIB, 7));
      const since = performance.now();
      await client.flush();
      // A flush whose progress is unknown would get 24 seconds.
      expect(performance.now() - since).toBeLessThan(23_000);
      expect((await mirror.status()).legs.map(({ letter }) => letter)).toEqual(['A', 'D']);
    },
  );
}

testUnless(noFreezing)('a served leg that hangs across a restart returns by itself', async () => {
  const mirror = new ScratchMirror(scratchDirectory(), []);
  const directory = mountInside(makeFile(`${mirror.directory}/outer`, 32 * MIB, 'zero'), 'ext4');
  const file = makeFile(path.join(directory, 'b.img'), 8 * MIB, 'zero');
  const serve = [MIRRORCTL, 'leg', 'serve', file];
  const { uri } = await new ServedLeg(`${mirror.directory}/b`, serve).start();
  await mirror.do('create', 'm', 'a.img', uri, '--size', '8M', '--plain', '--yes');
  const client = await mirror.serve([], '--io-timeout', '2');
  execFileSync('fsfreeze', ['--freeze', directory]);
  onTestFinished(() => void spawnSync('fsfreeze', ['--unfreeze', directory]));
  await client.write(0, Buffer.alloc(4 * KIB, 7));
  client.close();
  await mirror.do('deactivate', 'm', '--yes');

  await mirror.do('set', 'm', 'degraded=no');
  const waiting = await mirror.do('status', 'm');
  expect(waiting).toContain('has not answered the last requests');
  expect(waiting).toContain('mirrorctl activate m --degraded auto --detach');
  await mirror.activate('--degraded', 'auto');
  execFileSync('fsfreeze', ['--unfreeze', directory]);
  await vi.waitFor(async () => expect((await mirror.status()).health).toBe('ok'), WAIT_LIMIT);
  expect(readFileSync(file)[0]).toBe(7);
});

/** An active mirror with direct I/O, whose leg 1 answers reads and flushes, but no more writes. */
async function serveWithHangingWrites(checksums = 'on') {
  const { mirror } = await createMirror(false, hangingOnWrites);
  await mirror.do('set', 'm', `checksums=${checksums}`, '--yes');
  const client = await mirror.serve([], '--direct', '--io-timeout', '2');
  await mirror.inSync();
  const hangs = path.join(mirror.directory, 'hangs');
  writeFileSync(hangs, '');
  onTestFinished(() => rmSync(hangs));
  return { mirror, client };
}

testUnless(noDisk)('a label that cannot be written does not stop the mirror', async () => {
  const { mirror, client } = await serveWithHangingWrites();
  // A change writes the labels of all legs.
  await mirror.do('leg', 'add', 'm', 'c.img', '--yes');
  await client.write(0, Buffer.alloc(4 * KIB, 7));
  expect((await mirror.status()).legs[1]?.letter).toBe('D');
  await mirror.do('leg', 'remove', 'm', '1', '--yes');
  await client.flush();
});

testUnless(noDisk)(
  'a resize fails if a label cannot be moved, and the mirror goes on',
  async () => {
    // The copy of the checksums would be erased first, and show that the disk hangs.
    const { mirror, client } = await serveWithHangingWrites('off');
    // The mirror would fill the disk, so its label must be erased.
    expect((await mirror.run('resize', 'm', '16M', '--grow-legs', '--yes')).stderr).toContain(
      'cannot move the label',
    );
    await client.write(0, Buffer.alloc(4 * KIB, 7));
    expect(await mirror.status()).toMatchObject({ sizeBytes: 8 * MIB });
  },
);

function isInFallocate(pid: number | null): boolean {
  const tasks = `/proc/${pid}/task`;
  const call = process.arch === 'x64' ? '285 ' : '47 ';
  return readdirSync(tasks).some((task) =>
    readFileSync(`${tasks}/${task}/syscall`, 'utf8').startsWith(call),
  );
}

testUnless(noDisk)('a disk that hangs prevents a resize, and can be removed', async () => {
  const { mirror, hang } = await createMirror();
  const client = await mirror.serve([], '--io-timeout', '1');
  await mirror.do('leg', 'add', 'm', 'c.img', '--yes');
  await mirror.inSync();
  hang();
  await client.write(0, Buffer.alloc(4 * KIB, 7));
  await client.flush();
  client.close();
  expect((await mirror.run('resize', 'm', '4M', '--yes')).stderr).toContain('does not respond');
  await mirror.do('leg', 'remove', 'm', '1');
  // It waits until the removed leg is closed.
  await mirror.do('resize', 'm', '4M', '--yes');
  expect((await mirror.status()).legs.map(({ letter }) => letter)).toEqual(['A', 'A']);
});

testUnless(noDisk)('status names the disk of an inactive mirror that hangs', async () => {
  const { mirror, disk, hang } = await createMirror();
  hang();
  const { legs, attention } = await mirror.status();
  expect(legs.map(({ letter }) => letter)).toEqual(['A', 'U']);
  expect(attention.status).toBe(`leg ${disk} does not respond within 5 s`);
});
