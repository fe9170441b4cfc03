/** What a crash of an active mirror would leave to resync. */

import type { MirrorStatus } from './mirror-status.ts';

/** `marked`: the regions that the log does not call clean. */
export type CrashResync = 'marked' | 'everything' | 'nothing';

export function findCrashResync({ legs, log }: MirrorStatus): CrashResync {
  if (legs.length < 2) return 'nothing';
  return log.type === 'core' || log.letter !== 'A' ? 'everything' : 'marked';
}

/** Null: the mirror is not active, or the number is not known. */
export function crashResyncBytes(status: MirrorStatus): number | null {
  const { active, regionCount, inSyncRegions, dirtyRegions, keptRegions, sizeBytes } = status;
  if (!active || inSyncRegions === null || dirtyRegions === null) return null;
  const marked = regionCount - inSyncRegions + dirtyRegions + (keptRegions ?? 0);
  const bytes = { marked: marked * status.regionSizeBytes, everything: sizeBytes, nothing: 0 };
  return Math.min(sizeBytes, bytes[findCrashResync(status)]);
}
