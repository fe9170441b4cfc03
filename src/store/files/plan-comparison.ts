/**
 * What the state directory cannot tell is compared, as after an `import`:
 *
 *   the log may be an older copy    the regions that it calls clean, because they may have been written
 *   no complete leg is proved       the same, because another computer may have written any leg
 *   the checksums are lost          the marked regions, because no sum shows a rotten primary
 */
import {
  type ByteRanges,
  commonBytes,
  joinRanges,
  NO_BYTES,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { orderComparison } from '../../daemon/check/check-recorder.ts';
import type { ActivationPlan, PlanInput } from '../../engine/activation/activation-plan.ts';
import { wholeOf } from '../../engine/changes/last-copy.ts';
import { crashedRanges, markedRanges } from '../../engine/checksums/resume-sums.ts';
import { isMissing } from '../../engine/identity/recognize-legs.ts';
import { readCheckFile, refuseLaterReport, writeCheckReport } from '../../state-dir/check-file.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { isLogRestored } from './restored-log.ts';

/** Null if nothing is in doubt. Call `store` before the log or the checksums are written. */
export function planComparison(
  paths: StatePaths,
  input: PlanInput,
  plan: ActivationPlan,
  hasLostSums: boolean,
): { readonly notes: readonly string[]; store(): void } | null {
  const { definition } = input;
  const { name, legs } = definition;
  const doubts = [
    {
      ranges: findUnlogged(input, plan),
      note: `${name}: the log may be an older copy, so the legs are compared`,
    },
    {
      ranges: plan.inDoubt ? findClean(input, plan) : NO_BYTES,
      note: `${name}: another computer may have written to a disk while it was away, so the legs are compared`,
    },
    {
      ranges: hasLostSums ? findUnproved(input, plan) : NO_BYTES,
      note: `${name}: no checksum shows which leg is right, so the regions of the crash are compared instead of copied`,
    },
  ].filter(({ ranges }) => ranges.length > 0);
  if (doubts.length === 0 || legs.length === 1) return null;
  const stored = readCheckFile(paths, definition);
  refuseLaterReport(stored);
  const compared = joinRanges(doubts.flatMap(({ ranges }) => ranges));
  return {
    notes: doubts.map(({ note }) => note),
    store: () =>
      writeCheckReport(paths, definition, orderComparison(definition, stored.report, compared)),
  };
}

function findUnlogged(input: PlanInput, plan: ActivationPlan): ByteRanges {
  if (!isLogRestored(input) || plan.syncIntent === 'sync') return NO_BYTES;
  return withoutBytes(wholeOf(input.definition), joinRanges([...markedRanges(plan)]));
}

/** Marked regions recover as usual. A core log would have the whole mirror copied from one leg. */
function findClean({ definition, found }: PlanInput, plan: ActivationPlan): ByteRanges {
  // The missing legs become witnesses, and are compared when they return.
  const isAlone = found.filter((leg) => !isMissing(leg)).length === 1;
  if (isAlone && plan.area !== null) return NO_BYTES;
  const marked = plan.area === null ? NO_BYTES : joinRanges([...markedRanges(plan)]);
  return withoutBytes(wholeOf(definition), marked);
}

/** Where the checksums would have decided between the primary and a leg that has missed no write. */
function findUnproved({ definition }: PlanInput, plan: ActivationPlan): ByteRanges {
  if (plan.isNamed || definition.logIntent !== null) return NO_BYTES;
  const reserved = plan.absent?.length
    ? wholeOf(definition)
    : joinRanges(plan.intact.flatMap((ranges, leg) => (leg === plan.primary ? [] : ranges)));
  return commonBytes(crashedRanges(plan), reserved);
}
