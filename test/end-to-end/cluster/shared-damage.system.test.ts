/** With a log in etcd, no machine destroys the last right copy: damage, bad sectors and spares. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, vi } from 'vitest';
import { prefixOf } from '../../../src/cluster/etcd/etcd-access.ts';
import { key, NOTHING, type Transaction } from '../../../src/cluster/rules/transaction.ts';
import type { NbdClient } from '../../../src/nbd/client/nbd-client.ts';
import { type LegDamage, NO_DAMAGE } from '../../../src/schema/damage-record.ts';
import { noEtcd, sharedEtcd } from '../../cluster/etcd-cluster.ts';
import { testUnless } from '../../io/scratch-devices.ts';
import { overwrite } from '../../overwrite-file.ts';
import { timeLimitOf } from '../../sample.ts';
import { scratchDirectory } from '../../scratch-directory.ts';
import { WAIT_LIMIT } from '../../wait-limit.ts';
import { InProcessLeg } from '../support/in-process-leg.ts';
import { InProcessMirror } from '../support/in-process-mirror.ts';
import { KIB, MIB, MIRRORCTL, makeFile, type ScratchMirror } from '../support/scratch-mirror.ts';
import type { ServedLeg } from '../support/served-leg.ts';

const BLOCK = 4 * KIB;
/** The damaged block, and another one in its region. */
const [AT, NEARBY] = [MIB, MIB + 2 * BLOCK];
const [RIGHT, WRONG, NEW] = [1, 2, 3];

const etcd = await sharedEtcd();
const uri = etcd?.uri ?? '';
const test = testUnless(noEtcd);
vi.setConfig({ testTimeout: timeLimitOf(360_000) });

const blockOf = (value: number): Buffer => Buffer.alloc(BLOCK, value);
const valueOn = ({ file }: ServedLeg): number | undefined => readFileSync(file)[AT];
const valueFor = async (client: NbdClient): Promise<number | undefined> =>
  (await client.read(AT - BLOCK, 3 * BLOCK))[BLOCK];

function serveLeg(): Promise<ServedLeg> {
  const file = makeFile(path.join(scratchDirectory(), 'leg.img'), 2 * MIB, 'zero');
  overwrite(file, AT, blockOf(RIGHT));
  return new InProcessLeg(file, [MIRRORCTL, 'leg', 'serve', file, '--log', uri]).start();
}

async function createMirror(legCount: number) {
  await etcd?.clear();
  const legs = await Promise.all(Array.from({ length: legCount }, serveLeg));
  const machine = (): ScratchMirror => new InProcessMirror(scratchDirectory(), []);
  const [first, second] = [machine(), machine()];
  const flags = ['--log', uri, '--region-size', '64k', '--nosync', '--yes'];
  await first.do('create', 'm', ...legs.map((leg) => leg.uri), ...flags);
  await second.do('import', 'm', uri);
  return { legs, first, second };
}

/** A check finds the mismatch, and the record calls `leg` wrong, as after the vote of an older node. */
async function outvote(
  machine: ScratchMirror,
  legs: readonly ServedLeg[],
  leg: number,
): Promise<void> {
  await machine.inSync();
  overwrite(legs[leg]?.file ?? '', AT, blockOf(WRONG));
  await machine.run('check', 'm');
  await storeRecord([leg], { wrong: [{ offset: AT, length: BLOCK }] });
}

function commit(change: Partial<Transaction>) {
  const client = etcd.connect();
  const limit = { timeoutMs: WAIT_LIMIT.timeout };
  const answer = client.commit({ ...NOTHING, ...change }, prefixOf('m'), 0, limit);
  return answer.finally(() => client.close());
}

async function storeRecord(legs: readonly number[], record: Partial<LegDamage>): Promise<void> {
  const { entries } = await commit({ reads: [key('table')] });
  const ids: string[] = JSON.parse(entries[0].value).legs;
  const value = JSON.stringify({ ...NO_DAMAGE, ...record });
  await commit({ puts: legs.map((leg) => ({ key: `damage/${ids[leg]}`, value })) });
}

/** Does what a machine does that stores its holds late, when a leg may have become the primary. */
const hold = (...legs: number[]): Promise<void> =>
  storeRecord(legs, { disputed: [{ offset: AT, length: 64 * KIB }] });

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

const questionOf = async (machine: ScratchMirror, leg: number): Promise<string | null> =>
  JSON.parse(await machine.do('leg', 'clear', 'm', `${leg}`, '--dry-run', '--json')).plan.loss;

test('another machine neither reads an outvoted primary nor copies it to a new leg', async () => {
  const [{ legs, first, second }, added] = await Promise.all([createMirror(3), serveLeg()]);
  await first.activate();
  await outvote(first, legs, 0);
  await first.do('deactivate', 'm');
  expect((await second.status()).health).not.toBe('ok');
  await second.do('leg', 'add', 'm', added.uri, '--yes');
  const client = await second.serve();
  await second.inSync();
  expect([await valueFor(client), valueOn(added)]).toEqual([RIGHT, RIGHT]);
});

test('a leg does not become the primary if it was outvoted while the question was open', async () => {
  const { legs, first, second } = await createMirror(3);
  await first.activate();
  await first.inSync();
  const promotion = await second.prepareChange({ change: 'setPrimary', leg: 1 });
  await outvote(first, legs, 1);
  await expect
    .poll(async () => (await second.status()).legs[1]?.damagedRanges, WAIT_LIMIT)
    .toHaveLength(1);
  await expect(promotion.apply())
    .rejects.toThrow('more would be lost than was confirmed')
    .finally(promotion.close);
  expect((await first.status()).legs[0]?.primary).toBe(true);
});

test('a hold that was stored after the plan, beside a change of the table, does not end', async () => {
  const { legs, first, second } = await createMirrorToRecover(2, 'inactive');
  const clearing = await second.prepareChange({ change: 'clearLeg', leg: 1 });
  await first.do('leg', 'fail', 'm', '1', '--yes');
  await hold(1);
  await expect(clearing.apply()).rejects.toThrow('changed meanwhile').finally(clearing.close);
  expect(await questionOf(first, 1)).toContain(`only ${legs[1]?.uri} may have`);
});
