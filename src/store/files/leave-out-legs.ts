/**
 * Decides whether an activation starts without a leg that is there, but wrong. Such a leg counts as
 * missing, and is not written, because a question would keep a service from starting. Price: a probe of
 * each local leg, and a mirror that runs degraded until the administrator follows the alert.
 *
 *   the leg                                    the activation
 *   ────────────────────────────────────────── ──────────────────────────────────────────────
 *   holds other data, which it would ask for   starts without it; `leg clear` asks instead
 *   is in use, or is another leg again         starts without it
 *   may hold newer data than the others        is refused, or asks
 *
 * `--yes` changes none of this: it also stands for the answer to a question that has not named the leg. With
 * `degraded=no` nothing is left out, so the question names it.
 *
 * Before the first activation no leg is known to be complete, so none is left out for these reasons.
 */

import { step } from '../../core/advice.ts';
import { aboutLeg, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import type { DegradedMode } from '../../daemon/activation-request.ts';
import {
  type ActivationPlan,
  hasRecordedStamp,
  type PlanInput,
} from '../../engine/activation/activation-plan.ts';
import { compareMedia } from '../../engine/identity/judge-leg.ts';
import { isMissing, recognizeLegs } from '../../engine/identity/recognize-legs.ts';
import { findTotalFailure } from '../../io/open/dead-device.ts';
import { formatErrno } from '../../io/syscalls/io-error.ts';
import { type ContentLoss, findOnlineLegs } from '../../legs/examine-legs.ts';
import { isSameLeg, type LegDefinition, type MirrorDefinition } from '../../schema/definition.ts';
import { wordForLeg } from '../../schema/leg-names.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { LegRecord, StateFile } from '../../schema/recorded-state.ts';
import { type KnownLegs, withWayOn } from './without-primary.ts';

type Missing = ReadonlyMap<number, MirrorError>;

/** False for the errors that keep a mirror from its first activation. */
export const isAbsence = ({ code }: MirrorError): boolean =>
  code !== 'LEG_LOCKED' && code !== 'LEG_GIVEN_TWICE';

/**
 * The legs whose content `plan` would overwrite, and that have nothing of the mirror's data. Who names a source
 * means to overwrite the other legs, but not a disk that has got the name of one.
 */
export function findForeignLegs(
  { definition, found }: Pick<PlanInput, 'definition' | 'found'>,
  { stateFile, verdicts, isNamed, primary }: ActivationPlan,
  losses: readonly ContentLoss[],
): Missing {
  if (stateFile === null || isMissing(found[primary])) return new Map();
  const errors = losses.flatMap((loss): [number, MirrorError][] => {
    const { place, content, probed } = loss;
    const leg = definition.legs.findIndex((one) => isSameLeg(one, place));
    const [verdict, { path }] = [verdicts[leg], place];
    if (verdict?.kind === 'diverged' || (isNamed && !isOtherDisk(loss, stateFile.legs[leg])))
      return [];
    const dead = probed.kind === 'undetermined' ? findDeadDisk(definition, leg) : null;
    if (dead !== null) return [[leg, dead]];
    const message = aboutLeg(
      path,
      `${verdict?.reason || 'is not recognized'}; it holds ${content}`,
    );
    const hint = [
      step('to overwrite it: ', commandTo.clear(definition.name, wordForLeg(definition.legs, leg))),
    ];
    return [[leg, new MirrorError('LEG_FOREIGN', message, { leg, path }, hint)]];
  });
  return new Map(errors);
}

/** A disk without a serial number may be the leg itself. */
const isOtherDisk = ({ isUnchosen, found }: ContentLoss, record: LegRecord | undefined): boolean =>
  isUnchosen && compareMedia(record?.identity ?? null, found.identity) === 'other';

/** A dead disk is not recognized either, but to overwrite it would not help. Null: it can be read. */
function findDeadDisk(definition: MirrorDefinition, leg: number): MirrorError | null {
  const { name, legs, sizeBytes } = definition;
  const { path, offsetBytes } = legs[leg] as LegDefinition;
  if (isNbdUri(path)) return null;
  const errno = findTotalFailure(path, { offsetBytes, lengthBytes: sizeBytes });
  if (errno === null) return null;
  const message = aboutLeg(path, `cannot be read: ${formatErrno(errno)}`);
  const replace = commandTo.replace(name, wordForLeg(legs, leg));
  const facts = { leg, path, errno, outage: 'failed' };
  return new MirrorError('LEG_FOREIGN', message, facts, [step('to replace it: ', replace)]);
}

/** A lock without a holder is that of a request in flight, whose region the log names. */
const isHeld = (error: MirrorError | undefined): boolean =>
  error?.code === 'LEG_LOCKED' && 'holder' in error.facts;

/** The mirror that has left these requests behind may be another one, which has taken over. */
const mayBeNewer = (error: MirrorError | undefined): boolean =>
  isHeld(error) || (error !== undefined && 'isDraining' in error.facts);

/** Throws the error of a leg that another program uses, unless that has added nothing to its data. */
export async function refuseNewerLegs(input: PlanInput, missing: Missing): Promise<void> {
  const { definition, stateFile, source } = input;
  if (source !== null || ![...missing.values()].some(mayBeNewer)) return;
  const peeked = await findOnlineLegs(definition);
  const found = input.found.map((leg, at) =>
    mayBeNewer(missing.get(at)) ? (peeked[at] ?? null) : leg,
  );
  const legs = recognizeLegs(definition, stateFile, found, input.offline);
  for (const [leg, error] of [...missing].filter(([, one]) => mayBeNewer(one))) {
    const [verdict, record] = [legs.verdicts[leg], legs.stateFile?.legs[leg]];
    const mayBeWritten =
      isHeld(error) && verdict?.kind === 'current' && !hasRecordedStamp(record, found[leg]);
    if (mayBeWritten || legs.contradictions.length > 0) throw error;
  }
}

/**
 * A leg that was never opened may be any file, and one without a stamp may have been written. So the
 * records of such legs that are left out get an identity that no medium has.
 */
export function distrustLeftOut(stateFile: StateFile, missing: Missing): StateFile {
  const legs = stateFile.legs.map((record, leg) => {
    const error = missing.get(leg);
    const needsCopy = error?.code === 'LEG_FOREIGN' || record.missesSince !== null;
    const isUnknown = isHeld(error)
      ? record.stamp === null
      : error !== undefined && needsCopy && record.identity === null;
    return isUnknown ? { ...record, identity: 'unknown' } : record;
  });
  return { ...stateFile, legs };
}

/** Without the source, only regions that are clean in the log can be read. */
export function refuseWithoutSource(
  known: KnownLegs,
  plan: ActivationPlan,
  missing: ReadonlyMap<number, MirrorError>,
  degraded: DegradedMode,
): void {
  const { primary, copyRegions, geometry } = plan;
  const error = missing.get(primary);
  if (error === undefined) return;
  if (degraded === 'yes' && copyRegions < geometry.regionCount) return;
  throw plan.isNamed || !isAbsence(error) ? error : withWayOn(error, known);
}
