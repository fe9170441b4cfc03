/** Fills the observation of an active mirror from what its daemon and its engine know. */

import type { Attention } from '../core/advice.ts';
import { NO_BYTES } from '../core/byte-ranges.ts';
import type { MirrorError } from '../core/errors.ts';
import { type LegIndex, legIndex } from '../core/units.ts';
import { copyOf, disputedBytes, rangesInSync } from '../engine/changes/last-copy.ts';
import { isWeakIdentity } from '../engine/identity/judge-leg.ts';
import { formatErrno, isNoSpace } from '../io/syscalls/io-error.ts';
import { isOfDisk } from '../legs/identity/renamed-disks.ts';
import { namesBytes } from '../schema/damage-record.ts';
import { wordForLeg } from '../schema/leg-names.ts';
import { counterOf, type EngineView } from '../schema/status/engine-counters.ts';
import { type Activity, type MirrorStatus, NO_READINGS } from '../schema/status/mirror-status.ts';
import { type DamagedMirror, resumeIfPaused } from './damage-advice.ts';
import { noSumsAttention, sumsFailedAttention, unreadableSumsAttention } from './damage-problem.ts';
import { findLegProblem, placeOf, stalledProblem } from './leg-problem.ts';
import { findLegsAtHand, findSources } from './legs-at-hand.ts';
import type {
  ActiveObservation,
  DaemonFacts,
  EngineSnapshot,
  LegProblem,
  ObservedLeg,
} from './observation.ts';

/** The result has no spares, because their watch needs the status of the legs first. */
export function observeActive(facts: DaemonFacts, snapshot: EngineSnapshot): ActiveObservation {
  const { store } = facts;
  const engine = withMissedWrites(snapshot, facts);
  const legProblems = findLegProblems(facts, engine);
  return {
    ...facts,
    ...countRegions(facts, engine),
    source: 'daemon',
    active: true,
    engine,
    legProblems,
    activity: activityOf(engine),
    recoveringRegions: engine.recoveringRegions,
    primary: engine.primary,
    canServe: canServe(engine, legProblems),
    legs: observeLegs(facts, engine, legProblems),
    log: observeLog(facts, engine),
    stateError: store.stateError,
    damage: damagedMirrorIn(facts, engine),
    mismatchedRegions: engine.differingRegions,
    mismatches:
      engine.differingRegions === 0
        ? NO_BYTES
        : disputedBytes(facts.definition, facts.view.differing),
    lostRanges: engine.lost,
    checksums: checksumsOf(facts, engine),
    spares: [],
    takeover: null,
    nodes: store.nodes,
    standbys: store.standbys,
    io: ioOf(facts.view, engine),
  };
}

/** Counts regions that other machines have written as out of sync on offline legs. */
function withMissedWrites(snapshot: EngineSnapshot, { store, view }: DaemonFacts): EngineSnapshot {
  if (!snapshot.legs.some(({ isOffline }) => isOffline)) return snapshot;
  const known = store.indebted.map((region) => view.missing[region] ?? 0);
  const legs = snapshot.legs.map((leg, index) => {
    const missed = known.filter((mask) => leg.isOffline && (mask & (2 ** index)) === 0);
    const outOfSyncRegions = (leg.readings.outOfSyncRegions ?? 0) + missed.length;
    return { ...leg, readings: { ...leg.readings, outOfSyncRegions } };
  });
  const missed = known.filter((mask) => mask === 0);
  return { ...snapshot, legs, inSyncRegions: Math.max(0, snapshot.inSyncRegions - missed.length) };
}

/** While requests wait for the store, the engine does not know what is in sync. */
function countRegions(
  { store, regionCount }: DaemonFacts,
  { inSyncRegions, dirtyRegions, keptRegions }: EngineSnapshot,
): Pick<ActiveObservation, 'inSyncRegions' | 'dirtyRegions'> {
  if (store.obstacle !== null || store.isReloading) return { inSyncRegions: null, dirtyRegions };
  if (store.markedRegions === null || inSyncRegions < regionCount) {
    return { inSyncRegions, dirtyRegions };
  }
  const { regions } = store.unconfirmed;
  const inSync = Math.max(0, regionCount - regions);
  // Only its own machine knows whether a marked region is written, so those of others count as dirty.
  const dirty = Math.max(0, store.markedRegions - regions - keptRegions);
  return { inSyncRegions: inSync, dirtyRegions: dirty };
}

/** What only a dead leg lacks is never copied, so it must not hold up the progress of its replacement. */
export function countDone({ definition, regionCount, engine }: ActiveObservation): number {
  const { inSyncRegions, recovery } = engine;
  const isReplacing = definition.legs.some(({ stage }) => stage === 'leaving');
  return isReplacing && recovery.regionsLeft > 0
    ? regionCount - recovery.regionsLeft
    : inSyncRegions;
}

/** Regions that are out of sync only on offline or failing legs cannot be recovered. */
function activityOf({ recovery, check }: EngineSnapshot): Activity {
  if (recovery.regionsLeft > 0 && !recovery.paused) return 'recovering';
  if (check.phase !== 'none' && check.waitsFor !== 'leg') return 'checking';
  return recovery.regionsLeft > 0 ? 'paused' : 'idle';
}

/** For each leg why it is not a good copy; null: it is. */
function findLegProblems(
  { definition, missing, targets, loops, shortened, absent, readOnly, store }: DaemonFacts,
  snapshot: EngineSnapshot,
): readonly (LegProblem | null)[] {
  const hasLeft = (leg: number): boolean =>
    Boolean(snapshot.legs[leg]?.disk?.departure) || targets[leg]?.isRemoved === true;
  const atHand = findLegsAtHand(snapshot, missing, hasLeft);
  const lacksSource = findSources(snapshot, atHand).length === 0;
  return definition.legs.map((_, index) => {
    const leg = snapshot.legs[index];
    if (leg === undefined) return null;
    const place = placeOf(definition, index, snapshot);
    const error = missing.get(index) ?? null;
    const target = targets[index];
    const [loop, isPrimary] = [loops[index] ?? null, index === snapshot.primary];
    const isShortened = shortened[index] === true;
    const record = store.legRecords?.[index];
    const facts = {
      missing: error,
      isLocalDisk: record !== undefined && isOfDisk(record),
      isUnprovable: record?.generation === null && isWeakIdentity(record.identity),
      target,
      loop,
      isShortened,
      isReadOnly: readOnly,
      isPrimary,
      lacksSource,
      leg,
      absent: absent[index] ?? null,
      primary: wordForLeg(definition.legs, snapshot.primary),
      hasSharedLog: definition.log.type === 'etcd',
    };
    const isStalled = snapshot.stalled.includes(legIndex(index));
    return findLegProblem(place, facts) ?? (isStalled ? stalledProblem(place, leg) : null);
  });
}

/**
 * Without its primary the mirror has failed, because only the primary is sure to be in sync. A
 * primary whose path leads elsewhere still works, so then another good leg is enough.
 */
function canServe(
  { primary, legs, inSync }: EngineSnapshot,
  problems: readonly (LegProblem | null)[],
): boolean {
  const { isOffline = true, letter = 'U', failure = null } = legs[primary] ?? {};
  // A full primary still serves reads, and writes to the places that it has.
  if (problems[primary]?.state === 'write-failed' && isNoSpace(failure)) return true;
  const hasGoodCopy = inSync.some((leg) => problems[leg]?.letter !== 'D');
  return !isOffline && letter !== 'D' && letter !== 'F' && hasGoodCopy;
}

const AWAITED = { kind: 'offline', state: 'out', letter: 'D', cause: 'is offline' } as const;
const GOOD = { kind: null, state: 'alive', letter: 'A', cause: null } as const;

function observeLegs(
  { definition, store, legSums }: DaemonFacts,
  { legs }: EngineSnapshot,
  problems: readonly (LegProblem | null)[],
): ObservedLeg[] {
  return definition.legs.map(({ path }, index) => {
    // While a table is loaded, the engine may not have the leg yet.
    const [leg, problem] = [legs[index], problems[index]];
    const { kind, state, letter, cause } =
      path === store.obstacle?.leg ? AWAITED : (problem ?? GOOD);
    return {
      state,
      letter,
      cause,
      fault: kind,
      readings: leg?.readings ?? { ...NO_READINGS, slow: false },
      usesOld: problem?.usesOld === true && leg?.isOffline === false,
      connection: leg?.connection ?? null,
      sums: leg?.connection?.connected ? legSums?.[index] : undefined,
      checksumCopy: store.checksumCopies?.[index],
    };
  });
}

/** A remote leg that is known to have lost its connection, and is not given up yet; the primary first. */
export function findDisconnectedLeg({ legs, primary }: EngineSnapshot): number | null {
  const areLost = legs.map(
    ({ isOffline, connection }) =>
      !isOffline && connection?.connected === false && connection.problem !== null,
  );
  const leg = areLost[primary] ? primary : areLost.indexOf(true);
  return leg < 0 ? null : leg;
}

/** What clients have waited for unusually long, unless another problem already says so. */
export function findLatePlaces(engine: EngineSnapshot): (LegIndex | 'log')[] {
  const named = [...engine.stalled, findDisconnectedLeg(engine)];
  return (engine.lateRequests?.places ?? []).filter((place) => !named.includes(place));
}

export const isLogLost = ({ definition, targets }: DaemonFacts): boolean =>
  (targets[definition.legs.length]?.leadsTo ?? 'same') !== 'same';

const LOG_LOST = 'the open file has no path any more, or another one';

function observeLog(
  facts: DaemonFacts,
  { logFailed, logFailure }: EngineSnapshot,
): ActiveObservation['log'] {
  if (logFailed) return { letter: 'D', cause: formatErrno(logFailure ?? undefined) };
  return { letter: 'A', cause: isLogLost(facts) ? LOG_LOST : null };
}

function damagedMirrorIn(
  { definition, view, check, store }: DaemonFacts,
  { damage: { healingStopped, isRescued }, legs, primary, recovery, sums }: EngineSnapshot,
): DamagedMirror {
  // Finding where a leg is in sync takes a pass over all regions.
  const isDamaged = legs.some(({ damage }) => namesBytes(damage));
  return {
    ...definition,
    primary,
    check,
    hasSums: sums !== null,
    hasServedSums: definition.log.type === 'etcd',
    isHealingStopped: healingStopped,
    isRescued,
    fullDirectory: store.fullDirectory ?? null,
    beforeRepair: resumeIfPaused(definition.name, recovery),
    legs: legs.slice(0, definition.legs.length).map(({ damage, isOffline }, leg) => ({
      path: definition.legs[leg]?.path ?? '',
      offsetBytes: definition.legs[leg]?.offsetBytes ?? 0,
      ...copyOf(
        definition,
        leg,
        store.legRecords?.[leg],
        isDamaged ? rangesInSync(definition, view.missing, leg) : NO_BYTES,
      ),
      damage,
      isOnline: !isOffline,
    })),
  };
}

/** Null without checksums. */
function checksumsOf(
  { definition, store: { sumsError = null } }: DaemonFacts,
  { sums, damage }: EngineSnapshot,
): MirrorStatus['checksums'] {
  if (sums === null && sumsError === null) return null;
  const { healedBlocks, healingStopped } = damage;
  return {
    coveredBytes: sums?.coveredBytes ?? 0,
    hintedBytes: null,
    healedBlocks,
    outdatedBlocks: 0,
    healingStopped,
    awaitsCheck: damage.isRescued || undefined,
    lostPages: sums?.lostPages || undefined,
    problem: findSumsProblem(definition.name, sums, sumsError)?.status ?? null,
  };
}

function findSumsProblem(
  name: string,
  sums: EngineSnapshot['sums'],
  error: MirrorError | null,
): Attention | null {
  if (error !== null) return noSumsAttention(name, error);
  if (sums?.failure != null) return sumsFailedAttention(name, sums.failure, sums.isVoid);
  return sums?.isUnreadable ? unreadableSumsAttention(name) : null;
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
    bottleneck: snapshot.bottleneck,
  };
}
