/**
 * `mirrorctl attach NAME`: provides a mirror as a block device, and mounts it.
 *
 *   activate ─▶ start the attacher ─▶ mount      each step only if it is not done yet
 *
 * The attacher is this command in a child process that outlives it; see attach/attacher.ts.
 */
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { devicePath, keepAttached, kernelName } from '../../attach/attacher.ts';
import { checkDriver, findKernelDevice } from '../../attach/kernel-device.ts';
import type { DaemonParent } from '../../daemon/process/background-process.ts';
import { findParent, startDaemon } from '../../daemon/process/background-process.ts';
import type { ExitCode } from '../../errors.ts';
import { EXIT, MirrorError } from '../../errors.ts';
import { printable } from '../../printable.ts';
import { readAttachment, removeAttachment, writeAttachment } from '../../state/attachment-file.ts';
import { readDefinition } from '../../state/definition-file.ts';
import { findDaemon } from '../../state/mirror-lock.ts';
import type { StatePaths } from '../../state/paths.ts';
import { fuseDiskPath } from '../../state/paths.ts';
import { findMountPoint } from '../../storage/open/device-holders.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import type { Flags } from '../args/parse-arguments.ts';
import { commonWords, runCommand, runMount } from '../attach/run-step.ts';
import type { Command, CommandEntry } from '../command.ts';
import type { Environment } from '../environment.ts';
import { formatAttached } from '../output/format-status.ts';

export const command: Command = {
  args: [MIRROR],
  flags: {
    mount: {
      value: 'required',
      metavar: 'DIR',
      completes: 'directory',
      help: 'mount the file system of the mirror on DIR',
    },
  },
  changes: true,
  losesData: true,
  examples: [
    { words: 'mirrorctl attach m0', does: 'provide m0 as /dev/mirrorctl/m0' },
    { words: 'mirrorctl attach m0 --mount /srv', does: 'mount the file system of m0, too' },
  ],
  notes: [
    'Activates the mirror if it is not active. While it is deactivated, restarted or upgraded, or after a crash, programs that use the device wait, up to a day, and see no error.',
    "Needs root and the kernel's nbd driver. Otherwise nbdfuse provides a file instead of a block device; `fuse2fs` mounts a file system in it without root, `mount -o loop` with root.",
    'The legs, the log, the state directory, swap space and mirrorctl itself must not be on the device. Its size does not follow `resize`: detach and attach the mirror.',
  ],

  async run(environment, input, flags, table) {
    const paths = statePathsFor(environment, flags);
    const name = input.one('NAME');
    const parent = findParent(paths, name, 'attach');
    if (parent !== null) return await runAttacher(paths, name, parent);
    readDefinition(paths, name);
    const obstacle = findObstacle();
    const directory = flags.value('mount');
    const plan: Plan = {
      mirror: name,
      activates: findDaemon(paths, name) === null,
      device: obstacle === null ? devicePath(name) : fuseDiskPath(paths, name),
      mountPoint: directory === null ? null : path.resolve(environment.cwd, directory),
    };
    checkMount(plan, obstacle);
    const dryRun = flags.has('dry-run');
    if (!dryRun) {
      const code = await attach(environment, paths, plan, flags, table);
      if (code !== EXIT.ok) return code;
    }
    if (flags.has('json')) {
      environment.print(`${JSON.stringify({ ...plan, dryRun })}\n`);
      return EXIT.ok;
    }
    if (obstacle !== null) {
      const note = `${obstacle}, so nbdfuse provides a file instead of a block device`;
      environment.printError(
        `${name}: ${note}; \`mount -o loop\` (root) or \`fuse2fs\` mounts it\n`,
      );
    }
    environment.print(`${formatPlan(plan, dryRun)}\n`);
    return EXIT.ok;
  },
};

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

interface Plan {
  readonly mirror: string;
  readonly activates: boolean;
  readonly device: string;
  readonly mountPoint: string | null;
}

/** Why the mirror cannot be a block device, as a phrase; null: it can. */
function findObstacle(): string | null {
  // Does nothing if the driver is loaded or missing, or without root.
  spawnSync('modprobe', ['--quiet', 'nbd']);
  return checkDriver();
}

function checkMount({ mirror, device, mountPoint }: Plan, obstacle: string | null): void {
  if (mountPoint === null) return;
  if (obstacle !== null) {
    const hint = `mirrorctl attach ${mirror}, then mount ${device} with fuse2fs or, as root, mount -o loop`;
    throw new MirrorError('NOT_PERMITTED', `cannot mount ${mirror}: ${obstacle}`, {}, hint);
  }
  const mounted = findMountPoint(device);
  if (mounted === null || mounted === mountPoint) return;
  const message = `${mirror} is already mounted on ${mounted}`;
  throw new MirrorError('MIRROR_BUSY', message, { mirror, mounted }, `umount ${mounted}`);
}

/** Returns the exit code of `activate`, which has reported its error. */
async function attach(
  environment: Environment,
  paths: StatePaths,
  { mirror, activates, device, mountPoint }: Plan,
  flags: Flags,
  table: readonly CommandEntry[],
): Promise<ExitCode> {
  const words = [mirror, ...commonWords(flags)];
  const before = readAttachment(paths, mirror);
  if (before === null) refuseForeignDevice(mirror);
  if (activates) {
    const code = await runCommand(environment, table, ['activate', '--detach', ...words]);
    if (code !== EXIT.ok) return code;
  }
  const done = { device, mountPoint: null, ...before, activated: activates || !!before?.activated };
  writeAttachment(paths, mirror, done);
  try {
    // If the attacher was killed, a new one takes the device over.
    if (findDaemon(paths, mirror, 'attach') === null) {
      await startDaemon(environment, paths, mirror, 'attach', ['attach', ...words]);
    }
  } catch (error) {
    if (before === null) removeAttachment(paths, mirror);
    throw error;
  }
  if (mountPoint !== null && findMountPoint(device) === null) {
    const hint = `if it has no file system yet: mkfs.ext4 ${device}`;
    await runMount(hint, 'mount', device, mountPoint);
    writeAttachment(paths, mirror, { ...done, mountPoint });
  }
  return EXIT.ok;
}

/** The kernel would not notice that the device gets a connection to another mirror. */
function refuseForeignDevice(name: string): void {
  if (findKernelDevice(kernelName(name)) === null) return;
  const message = `${devicePath(name)} belongs to a mirror in another state directory`;
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, 'detach that mirror first');
}

function formatPlan({ mirror, activates, device, mountPoint }: Plan, dryRun: boolean): string {
  const where = printable(formatAttached({ device, mountPoint }));
  if (!dryRun) return `${mirror} is attached as ${where}`;
  return `would ${activates ? 'activate and ' : ''}attach ${mirror} as ${where}`;
}
