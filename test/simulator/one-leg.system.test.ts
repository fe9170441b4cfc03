import { expect, test } from 'vitest';
import { formatSeedResult, runSeed } from '../../simulator/run-seed.ts';
import { IS_SAMPLE } from '../sample.ts';

test('a mirror with one leg keeps the promises of the simulator', () => {
  for (let seed = 1; seed <= (IS_SAMPLE ? 20 : 1000); seed += 1) {
    const overrides = { legCount: 1 };
    const crashes = seed % 20 === 0;
    const result = runSeed({ seed, length: IS_SAMPLE && crashes ? 50 : 150, crashes, overrides });
    expect(formatSeedResult(result)).toBe(`seed ${seed}: no violation`);
  }
});
