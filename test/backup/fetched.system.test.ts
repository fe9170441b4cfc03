/** A job that fetches continues with what a failed one has left, and trusts none of it. */
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../cluster/free-ports.ts';
import { MIB, MIRRORCTL } from '../end-to-end/support/scratch-mirror.ts';
import {
  describeUnless,
  missing,
  noMounts,
  smallFileSystem,
  testUnless,
} from '../io/scratch-devices.ts';
import { overwrite } from '../overwrite-file.ts';
import { WAIT_LIMIT } from '../wait-limit.ts';
import { BackedUpMirror, flipByte, UNIT } from './backed-up-mirror.ts';
import { FailingDisk } from './failing-disk.ts';
import { startSlowLink } from './slow-link.ts';

const CHANGED = 2 * MIB;
const fetch = (m: BackedUpMirror, ...flags: string[]) => m.backUpFrom(m.uriOf(''), ...flags);
const partOf = (m: BackedUpMirror): string => `${m.directory}/fetched.part`;
const listOf = (m: BackedUpMirror): string => `${m.directory}/fetched.list`;
const leftovers = (m: BackedUpMirror): string[] =>
  fs.readdirSync(m.directory).filter((file) => /part|list/.test(file));

/** The job fails after its first pass. */
async function failToFetch(m: BackedUpMirror): Promise<void> {
  expect((await fetch(m, '--before=false')).error.message).toContain('--before');
}

async function withFailedJob(): Promise<BackedUpMirror> {
  const m = await BackedUpMirror.start();
  await fetch(m);
  await m.write(MIB, CHANGED);
  await failToFetch(m);
  return m;
}

async function expectBackup(m: BackedUpMirror, flags: string[] = []): Promise<number> {
  const { readBytes, findings, stderr } = await fetch(m, ...flags);
  expect(findings, stderr).toEqual([]);
  expect(leftovers(m)).toEqual([]);
  await m.expectRestorable();
  await m.expectRightForQemu();
  return readBytes;
}

async function rollBack(m: BackedUpMirror): Promise<void> {
  await m.do(`backup rollback m ${m.directory} --yes`);
  m.data = Buffer.from(m.contents.get(m.names[0]));
}

async function resize(m: BackedUpMirror, bytes: number): Promise<void> {
  await m.do(`resize m ${bytes} --grow-legs --yes`);
  m.data = Buffer.concat([m.data], bytes);
}

/** What happens between the jobs, and the bytes that the second one has to fetch. */
const BETWEEN: Record<string, [(m: BackedUpMirror) => unknown, number]> = {
  'nothing happens': [() => {}, 0],
  'another job fails': [failToFetch, 0],
  'old backups are pruned': [(m) => m.do(`backup prune ${m.directory} --keep 1`), 0],
  'the mirror is written': [(m) => m.write(MIB - UNIT, 3 * UNIT), 3 * UNIT],
  'the mirror is rolled back': [rollBack, 0],
  'the mirror is rolled back and written': [
    (m) => rollBack(m).then(() => m.write(2 * MIB, 2 * MIB)),
    2 * MIB,
  ],
  'the mirror grows': [(m) => resize(m, 5 * MIB), 0],
  'the mirror shrinks to the middle of a cluster': [(m) => resize(m, 2 * MIB + 4096), 0],
  'the mirror is restarted': [(m) => m.do('deactivate m').then(() => m.mirror.activate()), 0],
  'the mirror is replaced by another': [
    async (m) => {
      await m.do('deactivate m');
      await m.do('remove m --yes');
      m.data = randomBytes(4 * MIB);
      for (const leg of ['c.img', 'd.img']) fs.writeFileSync(m.at(leg), m.data);
      await m.do(`create m ${m.at('c.img')} ${m.at('d.img')} --nosync --yes`);
      await m.do('set m backups=on');
      await m.mirror.activate();
    },
    4 * MIB,
  ],
  'a byte of the part flips': [(m) => flipByte(partOf(m), 3 * UNIT), UNIT],
  'the part loses its end': [(m) => fs.truncateSync(partOf(m), MIB + UNIT + 5), MIB],
  'the list loses its end': [(m) => fs.truncateSync(listOf(m), 16 * 4 + 1), MIB],
  'the list has zeroes': [(m) => overwrite(listOf(m), 0, Buffer.alloc(16 * 4)), MIB],
  'the list is garbage': [(m) => fs.writeFileSync(listOf(m), Buffer.alloc(999, 'x')), CHANGED],
  'the part is deleted': [(m) => fs.rmSync(partOf(m)), CHANGED],
  'the part gets a second name': [(m) => fs.linkSync(partOf(m), m.at('copy')), CHANGED],
};

describeUnless(missing('qemu-img'))('after a job that has failed to fetch', () => {
  test.each(Object.keys(BETWEEN))('the next one fetches only the rest if %s', async (name) => {
    const [change, restBytes] = BETWEEN[name];
    const m = await withFailedJob();
    await change(m);
    expect(await expectBackup(m, ['--yes'])).toBe(restBytes);
  });

  test('a full comparison takes the part neither for damage nor for a change', async () => {
    expect(await expectBackup(await withFailedJob(), ['--full'])).toBe(0);
  });

  test('no command takes the part for a backup, and a local job removes it', async () => {
    const m = await withFailedJob();
    expect(await m.do(`backup verify ${m.directory}`)).toBe(`${m.names[0]}: ok`);
    await m.do(`backup restore ${m.directory} newest`);
    expect(fs.readFileSync(m.at('newest')).equals(m.contents.get(m.names[0]))).toBe(true);
    await expect(execa('qemu-img', ['info', '-f', 'qcow2', partOf(m)])).rejects.toThrow(
      'not in qcow2',
    );
    await m.backUp();
    expect(leftovers(m)).toEqual([]);
  });

  test('a first backup is continued', async () => {
    const m = await BackedUpMirror.start();
    await failToFetch(m);
    await m.write(0);
    expect([m.names, await expectBackup(m)]).toEqual([[], UNIT]);
  });

  test('a job that is killed at any change of a file leaves the backups right', async () => {
    const m = await BackedUpMirror.start({ bytes: MIB });
    await fetch(m);
    const disk = new FailingDisk(m.directory);
    for (let after = 0, hasEnded = false; !hasEnded; after += 1) {
      // The first cluster of the part is not needed again, so another one is moved to its place.
      await m.write(0, 2 * UNIT);
      await failToFetch(m);
      await m.write(0, UNIT, Buffer.alloc(UNIT));
      const known = m.names;
      disk.fault = { kind: 'kill', after };
      hasEnded = (await fetch(m)).error === undefined;
      disk.fault = null;
      for (const name of m.names.slice(known.length)) m.contents.set(name, Buffer.from(m.data));
      expect((await fetch(m, '--keep=1')).readBytes).toBe(0);
      await m.expectRestorable();
      await execa('qemu-img', ['check', m.fileOf(m.names[0])]);
    }
  });

  test('over a link that is cut, what has arrived outlasts SIGKILL', async () => {
    const [port] = await freePorts(1);
    const settings = [`backup-listen=tcp:127.0.0.1:${port}`, 'plain=on'];
    const m = await BackedUpMirror.start({ bytes: 8 * MIB, settings });
    // Only the first piece needs digests, and later ones must not overtake it.
    await m.write(MIB, 7 * MIB, Buffer.alloc(7 * MIB));
    await fetch(m);
    await m.write(0, 8 * MIB);
    const link = await startSlowLink(port);
    onTestFinished(() => void link.close());
    link.cutAfterBytes = 3.5 * MIB;
    const words = ['backup', 'create', `nbd://127.0.0.1:${link.port}/`, m.directory];
    const env = { MIRRORCTL_STATE_DIR: m.mirror.stateDir };
    const job = execa(MIRRORCTL, words, { env, reject: false });
    onTestFinished(() => void job.kill('SIGKILL'));
    await expect.poll(() => link.cuts, WAIT_LIMIT).toBeGreaterThan(0);
    link.close();
    await expect.poll(() => fs.statSync(partOf(m)).size, WAIT_LIMIT).toBeGreaterThan(2 * MIB);
    job.kill('SIGKILL');
    await job;
    expect(await expectBackup(m)).toBeLessThanOrEqual(6 * MIB);
  });

  testUnless(noMounts)('a job that fills the disk frees it again', async () => {
    const m = await BackedUpMirror.start();
    m.directory = `${smallFileSystem(6 * MIB)}/backups`;
    await fetch(m);
    await m.write(0, 4 * MIB);
    expect((await fetch(m)).error.message).toMatch(/space|full/i);
    expect(leftovers(m)).toEqual([]);
    await m.expectRestorable();
  });
});
