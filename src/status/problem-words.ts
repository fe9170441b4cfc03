/**
 * The words for each problem that diagnose.ts has found.
 *
 * test/model/scenes/advice/advice.system.test.ts provokes them, and follows their advice.
 * `npm run docs` makes docs/runbook.md from this table.
 */

import { type Attention, command, step } from '../core/advice.ts';
import { isEtcdAway, isOfDamagedLog, type MirrorError } from '../core/errors.ts';
import { quoted } from '../core/printable.ts';
import { logPlaceOf } from '../schema/definition.ts';
import type { ProblemId } from '../schema/status/diagnosis.ts';
import { backupAttention, findBackupProblem } from './backup-problem.ts';
import { lostAttention } from './bytes-problem.ts';
import { adviseOnRisks } from './cluster-risks.ts';
import { actionForSilentDaemon } from './daemon-problem.ts';
import { whileLegIsAway } from './damage-advice.ts';
import {
  interimSumsAttention,
  noSumsAttention,
  sumsFailedAttention,
  unreadableSumsAttention,
} from './damage-problem.ts';
import { frozenMountAttention } from './freeze-problem.ts';
import { unverifiedAttention } from './graded-blocks.ts';
import { adviseOnHeldLeg, withHeldLegs } from './held-legs.ts';
import { fullLegsAttention } from './leg-problem.ts';
import { LOG_FAILURE_TEXT, reattachAction } from './log-problem.ts';
import type { ActiveObservation, InactiveObservation, Observation } from './observation.ts';
import { findDisconnectedLeg } from './observe-active.ts';
import {
  blockedWritesAttention,
  connectionAttention,
  damageAttention,
  deletedAttention,
  failedLegAttention,
  freeSpaceAttention,
  healedAttention,
  lateRequestsAttention,
  loneLegAttention,
  mismatchAttention,
  orWithoutPrimary,
  plannedCopyAttention,
  recoveryAttention,
  slowLegAttention,
  stalledAttention,
  uncomparedAttention,
  unreadableAttention,
  unusableLegAttention,
} from './problem-texts.ts';
import { clockAttention, overdueCheckAttention } from './schedule-problem.ts';
import { isUnusable, spareAttention } from './spare-problem.ts';
import { unwritableStateAttention } from './state-problem.ts';
import type { ProblemText } from './verdict/verdict-words.ts';

interface ProblemWords {
  /** One sentence for the runbook, unless it would only repeat the headline. */
  readonly meaning?: string;
  /** What has happened, in at most 34 columns; see `News`. `describe` may have a more exact one. */
  readonly headline: string;
  /** Stands in for the first step of the advice, if there is none or it does not fit into a line. */
  readonly step: string;
  /** The advice is not about the data, so it gets no way to a backup. */
  readonly keepsAdvice?: true;
  readonly describe: Describe<Observation>;
}

/** Null: the text and the advice of a less urgent problem come first. */
type Describe<Seen> = (seen: Seen) => ProblemText | null;

export const PROBLEM_WORDS: Readonly<Record<ProblemId, ProblemWords>> = {
  'daemon-silent': {
    meaning:
      'A process on this machine has activated the mirror, but is starting, stopping or hanging.',
    headline: 'The daemon does not answer',
    step: 'wait if it is starting or stopping; otherwise end it',
    describe: ofStore(({ definition, silentDaemon, canServe, plan }) => {
      if (silentDaemon === null) return null;
      const daemon = silentDaemon.pid === null ? 'the daemon' : `process ${silentDaemon.pid}`;
      const { isStopped, isZombie } = silentDaemon.process;
      // An activation answers only when it has read etcd, and the next one would wait as well.
      if (!plan.ok && isEtcdAway(plan.error) && !isStopped && !isZombie) {
        return {
          status: `${daemon} waits for etcd: ${plan.error.message}`,
          action: plan.error.advice,
          headline: 'etcd cannot be used',
          step: 'bring etcd back',
        };
      }
      return {
        status: `${daemon} has activated ${definition.name}, but does not answer`,
        action: actionForSilentDaemon(silentDaemon.process, !canServe),
      };
    }),
  },
  'remote-daemon-silent': {
    headline: 'The active machine does not answer',
    step: 'ask for the status on that machine',
    keepsAdvice: true,
    describe: ofStore(({ silentDaemon }) => attentionTo(silentDaemon?.remoteError)),
  },
  'requests-wait': {
    meaning: 'All requests wait for etcd, for another machine or for a leg.',
    headline: 'All requests wait',
    step: 'check etcd, the other machines and the network',
    describe: ofDaemon(({ store }) => attentionTo(store.obstacle, '; requests wait meanwhile')),
  },
  reloading: {
    meaning:
      'The daemon loads the shared log again, because the definition or the primary has changed.',
    headline: 'The mirror is being reloaded',
    step: 'nothing to do: requests go on in a moment',
    describe: () => ({
      status:
        'the definition or the primary has changed, and the log is loaded again; requests wait meanwhile',
      action: [],
    }),
  },
  'no-usable-copy': {
    meaning: 'The primary cannot be used, or no leg that is in sync is a good copy.',
    headline: 'The mirror cannot serve its data',
    step: 'bring back the leg that was used last',
    describe: () => null,
  },
  'state-file-unwritable': {
    meaning:
      'The state file cannot be written, so a write that a leg misses fails. If the log cannot be written either, all writes fail.',
    headline: 'The state file cannot be written',
    step: 'make the state directory writable, or free space there',
    describe: ofDaemon(unwritableStateAttention),
  },
  'state-file-unreadable': {
    headline: 'The state file cannot be read',
    step: 'restore the state file, or name the leg that is right',
    describe: ofStore(({ stateError }) => attentionTo(stateError)),
  },
  'device-stalled': {
    meaning: 'A leg or the log does not respond, and requests wait because nothing can replace it.',
    headline: 'LEG does not respond',
    step: 'check its disk or its connection',
    describe: ofDaemon(stalledAttention),
  },
  'log-failed': {
    headline: 'The log cannot be written',
    step: 'make the log writable, then reattach it',
    describe: ofDaemon(({ definition: { name, onLogFailure }, engine, log }) => {
      const blocked = engine.blockedWrites > 0 ? ` (${engine.blockedWrites} now)` : '';
      return {
        status: `the dirty log cannot be written: ${log.cause}; ${LOG_FAILURE_TEXT[onLogFailure]}${blocked}`,
        action: reattachAction(name),
      };
    }),
  },
  'writes-blocked': {
    headline: 'LEG has failed, and writes wait',
    step: 'bring the leg back, or replace it',
    describe: ofDaemon(blockedWritesAttention),
  },
  'requests-late': {
    meaning: 'A client has waited for a leg or the log for more than five seconds.',
    headline: 'Requests wait for LEG',
    step: 'if that lasts or repeats, check its disk or connection',
    describe: ofDaemon(lateRequestsAttention),
  },
  'legs-full': {
    meaning: 'A write has failed because the file systems or thin pools of all legs are full.',
    headline: 'All legs are full, and writes fail',
    step: 'free space for the legs, then resume recovery',
    describe: ({ definition }) => fullLegsAttention(definition),
  },
  'rollback-unfinished': {
    meaning: 'A rollback to a backup was interrupted, so clients and backups are refused.',
    headline: 'A rollback was interrupted',
    step: 'run the rollback again',
    keepsAdvice: true,
    describe: ({ interruptedRollback }) => attentionTo(interruptedRollback),
  },
  'bytes-unreadable': {
    meaning: 'No leg can read some bytes, or they fail their checksums on all legs.',
    headline: 'Some reads fail',
    step: 'write these bytes again, for example from a backup',
    describe: ofDaemon((seen) => {
      // Without the primary, these bytes can neither be written nor given up.
      if (seen.legProblems[seen.engine.primary]?.state === 'missing') return null;
      return orWithoutPrimary(unreadableAttention(seen), seen);
    }),
  },
  'legs-deleted': {
    meaning:
      'A deleted leg may be the last good copy of some or all data, and is lost when the daemon ends.',
    headline: 'All complete legs were deleted',
    step: 'keep the mirror active, and replace a leg',
    describe: ofDaemon(deletedAttention),
  },
  'mount-frozen': {
    meaning:
      'A backup froze a file system and has not thawed it, so programs that write there hang.',
    headline: 'A backup has frozen a file system',
    step: 'follow the advice below to get it thawed',
    keepsAdvice: true,
    describe: frozenMountAttention,
  },
  'disk-dead': {
    meaning: 'The mirror works, but the disk of `attach` has ended, or a unit of `run` has failed.',
    headline: 'Its disk or service does not work',
    step: 'attach the mirror again on that machine',
    keepsAdvice: true,
    describe: ofDaemon(({ deadDisk }) => deadDisk),
  },
  'leg-held': {
    meaning:
      'A leg has missed writes, but may have the only right version of some data, so recovery leaves it alone.',
    headline: 'LEG differs, and is left alone',
    step: 'look at the leg, then clear it or give it up',
    describe: adviseOnHeldLeg,
  },
  'leg-failed': {
    meaning: 'A leg is missing, offline or under a loop device, or has had errors.',
    headline: 'LEG has failed',
    step: 'bring the leg back, or replace it',
    describe: ofDaemon((seen) => {
      const { engine, legProblems } = seen;
      // No other leg can be recovered before the primary is connected again.
      const isPrimaryAway = findDisconnectedLeg(engine) === engine.primary;
      if (isPrimaryAway && legProblems[engine.primary] === null) return null;
      return withHeldLegs(failedLegAttention(seen), seen);
    }),
  },
  'leg-unusable': {
    meaning: 'A leg is missing or offline, or has other data than expected.',
    headline: 'LEG cannot be used',
    step: 'bring the leg back, or replace it',
    describe: ofStore((seen) => withHeldLegs(unusableLegAttention(seen), seen)),
  },
  'activation-refused': {
    headline: 'The mirror cannot be activated',
    step: 'remove the cause, then activate the mirror',
    describe: ofStore(({ definition: { name }, plan, touchedLegs: [leg] }) => {
      if (plan.ok) return null;
      const { code, message, advice } = plan.error;
      if (leg !== undefined)
        return { status: message, action: advice, headline: 'LEG may have been changed', leg };
      if (isOfDamagedLog({ code })) {
        const verify = `to see how to repair it: mirrorctl log verify ${quoted(name)}`;
        return { status: message, action: advice, headline: 'The log is damaged', step: verify };
      }
      // Then another machine may be using it.
      const isOfEtcd = isEtcdAway({ code });
      return {
        status: message,
        action: advice,
        headline: isOfEtcd ? 'etcd cannot be used' : undefined,
        step: `to see why: mirrorctl activate ${quoted(name)} -n`,
      };
    }),
  },
  'leg-disconnected': {
    meaning:
      'A remote leg is not connected, and requests wait for it until its time limit has passed.',
    headline: 'LEG is not connected',
    step: 'check its server and the network',
    describe: ofDaemon(connectionAttention),
  },
  'leg-damaged': {
    meaning: 'A leg has wrong data or bad sectors that are not repaired.',
    headline: 'LEG is damaged',
    step: 'run a check that repairs',
    describe: damageAttention,
  },
  'checksums-unwritable': {
    meaning: 'New checksums cannot be stored, because their disk is full or fails.',
    headline: 'Checksums cannot be stored',
    step: 'make the state directory writable, or free space there',
    describe: ofDaemon(({ definition, engine }) =>
      sumsFailedAttention(definition.name, engine.sums?.failure ?? null, engine.sums?.isVoid),
    ),
  },
  'checksums-unreadable': {
    meaning: 'Some checksums cannot be read, so their blocks are served without verification.',
    headline: 'Checksums cannot be read',
    step: 'check their disk, or move them',
    describe: ofDaemon(({ definition }) => unreadableSumsAttention(definition.name)),
  },
  'checksums-missing': {
    meaning: 'The mirror should have checksums, but runs without them, or without their disk.',
    headline: 'The checksums are missing',
    step: 'remove the cause, then compute them again',
    describe: ofDaemon(({ definition, store: { sumsError, awaitedSums } }) => {
      if (sumsError != null) return noSumsAttention(definition.name, sumsError);
      if (awaitedSums == null) return null;
      return {
        ...interimSumsAttention(definition.name, awaitedSums),
        headline: 'The disk of the checksums is missing',
        step: 'mount it, then restart the mirror',
      };
    }),
  },
  'legs-differ': {
    meaning: 'A check has found that the legs differ, and no record says which one is wrong.',
    headline: 'The legs differ',
    step: 'find out which leg is right, and repair from it',
    describe: (seen) => whileLegIsAway(mismatchAttention(seen), seen),
  },
  'legs-may-differ': {
    meaning: 'The legs differed in a check, but its report or the regions in sync are unknown now.',
    headline: 'The legs differed in a check',
    step: 'check the mirror again',
    describe: mismatchAttention,
  },
  'out-of-sync': {
    meaning:
      'Some regions are out of sync, and recovery is running, paused or not allowed to write.',
    headline: 'LEG is being brought up to date',
    step: 'nothing to do: recovery is running',
    describe: ofDaemon(recoveryAttention),
  },
  'log-lost': {
    meaning: 'The file of the dirty log was deleted, renamed or replaced while it was open.',
    headline: 'The log was deleted or moved',
    step: 'reattach the log',
    describe: ({ definition }) => ({
      status: `the dirty log cannot be written at ${logPlaceOf(definition.log)}: it was deleted, renamed or replaced`,
      action: [step('', command`mirrorctl log reattach ${definition.name}`)],
    }),
  },
  'file-unreadable': {
    meaning: 'The settings, the events or the report of the last check cannot be read.',
    headline: 'A file of the mirror is unreadable',
    step: 'repair or remove that file in the state directory',
    describe: ofStore(({ recordErrors, checkError }) => attentionTo(recordErrors[0] ?? checkError)),
  },
  'bytes-lost': {
    meaning: 'Some bytes were given up, and their reads fail until they are written.',
    headline: 'Some bytes were given up',
    step: 'write these bytes again, for example from a backup',
    describe: ({ lostRanges }) => lostAttention(lostRanges),
  },
  'core-log': {
    headline: 'The log was in memory only',
    step: 'activate the mirror',
    describe: ofStore(plannedCopyAttention),
  },
  'copy-planned': {
    headline: 'The legs are not in sync',
    step: 'activate the mirror',
    describe: ofStore(plannedCopyAttention),
  },
  'legs-uncompared': {
    meaning:
      'After an import or a copy of the state directory, it is not known yet whether the legs are equal.',
    headline: 'The legs are not compared yet',
    step: 'let a check of the mirror run to its end',
    describe: (seen) => whileLegIsAway(uncomparedAttention(seen), seen),
  },
  'writes-unconfirmed': {
    meaning: 'A leg may lack the latest writes of a machine that has died or could not reach it.',
    headline: 'Some writes are not confirmed',
    step: 'nothing to do: recovery compares the legs',
    describe: ofDaemon(({ store }) => ({
      status: `not all legs have confirmed the latest writes of ${store.unconfirmed.hosts.join(', ')}`,
      action: [],
    })),
  },
  'copy-missing': {
    meaning:
      'The mirror has gone on with one of several legs, for example after a failover by hand.',
    headline: 'Only one copy is left',
    step: 'add a leg, or accept one copy',
    describe: loneLegAttention,
  },
  'bytes-unverified': {
    meaning:
      'After a crash, some blocks failed their checksums on the only leg that was up to date. They are served, but may be corrupt.',
    headline: 'Some blocks may be corrupt',
    step: 'verify or restore the affected files, then accept them',
    describe: unverifiedAttention,
  },
  'backups-failed': {
    meaning:
      'The record of changes for backups cannot be stored, or `backup-listen` cannot be used.',
    headline: 'No backup can be made',
    step: 'remove the cause, or switch backups off',
    describe: ofDaemon(backupAttention),
  },
  'file-unreadable-while-active': {
    meaning:
      'A file of the mirror in the state directory cannot be read; the daemon works from memory.',
    headline: 'A file of the mirror is unreadable',
    step: 'repair or remove that file in the state directory',
    describe: ofDaemon(({ recordErrors, checkError }) =>
      attentionTo(recordErrors[0] ?? checkError),
    ),
  },
  'clock-wrong': {
    meaning:
      'The clock is behind the last backup or check, or the release, so nothing is started by schedule.',
    headline: 'The clock seems to be wrong',
    step: 'set the clock of this machine',
    describe: ofDaemon(clockAttention),
  },
  'backup-job-failed': {
    meaning: 'The last job for the directory of `backup-to` has failed, or has found damage.',
    headline: 'The last backup job has failed',
    step: 'remove the cause, then repeat the job',
    describe: (seen) => findBackupProblem(seen, 'backup-job-failed'),
  },
  'backup-overdue': {
    meaning: 'A scheduled backup is late by more than half of `backup-every`.',
    headline: 'The backup is overdue',
    step: 'make a backup, and check the disk that takes it',
    describe: (seen) => findBackupProblem(seen, 'backup-overdue'),
  },
  'check-overdue': {
    meaning: 'A check is due, but has not run within `check-hours` for two weeks.',
    headline: 'The check is overdue',
    step: 'run a check, and choose hours in which the machine is on',
    describe: ofDaemon(overdueCheckAttention),
  },
  'swap-on-mirror': {
    meaning: 'When memory is short, Linux would swap the daemon out to its own mirror, and hang.',
    headline: 'Swap space is on the mirror',
    step: 'turn that swap space off',
    keepsAdvice: true,
    describe: describeRisk('swap-on-mirror'),
  },
  'etcd-member-dead': {
    meaning: 'A member of etcd is down. Requests wait if half of all members are.',
    headline: 'A member of etcd is down',
    step: 'start etcd on that machine, or replace the member',
    keepsAdvice: true,
    describe: describeRisk('etcd-member-dead'),
  },
  'etcd-almost-full': {
    meaning: 'A member of etcd has used 80 % of its quota. At the quota, requests wait.',
    headline: 'etcd is almost full',
    step: 'compact and defragment etcd',
    keepsAdvice: true,
    describe: describeRisk('etcd-almost-full'),
  },
  'no-standby': {
    headline: 'No machine stands by',
    step: 'start the standby on the other machine',
    keepsAdvice: true,
    describe: describeRisk('no-standby'),
  },
  'certificate-expires': {
    meaning: 'A certificate for etcd expires within 30 days, or has expired.',
    headline: 'A certificate must be renewed',
    step: 'renew the certificate on that machine',
    keepsAdvice: true,
    describe: describeRisk('certificate-expires'),
  },
  'blocks-healed': {
    headline: 'LEG had damage, now repaired',
    step: 'if that happens again, replace the leg',
    describe: ofDaemon(healedAttention),
  },
  'leg-slow': {
    headline: 'LEG is slow',
    step: 'check its disk or connection',
    describe: ofDaemon(slowLegAttention),
  },
  'spare-unusable': {
    meaning: 'A spare is missing, too small or changed, or could not take over.',
    headline: 'A spare cannot be used',
    step: 'check the spare, or remove it',
    describe: (seen) => {
      const spare = seen.spares.find(isUnusable);
      // The warning of injected faults is more important.
      const isInjected = seen.source === 'daemon' && seen.injectedFaults.length > 0;
      return spare === undefined || isInjected ? null : spareAttention(seen.definition.name, spare);
    },
  },
  'manual-backup-failed': {
    meaning:
      'The last job for another directory than that of `backup-to` has failed, or has found damage.',
    headline: 'A manual backup job has failed',
    step: 'remove the cause, then repeat the job',
    describe: (seen) => findBackupProblem(seen, 'manual-backup-failed'),
  },
  'free-space-differs': {
    meaning:
      'Recovery has not yet made the legs equal where the file system has discarded. That costs no copy of any data.',
    headline: 'Free space is being made equal',
    step: 'nothing to do',
    describe: freeSpaceAttention,
  },
};

function ofDaemon(describe: Describe<ActiveObservation>): Describe<Observation> {
  return (seen) => (seen.source === 'daemon' ? describe(seen) : null);
}

function ofStore(describe: Describe<InactiveObservation>): Describe<Observation> {
  return (seen) => (seen.source === 'store' ? describe(seen) : null);
}

function describeRisk(id: ProblemId): Describe<Observation> {
  return ofDaemon(({ definition, risks }) => {
    const found = risks.find((one) => one.id === id);
    return found ? { status: found.text, action: adviseOnRisks(definition.name, [found]) } : null;
  });
}

/** `consequence` follows the message of the error. */
function attentionTo(
  error: Pick<MirrorError, 'message' | 'advice'> | null | undefined,
  consequence = '',
): Attention | null {
  return error == null ? null : { status: error.message + consequence, action: error.advice };
}
