import assert from 'node:assert/strict';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Done, IoError } from '../../../src/io/backend.ts';
import { type BlockIo, readUnaligned, writeUnaligned } from '../../../src/io/open/direct-io.ts';

const BLOCK = 512;
const MIB = 2 ** 20;
const DEVICE_BYTES = 3 * MIB;

/** Records the requests it receives, and lets one kind of them fail. */
class FakeDevice implements BlockIo {
  readonly blockBytes = BLOCK;
  readonly bytes = Buffer.alloc(DEVICE_BYTES, 7);
  readonly requests: string[] = [];
  fails: string | null = null;
  slotsInUse = 0;

  readonly memory = {
    take: (length: number) => {
      this.slotsInUse += 1;
      const buffer = new Uint8Array(length).fill(99);
      return {
        data: (bytes: number) => buffer.subarray(0, bytes),
        release: () => this.#released(),
      };
    },
  };

  read(into: Uint8Array, position: number, done: Done): void {
    this.#request('read', position, into.length, done, () => {
      into.set(this.bytes.subarray(position, position + into.length));
    });
  }

  write(from: Uint8Array, position: number, fua: boolean, done: Done): void {
    this.#request(fua ? 'durable write' : 'write', position, from.length, done, () => {
      this.bytes.set(from, position);
    });
  }

  #request(verb: string, position: number, length: number, done: Done, carryOut: () => void): void {
    assert(position % BLOCK === 0 && length % BLOCK === 0 && length > 0, 'whole blocks');
    this.requests.push(`${verb} ${position / BLOCK}+${length / BLOCK}`);
    const fails = verb === this.fails;
    if (!fails) carryOut();
    done(fails ? { code: 'EIO', message: 'broken' } : null);
  }

  #released(): void {
    this.slotsInUse -= 1;
  }
}

function written(
  device: FakeDevice,
  position: number,
  length: number,
  fua = false,
): IoError | null {
  let outcome: IoError | null | undefined;
  const from = Buffer.alloc(length, 9);
  writeUnaligned(device, from, position, fua, (error) => {
    assert.equal(outcome, undefined, 'it ends once');
    outcome = error;
  });
  assert(outcome !== undefined, 'it ends');
  assert.equal(device.slotsInUse, 0, 'all slots are released');
  return outcome;
}

const anyRange = fc
  .tuple(fc.nat(DEVICE_BYTES - 1), fc.oneof(fc.nat(3 * BLOCK), fc.nat(DEVICE_BYTES)))
  .map(([position, length]) => ({
    position,
    length: Math.max(1, Math.min(length, DEVICE_BYTES - position)),
  }));

test('reads return any range', () => {
  const device = new FakeDevice();
  for (let at = 0; at < DEVICE_BYTES; at += 4) device.bytes.writeUInt32LE(at, at);
  fc.assert(
    fc.property(anyRange, ({ position, length }) => {
      const into = Buffer.alloc(length + 2, 99);
      const ends: (IoError | null)[] = [];
      readUnaligned(device, into.subarray(1, -1), position, (error) => ends.push(error));
      assert.deepEqual(ends, [null]);
      assert(into.subarray(1, -1).equals(device.bytes.subarray(position, position + length)));
      assert.deepEqual([into[0], into.at(-1), device.slotsInUse], [99, 99, 0]);
    }),
    { numRuns: 60 },
  );
});

test('a failed read ends the transfer and leaves the buffer unchanged', () => {
  const device = new FakeDevice();
  device.fails = 'read';
  const into = Buffer.alloc(2 * MIB, 99);
  const ends: (IoError | null)[] = [];
  readUnaligned(device, into, 1, (error) => ends.push(error));
  expect(ends).toMatchObject([{ code: 'EIO' }]);
  expect([device.requests.length, device.slotsInUse, into.every((byte) => byte === 99)]).toEqual([
    1,
    0,
    true,
  ]);
});

test('writes change exactly their range', () => {
  fc.assert(
    fc.property(anyRange, ({ position, length }) => {
      const device = new FakeDevice();
      const expected = Buffer.alloc(DEVICE_BYTES, 7).fill(9, position, position + length);
      assert.equal(written(device, position, length), null);
      assert(device.bytes.equals(expected));
      assert(
        device.requests.filter((call) => call.startsWith('read')).length <= 2,
        'only the ends are read',
      );
    }),
    { numRuns: 60 },
  );
});

test.each([
  ['whole blocks', 512, 1024, ['durable write 1+2']],
  ['within a block', 513, 10, ['read 1+1', 'durable write 1+1']],
  ['the end of a block', 520, 504, ['read 1+1', 'durable write 1+1']],
  ['over two blocks', 1000, 48, ['read 1+1', 'read 2+1', 'durable write 1+2']],
  ['from a block on', 512, 1000, ['read 2+1', 'durable write 1+2']],
  ['more than a part', 0, MIB + 1, ['durable write 0+2048', 'read 2048+1', 'durable write 2048+1']],
])('%s: reads only blocks that are partly overwritten', (_, position, length, requests) => {
  const device = new FakeDevice();
  expect(written(device, position, length, true)).toBeNull();
  expect(device.requests).toEqual(requests);
});

test.each([
  ['read', ['read 0+1']],
  ['write', ['read 0+1', 'write 0+2048']],
])('a failed %s ends the transfer', (verb, requests) => {
  const device = new FakeDevice();
  device.fails = verb;
  expect(written(device, 1, 2 * MIB)).toMatchObject({ code: 'EIO' });
  expect(device.requests).toEqual(requests);
});
