/** Gives a mirror the checksums of a copy on one of its legs: at an import, or at a start that has lost its table. */
import { bytesIn } from '../../core/byte-ranges.ts';
import { attempt, type MirrorError } from '../../core/errors.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import { copySums, usedParts } from '../../legs/server/sums/stored-leg-sums.ts';
import { type ChosenCopy, chooseCopy } from '../../legs/sum-copies/choose-copy.ts';
import { NO_DAMAGE } from '../../schema/damage-record.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { LegRecord, StateFile } from '../../schema/recorded-state.ts';
import { isOfLaterVersion } from '../../state-dir/json-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { readSums } from '../../state-dir/read-sums.ts';
import { findStateFile, writeStateFile } from '../../state-dir/state-file.ts';
import { areSumsElsewhere, interimFor, linkSums, sumsPath } from '../../state-dir/sums-place.ts';
import { findShortage, shortageError } from '../../state-dir/sums-space.ts';
import { moveFile, removeQuietly, replaceFile } from '../../state-dir/write-file.ts';
import { storeAdopted, sumsFileIn } from './sums-file.ts';

/**
 * Replaces the table of an inactive mirror, which the caller has locked. `stateFile`: null for a new mirror that
 * continues the data of another. `file`: the table's place from now on. Throws a `FileError`.
 */
export function restoreSums(
  paths: StatePaths,
  definition: MirrorDefinition,
  stateFile: StateFile | null,
  chosen: ChosenCopy,
  file: string = sumsPath(paths, definition.name),
): void {
  const { table, doubt, rescued } = chosen;
  const withRescue = (leg: LegRecord): LegRecord =>
    rescued.some(({ path, offsetBytes }) => path === leg.path && offsetBytes === leg.offsetBytes)
      ? { ...leg, damage: { ...(leg.damage ?? NO_DAMAGE), isRescued: true } }
      : leg;
  // An empty file only holds the space that the copy needs.
  if (statOf(file)?.size === 0n) replaceFile(file, '');
  try {
    copySums({ stored: chosen, table }, `${file}.copy`);
    moveFile(`${file}.copy`, file);
  } finally {
    removeQuietly(`${file}.copy`);
  }
  if (file !== sumsPath(paths, definition.name)) linkSums(paths, definition.name, file);
  const marked = stateFile && { ...stateFile, legs: stateFile.legs.map(withRescue) };
  if (marked !== null && rescued.length > 0) writeStateFile(paths, definition, marked);
  storeAdopted(paths, definition, marked, table, doubt);
}

/** For the owner. */
export function describeRestoredSums({ copy, rescued }: ChosenCopy): string {
  const taken = `the checksums are taken from their copy on ${copy.leg.path}`;
  if (rescued.length === 0) return taken;
  const written = rescued.map(({ path }) => path).join(' and ');
  return `${taken}; another program seems to have written to ${written}, so no block is healed until you decide`;
}

interface RestoreOutcome {
  readonly stateFile: StateFile;
  readonly note: string;
  /** Set if the copies are all that is left of the checksums. */
  readonly error: MirrorError | null;
}

/**
 * For an activation that has locked the legs, apart from the `missing` ones. Null: the table is intact, or no leg
 * has a copy. `directory`: the setting `checksums-dir`.
 */
export function restoreLostSums(
  paths: StatePaths,
  definition: MirrorDefinition,
  stateFile: StateFile,
  missing: ReadonlyMap<number, unknown>,
  directory: string | null,
): RestoreOutcome | null {
  const loss = findLoss(paths, definition.name);
  if (loss === null) return null;
  const legs = stateFile.legs
    .filter(({ path }, leg) => !missing.has(leg) && !isNbdUri(path))
    .map((record) => ({ ...record, lengthBytes: definition.sizeBytes }));
  const current = legs.filter(({ missesSince }) => missesSince === null);
  const isOwn = ({ header }: ChosenCopy['copy']): boolean => header.mirror === definition.uuid;
  const found = chooseCopy(legs, current, stateFile.generation, isOwn);
  // What is left of a damaged table, or may be readable again, is newer than any other copy.
  if (found === null || (!loss.isTotal && !found.isLatest)) return null;
  // After a clean stop, the stamps in the state file show who has written to the legs.
  const chosen = stateFile.open ? found : { ...found, rescued: [] };
  const restored = attempt(() => {
    const file = placeOfRestored(paths, definition, chosen, directory);
    restoreSums(paths, definition, stateFile, chosen, file);
  });
  const outcome = restored.ok
    ? describeRestoredSums(chosen)
    : `the copy on ${chosen.copy.leg.path} cannot be restored: ${restored.error.message}`;
  const note = `${definition.name}: ${loss.reason}; ${outcome}`;
  const isGone = loss.isTotal && !isDiskMissing(paths, definition.name);
  const error = !restored.ok && isGone ? restored.error : null;
  return { stateFile: findStateFile(paths, definition) ?? stateFile, note, error };
}

const isDiskMissing = (paths: StatePaths, name: string): boolean =>
  areSumsElsewhere(paths, name) && statOf(sumsPath(paths, name)) === null;

/** Throws CANNOT_CREATE if an interim table would take the last space of the state directory. */
function placeOfRestored(
  paths: StatePaths,
  definition: MirrorDefinition,
  { table }: ChosenCopy,
  directory: string | null,
): string {
  const file = sumsPath(paths, definition.name);
  if (!isDiskMissing(paths, definition.name)) return file;
  const interim = interimFor(paths, sumsFileIn(directory, definition) ?? file);
  const neededBytes = bytesIn([...usedParts(table.content.directory), table.place]);
  const shortage = findShortage(interim, neededBytes);
  if (shortage !== null) throw shortageError(shortage, []);
  return interim;
}

/** Null also for a table of a later version, which must not be replaced. */
function findLoss(paths: StatePaths, name: string): { reason: string; isTotal: boolean } | null {
  const file = sumsPath(paths, name);
  if (isDiskMissing(paths, name)) return { reason: `${file} is missing`, isTotal: true };
  const read = attempt(() => {
    const stored = readSums(paths, name);
    return typeof stored === 'string' ? stored : stored.readTable();
  });
  if (!read.ok)
    return isOfLaterVersion(read.error) ? null : { reason: read.error.message, isTotal: false };
  const table = read.value;
  if (typeof table === 'string') return { reason: table, isTotal: true };
  const isDamaged = table.isDamaged || table.content.directory.hasLostSectors;
  return isDamaged ? { reason: `${file} is damaged`, isTotal: false } : null;
}
