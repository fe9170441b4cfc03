import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { legIndex } from '../../../src/core/units.ts';
import type { LegRecord, StateFile } from '../../../src/schema/recorded-state.ts';
import { changeAttachment } from '../../../src/state-dir/attachment-file.ts';
import { readDefinition } from '../../../src/state-dir/definition-file.ts';
import { appendEvent } from '../../../src/state-dir/event-file.ts';
import { writeStateFile } from '../../../src/state-dir/state-file.ts';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { recordOf, stateFileOf } from '../../state-dir/example-definition.ts';
import { Bench } from '../run-command.ts';

async function benchWithMirror(...flags: string[]): Promise<Bench> {
  const bench = new Bench();
  bench.legs(8 * 1024 * 1024);
  await bench.run('create', 'm0', 'a.img', 'b.img', ...flags);
  writeFileSync(bench.at('state/m0.messages'), '');
  return bench;
}

/** As if it had run: what it has learnt, and a log of 16 regions with these bits. */
function letItRun(bench: Bench, edit: Partial<StateFile>, ...bits: number[]): void {
  const definition = readDefinition(bench.paths, 'm0');
  const [first, second] = definition.legs.map((leg, number) => recordOf(leg, number));
  const legs = [{ ...first, missesSince: 1 }, second] as LegRecord[];
  const state = stateFileOf(definition, { primary: legIndex(1), legs, ...edit });
  writeStateFile(bench.paths, definition, state);
  const log = Buffer.alloc(1536);
  log.writeUInt32LE(0x4d695272, 0);
  log.writeUInt32LE(2, 4);
  log.writeBigUInt64LE(16n, 8);
  log.set(bits, 1024);
  if (existsSync(bench.at('state/m0.log'))) writeFileSync(bench.at('state/m0.log'), log);
}

test('remove deletes all files in the state directory, and does not change the legs', async () => {
  const bench = await benchWithMirror();
  expect(await bench.run('remove', 'm0')).toEqual({
    code: 0,
    aside: '',
    out: [
      `removed ${bench.at('state/m0.log')}`,
      `removed ${bench.at('state/m0.messages')}`,
      `removed ${bench.at('state/m0.state.json')}`,
      `removed ${bench.at('state/m0.settings')}`,
      `removed ${bench.at('state/m0.json')}`,
      `kept ${bench.at('a.img')}`,
      `kept ${bench.at('b.img')}`,
      '',
    ].join('\n'),
  });
  expect(readdirSync(bench.at('state'))).toEqual([]);
  expect(readdirSync(bench.directory).sort()).toEqual(['a.img', 'b.img', 'state']);
});

test('--keep-log keeps the log; a log that existed before create is always kept', async () => {
  const bench = await benchWithMirror();
  expect((await bench.run('destroy', 'm0', '--keep-log')).out).toContain('kept');
  expect(readdirSync(bench.at('state'))).toEqual(['m0.log']);

  const other = new Bench();
  other.file('their.log', 4096);
  await other.run('create', 'm0', 'a.img', 'b.img', '--size', '8M', '--log', 'their.log');
  expect((await other.json('remove', 'm0')).document).toEqual({
    mirror: 'm0',
    removed: ['state.json', 'settings', 'json'].map((end) => other.at(`state/m0.${end}`)),
    kept: [other.at('a.img'), other.at('b.img'), other.at('their.log')],
    ...{ loss: null, service: null, dryRun: false },
  });
  expect(existsSync(other.at('their.log'))).toBe(true);
});

test('-n prints the files and removes none', async () => {
  const bench = await benchWithMirror();
  letItRun(bench, {}, 0x0f);
  const before = readdirSync(bench.at('state'));
  const { code, out } = await bench.run('remove', 'm0', '-n');
  expect(code).toBe(0);
  expect(out).toContain(`would remove ${bench.at('state/m0.state.json')}\n`);
  expect(readdirSync(bench.at('state'))).toEqual(before);
  expect((await bench.json('remove', 'm0', '-n')).document).toMatchObject({
    ...{ dryRun: true, loss: expect.stringContaining('the legs of m0 differ') },
  });
});

test('remove fails for an active mirror, also with -n', async () => {
  const bench = await benchWithMirror();
  await bench.engine('m0', async () => ({ status: RUNNING }));
  for (const words of [
    ['remove', 'm0', '--yes'],
    ['remove', 'm0', '-n'],
  ]) {
    expect(await bench.run(...words)).toMatchObject({
      code: 75,
      aside: expect.stringContaining('[MIRROR_ACTIVE]; to stop it: mirrorctl deactivate m0'),
    });
  }
  expect(existsSync(bench.at('state/m0.json'))).toBe(true);
});

test.each<[string, Partial<StateFile>, number[], string]>([
  ['the log', {}, [0xff, 0x0f], 'in up to 2 MiB (4 regions)'],
  ['the state file', { logTrusted: false }, [0xff, 0xff], 'in up to 8 MiB (16 regions)'],
])('remove requires --yes if the legs differ according to %s', async (_, edit, bits, extent) => {
  const bench = await benchWithMirror();
  letItRun(bench, edit, ...bits);
  const loss = `the legs of m0 differ ${extent}, and without the mirror nothing records that ${bench.at('b.img')} is current`;
  expect(await bench.run('remove', 'm0')).toEqual({
    ...{ code: 64, out: '' },
    aside: `mirrorctl: ${loss} [CONFIRMATION_NEEDED]; to confirm, add --yes\n`,
  });
  expect(existsSync(bench.at('state/m0.json'))).toBe(true);
  expect((await bench.run('remove', 'm0', '--yes')).code).toBe(0);
  expect(readdirSync(bench.at('state'))).toEqual([]);
});

test('on a terminal remove asks for confirmation', async () => {
  const bench = await benchWithMirror();
  letItRun(bench, {}, 0x0f);
  bench.canAsk = true;
  expect(await bench.run('remove', 'm0')).toMatchObject({
    code: 64,
    aside: expect.stringContaining('not confirmed; nothing was changed [CONFIRMATION_NEEDED]'),
  });
  expect(bench.asked).toEqual([expect.stringMatching(/^the legs of m0 differ .*\. Continue\?$/)]);
  expect(existsSync(bench.at('state/m0.json'))).toBe(true);
  bench.answer = true;
  expect((await bench.run('remove', 'm0')).code).toBe(0);
});

test('a mirror whose legs are equal is removed without confirmation', async () => {
  const bench = await benchWithMirror();
  letItRun(bench, {}, 0xff, 0xff);
  bench.canAsk = true;
  expect((await bench.run('remove', 'm0')).code).toBe(0);
  expect(bench.asked).toEqual([]);
});

test('with a core log the regions that differ are unknown', async () => {
  const bench = await benchWithMirror('--log', 'core');
  letItRun(bench, {});
  expect((await bench.run('remove', 'm0')).aside).toContain('differ in unknown regions');
});

test('remove requires --yes if the state file is damaged', async () => {
  const bench = await benchWithMirror();
  writeFileSync(bench.at('state/m0.state.json'), '{');
  expect((await bench.run('remove', 'm0')).code).toBe(64);
  expect((await bench.run('remove', 'm0', '--yes')).code).toBe(0);
});

test('remove fails for an unknown mirror and for a damaged definition', async () => {
  const bench = await benchWithMirror();
  expect((await bench.run('remove', 'm1')).code).toBe(66);
  writeFileSync(bench.at('state/m0.json'), '{');
  expect((await bench.run('remove', 'm0', '--yes')).code).toBe(78);
  expect(existsSync(bench.at('state/m0.log'))).toBe(true);
});

test('a mirror that is attached is not removed', async () => {
  const bench = await benchWithMirror();
  const attachment = { device: '/dev/mirrorctl/m0', mountPoint: null, activated: false };
  changeAttachment(bench.paths, 'm0', () => attachment);
  const { code, aside } = await bench.run('remove', 'm0');
  expect([code, aside]).toEqual([75, expect.stringContaining('m0 is attached [MIRROR_BUSY]')]);
  expect(existsSync(bench.at('state/m0.json'))).toBe(true);
});

/** Returns the saved versions of m0. One is from before a rename; the other mirrors have similar names. */
function saveVersions(bench: Bench): string[] {
  const time = '20270105T031402.118Z';
  const [own, renamed, ...others] = ['m0', 'old', 'm0-1', 'm'].map((name) =>
    bench.at(`state/saved/${name}-${time}.tar`),
  );
  mkdirSync(bench.at('state/saved'));
  for (const file of [own, renamed, ...others]) writeFileSync(file, 'user data');
  for (const [number, file] of [renamed, bench.at('a.img')].entries()) {
    const what = { event: 'version-saved', kind: 'warning', text: 'saved', fields: { file } };
    appendEvent(bench.paths, 'm0', { ...what, number: number + 1, at: '2027-01-05T03:14:02.118Z' });
  }
  return [own, renamed];
}

test('remove names the saved versions, and keeps them even with --yes', async () => {
  const bench = await benchWithMirror();
  const saved = saveVersions(bench);
  const { out, aside } = await bench.run('remove', 'm0', '--yes');
  for (const file of saved) expect(out).toContain(`kept ${file}`);
  expect(aside).toContain(`rm ${saved.join(' ')}`);
  expect(readdirSync(bench.at('state/saved'))).toHaveLength(4);
});

test('remove --delete-saved asks, and deletes only the saved versions of that mirror', async () => {
  const bench = await benchWithMirror();
  const saved = saveVersions(bench);
  expect((await bench.run('remove', 'm0', '--delete-saved')).aside).toContain(
    'CONFIRMATION_NEEDED',
  );
  await bench.run('remove', 'm0', '--delete-saved', '--dry-run');
  expect(readdirSync(bench.at('state/saved'))).toHaveLength(4);
  const { document } = await bench.json('remove', 'm0', '--delete-saved', '--yes');
  expect(document.removed).toEqual(expect.arrayContaining(saved));
  expect(saved.filter(existsSync)).toEqual([]);
  expect(readdirSync(bench.at('state/saved'))).toHaveLength(2);
  expect(existsSync(bench.at('a.img'))).toBe(true);
});
