/**
 * Crosses an unfinished rollback with each operation that status/admit.ts does not restrict. None of them may
 * serve the mixed data, or keep the rollback from being completed.
 */
import fs from 'node:fs';
import { expect, test } from 'vitest';
import { rollbackRecord } from '../../src/state-dir/rollback-file.ts';
import { MIB } from '../end-to-end/support/scratch-mirror.ts';
import { BackedUpMirror } from './backed-up-mirror.ts';

/** Each must succeed. `DIR` is the directory of the legs. */
const OPERATIONS = [
  ['activate m --source 1 --yes'],
  ['activate m --read-only', 'deactivate m', 'activate m --read-write'],
  ['activate m', 'leg add m DIR/c.img --yes', 'wait m --until in-sync', 'leg remove m 0 --yes'],
  ['activate m', 'leg replace m 1 DIR/c.img --yes', 'wait m --until idle'],
  ['activate m', 'leg fail m 0 --yes', 'leg clear m 0 --yes', 'leg set m 1 --prefer'],
  ['leg set m 1 --primary --yes', 'leg add m DIR/c.img --yes'],
  ['resize m 5M --grow-legs --yes', 'resize m 4M --yes'],
  ['check m', 'check m --repair --from 1 --yes'],
  ['activate m', 'check m', 'recovery pause m', 'recovery resume m', 'acknowledge m'],
  ['set m checksums=on backups=off --yes'],
  ['set m name=other', 'set other name=m'],
  ['log edit m --set-dirty 0-7 --yes', 'log repair m --yes'],
];

test.each(OPERATIONS.map((lines) => [lines.join('; '), lines]))('%s', async (_, lines) => {
  const m = await BackedUpMirror.start();
  const { backup } = await m.backUp();
  await m.write(MIB, MIB);
  await m.do('deactivate m');
  const paths = { stateDir: m.mirror.stateDir };
  rollbackRecord.write(paths, 'm', { directory: m.directory, backup, at: null, isPartial: false });
  for (const line of lines) {
    const [verb, name, ...flags] = line.replace('DIR', m.at('.')).split(' ');
    if (verb === 'activate') {
      await m.mirror.activate(...flags);
      await expect(m.mirror.connect()).rejects.toThrow(/rollback/);
    } else await m.do([verb, name, ...flags].join(' '));
  }
  expect((await m.mirror.status()).problems).toContain('rollback-unfinished');
  await m.do('backup rollback m --yes');
  if (!(await m.mirror.status()).active) await m.mirror.activate();
  await m.mirror.inSync();
  for (const { path } of (await m.mirror.status()).legs)
    expect(
      fs
        .readFileSync(path)
        .subarray(0, 4 * MIB)
        .equals(m.contents.get(backup)),
    ).toBe(true);
});
