/**
 * Describes one region: as `mirrorctl why` does, or without a state directory from
 * the region map.
 */

import { bytesIn, commonBytes } from '../../core/byte-ranges.ts';
import { formatBytes, formatCount } from '../../core/sizes.ts';
import { shortNameOf } from '../../schema/leg-names.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { formatElapsed } from '../format-values.ts';
import type { ExplainedRow } from '../state-directory.ts';
import type { RegionAppearance, RegionMap } from '../watch/region-states.ts';
import { REGION_APPEARANCES } from '../watch/region-states.ts';

export const APPEARANCE_LABELS: Readonly<Record<RegionAppearance, string>> = {
  clean: 'clean',
  kept: 'kept marked',
  dirty: 'dirty',
  writing: 'writing',
  nosync: 'out of sync',
  recovering: 'recovering',
  legOffline: 'leg offline',
  mismatch: 'mismatch',
  healed: 'healed',
  damaged: 'damaged',
};

export const FREE_SPACE_LABEL = 'free space';

const MEANINGS: Readonly<Record<RegionAppearance, string>> = {
  clean: 'the same on all legs',
  kept: 'in sync but in a busy extent',
  dirty: 'in sync but written lately',
  writing: 'in sync and in use',
  nosync: 'a leg lacks its current data',
  recovering: 'being copied',
  legOffline: 'that leg has missed a write',
  mismatch: 'the legs differ',
  healed: 'corrupt blocks were repaired',
  damaged: 'a leg has corrupt blocks',
};

const NEXT_STEPS: Readonly<Record<RegionAppearance, string>> = {
  clean: 'marked in the log before the next write',
  kept: 'cleared after a minute with few writes nearby',
  dirty: 'cleared after some seconds without writes',
  writing: 'cleared after some seconds without writes',
  nosync: 'will be copied',
  recovering: 'delayed writes continue after the copy',
  legOffline: 'copied when the leg works again; [a] actions',
  mismatch: 'select the correct leg; [a] actions',
  healed: 'nothing; its wrong blocks were rewritten',
  damaged: 'repair it; [a] actions',
};

export function appearanceOf(regionMap: RegionMap, region: number): RegionAppearance {
  return REGION_APPEARANCES[regionMap.appearances[region] ?? 0] ?? 'clean';
}

/** Returns labels and values, most important first. */
export function describeRegion(
  region: number,
  regionMap: RegionMap,
  status: MirrorStatus,
  now: number,
): readonly (readonly [label: string, value: string])[] {
  const appearance = appearanceOf(regionMap, region);
  const first = region * status.regionSizeBytes;
  const end = Math.min(status.sizeBytes, first + status.regionSizeBytes);
  const isPaused = appearance === 'nosync' && status.recovery.paused;
  const missing = regionMap.missing[region] ?? 0;
  const legs = status.legs.filter(({ index }) => (missing >> index) & 1);
  const count = formatCount(regionMap.regionCount);
  const [label, next] = describeAppearance(appearance, regionMap.isFreeSpace(region));
  return [
    ['region', `${formatCount(region)} of ${count}: ${label}`],
    ...describeDamage(region, status),
    ...describeTime('since', regionMap.changedAt(region), now),
    ...(legs.length === 0
      ? []
      : [['out of sync on', legs.map((leg) => shortNameOf(leg, status.legs)).join(', ')] as const]),
    ['next', isPaused ? 'recovery is paused; p resumes' : next],
    ...describeTime('written', regionMap.writtenAt(region), now),
    ['bytes', `${formatCount(first)} to ${formatCount(end - 1)}`],
  ];
}

function describeAppearance(appearance: RegionAppearance, isFreeSpace: boolean): [string, string] {
  if (isFreeSpace && appearance === 'clean') return [FREE_SPACE_LABEL, 'made equal by recovery'];
  return [`${APPEARANCE_LABELS[appearance]}, ${MEANINGS[appearance]}`, NEXT_STEPS[appearance]];
}

/** Returns a label and a value for each leg with wrong data in the region. */
export function describeDamage(
  region: number,
  { legs, regionSizeBytes }: MirrorStatus,
): readonly (readonly [label: string, value: string])[] {
  const range = { offset: region * regionSizeBytes, length: regionSizeBytes };
  return legs.flatMap((leg) => {
    const bytes = bytesIn(commonBytes(leg.damagedRanges, [range]));
    return bytes === 0
      ? []
      : [['damaged', `${formatBytes(bytes)} on ${shortNameOf(leg, legs)}`] as const];
  });
}

function describeTime(label: string, at: number | null, now: number): [string, string][] {
  if (at === null) return [];
  return [[label, now - at < 1 ? 'just now' : `${formatElapsed(now - at)} ago`]];
}

/** What `mirrorctl why` says about the region under the cursor; refreshed regularly. */
export class RegionExplanation {
  /** Null: none is requested. */
  region: number | null = null;
  /** Empty until the mirror has answered. */
  lines: readonly ExplainedRow[] = [];
  readonly #run: (region: number) => Promise<readonly ExplainedRow[]>;
  readonly #updated: () => void;
  #isRunning = false;

  constructor(run: (region: number) => Promise<readonly ExplainedRow[]>, updated: () => void) {
    this.#run = run;
    this.#updated = updated;
  }

  /** Asks for one region at a time; a region requested meanwhile follows. */
  async request(region: number | null): Promise<void> {
    if (region !== this.region) this.lines = [];
    this.region = region;
    if (region === null || this.#isRunning) return;
    this.#isRunning = true;
    const lines = await this.#run(region);
    this.#isRunning = false;
    if (region !== this.region) {
      await this.request(this.region);
      return;
    }
    this.lines = lines;
    this.#updated();
  }
}
