import { describe, expect, test } from 'vitest';
import { InvariantBroken } from '../../src/core/invariant.ts';
import { legIndex } from '../../src/core/units.ts';
import { allLegs, maskOf } from '../../src/engine/leg-mask.ts';
import { LegSet } from '../../src/engine/leg-set.ts';

const L0 = legIndex(0);
const L1 = legIndex(1);
const L2 = legIndex(2);
const threeLegs = () => new LegSet(3, L0);

describe('the letter of a leg', () => {
  test.each([
    ['A', []],
    ['R', ['read']],
    ['S', ['read', 'sync']],
    ['D', ['write', 'sync', 'read']],
    ['F', ['write', 'flush', 'sync']],
  ] as const)('is %s after the errors %j', (letter, faults) => {
    const legs = threeLegs();
    for (const fault of faults) legs.recordError(L1, fault);
    expect(legs.letter(L1)).toBe(letter);
    expect(legs.letter(L0)).toBe('A');
  });

  test('is A again when the mirror is in sync, and the counts stay', () => {
    const legs = threeLegs();
    legs.recordError(L1, 'write');
    legs.recordError(L1, 'write');
    legs.resetErrors();
    expect(legs.letter(L1)).toBe('A');
    expect(legs.errorCounts(L1)).toEqual({ read: 0, write: 2, sync: 0, flush: 0 });
  });
});

test('recordError returns true for the first error of a kind since the mirror was in sync', () => {
  const legs = threeLegs();
  expect([
    legs.recordError(L1, 'read'),
    legs.recordError(L1, 'read'),
    legs.recordError(L1, 'sync'),
  ]).toEqual([true, false, true]);
  expect(legs.recordError(L2, 'read')).toBe(true);
  legs.resetErrors();
  expect(legs.recordError(L1, 'read')).toBe(true);
});

test('withoutErrors excludes legs with an error of any kind', () => {
  const legs = threeLegs();
  legs.recordError(L1, 'read');
  legs.recordError(L2, 'flush');
  expect(legs.withoutErrors(allLegs(3))).toBe(maskOf(L0));
});

test('errorCounts breaks an invariant for an unknown leg', () => {
  expect(() => threeLegs().errorCounts(legIndex(3))).toThrow(InvariantBroken);
});

describe('cache losses', () => {
  test('are recorded by leg and time', () => {
    const legs = threeLegs();
    const before = legs.cacheLosses;
    expect(legs.legsWithCacheLossSince(before)).toBe(0);
    legs.recordCacheLoss(L1);
    const between = legs.cacheLosses;
    legs.recordCacheLoss(L2);
    expect(legs.legsWithCacheLossSince(before)).toBe(maskOf(L1) | maskOf(L2));
    expect(legs.legsWithCacheLossSince(between)).toBe(maskOf(L2));
    expect(legs.legsWithCacheLossSince(legs.cacheLosses)).toBe(0);
  });

  test('are not reset with the errors', () => {
    const legs = threeLegs();
    legs.recordCacheLoss(L1);
    legs.resetErrors();
    expect(legs.legsWithCacheLossSince(0)).toBe(maskOf(L1));
  });
});

describe('a failed flush', () => {
  test('keeps the letter F until the mirror is in sync and a flush succeeds', () => {
    const legs = threeLegs();
    legs.recordError(L1, 'flush');
    legs.recordError(L1, 'write');
    legs.flushed(L1);
    expect(legs.letter(L1)).toBe('F');
    legs.resetErrors();
    expect(legs.letter(L1)).toBe('F');
    legs.flushed(L0);
    expect(legs.letter(L1)).toBe('F');
    legs.recordError(L1, 'flush');
    legs.flushed(L1);
    expect(legs.letter(L1)).toBe('F');
    legs.resetErrors();
    legs.flushed(L1);
    expect(legs.letter(L1)).toBe('A');
  });
});
