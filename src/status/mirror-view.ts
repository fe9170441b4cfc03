/** What decides whether a mirror takes a command. It is the same for active and inactive mirrors. */

import { isEtcdAway, isOfDamagedLog, type MirrorError } from '../core/errors.ts';
import { commandTo, type Operation, operationOf, operationsIn } from '../core/operation.ts';
import type { LegSyncState } from '../engine/changes/change-rules.ts';
import type { MirrorDefinition } from '../schema/definition.ts';
import { wordForLeg } from '../schema/leg-names.ts';
import { dependsOnDeletedLegs } from './deleted-legs.ts';
import type { ActiveObservation, InactiveObservation, Observation } from './observation.ts';
import { waitsForLegs } from './start-alone.ts';

export interface MirrorView {
  readonly definition: MirrorDefinition;
  readonly isActive: boolean;
  readonly isReadOnly: boolean;
  /** Good data exists only in deleted files, which the daemon keeps open. */
  readonly mustStayActive: boolean;
  /** The legs differ, and only the owner can say which one is right. */
  readonly hasMismatch: boolean;
  /** Null: unknown, because an earlier command of the same step has changed it. */
  readonly syncState: LegSyncState | null;
  /** A check that keeps another from starting. `stuck`: waiting for an idle mirror would not outlast it. */
  readonly check: 'none' | 'running' | 'stuck';
  /** The setting `degraded` forbids a start, because a leg is missing. */
  readonly awaitsLeg: boolean;
  /** Why no start can be planned, which a change of legs needs. `remedies` remove the cause. */
  readonly obstacle: {
    readonly error: MirrorError;
    readonly remedies: readonly Operation[];
  } | null;
}

export function viewOf(seen: Observation): MirrorView {
  const isActive = seen.source === 'daemon';
  return {
    definition: seen.definition,
    isActive,
    isReadOnly: seen.readOnly,
    mustStayActive: isActive && dependsOnDeletedLegs(seen.engine, seen.targets),
    hasMismatch: hasMismatch(seen),
    syncState: syncStateOf(seen),
    check: isActive ? checkOf(seen) : 'none',
    awaitsLeg: !isActive && findAwaitedLeg(seen) !== undefined,
    obstacle: isActive ? null : obstacleOf(seen),
  };
}

/** For a command that has not examined the mirror, and knows only `facts`. */
export const viewWith = (
  definition: MirrorDefinition,
  facts: Partial<MirrorView> = {},
): MirrorView => ({
  definition,
  isActive: false,
  isReadOnly: definition.readOnly,
  mustStayActive: false,
  hasMismatch: false,
  syncState: null,
  check: 'none',
  awaitsLeg: false,
  obstacle: null,
  ...facts,
});

export const hasMismatch = ({ mismatchedRegions }: Observation): boolean =>
  (mismatchedRegions ?? 0) > 0;

export const syncStateOf = (seen: Observation): LegSyncState =>
  seen.source === 'daemon' ? seen.engine : seen.syncState;

export const hasUsablePrimary = ({ primary, faults }: InactiveObservation): boolean =>
  primary !== null && faults[primary] === null;

/** The first leg without which the setting `degraded` allows no start. */
export function findAwaitedLeg(seen: InactiveObservation): number | undefined {
  const { needed, plan, silentDaemon } = seen;
  const needsSource = plan.ok && !hasUsablePrimary(seen);
  if (silentDaemon !== null || needed === undefined) return undefined;
  return waitsForLegs(needed.degraded, needsSource) ? needed.legs[0] : undefined;
}

function checkOf({ check, engine }: ActiveObservation): MirrorView['check'] {
  // A scheduled check gives way to one that the user starts.
  if (check?.state !== 'running' || check.scheduled) return 'none';
  // The mirror is not idle while the resync waits for a repair, and it is idle while the check waits for a leg.
  return engine.recovery.regionsLeft > 0 || engine.check.waitsFor === 'leg' ? 'stuck' : 'running';
}

function obstacleOf(seen: InactiveObservation): MirrorView['obstacle'] {
  const { definition, plan, changedLegs, withoutPrimary = [] } = seen;
  if (plan.ok) return null;
  const { error } = plan;
  const needsDecision = error.code === 'LEG_CHANGED' || error.code === 'CONFIRMATION_NEEDED';
  if (!needsDecision && !isEtcdAway(error) && !isOfDamagedLog(error)) return null;
  const overwrite = (hasUsablePrimary(seen) ? changedLegs : []).flatMap(
    (leg) => operationOf(commandTo.clear(definition.name, wordForLeg(definition.legs, leg))) ?? [],
  );
  return { error, remedies: [...overwrite, ...operationsIn(...error.advice, ...withoutPrimary)] };
}
