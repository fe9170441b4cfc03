/**
 * Gives an imported mirror the checksums that the server of a newest leg has kept, or a copy on a leg. So the machine that
 * takes over knows where that leg is damaged, and on the way back an older leg can supply these blocks.
 */

import path from 'node:path';
import { attempt, expected } from '../../core/errors.ts';
import { FORMATS } from '../../core/format-versions.ts';
import { JsonFault, readJson } from '../../core/json-reader.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import { isPossibleJournal } from '../../engine/checksums/journal/replay.ts';
import { directoryRange, SumDirectory } from '../../engine/checksums/sum-directory.ts';
import { crc32 } from '../../io/block-sums.ts';
import { withRemoteSums } from '../../legs/remote/ask-server.ts';
import {
  copySums,
  type FoundSums,
  findAmong,
  findServerSums,
  type SealedLeg,
  usedParts,
} from '../../legs/server/sums/stored-leg-sums.ts';
import { placesOfSums, pointToSums } from '../../legs/server/sums/sums-signpost.ts';
import type { ChosenCopy } from '../../legs/sum-copies/choose-copy.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import { legSumsHeader } from '../../schema/sums-header.ts';
import { lockMirror } from '../../state-dir/mirror-lock.ts';
import { legPaths, type StatePaths } from '../../state-dir/paths.ts';
import { isPossibleLayout, layoutOf, readSums, readTableOf } from '../../state-dir/read-sums.ts';
import { wantsChecksums } from '../../state-dir/settings-file.ts';
import { moveSideFile, readSidePart, writePart } from '../../state-dir/side-file.ts';
import { readStateFile } from '../../state-dir/state-file.ts';
import { areSumsElsewhere, sumsPath } from '../../state-dir/sums-place.ts';
import { moveFile, removeQuietly, replaceFile } from '../../state-dir/write-file.ts';
import { restoreSums } from '../../store/files/restore-sums.ts';
import { storeAdopted } from '../../store/files/sums-file.ts';
import { versioned } from '../../upgrade/versioned.ts';

type TakenSums = Pick<FoundSums, 'table' | 'undecided'>;

/** Call it after the import. `hasPeers`: other legs are as new as this one. False: there are none. */
export function adoptSums(
  paths: StatePaths,
  definition: MirrorDefinition,
  leg: Omit<SealedLeg, 'id'>,
  hasPeers: boolean,
): Promise<boolean> {
  return whileImported(paths, definition, leg.label?.activation, async (stateFile) => {
    if (stateFile === null) return false;
    const file = sumsPath(paths, definition.name);
    const found = isNbdUri(leg.path) ? await fetchSums(leg.path, file) : takeSums(paths, leg, file);
    if (found === null) return false;
    const doubt = { undecided: found.undecided, isIncomplete: true };
    // The server of a remote leg keeps rejecting its corrupt blocks, which the peers may have right.
    const table = hasPeers && isNbdUri(leg.path) ? found.table.withoutMarks() : found.table;
    storeAdopted(paths, definition, stateFile, table, doubt);
    return true;
  });
}

/** The same for a copy on a leg. `activation`: that of the newest label. */
export function adoptCopy(
  paths: StatePaths,
  definition: MirrorDefinition,
  activation: string,
  chosen: ChosenCopy,
): Promise<boolean> {
  return whileImported(paths, definition, activation, async (stateFile) => {
    restoreSums(paths, definition, stateFile, chosen);
    return true;
  });
}

/** Calls `adopt` with the mirror locked. A new mirror has no state file. */
async function whileImported(
  paths: StatePaths,
  definition: MirrorDefinition,
  activation: string | undefined,
  adopt: (stateFile: StateFile | null) => Promise<boolean>,
): Promise<boolean> {
  const { name } = definition;
  const lock = attempt(() => lockMirror(paths, name, 'change'));
  if (!lock.ok) return false;
  try {
    const stateFile = readStateFile(paths, definition);
    // A service may have activated the mirror since the import.
    if (!stateFile.ok || (stateFile.value && stateFile.value.activation !== activation))
      return false;
    if (!wantsChecksums(paths, definition)) return false;
    // Throws if the disk of the file is missing, or a later version has written it.
    readSums(paths, name);
    return await adopt(stateFile.value);
  } catch (error) {
    expected(error);
    return false;
  } finally {
    lock.value.release();
  }
}

/** The file is moved if possible, because a copy delays the failover. Its server can take the sums back. */
function takeSums(own: StatePaths, leg: Omit<SealedLeg, 'id'>, file: string): TakenSums | null {
  return findAmong(placesOfSums(leg.path, own).map(legPaths), (paths, name) => {
    const found = findServerSums(paths, name, { ...leg, id: '' });
    if (found === null) return null;
    const isOwn = paths.stateDir === legPaths(own).stateDir && !areSumsElsewhere(paths, name);
    if (isOwn && path.dirname(file) === own.stateDir) moveSideFile(sumsPath(paths, name), file);
    else copySums(found, file);
    pointToSums(leg.path, own);
    return found;
  });
}

function fetchSums(uri: string, file: string): Promise<TakenSums> {
  return withRemoteSums(uri, async (read) => {
    const start = Buffer.from(await read({ offset: 0, length: SECTOR_BYTES }));
    const [line = ''] = start.toString().split('\n');
    const header = readJson(line, versioned(FORMATS.legChecksums, legSumsHeader));
    const [layout, { journal }] = [layoutOf(header), header];
    if (!isPossibleLayout(layout)) throw new JsonFault('pageBytes', 'does not fit the size');
    if (journal && !isPossibleJournal(journal)) throw new JsonFault('journal', 'is damaged');
    const directory = SumDirectory.decode(layout, crc32, await read(directoryRange(layout)));
    // The mirror keeps its own table until this one is complete.
    const fetched = `${file}.copy`;
    try {
      replaceFile(fetched, '');
      for (const part of [...(journal ? [journal] : []), ...usedParts(directory)])
        writePart(fetched, { offset: part.offset, bytes: await read(part) });
      moveFile(fetched, file);
    } finally {
      removeQuietly(fetched);
    }
    const table = readTableOf(header, (range) => readSidePart(file, range));
    return { table, undecided: table.openRanges };
  });
}
