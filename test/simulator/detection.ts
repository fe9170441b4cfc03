/**
 * Finds the runs that detect a planted bug: those that end with a violation that the bug expects.
 * Another violation or an assertion of the engine does not count. Any other error, such as the
 * TypeError of a patch that no longer fits, is thrown.
 */

import { replay, simulate, violationMessage } from '../../simulator/simulation.ts';
import type { ClusterOptions } from '../cluster/simulator/simulated-cluster.ts';
import { SimulatedCluster } from '../cluster/simulator/simulated-cluster.ts';
import type { ClusterBug } from './cluster-bugs.ts';
import type { PlantedBug } from './planted-bugs.ts';
import { isExpected } from './violations.ts';

export const LENGTH = 200;
export const CLUSTER_LENGTH = 3_000;

export interface Detection {
  readonly seed: number;
  /** Engine steps until the violation. */
  readonly steps: number;
}

export function whilePlanted<Result>({ plant }: PlantedBug, run: () => Result): Result {
  const removeBug = plant?.();
  try {
    return run();
  } finally {
    removeBug?.();
  }
}

/** Tries the first `seeds` seeds, until `limit` of them have detected the bug. */
export function detect(bug: PlantedBug, seeds: number, limit = seeds): Detection[] {
  const { overrides = {}, createEngine } = bug;
  return whilePlanted(bug, () => {
    const detections: Detection[] = [];
    for (let seed = 1; seed <= seeds && detections.length < limit; seed += 1) {
      const { failure, steps } = simulate({ seed, length: LENGTH, overrides, createEngine });
      if (isExpected(bug, failure)) detections.push({ seed, steps });
    }
    return detections;
  });
}

/** True if the recorded run of the bug has its violation, and none without the bug. */
export function isDetectedByRun(bug: PlantedBug): boolean {
  const { run, createEngine } = bug;
  if (run === undefined || replay(run.scenario, run.events).failure !== null) return false;
  const { failure } = whilePlanted(bug, () => replay(run.scenario, run.events, createEngine));
  return isExpected(bug, failure);
}

/** The first seed that has the violation with the bug, and none without it. */
export function detectInCluster(bug: ClusterBug, seeds: number): number | null {
  for (let seed = bug.firstSeed ?? 1; seed <= seeds; seed += 1) {
    if (!isExpected(bug, failureOf({ ...bug, seed }, bug))) continue;
    if (failureOf({ isShared: bug.isShared, shortcuts: bug.shortcuts, seed }, bug) === null)
      return seed;
  }
  return null;
}

/** The seeds of the bugs are known for legs that pause after each poll, as those of 0.4.0 do. */
export function clusterForBug(options: ClusterOptions): SimulatedCluster {
  const changeLeg: ClusterOptions['changeLeg'] = (leg) => {
    leg.fence.isSlow = () => false;
    options.changeLeg?.(leg);
  };
  return new SimulatedCluster({ ...options, changeLeg });
}

function failureOf(options: ClusterOptions, { history }: ClusterBug): string | null {
  try {
    const cluster = clusterForBug(options);
    if (history === undefined) cluster.run(CLUSTER_LENGTH);
    else history(cluster);
    return null;
  } catch (error) {
    return violationMessage(error);
  }
}
