import { expect, test } from 'vitest';
import { changeTable, resetLog } from '../../../src/cluster/rules/create-and-change.ts';
import { LogSummary, SUMMARY_KEYS } from '../../../src/cluster/rules/log-summary.ts';
import { mergeDamage } from '../../../src/cluster/rules/shared-damage.ts';
import { isValidChange } from '../../../src/cluster/rules/stored-values.ts';
import type { Answer, Transaction } from '../../../src/cluster/rules/transaction.ts';
import { NOTHING } from '../../../src/cluster/rules/transaction.ts';
import type { RegionIndex } from '../../../src/core/units.ts';
import type { PersistentState } from '../../../src/engine/effect.ts';
import type { LegMask } from '../../../src/engine/leg-mask.ts';
import { KnownDamage } from '../../../src/engine/trust/known-damage.ts';
import { NO_DAMAGE } from '../../../src/schema/damage-record.ts';
import type { LogNode } from './log-scene.ts';
import { LogScene, SILENCE } from './log-scene.ts';

const [A, B] = [0b01, 0b10] as [LegMask, LegMask];
const block = (index: number) => ({ offset: index * 4096, length: 4096 });
/** As this version stores it; later ones must read it. */
const STORED =
  '{"wrong":[{"offset":4096,"length":4096}],"suspect":[],"unreadable":[],"failedBlocks":0}';

function attach({ client }: LogNode): KnownDamage {
  const damage = new KnownDamage(A | B, client.contents.damage.loaded, 4096);
  const learnDamage = (leg, record) => damage.change(1 << leg, () => record);
  client.contents.damage.attach({ damage, learnDamage });
  return damage;
}

function writeState(node: LogNode): void {
  const state = { primary: 0, missing: 0, hasLostPrimary: false } as PersistentState;
  node.client.begin({ kind: 'writeState', state });
  expect(node.run()).toContainEqual({ kind: 'stateWritten', outcome: 'ok' });
}

const commit = (scene: LogScene, transaction: Partial<Transaction>): Answer =>
  scene.etcd.commit({ ...NOTHING, ...transaction }, '') as Answer;

function sceneWithDamage(): LogScene {
  const scene = new LogScene();
  commit(scene, { puts: [{ key: 'damage/a', value: STORED }] });
  return scene;
}

function takeOver(scene: LogScene): LogNode {
  const node = scene.join('next', 'takeOver');
  scene.now += SILENCE;
  node.run();
  return node;
}

test('a record is stored with the state, loaded by the next node, and deleted when it is empty', () => {
  const scene = new LogScene();
  const first = scene.join('host1');
  attach(first).addWrong([block(1)], A);
  writeState(first);
  expect(scene.keys('damage/')).toEqual([`damage/a=${STORED}`]);
  const next = takeOver(scene);
  const damage = attach(next);
  expect(damage.wrongIn(block(1))).toBe(A);
  damage.remove(block(1), A);
  writeState(next);
  expect(scene.keys('damage/')).toEqual([]);
});

test('what an engine finds unexplained is not stored, also not with other damage', () => {
  const scene = new LogScene();
  const node = scene.join('host1');
  const damage = attach(node);
  damage.change(A | B, (record) => ({ ...record, unexplained: [block(2)] }));
  damage.addWrong([block(1)], A);
  writeState(node);
  expect(scene.keys('damage/')).toEqual([`damage/a=${STORED}`]);
  expect(damage.of(0).unexplained).toEqual([block(2)]);
});

test('what is unexplained is stored where it is also unverified', () => {
  const scene = new LogScene();
  const node = scene.join('host1', 'shared');
  const damage = attach(node);
  damage.change(A, (record) => ({ ...record, unexplained: [block(2), block(4)] }));
  damage.addGrade('unverified', [block(2)]);
  writeState(node);
  expect(attach(scene.join('host2', 'shared')).of(0).unexplained).toEqual([block(2)]);
});

test('a node knows of damage when it has marked the region, although its watch is late', () => {
  const scene = new LogScene();
  const [checker, writer] = [scene.join('host1', 'shared'), scene.join('host2', 'shared')];
  const [found, known] = [attach(checker), attach(writer)];
  checker.claim(0);
  found.addWrong([block(1)], A);
  checker.log.complete(0 as RegionIndex, 0);
  checker.write();
  writer.mark(0);
  expect(known.wrongIn(block(1))).toBe(A);
});

test('nodes that change one record keep the changes of each other', () => {
  const scene = sceneWithDamage();
  const [one, other] = [scene.join('host1', 'shared'), scene.join('host2', 'shared')];
  const [first, second] = [attach(one), attach(other)];
  first.remove(block(1), A);
  second.addWrong([block(5)], A);
  for (const node of [one, other]) writeState(node);
  one.mark(0);
  expect([first, second].map(({ records }) => records[0]?.wrong)).toEqual([[block(5)], [block(5)]]);
});

test('the watch does not undo a change that the engine has made since its last one was sent', () => {
  const scene = new LogScene();
  const node = scene.join('host1');
  const damage = attach(node);
  const { commit: original } = scene.etcd;
  scene.etcd.commit = (transaction, lease) => {
    const answer = original.call(scene.etcd, transaction, lease) as Answer;
    if (!transaction.puts.some(({ key }) => key === 'damage/a')) return answer;
    damage.remove(block(1), A);
    node.client.changed([{ key: 'damage/a', value: STORED, revision: answer.revision }]);
    return answer;
  };
  damage.addWrong([block(1)], A);
  writeState(node);
  expect(damage.isEmpty).toBe(true);
});

test('a merge removes and adds in each list', () => {
  const base = { ...NO_DAMAGE, wrong: [block(1)], unreadable: [block(3)] };
  const mine = { ...NO_DAMAGE, suspect: [block(1)], unreadable: [block(3)] };
  const theirs = { ...NO_DAMAGE, wrong: [block(1), block(7)] };
  const merged = { ...NO_DAMAGE, wrong: [block(7)], suspect: [block(1)] };
  expect(mergeDamage(base, mine, theirs)).toEqual(merged);
});

test('each record has a transaction of its own, into which the longest one fits', () => {
  const scene = new LogScene();
  const node = scene.join('host1');
  const damage = attach(node);
  const ranges = (count: number, from: number) =>
    Array.from({ length: count }, (_, at) => ({ offset: from + at * 2 ** 36, length: 2 ** 35 }));
  const [suspect, unreadable] = [ranges(1024, 2 ** 51), ranges(1024, 2 ** 52)];
  const longest = { wrong: ranges(4096, 2 ** 50), suspect, unreadable, failedBlocks: 0 };
  damage.change(A | B, () => longest);
  writeState(node);
  const entries = scene.etcd.entries({ key: 'damage/', isPrefix: true });
  expect(new Set(entries.map(({ modRevision }) => modRevision)).size).toBe(2);
  expect(entries[0]?.value.length).toBeLessThan((1.5 * 2 ** 20) / 5);
});

test('a leg that leaves loses its record, and a named source ends all', () => {
  const scene = sceneWithDamage();
  commit(scene, { puts: [{ key: 'damage/b', value: STORED }] });
  const summary = (): LogSummary => new LogSummary(commit(scene, { reads: SUMMARY_KEYS }));
  const table = { ...summary().table, legs: ['a', 'c'] };
  const rest = { primary: 'a', added: ['c'], offline: [], growsFrom: null, shrinks: false };
  commit(scene, changeTable(summary(), { table, ...rest }));
  expect(scene.keys('damage/')).toEqual([`damage/a=${STORED}`]);
  commit(scene, resetLog(summary(), table, 'a'));
  expect(scene.keys('damage/')).toEqual([]);
});

test('a damaged record is refused', () => {
  const isValid = (value: string) => isValidChange({ key: 'damage/a', value, revision: 1 });
  expect([STORED, '{"wrong":1}'].map(isValid)).toEqual([true, false]);
});

test('a leg is unconfirmed where a dead node had marks, unless it has missed a write there', () => {
  const scene = new LogScene();
  const first = scene.join('host1').mark(1, 2);
  first.log.clear(2 as RegionIndex, B);
  first.write();
  first.mark(2);
  const { contents } = takeOver(scene).client;
  const syncMap = contents.createSyncMap();
  expect([1, 2].map((region) => syncMap.standingOf(region, 1))).toEqual(['unconfirmed', 'behind']);
});

test('a new leg keeps a record of the regions that it had got before a node died', () => {
  const scene = new LogScene({ isInSync: false });
  const node = scene.join('host1');
  const state = { primary: 0, missing: B, hasLostPrimary: false } as PersistentState;
  node.client.begin({ kind: 'writeState', state });
  node.run();
  node.claim(2);
  node.log.complete(2 as RegionIndex, 0);
  node.mark(5).die();
  const next = scene.join('host2');
  scene.now += SILENCE;
  next.run();
  expect(scene.keys('chunk/')).toEqual(['chunk/0={"missing":{"b":"0-7"},"torn":"2,5"}']);
  expect(next.client.contents.damage.loaded[1]?.unexplained).toEqual([block(2)]);
});

test.each([
  [[], 0],
  [[2], B],
])('a new leg that has the regions %j counts as the legs %i in a torn region', (copied, legs) => {
  const scene = new LogScene({ isInSync: false });
  const node = scene.join('host1');
  for (const region of copied) {
    node.claim(region);
    node.log.complete(region as RegionIndex, 0);
  }
  node.mark(5).die();
  const next = scene.join('host2');
  scene.now += SILENCE;
  next.run();
  expect(next.log.tornLegs(5 as RegionIndex) & B).toBe(legs);
});

test('widespread corruption outlasts a merge, and ends with a full check on either node', () => {
  const counted = (failedBlocks: number) => ({ ...NO_DAMAGE, failedBlocks });
  const [wide, found] = [counted(3000), { ...NO_DAMAGE, wrong: [block(1)] }];
  expect(mergeDamage(NO_DAMAGE, wide, found)).toMatchObject({ ...found, failedBlocks: 3000 });
  expect(mergeDamage(NO_DAMAGE, counted(5), found).failedBlocks).toBe(5);
  expect(mergeDamage(wide, wide, NO_DAMAGE).failedBlocks).toBe(0);
  expect(mergeDamage(wide, NO_DAMAGE, { ...found, failedBlocks: 3001 }).failedBlocks).toBe(0);
});
