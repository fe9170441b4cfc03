/** Sums that have missed writes are not believed, and those that have not are kept. */
import { cpSync, renameSync, rmSync, statSync } from 'node:fs';
import path from 'node:path';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { byteCount } from '../../../src/core/units.ts';
import { closeDevices, openDevices } from '../../../src/io/open/open-device.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { needOneDaemonProcess } from '../support/in-process-mirror.ts';
import type { ScratchMirror } from '../support/scratch-mirror.ts';
import { MIB } from '../support/scratch-mirror.ts';
import { BLOCK, summedMirror } from '../support/summed-mirror.ts';

const NEWER = Buffer.alloc(BLOCK, 9);

/** Equal legs would overrule an outdated sum, which is counted. */
async function expectNewer(mirror: ScratchMirror): Promise<void> {
  expect(NEWER.equals(await (await mirror.serve()).read(0, BLOCK))).toBe(true);
  expect((await mirror.status()).checksums?.outdatedBlocks).toBe(0);
}

/** Stores all sums and clears the log, by loading the table again. */
const sweep = (mirror: ScratchMirror) => mirror.do('set', 'm', 'read-policy=queue');

test('a crash after an activation that could not open the sums', async () => {
  const { mirror, sumsFile } = await summedMirror(2);
  await mirror.do('deactivate', 'm', '--yes');
  const whole = { offsetBytes: byteCount(0), lengthBytes: null };
  const locked = openDevices([{ role: 'log', path: sumsFile, access: 'read', ...whole }]);
  needOneDaemonProcess();
  const client = await mirror.serve();
  closeDevices(locked);
  await client.write(0, NEWER);
  await expect.poll(() => mirror.logBits(1), WAIT_LIMIT).toBe('ff');
  await mirror.kill();
  await sweep(mirror);
  await expectNewer(mirror);
});

test('a crash after a change of the legs while the sums could not be stored', async ({ skip }) => {
  const { mirror } = await summedMirror(2, ['--checksums', '--size', '4G']);
  await mirror.do('deactivate', 'm', '--yes');
  needOneDaemonProcess();
  const client = await mirror.serve();
  // The record ends before this limit, and the journal of the checksums begins behind it.
  const limit = ['--pid', String((await mirror.status()).pid), `--fsize=${2 * MIB}`];
  skip((await execa('prlimit', limit, { reject: false })).failed, 'needs prlimit');
  await client.write(0, NEWER);
  await sweep(mirror);
  expect((await mirror.status()).problems).toContain('checksums-unwritable');
  await mirror.kill();
  await expectNewer(mirror);
});

test('a state directory that is restored from a backup of the active mirror', async () => {
  needOneDaemonProcess();
  const { mirror } = await summedMirror(2);
  await sweep(mirror);
  const { stateDir } = mirror;
  cpSync(stateDir, `${stateDir}.backup`, { recursive: true, filter: (at) => !at.endsWith('/run') });
  await (await mirror.connect()).write(0, NEWER);
  await mirror.do('deactivate', 'm', '--yes');
  renameSync(stateDir, `${stateDir}.lost`);
  renameSync(`${stateDir}.backup`, stateDir);
  // Otherwise this process would be refused, as a client that has missed writes.
  rmSync(path.join(stateDir, 'm.clients'), { force: true });
  await expect(mirror.activate()).rejects.toThrow('[LEG_CHANGED]');
  await mirror.do('activate', 'm', '--source', '0', '--yes', '--detach');
  await mirror.do('deactivate', 'm');
  await expectNewer(mirror);
});

test('sums that are replaced by a backup while the mirror is active', async () => {
  const { mirror, client, sumsFile } = await summedMirror(2);
  await sweep(mirror);
  cpSync(sumsFile, `${sumsFile}.backup`);
  await client.write(0, NEWER);
  renameSync(`${sumsFile}.backup`, sumsFile);
  await mirror.do('deactivate', 'm', '--yes');
  await expectNewer(mirror);
});

test('a mirror that is renamed after a crash keeps its sums, and their holes', async () => {
  needOneDaemonProcess();
  const { mirror, sumsFile } = await summedMirror(2, ['--checksums', '--size', '16G']);
  await sweep(mirror);
  await mirror.kill();
  rmSync(path.join(mirror.stateDir, 'm.clients'), { force: true });
  const { blocks } = statSync(sumsFile);
  await mirror.do('set', 'm', 'name=other');
  await mirror.do('set', 'other', 'name=m');
  expect(statSync(sumsFile).blocks).toBe(blocks);
  expect((await mirror.status()).checksums?.coveredBytes).toBe(16 * 1024 * MIB);
});
