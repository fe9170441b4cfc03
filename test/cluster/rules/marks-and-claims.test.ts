import { beforeEach, expect, test } from 'vitest';
import { CHUNK_REGIONS } from '../../../src/cluster/rules/keys-and-chunks.ts';
import type { RegionIndex } from '../../../src/core/units.ts';
import type { LogNode } from './log-scene.ts';
import { LogScene } from './log-scene.ts';

const CHUNKS = 200;

let scene: LogScene;
let node: LogNode;
/** Those that change marks. */
let transactions: number;
beforeEach(() => {
  scene = new LogScene({ regionCount: CHUNKS * CHUNK_REGIONS });
  node = scene.join('host1');
  node.run();
  transactions = 0;
  const commit = scene.etcd.commit.bind(scene.etcd);
  scene.etcd.commit = (transaction, lease) => {
    const keys = [...transaction.puts, ...transaction.deletes].map(({ key }) => key);
    if (keys.some((key) => key.startsWith('mark/'))) transactions += 1;
    return commit(transaction, lease);
  };
});

/** One region of each of the first `count` chunks. */
const scattered = (count: number): RegionIndex[] =>
  Array.from({ length: count }, (_, chunk) => (chunk * CHUNK_REGIONS) as RegionIndex);

function clearAllChunks(outOfSync: number): void {
  node.mark(...scattered(CHUNKS));
  for (const region of scattered(CHUNKS)) node.log.clear(region, outOfSync);
  transactions = 0;
}

test('marks in 32 chunks take one transaction', () => {
  node.mark(...scattered(32));
  expect([transactions, scene.keys('mark/').length]).toEqual([1, 32]);
});

test.each([0, 2])('a mark does not wait for many clears, with legs %i out of sync', (legs) => {
  clearAllChunks(legs);
  node.mark(1);
  expect(transactions).toBe(1);
  expect(scene.keys('mark/0/')).toEqual([`mark/0/${node.client.owner}=1`]);
});

test('a write of clears alone takes one transaction, so that the next mark follows soon', () => {
  clearAllChunks(0);
  node.write();
  expect(transactions).toBe(1);
});

test('all clears are written although each write has marks in another chunk', () => {
  clearAllChunks(0);
  for (let region = 1; region <= CHUNKS; region += 1) node.mark(region);
  expect(scene.keys('mark/')).toEqual([`mark/0/${node.client.owner}=1-${CHUNKS}`]);
});

test('a region keeps its mark if it is written while its clear waits', () => {
  clearAllChunks(0);
  node.write();
  const last = ((CHUNKS - 1) * CHUNK_REGIONS) as RegionIndex;
  expect(node.log.mark(last)).toBeLessThanOrEqual(node.log.durableEpoch);
  while (node.log.owes() !== 'nothing') node.write();
  expect(scene.keys('mark/')).toEqual([`mark/${CHUNKS - 1}/${node.client.owner}=${last}`]);
});

test.each([
  ['count as recovered', false, 0],
  ['do not count if a leg has restarted since the question', true, 1],
])('passed holes %s', (_, hasRestarted, lacking) => {
  const thin = new LogScene({ isInSync: false });
  const one = thin.join('host1');
  const since = one.log.durableEpoch;
  if (hasRestarted) thin.runFence(thin.createFence('b', 'next'));
  one.log.pass({ region: 0, end: 8, outOfSync: 0, since });
  expect(one.log.admits(7)).toBe(false);
  one.write();
  expect(one.log.admits(7)).toBe(true);
  expect(thin.keys('lacks/')).toHaveLength(lacking);
  expect(thin.keys('mark/')).toEqual([`mark/0/${one.client.owner}=0-7`]);
});

test.each(['copied', 'passed'])(
  'a mark is not idle while the log may call its region %s',
  (way) => {
    const one = new LogScene({ isInSync: false }).join('host1').mark(3, 4);
    if (way === 'copied') {
      one.claim(3);
      one.log.complete(3, 0);
    } else {
      one.log.pass({ region: 3, end: 4, outOfSync: 0, since: 1 });
    }
    // Before etcd has answered, the leg falls behind there again.
    const state = { kept: { idleRegions: () => [3, 4] }, syncMap: { behindLegs: () => 2 } };
    one.client.start({ state });
    expect(one.client.idleRegions()).toEqual([4]);
  },
);
