/**
 * A leg is *touched* if nothing but its stamp says that it was written while the mirror was inactive:
 * `touch` and deduplicators change the stamp, but no data. Reading the legs can tell, if the mirror
 * has checksums or a leg that is untouched.
 *
 *   an activation or a full check ─ all match ─▶ record the new stamps
 *                                 └ otherwise the change may be deliberate: LEG_CHANGED
 */

import { type Advice, prefixed, step } from '../../core/advice.ts';
import { type ByteRanges, bytesIn, commonBytes, joinRanges } from '../../core/byte-ranges.ts';
import { aboutMirror, attempt, MirrorError } from '../../core/errors.ts';
import { ANY_LEG, commandTo } from '../../core/operation.ts';
import { type LegIndex, legIndex } from '../../core/units.ts';
import type { ActivationRequest } from '../../daemon/activation-request.ts';
import { createTable } from '../../daemon/active-table.ts';
import type { CheckResult } from '../../daemon/check/check-in-process.ts';
import type { ActivationPlan, PlanInput } from '../../engine/activation/activation-plan.ts';
import {
  findIntactLegs,
  isOtherLog,
  planActivation,
} from '../../engine/activation/activation-plan.ts';
import type { ResumedSums } from '../../engine/checksums/resume-sums.ts';
import { startOf, WAS_CHANGED } from '../../engine/identity/judge-leg.ts';
import { isMissing, recognizeLegs } from '../../engine/identity/recognize-legs.ts';
import type { AvailableDevices } from '../../legs/open-legs.ts';
import { type CheckReport, hasPassed } from '../../schema/check-report.ts';
import { NO_DAMAGE, unexplainedEverywhere } from '../../schema/damage-record.ts';
import type { MirrorDefinition } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { StateFile } from '../../schema/recorded-state.ts';
import { readCheckFile } from '../../state-dir/check-file.ts';
import { filePath, type StatePaths } from '../../state-dir/paths.ts';
import { readSettings } from '../../state-dir/settings-file.ts';
import { removeSideFile } from '../../state-dir/side-file.ts';
import { findStateFile, writeStateFile } from '../../state-dir/state-file.ts';
import { formatByteRanges } from '../../status/bytes-problem.ts';
import type { TouchedLegs } from '../mirror-store.ts';
import { predictSums } from './sums-file.ts';

/** Null if no leg is touched, if more speaks against the legs, or if reading them would prove nothing. */
export function findTouchedLegs(paths: StatePaths, input: PlanInput): TouchedLegs | null {
  const { definition, found } = input;
  if (input.source !== null || definition.logIntent !== null) return null;
  const { stateFile, verdicts } = recognizeLegs(definition, input.stateFile, found, input.offline);
  if (stateFile === null || isOtherLog(input, stateFile)) return null;
  const legs = stateFile.legs.flatMap(({ missesSince }, leg) =>
    verdicts[leg]?.evidence === 'stamp' && missesSince === null ? [legIndex(leg)] : [],
  );
  if (legs.length === 0) return null;
  const stamps = new Map(legs.map((leg) => [leg as number, found[leg]?.stamp ?? null]));
  const accepted = { ...input, stateFile: withStamps(stateFile, stamps) };
  const planned = attempt(() => planActivation(accepted));
  if (!planned.ok || legs.some((leg) => planned.value.blank.includes(leg))) return null;
  const plan = planned.value;
  const sums = findSums(paths, accepted, plan);
  const untouched = findIntactLegs(plan).filter(
    (leg) => !stamps.has(leg) && !isMissing(found[leg]),
  );
  // A leg that is missing would return as in sync, so it must not differ where no sum is known.
  const isCovered =
    (sums !== null && certainBytes(sums) === definition.sizeBytes) || !found.some(isMissing);
  // An outdated disk in the same enclosure passes the sums wherever blocks are undecided or have none.
  const mayBeOtherDisk = legs.some((leg) => startOf(found[leg]?.stamp ?? null) !== null);
  const isProvable = untouched.length > 0 || (sums !== null && isCovered && !mayBeOtherDisk);
  return isProvable ? { legs, untouched, plan, sums } : null;
}

const certainBytes = ({ table, doubt }: ResumedSums): number =>
  table.content.coveredBytes - bytesIn(doubt.undecided);

function withStamps(stateFile: StateFile, stamps: ReadonlyMap<number, string | null>): StateFile {
  const legs = stateFile.legs.map((record, leg) => ({
    ...record,
    stamp: stamps.get(leg) ?? record.stamp,
  }));
  return { ...stateFile, legs };
}

function findSums(paths: StatePaths, input: PlanInput, plan: ActivationPlan): ResumedSums | null {
  const sums = attempt(
    () => readSettings(paths, input.definition).checksums && predictSums(paths, input, plan),
  );
  return sums.ok && typeof sums.value === 'object' && certainBytes(sums.value) > 0
    ? sums.value
    : null;
}

/** Returns `input` with the new stamps of touched legs. Throws LEG_CHANGED if their data has changed. */
export async function admitTouchedLegs(
  request: ActivationRequest,
  input: PlanInput,
  available: AvailableDevices,
  mayWrite: boolean,
): Promise<PlanInput> {
  const { paths, comparison } = request;
  const { definition } = input;
  const touched = findTouchedLegs(paths, input);
  if (touched === null) return input;
  const { plan, sums } = touched;
  if (request.trustsSums && sums !== null)
    return { ...input, stateFile: withUntouchedPrimary(touched) };
  const against = sums === null ? 'each other' : 'their checksums';
  comparison?.begin(
    `${definition.name}: ${describe(definition, touched)}; comparing the legs with ${against}`,
  );
  const { checkReadOnly } = await import('./read-only-check.ts');
  const table = createTable({ definition, ...available });
  const equalLegs = findIntactLegs(plan);
  const { report, offline } = await checkReadOnly(
    { paths, table, plan: { ...plan, equalLegs }, sums, keepsReport: mayWrite },
    { first: 0, end: plan.geometry.regionCount, repairFrom: null, throttle: null, anew: true },
    { onProgress: () => comparison?.advance() },
  );
  if (hasFindings(report) || offline.some((leg) => !available.missing.has(leg))) {
    throw changedError(definition, touched, report);
  }
  if (!mayWrite) return { ...input, stateFile: plan.stateFile };
  return { ...input, stateFile: acceptStamps(paths, definition, touched) };
}

/** After a check of the inactive mirror. If it has proved the legs, the next activation need not compare them. */
export function acceptCheckedLegs(
  paths: StatePaths,
  definition: MirrorDefinition,
  touched: TouchedLegs,
  { report, offline }: CheckResult,
): void {
  const isFinished =
    report.state === 'finished' && report.end - report.first === report.regionCount;
  const missing: readonly number[] = missingBeside(touched);
  if (isFinished && !hasFindings(report) && offline.every((leg) => missing.includes(leg)))
    acceptStamps(paths, definition, touched);
}

/** The legs without which touched legs are compared. */
export function missingBeside(touched?: TouchedLegs | null): LegIndex[] {
  return touched?.plan.verdicts.flatMap((one, leg) => (one === null ? [legIndex(leg)] : [])) ?? [];
}

function acceptStamps(
  paths: StatePaths,
  definition: MirrorDefinition,
  touched: TouchedLegs,
): StateFile {
  const { plan } = touched;
  // The check may have cleared records of damage.
  const checked = findStateFile(paths, definition)?.legs ?? [];
  const accepted = plan.stateFile as StateFile;
  const legs = accepted.legs.map((record, leg) => {
    const { damage } = checked.find(({ uuid }) => uuid === record.uuid) ?? record;
    // The check has skipped the regions that are out of sync, so the resync saves what differs there.
    const isUnchecked = plan.copyRegions > 0 && touched.legs.includes(legIndex(leg));
    return {
      ...record,
      damage: isUnchecked
        ? unexplainedEverywhere(damage ?? NO_DAMAGE, definition.sizeBytes)
        : damage,
    };
  });
  // From now on, no activation sees that the legs were touched.
  removeSideFile(filePath(paths, definition.name, 'changes'));
  writeStateFile(paths, definition, { ...accepted, legs });
  return { ...accepted, legs };
}

/** Where the sums decide nothing, as after a crash, clients read the primary. */
function withUntouchedPrimary({ plan, legs, untouched }: TouchedLegs): StateFile {
  const stateFile = plan.stateFile as StateFile;
  const [primary = stateFile.primary] = legs.includes(stateFile.primary) ? untouched : [];
  return { ...stateFile, primary };
}

/** For commands other than `activate`: what it will do, as far as the last check tells. */
export function touchedError(
  paths: StatePaths,
  definition: MirrorDefinition,
  touched: TouchedLegs,
): MirrorError {
  const { report } = readCheckFile(paths, definition);
  const left = report && { ...report, damage: report.damage?.filter(({ repaired }) => !repaired) };
  if (left !== null && (left.differing.length > 0 || (left.damage ?? []).length > 0)) {
    return changedError(definition, touched, left);
  }
  const next = 'the next activation compares the legs, and continues if their data is unchanged';
  // Unlike the activation, a check is not refused if they differ.
  const check = commandTo.check(definition.name);
  return refusal(definition, touched, [next], [step('to compare them now: ', check)]);
}

const hasFindings = ({ tally, damage = [] }: CheckReport): boolean =>
  !hasPassed(tally) || damage.length > 0;

function describe({ legs }: MirrorDefinition, touched: TouchedLegs): string {
  return touched.legs.map((leg) => `leg ${legs[leg]?.path} ${WAS_CHANGED}`).join('; ');
}

function changedError(
  definition: MirrorDefinition,
  touched: TouchedLegs,
  report: CheckReport,
): MirrorError {
  const look = `to look at a leg first: mirrorctl activate ${definition.name} --read-only --source LEG --detach`;
  return refusal(definition, touched, [...describeFindings(report), look]);
}

/** After the steps of `first`, the hint has those that work whatever a comparison finds. */
function refusal(
  definition: MirrorDefinition,
  touched: TouchedLegs,
  details: readonly string[],
  first: Advice = [],
): MirrorError {
  const { name } = definition;
  const unchanged = touched.untouched.map(
    (leg) => `leg ${definition.legs[leg]?.path} is as the mirror has left it`,
  );
  const message = aboutMirror(
    name,
    [describe(definition, touched), ...unchanged, ...details].join('; '),
  );
  const hint = [...first, ...adviseVersions(definition, touched)];
  return new MirrorError('LEG_CHANGED', message, { mirror: name }, hint);
}

function adviseVersions({ name, legs, readOnly }: MirrorDefinition, touched: TouchedLegs): Advice {
  const repair = commandTo.check(name, { repair: true });
  const source = [
    step('to copy everything from one leg: ', commandTo.activate(name, { source: ANY_LEG })),
  ];
  if (touched.sums === null || readOnly) return source;
  // The checksums of this machine call each write of a failover damage.
  if (touched.legs.some((leg) => isNbdUri(legs[leg]?.path ?? ''))) {
    return [
      ...prefixed('after a failover, or another deliberate change, ', source),
      step('to undo the change, and keep what the checksums say: ', repair),
    ];
  }
  return [
    step('to keep what the checksums say: ', repair),
    ...prefixed('if the change was deliberate, ', source),
  ];
}

function describeFindings({ legs, damage = [], findings }: CheckReport): string[] {
  const at = (text: string, ranges: ByteRanges): string[] =>
    ranges.length === 0 ? [] : [`${text} in ${formatByteRanges(joinRanges(ranges))}`];
  const outdated = damage.filter(({ basis }) => basis === 'outdated');
  const unexplained = findings.filter(
    (one) => !one.repaired && commonBytes(joinRanges(damage), [one]).length === 0,
  );
  const lines = [
    ...legs.flatMap((path, leg) =>
      at(
        `${path} fails its checksums`,
        damage.filter((one) => one.legs.includes(leg)),
      ),
    ),
    ...at('all legs fail their checksums', outdated),
    ...at('the legs differ', unexplained),
  ];
  return lines.length > 0 ? lines : ['a leg could not be read'];
}
