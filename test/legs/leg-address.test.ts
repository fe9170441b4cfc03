import { expect, test } from 'vitest';
import { shortName } from '../../src/legs/leg-address.ts';

test('the short name of an export without a name is that of its socket', () => {
  expect(shortName('nbd+unix:///?socket=/run/b.sock')).toBe('b.sock');
  expect(shortName('nbd://host2/b')).toBe('host2/b');
});
