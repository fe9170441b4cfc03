import { expect, test } from 'vitest';
import { formatSeedResult, runSeed } from '../../simulator/run-seed.ts';
import { IS_SAMPLE } from '../sample.ts';

test('a mirror with one leg keeps the promises of the simulator', () => {
  for (let seed = 1; seed <= (IS_SAMPLE ? 20 : 1000); seed += 1) {
    const overrides = { legCount: 1 };
    const result = runSeed({ seed, length: 150, crashes: seed % 20 === 0, overrides });
    expect(formatSeedResult(result)).toBe(`seed ${seed}: no violation`);
  }
});
