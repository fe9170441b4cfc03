/** Renders each problem of the runbook as `status` shows it on a terminal of 80×24. */
import { stripVTControlCharacters } from 'node:util';
import { describe, expect, test } from 'vitest';
import { countRows, formatScreen } from '../../../src/cli/output/status-screen.ts';
import { painterFor } from '../../../src/cli/output/terminal-text.ts';
import { buildStatus } from '../../../src/status/build-status.ts';
import { observe, SCENES } from '../../status/problem-scenes.ts';
import { ENTRIES } from '../docs/runbook.ts';

const COLUMNS = 80;
/** Without the command line and the next prompt. */
const ROWS = 22;
const NOW = new Date('2027-01-02T00:00:00Z');
const ALL = Object.entries(SCENES).flatMap(([state, scenes]) =>
  Object.keys(scenes).map((id) => [state, id]),
);

function statusOf(state, causes, more = {}) {
  const here = { attached: null, waiting: null, shouldBeActive: true, service: null };
  return { ...buildStatus(observe(state, ...causes)), ...here, ...more };
}

const render = (status, depth = 0) =>
  formatScreen(
    { name: 'm', status },
    { columns: COLUMNS, rows: ROWS, paint: painterFor(depth), now: NOW },
  );

const commandsOf = ({ advice }) =>
  advice.map(({ text, sentence }) => text.slice(sentence.length)).filter(Boolean);

function useLongNames({ definition, damage }) {
  for (const [index, leg] of definition.legs.entries()) {
    leg.path = `/dev/disk/by-id/ata-WDC_WD40EFRX-68N32N0_WD-WCC7K${index}ABCDE${index}`;
    if (damage) damage.legs[index].path = leg.path;
  }
}

const incident = (text) => ({ kind: 'risk', path: null, count: 2, at: NOW.toISOString(), text });
const CROWDED = {
  incidents: ['one', 'two', 'a long story '.repeat(12)].map(incident),
  undeliveredAlerts: 2,
  hooks: [{ event: 'any', command: 'x', failure: { at: '', reason: 'exit code 1' } }],
  exports: ['nbd+unix:///m?socket=/run/mirrorctl/m.nbd', 'nbds://host1.example.org:10809/m'],
  attached: { device: '/dev/mirrorctl/m', mountPoint: '/srv' },
  trimRegions: 3,
};

function expectCalm(status) {
  const lines = render(status);
  const commands = commandsOf(status);
  expect(countRows(lines, COLUMNS)).toBeLessThanOrEqual(ROWS);
  for (const wide of lines.filter((line) => line.length > COLUMNS))
    expect(commands).toContain(wide);
  const shown = lines.flatMap((line) => /(?:mirrorctl|systemctl) .*/.exec(line) ?? []);
  expect(shown).toEqual([...new Set(shown)]);
  const text = lines.join('\n');
  expect(text).toContain(status.verdict.text);
  expect(text).toContain(commands[0] ?? '');
  expect(text).toMatch(/checksums \w+.*\s+alerts \w+.*\s+backups \w+/);
  expect(render(status, 256).map((line) => stripVTControlCharacters(line))).toEqual(lines);
  return text;
}

test('each problem of the runbook is rendered', () => {
  expect(new Set(ALL.map(([, id]) => id))).toEqual(new Set(Object.keys(ENTRIES)));
});

describe.each(ALL)('%s, %s', (state, id) => {
  test.each([
    ['short', []],
    ['long', [useLongNames]],
  ])('with %s names, the screen has all steps, whole and once', (_, names) => {
    const status = statusOf(state, [...names, id]);
    const text = expectCalm(status);
    expect(text).not.toContain('--verbose');
    for (const command of commandsOf(status)) expect(text).toContain(command);
  });

  test('it also fits with incidents, a failing hook and several exports', () => {
    expectCalm(statusOf(state, [useLongNames, id], CROWDED));
  });
});

test('a lost leg is named once above the steps and the table', () => {
  expect(render(statusOf('inactive', ['leg-unusable'], { shouldBeActive: false }))).toEqual([
    'm  DEGRADED, not active  b.img is gone. All data is safe on a.img and c.img.',
    'Next: 1. to replace it: mirrorctl leg replace m b.img NEW',
    '      2. restore b.img instead, if you can',
    '      3. if it has another name or address: mirrorctl leg clear m PLACE',
    '      4. to go on with the other 2 legs: mirrorctl leg remove m b.img',
    '',
    '  LEG    STATE',
    '  a.img  alive     primary',
    '  b.img  unusable',
    '  c.img  alive',
    '',
    '  checksums off   alerts off   backups off',
    '  to detect and heal damaged blocks: mirrorctl set m checksums=on',
    '  4 MiB',
  ]);
});

test('the table has the numbers of the legs if a command uses one', () => {
  const needsQuotes = ({ definition }) => Object.assign(definition.legs[1], { path: '/data/b 2' });
  const lines = render(statusOf('active', [needsQuotes, 'writes-blocked']));
  expect(lines.join('\n')).toMatch(/^ {2}1 +b 2/m);
});

test('a screen that leaves something out says where it is', () => {
  const lines = render(statusOf('active', [useLongNames, 'leg-held'], CROWDED));
  expect(lines.at(-1)).toBe('There is more: mirrorctl status m --verbose');
});

test.each([
  ['active', 'mirrorctl deactivate m && mirrorctl activate m --read-write --detach'],
  ['inactive', 'mirrorctl activate m --read-write --detach'],
])('an %s mirror says that it is read-only, and how to allow writes', (state, commands) => {
  const readOnly = (seen) => Object.assign(seen, { readOnly: true });
  const text = expectCalm(statusOf(state, [readOnly], { shouldBeActive: false }));
  expect(text).toContain('m  OK, read-only');
  expect(text).toContain(commands);
});
