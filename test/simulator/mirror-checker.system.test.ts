/**
 * Checks that silent corruption is found and repaired, and that the simulator detects it if not.
 */
import { describe, expect, test } from 'vitest';
import type { CreateEngine } from '../../simulator/simulated-mirror.ts';
import { simulate } from '../../simulator/simulation.ts';
import type { LegIndex } from '../../src/core/units.ts';
import type { Engine } from '../../src/engine/engine.ts';
import { IS_SAMPLE } from '../sample.ts';
import { changedEngine } from './planted-bugs.ts';
import type { ViolationName } from './violations.ts';
import { isExpected } from './violations.ts';

const SEEDS = 80;
const LENGTH = 250;
/** Few other faults, so that most events concern checks. */
const CORRUPTION = {
  ...{ rots: 0.03, legErrors: 0.01 },
  ...{ flushErrors: 0, memoryErrors: 0, hangs: 0, losses: 0 },
};

function violationsWith(createEngine: CreateEngine, name: ViolationName, limit: number): string[] {
  const violations: string[] = [];
  for (let seed = 1; seed <= SEEDS && violations.length < limit; seed += 1) {
    const { failure } = simulate({ seed, length: LENGTH, overrides: CORRUPTION, createEngine });
    if (failure !== null && isExpected({ violations: [name] }, failure)) violations.push(failure);
  }
  return violations;
}

function compareDuringWrites({ state: { regionHash } }: Engine): void {
  const lock = regionHash.lock.bind(regionHash);
  regionHash.lock = (region) => {
    lock(region);
    return true;
  };
}

function repairFromAnotherLeg(engine: Engine): void {
  const step = engine.step.bind(engine);
  engine.step = (input) => {
    if (input.kind !== 'startCheck' || input.check.repairFrom === null) return step(input);
    const repairFrom = ((input.check.repairFrom + 1) % engine.state.legs.legCount) as LegIndex;
    return step({ ...input, check: { ...input.check, repairFrom } });
  };
}

function forgetMismatches({ state }: Engine): void {
  state.trust.mismatches.add = () => {};
}

function reportMismatchOfEqualLegs(engine: Engine): void {
  const step = engine.step.bind(engine);
  engine.step = (input) => {
    if (input.kind !== 'compareEnded' || input.region > 0) return step(input);
    const { geometry, legs } = engine.state;
    const all = Array.from({ length: legs.legCount }, (_, leg) => leg as LegIndex);
    const hashes = all.map((leg) => ({ leg, sha256: `${leg}` }));
    const range = { offset: geometry.startOf(input.region), length: geometry.regionBytes };
    return step({ ...input, difference: { ...range, hashes } });
  };
}

test('checks find silent corruption, and repairs correct it', () => {
  const seeds = IS_SAMPLE ? 20 : SEEDS;
  let corruptions = 0;
  for (let seed = 1; seed <= seeds; seed += 1) {
    const { failure, events } = simulate({ seed, length: LENGTH, overrides: CORRUPTION });
    expect(failure, `seed ${seed}`).toBe(null);
    corruptions += events.filter(({ kind }) => kind === 'rot').length;
  }
  expect(corruptions).toBeGreaterThan(seeds);
});

describe('the simulator detects', () => {
  test.each<[string, (engine: Engine) => void, number, ViolationName]>([
    [
      'a comparison while writes are in flight',
      compareDuringWrites,
      2,
      'write during a comparison',
    ],
    [
      'a repair from a leg that was not chosen',
      repairFromAnotherLeg,
      3,
      'wrong source of a repair',
    ],
    ['a mismatch that is not recorded', forgetMismatches, 5, 'mismatch forgotten'],
    ['a mismatch of equal legs', reportMismatchOfEqualLegs, 5, 'mismatch invented'],
  ])('%s', (_, bug, count, name) => {
    expect(violationsWith(changedEngine(bug), name, count)).toHaveLength(count);
  });
});
