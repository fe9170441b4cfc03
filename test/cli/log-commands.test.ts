/** Runs `log dump`, `verify`, `diff` and `explain`: LOG arguments, exit codes and errors. */
import fs from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { byteCount, legIndex } from '../../src/core/units.ts';
import type { MirrorDefinition } from '../../src/schema/definition.ts';
import { DEFINITION_SCHEMA } from '../../src/schema/definition.ts';
import { STATE_FILE_SCHEMA } from '../../src/schema/recorded-state.ts';
import { unpacked } from '../forensics/log/lvm-fixtures.ts';
import { LogBench } from './log-bench.ts';

let bench: LogBench;
beforeEach(() => {
  bench = new LogBench();
});
afterEach(() => bench.remove());

const UUID = '5f0c9d8a-57c1-4c0e-9a54-6d2f6f2f9d11';

function define(name: string, log: MirrorDefinition['log']): void {
  const leg = (file: string) => ({ path: bench.at(file), offsetBytes: byteCount(0) });
  const definition: MirrorDefinition = {
    schema: DEFINITION_SCHEMA,
    ...{ name, uuid: UUID },
    ...{ sizeBytes: byteCount(128 << 19), regionSizeBytes: byteCount(1 << 19), log },
    ...{ legs: [leg('a.img'), leg('b.img')], source: legIndex(0), syncIntent: null },
    ...{ logIntent: null, handleErrors: true, holdOnFailure: false, onLogFailure: 'core' },
    ...{ readPolicy: 'queue', readOnly: false },
  };
  fs.mkdirSync(bench.at('state'), { recursive: true });
  fs.writeFileSync(bench.at(`state/${name}.json`), JSON.stringify(definition));
}

describe('log dump reads a log', () => {
  test('from a file', async () => {
    bench.kernelLog('dirty-inflight-crash');
    const { code, report } = await bench.json('dump', 'dirty-inflight-crash.log', '--size', '64m');
    expect(code).toBe(0);
    expect(report).toMatchObject({ regionCount: 128, dirtyRegions: 8, regionSizeBytes: 1 << 19 });
  });

  test('from an offset in an image', async () => {
    const log = fs.readFileSync(bench.kernelLog('dirty-inflight-crash'));
    bench.write('pv.img', Buffer.concat([Buffer.alloc(1 << 20, 0xee), log]));
    const { report } = await bench.json('dump', 'pv.img@1m');
    expect(report).toMatchObject({ path: 'pv.img@1m', regionCount: 128, dirtyRegions: 8 });
    const past = await bench.json('verify', 'pv.img@2g');
    expect(past.report.findings[0]).toMatchObject({ id: 'LOG_TRUNCATED' });
  });

  test('from a file with @ in its name, which takes precedence over an offset', async () => {
    fs.renameSync(bench.kernelLog('dirty-inflight-crash'), bench.at('m0@512'));
    const { report } = await bench.json('dump', 'm0@512');
    expect(report).toMatchObject({ magicOk: true, regionCount: 128 });
  });
});

describe('given the name of a mirror, the command uses', () => {
  test('the log and geometry of its definition', async () => {
    const log = bench.kernelLog('dirty-inflight-crash');
    define('m0', { type: 'disk', path: log, ours: true });
    const { report } = await bench.json('dump', 'm0');
    expect(report).toMatchObject({
      ...{ path: log, mirrorSizeBytes: 64 << 20, regionSizeBytes: 1 << 19 },
      ...{ regionSizeInferred: false, factsFrom: 'the definition of m0' },
    });
    const overruled = await bench.json('dump', 'm0', '--region-size', '1m');
    expect(overruled.report.factsFrom).toBe('--region-size, the definition of m0');
    expect(overruled.report.mirrorctlOnResume).toContain('refuses the log');
  });

  test('its state file', async () => {
    const log = bench.kernelLog('dirty-inflight-crash');
    define('m0', { type: 'disk', path: log, ours: true });
    const leg = (file: string, missesSince: number | null) => ({
      ...{ path: bench.at(file), offsetBytes: 0, missesSince, identity: null },
      ...{ uuid: UUID, generation: 1, stamp: null },
    });
    const stateFile = {
      ...{ schema: STATE_FILE_SCHEMA, uuid: UUID, session: 3, open: true, primary: 0 },
      ...{ generation: 2, activation: '', ancestors: [], logHash: null },
      ...{ legs: [leg('a.img', null), leg('b.img', 2)], logTrusted: false },
      ...{ sizeBytes: 128 << 19, regionSizeBytes: 1 << 19, regionCount: 128 },
    };
    fs.writeFileSync(bench.at('state/m0.state.json'), JSON.stringify(stateFile));
    const { code, report } = await bench.json('verify', 'm0');
    const ids = report.findings.map(({ id }: { id: string }) => id);
    expect([code, ids]).toEqual([1, ['LOG_NOT_TRUSTED', 'LEG_MISSES_WRITES', 'MIRROR_NOT_CLOSED']]);
    expect(JSON.stringify(report)).toContain('leg 1 missed writes');
    const dump = await bench.json('dump', 'm0');
    expect(dump.report.kernelOnResume).toContain('copies 8 regions');
    expect(dump.report.lastSession).toBe('crashed');
    expect(dump.report.mirrorctlOnResume).toMatch(/^is refused: leg .*a.img does not exist/);
  });

  test('no log if the mirror has a core log', async () => {
    define('m1', { type: 'core' });
    const { code, aside } = await bench.log('dump', 'm1');
    expect([code, aside]).toEqual([66, expect.stringContaining('[LOG_NOT_FOUND]')]);
    expect(aside).toMatch(/has a core log.*: mirrorctl log dump --live m1\n$/);
  });

  test('its legs before the first activation, which does not copy empty ones', async () => {
    await bench.run('create', 'f', 'f1.img', 'f2.img', '--size', '8M');
    const predict = async () => (await bench.json('dump', 'f')).report.mirrorctlOnResume;
    expect(await predict()).toBe('copies nothing: all regions are in sync (the legs are empty)');
    fs.writeFileSync(bench.at('f1.img'), 'data', { flag: 'r+' });
    expect(await predict()).toContain('copies 16 regions');
  });
});

describe('log dump of a file that is not a log', () => {
  test.each(['text', 'csv', 'map', 'pbm'])('says so in the format %s', async (format) => {
    fs.writeFileSync(bench.at('notes'), 'shopping list\n');
    const size = ['--size', '1M', '--region-size', '512k'];
    const { code, aside } = await bench.log('dump', 'notes', '--format', format, ...size);
    expect({ code, aside }).toEqual({
      code: 0,
      aside:
        'notes is not a dirty log; it looks like text. To search it for one: mirrorctl log carve notes\n',
    });
  });

  test('log verify names the kind of a file that is shorter than a header', async () => {
    fs.writeFileSync(bench.at('note'), 'milk\n');
    const { out } = await bench.log('verify', 'note');
    expect(out).toContain('it looks like text\n');
  });

  test('log diff says so of each such file', async () => {
    fs.writeFileSync(bench.at('notes'), 'shopping list\n');
    fs.writeFileSync(bench.at('vm'), Buffer.from('XFSB'.padEnd(4096, '\0')));
    const { aside } = await bench.log('diff', 'notes', 'vm');
    expect(aside).toMatch(/^notes is not a dirty log.*text.*\nvm is not a dirty log.*XFS/);
  });

  test('calls zeroes a log that is not written yet, without a warning', async () => {
    fs.writeFileSync(bench.at('new.log'), Buffer.alloc(1536));
    expect(await bench.log('dump', 'new.log')).toMatchObject({
      code: 0,
      aside: '',
      out: '      log: new.log\n   header: none: all zeroes, no log has been written here yet\n',
    });
  });

  test.each(['dump', 'verify', 'explain'])(
    'log %s names the kind, and forecasts nothing',
    async (verb) => {
      await bench.run('create', 'f', 'f1.img', 'f2.img', '--size', '8M');
      fs.writeFileSync(bench.at('notes'), 'a rather long shopping list\n');
      fs.writeFileSync(bench.at('vm'), Buffer.from('XFSB'.padEnd(4096, '\0')));
      const kinds = { 'f1.img': 'a leg of the mirror f', notes: 'text', vm: 'an XFS file system' };
      for (const [file, kind] of Object.entries(kinds)) {
        const { out } = await bench.log(verb, file, '--size', '1M', '--region-size', '512k');
        expect(out).toContain(`it looks like ${kind}\n`);
        expect(out).not.toMatch(/kernel|activation|copies|dirty:/);
      }
    },
  );
});

describe('the log of a new mirror', () => {
  const forecast = async (): Promise<string> =>
    (await bench.json('dump', 'f')).report.mirrorctlOnResume;

  test('is valid, and has no clean region, because the legs can still be filled', async () => {
    await bench.run('create', 'f', 'f1.img', 'f2.img', '--size', '8M');
    expect((await bench.json('dump', 'f')).report).toMatchObject({
      magicOk: true,
      version: 2,
      regionCountFound: '16',
      cleanRegions: 0,
    });
    expect((await bench.log('verify', 'f')).code).toBe(0);
    fs.writeFileSync(bench.at('f1.img'), 'data', { flag: 'r+' });
    expect(await forecast()).toMatch(/^copies 16 regions /);
  });

  test('follows a resize, and empty legs are not copied even if a crash has prevented that', async () => {
    await bench.run('create', 'f', 'f1.img', 'f2.img', '--size', '8M', '--log', 'f.log');
    const created = fs.readFileSync(bench.at('f.log'));
    expect((await bench.run('resize', 'f', '16M', '--grow-legs', '--yes')).code).toBe(0);
    expect((await bench.log('verify', 'f')).code).toBe(0);
    // The second is what a crash before the write of the header leaves, and earlier releases.
    for (const content of [created, Buffer.alloc(created.length)]) {
      fs.writeFileSync(bench.at('f.log'), content);
      expect(await forecast()).toBe('copies nothing: all regions are in sync (the legs are empty)');
    }
  });
});

test('if the log of a mirror is missing, the hint names commands that help', async () => {
  define('m0', { type: 'disk', path: bench.at('lost.log'), ours: true });
  const { code, aside } = await bench.log('dump', 'm0');
  expect(code).toBe(66);
  expect(aside).toMatch(/: mirrorctl activate m0 -n; .*: mirrorctl log history m0\n$/);
});

describe('log dump also reads a log', () => {
  test('from standard input', async () => {
    const log = fs.readFileSync(bench.kernelLog('dirty-inflight-crash'));
    const start = path.resolve(import.meta.dirname, '../../dist/cli/start.js');
    const options = { input: log, reject: false };
    const piped = await execa(process.execPath, [start, 'log', 'dump', '-', '--json'], options);
    expect(JSON.parse(piped.stdout)).toMatchObject({ path: 'standard input', dirtyRegions: 8 });
  });

  test('with the geometry of a table line', async () => {
    bench.kernelLog('dirty-inflight-crash');
    const table = 'm0: 0 131072 mirror disk 2 /dev/vdc 1024 2 /dev/vda 0 /dev/vdb 0';
    const { report } = await bench.json('dump', 'dirty-inflight-crash.log', '--table', table);
    expect(report).toMatchObject({ regionSizeBytes: 1 << 19, factsFrom: '--table' });
  });
});

describe('log verify', () => {
  test('exits with 0 if all findings are informational', async () => {
    bench.kernelLog('synced-removed-on-garbage');
    const { code, report } = await bench.json('verify', 'synced-removed-on-garbage.log');
    expect(code).toBe(0);
    expect(report).toMatchObject({ schema: 'mirrorctl.log-verify/1', level: 'plausibility' });
    expect(report.findings.length).toBeGreaterThan(0);
  });

  test('exits with 1 after a critical finding', async () => {
    bench.kernelLog('version-3-crash');
    const { code, out } = await bench.log('verify', 'version-3-crash.log');
    expect(code).toBe(1);
    expect(out).toMatch(/^critical {2}LOG_VERSION_UNSUPPORTED: /);
  });

  test('checks only up to the given level', async () => {
    bench.kernelLog('fresh-on-garbage-crash');
    const { report } = await bench.json(
      'verify',
      'fresh-on-garbage-crash.log',
      '--level',
      'header',
    );
    expect(report).toMatchObject({ level: 'header', findings: [] });
  });

  test('uses the given block size of the original device', async () => {
    bench.write('short.log', fs.readFileSync(bench.kernelLog('synced-removed')).subarray(0, 1536));
    expect((await bench.json('verify', 'short.log')).code).toBe(0);
    const { report } = await bench.json('verify', 'short.log', '--block-size', '4k');
    expect(report.findings[0]).toMatchObject({ id: 'LOG_TRUNCATED' });
  });
});

test('log dump and log verify change neither contents nor time stamps', async () => {
  const log = bench.kernelLog('dirty-inflight-crash');
  fs.utimesSync(log, 1_000_000_000, 1_000_000_000);
  const before = [fs.readFileSync(log), fs.statSync(log)] as const;
  await bench.log('dump', log);
  await bench.log('verify', log);
  expect(fs.readFileSync(log)).toEqual(before[0]);
  expect(fs.statSync(log)).toMatchObject({
    mtimeMs: before[1].mtimeMs,
    ctimeMs: before[1].ctimeMs,
  });
});

describe.each(['dump', 'verify'])('log %s refuses', (verb) => {
  test.each([
    { words: [], code: 64, says: 'missing argument: LOG' },
    { words: ['none.log'], code: 66, says: 'log not found: none.log' },
    { words: ['none.img@1m'], code: 66, says: 'none.img does not exist' },
    { words: ['none.img@1mb'], code: 64, says: 'powers of 1000' },
    { words: ['.'], code: 74, says: 'directory' },
    { words: ['l', '--size', '10kb'], code: 64, says: '--size' },
    { words: ['l', '--size', '64m', '--region-size', '1000'], code: 65, says: 'power of two' },
    { words: ['l', '--table', 'nonsense'], code: 65, says: 'field 1' },
    {
      words: ['l', '--size', '1m', '--table', '0 8192 mirror core 1 1024 2 a 0 b 0'],
      ...{ code: 64, says: '--table' },
    },
    { words: ['l', '--block-size', '1000'], code: 64, says: '--block-size' },
    { words: ['l', '--level', 'deep'], code: 64, says: '--level' },
  ])('$words', async ({ words, code, says }) => {
    bench.write('l', new Uint8Array(2048));
    const ran = await bench.log(verb, ...words);
    expect([ran.code, ran.out]).toEqual([code, '']);
    expect(ran.aside).toContain(says);
    expect(ran.aside.trimEnd().split('\n')).toHaveLength(1);
  });
});

describe('log diff', () => {
  test('exits with 0 for equal logs and with 1 for different ones', async () => {
    bench.kernelLog('synced-removed');
    bench.kernelLog('dirty-inflight-crash');
    const same = await bench.log('diff', 'synced-removed.log', 'synced-removed.log');
    expect([same.code, same.out]).toEqual([0, expect.stringContaining('are equal')]);
    const words = ['diff', 'synced-removed.log', 'dirty-inflight-crash.log'];
    const { code, report } = await bench.json(...words);
    expect([code, report.schema, report.same]).toEqual([1, 'mirrorctl.log-diff/1', false]);
    expect(report.runs[0]).toEqual({ first: 5, count: 1, change: 'turned-dirty' });
  });

  test('names the log that is missing', async () => {
    bench.kernelLog('synced-removed');
    const { code, aside } = await bench.log('diff', 'synced-removed.log', 'none.log');
    expect([code, aside]).toEqual([66, expect.stringContaining('log not found: none.log')]);
  });
});

test('log explain describes the bytes in text and in JSON', async () => {
  bench.kernelLog('shrunk-128-to-40');
  const { code, out } = await bench.log('explain', 'shrunk-128-to-40.log');
  expect(code).toBe(0);
  expect(out).toContain('40 regions, the mirror’s region count at the last activation');
  const { report } = await bench.json('explain', 'shrunk-128-to-40.log', '--size', '20m');
  expect(report.ranges).toContainEqual(expect.objectContaining({ name: 'slack', first: 1032 }));
  expect(report.kernel).toBe('copies nothing');
});

describe('md bitmaps', () => {
  test('are dumped and verified inside a member', async () => {
    bench.write('member.img', unpacked('md-crash/vda.img.gz'));
    const { code, report } = await bench.json('dump', 'member.img');
    expect([code, report.schema, report.dirtyChunks]).toEqual([0, 'mirrorctl.md-bitmap/1', 4]);
    expect((await bench.log('dump', 'member.img')).out).toContain('chunks 2,31-32,100');
    expect((await bench.json('verify', 'member.img')).report.findings).toEqual([]);
  });

  test('are found in a file, at the end of a member and at an offset', async () => {
    const member = unpacked('md-internal/just-written-vda-first64k.bin.gz');
    bench.write('bitmap', member.slice(8192, 8192 + 286));
    bench.write('disk.img', Buffer.concat([Buffer.alloc(4096, 1), member]));
    bench.write('old.img', unpacked('md-metadata10/vda.img.gz'));
    const chunks = async (word: string) => (await bench.json('dump', word)).report.chunkCount;
    expect(await Promise.all(['bitmap', 'disk.img@4k', 'old.img'].map(chunks))).toEqual([
      240, 240, 255,
    ]);
  });

  test('cannot be edited, compared or drawn', async () => {
    bench.write('bitmap', unpacked('md-internal/stopped-vda-first64k.bin.gz').slice(8192, 8500));
    expect((await bench.log('dump', 'bitmap', '--format', 'csv')).aside).toContain(
      'does not support md bitmaps',
    );
    expect((await bench.log('verify', 'bitmap', '--legs', 'a', 'b')).aside).toContain('md bitmap');
    expect((await bench.log('edit', 'bitmap', '--set-dirty', '1', '--yes')).code).toBe(65);
  });

  test('exit with 1 after a finding', async () => {
    const bitmap = unpacked('md-internal/stopped-vda-first64k.bin.gz').slice(8192, 8500);
    bench.write('bitmap', bitmap.with(48, 2));
    const { code, out } = await bench.log('verify', 'bitmap');
    expect([code, out]).toEqual([1, expect.stringContaining('MD_STALE')]);
  });
});
