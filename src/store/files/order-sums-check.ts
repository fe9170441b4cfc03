/**
 * Orders the check that an activation with checksums begins with:
 *
 *   sums are missing that nothing else computes    a check of all regions
 *   a leg may have been written after a crash       the same, to find those blocks
 *   the sums may be older than the data            the same, to record where they cannot decide
 *   a crash has interrupted a check                it starts again without repair, because a leg may have been written since
 */
import {
  type ByteRanges,
  bytesIn,
  joinRanges,
  NO_BYTES,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { CheckRecorder, isRepair, isUnfinished } from '../../daemon/check/check-recorder.ts';
import { scheduledCheck } from '../../daemon/check/scheduled-checks.ts';
import type { ActivationPlan, PlanInput } from '../../engine/activation/activation-plan.ts';
import { wholeOf } from '../../engine/changes/last-copy.ts';
import { markedRanges } from '../../engine/checksums/resume-sums.ts';
import type { CheckReport } from '../../schema/check-report.ts';
import { UNSUMMED_SHARE_MAX } from '../../schema/leg-sums.ts';
import { readCheckFile, readDisputed, writeCheckReport } from '../../state-dir/check-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { isEmpty } from './kept-file.ts';
import type { KeptSums } from './kept-sums.ts';

/** Call it between `plan` and `open` of the sums, so that an interrupted activation orders the same. */
export function orderSumsCheck(
  paths: StatePaths,
  input: PlanInput,
  plan: ActivationPlan,
  sums: KeptSums,
): void {
  const { definition, stateFile } = input;
  if (sums.error !== null || (sums.resumed === null && !sums.isLost)) return;
  const { report, error } = readCheckFile(paths, definition);
  if (error !== null) return;
  const unsummed = bytesIn(findUnsummed(paths, input, plan, sums));
  const lacksSums = unsummed > UNSUMMED_SHARE_MAX * definition.sizeBytes;
  const hasCrashed = stateFile?.open === true;
  const isAdopted =
    sums.resumed?.adoptedBecause !== undefined && plan.copyRegions < plan.geometry.regionCount;
  const isRescued = hasCrashed && plan.damage.some((one) => one.isRescued);
  const isOutdated = hasCrashed || (lacksSums && sums.isLost);
  const { regionCount } = plan.geometry;
  const check = chooseCheck(report, regionCount, lacksSums || isRescued || isAdopted, isOutdated);
  if (check === null) return;
  const differing = new Uint8Array(regionCount);
  const recorder = new CheckRecorder(definition, report, differing, () => new Date());
  const begun = recorder.begin({ ...check, anew: true });
  writeCheckReport(paths, definition, { ...(recorder.report ?? begun), state: check.state });
}

function chooseCheck(
  report: CheckReport | null,
  regionCount: number,
  needsAll: boolean,
  isOutdated: boolean,
) {
  if (needsAll && mayReplace(report))
    return { ...scheduledCheck(regionCount), state: 'running' } as const;
  return isOutdated ? startedAgain(report) : null;
}

/** A check of all regions computes the sums as well. After a repair of some, the next activation orders one. */
function mayReplace(report: CheckReport | null): boolean {
  if (report === null || !isUnfinished(report)) return true;
  return !isRepair(report) && report.end - report.first < report.regionCount;
}

/** Null if it may continue. The owner has not agreed to overwrite what a rescue system has written since. */
function startedAgain(report: CheckReport | null): CheckReport | null {
  if (report === null || !isUnfinished(report)) return null;
  if (isRepair(report)) return { ...report, repairs: undefined, repairFrom: null };
  return report.next > report.first ? report : null;
}

/**
 * The pages without any sum, apart from those that recovery or a comparison will read. Mismatches are left
 * out, too, because no check gives them a sum.
 */
function findUnsummed(
  paths: StatePaths,
  input: PlanInput,
  plan: ActivationPlan,
  { resumed }: KeptSums,
): ByteRanges {
  const { definition } = input;
  if (plan.copyRegions === plan.geometry.regionCount) return NO_BYTES;
  const unknown =
    resumed?.table.content.findPages(false) ?? (isEmpty(input) ? NO_BYTES : wholeOf(definition));
  if (unknown.length === 0) return NO_BYTES;
  const recovered = plan.copyRegions > 0 ? [...markedRanges(plan)] : [];
  return withoutBytes(unknown, joinRanges([...recovered, ...readDisputed(paths, definition)]));
}
