/** All commands by task, in the order of the help. Only the module that runs is loaded. */
import type { Command, CommandEntry } from './command.ts';

const leg = commandsIn(() => import('./commands/leg.ts'));
const cluster = commandsIn(() => import('./commands/cluster.ts'));
const recovery = commandsIn(() => import('./commands/recovery.ts'));
const backup = commandsIn(() => import('./commands/backup.ts'));
const backupMount = commandsIn(() => import('./commands/backup-mount.ts'));

export const COMMANDS: readonly CommandEntry[] = [
  {
    ...entry('overview', 'List mirrors and next steps', () => import('./commands/overview.ts')),
    task: 'Observe a mirror',
    hidden: true,
  },
  ...task('Define a mirror', [
    entry('create', 'Define a mirror', () => import('./commands/create.ts')),
    entry(
      'import',
      'Define a mirror from its legs, from etcd, or from LVM',
      () => import('./commands/import.ts'),
    ),
    entry('set', 'Show or change the settings of a mirror', () => import('./commands/set.ts')),
    entry('convert', 'Move the log into etcd, or out of it', () => import('./commands/convert.ts')),
    entry('scan', 'List disks and images, and legs on them', () => import('./commands/scan.ts')),
    entry('remove', 'Remove a mirror, but not its legs', () => import('./commands/remove.ts'), [
      'destroy',
    ]),
  ]),
  ...task('Use a mirror', [
    entry(
      'activate',
      'Activate a mirror and serve it over NBD',
      () => import('./commands/activate.ts'),
      ['up', 'start'],
    ),
    entry('deactivate', 'Deactivate a mirror', () => import('./commands/deactivate.ts'), [
      'down',
      'stop',
    ]),
    entry(
      'attach',
      'Provide a mirror as a block device, and mount it',
      () => import('./commands/attach.ts'),
    ),
    entry('detach', 'Undo attach', () => import('./commands/detach.ts')),
    entry('move', 'Hand a mirror over to a standby', () => import('./commands/move.ts')),
    entry('wait', 'Wait for a mirror to reach a state', () => import('./commands/wait.ts')),
  ]),
  ...task('Observe a mirror', [
    entry('status', 'Show the status of mirrors', () => import('./commands/status.ts')),
    entry('list', 'List mirrors', () => import('./commands/list.ts')),
    entry(
      'show',
      'Show the status, definition and files of a mirror',
      () => import('./commands/show.ts'),
    ),
    entry('tui', 'Open the dashboard', () => import('./commands/tui.ts')),
    entry('top', 'Show charts of a mirror', () => import('./commands/top.ts')),
    entry('events', 'Show the event log of a mirror', () => import('./commands/events.ts')),
    entry('report', 'Write an incident or bug report', () => import('./commands/report.ts')),
    entry(
      'acknowledge',
      'Remove the incidents from the status',
      () => import('./commands/acknowledge.ts'),
    ),
    entry('regions', 'List the states of regions', () => import('./commands/regions.ts')),
    entry('why', 'Explain the state of a region', () => import('./commands/why.ts')),
    entry(
      'table',
      'Print the device-mapper table of a mirror',
      () => import('./commands/table.ts'),
    ),
  ]),
  ...task('Change the legs or the size', [
    entry('leg add', 'Add a leg', leg('legAdd')),
    entry('leg remove', 'Remove a leg', leg('legRemove')),
    entry('leg replace', 'Replace a leg', leg('legReplace')),
    entry('leg fail', 'Take a leg offline', leg('legFail')),
    entry('leg clear', 'Bring a leg back online', leg('legClear')),
    entry('leg set', 'Set the primary or the preferred leg', leg('legSet')),
    entry(
      'leg serve',
      'Serve a file or disk as a leg for another host',
      () => import('./commands/leg-serve.ts'),
    ),
    entry('resize', 'Resize a mirror', () => import('./commands/resize.ts')),
  ]),
  ...task('Check and recover the data', [
    entry(
      'check',
      'Compare the legs, and repair differences',
      () => import('./commands/check.ts'),
      ['scrub'],
    ),
    entry('recovery pause', 'Pause recovery', recovery('recoveryPause')),
    entry('recovery resume', 'Resume recovery', recovery('recoveryResume')),
    entry('recovery throttle', 'Limit the speed of recovery', recovery('recoveryThrottle')),
    entry('recovery skip', 'Give up bytes that no leg can read', recovery('recoverySkip')),
  ]),
  ...task('Back up a mirror', [
    entry(
      'backup create',
      'Back up a running mirror to a directory',
      () => import('./commands/backup-create.ts'),
    ),
    entry('backup list', 'List the backups of a mirror', backup('backupList')),
    entry('backup verify', 'Check backups for damage', backup('backupVerify')),
    entry('backup prune', 'Remove old backups', () => import('./commands/backup-prune.ts')),
    entry('backup mount', 'Show the files of a backup', backupMount('backupMount')),
    entry('backup umount', 'Unmount a backup', backupMount('backupUmount')),
    entry(
      'backup restore',
      'Write a backup to a file or disk',
      () => import('./commands/backup-restore.ts'),
    ),
    entry(
      'backup rollback',
      'Return a mirror to a backup',
      () => import('./commands/backup-rollback.ts'),
    ),
  ]),
  ...task('Set up several machines', [
    entry('cluster init', 'Make the keys of a new cluster', cluster('clusterInit')),
    entry('cluster join', 'Set up etcd and the legs on this machine', cluster('clusterJoin')),
    entry(
      'cluster enable',
      'Let this machine serve a mirror, or stand by',
      cluster('clusterEnable'),
    ),
    entry(
      'cluster status',
      'Show the machines, and which failures they survive',
      () => import('./commands/cluster-status.ts'),
    ),
    entry(
      'cluster grow',
      'Grow the legs of this machine, and their mirror',
      cluster('clusterGrow'),
    ),
    entry('cluster add', 'Add a machine', cluster('clusterAdd')),
    entry('cluster remove', 'Remove a machine', cluster('clusterRemove')),
    {
      ...entry(
        'cluster away',
        'Tell the others that this machine shuts down',
        () => import('./commands/cluster-away.ts'),
      ),
      hidden: true,
    },
    entry('cluster replace', 'Replace a dead machine', cluster('clusterReplace')),
    entry('cluster renew', 'Renew the certificate of this machine', cluster('clusterRenew')),
  ]),
  ...task('Examine a dirty log', [
    entry('log dump', 'Print the contents of a dirty log', () => import('./commands/log-dump.ts')),
    entry('log verify', 'Check a dirty log for damage', () => import('./commands/log-verify.ts')),
    entry('log diff', 'Compare two dirty logs', () => import('./commands/log-diff.ts')),
    entry(
      'log history',
      'List the recorded states of a dirty log',
      () => import('./commands/log-history.ts'),
    ),
    entry(
      'log explain',
      'Explain a dirty log byte by byte',
      () => import('./commands/log-explain.ts'),
    ),
    entry(
      'log carve',
      'Search a disk image for dirty logs',
      () => import('./commands/log-carve.ts'),
    ),
  ]),
  ...task('Repair a dirty log', [
    entry('log repair', 'Repair a damaged dirty log', () => import('./commands/log-repair.ts')),
    entry(
      'log edit',
      'Mark regions in a dirty log as dirty or clean',
      () => import('./commands/log-edit.ts'),
    ),
    entry(
      'log rebuild',
      'Create a dirty log by comparing legs',
      () => import('./commands/log-rebuild.ts'),
    ),
    entry(
      'log restore',
      'Restore a dirty log from a dump',
      () => import('./commands/log-restore.ts'),
    ),
    entry(
      'log reattach',
      'Resume using a dirty log that failed',
      () => import('./commands/log-reattach.ts'),
    ),
  ]),
  ...task('Try mirrorctl, and get help', [
    entry('demo', 'Demonstrate a mirror on temporary files', () => import('./commands/demo.ts')),
    entry('sim', 'Simulate faults and crashes of a mirror', () => import('./commands/sim.ts')),
    entry(
      'log damage',
      'Create a damaged copy of a dirty log, for training',
      () => import('./commands/log-damage.ts'),
    ),
    entry(
      'completion',
      'Print a completion script for a shell',
      () => import('./commands/completion.ts'),
    ),
    entry('help', 'Show help for a command', () => import('./commands/help.ts')),
  ]),
];

type EntryOfTask = Omit<CommandEntry, 'task'>;

function task(title: string, entries: readonly EntryOfTask[]): CommandEntry[] {
  return entries.map((one) => ({ ...one, task: title }));
}

function entry(
  name: string,
  summary: string,
  load: CommandEntry['load'],
  aliases: readonly string[] = [],
): EntryOfTask {
  return { name, aliases, summary, load };
}

/** For a module that exports several commands, each under its own name. */
function commandsIn<Name extends string>(
  load: () => Promise<Record<Name, Command>>,
): (name: Name) => CommandEntry['load'] {
  return (name) => async () => ({ command: (await load())[name] });
}
