/**
 * Describes NAME.changes (engine/backup/era-table.ts) for kept-file.ts. Without the file, the next
 * backup compares everything.
 */

import { command, step } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import { FORMATS } from '../../core/format-versions.ts';
import { formatBytes } from '../../core/sizes.ts';
import type { ChangesStart } from '../../daemon/worker/worker-messages.ts';
import { EraTable, eraLayoutOf, eraTableRange } from '../../engine/backup/era-table.ts';
import { resumeEras } from '../../engine/backup/resume-eras.ts';
import type { StoredSideFile } from '../../engine/checksums/resume-sums.ts';
import { crc32 } from '../../io/block-sums.ts';
import { BACKED_UP_BYTES_MAX } from '../../schema/backup.ts';
import { changesHeader } from '../../schema/sums-header.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { readSideFile, removeSideFile } from '../../state-dir/side-file.ts';
import { upgradeEraTable } from '../../upgrade/backups.ts';
import { versioned } from '../../upgrade/versioned.ts';
import type { FileContent, FileKind } from './kept-file.ts';
import { isLogRestored } from './restored-log.ts';

const pathOf = (paths: StatePaths, name: string): string => filePath(paths, name, 'changes');

const read = (paths: StatePaths, name: string): StoredSideFile | string =>
  readSideFile(pathOf(paths, name), versioned(FORMATS.changes, changesHeader));

export const CHANGES_FILE: FileKind<ChangesStart> = {
  noun: 'backup checkpoints',
  pathOf,
  remove: (paths, name) => removeSideFile(pathOf(paths, name)),
  read,
  create({ name, sizeBytes }) {
    if (sizeBytes > BACKED_UP_BYTES_MAX) {
      const message = `backups need a mirror of at most ${formatBytes(BACKED_UP_BYTES_MAX)}`;
      throw new MirrorError('USAGE', message, {}, [
        step('', command`mirrorctl set ${name} backups=off`),
      ]);
    }
    return contentOf(EraTable.decode(eraLayoutOf(sizeBytes), crc32));
  },
  resume(paths, input, plan) {
    const { name, sizeBytes } = input.definition;
    const stored = read(paths, name);
    if (typeof stored === 'string') return stored;
    if (isLogRestored(input)) return 'the log may be an older copy';
    const table = resumeEras(stored, input, plan, { layout: eraLayoutOf(sizeBytes), hash: crc32 });
    return table === null ? 'they may be incomplete' : contentOf(upgradeEraTable(table));
  },
};

function contentOf(table: EraTable): FileContent<ChangesStart> {
  const { layout, words } = table;
  return {
    format: { schema: FORMATS.changes.schema },
    takeChanges: () => ({ parts: table.takeChanges(), last: eraTableRange(layout) }),
    startWith: (device) => ({ layout, words, device }),
    inMemory: { layout, words, device: null },
  };
}
