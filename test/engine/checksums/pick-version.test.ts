import { expect, test } from 'vitest';
import { NO_CANDIDATE, pickVersion } from '../../../src/engine/checksums/pick-version.ts';
import { allLegs, legsOf, maskOfLegs, NO_LEGS } from '../../../src/engine/leg-mask.ts';

/**
 * `candidates`: the sums of the block, the newest first. `contents`: a letter for each leg, the primary first;
 * letters that differ only in case have one sum, and `-` cannot be read. Other legs are given as masks.
 */
function pick(candidates: string, contents: string, facts = {}) {
  const all = allLegs(contents.length);
  const groups = Map.groupBy([...contents].keys(), (leg) => contents[leg]);
  groups.delete('-');
  const versions = [...groups].map(([content, legs]) => {
    const age = candidates.indexOf(content.toLowerCase());
    const sum = content.toLowerCase().charCodeAt(0);
    return { legs: maskOfLegs(legs), sum, age: age < 0 ? NO_CANDIDATE : age };
  });
  const choice = pickVersion({
    ...{ versions, hasSum: candidates !== '', isUndecided: false, isIncomplete: false },
    ...{ named: null, primary: 0, upToDate: all, inSync: all, voters: all },
    ...{ corrupt: NO_LEGS, suspect: NO_LEGS, ...facts },
  });
  if (choice === null) return 'none';
  const { winner, why, grade } = choice;
  return `${contents[legsOf(winner.legs)[0]]} by ${why}${grade ? `, ${grade}` : ''}`;
}

test.each([
  ['a', 'ba', {}, 'a by checksum'],
  ['a', 'bba', {}, 'a by checksum'],
  ['a', 'ba', { upToDate: 0b01 }, 'a by checksum'],
  ['a', 'ab', { corrupt: 0b01 }, 'a by checksum'],
  ['a', 'ba', { named: 0 }, 'b by primary'],
  ['a', '-a', { named: 0 }, 'a by checksum'],
  ['a', 'b', {}, 'none'],
  ['a', 'bb', {}, 'none'],
  ['ab', 'bc', {}, 'none'],
  ['a', 'aA', {}, 'none'],
])('a decided block with the sums %j, the legs %s and %j: %s', (sums, legs, facts, result) => {
  expect(pick(sums, legs, facts)).toBe(result);
});

test.each([
  ['ab', 'ba', {}, 'a by checksum'],
  ['ab', 'bba', {}, 'a by checksum'],
  ['ab', 'ca', { upToDate: 0b01 }, 'a by checksum'],
  ['ab', 'bb', {}, 'b by majority'],
  ['ab', 'bcc', {}, 'c by majority, interrupted'],
  ['ab', 'bcc', { isIncomplete: true }, 'c by majority'],
  ['abc', 'cb', {}, 'b by checksum, interrupted'],
  ['ab', 'cb', {}, 'b by checksum, interrupted'],
  ['ab', 'b', {}, 'b by checksum, interrupted'],
  ['a', 'bc', {}, 'b by primary, interrupted'],
  ['a', 'bc', { primary: 1 }, 'c by primary, interrupted'],
  ['a', 'b', {}, 'b by primary, unverified'],
  ['a', 'bb', { upToDate: 0b01 }, 'b by primary, unverified'],
  ['ab', 'cb', { upToDate: 0b01 }, 'c by primary, unverified'],
  ['a', 'bc', { corrupt: 0b01 }, 'c by primary, interrupted'],
  ['a', 'bb', { corrupt: 0b11 }, 'none'],
  ['a', 'ba', { isIncomplete: true }, 'a by checksum'],
  ['a', 'ba', { isIncomplete: true, upToDate: 0b01 }, 'b by primary, unverified'],
  ['a', 'ab', { isIncomplete: true, corrupt: 0b01 }, 'b by primary, interrupted'],
])('an undecided block with the sums %j, the legs %s and %j: %s', (sums, legs, facts, result) => {
  expect(pick(sums, legs, { isUndecided: true, inSync: 0b1, ...facts })).toBe(result);
});

test.each([
  ['ab', {}, 'a by primary'],
  ['abb', {}, 'b by majority'],
  ['abb', { voters: 0b011 }, 'a by primary'],
  ['abc', {}, 'a by primary'],
  ['ab', { suspect: 0b01 }, 'b by record'],
  ['ab', { suspect: 0b11 }, 'a by primary'],
  ['ab', { suspect: 0b11, corrupt: 0b01 }, 'b by record'],
  ['aa', { suspect: 0b11, corrupt: 0b11 }, 'none'],
  ['-b', {}, 'none'],
  ['abb', { inSync: 0b111 }, 'none'],
])('a block without a checksum, with the legs %s and %j: %s', (legs, facts, result) => {
  expect(pick('', legs, { inSync: 0b1, ...facts })).toBe(result);
});
