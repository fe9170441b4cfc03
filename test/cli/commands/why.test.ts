import { mkdirSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import type { RegionFacts } from '../../../src/daemon/control/protocol/region-facts.ts';
import type { CheckReport } from '../../../src/schema/check-report.ts';
import { EMPTY_TALLY } from '../../../src/schema/check-report.ts';
import type { LegRecord } from '../../../src/schema/recorded-state.ts';
import type { MirrorStatus } from '../../../src/schema/status/mirror-status.ts';
import { readDefinition } from '../../../src/state-dir/definition-file.ts';
import { appendEvent } from '../../../src/state-dir/event-file.ts';
import { filePath } from '../../../src/state-dir/paths.ts';
import { writeStateFile } from '../../../src/state-dir/state-file.ts';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { recordOf, stateFileOf } from '../../state-dir/example-definition.ts';
import { Bench } from '../run-command.ts';

const KIB = 1024;

/** 100 regions of 4 KiB, the last one of 1 KiB. */
async function benchWithMirror(...flags: string[]): Promise<Bench> {
  const bench = new Bench();
  bench.legs(397 * 1024);
  const words = ['--region-size', '4k', ...flags];
  expect((await bench.run('create', 'm0', 'a.img', 'b.img', ...words)).code).toBe(0);
  return bench;
}

const CLEAN: RegionFacts = {
  ...{ state: 'clean', holders: [0, 1], missing: [], outOfService: [] },
  ...{ writesInFlight: 0, delayedWrites: 0, writtenAt: null, lost: null },
  ...{ logClean: true, markDurable: true, beingCompared: false, differs: false },
  ...{ isWork: false, workBefore: null, secondsBefore: null, retryInSeconds: null },
  ...{
    markedBy: [],
    claimedBy: [],
    activatedAt: '2026-01-01T00:00:00.000Z',
    activationReason: 'the log is new',
    isKept: false,
  },
};

const DIRTY: RegionFacts = { ...CLEAN, state: 'dirty', logClean: false };

const NO_LEG =
  'partitions and files are not named: cannot open leg /data/a.img: no such file or directory (ENOENT)';

/** Leg 1 missed it; it is recovery's work. */
const NOSYNC: RegionFacts = {
  ...{ ...DIRTY, state: 'nosync', holders: [0], missing: [1], isWork: true, workBefore: 0 },
  lost: {
    ...{ at: '2026-01-01T00:07:00.000Z', legs: [1] },
    because: 'leg /data/b.img: a write failed',
  },
};

async function benchWithEngine(
  why: RegionFacts,
  status: Partial<MirrorStatus> = {},
  check: CheckReport | null = null,
): Promise<Bench> {
  const bench = await benchWithMirror();
  await bench.engine('m0', async ({ ask }) => {
    if (ask === 'why') return { why };
    return ask === 'check' ? { check } : { status: { ...RUNNING, name: 'm0', ...status } };
  });
  return bench;
}

test('why explains a region by number and by offset', async () => {
  const bench = await benchWithEngine({
    ...NOSYNC,
    writesInFlight: 2,
    workBefore: 1434,
    secondsBefore: 12.3,
  });
  const { out } = await bench.run('why', 'm0', '9');
  expect(out.split('\n').map((line) => line.replaceAll(bench.directory, ''))).toEqual([
    'region 9 of m0: bytes 36864 to 40959 (at 36 KiB)',
    '  state:        nosync',
    '  since:        2026-01-01T00:07:00.000Z, when /data/b.img missed a write: leg /data/b.img: a write failed',
    '  in sync:      /a.img',
    '  out of sync:  /b.img',
    '  writes:       2 in flight, 0 waiting',
    '  log bit:      byte 1025, mask 0x02: dirty',
    '  check:        never checked',
    '  because:      at least one leg missed a write',
    '                reads use a leg that is in sync; writes are sent to all available legs',
    '                the log records it as dirty until it is copied',
    '                in sync: /data/a.img; out of sync: /data/b.img',
    '  next:         waits for recovery; 1,434 regions before it, about 0:00:13',
    `note: ${NO_LEG}`,
    '',
  ]);
  expect((await bench.run('why', 'm0', '@36k')).out).toBe(out);
  expect((await bench.run('why', 'm0', '@40959')).out).toBe(out);
  expect((await bench.run('why', 'm0', '@40k')).out).toContain('region 10 of m0');
});

test('why does not say that an unconfirmed leg has missed a write', async () => {
  const legs = RUNNING.legs.map((leg) => ({ ...leg, outOfSyncRegions: 3, unconfirmedRegions: 3 }));
  const bench = await benchWithEngine({ ...NOSYNC, lost: null }, { legs });
  expect((await bench.run('why', 'm0', '9')).out).toContain('no leg has missed a write');
});

test('why sends to the status if recovery leaves an online leg alone', async () => {
  const bench = await benchWithEngine({ ...NOSYNC, isWork: false });
  expect((await bench.run('why', 'm0', '9')).out).toMatch(
    /next: .* is held.*mirrorctl status m0\n/,
  );
});

describe('why says what happens next', () => {
  test.each<[string, RegionFacts, string]>([
    ['clean', CLEAN, 'nothing until the next write'],
    [
      'being written',
      { ...DIRTY, writesInFlight: 1 },
      'some seconds after its last write it becomes clean',
    ],
    [
      'at rest',
      DIRTY,
      'after some seconds without writes the legs are flushed, and it becomes clean',
    ],
    ['next to be copied', NOSYNC, 'recovery copies it next'],
    [
      'waiting, at no pace yet',
      { ...NOSYNC, workBefore: 1 },
      'waits for recovery; 1 region before it',
    ],
    ['failed', { ...NOSYNC, retryInSeconds: 4.2 }, 'the copy failed; retry in 0:00:05'],
    [
      'quiescing',
      { ...NOSYNC, state: 'quiescing', writesInFlight: 1 },
      'when 1 write has completed',
    ],
    ['recovering', { ...NOSYNC, state: 'recovering' }, 'after the copy it is in sync'],
    ['under check', { ...CLEAN, beingCompared: true }, 'a check is comparing the legs'],
    ['known to differ', { ...CLEAN, differs: true }, 'nothing until you choose the correct leg'],
    [
      'with its target out',
      { ...NOSYNC, isWork: false, workBefore: null, outOfService: [1] },
      'recovery waits until /data/b.img is online',
    ],
    [
      'with its source out',
      { ...NOSYNC, isWork: false, workBefore: null, outOfService: [0] },
      'recovery needs /data/a.img, the only leg in sync',
    ],
  ])('to a region that is %s', async (_, facts, words) => {
    const { document } = await (await benchWithEngine(facts)).json('why', 'm0', '9');
    expect(document.next).toContain(words);
  });

  test('while recovery is paused', async () => {
    const bench = await benchWithEngine(NOSYNC, {
      recovery: { ...RUNNING.recovery, paused: true },
    });
    const { document } = await bench.json('why', 'm0', '9');
    expect(document.next).toBe('recovery is paused: mirrorctl recovery resume m0');
  });
});

describe('why says since when and why a region is in its state', () => {
  test.each<[string, RegionFacts, string | null]>([
    ['a clean region is clean: nobody noted it', CLEAN, null],
    ['being written: now', { ...DIRTY, writesInFlight: 1 }, 'now: a write is in flight'],
    [
      'written',
      { ...DIRTY, writtenAt: '2026-01-01T00:03:00.000Z' },
      '2026-01-01T00:03:00.000Z, when its last write ended',
    ],
    ['copied', DIRTY, 'the end of its copy'],
    [
      'lost, nobody knows by what',
      { ...NOSYNC, lost: { at: '2026-01-01T00:07:00.000Z', legs: [1], because: null } },
      '2026-01-01T00:07:00.000Z, when /data/b.img missed a write',
    ],
    [
      'out of sync from the start',
      { ...NOSYNC, lost: null },
      'the activation at 2026-01-01T00:00:00.000Z: the log is new',
    ],
  ])('%s', async (_, facts, since) => {
    const { document } = await (await benchWithEngine(facts)).json('why', 'm0', '9');
    expect(document.since).toBe(since);
  });
});

test('why --json has the same facts', async () => {
  const { document } = await (await benchWithEngine(NOSYNC)).json('why', 'm0', '99');
  expect(document).toEqual({
    owners: [{ offset: 99 * 4096, length: 1024, owners: [] }],
    ownerNotes: [NO_LEG],
    ...{ schema: 'mirrorctl.why/1', name: 'm0', region: 99, bytes: [99 * 4 * KIB, 397 * KIB] },
    ...{ state: 'nosync', from: 'engine', holders: [0], missing: [1] },
    because: expect.arrayContaining(['in sync: /data/a.img; out of sync: /data/b.img']),
    since: expect.any(String),
    writes: { inFlight: 0, delayed: 0 },
    log: { byte: 1036, mask: 8, clean: false },
    check: 'never checked',
    connections: [],
    next: 'recovery copies it next',
  });
});

test('why reports a pending log write and the result of the last check', async () => {
  const finding = { region: 9, offset: 36_864, length: 512, hashes: [], repaired: false };
  const check: CheckReport = {
    ...{
      schema: 'mirrorctl.check/1',
      uuid: 'u',
      legs: [],
      regionSizeBytes: 4096,
      regionCount: 100,
    },
    ...{ state: 'paused', startedAt: 'x', updatedAt: '2026-01-01T00:00:00.123Z' },
    ...{ first: 5, next: 20, end: 50, repairFrom: null, throttle: null, tally: EMPTY_TALLY },
    ...{ findings: [finding], differing: [9, 1] },
  };
  const facts = { ...DIRTY, markDurable: false, differs: true };
  const bench = await benchWithEngine(facts, {}, check);
  const found = async (region: string) => (await bench.json('why', 'm0', region)).document;
  expect((await found('9')).because.join()).toContain(
    'writes wait until the log on disk records it as dirty',
  );
  expect((await found('9')).because.join()).toContain('read only from /data/a.img');
  expect((await found('9')).check).toBe('2026-01-01T00:00:00Z: 512 bytes differed at byte 36864');
  expect((await found('10')).check).toBe('2026-01-01T00:00:00Z: no differences');
  expect((await found('30')).check).toBe('not reached by the paused check');
  expect((await found('4')).check).toBe('not part of the paused check');

  const completedAt = '2025-12-01T00:00:00.000Z';
  const again = await benchWithEngine(facts, {}, { ...check, state: 'running', completedAt });
  expect((await again.json('why', 'm0', '30')).document.check).toBe(
    'last full check 2025-12-01T00:00:00Z; not reached by the running check',
  );

  const partial = { ...check, tally: { ...EMPTY_TALLY, compared: 13, skipped: 2 } };
  const other = await benchWithEngine(facts, {}, partial);
  expect((await other.json('why', 'm0', '10')).document.check).toBe(
    '2026-01-01T00:00:00Z: no differences, unless it is among 2 regions that could not be compared',
  );
});

test.each([CLEAN, DIRTY])('why agrees with a check about a $state region', async (facts) => {
  const check: CheckReport = {
    ...{ schema: 'mirrorctl.check/1', uuid: 'u', legs: [], regionSizeBytes: 4096 },
    ...{ state: 'finished', startedAt: 'x', updatedAt: '2026-01-01T00:00:00.123Z' },
    ...{ regionCount: 100, first: 5, next: 50, end: 50, repairFrom: null, throttle: null },
    ...{ tally: EMPTY_TALLY, findings: [], differing: [2, 1, 9, 1] },
  };
  const bench = await benchWithEngine({ ...facts, differs: true }, {}, check);
  for (const region of ['2', '9']) {
    const { document } = await bench.json('why', 'm0', region);
    expect(document.because.join()).not.toMatch(/are equal|is in sync/);
    expect(document.next).toContain('mirrorctl check m0 --repair --from LEG');
    expect(document.check).toBe('the legs differ');
  }
  const later = await benchWithEngine(facts, {}, { ...check, state: 'outdated' });
  expect((await later.json('why', 'm0', '10')).document.check).toContain('not checked since');
});

test('why names the bytes of the region that are unreadable or lost', async () => {
  const ranges = [{ offset: 10 * KIB, length: 4 * KIB }];
  const explain = async (facts: RegionFacts, status: Partial<MirrorStatus>, region: string) => {
    const bench = await benchWithEngine(facts, { ...status, regionSizeBytes: 4 * KIB });
    return (await bench.json('why', 'm0', region)).document;
  };
  expect(await explain(NOSYNC, { unreadableRanges: ranges }, '2')).toMatchObject({
    because: expect.arrayContaining(['no leg can read 2 KiB at bytes 10240-12287']),
    next: expect.stringMatching(/^recovery copies it next; .*recovery skip m0$/),
  });
  expect(await explain(CLEAN, { lostRanges: ranges }, '3')).toMatchObject({
    because: expect.arrayContaining(['lost: 2 KiB at bytes 12288-14335; reads of them fail']),
    next: expect.stringMatching(
      /^nothing until the next write; write these bytes .*: dd .* bs=512 seek=24 count=4 /,
    ),
  });
  expect((await explain(CLEAN, { lostRanges: ranges }, '4')).next).toBe(
    'nothing until the next write',
  );
});

describe('for an inactive mirror', () => {
  test('why uses the log, the state file and the events', async () => {
    const bench = await benchWithMirror();
    bench.setLog(100, 0x01);
    const answer = async (region: string) => (await bench.json('why', 'm0', region)).document;
    expect(await answer('0')).toMatchObject({
      ...{ state: 'clean', from: 'log', since: null, holders: null, writes: null },
      because: ['the log records it as clean, so it is not copied'],
      log: { byte: 1024, mask: 1, clean: true },
      next: 'nothing at the next activation',
    });
    expect(await answer('1')).toMatchObject({
      because: [
        'the log does not record it as clean, so the next activation copies it',
        `${bench.at('a.img')} is in sync`,
      ],
      next: `the next activation copies it from ${bench.at('a.img')}: the log says so`,
    });
    const noted = { number: 1, at: '2026-01-01T00:00:00.000Z', kind: 'bad' } as const;
    const text = 'leg b: a write failed';
    appendEvent(bench.paths, 'm0', { ...noted, event: 'leg-failed', text, fields: {} });
    expect((await answer('1')).since).toContain('last event: 2026-01-01T00:00:00.000Z, leg b');
  });

  test('why names a missing leg', async () => {
    const bench = await benchWithMirror();
    bench.setLog(100, 0x01);
    const definition = readDefinition(bench.paths, 'm0');
    const [first, second] = definition.legs.map((leg, number) => recordOf(leg, number));
    const legs = [first, { ...second, missesSince: 4 }] as LegRecord[];
    writeStateFile(bench.paths, definition, stateFileOf(definition, { session: 5, legs }));
    const answer = async () => (await bench.json('why', 'm0', '1')).document;
    expect((await answer()).because.at(-1)).toBe(
      `${bench.at('b.img')} missed writes, here or in other regions, since session 4`,
    );
    bench.file('b.img', 0);
    expect((await answer()).next).toBe(`recovery waits until ${bench.at('b.img')} is available`);
    bench.file('a.img', 0);
    expect((await answer()).next).toContain(
      `recovery needs ${bench.at('a.img')}, the only leg known to be in sync`,
    );
  });

  test('why reports mismatches of a check', async () => {
    const bench = await benchWithMirror();
    bench.setLog(100, 0xff);
    const { uuid } = readDefinition(bench.paths, 'm0');
    const legs = ['a.img', 'b.img'].map((name) => bench.at(name));
    const report: CheckReport = {
      ...{ schema: 'mirrorctl.check/1', uuid, legs, regionSizeBytes: 4096, regionCount: 100 },
      ...{ state: 'finished', startedAt: 'x', updatedAt: '2026-01-01T00:00:00.123Z' },
      ...{ first: 0, next: 100, end: 100, repairFrom: null, throttle: null },
      ...{ tally: EMPTY_TALLY, findings: [], differing: [5, 1] },
    };
    mkdirSync(bench.paths.stateDir, { recursive: true });
    writeFileSync(filePath(bench.paths, 'm0', 'check'), JSON.stringify(report));
    const because = async (region: string) =>
      (await bench.json('why', 'm0', region)).document.because.join();
    expect(await because('5')).toContain('a check found a mismatch');
    expect(await because('6')).not.toContain('a check found');
  });
});
