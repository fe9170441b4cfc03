/** `mirrorctl backup rollback`: gives a mirror the data of a backup. */

import path from 'node:path';
import { printable, quoted } from '../../core/printable.ts';
import { formatBytes } from '../../core/sizes.ts';
import { formatLocalTime } from '../../io/local-time.ts';
import { BACKUP_DIRECTORY, MIRROR } from '../args/common-arguments.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import type { Command } from '../command.ts';
import { watchJob } from '../output/watch-backup.ts';
import { foreseeLoss } from '../prompts/confirm-loss.ts';
import { EXIT_CODES, FLAGS, readWishes, report } from './backup-restore.ts';

export const command: Command = {
  args: [MIRROR, BACKUP_DIRECTORY],
  flags: {
    'backup-first': {
      help: 'add the present data to DIR first, and remove no backup; a terminal offers that',
    },
    ...FLAGS,
  },
  changes: true,
  losesData: true,
  dashboard: {
    label: 'Roll back to a backup',
    usual: ['--at', '--backup-first'],
    offers: ({ active }) => [active && { rank: 'last' }],
  },
  examples: [
    {
      words: 'mirrorctl backup rollback m0 /backup/m0 --at yesterday --backup-first',
      does: 'keep the present data, and return to that of yesterday',
    },
  ],
  notes: [
    'The mirror must be active, detached and without clients. The backup is verified first, and only what differs is written. After an interruption, clients are refused until the command is repeated.',
  ],
  exitCodes: EXIT_CODES,

  async run(environment, input, flags) {
    const mirror = mirrorFor(environment, flags, input.one('NAME'));
    const [directory, dryRun] = [
      path.resolve(environment.cwd, input.one('DIR')),
      flags.has('dry-run'),
    ];
    const offer = async (): Promise<boolean> =>
      /^\s*y/i.test(await environment.prompt('Back up the present data first? [y/N] '));
    const asks = environment.canAsk && !dryRun && !flags.has('yes');
    const backsUp = flags.has('backup-first') || (asks && offer);
    const request = { ...readWishes(flags), directory, dryRun, backsUp };
    const job = { name: 'backup-rollback', subject: mirror.name };
    const done = await watchJob(environment, flags, job, (watcher) =>
      mirror.rollBack(request, watcher),
    );
    if (dryRun) foreseeLoss(environment, printable(done.loss));
    const result = `${mirror.name}: rolled back to ${done.backup} (${formatLocalTime(new Date(done.at))} local time), wrote ${formatBytes(done.writtenBytes)}`;
    const lines = dryRun ? [done.loss, 'dry run: nothing was changed'] : [result];
    if (done.savedAs !== null)
      lines.push(
        `undo: mirrorctl backup rollback ${mirror.name} ${quoted(directory)} --at ${quoted(done.savedAs)}`,
      );
    return report(environment, flags, { schema: 'mirrorctl.backup-rollback/1', ...done }, lines);
  },
};
