/** Activates a mirror in the background: its daemon is `mirrorctl activate` in a process of its own. */

import path from 'node:path';
import { readJson } from '../../core/json-reader.ts';
import { forWriteBack, requestFromSettings } from '../../daemon/activation-request.ts';
import { findCertificates } from '../../daemon/listen-addresses.ts';
import { LiveSettings } from '../../daemon/live-settings.ts';
import { type Serving, startDaemon } from '../../daemon/process/background-process.ts';
import { type Loss, lossReader, toSend } from '../../schema/loss.ts';
import { readDefinition } from '../../state-dir/definition-file.ts';
import { withOwnSockets } from '../../state-dir/paths.ts';
import type { MirrorAccess } from '../mirror-access.ts';

/** An activation with the stored settings. Nothing is locked meanwhile. */
export interface PlannedActivation {
  /** How much will be copied, from which leg and why; missing legs. */
  readonly notes: readonly string[];
  readonly loss: string | null;
  readonly losses: Loss;
  /** The caller has accepted `loss`. */
  apply(): Promise<Serving>;
}

/** `confirmed`: as `--yes`. `isWriteBack`: as `--write-back`. */
export async function planActivation(
  mirror: MirrorAccess,
  confirmed: boolean,
  isWriteBack = false,
): Promise<PlannedActivation> {
  const { paths, name } = mirror;
  const settings = new LiveSettings(paths, name);
  const certificates = (): string | null => findCertificates(mirror.caller.env);
  const stored = { ...requestFromSettings(paths, name, settings, certificates), confirmed };
  const request = isWriteBack ? forWriteBack(stored) : stored;
  const { notes, loss, losses, close } = await mirror.prepareActivation({
    ...request,
    dryRun: true,
  });
  close();
  const flags = ['--progress', 'none', ...(confirmed ? ['--yes'] : [])];
  if (isWriteBack) flags.push('--write-back');
  const consent = confirmed || loss === null ? null : losses;
  const apply = (): Promise<Serving> => startCommand(mirror, 'activate', flags, undefined, consent);
  return { notes, loss, losses, apply };
}

/** For the daemon: what the user of the command that started it has confirmed. Null: nothing was asked. */
export function readConsent({ MIRRORCTL_CONSENT }: MirrorAccess['caller']['env']): Loss | null {
  return MIRRORCTL_CONSENT ? readJson(MIRRORCTL_CONSENT, lossReader) : null;
}

/** Runs `mirrorctl COMMAND NAME FLAGS` in the background, until the mirror is served or attached. */
export async function startCommand(
  { paths, name, caller }: MirrorAccess,
  command: 'activate' | 'attach',
  flags: readonly string[],
  onWaiting?: (note: string) => void,
  consent: Loss | null = null,
): Promise<Serving> {
  // An unknown mirror must not leave files behind.
  readDefinition(paths, name);
  // `--state-dir` also moves the sockets. If they are elsewhere, the environment names both directories.
  const isNamed = paths.runtimeDir === withOwnSockets(paths).runtimeDir;
  const words = [command, name, ...flags, ...(isNamed ? ['--state-dir', paths.stateDir] : [])];
  const { cwd, env } = caller;
  const { XDG_STATE_HOME } = env;
  const moved = XDG_STATE_HOME && !isNamed && { XDG_STATE_HOME: path.dirname(paths.stateDir) };
  const starter = {
    cwd,
    env: {
      ...env,
      ...moved,
      MIRRORCTL_CONSENT: consent === null ? undefined : JSON.stringify(toSend(consent)),
    },
    interruption: () => caller.interruption(),
  };
  return await startDaemon(starter, paths, name, command, words, onWaiting);
}
