import { describe, expect, test } from 'vitest';
import { InvariantBroken } from '../../../src/core/invariant.ts';
import type { PayloadBuffer, PayloadPool } from '../../../src/nbd/server/payload-buffers.ts';
import { HeapPayloadPool } from '../../../src/nbd/server/payload-buffers.ts';
import { ReceiveWindow } from '../../../src/nbd/server/receive-buffer.ts';

/** Fills the window as the kernel does, in as many receives as necessary. */
function receive(window: ReceiveWindow, bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length; ) {
    const target = window.target();
    const count = Math.min(target.length, bytes.length - at);
    target.set(bytes.subarray(at, at + count));
    window.push(count);
    at += count;
  }
}

class CountingPool implements PayloadPool {
  usedBytes = 0;

  take(length: number): PayloadBuffer {
    this.usedBytes += length;
    const release = () => {
      this.usedBytes -= length;
    };
    return Object.assign(new HeapPayloadPool().take(length), { release });
  }
}

describe('ReceiveWindow', () => {
  test('the memory of a large payload is released with its write', () => {
    const pool = new CountingPool();
    const window = new ReceiveWindow(pool);
    const idleBytes = pool.usedBytes;
    window.expectPayload(4_000_000);
    receive(window, Buffer.alloc(4_000_000));
    window.takePayload(4_000_000).buffer.release();
    window.target();
    expect(pool.usedBytes).toBe(idleBytes);
  });

  test('small writes in flight between skipped payloads do not keep a window each', () => {
    const pool = new CountingPool();
    const window = new ReceiveWindow(pool);
    window.enlarge();
    const fills = Array.from({ length: 100 }, (_, index) => index);
    const payloads = fills.map((fill) => {
      window.push(window.target().fill(fill).length);
      const payload = window.takePayload(1);
      window.skip(window.length);
      return payload;
    });
    expect(pool.usedBytes).toBeLessThan(2_000_000);
    expect(payloads.map(({ payload }) => payload[0])).toEqual(fills);
    for (const { buffer } of payloads) buffer.release();
    window.release();
    expect(pool.usedBytes).toBe(0);
  });

  test('a payload is copied only if it is not aligned as its pool needs it', () => {
    const pool = Object.assign(new CountingPool(), { alignmentBytes: 512 });
    const window = new ReceiveWindow(pool);
    const idleBytes = pool.usedBytes;
    receive(window, Buffer.alloc(2048, 7));
    window.takePayload(512);
    expect(pool.usedBytes).toBe(idleBytes);
    window.skip(28);
    const { payload, buffer } = window.takePayload(512);
    expect(pool.usedBytes).toBe(idleBytes + 512);
    expect(payload).toEqual(Buffer.alloc(512, 7));
    buffer.release();
    expect(pool.usedBytes).toBe(idleBytes);
  });

  test('the rest of a large payload is received into a window of its own', () => {
    const window = new ReceiveWindow(new HeapPayloadPool());
    receive(window, Buffer.alloc(1000, 1));
    window.expectPayload(200_000);
    const target = window.target();
    expect(target.length).toBe(199_000);
    target.fill(2);
    window.push(target.length);
    const { payload } = window.takePayload(200_000);
    expect(payload.subarray(999, 1001)).toEqual(Buffer.of(1, 2));
    expect(payload.at(-1)).toBe(2);
  });

  test('after a large payload, an empty window receives only 2048 bytes', () => {
    const window = new ReceiveWindow(new HeapPayloadPool());
    window.enlarge();
    window.expectPayload(200_000);
    receive(window, Buffer.alloc(200_000));
    window.takePayload(200_000);
    expect(window.target().length).toBe(2048);
    window.push(28);
    window.skip(28);
    window.expectPayload(1000);
    receive(window, Buffer.alloc(1000));
    window.takePayload(1000);
    expect(window.target().length).toBeGreaterThan(200_000);
  });

  test('memory in use by a write is not overwritten', () => {
    const window = new ReceiveWindow(new HeapPayloadPool());
    receive(window, Buffer.alloc(100, 1));
    const { payload } = window.takePayload(100);
    for (let round = 0; round < 3; round += 1) {
      window.push(window.target().fill(2).length);
      window.skip(window.length);
    }
    expect(payload.every((byte) => byte === 1)).toBe(true);
  });

  test('an empty window is used from its beginning when the writes have ended', () => {
    const window = new ReceiveWindow(new HeapPayloadPool());
    const place = window.target();
    window.push(100);
    const { buffer } = window.takePayload(100);
    expect(window.target().byteOffset).toBe(place.byteOffset + 100);
    buffer.release();
    expect(window.target().byteOffset).toBe(place.byteOffset);
  });

  test('bytes at the end of the window move to its beginning when more space is needed', () => {
    const window = new ReceiveWindow(new HeapPayloadPool());
    const all = Buffer.from(Array.from({ length: 600_000 }, (_, at) => at % 251));
    const first = window.target().length;
    receive(window, all.subarray(0, first));
    window.skip(first - 100);
    receive(window, all.subarray(first, first + 900));
    const taken = window.take(1000);
    expect([...taken]).toEqual([...all.subarray(first - 100, first + 900)]);
  });

  test('a push without a call of target() breaks an invariant', () => {
    const window = new ReceiveWindow(new HeapPayloadPool());
    receive(window, new Uint8Array(10));
    expect(() => window.push(10)).toThrow(InvariantBroken);
  });
});
