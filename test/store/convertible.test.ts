import { expect, test } from 'vitest';
import { SEPARATED, withHeld } from '../../src/schema/damage-record.ts';
import { refuseUnequal } from '../../src/store/convertible.ts';

const DEFINITION = { name: 'm', legs: [{ path: '/b.img' }], log: { type: 'disk' } };

test('the only leg after a failover can be converted, unless its record names bytes', () => {
  const convert = (record) => () => refuseUnequal(DEFINITION, true, [record], false);
  expect(convert(SEPARATED)).not.toThrow();
  expect(convert(withHeld(SEPARATED, { offset: 0, length: 4096 }))).toThrow('may differ');
});
