/**
 * The checkpoints from which the present data of a mirror has come in an unbroken line. A backup names
 * its checkpoint, so the mirror can tell whether it continues that backup (engine/changes/last-backup.ts).
 */

import { count, listOf, nullable, object, text, type ValueOf } from '../core/json-reader.ts';

export const backupLine = object({
  /** The checkpoints `first-tag` to `last-tag` (engine/backup/era-table.ts). The newest run is last. */
  runs: listOf(object({ tag: text, first: count, last: count })),
  /** Why the line last began anew; continues "because …". Null: it never has. */
  doubt: nullable(text),
});
export type BackupLine = ValueOf<typeof backupLine>;

export const NO_LINE: BackupLine = { runs: [], doubt: null };
