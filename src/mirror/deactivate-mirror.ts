/**
 * Stops the daemon of this machine, or an activation that still waits:
 *
 *   request ─▶ the daemon flushes legs, cleans the log, answers ─▶ it releases its locks
 */

import { attempt, MirrorError } from '../core/errors.ts';
import type { DeactivationReport } from '../daemon/worker/worker-messages.ts';
import { pollUntil } from '../io/timers.ts';
import { readDefinition } from '../state-dir/definition-file.ts';
import { HealthFile } from '../state-dir/health-file.ts';
import { findDaemon } from '../state-dir/mirror-lock.ts';
import { refuseForeignState, type StatePaths } from '../state-dir/paths.ts';
import { findEnabledService } from '../state-dir/service-unit.ts';
import { readSettings } from '../state-dir/settings-file.ts';
import { askWaiting, isEngineMissing } from './daemon-connection.ts';
import type { MirrorAccess } from './mirror-access.ts';

/** The last flush may wait for the timeout of a device that hangs. */
const DEACTIVATE_MS_MAX = 10 * 60 * 1000;
/** After its answer the daemon only closes files. */
const RELEASE_MS_MAX = 10_000;
const CHECK_EVERY_MS = 20;

export async function deactivate(
  mirror: MirrorAccess,
  confirmed: boolean,
): Promise<DeactivationReport | null> {
  if ((await askWaiting(mirror, { ask: 'deactivate', confirmed })) !== null) {
    await waitForRelease(mirror);
    endAlerts(mirror.paths, mirror.name);
    return null;
  }
  const { outOfSyncRegions, logClean, badLegs } = await mirror
    .ask({ ask: 'deactivate', confirmed }, 'deactivated', DEACTIVATE_MS_MAX, 'here')
    .catch((error: unknown) => {
      if (isEngineMissing(error)) refuseMissing(mirror.paths, mirror.name);
      throw error;
    });
  await waitForRelease(mirror);
  // A daemon that is read-only, or of mirrorctl 0.1, has not done it.
  attempt(() => endAlerts(mirror.paths, mirror.name));
  return { outOfSync: outOfSyncRegions, logClean, badLegs };
}

/** `status --alert` reports a mirror whose daemon has died, until the administrator accepts that. */
function endAlerts(paths: StatePaths, name: string): void {
  const file = new HealthFile(paths, name);
  if (file.shouldBeActive(findEnabledService(paths, name) !== null)) {
    refuseForeignState(paths);
    file.recordDeactivation();
    return;
  }
  // `--expect` would report it.
  attempt(() => {
    refuseForeignState(paths);
    if (readSettings(paths, readDefinition(paths, name)).hooks.length > 0)
      file.recordDeactivation();
  });
}

/** Throws MIRROR_BUSY if there is a daemon, which has no control socket at its start and end. */
function refuseMissing(paths: StatePaths, name: string): never {
  const daemon = findDaemon(paths, name);
  if (daemon === null) {
    endAlerts(paths, name);
    throw new MirrorError('ENGINE_UNREACHABLE', `${name} is not active`, { mirror: name });
  }
  const message = `${name} is being activated or deactivated by process ${daemon.pid ?? 'unknown'}`;
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, 'try again');
}

/** Waits until the daemon has released its lock, so that the next activation does not fail. */
async function waitForRelease({ paths, name, caller }: MirrorAccess): Promise<void> {
  const holder = await pollUntil(() => findDaemon(paths, name), {
    until: (daemon) => daemon === null,
    everyMs: CHECK_EVERY_MS,
    pausesMsMax: RELEASE_MS_MAX,
    sleep: caller.sleep,
  });
  if (holder === null) return;
  const message = `${name} is deactivated, but its daemon still runs as process ${holder.pid}`;
  const hint = `examine process ${holder.pid}`;
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
}
