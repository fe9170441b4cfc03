/**
 * Computes the definition of a mirror after a change of its legs, spares, primary, policies or size.
 *
 *   add      a b      ─▶ a b c          c is `joining`: out of sync in every region
 *   remove   a b c    ─▶ a c
 *   replace  a b c    ─▶ a b n c        b is `leaving`, and stays until n, the leg after it, is in sync: even
 *                     ─▶ a n c          if b is offline, it may return with bytes that no other leg can read
 *   fail     a b c    ─▶ a b c          b is `offline` now, and keeps the data of this moment
 *   clear    a b c    ─▶ a b c          b is used again; `joining` if another file or device is there
 *   move     a b c    ─▶ a n c          b is at n now, and is cleared there
 *
 * Invariant: at least one leg remains that is in sync in every region, and the primary is such a leg. The
 * caller says which legs are in sync. It asks the engine, or the state file if the mirror is inactive.
 */

import { type Advice, step } from '../../core/advice.ts';
import { MirrorError } from '../../core/errors.ts';
import type { ValueOf } from '../../core/json-reader.ts';
import {
  converted,
  count,
  flag,
  nullable,
  object,
  oneOf,
  optional,
  tagged,
  text,
} from '../../core/json-reader.ts';
import { commandTo } from '../../core/operation.ts';
import {
  hasTooManyRegions,
  RegionGeometry,
  refuseTooManyRegions,
} from '../../core/region-geometry.ts';
import { checkSectors } from '../../core/sector-size.ts';
import type { LegIndex } from '../../core/units.ts';
import { byteCount, LEG_COUNT_MAX, LEG_COUNT_MIN, legIndex } from '../../core/units.ts';
import type {
  LegDefinition,
  LegPlace,
  MirrorDefinition,
  Policies,
  ReadPolicy,
} from '../../schema/definition.ts';
import { isSameLeg, LOG_FAILURE_POLICIES, readPolicy, spareMark } from '../../schema/definition.ts';
import { commandToAwaitCopy } from '../../schema/status/wait-advice.ts';

const bytes = converted(count, byteCount);
const leg = object({ path: text, offsetBytes: bytes });

const policies = object<Partial<Policies>>({
  readPolicy: optional(readPolicy),
  onLogFailure: optional(oneOf(...LOG_FAILURE_POLICIES)),
  holdOnFailure: optional(flag),
  handleErrors: optional(flag),
  readOnly: optional(flag),
});

export const mirrorChange = tagged('change', {
  addLeg: object({ change: oneOf('addLeg'), leg }),
  removeLeg: object({ change: oneOf('removeLeg'), leg }),
  /** `isSpare`: the daemon has decided it, not the administrator. */
  replaceLeg: object({
    change: oneOf('replaceLeg'),
    leg,
    by: leg,
    isSpare: optional(flag),
  }),
  /** For a spare that the mirror already has, this renews the consent to overwrite it. */
  addSpare: object({
    change: oneOf('addSpare'),
    spare: object({ path: text, offsetBytes: bytes, consent: spareMark }),
  }),
  removeSpare: object({ change: oneOf('removeSpare'), spare: leg }),
  /** `at`: RFC 3339. `uuid`: see `OfflineLeg`; the mirror determines it, in a request it is null. */
  failLeg: object({ change: oneOf('failLeg'), leg, at: text, uuid: nullable(text) }),
  /**
   * `isBlank`: what is at the path now does not have the data of the leg. The mirror determines it;
   * in a request it is false.
   */
  clearLeg: object({ change: oneOf('clearLeg'), leg, isBlank: flag }),
  /** `clearLeg` of a leg that has another path or address. */
  moveLeg: object({ change: oneOf('moveLeg'), leg, to: leg, isBlank: flag }),
  setPrimary: object({ change: oneOf('setPrimary'), leg }),
  setReads: object({ change: oneOf('setReads'), readPolicy }),
  setPolicies: object({ change: oneOf('setPolicies'), policies }),
  resize: object({ change: oneOf('resize'), sizeBytes: bytes }),
  /** Leaves the definition as it is and rewrites the log. */
  reattachLog: object({ change: oneOf('reattachLog') }),
});
export type MirrorChange = ValueOf<typeof mirrorChange>;

/** All indices refer to the definition before the change. */
export interface LegSyncState {
  readonly primary: LegIndex;
  readonly online: readonly LegIndex[];
  /** The online legs that are in sync in every region. */
  readonly inSync: readonly LegIndex[];
  /** The online legs that have missed no write, and so may take over. Absent: the same as `inSync`. */
  readonly current?: readonly LegIndex[] | undefined;
  /**
   * The primary works, and a leg that is not in sync may have a stranger's bytes in free space. An
   * import would show them (free-space/foreign-bytes.ts), so such a leg takes over only at `leg fail`.
   */
  readonly keepsPrimary?: boolean | undefined;
}

/**
 * `source` of the result is the new primary. Throws USAGE, LEG_NOT_FOUND, LEG_GIVEN_TWICE,
 * LEG_NEEDED, MIRROR_BUSY or GEOMETRY_INVALID.
 */
export function changeDefinition(
  definition: MirrorDefinition,
  change: MirrorChange,
  syncState: LegSyncState,
): MirrorDefinition {
  if (change.change === 'moveLeg') {
    const clear = { change: 'clearLeg', leg: change.to, isBlank: change.isBlank } as const;
    return changeDefinition(withMovedLeg(definition, change), clear, syncState);
  }
  if (change.change === 'replaceLeg' && change.isSpare) refuseOutdatedChoice(definition, change);
  const legs = changeLegs(definition, change, syncState.online);
  if (legs.length > LEG_COUNT_MAX) throw tooManyLegs(definition.name);
  const source = choosePrimary(definition, change, legs, syncState);
  const sizeBytes = change.change === 'resize' ? change.sizeBytes : definition.sizeBytes;
  if (!hasTooManyRegions(definition.sizeBytes, definition.regionSizeBytes)) {
    refuseTooManyRegions(sizeBytes, definition.regionSizeBytes);
  }
  RegionGeometry.of(sizeBytes, definition.regionSizeBytes);
  checkSectors(sizeBytes, definition.sectorBytes);
  const reads =
    change.change === 'setReads' ? change.readPolicy : adjustReadPolicy(definition, legs);
  const changed = {
    ...changeSpares({ ...definition, legs }, change),
    ...{ sizeBytes, readPolicy: reads, source },
    ...(change.change === 'setPolicies' ? change.policies : {}),
  };
  refuseLostPreference(changed);
  return changed;
}

/**
 * Refuses a read policy `leg:N` if there is no leg N. That happens if a replacement ends, and removes a leg,
 * after the command has named the index.
 */
function refuseLostPreference({ name, legs, readPolicy }: MirrorDefinition): void {
  if (!readPolicy.startsWith('leg:') || Number(readPolicy.slice('leg:'.length)) < legs.length)
    return;
  const message = `the legs of ${name} have changed meanwhile, and there is no ${readPolicy}`;
  throw new MirrorError('LEG_NOT_FOUND', message, { leg: readPolicy }, 'repeat the command');
}

/** The definition with the leg of `moveLeg` at its new place; for other changes, the same one. */
export function withMovedLeg(definition: MirrorDefinition, change: MirrorChange): MirrorDefinition {
  if (change.change !== 'moveLeg') return definition;
  const moved = findLeg(definition, change.leg);
  const { path, offsetBytes } = joiningLeg(definition, change.to);
  const { definedOn: _, ...kept } = moved;
  const legs = definition.legs.map((leg) => (leg === moved ? { ...kept, path, offsetBytes } : leg));
  return { ...definition, legs };
}

/** The leg or spare that a change adds, and whose content is given up; null for other changes. */
export function addedPlace(change: MirrorChange): LegPlace | null {
  if (change.change === 'addSpare') return change.spare;
  if (change.change === 'replaceLeg') return change.by;
  return change.change === 'addLeg' ? change.leg : null;
}

/** Where the leg of `clearLeg` or `moveLeg` is used afterwards; null for other changes. */
export function clearedPlace(change: MirrorChange): LegPlace | null {
  if (change.change === 'moveLeg') return change.to;
  return change.change === 'clearLeg' ? change.leg : null;
}

/**
 * For each leg of `after`, its index in `before`; null for an added leg, and for one whose file or
 * device is another one now. After `moveLeg`, `before` is the result of `withMovedLeg`.
 */
export function previousLegs(
  before: Pick<MirrorDefinition, 'legs'>,
  after: Pick<MirrorDefinition, 'legs'>,
): readonly (LegIndex | null)[] {
  return after.legs.map((leg) => {
    const index = before.legs.findIndex((known) => isSameLeg(known, leg));
    const isBlank = leg.stage === 'joining' && before.legs[index]?.stage !== 'joining';
    return index < 0 || isBlank ? null : legIndex(index);
  });
}

/** Ends the stage `joining`. Call it once log and state file record where the new legs are out of sync. */
export function clearJoining(definition: MirrorDefinition): MirrorDefinition {
  const legs = definition.legs.map(({ definedOn: _, ...leg }) =>
    leg.stage === 'leaving' ? leg : withoutStage(leg),
  );
  return { ...definition, legs };
}

/** The leaving leg that can be removed because its replacement, the leg after it, is in sync. */
export function findReplacedLeg(
  { legs }: Pick<MirrorDefinition, 'legs'>,
  inSync: readonly LegIndex[],
): LegDefinition | null {
  const isReplaced = ({ stage }: LegDefinition, index: number) =>
    stage === 'leaving' && inSync.includes((index + 1) as LegIndex);
  return legs.find(isReplaced) ?? null;
}

function changeLegs(
  definition: MirrorDefinition,
  change: MirrorChange,
  online: readonly LegIndex[],
): readonly LegDefinition[] {
  switch (change.change) {
    case 'addLeg':
      return [...definition.legs, joiningLeg(definition, change.leg)];
    case 'removeLeg':
      return removeLeg(definition, findLeg(definition, change.leg));
    case 'replaceLeg': {
      const leg = findLeg(definition, change.leg);
      const isOnline = online.includes(findLegIndex(definition, leg));
      const isAtOnce = leavesAtOnce(definition, change, isOnline);
      return replaceLeg(definition, leg, joiningLeg(definition, change.by), isAtOnce);
    }
    case 'failLeg': {
      const leg = findLeg(definition, change.leg);
      const { at: since, uuid } = change;
      const failed = { ...leg, offline: leg.offline ?? { since, uuid } };
      return definition.legs.map((one) => (one === leg ? failed : one));
    }
    case 'clearLeg': {
      const leg = findLeg(definition, change.leg);
      const { offline: _, ...cleared } = leg;
      const { path, offsetBytes } = leg;
      const next = change.isBlank ? { path, offsetBytes, stage: 'joining' as const } : cleared;
      return definition.legs.map((one) => (one === leg ? next : one));
    }
    default:
      return definition.legs;
  }
}

function joiningLeg(
  { name, legs }: MirrorDefinition,
  { path, offsetBytes }: LegPlace,
): LegDefinition {
  const leg: LegDefinition = { path, offsetBytes, stage: 'joining' };
  if (!legs.some((known) => isSameLeg(known, leg))) return leg;
  const hint = `to list the legs: mirrorctl status ${name}`;
  throw new MirrorError('LEG_GIVEN_TWICE', `${path} is already a leg of ${name}`, { path }, hint);
}

function findLeg(definition: MirrorDefinition, leg: LegPlace): LegDefinition {
  return definition.legs[findLegIndex(definition, leg)] as LegDefinition;
}

/** Throws LEG_NOT_FOUND. */
export function findLegIndex({ name, legs }: MirrorDefinition, leg: LegPlace): LegIndex {
  const found = legs.findIndex((known) => isSameLeg(known, leg));
  if (found >= 0) return legIndex(found);
  const { path } = leg;
  const hint = `to list the legs: mirrorctl status ${name}`;
  throw new MirrorError('LEG_NOT_FOUND', `${name} has no leg ${path}`, { path }, hint);
}

/**
 * Removing the replacement of a leaving leg cancels the replacement: the leaving leg stays. If the
 * replacement is itself being replaced, the leg after it takes the place of both.
 */
function removeLeg({ legs }: MirrorDefinition, removed: LegDefinition): readonly LegDefinition[] {
  return legs.flatMap((leg, index) => {
    if (leg === removed) return [];
    const isCancelled = legs[index + 1] === removed && removed.stage !== 'leaving';
    return leg.stage === 'leaving' && isCancelled ? [withoutStage(leg)] : [leg];
  });
}

/**
 * True if a replaced leg is removed immediately, and does not stay until its successor is complete. That
 * requires a leg that is offline or is replaced by a spare, and that either has no data yet or must make room
 * because the mirror has the most legs allowed.
 */
export function leavesAtOnce(
  definition: MirrorDefinition,
  { leg, isSpare }: Extract<MirrorChange, { readonly change: 'replaceLeg' }>,
  isOnline: boolean,
): boolean {
  if (isOnline && isSpare !== true) return false;
  return findLeg(definition, leg).stage === 'joining' || definition.legs.length === LEG_COUNT_MAX;
}

function replaceLeg(
  { name, legs }: MirrorDefinition,
  old: LegDefinition,
  replacement: LegDefinition,
  isAtOnce: boolean,
): readonly LegDefinition[] {
  if (old.stage === 'leaving') {
    const next = legs.indexOf(old) + 1;
    const message = `leg ${old.path} is already being replaced by ${legs[next]?.path}`;
    const hint = [step('to cancel that: ', commandTo.remove(name, String(next)))];
    throw new MirrorError('MIRROR_BUSY', message, { path: old.path }, hint);
  }
  if (isAtOnce) return legs.map((leg) => (leg === old ? replacement : leg));
  const leaving: LegDefinition = { ...withoutStage(old), stage: 'leaving' };
  return legs.flatMap((leg) => (leg === old ? [leaving, replacement] : [leg]));
}

/** The current primary if it remains in use and is not being replaced, else a leg that is in sync. */
function choosePrimary(
  definition: MirrorDefinition,
  change: MirrorChange,
  legs: readonly LegDefinition[],
  syncState: LegSyncState,
): LegIndex {
  const { primary, online, inSync } = syncState;
  const { legs: before, handleErrors } = definition;
  const previous = previousLegs({ legs: before }, { legs });
  const inUse = (some: readonly LegIndex[]) =>
    some
      .map((leg) => previous.indexOf(leg))
      .filter((at) => at >= 0 && legs[at]?.offline === undefined);
  const [remaining = -1] = inUse([primary]);
  // `leg clear` keeps the primary without the checks below: the leg that returns may be the only one in sync.
  if (change.change === 'clearLeg' && remaining >= 0) return legIndex(remaining);
  const complete = inUse(findHeirs(change, syncState));
  if (change.change === 'setPrimary') return promoteLeg(definition, change.leg, online, complete);
  // An unconfirmed leg may read differently, so it takes over only if it must.
  const candidates = remaining < 0 ? complete : inUse(inSync);
  const staying = candidates.find((index) => legs[index]?.stage !== 'leaving');
  if (legs[remaining]?.stage === 'leaving' && staying !== undefined) return legIndex(staying);
  const failoverTarget = staying ?? candidates[0];
  if (failoverTarget === undefined && legs !== before)
    throw noLegInSync(definition, change, online);
  if (change.change === 'failLeg' && remaining < 0 && !handleErrors) throw fixedPrimary(change.leg);
  return legIndex(remaining >= 0 ? remaining : (failoverTarget as number));
}

/** The legs that `change` may make the primary, the best ones first. */
function findHeirs(
  { change }: MirrorChange,
  { inSync, current = [], keepsPrimary }: LegSyncState,
): readonly LegIndex[] {
  return keepsPrimary && change !== 'failLeg' ? inSync : [...inSync, ...current];
}

function promoteLeg(
  definition: MirrorDefinition,
  leg: LegPlace,
  online: readonly LegIndex[],
  candidates: readonly number[],
): LegIndex {
  const index = findLegIndex(definition, leg);
  if (candidates.includes(index)) return index;
  const { path } = leg;
  const message = `leg ${path} is out of sync, so it cannot become the primary`;
  const hint = syncHint(definition, [index], online);
  throw new MirrorError('LEG_NEEDED', message, { path }, hint);
}

/** `leg:N` follows its leg to another index; without the leg it becomes the default policy. */
export function adjustReadPolicy(
  { legs: before, readPolicy }: MirrorDefinition,
  after: readonly LegDefinition[],
): ReadPolicy {
  if (!readPolicy.startsWith('leg:')) return readPolicy;
  const preferred = before[Number(readPolicy.slice('leg:'.length))];
  const index = after.findIndex((leg) => preferred !== undefined && isSameLeg(leg, preferred));
  return index < 0 ? 'queue' : `leg:${index}`;
}

function withoutStage({ path, offsetBytes, offline, definedOn }: LegDefinition): LegDefinition {
  return { path, offsetBytes, ...(offline && { offline }), ...(definedOn && { definedOn }) };
}

function tooManyLegs(name: string): MirrorError {
  const message = `a mirror has ${LEG_COUNT_MIN} to ${LEG_COUNT_MAX} legs; ${name} would have more`;
  const hint = 'remove a leg first; replacing an offline leg needs no additional leg';
  return new MirrorError('USAGE', message, { mirror: name }, hint);
}

function noLegInSync(
  definition: MirrorDefinition,
  change: MirrorChange,
  online: readonly LegIndex[],
): MirrorError {
  const path = 'leg' in change ? change.leg.path : '';
  const others = definition.legs.flatMap((leg, index) =>
    'leg' in change && isSameLeg(leg, change.leg) ? [] : [legIndex(index)],
  );
  if (others.length === 0) return onlyLeg(definition.name, path, online.length > 0);
  const message = `no leg other than ${path} is in sync`;
  const hint = syncHint(definition, others, online);
  return new MirrorError('LEG_NEEDED', message, { path }, hint);
}

function onlyLeg(name: string, path: string, isOnline: boolean): MirrorError {
  const hint = isOnline
    ? [step('add another one first: ', commandTo.add(name))]
    : `restore it; to see what is wrong: mirrorctl status ${name}`;
  return new MirrorError('LEG_NEEDED', `${path} is the only leg of ${name}`, { path }, hint);
}

function syncHint(
  definition: MirrorDefinition,
  wanted: readonly LegIndex[],
  online: readonly LegIndex[],
): Advice {
  const { name, legs } = definition;
  const works = legs.map((_, leg) => online.includes(legIndex(leg)));
  const offline = wanted.find((leg) => !online.includes(leg));
  return offline === undefined
    ? [step('wait until it is in sync: ', commandToAwaitCopy(definition, works))]
    : [step('bring it online: ', commandTo.clear(name, String(offline)))];
}

function fixedPrimary({ path }: LegPlace): MirrorError {
  const message = `leg ${path} is the primary, which cannot change without handle_errors`;
  const hint = 'fail another leg, or create the mirror again with handle_errors';
  return new MirrorError('LEG_NEEDED', message, { path }, hint);
}

/** `definition` already has the legs after the change, so a spare that has become a leg leaves the list. */
export function changeSpares(definition: MirrorDefinition, change: MirrorChange): MirrorDefinition {
  const { spares: before = [], ...rest } = definition;
  const spare = 'spare' in change ? change.spare : undefined;
  const gone = [...definition.legs, ...(spare === undefined ? [] : [spare])];
  const kept = before.filter((known) => !gone.some((place) => isSameLeg(place, known)));
  const spares = change.change === 'addSpare' ? [...kept, change.spare] : kept;
  return spares.length === 0 ? rest : { ...rest, spares };
}

/** The daemon has chosen leg and spare from an earlier definition. Throws MIRROR_BUSY if they have changed. */
function refuseOutdatedChoice(
  { name, legs, spares = [] }: MirrorDefinition,
  { leg, by }: { readonly leg: LegPlace; readonly by: LegPlace },
): void {
  const known = legs.find((one) => isSameLeg(one, leg));
  const isLegAsBefore =
    known !== undefined && known.offline === undefined && known.stage !== 'leaving';
  if (isLegAsBefore && spares.some((spare) => isSameLeg(spare, by))) return;
  const message = `the legs or spares of ${name} have changed meanwhile`;
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, 'try again');
}
