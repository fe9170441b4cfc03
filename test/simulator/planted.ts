/**
 * Measures how well the simulator detects planted bugs: `npm run planted -- [SEEDS]`. For each bug
 * it runs the first seeds (200 by default) and prints how many detect the bug, and the median
 * number of engine steps until then. Rare bugs are detected by a recorded run. For bugs of
 * nodes that share a log, it prints the first seed that detects them.
 *
 * Exits with 1 if a bug is not detected, if fewer of the first 60 seeds detect it than its entry
 * requires, or if there is a violation without the bug.
 */

import { parseArgs } from 'node:util';
import { SimulatedCluster } from '../../src/simulator/cluster/simulated-cluster.ts';
import { REAL_ENGINE, replay, simulate } from '../../src/simulator/simulation.ts';
import type { ClusterBug } from './cluster-bugs.ts';
import { CLUSTER_BUGS } from './cluster-bugs.ts';
import type { PlantedBug } from './planted-bugs.ts';
import { FIRST_SEEDS, PLANTED_BUGS } from './planted-bugs.ts';

const LENGTH = 200;
const SEEDS_DEFAULT = 200;
const CLUSTER_LENGTH = 3_000;
const CLUSTER_SEEDS_MAX = 10_000;

const { positionals } = parseArgs({ allowPositionals: true });
const seeds = Number(positionals[0] ?? SEEDS_DEFAULT);

interface Detection {
  readonly seed: number;
  /** Engine steps until the violation. */
  readonly steps: number;
}

function detect({
  overrides = {},
  createEngine,
}: Pick<PlantedBug, 'overrides' | 'createEngine'>): Detection[] {
  const detections: Detection[] = [];
  for (let seed = 1; seed <= seeds; seed += 1) {
    const { failure, steps } = simulate({ seed, length: LENGTH, overrides, createEngine });
    if (failure !== null) detections.push({ seed, steps });
  }
  return detections;
}

function isTooRare({ seedsMin }: PlantedBug, detections: readonly Detection[]): boolean {
  if (seeds < FIRST_SEEDS) return false;
  return detections.filter(({ seed }) => seed <= FIRST_SEEDS).length < seedsMin;
}

function isDetectedByRun({ run, createEngine }: PlantedBug): boolean {
  return run !== undefined && replay(run.scenario, run.events, createEngine).failure !== null;
}

function isViolated(options: Omit<ClusterBug, 'name'>, seed: number): boolean {
  try {
    new SimulatedCluster({ ...options, seed }).run(CLUSTER_LENGTH);
    return false;
  } catch {
    return true;
  }
}

/** The first seed that has a violation with the bug, and none without it. */
function detectInCluster(bug: ClusterBug): number | null {
  for (let seed = 1; seed <= CLUSTER_SEEDS_MAX; seed += 1) {
    if (isViolated(bug, seed) && !isViolated({ isShared: bug.isShared }, seed)) return seed;
  }
  return null;
}

function median(numbers: readonly number[]): number | null {
  return numbers.toSorted((one, other) => one - other)[Math.floor(numbers.length / 2)] ?? null;
}

const allBugs = [...PLANTED_BUGS, ...CLUSTER_BUGS];
const width = Math.max(...allBugs.map(({ name }) => name.length));
const printRow = (name: string, detectedBy: string, steps: string) =>
  console.log(`${name.padEnd(width)}  ${detectedBy.padStart(12)}  ${steps.padStart(12)}`);

printRow('bug', 'detected by', 'median steps');
let undetected = 0;
let tooRare = 0;
for (const bug of PLANTED_BUGS) {
  const removeBug = bug.plant?.();
  const detections = bug.seedsMin > 0 ? detect(bug) : [];
  const isDetected = isDetectedByRun(bug);
  removeBug?.();
  const count = detections.length;
  const detectedBy = count > 0 ? `${count} of ${seeds}` : isDetected ? 'recorded run' : 'NONE';
  printRow(bug.name, detectedBy, String(median(detections.map(({ steps }) => steps)) ?? '–'));
  if (isTooRare(bug, detections)) {
    console.log(`  detected by fewer than ${bug.seedsMin} of the first ${FIRST_SEEDS} seeds`);
    tooRare += 1;
  }
  if (count === 0 && !isDetected) undetected += 1;
}

for (const bug of CLUSTER_BUGS) {
  const seed = detectInCluster(bug);
  printRow(bug.name, seed === null ? 'NONE' : `seed ${seed}`, '–');
  if (seed === null) undetected += 1;
}

const falseAlarms = PLANTED_BUGS.filter(({ overrides = {}, seedsMin }) => {
  return seedsMin > 0 && detect({ overrides, createEngine: REAL_ENGINE }).length > 0;
});
for (const { name } of falseAlarms) console.log(`violation without the bug: ${name}`);
console.log(
  `${allBugs.length - undetected} of ${allBugs.length} planted bugs detected; ${falseAlarms.length} false alarms`,
);
process.exitCode = undetected + tooRare + falseAlarms.length === 0 ? 0 : 1;
