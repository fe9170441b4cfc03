/**
 * Plans an activation: which leg is the source, whether the log is trusted, and how much is copied.
 *
 *   definition ─┐
 *   state file ─┼─▶ recognizeLegs ─▶ planActivation ─▶ message for the administrator, start of the engine
 *   legs, log ──┘
 *
 * The source is the primary in the state file, or the definition's source before the first
 * activation. If that leg is missing or blank, another one that missed no write takes over, as in a
 * running mirror. The administrator may name any leg: then everything is copied from it, and with
 * `--yes` even if it is out of sync. The legs that are away then are held. Whatever is unknown counts as out of sync.
 */

import { type Advice, command, retry, step, withRetriesAs } from '../../core/advice.ts';
import { type ByteRanges, bytesIn, commonBytes, NO_BYTES } from '../../core/byte-ranges.ts';
import { aboutMirror, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { quoted } from '../../core/printable.ts';
import { RegionGeometry } from '../../core/region-geometry.ts';
import { formatBytes, formatRegions } from '../../core/sizes.ts';
import { byteCount, type LegIndex, legIndex, regionIndex } from '../../core/units.ts';
import type { LegDamage } from '../../schema/damage-record.ts';
import {
  asSuspicion,
  damageWithin,
  heldEverywhere,
  NO_DAMAGE,
  NOTES,
  unexplainedEverywhere,
  withNote,
  withUnreadable,
} from '../../schema/damage-record.ts';
import type { MirrorDefinition, SyncIntent } from '../../schema/definition.ts';
import { isPartial } from '../../schema/partial-leg.ts';
import {
  hasHadData,
  isUnfilled,
  type LegRecord,
  type StateFile,
} from '../../schema/recorded-state.ts';
import type { StoredForeignBytes } from '../effect.ts';
import { type CacheLoss, findCacheLoss } from '../identity/cache-loss.ts';
import type { FoundLeg, LegJudgement } from '../identity/judge-leg.ts';
import { compareStamps, HAS_LOST_DATA } from '../identity/judge-leg.ts';
import { isMissing, type RecognizedLegs, recognizeLegs } from '../identity/recognize-legs.ts';
import { maskOfLegs } from '../leg-mask.ts';
import { isNewLog } from '../log/disk-format.ts';
import { DiskLog } from '../log/disk-log.ts';
import type { LogArea, ResumeDecision } from '../log/log-resume.ts';
import { VOTERS_MIN } from '../trust/trust.ts';

export const HINT_SOURCE = [retry('to copy everything from one leg', command`--source LEG`)];

export const actionIfMoved = (mirror: string): Advice => [
  step('if it has another name or address: ', commandTo.clear(mirror, { placeholder: 'PLACE' })),
];

/** The log as it is on its device. */
export interface LogImage {
  readonly path: string;
  /** The content of the log. If the device is too short for the mirror's regions, so is this. */
  readonly bytes: Uint8Array;
  readonly blockBytes: number;
  /** See `StateFile.logHash`. */
  readonly hash: string;
}

export interface ActivationPlan {
  readonly geometry: RegionGeometry;
  readonly primary: LegIndex;
  /** The administrator named the primary: all other legs get a complete copy. */
  readonly isNamed: boolean;
  /** What newer labels say against the state directory, which the named source overrules. */
  readonly overruled?: readonly string[];
  /** The named source mixes old and new blocks (schema/partial-leg.ts). */
  readonly isSourcePartial?: boolean;
  readonly sourcePath: string;
  /** The number of this activation. */
  readonly session: number;
  /** The state file, with the records of the legs that were found at the definition's paths. */
  readonly stateFile: StateFile | null;
  readonly copyRegions: number;
  readonly copyBytes: number;
  /** Why this much is copied. */
  readonly reason: string;
  /** The input of `DiskLog.resume`; null for a core log. */
  readonly area: Omit<LogArea, 'geometry'> | null;
  readonly syncIntent: SyncIntent;
  /** Null for a missing leg. */
  readonly verdicts: readonly (LegJudgement | null)[];
  /** Legs that hold no valid data. The primary is among them only if the administrator named it. */
  readonly blank: readonly LegIndex[];
  /** See `RecognizedLegs.ambiguous`. */
  readonly isSourceAmbiguous?: boolean;
  /** See `RecognizedLegs.inDoubt`. Absent: none, or the administrator has named the source. */
  readonly inDoubt?: readonly LegIndex[] | undefined;
  /** Legs that lose their present content, because it is not the mirror's or another was named. */
  readonly overwritten: readonly LegIndex[];
  /** For each leg: where it has missed no write, whatever the log says (trust/intact-ranges.ts). */
  readonly intact: readonly ByteRanges[];
  /** Where marked regions are from a crash, and were not compared since. `isLast`: it has ended the last session. */
  readonly crash?: { readonly ranges: ByteRanges; readonly isLast: boolean } | undefined;
  readonly grownFrom?: number | undefined;
  /** See `StateFile.differsInFreeSpace`. */
  readonly differsInFreeSpace?: true | undefined;
  readonly foreign?: StoredForeignBytes | undefined;
  /** The legs that are stale or away, and have had data of the mirror. */
  readonly lagging?: readonly LegIndex[] | undefined;
  /** After a crash: those of them whose stamp cannot show that somebody has written to them since. */
  readonly unwatched?: readonly LegIndex[] | undefined;
  /** After a crash: those of them that had missed no write. */
  readonly witnesses?: readonly LegIndex[] | undefined;
  /** With a shared log, instead of `crash` and `intact`: the number of legs that can vote. */
  readonly voters?: number | undefined;
  /** The legs that were in sync, or copies of them, but may not be `intact` in all unsettled regions. */
  readonly absent?: readonly LegIndex[] | undefined;
  /** The record of damage of each leg. */
  readonly damage: readonly LegDamage[];
  /** The bytes that were given up because no leg could read them (bad-bytes.ts). */
  readonly lost: ByteRanges;
}

export interface PlanInput {
  readonly definition: MirrorDefinition;
  readonly stateFile: StateFile | null;
  /** `stateFile` is null because it cannot be read. */
  readonly isStateDamaged?: boolean;
  /** Null for a core log. */
  readonly log: LogImage | null;
  /** The leg named by the administrator; null: the current primary. */
  readonly source: LegIndex | null;
  /** For each leg of the definition; null: it is missing. */
  readonly found: readonly (FoundLeg | null)[];
  /** The legs that were taken offline. Only their labels count. */
  readonly offline?: readonly (FoundLeg | null)[];
  /** `--yes`: also copy from a leg that is out of sync. */
  readonly confirmed: boolean;
  /** No client has outlived the last session, so only its flushed writes are promised. */
  readonly hasNoClients?: boolean | undefined;
}

/** Throws LEG_CHANGED, CONFIRMATION_NEEDED, REGISTRY_INVALID or the errors of `DiskLog.resume`. */
export function planActivation(input: PlanInput): ActivationPlan {
  const { definition, source } = input;
  const geometry = RegionGeometry.of(definition.sizeBytes, definition.regionSizeBytes);
  const legs = recognizeLegs(definition, input.stateFile, input.found, input.offline);
  const { stateFile, verdicts } = legs;
  const stateLost = checkStateLost(input);
  if (source === null) refuseContradictions(input, legs);
  const primary = chooseSource(input, legs);
  const isDistrusted = stateFile !== null && !stateFile.logTrusted;
  // The log describes what legs lack compared with those that are in sync, not with any leg.
  const intent =
    isDistrusted || source !== null || stateLost !== null
      ? 'sync'
      : effectiveIntent(definition, stateFile);
  const { basis, area, syncIntent, ...estimate } = planLog(input, stateFile, geometry, intent);
  const blank = basis === 'no-data' ? [] : legs.blank.filter((leg) => !isVouched(input, legs, leg));
  const copied = blank.filter((leg) => leg !== primary);
  const isComplete = estimate.copyRegions === geometry.regionCount;
  const { copyRegions, copyBytes } = copied.length > 0 ? wholeMirror(geometry) : estimate;
  const wasActive = stateFile?.open === true && copyRegions > 0;
  return {
    geometry,
    primary,
    isNamed: source !== null,
    overruled: legs.outdated,
    isSourcePartial: isSourcePartial(input, legs),
    isSourceAmbiguous: legs.ambiguous.includes(primary),
    sourcePath: definition.legs[primary]?.path ?? '',
    session: (stateFile?.session ?? 0) + 1,
    stateFile,
    copyRegions,
    copyBytes,
    reason:
      formatBlankReason(input, legs, copied) ??
      stateLost ??
      formatReason(basis, { isDistrusted, isNamed: source !== null, wasActive }, stateFile),
    area,
    syncIntent,
    verdicts,
    blank,
    inDoubt: findDoubts(input, legs),
    overwritten: findOverwritten(input, legs, isComplete ? null : copied).filter(
      (leg) => leg !== primary,
    ),
    intact: findIntact(input, legs),
    crash: findCrash(definition, stateFile),
    ...continuedFacts(input, legs),
    ...findLagging(input, legs),
    absent: findAbsent(input, legs),
    damage: findDamage(input, legs),
    lost: findLost(definition, legs, primary),
  };
}

function continuedFacts(
  input: PlanInput,
  legs: RecognizedLegs,
): Pick<ActivationPlan, 'grownFrom' | 'differsInFreeSpace' | 'foreign'> {
  const { grownFrom, differsInFreeSpace } = legs.stateFile ?? {};
  const foreign = findForeign(input, legs);
  return { grownFrom, differsInFreeSpace: differsInFreeSpace || undefined, foreign };
}

/** Undefined if another program may have written to the listed bytes. */
function findForeign(input: PlanInput, legs: RecognizedLegs): ActivationPlan['foreign'] {
  const { stateFile, blank, inDoubt } = legs;
  const isCurrent = input.source === null && inDoubt.length === 0 && isRecordCurrent(input, legs);
  if (stateFile?.foreign === undefined || !isCurrent) return undefined;
  const holders = stateFile.legs.flatMap(({ hasForeignBytes }, leg) =>
    hasForeignBytes && !blank.includes(legIndex(leg)) ? [legIndex(leg)] : [],
  );
  return { ranges: stateFile.foreign.ranges, legs: maskOfLegs(holders) };
}

function findLagging(
  input: PlanInput,
  legs: RecognizedLegs,
): Pick<ActivationPlan, 'lagging' | 'unwatched' | 'witnesses'> {
  const { stateFile, blank } = legs;
  const intact = findIntact(input, legs);
  const isLogKnown = isRecordCurrent(input, legs);
  const records = stateFile?.legs ?? [];
  const isBlank = (leg: number): boolean => blank.includes(legIndex(leg));
  const legsWith = (test: (record: LegRecord, leg: number) => boolean): LegIndex[] =>
    records.flatMap((record, leg) => {
      const lacksWrites = isLogKnown
        ? bytesIn(intact[leg] ?? NO_BYTES) < input.definition.sizeBytes
        : record.missesSince !== null;
      const isLagging = isMissing(input.found[leg]) || lacksWrites;
      const isOwn = hasHadData(record) && (!isBlank(leg) || hasOwnLabel(input, leg));
      return isLagging && isOwn && test(record, leg) ? [legIndex(leg)] : [];
    });
  const hasCrashed = stateFile?.open === true;
  return {
    lagging: legsWith(() => true),
    unwatched: legsWith(({ stamp }) => hasCrashed && stamp === null),
    witnesses: legsWith(
      ({ missesSince }, leg) => hasCrashed && missesSince === null && !isBlank(leg),
    ),
  };
}

/** The legs that are present, and have all acknowledged writes. */
function completeLegs({ found }: PlanInput, { stateFile, blank }: RecognizedLegs): LegIndex[] {
  return (stateFile?.legs ?? []).flatMap(({ missesSince }, index) => {
    const leg = legIndex(index);
    return missesSince === null && !isMissing(found[leg]) && !blank.includes(leg) ? [leg] : [];
  });
}

export const hasOwnLabel = ({ found, definition }: PlanInput, leg: number): boolean =>
  found[leg]?.label?.mirror === definition.uuid;

function findAbsent(input: PlanInput, { stateFile, blank, verdicts }: RecognizedLegs): LegIndex[] {
  if (stateFile === null) return [];
  // The last session began with a crash, and was deactivated before the end of its recovery.
  const stopped = !stateFile.open && stateFile.hints !== undefined ? stateFile.session : null;
  return stateFile.legs.flatMap(({ missesSince, unfilled }, leg) => {
    // A copy may be all that is left of the leg, but decides nothing, because its age is unknown.
    const isOwn = hasOwnLabel(input, leg) || verdicts[leg]?.evidence === 'absence';
    const isCopy = verdicts[leg]?.kind === 'unproved' && isOwn;
    if (unfilled || (blank.includes(legIndex(leg)) && !isCopy)) return [];
    const isAway = isCopy || isMissing(input.found[leg]);
    return (missesSince === null ? isAway : missesSince === stopped) ? [legIndex(leg)] : [];
  });
}

function findCrash(
  { sizeBytes }: MirrorDefinition,
  stateFile: StateFile | null,
): ActivationPlan['crash'] {
  if (stateFile?.open) return { ranges: [{ offset: 0, length: sizeBytes }], isLast: true };
  return stateFile?.hints && { ranges: stateFile.hints, isLast: false };
}

/** False if others may have written the legs since the state file was. */
function isRecordCurrent(input: PlanInput, { stateFile }: RecognizedLegs): boolean {
  if (input.definition.logIntent === 'accept') return false;
  return !isOtherLog(input, stateFile) || hasRecordedStamps(input, stateFile);
}

/** True if the stamp of each leg shows that nothing has written it since the deactivation. */
export function hasRecordedStamps(
  { found }: Pick<PlanInput, 'found'>,
  stateFile: StateFile | null,
): boolean {
  return stateFile?.legs.every((record, leg) => hasRecordedStamp(record, found[leg])) === true;
}

export const hasRecordedStamp = (record?: LegRecord, found?: FoundLeg | null): boolean =>
  compareStamps(record?.stamp ?? null, found?.stamp ?? null) === 'same';

function findDoubts(input: PlanInput, legs: RecognizedLegs): ActivationPlan['inDoubt'] {
  // A core log has a missing leg overwritten when it returns, so its mark as a witness would not last.
  const witnesses = (legs.stateFile?.legs ?? []).flatMap(({ isWitness }, leg) =>
    isWitness && input.definition.log.type === 'core' ? [legIndex(leg)] : [],
  );
  const inDoubt = [...new Set([...legs.inDoubt, ...witnesses])];
  return input.source === null && inDoubt.length > 0 ? inDoubt : undefined;
}

/**
 * For each leg: the bytes in which it has missed no write. A missing leg is used only if it is
 * proved when it returns.
 */
function findIntact(input: PlanInput, legs: RecognizedLegs): ByteRanges[] {
  const { definition, source, found } = input;
  const { stateFile, blank } = legs;
  const isKnown = source === null && isRecordCurrent(input, legs);
  return definition.legs.map((_, leg) => {
    const record = stateFile?.legs[leg];
    if (!isKnown || record === undefined || blank.includes(legIndex(leg))) return NO_BYTES;
    // The next flush of a client that has waited must reach what the crash has left in its cache.
    const one = found[leg];
    const isInDoubt =
      isMissing(one) || one?.mayHaveLostCache || findCacheLoss(record, one) !== null;
    if (stateFile?.open && isInDoubt && !input.hasNoClients) return NO_BYTES;
    const whole = [{ offset: 0, length: definition.sizeBytes }];
    // The mirror may have shrunk since the ranges were stored.
    return record.missesSince === null ? whole : commonBytes(record.intact ?? NO_BYTES, whole);
  });
}

/** The legs that have missed no write anywhere. */
export function findIntactLegs({ intact, geometry }: ActivationPlan): LegIndex[] {
  return intact.flatMap((ranges, leg) =>
    bytesIn(ranges) < geometry.sizeBytes ? [] : [legIndex(leg)],
  );
}

/** A copy of a leg has its version, too. The grades are those of the mirror. */
function damageOfCopy(input: PlanInput, leg: number, stored: LegDamage): LegDamage {
  const { disputed } = stored;
  const isEmpty = input.found[leg]?.isEmpty === true;
  const kept = NOTES.filter(
    (list) => list !== 'unexplained' || (!isEmpty && hasOwnLabel(input, leg)),
  );
  const record = kept.reduce(
    (one, list) => withNote(one, list, stored[list] ?? NO_BYTES),
    NO_DAMAGE,
  );
  return disputed && !isEmpty ? { ...record, disputed } : record;
}

/**
 * True for a leg that is away while a source is named which may lack its writes. The administrator could
 * not choose that leg, so the choice is left open until it returns. A leg that is stale itself counts too,
 * because the state file does not say which of two stale legs has got a write.
 */
function mayHaveNewerData(input: PlanInput, legs: RecognizedLegs, leg: number): boolean {
  const { definition, source, found } = input;
  if (source === null || leg === source || found[leg] !== null) return false;
  const records = legs.stateFile?.legs;
  if (records === undefined) return definition.hasRun === true;
  if (records[leg]?.damage?.disputed) return true;
  const isInDoubt = legs.blank.includes(source) || legs.ambiguous.includes(source);
  const hasHadWrites = definition.legs[leg]?.stage !== 'joining';
  return hasHadWrites && (isInDoubt || records[source]?.missesSince !== null);
}

/**
 * A source that was named is right by definition, and the legs at hand are saved and overwritten. Naming a leg
 * does not make it readable, so its bad sectors stay recorded until the engine has read them again.
 */
function damageBesideSource(input: PlanInput, legs: RecognizedLegs, leg: number): LegDamage {
  const { sizeBytes } = input.definition;
  if (mayHaveNewerData(input, legs, leg))
    return unexplainedEverywhere(heldEverywhere(sizeBytes), sizeBytes);
  const record = legs.stateFile?.legs[leg];
  const isOurs =
    input.found[leg] === null || legs.members.includes(legIndex(leg)) || hasOwnLabel(input, leg);
  if (
    leg !== input.source &&
    isOurs &&
    (record === undefined ? input.definition.hasRun : hasHadData(record))
  )
    return unexplainedEverywhere(NO_DAMAGE, sizeBytes);
  const stored = record?.damage;
  if (leg !== input.source || stored === undefined) return NO_DAMAGE;
  return withUnreadable(NO_DAMAGE, damageWithin(stored, sizeBytes).unreadable);
}

function findDamage(input: PlanInput, legs: RecognizedLegs): LegDamage[] {
  const { definition, source } = input;
  return definition.legs.map((_, leg) => {
    if (source !== null) return damageBesideSource(input, legs, leg);
    const stored = legs.stateFile?.legs[leg]?.damage;
    if (stored === undefined) return NO_DAMAGE;
    const damage = damageWithin(stored, definition.sizeBytes);
    if (legs.blank.includes(legIndex(leg))) return damageOfCopy(input, leg, stored);
    return definition.logIntent === 'accept' ? asSuspicion(damage) : damage;
  });
}

/** The lost bytes that the state file lists. They do not apply to a source that has other data. */
function findLost(
  { sizeBytes }: MirrorDefinition,
  { stateFile, verdicts }: RecognizedLegs,
  primary: LegIndex,
): ByteRanges {
  const kind = verdicts[primary]?.kind;
  if (kind === 'foreign' || kind === 'blank') return NO_BYTES;
  return commonBytes(stateFile?.lost ?? NO_BYTES, [{ offset: 0, length: sizeBytes }]);
}

/** The log was changed or replaced after the deactivation. */
export function isOtherLog({ log }: Pick<PlanInput, 'log'>, stateFile: StateFile | null): boolean {
  return log !== null && stateFile?.logHash != null && log.hash !== stateFile.logHash;
}

/**
 * The plan for commands other than `activate`: in the hints of errors, its options become complete
 * commands.
 */
export function planNextActivation(input: Omit<PlanInput, 'source' | 'confirmed'>): ActivationPlan {
  try {
    return planActivation({ ...input, source: null, confirmed: false });
  } catch (error) {
    if (!(error instanceof MirrorError)) throw error;
    const { code, message, facts } = error;
    const { name } = input.definition;
    const hint = withRetriesAs(
      error.advice,
      (options) => command`mirrorctl activate ${name} ${options} --detach`,
    );
    throw new MirrorError(code, message, facts, hint, error);
  }
}

/** `copied`: the legs that get a complete copy; null: all. */
function findOverwritten(
  { definition, source }: PlanInput,
  { members }: RecognizedLegs,
  copied: readonly LegIndex[] | null,
): readonly LegIndex[] {
  const legs = copied ?? definition.legs.map((_, leg) => legIndex(leg));
  return source === null ? legs.filter((leg) => !members.includes(leg)) : legs;
}

/** One line: how much will be copied, from which leg, and why. */
export function describePlan(
  { definition }: Pick<PlanInput, 'definition'>,
  plan: ActivationPlan,
  readOnly = definition.readOnly,
  hasSums = false,
): string {
  const { regionCount } = plan.geometry;
  const name = readOnly ? `${definition.name}: read-only` : definition.name;
  if (plan.copyRegions === 0) {
    const nothing = readOnly ? '' : '; nothing to copy';
    return `${name}: all ${formatRegions(regionCount)} are in sync (${plan.reason})${nothing}`;
  }
  const amount = `${formatRegions(plan.copyRegions, regionCount)} (${formatBytes(plan.copyBytes)})`;
  if (readOnly) return `${name}: ${amount} are read from ${plan.sourcePath} only: ${plan.reason}`;
  const choice = describeChoice(plan, hasSums);
  const work = choice ? `compared, and ${choice}` : `copied from ${plan.sourcePath}`;
  const held = definition.legs.filter(
    (_, leg) => plan.damage[leg]?.disputed && leg !== plan.primary,
  );
  const holds = held.map(({ path }) => formatHold(path));
  return [`${name}: ${amount} will be ${work}: ${plan.reason}`, ...holds].join('; ');
}

/** Qualifies the announcement of a copy. */
export const formatHold = (path: string): string =>
  `${path} keeps its version until you choose one`;

/** Continues "the next activation". `what`: the regions that are not in sync. */
export function describeWork(plan: ActivationPlan, hasSums: boolean, what: string): string {
  const choice = describeChoice(plan, hasSums);
  return choice ? `compares ${what}, and ${choice}` : `copies ${what} from ${plan.sourcePath}`;
}

/** What chooses between legs that differ after a crash (checksums/pick-version.ts). Null: only the primary. */
export function describeChoice(plan: ActivationPlan, hasSums: boolean): string | null {
  const voters = countComparedLegs(plan);
  if (voters < 2 || plan.blank.length > 0) return null;
  const rest = `else ${plan.sourcePath} wins`;
  if (voters < VOTERS_MIN) return hasSums ? `checksums choose the leg, ${rest}` : null;
  return `${hasSums ? 'checksums or the majority choose' : 'the majority chooses'} the leg, ${rest}`;
}

/**
 * Says so if the state file of a mirror that was active before is missing: then it is unknown whether
 * the log is trusted and which leg is in sync. Throws REGISTRY_INVALID unless the administrator
 * names the source.
 */
function checkStateLost(input: PlanInput): string | null {
  const { definition, stateFile, source, isStateDamaged } = input;
  if (stateFile !== null || definition.hasRun !== true) return null;
  if (source !== null) return `the state file ${isStateDamaged ? 'cannot be read' : 'is missing'}`;
  const message = `the state file of ${definition.name} is missing or belongs to another mirror`;
  throw new MirrorError('REGISTRY_INVALID', message, { mirror: definition.name }, HINT_SOURCE);
}

/**
 * `nosync` is ignored once a leg has missed a write. That happens if an activation was interrupted
 * after the first write and before it reset the intent.
 */
function effectiveIntent(
  { syncIntent }: MirrorDefinition,
  stateFile: StateFile | null,
): SyncIntent {
  const isObsolete = stateFile?.legs.some(({ missesSince }) => missesSince !== null) ?? false;
  return syncIntent === 'nosync' && isObsolete ? null : syncIntent;
}

/** Throws if it is unknown which leg has the right data, because nothing is copied on a guess. */
function refuseContradictions(
  input: PlanInput,
  { stateFile, blank, contradictions, newest, verdicts, maybeExchanged }: RecognizedLegs,
): void {
  const { definition, log } = input;
  const { name, logIntent, legs } = definition;
  if (contradictions.length > 0) {
    const inspect = `to look at a leg first: mirrorctl activate ${name} --read-only --source LEG --detach`;
    const unchanged = legs
      .filter(
        (_, leg) => verdicts[leg]?.kind === 'current' && stateFile?.legs[leg]?.missesSince === null,
      )
      .filter(({ path }) => !maybeExchanged.includes(path))
      .map(({ path }) => `leg ${path} is as the mirror has left it`);
    const message = aboutMirror(
      name,
      `${[...contradictions, ...unchanged].join('; ')}; ${inspect}`,
    );
    const path = legs[newest ?? -1]?.path;
    // The disk that has all data may be connected, but not recognized.
    const mayLackDisk = maybeExchanged.length > 0 && verdicts.includes(null);
    const ifAway = [step('connect any other disk that is away'), ...actionIfMoved(name)];
    const hint =
      path === undefined
        ? [...HINT_SOURCE, ...(mayLackDisk ? ifAway : [])]
        : [
            step(`${quoted(path)} has the newest data`),
            retry('to copy it', command`--source ${String(newest)}`),
          ];
    throw new MirrorError('LEG_CHANGED', message, { mirror: name }, hint);
  }
  const stale = stateFile?.legs.find(
    ({ missesSince }, leg) => missesSince !== null && !blank.includes(legIndex(leg)),
  );
  if (stale === undefined || log === null || logIntent !== null) return;
  if (!isOtherLog(input, stateFile)) return;
  const message = aboutMirror(
    name,
    `the log ${log.path} was changed or replaced after the deactivation, so it may not contain all that leg ${stale.path} lacks`,
  );
  const hint = [...HINT_SOURCE, retry('if the log is right', command`--accept-log`)];
  throw new MirrorError('LEG_CHANGED', message, { mirror: name, path: log.path }, hint);
}

/** The state file outranks the mark, which stays if the next label cannot be written. */
function isSourcePartial({ source, found }: PlanInput, legs: RecognizedLegs): boolean {
  const label = source === null ? null : found[source]?.label;
  if (source === null || !label || !isPartial(label)) return false;
  return legs.stateFile === null || legs.verdicts[source]?.kind !== 'current';
}

function chooseSource(input: PlanInput, legs: RecognizedLegs): LegIndex {
  const { source, confirmed } = input;
  if (source === null) return findPrimary(input, legs);
  const isBlank = legs.blank.includes(source) && !isVouched(input, legs, source);
  if (isBlank && !confirmed) throw blankSource(input, legs, source);
  const record = legs.stateFile?.legs[source];
  if (record === undefined || record.missesSince === null || confirmed) return source;
  // The record may be that of another disk.
  if (legs.ambiguous.includes(source)) return source;
  const { path, missesSince } = record;
  const lack = isUnfilled(record)
    ? 'was never filled completely; copying from it would lose the data that it lacks'
    : `has missed writes since session ${missesSince}; copying from it would undo them`;
  throw new MirrorError(
    'CONFIRMATION_NEEDED',
    `leg ${path} ${lack}`,
    { leg: source, path, missesSince },
    [step('omit --source'), retry('to copy from it anyway', command`--yes`)],
  );
}

/** A leg with the label or identity of its record may be the source if the administrator names it. */
function isVouched({ source }: PlanInput, { verdicts }: RecognizedLegs, leg: LegIndex): boolean {
  const kind = verdicts[leg]?.kind;
  return leg === source && (kind === 'unproved' || kind === 'diverged');
}

/** The current primary, or a leg that can replace it if it is unusable or being replaced. */
function findPrimary(input: PlanInput, legs: RecognizedLegs): LegIndex {
  const { stateFile, blank } = legs;
  const { definition, found } = input;
  const primary = stateFile?.primary ?? definition.source;
  const isLeaving = (leg: LegIndex) => definition.legs[leg]?.stage === 'leaving';
  const targets = completeLegs(input, legs);
  const target = targets.find((leg) => !isLeaving(leg));
  if (!isMissing(found[primary]) && !blank.includes(primary)) {
    // Later the administrator may have chosen it again.
    const isJustReplaced = isLeaving(primary) && definition.legs[primary + 1]?.stage === 'joining';
    if (isJustReplaced) return target ?? primary;
    return findHeirOfCache(input, legs, primary, targets) ?? primary;
  }
  const [failoverTarget] = target === undefined ? targets : [target];
  if (definition.handleErrors && failoverTarget !== undefined) return failoverTarget;
  if (blank.includes(primary)) throw blankSource(input, legs, primary);
  return primary;
}

/**
 * Clients that have waited count on their unflushed writes. So a primary that has lost its cache yields to
 * one of the `complete` legs that has kept its own. Undefined: there is no need, or no such leg.
 */
function findHeirOfCache(
  { definition, found, hasNoClients }: PlanInput,
  { stateFile }: RecognizedLegs,
  primary: LegIndex,
  complete: readonly LegIndex[],
): LegIndex | undefined {
  if (!stateFile?.open || hasNoClients || !definition.handleErrors) return undefined;
  const lossOf = (leg: LegIndex): CacheLoss | null =>
    findCacheLoss(stateFile.legs[leg] as LegRecord, found[leg]);
  if (lossOf(primary) === null) return undefined;
  return complete.find((leg) => lossOf(leg) === null && !found[leg]?.mayHaveLostCache);
}

function blankSource(input: PlanInput, legs: RecognizedLegs, leg: LegIndex): MirrorError {
  const path = input.definition.legs[leg]?.path ?? '';
  const message = `leg ${path} is the source, but ${formatBlank(input, legs, leg)}`;
  const facts = { leg, path };
  if (input.source === leg) {
    const hint = [retry('to copy from it anyway', command`--yes`)];
    return new MirrorError('CONFIRMATION_NEEDED', message, facts, hint);
  }
  const hint = [step('restore the original'), ...HINT_SOURCE];
  const verdict = legs.verdicts[leg];
  if (verdict?.kind !== 'unproved')
    return new MirrorError('CONFIRMATION_NEEDED', message, facts, hint);
  const mayBeExact = ['copy', 'moved', 'renamed'].includes(verdict.evidence ?? '');
  const accept = mayBeExact
    ? [retry('if the legs have exactly their data', command`--accept-log`)]
    : [];
  return new MirrorError('LEG_CHANGED', message, facts, [...hint, ...accept]);
}

function formatBlankReason(
  input: PlanInput,
  legs: RecognizedLegs,
  [leg]: readonly LegIndex[],
): string | null {
  if (leg === undefined) return null;
  return `leg ${input.definition.legs[leg]?.path} ${formatBlank(input, legs, leg)}`;
}

function formatBlank(
  { definition }: PlanInput,
  { verdicts }: RecognizedLegs,
  leg: LegIndex,
): string {
  if (definition.legs[leg]?.stage === 'joining') return 'is new';
  return verdicts[leg]?.reason ?? HAS_LOST_DATA;
}

/**
 * The log is as `create` has made it. It says nothing about the legs, which may be empty and therefore
 * equal, and the mirror may have been resized since. So the first activation starts a new log.
 */
export function isUnusedLog({ log, hasRun }: MirrorDefinition, bytes: Uint8Array): boolean {
  return log.type === 'disk' && log.ours && hasRun !== true && isNewLog(bytes);
}

export function logAreaOf(
  definition: MirrorDefinition,
  stateFile: StateFile | null,
  { path, bytes, blockBytes }: LogImage,
  syncIntent: SyncIntent,
): Omit<LogArea, 'geometry'> {
  return {
    path,
    bytes,
    blockBytes: byteCount(blockBytes),
    syncIntent,
    logIntent: isUnusedLog(definition, bytes) ? 'init' : definition.logIntent,
    remembered: stateFile,
  };
}

function wholeMirror(geometry: RegionGeometry): { copyRegions: number; copyBytes: number } {
  return { copyRegions: geometry.regionCount, copyBytes: geometry.sizeBytes };
}

/** `no-data`: there is no log yet, and the legs are equal because they are empty. */
type Basis = ResumeDecision['basis'] | 'core' | 'no-data' | 'one-leg';

/** Why nothing is copied. */
export const ONE_LEG = 'there is one leg';

interface CopyEstimate {
  readonly copyRegions: number;
  readonly copyBytes: number;
  readonly basis: Basis;
}

interface LogPlan extends CopyEstimate, Pick<ActivationPlan, 'area' | 'syncIntent'> {}

function planLog(
  { definition, log, found }: PlanInput,
  stateFile: StateFile | null,
  geometry: RegionGeometry,
  intent: SyncIntent,
): LogPlan {
  const planWith = (syncIntent: SyncIntent): LogPlan => {
    const area = log === null ? null : logAreaOf(definition, stateFile, log, syncIntent);
    return { area, syncIntent, ...estimateCopy(geometry, area, syncIntent) };
  };
  const plan = planWith(intent);
  const isNew = stateFile === null && ['core', 'empty', 'init', 'nosync'].includes(plan.basis);
  const isEmpty = isNew && found.every((leg) => leg?.isEmpty);
  if (isEmpty) return { ...planWith('nosync'), basis: 'no-data' };
  // No copy would ever clear the marks that a crash has left.
  if (definition.legs.length === 1) return { ...planWith('nosync'), basis: 'one-leg' };
  // A log that is neither on disk nor in memory is planned only when it is created.
  const isBeingCreated = plan.basis === 'core' && definition.log.type !== 'core';
  return isBeingCreated ? { ...plan, basis: 'empty' } : plan;
}

function estimateCopy(
  geometry: RegionGeometry,
  area: Omit<LogArea, 'geometry'> | null,
  syncIntent: SyncIntent,
): CopyEstimate {
  if (area === null) {
    return syncIntent === 'nosync'
      ? { copyRegions: 0, copyBytes: 0, basis: 'nosync' }
      : { ...wholeMirror(geometry), basis: syncIntent ?? 'core' };
  }
  const resumed = DiskLog.resume({ ...area, geometry });
  if (!resumed.ok) throw resumed.error;
  const { log, found } = resumed.value;
  const copyRegions = geometry.regionCount - log.cleanCount();
  const last = regionIndex(geometry.regionCount - 1);
  const shortBy = log.isClean(last) ? 0 : geometry.regionBytes - geometry.lengthOf(last);
  const copyBytes = copyRegions * geometry.regionBytes - shortBy;
  return { copyRegions, copyBytes, basis: found.basis };
}

interface Circumstances {
  readonly isDistrusted: boolean;
  /** The administrator named the source. */
  readonly isNamed: boolean;
  /** The last session did not end with a deactivation, and has left marks. */
  readonly wasActive: boolean;
}

function formatReason(
  basis: Basis,
  { isDistrusted, isNamed, wasActive }: Circumstances,
  stateFile: StateFile | null,
): string {
  if (isNamed) return '--source was given';
  if (isDistrusted) return 'the log could not be written in the last session';
  switch (basis) {
    case 'no-data':
      return 'the legs are empty';
    case 'one-leg':
      return ONE_LEG;
    case 'core':
      return 'a core log does not survive a deactivation';
    case 'empty':
    case 'init':
      return 'the log is new';
    case 'sync':
      return 'a full copy was requested';
    case 'nosync':
      return stateFile?.legs[0]?.generation ? 'by their labels' : 'the legs were declared equal';
    case 'lvm-new':
      return 'the log was created by LVM and never used';
    case 'log':
      return wasActive ? 'they were marked in the log when the mirror crashed' : 'the log says so';
  }
}

/** The legs at hand that have all writes after a crash, so that recovery compares them. */
export function countComparedLegs(plan: ActivationPlan): number {
  const legs = plan.crash ? findIntactLegs(plan).filter((leg) => plan.verdicts[leg] !== null) : [];
  return plan.voters ?? legs.length;
}
