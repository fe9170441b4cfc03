/** The entries of the map's legend, with the number of regions in each state. */

import { formatCount } from '../../core/sizes.ts';
import { shortNameOf } from '../../schema/leg-names.ts';
import { isOnline, type MirrorStatus } from '../../schema/status/mirror-status.ts';
import { findMachines } from '../../status/machines.ts';
import { UNKNOWN } from '../format-values.ts';
import { APPEARANCE_LABELS, FREE_SPACE_LABEL } from '../panels/region-detail.ts';
import { type MachineWatch, USE } from '../watch/machine-watch.ts';
import { positionOf, shownCheck } from '../watch/recovery-estimate.ts';
import {
  countCopiesLeft,
  countDamage,
  countRegions,
  differsOnlyInFreeSpace,
} from '../watch/region-counts.ts';
import type { RegionShades } from '../watch/region-shades.ts';
import { REGION_APPEARANCES, type RegionAppearance } from '../watch/region-states.ts';
import {
  FEWER_COPIES_COLOUR,
  HEAD_COLOUR,
  HOLE_COLOUR,
  LATELY_COLOUR,
  missingColour,
  UNCHECKED_COLOUR,
  USE_COLOUR,
} from './cell-styles.ts';

export interface LegendItem {
  readonly colour: number;
  readonly label: string;
  /** Null: unknown. Undefined: the item has no number. */
  readonly count?: number | null;
}

export function formatItem({ label, count }: LegendItem): string {
  if (count === undefined) return label;
  return `${label} ${count === null ? UNKNOWN : formatCount(count)}`;
}

/** `gap`: the number of cells around the text of each item. */
export function widthOfItems(items: readonly LegendItem[], gap: number): number {
  return items.reduce((sum, item) => sum + formatItem(item).length + gap, 0);
}

/**
 * Omits items until the others fit: the shades, those without a number, those without regions, then the least
 * severe states.
 */
export function fitItems(
  items: readonly LegendItem[],
  columns: number,
  gap: number,
): readonly LegendItem[] {
  if (widthOfItems(items, gap) <= columns || items.length <= 1) return items;
  const omitted =
    items.find(isShade) ??
    items.find(({ count }) => count === undefined) ??
    items.find(({ count }) => count === 0);
  return fitItems(
    items.filter((item) => item !== (omitted ?? items[0])),
    columns,
    gap,
  );
}

const isShade = ({ colour, count }: LegendItem): boolean =>
  count === undefined && (colour === HOLE_COLOUR || colour === LATELY_COLOUR);

/** The item for the regions that are in sync: `healthy` only while they have all their copies. */
function inSyncItem(status: MirrorStatus, healthy: LegendItem): LegendItem {
  const copies = countCopiesLeft(status);
  if (copies === null) return healthy;
  return { colour: FEWER_COPIES_COLOUR, label: ['no copy', 'one copy'][copies] ?? 'fewer copies' };
}

/** `hasHead`: the map shows the position of recovery. `isWide`: include common states without regions. */
export function stateItems(status: MirrorStatus, hasHead: boolean, isWide: boolean): LegendItem[] {
  const counts = countRegions(status);
  // These regions are also counted in their state.
  const { healed, damaged } = countDamage(status);
  const item = (appearance: RegionAppearance) => ({
    colour: REGION_APPEARANCES.indexOf(appearance),
    label: APPEARANCE_LABELS[appearance],
  });
  // Regions that wait for an offline leg are out of sync too, so "out of sync 0" would be wrong.
  const isOnlyOffline = counts.nosync === 0 && counts.legOffline !== 0;
  const isFailing = status.legs.every(isOnline) && status.legs.some(({ works }) => works === false);
  const waiting = { ...item('legOffline'), ...(isFailing && { label: 'leg failing' }) };
  const free = { colour: HOLE_COLOUR, label: FREE_SPACE_LABEL };
  const outOfSync = differsOnlyInFreeSpace(status) ? free : item('nosync');
  const items: LegendItem[] = [
    { ...inSyncItem(status, item('clean')), count: counts.clean },
    ...(counts.kept === 0 ? [] : [{ ...item('kept'), count: counts.kept }]),
    ...(counts.dirty === null ? [] : [{ ...item('dirty'), count: counts.dirty }]),
    ...(counts.dirty ? [item('writing')] : []),
    ...(healed === 0 ? [] : [{ ...item('healed'), count: healed }]),
    ...(isOnlyOffline ? [] : [{ ...outOfSync, count: counts.nosync }]),
    ...(status.activity === 'recovering' ? [item('recovering')] : []),
    ...progressItems(status, hasHead),
    { ...waiting, count: counts.legOffline ?? 0 },
    { ...item('mismatch'), count: counts.mismatch },
    { ...item('damaged'), count: damaged },
  ];
  return items.filter(({ count, colour }) => count !== 0 || (isWide && colour <= NOSYNC));
}

function progressItems(status: MirrorStatus, hasHead: boolean): LegendItem[] {
  const check = shownCheck(status);
  if (check === null) return hasHead ? [{ colour: HEAD_COLOUR, label: 'recovery position' }] : [];
  return [
    { colour: HEAD_COLOUR, label: 'check position' },
    { colour: UNCHECKED_COLOUR, label: 'to check', count: check.endRegion - positionOf(check) },
  ];
}

const NOSYNC = REGION_APPEARANCES.indexOf('nosync');

/** The shades of clean regions that the map shows. */
export function shadeItems(status: MirrorStatus, shades: RegionShades | undefined): LegendItem[] {
  if (shades === undefined || countCopiesLeft(status) !== null) return [];
  if (status.keptRegions && countRegions(status).clean === 0) return [];
  const percent = Math.floor((100 * shades.emptyCount) / status.regionCount);
  const empty = { colour: HOLE_COLOUR, label: percent === 0 ? 'empty' : `empty ${percent} %` };
  return [
    ...(shades.emptyCount > 0 ? [empty] : []),
    ...(shades.latelyCount > 0 ? [{ colour: LATELY_COLOUR, label: 'written lately' }] : []),
  ];
}

export function missingItems(status: MirrorStatus): LegendItem[] {
  const { legs } = status;
  return [
    inSyncItem(status, { colour: missingColour(0), label: 'in sync' }),
    ...legs.map((leg) => ({
      colour: missingColour(1 << leg.index),
      label: `out of sync on ${shortNameOf(leg, legs)}`,
      count: leg.outOfSyncRegions,
    })),
    ...(legs.length > 2 ? [{ colour: missingColour(3), label: 'on several' }] : []),
  ];
}

/** The panel of the machines has the numbers. */
export function machineItems(status: MirrorStatus, watch: MachineWatch): LegendItem[] {
  const item = (use: number, label: string) => ({ colour: USE_COLOUR + use, label });
  const users = findMachines(status).filter(({ role }) => role === 'serves' || role === 'ended');
  const mayCopy = status.activity !== 'idle';
  const ofMachines = users.flatMap(({ node, name, role, claimedRegions }) => [
    item(USE.marks + watch.numberOf(node), `${name} ${role === 'ended' ? 'left marks' : 'marks'}`),
    ...(claimedRegions > 0 || (mayCopy && role === 'serves')
      ? [item(USE.claims + watch.numberOf(node), 'copies')]
      : []),
  ]);
  return [
    inSyncItem(status, item(USE.inSync, 'in sync')),
    ...(watch.hasOverlap ? [item(USE.several, 'several')] : []),
    item(USE.outOfSync, 'out of sync'),
    ...(watch.isUnknown ? [] : ofMachines),
  ];
}
