/**
 * Damaged inputs for everything that reads what others wrote: no crash, no byte read or changed
 * that is not theirs. A short run here; MIRRORCTL_FUZZ_INPUTS asks for a longer one, and `npm run
 * fuzz` for one that goes on. MIRRORCTL_SEED is the first seed.
 */
import { expect, test } from 'vitest';
import { IS_SAMPLE } from '../../../sample.ts';
import { fuzz, inputFor } from './run.ts';
import { FUZZ_TARGETS } from './targets.ts';

const { MIRRORCTL_FUZZ_INPUTS = IS_SAMPLE ? '2000' : '11000', MIRRORCTL_SEED = '0' } = process.env;
const INPUTS = Number(MIRRORCTL_FUZZ_INPUTS);

// It waits for nothing, so a time limit (0: none) could only make it fail on a busy machine.
test(`${INPUTS} damaged inputs crash nothing and are left alone`, { timeout: 0 }, () => {
  expect(fuzz(FUZZ_TARGETS, Number(MIRRORCTL_SEED), INPUTS)).toEqual({
    inputs: INPUTS,
    fault: null,
  });
});

test('a seed is an input, so a fault can be looked at again', () => {
  for (const target of FUZZ_TARGETS) {
    expect(target.examples.length).toBeGreaterThan(0);
    expect(inputFor(target, 7)).toEqual(inputFor(target, 7));
    const seeds = Array.from({ length: 50 }, (_, seed) => Buffer.from(inputFor(target, seed)));
    expect(new Set(seeds.map((input) => input.toString('latin1'))).size).toBeGreaterThan(25);
  }
});

test('a target that crashes, hangs, reads around its input or changes it is told', () => {
  const targetWith = (read: (input: Uint8Array) => unknown) => [
    { name: 'bad', examples: [new Uint8Array(100)], read },
  ];
  const faultOf = (read: (input: Uint8Array) => unknown) =>
    fuzz(targetWith(read), 0, 50).fault?.what;
  expect(faultOf(() => null)).toBe(undefined);
  expect(faultOf((input) => (input[3] ?? 0) > 0 && new Uint8Array(-1))).toContain('RangeError');
  expect(faultOf((input) => new Uint8Array(input.buffer)[0])).toBe(
    'it read what lies around its input',
  );
  expect(faultOf((input) => input.fill(1))).toBe('it changed its input');
  const busyMs = (ms: number) => {
    const [before, endAt] = [process.cpuUsage(), performance.now() + ms];
    while (process.cpuUsage(before).user < ms * 1000 || performance.now() < endAt);
    return null;
  };
  expect(faultOf(() => busyMs(60))).toBe('it takes longer than 50 ms');
  let calls = 0;
  expect(faultOf(() => (calls++ === 0 ? busyMs(60) : null))).toBe(undefined);
});
