/** Reads and writes the state in a mirror's record; schema/recorded-state.ts describes it. */

import { isDeepStrictEqual } from 'node:util';
import { step } from '../core/advice.ts';
import { attempt, type Result, reject } from '../core/errors.ts';
import { ANY_LEG, commandTo } from '../core/operation.ts';
import type { PersistentState } from '../engine/effect.ts';
import { storedDamage } from '../schema/damage-record.ts';
import { formatPlace, type MirrorDefinition } from '../schema/definition.ts';
import type { StateFile } from '../schema/recorded-state.ts';
import type { FileError } from './file-errors.ts';
import { readFrom, withRepairHint } from './json-file.ts';
import { findPrevious, type MirrorRecord, withLegs, withState } from './mirror-record.ts';
import { filePath, type StatePaths } from './paths.ts';
import { commitRecord, readRecord } from './record-file.ts';

/**
 * The state with the legs of `definition`, whose disks may have other names than the stored ones. Null if
 * the mirror has none. Returns an error instead of throwing it, because callers can continue without the state.
 */
export function readStateFile(
  paths: StatePaths,
  definition: MirrorDefinition,
  findLegs: typeof findPrevious = findPrevious,
): Result<StateFile | null, FileError> {
  const { name, legs } = definition;
  const readState = (): StateFile | null => {
    const stateFile = readRecord(paths, definition).stateFile();
    return stateFile && withLegs(stateFile, legs, findLegs(stateFile.legs, definition));
  };
  const hint = [
    step('to copy everything from one leg: ', commandTo.activate(name, { source: ANY_LEG })),
  ];
  const file = filePath(paths, name, 'stateFile');
  const read = attempt(() => withRepairHint(hint, () => readFrom(file, readState)));
  return read.ok ? read : reject(read.error as FileError);
}

/** For a caller that does the same whether the state is missing or cannot be read. */
export function findStateFile(paths: StatePaths, definition: MirrorDefinition): StateFile | null {
  const read = readStateFile(paths, definition);
  return read.ok ? read.value : null;
}

/** `stateFile` has the legs of `definition`. See `commitRecord`. */
export function writeStateFile(
  paths: StatePaths,
  definition: MirrorDefinition,
  stateFile: StateFile,
): void {
  commitRecord(paths, definition, (before) => withStateOf(before, definition, stateFile));
}

/** The caller's definition may have options that are not stored yet, so it is used only if the legs differ. */
export function withStateOf(
  before: MirrorRecord,
  definition: MirrorDefinition,
  stateFile: StateFile,
): MirrorRecord {
  const [stored, given] = [before.definition, definition].map(({ legs }) => legs.map(formatPlace));
  const hasSameLegs = isDeepStrictEqual(stored, given);
  return withState(before, hasSameLegs ? before.definition : definition, stateFile);
}

/**
 * Stores the damage that a read-only engine has found. Nothing else in the state changes. `planned`: the state
 * from which the engine has started; null: nothing is stored. Throws STATE_WRITE_FAILED.
 */
export function recordDamage(
  paths: StatePaths,
  definition: MirrorDefinition,
  planned: StateFile | null,
  { damage }: PersistentState,
): void {
  const stored = planned && readRecord(paths, definition).stateFile();
  if (planned === null || stored === null) return;
  // Legs may have exchanged their paths, which a read-only mirror knows only in memory.
  const legs = stored.legs.map((record) => {
    const leg = planned.legs.findIndex(({ uuid }) => uuid === record.uuid);
    const found = storedDamage(damage[leg]);
    const isKept = leg < 0 || isDeepStrictEqual(found, record.damage);
    return isKept ? record : { ...record, damage: found };
  });
  if (isDeepStrictEqual(legs, stored.legs)) return;
  commitRecord(paths, definition, (before) => ({ ...before, stateFile: { ...stored, legs } }));
}
