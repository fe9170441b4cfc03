/**
 * Determines the status of an inactive mirror from its definition, state file, log and legs,
 * without locks and without writing.
 *
 * A region counts as in sync if the next activation would not copy it.
 */

import { statSync } from 'node:fs';
import type {
  Health,
  LegStatus,
  LogStatus,
  MirrorStatus,
} from '../../control/protocol/mirror-status.ts';
import {
  LEG_STATE_OF_LETTER,
  LOG_STATE_OF_LETTER,
  NO_IO,
} from '../../control/protocol/mirror-status.ts';
import type { ReadRemoteLeg } from '../../daemon/activate/find-legs.ts';
import { findInactiveLegs, locateOfflineLegs } from '../../daemon/activate/find-legs.ts';
import { readLogArea } from '../../daemon/activate/open-devices.ts';
import { attentionTo, mismatchAttention } from '../../daemon/status/status-report.ts';
import type { ActivationPlan, PlanInput } from '../../engine/activation/activation-plan.ts';
import { planNextActivation } from '../../engine/activation/activation-plan.ts';
import type { Result } from '../../errors.ts';
import { accept, MirrorError, reject } from '../../errors.ts';
import { isNbdUri } from '../../nbd/protocol/nbd-uri.ts';
import { RegionGeometry } from '../../region-geometry.ts';
import { formatBytes, formatRegions } from '../../sizes.ts';
import type { CheckFile } from '../../state/check-file.ts';
import { readCheckFile } from '../../state/check-file.ts';
import type { StatePaths } from '../../state/paths.ts';
import { checkStatusOf, countMismatches } from '../../state/schema/check-report.ts';
import type { LegDefinition, MirrorDefinition } from '../../state/schema/definition.ts';
import { etcdUriOf } from '../../state/schema/etcd-uri.ts';
import type { StateFile } from '../../state/schema/state-file.ts';
import { readStateFile } from '../../state/state-file.ts';
import { deviceNumber, readSysfs } from '../../storage/open/device-identity.ts';
import { closeDevices, openDevices } from '../../storage/open/open-device.ts';
import { readRemoteLegs } from '../../storage/remote/remote-leg.ts';
import { formatErrno } from '../../storage/syscalls/io-error.ts';
import type { ByteCount } from '../../units.ts';
import { byteCount, SECTOR_BYTES } from '../../units.ts';
import { withOtherMachines } from './daemon-connection.ts';

export interface OfflineFacts {
  readonly definition: MirrorDefinition;
  /** The reason why each leg cannot be used; null: none. */
  readonly faults: readonly (string | null)[];
  readonly stateFile: Result<StateFile | null, MirrorError>;
  /** The plan of the next activation, or the error with which it would fail. */
  readonly plan: Result<ActivationPlan, MirrorError>;
  /** The last check of the legs. */
  readonly check: CheckFile;
  readonly nodes: MirrorStatus['nodes'];
}

export async function offlineFacts(
  paths: StatePaths,
  local: MirrorDefinition,
): Promise<OfflineFacts> {
  const shared = await readSharedLog(paths, local);
  const defined = shared?.definition ?? local;
  const remote = defined.legs.map(({ path }) => path).filter(isNbdUri);
  // A server that does not answer takes seconds, so each one is asked once.
  const readRemote = await readRemoteLegs(remote);
  const read = readStateFile(paths, defined);
  const known = read.ok ? read.value : null;
  const definition = locateOfflineLegs(defined, known, readRemote);
  const faults = definition.legs.map((leg) => legFault(leg, definition.sizeBytes, readRemote));
  const plan = shared?.plan ?? (read.ok ? planOffline(definition, known, readRemote) : read);
  // Legs may have exchanged their paths.
  const stateFile = read.ok && plan.ok ? accept(plan.value.stateFile) : read;
  const check = readCheckFile(paths, definition);
  return { definition, faults, stateFile, plan, check, nodes: shared?.nodes ?? [] };
}

/** Null unless the log is in etcd. */
async function readSharedLog(
  paths: StatePaths,
  definition: MirrorDefinition,
): Promise<Pick<OfflineFacts, 'definition' | 'plan' | 'nodes'> | null> {
  try {
    const log = await withOtherMachines(paths, definition, (others) => others.readLog());
    return log && { ...log, plan: accept(log.plan) };
  } catch (error) {
    if (!(error instanceof MirrorError)) throw error;
    return { definition, plan: reject(error), nodes: [] };
  }
}

function planOffline(
  definition: MirrorDefinition,
  stateFile: StateFile | null,
  readRemote: ReadRemoteLeg,
): Result<ActivationPlan, MirrorError> {
  try {
    const log = readLog(definition);
    const found = findInactiveLegs(definition, readRemote);
    return accept(planNextActivation({ definition, stateFile, log, found }));
  } catch (error) {
    if (error instanceof MirrorError) return reject(error);
    throw error;
  }
}

/** Works also while the log is in use. */
function readLog(definition: MirrorDefinition): PlanInput['log'] {
  if (definition.log.type !== 'disk') return null;
  const { path } = definition.log;
  const whole = { offsetBytes: byteCount(0), lengthBytes: null };
  const devices = openDevices([{ role: 'log', path, access: 'peek', ...whole }]);
  try {
    const [device] = devices;
    return device === undefined ? null : readLogArea(definition, device);
  } finally {
    closeDevices(devices);
  }
}

export function offlineStatus(facts: OfflineFacts): MirrorStatus {
  const { definition, faults, plan, check } = facts;
  const mismatched = countMismatched(check);
  const { regionCount } = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const blank = plan.ok ? plan.value.blank : [];
  const primary = findPrimary(facts);
  const inSync =
    definition.log.type === 'core' || !plan.ok ? null : regionCount - plan.value.copyRegions;
  return {
    name: definition.name,
    active: false,
    pid: null,
    health: healthOf(faults, primary, inSync, regionCount, mismatched),
    activity: 'idle',
    sizeBytes: definition.sizeBytes,
    regionSizeBytes: definition.regionSizeBytes,
    regionCount,
    inSyncRegions: inSync,
    dirtyRegions: null,
    recoveringRegions: 0,
    recoverableRegions: null,
    legs: definition.legs.map((leg, index) =>
      legStatus(leg, index, index === primary, faults[index] ?? blankCause(leg, index, blank)),
    ),
    log: logStatus(definition, plan.ok),
    recovery: {
      active: false,
      paused: false,
      doneRegions: inSync,
      totalRegions: regionCount,
      bytesPerSecond: null,
      etaSeconds: null,
      throttle: null,
    },
    check: checkStatusOf(check.report, null),
    mismatchedRegions: mismatched,
    exports: [],
    clients: [],
    nodes: facts.nodes,
    io: NO_IO,
    attention: attentionOf(facts),
  };
}

/** Null if nothing that can be trusted names it. */
function findPrimary({ definition, stateFile, plan }: OfflineFacts): number | null {
  // Another leg takes over from a missing primary.
  if (plan.ok) return plan.value.primary;
  const isContradicted = plan.error.code === 'LEG_CHANGED';
  if (!stateFile.ok || isContradicted || definition.log.type === 'etcd') return null;
  return stateFile.value?.primary ?? (definition.hasRun ? null : definition.source);
}

function countMismatched({ report, error }: CheckFile): number | null {
  if (error !== null) return null;
  return report === null ? 0 : countMismatches(report);
}

/** The reason why a leg cannot be used, as far as that shows without opening it; null: none. */
function legFault(
  { path, offsetBytes, offline }: LegDefinition,
  sizeBytes: ByteCount,
  readRemote: ReadRemoteLeg,
): string | null {
  if (offline !== undefined) {
    return `was taken offline by the administrator at ${offline.since}`;
  }
  const end = offsetBytes + sizeBytes;
  try {
    const size = isNbdUri(path) ? readRemote(path).sizeBytes : localSize(path);
    if (size === null) return 'is neither a file nor a block device';
    return size < end ? `is too small: ${size} bytes, ${end} required` : null;
  } catch (cause) {
    if (cause instanceof MirrorError) return cause.message.replace(`leg ${path} `, '');
    const { code } = cause as NodeJS.ErrnoException;
    return code === 'ENOENT' ? 'does not exist' : `is not accessible: ${formatErrno(code)}`;
  }
}

/** In bytes, without opening the file or device; null: it is neither. */
function localSize(path: string): number | null {
  const stat = statSync(path, { bigint: true });
  if (stat.isFile()) return Number(stat.size);
  if (!stat.isBlockDevice()) return null;
  const sectors = readSysfs(`/sys/dev/block/${deviceNumber(stat.rdev)}/size`);
  return sectors === null ? Infinity : Number(sectors) * SECTOR_BYTES;
}

/** A leg without its data exists, but is no good copy. */
function blankCause(
  { stage }: LegDefinition,
  index: number,
  blank: readonly number[],
): string | null {
  if (stage === 'joining' || !blank.includes(index)) return null;
  return 'is another file or device than before, or was changed';
}

function legStatus(
  { path, offsetBytes, offline }: LegDefinition,
  index: number,
  primary: boolean,
  cause: string | null,
): LegStatus {
  const isOffline = offline !== undefined;
  const letter = isOffline ? 'D' : cause === null ? 'A' : 'U';
  const errors = { readErrors: null, writeErrors: null, syncErrors: null, flushErrors: null };
  return {
    index,
    path,
    offsetBytes,
    primary,
    state: isOffline ? 'out' : LEG_STATE_OF_LETTER[letter],
    letter,
    ...errors,
    outOfSyncRegions: null,
    cause,
    connection: null,
  };
}

function logStatus({ log }: MirrorDefinition, isReadable: boolean): LogStatus {
  const letter = isReadable ? 'A' : 'U';
  const path = log.type === 'disk' ? log.path : etcdUriOf({ log });
  return { type: log.type, path, state: LOG_STATE_OF_LETTER[letter], letter, cause: null };
}

function healthOf(
  faults: readonly (string | null)[],
  primary: number | null,
  inSync: number | null,
  regionCount: number,
  mismatched: number | null,
): Health {
  const needed = primary === null ? faults : [faults[primary]];
  if (needed.every((fault) => fault !== null)) return 'failed';
  if (faults.some((fault) => fault !== null)) return 'degraded';
  if (inSync === null) return 'unknown';
  if (inSync < regionCount || (mismatched ?? 0) > 0) return 'degraded';
  return mismatched === null ? 'unknown' : 'ok';
}

function actionForLeg(name: string, { path, offline }: LegDefinition, leg: number): string {
  if (offline !== undefined) return `mirrorctl leg clear ${name} ${leg}`;
  return `restore ${path}; to replace it: mirrorctl leg replace ${name} ${leg} NEW`;
}

function attentionOf({
  definition,
  faults,
  stateFile,
  plan,
  check,
}: OfflineFacts): MirrorStatus['attention'] {
  // Nothing can be done about a leg without it.
  if (!stateFile.ok) return attentionTo(stateFile.error);
  const missing = faults.findIndex((fault) => fault !== null);
  const leg = definition.legs[missing];
  if (leg !== undefined) {
    const action = actionForLeg(definition.name, leg, missing);
    return { status: `leg ${leg.path} ${faults[missing]}`, action };
  }
  if (!plan.ok) return attentionTo(plan.error);
  const differing = countMismatched(check) ?? 0;
  if (differing > 0) return mismatchAttention(definition, differing, plan.value.sourcePath);
  if (check.error !== null) return attentionTo(check.error);
  if (plan.value.copyRegions === 0) return { status: '', action: '' };
  const { copyRegions, copyBytes, sourcePath, reason } = plan.value;
  const amount = `${formatRegions(copyRegions)} (${formatBytes(copyBytes)})`;
  if (definition.readOnly) {
    return {
      status: `read-only: ${amount} are out of sync and read from ${sourcePath} only: ${reason}`,
      action: `to copy them: mirrorctl activate ${definition.name} --read-write`,
    };
  }
  return {
    status: `the next activation copies ${amount} from ${sourcePath}: ${reason}`,
    action: `mirrorctl activate ${definition.name}`,
  };
}
