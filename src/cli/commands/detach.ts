/**
 * `mirrorctl detach NAME`: undoes what `attach` has done, in the opposite order.
 *
 *   unmount ─▶ disconnect the device ─▶ the attacher ends ─▶ deactivate
 *
 * Programs cannot be stopped while they wait for a mirror that is not active. So then the device is
 * disconnected first, which lets their requests fail.
 */

import { rmSync } from 'node:fs';
import { kernelName } from '../../attach/attacher.ts';
import { disconnectKernelDevice, findKernelDevice } from '../../attach/kernel-device.ts';
import { formatClients } from '../../control/format-clients.ts';
import type { ExitCode } from '../../errors.ts';
import { EXIT, MirrorError } from '../../errors.ts';
import { ANSWER_MS_MAX } from '../../mirror/daemon-connection.ts';
import { Mirror } from '../../mirror/mirror.ts';
import type { Attachment } from '../../state/attachment-file.ts';
import { readAttachment, removeAttachment } from '../../state/attachment-file.ts';
import { findDaemon } from '../../state/mirror-lock.ts';
import type { StatePaths } from '../../state/paths.ts';
import { fuseDiskPath } from '../../state/paths.ts';
import { describeHolder, findMountPoint } from '../../storage/open/device-holders.ts';
import { identityOf, statOf } from '../../storage/open/device-identity.ts';
import { MIRROR } from '../args/common-arguments.ts';
import { statePathsFor } from '../args/find-mirror.ts';
import type { Flags } from '../args/parse-arguments.ts';
import { commonWords, runCommand, runMount } from '../attach/run-step.ts';
import type { Command, CommandEntry } from '../command.ts';
import type { Environment } from '../environment.ts';
import { confirmLoss } from '../environment.ts';

/** The attacher checks every second whether its device is still connected. */
const ATTACHER_MS_MAX = 10_000;
/** The daemon notices immediately that the device has closed its connection. */
const CLIENTS_MS_MAX = 2000;
const CHECK_EVERY_MS = 20;

export const command: Command = {
  args: [MIRROR],
  flags: {},
  changes: true,
  losesData: true,
  examples: [{ words: 'mirrorctl detach m0', does: 'unmount m0 and remove its block device' }],
  notes: [
    'Unmounts only what `attach --mount` has mounted, and deactivates the mirror only if `attach` has activated it and no other client uses it. Fails if a program uses the device.',
    'If the mirror is not active, requests that wait for it fail, so the command asks for confirmation.',
  ],
  exitCodes: { [EXIT.engineUnavailable]: 'the mirror is not attached' },

  async run(environment, input, flags, table) {
    const paths = statePathsFor(environment, flags);
    const name = input.one('NAME');
    const attachment = findAttachment(paths, name);
    if (attachment === null) {
      throw new MirrorError('NOT_ATTACHED', `${name} is not attached`, { mirror: name });
    }
    const dryRun = flags.has('dry-run');
    const isActive = findDaemon(paths, name) !== null;
    const { device, activated } = attachment;
    const loss = isActive
      ? null
      : `${name} is not active, so data that programs have written to ${device} may be lost`;
    if (!dryRun) {
      await confirmLoss(environment, flags, loss);
      await detach(environment, paths, name, attachment, isActive);
    } else if (loss !== null) {
      environment.printError(`${loss}\n`);
    }
    environment.print(
      flags.has('json')
        ? `${JSON.stringify({ mirror: name, ...attachment, dryRun })}\n`
        : `${dryRun ? 'would detach' : 'detached'} ${name} from ${device}\n`,
    );
    if (dryRun || !activated || !isActive) return EXIT.ok;
    return await deactivate(environment, paths, name, flags, table);
  },
};

/** The mount point is null also if the administrator has unmounted it. */
function findAttachment(paths: StatePaths, name: string): Attachment | null {
  const attachment = readAttachment(paths, name);
  if (attachment === null) return null;
  const { device, mountPoint } = attachment;
  return { ...attachment, mountPoint: findMountPoint(device) === mountPoint ? mountPoint : null };
}

async function detach(
  environment: Environment,
  paths: StatePaths,
  name: string,
  attachment: Attachment,
  isActive: boolean,
): Promise<void> {
  const { device, mountPoint } = attachment;
  const unmount = async () => {
    if (mountPoint !== null) await runMount('end the programs that use it', 'umount', mountPoint);
  };
  if (isActive) await unmount();
  await disconnect(paths, name, device, isActive);
  if (!isActive) await unmount();
  for (let waited = 0; waited < ATTACHER_MS_MAX; waited += CHECK_EVERY_MS) {
    if (findDaemon(paths, name, 'attach') === null) break;
    await environment.sleep(CHECK_EVERY_MS);
  }
  rmSync(device, { force: true });
  removeAttachment(paths, name);
}

/** Throws MIRROR_BUSY if a program uses the device, unless its requests only wait for the mirror. */
async function disconnect(
  paths: StatePaths,
  name: string,
  device: string,
  isActive: boolean,
): Promise<void> {
  const stat = statOf(device);
  if (device === fuseDiskPath(paths, name)) {
    // An empty file: nbdfuse has ended.
    if (stat?.size !== 0n)
      await runMount('end the programs that use it', 'fusermount3', '-u', device);
    return;
  }
  const identity = stat === null ? null : identityOf(stat);
  const holder = identity === null ? null : describeHolder(identity);
  if (isActive && holder !== null) {
    const message = `${device} is in use: ${holder}`;
    throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, 'stop using it first');
  }
  const index = findKernelDevice(kernelName(name));
  if (index !== null) disconnectKernelDevice(index);
}

/** Undoes the activation by `attach`, unless other clients use the mirror now. */
async function deactivate(
  environment: Environment,
  paths: StatePaths,
  name: string,
  flags: Flags,
  table: readonly CommandEntry[],
): Promise<ExitCode> {
  for (let waited = 0; ; waited += CHECK_EVERY_MS) {
    const { status } = await new Mirror(paths, name, environment).ask(
      { ask: 'status' },
      'status',
      ANSWER_MS_MAX,
      'here',
    );
    const clients = status.clients ?? [];
    if (clients.length === 0) break;
    if (waited >= CLIENTS_MS_MAX) {
      environment.printError(`${name} stays active, because of ${formatClients(clients)}\n`);
      return EXIT.ok;
    }
    await environment.sleep(CHECK_EVERY_MS);
  }
  return await runCommand(environment, table, ['deactivate', name, ...commonWords(flags)]);
}
