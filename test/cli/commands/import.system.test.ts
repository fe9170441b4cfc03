/** `import --lvm`: creates a definition from the physical volumes of an LVM mirror. */
import fs from 'node:fs';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { lvmImage, withMissingVolume } from '../../forensics/log/lvm-fixtures.ts';
import { LogBench } from '../log-bench.ts';

const MIB = 1 << 20;

let bench: LogBench;
beforeEach(() => {
  bench = new LogBench();
});
afterEach(() => bench.remove());

/** Has the size of LVM's volume, without the data of the legs, which these tests do not read. */
function volume(disk: string, image: Uint8Array): void {
  fs.truncateSync(bench.write(`${disk}.img`, image.subarray(0, MIB + 65536)), image.length);
}

function volumes(session: string, disks = ['vda', 'vdb', 'vdc', 'vdd']): string[] {
  for (const disk of disks) volume(disk, lvmImage(session, disk));
  return disks.map((disk) => `${disk}.img`);
}

const definition = (name: string) =>
  JSON.parse(fs.readFileSync(bench.at(`state/${name}.json`), 'utf8'));

describe('import', () => {
  test('creates a definition with LVM’s leg offsets and a copy of the log', async () => {
    const pvs = volumes('lvm-dirtycrash');
    const before = pvs.map((name) => fs.statSync(bench.at(name)).mtimeMs);
    const { code, out } = await bench.run('import', 'home', '--lvm', ...pvs);
    expect(code).toBe(0);
    expect(out).toContain('home: vg/lv, metadata version 3, 6 MiB, 96 regions of 64 KiB');
    expect(out).toContain(
      `home: read-only: 3 of 96 regions (192 KiB) are read from ${bench.at('vda.img')} only`,
    );
    expect(out).toMatch(/next: mirrorctl activate home --detach$/m);
    expect(definition('home')).toMatchObject({
      ...{ sizeBytes: 6 * MIB, regionSizeBytes: 65536, source: 0, readOnly: true },
      legs: [
        { path: bench.at('vda.img'), offsetBytes: MIB },
        { path: bench.at('vdb.img'), offsetBytes: MIB },
      ],
      log: { type: 'disk', path: bench.at('state/home.log'), ours: true },
    });
    const log = lvmImage('lvm-dirtycrash', 'vdc').subarray(MIB, MIB + 1536);
    expect(bench.read('state/home.log')).toEqual(log);
    expect(pvs.map((name) => fs.statSync(bench.at(name)).mtimeMs)).toEqual(before);
    const { report } = await bench.json('dump', 'home');
    expect(report).toMatchObject({
      ...{ dirtyRegions: 3, mirrorSizeBytes: 6 * MIB },
      mirrorctlOnResume: expect.stringMatching(
        /^copies nothing, because the mirror is read-only: reads 3 regions .* only$/,
      ),
    });
    const { attention } = JSON.parse((await bench.run('status', 'home', '--json')).out).mirrors[0];
    expect(attention).toEqual({
      status: `read-only: 192 KiB (3 regions) are out of sync and read from ${bench.at('vda.img')} only: the log says so`,
      action: 'to copy them: mirrorctl activate home --read-write --detach',
    });
  });

  test('accepts the physical volumes in any order', async () => {
    const pvs = volumes('lvm-disk', ['vdc', 'vdb', 'vda']);
    await bench.run('import', 'home', '--lvm', ...pvs);
    expect(definition('home').legs[0].path).toBe(bench.at('vda.img'));
  });
});

describe('import of incomplete or mirrored data', () => {
  test('uses the newest metadata if the volumes disagree', async () => {
    const pvs = volumes('lvm-disk', ['vdc', 'vda', 'vdb']);
    const image = lvmImage('lvm-disk', 'vdc');
    new DataView(image.buffer).setBigUint64(4096 + 40, 2048n, true);
    volume('vdc', image);
    const { out } = await bench.run('import', 'home', '--lvm', ...pvs);
    expect(out).toContain('metadata version 3');
  });

  test('uses the newest readable metadata and warns if the headers are lost', async () => {
    for (const disk of ['vda', 'vdb', 'vdc']) {
      const image = lvmImage('lvm-disk', disk);
      image.fill(0, 4096, 4608);
      volume(disk, image);
    }
    const { out } = await bench.run('import', 'home', '--lvm', 'vda.img', 'vdb.img', 'vdc.img');
    expect(out).toContain('metadata version 3');
    expect(out).toContain('warning: LVM’s current metadata is unreadable');
  });

  /** Replaces text in the current metadata, and leaves its checksum. */
  function damage(disk: string, image: Uint8Array, from: string, to: string): void {
    const area = Buffer.from(image.buffer, 4096);
    area.write(to, area.indexOf(from, Number(area.readBigUInt64LE(40))));
    volume(disk, image);
  }

  test('prefers metadata whose checksum is right', async () => {
    const pvs = volumes('lvm-disk');
    damage('vda', lvmImage('lvm-disk', 'vda'), 'pe_start = 2048', 'pe_start = 2040');
    const { out } = await bench.run('import', 'home', '--lvm', ...pvs);
    expect(definition('home').legs[0].offsetBytes).toBe(MIB);
    expect(out).not.toContain('warning');
  });

  test.each([
    ['has a wrong checksum', 'device = "/dev/vda', 'device = "/dev/vdx'],
    ['cannot be parsed', 'physical_volumes {', 'physical_volumes ?'],
  ])('warns, and refuses writes, if the newest metadata %s', async (_, from, to) => {
    const pvs = volumes('lvm-disk', ['vda', 'vdb', 'vdc']);
    for (const disk of ['vdb', 'vdc']) {
      damage(disk, withMissingVolume(lvmImage('lvm-disk', disk), 'pv0'), from, to);
    }
    const warning = 'version 4 of LVM’s metadata is damaged';
    const { code, aside } = await bench.run('import', 'home', '--read-write', '--lvm', ...pvs);
    expect([code, aside]).toEqual([65, expect.stringContaining(warning)]);
    expect((await bench.run('import', 'home', '--lvm', ...pvs)).out).toContain(warning);
  });

  test('combines both copies of a mirrored log', async () => {
    const pvs = volumes('lvm-mirrored');
    const image = lvmImage('lvm-mirrored', 'vdd');
    image[MIB + 1024] = 0xfe;
    volume('vdd', image);
    const { out } = await bench.run('import', 'home', '--lvm', ...pvs);
    expect(out).toContain('1 of 64 regions');
  });
});

describe('import of what survives', () => {
  /** The volume that failed keeps the metadata from before. */
  function volumesAfterFailure(failed: string, pv: string): string[] {
    const pvs = volumes('lvm-disk', ['vda', 'vdb', 'vdc']);
    for (const disk of ['vda', 'vdb', 'vdc'].filter((one) => one !== failed)) {
      volume(disk, withMissingVolume(lvmImage('lvm-disk', disk), pv));
    }
    return pvs;
  }

  test('a leg that LVM recorded as failed is not the source, and check compares it', async () => {
    const pvs = volumesAfterFailure('vda', 'pv0');
    volume('vda', lvmImage('lvm-disk', 'vda').fill(0x11, MIB, MIB + 512));
    const { out } = await bench.run('import', 'home', '--lvm', ...pvs);
    expect(out).toContain('warning: LVM recorded leg 0 as failed');
    expect(out).toContain(`96 regions (6 MiB) are read from ${bench.at('vdb.img')} only`);
    expect(definition('home')).toMatchObject({ source: 1, legs: [{ stage: 'joining' }, {}] });
    const { tally } = JSON.parse((await bench.run('check', 'home', '--json')).out);
    expect(tally).toMatchObject({ compared: 96, different: 1 });
  });

  test('a failed leg is refused as the only one, with its offset', async () => {
    const pvs = volumesAfterFailure('vda', 'pv0').filter((pv) => pv !== 'vdb.img');
    const { code, aside } = await bench.run('import', 'home', '--lvm', ...pvs);
    expect([code, aside]).toEqual([65, expect.stringMatching(/as failed.*from byte 1048576/)]);
  });

  test('a log that is missing, or that LVM recorded as failed, is not used', async () => {
    const pvs = volumesAfterFailure('vdc', 'pv2');
    for (const [name, given] of Object.entries({ failed: pvs, absent: pvs.slice(0, 2) })) {
      const { out } = await bench.run('import', name, '--lvm', ...given);
      expect(out).toContain('warning: the log is missing or has failed');
      expect(definition(name)).toMatchObject({ log: { type: 'core' }, readOnly: true });
      await bench.run('remove', name, '--yes');
    }
  });

  test('one leg is enough', async () => {
    const { out } = await bench.run('import', 'home', '--lvm', ...volumes('lvm-disk', ['vdb']));
    expect(out).toMatch(/warning: leg 0 is missing: .*which was \/dev\/vda/);
    const { code, aside } = await bench.run('activate', 'home', '-n');
    expect([code, aside]).toEqual([0, expect.stringContaining(`${bench.at('vdb.img')} only`)]);
  });

  test('a volume without metadata is identified by its label', async () => {
    const pvs = volumes('lvm-disk');
    volume('vdc', lvmImage('lvm-disk', 'vdc').fill(0, 4096, MIB));
    const { out } = await bench.run('import', 'home', '--lvm', ...pvs);
    expect(out).toContain(`log: copy of ${bench.at('vdc.img')}`);
  });

  test('two images of one volume are refused, because one may be older', async () => {
    const pvs = volumes('lvm-disk');
    volume('old', lvmImage('lvm-disk', 'vda'));
    const { aside } = await bench.run('import', 'home', '--lvm', ...pvs, 'old.img');
    expect(aside).toContain('are the same physical volume');
  });
});

describe('import options and warnings', () => {
  test('--read-write creates a writable mirror', async () => {
    const words = ['import', 'home', '--lvm', '--read-write', ...volumes('lvm-dirtycrash')];
    expect((await bench.run(...words)).out).toContain('3 of 96 regions (192 KiB) will be copied');
    expect(definition('home').readOnly).toBe(false);
  });

  test('with --read-write and a core log, the first activation asks before it copies', async () => {
    const disks = ['vda', 'vdb', 'vdc', 'vdd'];
    // The legs begin after 1 MiB.
    for (const disk of disks) {
      bench.write(`${disk}.img`, lvmImage('lvm-core', disk).fill(1, MIB, MIB + 1));
    }
    const pvs = disks.map((disk) => `${disk}.img`);
    expect((await bench.run('import', 'c', '--lvm', '--read-write', ...pvs)).code).toBe(0);
    expect((await bench.run('activate', 'c', '-n')).aside).toMatch(
      /leg \S+ holds .*, which will be overwritten/,
    );
  });

  test('a core log causes a warning', async () => {
    const core = await bench.run('import', 'c', '--lvm', ...volumes('lvm-core'));
    expect(core.out).toContain('LVM used a core log');
    expect(definition('c').log).toEqual({ type: 'core' });
  });

  test('a mirror created with --nosync causes a warning', async () => {
    const words = ['import', 'n', '--lvm', '--lv', 'ns', ...volumes('lvm-inactive')];
    expect((await bench.run(...words)).out).toContain('never synchronized the legs');
  });

  test('-n changes nothing', async () => {
    const { code, out } = await bench.run('import', 'home', '--lvm', '-n', ...volumes('lvm-disk'));
    expect([code, out]).toEqual([0, expect.stringContaining('nothing was changed')]);
    expect(fs.existsSync(bench.at('state'))).toBe(false);
  });
});

describe('import refuses', () => {
  test.each([
    { session: 'lvm-disk', disks: ['vdc'], words: [], code: 65, says: 'add that physical volume' },
    {
      session: 'lvm-disk',
      disks: ['vda', 'vdb'],
      words: ['--read-write'],
      code: 65,
      says: 'omit --read-write',
    },
    { session: 'lvm-disk', disks: ['vda'], words: ['--lv', 'x'], code: 65, says: 'no mirror x' },
    { session: 'lvm-inactive', disks: ['vda'], words: [], code: 65, says: 'choose one' },
    { session: 'lvm-raid1', disks: ['vda'], words: ['--read-write'], code: 77, says: 'only reads' },
  ])('$session with $disks $words: $says', async ({ session, disks, words, code, says }) => {
    const ran = await bench.run('import', 'home', '--lvm', ...words, ...volumes(session, disks));
    expect([ran.code, ran.aside]).toEqual([code, expect.stringContaining(says)]);
    expect(fs.existsSync(bench.at('state/home.json'))).toBe(false);
    expect(fs.existsSync(bench.at('state/home.log'))).toBe(false);
  });

  test('volumes of different groups, and files that are not physical volumes', async () => {
    bench.write('other.img', lvmImage('lvm-core', 'vda'));
    const pvs = volumes('lvm-disk');
    const { aside } = await bench.run('import', 'home', '--lvm', 'other.img', ...pvs);
    expect(aside).toContain('different volume groups');
    bench.write('zero.img', new Uint8Array(MIB));
    expect((await bench.run('import', 'home', '--lvm', 'zero.img')).aside).toContain(
      '[LVM_NOT_FOUND]',
    );
  });

  test('the name of an existing mirror, before writing anything', async () => {
    const pvs = volumes('lvm-disk');
    await bench.run('import', 'home', '--lvm', ...pvs);
    const log = bench.read('state/home.log');
    expect((await bench.run('import', 'home', '--lvm', ...pvs)).code).toBe(73);
    expect(bench.read('state/home.log')).toEqual(log);
  });

  test('contents that are not a log, and leaves no files behind', async () => {
    const pvs = volumes('lvm-disk');
    const image = lvmImage('lvm-disk', 'vdc');
    image.fill(0x41, MIB, MIB + 4096);
    volume('vdc', image);
    expect((await bench.run('import', 'home', '--lvm', ...pvs)).aside).toContain('not a dirty log');
    expect(fs.existsSync(bench.at('state'))).toBe(false);
  });

  test('to run without --lvm', async () => {
    expect((await bench.run('import', 'home', 'x.img')).code).toBe(64);
  });
});
