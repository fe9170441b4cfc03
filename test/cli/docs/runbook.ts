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
}

const MEND_FILE =
  'Correct the named file. `mirrorctl set m0 --reset` replaces damaged settings, and `mirrorctl check m0` a damaged report.';

export const ENTRIES: Readonly<Record<string, Entry>> = {
  'daemon-silent': {
    says: ['etcd cannot be used'],
    remedy:
      'Wait if it is starting or stopping, and bring etcd back if it waits for that; otherwise send the signal that `status` names. If legs were deleted, first copy them from `/proc/PID/fd`.',
  },
  'remote-daemon-silent': { remedy: 'Run `mirrorctl status m0` on that machine.' },
  'requests-wait': {
    remedy: 'Bring back what `status` names; see [Failures](shared-log.md#failures).',
  },
  reloading: { remedy: 'Wait.' },
  'no-usable-copy': {
    remedy:
      'Bring back the leg that `status` names. If it is lost for good, deactivate the mirror; `mirrorctl activate m0 --source LEG --detach` continues with the older data of another leg. If no leg is left, `mirrorctl backup rollback m0` [returns to the last backup](backups.md#if-all-disks-are-lost).',
  },
  'state-file-unwritable': {
    remedy:
      'Make the state directory writable, or free space there. See [a broken system disk](failures.md#a-broken-system-disk).',
  },
  'state-file-unreadable': {
    remedy:
      'If it is damaged, name the right leg: `mirrorctl activate m0 --source LEG --detach`. If a later version has written it, upgrade mirrorctl.',
  },
  'device-stalled': {
    says: ['LEG is away, and requests wait'],
    remedy:
      'If its disk is away, [plug it in](changing.md#a-cable-was-loose). Otherwise check its disk and whether its file system is frozen, or its server and the network. For a remote leg, `mirrorctl set m0 wait-for-last-leg=off` lets [requests fail instead](failures.md#wait-for-the-last-complete-leg).',
  },
  'log-failed': {
    remedy: 'Make the log writable, then run `mirrorctl log reattach m0`.',
  },
  'writes-blocked': {
    remedy:
      'Run `mirrorctl leg clear m0 LEG` if the leg works again, or else `mirrorctl leg replace m0 LEG NEW`.',
  },
  'requests-late': {
    says: ['Requests wait for the log'],
    remedy:
      'A disk may only be waking up. If the wait lasts or repeats, check the disk or the connection; see [the time limits](failures.md#slow-or-missing-legs).',
  },
  'legs-full': { remedy: 'Free space, then run `mirrorctl recovery resume m0`.' },
  'bytes-unreadable': {
    remedy:
      'Bring back an offline or failed leg, or write the bytes from a backup and run a check. `mirrorctl recovery skip m0` [gives them up](repairing.md#bad-sectors), or with `--from` takes them from a leg that is behind.',
  },
  'legs-deleted': {
    says: ['A needed copy was deleted'],
    remedy:
      '**Keep the mirror active.** Run `mirrorctl leg replace m0 LEG NEW`, then `mirrorctl wait m0 --until in-sync`. If a corrupt leg is left, run `mirrorctl check m0 --repair` first. If the deleted leg is stale or differs, copy its file from `/proc/PID/fd` before you remove it. From a read-only mirror, copy the data with `nbdcopy`.',
  },
  'leg-failed': {
    says: ['LEG is gone', 'LEG is away', 'LEG is offline', 'LEG is full', 'LEG has shrunk'],
    remedy:
      'For a disk that is dead or too small, run `mirrorctl leg replace m0 LEG NEW`. One that is away [returns by itself](changing.md#a-cable-was-loose) when it is plugged in. Otherwise remove the cause, such as a stopped leg server or [a mount](legs.md#if-a-leg-is-mounted); then `mirrorctl leg clear m0 LEG` brings back an offline leg, and `mirrorctl recovery resume m0` retries after errors.',
  },
  'leg-unusable': {
    says: ['LEG has shrunk', 'LEG was changed from outside'],
    remedy:
      'Put the leg back, or run `mirrorctl leg replace m0 LEG NEW`. `mirrorctl leg clear m0 LEG` brings back an offline leg, and overwrites a changed one.',
  },
  'activation-refused': {
    says: ['etcd cannot be used', 'LEG may have been changed', 'The log is damaged'],
    remedy:
      'Follow the advice of `status`; see [the causes](failures.md#at-an-activation). For etcd, `cluster status` says which machines to bring back.',
  },
  'leg-disconnected': {
    remedy: 'Check its server and the network. The mirror reconnects by itself.',
  },
  'leg-damaged': {
    remedy: 'Run `mirrorctl check m0 --repair`.',
  },
  'checksums-unwritable': {
    remedy:
      'Make the state directory writable, free space there, or [move the checksums](repairing.md#keep-the-checksums-on-another-disk).',
  },
  'checksums-unreadable': {
    remedy:
      'If their disk works again, run `mirrorctl check m0`. Otherwise [move the checksums](repairing.md#keep-the-checksums-on-another-disk).',
  },
  'rollback-unfinished': {
    remedy: 'Repeat the `backup rollback` that `status` prints, or roll back to another backup.',
  },
  'checksums-missing': {
    says: ['The disk of the checksums is missing'],
    remedy: 'Remove the cause that `status` names, then run the commands that it prints.',
  },
  'backups-failed': {
    remedy:
      'Remove the cause that `status` names. If the problem stays, run `mirrorctl set m0 backups=off`, and switch them on again.',
  },
  'backup-job-failed': {
    says: ['A backup has run out of space', 'The backups need attention'],
    remedy:
      'Remove the cause, such as an unmounted disk. The job is repeated within an hour. After damage, follow `mirrorctl backup verify /backup/m0`.',
  },
  'clock-wrong': {
    remedy:
      'Set the clock. If it is right, and [was ahead before](failures.md#a-wrong-clock), the schedules go on after a day.',
  },
  'check-overdue': {
    remedy: 'Run `mirrorctl check m0`, and choose hours in which the machine is on.',
  },
  'backup-overdue': {
    remedy:
      'Activate the mirror. If a job is still running, check that its disk answers, or raise `backup-every`.',
  },
  'manual-backup-failed': {
    remedy: 'Remove the cause and repeat the job, or run `mirrorctl acknowledge m0`.',
  },
  'free-space-differs': {
    says: ['Only free space may differ'],
    remedy: 'Nothing; see [New disks](legs.md#new-disks).',
  },
  'legs-differ': {
    remedy:
      '[Decide which leg is right](repairing.md#two-versions), then run `mirrorctl check m0 --repair --from LEG`.',
  },
  'legs-may-differ': { remedy: 'Proceed as for `legs-differ`.' },
  'leg-held': {
    remedy:
      '[Keep one of the two versions](repairing.md#held-legs). If it is being replaced and does not work, restore or remove it.',
  },
  'copy-missing': {
    remedy:
      'Run `mirrorctl leg add m0 NEW`, or [fail back](remote-legs.md#fail-back). To accept one copy, run `mirrorctl acknowledge m0`.',
  },
  'legs-uncompared': {
    remedy:
      'Activate the mirror, and [wait for the comparison](existing-data.md#which-data-is-used). If it was stopped, run `mirrorctl check m0`.',
  },
  'out-of-sync': {
    says: ['Recovery is paused'],
    remedy:
      'Wait. If recovery is paused, run `mirrorctl recovery resume m0`. A read-only mirror must be activated again with `--read-write`.',
  },
  'log-lost': {
    remedy: 'Run `mirrorctl log reattach m0`.',
  },
  'file-unreadable': { remedy: MEND_FILE },
  'bytes-lost': {
    remedy:
      'Write them through the mirror, for example by restoring [the affected file](repairing.md#which-file-is-affected). If they are free space now, [write zeroes there](repairing.md#bad-sectors).',
  },
  'bytes-unverified': {
    remedy:
      'Bring back a missing leg if you can. Otherwise [verify or restore the files](repairing.md#unverified-blocks) that `status` names, and run `mirrorctl acknowledge m0 --unverified`.',
  },
  'core-log': { remedy: 'Run `mirrorctl activate m0 --detach`.' },
  'copy-planned': {
    says: ['The mirror has crashed'],
    remedy: 'Run `mirrorctl activate m0 --detach`.',
  },
  'writes-unconfirmed': { remedy: 'Wait.' },
  'file-unreadable-while-active': { remedy: 'Proceed as for `file-unreadable`.' },
  'mount-frozen': {
    remedy:
      'No data is lost. Follow the advice of `status`; see [If a file system stays frozen](backups.md#if-a-file-system-stays-frozen).',
  },
  'disk-dead': {
    remedy:
      'On the machine that `status` names, stop the programs that use the disk and unmount it. Then run `mirrorctl detach m0` and `mirrorctl attach m0`. For a unit, remove the cause that `journalctl --unit mirrorctl-run@m0` shows.',
  },
  'swap-on-mirror': {
    remedy:
      'Run `swapoff FILE`, and remove its line from `/etc/fstab`. Put swap space on another disk.',
  },
  'etcd-member-dead': {
    remedy:
      'Start etcd on that machine, or replace the member. Until then, restart no other machine of [the cluster](cluster.md).',
  },
  'etcd-almost-full': {
    remedy:
      'Run the commands that `mirrorctl status m0` names, and check [the compaction](shared-log.md#a-full-database).',
  },
  'no-standby': {
    remedy:
      'Run `systemctl start mirrorctl@m0` on the other machine, or install there the unit that it lacks. To do without one, activate the mirror with `join=exclusive`, and run `mirrorctl acknowledge m0`.',
  },
  'certificate-expires': {
    remedy:
      'Run `mirrorctl cluster renew` on that machine. With your own etcd, replace the files of the certificate or of its authority.',
  },
  'blocks-healed': {
    remedy: 'If it happens again, run `mirrorctl leg replace m0 LEG NEW`.',
  },
  'leg-slow': {
    remedy: 'Check its disk or connection, or replace it.',
  },
  'spare-unusable': {
    remedy:
      'Remove [the cause](changing.md#spares). If a changed spare may be overwritten, run `mirrorctl leg add m0 SPARE --spare` again.',
  },
};

/** Wrapped as the formatter of the documents wraps it. */
const PAGE_HEAD = `# Runbook

<!-- Generated by \`npm run docs\` from src/status/problem-words.ts and runbook.ts; do not edit. -->

\`\`\`
$ mirrorctl status m0                              # whether the data is safe, and the next step
$ mirrorctl status m0 --json | jq '.mirrors[].problems'   # the names in the tables below
\`\`\`

The first line says what has happened, and then whether the data is *safe* in two or more copies,
has only *one copy*, is *at risk* because no working leg is sure to have all of it, or is partly
*lost*. That is *not known* while, for example, the daemon is silent or the legs are not compared.

Prefer the command that \`status\` prints, which fits your mirror, and repeat until the health is
\`ok\`. Each problem stands under the health that it causes. \`NEW\` is a new file or disk.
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
  return `| \`${id}\`: ${quotes} | ${advice} |\n`;
}
