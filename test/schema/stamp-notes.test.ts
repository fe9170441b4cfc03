import { expect, test } from 'vitest';
import { compareStamps } from '../../src/engine/identity/judge-leg.ts';
import {
  compareHeads,
  flushedHead,
  hasFlag,
  isHeadInDoubt,
  UNKNOWN_HEAD,
  withFlag,
  withHead,
} from '../../src/schema/stamp-notes.ts';

const head = (...pieces: (number | null)[]) => ({ pieces, sectors: [] });

test('a sector that had unflushed writes may have any of its versions, and another one is a doubt', () => {
  const stamp = withHead(null, { pieces: [[7], []], sectors: [[], [[1, 2], [3]]] });
  const judge = (...sectors: number[]) => {
    const found = { pieces: [7, 0], sectors: [[8, 8], sectors] };
    return [compareHeads(stamp, found), isHeadInDoubt(stamp, found)];
  };
  expect(judge(1, 3)).toEqual(['same', false]);
  expect(judge(2, 3)).toEqual(['same', false]);
  expect(judge(9, 3)).toEqual(['same', true]);
  expect(isHeadInDoubt(withHead(null, UNKNOWN_HEAD), head(1))).toBe(true);
  expect(isHeadInDoubt(null, head(1))).toBe(false);
  expect(judge(1, 9)).toEqual(['other', false]);
});

test('only the pieces of a head that both sides know are compared', () => {
  const stamp = withHead(null, flushedHead(head(-1, null, 0)));
  expect(compareHeads(stamp, head(2 ** 32 - 1, 9, 0))).toBe('same');
  expect(compareHeads(stamp, head(-1, 9, 1))).toBe('other');
  expect(compareHeads(stamp, head(null, 9))).toBe('unknown');
  expect(compareHeads(stamp, undefined)).toBe('unknown');
  expect(compareHeads(withHead(null, flushedHead(head())), head(1))).toBe('unknown');
  expect(compareHeads(null, head(1))).toBe('unknown');
});

test('notes leave the count of writes and each other as they are', () => {
  const counted = 'boot:7 12:0';
  const stamp = withFlag(withHead(counted, flushedHead(head(5))), 'unwatched');
  expect(withFlag(stamp, 'unwatched')).toBe(stamp);
  expect([hasFlag(stamp, 'unwatched'), hasFlag(stamp, 'unflushed')]).toEqual([true, false]);
  expect(compareHeads(stamp, head(5))).toBe('same');
  expect(compareStamps(stamp, counted)).toBe('same');
  expect(compareStamps(stamp, 'boot:7 20:0')).toBe('other');
  expect(compareStamps(withHead(null, flushedHead(head(5))), counted)).toBe('unknown');
});
