/** Tests that buffers which a device may access after the end of their request are never reused. */
import { describe, expect, test } from 'vitest';
import { FakeClient } from './fake-client.ts';
import { MemoryMirror } from './memory-mirror.ts';

const READ = 0;
const WRITE = 1;
const LENGTH = 4096;

function startRequest(structured: boolean, command: number) {
  const mirror = new MemoryMirror({ sizeBytes: 1024 * 1024, isSuspended: true });
  const client = new FakeClient({ mirror, structured });
  const payload = command === WRITE ? { payload: Buffer.alloc(LENGTH, 7) } : {};
  client.request({ command, length: LENGTH, ...payload });
  const [pending] = mirror.pending;
  if (pending === undefined) throw new Error('the mirror received no request');
  return { client, mirror, pending };
}

describe.each([true, false])('structured replies %s', (structured) => {
  test('a read whose buffers were abandoned replies from new ones with the same content', () => {
    const { client, pending } = startRequest(structured, READ);
    const old = pending.into;
    old?.fill(1, 0, LENGTH / 2);
    pending.abandonBuffers();
    expect(pending.into).not.toBe(old);
    old?.fill(0xff);
    pending.into?.fill(2, LENGTH / 2);
    client.transport.isClientReading = false;
    pending.done('ok');
    client.settle();
    old?.fill(0xee);
    client.transport.flush();
    const [reply] = client.replies();
    expect(reply?.data).toEqual(Buffer.alloc(LENGTH, 1).fill(2, LENGTH / 2));
  });

  test.each([READ, WRITE])('the abandoned buffer of command %i is never reused', (command) => {
    const { client, mirror, pending } = startRequest(structured, command);
    const old = (command === READ ? pending.into : pending.payload)?.buffer;
    pending.abandonBuffers();
    pending.done('ok');
    client.settle();
    expect(client.replies()).toMatchObject([{ error: 0 }]);
    mirror.pending.length = 0;
    for (let next = 0; next < 4; next += 1) {
      client.request({ command: READ, length: LENGTH });
      expect(mirror.pending[next]?.into?.buffer).not.toBe(old);
    }
    mirror.completeAll();
    client.disconnect();
    expect(client.payloadPool.taken).toBe(1);
  });
});
