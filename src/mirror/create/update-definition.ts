/**
 * Replaces the definition of a mirror that is older than its legs: the system was restored from a
 * snapshot, or another machine has served the mirror. What the administrator has chosen stays. What
 * describes the data starts anew, because an old log would omit newer writes. The checksums stay, as outdated ones.
 *
 *   clients and backups told ─▶ state file removed ─▶ log, records, definition ─▶ state file
 *
 * A mirror that has run is not activated without its state file, and any label is newer than none. So an
 * update that is interrupted serves nothing, and can be repeated.
 */

import { existsSync } from 'node:fs';
import path from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { command, formatStep, step } from '../../core/advice.ts';
import { attempt, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import { KnownClients } from '../../daemon/known-clients.ts';
import { isLongGone } from '../../engine/activation/label-order.ts';
import { adjustReadPolicy } from '../../engine/changes/change-rules.ts';
import { brokenBy } from '../../engine/changes/last-backup.ts';
import { createFiles } from '../../io/open/create-files.ts';
import { openReadOnly } from '../../io/open/read-only-file.ts';
import { agreeToLose } from '../../legs/examine-legs.ts';
import { overlaps, rangesInUse, type UsedRange } from '../../legs/identity/legs-in-use.ts';
import { beginsAsLog } from '../../legs/identity/log-place.ts';
import { findLegsOf } from '../../legs/identity/newer-legs.ts';
import type { LabelledLeg } from '../../legs/scan-storage.ts';
import type { LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import { formatPlace, isSameLeg } from '../../schema/definition.ts';
import type { LegLabel } from '../../schema/leg-label.ts';
import { descendsFrom, describeGeneration } from '../../schema/lineage.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import {
  describeRestored,
  findProtections,
  hasDamageRecord,
  mayBeRollingBack,
} from '../../schema/settings/protections.ts';
import { overlay, type SettingPair } from '../../schema/settings/setting-rules.ts';
import { NO_TROUBLE, type StoredIncident } from '../../schema/trouble-record.ts';
import { findDefinition } from '../../state-dir/definition-file.ts';
import { BackupFile, TROUBLE } from '../../state-dir/health-file.ts';
import { findDaemon, lockMirror, type MirrorLock } from '../../state-dir/mirror-lock.ts';
import { withState } from '../../state-dir/mirror-record.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { commitRecord, startRecord } from '../../state-dir/record-file.ts';
import { findRollback, rollbackRecord } from '../../state-dir/rollback-file.ts';
import { readStoredSettings, writeSettings } from '../../state-dir/settings-file.ts';
import { readSignatures, writeSignatures } from '../../state-dir/signatures-file.ts';
import { readStateFile } from '../../state-dir/state-file.ts';
import { removeFile } from '../../state-dir/write-file.ts';
import { type PlannedCreation, refuseExisting, writeNewLog } from './create-mirror.ts';
import { type CreateOptions, newLogFile } from './plan-mirror.ts';
import { recordCrash } from './record-crash.ts';

/** What the state directory has of a mirror. */
export interface StoredMirror {
  readonly definition: MirrorDefinition;
  readonly stateFile: StateFile | null;
  readonly settings: readonly SettingPair[];
}

/** Null: there is no mirror of this name. Throws a `FileError`. */
export function readStoredMirror(paths: StatePaths, name: string): StoredMirror | null {
  const definition = findDefinition(paths, name);
  if (definition === null) return null;
  if (definition.log.type === 'etcd') refuseExisting(paths, name);
  const read = readStateFile(paths, definition);
  if (!read.ok) throw read.error;
  return { definition, stateFile: read.value, settings: readStoredSettings(paths, definition) };
}

export function isRecorded(stored: StoredMirror | null, label: LegLabel): boolean {
  const stateFile = stored?.stateFile ?? null;
  return stateFile === null ? label.generation === 0 : descendsFrom(stateFile, label);
}

/** Throws MIRROR_EXISTS unless one of the `sides` (label-order.ts) can replace what is stored. */
export function refuseUpdate(
  paths: StatePaths,
  stored: StoredMirror,
  sides: readonly LegLabel[],
): void {
  const { name, uuid } = stored.definition;
  const facts = { mirror: name, path: filePath(paths, name, 'definition') };
  if (sides.some(({ mirror }) => mirror !== uuid)) {
    const message = `mirror ${name} already exists, and these legs belong to another mirror`;
    const hint = [
      step('use another name'),
      step('to see the legs of the existing one: ', command`mirrorctl status ${name}`),
      step('to remove it: ', command`mirrorctl remove ${name}`),
    ];
    throw new MirrorError('MIRROR_EXISTS', message, facts, hint);
  }
  if (findDaemon(paths, name) !== null) {
    const message = `mirror ${name} already exists, and is active`;
    const hint = [step('if other legs are newer, first: ', commandTo.deactivate(name))];
    throw new MirrorError('MIRROR_EXISTS', message, facts, hint);
  }
  if (!sides.every((side) => isRecorded(stored, side))) return;
  const message = `mirror ${name} already exists, and is not older than these legs`;
  const hint = [
    step('to use it: ', commandTo.activate(name)),
    step('to look for newer legs: ', command`mirrorctl scan`),
  ];
  throw new MirrorError('MIRROR_EXISTS', message, facts, hint);
}

/** The options of an import, with the policies and the place of the log that the mirror has. */
export function withStoredChoices(
  paths: StatePaths,
  { definition }: StoredMirror,
  options: CreateOptions,
): CreateOptions {
  const { log, handleErrors, holdOnFailure, onLogFailure, readOnly } = definition;
  const readPolicy = adjustReadPolicy(definition, options.legs);
  const policies = { handleErrors, holdOnFailure, onLogFailure, readOnly, readPolicy };
  const updated = { ...options, ...policies, isUpdate: true };
  if (log.type !== 'disk') return { ...updated, log, logIntent: null };
  const sizeBytes = options.sizeBytes ?? definition.sizeBytes;
  const regionSizeBytes = options.regionSizeBytes ?? definition.regionSizeBytes;
  const needed = newLogFile(log.path, { ...definition, sizeBytes, regionSizeBytes }).sizeBytes;
  const place = findPlaceOfLog(paths, definition.name, log, needed);
  if (place === 'reused') return { ...updated, log };
  const file = place === 'made' ? log.path : null;
  return { ...updated, log: { type: 'disk', path: file }, logContent: new Uint8Array(needed) };
}

/** The old path of the log may lead to other data now, which must not be overwritten. */
function findPlaceOfLog(
  paths: StatePaths,
  name: string,
  log: { readonly path: string; readonly ours: boolean },
  neededBytes: number,
): 'made' | 'reused' | 'lost' {
  const range: UsedRange = { role: 'log', path: log.path, offsetBytes: 0, lengthBytes: Infinity };
  const isTaken = rangesInUse(paths).some(
    (other) => other.mirror.name !== name && overlaps(range, other),
  );
  if (isTaken) return 'lost';
  if (!existsSync(log.path))
    return log.ours && existsSync(path.dirname(log.path)) ? 'made' : 'lost';
  const sizeBytes = attempt(() => measureLog(log.path));
  if (!sizeBytes.ok || sizeBytes.value === null) return 'lost';
  if (log.ours) return 'made';
  return sizeBytes.value >= neededBytes ? 'reused' : 'lost';
}

/** Null: it holds something else. An update that was interrupted may have left an empty file. */
function measureLog(place: string): number | null {
  const file = openReadOnly(place);
  try {
    const start = file.read(0, Math.min(SECTOR_BYTES, file.sizeBytes));
    return start.length === 0 || beginsAsLog(start) ? file.sizeBytes : null;
  } finally {
    file.close();
  }
}

/** What the labels of the given legs say. */
export interface ImportedFacts {
  readonly newest: LegLabel;
  /** This machine has served the leg with that label. */
  readonly isFailover?: boolean;
  /** Another machine has used the leg since, so the old record of damage no longer holds. */
  readonly isHandedBack?: boolean;
  readonly settings: readonly SettingPair[];
  readonly incidents: readonly StoredIncident[];
}

/** How an import gets into the state directory. */
export interface PlannedStorage {
  readonly definition: MirrorDefinition;
  /** Sentences without full stop. */
  readonly questions: readonly string[];
  readonly notes: readonly string[];
  /** `writeRecords` runs before the mirror can be activated. Throws MIRROR_BUSY or STATE_WRITE_FAILED. */
  apply(writeRecords: () => void): Promise<void>;
}

/** Changes nothing. `planned`: the mirror as it would be imported with `withStoredChoices`. */
export async function prepareUpdate(
  paths: StatePaths,
  stored: StoredMirror,
  planned: PlannedCreation,
  imported: ImportedFacts,
): Promise<PlannedStorage> {
  const definition = updatedDefinition(stored.definition, planned);
  const { name, log } = definition;
  const settings = overlay(stored.settings, imported.settings);
  const on = findProtections(settings, definition);
  const incidents = imported.incidents.filter((one) => !on.includes(one.path ?? ''));
  const clients = new KnownClients(paths, definition, false, 'written');
  const apply = async (writeRecords: () => void): Promise<void> =>
    whileUnchanged(paths, stored, () => {
      clients.commit();
      if (hasLegLeftBehind(stored, found)) recordCrash(paths, stored.definition);
      new BackupFile(paths, name).storeLine(brokenBy('the mirror was imported again'));
      // Without a state, the mirror cannot be activated until the last commit.
      startRecord(paths, {
        definition: { ...definition, hasRun: true },
        stateFile: null,
        check: null,
      });
      for (const file of planned.makes) removeFile(file.path);
      createFiles(planned.makes, () => writeNewLog(definition, planned.makes));
      writeRecords();
      carryRecords(paths, definition, imported.newest, incidents);
      writeSettings(paths, definition, settings);
      commitRecord(paths, definition, (one) => withState(one, definition, planned.input.stateFile));
    });
  const oldLog = stored.definition.log;
  const hasMovedLog = log.type === 'disk' && oldLog.type === 'disk' && oldLog.path !== log.path;
  const found = await findOldAndGivenLegs(stored, definition.legs);
  return {
    definition,
    questions: [
      ...describeOmitted(found, imported.newest),
      ...describeForgotten(paths, stored, imported),
      ...(clients.question === null ? [] : [clients.question]),
    ],
    notes: [
      `this brings the definition of ${name} up to date; its settings and checksums stay, and its log and record of changes start anew`,
      ...describeDropped(stored, definition.legs, found),
      ...(hasMovedLog ? [`${oldLog.path} cannot be used as the log any more`] : []),
      ...describeRestored(
        imported.settings.filter(
          (pair) => !stored.settings.some((old) => isDeepStrictEqual(old, pair)),
        ),
      ),
      ...incidents.map(({ text }) => text),
      ...clients.refusals.map(({ text }) => text),
    ],
    apply,
  };
}

function findOldAndGivenLegs(
  { definition, stateFile }: StoredMirror,
  given: MirrorDefinition['legs'],
): Promise<readonly LabelledLeg[]> {
  const omitted = definition.legs.filter((leg) => !given.some((one) => isSameLeg(one, leg)));
  return findLegsOf(definition, stateFile, [...given, ...omitted]);
}

/**
 * True in a failback. If all legs are newer than the record, that may be a snapshot of a running
 * system, which only looks like a crash.
 */
function hasLegLeftBehind(stored: StoredMirror, found: readonly LabelledLeg[]): boolean {
  const newer = found.filter(({ label }) => !isRecorded(stored, label));
  const legs = stored.stateFile?.legs ?? [];
  return legs.some(({ uuid }) => !newer.some(({ label }) => label.leg === uuid));
}

function updatedDefinition(old: MirrorDefinition, planned: PlannedCreation): MirrorDefinition {
  const definition = agreeToLose(planned.definition, planned.losses);
  const { legs, log, sizeBytes: lengthBytes } = definition;
  const rangeOf = (place: LegPlace): UsedRange => ({ ...place, role: 'leg', lengthBytes });
  const spares = (old.spares ?? []).filter((spare) =>
    legs.every((leg) => !overlaps(rangeOf(spare), rangeOf(leg))),
  );
  const isSameLog = log.type === 'disk' && old.log.type === 'disk' && log.path === old.log.path;
  return {
    ...definition,
    ...(spares.length > 0 && { spares }),
    log: isSameLog ? old.log : log,
    hasRun: true,
  };
}

function whileUnchanged(paths: StatePaths, stored: StoredMirror, change: () => void): void {
  const { name } = stored.definition;
  const locks: MirrorLock[] = [];
  try {
    locks.push(lockMirror(paths, name, 'set'));
    locks.push(lockMirror(paths, name, 'change'));
    if (!isDeepStrictEqual(readStoredMirror(paths, name), stored)) {
      const message = `${name} has changed meanwhile`;
      throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, 'repeat the command');
    }
    change();
  } finally {
    for (const lock of locks) lock.release();
  }
}

/** Keeps of the other records only what still holds. */
function carryRecords(
  paths: StatePaths,
  definition: MirrorDefinition,
  newest: LegLabel,
  incidents: readonly StoredIncident[],
): void {
  const { name, uuid, spares = [] } = definition;
  removeFile(filePath(paths, name, 'absences'));
  if (!mayBeRollingBack(newest.protections)) rollbackRecord.remove(paths, name);
  // An activation that has labelled the legs has removed their signatures.
  const signatures = readSignatures(paths, definition).filter(({ leg }) =>
    spares.some((spare) => formatPlace(spare) === formatPlace(leg)),
  );
  writeSignatures(paths, definition, signatures);
  TROUBLE.write(paths, name, { ...NO_TROUBLE, uuid, incidents });
}

/** The administrator may have named old legs or copies, while the mirror has gone on with others. */
function describeOmitted(found: readonly LabelledLeg[], newest: LegLabel): string[] {
  return found
    .filter(({ label }) => !descendsFrom(newest, label) && !isLongGone(label, newest))
    .map((leg) => `${formatPlace(leg)} is not given, but may have writes that these legs lack`);
}

/** Names each leg of the old definition that the new one lacks, under whatever path it is now. */
function describeDropped(
  { definition: { name, legs }, stateFile }: StoredMirror,
  given: readonly LegPlace[],
  found: readonly LabelledLeg[],
): string[] {
  const kept = given.map(formatPlace);
  return legs.flatMap((leg, index) => {
    const uuid = stateFile?.legs[index]?.uuid;
    const places = found.filter(({ label }) => label.leg === uuid).map(formatPlace);
    const [place] = places;
    const isKept = (place === undefined ? [formatPlace(leg)] : places).some((one) =>
      kept.includes(one),
    );
    if (isKept) return [];
    // Without its label, the old path may lead to another disk.
    const add =
      place === undefined
        ? step('to add a leg: ', commandTo.add(name))
        : step(
            'to add it again, which overwrites it: ',
            command`mirrorctl leg add ${name} ${place}`,
          );
    return `${place ?? formatPlace(leg)} is not given, so it is no longer a leg of ${name}; ${formatStep(add)}`;
  });
}

/** What only the old state directory knows. */
function describeForgotten(
  paths: StatePaths,
  { definition: { name }, stateFile }: StoredMirror,
  { newest, isFailover, isHandedBack }: ImportedFacts,
): string[] {
  const sentences: string[] = [];
  // A label names only a few activations, so this is no proof of a fork. The last failover may be long ago.
  if (stateFile !== null && !isFailover && !descendsFrom(newest, stateFile)) {
    sentences.push(
      `the labels do not show that the legs continue ${describeGeneration(stateFile)} of this machine; if they were used apart from it, its last writes are lost`,
    );
  }
  if (stateFile !== null && !isHandedBack && hasDamageRecord(stateFile)) {
    sentences.push(
      `the old record of damaged or lost bytes is dropped; to see it first: mirrorctl status ${name}`,
    );
  }
  if (findRollback(paths, name) !== null) {
    const outcome = mayBeRollingBack(newest.protections)
      ? 'it must be repeated before the data is served'
      : 'by the labels it has ended since, so the data is served as it is';
    sentences.push(`the rollback of ${name} was not complete here; ${outcome}`);
  }
  return sentences;
}
