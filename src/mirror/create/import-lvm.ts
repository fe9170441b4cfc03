/**
 * Defines a mirror on the physical volumes of an LVM mirror, using LVM's metadata. The volumes are
 * only read; the log is copied to the state directory.
 */

import { rmSync } from 'node:fs';
import path from 'node:path';
import type { LvmVolumeGroup } from '../../dirty-log/foreign/lvm-metadata.ts';
import type { LvmImport } from '../../dirty-log/foreign/lvm-mirrors.ts';
import {
  chooseLvmMirror,
  importedLogBytes,
  mergedLog,
  planLvmImport,
} from '../../dirty-log/foreign/lvm-mirrors.ts';
import { readLvm } from '../../dirty-log/foreign/lvm-volume.ts';
import { MirrorError } from '../../errors.ts';
import { writeDefinition } from '../../state/definition-file.ts';
import type { StatePaths } from '../../state/paths.ts';
import { defaultLogPath, makeDirectory } from '../../state/paths.ts';
import { openReadOnly } from '../../storage/open/read-only-file.ts';
import { writeNewFile } from '../../storage/open/write-new-file.ts';
import { byteCount } from '../../units.ts';
import { whileNew } from './create-mirror.ts';
import type { NewMirror } from './plan-mirror.ts';
import { planMirror } from './plan-mirror.ts';

export interface PlannedLvmImport {
  readonly group: LvmVolumeGroup;
  readonly plan: LvmImport;
  readonly warnings: readonly string[];
  apply(paths: StatePaths, name: string, readOnly: boolean): Promise<NewMirror>;
}

/** `volumes`: paths, from `cwd`. `lv`: the logical volume; null: the only mirror. */
export function prepareLvmImport(
  volumes: readonly string[],
  lv: string | null,
  cwd: string,
): PlannedLvmImport {
  const { group, isCurrent, paths: files } = readVolumes(cwd, volumes);
  const mirror = chooseLvmMirror(group, lv);
  if (!mirror.ok) throw mirror.error;
  const planned = planLvmImport(group, mirror.value, files);
  if (!planned.ok) throw planned.error;
  const plan = planned.value;
  const log = readLog(plan);
  return {
    group,
    plan,
    warnings: warningsOf(plan, isCurrent),
    apply: (paths, name, readOnly) =>
      whileNew(paths, name, () => define(paths, name, plan, log, readOnly)),
  };
}

/** Returns the newest metadata of the volumes, and the file of each physical volume. */
function readVolumes(cwd: string, words: readonly string[]) {
  const ids = new Map<string, string>();
  const groups: { readonly group: LvmVolumeGroup; readonly isCurrent: boolean }[] = [];
  for (const word of words) {
    const file = openReadOnly(path.resolve(cwd, word));
    try {
      const lvm = readLvm(file);
      if (lvm?.group == null) {
        throw new MirrorError(
          'LVM_NOT_FOUND',
          `${word} has no readable LVM metadata`,
          {},
          'give complete physical volumes or images of them',
        );
      }
      groups.push({ group: lvm.group, isCurrent: lvm.isCurrent });
      ids.set(lvm.pvId, file.path);
    } finally {
      file.close();
    }
  }
  const [newest, ...others] = groups.sort((one, other) => other.group.seqno - one.group.seqno);
  const stranger = others.find(({ group }) => group.id !== newest?.group.id);
  if (newest === undefined || stranger !== undefined) {
    const names = `${newest?.group.name}, ${stranger?.group.name}`;
    const message = `the physical volumes belong to different volume groups: ${names}`;
    throw new MirrorError('LVM_UNMAPPABLE', message, {}, 'give the physical volumes of one group');
  }
  const paths = new Map<string, string>();
  for (const { name, id } of newest.group.physicalVolumes) {
    const file = ids.get(id);
    if (file !== undefined) paths.set(name, file);
  }
  return { ...newest, paths };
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
  const file = defaultLogPath(paths, name);
  makeDirectory(paths.stateDir);
  if (log !== null) writeNewFile({ cwd: paths.stateDir }, file, log);
  try {
    const options = createOptionsOf(name, plan, log === null ? null : file);
    const mirror = await planMirror(paths, { ...options, readOnly });
    writeDefinition(paths, mirror.definition);
    return mirror;
  } catch (error) {
    if (log !== null) rmSync(file, { force: true });
    throw error;
  }
}

function createOptionsOf(name: string, { geometry, legs }: LvmImport, log: string | null) {
  return {
    ...{ name, labels: null },
    legs: legs.map((leg) => ({ path: leg.path, offsetBytes: byteCount(leg.offsetBytes) })),
    sizeBytes: geometry.sizeBytes,
    isTable: true,
    regionSizeBytes: geometry.regionBytes,
    log: log === null ? ({ type: 'core' } as const) : ({ type: 'disk', path: log } as const),
    ...{ syncIntent: null, logIntent: null, handleErrors: true, source: 0 },
    ...{ holdOnFailure: false, onLogFailure: 'core' as const },
    readPolicy: 'queue' as const,
  };
}

function warningsOf({ mirror, logs }: LvmImport, isCurrent: boolean): string[] {
  return [
    ...(isCurrent
      ? []
      : ['LVM’s current metadata is unreadable; the newest readable version is used']),
    ...(logs.length > 0 ? [] : ['LVM used a core log, so it is unknown which regions differ']),
    ...(mirror.notSynced
      ? ['LVM never synchronized the legs (--nosync), so any region may differ']
      : []),
  ];
}
