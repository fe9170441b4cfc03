/** What our clients send when they begin and end a connection. */
import { expect, test } from 'vitest';
import { LegConnections } from '../../../src/legs/remote/leg-connections.ts';
import { remoteDevice } from '../../../src/legs/remote/remote-leg.ts';
import { NbdClient } from '../../../src/nbd/client/nbd-client.ts';
import { socketStream } from '../../../src/nbd/client/socket-stream.ts';
import { ADMITS, ENDS_WITH_DISC, NO_CONTEXTS, REFUSES, scriptedServer } from './scripted-server.ts';

test.each(['0001', '0003'])(
  'the client sets only the offered handshake flags %s',
  async (flags) => {
    const { path, received } = await scriptedServer(flags, ADMITS);
    (await NbdClient.connect({ path }, 'b')).close();
    expect((await received).slice(0, 8)).toBe(`0000${flags}`);
    expect(await received).toMatch(ENDS_WITH_DISC);
  },
);

test('the client aborts the handshake after a refusal', async () => {
  const { path, received } = await scriptedServer('0003', REFUSES);
  await expect(NbdClient.connect({ path }, 'b')).rejects.toThrow("refused the export 'b'");
  expect(await received).toMatch(/49484156454f50540000000200000000$/);
});

test.each([
  ['is closed', 1024 * 1024, { connected: true }],
  ['is too short', 2 * 1024 * 1024, { problem: 'the leg has become shorter' }],
])('a leg that %s is left with NBD_CMD_DISC', async (_, sizeBytes, status) => {
  const { path, received } = await scriptedServer('0003', NO_CONTEXTS + ADMITS);
  const device = remoteDevice(`nbd+unix:///b?socket=${path}`, { sizeBytes, owner: null });
  const io = { openStream: socketStream, wakeWithin: () => {} };
  const leg = new LegConnections(device, 1, io, { cacheLost: () => {} });
  await expect.poll(() => leg.status, { timeout: 30_000 }).toMatchObject(status);
  await leg.close();
  expect(await received).toMatch(ENDS_WITH_DISC);
});
