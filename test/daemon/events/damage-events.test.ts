import { expect, test } from 'vitest';
import { DamageEvents } from '../../../src/daemon/events/damage-events.ts';

test('the damage beyond the limit of events is summed up, once', () => {
  const events = new DamageEvents();
  const definition = { name: 'm', regionSizeBytes: 8192, legs: [{ path: '/a' }, { path: '/b' }] };
  const kind = { basis: 'checksums', legs: [1], rightLegs: [0], repaired: true, length: 4096 };
  const single = Array.from({ length: 200 }, (_, region) => {
    const found = { event: 'damage', region, damage: [{ ...kind, offset: region * 8192 }] };
    return events.noticesOf(found, definition, 0);
  }).flat();
  expect(single).toHaveLength(32);
  expect(events.sumUp(definition)).toMatchObject([{ fields: { blocks: 168, region: 32 } }]);
  expect(events.sumUp(definition)).toEqual([]);
});
