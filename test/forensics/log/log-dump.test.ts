/** The dump of a log, and its restoration from the dump. */
import assert from 'node:assert/strict';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { JsonFault, readJson } from '../../../src/core/json-reader.ts';
import { byteCount, regionCount } from '../../../src/core/units.ts';
import type { LogDump } from '../../../src/forensics/log/log-dump.ts';
import {
  describeDump,
  dumpLog,
  overlay,
  plainLog,
  restoredLog,
} from '../../../src/forensics/log/log-dump.ts';
import { NO_FACTS } from '../../../src/forensics/log/log-excerpt.ts';
import { KERNEL_LOGS } from '../../engine/log/kernel-fixtures.ts';
import { excerptOf, factsOf, factsOfKernelLog, logBytes } from './log-bytes.ts';

const KIB = 1024;
const MIB = 1024 * KIB;

/** The log that the report alone describes. */
function remade({ excerptBytes, headerHex, dirtyRuns, ...dump }: LogDump): Uint8Array {
  const shown = (dump.cleanRegions ?? 0) + (dump.dirtyRegions ?? 0);
  const image = plainLog({
    ...{ length: excerptBytes, headerHex, shown: regionCount(shown), dirtyRuns },
  });
  overlay(image, dump.otherBytes);
  return image;
}

describe.each(KERNEL_LOGS)('dumpLog of kernel log $name', (log) => {
  const { geometry, clean, header } = log;
  const excerpt = excerptOf(log.bytes, { blockBytes: log.blockBytes });
  const dump = dumpLog(excerpt, factsOf(geometry.sizeBytes, null));
  const known = header.version === 2;

  test('shows what its manifest states', () => {
    const dirty = geometry.regionCount - clean.length;
    expect(dump).toMatchObject({
      ...{ magicOk: true, version: header.version, regionCount: header.regionCount },
      headerState: known ? 'normal' : 'foreign',
      ...{ cleanRegions: clean.length, dirtyRegions: dirty, missingRegions: 0 },
      imageBytes: log.blockBytes === 4096 ? 4096 : geometry.regionCount > 4096 ? 2048 : 1536,
    });
    const listed = dump.dirtyRuns.flatMap(({ first, count }) =>
      Array.from({ length: count }, (_, index) => first + index),
    );
    const cleanToo = new Set(clean);
    expect(listed).toEqual(
      Array.from({ length: geometry.regionCount }, (_, region) => region).filter(
        (region) => !cleanToo.has(region),
      ),
    );
  });

  test('infers the region size from the mirror’s size', () => {
    expect(dump).toMatchObject({
      ...{ regionSizeBytes: geometry.regionBytes, regionSizeInferred: true },
      regionSizeCandidates: [geometry.regionBytes],
    });
  });

  test('predicts what the kernel copied', () => {
    const inSync = Number(log.reload.inSync.split('/')[0]);
    const copies = geometry.regionCount - inSync;
    const { kernelOnResume } = dumpLog(excerpt, factsOfKernelLog(log));
    const regions = copies === 1 ? '1 region' : `${copies} regions`;
    if (copies === 0) expect(kernelOnResume).toBe('copies nothing');
    else expect(kernelOnResume).toContain(`${regions} from the default mirror`);
    expect(kernelOnResume.includes('at every activation')).toBe(!known);
  });

  test('can be restored', () => {
    expect(remade(dump)).toEqual(log.bytes);
  });
});

describe('the report', () => {
  test('has all documented keys', () => {
    const dump = dumpLog(excerptOf(logBytes(128, Array(16).fill(0xff))), factsOf(64 * MIB, null));
    expect(dump).toMatchObject({
      ...{ schema: 'mirrorctl.log/1', path: 'm0.log', magicOk: true, version: 2 },
      ...{ regionCount: 128, headerState: 'normal' },
      ...{ regionSizeBytes: 512 * KIB, regionSizeInferred: true, imageBytes: 1536 },
      ...{ cleanRegions: 128, dirtyRegions: 0, dirtyRuns: [], kernelOnResume: 'copies nothing' },
      mirrorctlOnResume: 'copies nothing',
    });
    expect(JSON.parse(JSON.stringify(dump))).toEqual(dump);
  });

  test('has null for unknown values', () => {
    const dump = dumpLog(excerptOf(logBytes(2n ** 64n - 1n, [0xff])), NO_FACTS);
    expect(dump).toMatchObject({
      ...{ headerState: 'lvm-new', regionCount: null, imageBytes: null, cleanRegions: null },
      ...{ dirtyRegions: null, dirtyRuns: [], regionSizeBytes: null },
      ...{ regionCountFound: '18446744073709551615', kernelOnResume: 'uses every bit' },
    });
  });

  test('shows the bits of a new LVM log if the mirror’s size is known', () => {
    const dump = dumpLog(excerptOf(logBytes(2n ** 64n - 1n, [0x0f])), factsOf(8 * MIB, MIB));
    expect(dump).toMatchObject({
      ...{ headerState: 'lvm-new', regionCount: 8, dirtyRuns: [{ first: 4, count: 4 }] },
      kernelOnResume: 'copies 4 regions from the default mirror',
      mirrorctlOnResume:
        'uses every bit and copies 4 regions from the primary, unless checksums or a majority choose another leg',
    });
  });

  test('shows an impossible region count without allocating memory for it', () => {
    const dump = dumpLog(excerptOf(logBytes(2n ** 32n + 3n, [0xff])), factsOf(8 * MIB, MIB));
    expect(dump).toMatchObject({
      ...{ headerState: 'foreign', regionCountFound: '4294967299', regionCount: 8 },
      kernelOnResume: 'copies 5 regions from the default mirror',
    });
    expect(dump.mirrorctlOnResume).toContain('refuses the log: ');
  });

  test('ignores the region count of a log without magic', () => {
    const foreign = logBytes(8, [0x0f]).with(0, 0);
    expect(dumpLog(excerptOf(foreign), NO_FACTS)).toMatchObject({
      ...{ magicOk: false, version: null, regionCount: null, cleanRegions: null },
    });
    expect(dumpLog(excerptOf(foreign), factsOf(4 * MIB, MIB))).toMatchObject({
      ...{ headerState: 'foreign', regionCount: 4, cleanRegions: 4 },
      kernelOnResume: 'starts a new log and copies all 4 regions from the default mirror',
    });
  });
});

describe('the report on incomplete data', () => {
  test('counts truncated bits as missing, not as dirty', () => {
    const cut = logBytes(4096, [0xff, 0xff], { length: 1026 });
    expect(dumpLog(excerptOf(cut), NO_FACTS)).toMatchObject({
      ...{ regionCount: 4096, cleanRegions: 16, dirtyRegions: 0, missingRegions: 4080 },
    });
    expect(dumpLog(excerptOf(logBytes(2 ** 32 - 1, [])), NO_FACTS)).toMatchObject({
      missingRegions: 2 ** 32 - 1 - 8 * (4096 - 1024),
    });
  });

  test('predicts the activation from the definition and the state file', () => {
    const facts = factsOf(8 * MIB, MIB);
    const outlook = (intents: Partial<typeof NO_FACTS.intents>, bits = 0x0f) =>
      dumpLog(excerptOf(logBytes(8, [bits])), {
        ...facts,
        intents: { ...facts.intents, ...intents },
      }).mirrorctlOnResume;
    expect(outlook({})).toBe(
      'copies 4 regions from the primary, unless checksums or a majority choose another leg',
    );
    expect(outlook({ syncIntent: 'sync' })).toContain('copies 8 regions');
    expect(outlook({ syncIntent: 'nosync' })).toContain('copies nothing');
    expect(outlook({ logIntent: 'init' })).toContain('overwrites it with a new log and copies 8');
    const remembered = { regionCount: regionCount(8), regionSizeBytes: byteCount(4096) };
    expect(outlook({ remembered })).toContain('refuses the log');
  });
});

describe('any contents', () => {
  const anyLog = fc.record({
    count: fc.oneof(fc.bigInt(0n, 40_000n), fc.bigInt(0n, 2n ** 64n - 1n)),
    bits: fc.array(fc.nat(255), { maxLength: 64 }),
    version: fc.nat(3),
    around: fc.constantFrom(0, 0xff, 0xa5),
    length: fc.integer({ min: 0, max: 4096 }),
    damage: fc.array(fc.tuple(fc.nat(4095), fc.nat(255)), { maxLength: 6 }),
  });

  test('can be restored from the report', () => {
    fc.assert(
      fc.property(anyLog, ({ count, bits, damage, ...rest }) => {
        const bytes = logBytes(count, bits, rest);
        for (const [offset, value] of damage) if (offset < bytes.length) bytes[offset] = value;
        const before = bytes.slice();
        const dump = dumpLog(excerptOf(bytes), factsOf(64 * MIB, MIB));
        assert.deepEqual(bytes, before);
        assert.deepEqual(remade(dump), bytes);
      }),
    );
  });
});

describe('describeDump', () => {
  test('lists the dirty regions as ranges', () => {
    const bits = [...Array(16).fill(0xff)];
    bits[1] = 0x0f;
    bits[15] = 0x7f;
    const dump = dumpLog(excerptOf(logBytes(128, bits)), factsOf(64 * MIB - 512, 512 * KIB));
    expect(describeDump(dump, 20)).toEqual([
      '      log: m0.log',
      '   header: version 2, 128 regions',
      '    sizes: image 1.5 KiB, mirror 64 MiB, region size 512 KiB (the test)',
      '    clean: 123 regions',
      '    dirty: 5 regions (2.5 MiB)',
      '           12-15  bytes 6291456 to 8388608',
      '           127  bytes 66584576 to 67108352',
      '   kernel: on resume copies 5 regions from the default mirror',
      'mirrorctl: the next activation copies 5 regions from the primary, unless checksums or a majority choose another leg',
    ]);
  });

  test('counts the ranges that it does not list', () => {
    const dump = dumpLog(excerptOf(logBytes(64, Array(8).fill(0x55))), NO_FACTS);
    const text = describeDump(dump, 3);
    expect(text.filter((line) => /^ +\d+$/.test(line))).toHaveLength(3);
    expect(text).toContainEqual(expect.stringContaining('and 29 more runs'));
  });

  test.each([
    { bytes: new Uint8Array(), facts: NO_FACTS, says: 'the file is empty' },
    {
      bytes: new Uint8Array(64).fill(7),
      facts: NO_FACTS,
      says: 'not a dirty log (first bytes 0707',
    },
    {
      bytes: logBytes(2n ** 64n - 1n, []),
      facts: NO_FACTS,
      says: 'created by LVM and not yet activated',
    },
    { bytes: logBytes(8, []), facts: NO_FACTS, says: 'region size unknown; give' },
    {
      bytes: logBytes(8, []),
      facts: factsOf(64 * MIB + 512, null),
      says: 'none matches this mirror size',
    },
    {
      bytes: logBytes(4096, [], { length: 1030 }),
      facts: NO_FACTS,
      says: 'missing: bits of 4,048',
    },
  ])('$says', ({ bytes, facts, says }) => {
    expect(describeDump(dumpLog(excerptOf(bytes), facts), 20).join('\n')).toContain(says);
  });
});

const restored = (bytes: Uint8Array, facts = NO_FACTS) =>
  readJson(JSON.stringify(dumpLog(excerptOf(bytes), facts)), restoredLog);

test.each(KERNEL_LOGS)('the kernel’s log $name', ({ bytes }) => {
  expect(restored(bytes)).toEqual(bytes);
});

test('any contents are restored from their dump', () => {
  const anyBytes = fc.oneof(
    fc.uint8Array({ maxLength: 3000, size: 'max' }),
    fc.uint8Array({ maxLength: 3000, size: 'max' }).map((bytes) => {
      const log = logBytes(900, [...bytes.subarray(0, 112)], { length: bytes.length });
      log.set(bytes.subarray(1136), Math.min(1136, log.length));
      return log;
    }),
  );
  fc.assert(
    fc.property(anyBytes, fc.boolean(), (bytes, known) => {
      assert.deepEqual(restored(bytes, known ? factsOf(1 << 20, 1024) : NO_FACTS), bytes);
    }),
  );
});

describe('a dump is refused with an invalid', () => {
  const dump = dumpLog(excerptOf(logBytes(10, [0xf0, 0x01], { around: 7 })), NO_FACTS);
  test.each([
    { change: { schema: 'mirrorctl.status/1' }, at: 'schema' },
    { change: { excerptBytes: 2 ** 40 }, at: 'excerptBytes' },
    { change: { excerptBytes: undefined }, at: 'excerptBytes' },
    { change: { headerHex: '7' }, at: 'headerHex' },
    { change: { headerHex: '72' }, at: 'headerHex' },
    { change: { cleanRegions: 2 ** 40 }, at: 'cleanRegions' },
    { change: { dirtyRuns: [{ first: 9, count: 2 }] }, at: 'dirtyRuns[0]' },
    { change: { dirtyRuns: [{ first: 0, count: 0 }] }, at: 'dirtyRuns[0]' },
    {
      change: {
        dirtyRuns: [
          { first: 4, count: 1 },
          { first: 2, count: 1 },
        ],
      },
      at: 'dirtyRuns[1]',
    },
    {
      change: { otherBytes: [{ offsetBytes: 4090, lengthBytes: 7, hex: '00' }] },
      at: 'otherBytes[0]',
    },
    {
      change: { otherBytes: [{ offsetBytes: 0, lengthBytes: 7, hex: '' }] },
      at: 'otherBytes[0].hex',
    },
    {
      change: { otherBytes: [{ offsetBytes: -1, lengthBytes: 1, hex: '00' }] },
      at: 'otherBytes[0].offsetBytes',
    },
  ])('$at', ({ change, at }) => {
    const faulty = JSON.stringify({ ...dump, ...change });
    expect(() => readJson(faulty, restoredLog)).toThrow(JsonFault);
    expect(() => readJson(faulty, restoredLog)).toThrow(expect.objectContaining({ at }));
  });
});
