/** Tells which legs of an engine are online, in sync and up to date. */
import type { LegSyncState } from '../../engine/changes/change-rules.ts';
import { toSyncState } from '../../engine/changes/sync-state.ts';
import type { Engine } from '../../engine/engine.ts';
import { has, type LegMask, NO_LEGS, union } from '../../engine/leg-mask.ts';

/**
 * `unflushedLegs` do not count as in sync: what was copied to them would not survive a power
 * failure.
 */
export function findSyncState({ state }: Engine, unflushedLegs: LegMask = NO_LEGS): LegSyncState {
  const { syncMap, legs } = state;
  return toSyncState({
    primary: legs.primary,
    online: syncMap.onlineLegs,
    stale: state.trust.staleLegs,
    incomplete: union(syncMap.incompleteLegs, unflushedLegs),
    keepsPrimary:
      state.trust.differsInFreeSpace && has(legs.withoutErrors(syncMap.onlineLegs), legs.primary),
  });
}
