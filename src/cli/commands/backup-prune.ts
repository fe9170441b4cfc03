/** `mirrorctl backup prune DIR`: removes old backups without making a new one. */

import type { BackupDirectory } from '../../backup/backup-directory.ts';
import { withDirectory, withLockedDirectory } from '../../backup/backup-directory.ts';
import type { JobWatcher } from '../../backup/job-watcher.ts';
import { mendChain } from '../../backup/mend-chain.ts';
import { keepOf, refuseWithoutBase } from '../../backup/plan-backup.ts';
import {
  lossOf,
  type PrunePlan,
  planPrune,
  pruneBackups,
  questionsOf,
} from '../../backup/prune-backups.ts';
import { EXIT, type ExitCode, MirrorError } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import { findMirrorDamage } from '../../mirror/backup/back-up.ts';
import { BACKUPS } from '../args/common-arguments.ts';
import { findBackups } from '../args/find-backups.ts';
import { localMirrors } from '../args/find-mirror.ts';
import type { Flags } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { printAnswer } from '../output/print-answer.ts';
import { PROGRESS_FLAG } from '../output/progress.ts';
import { watchJob, withQuiet } from '../output/watch-backup.ts';
import { foreseeLoss } from '../prompts/confirm-loss.ts';
import { readKeep } from './backup-create.ts';

export const command: Command = withQuiet({
  args: [BACKUPS],
  usage: 'NAME|DIR',
  flags: {
    keep: {
      metavar: 'COUNT',
      help: 'number of backups to keep this time; default: as many as the jobs keep',
    },
    ...PROGRESS_FLAG,
  },
  changes: true,
  losesData: true,
  dashboard: { label: 'Remove old backups', usual: ['--keep'] },
  examples: [
    {
      words: 'mirrorctl backup prune /backup/m0 --keep 7',
      does: 'remove all backups but the newest 7',
    },
  ],
  notes: [
    'It needs no mirror, works on a full disk, and continues a removal that was interrupted. It asks first while damage is known in the directory or the mirror, or if a backup has not continued the one before it.',
  ],

  async run(environment, input, flags): Promise<ExitCode> {
    const place = await findBackups(environment, flags, input.one('DIR'));
    const dryRun = flags.has('dry-run');
    // A directory without backups gets no lock file.
    await withDirectory(place, (directory) => {
      directory.load('list');
      directory.find(null);
    });
    const job = { name: 'backup-prune', subject: place };
    const plan = await watchJob(environment, flags, job, (watcher) =>
      (dryRun ? withDirectory : withLockedDirectory)(place, (directory) =>
        prune(environment, flags, directory, watcher),
      ),
    );
    const { keep, removed, backups } = plan;
    const questions = dryRun && plan.hasWork ? questionsOf(plan) : [];
    const lines = [
      `${dryRun ? 'would remove' : 'removed'} ${removed.join(', ') || 'no backup'}; ${backups} kept`,
      ...questions.map((text) => `would ask, because ${text}`),
    ];
    const keys = { directory: place, keep, removed, backups, dryRun, questions };
    const document = { schema: 'mirrorctl.backup-prune/1', ...keys };
    printAnswer(environment, flags, document, lines.map(printable));
    return EXIT.ok;
  },
});

async function prune(
  environment: Environment,
  flags: Flags,
  directory: BackupDirectory,
  watcher: JobWatcher,
): Promise<PrunePlan & { readonly backups: number }> {
  const [keep, dryRun] = [readKeep(flags), flags.has('dry-run')];
  if (dryRun) directory.load('read');
  else await mendChain(directory, watcher);
  refuseWithoutBase(directory);
  const note = directory.chain.at(-1)?.image.header.note;
  if (note === undefined) {
    const message = `no backup in ${directory.path} can be read`;
    throw new MirrorError('BACKUP_DAMAGED', message, { path: directory.path }, 'make one first');
  }
  const found = await planPrune(directory, keep ?? keepOf(directory), watcher);
  const doubt =
    found.doubt ?? (await findMirrorDamage(localMirrors(environment, flags), note.uuid));
  const plan = { ...found, doubt };
  const [backups, loss] = [directory.backups.length - plan.removed.length, lossOf(plan)];
  if (dryRun) foreseeLoss(environment, plan.hasWork ? loss && printable(loss) : null);
  else if (plan.hasWork || flags.has('yes')) await pruneBackups(directory, plan, watcher);
  return { ...plan, backups };
}
