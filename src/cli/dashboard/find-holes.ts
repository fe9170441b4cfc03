/** Finds the empty parts of a mirror for the map, from the holes of a leg that is a local file. */

import { constants, open, stat, statfs } from 'node:fs/promises';
import path from 'node:path';
import type { RegionRange } from '../../core/region-geometry.ts';
import { fileSystemOfType } from '../../io/open/device-properties.ts';
import { ENXIO, seekAsync } from '../../io/syscalls/file-calls.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';

/** A larger mirror is searched in groups of regions; a map has hardly more cells. */
const SEEKS_MAX = 2048;

type Geometry = Pick<MirrorStatus, 'regionCount' | 'regionSizeBytes'>;

/** Null: no leg tells them cheaply. */
export async function findHoles(status: MirrorStatus): Promise<readonly RegionRange[] | null> {
  // The status may be that of another machine, on which a path means another file.
  if (status.log.type === 'etcd') return null;
  const leg = status.legs.find(
    ({ path: file, data, works, usesOld }) =>
      path.isAbsolute(file) && data === 'complete' && works !== false && !usesOld,
  );
  if (leg === undefined) return null;
  // For example, the user may watch the mirror, but not read its legs.
  return await findHolesOfFile(leg.path, leg.offsetBytes, status).catch(() => null);
}

export async function findHolesOfFile(
  file: string,
  offsetBytes: number,
  { regionCount, regionSizeBytes }: Geometry,
): Promise<readonly RegionRange[] | null> {
  if (!(await stat(file)).isFile()) return null;
  const { reportsHoles, mayStall, commitsToSeek } = fileSystemOfType((await statfs(file)).type);
  if (!reportsHoles || mayStall || commitsToSeek) return null;
  const group = Math.ceil(regionCount / SEEKS_MAX);
  const holes: RegionRange[] = [];
  const handle = await open(file, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    // Only SEEK_DATA, because some file systems search for the end of data page by page.
    for (let first = 0; first < regionCount; ) {
      const position = offsetBytes + first * regionSizeBytes;
      const data = await new Promise<number>((ended) =>
        seekAsync(handle.fd, 'data', position, ended),
      );
      if (data < 0 && data !== ENXIO) return null;
      const found = data === ENXIO ? Infinity : Math.floor((data - offsetBytes) / regionSizeBytes);
      const end = Math.min(found, regionCount);
      if (end > first) holes.push({ first, count: end - first });
      first = end + group;
    }
    return holes;
  } finally {
    await handle.close();
  }
}
