/** After a crash has torn a page of a database, the status and the mail name its file. */
import fs from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { testUnless } from '../../io/scratch-devices.ts';
import {
  blankImage,
  MIB,
  makeExt,
  makeTree,
  noImageTools,
  placeOf,
} from '../../mirror/affected-files/disk-images.ts';
import { overwrite } from '../../overwrite-file.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { ScratchMirror } from '../support/scratch-mirror.ts';

testUnless(noImageTools)('the status and the mail ask to verify an interrupted file', async () => {
  const directory = scratchDirectory();
  const at = (name: string): string => path.join(directory, name);
  const sendmail = `#!/bin/sh\n[ "$1" != -bv ] || exit 64\ncat >>'${at('sent')}'\n`;
  fs.writeFileSync(at('sendmail'), sendmail, { mode: 0o755 });
  fs.writeFileSync(at('sent'), '');
  vi.stubEnv('PATH', `${directory}:${process.env.PATH}`);
  onTestFinished(() => void vi.unstubAllEnvs());

  const legs = [blankImage(at('a.img'), 8 * MIB), at('b.img')];
  const tree = makeTree(directory, ['db/shop.sqlite', 'notes']);
  makeExt(legs[0], { offset: 0, length: 8 * MIB }, tree, '-b', '4096');
  const { offset } = placeOf(legs[0], 0);
  const mirror = new ScratchMirror(directory, legs);
  await mirror.do('create', 'm', ...legs, '--yes');
  await mirror.do('set', 'm', 'mail=root');
  const client = await mirror.serve();
  await mirror.inSync();
  await client.write(offset, Buffer.alloc(4096, 'new'));
  await mirror.kill();
  // The second half of the page has reached neither leg.
  for (const leg of legs) overwrite(leg, offset + 2048, Buffer.alloc(2048, '.'));

  await mirror.activate();
  const advice = /interrupted writes to 4 KiB .*\(\/db\/shop\.sqlite\).*verify that file/;
  await expect.poll(() => fs.readFileSync(at('sent'), 'utf8'), WAIT_LIMIT).toMatch(advice);
  expect((await mirror.do('status', 'm')).replaceAll(/\s+/g, ' ')).toMatch(advice);
});
