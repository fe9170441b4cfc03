import { expect, test } from 'vitest';
import { findLoss, placeOf } from '../../../src/cluster/rules/succession.ts';

/** `KEY=VALUE` in the order in which they were written. */
function snapshotOf(written: string) {
  const entries = written.split(' ').map((pair, index) => {
    const [key, value = ''] = pair.split('=');
    return { key, value, createRevision: index + 1, modRevision: index + 1 };
  });
  return { isCommitted: true, revision: entries.length, entries };
}

test.each([
  ['sess/a alone', 'here'],
  ['sess/a alone next=a', 'here'],
  ['next=b sess/a alone', 'here'],
  ['sess/a alone next=b', 'leaving'],
  ['sess/a sess/b', 'shared'],
  ['next=a', 'reserved'],
  ['next=a sess/b alone', 'elsewhere'],
  ['next=b', 'nowhere'],
])('after the keys %s, node a finds the mirror: %s', (written, place) => {
  expect(placeOf(snapshotOf(written), 'a')).toBe(place);
});

test('a silent etcd ends a disk after the lease and an election, but only one with units', () => {
  const tenure = { place: 'here', unconfirmedMs: 8_000, leaseSeconds: 3, hasUnits: true } as const;
  expect(findLoss(tenure)).toContain('not confirmed for 8 seconds');
  expect(findLoss({ ...tenure, unconfirmedMs: 7_999 })).toBeNull();
  expect(findLoss({ ...tenure, hasUnits: false })).toBeNull();
});
