import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { legIndex } from '../../src/core/units.ts';
import type { Backend, Operation } from '../../src/io/backend.ts';
import { FaultPlan, FaultyBackend, parseInjectedFault } from '../../src/io/injected-faults.ts';
import { LEG_BYTES, testBackend } from './backend-conformance.ts';
import { MemoryBackend } from './memory-backend.ts';
import { flush, read, run, write, writeLog, zero } from './operations.ts';

const LENGTH = 512;

function parse(text: string) {
  return parseInjectedFault(text, (leg) => legIndex(leg === 'b.img' ? 1 : Number(leg)));
}

function createFaulty(...faults: string[]) {
  const memory = new MemoryBackend(2, LEG_BYTES, 4096);
  const timers: number[] = [];
  const plan = new FaultPlan(faults.map(parse));
  const backend = new FaultyBackend(memory, plan, (delayMs) => void timers.push(delayMs));
  return { memory, backend, timers };
}

testBackend('faulty backend without faults', () => {
  const { backend, memory } = createFaulty();
  return {
    backend,
    bytesOf: (leg) => ({ bytes: memory.legs[leg] as Uint8Array, start: 0 }),
    endsWithDevice: true,
  };
});

const OPERATIONS = {
  read: (leg: number, at: number) => read(legIndex(leg), new Uint8Array(LENGTH), at),
  write: (leg: number, at: number) => write(legIndex(leg), new Uint8Array(LENGTH).fill(1), at),
  zero: (leg: number, at: number) => zero(legIndex(leg), at, LENGTH),
  flush: (leg: number) => flush(legIndex(leg)),
};

async function codeOf(backend: Backend, operation: Operation): Promise<string | null> {
  return (await run(backend, operation))?.code ?? null;
}

describe('a fault applies', () => {
  const kinds = Object.keys(OPERATIONS);
  test.each([...kinds, 'any'])('to its operations on its leg: %s', async (kind) => {
    for (const [name, operation] of Object.entries(OPERATIONS)) {
      const { backend } = createFaulty(`b.img:${kind}:eio`);
      expect(await codeOf(backend, operation(0, 0))).toBeNull();
      const isHit = kind === 'any' || kind === name;
      expect(await codeOf(backend, operation(1, 0))).toBe(isHit ? 'EIO' : null);
    }
  });

  test('exactly to operations that touch its range', async () => {
    const starts = fc.nat(4096).map((start) => start * 4);
    await fc.assert(
      fc.asyncProperty(
        starts,
        starts,
        fc.integer({ min: 1, max: 3000 }),
        async (at, from, size) => {
          const { backend } = createFaulty(`0:write:enospc@${from}+${size}`);
          const touches = at < from + size && from < at + LENGTH;
          const code = await codeOf(backend, OPERATIONS.write(0, at));
          expect(code).toBe(touches ? 'ENOSPC' : null);
        },
      ),
    );
  });

  test('as many times as requested, then the next fault applies', async () => {
    const { backend, memory } = createFaulty('0:write:eiox2', '0:any:enospcx1');
    const codes: unknown[] = [];
    for (let time = 0; time < 4; time += 1) {
      codes.push(await codeOf(backend, OPERATIONS.write(0, 0)));
      expect(memory.legs[0]?.[0]).toBe(time < 3 ? 0 : 1);
    }
    expect(codes).toEqual(['EIO', 'EIO', 'ENOSPC', null]);
  });

  test('to writes of the log, and to flushes if they are durable', async () => {
    const parts = [{ offset: 1024, bytes: new Uint8Array(512) }];
    const logCode = (fault: string, durable: boolean, ...some: typeof parts) =>
      codeOf(createFaulty(fault).backend, writeLog(some, durable));
    expect(await logCode('log:write:eio', false, ...parts)).toBe('EIO');
    expect(await logCode('log:write:eio', true)).toBeNull();
    expect(await logCode('log:flush:eio', false, ...parts)).toBeNull();
    expect(await logCode('log:flush:eio', true, ...parts)).toBe('EIO');
    expect(await logCode('log:flush:eio', true)).toBe('EIO');
    expect(await logCode('log:write:eio@1536+1', true, ...parts)).toBeNull();
    expect(await logCode('log:write:eio@1535+1', true, ...parts)).toBe('EIO');
    expect(await logCode('0:any:eio', true, ...parts)).toBeNull();
  });
});

test('a hanging operation never ends and changes nothing; a delayed one ends after its timer', async () => {
  const { backend, memory, timers } = createFaulty('0:write:hangx1', '0:write:delay=1x1');
  let hangingEnds = 0;
  backend.submit(OPERATIONS.write(0, 0), () => {
    hangingEnds += 1;
  });
  expect(memory.legs[0]?.[0]).toBe(0);
  const delayed = run(backend, OPERATIONS.write(0, 0));
  expect([memory.legs[0]?.[0], timers]).toEqual([0, [1]]);
  expect(await delayed).toBeNull();
  expect([memory.legs[0]?.[0], hangingEnds]).toEqual([1, 0]);
});

describe('parseInjectedFault', () => {
  test('parses all parts of a fault', () => {
    expect(parse('b.img:read:delay=50@1M+64kx3')).toEqual({
      text: 'b.img:read:delay=50@1M+64kx3',
      target: 1,
      verb: 'read',
      kind: { delayMs: 50 },
      range: { offset: 1048576, length: 65536 },
      times: 3,
    });
    expect(parse('log:any:hang')).toMatchObject({
      target: 'log',
      kind: { hangs: true },
      range: null,
      times: Number.POSITIVE_INFINITY,
    });
  });

  test.each([
    '',
    '1:write',
    '1:write:eio:eio',
    '1:boil:eio',
    '1:write:soft',
    '1:write:eio=3',
    '1:write:delay',
    '1:write:delay=9999999',
    '1:write:eio@1M',
    '1:write:eiox0',
    '1:write:eiox',
  ])('refuses %j', (text) => {
    expect(() => parse(text)).toThrow(expect.objectContaining({ code: 'USAGE' }));
  });
});
