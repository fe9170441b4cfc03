/** `mirrorctl backup rollback`: gives a mirror the data of a backup. */

import path from 'node:path';
import { printable, quoted } from '../../core/printable.ts';
import { formatBytes } from '../../core/sizes.ts';
import { formatLocalTime } from '../../io/local-time.ts';
import { parseLeg, refusePlainLegs } from '../../legs/leg-address.ts';
import { findDirectory } from '../../mirror/backup/roll-back.ts';
import { BACKUP_DIRECTORY, MIRROR, PLAIN_FLAG } from '../args/common-arguments.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import type { Command } from '../command.ts';
import { watchJob } from '../output/watch-backup.ts';
import { foreseeLoss } from '../prompts/confirm-loss.ts';
import { EXIT_CODES, FLAGS, readWishes, report } from './backup-restore.ts';

export const command: Command = {
  args: [
    MIRROR,
    {
      ...BACKUP_DIRECTORY,
      min: 0,
      help: 'directory of the backups; default: that of backup-to, or of the last backup',
    },
  ],
  flags: {
    ...FLAGS,
    'backup-first': {
      help: 'add the present data to DIR first, and remove no backup; a terminal offers that',
    },
    'new-leg': {
      metavar: 'NEW',
      completes: 'file',
      help: 'if all legs are lost: the disk, file or URI that takes the place of one',
    },
    plain: PLAIN_FLAG,
  },
  changes: true,
  losesData: true,
  dashboard: {
    label: 'Roll back to a backup',
    usual: ['DIR', '--at', '--backup-first'],
    needs: ['DIR'],
    ifStopped: () =>
      'Once writing has begun, the data is partly old and partly new, and the mirror serves no client until you repeat the rollback.',
    offers: () => [{ rank: 'last' }],
  },
  examples: [
    {
      words: 'mirrorctl backup rollback m0',
      does: 'return to the last backup, also if all legs are lost',
    },
    {
      words: 'mirrorctl backup rollback m0 /backup/m0 --at yesterday --backup-first',
      does: 'keep the present data, and return to that of yesterday',
    },
  ],
  notes: [
    'The mirror must be detached and without clients. An inactive one is activated meanwhile; if it has lost its legs, missing image files are created. The backup is verified first, and only what differs is written. After an interruption, clients are refused until the command is repeated.',
    'With a log in etcd, run it on the active machine. It stops the units of the setting run, and starts them again at the end. No other machine takes the mirror until a rollback is complete. The mirror needs a usable leg.',
  ],
  exitCodes: EXIT_CODES,

  async run(environment, input, flags) {
    const mirror = mirrorFor(environment, flags, input.one('NAME'));
    const [place, leg, dryRun] = [
      input.optional('DIR'),
      flags.value('new-leg'),
      flags.has('dry-run'),
    ];
    const directory = place === null ? findDirectory(mirror) : path.resolve(environment.cwd, place);
    const newLeg = leg === null ? null : parseLeg(leg, environment.cwd);
    if (newLeg !== null) refusePlainLegs([newLeg], flags.has('plain'));
    const offer = async (): Promise<boolean> =>
      /^\s*y/i.test(await environment.prompt('Back up the present data first? [y/N] '));
    const asks = environment.canAsk && !dryRun && !flags.has('yes');
    const backsUp = flags.has('backup-first') || (asks && offer);
    const request = { ...readWishes(flags), directory, newLeg, dryRun, backsUp };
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
