/**
 * Finds the mirrors of a state directory, and reads and writes the definitions in their records.
 *
 * An invalid NAME.json is reported with the key and is never overwritten, because it may be the only file that
 * says where the legs are.
 */

import { readdirSync } from 'node:fs';
import { command, step } from '../core/advice.ts';
import { attempt, MirrorError, tryOrNull } from '../core/errors.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { findConversion, unfinishedError } from './conversion-file.ts';
import { definitionReader } from './definition-reader.ts';
import { cannotRead } from './file-errors.ts';
import { readJsonFile } from './json-file.ts';
import { withDefinition } from './mirror-record.ts';
import { checkMirrorName, filePath, nameOfDefinition, type StatePaths } from './paths.ts';
import { commitRecord, findRecord, publishDefinition } from './record-file.ts';

/** The names of all mirrors, sorted. Empty if the state directory does not exist. */
export function listMirrors({ stateDir }: StatePaths): readonly string[] {
  try {
    return readdirSync(stateDir)
      .flatMap((file) => nameOfDefinition(file) ?? [])
      .sort();
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw cannotRead(stateDir, cause);
  }
}

/** Throws MIRROR_UNKNOWN or REGISTRY_INVALID. */
export function readDefinition(paths: StatePaths, name: string): MirrorDefinition {
  const definition = findDefinition(paths, name);
  if (definition !== null) return definition;
  const known = listMirrors(paths);
  const hint =
    known.length === 0
      ? [
          step('to find the legs of an existing one: ', command`mirrorctl scan`),
          step('to create one: ', command`mirrorctl create ${name} LEG LEG`),
        ]
      : `existing mirrors: ${known.slice(0, KNOWN_SHOWN_MAX).join(', ')}`;
  const message = `no mirror ${name} in ${paths.stateDir}`;
  throw new MirrorError(
    'MIRROR_UNKNOWN',
    message,
    { mirror: name, knownMirrors: known.length },
    hint,
  );
}

const KNOWN_SHOWN_MAX = 10;

/** Null if the mirror does not exist. Throws REGISTRY_INVALID, or MIRROR_BUSY during a conversion. */
export function findDefinition(paths: StatePaths, name: string): MirrorDefinition | null {
  checkMirrorName(name, 'existing');
  const file = filePath(paths, name, 'definition');
  const found = attempt(() => readJsonFile(file, definitionReader(name)));
  if (found.ok) {
    const stored = found.value && findRecord(paths, name)?.definition;
    return stored?.uuid === found.value?.uuid ? (stored ?? null) : found.value;
  }
  const { key } = found.error.facts;
  const conversion = key === 'schema' ? findConversion(paths, name) : null;
  if (conversion !== null) throw unfinishedError(conversion);
  const renamed = key === 'name' ? findRenamed(paths, name) : null;
  if (renamed === null) throw found.error;
  return renamed;
}

/** The definition that an interrupted rename to `name` has prepared (mirror/changes/rename-mirror.ts). */
export function findRenamed(paths: StatePaths, name: string): MirrorDefinition | null {
  const file = filePath(paths, name, 'renamed');
  const recorded = findRecord(paths, name)?.definition;
  return recorded ?? tryOrNull(() => readJsonFile(file, definitionReader(name)));
}

/** Null also for an invalid definition; `mirrorctl list` reports it. */
export function findValidDefinition(paths: StatePaths, name: string): MirrorDefinition | null {
  const found = attempt(() => findDefinition(paths, name));
  if (found.ok) return found.value;
  // The legs of a mirror that is being converted are not free.
  return found.error.code === 'MIRROR_BUSY' ? (findConversion(paths, name)?.to ?? null) : null;
}

/** For a change that adds or removes no leg, or a definition from etcd. See `commitRecord`. */
export function writeDefinition(paths: StatePaths, definition: MirrorDefinition): void {
  commitRecord(paths, definition, (before) => withDefinition(before, definition));
  if (findValidDefinition(paths, definition.name)?.uuid !== definition.uuid)
    publishDefinition(paths, definition);
}

/** Stores a daemon's definition from etcd. `import` may have given etcd another address since its start. */
export function copyDefinition(paths: StatePaths, definition: MirrorDefinition): void {
  const stored = findValidDefinition(paths, definition.name);
  const isSame = stored?.uuid === definition.uuid && stored.log.type === 'etcd';
  writeDefinition(paths, isSame ? { ...definition, log: stored.log } : definition);
}
