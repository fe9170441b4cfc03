/**
 * `npm run rules -- [SEEDS]` shows what the region rules prevent (docs/idea.md). It runs the same
 * seeds with the real engine, and with each planted bug that takes a rule away.
 *
 * Exits with 1 if a seed fails with all rules, or if none fails without one of them.
 */

import { violationMessage } from '../../simulator/simulation.ts';
import { violate } from '../../simulator/violation.ts';
import type { SimulatedCluster } from '../cluster/simulator/simulated-cluster.ts';
import { REGION_BLOCKS } from '../cluster/simulator/simulated-leg.ts';
import type { SimulatedNode } from '../cluster/simulator/simulated-node.ts';
import type { ClusterBug } from './cluster-bugs.ts';
import { CLUSTER_BUGS } from './cluster-bugs.ts';
import { clusterForBug } from './detection.ts';
import { RegionTimeline } from './region-timeline.ts';
import { isExpected } from './violations.ts';

const SEEDS_DEFAULT = 50;
const EVENTS = 700;
/** In trips through the network. A copy takes longer than the write of a block. */
const READ_DELAY = 6;
/** That a machine hears at a tick what others have changed in the log. */
const WATCH_CHANCE = 0.05;
/** The timeline shows the first of these that has occurred. */
const HARMS = ['legs differ', 'at risk', 'other'] as const;
const WRONGLY_CLEAN = { violations: ['clean region differs', 'clean region not flushed'] } as const;
const LEGEND = `
legs differ   the log calls a region clean; one leg lacks an acknowledged write
at risk       it calls a region clean whose data is not yet on both disks
other         another promise was broken

A region has two blocks, and each write stores a new number in one of them.
* means that the leg has the data only in its cache. A write skips a leg that is
out of sync as far as its machine knows. A finished copy marks its region.`;

interface Failure {
  readonly seed: number;
  readonly harm: (typeof HARMS)[number];
  readonly message: string;
  readonly lines: readonly string[];
}

function slowDownReads(node: SimulatedNode, { network }: SimulatedCluster): void {
  const send = node.connections.send.bind(node.connections);
  const after = (trips: number, report: () => void): void => {
    if (trips > 0) network.send(() => after(trips - 1, report));
    else if (node.isAlive) report();
  };
  node.connections.send = (leg, verb, perform, report) => {
    send(leg, verb, perform, (ok) =>
      after(ok && verb === 'read' ? READ_DELAY : 0, () => report(ok)),
    );
  };
}

/** Without the checks that would end a run before its harm shows on the legs. */
function createCluster(seed: number, bug: ClusterBug | null): [SimulatedCluster, RegionTimeline] {
  const cluster: SimulatedCluster = clusterForBug({
    seed,
    isShared: true,
    hasBusyRecovery: true,
    changeNode: (node) => {
      bug?.changeNode?.(node);
      timeline.watchNode(node);
      slowDownReads(node, cluster);
      // Machines that all recover hold back their own writes, which makes the race rare.
      const dropped = node.machine === 'host0' ? ['startCheck'] : ['startCheck', 'resumeRecovery'];
      const feed = node.feed.bind(node);
      node.feed = (...inputs) => feed(...inputs.filter(({ kind }) => !dropped.includes(kind)));
    },
  });
  const timeline: RegionTimeline = new RegionTimeline(cluster);
  // etcd promises no time for a watch. One that is early would hide the race by luck.
  const { network } = cluster;
  network.deliversWatch = (to) =>
    !network.hasFaults || (network.reaches(to) && network.random.chance(WATCH_CHANCE));
  // It demands the first rule itself.
  cluster.checker.checkWrite = () => {};
  return [cluster, timeline];
}

function violationOf(run: () => void): string | null {
  try {
    run();
    return null;
  } catch (error) {
    return violationMessage(error);
  }
}

const regionIn = (message: string): number => Number(/region (\d+)/.exec(message)?.[1]);

/** A write that is still on its way to a leg does not count. */
function findLostWrite({ legs, checker }: SimulatedCluster, region: number): string | null {
  for (let block = region * REGION_BLOCKS; block < (region + 1) * REGION_BLOCKS; block += 1) {
    const value = checker.acknowledged(block);
    const [leg, other] = legs.filter(({ device }) => device.read(block) < value);
    if (leg === undefined || other !== undefined) continue;
    return `region ${region} is clean, but leg ${leg.index} lacks the acknowledged write ${value}`;
  }
  return null;
}

function runSeed(seed: number, bug: ClusterBug | null): Failure | null {
  const [cluster, timeline] = createCluster(seed, bug);
  const found = new Map<Failure['harm'], Failure>();
  const record = (harm: Failure['harm'], message: string): void => {
    if (found.has(harm)) return;
    found.set(harm, { seed, harm, message, lines: timeline.linesOf(regionIn(message)) });
  };
  const check = cluster.checker.afterEvent.bind(cluster.checker);
  cluster.checker.afterEvent = () => {
    const message = violationOf(check);
    if (message === null) return;
    if (!isExpected(WRONGLY_CLEAN, message)) violate(message);
    record('at risk', message);
    const lost = findLostWrite(cluster, regionIn(message));
    if (lost === null) return;
    record('legs differ', lost);
    violate(lost);
  };
  const ending = violationOf(() => cluster.run(EVENTS));
  if (ending !== null) record('other', ending);
  return found.get('legs differ') ?? found.get('other') ?? found.get('at risk') ?? null;
}

function printRow(name: string, cells: readonly (string | number)[]): void {
  console.log(name.padEnd(24) + cells.map((cell) => String(cell).padStart(13)).join(''));
}

function runSeeds(name: string, seeds: number, bug: ClusterBug | null): Failure[] {
  const runs = Array.from({ length: seeds }, (_, at) => runSeed(at + 1, bug));
  const failures = runs.filter((failure) => failure !== null);
  const counts = HARMS.map((harm) => failures.filter((failure) => failure.harm === harm).length);
  printRow(name, [seeds - failures.length, ...counts]);
  return failures;
}

function printShortest(title: string, failures: readonly Failure[]): void {
  const [shortest] = failures.toSorted(
    (one, other) =>
      HARMS.indexOf(one.harm) - HARMS.indexOf(other.harm) || one.lines.length - other.lines.length,
  );
  console.log(`\n${title}`);
  if (shortest === undefined) {
    console.log('No seed has failed; try more of them.');
    return;
  }
  const { seed, harm, lines, message } = shortest;
  console.log(`The shortest run with "${harm}" is seed ${seed}:`);
  console.log([...lines, `  WRONG: ${message}`].join('\n'));
  const other = failures.find((failure) => failure.harm === 'other' && failure !== shortest);
  if (other) console.log(`The first run with "other" is seed ${other.seed}:\n  ${other.message}`);
}

const seeds = Number(process.argv[2] ?? SEEDS_DEFAULT);
if (!Number.isSafeInteger(seeds) || seeds < 1 || process.argv.length > 3) {
  console.error('usage: npm run rules -- [NUMBER OF SEEDS]');
  process.exit(64);
}

console.log(`Three machines share two legs and a log: ${seeds} seeds of writes and faults.`);
console.log('Leg 1 is new, and host0 recovers it while all three write.\n');
printRow('', ['right', ...HARMS]);
const withRules = runSeeds('with all region rules', seeds, null);
const withoutRules = CLUSTER_BUGS.filter(({ name }) => name.startsWith('region rule')).map(
  (bug, at) => ({ bug, failures: runSeeds(`without region rule ${at + 1}`, seeds, bug) }),
);
console.log(LEGEND);
if (withRules.length > 0) printShortest('with all region rules', withRules);
for (const { bug, failures } of withoutRules) printShortest(bug.name, failures);
const isEachNeeded = withoutRules.every(({ failures }) => failures.length > 0);
process.exitCode = withRules.length === 0 && isEachNeeded ? 0 : 1;
