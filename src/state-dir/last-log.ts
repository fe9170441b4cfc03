/**
 * Finds the record of the history that restores a damaged log, and words that way.
 *
 * Any earlier record calls regions clean that were written since, so a record counts only if it gives
 * the log whose hash the deactivation has stored in the state file. After a crash there is none.
 */

import { createHash } from 'node:crypto';
import { type Advice, command, step } from '../core/advice.ts';
import { attempt, isOfDamagedLog, type MirrorError } from '../core/errors.ts';
import { byteCount } from '../core/units.ts';
import { encodeLog } from '../engine/log/disk-format.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { decodeBits, readHistory } from './history-file.ts';
import type { StatePaths } from './paths.ts';
import { findStateFile } from './state-file.ts';

/** The hash covers whole blocks of the log's device. */
const BLOCK_SIZES = [512, 1024, 2048, 4096].map(byteCount);

/** Empty if no record restores the log. */
export function adviseOnRestoring(paths: StatePaths, definition: MirrorDefinition): Advice {
  const number = findLastLog(paths, definition);
  if (number === null) return [];
  const { name } = definition;
  const file = `${name}-record-${number}.json`;
  return [
    step(
      'to restore it from its history, without a resync: ',
      command`mirrorctl log dump ${name} --at ${number} --json --output ${file}`,
      command`mirrorctl log restore ${file} ${name}`,
    ),
  ];
}

/** Puts that way first, if `error` says that the header of the log is damaged. */
export function withWayToRestore(
  error: MirrorError,
  paths: StatePaths,
  definition: MirrorDefinition,
): MirrorError {
  if (!isOfDamagedLog(error)) return error;
  return error.withHint([...adviseOnRestoring(paths, definition), ...error.advice]);
}

function findLastLog(paths: StatePaths, definition: MirrorDefinition): number | null {
  const stateFile = findStateFile(paths, definition);
  if (stateFile === null || stateFile.open || !stateFile.logTrusted) return null;
  const history = attempt(() => readHistory(paths, definition));
  const record = history.ok ? history.value.records.at(-1) : undefined;
  const bits = record && decodeBits(record);
  if (!record || !bits) return null;
  const hashes = BLOCK_SIZES.map((blockBytes) =>
    createHash('sha256').update(encodeLog(bits, blockBytes)).digest('hex'),
  );
  return hashes.some((hash) => hash === stateFile.logHash) ? record.number : null;
}
