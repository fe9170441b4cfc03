/** The commands that read a log, given a saved dump, a compressed file or a qcow2 image. */
import fs from 'node:fs';
import { gzipSync } from 'node:zlib';
import { execa } from 'execa';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { LogBench } from '../log-bench.ts';

let bench: LogBench;
let log: string;
beforeEach(async () => {
  bench = new LogBench();
  log = bench.kernelLog('dirty-inflight-crash');
  await bench.log('dump', log, '--size', '64m', '--json', '--output', 'saved');
});
afterEach(() => bench.remove());

describe('a saved dump', () => {
  test('equals its log', async () => {
    expect(await bench.log('diff', 'saved', log)).toMatchObject({ code: 0, aside: '' });
  });

  test('brings the sizes of its mirror, unless flags give others', async () => {
    expect((await bench.json('dump', 'saved')).report).toMatchObject({
      dirtyRegions: 8,
      regionSizeBytes: 512 * 1024,
    });
    const { report } = await bench.json('dump', 'saved', '--size', '128m');
    expect(report.regionSizeBytes).toBe(1024 * 1024);
  });

  test('is read after a program has sorted and indented its keys', async () => {
    const entries = Object.entries(JSON.parse(fs.readFileSync(bench.at('saved'), 'utf8')));
    const sorted = Object.fromEntries(entries.sort(([one], [other]) => one.localeCompare(other)));
    fs.writeFileSync(bench.at('saved'), JSON.stringify(sorted, null, 2));
    expect((await bench.log('verify', 'saved')).code).toBe(0);
  });

  test('that is cut off is refused', async () => {
    fs.truncateSync(bench.at('saved'), 100);
    expect((await bench.log('diff', 'saved', log)).aside).toContain('saved is not a log dump');
  });

  test.each([
    ['edit', 'saved', '--set-dirty', '1', '--yes'],
    ['repair', 'saved', '--init-log', '--yes'],
    ['carve', 'saved'],
  ])('stays as it is in log %s, which names the way to a log', async (...words) => {
    const before = bench.read('saved');
    const { code, aside } = await bench.log(...words);
    expect([code === 0, bench.read('saved')]).toEqual([false, before]);
    expect(aside).toContain('mirrorctl log restore saved NEW');
  });
});

const READERS = [
  ['log', 'dump', 'packed'],
  ['log', 'verify', 'packed'],
  ['log', 'explain', 'packed'],
  ['log', 'diff', 'saved', 'packed'],
  ['log', 'edit', 'packed', '--set-dirty', '1'],
  ['log', 'repair', 'packed'],
  ['log', 'damage', 'packed', '--output', 'new'],
  ['log', 'restore', 'packed', 'new'],
  ['log', 'carve', 'packed'],
  ['import', 'm0', '--lvm', 'packed'],
];

describe.each(READERS.map((words) => [words.join(' '), words] as const))('%s', (_, words) => {
  test('refuses gzip with a command that unpacks it', async () => {
    bench.write('packed', gzipSync(fs.readFileSync(log)));
    const { code, aside } = await bench.run(...words);
    const [unpack = 'false'] = /gzip -dc .*/.exec(aside) ?? [];
    await execa('sh', ['-c', unpack], { cwd: bench.folder });
    expect([code === 0, fs.readFileSync(bench.at('packed.raw'))]).toEqual([
      false,
      fs.readFileSync(log),
    ]);
  });

  test('refuses qcow2 with the command that converts it', async () => {
    bench.write('packed', Buffer.from('QFI\xfb\0\0\0\x03'.padEnd(1 << 20, '\0'), 'latin1'));
    const { code, aside } = await bench.run(...words);
    expect(code).not.toBe(0);
    expect(aside).toMatch(/qemu-img convert -f qcow2 -O raw \S*packed \.\/packed\.raw/);
  });
});

test('an offset in a qcow2 image is neither read nor written as one of its disk', async () => {
  bench.write('vm', Buffer.from('QFI\xfb\0\0\0\x03'.padEnd(1 << 20, '\0'), 'latin1'));
  expect((await bench.log('dump', 'vm@64k')).aside).toContain('qemu-img convert');
  const restored = await bench.log('restore', 'saved', 'vm@64k', '--yes');
  expect(restored.aside).toContain('qemu-img convert');
});
