/** Eras and views keep their rules under all faults. `npm run soak -- --backups` tries more. */

import { expect, test } from 'vitest';
import { formatSeedResult, runSeed } from '../../simulator/run-seed.ts';
import { backupScenario } from '../../simulator/scenario.ts';
import { IS_SAMPLE } from '../sample.ts';

test.each([
  ['runs with backups', IS_SAMPLE ? 10 : 100, 300, false],
  ['runs with backups that crash after each event', IS_SAMPLE ? 1 : 2, IS_SAMPLE ? 30 : 60, true],
])('%s break no rule', (_, seeds, length, crashes) => {
  for (let seed = 1; seed <= seeds; seed += 1) {
    const result = runSeed({ seed, length, crashes, overrides: backupScenario(seed) });
    expect(result.failure, formatSeedResult(result)).toBeNull();
  }
});
