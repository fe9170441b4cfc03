/**
 * After a crash, no stamp shows whether somebody has written to a leg, for example in a rescue system. Two
 * things still do:
 *
 * - An image file was modified long after the last write to the checksums, the state file and the log.
 * - The head of a file system, where most of them note that they were mounted, fails its checksums although
 *   no write was under way there. Checksums that may be old show that only if another leg matches them.
 *
 * Healing would undo that work, so it stops until the owner decides, or a check finds nothing wrong.
 */
import {
  type ByteRanges,
  commonBytes,
  joinRanges,
  overlaps,
  unitsOf,
} from '../../core/byte-ranges.ts';
import { attempt } from '../../core/errors.ts';
import { legIndex } from '../../core/units.ts';
import {
  type ActivationPlan,
  findIntactLegs,
  type PlanInput,
} from '../../engine/activation/activation-plan.ts';
import { wholeOf } from '../../engine/changes/last-copy.ts';
import type { ResumedSums } from '../../engine/checksums/resume-sums.ts';
import { isMissing } from '../../engine/identity/recognize-legs.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import { findFailingHeads } from '../../legs/sum-copies/failing-head.ts';
import { doubtedBytes, NO_DAMAGE } from '../../schema/damage-record.ts';
import type { LegPlace } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { sumsPath } from '../../state-dir/sums-place.ts';

/** A power cut can lose the latest times of modification, and a copy takes a moment to reach the log. */
const LATER_MS = 120_000;

export function withRescuedLegs(
  paths: StatePaths,
  input: PlanInput,
  plan: ActivationPlan,
  sums: ResumedSums,
): ActivationPlan {
  const [hasCrashed, isAdopted] = [plan.crash?.isLast === true, sums.adoptedBecause !== undefined];
  if (!hasCrashed && !isAdopted) return plan;
  // A log that is accepted leaves no leg intact.
  const complete = input.definition.legs.flatMap((_, leg) =>
    (plan.stateFile?.legs[leg]?.missesSince ?? null) === null && !plan.blank.includes(legIndex(leg))
      ? legIndex(leg)
      : [],
  );
  const intact = isAdopted && !plan.isNamed ? complete : findIntactLegs(plan);
  const failing = input.definition.legs.map((place, leg) => {
    if (isNbdUri(place.path) || isMissing(input.found[leg]) || !intact.includes(legIndex(leg)))
      return null;
    const blocks = attempt(() => findFailingHeads(place, sums.table));
    return joinRanges(blocks.ok ? blocks.value : []);
  });
  const onAllLegs = failing.reduce<ByteRanges>(
    (common, own) => commonBytes(common, own ?? common),
    wholeOf(input.definition),
  );
  const explained = isAdopted ? [...onAllLegs, ...sums.table.openRanges] : sums.doubt.undecided;
  const damage = input.definition.legs.map((place, leg) => {
    const [record, own] = [plan.damage[leg] ?? NO_DAMAGE, failing[leg]];
    if (own == null) return record;
    const ignored = joinRanges([...explained, ...doubtedBytes(record), ...plan.lost]);
    const { blockBytes } = sums.table.layout;
    const blocks = own.flatMap((range) => [...unitsOf(range, blockBytes)]);
    const isChanged = blocks.some((block) => !overlaps(ignored, block));
    return isChanged || (hasCrashed && isModifiedLater(paths, input, place))
      ? { ...record, isRescued: true }
      : record;
  });
  return { ...plan, damage };
}

function isModifiedLater(
  paths: StatePaths,
  { definition, log }: PlanInput,
  leg: LegPlace,
): boolean {
  const files = [sumsPath(paths, definition.name), filePath(paths, definition.name, 'stateFile')];
  const own = [...files, log?.path ?? ''].map(statOf);
  const image = statOf(leg.path);
  if (!image?.isFile() || !own.every((stat) => stat?.isFile())) return false;
  return own.every((stat) => Number(image.mtimeMs) > Number(stat?.mtimeMs) + LATER_MS);
}
