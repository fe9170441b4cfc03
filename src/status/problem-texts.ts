/**
 * The longer texts and advice of the table in problem-words.ts. Those that events also use are in the
 * files `*-problem.ts`.
 */

import {
  type Advice,
  type Attention,
  command,
  formatStep,
  prefixed,
  type Step,
  step,
} from '../core/advice.ts';
import { commonBytes, joinRanges, overlaps, withoutBytes } from '../core/byte-ranges.ts';
import { ANY_LEG, commandTo, operationsIn, restartWith } from '../core/operation.ts';
import { quoted } from '../core/printable.ts';
import { formatAmount, formatBytes, formatCount, formatRegions } from '../core/sizes.ts';
import { type LegIndex, legIndex } from '../core/units.ts';
import {
  actionIfMoved,
  describeChoice,
  describeWork,
} from '../engine/activation/activation-plan.ts';
import { namedBytes, withoutSureCopy } from '../engine/changes/last-copy.ts';
import { formatErrno, isNoSpace } from '../io/syscalls/io-error.ts';
import { ABANDONED } from '../io/timed-backend.ts';
import { UPGRADE_SERVER } from '../legs/remote/ask-server.ts';
import { countUncompared, unrepairedIn } from '../schema/check-report.ts';
import { isWidelyCorrupt, NO_DAMAGE, namesBytes, stopsHealing } from '../schema/damage-record.ts';
import { type LegDefinition, logPlaceOf } from '../schema/definition.ts';
import { wordForLeg } from '../schema/leg-names.ts';
import { commandToAwaitCopy } from '../schema/status/wait-advice.ts';
import { isOutdatedSum } from '../schema/trouble-record.ts';
import {
  actionForUnreadable,
  actionToBringBack,
  actionToTakeStale,
  formatByteRanges,
  formatFailing,
  formatStale,
  formatUnreadable,
} from './bytes-problem.ts';
import { actionToGiveUp, adviseOnDamage, type DamagedMirror } from './damage-advice.ts';
import {
  actionToChooseLeg,
  actionToRepair,
  CHECK_SHARED_PARTS,
  formatUncounted,
  healingStoppedAttention,
} from './damage-problem.ts';
import { gradedIn } from './graded-blocks.ts';
import { actionToLook } from './held-legs.ts';
import { AWAY, GONE, LEG_FAULTS } from './leg-faults.ts';
import {
  actionForDeadDisk,
  actionForOfflineLeg,
  commandToClear,
  commandToReplace,
  findFailingLegs,
  type LegPlace,
  orReplace,
  placeOf,
  STALLED,
  stalledProblem,
} from './leg-problem.ts';
import { actionWithoutPrimary } from './lost-primary.ts';
import { findAwaitedLeg, hasUsablePrimary, syncStateOf } from './mirror-view.ts';
import type {
  ActiveObservation,
  InactiveObservation,
  LegProblem,
  Observation,
} from './observation.ts';
import { countDone, findDisconnectedLeg, findLatePlaces } from './observe-active.ts';
import { awaitsFullCheck } from './safety.ts';
import { staleBytesOn } from './stale-bytes.ts';
import { stepToStartAlone } from './start-alone.ts';
import type { ProblemText } from './verdict/verdict-words.ts';

/** `12 MiB (3 regions) out of sync` */
function formatOutOfSync(seen: ActiveObservation): string {
  return `${formatAmount(seen.regionCount - countDone(seen), seen.definition)} out of sync`;
}

/** Null: no request waits beyond the time limit. */
export function stalledAttention(seen: ActiveObservation): ProblemText | null {
  const { definition, engine, legProblems } = seen;
  const { legs, log } = definition;
  const isRemote = (place: LegIndex | 'log'): boolean =>
    place !== 'log' && Boolean(engine.legs[place]?.connection);
  // No setting ends the wait for a local device, so its advice comes first.
  const places = engine.stalled.toSorted(
    (one, other) => Number(isRemote(one)) - Number(isRemote(other)),
  );
  const all = places.map((leg): ProblemText => {
    if (leg === 'log') {
      const status = `the dirty log ${logPlaceOf(log)} ${STALLED.cause}`;
      return { status, action: STALLED.action, headline: 'The log does not respond' };
    }
    const state = engine.legs[leg];
    const stalled = state ? stalledProblem(placeOf(definition, leg, engine), state) : STALLED;
    // A disk that has returned with other data is there, although requests still wait.
    const isAway = state?.disk?.isAwaited || state?.connection?.outage === 'foreign';
    const found = isAway ? legProblems[leg] : null;
    const { cause, action, headline } = found ?? stalled;
    return { status: `leg ${legs[leg]?.path} ${cause}`, action, headline, leg };
  });
  const [first] = all;
  return first ? { ...first, status: all.map(({ status }) => status).join('; ') } : null;
}

export function lateRequestsAttention({ definition, engine }: ActiveObservation): ProblemText {
  const places = findLatePlaces(engine);
  const names = places.map((place) =>
    place === 'log'
      ? `the dirty log ${logPlaceOf(definition.log)}`
      : `leg ${definition.legs[place]?.path}`,
  );
  const seconds = Math.floor((engine.lateRequests?.waitedMs ?? 0) / 1000);
  const status = `requests have waited ${seconds} s for ${names.join(' and ')}`;
  const action = [step('if that lasts or repeats, check its disk or connection')];
  const [first] = places;
  return first === 'log'
    ? { status, action, headline: 'Requests wait for the log' }
    : { status, action, leg: first };
}

export function blockedWritesAttention(seen: ActiveObservation): ProblemText {
  const { definition, engine } = seen;
  const [{ legs }, { blockedWrites, legs: states }] = [definition, engine];
  const failed = states.findIndex(({ isOffline, letter }, leg) => {
    return (isOffline || letter !== 'A') && legs[leg]?.stage !== 'leaving';
  });
  const { failure = null, disk } = states[failed] ?? {};
  const away = disk?.departure ? seen.legProblems[failed] : null;
  const error = failure === null ? '' : ` (${formatErrno(failure)})`;
  const cause = away ? `, which ${away.cause}` : error;
  const place = placeOf(definition, Math.max(failed, 0), engine);
  const writes = blockedWrites === 1 ? '1 write is' : `${blockedWrites} writes are`;
  return {
    status: `${writes} blocked by the failure of leg ${legs[failed]?.path}${cause}; ${formatOutOfSync(seen)}`,
    action: away?.action ?? [step('', commandToClear(place)), ...orReplace(place)],
    leg: Math.max(failed, 0),
  };
}

/** Names the bytes that no leg can read. If damage causes that, it adds the advice for the damage. */
export function unreadableAttention(seen: ActiveObservation): Attention {
  const { definition, engine, damage } = seen;
  const [{ unreadable, legs }, { healingStopped }] = [engine, engine.damage];
  const isDamaged = legs.some(
    ({ readings }) => commonBytes(readings.damagedRanges, unreadable).length > 0,
  );
  const cause = isDamaged ? ': the data fails its checksums' : '';
  const stopped = healingStopped
    ? `; ${healingStoppedAttention(definition.name, seen.damage.isRescued).status}`
    : '';
  const offline = definition.legs.flatMap(({ path }, leg) => (legs[leg]?.isOffline ? [path] : []));
  const first = legs.findIndex(({ isOffline }) => isOffline);
  // A leg that is behind in all these bytes supplies none by itself, even when it works again.
  const failing = findFailingLegs(seen)
    .filter((leg) => withoutBytes(unreadable, staleBytesOn(seen, leg)).length > 0)
    .map((leg) => placeOf(definition, leg, engine));
  const toAsk = failing.map(actionWhenMended);
  if (seen.legs[first]?.fault === 'failed')
    toAsk.unshift(actionWhenMended(placeOf(definition, first, engine)));
  else if (first >= 0)
    toAsk.unshift(actionToBringBack(definition.name, wordForLeg(definition.legs, first)));
  if (engine.retried.length > 0 && damage.beforeRepair !== null)
    toAsk.unshift(step('to try the leg that has returned: ', damage.beforeRepair));
  const stale = [...definition.legs.entries()].filter(
    ([leg]) => staleBytesOn(seen, leg).length > 0,
  );
  toAsk.push(...stale.map(([leg]) => actionToTakeStale(definition.name, leg)));
  // No record says how far a new leg had got before it missed a write, so it may have these bytes.
  const isOnStaleLeg = engine.staleBytes.some((bytes) => bytes.length > 0);
  const actions = [actionForUnreadable(definition, isOnStaleLeg ? [] : unreadable, toAsk)];
  if (isDamaged || healingStopped) actions.push(adviseOnDamage(damage)?.action ?? []);
  const ways = new Map(actions.flat().map((way) => [formatStep(way), way]));
  const unasked = formatFailing(failing.map(({ path }) => path));
  const behind = formatStale(stale.map(([, { path }]) => path));
  const status = formatUnreadable(unreadable, offline, cause) + unasked + behind + stopped;
  return { status, action: [...ways.values()] };
}

const actionWhenMended = (place: LegPlace): Step =>
  step(`when ${quoted(place.path)} works again: `, commandToClear(place));

/** A deleted file cannot be put back, but it can be copied while it is open. */
export function deletedAttention(seen: ActiveObservation): ProblemText {
  const { definition, engine, targets, readOnly, exports } = seen;
  const { legs } = definition;
  const left = engine.inSync.filter((leg) => targets[leg]?.isDeleted !== true);
  const isLegLeft = left.length > 0;
  const status = isLegLeft
    ? 'some data may be good only on a deleted leg; it is lost when the daemon ends'
    : 'all legs that are in sync were deleted; the data is lost when the daemon ends';
  if (readOnly || isLegLeft) {
    const ways = readOnly
      ? [step('copy its data: ', command`nbdcopy ${exports[0] ?? ''} FILE`)]
      : waysToSaveDeleted(seen, left);
    const [first = step(''), ...rest] = ways;
    return {
      status,
      headline: isLegLeft ? 'A needed copy was deleted' : undefined,
      step: 'keep the mirror active, and save its data',
      action: [...prefixed('keep the mirror active, and ', [first]), ...rest],
    };
  }
  const [index = 0] = engine.inSync;
  const isCopying = engine.inSync.some((leg) => legs[leg]?.stage === 'leaving');
  const online = engine.legs.map(({ isOffline }) => !isOffline);
  const next = isCopying
    ? [step('until it is copied: ', commandToAwaitCopy(definition, online))]
    : [step('and copy it: ', commandToReplace(placeOf(definition, index, engine)))];
  return { status, action: prefixed('keep the mirror active ', next) };
}

/** `left`: the legs that are in sync, and still have their files. */
function waysToSaveDeleted(seen: ActiveObservation, left: readonly number[]): Advice {
  const { definition, engine, targets, pid } = seen;
  const { name, legs } = definition;
  const deleted = targets.findIndex(({ isDeleted }) => isDeleted);
  const isDamaged = left
    .flatMap((leg) => engine.legs[leg]?.damage ?? [])
    .every((damage) => namesBytes(damage) || isWidelyCorrupt(damage));
  // Only checksums can prove the blocks of a stale leg, or decide a mismatch.
  const isSource = engine.inSync.includes(legIndex(deleted)) && engine.differingRegions === 0;
  const canRepair = isDamaged && (engine.sums !== null || isSource);
  return [
    ...(canRepair ? [step('repair the other leg: ', commandTo.check(name, { repair: true }))] : []),
    step(`copy the deleted file from /proc/${pid}/fd`),
    ...(engine.differingRegions > 0 ? [actionToChooseLeg(name)] : []),
    actionToGiveUp(name, wordForLeg(legs, deleted)),
  ];
}

/** Names the worst leg of an active mirror. Null: no leg needs an action. */
export function failedLegAttention(seen: ActiveObservation): ProblemText | null {
  const { definition, engine, legProblems } = seen;
  const { name, legs } = definition;
  // A leg that is being replaced needs no action, unless its replacement has no other source.
  const solvable = legProblems.map((problem, leg) => {
    const hasSource = engine.inSync.some((other) => other !== leg);
    return legs[leg]?.stage === 'leaving' && hasSource ? null : problem;
  });
  // Only the end of a recovery clears a failure, and that needs the legs that are away.
  const away = solvable.find((problem) => problem?.state === 'out' || problem?.state === 'missing');
  // No advice for another leg helps while the primary cannot be copied.
  const needed = seen.canServe ? null : solvable[engine.primary];
  const worst =
    needed ??
    solvable.find((problem) => problem?.letter === 'D') ??
    solvable.find((problem) => problem?.letter === 'F') ??
    solvable.find((problem) => problem !== null);
  if (worst == null) return null;
  const pathOf = (problem: LegProblem): string => legs[legProblems.indexOf(problem)]?.path ?? '';
  const use = worst.usesOld
    ? '; the mirror still has the original open, and uses it until the deactivation'
    : '';
  // Bad sectors of a read-only mirror are not rewritten.
  const action =
    seen.readOnly && worst.letter === 'R'
      ? [
          step(
            'to rewrite its bad sectors: ',
            ...restartWith(name, { readWrite: true }),
            commandTo.check(name),
          ),
        ]
      : worst.action;
  const further =
    away == null || away === worst ? [] : prefixed(`for ${pathOf(away)}: `, away.action);
  const status = `leg ${pathOf(worst)} ${worst.cause}${use}; ${formatOutOfSync(seen)}`;
  const headline = headlineOfLegs(
    legProblems.map((problem) => problem?.headline ?? null),
    worst.headline,
  );
  const leg = legProblems.indexOf(worst);
  // Its server is back, so there is nothing left to check on it.
  const { connection, failure } = engine.legs[leg] ?? {};
  const hasReturned = connection?.connected === true && failure === ABANDONED;
  const steps = hasReturned ? [...further, ...action] : [...action, ...further];
  return orWithoutPrimary({ status, action: steps, headline, leg }, seen);
}

/** `all`: the headline of each leg; null: it is good. `worst`: that of the leg which the advice is for. */
function headlineOfLegs(all: readonly (string | null)[], worst: string): string {
  const bad = all.filter((headline) => headline !== null);
  if (bad.length < 2) return worst;
  const areAll = (one: string): boolean => bad.every((headline) => headline === one);
  const absence = areAll(GONE) ? 'are gone' : 'are away';
  const state = areAll(GONE) || areAll(AWAY) ? absence : 'have trouble';
  return bad.length === all.length
    ? `All legs ${state}`
    : `LEG and ${bad.length - 1} more ${state}`;
}

/** Adds the last way out if the primary has failed before recovery has completed another leg. */
export function orWithoutPrimary(attention: ProblemText, seen: ActiveObservation): ProblemText {
  const { definition, engine, legProblems, store } = seen;
  const { primary, legs, inSync } = engine;
  const { isOffline, letter, failure = null } = legs[primary] ?? {};
  const isDead = !seen.canServe && (isOffline || letter !== 'A') && !isNoSpace(failure);
  const isOffered = operationsIn(...attention.action).some(({ source }) => source !== undefined);
  if (!isDead || isOffered || inSync.some((leg) => leg !== primary)) return attention;
  const isAtHand = (leg: number): boolean =>
    legProblems[leg] === null || definition.legs[leg]?.offline !== undefined;
  const survivors = (store.legRecords ?? []).flatMap((record, leg) =>
    leg !== primary && isAtHand(leg) ? [{ leg, record }] : [],
  );
  const deactivate = commandTo.deactivate(definition.name);
  const last = actionWithoutPrimary(definition, primary, survivors, deactivate);
  return { ...attention, action: [...attention.action, ...last] };
}

/** Names the first leg that the next activation cannot use. Null: no leg needs an action now. */
export function unusableLegAttention(seen: InactiveObservation): ProblemText | null {
  const { definition, faults, plan, primary, needed, withoutPrimary = [] } = seen;
  // A leg that is being replaced needs no action, unless its replacement has no source.
  const first = faults.findIndex((fault, index) => {
    return (
      fault !== null && !(hasUsablePrimary(seen) && definition.legs[index]?.stage === 'leaving')
    );
  });
  const awaited = plan.ok && hasUsablePrimary(seen) ? findAwaitedLeg(seen) : undefined;
  // No advice for another leg helps while the primary is lost.
  const isPrimaryLost = withoutPrimary.length > 0 || faults.every((one) => one?.code === 'gone');
  const leg = isPrimaryLost && primary !== null ? primary : (awaited ?? first);
  if (leg < 0) return null;
  const status = `leg ${definition.legs[leg]?.path} ${faults[leg]?.text}`;
  const action = actionForUnusableLeg(seen, leg);
  if (leg === awaited && needed !== undefined) {
    // The first step needs no judgement, so it stays the first, unless the leg is being replaced anyway.
    const at = definition.legs[leg]?.stage === 'leaving' ? 0 : 1;
    const ways = action.toSpliced(at, 0, stepToStartAlone(definition, needed.degraded, 'starts'));
    return { status, action: ways, headline: 'The mirror cannot start without LEG', leg };
  }
  const all = faults.map((fault, index) => fault && headlineOfFault(seen, index));
  return { status, action, headline: headlineOfLegs(all, headlineOfFault(seen, leg)), leg };
}

function headlineOfFault(
  { definition, faults, changedLegs }: InactiveObservation,
  leg: number,
): string {
  if (definition.legs[leg]?.offline !== undefined) return LEG_FAULTS.offline.headline;
  return LEG_FAULTS[changedLegs.includes(leg) ? 'written' : (faults[leg]?.code ?? 'unusable')]
    .headline;
}

function actionForUnusableLeg(seen: InactiveObservation, leg: number): Advice {
  const { definition, faults, primary, plan, syncState, withoutPrimary = [] } = seen;
  const place = placeOf(definition, leg, syncState);
  if (definition.legs[leg]?.offline !== undefined)
    return actionForOfflineLeg(place, null, faults[leg]?.isGone === true);
  const choose = commandTo.activate(definition.name, { source: ANY_LEG });
  if (seen.changedLegs.includes(leg)) {
    return hasUsablePrimary(seen)
      ? [step('to overwrite it: ', commandToClear(place))]
      : [step('to continue with one leg as it is: ', choose)];
  }
  const hasOwnWay = !plan.ok && plan.error.code === 'LEG_CHANGED';
  const isOnlySource = leg === primary && !hasOwnWay && faults.includes(null);
  const anyLeg = isOnlySource ? [step('to give up what only it has: ', choose)] : [];
  return [
    ...restoreOrReplace(seen, place, leg),
    ...(withoutPrimary.length > 0 ? withoutPrimary : anyLeg),
  ];
}

function restoreOrReplace(seen: InactiveObservation, place: LegPlace, leg: number): Advice {
  const { mirror, path } = place;
  const code = seen.faults[leg]?.code;
  if (code === 'too-old') return [UPGRADE_SERVER];
  if (code === 'failed' && seen.plan.ok) {
    // Only samples of it have failed, so it may still have data that no other leg has.
    const isOnlyCopy = leg === seen.primary && place.isIrreplaceable;
    const rescue = step('to copy what it can still read: ', commandTo.activate(mirror));
    return [...actionForDeadDisk(place), ...(isOnlyCopy ? [rescue] : [])];
  }
  const replace = step('to replace it: ', commandToReplace(place));
  // A device that is gone may only be unplugged.
  const isLost = code === 'too-small' || (code === 'gone' && !path.startsWith('/dev/'));
  if (isLost && seen.plan.ok && !place.isIrreplaceable)
    return [replace, step(`restore ${quoted(path)} instead, if you can`), ...actionIfMoved(mirror)];
  // The mirror waits for the leg, so say what there is to restore.
  const restore =
    seen.needed?.legs.includes(leg) && code === 'unreachable'
      ? step(`check the server of ${quoted(path)}, and the network`)
      : step(`restore ${quoted(path)}`);
  return [restore, replace, ...actionIfMoved(mirror)];
}

/** Null: no remote leg is known to have lost its connection. */
export function connectionAttention({ definition, engine }: ActiveObservation): ProblemText | null {
  const leg = findDisconnectedLeg(engine);
  if (leg === null) return null;
  const cause = engine.legs[leg]?.connection?.problem;
  const status = `leg ${definition.legs[leg]?.path} is not connected: ${cause}; requests wait for it`;
  return { status, action: [], leg };
}

/** For regions of which no record says which leg is wrong. Null: there are none. */
export function mismatchAttention(seen: Observation): Attention | null {
  const { definition, mismatchedRegions: regions, check } = seen;
  if (regions === null || regions === 0) return null;
  const { name, legs } = definition;
  const { hasSums } = seen.damage;
  const [first, count = 1] = check?.differing ?? [];
  // Elsewhere `--from` would overrule checksums.
  const limit = hasSums && first !== undefined ? `${first}-${first + count - 1}` : null;
  const planned = seen.source === 'store' && seen.plan.ok ? seen.plan.value.sourcePath : null;
  const source = planned ?? legs[seen.primary ?? -1]?.path ?? '';
  return activateIfLegIsGone(seen, {
    status: `the legs differ in ${formatAmount(regions, definition)}, which are read from ${source}${formatFindings(seen)}`,
    action: [
      ...(hasSums && mayRepairDecide(seen)
        ? [step('to repair what checksums decide: ', commandTo.check(name, { repair: true }))]
        : []),
      actionToChooseLeg(name, limit),
      step('to see where they differ: ', commandTo.check(name, { list: true })),
      actionToLook(seen, 'the version of a leg', ANY_LEG),
    ],
  });
}

/** A check names the wrong legs if checksums can tell them. Otherwise a repair cannot either. */
function mayRepairDecide({ check }: Observation): boolean {
  return unrepairedIn(check).some(({ rightLegs }) => rightLegs.length > 0);
}

function formatFindings({ check }: Observation): string {
  const ranges = joinRanges(check?.findings.filter(({ repaired }) => !repaired) ?? []);
  return ranges.length === 0 ? '' : `; they differ within ${formatByteRanges(ranges)}`;
}

export function uncomparedAttention(seen: Observation): Attention {
  const { definition, check, source } = seen;
  const { name } = definition;
  const regions = countUncompared(check);
  const status =
    regions === 0
      ? 'another computer may have written to a disk while it was away, so the next activation compares the legs'
      : `the legs are not compared yet in ${formatAmount(regions, definition)}`;
  if (source === 'daemon' && check?.state === 'running') return { status, action: [] };
  const next = source === 'store' ? commandTo.activate(name) : commandTo.check(name);
  return { status, action: [step('', next)] };
}

export function damageAttention(seen: Observation): ProblemText | null {
  const damaged = withoutOutgoingLegs(seen);
  const uncounted = formatUncounted(damaged.legs, damaged.hasSums);
  const repair =
    uncounted === '' ? null : { status: '', action: [actionToRepair(seen.definition.name)] };
  const found = activateIfLegIsGone(seen, adviseOnDamage(damaged) ?? repair);
  const [leg, ...others] = damaged.legs.flatMap(({ isOnline, damage }, index) =>
    isOnline && (namesBytes(damage) || isWidelyCorrupt(damage)) ? [index] : [],
  );
  const headline = others.length === 0 ? undefined : `${others.length + 1} legs are damaged`;
  if (found === null) return null;
  const action = [...replaceUnrepaired(seen), ...found.action];
  const short = seen.damage.hasSums ? {} : { step: 'repair it from another leg' };
  const status = [found.status, uncounted].filter((text) => text !== '').join('; ');
  return { ...short, status, action, headline, leg };
}

/**
 * A leg that is being replaced needs no repair while its successor is filled from legs that have its damaged
 * bytes. If it outlasts that copy and a repair does not help, it can be given up.
 */
function withoutOutgoingLegs(seen: Observation): DamagedMirror {
  const { definition, damage } = seen;
  const isLeaving = (leg: number): boolean => definition.legs[leg]?.stage === 'leaving';
  const staying = damage.legs.filter(({ isOnline }, leg) => isOnline && !isLeaving(leg));
  const legs = damage.legs.map((copy, leg) => {
    const isFilling = isLeaving(leg) && !syncStateOf(seen).inSync.includes(legIndex(leg + 1));
    const isSpared = isFilling && withoutSureCopy(namedBytes(copy.damage), staying).length === 0;
    return isSpared ? { ...copy, damage: NO_DAMAGE } : copy;
  });
  const stopsHealingIn = (some: DamagedMirror['legs']): boolean =>
    some.some((one) => stopsHealing(one.damage));
  const isCauseOutgoing = stopsHealingIn(damage.legs) && !stopsHealingIn(legs);
  const rest = { ...damage, legs, isHealingStopped: damage.isHealingStopped && !isCauseOutgoing };
  const leaving = legs.findIndex((copy, leg) => isLeaving(leg) && namesBytes(copy.damage));
  if (seen.source === 'store' || leaving < 0) return rest;
  return {
    ...rest,
    afterRepair: actionToGiveUp(damage.name, wordForLeg(definition.legs, leaving)),
  };
}

/** For the first leg that is still wrong where the last repair had the right data for it. */
function replaceUnrepaired(seen: Observation): Advice {
  const { definition, check, damage } = seen;
  if (seen.source !== 'daemon' || !check?.repairs || check.state !== 'finished') return [];
  const tried = unrepairedIn(check).filter(({ rightLegs }) => rightLegs.length > 0);
  const leg = damage.legs.findIndex(
    ({ isOnline, damage: { wrong } }, index) =>
      isOnline && tried.some((one) => one.legs.includes(index) && overlaps(wrong, one)),
  );
  if (leg < 0) return [];
  const place = placeOf(definition, leg, seen.engine);
  return orReplace(place, 'the last repair has not held, so replace the leg');
}

/** No check of an inactive mirror reaches a leg that is gone, and only an activation ends its replacement. */
function activateIfLegIsGone(seen: Observation, repair: Attention | null): Attention | null {
  const isGone = seen.source === 'store' && seen.faults.some((fault) => fault !== null);
  if (repair === null || !isGone) return repair;
  return {
    ...repair,
    action: [step('', commandTo.activate(seen.definition.name))],
  };
}

/** The engine takes the other legs for empty, although one of them may have all data. */
function describeLook({ definition, primary }: ActiveObservation): ProblemText {
  const leg = definition.legs[primary ?? definition.source] as LegDefinition;
  return {
    status: `only leg ${leg.path} is read, as --source has asked; the others may have newer data`,
    headline: 'Only one leg is shown',
    action: [step('when you have looked at it: ', commandTo.deactivate(definition.name))],
  };
}

/** Null: nothing is left to copy, and the replaced leg stays only because it was not compared, or may verify a block. */
export function recoveryAttention(seen: ActiveObservation): ProblemText | null {
  const { name, legs } = seen.definition;
  if (seen.showsOneLeg) return describeLook(seen);
  const outOfSync = formatOutOfSync(seen);
  if (seen.readOnly) {
    return {
      status: `${outOfSync}; a read-only mirror is not recovered`,
      headline: 'The legs are not in sync',
      action: [step('', ...restartWith(name, { readWrite: true }))],
      step: 'nothing is copied while the mirror is read-only',
    };
  }
  if (seen.engine.recovery.paused) {
    const status = `${outOfSync}; recovery is paused`;
    const action = [step('', commandTo.resume(name))];
    return { status, action, headline: 'Recovery is paused', step: 'resume the recovery' };
  }
  const leaving = legs.findIndex(({ stage }) => stage === 'leaving');
  // A replacement may itself have been replaced.
  const successor = legs.findIndex(({ stage }, leg) => leg > leaving && stage !== 'leaving');
  const replacement =
    leaving < 0 ? '' : `leg ${legs[leaving]?.path} is being replaced by ${legs[successor]?.path}; `;
  const behind = seen.engine.online.filter(
    (leg) => !seen.engine.inSync.includes(leg) && legs[leg]?.stage !== 'leaving',
  );
  const isLeavingAway = leaving >= 0 && !seen.engine.online.includes(leaving as LegIndex);
  const isInDoubt = countUncompared(seen.check) > 0 || gradedIn(seen, 'unverified').length > 0;
  if (isLeavingAway && behind.length === 0 && isInDoubt) return null;
  const ofOneLeg = leaving >= 0 && behind[0] === successor ? 'LEG is being rebuilt' : undefined;
  return {
    status: `${replacement}${outOfSync}, recovery is running`,
    action: [],
    headline: behind.length === 1 ? ofOneLeg : 'The legs are being brought in sync',
    leg: behind[0],
  };
}

export function freeSpaceAttention(seen: Observation): ProblemText {
  const { definition, regionCount, inSyncRegions } = seen;
  const amount = formatAmount(regionCount - (inSyncRegions ?? 0), definition);
  const status = `the legs may differ in ${amount} of free space`;
  if (seen.source === 'store' || seen.readOnly)
    return { status, action: [], headline: 'Only free space may differ' };
  if (!seen.engine.recovery.paused) return { status: `${status}, recovery is running`, action: [] };
  const action = [step('', commandTo.resume(definition.name))];
  return { status: `${status}; recovery is paused`, action, headline: 'Recovery is paused' };
}

/** Null: the next activation copies nothing, or cannot be planned. */
export function plannedCopyAttention(seen: InactiveObservation): ProblemText | null {
  const { definition, plan } = seen;
  if (!plan.ok || plan.value.copyRegions === 0) return null;
  const { copyRegions, copyBytes, sourcePath, reason } = plan.value;
  const amount = `${formatBytes(copyBytes)} (${formatRegions(copyRegions)})`;
  if (seen.readOnly) {
    return {
      status: `read-only: ${amount} are out of sync and read from ${sourcePath} only: ${reason}`,
      action: [step('to copy them: ', commandTo.activate(definition.name, { readWrite: true }))],
    };
  }
  const [leg] = seen.contestedLegs ?? [];
  if (leg !== undefined) {
    const action = actionToChooseVersion(
      definition.name,
      wordForLeg(definition.legs, plan.value.primary),
      wordForLeg(definition.legs, leg),
    );
    const headline = 'LEG has another version of the data';
    const status = `the next activation is refused until you choose a version: ${reason}`;
    return { headline, status, action, leg, step: STEP_FOR_TWO_VERSIONS };
  }
  const hasSums = Boolean(seen.checksums?.coveredBytes);
  const next = describeChoice(plan.value, hasSums)
    ? `${amount} were in use at the crash; the next activation ${describeWork(plan.value, hasSums, 'them')}`
    : `the next activation ${describeWork(plan.value, hasSums, amount)}: ${reason}`;
  return {
    headline: hasCrashed(seen) ? CRASHED : undefined,
    status: next,
    action: [step('', commandTo.activate(definition.name))],
  };
}

export const STEP_FOR_TWO_VERSIONS = 'look at both versions, then keep one';

/** A plain activation would ask, and so would fail in a service. */
function actionToChooseVersion(name: string, primary: string, leg: string): Advice {
  return [
    step(
      'to look at the version of the leg, until you deactivate the mirror: ',
      commandTo.activate(name, { readOnly: true, source: leg }),
    ),
    step('to keep the version of the mirror: ', commandTo.activate(name, { source: primary })),
    step('to keep the version of the leg: ', commandTo.activate(name, { source: leg })),
  ];
}

const CRASHED = 'The mirror has crashed';

const hasCrashed = ({ plan, nodes }: InactiveObservation): boolean =>
  (plan.ok && plan.value.crash?.isLast === true) || nodes.some(({ alive }) => !alive);

export function loneLegAttention(seen: Observation): ProblemText {
  const { name } = seen.definition;
  const status = 'the mirror has gone on with only one of its legs';
  const action = [
    step('to add a leg: ', commandTo.add(name)),
    step('to accept one copy: ', command`mirrorctl acknowledge ${name}`),
  ];
  if (seen.source === 'daemon' || !hasCrashed(seen)) return { status, action };
  const activate = step('', commandTo.activate(name));
  return { headline: CRASHED, status, action: [activate, ...action] };
}

/** For a mirror without a problem. Empty: there is nothing to say. */
export function quietHeadline(seen: Observation): string {
  if (seen.trouble.incidents.some(isOutdatedSum)) return 'A checksum has failed on all legs';
  if (seen.source === 'store') return hasCrashed(seen) ? CRASHED : 'The mirror is not active';
  if (seen.isRollingBack) return 'A rollback is running';
  if (seen.store.completeLegs && seen.store.nodes.length === 0) return 'etcd is slow to answer';
  if (seen.injectedFaults.length > 0) return 'Faults are injected';
  return seen.definition.legs.length === 1 ? 'The mirror has only one leg' : '';
}

/** Null: no block has failed its checksum, or its leg was accepted since. */
export function healedAttention(seen: ActiveObservation): ProblemText | null {
  const { definition, engine, activity } = seen;
  const counts = engine.legs.map(({ unacceptedErrors }) => unacceptedErrors);
  const index = counts.indexOf(Math.max(...counts));
  const count = counts[index] ?? 0;
  if (count === 0) return null;
  // Damage also ends when its bytes are given up, discarded or overwritten.
  const isHealed = engine.legs.every(
    ({ unacceptedErrors, readings }) => (readings.healedBlocks ?? 0) >= unacceptedErrors,
  );
  const [fate, now] = isHealed
    ? ['all of that damage is repaired', ', now repaired']
    : ['those bytes were repaired, overwritten or discarded since', ''];
  const isUnchecked = awaitsFullCheck(seen);
  const end = isUnchecked
    ? `${isHealed ? 'what was found so far is repaired' : fate}, but only a full check can show whether there is more`
    : fate;
  const lookForMore =
    activity === 'checking'
      ? step('wait for the check that is running')
      : step('to check the rest now: ', commandTo.check(definition.name));
  const first = isUnchecked ? [lookForMore] : [];
  if (counts.length > 1 && !counts.includes(0)) {
    const each = counts.map((one, leg) => `${formatCount(one)} on ${definition.legs[leg]?.path}`);
    return {
      status: `all legs had wrong blocks (${each.join(', ')}), so the cause may not be a disk; ${end}`,
      action: [
        ...first,
        step(`${CHECK_SHARED_PARTS}, then: `, command`mirrorctl acknowledge ${definition.name}`),
      ],
      headline: `All legs had damage${now}`,
    };
  }
  const place = placeOf(definition, index, engine);
  const blocks = count === 1 ? '1 block' : `${formatCount(count)} blocks`;
  return {
    status: `leg ${place.path} had wrong data in ${blocks}; ${end}`,
    headline: `LEG had damage${now}`,
    action: [...first, ...orReplace(place, 'if that happens again, replace it')],
    leg: index,
  };
}

/** Null: no leg is slow. */
export function slowLegAttention({ definition, engine }: ActiveObservation): ProblemText | null {
  const index = engine.legs.findIndex(({ readings }) => readings.slow);
  if (index < 0) return null;
  const place = placeOf(definition, index, engine);
  return {
    status: `leg ${place.path} is slow: a read takes ${engine.legs[index]?.readings.slowReadMs} ms`,
    action: [step('check its disk or connection'), ...orReplace(place)],
    leg: index,
  };
}

/** Injected faults are always mentioned, because such a mirror must not be used for real data. */
export function withInjectedFaults(seen: Observation, { status, action }: Attention): Attention {
  if (seen.source === 'store' || seen.injectedFaults.length === 0) return { status, action };
  const injected = `injected faults: ${seen.injectedFaults.join(' ')}`;
  return {
    status: status === '' ? injected : `${injected}; ${status}`,
    action:
      action.length === 0
        ? [step('activate without --inject before using the mirror for data')]
        : action,
  };
}
