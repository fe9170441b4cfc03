/**
 * State files that are missing, damaged, of another version, outdated or of another mirror.
 * The second of two legs has missed a write.
 */
import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { recordFile, storedState } from '../../../stored-record.ts';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import { bootNewMachine, fs, KIB, MIB, scratchDirectory } from '../support/stage.ts';

const SIZE = 4 * MIB;
const REGION = 512 * KIB;

let mirror: ModelMirror;
const file = () => recordFile(mirror.stateDir);
const edit = (change: (known: Record<string, unknown>) => object) =>
  fs.writeFileSync(file(), JSON.stringify(change({ ...storedState(fs, mirror.stateDir) })));
const plan = async (...words: string[]) =>
  (await mirror.run('activate', 'm', '-n', ...words)).stderr;

beforeEach(bootNewMachine);

beforeEach(async () => {
  const directory = scratchDirectory();
  const legs = [0, 1].map((leg) => makeFile(path.join(directory, `${leg}.img`), SIZE, 'zero'));
  mirror = new ModelMirror(directory, legs);
  await mirror.do('create', 'm', ...legs, '--region-size', '512k', '--nosync');
  await mirror.activate('--inject', '1:write:eio');
  const client = await mirror.connect();
  await client.write(3 * REGION, Buffer.alloc(4 * KIB, 1));
  client.close();
  await mirror.do('deactivate', 'm');
});

test('unchanged: only the region that was missed is copied', async () => {
  expect(await plan()).toContain('1 of 8 regions (512 KiB)');
});

test.each<[string, () => void]>([
  ['missing', () => fs.unlinkSync(file())],
  ['empty', () => fs.writeFileSync(file(), '')],
  ['torn', () => fs.writeFileSync(file(), fs.readFileSync(file()).subarray(0, 100))],
  ['of another format', () => edit((known) => ({ ...known, schema: 'mirrorctl.check/1' }))],
  [
    'of another mirror',
    () => edit((known) => ({ ...known, uuid: '01234567-89ab-cdef-0123-456789abcdef' })),
  ],
])('%s: the mirror is activated only with --source, and copies everything', async (_, harm) => {
  harm();
  const before = fs.readFileSync(mirror.logFile);
  const { exitCode, stderr } = await mirror.run('activate', 'm', '--detach');
  expect([exitCode, stderr]).toEqual([
    78,
    expect.stringMatching(/\[REGISTRY_INVALID\];.* to copy everything from one leg/),
  ]);
  expect(fs.readFileSync(mirror.logFile)).toEqual(before);
  expect(await plan('--source', '0')).toContain('8 of 8 regions (4 MiB)');
  await expect(mirror.activate('--source', '0')).rejects.toThrow('[CONFIRMATION_NEEDED]');
  await mirror.activate('--source', '0', '--yes');
  await mirror.inSync();
  await mirror.do('deactivate', 'm');
  expect([mirror.legsAreEqual(), mirror.logBits(1)]).toEqual([true, 'ff']);
  expect(await plan()).toContain('all 8 regions are in sync');
});

test('restored from a backup: if it distrusts the log, everything is copied', async () => {
  const kept = `${file()}.kept`;
  edit((known) => ({ ...known, logTrusted: false }));
  fs.copyFileSync(file(), kept);
  fs.unlinkSync(file());
  fs.copyFileSync(kept, file());
  expect(await plan()).toContain('8 of 8 regions (4 MiB)');
});
