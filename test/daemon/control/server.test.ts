import { once } from 'node:events';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { createConnection, createServer } from 'node:net';
import path from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { MirrorError } from '../../../src/core/errors.ts';
import { askDaemon } from '../../../src/daemon/control/client.ts';
import { CONTROL_LINE_BYTES_MAX } from '../../../src/daemon/control/protocol/messages.ts';
import type { ControlHandler, ControlServer } from '../../../src/daemon/control/server.ts';
import { serveControl } from '../../../src/daemon/control/server.ts';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';

const answerStatus: ControlHandler = async () => ({ status: RUNNING });

async function serve(handler: ControlHandler, socketPath = newSocketPath(), idleMsMax?: number) {
  const server = await serveControl(socketPath, handler, idleMsMax);
  onTestFinished(async () => {
    if (existsSync(socketPath)) await server.close();
  });
  return { socketPath, server };
}

function newSocketPath(): string {
  return path.join(scratchDirectory(), 'm0.control');
}

/** Sends `bytes` and returns everything received until the server closes the connection. */
async function exchange(
  socketPath: string,
  bytes: string,
  end: 'halfClose' | 'stay',
): Promise<string> {
  const socket = await connect(socketPath);
  let received = '';
  socket.on('data', (chunk) => {
    received += chunk;
  });
  socket.on('error', () => {});
  if (end === 'halfClose') socket.end(bytes);
  else socket.write(bytes);
  await once(socket, 'close');
  return received;
}

async function connect(socketPath: string): Promise<Socket> {
  const socket = createConnection({ path: socketPath, allowHalfOpen: true });
  onTestFinished(() => void socket.destroy());
  socket.on('end', () => socket.end());
  await once(socket, 'connect');
  return socket;
}

test('the handler receives the request, and the client its answer', async () => {
  const asked: unknown[] = [];
  const { socketPath } = await serve(async (request) => {
    asked.push(request);
    return { status: RUNNING };
  });
  expect(await askDaemon(socketPath, { ask: 'status' }, WAIT_LIMIT.timeout)).toEqual({
    status: RUNNING,
  });
  expect(asked).toEqual([{ ask: 'status' }]);
});

test('an answer of several megabytes arrives complete', async () => {
  const regions = Array.from({ length: 100_000 }, (_, index) => ({
    first: index,
    count: 1,
    state: index % 2 === 0 ? ('clean' as const) : ('dirty' as const),
  }));
  const answer = { regions, regionSizeBytes: 4096, sizeBytes: 4096 * 100_000 };
  const { socketPath } = await serve(async () => answer);
  expect(await askDaemon(socketPath, { ask: 'regions', states: null }, WAIT_LIMIT.timeout)).toEqual(
    answer,
  );
});

test('an error of the handler is thrown by the client', async () => {
  const { socketPath } = await serve(async () => {
    throw new MirrorError('MIRROR_BUSY', 'a check is under way', {}, 'wait for it');
  });
  await expect(
    askDaemon(socketPath, { ask: 'pauseRecovery' }, WAIT_LIMIT.timeout),
  ).rejects.toMatchObject({
    code: 'MIRROR_BUSY',
    message: 'a check is under way',
    hint: 'wait for it',
  });
});

test('several requests on one connection are answered in order', async () => {
  let calls = 0;
  const { socketPath } = await serve(async () => {
    calls += 1;
    return { deactivated: true, outOfSyncRegions: calls, logClean: true, badLegs: [] };
  });
  const line = '{"version":1,"ask":"status"}\n';
  const received = await exchange(socketPath, line.repeat(3), 'halfClose');
  const counts = received
    .trim()
    .split('\n')
    .map((reply) => JSON.parse(reply).answer.outOfSyncRegions);
  expect(counts).toEqual([1, 2, 3]);
});

test('a client that closed its sending side still receives the answer', async () => {
  const asked = Promise.withResolvers<void>();
  const released = Promise.withResolvers<void>();
  const { socketPath } = await serve(async ({ ask }) => {
    if (ask === 'status') return { status: RUNNING };
    asked.resolve();
    await released.promise;
    return { done: true };
  });
  const received = exchange(socketPath, '{"version":1,"ask":"pauseRecovery"}\n', 'halfClose');
  await asked.promise;
  // A whole round trip in the meantime, so that the end of the first client has arrived.
  await askDaemon(socketPath, { ask: 'status' }, WAIT_LIMIT.timeout);
  released.resolve();
  expect(JSON.parse(await received).answer).toEqual({ done: true });
});

test('a request waits until the previous one on its connection is answered', async () => {
  const asked = Promise.withResolvers<void>();
  const released = Promise.withResolvers<void>();
  const begun: string[] = [];
  const { socketPath } = await serve(async ({ ask }) => {
    if (ask === 'status') return { status: RUNNING };
    begun.push(ask);
    asked.resolve();
    await released.promise;
    return { done: true };
  });
  const socket = await connect(socketPath);
  socket.write('{"version":1,"ask":"pauseRecovery"}\n');
  await asked.promise;
  socket.write('{"version":1,"ask":"resumeRecovery"}\n');
  await askDaemon(socketPath, { ask: 'status' }, WAIT_LIMIT.timeout);
  expect(begun).toEqual(['pauseRecovery']);
  released.resolve();
  socket.end();
  socket.resume();
  await once(socket, 'close');
  expect(begun).toEqual(['pauseRecovery', 'resumeRecovery']);
});

test.each([
  ['a line that is not JSON', 'hello\n'],
  ['a line of another version', '{"version":7,"ask":"status"}\n'],
  ['a line that is too long', 'x'.repeat(CONTROL_LINE_BYTES_MAX + 1)],
])('%s is answered with an error, and the connection is closed', async (_, bytes) => {
  const { socketPath } = await serve(answerStatus);
  const received = await exchange(socketPath, bytes, 'stay');
  expect(JSON.parse(received).error.code).toBe('CONTROL_REQUEST_MALFORMED');
});

test('a line of the maximum length is accepted', async () => {
  const { socketPath } = await serve(answerStatus);
  const start = '{"version":1,"ask":"status","padding":"';
  const line = `${start}${'x'.repeat(CONTROL_LINE_BYTES_MAX - start.length - 2)}"}`;
  expect(line.length).toBe(CONTROL_LINE_BYTES_MAX);
  expect(JSON.parse(await exchange(socketPath, `${line}\n`, 'halfClose'))).toHaveProperty('answer');
});

test('idle clients do not delay others', async () => {
  const { socketPath } = await serve(answerStatus);
  await Promise.all(Array.from({ length: 20 }, () => connect(socketPath)));
  expect(await askDaemon(socketPath, { ask: 'status' }, WAIT_LIMIT.timeout)).toHaveProperty(
    'status',
  );
});

test('an idle client is disconnected', async () => {
  const { socketPath } = await serve(answerStatus, newSocketPath(), 5);
  expect(await exchange(socketPath, '', 'stay')).toBe('');
});

/**
 * Repeats `attempt` with twice the idle time until the server has read the request of its client
 * before that time was over: how long that takes depends on what else the machine does.
 */
async function withEnoughIdleTime(attempt: (idleMsMax: number) => Promise<boolean>): Promise<void> {
  let idleMsMax = 5;
  while (!(await attempt(idleMsMax))) idleMsMax *= 2;
}

test('a client that does not read its answer is disconnected', async () => {
  const regions = Array.from({ length: 300_000 }, (_, first) => {
    return { first, count: 1, state: 'clean' as const };
  });
  await withEnoughIdleTime(async (idleMsMax) => {
    const asked = Promise.withResolvers<boolean>();
    const socketPath = newSocketPath();
    const handler: ControlHandler = async () => {
      socket.pause();
      asked.resolve(true);
      return { regions, regionSizeBytes: 4096, sizeBytes: 4096 * regions.length };
    };
    const server = await serveControl(socketPath, handler, idleMsMax);
    const socket = await connect(socketPath);
    socket.on('error', () => {});
    socket.once('close', () => asked.resolve(false));
    // Until it has asked it reads, to notice if it is cut off before.
    socket.resume();
    socket.write('{"version":1,"ask":"regions","states":null}\n');
    const hasAsked = await asked.promise;
    // Closing waits until every connection has ended, and this one ends only by being cut off.
    await server.close();
    expect(existsSync(socketPath)).toBe(false);
    return hasAsked;
  });
});

test('the idle limit does not apply while the handler runs', async () => {
  await withEnoughIdleTime(async (idleMsMax) => {
    const asked = Promise.withResolvers<boolean>();
    const working = Promise.withResolvers<void>();
    const handler: ControlHandler = async () => {
      asked.resolve(true);
      await working.promise;
      return { done: true };
    };
    const { socketPath } = await serve(handler, newSocketPath(), idleMsMax);
    const slow = askDaemon(socketPath, { ask: 'pauseRecovery' }, WAIT_LIMIT.timeout);
    slow.catch(() => asked.resolve(false));
    if (!(await asked.promise)) return false;
    // The same bound has cut off this one in the meantime, so it is over for the other one, too.
    await exchange(socketPath, '', 'stay');
    working.resolve();
    expect(await slow).toEqual({ done: true });
    return true;
  });
});

test('connections above the limit are closed, until others have ended', async () => {
  const { socketPath } = await serve(answerStatus, newSocketPath(), WAIT_LIMIT.timeout);
  const clients = await Promise.all(Array.from({ length: 64 }, () => connect(socketPath)));
  await expect(askDaemon(socketPath, { ask: 'status' }, WAIT_LIMIT.timeout)).rejects.toMatchObject({
    code: 'ENGINE_UNREACHABLE',
  });
  for (const client of clients) client.destroy();
  const answered = async () => askDaemon(socketPath, { ask: 'status' }, WAIT_LIMIT.timeout);
  await expect.poll(answered, WAIT_LIMIT).toHaveProperty('status');
});

test('the socket is accessible to its user only', async () => {
  const { socketPath } = await serve(answerStatus);
  expect(statSync(socketPath).mode & 0o777).toBe(0o600);
});

test('close answers the pending request first', async () => {
  let server: ControlServer | null = null;
  let closed: Promise<void> | undefined;
  const { socketPath, server: started } = await serveUntilAsked(() => {
    closed = server?.close();
  });
  server = started;
  const answer = await askDaemon(
    socketPath,
    { ask: 'deactivate', confirmed: true },
    WAIT_LIMIT.timeout,
  );
  expect(answer).toEqual({ deactivated: true, outOfSyncRegions: 0, logClean: true, badLegs: [] });
  await closed;
  expect(existsSync(socketPath)).toBe(false);
});

test('close ends idle connections', async () => {
  const asked = Promise.withResolvers<void>();
  const released = Promise.withResolvers<void>();
  const { socketPath, server } = await serve(async () => {
    asked.resolve();
    await released.promise;
    return { done: true };
  });
  const received = exchange(socketPath, '{"version":1,"ask":"pauseRecovery"}\n', 'stay');
  await asked.promise;
  const closed = server.close();
  released.resolve();
  expect(JSON.parse(await received).answer).toEqual({ done: true });
  await closed;
});

async function serveUntilAsked(onAsked: () => void) {
  const socketPath = newSocketPath();
  const server = await serveControl(socketPath, async () => {
    onAsked();
    return { deactivated: true, outOfSyncRegions: 0, logClean: true, badLegs: [] };
  });
  return { socketPath, server };
}

test('the socket of a running daemon is not replaced', async () => {
  const { socketPath } = await serve(answerStatus);
  await expect(serveControl(socketPath, answerStatus)).rejects.toMatchObject({
    code: 'MIRROR_ACTIVE',
  });
  expect(await askDaemon(socketPath, { ask: 'status' }, WAIT_LIMIT.timeout)).toHaveProperty(
    'status',
  );
});

test('the socket of a killed daemon is replaced', async () => {
  const socketPath = newSocketPath();
  const listenAndDie = `require('net').createServer().listen(${JSON.stringify(socketPath)},
    () => process.kill(process.pid, 'SIGKILL'))`;
  await execa(process.execPath, ['-e', listenAndDie], { reject: false });
  expect(statSync(socketPath).isSocket()).toBe(true);
  await serve(answerStatus, socketPath);
  expect(await askDaemon(socketPath, { ask: 'status' }, WAIT_LIMIT.timeout)).toHaveProperty(
    'status',
  );
});

test('a file that is not a socket is not replaced', async () => {
  const socketPath = newSocketPath();
  writeFileSync(socketPath, 'precious');
  await expect(serveControl(socketPath, answerStatus)).rejects.toMatchObject({
    code: 'LISTEN_FAILED',
  });
  expect(readFileSync(socketPath, 'utf8')).toBe('precious');
});

test('a socket path that is too long is refused with the limit', async () => {
  const socketPath = path.join(scratchDirectory(), 'm'.repeat(120));
  await expect(serveControl(socketPath, answerStatus)).rejects.toMatchObject({
    code: 'LISTEN_FAILED',
    message: expect.stringContaining('the limit is 107'),
  });
});

test('a missing directory is LISTEN_FAILED', async () => {
  const socketPath = path.join(scratchDirectory(), 'gone', 'm0.control');
  await expect(serveControl(socketPath, answerStatus)).rejects.toMatchObject({
    code: 'LISTEN_FAILED',
  });
});

test.each([
  ['no socket', 'm0.control'],
  ['a path that is too long', `${'m'.repeat(120)}.control`],
])('if the mirror is not active (%s), the hint is to activate it', async (_, file) => {
  const socketPath = path.join(scratchDirectory(), file);
  const name = path.basename(file, '.control');
  await expect(askDaemon(socketPath, { ask: 'status' }, WAIT_LIMIT.timeout)).rejects.toMatchObject({
    code: 'ENGINE_UNREACHABLE',
    message: `${name} is not active`,
    hint: `activate it first: mirrorctl activate ${name} --detach`,
  });
});

/** A server in place of a daemon that calls `reply` for each connection. */
async function serveRaw(reply: (socket: Socket) => void): Promise<string> {
  const socketPath = newSocketPath();
  const server = createServer((socket) => {
    socket.on('error', () => {});
    onTestFinished(() => void socket.destroy());
    reply(socket);
  });
  server.listen(socketPath);
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return socketPath;
}

test('a daemon that does not answer in time is ENGINE_UNREACHABLE', async () => {
  const socketPath = await serveRaw(() => {});
  await expect(askDaemon(socketPath, { ask: 'status' }, 5)).rejects.toMatchObject({
    code: 'ENGINE_UNREACHABLE',
    message: expect.stringContaining('does not answer'),
  });
});

test('a daemon that closes the connection is ENGINE_UNREACHABLE', async () => {
  const socketPath = await serveRaw((socket) => socket.end('{"version":1,'));
  await expect(askDaemon(socketPath, { ask: 'status' }, WAIT_LIMIT.timeout)).rejects.toMatchObject({
    code: 'ENGINE_UNREACHABLE',
  });
});

test('an answer that is not JSON is ENGINE_REPLY_MALFORMED', async () => {
  const socketPath = await serveRaw((socket) => socket.end('220 smtp ready\n'));
  await expect(askDaemon(socketPath, { ask: 'status' }, WAIT_LIMIT.timeout)).rejects.toMatchObject({
    code: 'ENGINE_REPLY_MALFORMED',
  });
});
