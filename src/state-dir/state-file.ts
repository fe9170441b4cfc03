/**
 * Reads and writes the state file STATE_DIR/NAME.state.json; its content is described in
 * schema/recorded-state.ts. Its legs are matched with those of the definition:
 *
 *   definition   a  b  d          result   a      b      d
 *   state file      b  a  c                known  known  never in sync      c is dropped
 *
 * While the mirror is active, the file contains its own time of modification. A plain `cp` gives it
 * another one, also if it writes into the same inode.
 */

import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { command, step } from '../core/advice.ts';
import { byteRanges } from '../core/byte-ranges.ts';
import { attempt, type Result, reject } from '../core/errors.ts';
import { FORMATS } from '../core/format-versions.ts';
import type { Reader } from '../core/json-reader.ts';
import {
  converted,
  count,
  flag,
  JsonFault,
  listOf,
  matching,
  nullable,
  object,
  oneOf,
  optional,
  text,
} from '../core/json-reader.ts';
import { LEG_COUNT_MIN, legIndex, REGION_COUNT_MAX, regionCount } from '../core/units.ts';
import type { PersistentState } from '../engine/effect.ts';
import { statOf } from '../io/identity/device-identity.ts';
import { legDamage, storedDamage } from '../schema/damage-record.ts';
import { isSameLeg, type LegPlace, type MirrorDefinition } from '../schema/definition.ts';
import { generationReader } from '../schema/leg-label.ts';
import type { LegRecord, StateFile } from '../schema/recorded-state.ts';
import { connection, NEVER_IN_SYNC, STATE_FILE_SCHEMA } from '../schema/recorded-state.ts';
import { upgradeStateFile } from '../upgrade/state-file.ts';
import { versioned } from '../upgrade/versioned.ts';
import { findValidDefinition } from './definition-file.ts';
import { bytes, leg, legPlace, UUID_PATTERN } from './definition-reader.ts';
import type { FileError } from './file-errors.ts';
import { record, withRepairHint } from './json-file.ts';
import { filePath, makeDirectory, type StatePaths } from './paths.ts';
import { surroundingsOf } from './surroundings.ts';

const stateFileReader = object<StateFile & { readonly mtimeSeconds?: number | undefined }>(
  {
    schema: oneOf(STATE_FILE_SCHEMA),
    uuid: matching(UUID_PATTERN, 'a UUID'),
    session: count,
    generation: count,
    activation: text,
    ancestors: listOf(generationReader),
    open: flag,
    mtimeSeconds: optional(count),
    isCopy: optional(flag),
    primary: leg,
    legs: listOf(
      object<LegRecord>(
        {
          ...{ ...legPlace, uuid: matching(UUID_PATTERN, 'a UUID'), generation: nullable(count) },
          ...{ missesSince: nullable(count), identity: nullable(text), stamp: nullable(text) },
          intact: optional(byteRanges),
          unfilled: optional(flag),
          isFormerCopy: optional(flag),
          damage: optional(legDamage),
          otherUse: optional(object({ by: text, isSure: flag })),
          connection: optional(connection),
          absence: optional(text),
          isWitness: optional(flag),
          hasLeftComplete: optional(flag),
        },
        'refuse',
      ),
      { min: LEG_COUNT_MIN },
    ),
    logTrusted: flag,
    lost: optional(byteRanges),
    hints: optional(byteRanges),
    isIncomplete: optional(flag),
    isOutdated: optional(flag),
    unjournaled: optional(byteRanges),
    grownFrom: optional(count),
    differsInFreeSpace: optional(flag),
    hasSums: optional(flag),
    logHash: nullable(text),
    logIdentity: optional(text),
    sizeBytes: bytes,
    regionSizeBytes: bytes,
    regionCount: converted(count, (value, at) => {
      if (value > REGION_COUNT_MAX) throw new JsonFault(at, `is more than ${REGION_COUNT_MAX}`);
      return regionCount(value);
    }),
  },
  'refuse',
);

const stateRecord = record({
  kind: 'stateFile',
  format: FORMATS.stateFile,
  reader: stateFileReader,
  isIndented: true,
});

/**
 * Null if there is no state file, or only that of an earlier mirror with this name. Returns an
 * error instead of throwing it, because callers can go on without a state file.
 */
export function readStateFile(
  paths: StatePaths,
  definition: MirrorDefinition,
): Result<StateFile | null, FileError> {
  const { name } = definition;
  const upgrade = upgradeStateFile(surroundingsOf(paths, definition));
  const reader = versioned(FORMATS.stateFile, stateFileReader, upgrade);
  const readDocument: Reader<StateFile | null> = (value, at) => {
    const { mtimeSeconds, ...found } = reader(value, at);
    const { primary, legs, uuid } = found;
    if (primary >= legs.length) {
      throw new JsonFault('primary', `is ${primary}, but there are ${legs.length} legs`);
    }
    if (uuid !== definition.uuid) return null;
    const isCopy = mtimeSeconds !== undefined && !hasMtime(paths, name, mtimeSeconds);
    return matchLegs(definition, isCopy ? { ...found, isCopy } : found);
  };
  const hint = [
    step(
      'to copy everything from one leg: ',
      command`mirrorctl activate ${name} --source LEG --detach`,
    ),
  ];
  const read = attempt(() =>
    withRepairHint(hint, () => stateRecord.read(paths, name, readDocument)),
  );
  return read.ok ? read : reject(read.error as FileError);
}

/** For a caller that goes on alike if the file is missing or cannot be read. */
export function findStateFile(paths: StatePaths, definition: MirrorDefinition): StateFile | null {
  const read = readStateFile(paths, definition);
  return read.ok ? read.value : null;
}

function hasMtime(paths: StatePaths, name: string, seconds: number): boolean {
  return statOf(filePath(paths, name, 'stateFile'))?.mtimeNs === BigInt(seconds) * 1_000_000_000n;
}

/**
 * The records of the definition's legs, in its order. Throws JsonFault if the primary is not among
 * them.
 */
export function matchLegs(
  { legs }: Pick<MirrorDefinition, 'legs'>,
  stateFile: StateFile,
): StateFile {
  const recorded = stateFile.legs[stateFile.primary];
  const unnamed = stateFile.legs.filter(({ uuid }) => legs.every((one) => one.recordUuid !== uuid));
  const records = legs.map(({ path, offsetBytes, recordUuid }): LegRecord => {
    const place = { path, offsetBytes };
    const named = stateFile.legs.find(({ uuid }) => uuid === recordUuid);
    if (named !== undefined) return { ...named, ...place };
    return unnamed.find((one) => isSameLeg(one, place)) ?? addedLeg(place);
  });
  const ofPrimary = records.filter(({ uuid }) => uuid === recorded?.uuid);
  const primary = ofPrimary.find((one) => recorded && isSameLeg(one, recorded)) ?? ofPrimary[0];
  if (primary === undefined) {
    throw new JsonFault('primary', `is ${recorded?.path}, which is not a leg of the mirror`);
  }
  return { ...stateFile, primary: legIndex(records.indexOf(primary)), legs: records };
}

/** With the record of a moved leg at both places, it is valid for the old and the new definition. */
export function withSecondPlace(stateFile: StateFile, from: LegPlace, to: LegPlace): StateFile {
  const { path, offsetBytes } = to;
  const moved = stateFile.legs.filter((record) => isSameLeg(record, from));
  const copies = moved.map((record) => ({ ...record, path, offsetBytes }));
  return { ...stateFile, legs: [...stateFile.legs, ...copies] };
}

/** The record of a leg that has none: it is out of sync in every region. */
export function addedLeg({ path, offsetBytes }: LegPlace): LegRecord {
  const unknown = { generation: null, identity: null, stamp: null };
  return { path, offsetBytes, uuid: randomUUID(), missesSince: NEVER_IN_SYNC, ...unknown };
}

/** Durable when it returns. The caller has locked the mirror. Throws STATE_WRITE_FAILED. */
export function writeStateFile(paths: StatePaths, name: string, stateFile: StateFile): void {
  makeDirectory(paths.stateDir);
  // FAT stores only even seconds.
  const mtimeSeconds = stateFile.open ? 2 * Math.floor(Date.now() / 2000) : undefined;
  stateRecord.write(paths, name, { ...stateFile, mtimeSeconds }, mtimeSeconds);
  // Where times cannot be set, each crash would pass for a copy, and cost the checksums.
  if (mtimeSeconds !== undefined && !hasMtime(paths, name, mtimeSeconds))
    stateRecord.write(paths, name, stateFile);
}

/**
 * Stores the damage that a read-only engine has found. Nothing else in the state file changes.
 * `planned`: the state file from which the engine has started; null: nothing is stored. Records are
 * found by their uuid, because legs may have exchanged their paths. Throws STATE_WRITE_FAILED.
 */
export function recordDamage(
  paths: StatePaths,
  definition: MirrorDefinition,
  planned: StateFile | null,
  { damage }: PersistentState,
): void {
  // The new paths of disks are only in memory, and the state file must fit the stored definition.
  const stored = findValidDefinition(paths, definition.name) ?? definition;
  const read = planned && readStateFile(paths, stored);
  if (!read?.ok || read.value === null) return;
  const legs = read.value.legs.map((record) => {
    const leg = planned?.legs.findIndex(({ uuid }) => uuid === record.uuid) ?? -1;
    const found = storedDamage(damage[leg]);
    const isKept = leg < 0 || isDeepStrictEqual(found, record.damage);
    return isKept ? record : { ...record, damage: found };
  });
  if (isDeepStrictEqual(legs, read.value.legs)) return;
  writeStateFile(paths, definition.name, { ...read.value, legs });
}
