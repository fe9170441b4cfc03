/** Data that people bring: on a used disk, in an md array, in LVM's raid1, or on the disks of DRBD. */
import { execFileSync, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import koffi from 'koffi';
import { describe, expect, onTestFinished } from 'vitest';
import { recipeOf } from '../../cli/docs/documents.ts';
import { changeMember, drbdSuperblock } from '../../forensics/foreign/superblocks.ts';
import { lvmImage } from '../../forensics/log/lvm-fixtures.ts';
import { attachLoop, missing, noLoopDevices, testUnless } from '../../io/scratch-devices.ts';
import { turnIntoDisk } from '../../releases/stored-case.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import { KIB, MIB, memoryDirectory } from '../support/scratch-mirror.ts';

const test = testUnless(noLoopDevices ?? missing('sfdisk') ?? missing('mkfs.ext4'));

/** `files`: by their names. */
function bench(files: Record<string, Uint8Array>) {
  const directory = memoryDirectory();
  const at = (name: string) => path.join(directory, name);
  for (const [name, bytes] of Object.entries(files)) fs.writeFileSync(at(name), bytes);
  const mirror = new InProcessMirror(directory, []);
  const typeOf = (name: string) =>
    spawnSync('blkid', ['-p', '-o', 'value', '-s', 'TYPE', at(name)])
      .stdout.toString()
      .trim();
  const served = async (...words: string[]) => {
    await mirror.activate(...words);
    const client = await mirror.connect();
    const data = Buffer.from(await client.read(0, client.sizeBytes));
    client.close();
    return data;
  };
  const toDisks = (...names: string[]) => names.map((name) => turnIntoDisk(at(name), attachLoop));
  return { mirror, at, typeOf, served, toDisks, read: (name: string) => fs.readFileSync(at(name)) };
}

const blank = (bytes: number) => Buffer.alloc(bytes);
const pair = (session: string) => ({ a: lvmImage(session, 'vda'), b: lvmImage(session, 'vdb') });
const addEvents = (block: Buffer) => block.writeBigUInt64LE(block.readBigUInt64LE(200) + 9n, 200);

/** Leaves all signatures. */
function partition(file: string, input: string): void {
  const words = ['-q', '--no-reread', '-w', 'never', '-W', 'never', file];
  execFileSync('sfdisk', words, { input, stdio: 'pipe' });
}

function inPartition(file: string): void {
  fs.writeFileSync(file, Buffer.concat([blank(MIB), fs.readFileSync(file)]));
  partition(file, '2048,,');
}

/** Returns a function that tells whether one of the disks was closed by a process that could write to it. */
function watchLikeUdev(...disks: string[]): () => boolean {
  const IN_CLOSE_WRITE = 8;
  const libc = koffi.load('libc.so.6');
  const fd = libc.func('int inotify_init1(int)')(fs.constants.O_NONBLOCK);
  onTestFinished(() => fs.closeSync(fd));
  const watch = libc.func('int inotify_add_watch(int, const char *, uint32_t)');
  for (const disk of disks) watch(fd, disk, IN_CLOSE_WRITE);
  return () => libc.func('long read(int, void *, size_t)')(fd, Buffer.alloc(4096), 4096) > 0;
}

describe('create', () => {
  test('gives a used disk and an empty one of the same size a mirror of all data', async () => {
    const old = randomBytes(MIB);
    const { mirror, served, toDisks } = bench({ old, new: blank(MIB) });
    toDisks('old', 'new');
    await mirror.do('create', 'm', 'old', 'new');
    expect((await served()).equals(old)).toBe(true);
  });

  test('refuses a leg that would cut the source, unless a size is given', async () => {
    const { mirror } = bench({ old: randomBytes(2 * MIB), new: blank(MIB) });
    const { stderr } = await mirror.run('create', 'm', 'old', 'new', '--yes');
    expect(stderr).toMatch(/1 MiB of that would be cut off \[LEG_TOO_SMALL\].*--size 1048576$/m);
    await mirror.do('create', 'm', 'old', 'new', '--size', '1048576');
  });

  test('takes a smaller leg if the file system fits', async () => {
    const { mirror, at } = bench({ old: blank(4 * MIB), new: blank(3 * MIB) });
    execFileSync('mkfs.ext4', ['-q', '-O', '^has_journal', at('old'), '2M'], { stdio: 'pipe' });
    expect(await mirror.do('create', 'm', 'old', 'new')).toContain('m: 3 MiB');
  });

  test('counts the partitions of an MBR in the sectors of its disk', async () => {
    const { mirror, at } = bench({ old: blank(8 * MIB), new: blank(4 * MIB) });
    const disk = attachLoop(at('old'), '--sector-size', '4096');
    partition(disk, '256,,');
    expect((await mirror.run('create', 'm', disk, 'new')).stderr).toContain('LEG_TOO_SMALL');
  });

  test('advises --source first if the empty leg is named first', async () => {
    const { mirror, at } = bench({ old: randomBytes(MIB), new: blank(MIB) });
    const { stdout } = await mirror.run('create', 'm', 'new', 'old', '--json');
    expect(JSON.parse(stdout).error.hint).toMatch(new RegExp(`add --source ${at('old')};.*--yes$`));
  });

  test("mirrors the data of DRBD's disks, and removes their superblocks", async () => {
    // blkid looks for no RAID on a disk of the size of a floppy.
    const data = randomBytes(2 * MIB - 40 * KIB);
    const metadata = [blank(36 * KIB), drbdSuperblock(data.length, 40 * KIB)];
    const disk = (content: Buffer) => Buffer.concat([content, ...metadata]);
    const { mirror, served, typeOf, toDisks } = bench({
      a: disk(randomBytes(data.length)),
      b: disk(data),
    });
    toDisks('a', 'b');
    expect((await mirror.run('create', 'm', 'a', 'b')).stderr).toContain('add --source LEG');
    await mirror.do('create', 'm', 'a', 'b', '--source', 'b', '--yes');
    expect(typeOf('a')).toBe('drbd');
    expect((await served()).equals(data)).toBe(true);
    expect([typeOf('a'), typeOf('b')]).toEqual(['', '']);
  });

  test('advises no file in the place of a disk that is gone', async () => {
    const table = '0 8192 mirror core 1 1024 2 /dev/gone-1 0 /dev/gone-2 0';
    const { stderr } = await bench({}).mirror.run('create', 'm', '--from-table', table);
    expect(stderr).toMatch(/^(?!.*truncate).*gone-1 does not exist/s);
  });
});

describe('create --from-image', () => {
  const test = testUnless(noLoopDevices ?? missing('qemu-img'));
  const disk = Buffer.concat([randomBytes(MIB), blank(MIB), randomBytes(MIB)]);

  function withImage(format: string, files: Record<string, Uint8Array> = {}) {
    const made = bench({ raw: disk, ...files });
    execFileSync('qemu-img', ['convert', '-O', format, made.at('raw'), made.at('vm,1')]);
    const create = (...words: string[]) =>
      made.mirror.run('create', 'm', ...words, '--from-image', 'vm,1');
    return { ...made, create };
  }

  for (const format of ['qcow2', 'vmdk', 'vdi']) {
    test(`fills new legs from ${format}, and leaves the file as it is`, async () => {
      const { mirror, create, read, served } = withImage(format);
      const before = read('vm,1');
      expect((await create('a', 'b', '--progress', 'json')).stderr).toContain('"job":"image"');
      expect((await served()).equals(disk)).toBe(true);
      await mirror.inSync();
      expect([read('b').equals(disk), read('vm,1').equals(before)]).toEqual([true, true]);
    });
  }

  test('asks before it overwrites a disk, and keeps what is before the offset', async () => {
    const used = randomBytes(5 * MIB);
    const { create, read, served, toDisks } = withImage('qcow2', { a: used });
    toDisks('a');
    expect((await create('a@1M', 'b')).stderr).toMatch(/a holds data.*CONFIRMATION_NEEDED/);
    await create('a@1M', 'b', '--yes');
    expect((await served()).equals(disk)).toBe(true);
    expect(read('a').subarray(0, MIB).equals(used.subarray(0, MIB))).toBe(true);
  });

  test('refuses to write to a backing file, or to cut the disk', async () => {
    const { at, create } = withImage('qcow2');
    execFileSync('qemu-img', ['create', '-f', 'qcow2', '-b', 'raw', '-F', 'raw', at('vm,1')]);
    expect((await create('a', 'raw', '--yes')).stderr).toContain('LEG_GIVEN_TWICE');
    expect((await create('a', 'b', '--size', '2M')).stderr).toContain('omit --size');
  });

  for (const format of ['qcow2', 'vmdk', 'vdi']) {
    test(`asks before it copies an image of ${format} that lacks its end`, async () => {
      const { at, create } = withImage(format);
      fs.truncateSync(at('vm,1'), MIB);
      expect((await create('a', 'b')).stderr).toMatch(/is incomplete or damaged.*CONFIRMATION/);
      expect((await create('a', 'b', '--yes')).stdout).toContain('has a copy of the disk');
    });
  }

  test('foresees the copy to the other legs in a dry run', async () => {
    const { stdout } = await withImage('qcow2').create('a', 'b', '--dry-run');
    expect(stdout).toMatch(/\(3 MiB\) will be copied from \S+a:/);
  });

  test('says once that the image does not exist', async () => {
    const { stderr } = await bench({}).mirror.run('create', 'm', 'a', '--from-image', 'gone');
    expect(stderr).toMatch(/cannot read \S+gone: No such file or directory \[LEG_READ_FAILED/);
  });

  test('leaves nothing behind if the image is damaged', async () => {
    const { mirror, at, create } = withImage('qcow2');
    const compressed = ['-O', 'vmdk', '-o', 'subformat=streamOptimized'];
    execFileSync('qemu-img', ['convert', ...compressed, at('raw'), at('vm,1')]);
    const image = fs.readFileSync(at('vm,1'));
    fs.writeFileSync(at('vm,1'), image.fill(0xff, MIB / 2, MIB));
    expect((await create('a', 'b')).stderr).toMatch(/cannot copy .*no mirror was created/);
    expect([at('a'), at('b')].filter(fs.existsSync)).toEqual([]);
    expect((await mirror.run('status', 'm')).stderr).toContain('MIRROR_UNKNOWN');
  });
});

describe('import of md', () => {
  test('changes nothing until --read-write, and can be undone as it says', async () => {
    const files = pair('md-crash');
    const { mirror, served, read, typeOf } = bench(files);
    const isUntouched = () => read('a').equals(files.a) && read('b').equals(files.b);
    const plan = await mirror.do('import', 'm', 'b', 'a');
    expect(plan).toContain('4 of 30 regions');
    expect(plan).toContain('will look empty to installers');
    expect((await served()).equals(files.a.subarray(MIB))).toBe(true);
    await mirror.do('deactivate', 'm');
    expect(isUntouched()).toBe(true);
    await mirror.activate('--read-write');
    await mirror.inSync();
    expect([typeOf('a'), typeOf('b')]).toEqual(['', '']);
    expect(read('b').subarray(MIB).equals(files.a.subarray(MIB))).toBe(true);
    for (const verb of ['deactivate', 'remove']) await mirror.do(verb, 'm');
    for (const [line] of plan.matchAll(/dd if=.*/g))
      execFileSync('sh', ['-c', line], { stdio: 'pipe' });
    expect(read('a').equals(files.a)).toBe(true);
  });

  test('opens no member for writing before it takes it over, because udev would assemble the array', async () => {
    const { mirror, at, toDisks } = bench(pair('md-crash'));
    toDisks('a', 'b');
    const wasClosedAfterWriting = watchLikeUdev(at('a'), at('b'));
    await mirror.do('import', 'm', 'a', 'b', '--read-write', '--dry-run');
    await mirror.do('import', 'm', 'a', 'b');
    await mirror.do('activate', 'm', '--read-write', '--dry-run');
    await mirror.activate();
    await mirror.do('deactivate', 'm');
    expect(wasClosedAfterWriting()).toBe(false);
    await mirror.activate('--read-write');
    expect(wasClosedAfterWriting()).toBe(true);
  });

  test('never reads a stale member, and asks before it overwrites it', async () => {
    const { a, b } = pair('md-crash');
    b.set(randomBytes(MIB), 9 * MIB);
    const { mirror, served, read } = bench({ a, b: changeMember(b, addEvents) });
    const { stderr } = await mirror.run('import', 'm', 'a', 'b', '--read-write');
    expect(stderr).toMatch(/a has missed writes of the array.*CONFIRMATION_NEEDED/);
    await mirror.do('import', 'm', 'a', 'b', '--read-write', '--yes');
    expect((await served()).equals(b.subarray(MIB))).toBe(true);
    await mirror.inSync();
    expect(read('a').subarray(MIB).equals(b.subarray(MIB))).toBe(true);
  });

  test('is void once md has used a member again', async () => {
    const files = pair('md-crash');
    const { mirror, at, typeOf } = bench(files);
    await mirror.do('import', 'm', 'a', 'b');
    fs.writeFileSync(at('b'), changeMember(files.b, addEvents));
    const { stderr } = await mirror.run('activate', 'm', '--read-write', '--detach');
    expect(stderr).toMatch(/b is not as it was .*\[LEG_CHANGED\].*mirrorctl remove m/);
    expect(typeOf('a')).toBe('linux_raid_member');
  });

  test('continues a take-over that has failed halfway', async () => {
    const files = pair('md-metadata10');
    const { mirror, at, served, toDisks, typeOf } = bench(files);
    toDisks('a', 'b');
    const protect = (flag: string) => void execFileSync('blockdev', [flag, at('b')]);
    onTestFinished(() => protect('--setrw'));
    protect('--setro');
    const words = ['import', 'm', 'a', 'b', '--read-write'];
    expect((await mirror.run(...words)).stderr).toContain('cannot remove the signature of md');
    expect([typeOf('a'), typeOf('b')]).toEqual([
      expect.not.stringContaining('raid'),
      'linux_raid_member',
    ]);
    protect('--setrw');
    await mirror.do(...words);
    expect(typeOf('b')).not.toContain('raid');
    const data = await served();
    expect(data.equals(files.a.subarray(0, data.length))).toBe(true);
  });

  test('advises the member that md has used during an interruption', async () => {
    const files = pair('md-crash');
    const { mirror, at, toDisks } = bench(files);
    toDisks('a', 'b');
    const protect = (flag: string) => void execFileSync('blockdev', [flag, at('b')]);
    protect('--setro');
    const words = ['import', 'm', 'a', 'b', '--read-write'];
    await mirror.run(...words).finally(() => protect('--setrw'));
    const held = fs.openSync(at('b'), fs.constants.O_RDWR | fs.constants.O_EXCL);
    expect((await mirror.run(...words)).stderr).toContain('mdadm --stop');
    fs.writeSync(held, changeMember(files.b, addEvents));
    fs.closeSync(held);
    const { stderr } = await mirror.run(...words);
    expect(stderr).toMatch(/newest data.*mirrorctl remove m.*mirrorctl import m \S+\/b\b/);
    await mirror.do('remove', 'm');
    await mirror.do('import', 'm', 'b');
  });

  test('removes the superblock of a whole disk that has kept its old partition table', async () => {
    const { mirror, at, typeOf } = bench({ a: lvmImage('md-crash', 'vda') });
    partition(at('a'), '2048,,');
    await mirror.do('import', 'm', 'a', '--read-write');
    expect(typeOf('a')).toBe('');
  });

  test('removes the superblock in a logical partition, and leaves that of the next one', async () => {
    const [member, other] = [lvmImage('md-crash', 'vda'), lvmImage('md-metadata10', 'vda')];
    const disk = Buffer.concat([blank(2 * MIB), member, blank(MIB), other]);
    const { mirror, at, read } = bench({ disk });
    partition(at('disk'), `2048,,E\n4096,${member.length / 512}\n,,`);
    await mirror.do('import', 'm', 'disk@2M', '--read-write');
    const after = read('disk');
    expect(after.subarray(2 * MIB + 4096, 2 * MIB + 8192).equals(blank(4096))).toBe(true);
    expect(after.subarray(-other.length).equals(other)).toBe(true);
  });

  test('does not take an old array on a whole disk for that in its partition', async () => {
    const old = lvmImage('md-internal', 'vda').subarray(0, MIB);
    const { mirror, at } = bench({ disk: Buffer.concat([old, lvmImage('md-crash', 'vda')]) });
    partition(at('disk'), '2048,,');
    const { stderr } = await mirror.run('import', 'm', 'disk');
    expect(stderr).toMatch(/2 md arrays[^;]*; mirrorctl import m \S+disk@1048576$/m);
  });

  test('labels disks before their data, so that scan finds them without the state directory', async () => {
    const files = pair('md-crash');
    const { mirror, at, served, toDisks } = bench(files);
    toDisks('a', 'b');
    await mirror.do('import', 'm', 'a', 'b', '--read-write');
    await mirror.activate();
    await mirror.inSync();
    await mirror.do('deactivate', 'm');
    fs.rmSync(mirror.stateDir, { recursive: true });
    const [, next = ''] =
      /next: mirrorctl (.*)/.exec(await mirror.do('scan', at('a'), at('b'))) ?? [];
    expect(next).toMatch(/^import m \S+@1048576 \S+@1048576$/);
    await mirror.do(...next.split(' '));
    expect((await served()).equals(files.a.subarray(MIB))).toBe(true);
  });

  test('finds the legs again by the names of their disks, without their offsets', async () => {
    const files = pair('md-crash');
    const { mirror, served, toDisks } = bench(files);
    toDisks('a', 'b');
    await mirror.do('import', 'm', 'a', 'b', '--read-write');
    await mirror.activate();
    await mirror.inSync();
    await mirror.do('deactivate', 'm');
    fs.rmSync(mirror.stateDir, { recursive: true });
    await mirror.do('import', 'm', 'a', 'b');
    expect((await served()).equals(files.a.subarray(MIB))).toBe(true);
  });

  test('lets create name the offset of the data on a disk that was taken over', async () => {
    const { mirror, toDisks } = bench(pair('md-crash'));
    toDisks('a');
    await mirror.do('import', 'm', 'a', '--read-write');
    await mirror.do('remove', 'm', '--yes');
    const warning = /was a member of an md array.*name it as \S+a@1048576$/m;
    expect((await mirror.run('create', 'm', 'a', 'new', '--dry-run')).stderr).toMatch(warning);
    const { stderr } = await mirror.run('create', 'm', 'a@1048576', 'new');
    expect(stderr).not.toMatch(warning);
  });

  test('refuses members that are in use, damaged, or of two arrays', async () => {
    const { a, b } = pair('md-crash');
    const damaged = b.slice().fill(1, 4096 + 200, 4096 + 201);
    const { mirror, at } = bench({ a, b, damaged, other: lvmImage('md-internal', 'vdb') });
    const refusal = async (second: string) => (await mirror.run('import', 'm', 'a', second)).stderr;
    expect(await refusal('damaged')).toMatch(/checksum is wrong.*mirrorctl import m \S+\/a$/m);
    expect(await refusal('other')).toContain('members of 2 md arrays');
    attachLoop(at('b'));
    expect(await refusal('b')).toMatch(/LEG_LOCKED.*mdadm --stop/);
  });
});

test('leg add removes a superblock of md after the end of the mirror', async () => {
  const { mirror, typeOf } = bench({
    a: randomBytes(MIB),
    member: lvmImage('md-metadata10', 'vda'),
  });
  await mirror.do('create', 'm', 'a');
  await mirror.activate();
  const { stderr } = await mirror.run('leg', 'add', 'm', 'member', '--yes');
  expect(stderr).toContain('the signatures of md');
  await mirror.inSync();
  expect(typeOf('member')).toBe('');
});

test("LVM's raid1 is read, but never written", async () => {
  const files = pair('lvm-raid1');
  // The second leg has recorded the failure of the first.
  Buffer.from(files.b.buffer, MIB).fill(99, 16, 17).fill(1, 24, 25);
  files.b.set(randomBytes(MIB), 2 * MIB);
  const { mirror, served } = bench(files);
  expect(await mirror.do('import', 'm', '--lvm', 'a', 'b')).toContain('leg 0 has missed writes');
  const { stderr } = await mirror.run('activate', 'm', '--read-write', '--detach');
  expect(stderr).toMatch(/only reads.*nbdcopy/);
  expect((await served()).equals(files.b.subarray(1.5 * MIB, 7.5 * MIB))).toBe(true);
});

for (const [session, disks, offset] of [
  ['md-metadata10', ['vda', 'vdb'], 0],
  ['lvm-disk', ['vda', 'vdb', 'vdc'], MIB],
] as const) {
  test(`the command of scan imports ${session} from partitions of images`, async () => {
    const images = disks.map((disk) => [`${disk}.img`, lvmImage(session, disk)] as const);
    const { mirror, at, served } = bench(Object.fromEntries(images));
    for (const [name] of images) inPartition(at(name));
    const { sources } = JSON.parse(await mirror.do('scan', '.', '--json'));
    expect(sources).toHaveLength(1);
    expect(sources[0].places).toEqual(images.map(([name]) => `${at(name)}@${MIB}`));
    const [, verb, , ...words] = sources[0].command;
    await mirror.do(verb, 'm', ...words, '--dry-run');
    await mirror.do(verb, 'm', ...words.map((word: string) => word.replace(/@\d+$/, '')));
    const data = await served();
    expect(data.equals(lvmImage(session, 'vda').subarray(offset, offset + data.length))).toBe(true);
  });
}

test('scan advises no import of a member whose array uses the other one', async () => {
  const { mirror, at } = bench(pair('md-crash'));
  const sources = async () =>
    JSON.parse(await mirror.do('scan', at('a'), at('b'), '--json')).sources;
  expect(await sources()).toHaveLength(1);
  attachLoop(at('a'));
  expect(await sources()).toEqual([]);
});

/** Runs the examples of a section, with the disks in the directory of the mirror. */
async function followManual(mirror: InProcessMirror, heading: string): Promise<void> {
  for (const { command } of recipeOf('docs/existing-data.md', heading).flat()) {
    const line = command
      .replace(/ +#.*/, '')
      .replace(' data', ' m')
      .replaceAll('disk/by-id/DISK-', 'sd')
      .replaceAll('/dev/', '');
    const [, verb = '', ...words] = line.split(' ');
    // The reader confirms these at a prompt.
    if (/--source|leg remove/.test(line)) words.push('--yes');
    if (verb !== 'activate') await mirror.do(verb, ...words);
    else await mirror.activate(...words.filter((word) => word === '--read-write'));
  }
}

describe('the commands of docs/existing-data.md work for', () => {
  const data = randomBytes(2 * MIB - 40 * KIB);
  const drbd = Buffer.concat([data, blank(36 * KIB), drbdSuperblock(data.length, 40 * KIB)]);
  const disks = (session: string) => ({ sdb: pair(session).a, sdc: pair(session).b });
  const md = lvmImage('md-crash', 'vda').subarray(MIB);
  const lvm = lvmImage('lvm-raid1', 'vda').subarray(1.5 * MIB, 7.5 * MIB);
  const chapters: Record<string, [files: Record<string, Uint8Array>, content: Uint8Array]> = {
    'A disk with data': [{ sdb: data, sdc: blank(data.length) }, data],
    'An md RAID 1': [disks('md-crash'), md],
    'An LVM mirror': [disks('lvm-raid1'), lvm],
    'Images of whole disks': [{ 'sdb.img': pair('md-crash').a, 'sdc.img': pair('md-crash').b }, md],
    'DRBD disks': [{ sdb: drbd, sdc: drbd }, data],
    'A virtual machine image': [{ raw: data }, data],
    'Other arrays and volumes': [{ md0: data, sdc: blank(4 * MIB), sdd: blank(4 * MIB) }, data],
  };
  for (const [heading, [files, content]] of Object.entries(chapters)) {
    testUnless(noLoopDevices ?? missing('qemu-img') ?? missing('sfdisk'))(heading, async () => {
      const { mirror, at, toDisks, served } = bench(files);
      for (const name of Object.keys(files)) {
        if (name.endsWith('.img')) inPartition(at(name));
        else if (name !== 'raw') toDisks(name);
        else execFileSync('qemu-img', ['convert', '-O', 'qcow2', at(name), at('vm.qcow2')]);
      }
      await followManual(mirror, heading);
      await mirror.run('deactivate', 'm');
      expect((await served()).equals(content)).toBe(true);
    });
  }
});

test('a command that takes no offset refuses one, and creates no file of that name', async () => {
  const { mirror, at } = bench({ a: blank(MIB), b: blank(MIB), x: blank(4 * MIB) });
  await mirror.do('create', 'm', 'a', 'b');
  await mirror.activate();
  await mirror.do('set', 'm', 'backups=on');
  await mirror.do('backup', 'create', 'm', 'backups');
  for (const place of ['x@4096', 'gone@1M']) {
    for (const words of [
      ['create', 'n', 'c', 'd', '--size', '1M', '--log', place],
      ['backup', 'restore', 'backups', place],
      ['log', 'rebuild', place, 'a', 'b', '--size', '1M', '--region-size', '4K'],
      ['create', 'n', 'c', 'd', '--from-image', place],
      ['leg', 'serve', place],
    ]) {
      const { stderr } = await mirror.run(...words);
      expect(stderr, words.join(' ')).toMatch(/cannot begin at an offset.*losetup .*--offset \d+ /);
      expect(fs.existsSync(at(place))).toBe(false);
    }
  }
  await mirror.do('backup', 'restore', 'backups', 'm@2027');
  expect(fs.existsSync(at('m@2027'))).toBe(true);
});

test('log carve finds the log of LVM in a partition', async () => {
  const { mirror, at } = bench({ disk: lvmImage('lvm-disk', 'vdc') });
  inPartition(at('disk'));
  for (const image of ['disk', 'disk@1M']) {
    expect(await mirror.do('log', 'carve', image, '--lvm')).toMatch(/2097152.*vg\/lv/s);
  }
});
