/**
 * `mirrorctl attach NAME`: provides a mirror as a block device, and mounts it. The attacher is this
 * command in a child process that outlives it.
 */

import { EXIT, type ExitCode } from '../../core/errors.ts';
import { printable, quoted } from '../../core/printable.ts';
import { keepAttached } from '../../daemon/attach/attacher.ts';
import { type DaemonParent, findParent } from '../../daemon/process/background-process.ts';
import { findMountPoint } from '../../io/open/device-holders.ts';
import { restartAsIoFlusher } from '../../io/syscalls/io-flusher.ts';
import { type PlannedAttachment, prepareToFollow } from '../../mirror/attach-and-detach.ts';
import { followMirror } from '../../mirror/follow-mirror.ts';
import type { Mirror } from '../../mirror/mirror.ts';
import { lockMirror } from '../../state-dir/mirror-lock.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { formatAttached } from '../../status/format-peers.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { mirrorFor } from '../args/find-mirror.ts';
import { type Flags, refuseTogether } from '../args/parse-arguments.ts';
import type { Command } from '../command.ts';
import type { Environment } from '../environment.ts';
import { announceStandby } from '../output/announce-serving.ts';
import { printAnswer, printNotes } from '../output/print-answer.ts';
import { confirmLoss, foreseeLoss } from '../prompts/confirm-loss.ts';

export const command: Command = {
  args: [MIRROR],
  flags: {
    mount: {
      metavar: 'DIR',
      completes: 'directory',
      help: 'mount the file system of the mirror on DIR',
    },
    'when-active': {
      help: 'if an activation waits, such as a standby: return now, and attach the mirror when it is served; with a log in etcd, start --follow in the background',
    },
    follow: {
      help: 'with a log in etcd: until Ctrl-C, provide the disk and start the units of the setting run whenever this machine has the mirror',
    },
  },
  changes: true,
  losesData: true,
  dashboard: {
    label: 'Attach and mount',
    usual: ['--mount'],
    never: ['--follow'],
    offers: ({ attached }) => [!attached?.mountPoint && { rank: 'often' }],
  },
  examples: [
    { words: 'mirrorctl attach m0', does: 'provide m0 as /dev/mirrorctl/m0' },
    { words: 'mirrorctl attach m0 --mount /srv', does: 'mount the file system of m0, too' },
  ],
  notes: [
    'Activates the mirror if it is not active. While it is deactivated, restarted or upgraded, or after a crash, programs that use the device wait, up to a day, and see no error.',
    "Needs root and the kernel's nbd driver. Otherwise nbdfuse provides a file instead of a block device; `fuse2fs` mounts a file system in it without root, `mount -o loop` with root.",
    'The legs, the log, the state directory, swap space and mirrorctl itself must not be on the device. A block device follows `resize`; the file that is provided without root must be detached and attached again.',
  ],

  async run(environment, input, flags) {
    refuseTogether(flags, 'mount', 'when-active');
    refuseTogether(flags, 'follow', 'mount', 'when-active', 'dry-run');
    const mirror = mirrorFor(environment, flags, input.one('NAME'));
    const { paths, name } = mirror;
    const parent = findParent(paths, name, 'attach');
    if (flags.has('follow')) return await follow(environment, mirror, parent);
    if (parent !== null) return await runAttacher(paths, name, parent);
    const planned = await mirror.prepareAttachment({
      directory: flags.value('mount'),
      confirmed: flags.has('yes'),
      whenActive: flags.has('when-active'),
    });
    const { activation, device, mountPoint, obstacle, isDeferred: deferred } = planned;
    const loss = activation?.loss ?? null;
    const dryRun = flags.has('dry-run');
    if (dryRun) foreseeLoss(environment, loss);
    if (!dryRun) {
      if (loss !== null && !flags.has('yes')) printNotes(environment, activation?.notes ?? []);
      await confirmLoss(environment, flags, loss);
      await planned.apply((notes) => printNotes(environment, notes));
    } else if (loss !== null) printNotes(environment, [loss], name);
    explainFile(environment, flags, name, obstacle);
    const activates = activation !== null;
    const document = { mirror: name, activates, device, mountPoint, deferred, dryRun };
    printAnswer(environment, flags, document, [formatPlan(name, planned, dryRun)]);
    if (!dryRun) adviseOnMount(environment, flags, name, planned);
    return EXIT.ok;
  },
};

function explainFile(
  environment: Environment,
  flags: Flags,
  name: string,
  obstacle: string | null,
): void {
  if (obstacle !== null && !flags.has('json')) {
    const note = `${obstacle}, so nbdfuse provides a file instead of a block device`;
    printNotes(environment, [`${note}; \`mount -o loop\` (root) or \`fuse2fs\` mounts it`], name);
  }
}

/** Only for a person: a service attaches the mirror at each boot. */
function adviseOnMount(
  environment: Environment,
  flags: Flags,
  name: string,
  { device, obstacle, isDeferred }: PlannedAttachment,
): void {
  if (!environment.canAsk || flags.has('json') || isDeferred) return;
  if (findMountPoint(device) !== null) return;
  const mountFile = `${environment.uid === 0 ? 'mount -o loop' : 'fuse2fs'} ${quoted(device)}`;
  printNotes(environment, [
    `only if it holds no data yet: mkfs.ext4 ${quoted(device)}`,
    `to mount it: ${obstacle === null ? `mirrorctl attach ${name} --mount` : mountFile} DIR`,
  ]);
}

async function follow(
  environment: Environment,
  mirror: Mirror,
  parent: DaemonParent | null,
): Promise<ExitCode> {
  const { paths, name } = mirror;
  if (parent === null) {
    prepareToFollow(mirror);
    if (environment.uid === 0) restartAsIoFlusher();
  }
  const lock = parent?.lock ?? lockMirror(paths, name, 'attach');
  parent?.reportServing({ exports: [], notes: [] });
  announceStandby(environment);
  try {
    await followMirror(mirror, (text) => printNotes(environment, [text], name));
    return EXIT.ok;
  } finally {
    lock.release();
  }
}

async function runAttacher(
  paths: StatePaths,
  name: string,
  parent: DaemonParent,
): Promise<ExitCode> {
  try {
    await keepAttached(paths, name, parent);
    return EXIT.ok;
  } catch (error) {
    parent.reportFailure(error);
    throw error;
  } finally {
    parent.lock.release();
  }
}

function formatPlan(name: string, planned: PlannedAttachment, dryRun: boolean): string {
  const where = printable(formatAttached(planned));
  if (planned.isDeferred) {
    return `${name} ${dryRun ? 'would' : 'will'} be attached as ${where} when it is active`;
  }
  if (!dryRun) return `${name} is attached as ${where}`;
  return `would ${planned.activation === null ? '' : 'activate and '}attach ${name} as ${where}`;
}
