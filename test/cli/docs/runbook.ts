/**
 * Formats docs/runbook.md. The problems, their order, health and meaning come from the table of
 * `status`. Its advice depends on the mirror, so the usual case of each problem is worded here.
 */

import { PROBLEM_IDS, PROBLEMS as TABLE } from '../../../src/schema/status/diagnosis.ts';
import { PROBLEM_WORDS } from '../../../src/status/problem-words.ts';

interface Entry {
  /** The most common headlines that `status` prints instead of the one in its table. */
  readonly says?: readonly string[];
  readonly remedy: string;
  /** The heading of its entry in docs/troubleshooting.md. */
  readonly see: string;
}

export const ENTRIES: Readonly<Record<string, Entry>> = {
  'daemon-silent': {
    says: ['etcd cannot be used'],
    remedy:
      'Wait if it is starting or stopping. If it is waiting for etcd, bring etcd back. Otherwise send the signal that `status` names, but first copy any deleted legs from `/proc/PID/fd`.',
    see: 'The daemon died and programs hang',
  },
  'remote-daemon-silent': {
    remedy: 'Run `mirrorctl status m0` on that machine.',
    see: 'Other messages',
  },
  'requests-wait': {
    remedy:
      'Bring back whatever `status` names; [Failures](shared-log.md#failures) lists the causes.',
    see: 'Other messages',
  },
  reloading: {
    remedy: 'Wait.',
    see: 'Other messages',
  },
  'no-usable-copy': {
    remedy:
      'Bring back the leg that `status` names. If it is lost for good, continue with the older data of another leg, or return to the last backup.',
    see: 'The mirror does not start',
  },
  'state-file-unwritable': {
    remedy: 'Make the state directory writable, or free some space there.',
    see: 'The system disk is read-only',
  },
  'state-file-unreadable': {
    remedy:
      'If the file is damaged, name the right leg with `mirrorctl activate m0 --source LEG --detach`. If a later version wrote it, upgrade mirrorctl.',
    see: 'The mirror does not start',
  },
  'device-stalled': {
    says: ['LEG is away, and requests wait'],
    remedy:
      'If the disk is unplugged, [plug it in](changing.md#a-cable-was-loose). Otherwise check the disk, or its server and the network.',
    see: 'A disk is slow or hangs',
  },
  'log-failed': {
    remedy: 'Make the log writable, then run `mirrorctl log reattach m0`.',
    see: 'The log or the state directory was deleted',
  },
  'writes-blocked': {
    remedy:
      'Run `mirrorctl leg clear m0 LEG` if the leg works again, or else `mirrorctl leg replace m0 LEG NEW`.',
    see: 'A disk has failed or is missing',
  },
  'requests-late': {
    says: ['Requests wait for the log'],
    remedy:
      'A disk may only be spinning up. If the wait lasts or repeats, check the disk or the connection.',
    see: 'A disk is slow or hangs',
  },
  'legs-full': {
    remedy: 'Free some space, then run `mirrorctl recovery resume m0`.',
    see: 'A disk has failed or is missing',
  },
  'bytes-unreadable': {
    remedy: 'Bring back an offline or failed leg, or restore the affected file from a backup.',
    see: 'Some reads fail',
  },
  'legs-deleted': {
    says: ['A needed copy was deleted'],
    remedy:
      '**Keep the mirror active** until you have copied its data, normally with `mirrorctl leg replace m0 LEG NEW`.',
    see: 'The image files were deleted',
  },
  'leg-failed': {
    says: ['LEG is gone', 'LEG is away', 'LEG is offline', 'LEG is full', 'LEG has shrunk'],
    remedy:
      'If the disk is dead or too small, run `mirrorctl leg replace m0 LEG NEW`. Otherwise remove the cause, and the leg normally returns by itself.',
    see: 'A disk has failed or is missing',
  },
  'leg-unusable': {
    says: ['LEG has shrunk', 'LEG was changed from outside'],
    remedy:
      'Put the leg back, or run `mirrorctl leg replace m0 LEG NEW`. `mirrorctl leg clear m0 LEG` brings back an offline leg, but overwrites a leg that was changed.',
    see: 'A disk has failed or is missing',
  },
  'activation-refused': {
    says: ['etcd cannot be used', 'LEG may have been changed', 'The log is damaged'],
    remedy:
      'Follow the advice of `status`. If etcd is down, `cluster status` says which machines to bring back.',
    see: 'The mirror does not start',
  },
  'leg-disconnected': {
    remedy: 'Check its server and the network. The mirror reconnects by itself.',
    see: 'A disk has failed or is missing',
  },
  'leg-damaged': {
    remedy: 'Run `mirrorctl check m0 --repair`.',
    see: 'Corruption was found but not repaired',
  },
  'checksums-unwritable': {
    remedy: 'Make their disk writable, free some space there, or move the checksums.',
    see: 'The checksums are unavailable',
  },
  'checksums-unreadable': {
    remedy: 'If their disk works again, run `mirrorctl check m0`. Otherwise move the checksums.',
    see: 'The checksums are unavailable',
  },
  'rollback-unfinished': {
    remedy: 'Repeat the `backup rollback` that `status` prints, or roll back to another backup.',
    see: 'Other messages',
  },
  'checksums-missing': {
    says: ['The disk of the checksums is missing'],
    remedy: 'Remove the cause that `status` names, then run the commands that it prints.',
    see: 'The checksums are unavailable',
  },
  'backups-failed': {
    remedy:
      'Remove the cause that `status` names. If the problem persists, run `mirrorctl set m0 backups=off`, and then turn backups on again.',
    see: 'Checks or backups do not run',
  },
  'backup-job-failed': {
    says: ['A backup has run out of space', 'The backups need attention'],
    remedy:
      'Remove the cause, such as an unmounted disk. The backup is retried within an hour. If backups are damaged, follow the advice of `mirrorctl backup verify /backup/m0`.',
    see: 'Checks or backups do not run',
  },
  'clock-wrong': {
    remedy:
      'Set the clock. If it is correct now but was ahead earlier, the schedules resume after a day.',
    see: 'Checks or backups do not run',
  },
  'check-overdue': {
    remedy: 'Run `mirrorctl check m0`, and choose hours in which the machine is on.',
    see: 'Checks or backups do not run',
  },
  'backup-overdue': {
    remedy:
      'Activate the mirror. If a backup is still running, check that its disk responds, or raise `backup-every`.',
    see: 'Checks or backups do not run',
  },
  'manual-backup-failed': {
    remedy: 'Remove the cause and repeat the backup, or run `mirrorctl acknowledge m0`.',
    see: 'Checks or backups do not run',
  },
  'free-space-differs': {
    says: ['Only free space may differ'],
    remedy: 'There is nothing to do; this is normal for [new disks](legs.md#new-disks).',
    see: 'The mirror is degraded during a resync',
  },
  'legs-differ': {
    remedy:
      'Decide which leg is right, stop all clients, and run `mirrorctl check m0 --repair --from LEG`.',
    see: 'The legs differ',
  },
  'legs-may-differ': {
    remedy: 'Proceed as for `legs-differ`.',
    see: 'The legs differ',
  },
  'leg-held': {
    remedy:
      'Choose which version to keep. If the leg is being replaced and does not work, restore or remove it.',
    see: 'A stale leg is not resynced',
  },
  'copy-missing': {
    remedy:
      'Run `mirrorctl leg add m0 NEW`, or [fail back](remote-legs.md#fail-back). To accept one copy, run `mirrorctl acknowledge m0`.',
    see: 'Other messages',
  },
  'legs-uncompared': {
    remedy:
      'Activate the mirror, and [wait for the comparison](existing-data.md#which-data-is-used). If the comparison was stopped, run `mirrorctl check m0`.',
    see: 'The system was restored from a backup',
  },
  'out-of-sync': {
    says: ['Recovery is paused'],
    remedy: 'Wait. If the resync is paused, run `mirrorctl recovery resume m0`.',
    see: 'The mirror is degraded during a resync',
  },
  'log-lost': {
    remedy: 'Run `mirrorctl log reattach m0`.',
    see: 'The log or the state directory was deleted',
  },
  'file-unreadable': {
    remedy: 'Repair the file that `status` names.',
    see: 'Other messages',
  },
  'bytes-lost': {
    remedy:
      'Restore the affected file. If the bytes are now free space, overwrite them with zeroes.',
    see: 'Some reads fail',
  },
  'bytes-unverified': {
    remedy:
      'Bring back a missing leg if you can. Otherwise verify or restore the files that `status` names, and run `mirrorctl acknowledge m0 --unverified`.',
    see: 'Some blocks may be corrupt',
  },
  'core-log': {
    remedy: 'Run `mirrorctl activate m0 --detach`.',
    see: 'The machine crashed or lost power',
  },
  'copy-planned': {
    says: ['The mirror has crashed'],
    remedy: 'Run `mirrorctl activate m0 --detach`.',
    see: 'The machine crashed or lost power',
  },
  'writes-unconfirmed': {
    remedy: 'Wait.',
    see: 'The mirror is degraded during a resync',
  },
  'file-unreadable-while-active': {
    remedy: 'Repair the file that `status` names.',
    see: 'Other messages',
  },
  'mount-frozen': {
    remedy:
      'No data is lost. Follow the advice of `status` to [thaw it](backups.md#if-a-file-system-stays-frozen).',
    see: 'Other messages',
  },
  'disk-dead': {
    remedy:
      'On the machine that `status` names, stop the programs that use the disk, and unmount it. Then run `mirrorctl detach m0` and `mirrorctl attach m0`. If a unit has failed, `journalctl --unit mirrorctl-run@m0` shows why.',
    see: 'Other messages',
  },
  'swap-on-mirror': {
    remedy:
      'Run `swapoff FILE`, and remove its line from `/etc/fstab`. Put swap space on another disk.',
    see: 'Other messages',
  },
  'etcd-member-dead': {
    remedy:
      'Start etcd on that machine, or replace the member. Until then, do not restart any other machine in [the cluster](cluster.md).',
    see: 'Other messages',
  },
  'etcd-almost-full': {
    remedy:
      'Run the commands that `mirrorctl status m0` names, and check [the compaction](shared-log.md#a-full-database).',
    see: 'Other messages',
  },
  'no-standby': {
    remedy:
      'Run `systemctl start mirrorctl@m0` on the other machine, or install the unit that is missing there. To do without a standby, activate the mirror with `join=exclusive`, and run `mirrorctl acknowledge m0`.',
    see: 'Other messages',
  },
  'certificate-expires': {
    remedy:
      'Run `mirrorctl cluster renew` on that machine. If you run your own etcd, replace the certificate or its CA certificate.',
    see: 'Other messages',
  },
  'blocks-healed': {
    remedy:
      'Run `mirrorctl check m0`, and then `mirrorctl acknowledge m0`. If it happens again, replace the disk.',
    see: 'Corruption was found and repaired',
  },
  'leg-slow': {
    remedy: 'Check its disk or connection, or replace the leg.',
    see: 'A disk is slow or hangs',
  },
  'spare-unusable': {
    remedy:
      'Remove [the cause](changing.md#spares). If the spare was changed and you want it overwritten anyway, run `mirrorctl leg add m0 SPARE --spare` again.',
    see: 'Other messages',
  },
};

/** Wrapped as the formatter of the documents wraps it. */
const PAGE_HEAD = `# Runbook

<!-- Generated by \`npm run docs\` from src/status/problem-words.ts and runbook.ts; do not edit. -->

\`\`\`
$ mirrorctl status m0                              # whether the data is safe, and the next step
$ mirrorctl status m0 --json | jq '.mirrors[].problems'   # the names in the tables below
\`\`\`

This page lists every problem id that \`status\` can report, for use in scripts and alerts. The ids
are grouped by the health that they cause, and each one links to its entry in
[Troubleshooting](troubleshooting.md), which has the full steps.

The first line of \`status\` says what happened, and then gives a verdict on the data. The data is
*safe* if it has two or more copies. Otherwise it has only *one copy*, is *at risk* because no
working leg is sure to have all of it, or is partly *lost*. The verdict is *not known* while, for
example, the daemon does not answer or the legs have not been compared yet.

Prefer the command that \`status\` prints, because it fits your mirror, and repeat until the health is
\`ok\`. \`NEW\` stands for a new file or disk.
`;

const PROBLEMS = PROBLEM_IDS.map((id) => ({ id, health: TABLE[id].health, ...PROBLEM_WORDS[id] }));
const HEADINGS = { failed: 'Failed', degraded: 'Degraded', unknown: 'Unknown', ok: 'Still OK' };
const TABLE_HEAD =
  '| problem, and what `status` says | what it means, and what to do |\n| - | - |\n';

export function formatRunbook(): string {
  const sections = Object.entries(HEADINGS).map(([health, heading]) => {
    const rows = PROBLEMS.filter((problem) => problem.health === health).map(formatRow);
    return `## ${heading}\n\n${TABLE_HEAD}${rows.join('')}`;
  });
  return [PAGE_HEAD, ...sections].join('\n');
}

function formatRow({ id, headline, meaning }: (typeof PROBLEMS)[number]): string {
  const entry = ENTRIES[id];
  if (entry === undefined) throw new Error(`runbook.ts has no entry for the problem ${id}`);
  const quotes = [headline, ...(entry.says ?? [])].map((text) => `"${text}."`).join(' ');
  const advice = meaning === undefined ? entry.remedy : `${meaning} ${entry.remedy}`;
  const anchor = entry.see.toLowerCase().replaceAll(' ', '-');
  const link = `[${entry.see}](troubleshooting.md#${anchor})`;
  return `| \`${id}\`: ${quotes} | ${advice} See ${link}. |\n`;
}
