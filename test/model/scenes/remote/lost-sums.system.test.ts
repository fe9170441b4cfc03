/** A block that fails its checksum after a crash may be corrupt, so its version must not destroy that of another leg. */
import path from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { readSavedMembers } from '../../saved-files.ts';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import { bootNewMachine, fileAt, fs, KIB, MIB, pass, scratchDirectory } from '../support/stage.ts';

const SIZE = 2 * MIB;
const BLOCK = 4 * KIB;
/** Blocks of one zone and region, behind the first bytes that a server compares at its start. */
const [AT, NEXT, LAST] = [1536 * KIB, 1540 * KIB, 1544 * KIB];
const [RIGHT, ROTTEN, NEW] = [1, 2, 3];
const UNTIL_IDLE_MS = 200_000;

const blockOf = (value: number): Buffer => Buffer.alloc(BLOCK, value);
const valueIn = (file: string, at = AT): number => fs.readFileSync(file)[at];

/** Unlike a write of another program, this leaves the time of the file. */
function rot(file: string): void {
  fileAt(file).bytes[AT] = ROTTEN;
}

async function createSite() {
  const directory = scratchDirectory();
  const served = await new ModelLeg(path.join(directory, 'b.img'), ['--size', `${SIZE}`]).start();
  const host1 = new ModelMirror(scratchDirectory(), []);
  const host2 = new ModelMirror(directory, [], path.join(directory, 'server'));
  const local = path.join(host1.directory, 'a.img');
  const sizes = ['--size', `${SIZE}`, '--region-size', '64k'];
  await host1.do('create', 'm', local, served.uri, ...sizes);
  const client = await host1.serve();
  await host1.inSync();
  await client.write(0, Buffer.alloc(SIZE, RIGHT));
  await client.flush();
  await pass(UNTIL_IDLE_MS);
  return { served, local, host1, host2, client };
}

type Site = Awaited<ReturnType<typeof createSite>>;

/** The offset, the length and the first byte of each saved version. */
function savedBy({ stateDir }: ModelMirror): number[][] {
  const directory = path.join(stateDir, 'saved');
  const files = fs.existsSync(directory) ? fs.readdirSync(directory) : [];
  return files
    .flatMap((file) => readSavedMembers(fs.readFileSync(path.join(directory, file))))
    .map(({ offset, data }) => [offset, data.length, data[0]]);
}

beforeEach(bootNewMachine);

describe('the way back from a failover', () => {
  /** Both machines lose power just after a write beside `AT`. */
  async function failOverAfterPowerCut({ served, host1, host2, client }: Site) {
    await client.write(NEXT, blockOf(NEW));
    await client.flush();
    await host1.kill();
    await served.kill();
    await host2.do('import', 'm', served.file);
    const next = await host2.serve();
    await pass(60_000);
    return next;
  }

  async function goBack({ served, local, host1, host2 }: Site, beforeImport = async () => {}) {
    await host2.do('deactivate', 'm', '--yes');
    await served.start();
    await beforeImport();
    await host1.do('import', 'm', local, served.uri, '--yes');
    await host1.activate();
    await pass(60_000);
  }

  /** The old leg keeps its version of `AT` until the owner accepts the unverified one, and then that is saved. */
  async function expectHeldThenSaved(host: ModelMirror, old: string, leg: string) {
    await pass(60_000);
    expect(valueIn(old)).toBe(RIGHT);
    expect((await host.status()).unverifiedRanges[0].offset).toBe(AT);
    await host.do('acknowledge', 'm', '--unverified');
    await host.do('leg', 'clear', 'm', leg, '--yes');
    await host.inSync();
    expect(savedBy(host)).toContainEqual([AT, expect.any(Number), RIGHT]);
  }

  test('keeps the old version of an unverified block, and saves no block of another zone', async () => {
    const site = await createSite();
    const { served, local, host1, host2 } = site;
    rot(served.file);
    const client = await failOverAfterPowerCut(site);
    await client.write(LAST, blockOf(NEW));
    await client.write(0, blockOf(NEW));
    await host2.run('check', 'm');
    await host2.do('acknowledge', 'm');
    await goBack(site, async () => void (await host1.run('check', 'm')));
    await expectHeldThenSaved(host1, local, local);
    expect(savedBy(host1).filter(([offset]) => offset < AT || offset > LAST)).toEqual([]);
    expect((await host1.status()).incidents).toContainEqual(
      expect.objectContaining({ kind: 'saved', path: local }),
    );
    expect([0, NEXT, LAST].map((at) => valueIn(local, at))).toEqual([NEW, NEW, NEW]);
  });

  test('keeps the old version of a block that a crash of the standby has left unverified', async () => {
    const site = await createSite();
    const { served, local, host1, host2 } = site;
    await host1.kill();
    await served.kill('SIGTERM');
    await host2.do('import', 'm', served.file);
    await (await host2.serve()).write(NEXT, blockOf(NEW));
    rot(served.file);
    await host2.kill();
    await host2.activate();
    await pass(60_000);
    await goBack(site);
    await expectHeldThenSaved(host1, local, local);
  });

  test.each(['deactivation', 'crash'])(
    'keeps it also after a write to a part of it, and a %s',
    async (end) => {
      const site = await createSite();
      const { served, local, host1, host2 } = site;
      rot(served.file);
      await failOverAfterPowerCut(site);
      await host2.do('deactivate', 'm', '--yes');
      await served.start();
      await host1.do('import', 'm', local, served.uri, '--yes');
      const client = await host1.serve([], '--throttle', '1B/s');
      await client.write(AT + 512, Buffer.alloc(512, NEW));
      await pass(60_000);
      await client.write(LAST, blockOf(NEW));
      await (end === 'crash' ? host1.kill() : host1.do('deactivate', 'm', '--yes'));
      await host1.activate('--throttle', '1GiB/s');
      await expectHeldThenSaved(host1, local, local);
    },
  );

  test.each(['active', 'inactive'])(
    'keeps it also if the %s standby adds the old leg',
    async (state) => {
      const site = await createSite();
      const { served, local, host2 } = site;
      rot(served.file);
      await (await failOverAfterPowerCut(site)).write(LAST, blockOf(NEW));
      const { uri } = await new ModelLeg(local).start();
      if (state === 'inactive') await host2.do('deactivate', 'm', '--yes');
      await host2.do('leg', 'add', 'm', uri, '--yes');
      if (state === 'inactive') await host2.activate();
      await expectHeldThenSaved(host2, local, '1');
    },
  );

  test('keeps it also if the standby has added the old leg in vain before', async () => {
    const site = await createSite();
    const { served, local, host2 } = site;
    rot(served.file);
    const client = await failOverAfterPowerCut(site);
    const old = await new ModelLeg(local).start();
    await host2.do('recovery', 'pause', 'm');
    await host2.do('leg', 'add', 'm', old.uri, '--yes');
    await client.write(0, blockOf(NEW));
    await old.kill('SIGTERM');
    await pass(60_000);
    await host2.do('leg', 'remove', 'm', '1', '--yes');
    await host2.run('check', 'm');
    await old.start();
    await host2.do('leg', 'add', 'm', old.uri, '--yes');
    await host2.do('recovery', 'resume', 'm');
    await expectHeldThenSaved(host2, local, '1');
  });

  test.each(['SIGTERM', 'SIGKILL'] as const)(
    'reads a rejected block from the old leg, if its checksum proves it: %s to the standby',
    async (signal) => {
      const { served, local, host1, host2 } = await createSite();
      await host1.kill();
      await served.kill('SIGTERM');
      await host2.do('import', 'm', served.file);
      await (await host2.serve()).write(NEXT, blockOf(NEW));
      await pass(UNTIL_IDLE_MS);
      if (signal === 'SIGKILL') await host2.kill().then(() => host2.activate());
      await host2.do('deactivate', 'm', '--yes');
      for (const at of [AT, NEXT]) fileAt(served.file).bytes[at] = ROTTEN;
      await served.start();
      await host1.do('import', 'm', local, served.uri, '--yes');
      const client = await host1.serve([], '--throttle', '1B/s');
      for (const _ of ['first', 'second']) {
        expect((await client.read(AT - BLOCK, 2 * BLOCK)).every((one) => one === RIGHT)).toBe(true);
        await expect(client.read(NEXT, BLOCK)).rejects.toThrow();
        await pass(1_000);
      }
    },
  );

  test('needs no command after writes and discards, and restores all checksums', async () => {
    const site = await createSite();
    const { host1, host2 } = site;
    const client = await failOverAfterPowerCut(site);
    await client.write(AT, blockOf(NEW));
    await host2.free(AT + 64 * KIB, 128 * KIB);
    await pass(60_000);
    expect(await host2.do('events', 'm')).not.toContain('check started');
    await goBack(site);
    await host1.inSync();
    await pass(UNTIL_IDLE_MS);
    const { health, checksums, legs } = await host1.status();
    expect(savedBy(host1)).toEqual([]);
    expect([
      health,
      checksums?.coveredBytes,
      legs.find(({ sums }) => sums)?.sums?.coveredBytes,
    ]).toEqual(['ok', SIZE, SIZE]);
  });

  test.each([
    ['leg', 'add', 'm', 'c.img'],
    ['check', 'm', '--repair', '--from', '0'],
  ])('is not awaited for the checksums after %s %s', async (...words) => {
    const site = await createSite();
    const { host2 } = site;
    await failOverAfterPowerCut(site);
    await host2.do(...words, '--yes');
    await host2.inSync();
    expect((await host2.status()).checksums?.coveredBytes).toBe(SIZE);
    expect(savedBy(host2)).toEqual([]);
  });
});

test('status tells a failed checksum on a served leg from a bad sector', async () => {
  const { served, host1 } = await createSite();
  await host1.do('deactivate', 'm', '--yes');
  rot(served.file);
  await host1.run('check', 'm');
  expect((await host1.status()).attention.status).toContain('wrong data that is not repaired');
});

describe('an import of both legs lets no checksum of a server overwrite the other leg', () => {
  async function restartWithRot({ served, host1, host2 }: Site): Promise<void> {
    await host1.do('deactivate', 'm', '--yes');
    await served.kill('SIGTERM');
    rot(served.file);
    for (const file of [path.join(host2.stateDir, 'legs/b.sums'), `${served.file}.sums`])
      fs.rmSync(file);
    await served.start();
  }

  async function importAndRepair({ served, local }: Site): Promise<void> {
    const reinstalled = new ModelMirror(scratchDirectory(), []);
    await reinstalled.do('import', 'm', local, served.uri, '--yes');
    await reinstalled.activate();
    await pass(10_000);
    await reinstalled.run('check', 'm', '--repair', '--yes');
  }

  test.each(['is deactivated', 'crashes'])(
    'in a mismatch that nothing has decided: the mirror %s',
    async (end) => {
      const site = await createSite();
      const { local, host1 } = site;
      await restartWithRot(site);
      for (const file of [path.join(host1.stateDir, 'm.sums'), `${local}.sums`]) fs.rmSync(file);
      await host1.activate();
      await pass(70_000);
      await (end === 'crashes' ? host1.kill() : host1.do('deactivate', 'm', '--yes'));
      await importAndRepair(site);
      expect(valueIn(local)).toBe(RIGHT);
    },
  );

  test('in a damaged block that was written in part', async () => {
    const site = await createSite();
    const { local, host1 } = site;
    await restartWithRot(site);
    await (await host1.serve()).write(AT + 512, Buffer.alloc(512, NEW));
    await host1.do('deactivate', 'm', '--yes');
    await importAndRepair(site);
    expect(valueIn(local)).toBe(RIGHT);
  });
});

test('the advised resync keeps a sector that was written to a corrupt block of a served leg', async () => {
  const { served, local, host1, client } = await createSite();
  await host1.do('leg', 'fail', 'm', local);
  rot(served.file);
  await client.write(AT + 2048, Buffer.alloc(512, NEW), true);
  await host1.do('leg', 'clear', 'm', local);
  await pass(10_000);
  await host1.do('recovery', 'skip', 'm', '--from', local, '--yes');
  await host1.inSync();
  const block = await client.read(AT, BLOCK);
  expect([block[0], block[2048]]).toEqual([RIGHT, NEW]);
});
