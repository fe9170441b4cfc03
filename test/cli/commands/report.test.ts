import fs from 'node:fs';
import { expect, test } from 'vitest';
import { block, code, prose } from '../../../src/cli/report/markdown.ts';
import { appendEvent } from '../../../src/state-dir/event-file.ts';
import { Bench } from '../run-command.ts';

const REGION = 64 * 1024;

/** Eight regions, of which 1 and 2 are dirty. The legs differ in one block of region 2. */
async function crashedBench(): Promise<Bench> {
  const bench = new Bench();
  bench.legs(8 * REGION);
  await bench.run('create', 'm0', 'a.img', 'b.img', '--region-size', '64k');
  bench.setLog(8, 0b1111_1001);
  const data = fs.readFileSync(bench.at('a.img'));
  fs.writeFileSync(bench.at('b.img'), data.fill(7, 2 * REGION + 4096, 2 * REGION + 4100));
  fs.copyFileSync(bench.at('state/m0.log'), bench.at('found.log'));
  return bench;
}

const reportOf = async (bench: Bench, ...words: string[]) =>
  JSON.parse((await bench.run('report', ...words, '--json')).out);

test('a log and two legs show what was dirty, and the block that differs', async () => {
  const bench = await crashedBench();
  expect(await reportOf(bench, 'found.log', 'a.img', 'b.img')).toMatchObject({
    source: 'log',
    atRisk: { ranges: [{ offset: REGION, length: 2 * REGION }] },
    differing: { ranges: [{ offset: 2 * REGION + 4096, length: 4096 }], comparedBytes: 2 * REGION },
  });
  const { out } = await bench.run('report', 'found.log', 'a.img', 'b.img');
  expect(out).toMatch(
    /^# Incident report.*When\..*4 KiB differ.*## Region map.*·██·.*## Evidence/s,
  );
});

test('with one leg, the report does not claim that the legs are equal', async () => {
  const { out } = await (await crashedBench()).run('report', 'found.log', 'a.img');
  expect(out).toContain('**Where the legs differ.** Not compared');
  expect(out).toContain('The files there are not known.');
});

test('a log alone says what is needed to name the files', async () => {
  const { out } = await (await crashedBench()).run('report', 'found.log');
  expect(out).toContain('the region size is not known; give a leg');
});

test('log verify starts and ends with a difference in a dirty region', async () => {
  const bench = await crashedBench();
  const { out, code } = await bench.run('log', 'verify', 'found.log', '--legs', 'a.img', 'b.img');
  expect(code).toBe(0);
  expect(out).toMatch(/^info +LOG_DIRTY_AND_DIFFERENT: region 2 /);
  expect(out).toMatch(/The legs differ in 1 region.*mirrorctl report found.log a.img b.img\n$/s);
});

test('why and log dump take the sizes from a leg', async () => {
  const bench = await crashedBench();
  const why = await bench.run('why', 'found.log', `@${REGION}`, '--image', 'a.img', '--json');
  expect(JSON.parse(why.out)).toMatchObject({ region: 1, log: { clean: false } });
  expect((await bench.run('why', 'found.log', '0')).out).toMatch(/state: +clean/);
  expect((await bench.run('why', 'found.log', '8')).aside).toContain('no region 8');
  const dump = await bench.run('log', 'dump', 'found.log', '--image', 'a.img', '--json');
  expect(JSON.parse(dump.out).regionSizeBytes).toBe(REGION);
});

test('a copied state directory is read without the legs and the log that it names', async () => {
  const bench = await crashedBench();
  fs.cpSync(bench.at('state'), bench.at('copy'), { recursive: true });
  bench.setLog(8, 0xff);
  const listing = () =>
    fs.readdirSync(bench.at('copy')).map((one) => fs.statSync(bench.at(`copy/${one}`)).ctimeMs);
  const before = listing();
  expect(await reportOf(bench, 'm0', '--state-dir', 'copy')).toMatchObject({
    source: 'copied-state',
    mirror: { status: null },
    log: { dirtyRegions: 2 },
  });
  expect(listing()).toEqual(before);
});

test('a named state directory whose log is elsewhere counts as a copy', async () => {
  const bench = new Bench();
  bench.legs(8 * REGION);
  await bench.run('create', 'm0', 'a.img', 'b.img', '--log', 'elsewhere.log');
  fs.cpSync(bench.at('state'), bench.at('copy'), { recursive: true });
  const report = await reportOf(bench, 'm0', '--state-dir', 'copy');
  expect(report).toMatchObject({ source: 'copied-state', log: null });
});

test.each([[[]], [['--json']]])('a report %j leaves out secrets', async (flags) => {
  const bench = await crashedBench();
  const set = await bench.run('set', 'm0', 'on.any=CANARY', 'on.crashed=curl -u CANARY x');
  expect(set.code).toBe(0);
  const texts = {
    'hook-failed': 'curl -u CANARY has failed',
    'leg-out': 'leg nbds://CANARY@host/b?tls-psk-file=/CANARY: offline',
  };
  for (const [event, text] of Object.entries(texts)) {
    const at = '2026-01-01T00:00:00.000Z';
    appendEvent(bench.paths, 'm0', { number: 1, at, kind: 'bad', event, text, fields: {} });
  }
  const { out } = await bench.run('report', ...flags);
  expect(out).toContain('leg nbds://host/b: offline');
  expect(out).not.toContain('CANARY');
});

test('only the words that Markdown might interpret become code', () => {
  expect(prose('copies 1.5 MiB (3 regions) from /a_b.img: [x](y) @z')).toBe(
    'copies 1.5 MiB (3 regions) from `/a_b.img`: `[x](y`) `@z`',
  );
});

test('a leg that is given has its index in the mirror, or none', async () => {
  const bench = await crashedBench();
  expect((await bench.run('report', 'm0', 'b.img')).out).toMatch(/^leg 1 +\S+b\.img$/m);
  fs.writeFileSync(bench.at('c.img'), fs.readFileSync(bench.at('b.img')));
  expect((await reportOf(bench, 'm0', 'c.img')).legs).toEqual([
    { index: null, place: bench.at('c.img') },
  ]);
});

test('an event whose text is left out is still put into words', async () => {
  const bench = await crashedBench();
  const [at, fields] = ['2026-01-01T00:00:00.000Z', { health: 'degraded' }];
  for (const event of ['health-changed', 'hook-failed'] as const)
    appendEvent(bench.paths, 'm0', { number: 1, at, kind: 'bad', event, text: 'secret', fields });
  expect((await bench.run('report')).out).toMatch(
    /health is degraded\n.*hook failed \(details left out\)/,
  );
});

test('no name ends its code span or block, or reverses the line', () => {
  expect(code('a`<img>`\n\u202e')).toBe('`` a`<img>`\\n\\u202e ``');
  expect(block(['```', '# x'])).toBe('````text\n```\n# x\n````');
});

test.each([
  ['EVF\t\r\n\xff\0', 'ewfmount'],
  ['LVF\t\r\n\xff\0', 'logical evidence file'],
])('log carve refuses an evidence file that begins with %j', async (signature, advice) => {
  const bench = new Bench();
  fs.writeFileSync(bench.at('disk.E01'), Buffer.from(signature.padEnd(4096, '.'), 'latin1'));
  const { code, aside } = await bench.run('log', 'carve', 'disk.E01');
  expect([code === 0, aside]).toEqual([false, expect.stringContaining(advice)]);
});
