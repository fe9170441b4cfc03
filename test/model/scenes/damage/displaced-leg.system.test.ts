/** A leg that is replaced while it is away, and has the only readable copy of a sector. */
import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import { bootNewMachine, fileAt, fs, KIB, MIB, poll, scratchDirectory } from '../support/stage.ts';
import { BLOCK, summedMirror } from '../support/summed-mirror.ts';

const SECTOR = 4 * KIB;
const [KEPT, WRITTEN] = [MIB / 2 + SECTOR, MIB + SECTOR];
const bad = (at: number) => `0:read:eio@${at}+${SECTOR}`;
const NEW_DATA = Buffer.alloc(SECTOR, 7);

/** The inactive mirror of a.img and d/b.img, which is away. */
async function withLegAway(Kind: typeof ModelMirror, ...words: string[]) {
  const mirror = new Kind(scratchDirectory(), []);
  const at = (name: string) => path.join(mirror.directory, name);
  const data = fs.readFileSync(makeFile(at('a.img'), 2 * MIB, 'random'));
  fs.mkdirSync(at('d'));
  fs.copyFileSync(at('a.img'), at('d/b.img'));
  await mirror.do('create', 'm', 'a.img', 'd/b.img', '--nosync', '--yes', ...words);
  await mirror.activate();
  await mirror.do('deactivate', 'm', '--yes');
  fs.renameSync(at('d'), at('away'));
  return {
    mirror,
    data,
    bringBack: () => fs.renameSync(at('away'), at('d')),
    contentOf: (name: string) => fs.readFileSync(at(name)),
    legs: async () => (await mirror.status()).legs.map((leg) => path.basename(leg.path)),
    awaitUnreadable: (...offsets: number[]) =>
      poll(async () => (await mirror.status()).unreadableRanges).toEqual(
        offsets.map((offset) => ({ offset, length: SECTOR })),
      ),
  };
}

beforeEach(bootNewMachine);

test.each(['disk', 'core'])(
  'a leg that a spare has displaced returns as status advises, and completes the spare; %s log',
  async (log) => {
    const scene = await withLegAway(ModelMirror, ...(log === 'core' ? ['--log', 'core'] : []));
    const { mirror, data } = scene;
    await mirror.do('leg', 'add', 'm', 's.img', '--spare');
    await mirror.do('set', 'm', 'spare-after=0s');
    await mirror.activate('--inject', bad(KEPT));
    await scene.awaitUnreadable(KEPT);
    expect((await mirror.status()).attention.action).toContain('mirrorctl leg clear m b.img;');
    scene.bringBack();
    await mirror.do('leg', 'clear', 'm', '1');
    await mirror.inSync();
    expect(await scene.legs()).toEqual(['a.img', 's.img']);
    expect(data.equals(scene.contentOf('s.img'))).toBe(true);
  },
);

test('after a crash and a deactivation, it supplies a sector only where it has missed no write', async () => {
  const scene = await withLegAway(ModelMirror);
  const { mirror, data } = scene;
  await mirror.do('leg', 'replace', 'm', '1', 'c.img');
  const faults = [bad(KEPT), bad(WRITTEN)];
  const client = await mirror.serve(faults);
  await client.write(WRITTEN, NEW_DATA);
  await mirror.kill();
  await mirror.serve(faults);
  await mirror.do('deactivate', 'm', '--yes');
  expect((await mirror.status()).attention.action).toContain('mirrorctl activate m');

  scene.bringBack();
  const next = await mirror.serve(faults);
  expect(data.subarray(KEPT, KEPT + SECTOR).equals(await next.read(KEPT, SECTOR))).toBe(true);
  await expect(next.read(WRITTEN, SECTOR)).rejects.toThrow();
  await scene.awaitUnreadable(WRITTEN);
  expect(data.equals(scene.contentOf('d/b.img'))).toBe(true);
});

test('it supplies the sector also after a restart and the cancellation of the replacement', async () => {
  const scene = await withLegAway(ModelMirror);
  const { mirror, data } = scene;
  const client = await mirror.serve([bad(KEPT)]);
  await client.write(WRITTEN, NEW_DATA);
  await mirror.do('leg', 'replace', 'm', '1', 'c.img');
  await mirror.do('deactivate', 'm', '--yes');
  await mirror.do('leg', 'remove', 'm', 'c.img', '--yes');
  await mirror.activate('--inject', bad(KEPT));
  scene.bringBack();
  await mirror.do('leg', 'clear', 'm', '1');
  await mirror.inSync();
  expect(await scene.legs()).toEqual(['a.img', 'b.img']);
  expect(data.fill(7, WRITTEN, WRITTEN + SECTOR).equals(scene.contentOf('d/b.img'))).toBe(true);
});

test('with --hold-on-failure, no write waits for a leg that is being replaced', async () => {
  const mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', '--nosync');
  await mirror.do('set', 'm', 'hold-on-failure=on');
  const client = await mirror.serve(['1:write:eio']);
  await mirror.do('recovery', 'pause', 'm');
  await mirror.do('leg', 'replace', 'm', '1', 'c.img');
  await client.write(0, NEW_DATA);
  await mirror.do('recovery', 'resume', 'm');
  await mirror.inSync();
  expect((await mirror.status()).health).toBe('ok');
});

test('a read-only mirror is not restarted while only a deleted leg has a block right', async () => {
  const { mirror, legs, data } = await summedMirror(2);
  await mirror.inSync();
  await mirror.do('deactivate', 'm', '--yes');
  fileAt(legs[0]).bytes.fill(0xbd, 0, BLOCK);
  await mirror.activate('--read-only');
  await mirror.run('check', 'm');
  fs.rmSync(legs[1]);
  await poll(async () => (await mirror.status()).problems[0]).toBe('legs-deleted');
  const { advice } = await mirror.status();
  expect(advice.flatMap(({ commands }) => commands).map(([program]) => program)).toEqual([
    'nbdcopy',
  ]);
  expect((await mirror.run('deactivate', 'm')).stderr).toContain('[CONFIRMATION_NEEDED]');
  const read = await (await mirror.connect()).read(0, BLOCK);
  expect(data.subarray(0, BLOCK).equals(read)).toBe(true);
});

test('a spare saves the data when all legs were deleted', async () => {
  const mirror = await ModelMirror.create(scratchDirectory(), 2, 'random');
  await mirror.do('leg', 'add', 'm', 's.img', '--spare');
  await mirror.activate();
  await mirror.inSync();
  const data = fs.readFileSync(mirror.legs[0]);
  for (const leg of mirror.legs) fs.rmSync(leg);
  await mirror.do('set', 'm', 'spare-after=0s');
  const isSaved = () => data.equals(fs.readFileSync(path.join(mirror.directory, 's.img')));
  await poll(isSaved).toBe(true);
});
