/**
 * Reads and commits the record of a mirror (mirror-record.ts). No other module touches its file,
 * STATE_DIR/NAME.state.json. A commit is atomic, and needs no free block (slot-file.ts).
 *
 * The state of each leg is stored under the leg's uuid, and only the definition has paths.
 *
 * NAME.json is a copy of the definition for scripts, and the mirror exists as long as that file does. It can be
 * out of date after a crash or on a full disk, so its content counts only if there is no record.
 */

import { closeSync, existsSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { joinRanges, largestRanges } from '../core/byte-ranges.ts';
import { attempt, type MirrorError, type Result, tryOrNull } from '../core/errors.ts';
import { FORMATS } from '../core/format-versions.ts';
import { invariant } from '../core/invariant.ts';
import { listOf, nullable, object, type Reader } from '../core/json-reader.ts';
import { announceDisks } from '../io/open/notify-udev.ts';
import { type CheckReport, checkReport, rangesOfRuns } from '../schema/check-report.ts';
import { coarser } from '../schema/damage-record.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import type { StateFile } from '../schema/recorded-state.ts';
import { anyObject, versioned } from '../upgrade/versioned.ts';
import { definitionReader } from './definition-reader.ts';
import { isOfFullDisk } from './file-errors.ts';
import { isOfLaterVersion, readFrom, readJsonFile } from './json-file.ts';
import type { MirrorRecord } from './mirror-record.ts';
import { filePath, makeDirectory, type StatePaths } from './paths.ts';
import { readSeparateCheck, readSeparateState } from './separate-files.ts';
import { readSlots, writeSlots } from './slot-file.ts';
import { stateFileReader } from './state-reader.ts';
import { openOutput, removeFile, removeQuietly, replaceFile, whileLocked } from './write-file.ts';

/** Each part is checked when it is asked for, and throws a `FileError` if it is unreadable. */
export interface StoredRecord {
  readonly definition: MirrorDefinition;
  stateFile(): StateFile | null;
  check(): CheckReport | null;
}

const RESERVED_BYTES = { min: 16 * 1024, perLegMax: 256 * 1024 };
/** A list that does not fit on a full disk is reduced to so many runs. */
const RUNS_ON_FULL_DISK = 64;

const recordFile = (paths: StatePaths, name: string): string => filePath(paths, name, 'stateFile');

/** Null if the mirror `name` has no valid record. */
export function findRecord(paths: StatePaths, name: string): StoredRecord | null {
  const file = recordFile(paths, name);
  const found = readSlots(file);
  if (found === null) return null;
  const read = <Value>(key: string, reader: Reader<Value>): Value =>
    readFrom(file, () => reader(found.content[key], ''));
  const definition = tryOrNull(() => {
    versioned(FORMATS.stateFile, anyObject)(found.content, '');
    return read('definition', definitionReader(name));
  });
  if (definition === null) return null;
  return {
    definition,
    stateFile: () => read('state', nullable(storedState(definition, found.isCopy))),
    // A report that could not be converted stays in its own file until the next check.
    check: () =>
      read('check', nullable(storedCheck(definition))) ?? readSeparateCheck(paths, definition),
  };
}

/** The record of the mirror that `definition` describes. That definition is used if none is stored. */
export function readRecord(paths: StatePaths, definition: MirrorDefinition): StoredRecord {
  const found = findRecord(paths, definition.name);
  if (found?.definition.uuid === definition.uuid) return found;
  if (found !== null) return { definition, stateFile: () => null, check: () => null };
  const copy = findCopy(paths, definition) ?? definition;
  return {
    definition: copy,
    stateFile() {
      const read = attempt(() => readSeparateState(paths, copy));
      if (read.ok) return read.value;
      // Another process may have committed the first record meanwhile.
      const first = findRecord(paths, copy.name);
      if (first?.definition.uuid !== copy.uuid) throw read.error;
      return first.stateFile();
    },
    check: () => readSeparateCheck(paths, copy),
  };
}

function storedState({ legs: places }: MirrorDefinition, isCopy: boolean): Reader<StateFile> {
  const records = object({ legs: listOf(anyObject, { min: places.length, max: places.length }) });
  return (value, at) => {
    const legs = records(value, at).legs.map((record, leg) => {
      return { path: places[leg]?.path, offsetBytes: places[leg]?.offsetBytes, ...record };
    });
    return stateFileReader({ ...anyObject(value, at), legs, ...(isCopy && { isCopy }) }, at);
  };
}

function storedCheck({ legs }: MirrorDefinition): Reader<CheckReport> {
  return (value, at) =>
    checkReport({ ...anyObject(value, at), legs: legs.map(({ path }) => path) }, at);
}

/**
 * Stores all that `change` returns, or nothing. Durable when it returns. `definition`: see `readRecord`. The
 * caller has locked the mirror. Throws STATE_WRITE_FAILED, or the `FileError` of a state that would be lost.
 */
export function commitRecord(
  paths: StatePaths,
  definition: MirrorDefinition,
  change: (before: MirrorRecord) => MirrorRecord,
): void {
  whileLocked(recordFile(paths, definition.name), () => {
    const stored = readRecord(paths, definition);
    const [state, check] = [attempt(stored.stateFile), attempt(stored.check)];
    const before = { ...stored, stateFile: orNull(state), check: orNull(check) };
    const next = change(before);
    const isReplaced = next.stateFile !== null || next.definition.log.type === 'etcd';
    if (!state.ok && (!isReplaced || isOfLaterVersion(state.error))) throw state.error;
    writeRecord(paths, next);
    if (isTakenOver(check, before, next)) removeQuietly(filePath(paths, definition.name, 'check'));
    updateCopy(paths, before.definition, next.definition);
  });
}

/** True if the record makes NAME.check needless. */
function isTakenOver(
  check: Result<CheckReport | null, MirrorError>,
  before: MirrorRecord,
  next: MirrorRecord,
): boolean {
  // etcd may have yet to take over the damage in that file (store/etcd/upgrade-keys.ts).
  if (next.definition.log.type === 'etcd' && next.definition !== before.definition) return false;
  return check.ok || (next.check !== null && !isOfLaterVersion(check.error));
}

/** If NAME.json cannot be written, the next commit tries again. */
function updateCopy(paths: StatePaths, before: MirrorDefinition, next: MirrorDefinition): void {
  const copy = findCopy(paths, next);
  if (copy !== null && !isSame(copy, next)) attempt(() => writeCopy(paths, next));
  if (next !== before) announceLegs(before, next);
}

/** Replaces whatever record a mirror of this name has left. Throws STATE_WRITE_FAILED. */
export function startRecord(paths: StatePaths, record: MirrorRecord): void {
  writeRecord(paths, record);
  removeQuietly(filePath(paths, record.definition.name, 'check'));
}

/** Undoes `startRecord`. */
export function dropRecord(paths: StatePaths, name: string): void {
  removeQuietly(recordFile(paths, name));
}

/** Lets the mirror exist, or ends its conversion or rename. Durable when it returns. Throws STATE_WRITE_FAILED. */
export function publishDefinition(paths: StatePaths, definition: MirrorDefinition): void {
  writeCopy(paths, definition);
  announceLegs(definition);
}

function writeCopy(paths: StatePaths, definition: MirrorDefinition): void {
  const { name } = definition;
  replaceFile(filePath(paths, name, 'definition'), `${JSON.stringify(definition, null, 2)}\n`);
  const renamed = filePath(paths, name, 'renamed');
  if (existsSync(renamed)) removeFile(renamed);
}

/** Null unless NAME.json is a definition of this mirror. */
function findCopy(paths: StatePaths, { name, uuid }: MirrorDefinition): MirrorDefinition | null {
  const file = filePath(paths, name, 'definition');
  const found = tryOrNull(() => readJsonFile(file, definitionReader(name)));
  return found?.uuid === uuid ? found : null;
}

/** udev learns of the previous and the present legs. */
function announceLegs(...definitions: MirrorDefinition[]): void {
  announceDisks(definitions.flatMap(({ legs }) => legs.map(({ path }) => path)));
}

/** On a full disk, first the details give way, and then the files that nothing depends on. */
function writeRecord(paths: StatePaths, record: MirrorRecord): void {
  makeDirectory(paths.stateDir);
  const written = attempt(() => writeWhole(paths, record));
  if (written.ok) return;
  if (!isOfFullDisk(written.error)) throw written.error;
  const { stateFile, check } = record;
  const brief = {
    ...record,
    stateFile: stateFile && withShorterList(stateFile),
    check: check && withoutDetails(check),
  };
  if (attempt(() => writeWhole(paths, brief)).ok) return;
  const { name } = record.definition;
  removeFile(filePath(paths, name, 'history'));
  // These are only emptied, because the daemon has them open.
  for (const kind of ['messages', 'activationLock'] as const)
    attempt(() => closeSync(openOutput(filePath(paths, name, kind), true)));
  writeWhole(paths, brief);
}

function writeWhole(paths: StatePaths, { definition, stateFile, check }: MirrorRecord): void {
  const { name, legs, sizeBytes } = definition;
  const counts = [stateFile, check].map((part) => (part?.legs ?? legs).length);
  invariant(
    counts.every((one) => one === legs.length),
    'all parts of a record have the same legs',
  );
  const records = stateFile?.legs.map(({ path: _, offsetBytes: __, ...record }) => record);
  const document = {
    schema: FORMATS.stateFile.schema,
    definition,
    state: stateFile && { ...stateFile, legs: records },
    check: check && { ...check, legs: undefined },
  };
  // The lists of damage grow with the mirror, up to their limits.
  const scaled = Math.min(sizeBytes / 64, RESERVED_BYTES.perLegMax * legs.length);
  const reservedBytes = Math.max(RESERVED_BYTES.min, scaled);
  const detectsCopy = stateFile?.open === true;
  writeSlots(recordFile(paths, name), document, { reservedBytes, detectsCopy });
}

function withShorterList({ foreign, ...stateFile }: StateFile): StateFile {
  const ranges = largestRanges(foreign?.ranges ?? [], RUNS_ON_FULL_DISK);
  return { ...stateFile, foreign: foreign && { ...foreign, ranges } };
}

/** No mismatch is forgotten: if there are too many, the regions around them are compared again. */
function withoutDetails(report: CheckReport): CheckReport {
  const brief = { ...report, findings: [], damage: undefined };
  const runs = [...report.differing, ...(report.imported?.uncompared ?? [])];
  if (runs.length <= 2 * RUNS_ON_FULL_DISK) return brief;
  const ranges = coarser(joinRanges(rangesOfRuns(runs)), RUNS_ON_FULL_DISK);
  const uncompared = ranges.flatMap(({ offset, length }) => [offset, length]);
  return { ...brief, differing: [], imported: { uncompared, voters: [] } };
}

const orNull = <Value>(read: Result<Value, MirrorError>): Value | null =>
  read.ok ? read.value : null;

/** A key with the value undefined is not stored. */
const isSame = (one: MirrorDefinition, other: MirrorDefinition): boolean =>
  isDeepStrictEqual(JSON.parse(JSON.stringify(one)), JSON.parse(JSON.stringify(other)));
