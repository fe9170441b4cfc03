/** Reaches an activation on this machine that still waits (daemon/activation-wait.ts). */
import { existsSync } from 'node:fs';
import { askDaemon, requireAnswer } from '../control/client.ts';
import type { ControlRequest } from '../control/protocol/messages.ts';
import type { WaitingActivation } from '../control/protocol/waiting-activation.ts';
import { MirrorError } from '../errors.ts';
import type { StatePaths } from '../state/paths.ts';
import { waitingSocketPath } from '../state/paths.ts';

const ANSWER_MS_MAX = 10_000;

/** Null if no activation waits. */
export async function askWaiting(
  { paths, name }: { readonly paths: StatePaths; readonly name: string },
  request: ControlRequest = { ask: 'status' },
): Promise<WaitingActivation | null> {
  const socket = waitingSocketPath(paths, name);
  if (!existsSync(socket)) return null;
  try {
    return requireAnswer(name, await askDaemon(socket, request, ANSWER_MS_MAX), 'waiting').waiting;
  } catch (error) {
    if (error instanceof MirrorError && error.code === 'ENGINE_UNREACHABLE') return null;
    throw error;
  }
}
