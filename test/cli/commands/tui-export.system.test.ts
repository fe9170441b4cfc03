/**
 * `mirrorctl tui --export`. Each picture is made by a new process, because ink and React read the
 * environment when they are loaded.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { recordSeconds, ScriptedEngine } from '../../tui/scripted-engine.ts';
import { Bench } from '../run-command.ts';

const MIRRORCTL = path.resolve(import.meta.dirname, '../../../bin/mirrorctl');
const MIB = 1024 * 1024;

async function tui(bench: Bench, ...words: string[]) {
  const { exitCode, stdout, stderr } = await execa(MIRRORCTL, ['tui', ...words], {
    ...{ reject: false, cwd: bench.directory },
    env: { MIRRORCTL_STATE_DIR: bench.paths.stateDir, NO_COLOR: '' },
  });
  return { code: exitCode, out: stdout, aside: stderr };
}

async function benchWithMirror(): Promise<Bench> {
  const bench = new Bench();
  bench.legs(8 * MIB);
  const words = ['m0', 'a.img', 'b.img', '--region-size', '4k'];
  expect((await bench.run('create', ...words)).code).toBe(0);
  return bench;
}

const picture = (bench: Bench, name: string) => readFileSync(bench.at(name), 'utf8');

test('tui --log --export writes the regions of a log as text', async () => {
  const bench = await benchWithMirror();
  const words = [
    '--log',
    'state/m0.log',
    '--region-size',
    '4k',
    '--size',
    '8m',
    '--export',
    'log.txt',
  ];
  expect(await tui(bench, ...words)).toEqual({
    code: 0,
    out: 'written: log.txt',
    aside: '',
  });
  const text = picture(bench, 'log.txt');
  expect(text.split('\n')).toHaveLength(49);
  expect(text).toMatch(/out of sync 2,048\b/);
  expect(text).toContain('X'.repeat(153));
});

test('tui --export shows an inactive mirror from its files, in color', async () => {
  const bench = await benchWithMirror();
  const words = ['--export', 'm0.svg', '--screen-size', '100x30', '--json'];
  const { code, out } = await tui(bench, 'm0', ...words);
  expect([code, JSON.parse(out)]).toEqual([0, { written: 'm0.svg' }]);
  const svg = picture(bench, 'm0.svg');
  expect(svg).toMatch(/^<svg [^>]*width="864" height="586"/);
  expect(svg).toMatch(/>mirrorctl tui m0</);
  expect(svg).toMatch(/DEGRADED/);
  expect(svg).toMatch(/a\.img/);
});

test('tui --export shows an active mirror', async () => {
  const bench = await benchWithMirror();
  const engine = new ScriptedEngine(100, { health: 'degraded', inSyncRegions: 97 });
  engine.states.fill(2, 3, 6);
  await bench.engine('m0', (request) => engine.ask(request));
  expect((await tui(bench, 'm0', '--export', 'live.txt', '--ascii')).code).toBe(0);
  const text = picture(bench, 'live.txt');
  expect(text).toMatch(/out of sync 3\b/);
  expect(text).not.toMatch(/[─-╿⠀-⣿×»]/);
});

test('tui --replay --export shows a time in a recording, by default its end', async () => {
  const bench = new Bench();
  const lines = await recordSeconds(10, new ScriptedEngine(100));
  writeFileSync(bench.at('m0.rec'), lines.join(''));
  const replay = ['--replay', 'm0.rec', '--export'];
  expect((await tui(bench, ...replay, 'end.txt')).code).toBe(0);
  expect(picture(bench, 'end.txt')).toMatch(/out of sync 11\b/);
  expect((await tui(bench, ...replay, 'middle.txt', '--at', '4.5')).code).toBe(0);
  expect(picture(bench, 'middle.txt')).toMatch(/out of sync 5\b/);
  expect(await tui(bench, ...replay, 'never.txt', '--at', '11')).toMatchObject({
    code: 64,
    aside: expect.stringContaining('invalid --at: 11 [USAGE]; the recording lasts 10 s'),
  });
});

test('a file that exists is not overwritten', async () => {
  const bench = await benchWithMirror();
  writeFileSync(bench.at('there.svg'), 'mine');
  const { code, aside } = await tui(bench, 'm0', '--export', 'there.svg');
  const message = 'there.svg exists [CANNOT_CREATE]; name a new file';
  expect([code, aside]).toEqual([73, expect.stringContaining(message)]);
  expect(picture(bench, 'there.svg')).toBe('mine');
});

test.each([
  [['m0', '--export', 'm0.gif'], 64, 'm0.gif [USAGE]; use .svg, .png, .txt'],
  [['m0', '--export', 'a.img'], 64, 'a.img [USAGE]; use .svg, .png, .txt'],
  [['m0', '--export', 'x.svg', '--screen-size', '20x5'], 64, 'invalid --screen-size: 20x5'],
  [['m0', '--export', 'x.svg', '--at', '3'], 64, '--at requires --replay'],
  [['m0', '--screen-size', '80x24'], 64, '--screen-size requires --export'],
  [['gone', '--export', 'x.svg'], 66, 'no mirror gone'],
])('tui %j fails and writes nothing', async (words, code, message) => {
  const bench = await benchWithMirror();
  const before = readdirSync(bench.directory);
  const ran = await bench.run('tui', ...words);
  expect([ran.code, ran.aside]).toEqual([code, expect.stringContaining(message)]);
  expect(readdirSync(bench.directory)).toEqual(before);
});
