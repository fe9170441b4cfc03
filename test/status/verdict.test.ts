import { describe, expect, test } from 'vitest';
import { command, step } from '../../src/core/advice.ts';
import { widthOf } from '../../src/core/text-width.ts';
import { shortLegNames } from '../../src/schema/leg-names.ts';
import { describeAdvice } from '../../src/schema/status/advice-step.ts';
import { buildStatus } from '../../src/status/build-status.ts';
import { chooseStep, RISKS } from '../../src/status/present.ts';
import { PROBLEM_WORDS } from '../../src/status/problem-words.ts';
import {
  NOT_KNOWN,
  STEP_COLUMNS_MAX,
  TEXT_COLUMNS_MAX,
  withNews,
  wordVerdict,
} from '../../src/status/verdict/verdict-words.ts';
import { IS_SAMPLE } from '../sample.ts';
import { observe, SCENES } from './problem-scenes.ts';

const legsAt = (paths: readonly string[]) => paths.map((path) => ({ path, offsetBytes: 0 }));
const nine = (pathOf: (leg: number) => string) =>
  legsAt(Array.from({ length: 9 }, (_, leg) => pathOf(leg)));

const PROBLEMS = Object.entries(PROBLEM_WORDS).map(([id, words]) => ({ id, ...words }));
const TWO = legsAt(['/data/a.img', '/data/b.img']);
const WIDE = nine((leg) => `/srv/${'日本'.repeat(12)}\n${leg}`);
const LEG_SETS = [
  TWO,
  nine((leg) => `/dev/disk/by-id/${'nvme-Samsung_SSD_'.repeat(5)}${leg}`),
  nine((leg) => `/srv/${leg}/${'long/'.repeat(30)}disk.img`),
  WIDE,
  nine((leg) => `nbds://me@storage-${leg}.rack-17.example.org/home?tls-psk-file=/etc/key`),
];

/** To cut wide characters takes long, so in the sample only each fourth problem gets those names. */
const legSetsOf = (id: string) =>
  IS_SAMPLE && PROBLEMS.findIndex((problem) => problem.id === id) % 4 > 0
    ? LEG_SETS.filter((legs) => legs !== WIDE)
    : LEG_SETS;

test.each(PROBLEMS)('the sentence and the step of $id fit into a line', ({ id, headline }) => {
  for (const legs of legSetsOf(id)) {
    const safeties = [
      NOT_KNOWN,
      ...Object.values(RISKS).map((sentence) => ({ safety: 'at-risk', sentence })),
      ...legs.map((_, last) => ({ safety: 'safe', legs: [...legs.keys()].slice(0, last + 1) })),
    ];
    const advice = describeAdvice([step('', command`mirrorctl leg clear m ${legs[1].path}`)]);
    for (const safety of safeties) {
      const { text } = wordVerdict({ problem: id, headline, leg: 1, step: '' }, safety, legs);
      expect(widthOf(text), text).toBeLessThanOrEqual(TEXT_COLUMNS_MAX);
      expect(text).toMatch(
        /^[^\n]+\. (All data is safe|One copy is left|There is one copy|Data is at risk|It is not known)/,
      );
    }
    for (const next of [chooseStep(advice, legs, id), chooseStep([], legs, id)]) {
      expect(next).not.toBe('');
      expect(widthOf(next), next).toBeLessThanOrEqual(STEP_COLUMNS_MAX);
    }
  }
});

test('names that are too long are abbreviated', () => {
  const news = { problem: null, headline: 'LEG is gone', leg: 1, step: '' };
  const textOf = (legs, safe) => wordVerdict(news, { safety: 'safe', legs: safe }, legs).text;
  expect(textOf(TWO, [0])).toBe('b.img is gone. One copy is left, on a.img.');
  expect(textOf(LEG_SETS[1], [0])).toBe('…g_SSD_1 is gone. One copy is left, on …g_SSD_0.');
  expect(textOf(LEG_SETS[4], [0, 2])).toBe(
    'storage-1 is gone. All data is safe on storage-0 and storage-2.',
  );
});

test('a step has short names in its sentence, and whole paths in its command', () => {
  const advice = describeAdvice([step('check /data/b.img, then: ', command`ls ${'/data/b.img'}`)]);
  expect(chooseStep(advice, TWO, null)).toBe('check b.img, then: ls /data/b.img');
});

test.each([
  ['/a/one/disk /a/two/disk /a/two/other', 'one/disk two/disk other'],
  ['/disk /a/disk', '/disk a/disk'],
  ['nbds://me@host1/b?tls-psk-file=/k nbd://host2:1/b', 'host1 host2'],
  ['nbd://host/a nbd://host/b', 'host/a host/b'],
  ['nbd://host:1/a nbd://host:2/a', 'host:1 host:2'],
  ['nbd+unix:///a?socket=/run/s nbd+unix:///?socket=/run/t', 'a t'],
])('the short names of %s are %s', (paths, names) => {
  expect(shortLegNames(legsAt(paths.split(' '))).join(' ')).toBe(names);
});

test('legs on one device are told apart by their offsets', () => {
  const legs = [0, 4096].map((offsetBytes) => ({ path: '/dev/sdb', offsetBytes }));
  expect(shortLegNames(legs)).toEqual(['sdb@0', 'sdb@4096']);
});

describe('between corruption and the next full check', () => {
  const corruption = (facts) => {
    facts.checkSchedule = { corruptionFoundAt: '2027-01-01T00:00:00Z', ...facts.checkSchedule };
  };

  test.each(Object.keys(SCENES.active))('%s gives no all-clear', (id) => {
    const { text } = buildStatus(observe('active', id, corruption)).verdict;
    expect(text).not.toContain('All data is safe');
    expect(widthOf(text), text).toBeLessThanOrEqual(TEXT_COLUMNS_MAX);
  });

  test('news of this machine gives none either', () => {
    const status = buildStatus(observe('inactive', corruption));
    const news = { problem: null, headline: 'The daemon is not running', step: '' };
    expect(withNews(status, news)).toMatchObject({
      unchecked: true,
      text: 'The daemon is not running. No full check since corruption was found.',
    });
  });
});
