/**
 * Answers one question for every step that could lose data: which bytes would have no right copy
 * afterwards? An automatic step needs an empty answer; a command names the bytes and asks.
 *
 *   a leg surely has a byte    if it has missed no write there, and its record does not name the byte
 *   a leg may have a byte      unless its record calls the byte wrong, or the leg is new there
 *
 * The answer is what the legs that a step gives up may have, and no remaining leg surely has.
 *
 * Only this file can make an `Answer`, and each function that carries out a step demands one.
 */

import type { ByteRange, ByteRanges } from '../../core/byte-ranges.ts';
import {
  between,
  commonBytes,
  endOf,
  joinRanges,
  NO_BYTES,
  withoutBytes,
} from '../../core/byte-ranges.ts';
import { valueRuns } from '../../core/value-runs.ts';
import {
  doubtedBytes,
  isWidelyCorrupt,
  type LegDamage,
  mayVerify,
  NO_DAMAGE,
  withSuspect,
} from '../../schema/damage-record.ts';
import {
  formatPlace,
  type LegDefinition,
  type LegPlace,
  type MirrorDefinition,
} from '../../schema/definition.ts';
import { type Loss, lossOf } from '../../schema/loss.ts';
import { hasHadData, type LegRecord, type StateFile } from '../../schema/recorded-state.ts';
import type { ActivationPlan } from '../activation/activation-plan.ts';
import { findLegIndex, leavesAtOnce, type MirrorChange } from './change-rules.ts';

/** What is known of the data on one leg. */
export interface LegCopy {
  /** The bytes in which the leg has missed no write. */
  readonly current: ByteRanges;
  readonly damage: LegDamage;
  /** The leg has never had data of the mirror outside `current`. */
  readonly isNew: boolean;
  /** A leg that is offline may never return, so no step relies on it. */
  readonly isOnline: boolean;
  /** Where a crash has left blocks undecided, so that this leg is needed to show damage of another. */
  readonly undecided?: ByteRanges;
}

export interface MirrorCopies {
  readonly definition: MirrorDefinition;
  /** For each leg of the definition. */
  readonly legs: readonly LegCopy[];
  /** Bytes that were given up already. */
  readonly lost: ByteRanges;
  /** Regions in which legs in sync differ, or wait for their first comparison. */
  readonly disputed: ByteRanges;
  /** Only with checksums do the records decide some of `disputed` (`isDecided`). */
  readonly hasSums?: boolean | undefined;
}

export type Step =
  | MirrorChange
  | { readonly change: 'dropChecksums' }
  | { readonly change: 'removeMirror' }
  /** `recovery skip`: all legs get zeroes there. */
  | { readonly change: 'acceptLoss'; readonly ranges: ByteRanges }
  /** The records are replaced by those of the plan, whichever options have led to it. */
  | { readonly change: 'activate'; readonly plan: ActivationPlan; readonly dropsSums: boolean }
  /** `activate --source`, `check --repair --from`: within `range`, the leg is declared right. */
  | { readonly change: 'trustLeg'; readonly leg: LegPlace; readonly range: ByteRange };

export interface LastCopies {
  readonly ranges: ByteRanges;
  /** The legs that may have some of them before the step. */
  readonly legs: readonly number[];
  /** Bytes without a sure copy, which pass for right data after the step. */
  readonly forgotten: ByteRanges;
}

const ASKED: unique symbol = Symbol('asked');

/** Proves to the compiler that `findLastCopies` was called for a step of this kind. */
export interface Answer<Kind extends Step['change']> extends LastCopies {
  /** The only complete leg that remains, if the step gives up a copy; otherwise null. */
  readonly loneLeg: number | null;
  readonly [ASKED]: Kind;
}

/** A request that a daemon carries out, with the same proof. The proof is a symbol, so JSON omits it. */
export type Answered<Request, Kind extends Step['change']> = Request & { readonly [ASKED]: Kind };

export function withAnswer<Request, Kind extends Step['change']>(
  request: Request,
  answer: Answer<Kind>,
): Answered<Request, Kind> {
  return { ...request, [ASKED]: answer[ASKED] };
}

export function findLastCopies<Asked extends Step>(
  known: MirrorCopies,
  step: Asked,
): Answer<Asked['change']> {
  const disputed = DECIDED_BY_RECORDS.includes(step.change) ? known : withDisputes(known);
  const mirror = 'leg' in step ? withoutTrustInCorruptLegs(disputed) : disputed;
  const { givenUp, atRisk, forgotten = NO_BYTES } = findRisk(mirror, step);
  const open = withoutBytes(atRisk, mirror.lost);
  const byLeg = givenUp.map((leg) => mayHave(mirror.legs[leg] as LegCopy, open));
  return {
    ranges: joinRanges(byLeg.flat()),
    legs: givenUp.filter((_, at) => byLeg[at]?.length !== 0),
    forgotten,
    loneLeg: findLoneLeg(mirror, step),
    [ASKED]: step.change,
  };
}

/**
 * Only a step that makes the mirror forget a leg counts. After `leg fail` the leg stays a leg, and after
 * `leg replace` it stays until its successor is complete. A leg that is offline may return with its copy.
 */
function findLoneLeg({ definition, legs }: MirrorCopies, step: Step): number | null {
  if (step.change !== 'removeLeg' && step.change !== 'replaceLeg') return null;
  const index = findLegIndex(definition, step.leg);
  const leg = legs[index] as LegCopy;
  if (step.change === 'replaceLeg' && !leavesAtOnce(definition, step, leg.isOnline)) return null;
  const isComplete = ({ isOnline, current, damage }: LegCopy): boolean =>
    isOnline && !isWidelyCorrupt(damage) && withoutBytes(wholeOf(definition), current).length === 0;
  // Removing a leg that was just added, or the successor of a leg, only cancels that change.
  const isUnfilledSuccessor = definition.legs[index - 1]?.stage === 'leaving' && !isComplete(leg);
  const isCancelled = definition.legs[index]?.stage === 'joining' || isUnfilledSuccessor;
  if (leg.isNew || isCancelled || (leg.isOnline && leg.current.length === 0)) return null;
  const staying = legs.flatMap((one, other) => (other !== index && isComplete(one) ? [other] : []));
  return staying.length === 1 ? (staying[0] as number) : null;
}

/**
 * For these steps, an undecided mismatch does not count as a risk. Naming a leg is the very way to decide
 * one, and dropping the checksums loses nothing there, because they have not decided it.
 */
const DECIDED_BY_RECORDS: readonly Step['change'][] = ['trustLeg', 'setPrimary', 'dropChecksums'];

/** The bytes in which any leg may be wrong: holds, and mismatches that no record decides. */
export function undecidedBytes(mirror: Omit<MirrorCopies, 'lost'>): ByteRanges {
  const unit = mirror.definition.regionSizeBytes;
  const decided = (mirror.hasSums ? mirror.legs : [])
    .flatMap(({ damage }) => doubtedBytes(damage))
    .map((range) =>
      between(range.offset - (range.offset % unit), Math.ceil(endOf(range) / unit) * unit),
    );
  const held = mirror.legs.flatMap(({ damage }) => damage.disputed ?? []);
  return joinRanges([...held, ...withoutBytes(mirror.disputed, joinRanges(decided))]);
}

function withDisputes(mirror: MirrorCopies): MirrorCopies {
  const open = undecidedBytes(mirror);
  const legs = mirror.legs.map((leg): LegCopy => {
    const { damage } = leg;
    const wrong = mirror.hasSums ? damage.wrong : withoutBytes(damage.wrong, open);
    return { ...leg, damage: withSuspect({ ...damage, wrong }, open) };
  });
  return { ...mirror, legs };
}

/** A leg with widespread corruption is no sure copy of any byte until a check has read all of it. */
function withoutTrustInCorruptLegs(mirror: MirrorCopies): MirrorCopies {
  const legs = mirror.legs.map((leg): LegCopy => {
    if (!isWidelyCorrupt(leg.damage)) return leg;
    return { ...leg, damage: withSuspect(leg.damage, wholeOf(mirror.definition)) };
  });
  return { ...mirror, legs };
}

interface Risk {
  readonly givenUp: readonly number[];
  /** The bytes that no remaining leg surely has. */
  readonly atRisk: ByteRanges;
  readonly forgotten?: ByteRanges;
}

const NO_RISK: Risk = { givenUp: [], atRisk: NO_BYTES };

function findRisk(mirror: MirrorCopies, step: Step): Risk {
  const { definition, legs, lost } = mirror;
  const all = legs.map((_, leg) => leg);
  const whole = wholeOf(definition);
  const index = 'leg' in step && step.change !== 'addLeg' ? findLegIndex(definition, step.leg) : -1;
  const leg = legs[index] as LegCopy;
  const others = all.filter((other) => other !== index);
  const staying = legs.filter(({ isOnline }, other) => isOnline && other !== index);
  const withoutLeg = { givenUp: [index], atRisk: withoutSureCopy(whole, staying) };
  const leaving = (): Risk => ({
    ...withoutLeg,
    atRisk: joinRanges([...withoutLeg.atRisk, ...findUnconfirmed(leg, staying)]),
  });
  switch (step.change) {
    case 'removeLeg':
      return leaving();
    case 'failLeg':
      return leg.isOnline ? withoutLeg : NO_RISK;
    case 'replaceLeg':
      return leavesAtOnce(definition, step, leg.isOnline) ? leaving() : NO_RISK;
    case 'clearLeg':
    case 'moveLeg':
      return step.isBlank ? leaving() : { givenUp: [index], atRisk: releasedBy(step, leg) };
    case 'setPrimary':
      // With a log in etcd, clients read only the primary, so its damage hides the right data of other legs.
      // With other logs, each read avoids the legs that a record of damage names.
      if (definition.log.type !== 'etcd') return NO_RISK;
      return { givenUp: others, atRisk: doubtedBytes(leg.damage) };
    case 'trustLeg':
      return {
        givenUp: others,
        atRisk: withoutSureCopy(commonBytes(whole, [step.range]), [asSource(leg)]),
      };
    case 'dropChecksums':
      return riskWithoutSums(mirror);
    case 'acceptLoss':
      return riskOfSkipping(mirror, step.ranges);
    case 'removeMirror':
      return { ...NO_RISK, forgotten: joinRanges([...lost, ...unhealable(legs)]) };
    case 'activate':
      return riskOfActivation(mirror, step.plan, step.dropsSums);
    case 'resize':
      return { givenUp: all, atRisk: withoutBytes(whole, wholeOf(step)) };
    case 'addLeg':
    case 'addSpare':
    case 'removeSpare':
    case 'setReads':
    case 'setPolicies':
    case 'reattachLog':
      return NO_RISK;
  }
}

/**
 * The bytes for which `leg` is still needed after a crash. Where blocks are undecided and only one staying
 * leg has the data, a corrupt block on that leg passes for a last write. And `leg` may have the right version
 * of a block that is unverified.
 */
function findUnconfirmed(
  { undecided = NO_BYTES, damage }: LegCopy,
  staying: readonly LegCopy[],
): ByteRanges {
  const onOneLeg = staying.flatMap((_, at) => withoutSureCopy(undecided, staying.toSpliced(at, 1)));
  return joinRanges([...onOneLeg, ...mayVerify(damage)]);
}

/** What a named leg cannot read still comes from the others. */
const asSource = (leg: LegCopy): LegCopy => ({
  ...leg,
  damage: { ...leg.damage, unreadable: NO_BYTES },
});

const releasedBy = ({ change }: Step, { damage }: LegCopy): ByteRanges =>
  (change === 'clearLeg' && damage.disputed) || NO_BYTES;

/** The damaged bytes that no leg surely has. */
const unhealable = (legs: readonly LegCopy[]): ByteRanges =>
  withoutSureCopy(joinRanges(legs.flatMap(({ damage }) => namedBytes(damage))), legs);

/**
 * Recovery does not read a leg in a region where it is behind. But the missed write may have been to other
 * bytes of the region, so that leg may still have the bytes that `recovery skip` would replace by zeroes.
 */
function riskOfSkipping({ legs }: MirrorCopies, ranges: ByteRanges): Risk {
  const untried = legs.map(({ current, damage }) =>
    withoutBytes(ranges, joinRanges([...current, ...damage.unreadable])),
  );
  const givenUp = untried.flatMap((bytes, leg) => (bytes.length > 0 ? [leg] : []));
  return { givenUp, atRisk: joinRanges(untried.flat()) };
}

/**
 * Dropping the checksums gives up two kinds of legs, whose blocks only a sum can prove right: legs that have
 * missed writes, and legs that recovery is about to overwrite after a crash.
 */
function riskWithoutSums({ definition, legs }: MirrorCopies): Risk {
  const givenUp = legs.flatMap(({ current, undecided = NO_BYTES }, leg) =>
    withoutBytes(wholeOf(definition), current).length + undecided.length > 0 ? [leg] : [],
  );
  const unconfirmed = legs.flatMap(({ undecided = NO_BYTES }) => undecided);
  return { givenUp, atRisk: joinRanges([...unhealable(legs), ...unconfirmed]) };
}

function riskOfActivation(mirror: MirrorCopies, plan: ActivationPlan, dropsSums: boolean): Risk {
  const { definition, legs, lost } = mirror;
  const wrong = withoutSureCopy(legs[plan.primary]?.damage.wrong ?? NO_BYTES, legs);
  const refused = commonBytes(joinRanges([...lost, ...wrong]), wholeOf(definition));
  const kept = joinRanges([...plan.lost, ...(plan.damage[plan.primary]?.wrong ?? [])]);
  return {
    ...(dropsSums ? riskWithoutSums(mirror) : NO_RISK),
    forgotten: withoutBytes(refused, kept),
  };
}

/**
 * The one description of a leg's data. `inSync`: where it is in sync according to a daemon or a shared log.
 * Without that, a leg whose first copy has begun may have any byte, because no record says how far it got.
 */
export function copyOf(
  definition: MirrorDefinition,
  leg: number,
  record: LegRecord | undefined,
  inSync: ByteRanges | null,
): LegCopy {
  const { stage, offline } = definition.legs[leg] as LegDefinition;
  const isJoining = stage === 'joining';
  const recorded = record?.missesSince == null ? wholeOf(definition) : NO_BYTES;
  const known = isJoining ? NO_BYTES : (inSync ?? recorded);
  const isUnfilled = isJoining || (inSync !== null && record !== undefined && !hasHadData(record));
  return {
    current: joinRanges([...known, ...(record?.intact ?? NO_BYTES)]),
    damage: record?.damage ?? NO_DAMAGE,
    isNew: isUnfilled && record?.isFormerCopy !== true,
    isOnline: offline === undefined,
  };
}

export function recordedCopies(
  definition: MirrorDefinition,
  stateFile: StateFile | null,
): MirrorCopies {
  const legs = definition.legs.map((_, leg) => copyOf(definition, leg, stateFile?.legs[leg], null));
  return { definition, legs, lost: stateFile?.lost ?? NO_BYTES, disputed: NO_BYTES };
}

/** What the step of `answer` gives up. */
export function lossIn({ legs }: MirrorDefinition, answer: Answer<Step['change']>): Loss {
  const placeOf = (leg: number): string => formatPlace(legs[leg] as LegPlace);
  return [
    ...answer.legs.map((leg) => lossOf('last-copy', placeOf(leg), answer.ranges)),
    ...(answer.forgotten.length > 0 ? [lossOf('record', '', answer.forgotten)] : []),
    ...(answer.loneLeg === null ? [] : [lossOf('redundancy', placeOf(answer.loneLeg))]),
  ];
}

export const wholeOf = ({ sizeBytes }: { readonly sizeBytes: number }): ByteRanges => [
  { offset: 0, length: sizeBytes },
];

export const namedBytes = (damage: LegDamage): ByteRanges =>
  joinRanges([...doubtedBytes(damage), ...damage.unreadable]);

/** The part of `ranges` that none of `legs` surely has. */
export function withoutSureCopy(ranges: ByteRanges, legs: readonly LegCopy[]): ByteRanges {
  return legs.reduce(
    (rest, { current, damage }) => withoutBytes(rest, withoutBytes(current, namedBytes(damage))),
    ranges,
  );
}

export function mayHave({ current, damage, isNew }: LegCopy, ranges: ByteRanges): ByteRanges {
  return withoutBytes(isNew ? commonBytes(ranges, current) : ranges, damage.wrong);
}

/** `missing`: for each region, the mask of the legs that are out of sync. */
export function rangesInSync(
  definition: MirrorDefinition,
  missing: Uint16Array,
  leg: number,
): ByteRanges {
  return rangesWithout(definition, missing, 1 << leg);
}

/** The bytes of the regions whose value has none of `bits`. */
function rangesWithout(
  { sizeBytes, regionSizeBytes }: MirrorDefinition,
  values: Uint8Array | Uint16Array,
  bits: number,
): ByteRanges {
  const ranges: ByteRange[] = [];
  const regionCount = Math.min(values.length, Math.ceil(sizeBytes / regionSizeBytes));
  const add = (first: number, end: number): void => {
    const [start, stop] = [first * regionSizeBytes, Math.min(end * regionSizeBytes, sizeBytes)];
    if (start < stop) ranges.push({ offset: start, length: stop - start });
  };
  let from = 0;
  for (const { first, count, value } of valueRuns(values, 0, regionCount)) {
    if ((value & bits) === 0) continue;
    add(from, first);
    from = first + count;
  }
  add(from, Infinity);
  return ranges;
}

/** `differing`: for each region, 0 if its legs count as equal. */
export function disputedBytes(definition: MirrorDefinition, differing: Uint8Array): ByteRanges {
  return withoutBytes(wholeOf(definition), rangesWithout(definition, differing, 0xff));
}
