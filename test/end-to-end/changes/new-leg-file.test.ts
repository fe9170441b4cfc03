/** `leg add` and `leg replace` with an image file that does not exist yet. */
import { mkdirSync, rmSync, statSync, utimesSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import { MIB, makeFile } from '../support/scratch-mirror.ts';

test.each(['active', 'inactive'])(
  'a dry run on an %s mirror predicts the change, and leaves the directory untouched',
  async (state) => {
    const directory = scratchDirectory();
    // The daemon writes a copy of the checksums beside each leg, so each leg has its own directory.
    for (const name of 'abcd') mkdirSync(path.join(directory, name));
    const files = ['a/leg', 'b/leg'].map((name) =>
      makeFile(path.join(directory, name), 4 * MIB, 'random'),
    );
    const mirror = new InProcessMirror(directory, files);
    await mirror.do('create', 'm', ...files, '--yes');
    await mirror.activate();
    await mirror.inSync();
    const copies = async () => (await mirror.status()).legs.map((leg) => leg.checksumCopy?.state);
    if (state === 'inactive') await mirror.do('deactivate', 'm');
    else await expect.poll(copies, WAIT_LIMIT).toEqual(['stored', 'stored']);
    rmSync(files[1]);
    for (const line of ['replace m 1 b/leg', 'add m c/leg', 'replace m 1 d/leg']) {
      const legs = path.join(directory, path.dirname(line.split(' ').at(-1)));
      const plan = async (...flags: string[]) =>
        JSON.parse(await mirror.do('leg', ...line.split(' '), '--json', ...flags)).plan;
      utimesSync(legs, 0, 0);
      const predicted = await plan('-n');
      expect(statSync(legs).mtimeMs).toBe(0);
      expect(await plan()).toEqual(predicted);
      if (state === 'active') await mirror.inSync();
    }
  },
);
