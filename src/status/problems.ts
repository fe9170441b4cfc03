/**
 * The problems that a mirror can have, the most urgent first. This table alone decides the health,
 * the text and the advice of a status:
 *
 *   health            the worst of all problems that are found
 *   text and advice   those of the first problem that is found and has a text
 *   verdict           its headline and first step, and what safety.ts says about the data
 *
 * test/end-to-end/advice.system.test.ts provokes each one, and follows its advice.
 * `npm run docs` makes docs/runbook.md from it.
 */

import { type Attention, command, formatAdvice, step } from '../core/advice.ts';
import type { MirrorError } from '../core/errors.ts';
import { logPlaceOf } from '../schema/definition.ts';
import { describeAdvice } from '../schema/status/advice-step.ts';
import type { Health, MirrorStatus } from '../schema/status/mirror-status.ts';
import {
  firstStep,
  type News,
  type Verdict,
  withNews,
  wordVerdict,
} from '../schema/status/verdict.ts';
import { stepToBackup, withWayToBackup } from './backup-advice.ts';
import { backupAttention, findBackupProblem } from './backup-problem.ts';
import { lostAttention } from './bytes-problem.ts';
import { adviseOnRisks } from './cluster-risks.ts';
import { actionForSilentDaemon } from './daemon-problem.ts';
import { adviseOnHeldLeg, whileLegIsAway, withHeldLegs } from './damage-advice.ts';
import { noSumsAttention, sumsFailedAttention } from './damage-problem.ts';
import type { Finding } from './finding.ts';
import { areAllDeleted, fullLegsAttention } from './leg-problem.ts';
import { LOG_FAILURE_TEXT, reattachAction } from './log-problem.ts';
import type { ActiveObservation, InactiveObservation, Observation } from './observation.ts';
import {
  blockedWritesAttention,
  connectionAttention,
  damageAttention,
  deletedAttention,
  failedLegAttention,
  healedAttention,
  mismatchAttention,
  orWithoutPrimary,
  plannedCopyAttention,
  quietHeadline,
  recoveryAttention,
  slowLegAttention,
  stalledAttention,
  uncomparedAttention,
  unreadableAttention,
  unusableLegAttention,
  withInjectedFaults,
  withPreparation,
} from './problem-texts.ts';
import { judgeSafety } from './safety.ts';
import { isUnusable, spareAttention } from './spare-problem.ts';

interface Row<Source, Seen> {
  /** Never changes, so that documents can refer to it. */
  readonly id: string;
  /** One sentence for the runbook, unless it would only repeat the headline. */
  readonly meaning?: string;
  /** What has happened, in at most 34 columns; see `News`. A finding may have a more exact one. */
  readonly headline: string;
  /** Stands in for the first step of the advice, if there is none or it does not fit into a line. */
  readonly step: string;
  /** The observations that can show the problem. */
  readonly source: Source;
  /** With this problem, the health is at best this. */
  readonly health: Health;
  /** With this problem all other facts may be out of date, so the rows below do not count. */
  readonly hidesRest?: true;
  /** The advice is shown as it is, without `withPreparation`. */
  readonly keepsAdvice?: true;
  /** Null: the mirror does not have this problem. */
  readonly find: (seen: Seen) => Finding | null;
}

type Problem =
  | Row<'daemon', ActiveObservation>
  | Row<'store', InactiveObservation>
  | Row<'any', Observation>;

/** The problem counts for the health, and leaves text and advice to a row below. */
const NO_TEXT: Attention = { status: '', action: [] };

const RELOADING: Attention = {
  status:
    'the definition or the primary has changed, and the log is loaded again; requests wait meanwhile',
  action: [],
};

export const PROBLEMS: readonly Problem[] = [
  {
    id: 'daemon-silent',
    meaning:
      'A process on this machine has activated the mirror, but is starting, stopping or hanging.',
    headline: 'The daemon does not answer',
    step: 'wait if it is starting or stopping; otherwise end it',
    source: 'store',
    health: 'unknown',
    hidesRest: true,
    find({ definition, silentDaemon, canServe }) {
      if (silentDaemon === null || silentDaemon.remoteError !== null) return null;
      const daemon = silentDaemon.pid === null ? 'the daemon' : `process ${silentDaemon.pid}`;
      return {
        status: `${daemon} has activated ${definition.name}, but does not answer`,
        action: actionForSilentDaemon(silentDaemon.process, !canServe),
      };
    },
  },
  {
    id: 'remote-daemon-silent',
    headline: 'The active machine does not answer',
    step: 'ask for the status on that machine',
    source: 'store',
    health: 'unknown',
    hidesRest: true,
    keepsAdvice: true,
    find: ({ silentDaemon }) => attentionTo(silentDaemon?.remoteError),
  },
  {
    id: 'requests-wait',
    meaning: 'All requests wait for etcd, for another machine or for a leg.',
    headline: 'All requests wait',
    step: 'check etcd, the other machines and the network',
    source: 'daemon',
    health: 'failed',
    hidesRest: true,
    find: ({ store }) => attentionTo(store.obstacle, '; requests wait meanwhile'),
  },
  {
    id: 'reloading',
    meaning:
      'The daemon loads the shared log again, because the definition or the primary has changed.',
    headline: 'The mirror is being reloaded',
    step: 'nothing to do: requests go on in a moment',
    source: 'daemon',
    health: 'unknown',
    hidesRest: true,
    find: ({ store }) => (store.isReloading ? RELOADING : null),
  },
  {
    id: 'no-usable-copy',
    meaning: 'The primary cannot be used, or no leg that is in sync is a good copy.',
    headline: 'The mirror cannot serve its data',
    step: 'bring back the leg that was used last',
    source: 'any',
    health: 'failed',
    find: ({ canServe }) => (canServe ? null : NO_TEXT),
  },
  {
    id: 'state-file-unwritable',
    meaning: 'The state file cannot be written, so a write that a leg misses fails.',
    headline: 'The state file cannot be written',
    step: 'make the state directory writable, or free space there',
    source: 'daemon',
    health: 'degraded',
    find: ({ stateError }) => attentionTo(stateError, '; writes that a leg misses fail'),
  },
  {
    id: 'state-file-unreadable',
    headline: 'The state file cannot be read',
    step: 'restore the state file, or name the leg that is right',
    source: 'store',
    health: 'unknown',
    find: ({ stateError }) => attentionTo(stateError),
  },
  {
    id: 'device-stalled',
    meaning: 'A leg or the log does not respond, and requests wait because nothing can replace it.',
    headline: 'LEG does not respond',
    step: 'check its disk or its connection',
    source: 'daemon',
    health: 'failed',
    find: stalledAttention,
  },
  {
    id: 'log-failed',
    headline: 'The log cannot be written',
    step: 'make the log writable, then reattach it',
    source: 'daemon',
    health: 'degraded',
    find({ definition: { name, onLogFailure }, engine, log }) {
      if (!engine.logFailed) return null;
      const blocked = engine.blockedWrites > 0 ? ` (${engine.blockedWrites} now)` : '';
      return {
        status: `the dirty log cannot be written: ${log.cause}; ${LOG_FAILURE_TEXT[onLogFailure]}${blocked}`,
        action: reattachAction(name),
      };
    },
  },
  {
    id: 'writes-blocked',
    headline: 'LEG has failed, and writes wait',
    step: 'bring the leg back, or replace it',
    source: 'daemon',
    health: 'degraded',
    find: (seen) => (seen.engine.blockedWrites > 0 ? blockedWritesAttention(seen) : null),
  },
  {
    id: 'legs-full',
    meaning: 'A write has failed because the file systems or thin pools of all legs are full.',
    headline: 'All legs are full, and writes fail',
    step: 'free space for the legs, then resume recovery',
    source: 'daemon',
    health: 'degraded',
    find: ({ areLegsFull, definition }) => (areLegsFull ? fullLegsAttention(definition) : null),
  },
  {
    id: 'rollback-unfinished',
    meaning: 'A rollback to a backup was interrupted, so clients and backups are refused.',
    headline: 'A rollback was interrupted',
    step: 'run the rollback again',
    source: 'any',
    health: 'failed',
    keepsAdvice: true,
    find: ({ interruptedRollback }) => attentionTo(interruptedRollback),
  },
  {
    id: 'bytes-unreadable',
    meaning: 'No leg can read some bytes, or they fail their checksums on all legs.',
    headline: 'Some reads fail',
    step: 'write these bytes again, for example from a backup',
    source: 'daemon',
    health: 'degraded',
    find(seen) {
      const { engine, legProblems } = seen;
      if (engine.unreadable.length === 0) return null;
      // Without the primary, these bytes can neither be written nor given up.
      if (legProblems[engine.primary]?.state === 'missing') return NO_TEXT;
      return orWithoutPrimary(unreadableAttention(seen), seen);
    },
  },
  {
    id: 'legs-deleted',
    meaning: 'All legs that are in sync were deleted, so the data is lost when the daemon ends.',
    headline: 'All complete legs were deleted',
    step: 'keep the mirror active, and replace a leg',
    source: 'daemon',
    health: 'failed',
    find: (seen) =>
      areAllDeleted(seen.engine.inSync, seen.targets) ? deletedAttention(seen) : null,
  },
  {
    id: 'disk-dead',
    meaning: 'The mirror works, but the disk of `attach` has ended, or a unit of `run` has failed.',
    headline: 'Its disk or service does not work',
    step: 'attach the mirror again on that machine',
    source: 'daemon',
    health: 'degraded',
    keepsAdvice: true,
    find: ({ deadDisk }) => deadDisk,
  },
  {
    id: 'leg-held',
    meaning:
      'A leg has missed writes where the legs differed or were not compared, so recovery leaves it alone.',
    headline: 'LEG differs, and is left alone',
    step: 'look at the leg, then clear it or give it up',
    source: 'daemon',
    health: 'degraded',
    find: ({ damage, definition, engine, legProblems }) =>
      adviseOnHeldLeg(damage, definition, engine.inSync, legProblems),
  },
  {
    id: 'leg-failed',
    meaning: 'A leg is missing, offline or under a loop device, or has had errors.',
    headline: 'LEG has failed',
    step: 'bring the leg back, or replace it',
    source: 'daemon',
    health: 'degraded',
    find(seen) {
      const { engine, legProblems, damage } = seen;
      if (legProblems.every((one) => one === null)) return null;
      // No other leg can be recovered before the primary is connected again.
      const isPrimaryAway = connectionAttention(seen)?.leg === engine.primary;
      if (isPrimaryAway && legProblems[engine.primary] === null) return NO_TEXT;
      return withHeldLegs(failedLegAttention(seen), damage) ?? NO_TEXT;
    },
  },
  {
    id: 'leg-unusable',
    meaning: 'A leg is missing or offline, or has other data than expected.',
    headline: 'LEG cannot be used',
    step: 'bring the leg back, or replace it',
    source: 'store',
    health: 'degraded',
    find: (seen) =>
      seen.faults.some((one) => one !== null)
        ? (withHeldLegs(unusableLegAttention(seen), seen.damage) ?? NO_TEXT)
        : null,
  },
  {
    id: 'activation-refused',
    headline: 'The mirror cannot be activated',
    step: 'remove the cause, then activate the mirror',
    source: 'store',
    health: 'unknown',
    find({ plan, touchedLegs: [leg] }) {
      if (plan.ok) return null;
      const { code, message, advice } = plan.error;
      if (leg !== undefined)
        return { status: message, action: advice, headline: 'LEG may have been changed', leg };
      // Then another machine may be using it.
      const isOfEtcd = code === 'LOG_UNREACHABLE' || code === 'LOG_NO_QUORUM';
      return {
        status: message,
        action: advice,
        headline: isOfEtcd ? 'etcd cannot be used' : undefined,
      };
    },
  },
  {
    id: 'leg-disconnected',
    meaning:
      'A remote leg is not connected, and requests wait for it until its time limit has passed.',
    headline: 'LEG is not connected',
    step: 'check its server and the network',
    source: 'daemon',
    health: 'degraded',
    find: connectionAttention,
  },
  {
    id: 'leg-damaged',
    meaning: 'A leg has wrong data or bad sectors that are not repaired.',
    headline: 'LEG is damaged',
    step: 'run a check that repairs',
    source: 'any',
    health: 'degraded',
    find: damageAttention,
  },
  {
    id: 'checksums-unwritable',
    meaning: 'The checksums cannot be stored, so written regions stay marked in the log.',
    headline: 'Checksums cannot be stored',
    step: 'make the state directory writable, or free space there',
    source: 'daemon',
    health: 'degraded',
    find: ({ definition, engine: { sums } }) =>
      sums?.failure == null ? null : sumsFailedAttention(definition.name, sums.failure),
  },
  {
    id: 'checksums-missing',
    meaning: 'The mirror should have checksums, but was activated without them.',
    headline: 'The checksums are missing',
    step: 'remove the cause, then activate the mirror again',
    source: 'daemon',
    health: 'degraded',
    find: ({ definition, store }) =>
      store.sumsError == null ? null : noSumsAttention(definition.name, store.sumsError),
  },
  {
    id: 'legs-differ',
    meaning: 'A check has found that the legs differ, and no record says which one is wrong.',
    headline: 'The legs differ',
    step: 'find out which leg is right, and repair from it',
    source: 'any',
    health: 'degraded',
    find: (seen) =>
      seen.inSyncRegions !== null && seen.checkError === null
        ? whileLegIsAway(mismatchAttention(seen), seen)
        : null,
  },
  {
    id: 'legs-may-differ',
    meaning: 'The legs differed in a check, but its report or the regions in sync are unknown now.',
    headline: 'The legs differed in a check',
    step: 'check the mirror again',
    source: 'any',
    health: 'unknown',
    find: mismatchAttention,
  },
  {
    id: 'out-of-sync',
    meaning:
      'Some regions are out of sync, and recovery is running, paused or not allowed to write.',
    headline: 'LEG is being brought up to date',
    step: 'nothing to do: recovery is running',
    source: 'daemon',
    health: 'degraded',
    find: (seen) => (seen.engine.inSyncRegions < seen.regionCount ? recoveryAttention(seen) : null),
  },
  {
    id: 'log-lost',
    meaning: 'The file of the dirty log was deleted, renamed or replaced while it was open.',
    headline: 'The log was deleted or moved',
    step: 'reattach the log',
    source: 'daemon',
    health: 'degraded',
    find({ definition, log }) {
      if (log.letter !== 'A' || log.cause === null) return null;
      return {
        status: `the dirty log cannot be written at ${logPlaceOf(definition.log)}: it was deleted, renamed or replaced`,
        action: [step('', command`mirrorctl log reattach ${definition.name}`)],
      };
    },
  },
  {
    id: 'file-unreadable',
    meaning: 'The settings, the events or the report of the last check cannot be read.',
    headline: 'A file of the mirror is unreadable',
    step: 'repair or remove that file in the state directory',
    source: 'store',
    health: 'unknown',
    find: ({ recordErrors, checkError }) => attentionTo(recordErrors[0] ?? checkError),
  },
  {
    id: 'bytes-lost',
    meaning: 'Some bytes were given up, and their reads fail until they are written.',
    headline: 'Some bytes were given up',
    step: 'write these bytes again, for example from a backup',
    source: 'any',
    health: 'degraded',
    find: ({ lostRanges }) => (lostRanges.length > 0 ? lostAttention(lostRanges) : null),
  },
  {
    id: 'core-log',
    headline: 'The log was in memory only',
    step: 'activate the mirror',
    source: 'store',
    health: 'unknown',
    find: (seen) =>
      seen.definition.log.type === 'core' ? (plannedCopyAttention(seen) ?? NO_TEXT) : null,
  },
  {
    id: 'copy-planned',
    headline: 'The legs are not in sync',
    step: 'activate the mirror',
    source: 'store',
    health: 'degraded',
    find: (seen) => (seen.inSyncRegions === null ? null : plannedCopyAttention(seen)),
  },
  {
    id: 'legs-uncompared',
    meaning: 'After an import or a restored log, it is not known yet whether the legs are equal.',
    headline: 'The legs are not compared yet',
    step: 'let a check of the mirror run to its end',
    source: 'any',
    health: 'degraded',
    find: (seen) => whileLegIsAway(uncomparedAttention(seen), seen),
  },
  {
    id: 'writes-unconfirmed',
    meaning: 'A leg may lack the latest writes of a machine that has died or could not reach it.',
    headline: 'Some writes are not confirmed',
    step: 'nothing to do: recovery compares the legs',
    source: 'daemon',
    health: 'degraded',
    find({ store: { unconfirmed } }) {
      if (unconfirmed.regions === 0) return null;
      const hosts = unconfirmed.hosts.join(', ');
      return { status: `not all legs have confirmed the latest writes of ${hosts}`, action: [] };
    },
  },
  {
    id: 'backups-failed',
    meaning:
      'The record of changes for backups cannot be stored, or `backup-listen` cannot be used.',
    headline: 'No backup can be made',
    step: 'remove the cause, or switch backups off',
    source: 'daemon',
    health: 'degraded',
    find: backupAttention,
  },
  {
    id: 'file-unreadable-while-active',
    meaning:
      'A file of the mirror in the state directory cannot be read; the daemon works from memory.',
    headline: 'A file of the mirror is unreadable',
    step: 'repair or remove that file in the state directory',
    source: 'daemon',
    health: 'unknown',
    find: ({ recordErrors, checkError }) => attentionTo(recordErrors[0] ?? checkError),
  },
  {
    id: 'backup-job-failed',
    meaning: 'The last job for the directory of `backup-to` has failed, or has found damage.',
    headline: 'The last backup job has failed',
    step: 'remove the cause, then repeat the job',
    source: 'any',
    health: 'degraded',
    find: (seen) => findBackupProblem(seen, 'scheduled'),
  },
  {
    id: 'backup-overdue',
    meaning: 'A scheduled backup is late by more than half of `backup-every`.',
    headline: 'The backup is overdue',
    step: 'make a backup, and check the disk that takes it',
    source: 'any',
    health: 'degraded',
    find: (seen) => findBackupProblem(seen, 'overdue'),
  },
  riskRow({
    id: 'etcd-member-dead',
    meaning: 'A member of etcd is down. Requests wait if half of all members are.',
    headline: 'A member of etcd is down',
    step: 'start etcd on that machine, or replace the member',
  }),
  riskRow({
    id: 'no-standby',
    headline: 'No machine stands by',
    step: 'start the standby on the other machine',
  }),
  riskRow({
    id: 'certificate-expires',
    meaning: 'A certificate for etcd expires within 30 days, or has expired.',
    headline: 'A certificate must be renewed',
    step: 'renew the certificate on that machine',
  }),
  {
    id: 'blocks-healed',
    headline: 'LEG had damage, now repaired',
    step: 'if that happens again, replace the leg',
    source: 'daemon',
    health: 'ok',
    find: healedAttention,
  },
  {
    id: 'leg-slow',
    headline: 'LEG is slow',
    step: 'check its disk or connection',
    source: 'daemon',
    health: 'ok',
    find: slowLegAttention,
  },
  {
    id: 'spare-unusable',
    meaning: 'A spare is missing, too small or changed, or could not take over.',
    headline: 'A spare cannot be used',
    step: 'check the spare, or remove it',
    source: 'any',
    health: 'ok',
    find(seen) {
      const spare = seen.spares.find(isUnusable);
      // The warning of injected faults is more important.
      const isInjected = seen.source === 'daemon' && seen.injectedFaults.length > 0;
      return spare === undefined || isInjected ? null : spareAttention(seen.definition.name, spare);
    },
  },
  {
    id: 'manual-backup-failed',
    meaning:
      'The last job for another directory than that of `backup-to` has failed, or has found damage.',
    headline: 'A manual backup job has failed',
    step: 'remove the cause, then repeat the job',
    source: 'any',
    health: 'ok',
    find: (seen) => findBackupProblem(seen, 'manual'),
  },
];

/** See cluster-risks.ts. */
function riskRow(words: Pick<Problem, 'id' | 'meaning' | 'headline' | 'step'>): Problem {
  const find = ({ definition, risks }: ActiveObservation): Attention | null => {
    const found = risks.find((one) => one.id === words.id);
    return found ? { status: found.text, action: adviseOnRisks(definition.name, [found]) } : null;
  };
  return { ...words, source: 'daemon', health: 'ok', keepsAdvice: true, find };
}

const SEVERITY: Readonly<Record<Health, number>> = { ok: 0, unknown: 1, degraded: 2, failed: 3 };

/** For the test that follows the advice of each row. */
export const PROBLEM_IDS: readonly string[] = PROBLEMS.map(({ id }) => id);

interface Found {
  readonly row: Problem;
  readonly finding: Finding;
}

export function diagnose(
  seen: Observation,
): Pick<MirrorStatus, 'health' | 'verdict' | 'attention' | 'advice' | 'problems'> {
  const found: Found[] = [];
  let health: Health = 'ok';
  let attention: Attention | null = null;
  for (const row of PROBLEMS) {
    const isWorse = SEVERITY[row.health] > SEVERITY[health];
    const finding: Finding | null = isWorse || attention === null ? findIn(seen, row) : null;
    if (finding === null) continue;
    found.push({ row, finding });
    if (isWorse) health = row.health;
    attention ??= textOf(seen, row, finding);
    if (row.hidesRest) break;
  }
  const { status, action } = withInjectedFaults(seen, attention ?? NO_TEXT);
  const advice = describeAdvice(action);
  return {
    health,
    verdict: wordVerdict(newsOf(seen, found, advice), judgeSafety(seen), seen.definition.legs),
    problems: found.map(({ row }) => row.id),
    attention: { status, action: formatAdvice(action) },
    advice,
  };
}

function newsOf(seen: Observation, found: readonly Found[], advice: MirrorStatus['advice']): News {
  const shown = found.find(({ finding }) => finding !== NO_TEXT) ?? found[0];
  const problem = shown?.row.id ?? null;
  const step = chooseStep(advice, seen.definition.legs, problem);
  if (shown === undefined) return { problem, headline: quietHeadline(seen), step };
  const { headline = shown.row.headline, leg } = shown.finding;
  return { problem, headline, leg, step };
}

/** For a problem that only the machine which asks can see. It replaces none that puts data at risk. */
export function verdictWith(status: MirrorStatus, id: string): Verdict {
  const headline = PROBLEMS.find((row) => row.id === id)?.headline ?? '';
  const step = chooseStep(status.advice, status.legs, id);
  return withNews(status, { problem: id, headline, step });
}

/** `problem`: the id of its row; null: none. */
export function chooseStep(
  advice: MirrorStatus['advice'],
  legs: Parameters<typeof firstStep>[1],
  problem: string | null,
): string {
  return (
    stepToBackup(advice) ??
    firstStep(advice, legs) ??
    PROBLEMS.find(({ id }) => id === problem)?.step ??
    ''
  );
}

function textOf(seen: Observation, problem: Problem, found: Attention): Attention | null {
  if (found === NO_TEXT) return null;
  if (problem.keepsAdvice) return found;
  const { status, action } = withPreparation(seen, found);
  const isPassing = problem.hidesRest || problem.id === 'legs-deleted';
  return { status, action: isPassing ? action : withWayToBackup(seen, action) };
}

function findIn(seen: Observation, problem: Problem): Finding | null {
  if (problem.source === 'any') return problem.find(seen);
  if (problem.source === 'daemon') return seen.source === 'daemon' ? problem.find(seen) : null;
  return seen.source === 'store' ? problem.find(seen) : null;
}

/** `consequence` follows the message of the error. */
function attentionTo(
  error: Pick<MirrorError, 'message' | 'advice'> | null | undefined,
  consequence = '',
): Attention | null {
  return error == null ? null : { status: error.message + consequence, action: error.advice };
}
