/** The explanation and the hexdump of a log. */
import assert from 'node:assert/strict';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { byteCount } from '../../../src/core/units.ts';
import { examine, NO_FACTS } from '../../../src/forensics/log/log-excerpt.ts';
import {
  describeExplanation,
  explainLog,
  hexdumpLines,
} from '../../../src/forensics/log/log-explain.ts';
import { excerptOf, factsOf, logBytes } from './log-bytes.ts';

const MIB = 1 << 20;
const explain = (bytes: Uint8Array, facts = NO_FACTS) =>
  explainLog(examine(excerptOf(bytes), facts), facts);

test('the ranges cover all bytes without gap or overlap', () => {
  const anyLog = fc.record({
    count: fc.oneof(fc.bigInt(0n, 30_000n), fc.bigInt(0n, 2n ** 64n - 1n)),
    version: fc.nat(3),
    length: fc.integer({ min: 0, max: 4096 }),
    isLog: fc.boolean(),
  });
  fc.assert(
    fc.property(anyLog, ({ count, isLog, ...rest }) => {
      const bytes = logBytes(count, [0x5a], rest);
      if (!isLog) bytes.fill(0x42, 0, 4);
      let end = 0;
      for (const range of explain(bytes).ranges) {
        assert.equal(range.first, end);
        assert(range.end > range.first);
        end = range.end;
      }
      assert.equal(end, bytes.length);
    }),
  );
});

describe('explainLog', () => {
  test('names the parts of a log of ten regions', () => {
    const { ranges } = explain(logBytes(10, [0xff, 0x01], { around: 0xa5 }));
    expect(ranges.map(({ first, end, name }) => [first, end, name])).toEqual([
      [0, 4, 'magic'],
      [4, 8, 'version'],
      [8, 16, 'region count'],
      [16, 1024, 'unused'],
      [1024, 1026, 'clean bits'],
      [1026, 1032, 'padding'],
      [1032, 1536, 'slack'],
      [1536, 4096, 'after the log'],
    ]);
    expect(ranges[3]?.says).toContain('all 0xa5');
    expect(ranges[4]).toMatchObject({
      hex: 'ff01',
      says: expect.stringContaining('9 clean, 1 dirty'),
    });
    expect(ranges[5]?.says).toContain('all zero');
  });

  test('shows the dirty bits far behind the first bytes, but not the padding', () => {
    const bits = [...Array(40).fill(0xff), 0xdd, 0x03];
    const explanation = explain(logBytes(330, bits));
    expect(explanation).toMatchObject({ dirtyBytes: [{ offset: 1064 }], moreDirtyRegions: 0 });
    expect(describeExplanation(explanation).join('\n')).toContain(
      'byte 1064 is 11011101: dirty regions 321, 325',
    );
    expect(explain(logBytes(200, Array(25).fill(0))).moreDirtyRegions).toBe(72);
  });

  test('uses the block size of the device', () => {
    const log = examine(excerptOf(logBytes(8, [1]), { blockBytes: byteCount(4096) }), NO_FACTS);
    expect(explainLog(log, NO_FACTS).ranges.at(-1)).toMatchObject({ name: 'slack', end: 4096 });
  });

  test('distinguishes uniform from other content', () => {
    const { ranges } = explain(logBytes(8, [1]).with(1535, 7));
    expect(ranges.find(({ name }) => name === 'slack')?.says).toContain('other content');
  });

  test('reports a truncated part', () => {
    const { ranges } = explain(logBytes(4096, [1], { length: 1100 }));
    expect(ranges.at(-1)).toMatchObject({ name: 'clean bits', end: 1100 });
    expect(ranges.at(-1)?.says).toContain('cut off after 76 bytes');
  });

  test.each([
    { bytes: logBytes(2n ** 64n - 1n, [1]), says: 'created by LVM' },
    { bytes: logBytes(2n ** 33n, [1]), says: 'more than the format allows' },
    { bytes: logBytes(8, [1], { version: 1 }), says: 'written by old kernels' },
    { bytes: logBytes(8, [1], { version: 7 }), says: 'unknown version 7' },
    { bytes: new Uint8Array(4096).fill(0x41), says: 'an area filled with 0x41' },
  ])('$says', ({ bytes, says }) => {
    expect(JSON.stringify(explain(bytes).ranges)).toContain(says);
  });
});

test('describeExplanation ends with what the kernel and mirrorctl would copy', () => {
  const text = describeExplanation(explain(logBytes(8, [0x7f]), factsOf(8 * MIB, MIB)));
  expect(text.slice(0, 4)).toEqual([
    'm0.log',
    '       0 to 4       magic',
    '          72 52 69 4d',
    '          a dirty log: 0x4d695272, little-endian',
  ]);
  expect(text.slice(-2)).toEqual([
    'with this log, the kernel copies 1 region from the default mirror',
    'with this log, mirrorctl’s next activation copies 1 region from the primary, unless checksums or a majority choose another leg',
  ]);
});

const dumpOf = (bytes: Uint8Array) =>
  hexdumpLines(bytes, explainLog(examine(excerptOf(bytes), NO_FACTS), NO_FACTS));

test('a hexdump has part names, log offsets and one star for repeated lines', () => {
  const lines = dumpOf(logBytes(10, [0xff, 0x01], { length: 1536 }));
  expect(lines.slice(0, 3)).toEqual([
    '# magic: a dirty log: 0x4d695272, little-endian',
    '00000000  72 52 69 4d                                       |rRiM|',
    '# version: version 2, the current one',
  ]);
  const unused = lines.findIndex((line) => line.startsWith('# unused'));
  expect(lines.slice(unused + 1, unused + 4)).toEqual([
    '00000010  00 00 00 00 00 00 00 00  00 00 00 00 00 00 00 00  |................|',
    '*',
    '000003f0  00 00 00 00 00 00 00 00  00 00 00 00 00 00 00 00  |................|',
  ]);
  expect(lines).toContain('00000400  ff 01                                             |..|');
  expect(lines.at(-1)).toBe('00000600');
});

test('a hexdump contains exactly the bytes of the log', () => {
  const bytes = Uint8Array.from({ length: 1536 }, (_, at) => (at * 37) % 256);
  bytes.set(logBytes(10, []).subarray(0, 16));
  const shown = dumpOf(bytes)
    .filter((line) => /^[0-9a-f]{8} {2}/.test(line))
    .flatMap((line) => line.slice(10, 60).trim().split(/ +/))
    .map((word) => Number.parseInt(word, 16));
  expect(Uint8Array.from(shown)).toEqual(bytes);
});
