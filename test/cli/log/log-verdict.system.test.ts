/** `log verify` ends with a verdict, and the way that it names for a damaged log works. */
import fs from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { LogBench } from '../log-bench.ts';

const BIN = path.resolve(import.meta.dirname, '../../../bin');

let bench: LogBench;
beforeEach(async () => {
  bench = new LogBench();
  await bench.run('create', 'm', 'a.img', 'b.img', '--size', '8M', '--checksums');
});
afterEach(async () => {
  await bench.run('deactivate', 'm');
  bench.remove();
});

async function shell(line: string): Promise<void> {
  const env = { MIRRORCTL_STATE_DIR: bench.at('state'), PATH: `${BIN}:${process.env.PATH}` };
  await execa('sh', ['-c', line], { cwd: bench.folder, env });
}

async function lastLine(...words: string[]): Promise<string> {
  return (await bench.log('verify', ...words)).out.trimEnd().split('\n').at(-1) ?? '';
}

function flipBit(at: number): void {
  const bytes = bench.read('state/m.log');
  bench.write('state/m.log', bytes.with(at, (bytes[at] ?? 0) ^ 0x10));
}

const RESTORE = /mirrorctl log restore m --at \d+/;

test('a sound log gets the next check that can run', async () => {
  await shell('mirrorctl activate m --detach');
  expect(await lastLine('m')).toBe('The log is valid. To compare the legs: mirrorctl check m');
  await bench.run('deactivate', 'm');
  expect(await lastLine('m')).toBe('The log is valid. To compare it with the data, add --legs.');
  expect(await lastLine('m', '--legs')).toBe(
    'The log is valid, and agrees with the data in all regions.',
  );
});

test.each([
  ['magic', 3],
  ['version', 4],
  ['region count', 9],
  ['high bytes of the region count', 15],
])('after a flipped bit in the %s, the history restores the log', async (_, at) => {
  await shell('mirrorctl activate m --detach && mirrorctl deactivate m');
  const before = bench.read('state/m.log');
  flipBit(at);
  const { out: status } = await bench.run('status', 'm');
  expect(status).toMatch(/^Next: .*mirrorctl log restore m --at \d+$/m);
  expect(status).toMatch(RESTORE);
  expect((await bench.run('activate', 'm', '--dry-run')).aside).toMatch(RESTORE);
  const [way = 'false'] = RESTORE.exec(await lastLine('m')) ?? [];
  await shell(`${way} --yes`);
  expect(bench.read('state/m.log')).toEqual(before);
  expect(fs.existsSync(bench.at('state/m.sums'))).toBe(true);
  expect((await bench.json('dump', 'm')).report.mirrorctlOnResume).toMatch(/^copies nothing/);
});

test('a flipped bit in the magic is called damage, and no search is advised', async () => {
  flipBit(3);
  for (const log of ['m', 'state/m.log']) {
    const { out, aside } = await bench.log('dump', log);
    expect(out + aside).not.toMatch(/no known format|carve/);
    expect(aside).toMatch(/header.* is damaged.*mirrorctl log verify/);
  }
  expect(await lastLine('state/m.log')).toMatch(/mirrorctl log verify m$/);
});

test('a record that differs from the log of the deactivation is not advised', async () => {
  await shell('mirrorctl activate m --detach && mirrorctl deactivate m');
  const file = bench.at('state/m.history');
  const [first] = fs.readFileSync(file, 'utf8').split('\n');
  const dirty = { ...JSON.parse(first ?? ''), cleanRegions: 0, bits: 'Y2CAAAA=' };
  fs.writeFileSync(file, `${JSON.stringify(dirty)}\n`);
  flipBit(3);
  expect(await lastLine('m')).toBe('  mirrorctl log repair m --init-log');
});

test('after a crash no record is advised or restored, because each may lack marks', async () => {
  await shell('mirrorctl activate m --detach');
  const { pid } = JSON.parse((await bench.run('status', 'm', '--json')).out).mirrors[0];
  process.kill(pid, 'SIGKILL');
  flipBit(3);
  await expect.poll(() => lastLine('m'), WAIT_LIMIT).toBe('  mirrorctl log repair m --init-log');
  expect((await bench.log('restore', 'm', '--at', '1', '--yes')).aside).toContain('may lack marks');
});
