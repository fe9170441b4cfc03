import { closeSync, ftruncateSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { findHoles, findHolesOfFile } from '../../../src/cli/dashboard/find-holes.ts';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';

const REGION_BYTES = 4 * 2 ** 20;

test('the holes of an image are found in regions of the mirror, from the offset of the leg', async () => {
  // tmpfs is known to report holes, unlike some file systems below /tmp.
  const directory = mkdtempSync('/dev/shm/mirrorctl-holes-');
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = path.join(directory, 'a.img');
  const fd = openSync(file, 'w');
  ftruncateSync(fd, 11 * REGION_BYTES);
  for (const region of [0, 3, 4]) writeSync(fd, 'x', region * REGION_BYTES + 5000);
  closeSync(fd);
  const geometry = { regionCount: 10, regionSizeBytes: REGION_BYTES };
  expect(await findHolesOfFile(file, REGION_BYTES, geometry)).toEqual([
    { first: 0, count: 2 },
    { first: 4, count: 6 },
  ]);
});

test.each(['/dev/null', '/no/such.img', 'nbd://host'])('the leg %s tells no holes', async (leg) => {
  const legs = RUNNING.legs.map((one) => ({ ...one, path: leg }));
  expect(await findHoles({ ...RUNNING, legs })).toBe(null);
});
