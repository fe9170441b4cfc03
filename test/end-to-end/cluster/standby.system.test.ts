/** An activation that waits says what it waits for, and can be ended. */

import { readdirSync, statSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished } from 'vitest';
import { noEtcd, sharedEtcd } from '../../cluster/etcd-cluster.ts';
import { testUnless } from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { PtyScreen } from '../../tui/terminal/pty-screen.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { InProcessLeg } from '../support/in-process-leg.ts';
import { InProcessMirror, needOneDaemonProcess } from '../support/in-process-mirror.ts';
import { noFuse } from '../support/no-fuse.ts';
import { byteAt, MIB, MIRRORCTL, makeFile } from '../support/scratch-mirror.ts';

const test = testUnless(noEtcd);
const etcd = await sharedEtcd();
const HOST = os.hostname();

/** Two machines that know the same mirror; it is active on the first. */
async function activeMirror() {
  const legs = await Promise.all(
    ['a', 'b'].map((name) => {
      const file = makeFile(path.join(scratchDirectory(), name), 2 * MIB, 'zero');
      return new InProcessLeg(file, [MIRRORCTL, 'leg', 'serve', file, '--log', etcd.uri]).start();
    }),
  );
  const uris = legs.map(({ uri }) => uri);
  const [first, second] = [1, 2].map(() => new InProcessMirror(scratchDirectory(), uris));
  await etcd.clear();
  await first.do('create', 'm', ...uris, '--log', etcd.uri, '--nosync');
  await second.do('import', 'm', etcd.uri);
  await first.activate();
  return { first, second, legs };
}

function startActivation(machine, ...flags) {
  const env = { MIRRORCTL_STATE_DIR: machine.stateDir };
  const command = execa(MIRRORCTL, ['activate', 'm', ...flags], { env, reject: false });
  onTestFinished(() => void command.kill());
  let printed = '';
  command.stderr.on('data', (text) => {
    printed += text;
  });
  return { command, prints: (text) => expect.poll(() => printed, WAIT_LIMIT).toContain(text) };
}

test('all machines list a standby, and `deactivate` on its machine ends it', async () => {
  const { first, second } = await activeMirror();
  const { command, prints } = startActivation(second, '--standby', '--detach');
  await prints(`m: waiting until no other machine uses it; it is active on ${HOST}\n`);
  const waiting = { standby: true, kind: 'machine', name: HOST, pid: expect.any(Number) };
  expect(await second.status()).toMatchObject({ active: true, pid: null, health: 'ok', waiting });
  expect(await second.do('status', 'm')).toMatch(/standby: process \d+ waits until no other/);
  expect(await second.do('list')).toContain(`standby, waits for ${HOST}`);
  expect(JSON.parse(await second.do('list', '--json')).mirrors).toMatchObject([{ waiting }]);
  await expect.poll(() => first.do('status', 'm'), WAIT_LIMIT).toContain(`; ${HOST} standby`);
  expect(await second.run('recovery', 'pause', 'm')).toMatchObject({ exitCode: 0 });
  for (const line of ['activate m', 'activate m --detach', 'remove m -n', 'attach m -n']) {
    const { stderr } = await second.run(...line.split(' '));
    expect.soft(stderr, line).toMatch(/m waits as a standby in process \d+.*MIRROR_ACTIVE/);
  }
  expect(await second.do('deactivate', 'm', '--dry-run')).toContain('would end the standby');

  expect(await second.do('deactivate', 'm')).toContain('no longer waits');
  expect((await command).exitCode).toBe(130);
  expect(readdirSync(path.join(second.stateDir, 'run'))).toEqual([]);
  expect(await first.status()).toMatchObject({ active: true, waiting: null, standbys: [] });
});

testUnless(noEtcd ?? noFuse)(
  'attach --when-active follows the takeover, unless detached',
  async () => {
    const { first, second, legs } = await activeMirror();
    const { prints } = startActivation(second, '--standby');
    await prints('m: waiting until');
    const attach = (...flags) => second.do('attach', 'm', '--when-active', ...flags);
    onTestFinished(async () => void (await second.run('detach', 'm', '--yes')));
    expect(await attach('--dry-run')).toMatch(/^m would be attached as .* when it is active$/);
    await attach();
    await second.do('detach', 'm');
    expect((await second.run('detach', 'm')).stderr).toContain('[NOT_ATTACHED]');

    const { device, deferred } = JSON.parse(await attach('--json'));
    expect([deferred, (await second.status()).attached]).toEqual([true, null]);
    await first.do('deactivate', 'm');
    await expect.poll(() => statSync(device).size, WAIT_LIMIT).toBe(2 * MIB);
    await writeFile(device, Buffer.of(7), { flag: 'r+', flush: true });
    expect(legs.map(({ file }) => byteAt(file, 0))).toEqual([7, 7]);
    await second.do('detach', 'm');
  },
);

test('the dashboard of a standby shows the machines and their marks, and moves the mirror', async () => {
  const { first, second } = await activeMirror();
  await startActivation(second, '--standby').prints('m: waiting until');
  const env = { MIRRORCTL_STATE_DIR: second.stateDir, NO_COLOR: '1' };
  const screen = new PtyScreen(MIRRORCTL, ['tui', 'm'], { columns: 120, env });
  onTestFinished(() => screen.kill());
  await screen.until(/R: move/);
  screen.send('C');
  const [, number] = /(\d) \S+ +serves/.exec(await screen.until(/\(here\) +standby/, /serves/));
  const client = await first.connect();
  const writeAndLook = () => client.write(0, new Uint8Array(512)).then(() => screen.text());
  await expect.poll(writeAndLook, WAIT_LIMIT).toMatch(new RegExp(`^ +0 ${number}+ ·`, 'm'));
  client.close();

  screen.send('R');
  await screen.until(/mirrorctl move m/);
  screen.send('\r');
  await screen.until(/would move m/, /y: run/);
  screen.send('y');
  if (/enter: close/.test(await screen.until(/moved m/))) screen.send('\r');
  await screen.until(/\(here\) +serves/, /\d \S+ +standby/);
  expect((await second.status()).pid).not.toBeNull();
});

test('`log dump` and the dashboard show the log in etcd after a crash and a deactivation', async () => {
  needOneDaemonProcess();
  const { first } = await activeMirror();
  const client = await first.connect();
  await client.write(0, new Uint8Array(512));
  await first.kill();
  client.close();
  const dump = async () => JSON.parse(await first.do('log', 'dump', 'm', '--json'));
  const { lastSession, dirtyRegions, regionCount, mirrorctlOnResume } = await dump();
  expect(lastSession).toBe('crashed');
  expect(regionCount - dirtyRegions).toBe((await first.status()).inSyncRegions);
  expect(mirrorctlOnResume).toMatch(new RegExp(`^(copies|compares) ${dirtyRegions || 'nothing'}`));
  const picture = path.join(first.directory, 'screen.txt');
  await execa(MIRRORCTL, ['tui', 'm', '--state-dir', first.stateDir, '--export', picture]);
  expect(await readFile(picture, 'utf8')).toMatch(/CRASHED.*Next activation/s);
  await first.activate();
  await first.do('deactivate', 'm');
  expect(await dump()).toMatchObject({ lastSession: 'deactivated' });
});

test('a standby reports that it waits for etcd, and SIGTERM ends it meanwhile', async () => {
  const { second } = await activeMirror();
  const { command, prints } = startActivation(second, '--standby');
  await prints('waiting until no other machine uses it');
  onTestFinished(() => etcd.signal(0, 'SIGCONT'));
  etcd.signal(0, 'SIGSTOP');
  await prints('waiting for etcd: no answer from etcd');
  command.kill('SIGTERM');
  expect((await command).exitCode).toBe(0);
  expect(readdirSync(second.stateDir)).not.toContain('m.lock');
});
