import { beforeEach, expect, test } from 'vitest';
import { NOTHING } from '../../../src/cluster/rules/transaction.ts';
import { LogScene, SILENCE } from './log-scene.ts';

let scene: LogScene;
beforeEach(() => {
  scene = new LogScene();
});

function pass(ms, ...nodes) {
  for (const end = scene.now + ms; scene.now < end; ) {
    scene.now += 200;
    for (const node of nodes) node.run();
  }
}

function joinFrom(origin, mode = 'standby') {
  scene.origin = `${origin}@`;
  const node = scene.join('host1', mode);
  pass(2 * SILENCE, node);
  return node;
}

const reserve = (value) =>
  scene.etcd.commit({ ...NOTHING, puts: [{ key: 'next', value, isLeased: true }] }, 'mover');

test('the silence of a leg during the lease of the dead node counts', () => {
  const dead = scene.join('host1', 'exclusive', 3);
  for (const leg of ['a', 'b']) scene.runFence(scene.createFence(leg, 'first'));
  const standby = scene.join('host2', 'standby', 3);
  pass(2_400, standby);
  dead.die();
  pass(200, standby);
  expect(standby.client.phase).toBe('ready');
  expect(standby.client.contents.diedBefore).toEqual(['host1']);
});

test('a restarted daemon leaves no moment in which a standby could join', () => {
  const killed = joinFrom('a');
  const restarted = joinFrom('a');
  killed.die();
  expect(restarted.client.contents.diedBefore).toEqual([]);
  const values = scene.etcd.history.filter(({ key }) => key === 'alone').map(({ value }) => value);
  expect(values).toEqual([killed.lease, restarted.lease]);
});

test('only the standby for which the mirror is reserved joins, and ends the reservation', () => {
  reserve('host3');
  expect(scene.join('host2', 'standby').client.waitsFor).toBe('host3');
  expect(scene.join('host3', 'standby').client.phase).toBe('ready');
  expect(scene.keys('next')).toEqual([]);
});

test('any standby joins when a reservation has expired', () => {
  reserve('host3');
  const standby = scene.join('host2', 'standby');
  expect(standby.client.phase).toBe('joining');
  scene.etcd.expire('mover');
  pass(200, standby);
  expect(standby.client.phase).toBe('ready');
});

test.each([
  ['standby', 'exclusive', null],
  ['exclusive', 'exclusive', 'isActive'],
  ['shared', 'shared', 'isActive'],
])('a clone that joins as %s leaves the session of the original alone', (mode, first, reason) => {
  const original = joinFrom('a', first);
  const { client } = joinFrom('b', mode);
  expect([client.endReason, client.waitsFor]).toEqual([reason, 'host1']);
  expect(scene.etcd.value('sess/host1')).toBe(original.lease);
});

test('waiting clients continue after a restart of their machine, but not after a clone', () => {
  const gaps = ['a', 'a', 'b', 'a'].map((origin) => {
    const node = joinFrom(origin).mark(1);
    node.die();
    return node.client.contents.gap;
  });
  expect(gaps).toEqual(['unknown', 'unwritten', 'unwritten', 'written']);
});
