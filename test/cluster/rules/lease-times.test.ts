import { beforeEach, describe, expect, test } from 'vitest';
import type { NodeFence } from '../../../src/cluster/rules/node-fencing.ts';
import { NOTHING } from '../../../src/cluster/rules/transaction.ts';
import { LogScene } from './log-scene.ts';

let scene: LogScene;
beforeEach(() => {
  scene = new LogScene();
});

function startFences(): [NodeFence, NodeFence] {
  const [a, b] = [scene.createFence('a', 'first'), scene.createFence('b', 'first')];
  for (const fence of [a, b]) scene.runFence(fence);
  return [a, b];
}

function writeAgain(key: string): void {
  scene.etcd.commit({ ...NOTHING, puts: [{ key, value: scene.etcd.value(key) ?? '' }] }, '');
}

test('a leg serves each node for half of its own lease', () => {
  const short = scene.join('host1', 'shared', 3).client.owner;
  const usual = scene.join('host2', 'shared').client.owner;
  const [fence] = startFences();
  expect([fence.admits(short, 1_499), fence.admits(short, 1_500)]).toEqual([true, false]);
  expect([fence.admits(usual, 4_999), fence.admits(usual, 5_000)]).toEqual([true, false]);
});

test('a leg looks at the sessions ten times in the shortest lease', () => {
  scene.join('host1', 'shared', 3);
  scene.join('host2', 'shared');
  const [fence] = startFences();
  expect([fence.take(299) === null, fence.take(300) === null]).toEqual([true, false]);
});

describe('a node that takes over waits for silent legs', () => {
  function measureWait(deadLease: number, ownLease: number, meanwhile = (): void => {}): number {
    const dead = scene.join('host1', 'exclusive', deadLease);
    startFences();
    meanwhile();
    dead.die();
    const next = scene.join('host2', 'standby', ownLease);
    while (next.client.phase !== 'ready') {
      scene.now += 200;
      next.run();
    }
    return scene.now;
  }

  test('by the lease of the dead node', () => {
    expect(measureWait(2, 10)).toBe(1_200);
  });

  test('not by its own lease', () => {
    expect(measureWait(10, 2)).toBe(5_600);
  });

  test.each([
    ['has looked', 'seen/b'],
    ['has started', 'label/b'],
  ])('by the default lease if a server that writes no terms %s since', (_, key) => {
    expect(measureWait(2, 2, () => writeAgain(key))).toBe(5_600);
  });

  test('by the default lease if a server has never written terms', () => {
    const remove = () => scene.etcd.commit({ ...NOTHING, deletes: [{ key: 'terms/b' }] }, '');
    expect(measureWait(2, 2, remove)).toBe(5_600);
  });
});

test.each([
  { otherLease: 2, waitMs: 1_200 },
  { otherLease: 10, waitMs: 5_600 },
])('a silent former primary is awaited by the longest lease: $otherLease s', (expected) => {
  scene.join('host1', 'shared', expected.otherLease);
  startFences();
  writeAgain('former/b');
  const next = scene.join('host2', 'shared', 2);
  while (next.client.phase !== 'ready') {
    scene.now += 200;
    next.run();
  }
  expect(scene.now).toBe(expected.waitMs);
});
