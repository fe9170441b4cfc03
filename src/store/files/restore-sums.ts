/** Gives a mirror the checksums of a copy on one of its legs: at an import, or at a start that has lost its table. */
import { attempt } from '../../core/errors.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import { copySums } from '../../legs/server/sums/stored-leg-sums.ts';
import { type ChosenCopy, chooseCopy } from '../../legs/sum-copies/choose-copy.ts';
import { NO_DAMAGE } from '../../schema/damage-record.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { LegRecord, StateFile } from '../../schema/recorded-state.ts';
import { isOfLaterVersion } from '../../state-dir/json-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { readSums } from '../../state-dir/read-sums.ts';
import { findStateFile, writeStateFile } from '../../state-dir/state-file.ts';
import { areSumsElsewhere, sumsPath } from '../../state-dir/sums-place.ts';
import { moveFile, removeQuietly, replaceFile } from '../../state-dir/write-file.ts';
import { storeAdopted } from './sums-file.ts';

/**
 * Replaces the table of an inactive mirror, which the caller has locked. `stateFile`: null for a new mirror that
 * continues the data of another. Throws a `FileError`.
 */
export function restoreSums(
  paths: StatePaths,
  definition: MirrorDefinition,
  stateFile: StateFile | null,
  chosen: ChosenCopy,
): void {
  const { table, doubt, rescued } = chosen;
  const withRescue = (leg: LegRecord): LegRecord =>
    rescued.some(({ path, offsetBytes }) => path === leg.path && offsetBytes === leg.offsetBytes)
      ? { ...leg, damage: { ...(leg.damage ?? NO_DAMAGE), isRescued: true } }
      : leg;
  const file = sumsPath(paths, definition.name);
  // An empty file only holds the space that the copy needs.
  if (statOf(file)?.size === 0n) replaceFile(file, '');
  try {
    copySums({ stored: chosen, table }, `${file}.copy`);
    moveFile(`${file}.copy`, file);
  } finally {
    removeQuietly(`${file}.copy`);
  }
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

/**
 * For an activation that has locked the legs, apart from the `missing` ones. Null: the table is intact, no leg has
 * a copy, or that cannot be stored.
 */
export function restoreLostSums(
  paths: StatePaths,
  definition: MirrorDefinition,
  stateFile: StateFile,
  missing: ReadonlyMap<number, unknown>,
): { readonly stateFile: StateFile; readonly note: string } | null {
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
  const restored = attempt(() => restoreSums(paths, definition, stateFile, chosen));
  const outcome = restored.ok
    ? describeRestoredSums(chosen)
    : `the copy on ${chosen.copy.leg.path} cannot be restored: ${restored.error.message}`;
  const note = `${definition.name}: ${loss.reason}; ${outcome}`;
  return { stateFile: findStateFile(paths, definition) ?? stateFile, note };
}

/** Null also for a table that must not be replaced: its disk is not mounted, or a later version has written it. */
function findLoss(paths: StatePaths, name: string): { reason: string; isTotal: boolean } | null {
  const file = sumsPath(paths, name);
  if (areSumsElsewhere(paths, name) && statOf(file) === null) return null;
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
