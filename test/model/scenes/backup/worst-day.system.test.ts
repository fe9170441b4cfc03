/** With legs gone, the advice of `status` ends with the data of the last backup. */
import { beforeEach, expect, test } from 'vitest';
import { BackedUpMirror, flipByte } from '../support/backed-up-mirror.ts';
import { bootNewMachine, fs, MIB, poll, stage } from '../support/stage.ts';

beforeEach(bootNewMachine);

const LEGS = ['a.img', 'b.img'];

/** Inactive, with one backup of `old`, and a write after it. */
async function backedUp(flags = [], before = async (_m) => {}, after = async (_m) => {}) {
  const m = await BackedUpMirror.start({ flags });
  await before(m);
  await m.backUp();
  const old = Buffer.from(m.data);
  await m.write(0);
  await after(m);
  await m.do('deactivate m --yes');
  return { m, old };
}

const remove = (m, ...files) => {
  for (const file of files) fs.rmSync(m.at(file), { recursive: true });
};

function blank(m, leg, bytes = MIB) {
  remove(m, leg);
  fs.writeFileSync(m.at(leg), '');
  fs.truncateSync(m.at(leg), bytes);
}

const firstWay = async (m) =>
  (await m.mirror.status()).advice.find(({ commands }) => commands.length > 0).commands;

async function followAdvice(m, old, legs = LEGS) {
  const [rollback, activation] = await firstWay(m);
  expect(rollback.slice(0, 4)).toEqual(['mirrorctl', 'backup', 'rollback', 'm']);
  expect(activation.join(' ')).toBe('mirrorctl activate m --detach');
  await m.mirror.do(...rollback.slice(1), '--yes');
  for (const leg of legs)
    expect(fs.readFileSync(m.at(leg)).subarray(0, old.length).equals(old), leg).toBe(true);
  await m.mirror.activate();
  const client = await m.mirror.connect();
  expect(Buffer.from(await client.read(0, MIB)).equals(old.subarray(0, MIB))).toBe(true);
  await client.close();
}

const failLeg = (m) => m.do('leg fail m 1').then(() => m.write(MIB / 2));

test('--at names a backup that it passes over because a clock was ahead before', async () => {
  const m = await BackedUpMirror.start();
  for (const days of [0, 16, 1]) {
    stage.machine.kernel.scheduler.clockErrorMs = days * 86_400_000;
    await m.write(0);
    await m.backUp();
  }
  stage.machine.kernel.scheduler.clockErrorMs = 20 * 86_400_000;
  const { stderr } = await m.run('backup restore backups image --at 2027-01-10');
  expect(stderr).toMatch(/20270105T\w+ was made later, but a clock was wrong/);
});

test('deleted legs and log: each refusal leads to the backup, and the settings stay', async () => {
  const { m, old } = await backedUp(['--checksums']);
  await m.do('set m backup-to=backups');
  const settings = await m.do('set m');
  remove(m, ...LEGS, 'state/m.log');
  expect((await m.mirror.status()).verdict.step).toContain('the last backup');
  for (const line of ['activate m', 'leg replace m 0 c.img'])
    expect((await m.run(line)).stderr, line).toMatch(/^[^`]*?: mirrorctl backup rollback m && /);
  expect((await m.run('backup rollback m')).stderr).toMatch(/a.img is missing, and is created/);
  expect((await m.run('backup rollback m --backup-first --yes')).stderr).toContain('without');
  expect(fs.existsSync(m.at('a.img'))).toBe(false);
  await followAdvice(m, old);
  expect(await m.mirror.status()).toMatchObject({ health: 'ok', checksums: { problem: null } });
  expect(await m.do('set m')).toBe(settings);
});

test('blank legs: the question of --source names the backup, and a damaged one changes nothing', async () => {
  const { m, old } = await backedUp(['--log=core']);
  for (const leg of LEGS) blank(m, leg, 2 * MIB);
  expect((await m.mirror.status()).health).toBe('failed');
  expect((await m.run('activate m --source 0')).stderr).toMatch(
    new RegExp(`has backup ${m.names[0]}.*backup rollback m .*add --yes`),
  );
  flipByte(m.at('backups/base.raw'), 7);
  expect((await m.run('backup rollback m --yes')).stderr).toContain('BACKUP_DAMAGED');
  expect((await m.mirror.status()).problems).not.toContain('rollback-unfinished');
  flipByte(m.at('backups/base.raw'), 7);
  await followAdvice(m, old);
});

test('a mirror that has shrunk, with one leg gone and one cut short, grows to its backup', async () => {
  const { m, old } = await backedUp();
  await m.do('resize m 512k --yes');
  remove(m, 'a.img');
  fs.truncateSync(m.at('b.img'), MIB / 4);
  await followAdvice(m, old);
  expect(await m.mirror.status()).toMatchObject({ health: 'ok', sizeBytes: MIB });
});

test('a leg with newer data than the backup comes first, and a rollback names it', async () => {
  const { m } = await backedUp([], undefined, failLeg);
  await m.do('leg clear m 1');
  remove(m, 'a.img');
  expect((await m.mirror.status()).attention.action).toMatch(/--source b\.img.*backup rollback/);
  expect((await m.run('backup rollback m')).stderr).toMatch(/b.img holds .*newer data/);
});

test('a leg that is older than the backup comes second', async () => {
  const { m, old } = await backedUp([], failLeg);
  remove(m, 'a.img');
  await followAdvice(m, old, ['a.img']);
});

test('status does not mention the backup while a leg has all data', async () => {
  const { m } = await backedUp();
  remove(m, 'a.img');
  expect((await m.mirror.status()).attention.action).not.toContain('backup');
});

test('legs that die under an active mirror lead to the backup too', async () => {
  const m = await BackedUpMirror.start();
  await m.backUp();
  for (const leg of LEGS) fs.truncateSync(m.at(leg), 0);
  const client = await m.mirror.connect();
  await client.read(0, MIB).catch(() => {});
  await client.close();
  await poll(() => m.mirror.status()).toMatchObject({ health: 'failed', clients: [] });
  const way = /mirrorctl deactivate m && mirrorctl backup rollback m /;
  expect((await m.mirror.status()).attention.action).toMatch(way);
  expect((await m.run('backup rollback m --yes')).stderr).toMatch(way);
  await m.do('deactivate m');
  await followAdvice(m, m.data);
});

test('a rollback spares another disk that gets the name of a leg during the question', async () => {
  const { m } = await backedUp();
  remove(m, ...LEGS);
  const content = Buffer.alloc(MIB, 0x5a);
  for (const file of ['c.img', 'd.img']) fs.writeFileSync(m.at(file), content);
  const exchange = async () => fs.renameSync(m.at('d.img'), m.at('c.img'));
  const words = ['backup', 'rollback', 'm', '--new-leg', m.at('c.img')];
  const { stderr } = await m.mirror.confirmAfter(exchange, ...words);
  expect(stderr).toContain('more would be lost than was confirmed');
  expect(fs.readFileSync(m.at('c.img')).equals(content)).toBe(true);
});
