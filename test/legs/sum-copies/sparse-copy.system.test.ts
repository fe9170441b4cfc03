import { statSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { InProcessMirror } from '../../end-to-end/support/in-process-mirror.ts';
import { MIB } from '../../end-to-end/support/scratch-mirror.ts';
import { scratchDirectory } from '../../scratch-directory.ts';

test('the copy of the checksums on a sparse image takes space only for the written parts', async () => {
  const directory = scratchDirectory();
  const legs = ['a.img', 'b.img'].map((name) => path.join(directory, name));
  const mirror = new InProcessMirror(directory, legs);
  await mirror.do('create', 'm', ...legs, '--size', '64G', '--yes');
  const client = await mirror.serve();
  for (let gib = 0; gib < 64; gib += 1) await client.write(gib * 1024 * MIB, Buffer.alloc(4096, 1));
  await mirror.do('deactivate', 'm', '--yes');
  expect(await mirror.status()).toMatchObject({ checksumsSurviveSystemDisk: true });
  // The directory has 1 MiB, and a page for each block would take 64 MiB.
  for (const leg of legs) expect(statSync(`${leg}.sums`).blocks * 512).toBeLessThan(3 * MIB);
});
