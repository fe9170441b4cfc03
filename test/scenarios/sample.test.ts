/** A few scenarios for each kind of log, and the checks that the list and the manual are complete. */
import { expect, test } from 'vitest';
import { LIMITS } from './limits.ts';
import { appliesTo, runScenarios } from './run-scenarios.ts';
import { SCENARIOS } from './scenarios.ts';
import { holds, SETTINGS } from './setting.ts';

const SAMPLE = ['activate', 'leg replace', 'leg set --prefer', 'check --repair', 'log reattach'];

await runScenarios(
  SCENARIOS.filter(({ name }) => SAMPLE.includes(name)),
  [
    ['disk log', 'local legs', 'inactive'],
    ['core log', 'local legs', 'active'],
    ['etcd', 'remote legs', 'active'],
  ],
);

test('each limit in the manual belongs to a scenario, and no two contradict each other', () => {
  for (const limit of LIMITS) {
    const scenario = SCENARIOS.find(({ name }) => name === limit.command);
    const settings = SETTINGS.filter((one) => scenario && appliesTo(scenario, one));
    const listed = settings.filter((one) => holds(limit.when, one));
    const others = LIMITS.filter((other) => other !== limit && other.command === limit.command);
    const overlaps = others.filter(({ when }) => listed.some((one) => holds(when, one)));
    expect([listed.length > 0, overlaps], `${limit.command}: ${limit.when}`).toEqual([true, []]);
  }
});
