/** What the combinations of each run have in common with those of the full run. */
import { expect, test } from 'vitest';
import type { Combination } from './combinations.ts';
import {
  ALWAYS,
  allCombinations,
  COMBINATIONS,
  nameOf,
  pairsOf,
  sampledCombinations,
} from './combinations.ts';
import { LIMITS } from './limits.ts';
import { SCENARIOS } from './scenarios.ts';
import { holds } from './setting.ts';

test('each combination that always runs exists', () => {
  expect(COMBINATIONS.map(nameOf)).toEqual(expect.arrayContaining(ALWAYS));
});

test('an activation right after a kill runs with servers, where it has failed', () => {
  const scenarios = SCENARIOS.filter(({ name }) => name === 'create --on-log-failure');
  expect(scenarios.flatMap(sampledCombinations).map(nameOf)).toContain(
    'disk log, remote legs, inactive',
  );
});

test('each scenario runs with each pair of its conditions, and meets each of its limits', () => {
  for (const scenario of SCENARIOS) {
    const limits = LIMITS.filter(({ command }) => command === scenario.name);
    const coverageOf = (combinations: readonly Combination[]) => ({
      pairs: new Set(combinations.flatMap(pairsOf)),
      limits: limits.filter(({ when }) => combinations.some(({ setting }) => holds(when, setting))),
    });
    expect(coverageOf(sampledCombinations(scenario)), scenario.name).toEqual(
      coverageOf(allCombinations(scenario)),
    );
  }
});
