import assert from 'node:assert';
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { UNKNOWN_SUM } from '../../../src/core/sums.ts';
import { byteCount, byteOffset, legIndex, SECTOR_BYTES } from '../../../src/core/units.ts';
import { sumsOf } from '../../../src/io/block-sums.ts';
import type { CopyLeg } from '../../../src/io/copy/copy-access.ts';
import { DescriptorAccess } from '../../../src/io/copy/descriptor-access.ts';
import {
  type CopyOutcome,
  FAILS_SUMS,
  LegCopier,
  TARGET_FAILS_SUMS,
} from '../../../src/io/copy/leg-copier.ts';
import { enableDirectIo } from '../../../src/io/open/direct-io.ts';
import type { OpenDevice } from '../../../src/io/open/open-device.ts';
import { seekData } from '../../../src/io/syscalls/file-calls.ts';
import { overwrite } from '../../overwrite-file.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import {
  atEnd,
  attachLoop,
  cachedBytes,
  dropFromCache,
  GIB,
  legAt,
  missing,
  noCacheControl,
  noLoopDevices,
  noTmpfs,
  openForTest,
  scratchFile,
  testUnless,
} from '../scratch-devices.ts';

const KIB = 1024;
const MIB = 2 ** 20;
const directory = scratchDirectory();

let fileCount = 0;
function image(sizeBytes: number, fill?: number, where = directory): string {
  fileCount += 1;
  return scratchFile(where, `${fileCount}.img`, sizeBytes, fill);
}

/** Opens the files as legs that start at `offsetBytes`. */
function legsOver(files: readonly string[], offsetBytes = 0): CopyLeg[] {
  return openForTest(...files.map((file) => legAt(file))).map((device) =>
    legOf(device, offsetBytes),
  );
}

function legOf(device: OpenDevice, offsetBytes: number): CopyLeg {
  return { device, offsetBytes: byteCount(offsetBytes), direct: null, end: null };
}

/** Returns the legs with direct I/O. */
function withDirectIo(legs: readonly CopyLeg[]): CopyLeg[] {
  const accesses = enableDirectIo(legs, [SECTOR_BYTES]);
  return legs.map((leg, index) => ({ ...leg, direct: accesses[index] ?? null }));
}

function copierOf(legs: readonly CopyLeg[], compares = false): LegCopier {
  return new LegCopier(new DescriptorAccess(legs, (_, call) => call()), { compares });
}

/** Copies from leg 0 to all the others. */
function copy(legs: readonly CopyLeg[], offset: number, length: number, copier = copierOf(legs)) {
  const outcomes: CopyOutcome[] = [];
  const job = {
    source: legIndex(0),
    targets: legs.slice(1).map((_, index) => legIndex(index + 1)),
    offset: byteOffset(offset),
    length: byteCount(length),
  };
  copier.copy(job, (outcome) => outcomes.push(outcome));
  assert.equal(outcomes.length, 1);
  return outcomes[0] as CopyOutcome;
}

function write(file: string, position: number, bytes: Uint8Array): void {
  const fd = fs.openSync(file, 'r+');
  fs.writeSync(fd, bytes, 0, bytes.length, position);
  fs.closeSync(fd);
}

const withoutErrors = (targets: number) => ({
  readError: null,
  writeErrors: Array.from({ length: targets }, () => null),
});

/** 4 KiB blocks of the source: a hole, zeroes, or one of two contents. */
const layouts = fc.array(fc.constantFrom<number | 'hole'>('hole', 0, 1, 2), {
  minLength: 24,
  maxLength: 24,
});
const ranges = fc
  .tuple(fc.nat(24 * 4096 - 1), fc.integer({ min: 1, max: 24 * 4096 }))
  .map(([offset, length]) => ({ offset, length: Math.min(length, 24 * 4096 - offset) }));

/** Writes the blocks of `layout` to the file, or leaves holes. */
function layOut(file: string, start: number, layout: readonly (number | 'hole')[]): void {
  const { size } = fs.statSync(file);
  fs.truncateSync(file, 0);
  fs.truncateSync(file, size);
  write(file, 0, Buffer.alloc(start, 0xee));
  for (const [index, block] of layout.entries()) {
    if (block !== 'hole') write(file, start + index * 4096, Buffer.alloc(4096, block));
  }
  write(file, start + layout.length * 4096, Buffer.alloc(8192, 0xee));
}

/** Checks that a copy changes exactly its range on all targets. */
function testCopies(
  legs: readonly CopyLeg[],
  files: readonly string[],
  start: number,
  copier = copierOf(legs),
  grain = 1,
): void {
  fc.assert(
    fc.property(layouts, fc.array(layouts, { minLength: 2, maxLength: 2 }), ranges, (...given) => {
      const [layout, others, range] = given;
      const offset = Math.floor(range.offset / grain) * grain;
      const length = Math.ceil(range.length / grain) * grain;
      files.forEach((file, index) => {
        layOut(file, start, index === 0 ? layout : (others[index - 1] ?? []));
      });
      const before = files.map((file) => fs.readFileSync(file));
      const outcome = copy(legs, offset, length, copier);
      assert.deepEqual(outcome, withoutErrors(files.length - 1));
      const [source, ...targets] = before;
      assert(source !== undefined);
      const [from, to] = [start + offset, start + offset + length];
      for (const target of targets) source.copy(target, from, from, to);
      files.forEach((file, index) => {
        assert(fs.readFileSync(file).equals(before[index] as Buffer));
      });
    }),
    { numRuns: 25 },
  );
}

const SIZE = 4096 + 24 * 4096 + 8192;

test('copies any range to one target and changes nothing else', () => {
  const files = [image(SIZE), image(SIZE)];
  testCopies(legsOver(files, 4096), files, 4096);
});

test('copies any range to several targets', () => {
  const files = [image(SIZE), image(SIZE), image(SIZE)];
  testCopies(legsOver(files, 4096), files, 4096);
});

test.each([4096, 512])('copies with direct I/O from a leg offset of %d', (start) => {
  const files = [image(SIZE), image(SIZE), image(SIZE)];
  const legs = withDirectIo(legsOver(files, start));
  testCopies(legs, files, start, copierOf(legs), SECTOR_BYTES);
});

test('copies between a leg with direct I/O and one without', () => {
  const files = [image(SIZE), image(SIZE)];
  const [direct, cached] = [
    withDirectIo(legsOver([files[0] ?? ''], 512)),
    legsOver([files[1] ?? ''], 512),
  ];
  const legs = [...direct, ...cached];
  testCopies(legs, files, 512, copierOf(legs), SECTOR_BYTES);
});

testUnless(noCacheControl)('a copy with direct I/O leaves nothing in the page cache', () => {
  const files = [image(MIB), image(MIB)];
  const [source = '', target = ''] = files;
  fs.truncateSync(source, 0);
  fs.truncateSync(source, MIB);
  write(source, 64 * KIB, Buffer.alloc(64 * KIB, 1));
  write(target, 0, Buffer.alloc(MIB, 2));
  const legs = legsOver(files, SECTOR_BYTES);
  for (const [index, file] of files.entries()) dropFromCache(file, legs[index]?.device.fd ?? -1);
  expect(copy(withDirectIo(legs), 0, MIB / 2)).toMatchObject(withoutErrors(1));
  expect(files.map(cachedBytes)).toEqual([0, 0]);
  const bytes = fs.readFileSync(target);
  const expected = fs.readFileSync(source).subarray(SECTOR_BYTES, SECTOR_BYTES + MIB / 2);
  expect(bytes.subarray(SECTOR_BYTES, SECTOR_BYTES + MIB / 2).equals(expected)).toBe(true);
  expect(bytes.subarray(SECTOR_BYTES + MIB / 2).every((byte) => byte === 2)).toBe(true);
  expect(copy(legs, 0, MIB / 2)).toMatchObject(withoutErrors(1));
  expect(Math.min(...files.map(cachedBytes))).toBeGreaterThan(0);
});

test('copies any range with the option compares', () => {
  const files = [image(SIZE), image(SIZE), image(SIZE)];
  const legs = legsOver(files, 4096);
  testCopies(legs, files, 4096, copierOf(legs, true));
});

test('the option compares writes only blocks that differ', () => {
  const [source, target] = [image(3 * MIB, 0), image(3 * MIB)];
  write(source, 70 * KIB, Buffer.alloc(10, 7));
  const legs = legsOver([source, target]);
  const outcome = copy(legs, 0, 3 * MIB, copierOf(legs, true));
  expect(outcome).toEqual(withoutErrors(1));
  assert.deepEqual(fs.readFileSync(target), fs.readFileSync(source));
  // Zeroes on both legs were not written: the target has no blocks for them.
  expect(fs.statSync(target).blocks * 512).toBeLessThanOrEqual(64 * KIB);
});

testUnless(noTmpfs)('copies to a target on another file system', () => {
  const files = [image(SIZE), image(SIZE, undefined, scratchDirectory('/dev/shm'))];
  testCopies(legsOver(files, 4096), files, 4096);
});

test('copies unaligned ranges that are larger than a chunk', () => {
  const size = 5 * MIB + 12_345;
  const files = [image(size), image(size, 1), image(size, 2)];
  const pattern = Uint8Array.from({ length: 253 }, (_, index) => index);
  const content = Buffer.alloc(size, pattern);
  write(files[0] ?? '', 0, content);
  const legs = legsOver(files);
  for (const targets of [legs.slice(0, 2), legs]) {
    const outcome = copy(targets, 777, size - 777);
    expect(outcome).toEqual(withoutErrors(targets.length - 1));
  }
  for (const [index, file] of files.slice(1).entries()) {
    const bytes = fs.readFileSync(file);
    expect(bytes.subarray(777).equals(content.subarray(777))).toBe(true);
    expect(bytes.subarray(0, 777).every((byte) => byte === index + 1)).toBe(true);
  }
});

test('holes become holes, and existing holes are not changed', () => {
  const files = [image(4 * MIB), image(4 * MIB)];
  write(files[0] ?? '', MIB, Buffer.alloc(MIB, 3));
  write(files[1] ?? '', 64 * KIB, Buffer.alloc(4 * MIB - 64 * KIB, 7));
  const legs = legsOver(files);
  const copier = copierOf(legs);
  // The data first, then the holes behind and before it.
  for (const at of [MIB, 2 * MIB, 3 * MIB, 0])
    expect(copy(legs, at, MIB, copier)).toEqual(withoutErrors(1));
  for (const { device } of legs) fs.fsyncSync(device.fd);
  const [source = 0, target = 0] = files.map((file) => fs.statSync(file).blocks * 512);
  // File systems also count the blocks of the extent tree, which may differ.
  expect(Math.abs(target - source)).toBeLessThanOrEqual(8 * KIB);
  expect(fs.readFileSync(files[1] ?? '').equals(fs.readFileSync(files[0] ?? ''))).toBe(true);
  const changed = fs.statSync(files[1] ?? '').mtimeMs;
  expect(copy(legs, 2 * MIB, 2 * MIB)).toEqual(withoutErrors(1));
  expect(fs.statSync(files[1] ?? '').mtimeMs).toBe(changed);
});

test('stored zeroes become holes, except in a file that has none', () => {
  const files = [image(MIB, 0), image(MIB), image(MIB, 7)];
  for (let at = 0; at < MIB; at += 64 * KIB) write(files[0] ?? '', at, Buffer.alloc(4 * KIB, 3));
  const legs = legsOver(files);
  expect(copy(legs, 0, MIB)).toMatchObject(withoutErrors(2));
  for (const file of files)
    assert.deepEqual(fs.readFileSync(file), fs.readFileSync(files[0] ?? ''));
  const [, thin, full] = files.map((file) => fs.statSync(file).blocks * 512);
  expect(thin).toBeLessThanOrEqual(68 * KIB);
  expect(full).toBeGreaterThanOrEqual(MIB);
});

test('a thin disk that cannot punch holes is not written where it has zeroes', () => {
  const files = [image(2 * MIB), image(2 * MIB, 0)];
  write(files[0] ?? '', 0, Buffer.alloc(64 * KIB, 3));
  write(files[1] ?? '', MIB, Buffer.alloc(10, 7));
  const legs = legsOver(files).map((leg) => legOf({ ...leg.device, space: 'thinDisk' }, 0));
  const access = new DescriptorAccess(legs, (_, call) => call());
  const submit = vi.spyOn(access, 'submit');
  copy(legs, 0, 2 * MIB, new LegCopier(access, { compares: false }));
  const zeroed = submit.mock.calls.filter(([{ kind }]) => kind === 'zero');
  expect(zeroed.map(([zero]) => zero)).toMatchObject([{ offset: MIB, length: 64 * KIB }]);
  assert.deepEqual(fs.readFileSync(files[1] ?? ''), fs.readFileSync(files[0] ?? ''));
});

test('copies positions above 4 GiB', () => {
  const files = [image(9 * GIB), image(9 * GIB)];
  write(files[0] ?? '', 6 * GIB + 4096, Buffer.from('far away'));
  const legs = legsOver(files, 4096);
  expect(copy(legs, 6 * GIB - 4096, 64 * KIB)).toMatchObject(withoutErrors(1));
  const [target] = legs.slice(1);
  assert(target !== undefined);
  const found = Buffer.alloc(8);
  fs.readSync(target.device.fd, found, 0, 8, 6 * GIB + 4096);
  expect(found.toString()).toBe('far away');
  expect(seekData(target.device.fd, 0)).toBe(6 * GIB + 4096);
});

test('data written into a former hole is copied', () => {
  const files = [image(2 * MIB), image(2 * MIB)];
  write(files[0] ?? '', 0, Buffer.alloc(4096, 1));
  const legs = legsOver(files);
  const copier = copierOf(legs);
  copy(legs, 0, MIB, copier);
  write(files[0] ?? '', MIB + 8192, Buffer.alloc(4096, 2));
  copy(legs, MIB, MIB, copier);
  expect(fs.readFileSync(files[1] ?? '').equals(fs.readFileSync(files[0] ?? ''))).toBe(true);
});

test('copies between two legs in one file', () => {
  const file = image(2 * MIB);
  write(file, 0, Buffer.alloc(MIB, 9));
  const half = byteCount(MIB);
  const [lower, upper] = openForTest(
    legAt(file, { lengthBytes: half }),
    legAt(file, { offsetBytes: half }),
  );
  assert(lower !== undefined && upper === lower);
  const legs = [0, MIB].map((offset) => legOf(lower, offset));
  expect(copy(legs, 4096, MIB - 4096)).toMatchObject(withoutErrors(1));
  const bytes = fs.readFileSync(file);
  expect(bytes.subarray(MIB, MIB + 4096).every((byte) => byte === 0)).toBe(true);
  expect(bytes.subarray(MIB + 4096).every((byte) => byte === 9)).toBe(true);
});

/** Returns the device with a read-only or write-only descriptor. */
function restricted(device: OpenDevice, flags: 'r' | 'w'): OpenDevice {
  const only = flags === 'r' ? fs.constants.O_RDONLY : fs.constants.O_WRONLY;
  const fd = fs.openSync(device.path, only);
  atEnd(() => fs.closeSync(fd));
  return { ...device, fd };
}

test('a target that fails is reported, and the others are completed', () => {
  const files = [image(MIB, 5), image(MIB), image(MIB)];
  const [source, broken, sound] = legsOver(files);
  assert(source !== undefined && broken !== undefined && sound !== undefined);
  const legs = [source, { ...broken, device: restricted(broken.device, 'r') }, sound];
  const outcome = copy(legs, 0, MIB);
  expect(outcome.readError).toBeNull();
  expect(outcome.writeErrors).toEqual([
    { code: 'EBADF', message: `${files[1]}: copying to byte 0: bad file descriptor` },
    null,
  ]);
  expect(fs.readFileSync(files[2] ?? '').every((byte) => byte === 5)).toBe(true);
  const alone = copy(legs.slice(0, 2), 0, MIB);
  expect(alone.writeErrors[0]?.code).toBe('EBADF');
  expect(alone.readError).toBeNull();
});

test('a target on which no hole can be made is reported', () => {
  const [source, target] = legsOver([image(MIB), image(MIB, 5)]);
  assert(source !== undefined && target !== undefined);
  const outcome = copy([source, { ...target, device: restricted(target.device, 'r') }], 0, MIB);
  expect(outcome.writeErrors[0]?.code).toBe('EBADF');
});

test('a source that cannot be read is reported, and nothing is written', () => {
  const files = [image(MIB, 5), image(MIB, 6), image(MIB, 6)];
  const [source, ...targets] = legsOver(files);
  assert(source !== undefined);
  const legs = [{ ...source, device: restricted(source.device, 'w') }, ...targets];
  for (const some of [legs.slice(0, 2), legs]) {
    expect(copy(some, 4096, MIB - 4096)).toEqual({
      readError: {
        code: 'EBADF',
        message: `${files[0]}: copying from byte 4096: bad file descriptor`,
      },
      writeErrors: some.slice(1).map(() => null),
    });
  }
  expect(fs.readFileSync(files[1] ?? '').every((byte) => byte === 6)).toBe(true);
});

test('a source that is too short is an error, not zeroes', () => {
  const files = [image(2 * MIB, 5), image(2 * MIB, 6), image(2 * MIB, 6)];
  const legs = legsOver(files);
  fs.truncateSync(files[0] ?? '', MIB);
  for (const some of [legs.slice(0, 2), legs]) {
    const outcome = copy(some, 0, 2 * MIB);
    expect(outcome.readError).toMatchObject({ code: 'EOF' });
    for (const { device } of some.slice(1)) {
      const bytes = fs.readFileSync(device.path);
      expect(bytes.subarray(0, MIB).every((byte) => byte === 5)).toBe(true);
      expect(bytes.subarray(MIB).every((byte) => byte === 6)).toBe(true);
    }
  }
});

test('a source that is truncated between two copies is an error', () => {
  for (const targets of [1, 2]) {
    const files = Array.from({ length: 1 + targets }, (_, index) => image(2 * MIB, index + 1));
    const legs = legsOver(files);
    const copier = copierOf(legs);
    expect(copy(legs, 0, MIB, copier)).toEqual(withoutErrors(targets));
    fs.truncateSync(files[0] ?? '', MIB + 4096);
    expect(copy(legs, MIB, MIB, copier).readError).toEqual({
      code: 'EOF',
      message: `${files[0]}: ends before byte ${MIB + 4096} of the leg`,
    });
    for (const [index, file] of files.slice(1).entries()) {
      const rest = fs.readFileSync(file).subarray(MIB + 4096);
      expect(rest.every((byte) => byte === index + 2)).toBe(true);
    }
  }
});

testUnless(noLoopDevices)('a hole in a file becomes zeroes on a block device', () => {
  const file = image(4 * MIB);
  write(file, 100 * 4096, Buffer.alloc(8192, 3));
  const device = attachLoop(image(4 * MIB, 7), '--sector-size', '4096');
  const [source, target] = openForTest(legAt(file), legAt(device));
  assert(source !== undefined && target !== undefined);
  // The second leg is not aligned to the blocks of its device, so no hole can be punched.
  for (const offset of [0, 512]) {
    fs.writeFileSync(device, Buffer.alloc(4 * MIB, 7));
    const legs = [legOf(source, 0), legOf(target, offset)];
    expect(copy(legs, 0, 3 * MIB)).toMatchObject(withoutErrors(1));
    const found = fs.readFileSync(device).subarray(offset, offset + 3 * MIB);
    expect(found.equals(fs.readFileSync(file).subarray(0, 3 * MIB))).toBe(true);
  }
});

testUnless(noLoopDevices)('the option compares reads the device, not the page cache', () => {
  const disk = image(MIB, 7);
  const [source, target] = openForTest(legAt(image(MIB, 7)), legAt(attachLoop(disk)));
  assert(source !== undefined && target !== undefined);
  fs.readSync(target.fd, Buffer.alloc(MIB), 0, MIB, 0);
  // As after a failed flush: the cached data is not on the disk.
  write(disk, 64 * KIB, Buffer.alloc(4 * KIB, 9));
  const legs = [source, target].map((device) => legOf(device, 0));
  copy(legs, 0, MIB, copierOf(legs, true));
  fs.fsyncSync(target.fd);
  assert.deepEqual(fs.readFileSync(disk), Buffer.alloc(MIB, 7));
});

const noBtrfs = noLoopDevices ?? missing('mkfs.btrfs');
testUnless(noBtrfs)('copies never share blocks between legs on btrfs', () => {
  const device = attachLoop(image(256 * MIB));
  const mountPoint = path.join(directory, 'btrfs');
  fs.mkdirSync(mountPoint);
  execFileSync('mkfs.btrfs', ['-q', device]);
  execFileSync('mount', [device, mountPoint]);
  atEnd(() => spawnSync('umount', ['--lazy', mountPoint]));
  const size = 8 * MIB;
  const files = [image(size, 5, mountPoint), image(size, undefined, mountPoint)];
  expect(copy(legsOver(files), 0, size)).toMatchObject(withoutErrors(1));
  spawnSync('sync', ['-f', mountPoint]);
  const usage = execFileSync('btrfs', ['filesystem', 'du', '--raw', '-s', ...files], {
    encoding: 'utf8',
  });
  const exclusive = usage.split('\n').map((line) => Number(line.trim().split(/\s+/)[1]));
  expect(exclusive.filter((bytes) => bytes > 0)).toEqual([size, size]);
});

/** Copies a source that has data in its first MiB and at its short end, and a hole in between. */
function copyWithSums(expectedOf: (sums: number[]) => number[]) {
  const length = 3 * MIB + 512;
  const [source, target] = [image(length), image(length, 0xee)];
  overwrite(source, 0, Buffer.alloc(MIB, 0x11));
  overwrite(source, 3 * MIB, Buffer.alloc(512, 0x22));
  const sums = sumsOf(fs.readFileSync(source));
  const job = { source: 0, targets: [1], offset: 0, length, sums: expectedOf(sums) };
  const outcomes: CopyOutcome[] = [];
  copierOf(legsOver([source, target])).copy(job, (outcome) => outcomes.push(outcome));
  return { ...outcomes[0], right: sums, copied: fs.readFileSync(target) };
}

test('a copy with checksums returns those of data and holes that were unknown', () => {
  const { readError, sums, right, copied } = copyWithSums((all) => all.map(() => UNKNOWN_SUM));
  expect([readError, [...sums], sumsOf(copied)]).toEqual([null, right, right]);
});

test.each([
  ['data', 5],
  ['a hole', 400],
])('%s that fails its checksum is not copied', (_, block) => {
  const { readError, copied } = copyWithSums((all) => all.with(block, 12345));
  expect([readError?.code, copied[block * 4096]]).toEqual([FAILS_SUMS, 0xee]);
});

test.each([
  { leg: 0, code: 'ECHECKSUM', manner: {}, stops: FAILS_SUMS },
  { leg: 0, code: 'EUNDECIDED', manner: {}, stops: FAILS_SUMS },
  { leg: 1, code: 'EUNDECIDED', manner: { compares: true, isSaved: true }, stops: FAILS_SUMS },
  { leg: 1, code: 'EUNDECIDED', manner: { spared: [legIndex(1)] }, stops: FAILS_SUMS },
  { leg: 1, code: 'EUNDECIDED', manner: {}, stops: TARGET_FAILS_SUMS },
  { leg: 1, code: 'ECHECKSUM', manner: { compares: true }, stops: TARGET_FAILS_SUMS },
  { leg: 1, code: 'ECHECKSUM', manner: { isUnflushed: true }, stops: TARGET_FAILS_SUMS },
  { leg: 1, code: 'ECHECKSUM', manner: { isSaved: true }, stops: undefined },
])(
  'a block that a server rejects stops a copy if it may win or must be saved: %j',
  ({ leg, code, manner, stops }) => {
    const files = [image(4 * KIB, 1), image(4 * KIB, 2)];
    const access = new DescriptorAccess(legsOver(files), (_, call) => call());
    const submit = access.submit.bind(access);
    access.traitsOf = () => ({
      isRemote: true,
      hasDigests: true,
      hasVerdicts: true,
      space: undefined,
    });
    access.submit = (operation, done) => {
      const isVerified =
        operation.kind === 'digest' || (operation.kind === 'read' && !operation.raw);
      if (isVerified && operation.leg === leg) done({ code, message: '' });
      else submit(operation, done);
    };
    const range = { offset: byteOffset(0), length: byteCount(4 * KIB) };
    const outcomes: CopyOutcome[] = [];
    new LegCopier(access, { compares: false }).copy(
      { source: legIndex(0), targets: [legIndex(1)], ...range, ...manner },
      (outcome) => outcomes.push(outcome),
    );
    expect(outcomes[0].readError?.code).toBe(stops);
    expect(fs.readFileSync(files[1])[0]).toBe(stops ? 2 : 1);
  },
);
