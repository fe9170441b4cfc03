import { readdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { changeAttachment, readAttachment } from '../../src/state-dir/attachment-file.ts';
import { LOADER } from '../loader/options.ts';
import { scratchDirectory } from '../scratch-directory.ts';

const MODULE = path.resolve(import.meta.dirname, '../../src/state-dir/attachment-file.ts');
const CHANGES = 50;

test('two processes that change the attachment at the same time lose no change', async () => {
  const paths = { stateDir: scratchDirectory(), runtimeDir: '' };
  const first = { device: '/dev/nbd0', mountPoint: null, activated: false, attachedAt: 1 };
  changeAttachment(paths, 'm', () => first);
  const program = path.join(scratchDirectory(), 'count.ts');
  writeFileSync(
    program,
    `import { readFileSync } from 'node:fs';
    import { changeAttachment } from ${JSON.stringify(MODULE)};
    console.log('ready');
    readFileSync(0);
    const count = (stored) => ({ ...stored, attachedAt: stored.attachedAt + 1 });
    for (let done = 0; done < ${CHANGES}; done += 1) changeAttachment(${JSON.stringify(paths)}, 'm', count);`,
  );
  const writers = [0, 1].map(() => execa(process.execPath, [...LOADER, program]));
  await Promise.all(writers.map(({ stdout }) => new Promise((go) => stdout.once('data', go))));
  for (const { stdin } of writers) stdin.end();
  await Promise.all(writers);
  expect(readAttachment(paths, 'm')).toEqual({ ...first, attachedAt: 1 + 2 * CHANGES });
  expect(readdirSync(paths.stateDir)).toEqual(['m.attached']);
});
