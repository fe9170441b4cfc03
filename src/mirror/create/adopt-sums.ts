/**
 * Gives an imported mirror the checksums that the server of a newest leg has kept. So the machine that
 * takes over knows where that leg is damaged, and on the way back an older leg can supply these blocks.
 */

import { commonBytes } from '../../core/byte-ranges.ts';
import { attempt, expected } from '../../core/errors.ts';
import { FORMATS } from '../../core/format-versions.ts';
import { JsonFault, readJson } from '../../core/json-reader.ts';
import { SECTOR_BYTES } from '../../core/units.ts';
import { isPossibleJournal } from '../../engine/checksums/journal/replay.ts';
import { withDoubt } from '../../engine/checksums/resume-sums.ts';
import type { StoredTable } from '../../engine/checksums/stored-table.ts';
import { directoryRange, SumDirectory } from '../../engine/checksums/sum-directory.ts';
import { crc32 } from '../../io/block-sums.ts';
import { withRemoteSums } from '../../legs/remote/ask-server.ts';
import {
  copySums,
  findAmong,
  findServerSums,
  type SealedLeg,
  usedParts,
} from '../../legs/server/sums/stored-leg-sums.ts';
import { placesOfSums, pointToSums } from '../../legs/server/sums/sums-signpost.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import { legSumsHeader, SUMS_SCHEMA, type SumsHeader } from '../../schema/sums-header.ts';
import { lockMirror } from '../../state-dir/mirror-lock.ts';
import { filePath, legPaths, type StatePaths } from '../../state-dir/paths.ts';
import { isPossibleLayout, layoutOf, readTableOf } from '../../state-dir/read-sums.ts';
import { wantsChecksums } from '../../state-dir/settings-file.ts';
import {
  moveSideFile,
  readSidePart,
  removeSideFile,
  writePart,
  writeSideFile,
} from '../../state-dir/side-file.ts';
import { readStateFile, writeStateFile } from '../../state-dir/state-file.ts';
import { replaceFile } from '../../state-dir/write-file.ts';
import { shrinkSums } from '../../store/files/sums-file.ts';
import { versioned } from '../../upgrade/versioned.ts';

/** Call it after the import. False: the mirror has none, so its first activation computes them. */
export async function adoptSums(
  paths: StatePaths,
  definition: MirrorDefinition,
  leg: Omit<SealedLeg, 'id'>,
): Promise<boolean> {
  const { name } = definition;
  const file = filePath(paths, name, 'sums');
  const lock = attempt(() => lockMirror(paths, name, 'change'));
  if (!lock.ok) return false;
  try {
    const stateFile = readStateFile(paths, definition);
    // A service may have activated the mirror since the import.
    if (!stateFile.ok || !stateFile.value || stateFile.value.activation !== leg.label?.activation)
      return false;
    if (!wantsChecksums(paths, definition)) return false;
    const table = isNbdUri(leg.path) ? await fetchSums(leg.path, file) : takeSums(paths, leg, file);
    if (table !== null) finishFile(paths, definition, stateFile.value, table);
    return table !== null;
  } catch (error) {
    expected(error);
    attempt(() => removeSideFile(file));
    return false;
  } finally {
    lock.value.release();
  }
}

/** The file is moved if possible, because a copy delays the failover. Its server can take the sums back. */
function takeSums(own: StatePaths, leg: Omit<SealedLeg, 'id'>, file: string): StoredTable | null {
  return findAmong(placesOfSums(leg.path, own).map(legPaths), (paths, name) => {
    const found = findServerSums(paths, name, { ...leg, id: '' });
    if (found === null) return null;
    const isOwn = paths.stateDir === legPaths(own).stateDir;
    if (isOwn) moveSideFile(filePath(paths, name, 'sums'), file);
    else copySums(found, file);
    pointToSums(leg.path, own);
    return found.table;
  });
}

function fetchSums(uri: string, file: string): Promise<StoredTable> {
  return withRemoteSums(uri, async (read) => {
    const start = Buffer.from(await read({ offset: 0, length: SECTOR_BYTES }));
    const [line = ''] = start.toString().split('\n');
    const header = readJson(line, versioned(FORMATS.legChecksums, legSumsHeader));
    const [layout, { journal }] = [layoutOf(header), header];
    if (!isPossibleLayout(layout)) throw new JsonFault('pageBytes', 'does not fit the size');
    if (journal && !isPossibleJournal(journal)) throw new JsonFault('journal', 'is damaged');
    const directory = SumDirectory.decode(layout, crc32, await read(directoryRange(layout)));
    replaceFile(file, '');
    for (const part of [...(journal ? [journal] : []), ...usedParts(directory)]) {
      writePart(file, { offset: part.offset, bytes: await read(part) });
    }
    return readTableOf(header, (range) => readSidePart(file, range));
  });
}

/** The open zones of the server await a decision. The leg may be longer than the mirror. Throws a `FileError`. */
function finishFile(
  paths: StatePaths,
  definition: MirrorDefinition,
  stateFile: StateFile,
  table: StoredTable,
): void {
  const { name, uuid, sizeBytes } = definition;
  const undecided = commonBytes(table.openRanges, [{ offset: 0, length: sizeBytes }]);
  if (undecided.length > 0)
    writeStateFile(paths, definition, withDoubt(stateFile, { undecided, isIncomplete: true }));
  const header: SumsHeader = {
    schema: SUMS_SCHEMA,
    uuid,
    activation: stateFile.activation,
    previous: null,
    isOpen: false,
    sizeBytes: table.layout.sizeBytes,
    pageBytes: table.layout.pageBytes,
    journal: table.place,
  };
  writeSideFile(filePath(paths, name, 'sums'), header, table.takeChanges());
  shrinkSums(paths, name, sizeBytes);
}
