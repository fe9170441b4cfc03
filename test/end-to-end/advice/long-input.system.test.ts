/** No input ends in BUG, however long it is: arguments, the files of a mirror, and requests. */
import { once } from 'node:events';
import fs from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { expect, test, vi } from 'vitest';
import { flagsOf } from '../../../src/cli/args/common-arguments.ts';
import { valueKindOf } from '../../../src/cli/args/declared-arguments.ts';
import { COMMANDS } from '../../../src/cli/command-table.ts';
import { IS_SAMPLE, timeLimitOf } from '../../sample.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { splitRecord } from '../../stored-record.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import type { ScratchMirror } from '../support/scratch-mirror.ts';

/** Linux passes no longer argument. */
const ARGUMENT_BYTES = 128 * 1024 - 64;
/** From about here, a regular expression that repeats a group overflows the stack. */
const TEXT_BYTES = 12_000_000;

const ARGUMENTS = [
  'x'.repeat(ARGUMENT_BYTES),
  '9'.repeat(ARGUMENT_BYTES),
  '/x'.repeat(ARGUMENT_BYTES / 2),
  `nbd+unix:///?socket=/${'x'.repeat(ARGUMENT_BYTES)}`,
];
/** They run until they are ended, or need root. */
const ENDLESS = /^(demo|sim|tui|top|attach)/;
const ONLY_PLANNED = ['activate', 'leg serve'];
const VALID: Readonly<Record<string, string>> = {
  LEG: '1',
  NEW: 'new.img',
  SIZE: '4M',
  REGION: '1',
};

async function usedMirror(): Promise<ScratchMirror> {
  const mirror = await InProcessMirror.create(
    scratchDirectory(),
    2,
    'zero',
    '--nosync',
    '--checksums',
  );
  await mirror.do('leg', 'add', 'm', 'spare.img', '--spare');
  await mirror.do('set', 'm', 'on.health-changed=true', 'listen=unix:m.sock', 'throttle=50%');
  await mirror.activate();
  await mirror.do('check', 'm');
  await mirror.do('deactivate', 'm');
  return mirror;
}

/** Empty unless the command ends in BUG. */
async function bugsOf(
  mirror: ScratchMirror,
  words: readonly string[],
  place = '',
): Promise<string[]> {
  const { stderr } = await mirror.run(...words);
  if (!stderr.includes('[BUG]')) return [];
  const lines = stderr.split('\n').map((line) => line.slice(0, 150));
  return [
    `${place} ${words.map((word) => word.slice(0, 24)).join(' ')}: ${lines.slice(0, 6).join(' ')}`,
  ];
}

// On a busy machine, hundreds of commands take minutes.
vi.setConfig({ testTimeout: timeLimitOf(600_000) });

test('each argument and flag of each command', async () => {
  const mirror = await usedMirror();
  const saved = `${mirror.stateDir}.saved`;
  fs.cpSync(mirror.stateDir, saved, { recursive: true });
  const bugs: string[] = [];
  const uses = new Map<string, number>();
  // Outside the full run, further commands with the same argument or flag get the values in turn.
  const valuesFor = (place: string): string[] => {
    const turn = uses.get(place) ?? 0;
    uses.set(place, turn + 1);
    return IS_SAMPLE && turn > 0 ? [ARGUMENTS[turn % ARGUMENTS.length]] : ARGUMENTS;
  };
  for (const { name, load } of COMMANDS.filter((one) => !ENDLESS.test(one.name))) {
    const { command } = await load();
    const first = name === 'create' || name === 'import' ? 'n' : 'm';
    const valid = command.args.map((one) => VALID[one.name] ?? first);
    const flags = Object.entries(
      name === 'status' || name === 'create' ? flagsOf(command) : command.flags,
    ).filter(([, one]) => valueKindOf(one) !== 'none');
    const lines = [
      ...command.args.flatMap((one, at) => valuesFor(one.name).map((long) => valid.with(at, long))),
      ...flags.flatMap(([flag]) => valuesFor(flag).map((long) => [...valid, `--${flag}=${long}`])),
    ];
    for (const words of lines) {
      const last = ONLY_PLANNED.includes(name) ? ['-n'] : [];
      bugs.push(...(await bugsOf(mirror, [...name.split(' '), ...words, ...last])));
    }
    fs.cpSync(saved, mirror.stateDir, { recursive: true });
  }
  expect(bugs).toEqual([]);
});

test('each setting, also in a daemon', async () => {
  const mirror = await usedMirror();
  await mirror.activate();
  const { settings } = JSON.parse(await mirror.do('set', 'm', '--json'));
  const keys = [...settings.map(({ key }) => key), 'on.EVENT'];
  expect(keys).toContain('throttle');
  const bugs: string[] = [];
  for (const key of keys) {
    for (const long of [...ARGUMENTS.slice(0, 3), `unix:${ARGUMENTS[2]}`]) {
      bugs.push(...(await bugsOf(mirror, ['set', 'm', `${key}=${long}`])));
    }
  }
  bugs.push(...(await bugsOf(mirror, ['events', 'm', '--test'])));
  expect(bugs).toEqual([]);
  expect((await mirror.status()).active).toBe(true);
});

/** `text` with one of its JSON strings made long, for each key once. */
function* lengthened(text: string): Generator<[place: string, text: string]> {
  const long = 'x'.repeat(TEXT_BYTES);
  yield ['start', long + text];
  yield ['key', text.replace('{', `{"${long}":1,`)];
  const keys = new Set<string>();
  for (const { 0: member, 1: key = '', index } of text.matchAll(/"([\w.-]+)": ?"[^"]*/g)) {
    const end = index + member.length;
    if (!keys.has(key)) yield [key, text.slice(0, end) + long + text.slice(end)];
    keys.add(key);
  }
}

test.each([
  ['m.json', ['status', 'activate -n']],
  ['m.state.json', ['status']],
  ['m.settings', ['activate -n', 'events --test']],
  ['m.check', ['check --list']],
  ['m.health', ['status --alert']],
  ['m.events', ['events']],
  ['m.history', ['log history']],
])('each string in %s', async (name, commands) => {
  const mirror = await usedMirror();
  splitRecord(fs, mirror.stateDir);
  const file = path.join(mirror.stateDir, name);
  const bugs: string[] = [];
  let turn = 0;
  for (const [place, text] of lengthened(fs.readFileSync(file, 'utf8'))) {
    // Some file systems write a file to the disk at once if it was truncated.
    fs.rmSync(file);
    fs.writeFileSync(file, text);
    // Outside the full run, the commands that read the definition get its many strings in turn.
    const takesTurns = IS_SAMPLE && name === 'm.json';
    for (const line of takesTurns ? [commands[turn % commands.length]] : commands)
      bugs.push(...(await bugsOf(mirror, [...line.split(' '), 'm'], place)));
    turn += 1;
  }
  expect(bugs).toEqual([]);
});

test('each string in the dump of a log', async () => {
  const mirror = await usedMirror();
  const bugs: string[] = [];
  for (const [place, text] of lengthened(await mirror.do('log', 'dump', 'm', '--json'))) {
    fs.writeFileSync(path.join(mirror.directory, 'dump'), text);
    bugs.push(...(await bugsOf(mirror, ['log', 'restore', 'dump', 'new.log', '-n'], place)));
  }
  expect(bugs).toEqual([]);
});

test('requests on the control socket', async () => {
  const mirror = await usedMirror();
  await mirror.activate();
  const long = 'x'.repeat(60_000);
  const leg = { path: `/${long}`, offsetBytes: 0 };
  const requests = [
    ...[long.repeat(200), '\n'.repeat(1_000_000), '['.repeat(60_000)],
    ...[
      { ask: long },
      { ask: 'regions', states: [long] },
      { ask: 'settings', changed: [long] },
      { ask: 'change', change: { change: 'addLeg', leg }, growLegs: false, dryRun: false },
    ].map((request) => JSON.stringify(request)),
  ];
  for (const request of requests) {
    const socket = connect(path.join(mirror.stateDir, 'run/m.control')).resume();
    socket.end(`${request}\n`);
    // The daemon may close the connection before it has read everything.
    await once(socket, 'close').catch(() => {});
  }
  expect(await mirror.status()).toMatchObject({ active: true, health: 'ok' });
});
