/**
 * Changes a mirror that is not active: legs, primary, read policy, size.
 *
 *   lock ─▶ read definition and state file ─▶ open legs and log ─▶ plan ─▶ … ─▶ apply
 *
 *   apply:  extend files ─▶ commit (commit-change.ts) ─▶ erase the labels of removed legs
 */

import { step } from '../../core/advice.ts';
import { attempt, expected, MirrorError } from '../../core/errors.ts';
import { ANY_LEG, commandTo } from '../../core/operation.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { type ByteCount, byteCount, legIndex } from '../../core/units.ts';
import type {
  ChangePlan,
  ChangeRequest,
  LengthenedFile,
} from '../../daemon/control/protocol/change-plan.ts';
import { isUnusedLog, planNextActivation } from '../../engine/activation/activation-plan.ts';
import type { LegSyncState, MirrorChange } from '../../engine/changes/change-rules.ts';
import {
  addedPlace,
  clearedPlace,
  findLegIndex,
  previousLegs,
} from '../../engine/changes/change-rules.ts';
import { LINE_AFTER_SHRINKING } from '../../engine/changes/last-backup.ts';
import { wholeOf } from '../../engine/changes/last-copy.ts';
import { recordedSyncState } from '../../engine/changes/sync-state.ts';
import {
  type FoundLeg,
  isProved,
  type LegJudgement,
  UNRECOGNIZABLE,
} from '../../engine/identity/judge-leg.ts';
import type { RecognizedLegs } from '../../engine/identity/recognize-legs.ts';
import { recognizeLegs } from '../../engine/identity/recognize-legs.ts';
import { withDefinedDisk } from '../../engine/identity/taken-legs.ts';
import { newLogHeader } from '../../engine/log/disk-format.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import { legStamp } from '../../io/identity/leg-identity.ts';
import { writeStart } from '../../io/open/create-files.ts';
import { closeDevices, type OpenDevice } from '../../io/open/open-device.ts';
import type { ContentLoss } from '../../legs/examine-legs.ts';
import {
  agreeToLose,
  eraseLabels,
  examineLegs,
  findOnlineLegs,
  offlineLegsIn,
  onlineLegsIn,
  probeLegs,
} from '../../legs/examine-legs.ts';
import { refuseLegsInUse } from '../../legs/identity/legs-in-use.ts';
import { deviceRequests, findOfflineLegs, openAvailable } from '../../legs/open-legs.ts';
import { withServedUses } from '../../legs/server/served-records.ts';
import { afterRelease } from '../../schema/damage-record.ts';
import { isSameLeg, type LegPlace, type MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import { readDisputed } from '../../state-dir/check-file.ts';
import { readDefinition, writeDefinition } from '../../state-dir/definition-file.ts';
import { BackupFile } from '../../state-dir/health-file.ts';
import { lockMirror } from '../../state-dir/mirror-lock.ts';
import { type MirrorRecord, withDefinition, withState } from '../../state-dir/mirror-record.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { commitRecord } from '../../state-dir/record-file.ts';
import { wantsChecksums } from '../../state-dir/settings-file.ts';
import { removeSideFile } from '../../state-dir/side-file.ts';
import { readStateFile, writeStateFile } from '../../state-dir/state-file.ts';
import { viewWith } from '../../status/mirror-view.ts';
import { findRefusal, VERB_OF_CHANGE } from '../../status/planner.ts';
import { growFiles, growLogImage } from '../grow-devices.ts';
import type { PreparedChange } from '../mirror-store.ts';
import type { ChangeableMirror, CopyEstimate, NextMirror, PlannedChange } from '../plan-change.ts';
import { planChange } from '../plan-change.ts';
import { commitChange, removedLegs } from './commit-change.ts';
import { labelInactive } from './label-inactive.ts';
import { isAbsence } from './leave-out-legs.ts';
import { type FollowedDisks, followDisks } from './moved-legs.ts';
import { findUndecidedSums } from './read-facts.ts';
import { readLogArea } from './read-log-device.ts';
import { shrinkSums } from './sums-file.ts';

/** Locks the mirror and its devices until `close`. */
export async function prepareInactiveChange(
  paths: StatePaths,
  name: string,
  request: ChangeRequest,
): Promise<PreparedChange> {
  const lock = lockMirror(paths, name, 'change');
  let devices: readonly OpenDevice[] = [];
  const close = (): void => {
    closeDevices(devices);
    lock.release();
  };
  try {
    const mirror = await readMirror(paths, name, request);
    const { definition } = mirror;
    const openDevices: ChangeableMirror['openDevices'] = async (next, fileGrowth) => {
      devices = await openNextDevices(definition, next, fileGrowth, request);
      return devices;
    };
    const planned = await planChange({ ...mirror, openDevices }, request);
    const apply: PreparedChange['apply'] = async (losses) => {
      const plan = await applyChange(paths, mirror, planned, losses);
      if (planned.definition.spares?.length === definition.spares?.length) return plan;
      closeDevices(devices);
      devices = [];
      await labelInactive(paths, planned.definition).catch(expected);
      return plan;
    };
    return { plan: planned.plan, isActive: false, throttledSeconds: null, apply, close };
  } catch (error) {
    close();
    throw error;
  }
}

interface InactiveMirror extends Omit<ChangeableMirror, 'openDevices'> {
  readonly followed: FollowedDisks;
  /** The legs that hold exactly what the mirror has written to them. */
  readonly proved: readonly LegPlace[];
  /** The paths of the legs that are a copy or an older state. */
  readonly copies: readonly string[];
}

async function readMirror(
  paths: StatePaths,
  name: string,
  { change, newFile }: ChangeRequest,
): Promise<InactiveMirror> {
  const defined = readDefinition(paths, name);
  refuseChange(defined, change);
  const read = readStateFile(paths, defined);
  if (!read.ok) throw read.error;
  await probeLegs(defined);
  const atOldNames = await examineLegs(defined);
  const followed = await followDisks(paths, defined, read.value, atOldNames);
  const { definition } = followed;
  const examined = followed.hasMoved ? await examineLegs(definition) : atOldNames;
  const seen = withClearedLeg(definition, change);
  const online = withServedUses(paths, seen, onlineLegsIn(seen, examined));
  const found = withNewFile(seen, online, newFile);
  const isMove = change.change === 'moveLeg';
  if (isMove) {
    const [moved = null] = await findOnlineLegs({ ...definition, legs: [change.to] });
    found[findLegIndex(definition, change.leg)] = moved;
  }
  const offline = offlineLegsIn(seen, examined);
  const legs = recognizeLegs(seen, followed.stateFile, found, offline);
  const { stateFile, outdated } = legs;
  if (outdated.length > 0 && !isMove) {
    throw new MirrorError('LEG_CHANGED', `${name}: ${outdated.join('; ')}`, { mirror: name });
  }
  if (!isMove) refuseAmbiguous(definition, legs);
  const isInDoubt = legs.inDoubt.length > 0 && definition.legs.length > 1;
  if (isInDoubt && change.change === 'resize') throw notComparedError(name);
  const syncState = recordedSyncState(definition, legs, found);
  return {
    definition,
    followed,
    stateFile: stateFile && withReleasedLeg(stateFile, change),
    proved: definition.legs.filter((_, leg) => !legs.blank.includes(legIndex(leg))),
    copies: definition.legs.flatMap(({ path }, leg) =>
      legs.verdicts[leg]?.kind === 'unproved' ? [path] : [],
    ),
    refuseLegsInUse: (next) => refuseLegsInUse(paths, next),
    syncState,
    damage: stateFile?.legs.map(({ damage }) => damage) ?? [],
    disputed: () => (isInDoubt ? wholeOf(definition) : readDisputed(paths, definition)),
    hasSums: wantsChecksums(paths, definition),
    undecided: findUndecidedSums(paths, definition, stateFile),
    outOfSync: null,
    isBlank: async (leg) =>
      stateFile !== null && needsCopy(legs.verdicts[leg] ?? null, isMove, syncState),
    estimateCopy: (next) => estimateCopy(next, definition.sizeBytes, change, newFile),
  };
}

/** What was written to a leg while it was offline is unknown, so it then gets a complete copy. */
function needsCopy(verdict: LegJudgement | null, isMove: boolean, state: LegSyncState): boolean {
  if (verdict === null || isProved(verdict)) return false;
  // The activation compares a copy. So all legs can be moved, also if none of them is proved.
  if (isMove && verdict.kind === 'unproved') return false;
  // No leg could fill it. It only gets its new place, and the activation asks for the source.
  const lacksSource = (state.current ?? state.inSync).length === 0;
  return !(isMove && verdict.kind === 'diverged' && lacksSource);
}

function withReleasedLeg(stateFile: StateFile, change: MirrorChange): StateFile {
  if (change.change !== 'clearLeg') return stateFile;
  const released = stateFile.legs.findIndex((record) => isSameLeg(record, change.leg));
  const records = stateFile.legs.map(({ damage }) => damage);
  const legs = stateFile.legs.map((record, leg) =>
    record.damage ? { ...record, damage: afterRelease(records, leg, released) } : record,
  );
  return { ...stateFile, legs };
}

const NEW_FILE: FoundLeg = { ...UNRECOGNIZABLE, identity: 'new file', isEmpty: true };

function withNewFile(
  { legs }: MirrorDefinition,
  found: readonly (FoundLeg | null)[],
  newFile: string | undefined,
): (FoundLeg | null)[] {
  return legs.map(({ path, offline }, leg) =>
    path === newFile && offline === undefined ? NEW_FILE : (found[leg] ?? null),
  );
}

async function applyChange(
  paths: StatePaths,
  { followed, proved, copies, stateFile }: InactiveMirror,
  planned: PlannedChange,
  losses: readonly ContentLoss[],
): Promise<ChangePlan> {
  const { before, definition, devices, fileGrowth, logGrowth } = planned;
  if (followed.hasMoved) writeDefinition(paths, followed.definition);
  const next = await withNewDisk(planned, planned.change);
  if (definition.sizeBytes < before.sizeBytes) {
    new BackupFile(paths, before.name).storeLine(LINE_AFTER_SHRINKING);
    shrinkSums(paths, before.name, definition.sizeBytes);
    removeSideFile(filePath(paths, before.name, 'changes'));
  }
  if (stateFile !== null && (fileGrowth.length > 0 || logGrowth !== null)) {
    writeStateFile(paths, followed.definition, withoutStamps(stateFile, planned, proved));
  }
  growFiles(devices, fileGrowth, copies);
  await commitChange(
    {
      definition: before,
      devices,
      log: devices[definition.legs.length],
      stateFile: planned.stateFile,
      isProved: (leg) => proved.some((one) => isSameLeg(one, before.legs[leg] as LegPlace)),
      writeStateFile: (during) => writeStateFile(paths, before, during),
      commit(moved) {
        const state = moved && withNewStamps(moved, planned, proved);
        // Before the first activation, no uuid tells that a leg has only moved.
        const follow = (record: MirrorRecord) => (moved ? record : withDefinition(record, before));
        commitRecord(paths, before, (one) =>
          withState(follow(one), agreeToLose(next, losses), state),
        );
      },
    },
    planned,
  );
  if (definition.sizeBytes !== before.sizeBytes) resizeUnusedLog(definition, devices);
  await eraseLabels({ ...definition, legs: removedLegs(before, definition) }, stateFile?.legs);
  return planned.plan;
}

/** The definition that says which disk the change has named, unless the state file knows that. */
async function withNewDisk(
  { definition, stateFile }: NextMirror,
  change: MirrorChange,
): Promise<MirrorDefinition> {
  const place = addedPlace(change) ?? clearedPlace(change);
  const index = definition.legs.findIndex((leg) => place !== null && isSameLeg(leg, place));
  const leg = definition.legs[index];
  if (leg === undefined || isNbdUri(leg.path)) return definition;
  if (stateFile !== null && leg.stage !== 'joining') return definition;
  const [found] = await findOnlineLegs({ ...definition, legs: [leg] });
  if (!found) return definition;
  return { ...definition, legs: definition.legs.with(index, withDefinedDisk(leg, found)) };
}

/** Only readers of the log need its new region count, so an error does not fail the change. */
function resizeUnusedLog(definition: MirrorDefinition, devices: readonly OpenDevice[]): void {
  const { legs, sizeBytes, regionSizeBytes } = definition;
  const log = devices[legs.length];
  if (log === undefined) return;
  attempt(() => {
    const { bytes } = readLogArea(definition, log);
    if (!isUnusedLog(definition, bytes)) return;
    const { regionCount } = RegionGeometry.of(sizeBytes, regionSizeBytes);
    writeStart({ path: log.path, sizeBytes: byteCount(bytes.length) }, newLogHeader(regionCount));
  });
}

/** Any change would act on records that may be those of other disks. */
function refuseAmbiguous({ name, legs }: MirrorDefinition, { ambiguous }: RecognizedLegs): void {
  const [leg] = ambiguous;
  if (leg === undefined) return;
  const message = `leg ${legs[leg]?.path} has no label, so its enclosure may now hold the disk of another leg`;
  throw new MirrorError('LEG_CHANGED', message, { mirror: name }, [
    step('to look at each disk: ', commandTo.activate(name, { readOnly: true, source: ANY_LEG })),
    step('to go on with the right one: ', commandTo.activate(name, { source: ANY_LEG })),
  ]);
}

/** A resize gives the disks new stamps, which would end the doubt. */
function notComparedError(name: string): MirrorError {
  const message = `another computer may have written to a disk of ${name} while it was away`;
  const hint = [step('to compare the legs first: ', commandTo.activate(name))];
  return new MirrorError('LEG_CHANGED', message, { mirror: name }, hint);
}

function refuseChange(definition: MirrorDefinition, { change }: MirrorChange): void {
  const { name } = definition;
  const refusal = findRefusal(viewWith(definition), { verb: VERB_OF_CHANGE[change] });
  if (refusal !== null) throw refusal;
  if (change !== 'reattachLog') return;
  const hint = [step('to write its log again: ', commandTo.activate(name))];
  throw new MirrorError('ENGINE_UNREACHABLE', `${name} is not active`, { mirror: name }, hint);
}

/** The leg of `clearLeg` or `moveLeg` can be examined again. */
function withClearedLeg(definition: MirrorDefinition, change: MirrorChange): MirrorDefinition {
  if (change.change !== 'clearLeg' && change.change !== 'moveLeg') return definition;
  const cleared = definition.legs.map((leg) => {
    const { offline: _, ...rest } = leg;
    return isSameLeg(leg, change.leg) ? rest : leg;
  });
  return { ...definition, legs: cleared };
}

/**
 * The state file while legs or the log grow. It has no stamp or hash of them, so that after a crash or
 * an error they do not seem to be changed by another program.
 */
function withoutStamps(
  stateFile: StateFile,
  { fileGrowth, logGrowth }: PlannedChange,
  proved: readonly LegPlace[],
): StateFile {
  const willGrow = (record: LegPlace): boolean =>
    fileGrowth.some(({ path }) => path === record.path) &&
    proved.some((leg) => isSameLeg(leg, record));
  return {
    ...stateFile,
    logHash: logGrowth === null ? stateFile.logHash : null,
    legs: stateFile.legs.map((record) => (willGrow(record) ? { ...record, stamp: null } : record)),
  };
}

/** With the stamps and the hash of the legs and the log that have grown. */
function withNewStamps(
  stateFile: StateFile,
  { definition, devices, fileGrowth }: PlannedChange,
  proved: readonly LegPlace[],
): StateFile {
  const isLonger = (path: string) => fileGrowth.some((file) => file.path === path);
  const log = devices[definition.legs.length];
  const hasHash = stateFile.logHash !== null && log !== undefined;
  return {
    ...stateFile,
    logHash: hasHash ? readLogArea(definition, log).hash : null,
    legs: stateFile.legs.map((record) => {
      const hasStamp = record.stamp !== null && proved.some((leg) => isSameLeg(leg, record));
      const stat = isLonger(record.path) && hasStamp ? statOf(record.path) : null;
      return stat === null ? record : { ...record, stamp: legStamp(stat) };
    }),
  };
}

/** As at an activation, existing legs may be missing, unless they move or the mirror grows. */
async function openNextDevices(
  before: MirrorDefinition,
  next: MirrorDefinition,
  fileGrowth: readonly LengthenedFile[],
  { change, newFile }: ChangeRequest,
): Promise<readonly OpenDevice[]> {
  const isLarger = next.sizeBytes > before.sizeBytes;
  const previous = previousLegs(before, next);
  // The log and files that will be extended may still be too short.
  const mayBeShort = (path: string) => fileGrowth.some((file) => file.path === path);
  const requests = deviceRequests(next, 'write').map((request) => {
    const isShort = request.role === 'log' || mayBeShort(request.path);
    return isShort ? { ...request, lengthBytes: null } : request;
  });
  const mayBeMissing = (place: number, error: MirrorError): boolean => {
    const { path } = requests[place] ?? {};
    if (path === clearedPlace(change)?.path && !isAbsence(error)) return false;
    return path === newFile || (!isLarger && (previous[place] ?? null) !== null);
  };
  return (await openAvailable(requests, mayBeMissing, findOfflineLegs(next))).devices;
}

/** What the next activation will copy. `sizeBytes`: before the change, as files are extended later. */
async function estimateCopy(
  next: NextMirror,
  sizeBytes: ByteCount,
  change: MirrorChange,
  newFile: string | undefined,
): Promise<CopyEstimate> {
  const { stateFile, devices, logGrowth, formerCopies } = next;
  // The activation tells the disk of a former copy from the others by what the definition says of it.
  const definition = formerCopies.length > 0 ? await withNewDisk(next, change) : next.definition;
  const device = devices[definition.legs.length];
  const area = device === undefined ? null : readLogArea(definition, device);
  const log =
    area === null || logGrowth === null
      ? area
      : { ...area, bytes: growLogImage(area.bytes, logGrowth) };
  const existing = await findOnlineLegs({ ...definition, sizeBytes });
  const found = withNewFile(definition, existing, newFile);
  const plan = attempt(() => planNextActivation({ definition, stateFile, log, found }));
  if (plan.ok) {
    const { copyRegions, copyBytes, sourcePath, reason } = plan.value;
    return { copyRegions, copyBytes, sourcePath, reason };
  }
  // Legs move one at a time, so the activation may need further ones.
  if (change.change !== 'moveLeg') throw plan.error;
  return {
    copyRegions: RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes).regionCount,
    copyBytes: definition.sizeBytes,
    sourcePath: definition.legs[definition.source]?.path ?? '',
    reason: plan.error.message,
  };
}
