/** Logs with more runs than the heap can hold, or than a function can take as arguments. */
import fs from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { logBytes } from '../forensics/log/log-bytes.ts';
import { IS_SAMPLE } from '../sample.ts';
import { scratchDirectory } from '../scratch-directory.ts';
import { Bench } from './run-command.ts';

const PROGRAM = path.join(import.meta.dirname, '../../dist/cli/start.js');
const REGIONS = 800_000;
const logOf = (regions: number, byte: number): Buffer =>
  Buffer.concat([logBytes(regions, []).subarray(0, 1024), Buffer.alloc(128 << 10, byte)]);
const cwd = scratchDirectory();
for (const [name, byte] of Object.entries({ half: 0x55, dirty: 0 })) {
  fs.writeFileSync(path.join(cwd, name), logOf(REGIONS, byte));
}

const md = Buffer.alloc(256 + REGIONS / 8, 0xaa).fill(0, 0, 256);
md.write('bitm\x04');
md.writeUInt32LE(REGIONS * 8, 40);
md.writeUInt32LE(4096, 52);
fs.writeFileSync(path.join(cwd, 'md'), md);

test.each([
  ['dump ./half', `and ${REGIONS / 2 - 20} more runs`],
  ['dump ./half --format csv', `\n${REGIONS - 1},1,dirty,,`],
  ['dump ./half --json', `{"first":${REGIONS - 1},"count":1}],`],
  ['dump ./md', `,${REGIONS - 1}`],
  ['dump ./md --json', `{"first":${REGIONS - 1},"count":1}],`],
  ['diff ./dirty ./half', `, ${REGIONS - 2}`],
])('log %s needs a heap of at most 24 MiB', async (words, end) => {
  const line = ['--max-old-space-size=24', PROGRAM, 'log', ...words.split(' ')];
  const env = { MIRRORCTL_STATE_DIR: cwd };
  const { stdout, stderr } = await execa(process.execPath, line, { cwd, env, reject: false });
  expect(stderr).toBe('');
  expect(stdout.slice(-1000)).toContain(end);
});

test('log restore needs a heap of at most 64 MiB', async () => {
  const env = { MIRRORCTL_STATE_DIR: cwd };
  const log = (...words: string[]) =>
    execa(process.execPath, ['--max-old-space-size=64', PROGRAM, 'log', ...words], { cwd, env });
  await log('dump', './half', '--json', '--output', 'half.json');
  await log('restore', 'half.json', 'restored');
  const [restored, half] = ['restored', 'half'].map((name) =>
    fs.readFileSync(path.join(cwd, name)).subarray(0, 1024 + REGIONS / 8),
  );
  expect(restored?.equals(half as Buffer)).toBe(true);
});

test('regions needs a heap of at most 24 MiB', async () => {
  const bench = new Bench();
  // It also lists the clean runs, so half of the regions give it as many runs as a dump has.
  const regions = IS_SAMPLE ? REGIONS / 2 : REGIONS;
  bench.legs(regions * 4096);
  fs.writeFileSync(bench.at('log'), logOf(regions, 0x55));
  await bench.run('create', 'm', 'a.img', 'b.img', '--region-size', '4k', '--log', 'log');
  const env = { MIRRORCTL_STATE_DIR: bench.paths.stateDir };
  for (const flags of [[], ['--json']]) {
    const line = ['--max-old-space-size=24', PROGRAM, 'regions', 'm', ...flags];
    const { stdout } = await execa(process.execPath, line, { env });
    expect(stdout.slice(-100)).toMatch(new RegExp(`${regions - 1}\\b.*nosync`));
  }
});
