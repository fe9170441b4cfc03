/**
 * Gives an inactive mirror another name:
 *
 *   record of NEW ─▶ copy other files and log to NEW.* ─▶ OLD.json becomes NEW.json ─▶ write it ─▶ remove OLD.*
 *
 * The third step is one rename(2), so after a crash exactly one of the names is a mirror, and has all
 * files. Until the fourth, NEW.json contains the old name, and the record is read in its place
 * (state-dir/definition-file.ts). Links instead of copies would let a later mirror of the other name write
 * to the files of this one. Legs are recognized by uuids; their labels get the name at the next
 * activation.
 *
 * Checksums and eras are moved after the fourth step, because a copy would fill holes, and is not
 * believed after a crash. A crash before that costs only them.
 */
import { existsSync, lstatSync } from 'node:fs';
import { attempt, MirrorError } from '../../core/errors.ts';
import { quoted } from '../../core/printable.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { readCheckFile } from '../../state-dir/check-file.ts';
import { clientsPath, readClients } from '../../state-dir/clients-file.ts';
import { findRenamed, readDefinition } from '../../state-dir/definition-file.ts';
import { lockMirror, type MirrorLock } from '../../state-dir/mirror-lock.ts';
import type { MirrorRecord } from '../../state-dir/mirror-record.ts';
import { filePath, recordPaths, type StatePaths } from '../../state-dir/paths.ts';
import { publishDefinition, startRecord } from '../../state-dir/record-file.ts';
import { moveSideFile } from '../../state-dir/side-file.ts';
import { readStateFile } from '../../state-dir/state-file.ts';
import { copyFile, moveFile, removeFile } from '../../state-dir/write-file.ts';
import { isLogRestored } from '../../store/files/restored-log.ts';
import { refuseExisting } from '../create/create-mirror.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { lockSettings } from '../settings/change-settings.ts';
import { refuseAttached } from './remove-mirror.ts';

const MOVED = ['sums', 'changes', 'mkfs'] as const;

/** Throws USAGE, NAME_MALFORMED, MIRROR_EXISTS, MIRROR_ACTIVE, MIRROR_BUSY or CANNOT_CREATE. */
export async function renameMirror(
  mirror: MirrorAccess,
  newName: string,
  dryRun: boolean,
): Promise<void> {
  const { paths, name } = mirror;
  if ((await mirror.store()).shared !== null) {
    const message = `${name} cannot be renamed: etcd, the other machines and the servers of its legs know it by that name`;
    const hint = 'keep the name, or remove the mirror and create another one on its legs';
    throw new MirrorError('USAGE', message, { mirror: name }, hint);
  }
  if (newName === name) return;
  refuseExisting(paths, newName);
  const locks: MirrorLock[] = [];
  try {
    locks.push(await lockSettings(mirror));
    for (const one of [name, newName]) locks.push(lockMirror(paths, one, 'change'));
    refuseExisting(paths, newName);
    refuseAttached(paths, name);
    refuseClients(paths, name);
    const definition = readDefinition(paths, name);
    const renamed = withName(paths, definition, newName);
    if (!dryRun) carryOut(paths, definition, renamed);
  } finally {
    for (const lock of locks) lock.release();
  }
}

/** They would wait for a socket and an export that do not return, or not as they were. */
export function refuseClients(paths: StatePaths, name: string): void {
  if (readClients(paths, name) === null) return;
  const message = `clients may still wait for ${name}`;
  const hint = `stop them; if they ran on other hosts, then: rm ${quoted(clientsPath(paths, name))}`;
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
}

/** A log file in the default place moves, because a new mirror of the old name would use that file. */
function withName(paths: StatePaths, definition: MirrorDefinition, name: string): MirrorDefinition {
  const { log, uuid } = definition;
  const own = filePath(paths, definition.name, 'defaultLog');
  const isFile = lstatSync(own, { throwIfNoEntry: false })?.isFile() !== false;
  if (log.type !== 'disk' || log.path !== own || !isFile) return { ...definition, name };
  const path = filePath(paths, name, 'defaultLog');
  if (existsSync(path) && findRenamed(paths, name)?.uuid !== uuid) {
    const hint = `use another name, or move ${quoted(path)} away`;
    throw new MirrorError('CANNOT_CREATE', `the log cannot move: ${path} exists`, { path }, hint);
  }
  return { ...definition, name, log: { ...log, path } };
}

/** Copies have new times, so the state records what those of the originals have shown. */
function renameRecord(
  paths: StatePaths,
  before: MirrorDefinition,
  after: MirrorDefinition,
): MirrorRecord {
  const read = readStateFile(paths, before);
  if (!read.ok) throw read.error;
  const isCopy = isLogRestored({ definition: before, stateFile: read.value }) || undefined;
  const check = readCheckFile(paths, before).report;
  return { definition: after, stateFile: read.value && { ...read.value, isCopy }, check };
}

function carryOut(paths: StatePaths, before: MirrorDefinition, after: MirrorDefinition): void {
  const filesOf = (name: string): string[] => [
    ...recordPaths(paths, name),
    ...(after.log === before.log ? [] : [filePath(paths, name, 'defaultLog')]),
  ];
  const [sources, targets] = [filesOf(before.name), filesOf(after.name)];
  const moved = new Map(MOVED.map((kind) => [filePath(paths, before.name, kind), kind]));
  const record = renameRecord(paths, before, after);
  // Completes an earlier rename that was interrupted.
  publishDefinition(paths, before);
  const copied = attempt(() => {
    startRecord(paths, record);
    for (const [index, target] of targets.entries()) {
      if (target === filePath(paths, after.name, 'stateFile')) continue;
      removeFile(target);
      const source = sources[index] ?? '';
      if (!moved.has(source) && existsSync(source)) copyFile(source, target);
    }
  });
  if (!copied.ok) {
    for (const file of targets) attempt(() => removeFile(file));
    throw copied.error;
  }
  moveFile(filePath(paths, before.name, 'definition'), filePath(paths, after.name, 'definition'));
  publishDefinition(paths, after);
  for (const [file, kind] of moved) {
    if (lstatSync(file, { throwIfNoEntry: false }))
      attempt(() => moveSideFile(file, filePath(paths, after.name, kind)));
  }
  for (const file of sources) removeFile(file);
}
