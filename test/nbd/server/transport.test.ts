/**
 * Tests connections over Node.js sockets and over io_uring. No test depends on time: grace periods
 * are either not reached or zero.
 */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { DataPath } from '../../../src/legs/data-path.ts';
import { MEMORY_LIMITS } from '../../../src/nbd/server/memory-budget.ts';
import { replies, request } from '../protocol/client-messages.ts';
import { DATA_PATHS, openPath } from './data-paths.ts';
import { MemoryMirror } from './memory-mirror.ts';
import { SocketClient } from './socket-client.ts';
import { TestServer } from './test-server.ts';

const READ = 0;
const WRITE = 1;
const DISC = 2;
const FLUSH = 3;
const GRACE_MS = 60_000;

let path: DataPath;
let server: TestServer;

describe.each(DATA_PATHS)('with %s', (backend) => {
  beforeAll(() => {
    path = openPath(backend);
  });
  afterAll(() => path.close());
  beforeEach(() => {
    server = new TestServer(path.transports);
  });
  afterEach(() => server.close());

  describe('connections', testSharing);
  describe('a client that disconnects', testDisconnecting);
  describe('limits', testLimits);
  describe('the end of a connection', testClosing);
});

function testSharing(): void {
  test('to all addresses are counted together', async () => {
    const listener = server.createListener();
    await listener.listen({ unix: server.socketPath('a') });
    await listener.listen({ unix: server.socketPath('b') });
    const a = await SocketClient.connect({ path: server.socketPath('a') });
    const b = await SocketClient.connect({ path: server.socketPath('b') });
    expect(server.connectionCount).toBe(2);
    await listener.close(GRACE_MS);
    await Promise.all([a.closed, b.closed]);
    expect(server.connectionCount).toBe(0);
  });

  test('read the data that other connections have written', async () => {
    const mirror = new MemoryMirror({ sizeBytes: 1024 * 1024 });
    await server.createListener(mirror).listen({ unix: server.socketPath() });
    const writer = await SocketClient.connect({ path: server.socketPath() });
    const reader = await SocketClient.connect({ path: server.socketPath() });
    const payload = Buffer.alloc(200_000, 'x');
    writer.socket.write(request({ command: WRITE, offset: 77, length: payload.length, payload }));
    await writer.receive(16);
    reader.socket.write(
      request({ command: READ, offset: 76, length: payload.length + 1, cookie: 1 }),
    );
    const [read] = replies(await reader.receive(16 + 200_001), new Map([[1, 200_001]]));
    expect(read?.data?.equals(Buffer.concat([Buffer.alloc(1), payload]))).toBe(true);
    writer.socket.destroy();
    reader.socket.destroy();
  });
}

function testDisconnecting(): void {
  test('only its sending side gets its replies before the connection is closed', async () => {
    await server.createListener().listen({ unix: server.socketPath() });
    const client = await SocketClient.connect({ path: server.socketPath() });
    client.socket.end(request({ command: READ, length: 512, cookie: 3 }));
    const [reply] = replies(await client.receive(528), new Map([[3, 512]]));
    expect(reply).toMatchObject({ cookie: 3, error: 0 });
    await client.closed;
  });

  test('in the middle of a payload releases its memory for others', async () => {
    await server.createListener().listen({ unix: server.socketPath() });
    const length = 600_000;
    const [first, second] = await Promise.all([
      SocketClient.connect({ path: server.socketPath() }),
      SocketClient.connect({ path: server.socketPath() }),
    ]);
    first.socket.write(request({ command: READ, length: 512, cookie: 1 }));
    first.socket.write(request({ command: WRITE, length, payload: Buffer.alloc(10) }));
    await first.receive(528);
    second.socket.write(request({ command: READ, length, cookie: 2 }));
    first.socket.destroy();
    const [reply] = replies(await second.receive(16 + length), new Map([[2, length]]));
    expect(reply).toMatchObject({ cookie: 2, error: 0 });
    second.socket.destroy();
  });

  test('with a request in flight releases its memory when the request completes', async () => {
    const mirror = new MemoryMirror({ sizeBytes: 1024 * 1024, isSuspended: true });
    await server.createListener(mirror).listen({ unix: server.socketPath() });
    const length = 600_000;
    const first = await SocketClient.connect({ path: server.socketPath() });
    const second = await SocketClient.connect({ path: server.socketPath() });
    const submitted = nextSubmission(mirror);
    first.socket.write(request({ command: READ, length }));
    await submitted;
    first.socket.destroy();
    second.socket.write(request({ command: READ, length, cookie: 2 }));
    mirror.isSuspended = false;
    mirror.completeAll();
    const [reply] = replies(await second.receive(16 + length), new Map([[2, length]]));
    expect(reply).toMatchObject({ cookie: 2, error: 0 });
    second.socket.destroy();
  });
}

function testLimits(): void {
  test('a client with too many requests is paused, and continues when they complete', async () => {
    const mirror = new MemoryMirror({ sizeBytes: 1024 * 1024, isSuspended: true });
    await server.createListener(mirror).listen({ unix: server.socketPath() });
    const busy = await SocketClient.connect({ path: server.socketPath() });
    const other = await SocketClient.connect({ path: server.socketPath() });
    const count = 50_000;
    busy.socket.write(Buffer.concat(Array(count).fill(request({ command: FLUSH }))));
    // More round trips than the server needs to read 1 MB.
    for (let trip = 0; trip < 300; trip += 1) {
      other.socket.write(request({ command: READ, offset: 2 ** 30, length: 1 }));
      await other.receive(16);
    }
    expect(busy.socket.writableLength).toBeGreaterThan(0);
    expect(mirror.pending.length).toBe(MEMORY_LIMITS.requestsInFlightMax);
    mirror.isSuspended = false;
    mirror.completeAll();
    await busy.receive(16 * count);
    busy.socket.destroy();
    other.socket.destroy();
  });

  test('all buffers of a closed connection are reusable, with and without unsent replies', async () => {
    const lengths = [4096, 128 * 1024, 512 * 1024];
    const take = () => lengths.map((length) => path.payloadPool.take(length));
    const before = take();
    for (const payload of before) payload.release();
    const mirror = new MemoryMirror({ sizeBytes: 1024 * 1024 });
    await server.createListener(mirror).listen({ unix: server.socketPath() });
    for (const reads of [true, false]) {
      const client = await SocketClient.connect({ path: server.socketPath() });
      if (!reads) client.socket.pause();
      const submitted = nextSubmission(mirror);
      client.socket.write(request({ command: READ, length: 500_000 }));
      await submitted;
      if (reads) await client.receive(16 + 500_000);
      client.socket.destroy();
      await server.allDisconnected();
    }
    const after = take();
    expect(after.map((payload, index) => payload === before[index])).toEqual([true, true, true]);
    for (const payload of after) payload.release();
  });
}

function testClosing(): void {
  test('after DISC a large reply is sent before the connection is closed', async () => {
    await server.createListener().listen({ unix: server.socketPath() });
    const client = await SocketClient.connect({ path: server.socketPath() });
    const length = 900_000;
    client.socket.write(request({ command: READ, length, cookie: 1 }));
    client.socket.write(request({ command: DISC }));
    const [reply] = replies(await client.receive(16 + length), new Map([[1, length]]));
    expect(reply).toMatchObject({ cookie: 1, error: 0 });
    await client.closed;
  });

  test('closing the listener waits for requests in flight, and answers them', async () => {
    const mirror = new MemoryMirror({ sizeBytes: 1024 * 1024, isSuspended: true });
    const listener = server.createListener(mirror);
    await listener.listen({ unix: server.socketPath() });
    const client = await SocketClient.connect({ path: server.socketPath() });
    const submitted = nextSubmission(mirror);
    client.socket.write(request({ command: READ, length: 512, cookie: 1 }));
    await submitted;
    const closed = listener.close(GRACE_MS);
    mirror.completeAll();
    const [reply] = replies(await client.receive(528), new Map([[1, 512]]));
    expect(reply).toMatchObject({ cookie: 1, error: 0 });
    await Promise.all([closed, client.closed]);
  });

  test('closing the listener disconnects the remaining clients after the grace period', async () => {
    const mirror = new MemoryMirror({ sizeBytes: 1024 * 1024, isSuspended: true });
    const listener = server.createListener(mirror);
    await listener.listen({ unix: server.socketPath() });
    const client = await SocketClient.connect({ path: server.socketPath() });
    const submitted = nextSubmission(mirror);
    client.socket.write(request({ command: READ, length: 512 }));
    await submitted;
    await listener.close(0);
    await client.closed;
    mirror.completeAll();
    expect(server.connectionCount).toBe(0);
  });

  test('closing the listener disconnects clients in the handshake', async () => {
    const listener = server.createListener();
    await listener.listen({ unix: server.socketPath() });
    const client = new SocketClient({ path: server.socketPath() });
    await client.receive(18);
    await listener.close(GRACE_MS);
    await client.closed;
    expect(server.connectionCount).toBe(0);
  });
}

function nextSubmission(mirror: MemoryMirror): Promise<void> {
  return new Promise((resolve) => {
    const submit = mirror.submit.bind(mirror);
    mirror.submit = (submitted) => {
      submit(submitted);
      resolve();
    };
  });
}
