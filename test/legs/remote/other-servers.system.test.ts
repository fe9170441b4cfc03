/** Legs on other servers than `leg serve`, such as nbdkit with the limits that it can announce. */
import { spawn } from 'node:child_process';
import { existsSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { byteCount, byteOffset, legIndex } from '../../../src/core/units.ts';
import { libc } from '../../../src/io/syscalls/libc.ts';
import { copySamples } from '../../../src/legs/remote/ask-server.ts';
import { LegConnections } from '../../../src/legs/remote/leg-connections.ts';
import { remoteDevice } from '../../../src/legs/remote/remote-leg.ts';
import type { LegOperation } from '../../../src/legs/remote/wire-operations.ts';
import { descriptorOf, socketStream } from '../../../src/nbd/client/socket-stream.ts';
import { socketTransports } from '../../../src/nbd/server/socket-transport.ts';
import { MIB, makeFile, ScratchMirror } from '../../end-to-end/support/scratch-mirror.ts';
import { missing, testUnless } from '../../io/scratch-devices.ts';
import { TestServer } from '../../nbd/server/test-server.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';

const noNbdkit = missing('nbdkit');
const policy = (file: string, limit: string) => [
  '--filter=blocksize-policy',
  'file',
  file,
  'blocksize-error-policy=error',
  limit,
];

async function serve(words: (file: string) => string[]) {
  const directory = scratchDirectory();
  const file = makeFile(`${directory}/served`, MIB, 'zero');
  const [socket, ready] = [`${directory}/socket`, `${directory}/pid`];
  const server = spawn('nbdkit', ['-f', '-U', socket, '-P', ready, ...words(file)], {
    stdio: 'ignore',
  });
  onTestFinished(() => void server.kill('SIGKILL'));
  await expect.poll(() => existsSync(ready), WAIT_LIMIT).toBe(true);
  return { directory, file, uri: `nbd+unix:///?socket=${socket}` };
}

testUnless(noNbdkit)('requests are split to the largest size that a server accepts', async () => {
  const { directory, file, uri } = await serve((at) => policy(at, 'blocksize-maximum=32K'));
  const device = remoteDevice(uri, { sizeBytes: MIB, owner: null });
  const io = { openStream: socketStream, wakeWithin: () => {} };
  const connections = new LegConnections(device, 1, io, { cacheLost: () => {} });
  onTestFinished(() => connections.close());
  const run = (operation: LegOperation) =>
    new Promise((done) => connections.submit(operation, done));
  const from = readFileSync(makeFile(`${directory}/data`, 200_001, 'random'));
  const into = Buffer.alloc(from.length);
  const place = { leg: legIndex(1), offset: byteOffset(7), fua: true };
  expect(await run({ kind: 'write', ...place, from })).toBeNull();
  const length = byteCount(70_000);
  expect(await run({ kind: 'zero', ...place, length, mayPunch: true })).toBeNull();
  expect(await run({ kind: 'read', ...place, into })).toBeNull();
  expect(into.equals(from.fill(0, 0, length))).toBe(true);
  expect(readFileSync(file).subarray(7, 200_008).equals(into)).toBe(true);
  await copySamples(uri, `${directory}/samples`);
  expect(readFileSync(`${directory}/samples`).equals(readFileSync(file))).toBe(true);
});

testUnless(noNbdkit)(
  'a discard does not fill a sparse leg whose server allocates zeroes',
  async () => {
    const { file, uri } = await serve((at) => ['--filter=nozero', 'file', at, 'zeromode=emulate']);
    truncateSync(file, 0);
    writeFileSync(file, Buffer.alloc(65_536, 1));
    truncateSync(file, MIB);
    const device = remoteDevice(uri, { sizeBytes: MIB, owner: null });
    const io = { openStream: socketStream, wakeWithin: () => {} };
    const connections = new LegConnections(device, 1, io, { cacheLost: () => {} });
    onTestFinished(() => connections.close());
    await expect.poll(() => connections.isAttached, WAIT_LIMIT).toBe(true);
    const place = { leg: legIndex(1), offset: byteOffset(7), length: byteCount(MIB - 7) };
    const discard = { kind: 'zero', ...place, mayPunch: true, fua: true } as const;
    expect(await new Promise((done) => connections.submit(discard, done))).toBeNull();
    expect(statSync(file).blocks * 512).toBeLessThan(MIB / 4);
    expect(readFileSync(file).equals(Buffer.alloc(MIB).fill(1, 0, 7))).toBe(true);
  },
);

test('another server gets one connection, which a full TCP window does not end', async () => {
  const server = new TestServer(socketTransports());
  onTestFinished(() => server.close());
  const uri = await server.createListener().listen({ host: '127.0.0.1', port: 0, tls: null });
  const sockets: Socket[] = [];
  const openStream = (socket: Socket) => {
    sockets.push(socket);
    return socketStream(socket);
  };
  const delays: number[] = [];
  const io = { openStream, wakeWithin: (delayMs: number) => void delays.push(delayMs) };
  const device = remoteDevice(uri, { sizeBytes: MIB, owner: null });
  const connections = new LegConnections(device, 1, io, { cacheLost: () => {} });
  onTestFinished(() => connections.close());
  await expect.poll(() => connections.isAttached, WAIT_LIMIT).toBe(true);
  // Each connection is started by a timer without delay.
  expect(delays.filter((delayMs) => delayMs === 0)).toHaveLength(1);
  const [IPPROTO_TCP, TCP_USER_TIMEOUT] = [6, 18];
  const value = new Uint8Array(4).fill(1);
  const fd = descriptorOf(sockets[0] as Socket);
  libc().getsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, value, Uint32Array.of(value.length));
  expect([...value]).toEqual([0, 0, 0, 0]);
});

const UNFIT: readonly [reason: string, words: (file: string) => string[]][] = [
  ['is read-only', (file) => ['-r', 'file', file]],
  ['accepts only multiples of 4096 bytes', (file) => policy(file, 'blocksize-minimum=4096')],
  [
    'cannot flush',
    () => ['eval', 'get_size=echo 1M', 'pread=head -c $3 /dev/zero', 'pwrite=cat >/dev/null'],
  ],
];

for (const [reason, words] of UNFIT) {
  testUnless(noNbdkit)(`a new leg is refused if its server ${reason}`, async () => {
    const { directory, uri } = await serve(words);
    const legs = ['a', 'b'].map((name) => `${directory}/${name}`);
    for (const leg of legs) writeFileSync(leg, Buffer.alloc(MIB));
    const mirror = new ScratchMirror(directory, legs);
    const refusal = { exitCode: 74, stderr: expect.stringContaining(`its server ${reason}`) };
    expect(await mirror.run('create', 'm', ...legs, uri, '--yes')).toMatchObject(refusal);
    await mirror.do('create', 'm', ...legs);
    expect(await mirror.run('leg', 'add', 'm', uri, '--yes')).toMatchObject(refusal);
    expect(await mirror.run('leg', 'replace', 'm', '1', uri, '--yes')).toMatchObject(refusal);
  });
}
