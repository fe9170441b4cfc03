/**
 * Fills the observation of a mirror from its store, for the status while no daemon answers.
 *
 * A region counts as in sync if the next activation would not copy it.
 */

import { step } from '../../core/advice.ts';
import { type ByteRanges, bytesIn } from '../../core/byte-ranges.ts';
import { attempt, tryOrNull } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { withTakenPaths } from '../../daemon/disk-names.ts';
import { followLegs } from '../../daemon/renamed-legs.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import { canCreate } from '../../legs/check-new-legs.ts';
import type { LegFault } from '../../legs/examine-legs.ts';
import { describeCopy } from '../../legs/sum-copies/read-copy.ts';
import { countMismatches, rangesOfRuns } from '../../schema/check-report.ts';
import { NO_DAMAGE, stopsHealing } from '../../schema/damage-record.ts';
import type { LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import {
  damageReadings,
  LEG_STATE_OF_LETTER,
  type MirrorStatus,
  NO_IO,
  NO_READINGS,
} from '../../schema/status/mirror-status.ts';
import { type CheckFile, readCheckFile } from '../../state-dir/check-file.ts';
import { findStuckMarks } from '../../state-dir/freeze/freeze-marks.ts';
import { openHealthFiles } from '../../state-dir/health-file.ts';
import { isLockedByCommand } from '../../state-dir/mirror-lock.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { findRollback } from '../../state-dir/rollback-file.ts';
import { readSettings, wantsChecksums } from '../../state-dir/settings-file.ts';
import { buildStatus, checksumErrorsIn } from '../../status/build-status.ts';
import type { DamagedMirror } from '../../status/damage-advice.ts';
import type { InactiveObservation, ObservedLeg } from '../../status/observation.ts';
import { findInactiveErrors } from '../../status/record-errors.ts';
import { findNeededLegs } from '../../store/files/awaited-legs.ts';
import type { MirrorFacts } from '../../store/mirror-store.ts';
import { copiesIn } from '../changes/find-last-copies.ts';

/** What a store does not know. Only the callers that show a whole status find it out. */
type OtherFacts = Pick<
  InactiveObservation,
  'silentDaemon' | 'spares' | 'hooks' | 'checkSchedule' | 'backup' | 'unreadableFiles'
>;

const NO_OTHER_FACTS: OtherFacts = {
  silentDaemon: null,
  spares: [],
  hooks: null,
  checkSchedule: null,
  backup: null,
};

export function inactiveStatus(
  paths: StatePaths,
  facts: MirrorFacts,
  others: OtherFacts = NO_OTHER_FACTS,
): MirrorStatus {
  return buildStatus(observeInactive(paths, facts, others));
}

function observeInactive(
  paths: StatePaths,
  facts: MirrorFacts,
  others: OtherFacts,
): InactiveObservation {
  const { definition, stateFile, plan, staleLegs = [] } = facts;
  const check = readCheckFile(paths, facts.definition);
  const { regionCount } = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const active = others.silentDaemon !== null;
  const knowsSync = plan.ok && definition.log.type !== 'core' && !active;
  const checksums = readChecksums(paths, facts);
  const { trouble, disks } = readAtPresentPaths(paths, facts);
  const damage = { ...damagedMirrorIn(facts, checksums), check: check.report };
  const legs = observeLegs(facts, damage);
  const lostData = observeLostData(paths, facts, others.backup);
  return {
    ...others,
    source: 'store',
    active,
    pid: others.silentDaemon?.pid ?? null,
    definition,
    regionCount,
    readOnly: definition.readOnly,
    activity: findActivity(paths, definition, check),
    plan,
    inSyncRegions: knowsSync ? regionCount - plan.value.copyRegions : null,
    dirtyRegions: null,
    recoveringRegions: active ? null : 0,
    ...legs,
    needed: observeNeededLegs(paths, facts),
    staleLegs,
    contestedLegs: facts.contestedLegs,
    ambiguousLegs: facts.ambiguousLegs,
    touchedLegs: facts.touched?.legs ?? [],
    canServe: legs.canServe && !lostData?.isBackupNewest,
    lostData,
    log: { letter: plan.ok ? 'A' : 'U', cause: null },
    stateError: stateFile.ok ? null : stateFile.error,
    trouble,
    disks,
    earlierErrors: checksumErrorsIn(trouble.incidents),
    ...findUnfinishedWork(paths, definition.name),
    recordErrors: findInactiveErrors(paths, definition),
    check: check.report,
    checkError: check.error,
    mismatchedRegions: countMismatched(facts, check),
    mismatches: facts.mismatches ?? mismatchesIn(check, definition),
    damage,
    lostRanges: plan.ok ? plan.value.lost : [],
    checksums,
    takeover: null,
    exports: [],
    nodes: facts.nodes,
    standbys: facts.standbys ?? [],
    io: NO_IO,
  };
}

function findUnfinishedWork(
  paths: StatePaths,
  name: string,
): Pick<InactiveObservation, 'interruptedRollback' | 'stuckFreezes'> {
  const interruptedRollback = findRollback(paths, name)?.error ?? null;
  return { interruptedRollback, stuckFreezes: findStuckMarks(paths, name) };
}

function observeNeededLegs(
  paths: StatePaths,
  { definition, stateFile, faults }: MirrorFacts,
): InactiveObservation['needed'] {
  const degraded = tryOrNull(() => readSettings(paths, definition).degraded);
  if (degraded !== 'no' && degraded !== 'wait') return undefined;
  const known = { definition, stateFile: stateFile.ok ? stateFile.value : null };
  return { degraded, legs: findNeededLegs(degraded, known, faults) };
}

/** The files have the paths of the last activation, and a status does not write them. */
function readAtPresentPaths(
  paths: StatePaths,
  { definition, recognized, faults }: MirrorFacts,
): Pick<InactiveObservation, 'trouble' | 'disks'> {
  const { name, legs } = definition;
  const files = openHealthFiles(paths, name, true);
  followLegs(files, definition, recognized);
  const away = legs.filter((_, leg) => faults[leg] !== null).map(({ path }) => path);
  return { trouble: files.trouble.read(), disks: withTakenPaths(files.file.read().disks, away) };
}

function observeLostData(
  paths: StatePaths,
  { definition: { legs }, stateFile, faults, remains }: MirrorFacts,
  backup: OtherFacts['backup'],
): InactiveObservation['lostData'] {
  if (remains === undefined || !(backup?.lastSuccess ?? backup?.directory)) return null;
  const stats = legs.map(({ path }) => statOf(path));
  const isOlder = (leg: number): boolean => {
    const record = stateFile.ok ? stateFile.value?.legs[leg] : undefined;
    const writtenMs = stats[leg]?.isFile() ? Number(stats[leg].mtimeMs) : Infinity;
    return record?.missesSince != null && writtenMs < Date.parse(backup?.lastSuccess?.at ?? '');
  };
  const isAtHand = ({ path }: LegPlace, leg: number): boolean =>
    faults[leg] === null || stats[leg]?.isFile() === true || canCreate(paths, path);
  return {
    isBackupNewest: remains.every(isOlder),
    needsLeg: remains.length === 0 && !legs.some(isAtHand),
  };
}

/** The checksums as the next activation will find them; null: they are off. */
export function readChecksums(paths: StatePaths, facts: MirrorFacts): MirrorStatus['checksums'] {
  if (!wantsChecksums(paths, facts.definition)) return null;
  const read = attempt(() => {
    const sums = facts.readSums?.();
    return {
      coveredBytes: typeof sums === 'object' ? sums.table.content.coveredBytes : 0,
      hintedBytes: 0,
    };
  });
  return {
    ...(read.ok ? read.value : { coveredBytes: 0, hintedBytes: 0 }),
    lostPages: undefined,
    healedBlocks: null,
    outdatedBlocks: null,
    healingStopped: facts.plan.ok && facts.plan.value.damage.some(stopsHealing),
    awaitsCheck:
      (facts.plan.ok && facts.plan.value.damage.some(({ isRescued }) => isRescued)) || undefined,
    problem: read.ok ? null : read.error.message,
  };
}

export function damagedMirrorIn(
  facts: MirrorFacts,
  checksums: MirrorStatus['checksums'],
): DamagedMirror {
  const { definition, primary } = facts;
  const { legs } = copiesIn(facts);
  const activate = commandTo.activate(definition.name);
  // Only a daemon lists the bytes that no leg can read. With a log in etcd, the planner starts one.
  const needsDaemon = !facts.isShared && legs.some(({ damage }) => damage.unreadable.length > 0);
  return {
    ...definition,
    primary: primary ?? definition.source,
    hasSums: checksums !== null,
    hasServedSums: definition.log.type === 'etcd',
    isHealingStopped: checksums?.healingStopped === true,
    isRescued: checksums?.awaitsCheck === true,
    beforeRepair: needsDaemon ? activate : null,
    activate,
    afterRepair: step(
      'if a repair does not help, to see whether a leg fails its writes: ',
      activate,
    ),
    legs: legs.map((copy, leg) => ({
      ...copy,
      path: definition.legs[leg]?.path ?? '',
      offsetBytes: definition.legs[leg]?.offsetBytes ?? 0,
    })),
  };
}

/** The report of a check also says `running` after its process has died. */
function findActivity(
  paths: StatePaths,
  { name }: MirrorDefinition,
  { report }: CheckFile,
): MirrorStatus['activity'] {
  return report?.state === 'running' && isLockedByCommand(paths, name) ? 'checking' : 'idle';
}

function countMismatched(
  { definition, mismatches }: MirrorFacts,
  { report, error }: CheckFile,
): number | null {
  if (mismatches) return Math.ceil(bytesIn(mismatches) / definition.regionSizeBytes);
  if (error !== null) return null;
  return report === null ? 0 : countMismatches(report);
}

function mismatchesIn({ report }: CheckFile, { regionSizeBytes }: MirrorDefinition): ByteRanges {
  return rangesOfRuns(report?.differing ?? [], regionSizeBytes);
}

const BLANK = {
  code: 'exchanged',
  text: 'is another file or device than before, or was changed',
} as const;

function observeLegs(
  facts: MirrorFacts,
  damaged: DamagedMirror,
): Pick<
  InactiveObservation,
  'legs' | 'primary' | 'canServe' | 'faults' | 'changedLegs' | 'withoutPrimary' | 'syncState'
> {
  const { definition, faults, changedLegs = [], withoutPrimary, primary, plan, syncState } = facts;
  const blank: readonly number[] = plan.ok ? plan.value.blank : [];
  const lengthBytes = definition.sizeBytes;
  const legs = definition.legs.map((place, leg): ObservedLeg => {
    const { stage, offline } = place;
    // A leg without its data exists, but is no good copy.
    const fault =
      faults[leg] ??
      facts.divergences?.[leg] ??
      (stage !== 'joining' && blank.includes(leg) ? BLANK : null);
    return {
      ...stateOfLeg(fault, offline !== undefined),
      readings: { ...NO_READINGS, ...damageReadings(damaged.legs[leg]?.damage ?? NO_DAMAGE) },
      usesOld: false,
      connection: null,
      sums: facts.legSums?.[leg],
      checksumCopy: faults[leg] === null ? describeCopy({ ...place, lengthBytes }) : undefined,
    };
  });
  const canServe = primary === null ? faults.includes(null) : faults[primary] === null;
  return { legs, primary, canServe, faults, changedLegs, withoutPrimary, syncState };
}

function stateOfLeg(
  fault: LegFault | typeof BLANK | null,
  isOffline: boolean,
): Pick<ObservedLeg, 'state' | 'letter' | 'cause' | 'fault'> {
  const why = { cause: fault?.text ?? null, fault: fault?.code ?? null };
  if (isOffline) return { state: 'out', letter: 'D', ...why };
  const letter = fault === null ? 'A' : 'U';
  return { state: LEG_STATE_OF_LETTER[letter], letter, ...why };
}
