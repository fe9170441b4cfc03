/** The questions before the dashboard closes: about its commands, and about a mirror in its process. */

import { openAction } from '../actions/action-flow.ts';
import type { Dashboard } from '../dashboard.ts';
import type { Host, OverlayOf } from './overlay.ts';

const STAY = 'stay in the dashboard';

/** Asks first if that would stop a command. */
export function quit(dashboard: Dashboard): void {
  const run = (): void => dashboard.callbacks.quit();
  const jobs = [...dashboard.jobs].map(({ job }) => job).filter(({ hasEnded }) => !hasEnded);
  // Repeating Ctrl-C must not leave anything half done.
  const keys = jobs.some(({ halfDone }) => halfDone !== null) ? ['s'] : ['s', 'ctrl+c'];
  const them = jobs.length === 1 ? 'it' : 'them';
  if (jobs.length === 0) run();
  else {
    dashboard.showOverlay({
      kind: 'choice',
      title: `Quitting stops ${jobs.length === 1 ? 'a command' : `${jobs.length} commands`}`,
      paragraphs: jobs.map(({ action, halfDone }) => `${action.label}. ${halfDone ?? ''}`.trim()),
      choices: [{ keys, label: `stop ${them} and quit`, run }],
      otherwise: { label: `${STAY}, and let ${them} finish` },
    });
  }
}

/** `host` null: no mirror is active in this process, so nothing is asked. */
export function leaveHost(dashboard: Dashboard, host: Host | null, leave: () => void): void {
  if (host === null) leave();
  else dashboard.showOverlay(quitChoice(dashboard, host, leave));
}

/** Asks whether the mirror that is active in this process ends together with the dashboard. */
export function quitChoice(
  dashboard: Dashboard,
  host: Host,
  leave: () => void,
): OverlayOf<'choice'> {
  const { name } = host;
  // The command names the clients, and what is mounted, before it disconnects them.
  const deactivate = (): void => {
    const { status } = dashboard.watch.snapshot;
    const action = dashboard.settings.directory?.commands.read(['deactivate', name]);
    const isUnused = status?.name === name && !status.clients?.length;
    if (action && !isUnused) openAction(dashboard, action);
    else host.deactivate();
  };
  return {
    kind: 'choice',
    title: `${name} is served by this process`,
    paragraphs: [],
    choices: [
      { keys: ['d'], label: `deactivate ${name} and quit; its disk goes away`, run: deactivate },
      {
        keys: ['l', 'ctrl+c'],
        label: `leave ${name} active on this terminal, until Ctrl-C there`,
        run: leave,
      },
    ],
    otherwise: { label: STAY },
  };
}
