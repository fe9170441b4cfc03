/**
 * Compares the region hash with a simple model for random sequences of writes, recovery, checks and
 * sweeps. A failing run prints the shortest sequence and the seed; `fc.assert(…, { seed })` replays
 * it.
 */
import assert from 'node:assert/strict';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { InvariantBroken } from '../../../src/core/invariant.ts';
import { regionIndex } from '../../../src/core/units.ts';
import { RegionHash } from '../../../src/engine/region/region-hash.ts';
import { IS_SAMPLE } from '../../sample.ts';
import type { Step } from './mirror-model.ts';
import { ACTIONS, MirrorModel, REGIONS } from './mirror-model.ts';

/** Without `size: 'max'` fast-check generates about ten steps, too few to find errors. */
const anySteps = fc.array(
  fc.record({ action: fc.constantFrom(...ACTIONS), region: fc.constantFrom(...REGIONS) }),
  { maxLength: 60, size: 'max' },
);

function run(steps: readonly Step[]): MirrorModel {
  const model = new MirrorModel();
  for (const step of steps) model.take(step);
  return model;
}

const R0 = regionIndex(0);
const cleanHash = () => new RegionHash<string>(Uint8Array.of(0));

/** Ends all operations in flight, and sweeps. */
function endAll(model: MirrorModel): void {
  for (const region of REGIONS) {
    const state = model.of(region);
    while (state.writesInFlight > 0 || state.copying) {
      model.take({ action: state.copying ? 'copySucceeds' : 'endWrite', region });
    }
    model.take({ action: 'unlock', region });
    while (state.writesInFlight > 0) model.take({ action: 'endWrite', region });
  }
  for (const action of ['timePasses', 'beginSweep', 'endSweep'] as const) {
    model.take({ action, region: R0 });
  }
}

describe('random sequences', () => {
  test('the region hash behaves like the model', () => {
    fc.assert(
      fc.property(anySteps, (steps) => void run(steps)),
      { numRuns: IS_SAMPLE ? 600 : 3_000 },
    );
  });

  test('after all operations have ended and a sweep, no region is tracked', () => {
    fc.assert(
      fc.property(anySteps, (steps) => {
        const model = run(steps);
        endAll(model);
        assert.equal(model.hash.trackedCount, 0);
        assert(REGIONS.every((region) => !model.of(region).marked));
      }),
      { numRuns: 300 },
    );
  });
});

describe('region hash', () => {
  test('a region is marked once, however many writes are in flight to it', () => {
    const hash = cleanHash();
    expect(hash.beginWrite(R0)).toBe(null);
    hash.recordMark(R0, 7);
    expect([hash.beginWrite(R0), hash.markEpochOf(R0)]).toEqual([7, 7]);
  });

  test('a write to a region that is out of sync is marked and cleared (region rule 1)', () => {
    const hash = new RegionHash<string>(Uint8Array.of(2));
    expect(hash.beginWrite(R0)).toBe(null);
    hash.endWrite(R0, 0);
    expect(hash.beginSweep(0)).toEqual([R0]);
    expect(hash.endSweep(R0)).toBe(true);
    expect(hash.stateOf(R0)).toBe('nosync');
  });

  test('the first write to a recovered region needs a mark', () => {
    const hash = new RegionHash<string>(Uint8Array.of(2));
    hash.claim(R0);
    hash.endCopy(R0, 'copySucceeds');
    expect(hash.stateOf(R0)).toBe('dirty');
    expect(hash.beginWrite(R0)).toBe(null);
  });

  test('a region that is written during a sweep keeps its mark', () => {
    const hash = cleanHash();
    hash.beginWrite(R0);
    hash.endWrite(R0, 0);
    expect(hash.beginSweep(0)).toEqual([R0]);
    hash.beginWrite(R0);
    hash.endWrite(R0, 0);
    expect(hash.endSweep(R0)).toBe(false);
    expect(hash.stateOf(R0)).toBe('dirty');
  });
});

describe('sweeping regions', () => {
  test('a swept region is no longer tracked and has no mark epoch', () => {
    const hash = cleanHash();
    hash.beginWrite(R0);
    hash.recordMark(R0, 7);
    hash.endWrite(R0, 0);
    hash.beginSweep(0);
    expect(hash.endSweep(R0)).toBe(true);
    expect([hash.trackedCount, hash.markEpochOf(R0)]).toEqual([0, 0]);
  });

  test('a recovered region is swept immediately, a written one after it was idle', () => {
    const hash = new RegionHash<string>(Uint8Array.of(2, 0));
    hash.claim(R0);
    hash.endCopy(R0, 'copySucceeds');
    hash.beginWrite(regionIndex(1));
    hash.endWrite(regionIndex(1), 1_000);
    expect(hash.beginSweep(999)).toEqual([R0]);
    expect(hash.beginSweep(1_000)).toEqual([R0, 1]);
  });

  test('a clean region that goes out of sync must be marked', () => {
    const hash = cleanHash();
    expect(hash.desync(R0)).toEqual({ mark: true, released: [] });
    expect(hash.stateOf(R0)).toBe('nosync');
  });

  test('impossible calls break an invariant', () => {
    const hash = cleanHash();
    expect(() => hash.endWrite(R0, 0)).toThrow(InvariantBroken);
    expect(() => hash.delayWrite(R0, 'early')).toThrow(InvariantBroken);
    expect(() => hash.claim(R0)).toThrow(InvariantBroken);
    expect(() => hash.stateOf(regionIndex(1))).toThrow(InvariantBroken);
    expect(() => new RegionHash(Uint8Array.of(1))).toThrow(InvariantBroken);
  });
});
