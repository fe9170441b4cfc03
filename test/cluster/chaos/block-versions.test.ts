import { expect, test } from 'vitest';
import { BlockVersions } from './block-versions.ts';

test.each([
  [[0, 0], 0, null],
  [[1, 1], 99, null],
  [[2, 1], 99, null],
  [[0, 1], 0, 'version 0 of block 0 was replaced before version 1 of block 1 was written'],
  [[1, 0], 99, 'version 0 of block 1 was replaced before the image was made'],
  [[3, 1], 0, 'version 3 of block 0 was never written'],
])('an image with the versions %j, made after %d, has the fault: %s', (image, earliest, fault) => {
  const versions = new BlockVersions();
  versions.begin(0, 10).acknowledgedAt = 11;
  versions.begin(1, 20).acknowledgedAt = 21;
  versions.begin(0, 30);
  expect(versions.findFault(image, earliest)).toBe(fault);
});

test('a loss excuses only the writes before it that were not flushed', () => {
  const versions = new BlockVersions();
  const write = (block: number, at: number) =>
    Object.assign(versions.begin(block, at), { acknowledgedAt: at + 1 });
  const oldest = () => [0, 1, 2, 3].map((block) => versions.oldestAt(block, 99));
  write(0, 10);
  versions.noteDeactivation();
  write(1, 20).isFlushed = true;
  write(1, 30);
  write(2, 30);
  write(3, 50);
  expect(oldest()).toEqual([1, 2, 1, 1]);
  versions.noteLoss(40);
  versions.noteDeactivation();
  expect(oldest()).toEqual([1, 1, 0, 1]);
  expect(versions.findFault([1, 1, 0, 1], 99)).toBeNull();
  expect(versions.findFault([1, 0, 0, 1], 99)).toContain('version 0 of block 1 was replaced');
});
