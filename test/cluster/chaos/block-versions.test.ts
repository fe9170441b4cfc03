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
