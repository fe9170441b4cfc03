/** `mirrorctl backup mount` and `backup umount`: the files of a backup, without a restore. */

import path from 'node:path';
import { nameOf } from '../../backup/backup-series.ts';
import { chooseBackup } from '../../backup/restore-backup.ts';
import { command, formatStep, step } from '../../core/advice.ts';
import { EXIT } from '../../core/errors.ts';
import { printable } from '../../core/printable.ts';
import {
  describeOtherMounts,
  mountBackup,
  unmountBackup,
} from '../../mirror/backup/mount/mount-backup.ts';
import { BACKUPS, readPartition } from '../args/common-arguments.ts';
import { withBackups } from '../args/find-backups.ts';
import type { Argument, Command } from '../command.ts';
import { printAnswer, printNotes } from '../output/print-answer.ts';
import { PROGRESS_FLAG } from '../output/progress.ts';
import { watchJob } from '../output/watch-backup.ts';
import { AT_FLAG } from './backup-restore.ts';

const MOUNT_POINT: Argument = {
  name: 'MOUNTPOINT',
  help: 'directory that shows the files of the backup',
  min: 1,
  max: 1,
  completes: 'directory',
};

export const backupMount: Command = {
  args: [BACKUPS, { ...MOUNT_POINT, help: 'an empty directory; it is created if it is missing' }],
  usage: 'NAME|DIR MOUNTPOINT',
  flags: {
    at: AT_FLAG,
    partition: {
      metavar: 'NUMBER',
      help: 'the partition to mount, if several have a file system',
    },
    ...PROGRESS_FLAG,
  },
  changes: true,
  dashboard: { label: 'Mount a backup', usual: ['--at'] },
  examples: [
    {
      words: 'mirrorctl backup mount m0 /mnt --at yesterday',
      does: "show yesterday's files in /mnt",
    },
  ],
  notes: [
    'It verifies the whole backup, mounts it read-only, and returns. A journal is replayed in a temporary file, so the backup never changes. Until `backup umount` or `umount`, jobs go on making backups, but remove none.',
    'It needs qemu-nbd and nbdfuse. Without root it also needs fuse2fs, and mounts only ext2, ext3 and ext4. For LUKS, LVM, or a file system with a part on another device, use `backup restore`.',
  ],

  async run(environment, input, flags) {
    const { cwd, env } = environment;
    const mountPoint = path.resolve(cwd, input.one('MOUNTPOINT'));
    const dryRun = flags.has('dry-run');
    const request = { mountPoint, partition: readPartition(flags), env, dryRun };
    return await withBackups(environment, flags, input.one('DIR'), async (directory) => {
      const place = directory.path;
      directory.load('read');
      const wishes = { at: flags.value('at'), isPartial: false };
      const chosen = chooseBackup(directory, wishes, environment.now());
      printNotes(environment, chosen.warnings, place);
      const job = { name: 'backup-mount', subject: place };
      const { type, partition } = await watchJob(environment, flags, job, (watcher) =>
        mountBackup(chosen, request, watcher),
      );
      const part = partition === null ? '' : `partition ${partition} of `;
      const what = `${part}${chosen.title} on ${mountPoint}, ${type}, read-only`;
      const next = step('when you are done: ', command`mirrorctl backup umount ${mountPoint}`);
      const lines = dryRun ? [`would mount ${what}`] : [`mounted ${what}`, formatStep(next)];
      const document = {
        schema: 'mirrorctl.backup-mount/1',
        directory: place,
        backup: nameOf(chosen.backup),
        at: chosen.madeAt.toISOString(),
        mountPoint,
        fileSystem: type,
        partition,
        dryRun,
      };
      printAnswer(environment, flags, document, lines.map(printable));
      return EXIT.ok;
    });
  },
};

export const backupUmount: Command = {
  args: [MOUNT_POINT],
  flags: {},
  changes: true,
  dashboard: { label: 'Unmount a backup' },
  examples: [{ words: 'mirrorctl backup umount /mnt', does: 'unmount the backup in /mnt' }],
  notes: ['The next job removes the old backups that were kept meanwhile.'],

  async run(environment, input, flags) {
    const { cwd, env } = environment;
    const mountPoint = path.resolve(cwd, input.one('MOUNTPOINT'));
    const dryRun = flags.has('dry-run');
    const others = describeOtherMounts(mountPoint);
    const isReleased = await unmountBackup({ mountPoint, env, dryRun });
    const document = { schema: 'mirrorctl.backup-umount/1', mountPoint, dryRun };
    const line = `${dryRun ? 'would unmount' : 'unmounted'} the backup on ${mountPoint}`;
    printAnswer(environment, flags, document, [printable(line)]);
    const where = others.join('; ') || 'mounted elsewhere';
    const note = `the backup is still ${where}, and no backup is removed until that ends`;
    if (!isReleased) printNotes(environment, [note], mountPoint);
    return EXIT.ok;
  },
};
