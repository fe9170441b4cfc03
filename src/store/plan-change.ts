/**
 * Plans a change of a mirror: the next definition, the files and log that must grow, and how much has
 * to be copied.
 *
 *   active   (files/change-active.ts)   ─┐
 *   inactive (files/change-inactive.ts) ─┼─▶ planChange ─▶ shown ─▶ committed by the store
 *   in etcd  (etcd/change-shared-mirror.ts)     ─┘
 *
 * They differ only in what they know: an active mirror has devices open and knows which leg misses
 * which region; on disk the log has one bit per region for all legs.
 */

import { type ByteRanges, commonBytes, joinRanges, NO_BYTES } from '../core/byte-ranges.ts';
import { expected, MirrorError } from '../core/errors.ts';
import { RegionGeometry } from '../core/region-geometry.ts';
import { formatBytes } from '../core/sizes.ts';
import type { LegIndex } from '../core/units.ts';
import { valueRuns } from '../core/value-runs.ts';
import type {
  ChangePlan,
  ChangeRequest,
  LengthenedFile,
} from '../daemon/control/protocol/change-plan.ts';
import { ONE_LEG } from '../engine/activation/activation-plan.ts';
import type { LegSyncState, MirrorChange } from '../engine/changes/change-rules.ts';
import {
  changeDefinition,
  findLegIndex,
  previousLegs,
  withMovedLeg,
} from '../engine/changes/change-rules.ts';
import type { Answer, LegCopy } from '../engine/changes/last-copy.ts';
import {
  copyOf,
  findLastCopies,
  lossIn,
  rangesInSync,
  wholeOf,
} from '../engine/changes/last-copy.ts';
import { isFormerCopy } from '../engine/identity/former-copy.ts';
import { maskOfLegs } from '../engine/leg-mask.ts';
import type { OpenDevice } from '../io/open/open-device.ts';
import { joinLosses } from '../legs/examine-legs.ts';
import { heldLeg } from '../legs/local-or-remote.ts';
import { type LegDamage, NO_DAMAGE, storedDamage, withNote } from '../schema/damage-record.ts';
import type { LegPlace, MirrorDefinition } from '../schema/definition.ts';
import { formatPlace, isSameLeg, keepsOneLeg } from '../schema/definition.ts';
import { type Loss, lossOf, refuseFurtherLoss, toSend } from '../schema/loss.ts';
import type { LegRecord, StateFile } from '../schema/recorded-state.ts';
import { addedLeg } from '../state-dir/mirror-record.ts';
import { formatLastCopies } from '../status/damage-advice.ts';
import { type LogGrowth, planFileGrowth, planLogGrowth, refuseLostFiles } from './grow-devices.ts';

export type CopyEstimate = Pick<ChangePlan, 'copyRegions' | 'copyBytes' | 'sourcePath' | 'reason'>;

/** The mirror before the change. */
export interface ChangeableMirror {
  readonly definition: MirrorDefinition;
  readonly stateFile: StateFile | null;
  readonly syncState: LegSyncState;
  /** The record of damage of each leg. */
  readonly damage: readonly (LegDamage | undefined)[];
  /** See `MirrorCopies`. */
  disputed(): ByteRanges;
  readonly hasSums?: boolean | undefined;
  /** The bytes that a crash has left undecided. */
  readonly undecided?: ByteRanges | undefined;
  /** For each region, the legs that are out of sync; null: unknown. */
  readonly outOfSync: Uint16Array | null;
  /** Nobody can be asked, so the change is refused if it would lose right data. */
  readonly isAutomatic?: boolean;
  /** Throws if another mirror uses a part of the legs of `next`. */
  refuseLegsInUse(next: MirrorDefinition): void | Promise<void>;
  /** For `clearLeg` and `moveLeg`: true if what is at `place` does not have the data of the leg. */
  isBlank(leg: LegIndex, place: LegPlace): Promise<boolean>;
  /** True if this process has removed the device as a leg, which erases its label, and it is unchanged. */
  isFormerLeg?(device: OpenDevice, offsetBytes: number, sizeBytes: number): boolean;
  /** The devices of `next`: its legs, then its log if that is on disk. The caller closes them. */
  openDevices(
    next: MirrorDefinition,
    fileGrowth: readonly LengthenedFile[],
  ): Promise<readonly OpenDevice[]>;
  estimateCopy(next: NextMirror): CopyEstimate | Promise<CopyEstimate>;
}

/** Its identity lets the next activation see whether it is still the same file or disk. */
type FormerCopy = LegPlace & Pick<LegRecord, 'identity'>;

/** The mirror after the change. */
export interface NextMirror {
  /** The previous definition, but with a moved leg at its new place: for `previousLegs`. */
  readonly before: MirrorDefinition;
  readonly definition: MirrorDefinition;
  readonly stateFile: StateFile | null;
  readonly devices: readonly OpenDevice[];
  readonly fileGrowth: readonly LengthenedFile[];
  /** Null if the log remains as it is. */
  readonly logGrowth: LogGrowth | null;
  /** The legs whose complete copy overwrites earlier data of the mirror. */
  readonly formerCopies: readonly FormerCopy[];
}

export interface PlannedChange extends NextMirror {
  /** The requested change, with the `isBlank` or `uuid` that the mirror has determined. */
  readonly change: MirrorChange;
  readonly answer: Answer<MirrorChange['change']>;
  /** What the administrator is shown. */
  readonly plan: ChangePlan;
  /** Called just before the commit, with the current records. Throws unless `plan` names what is lost. */
  refuseFurtherLoss(damage: ChangeableMirror['damage']): void;
}

/**
 * Changes nothing. Throws the errors of `changeDefinition` and of opening devices, or
 * LEG_GIVEN_TWICE; for an automatic change also LEG_NEEDED.
 */
export async function planChange(
  mirror: ChangeableMirror,
  { change: asked, growLegs, confirmed, acceptedLoss }: ChangeRequest,
): Promise<PlannedChange> {
  const { stateFile } = mirror;
  const before = withMovedLeg(mirror.definition, asked);
  const change = await completeChange(mirror, asked);
  const definition = changeDefinition(mirror.definition, change, mirror.syncState);
  const answer = ask(mirror, change);
  const words = (last: PlannedChange['answer']): string | null =>
    joinLosses(formatAnswer(mirror, change, last), formatLoneLeg(before, definition, last));
  const loss = words(answer);
  const losses = [...lossIn(mirror.definition, answer), ...findFilledLegs(before, definition)];
  if (confirmed !== undefined) refuseFurtherLoss(losses, confirmed, loss);
  else if (acceptedLoss !== undefined && loss !== null && loss !== acceptedLoss)
    refuseFurtherLoss(losses, [], loss);
  const isLarger = definition.sizeBytes > before.sizeBytes;
  const hasAddedLeg = previousLegs(before, definition).includes(null);
  if (isLarger || hasAddedLeg || change.change === 'moveLeg')
    await mirror.refuseLegsInUse(definition);
  const fileGrowth = isLarger ? planFileGrowth(definition, growLegs) : [];
  const devices = await mirror.openDevices(definition, fileGrowth);
  if (isLarger) refuseLostFiles(definition, devices, fileGrowth);
  const log = devices[definition.legs.length];
  const formerCopies = await findFormerCopies(mirror, before, definition, devices);
  const next: NextMirror = {
    formerCopies,
    before,
    definition,
    stateFile: stateFile && nextStateFile(stateFile, before, definition, formerCopies),
    devices,
    fileGrowth,
    logGrowth: log === undefined ? null : planLogGrowth(before, definition, log),
  };
  const plan = formatPlan(next, await estimateCopy(mirror, change, next));
  const isComplete = isCompleteCopy(before, change, mirror.syncState);
  return {
    ...next,
    change,
    answer,
    plan: { ...plan, loss, losses: toSend(losses), isCompleteCopy: isComplete },
    refuseFurtherLoss: (damage) => {
      const now = ask({ ...mirror, damage }, change);
      // A leg that returns by itself stays held, so it loses nothing.
      if (words(now) !== null)
        refuseFurtherLoss(lossIn(mirror.definition, now), losses, words(now));
    },
  };
}

/** The legs that get a complete copy. For `leg clear`, that depends on what is at the path. */
function findFilledLegs(before: MirrorDefinition, next: MirrorDefinition): Loss {
  const previous = previousLegs(before, next);
  const added = next.legs.filter((_, leg) => previous[leg] === null);
  return added.map((leg) => lossOf('content', formatPlace(leg), wholeOf(next)));
}

/** What other legs lack is no work of `leg clear`. */
async function estimateCopy(
  mirror: ChangeableMirror,
  change: MirrorChange,
  next: NextMirror,
): Promise<CopyEstimate> {
  const estimate = await mirror.estimateCopy(next);
  if (change.change !== 'clearLeg' || change.isBlank) return estimate;
  const { definition, outOfSync, syncState } = mirror;
  const leg = findLegIndex(definition, change.leg);
  const isSource = next.definition.legs[leg]?.path === estimate.sourcePath;
  const isInSync = syncState.inSync.includes(leg) && (isSource || outOfSync !== null);
  return isInSync
    ? { ...estimate, copyRegions: 0, copyBytes: 0, reason: 'it is in sync' }
    : estimate;
}

function ask(mirror: ChangeableMirror, change: MirrorChange): PlannedChange['answer'] {
  const { definition, stateFile, disputed, hasSums } = mirror;
  const legs = definition.legs.map((_, leg) => copyOn(mirror, leg as LegIndex));
  const lost = stateFile?.lost ?? NO_BYTES;
  const witnessed = legs.flatMap(({ current }, leg) =>
    stateFile?.legs[leg]?.isWitness ? current : [],
  );
  const known = {
    definition,
    legs,
    lost,
    hasSums,
    disputed: joinRanges([...disputed(), ...witnessed]),
  };
  return findLastCopies(known, change);
}

function formatAnswer(
  mirror: ChangeableMirror,
  change: MirrorChange,
  last: PlannedChange['answer'],
): string | null {
  const { definition } = mirror;
  // It also asks if the cut bytes are damaged or lost.
  if (change.change === 'resize') return formatCut(definition, change.sizeBytes);
  const named = formatLastCopies(definition, last);
  if (named === null) return null;
  if (change.change === 'clearLeg' && !change.isBlank) {
    // A leg that returns by itself stays held.
    return mirror.isAutomatic ? null : `${named}, which recovery overwrites`;
  }
  const status = `mirrorctl status ${definition.name}`;
  if (mirror.isAutomatic || (change.change === 'replaceLeg' && change.isSpare)) {
    throw new MirrorError('LEG_NEEDED', named, {}, `to see how to keep it: ${status}`);
  }
  // `status` advises these changes itself.
  if (change.change === 'clearLeg' || change.change === 'moveLeg') {
    return `${named}, but what is there now is another disk or may have been changed, so recovery overwrites it, except for blocks that match their checksums and bytes that no other leg can read`;
  }
  return `${named}; to see how to keep it: ${status}`;
}

function copyOn(mirror: ChangeableMirror, leg: LegIndex): LegCopy {
  const { definition, stateFile, syncState, outOfSync, undecided = NO_BYTES } = mirror;
  const record = stateFile?.legs[leg];
  const isCurrent = syncState.inSync.includes(leg) || syncState.current?.includes(leg);
  const copy = copyOf(
    definition,
    leg,
    record,
    outOfSync && rangesInSync(definition, outOfSync, leg),
  );
  // Only the sync state knows that a leg which is recorded as complete is missing, or blank.
  const partly = outOfSync === null ? (record?.intact ?? NO_BYTES) : copy.current;
  return {
    ...copy,
    current: isCurrent ? wholeOf(definition) : partly,
    damage: mirror.damage[leg] ?? NO_DAMAGE,
    isOnline: syncState.online.includes(leg),
    undecided:
      record?.missesSince === null
        ? undecided
        : commonBytes(
            undecided,
            joinRanges([...(record?.intact ?? []), ...(record?.damage?.unexplained ?? [])]),
          ),
  };
}

async function completeChange(
  { definition, stateFile, isBlank }: ChangeableMirror,
  change: MirrorChange,
): Promise<MirrorChange> {
  if (change.change === 'moveLeg') {
    return { ...change, isBlank: await isBlank(findLegIndex(definition, change.leg), change.to) };
  }
  if (change.change !== 'failLeg' && change.change !== 'clearLeg') return change;
  const leg = findLegIndex(definition, change.leg);
  return change.change === 'failLeg'
    ? { ...change, uuid: stateFile?.legs[leg]?.uuid ?? null }
    : { ...change, isBlank: await isBlank(leg, change.leg) };
}

/** `devices`: those of `next`. A leg that cannot be examined counts as new. */
async function findFormerCopies(
  { stateFile, isFormerLeg }: ChangeableMirror,
  before: MirrorDefinition,
  next: MirrorDefinition,
  devices: readonly OpenDevice[],
): Promise<readonly FormerCopy[]> {
  const previous = previousLegs(before, next);
  const formerCopies: FormerCopy[] = [];
  for (const [leg, { path, offsetBytes }] of next.legs.entries()) {
    const device = devices[leg];
    if (stateFile === null || device === undefined || previous[leg] !== null) continue;
    const held = heldLeg(device, { offsetBytes, lengthBytes: next.sizeBytes });
    // Neither the stand-in of a missing leg nor a server of another program can be asked.
    if (device.sizeBytes === 0 || !held.hasStamp) continue;
    const found = await held.recognize().catch(expected);
    if (found instanceof MirrorError) continue;
    const place = { path, offsetBytes };
    const record = stateFile.legs[before.legs.findIndex((one) => isSameLeg(one, place))];
    if (
      isFormerCopy(stateFile, record, found) ||
      isFormerLeg?.(device, offsetBytes, next.sizeBytes)
    )
      formerCopies.push({ ...place, identity: found.identity });
  }
  return formerCopies;
}

/** The state with the legs and the primary of `next`. `before`: see `NextMirror`. */
export function nextStateFile(
  stateFile: StateFile,
  before: MirrorDefinition,
  next: MirrorDefinition,
  formerCopies: readonly FormerCopy[],
): StateFile {
  const previous = previousLegs(before, next);
  // A leg that comes back from a failover may have the right version of these blocks.
  const unverified = stateFile.legs[stateFile.primary]?.damage?.unverified ?? NO_BYTES;
  const damage = storedDamage(
    withNote(NO_DAMAGE, 'unexplained', joinRanges([...unverified, ...(stateFile.hints ?? [])])),
  );
  const newRecord = (place: LegPlace): LegRecord => {
    const former = formerCopies.find((one) => isSameLeg(one, place));
    return {
      ...addedLeg(place),
      ...(former && { identity: former.identity, isFormerCopy: true, damage }),
    };
  };
  const legs = next.legs.map(({ path, offsetBytes }, leg): LegRecord => {
    const known = stateFile.legs[previous[leg] ?? -1];
    return known === undefined ? newRecord({ path, offsetBytes }) : { ...known, path, offsetBytes };
  });
  return {
    ...stateFile,
    ...(next.sizeBytes > before.sizeBytes && {
      grownFrom: Math.min(before.sizeBytes, stateFile.grownFrom ?? Infinity),
    }),
    primary: next.source,
    legs,
  };
}

/** Whether the leg that is taken offline or removed has missed no write; null for other changes. */
export function isCompleteCopy(
  { legs }: MirrorDefinition,
  change: MirrorChange,
  { inSync, current = [] }: LegSyncState,
): boolean | null {
  if (change.change !== 'failLeg' && change.change !== 'removeLeg') return null;
  return [...inSync, ...current].some((leg) => isSameLeg(legs[leg] as LegPlace, change.leg));
}

function formatPlan(
  { definition, fileGrowth }: Pick<NextMirror, 'definition' | 'fileGrowth'>,
  copyEstimate: CopyEstimate,
): Omit<ChangePlan, 'isCompleteCopy' | 'loss' | 'losses'> {
  const { legs, source, readPolicy, sizeBytes, regionSizeBytes } = definition;
  return {
    legs: legs.map(({ path, offsetBytes, stage }) => ({ path, offsetBytes, stage: stage ?? null })),
    primary: source,
    readPolicy,
    sizeBytes,
    regionCount: RegionGeometry.of(sizeBytes, regionSizeBytes).regionCount,
    ...copyEstimate,
    lengthens: fileGrowth,
    isFormerLeg: false,
  };
}

function formatLoneLeg(
  { name, legs }: MirrorDefinition,
  next: MirrorDefinition,
  { loneLeg }: PlannedChange['answer'],
): string | null {
  if (keepsOneLeg(legs)) return null;
  if (keepsOneLeg(next.legs))
    return `${name} would have only leg ${next.legs.at(-1)?.path}, and no redundancy`;
  if (loneLeg === null) return null;
  return `${name} would have only one complete leg, ${legs[loneLeg]?.path}, and no redundancy; to avoid that, let another leg get in sync first: mirrorctl status ${name}`;
}

function formatCut({ name, sizeBytes }: MirrorDefinition, nextBytes: number): string | null {
  if (nextBytes >= sizeBytes) return null;
  return `the last ${formatBytes(sizeBytes - nextBytes)} of ${name} (from byte ${nextBytes} on) become inaccessible`;
}

/**
 * Counts the regions that are out of sync now, those beyond the current size, and all for an added
 * leg. `missing`: for each region, the legs that are out of sync.
 */
export function estimateFromMap(
  before: MirrorDefinition,
  missing: Uint16Array,
  next: MirrorDefinition,
): CopyEstimate {
  const sourcePath = next.legs[next.source]?.path ?? '';
  if (next.legs.length === 1) return { copyRegions: 0, copyBytes: 0, sourcePath, reason: ONE_LEG };
  const current = RegionGeometry.of(before.sizeBytes, before.regionSizeBytes);
  const geometry = RegionGeometry.of(next.sizeBytes, next.regionSizeBytes);
  const previous = previousLegs(before, next);
  const addedLeg = next.legs[previous.indexOf(null)];
  const remainingLegs = maskOfLegs(
    previous.flatMap((leg, index) =>
      leg === null || next.legs[index]?.offline !== undefined ? [] : [leg],
    ),
  );
  let copyRegions = 0;
  let copyBytes = 0;
  const count = (first: number, end: number): void => {
    if (first === end) return;
    copyRegions += end - first;
    copyBytes += geometry.bytesOf(first, end).length;
  };
  const copiedFrom = addedLeg === undefined ? geometry.firstGrown(current) : 0;
  for (const run of valueRuns(missing, 0, Math.min(copiedFrom, missing.length)))
    if ((run.value & remainingLegs) !== 0) count(run.first, run.first + run.count);
  count(copiedFrom, geometry.regionCount);
  const isLarger = next.sizeBytes > before.sizeBytes;
  const where = next.legs.some(({ offline }) => offline) ? ' on the legs that are online' : '';
  const reason =
    copyRegions === 0 ? `all regions are in sync${where}` : reasonFor(addedLeg?.path, isLarger);
  return { copyRegions, copyBytes, sourcePath, reason };
}

function reasonFor(addedLeg: string | undefined, isLarger: boolean): string {
  if (addedLeg !== undefined) return `leg ${addedLeg} is new`;
  return isLarger ? 'the added regions are out of sync' : 'they were already out of sync';
}
