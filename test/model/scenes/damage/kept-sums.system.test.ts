/** Checksums outlast a full disk, a move, and everything that leaves their age in doubt. */
import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { ModelDisk } from '../support/model-disk.ts';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import {
  bootNewMachine,
  fileAt,
  fs,
  MIB,
  poll,
  scratchDirectory,
  stage,
} from '../support/stage.ts';
import { BLOCK, damage, SIZE, summedMirror } from '../support/summed-mirror.ts';

type Summed = Awaited<ReturnType<typeof summedMirror>>;

/** Behind the first megabyte, which has rules of its own. */
const [CORRUPT, WRITTEN] = [2 * MIB, 3 * MIB];

/** Unlike a write of another program, this leaves the time of the file. */
function corrupt(leg: string, at = CORRUPT): void {
  fileAt(leg).bytes[at] ^= 0xff;
}

/** Returns the new content of the block at `WRITTEN`. */
const changeBlock = (data: Buffer): Buffer => data.subarray(WRITTEN, WRITTEN + BLOCK).fill(7);

async function stopped(legCount = 2, flags?: string[]): Promise<Summed> {
  const summed = await summedMirror(legCount, flags);
  await summed.mirror.do('deactivate', 'm', '--yes');
  return summed;
}

async function expectHealed({ mirror, legs, data }: Summed, ...flags: string[]): Promise<void> {
  const client = await mirror.serve([], ...flags);
  expect(data.equals(await client.read(0, SIZE))).toBe(true);
  await mirror.inSync();
  await poll(() => legs.every((leg) => fs.readFileSync(leg).equals(data))).toBe(true);
  expect((await mirror.status()).unverifiedRanges).toEqual([]);
}

/** Another system imports the legs, and writes one block. Then the mirror is imported here again. */
async function useElsewhere({ mirror, legs, data }: Summed): Promise<void> {
  const live = new ModelMirror(mirror.directory, legs, path.join(scratchDirectory(), 'live'));
  await live.do('import', 'm', ...legs, '--yes');
  const client = await live.serve();
  await client.write(WRITTEN, changeBlock(data));
  await live.do('deactivate', 'm', '--yes');
  // Their copies would be exact.
  for (const leg of legs) fs.rmSync(`${leg}.sums`);
  await mirror.do('import', 'm', ...legs, '--yes');
}

const limitSpace = (directory: string, freePages: number | null): void =>
  stage.machine.kernel.limitSpace(directory, freePages);

beforeEach(bootNewMachine);

describe('checksums that may be older than the data', () => {
  test('heal corruption after an import, and fail no block that was written since', async () => {
    const summed = await stopped();
    await useElsewhere(summed);
    corrupt(summed.legs[0]);
    await expectHealed(summed);
  });

  test('let the only leg serve what was written without them', async () => {
    const summed = await stopped(1);
    await useElsewhere(summed);
    await expectHealed(summed);
  });

  test('heal corruption after a crash and a copy of the state directory', async () => {
    const summed = await stopped();
    const { mirror, sumsFile, data } = summed;
    const client = await mirror.serve();
    const copy = fs.readFileSync(sumsFile);
    await client.write(WRITTEN, changeBlock(data));
    await client.flush();
    await mirror.kill();
    fs.rmSync(sumsFile);
    fs.writeFileSync(sumsFile, copy);
    corrupt(summed.legs[0]);
    await expectHealed(summed);
  });

  test('do not undo a change of one leg that shows in its first megabyte', async () => {
    const summed = await stopped();
    const { mirror, legs } = summed;
    await useElsewhere(summed);
    for (const at of [0, CORRUPT]) corrupt(legs[1], at);
    const changed = fs.readFileSync(legs[1]);
    await mirror.activate();
    await mirror.do('wait', 'm', '--until', 'idle');
    expect((await mirror.status()).checksums?.healingStopped).toBe(true);
    expect(fs.readFileSync(legs[1]).equals(changed)).toBe(true);
  });

  test('heal corruption after --accept-log', async () => {
    const summed = await stopped();
    for (const leg of summed.legs) damage(leg, WRITTEN, changeBlock(summed.data));
    corrupt(summed.legs[0]);
    await expectHealed(summed, '--accept-log', '--yes');
  });

  test('still protect a source that nobody has written to', async () => {
    const { mirror, legs, data } = await stopped();
    const client = await mirror.serve([], '--source', '0', '--yes', '--throttle', '16k/s');
    corrupt(legs[0]);
    expect(data.equals(await client.read(0, SIZE))).toBe(true);
  });

  test('stay in place when a changed source is named', async () => {
    const { mirror, legs, data } = await stopped();
    damage(legs[0], WRITTEN, changeBlock(data));
    await mirror.activate('--source', '0', '--yes', '--throttle', '16k/s');
    expect((await mirror.status()).checksums?.coveredBytes).toBe(SIZE);
  });

  test('yield only in the corrupt block of a source, and still protect its neighbor', async () => {
    const { mirror, legs, data } = await stopped();
    fileAt(legs[0]).bytes.set(changeBlock(data), WRITTEN);
    await mirror.activate('--source', '0', '--yes', '--throttle', '16k/s');
    await mirror.kill();
    const client = await mirror.serve([], '--throttle', '16k/s');
    fileAt(legs[0]).bytes.fill(0xbd, WRITTEN + BLOCK, WRITTEN + 2 * BLOCK);
    expect(data.equals(await client.read(0, SIZE))).toBe(true);
    expect((await mirror.status()).unverifiedRanges ?? []).toEqual([]);
  });

  test('yield to a source that was changed, also if its resync is interrupted', async () => {
    const summed = await stopped();
    const { mirror, legs, data } = summed;
    for (const leg of legs) damage(leg, WRITTEN, changeBlock(data));
    await mirror.activate('--source', '0', '--yes', '--throttle', '16k/s');
    await mirror.do('deactivate', 'm', '--yes');
    await expectHealed(summed);
  });

  test('yield to a source that was changed, also if a crash interrupts its resync', async () => {
    const { mirror, legs, data } = await stopped();
    for (const leg of legs) damage(leg, WRITTEN, changeBlock(data));
    await mirror.activate('--source', '0', '--yes', '--throttle', '16k/s');
    await mirror.kill();
    expect(data.equals(await (await mirror.serve()).read(0, SIZE))).toBe(true);
    expect((await mirror.status()).unverifiedRanges ?? []).toEqual([]);
  });

  test.each([[[]], [['--read-only']]])(
    'name a corrupt block that a client wrote before such a crash, with %j',
    async (flags) => {
      const { mirror, legs, data } = await stopped();
      for (const leg of legs) damage(leg, 0, Buffer.alloc(BLOCK, 3));
      const client = await mirror.serve([], '--source', '0', '--yes', '--throttle', '16k/s');
      await client.write(WRITTEN, changeBlock(data));
      await client.flush();
      await mirror.kill();
      for (const leg of legs) fileAt(leg).bytes.fill(0xbd, WRITTEN, WRITTEN + BLOCK);
      await (await mirror.serve([], ...flags)).read(WRITTEN, BLOCK);
      expect((await mirror.status()).unverifiedRanges).toEqual([
        { offset: WRITTEN, length: BLOCK },
      ]);
    },
  );
});

describe('checksums on another disk', () => {
  const filesIn = (directory: string): string[] => fs.readdirSync(directory);

  test('move there and back, follow a rename, and go with the mirror', async () => {
    const [summed, directory] = [await stopped(), scratchDirectory()];
    const { mirror, legs } = summed;
    await mirror.do('set', 'm', `checksums-dir=${directory}`);
    expect(filesIn(directory)).toHaveLength(1);
    corrupt(legs[0]);
    await expectHealed(summed);
    await mirror.do('set', 'm', 'checksums-dir=none');
    await mirror.do('deactivate', 'm', '--yes');
    corrupt(legs[0]);
    await expectHealed(summed);
    expect(filesIn(directory)).toEqual([]);
    await mirror.do('deactivate', 'm', '--yes');
    await mirror.do('set', 'm', `checksums-dir=${directory}`);
    fs.rmSync(path.join(mirror.stateDir, 'm.clients'));
    await mirror.do('set', 'm', 'name=n');
    await mirror.do('remove', 'n', '--yes');
    expect(filesIn(directory)).toEqual([]);
  });

  /** The disk is unmounted, which leaves an empty directory. `remount` brings it back. */
  async function withoutDisk() {
    const directory = scratchDirectory();
    const summed = await stopped(2, ['--checksums', '--checksums-dir', directory]);
    fs.renameSync(directory, `${directory}.away`);
    fs.mkdirSync(directory);
    const remount = (): void => {
      fs.rmdirSync(directory);
      fs.renameSync(`${directory}.away`, directory);
    };
    return { ...summed, directory, remount };
  }

  const interimFiles = ({ stateDir }: ModelMirror): string[] =>
    filesIn(stateDir).filter((file) => file.startsWith('interim-'));

  test('come from a leg while that is missing, or after its loss', async () => {
    const summed = await withoutDisk();
    const { mirror, legs, directory } = summed;
    for (const at of [CORRUPT, WRITTEN]) {
      corrupt(legs[0], at);
      await expectHealed(summed);
      const { problems, attention } = await mirror.status();
      expect([problems, filesIn(directory)]).toEqual([['checksums-missing', 'blocks-healed'], []]);
      expect(attention.status).toContain('the disk of the checksums is missing');
      await mirror.do('deactivate', 'm', '--yes');
    }
    await mirror.do('set', 'm', 'checksums-dir=none');
    corrupt(legs[0]);
    await expectHealed(summed);
    expect((await mirror.status()).problems).toEqual(['blocks-healed']);
    expect(interimFiles(mirror)).toEqual([]);
  });

  test('replace the outdated ones when it is back, so a lost write is healed', async () => {
    const summed = await withoutDisk();
    const { mirror, legs, data, directory } = summed;
    const old = Buffer.from(data.subarray(WRITTEN, WRITTEN + BLOCK));
    await (await mirror.serve()).write(WRITTEN, changeBlock(data));
    await mirror.do('deactivate', 'm', '--yes');
    fileAt(legs[0]).bytes.set(old, WRITTEN);
    summed.remount();
    await expectHealed(summed);
    expect((await mirror.status()).problems).toEqual(['blocks-healed']);
    expect(interimFiles(mirror)).toEqual([]);
    expect(filesIn(directory)).toHaveLength(1);
  });

  test('are left out while that is missing and nothing else has room, and count again afterwards', async () => {
    const summed = await withoutDisk();
    const { mirror, legs, data, directory } = summed;
    limitSpace(mirror.stateDir, 16);
    const client = await mirror.serve();
    await client.write(WRITTEN, changeBlock(data));
    const { problems, attention, checksumsSurviveSystemDisk } = await mirror.status();
    expect([problems, filesIn(directory)]).toEqual([['checksums-missing'], []]);
    expect(attention.action).toContain('mount its disk');
    expect(checksumsSurviveSystemDisk).toBe(true);
    await mirror.do('deactivate', 'm', '--yes');
    limitSpace(mirror.stateDir, null);
    summed.remount();
    corrupt(legs[0]);
    await expectHealed(summed);
  });

  test('are not any file to which a link leads', async () => {
    const { mirror, sumsFile } = await stopped();
    const other = path.join(scratchDirectory(), 'notes');
    fs.writeFileSync(other, 'text');
    fs.rmSync(sumsFile);
    fs.symlinkSync(other, sumsFile);
    await mirror.do('remove', 'm', '--yes');
    expect(fs.readFileSync(other, 'utf8')).toBe('text');
  });

  test('are found by an import after a crash and the loss of the state directory', async () => {
    const directory = scratchDirectory();
    const summed = await stopped(2, ['--checksums', '--checksums-dir', directory]);
    const { mirror, legs, data } = summed;
    // The copies on the legs lack this write.
    const client = await mirror.serve();
    await client.write(WRITTEN, changeBlock(data));
    await client.flush();
    await mirror.kill();
    fs.rmSync(mirror.stateDir, { recursive: true });
    corrupt(legs[0], WRITTEN);
    await mirror.do('import', 'm', ...legs, '--checksums-dir', directory, '--yes');
    await expectHealed(summed);
  });
});

describe('a full system disk', () => {
  test.each([
    ['stop', false],
    ['crash', true],
  ])('does not change whether a %s is reported as a crash', async (_, isCrash) => {
    const { mirror } = await stopped();
    if (isCrash) limitSpace(mirror.stateDir, 0);
    await mirror.activate();
    limitSpace(mirror.stateDir, 0);
    await (isCrash ? mirror.kill() : mirror.do('deactivate', 'm', '--yes'));
    limitSpace(mirror.stateDir, null);
    await mirror.activate();
    expect((await mirror.do('events', 'm')).includes('was not deactivated')).toBe(isCrash);
  });

  test('is named as the reason why a block is not healed', async () => {
    const { mirror, client, legs, data } = await summedMirror(2);
    const directories = [mirror.stateDir, path.join(mirror.stateDir, 'saved')];
    fs.mkdirSync(directories[1], { recursive: true });
    for (const directory of directories) limitSpace(directory, 0);
    corrupt(legs[0]);
    expect(data.equals(await client.read(0, SIZE))).toBe(true);
    await poll(async () => (await mirror.status()).attention.status).toMatch(/repaired.* is full/);
    expect((await mirror.status()).attention.action).toMatch(/^free space .* check m --repair/);
    for (const directory of directories) limitSpace(directory, null);
    await mirror.run('check', 'm', '--repair', '--yes');
    expect(fs.readFileSync(legs[0]).equals(data)).toBe(true);
  });
});

describe('the space of the checksums', () => {
  /** The journal of a mirror of `SIZE` alone needs 32 pages. */
  const FEW_PAGES = 24;

  function crowded(legs: readonly string[]): ModelMirror {
    const mirror = new ModelMirror(scratchDirectory(), legs);
    fs.mkdirSync(mirror.stateDir, { recursive: true, mode: 0o700 });
    limitSpace(mirror.stateDir, FEW_PAGES);
    return mirror;
  }

  const newDisk = (): string => new ModelDisk({ sizeBytes: 2 * SIZE }).path;

  test('is required by `create` and `resize` on disks, and reserved', async () => {
    const [legs, directory] = [[newDisk(), newDisk()], scratchDirectory()];
    const mirror = crowded(legs);
    const create = ['create', 'm', ...legs, '--checksums', '--size', '4M', '--yes'];
    expect((await mirror.run(...create)).stderr).toMatch(/which lacks .*--checksums-dir DIR/s);
    limitSpace(mirror.stateDir, null);
    await mirror.do(...create, '--checksums-dir', directory);
    const [file = ''] = fs.readdirSync(directory);
    expect(fileAt(path.join(directory, file)).allocated.size).toBeGreaterThan(32);
    limitSpace(directory, 0);
    expect((await mirror.run('resize', 'm', '6M', '--yes')).stderr).toContain('checksums-dir=DIR');
    await mirror.do('set', 'm', `checksums-dir=${scratchDirectory()}`);
    await mirror.do('resize', 'm', '6M', '--yes');
  });

  test('is required by `leg serve` of a new disk', async () => {
    const [disk, directory] = [newDisk(), scratchDirectory()];
    fs.mkdirSync(`${directory}/server/legs`, { recursive: true, mode: 0o700 });
    limitSpace(`${directory}/server/legs`, FEW_PAGES);
    await expect(new ModelLeg(disk, [], directory).start()).rejects.toThrow('--checksums-dir DIR');
    const other = scratchDirectory();
    await new ModelLeg(disk, ['--checksums-dir', other], directory).start();
    expect(fs.readdirSync(other)).toHaveLength(1);
  });

  test('is named by `status` if it may run out', async () => {
    const { mirror } = await stopped();
    await mirror.do('resize', 'm', '8M', '--grow-legs');
    expect((await mirror.status()).obstacles).toBeUndefined();
    limitSpace(mirror.stateDir, 0);
    expect(await mirror.do('status', 'm')).toContain('checksums on, but may run out of space');
  });

  test('is only a warning for images, which get their checksums when there is room', async () => {
    const mirror = new ModelMirror(scratchDirectory(), []);
    const directory = scratchDirectory();
    limitSpace(directory, FEW_PAGES);
    const flags = ['--checksums', '--size', '4M', '--checksums-dir', directory];
    const { stderr } = await mirror.run('create', 'm', 'a.img', 'b.img', ...flags);
    expect(stderr).toContain('new data gets no checksums');
    await (await mirror.serve()).write(0, randomBytes(SIZE));
    expect((await mirror.status()).problems).toEqual(['checksums-missing']);
    limitSpace(directory, null);
    await poll(async () => (await mirror.status()).checksums?.coveredBytes).toBe(SIZE);
  });

  test('that runs out costs new pages their checksums until it is back', async () => {
    const directory = scratchDirectory();
    const { mirror } = await stopped(2, ['--checksums', '--checksums-dir', directory]);
    fileAt(path.join(directory, fs.readdirSync(directory)[0])).punchHole(BLOCK, BLOCK);
    limitSpace(directory, 0);
    const client = await mirror.serve();
    for (let round = 0; round < 30; round += 1) await client.write(0, randomBytes(SIZE));
    await client.write(0, randomBytes(BLOCK));
    await poll(async () => (await mirror.status()).problems).toEqual(['checksums-unwritable']);
    await poll(async () => (await mirror.status()).incidents).toMatchObject([
      { kind: 'checksums-lost' },
    ]);
    limitSpace(directory, null);
    await poll(async () => (await mirror.status()).check?.state).toBe('finished');
    expect(await mirror.status()).toMatchObject({
      problems: [],
      checksums: { coveredBytes: SIZE },
    });
  });
});
