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
  const last = findLastLog(paths, definition);
  if (last === null) return [];
  const restore = command`mirrorctl log restore ${definition.name} --at ${last.number}`;
  return [step('to restore it without a resync: ', restore)];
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

/** The number of the record, and the log; null: there is none. */
export function findLastLog(
  paths: StatePaths,
  definition: MirrorDefinition,
): { readonly number: number; readonly bytes: Uint8Array } | null {
  const stateFile = findStateFile(paths, definition);
  if (stateFile === null || stateFile.open || !stateFile.logTrusted) return null;
  const history = attempt(() => readHistory(paths, definition));
  const record = history.ok ? history.value.records.at(-1) : undefined;
  const bits = record && decodeBits(record);
  if (!record || !bits) return null;
  for (const blockBytes of BLOCK_SIZES) {
    const bytes = encodeLog(bits, blockBytes);
    const hash = createHash('sha256').update(bytes).digest('hex');
    if (hash === stateFile.logHash) return { number: record.number, bytes };
  }
  return null;
}
