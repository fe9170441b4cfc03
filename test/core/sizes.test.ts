import assert from 'node:assert/strict';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { MirrorError } from '../../src/core/errors.ts';
import {
  formatBytes,
  formatDuration,
  formatRate,
  formatRegions,
  parseOffset,
  parseSeconds,
  parseSize,
} from '../../src/core/sizes.ts';

const KIB = 1024;
const MIB = 1024 ** 2;
const GIB = 1024 ** 3;
const LARGEST = Number.MAX_SAFE_INTEGER;

test.each([
  ['0', 0],
  ['67108864', 67_108_864],
  ['67108864b', 67_108_864],
  ['512k', 512 * KIB],
  ['512K', 512 * KIB],
  ['512KiB', 512 * KIB],
  ['2MiB', 2 * MIB],
  ['2mib', 2 * MIB],
  ['1.5G', 1.5 * GIB],
  ['4Gi', 4 * GIB],
  ['1.1G', 1_181_118_464],
  ['0.5k', 512],
  ['1.0009765625k', 1025],
  ['2048s', MIB],
  ['2048S', MIB],
  ['0.5s', 256],
  ['1T', 1024 ** 4],
  ['7P', 7 * 1024 ** 5],
  ['007', 7],
  [' 1 k ', KIB],
  [String(LARGEST), LARGEST],
])('parseSize reads %s as %i bytes', (text, bytes) => {
  expect(parseSize(text, '--size')).toBe(bytes);
});

const REFUSED: readonly (readonly [string, string, string])[] = [
  ['10kb', 'could mean powers of 1000 or of 1024', 'use 10kiB for 1024'],
  ['1GB', 'could mean powers of 1000 or of 1024', 'use 1GiB for 1024'],
  ['0.3k', 'is not a whole number of bytes', 'use a smaller unit'],
  ['1.5', 'is not a whole number of bytes', 'use a smaller unit'],
  ['8P', 'is not below the limit of 8 PiB', 'use a smaller size'],
  ['16E', 'is not below the limit of 8 PiB', 'use a smaller size'],
  ['9007199254740992', 'is not below the limit of 8 PiB', 'use a smaller size'],
  ['18446744073709551616', 'is not below the limit of 8 PiB', 'use a smaller size'],
  ...[
    '',
    ' ',
    '-1',
    '+1',
    '1e3',
    '0x10',
    '1,5k',
    '.5k',
    '1.k',
    'k',
    'many',
    '1 2',
    '1kk',
    '1sb',
    '1Zi',
    '１',
    '1\n2',
  ].map((word) => [word, 'is not a size', 'use bytes or a unit: 512k, 2MiB, 1.5G, 2048s'] as const),
];

test.each(REFUSED)('parseSize refuses %j with a hint', (word, why, hint) => {
  expect(() => parseSize(word, '--size')).toThrow(
    expect.objectContaining({
      ...{ code: 'SIZE_MALFORMED', message: `--size '${word}' ${why}`, hint },
    }),
  );
});

test('parseSize returns a whole number of bytes or throws SIZE_MALFORMED for any string', () => {
  const number = fc.tuple(
    fc.nat(),
    fc.constantFrom('', '.5', '.25', '.1'),
    fc.constantFrom('', ...'bskMGTPEiB'),
  );
  fc.assert(
    fc.property(
      fc.oneof(
        fc.string(),
        number.map((parts) => parts.join('')),
      ),
      (word) => {
        try {
          const bytes = parseSize(word, 'it');
          assert.ok(Number.isSafeInteger(bytes) && bytes >= 0);
        } catch (error) {
          assert.ok(error instanceof MirrorError && error.code === 'SIZE_MALFORMED', String(error));
        }
      },
    ),
    { numRuns: 500 },
  );
});

test('parseSize is exact for whole numbers of each unit', () => {
  const units = ['', 'k', 'M', 'G', 'T', 'P'];
  fc.assert(
    fc.property(fc.nat(7), fc.nat(units.length - 1), fc.nat(1023), (high, unit, low) => {
      const count = high * 128 + (low % 128);
      const bytes = BigInt(count) * 1024n ** BigInt(unit);
      if (bytes > BigInt(LARGEST)) return;
      assert.equal(BigInt(parseSize(`${count}${units[unit]}`, 'it')), bytes);
    }),
  );
});

test.each([
  [0, '0 bytes'],
  [1023, '1023 bytes'],
  [KIB, '1 KiB'],
  [1536, '1.5 KiB'],
  [512 * KIB, '512 KiB'],
  [MIB - 1, '1 MiB'],
  [2.8 * GIB, '2.8 GiB'],
  [4 * GIB, '4 GiB'],
  [LARGEST, '8 PiB'],
])('formatBytes formats %i as %s', (bytes, text) => {
  expect(formatBytes(bytes)).toBe(text);
});

test('formatRate and formatDuration round to whole bytes and seconds', () => {
  expect(formatRate(212 * MIB + 0.3)).toBe('212 MiB/s');
  expect([0, 0.1, 12.2, 60, 3599.5, 3600, 360_000].map(formatDuration)).toEqual([
    ...['0:00:00', '0:00:01', '0:00:13', '0:01:00', '1:00:00', '1:00:00', '100:00:00'],
  ]);
});

test.each([
  [1, null, '1 region'],
  [0, null, '0 regions'],
  [65_536, null, '65,536 regions'],
  [1, 1, '1 of 1 region'],
  [1024, 8192, '1,024 of 8,192 regions'],
])('formatRegions formats %s of %s as %s', (count, total, text) => {
  expect(formatRegions(count, total)).toBe(text);
});

const RUNS = { numRuns: 300 };

test('a fraction of a large unit is rounded up by less than 4 KiB, and never in an offset', () => {
  fc.assert(
    fc.property(fc.nat(99_999), fc.constantFrom(2, 3, 4), (hundredths, power) => {
      const word = `${(hundredths / 100).toFixed(2)}${' kMGT'[power]}`;
      const bytes = parseSize(word, 'it');
      const surplus = BigInt(bytes) * 100n - BigInt(hundredths) * 1024n ** BigInt(power);
      assert.ok(bytes % 4096 === 0 && surplus >= 0n && surplus < 4096n * 100n, word);
      if (surplus === 0n) assert.equal(parseOffset(word, 'it'), bytes);
      else assert.throws(() => parseOffset(word, 'it'), /not a whole number/);
    }),
    RUNS,
  );
});

test('parseSeconds adds up hours, minutes and seconds', () => {
  fc.assert(
    fc.property(fc.nat(999), fc.nat(999), fc.nat(999), (hours, minutes, seconds) => {
      const sum = hours * 3600 + minutes * 60 + seconds;
      const words = [
        `${hours}h${minutes}m${seconds}s`,
        `${hours * 60 + minutes}min ${seconds}sec`,
        `${sum}`,
      ];
      assert.deepEqual(
        words.map((word) => parseSeconds(word)),
        [sum, sum, sum],
      );
    }),
    RUNS,
  );
  expect([parseSeconds('500ms'), parseSeconds('1.5d'), parseSeconds('2', 60)]).toEqual([
    0.5, 129_600, 120,
  ]);
});

test.each([
  ['1m', 60],
  ['5 Minutes', 300],
  ['hourly', 3600],
  ['1 hour 30 minutes', 5400],
  ['daily', 86_400],
  ['every day', 86_400],
  ['Weekly', 7 * 86_400],
  ['every 2 weeks', 14 * 86_400],
  ['1mo', 30 * 86_400],
  ['1 month', 30 * 86_400],
  ['monthly', 30 * 86_400],
  ['yearly', 365 * 86_400],
  ...['1M', 'every', 'every 2', 'dayly', 'daily 2h', '2 weeks ago'].map((text) => [
    text,
    Number.NaN,
  ]),
])('parseSeconds reads %j as %d', (text, seconds) => {
  expect(parseSeconds(text)).toBe(seconds);
});

test('parseSeconds returns NaN if any other character is in a duration', () => {
  fc.assert(
    fc.property(fc.nat(5), fc.constantFrom(...'-+xeM:,\n'), (at, other) => {
      assert.ok(Number.isNaN(parseSeconds([...'1h30m'].toSpliced(at, 0, other).join(''))));
    }),
    RUNS,
  );
  expect(['', 's', '1h30', '1.s'].map((word) => parseSeconds(word))).toEqual(
    Array(4).fill(Number.NaN),
  );
});
