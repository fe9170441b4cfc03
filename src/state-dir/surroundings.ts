/** Reads the files and disks of a mirror for upgrade/, which has no I/O. */
import { constants, readSync } from 'node:fs';
import { tryOrNull } from '../core/errors.ts';
import { SECTOR_BYTES } from '../core/units.ts';
import { identityOf, statOf } from '../io/identity/device-identity.ts';
import { legIdentity } from '../io/identity/leg-identity.ts';
import { withOpenFile } from '../io/syscalls/file-calls.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import type { Surroundings } from '../upgrade/surroundings.ts';
import { readCheckFile } from './check-file.ts';
import type { StatePaths } from './paths.ts';
import { sumsPath } from './sums-place.ts';

export function surroundingsOf(paths: StatePaths, definition: MirrorDefinition): Surroundings {
  return {
    legs: definition.legs,
    readCheckReport: (upgrade) => readCheckFile(paths, definition, upgrade).report,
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
