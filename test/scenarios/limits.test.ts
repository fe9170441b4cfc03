/** Compares the list of scenarios with the limits in the manual. */
import { expect, test } from 'vitest';
import { appliesTo } from './combinations.ts';
import { LIMITS } from './limits.ts';
import { SCENARIOS } from './scenarios.ts';
import { holds, SETTINGS } from './setting.ts';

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
