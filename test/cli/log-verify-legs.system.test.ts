/** `log verify --legs`: compares the data of the legs with the bits of the log. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { MirrorError } from '../../src/core/errors.ts';
import { missing, testUnless } from '../io/scratch-devices.ts';
import { LogBench } from './log-bench.ts';

const SIZE = 64 << 20;
const REGION = 512 << 10;
/** Of 128 regions these are dirty: 5, 17, 31-32, 63-64, 99, 127. */
const LOG = 'dirty-inflight-crash.log';

let bench: LogBench;
beforeEach(() => {
  bench = new LogBench();
  bench.kernelLog('dirty-inflight-crash');
  bench.leg('a.img', SIZE, { 77: 1, [5 * REGION]: 2, [40 * REGION + 9]: 3 });
});
afterEach(() => bench.remove());

const idsOf = (report: { findings: { id: string; severity: string }[] }) =>
  report.findings.filter(({ severity }) => severity !== 'info').map(({ id }) => id);

describe('legs that differ', () => {
  test('only in dirty regions cause no critical finding', async () => {
    bench.leg('b.img', SIZE, { 77: 1, [5 * REGION]: 9, [40 * REGION + 9]: 3 });
    const { code, report } = await bench.json('verify', LOG, '--legs', 'a.img', 'b.img');
    expect([code, idsOf(report)]).toEqual([0, []]);
    expect(report).toMatchObject({ level: 'legs', comparedRegions: 128, regionCount: 128 });
    expect(report.findings).toContainEqual(
      expect.objectContaining({ id: 'LOG_DIRTY_AND_DIFFERENT', region: 5, regionCount: 1 }),
    );
    expect(report.findings).toContainEqual(
      expect.objectContaining({ id: 'LOG_DIRTY_BUT_EQUAL', region: 31, regionCount: 2 }),
    );
  });

  test('in clean regions cause a critical finding', async () => {
    bench.leg('b.img', SIZE, { 77: 1, [5 * REGION]: 2, [40 * REGION + 9]: 4 });
    const { code, report } = await bench.json('verify', LOG, '--legs', 'a.img', 'b.img');
    expect([code, idsOf(report)]).toEqual([1, ['LOG_CLEAN_BUT_DIFFERENT']]);
    expect(report.findings).toContainEqual(
      expect.objectContaining({
        ...{ id: 'LOG_CLEAN_BUT_DIFFERENT', region: 40 },
        bytes: [40 * REGION, 41 * REGION],
      }),
    );
  });

  test('are found on the third leg and with an offset', async () => {
    bench.leg('b.img', SIZE + 4096, { [4096 + 77]: 1, [4096 + 5 * REGION]: 2 });
    fs.copyFileSync(bench.at('a.img'), bench.at('c.img'));
    const { report } = await bench.json('verify', LOG, '--legs', 'a.img', 'c.img', 'b.img@4k');
    expect(idsOf(report)).toEqual(['LOG_CLEAN_BUT_ONE_SIDED']);
    expect(JSON.stringify(report)).toContain('leg 2 differs from leg 0 in 1 sector');
  });

  test('are not found outside the sample', async () => {
    bench.leg('b.img', SIZE, { 77: 1 });
    const all = await bench.json('verify', LOG, '--legs', '--sample', '100%', 'a.img', 'b.img');
    expect(idsOf(all.report)).toEqual(['LOG_CLEAN_BUT_ONE_SIDED']);
    const some = await bench.json('verify', LOG, '--legs', '--sample', '2', 'a.img', 'b.img');
    expect(some.report.comparedRegions).toBe(3);
    expect(idsOf(some.report)).toEqual([]);
  });
});

describe('log verify --legs', () => {
  test('infers the geometry from the size of the legs', async () => {
    bench.leg('b.img', SIZE, { 77: 1, [5 * REGION]: 2, [40 * REGION + 9]: 3 });
    const { report } = await bench.json('verify', LOG, '--legs', 'a.img', 'b.img');
    expect(report.findings).toContainEqual(expect.objectContaining({ id: 'REGION_SIZE_INFERRED' }));
  });

  test('asks for the geometry if it cannot be inferred', async () => {
    bench.leg('b.img', SIZE - 512 * 1024 - 512);
    const { code, aside } = await bench.log('verify', LOG, '--legs', 'a.img', 'b.img');
    expect([code, aside]).toEqual([65, expect.stringContaining('[GEOMETRY_INVALID]')]);
    const told = ['--region-size', '256k'];
    const half = await bench.json('verify', LOG, '--legs', ...told, 'a.img', 'b.img');
    expect(half.report).toMatchObject({ comparedRegions: 128 });
  });

  test('refuses a leg that is smaller than the mirror', async () => {
    bench.leg('b.img', SIZE - 512);
    const words = ['verify', LOG, '--legs', '--size', '64m', 'a.img', 'b.img'];
    expect((await bench.log(...words)).aside).toContain('[LEG_TOO_SMALL]');
  });
});

describe('a receipt', () => {
  const receipt = () => JSON.parse(fs.readFileSync(bench.at('receipt.json'), 'utf8'));
  const verify = () =>
    bench.log('verify', LOG, '--legs', '--receipt', 'receipt.json', 'a.img', 'b.img');

  beforeEach(() => {
    bench.leg('b.img', SIZE, { 77: 9, [50 * REGION]: 2 });
  });

  test('records an interrupted comparison, and the next one resumes from it', async () => {
    bench.interruption.abort(new MirrorError('INTERRUPTED', 'interrupted by SIGINT'));
    expect((await verify()).code).toBe(130);
    const { comparedBytes, complete, runs } = receipt();
    expect([complete, comparedBytes % REGION, comparedBytes > 0]).toEqual([false, 0, true]);
    expect(runs).toMatchObject([{ first: 0 }]);

    bench.interruption = new AbortController();
    const ran = await verify();
    expect(receipt()).toMatchObject({ complete: true, comparedBytes: SIZE });
    expect(receipt().runs.slice(0, 1)).toEqual(runs);
    expect(receipt().runs[1]).toMatchObject({ first: 5 });
    const { comparedRegions } = (await bench.json('verify', LOG, '--legs', 'a.img', 'b.img'))
      .report;
    expect(comparedRegions).toBe(128);
    expect(ran.out).toContain(`\n${128 - comparedBytes / REGION} of 128 regions compared\n`);
  });

  test('is ignored if the legs have changed since', async () => {
    await verify();
    bench.leg('b.img', SIZE, {});
    const { aside, out } = await verify();
    expect(aside).toContain('b.img has changed; comparing from the start');
    expect(out).toContain('128 of 128 regions compared');
  });

  test('counts only whole regions as compared', async () => {
    const log = new Uint8Array(1536);
    log.set([0x72, 0x52, 0x69, 0x4d, 2, 0, 0, 0, 2]);
    bench.write('two.log', log);
    bench.interruption.abort(new MirrorError('INTERRUPTED', 'interrupted by SIGINT'));
    const words = ['--legs', '--receipt', 'receipt.json', 'a.img', 'b.img'];
    expect((await bench.log('verify', 'two.log', ...words)).code).toBe(130);
    expect(receipt()).toMatchObject({ comparedBytes: 0, complete: false, runs: [] });
  });

  test('is ignored if the log has changed since', async () => {
    await verify();
    bench.write(LOG, bench.read(LOG).with(1024, 0));
    expect((await verify()).aside).toContain('has changed; comparing from the start');
  });

  test('does not overwrite a file that is not a receipt', async () => {
    bench.write('receipt.json', Uint8Array.of(1, 2, 3));
    const { code, aside } = await verify();
    expect([code, aside]).toEqual([64, expect.stringContaining('is not a receipt')]);
    expect([...bench.read('receipt.json')]).toEqual([1, 2, 3]);
  });
});

test('legs that changed after the last write of the log are reported', async () => {
  bench.kernelLog('synced-removed');
  const log = bench.at('synced-removed.log');
  const legs = ['a.img', 'b.img'];
  for (const leg of legs) bench.leg(leg, SIZE);
  for (const file of [log, ...legs.map((leg) => bench.at(leg))]) fs.utimesSync(file, 2e9, 2e9);
  const ids = async () => {
    const { report } = await bench.json('verify', 'synced-removed.log', '--legs', ...legs);
    return report.findings.map(({ id }: { id: string }) => id);
  };
  expect(await ids()).not.toContain('LEG_CHANGED_AFTER_LOG');
  fs.utimesSync(log, 1e9, 1e9);
  expect(await ids()).toContain('LEG_CHANGED_AFTER_LOG');
});

test('the comparison shows its progress on a terminal', async () => {
  bench.leg('b.img', SIZE, { 77: 1, [5 * REGION]: 2, [40 * REGION + 9]: 3 });
  bench.asks = true;
  const { aside } = await bench.log('verify', LOG, '--legs', 'a.img', 'b.img');
  expect(aside).toMatch(/comparing legs {2}.* of 64 MiB, .*\/s, \d+:\d\d:\d\d to go\r/);
  // Erased, so that the answer begins a line of its own.
  expect(aside.endsWith('\r\u001b[K')).toBe(true);
});

testUnless(missing('python3'))('locked legs are not compared', async () => {
  bench.leg('b.img', SIZE);
  const holder = spawn('python3', [
    '-c',
    'import fcntl,sys,time\nf=open(sys.argv[1],"r+b")\nfcntl.lockf(f,fcntl.LOCK_EX)\nprint("held",flush=True)\nsys.stdin.read()',
    bench.at('b.img'),
  ]);
  await once(holder.stdout, 'data');
  const { code, aside } = await bench.log('verify', LOG, '--legs', 'a.img', 'b.img');
  holder.stdin.end();
  await once(holder, 'exit');
  expect([code, aside]).toEqual([75, expect.stringContaining('[LEG_LOCKED]')]);
});

test('the comparison changes neither contents nor time stamps of the legs', async () => {
  bench.leg('b.img', SIZE, { 77: 9 });
  const files = ['a.img', 'b.img'].map((name) => bench.at(name));
  const before = files.map((file) => ({ bytes: fs.readFileSync(file), ...fs.statSync(file) }));
  await bench.log('verify', LOG, '--legs', 'a.img', 'b.img');
  for (const [leg, file] of files.entries()) {
    expect(fs.readFileSync(file).equals(before[leg]?.bytes ?? Buffer.of())).toBe(true);
    expect(fs.statSync(file).mtimeMs).toBe(before[leg]?.mtimeMs);
  }
});

test.each([
  { words: ['a.img', 'b.img'], says: 'LEG needs --legs' },
  { words: ['--legs'], says: 'at least two legs' },
  { words: ['--legs', 'a.img'], says: 'at least two legs' },
  {
    words: ['--legs', '--level', 'header', 'a.img', 'b.img'],
    says: 'conflicts with --level header',
  },
  { words: ['--sample', '5'], says: '--sample needs --legs' },
  { words: ['--receipt', 'r'], says: '--receipt needs --legs' },
  { words: ['--legs', '--sample', '0', 'a.img', 'b.img'], says: 'invalid --sample' },
  { words: ['--legs', '--sample', '101', 'a.img', 'b.img'], says: 'invalid --sample' },
  {
    words: ['--legs', '--sample', '5', '--receipt', 'r', 'a.img', 'b.img'],
    says: '--sample conflicts with --receipt',
  },
])('$words is a usage error', async ({ words, says }) => {
  bench.leg('b.img', SIZE);
  const { code, out, aside } = await bench.log('verify', LOG, ...words);
  expect([code, out]).toEqual([64, '']);
  expect(aside).toContain(says);
});
