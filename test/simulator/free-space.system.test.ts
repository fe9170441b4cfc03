/** Discards that promise no zeroes keep their rules under all faults. `npm run soak -- --free` tries more. */

import { expect, test } from 'vitest';
import { formatSeedResult, runSeed } from '../../simulator/run-seed.ts';
import { mixedFreeScenario } from '../../simulator/scenario.ts';
import { IS_SAMPLE } from '../sample.ts';

test.each([
  ['runs with advisory discards', IS_SAMPLE ? 20 : 200, 200, false],
  ['runs with advisory discards that crash after each event', IS_SAMPLE ? 1 : 2, 25, true],
])('%s break no rule', (_, seeds, length, crashes) => {
  for (let seed = 1; seed <= seeds; seed += 1) {
    const result = runSeed({ seed, length, crashes, overrides: mixedFreeScenario(seed) });
    expect(result.failure, formatSeedResult(result)).toBeNull();
  }
});

test('a leg that is away while two others settle an interrupted write can still take over', () => {
  const result = runSeed({
    seed: 27,
    length: 200,
    crashes: false,
    overrides: mixedFreeScenario(27),
  });
  expect(result.failure, formatSeedResult(result)).toBeNull();
});
