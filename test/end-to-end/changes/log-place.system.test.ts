/** The answer to the question of `--init-log` covers only the file that it named. */
import fs from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { expect } from 'vitest';
import { missing, testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { MIB, makeFile, ScratchMirror } from '../support/scratch-mirror.ts';

const test = testUnless(missing('mkswap'));

test('--init-log spares a file that gets the name of the log during the question', async () => {
  const directory = scratchDirectory();
  const [a, b, log, other] = ['a', 'b', 'log', 'other'].map((name) => path.join(directory, name));
  const mirror = new ScratchMirror(directory, [a, b]);
  await mirror.do('create', 'm', a, b, '--size', '1M', '--log', log);
  fs.rmSync(log, { force: true });
  for (const file of [log, other]) await execa('mkswap', [makeFile(file, MIB, 'zero')]);
  const content = fs.readFileSync(other);
  const words = ['activate', 'm', '--init-log', '--detach'];
  const { stderr } = await mirror.confirmAfter(async () => fs.renameSync(other, log), ...words);
  expect(stderr).toContain('more would be lost than was confirmed');
  expect(fs.readFileSync(log).equals(content)).toBe(true);
  expect((await mirror.confirmAfter(async () => {}, ...words)).exitCode).toBe(0);
  expect(fs.readFileSync(log).equals(content)).toBe(false);
  await mirror.do('deactivate', 'm');
});
