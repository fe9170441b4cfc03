/** Begins a check or a repair for the command and for the library: its refusals, its notes and its question. */

import { expected, MirrorError } from '../../core/errors.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { formatRegions } from '../../core/sizes.ts';
import { isRepair } from '../../daemon/check/check-recorder.ts';
import { lossIn, withAnswer } from '../../engine/changes/last-copy.ts';
import { parseRanges } from '../../forensics/log/region-ranges.ts';
import { joinLosses } from '../../legs/examine-legs.ts';
import { findLeg } from '../../legs/leg-address.ts';
import { countMismatchesOutside } from '../../schema/check-report.ts';
import type { LegPlace, MirrorDefinition } from '../../schema/definition.ts';
import { type Loss, refuseFurtherLoss } from '../../schema/loss.ts';
import { parseThrottle } from '../../schema/throttle.ts';
import { findLossOfTrust } from '../changes/find-last-copies.ts';
import type { Mirror } from '../mirror.ts';
import type { AllowedCheck } from '../mirror-access.ts';
import type { CheckProgress, MirrorCheck, StartCheck } from './check-legs.ts';
import { warnBeforeRepair } from './client-caches.ts';
import { refuseBlindRepair } from './refuse-blind-repair.ts';
import { refuseRepairInUse } from './refuse-repair-in-use.ts';

/** As the flags of `check`. */
interface CheckChoices {
  readonly repair: boolean;
  readonly from: string | null;
  readonly regions: string | null;
  readonly throttle: string | null;
  readonly restart: boolean;
}

/** The person or program that has asked for the check. */
export interface CheckDialogue {
  /** Each loss is accepted in advance. */
  readonly isConfirmed: boolean;
  /** `subject`: the mirror, if the notes do not name it. */
  say(notes: readonly string[], subject?: string): void;
  /** Runs `find`, which checks the legs before the question. */
  look<Found>(find: (onLook: CheckProgress | null) => Promise<Found>): Promise<Found>;
  /** Throws unless the loss is accepted. */
  confirm(loss: string | null): Promise<void>;
}

/** Throws USAGE or LEG_NOT_FOUND. */
export function requestFor(
  definition: MirrorDefinition,
  choices: CheckChoices,
  cwd: string,
): StartCheck {
  const { repair, from, regions, throttle, restart } = choices;
  const { regionCount } = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const [span, ...others] = parseRanges(regions ?? `0-${regionCount - 1}`, regionCount);
  if (span === undefined || others.length > 0)
    throw new MirrorError('USAGE', `invalid --regions: ${regions}`, {}, 'use a single range');
  if (from !== null && !repair)
    throw new MirrorError(
      'USAGE',
      'missing --repair',
      {},
      'use --repair --from LEG, where LEG is the correct leg',
    );
  return {
    ask: 'startCheck',
    first: span.first,
    end: span.first + span.count,
    repairFrom: from === null ? null : findLeg(definition, from, cwd),
    repairs: (repair && from === null) || undefined,
    throttle: throttle === null ? null : parseThrottle(throttle),
    anew: restart,
  };
}

/** Changes nothing. Returns what a repair overwrites besides its findings; throws if it is refused. */
export async function planCheck(
  mirror: Mirror,
  check: MirrorCheck,
  request: StartCheck,
  { say }: Pick<CheckDialogue, 'say'>,
): Promise<string | null> {
  if (!isRepair(request)) say(await mirror.findNewerLabels(), mirror.name);
  if (request.repairs) await refuseBlindRepair(mirror, check);
  const { notes, loss } = await check.plan(request);
  say(notes);
  if (request.repairFrom !== null) {
    await refuseRepairInUse(mirror);
    say(await warnBeforeRepair(mirror), mirror.name);
  }
  return loss;
}

/** `check.finish` awaits its end. */
export async function startCheck(
  mirror: Mirror,
  check: MirrorCheck,
  request: StartCheck,
  dialogue: CheckDialogue,
): Promise<void> {
  const otherLoss = await planCheck(mirror, check, request, dialogue);
  await check.start(
    isRepair(request)
      ? await confirmRepair(mirror, check, request, dialogue, otherLoss)
      : { ...request, repairFrom: null },
  );
}

/** Without a question, the right data that is lost is named in a note. */
async function confirmRepair(
  mirror: Mirror,
  check: MirrorCheck,
  request: StartCheck,
  { isConfirmed, say, look, confirm }: CheckDialogue,
  otherLoss: string | null,
): Promise<AllowedCheck> {
  const { definition } = check;
  const { loss, losses, allowed } = await look((onLook) =>
    findLossOfRepair(mirror, definition, request, onLook),
  );
  if (loss !== null && isConfirmed) say([loss], mirror.name);
  const repairLoss = joinLosses(await describeRepair(check, request), loss);
  await confirm(joinLosses(repairLoss, otherLoss));
  if (!isConfirmed) {
    const now = await findLossOfRepair(mirror, definition, request, null);
    refuseFurtherLoss(now.losses, losses, now.loss);
  }
  // It may have been mounted during the check or the question.
  if (request.repairFrom !== null) await refuseRepairInUse(mirror);
  return allowed;
}

/**
 * Describes the right data that `--from` would overwrite. With `onLook`, which gets the progress,
 * the legs are checked first; otherwise only known damage counts.
 */
export async function findLossOfRepair(
  mirror: Mirror,
  definition: MirrorDefinition,
  request: StartCheck,
  onLook: CheckProgress | null,
): Promise<{
  readonly loss: string | null;
  readonly losses: Loss;
  readonly allowed: AllowedCheck;
}> {
  const { repairFrom, first, end, throttle } = request;
  if (repairFrom === null) return { loss: null, losses: [], allowed: { ...request, repairFrom } };
  const leg = definition.legs[repairFrom] as LegPlace;
  const { loss, answer } = await findLossOfTrust(mirror, {
    leg,
    regions: { first, end },
    throttle,
    onLook,
  });
  return { loss, losses: lossIn(definition, answer), allowed: withAnswer(request, answer) };
}

/** The leg of `--from` becomes the primary, which also changes reads outside the repaired regions. */
export async function describeRepair(check: MirrorCheck, request: StartCheck): Promise<string> {
  const loss = formatRepairLoss(check.definition, request);
  if (request.repairFrom === null) return loss;
  const report = await check.lastReport().catch(expected);
  const others = report instanceof MirrorError ? 0 : countMismatchesOutside(report, request);
  if (others === 0) return loss;
  const source = check.definition.legs[request.repairFrom]?.path;
  return `${loss}; the legs also differ in ${formatRegions(others)} elsewhere, where clients may then read the version of ${source}, because it will be the primary`;
}

function formatRepairLoss(
  definition: MirrorDefinition,
  { repairFrom, first, end }: StartCheck,
): string {
  if (repairFrom === null) {
    return `this checks regions ${first} to ${end - 1}, and overwrites each bad block for which another leg is known to be right`;
  }
  const source = definition.legs[repairFrom]?.path;
  const others = definition.legs.filter((_, leg) => leg !== repairFrom).map(({ path }) => path);
  if (others.length === 0) {
    return `in regions ${first} to ${end - 1}, the data of ${source} is accepted, even if it fails its checksums`;
  }
  return `where the legs differ in regions ${first} to ${end - 1}, the data of ${others.join(', ')} is overwritten with that of ${source}`;
}
