/**
 * Plans a change of a mirror, with and without a daemon: the next definition, the files and log
 * that must grow, and how much has to be copied.
 *
 *   active mirror  (reload.ts)         ─┐
 *                                       ├─▶ planChange ─▶ shown to the administrator ─▶ applied by the caller
 *   inactive mirror (offline-change.ts) ─┘
 *
 * The callers open devices and estimate the copy in their own way: an active mirror has devices
 * open and knows which leg misses which region; on disk the log has one bit per region for all
 * legs.
 */
import type { ChangePlan, LengthenedFile } from '../../control/protocol/change-plan.ts';
import { RegionGeometry } from '../../region-geometry.ts';
import { formatBytes } from '../../sizes.ts';
import { refuseLegsInUse } from '../../state/legs-in-use.ts';
import type { StatePaths } from '../../state/paths.ts';
import type { LegSyncState, MirrorChange } from '../../state/schema/change-definition.ts';
import { changeDefinition, previousLegs } from '../../state/schema/change-definition.ts';
import type { LegPlace, MirrorDefinition } from '../../state/schema/definition.ts';
import { isSameLeg } from '../../state/schema/definition.ts';
import type { StateFile } from '../../state/schema/state-file.ts';
import { addedLeg } from '../../state/state-file.ts';
import type { OpenDevice } from '../../storage/open/open-device.ts';
import type { LogGrowth } from './grow-devices.ts';
import { planFileGrowth, planLogGrowth } from './grow-devices.ts';

export interface ChangeRequest {
  readonly change: MirrorChange;
  /** Image files that are too short for the new size may be extended. */
  readonly growLegs: boolean;
}

export type CopyEstimate = Pick<ChangePlan, 'copyRegions' | 'copyBytes' | 'sourcePath' | 'reason'>;

/** The mirror before the change. */
export interface ChangeableMirror {
  readonly paths: StatePaths;
  readonly definition: MirrorDefinition;
  readonly stateFile: StateFile | null;
  readonly syncState: LegSyncState;
  /** The devices of `next`: its legs, then its log if that is on disk. The caller closes them. */
  openDevices(next: MirrorDefinition, fileGrowth: readonly LengthenedFile[]): readonly OpenDevice[];
  estimateCopy(next: NextMirror): CopyEstimate;
}

/** The mirror after the change. */
export interface NextMirror {
  readonly definition: MirrorDefinition;
  /** Still with the legs of the previous definition, so that it is valid for both. */
  readonly stateFile: StateFile | null;
  readonly devices: readonly OpenDevice[];
  readonly fileGrowth: readonly LengthenedFile[];
  /** Null if the log remains as it is. */
  readonly logGrowth: LogGrowth | null;
}

export interface PlannedChange extends NextMirror {
  /** For the administrator. */
  readonly plan: ChangePlan;
}

/**
 * Changes nothing. Throws the errors of `changeDefinition` and of opening devices, or
 * LEG_GIVEN_TWICE.
 */
export function planChange(
  mirror: ChangeableMirror,
  { change, growLegs }: ChangeRequest,
): PlannedChange {
  const { definition: before, stateFile } = mirror;
  const definition = changeDefinition(before, change, mirror.syncState);
  const isLarger = definition.sizeBytes > before.sizeBytes;
  const hasAddedLeg = previousLegs(before, definition).includes(null);
  if (isLarger || hasAddedLeg) refuseLegsInUse(mirror.paths, definition);
  const fileGrowth = isLarger ? planFileGrowth(definition, growLegs) : [];
  const devices = mirror.openDevices(definition, fileGrowth);
  const log = devices[definition.legs.length];
  const next: NextMirror = {
    definition,
    stateFile: stateFile === null ? null : withNextPrimary(stateFile, before, definition),
    devices,
    fileGrowth,
    logGrowth: log === undefined ? null : planLogGrowth(before, definition, log),
  };
  const plan = formatPlan(before, next, mirror.estimateCopy(next));
  return {
    ...next,
    plan: { ...plan, isCompleteCopy: isCompleteCopy(before, change, mirror.syncState) },
  };
}

/**
 * `stateFile` with the primary of `next`, and without the record of a leg whose file or device is
 * another one now; valid for both definitions.
 */
export function withNextPrimary(
  stateFile: StateFile,
  before: MirrorDefinition,
  next: MirrorDefinition,
): StateFile {
  const previous = previousLegs(before, next);
  const isReplaced = (place: LegPlace) =>
    next.legs.some((leg, index) => previous[index] === null && isSameLeg(leg, place));
  return {
    ...stateFile,
    primary: previous[next.source] ?? stateFile.primary,
    legs: stateFile.legs.map((record) => (isReplaced(record) ? addedLeg(record) : record)),
  };
}

/** Null unless a leg is taken offline. */
export function isCompleteCopy(
  { legs }: MirrorDefinition,
  change: MirrorChange,
  { inSync }: LegSyncState,
): boolean | null {
  if (change.change !== 'failLeg') return null;
  return inSync.some((leg) => isSameLeg(legs[leg] as LegPlace, change.leg));
}

export function formatPlan(
  before: MirrorDefinition,
  { definition, fileGrowth }: Pick<NextMirror, 'definition' | 'fileGrowth'>,
  copyEstimate: CopyEstimate,
): Omit<ChangePlan, 'isCompleteCopy'> {
  const { legs, source, readPolicy, sizeBytes, regionSizeBytes } = definition;
  return {
    legs: legs.map(({ path, offsetBytes, stage }) => ({ path, offsetBytes, stage: stage ?? null })),
    primary: source,
    readPolicy,
    sizeBytes,
    regionCount: RegionGeometry.of(sizeBytes, regionSizeBytes).regionCount,
    ...copyEstimate,
    lengthens: fileGrowth,
    loss: formatLoss(before, definition),
    isFormerLeg: false,
  };
}

function formatLoss(before: MirrorDefinition, next: MirrorDefinition): string | null {
  const lostBytes = before.sizeBytes - next.sizeBytes;
  if (lostBytes <= 0) return null;
  return `the last ${formatBytes(lostBytes)} of ${before.name} (from byte ${next.sizeBytes} on) become inaccessible; a file system that uses them is damaged`;
}
