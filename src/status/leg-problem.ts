/**
 * Determines why a leg of an active mirror is not a good copy, and what to do about it:
 *
 *   has other writes ─▶ missing, or taken offline ─▶ written by others ─▶ path leads elsewhere
 *     ─▶ does not respond ─▶ failed operations ─▶ under a loop device
 *
 * The first that applies is reported.
 */

import {
  type Advice,
  type Attention,
  type CommandWords,
  command,
  type Step,
  step,
} from '../core/advice.ts';
import type { MirrorError } from '../core/errors.ts';
import { ANY_LEG, commandOf, commandTo, type Options, restartWith } from '../core/operation.ts';
import { quoted } from '../core/printable.ts';
import { actionIfMoved } from '../engine/activation/activation-plan.ts';
import type { LegSyncState } from '../engine/changes/change-rules.ts';
import { END_OF_DEVICE } from '../io/backend.ts';
import type { LoopUse } from '../io/open/loop-watch.ts';
import { FAILED_CHECKSUM, formatErrno, isNoSpace } from '../io/syscalls/io-error.ts';
import { ABANDONED } from '../io/timed-backend.ts';
import { faultOf, type LegFault } from '../legs/examine-legs.ts';
import type { PathTarget } from '../legs/identity/path-watch.ts';
import { DISK_HAS_FAILED, UPGRADE_SERVER } from '../legs/remote/ask-server.ts';
import type { LegDefinition, MirrorDefinition } from '../schema/definition.ts';
import { wordForLeg } from '../schema/leg-names.ts';
import { isNbdUri, PSK_USER, parseNbdUri } from '../schema/nbd-uri.ts';
import { LEG_STATE_OF_LETTER, type LegConnection } from '../schema/status/mirror-status.ts';
import { AWAY, LEG_FAULTS, type LegFaultKind } from './leg-faults.ts';
import { viewWith } from './mirror-view.ts';
import type { AbsentLeg, ActiveObservation, EngineSnapshot, LegProblem } from './observation.ts';
import { allows } from './planner.ts';

export interface LegPlace {
  readonly mirror: string;
  /** What commands call the leg. */
  readonly word: string;
  readonly path: string;
  /** `leg replace` would be refused: the leg is leaving already, or no leg could be copied. */
  readonly isIrreplaceable?: boolean;
}

export function placeOf(
  definition: MirrorDefinition,
  index: number,
  syncState: LegSyncState,
): LegPlace {
  const { name: mirror, legs } = definition;
  const leg = legs[index] as LegDefinition;
  const word = wordForLeg(legs, index);
  // A read-only mirror can be made writable first.
  const view = viewWith(definition, { syncState, isReadOnly: false });
  const { answer } = allows(view, { verb: 'leg replace', mirror, args: [word] });
  return { mirror, word, path: leg.path, isIrreplaceable: answer !== 'yes' };
}

export const commandToReplace = ({ mirror, word }: LegPlace): CommandWords =>
  commandTo.replace(mirror, word);

export const commandToClear = ({ mirror, word }: LegPlace): CommandWords =>
  commandTo.clear(mirror, word);

/** Empty if the command would be refused. */
export const orReplace = (place: LegPlace, purpose = 'to replace it'): Advice =>
  place.isIrreplaceable ? [] : [step(`${purpose}: `, commandToReplace(place))];

function problemOf(kind: LegFaultKind, cause: string, action: Advice): LegProblem {
  const { state, headline } = LEG_FAULTS[kind];
  return { kind, state, letter: state === 'alive' ? 'A' : 'D', headline, cause, action };
}

interface LegFacts {
  /** Why the leg could not be opened; null: it is open. */
  readonly missing: MirrorError | null;
  readonly target: PathTarget | undefined;
  readonly loop: LoopUse | null;
  readonly isShortened: boolean;
  /** The mirror looks for it under all names. */
  readonly isLocalDisk?: boolean;
  /** Neither a label nor a serial number proves the disk, so beside a complete leg it needs `leg clear`. */
  readonly isUnprovable?: boolean;
  /** A disk that is plugged in again is only taken back by a mirror that can record it. */
  readonly isReadOnly?: boolean;
  readonly isPrimary: boolean;
  /** No complete leg is at hand, so no leg can be overwritten or replaced. */
  readonly lacksSource?: boolean;
  /** What commands call the primary. */
  readonly primary: string;
  readonly hasSharedLog: boolean;
  readonly absent: AbsentLeg | null;
  readonly leg: EngineSnapshot['legs'][number];
}

export function findLegProblem(place: LegPlace, facts: LegFacts): LegProblem | null {
  const { missing, leg } = facts;
  const disputed = divergedProblem(place, facts) ?? undecidedProblem(place, facts);
  if (disputed !== null) return disputed;
  if (missing?.code === 'LEG_OFFLINE') {
    const action = actionForOfflineLeg(place, leg.failure, facts.target?.leadsTo === 'gone');
    return problemOf('offline', faultOf(missing).text, action);
  }
  if (missing !== null) return missingProblem(place, presentFault(missing, facts), facts);
  if (leg.writtenBy !== null) return writtenProblem(place, leg.writtenBy, facts.isPrimary);
  return unpluggedProblem(place, facts) ?? openLegProblem(place, facts);
}

function unpluggedProblem(place: LegPlace, facts: LegFacts): LegProblem | null {
  const { disk } = facts.leg;
  if (disk?.isAwaited) return awaitedDiskProblem(DISK_IS_AWAY);
  return disk && (disk.departure || facts.target?.isRemoved) ? awayProblem(place, facts) : null;
}

function openLegProblem(place: LegPlace, facts: LegFacts): LegProblem | null {
  const { target, loop, leg } = facts;
  if (target !== undefined && target.leadsTo !== 'same') {
    const problem = targetProblem(place, target);
    return leg.isOffline && target.isDeleted ? { ...problem, usesOld: false } : problem;
  }
  if (facts.isShortened) return shortenedProblem(place);
  if (leg.isOffline) return offlineProblem(place, facts);
  // Its replacement would be copied from it.
  const isSourceAway = facts.isPrimary && leg.connection?.connected === false;
  const failed = isSourceAway ? { ...place, isIrreplaceable: true } : place;
  return failureProblem(failed, leg) ?? (loop && loopProblem(place, loop));
}

function divergedProblem(place: LegPlace, facts: LegFacts): LegProblem | null {
  const { missing, absent, loop, leg } = facts;
  // A loop device on the server has its own advice.
  const isGivenUp = leg.isOffline || facts.lacksSource === true;
  const isDisconnected = isGivenUp && leg.connection?.connected === false && loop === null;
  const isUnplugged = Boolean(leg.disk?.departure);
  const isAbsent =
    missing === null ? isDisconnected || isUnplugged : missing.code !== 'LEG_OFFLINE';
  if (!isAbsent || absent?.fault?.code !== 'diverged') return null;
  const cause = `has writes of its own, so two versions of the data exist: it ${absent.fault.text}`;
  const release = absent.isInUse ? [step(`first stop what uses ${quoted(place.path)}`)] : [];
  const problem = problemOf('diverged', cause, [...release, ...actionForTwoVersions(place, facts)]);
  return missing === null
    ? { ...problem, state: 'out', cause: `is offline: it ${cause}` }
    : problem;
}

/** For a disk that is back, and may have the only right data, or old data. */
function undecidedProblem(
  { mirror }: LegPlace,
  { absent, lacksSource }: LegFacts,
): LegProblem | null {
  if (!lacksSource || absent?.isUndecided !== true) return null;
  const cause = `is there, but is not used: it ${absent.fault?.text}`;
  const problem = problemOf('foreign', cause, actionToNameSource(mirror));
  return { ...problem, headline: 'LEG may be another disk', isUndecided: true };
}

/** For an active mirror that has no leg from which it could repair the others. */
const actionToNameSource = (mirror: string): Advice => [
  step('connect any other disk that is away'),
  step(
    'otherwise stop its clients, and to look at each leg: ',
    ...restartWith(mirror, { readOnly: true, source: ANY_LEG }),
  ),
  step('to go on with the right one: ', ...restartWith(mirror, { source: ANY_LEG })),
];

function actionForTwoVersions(
  place: LegPlace,
  { primary, isPrimary, lacksSource, hasSharedLog, leg }: LegFacts,
): Advice {
  const { mirror, word, isIrreplaceable } = place;
  const restart = (options: Options): CommandWords[] => restartWith(mirror, options);
  const look = 'the mirror serves its own version; to look at that of the leg';
  const clear = step('to keep the version of the mirror: ', commandToClear(place));
  const fromLeg = restart({ source: word });
  // No other leg has the version of the mirror.
  const isVersionGone = leg.disk?.isAwaited || lacksSource || isIrreplaceable;
  // With a log in etcd, `--source` cannot be read-only.
  const onItsMachine = command`losetup --read-only --find --show FILE`;
  if (hasSharedLog && isVersionGone) {
    return [
      step('connect any other disk that is away'),
      step('otherwise look at each leg, on its machine: ', onItsMachine),
      step(
        'to go on with the right one, stop the mirror on all other machines, then: ',
        ...restart({ source: ANY_LEG }),
      ),
    ];
  }
  if (hasSharedLog) {
    return [
      step(`${look}, on its machine: `, onItsMachine),
      clear,
      step('to keep that of the leg, stop the mirror on all other machines, then: ', ...fromLeg),
    ];
  }
  if (isVersionGone) return actionToNameSource(mirror);
  const lookAtLeg = restart({ readOnly: true, source: word });
  const own = isPrimary ? ANY_LEG : primary;
  return [
    step(`${look}: `, ...lookAtLeg),
    clear,
    step('or, after you have looked at the leg: ', ...restart({ source: own })),
    step('to keep the version of the leg: ', ...fromLeg),
  ];
}

/** Why a leg that could not be opened is unusable now; null: it can be used. */
function presentFault(error: MirrorError, { absent, target }: LegFacts): LegFault | null {
  const first = faultOf(error);
  const fault = absent === null ? first : absent.fault;
  // The stand-in of a missing leg is another file than whatever is at its path.
  if (fault?.code === 'gone' && target?.leadsTo === 'other') return null;
  // An examination only reads. It does not see that a leg cannot be written, and takes the lock of
  // a leg that is given twice for that of another program.
  if (error.code === 'NOT_PERMITTED' && fault === null) return first;
  if (error.code === 'LEG_GIVEN_TWICE' && fault?.code === 'locked') return first;
  // The error says more, such as who holds the lock.
  return fault?.code === first.code && fault.code !== 'unreachable' ? first : fault;
}

/**
 * For a leg that the administrator has taken offline, and that is left alone. `failure`: its last error.
 * `isGone`: nothing is at its path.
 */
export function actionForOfflineLeg(
  place: LegPlace,
  failure: string | null,
  isGone: boolean,
): Advice {
  const clear = commandToClear(place);
  if (failure === 'EIO' && !place.isIrreplaceable)
    return [replacing(place), step('if the disk works again: ', clear)];
  if (!isGone) return [step('', clear), ...orReplace(place)];
  return [
    step(`connect its disk or restore ${quoted(place.path)}, then: `, clear),
    ...orReplace(place),
    ...actionIfMoved(place.mirror),
  ];
}

function missingProblem(place: LegPlace, fault: LegFault | null, facts: LegFacts): LegProblem {
  const { mirror, path } = place;
  const clear = commandToClear(place);
  if (fault === null) {
    const action = [step('to use it: ', clear), ...orReplace(place)];
    return problemOf('returned', 'was missing, and is there now', action);
  }
  const { code: kind, text: cause } = fault;
  if (kind === 'failed') {
    const dead = deadDiskProblem(place, 'missing');
    if (isNbdUri(path)) return dead;
    // The daemon does not open a local leg again by itself.
    const action = [...dead.action.slice(0, 1), step('if the disk works again: ', clear)];
    return { ...dead, cause, action };
  }
  const ways = [stepToTakeBack(place, kind, facts), ...orReplace(place)];
  // A disk that has shrunk rarely gets its size back.
  const action = kind === 'too-small' ? ways.toReversed() : ways;
  return problemOf(kind, cause, [...action, ...actionIfMoved(mirror)]);
}

function stepToTakeBack(
  place: LegPlace,
  fault: LegFault['code'],
  { isReadOnly, isLocalDisk, isUnprovable, lacksSource, leg }: LegFacts,
): Step {
  const { mirror, path } = place;
  if (fault === 'too-old') return UPGRADE_SERVER;
  if (fault === 'unreachable' && isNbdUri(path) && !isReadOnly)
    return step('check its server and the network; it returns by itself');
  if (fault === 'gone' && leg.damage.disputed && !isReadOnly && !lacksSource)
    return step('bring it back, then choose a version: ', command`mirrorctl status ${mirror}`);
  if (fault === 'gone' && isLocalDisk && !isReadOnly && !lacksSource) {
    return isUnprovable
      ? connectAndClear(place)
      : step('connect its disk again: it returns by itself, and gets the present data');
  }
  const remedies: Partial<Record<LegFault['code'], string>> = {
    foreign: 'to overwrite it',
    locked: 'when it is no longer in use',
  };
  const remedy = remedies[fault] ?? `restore ${quoted(path)}, then`;
  return step(`${remedy}: `, commandToClear(place));
}

export const DISK_IS_AWAY = 'is away: its disk was unplugged, or has lost power';
export const SERVED_DISK_IS_AWAY =
  'is away: the disk of its server was unplugged, or has lost power';
const CONNECT_DISK = step('connect its disk again, and it returns by itself');

const connectAndClear = (place: LegPlace): Step =>
  step('connect its disk again, then: ', commandToClear(place));

export const actionForAwayDisk = (place: LegPlace): Advice => [CONNECT_DISK, ...orReplace(place)];

/** For a local disk that was unplugged, and that the mirror has given up for now. */
function awayProblem(place: LegPlace, facts: LegFacts): LegProblem {
  const { absent, isReadOnly, isPrimary, lacksSource } = facts;
  if (absent?.fault?.code === 'foreign' && !lacksSource)
    return missingProblem(place, absent.fault, facts);
  const away = { ...problemOf('gone', DISK_IS_AWAY, [CONNECT_DISK]), headline: AWAY };
  const restart = step(
    'connect its disk again, then: ',
    ...restartWith(place.mirror, { readOnly: true }),
  );
  if (isReadOnly) return { ...away, action: [restart] };
  if (lacksSource) {
    const waits = !isPrimary && absent !== null && absent.fault?.code !== 'gone';
    return waits
      ? problemOf('returned', 'was away, and waits for a leg that has all data', [])
      : away;
  }
  if (absent === null || absent.fault !== null) {
    const connect = facts.isUnprovable ? connectAndClear(place) : CONNECT_DISK;
    return { ...away, action: [connect, ...orReplace(place)] };
  }
  return { ...delayedProblem(place, 'its cable', commandToClear(place)), state: away.state };
}

/** `suspect`: what may make it leave. */
function delayedProblem(place: LegPlace, suspect: string, useNow: CommandWords): LegProblem {
  const cause = 'was away, and is there now; a leg that keeps leaving is taken back ever later';
  const action = [step(`check ${suspect}; to use it now: `, useNow), ...orReplace(place)];
  return { ...problemOf('returned', cause, action), state: 'out' };
}

/** For a disk that was unplugged while no other leg is complete. It has not failed yet. */
function awaitedDiskProblem(cause: string): LegProblem {
  return {
    ...STALLED,
    headline: 'LEG is away, and requests wait',
    cause: `${cause}; requests wait for it`,
    action: [step('connect its disk again, and the mirror continues by itself')],
  };
}

function shortenedProblem(place: LegPlace): LegProblem {
  const { path, isIrreplaceable } = place;
  const action = isIrreplaceable
    ? [step(`restore ${quoted(path)}, then: `, commandToClear(place))]
    : [step('', commandToReplace(place))];
  return problemOf('shortened', 'was shortened on its server, and has lost data', action);
}

/** The leg is not given up, so it stays alive. */
export const STALLED: LegProblem = problemOf('stalled', 'does not respond; requests wait for it', [
  step('check its disk, and whether its file system is frozen'),
  step('the mirror continues by itself'),
]);

/** For a leg that requests wait for beyond the time limit. */
export function stalledProblem({ mirror }: LegPlace, { connection, disk }: LegState): LegProblem {
  if (disk?.isAwaited) return awaitedDiskProblem(DISK_IS_AWAY);
  if (connection?.outage === 'away') return awaitedDiskProblem(SERVED_DISK_IS_AWAY);
  if (connection === null) return STALLED;
  const problem = connection.problem === null ? '' : `: ${connection.problem}`;
  const suspect = connection.outage === 'failed' ? 'its disk' : 'its server and the network';
  return {
    ...STALLED,
    cause: `does not respond${problem}; requests wait for it`,
    action: [
      step(connection.lacksEtcd ? 'let its server use etcd again' : `check ${suspect}`),
      step('when a complete leg responds, the mirror continues by itself'),
      step(
        'to let requests fail instead, on the machine where it is active: ',
        command`mirrorctl set ${mirror} wait-for-last-leg=off`,
      ),
    ],
  };
}

/** Continues `PATH …` for a leg that does not have all data. */
export const LACKS = {
  behind: 'has missed writes',
  unfilled: 'was never filled completely',
} as const;

/** For a leg whose path does not lead to it. */
export function targetProblem(place: LegPlace, target: PathTarget): LegProblem {
  const clear = commandToClear(place);
  const otherwise = [...orReplace(place), ...actionIfMoved(place.mirror)];
  if (target.isRemoved) {
    const action = [step('connect it again, then: ', clear), ...otherwise];
    return problemOf('gone', 'is gone: its disk was removed', action);
  }
  if (target.leadsTo === 'other') {
    const cause = 'has another file or device under its name now';
    const action = [step('to use the new one: ', clear)];
    return { ...problemOf('exchanged', cause, action), usesOld: true };
  }
  // A file that has lost its last name cannot get it back.
  const isReplaced = target.isDeleted && !place.isIrreplaceable;
  const action = isReplaced ? otherwise : [step('put it back'), ...otherwise];
  return { ...problemOf('gone', 'was deleted or renamed', action), usesOld: true };
}

/** The legs that are online but fail as a whole, so a read that fails says nothing about their data. */
export function findFailingLegs({ engine, legProblems, targets }: ActiveObservation): number[] {
  return engine.legs.flatMap(({ isOffline, isOnTrial, letter }, leg) => {
    const [problem, target] = [legProblems[leg], targets[leg]];
    // A renamed file goes on working. With errors, its whole file system may have left.
    const mayHaveLeft = target?.leadsTo === 'gone' && !target.isDeleted && letter !== 'A';
    const isGone = problem?.state === 'missing' && (!problem.usesOld || mayHaveLeft);
    return !isOffline && (isGone || (letter === 'F' && isOnTrial)) ? [leg] : [];
  });
}

export function loopProblem({ mirror, word }: LegPlace, { text, path }: LoopUse): LegProblem {
  const action = [
    step('unmount it, or: ', command`losetup -d ${path}`),
    step(
      'to look at a leg, take it offline first: ',
      commandOf({ verb: 'leg fail', mirror, args: [word] }),
    ),
  ];
  return problemOf('under-loop', `is under ${text}`, action);
}

/** `isPrimary`: it still is, because no other leg could replace it. */
function writtenProblem(place: LegPlace, writer: string, isPrimary: boolean): LegProblem {
  const restart = restartWith(place.mirror, { source: ANY_LEG });
  const next = isPrimary
    ? [step('to continue with a leg as it is: ', ...restart)]
    : [step('to overwrite the leg: ', commandToClear(place))];
  const action = [
    step('save what was written there, and unmount or detach the loop device'),
    ...next,
  ];
  return problemOf('written', `is offline: it was written through ${writer}`, action);
}

type LegState = LegFacts['leg'];

function offlineProblem(place: LegPlace, { leg, isPrimary }: LegFacts): LegProblem {
  const { connection } = leg;
  if (leg.isDelayed && connection?.connected !== false) {
    const suspect = connection === null ? 'its disk' : 'the network and its disk';
    // With a log in etcd, `leg clear` does not reach the daemon unless it changes the mirror.
    return delayedProblem(place, suspect, commandTo.resume(place.mirror));
  }
  if (connection?.outage === 'failed') return deadDiskProblem(place, 'out');
  if (connection?.outage === 'away') {
    const away = problemOf('gone', SERVED_DISK_IS_AWAY, actionForAwayDisk(place));
    return { ...away, state: 'out', headline: AWAY };
  }
  if (connection?.problem) {
    const action = actionAfterDisconnect(place, connection);
    return problemOf('disconnected', `is offline: ${connection.problem}`, action);
  }
  const failure = leg.failure === END_OF_DEVICE ? END_OF_DEVICE : ABANDONED;
  const cause = `is offline: ${formatErrno(failure)}`;
  const action = actionAfterFailure(place, failure);
  if (failure === ABANDONED) return problemOf('abandoned', cause, action);
  const regrown = step('if it has its full size again: ', commandToClear(place));
  const ways = place.isIrreplaceable || isPrimary ? action : [replacing(place), regrown];
  return { ...problemOf('shortened', cause, ways), state: 'out' };
}

/** For a remote leg that is not connected. */
export function actionAfterDisconnect(
  place: LegPlace,
  { lacksEtcd, outage }: Pick<LegConnection, 'lacksEtcd' | 'outage'>,
): Advice {
  const { mirror, path } = place;
  const returns = `then ${quoted(path)} returns by itself`;
  const clear = commandToClear(place);
  if (lacksEtcd) return [step('let its server use etcd again'), step(returns)];
  if (outage === 'too-old') return [UPGRADE_SERVER, step(returns)];
  if (outage === 'failed') return actionForDeadDisk(place);
  if (outage === 'away') return actionForAwayDisk(place);
  if (outage === 'blank')
    return [step('its server has an empty disk; to fill it: ', clear), ...actionIfMoved(mirror)];
  if (outage === 'foreign')
    return [step('its server has other data; to overwrite it: ', clear), ...actionIfMoved(mirror)];
  return [
    step(`check its server and network, ${returns}`),
    step('if the server is back with other data: ', clear),
    ...actionIfMoved(mirror),
  ];
}

/** For a disk that its server cannot read. Recovery has nothing to try while the server refuses it. */
export function actionForDeadDisk(place: LegPlace): Advice {
  const [first] = actionAfterFailure(place, 'EIO');
  return [first as Step, step(`if its disk works again, ${quoted(place.path)} returns by itself`)];
}

function deadDiskProblem(place: LegPlace, state: LegProblem['state']): LegProblem {
  return { ...problemOf('failed', DISK_HAS_FAILED, actionForDeadDisk(place)), state };
}

function failureProblem(place: LegPlace, leg: LegState): LegProblem | null {
  // A block that the server of the leg has rejected is in the record of damage until it is healed.
  const isRejection = leg.failure === FAILED_CHECKSUM && ['R', 'S'].includes(leg.letter);
  if (leg.letter === 'A' || isRejection) return null;
  const state = LEG_STATE_OF_LETTER[leg.letter];
  const cause = `${state}: ${formatErrno(leg.failure ?? undefined)}`;
  // The device responds again, or has its size again.
  const isOver = leg.failure === ABANDONED || leg.failure === END_OF_DEVICE;
  const failure = isOver ? null : leg.failure;
  // A leg that has failed only reads has bad sectors, which are rewritten.
  const action = actionAfterFailure(place, leg.letter === 'R' ? null : failure);
  return {
    ...problemOf(isNoSpace(failure) ? 'full' : 'failed', cause, action),
    state,
    letter: leg.letter,
  };
}

export function fullLegsAttention({ name, legs }: MirrorDefinition): Attention {
  const paths = legs.map(({ path }) => quoted(path)).join(' and ');
  return {
    status: 'writes to new places fail, because no leg has space left',
    action: [step(`free space for ${paths}, then: `, commandTo.resume(name))],
  };
}

/** In a cluster, the command also starts the server of the new disk. */
function whereToReplace(path: string): string {
  if (!isNbdUri(path)) return '';
  const { address, tls } = parseNbdUri(path);
  return tls?.user === PSK_USER && 'host' in address ? `on ${address.host}: ` : '';
}

const replacing = (place: LegPlace): Step =>
  step(whereToReplace(place.path), commandToReplace(place));

const NOT_WRITABLE = ['EROFS', 'EACCES', 'EPERM'];

/** `code`: symbolic errno; null: unknown. */
export function actionAfterFailure(place: LegPlace, code: string | null): Advice {
  const { mirror, path } = place;
  if (code === ABANDONED)
    return [step(`when ${quoted(path)} responds, it returns by itself`), ...orReplace(place)];
  const tryNow = step('to try now: ', commandTo.resume(mirror));
  const retry = [step('recovery tries again automatically'), tryNow];
  if (code === END_OF_DEVICE) {
    return [
      step(`restore ${quoted(path)}`),
      step('to continue with another leg: ', ...restartWith(mirror, { source: ANY_LEG })),
    ];
  }
  if (code === 'EDQUOT')
    return [step(`free space for ${quoted(path)} or raise its quota`), ...retry];
  if (isNoSpace(code)) return [step(`free space for ${quoted(path)}`), ...retry];
  if (NOT_WRITABLE.includes(code ?? '')) return [step(`make ${quoted(path)} writable`), ...retry];
  if (code === null || place.isIrreplaceable)
    return [
      step(`check the disk of ${quoted(path)}, and its connection`),
      ...retry,
      ...orReplace(place),
    ];
  return [replacing(place), step('if the disk works again, it returns by itself'), tryNow];
}
