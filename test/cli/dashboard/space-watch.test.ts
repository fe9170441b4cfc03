import { statfsSync } from 'node:fs';
import { expect, test } from 'vitest';
import { SpaceWatch } from '../../../src/cli/dashboard/space-watch.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';

test('the space of a file system is known a moment later, and only while it is mounted', async () => {
  const watch = new SpaceWatch();
  expect(watch.look('/')).toBeUndefined();
  await expect.poll(() => watch.look('/')?.usedBytes, WAIT_LIMIT).toBeGreaterThan(0);
  const { blocks, bsize } = statfsSync('/');
  const { usedBytes = 0, freeBytes = 0 } = watch.look('/') ?? {};
  expect(usedBytes + freeBytes).toBeLessThanOrEqual(blocks * bsize);
  expect(watch.look(null)).toBeUndefined();
});
