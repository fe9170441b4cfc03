/** Finds the state directory and the mirror that a command line refers to. */

import { filesOf } from '../../cluster/setup/machine-files.ts';
import { attempt, MirrorError } from '../../core/errors.ts';
import { Mirror } from '../../mirror/mirror.ts';
import { readAttached } from '../../mirror/status/read-status.ts';
import type { Site } from '../../setup/this-machine.ts';
import { listMirrors } from '../../state-dir/definition-file.ts';
import { locateMirror } from '../../state-dir/locate-daemon.ts';
import { findDaemon } from '../../state-dir/mirror-lock.ts';
import { findStatePaths, type StatePaths } from '../../state-dir/paths.ts';
import { seenFromHere } from '../../status/seen-from-here.ts';
import type { Source } from '../../tui/watch/mirror-watch.ts';
import { SpaceWatch } from '../dashboard/space-watch.ts';
import type { Environment } from '../environment.ts';
import { type Flags, usageError } from './parse-arguments.ts';

/** The directories that this user's flags and environment name; new mirrors are created there. */
export function ownPathsFor({ env, cwd, uid }: Environment, flags: Flags): StatePaths {
  return findStatePaths({ stateDir: flags.value('state-dir'), env, cwd, uid });
}

export function siteFor(caller: Environment, flags: Flags): Site & { caller: Environment } {
  return { files: filesOf(caller.env), paths: ownPathsFor(caller, flags), caller };
}

/** The directories that have the mirror `name`, or any mirror; see state-dir/locate-daemon.ts. */
export function statePathsFor(
  { env, cwd, uid }: Environment,
  flags: Flags,
  name: string | null = null,
): StatePaths {
  return locateMirror({ stateDir: flags.value('state-dir'), env, cwd, uid }, name);
}

export function mirrorFor(environment: Environment, flags: Flags, name: string): Mirror {
  return new Mirror(statePathsFor(environment, flags, name), name, environment);
}

/** For commands that need no state directory: none if it cannot be read. */
export function localMirrors(
  environment: Environment,
  flags: Flags,
  wanted: string | null = null,
): Mirror[] {
  const found = attempt(() => {
    const paths = statePathsFor(environment, flags, wanted);
    return listMirrors(paths).map((name) => mirrorFor(environment, flags, name));
  });
  return found.ok ? found.value : [];
}

const SCREEN_MS_MAX = 5_000;

/** The daemon of a mirror, or else its store, as the source that the dashboard and the charts poll. */
export function daemonSource(mirror: Mirror): Source {
  // Not when the daemon ends: an upgrade may have replaced the file by then.
  const stored = import('../dashboard/stored-state.ts');
  const holes = import('../dashboard/find-holes.ts');
  const spaceWatch = new SpaceWatch();
  return {
    name: mirror.name,
    kind: 'live',
    open() {
      const connection = mirror.connect(SCREEN_MS_MAX);
      return {
        async ask(request) {
          const answer = await connection.ask(request);
          if (!('status' in answer)) return answer;
          const found = attempt(() => readAttached(mirror));
          const attached = found.ok ? found.value : null;
          const space = spaceWatch.look(attached?.mountPoint ?? null);
          return { status: { ...seenFromHere(mirror.paths, answer.status), attached, space } };
        },
        close: () => connection.close(),
      };
    },
    openLog: async () => (await mirror.store()).shared?.otherMachines(),
    findHoles: async (status) => await (await holes).findHoles(status),
    readStored: async () => await (await stored).readStoredState(mirror),
  };
}

/** Without a name: the only active mirror, else the only mirror. Throws USAGE, MIRROR_UNKNOWN. */
export function chooseMirror(paths: StatePaths, name: string | null): string {
  if (name !== null) return name;
  const names = listMirrors(paths);
  const active = names.filter((known) => findDaemon(paths, known) !== null);
  const [chosen, ...others] = active.length > 0 ? active : names;
  if (chosen === undefined) {
    const hint = 'create one: mirrorctl create NAME LEG LEG; to try it: mirrorctl demo';
    throw new MirrorError('MIRROR_UNKNOWN', 'there are no mirrors', { knownMirrors: 0 }, hint);
  }
  if (others.length === 0) return chosen;
  const hint = `there are several mirrors: ${[chosen, ...others].join(', ')}`;
  throw usageError('missing argument: NAME', hint);
}
