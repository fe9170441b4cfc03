import { expect, test } from 'vitest';
import type { LegLabel } from '../../src/schema/leg-label.ts';
import { NO_LINEAGE } from '../../src/schema/lineage.ts';
import { isPartial } from '../../src/schema/partial-leg.ts';

const SECOND: LegLabel = {
  ...NO_LINEAGE,
  mirror: 'uuid',
  name: 'm',
  leg: 'b',
  legs: ['a', 'b'],
  sizeBytes: 4096,
  regionSizeBytes: 4096,
  medium: null,
};

test('a leg is partial only if its label says so of this very leg', () => {
  expect(isPartial({ ...SECOND, inSync: '10' })).toBe(true);
  expect(isPartial({ ...SECOND, inSync: '01' })).toBe(false);
  expect(isPartial(SECOND)).toBe(false);
});
