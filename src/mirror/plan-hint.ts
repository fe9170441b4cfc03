/** Lets the planner judge the hint of an error, which was written without a view of the whole mirror. */

import { attempt, expected, MirrorError } from '../core/errors.ts';
import { operationsIn } from '../core/operation.ts';
import { askDaemon } from '../daemon/control/client.ts';
import { readDefinition } from '../state-dir/definition-file.ts';
import { locateSockets } from '../state-dir/locate-daemon.ts';
import { findDaemon } from '../state-dir/mirror-lock.ts';
import { filePath, type StatePaths } from '../state-dir/paths.ts';
import { viewWith } from '../status/mirror-view.ts';
import { advise, writes } from '../status/planner.ts';

const STATUS_MS_MAX = 3_000;

/** Changes only hints for a mirror whose daemon answers. `pathsOf` finds the directories of a mirror. */
export async function withPlannedHint(
  error: MirrorError,
  pathsOf: (mirror: string) => StatePaths,
): Promise<MirrorError> {
  const operations = operationsIn(...error.advice);
  const stop = operations.find(({ verb }) => verb === 'deactivate');
  const name = (stop ?? operations.find(writes))?.mirror;
  if (name === undefined) return error;
  const paths = pathsOf(name);
  const definition = attempt(() => readDefinition(paths, name));
  if (!definition.ok || findDaemon(paths, name) === null) return error;
  const socket = filePath(locateSockets(paths, name), name, 'controlSocket');
  const answer = await askDaemon(socket, { ask: 'status' }, STATUS_MS_MAX).catch(expected);
  if (answer instanceof MirrorError || !('status' in answer)) return error;
  const { readOnly: isReadOnly, problems, advice } = answer.status;
  const mustStayActive = problems.includes('legs-deleted');
  const view = viewWith(definition.value, { isActive: true, isReadOnly, mustStayActive });
  // The other steps may rely on the deactivation, and the data must be saved first anyway.
  return error.withHint(mustStayActive && stop ? advice : advise(view, error.advice).action);
}
