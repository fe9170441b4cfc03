/** The version that a leg loses after a crash comes back with tar and dd, as the manual prints it. */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { needOneDaemonProcess } from '../support/in-process-mirror.ts';
import { BLOCK, damage, summedMirror } from '../support/summed-mirror.ts';

const MANUAL = readFileSync(new URL('../../../docs/troubleshooting.md', import.meta.url), 'utf8');

test('a copy of the leg with its saved version is what the leg was before the recovery', async () => {
  const { mirror, legs, data } = await summedMirror(2);
  await mirror.do('deactivate', 'm', '--yes');
  needOneDaemonProcess();
  const client = await mirror.serve();
  await client.write(0, data.subarray(0, BLOCK));
  await client.flush();
  await mirror.kill();
  damage(legs[1], BLOCK + 512, randomBytes(3 * BLOCK));
  damage(legs[1], 100 * BLOCK);
  const rescued = readFileSync(legs[1]);
  await mirror.activate();
  await mirror.inSync();
  expect(data.equals(readFileSync(legs[1]))).toBe(true);

  const events = (await mirror.do('events', 'm', '--json'))
    .split('\n')
    .map((line) => JSON.parse(line));
  const { file, directory } = events.findLast(({ event }) => event === 'version-saved').fields;
  expect(readdirSync(path.dirname(file))).toEqual([path.basename(file)]);
  expect(statSync(file).mode & 0o077).toBe(0);
  const recipe = MANUAL.slice(MANUAL.indexOf('# cp --sparse')).split('```')[0];
  const script = recipe
    .replaceAll(/^# /gm, '')
    .replace('/dev/disk/by-id/DISK-b', legs[1])
    .replace(/\S+TIME.tar/, file)
    .replace('LEG_DIR', directory);
  await execa('sh', ['-ec', script], { cwd: mirror.directory });
  expect(rescued.equals(readFileSync(path.join(mirror.directory, 'copy.img')))).toBe(true);
});
