import { expect, test } from 'vitest';
import { LogHistory } from './log-history.ts';

type Revision = Readonly<Record<string, string | null>>;

const START = { primary: '{"leg":"a"}', 'sess/x': '', 'sess/y': '', 'chunk/0': '{"torn":"1"}' };
const CLAIM = { 'chunk/0': '{"torn":"1","claims":{"x.1":"1"}}' };
const COMPLETE = { 'chunk/0': '{}', 'mark/0/x.1': '1', 'seq/x.1': '2' };
const ALONE = { 'sess/y': null, alone: '' };
const LACKS = { 'chunk/0': '{"torn":"1","missing":{"b":"2"}}', 'lacks/b/0': '' };
const RESTART = { ...LACKS, 'restarted/b': '2' };
const EXCUSE = { 'chunk/0': '{"torn":"1-2"}', 'lacks/b/0': null };

function violationsOf(revisions: readonly Revision[]): string[] {
  const history = new LogHistory();
  for (const [index, keys] of [START, ...revisions].entries()) {
    history.replay(
      Object.entries(keys).map(([key, value]) => ({ key, value, revision: index + 1 })),
    );
  }
  return history.violations;
}

test('a region may be marked while it is copied', () => {
  expect(violationsOf([CLAIM, { 'mark/0/y.1': '1' }, COMPLETE])).toEqual([]);
});

test('a node that is alone needs no claim', () => {
  expect(violationsOf([ALONE, COMPLETE])).toEqual([]);
});

test('after a loss, the regions that a restarted leg lacks become torn without a claim', () => {
  expect(violationsOf([RESTART, { loss: 'b' }, EXCUSE])).toEqual([]);
});

test.each<[string, Revision[]]>([
  ['although y.1 had marked it', [{ 'mark/0/y.1': '1' }, CLAIM, COMPLETE]],
  ['without a claim', [CLAIM, { 'chunk/0': '{}' }]],
  ['without a claim', [COMPLETE]],
  ['without a claim', [{ 'mark/0/y.1': '1' }, ALONE, COMPLETE]],
  ['without a claim', [RESTART, EXCUSE]],
  ['without a claim', [RESTART, { loss: 'b' }, { 'chunk/0': '{"torn":"1"}' }]],
  ['no leg has restarted', [LACKS, { loss: 'b' }]],
  ['without a session', [{ 'sess/x': null }, CLAIM]],
  ['is lost', [{ 'mark/0/y.1': '2' }, { 'sess/y': null }, { 'mark/0/y.1': null, 'seq/x.1': '2' }]],
  ['is not alone', [{ alone: '' }]],
  ['missing on the primary', [{ 'chunk/0': '{"torn":"1","missing":{"a":"3"}}' }]],
  ['may lack acknowledged writes', [{ 'debt/b/x.1': '' }, { primary: '{"leg":"b"}' }]],
])('the replay finds: %s', (text, revisions) => {
  expect(violationsOf(revisions)).toEqual([expect.stringContaining(text)]);
});
