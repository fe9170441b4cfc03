/**
 * Tests that every backend must pass, on every kind of device. They compare the devices with plain
 * arrays.
 */
import assert from 'node:assert';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { LegIndex } from '../../src/core/units.ts';
import { byteCount, byteOffset, legIndex } from '../../src/core/units.ts';
import type { Backend, IoError } from '../../src/io/backend.ts';
import { IS_SAMPLE } from '../sample.ts';
import { flush, read, run, runsOf, write, zero } from './operations.ts';

export interface Subject {
  /** At least two legs of `LEG_BYTES`. */
  readonly backend: Backend;
  /**
   * The whole device of a leg, and where the leg begins in it. Must not use the backend. The bytes
   * before and after the leg must never change.
   */
  bytesOf(leg: LegIndex): { readonly bytes: Uint8Array; readonly start: number };
  /** Reading past the end of a leg also reads past the end of its device. */
  readonly endsWithDevice: boolean;
}

export const LEG_BYTES = 192 * 1024;

type Action =
  | { readonly kind: 'write'; readonly bytes: Uint8Array }
  | { readonly kind: 'zero'; readonly mayPunch: boolean }
  | { readonly kind: 'read' };

interface Step {
  readonly leg: LegIndex;
  readonly offset: number;
  readonly length: number;
  readonly fua: boolean;
  readonly action: Action;
}

const ranges = fc
  .tuple(fc.nat(LEG_BYTES - 1), fc.oneof(fc.integer({ min: 1, max: 9000 }), fc.constant(70_000)))
  .map(([offset, length]) => ({ offset, length: Math.min(length, LEG_BYTES - offset) }));

const steps: fc.Arbitrary<Step> = fc
  .tuple(ranges, fc.boolean(), fc.nat(1), fc.nat(3), fc.nat(255))
  .map(([{ offset, length }, fua, leg, kind, seed]) => {
    const bytes = Uint8Array.from({ length }, (_, index) => (seed + index * 7) % 256);
    const actions: readonly Action[] = [
      { kind: 'write', bytes },
      { kind: 'zero', mayPunch: false },
      { kind: 'zero', mayPunch: true },
      { kind: 'read' },
    ];
    return { leg: legIndex(leg), offset, length, fua, action: actions[kind] as Action };
  });

async function carryOut(backend: Backend, expected: Uint8Array, step: Step): Promise<void> {
  const { leg, offset, length, fua, action } = step;
  const range = expected.subarray(offset, offset + length);
  let error: IoError | null;
  switch (action.kind) {
    case 'write':
      range.set(action.bytes);
      error = await run(backend, write(leg, action.bytes, offset, fua));
      break;
    case 'zero':
      range.fill(0);
      error = await run(backend, zero(leg, offset, length, { mayPunch: action.mayPunch, fua }));
      break;
    case 'read': {
      const into = new Uint8Array(length + 2);
      const cached = read(leg, into.subarray(1, -1), offset);
      error = await run(backend, { ...cached, ...(fua && { uncached: true }) });
      assert.deepEqual(Buffer.from(into.subarray(1, -1)), Buffer.from(range));
      assert.deepEqual([into[0], into.at(-1)], [0, 0]);
      break;
    }
  }
  assert.equal(error, null);
}

/** `create` is called once per test; the content of its legs does not matter. */
export function testBackend(name: string, create: () => Subject): void {
  testData(name, create);
  testEnds(name, create);
  testAllocation(name, create);
}

const [first, second] = [legIndex(0), legIndex(1)];

function testData(name: string, create: () => Subject): void {
  test(`${name}: reads return what was written and zeroed, and no other byte changes`, async () => {
    const { backend, bytesOf } = create();
    const expected = [first, second].map((leg) => Uint8Array.from(bytesOf(leg).bytes));
    const script = fc.array(steps, { maxLength: 12, size: 'max' });
    await fc.assert(
      fc.asyncProperty(script, async (actions) => {
        for (const step of actions) {
          const { start } = bytesOf(step.leg);
          const device = expected[step.leg] as Uint8Array;
          await carryOut(backend, device.subarray(start, start + LEG_BYTES), step);
        }
        for (const leg of [first, second]) {
          assert(Buffer.from(bytesOf(leg).bytes).equals(expected[leg] as Uint8Array));
        }
      }),
      { numRuns: IS_SAMPLE ? 5 : 12 },
    );
  });

  test(`${name}: many operations in flight all end, each with its own bytes`, async () => {
    const { backend } = create();
    const blocks = Array.from({ length: 300 }, (_, index) => ({
      offset: index * 512,
      bytes: new Uint8Array(512).fill(1 + (index % 255)),
      leg: index % 2 === 0 ? first : second,
    }));
    const written = blocks.map(({ leg, bytes, offset }, index) =>
      run(backend, write(leg, bytes, offset, index % 7 === 0)),
    );
    expect(new Set(await Promise.all(written))).toEqual(new Set([null]));
    const results = blocks.map(async ({ leg, bytes, offset }) => {
      const into = new Uint8Array(512);
      const error = await run(backend, read(leg, into, offset));
      return error === null && Buffer.from(into).equals(bytes);
    });
    expect(new Set(await Promise.all(results))).toEqual(new Set([true]));
  });
}

function testEnds(name: string, create: () => Subject): void {
  test(`${name}: a read past the end of the device is an error`, async () => {
    const { backend, endsWithDevice } = create();
    const leg = endsWithDevice ? second : first;
    const error = await run(backend, read(leg, new Uint8Array(101), LEG_BYTES - 100));
    if (endsWithDevice) expect(error).toMatchObject({ code: 'EIO' });
    expect(await run(backend, read(leg, new Uint8Array(100), LEG_BYTES - 100))).toBeNull();
  });

  test(`${name}: flushes before and after a prefetch`, async () => {
    const { backend } = create();
    expect(await run(backend, flush(first))).toBeNull();
    backend.prefetch(first, byteOffset(0), byteCount(LEG_BYTES));
    expect(await run(backend, flush(first))).toBeNull();
  });
}

function testAllocation(name: string, create: () => Subject): void {
  test(`${name}: the allocation covers the range, and its holes read as zeroes`, async () => {
    const { backend, bytesOf } = create();
    const ones = new Uint8Array(16_384).fill(1);
    await run(backend, zero(first, 0, LEG_BYTES));
    await run(backend, write(first, ones, 32_768, true));
    const range = [byteOffset(1000), byteCount(LEG_BYTES - 2000)] as const;
    const runs = await runsOf(backend, first, ...range, 100);
    expect(runs.reduce((sum, { length }) => sum + length, 0)).toBe(LEG_BYTES - 2000);
    expect(await runsOf(backend, first, ...range, 1)).toEqual(runs.slice(0, 1));
    const { bytes, start } = bytesOf(first);
    let at = start + 1000;
    for (const { length, hole } of runs) {
      assert(length > 0);
      if (hole) assert(bytes.subarray(at, at + length).every((byte) => byte === 0));
      at += length;
    }
  });
}
