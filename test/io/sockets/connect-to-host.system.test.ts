/** Connections by name, with a resolver that the tests control. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connectToHost } from '../../../src/io/sockets/connect-to-host.ts';
import { lookUpHost } from '../../../src/io/sockets/look-up-host.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';

const lookup = vi.hoisted(() => vi.fn());
vi.mock('node:dns/promises', () => ({ lookup }));

const found = (...addresses: string[]) => addresses.map((address) => ({ address }));

test('the last address is used while the name server is slow or fails', async () => {
  lookup.mockResolvedValue(found('127.0.0.1'));
  await lookUpHost('a.test');
  const slow = Promise.withResolvers();
  lookup.mockReset().mockReturnValueOnce(slow.promise).mockRejectedValue(new Error('EAI_AGAIN'));
  expect(await lookUpHost('a.test')).toEqual(['127.0.0.1']);
  expect(await lookUpHost('a.test')).toEqual(['127.0.0.1']);
  expect(lookup).toHaveBeenCalledOnce();
  slow.resolve(found('127.0.0.2'));
  await expect.poll(() => lookUpHost('a.test'), WAIT_LIMIT).toEqual(['127.0.0.2']);
  await expect(lookUpHost('unknown.test')).rejects.toThrow('EAI_AGAIN');
});

test('each address of a name is tried', async () => {
  const server = createServer((socket) => socket.resume());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  lookup.mockResolvedValue(found('127.0.0.2', '127.0.0.1'));
  const socket = await connectToHost({ host: 'b.test', port }, {});
  expect(socket.remoteAddress).toBe('127.0.0.1');
  socket.end();
});

test('a signal ends the wait for a name', async () => {
  lookup.mockReturnValue(new Promise(() => {}));
  const limit = new AbortController();
  const connecting = connectToHost({ host: 'c.test', port: 1 }, { signal: limit.signal });
  limit.abort(new Error('enough'));
  await expect(connecting).rejects.toThrow('enough');
});
