/** The texts for backups that cannot be served, have failed, or are overdue. */

import { type Attention, command, formatStep, type Step, step } from '../core/advice.ts';
import { MirrorError } from '../core/errors.ts';
import { commandTo } from '../core/operation.ts';
import { REMIND_EVERY_MS } from '../schema/alert-rule.ts';
import { type BackupFailure, formatBackupFailure } from '../schema/backup-record.ts';
import type { MirrorStatus } from '../schema/status/mirror-status.ts';
import { isBackupOutOfSpace } from '../upgrade/stored-texts.ts';
import type { ActiveObservation, Observation } from './observation.ts';
import type { ProblemText } from './verdict/verdict-words.ts';

const FREE_SPACE = step('make the state directory writable, or free space there');

export function sharedUseError(mirror: string): MirrorError {
  const message = `${mirror} is in shared use, so a backup would miss the writes of other machines`;
  const alone = step(
    'deactivate it on all machines, then: ',
    command`mirrorctl set ${mirror} join=standby`,
    commandTo.activate(mirror),
  );
  return new MirrorError('USAGE', message, { mirror }, [alone]);
}

export function backupAttention({
  definition,
  engine,
  store,
}: ActiveObservation): Attention | null {
  const off = command`mirrorctl set ${definition.name} backups=off`;
  const again = (remedy: string): Step =>
    step(`${remedy}, then: `, off, command`mirrorctl set ${definition.name} backups=on`);
  const attention = (status: string, ...remedies: Step[]): Attention => ({
    status,
    action: [...remedies, step('to do without: ', off)],
  });
  const [error, problem] = [store.changesError, engine.backupProblem];
  if (error) {
    const status = `no backup can be made: ${error.message}`;
    if (definition.log.type === 'etcd') {
      // Settings that cannot be read cannot be switched off either.
      return error.code === 'USAGE'
        ? attention(status, ...error.advice)
        : { status, action: error.advice };
    }
    const [{ sentence, commands } = step('')] = error.advice;
    const remedy = formatStep({ sentence, commands });
    return attention(status, again(remedy));
  }
  if (!problem) return null;
  if (problem.of === 'listen') {
    const remedy = again('make the address and its TLS files usable');
    return attention(`backups are not served: ${problem.message}`, remedy);
  }
  const status = `the changes for backups cannot be stored: ${problem.message}; written regions stay marked in the log`;
  return attention(status, FREE_SPACE);
}

interface BackupProblem extends Attention {
  readonly id: 'backup-job-failed' | 'backup-overdue' | 'manual-backup-failed';
  /** An alert is sent for each new key. */
  readonly key: string;
  /** The job has made its backup, but has found damage or kept old ones. */
  readonly isMade?: boolean;
}

export function backupProblems(
  name: string,
  { backup, active }: Pick<MirrorStatus, 'backup' | 'active'>,
): BackupProblem[] {
  if (!backup) return [];
  const { directory, failures, overdue, running } = backup;
  const activate = step('', commandTo.activate(name));
  const found = failures.toReversed().map((failure): BackupProblem => {
    const { task, since, at } = failure;
    const [status, key] = [formatBackupFailure(failure), `backup ${task} ${failure.directory}`];
    const action = active || task === 'verify' ? adviseOn(name, failure) : [activate];
    const isMade = task === 'prune';
    if (failure.directory === directory)
      return { id: 'backup-job-failed', key, status, action, isMade };
    // A healthy mirror sends no reminders, so each further day of failures counts as new.
    const days = Math.round((Date.parse(at) - Date.parse(since)) / REMIND_EVERY_MS);
    const clear = step('to clear this notice: ', command`mirrorctl acknowledge ${name}`);
    return {
      id: 'manual-backup-failed',
      key: `${key} ${since} ${days}`,
      status,
      action: [...action, clear],
      isMade,
    };
  });
  if (!overdue || directory === null) return found;
  const status = `the backup to ${directory} is overdue${running ? ', and a job is still running' : ''}`;
  const remedy = running
    ? step('check that its disk answers, or give the jobs more time with the setting backup-every')
    : step('', command`mirrorctl backup create ${name} ${directory}`);
  return [
    ...found,
    { id: 'backup-overdue', key: 'backup', status, action: [active ? remedy : activate] },
  ];
}

function adviseOn(name: string, { task, directory, advice }: BackupFailure): readonly Step[] {
  const verify = step('to see what to do: ', command`mirrorctl backup verify ${directory}`);
  const again = command`mirrorctl backup create ${name} ${directory}`;
  // The daemon cannot start any job.
  if (advice.some(({ command: words }) => words?.[0] === 'deactivate')) return advice;
  if (task === 'verify') return [verify];
  if (task === 'prune') {
    return [
      step('to see which backups there are: ', command`mirrorctl backup list ${directory}`),
      step('to see whether one is damaged: ', command`mirrorctl backup verify ${directory}`),
      step('when you have restored what you need from old backups: ', [...again, '--yes']),
    ];
  }
  const isComplete = advice.some(({ command: words }) => words?.[1] === 'create');
  // The mirror is active by now.
  const left = advice.filter(({ command: words }) => words?.[0] !== 'activate');
  return isComplete ? left : [...left, step('to repeat the job: ', again)];
}

export function findBackupProblem(seen: Observation, id: BackupProblem['id']): ProblemText | null {
  const found = backupProblems(seen.definition.name, seen).find((one) => one.id === id);
  if (found === undefined) return null;
  if (isBackupOutOfSpace(found.status))
    return { ...found, headline: 'A backup has run out of space' };
  return { ...found, headline: found.isMade ? 'The backups need attention' : undefined };
}
