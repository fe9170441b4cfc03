/** Waits until an active mirror has reached a state. */

import { expected } from '../../core/errors.ts';
import { requireAnswer } from '../../daemon/control/client.ts';
import { hasProblem } from '../../schema/status/diagnosis.ts';
import type { MirrorStatus } from '../../schema/status/mirror-status.ts';
import { findWeakness } from '../../status/redundancy.ts';
import { seenFromHere } from '../../status/seen-from-here.ts';
import { ANSWER_MS_MAX } from '../daemon-connection.ts';
import type { MirrorAccess } from '../mirror-access.ts';
import { readStatus } from './read-status.ts';

const POLL_EVERY_MS = 200;

export const WAIT_STATES = ['in-sync', 'idle', 'healthy', 'redundant'] as const;
export type WaitState = (typeof WAIT_STATES)[number];

const CONDITIONS: Readonly<Record<WaitState, (status: MirrorStatus, waitedMs: number) => boolean>> =
  {
    'in-sync': (status) =>
      status.inSyncRegions === status.regionCount &&
      status.uncomparedRegions === 0 &&
      !hasProblem(status, ['out-of-sync'], { ifUnknown: false }),
    // While the log is loaded again, the activity is that of the previous legs.
    idle: ({ activity, health, inSyncRegions }) =>
      activity === 'idle' && (inSyncRegions !== null || health === 'failed'),
    healthy: ({ health }) => health === 'ok',
    // A member of etcd may have died just before the wait began.
    redundant: (status, waitedMs) =>
      findWeakness(status) === null && (status.etcd?.ageMs ?? 0) <= waitedMs,
  };

/** `onWaiting` gets each status before that, and may throw. Throws ENGINE_UNREACHABLE. */
export async function waitUntil(
  mirror: MirrorAccess,
  state: WaitState,
  onWaiting: (status: MirrorStatus) => void,
): Promise<void> {
  const interruption = mirror.caller.interruption();
  const outlastsDaemon = state === 'redundant' && (await mirror.store()).shared !== null;
  const begunMs = performance.now();
  for (;;) {
    const waitedMs = performance.now() - begunMs;
    const status = await (outlastsDaemon ? readInFailover : askDaemon)(mirror, interruption);
    const isReached = CONDITIONS[state](status, waitedMs);
    if (isReached && !(state === 'in-sync' && (await isReplacing(mirror, status)))) return;
    onWaiting(status);
    await mirror.caller.sleep(POLL_EVERY_MS);
  }
}

/** Connects anew each time, because another machine may have taken over. */
async function askDaemon(mirror: MirrorAccess, interruption: AbortSignal): Promise<MirrorStatus> {
  const connection = mirror.connect(ANSWER_MS_MAX, 'anywhere', interruption);
  const answer = await connection.ask({ ask: 'status' }).finally(() => connection.close());
  return seenFromHere(mirror.paths, requireAnswer(mirror.name, answer, 'status').status);
}

/** Needs neither a daemon nor etcd. A reading fails if etcd returns in the middle of it. */
function readInFailover(mirror: MirrorAccess, interruption: AbortSignal): Promise<MirrorStatus> {
  interruption.throwIfAborted();
  return readStatus(mirror).catch((error: unknown) => {
    expected(error);
    return readStatus(mirror);
  });
}

/** The old leg of `leg replace` is detached shortly after the new one is in sync. */
async function isReplacing(mirror: MirrorAccess, status: MirrorStatus): Promise<boolean> {
  if (status.legs.length === 1) return false;
  const { legs } = await mirror.definition();
  return legs.length !== status.legs.length || legs.some(({ stage }) => stage === 'leaving');
}
