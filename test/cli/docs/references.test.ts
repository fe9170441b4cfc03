import { expect, test } from 'vitest';
import { EXIT, EXIT_CODE_OF } from '../../../src/core/errors.ts';
import { FORMATS } from '../../../src/core/format-versions.ts';
import { EVENT_NAMES } from '../../../src/schema/event.ts';
import { readDocument } from './documents.ts';
import { ERROR_MEANINGS, EXIT_MEANINGS, formatErrorPage } from './error-page.ts';
import { EVENTS, EVENTS_WITH_ETCD } from './event-meanings.ts';
import { formatOutputPage } from './output-page.ts';

test.each([
  ['docs/errors.md', formatErrorPage],
  ['docs/output.md', formatOutputPage],
])('%s is up to date (otherwise: npm run docs)', (page, format) => {
  expect(readDocument(page)).toBe(format());
});

test('each exit code and each error code has a meaning, and no other', () => {
  expect(Object.keys(EXIT_MEANINGS).map(Number)).toEqual(Object.values(EXIT));
  expect(Object.keys(ERROR_MEANINGS).toSorted()).toEqual(Object.keys(EXIT_CODE_OF).toSorted());
});

test('each event has one meaning', () => {
  const explained = [...EVENTS, ...EVENTS_WITH_ETCD].flatMap(([names]) => names);
  expect(explained.toSorted()).toEqual(EVENT_NAMES.toSorted());
});

test('docs/output.md has the current version of each format', () => {
  const page = formatOutputPage().replaceAll('`', '');
  const schemas = Object.values(FORMATS).map(({ schema }) => schema);
  expect(schemas.filter((schema) => !page.includes(`| ${schema}`))).toEqual([]);
});
