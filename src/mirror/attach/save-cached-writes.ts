/**
 * Before an inactive mirror is detached, activates it for as long as its file systems need to write
 * what they have cached. A shutdown does that if the daemon was stopped under a mount.
 */

import { retry, step } from '../../core/advice.ts';
import { expected, MirrorError } from '../../core/errors.ts';
import { commandTo } from '../../core/operation.ts';
import { findMountPointsAbove, isFuseFile } from '../../daemon/attach/attached-use.ts';
import { isStarting, kernelName } from '../../daemon/attach/attacher.ts';
import { findUser } from '../../daemon/attach/find-holder.ts';
import { findKernelDevice } from '../../daemon/attach/kernel-device.ts';
import { syncFileSystems } from '../../io/files/sync-file-systems.ts';
import { runProgram } from '../../io/programs.ts';
import { pollUntil, within } from '../../io/timers.ts';
import type { Attachment } from '../../state-dir/attachment-file.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import { planActivation, startCommand } from '../activation/activate-mirror.ts';
import { deactivate } from '../activation/deactivate-mirror.ts';
import type { MirrorAccess } from '../mirror-access.ts';

/** Together shorter than `TimeoutStopSec` of mirrorctl-disks@.service. */
const START_MS_MAX = 60_000;
const WRITE_MS_MAX = 180_000;

/** The service holds the lock for most of each attempt to start, and pauses for a second between them. */
const RETRY_EVERY_MS = 50;

/** `other`: another process has activated the mirror. `busy`: one is trying to. */
type Start = { readonly kind: 'own' | 'other' | 'busy' } | Failure;

interface Failure {
  readonly kind: 'failed';
  readonly cause: string;
}

/**
 * Gives up if the activation fails or needs a decision, because the detachment must continue. Returns
 * sentences for the user. Throws MIRROR_BUSY while another activation keeps the mirror locked.
 */
export async function saveCachedWrites(
  mirror: MirrorAccess,
  attachment: Attachment,
): Promise<readonly string[]> {
  if (!canReconnect(mirror, attachment) || (await findUser(attachment.device)) === null) return [];
  const start = await pollUntil(() => tryToStart(mirror), {
    until: ({ kind }) => kind !== 'busy',
    everyMs: RETRY_EVERY_MS,
    limitMs: START_MS_MAX,
  });
  if (start.kind === 'busy') throw stillStarting(mirror.name);
  const failure = start.kind === 'failed' ? start : await writeBack(mirror, attachment);
  if (start.kind === 'own') await deactivate(mirror, true).catch(expected);
  if (failure !== null)
    return [`data that was still cached for ${attachment.device} may be lost: ${failure.cause}`];
  if (start.kind === 'other') return [];
  return ['the mirror was activated briefly, to write what its file systems had cached'];
}

async function tryToStart(mirror: MirrorAccess): Promise<Start> {
  const { paths, name } = mirror;
  if (mirror.isActiveHere()) return { kind: (await isStarting(paths, name)) ? 'busy' : 'other' };
  try {
    const activation = await planActivation(mirror, false, true);
    if (activation.loss !== null)
      return {
        kind: 'failed',
        cause: `an activation needs a decision, because ${activation.loss}`,
      };
    if ((await within(START_MS_MAX, () => activation.apply(), { ref: false })) !== null)
      return { kind: 'own' };
    await deactivate(mirror, true);
    return { kind: 'failed', cause: `it did not start within ${START_MS_MAX / 1000} seconds` };
  } catch (cause) {
    const error = expected(cause);
    const isLocked = error.code === 'MIRROR_ACTIVE' || findDaemon(paths, name) !== null;
    return isLocked ? { kind: 'busy' } : { kind: 'failed', cause: error.message };
  }
}

function stillStarting(name: string): MirrorError {
  const message = `${name} is still being activated, and its file systems may have data to write; nothing was changed`;
  const advice = [
    retry('wait until it is active'),
    step('or end that activation first: ', commandTo.deactivate(name)),
  ];
  return new MirrorError('MIRROR_BUSY', message, { mirror: name }, advice);
}

/** A disk that follows the mirror is ended by its promoter, and a file has ended with its attacher. */
export function canReconnect(
  { paths, name }: MirrorAccess,
  { device, stale, units }: Attachment,
): boolean {
  if (stale || units !== undefined) return false;
  if (isFuseFile(device)) return findDaemon(paths, name, 'attach') !== null;
  return findKernelDevice(kernelName(name)) !== null;
}

/** Null: everything was written. */
async function writeBack(
  mirror: MirrorAccess,
  { device, mountPoint }: Attachment,
): Promise<Failure | null> {
  const { paths, name } = mirror;
  // The service ends its attacher when it stops.
  if (findDaemon(paths, name, 'attach') === null) {
    const started = await startCommand(mirror, 'attach', []).catch(expected);
    if (started instanceof MirrorError) return { kind: 'failed', cause: started.message };
  }
  const limit = AbortSignal.timeout(WRITE_MS_MAX);
  const mountPoints = findMountPointsAbove(device);
  // An unmount that waits for the mirror has no mount point any more. Only a sync of all waits for it.
  const failure = await syncFileSystems(mountPoints.length > 0 ? mountPoints : 'all', limit);
  if (mountPoint !== null) await runProgram('umount', [mountPoint], { limit });
  return failure === null ? null : { kind: 'failed', cause: failure };
}
