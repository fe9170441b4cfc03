/**
 * Reads the states of all regions: from the daemon if the mirror is active, otherwise from the log.
 * A log only says whether the next activation treats a region as clean or as out of sync.
 */

import type { RegionRun } from '../control/protocol/messages.ts';
import { RegionGeometry } from '../region-geometry.ts';
import { isEngineMissing } from './daemon-connection.ts';
import type { MirrorAccess } from './mirror-access.ts';

/** A million regions with alternating states take some seconds. */
const REGIONS_MS_MAX = 60_000;

export interface RegionStates {
  readonly from: 'engine' | 'log';
  readonly runs: readonly RegionRun[];
}

/** Throws ENGINE_UNREACHABLE for an inactive mirror with a core log. */
export async function readRegionStates(mirror: MirrorAccess): Promise<RegionStates> {
  try {
    const request = { ask: 'regions', states: null } as const;
    return { from: 'engine', runs: (await mirror.ask(request, 'regions', REGIONS_MS_MAX)).regions };
  } catch (error) {
    if (!isEngineMissing(error)) throw error;
    const { definition, readCleanRegions } = await (await mirror.store()).read();
    if (definition.log.type === 'core') throw error;
    const { regionCount } = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
    return { from: 'log', runs: runsOf(regionCount, readCleanRegions()) };
  }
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
