/**
 * Measures how well the simulator detects planted bugs: `npm run planted -- [SEEDS]`. For each bug
 * it runs the first seeds and prints how many detect the bug, and the median number of engine steps
 * until then. Rare bugs are detected by a recorded run. For bugs of nodes that share a log, it
 * prints the first seed that detects them.
 *
 * SEEDS is 200 with MIRRORCTL_FULL=1. With neither, no rates are measured: each bug runs until one of
 * the first 60 seeds detects it, and that seed runs again without the bug.
 *
 * Exits with 1 if a bug is not detected by its expected violation, if fewer of the first 60 seeds
 * detect it than its entry requires, or if there is a violation without the bug.
 */

import { parseArgs } from 'node:util';
import { formatSeedResult, runSeed } from '../../simulator/run-seed.ts';
import { IS_SAMPLE } from '../sample.ts';
import { CLUSTER_BUGS } from './cluster-bugs.ts';
import type { Detection } from './detection.ts';
import { detect, detectInCluster, isDetectedByRun, LENGTH } from './detection.ts';
import type { PlantedBug } from './planted-bugs.ts';
import { FIRST_SEEDS, PLANTED_BUGS } from './planted-bugs.ts';

const SEEDS_DEFAULT = IS_SAMPLE ? FIRST_SEEDS : 200;
const CLUSTER_SEEDS_MAX = 10_000;

const { positionals } = parseArgs({ allowPositionals: true });
const seeds = Number(positionals[0] ?? SEEDS_DEFAULT);
const measuresRates = !IS_SAMPLE || positionals.length > 0;
const allSeeds = Array.from({ length: seeds }, (_, index) => index + 1);

/** Without the bug, any violation is a false alarm. Prints the run of the first one. */
function hasFalseAlarm({ overrides = {} }: PlantedBug, tried: Iterable<number>): boolean {
  for (const seed of tried) {
    const result = runSeed({ seed, length: LENGTH, crashes: false, overrides });
    if (result.failure === null) continue;
    console.log(formatSeedResult(result));
    return true;
  }
  return false;
}

function isTooRare({ seedsMin }: PlantedBug, detections: readonly Detection[]): boolean {
  if (!measuresRates || seeds < FIRST_SEEDS) return false;
  return detections.filter(({ seed }) => seed <= FIRST_SEEDS).length < seedsMin;
}

function median(numbers: readonly number[]): number | null {
  return numbers.toSorted((one, other) => one - other)[Math.floor(numbers.length / 2)] ?? null;
}

const allBugs = [...PLANTED_BUGS, ...CLUSTER_BUGS];
const width = Math.max(...allBugs.map(({ name }) => name.length));
const printRow = (name: string, detectedBy: string, steps: string) =>
  console.log(`${name.padEnd(width)}  ${detectedBy.padStart(12)}  ${steps.padStart(12)}`);

printRow('bug', 'detected by', 'median steps');
const seedsWithoutBug = new Map<PlantedBug, number[]>();
let undetected = 0;
let tooRare = 0;
for (const bug of PLANTED_BUGS) {
  const detections = bug.seedsMin > 0 ? detect(bug, seeds, measuresRates ? seeds : 1) : [];
  seedsWithoutBug.set(bug, measuresRates ? allSeeds : detections.map(({ seed }) => seed));
  const isDetected = isDetectedByRun(bug);
  const count = detections.length;
  const bySeeds = measuresRates ? `${count} of ${seeds}` : `seed ${detections[0]?.seed}`;
  const detectedBy = count > 0 ? bySeeds : isDetected ? 'recorded run' : 'NONE';
  printRow(bug.name, detectedBy, String(median(detections.map(({ steps }) => steps)) ?? '–'));
  if (isTooRare(bug, detections)) {
    console.log(`  detected by fewer than ${bug.seedsMin} of the first ${FIRST_SEEDS} seeds`);
    tooRare += 1;
  }
  const isRunOutdated = bug.run !== undefined && !isDetected;
  if (isRunOutdated) console.log('  not detected by its recorded run');
  if (isRunOutdated || (count === 0 && !isDetected)) undetected += 1;
}

for (const bug of CLUSTER_BUGS) {
  const seed = detectInCluster(bug, bug.isRare ? CLUSTER_SEEDS_MAX : FIRST_SEEDS);
  printRow(bug.name, seed === null ? 'NONE' : `seed ${seed}`, '–');
  if (seed === null) undetected += 1;
}

// Without their bugs, entries with the same overrides have the same runs.
const seeded = PLANTED_BUGS.filter(({ seedsMin }) => seedsMin > 0);
const alike = Map.groupBy(seeded, ({ overrides = {} }) => JSON.stringify(overrides));
const falseAlarms = [...alike.values()].flatMap((bugs) => {
  const tried = new Set(bugs.flatMap((bug) => seedsWithoutBug.get(bug) ?? []));
  return hasFalseAlarm(bugs[0], tried) ? bugs : [];
});
for (const { name } of falseAlarms) console.log(`violation without the bug: ${name}`);
console.log(
  `${allBugs.length - undetected} of ${allBugs.length} planted bugs detected; ${falseAlarms.length} false alarms`,
);
process.exitCode = undetected + tooRare + falseAlarms.length === 0 ? 0 : 1;
