/** Activates a mirror in the background: its daemon is `mirrorctl activate` in a process of its own. */

import path from 'node:path';
import type { ActivationRequest } from '../daemon/activation-request.ts';
import { LiveSettings } from '../daemon/live-settings.ts';
import type { Serving } from '../daemon/process/background-process.ts';
import { startDaemon } from '../daemon/process/background-process.ts';
import { readDefinition } from '../state/definition-file.ts';
import { nbdSocketPath } from '../state/paths.ts';
import type { MirrorAccess } from './mirror-access.ts';

export const IO_TIMEOUT_MS = 30_000;

/** An activation without options. Nothing is locked meanwhile. */
export interface PlannedActivation {
  /** How much will be copied, from which leg and why; missing legs. */
  readonly notes: readonly string[];
  readonly loss: string | null;
  /** The caller has accepted `loss`. */
  apply(): Promise<Serving>;
}

/** `confirmed`: as `--yes`. */
export async function planActivation(
  mirror: MirrorAccess,
  confirmed: boolean,
): Promise<PlannedActivation> {
  const { paths, name } = mirror;
  const request: ActivationRequest = {
    paths,
    name,
    listen: [{ unix: nbdSocketPath(paths, name) }],
    mode: 'exclusive',
    readOnly: null,
    degraded: 'auto',
    io: {
      backend: 'auto',
      direct: false,
      timeoutMs: IO_TIMEOUT_MS,
      comparesCopies: false,
      faults: [],
    },
    source: null,
    logIntent: null,
    confirmed,
    settings: new LiveSettings(paths, name),
    dryRun: true,
  };
  const { notes, loss, close } = await mirror.prepareActivation(request);
  close();
  const flags = ['--progress', 'none', ...(confirmed || loss !== null ? ['--yes'] : [])];
  return { notes, loss, apply: () => startCommand(mirror, 'activate', flags) };
}

/** Runs `mirrorctl COMMAND NAME FLAGS` in the background, until the mirror is served or attached. */
export async function startCommand(
  { paths, name, surroundings }: MirrorAccess,
  command: 'activate' | 'attach',
  flags: readonly string[],
  onWaiting?: (note: string) => void,
): Promise<Serving> {
  // An unknown mirror must not leave files behind.
  readDefinition(paths, name);
  // `--state-dir` also moves the sockets. If they are elsewhere, both directories are the defaults.
  const isNamed = paths.runtimeDir === path.join(paths.stateDir, 'run');
  const words = [command, name, ...flags, ...(isNamed ? ['--state-dir', paths.stateDir] : [])];
  return await startDaemon(surroundings, paths, name, command, words, onWaiting);
}
