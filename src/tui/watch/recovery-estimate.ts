/** The progress of a resync or a check. Its speed and the time left are those that the daemon reports. */
import { type CheckStatus, countChecked } from '../../schema/check-report.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';

/** The share of the regions that recovery has done, from 0 to 1; null: unknown. */
export function doneShare({ doneRegions, totalRegions }: MirrorStatus['recovery']): number | null {
  if (doneRegions === null) return null;
  return Math.max(0, Math.min(1, doneRegions / Math.max(1, totalRegions)));
}

/** The check that runs or is paused. Null: there is none, or a resync has precedence. */
export function shownCheck({ check, activity, active }: MirrorStatus): CheckStatus | null {
  const isUnfinished = check?.state === 'running' || check?.state === 'paused';
  const isResyncing = activity === 'recovering' || activity === 'paused';
  return active && isUnfinished && !isResyncing ? check : null;
}

/** The first region that a check has not reached. Its `nextRegion` stays at a slow region that others have passed. */
export const positionOf = (check: CheckStatus): number => check.firstRegion + countChecked(check);

export const checkedShare = (check: CheckStatus): number =>
  countChecked(check) / Math.max(1, check.endRegion - check.firstRegion);

/** Recovery can do nothing until a leg works again or is replaced, so there is no progress to show. */
export function waitsForLeg({ recoverableRegions, legs }: MirrorStatus): boolean {
  return recoverableRegions === 0 && legs.some(({ works }) => works === false);
}
