import { expect, test } from 'vitest';
import { checkAnswer } from '../../../src/cluster/rules/stored-values.ts';

const definition = JSON.stringify({ schema: 'mirrorctl.mirror/1', name: 'm', uuid: 'u' });
const table = (more = {}) =>
  JSON.stringify({ definition, legs: ['a', 'b'], regionCount: 8192, ...more });
const VALID = {
  table: table(),
  primary: '{"leg":"a"}',
  'chunk/1': '{"claims":{"n.4":"4096"},"missing":{"b":"4097-4100,8191"},"torn":"5000"}',
  'mark/0/n.4': '0-3,7',
  'seq/n.4': '12',
  'seen/a': '40',
  'lacks/b/from': '0',
};

function check(changed) {
  const entries = Object.entries({ ...VALID, ...changed })
    .filter(([, value]) => value !== null)
    .map(([key, value]) => ({ key, value, createRevision: 1, modRevision: 1 }));
  checkAnswer({ isCommitted: true, revision: 1, entries }, [{ key: 'primary' }], '/mirrorctl/m/');
}

test('a table without a version is of the first one', () => {
  expect(() => check({})).not.toThrow();
  expect(() => check({ table: table({ schema: 'mirrorctl.shared-log/1' }) })).not.toThrow();
});

test.each([
  ['table', '', 'is not JSON'],
  ['table', table({ legs: [] }), 'legs has 0 items'],
  ['table', table({ definition: '{' }), 'definition is not JSON'],
  ['table', table({ definition: definition.replace('/1', '/2') }), 'mirror/2 of a later'],
  ['primary', 'v2:x', 'is not JSON'],
  ['primary', '{"leg":"c"}', 'leg is not a leg of the mirror'],
  ['primary', null, 'is missing'],
  ['chunk/1', '{"torn":"7"}', 'torn is not a list of regions from 4096 to 8191'],
  ['chunk/1', '{"lost":"4096"}', 'lost is not a known key'],
  ['chunk/x', '{"torn":"7"}', 'torn is not a list'],
  ['mark/0/n.4', '0-99999999999', 'is not a list of regions'],
  ['mark/0/n.4', '3-1', 'is not a list of regions'],
  ['seq/n.4', 'x', 'must be a whole number'],
  ['seen/a', '', 'must be a whole number'],
  ['lacks/b/from', '-1', 'must be a whole number'],
])('%s = %s is refused by name', (key, value, cause) => {
  expect(() => check({ [key]: value })).toThrow(`the key /mirrorctl/m/${key} in etcd`);
  expect(() => check({ [key]: value })).toThrow(cause);
});

test('in a mirror of a later version, other values are not called damaged', () => {
  const later = { 'chunk/1': 'binary', table: table({ schema: 'mirrorctl.shared-log/2' }) };
  expect(() => check(later)).toThrow('has the format mirrorctl.shared-log/2 of a later mirrorctl');
});
