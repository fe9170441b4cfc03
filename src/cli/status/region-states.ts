/**
 * Reads the states of all regions: from the daemon if the mirror is active, otherwise from the log.
 * A log only says whether the next activation treats a region as clean or as out of sync.
 */
import type { RegionRun } from '../../control/protocol/messages.ts';
import { DiskLog } from '../../dirty-log/disk-log.ts';
import { MirrorError } from '../../errors.ts';
import { invariant } from '../../invariant.ts';
import type { StatePaths } from '../../state/paths.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import { regionIndex } from '../../units.ts';
import { isEngineMissing, withOtherMachines } from './daemon-connection.ts';
import { ask } from './observe-mirror.ts';
import { offlineFacts } from './offline-status.ts';

/** A million regions with alternating states take some seconds. */
const REGIONS_MS_MAX = 60_000;

export interface RegionStates {
  readonly from: 'engine' | 'log';
  readonly runs: readonly RegionRun[];
}

/** Throws ENGINE_UNREACHABLE for an inactive mirror with a core log. */
export async function regionStates(
  paths: StatePaths,
  definition: MirrorDefinition,
): Promise<RegionStates> {
  try {
    const request = { ask: 'regions', states: null } as const;
    const answer = await ask(paths, definition.name, request, 'regions', REGIONS_MS_MAX);
    return { from: 'engine', runs: answer.regions };
  } catch (error) {
    if (!isEngineMissing(error) || definition.log.type === 'core') throw error;
    return { from: 'log', runs: await readRunsOfLog(paths, definition) };
  }
}

async function readRunsOfLog(
  paths: StatePaths,
  definition: MirrorDefinition,
): Promise<RegionRun[]> {
  const shared = await withOtherMachines(paths, definition, (others) => others.readLog());
  if (shared !== null) return runsOf(shared.copied.length, (region) => shared.copied[region] === 0);
  const { plan } = await offlineFacts(paths, definition);
  if (!plan.ok) throw plan.error;
  const { area, geometry } = plan.value;
  invariant(area !== null, 'a disk log has an area');
  const resumed = DiskLog.resume({ ...area, geometry });
  if (!resumed.ok) throw resumed.error;
  const { log } = resumed.value;
  return runsOf(geometry.regionCount, (region) => log.isClean(regionIndex(region)));
}

function runsOf(regionCount: number, isClean: (region: number) => boolean): RegionRun[] {
  const stateOf = (region: number) => (isClean(region) ? 'clean' : 'nosync');
  const runs: RegionRun[] = [];
  for (let first = 0; first < regionCount; ) {
    const state = stateOf(first);
    let end = first + 1;
    while (end < regionCount && stateOf(end) === state) end += 1;
    runs.push({ first, count: end - first, state });
    first = end;
  }
  return runs;
}

/** Finds the run that contains `region`. Throws REGION_UNKNOWN. */
export function findRun(
  region: number,
  regionCount: number,
  runs: readonly RegionRun[],
): RegionRun {
  const run = runs.find(({ first, count }) => region >= first && region < first + count);
  if (run !== undefined && region < regionCount) return run;
  const hint = `regions are numbered 0 to ${regionCount - 1}`;
  throw new MirrorError('REGION_UNKNOWN', `no region ${region}`, { region }, hint);
}
