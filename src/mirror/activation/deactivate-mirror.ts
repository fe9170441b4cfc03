/**
 * Stops the daemon of this machine, or an activation that still waits:
 *
 *   request ─▶ the daemon flushes legs, cleans the log, answers ─▶ it releases its locks
 *
 * This works with a daemon of any release, because it is the way to replace one that is too old.
 */

import { attempt, expected, MirrorError } from '../../core/errors.ts';
import { type AnswerWith, requireAnswer } from '../../daemon/control/client.ts';
import type { ControlRequest } from '../../daemon/control/protocol/messages.ts';
import type { DeactivationReport } from '../../daemon/worker/worker-messages.ts';
import { pollUntil } from '../../io/timers.ts';
import type { Loss } from '../../schema/loss.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { HealthFile } from '../../state-dir/health-file.ts';
import { examineDaemon, findDaemon } from '../../state-dir/mirror-lock.ts';
import { refuseForeignState, type StatePaths } from '../../state-dir/paths.ts';
import { findEnabledService } from '../../state-dir/service-unit.ts';
import { readSettings } from '../../state-dir/settings-file.ts';
import { actionForSilentDaemon } from '../../status/daemon-problem.ts';
import { askWaiting, isEngineMissing, isTooOld } from '../daemon-connection.ts';
import type { MirrorAccess } from '../mirror-access.ts';

/** The last flush may wait for the timeout of a device that hangs. */
const DEACTIVATE_MS_MAX = 10 * 60 * 1000;
const PROBE_EVERY_MS = 10_000;
/** The main thread of a daemon waits only for the files of the state directory. */
const SILENCE_MS_MAX = 30_000;
/** After its answer the daemon only closes files. */
const RELEASE_MS_MAX = 10_000;
const CHECK_EVERY_MS = 20;

/** `losses`: what the question named, and so the most that `confirmed` accepts. */
export async function deactivate(
  mirror: MirrorAccess,
  confirmed: boolean,
  losses?: Loss,
): Promise<DeactivationReport | null> {
  const { paths, name } = mirror;
  const daemon = findDaemon(paths, name);
  if (daemon !== null && examineDaemon(name, daemon.pid).isStopped) refuseSilent(paths, name);
  const request = { ask: 'deactivate', confirmed, losses } as const;
  if (await endWait(mirror, request)) {
    await waitForRelease(mirror);
    endAlerts(paths, name);
    return null;
  }
  const { outOfSyncRegions, logClean, badLegs, showedOneLeg, legsDiffer } = await askToEnd(
    mirror,
    request,
  ).catch(async (error: unknown) => {
    if (isEngineMissing(error)) refuseSilent(paths, name);
    // The daemon ends also if it cannot record that.
    if (expected(error).code === 'STATE_WRITE_FAILED') await waitForRelease(mirror);
    throw error;
  });
  await waitForRelease(mirror);
  // A daemon that is read-only has not done it.
  attempt(() => endAlerts(paths, name));
  return { outOfSync: outOfSyncRegions, logClean, badLegs, showedOneLeg, legsDiffer };
}

/** True if an activation has waited. One of any release ends, although its answer may be refused. */
async function endWait(mirror: MirrorAccess, request: ControlRequest): Promise<boolean> {
  try {
    return (await askWaiting(mirror, request)) !== null;
  } catch (error) {
    if (isTooOld(error)) return true;
    throw error;
  }
}

/** Waits as long as the daemon answers other requests. */
async function askToEnd(
  mirror: MirrorAccess,
  request: ControlRequest,
): Promise<AnswerWith<'deactivated'>> {
  const connection = mirror.connect(DEACTIVATE_MS_MAX, 'here');
  const probe = async (): Promise<void> => {
    const answer = await mirror
      .ask({ ask: 'counters' }, 'counters', SILENCE_MS_MAX, 'here')
      .catch(expected);
    // With a cause, the socket is gone because the daemon is ending.
    if (isEngineMissing(answer) && (answer as MirrorError).cause === undefined) connection.close();
  };
  const timer = setInterval(() => void probe(), PROBE_EVERY_MS);
  try {
    const answer = await connection.ask(request);
    return requireAnswer(mirror.name, answer, 'deactivated');
  } finally {
    clearInterval(timer);
    connection.close();
  }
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

/** Throws MIRROR_BUSY if there is a daemon, which may be starting, stopping or hanging. */
function refuseSilent(paths: StatePaths, name: string): never {
  const daemon = findDaemon(paths, name);
  if (daemon === null) {
    endAlerts(paths, name);
    throw new MirrorError('ENGINE_UNREACHABLE', `${name} is not active`, { mirror: name });
  }
  const message = `process ${daemon.pid ?? 'unknown'} has activated ${name}, but does not answer`;
  const hint = actionForSilentDaemon(examineDaemon(name, daemon.pid));
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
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
  const hint = actionForSilentDaemon(examineDaemon(name, holder.pid));
  throw new MirrorError('MIRROR_BUSY', message, { mirror: name }, hint);
}
