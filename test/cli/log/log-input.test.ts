/** `--live NAME`: reads the log of a running engine, here a fake one. */

import { expect, test } from 'vitest';
import { byteCount, regionCount } from '../../../src/core/units.ts';
import { encodeLog } from '../../../src/engine/log/disk-format.ts';
import { RegionBitset } from '../../../src/engine/log/region-bitset.ts';
import { RUNNING } from '../../schema/status/mirror-status-example.ts';
import { HOME } from '../../state-dir/example-definition.ts';
import { Bench } from '../run-command.ts';

/** A fake engine whose log has 128 dirty regions. */
async function running(): Promise<Bench> {
  const bench = new Bench();
  bench.define(HOME);
  const log = encodeLog(new RegionBitset(regionCount(128)), byteCount(512));
  const image = Buffer.from(log).toString('base64');
  await bench.engine('home', async ({ ask }) => {
    if (ask === 'status') return { status: { ...RUNNING, keptRegions: 100 } };
    if (ask !== 'log') throw new Error(`asked for ${ask}`);
    return { log: { image, at: '2026-11-22T16:00:00Z' } };
  });
  return bench;
}

test('--live uses the log of the engine and the geometry of the definition', async () => {
  const bench = await running();
  const { document } = await bench.json('log', 'dump', '--live', 'home');
  expect(document).toMatchObject({
    ...{ path: 'the running log of home', headerState: 'normal', dirtyRegions: 128 },
    ...{ regionSizeBytes: 512 * 1024, factsFrom: 'the definition of home', imageBytes: 1536 },
  });
  expect((await bench.run('log', 'explain', '--live', 'home')).out).toContain('128 regions');
});

test('the dump of an active mirror counts the kept regions, and says what a crash costs', async () => {
  const { out } = await (await running()).run('log', 'dump', '--live', 'home');
  expect(out).toContain('dirty: 128 regions (64 MiB): 100 kept marked, 28 written or out of sync');
  expect(out).toMatch(/mirrorctl: a crash now would resync 64 MiB\n$/);
});

test.each([
  {
    words: ['dump', 'x.log', '--live', 'home'],
    code: 64,
    says: '--live home conflicts with LOG x.log',
  },
  { words: ['diff', 'a', 'b', '--live', 'home'], code: 66, says: 'log not found: a' },
  { words: ['dump'], code: 64, says: 'missing argument: LOG' },
  { words: ['verify'], code: 64, says: 'or --live NAME' },
  { words: ['dump', '--live', 'other'], code: 66, says: 'other' },
  {
    words: ['dump', '--at', '1', '--live', 'home'],
    code: 64,
    says: '--at needs the name of a mirror',
  },
])('log $words: $says', async ({ words, code, says }) => {
  const ran = await (await running()).run('log', ...words);
  expect([ran.code, ran.aside]).toEqual([code, expect.stringContaining(says)]);
});

test('--live fails if the mirror is not active', async () => {
  const bench = new Bench();
  bench.define(HOME);
  const ran = await bench.run('log', 'dump', '--live', 'home');
  expect([ran.code, ran.aside]).toEqual([69, expect.stringContaining('[ENGINE_UNREACHABLE]')]);
});
