/** Legs that get another path, device name or address, and one leg under two addresses. */
import { execFileSync, spawnSync } from 'node:child_process';
import fs, { copyFileSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, test } from 'vitest';
import {
  atEnd,
  attachLoop,
  mountInside,
  noFreezing,
  noLoopDevices,
  scratchFile,
  testUnless,
} from '../../io/scratch-devices.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { storedState } from '../../stored-record.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { InProcessLeg } from '../support/in-process-leg.ts';
import { InProcessMirror, needDaemonProcess } from '../support/in-process-mirror.ts';
import { KIB, MIB, MIRRORCTL, makeFile, type ScratchMirror } from '../support/scratch-mirror.ts';
import type { ServedLeg } from '../support/served-leg.ts';

const NEW = 0xaa;

function images(...names: string[]): string[] {
  const directory = scratchDirectory();
  return names.map((name) => makeFile(path.join(directory, `${name}.img`), 4 * MIB, 'zero'));
}

async function create(...legs: string[]): Promise<ScratchMirror> {
  const mirror = new InProcessMirror(scratchDirectory(), legs);
  await mirror.do('create', 'm', ...legs, '--region-size', '512k', '--nosync');
  return mirror;
}

async function write(mirror: ScratchMirror): Promise<void> {
  const client = await mirror.connect();
  await client.write(0, Buffer.alloc(4 * KIB, NEW));
  await client.flush();
  client.close();
}

/** An active mirror whose second leg is offline, has missed one region, and has another name. */
async function withRenamedLeg() {
  const [a = '', b = '', c = ''] = images('a', 'b', 'c');
  const mirror = await create(a, b);
  await mirror.activate();
  await mirror.do('leg', 'fail', 'm', b);
  await write(mirror);
  renameSync(b, c);
  return { mirror, a, b, c };
}

/** An active mirror. `old` has the inode number, time of birth and label of `a`, but lacks a write. */
async function withSnapshot() {
  const volume = scratchFile(scratchDirectory(), 'volume', 16 * MIB);
  const [origin, snapshot] = [mountInside(volume, 'ext4'), scratchDirectory()];
  const a = makeFile(path.join(origin, 'a.img'), 4 * MIB, 'zero');
  const mirror = await create(a, ...images('b'));
  await mirror.activate();
  execFileSync('fsfreeze', ['--freeze', origin]);
  spawnSync('cp', [volume, `${volume}.snapshot`]);
  execFileSync('fsfreeze', ['--unfreeze', origin]);
  execFileSync('mount', [attachLoop(`${volume}.snapshot`), snapshot]);
  atEnd(() => spawnSync('umount', ['--lazy', snapshot]));
  await write(mirror);
  return { mirror, a, old: path.join(snapshot, 'a.img') };
}

const serve = (file: string, ...sockets: string[]): Promise<ServedLeg> => {
  const listen = sockets.flatMap((name) => ['--listen', `unix:${file}.${name}`]);
  return new InProcessLeg(file, [MIRRORCTL, 'leg', 'serve', file, ...listen]).start();
};
const uriOf = (file: string, socket: string): string =>
  `nbd+unix:///${path.basename(file, '.img')}?socket=${file}.${socket}`;

describe('a leg under another name', () => {
  test('is not added a second time, and gets only what it missed', async () => {
    const { mirror, a, b, c } = await withRenamedLeg();
    expect(await mirror.do('scan', c)).toContain(`mirrorctl leg clear m ${c}`);
    const added = await mirror.run('leg', 'add', 'm', c, '--yes');
    expect(added.stderr).toMatch(/is already a leg.*LEG_GIVEN_TWICE/s);
    expect(await mirror.do('leg', 'replace', 'm', b, c)).toContain(
      `now ${c}; recovery repairs 1 of 8`,
    );
    await mirror.inSync();
    expect(readFileSync(c).equals(readFileSync(a))).toBe(true);
  });

  test('is overwritten only after a question if it was written', async () => {
    const { mirror, c } = await withRenamedLeg();
    writeFileSync(c, 'only here', { flag: 'r+' });
    for (const isActive of [true, false]) {
      if (!isActive) await mirror.do('deactivate', 'm');
      const { stderr } = await mirror.run('leg', 'clear', 'm', c);
      expect(stderr).toMatch(/only copy of some writes.*losetup.*CONFIRMATION_NEEDED/s);
    }
    expect(await mirror.do('leg', 'clear', 'm', c, '--yes')).toContain('8 of 8 regions');
  });

  test('is repaired completely, without a question, if it is a copy from before', async () => {
    const [a = '', b = '', c = ''] = images('a', 'b', 'c');
    const mirror = await create(a, b);
    await mirror.activate();
    execFileSync('cp', ['-a', b, `${c}.old`]);
    await write(mirror);
    renameSync(`${c}.old`, c);
    expect((await mirror.run('leg', 'clear', 'm', c)).stderr).toContain('which is still there');
    await mirror.do('leg', 'fail', 'm', b);
    expect(await mirror.do('leg', 'clear', 'm', c)).toContain('8 of 8 regions');
    await mirror.inSync();
    expect(readFileSync(c)[0]).toBe(NEW);
  });

  testUnless(noFreezing)('is repaired if it is a snapshot of the open file', async () => {
    const { mirror, a, old } = await withSnapshot();
    renameSync(a, `${a}.away`);
    expect(await mirror.do('leg', 'clear', 'm', old, '--yes')).toContain('8 of 8 regions');
    await mirror.inSync();
    await mirror.do('deactivate', 'm');
    expect(readFileSync(old)[0]).toBe(NEW);
  });

  testUnless(noFreezing)('is told from its snapshot after a crash', async () => {
    needDaemonProcess();
    const { mirror, old } = await withSnapshot();
    await mirror.kill();
    expect((await mirror.run('leg', 'clear', 'm', old)).stderr).toContain('which is still there');
  });

  test('all legs move, and a crash before NAME.json is rewritten loses nothing', async () => {
    const { mirror, a, c } = await withRenamedLeg();
    await mirror.do('deactivate', 'm');
    renameSync(a, `${a}.new`);
    await mirror.do('leg', 'clear', 'm', c);
    const definition = path.join(mirror.stateDir, 'm.json');
    copyFileSync(definition, `${a}.json`);
    await mirror.do('leg', 'clear', 'm', `${a}.new`);
    copyFileSync(`${a}.json`, definition);
    const { stdout, stderr } = await mirror.run('activate', 'm', '--dry-run');
    expect(stdout + stderr).toContain(`1 of 8 regions (512 KiB) will be copied from ${a}.new`);
  });

  test('returns to an active mirror after its server got another address', async () => {
    const [a = '', b = '', c = ''] = images('a', 'b', 'c');
    const server = await serve(b, 'one');
    const mirror = await create(a, c);
    await mirror.activate('--io-timeout', '2');
    await mirror.do('leg', 'add', 'm', server.uri);
    await mirror.inSync();
    // A leg that fails counts as out of sync in all regions that are still marked.
    await expect.poll(() => mirror.logBits(1), WAIT_LIMIT).toBe('ff');
    const { legs } = storedState(fs, mirror.stateDir);
    expect(legs[2].identity).toMatch(/^file /);
    await server.kill('SIGTERM');
    await write(mirror);
    const moved = await serve(b, 'two');
    expect(await mirror.do('leg', 'clear', 'm', moved.uri)).toContain('1 of 8 regions');
    await mirror.inSync();
    expect(readFileSync(b)[0]).toBe(NEW);
  });

  testUnless(noLoopDevices)('is found by the activation if it is a disk', async () => {
    const [a = '', b = '', name = ''] = images('a', 'b', 'name');
    const [disk, link] = [attachLoop(b), `${name}.link`];
    symlinkSync(disk, link);
    const mirror = await create(link, a);
    await mirror.activate();
    await mirror.do('deactivate', 'm');
    renameSync(link, name);
    await mirror.activate('--degraded', 'no');
    await mirror.do('deactivate', 'm');
    const { legs } = JSON.parse(readFileSync(path.join(mirror.stateDir, 'm.json'), 'utf8'));
    expect(legs[0].path).toBe(disk);
  });
});

test('one leg is refused under a second address, in its own mirror and in another', async () => {
  const [a = '', b = '', c = ''] = images('a', 'b', 'c');
  await serve(b, 'one', 'two');
  const [one, two] = [uriOf(b, 'one'), uriOf(b, 'two')];
  const mirror = new InProcessMirror(scratchDirectory(), []);
  const expectRefusal = async (...words: string[]) =>
    expect((await mirror.run(...words, '--yes')).stderr).toContain('LEG_GIVEN_TWICE');
  await expectRefusal('create', 'm', one, two);
  await expectRefusal('create', 'm', one, b);
  await mirror.do('create', 'm', one, a);
  await expectRefusal('create', 'other', two, c);
  await expectRefusal('leg', 'add', 'm', two);
  await mirror.activate();
  await expectRefusal('leg', 'replace', 'm', a, two);
});
