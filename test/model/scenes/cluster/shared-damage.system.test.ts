/** With a log in etcd, no machine destroys the last right copy: mismatches, bad sectors and spares. */

import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { all, key } from '../../../../src/cluster/rules/transaction.ts';
import type { NbdClient } from '../../../../src/nbd/client/nbd-client.ts';
import { type LegDamage, NO_DAMAGE } from '../../../../src/schema/damage-record.ts';
import { wordForLeg } from '../../../../src/schema/leg-names.ts';
import { splitRecord } from '../../../stored-record.ts';
import { ModelLeg } from '../support/model-leg.ts';
import { ModelMirror, makeFile } from '../support/model-mirror.ts';
import { commit } from '../support/shared-log.ts';
import {
  bootNewMachine,
  ETCD,
  fileAt,
  fs,
  KIB,
  MIB,
  overwrite,
  pass,
  poll,
  scratchDirectory,
} from '../support/stage.ts';
import { pauseLoad } from '../support/write-load.ts';

const BLOCK = 4 * KIB;
/** The damaged block, and another one in its region. */
const [AT, NEARBY] = [128 * KIB, 128 * KIB + 2 * BLOCK];
const BAD_SECTOR = `0:read:eio@${AT}+${BLOCK}`;
const [RIGHT, WRONG, NEW] = [1, 2, 3];

const blockOf = (value: number): Buffer => Buffer.alloc(BLOCK, value);
const valueOn = ({ file }: ModelLeg): number | undefined => fs.readFileSync(file)[AT];
const valueFor = async (client: NbdClient): Promise<number | undefined> =>
  (await client.read(AT - BLOCK, 3 * BLOCK))[BLOCK];

const serveLeg = (): Promise<ModelLeg> => serveLegOf(256 * KIB);

function serveLegOf(sizeBytes: number): Promise<ModelLeg> {
  const file = makeFile(path.join(scratchDirectory(), 'leg.img'), sizeBytes, 'zero');
  overwrite(file, AT, blockOf(RIGHT));
  return new ModelLeg(file, ['--log', ETCD]).start();
}

async function createMirror(legCount: number, ...more: string[]) {
  const legs = await Promise.all(Array.from({ length: legCount }, serveLeg));
  const machine = (): ModelMirror => new ModelMirror(scratchDirectory(), []);
  const [first, second] = [machine(), machine()];
  const flags = ['--log', ETCD, '--region-size', '64k', '--nosync', '--yes', ...more];
  await first.do('create', 'm', ...legs.map((leg) => leg.uri), ...flags);
  await second.do('import', 'm', ETCD);
  return { legs, first, second };
}

/** A check finds the mismatch, and the record calls the primary wrong, as after the vote of an older node. */
async function outvotePrimary(machine: ModelMirror, legs: readonly ModelLeg[]): Promise<void> {
  await machine.inSync();
  overwrite(legs[0]?.file ?? '', AT, blockOf(WRONG));
  await machine.run('check', 'm');
  storeRecord([0], { wrong: [{ offset: AT, length: BLOCK }] });
  await poll(async () => (await machine.status()).legs[0]?.damagedRanges).toHaveLength(1);
}

function storeRecord(legs: readonly number[], record: Partial<LegDamage>): void {
  const { entries } = commit({ reads: [key('table')] });
  const ids: string[] = JSON.parse(entries[0].value).legs;
  const value = JSON.stringify({ ...NO_DAMAGE, ...record });
  commit({ puts: legs.map((leg) => ({ key: `damage/${ids[leg]}`, value })) });
}

/** Keeps the region of the damaged block marked, until the daemon is cut off. */
async function keepMarked(client: NbdClient): Promise<void> {
  await client.write(NEARBY, blockOf(NEW));
  const write = async (): Promise<void> => {
    for (;;) await client.write(NEARBY, blockOf(NEW)).then(pauseLoad);
  };
  write().catch(() => {});
}

/** Does what a machine does that stores its holds late, when a leg may have become the primary. */
function hold(...legs: number[]): void {
  storeRecord(legs, { disputed: [{ offset: AT, length: 64 * KIB }] });
}

/** Its recovery is paused, and would copy the damaged block from the primary to all legs. */
async function createMirrorToRecover(legCount: number, state: 'active' | 'inactive') {
  const mirror = await createMirror(legCount);
  const { legs, first } = mirror;
  const client = await first.serve();
  const others = legs.slice(1).map((leg) => leg.uri);
  await first.do('recovery', 'pause', 'm');
  for (const leg of others) await first.do('leg', 'fail', 'm', leg, '--yes');
  await client.write(NEARBY, blockOf(NEW));
  if (state === 'inactive') await first.do('deactivate', 'm', '--yes');
  for (const leg of others) await first.do('leg', 'clear', 'm', leg);
  overwrite(legs[0]?.file ?? '', AT, blockOf(WRONG));
  return mirror;
}

const questionOf = async (machine: ModelMirror, leg: number): Promise<string | null> =>
  JSON.parse(await machine.do('leg', 'clear', 'm', `${leg}`, '--dry-run', '--json')).plan.loss;

const expectAdvice = (machine: ModelMirror, words: string): Promise<void> =>
  poll(async () => (await machine.status()).attention.action).toContain(words);

const expectAdviceToClear = async (machine: ModelMirror, leg: number): Promise<void> =>
  expectAdvice(machine, `mirrorctl leg clear m ${wordForLeg((await machine.status()).legs, leg)}`);

beforeEach(bootNewMachine);

test('after a failover three legs vote without a check, as the plan says', async () => {
  const { legs, first, second } = await createMirror(3);
  await keepMarked(await first.serve());
  overwrite(legs[0]?.file ?? '', AT, blockOf(WRONG));
  const takeOver = ['activate', 'm', '--take-over', '--detach'];
  const { stdout, stderr } = await second.run(...takeOver);
  expect(stdout + stderr).toContain('the majority chooses the leg');
  await second.inSync();
  expect(legs.map(valueOn)).toEqual([RIGHT, RIGHT, RIGHT]);
});

test('a vote that only the report of an earlier version has is stored for all machines', async () => {
  const { legs, first, second } = await createMirror(3);
  await first.activate();
  await first.inSync();
  overwrite(legs[0].file, AT, blockOf(WRONG));
  await first.run('check', 'm');
  await first.do('deactivate', 'm');
  splitRecord(fs, first.stateDir);
  const file = `${first.stateDir}/m.check`;
  const vote = { offset: AT, length: BLOCK, basis: 'vote', legs: [0], rightLegs: [1, 2] };
  const report = JSON.parse(fs.readFileSync(file, 'utf8'));
  fs.writeFileSync(file, JSON.stringify({ ...report, damage: [{ ...vote, repaired: false }] }));
  commit({ deletes: [all('tracks/')] });
  await first.do('leg', 'remove', 'm', '2', '--yes');
  expect((await first.run('leg', 'fail', 'm', '1')).stderr).toContain('CONFIRMATION_NEEDED');
  await first.activate();
  expect(await valueFor(await second.serve([], '--take-over'))).toBe(RIGHT);
});

test('machines that share the mirror know the damage and the writes of each other', async () => {
  const { legs, first, second } = await createMirror(3);
  const [one, other] = [await first.serve([], '--shared'), await second.serve([], '--shared')];
  await outvotePrimary(first, legs);
  expect(await valueFor(one)).toBe(RIGHT);
  await poll(() => valueFor(other)).toBe(RIGHT);
  await other.write(AT, Buffer.alloc(512, NEW));
  const block = await one.read(AT, BLOCK);
  expect([block[0], block[512]]).toEqual([NEW, RIGHT]);
  // A change makes the marked regions out of sync on all legs but the primary.
  await keepMarked(other);
  await first.do('leg', 'remove', 'm', '2', '--yes');
  await first.inSync();
  const kept = legs.slice(0, 2).map(({ file }) => fs.readFileSync(file)[AT + 512]);
  expect([kept[1], (await one.read(AT + 512, 512))[0]]).toEqual([RIGHT, RIGHT]);
});

test('after a failover, a leg that has missed no write supplies a bad sector of the primary', async () => {
  const { legs, first, second } = await createMirror(2);
  await keepMarked(await first.serve());
  const client = await second.serve([BAD_SECTOR], '--take-over');
  expect(await valueFor(client)).toBe(RIGHT);
  await second.inSync();
  expect(legs.map(valueOn)).toEqual([RIGHT, RIGHT]);
});

test('a leg that a spare has displaced returns, and supplies a bad sector of the primary', async () => {
  const [{ legs, first }, spare] = await Promise.all([createMirror(2), serveLeg()]);
  overwrite(spare.file, AT, blockOf(WRONG));
  await first.do('leg', 'add', 'm', spare.uri, '--spare', '--yes');
  await first.do('set', 'm', 'spare-after=1s');
  await legs[1]?.kill('SIGTERM');
  const client = await first.serve([BAD_SECTOR]);
  await client.write(0, blockOf(NEW));
  const problem = async (): Promise<unknown> => (await first.status()).attention.status;
  await poll(problem).toContain('no leg can read');
  await legs[1]?.start();
  await poll(() => valueOn(spare)).toBe(RIGHT);
  const paths = async (): Promise<string[]> => (await first.status()).legs.map((leg) => leg.path);
  await poll(paths).toEqual([legs[0]?.uri, spare.uri]);
});

test('a leg that is behind supplies a bad sector on request, unless it was never filled', async () => {
  const [{ legs, first, second }, stale, added] = await Promise.all([
    createMirror(1),
    serveLeg(),
    serveLeg(),
  ]);
  overwrite(added.file, AT, blockOf(WRONG));
  const client = await first.serve();
  await first.do('leg', 'add', 'm', stale.uri, '--yes');
  const unfilled = () => commit({ reads: [all('unfilled/')] }).entries;
  await poll(unfilled).toEqual([]);
  await first.do('leg', 'fail', 'm', '1', '--yes');
  await client.write(NEARBY, blockOf(NEW));
  await first.do('deactivate', 'm', '--yes');
  await first.do('leg', 'clear', 'm', '1');
  await first.do('leg', 'add', 'm', added.uri, '--yes');
  await second.serve([BAD_SECTOR]);
  await expectAdvice(second, 'mirrorctl recovery skip m --from 1');
  expect((await second.status()).verdict.safety).toBe('at-risk');
  const take = ['recovery', 'skip', 'm', '--from'];
  expect((await first.run(...take, '2', '--yes')).stderr).toContain('NOT_PERMITTED');
  expect((await first.run(...take, '1')).stderr).toContain('CONFIRMATION_NEEDED');
  expect(await first.do(...take, '1', '--yes')).toContain('took 4 KiB');
  await poll(() => [...legs, stale, added].map(valueOn)).toEqual([RIGHT, RIGHT, RIGHT]);
  expect(fs.readFileSync(stale.file)[NEARBY]).toBe(NEW);
});

test('a leg that was never filled supplies nothing after a source was named, either', async () => {
  const [{ first }, added] = await Promise.all([createMirror(1), serveLeg()]);
  overwrite(added.file, AT, blockOf(WRONG));
  await first.do('leg', 'add', 'm', added.uri, '--yes');
  await first.serve([BAD_SECTOR], '--source', '0', '--yes');
  await poll(async () => (await first.status()).problems).toContain('bytes-unreadable');
  const { stderr } = await first.run('recovery', 'skip', 'm', '--from', '1', '--yes');
  expect(stderr).toContain('NOT_PERMITTED');
});

test('zeroes are not advised for unreadable bytes while another leg may have them', async () => {
  const { legs, first, second } = await createMirror(2);
  const writer = await first.serve();
  await first.do('leg', 'fail', 'm', '1', '--yes');
  await writer.write(NEARBY, blockOf(NEW));
  await first.do('deactivate', 'm', '--yes');
  await first.do('leg', 'clear', 'm', '1');
  await second.serve([BAD_SECTOR]);
  const printed = async (): Promise<string> => {
    let all = '';
    for (const line of ['status m', 'why m 2', 'events m --json', 'recovery skip m --yes']) {
      const { stdout, stderr } = await second.run(...line.split(' '));
      expect(stdout + stderr).toContain('write these bytes');
      all += stdout + stderr;
    }
    return all;
  };
  await expectAdvice(second, 'mirrorctl recovery skip m --from 1');
  expect(await printed()).not.toContain('/dev/zero');
  await second.do('leg', 'fail', 'm', '1', '--yes');
  await expectAdviceToClear(second, 1);
  expect(await printed()).not.toContain('/dev/zero');
  expect(valueOn(legs[1])).toBe(RIGHT);
  await second.do('leg', 'remove', 'm', '1', '--yes');
  await expectAdvice(second, 'dd if=/dev/zero');
});

test('zeroes are not advised for a block that a new leg had got before it missed a write', async () => {
  const [{ legs, first }, added] = await Promise.all([createMirror(1), serveLeg()]);
  const client = await first.serve([`0:read:eio@0+${BLOCK}`]);
  await client.write(AT, blockOf(NEW));
  await first.do('leg', 'add', 'm', added.uri, '--yes');
  await poll(() => valueOn(added)).toBe(NEW);
  await first.do('leg', 'fail', 'm', '1', '--yes');
  await client.write(NEARBY, blockOf(NEW));
  await first.do('deactivate', 'm', '--yes');
  await first.do('leg', 'clear', 'm', '1');
  fileAt(legs[0].file).bytes.fill(WRONG, AT, AT + BLOCK);
  await first.activate();
  await poll(async () => (await first.status()).unreadableRanges).toEqual([
    { offset: AT, length: BLOCK },
  ]);
  expect((await first.status()).attention.action).not.toContain('/dev/zero');
  expect(valueOn(added)).toBe(NEW);
});

test('a leg with widespread corruption is no copy on any machine until all of it is repaired', async () => {
  const legs = await Promise.all([serveLegOf(10 * MIB), serveLegOf(10 * MIB)]);
  const [first, second] = [0, 1].map(() => new ModelMirror(scratchDirectory(), []));
  await first.do('create', 'm', ...legs.map(({ uri }) => uri), '--log', ETCD, '--nosync', '--yes');
  await second.do('import', 'm', ETCD);
  await first.do('set', 'm', 'check-every=off');
  const client = await first.serve();
  await client.write(0, Buffer.alloc(10 * MIB, NEW));
  await client.flush();
  await pass(20_000);
  fileAt(legs[1].file).bytes.fill(WRONG, 0, 10 * MIB);
  await first.run('check', 'm', '--repair', '--regions', '0-17', '--yes');
  const oneCopy = { legs: [0], copies: 1, problem: 'leg-damaged' };
  await poll(async () => (await first.status()).verdict).toMatchObject(oneCopy);
  await first.do('deactivate', 'm', '--yes');
  expect((await second.status()).verdict).toMatchObject(oneCopy);
  await second.activate();
  await poll(async () => (await second.status()).verdict).toMatchObject(oneCopy);
  await expectAdvice(second, 'mirrorctl check m --repair');
  await second.run('check', 'm', '--repair', '--yes');
  await poll(async () => (await second.status()).verdict.copies).toBe(2);
  await second.do('deactivate', 'm', '--yes');
  expect((await first.status()).verdict.copies).toBe(2);
});

test('the record of an outvoted leg lets neither a repair nor a failover overwrite it', async () => {
  const { legs, first, second } = await createMirror(3);
  const client = await first.serve();
  await outvotePrimary(first, legs);
  await keepMarked(client);
  expect(await valueFor(await second.serve([], '--take-over'))).toBe(RIGHT);
  await second.inSync();
  await second.run('check', 'm', '--repair', '--yes');
  expect((await second.run('leg', 'remove', 'm', '0')).stderr).toContain('[LEG_NEEDED]');
  expect(legs.map(valueOn)).toEqual([WRONG, RIGHT, RIGHT]);
  await expectAdvice(second, 'mirrorctl check m --repair --from LEG --regions 2');
  await second.run('check', 'm', '--repair', '--from', '1', '--regions', '2', '--yes');
  await poll(async () => (await second.status()).health).toBe('ok');
  expect(legs.map(valueOn)).toEqual([RIGHT, RIGHT, RIGHT]);
});

test.each([
  ['active', '256k'],
  ['inactive', '256k'],
  ['inactive', '144k'],
])('a mismatch in the last region outlasts a resize of an %s mirror to %s', async (state, size) => {
  const { legs, first } = await createMirror(2, '--size', '160k');
  await first.activate();
  overwrite(legs[0].file, AT, blockOf(WRONG));
  await first.run('check', 'm');
  if (state === 'inactive') await first.do('deactivate', 'm');
  await first.do('resize', 'm', size, '--yes');
  if (state === 'inactive') await first.activate();
  await pass(20_000);
  expect((await first.status()).health).toBe('degraded');
  expect(legs.map(valueOn)).toEqual([WRONG, RIGHT]);
});

test('a mismatch outlasts a failover, and a leg that then misses a write is held until it is cleared', async () => {
  const { legs, first, second } = await createMirror(2);
  const client = await first.serve();
  overwrite(legs[0]?.file ?? '', AT, blockOf(WRONG));
  await first.run('check', 'm');
  await keepMarked(client);
  const next = await second.serve([], '--take-over');
  await second.inSync();
  const problem = async (): Promise<unknown> => (await second.status()).attention.status;
  expect(await problem()).toContain('the legs differ');
  await second.do('leg', 'fail', 'm', '1', '--yes');
  await next.write(NEARBY, blockOf(NEW));
  await poll(problem).toContain('may have the only right version');
  expect((await first.run('leg', 'clear', 'm', '1')).stderr).toContain('CONFIRMATION_NEEDED');
  expect(legs.map(valueOn)).toEqual([WRONG, RIGHT]);
  await first.do('leg', 'clear', 'm', '1', '--yes');
  await poll(() => legs.map(valueOn)).toEqual([WRONG, WRONG]);
});

test('a mismatch of other legs holds neither a new leg nor one that was cleared', async () => {
  const [{ legs, first }, added] = await Promise.all([createMirror(3), serveLeg()]);
  const client = await first.serve();
  overwrite(legs[0].file, AT, blockOf(WRONG));
  overwrite(legs[1].file, AT, blockOf(NEW));
  await first.run('check', 'm');
  await first.do('leg', 'fail', 'm', '2', '--yes');
  await client.write(NEARBY, blockOf(NEW));
  expect(await questionOf(first, 2)).toContain(`only ${legs[2].uri} may have`);
  await first.do('leg', 'clear', 'm', '2', '--yes');
  await first.do('leg', 'add', 'm', added.uri, '--yes');
  await poll(() => [...legs, added].map(valueOn)).toEqual([WRONG, NEW, WRONG, WRONG]);
});

test('a held primary is not copied over the other leg until that is cleared, as advised', async () => {
  const { legs, first, second } = await createMirror(2);
  await keepMarked(await first.serve());
  overwrite(legs[0]?.file ?? '', AT, blockOf(WRONG));
  hold(0);
  await second.serve([], '--take-over');
  await expectAdviceToClear(second, 1);
  expect((await second.run('leg', 'clear', 'm', '1')).stderr).toContain('CONFIRMATION_NEEDED');
  expect(legs.map(valueOn)).toEqual([WRONG, RIGHT]);
  await second.do('leg', 'clear', 'm', '1', '--yes');
  await poll(async () => (await second.status()).health).toBe('ok');
  expect(legs.map(valueOn)).toEqual([WRONG, WRONG]);
});

for (const held of [[0], [0, 1]]) {
  test(`clearing the held primary of an inactive mirror keeps the other leg: holds of ${held}`, async () => {
    const { legs, first } = await createMirrorToRecover(2, 'inactive');
    hold(...held);
    expect(await questionOf(first, 0)).toBeNull();
    expect(await questionOf(first, 1)).toContain(`only ${legs[1]?.uri} may have`);
    await first.do('leg', 'clear', 'm', '0', '--yes');
    await first.activate();
    await expectAdviceToClear(first, 1);
    expect(legs.map(valueOn)).toEqual([WRONG, RIGHT]);
  });
}

test('the advice for a held primary overwrites no leg before a question has named it', async () => {
  const { legs, first } = await createMirrorToRecover(2, 'active');
  hold(0);
  await expectAdviceToClear(first, 0);
  expect((await first.status()).attention.status).not.toContain('has missed writes');
  expect(await questionOf(first, 0)).toBeNull();
  await first.do('leg', 'clear', 'm', '0', '--yes');
  await first.do('recovery', 'resume', 'm');
  await expectAdviceToClear(first, 1);
  expect(await questionOf(first, 1)).toContain(`only ${legs[1]?.uri} may have`);
  expect(legs.map(valueOn)).toEqual([WRONG, RIGHT]);
  await first.do('leg', 'clear', 'm', '1', '--yes');
  await poll(async () => (await first.status()).health).toBe('ok');
  expect(legs.map(valueOn)).toEqual([WRONG, WRONG]);
});

test('clearing one of three legs leaves the third held, which only a held primary has protected', async () => {
  const { legs, first } = await createMirrorToRecover(3, 'inactive');
  hold(0, 1);
  await first.do('leg', 'clear', 'm', '1', '--yes');
  await first.activate();
  await poll(() => valueOn(legs[1])).toBe(WRONG);
  expect(legs.map(valueOn)).toEqual([WRONG, WRONG, RIGHT]);
  await expectAdviceToClear(first, 2);
});

test('a held primary does not keep a new leg from being filled', async () => {
  const [{ legs, first }, added] = await Promise.all([
    createMirrorToRecover(2, 'inactive'),
    serveLeg(),
  ]);
  hold(0);
  await first.do('leg', 'add', 'm', added.uri, '--yes');
  expect(await questionOf(first, 2)).toBeNull();
  await first.activate();
  await poll(() => valueOn(added)).toBe(WRONG);
  expect(legs.map(valueOn)).toEqual([WRONG, RIGHT]);
});
