/**
 * Finds the files of a mirror in the state directory that cannot be read. A daemon works from its
 * memory, but the next activation needs them.
 */

import { lstatSync } from 'node:fs';
import { step } from '../core/advice.ts';
import { attempt, MirrorError, tryOrNull } from '../core/errors.ts';
import { restartWith } from '../core/operation.ts';
import { quoted } from '../core/printable.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { readCheckFile } from '../state-dir/check-file.ts';
import { readDefinition } from '../state-dir/definition-file.ts';
import { readText } from '../state-dir/json-file.ts';
import { type FileKind, filePath, type StatePaths } from '../state-dir/paths.ts';
import { readSettings } from '../state-dir/settings-file.ts';
import { readStateFile } from '../state-dir/state-file.ts';

type FindError = (paths: StatePaths, definition: MirrorDefinition) => MirrorError | null;

const errorOf = (read: () => unknown): MirrorError | null => {
  const result = attempt(read);
  return result.ok ? null : result.error;
};

const ofSettings: FindError = (paths, definition) => errorOf(() => readSettings(paths, definition));
/** Single lines may be unreadable after a crash; they are skipped. */
const ofEvents: FindError = (paths, { name }) =>
  errorOf(() => readText(filePath(paths, name, 'events')));

const ofStateFile: FindError = (paths, definition) => {
  const { name, log, hasRun } = definition;
  const read = readStateFile(paths, definition);
  if (log.type === 'etcd' || (read.ok && (read.value !== null || hasRun !== true))) return null;
  const path = filePath(paths, name, 'stateFile');
  const hint = [step('a deactivation writes it again: ', ...restartWith(name))];
  const message = read.ok ? `the state file ${path} is missing` : read.error.message;
  return new MirrorError('REGISTRY_INVALID', message, { path }, hint);
};

const ofDefinition: FindError = (paths, { name }) => {
  const error = errorOf(() => readDefinition(paths, name));
  if (error?.code !== 'MIRROR_UNKNOWN') return error;
  const path = filePath(paths, name, 'definition');
  const hint = `restore ${quoted(path)} from a backup`;
  return new MirrorError(error.code, `the definition ${path} is missing`, { path }, hint);
};

const RECORDS: readonly (readonly [FileKind, FindError])[] = [
  ['definition', ofDefinition],
  ['stateFile', ofStateFile],
  ['settings', ofSettings],
  ['check', (paths, definition) => readCheckFile(paths, definition).error],
  ['events', ofEvents],
];

/** For an inactive mirror, whose store and check report the errors of the other files. */
export function findInactiveErrors(paths: StatePaths, definition: MirrorDefinition): MirrorError[] {
  return [ofSettings, ofEvents].flatMap((find) => find(paths, definition) ?? []);
}

/** For a daemon. A file is read again only if it has changed, or could not be read. */
export class RecordErrors {
  readonly #goodStamps = new Map<string, string>();

  find(paths: StatePaths, definition: MirrorDefinition): MirrorError[] {
    return RECORDS.flatMap(([kind, findError]) => {
      const file = filePath(paths, definition.name, kind);
      const stamp = stampOf(file);
      if (stamp !== null && this.#goodStamps.get(file) === stamp) return [];
      const error = findError(paths, definition);
      if (error === null && stamp !== null) this.#goodStamps.set(file, stamp);
      return error ?? [];
    });
  }
}

function stampOf(file: string): string | null {
  // Reading the file tells whether a failure is an error.
  const stat = tryOrNull(() => lstatSync(file));
  return stat === null ? null : `${stat.ino} ${stat.size} ${stat.ctimeMs}`;
}
