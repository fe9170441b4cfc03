/** Says which legs a change may rely on. The engine, the state file and a log in etcd only supply the facts. */

import type { LegIndex } from '../../core/units.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import type { FoundLeg } from '../identity/judge-leg.ts';
import { isMissing, type RecognizedLegs } from '../identity/recognize-legs.ts';
import { has, type LegMask, legsOf, maskOf, maskWhere, without } from '../leg-mask.ts';
import type { LegSyncState } from './change-rules.ts';

interface SyncFacts extends Pick<LegSyncState, 'primary' | 'keepsPrimary'> {
  readonly online: LegMask;
  /** The legs that have missed writes. */
  readonly stale: LegMask;
  /** Also those that may differ although they have missed none. Absent: there are no such legs. */
  readonly incomplete?: LegMask;
}

export function toSyncState(facts: SyncFacts): LegSyncState {
  const { primary, online, stale, incomplete = stale, keepsPrimary } = facts;
  return {
    primary,
    online: legsOf(online),
    inSync: legsOf(without(online, incomplete)),
    current: legsOf(without(online, stale)),
    keepsPrimary,
  };
}

/** For an inactive mirror. Before the first activation only the source is in sync, unless the legs were declared equal. */
export function recordedSyncState(
  { legs, source, syncIntent }: MirrorDefinition,
  { stateFile, blank }: RecognizedLegs,
  found: readonly (FoundLeg | null)[],
): LegSyncState {
  const primary = stateFile?.primary ?? source;
  const hasAllWrites = (leg: LegIndex): boolean =>
    stateFile
      ? stateFile.legs[leg]?.missesSince === null
      : leg === source || syncIntent === 'nosync';
  const online = maskWhere(legs.length, (leg) => !isMissing(found[leg]));
  const stale = maskWhere(legs.length, (leg) => blank.includes(leg) || !hasAllWrites(leg));
  const keepsPrimary = stateFile?.differsInFreeSpace && has(without(online, stale), primary);
  const incomplete = keepsPrimary ? without(online, maskOf(primary)) : stale;
  return toSyncState({ primary, online, stale, incomplete, keepsPrimary });
}
