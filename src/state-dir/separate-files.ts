/**
 * Reads the state and the report of the check from files of their own, for a mirror that has no record yet
 * (upgrade/separate-files.ts). Its first commit replaces them.
 */

import { constants, readSync } from 'node:fs';
import { tryOrNull } from '../core/errors.ts';
import { FORMATS } from '../core/format-versions.ts';
import { count, JsonFault, object, optional, type Reader } from '../core/json-reader.ts';
import { SECTOR_BYTES } from '../core/units.ts';
import { identityOf, statOf } from '../io/identity/device-identity.ts';
import { legIdentity } from '../io/identity/leg-identity.ts';
import { withOpenFile } from '../io/syscalls/file-calls.ts';
import { checkAfterChange } from '../schema/check-after-change.ts';
import { CHECK_SCHEMA, type CheckReport, checkReport } from '../schema/check-report.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import type { StateFile } from '../schema/recorded-state.ts';
import { upgradeCheckReport, withCompletion } from '../upgrade/check-report.ts';
import { joinLegs, recordUuids } from '../upgrade/separate-files.ts';
import { upgradeStateFile } from '../upgrade/state-file.ts';
import type { Surroundings } from '../upgrade/surroundings.ts';
import { anyObject, type Upgrade, versioned } from '../upgrade/versioned.ts';
import { readJsonFile } from './json-file.ts';
import { withLegs } from './mirror-record.ts';
import { filePath, type StatePaths } from './paths.ts';
import { stateFileReader } from './state-reader.ts';
import { sumsPath } from './sums-place.ts';

/** Null if there is none of this mirror. Throws a `FileError`. */
export function readSeparateState(
  paths: StatePaths,
  definition: MirrorDefinition,
): StateFile | null {
  const { name, legs, uuid } = definition;
  const file = filePath(paths, name, 'stateFile');
  const upgrade = upgradeStateFile(surroundingsOf(paths, definition));
  const reader = versioned(FORMATS.stateFile, stateFileReader, upgrade);
  const named = tryOrNull(() => readJsonFile(filePath(paths, name, 'definition'), recordUuids));
  return readJsonFile(file, (value, at) => {
    const { mtimeSeconds: _, slots, ...document } = anyObject(value, at);
    const { schema } = document;
    if (slots !== undefined && schema === FORMATS.stateFile.schema)
      throw new JsonFault('', 'is corrupt: neither of its two slots matches its checksum');
    const found = reader(document, at);
    if (found.uuid !== uuid) return null;
    const { mtimeSeconds } = object({ mtimeSeconds: optional(count) })(value, at);
    const isCopy =
      mtimeSeconds !== undefined && statOf(file)?.mtimeNs !== BigInt(mtimeSeconds) * 1_000_000_000n;
    return withLegs({ ...found, ...(isCopy && { isCopy }) }, legs, joinLegs(found, legs, named));
  });
}

const reportReader: Reader<CheckReport> = (value, at) =>
  withCompletion(checkReport({ ...(value as object), schema: CHECK_SCHEMA }, at));

/** Null if there is none of this mirror. Throws a `FileError`. */
export function readSeparateCheck(
  paths: StatePaths,
  definition: MirrorDefinition,
  upgrade: Upgrade = upgradeCheckReport,
): CheckReport | null {
  const { name, uuid, regionSizeBytes } = definition;
  const reader = versioned(FORMATS.checkReport, reportReader, upgrade);
  const report = readJsonFile(filePath(paths, name, 'check'), reader);
  const isOwn = report?.uuid === uuid && report.regionSizeBytes === regionSizeBytes;
  return isOwn ? checkAfterChange(report, definition) : null;
}

/** Reads the files and disks of a mirror for upgrade/, which has no I/O. */
export function surroundingsOf(paths: StatePaths, definition: MirrorDefinition): Surroundings {
  return {
    legs: definition.legs,
    readCheckReport: (upgrade) => tryOrNull(() => readSeparateCheck(paths, definition, upgrade)),
    readSumsHeader() {
      const header = Buffer.alloc(SECTOR_BYTES);
      const file = sumsPath(paths, definition.name);
      const access = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
      const length = tryOrNull(() => withOpenFile(file, access, (fd) => readSync(fd, header)));
      return header.toString('utf8', 0, length ?? 0);
    },
    identifyDisk(path, deviceNumber) {
      const stat = statOf(path);
      return stat !== null && identityOf(stat)?.id === deviceNumber ? legIdentity(stat) : null;
    },
  };
}
