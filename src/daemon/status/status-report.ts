/**
 * Creates the status of an active mirror from its definition, a snapshot of the engine, and its
 * counters. All other formats (text, dm's status line, the dashboard) are derived from this object.
 */

import type { EngineView } from '../../control/protocol/engine-counters.ts';
import { counterOf } from '../../control/protocol/engine-counters.ts';
import { judgeHealth } from '../../control/protocol/health.ts';
import type {
  Activity,
  LegStatus,
  LogStatus,
  MirrorStatus,
} from '../../control/protocol/mirror-status.ts';
import type { MirrorError } from '../../errors.ts';
import { formatBytes, formatRegions } from '../../sizes.ts';
import type { CheckReport } from '../../state/schema/check-report.ts';
import { checkStatusOf, unrepairedIn } from '../../state/schema/check-report.ts';
import type { MirrorDefinition } from '../../state/schema/definition.ts';
import { logPlaceOf } from '../../state/schema/definition.ts';
import { formatErrno } from '../../storage/syscalls/io-error.ts';
import type { Findings } from '../leg-watch.ts';
import type { EngineSnapshot } from '../worker/worker-messages.ts';
import { lostAttention, unreadableAttention } from './bytes-problem.ts';
import { checksumsOf, damageAttention, healedAttention } from './checksum-status.ts';
import type { LegProblem } from './leg-problem.ts';
import { areAllDeleted, findLegProblem } from './leg-problem.ts';
import { LOG_FAILURE_TEXT, reattachAction } from './log-problem.ts';
import type { StoreStatus } from './store-status.ts';

export interface UpkeepFacts extends Pick<MirrorStatus, 'hooks' | 'checkSchedule'> {
  readonly recordErrors: readonly MirrorError[];
}

export interface StatusInput extends Findings, UpkeepFacts {
  readonly definition: MirrorDefinition;
  readonly regionCount: number;
  readonly pid: number;
  readonly exports: readonly string[];
  readonly readOnly: boolean;
  /** The arguments of `--inject`. */
  readonly faults: readonly string[];
  /** The errors of missing legs, by leg index. */
  readonly missing: ReadonlyMap<number, MirrorError>;
  readonly store: StoreStatus;
  readonly view: EngineView;
  readonly check: CheckReport | null;
  /** Why the last check is unknown. */
  readonly checkError: MirrorError | null;
}

export function reportStatus(input: StatusInput, ofEngine: EngineSnapshot): MirrorStatus {
  const { definition, regionCount, view, store } = input;
  const snapshot = withMissedWrites(ofEngine, input);
  const problems = findProblems(input, snapshot);
  const { isWaiting, ...counts } = countRegions(input, snapshot);
  const health = judgeHealth({
    isStopped: store.obstacle !== null || (!isWaiting && hasNoPrimary(snapshot, problems)),
    hasProblem:
      !isWaiting &&
      (store.stateError !== null ||
        snapshot.logFailed ||
        isLogLost(input) ||
        snapshot.blockedWrites > 0 ||
        damageAttention(definition, snapshot, store) !== null ||
        snapshot.unreadable.length + snapshot.lost.length > 0 ||
        problems.some((one) => one !== null)),
    hasRecordError: input.recordErrors.length > 0,
    outOfSyncRegions: counts.inSyncRegions === null ? null : regionCount - counts.inSyncRegions,
    mismatchedRegions: input.checkError === null ? snapshot.differingRegions : null,
  });
  return {
    name: definition.name,
    active: true,
    pid: input.pid,
    health,
    activity: activityOf(snapshot),
    sizeBytes: definition.sizeBytes,
    regionSizeBytes: definition.regionSizeBytes,
    regionCount,
    ...counts,
    recoveringRegions: snapshot.recoveringRegions,
    recoverableRegions: snapshot.recovery.regionsLeft,
    legs: legsOf(input, snapshot, problems),
    spares: [],
    takeover: null,
    log: logOf(input, snapshot),
    recovery: recoveryOf(snapshot, regionCount),
    check: checkStatusOf(input.check, snapshot.check),
    checkSchedule: input.checkSchedule,
    hooks: input.hooks,
    recordErrors: [store.stateError, ...input.recordErrors].flatMap((one) => one?.message ?? []),
    mismatchedRegions: snapshot.differingRegions,
    unreadableRanges: snapshot.unreadable,
    lostRanges: snapshot.lost,
    checksums: checksumsOf(definition, snapshot, store),
    healedRanges: snapshot.damage.healedRanges,
    exports: input.exports,
    clients: snapshot.clients,
    nodes: store.nodes,
    standbys: store.standbys,
    io: ioOf(view, snapshot),
    attention: withFaults(input.faults, findAttention(input, snapshot, problems)),
  };
}

function recoveryOf(snapshot: EngineSnapshot, regionCount: number): MirrorStatus['recovery'] {
  const [{ recovery }, activity] = [snapshot, activityOf(snapshot)];
  return {
    active: activity === 'recovering',
    paused: recovery.paused,
    doneRegions: snapshot.inSyncRegions,
    totalRegions: regionCount,
    bytesPerSecond: activity === 'recovering' ? recovery.bytesPerSecond : null,
    etaSeconds: activity === 'recovering' ? recovery.etaSeconds : null,
    throttle: recovery.throttle,
  };
}

function ioOf(view: EngineView, snapshot: EngineSnapshot): MirrorStatus['io'] {
  return {
    backend: snapshot.backend,
    backendReason: snapshot.backendReason,
    reads: counterOf(view, 'reads'),
    writes: counterOf(view, 'writes'),
    readBytes: counterOf(view, 'readBytes'),
    writeBytes: counterOf(view, 'writeBytes'),
    flushes: counterOf(view, 'flushes'),
    logFlushes: counterOf(view, 'logFlushes'),
    logWriteBytes: counterOf(view, 'logWriteBytes'),
    connections: counterOf(view, 'connections'),
  };
}

/** Counts regions that other machines have written as out of sync on offline legs. */
function withMissedWrites(snapshot: EngineSnapshot, { store, view }: StatusInput): EngineSnapshot {
  if (!snapshot.legs.some(({ isOffline }) => isOffline)) return snapshot;
  const known = [...store.indebted].map((region) => view.missing[region] ?? 0);
  const legs = snapshot.legs.map((leg, index) => {
    const missed = known.filter((mask) => leg.isOffline && (mask & (2 ** index)) === 0);
    return { ...leg, missedRegions: leg.missedRegions + missed.length };
  });
  const missed = known.filter((mask) => mask === 0);
  return { ...snapshot, legs, inSyncRegions: Math.max(0, snapshot.inSyncRegions - missed.length) };
}

/** While requests wait for the store, the engine does not know what is in sync. */
function countRegions(
  { store, regionCount }: StatusInput,
  { inSyncRegions, dirtyRegions }: EngineSnapshot,
): Pick<MirrorStatus, 'inSyncRegions' | 'dirtyRegions'> & { readonly isWaiting: boolean } {
  const isWaiting = store.obstacle !== null || store.isReloading;
  if (isWaiting) return { isWaiting, inSyncRegions: null, dirtyRegions };
  if (store.markedRegions === null || inSyncRegions < regionCount) {
    return { isWaiting, inSyncRegions, dirtyRegions };
  }
  const { regions } = store.unconfirmed;
  const inSync = Math.max(0, regionCount - regions);
  return { isWaiting, inSyncRegions: inSync, dirtyRegions: store.markedRegions - regions };
}

type Attention = MirrorStatus['attention'];

const NO_ATTENTION: Attention = { status: '', action: '' };

export function attentionTo({ message, hint }: MirrorError): Attention {
  return { status: message, action: hint };
}

/** Injected faults are always mentioned, because such a mirror must not be used for real data. */
function withFaults(faults: readonly string[], { status, action }: Attention): Attention {
  if (faults.length === 0) return { status, action };
  const injected = `injected faults: ${faults.join(' ')}`;
  return {
    status: status === '' ? injected : `${injected}; ${status}`,
    action: action === '' ? 'activate without --inject before using the mirror for data' : action,
  };
}

/** For each leg why it is not a good copy; null: it is. */
function findProblems(
  { definition, missing, targets, loops, shortened }: StatusInput,
  snapshot: EngineSnapshot,
): readonly (LegProblem | null)[] {
  return definition.legs.map(({ path }, index) => {
    const leg = snapshot.legs[index];
    if (leg === undefined) return null;
    const place = { mirror: definition.name, index, path };
    const error = missing.get(index) ?? null;
    const target = targets[index];
    const [loop, isPrimary] = [loops[index] ?? null, index === snapshot.primary];
    const isShortened = shortened[index] === true;
    return findLegProblem(place, { missing: error, target, loop, isShortened, isPrimary, leg });
  });
}

function legsOf(
  { definition, store }: StatusInput,
  { legs, primary, sums }: EngineSnapshot,
  problems: readonly (LegProblem | null)[],
): LegStatus[] {
  return definition.legs.map(({ path, offsetBytes }, index) => {
    const {
      errors = null,
      slowReadMs = null,
      checksumErrors = null,
      damagedRanges = [],
    } = legs[index] ?? {};
    const { state, letter, cause } =
      path === store.obstacle?.leg ? AWAITED : (problems[index] ?? GOOD);
    return {
      index,
      path,
      offsetBytes,
      primary: index === primary,
      state,
      letter,
      readErrors: errors?.read ?? null,
      writeErrors: errors?.write ?? null,
      syncErrors: errors?.sync ?? null,
      flushErrors: errors?.flush ?? null,
      checksumErrors: sums && checksumErrors,
      damagedRanges,
      outOfSyncRegions: legs[index]?.missedRegions ?? null,
      slow: slowReadMs !== null,
      slowReadMs,
      cause,
      connection: legs[index]?.connection ?? null,
    };
  });
}

const AWAITED = { state: 'out', letter: 'D', cause: 'is offline' } as const;
const GOOD = { state: 'alive', letter: 'A', cause: null } as const;

function logOf(input: StatusInput, { logFailed, logFailure }: EngineSnapshot): LogStatus {
  const { log } = input.definition;
  const path = logPlaceOf(log);
  if (logFailed) {
    const cause = formatErrno(logFailure ?? undefined);
    return { type: log.type, path, state: 'write-failed', letter: 'D', cause };
  }
  return {
    type: log.type,
    path,
    state: 'alive',
    letter: 'A',
    cause: isLogLost(input) ? LOG_LOST : null,
  };
}

function isLogLost({ definition, targets }: StatusInput): boolean {
  return (targets[definition.legs.length]?.leadsTo ?? 'same') !== 'same';
}

const LOG_LOST = 'the open file has no path any more, or another one';

/**
 * Without its primary the mirror has failed, because only the primary is sure to be in sync. A
 * primary whose path leads elsewhere still works, so then another good leg is enough.
 */
function hasNoPrimary(
  { primary, legs, inSync }: EngineSnapshot,
  problems: readonly (LegProblem | null)[],
): boolean {
  const { isOffline = true, letter = 'U' } = legs[primary] ?? {};
  const hasGoodCopy = inSync.some((leg) => problems[leg]?.letter !== 'D');
  return isOffline || letter === 'D' || letter === 'F' || !hasGoodCopy;
}

/** Regions that are out of sync only on offline legs cannot be recovered. */
function activityOf({ recovery, check }: EngineSnapshot): Activity {
  if (recovery.regionsLeft > 0 && !recovery.paused) return 'recovering';
  if (check.phase !== 'none') return 'checking';
  return recovery.regionsLeft > 0 ? 'paused' : 'idle';
}

/** The most important problem and what to do about it. */
function findAttention(
  input: StatusInput,
  snapshot: EngineSnapshot,
  problems: readonly (LegProblem | null)[],
): Attention {
  const { definition, regionCount } = input;
  const outOfSync = regionCount - snapshot.inSyncRegions;
  const amount = formatAmount(outOfSync, definition.regionSizeBytes);
  const urgent = storeAttention(input.store) ?? requestAttention(definition, snapshot, amount);
  if (urgent !== null) return urgent;
  if (areAllDeleted(snapshot.inSync, input.targets)) return deletedAttention(definition, snapshot);
  // A leg that works until its replacement is in sync needs no action.
  const solvable = problems.map((problem, leg) => {
    const isReplaced = definition.legs[leg]?.stage === 'leaving' && !snapshot.legs[leg]?.isOffline;
    return isReplaced ? null : problem;
  });
  const worst =
    solvable.find((problem) => problem?.letter === 'D') ??
    solvable.find((problem) => problem !== null);
  if (worst != null) {
    const path = definition.legs[problems.indexOf(worst)]?.path;
    const use = worst.usesOld ? '; the mirror uses the old one until it is deactivated' : '';
    const status = `leg ${path} ${worst.cause}${use}; ${amount} out of sync`;
    return { status, action: actionFor(input, worst) };
  }
  const other =
    connectionAttention(definition, snapshot) ?? damageAttention(definition, snapshot, input.store);
  if (other !== null) return other;
  if (snapshot.differingRegions > 0) return differenceAttention(input, snapshot);
  if (outOfSync > 0) return recoveryAttention(input, snapshot, amount);
  return recordAttention(input, snapshot);
}

/** A deleted file cannot be put back, but it can be copied while it is open. */
function deletedAttention({ name, legs }: MirrorDefinition, { inSync }: EngineSnapshot): Attention {
  const status = 'all legs that are in sync were deleted; the data is lost when the daemon ends';
  const [index] = inSync;
  const isCopying = inSync.some((leg) => legs[leg]?.stage === 'leaving');
  const next = isCopying
    ? `until it is copied: mirrorctl wait ${name} --until in-sync`
    : `and copy it: mirrorctl leg replace ${name} ${index} NEW`;
  return { status, action: `keep the mirror active ${next}` };
}

/** What makes requests fail or wait. */
function requestAttention(
  definition: MirrorDefinition,
  snapshot: EngineSnapshot,
  amount: string,
): Attention | null {
  if (snapshot.logFailed) return logAttention(definition, snapshot);
  if (snapshot.blockedWrites > 0) return blockedWritesAttention(definition, snapshot, amount);
  return snapshot.unreadable.length > 0 ? unreadableAttention(definition, snapshot) : null;
}

/** Bad sectors of a read-only mirror are not rewritten. */
function actionFor({ definition, readOnly }: StatusInput, { letter, action }: LegProblem): string {
  if (!readOnly || letter !== 'R') return action;
  const { name } = definition;
  return `to rewrite its bad sectors: mirrorctl deactivate ${name} && mirrorctl activate ${name} --read-write && mirrorctl check ${name}`;
}

function slowLegAttention(definition: MirrorDefinition, { legs }: EngineSnapshot): Attention {
  const index = legs.findIndex(({ slowReadMs }) => slowReadMs !== null);
  if (index < 0) return NO_ATTENTION;
  const path = definition.legs[index]?.path;
  return {
    status: `leg ${path} is slow: a read takes ${legs[index]?.slowReadMs} ms`,
    action: `check its disk or connection; to replace it: mirrorctl leg replace ${definition.name} ${index} NEW`,
  };
}

function formatAmount(regions: number, regionBytes: number): string {
  if (regions === 0) return 'no region';
  return `${formatRegions(regions)} (${formatBytes(regions * regionBytes)})`;
}

/** Until `--io-timeout` has passed, a remote leg that is not connected still counts as good. */
function connectionAttention(
  definition: MirrorDefinition,
  { legs }: EngineSnapshot,
): Attention | null {
  for (const [index, { connection }] of legs.entries()) {
    if (connection?.connected !== false || connection.problem === null) continue;
    const leg = `leg ${definition.legs[index]?.path}`;
    const status = `${leg} is not connected: ${connection.problem}; requests wait for it`;
    return { status, action: '' };
  }
  return null;
}

function storeAttention({ obstacle, isReloading, stateError }: StoreStatus): Attention | null {
  const waiting = obstacle ?? (isReloading ? RELOADING : null);
  if (waiting !== null) {
    return { status: `${waiting.message}; requests wait meanwhile`, action: waiting.hint };
  }
  if (stateError === null) return null;
  return {
    status: `${stateError.message}; writes that a leg misses fail`,
    action: stateError.hint,
  };
}

const RELOADING = {
  message: 'the definition or the primary has changed, and the log is loaded again',
  hint: '',
};

/** All legs work and are in sync. */
function recordAttention(input: StatusInput, snapshot: EngineSnapshot): Attention {
  const { definition, store, checkError, recordErrors } = input;
  if (isLogLost(input)) {
    const status = `the dirty log cannot be written at ${logPlaceOf(definition.log)}: it was deleted, renamed or replaced`;
    return { status, action: `mirrorctl log reattach ${definition.name}` };
  }
  if (snapshot.lost.length > 0) return lostAttention(snapshot.lost);
  const { regions, hosts } = store.unconfirmed;
  if (regions === 0) {
    const [error = checkError] = recordErrors;
    if (error !== null) return attentionTo(error);
    return healedAttention(definition, snapshot) ?? slowLegAttention(definition, snapshot);
  }
  const status = `not all legs have confirmed the latest writes of ${hosts.join(', ')}`;
  return { status, action: '' };
}

function logAttention(
  { name, onLogFailure }: MirrorDefinition,
  { blockedWrites, logFailure }: EngineSnapshot,
): Attention {
  const cause = formatErrno(logFailure ?? undefined);
  const blocked = blockedWrites > 0 ? ` (${blockedWrites} now)` : '';
  return {
    status: `the dirty log cannot be written: ${cause}; ${LOG_FAILURE_TEXT[onLogFailure]}${blocked}`,
    action: reattachAction(name),
  };
}

/** `amount` describes the regions that are out of sync. */
function blockedWritesAttention(
  { name, legs }: MirrorDefinition,
  { blockedWrites, legs: states }: EngineSnapshot,
  amount: string,
): Attention {
  const failed = states.findIndex(({ isOffline, letter }) => isOffline || letter !== 'A');
  const { failure = null } = states[failed] ?? {};
  const cause = failure === null ? '' : ` (${formatErrno(failure)})`;
  const writes = blockedWrites === 1 ? '1 write is' : `${blockedWrites} writes are`;
  return {
    status: `${writes} blocked by the failure of leg ${legs[failed]?.path}${cause}; ${amount} out of sync`,
    action: `mirrorctl leg clear ${name} ${failed}; to replace it: mirrorctl leg replace ${name} ${failed} NEW`,
  };
}

function recoveryAttention(
  { definition, readOnly }: StatusInput,
  { recovery }: EngineSnapshot,
  amount: string,
): Attention {
  const { name, legs } = definition;
  if (readOnly) {
    return {
      status: `${amount} out of sync; a read-only mirror is not recovered`,
      action: `mirrorctl deactivate ${name} && mirrorctl activate ${name} --read-write`,
    };
  }
  if (recovery.paused) {
    const status = `${amount} out of sync; recovery is paused`;
    return { status, action: `mirrorctl recovery resume ${name}` };
  }
  const leaving = legs.findIndex(({ stage }) => stage === 'leaving');
  const replacement =
    leaving < 0
      ? ''
      : `leg ${legs[leaving]?.path} is being replaced by ${legs[leaving + 1]?.path}; `;
  return { status: `${replacement}${amount} out of sync, recovery is running`, action: '' };
}

/** The engine knows of no damage, so what the last check has found was written since. */
function differenceAttention(
  { definition, check }: StatusInput,
  { differingRegions, primary }: EngineSnapshot,
): Attention {
  const { name, legs } = definition;
  if (unrepairedIn(check).length === 0) {
    return mismatchAttention(definition, differingRegions, legs[primary]?.path ?? '');
  }
  return {
    status: 'the legs differed at the last check; the damaged blocks were written since',
    action: `to compare them again: mirrorctl check ${name}`,
  };
}

/** Also used for mirrors that are not active. */
export function mismatchAttention(
  { name, regionSizeBytes }: MirrorDefinition,
  regions: number,
  primary: string,
): Attention {
  const amount = formatAmount(regions, regionSizeBytes);
  return {
    status: `the legs differ in ${amount}, which are read from ${primary}`,
    action: `to copy from the correct leg: mirrorctl check ${name} --repair --from LEG; to see where they differ: mirrorctl check ${name} --list`,
  };
}
