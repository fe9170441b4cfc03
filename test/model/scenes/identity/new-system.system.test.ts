/** The state directory is lost, or put back from a backup, and the legs alone must be enough. */

import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { findDueCheck } from '../../../../src/daemon/check/scheduled-checks.ts';
import { wordForLeg } from '../../../../src/schema/leg-names.ts';
import { BOOT_MS } from '../../machine/kernel.ts';
import { copy, touch } from '../support/file-tools.ts';
import { ModelMirror } from '../support/model-mirror.ts';
import { bootNewMachine, fs, KIB, MIB, nowMs, poll, scratchDirectory } from '../support/stage.ts';

const BLOCK = 4 * KIB;
const ROTTEN = 10 * BLOCK;

/** An active mirror in which each byte is 1. */
async function scene(names = 'a b', settings = '', creation = '') {
  const directory = scratchDirectory();
  const file = (name) => path.join(directory, name);
  const mirror = new ModelMirror(directory, names.split(' ').map(file));
  const m = {
    mirror,
    file,
    do: (line) => mirror.do(...line.split(' ')),
    errorOf: async (line) => (await mirror.run(...line.split(' '))).stderr,
    copy: (from, to) => copy(path.resolve(directory, from), path.resolve(directory, to)),
    versions: () => mirror.legs.map((leg) => fs.readFileSync(leg)[ROTTEN]),
    async write(offset, length = BLOCK, value = 2) {
      const client = await mirror.connect();
      await client.write(offset, new Uint8Array(length).fill(value));
      client.close();
    },
    /** With the copies of the checksums, so that only the labels are left. */
    async loseState() {
      await m.do('deactivate m --yes');
      fs.rmSync(mirror.stateDir, { recursive: true });
      for (const leg of mirror.legs) fs.rmSync(`${leg}.sums`, { force: true });
    },
    rot(name, value = 9) {
      fs.writeFileSync(
        file(name),
        fs.readFileSync(file(name)).fill(value, ROTTEN, ROTTEN + BLOCK),
        { flag: 'r+' },
      );
    },
    async start(...flags) {
      await mirror.activate(...flags);
      await m.do('wait m --until in-sync');
    },
  };
  await m.do(`create m ${names} --size 2M${creation}`);
  if (settings !== '') await m.do(`set m ${settings}`);
  await mirror.activate();
  await m.write(0, 2 * MIB, 1);
  return m;
}

beforeEach(bootNewMachine);

test('equal legs are compared without a write, and get their checksums again', async () => {
  const m = await scene('a b', 'checksums=on');
  await m.loseState();
  const times = () => m.mirror.legs.map((leg) => fs.statSync(leg).mtimeMs);
  const before = times();
  await m.do('import m a b');
  expect((await m.mirror.status()).problems).toEqual(['legs-uncompared']);
  await m.start();
  const checksums = { coveredBytes: 2 * MIB };
  expect(await m.mirror.status()).toMatchObject({ health: 'ok', incidents: [], checksums });
  expect(times()).toEqual(before);
});

test('both versions of a block outlast a write beside it and a crash, until one is chosen', async () => {
  const m = await scene('a b', 'checksums=on');
  await m.loseState();
  m.rot('a');
  await m.do('import m a b');
  await m.start();
  await m.write(0);
  await m.mirror.kill();
  await m.start();
  expect(m.versions()).toEqual([9, 1]);
  expect(await m.do('status m')).toMatch(/the legs differ .* 40960-45055/);
  await m.errorOf('check m --repair --from 1 --yes');
  await m.do('wait m --until in-sync');
  expect(m.versions()).toEqual([1, 1]);
  expect((await m.mirror.status()).health).toBe('ok');
});

test.each([
  ['no majority decides, because one may be a copy', false, [9, 1, 1]],
  ['a stale leg is filled, and its copy makes no majority', true, [9, 1, 9]],
])('of three legs, %s', async (_, isStale, versions) => {
  const m = await scene('a b c');
  if (isStale) await m.do('leg fail m c').then(() => m.write(MIB));
  await m.loseState();
  m.rot('a');
  await m.do(`import m a b c${isStale ? ' --yes' : ''}`);
  await m.start();
  await m.do('wait m --until idle');
  await m.errorOf('check m --repair --yes');
  expect(m.versions()).toEqual(versions);
});

test('a former leg does not count as a member', async () => {
  const m = await scene();
  m.copy('b', 'former');
  await m.do('leg replace m b c');
  await m.do('wait m --until in-sync');
  await m.loseState();
  expect(await m.do('scan a former')).toContain('1 of its 2 legs');
  expect(await m.errorOf('import m a former')).toMatch(/1 of 2 legs are given.*former has left/);
});

test('copies of the legs become another mirror, and are compared too', async () => {
  const m = await scene();
  await m.loseState();
  for (const leg of 'ab') m.copy(leg, `0${leg}`);
  m.rot('0a');
  const uuidOf = async (legs) => JSON.parse(await m.do(`import m ${legs} --json`)).definition.uuid;
  expect(await m.do('scan .')).toContain(`import m ${m.mirror.legs.join(' ')}`);
  expect(await uuidOf('a 0b -n')).toBe(await uuidOf('a b -n'));
  expect(await uuidOf('a b -n')).not.toBe(await uuidOf('0a 0b'));
  await m.start();
  expect((await m.mirror.status()).problems).toEqual(['legs-differ']);
});

test('each command names older state, and the advice leads back to the data', async () => {
  const m = await scene();
  copy(m.mirror.stateDir, m.file('old'), '-r');
  await m.write(ROTTEN);
  await m.do('deactivate m');
  m.copy('old', m.mirror.stateDir);
  for (const line of [
    'activate m -n',
    'activate m -n --accept-log',
    'activate m -n --source a --yes',
    'leg remove m b --yes',
    'set m backups=on',
    'check m',
    'set m name=n -n',
    'remove m -n --yes',
  ]) {
    expect(await m.errorOf(line), line).toContain('was used after the state file was written');
  }
  const { action } = (await m.mirror.status()).attention;
  expect(action).toContain(`mirrorctl import m ${m.mirror.legs.join(' ')}`);
  await m.do('remove m --yes');
  await m.do('import m a b');
  await m.start();
  expect(m.versions()).toEqual([2, 2]);
});

test('a protection that needs a value is named until it is set or acknowledged', async () => {
  const m = await scene('a b', 'backups=on');
  const missing = async () => (await m.mirror.status()).incidents.map((one) => one.path);
  await m.do('set m on.mismatch=true');
  m.copy('a', 'copy');
  expect(await m.do('import n copy -n')).toContain('mirrorctl set n on.EVENT=COMMAND');
  await m.do('deactivate m');
  await m.do('set m check-every=7d');
  fs.rmSync(m.mirror.stateDir, { recursive: true });
  await m.do('import m a b');
  await m.start();
  await m.loseState();
  await m.do('import m a b');
  expect(await m.do('set m')).toMatch(/^backups +on/m);
  expect(await missing()).toEqual(['hooks', 'check-every']);
  await m.do('set m check-every=1d');
  expect(await missing()).toEqual(['hooks']);
  await m.do('acknowledge m');
  expect(await missing()).toEqual([]);
});

/** Only `b` has the right version of a block, and no record says so. */
async function dispute() {
  const m = await scene();
  await m.loseState();
  m.rot('a');
  await m.do('import m a b');
  return m;
}

test.each([
  ['is taken offline', [], ['leg fail m b --yes'], []],
  ['is taken offline, and cleared while inactive', [], ['leg fail m b --yes'], ['deactivate m']],
  ['fails a write', ['--inject', '1:write:eio'], [], ['deactivate m', 'activate']],
])('a leg that %s keeps its version until a question', async (_, flags, before, after) => {
  const m = await dispute();
  await m.start(...flags);
  for (const line of before) await m.do(line);
  await m.write(0);
  for (const line of after)
    await (line === 'activate' ? m.mirror.activate() : m.do(`${line} --yes`));
  if (before.length === 0) {
    await m.do('wait m --until idle');
    expect((await m.mirror.status()).attention?.action).toContain(
      `leg clear m ${wordForLeg((await m.mirror.status()).legs, 1)}`,
    );
  }
  for (const verb of ['clear', 'remove']) {
    expect(await m.errorOf(`leg ${verb} m b`)).toMatch(/only \S+b may have the right data/);
  }
  expect(m.versions()).toEqual([9, 1]);
  await m.do('leg clear m b --yes');
  if (after.length === 1) await m.mirror.activate();
  await m.do('wait m --until in-sync');
  expect(m.versions()).toEqual([9, 9]);
});

test('a read error elsewhere does not change which version is read', async () => {
  const m = await dispute();
  await m.start();
  await m.do('deactivate m');
  await m.do('set m read-policy=primary');
  await m.mirror.activate('--inject', '0:read:eio@1M+4k');
  const client = await m.mirror.connect();
  await client.read(MIB, BLOCK);
  expect((await client.read(ROTTEN, BLOCK))[0]).toBe(9);
  client.close();
});

test('a newer label counts on a leg that older state calls offline', async () => {
  const m = await scene();
  await m.do('leg fail m b');
  await m.do('deactivate m');
  fs.renameSync(m.mirror.stateDir, m.file('old'));
  await m.do('import m b --yes');
  for (const value of [2, 3]) {
    await m.start();
    await m.write(ROTTEN, BLOCK, value);
    await m.do('deactivate m');
  }
  m.copy('old', m.mirror.stateDir);
  for (const line of ['activate m -n', 'leg remove m b --yes', 'remove m -n --yes']) {
    expect(await m.errorOf(line), line).toContain('was used after the state file was written');
  }
  const { action } = (await m.mirror.status()).attention;
  expect(action).toContain(`mirrorctl import m ${m.file('b')};`);
});

test('import says that damage was known', async () => {
  const m = await scene('a b', 'checksums=on');
  m.rot('a');
  m.rot('b', 8);
  await m.errorOf('check m');
  await m.do('deactivate m');
  await m.do('set m backups=on');
  fs.rmSync(m.mirror.stateDir, { recursive: true });
  expect(await m.do('import m a b')).toContain('damaged or lost bytes');
  expect((await m.mirror.status()).incidents).toMatchObject([{ path: 'damage' }]);
});

const LOSSES_OF_SUMS = {
  'the state file is touched': (m) => touch(m.file('state/m.state.json'), 1),
  'the sums get other permissions': (m) => fs.chmodSync(m.file('state/m.sums'), 0o640),
  'the sums are damaged': (m) => fs.writeFileSync(m.file('state/m.sums'), 'x'),
  'the sums are deleted': (m) => fs.rmSync(m.file('state/m.sums')),
};

test('a leg that has missed writes is recovered although a crash has cost the sums', async () => {
  const m = await scene('a b', 'checksums=on');
  await m.do('leg fail m b');
  await m.write(ROTTEN);
  await m.mirror.kill();
  LOSSES_OF_SUMS['the sums are deleted'](m);
  for (const copy of ['a.sums', 'b.sums']) fs.rmSync(m.file(copy), { force: true });
  await m.do('leg clear m b');
  await m.start();
  expect(m.versions()).toEqual([2, 2]);
});

test.each(['active', 'inactive'])('the labels name a spare of an %s mirror', async (state) => {
  const m = await scene();
  if (state === 'inactive') await m.do('deactivate m');
  await m.do('leg add m spare --spare');
  m.copy('a', 'copy');
  expect(await m.do('import n copy -n')).toContain('could not restore spares');
});

test('a check without one leg is not complete, and is repeated when the leg is back', async () => {
  const m = await scene('a b c');
  await m.do('leg fail m c');
  await m.errorOf('check m');
  const isDueIn = async (days) => {
    const status = await m.mirror.status();
    const checkSchedule = {
      ...status.checkSchedule,
      dueAt: new Date(BOOT_MS + nowMs()).toISOString(),
    };
    return (
      findDueCheck({ ...status, checkSchedule }, BOOT_MS + nowMs() + days * 86_400_000) !== null
    );
  };
  expect((await m.mirror.status()).checkSchedule.lastCompleteAt).toBeNull();
  expect([await isDueIn(2), await isDueIn(31)]).toEqual([false, true]);
  await m.do('leg clear m c');
  await m.do('wait m --until in-sync');
  expect(await isDueIn(2)).toBe(true);
});

test('import says how a copy of a leg keeps its label', async () => {
  const m = await scene();
  await m.loseState();
  fs.writeFileSync(m.file('copy'), fs.readFileSync(m.file('b')));
  expect(await m.errorOf('import m a copy')).toContain('cp -a');
});

test('a replacement that unblocks writes does not release a held leg', async () => {
  const m = await dispute();
  await m.do('set m hold-on-failure=on');
  await m.start('--inject', '1:write:eiox1');
  const written = m.write(0);
  await poll(async () => (await m.mirror.status()).problems).toContain('writes-blocked');
  await m.do('leg replace m b c');
  await written;
  await m.do('wait m --until idle');
  expect(await m.errorOf('leg remove m b')).toMatch(/only \S+b may have the right data/);
  expect(m.versions()).toEqual([9, 1]);
});

test('recovery skip names a stale leg that may have the bytes, and takes them from it', async () => {
  const m = await scene('a b', '', ' --no-checksums');
  await m.do('leg fail m b');
  await m.write(0);
  await m.do('deactivate m');
  await m.do('leg clear m b');
  await m.mirror.activate('--inject', `0:read:eio@${ROTTEN}+4k`);
  await poll(() => m.errorOf('recovery skip m')).not.toBe('');
  expect(await m.errorOf('recovery skip m')).toContain(`${m.file('b')} is out of sync there`);
  expect((await m.mirror.status()).verdict.safety).toBe('at-risk');
  expect(await m.do('recovery skip m --from 1 --yes')).toContain('took 4 KiB');
  expect(m.versions()).toEqual([1, 1]);
});

test('status names a held leg that is offline, and an import asks', async () => {
  const m = await dispute();
  await m.start();
  await m.do('leg fail m b --yes');
  await m.write(0);
  const status = await m.do('status m');
  expect(status).toContain('only right version');
  expect(status).not.toContain('repaired since');
  await m.loseState();
  expect(await m.errorOf('import m a b')).toMatch(/only version.*CONFIRMATION_NEEDED/);
});

test('a held leg that was replaced by its copy stays held', async () => {
  const m = await dispute();
  await m.start('--inject', '1:write:eio');
  await m.write(0);
  await m.do('deactivate m --yes');
  m.copy('b', 'copy');
  touch(m.file('copy'), 1);
  fs.renameSync(m.file('copy'), m.file('b'));
  expect(await m.errorOf('activate m -n')).toContain('(2 MiB) will be copied');
  for (const last of ['deactivate m --yes', 'leg clear m b --yes']) {
    await m.mirror.activate();
    await m.do('wait m --until idle');
    expect(m.versions()).toEqual([9, 1]);
    await m.do(last);
  }
  await m.do('wait m --until in-sync');
  expect(m.versions()).toEqual([9, 9]);
});
