/** What is known of a leg on another server than `mirrorctl leg serve`, and errors. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createConnection, createServer } from 'node:net';
import path from 'node:path';
import { pipeline } from 'node:stream';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import {
  copySamples,
  readRemoteLeg,
  writeRemoteLabel,
} from '../../../src/legs/remote/ask-server.ts';
import { NbdClient } from '../../../src/nbd/client/nbd-client.ts';
import { MEMORY_LIMITS } from '../../../src/nbd/server/memory-budget.ts';
import { socketTransports } from '../../../src/nbd/server/socket-transport.ts';
import { MemoryMirror } from '../../nbd/server/memory-mirror.ts';
import { TestServer } from '../../nbd/server/test-server.ts';
import { scratchDirectory } from '../../scratch-directory.ts';

const SIZE = 16 * 1024 * 1024;
const server = new TestServer(socketTransports());
const mirror = new MemoryMirror({ sizeBytes: SIZE });
let uri: string;

beforeAll(async () => {
  // The small limits of other tests would delay many reads at a time by seconds.
  const listener = server.createListener(mirror, MEMORY_LIMITS);
  uri = await listener.listen({ unix: server.socketPath() });
});
afterAll(() => server.close());

test('only the size is known, and no label is written', async () => {
  expect(await readRemoteLeg(uri)).toEqual({ sizeBytes: SIZE, report: null });
  expect(await writeRemoteLabel(uri, 'mirrorctl-leg/1')).toBe(false);
});

test('the samples contain the start and the end of the leg, and have its size', async () => {
  const client = await NbdClient.connect({ path: server.socketPath() }, mirror.exportName);
  for (const offset of [1080, SIZE - 4096]) await client.write(offset, Buffer.from([1, 2, 3]));
  client.close();
  const file = path.join(scratchDirectory(), 'samples');
  await copySamples(uri, file);
  const expected = Buffer.alloc(SIZE);
  for (const offset of [1080, SIZE - 4096]) expected.set([1, 2, 3], offset);
  expect(readFileSync(file).equals(expected)).toBe(true);
});

test('a connection that breaks is an error, so the leg never looks like one of another server', async () => {
  const socket = server.socketPath('broken');
  let connections = 0;
  const broken = createServer((client) => {
    connections += 1;
    if (connections === 1) client.end();
    // Errors are expected, because both sides close the connection.
    else pipeline(client, createConnection(server.socketPath()), client, () => {});
  }).listen(socket);
  const place = uri.replace(server.socketPath(), socket);
  await expect(readRemoteLeg(place)).rejects.toMatchObject({
    ...{ code: 'LEG_UNREACHABLE', facts: { path: place } },
    message: `leg ${place} cannot be reached: the server closed the connection`,
  });
  expect(await readRemoteLeg(place)).toEqual({ sizeBytes: SIZE, report: null });
  broken.close();
});

test('the time limit closes the connection to a server that does not answer', async () => {
  const socketPath = `${scratchDirectory()}/silent.sock`;
  const silent = createServer().listen(socketPath);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => {
    vi.useRealTimers();
    silent.close();
  });
  const answer = readRemoteLeg(`nbd+unix:///b?socket=${socketPath}`).catch((error) => error);
  const [connection] = await once(silent, 'connection');
  const closed = once(connection.resume(), 'close');
  vi.runOnlyPendingTimers();
  expect((await answer).message).toContain('no answer for 10 seconds');
  await closed;
});

test('a label is not written after the caller has stopped waiting for it', async () => {
  const socketPath = `${scratchDirectory()}/slow.sock`;
  const slow = createServer().listen(socketPath);
  // Only the signal can close the connection.
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => {
    vi.useRealTimers();
    slow.close();
  });
  const limit = new AbortController();
  const uri = `nbd+unix:///b?socket=${socketPath}`;
  const written = writeRemoteLabel(uri, 'label', () => true, limit.signal);
  const [connection] = await once(slow, 'connection');
  const closed = once(connection.resume(), 'close');
  limit.abort();
  await expect(written).rejects.toMatchObject({ code: 'LEG_UNREACHABLE' });
  await closed;
});
