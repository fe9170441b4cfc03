/**
 * Builds the status of a mirror from an observation, whatever its source. All other formats (text,
 * dm's status line, the dashboard) are derived from this object.
 */

import { checkStatusOf, countUncompared } from '../schema/check-report.ts';
import { logPlaceOf } from '../schema/definition.ts';
import type { LegDiagnosis } from '../schema/status/diagnosis.ts';
import type { LegStatus, LogStatus, MirrorStatus } from '../schema/status/mirror-status.ts';
import { LOG_STATE_OF_LETTER, NO_RECOVERY } from '../schema/status/mirror-status.ts';
import { describeTrouble, type Incident } from '../schema/trouble-record.ts';
import { surviveSystemDisk } from './checksum-copies.ts';
import { type Diagnosis, diagnose } from './diagnose.ts';
import { gradedIn } from './graded-blocks.ts';
import type { EngineSnapshot, Observation, ObservedLeg } from './observation.ts';
import { countDone } from './observe-active.ts';
import { present } from './present.ts';
import { findSilentSources, keysOf } from './unknown-facts.ts';

export function buildStatus(seen: Observation): MirrorStatus {
  const { definition, regionCount, activity } = seen;
  const engine = seen.source === 'daemon' ? seen.engine : null;
  const diagnosis = diagnose(seen);
  const { verdict, attention, advice } = present(seen, diagnosis);
  const unknown = keysOf(findSilentSources(seen));
  const legs = legsOf(seen, diagnosis);
  return {
    name: definition.name,
    active: seen.active,
    pid: seen.pid,
    health: diagnosis.health,
    verdict,
    activity,
    readOnly: seen.readOnly,
    sizeBytes: definition.sizeBytes,
    regionSizeBytes: definition.regionSizeBytes,
    regionCount,
    inSyncRegions: seen.inSyncRegions,
    dirtyRegions: seen.dirtyRegions,
    recoveringRegions: seen.recoveringRegions,
    ...regionsKnownTo(engine),
    legs,
    spares: seen.spares,
    takeover: seen.takeover,
    log: logOf(seen),
    recovery: recoveryOf(seen, engine),
    check: checkStatusOf(seen.check, engine?.check ?? null),
    checkSchedule: seen.checkSchedule,
    hooks: seen.hooks,
    backup: seen.backup,
    ...describeTrouble(seen.trouble),
    recordErrors: recordErrorsOf(seen),
    mismatchedRegions: seen.mismatchedRegions,
    uncomparedRegions: countUncompared(seen.check),
    ...badBytesOf(seen, engine),
    checksums: seen.checksums,
    checksumsSurviveSystemDisk: surviveSystemDisk(legs, seen.checksums !== null),
    healedRanges: engine?.damage.healedRanges ?? [],
    exports: seen.exports,
    clients: unknown.includes('clients') ? null : (engine?.clients ?? []),
    nodes: seen.nodes,
    standbys: seen.standbys,
    etcd: seen.source === 'daemon' ? (seen.store.etcd ?? null) : null,
    risks: seen.source === 'daemon' ? seen.risks : [],
    io: seen.io,
    attention,
    advice,
    problems: diagnosis.problems,
    unknownProblems: diagnosis.unknownProblems,
    unknown,
  };
}

function regionsKnownTo(
  engine: EngineSnapshot | null,
): Pick<MirrorStatus, 'keptRegions' | 'keptRanges' | 'recoverableRegions' | 'trimRegions'> {
  return {
    keptRegions: engine?.keptRegions ?? null,
    keptRanges: engine?.keptRanges ?? [],
    recoverableRegions: engine?.recovery.regionsLeft ?? null,
    trimRegions: engine?.trimRegions ?? null,
  };
}

function badBytesOf(
  seen: Observation,
  engine: EngineSnapshot | null,
): Pick<MirrorStatus, `${'unreadable' | 'lost' | 'unverified' | 'interrupted'}Ranges`> {
  return {
    unreadableRanges: engine?.unreadable ?? null,
    lostRanges: seen.lostRanges,
    unverifiedRanges: gradedIn(seen, 'unverified'),
    interruptedRanges: gradedIn(seen, 'interrupted'),
  };
}

function recordErrorsOf({ source, stateError, checkError, recordErrors }: Observation): string[] {
  // The `recordErrors` of a daemon include that of the last check.
  const errors = [stateError, source === 'store' ? checkError : null, ...recordErrors];
  return errors.flatMap((error) => error?.message ?? []);
}

/** By the path of a leg. */
export function checksumErrorsIn(incidents: readonly Incident[]): Map<string, number> {
  const ofChecksums = incidents.filter(({ kind }) => kind === 'checksums');
  return new Map(ofChecksums.map(({ path, count }) => [path ?? '', count]));
}

function isJoining(seen: Observation, leg: number): boolean {
  const { legs } = seen.definition;
  if (legs[leg]?.stage === 'joining' || legs[leg - 1]?.stage === 'leaving') return true;
  // The stage `joining` ends with the first activation of the leg.
  if (seen.source === 'store') return false;
  const { onceComplete, unfilled } = seen.store;
  return onceComplete?.includes(leg) === false || unfilled?.includes(leg) === true;
}

const copyOf = ({ sums, checksumCopy }: ObservedLeg, hasSums: boolean): LegStatus['checksumCopy'] =>
  sums?.copy ?? (hasSums ? checksumCopy : undefined);

function legsOf(seen: Observation, diagnosis: Diagnosis): LegStatus[] {
  const { definition, legs, primary, checksums, earlierErrors, disks } = seen;
  return definition.legs.map(({ path, offsetBytes }, index) => {
    const observed = legs[index] as ObservedLeg;
    const { state, letter, readings, cause, usesOld, connection, sums } = observed;
    const place = { index, path, offsetBytes, primary: index === primary };
    const earlier = checksums === null && sums === undefined ? 0 : (earlierErrors.get(path) ?? 0);
    const counted = readings.checksumErrors ?? (sums && connection ? 0 : null);
    const checksumErrors = earlier === 0 ? counted : earlier + (counted ?? 0);
    return {
      ...place,
      disk: disks[path] ?? null,
      joining: isJoining(seen, index),
      state,
      letter,
      ...(diagnosis.legs[index] as LegDiagnosis),
      ...readings,
      checksumErrors,
      cause,
      usesOld,
      connection,
      sums,
      checksumCopy: copyOf(observed, checksums !== null),
    };
  });
}

function logOf({ definition: { log }, log: { letter, cause } }: Observation): LogStatus {
  return {
    type: log.type,
    path: logPlaceOf(log),
    state: LOG_STATE_OF_LETTER[letter],
    letter,
    cause,
  };
}

function recoveryOf(seen: Observation, engine: EngineSnapshot | null): MirrorStatus['recovery'] {
  const doneRegions = seen.source === 'store' ? seen.inSyncRegions : countDone(seen);
  const regions = { doneRegions, totalRegions: seen.regionCount };
  if (engine === null) return { ...NO_RECOVERY, ...regions };
  const { paused, bytesPerSecond, etaSeconds, throttle } = engine.recovery;
  const active = seen.activity === 'recovering';
  return {
    active,
    paused,
    ...regions,
    bytesPerSecond: active ? bytesPerSecond : null,
    etaSeconds: active ? etaSeconds : null,
    throttle,
  };
}
