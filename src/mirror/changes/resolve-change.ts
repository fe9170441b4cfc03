/**
 * Turns a change as it was named into one with the places of its legs. A new path or address may lead
 * to a leg that the mirror has already; then that leg moves there:
 *
 *   command           at NEW is                      the leg is still in its place   it is not
 *   ───────────────── ────────────────────────────── ─────────────────────────────── ─────────
 *   clear NEW         a leg                          moved                           moved
 *                     a copy, or it has diverged     refused                         moved
 *   replace OLD NEW   OLD                            moved                           moved
 *                     a copy, or it has diverged     replaced                        moved
 *   add, replace      another leg                    overwritten                     refused
 */

import { existsSync } from 'node:fs';
import { step } from '../../core/advice.ts';
import { attempt, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { byteCount } from '../../core/units.ts';
import type { MirrorChange } from '../../engine/changes/change-rules.ts';
import type { LegName, NamedChange } from '../../engine/changes/named-change.ts';
import { isProved, type LegJudgement } from '../../engine/identity/judge-leg.ts';
import { judgeSpare } from '../../engine/identity/judge-spare.ts';
import { closeDevices } from '../../io/open/open-device.ts';
import { refuseUnfitServers } from '../../legs/check-new-legs.ts';
import { examineSpare, readSpare } from '../../legs/examine-spares.ts';
import {
  overlaps,
  refuseLegsInUse,
  type UsedRange,
  usedRanges,
} from '../../legs/identity/legs-in-use.ts';
import { refuseSameLeg } from '../../legs/identity/same-leg.ts';
import {
  legNotFound,
  legsCalled,
  onlyLegShownAs,
  parseLeg,
  refusePlainLegs,
  resolveLeg,
  resolvePlace,
} from '../../legs/leg-address.ts';
import { openLeg } from '../../legs/local-or-remote.ts';
import { openLegs } from '../../legs/open-legs.ts';
import { findOverreach } from '../../legs/sources/leg-room.ts';
import type { LegPlace, MirrorDefinition, SpareDefinition } from '../../schema/definition.ts';
import { formatPlace, isSameLeg } from '../../schema/definition.ts';
import { isNbdUri } from '../../schema/nbd-uri.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import type { RecognizedLeg } from '../../store/mirror-store.ts';
import type { MirrorAccess } from '../mirror-access.ts';

export interface ResolvedChange {
  readonly change: MirrorChange;
  /** The leg that the change takes in. `verdict`: null if it has never been one of this mirror. */
  readonly incoming: { readonly place: LegPlace; readonly verdict: LegJudgement | null } | null;
}

type TakingChange = Extract<NamedChange, { change: 'addLeg' | 'replaceLeg' | 'clearLeg' }>;

/** Throws LEG_NOT_FOUND, LEG_GIVEN_TWICE, NOT_PERMITTED, SIZE_MALFORMED or USAGE. */
export async function resolveChange(
  mirror: MirrorAccess,
  definition: MirrorDefinition,
  named: NamedChange,
): Promise<ResolvedChange> {
  const { cwd, now } = mirror.caller;
  const known = (leg: LegName): LegPlace => resolveLeg(definition, String(leg), cwd);
  const only = (change: MirrorChange): ResolvedChange => ({ change, incoming: null });
  switch (named.change) {
    case 'addLeg':
    case 'replaceLeg':
    case 'clearLeg':
      return await resolveIncoming(mirror, definition, named);
    case 'failLeg':
      return only({
        change: 'failLeg',
        leg: known(named.leg),
        at: now().toISOString(),
        uuid: null,
      });
    case 'addSpare':
      return await resolveSpare(mirror, definition, named);
    case 'removeLeg': {
      const spare = findSpare(definition, String(named.leg), cwd);
      if (spare !== null) return only({ change: 'removeSpare', spare });
      return only({ change: 'removeLeg', leg: known(named.leg) });
    }
    case 'setPrimary':
      return only({ change: named.change, leg: known(named.leg) });
    case 'setReads':
      if (named.readPolicy.startsWith('leg:')) known(named.readPolicy.slice('leg:'.length));
      return only(named);
    case 'resize':
      return only({ change: 'resize', sizeBytes: byteCount(named.sizeBytes) });
    case 'reattachLog':
      return only(named);
  }
}

async function resolveSpare(
  mirror: MirrorAccess,
  definition: MirrorDefinition,
  { leg, plain }: Extract<NamedChange, { change: 'addSpare' }>,
): Promise<ResolvedChange> {
  const place = parseLeg(leg, mirror.caller.cwd);
  refusePlainLegs([place], plain === true);
  const found = await (await mirror.store()).recognizeLeg(place);
  refuseMovedLeg(definition, place, found);
  const spare = await prepareSpare(mirror.paths, definition, place);
  const incoming = { place, verdict: found?.verdict ?? null };
  return { change: { change: 'addSpare', spare }, incoming };
}

async function resolveIncoming(
  mirror: MirrorAccess,
  definition: MirrorDefinition,
  named: TakingChange,
): Promise<ResolvedChange> {
  const { cwd } = mirror.caller;
  const leg = findNamedLeg(definition, named, cwd);
  const word = named.change === 'replaceLeg' ? named.by : String(named.leg);
  const isKnown = named.change === 'clearLeg' && leg !== null;
  const place = isKnown ? leg : parseLeg(word, cwd);
  if (!isKnown) refusePlainLegs([place], named.plain === true);
  const found = await (await mirror.store()).recognizeLeg(place);
  const incoming = { place, verdict: found?.verdict ?? null };
  if (named.change !== 'clearLeg' || isKnown) {
    return { change: chooseChange(definition, leg, place, found), incoming };
  }
  const moved = movedLeg(found);
  const shown = findShownLeg(definition, word, moved);
  if (shown !== null) return await resolveIncoming(mirror, definition, { ...named, leg: shown });
  if (moved === null) throw notALeg(definition, place, found) ?? legNotFound(definition, word);
  return { change: { change: 'moveLeg', leg: moved, to: place, isBlank: false }, incoming };
}

/**
 * Advice has the short name of a leg, and must work in a directory with another file of that name. Null if
 * that file is the leg itself. `moved`: the leg that has moved to the file.
 */
function findShownLeg(
  { legs }: MirrorDefinition,
  word: string,
  moved: LegPlace | null,
): number | null {
  const shown = onlyLegShownAs(legs, word);
  const leg = legs[shown ?? -1];
  return leg !== undefined && moved !== null && isSameLeg(leg, moved) ? null : shown;
}

/** Null: a leg is added, or `leg clear` is given a new place. */
function findNamedLeg(
  definition: MirrorDefinition,
  { change, leg }: TakingChange,
  cwd: string,
): LegPlace | null {
  if (change === 'addLeg') return null;
  // Another path of a leg is its new place, not a name for the old one.
  if (change === 'clearLeg' && isOtherPath(definition, String(leg), cwd)) return null;
  const known = attempt(() => resolveLeg(definition, String(leg), cwd));
  if (known.ok) return known.value;
  if (change === 'clearLeg') return null;
  throw known.error;
}

function isOtherPath({ legs }: MirrorDefinition, word: string, cwd: string): boolean {
  // The server of a remote leg may have its file here, under the name of the leg.
  const shown = legs[onlyLegShownAs(legs, word) ?? -1];
  if (shown !== undefined && isNbdUri(shown.path)) return false;
  const file = resolvePlace(cwd, word);
  return existsSync(file) && !legs.some(({ path }, index) => path === file || word === `${index}`);
}

/** What is at `place` takes the place of `leg`; null: it is added. */
function chooseChange(
  definition: MirrorDefinition,
  leg: LegPlace | null,
  place: LegPlace,
  found: RecognizedLeg | null,
): MirrorChange {
  // Another disk under the same name replaces the leg as `leg clear` takes it in.
  if (leg !== null && isSameLeg(leg, place)) return { change: 'clearLeg', leg, isBlank: false };
  const moved = movedLeg(found);
  if (leg !== null && moved !== null && isSameLeg(leg, moved)) {
    return { change: 'moveLeg', leg, to: place, isBlank: false };
  }
  refuseMovedLeg(definition, place, found);
  refuseSpareAsLeg(definition, place);
  if (leg === null) return { change: 'addLeg', leg: place };
  return { change: 'replaceLeg', leg, by: place, isSpare: false };
}

/** Only a proved leg takes over from one that is still in its place. */
function movedLeg(found: RecognizedLeg | null): LegPlace | null {
  return found !== null && (isProved(found.verdict) || !found.isInPlace) ? found.leg : null;
}

/** Null unless it is a copy of a leg that is in its place. */
function notALeg(
  { name }: MirrorDefinition,
  place: LegPlace,
  found: RecognizedLeg | null,
): MirrorError | null {
  if (!found?.leg) return null;
  const { path } = place;
  const message = `${path} is a copy of leg ${found.leg.path}, which is still there`;
  const replace = commandTo.replace(name, formatPlace(found.leg), formatPlace(place));
  const hint = [step('to use the copy instead: ', replace)];
  return new MirrorError('LEG_NOT_FOUND', message, { leg: path }, hint);
}

/** It may be the only leg that has all data. */
function refuseMovedLeg(
  { name, legs }: MirrorDefinition,
  place: LegPlace,
  found: RecognizedLeg | null,
): void {
  if (!found?.leg || found.isInPlace || !isProved(found.verdict)) return;
  if (legs.some((leg) => isSameLeg(leg, place))) return;
  const { path } = place;
  const message = `${path} is already a leg of ${name}: it was ${found.leg.path}`;
  const hint = [step('to use it under its new name: ', commandTo.clear(name, formatPlace(place)))];
  throw new MirrorError('LEG_GIVEN_TWICE', message, { path }, hint);
}

/** For the plan of a spare whose file is still to be created. */
const OF_NEW_FILE = { identity: null, stamp: null, label: null, content: 'empty', digest: null };

/**
 * The spare at `place` as it is now, if it could become a leg. Throws LEG_GIVEN_TWICE, LEG_UNUSABLE,
 * or the errors of opening a leg.
 */
async function prepareSpare(
  paths: StatePaths,
  definition: MirrorDefinition,
  { path, offsetBytes }: LegPlace,
): Promise<SpareDefinition> {
  const { sizeBytes } = definition;
  const [place, extent] = [
    { path, offsetBytes },
    { path, offsetBytes, lengthBytes: sizeBytes },
  ];
  await refuseGivenTwice(paths, definition, place);
  if (openLeg(extent).isToBeCreated()) return { ...place, consent: OF_NEW_FILE };
  closeDevices(await openLegs([{ ...extent, role: 'leg', access: 'write', isDryRun: true }]));
  await refuseUnfitServers([place], false);
  const overreach = await findOverreach(place, { fromBytes: 0, toBytes: sizeBytes });
  if (overreach !== null) {
    const message = `spare ${formatPlace(place)} ${overreach}`;
    throw new MirrorError('LEG_TOO_SMALL', message, { path }, 'use a larger partition');
  }
  const { mark, isEmpty } = await readSpare(place, sizeBytes);
  const doubt = judgeSpare(mark, mark, isEmpty);
  if (doubt === null) return { ...place, consent: mark };
  const hint = 'erase it, or serve it with mirrorctl leg serve';
  throw new MirrorError('LEG_UNUSABLE', `spare ${path} ${doubt}`, { path }, hint);
}

/** A spare that is not ready can be added again, which renews the consent. */
async function refuseGivenTwice(
  paths: StatePaths,
  definition: MirrorDefinition,
  place: LegPlace,
): Promise<void> {
  const { name, legs, spares = [], sizeBytes } = definition;
  const known = spares.find((spare) => isSameLeg(spare, place));
  if (known !== undefined && (await examineSpare(known, sizeBytes)).state === 'ready') {
    throw alreadySpare(name, place, known);
  }
  const others = spares.filter((spare) => spare !== known);
  refuseSpareAsLeg({ ...definition, spares: others }, place);
  const alone = { name, log: { type: 'core' }, sizeBytes, legs: [place] } as const;
  const [range] = usedRanges(alone) as [UsedRange];
  const own = usedRanges(definition).find((used) => overlaps(range, used));
  if (own !== undefined) {
    const message = `${place.path} is in use: it is ${own.role} ${own.path} of ${name}`;
    throw new MirrorError('LEG_GIVEN_TWICE', message, { path: place.path }, 'choose another spare');
  }
  await refuseLegsInUse(paths, alone);
  await refuseSameLeg([...legs, ...others, place].map(({ path }) => ({ path, mayAsk: true })));
}

/** A spare becomes a leg only under the name that it was added with. Throws LEG_GIVEN_TWICE. */
function refuseSpareAsLeg(
  { name, spares = [], sizeBytes }: MirrorDefinition,
  place: LegPlace,
): void {
  const range = (one: LegPlace) => ({ ...one, role: 'leg', lengthBytes: sizeBytes }) as const;
  const same = spares.find((one) => !isSameLeg(one, place) && overlaps(range(one), range(place)));
  if (same !== undefined) throw alreadySpare(name, place, same);
}

function alreadySpare(name: string, { path }: LegPlace, spare: LegPlace): MirrorError {
  const message = `${path} is already a spare of ${name}${path === spare.path ? '' : `: ${spare.path}`}`;
  const hint = [step('to free it: ', commandTo.remove(name, formatPlace(spare)))];
  return new MirrorError('LEG_GIVEN_TWICE', message, { path }, hint);
}

/** Null: `word` names a leg, or nothing. */
function findSpare(definition: MirrorDefinition, word: string, cwd: string): LegPlace | null {
  const { spares = [], legs } = definition;
  const place = attempt(() => parseLeg(word, cwd));
  const isExact = (one: LegPlace): boolean => place.ok && isSameLeg(one, place.value);
  const exact = /^\d+$/.test(word) ? undefined : spares.find(isExact);
  const isLeg = exact ? legs.some(isExact) : attempt(() => resolveLeg(definition, word, cwd)).ok;
  const called = legsCalled(spares, word, cwd).map((index) => spares[index]);
  const found = exact ?? (called.length === 1 ? called[0] : undefined);
  return isLeg || found === undefined ? null : { path: found.path, offsetBytes: found.offsetBytes };
}
