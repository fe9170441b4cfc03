/** Says how much of a file system mirrorctl may fill with what it can do without. */
import { statfsSync } from 'node:fs';
import { tryOrNull } from '../../core/errors.ts';
import { type FreeSpace, freeSpaceOf } from './space-floor.ts';

/** Throws an error of the system. */
export function readFreeSpace(directory: string): FreeSpace {
  return freeSpaceOf(statfsSync(directory));
}

/** What may be taken in `directory`; without limit if that is unknown. */
export function findRoom(directory: string): number {
  const space = tryOrNull(() => readFreeSpace(directory));
  return space === null
    ? Number.POSITIVE_INFINITY
    : Math.max(0, space.freeBytes - space.floorBytes);
}
