/** The free space that mirrorctl leaves on a file system. Nothing here blocks, unlike spare-room.ts. */
import fs from 'node:fs';
import { SECTOR_BYTES } from '../../core/units.ts';

const FLOOR_BYTES_MAX = 64 * 2 ** 20;

export interface FreeSpace {
  readonly freeBytes: number;
  /** What stays free for the state file and for other programs. */
  readonly floorBytes: number;
}

export function freeSpaceOf({ bsize, blocks, bavail }: fs.StatsFs): FreeSpace {
  return { freeBytes: bavail * bsize, floorBytes: Math.min(FLOOR_BYTES_MAX, (blocks * bsize) / 8) };
}

/** Answers by how much a file may grow; without limit if it has no holes, or if that is unknown. */
export function askForRoom(
  { fd, path }: { readonly fd: number; readonly path: string },
  answer: (roomBytes: number) => void,
): void {
  fs.fstat(fd, (failure, stat) => {
    if (failure !== null || stat.blocks * SECTOR_BYTES >= stat.size) return answer(Infinity);
    fs.statfs(path, (error, space) => answer(error === null ? roomIn(space) : Infinity));
  });
}

/** Root may use the blocks that are reserved for it. */
function roomIn(space: fs.StatsFs): number {
  const bavail = process.geteuid?.() === 0 ? space.bfree : space.bavail;
  const { freeBytes, floorBytes } = freeSpaceOf({ ...space, bavail });
  return freeBytes - floorBytes;
}
