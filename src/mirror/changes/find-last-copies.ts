/** Finds out what each leg has, for the commands that ask last-copy.ts. */
import {
  type ByteRange,
  type ByteRanges,
  commonBytes,
  joinRanges,
  NO_BYTES,
} from '../../core/byte-ranges.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { findLegIndex } from '../../engine/changes/change-rules.ts';
import type { Answer, LegCopy, MirrorCopies } from '../../engine/changes/last-copy.ts';
import { copyOf, findLastCopies, recordedCopies } from '../../engine/changes/last-copy.ts';
import { joinLosses } from '../../legs/examine-legs.ts';
import { type CheckReport, unrepairedIn } from '../../schema/check-report.ts';
import { NO_DAMAGE, withWrong } from '../../schema/damage-record.ts';
import type { LegPlace } from '../../schema/definition.ts';
import type { Throttle } from '../../schema/throttle.ts';
import { findStateFile, readStateFile } from '../../state-dir/state-file.ts';
import { damagedMirrorOf, formatLastCopies } from '../../status/damage-advice.ts';
import type { MirrorFacts } from '../../store/mirror-store.ts';
import {
  type CheckProgress,
  type MirrorCheck,
  openCheck,
  type StartCheck,
} from '../check/check-legs.ts';
import type { MirrorAccess } from '../mirror-access.ts';

/** For an inactive mirror. While its activation cannot be planned, the state file counts as it is. */
export function copiesIn({ definition, stateFile, plan, faults }: MirrorFacts): MirrorCopies {
  const recorded = recordedCopies(definition, stateFile.ok ? stateFile.value : null);
  const planned = plan.ok ? plan.value : null;
  const blank: readonly number[] = planned?.blank ?? [];
  const legs = recorded.legs.map(
    (copy, leg): LegCopy => ({
      ...copy,
      current: blank.includes(leg) ? NO_BYTES : copy.current,
      damage: planned === null ? copy.damage : (planned.damage[leg] ?? NO_DAMAGE),
      isOnline: copy.isOnline && (faults[leg] ?? null) === null,
    }),
  );
  return { ...recorded, legs, lost: planned?.lost ?? recorded.lost };
}

export async function readCopies(mirror: MirrorAccess): Promise<MirrorCopies> {
  const status = await mirror.activeStatus().catch(expected);
  if (status instanceof MirrorError) return copiesIn(await (await mirror.store()).observe());
  const definition = await mirror.definition();
  return {
    definition,
    legs: damagedMirrorOf(status).legs,
    lost: status.lostRanges,
    disputed: NO_BYTES,
  };
}

/** Adds where a leg could show damage of the primary, as long as a crash has left blocks undecided. */
export async function withUndecidedSums(
  mirror: MirrorAccess,
  copies: MirrorCopies,
): Promise<MirrorCopies> {
  // The definition of `copies` has the present names of the disks, which the state file may not know yet.
  const definition = await mirror.definition();
  const stateFile = findStateFile(mirror.paths, definition);
  if (stateFile === null) return copies;
  const { findUndecidedSums } = await import('../../store/files/read-facts.ts');
  const { withinSummedPages } = await import('../../store/files/sums-file.ts');
  const isActive = mirror.isActiveHere();
  const unsettled = isActive
    ? withinSummedPages(mirror.paths, definition.name, stateFile.hints)
    : findUndecidedSums(mirror.paths, definition, stateFile);
  const recorded = recordedCopies(definition, stateFile).legs;
  const legs = copies.legs.map((copy, leg): LegCopy => {
    // A daemon lists undecided blocks in the state file until its next write.
    if (leg === stateFile.primary || (isActive && copy.current.length > 0)) return copy;
    const { current, damage } = recorded[leg] ?? copy;
    const own = joinRanges([...current, ...(damage.unexplained ?? NO_BYTES)]);
    return { ...copy, undecided: commonBytes(unsettled, own) };
  });
  return { ...copies, legs };
}

/** The paths of the legs that may have some of the bytes that `recovery skip` gives up. */
export async function findUntriedLegs(
  mirror: MirrorAccess,
  ranges: ByteRanges,
): Promise<{ readonly paths: readonly string[]; readonly answer: Answer<'acceptLoss'> }> {
  const definition = await mirror.definition();
  const read = readStateFile(mirror.paths, definition);
  if (!read.ok) throw read.error;
  const recorded = recordedCopies(definition, read.value);
  // The daemon has tried each leg that is in sync there, so a first copy has not brought these bytes.
  const legs = recorded.legs.map(({ current }, leg) =>
    copyOf(definition, leg, read.value?.legs[leg], current),
  );
  const answer = findLastCopies({ ...recorded, legs }, { change: 'acceptLoss', ranges });
  return { paths: answer.legs.flatMap((leg) => definition.legs[leg]?.path ?? []), answer };
}

/** `activate --source` or `check --repair --from`. */
export interface Trust {
  readonly leg: LegPlace;
  /** Null: all. */
  readonly regions: { readonly first: number; readonly end: number } | null;
  /** Shows the check that finds damage which nobody has met yet. Null: only the records count. */
  readonly onLook: CheckProgress | null;
  /** The speed limit of that check. */
  readonly throttle?: Throttle;
}

const OVERRULED = 'not all blocks could be verified first, and their checksums are overruled';

/** The right data that is lost if the leg is declared right; null: none. */
export async function findLossOfTrust(
  mirror: MirrorAccess,
  trust: Trust,
): Promise<{ readonly loss: string | null; readonly answer: Answer<'trustLeg'> }> {
  const check = await openCheck(mirror);
  const { sizeBytes, regionSizeBytes, legs, log, hasRun } = check.definition;
  const hasOthers = legs.length > 1;
  const { regionCount } = RegionGeometry.of(sizeBytes, regionSizeBytes);
  const { first, end } = trust.regions ?? { first: 0, end: regionCount };
  const { onLook, throttle = null } = trust;
  // With a log in etcd, the servers of the legs have the checksums.
  const hasSums = log.type === 'etcd' || (hasRun && check.hasChecksums);
  const looks = hasOthers && onLook !== null && hasSums;
  const scope = { first, end, throttle };
  const found = looks
    ? ((await lookAlone(mirror, check, trust.leg, scope, onLook)) ??
      (await look(check, scope, onLook)) ??
      (await lookOnServer(mirror, check, trust, onLook)))
    : null;
  const known = hasOthers ? await readCopies(mirror) : recordedCopies(check.definition, null);
  const copies = withFindings(known, found?.report ?? null);
  const range: ByteRange = {
    offset: first * regionSizeBytes,
    length: (end - first) * regionSizeBytes,
  };
  const answer = findLastCopies(copies, { change: 'trustLeg', leg: trust.leg, range });
  const named = formatLastCopies(copies.definition, answer);
  const isBlind = looks && (found?.isComplete !== true || (await passesSums(mirror, check, known)));
  const loss = joinLosses(named && `${named}, which is lost`, isBlind ? OVERRULED : null);
  return { loss, answer };
}

/** The check of an inactive mirror does not verify undecided blocks. */
async function passesSums(
  mirror: MirrorAccess,
  { isActive }: MirrorCheck,
  known: MirrorCopies,
): Promise<boolean> {
  if (isActive) return false;
  const { legs } = await withUndecidedSums(mirror, known);
  return legs.some(({ undecided = NO_BYTES }) => undecided.length > 0);
}

/**
 * A new log can overrule the checksums, and copies the primary. A check first puts what they know into the
 * record of damage, which guides that copy. Returns the loss if it cannot.
 */
export async function findLossOfNewLog(
  mirror: MirrorAccess,
  onLook: CheckProgress | null,
): Promise<string | null> {
  const check = await openCheck(mirror);
  const { sizeBytes, regionSizeBytes, legs, log, hasRun } = check.definition;
  const isAtRisk = hasRun && log.type === 'disk' && legs.length > 1 && check.hasChecksums;
  if (!isAtRisk || onLook === null) return null;
  const end = RegionGeometry.of(sizeBytes, regionSizeBytes).regionCount;
  const found = await look(check, { first: 0, end, throttle: null }, onLook);
  return found?.isComplete && !found.report.tally.partial ? null : OVERRULED;
}

type Scope = Pick<StartCheck, 'first' | 'end' | 'throttle'>;

interface Look {
  readonly report: CheckReport;
  readonly isComplete: boolean;
}

/** Null unless the checksums describe only this leg; see `verifyAlone`. */
async function lookAlone(
  mirror: MirrorAccess,
  { definition, isActive }: MirrorCheck,
  leg: LegPlace,
  scope: Scope,
  onProgress: CheckProgress,
): Promise<Look | null> {
  if (isActive) return null;
  const { verifyAlone } = await import('../check/check-inactive.ts');
  const interruption = mirror.caller.interruption();
  const report = await verifyAlone(
    mirror,
    findLegIndex(definition, leg),
    { ...scope, repairFrom: null, anew: true },
    { interruption, onProgress: (sofar) => onProgress(sofar, null) },
  ).catch(expected);
  interruption.throwIfAborted();
  if (report === null || report instanceof MirrorError) return null;
  return { report, isComplete: report.tally.skipped === 0 };
}

/** For `--source` of a mirror with a log in etcd, whose legs no check can read while it is inactive. */
async function lookOnServer(
  mirror: MirrorAccess,
  { definition }: MirrorCheck,
  { leg, regions }: Trust,
  onProgress: CheckProgress,
): Promise<Look | null> {
  if (definition.log.type !== 'etcd' || regions !== null) return null;
  const { verifyOnServer } = await import('../check/verify-on-server.ts');
  return await verifyOnServer(definition, findLegIndex(definition, leg), {
    interruption: mirror.caller.interruption(),
    onProgress: (sofar) => onProgress(sofar, null),
  });
}

/** A check that heals nothing, because the change on a leg may be deliberate. Null: it cannot run. */
async function look(
  check: MirrorCheck,
  scope: Scope,
  onProgress: CheckProgress,
): Promise<Look | null> {
  const options = {
    repairFrom: null,
    repairs: undefined,
    anew: true,
    onlyLooks: true,
  };
  let isStarted = false;
  try {
    await check.start({ ask: 'startCheck', ...scope, ...options });
    isStarted = true;
    const { report, withoutSums } = await check.finish(onProgress);
    return { report, isComplete: withoutSums === undefined && report.tally.skipped === 0 };
  } catch (error) {
    if (expected(error).code !== 'INTERRUPTED') return null;
    // It would be resumed as a check that heals.
    if (isStarted && check.isActive) await check.control({ ask: 'stopCheck' }).catch(expected);
    throw error;
  }
}

/** A check cannot record what it finds while the state file does not describe the legs. */
function withFindings(copies: MirrorCopies, fresh: CheckReport | null): MirrorCopies {
  const found = unrepairedIn(fresh);
  const legs = copies.legs.map((copy, leg) => {
    const wrong = joinRanges(found.filter(({ legs }) => legs.includes(leg)));
    return { ...copy, damage: withWrong(copy.damage, wrong) };
  });
  return { ...copies, legs };
}
