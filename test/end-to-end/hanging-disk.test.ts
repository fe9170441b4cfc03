/** A disk that stops answering holds locks in the kernel, for which nothing else may wait. */
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { scratchDirectory } from '../scratch-directory.ts';
import { attachLoop, missing, noLoopDevices, testUnless } from '../storage/scratch-devices.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';
import { KIB, MIB, ScratchMirror } from './scratch-mirror.ts';

const noDisk =
  noLoopDevices ??
  missing('nbdkit') ??
  missing('nbdfuse') ??
  (existsSync('/dev/fuse') ? null : 'needs /dev/fuse');

testUnless(noDisk)('a mirror gives up a disk that hangs in a discard, and answers', async () => {
  const mirror = new ScratchMirror(scratchDirectory(), []);
  const [file, socket] = ['disk', 'socket'].map((name) => path.join(mirror.directory, name));
  const server = spawn('nbdkit', ['--foreground', '--unix', socket, 'memory', '16M']);
  onTestFinished(() => void server.kill('SIGKILL'));
  await vi.waitFor(() => statSync(socket), WAIT_LIMIT);
  writeFileSync(file, '');
  spawn('nbdfuse', [file, '--unix', socket]);
  await vi.waitFor(() => expect(statSync(file).size).toBe(16 * MIB), WAIT_LIMIT);
  const disk = attachLoop(file);
  // Without a path to its file, the loop device is like any other disk.
  execFileSync('umount', ['--lazy', file]);
  await mirror.do('create', 'm', 'a.img', disk, '--size', '8M', '--nosync', '--yes');
  const client = await mirror.serve([], '--io-timeout', '2');
  onTestFinished(() => void server.kill('SIGCONT'));
  server.kill('SIGSTOP');
  await client.zero(MIB, 64 * KIB);
  expect((await mirror.status()).legs.map(({ letter }) => letter)).toEqual(['A', 'D']);
});
