/** What a user sees of the extents that scattered writes keep marked. */
import path from 'node:path';
import { expect, test } from 'vitest';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { KIB, MIB, makeFile, ScratchMirror } from '../support/scratch-mirror.ts';

const REGION = 16 * KIB;
/** Extents are kept only where marks take time. */
const SLOW_LOG = ['--inject', 'log:any:delay=20'];

test('kept extents are reported, follow their setting, and outlast only a crash', async () => {
  const directory = scratchDirectory();
  const legs = ['a', 'b'].map((name) => makeFile(path.join(directory, name), 16 * MIB, 'zero'));
  const m = new ScratchMirror(directory, legs);
  const scatter = async (extent: number) => {
    const client = await m.connect();
    const offsets = Array.from({ length: 220 }, (_, region) => (extent * 256 + region) * REGION);
    await client.write(offsets[0], Buffer.alloc(4096));
    await Promise.all(offsets.map((offset) => client.write(offset, Buffer.alloc(4096, 1))));
    client.close();
  };
  const kept = async () => (await m.status()).keptRegions;
  await m.do('create', 'm', ...legs, '--region-size', '16k', '--nosync', '--yes');
  await m.activate(...SLOW_LOG);
  await scatter(0);
  expect(await m.do('status', 'm')).toMatch(/768\s+clean,\s+\d+\s+kept\s+marked/);
  expect(await m.do('why', 'm', '250')).toMatch(/state: +kept marked.*its extent is busy/s);
  expect(await m.do('regions', 'm')).toMatch(/kept marked\n +256 +768 .* clean$/);
  const { regions } = JSON.parse(await m.do('regions', 'm', '--json', '--state', 'clean'));
  expect(regions.slice(-2)).toMatchObject([
    { state: 'clean', keptMarked: true },
    { state: 'clean', first: 256 },
  ]);
  expect(await m.do('log', 'dump', 'm')).toMatch(/clean: 768 .*kept marked.*resync 4 MiB/s);

  expect((await m.run('set', 'm', 'keep-marked=64')).stderr).toContain('128MiB');
  expect((await m.run('set', 'm', 'keep-marked=99999P')).stderr).toContain('8PiB');
  expect(await m.do('log', 'dump', 'm')).toContain('a crash now would resync');
  await m.do('set', 'm', 'keep-marked=0');
  await expect.poll(kept, WAIT_LIMIT).toBe(0);
  await m.do('set', 'm', 'keep-marked=1G');
  // This replaces the engine.
  await m.do('set', 'm', 'read-policy=primary');
  await scatter(1);
  expect(await kept()).toBeGreaterThan(0);
  await m.do('deactivate', 'm');
  expect(JSON.parse(await m.do('log', 'dump', 'm', '--json')).dirtyRegions).toBe(0);

  await m.activate(...SLOW_LOG);
  await scatter(2);
  await m.kill();
  expect(await m.do('log', 'dump', 'm')).toMatch(/256 regions.*kept\s+marked/s);
});
