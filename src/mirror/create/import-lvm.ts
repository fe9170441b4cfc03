/**
 * Defines a mirror on the physical volumes of an LVM mirror, using LVM's metadata. The volumes are
 * only read; the log is copied to the state directory.
 */

import { rmSync } from 'node:fs';
import path from 'node:path';
import { MirrorError } from '../../core/errors.ts';
import { byteCount } from '../../core/units.ts';
import type { LvmVolumeGroup } from '../../forensics/foreign/lvm-metadata.ts';
import {
  chooseLvmMirror,
  importedLogBytes,
  type LvmImport,
  mergedLog,
  planLvmImport,
} from '../../forensics/foreign/lvm-mirrors.ts';
import { type LvmEvidence, readLvm } from '../../forensics/foreign/lvm-volume.ts';
import { writeNewFile } from '../../io/open/create-files.ts';
import { openReadOnly } from '../../io/open/read-only-file.ts';
import type { LegDefinition } from '../../schema/definition.ts';
import { filePath, makeDirectory, type StatePaths } from '../../state-dir/paths.ts';
import { whileNew, writeNewMirror } from './create-mirror.ts';
import { explainMdMember } from './md-member.ts';
import { type NewMirror, planMirror } from './plan-mirror.ts';

export interface PlannedLvmImport {
  readonly group: LvmVolumeGroup;
  readonly plan: LvmImport;
  readonly warnings: readonly string[];
  apply(paths: StatePaths, name: string): Promise<NewMirror>;
}

/** `volumes`: paths, from `cwd`. `lv`: the logical volume; null: the only mirror. */
export function prepareLvmImport(
  volumes: readonly string[],
  lv: string | null,
  cwd: string,
  readOnly: boolean,
): PlannedLvmImport {
  const { group, isCurrent, damagedSeqno, paths: files } = readVolumes(cwd, volumes);
  const mirror = chooseLvmMirror(group, lv);
  if (!mirror.ok) throw mirror.error;
  const planned = planLvmImport(group, mirror.value, files);
  if (!planned.ok) throw planned.error;
  const plan = planned.value;
  const damage = describeDamage(plan, damagedSeqno);
  if (damage.length > 0 && !readOnly) {
    const hint =
      'omit --read-write and look at the data; activate --read-write allows writes later';
    throw new MirrorError('LVM_UNMAPPABLE', damage.join('; '), {}, hint);
  }
  const log = readLog(plan);
  return {
    group,
    plan,
    warnings: [...damage, ...warningsOf(plan, isCurrent)],
    apply: (paths, name) => whileNew(paths, name, () => define(paths, name, plan, log, readOnly)),
  };
}

/** Returns the newest metadata of the volumes, and the file of each physical volume. */
function readVolumes(cwd: string, words: readonly string[]) {
  const volumes = words.map((word) => readVolume(cwd, word));
  const groups = volumes.flatMap(({ group, isCurrent, damagedSeqno }) =>
    group ? [{ group, isCurrent, isIntact: isCurrent && damagedSeqno === null }] : [],
  );
  const [newest, ...others] = groups.sort(
    (one, other) =>
      other.group.seqno - one.group.seqno || Number(other.isIntact) - Number(one.isIntact),
  );
  // A volume need not have metadata of its own (pvcreate --metadatacopies 0).
  const unknown = volumes.find(({ group, pvId }) => {
    return group === null && !newest?.group.physicalVolumes.some(({ id }) => id === pvId);
  });
  if (unknown !== undefined) throw noMetadata(unknown.word);
  const stranger = others.find(({ group }) => group.id !== newest?.group.id);
  if (newest === undefined || stranger !== undefined) {
    const names = `${newest?.group.name}, ${stranger?.group.name}`;
    const message = `the physical volumes belong to different volume groups: ${names}`;
    throw new MirrorError('LVM_UNMAPPABLE', message, {}, 'give the physical volumes of one group');
  }
  const paths = new Map<string, string>();
  for (const { name, id } of newest.group.physicalVolumes) {
    const [file, copy] = new Set(volumes.filter(({ pvId }) => pvId === id).map(({ file }) => file));
    if (copy !== undefined) {
      const message = `${file} and ${copy} are the same physical volume`;
      throw new MirrorError('LVM_UNMAPPABLE', message, {}, 'give only the newer one');
    }
    if (file !== undefined) paths.set(name, file);
  }
  // Damage does no harm if another volume has an intact copy of that version, or of a later one.
  const harmfulFrom = newest.group.seqno + (newest.isIntact ? 1 : 0);
  const damaged = volumes.find(({ damagedSeqno }) => (damagedSeqno ?? -1) >= harmfulFrom);
  return { ...newest, damagedSeqno: damaged?.damagedSeqno ?? null, paths };
}

function readVolume(cwd: string, word: string): LvmEvidence & { word: string; file: string } {
  const file = openReadOnly(path.resolve(cwd, word));
  try {
    const lvm = readLvm(file);
    if (lvm === null) throw explainMdMember(file.path, noMetadata(word));
    return { ...lvm, word, file: file.path };
  } finally {
    file.close();
  }
}

function noMetadata(word: string): MirrorError {
  const hint =
    'give complete physical volumes or images of them, and omit those that are destroyed';
  return new MirrorError('LVM_NOT_FOUND', `${word} has no readable LVM metadata`, {}, hint);
}

/** Returns null for a core log. */
function readLog(plan: LvmImport): Uint8Array | null {
  const copies = plan.logs.map(({ path: file, offsetBytes }) => {
    const volume = openReadOnly(file);
    try {
      return volume.read(offsetBytes, importedLogBytes(plan));
    } finally {
      volume.close();
    }
  });
  if (copies.length === 0) return null;
  const cut = copies.some((copy) => copy.length < importedLogBytes(plan));
  if (cut)
    throw new MirrorError(
      'LOG_TRUNCATED',
      'the physical volume ends within the log',
      {},
      'give an image of the complete physical volume',
    );
  const merged = mergedLog(plan, copies);
  if (!merged.ok) throw merged.error;
  return merged.value;
}

async function define(
  paths: StatePaths,
  name: string,
  plan: LvmImport,
  log: Uint8Array | null,
  readOnly: boolean,
): Promise<NewMirror> {
  const file = filePath(paths, name, 'defaultLog');
  makeDirectory(paths.stateDir);
  if (log !== null) writeNewFile({ cwd: paths.stateDir }, file, log);
  try {
    const options = createOptionsOf(paths, name, plan, log === null ? null : file);
    const mirror = await planMirror(paths, { ...options, readOnly });
    writeNewMirror(paths, mirror.definition);
    return mirror;
  } catch (error) {
    if (log !== null) rmSync(file, { force: true });
    throw error;
  }
}

/** A missing leg gets a path that does not exist: its old device name may be another disk now. */
function legsOf({ stateDir }: StatePaths, name: string, { legs }: LvmImport): LegDefinition[] {
  return legs.map((leg, index) => ({
    path: leg.path ?? path.join(stateDir, `${name}.missing-leg-${index}`),
    offsetBytes: byteCount(leg.offsetBytes),
    ...(leg.state === 'good' ? {} : { stage: 'joining' }),
  }));
}

function createOptionsOf(paths: StatePaths, name: string, plan: LvmImport, log: string | null) {
  const { geometry, source } = plan;
  return {
    ...{ name, labels: null },
    legs: legsOf(paths, name, plan),
    sizeBytes: geometry.sizeBytes,
    isTable: true,
    regionSizeBytes: geometry.regionBytes,
    log: log === null ? ({ type: 'core' } as const) : ({ type: 'disk', path: log } as const),
    ...{ syncIntent: null, logIntent: null, handleErrors: true, source },
    ...{ holdOnFailure: false, onLogFailure: 'core' as const },
    readPolicy: 'queue' as const,
  };
}

function describeDamage(
  { mirror, legs, logs, source }: LvmImport,
  damagedSeqno: number | null,
): string[] {
  const damage = legs.flatMap((leg, index) => {
    if (leg.state === 'missing') return [`leg ${index} is missing: ${leg.reason}`];
    return leg.state === 'failed' ? [`LVM recorded leg ${index} as failed, so it is not read`] : [];
  });
  if (damagedSeqno !== null) {
    damage.unshift(
      `version ${damagedSeqno} of LVM’s metadata is damaged, so a leg may have failed or lie elsewhere`,
    );
  }
  if (source > 0) {
    damage.push(`leg ${source} is the source; it lacks data if LVM had not finished copying to it`);
  }
  if (mirror.log !== null && logs.length === 0) {
    damage.push('the log is missing or has failed, so it is unknown which regions differ');
  }
  return damage;
}

function warningsOf({ mirror }: LvmImport, isCurrent: boolean): string[] {
  return [
    ...(isCurrent
      ? []
      : ['LVM’s current metadata is unreadable; the newest readable version is used']),
    ...(mirror.log !== null ? [] : ['LVM used a core log, so it is unknown which regions differ']),
    ...(mirror.notSynced
      ? ['LVM never synchronized the legs (--nosync), so any region may differ']
      : []),
  ];
}
