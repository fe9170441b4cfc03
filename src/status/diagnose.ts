/**
 * Finds everything that is wrong with a mirror, as values. Each problem is looked for on its own, so
 * none hides another.
 *
 *   Observation ─▶ Diagnosis ─┬─▶ admit.ts     which operations are allowed
 *                             └─▶ present.ts   the words of the status
 */

import { findIntactLegs } from '../engine/activation/activation-plan.ts';
import { countUncompared } from '../schema/check-report.ts';
import { isWidelyCorrupt, namesBytes } from '../schema/damage-record.ts';
import { isLoneLeg } from '../schema/lone-leg.ts';
import {
  healthWith,
  type LegDiagnosis,
  PROBLEM_IDS,
  type ProblemId,
} from '../schema/status/diagnosis.ts';
import type { Health } from '../schema/status/mirror-status.ts';
import { isOutdatedSum } from '../schema/trouble-record.ts';
import { dependsOnDeletedLegs } from './deleted-legs.ts';
import { gradedIn } from './graded-blocks.ts';
import { findHeldLegs } from './held-legs.ts';
import { hasMismatch } from './mirror-view.ts';
import type {
  ActiveObservation,
  InactiveObservation,
  Observation,
  ObservedLeg,
} from './observation.ts';
import { findDisconnectedLeg, findLatePlaces, isLogLost } from './observe-active.ts';
import { judgeData, type Safety } from './safety.ts';
import { isUnusable } from './spare-problem.ts';
import { findSilentSources, type Source } from './unknown-facts.ts';

export interface Diagnosis {
  readonly health: Health;
  /** The most urgent first. */
  readonly problems: readonly ProblemId[];
  readonly unknownProblems: readonly ProblemId[];
  readonly legs: readonly LegDiagnosis[];
  readonly safety: Safety;
  /** See `Verdict.copies`. */
  readonly copies: number | null;
}

interface Finder {
  /** Null: it is not known. */
  readonly isFound: (seen: Observation) => boolean | null;
  /** While one of these is silent, a problem that is not found is unknown. */
  readonly needs: readonly Source[];
}

const anywhere = (isFound: Finder['isFound'], ...needs: Source[]): Finder => ({ isFound, needs });

/** A mirror that no daemon serves cannot have the problem. */
const inDaemon = (isFound: (seen: ActiveObservation) => boolean | null): Finder =>
  anywhere((seen) => seen.source === 'daemon' && isFound(seen), 'engine');

/** A mirror whose daemon answers cannot have the problem. */
const inStore = (isFound: (seen: InactiveObservation) => boolean | null): Finder =>
  anywhere((seen) => seen.source === 'store' && isFound(seen));

/** While a daemon uses the files, they do not tell what the next activation will find. */
const atNextActivation = (isFound: (seen: InactiveObservation) => boolean | null): Finder =>
  inStore((seen) => (seen.silentDaemon === null ? isFound(seen) : null));

/** See cluster-risks.ts. Only a daemon examines etcd. */
const risk = (id: ProblemId): Finder =>
  anywhere((seen) => {
    if (seen.source === 'daemon' && seen.risks.some((one) => one.id === id)) return true;
    const isExamined = seen.source === 'daemon' && seen.store.etcd != null;
    return isExamined || seen.definition.log.type !== 'etcd' ? false : null;
  });

const failedJob = (isScheduled: boolean): Finder =>
  anywhere(
    ({ backup }) =>
      (backup?.failures ?? []).some(
        ({ directory }) => (directory === backup?.directory) === isScheduled,
      ),
    'backups',
    'settings',
  );

const hasUnreadableFile = ({ recordErrors, checkError }: Observation): boolean =>
  recordErrors.length > 0 || checkError !== null;

/** Otherwise recovery may have ended the mismatch, or will. */
const isMismatchCertain = ({ inSyncRegions, checkError }: Observation): boolean =>
  inSyncRegions !== null && checkError === null;

function hasDamage({ damage, trouble }: Observation): boolean | null {
  const isDamaged = damage.legs.some(
    (leg) => namesBytes(leg.damage) || isWidelyCorrupt(leg.damage),
  );
  if (damage.isHealingStopped || isDamaged) return true;
  return trouble.incidents.some(isOutdatedSum) ? null : false;
}

/** After the way back, the definition that a failover has left behind is refused, and says nothing. */
function lacksCopy(seen: Observation): boolean | null {
  if (!seen.trouble.incidents.some(isLoneLeg)) return false;
  return seen.source === 'daemon' || seen.plan.ok || null;
}

function isUncompared(seen: Observation): boolean {
  if (countUncompared(seen.check) > 0) return true;
  if (seen.source === 'daemon' || !seen.plan.ok || seen.silentDaemon !== null) return false;
  return seen.plan.value.inDoubt !== undefined && seen.definition.legs.length > 1;
}

function differsInFreeSpace(seen: Observation): boolean {
  if (seen.source === 'daemon') return seen.engine.differsInFreeSpace === true;
  if (!seen.plan.ok || seen.silentDaemon !== null) return false;
  const plan = seen.plan.value;
  return plan.differsInFreeSpace === true && plan.copyRegions > 0 && plan.crash === undefined;
}

/** Every leg has all data, and is out of sync only where a file system has discarded. */
function differsOnlyInFreeSpace(seen: Observation): boolean {
  if (!differsInFreeSpace(seen)) return false;
  const legCount = seen.definition.legs.length;
  if (seen.source === 'daemon')
    return (seen.engine.current ?? seen.engine.inSync).length === legCount;
  return seen.plan.ok && findIntactLegs(seen.plan.value).length === legCount;
}

/** A leg cannot take over until it has flushed what was copied to it. */
function isResyncUnfinished({ engine, regionCount }: ActiveObservation): boolean {
  const { inSyncRegions, online, current = online } = engine;
  return inSyncRegions < regionCount || current.length < online.length;
}

const FINDERS: Readonly<Record<ProblemId, Finder>> = {
  'daemon-silent': inStore(({ silentDaemon }) => silentDaemon?.remoteError === null),
  'remote-daemon-silent': inStore(({ silentDaemon }) => silentDaemon?.remoteError != null),
  'requests-wait': inDaemon(({ store }) => store.obstacle !== null),
  reloading: inDaemon(({ store }) => store.isReloading),
  // A silent daemon may still use a leg that the store cannot open.
  'no-usable-copy': anywhere(
    (seen) => (seen.source === 'store' && seen.silentDaemon !== null ? null : !seen.canServe),
    'engine',
  ),
  'state-file-unwritable': inDaemon(({ stateError }) => stateError !== null),
  'state-file-unreadable': inStore(({ stateError }) => stateError !== null),
  'device-stalled': inDaemon(({ engine }) => engine.stalled.length > 0),
  'log-failed': inDaemon(({ engine }) => engine.logFailed),
  'writes-blocked': inDaemon(({ engine }) => engine.blockedWrites > 0),
  'requests-late': inDaemon(({ engine }) => findLatePlaces(engine).length > 0),
  'legs-full': inDaemon(({ areLegsFull }) => areLegsFull),
  'rollback-unfinished': anywhere(({ interruptedRollback }) => interruptedRollback !== null),
  'bytes-unreadable': inDaemon(({ engine }) => engine.unreadable.length > 0),
  'legs-deleted': inDaemon(({ engine, targets }) => dependsOnDeletedLegs(engine, targets)),
  'mount-frozen': anywhere(({ stuckFreezes }) => stuckFreezes.length > 0),
  'disk-dead': inDaemon(({ deadDisk }) => deadDisk !== null),
  'leg-held': anywhere((seen) => findHeldLegs(seen).length > 0, 'engine', 'plan'),
  'leg-failed': inDaemon(({ legProblems }) => legProblems.some((one) => one !== null)),
  'leg-unusable': inStore(({ faults, plan }) => {
    // The legs of an outdated definition may have left the mirror long ago.
    const { isOutdated } = plan.ok ? {} : plan.error.facts;
    return isOutdated !== true && faults.some((one) => one !== null);
  }),
  'activation-refused': atNextActivation(({ plan }) => !plan.ok),
  'leg-disconnected': inDaemon(({ engine }) => findDisconnectedLeg(engine) !== null),
  'leg-damaged': anywhere(hasDamage, 'engine', 'plan'),
  'checksums-unwritable': inDaemon(({ engine }) => engine.sums?.failure != null),
  'checksums-unreadable': inDaemon(({ engine }) => engine.sums?.isUnreadable === true),
  'checksums-missing': inDaemon(
    ({ store }) => store.sumsError != null || store.awaitedSums != null,
  ),
  'legs-differ': anywhere(
    (seen) => hasMismatch(seen) && (isMismatchCertain(seen) || null),
    'engine',
    'check',
  ),
  'legs-may-differ': anywhere(
    (seen) => hasMismatch(seen) && !isMismatchCertain(seen),
    'engine',
    'check',
  ),
  'out-of-sync': inDaemon((seen) => isResyncUnfinished(seen) && !differsOnlyInFreeSpace(seen)),
  'log-lost': inDaemon(isLogLost),
  'file-unreadable': inStore(hasUnreadableFile),
  'bytes-lost': anywhere(({ lostRanges }) => lostRanges.length > 0, 'engine', 'plan'),
  'core-log': atNextActivation(({ definition }) => definition.log.type === 'core'),
  'copy-planned': atNextActivation((seen) => {
    const { plan, inSyncRegions } = seen;
    if (!plan.ok || inSyncRegions === null) return null;
    return plan.value.copyRegions > 0 && !differsOnlyInFreeSpace(seen);
  }),
  'legs-uncompared': anywhere(isUncompared, 'check'),
  'writes-unconfirmed': inDaemon(({ store }) => store.unconfirmed.regions > 0),
  'copy-missing': anywhere(lacksCopy, 'trouble'),
  'bytes-unverified': anywhere((seen) => gradedIn(seen, 'unverified').length > 0, 'engine', 'plan'),
  'backups-failed': inDaemon(
    ({ store, engine }) => (store.changesError ?? engine.backupProblem) != null,
  ),
  'file-unreadable-while-active': inDaemon(hasUnreadableFile),
  'clock-wrong': inDaemon(({ clockDoubt }) => clockDoubt != null),
  'backup-job-failed': failedJob(true),
  'backup-overdue': anywhere(
    ({ backup }) => backup?.overdue === true && backup.directory !== null,
    'backups',
    'settings',
  ),
  'check-overdue': inDaemon(({ checkSchedule }) => checkSchedule?.overdue === true),
  'swap-on-mirror': inDaemon(({ risks }) => risks.some(({ id }) => id === 'swap-on-mirror')),
  'etcd-member-dead': risk('etcd-member-dead'),
  'no-standby': risk('no-standby'),
  'etcd-almost-full': risk('etcd-almost-full'),
  'certificate-expires': risk('certificate-expires'),
  'blocks-healed': inDaemon(({ engine }) => engine.legs.some((leg) => leg.unacceptedErrors > 0)),
  'leg-slow': inDaemon(({ engine }) => engine.legs.some(({ readings }) => readings.slow)),
  'free-space-differs': anywhere(differsInFreeSpace),
  'spare-unusable': anywhere(({ spares }) => spares.some(isUnusable)),
  'manual-backup-failed': failedJob(false),
};

export function diagnose(seen: Observation): Diagnosis {
  const silent = findSilentSources(seen);
  const problems: ProblemId[] = [];
  const unknownProblems: ProblemId[] = [];
  for (const id of PROBLEM_IDS) {
    const { isFound, needs } = FINDERS[id];
    const found = isFound(seen);
    if (found) problems.push(id);
    else if (found === null || needs.some((one) => silent.includes(one))) unknownProblems.push(id);
  }
  const { safety, copies, legs: dataOfLegs } = judgeData(seen);
  const legs = seen.legs.map((leg, index) => ({
    ...judgeWork(leg, silent.includes('daemon')),
    data: dataOfLegs[index] ?? 'unknown',
  }));
  return { health: healthWith(problems), problems, unknownProblems, legs, safety, copies };
}

function judgeWork(
  { fault, connection }: ObservedLeg,
  isDaemonSilent: boolean,
): Omit<LegDiagnosis, 'data'> {
  if (fault !== null) return { works: fault === 'under-loop', fault };
  if (connection?.connected === false) return { works: false, fault: 'disconnected' };
  return { works: isDaemonSilent ? null : true, fault };
}
