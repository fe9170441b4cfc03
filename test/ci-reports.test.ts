import { expect, test } from 'vitest';
import type { FileResult } from './ci-reports.ts';
import { findNeverRun } from './ci-reports.ts';

/** `tests`: `NAME STATUS`. */
function result(name: string, ...tests: string[]): FileResult {
  const assertionResults = tests.map((one) => {
    const [fullName = '', status = ''] = one.split(' ');
    return { fullName, status };
  });
  return { name, assertionResults };
}

test('a test counts as run if any report has its result', () => {
  const first = result('a', 'user passed', 'root skipped', 'never skipped');
  const second = result('a', 'user skipped', 'root failed', 'never skipped');
  expect(findNeverRun(['a'], [first, second])).toEqual(['a: never']);
});

test('a skipped test is not hidden by another one of its name', () => {
  const results = [result('a', 'x passed', 'x skipped'), result('b', 'x skipped')];
  expect(findNeverRun(['a', 'b'], results)).toEqual(['a: x (2)', 'b: x']);
});

test('a file that is in no report has never run', () => {
  expect(findNeverRun(['a', 'b'], [result('a', 'x passed')])).toEqual(['b']);
});
