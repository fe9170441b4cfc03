/**
 * Histories that random faults rarely produce. Those could also
 * not demand that the mirror serves: with too many of them, the log cannot know which leg is right.
 */

import { violate } from '../../../simulator/violation.ts';
import { OTHER_ROTTEN, ROTTEN } from './cluster-checker.ts';
import type { SimulatedCluster } from './simulated-cluster.ts';
import type { SimulatedLeg } from './simulated-leg.ts';

const FOREVER = Number.POSITIVE_INFINITY;
const WORK_STEPS = 300;
const FAULT_STEPS = 1_000;
/** Events between two disasters. The recovery takes about a hundred. */
const PAUSE_STEPS = [20, 60, 200];
/** Enough for an outage of a leg, the late I/O of dead nodes, and the end of their leases. */
const SERVICE_MS_MAX = 150_000;
/** Enough for a node to activate the mirror, if a leg lets it. */
const ACTIVATION_MS = 25_000;
/** Less than a poll is valid. */
const TAKEOVER_MS = 2_000;

/**
 * While a leg works that has every flushed write, no request fails and no flushed write is lost.
 * There are no other faults here, so each leg has every flushed write.
 *
 *   all legs in sync ─▶ clients work ─▶ nodes die, or all machines lose power ─▶ perhaps once more
 *     ─▶ the primary is gone, before or during the recovery ─▶ requests succeed ─▶ it returns
 */
export function losePrimary(cluster: SimulatedCluster): void {
  const { network, checker, legs } = cluster;
  const { random } = network;
  cluster.run(0);
  checker.demandsService = true;
  network.repeatsRefused = true;
  cluster.work(random.below(WORK_STEPS));
  const isGoneAtOnce = random.chance(0.4);
  for (let left = isGoneAtOnce ? 1 : random.pick([1, 1, 2]); left > 0; left -= 1) {
    crash(cluster);
    if (!isGoneAtOnce) beginRecovery(cluster);
  }
  // A write of a dead node can hang in a leg for longer than the successor waits. That leg then
  // misses writes, and can replace the primary only after its resync.
  if (network.counts.has('start without a leg')) cluster.run(0);
  const gone = primaryOf(cluster);
  // The others return in any order.
  if (isGoneAtOnce) for (const leg of legs) cluster.takeAway(leg, network.outageEnd());
  cluster.takeAway(gone, FOREVER);
  if (!workUntil(cluster, () => primaryOf(cluster) !== gone)) {
    violate(`no leg replaces ${gone.id}, which is gone for good`);
  }
  if (!workUntilMore(cluster, 'flush acknowledged'))
    violate(`no flush succeeds without ${gone.id}`);
  checker.demandsService = false;
  cluster.run(0);
}

/**
 * No leg takes over that lacks a flushed write, although the log has not seen it miss a write.
 *
 *   a write is acknowledged ─▶ its node dies ─▶ a leg is away ─▶ a successor flushes, and ends
 *     ─▶ the leg returns without its cache ─▶ the primary is away, or has lost its cache, too
 */
export function flushWithoutLeg(cluster: SimulatedCluster): void {
  const { network, legs, group } = cluster;
  const { random } = network;
  cluster.run(0);
  workUntilMore(cluster, 'write acknowledged');
  const primary = primaryOf(cluster);
  const absent = legs.find((leg) => leg !== primary) as SimulatedLeg;
  group.onlyFlushes = true;
  cluster.killNodes();
  if (random.chance(0.3)) {
    cluster.restart(absent);
    workUntil(cluster, () => absent.fence.generations !== null);
  }
  cluster.takeAway(absent, FOREVER);
  workUntilMore(cluster, 'activation');
  workUntilMore(cluster, 'flush acknowledged');
  workUntilMore(cluster, 'flush acknowledged');
  // The next node cannot serve, but it ends the debts of this one.
  cluster.takeAway(primary, FOREVER);
  cluster.killNodes();
  workUntilMore(cluster, 'waiting for the primary');
  absent.device.cutPower(() => false);
  cluster.cutPower();
  if (random.chance(0.5)) {
    primary.upAt = 0;
    workUntil(cluster, () => primary.fence.generations !== null);
    cluster.takeAway(primary, FOREVER);
  }
  absent.upAt = 0;
  const end = network.now + ACTIVATION_MS;
  workUntil(cluster, () => network.now > end);
  cluster.run(0);
}

/** After a check has found that all legs differ, no fault makes one overwrite another. */
export function keepVersions(cluster: SimulatedCluster): void {
  findMismatch(cluster);
  cluster.runRandomly(FAULT_STEPS);
  cluster.endFaults();
  cluster.work(FAULT_STEPS / 2);
}

/**
 * A leg keeps its version of a mismatch, although no engine has seen it fall behind.
 *
 *   all legs differ ─▶ clients work ─▶ the nodes die, and a leg loses its cache ─▶ a successor recovers
 */
export function restartWithVersion(cluster: SimulatedCluster): void {
  findMismatch(cluster);
  cluster.work(WORK_STEPS);
  cluster.killNodes();
  cluster.restart(cluster.network.random.pick(cluster.legs));
  workUntilMore(cluster, 'activation');
  cluster.work(FAULT_STEPS / 2);
}

function findMismatch(cluster: SimulatedCluster): void {
  const { network, checker, legs } = cluster;
  cluster.run(0);
  checker.rottenBlock = 0;
  legs[1]?.device.corrupt(checker.rottenBlock, ROTTEN);
  legs[2]?.device.corrupt(checker.rottenBlock, OTHER_ROTTEN);
  cluster.group.onlyFlushes = true;
  cluster.startCheck();
  if (!workUntil(cluster, () => network.etcd.value('differs/0') !== null)) {
    violate('the log does not learn of a mismatch');
  }
  cluster.group.onlyFlushes = false;
}

/**
 * A standby does not wait again for a leg that is silent already, and that leg still serves no dead node.
 *
 *   the leg is silent ─▶ it reads the sessions ─▶ the lease ends ─▶ the standby removes the node
 *     ─▶ the leg completes its poll
 */
export function wakeDuringTakeover(cluster: SimulatedCluster): void {
  const { network, legs, checker } = cluster;
  cluster.run(0);
  const primary = primaryOf(cluster);
  const silent = legs.find((leg) => leg !== primary);
  cluster.takeAway(silent, FOREVER);
  cluster.rest(ACTIVATION_MS);
  silent.fence.pollSoon();
  silent.fence.ended(network.etcd.commit(silent.fence.take(network.now), ''), network.now);
  const [dead] = cluster.expireServers();
  cluster.rest(TAKEOVER_MS, TAKEOVER_MS / 8);
  if (network.etcd.value(`seq/${dead}`) !== null) violate(`the standby waits for ${silent.id}`);
  silent.upAt = 0;
  silent.runFence(network);
  while (!network.isQuiet) {
    network.deliver();
    checker.checkAdmission(dead, primary.index, undefined);
  }
  cluster.run(0);
}

function crash(cluster: SimulatedCluster): void {
  const { random } = cluster.network;
  // A node that uses the mirror alone would have to wait for its legs, which is not simulated.
  if (random.chance(0.7)) cluster.cutPower(!cluster.group.isShared || random.chance(0.7));
  else cluster.killNodes();
}

/** Ends while a node joins, or while its engine recovers. */
function beginRecovery(cluster: SimulatedCluster): void {
  const { random } = cluster.network;
  if (random.chance(0.6)) workUntilMore(cluster, 'activation');
  cluster.work(random.below(random.pick(PAUSE_STEPS)));
}

function primaryOf({ legs, network }: SimulatedCluster): SimulatedLeg {
  const { leg } = JSON.parse(network.etcd.value('primary') ?? '{}');
  return legs.find(({ id }) => id === leg) as SimulatedLeg;
}

/** Returns false if that is not reached in time. */
function workUntil(cluster: SimulatedCluster, isReached: () => boolean): boolean {
  const end = cluster.network.now + SERVICE_MS_MAX;
  while (!isReached() && cluster.network.now < end) cluster.work(1);
  return isReached();
}

/** `event`: see `SimulatedNetwork.counts`. */
function workUntilMore(cluster: SimulatedCluster, event: string): boolean {
  const { counts } = cluster.network;
  const before = counts.get(event);
  return workUntil(cluster, () => counts.get(event) !== before);
}
