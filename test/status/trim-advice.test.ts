import { expect, test } from 'vitest';
import { formatStep } from '../../src/core/advice.ts';
import { stepToTrim } from '../../src/status/trim-advice.ts';

test('ext4 is made to forget its last trim by one with a larger minimum', () => {
  expect(formatStep(stepToTrim('/srv', 'ext4'))).toMatch(
    /fstrim --minimum 1M \/srv.*fstrim \/srv$/,
  );
});

test('btrfs is mounted again before it is trimmed', () => {
  expect(formatStep(stepToTrim('/srv', 'btrfs'))).toMatch(/mount them again.*: fstrim \/srv$/);
});
