/** Runs several nodes on one log in the simulator. `npm run soak -- --clusters N` runs more seeds. */

import { expect, test } from 'vitest';
import {
  flushWithoutLeg,
  keepVersions,
  losePrimary,
  restartWithVersion,
  wakeDuringTakeover,
} from '../cluster/simulator/disasters.ts';
import type { ClusterOptions } from '../cluster/simulator/simulated-cluster.ts';
import { SimulatedCluster } from '../cluster/simulator/simulated-cluster.ts';
import type { SimulatedNode } from '../cluster/simulator/simulated-node.ts';
import { IS_SAMPLE } from '../sample.ts';
import { CLUSTER_LENGTH } from './detection.ts';
import { runCluster } from './run-cluster.ts';

const SEEDS = IS_SAMPLE ? 6 : 20;

function runSeeds(seeds: number, options: Omit<ClusterOptions, 'seed'>): Map<string, number> {
  const counts = new Map<string, number>();
  for (let seed = 1; seed <= seeds; seed += 1) {
    const cluster = new SimulatedCluster({ ...options, seed });
    cluster.run(CLUSTER_LENGTH);
    for (const [name, count] of cluster.network.counts)
      counts.set(name, (counts.get(name) ?? 0) + count);
  }
  return counts;
}

test('nodes that take over from each other lose no write', () => {
  const counts = runSeeds(SEEDS, { isShared: false });
  expect(counts.get('write')).toBeGreaterThan(SEEDS);
});

test('nodes that use the mirror at the same time lose no write', () => {
  const counts = runSeeds(SEEDS, { isShared: true });
  expect(counts.get('copy')).toBeGreaterThan(SEEDS);
});

test('power failures among other faults lose no flushed write', () => {
  const counts = runSeeds(SEEDS / 4, { isShared: false, hasPowerFailures: true, legCount: 3 });
  expect(counts.get('power failure')).toBeGreaterThan(0);
});

test.each([
  ['a leg that has every flushed write replaces a primary that is gone', losePrimary],
  ['a leg that has missed a flush does not take over after its restart', flushWithoutLeg],
])('%s', (_, history) => {
  for (let seed = 1; seed <= SEEDS / 2; seed += 1) {
    history(new SimulatedCluster({ seed, isShared: seed % 3 === 0, legCount: 2 + (seed % 2) }));
  }
});

test('a leg that wakes during a takeover neither delays it nor serves the dead node', () => {
  for (let seed = 1; seed <= SEEDS / 2; seed += 1) {
    wakeDuringTakeover(new SimulatedCluster({ seed, isShared: false }));
  }
});

test('a primary that has failed takes over again if its successor is gone', () => {
  const shortcuts = { keepsExtents: true, passesHoles: false, hasNearLegs: true };
  const options = { seed: 721_700_849, isShared: true, hasPowerFailures: true, shortcuts };
  expect(() => losePrimary(new SimulatedCluster(options))).not.toThrow();
});

test('no fault overwrites a version of a known mismatch', () => {
  for (let seed = 1; seed <= SEEDS / 2; seed += 1) {
    const faults = { isShared: seed % 2 === 0, hasPowerFailures: seed % 3 === 0 };
    keepVersions(new SimulatedCluster({ seed, legCount: seed % 5 < 2 ? 3 : 2, ...faults }));
  }
});

test('one of three legs that restarts while no node runs keeps its version of a mismatch', () => {
  for (let seed = 1; seed <= 10; seed += 1)
    restartWithVersion(new SimulatedCluster({ seed, legCount: 3, isShared: seed % 2 === 0 }));
});

test.each([1747, 2947, 3247])(
  'a held leg that takes over overwrites no other version: seed %d',
  (seed) => {
    expect(runCluster(seed)).toBeNull();
  },
);

test('a copy that ended before two takeovers leaves nothing missing on the primary', () => {
  expect(runCluster(3360)).toBeNull();
});

test('a leg that leaves with an unflushed copy lacks it, also if the copy has failed on another leg', () => {
  expect(runCluster(43611)).toBeNull();
});

test('legs serve no node after etcd was restored from a snapshot', () => {
  let refusingLegs = 0;
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const cluster = new SimulatedCluster({ seed, isShared: seed % 2 === 0 });
    refusingLegs += cluster.runUntilRestore(CLUSTER_LENGTH / 2);
  }
  expect(refusingLegs).toBeGreaterThan(SEEDS);
});

test('a leg that only the engine has made the primary is not read after it has lost its cache', () => {
  const run = (ignoresLoss: boolean) => () => {
    const nodes: SimulatedNode[] = [];
    const changeNode = (node: SimulatedNode) => nodes.push(node);
    const cluster = new SimulatedCluster({ seed: 1, isShared: false, changeNode });
    const { network, legs, checker } = cluster;
    cluster.run(0);
    const node = nodes[0] as SimulatedNode;
    node.submit({ kind: 'write', block: 0, value: 2, done: () => checker.acknowledge(0, 2) });
    while (!network.isQuiet) network.deliver();
    // etcd would report the loss in time.
    node.client.changed = () => [];
    node.client.take = () => null;
    if (ignoresLoss) node.client.endsWithLostCache = () => false;
    legs[1]?.restart(() => false);
    for (const { index } of legs) node.connections.disconnect(index);
    cluster.run(0);
  };
  expect(run(true)).toThrow('lacks an acknowledged write');
  expect(run(false)).not.toThrow();
});

test('a node with a longer lease is not served while a write of its dead predecessor hangs', () => {
  expect(runCluster(3231)).toBeNull();
});
