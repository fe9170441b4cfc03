/** A leg has all data long before recovery has made the free space equal. */
import { randomBytes } from 'node:crypto';
import { beforeEach, describe, expect, test } from 'vitest';
import { storedState } from '../../../stored-record.ts';
import { Inbox } from '../support/hooks.ts';
import { type ModelDisk, reboot } from '../support/model-disk.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import { serveSharedLeg } from '../support/shared-log.ts';
import {
  bootNewMachine,
  ETCD,
  FREE_MARGIN_BYTES,
  fileAt,
  fs,
  pass,
  poll,
  scratchDirectory,
  until,
} from '../support/stage.ts';
import {
  BLOCK,
  contentOf,
  FAR,
  plantSmallPages,
  REGION_BYTES,
  SIZE_BYTES,
  UsedMirror,
  usedDisk,
} from './used-mirror.ts';

plantSmallPages();
beforeEach(bootNewMachine);

async function formatted(flags: readonly string[] = [], legCount = 2): Promise<UsedMirror> {
  const disks = Array.from({ length: legCount }, () => usedDisk());
  const mirror = await UsedMirror.on(disks, ...flags);
  await mirror.format();
  await mirror.expectFilling();
  return mirror;
}

describe.each([
  ['without checksums', []],
  ['with checksums', ['--checksums']],
])('a new mirror on used disks, %s', (_, flags) => {
  test('is healthy after mkfs, also across a deactivation, and sends no alert', async () => {
    const mirror = await formatted(flags);
    const inbox = await Inbox.of(mirror);
    const [end, otherEnd] = mirror.disks.map((disk) =>
      contentOf(disk).subarray(-FREE_MARGIN_BYTES),
    );
    expect(end.equals(otherEnd), 'old signatures are gone').toBe(true);
    const waited = await mirror.run('wait', 'm', '--until', 'in-sync', '--timeout', '2');
    expect(waited.exitCode).not.toBe(0);
    await mirror.do('deactivate', 'm');
    await mirror.expectFilling();
    await mirror.activate();
    await mirror.expectFilling();
    await pass(15_000);
    await mirror.expectCleanEnd();
    expect(inbox.lines).toEqual([]);
  });

  test('keeps its data when the primary is unplugged during the fill', async () => {
    const mirror = await formatted(flags);
    const [primary] = mirror.disks;
    await primary.unplug();
    await mirror.write(FAR + REGION_BYTES);
    await mirror.expectData();
    expect((await mirror.status()).verdict.legs).toEqual([1]);
    primary.plug();
    await mirror.expectCleanEnd();
  });

  test('never serves or backs up what the filling disk had before, if the primary dies', async () => {
    const mirror = await formatted(flags);
    const [primary, filling] = mirror.disks;
    const part = { at: FAR + 2 * BLOCK + 512, data: randomBytes(512) };
    const client = await mirror.connect();
    await client.write(part.at, part.data).finally(() => client.close());
    await mirror.do('recovery', 'pause', 'm');
    const old = contentOf(primary);
    const expected = Buffer.from(old);
    for (let at = 0; at < SIZE_BYTES; at += 512) {
      const sector = (bytes: Buffer) => bytes.subarray(at, at + 512);
      if (!sector(old).equals(sector(contentOf(filling)))) sector(expected).fill(0);
    }
    expect(expected.equals(old)).toBe(false);
    await primary.unplug();
    await mirror.write(FAR + REGION_BYTES);
    expected.set(mirror.written.get(FAR + REGION_BYTES), FAR + REGION_BYTES);
    expect((await mirror.read()).equals(expected), 'reads').toBe(true);
    await mirror.do('backup', 'create', 'm', 'backups');
    await mirror.do('backup', 'restore', 'backups', 'restored');
    expect(fs.readFileSync(`${mirror.directory}/restored`).equals(expected), 'backup').toBe(true);
    await mirror.do('leg', 'remove', 'm', '0', '--yes');
    expect((await mirror.read()).equals(expected), 'reads of the next table').toBe(true);
    await mirror.run('check', 'm');
    await mirror.do('recovery', 'resume', 'm');
    await until('zeroes on the disk', () => contentOf(filling).equals(expected));
    await mirror.expectCleanEnd([filling]);
  });

  test('is degraded while the filling disk is unplugged, until that has what it has missed', async () => {
    const mirror = await formatted(flags);
    const [, filling] = mirror.disks;
    await filling.unplug();
    await mirror.write(FAR + REGION_BYTES);
    expect((await mirror.status()).health).toBe('degraded');
    filling.plug();
    await mirror.do('wait', 'm', '--until', 'redundant', '--timeout', '20');
    await mirror.expectFilling();
    await mirror.expectData(contentOf(filling));
    await mirror.expectCleanEnd();
  });

  test.each([2, 3])(
    'keeps its data on %i legs when the power fails during the fill',
    async (legs) => {
      const mirror = await formatted(flags, legs);
      await reboot(...mirror.disks);
      await mirror.activate();
      // The journal knows that no write was under way.
      expect((await mirror.status()).health).toBe(flags.length > 0 ? 'ok' : 'degraded');
      await mirror.expectData();
      await mirror.expectCleanEnd();
    },
  );

  test('serves its data from the filling disk alone after the power has failed', async () => {
    const mirror = await formatted(flags);
    const [primary, filling] = mirror.disks;
    await reboot(primary, filling);
    await primary.unplug();
    await mirror.activate();
    await mirror.expectData();
  });
});

describe('with checksums, a disk that is late after a power failure', () => {
  /** The second disk was added to a full mirror, whose files were then deleted, except for a few. */
  async function afterFstrim(): Promise<UsedMirror> {
    const mirror = await UsedMirror.on([usedDisk()], '--checksums');
    const client = await mirror.connect();
    await client.write(0, randomBytes(SIZE_BYTES)).finally(() => client.close());
    await mirror.do('deactivate', 'm');
    await mirror.activate();
    await mirror.add(usedDisk());
    await mirror.format();
    return mirror;
  }

  async function startWithout(mirror: UsedMirror, late: ModelDisk): Promise<void> {
    await reboot(...mirror.disks);
    await late.unplug();
    await mirror.activate();
  }

  const meanwhile: Record<string, (mirror: UsedMirror) => Promise<unknown>> = {
    nothing: async () => {},
    reads: (mirror) => mirror.expectData(),
    'a restart': async (mirror) => {
      await mirror.run('deactivate', 'm', '--yes');
      await mirror.activate();
    },
    'writes and another power failure': async (mirror) => {
      for (let round = 0; round < 10; round += 1) {
        await mirror.write(...[0, 2, 4, 6, 8, 10].map((region) => (region + round) * REGION_BYTES));
        await pass(1000);
      }
      await reboot(mirror.disks[1]);
      await mirror.activate('--degraded', 'yes');
    },
    'a write to a part of a block': async (mirror) => {
      const client = await mirror.connect();
      await client.write(FAR + BLOCK, Buffer.alloc(512, 1)).finally(() => client.close());
    },
  };

  test.each([
    [0, 'nothing'],
    [1, 'nothing'],
    [0, 'reads'],
    [0, 'a restart'],
    [0, 'writes and another power failure'],
    [0, 'a write to a part of a block'],
  ])('is not held over free space: leg %i, after %s', async (leg, what) => {
    const mirror = await afterFstrim();
    await pass(20_000);
    await startWithout(mirror, mirror.disks[leg]);
    await meanwhile[what](mirror);
    mirror.disks[leg].plug();
    await mirror.expectCleanEnd();
  });

  test('is not held if the power fails as soon as the new disk counts', async () => {
    const mirror = await afterFstrim();
    await startWithout(mirror, mirror.disks[0]);
    await mirror.write(FAR + REGION_BYTES);
    mirror.disks[0].plug();
    await mirror.expectCleanEnd();
  });

  test('is not held over free space that the new disk has lost with its cache', async () => {
    const mirror = await afterFstrim();
    await mirror.do('recovery', 'throttle', 'm', '128k/s');
    // Clients keep the checksums of marked regions being stored, and need no flush for that.
    const client = await mirror.connect();
    const sums = fileAt(`${mirror.stateDir}/m.sums`);
    await client.write(0, mirror.written.get(0));
    const before = sums.writeCount;
    await pass(3000);
    await until('stored sums', () => sums.writeCount > before);
    await startWithout(mirror, mirror.disks[0]);
    await mirror.write(FAR + REGION_BYTES);
    mirror.disks[0].plug();
    await mirror.expectCleanEnd();
  });

  test('heals a block that it alone has, and that was written beside free space', async () => {
    const mirror = await afterFstrim();
    await pass(20_000);
    const [old, added] = mirror.disks;
    await reboot(old, added);
    await old.unplug();
    added.medium.write(Buffer.alloc(BLOCK, 1), FAR, false);
    await mirror.activate();
    await mirror.write(FAR + BLOCK);
    old.plug();
    await mirror.do('recovery', 'throttle', 'm', '100%');
    await mirror.inSync();
    for (const disk of mirror.disks) await mirror.expectData(contentOf(disk));
  });
});

test('after a crash, the prompts about undecided blocks do not name free space', async () => {
  const mirror = await formatted(['--checksums']);
  await mirror.write(0, SIZE_BYTES / 2, FAR);
  await reboot();
  for (const [leg, disk] of mirror.disks.entries()) disk.plug(mirror.legs[leg]);
  const expectOnlyData = async (): Promise<void> => {
    for (const line of ['leg remove m 1', 'set m checksums=off']) {
      const { stderr } = await mirror.run(...line.split(' '));
      // Four regions have data.
      expect(stderr, line).toMatch(/only \/dev\/sdb may have the right data of (\d\d|128) KiB/);
    }
  };
  await expectOnlyData();
  await mirror.activate();
  await expectOnlyData();
});

test('after a crash, turning checksums off prompts although the disks have other names', async () => {
  const mirror = await formatted(['--checksums']);
  await reboot();
  mirror.disks[0].plug('/dev/sdc');
  mirror.disks[1].plug('/dev/sdd');
  const { stderr } = await mirror.run('set', 'm', 'checksums=off');
  expect(stderr).toMatch(/only \/dev\/sdd may have the right data .*\[CONFIRMATION_NEEDED\]/);
});

test('leg replace keeps the old disk until the new one is equal in free space, too', async () => {
  const mirror = await formatted();
  await mirror.expectCleanEnd();
  await mirror.do('recovery', 'throttle', 'm', '32k/s');
  const next = usedDisk();
  await mirror.do('leg', 'replace', 'm', '1', next.path, '--yes');
  await mirror.free(REGION_BYTES, FAR - REGION_BYTES);
  await pass(15_000);
  const { legs, inSyncRegions, regionCount } = await mirror.status();
  expect([legs.length, inSyncRegions < regionCount]).toEqual([3, true]);
  await mirror.expectData(contentOf(next));
  await mirror.expectCleanEnd([mirror.disks[0], next]);
  expect((await mirror.status()).legs).toHaveLength(2);
});

test.each(['leg remove m 0 --yes', 'leg set m 1 --primary'])(
  '%s waits until a restart cannot show what the filling disk had before',
  async (line) => {
    const mirror = await formatted();
    const refused = await mirror.run(...line.split(' '));
    expect(refused.stderr).toMatch(/\[LEG_NEEDED\].* mirrorctl wait m --until in-sync$/);
    const content = await mirror.read();
    await mirror.do('recovery', 'throttle', 'm', '100%');
    await mirror.do('wait', 'm', '--until', 'in-sync');
    await mirror.do(...line.split(' '));
    await mirror.do('deactivate', 'm');
    await mirror.activate();
    expect((await mirror.read()).equals(content)).toBe(true);
  },
);

describe('if the primary is missing after a restart', () => {
  /** What reads must return: zeroes where the filling disk still has its own content. */
  function withoutForeignBytes({ disks: [primary, filling] }: UsedMirror): Buffer {
    const [expected, own] = [Buffer.from(contentOf(primary)), contentOf(filling)];
    for (let at = 0; at < SIZE_BYTES; at += 512) {
      const sector = expected.subarray(at, at + 512);
      if (!sector.equals(own.subarray(at, at + 512))) sector.fill(0);
    }
    expect(expected.equals(contentOf(primary))).toBe(false);
    return expected;
  }

  test.each([
    ['a deactivation', '--no-checksums'],
    ['a deactivation', '--checksums'],
    ['a crash', '--checksums'],
  ])(
    'free space reads as zeroes after %s with %s, and a write into it is kept',
    async (end, flag) => {
      const mirror = await formatted([flag]);
      await mirror.do('recovery', 'pause', 'm');
      const client = await mirror.connect();
      await client.write(FAR + 2 * BLOCK + 512, randomBytes(512));
      await client.flush().finally(() => client.close());
      await (end === 'a crash' ? mirror.kill() : mirror.do('deactivate', 'm'));
      const expected = withoutForeignBytes(mirror);
      await mirror.disks[0].unplug();
      await mirror.activate('--read-only');
      expect((await mirror.read()).equals(expected), 'read-only').toBe(true);
      await mirror.do('deactivate', 'm');
      await mirror.activate('--read-write');
      expect((await mirror.read()).equals(expected), 'reads').toBe(true);
      await mirror.do('recovery', 'throttle', 'm', '100%');
      await until('zeroes on the disk', () => contentOf(mirror.disks[1]).equals(expected));
      await poll(() => storedState(fs, mirror.stateDir).foreign).toBeUndefined();
    },
  );

  test('files that a rescue system has stored in free space after a crash are not zeroed', async () => {
    const mirror = await formatted(['--checksums']);
    await mirror.do('recovery', 'pause', 'm');
    // The crash leaves the superblock undecided, so a change there does not stop the healing.
    await mirror.write(0);
    await mirror.kill();
    await mirror.disks[0].unplug();
    const [file, at] = [randomBytes(BLOCK), FAR + 2 * BLOCK];
    for (const offset of [0, at]) mirror.disks[1].medium.bytes.set(file, offset);
    await mirror.activate();
    await mirror.do('recovery', 'throttle', 'm', '100%');
    await pass(5000);
    expect(
      contentOf(mirror.disks[1])
        .subarray(at, at + BLOCK)
        .equals(file),
    ).toBe(true);
  });
});

test('an inactive mirror keeps its primary during the fill, too', async () => {
  const mirror = await formatted();
  await mirror.do('deactivate', 'm');
  const refused = await mirror.run('leg', 'remove', 'm', '0', '--yes');
  expect(refused.stderr).toMatch(/\[LEG_NEEDED\].* mirrorctl activate m /);
  await mirror.activate();
  await mirror.expectCleanEnd();
  await mirror.do('deactivate', 'm');
  await mirror.do('leg', 'remove', 'm', '0', '--yes');
});

test('leg fail takes a dying primary out during the fill', async () => {
  const mirror = await formatted();
  await mirror.do('leg', 'fail', 'm', '0', '--yes');
  await mirror.do('leg', 'remove', 'm', '0', '--yes');
  await mirror.expectCleanEnd([mirror.disks[1]]);
});

test('a leg that is added during the fill is not called complete before it has the data', async () => {
  const mirror = await formatted();
  const added = usedDisk();
  await mirror.do('leg', 'add', 'm', added.path, '--yes');
  await pass(3000);
  expect(await mirror.status()).toMatchObject({ health: 'degraded', verdict: { legs: [0, 1] } });
  await mirror.expectCleanEnd([...mirror.disks, added]);
});

test('a backup from the time of the fill is rolled back onto the filling leg, too', async () => {
  const mirror = await formatted();
  await mirror.do('backup', 'create', 'm', 'backups');
  const [saved, content] = [new Map(mirror.written), await mirror.read()];
  await mirror.write(FAR);
  await mirror.do('backup', 'rollback', 'm', 'backups', '--yes');
  mirror.written = saved;
  expect(mirror.disks.map((disk) => contentOf(disk).equals(content))).toEqual([true, true]);
  await mirror.expectCleanEnd();
});

test('the next backup has the free space of a filling leg that has taken over', async () => {
  const mirror = await formatted();
  await mirror.do('backup', 'create', 'm', 'backups');
  await mirror.disks[0].unplug();
  await mirror.write(FAR);
  await mirror.do('backup', 'create', 'm', 'backups');
  await mirror.do('backup', 'restore', 'backups', 'restored');
  expect(fs.readFileSync(`${mirror.directory}/restored`).equals(await mirror.read())).toBe(true);
});

test('legs that are imported during the fill have all data', async () => {
  const mirror = await formatted();
  await mirror.do('deactivate', 'm');
  fs.rmSync(mirror.stateDir, { recursive: true });
  await mirror.do('import', 'm', ...mirror.legs.toReversed(), '--yes');
  await mirror.activate();
  await mirror.expectData();
  await mirror.run('check', 'm');
  expect((await mirror.status()).health).not.toBe('ok');
  await mirror.run('check', 'm', '--repair', '--from', '0', '--yes');
  await mirror.expectCleanEnd();
});

test('with a log in etcd, a discard excuses no leg', async () => {
  const served = [await serveSharedLeg('a', SIZE_BYTES), await serveSharedLeg('b', SIZE_BYTES)];
  const uris = served.map(({ uri }) => uri);
  const mirror = new ModelMirror(scratchDirectory(), uris);
  await mirror.do('create', 'm', ...uris, '--log', ETCD, '--region-size', '32k', '--yes');
  await mirror.activate();
  await mirror.inSync();
  await mirror.do('leg', 'fail', 'm', '1');
  const client = await mirror.connect();
  await client.write(FAR, Buffer.alloc(REGION_BYTES, 1)).finally(() => client.close());
  await mirror.do('recovery', 'pause', 'm');
  await mirror.do('leg', 'clear', 'm', '1');
  await pass(2000);
  await mirror.free(0, SIZE_BYTES);
  await pass(2000);
  const { health, legs } = await mirror.status();
  expect([health, legs[1].unconfirmedRegions]).toEqual(['degraded', 0]);
  await mirror.do('recovery', 'resume', 'm');
  await poll(async () => (await mirror.status()).health).toBe('ok');
});
