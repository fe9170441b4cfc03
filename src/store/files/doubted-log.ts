/**
 * After a crash, the log may not be the one that was written last:
 *
 * - A copy of the state directory from the last minute before the crash has the generation of the labels,
 *   but its log may lack writes. Only the times of the files show that.
 * - The logs of two mirrors may have exchanged their names, if their disks have no serial numbers.
 *
 * Both are guesses, so the legs are compared (plan-comparison.ts).
 */
import type { PlanInput } from '../../engine/activation/activation-plan.ts';
import { statOf } from '../../io/identity/device-identity.ts';
import { mayBeLogOfOther } from '../../legs/identity/lost-log.ts';
import type { StatePaths } from '../../state-dir/paths.ts';
import { mayBeRestored } from './side-file.ts';

export const DOUBTED_LOG = 'the log may be an older copy, or that of another mirror';

export function isLogDoubted(
  paths: StatePaths,
  { definition, stateFile }: Pick<PlanInput, 'definition' | 'stateFile'>,
): boolean {
  const { log } = definition;
  if (stateFile?.open !== true || log.type !== 'disk') return false;
  // A copy either gives the state file a new time, or sets that of the log back.
  const isRestored = stateFile.isCopy === true || (log.ours && mayBeRestored(statOf(log.path)));
  return isRestored || mayBeLogOfOther(paths, definition.name, log.path, stateFile);
}
