/** Rollbacks of lost legs that need real links or the library. More is in test/model/scenes/backup/. */
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { planStart } from '../../src/mirror/backup/start-for-rollback.ts';
import { callerOf, callingProgram } from '../../src/mirror/library/calling-program.ts';
import { openMirror } from '../../src/mirror/library/open-mirror.ts';
import { Mirror } from '../../src/mirror/mirror.ts';
import { NbdClient } from '../../src/nbd/client/nbd-client.ts';
import { MIB } from '../end-to-end/support/scratch-mirror.ts';
import { BackedUpMirror } from './backed-up-mirror.ts';

const LEGS = ['a.img', 'b.img'];

/** Inactive, with one backup of `old`, and a write after it. */
async function backedUp() {
  const m = await BackedUpMirror.start();
  onTestFinished(async () => void (await m.run('deactivate m --yes')));
  await m.backUp();
  const old = Buffer.from(m.data);
  await m.write(0);
  await m.do('deactivate m --yes');
  return { m, old };
}

const remove = (m, ...files) => {
  for (const file of files) fs.rmSync(m.at(file), { recursive: true });
};

const firstWay = async (m) =>
  (await m.mirror.status()).advice.find(({ commands }) => commands.length > 0).commands;

async function followAdvice(m, old, legs) {
  const [rollback, activation] = await firstWay(m);
  expect(rollback.slice(0, 4)).toEqual(['mirrorctl', 'backup', 'rollback', 'm']);
  expect(activation.join(' ')).toBe('mirrorctl activate m --detach');
  await m.mirror.do(...rollback.slice(1).map((word) => (word.placeholder ? 'new' : word)), '--yes');
  for (const leg of legs)
    expect(fs.readFileSync(m.at(leg)).subarray(0, old.length).equals(old), leg).toBe(true);
  await m.mirror.activate();
  const client = await m.mirror.connect();
  expect(Buffer.from(await client.read(0, MIB)).equals(old.subarray(0, MIB))).toBe(true);
  client.close();
}

test('legs whose places are gone are succeeded by --new-leg, and a foreign one is named', async () => {
  const { m, old } = await backedUp();
  expect((await m.run('backup rollback m --new-leg new --yes')).stderr).toContain('leg replace');
  remove(m, ...LEGS);
  for (const leg of LEGS) fs.symlinkSync(m.at(`unplugged/${leg}`), m.at(leg));
  expect((await m.run('backup rollback m --yes')).stderr).toContain('add --new-leg NEW');
  fs.writeFileSync(m.at('new'), randomBytes(4 * MIB));
  expect((await m.run('backup rollback m --new-leg new')).stderr).toMatch(
    /new holds .*will be overwritten.*b.img does not exist, and keeps its data until/,
  );
  await followAdvice(m, old, ['new']);
  expect((await m.mirror.status()).attention.action).toContain('leg replace m b.img NEW');
});

test('an interrupted rollback of lost legs serves nothing and starts no job, until it is repeated', async () => {
  const { m, old } = await backedUp();
  await m.do('set m backup-to=backups backup-every=1s');
  const names = m.names;
  remove(m, ...LEGS);
  const spy = vi.spyOn(NbdClient.prototype, 'write');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementationOnce(function (...words) {
    this.close();
    return this.write(...words);
  });
  const library = await openMirror('m', { stateDir: m.mirror.stateDir });
  await expect(library.rollBack(null, { confirmed: true })).rejects.toThrow('is not complete');
  expect(await m.mirror.status()).toMatchObject({ active: false, health: 'failed' });
  expect(m.names).toEqual(names);
  const [words] = await firstWay(m);
  await m.mirror.do(...words.slice(1), '--yes');
  for (const leg of LEGS) expect(fs.readFileSync(m.at(leg)).equals(old)).toBe(true);
});

test('the daemon of a rollback does not overwrite a leg that the question has not named', async () => {
  const { m, old } = await backedUp();
  const [leg, away] = [m.at('b.img'), m.at('away.img')];
  const newer = fs.readFileSync(leg);
  fs.renameSync(leg, away);
  remove(m, 'a.img');
  const program = callingProgram(m.mirror.stateDir);
  const mirror = new Mirror(program.paths, 'm', callerOf(program, null));
  const start = await planStart(mirror, old.length, null);
  expect(start.loss).toContain('b.img is missing, and is created');
  fs.renameSync(away, leg);
  await expect(start.apply()).rejects.toMatchObject({ code: 'MIRROR_BUSY' });
  expect(fs.readFileSync(leg).equals(newer)).toBe(true);
});
