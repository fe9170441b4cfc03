/** The model checker itself. `npm run orders` checks the models with it. */
import { describe, expect, test } from 'vitest';
import { whilePlanted } from './detection.ts';
import { ModelChecker } from './model-checker.ts';
import { PLANTED_BUGS } from './planted-bugs.ts';
import { SMALL_MODELS } from './small-models.ts';
import { isExpected } from './violations.ts';

describe('the model checker', () => {
  const orders = (requests: number, crashes: boolean) => {
    const [, model] = SMALL_MODELS[0] ?? [];
    if (model === undefined) throw new TypeError('there are small models');
    const few = model.requests.slice(0, requests);
    return new ModelChecker({ ...model, requests: few, errorsMax: 0, crashes }).check();
  };

  test('tries one order if there is no choice', () => {
    expect(orders(0, false)).toMatchObject({ runs: 1, untried: 0, failure: null });
  });

  test('tries both orders of a write to two legs', () => {
    expect(orders(1, false)).toMatchObject({ runs: 2, crashes: 0, failure: null });
  });

  test('crashes once at each point with each subset of writes lost', () => {
    // A power failure may discard what is cached or in flight; the end of a process, what is in
    // flight.
    const [before, marking, marked] = [1 + 1, 2 + 2, 4 + 4];
    const [oneLeg, both] = [4 + 2, 4 + 1];
    const { crashes } = orders(1, true);
    expect(crashes).toBe(before + marking + marked + 2 * oneLeg + both);
  });

  test('stops at the first violation and reports the orders that were not tried', () => {
    const [, model] = SMALL_MODELS[0] ?? [];
    const bug = PLANTED_BUGS.find(({ name }) => name === 'failed write of a leg ignored');
    if (model === undefined || bug === undefined) throw new TypeError('model and bug exist');
    expect(new ModelChecker(model, bug.createEngine).check().untried).toBeGreaterThan(0);
  });
});

describe('the model checker detects a planted bug', () => {
  const isDetected = (name: string) => {
    const bug = PLANTED_BUGS.find((one) => one.name === name);
    if (bug === undefined) throw new TypeError(`no planted bug: ${name}`);
    return SMALL_MODELS.some(([, model]) => {
      const check = () => new ModelChecker({ ...model, crashes: false }, bug.createEngine).check();
      return isExpected(bug, whilePlanted(bug, check).failure?.message ?? null);
    });
  };

  test.each([
    'legs written before the mark is durable',
    'log written without a flush',
    'failed write of a leg ignored',
  ])('%s', (name) => {
    expect(isDetected(name)).toBe(true);
  });
});
