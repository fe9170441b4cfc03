/** Checks that every fault occurs in the first seeds. `npm run soak` counts them over many more. */
import { expect, test } from 'vitest';
import type { Condition } from '../../simulator/fault-coverage.ts';
import { FAULTS, SITUATIONS } from '../../simulator/fault-coverage.ts';
import { runSeed, SimulationTotals } from '../../simulator/run-seed.ts';
import { NO_FAULTS } from '../../simulator/scenario.ts';
import { replay, simulate } from '../../simulator/simulation.ts';
import { IS_SAMPLE } from '../sample.ts';

const SEEDS_MAX = 1_000;
/** Together they have all conditions. They only shorten the search, which continues if they do not. */
const LIKELY_SEEDS = [
  1, 2, 3, 4, 5, 6, 8, 9, 11, 12, 20, 23, 27, 38, 50, 66, 69, 94, 116, 130, 196, 536,
];
const LENGTH = 150;

test('every fault and situation occurs in the first 1,000 seeds', () => {
  const missing = new Set<Condition>([...FAULTS, ...SITUATIONS]);
  const all = Array.from({ length: SEEDS_MAX }, (_, index) => index + 1);
  for (const seed of new Set([...(IS_SAMPLE ? LIKELY_SEEDS : []), ...all])) {
    if (missing.size === 0) break;
    for (const condition of simulate({ seed, length: LENGTH }).conditions.keys())
      missing.delete(condition);
  }
  expect([...missing]).toEqual([]);
});

test('a run without events has no faults', () => {
  expect([...replay(NO_FAULTS, []).conditions]).toEqual([]);
});

test('events that are not possible are not counted', () => {
  const { conditions } = replay(NO_FAULTS, [
    { kind: 'end', operation: 'open', outcome: 'ok', luck: 0 },
    { kind: 'end', operation: 'log', outcome: 'failed', luck: 0 },
    { kind: 'end', operation: 'log', outcome: 'failed', luck: 0 },
    { kind: 'hang', operation: 'read 1 at 0' },
  ]);
  expect([...conditions]).toEqual([['the log fails', 1]]);
});

test('totals add up the seeds and list conditions that never occurred', () => {
  const totals = new SimulationTotals();
  const results = [1, 2, 3].map((seed) =>
    runSeed({ seed, length: IS_SAMPLE ? 6 : 20, crashes: true }),
  );
  for (const result of results) totals.add(result);
  expect(totals).toMatchObject({
    schedules: 3,
    crashStates: results.reduce((sum, { crashStates }) => sum + crashStates, 0),
    steps: results.reduce((sum, { steps }) => sum + steps, 0),
  });
  const [known] = totals.conditions.keys();
  expect(totals.missing([known ?? 'a leg hangs'])).toEqual([]);
  expect(new SimulationTotals().missing(['a leg hangs'])).toEqual(['a leg hangs']);
});
