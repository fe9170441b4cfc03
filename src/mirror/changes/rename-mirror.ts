/**
 * Gives an inactive mirror another name:
 *
 *   NEW.renamed ─▶ copy records and log to NEW.* ─▶ OLD.json becomes NEW.json ─▶ write it ─▶ remove OLD.*
 *
 * The third step is one rename(2), so after a crash exactly one of the names is a mirror, and has all
 * files. Until the fourth, NEW.json contains the old name, and NEW.renamed is read in its place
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
import { readClients } from '../../state-dir/clients-file.ts';
import { findRenamed, readDefinition, writeDefinition } from '../../state-dir/definition-file.ts';
import { lockMirror, type MirrorLock } from '../../state-dir/mirror-lock.ts';
import { filePath, recordPaths, type StatePaths } from '../../state-dir/paths.ts';
import { moveSideFile } from '../../state-dir/side-file.ts';
import { findStateFile, writeStateFile } from '../../state-dir/state-file.ts';
import { copyFile, moveFile, removeFile, replaceFile } from '../../state-dir/write-file.ts';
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
  const hint = `stop them; if they ran on other hosts, then: rm ${quoted(filePath(paths, name, 'clients'))}`;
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

/** Copies have new times, so the state file records what those of the originals have shown. */
function copyCrashedState(paths: StatePaths, definition: MirrorDefinition, name: string): void {
  const stateFile = findStateFile(paths, definition);
  if (stateFile?.open !== true) return;
  const isCopy = isLogRestored({ definition, stateFile }) || undefined;
  writeStateFile(paths, name, { ...stateFile, isCopy });
}

function carryOut(paths: StatePaths, before: MirrorDefinition, after: MirrorDefinition): void {
  const filesOf = (name: string): string[] => [
    ...recordPaths(paths, name),
    ...(after.log === before.log ? [] : [filePath(paths, name, 'defaultLog')]),
  ];
  const [sources, targets] = [filesOf(before.name), filesOf(after.name)];
  const moved = new Map(MOVED.map((kind) => [filePath(paths, before.name, kind), kind]));
  // Completes an earlier rename that was interrupted.
  if (existsSync(filePath(paths, before.name, 'renamed'))) writeDefinition(paths, before);
  const copied = attempt(() => {
    replaceFile(filePath(paths, after.name, 'renamed'), JSON.stringify(after));
    for (const [index, target] of targets.entries()) {
      removeFile(target);
      const source = sources[index] ?? '';
      if (!moved.has(source) && existsSync(source)) copyFile(source, target);
    }
    copyCrashedState(paths, before, after.name);
  });
  if (!copied.ok) {
    for (const file of [...targets, filePath(paths, after.name, 'renamed')])
      attempt(() => removeFile(file));
    throw copied.error;
  }
  moveFile(filePath(paths, before.name, 'definition'), filePath(paths, after.name, 'definition'));
  writeDefinition(paths, after);
  for (const [file, kind] of moved) {
    if (lstatSync(file, { throwIfNoEntry: false }))
      attempt(() => moveSideFile(file, filePath(paths, after.name, kind)));
  }
  for (const file of sources) removeFile(file);
}
