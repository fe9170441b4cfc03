/** The owner names a stale leg as the source while the leg with the newest writes is away. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { NbdClient } from '../../../../src/nbd/client/nbd-client.ts';
import { ModelDisk, reboot } from '../support/model-disk.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import { bootNewMachine, fs, pass, scratchDirectory } from '../support/stage.ts';
import {
  block,
  DiskMirror,
  FAR,
  RETURN_MS,
  readByte,
  type SetupName,
  SIZE_BYTES,
} from './disk-mirror.ts';

beforeEach(bootNewMachine);

const NEWEST = 7;
const LATER = 9;

async function writeWithoutSecondLeg(mirror: ModelMirror, client: NbdClient): Promise<void> {
  await mirror.do('leg', 'fail', 'm', '1');
  await client.write(FAR, block(NEWEST));
  await client.flush();
  await client.close();
  await mirror.do('deactivate', 'm', '--yes');
}

async function writeLater(mirror: ModelMirror): Promise<void> {
  const client = await mirror.connect();
  await client.write(0, block(LATER));
  await client.flush();
  await client.close();
}

/** `status` offers both versions, and `leg clear` asks. */
async function expectChoice(mirror: ModelMirror): Promise<void> {
  const { attention } = await mirror.status();
  expect(attention.status).toContain('may have data that no other leg has');
  expect(attention.action).toMatch(/look at its version.*leg clear m .*to keep its version/);
  expect((await mirror.run('leg', 'clear', 'm', '0')).stderr).toContain('CONFIRMATION_NEEDED');
}

describe.each<SetupName>(['SATA by id', 'SATA without labels', 'leg serve', 'etcd'])(
  '%s',
  (setup) => {
    /** Active on the second disk. `before`: all bytes of the first, with its label. */
    async function withStaleSource(): Promise<{ mirror: DiskMirror; before: Buffer }> {
      const { mirror, client } = await DiskMirror.on(setup);
      await writeWithoutSecondLeg(mirror, client);
      await mirror.disks[0].unplug();
      await pass(5000);
      await mirror.activate('--source', '1', '--yes');
      await writeLater(mirror);
      return { mirror, before: Buffer.from(mirror.disks[0].medium.bytes) };
    }

    /** With etcd, the server counts the generations of its label itself. */
    function expectUntouched(mirror: DiskMirror, before: Buffer): void {
      const end = setup === 'etcd' ? SIZE_BYTES : before.length;
      expect(before.compare(mirror.disks[0].medium.bytes, 0, end, 0, end)).toBe(0);
    }

    test('the disk returns to the active mirror, and is overwritten only by leg clear', async () => {
      const { mirror, before } = await withStaleSource();
      expect((await mirror.status()).attention.action).not.toContain('gets the present data');
      mirror.disks[0].plug();
      await pass(RETURN_MS);
      await writeLater(mirror);
      expect(mirror.contentOf(0)[FAR]).toBe(NEWEST);
      expectUntouched(mirror, before);
      await expectChoice(mirror);
      await mirror.do('leg', 'clear', 'm', '0', '--yes');
      await mirror.untilWhole();
      expect(mirror.contentOf(0)[0]).toBe(LATER);
    });

    test('it returns after a crash and a second --source, and can become the source', async () => {
      const { mirror, before } = await withStaleSource();
      await mirror.kill();
      await mirror.activate('--source', '1', '--yes');
      await mirror.do('deactivate', 'm', '--yes');
      if (setup.startsWith('SATA')) await reboot(...mirror.disks);
      else mirror.disks[0].plug();
      await pass(5000);
      await mirror.activate();
      await pass(RETURN_MS);
      expect(mirror.contentOf(0)[FAR]).toBe(NEWEST);
      expectUntouched(mirror, before);
      await expectChoice(mirror);
      await mirror.do('deactivate', 'm', '--yes');
      await expectChoice(mirror);
      const { stderr } = await mirror.run('activate', 'm', '--source', '0', '--detach');
      expect(stderr).toContain('CONFIRMATION_NEEDED');
      expect(stderr).not.toMatch(/never filled|incomplete/);
      await mirror.activate('--source', '0', '--yes');
      await mirror.untilWhole();
      expect(mirror.contentOf(1)[FAR]).toBe(NEWEST);
    });
  },
);

test('a spare restores the redundancy, and the disk stays a leg', async () => {
  const { mirror, client } = await DiskMirror.on('SATA by id');
  const spare = new ModelDisk();
  await mirror.do('leg', 'add', 'm', spare.path, '--spare', '--yes');
  await mirror.do('set', 'm', 'spare-after=10s');
  await writeWithoutSecondLeg(mirror, client);
  await mirror.disks[0].unplug();
  await mirror.activate('--source', '1', '--yes');
  await writeLater(mirror);
  await pass(2 * RETURN_MS);
  mirror.disks[0].plug();
  await pass(RETURN_MS);
  expect(mirror.contentOf(0)[FAR]).toBe(NEWEST);
  expect(spare.medium.bytes[0]).toBe(LATER);
  await expectChoice(mirror);
});

describe('files', () => {
  /** Inactive. The first file has the newest write, and was moved to `away`. */
  async function withoutNewest(...flags: string[]): Promise<{ mirror: ModelMirror; away: string }> {
    const mirror = await ModelMirror.create(scratchDirectory(), 2, 'zero', ...flags);
    const client = await mirror.serve();
    await mirror.inSync();
    await writeWithoutSecondLeg(mirror, client);
    const away = `${mirror.legs[0]}.away`;
    fs.renameSync(mirror.legs[0], away);
    return { mirror, away };
  }

  test.each([[[]], [['--log', 'core']]])('%j: the file is kept, and can be read', async (flags) => {
    const { mirror, away } = await withoutNewest(...flags);
    await mirror.activate('--source', '1', '--yes');
    fs.renameSync(away, mirror.legs[0]);
    await pass(RETURN_MS);
    await mirror.free(0, 4 * 1024 * 1024);
    await mirror.kill();
    await mirror.activate();
    await writeLater(mirror);
    await pass(RETURN_MS);
    expect(fs.readFileSync(mirror.legs[0])[FAR]).toBe(NEWEST);
    await expectChoice(mirror);
    await mirror.do('deactivate', 'm', '--yes');
    const again = await mirror.run('activate', 'm', '--source', '1', '--detach');
    expect(again.stderr).toContain('CONFIRMATION_NEEDED');
    const client = await mirror.serve([], '--read-only', '--source', '0');
    expect([await readByte(client, 0), await readByte(client, FAR)]).toEqual([0, NEWEST]);
  });

  test('its label says that it is partial only when recovery may overwrite it', async () => {
    const { mirror, away } = await withoutNewest();
    await mirror.activate('--source', '1', '--yes');
    await mirror.do('recovery', 'pause', 'm');
    fs.renameSync(away, mirror.legs[0]);
    await pass(RETURN_MS);
    expect(await mirror.do('scan', mirror.legs[0])).not.toContain('incomplete');
    await mirror.do('leg', 'clear', 'm', '0', '--yes');
    await pass(2000);
    expect(await mirror.do('scan', mirror.legs[0])).toContain('incomplete');
  });

  test('no other command promotes the stale leg', async () => {
    const { mirror } = await withoutNewest();
    await mirror.do('leg', 'clear', 'm', '1');
    for (const words of [
      ['remove', 'm', '0'],
      ['set', 'm', '1', '--primary'],
    ])
      expect((await mirror.run('leg', ...words, '--yes')).stderr).toContain('LEG_NEEDED');
  });

  test('after an import of only the stale leg, leg add asks', async () => {
    const { mirror, away } = await withoutNewest();
    const other = new ModelMirror(scratchDirectory(), mirror.legs);
    await other.do('import', 'm', mirror.legs[1], '--yes');
    await other.activate();
    fs.renameSync(away, mirror.legs[0]);
    const { stderr } = await other.run('leg', 'add', 'm', mirror.legs[0]);
    expect(stderr).toContain('CONFIRMATION_NEEDED');
  });

  test('it is also kept if the state file was lost', async () => {
    const { mirror, away } = await withoutNewest();
    fs.rmSync(`${mirror.stateDir}/m.state.json`);
    await mirror.activate('--source', '1', '--yes');
    fs.renameSync(away, mirror.legs[0]);
    await pass(RETURN_MS);
    await mirror.do('deactivate', 'm', '--yes');
    expect(fs.readFileSync(mirror.legs[0])[FAR]).toBe(NEWEST);
    expect((await mirror.run('activate', 'm', '--detach')).stderr).toContain('used apart');
  });
});

test.each([
  ['empty', block(0)],
  ['used', block(LATER)],
])('a rollback names and fills two %s disks that have the names of the legs', async (_, start) => {
  const { mirror, client } = await DiskMirror.on('SATA');
  await client.write(FAR, block(NEWEST));
  await client.flush();
  await client.close();
  await mirror.do('set', 'm', 'backups=on');
  await mirror.do('backup', 'create', 'm', 'backups');
  await mirror.do('deactivate', 'm');
  const others = [new ModelDisk(), new ModelDisk()];
  for (const disk of others) disk.medium.write(start, 0, false);
  await reboot(...others);
  const { stderr } = await mirror.run('backup', 'rollback', 'm', 'backups');
  expect(stderr.match(/which will be overwritten/g)).toHaveLength(2);
  await mirror.do('backup', 'rollback', 'm', 'backups', '--yes');
  expect(others.map(({ medium }) => medium.bytes[FAR])).toEqual([NEWEST, NEWEST]);
});

test('the confirmation of a stale source does not cover another disk that has the name of a leg', async () => {
  const { mirror, client } = await DiskMirror.on('SATA');
  await writeWithoutSecondLeg(mirror, client);
  const stranger = new ModelDisk();
  stranger.medium.write(block(LATER), 0, false);
  await reboot(stranger, mirror.disks[1]);
  const before = Buffer.from(stranger.medium.bytes);
  await mirror.activate('--source', '1', '--yes');
  await pass(20_000);
  expect((await mirror.status()).health).toBe('degraded');
  expect(before.equals(stranger.medium.bytes)).toBe(true);
});
