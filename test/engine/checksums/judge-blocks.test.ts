import { expect, test } from 'vitest';
import { UNKNOWN_SUM } from '../../../src/core/sums.ts';
import { describeFinding, judgeBlocks } from '../../../src/engine/checksums/judge-blocks.ts';
import { allLegs, NO_LEGS } from '../../../src/engine/leg-mask.ts';

const named = (wrong: number) => ({
  wrongIn: () => wrong,
  doubtedIn: () => wrong,
  graded: () => [],
  of: () => ({}),
});

/** `contents`: a character for each leg; letters that differ only in case have one sum. */
function judge(expected: string | null, contents: string, others = {}) {
  const sumOf = (content: string) => content.toLowerCase().charCodeAt(0);
  const groups = Map.groupBy([...contents].keys(), (leg) => contents[leg]);
  const versions = [...groups].map(([content, legs]) => ({ legs, sum: sumOf(content) }));
  const differences = versions.length > 1 ? [{ block: 0, versions }] : [];
  const before = expected === null ? UNKNOWN_SUM : sumOf(expected);
  const { findings, sums, disputed } = judgeBlocks({
    range: { offset: 0, length: 4096 },
    blockBytes: 4096,
    expected: [before],
    survey: { unreadable: [], sums: [sumOf(contents)], differences },
    legs: allLegs(contents.length),
    inSync: allLegs(contents.length),
    current: allLegs(contents.length),
    ...{ voters: NO_LEGS, witnesses: NO_LEGS, primary: 0, named: null },
    ...{ undecided: [], histories: new Map(), isIncomplete: false },
    damage: named(NO_LEGS),
    ...others,
  });
  const sum = sums?.[0] ?? before;
  const verdicts = findings.map((finding) => describeFinding(finding, false));
  return [
    ...verdicts.map(
      ({ basis, legs, rightLegs }) => `${basis} ${legs.join('')}<${rightLegs.join('')}`,
    ),
    ...(disputed.length > 0 ? ['disputed'] : []),
    sum === UNKNOWN_SUM ? 'no sum' : `sum ${String.fromCharCode(sum)}`,
  ].join(', ');
}

test.each([
  ['a', 'aa', 'sum a'],
  ['a', 'ba', 'checksum 0<1, sum a'],
  ['a', 'b', 'checksum 0<, sum a'],
  ['a', 'bc', 'checksum 01<, sum a'],
  ['a', 'bb', 'checksum 01<, sum a'],
  ['a', 'bba', 'checksum 01<2, sum a'],
  ['a', 'bbc', 'checksum 012<, sum a'],
  ['a', 'aA', 'disputed, sum a'],
  [null, 'aa', 'sum a'],
  [null, 'ab', 'disputed, no sum'],
  [null, 'baa', 'disputed, no sum'],
  [null, 'aabb', 'disputed, no sum'],
  [null, 'aAb', 'disputed, no sum'],
])('the sum of %s with legs %s gives: %s', (expected, contents, verdict) => {
  expect(judge(expected, contents)).toBe(verdict);
});

test('a block gets no sum while a leg in sync that might differ cannot be read', () => {
  expect(judge(null, 'a', { inSync: allLegs(2), current: allLegs(2) })).toBe('no sum');
});

test('the leg that the administrator names overrules the sum', () => {
  expect(judge('a', 'baa', { named: 0 })).toBe('disputed, no sum');
  expect(judge('a', 'b', { named: 0 })).toBe('sum b');
  expect(judge('a', 'ab', { named: 0 })).toBe('checksum 1<0, sum a');
});

test.each([
  [null, 'ba', 0b01, 'disputed, no sum'],
  [null, 'aa', 0b01, 'sum a'],
  [null, 'b', 0b1, 'checksum 0<, no sum'],
  [null, 'bb', 0b11, 'checksum 01<, no sum'],
  [null, 'bba', 0b011, 'disputed, no sum'],
  [null, 'abc', 0b001, 'disputed, no sum'],
  ['a', 'bb', 0b11, 'checksum 01<, sum a'],
  ['a', 'a', 0b1, 'sum a'],
])('the sum of %s with legs %s, of which mask %i is recorded, gives: %s', (...row) => {
  const [expected, contents, wrong, verdict] = row;
  expect(judge(expected, contents, { damage: named(wrong) })).toBe(verdict);
});

test.each([
  ['bb', 'sum b'],
  ['ba', 'checksum 0<1, sum a'],
  ['bc', 'disputed, no sum'],
  ['bba', 'disputed, no sum'],
])('a sum of a that may be old, with the legs %s in sync, gives: %s', (contents, verdict) => {
  const adopted = { undecided: [{ offset: 0, length: 4096 }], isIncomplete: true };
  expect(judge('a', contents, adopted)).toBe(verdict);
});

test('a leg that was stale does not win by matching a sum that may be old', () => {
  const block = [{ offset: 0, length: 4096 }];
  const damage = { ...named(NO_LEGS), of: (leg: number) => ({ unexplained: leg ? block : [] }) };
  expect(judge('a', 'ba', { undecided: block, isIncomplete: true, damage })).toBe(
    'disputed, no sum',
  );
});
