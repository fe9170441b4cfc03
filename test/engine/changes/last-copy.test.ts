/** The bytes that a step leaves without a right copy. */
import { expect, test } from 'vitest';
import type { ByteRanges } from '../../../src/core/byte-ranges.ts';
import { byteCount, LEG_COUNT_MAX } from '../../../src/core/units.ts';
import type { LegCopy, Step } from '../../../src/engine/changes/last-copy.ts';
import {
  disputedBytes,
  findLastCopies,
  rangesInSync,
  wholeOf,
} from '../../../src/engine/changes/last-copy.ts';
import type { LegDamage } from '../../../src/schema/damage-record.ts';
import { NO_DAMAGE } from '../../../src/schema/damage-record.ts';
import { HOME } from '../../state-dir/example-definition.ts';

const BLOCK: ByteRanges = [{ offset: 4096, length: 4096 }];
const place = (leg: number) => ({ path: `/${leg}.img`, offsetBytes: byteCount(0) });
const GOOD: LegCopy = { current: wholeOf(HOME), damage: NO_DAMAGE, isNew: false, isOnline: true };
const damaged = (damage: Partial<LegDamage>): LegCopy => ({
  ...GOOD,
  damage: { ...NO_DAMAGE, ...damage },
});
const WRONG = damaged({ wrong: BLOCK });
const STALE: LegCopy = { ...GOOD, current: [], isOnline: false };

function lostBy(step: Step, legs: readonly LegCopy[], lost: ByteRanges = []): ByteRanges {
  const definition = { ...HOME, legs: legs.map((_, leg) => place(leg)) };
  return findLastCopies({ disputed: [], definition, legs, lost }, step).ranges;
}

const REMOVE: Step = { change: 'removeLeg', leg: place(1) };
const FAIL: Step = { change: 'failLeg', leg: place(1), at: '', uuid: null };
const REPLACE: Step = { change: 'replaceLeg', leg: place(1), by: place(99), isSpare: true };
const clear = (isBlank: boolean): Step => ({ change: 'clearLeg', leg: place(1), isBlank });
const trust = (offset: number): Step => ({
  change: 'trustLeg',
  leg: place(0),
  range: { offset, length: 8192 },
});
const MANY = [WRONG, STALE, ...Array<LegCopy>(LEG_COUNT_MAX - 2).fill(WRONG)];

test.each<[string, Step, LegCopy[]]>([
  ['removing the right leg', REMOVE, [WRONG, GOOD]],
  ['removing the leg beside a suspect one', REMOVE, [damaged({ suspect: BLOCK }), GOOD]],
  ['removing the leg beside a bad sector', REMOVE, [damaged({ unreadable: BLOCK }), GOOD]],
  ['removing a leg that has missed writes', REMOVE, [WRONG, STALE]],
  ['removing a leg while a third is offline', REMOVE, [WRONG, GOOD, { ...GOOD, isOnline: false }]],
  ['failing the right leg', FAIL, [WRONG, GOOD]],
  ['overwriting a changed leg', clear(true), [WRONG, STALE]],
  ['a spare for which a leg must make room', REPLACE, MANY],
  ['trusting the wrong leg', trust(0), [WRONG, GOOD]],
  ['trusting the wrong leg while the other is offline', trust(0), [WRONG, STALE]],
  ['dropping the sums that could prove a stale leg', { change: 'dropChecksums' }, [WRONG, STALE]],
])('%s loses the block', (_, step, legs) => {
  expect(lostBy(step, legs)).toEqual(BLOCK);
  expect(lostBy(step, legs, BLOCK)).toEqual([]);
});

test.each<[string, Step, LegCopy[]]>([
  ['removing the wrong leg', REMOVE, [GOOD, WRONG]],
  ['removing a leg that is wrong, too', REMOVE, [WRONG, WRONG]],
  ['removing a new leg', REMOVE, [WRONG, { ...GOOD, current: [], isNew: true }]],
  ['removing one of two right legs', REMOVE, [WRONG, GOOD, GOOD]],
  ['failing a leg that is offline', FAIL, [WRONG, STALE]],
  ['bringing a leg back', clear(false), [WRONG, STALE]],
  ['a replacement that keeps the leg', REPLACE, [WRONG, STALE]],
  ['trusting the wrong leg elsewhere', trust(8192), [WRONG, GOOD]],
  ['trusting a leg with a bad sector', trust(0), [damaged({ unreadable: BLOCK }), GOOD]],
  ['dropping the sums beside a right leg', { change: 'dropChecksums' }, [WRONG, GOOD, STALE]],
])('%s loses nothing', (_, step, legs) => {
  expect(lostBy(step, legs)).toEqual([]);
});

test('a leg with widespread corruption is no sure copy of anything', () => {
  expect(lostBy(REMOVE, [damaged({ failedBlocks: 1_000_000 }), GOOD])).toEqual(wholeOf(HOME));
});

test('the ranges in sync follow the bit of the leg, and end with the mirror', () => {
  const definition = { ...HOME, regionSizeBytes: byteCount(10), sizeBytes: byteCount(45) };
  expect(rangesInSync(definition, Uint16Array.of(0, 1, 2, 0, 1), 1)).toEqual([
    { offset: 0, length: 20 },
    { offset: 30, length: 15 },
  ]);
});

test('the disputed bytes are found without a copy of the flags of all regions', () => {
  const differing = new Uint8Array(2 ** 20).fill(2, 3, 5);
  const sizeBytes = byteCount(10 * differing.length);
  const definition = { ...HOME, regionSizeBytes: byteCount(10), sizeBytes };
  const before = process.memoryUsage().arrayBuffers;
  expect(disputedBytes(definition, differing)).toEqual([{ offset: 30, length: 20 }]);
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(differing.length);
});
