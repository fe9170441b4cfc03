import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { ByteRange } from '../../../src/core/byte-ranges.ts';
import { lvmCrc } from '../../../src/forensics/foreign/lvm-volume.ts';
import { findImageOwners } from '../../../src/mirror/affected-files/image-owners.ts';
import { formatOwners } from '../../../src/mirror/affected-files/owner-report.ts';
import type { Programs } from '../../../src/mirror/affected-files/run-program.ts';
import { noFuse } from '../../end-to-end/support/no-fuse.ts';
import { describeUnless, missing } from '../../io/scratch-devices.ts';
import { overwrite } from '../../overwrite-file.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import {
  blankImage,
  MIB,
  makeExt,
  makeTree,
  noImageTools,
  photoDisk,
  placeOf,
  run,
  SEARCH_PATH,
} from './disk-images.ts';

const PROGRAMS: Programs = { searchPath: SEARCH_PATH, limit: new AbortController().signal };
const WHOLE = { offset: 0, length: 8 * MIB };
const sectorAt = (offset: number): ByteRange => ({ offset, length: 512 });

let directory = '';
beforeEach(() => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), 'owners-'));
});
afterEach(() => fs.rmSync(directory, { recursive: true }));

async function reportOf(
  file: string,
  ranges: readonly ByteRange[],
  programs = PROGRAMS,
  isLive = false,
) {
  const fd = fs.openSync(file, 'r');
  const image = { fd, offsetBytes: 0, sizeBytes: fs.statSync(file).size, isLive };
  return await findImageOwners(programs, image, ranges).finally(() => fs.closeSync(fd));
}

const linesOf = async (file: string, ...ranges: ByteRange[]) =>
  formatOwners(await reportOf(file, ranges));

function fileSystem(tree: string, ...options: string[]): string {
  const image = blankImage(path.join(directory, 'fs.img'), WHOLE.length);
  makeExt(image, WHOLE, tree, ...options);
  return image;
}

describeUnless(noImageTools)('partitions', () => {
  test('a range over an MBR with logical partitions names each part, with its content', async () => {
    const image = blankImage(path.join(directory, 'mbr.img'), 16 * MIB);
    const table = '2048,2048\n4096,,E\n6144,2048\n10240,2048\n14336,8192\n';
    run('sfdisk', ['-q', image], `label: dos\n${table}`);
    const swap = blankImage(path.join(directory, 'swap'), MIB);
    run('mkswap', [swap]);
    overwrite(image, 5 * MIB, fs.readFileSync(swap));
    makeExt(image, { offset: 7 * MIB, length: 4 * MIB }, makeTree(directory, ['a b']));
    expect(await linesOf(image, { offset: 0, length: 7 * MIB }, placeOf(image, 0))).toEqual([
      'partition 7, /a b',
      'partition table',
      'space outside the partitions',
      'partition 1',
      'partition 5',
      'partition 6, swap',
    ]);
  });

  test.each([
    ['g', 512],
    ['g', 4096],
    ['o', 4096],
  ])("the table of fdisk's command %s is read with sectors of %i bytes", async (kind, sector) => {
    const image = blankImage(path.join(directory, 'disk.img'), 12 * MIB);
    const primary = kind === 'o' ? 'p\n' : '';
    run('fdisk', ['-b', String(sector), image], `${kind}\nn\n${primary}3\n${MIB / sector}\n\nw\n`);
    makeExt(image, { offset: MIB, length: 8 * MIB }, makeTree(directory, ['a']));
    expect(await linesOf(image, placeOf(image, 0))).toEqual(['partition 3, /a']);
  });

  test.each([
    ['header', 512 + 72],
    ['entry', 1024 + 32],
  ])('the second copy of a GPT is used if the %s of the first one is damaged', async (_, at) => {
    const image = blankImage(path.join(directory, 'gpt.img'), 4 * MIB);
    run('sfdisk', ['-q', image], 'label: gpt\nstart=2048,size=2048,name="my\\x0adata"\n');
    overwrite(image, at, Buffer.from('damage'));
    expect(await linesOf(image, sectorAt(MIB), sectorAt(4 * MIB - 512))).toEqual([
      "partition 1 'my\\ndata'",
      'partition table',
    ]);
  });

  test('unused entries in the table of a logical partition may hold any bytes', async () => {
    const image = blankImage(path.join(directory, 'mbr.img'), 8 * MIB);
    run('sfdisk', ['-q', image], 'label: dos\n2048,,E\n4096,2048\n8192,2048\n');
    overwrite(image, MIB + 446 + 32, Buffer.alloc(32, 'text'));
    expect(await linesOf(image, sectorAt(2 * MIB), sectorAt(4 * MIB))).toEqual([
      'partition 5',
      'partition 6',
    ]);
  });

  test('the entries of a GPT occupy whole sectors', async () => {
    const image = blankImage(path.join(directory, 'gpt.img'), 4 * MIB);
    run('sfdisk', ['-q', image], 'label: gpt\ntable-length: 5\nstart=2048,size=2048\n');
    const ends = [
      { offset: 0, length: 2048 },
      { offset: 4 * MIB - 1536, length: 1536 },
    ];
    expect(await linesOf(image, ...ends)).toEqual(['partition table']);
  });

  test('data of unknown kind has no lines', async () => {
    const image = blankImage(path.join(directory, 'blank.img'), MIB);
    expect(await linesOf(image, sectorAt(0))).toEqual([]);
  });
});

describeUnless(noImageTools)('files', () => {
  test.each([
    ['ext2', '-t ext2 -b 1024'],
    ['ext3', '-t ext3 -b 2048'],
    ['ext4', '-b 4096'],
    ['ext4', '-b 4096 -O bigalloc -C 16384'],
  ])('each block of %s has an owner (%s)', async (type, options) => {
    const tree = makeTree(directory, ['home/a', 'b']);
    const lines = await linesOf(fileSystem(tree, ...options.split(' ')), WHOLE);
    const metadata = ['superblock', 'group descriptors', 'block bitmap', 'inode table'];
    expect(lines).toEqual(
      expect.arrayContaining([
        ...['/home/a', '/b', 'directory /', 'directory /home', `free space of ${type}`],
        ...metadata.map((part) => `${type} metadata: ${part}`),
        ...(type === 'ext2' ? [] : [`${type} journal`]),
      ]),
    );
    expect(lines.filter((line) => /^note|no name|^ext\d$/.test(line))).toEqual([]);
    // A file need not fill its last cluster.
    expect(lines.includes(`${type}, blocks of no file`)).toBe(options.includes('bigalloc'));
  });

  test('300 files in one range are all found, and 40 lines are shown', async () => {
    const names = Array.from({ length: 300 }, (_, number) => `f${number}`);
    const report = await reportOf(fileSystem(makeTree(directory, names)), [WHOLE]);
    const files = report.ranges[0]?.owners.filter(({ kind }) => kind === 'file') ?? [];
    expect(files.flatMap(({ paths }) => paths).sort()).toEqual(
      names.map((one) => `/${one}`).sort(),
    );
    expect(formatOwners(report).slice(40)).toEqual([expect.stringMatching(/^and 2\d\d more/)]);
  });

  test('hard links are listed, and a file without a name has its number', async () => {
    const tree = makeTree(directory, ['a', 'gone']);
    fs.linkSync(path.join(tree, 'a'), path.join(tree, 'b'));
    const image = fileSystem(tree);
    run('debugfs', ['-w', '-R', 'unlink gone', image]);
    expect(await linesOf(image, placeOf(image, 0), placeOf(image, 1))).toEqual([
      expect.stringMatching(/^\/[ab] \(also \/[ab]\)$/),
      expect.stringMatching(/^inode \d+, no name found$/),
    ]);
  });

  test('names stay text, and cannot pass for the line of another file', async () => {
    const forged = [12, 13, 14, 15, 16, 17, 18].map((inode) => `x\n${inode}\t`).join('/');
    const names = ['\x1b[2J\xff\xc3\xa4\r', 'debugfs: a\nb\n', `${forged}/etc`, 'plain'];
    const image = fileSystem(makeTree(directory, names));
    expect(await linesOf(image, ...names.map((_, number) => placeOf(image, number)))).toEqual([
      '/\\u001b[2J\\xffä\\u000d',
      '/debugfs: a\\nb\\n',
      `/${forged.replaceAll('\n', '\\n').replaceAll('\t', '\\t')}/etc`,
      '/plain',
    ]);
  });

  test('more files than icheck can find are all named, and directories are only counted', async () => {
    const names = Array.from({ length: 2400 }, (_, number) => `d${number % 60}/f${number}`);
    const image = blankImage(path.join(directory, 'fs.img'), 32 * MIB);
    const whole = { offset: 0, length: 32 * MIB };
    makeExt(image, whole, makeTree(directory, names));
    const lines = formatOwners(await reportOf(image, [whole]), false);
    expect(lines.slice(0, 2400).sort()).toEqual(names.map((one) => `/${one}`).sort());
    expect(lines[2400]).toBe('62 directories');
  });

  test('the outdated bitmaps of a mounted file system are no damage', async () => {
    const image = fileSystem(makeTree(directory, ['a']), '-b', '1024');
    run('debugfs', ['-w', '-R', 'feature needs_recovery', image]);
    const bitmap = Number(/Block bitmap at (\d+)/.exec(run('dumpe2fs', [image]))?.[1]);
    overwrite(image, bitmap * 1024, Buffer.alloc(1024));
    const before = fs.statSync(image).mtimeMs;
    const lines = formatOwners(await reportOf(image, [placeOf(image, 0)], PROGRAMS, true));
    expect([lines[0], lines.join().includes('damaged')]).toEqual(['/a', false]);
    expect(fs.statSync(image).mtimeMs).toBe(before);
  });

  test('a damaged bitmap does not make a file free space', async () => {
    const image = fileSystem(makeTree(directory, ['a']), '-b', '1024');
    const bitmap = Number(/Block bitmap at (\d+)/.exec(run('dumpe2fs', [image]))?.[1]);
    overwrite(image, bitmap * 1024, Buffer.alloc(1024));
    expect(await linesOf(image, placeOf(image, 0))).toEqual([
      '/a',
      expect.stringContaining('note: the file system may be damaged'),
    ]);
  });
});

describeUnless(noImageTools)('without an answer of debugfs the partition is named', () => {
  /** `script`: what stands in for debugfs; null: nothing. */
  async function linesWith(script: string | null, limit = PROGRAMS.limit): Promise<string[]> {
    for (const tool of ['blkid', 'dd', 'dumpe2fs', 'sleep']) {
      fs.symlinkSync(run('sh', ['-c', `command -v ${tool}`]).trim(), path.join(directory, tool));
    }
    if (script !== null) {
      fs.writeFileSync(path.join(directory, 'debugfs'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    }
    const image = photoDisk(directory, 'a.img');
    return formatOwners(
      await reportOf(image, [placeOf(image, 0)], { searchPath: directory, limit }),
    );
  }

  test.each([
    [null, 'debugfs is not installed (Debian: e2fsprogs)'],
    ['echo broken >&2; exit 1', 'debugfs failed: broken'],
  ])('script %s', async (script, reason) => {
    expect(await linesWith(script)).toEqual([
      'partition 1, ext4',
      `note: not all files are named: ${reason}`,
    ]);
  });

  test('it hangs', async () => {
    const [limit, started] = [new AbortController(), path.join(directory, 'started')];
    const lines = linesWith(`: > ${started}; exec sleep 600`, limit.signal);
    await vi.waitUntil(() => fs.existsSync(started), WAIT_LIMIT);
    limit.abort(new Error('too late'));
    expect(await lines).toEqual(['partition 1, ext4', 'note: not all files are named: too late']);
  });
});

describeUnless(noImageTools ?? noFuse ?? missing('qemu-nbd'))('volumes', () => {
  /** A physical volume whose extents of 1 MiB begin at 1 MiB. `vg/lv` has these, in this order. */
  function physicalVolume(extents: readonly number[], content: Buffer): string {
    const image = blankImage(path.join(directory, 'pv.img'), 12 * MIB);
    const id = 'abcdef-ghij-klmn-opqr-stuv-wxyz-012345';
    const label = Buffer.alloc(512);
    label.write('LABELONE\x01');
    label.write(`\x20\0\0\0LVM2 001${id.replaceAll('-', '')}`, 20);
    for (const [index, value] of [12 * MIB, MIB, 0, 0, 0, 4096, 8192].entries())
      label.writeUInt32LE(value, 64 + 8 * index);
    label.writeUInt32LE(lvmCrc(label.subarray(20)), 16);
    overwrite(image, 512, label);
    const segments = extents.map((extent, index) => {
      overwrite(image, (1 + extent) * MIB, content.subarray(index * MIB, (index + 1) * MIB));
      return `segment${index + 1} { start_extent = ${index} extent_count = 1 type = "striped" stripe_count = 1 stripes = ["pv0", ${extent}] }`;
    });
    const text = `vg {\nid = "${id}"\nseqno = 1\nextent_size = 2048
      physical_volumes { pv0 { id = "${id}" status = [] dev_size = 24576 pe_start = 2048 pe_count = 11 } }
      logical_volumes { lv { id = "${id}" status = ["VISIBLE"] ${segments.join('\n')} } } }`;
    overwrite(image, 4096 + 512, Buffer.from(text));
    return image;
  }

  test('a file is named in a logical volume whose extents are out of order', async () => {
    const content = fs.readFileSync(fileSystem(makeTree(directory, ['a', 'b'])));
    const image = physicalVolume([9, 4, 7, 0, 2, 1, 8, 5], content);
    expect(await linesOf(image, placeOf(image, 1))).toEqual(['volume vg/lv, /b']);
  });

  test('an encrypted volume says why its files are not named', async () => {
    const image = blankImage(path.join(directory, 'luks.img'), 4 * MIB);
    overwrite(image, 0, Buffer.from('LUKS\xba\xbe\0\x01', 'latin1'));
    expect(await linesOf(image, sectorAt(MIB))).toEqual([
      'crypto_LUKS',
      expect.stringContaining('is encrypted'),
    ]);
  });

  test.skipIf(missing('mkfs.btrfs'))('a file of btrfs is named in a partition', async () => {
    const inner = blankImage(path.join(directory, 'btrfs.img'), 120 * MIB);
    run('mkfs.btrfs', ['-q', '--rootdir', makeTree(directory, ['x/a', 'x/b']), inner]);
    const image = blankImage(path.join(directory, 'disk.img'), 130 * MIB);
    run('sfdisk', ['-q', image], 'label: dos\nstart=2048\n');
    run('dd', [`if=${inner}`, `of=${image}`, 'bs=1M', 'seek=1', 'conv=sparse,notrunc']);
    expect(await linesOf(image, placeOf(image, 1))).toEqual(['partition 1, /x/b']);
  });
});

describeUnless(noImageTools ?? missing('mkfs.xfs'))('XFS', () => {
  test('a clean log needs no replay, and so no root', async () => {
    const image = blankImage(path.join(directory, 'xfs.img'), 320 * MIB);
    const [source, prototype] = [makeTree(directory, ['a']), path.join(directory, 'prototype')];
    fs.writeFileSync(prototype, `-\n0 0\nd--755 0 0\nshop.db ---644 0 0 ${source}/a\n$\n`);
    run('mkfs.xfs', ['-q', '-p', prototype, image]);
    const lines = await linesOf(image, placeOf(image, 0), sectorAt(319 * MIB));
    expect(lines).toEqual(['/shop.db', 'free space of xfs']);
  });
});
